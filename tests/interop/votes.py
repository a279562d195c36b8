"""Real corosync daemons, a cluster for each corosync.conf of a folder: has it quorum, and has it without one node?

``unshare … python -m tests.interop.votes FOLDER``, in namespaces of its own. Prints a line for each file:
``NAME True False``. In a file the nodes are 1, 2, …, and the last one dies. A quorum device has a real server.
"""

from __future__ import annotations

import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.interop.apart import SERVER

AT_ONCE = 3
CLUSTER = """set -e
ip link add {0} type bridge forward_delay 0
ip link set {0} up
"""
MACHINE = """set -e
ip netns add {0}n{1}
ip link add {0}p{1} type veth peer name eth0 netns {0}n{1}
ip link set {0}p{1} master {0} up
ip -n {0}n{1} addr add 10.0.0.{1}/24 dev eth0
ip -n {0}n{1} link set lo up
ip -n {0}n{1} link set eth0 up
"""
DISKS = """
for folder in /var/lib/corosync /run /dev/shm; do mount -t tmpfs none $folder; done
mkdir /run/corosync-qdevice /run/corosync-qnetd
"""
DEVICE = """
until_it_says() { until corosync-quorumtool -s | grep -q "$1"; do sleep 0.2; done; }
{ until_it_says 'Nodes: *NODES$'; exec corosync-qdevice -f; } &
{ until_it_says 'A,V,.*local'; echo the device votes; } &
"""
"""Corosync 3.1.7 crashes if a device speaks up while a node is just joining (``votequorum.c``: sender_node != NULL)."""


class Machine:
    """What runs there, and what it says."""

    def __init__(self, cluster: str, number: int, conf: Path, command: str) -> None:
        subprocess.run(["sh", "-c", MACHINE.format(cluster, number)], check=True)
        self.log = conf.with_suffix(f".{number}.log")
        inside = f"nsenter --net=/run/netns/{cluster}n{number} unshare --mount --pid --fork --kill-child sh -c".split()
        with self.log.open("wb") as log:
            self.process = subprocess.Popen([*inside, DISKS + command, conf], stdout=log, stderr=log)

    def sees(self, members: int, device: bool) -> bool:
        """Is its last ring one of so many, and does the device vote?"""
        said = self.log.read_text()
        assert self.process.poll() is None, f"corosync ended: {said[-300:]}"
        return re.findall(r"Members\[(\d+)\]", said)[-1:] == [str(members)] and (not device or "device votes" in said)

    def has_quorum(self) -> bool:
        return re.findall(r"within the (primary|non-primary)", self.log.read_text())[-1:] == ["primary"]


def has_quorum(nodes: list[Machine], device: bool) -> bool:
    """Once these nodes are a ring for half a second, in which they tell each other their votes."""
    until = time.monotonic() + 90
    together = 0
    while together < 5:
        assert time.monotonic() < until, f"{nodes[0].log}: no ring of {len(nodes)}"
        together = together + 1 if all(node.sees(len(nodes), device) for node in nodes) else 0
        time.sleep(0.1)
    return any(node.has_quorum() for node in nodes)


def trial(number: int, conf: Path) -> str:
    cluster, text = f"c{number}", conf.read_text()
    device = "device {" in text
    subprocess.run(["sh", "-c", CLUSTER.format(cluster)], check=True)
    server = [Machine(cluster, SERVER, conf, "exec corosync-qnetd -f -s off")] if device else []
    count = text.count("nodeid:")
    daemon = DEVICE.replace("NODES", str(count)) * device + 'exec corosync -f -c "$0"'
    nodes = [Machine(cluster, place, conf, daemon) for place in range(1, count + 1)]
    try:
        found = [has_quorum(nodes, device)]
        if len(nodes) > 1:
            nodes.pop().process.kill()
            found.append(has_quorum(nodes, device))
        return " ".join(map(str, (conf.stem, *found)))
    finally:
        for machine in nodes + server:
            machine.process.kill()


def main(folder: Path) -> None:
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
    with ThreadPoolExecutor(AT_ONCE) as pool:
        confs = sorted(folder.glob("*.conf"))
        for line in pool.map(trial, range(len(confs)), confs):
            print(line, flush=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
