"""The rows of the catalog, and the loader for the files in `messages/`.

A new log message needs only a row:

    [[message]]
    source = "status.c: cfs_set_quorate"
    patterns = ["node lost quorum"]
    meaning = "From now on, /etc/pve is read-only on this node."
    status = [{ part = "quorum", state = "no_quorum" }]

In a pattern, `{}` matches any text. The placeholders in `FIELD_PATTERNS` match a value that the row's `event` or
`status` uses. If several patterns match a line, the one with the most literal text wins. The `programs` key at the top
of a file applies to the rows that have none. A hint that several rows need is in the file's `shared_hints` table.
"""

import re
from collections.abc import Iterator
from enum import StrEnum, auto
from pathlib import Path

import msgspec

from totemviz.events.status import Part, State

ANY_PROGRAM = "*"
"""The program of a message that comes from a library, so that many programs can log it."""

PLACEHOLDER = re.compile(r"\{(\w*)\}")

FIELD_PATTERNS = {
    "peer": r"[1-9][0-9]{0,9}",
    "link": r"[0-9]",
    "count": r"[0-9]{1,9}",
    "ids": r"[ 0-9]*",
    "processes": r"[ ,/0-9]*",
    "ring": r"[^ ()]+",
    "changes": r"(?:[ 0-9]|joined:|left:)*",
    "ms": r"[0-9]{1,9}(?:\.[0-9]+)?",
    "consensus_ms": r"[0-9]{1,9}",
    "host": r"[\w.-]{1,64}",
    "target": r"[\w.-]{1,64}",
    "seq": r"[0-9a-f]{1,8}",
    "guest": r"(?:vm|ct):[0-9]{1,10}",
    "task": r".{1,64}?(?=:[0-9]+ )",
    "age_s": r"[0-9]{1,8}",
    "root_pool": r"[\w.:-]{1,255}",
    "before_pve_path": r".*?(?<![\w./-])(?=/etc/pve(?![\w-]|\.\w))",
}
"""The regular expression of each named placeholder.

`peer` and `ids` are node IDs, and `processes` are pairs of a node ID and a process ID. `host` is the name of the node
that the message is about. `guest` is an HA service ID, `target` is the name of the guest's new node, and `seq` is the
sequence number of a Totem message. `age_s` is how many seconds the row's status has already lasted.
`before_pve_path` is any text before the path /etc/pve or a path in it, but not before /mnt/etc/pve or /etc/pve-backup.
"""


class LogEvent(StrEnum):
    """What a message states, if that is more than a status. `totemviz.recording.logs` turns these into events."""

    BOOTED = auto()
    RESET = auto()
    POWERED_OFF = auto()
    ROOT_NAMED = auto()
    TASK_BLOCKED = auto()
    DAEMON_BLOCKED = auto()
    STACK_FRAME = auto()
    DAEMON_STARTED = auto()
    INITIALIZING = auto()
    ALREADY_RUNNING = auto()
    STOP_REQUESTED = auto()
    DAEMON_STOPPED = auto()
    PAUSE_ENDED = auto()
    ADDRESS_KEPT = auto()
    LINK_DOWN = auto()
    LINK_UP = auto()
    NO_LINKS = auto()
    BEST_LINK = auto()
    RETRANSMIT = auto()
    TOKEN_LATE = auto()
    TOKEN_LOST = auto()
    FORMING_FAILED = auto()
    NEW_MEMBERSHIP = auto()
    MEMBERS_SYNCING = auto()
    MEMBERS_JOINED = auto()
    MEMBERS_LEFT = auto()
    MEMBERS_LISTED = auto()
    MEMBERS_FAILED = auto()
    SYNC_AWAITED = auto()
    SYNC_COMPLETED = auto()
    QUORUM_LOST = auto()
    QUORUM_GAINED = auto()
    COROSYNC_LOST = auto()
    COROSYNC_UNAVAILABLE = auto()
    PMXCFS_MEMBERS = auto()
    PMXCFS_MODE = auto()
    PMXCFS_STATE_REQUESTED = auto()
    PMXCFS_STATES_RECEIVED = auto()
    PMXCFS_LEADER = auto()
    PMXCFS_UPDATED = auto()
    PMXCFS_PROGRESSED = auto()
    HOST_MISSED = auto()
    GUEST_RECOVERED = auto()
    GUEST_STARTED = auto()
    WATCHDOG_WARNED = auto()
    WATCHDOG_UPDATED = auto()
    WATCHDOG_ABANDONED = auto()


