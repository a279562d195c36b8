"""Alignment of the clocks of logs and captures (`Rule.CLOCKS`).

All nodes install a membership at the same moment, so comparing its timestamps in two sources gives the offset between
their clocks. A shift is the amount to add to the times of one source.
"""

from collections.abc import Iterator, Mapping
from itertools import chain
from statistics import median_low

from totemviz.events.logcatalog.rows import LogEvent
from totemviz.fileio.input_streams import InputWarning
from totemviz.protocols.totem.effects import MembershipInstalled, RingId
from totemviz.recording.capture_loader import Recording
from totemviz.recording.logs.hosts import Logs
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.logs.memberships import UNKNOWN_RING, parse_ring_id
from totemviz.recording.logs.time_zones import ZONE_STEP_NS
from totemviz.recording.logs.timestamps import has_date
from totemviz.units import DAY, SECOND

_TOLERANCE_NS = 2 * SECOND
"""A smaller difference isn't corrected, because many logs have only whole seconds."""


def align_logs(logs: Logs) -> Iterator[InputWarning]:
    """Move the lines of each host to the clock that most hosts agree on, and yield a note for each host that moved."""
    reference_ns: dict[RingId, int] = {}  # The time of each membership, according to the first host's clock.
    shifts_ns = {}
    for host, lines in logs.by_host.items():
        own_ns = _date_memberships(lines)
        shifts_ns[host] = _measure_shift_ns(own_ns, reference_ns) or 0
        for ring, time_ns in own_ns.items():
            reference_ns.setdefault(ring, time_ns + shifts_ns[host])
    for host, lines in logs.by_host.items():
        majority_ns = _find_majority(list(shifts_ns.values()))
        shift_ns = _round_to_time_zone(shifts_ns[host] - majority_ns)
        if shift_ns:
            for line in lines:
                line.time_ns += shift_ns
            message = f"Its times were moved by {shift_ns / SECOND:+,.0f} s to match the other nodes' memberships."
            yield InputWarning(host, message, is_damage=False)


def find_capture_shift_ns(capture: Recording, logs: Logs) -> int | None:
    """Return what to add to the Unix times of a capture to get the times of the logs, which must be aligned.

    If the logs have no time zone and share no membership with the capture, assume UTC only if they span less than 15
    minutes and are within 15 minutes of the capture. Otherwise, return None.
    """
    epoch_ns: int = capture.timeline.start.epoch_ns
    captured_ns = {}
    for event in capture.notable_events:
        # If no node joined or left, the membership might have formed before the capture began.
        if isinstance(event.body, MembershipInstalled) and (event.body.joined or event.body.left):
            captured_ns[event.body.ring_id] = epoch_ns + event.time_ns
    lines = list(chain(*logs.by_host.values()))
    shift_ns = _measure_shift_ns(captured_ns, _date_memberships(lines))
    if shift_ns is not None:
        return shift_ns
    if not lines:
        return 0
    if not has_date(lines[0].time_ns):
        # Lines without a date are placed on January 1, 1970, so move the capture to that day.
        time_of_day_ns = epoch_ns % DAY
        return time_of_day_ns - epoch_ns
    if logs.utc_offset_ns is not None:
        return logs.utc_offset_ns
    start_ns = min(line.time_ns for line in lines)
    end_ns = max(line.time_ns for line in lines)
    distance_ns = max(start_ns - epoch_ns - capture.timeline[-1].time_ns, epoch_ns - end_ns)
    return 0 if max(end_ns - start_ns, distance_ns) < ZONE_STEP_NS else None


def _date_memberships(lines: list[LogLine]) -> dict[RingId, int]:
    """Return the time at which each new membership was logged, by ring ID."""
    times_ns = {parse_ring_id(line): line.time_ns for line in lines if line.event is LogEvent.NEW_MEMBERSHIP}
    times_ns.pop(UNKNOWN_RING, None)
    return times_ns


def _measure_shift_ns(own_ns: Mapping[RingId, int], reference_ns: Mapping[RingId, int]) -> int | None:
    """Return the shift that aligns `own_ns` with `reference_ns`, or None if they have no ring in common."""
    differences_ns = [reference_ns[ring] - time_ns for ring, time_ns in own_ns.items() if ring in reference_ns]
    return _round_to_time_zone(median_low(differences_ns)) if differences_ns else None


def _find_majority(shifts_ns: list[int]) -> int:
    """Return the shift that the most hosts share. In a tie, the first host's clock counts."""

    def count_agreeing(shift_ns: int) -> int:
        return sum(abs(other_ns - shift_ns) <= _TOLERANCE_NS for other_ns in shifts_ns)

    return max(shifts_ns, key=count_agreeing)


def _round_to_time_zone(shift_ns: int) -> int:
    """Round a shift to the nearest multiple of 15 minutes (including 0) if the difference is within the tolerance."""
    zone_ns = round(shift_ns / ZONE_STEP_NS) * ZONE_STEP_NS
    return zone_ns if abs(shift_ns - zone_ns) <= _TOLERANCE_NS else shift_ns
