"""The main loop, lock handling, and watchdog handling that pve-ha-lrm and pve-ha-crm share."""

from collections.abc import Callable, Mapping
from typing import Any, ClassVar, NamedTuple

from totemviz.protocols.ha.cluster_fs import ClusterFs
from totemviz.protocols.ha.syscalls import DaemonProcessApi, HaCoroutine, SleepCall, SyscallError, WatchdogCall

STARTUP = "startup"

# A round is one iteration of the main loop. These constants are its normal duration, its idle duration, and the
# threshold for logging a warning.
ROUND_S = 10
IDLE_ROUND_S = 5
SLOW_ROUND_S = 30

LOCK_RETRIES = 5
LOCK_RETRY_TIMEOUT_S = 5


class DaemonStateSpec(NamedTuple):
    """The definition of one state of an HA daemon.

    Both functions are generator methods of the daemon, and receive it as their only argument.

    Attributes:
        text: A short description for users.
        to: The states that can follow this one.
        decide: Runs first in each round, and can change the state. It is None if there is nothing to decide.
        work: Runs next, for the state that the daemon is then in. It returns whether the daemon keeps running.
    """

    text: str
    to: tuple[str, ...]
    decide: Callable[[Any], HaCoroutine[None]] | None
    work: Callable[[Any], HaCoroutine[bool]]


class HaDaemon:
    """The base class for the pve-ha-lrm and pve-ha-crm daemons, with their main loop, lock, and watchdog.

    `run` returns the main generator, which yields system calls to the host. On SIGTERM, the host suspends it and runs
    `terminate`. A subclass defines its states in `STATES`, and implements `request_shutdown`.

    Args:
        host: The process that the daemon runs in.
        lock: The name of the daemon's lock in /etc/pve/priv/lock, such as `ha_manager_lock`.
    """

    STATES: ClassVar[Mapping[str, DaemonStateSpec]]

    def __init__(self, host: DaemonProcessApi, lock: str) -> None:
        self.host = host
        self.fs = ClusterFs(host)
        self.state = STARTUP
        self.entered_s = 0
        """The Unix time at which the daemon entered `state`."""
        self.pmxcfs_responded = False
        """Whether pmxcfs responded at the start of the current round."""
        self._lock = lock
        self._watchdog_open = False

    def run(self) -> HaCoroutine[None]:
        """Run the daemon's main loop until it shuts down or a system call fails unexpectedly.

        The generator yields each system call, and must be resumed with its result.
        """
        self.host.log("info", "starting server")
        self.enter_initial_state()
        try:
            while (yield from self.run_round()):
                pass
        except SyscallError as error:
            self.host.log("err", f"ERROR: {error}")
        self.host.log("info", "server stopped")

    def terminate(self, job: str = "") -> HaCoroutine[None]:
        """Handle SIGTERM by logging it and calling `request_shutdown`. This can run while the main loop is blocked.

        `job` is "reboot" or "shutdown" if systemd is stopping the whole node, or "" if only the daemon is stopping.
        """
        self.host.log("info", "received signal TERM")
        yield from self.request_shutdown(job)

    def enter_initial_state(self) -> None:
        """Enter the first state in `STATES`, in which the daemon waits for quorum or for its lock."""
        self.enter_state(next(iter(self.STATES)))

    def request_shutdown(self, job: str = "") -> HaCoroutine[None]:
        """Make the main loop end as soon as it safely can. Subclasses implement this method.

        `job` is "reboot" or "shutdown" if systemd is stopping the whole node, or "" if only the daemon is stopping.
        """
        raise NotImplementedError

    def run_round(self) -> HaCoroutine[bool]:
        """Refresh the cluster status, run `work` once, and return whether the daemon keeps running.

        This is one iteration of the main loop (`do_one_iteration`). Call it with `yield from`.
        """
        start_s = self.host.now_s
        self.pmxcfs_responded = yield from self.fs.refresh()
        keep_running = yield from self.work()
        duration_s = self.host.now_s - start_s
        if duration_s > SLOW_ROUND_S:
            self.host.log("warning", f"loop took too long ({duration_s} seconds)")
        return keep_running

    def work(self) -> HaCoroutine[bool]:
        """Run the two steps that `STATES` defines for the daemon's state, and return whether the daemon keeps running.

        The `decide` step runs first, and can change the state. The `work` step of the resulting state follows. Call
        this method with `yield from`.
        """
        decide = self.STATES[self.state].decide
        if decide is not None:
            yield from decide(self)
        return (yield from self.STATES[self.state].work(self))

    def enter_state(self, state: str) -> None:
        """Change to `state`, a key of `STATES`, and log and report the change.

        Nothing happens if it is the current state. Otherwise, `STATES` must list it as a successor of the current
        state.
        """
        old_state = self.state
        self.state = state
        if state != old_state:
            self.entered_s = self.host.now_s
            assert old_state == STARTUP or state in self.STATES[old_state].to, f"{old_state} does not lead to {state}"
            self.host.log("info", f"status change {old_state} => {state}")
            self.host.report_state_change("daemon", "", old_state, state)

    def acquire_lock(self) -> HaCoroutine[bool]:
        """Acquire or renew the daemon's lock, and return whether that succeeded.

        There are up to six attempts, one second apart. They stop once more than
        5 seconds have passed. Source: `LRM.pm: get_protected_ha_agent_lock`.
        """
        start_s = self.host.now_s
        for attempt in range(LOCK_RETRIES + 1):
            if (yield from self.fs.acquire_lock(self._lock)):
                # If the renewals keep failing, the watchdog fences this node
                # before another node can take the lock and start its guests.
                yield from self.feed_watchdog()
                return True
            waited_s = self.host.now_s - start_s
            if attempt == LOCK_RETRIES or waited_s > LOCK_RETRY_TIMEOUT_S:
                break
            yield SleepCall(1)
        return False

    def feed_watchdog(self) -> HaCoroutine[None]:
        """Send a keepalive to watchdog-mux, or connect to it if the watchdog isn't open yet.

        Raises:
            SyscallError: The connection can't be opened. A failed keepalive is only logged.
        """
        if self._watchdog_open:
            try:
                yield WatchdogCall("feed")
            except SyscallError as error:
                self.host.log("err", f"watchdog update failed - {error}")
            return
        try:
            yield WatchdogCall("open")
        except SyscallError as error:
            raise SyscallError(f"unable to open watchdog socket - {error}") from None
        self._watchdog_open = True
        self.host.log("info", "watchdog active")

    def close_watchdog(self) -> HaCoroutine[None]:
        """Close the watchdog cleanly, so that the node isn't fenced when this daemon stops feeding it.

        Nothing happens if the watchdog isn't open.
        """
        if self._watchdog_open:
            yield WatchdogCall("close")
            self._watchdog_open = False
            self.host.log("info", "watchdog closed (disabled)")

    def release_lock(self) -> HaCoroutine[bool]:
        """Remove the daemon's lock from /etc/pve, and return whether that succeeded."""
        return (yield from self.fs.release_lock(self._lock))
