"""A saved session is made again behind a bar, on a screen that is already there."""

from __future__ import annotations

from functools import partial

import msgspec
import pytest

from totemviz.errors import UserError
from totemviz.session.serialize import prepare_session, serialize_session
from totemviz.sim.scenario import SavedBranch, SavedSession, Scenario, build_cluster_conf
from totemviz.tui.app import TotemvizApp
from totemviz.tui.screens import dialogs
from totemviz.tui.screens.dialogs import ProgressDialog, PromptDialog
from totemviz.units import SECOND, Duration


def opened(kept: SavedSession) -> TotemvizApp:
    scenario = Scenario(session=kept)
    session, work = prepare_session(scenario, build_cluster_conf(scenario), "test")
    app = TotemvizApp(session)
    app.startup_action = partial(app.playback.restore_saved_session, work)
    return app


async def test_a_run_without_end_can_be_stopped(monkeypatch):
    monkeypatch.setattr(dialogs, "PROGRESS_DELAY_S", 0.01)
    app = opened(SavedSession(branches=(SavedBranch(until=Duration(8000 * 3600 * SECOND)),)))
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        await pilot.pause(0.3)
        assert isinstance(app.screen, ProgressDialog)
        await pilot.press("escape")
        assert app.notice.startswith("Stopped")
        assert 0 < app.session.cursor.state.time_ns < 8000 * 3600 * SECOND


async def test_what_does_not_fit_together_ends_in_its_line():
    app = opened(SavedSession(current="elsewhere", branches=(SavedBranch(until=Duration(SECOND)),)))
    async with app.run_test(size=(80, 24)) as pilot:
        while app.load_error is None:
            await pilot.pause(0.02)
    assert isinstance(app.load_error, UserError)
    assert "elsewhere" in str(app.load_error)


async def test_who_shares_his_own_conf_is_asked_first():
    scenario = Scenario()
    conf = msgspec.structs.replace(build_cluster_conf(scenario), path="/etc/pve/corosync.conf")
    session, _ = prepare_session(scenario, conf, "test")
    session.warm_up()
    app = TotemvizApp(session)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("s")
        assert isinstance(app.screen, PromptDialog)
        assert not app.clipboard
        await pilot.press("escape")
        assert app.notice == "Nothing is shared."
        await pilot.press("s", "y", "e", "s", "enter")
        assert app.clipboard.startswith("totemviz1.")
    assert serialize_session(session).cluster.conf_text


@pytest.fixture(autouse=True)
def patience():
    """Here the bar is what is tested."""
