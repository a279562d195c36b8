"""A pool of child processes for simulations, which ends as soon as its results are no longer needed."""

import gc
import os
import signal
import sys
import threading
import warnings
from collections.abc import Iterator
from concurrent.futures import Executor
from contextlib import contextmanager, redirect_stderr, suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

_WATCHER_NAME = "parent watcher"
"""The name of a child's thread that only waits for a pipe, and therefore holds no lock during a fork."""


def _can_have_children() -> bool:
    """Return False in a browser, and in a daemon, such as a worker of the user's own `multiprocessing.Pool`."""
    if sys.platform == "emscripten":
        return False
    import multiprocessing  # noqa: PLC0415 - not available in a browser

    return not multiprocessing.current_process().daemon


def can_fork() -> bool:
    """Return whether a pool's processes start as copies of this one, which is safe only without other threads."""
    is_only_thread = sum(thread.name != _WATCHER_NAME for thread in threading.enumerate()) == 1
    return sys.platform == "linux" and is_only_thread and _can_have_children()


def count_cpus() -> int:
    """Return the number of CPUs that this process and its children can use."""
    return (os.process_cpu_count() or 1) if _can_have_children() else 1


@contextmanager
def open_process_pool(size: int) -> Iterator[Executor]:
    """Return a context manager that provides a pool of `size` processes, and abandons their unfinished work on exit.

    The processes ignore Ctrl+C, and also end if this process is killed.
    """
    import multiprocessing  # noqa: PLC0415 - not available in a browser
    from concurrent.futures import ProcessPoolExecutor  # noqa: PLC0415

    # A fork starts immediately and doesn't run the user's script again.
    context = multiprocessing.get_context("fork" if can_fork() else "spawn")
    # New interpreters must not import from the current directory. The caller's later subprocesses still can.
    sets_safe_path = "PYTHONSAFEPATH" not in os.environ
    os.environ.setdefault("PYTHONSAFEPATH", "1")
    reader, writer = context.Pipe(duplex=False)  # Nothing is sent. The children exit when the pipe is closed.
    with redirect_stderr(sys.__stderr__):  # multiprocessing needs a real file, and the terminal UI replaces it.
        pool = ProcessPoolExecutor(size, context, _prepare_process, (reader, writer))
    try:
        yield pool
    finally:
        writer.close()
        pool.shutdown(cancel_futures=True)
        reader.close()
        if sets_safe_path:
            os.environ.pop("PYTHONSAFEPATH", None)


def _prepare_process(reader: Connection, writer: Connection) -> None:
    """Set up a child process, which exits when the parent closes its copy of `writer`."""

    def exit_when_closed() -> None:
        with suppress(OSError):  # On Windows, a closed pipe is an error.
            reader.poll(None)
        os._exit(0)

    signal.signal(signal.SIGINT, signal.SIG_IGN)
    writer.close()
    threading.Thread(target=exit_when_closed, name=_WATCHER_NAME, daemon=True).start()
    warnings.filterwarnings("ignore", r".*use of fork\(\)", DeprecationWarning)  # Python counts that thread too.
    gc.freeze()  # Otherwise, the garbage collector scans all imported modules again and again.
