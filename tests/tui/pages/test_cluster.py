"""The Cluster view inside the app, as a beginner uses it."""

import re

import pytest

from tests.tui import sessions
from tests.tui.harness import drive
from tests.tui.sessions import started
from tests.views.cluster.situations import simulate
from tests.views.synthetic import Story
from totemviz.session.session import Session
from totemviz.sim.scenario import make_default_scenario
from totemviz.tui.app import TotemvizApp


@pytest.mark.slow
async def test_idle_sandbox_has_at_most_100_words_and_150_with_the_inspector() -> None:
    async with drive(TotemvizApp(started(make_default_scenario()))) as user:
        assert len(re.findall(r"[\w.]+", user.text)) <= 100
        await user.press("i")
        assert len(re.findall(r"[\w.]+", user.text)) <= 150


async def test_narration_gives_up_its_margins_so_that_32_nodes_have_a_row_each() -> None:
    story = Story(32)
    story.boot()
    story.rotate()
    session = Session(story.timeline)
    session.cursor.move_to(len(story.timeline) - 1)
    async with drive(TotemvizApp(session)) as user:
        assert {f"pve{nodeid}" for nodeid in range(1, 33)} <= set(user.text.split())


async def test_header_does_not_call_five_nodes_three() -> None:
    async with drive(TotemvizApp(simulate(0.001, nodes=5))) as user:
        assert "5 nodes" in user.lines[0]


@pytest.mark.slow
async def test_time_bar_forgets_the_marks_of_the_previous_session() -> None:
    async with drive(TotemvizApp(sessions.simulate(3, "power_loss node=3 at=2s"))) as user:
        assert user.simulator.scrubber.mark_index.times["✖"]
        user.app.call_later(lambda: user.workspace.open(sessions.simulate(6)))
        await user.settle()
        assert not user.simulator.scrubber.mark_index.times["✖"]
