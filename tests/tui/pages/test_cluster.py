"""The Cluster view inside the app, as a beginner uses it."""

import re

import pytest

from tests.tui import sessions
from tests.tui.harness import drive
from tests.tui.lesson_player import open_lesson
from tests.tui.sessions import started
from tests.views.cluster.situations import simulate
from tests.views.synthetic import Story
from totemviz.session.session import Session
from totemviz.sim.scenario import ClusterSpec, Scenario, make_default_scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.headless.recorder import record_app


@pytest.mark.slow
async def test_idle_sandbox_has_at_most_150_words_and_100_without_the_inspector() -> None:
    async with drive(TotemvizApp(started(make_default_scenario()))) as user:
        assert len(re.findall(r"[\w.]+", user.text)) <= 150
        await user.press("i")
        assert len(re.findall(r"[\w.]+", user.text)) <= 100


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 3, pytest.param(5, marks=pytest.mark.nightly)])
async def test_sandbox_invites_a_click_until_the_first_action(nodes: int) -> None:
    async with drive(TotemvizApp(started(Scenario(cluster=ClusterSpec(nodes=nodes)))), (80, 24)) as user:
        await user.press("right")
        assert "click" in user.text
        await user.press("m")
        assert "click" not in user.text


@pytest.mark.slow
async def test_lessons_recordings_and_exports_do_not_invite_a_click() -> None:
    simulation = started()
    recording = Session(simulation.timeline)
    recording.cursor.move_to(simulation.cursor.position)
    for app in open_lesson("four-stages"), TotemvizApp(recording):
        async with drive(app) as user:
            assert not user.simulator.render_context.invitation
    async with record_app(simulation) as recorder:
        recorder.replay(range(simulation.cursor.position - 1, simulation.cursor.position + 1))
        assert not any("click" in segment.text for frame in recorder.frames for row in frame.rows for segment in row)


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
