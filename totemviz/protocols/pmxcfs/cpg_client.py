"""A libcpg connection that retries its calls while corosync is busy (`dfsm_send_message_full`)."""

from totemviz.protocols.corosync.effects import CpgError
from totemviz.protocols.pmxcfs.coroutines import Blocking, ThreadSleep
from totemviz.protocols.pmxcfs.effects import CpgCall
from totemviz.protocols.pmxcfs.process_context import ProcessContext
from totemviz.units import MS

RETRY_NS = 100 * MS
SEND_RETRIES_MAX = 100
_RETRIES_PER_LOG_MESSAGE = 10


def format_cpg_error(error: CpgError) -> str:
    """Return the name that pmxcfs logs for a result code, such as `CS_ERR_TRY_AGAIN`."""
    return "CS_OK" if error is CpgError.OK else f"CS_ERR_{error.name}"


def might_be_sent(error: CpgError) -> bool:
    """Return whether corosync might deliver a message for which `CpgHandle.mcast` has returned `error`.

    libcpg queues a message before it wakes corosync up, so an error doesn't always mean that the message is lost
    (`dfsm.c: dfsm_cpg_send_failed_early`).
    """
    return error not in (CpgError.TRY_AGAIN, CpgError.BAD_HANDLE, CpgError.INVALID_PARAM, CpgError.NOT_EXIST)


class CpgHandle:
    """A libcpg connection from pmxcfs to one process group, which retries its calls while corosync is busy.

    Call `initialize`, and then `join`, before you `mcast`. The methods that return `Blocking` are generators, so call
    them with `yield from`.

    Args:
        process: The pmxcfs process, through which calls and log messages are emitted.
        client: The number of the connection: 0 for dcdb and 1 for status.
        group: The name of the CPG group, such as `pve_dcdb_v1`.
        domain: The tag of the log messages, such as "dcdb".

    Attributes:
        open: Whether the connection to corosync is open.
        joined: Whether the process has joined the group.
    """

    def __init__(self, process: ProcessContext, client: int, group: str, domain: str) -> None:
        self.client = client
        self.group = group
        self.open = False
        self.joined = False
        self._process = process
        self._domain = domain
        self._has_logged_refusal = False

    def initialize(self) -> bool:
        """Open the handle if it is closed, and return whether it is open. This fails if corosync isn't running."""
        if not self.open:
            if not self._process.corosync_running:
                name = format_cpg_error(CpgError.LIBRARY)
                self._critical(f"cpg_initialize failed: {name} (failed to connect to corosync)")
                return False
            self.open = True
        return True

    def join(self) -> Blocking[bool]:
        """Join the group, and return whether that succeeded.

        On a handle that has already left the group, the join fails with EXIST, because corosync doesn't reset the
        connection's state.
        """
        error, _ = yield from self._call("join", "cpg_join")
        if error is not CpgError.OK:
            self._critical(f"cpg_join failed: {format_cpg_error(error)}")
            return False
        self.joined = True
        self._has_logged_refusal = False
        return True

    def leave(self) -> Blocking[CpgError]:
        """Leave the group without closing the handle, and return the result of `cpg_leave`."""
        self.joined = False
        error, _ = yield from self._call("leave", "cpg_leave")
        if error is not CpgError.OK:
            self._critical(f"cpg_leave failed: {format_cpg_error(error)}")
        return error

    def mcast(self, payload: bytes) -> Blocking[CpgError]:
        """Multicast `payload` to the group, and return the result.

        On TRY_AGAIN, the call is tried up to 100 times, which takes about 10 seconds. Outside the group, the message
        is refused with NOT_EXIST, because corosync would silently drop it. Only the first refusal per join is logged.
        """
        error, retries = yield from self._call("mcast", "cpg_send_message", payload, SEND_RETRIES_MAX)
        if retries:
            self._process.notice(self._domain, f"cpg_send_message retried {retries} times")
        if error is CpgError.NOT_EXIST:
            if not self._has_logged_refusal:
                self._process.notice(self._domain, "not sending messages while not joined to the CPG group")
            self._has_logged_refusal = True
        elif error is not CpgError.OK:
            self._critical(f"cpg_send_message failed: {format_cpg_error(error)}")
        return error

    def handle_corosync_exit(self) -> None:
        """Log the errors of a broken connection, and mark the handle as closed."""
        name = format_cpg_error(CpgError.LIBRARY)
        self._critical(f"cpg_dispatch failed: {name}")
        if self.joined:
            self._critical(f"cpg_leave failed: {name}")
        self.joined = False
        self.open = False

    def close(self) -> None:
        """Close the connection with `cpg_finalize`, if it is open."""
        self.joined = False
        if self.open:
            self.open = False
            self._process.emit(CpgCall("finalize", self.client, self.group))

    def _call(
        self, operation: str, function_name: str, payload: bytes = b"", retries_max: int | None = None
    ) -> Blocking[tuple[CpgError, int]]:
        """Make a libcpg call, retrying every 100 ms while the result is TRY_AGAIN.

        Returns:
            A tuple (last result, number of retries).
        """
        call = CpgCall(operation, self.client, self.group, payload)
        requires_group = operation == "mcast" and not self._process.quirks.writers_hang_in_error_mode
        retries = 0
        while True:
            if requires_group and not self.joined:
                return CpgError.NOT_EXIST, retries
            if not self.open:
                return CpgError.BAD_HANDLE, retries
            if not self._process.corosync_running:
                return CpgError.LIBRARY, retries
            error = yield call
            if error is not CpgError.TRY_AGAIN:
                return error, retries
            yield ThreadSleep(RETRY_NS)
            retries += 1
            if retries % _RETRIES_PER_LOG_MESSAGE == 0:
                self._process.notice(self._domain, f"{function_name} retry {retries}")
            if retries == retries_max:
                return error, retries

    def _critical(self, text: str) -> None:
        self._process.critical(self._domain, text)
