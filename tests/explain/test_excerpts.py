"""Tests that each log line states its own fact, whichever other lines are missing."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from tests.commands import run_totemviz
from tests.explain.reading import BOOT, CASES, CRON, EXPIRY, NO_LINKS, START, explain, find_roots, make_log, open_logs
from totemviz.events.logcatalog.matcher import match_line
from totemviz.events.status import Part, State
from totemviz.examples.recordings import find_recording
from totemviz.explain.incidents import RecordedIncidents
from totemviz.explain.report import build_explain_report
from totemviz.model.spans.spans import Span
from totemviz.report.renderers import render_text
from totemviz.units import SECOND

EXCERPTS = Path(__file__).with_name("excerpts")
STOP = "corosync[8]: [MAIN  ] Corosync Cluster Engine exiting normally"
SAME_MEMBERS = "corosync[8]: [TOTEM ] A new membership (1.d) was formed. Members"
CONSENSUS = "corosync[8]: [TOTEM ] The consensus timeout expired."
RETRY = "pmxcfs[4]: [status] notice: cpg_send_message retry 10"
RETRANSMIT = "corosync[8]: [TOTEM ] Retransmit List: {:x}"


def read(pattern: str, recording: str = "") -> list[str]:
    directory = find_recording(recording).directory if recording else EXCERPTS
    return [path.read_text(encoding="utf-8") for path in sorted(directory.glob(pattern))]


@pytest.mark.parametrize(
    ("pattern", "state", "durations_s", "words"),
    [
        ("last-link.log", "knet_down", {"pve1": 2}, ["14:02:10", "node 3"]),
        ("totem-lines-only.log", "removed", {"node 3": 11.3}, ["18:53:23", "11.3 s"]),
        ("failover-excerpt.log", "guest_reassigned", {"ct:103": 0, "vm:102": 0}, ["CT 103", "pve3"]),
        ("oom.log", "pmxcfs_down", {"pve1": 2}, ["memory"]),
        ("large-packets.log", "message_stuck", {"pve1": 25}, ["17:16:45", "25.1 s", "pve3"]),
        ("broken-pair/*", "services_syncing", {"pve2": 32, "pve3": 32}, ["pve2 and pve3", "32.0 s"]),
        ("power-cut/*", "guest_down", {"ct:103": 121, "vm:102": 121}, ["restarted"]),
        ("near-miss.log", "watchdog_overdue", {"pve2": 56}, ["14:02:10", "4 s"]),
    ],
)
def test_excerpt_opens_with_its_fact(pattern: str, state: str, durations_s: dict[str, float], words: list[str]) -> None:
    report = explain(*read(pattern))
    assert report["outcome"]["states_s"][state] == pytest.approx(durations_s, abs=1)
    assert [word for word in words if word not in report["summary"]] == []


@pytest.mark.parametrize(
    ("lines", "states"),
    [
        pytest.param({0: NO_LINKS}, "knet_down", id="the last link"),
        pytest.param(dict.fromkeys((0, 0.1, 0.2), NO_LINKS), "", id="no links at a start that was cut off"),
        pytest.param({0: NO_LINKS, 0.1: "corosync[8]: [QUORUM] Sync members[1]: 1"}, "", id="the end of a start"),
        pytest.param({0: SAME_MEMBERS, 90: START}, "corosync_down", id="a daemon starts again"),
        pytest.param({0: STOP, 90: BOOT}, "corosync_down off", id="a clean stop before a boot"),
        pytest.param({time: RETRANSMIT.format(time) for time in range(9)}, "", id="different retransmissions"),
        pytest.param(dict.fromkeys((0, 5, 10), CONSENSUS), "forming", id="no membership forms"),
        pytest.param(dict.fromkeys((0, 500, 1000), CONSENSUS), "", id="occasional failures to form one"),
        pytest.param(dict.fromkeys((0, 5, 10), SAME_MEMBERS), "", id="the ring might work between memberships"),
        pytest.param({0: SAME_MEMBERS, 2: RETRY, 9: RETRY}, "services_syncing", id="a client waits"),
    ],
)
def test_lines_report_exactly_these_states(lines: dict[float, str], states: str) -> None:
    assert set(explain(make_log(lines))["outcome"]["states_s"]) == set(states.split())


@pytest.mark.parametrize(
    ("loss", "recovery"),
    [
        ("[KNET  ] link: host: 2 link: 0 is down", "[KNET  ] rx: host: 2 link: 0 is up"),
        ("[TOTEM ] A new membership (1.9) was formed. Members left: 2", "[QUORUM] Sync joined[1]: 2"),
        (
            "[QUORUM] This node is within the non-primary component and will NOT provide any services.",
            "[QUORUM] This node is within the primary component and will provide service.",
        ),
    ],
)
def test_two_outages_stay_apart_if_the_first_recovery_is_missing(loss: str, recovery: str) -> None:
    log = make_log({0: f"corosync[8]: {loss}", 3000: f"corosync[8]: {loss}", 3005: f"corosync[8]: {recovery}"})
    spans = RecordedIncidents(open_logs(log).merged).state.spans
    assert [span.next_state for span in spans if not span.is_neutral] == [State.UNKNOWN, State.OK]


def test_ring_does_not_look_healthy_after_the_last_line_of_a_stall() -> None:
    spans = RecordedIncidents(open_logs(*read("broken-pair/pve2.log")).merged).state.spans
    *_, stall, last = (span.state for span in spans if span.key == (2, Part.TOKEN, ""))
    assert (stall, last) == (State.SERVICES_SYNCING, State.UNKNOWN)


def test_flood_of_retransmissions_keeps_its_duration() -> None:
    log = make_log({number / 20: RETRANSMIT.format(21) for number in range(520)})
    assert explain(log)["outcome"]["states_s"]["message_stuck"]["pve1"] == pytest.approx(26, abs=1.1)


def test_only_a_recent_disk_error_is_a_cause() -> None:
    assert find_roots(read("hung-disk-kernel-lines.log"), State.FENCED) == {State.DISK_FAILING}
    log = make_log({0: "kernel: I/O error, dev sdb, sector 8", 900: EXPIRY})
    assert find_roots([log], State.FENCED) == {State.WATCHDOG_EXPIRED}


def test_restart_of_a_quiet_node_is_dated_by_its_peers() -> None:
    report = explain(*read("hung-disk-lost-lines.log"), *read("pve[12].log", "hung-disk"))
    assert "18:57:50" in report["summary"] and "disk" in report["hints"][0]


@pytest.mark.parametrize(("pattern", "root"), [("pve[12].log", State.SILENT), ("*.log", State.COROSYNC_PAUSED)])
def test_logs_show_a_lost_commit_token(pattern: str, root: State) -> None:
    logs = read(pattern, "disk-stops-token")
    report = explain(*logs)
    assert report["outcome"]["chain"][0]["kind"] == "corosync_down"
    assert find_roots(logs, State.REMOVED) == find_roots(logs, State.TOKEN_TIMEOUT) == {root}
    assert "2.06 s" in report["summary"] and "6.88 s" in report["summary"]


def test_report_without_an_incident_opens_with_the_most_serious_meaning() -> None:
    text = "Could not open /etc/corosync/authkey: [click](http://example.com)"
    summary = explain(make_log({0: RETRANSMIT.format(1), 1: f"corosync[8]: [MAIN  ] {text}", 2: CRON}))["summary"]
    assert match_line("corosync", text).message.meaning in summary
    assert text in summary


def test_routine_lines_are_explained_and_nothing_is_made_up() -> None:
    report = explain(make_log(dict.fromkeys(range(40), "pmxcfs[4]: [status] notice: received log")))
    assert match_line("pmxcfs", "received log").message.meaning in report["log_messages"][0]
    assert report["outcome"]["token_timeout_s"] is report["outcome"]["quorate"] is None


def test_post_with_only_a_configuration_is_checked() -> None:
    report = json.loads(run_totemviz("explain", "--json", EXCERPTS / "post-with-conf.txt").stdout)
    assert report["timeouts_ms"]["token"] == 3650
    assert [finding["at"] for finding in report["findings"] if finding["kind"] == "refused"] == ["line 1"]


def test_post_with_a_part_of_a_configuration_asks_for_the_whole_file() -> None:
    result = run_totemviz("explain", "--json", EXCERPTS / "conf-fragment.txt")
    report = json.loads(result.stdout)
    assert report["findings"] == []
    assert "nodelist" in report["headline"]
    assert "conf-fragment.txt:1: " in report["warnings"][0]


@pytest.mark.parametrize(
    ("path", "count"), [(EXCERPTS / "four-short-timeouts.log", 4), (CASES / "log-six-short-outages.txt", 6)]
)
def test_separate_timeouts_are_counted_instead_of_added_up(path: Path, count: int) -> None:
    report = explain(path.read_text())
    counts = {step["kind"]: step["count"] for step in report["outcome"]["chain"]}
    assert counts["token_timeout"] == count and "forming" not in counts
    assert all(float(seconds) < 13 for seconds in re.findall(r"([\d.]+) s\b", report["summary"]))


def test_repeated_memberships_are_counted() -> None:
    assert "3 lines" in explain(make_log(dict.fromkeys((0, 5, 10), SAME_MEMBERS)))["summary"]


@pytest.mark.parametrize("has_memberships", [True, False])
def test_line_about_another_peer_does_not_end_a_link_failure(has_memberships: bool) -> None:
    lines = read("link-duration.log")[0].splitlines(keepends=True)
    incidents = RecordedIncidents(open_logs("".join(lines if has_memberships else [lines[0], lines[-1]])).merged)
    assert not any("6 h" in incidents.summarize(incident) for incident in incidents.ranked)


def test_removal_that_no_log_has_seen_begin_has_no_duration() -> None:
    assert "6.3 ms" not in explain(*read("pve[23].log", "disk-stops-token"))["summary"]
    joined = "corosync[9]: [TOTEM ] A new membership (1.{}) was formed. Members joined: {}".format
    members = "corosync[9]: [QUORUM] Members[{}]: {}".format
    lines = {
        0: "corosync[8]: [QUORUM] Members[3]: 1 2 3",
        10: START,
        20: joined(24, 2),
        20.1: members(2, "1 2"),
        27: joined(28, 3),
        27.1: members(3, "1 2 3"),
    }
    report = explain(make_log(lines))
    assert "node 3" in report["outcome"]["states_s"]["removed"] and " 7 s" not in report["summary"]


def test_older_ring_in_another_log_brings_no_node_back() -> None:
    assert [step["kind"] for step in explain(*read("older-ring.log"))["outcome"]["chain"]] == ["removed"]


def test_end_of_a_separation_does_not_say_which_side_has_returned() -> None:
    inputs = open_logs((CASES / "log-two-nodes-other-one-returns.txt").read_text())
    assert not any("rejoin" in line for line in render_text(build_explain_report(inputs)))


def test_unrecognized_line_is_only_listed() -> None:
    report = explain(*read("unknown-first.log"))
    assert "0 errors" in report["unrecognized_errors"][0] and "error" not in report["summary"]


def test_opening_quotes_a_line_intact_and_explains_it_once() -> None:
    report = explain(*read("quote.log"))
    assert "used <= size" in report["summary"] and not report["log_messages"]


def test_opening_dates_only_the_worst_of_several_incidents() -> None:
    report = explain(*read("began.log"))
    assert "worst" in report["summary"] and "Mar 3" in report["other_incidents"][0]


def test_outdated_configuration_names_the_package_that_fixes_the_ghost_member_bug() -> None:
    report = explain("Received config version (5) is different than my config version (4)! Exiting")
    assert "3.1.10-pve3" in report["summary"]


def test_lock_timeout_might_be_due_to_another_task() -> None:
    assert "hold" in explain((CASES / "log-storage-lock-held-by-another-task.txt").read_text())["summary"]


# The property: lines keep their facts if other lines are removed, and no other fact appears.

ABSENT = {State.REMOVED, State.SEPARATED}
LINK_LOST = {State.KNET_DOWN, State.LINK_DOWN}
FACTS = [
    (r"(?:Members left|message\. failed|Sync left\[\d\]): ([\d ]+)", ABSENT),
    (r"host: (\d) has no active links", {State.KNET_DOWN}),
    (r"Node (\d) was shut down", {State.COROSYNC_DOWN}),
    (r"recover service '(.*?)'", {State.GUEST_REASSIGNED}),
]
"""The states that a line requires for the nodes or the guest in it. These patterns don't depend on the catalog."""

