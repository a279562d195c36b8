"""A simulated user who operates the app and reads its screen. No method depends on timing."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from rich.cells import cell_len
from textual import events
from textual.geometry import Size
from textual.keys import _character_to_key, key_to_character
from textual.pilot import Pilot

from tests.tui.sessions import started
from totemviz.sim.scenario import make_default_scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.headless.idle_wait import wait_until_settled
from totemviz.tui.terminal.input_queue import flush_messages
from totemviz.tui.widgets.messages import CommandRequested

TIMEOUT_S = 120
"""The time after which a wait counts as a hang. A passing test never waits for it."""


class User:
    """Sends input through the same path as a terminal does. Each method returns when the app has settled."""

    def __init__(self, app: TotemvizApp, pilot: Pilot[None]) -> None:
        self.app = app
        self.pilot = pilot
        self.workspace = app.workspace
        self.simulator = app.simulator

    @property
    def lines(self) -> list[str]:
        """The text of the top screen, including what shows through a dialog's backdrop."""
        with self.app._context():
            return [strip.text.rstrip() for strip in self.app.screen._compositor.render_strips()]

    @property
    def text(self) -> str:
        return "\n".join(self.lines)

    async def wait_until(self, condition: Callable[[], object]) -> None:
        """Wait until a condition is true, or until the app has exited."""
        async with asyncio.timeout(TIMEOUT_S):
            while self.app.is_running and not self.app._exit and not condition():
                await asyncio.sleep(0.002)

    async def _flush_app(self) -> None:
        flush = asyncio.ensure_future(flush_messages(self.app))
        await asyncio.wait([flush, self.app.task], return_when=asyncio.FIRST_COMPLETED)
        flush.cancel()

    async def wait_for_input(self) -> None:
        """Wait until all input has taken effect. Unlike `settle`, this doesn't wait for playback or animations."""
        await self._flush_app()
        await self.wait_until(lambda: self.app.input_queue.is_idle)

    async def settle(self) -> None:
        """Wait until all input has taken effect and the layout is final."""
        # Each round of `wait_until_settled` is costly, so use a plain condition to wait for a child process.
        await self.wait_for_input()
        await self.wait_until(lambda: all(worker.is_finished for worker in self.app.workers))
        async with asyncio.timeout(TIMEOUT_S):
            await wait_until_settled(self.app)

    def send_keys(self, *keys: str) -> None:
        """Send keys in one burst, without waiting. A key is a Textual name or a character."""
        for key in keys:
            name = _character_to_key(key) if len(key) == 1 else key
            self.app.post_message(events.Key(name, key if len(key) == 1 else key_to_character(key)))

    async def press(self, *keys: str) -> None:
        self.send_keys(*keys)
        await self.settle()

    async def type(self, text: str) -> None:
        await self.press(*("space" if character == " " else character for character in text))

    async def submit(self, text: str) -> None:
        """Type a text and press Enter."""
        await self.type(text)
        await self.press("enter")

    async def paste(self, text: str) -> None:
        self.app.post_message(events.Paste(text))
        await self.settle()

    async def command(self, command_id: str) -> None:
        self.app.post_message(CommandRequested(command_id))
        await self.settle()

    def send_mouse(self, kind: type[events.MouseEvent], x: int, y: int, button: int = 1, delta_x: int = 0) -> None:
        self.app.post_message(kind(None, x, y, delta_x, 0, button, False, False, False, x, y))

    async def click(self, x: int, y: int, button: int = 1) -> None:
        self.app._click_chain_last_time = None  # Otherwise, two clicks would be a double click on a fast computer.
        self.send_mouse(events.MouseDown, x, y, button)
        self.send_mouse(events.MouseUp, x, y, button)
        await self.settle()

    def find(self, text: str) -> tuple[int, int]:
        """Return the position of the first occurrence of a text on the screen."""
        for y, line in enumerate(self.lines):
            if text in line:
                return cell_len(line[: line.index(text)]), y
        raise AssertionError(f"{text!r} is not on the screen:\n{self.text}")

    async def click_text(self, text: str, button: int = 1) -> None:
        await self.click(*self.find(text), button)

    def send_resize(self, width: int, height: int) -> None:
        self.app._driver._size = size = Size(width, height)
        self.app.post_message(events.Resize(size, size))

    async def resize(self, width: int, height: int) -> None:
        self.send_resize(width, height)
        await self.settle()


@asynccontextmanager
async def drive(app: TotemvizApp, size: tuple[int, int] = (120, 40)) -> AsyncIterator[User]:
    """Run an app without a terminal, and yield its user."""
    app.animation_level = "none"
    async with app.run_test(size=size, notifications=True, tooltips=True) as pilot:
        user = User(app, pilot)
        await user.settle()
        yield user


def open_sandbox() -> TotemvizApp:
    return TotemvizApp(started(make_default_scenario()))
