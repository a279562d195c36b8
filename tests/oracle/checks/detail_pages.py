"""Checks of the Files and Packet pages of the Details view."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from tests.oracle.sample import Sample, sometimes
from totemviz.totem import wire
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.details.files_page import MAX_TREE_WIDTH, FilesPage
from totemviz.tui.views.details.packet_page import PacketPage, find_related_packet

MAX_FILE_ROWS = 80


def list_file_rows(tree: dict[str, Any], peer_tree: dict[str, Any]) -> Iterator[list[str]]:
    """Yield the words that each row of the Files page should have."""
    for path in sorted(tree.keys() | peer_tree.keys(), key=lambda path: path.split("/")):
        own, other = tree.get(path), peer_tree.get(path)
        mark, entry = "−" if own is None else "+" if other is None else "≠" * (own != other), own or other
        words = f"{entry.name}/" if entry.is_directory else f"{entry.name} {len(entry.data)} B"
        yield f"{mark} {words} v{entry.version}".split()


@sometimes(0.01)
def check_files_page(sample: Sample) -> Iterator[str]:
    context = RenderContext(sample.session, sample.now_ns, selected_node=sample.rng.choice([*sample.actual]))
    nodeid, page = context.selected_node, FilesPage()
    page.place_window = lambda count, rows, *_: range(min(count, rows))  # Only a mounted page can scroll.
    canvas = page.draw(context, 2 * MAX_TREE_WIDTH, MAX_FILE_ROWS + 1)
    heading = canvas.get_text(0).strip()
    peer = re.search(r"compared with ([A-P])", heading)
    nodes = sample.actual[nodeid], sample.actual[ord(peer[1]) - 64 if peer else nodeid]
    if any(node.is_blocked("pmxcfs") for node in nodes):  # It is ahead of its events.
        return
    if any(node.host.pmxcfs is None for node in nodes) or "unknown" in heading:
        if nodes[0].host.pmxcfs is not None or "unknown" not in heading:
            yield f"the Files page of node {nodeid} says “{heading}”"
        return
    own, other = (node.host.pmxcfs.memdb for node in nodes)
    tree, peer_tree = dict(own.walk()), dict(other.walk())
    different = sum(tree.get(path) != peer_tree.get(path) for path in tree.keys() | peer_tree.keys())
    numbers = [own.version, len(tree), *([other.version] if peer else []), *([different] if different else [])]
    if [int(number) for number in re.findall(r"\d+", heading)] != numbers:
        yield f"the Files page of node {nodeid} says “{heading}”, but the numbers are {numbers}"
    for y, words in zip(range(1, MAX_FILE_ROWS), list_file_rows(tree, peer_tree), strict=False):
        if (shown := canvas.get_text(y)[:MAX_TREE_WIDTH].replace("›", " ").split()) != words:
            yield f"the Files page of node {nodeid} lists {shown} instead of {words}"


def list_packet_fields(packet: Any) -> dict[str, int]:
    """Return the numbers in a decoded packet, by their names on the Packet page."""
    values = {name: getattr(packet, name) for name in packet.__struct_fields__}
    fields = {name: value for name, value in values.items() if isinstance(value, int)}
    fields["target_nodeid"] = fields.pop("target")
    if "ring_id" in values:
        fields |= {"ring_id.rep": packet.ring_id.rep, "ring_id.seq": packet.ring_id.seq}
    for name in ("proc", "failed", "addr"):
        fields |= {f"{name}[{index}]": nodeid for index, nodeid in enumerate(values.get(name, ()))}
    fields |= {f"rtr[{index}].seq": seq for index, (_, seq) in enumerate(values.get("rtr", ()))}
    return fields | {f"memb[{index}].aru": entry.aru for index, entry in enumerate(values.get("entries", ()))}


@sometimes(0.05)
def check_packet_page(sample: Sample) -> Iterator[str]:
    context = RenderContext(sample.session, sample.now_ns)
    if (event := find_related_packet(context.timeline, context.position)) is None:
        return
    heading, *rows = ("".join(text for text, _ in line) for line in PacketPage().list_lines(context, 120))
    target = chr(64 + event.body.target) if event.body.target else "everybody"
    if f"{chr(64 + event.node)} → {target}, {len(event.body.data)} bytes" not in heading:
        yield f"the Packet page says “{heading}” about event {event.id}"
    shown = dict(re.findall(r"^ +\d+  (?:\w\w )+ *([a-z][\w.\[\]]+) +(-?\d+)", "\n".join(rows), re.MULTILINE))
    for name, value in list_packet_fields(wire.decode(event.body.data)).items():
        if shown.get(name) != str(value):
            yield f"the Packet page says that {name} is {shown.get(name)}, but it is {value}"
