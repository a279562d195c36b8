"""Timers that warn when corosync isn't scheduled in time or can't form a ring (`main.c`)."""

from collections.abc import Callable

from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.totem.effects import LogLevel, StateEntered
from totemviz.protocols.totem.states import GATHER, GatherReason
from totemviz.units import MS

SCHEDULER_MONITOR_TIMER = "scheduler_watch"
"""The timer that detects scheduling delays (`timer_function_scheduler_timeout`)."""

GATHER_MONITOR_TIMER = "formation_watch"
"""The timer that detects that no ring is forming (`corosync_totem_stats_updater`)."""

GATHER_MONITOR_INTERVAL_MS = 1500
MAX_FAILED_GATHERS = 3
"""Number of consecutive failed gathers that corosync tolerates silently (`MAX_NO_CONT_GATHER`)."""

CONTINUOUS_GATHER_WARNING = (
    "Totem is unable to form a cluster because of an operating system or network fault (reason: totem is continuously "
    "in gather state). The most common cause of this message is that the local firewall is configured improperly."
)


def get_scheduler_check_interval_ms(token_ms: int) -> int:
    """Return how often corosync checks for scheduling delays: every third of the token timeout.

    Source: `main.c: timer_function_scheduler_timeout`.
    """
    return token_ms // 3


class SchedulingDelayMonitor:
    """A monitor that logs a warning if corosync didn't run for more than 80% of the token timeout.

    Call `start` once, and then `expire` whenever `SCHEDULER_MONITOR_TIMER` expires.

    Args:
        core: The daemon, which provides the timer and the log.
        token_ms: Returns the current token timeout.
        wall_ms: Converts a virtual time in nanoseconds to the host's Unix time in milliseconds.
    """

    def __init__(self, core: CoreApi, token_ms: Callable[[], int], wall_ms: Callable[[int], int]) -> None:
        self._core = core
        self._get_token_ms = token_ms
        self._to_wall_ms = wall_ms
        self._last_check_ns = 0

    def start(self, now_ns: int) -> None:
        """Remember the virtual time `now_ns` as the time of the last check, and start the timer for the next check."""
        self._last_check_ns = now_ns
        self._core.set_timer(SCHEDULER_MONITOR_TIMER, get_scheduler_check_interval_ms(self._get_token_ms()))

    def expire(self, now_ns: int) -> None:
        """Log a warning if over 80% of the token timeout has passed since the last check, and restart the timer.

        Call this with the current virtual time when `SCHEDULER_MONITOR_TIMER` expires.
        """
        token_ns = self._get_token_ms() * MS
        passed_ns = now_ns - self._last_check_ns
        threshold_ns = token_ns * 4 // 5
        if passed_ns > threshold_ns:
            delay = f"for {passed_ns / MS:.4f} ms (threshold is {threshold_ns / MS:.4f} ms)"
            wall_ms = self._to_wall_ms(now_ns)
            text = f"Corosync main process was not scheduled (@{wall_ms}) {delay}. Consider token timeout increase."
            self._core.log(LogLevel.WARNING, "MAIN", text)
        self.start(now_ns)


class GatherStallMonitor:
    """A monitor that logs a warning every 1.5 seconds while corosync repeatedly fails to form a ring.

    The warning starts when the nodes have reached consensus more than three times in a row without getting a commit
    token. Create the monitor with `core`, the daemon, and call `start` once. Then pass each Totem state change to
    `handle_state_entered`, and call `expire` when `GATHER_MONITOR_TIMER` expires.
    """

    def __init__(self, core: CoreApi) -> None:
        self._core = core
        self._start_ns = 0
        self._failed_gathers = 0
        self._timer_running = False

    def start(self, now_ns: int) -> None:
        """Set the virtual time from which the 1.5-second ticks of the warning are counted. No timer starts yet."""
        self._start_ns = now_ns

    def handle_state_entered(self, now_ns: int, entered: StateEntered) -> None:
        """Update the count of failed attempts to form a ring, after the Totem state change `entered`.

        Entering GATHER with the reason `CONSENSUS_EXPIRED` (no commit token arrived) counts as a failure. Entering a
        state other than GATHER resets the count. After more than three failures, the timer for the warning starts.
        `now_ns` is the current virtual time.
        """
        if entered.state != GATHER:
            self._failed_gathers = 0
        elif entered.reason == GatherReason.CONSENSUS_EXPIRED:
            self._failed_gathers += 1
            if self._failed_gathers > MAX_FAILED_GATHERS and not self._timer_running:
                self._timer_running = True
                since_start_ms = (now_ns - self._start_ns) // MS
                since_tick_ms = since_start_ms % GATHER_MONITOR_INTERVAL_MS
                self._core.set_timer(GATHER_MONITOR_TIMER, GATHER_MONITOR_INTERVAL_MS - since_tick_ms)

    def expire(self) -> None:
        """Handle the timer: if the ring still can't form, log the warning and restart the timer."""
        self._timer_running = self._failed_gathers > MAX_FAILED_GATHERS
        if self._timer_running:
            self._core.log(LogLevel.WARNING, "MAIN", CONTINUOUS_GATHER_WARNING)
            self._core.set_timer(GATHER_MONITOR_TIMER, GATHER_MONITOR_INTERVAL_MS)
