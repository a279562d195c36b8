"""Long waits between two steps: the speed in the header, and the key that skips them."""

import re
from collections.abc import Callable

import pytest

from tests.tui.harness import User, drive, open_sandbox
from tests.tui.lesson_player import open_lesson
from tests.tui.stepping import HANG, act, open_example
from tests.tui.talk_user import open_short_talk
from totemviz.tui.app import TotemvizApp
from totemviz.tui.workspace import playback
from totemviz.tui.workspace.playback import Motion
from totemviz.units import SECOND

FRAME_S = 0.125


@pytest.fixture(autouse=True)
def manual_frames(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(playback, "FRAMES_PER_SECOND", 1 / 3600)


async def press(user: User, key: str) -> None:
    user.send_keys(key)
    await user.wait_for_input()


@pytest.mark.slow
@pytest.mark.parametrize("key", ["right", "space"])
async def test_header_shows_the_speed_of_a_wait(key: str) -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await act(user, HANG)
        session, player = user.workspace.session, user.workspace.playback
        for _ in range(3):  # After these steps, the long wait for the watchdog begins.
            user.workspace.stepper.forward()
        real_s = 0.0
        player._now_s = lambda: real_s
        await press(user, key)
        times_ns = []
        for _ in range(10):
            real_s += FRAME_S
            player.play_frame()
            times_ns.append(session.cursor_time_ns)
        await user.wait_until(lambda: user.simulator.render_context.now_ns == session.cursor_time_ns)
        intervals = playback.SPEED_SAMPLE_COUNT - 1
        speed = (times_ns[-1] - times_ns[-1 - intervals]) / SECOND / (intervals * FRAME_S)
        (shown,) = re.findall(r"▶ ([\d.]+)×", user.lines[0])
        assert speed > 2 and float(shown) == pytest.approx(speed, rel=0.05)
        assert ("skip" in user.text) == (key == "right")
        player.pause()


async def cut_power(user: User) -> None:
    await user.press("x", "enter")


async def cut_power_in_lesson(user: User) -> None:
    await user.press("x", "w")


async def do_nothing(user: User) -> None:
    pass


@pytest.mark.slow
@pytest.mark.parametrize(
    ("open_app", "prepare"),
    [
        (open_sandbox, cut_power),
        (open_short_talk, cut_power),
        (lambda: open_lesson("dead-node"), cut_power_in_lesson),
        (lambda: open_example("hung-disk"), do_nothing),
    ],
    ids=["sandbox", "talk", "lesson", "recording"],
)
async def test_skipping_a_wait_ends_where_waiting_does(
    open_app: Callable[[], TotemvizApp], prepare, monkeypatch, tmp_path
) -> None:
    async def list_stops(*, skips: bool) -> list[object]:
        monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path / str(skips)))  # A lesson would resume otherwise.
        stops = []
        wait_count = 0
        async with drive(open_app(), (80, 24)) as user:
            await prepare(user)
            player = user.workspace.playback
            player._now_s = lambda: 0.0  # No frame runs out of time.
            for _ in range(5):
                await press(user, "right")
                wait_count += player.motion is Motion.WAITING
                if skips and player.is_moving:
                    player.play_frame()
                if skips and player.is_moving:
                    await press(user, "right")
                    assert not player.is_moving
                while player.is_moving:
                    player.play_frame()
                await user.settle()
                stops.append((user.workspace.session.moment, user.lines))
        assert wait_count
        return stops

    assert await list_stops(skips=True) == await list_stops(skips=False)
