"""Tests that every key that the README names does what the README says."""

import re

import pytest

from tests.manual.pictures import start_sandbox
from tests.paths import ROOT
from tests.tui.harness import drive
from totemviz.examples.recordings import find_recording
from totemviz.model.steps.layers import Picture
from totemviz.protocols.totem.effects import RetransmitChecked
from totemviz.sim import interventions as do
from totemviz.tui.app import TotemvizApp
from totemviz.tui.help_screen import HelpDialog
from totemviz.tui.widgets.context_menu import ContextMenu
from totemviz.views.names import Page

SIZE = (80, 24)
MAX_STEPS = 20


def test_readme_names_only_the_keys_that_are_tested() -> None:
    text = (ROOT / "README.md").read_text(encoding="utf-8")
    keys = re.findall(r"`([^`\s]|[A-Z][\w+]+)`", text)
    assert set(keys) == {"m", "→", "d", "Enter", "←", "Space", "w", "x", "y", "?", "q", "c", "i"}


@pytest.mark.slow
async def test_message_is_queued_multicast_dropped_and_resent() -> None:
    async with drive(TotemvizApp(session := start_sandbox()), SIZE) as user:
        await user.press("m")
        assert sum(node.queue for node in user.workspace.state.sorted_nodes) == 1
        for key, stage in ("right", 1), ("right", 2), ("right", 3), ("right", 4), ("left", 3):
            await user.press(key)
            assert user.workspace.state.visit.stage == stage
        await user.press("d", "enter")
        for _ in range(MAX_STEPS):
            await user.press("right")
            body = session.cursor.event.body
            if isinstance(body, RetransmitChecked) and body.resent:
                return
        pytest.fail("The message wasn't resent.")


async def test_token_is_inspected_and_two_futures_are_compared() -> None:
    async with drive(TotemvizApp(start_sandbox()), SIZE) as user:
        assert "aru_addr" not in user.text
        await user.press("i")
        assert "aru_addr" in user.text
        for key in ("m", "right", "right", "right", "d", "enter", "c"):
            await user.press(key)
        await user.wait_until(lambda: user.simulator.page is Page.SEQUENCE)
        assert user.simulator.views.sequence.comparison.stops


@pytest.mark.slow
async def test_other_keys_of_the_sandbox() -> None:
    async with drive(TotemvizApp(session := start_sandbox()), SIZE) as user:
        await user.click_text("pve1")
        assert isinstance(user.app.screen, ContextMenu)

        start = session.cursor.position
        await user.press("escape", "space")
        await user.wait_until(lambda: session.cursor.position > start)
        await user.press("space")
        assert not user.workspace.playback.is_moving

        await user.press("w", "x", "enter")
        assert [type(each) for each in session.world.applied] == [do.WriteInPlace, do.CutPower]

        await user.press("y")
        assert user.simulator.page is Page.WHY

        await user.press("?")
        assert isinstance(user.app.screen, HelpDialog)
        await user.press("escape", "q")
    assert user.app.return_code == 0


@pytest.mark.slow
async def test_write_is_confirmed_before_it_is_on_disk() -> None:
    async with drive(TotemvizApp(start_sandbox()), SIZE) as user:
        await user.press("w")
        assert user.workspace.picture is Picture.RACK
        progress = []
        for _ in range(MAX_STEPS):
            await user.press("right")
            write = user.workspace.state.writes[1]
            is_confirmed = write.finished_ns >= 0 and not write.failed
            progress.append((is_confirmed, write.list_durable_nodes()))
            if write.list_durable_nodes():
                break
        assert progress[0] == (False, [])
        assert progress[-2:] == [(True, []), (True, [1, 2, 3])]


async def test_recording_is_compared_with_a_simulation() -> None:
    session = find_recording("corosync-paused").open_session()
    async with drive(TotemvizApp(on_start=lambda app: app.session_opener.open_session(session)), SIZE) as user:
        await user.press("c")
        await user.wait_until(user.simulator.comparison.update)
        runs = user.simulator.views.timeline.scene.runs
        assert [run.history.is_simulation for run in runs] == [False, True]


async def test_x_stalls_the_disk_of_the_live_screen() -> None:
    async with drive(TotemvizApp(on_start=lambda app: app.activities.open_stall()), SIZE) as user:
        await user.press("x")
        for cluster in user.app.screen.run.clusters:
            assert len(cluster.list_stalls()) == 1
