"""Two real nodes and one of ours, from the first ring to the last: ``unshare … python -m tests.interop.cluster FOLDER``.

To be run in namespaces of its own. What each node saw becomes a file of the folder, one for each life of a node.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path

OURS = 2

NETWORK = f"""set -e
ip link set lo up
ip link add net type bridge forward_delay 0
ip addr add 10.77.0.{OURS}/24 dev net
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

MACHINE = """set -e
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


class Node:
    """One life of a node, and the file with what it saw."""

    def __init__(self, folder: Path, nodeid: int) -> None:
        conf, disk = folder / "corosync.conf", folder / f"disk{nodeid}"
        disk.mkdir(exist_ok=True)
        life = len(list(folder.glob(f"node{nodeid}-*.txt"))) + 1
        self.file = folder / f"node{nodeid}-{life}.txt"
        command = [sys.executable, "-m", "tests.interop.ours", str(nodeid), str(conf), str(folder / "authkey")]
        if nodeid != OURS:
            isolated = f"nsenter --net=/run/netns/node{nodeid} unshare --mount --pid --fork --kill-child sh -c".split()
            command = [*isolated, MACHINE, str(disk), sys.executable, "-m", "tests.interop.real", str(conf)]
        with self.file.open("wb") as output, self.file.with_suffix(".log").open("wb") as log:
            self.process = subprocess.Popen(command, stdout=output, stderr=log)

    def ring(self) -> tuple[str, int]:
        """The members of its last ring, and how many messages it heard there."""
        _, _, last = self.file.read_text().rpartition("ring ")
        line, _, messages = last.partition("\n")
        return line.partition(" ")[2], messages.count("\n")


def wait(members: str, messages: int, *nodes: Node) -> None:
    """Until these nodes are in a ring of these members, and have heard so many messages there."""
    while any(ring != members or heard < messages for ring, heard in (node.ring() for node in nodes)):
        assert all(node.process.poll() is None for node in nodes), "a node ended; its .log says why"
        time.sleep(0.05)


def main(folder: Path) -> None:
    subprocess.run(["sh", "-c", NETWORK], check=True)
    (folder / "authkey").write_bytes(os.urandom(256))
    (folder / "corosync.conf").write_text(CONF.replace("{key}", str(folder / "authkey")))
    first, ours = Node(folder, 1), Node(folder, OURS)
    wait("1 2", 0, first, ours)
    third = Node(folder, 3)
    wait("1 2 3", 300, first, ours, third)
    first.process.kill()  # as if its power went, and it was the representative
    wait("2 3", 300, ours, third)
    first = Node(folder, 1)
    wait("1 2 3", 300, first, ours, third)
    ours.process.terminate()
    wait("1 3", 300, first, third)


main(Path(sys.argv[1]))
