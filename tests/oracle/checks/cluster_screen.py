"""Checks of the characters that the Cluster view draws, by the regions of the nodes and not by fixed coordinates."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import pairwise

from textual.geometry import Region

from tests.oracle.checks.labels import is_not_updated
from tests.oracle.sample import Sample, sometimes
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.views.cluster import scene_renderer

SMALLEST_SIZE = 80, 20
ROOMY_SIZES = ((120, 26), (200, 46), SMALLEST_SIZE)
"""The sizes of the view in common terminals. At these sizes, a card must have room for all warnings."""

_CUT_STATUS = re.compile(r"(?:guests|watchdog|HA lock|pmxcfs|disk|config\.db|corosync) .*… *$", re.MULTILINE)


def read_region(canvas: Canvas, region: Region) -> str:
    return "\n".join(canvas.get_text(y)[region.x : region.right] for y in region.line_range if y < canvas.height)


def find_false_words(sample: Sample, nodeid: int, text: str) -> Iterator[str]:
    """Yield the alarming words and the guests in the text of a node's card or row that aren't true of that node."""
    node = sample.actual[nodeid]
    claims = {
        r"\boffline|\bfenced|\brebooting": not node.is_powered,
        r"no quorum|read-only": False in node.quorum_verdicts,
        r"(fences?|expires) (\w+ )?in|\d s left": bool(node.watchdog_states & {"counting", "expired"})
        or is_not_updated(node),
        r"(?<!not )\barmed": "armed" in node.watchdog_states,
        r"disarmed": "idle" in node.watchdog_states and sample.is_ha_in_state("disarmed"),
        r"broken": "broken" in node.watchdog_states,
        r"\bhung": node.is_disk_hung,
        r"(?<!%) twice|\d{3}×\d": any(len(sample.find_guest_nodes(guest)) > 1 for guest in node.guests),
    }
    yield from (match[0] for pattern, is_true in claims.items() if not is_true and (match := re.search(pattern, text)))
    vmids = {guest.partition(":")[2] for guest in node.guests}
    yield from (f"● {vmid}" for vmid in re.findall(r"● ?(?:VM |CT )?(\d{3})\b", text) if vmid not in vmids)
    name = sample.scene.nodes[nodeid].short_name
    yield from (f"fences {other}" for other in re.findall(r"fences (\w+) in", text) if other != name)


def find_missing_words(sample: Sample, nodeid: int, text: str, size: tuple[int, int]) -> Iterator[str]:
    """Yield the patterns that the text of a node's card must match, but doesn't."""
    node = sample.actual[nodeid]
    is_twice = any(len(sample.find_guest_nodes(guest)) > 1 for guest in node.guests)
    required = {
        rf"\b{sample.scene.nodes[nodeid].short_name}\b": True,
        r"offline|fenced|rebooting": not node.is_powered,
        r"watchdog.*\d+ s": node.must_warn_of_reset,
        r"hung": node.is_disk_hung,
        r"twice|\d{3}×\d": is_twice,
    }
    # A narrow card can count the guests, or name only the one that has a problem and count the others.
    count = rf"\b{len(node.guests)} (running|frozen|run twice|started twice)|● {len(node.guests)}\b|\+\d"
    # In the smallest terminal, the guests give way to a write as long as nothing is wrong with them.
    shows_guests = size != SMALLEST_SIZE or sample.scene.expands_ha or not sample.scene.write
    vmids = [guest.partition(":")[2] for guest in node.guests]
    required |= {
        rf"● ?(VM |CT )?{vmid}\b|{vmid}(( runs| started)? twice| to move|×)|{count}": shows_guests for vmid in vmids
    }
    yield from (pattern for pattern, is_required in required.items() if is_required and not re.search(pattern, text))


def find_misplaced_link_labels(sample: Sample, canvas: Canvas, cards: dict[int, Region]) -> Iterator[str]:
    """Yield a sentence for each label of a faulty link that is drawn below a node that doesn't have that label."""
    for hotspot in canvas.hotspots:
        text = read_region(canvas, hotspot.region).strip()
        if hotspot.term == "link" and hotspot.link is not None:
            below = [nodeid for nodeid, card in cards.items() if hotspot.region.x in card.column_range]
            if not any(nodeid in hotspot.link and text in sample.scene.nodes[nodeid].link.wordings for nodeid in below):
                yield f"“{text}” is drawn below the nodes {below}"


def find_false_cable_faults(sample: Sample, canvas: Canvas, cards: dict[int, Region]) -> Iterator[str]:
    """Yield a sentence for each cable that is dashed between two neighbors, although all of their links work."""
    rows = {spot.region.y for spot in canvas.hotspots if spot.term == "link"}
    for left, right in pairwise(cards):
        pairs = (left, right), (right, left)
        if any(sample.actual[pair[0]].ring is None or sample.world.network.links[pair].cut for pair in pairs):
            continue
        heartbeats = (each for end, peer in pairs for each in sample.world.knet._heartbeats[end][peer].values())
        start, end = (int(cards[nodeid].center[0]) for nodeid in (left, right))
        if any("┄" in canvas.get_text(y)[start:end] for y in rows) and all(each.is_up for each in heartbeats):
            yield f"the working cable between the nodes {left} and {right} is drawn as failed"


@sometimes(0.25)
def check_drawn_cluster(sample: Sample) -> Iterator[str]:
    is_roomy = sample.rng.random() < 0.75
    size = sample.rng.choice(ROOMY_SIZES) if is_roomy else (sample.rng.randint(30, 200), sample.rng.randint(8, 50))
    canvas = scene_renderer.draw_scene(sample.scene, *size)
    regions = [(hotspot.nodeid, hotspot.region) for hotspot in canvas.hotspots if hotspot.nodeid]
    cards = {nodeid: region for nodeid, region in regions if region.height > 1}
    for nodeid, region in regions:
        text = read_region(canvas, region)
        yield from (
            f"“{words}” is drawn on node {nodeid} at {size}" for words in find_false_words(sample, nodeid, text)
        )
        if region.height > 1 and len(cards) > 1 and (cut := _CUT_STATUS.search(text)):
            yield f"“{cut[0].strip()}” is cut off on node {nodeid} at {size}"
        if is_roomy and region.height > 1:
            missing = find_missing_words(sample, nodeid, text, size)
            yield from (f"“{pattern}” isn't drawn on node {nodeid} at {size}" for pattern in missing)
    if is_roomy:
        yield from (f"node {nodeid} isn't drawn at {size}" for nodeid in sample.actual if nodeid not in dict(regions))
    if is_roomy and len(cards) == len(sample.actual):
        yield from find_misplaced_link_labels(sample, canvas, cards)
        yield from find_false_cable_faults(sample, canvas, cards)
