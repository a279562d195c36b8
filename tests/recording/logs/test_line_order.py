"""Lines in another order within the same second give the same incident."""

import re
from itertools import groupby, permutations
from random import Random

import pytest

from tests.explain.reading import BOOT, CASES, CRON, SAMPLE_LOGS, make_log, open_logs
from tests.recording.logs.long_logs import read_recording_logs
from tests.recording.recordings import SHIPPED
from totemviz.explain.incidents import RecordedIncidents
from totemviz.recording.logs.line_order import restore_order

TIME = re.compile(r"^(?P<second>\d{4}-\d\d-\d\dT[\d:]{8}|\w{3} [ \d]\d [\d:]{8})(?:\.\d+)?", re.MULTILINE)

AMBIGUOUS = ("node-dies.log", "log-one-node-gone-57-seconds.txt")
"""In these excerpts, a link changes in the same second as the ring, and either order is possible."""
ALL_LOGS = {
    **{path.name: read_recording_logs(path.name) for path in sorted(SHIPPED.iterdir()) if path.is_dir()},
    **{path.name: path.read_text() for path in sorted([*CASES.glob("log-*.txt"), *SAMPLE_LOGS.glob("*.log")])},
}
LOGS = {name: TIME.sub(r"\g<second>", log) for name, log in ALL_LOGS.items() if TIME.search(log)}

TIMEOUT = "corosync[9]: [TOTEM ] A processor failed, forming new configuration."
LEFT = "corosync[9]: [TOTEM ] A new membership (1.40) was formed. Members left: 2"
FAILED = "corosync[9]: [TOTEM ] Failed to receive the leave message. failed: 2"
JOINED = "corosync[9]: [TOTEM ] A new membership (1.44) was formed. Members joined: 2"


def describe_incident(log: str) -> list[str]:
    """Return the opening of the worst incident, and its steps without their numbers."""
    incidents = RecordedIncidents(open_logs(log).merged)
    if not incidents.ranked:
        return []
    steps = incidents.build_steps_section(incidents.ranked[0]).items
    texts = sorted(step.prefix[3:] + step.text.partition(" ←")[0] for step in steps)
    return [incidents.write_opening(incidents.ranked[0]), *texts]


def split_seconds(log: str) -> list[list[str]]:
    return [list(group) for _, group in groupby(log.splitlines(), key=TIME.findall)]


def make_second(time_s: int, texts) -> str:
    return "".join(make_log({time_s: text}) for text in texts)


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in LOGS if name not in AMBIGUOUS])
def test_shuffling_each_second_keeps_the_incident(name: str, exhaustive: bool) -> None:
    incident = describe_incident(LOGS[name])
    for seed in range(10 if exhaustive else 2):
        random = Random(seed)
        shuffled = []
        for lines in split_seconds(LOGS[name]):
            shuffled += random.sample(lines, len(lines)) if TIME.match(lines[0]) else lines
        assert describe_incident("\n".join(shuffled)) == incident, seed


@pytest.mark.slow
@pytest.mark.parametrize("name", ["partition", "disk-stops-token", "one-disk-fences-all", "hung-disk"])
def test_alphabetical_order_keeps_the_incident(name: str) -> None:
    assert describe_incident("\n".join(sorted(LOGS[name].splitlines()))) == describe_incident(LOGS[name]) != []


def test_true_order_is_never_changed() -> None:
    for log in LOGS.values():
        for lines in open_logs(log).logs.by_host.values():
            assert restore_order(lines) == lines


@pytest.mark.parametrize("texts", [(LEFT, FAILED), (FAILED, LEFT)])
@pytest.mark.parametrize("earlier", [TIMEOUT, "corosync[9]: [TOTEM ] A new membership (1.3c) was formed. Members"])
def test_departure_counts_once(earlier: str, texts) -> None:
    log = make_log({2: earlier}) + make_second(6, texts) + make_log({47: JOINED})
    assert describe_incident(log)[0].count("2 was out of the membership for 41.0 s") == 1


def test_ring_ids_order_the_changes_of_one_second() -> None:
    for texts in permutations([LEFT, FAILED, JOINED]):
        [lines] = open_logs(make_second(6, texts)).logs.by_host.values()
        assert [line.text for line in restore_order(lines)] == [text.split("] ")[-1] for text in (LEFT, FAILED, JOINED)]


def test_round_that_begins_as_another_ends_stays_behind_it() -> None:
    def log_sync(time_s: int, *texts: str) -> str:
        return make_second(time_s, (f"pmxcfs[8]: [dcdb] notice: {text}" for text in texts))

    start = ("members: 1/8, 2/9", "starting data syncronisation")
    log = log_sync(0, *start) + log_sync(30, "received all states", "leader is 1/8", "all data is up to date", *start)
    [lines] = open_logs(log).logs.by_host.values()
    assert restore_order(lines) == lines


def test_boot_comes_first_in_its_second() -> None:
    error = "kernel: e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang:"
    earlier = make_log({0: JOINED, 20: CRON})
    clean = describe_incident(earlier + make_second(200, (BOOT, error)))
    assert "between Sep 9 03:00:20 and 03:03:20" in clean[0]
    assert describe_incident(earlier + make_second(200, (error, BOOT))) == clean
