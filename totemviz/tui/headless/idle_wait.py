"""Waits until an app has handled all input and finished its layout, without depending on timing."""

import asyncio
from typing import TYPE_CHECKING

from textual.widget import Widget

from totemviz.tui.terminal.input_queue import flush_messages
from totemviz.tui.terminal.textual_internals import (
    has_pending_work,
    is_waiting_for_refresh,
    report_incompatible_textual,
    update_screen_now,
)

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp


QUIET_ROUNDS = 2
"""How many consecutive checks must find nothing pending before the app counts as settled."""

POLL_INTERVAL_S = 0.001


def _is_settled(app: TotemvizApp) -> bool:
    """Return whether no input, playback, worker, message, or layout is pending at this moment."""
    screen = app.screen
    if not app.input_queue.is_idle or app.workspace.playback.is_booting or screen.outer_size != app.size:
        return False
    is_stepping = app.workspace.playback.is_stepping and screen is app.simulator
    if is_stepping or any(not worker.is_finished for worker in app.workers):
        return False
    if is_waiting_for_refresh(screen) or app.simulator.message_queue_size:
        return False
    widgets = screen.walk_children(Widget, with_self=True)  # A covered screen postpones its layout, so skip it.
    return not any(map(has_pending_work, (app, *widgets)))


async def wait_until_settled(app: TotemvizApp) -> None:
    """Wait until all input has taken effect and the layout is final, or until the app has exited."""
    quiet_rounds = 0
    while quiet_rounds < QUIET_ROUNDS and app.is_running and app.return_code is None:
        screen = app.screen
        await flush_messages(app)
        await flush_messages(screen)
        is_still_on_top = bool(app.screen_stack) and screen is app.screen
        if is_still_on_top and screen.is_running:
            with report_incompatible_textual():
                update_screen_now(screen)
                quiet_rounds = quiet_rounds + 1 if _is_settled(app) else 0
        await asyncio.sleep(0 if quiet_rounds else POLL_INTERVAL_S)
