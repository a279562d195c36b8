"""Slow terminals aren't flooded with frames, and terminals with 256 colors keep the hues."""

from types import SimpleNamespace

import pytest
from rich.segment import Segment
from rich.style import Style
from textual import events
from textual.color import Color

from tests.tui.harness import drive
from tests.tui.sessions import started
from tests.untrusted_input.pty_process import PtyProcess
from totemviz.tui.app import TotemvizApp
from totemviz.tui.terminal import frame_throttle
from totemviz.tui.terminal.line_filters import NearestColorFilter


async def test_next_frame_waits_until_the_terminal_has_displayed_the_last(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(frame_throttle, "REPLY_TIMEOUT_S", 3600.0)
    output: list[str] = []
    async with drive(TotemvizApp(started())) as user:
        monkeypatch.setattr(TotemvizApp, "is_headless", False)
        monkeypatch.setattr(user.app, "terminal", SimpleNamespace(write=output.append))

        async def is_step_drawn() -> bool:
            previous = user.simulator.render_context
            await user.press("right")
            return user.simulator.render_context is not previous

        async def acknowledge() -> None:
            user.app.post_message(events.CursorPosition(0, 0))
            await user.settle()

        assert await is_step_drawn()
        assert await is_step_drawn(), "a terminal that has never replied gets every frame"
        assert frame_throttle.CURSOR_POSITION_REQUEST in output
        await acknowledge()
        assert await is_step_drawn()
        assert not await is_step_drawn()
        assert not await is_step_drawn()
        skipped = user.simulator.render_context
        await acknowledge()
        assert user.simulator.render_context is not skipped


@pytest.mark.slow
async def test_frame_is_acknowledged_although_a_menu_closes_before_it_is_painted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(frame_throttle, "REPLY_TIMEOUT_S", 3600.0)
    output: list[str] = []
    async with drive(TotemvizApp(started())) as user:
        await user.click_text("pve3")
        monkeypatch.setattr(TotemvizApp, "is_headless", False)
        monkeypatch.setattr(user.app, "terminal", SimpleNamespace(write=output.append))
        user.app.throttle.handle_ack()
        monkeypatch.setattr(user.app.screen, "_invoke_later", lambda *_: None)  # The menu is never painted again.
        user.simulator.redraw()
        await user.press("enter")
        await user.wait_until(lambda: output)
        assert output == [frame_throttle.CURSOR_POSITION_REQUEST]


def test_last_frame_is_drawn_although_a_reply_is_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    now_s = 100.0
    timers = []
    after_refresh = []
    frames = []
    monkeypatch.setattr(frame_throttle, "time", SimpleNamespace(monotonic=lambda: now_s))
    monkeypatch.setattr(
        frame_throttle, "call_after_delay", lambda _, delay_s, call: timers.append((now_s + delay_s, call))
    )
    app = SimpleNamespace(is_headless=False, call_after_refresh=after_refresh.append)
    throttle = frame_throttle.FrameThrottle(app, lambda _: None)
    throttle.handle_ack()
    throttle.draw_when_ready(lambda: frames.append("first"))
    throttle.draw_when_ready(lambda: frames.append("last"))
    now_s += 1  # The request is sent late, so the first timer expires before the request does.
    after_refresh.pop()()
    while timers:
        now_s, call = timers.pop()
        call()
    assert frames == ["first", "last"]


@pytest.mark.needs("unix")
def test_burst_of_keys_on_a_real_terminal_is_handled_in_order() -> None:
    """The app has a different life cycle outside of Textual's test mode."""
    with PtyProcess(env={"TOTEMVIZ_TOUR": "true"}) as terminal:
        terminal.wait_until_shown("Step through the token")
        terminal.press("\x10sandbox\r\x10theme\r\r\rxisolate c\r")
        terminal.wait_until_shown("Action: ")
        assert terminal.quit() == 0


def test_dark_amber_tint_does_not_become_red_in_256_colors() -> None:
    style = Style(color="#ffb454", bgcolor="#3d3228", bold=True)
    (segment,) = NearestColorFilter().apply([Segment("token", style)], Color(0, 0, 0))
    assert segment.style == Style(color="color(215)", bgcolor="color(236)", bold=True)
