"""Long-running operations that report their progress and can be canceled.

A job is a generator that yields its progress, from 0.0 to 1.0, and returns its result. Nothing happens until the job is
iterated. To cancel a job, close the generator. The work between two progress reports is a *chunk*. Unless a job
documents otherwise, it makes no visible change before its last chunk.
"""

from collections.abc import Callable, Generator, Sized
from contextlib import closing

type Job[T] = Generator[float, None, T]


def run_job[T](job: Job[T], on_progress: Callable[[float], object] = lambda _: None) -> T:
    """Run a job, which is a generator that yields its progress, to completion and return its result."""
    while True:
        try:
            on_progress(next(job))
        except StopIteration as stop:
            result: T = stop.value
            return result


def scale_progress[T](job: Job[T], index: int, count: int) -> Job[T]:
    """Run a job as the part `index` of `count` equal parts of another job."""
    while True:
        try:
            yield (index + next(job)) / count
        except StopIteration as stop:
            result: T = stop.value
            return result


def limit_events[T](job: Job[T], timeline: Sized, max_events: int) -> Job[T | None]:
    """Return a job that runs `job`, but ends it and returns None once `timeline` has grown by more than `max_events`.

    Yields:
        The progress toward the end of `job` or toward the limit, whichever is closer.
    """
    initial_count = len(timeline)
    with closing(job):
        while (count := len(timeline) - initial_count) <= max_events:
            try:
                yield max(next(job), count / max_events)
            except StopIteration as stop:
                result: T = stop.value
                return result
    return None
