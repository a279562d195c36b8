"""The Cluster view inside the app, as a beginner uses it."""

from __future__ import annotations

import re

import pytest

from tests.tui.cluster.situations import HANG, SITUATIONS, simulate
from tests.tui.harness import drive
from tests.tui.sessions import started
from tests.tui.synthetic import Story
from totemviz.session.session import Session
from totemviz.sim.scenario import make_default_scenario
from totemviz.tui.app import TotemvizApp


@pytest.mark.parametrize("size", [(120, 40), (80, 24)], ids=["120x40", "80x24"])
@pytest.mark.slow
async def test_write_in_the_sandbox_is_visible_at_once_and_ends_with_a_safe_headline(size) -> None:
    async with drive(TotemvizApp(started(make_default_scenario())), size) as user:
        await user.press("w", "enter")
        scene = user.simulator.views.current.cluster.scene
        assert scene.nodes[1].client.state.solid
        assert any("110.conf" in line for line in user.lines[4:]), "the card names the file"
        assert "durable" in user.text
        await user.press(*["right"] * 33)
        assert "The write to 110.conf from A is now safe on every node." in user.text
        assert [node.value.wordings[0] for node in user.simulator.views.current.cluster.scene.nodes.values()] == [
            "memory: 4096"
        ] * 3


async def test_history_strip_appears_with_the_first_fault() -> None:
    async with drive(TotemvizApp(simulate(4.5, HANG, ha=True))) as user:
        assert "token wait" not in user.text
        await user.press("g")
        await user.submit("5.1s")
        assert "token wait" in user.text


async def test_all_countdowns_to_a_fence_agree() -> None:
    async with drive(TotemvizApp(SITUATIONS["hung-disk"]())) as user:
        assert "will be fenced" in user.text
        assert re.findall(r" in (\d+) s\b", user.text) == ["30", "30", "30"]
        await user.press("g")
        await user.submit("+25s")
        assert re.findall(r" in ([\d.]+) s\b", user.text) == ["5", "5", "5"]


async def test_narration_gives_up_its_margins_so_that_32_nodes_have_a_row_each() -> None:
    story = Story(32)
    story.boot()
    story.rotate()
    session = Session(story.timeline)
    session.cursor.move_to(len(story.timeline) - 1)
    async with drive(TotemvizApp(session)) as user:
        assert "pve32" in user.text
        assert "more nodes" not in user.text


async def test_header_does_not_call_five_nodes_three() -> None:
    async with drive(TotemvizApp(simulate(0.001, nodes=5))) as user:
        assert "5 nodes" in user.lines[0]


async def test_history_strip_has_no_good_news_while_the_token_is_stuck() -> None:
    async with drive(TotemvizApp(SITUATIONS["article"]())) as user:
        assert "token timeout in" in user.text
        assert "token wait" in user.text
        assert "didn't time out" not in user.text
