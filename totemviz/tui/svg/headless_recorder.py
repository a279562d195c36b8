"""Runs the app without a terminal, and records its screen as an SVG image.

Example:
    async with record(restore_session(*load_scenario(path)), size=(100, 30)) as recorder:
        await recorder.press("w", "enter")
        await recorder.step("right", count=12)
        svg = recorder.render("A write travels to all nodes")
"""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING
from unittest.mock import patch

from textual.pilot import Pilot

from totemviz.session.jobs import run_job
from totemviz.session.session import Session
from totemviz.tui.app import TotemvizApp
from totemviz.tui.idle_wait import wait_until_settled
from totemviz.tui.settings import Settings
from totemviz.tui.svg.frame_capture import (
    FINAL_DURATION_S,
    MAX_FRAMES,
    STEP_DURATION_S,
    capture_screen,
    choose_moments,
    record_moments_job,
)
from totemviz.tui.svg.renderer import Frame, render_svg

if TYPE_CHECKING:
    from totemviz.lessons.schema import Lesson


class Recorder:
    """Operates an app and collects frames. Each coroutine returns when the screen is up to date.

    Attributes:
        app: The running app. After changing its session directly, call `refresh`.
        frames: The frames so far.
    """

    def __init__(self, app: TotemvizApp, pilot: Pilot[None]) -> None:
        self.app = app
        self.frames: list[Frame] = []
        self._pilot = pilot

    def capture(self, duration_s: float = STEP_DURATION_S) -> None:
        """Add the current screen as a frame."""
        self.frames.append(Frame(capture_screen(self.app.screen), duration_s))

    async def refresh(self) -> None:
        """Redraw the screen, without adding a frame."""
        self.app.workspace.refresh()
        await wait_until_settled(self.app)

    async def press(self, *keys: str) -> None:
        """Press keys, given as characters or Textual key names, without adding a frame."""
        for key in keys:
            await self._pilot.press(key)
            await wait_until_settled(self.app)

    async def run_command(self, command_id: str) -> None:
        """Run a command from `commands.COMMANDS`, without adding a frame."""
        await self.app.run_command(command_id)
        await wait_until_settled(self.app)

    async def step(self, key: str = "right", count: int = 1, duration_s: float = STEP_DURATION_S) -> None:
        """Press a key `count` times, and add a frame after each press."""
        for _ in range(count):
            await self.press(key)
            self.capture(duration_s)

    async def play(self, duration_ns: int, frame_count: int = 1, duration_s: float = STEP_DURATION_S) -> None:
        """Advance by `duration_ns` of virtual time in equal parts, and add a frame after each part."""
        for _ in range(frame_count):
            self.app.workspace.session.advance(duration_ns // frame_count)
            self.app.workspace.show_notice("")
            await wait_until_settled(self.app)
            self.capture(duration_s)

    def replay(self, events: range, max_frames: int = MAX_FRAMES) -> None:
        """Add frames for a range of existing event IDs: one for each step if it is short, or else a time lapse."""
        screen, session = self.app.simulator, self.app.workspace.session
        moments = choose_moments(session.timeline, events, max_frames)
        self.frames += run_job(record_moments_job(screen, session, moments, screen.redraw_now))

    def render(self, title: str, *, still_index: int = -1) -> str:
        """Return the frames as an SVG image that pauses at its end. Without frames, it shows the current screen.

        `still_index` selects the frame for viewers that don't animate.
        """
        *frames, last = self.frames or [Frame(capture_screen(self.app.screen))]
        frames.append(last._replace(duration_s=max(last.duration_s, FINAL_DURATION_S)))
        return render_svg(frames, title, still_index=still_index, theme=self.app.ansi_theme)


@asynccontextmanager
async def record(
    source: Session | Lesson | None, size: tuple[int, int] = (100, 30), settings: Settings | None = None
) -> AsyncIterator[Recorder]:
    """Open a session, a lesson, or the start screen (None) at a size in cells, and yield a recorder for it.

    The user's lesson progress and autosaves are neither read nor changed.
    """
    with TemporaryDirectory(prefix="totemviz-") as directory, patch.dict(os.environ, TOTEMVIZ_STATE_DIR=directory):
        if source is None or isinstance(source, Session):
            app = TotemvizApp(source, settings, start_screen=source is None)
        else:
            app = TotemvizApp(None, settings, on_start=lambda app: app.simulator.lessons.start(source))
        app.animation_level = "none"
        async with app.run_test(size=size) as pilot:
            await wait_until_settled(app)
            yield Recorder(app, pilot)
