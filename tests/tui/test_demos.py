"""Demos, and the way from a demo to the comparison of the host models and back."""

import pytest

from tests.tui.harness import drive
from tests.views.cluster.situations import CUT, HANG, at, simulate
from tests.views.synthetic import recording
from totemviz.events.status import State
from totemviz.session.session import Session
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.commands.table import START_MENU
from totemviz.tui.widgets.header import Header
from totemviz.views.names import Page


@pytest.mark.slow
async def test_keys_that_the_screen_offers_show_the_cascade_in_both_models() -> None:
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.press(*["down"] * START_MENU.index("menu.experiments"), "enter", "enter")
        await user.press("enter")
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        await user.settle()
        assert user.simulator.views.visible_content.scene.nodes[3].disk.state.kind == State.DISK_HUNG
        assert "c article model" in user.lines[-1]
        assert not user.workspace.autosaver.has_changes

        await user.press("c")
        assert "Press Space" in user.text
        user.workspace.playback.speed = 1000
        await user.press("space")
        await user.wait_until(lambda: not user.workspace.playback.is_moving and user.simulator.comparison.update())
        user.simulator.redraw_now()
        await user.settle()
        assert "end of the demo" in user.text
        for model in ("MEASURED MODEL", "ARTICLE MODEL"):
            heading = user.lines[user.find(model)[1]]
            assert "C fenced" in heading and "C removed" in heading


@pytest.mark.slow
async def test_later_step_shows_the_effect_of_its_fault_and_offers_the_comparison() -> None:
    scenario = Scenario(stop_after=at(9), interventions=(do.WriteFile(at=at(4), node=1), HANG))
    async with drive(TotemvizApp(on_start=lambda app: app.session_opener.open_demo(scenario))) as user:
        await user.wait_until(lambda: user.workspace.has_session and not user.workspace.playback.is_booting)
        await user.settle()
        while user.workspace.session.cursor_time_ns < HANG.at:  # The write has steps of its own.
            assert "article" not in user.text, "no disk has a fault yet"
            await user.press("right")
        assert user.simulator.views.visible_content.scene.nodes[3].disk.state.kind == State.DISK_HUNG
        assert "c article model" in user.lines[-1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "model", "expected"),
    [(HANG, HostModel.ARTICLE, "measured"), (HANG, HostModel.MEASURED, "article"), (CUT, HostModel.MEASURED, "")],
)
async def test_other_model_is_offered_only_for_a_disk_fault(fault: object, model: HostModel, expected: str) -> None:
    async with drive(TotemvizApp(simulate(5.1, fault, host_model=model)), (80, 24)) as user:
        assert f"c {expected} model" in user.lines[-1] if expected else "model" not in user.lines[-1]
        assert "x fault" in user.lines[-1]
        assert f"{model} model" in user.lines[0]


async def test_escape_closes_the_causes_and_the_comparison_and_returns_to_the_previous_view() -> None:
    async with drive(TotemvizApp(simulate(5.1, HANG))) as user:
        await user.press("3", "y", "escape")
        assert user.simulator.page is Page.SEQUENCE
        await user.press("1", "c")
        assert "esc close" in user.lines[-1]
        await user.press("y", "escape")
        assert "ARTICLE MODEL" in user.text
        await user.press("escape")
        assert (user.app.screen, user.simulator.page) == (user.simulator, Page.CLUSTER)
        await user.press("2")
        assert "ARTICLE MODEL" not in user.text


@pytest.mark.slow
async def test_header_explains_the_article_model() -> None:
    async with drive(TotemvizApp(simulate(1, host_model=HostModel.ARTICLE)), (120, 40)) as user:
        assert "article model (claim: fsync stops token)" in user.lines[0]
        await user.pilot.hover(offset=user.find("article model"))
        assert "popular articles" in str(user.simulator.query_one(Header).tooltip)


@pytest.mark.parametrize(("end_ns", "advice"), [(3_500_000, "y to see why"), (-1, "Home to rewind")])
async def test_playback_says_when_a_recording_has_ended(end_ns: int, advice: str) -> None:
    async with drive(TotemvizApp(session := Session(recording().timeline))) as user:
        session.cursor.move_to(0)
        user.workspace.playback.start_demo(end_ns)
        user.workspace.playback.speed = 1000
        await user.press("space")
        await user.wait_until(lambda: not user.workspace.playback.is_moving)
        await user.settle()
        assert advice in user.workspace.notice


@pytest.mark.slow
async def test_demo_qualifies_its_title_after_an_intervention_and_can_go_past_its_end() -> None:
    faults = do.CutPower(at=at(3), node=3), do.CutPower(at=at(6), node=2)
    scenario = Scenario(title="Two nodes fail", stop_after=at(4), interventions=faults)
    async with drive(TotemvizApp(on_start=lambda app: app.session_opener.open_demo(scenario))) as user:
        await user.wait_until(lambda: user.workspace.has_session and not user.workspace.playback.is_booting)
        for second in (5, 8):
            await user.press("g", str(second), "enter")
            await user.wait_until(lambda: user.workspace.session.cursor_time_ns == at(second))  # noqa: B023
        await user.settle()
        assert "Two nodes fail" in user.lines[0]
        user.workspace.session.add_breakpoint("time >= 9s")
        await user.press("g", *"10", "enter")
        await user.wait_until(lambda: user.workspace.session.cursor_time_ns >= at(8.9))
        assert user.workspace.session.cursor_time_ns <= at(9)
        user.workspace.session.cursor.move_to(len(user.workspace.session.timeline) - 1)  # So that no branch begins.
        user.workspace.simulation.intervene(do.StartNode(node=3))
        await user.press("2")
        assert "Based on “Two nodes fail”" in user.lines[0]
        assert user.text.count("Two nodes fail") == 1
        for command in ("undo", "redo"):
            await user.command(command)
        assert "Based on “Two nodes fail”" in user.lines[0]


async def test_explanation_of_the_article_model_does_not_replace_the_name_of_the_run() -> None:
    session = simulate(1, host_model=HostModel.ARTICLE, title="SD card, during a backup")
    async with drive(TotemvizApp(session), (120, 40)) as user:
        assert "SD card, during a backup ▾  article model" in user.lines[0]
