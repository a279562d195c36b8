"""Reloads a series of corosync.conf files in real clusters, and records the quorum status after each file.

Run this module in private namespaces, with a directory as its argument. Each subdirectory is a cluster, with the files
`0.conf`, `1.conf`, and so on. Nodes 1 and 2 start with the first file, and any other nodes stay offline. The output of
`corosync-quorumtool` is written to `0.conf.status`, and so on.
"""

import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.interop.quorum_probe import BRIDGE_SETUP, DaemonHost

PARALLEL_CLUSTERS = 7
"""Each cluster has only two nodes, and spends most of its time waiting."""

RELOAD_ALL = """
corosync -f -c "$0" &
cd "$(dirname "$0")"
until corosync-quorumtool -s | grep -q 'Nodes: *2$'; do sleep 0.2; done
corosync-quorumtool -s > 0.conf.status
for file in [1-9].conf; do
    cp $file "$0"
    corosync-cfgtool -R
    sleep 1
    corosync-quorumtool -s > $file.status
done
"""


def probe_cluster(number: int, directory: Path) -> None:
    """Start one cluster, and return when it has reloaded all of its files."""
    cluster = f"c{number}"
    conf = shutil.copy(directory / "0.conf", directory / "corosync.conf")
    subprocess.run(["sh", "-c", BRIDGE_SETUP.format(cluster)], check=True)
    peer = DaemonHost(cluster, 2, conf, 'exec corosync -f -c "$0"')
    DaemonHost(cluster, 1, conf, RELOAD_ALL).process.wait()
    peer.process.kill()


def main(directory: Path) -> None:
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
    clusters = sorted(directory.iterdir())
    with ThreadPoolExecutor(PARALLEL_CLUSTERS) as pool:
        list(pool.map(probe_cluster, range(len(clusters)), clusters))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