class StatedStatus(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A status that a message reports for the node that logged it, or for its `{host}`, `{peer}`, or `{guest}`.

    Attributes:
        part: The aspect of the node that the status describes, such as its quorum.
        state: The state of that part.
        name: A name that distinguishes parts of the same kind, such as the name of an HA daemon.
        detail: The `detail` of the status. If it contains `{peer}`, the status describes the node that logged the
            message.
        ends: If this isn't empty, the status applies only while the part is in one of these states.
        is_requested: Whether the message shows that the host or the daemon was stopped on request.
    """

    part: Part
    state: State
    name: str = ""
    detail: str = ""
    ends: tuple[State, ...] = ()
    is_requested: bool = False


class Message(msgspec.Struct, frozen=True, forbid_unknown_fields=True, eq=False):
    """A known log message.

    Attributes:
        source: The upstream code that prints the message, as `file.c: function`.
        patterns: Each known wording of the message.
        meaning: An explanation for cluster admins.
        hint: What to check next on the node `{who}`. It replaces the hint of the message's state.
        shared_hint: The key in the file's `shared_hints` table from which the loader takes `hint`.
        manual_section: The section of the Proxmox VE manual that the hint ends with, as a key of `MANUAL_SECTIONS`.
        programs: The programs that print the message.
        is_routine: Whether reports leave the message out, because it is part of normal operation or only accompanies
            another message.
        is_routine_at_startup: Whether the message is routine while the daemons on its host are starting.
        is_serious: Whether the message describes a failure or its cause. A report can begin with such a message.
        is_storage_fault: Whether the message reports failed or hung storage. It opens a report before its symptoms.
        text_matters: Whether lines with different texts are different facts, because they contain a code that the
            catalog doesn't decode. A report quotes each of them.
        event: What the message states, if anything.
        statuses: The statuses that the message states.
    """

    source: str
    patterns: tuple[str, ...]
    meaning: str
    hint: str = ""
    shared_hint: str = ""
    manual_section: str = ""
    programs: tuple[str, ...] = ()
    is_routine: bool = msgspec.field(default=False, name="routine")
    is_routine_at_startup: bool = msgspec.field(default=False, name="routine_at_startup")
    is_serious: bool = msgspec.field(default=False, name="serious")
    is_storage_fault: bool = msgspec.field(default=False, name="storage_fault")
    text_matters: bool = False
    event: LogEvent | None = None
    statuses: tuple[StatedStatus, ...] = msgspec.field(default=(), name="status")


class _CatalogFile(msgspec.Struct, forbid_unknown_fields=True):
    message: list[Message]
    programs: tuple[str, ...] = ()
    shared_hints: dict[str, str] = {}


def load_messages() -> Iterator[Message]:
    """Yield all rows of the catalog.

    Raises:
        msgspec.ValidationError: A row has an unknown key, event, part, or state.
        KeyError: A row names a shared hint that its file doesn't have.
    """
    for path in sorted(Path(__file__).with_name("messages").glob("*.toml")):
        file = msgspec.toml.decode(path.read_bytes(), type=_CatalogFile)
        for message in file.message:
            meaning = " ".join(message.meaning.split())
            hint = file.shared_hints[message.shared_hint] if message.shared_hint else message.hint
            programs = message.programs or file.programs
            yield msgspec.structs.replace(message, meaning=meaning, hint=hint, programs=programs)
