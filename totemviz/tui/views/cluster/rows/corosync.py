"""The rows for corosync: its state, what it is doing, its send queue, and the stages of a token visit."""

from __future__ import annotations

from typing import NamedTuple

from totemviz.state.rings import FORMING_STATES
from totemviz.tui.drawing.palette import HUES, Tone
from totemviz.tui.views.cluster.corosync_labels import STAGE_NAMES
from totemviz.tui.views.cluster.parts import Card, CardRow, Column, Space
from totemviz.tui.views.cluster.revealable_layers import Layer
from totemviz.tui.views.cluster.rows.pmxcfs import CPG
from totemviz.tui.views.cluster.scene import ClusterScene, Label, NodeScene, create_label
from totemviz.units import SECOND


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
    if not scene.layers or not (node.is_forming or Layer.STAGES in scene.layers):
        return [StageMarker(x + width // 2, "", None)]
    names = [state.lower() for state in FORMING_STATES] if node.is_forming else STAGE_NAMES
    gaps, spare = len(names) - 1, width - 2 - sum(map(len, names))
    if spare < gaps:
        return [
            StageMarker(x + (2 * index + 1) * width // (2 * len(names)), name, None) for index, name in enumerate(names)
        ]
    gap = min(6, spare // gaps)
    label_x, stops = x + 1 + (spare - gap * gaps) // 2, []
    for name in names:
        stops.append(StageMarker(label_x + len(name) // 2, name, label_x))
        label_x += len(name) + gap
    return stops


def _measure_header(scene: ClusterScene, _width: int) -> list[Space]:
    return [Space(0)] if Layer.COROSYNC in scene.layers else []


def _draw_header(card: Card) -> None:
    state = card.node.corosync.state
    if CPG not in card.rows and Layer.PMXCFS in card.scene.layers and card.node.cpg.solid and not state:
        state = card.node.cpg  # Every step of a write needs a highlight, even without space for the connector.
    bottom = card.frame.bottom - (1 if card.canvas.flat else 0)
    card.canvas.shade(card.x, card.y, card.width, bottom - card.y, card.choose_background(state))
    card.put_header("corosync", state)


def _summarize(scene: ClusterScene, node: NodeScene) -> Label:
    """Return the state of corosync or, because a compact row has no title, the status or role of the node."""
    state, activity, _ = node.corosync
    if state.kind == "has_token" and Layer.STAGES in scene.layers:
        is_idle = activity.kind in ("resends", "sends") and not activity.value  # The stage's name would imply a packet.
        return create_label("stage", Tone.TOKEN, "has token" if is_idle else STAGE_NAMES[node.stop - 1])
    if state.kind == "corosync_down" and state.tone is Tone.PROBLEM:  # The node itself is still running.
        return state._replace(wordings=("no corosync",))
    if state.tone in (Tone.PROBLEM, Tone.MEMBERSHIP):
        return state
    if activity.kind == "token_timeout":
        # Milliseconds need more room than seconds, so the most urgent node would be the only one without a countdown.
        imminent = ["timeout < 1 s"] if isinstance(activity.value, int) and activity.value < SECOND else []
        return activity._replace(wordings=(f"timeout {activity.wordings[-1]}", *imminent, state.wordings[-1]))
    has_role = node.status.kind in ("ha_master", "master_in_maintenance", "maintenance", "shutting_down")
    if has_role and state.kind in ("", "has_token", "holds_token"):
        state = node.status  # The ring beside the row already shows the token.
    return next((label for label in (node.status, activity) if label.tone is Tone.PROBLEM), state)


def _draw_activity(card: Card) -> None:
    node, (state, activity, _) = card.node, card.node.corosync
    if Layer.STAGES not in card.scene.layers and state.kind == "has_token" and activity.tone not in HUES:
        return
    end = card.canvas.put(card.x + 1, card.y, activity.fit(card.width - 2), activity.tone, bold=activity.tone in HUES)
    if node.timeout_share is not None:
        card.canvas.explain(card.x, card.y, card.width, _name_timeout(node))
        if QUEUE not in card.rows and (bar_width := card.right - end - 2) > 2:
            card.canvas.put_bar(end + 1, card.y, bar_width, node.timeout_share, activity.tone)


def _name_timeout(node: NodeScene) -> str:
    return "consensus timeout" if node.is_forming else "token timeout"


def _measure_queue(scene: ClusterScene, _width: int) -> list[Space]:
    is_taught = scene.explains_layers and Layer.MESSAGES in scene.layers
    return [Space(1 if is_taught else 5)] if Layer.COROSYNC in scene.layers else []


def _draw_queue(card: Card) -> None:
    """Draw the send queue or, while a timeout is running, a bar for that timeout."""
    canvas, node, (_, activity, queue) = card.canvas, card.node, card.node.corosync
    if node.timeout_share is not None:
        canvas.put_bar(card.x + 1, card.y, card.width - 2, node.timeout_share, activity.tone)
        canvas.explain(card.x, card.y, card.width, _name_timeout(node))
    elif queue and Layer.MESSAGES in card.scene.layers:
        end = canvas.put(card.x + 1, card.y, "send queue", Tone.DIM)
        canvas.put_right(card.right - 1, card.y, queue.fit(card.right - end - 2), queue.tone)
        canvas.explain(card.x, card.y, card.width, "send queue")


def _measure_stages(scene: ClusterScene, _width: int) -> list[Space]:
    return [Space(1 if Layer.STAGES in scene.layers else 3)] if Layer.COROSYNC in scene.layers else []


def _draw_stage_names(card: Card) -> None:
    node, frame = card.node, card.frame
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


HEADER = CardRow(_measure_header, _draw_header, Column("status", 14, 0, _summarize, "corosync"))
ACTIVITY = CardRow(_measure_header, _draw_activity)
QUEUE = CardRow(_measure_queue, _draw_queue)
STAGES = CardRow(_measure_stages, _draw_stage_names)
