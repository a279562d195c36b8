"""Every use of a private name of Textual.

Textual has no public way to do these things, and can change them in any release. `pyproject.toml` therefore allows only
the versions that were tested. To allow another version, check this module against it.
"""

from __future__ import annotations

import asyncio
from contextlib import AbstractContextManager
from itertools import chain
from typing import Any

from rich.console import RenderableType
from textual._xterm_parser import XTermParser
from textual.app import App
from textual.driver import Driver
from textual.message_pump import MessagePump
from textual.screen import Screen
from textual.widget import Widget


def create_input_parser() -> XTermParser:
    """Return the parser that turns a terminal's escape sequences into key and mouse events."""
    return XTermParser()


def get_driver(app: App[Any]) -> Driver | None:
    """Return the object that connects an app to its terminal, or None if the app isn't running."""
    return app._driver


def is_exiting(app: App[Any]) -> bool:
    """Return whether the app has been asked to exit."""
    return app._exit


def enter_context(pump: MessagePump) -> AbstractContextManager[None]:
    """Return a context in which code runs as if an app or a widget were handling a message."""
    return pump._context()


def get_task(pump: MessagePump) -> asyncio.Task[Any] | None:
    """Return the task that handles the messages of an app or a widget, or None if there is none."""
    return pump._task


def has_pending_work(pump: MessagePump) -> bool:
    """Return whether an app or a widget still has to handle a message, run a callback, or update its layout."""
    if pump.message_queue_size or pump._next_callbacks:
        return True
    return isinstance(pump, Widget) and (pump._layout_required or not pump.is_mounted)


def is_at_rest(app: App[Any]) -> bool:
    """Return whether an app and all of its widgets are waiting for their next message, and have nothing else to do."""
    return all(
        pump._message_queue.ready_event._waiters and not has_pending_work(pump)
        for pump in chain([app], app.screen_stack, app._registry)
    )


def is_waiting_for_refresh(screen: Screen[Any]) -> bool:
    """Return whether a screen has callbacks that run after its next frame."""
    return bool(screen._callbacks)


def update_screen_now(screen: Screen[Any]) -> None:
    """Lay out and draw a screen now instead of at its next frame."""
    with enter_context(screen):
        screen._on_timer_update()


def render_screen(screen: Screen[Any]) -> RenderableType:
    """Return the cells of a screen. For a dialog, they include the screen that shows through its backdrop."""
    behind = screen.app._background_screens if screen is screen.app.screen else []
    return screen._compositor.render_update(full=True, screen_stack=behind) or ""
