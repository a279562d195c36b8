"""The strongest proof there is that ours is a real node: the real ones take it for one of theirs."""

from __future__ import annotations

from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from tests.interop.apart import apart


class View(NamedTuple):
    """What one node heard in one ring, and which ring it was in next."""

    members: str
    messages: list[str]
    next_ring: str


def views(file: Path) -> dict[str, View]:
    """A node's rings. In the first it joined the group halfway, so that one is left out."""
    rings: list[tuple[str, str, list[str]]] = []
    for line in file.read_text().splitlines():
        kind, what, rest = line.split(maxsplit=2)
        if kind == "ring":
            rings.append((what, rest, []))
        else:
            rings[-1][2].append(f"{what} {rest}")
    rings.append(("", "", []))
    return {ring: View(members, messages, after[0]) for (ring, members, messages), after in pairwise(rings[1:])}


def test_one_of_ours_among_real_ones(tmp_path: Path) -> None:
    """Rings, their members, and the order of messages, while nodes join, lose their power, return and leave."""
    apart("tests.interop.cluster", tmp_path, 100)
    ours, *real = (views(tmp_path / f"{life}.txt") for life in ("node2-1", "node1-1", "node1-2", "node3-1"))
    compared: dict[str, int] = {}
    for theirs in real:
        for ring in ours.keys() & theirs.keys():
            one, other = ours[ring], theirs[ring]
            assert one.members == other.members
            together = one.next_ring == other.next_ring
            size = None if together else min(len(one.messages), len(other.messages))  # one of them ended in this ring
            assert one.messages[:size] == other.messages[:size]
            compared[ring] = max(compared.get(ring, 0), len(one.messages[:size]))
    print(f"at our node and at real ones the same: {len(compared)} rings, {sum(compared.values())} messages in order")
    assert len(compared) >= 3
    assert sum(compared.values()) >= 600
