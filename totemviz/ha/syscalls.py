"""The room's door: what HA's programs ask of the machine they run on, and what they say.

A program is a generator. It yields a call, waits in it, and goes on with the answer; a call that fails is thrown into
it as a ``CallError``. What never waits (its name, its clock, its log) it has from its ``Host``.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from typing import Any, Literal, NamedTuple, Protocol, TypeAlias, TypeVar


class CallError(Exception):
    """A call failed. The text is the reason, in the words in which daemons log it (``Permission denied``)."""


class Host(Protocol):
    """The process a program runs in: its node's name and wall clock, its pid, and who listens to it."""

    @property
    def name(self) -> str: ...
    @property
    def pid(self) -> int: ...
    @property
    def now_s(self) -> int: ...

    def log(self, level: Literal["err", "warning", "notice", "info", ""], text: str) -> None:
        """A line for syslog, which drops it if it has no level."""

    def changed(self, what: Literal["daemon", "node", "service", "client"], name: str, old: str, new: str) -> None:
        """A state has changed: the daemon's own, a node's or service's in the master's eyes, or that of a client (its
        pid) in those of watchdog-mux: heard, silent, expired, gone.
        """

    def notify(self, subject: str) -> None:
        """A notification to the admin (by default a mail)."""


class Guest(NamedTuple):
    """Where a guest's configuration lies, and whether its node says that it runs."""

    node: str
    running: bool


class Cluster(NamedTuple):
    """What pmxcfs knows: each node of corosync.conf, and whether it is in the group; the guests as ``vm:100``.

    ``failure``: why it did not answer; what it said before is forgotten then.
    """

    online: Mapping[str, bool]
    guests: Mapping[str, Guest]
    failure: str = ""


class Refresh(NamedTuple):
    """Ask pmxcfs over its socket what has changed (``Cluster.pm: cfs_update``). The answer is a ``Cluster``."""


class Quorate(NamedTuple):
    """Look whether /etc/pve can be written (``Cluster.pm: check_cfs_quorum``). The answer is a bool."""


class Read(NamedTuple):
    """The content of a file below /etc/pve; None if there is none."""

    path: str


class Write(NamedTuple):
    """A file written as all of Proxmox' tools do, through a temporary one (``PVE/File.pm: file_set_contents``)."""

    path: str
    content: bytes


class Change(NamedTuple):
    """A system call below /etc/pve; ``utime`` sets a lock's time, 0 to ask for its end.

    ``lock`` and ``unlock`` are several: a cluster-wide lock is tried for 10 s (``Cluster.pm: $cfs_lock``).
    """

    operation: Literal["mkdir", "rmdir", "utime", "rename", "lock", "unlock"]
    path: str
    to: str = ""
    time_s: int = 0


class Sleep(NamedTuple):
    """Nothing happens for so long; a signal ends it early."""

    seconds: int


class SleepUntil(NamedTuple):
    """The same until the wall clock, looked at every second, shows ``time_s`` or more."""

    time_s: int


class Watchdog(NamedTuple):
    """The connection to watchdog-mux, which must hear something every minute, or a goodbye before the process ends."""

    action: Literal["open", "feed", "close"]


class Agent(NamedTuple):
    """Something done to a guest of this node by its tools; answered when their task has ended.

    ``running`` asks whether it runs, ``move`` is answered with whether it is on ``target`` now. ``live``: without being
    stopped, if it is a VM.
    """

    action: Literal["running", "start", "stop", "move"]
    service: str
    target: str = ""
    live: bool = False
    timeout_s: int | None = None


class Fork(NamedTuple):
    """Run another program beside this one, in a process of its own; answered with its pid."""

    program: Callable[[Host], Program[int]]


class Reap(NamedTuple):
    """What a forked program returned; None while it runs."""

    pid: int


class Heard(NamedTuple):
    """Input of watchdog-mux from the client with ``pid``; ``hangup``: its end without a goodbye."""

    pid: int
    what: Literal["connect", "alive", "goodbye", "hangup"]


class Listen(NamedTuple):
    """Wait for input of watchdog-mux, for a second at most. The answer is a ``Heard``, or None."""


class Ping(NamedTuple):
    """Feed /dev/watchdog, which is opened with the first: without the next it resets the machine 10 s later."""


Call: TypeAlias = (
    Refresh | Quorate | Read | Write | Change | Sleep | SleepUntil | Watchdog | Agent | Fork | Reap | Listen | Ping
)
_T = TypeVar("_T")
Program: TypeAlias = Generator[Call, Any, _T]
