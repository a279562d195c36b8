"""Placeholders in lesson text that are filled with values from the current run.

A placeholder has the form `{kind:argument}`, and the lesson authoring guide lists all kinds. `span` and `value` refer
to checks, which are the named requirements of a task, and use the events that met those checks. Placeholders that refer
to the UI, such as `{key:write}`, are left for the TUI to fill.
"""

import re
from collections.abc import Mapping
from typing import Any

from totemviz.events.events import BODY_BY_KIND, Event, get_event_fields
from totemviz.formatting import format_duration
from totemviz.units import MS

PLACEHOLDER_PATTERN = re.compile(r"\{(\w+):([^{}]*)\}")
RUN_PLACEHOLDERS = ("span", "value", "timeout")
UI_PLACEHOLDERS = ("key", "fault", "see")
VARIANT_PLACEHOLDER = "variant"
TIMEOUT_NAMES = ("token", "token_warning", "token_retransmit", "hold", "join", "consensus", "merge")
_UNKNOWN = "…"


def format_key_placeholder(command_id: str) -> str:
    """Return the placeholder for a command's key, such as `{key:write}`."""
    return f"{{key:{command_id}}}"


def find_placeholder_error(text: str, event_kinds: Mapping[str, str]) -> str:
    """Return an error message for the first invalid placeholder in `text`, or "" if all are valid.

    `event_kinds` maps each check name that the text can use to the kind of event that the check matches. The arguments
    of `key`, `fault`, `see`, and `variant` aren't validated.
    """
    for kind, argument in PLACEHOLDER_PATTERN.findall(text):
        if problem := _find_argument_error(kind, argument, event_kinds):
            return f"{{{kind}:{argument}}}: {problem}"
    return ""


def _find_argument_error(kind: str, argument: str, event_kinds: Mapping[str, str]) -> str:
    suggested_kinds = RUN_PLACEHOLDERS + UI_PLACEHOLDERS
    if kind not in suggested_kinds and kind != VARIANT_PLACEHOLDER:
        return f"Unknown placeholder. Use one of {', '.join(suggested_kinds)}."
    if kind == "timeout" and not set(argument.split("+")).issubset(TIMEOUT_NAMES):
        return f"Unknown timeout. Use one of {', '.join(TIMEOUT_NAMES)}."
    if kind in ("span", "value"):
        return _find_reference_error(kind, argument, event_kinds)
    return ""


def _find_reference_error(kind: str, argument: str, event_kinds: Mapping[str, str]) -> str:
    """Return an error message if a `span` or `value` placeholder names an invalid check or field, or else ""."""
    names = [reference.split(".")[0].strip() for reference in argument.split(",")]
    if kind == "span" and len(names) != 2:
        return "Name two checks, as in {span:stall,loss}."
    for name in names:
        if name not in event_kinds:
            available = ", ".join(event_kinds) or "none"
            return f"There is no check named {name!r} before this text is shown. Available names: {available}."
    if kind == "value":
        event_kind = event_kinds[names[0]]
        fields = get_event_fields(BODY_BY_KIND[event_kind])
        _, _, field = argument.partition(".")
        if field not in fields:
            return f"Unknown field. {event_kind} has {', '.join(fields)}. Write {{value:{names[0]}.FIELD}}."
    return ""


def fill_placeholders(text: str, named_events: Mapping[str, Event], timeouts_ms: Mapping[str, int]) -> str:
    """Replace the `span`, `value`, and `timeout` placeholders in `text` with values from a run.

    `{span:a,b}` is the time between the events of the task checks `a` and `b`, `{value:a.FIELD}` is a field of the
    event of `a`, and `{timeout:token+consensus}` is a timeout or a sum of timeouts.

    Args:
        text: The lesson text. Other placeholders are left unchanged.
        named_events: The event that met each named check. A missing event is rendered as "…".
        timeouts_ms: The timeouts of the run. A missing timeout is also rendered as "…".
    """

    def substitute(match: re.Match[str]) -> str:
        kind, argument = match.groups()
        if kind == "timeout":
            return _format_timeouts(argument.split("+"), timeouts_ms)
        if kind in RUN_PLACEHOLDERS:
            return _format_events(kind, argument, named_events)
        return match[0]

    return PLACEHOLDER_PATTERN.sub(substitute, text)


def _format_timeouts(names: list[str], timeouts_ms: Mapping[str, int]) -> str:
    if any(name not in timeouts_ms for name in names):
        return _UNKNOWN
    return f"{sum(timeouts_ms[name] for name in names)} ms"


def _format_events(kind: str, argument: str, named_events: Mapping[str, Event]) -> str:
    """Return the text for a `span` or `value` placeholder."""
    checks, _, field = argument.partition(".")
    names = [name.strip() for name in checks.split(",")]
    if any(name not in named_events for name in names):
        return _UNKNOWN
    events = [named_events[name] for name in names]
    if kind == "span":
        return format_duration(abs(events[-1].time_ns - events[0].time_ns))
    body = events[0].body
    fields = get_event_fields(type(body))
    if field not in fields:  # The text of a variant (see `outage_variants`) isn't validated.
        return _UNKNOWN
    return _format_field_value(field, getattr(body, field))


def _format_field_value(field: str, value: Any) -> str:
    if field.endswith("_ns"):
        return format_duration(value)
    if field.endswith("_ms"):
        return format_duration(value * MS)
    return ", ".join(map(str, value)) if isinstance(value, tuple | list) else str(value)
