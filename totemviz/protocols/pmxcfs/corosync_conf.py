"""Copying of corosync.conf from /etc/pve to /etc/corosync (`dcdb.c: dcdb_sync_corosync_conf`).

Corosync doesn't read /etc/pve. When the file changes, each node copies it to /etc/corosync, unless the local copy is
newer. The node that made the change waits for one second and then makes corosync reload the file on all nodes.
"""

import re

from totemviz.protocols.pmxcfs.coroutines import Blocking, ThreadSleep
from totemviz.protocols.pmxcfs.effects import CorosyncConfWritten, CorosyncReload
from totemviz.protocols.pmxcfs.memdb import Memdb
from totemviz.protocols.pmxcfs.process_context import ProcessContext
from totemviz.units import SECOND

COROSYNC_CONF = "corosync.conf"
HOST_PATH = "/etc/corosync/corosync.conf"
DOMAIN = "dcdb"

_VERSION = re.compile(rb"config_version\s*:\s*(\d+)")


class LocalCorosyncConfFile:
    """The file /etc/corosync/corosync.conf on one host, which persists across pmxcfs restarts.

    The constructor takes the file's initial `content`, or None if the file doesn't exist. Read and assign the `content`
    attribute to read and write the file.
    """

    def __init__(self, content: bytes | None = None) -> None:
        self.content = content


def parse_config_version(content: bytes) -> int:
    """Return the first `config_version` in the `content` of a corosync.conf, or 0 if there is none.

    The source is `cfs-utils.c: cluster_config_version`.
    """
    match = _VERSION.search(content)
    return int(match[1]) if match else 0


def copy_to_host(process: ProcessContext, memdb: Memdb, host: LocalCorosyncConfFile) -> bool:
    """Copy /etc/pve/corosync.conf from `memdb` to the `host` file in /etc/corosync, if it differs and isn't older.

    A file without a `config_version` isn't copied. The outcome is logged through `process`. Source: `dcdb.c:
    dcdb_sync_corosync_conf`.

    Returns:
        True if an existing file with a `config_version` was replaced, so that corosync needs a reload.
    """
    content = memdb.read(COROSYNC_CONF)
    if not content:
        return False
    version = parse_config_version(content)
    if not version:
        process.critical(DOMAIN, "unable to parse cluster config_version")
        return False
    old_content = host.content
    if content == old_content:
        return False
    old_version = parse_config_version(old_content) if old_content else 0
    if version < old_version:
        process.critical(DOMAIN, "local corosync.conf is newer")
        return False
    host.content = content
    process.notice(DOMAIN, f"wrote new corosync config '{HOST_PATH}' (version = {version})")
    process.emit(CorosyncConfWritten(version))
    return old_version != 0


def sync_corosync_conf(
    process: ProcessContext, memdb: Memdb, host: LocalCorosyncConfFile, *, notify: bool
) -> Blocking[None]:
    """Copy /etc/pve/corosync.conf from `memdb` to the `host` file in /etc/corosync, unless that file is newer.

    If this replaces an existing file and `notify` is true, the calling thread sleeps for one second and then makes
    corosync reload the file on all nodes (`dcdb_sync_corosync_conf`).
    """
    needs_reload = copy_to_host(process, memdb, host)
    if needs_reload and notify:
        yield ThreadSleep(SECOND)
        process.emit(CorosyncReload())
