"""The row that compares the versions of /etc/pve while pmxcfs synchronizes, and marks the leader."""

from __future__ import annotations

from totemviz.model.state.file_sync import FileSync, SyncRole
from totemviz.model.steps.layers import Layer
from totemviz.views.cluster.parts import Card, CardRow, Column, Space
from totemviz.views.cluster.scene import NO_LABEL, ClusterScene, Label, NodeScene, create_label
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_label

_TONES: dict[SyncRole | None, Tone] = {
    SyncRole.LEADER: Tone.HEAD,
    SyncRole.OLDER: Tone.DATA,
    SyncRole.UPDATED: Tone.SUCCESS,
}


def _find_sync(scene: ClusterScene, nodeid: int) -> FileSync | None:
    sync = scene.state.find_file_sync(nodeid, scene.now_ns) if Layer.SYNC in scene.layers else None
    return sync if sync is not None and nodeid in sync.versions and sync.versions[nodeid].version >= 0 else None


def _describe(scene: ClusterScene, sync: FileSync, nodeid: int) -> tuple[str, str, Tone]:
    """Return a node's version, its role in a synchronization, and the tone of that role."""
    role = sync.find_role(scene.state.nodes[nodeid], is_simulated=scene.state.is_simulated)
    if not scene.state.is_simulated and sync.might_have_updated(scene.state.nodes[nodeid]):
        return f"was {sync.versions[nodeid].version}", "", Tone.DIM
    update = f" → {sync.versions[sync.leader].version}" if role is SyncRole.UPDATED else ""
    return f"{sync.versions[nodeid].version}{update}", role or "", _TONES.get(role, Tone.DIM)


def _draw(card: Card) -> None:
    canvas = card.canvas
    nodeid = card.node.nodeid
    card.fill(card.node.pmxcfs.state)
    if (sync := _find_sync(card.scene, nodeid)) is None:
        current = card.scene.state.nodes[nodeid].version
        if current >= 0 and not card.node.is_offline:
            canvas.put_line(card.x + 1, card.y, [(f"version {current}", Tone.DIM)], card.right)
        return
    version, role, tone = _describe(card.scene, sync, nodeid)
    if len(version) + len(role) + 4 > card.width:
        role = ""
    names = "version ", "v" if version[0].isdigit() else ""
    name = choose_label(names, card.width - len(version) - len(role) - 4)
    canvas.put_line(card.x + 1, card.y, [(name, Tone.DIM), (version, Tone.HEAD)], card.right)
    if role == SyncRole.LEADER:
        canvas.put_chip(card.right - len(role) - 2, card.y, role, Tone.TEXT)
    else:
        canvas.put_right(card.right - 1, card.y, role, tone, bold=tone is not Tone.DIM)
    canvas.explain(card.x, card.y, card.width, "leader")


def _summarize(scene: ClusterScene, node: NodeScene) -> Label:
    if (sync := _find_sync(scene, node.nodeid)) is None:
        return NO_LABEL
    version, role, tone = _describe(scene, sync, node.nodeid)
    return create_label("tree_version", tone, f"{version} {role}", version)


VERSION = CardRow(
    {Layer.SYNC, Layer.PMXCFS},
    [Space(1)],
    _draw,
    Column("version", 11, 1, _summarize, "leader"),
)
