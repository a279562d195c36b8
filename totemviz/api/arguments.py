"""Checks of the durations and event kinds that users pass to the API."""

from totemviz.errors import UserError, suggest_names
from totemviz.events.events import BODY_BY_KIND
from totemviz.sim.scenario_limits import MAX_RUN_NS
from totemviz.units import Duration


def parse_duration(value: object) -> Duration:
    """Convert text such as `"20s"` to a duration. A `Duration` is returned unchanged.

    Raises:
        UserError: The value has no unit, isn't a duration, or is longer than a run can be.
    """
    if isinstance(value, Duration):
        return value
    if not isinstance(value, str):
        lacks_only_unit = isinstance(value, int | float) and value >= 0
        example = f"{value}s" if lacks_only_unit else "20s"
        raise UserError(f'{value!r} is not a duration. Use a string with a unit, such as "{example}".')
    try:
        duration = Duration.parse(value)
    except ValueError as error:
        raise UserError(str(error)) from None
    if duration > MAX_RUN_NS:
        raise UserError(f"{value} is too long. Use at most {Duration(MAX_RUN_NS)}.")
    return duration


def check_event_kind(kind: object) -> None:
    """Raise `UserError` unless `kind` is the name of a kind of event, such as `node_fenced`."""
    if not isinstance(kind, str) or kind not in BODY_BY_KIND:
        raise UserError(f"{kind}: unknown event kind; {suggest_names(BODY_BY_KIND, str(kind))}")
