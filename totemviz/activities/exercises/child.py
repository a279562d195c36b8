"""The process that runs the learner's code. It protects the app from accidents, but it isn't a sandbox.

It reads one `Request` from standard input, and writes each `Update` to standard output as a line of JSON.
"""

import faulthandler
import gc
import os
import sys
import threading
import time
from collections import Counter
from contextlib import suppress
from typing import BinaryIO

import msgspec

from totemviz.activities.exercises.checker import Checker
from totemviz.activities.exercises.program import find_line
from totemviz.activities.exercises.reports import Abort, Mistake, Progress, Request, Update

SAMPLE_INTERVAL_S = 0.25
MAX_TEST_S = 10
"""The real time that the learner's code can use in one test. Most tests take a few milliseconds."""
MAX_SILENCE_S = 30
"""The time without an update after which the process exits.

This catches operations that block all threads, such as a huge multiplication.
"""
MAX_MEMORY_BYTES = 2 * 1024**3

_STDOUT_FD = 1
_STDERR_FD = 2


class _Channel:
    """The pipe to the app. If the app has closed the pipe, sending an update terminates this process."""

    def __init__(self, pipe: BinaryIO) -> None:
        self._pipe = pipe
        self._lock = threading.Lock()

    def send(self, update: Update) -> None:
        with self._lock:
            # `faulthandler` serves as the timer for `MAX_SILENCE_S`, because it works even if all threads are blocked.
            # The app doesn't read from the pipe while an editor is open, so the write can block indefinitely.
            faulthandler.cancel_dump_traceback_later()
            try:
                self._pipe.write(msgspec.json.encode(update) + b"\n")
                self._pipe.flush()
            except OSError:
                os._exit(0)
            faulthandler.dump_traceback_later(MAX_SILENCE_S, exit=True, file=_STDERR_FD)


def _watch(checker: Checker, channel: _Channel, thread_id: int) -> None:
    """Report progress periodically, and exit if the learner's code spends `MAX_TEST_S` on one test.

    This catches code that the limit on loop iterations and calls can't stop, such as `time.sleep`.
    """
    samples_by_test = Counter[int]()
    while True:
        time.sleep(SAMPLE_INTERVAL_S)
        line = find_line(sys._current_frames().get(thread_id))
        if line:  # Count only the time spent in the learner's code.
            samples_by_test[checker.run_count] += 1
        if samples_by_test[checker.run_count] * SAMPLE_INTERVAL_S >= MAX_TEST_S:
            text = f"Your code has spent {MAX_TEST_S} s on one test. Look for a sleep or an endless loop."
            channel.send(Abort(Mistake(text, line)))
            os._exit(0)
        channel.send(Progress(checker.test_count))


def _limit_memory() -> None:
    if sys.platform == "linux":
        import resource  # noqa: PLC0415 - not available on Windows

        with suppress(ValueError):  # A lower limit is already in effect.
            resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))


def main() -> None:
    """Serve one request."""
    checker = Checker(msgspec.json.decode(sys.stdin.buffer.read(), type=Request))
    channel = _Channel(os.fdopen(os.dup(_STDOUT_FD), "wb"))
    os.dup2(_STDERR_FD, _STDOUT_FD)  # The learner's output must not get into the channel.
    _limit_memory()
    gc.freeze()  # This speeds up the garbage collections that `rules` triggers.
    channel.send(Progress())
    threading.Thread(target=_watch, args=(checker, channel, threading.get_ident()), daemon=True).start()
    for update in checker.iter_updates():
        channel.send(update)
    os._exit(0)  # A normal exit would wait for the learner's threads.


if __name__ == "__main__":
    main()
