"""Runs a ring of two real corosync nodes and one totemviz node through joins, a crash, and a leave.

Run this module in private namespaces, with a directory as its argument. Each incarnation of a node writes the
memberships and messages that it sees to a file in that directory.
"""

import os
import subprocess
import sys
import time
from pathlib import Path

TOTEMVIZ_NODEID = 2

NETWORK_SETUP = f"""set -e
ip link set lo up
ip link add net type bridge forward_delay 0
ip addr add 10.77.0.{TOTEMVIZ_NODEID}/24 dev net
ip link set net up
mount -t tmpfs none /run
for node in 1 3; do
    ip netns add node$node
    ip link add port$node type veth peer name eth0 netns node$node
    ip link set port$node master net up
    ip -n node$node addr add 10.77.0.$node/24 dev eth0
    ip -n node$node link set lo up
    ip -n node$node link set eth0 up
done
"""

NODE_SETUP = """set -e
mount --bind "$0" /var/lib/corosync
mount -t tmpfs none /run
mount -t tmpfs none /dev/shm
exec "$@"
"""

CONF = """
totem {
    version: 2
    cluster_name: live
    secauth: on
    keyfile: {key}
    token: 1000
    token_coefficient: 0
}
nodelist {
    node {
        nodeid: 1
        ring0_addr: 10.77.0.1
    }
    node {
        nodeid: 2
        ring0_addr: 10.77.0.2
    }
    node {
        nodeid: 3
        ring0_addr: 10.77.0.3
    }
}
quorum {
    provider: corosync_votequorum
}
system {
    sched_rr: no
    move_to_root_cgroup: no
    allow_knet_handle_fallback: yes
}
logging {
    to_stderr: yes
    to_syslog: no
}
"""


class NodeProcess:
    """One incarnation of a node, and the file that records what it sees."""

    def __init__(self, directory: Path, nodeid: int) -> None:
        conf = directory / "corosync.conf"
        disk = directory / f"disk{nodeid}"
        disk.mkdir(exist_ok=True)
        incarnation = len(list(directory.glob(f"node{nodeid}-*.txt"))) + 1
        self.file = directory / f"node{nodeid}-{incarnation}.txt"
        command = [
            sys.executable,
            "-m",
            "tests.interop.totemviz_node",
            str(nodeid),
            str(conf),
            str(directory / "authkey"),
        ]
        if nodeid != TOTEMVIZ_NODEID:
            isolated = f"nsenter --net=/run/netns/node{nodeid} unshare --mount --pid --fork --kill-child sh -c".split()
            command = [*isolated, NODE_SETUP, str(disk), sys.executable, "-m", "tests.interop.corosync_node", str(conf)]
        with self.file.open("wb") as output, self.file.with_suffix(".log").open("wb") as log:
            self.process = subprocess.Popen(command, stdout=output, stderr=log)

    def read_last_ring(self) -> tuple[str, int]:
        """Return the members of the node's latest ring, and the number of messages delivered in it.

        The members are "" until the node's client has joined the CPG group.
        """
        text = self.file.read_text()
        if "joined\n" not in text:
            return "", 0
        _, _, last = text.replace("joined\n", "").rpartition("ring ")
        line, _, messages = last.partition("\n")
        return line.partition(" ")[2], messages.count("\n")


def wait_for_ring(members: str, messages: int, *nodes: NodeProcess) -> None:
    """Wait until all `nodes` are in a ring of `members` and have delivered `messages` messages in it."""
    while any(ring != members or delivered < messages for ring, delivered in (node.read_last_ring() for node in nodes)):
        assert all(node.process.poll() is None for node in nodes), "a node ended; its .log says why"
        time.sleep(0.05)


def main(directory: Path) -> None:
    subprocess.run(["sh", "-c", NETWORK_SETUP], check=True)
    (directory / "authkey").write_bytes(os.urandom(256))
    (directory / "corosync.conf").write_text(CONF.replace("{key}", str(directory / "authkey")))
    first = NodeProcess(directory, 1)
    ours = NodeProcess(directory, TOTEMVIZ_NODEID)
    wait_for_ring("1 2", 0, first, ours)
    third = NodeProcess(directory, 3)
    wait_for_ring("1 2 3", 300, first, ours, third)
    first.process.kill()  # Simulate a power failure of the ring's representative.
    wait_for_ring("2 3", 300, ours, third)
    first = NodeProcess(directory, 1)
    wait_for_ring("1 2 3", 300, first, ours, third)
    ours.process.terminate()
    wait_for_ring("1 3", 300, first, third)


main(Path(sys.argv[1]))
