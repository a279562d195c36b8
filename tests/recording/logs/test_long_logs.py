"""The work of reading, explaining, and opening a log grows no faster than the log."""

import sys
from collections import Counter
from itertools import product
from pathlib import Path

import pytest

from tests.explain.reading import CASES, SAMPLE_LOGS, open_logs
from tests.recording.logs.long_logs import make_failover_log, read_recording_logs, repeat_log
from tests.tiers import mark_all_but
from totemviz.cli.json_summary import build_json_summary
from totemviz.explain.report import build_explain_report
from totemviz.session.storage.input_loading import open_session

pytestmark = pytest.mark.slow

SHAPES = {
    "flapping membership": read_recording_logs("partition"),
    "flapping links": (CASES / "log-one-late-then-one-cut-off.txt").read_text(),
    "requested stops": (CASES / "log-upgrade-restarts-corosync-then-reboot.txt").read_text(),
    "stalled synchronizations": read_recording_logs("one-disk-fences-all"),
    "fencings": (SAMPLE_LOGS / "watchdog-resets.log").read_text(),
    "power losses": read_recording_logs("power-loss"),
    "failovers": make_failover_log(guest_count=4),
}


def count_work(function, *arguments) -> Counter[str]:
    """Return how many lines of each function of totemviz run during a call."""
    counts = Counter()

    def count_line(frame, *_):
        counts[frame.f_code] += 1
        return count_line

    def enter(frame, *_):
        return count_line if frame.f_globals.get("__name__", "").startswith("totemviz.") else None

    previous_tracer = sys.gettrace()
    sys.settrace(enter)
    try:
        function(*arguments)
    finally:
        sys.settrace(previous_tracer)
    return Counter({f"{Path(code.co_filename).name}:{code.co_firstlineno}": count for code, count in counts.items()})


def assert_linear(function, short: str, long: str) -> None:
    """Check that no function does much more than four times the work for a log that is four times as long."""
    function(long)  # This fills the caches.
    short_work = count_work(function, short)
    long_work = count_work(function, long)
    negligible = long_work.total() / 200
    assert long_work.total() > 2 * short_work.total()
    assert [name for name, count in short_work.items() if long_work[name] > 6 * count + negligible] == []


def replay(log: str) -> None:
    inputs = open_logs(log)
    session = open_session(inputs)
    session.cursor.move_to(len(session.timeline) - 1)
    build_json_summary(inputs, range(len(session.timeline)))  # This includes the report of `totemviz explain`.


PAUSES_S = {"one incident": 10, "separate incidents": 700}
TYPICAL_CASES = {(shape, "one incident") for shape in SHAPES} | {("power losses", "separate incidents")}


@pytest.mark.parametrize(
    "case", mark_all_but(TYPICAL_CASES, product(SHAPES, PAUSES_S), pytest.mark.nightly), ids="-".join
)
def test_repeated_faults_take_linear_work(case: tuple[str, str]) -> None:
    shape, spacing = case
    pause_s = PAUSES_S[spacing]
    assert_linear(replay, repeat_log(SHAPES[shape], 6, pause_s), repeat_log(SHAPES[shape], 24, pause_s))


def test_explaining_many_guests_takes_linear_work() -> None:
    assert_linear(lambda log: build_explain_report(open_logs(log)), make_failover_log(50), make_failover_log(200))
