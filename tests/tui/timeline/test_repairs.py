"""Tests that the Timeline view neither blames a repair for a problem nor marks it on the wrong node."""

from __future__ import annotations

import re

import pytest

from tests.analysis.histories import index_world
from tests.tui.harness import drive
from tests.tui.test_combined_faults import read_timeline, simulate
from totemviz.analysis.causal_chain import explain_event, find_last_event
from totemviz.tui.app import TotemvizApp

pytestmark = pytest.mark.slow

TWO_CRASHES = "kill node=2 process=corosync at=14s", "kill node=3 process=pmxcfs at=22s", "restart node=2 at=41s"


async def test_a_repair_has_no_card_among_the_causes_of_a_problem(monkeypatch):
    monkeypatch.setattr("totemviz.session.reruns.MAX_RERUN_EVENTS", 0)  # A rerun would rule the first crash out.
    async with drive(TotemvizApp(simulate(110, *TWO_CRASHES, seed=5229)), size=(160, 70)) as user:
        await user.press("2", "y")
        await user.wait_until(lambda: "Causes of" in user.text)
        assert "(meanwhile, you: start B again)" in user.text
        assert "start requested" not in user.text


@pytest.mark.parametrize(
    ("actions", "note"),
    [
        (["heal"], "you: restore all links)"),
        (["loss percent=0"] * 4, "there were 4 other actions)"),
    ],
)
def test_a_repair_is_not_said_to_have_contributed_to_a_problem(actions, note):
    later = (f"{action} at={30 + index}s" for index, action in enumerate(actions))
    timeline = simulate(90, "kill node=3 process=pmxcfs at=5s", *later).cursor.timeline
    lines = explain_event(timeline, find_last_event(timeline, "node_fenced"))
    assert next(line for line in lines if "meanwhile" in line).endswith(note)


@pytest.mark.parametrize(("cut", "names"), [("partition_one_way source=1 target=2", "AB"), ("partition nodes=3", "C")])
def test_restored_links_are_marked_on_a_node_that_was_cut_off(cut, names):
    session = simulate(55, "loss nodes=4 percent=100 at=12s", f"{cut} at=25s", "heal at=44s", nodes=5, seed=5232)
    number = [step.kind for step in index_world(session.world).steps].index("heal") + 1
    (marked,) = re.findall(rf"^ (\w).* network .*\b{number}\b", read_timeline(session), re.MULTILINE)
    assert marked in names


@pytest.mark.parametrize(
    ("fault", "until_s", "expected"),
    [
        ("shutdown node=2 reboot=true at=6s", 115, r"\(meanwhile, B boots\)\s+\(meanwhile, B rejoins the cluster\)"),
        ("partition nodes=1 at=6s", 160, r"(?s)Causes of “A started without quorum”.*\d+ +at 76\.0 s.*resets A"),
        ("pause node=2 process=pmxcfs duration=9s at=6s", 8, "Showing only “B pmxcfs paused”"),
    ],
)
async def test_the_title_the_cards_and_the_text_of_an_explanation_agree(fault, until_s, expected):
    async with drive(TotemvizApp(simulate(until_s, fault)), size=(120, 40)) as user:
        await user.press("2", "y")
        await user.wait_until(lambda: "Causes of" in user.text or "Showing only" in user.text)
        assert re.search(expected, user.text), user.text
