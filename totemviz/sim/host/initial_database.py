"""The config.db with which the nodes of a simulation start.

By default, it is generated once per run with the regular pmxcfs code, and copied to every disk. A scenario can instead
supply a config.db from a real node or an earlier run.
"""

import re
import zlib
from base64 import b64decode, b64encode
from contextlib import closing
from random import Random

import apsw

from totemviz.protocols.corosync.conf import CorosyncConf, dump
from totemviz.protocols.ha.file_formats import RESOURCES_PATH, get_guest_config_path
from totemviz.protocols.pmxcfs.daemon import CLUSTER_ID_FILE
from totemviz.protocols.pmxcfs.database import Database, DatabaseError
from totemviz.protocols.pmxcfs.memdb import Memdb, TreeChange
from totemviz.protocols.pmxcfs.tree_entry import ROOT_INODE, EntryType, TreeEntry, encode_name
from totemviz.sim.host.pve_commands import DEFAULT_GUEST_CONFIG, list_node_directories
from totemviz.sim.scenario_limits import MAX_DATABASE_BYTES
from totemviz.sim.storage.disk import Disk
from totemviz.sim.storage.disk_profiles import DISK_PROFILES

CONFIG_DB = "config.db"
INITIAL_WRITER = 1
"""The node ID that is recorded as the writer of the initial entries."""

STORAGE_CFG = b"dir: local\n\tpath /var/lib/vz\n\tcontent iso,vztmpl,backup\n"
DATACENTER_CFG = b"keyboard: en-us\n"
CLUSTER_ID = b"k4tq7zm2xw5bhd3ncy6r\n"
"""A cluster ID has 20 characters of the lowercase Base32 alphabet (`cluster-id.c: cluster_id_generate`)."""


def create_initial_database(
    conf: CorosyncConf, epoch_s: int, guests: dict[str, str], *, ha_managed: bool = True, has_cluster_id: bool = True
) -> bytes:
    """Return the content of a config.db for a small, established cluster.

    Args:
        conf: The cluster's corosync configuration.
        epoch_s: The modification time of all files, as a Unix time.
        guests: The name of each guest's node, by service ID, such as `vm:100`.
        ha_managed: Whether to add the guests as HA resources.
        has_cluster_id: Whether to add the file `cluster-id`.
    """
    directories = ["nodes", "priv", "priv/lock", "ha", "virtual-guest"]
    for name in dict.fromkeys(node.name for node in conf.nodes):  # Nodes with the same name share one directory.
        directories += list_node_directories(name)
    files = {
        "corosync.conf": dump(conf).encode(),
        "storage.cfg": STORAGE_CFG,
        "datacenter.cfg": DATACENTER_CFG,
        "user.cfg": b"user:root@pam:1:0:::root@example.com:::\n",
    }
    files |= {get_guest_config_path(sid, node): DEFAULT_GUEST_CONFIG for sid, node in guests.items()}
    if guests and ha_managed:
        files[RESOURCES_PATH] = "".join(f"{sid.replace(':', ': ')}\n\tstate started\n\n" for sid in guests).encode()
    return _build_database(directories, files, epoch_s, has_cluster_id=has_cluster_id)


def _build_database(directories: list[str], files: dict[str, bytes], epoch_s: int, *, has_cluster_id: bool) -> bytes:
    """Return the content of a config.db with the given directories and files, and optionally with `cluster-id`."""
    disk = Disk(DISK_PROFILES["nvme"], Random(0))
    database = Database(lambda: disk.connect(CONFIG_DB), disk.drain_io)
    entries, _ = database.open(epoch_s)
    tree = Memdb(entries)
    changes = [tree.mkdir(directory, INITIAL_WRITER, epoch_s).change for directory in directories]
    for path, text in files.items():
        if (created := tree.create(path, INITIAL_WRITER, epoch_s).change) is not None:
            changes += [created, tree.write(path, text, INITIAL_WRITER, epoch_s).change]
    if has_cluster_id:
        # The file belongs to the tree's first version, so all other inodes and versions are the same without it.
        entry = TreeEntry(1, ROOT_INODE, 1, INITIAL_WRITER, epoch_s, EntryType.FILE, CLUSTER_ID_FILE, CLUSTER_ID)
        changes.append(TreeChange(tree.root, entry))
    for change in changes:
        if change is not None:  # A node's name might not be a valid directory name.
            database.write(change)
    database.close()
    content = disk.read_file(CONFIG_DB)
    disk.close()
    return content


def make_scratch_disk(content: bytes, wal: bytes) -> Disk:
    """Return an in-memory disk that holds a config.db and its write-ahead log, which can be empty."""
    files = {CONFIG_DB: content}
    if wal:
        files[f"{CONFIG_DB}-wal"] = wal
    return Disk(DISK_PROFILES["nvme"], Random(0), files)


def load_memdb(content: bytes, wal: bytes) -> Memdb:
    """Load the bytes of a config.db and of its write-ahead log, which can be empty, and return the /etc/pve tree.

    Databases with views, triggers, or generated columns are rejected, because reading them might never end.

    Raises:
        DatabaseError: The database is invalid or empty, or has a file name that isn't valid UTF-8.
        DuplicateVmidError: Two guests have the same VMID.
    """
    disk = make_scratch_disk(content, wal)
    try:
        connection = disk.connect(CONFIG_DB)
        for kind, name, sql in connection.execute("SELECT type, name, sql FROM sqlite_master"):
            if kind in ("view", "trigger") or re.search(r"\bAS\s*\(", str(sql), re.IGNORECASE):
                raise DatabaseError(f"its {kind} {str(name)[:40]!r} contains SQL code, which pmxcfs never uses")
        connection.close()
        entries, fresh = Database(lambda: disk.connect(CONFIG_DB), disk.drain_io).open(0)
        if fresh:
            raise DatabaseError("it has no tree table")
        for entry in entries.values():
            _check_name(encode_name(entry.name))
        return Memdb(entries)
    except (apsw.Error, UnicodeDecodeError) as error:
        raise DatabaseError(f"init database failed: {error}") from None
    finally:
        disk.close()


def _check_name(name: bytes) -> None:
    """Reject a file name that isn't valid UTF-8. pmxcfs allows one, but the timeline can't store it."""
    try:
        name.decode()
    except UnicodeDecodeError:
        quoted = repr(name[:40]).removeprefix("b")
        raise DatabaseError(f"the name {quoted} isn't valid UTF-8, so rename that file") from None


def compress_database(content: bytes, wal: bytes) -> str:
    """Return a config.db and its write-ahead log as compressed base64 text, for use in a scenario.

    Raises `DatabaseError` or `DuplicateVmidError` if pmxcfs couldn't load the database.
    """
    load_memdb(content, wal)
    with closing(make_scratch_disk(content, wal)) as disk:
        return b64encode(zlib.compress(disk.export(CONFIG_DB), 9)).decode()


def decompress_database(text: str) -> bytes:
    """Return the config.db that `compress_database` encoded.

    Raises `DatabaseError` or `DuplicateVmidError` if the data is damaged, too large, or unusable by pmxcfs.
    """
    decompressor = zlib.decompressobj()
    try:
        content = decompressor.decompress(b64decode(text), MAX_DATABASE_BYTES)
    except zlib.error, ValueError:
        raise DatabaseError("it is damaged") from None
    if not decompressor.eof:
        raise DatabaseError(f"it has more than {MAX_DATABASE_BYTES} bytes")
    load_memdb(content, b"")
    return content
