"""The line that shows whether each of the cluster's guarantees holds."""

from __future__ import annotations

from textual.geometry import Region

from totemviz.state.guarantees import Guarantee, Status
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.cluster.parts import Panel, Space
from totemviz.tui.views.cluster.revealable_layers import Layer
from totemviz.tui.views.cluster.scene import ClusterScene

_WORDINGS = {
    Guarantee.SAME_ORDER: ("same order", "order"),
    Guarantee.SAME_FILES: ("same files", "files"),
    Guarantee.NOTHING_LOST: ("none of your writes are lost", "no user write lost"),
    Guarantee.ONE_OWNER: ("one owner per VM", "owner"),
}
_BROKEN_WORDINGS = {
    Guarantee.SAME_ORDER: ("the order differs", "order differs"),
    Guarantee.SAME_FILES: ("files differ", "files differ"),
    Guarantee.NOTHING_LOST: ("an acknowledged write is lost", "write lost"),
    Guarantee.ONE_OWNER: ("a VM was started twice", "started twice"),
}
_PENDING_WORDINGS = {
    Guarantee.SAME_FILES: ("files not in sync", "not synced"),
    Guarantee.NOTHING_LOST: ("a write is at risk until a resync", "write at risk"),
    Guarantee.ONE_OWNER: ("failover pending", "failover"),
}
_WORDINGS_AFTER_FAILURE = _WORDINGS | {Guarantee.NOTHING_LOST: ("no confirmed write lost", "no user write lost")}
"""After a write has failed, "none of your writes" would seem to include it."""
_WORDINGS_WITH_OFFLINE_NODES = {Guarantee.SAME_FILES: ("same files on online nodes", "online nodes in sync")}
_MARKS = {
    Status.HOLDING: ("✓", Tone.SUCCESS, Tone.FAINT),
    Status.PENDING: ("◌", Tone.HEAD, Tone.TEXT),
    Status.UNKNOWN: ("?", Tone.DIM, Tone.FAINT),
}
"""The symbol for each status, and the tones of the symbol and the words."""

_MAX_GAP = 5
_OVERHANG = 2
"""How far the line can extend beyond its region on each side, so that it fits 80 columns in full."""


def _measure(scene: ClusterScene, _width: int) -> list[Space]:
    if Layer.GUARANTEES not in scene.layers:
        return []
    statuses = {verdict.status for verdict in scene.guarantees.values()}
    return [Space(0 if Status.BROKEN in statuses else 5 if statuses == {Status.UNKNOWN} else 1)]


def _draw(canvas: Canvas, scene: ClusterScene, region: Region) -> None:
    statuses = {guarantee: verdict.status for guarantee, verdict in scene.guarantees.items()}
    if scene.state.is_simulated and not scene.state.guests:
        del statuses[Guarantee.ONE_OWNER]
    if scene.state.has_stranded_write:  # Only the client knows whether that write was acknowledged.
        del statuses[Guarantee.NOTHING_LOST]
    broken = [guarantee for guarantee, status in statuses.items() if status is Status.BROKEN]
    pending = [guarantee for guarantee, status in statuses.items() if status is Status.PENDING]
    intact = [guarantee for guarantee in statuses if guarantee not in broken]
    wordings = {Status.BROKEN: _BROKEN_WORDINGS, Status.PENDING: _PENDING_WORDINGS}
    if count := len(scene.guarantees[Guarantee.ONE_OWNER].guests):
        wordings[Status.PENDING] = _PENDING_WORDINGS | {Guarantee.ONE_OWNER: ("VMs might run twice", "VMs at risk")}
    if count > 1:
        several = f"{count} VMs were started twice", "started twice"
        wordings[Status.BROKEN] = _BROKEN_WORDINGS | {Guarantee.ONE_OWNER: several}
    if any(write.failed for write in scene.state.writes.values()):
        wordings[Status.HOLDING] = _WORDINGS_AFTER_FAILURE
    if 0 < sum(node.is_offline for node in scene.nodes.values()) < len(scene.nodes):
        wordings[Status.HOLDING] = wordings.get(Status.HOLDING, _WORDINGS) | _WORDINGS_WITH_OFFLINE_NODES
    # The guarantees that aren't broken are the first to be shortened, and then the first to be dropped.
    longest = {*pending, Guarantee.NOTHING_LOST} - {*broken}
    attempts = [(each, statuses) for each in ((), pending, longest, {*longest, Guarantee.SAME_FILES}, intact, statuses)]
    essential = [each for each in statuses if each is not Guarantee.SAME_ORDER or each in broken]
    for shortened, shown in *attempts, (statuses, essential), (statuses, broken or pending or essential):
        texts = {each: wordings.get(statuses[each], _WORDINGS)[each][each in shortened] for each in shown}
        spare = region.width + 2 * _OVERHANG - sum(len(text) + 2 for text in texts.values()) - 2 * len(broken)
        if spare >= 2 * (len(texts) - 1):
            break
    gap = max(1, min(_MAX_GAP, spare // max(1, len(texts) - 1)))
    x = region.x - _OVERHANG + max(0, min(_OVERHANG + 1, spare - gap * (len(texts) - 1)))
    for guarantee, text in texts.items():
        start = x
        if guarantee in broken:
            x = canvas.put_chip(x, region.y, f"✕ {text}", Tone.PROBLEM)
        else:
            mark, mark_tone, tone = _MARKS[statuses[guarantee]]
            x = canvas.put(canvas.put(x, region.y, f"{mark} ", mark_tone), region.y, text, tone)
        canvas.explain(start, region.y, x - start, _WORDINGS[guarantee][0])
        x += gap


GUARANTEES = Panel(_measure, _draw)
