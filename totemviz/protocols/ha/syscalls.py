"""The interface between the HA daemons and the node that they run on.

A daemon is a generator that yields a `Syscall` and is resumed with the result. If the call fails, a `SyscallError` is
thrown into the generator. Operations that never block, such as reading the clock and logging, are provided by
`DaemonProcessApi`.
"""

from collections.abc import Callable, Generator, Mapping
from typing import Any, Literal, NamedTuple, Protocol

PMXCFS_DOWN_ERROR = "ipcc_send_rec[1] failed: Connection refused"
"""The error of a Proxmox VE daemon or command that can't connect to pmxcfs."""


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
        self,
        kind: Literal["daemon", "node", "service", "stack", "client", "lock"],
        name: str,
        old: str,
        new: str,
    ) -> None:
        """Tell the simulator that a state has changed, so that it can record an event in the timeline.

        Args:
            kind: Whose state changed: this daemon, a node or service that the master tracks, the whole HA stack, a
                watchdog-mux client, or a lock of this daemon.
            name: The node name, service ID, client PID, or lock name. It is empty for the daemon and the stack.
            old: The previous state.
            new: The new state. A daemon's state is a key of its `STATES`, a node's is an `HaNodeState`, a service's is
                a `ServiceState`, a client's is "heard", "silent", "expired", or "gone", and a lock's is "held",
                "lost", or "released". The stack's is "armed", "disarming", or "disarmed".
        """

    def report_ignored_command(self, command: str, reason: str) -> None:
        """Tell the simulator that the HA master has ignored a command. For the arguments, see `HaCommandIgnored`."""

    def report_missing_guest(self, sid: str) -> None:
        """Tell the simulator that the LRM was to run the guest `sid`, but didn't find it on its node."""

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
    """A request that an HA daemon yields to get a `ClusterSnapshot` from pmxcfs (`Cluster.pm: cfs_update`)."""


class CheckQuorumCall(NamedTuple):
    """A request that an HA daemon yields to learn whether /etc/pve is writable (`Cluster.pm: check_cfs_quorum`).

    The daemon is resumed with True if pmxcfs is running and quorate, and otherwise with False.
    """


class ReadFileCall(NamedTuple):
    """A request that an HA daemon yields to read the file at `path`, relative to /etc/pve.

    The daemon is resumed with the bytes, or with None if the file doesn't exist. If pmxcfs isn't running, it gets a
    `SyscallError`.
    """

    path: str


class WriteFileCall(NamedTuple):
    """A request that an HA daemon yields to atomically replace the file at `path` with `content`.

    `path` is relative to /etc/pve. A failure is thrown into the daemon as a `SyscallError`. The source is `PVE/File.pm:
    file_set_contents`.
    """

    path: str
    content: bytes


class FileOperationCall(NamedTuple):
    """A request that an HA daemon yields to change /etc/pve without writing file content.

    A failure is thrown into the daemon as a `SyscallError`.

    Attributes:
        operation: "mkdir", "rmdir", "rename", "utime" (set the mtime), "lock" (try for up to 10 seconds to acquire a
            cluster-wide lock), or "unlock" (release that lock). A write under that lock fails after 60 seconds.
        path: The file or directory, relative to /etc/pve. For "lock" and "unlock", it is the name of the lock.
        to: The new path for "rename".
        time_s: The Unix time for "utime". On a lock, a time of 0 asks pmxcfs to remove the lock if it has expired.
    """

    operation: Literal["mkdir", "rmdir", "utime", "rename", "lock", "unlock"]
    path: str
    to: str = ""
    time_s: int = 0


class SleepCall(NamedTuple):
    """A request that an HA daemon yields to sleep for `seconds`, or until a signal arrives."""

    seconds: int


class SleepUntilCall(NamedTuple):
    """A request that an HA daemon yields to sleep until the wall clock reaches the Unix time `time_s`.

    The clock is checked every second. If that time has already passed, the daemon continues immediately.
    """

    time_s: int


class WatchdogCall(NamedTuple):
    """A request that an HA daemon yields to use its connection to watchdog-mux. `action` is "open", "feed", or "close".

    An open connection must be fed at least once a minute, and must be closed before the process exits. Otherwise, the
    node is fenced. If watchdog-mux isn't running, the daemon gets a `SyscallError`.
    """

    action: Literal["open", "feed", "close"]


class GuestOperationCall(NamedTuple):
    """A request that an HA daemon yields to query, start, stop, or move a guest on its node.

    The daemon is resumed when the task ends. The result is whether the guest is running for "running", whether the move
    succeeded for "move", and otherwise None.

    Attributes:
        action: "running", "start", "stop", or "move".
        service: The service ID of the guest, such as `vm:100`.
        target: For "move", the name of the node to move the guest to.
        live: For "move", whether to migrate the guest without stopping it.
    """

    action: Literal["running", "start", "stop", "move"]
    service: str
    target: str = ""
    live: bool = False


class ForkProcess(NamedTuple):
    """A request that an HA daemon yields to run `program` in a new process. The daemon is resumed with the PID.

    `program` is called with the new process's `DaemonProcessApi`, and returns a generator whose result is the exit
    code. Collect the code with `ReapProcess`.
    """

    program: Callable[[DaemonProcessApi], HaCoroutine[int]]


class ReapProcess(NamedTuple):
    """A request that an HA daemon yields to get the exit code of its forked process `pid`, without waiting.

    The result is None if the process is still running. An exit code can be collected only once.
    """

    pid: int


class WatchdogClientEvent(NamedTuple):
    """An event that watchdog-mux receives from the client with `pid`.

    `kind` is "connect", "alive" (a keepalive), "close" (a clean disconnect), or "hangup", which means that the client
    disconnected without closing the watchdog cleanly.
    """

    pid: int
    kind: Literal["connect", "alive", "close", "hangup"]


class PollWatchdogClients(NamedTuple):
    """A request that watchdog-mux yields to wait up to one second for a client.

    It is resumed with a `WatchdogClientEvent`, or with None if nothing has arrived.
    """


class PingWatchdogDevice(NamedTuple):
    """A request that watchdog-mux yields to feed /dev/watchdog. The first request opens the device.

    The device resets the node if it isn't fed again within 10 seconds.
    """


type Syscall = (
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
type HaCoroutine[T] = Generator[Syscall, Any, T]
"""A generator that yields `Syscall` requests, receives their results, and returns a value."""
