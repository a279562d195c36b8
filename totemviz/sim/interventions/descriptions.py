"""The words for each intervention, from the Jinja2 templates in `descriptions.toml`."""

from __future__ import annotations

import tomllib
from pathlib import Path

from totemviz.events.labels import DISK_FAULT_LABELS
from totemviz.formatting import format_clock_skew, format_count, format_duration, format_percent
from totemviz.templating import TemplateEngine

_DESCRIPTIONS = tomllib.loads(Path(__file__).with_name("descriptions.toml").read_text(encoding="utf-8"))


def render_text(action: str, intervention: object) -> str:
    """Return the description of an intervention whose type has the name `action`."""
    return ENGINE.describe(_DESCRIPTIONS[action]["text"], intervention)


def render_card(action: str, intervention: object) -> tuple[str, ...]:
    """Return the two lines of an intervention's card, or an empty tuple if it has no card."""
    lines = _DESCRIPTIONS[action].get("card", ())
    return tuple(ENGINE.describe(line, intervention, label=_format_placeholders) for line in lines)


def _format_placeholders(*endpoints: int | str) -> str:
    return " ".join("QDevice" if isinstance(endpoint, str) else f"$node{endpoint}" for endpoint in endpoints)


def _format_endpoint(nodeid: int | str) -> str:
    return f"node {nodeid}" if nodeid and isinstance(nodeid, int) else "the QDevice"


ENGINE = TemplateEngine(
    filters={
        "clock_skew": format_clock_skew,
        "disk_fault": lambda fault: DISK_FAULT_LABELS.get(fault, fault),
        "duration": format_duration,
        "endpoint": _format_endpoint,
        "node": lambda nodeid: f"node {nodeid}" if nodeid else "everybody",
        "percent": format_percent,
        "quantity": format_count,
    }
)
