"""Draws the token during a visit.

Each field is listed under the only stage that can change it, so the highlight moves down the token as the user steps.
"""

from collections.abc import Iterator
from typing import NamedTuple

from totemviz.events.timeline import Timeline
from totemviz.formatting import format_count
from totemviz.model.narration.formatting import format_node
from totemviz.model.narration.packet_fields import read_fields, read_token
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.flow_control import count_sent_messages
from totemviz.model.state.records.multicasts import NO_ARU
from totemviz.model.state.records.token import TokenVisit
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.states import RECOVERY
from totemviz.views.cluster.inspector.sheet import NAME_X, Sheet
from totemviz.views.cluster.queries.subject import find_causing_packet, find_outgoing_token
from totemviz.views.cluster.scene import Label, join_labels
from totemviz.views.cluster.stage_labels import label_stages
from totemviz.views.cluster.stage_panel import STAGES
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import truncate

FIELDS_BY_STAGE = (), ("rtr",), ("seq",), ("aru", "aru_addr", "fcc", "backlog", "token_seq", "retrans_flg")
_COUNTERS = "fcc", "backlog", "token_seq"
"""The fields that change so often that they get no chip."""

_COLUMN_HEADINGS = "column headings"

_ARRIVED_END = 21
_MAX_ARRIVED_WIDTH = 11
_RESULT_X = 21
_NARROW_RESULT_X = 14


class TokenField(NamedTuple):
    """A field of the token during a visit.

    Attributes:
        arrived: The value with which the token arrived.
        now: The value after the field's stage, or "" until that stage has run.
        reason: Why the value has changed or, against expectations, hasn't. It can be "".
    """

    arrived: str
    now: str
    reason: str

    @property
    def has_changed(self) -> bool:
        return self.now not in ("", self.arrived)


def read_visit(state: ClusterState, timeline: Timeline, visit: TokenVisit) -> dict[str, TokenField]:
    """Return the token's fields by name. `retrans_flg` is included only during recovery."""
    arrived = read_token(state, visit.received)
    now = read_token(state, visit.passed or visit.apply_stages(visit.received))
    if state.nodes[visit.node].state == RECOVERY:  # The stages don't report the flag, so read it from the packets.
        packets = find_causing_packet(timeline, visit.start_id), find_outgoing_token(state, timeline, visit)
        for values, packet in zip((arrived, now), packets, strict=True):
            if packet is not None and (flag := read_fields(state, packet.body.data).get("retrans_flg")):
                values["retrans_flg"] = flag.text
    reasons = dict(_explain_requests(state, visit))
    reasons |= _explain_packing(state, visit)
    if visit.received.aru == NO_ARU:
        reasons["aru"] = "a new ring's first token has no aru yet"
    if visit.passed is not None:
        reasons |= _explain_update(state, visit, visit.passed)
    return {
        name: TokenField(arrived[name], now.get(name, "") if stage <= visit.stage else "", reasons.get(name, ""))
        for stage, names in enumerate(FIELDS_BY_STAGE, 1)
        for name in names
        if name in arrived
    }


def _explain_requests(state: ClusterState, visit: TokenVisit) -> Iterator[tuple[str, str]]:
    """Yield why a node adds no request although the token shows a gap. The stage's label explains any change."""
    check = visit.checked
    token = visit.received
    if check is None or check.requested or check.resent or ProtocolRule.RETRANSMIT_LIST in state.missing_rules:
        return
    node = format_node(state, visit.node)
    if check.missing:
        yield "rtr", f"{node} waits in case it is only late"
    elif token.aru < token.seq == token.my_aru:
        yield "rtr", f"{node} lacks nothing, so it adds no request"


def _explain_packing(state: ClusterState, visit: TokenVisit) -> Iterator[tuple[str, str]]:
    """Yield why `seq` has risen by less than the number of messages that the node has sent."""
    count = count_sent_messages(state, visit)
    if visit.multicast and count > visit.multicast.count:
        yield "seq", f"{count} messages are packed into {format_count(visit.multicast.count, 'packet')}"


def _explain_update(state: ClusterState, visit: TokenVisit, new: totem.TokenPassed) -> Iterator[tuple[str, str]]:
    """Yield the name of each field that stage 4 has changed or kept low, with the reason."""
    node = format_node(state, visit.node)
    old = visit.received
    if new.aru_addr == visit.node:
        yield "aru", f"{node} lacks message {new.aru + 1}"
    elif new.aru != old.aru:
        yield "aru", f"{node} has everything up to {new.aru}"
    elif new.aru_addr:
        yield "aru", f"only {format_node(state, new.aru_addr)} can raise it"
    if new.aru_addr != old.aru_addr:
        yield "aru_addr", f"now only {node} can raise aru" if new.aru_addr else "aru has caught up with seq"
    if new.fcc != old.fcc:
        yield "fcc", f"{node} sent {_compare(new.fcc, old.fcc)} than last lap"
    if new.backlog != old.backlog:
        yield "backlog", f"{node} had {_compare(new.backlog, old.backlog)} queued than last lap"


def _compare(new: int, old: int) -> str:
    return format_count(abs(new - old), "more packet" if new > old else "fewer packet")


def _rank_rows(fields: dict[str, TokenField], lit: int) -> list[int | str]:
    """Return the stages' numbers, the fields' names, and `_COLUMN_HEADINGS`, beginning with the most important row."""
    current: list[int | str] = [lit, *(name for name in FIELDS_BY_STAGE[lit - 1] if name in fields)] if lit else []
    stages = range(1, len(FIELDS_BY_STAGE) + 1)
    main_fields = [name for name in fields if name not in _COUNTERS]
    return list(dict.fromkeys([*current, *stages, *main_fields, _COLUMN_HEADINGS, *_COUNTERS]))


