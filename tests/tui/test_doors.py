"""The doors: the first start is the first lesson, later ones begin where one can choose; every door leads somewhere."""

from __future__ import annotations

from pathlib import Path

import pytest
from textual import events
from textual.widgets import Input

from tests.interop.qdevice_recorder import build_conf
from tests.replay.recordings import DATA
from tests.tui.conftest import branched, cockpit_at, cockpit_on
from tests.tui.picture import screen_text
from totemviz.lessons.catalog import list_demo_paths
from totemviz.lessons.progress import ProgressStore
from totemviz.lessons.runner import LessonRun
from totemviz.logcatalog.matcher import catalog
from totemviz.session.session import Session, Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutPower, SetQdevicePower
from totemviz.sim.scenario import load_scenario, make_default_scenario
from totemviz.trace.timeline import Timeline, detect_recording_source
from totemviz.tui.controllers.first_run import greet
from totemviz.tui.screens.dialogs import MenuDialog, PromptDialog
from totemviz.tui.settings import Settings
from totemviz.tui.widgets.lesson import LessonPanel
from totemviz.units import SECOND

SIZES = [(80, 24), (120, 40)]
POSTS = Path(__file__).parents[1] / "session/posts"
NODE_DIES = Path(__file__).parents[1] / "diagnosis/incident/golden/node-dies.log"


@pytest.mark.parametrize("size", SIZES)
async def test_somebody_new_sees_one_thing_that_moves_and_one_thing_to_do(size):
    app = cockpit_at("held")
    async with app.run_test(size=size) as pilot:
        greet(app)
        await pilot.pause()
        assert "“My node rebooted. Why?”" in screen_text(app)
        await pilot.press("down", "enter")
        assert app.lesson.run.lesson.way == "How does it work?"
        in_sight = {widget.id for widget in app.query("Panel") if widget.region.area}
        assert in_sight == {"ring", "headline", "footer"}
        assert not app.query_one("#headline").drawing.lines, "where answers to keys stand"
        assert app.query_one(LessonPanel).region.area
        await pilot.press("right")
        assert app.lesson.run.step_counter[0] == 2
        await pilot.press("right", "right", "right", "a", "w", "enter")
        assert [done for _, done in app.lesson.run.tasks] == [True, False], "a save is there at once"
        assert "nobody yet" in screen_text(app)
        await pilot.press(*["right"] * 8)
        await pilot.press("apostrophe")
        assert "A✓: node A has" in screen_text(app), "first the words that are on the screen"
        await pilot.press("escape")
        stood_at = app.session.cursor.position
        await pilot.press("F")
        assert app.query_one("#large-order").region.area, "free play keeps what a lesson about the ring shows"
        assert "F lesson" in screen_text(app)
        assert app.session.cursor.position == stood_at, "free play is with what is on the screen"
        await pilot.press("z")
        assert app.query_one("#ring" if size[0] > 80 else "#strip").region.height in (14, 1), "all is there"


async def test_who_asks_why_sees_the_causes_in_the_place_of_the_ring():
    app = cockpit_at("held")
    async with app.run_test(size=SIZES[0]) as pilot:
        greet(app)
        await pilot.press("enter")
        assert "the watchdog" not in screen_text(app)
        app.playback.parse_target("+100s")()
        while len(app.screen_stack) > 1:
            await pilot.pause()
        await pilot.press("enter", "y")
        assert "C has no quorum: /etc/pve" in screen_text(app)
        await pilot.press("y")
        assert "C has no quorum: /etc/pve" not in screen_text(app)


async def test_who_comes_with_a_log_sees_what_happened():
    app = cockpit_on(Session(Timeline()))
    async with app.run_test(size=SIZES[0]) as pilot:
        greet(app)
        await pilot.press("down", "down", "enter")
        assert "journalctl --since yesterday -o short-iso-precise > NAME.log " in screen_text(app), "on one line"
        await pilot.press("escape", "down", "down", "enter")
        app.screen.query_one("#line").value = str(NODE_DIES)
        await pilot.press("enter")
        await pilot.pause()
        assert "what happened" in screen_text(app)
        await pilot.press("escape")
        assert app.query_one("#ring").region.area, "and few things, large"


async def test_later_starts_begin_at_the_doors_and_go_on():
    app = cockpit_at("held")
    home = app.main_menu.home_session = app.session
    async with app.run_test(size=SIZES[0]) as pilot:
        greet(app)
        await pilot.press("down", "enter", "right", "W", "L")
        assert "anything can be left out" in app.notice, "only where it is the task"
        assert isinstance(app.screen, MenuDialog)
        await pilot.press("end")
        assert "3 a.m." in screen_text(app)
        await pilot.press("home")
        await pilot.press("down", "enter")  # play
        assert app.lesson.run is None
        assert app.session is home
        await pilot.press("L", "down", "r")  # or a new one
        assert app.session is not home
        app.playback.boot_job = coming_up = iter([])
        greet(app)
        assert app.playback.boot_job is coming_up, "a cluster comes up behind the doors"
        await pilot.pause()
        assert isinstance(app.screen, MenuDialog)
        await pilot.press("enter")
        assert app.lesson.run.step_counter[0] == 2
        await pilot.press("L", "r")
        assert app.lesson.run.step_counter[0] == 1
        assert not app.query_one("#stages").region.area
        app.lesson.start(app.main_menu.lessons["lost-packet"])
        await pilot.pause()
        assert app.query_one("#large-stages").region.area, "each lesson has its own screen"


