"""The header line with the run's name and position, and the headline that explains the current state."""

from __future__ import annotations

from totemviz.narration.event_text import describe_event
from totemviz.narration.formatting import format_duration, format_thousands, format_wall_time
from totemviz.narration.headline import drop_token_statements, render_statements, select_statements
from totemviz.narration.statements import EventOccurred, Statement
from totemviz.narration.statements.ring import TokenLocated
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import (
    DIM,
    FAINT,
    HEADING,
    PLAIN,
    SUCCESS,
    TOKEN,
    USER,
    Drawing,
    Line,
    clip_line,
    format_virtual_time,
    line_width,
    wrap_sentences,
)
from totemviz.tui.widgets.base import Panel

HOST_MODEL_LABELS = {"article": "as articles tell it"}
"""Labels for the host models that aren't realistic, so that users don't mistake them for real behavior."""

HEALTHY_SIMULATION_TEXT = "All is well. Pull a plug: x has what can happen. Then space lets time run."
HEALTHY_RECORDING_TEXT = "All is well at this moment. T goes to the next trouble, R to the one before."

HIDDEN_CAUSE_TEXT = "Nobody tells you what happened: read what the nodes wrote."


def _format_live_delay(context: RenderContext) -> str:
    """Return "now" or a text such as "3 s ago" for a live session, or "" to show the speed instead."""
    session = context.session
    if not session.is_live or (context.playing and not session.is_following):
        return ""
    return "now" if session.is_following else f"{format_duration(max(0, session.now_ns - context.now_ns))} ago"


class HeaderLine(Panel):
    """The top line, with the run's description on the left and its time and speed on the right."""

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        run = context.state.run
        left: Line = [(" totemviz ", TOKEN), ("▏", FAINT)]
        if run is not None:
            parts = [f"{len(run.nodes)} nodes"]
            if run.world == "recorded":
                parts.append("live" if context.session.is_live else "recording")
            elif context.in_lesson:  # In a lesson, name the model only if it isn't realistic.
                parts += [HOST_MODEL_LABELS[run.host_model]] if run.host_model in HOST_MODEL_LABELS else []
            else:
                parts += [HOST_MODEL_LABELS.get(run.host_model, f"{run.host_model} model")] if run.host_model else []
                parts.append(f"seed {run.seed}")
            left.append((" · ".join(parts), PLAIN))
            if (branch := context.branch_name) and not context.in_lesson:
                left.append((f" ▸ “{branch}”", USER))
            elif run.title:
                left.append((f"  “{run.title}”", DIM))
        speed = f"{'under ' if context.is_lagging else ''}{context.speed:g}×"
        position = f"event {format_thousands(context.position + 1)} of {format_thousands(len(context.timeline))}"
        wall_clock = f"{format_wall_time(context.state, context.now_ns)}  " if run is not None and run.epoch_ns else ""
        right: Line = [
            (wall_clock, HEADING),
            (f"{format_virtual_time(context.now_ns)} s", DIM if wall_clock else HEADING),
            (f"   {position}   " if width >= 100 else "  ", DIM),
            ("▶ " if context.playing else "❚❚ ", SUCCESS if context.playing else DIM),
            (f"{_format_live_delay(context) or speed} ", PLAIN if context.playing else DIM),
        ]
        available = width - line_width(right)
        left = clip_line(left, available - 1)
        return Drawing([[*left, (" " * (available - line_width(left)), PLAIN), *right]])


def _select_statements(context: RenderContext) -> list[Statement]:
    """Return the statements for the headline, omitting the token position in simplified layouts."""
    statements = select_statements(context.state, context.now_ns)
    if context.presentation_mode:
        return [statement for statement in statements if not isinstance(statement, TokenLocated)] or statements
    return drop_token_statements(statements) if "states" in context.simplified_panels else statements


class Headline(Panel):
    """The panel that explains the cluster's state, followed by a notice or the latest event."""

    @property
    def accessible_text(self) -> str:
        """The notice or headline as plain text for screen readers, or "" during playback."""
        context = self.context
        if context is None or context.playing:
            return ""
        return context.notice or (
            "" if context.hides_cause else render_statements(_select_statements(context), context.state)
        )

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        state = context.state
        notice = context.notice or context.session.warning
        statements = [] if context.hides_cause else _select_statements(context)
        text = (
            HIDDEN_CAUSE_TEXT
            if context.hides_cause
            else ""
            if context.beginner_mode
            else render_statements(statements, state)
        )
        if not (statements or context.in_lesson or context.hides_cause or state.last_intervention_ns == state.time_ns):
            text = HEALTHY_SIMULATION_TEXT if context.session.can_intervene else HEALTHY_RECORDING_TEXT
        if notice and state.run is None:
            text, notice = notice, ""
        wrapped = wrap_sentences(text, width - 2, max(1, height - 1 if notice else height))
        lines: list[Line] = [[(f" {text}", HEADING)] for text in wrapped if text]
        free_rows = height - len(lines)
        if notice:
            lines += [[(f" {text}", USER)] for text in wrap_sentences(notice, width - 2, max(1, free_rows))]
        covers_last_event = any(isinstance(statement, EventOccurred) for statement in statements)
        if (
            not notice
            and free_rows
            and state.last_event is not None
            and not (covers_last_event or context.in_lesson or context.simplified_panels)
        ):
            lines.append(
                [(f" just now: {wrap_sentences(describe_event(state.last_event, state), width - 12)[0]}", DIM)]
            )
        return Drawing([clip_line(line, width) for line in lines[:height]])
