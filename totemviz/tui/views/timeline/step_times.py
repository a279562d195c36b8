"""The times of steps as cards, titles, and tooltips state them, including how certain they are."""

from __future__ import annotations

from bisect import bisect_right

from totemviz.analysis.history import History
from totemviz.analysis.history.history_data import TimelineSource
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.narration.event_text import is_only_implied
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace.events import NodeSilent, ProblemReported, might_be_older
from totemviz.tui.views.timeline.run_canvas import RunCanvas
from totemviz.units import SECOND

_INFERABLE_KINDS = frozenset(
    {"fenced", "powered_off", "quorum_lost", "quorum_regained", "guest_crashed", "corosync_restarted", "pmxcfs_blocked"}
)
"""The steps, other than silences and findings, whose time might have to be inferred from a capture."""

_DATED_BY_THEIR_LINES = frozenset({"lock_expired", "guest_restarted"})
"""The steps whose `inferred_verb` says only what a log line states at that time."""

_DATED_BY_A_LATER_SIGN = frozenset({"booted", "corosync_restarted"})
"""The steps that can be inferred from evidence at any later time in a recording."""


def describe_time(surface: RunCanvas, step: IncidentStep, *, is_repeated: bool = False, is_brief: bool = False) -> str:
    """Return a phrase that says when a step happened, such as `at 12.5 s`, `at ≈ 03:04:05`, or `by 03:04:05`.

    The phrase starts with `from` if the time applies only to the first node or to the first of several occurrences.
    With `is_brief`, it is shortened for a card.
    """
    if is_undated(surface, step):
        return "no time" if is_brief else "at an unknown time"
    if is_time_latest(surface, step):
        return f"by {_format_time(surface, step.time_ns + step.spread_ns)}"
    is_repeated |= not surface.data.is_simulation and step.last_ns - step.time_ns >= SECOND
    time = ("≈ " if is_time_inferred(surface, step) else "") + _format_time(surface, step.time_ns)
    if step.is_spread or is_repeated or step.kind == "reformed":
        return f"from {time}"
    # Without `at`, a number of seconds could be read as a duration.
    return time if is_brief and surface.scene.has_date else f"at {time}"


def _format_time(surface: RunCanvas, time_ns: int) -> str:
    """Format a run's time like the axis. If a recording is compared with a model, count from the first step."""
    scene, axis_ns = surface.scene, time_ns - surface.run.origin_ns
    if not scene.has_date or len(scene.runs) == 1:
        return scene.format_time(axis_ns, 0 if scene.has_date else 1)
    incidents = zip(scene.runs, scene.steps, strict=True)
    first_ns = min(steps[0].time_ns - run.origin_ns for run, steps in incidents if steps)
    return f"+{(axis_ns - first_ns) / SECOND:.1f} s"


def is_undated(surface: RunCanvas, step: IncidentStep) -> bool:
    """Return whether a step comes from a log line without a timestamp, which only has the time of a nearby line."""
    return step.event_id >= 0 and lacks_timestamp(surface.run.history, step.event_id, step.time_ns)


def lacks_timestamp(history: History, event_id: int, time_ns: int) -> bool:
    """Return whether the event at `time_ns` comes from a log line without a timestamp.

    An event comes just before its line, or just after the last line with the same time.
    """
    timeline, line_ids = history.timeline, history.data.log_event_ids
    index = bisect_right(line_ids, event_id)
    neighbors = (timeline[line_id] for line_id in reversed(line_ids[max(0, index - 1) : index + 1]))
    return next((line.inferred for line in neighbors if line.time_ns == time_ns), False)


def is_time_latest(surface: RunCanvas, step: IncidentStep) -> bool:
    """Return whether a recording shows only that a step had happened by its time."""
    if step.kind == "qdevice_lost" and getattr(surface.run.history.timeline[step.event_id].body, "is_undated", False):
        return True
    if step.kind == "missing":
        return True
    if step.kind in _DATED_BY_A_LATER_SIGN:
        return is_time_inferred(surface, step)
    return step.event_id >= 0 and might_be_older(surface.run.history.timeline[step.event_id].body)


def is_time_inferred(surface: RunCanvas, step: IncidentStep) -> bool:
    """Return whether a recording only implies the time of a step."""
    if any(0 <= step.time_ns - end_ns <= SECOND for end_ns in surface.data.gap_ends_ns):
        return True  # It might have happened while nothing was captured.
    if step.kind in _DATED_BY_THEIR_LINES:
        return False
    event = surface.run.history.timeline[step.event_id] if step.event_id >= 0 else None
    if event is None or not is_only_implied(event, surface.data.facts.state):
        return False
    # A fault begins before a packet goes unanswered. Other steps in a capture get their time from a packet.
    is_fault = step.kind in _INFERABLE_KINDS or isinstance(event.body, NodeSilent | ProblemReported)
    is_alone = isinstance(event.body, MembershipInstalled) and not event.body.members[1:]  # Such a ring is silent.
    return is_fault or is_alone or surface.data.source is TimelineSource.LOG
