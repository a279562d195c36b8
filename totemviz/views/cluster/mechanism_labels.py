"""Lesson-only labels that each explain one mechanism. Each function yields at most one label per node.

In the gather state, a node's proc set contains the nodes that it knows about, and its fail set contains the nodes that
it considers failed.
"""

from collections.abc import Collection, Iterator

from totemviz.formatting import format_count
from totemviz.model.state.queries.watched_values import read_watched_value
from totemviz.model.state.records.deliveries import Message
from totemviz.model.state.records.watched_line import Presence
from totemviz.protocols.totem.states import GATHER, OPERATIONAL
from totemviz.views.cluster.corosync_labels import count_unreported_messages
from totemviz.views.cluster.scene import ClusterScene, Label, NodeScene
from totemviz.views.cluster.value_labels import list_line_wordings
from totemviz.views.drawing.node_glyphs import format_node_set, get_short_label
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Line

_MAX_ARRIVALS = 3


def _create_multicolor_label(kind: str, spans: Line, *shorter: str) -> Label:
    return Label(kind, Tone.TEXT, ("".join(text for text, _ in spans), *shorter), spans=tuple(spans))


def _label_set(
    scene: ClusterScene, node: NodeScene, members: Collection[int], added: Collection[int]
) -> Iterator[Label]:
    """Yield a label for a set of nodes. Each node has a fixed position in it, so that sets are easy to compare."""
    state = scene.state
    snapshot = state.nodes[node.nodeid]
    if snapshot.state == GATHER and snapshot.proc:
        places = (get_short_label(state, nodeid) if nodeid in members else "·" for nodeid in scene.nodes)
        wordings = " ".join(places), format_node_set(state, members)
        yield Label("gather_set", Tone.MEMBERSHIP, wordings, solid=node.corosync.state.solid and bool(added))


def label_proc_set(scene: ClusterScene, node: NodeScene) -> Iterator[Label]:
    """Yield a label for the proc set of a node in the gather state. The label is solid if the set has just grown."""
    snapshot = scene.state.nodes[node.nodeid]
    return _label_set(scene, node, snapshot.proc, snapshot.added_to_sets.difference(snapshot.failed))


def label_fail_set(scene: ClusterScene, node: NodeScene) -> Iterator[Label]:
    """Yield a label for the fail set of a node in the gather state. The label is solid if the set has just grown."""
    snapshot = scene.state.nodes[node.nodeid]
    return _label_set(scene, node, snapshot.failed, snapshot.added_to_sets.intersection(snapshot.failed))


def label_agreement(scene: ClusterScene, node: NodeScene) -> Iterator[Label]:
    """Yield a label that shows which candidates have sent matching sets to a node in the gather state."""
    snapshot = scene.state.nodes[node.nodeid]
    candidates = set(snapshot.proc) - set(snapshot.failed)
    if snapshot.state != GATHER or not candidates:
        return
    spans: Line = []
    for nodeid in sorted(candidates):
        mark, tone = ("✓", Tone.SUCCESS) if nodeid in snapshot.answered else ("?", Tone.HEAD)
        if spans:
            spans.append((" ", tone))
        spans.append((get_short_label(scene.state, nodeid) + mark, tone))
    agreed = _create_multicolor_label("agreed", spans, format_node_set(scene.state, snapshot.answered & candidates))
    yield agreed._replace(tone=Tone.MEMBERSHIP)


def label_window_share(scene: ClusterScene, node: NodeScene) -> Iterator[Label]:
    """Yield a label with one square for each packet that a node sent in its previous and current token visits.

    The squares of all nodes add up to the token's flow control count (fcc).
    """
    snapshot = scene.state.nodes[node.nodeid]
    if snapshot.state != OPERATIONAL:
        return
    sent_before = snapshot.sent_last_visit
    sent_now = count_unreported_messages(scene.state, [node.nodeid])
    total = sent_before + sent_now
    number = f"{sent_before}+{sent_now}" if sent_before and sent_now else str(total)
    squares = ("■" * sent_before, scene.get_sender_tone(node.nodeid)), ("■" * sent_now, Tone.HEAD)
    yield _create_multicolor_label("sent", [(f"{number:>2} ", Tone.TEXT), *squares], format_count(total, "packet"))


def label_second_line(scene: ClusterScene, node: NodeScene) -> Iterator[Label]:
    """Yield a label with the value of the scenario's second watched line in a node's pmxcfs."""
    line = scene.state.files.second_watched
    if line is None or not node.values.memory:
        return
    value = read_watched_value(scene.state, node.nodeid, line)
    if value.presence is Presence.PRESENT:
        yield Label("second_value", Tone.TEXT, list_line_wordings(value.text))


def label_arrivals(scene: ClusterScene, node: NodeScene) -> Iterator[Label]:
    """Yield a label with the latest values that a node has delivered for the watched line, colored by sender."""
    line = scene.watched
    if line is None:
        return
    arrivals: Line = []
    for _, item in scene.state.deliveries.list_deliveries(node.nodeid):
        if isinstance(item, Message):
            texts = (line.select(change.data).text for change in item.file_changes if line.matches(change.file))
            for text in texts:
                _, _, value = text.rpartition(" ")
                arrivals.append((value, scene.get_sender_tone(item.sender)))
    spans: Line = []
    for arrival in arrivals[-_MAX_ARRIVALS:]:
        if spans:
            spans.append((" → ", Tone.DIM))
        spans.append(arrival)
    if spans:
        yield _create_multicolor_label("arrivals", spans)
