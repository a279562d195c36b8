"""Runs disk trials in child processes, so that the comparison can use several CPUs.

The processes only make the comparison faster. Whatever they don't finish, `DiskComparison.advance_trials` computes.
"""

from __future__ import annotations

import asyncio
import os
import sys
from asyncio.subprocess import DEVNULL, PIPE, Process
from contextlib import suppress

import msgspec

from totemviz.session import disk_trial_worker
from totemviz.session.disk_comparison import DiskComparison, DiskTrial, TrialResult

MAX_PROCESSES = 7
_REPORT_DECODER = msgspec.json.Decoder(float | TrialResult)


def count_spare_cpus() -> int:
    """Return the number of child processes that are worth starting, which is 0 in a browser."""
    if sys.platform == "emscripten":
        return 0
    cpu_count = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    return min(cpu_count - 1, MAX_PROCESSES)


async def run_trials_in_process(comparison: DiskComparison) -> None:
    """Start one child process, and let it run trials until none is left, the process fails, or the task is canceled."""
    with suppress(OSError, msgspec.DecodeError):
        # -P and PYTHONPATH make the child import the same modules as this process, and none from the current directory.
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-m", disk_trial_worker.__name__),
            env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)},
            stdin=PIPE,
            stdout=PIPE,
            stderr=DEVNULL,
        )
        try:
            await _read_report(process)  # The process is ready.
            while (trial := comparison.claim_trial()) is not None:
                try:
                    await _run_trial(process, comparison, trial)
                finally:
                    comparison.release_trial(trial)
        finally:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()


async def _run_trial(process: Process, comparison: DiskComparison, trial: DiskTrial) -> None:
    assert process.stdin is not None
    process.stdin.write(msgspec.json.encode(trial) + b"\n")
    while not isinstance(report := await _read_report(process), TrialResult):
        comparison.progress[trial] = report
    comparison.results[trial] = report


async def _read_report(process: Process) -> float | TrialResult:
    """Return the progress or the result on the next line of output. Raise `DecodeError` if the process has exited."""
    assert process.stdout is not None
    report: float | TrialResult = _REPORT_DECODER.decode(await process.stdout.readline())
    return report
