"""The purpose of a multicast, such as a write to a file, an HA lock renewal, or a step of a synchronization.

`multicast_dissector` lists every header field for the Details view. This module keeps only the fields that identify a
message. A multicast is one totempg packet, whose pieces are whole messages or fragments of a large message.
"""

import re
from collections.abc import Iterable
from enum import StrEnum, auto
from functools import lru_cache

import msgspec

from totemviz.protocols.corosync import wire as services
from totemviz.protocols.pmxcfs import wire as pmxcfs
from totemviz.protocols.pmxcfs.status import decode_status_update
from totemviz.protocols.pmxcfs.tree_entry import ROOT_INODE
from totemviz.protocols.pmxcfs.tree_index import decode_index
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.totempg import PacketError, decode_packet

MAX_KEPT_BYTES = 4096
"""How much is kept of the start of a large message."""

TEST_MESSAGE_KEY = "totemviz-test"
"""The key of the pmxcfs status update that the simulator sends as a test message."""

_MAX_MESSAGE_BYTES = 2 << 20
"""The maximum amount of padding to add to a message, because the size in its header might be corrupt."""

_HA_LOCK_PATH = re.compile(r"priv/lock/(ha_|domain-ha$)")
_HA_STATUS_PATH = re.compile(r"ha/(?:manager_status|crm_commands)|nodes/[^/]+/lrm_status")
_TEMPORARY_SUFFIX = re.compile(r"\.tmp\.\d+$")


class Purpose(StrEnum):
    """Why a message was sent. The `[purposes]` table in `labels.toml` explains each member."""

    FILE_CHANGE = auto()
    LOCK = auto()
    HA_LOCK = auto()
    HA_STATUS = auto()
    NODE_STATUS = auto()
    TEST_MESSAGE = auto()
    CLUSTER_LOG = auto()
    SYNC_START = auto()
    SYNC_STATE = auto()
    SYNC_UPDATE = auto()
    SYNC_COMPLETE = auto()
    STATUS_SYNC = auto()
    CHECKSUM = auto()
    GROUP_JOIN = auto()
    GROUP_LEAVE = auto()
    GROUP_MEMBERS = auto()
    DEPARTED_NODES = auto()
    SERVICE_LIST = auto()
    BARRIER = auto()
    VOTES = auto()
    QDEVICE = auto()
    QDEVICE_DATA = auto()
    CONFIG_VERSION = auto()
    RELOAD = auto()
    SHUTDOWN = auto()
    OTHER_PROGRAM = auto()
    FRAGMENT = auto()
    UNREADABLE = auto()


FOREGROUND_PURPOSES = frozenset({Purpose.FILE_CHANGE, Purpose.TEST_MESSAGE, Purpose.OTHER_PROGRAM})
"""The purposes of the messages that a user or another program causes."""

BACKGROUND_PURPOSES = frozenset(
    {Purpose.LOCK, Purpose.HA_LOCK, Purpose.HA_STATUS, Purpose.NODE_STATUS, Purpose.CLUSTER_LOG, Purpose.CHECKSUM}
)
"""The purposes of the messages that a stable cluster keeps sending. Synchronization messages are in neither set."""


class MessageContent(msgspec.Struct, frozen=True, gc=False):
    """The purpose of one message and, if it changes /etc/pve, the operation.

    Attributes:
        operation: `create`, `truncate`, `write`, `rename`, `delete`, `mkdir`, `mtime`, or `unlock`, or else "".
        path: The path that the operation applies to, relative to /etc/pve. For an update in a synchronization,
            this is only the name of the entry, or "" for the root.
        target: The new path for a rename, and otherwise "".
        data: The start of the written bytes, or the text of a test message.
        offset: The position of a write, in bytes.
        is_complete: Whether the message ends in this packet. A large message takes several packets.
        version: For the index that a node sends in a synchronization, the version of its tree. Otherwise, -1.
        mtime: For such an index, the Unix time of the tree's last change. Otherwise, -1.
    """

    purpose: Purpose
    operation: str = ""
    path: str = ""
    target: str = ""
    data: bytes = b""
    offset: int = 0
    is_complete: bool = True
    version: int = -1
    mtime: int = -1

    @property
    def file(self) -> str:
        """The path of the file that the writer is changing, even if it does so through a temporary file."""
        return _TEMPORARY_SUFFIX.sub("", self.target or self.path)

    @property
    def is_temporary(self) -> bool:
        """Whether the operation changes only a temporary file, which a later rename can turn into `file`."""
        return self.file != (self.target or self.path)

    @property
    def is_secret(self) -> bool:
        """Whether the file is in a `priv` directory, which holds keys and passwords. Don't display its data."""
        return "priv" in self.path.split("/")

    @property
    def shows_start_of_file(self) -> bool:
        """Whether `data` is the start of the file's new content, and can be displayed."""
        return self.operation == "write" and not self.offset and not self.is_secret


