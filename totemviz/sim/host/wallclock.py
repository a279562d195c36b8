"""The wall clock (`CLOCK_REALTIME`) of a host, which can differ from true time.

Corosync's timers use the monotonic clock (libqb `util.c: qb_util_nano_current_get`), so Totem is unaffected when the
wall clock is set. Log timestamps, pmxcfs, the HA manager, and watchdog-mux all use the wall clock.
"""

from totemviz.events.events import NO_CAUSE, EventId
from totemviz.units import SECOND


class WallClock:
    """The wall clock of one host, which converts virtual time to Unix time and can be set to a wrong time.

    Args:
        epoch_s: The true Unix time at the start of the run. A new clock shows the true time.

    Attributes:
        ahead_ns: The offset from true time. Negative if the clock is behind.
        event: The ID of the event that last set the clock, or `NO_CAUSE`.
        step_ns: How far the clock jumped when it was last set. Negative for a jump backward.
    """

    def __init__(self, epoch_s: int) -> None:
        self.ahead_ns = 0
        self.step_ns = 0
        self.event = NO_CAUSE
        self._last_set_ns = 0
        self._epoch_ns = epoch_s * SECOND

    def set(self, ahead_ns: int, now_ns: int, event: EventId) -> None:
        """Step the clock so that it is `ahead_ns` ahead of true time, or behind if that is negative.

        `now_ns` is the current virtual time, and `event` is the ID of the event that recorded the change.
        """
        self.step_ns = ahead_ns - self.ahead_ns
        self.ahead_ns = ahead_ns
        self._last_set_ns = now_ns
        self.event = event

    def get_age_error_s(self, age_s: int, now_ns: int) -> int:
        """Return by how many seconds the last clock step distorts the age of a timestamp.

        Args:
            age_s: The age of the timestamp according to this clock.
            now_ns: The current virtual time.

        Returns:
            The size of the step, which is negative for a step backward, or 0 if the timestamp is newer than the step.
        """
        since_set_s = (now_ns - self._last_set_ns) // SECOND
        was_set_meanwhile = self.event != NO_CAUSE and age_s > since_set_s
        return self.step_ns // SECOND if was_set_meanwhile else 0

    def read_ns(self, now_ns: int) -> int:
        """Return the clock's Unix time in nanoseconds at the virtual time `now_ns`."""
        return self._epoch_ns + now_ns + self.ahead_ns

    def read_s(self, now_ns: int) -> int:
        """Return the clock's Unix time in whole seconds at the virtual time `now_ns`, like `time()`."""
        return self.read_ns(now_ns) // SECOND
