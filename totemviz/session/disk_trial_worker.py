"""A child process that runs disk trials for the Compare disks screen.

Every line of input and output is JSON. The process writes 0 when it is ready. For each `DiskTrial` that it reads, it
writes its progress (0 to 1) several times, followed by the `TrialResult`. It exits when its input is closed.
"""

from __future__ import annotations

import gc
import os
import sys

import msgspec

from totemviz.session.disk_comparison import DiskTrial, TrialResult, run_trial_job


def serve_trials() -> None:
    """Run the trials from standard input, and report on standard output."""
    gc.freeze()  # Otherwise, the garbage collector scans all imported modules again and again.
    if hasattr(os, "nice"):
        os.nice(5)  # On a busy computer, the user interface comes first.
    _report(0.0)
    for line in sys.stdin.buffer:
        job, reported = run_trial_job(msgspec.json.decode(line, type=DiskTrial)), 0.0
        try:
            while True:
                if (progress := next(job)) >= reported + 0.1:
                    _report(reported := progress)
        except StopIteration as stop:
            _report(stop.value)


def _report(value: float | TrialResult) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(value) + b"\n")
    sys.stdout.buffer.flush()


if __name__ == "__main__":
    serve_trials()
