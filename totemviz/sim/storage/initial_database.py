"""What /etc/pve holds before the story begins: the tree of a small cluster that has been running for a while.

It is built by the same tree and the same database code that run later, once per run, and every disk starts with a copy.
A scenario may name a config.db instead, of a real node or of an earlier run.
"""

from __future__ import annotations

import re
import zlib
from base64 import b64decode, b64encode
from random import Random

import apsw

from totemviz.corosync.conf import CorosyncConf, dump
from totemviz.ha.formats import RESOURCES, config_path
from totemviz.pmxcfs.database import Database, DatabaseError
from totemviz.pmxcfs.memdb import Memdb
from totemviz.sim.host.pve_commands import GUEST_CONF
from totemviz.sim.limits import DATABASE_BYTES_MAX
from totemviz.sim.storage.disk import Disk
from totemviz.sim.storage.disk_profiles import PROFILES

CONFIG_DB = "config.db"
SEED_WRITER = 1
"""Node id stamped on the first entries."""

STORAGE_CFG = b"dir: local\n\tpath /var/lib/vz\n\tcontent iso,vztmpl,backup\n"
DATACENTER_CFG = b"keyboard: en-us\n"


def seed_database(conf: CorosyncConf, epoch_s: int, guests: dict[str, str], *, protects: bool = True) -> bytes:
    """A complete config.db for the nodes of ``conf``, files dated ``epoch_s``.

    The ``guests``, each (``vm:100``) on the node of that name, which HA ``protects`` or not.
    """
    folders = ["nodes", "priv", "priv/lock", "ha", "virtual-guest"]
    for name in dict.fromkeys(node.name for node in conf.nodes):  # two nodes may have one name, and then one folder
        home = f"nodes/{name}"
        folders += [home, f"{home}/qemu-server", f"{home}/lxc", f"{home}/priv"]
    files = {
        "corosync.conf": dump(conf).encode(),
        "storage.cfg": STORAGE_CFG,
        "datacenter.cfg": DATACENTER_CFG,
        "user.cfg": b"user:root@pam:1:0:::root@example.com:::\n",
    }
    files |= {config_path(sid, node): GUEST_CONF for sid, node in guests.items()}
    if guests and protects:
        files[RESOURCES] = "".join(f"{sid.replace(':', ': ')}\n\tstate started\n\n" for sid in guests).encode()
    disk = Disk(PROFILES["nvme"], Random(0))
    database = Database(lambda: disk.connect(CONFIG_DB), disk.drain_io)
    entries, _ = database.open(epoch_s)
    tree = Memdb(entries)
    changes = [tree.mkdir(folder, SEED_WRITER, epoch_s).change for folder in folders]
    for path, text in files.items():
        if (created := tree.create(path, SEED_WRITER, epoch_s).change) is not None:
            changes += [created, tree.write(path, text, SEED_WRITER, epoch_s).change]
    for change in changes:
        if change is not None:  # a node may have a name that /etc/pve takes for no folder
            database.write(change)
    database.close()
    content = disk.read_file(CONFIG_DB)
    disk.close()
    return content


def disk_with(content: bytes, log: bytes) -> Disk:
    """A disk in memory with a config.db and its write-ahead log."""
    return Disk(PROFILES["nvme"], Random(0), {CONFIG_DB: content} | ({f"{CONFIG_DB}-wal": log} if log else {}))


def loaded(content: bytes, log: bytes) -> Memdb:
    """The tree that pmxcfs loads. Raises DatabaseError or DuplicateVmidError where it would not start.

    Refused is also what SQLite would run when the tree is read: it may be without end.
    """
    disk = disk_with(content, log)
    try:
        connection = disk.connect(CONFIG_DB)
        for kind, name, sql in connection.execute("SELECT type, name, sql FROM sqlite_master"):
            if kind in ("view", "trigger") or re.search(r"\bAS\s*\(", str(sql), re.IGNORECASE):
                raise DatabaseError(f"it has a {kind} {str(name)[:40]!r} that computes, where pmxcfs has a plain table")
        connection.close()
        entries, fresh = Database(lambda: disk.connect(CONFIG_DB), disk.drain_io).open(0)
        if fresh:
            raise DatabaseError("no tree in it")
        return Memdb(entries)
    except (apsw.Error, UnicodeDecodeError) as error:
        raise DatabaseError(f"init database failed: {error}") from None
    finally:
        disk.close()


def packed(content: bytes, log: bytes) -> str:
    """A config.db as a scenario keeps it, with its log folded in. Raises DatabaseError, DuplicateVmidError."""
    loaded(content, log)
    disk = disk_with(content, log)
    try:
        return b64encode(zlib.compress(disk.export(CONFIG_DB), 9)).decode()
    finally:
        disk.close()


def unpacked(text: str) -> bytes:
    """The config.db that ``packed`` has packed. Raises DatabaseError, DuplicateVmidError if pmxcfs would not start."""
    unpacker = zlib.decompressobj()
    try:
        content = unpacker.decompress(b64decode(text), DATABASE_BYTES_MAX)
    except (zlib.error, ValueError):
        raise DatabaseError("it is damaged") from None
    if not unpacker.eof:
        raise DatabaseError(f"it has more than {DATABASE_BYTES_MAX} bytes")
    loaded(content, b"")
    return content