def test_what_somebody_new_breaks_is_a_cluster_as_it_is():
    scenario = make_default_scenario()
    assert (scenario.host_model, scenario.ha.nodes) == (HostModel.MEASURED, (1, 2, 3))


@pytest.mark.parametrize("key", ["q", "ctrl+c", "ctrl+q"])
async def test_the_first_thing_on_the_screen_is_left_as_programs_are(key):
    app = cockpit_at("held")
    ProgressStore().save(LessonRun.open(app.main_menu.lessons["domino"]))
    async with app.run_test(size=SIZES[0]) as pilot:
        greet(app)
        await pilot.pause()
        assert "esc play · q quit" in screen_text(app)
        await pilot.press(key)
        assert app._exit


async def test_settings_can_decline_the_welcome():
    app = cockpit_at("held", settings=Settings(tour=False))
    async with app.run_test() as pilot:
        greet(app)
        await pilot.pause()
        assert app.lesson.run is None and len(app.screen_stack) == 1


async def test_stories_and_files_open(tmp_path):
    app = cockpit_at("held")
    async with app.run_test(size=SIZES[0]) as pilot:
        await pilot.press("L", "s")
        await pilot.press("enter")
        assert isinstance(app.session, Simulation)
        assert app.session.scenario.title == load_scenario(list_demo_paths()[0])[0].title
        app.playback.parse_target("+60s")()
        assert app.session.cursor_time_ns == 5 * SECOND, "a story waits where something is done"
        assert "waits here" in app.notice
        assert "Somebody: hang the disk of C" in screen_text(app), "it was not the listener"
        app.playback.parse_target("+60s")()
        assert app.session.cursor_time_ns // SECOND == 7, "and where somebody stands still"
        await pilot.press("L", "m")
        assert isinstance(app.screen, PromptDialog)
        await pilot.press("x", "enter")
        assert isinstance(app.screen, PromptDialog), "what cannot be opened stays to be mended"
        app.post_message(events.Paste((POSTS / "two-sides.txt").read_text(encoding="utf-8")))
        await pilot.pause()
        assert "gamma is cut off" in screen_text(app), "a whole post can be pasted"
        await pilot.press("escape")
        with pytest.raises(ValueError, match="No such file"):
            app.main_menu.open_file(str(tmp_path / "none.pcap"))
        conf = tmp_path / "corosync.conf"
        conf.write_text("totem {")
        with pytest.raises(ValueError, match="corosync"):
            app.main_menu.open_file(str(conf))
        log = tmp_path / "last night.log"
        log.write_text(
            "Apr 12 02:14:09 alpha corosync[14]:   [TOTEM ] " + catalog.TOKEN_LOST[0].replace("{}", "9000") + "\n"
        )
        app.main_menu.open_file(str(log))  # the name has a blank, and needs no marks
        assert detect_recording_source(app.session.timeline) == "log"
        assert app.session.cursor.state.run.timeouts_ms["token"] == 9000, "as the log has it"
        app.main_menu.open_file(str(NODE_DIES))
        await pilot.pause()
        assert "node 3 dropped out of the cluster" in screen_text(app), "what happened is told first, in lines that fit"
        await pilot.press("escape")
        assert len(app.session.cursor.state.nodes) == 3, "whose id no line tells is one of those that are named"
        capture = str(DATA / "delay-kill-pve1.pcap.gz")
        with pytest.raises(ValueError, match="no line of these logs"):  # several are one recording
            app.main_menu.open_file(f"{capture} '{log}'")
        app.main_menu.open_file(capture)


async def test_what_somebody_did_is_offered_again_and_goes_on():
    app = cockpit_on(branched())
    app.start_autosave(app.session)
    async with app.run_test(size=SIZES[0]) as pilot:
        app.interventions.apply(CutPower(node=3))
        await pilot.press("L", "down", "enter")  # another cluster
        assert not app.session.world.applied
        greet(app)
        await pilot.pause()
        assert "cut the power of C" in screen_text(app), "no question that was answered long ago"
        await pilot.press("enter")
        assert app.session.world.applied[-1].intervention.text == "cut the power of node 3"


async def test_of_ones_own_cluster_it_is_asked_whether_guests_are_under_ha(tmp_path):
    conf = tmp_path / "corosync.conf"
    conf.write_text(build_conf(2, "ffsplit"))
    app = cockpit_at("held")
    async with app.run_test(size=SIZES[1]) as pilot:
        app.main_menu.prompt_for_files(app.refresh_panels)
        await pilot.pause()
        app.screen.query_one(Input).value = f"{tmp_path}/coro*.conf"
        await pilot.press("enter")
        await pilot.pause()
        assert app.session.world.has_ha
        await pilot.press("n")
        assert not app.session.world.has_ha
        assert "quorum device votes for A B" in screen_text(app)
        assert "Pull a plug: x" in screen_text(app) and "One link only" in screen_text(app), "what next, what is risky"
        in_sight = [app.query_one("#tabs").region.area]
        for _ in range(2):
            await pilot.press("z")
            in_sight.append(app.query_one("#tabs").region.area)
        assert [bool(area) for area in in_sight] == [False, True, False], "few things, everything, the same few again"
        await pilot.press("x", "X", "enter")
        assert "You: let the switch fail" in screen_text(app) and "All is well" not in screen_text(app)
        await pilot.press("u")
        for deed in (SetQdevicePower(), CutPower(node=2)):
            app.session.intervene(deed)
        app.session.advance(30 * SECOND)
        await pilot.press("x", "a", "e", "enter")
        assert "expects the vote of the quorum device, too" in str(app.screen.query_one("#mistake").render())
