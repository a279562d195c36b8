"""The drawing of dominoes as a row of numbered cards, with arrows from causes to effects."""

from __future__ import annotations

from bisect import bisect_right
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import accumulate, pairwise
from statistics import fmean

from rich.cells import cell_len
from textual.geometry import Region

from totemviz.analysis.history.domino_graph import link_dominoes
from totemviz.analysis.history.dominoes import Domino, Role
from totemviz.analysis.history.history_data import Source
from totemviz.narration.formatting import format_duration
from totemviz.tui.color_palette import Paint, Tone
from totemviz.tui.timeline.run_canvas import ROLE_TONES, RunCanvas, Target, choose_label, tint

MAX_CARDS = 9
"""Each card has a one-digit number."""

WIDE_COLUMNS = 110
"""From this width on, the arrows between the cards have white space around them."""

_TOKEN_THREATS = frozenset({"pmxcfs_blocked", "corosync_blocked", "packets_lost", "token_resent", "token_late"})
"""The dominoes after which it is worth saying that the token hasn't timed out."""


@dataclass
class Card:
    """A domino with its text and its position.

    Attributes:
        badge: The number that marks the domino on the card and in its lane.
        causes: The cards that are the nearest causes of this one.
        is_ahead: Whether the domino is after the cursor.
    """

    domino: Domino
    subject: str
    verb: str
    time: str
    is_ahead: bool
    width: int
    x: int = 0
    badge: str = ""
    causes: list[Card] = field(default_factory=list)

    @property
    def tone(self) -> Tone:
        return ROLE_TONES[self.domino.type.role]


def arrange_cards(surface: RunCanvas, dominoes: list[Domino], height: int) -> list[Card]:
    """Return the most important dominoes that fit, each as close to its time as its neighbors allow."""
    gap = 3 if surface.canvas.width >= WIDE_COLUMNS and height != 2 else 1
    cards = [_make_card(surface, domino, height) for domino in (*dominoes, *_confirm_no_timeout(surface, dominoes))]
    causes = {cause for domino in dominoes for cause in domino.causes}

    def get_importance(card: Card) -> int:
        domino = card.domino
        if domino.time_ns == surface.cursor_ns and domino.kind != "no_timeout":
            return 20 + domino.type.weight
        is_dead_end = domino not in causes and not domino.type.is_outcome and surface.data.is_simulation
        return domino.type.weight - (2 if is_dead_end else 0) + (5 if domino is dominoes[0] else 0)

    while True:
        if len(cards) <= MAX_CARDS and sum(card.width + gap for card in cards) - gap <= surface.canvas.width - 2:
            _link_cards(cards)
            gaps = [max(gap, len(_label_arrow(*pair)[-1])) for pair in pairwise(cards)]
            if len(cards) <= 1 or sum(card.width for card in cards) + sum(gaps) <= surface.canvas.width - 2:
                break
        cards.remove(min(reversed(cards), key=get_importance))
    _place_cards(surface, cards, gaps)
    return cards


def _confirm_no_timeout(surface: RunCanvas, dominoes: list[Domino]) -> list[Domino]:
    """Return a card that says that the token hasn't timed out, if that was to be feared."""
    kinds = {domino.kind for domino in dominoes}
    is_known = surface.data.source is not Source.LOG and surface.scene.explanation is None
    if not is_known or not kinds & _TOKEN_THREATS or kinds & {"token_timeout", "watchdog_due", "fenced"}:
        return []
    return [Domino("no_timeout", max(dominoes[-1].time_ns, surface.edges_ns[-1] - 1))]


def _make_card(surface: RunCanvas, domino: Domino, height: int) -> Card:
    subject, verb = surface.run.history.describe(domino)
    if len(subject) == 1 and height > 2:
        subject = f"node {subject}"
    is_ahead = domino.time_ns > surface.cursor_ns and domino.kind != "no_timeout"
    if repeats := len(domino.repeats_ns) if is_ahead else bisect_right(domino.repeats_ns, surface.cursor_ns):
        verb += f" ×{repeats + 1}"
    time = surface.scene.format_domino_time(domino.time_ns - surface.run.origin_ns)
    if domino.kind == "no_timeout":
        time = "so far" if surface.scene.can_grow else ""
    elif domino.kind == "note":
        time = "not recorded"
    elif domino.kind in ("fenced", "powered_off") and surface.run.history.timeline[domino.event_id].inferred:
        time = f"≈ {time}"
    widths = {
        1: cell_len(subject) + cell_len(verb) + 4,
        2: max(cell_len(subject) + 3, cell_len(verb) + 2),
        3: max(cell_len(subject), cell_len(verb), len(time) + 1) + 2,
    }
    return Card(domino, subject, verb, time, is_ahead, widths[height])


@lru_cache(maxsize=16)
def _find_cause_indexes(dominoes: tuple[Domino, ...], _cause_counts: tuple[int, ...]) -> list[list[int]]:
    """Return the positions of each domino's causes. The counts make the cache notice a new cause."""
    links = link_dominoes(list(dominoes))
    return [[dominoes.index(cause) for cause in links[domino]] for domino in dominoes]


def _link_cards(cards: list[Card]) -> None:
    # Notes and deadlines are created for each picture and have no causes, so leave them out of the cache key.
    recorded = [card for card in cards if card.domino.event_id >= 0]
    dominoes = tuple(card.domino for card in recorded)
    for card, indexes in zip(
        recorded, _find_cause_indexes(dominoes, tuple(len(domino.causes) for domino in dominoes)), strict=True
    ):
        card.causes = [recorded[index] for index in indexes]
    for number, card in enumerate(cards, 1):
        card.badge = "✓" if card.domino.kind == "no_timeout" else str(number)


