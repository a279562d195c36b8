"""Branches, stops, undo, what if not, what is in flight, going anywhere: each by its keys, on a real cluster."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable

import pytest
from textual.widgets import Input

from tests.tui.conftest import branched, cockpit_at, cockpit_on, warm
from tests.tui.picture import screen_text
from tests.tui.test_keys import SIZE, words
from totemviz.session.serialize import load_share_string, restore_session
from totemviz.session.session import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutLinks, KillProcess, PauseProcess, StartNode
from totemviz.sim.scenario import Scenario, build_cluster_conf, load_scenario
from totemviz.trace import events as ev
from totemviz.tui.controllers import playback
from totemviz.tui.screens.dialogs import MenuDialog, PromptDialog, TextDialog
from totemviz.tui.screens.fault_menu import ALL_FAULTS, FaultMenu
from totemviz.units import SECOND as S
from totemviz.units import Duration


async def press(pilot, *keys: str) -> None:
    """Keys, each when the screen of the one before is there."""
    for key in keys:
        await pilot.press(key)


async def until(pilot, happened: Callable[[], object]) -> None:
    """Wait for it, ten seconds at most."""
    for _ in range(500):
        if happened():
            break
        await pilot.pause(0.02)
    assert happened()
    await pilot.pause()


async def opens(pilot, app, kind) -> None:
    """Wait for a dialog."""
    await until(pilot, lambda: isinstance(app.screen, kind))


async def click(pilot, panel, hit, button: int = 1) -> None:
    """Click the first cell of a part of a drawing."""
    inner = panel.content_region.offset - panel.region.offset
    await pilot.click(panel, offset=(inner.x + hit.x, inner.y + hit.y), button=button)


async def type_line(pilot, app, text: str) -> None:
    await pilot.pause()
    app.screen.query_one(Input).value = text
    await press(pilot, "enter")


def shown(app) -> str:
    """The text of the table on top."""
    assert isinstance(app.screen, TextDialog)
    return "\n".join(app.screen._lines)


async def test_the_past_opens_a_branch_and_the_tree_leads_back():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        app.session.advance(2 * S)
        app.session.rewind(S)
        await press(pilot, "x")
        await press(pilot, "k")
        assert "On a branch of its own: “kill corosync and pmxcfs on A”" in app.notice
        assert len(app.session.branches) == 2
        await press(pilot, "B")
        assert isinstance(app.screen, MenuDialog)
        texts = [text for _, text in app.screen._options]
        assert texts[0].startswith("○ main") and texts[1].startswith("└─ ● kill")
        await press(pilot, "up", "enter")
        assert app.session.branch_tree.current.name == "main"
        assert "main" in app.notice
        await press(pilot, "B", "down", "d")
        assert [branch.name for branch in app.session.branches] == ["main"]
        await opens(pilot, app, MenuDialog)
        await press(pilot, "d")
        assert "on screen" in app.notice


async def test_undo_redo_and_the_other_model():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        await press(pilot, "u")
        assert app.notice == "You have done nothing here that could be taken back."
        app.interventions.apply(KillProcess(node=2))
        app.session.advance(S)
        await press(pilot, "u")
        assert app.notice == "Undone: kill corosync and pmxcfs on B. Shift+U takes that back."
        assert not any(isinstance(e.body, ev.Intervened) for e in app.session.timeline)
        await press(pilot, "U")
        assert any(isinstance(e.body, ev.Intervened) for e in app.session.timeline)
        before, branches = app.session.cursor_time_ns, len(app.session.branches)
        await press(pilot, "a")
        await opens(pilot, app, TextDialog)  # what was done, in both models side by side
        await press(pilot, "escape")
        assert app.session.scenario.host_model is HostModel.ARTICLE
        assert app.session.cursor_time_ns == before
        await press(pilot, "a")
        assert app.session.scenario.host_model is HostModel.MEASURED
        assert len(app.session.branches) == branches + 1, "it leads back, and opens no third one"


async def test_what_if_not_leaves_the_first_cause_out_and_compares():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        await press(pilot, "W")
        assert app.notice.startswith("Nobody did that")
        app.interventions.apply(KillProcess(node=3))
        await press(pilot, "m")
        assert app.session.cursor.state.nodes[1].members == (1, 2) or app.session.cursor.state.nodes[2].members == (
            1,
            2,
        )
        asked_at = app.session.cursor.position
        await press(pilot, "W")
        text = shown(app)
        assert "the first event that differs:" in text
        assert "kill corosync and pmxcfs on C" in text
        assert "≠ longest time without a token" in text
        assert "≠ C " in text and "down" in text
        await press(pilot, "escape")
        assert app.notice.startswith("Now without “kill")
        assert app.session.cursor.state.nodes[1].members == (1, 2, 3)
        assert app.notice.endswith("Shift+U brings it back.")
        await press(pilot, "U")
        assert (app.session.branch_tree.current.name, app.session.cursor.position) == ("main", asked_at)


async def test_a_stop_is_made_and_holds_the_run():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        await press(pilot, "b", "n")
        await type_line(pilot, app, "node(9).state == GATHER")
        assert isinstance(app.screen, PromptDialog), "a mistake is explained and can be mended"
        await type_line(pilot, app, "node(B).state == GATHER")
        await opens(pilot, app, MenuDialog)
        assert app.screen._options[0][1] == "node(B).state == GATHER"
        await press(pilot, "escape")
        app.interventions.apply(KillProcess(node=3))
        await press(pilot, "m")
        assert app.notice == "Held: node(B).state == GATHER."
        assert app.session.cursor.state.nodes[2].state == "GATHER"
        await press(pilot, "b", "d")
        await opens(pilot, app, MenuDialog)
        await press(pilot, "escape")
        assert app.session.breakpoints == {}


async def test_going_anywhere():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        app.interventions.apply(KillProcess(node=2))
        app.session.rewind(S)
        for place in ("3", "+500ms", "-500ms"):
            time_ns = 3 * S if place == "3" else app.session.cursor_time_ns + int(place[:4]) * S // 1000
            await press(pilot, "g")
            await type_line(pilot, app, "")
            assert isinstance(app.screen, PromptDialog)
            await type_line(pilot, app, place)
            assert app.session.cursor_time_ns == time_ns
        await press(pilot, "g")
        await type_line(pilot, app, "#12")
        assert app.session.cursor.position == 11
        await press(pilot, "g")
        await type_line(pilot, app, "kill")
        assert "kill" in app.session.cursor.event.body.text


async def test_this_datagram_by_key_and_by_mouse():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        for _ in range(40):
            if [f.kind for f in app.session.cursor.state.packets_in_flight.values()] == ["orf_token"]:
                break
            await press(pilot, "full_stop")
        (flight,) = app.session.cursor.state.packets_in_flight.values()
        await press(pilot, "X")
        assert isinstance(app.screen, FaultMenu)
        await press(pilot, "d")
        dropped = app.session.timeline[-1].body
        assert isinstance(dropped, ev.DatagramDropped) and dropped.sent == flight.send_event_id
        assert app.session.cursor.state.token.status == "lost"
        await press(pilot, "X")
        assert "Nothing is between two nodes" in app.notice


async def test_the_token_in_flight_is_clicked():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        panel = app.main_screen.query_one("#ring")
        for _ in range(60):
            if app.session.cursor.state.token.status == "flying":
                break
            await press(pilot, "full_stop")
        (hit,) = [hit for hit in panel.drawing.regions if hit.kind == "flight"]
        await click(pilot, panel, hit)
        await opens(pilot, app, FaultMenu)
        await press(pilot, "c")
        assert [link.cut for link in app.session.world.network.links.values()].count(True) == 1


async def test_the_right_button_opens_the_menu_of_a_node():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        panel = app.main_screen.query_one("#nodes")
        hit = next(hit for hit in panel.drawing.regions if hit.kind == "node" and hit.value == 2)
        app.playback.toggle_play()
        await click(pilot, panel, hit, button=3)
        assert isinstance(app.screen, FaultMenu)
        assert app.screen.node == 2
        now_ns = app.session.cursor_time_ns
        app.playback._play_frame()
        assert app.session.cursor_time_ns == now_ns, "time stands behind a menu"


async def test_everything_is_shared_as_a_string_and_as_a_file(tmp_path):
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        app.interventions.apply(KillProcess(node=2))
        app.session.advance(S)
        await press(pilot, "s")
        await type_line(pilot, app, str(tmp_path / "kept.toml"))
        assert "Saved" in app.notice
        for again in (
            restore_session(*load_share_string(app.clipboard)),
            restore_session(*load_scenario(tmp_path / "kept.toml")),
        ):
            assert again.timeline.digest() == app.session.timeline.digest()
            assert again.cursor.position == app.session.cursor.position


async def test_a_recording_says_what_it_cannot():
    app = cockpit_at(40, "recording")
    async with app.run_test(size=SIZE) as pilot:
        for key in ("u", "U", "W", "B", "X", "x", "w", "a", "s"):
            app.notice = ""
            await press(pilot, key)
            assert "recording" in app.notice, key
        await press(pilot, "b", "n")
        await type_line(pilot, app, "membership_installed")
        await opens(pilot, app, MenuDialog)
        await press(pilot, "escape")
        assert app.session.breakpoints


def test_every_fault_has_a_letter_of_its_own():
    letters = [fault.key for fault in ALL_FAULTS]
    assert len(set(letters)) == len(letters)


@pytest.fixture
def slow_boot(monkeypatch):
    """A cockpit whose cluster comes up a millisecond a frame."""
    monkeypatch.setattr(playback, "BOOT_BUDGET_S", 0.0)
    app = cockpit_on(Simulation(Scenario(), build_cluster_conf(Scenario())))
    app.playback.boot_job = app.session.iter_warm_up()
    return app


async def test_the_cluster_comes_up_on_screen_as_it_does_without_one(slow_boot, monkeypatch):
    app, ready = slow_boot, warm().session
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        assert playback.BOOTING_NOTICE in words(app, "#headline")
        assert app.session.cursor_time_ns < ready.cursor_time_ns
        monkeypatch.setattr(playback, "BOOT_BUDGET_S", 10.0)
        await until(pilot, lambda: app.playback.boot_job is None)
        assert playback.BOOTING_NOTICE not in words(app, "#headline")
        assert app.session.timeline.digest() == ready.timeline.digest()
        assert (app.session.cursor.position, app.session.cursor_time_ns) == (
            ready.cursor.position,
            ready.cursor_time_ns,
        )


@pytest.mark.parametrize("key", ["full_stop", "space", "k"])
async def test_what_is_done_ends_the_boot(slow_boot, key):
    app = slow_boot
    async with app.run_test(size=SIZE) as pilot:
        await press(pilot, *(("x", "k") if key == "k" else (key,)))
        assert app.playback.boot_job is None
        await press(pilot, "comma")
        here = app.session.cursor.position
        await pilot.pause(0.05)
        assert app.session.cursor.position == here


async def test_networkx_is_never_loaded_before_the_first_frame(monkeypatch):
    """Its import takes as long as the cockpit's own. The first cut needs it."""
    app = warm()
    monkeypatch.delitem(sys.modules, "networkx", raising=False)
    async with app.run_test(size=SIZE) as pilot:
        await pilot.pause()
        assert "networkx" not in sys.modules
        await press(pilot, "x", "x")
        assert "networkx" in sys.modules


async def test_tabs_have_all_their_labels_after_a_shrink_and_nodes_one_name():
    """A node is A wherever somebody reads; `node 1` is how files and logs speak."""
    app = cockpit_on(branched())
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.resize_terminal(200, 60)
        assert app.main_screen.query_one("#nodes").region.height == 6, "with a frame, though time stands still"
        await pilot.resize_terminal(*SIZE)
        assert "1 space-time ─ 2 events ─ 3 log ─ 4 bytes ─ 5 code ─ 6 why ─ 7 files ─ 8 node" in screen_text(app)
        for deed in (
            PauseProcess(node=2, process="pmxcfs", duration=Duration(S)),
            CutLinks(nodes=(3,)),
            KillProcess(node=2),
        ):
            app.interventions.apply(deed)
        app.interventions.apply(StartNode(node=2))
        for key in "12678Bb":
            await pilot.press(key)
            assert not re.search(r"\bnode \d", screen_text(app)), key
            await pilot.press("escape")
