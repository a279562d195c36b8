"""The wall clock of a host, CLOCK_REALTIME: what ``date`` says, and how far it is off.

Corosync's timers run on the monotonic clock (libqb ``util.c: qb_util_nano_current_get``), so a ring does not notice a
clock that is set. What asks for the time of day does: log lines, pmxcfs with all it stamps and judges, the HA manager,
watchdog-mux. True time is the run's own, counted from an epoch.
"""

from __future__ import annotations

from totemviz.units import SECOND


class WallClock:
    """The clock of one host; right until it is set. ``epoch_s`` is true time at the beginning of the run.

    ``ahead_ns``: before true time, behind if negative. ``event`` is the one with which it was set last, -1 if it never
    was; ``step_ns`` how far it jumped then.
    """

    def __init__(self, epoch_s: int) -> None:
        self.ahead_ns = self.step_ns = 0
        self.event = -1
        self._set_ns = 0
        self._epoch_ns = epoch_s * SECOND

    def set(self, ahead_ns: int, now_ns: int, event: int) -> None:
        """Step the clock at a moment of the run."""
        self.step_ns = ahead_ns - self.ahead_ns
        self.ahead_ns, self._set_ns, self.event = ahead_ns, now_ns, event

    def misleads(self, age_s: int, now_ns: int) -> int:
        """By how many seconds something of this age looks older than it is, because the clock was set meanwhile."""
        was_set_meanwhile = self.event >= 0 and age_s > (now_ns - self._set_ns) // SECOND
        return self.step_ns // SECOND if was_set_meanwhile else 0

    def at_ns(self, now_ns: int) -> int:
        """Nanoseconds since 1970 that the clock shows at a moment of the run."""
        return self._epoch_ns + now_ns + self.ahead_ns

    def at_s(self, now_ns: int) -> int:
        """The same in whole seconds, as ``time()`` gives it."""
        return self.at_ns(now_ns) // SECOND
