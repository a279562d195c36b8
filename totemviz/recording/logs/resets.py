"""Inference of the watchdog resets that a log can't record, because the host dies before it saves the line.

This is `Rule.RESET`. An alarm is a watchdog-mux log line that announces a reset. It is either a warning, which a
watchdog update cancels, or the final message that watchdog-mux has stopped updating the watchdog.
"""

from collections.abc import Iterator

from totemviz.events.logcatalog.rows import LogEvent
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S, CLIENT_WARNING_S, DEVICE_TIMEOUT_S
from totemviz.recording.logs.log_line import LogLine
from totemviz.units import SECOND

_AFTER_EXPIRY_S = 1 + DEVICE_TIMEOUT_S
"""watchdog-mux exits a second after the expiry, and closing the device updates the watchdog once more."""

_RESET_DELAYS_NS: dict[LogEvent | None, int] = {
    LogEvent.WATCHDOG_ABANDONED: _AFTER_EXPIRY_S * SECOND,
    LogEvent.WATCHDOG_WARNED: (CLIENT_TIMEOUT_S - CLIENT_WARNING_S + _AFTER_EXPIRY_S) * SECOND,
}
"""The time from each kind of alarm to the reset."""
_TOLERANCE_NS = 2 * SECOND
_EARLY_BOOT_NS = 10 * SECOND
"""How long before the first sign of a boot other lines of that boot can appear."""
_MAX_EARLY_BOOT_LINES = 200


def find_unlogged_resets(lines: list[LogLine]) -> Iterator[int]:
    """Yield the time of each reset that the lines of one host imply, but don't state."""
    alarm: LogLine | None = None
    for index, line in enumerate(lines):
        if alarm is not None and line.time_ns > _get_due_ns(alarm) + _TOLERANCE_NS:
            if _starts_with_boot(lines[index : index + _MAX_EARLY_BOOT_LINES], alarm):
                yield _get_due_ns(alarm)
            alarm = None
        alarm = _update_alarm(alarm, line)
    if alarm is not None and _is_final(alarm):  # The log ends here.
        yield _get_due_ns(alarm)


def _is_final(alarm: LogLine) -> bool:
    """Return whether the reset can no longer be postponed."""
    return alarm.event is LogEvent.WATCHDOG_ABANDONED


def _get_due_ns(alarm: LogLine) -> int:
    return alarm.time_ns + _RESET_DELAYS_NS[alarm.event]


def _update_alarm(alarm: LogLine | None, line: LogLine) -> LogLine | None:
    """Return the line that warns of a pending reset, or None, given the previous `alarm` and the next `line`."""
    if line.event in (LogEvent.RESET, LogEvent.POWERED_OFF, LogEvent.BOOTED):
        return None
    if alarm is not None and _is_final(alarm):
        return alarm
    if line.event is LogEvent.WATCHDOG_UPDATED:
        return None
    return line if line.event in _RESET_DELAYS_NS else alarm


def _starts_with_boot(lines: list[LogLine], alarm: LogLine) -> bool:
    """Return whether the lines after an alarm are from a new boot."""
    until_ns = lines[0].time_ns + _EARLY_BOOT_NS
    return any(_shows_boot(line, alarm) for line in lines if line.time_ns <= until_ns)


def _shows_boot(line: LogLine, alarm: LogLine) -> bool:
    if line.event is LogEvent.DAEMON_STARTED:
        # watchdog-mux can't be restarted while it has a client. After an expiry, any starting daemon is enough.
        return line.program == "watchdog-mux" or _is_final(alarm)
    return line.event is LogEvent.BOOTED