WEAKER_FORMS = {
    State.REMOVED: ABSENT,
    State.SEPARATED: ABSENT,
    State.LINK_DOWN: LINK_LOST,
    State.FORMING: {State.SERVICES_SYNCING},
}


class Reading:
    """The problems that some lines of one host show, with local times."""

    def __init__(self, lines: list[str]) -> None:
        inputs = open_logs("\n".join(lines))
        self.lines = list(inputs.logs.iter_lines())
        self.epoch_ns = inputs.timeline[0].body.epoch_ns
        self.spans = [span for span in RecordedIncidents(inputs.merged).state.spans if not span.is_neutral]

    def iter_spans(self, time_ns: int, states: set[State], tolerance_ns: int = SECOND) -> Iterator[Span]:
        time_ns -= self.epoch_ns
        for span in self.spans:
            is_current = span.start_ns <= time_ns + tolerance_ns and not span.has_ended(time_ns - tolerance_ns)
            if is_current and span.state in states:
                yield span

    def collect_subjects(self, time_ns: int, states: set[State], tolerance_ns: int = SECOND) -> set[str]:
        return set().union(*map(name_subjects, self.iter_spans(time_ns, states, tolerance_ns)))


def name_subjects(span: Span) -> set[str]:
    """Return the other nodes or the guest that a span is about. The ID of the host itself might be unknown."""
    if span.state in (State.SEPARATED, *LINK_LOST):
        return set(map(str, span.status.peers))
    return {str(span.node) if span.state in (State.REMOVED, State.COROSYNC_DOWN, State.SILENT) else span.status.name}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pattern", "recording"),
    [
        ("pve1.log", "disk-stops-token"),
        ("pve1.log", "hung-disk"),
        ("pve1.log", "catch-up"),
        ("pve2.log", "power-loss"),
        ("pve3.log", "partition"),
        ("broken-pair/pve3.log", ""),
    ],
)
def test_facts_survive_the_removal_of_other_lines(pattern: str, recording: str, exhaustive: bool) -> None:
    lines = read(pattern, recording)[0].splitlines()
    whole = Reading(lines)
    random = Random(0)
    for _ in range(60 if exhaustive else 15):
        kept = [lines[index] for index in sorted(random.sample(range(len(lines)), random.randrange(2, len(lines))))]
        excerpt = Reading(kept)
        text = "\n".join(kept)
        for line in excerpt.lines:
            for regex, states in FACTS:
                if match := re.search(regex, line.text):
                    assert set(match[1].split()) <= excerpt.collect_subjects(line.time_ns, states), (line.text, text)
            if line.text.endswith("is down"):  # The loss of a last link takes precedence over any other link.
                assert excerpt.collect_subjects(line.time_ns, LINK_LOST), (line.text, text)
            if match := re.search(r"(?:Members joined|Sync joined\[\d\]): ([\d ]+)", line.text):
                absent = excerpt.collect_subjects(line.time_ns + SECOND, ABSENT, 0)
                assert absent.isdisjoint(match[1].split()), (line.text, text)
        for span in excerpt.spans:
            states = {span.state, *WEAKER_FORMS.get(span.state, ())}
            assert name_subjects(span) <= whole.collect_subjects(excerpt.epoch_ns + span.start_ns, states), (span, text)
