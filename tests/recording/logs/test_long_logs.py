"""The work of reading, explaining, and opening a log grows no faster than the log."""

import sys
from collections import Counter
from itertools import product
from pathlib import Path

import pytest

import totemviz
from tests.explain.reading import CASES, SAMPLE_LOGS, open_logs
from tests.recording.logs.long_logs import make_failover_log, read_recording_logs, repeat_log
from tests.tiers import mark_all_but
from totemviz.cli.json_summary import build_json_summary
from totemviz.explain.report import build_explain_report
from totemviz.session.storage.input_loading import open_session

pytestmark = pytest.mark.slow

PACKAGE = str(Path(totemviz.__file__).parent)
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
    """Return how often each function of totemviz starts, resumes, or repeats a loop during a call."""
    counts = Counter()
    monitoring = sys.monitoring
    events = (monitoring.events.PY_START, monitoring.events.PY_RESUME, monitoring.events.JUMP)

    def count(code, *_):
        if not code.co_filename.startswith(PACKAGE):
            return monitoring.DISABLE
        counts[code.co_filename, code.co_firstlineno] += 1
        return None

    monitoring.use_tool_id(monitoring.PROFILER_ID, "count_work")
    try:
        for event in events:
            monitoring.register_callback(monitoring.PROFILER_ID, event, count)
        monitoring.set_events(monitoring.PROFILER_ID, sum(events))
        function(*arguments)
    finally:
        monitoring.free_tool_id(monitoring.PROFILER_ID)
    return Counter({f"{Path(file).name}:{line}": count for (file, line), count in counts.items()})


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
TYPICAL_CASES = {
    ("stalled synchronizations", "one incident"),
    ("fencings", "separate incidents"),
    ("failovers", "one incident"),
}


@pytest.mark.parametrize(
    "case", mark_all_but(TYPICAL_CASES, product(SHAPES, PAUSES_S), pytest.mark.nightly), ids="-".join
)
def test_repeated_faults_take_linear_work(case: tuple[str, str], exhaustive: bool) -> None:
    shape, spacing = case
    pause_s = PAUSES_S[spacing]
    count = 6 if exhaustive else 4
    assert_linear(replay, repeat_log(SHAPES[shape], count, pause_s), repeat_log(SHAPES[shape], 4 * count, pause_s))


def test_explaining_many_guests_takes_linear_work() -> None:
    assert_linear(lambda log: build_explain_report(open_logs(log)), make_failover_log(50), make_failover_log(200))
