"""A one-time timer that also works with a short delay."""

import asyncio
from collections.abc import Callable

from textual.message_pump import MessagePump


def call_after_delay(owner: MessagePump, delay_s: float, callback: Callable[[], object]) -> None:
    """Call a function once, after at least `delay_s` seconds, unless the widget or screen `owner` is closed by then.

    Textual's timers are unreliable if the process is held up for about as long as the delay (`Timer._run`). A one-time
    timer then skips the call. A repeating timer can tick before `set_interval` returns, or again after it was stopped.
    """
    asyncio.get_running_loop().call_later(delay_s, owner.call_later, callback)
