"""Key map, themes, one large panel, copying: what has nothing to do with clusters."""

from __future__ import annotations

import asyncio

import pytest

from tests.tui.conftest import cockpit_at
from tests.tui.picture import screen_text
from tests.tui.pictures import started
from totemviz.debugger.cursor import StepUnit
from totemviz.lessons.catalog import find_lesson
from totemviz.session.autosave import list_autosaves
from totemviz.session.paths import list_autosave_paths
from totemviz.session.serialize import restore_session
from totemviz.sim.interventions import CutPower, WriteFile
from totemviz.sim.scenario import Scenario, load_scenario
from totemviz.tui.app import TotemvizApp, run_app
from totemviz.tui.controllers.layout import ALONE, ONE
from totemviz.tui.controllers.main_menu import create_default_simulation
from totemviz.tui.settings import Settings


async def test_keys_and_theme_are_those_of_the_settings():
    app = cockpit_at("held", settings=Settings(theme="nord", keys={"event.next": "j", "play": "P"}))
    async with app.run_test(size=(120, 40)) as pilot:
        before = app.session.cursor.position
        await pilot.press("j", "full_stop")
        assert app.session.cursor.position == before + 1
        assert " , j event" in screen_text(app) and "P run" in screen_text(app)
        assert app.theme == "nord"
        for theme in ("dark", "light"):
            await pilot.press("t")
            assert app.theme == f"totemviz-{theme}"


@pytest.mark.parametrize("size", [(120, 40), (200, 60)])
async def test_any_panel_as_large_as_can_be(size):
    app = cockpit_at("late")
    async with app.run_test(size=size) as pilot:
        app.layout.open("log")
        await pilot.pause()
        for panel in ("#ring", "#stages", "#writes", "#nodes", "#page-log"):
            widget = app.query_one(panel)
            before = widget.region
            widget.focus()
            await pilot.press("f")
            assert app.screen.has_class(ONE), panel
            assert widget.region.width >= size[0] - 2, panel
            assert widget.region.height > size[1] * 0.7, panel
            assert all(app.query_one(part).region.area for part in ("#header", "#scrubber", "#footer"))
            await pilot.press("escape" if panel == "#ring" else "f")
            assert widget.region == before, panel
            assert not app.screen.query(f".{ALONE}")
        await pilot.press("question_mark")
        assert "What corosync and pmxcfs write to their logs" in app.screen._lines[0], "help begins with the panel"


def test_leaving_keeps_the_session_and_resume_opens_it(monkeypatch):
    session = started(Scenario(seed=3))

    async def played(app):
        app.main_menu.load_initial_session(lambda: (session, None))
        app.session.intervene(WriteFile(node=2))
        app.session.step_back(StepUnit.HOP)

    monkeypatch.setattr(TotemvizApp, "run_async", played)
    asyncio.run(run_app(lambda: (session, None)))
    again = restore_session(*load_scenario(list_autosave_paths()[0]))
    assert again.cursor.position == session.cursor.position
    kept = len(session.timeline)  # what else happens at the same moment may have happened in the one made again
    assert [again.timeline[index] for index in range(kept)] == [session.timeline[index] for index in range(kept)]


async def test_control_c_says_how_to_leave_and_leaves_dialogs():
    app = cockpit_at("held", settings=Settings(ignored=("c.toml:1: no such thing", "c.toml:2: nor this")))
    async with app.run_test(size=(120, 40)) as pilot:
        assert [note.message for note in app._notifications] == [
            "Ignored: c.toml:1: no such thing (1 more: totemviz settings)"
        ]
        await pilot.press("ctrl+c")
        told = [note.message for note in app._notifications]
        assert told[-1] == "q leaves.", "nothing is kept that --resume could go on with"
        for opens, leaves in [("x", "q"), ("w", "ctrl+c"), ("ctrl+p", "ctrl+c"), ("L", "ctrl+q"), ("g", "ctrl+q")]:
            await pilot.press(opens)
            assert len(app.screen_stack) == 2
            await pilot.press(leaves)
            assert len(app.screen_stack) == 1, opens
        await pilot.press("g", "q")
        assert app.screen.query_one("#line").value == "q", "what can be typed is typed"
        assert app.is_running


@pytest.mark.parametrize("back", [(), ("F",), ("L", "escape")])
def test_each_cluster_is_kept_also_that_of_a_lesson(monkeypatch, back):

    async def played(app):
        async with app.run_test() as pilot:
            await pilot.pause()
            app.interventions.apply(CutPower(node=1))
            await pilot.press("L", "down", "enter")
            app.interventions.apply(CutPower(node=2))
            app.lesson.start(find_lesson("one-token"))
            await pilot.press("F")
            app.interventions.apply(CutPower(node=3))
            await pilot.press(*back)

    monkeypatch.setattr(TotemvizApp, "run_async", played)
    asyncio.run(run_app(lambda: (create_default_simulation(), None)))
    assert {left.interventions[0][-1] for left in list_autosaves()} == {"1", "2", "3"}
