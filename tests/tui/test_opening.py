"""A saved session is made again behind a bar, on a screen that is already there."""

from __future__ import annotations

from functools import partial

import msgspec
import pytest

from totemviz.errors import UserError
from totemviz.session.serialize import saved_session, unopened
from totemviz.sim.scenario import SavedBranch, SavedSession, Scenario, cluster_conf
from totemviz.tui.app import Cockpit
from totemviz.tui.screens import dialogs
from totemviz.tui.screens.dialogs import Ask, Progress
from totemviz.units import SECOND, Duration


def opened(kept: SavedSession) -> Cockpit:
    scenario = Scenario(session=kept)
    session, work = unopened(scenario, cluster_conf(scenario), "test")
    app = Cockpit(session)
    app.begins = partial(app.travel.open_saved, work)
    return app


async def test_a_run_without_end_can_be_stopped(monkeypatch):
    monkeypatch.setattr(dialogs, "AT_ONCE_S", 0.01)
    app = opened(SavedSession(branches=(SavedBranch(until=Duration(8000 * 3600 * SECOND)),)))
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        await pilot.pause(0.3)
        assert isinstance(app.screen, Progress)
        await pilot.press("escape")
        assert app.notice.startswith("Stopped")
        assert 0 < app.session.cursor.view.time_ns < 8000 * 3600 * SECOND


async def test_what_does_not_fit_together_ends_in_its_line():
    app = opened(SavedSession(current="elsewhere", branches=(SavedBranch(until=Duration(SECOND)),)))
    async with app.run_test(size=(80, 24)) as pilot:
        while app.refused is None:
            await pilot.pause(0.02)
    assert isinstance(app.refused, UserError)
    assert "elsewhere" in str(app.refused)


async def test_who_shares_his_own_conf_is_asked_first():
    scenario = Scenario()
    conf = msgspec.structs.replace(cluster_conf(scenario), path="/etc/pve/corosync.conf")
    session, _ = unopened(scenario, conf, "test")
    session.warm_up()
    app = Cockpit(session)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("s")
        assert isinstance(app.screen, Ask)
        assert not app.clipboard
        await pilot.press("escape")
        assert app.notice == "Nothing is shared."
        await pilot.press("s", "y", "e", "s", "enter")
        assert app.clipboard.startswith("totemviz1.")
    assert saved_session(session).cluster.conf_text


@pytest.fixture(autouse=True)
def patience():
    """Here the bar is what is tested."""
