"""Runs the app without a terminal, and records its screen as an SVG image.

Example:
    async with record_app(restore_session(*load_scenario(path)), size=(100, 30)) as recorder:
        recorder.replay(events)
        svg = recorder.render("A write travels to all nodes")
"""

import os
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from tempfile import TemporaryDirectory
from unittest.mock import patch

from totemviz.events.timeline import Timeline
from totemviz.jobs import run_job
from totemviz.session.pictures import choose_opening_picture
from totemviz.session.session import Session
from totemviz.session.talk import Look
from totemviz.tui.app import TotemvizApp
from totemviz.tui.files.frame_capture import FINAL_DURATION_S, capture_keyframes_job, capture_screen, choose_keyframes
from totemviz.tui.headless.idle_wait import wait_until_settled
from totemviz.tui.settings import Settings
from totemviz.tui.talk.slides import Slides, render_slides_job
from totemviz.views.names import PAGES_BY_NAME, Page
from totemviz.views.svg.renderer import Frame, render_svg


class ScreenRecorder:
    """Operates an app that runs without a terminal, and collects screenshots as the frames of an SVG image.

    Use `record_app` to get an instance. Each coroutine returns when the screen is up to date.

    Attributes:
        app: The running app. After changing its session directly, call `refresh`.
        frames: The frames so far.
    """

    def __init__(self, app: TotemvizApp) -> None:
        self.app = app
        self.frames: list[Frame] = []

    async def refresh(self) -> None:
        """Redraw the screen, without adding a frame."""
        self.app.workspace.refresh()
        await wait_until_settled(self.app)

    def replay(self, events: range) -> None:
        """Add up to `MAX_FRAMES` frames that show the existing events with the IDs in `events`.

        Each step gets one frame. The cursor is restored afterward.
        """
        screen = self.app.simulator
        workspace = self.app.workspace
        keyframes = choose_keyframes(workspace.stepper, events)
        self.frames += run_job(capture_keyframes_job(screen, keyframes))

    def render(self, title: str, *, still_index: int = -1) -> str:
        """Return the frames as an animated SVG image that pauses at its end, or the current screen if there are none.

        Args:
            title: The description for screen readers.
            still_index: The index of the frame to show in viewers that don't animate.
        """
        *frames, last = self.frames or [Frame(capture_screen(self.app.screen))]
        frames.append(last._replace(duration_s=max(last.duration_s, FINAL_DURATION_S)))
        return render_svg(frames, title, still_index=still_index, theme=self.app.ansi_theme)


@asynccontextmanager
async def record_app(
    session: Session | None, size: tuple[int, int] = (100, 30), settings: Settings | None = None
) -> AsyncIterator[ScreenRecorder]:
    """Return an async context manager that runs the app without a terminal, and provides a recorder for its screen.

    The user's settings, lesson progress, and autosaves are neither read nor changed.

    Args:
        session: The session to open, or None for the start screen.
        size: The (columns, rows) of the screen.
        settings: The settings, or None for the defaults.
    """
    with (
        TemporaryDirectory(prefix="totemviz-") as directory,
        patch.dict(os.environ, TOTEMVIZ_STATE_DIR=directory, TOTEMVIZ_CONFIG=f"{directory}/config.toml"),
    ):
        app = TotemvizApp(session, settings, start_screen=session is None)
        app.animation_level = "none"
        async with app.run_test(size=size):
            await wait_until_settled(app)
            yield ScreenRecorder(app)


async def record_slides(
    session: Session, page_url: str = "", on_progress: Callable[[float], object] = lambda _: None
) -> Slides:
    """Return the slides of a session that isn't open in an app. For `page_url`, see `render_slides_job`."""
    look = Look(PAGES_BY_NAME.get(session.panel, Page.CLUSTER), choose_opening_picture(session))
    async with record_app(Session(Timeline())):
        return run_job(render_slides_job(session, look, page_url), on_progress)
