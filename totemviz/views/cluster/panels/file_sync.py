"""The panel with the three steps in which pmxcfs brings an outdated node up to date."""

from __future__ import annotations

from totemviz.formatting import format_count
from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.file_sync import FileSync
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import choose_fitting_wording

_STEPS = "Compare versions", "Choose a leader", "Send what differs"
_NAME_WIDTH = 22


def _find_sync(scene: ClusterScene) -> FileSync | None:
    syncs = (scene.state.find_file_sync(nodeid, scene.now_ns) for nodeid in scene.nodes if Layer.SYNC in scene.layers)
    return next(filter(None, syncs), None)


def _describe_versions(state: ClusterState, sync: FileSync) -> list[str]:
    holders: dict[int, list[int]] = {}
    for nodeid, tree in sorted(sync.versions.items()):
        if tree.version >= 0:
            holders.setdefault(tree.version, []).append(nodeid)
    groups = sorted(holders.items(), reverse=True)
    sentences = (f"{format_nodes(state, nodeids)} reported {number}." for number, nodeids in groups)
    return [" ".join(sentences), ", ".join(f"{number} ({format_count(len(ids), 'node')})" for number, ids in groups)]


def _describe_leader(state: ClusterState, sync: FileSync) -> list[str]:
    if not sync.leader:
        return [""]
    name = format_node(state, sync.leader)
    best = sync.versions.get(sync.leader)
    rivals = [tree for nodeid, tree in sync.versions.items() if nodeid != sync.leader]
    if best is None or best.version < 0 or len(sync.versions) < len(sync.participants):
        return [f"{name} is the leader."]
    if best in rivals:
        return [f"The highest version wins. In the tie, {name} has the lowest node ID.", f"{name} wins the tie."]
    if any(tree.version == best.version for tree in rivals):
        return [f"The highest version wins. In the tie, {name} has the latest change.", f"{name} wins the tie."]
    return [f"{name} has the highest version, so its files win.", f"{name} has the highest."]


def _describe_updates(state: ClusterState, sync: FileSync) -> list[str]:
    if ProtocolRule.STATE_TRANSFER in state.missing_rules:
        return ["Nothing is sent, because this rule is off.", "This rule is off."]
    if not sync.update_count:
        return ["No entry had to be sent." if sync.finished_ns >= 0 else ""]
    start = f"{format_node(state, sync.leader)} {'sends' if sync.finished_ns < 0 else 'sent'}"
    count = f"{sync.update_count} {'entry' if sync.update_count == 1 else 'entries'}"
    # The log of pmxcfs counts the version as one more update.
    total = f"its version number and {count}" if len({*sync.versions.values()}) > 1 else count
    named = [f"{start} {each}: {', '.join(sync.updates)}" for each in (total, count)]
    return [*(named if len(sync.updates) == sync.update_count else ()), f"{start} {total}.", f"{start} {count}."]


def draw_file_sync(canvas: Canvas, scene: ClusterScene, region: Region) -> None:
    """Draw the steps in a region of three lines, if pmxcfs is synchronizing."""
    sync = _find_sync(scene)
    if sync is None:
        return
    current = len(_STEPS) if sync.finished_ns >= 0 else 2 if sync.leader else 0
    canvas.fill(region, Tone.CARD)
    for index, describe in enumerate((_describe_versions, _describe_leader, _describe_updates)):
        y = region.y + index
        if index == current:
            canvas.shade(region.x, y, region.width, 1, Blend(Tone.PAGE, Tone.DATA, TINT))
            line = [("▸ ", Tone.DATA), (_STEPS[index], Tone.HEAD)]
        elif index < current:
            line = [("✓ ", Tone.SUCCESS), (_STEPS[index], Tone.TEXT)]
        else:
            line = [(f"○ {_STEPS[index]}", Tone.FAINT)]
        canvas.put_line(region.x + 1, y, line, region.right)
        text = choose_fitting_wording(region.width - _NAME_WIDTH - 1, *describe(scene.state, sync))
        canvas.put(region.x + _NAME_WIDTH, y, text, Tone.TEXT if index == current else Tone.DIM)
        canvas.explain(region.x, y, region.width, "state transfer")
