"""Tests that real corosync daemons accept a totemviz node as a member of their ring."""

import os
import subprocess
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.activities.exercises.samples import WRONG
from tests.interop.namespaces import run_in_namespaces
from totemviz.activities.exercises.catalog import assemble_solution

OWN_SOLUTION = os.environ.get("TOTEMVIZ_BUILD_FILE")


class RingHistory(NamedTuple):
    """The members and messages that a node saw in one ring, and the ID of its next ring."""

    members: str
    messages: list[str]
    next_ring: str


def read_ring_histories(file: Path) -> dict[str, RingHistory]:
    """Return a node's history by ring ID, for the rings that began after the node joined the CPG group."""
    rings: list[tuple[str, str, list[str]]] = []
    # A node that is killed can leave an incomplete last line.
    *lines, _ = file.read_text().partition("joined\n")[2].split("\n")
    for line in lines:
        kind, identifier, rest = line.split(maxsplit=2)
        if kind == "ring":
            rings.append((identifier, rest, []))
        elif rings:
            rings[-1][2].append(f"{identifier} {rest}")
    rings.append(("", "", []))
    return {ring: RingHistory(members, messages, after[0]) for (ring, members, messages), after in pairwise(rings)}


def test_incomplete_last_line_is_ignored(tmp_path: Path) -> None:
    file = tmp_path / "node1-1.txt"
    file.write_text("joined\nring 1.5 1,2\nmessage 1 first\nmessage 1 sec")
    assert read_ring_histories(file) == {"1.5": RingHistory("1,2", ["1 first"], "")}


@pytest.mark.needs("corosync")
def test_totemviz_node_agrees_with_real_nodes(tmp_path: Path) -> None:
    check_agreement(tmp_path)


@pytest.mark.needs("corosync")
def test_solution_of_the_exercises_agrees_with_real_nodes(tmp_path: Path) -> None:
    source = Path(OWN_SOLUTION).read_text(encoding="utf-8") if OWN_SOLUTION else assemble_solution()
    (tmp_path / "learner.py").write_text(source, encoding="utf-8")
    check_agreement(tmp_path)


@pytest.mark.needs("corosync")
def test_wrong_answer_fails_with_real_nodes(tmp_path: Path) -> None:
    """This code works until a real node has used a number."""
    (tmp_path / "learner.py").write_text(assemble_solution() + WRONG["global-counter"].code)
    with pytest.raises(subprocess.CalledProcessError):
        check_agreement(tmp_path)
    assert "B tries to use the number" in (tmp_path / "node2-1.log").read_text()


def check_agreement(tmp_path: Path) -> None:
    """Compare memberships and message order while nodes join, lose power, return, and leave."""
    run_in_namespaces("tests.interop.mixed_ring", tmp_path)
    ours, *real = (
        read_ring_histories(tmp_path / f"{incarnation}.txt")
        for incarnation in ("node2-1", "node1-1", "node1-2", "node3-1")
    )
    compared: dict[str, int] = {}
    for theirs in real:
        for ring in ours.keys() & theirs.keys():
            our_ring = ours[ring]
            their_ring = theirs[ring]
            assert our_ring.members == their_ring.members
            together = our_ring.next_ring == their_ring.next_ring
            # If one of the nodes stopped in this ring, its messages are a prefix of the other node's messages.
            size = None if together else min(len(our_ring.messages), len(their_ring.messages))
            assert our_ring.messages[:size] == their_ring.messages[:size]
            compared[ring] = max(compared.get(ring, 0), len(our_ring.messages[:size]))
    print(f"The nodes agree on {len(compared)} rings and on the order of {sum(compared.values())} messages.")
    assert len(compared) >= 3
    assert sum(compared.values()) >= 600
