"""The rows for corosync: its state, what it is doing, its send queue, and the stages of a token visit."""

from __future__ import annotations

from typing import NamedTuple

from totemviz.model.state.node import FORMING_STATES
from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.corosync_labels import STAGE_NAMES
from totemviz.views.cluster.parts import FULL_CARD_WIDTH, Card, CardRow, Column, Space, draw_timeout_bar
from totemviz.views.cluster.rows.gather_sets import SETS
from totemviz.views.cluster.rows.pmxcfs import CPG
from totemviz.views.cluster.rows.window_share import SHARE
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene, create_label
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone


class StageMarker(NamedTuple):
    """A point where the ring's line passes through a node's card, which stands for one stage of the protocol.

    Attributes:
        x: The screen column of the point.
        name: The name of the stage, such as `multicast` or `gather`, or "" if the card shows no stages.
        label_x: The screen column at which the name starts, or None if there is no space to name all stages.
    """

    x: int
    name: str
    label_x: int | None


def place_stage_markers(scene: ClusterScene, node: NodeScene, x: int, width: int) -> list[StageMarker]:
    """Return the points on the ring's line in a node's card, from left to right.

    These are the four stages of a token visit, the three phases of a membership change, or one unnamed point if the
    scene shows neither. `x` is the card's left column, and `width` is its width in cells.
    """
    if (Layer.MEMBERSHIP if node.is_forming else Layer.STAGES) not in scene.layers:
        return [StageMarker(x + width // 2, "", None)]
    names = [state.lower() for state in FORMING_STATES] if node.is_forming else STAGE_NAMES
    gaps = len(names) - 1
    spare = width - 2 - sum(map(len, names))
    if spare < gaps:
        return [
            StageMarker(x + (2 * index + 1) * width // (2 * len(names)), name, None) for index, name in enumerate(names)
        ]
    gap = min(6, spare // gaps)
    label_x = x + 1 + (spare - gap * gaps) // 2
    stops = []
    for name in names:
        stops.append(StageMarker(label_x + len(name) // 2, name, label_x))
        label_x += len(name) + gap
    return stops


def _label_stage(node: NodeScene) -> Label:
    name = STAGE_NAMES[node.stop - 1]
    return create_label("stage", Tone.TOKEN, f"{node.stop} {name}", name, solid=True)


def _draw_header(card: Card) -> None:
    state = card.node.corosync.state
    if CPG not in card.rows and Layer.PMXCFS in card.scene.layers and card.node.cpg.solid and not state:
        state = card.node.cpg  # Every step of a write needs a highlight, even without space for the connector.
    if state.kind == "has_token" and Layer.STAGES in card.scene.layers and card.width < FULL_CARD_WIDTH:
        state = _label_stage(card.node)
    top = card.frame.y + 1
    bottom = max(lines.stop for row, lines in card.rows.items() if row in (HEADER, SETS, ACTIVITY, SHARE, QUEUE))
    card.canvas.shade(card.x, top, card.width, bottom - top, card.choose_background(state))
    card.put_header("corosync", state)


def _summarize(scene: ClusterScene, node: NodeScene) -> Label:
    """Return the state of corosync or, because a compact row has no title, the status of the node."""
    state, activity, _ = node.corosync
    if state.kind == "has_token" and Layer.STAGES in scene.layers:
        return _label_stage(node)._replace(solid=False)
    problems = (label for label in (node.status, state, activity) if label.tone is Tone.PROBLEM)
    return node.highlight or next(problems, state or node.status)


def _draw_activity(card: Card) -> None:
    state, activity, queue = card.node.corosync
    timeout = card.node.timeout
    is_timer_running = bool(timeout) and timeout.tone is not Tone.FAINT
    if queue and QUEUE not in card.rows and not (card.node.stop or is_timer_running):
        activity = queue
    bar_width = 0
    if Layer.TIMERS in card.scene.layers and is_timer_running and activity in (NO_LABEL, timeout):
        bar_width = card.width // 3
        draw_timeout_bar(card.canvas, timeout, Region(card.x + 1, card.y, bar_width - 1, 1))
    card.put_line(activity, state, activity.term, indent=bar_width)


def _draw_queue(card: Card) -> None:
    state, _, queue = card.node.corosync
    card.put_line(queue, state, queue.term)


def _draw_stage_names(card: Card) -> None:
    node = card.node
    frame = card.frame
    if not node.stop or node.corosync.state.kind == "holds_token":
        return
    tone = Tone.MEMBERSHIP if node.is_forming else Tone.TOKEN
    for number, stop in enumerate(place_stage_markers(card.scene, node, frame.x, frame.width), 1):
        is_current = number == node.stop
        if stop.name and (is_current or stop.label_x is not None):
            centered_x = max(frame.x + 1, min(stop.x - len(stop.name) // 2, frame.right - 1 - len(stop.name)))
            x = centered_x if stop.label_x is None else stop.label_x
            card.canvas.put(x, card.y, stop.name, tone if is_current else Tone.FAINT, bold=is_current)
            card.canvas.explain(x, card.y, len(stop.name), stop.name if node.is_forming else f"{stop.name} stage")


HEADER = CardRow({Layer.COROSYNC}, [Space(0)], _draw_header, Column("status", 14, 0, _summarize, "corosync"))
ACTIVITY = CardRow({Layer.COROSYNC}, [Space(2)], _draw_activity)
QUEUE = CardRow({Layer.COROSYNC, Layer.MESSAGES}, [Space(4)], _draw_queue)
STAGES = CardRow({Layer.STAGES}, [Space(4)], _draw_stage_names)
PHASES = CardRow({Layer.MEMBERSHIP}, [Space(3)], _draw_stage_names)
