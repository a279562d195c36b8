"""Draws the panel beside the ring that lists the stages of a token visit or the phases of a membership change.

The panel shows the phases of the ring's witness (see `totemviz.views.cluster.queries.rings`).
"""

from collections.abc import Sequence
from typing import NamedTuple

from totemviz.model.narration.formatting import format_node
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import FORMING_STATES, NodeSnapshot
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.states import OPERATIONAL, GatherReason
from totemviz.views.cluster.corosync_labels import has_passed_token
from totemviz.views.cluster.label_row import PADDING
from totemviz.views.cluster.queries.rings import RingStatus
from totemviz.views.cluster.ring_style import draw_token_labels
from totemviz.views.cluster.round_ring_layout import PANEL_HEIGHTS
from totemviz.views.cluster.scene import (
    ClusterScene,
    Label,
    RingScene,
    TokenMotion,
    TokenScene,
    create_label,
    join_labels,
)
from totemviz.views.cluster.stage_labels import label_phases, label_stages
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import choose_label

_HEADER_HEIGHT = 2
_INDENT = len(" ▸ 1 ")

STAGES = [
    create_label("stage", Tone.TOKEN, "receive", term="receive stage"),
    create_label("stage", Tone.TOKEN, "retransmit check", "retransmit", term="retransmit stage"),
    create_label("stage", Tone.TOKEN, "multicast", term="multicast stage"),
    create_label("stage", Tone.TOKEN, "update and pass", "pass", term="pass stage"),
]
_PHASE_STATES = (*FORMING_STATES, OPERATIONAL)
_PHASES = [create_label("phase", Tone.MEMBERSHIP, state.lower(), term=state.lower()) for state in _PHASE_STATES]
_NO_RESULTS = ((),) * len(STAGES)
_TOKEN_TITLES = {
    TokenMotion.VISITING: "◆ token at {}",
    TokenMotion.IN_FLIGHT: "◆ token has left {}",
    TokenMotion.UNREAD: "◆ token waits at {}",
    TokenMotion.LOST: "✕ token lost, last at {}",
    TokenMotion.CIRCLING: "◆ token",
}
_TIMEOUTS: dict[int, str] = {
    GatherReason.TOKEN_LOST_OPERATIONAL: "token timeout",
    GatherReason.CONSENSUS_TIMEOUT: "consensus timeout",
}
"""Maps the gather reasons that corosync logs to the names of the corresponding timeouts."""


class _Contents(NamedTuple):
    """The contents of the panel.

    Attributes:
        title: The first line of the header.
        fields: The second line of the header, such as the token's seq.
        stages: The name of each stage or phase.
        results: The labels that describe the result of each stage.
        current_number: The number of the current stage, starting at 1, or 0 if there is none.
    """

    title: Label
    fields: Sequence[Label] = ()
    stages: Sequence[Label] = STAGES
    results: Sequence[Sequence[Label]] = _NO_RESULTS
    current_number: int = 0


def draw_stage_panel(canvas: Canvas, scene: ClusterScene, region: Region) -> None:
    """Draw the panel for the scene's `active_ring`.

    The height of `region` must be one of `round_ring_layout.PANEL_HEIGHTS`.
    """
    assert scene.active_ring is not None
    contents = _describe(scene, scene.active_ring)
    _draw(canvas, contents, region)
    if scene.inspect_key:
        _offer_inspector(canvas, scene.inspect_key, contents.title, region)


def _offer_inspector(canvas: Canvas, key: str, title: Label, panel: Region) -> None:
    """Name the key that shows all fields, below the panel. The lowest panel might have no row below it."""
    if panel.height == PANEL_HEIGHTS[-1]:
        line = Region(panel.x, panel.y, panel.width, 1).shrink(left=len(title.longest) + PADDING)
        tone = Tone.INK
    else:
        line = Region(panel.x, panel.bottom, panel.width, 1)
        tone = Tone.DIM
    if text := choose_label([f"{key} shows all fields ", f"{key}: all fields "], line.width):
        canvas.put_right(line.right, line.y, text, tone)
        canvas.hotspots.append(Hotspot(line, command="inspect"))


def draw_phases(canvas: Canvas, scene: ClusterScene, nodeid: int, room: Region) -> None:
    """At the bottom of `room`, draw the phases of a node's membership change, if it is in one and they fit."""
    node = scene.state.nodes[nodeid]
    height = next((height for height in PANEL_HEIGHTS[-2:] if height <= room.height), 0)
    if height and (node.state in FORMING_STATES or _has_just_changed_phase(scene, node)):
        _draw(canvas, _describe_membership(scene, nodeid), room.shrink(top=room.height - height))


def _has_just_changed_phase(scene: ClusterScene, node: NodeSnapshot) -> bool:
    return scene.state.is_simulated and node.state_since_ns == scene.now_ns and node.state in _PHASE_STATES


