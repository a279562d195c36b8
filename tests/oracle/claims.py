"""Checks that the text and the colors of a frame claim no recovery and no group that the simulated cluster lacks.

The checks read what a user reads, so they don't depend on how the views determine these facts.
"""

import re
from collections.abc import Iterator
from itertools import dropwhile, permutations
from typing import NamedTuple

from tests.oracle.frames import Frame
from totemviz.events.events import WatchdogChanged
from totemviz.model.steps.step import StepKind
from totemviz.sim.interventions import FlapLink
from totemviz.sim.world import World
from totemviz.views.drawing.palette import Blend, Tone
from totemviz.views.timeline.lanes import MAX_COLUMN_SHIFT
from totemviz.views.timeline.panel import NAME_WIDTH
from totemviz.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.views.timeline.scene_renderer import RenderedTimeline, draw_timeline
from totemviz.views.timeline.tile_row import choose_tile_tone

TIMELINE_WIDTH = 160
TOO_LATE = "too late"
NO_EFFECT = "has no immediate effect"

_NAME = r"\b[A-Z](?:–[A-Z])?\b"
_NAMES = rf"(?:(?:[Aa]ll )?\d+ nodes|{_NAME}(?:(?:, | and | ){_NAME})*)"
_RECOVERY = re.compile(
    r"\bagain\b|rejoin|resume|reconnect|no longer|stops waiting|gains? quorum|quorate|(is|are) (renewed|updated)"
    r"|responds?$|corosync (on .*)?starts|pmxcfs (on .*)?starts|now ha(s|ve) the same files|match(es)? [A-Z]"
    r"|now in a (new )?membership(?! by itself)|separation ends"
)
_GROUPS = [
    re.compile(pattern)
    for pattern in (
        rf"({_NAMES}) (?:are |were )?separated(?! from each other)",
        rf"separated from ({_NAMES})",
        rf"({_NAMES}) (?:split off|links cut)",
        rf"({_NAMES}) (?:are now in|have agreed on) a new membership",
        rf"membership of ({_NAMES})",
    )
]


class _Row(NamedTuple):
    """A row of the Timeline view, with the names of the nodes that it belongs to and the text beside its title."""

    y: int
    names: str
    title: str
    text: str


def check_no_false_recovery(frame: Frame) -> Iterator[str]:
    """If a node's reset is certain, no recovery of that node is green, or is stated without saying that it is late."""
    doomed = {
        nodeid
        for nodeid, host in frame.world.hosts.items()
        if host.ha.watchdog.is_reset_certain and host.ha.watchdog.is_working
    }
    if not doomed:
        return

    def is_about_recovery(text: str) -> bool:
        subjects, _, _ = text.partition(", without ")
        return bool(_RECOVERY.search(text) and doomed & _read_nodes(frame, subjects))

    headline = " ".join(frame.headline)
    trail = frame.scene.trail
    if frame.headline and is_about_recovery(frame.headline[0]) and NO_EFFECT not in headline:
        if TOO_LATE not in headline:
            yield f"the headline claims a recovery: {headline}"
        if not any(re.search("watchdogs? expire", crumb.text) for crumb in trail):
            yield f"the trail omits the expired watchdog: {headline}"
    for crumb in trail:
        if is_about_recovery(crumb.text) and (TOO_LATE not in crumb.text or crumb.severity == "healthy"):
            yield f"the trail claims a recovery: {crumb.text}"
    for nodeid in sorted(doomed):
        node = frame.scene.nodes[nodeid]
        labels = node.highlight, node.status, node.version, *frame.scene.find_ring(nodeid).captions
        yield from (f"{node.short_name} is green: {label.longest}" for label in labels if label.tone is Tone.SUCCESS)
    yield from _check_timeline_recoveries(frame, doomed)


def _check_timeline_recoveries(frame: Frame, doomed: set[int]) -> Iterator[str]:
    timeline = _draw_timeline(frame)
    history = frame.context.session.history
    for nodeid in sorted(doomed):
        expiry_ns = _find_expiry_ns(frame.world, nodeid)
        for tile in history.tiles:
            is_late = any(span.node == nodeid and tile.edge.get_time_ns(span) > expiry_ns for span in tile.spans)
            if is_late and choose_tile_tone(tile) is Tone.SUCCESS:
                yield f"a tile is green: {history.describe(tile)}"
        # A row that several nodes share shows their times only approximately.
        first_column = timeline.axis.to_column(expiry_ns) + MAX_COLUMN_SHIFT
        columns = range(first_column, timeline.axis.to_column(frame.context.now_ns) + 1)
        for row in _iter_rows(timeline):
            # The mark of a brief event, such as a resent message, hides the state that the lane was in.
            shown = list(dropwhile(lambda column, row=row: row.text[column] == "▏", columns))
            if shown and nodeid in _read_nodes(frame, row.names):
                was_healthy, *later = (_is_green(timeline, column, row.y) for column in shown)
                has_bar = timeline.canvas.get_cell(timeline.left + shown[0], row.y)[1] is not Tone.BOX
                if has_bar and not was_healthy and any(later):
                    yield f"a lane turns green: {row.names} {row.title}"