_SERVICE_PURPOSES: dict[type, Purpose] = {
    services.ProcJoin: Purpose.GROUP_JOIN,
    services.ProcLeave: Purpose.GROUP_LEAVE,
    services.JoinList: Purpose.GROUP_MEMBERS,
    services.DownList: Purpose.DEPARTED_NODES,
    services.SyncServiceBuild: Purpose.SERVICE_LIST,
    services.SyncBarrier: Purpose.BARRIER,
    services.NodeInfoMessage: Purpose.VOTES,
    services.VotequorumReconfigure: Purpose.VOTES,
    services.QdeviceRegister: Purpose.QDEVICE,
    services.QdeviceExtraInfo: Purpose.QDEVICE_DATA,
    services.CmapMcast: Purpose.CONFIG_VERSION,
    services.ReloadConfig: Purpose.RELOAD,
    services.CryptoReconfig: Purpose.RELOAD,
    services.ShutdownMessage: Purpose.SHUTDOWN,
}
_DFSM_PURPOSES: dict[int, Purpose] = {
    pmxcfs.DfsmMessageType.SYNC_START: Purpose.SYNC_START,
    pmxcfs.DfsmMessageType.STATE: Purpose.SYNC_STATE,
    pmxcfs.DfsmMessageType.UPDATE: Purpose.SYNC_UPDATE,
    pmxcfs.DfsmMessageType.UPDATE_COMPLETE: Purpose.SYNC_COMPLETE,
    pmxcfs.DfsmMessageType.VERIFY_REQUEST: Purpose.CHECKSUM,
    pmxcfs.DfsmMessageType.VERIFY: Purpose.CHECKSUM,
}
_UNREADABLE = MessageContent(Purpose.UNREADABLE)


class ContentReader:
    """A reader of the contents of multicasts. Pass each multicast to `read` once, in the order of sending.

    Only the first packet of a large message has its headers, so the reader remembers the start of such messages.
    """

    def __init__(self) -> None:
        self._starts: dict[tuple[int, int], bytes] = {}
        """The start of each unfinished message, by (sender's node ID, totempg fragment ID)."""

    def copy(self) -> ContentReader:
        """Return an independent copy of the reader."""
        clone = ContentReader()
        clone._starts = dict(self._starts)
        return clone

    def read(self, message: wire.Mcast) -> tuple[MessageContent, ...]:
        """Return the content of each message or fragment in a multicast. The result is never empty."""
        try:
            packet = decode_packet(message.system_from, message.payload)
        except PacketError:
            return (_UNREADABLE,)
        pieces = list(packet.pieces)
        if not pieces:
            return (_UNREADABLE,)
        if packet.continuation:
            start = self._starts.pop((message.system_from, packet.continuation), b"")
            # A fragment can't be decoded without the start of its message. For a long message, the start is enough.
            needs_more = 0 < len(start) < MAX_KEPT_BYTES
            pieces[0] = start + pieces[0] if needs_more else start
        contents = [read_content(piece) if piece else MessageContent(Purpose.FRAGMENT) for piece in pieces]
        if packet.fragmented:
            self._starts[message.system_from, packet.fragmented] = pieces[-1]
            contents[-1] = msgspec.structs.replace(contents[-1], is_complete=False)
        return tuple(contents)


def has_purpose(contents: Iterable[MessageContent], *purposes: Purpose) -> bool:
    """Return whether any of the contents of a message has one of these purposes."""
    return any(content.purpose in purposes for content in contents)