def _label_arrow(previous: Card, card: Card) -> tuple[str, ...]:
    """Return the labels of an arrow from a card other than the previous one, from the longest to the shortest."""
    if not card.causes or (len(card.causes) == 1 and card.causes[0] is previous):
        return ("",)
    numbers = ",".join(cause.badge for cause in card.causes)
    return f" from {numbers} ─▶ ", f" {numbers}▶ ", f"{numbers}▶ ", f"{numbers}▸"


def _place_cards(surface: RunCanvas, cards: list[Card], gaps: list[int]) -> None:
    """Minimize the distances between the cards and their times, with the pool adjacent violators algorithm."""
    offsets = [0, *accumulate(card.width + gap for card, gap in zip(cards, (*gaps, 0), strict=False))]
    pools: list[list[int]] = []
    for card, offset in zip(cards, offsets, strict=False):
        column = min(max(surface.to_column(card.domino.time_ns), 0), surface.axis.width)
        pools.append([surface.left + column - offset])
        while len(pools) > 1 and fmean(pools[-2]) > fmean(pools[-1]):
            pools[-2:] = [pools[-2] + pools[-1]]
    shifts = [max(1, min(round(fmean(pool)), surface.canvas.width - 1 - offsets[-1])) for pool in pools for _ in pool]
    for card, shift, offset in zip(cards, shifts, offsets, strict=False):
        card.x = shift + offset


def draw_badge(surface: RunCanvas, x: int, y: int, card: Card) -> None:
    """Draw the number of a card at a position on the canvas."""
    if card.is_ahead:
        surface.canvas.put(x, y, card.badge, card.tone, tint(card.tone, 0.2), bold=True)
    else:
        surface.canvas.put(x, y, card.badge, Tone.INK, card.tone, bold=True)
    _add_target(surface, Region(x, y, 1, 1), card)


def _add_target(surface: RunCanvas, region: Region, card: Card) -> None:
    domino, axis_ns = card.domino, card.domino.time_ns - surface.run.origin_ns
    lines = [f"{card.subject} {card.verb}", f"at {surface.scene.format_time(axis_ns, 3)}"]
    lines += [f"caused by {cause.badge}: {cause.subject} {cause.verb}" for cause in card.causes]
    has_event = domino.event_id >= 0 and surface.run is surface.scene.runs[0]
    surface.targets.append(Target(region, "\n".join(lines), axis_ns, domino.event_id if has_event else -1))


def draw_cards(surface: RunCanvas, top: int, height: int, cards: list[Card]) -> None:
    """Draw the cards, and the arrows between them."""
    for card in cards:
        _draw_card(surface, top, height, card)
    for previous, card in pairwise(cards):
        _draw_arrow(surface, top + (height - 1) // 2, previous, card)


def _draw_card(surface: RunCanvas, top: int, height: int, card: Card) -> None:
    canvas, x, role = surface.canvas, card.x, card.domino.type.role
    is_current = card.domino.time_ns == surface.cursor_ns and card.domino.event_id >= 0
    share = 0.15 if role in (Role.WARNING, Role.ACTION, Role.NEUTRAL) else 0.26
    share += 0.16 if is_current else 0
    region = Region(x, top, card.width, height)
    canvas.fill(region, tint(card.tone, share * surface.faded_share if card.is_ahead else share))
    _add_target(surface, region, card)
    color: Paint = Tone.TEXT if card.is_ahead else Tone.HEAD
    if canvas.flat:
        for y in region.line_range:
            canvas.put(x, y, "┆" if card.is_ahead else "┃", card.tone)
    if height == 1:
        canvas.put(x + 2, top, f"{card.subject} {card.verb}", color)
    elif height == 2:
        canvas.put(x + 2, top, card.subject, color, bold=not card.is_ahead)
        canvas.put(x + min(2, card.width - cell_len(card.verb) - 1), top + 1, card.verb, color)
    else:
        canvas.put(x + 1, top, card.subject, color, bold=not card.is_ahead)
        canvas.put(x + 1, top + 1, card.verb, color, bold=not card.is_ahead)
        canvas.put_right(x + card.width - 1, top + 2, card.time, tint(card.tone, 0.75 if card.is_ahead else 1))
    draw_badge(surface, x, top + 2 if height > 2 else top, card)


def _draw_arrow(surface: RunCanvas, y: int, previous: Card, card: Card) -> None:
    canvas, start = surface.canvas, previous.x + previous.width
    room, color = card.x - start, Tone.FAINT if card.is_ahead else Tone.DIM
    if label := choose_label(_label_arrow(previous, card), room):
        canvas.put_right(card.x, y, label, color)
    elif card.causes:
        canvas.put(start, y, f" {'─' * (room - 3)}▶" if room > 2 else "▸", color)
        delay = f" {format_duration(card.domino.time_ns - previous.domino.time_ns)} "
        if room > len(delay) + 5:
            canvas.put_centered(start + room // 2, y, delay, color)
    elif room > 2 and (card.domino.kind == "watchdog_due" or not surface.data.is_simulation):
        labels = (" if it isn't updated ",) if card.domino.kind == "watchdog_due" else (" later ",)
        canvas.put(start + 1, y, choose_label(labels, room - 6).center(room - 2, "·"), Tone.FAINT)