def draw_visit(
    sheet: Sheet, state: ClusterState, visit: TokenVisit, fields: dict[str, TokenField], *, lit: int, max_rows: int
) -> None:
    """Draw the four stages with their results and fields. `lit` is the number of the stage to highlight, or 0.

    If they need more than `max_rows`, the less important rows are left out.
    """
    canvas = sheet.canvas
    shown = _rank_rows(fields, lit)[:max_rows]
    for number, (stage_names, results) in enumerate(zip(FIELDS_BY_STAGE, _label_results(state, visit), strict=True), 1):
        if number not in shown:
            continue
        names = [name for name in stage_names if name in fields and name in shown]
        row_count = 1 + len(names) * (2 if sheet.is_roomy else 1)
        if number == lit:
            canvas.shade(0, sheet.y, sheet.width, row_count, Blend(Tone.PAGE, Tone.TOKEN, TINT))
        _draw_stage(sheet, number, results, is_lit=number == lit)
        for name in names:
            _draw_field(sheet, name, fields[name], is_lit=number == lit)
        if not stage_names and _COLUMN_HEADINGS in shown:
            _draw_column_headings(sheet, state, visit)


def _draw_column_headings(sheet: Sheet, state: ClusterState, visit: TokenVisit) -> None:
    sheet.skip_row()
    left = _ARRIVED_END - len("arrived")
    sheet.canvas.put_line(NAME_X, sheet.y, [(f"at {format_node(state, visit.node)}", Tone.FAINT)], left - 1)
    sheet.canvas.put(left, sheet.y, "arrived →  now", Tone.FAINT)
    if state.is_recorded:
        remark = "≈ the stages are inferred" if sheet.is_wide else "≈"
        sheet.canvas.put_right(sheet.width - 1, sheet.y, remark, Tone.FAINT)
    sheet.y += 1


def _label_results(state: ClusterState, visit: TokenVisit) -> list[list[Label]]:
    """Return the labels of each stage, without those that would repeat a field."""
    stages = label_stages(state, visit, layers={Layer.SEQ})
    return [[label for label in labels if label.kind != "raises_seq"] for labels in stages]


def _draw_stage(sheet: Sheet, number: int, results: list[Label], *, is_lit: bool) -> None:
    canvas = sheet.canvas
    stage = STAGES[number - 1]
    tone = Tone.TOKEN if is_lit else Tone.DIM if results else Tone.FAINT
    canvas.put(1, sheet.y, f"{number} {stage.longest if sheet.is_wide else stage.shortest}", tone, bold=is_lit)
    canvas.hotspots.append(stage.create_hotspot(Region(0, sheet.y, sheet.width, 1)))
    x = _RESULT_X if sheet.is_wide else _NARROW_RESULT_X
    result = join_labels(results)
    tone = result.tone if result.tone is Tone.PROBLEM else Tone.HEAD if is_lit else Tone.DIM
    canvas.put(x, sheet.y, result.fit(sheet.width - x - 1), tone)
    sheet.y += 1


def _draw_field(sheet: Sheet, name: str, field: TokenField, *, is_lit: bool) -> None:
    canvas = sheet.canvas
    y = sheet.y
    has_chip = field.has_changed and is_lit and name not in _COUNTERS
    name_end = canvas.put(NAME_X, y, name, Tone.HEAD if has_chip else Tone.TEXT, bold=has_chip)
    arrived = truncate(field.arrived, _MAX_ARRIVED_WIDTH)
    x = max(name_end + 1, _ARRIVED_END - len(arrived))
    end = canvas.put(x, y, arrived, Tone.DIM if field.has_changed else Tone.TEXT)
    if field.has_changed:
        end = canvas.put(end, y, " → ", Tone.TOKEN)
        now = f" {truncate(field.now, sheet.width - end - 2)} "
        end = canvas.put(end, y, now, Tone.INK if has_chip else Tone.TOKEN, Tone.TOKEN if has_chip else None, bold=True)
    elif field.now:
        end = canvas.put_line(end + len(" →  "), y, [(field.now, Tone.DIM)])
    sheet.finish_field("orf_token", name, end)
    if sheet.is_roomy and field.reason:
        canvas.put_line(NAME_X, sheet.y, [("╰ ", Tone.TOKEN), (field.reason, Tone.TEXT if is_lit else Tone.DIM)])
    sheet.skip_row()


def draw_notes(sheet: Sheet, state: ClusterState, visit: TokenVisit, fields: dict[str, TokenField]) -> None:
    """Below the token, add the results, reasons, and meanings of the latest stage that its rows had no room for."""
    names = [name for name in FIELDS_BY_STAGE[visit.stage - 1] if name in fields]
    if not sheet.is_wide:
        for label in _label_results(state, visit)[visit.stage - 1][1:]:
            sheet.add_note(f"{format_node(state, visit.node)} {label.longest}")
    if not sheet.is_roomy:
        explained = ("seq", *names) if visit.passed else names  # The packing also explains `fcc` and `backlog`.
        for name in (name for name in explained if fields[name].reason):
            sheet.add_note(f"{name}: {fields[name].reason}", Tone.TEXT)
    if not sheet.is_wide:
        for name in names or ("rtr", "seq", "aru", "aru_addr"):
            sheet.add_meaning("orf_token", name)