def _draw(canvas: Canvas, contents: _Contents, region: Region) -> None:
    canvas.fill(region, Tone.BOX)
    _draw_header(canvas, contents, region)
    stage_height, padding = divmod(region.height - _HEADER_HEIGHT, len(contents.stages))
    for index in range(len(contents.stages)):
        y = region.y + _HEADER_HEIGHT + padding + index * stage_height
        _draw_stage(canvas, contents, index, Region(region.x, y, region.width, stage_height - padding))


def _describe(scene: ClusterScene, ring: RingScene) -> _Contents:
    state = scene.state
    witness = state.nodes[ring.witness]
    is_changing = ring.status is RingStatus.FORMING or _has_just_changed_phase(scene, witness)
    if (is_changing or Layer.STAGES not in scene.layers) and witness.state in _PHASE_STATES:
        return _describe_membership(scene, ring.witness)
    if ring.token is None:
        return _Contents(create_label("no_token", Tone.FAINT, "no token" if state.is_simulated else "token not seen"))
    return _describe_token(scene, ring.token, ring.token_fields)


def label_token_title(state: ClusterState, token: TokenScene) -> Label:
    """Return the title that says where a token is, such as `◆ token at A`."""
    template = _TOKEN_TITLES[token.motion]
    if token.motion is TokenMotion.IN_FLIGHT and state.token.node == token.node and state.token.resends:
        template = "◆ token resent by {}"
    elif token.motion is TokenMotion.VISITING and has_passed_token(state, token.node):
        template = "◆ token leaves {}"
    return create_label("token", token.tone, template.format(format_node(state, token.node)))


def _describe_token(scene: ClusterScene, token: TokenScene, fields: Sequence[Label]) -> _Contents:
    state = scene.state
    title = label_token_title(state, token)
    if state.token.resends:  # A resend isn't a visit, so it has no stages.
        return _Contents(title, fields)
    visit = state.visit
    is_moving = token.motion in (TokenMotion.VISITING, TokenMotion.IN_FLIGHT)
    if visit is None or visit.node != token.node or not is_moving:
        return _Contents(title, fields)
    sent = state.multicasts.find_by_event(state.event_id)
    if sent is not None and sent.source != visit.node:  # The capture doesn't show the visit of the sender.
        return _Contents(label_token_title(state, TokenScene(TokenMotion.VISITING, sent.source, ())))
    results = label_stages(state, visit, scene.layers)
    if token.motion is TokenMotion.IN_FLIGHT:
        return _Contents(title, fields, STAGES, results)
    return _Contents(title, fields, STAGES, results, visit.stage)


def _describe_membership(scene: ClusterScene, nodeid: int) -> _Contents:
    state = scene.state
    witness = state.nodes[nodeid]
    text = (
        "forming a new membership"
        if scene.find_ring(nodeid).status is RingStatus.FORMING
        else "the membership has formed"
    )
    if scene.is_partitioned:  # Each side counts the other one as failed.
        text = f"{format_node(state, nodeid)}'s view of the change"
    fields = []
    if timeout := _TIMEOUTS.get(witness.gather_reason):
        wordings = f"{timeout} on {format_node(state, nodeid)}", timeout
        fields.append(create_label("timed_out", Tone.MEMBERSHIP, *wordings, term=timeout))
    title = create_label("membership", Tone.MEMBERSHIP, text)
    phase_number = _PHASE_STATES.index(witness.state) + 1
    return _Contents(title, fields, _PHASES, label_phases(state, witness), phase_number)


def _draw_header(canvas: Canvas, contents: _Contents, region: Region) -> None:
    title = contents.title
    for y in region.line_range[:_HEADER_HEIGHT]:
        canvas.put(region.x, y, " " * region.width, Tone.INK, title.tone)
    canvas.put_chip(region.x, region.y, title.fit(region.width - PADDING), title.tone)
    fields = [field._replace(tone=title.tone) if field.tone is Tone.TOKEN else field for field in contents.fields]
    draw_token_labels(canvas, fields, region.translate((0, 1)))


def _draw_stage(canvas: Canvas, contents: _Contents, index: int, region: Region) -> None:
    """Draw a stage's title and results. The results go below the title, or beside it in a one-line region."""
    stage = contents.stages[index]
    results = contents.results[index]
    is_current = index + 1 == contents.current_number
    title_width = region.width
    body = region.shrink(top=1, left=_INDENT)
    if region.height == 1:
        title_width = max(len("operational"), region.width * 2 // 5)
        body = region.shrink(left=_INDENT + title_width + 1)
    title = f"{index + 1} {stage.fit(title_width)}"
    if is_current:
        canvas.fill(region, Blend(Tone.PAGE, stage.tone, TINT))
        canvas.put(region.x + len(" "), region.y, f"▸ {title}", stage.tone, bold=True)
    else:
        canvas.put(region.x + len(" ▸ "), region.y, title, Tone.TEXT if results else Tone.FAINT)
    canvas.hotspots.append(stage.create_hotspot(region))
    plain_tone = Tone.HEAD if is_current else Tone.DIM
    if body.height <= 1:
        results = [join_labels(results)]
    for y, result in zip(body.line_range, results, strict=False):
        tone = result.tone if result.tone is Tone.PROBLEM else plain_tone
        canvas.put(body.x, y, result.fit(body.width), tone)
