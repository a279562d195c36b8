"""A one-time timer that also works with a short delay."""

from __future__ import annotations

from collections.abc import Callable

from textual.message_pump import MessagePump


def call_after_delay(owner: MessagePump, delay_s: float, callback: Callable[[], object]) -> None:
    """Call a function once, after at least `delay_s` seconds, unless the widget or screen `owner` is closed by then.

    Textual's `set_timer` skips the call if the process is held up for longer than the delay while the timer starts
    (`Timer._run`). A repeating timer makes the call at its next tick instead.
    """

    def call_once() -> None:
        timer.stop()
        owner.call_next(callback)

    timer = owner.set_interval(delay_s, call_once)
