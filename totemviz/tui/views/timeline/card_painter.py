"""The drawing of steps as a row of numbered cards, with arrows from causes to effects."""

from __future__ import annotations

import textwrap
from itertools import pairwise

from rich.cells import cell_len
from textual.geometry import Region

from totemviz.analysis.history.incident_steps import StepRole
from totemviz.narration.formatting import format_duration
from totemviz.tui.drawing.canvas import Hotspot
from totemviz.tui.drawing.palette import Paint, Tone
from totemviz.tui.drawing.text import choose_label
from totemviz.tui.views.timeline.card_layout import StepCard
from totemviz.tui.views.timeline.run_canvas import RunCanvas, tint
from totemviz.tui.views.timeline.step_times import is_time_inferred, is_time_latest, is_undated

MAX_TOOLTIP_STEPS = 8


def draw_badge(surface: RunCanvas, x: int, y: int, card: StepCard) -> None:
    """Draw a card's number in the card's color, starting at column `x` and row `y` of the canvas.

    The number gets the card's tooltip, and a click on it moves the cursor to the card's step of the incident.
    """
    _put_badge(surface, x, y, card)
    _add_target(surface, Region(x, y, len(card.badge), 1), card)


def _put_badge(surface: RunCanvas, x: int, y: int, card: StepCard) -> None:
    if card.is_ahead:
        surface.canvas.put(x, y, card.badge, card.tone, tint(card.tone, 0.2), bold=True)
    else:
        surface.canvas.put(x, y, card.badge, Tone.INK, card.tone, bold=True)


def _add_target(surface: RunCanvas, region: Region, card: StepCard) -> None:
    step, axis_ns = card.step, card.step.time_ns - surface.run.origin_ns
    if len(card.folded) > 1:
        lines = [f"{part.badge}: {part.subject} {part.verb}" for part in card.folded[:MAX_TOOLTIP_STEPS]]
        lines = [f"Steps {card.badge}", *lines, *["…"] * (len(card.folded) > MAX_TOOLTIP_STEPS)]
    else:
        lines = [f"{card.subject} {card.verb}"]
        lines += [card.time] if card.time else []
        causes = (cause for cause in dict.fromkeys((*card.causes, *card.named_causes)) if len(cause.folded) <= 1)
        relation = "likely caused by" if card.is_uncertain else "caused by"
        lines += [f"{relation} {cause.badge}: {cause.subject} {cause.verb}" for cause in causes]
    has_event = step.event_id >= 0 and surface.run is surface.scene.runs[0]
    surface.canvas.hotspots.append(
        Hotspot(region, tooltip="\n".join(lines), time_ns=axis_ns, event_id=step.event_id if has_event else -1)
    )


def draw_cards(surface: RunCanvas, top: int, height: int, cards: list[StepCard], key: list[list[StepCard]]) -> None:
    """Draw the cards that show the steps of an incident, with arrows from each cause to its effects.

    Args:
        surface: The drawing area of the run.
        top: The first canvas row of the cards. Arrows that pass over a card use the row above it.
        height: The rows of a card, as passed to `arrange_cards`.
        cards: The result of `arrange_cards`.
        key: The result of `arrange_key`. A folded cause is named by its number only if the key explains that number.
    """
    hidden = {part.step for card in cards for part in card.folded} - {entry.step for row in key for entry in row}
    for card in cards:
        _draw_card(surface, top, height, card)
        _draw_named_causes(surface, top, height, card, card.format_named_causes(hidden))
    for previous, card in pairwise(cards):
        if not card.named_causes:
            _draw_gap(surface, top, height, previous, card)
    # From right to left, so that a shorter arrow from the same cause branches off the longer one.
    for previous, card in reversed([*pairwise(cards)]):
        for cause in card.causes:
            if cause is not previous:
                start, end = cause.x + cause.width - 2, card.x + (not card.folded)
                surface.canvas.put(start, top - 1, f"╭{'─' * (end - start - 1)}▼", _get_arrow_color(card))


def draw_key(surface: RunCanvas, top: int, rows: list[list[StepCard]]) -> None:
    """Draw the number and the text of each folded card, as placed by `arrange_key`, from the canvas row `top`."""
    for y, row in enumerate(rows, top):
        for card in row:
            color = Tone.DIM if card.is_ahead else Tone.TEXT
            surface.canvas.put(card.x + len(card.badge) + 1, y, f"{card.subject} {card.verb}", color)
            draw_badge(surface, card.x, y, card)


def _get_arrow_color(effect: StepCard) -> Tone:
    return Tone.FAINT if effect.is_ahead else Tone.DIM


