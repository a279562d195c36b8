"""The four stages of the token visit: receive, retransmit check, multicast, update and pass.

What a stage has not said yet is `·`. Stage 4 shows what the visit changed in the token, old → new. What changes each
time (token_seq, fcc) never lights up: it would teach the eye to ignore light.
"""

from __future__ import annotations

from typing import NamedTuple

from totemviz.narration.formatting import (
    format_aru,
    format_node,
    format_seqs,
    format_thousands,
    get_miss_count,
    get_window_size,
)
from totemviz.state.cluster import ClusterState
from totemviz.state.token import TokenVisit
from totemviz.tui.render import glyphs
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import (
    CHANGED,
    DIM,
    ERROR,
    FAINT,
    HEADING,
    NOW,
    PENDING_GLYPH,
    PLAIN,
    TOKEN,
    UNKNOWN_GLYPH,
    USER,
    Drawing,
    Line,
    clip_line,
    fit_line,
    line_width,
)
from totemviz.tui.widgets import membership_stages
from totemviz.tui.widgets.base import ChangeHighlighter, Panel

NAMES = ("① RECEIVE", "② RETRANSMIT", "③ MULTICAST", "④ UPDATE & PASS")
LABEL = 10
SHORT = 18
"""What one stage says has so many cells where all stand in one line."""
SLOTS, WAITING = 6, 3
"""So large is the window drawn at most, and so many of those that wait before it."""
NEWS = "▸"
RESTING = ("none", "–", "0", "nothing to send", "queue empty", PENDING_GLYPH)
KNOWN, NEWSWORTHY = ("seq", "aru"), (CHANGED, ERROR, USER)
COUNTERS = ("token_seq", "fcc")
"""Values, and rows, that are left out where there is little room."""


def _row(label: str, *spans: tuple[str, str]) -> Line:
    return [(f"{label:<{LABEL}}", DIM), *spans]


def _was_is(label: str, before: object, after: object) -> Line:
    if before == after:
        return _row(label, (str(after), PLAIN))
    return _row(label, (f"{before} → {after}", CHANGED))


def receive(visit: TokenVisit, lit: ChangeHighlighter) -> list[Line]:
    """Stage 1: the token as it arrived."""
    got = visit.received
    if got is None:
        return [_row(label, (PENDING_GLYPH, FAINT)) for label in ("token_seq", "seq", "aru")]
    asked = [(format_seqs(got.rtr), ERROR)] if got.rtr else [("–", DIM)]
    return [
        _row("token_seq", (format_thousands(got.token_seq), DIM)),
        _row("seq", lit.make_span("seq", str(got.seq))),
        _row("aru", lit.make_span("aru", format_aru(got.aru))),
        _row("rtr list", *asked),
    ]


def retransmit(visit: TokenVisit, view: ClusterState) -> list[Line]:
    """Stage 2: holes, requests, resends."""
    said = visit.checked
    if said is None:
        return [_row(label, (PENDING_GLYPH, FAINT)) for label in ("holes", "asked for", "resent")]
    holes = [seq for seq, _ in said.missing] or said.requested
    asked = _row("asked for", (format_seqs(said.requested), ERROR) if said.requested else ("–", DIM))
    if said.missing and not said.requested:  # it asks at its last visit
        asked = _row("visit", (f"{max(count for _, count in said.missing)}/{get_miss_count(view)}", ERROR))
    return [
        _row("holes", (format_seqs(holes), ERROR) if holes else ("none", DIM)),
        asked,
        _row("resent", (format_seqs(said.resent), CHANGED) if said.resent else ("–", DIM)),
        _row("may send", (str(said.allowance) if said.allowance >= 0 else UNKNOWN_GLYPH, PLAIN)),
    ]


