"""How a changed corosync.conf gets from /etc/pve to corosync (``dcdb.c: dcdb_sync_corosync_conf``).

Corosync does not read /etc/pve. Each node copies the file to /etc/corosync when it changes, unless its own copy is
newer; the node on which it was changed waits a second and then tells all corosyncs to read it again.
"""

from __future__ import annotations

import re

from totemviz.pmxcfs.context import Process
from totemviz.pmxcfs.coroutines import Blocking, Sleep
from totemviz.pmxcfs.effects import CorosyncConfWritten, CorosyncReload
from totemviz.pmxcfs.memdb import Memdb
from totemviz.units import SECOND

COROSYNC_CONF = "corosync.conf"
HOST_PATH = "/etc/corosync/corosync.conf"
DOMAIN = "dcdb"

_VERSION = re.compile(rb"config_version\s*:\s*(\d+)")


class HostConf:
    """The file /etc/corosync/corosync.conf of one host; it outlives the process. None: there is none."""

    def __init__(self, content: bytes | None = None) -> None:
        self.content = content


def config_version(content: bytes) -> int:
    """The first ``config_version`` in the text, 0 if there is none (``cfs-utils.c: cluster_config_version``)."""
    match = _VERSION.search(content)
    return int(match[1]) if match else 0


def copy_to_host(process: Process, memdb: Memdb, host: HostConf) -> bool:
    """Bring the host's file up to date (``dcdb_sync_corosync_conf``); whether corosync has an old one to replace."""
    content = memdb.read(COROSYNC_CONF)
    if not content:
        return False
    version = config_version(content)
    if not version:
        process.critical(DOMAIN, "unable to parse cluster config_version")
        return False
    old = host.content
    if content == old:
        return False
    old_version = config_version(old) if old else 0
    if version < old_version:
        process.critical(DOMAIN, "local corosync.conf is newer")
        return False
    host.content = content
    process.notice(DOMAIN, f"wrote new corosync config '{HOST_PATH}' (version = {version})")
    process.emit(CorosyncConfWritten(version))
    return old_version != 0


def propagate(process: Process, memdb: Memdb, host: HostConf, *, notify: bool) -> Blocking[None]:
    """The same (``dcdb_sync_corosync_conf``); with ``notify`` all corosyncs read it. The thread sleeps meanwhile."""
    if copy_to_host(process, memdb, host) and notify:
        yield Sleep(SECOND)
        process.emit(CorosyncReload())
