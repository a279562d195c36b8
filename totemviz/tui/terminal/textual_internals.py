"""Wrappers for the private Textual APIs that screenshots and animations need.

Textual can change these APIs in any release, so nothing else in the terminal app depends on this module.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import textual
from rich.console import RenderableType
from textual.message_pump import MessagePump
from textual.screen import Screen
from textual.widget import Widget

from totemviz.errors import UserError

TESTED_VERSION = "8.2.8"


@contextmanager
def report_incompatible_textual() -> Iterator[None]:
    """Return a context manager that raises `UserError` if an untested Textual version breaks this module."""
    try:
        yield
    except (AttributeError, TypeError) as error:
        if textual.__version__ == TESTED_VERSION:
            raise
        raise UserError(
            f"Can't capture the screen with Textual {textual.__version__} ({error}). "
            f"Update totemviz, or install textual=={TESTED_VERSION}."
        ) from error


def has_pending_work(pump: MessagePump) -> bool:
    """Return whether an app or a widget still has to handle a message, run a callback, or update its layout."""
    if pump.message_queue_size or pump._next_callbacks:
        return True
    return isinstance(pump, Widget) and (pump._layout_required or not pump.is_mounted)


def is_waiting_for_refresh(screen: Screen[Any]) -> bool:
    """Return whether a screen has callbacks that run after its next frame."""
    return bool(screen._callbacks)


def update_screen_now(screen: Screen[Any]) -> None:
    """Lay out and draw a screen now instead of at its next frame."""
    with screen._context():
        screen._on_timer_update()


@report_incompatible_textual()
def render_screen(screen: Screen[Any]) -> RenderableType:
    """Return the cells of a screen. For a dialog, they include the screen that shows through its backdrop."""
    behind = screen.app._background_screens if screen is screen.app.screen else []
    return screen._compositor.render_update(full=True, screen_stack=behind) or ""