def _find_expiry_ns(world: World, nodeid: int) -> int:
    """Return the time since which a node's watchdog device has been certain to reset it."""
    expiry_ns = world.now_ns
    for event_id in reversed(range(len(world.timeline))):
        event = world.timeline[event_id]
        if event.node == nodeid and isinstance(event.body, WatchdogChanged):
            if event.body.state != "expired":
                break
            expiry_ns = event.time_ns
    return expiry_ns


def check_groups(frame: Frame) -> Iterator[str]:
    """Nodes are named as one side of a partition only if they can reach each other.

    A frame also describes the past, so it is checked only if all links were cut at the same time, and no flapping
    link has recovered yet.
    """
    world = frame.world
    cuts = {pair: link for pair, link in world.network.links.items() if link.cut and world.hosts.keys() >= set(pair)}
    cut_times_ns = {world.timeline[link.cut_cause].time_ns for link in cuts.values()}
    flaps = (action for action in world.applied if isinstance(action, FlapLink))
    if len(cut_times_ns) != 1 or any(world.now_ns >= flap.at + flap.downtime for flap in flaps):
        return
    trail = [text for crumb in frame.scene.trail for text in (crumb.text, crumb.other_root)]
    labels = [label.longest for node in frame.scene.nodes.values() for label in (node.highlight, node.status)]
    texts = [*frame.headline, *trail, *labels]
    if frame.step is not None and (frame.step.is_cascade_step or frame.step.kind is StepKind.OUTCOME):
        timeline = _draw_timeline(frame)
        history = frame.context.session.history
        texts += map(history.describe, history.tiles)
        for row in _iter_rows(timeline):
            texts += (f"{row.names} {label}" for label in re.findall(r"[a-z]+(?: \w+)*", row.text))
        if len(cuts) == len(world.hosts) * (len(world.hosts) - 1):
            yield from _check_no_token(timeline, min(cut_times_ns))

    for text in dict.fromkeys(texts):
        for names in (match[1] for pattern in _GROUPS for match in pattern.finditer(text)):
            group = _read_nodes(frame, names)
            is_side = group != world.hosts.keys() or "membership" in text
            if is_side and any(pair in cuts for pair in permutations(group, 2)):
                yield f"{names} can't reach each other: {text}"

    if frame.step is not None and frame.step.kind is StepKind.ACTION:
        sides = re.findall(rf"(?:isolate|separate) ({_NAMES})", frame.headline[0])
        if not _read_nodes(frame, ", ".join(sides)) <= _read_nodes(frame, ", ".join(trail)):
            yield f"the trail omits a side of the partition: {frame.headline[0]}"


def _check_no_token(timeline: RenderedTimeline, cut_ns: int) -> Iterator[str]:
    """Check that the Timeline view doesn't announce a token after every link has been cut."""
    for row in _iter_rows(timeline):
        if (match := re.search(r"(\w+ )*circulat\w+", row.text)) and match.start() > timeline.axis.to_column(cut_ns):
            yield f"every node is isolated: {match[0]}"


def _read_nodes(frame: Frame, text: str) -> set[int]:
    """Return the IDs of the nodes that a text names, as in `A and C–E` or `all 4 nodes`."""
    nodeids = {node.short_name: nodeid for nodeid, node in frame.scene.nodes.items()}
    if f"{len(nodeids)} nodes" in text:
        return set(nodeids.values())
    ranges = re.findall(_NAME, text)
    return {nodeid for name, nodeid in nodeids.items() if any(each[0] <= name <= each[-1] for each in ranges)}


def _draw_timeline(frame: Frame) -> RenderedTimeline:
    history = frame.context.session.history
    history.update(frame.context.now_ns)
    scene = TimelineScene((DisplayedRun(history),), frame.context.now_ns, step=frame.step)
    return draw_timeline(scene, TIMELINE_WIDTH, height=None)


def _iter_rows(timeline: RenderedTimeline) -> Iterator[_Row]:
    """Yield the rows from the first lane on. The names of the nodes also apply to the lanes directly below them."""
    names = None
    names_width = timeline.left - NAME_WIDTH
    for y in range(timeline.canvas.height):
        text = timeline.canvas.get_text(y)
        margin, title = text[:names_width].strip(), text[names_width : timeline.left].strip()
        if title and re.fullmatch(f"{_NAMES}|all", margin):
            names = margin
        elif re.search(r"VM|CT|guests|wait|time|queue", title) and names is not None:  # This is a guest or a plot.
            names = ""
        if names is not None:
            yield _Row(y, names if title else "", title, text[timeline.left :])


def _is_green(timeline: RenderedTimeline, column: int, y: int) -> bool:
    cells = timeline.canvas.read([(timeline.left + column, y)]).values()
    colors = (color for _, color, _, _ in cells)
    return any(Tone.SUCCESS in color if isinstance(color, Blend) else color is Tone.SUCCESS for color in colors)


CLAIM_CHECKS = (check_no_false_recovery, check_groups)