def _draw_card(surface: RunCanvas, top: int, height: int, card: StepCard) -> None:
    canvas, x, role = surface.canvas, card.x, card.step.type.role
    text_x = x + len(card.badge) + 1
    share = 0.15 if role in (StepRole.WARNING, StepRole.ACTION, StepRole.NEUTRAL) else 0.26
    share += 0.16 if card.is_selected else 0
    region = Region(x, top, card.width, height)
    canvas.fill(region, tint(card.tone, share * surface.faded_share if card.is_ahead else share))
    _add_target(surface, region, card)
    color: Paint = Tone.TEXT if card.is_ahead else Tone.HEAD
    if canvas.flat:
        for y in region.line_range:
            canvas.put(x, y, "█" if card.is_selected else "┆" if card.is_ahead else "┃", card.tone)
    if card.folded:
        canvas.put(region.right - 1, top + (height == 2), "…", Tone.DIM)
    elif height == 1:
        canvas.put(text_x, top, f"{card.subject} {card.verb}", color)
    elif height == 2:
        canvas.put(text_x, top, card.subject, color, bold=not card.is_ahead)
        canvas.put(min(text_x, region.right - cell_len(card.verb) - 1), top + 1, card.verb, color)
    else:
        canvas.put(x + 1, top, card.subject, color, bold=not card.is_ahead)
        canvas.put(x + 1, top + 1, card.verb, color, bold=not card.is_ahead)
        time_x = max(text_x, region.right - len(card.time) - 1)
        canvas.put(time_x, top + 2, card.time, tint(card.tone, 0.75 if card.is_ahead else 1))
    _put_badge(surface, x, top + 2 if height > 2 else top, card)


def _draw_named_causes(surface: RunCanvas, top: int, height: int, card: StepCard, badges: str) -> None:
    canvas, color = surface.canvas, _get_arrow_color(card)
    if badges and height == 1:
        canvas.put_right(card.x, top, f"│ {card.cause_label} {badges} ▶", color)
    elif badges and height == 2:  # In the first row, `due to` would be followed by the card's own number.
        text = f"due to {badges} ▶"
        canvas.fill(Region(card.x - len(text), top, len(text), height), tint(card.tone, 0.15))
        canvas.put(card.x - len(text), top, "likely" if card.is_uncertain else "", color)
        canvas.put_right(card.x, top + 1, text, color)
    elif badges:
        width = max(len("due to"), len(badges) + 2) + 1  # The tint shows which of the two cards the text belongs to.
        canvas.fill(Region(card.x - width, top, width, height), tint(card.tone, 0.15))
        lines = [*textwrap.wrap(card.cause_label, len("due to")), f"{badges} ▶"]
        for y, line in enumerate(lines, top):
            canvas.put_right(card.x - 1, y, line, color)


def _leads_to_reset(surface: RunCanvas, previous: StepCard, card: StepCard) -> bool:
    """Return whether a card predicts a reset, and the previous card is a problem that can lead to it.

    An action counts only if it is the first step, because a later one might have nothing to do with the reset.
    """
    step = (previous.folded or [previous])[-1].step
    is_related = not step.nodes or not set(step.nodes).isdisjoint(card.step.nodes)
    is_related &= step.kind not in ("command_failed", "name_in_use", "write_failed", "guest_migrated")
    is_related &= step.type.role is not StepRole.ACTION or step in surface.data.chain.steps[:1]
    return (
        card.step.kind == "watchdog_due" and is_related and not step.is_recovery and step.type.role is not StepRole.DATA
    )


def _draw_gap(surface: RunCanvas, top: int, height: int, previous: StepCard, card: StepCard) -> None:
    """Draw what connects two neighboring cards: an arrow, or dots for a later time."""
    canvas, start, y = surface.canvas, previous.x + previous.width, top + (height - 1) // 2
    room, color = card.x - start, _get_arrow_color(card)
    if previous in card.causes:
        canvas.put(start, y, f" {'─' * (room - 3)}▶" if room > 2 else "▸", color)
        if previous.step.repeats_ns and previous.step.repeats_ns[0] <= card.step.time_ns:
            return  # The card has the time of the first occurrence, but a later one might be the cause.
        delay = f" {format_duration(card.step.time_ns - previous.step.time_ns)} "
        is_estimate = is_time_inferred(surface, previous.step) or is_time_inferred(surface, card.step)
        is_minimum = is_time_latest(surface, previous.step) and not is_time_latest(surface, card.step)
        delay = f" ≥{delay}" if is_minimum else f" ≈{delay}" if is_estimate else delay
        has_times = surface.data.has_times and not any(is_undated(surface, end.step) for end in (previous, card))
        if room > len(delay) + 5 and has_times and len(previous.folded) <= 1:
            canvas.put_centered(start + room // 2, y, delay, color)
    elif room > 4 and not card.causes and (_leads_to_reset(surface, previous, card) or not surface.data.is_simulation):
        labels: tuple[str, ...] = (" later ",)
        if card.step.kind == "watchdog_due" and card.step.detail and previous.step.kind != "watchdog_expired":
            labels = (" without a watchdog update ",)
            if previous.step.kind == "pmxcfs_blocked":
                labels = (
                    " the HA lock can't be renewed, so the watchdog gets no update ",
                    " the HA lock can't be renewed ",
                    *labels,
                )
        canvas.put(start + 1, y, choose_label(labels, room - 6).center(room - 2, "·"), Tone.FAINT)
