"""A screen recorder that presses keys, for tests and for the pictures of the manual."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from textual.pilot import Pilot

from totemviz.activities.lessons.schema import Lesson
from totemviz.session.session import Session
from totemviz.tui.files.frame_capture import STEP_DURATION_S, capture_screen
from totemviz.tui.headless.idle_wait import wait_until_settled
from totemviz.tui.headless.recorder import ScreenRecorder, record_app
from totemviz.views.svg.renderer import Frame


class KeyRecorder(ScreenRecorder):
    """A recorder that can also press keys and capture single frames."""

    def capture(self, duration_s: float = STEP_DURATION_S) -> None:
        """Add the current screen as a frame that the animation shows for `duration_s` seconds."""
        self.frames.append(Frame(capture_screen(self.app.screen), duration_s))

    async def press(self, *keys: str) -> None:
        """Press keys, given as characters or Textual key names, without adding a frame."""
        for key in keys:
            await Pilot(self.app).press(key)
            await wait_until_settled(self.app)

    async def step(self, key: str = "right", count: int = 1, duration_s: float = STEP_DURATION_S) -> None:
        """Press a key `count` times, and after each press add a frame that is shown for `duration_s` seconds."""
        for _ in range(count):
            await self.press(key)
            self.capture(duration_s)


@asynccontextmanager
async def record_keys(source: Session | Lesson | None, size: tuple[int, int] = (100, 30)) -> AsyncIterator[KeyRecorder]:
    """Like `record_app`, but provide a `KeyRecorder`, and also accept a lesson."""
    async with record_app(None if isinstance(source, Lesson) else source, size) as recorder:
        app = recorder.app
        if isinstance(source, Lesson):
            app.call_later(app.simulator.lessons.start, source)
            await wait_until_settled(app)
        yield KeyRecorder(app)
