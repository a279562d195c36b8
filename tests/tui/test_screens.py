"""Snapshots of the whole screen. To accept a change, run `pytest tests/tui --snapshot-update` and read the diff."""

from itertools import count
from time import monotonic
from types import SimpleNamespace

import pytest
from syrupy.assertion import SnapshotAssertion
from textual import timer

from tests.tiers import mark_all_but
from tests.tui.harness import drive
from tests.tui.lesson_player import open_lesson
from tests.tui.sessions import started
from tests.tui.snapshots import matches
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.session.stepper import Stepper
from totemviz.sim.interventions import WriteFile
from totemviz.tui import start_screen as start
from totemviz.tui.app import TotemvizApp
from totemviz.tui.settings import Settings
from totemviz.tui.terminal.delayed_call import call_after_delay

SIZES = [(45, 30), (80, 24), (120, 40), (200, 60)]
ALL_SIZES = pytest.mark.parametrize("size", SIZES, ids="{0[0]}x{0[1]}".format)


@pytest.mark.slow
@ALL_SIZES
async def test_start(size: tuple[int, int], snapshot: SnapshotAssertion) -> None:
    async with drive(TotemvizApp(start_screen=True), size) as user:
        await user.wait_until(lambda: "pve1" in user.text)
        await user.settle()
        assert matches(user, snapshot, "menu"), user.text


@pytest.mark.slow
async def test_start_picture_appears_although_the_process_is_held_up(monkeypatch: pytest.MonkeyPatch) -> None:
    lags_s = count(step=0.003)  # Each reading of the clock takes longer than the pause between two slices of work.
    monkeypatch.setattr(timer, "_time", SimpleNamespace(get_time=lambda: monotonic() + min(next(lags_s), 1)))
    start._get_shared_runner.cache_clear()
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.wait_until(lambda: "pve1" in user.text)
        assert "pve1" in user.text


@pytest.mark.slow
async def test_delayed_call_happens_once_although_the_process_is_held_up(monkeypatch: pytest.MonkeyPatch) -> None:
    calls: list[str] = []
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        # The first two intervals are almost over when a Textual timer checks them, so it wouldn't wait at all.
        lags_s = iter([0, 0.0019, 0.0019, 0.0039, 0.0039])
        start_s = monotonic()
        clock = SimpleNamespace(get_time=lambda: start_s + next(lags_s, monotonic() - start_s))
        monkeypatch.setattr(timer, "_time", clock)
        call_after_delay(user.app.screen, 0.002, lambda: calls.append("call"))
        await user.wait_until(lambda: bool(calls))
        await user.pilot.pause(0.05)  # A second call would follow within a few intervals.
        assert calls == ["call"]


@pytest.mark.parametrize("size", mark_all_but([(80, 24)], SIZES, pytest.mark.slow), ids="{0[0]}x{0[1]}".format)
async def test_simulator(size: tuple[int, int], snapshot: SnapshotAssertion) -> None:
    session = started()
    session.intervene(WriteFile(node=1))
    while not any(packet.kind == "mcast" for packet in session.cursor.state.packets_in_flight.values()):
        Stepper(session, PICTURE_LAYERS[Picture.RACK]).forward()
    changed = []
    async with drive(TotemvizApp(session), size) as user:
        for name, keys in {"cluster": "1", "sequence": "3", "details": "4", "faults": "xx", "help": "?"}.items():
            await user.press(*keys)
            if not matches(user, snapshot, name):
                changed.append(user.text)
            await user.press(*["escape"] * (len(user.app.screen_stack) - 1), "1")
    assert not changed, "\n".join(changed)


@pytest.mark.slow
@ALL_SIZES
async def test_lesson(size: tuple[int, int], snapshot: SnapshotAssertion) -> None:
    async with drive(open_lesson("four-stages"), size) as user:
        await user.press("m", "right")
        assert matches(user, snapshot, "task"), user.text


@pytest.mark.slow
@pytest.mark.parametrize(("theme", "no_color"), [("totemviz-light", ""), ("totemviz-dark", "1")])
async def test_current_view_and_menu_item_stand_out(theme: str, no_color: str, monkeypatch: pytest.MonkeyPatch) -> None:
    if no_color:
        monkeypatch.setenv("NO_COLOR", no_color)
    async with drive(TotemvizApp(started(), Settings(theme=theme))) as user:

        def get_brightness(text: str) -> int:
            style = user.app.screen.get_style_at(*user.find(text))
            return sum((style.color if style.reverse else style.bgcolor).get_truecolor())

        assert user.simulator.palette.flat == bool(no_color)
        assert abs(get_brightness("Cluster") - get_brightness(" 4 ")) > 400
        await user.press("x", "x")
        assert abs(get_brightness("Kill corosync") - get_brightness("Start C again")) > 400


@pytest.mark.slow
async def test_margins_of_the_start_screen_obey_no_color(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    async with drive(TotemvizApp(start_screen=True), (200, 60)) as user:
        for corner in (0, 0), (199, 0), (0, 30):
            assert len(set(user.app.screen.get_style_at(*corner).bgcolor.get_truecolor())) == 1