def multicast(visit: TokenVisit, view: ClusterState, rows: int) -> list[Line]:
    """Stage 3: the messages that got a seq, by the write they carry."""
    lines: list[Line] = []
    ring_id = visit.received.ring_id if visit.received is not None else None
    for seq in visit.ordered[: rows - 1]:
        writes = [write for write, _ in view.write_tracker.find_changes_in_packet(ring_id, seq)]
        what = f"✎ {writes[0].path.rsplit('/', 1)[-1]} (w{writes[0].write})" if writes else "message"
        lines.append([(f"{seq} ", CHANGED), (what, USER if writes else PLAIN)])
    if len(visit.ordered) > rows - 1:
        lines[-1] = [(f"… {len(visit.ordered)} messages", PLAIN)]
    said = visit.multicast
    if said is None:
        return lines or [[(PENDING_GLYPH, FAINT)]]
    if not visit.ordered and said.count:
        seqs = format_seqs(said.seqs)
        lines.append([("seq ", DIM), (seqs, CHANGED)])
    if said.queued > 0:
        return [*lines, *_window(visit, view)]
    if not said.count:
        lines.append([("nothing to send", DIM)])
    return [*lines, [("queue empty" if said.queued == 0 else "", DIM)]]


def _window(visit: TokenVisit, view: ClusterState) -> list[Line]:
    """Why messages must wait: the box that all nodes fill together in a round, and what stands before it."""
    got, checked, said = visit.received, visit.checked, visit.multicast
    if got is None or checked is None or said is None:
        return []
    size = get_window_size(view)
    used = min(size, got.fcc + said.count + len(checked.resent))
    slots = min(size, SLOTS)
    full = -(-used * slots // size)
    why = "full" if used == size else f"{checked.allowance} a visit"
    waits = f"{said.queued} wait{'s' if said.queued == 1 else ''}"
    box = [("█" * full, PLAIN), ("░" * (slots - full), FAINT), ("│", DIM), ("█" * min(WAITING, said.queued), ERROR)]
    return [[("window ", DIM), *box], [(f"{why}: ", PLAIN), (waits, ERROR)]]


def update(visit: TokenVisit, view: ClusterState) -> list[Line]:
    """Stage 4: the token as it leaves, and to whom."""
    got, left = visit.received, visit.passed
    if left is None or got is None:
        return [_row(label, (PENDING_GLYPH, FAINT)) for label in ("seq", "aru", "fcc")]
    name = format_node(view, left.successor)
    goes = "held" if left.held else f"→ {name}"
    rtr = [(format_seqs(left.rtr), ERROR)] if left.rtr else [("–", DIM)]
    if left.rtr != got.rtr:
        rtr = [(f"{format_seqs(got.rtr) if got.rtr else '–'} → {format_seqs(left.rtr) if left.rtr else '–'}", CHANGED)]
    return [
        _was_is("seq", got.seq, left.seq),
        _was_is("aru", format_aru(got.aru), format_aru(left.aru)),
        _row("fcc", (f"{got.fcc} → {left.fcc}" if got.fcc != left.fcc else str(left.fcc), DIM)),
        _row("rtr list", *rtr),
        _row("goes", (goes, TOKEN)),
    ]


def news(body: list[Line], is_on: bool) -> list[Line]:
    """Only the stage that is on lights up, and ▸ stands before what is news there; trouble stays what it is."""
    if not is_on:
        return [[(text, DIM if role in (CHANGED, PLAIN, TOKEN) else role) for text, role in row] for row in body]
    told = []
    for (first, role), *rest in body:
        is_lit = CHANGED in (role, *(other for _, other in rest))
        label = first.removesuffix(" ") if is_lit and rest and role == DIM else first  # the columns have no room
        told.append([*([(NEWS, TOKEN)] if is_lit else []), (label, role), *rest])
    return told


def closer(row: Line, width: int) -> Line:
    """The row without the blanks after its label, if it needs their room."""
    if line_width(row) <= width:
        return row
    return [(f"{text.rstrip()} " if text.endswith("  ") else text, role) for text, role in row]


def progress(stage: int, reached: int, width: int) -> Line:
    """A stage's piece of the progress line: done, now, to come."""
    if stage < reached:
        return [("━" * width, TOKEN)]
    if stage == reached:
        return [("━" * (width - 5), TOKEN), (" now ", NOW)]
    return [("─" * width, FAINT)]


COLUMNS_WIDTH = 60
"""Narrower than this, four columns would cut every word."""


class Stages(NamedTuple):
    """Four stages: whose they are, their names, the one that is on (5: all are over), and what each of them says."""

    nodeid: int
    names: tuple[str, ...]
    reached: int
    bodies: list[list[Line]]


class StagesPanel(Panel):
    """Four columns; two lines where there is no room for them. While there is no token: how a new ring is made."""

    help_text = (
        "The latest visit of the token at a node, in four stages. What the last step changed is lit, old → new. "
        "While there is no token: how a new ring is made, and what recovery sends again."
    )

    def title(self, context: RenderContext) -> str:
        visit = context.state.visit
        if (node := membership_stages.forming(context.state)) is not None:
            return f"a new ring, as {glyphs.node_letter(node)} sees it"
        return (
            "token visit"
            if visit is None
            else f"token visit {visit.number} at {format_node(context.state, visit.node)}"
        )

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        gap = 2
        column = (width - 1 - 3 * gap) // 4
        if height < 4 or width < COLUMNS_WIDTH:
            return self._draw_short(self._stages(context, SHORT, 3), width, height)
        rows = height - 2
        _, names, reached, bodies = self._stages(context, column, rows)
        lines: list[Line] = [[(" ", PLAIN)] for _ in range(height)]
        for index, body in enumerate(bodies):
            stage = index + 1
            last = index == 3
            told = news(body, stage == reached)
            room = column + (0 if last else gap)
            name_role = TOKEN if stage == reached else HEADING if stage < reached else DIM
            lines[0] += fit_line([(names[index], name_role)], room)
            lines[1] += fit_line(progress(stage, reached, column), room)
            for row in range(rows):
                lines[2 + row] += fit_line(
                    clip_line(closer(told[row], column), column) if row < len(told) else [], room
                )
        return Drawing(lines)

    def _stages(self, moment: RenderContext, width: int, rows: int) -> Stages:
        """What each stage says, in at most so many rows; of few figures only those that a beginner knows, and news."""
        view = moment.state
        if (node := membership_stages.forming(view)) is not None:
            return Stages(
                node.info.nodeid,
                membership_stages.NAMES,
                membership_stages.stage(node),
                membership_stages.bodies(node, moment, width),
            )
        visit = view.visit or TokenVisit(0, 0, 0)
        reached = 5 if view.token.status not in ("at", "held") and visit.stage == 4 else visit.stage
        told = [
            receive(visit, self.changes),
            retransmit(visit, view),
            multicast(visit, view, rows),
            update(visit, view),
        ]
        if moment.simplified_panels:
            told = [[row for row in body if row[0][0].strip() in KNOWN or row[-1][1] in NEWSWORTHY] for body in told]
        return Stages(visit.node, NAMES, reached, told)

    def _draw_short(self, stages: Stages, width: int, height: int) -> Drawing:
        nodeid, names, reached, bodies = stages
        if self.context is None or not nodeid:
            return Drawing([[(" no token visit yet", DIM)]])
        line: Line = [(f" {format_node(self.context.state, nodeid)}: ", HEADING)]
        for stage, whole_name in enumerate(names, start=1):
            name = whole_name if stage == reached or width >= COLUMNS_WIDTH else whole_name[0]
            is_on = stage == reached
            line.append((f" {name} " if is_on else name, NOW if is_on else TOKEN if stage < reached else DIM))
            if stage < len(names):
                line.append((" ━ " if stage < reached else " ─ ", TOKEN if stage < reached else FAINT))
        detail: Line = [(" ", PLAIN)]
        for row in news(bodies[min(max(reached, 1), len(names)) - 1], reached <= len(names)):
            if width < COLUMNS_WIDTH and (row[-1][0] in RESTING or row[0][0].strip() in COUNTERS):
                continue
            detail += [(" ".join(text.split()) + ("" if text == NEWS else " "), role) for text, role in row]
            detail.append(("  ", PLAIN))
        return Drawing([clip_line(line, width), clip_line(detail, width)][:height])
