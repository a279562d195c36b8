"""The interface between the HA daemons and the node that they run on.

A daemon is a generator that yields a `Syscall` and is resumed with the result. If the call fails, a `SyscallError` is
thrown into the generator. Operations that never block, such as reading the clock and logging, are provided by
`DaemonProcessApi`.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from typing import Any, Literal, NamedTuple, Protocol, TypeAlias, TypeVar


class SyscallError(Exception):
    """A failed system call of an HA daemon. The message is the reason as it is logged, such as "Permission denied"."""


class DaemonProcessApi(Protocol):
    """The process that an HA daemon runs in, with its node name, PID, wall clock, and log."""

    @property
    def name(self) -> str:
        """The name of the node."""

    @property
    def pid(self) -> int:
        """The ID of the process."""

    @property
    def now_s(self) -> int:
        """The node's wall-clock time, in whole seconds since the Unix epoch."""

    def log(self, level: Literal["err", "warning", "notice", "info", ""], text: str) -> None:
        """Write a message to syslog. A message with an empty level is dropped."""

    def report_state_change(
        self, kind: Literal["daemon", "node", "service", "client"], name: str, old: str, new: str
    ) -> None:
        """Report a state change.

        Args:
            kind: Whose state changed: this daemon, a node or service that the master tracks, or a watchdog-mux client.
            name: The node name, service ID, or client PID. It is empty for the daemon itself.
            old: The previous state.
            new: The new state. The states of a client are "heard", "silent", "expired", and "gone".
        """

    def notify(self, subject: str) -> None:
        """Send a notification to the administrator, which is an email by default."""


class GuestStatus(NamedTuple):
    """The name of the node that holds a guest's configuration, and whether the guest is running on that node."""

    node: str
    running: bool


class ClusterSnapshot(NamedTuple):
    """The nodes and guests as pmxcfs reports them.

    Attributes:
        online: Whether each configured node is in the pmxcfs group, by node name.
        guests: The guests by service ID, such as `vm:100`.
        failure: The reason that pmxcfs didn't respond, or "". After a failure, the other fields are empty.
    """

    online: Mapping[str, bool]
    guests: Mapping[str, GuestStatus]
    failure: str = ""


class RefreshClusterCall(NamedTuple):
    """A call that fetches a `ClusterSnapshot` from pmxcfs over IPC (`Cluster.pm: cfs_update`)."""


class CheckQuorumCall(NamedTuple):
    """A call that returns whether /etc/pve is writable (`Cluster.pm: check_cfs_quorum`)."""


class ReadFileCall(NamedTuple):
    """A call that returns the content of the file at `path`, relative to /etc/pve, or None if it doesn't exist."""

    path: str


class WriteFileCall(NamedTuple):
    """A call that replaces the file at `path`, relative to /etc/pve, atomically (`PVE/File.pm: file_set_contents`)."""

    path: str
    content: bytes


class FileOperationCall(NamedTuple):
    """A call that modifies /etc/pve without writing file content.

    "utime" sets the mtime of a lock to `time_s`, and a time of 0 is an unlock request. "lock" and "unlock" each take
    several system calls. "lock" tries to acquire a cluster lock for up to 10 seconds (`Cluster.pm: $cfs_lock`).

    Attributes:
        path: The file or directory, relative to /etc/pve. For "lock" and "unlock", it is the name of the lock.
        to: The new path for "rename".
    """

    operation: Literal["mkdir", "rmdir", "utime", "rename", "lock", "unlock"]
    path: str
    to: str = ""
    time_s: int = 0


class SleepCall(NamedTuple):
    """A call that blocks for `seconds`, or until a signal arrives."""

    seconds: int


class SleepUntilCall(NamedTuple):
    """A call that blocks until the wall clock reaches `time_s`. The clock is checked every second."""

    time_s: int


class WatchdogCall(NamedTuple):
    """A call that opens, feeds, or closes the connection to watchdog-mux.

    An open connection must be fed at least once a minute, and must be closed before the process exits.
    """

    action: Literal["open", "feed", "close"]


class GuestOperationCall(NamedTuple):
    """A call that queries, starts, stops, or moves a local guest, and blocks until the task ends.

    "running" returns whether the guest is running. "move" returns whether the guest is now on `target`. If `live` is
    true, a VM is migrated without being stopped.

    Attributes:
        service: The service ID of the guest, such as `vm:100`.
        target: The name of the node to move the guest to.
        timeout_s: The time that a stop can take, or None for the default.
    """

    action: Literal["running", "start", "stop", "move"]
    service: str
    target: str = ""
    live: bool = False
    timeout_s: int | None = None


class ForkProcess(NamedTuple):
    """A call that runs `program` in a new process and returns its PID."""

    program: Callable[[DaemonProcessApi], HaCoroutine[int]]


class ReapProcess(NamedTuple):
    """A call that returns the exit code of a forked process, or None if it is still running."""

    pid: int


class WatchdogClientEvent(NamedTuple):
    """An event that watchdog-mux receives from the client with `pid`.

    "hangup" means that the client disconnected without closing the watchdog cleanly.
    """

    pid: int
    kind: Literal["connect", "alive", "close", "hangup"]


class PollWatchdogClients(NamedTuple):
    """A call that waits up to one second, and returns a `WatchdogClientEvent` or None."""


class PingWatchdogDevice(NamedTuple):
    """A call that feeds /dev/watchdog. The first call opens the device.

    The device resets the node if it isn't fed again within 10 seconds.
    """


Syscall: TypeAlias = (
    RefreshClusterCall
    | CheckQuorumCall
    | ReadFileCall
    | WriteFileCall
    | FileOperationCall
    | SleepCall
    | SleepUntilCall
    | WatchdogCall
    | GuestOperationCall
    | ForkProcess
    | ReapProcess
    | PollWatchdogClients
    | PingWatchdogDevice
)
_T = TypeVar("_T")
HaCoroutine: TypeAlias = Generator[Syscall, Any, _T]
"""A generator that yields `Syscall` requests, receives their results, and returns a value."""
