"""Strict ordering of keys and clicks that arrive faster than the app handles them.

Textual sends each key to the focused widget as soon as the key arrives, even if the previous key is still about to open
or close a dialog. A burst of keys, as from a slow SSH connection, would then reach the wrong widgets. `InputQueue`
holds each input event until the previous one has taken effect.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Collection
from contextlib import suppress
from itertools import pairwise
from math import inf
from typing import Any, NamedTuple

from textual import events
from textual.app import App
from textual.command import CommandPalette
from textual.message_pump import MessagePump
from textual.widgets import Input

MAX_SETTLE_ROUNDS = 10
"""The limit for waiting on messages, because playback never stops sending them."""

HELD_KEY_COUNT = 6
"""The number of consecutive presses of the same key that are used to measure the repeat rate."""

MIN_REPEAT_INTERVAL_S = 0.01
MAX_REPEAT_INTERVAL_S = 0.1
MAX_REPEAT_DELAY_S = 0.8
"""The longest time from a press to its first repeat. Keyboards wait for 0.25 to 0.66 seconds."""
MIN_RELEASE_S = 0.2
"""The silence after which a held key counts as released. It allows for repeats that a connection delays."""

SEARCH_POLL_INTERVAL_S = 0.01


def _is_repeat_interval(interval_s: float) -> bool:
    return MIN_REPEAT_INTERVAL_S <= interval_s <= MAX_REPEAT_INTERVAL_S


class ExternalInput(events.InputEvent):
    """Input from outside the terminal, such as a button of the web page. The app calls `apply` when its turn comes."""

    def __init__(self, apply: Callable[[], object]) -> None:
        super().__init__()
        self.apply = apply


class InputQueue:
    """Holds back each key or click until the previous one has taken effect, so that it reaches the right widget.

    All input is held until `open` is called.

    Args:
        app: The app, which must pass each input event to `admit`.
        toggle_keys: The keys that count as one press if they are held down, except in a text field.
    """

    def __init__(self, app: App[Any], toggle_keys: Collection[str]) -> None:
        self._app = app
        self._toggle_keys = toggle_keys
        self._is_toggle_held = False
        self._possible_repeat: events.Key | None = None  # A second press, or the first repeat of a held key.
        self._pending: deque[events.Event] = deque()
        self._released: events.Event | None = None  # The last reposted event, which is allowed through.
        self._latest_keys: deque[events.Key] = deque(maxlen=HELD_KEY_COUNT)
        self.is_open = False
        self._drain_task: asyncio.Task[None] | None = None

    @property
    def is_idle(self) -> bool:
        """Whether all input so far has taken effect."""
        return self.is_open and (self._drain_task is None or self._drain_task.done())

    @property
    def is_key_held(self) -> bool:
        """Whether the latest keys came from holding one key down.

        Terminals don't report held keys, so this is inferred from the repeat rate. Typing is slower than auto-repeat,
        and buffered input is faster.
        """
        keys = self._latest_keys
        if len(keys) < HELD_KEY_COUNT or any(event.key != keys[-1].key for event in keys):
            return False
        intervals_s = [later.time - earlier.time for earlier, later in pairwise(keys)]
        median_s = sorted(intervals_s)[len(intervals_s) // 2]
        return _is_repeat_interval(median_s) and _is_repeat_interval(intervals_s[-1])

    def open(self) -> None:
        """Start to deliver input, beginning with whatever was typed during startup."""
        self.is_open = True
        self._drain_task = asyncio.create_task(self._drain())

    def admit(self, event: events.Event) -> bool:
        """Return whether the app can handle `event` now. If not, it is posted again later, or dropped as a repeat."""
        if event is self._released:
            return True
        if isinstance(event, events.Key):
            self._track_toggle(event)
            self._latest_keys.append(event)
            if self._is_toggle_held:
                return False
        must_wait = not self.is_idle or event is self._possible_repeat
        if must_wait:
            self._pending.append(event)
        if self.is_idle:
            self._drain_task = asyncio.create_task(self._drain())
        return not must_wait

    def _track_toggle(self, event: events.Key) -> None:
        """Determine whether a toggle key is held, given the next key.

        The first repeat looks like a second press. It therefore waits briefly, and is dropped if another one follows.
        """
        is_again = self._latest_keys and self._latest_keys[-1].key == event.key and event.key in self._toggle_keys
        is_typing = self._app.screen_stack and isinstance(self._app.focused, Input)
        interval_s = event.time - self._latest_keys[-1].time if is_again and not is_typing else inf
        if self._possible_repeat is not None and interval_s <= MAX_REPEAT_INTERVAL_S:
            self._pending.remove(self._possible_repeat)
            self._is_toggle_held = True
        self._is_toggle_held &= interval_s < MIN_RELEASE_S
        might_repeat = not self._is_toggle_held and MIN_REPEAT_INTERVAL_S <= interval_s <= MAX_REPEAT_DELAY_S
        self._possible_repeat = event if might_repeat else None

    async def _drain(self) -> None:
        await self._settle()
        while self._pending and self._app.is_running:
            if (event := self._pending[0]) is self._possible_repeat:
                await asyncio.sleep(MAX_REPEAT_INTERVAL_S)
                await flush_messages(self._app)
                if event is self._possible_repeat:  # No repeat has followed, so this was a press.
                    self._possible_repeat = None
                continue
            self._released = self._pending.popleft()
            if isinstance(self._released, events.Key) and self._released.key == "enter":
                await self._wait_for_search()
            self._app.post_message(self._released)
            await self._settle()

    async def _wait_for_search(self) -> None:
        """Wait for the search of the command palette, if it is open, so that Enter acts on the final results."""
        screens = self._app.screen_stack
        if screens and isinstance(palette := screens[-1], CommandPalette):
            while self._app.is_running and self._is_searching(palette):
                await asyncio.sleep(SEARCH_POLL_INTERVAL_S)
        await self._settle()

    def _is_searching(self, palette: CommandPalette) -> bool:
        return any(worker.node is palette and not worker.is_finished for worker in self._app.workers)

    async def _settle(self) -> None:
        """Wait until a message has traveled from the focused widget to the app without causing further messages."""
        for _ in range(MAX_SETTLE_ROUNDS):
            await flush_messages(self._app)
            path = self._list_message_path()
            for pump in path:
                await flush_messages(pump)
            has_same_focus = path == self._list_message_path()
            if has_same_focus and not any(pump.message_queue_size for pump in path):
                return

    def _list_message_path(self) -> list[MessagePump]:
        screens = self._app.screen_stack
        focused = screens[-1].focused if screens else None
        # The last two ancestors are the screen and the app.
        widgets = focused.ancestors_with_self[:-2] if focused is not None else []
        return [*widgets, *reversed(screens), self._app]


class _Marker(NamedTuple):
    """A callback that completes a future. It is a method, because Textual is slow to inspect a new closure."""

    future: asyncio.Future[None]

    def arrive(self) -> None:
        self.future.set_result(None)


async def flush_messages(pump: MessagePump) -> None:
    """Wait until a widget or an app has handled the messages that it has now, or until the widget is removed."""
    task = None
    with suppress(AssertionError):  # This is how Textual reports that there is no task.
        task = pump.task
    if task is None and not isinstance(pump, App):
        return
    is_flushed = asyncio.get_running_loop().create_future()
    if pump.post_message(events.Callback(_Marker(is_flushed).arrive)):
        # A widget's task ends when the widget is removed. The app has a task only under `run_test`, where it ends if
        # the app crashes.
        endings = [] if task is None else [task]
        await asyncio.wait([is_flushed, *endings], return_when=asyncio.FIRST_COMPLETED)
