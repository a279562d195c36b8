"""Tests for jobs that run in a thread, and for the progress that a capture reports while it loads."""

from collections.abc import Callable
from concurrent.futures import CancelledError
from threading import Event

import pytest

from tests.recording.recordings import COLDBOOT
from totemviz.jobs import run_job
from totemviz.jobs.thread_job import run_in_thread
from totemviz.recording.input_files import InputOpener
from totemviz.recording.observers import event_builder
from totemviz.recording.packets import pcap
from totemviz.session.storage.input_loading import open_session


def test_job_returns_the_result_or_raises_the_error() -> None:
    assert run_job(run_in_thread(lambda report: 42)) == 42
    with pytest.raises(ZeroDivisionError):
        run_job(run_in_thread(lambda report: 1 / 0))


def test_canceling_the_job_ends_the_thread() -> None:
    has_ended = Event()

    def work(report: Callable[[float], None]) -> None:
        try:
            while True:
                report(0.5)
        except CancelledError:
            has_ended.set()

    job = run_in_thread(work)
    assert 0.5 in job
    job.close()
    assert has_ended.wait(30)


def test_every_pass_over_the_captures_reports_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pcap, "_PROGRESS_INTERVAL_FRAMES", 16)
    monkeypatch.setattr(event_builder, "_FLUSH_INTERVAL_MESSAGES", 64)
    fractions: list[float] = []
    with InputOpener() as opener:
        inputs = opener.open_inputs(map(str, COLDBOOT))
        inputs.on_capture_progress = fractions.append
        open_session(inputs)
    assert fractions == sorted(fractions)
    assert 0 < fractions[0] < 0.15
    assert 0.8 < fractions[-1] < 1
