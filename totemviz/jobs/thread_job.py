"""A job that runs in a background thread. See `totemviz.jobs` for what a job is."""

from collections.abc import Callable
from concurrent.futures import CancelledError, Future, wait
from threading import Event, Thread

from totemviz.jobs import Job

THREAD_POLL_S = 0.005


def run_in_thread[T](work: Callable[[Callable[[float], None]], T]) -> Job[T]:
    """Return a job that runs a function in a background thread, for work that can't be written as a generator.

    `work` receives a callback, and calls it regularly with its progress. After the job has been canceled, the callback
    raises `CancelledError`, which ends the thread. Any other exception from `work` is raised by the job.
    """
    progress = 0.0
    canceled = Event()
    outcome = Future[T]()

    def report(fraction: float) -> None:
        nonlocal progress
        if canceled.is_set():
            raise CancelledError
        progress = fraction

    def run() -> None:
        try:
            outcome.set_result(work(report))
        except Exception as error:
            outcome.set_exception(error)

    Thread(target=run, name="job", daemon=True).start()
    try:
        while not wait([outcome], THREAD_POLL_S).done:
            yield progress
    finally:
        canceled.set()
    return outcome.result()