@lru_cache(64)
def read_content(start: bytes) -> MessageContent:
    """Return the content of the totempg message that begins with the bytes `start`, which can be all of it."""
    try:
        missing_bytes = services.read_message_size(start) - len(start)
        padding = bytes(max(0, min(missing_bytes, _MAX_MESSAGE_BYTES)))  # The decoder needs a full-size message.
        _, body = services.decode_message(start + padding)
    except ValueError:
        return _UNREADABLE
    if isinstance(body, services.CpgMcast):
        content = read_cpg_content(services.decode_group_name(body.group), body.payload)
        if missing_bytes > 0:  # Remove the padding from the data.
            content = msgspec.structs.replace(content, data=content.data[:-missing_bytes])
        return content
    if isinstance(body, services.CpgPartialMcast):  # Of all messages, only the states of pmxcfs can be this large.
        group = services.decode_group_name(body.group)
        purposes = {pmxcfs.DCDB_GROUP: Purpose.SYNC_STATE, pmxcfs.STATUS_GROUP: Purpose.STATUS_SYNC}
        return MessageContent(purposes.get(group, Purpose.OTHER_PROGRAM))
    return MessageContent(_SERVICE_PURPOSES.get(type(body), Purpose.UNREADABLE))


def read_cpg_content(group: str, payload: bytes) -> MessageContent:
    """Return the content of the message `payload`, which a program sent to the CPG group named `group`."""
    if group not in (pmxcfs.DCDB_GROUP, pmxcfs.STATUS_GROUP):
        return MessageContent(Purpose.OTHER_PROGRAM)
    try:
        message = pmxcfs.decode_message(payload)
        if isinstance(message, pmxcfs.StateMessage):
            return _read_sync_message(message) if group == pmxcfs.DCDB_GROUP else MessageContent(Purpose.STATUS_SYNC)
        if group == pmxcfs.STATUS_GROUP:
            return _read_status_message(message)
        return _read_operation(pmxcfs.DcdbMessageType(message.subtype), message.payload)
    except ValueError:  # The message is malformed, or its operation is unknown.
        return _UNREADABLE


def _read_status_message(message: pmxcfs.NormalMessage) -> MessageContent:
    if message.subtype == pmxcfs.StatusMessageType.LOG:
        return MessageContent(Purpose.CLUSTER_LOG)
    if not message.payload.startswith(TEST_MESSAGE_KEY.encode()):
        return MessageContent(Purpose.NODE_STATUS)
    _, text = decode_status_update(message.payload)
    return MessageContent(Purpose.TEST_MESSAGE, data=text.partition(b"\0")[0])  # The rest is padding.


def _read_sync_message(message: pmxcfs.StateMessage) -> MessageContent:
    purpose = _DFSM_PURPOSES.get(message.type, Purpose.UNREADABLE)
    if purpose is Purpose.SYNC_STATE:
        index = decode_index(message.payload)
        return MessageContent(purpose, version=index.version, mtime=index.mtime)
    if purpose is Purpose.SYNC_UPDATE:
        entry = pmxcfs.decode_inode_update(message.payload)
        return MessageContent(purpose, path="" if entry.inode == ROOT_INODE else entry.name)
    return MessageContent(purpose)


def _read_operation(kind: pmxcfs.DcdbMessageType, payload: bytes) -> MessageContent:
    if kind in (pmxcfs.DcdbMessageType.UNLOCK_REQUEST, pmxcfs.DcdbMessageType.UNLOCK):
        path = pmxcfs.decode_unlock(payload).path
        return MessageContent(classify_path(path), "unlock", path)
    fuse = pmxcfs.decode_fuse(payload)
    is_truncation = kind is pmxcfs.DcdbMessageType.WRITE and not fuse.data
    operation = "truncate" if is_truncation else kind.name.lower()
    return MessageContent(classify_path(fuse.path), operation, fuse.path, fuse.to, fuse.data, fuse.offset)


def classify_path(path: str) -> Purpose:
    """Return the purpose of a change to a path in /etc/pve. It is `FILE_CHANGE` unless the change is routine."""
    if path.startswith("priv/lock/"):
        return Purpose.HA_LOCK if _HA_LOCK_PATH.match(path) else Purpose.LOCK
    return Purpose.HA_STATUS if _HA_STATUS_PATH.match(path) else Purpose.FILE_CHANGE
