"""Checks whether real clusters are quorate, first with all nodes and then without the last one.

Run this module in private namespaces, with a directory as its argument. It starts a cluster for each corosync.conf in
the directory and prints a line such as `NAME True False`. Node IDs must start at 1. A QDevice gets a real QNetd server.
"""

import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.interop.namespaces import QNETD_HOST_NUMBER

PARALLEL_CLUSTERS = 3
BRIDGE_SETUP = """set -e
ip link add {0} type bridge forward_delay 0
ip link set {0} up
"""
NODE_SETUP = """set -e
ip netns add {0}n{1}
ip link add {0}p{1} type veth peer name eth0 netns {0}n{1}
ip link set {0}p{1} master {0} up
ip -n {0}n{1} addr add 10.0.0.{1}/24 dev eth0
ip -n {0}n{1} link set lo up
ip -n {0}n{1} link set eth0 up
"""
TMPFS_SETUP = """
for folder in /var/lib/corosync /run /dev/shm; do mount -t tmpfs none $folder; done
mkdir /run/corosync-qdevice /run/corosync-qnetd
"""
QDEVICE_STARTUP = """
until_it_says() { until corosync-quorumtool -s | grep -q "$1"; do sleep 0.2; done; }
{ until_it_says 'Nodes: *NODES$'; exec corosync-qdevice -f; } &
{ until_it_says 'A,V,.*local'; echo the device votes; } &
"""
"""Starts the QDevice client only after all nodes have joined.

Corosync 3.1.7 crashes if the QDevice registers while a node is joining (`votequorum.c`: sender_node != NULL).
"""


class DaemonHost:
    """A network namespace that runs one command and logs its output."""

    def __init__(self, cluster: str, number: int, conf: Path, command: str) -> None:
        subprocess.run(["sh", "-c", NODE_SETUP.format(cluster, number)], check=True)
        self.log = conf.with_suffix(f".{number}.log")
        inside = f"nsenter --net=/run/netns/{cluster}n{number} unshare --mount --pid --fork --kill-child sh -c".split()
        with self.log.open("wb") as log:
            self.process = subprocess.Popen([*inside, TMPFS_SETUP + command, conf], stdout=log, stderr=log)

    def has_ring(self, members: int, device: bool) -> bool:
        """Return whether a ring of `members` nodes has finished syncing and, if `device` is true, the QDevice votes.

        The nodes exchange their votes during the sync, so their quorum is final when the sync has completed.
        """
        log_text = self.log.read_text()
        assert self.process.poll() is None, f"corosync ended: {log_text[-300:]}"
        latest_ring = log_text.rpartition("A new membership")[2]
        is_synced = f"Members[{members}]" in latest_ring and "Completed service synchronization" in latest_ring
        return is_synced and (not device or "device votes" in log_text)

    def has_quorum(self) -> bool:
        return re.findall(r"within the (primary|non-primary)", self.log.read_text())[-1:] == ["primary"]


def wait_and_check_quorum(nodes: list[DaemonHost], device: bool) -> bool:
    """Wait until the nodes have formed a ring and exchanged their votes, and return whether it is quorate."""
    while not all(node.has_ring(len(nodes), device) for node in nodes):
        time.sleep(0.1)
    return any(node.has_quorum() for node in nodes)


def probe_cluster(number: int, conf: Path) -> str:
    cluster = f"c{number}"
    text = conf.read_text()
    device = "device {" in text
    subprocess.run(["sh", "-c", BRIDGE_SETUP.format(cluster)], check=True)
    server = [DaemonHost(cluster, QNETD_HOST_NUMBER, conf, "exec corosync-qnetd -f -s off")] if device else []
    count = text.count("nodeid:")
    daemon = QDEVICE_STARTUP.replace("NODES", str(count)) * device + 'exec corosync -f -c "$0"'
    nodes = [DaemonHost(cluster, nodeid, conf, daemon) for nodeid in range(1, count + 1)]
    try:
        results = [wait_and_check_quorum(nodes, device)]
        if len(nodes) > 1:
            nodes.pop().process.kill()
            results.append(wait_and_check_quorum(nodes, device))
        return " ".join(map(str, (conf.stem, *results)))
    finally:
        for machine in nodes + server:
            machine.process.kill()


def main(directory: Path) -> None:
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
    with ThreadPoolExecutor(PARALLEL_CLUSTERS) as pool:
        confs = sorted(directory.glob("*.conf"))
        for line in pool.map(probe_cluster, range(len(confs)), confs):
            print(line, flush=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
