"""Figures in the texts of a lesson: read from the run they stand in, so that they cannot be wrong.

The placeholders stand in a table of ``lessons/README.md``. Those of the screen the cockpit puts in.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

import msgspec

from totemviz.narration.formatting import span
from totemviz.trace.events import BODY_BY_KIND, Event, RunStarted
from totemviz.units import MS

PLACEHOLDER = re.compile(r"\{(\w+):([^{}]*)\}")
OF_THE_RUN = ("span", "value", "timeout")
OF_THE_SCREEN = ("key", "fault", "see")
OF_THE_VARIANT = "variant"
TIMEOUTS = ("token", "token_warning", "token_retransmit", "hold", "join", "consensus", "merge")


def check_figures(text: str, known: Mapping[str, str]) -> str:
    """What is wrong with the figures in a text, empty if nothing; ``known``: names of checks with the kind of event."""
    for kind, what in PLACEHOLDER.findall(text):
        if kind == OF_THE_VARIANT:
            continue
        if kind not in OF_THE_RUN + OF_THE_SCREEN:
            return f"{{{kind}:{what}}}: unknown; use one of {', '.join(OF_THE_RUN + OF_THE_SCREEN)}"
        if kind == "timeout" and not set(what.split("+")) <= {*TIMEOUTS}:
            return f"{{{kind}:{what}}}: no such timeout; use one of {', '.join(TIMEOUTS)}"
        if kind not in ("span", "value"):
            continue
        names = [name.partition(".")[0].strip() for name in what.split(",")]
        if kind == "span" and len(names) != 2:
            return f"{{{kind}:{what}}}: name two checks, as in {{span:stall,loss}}"
        for name in names:
            if name not in known:
                there = ", ".join(known) or "none"
                return f"{{{kind}:{what}}}: no check named {name!r} is met by then (there: {there}); give one that name"
        if kind == "value":
            fields = [info.name for info in msgspec.structs.fields(BODY_BY_KIND[known[names[0]]])]
            if what.partition(".")[2] not in fields:
                return f"{{{kind}:{what}}}: {known[names[0]]} has {', '.join(fields)}; write {{value:{names[0]}.FIELD}}"
    return ""


def with_figures(text: str, found: Mapping[str, Event], start: Event | None) -> str:
    """The text with the figures of a run; ``found``: events by name, ``start``: the run's first event."""

    def figure(match: re.Match[str]) -> str:
        kind, what = match.groups()
        if kind not in OF_THE_RUN:
            return match[0]
        if kind == "timeout":
            timeouts = start.body.timeouts_ms if start is not None and isinstance(start.body, RunStarted) else {}
            named = what.split("+")
            return f"{sum(timeouts[name] for name in named)} ms" if timeouts.keys() >= {*named} else "…"
        name, _, field = what.partition(".")
        events = [found.get(part.strip()) for part in name.split(",")]
        if None in events:
            return "…"
        first, last = events[0], events[-1]
        assert first is not None and last is not None
        if kind == "span":
            return span(abs(last.time_ns - first.time_ns))
        # Lessons are untrusted, and text from a variant reaches this point without being validated.
        fields = msgspec.structs.asdict(first.body)
        return _worded(field, fields[field]) if field in fields else "…"

    return PLACEHOLDER.sub(figure, text)


def _worded(field: str, value: Any) -> str:
    if field.endswith("_ns"):
        return span(value)
    if field.endswith("_ms"):
        return span(value * MS)
    return ", ".join(map(str, value)) if isinstance(value, tuple | list) else str(value)
