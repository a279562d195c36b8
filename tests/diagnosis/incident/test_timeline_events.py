"""Tests that logs and recordings produce the events and the chain of dominoes of their known story."""

from __future__ import annotations

import tomllib
from collections.abc import Sequence
from functools import cache
from pathlib import Path

import pytest

from tests.diagnosis.check_cases import CASES
from totemviz.analysis.history import History
from totemviz.analysis.history.domino_graph import link_dominoes
from totemviz.analysis.history.dominoes import Domino
from totemviz.diagnosis.incident.correlate import HealthStatus
from totemviz.diagnosis.incident.finding import FINDING_TYPES, FindingCategory
from totemviz.diagnosis.incident.timeline_causes import EPISODE_TYPES
from totemviz.session.input_loading import InputOpener, Inputs
from totemviz.state.cluster import ClusterState
from totemviz.totem.config import TotemConfig
from totemviz.totem.effects import Log
from totemviz.trace import events as ev
from totemviz.trace.timeline import detect_recording_source
from totemviz.units import SECOND

ROOT = Path(__file__).parents[3]
STORIES = tomllib.loads(Path(__file__).with_name("stories.toml").read_text(encoding="utf-8"))


@cache
def open_files(*paths: Path) -> Inputs:
    with InputOpener() as opener:
        inputs = opener.open_inputs([str(path) for path in paths])
        assert len(inputs.timeline)
        return inputs


def open_story(name: str) -> Inputs:
    """Open a real-world case, a bundled recording, or the logs of a recording of the HA stack."""
    if (CASES / name).exists():
        return open_files(CASES / name / "journal.txt")
    if (recording := ROOT / "lessons" / "recordings" / name).exists():
        return open_files(recording)
    return open_files(*sorted((ROOT / "tests" / "ha" / "recordings" / name).glob("*.log")))


def open_log(tmp_path: Path, *lines: str) -> Inputs:
    (tmp_path / "journal.txt").write_text("".join(f"2026-03-02T{line}\n" for line in lines))
    return open_files(tmp_path / "journal.txt")


def list_arrows(inputs: Inputs) -> list[str]:
    """Return each domino as `kind nodes`, preceded by `cause >` if it has one."""
    history = History(inputs.timeline)
    history.update()

    def describe(domino: Domino) -> str:
        nodes = sorted(history.data.names[node] for node in domino.nodes)
        return " ".join((domino.kind.removeprefix("finding:"), *nodes))

    links = link_dominoes(history.dominoes).items()
    return [" > ".join(filter(None, (" + ".join(map(describe, causes)), describe(effect)))) for effect, causes in links]


def find_events(inputs: Inputs, body_type: type) -> Sequence[ev.Event]:
    return [event for event in inputs.timeline if isinstance(event.body, body_type)]


@pytest.mark.parametrize("name", STORIES)
def test_dominoes_agree_with_the_known_story(name: str) -> None:
    assert list_arrows(open_story(name)) == STORIES[name]
    is_recording = (ROOT / "lessons" / "recordings" / name).exists()
    assert detect_recording_source(open_story(name).timeline) == ("capture" if is_recording else "log")


def test_every_log_case_with_an_incident_has_a_story() -> None:
    names = [path.name for path in sorted(CASES.glob("log-*"))]
    broken = [name for name in names if open_story(name).diagnosis.health is HealthStatus.SOMETHING_BROKE]
    assert len(broken) > 20
    assert [name for name in broken if not STORIES.get(name)] == []


def test_every_problem_that_a_log_line_can_show_has_a_card() -> None:
    serious = (FindingCategory.FAILURE, FindingCategory.CAUSE)
    kinds = [
        kind for kind, properties in FINDING_TYPES.items() if properties.messages and properties.category in serious
    ]
    assert [kind for kind in kinds if not EPISODE_TYPES[kind].summary] == []
    assert [kind for kind, card in EPISODE_TYPES.items() if kind not in FINDING_TYPES or len(card.summary) > 18] == []


def test_a_node_appears_once_and_the_warning_reveals_the_token_timeout() -> None:
    started = open_story("log-switch-outage-two-fenced").timeline[0].body
    assert [(node.nodeid, node.name) for node in started.nodes] == [
        (2, "node 2"),
        (3, "pve3"),
        (4, "pve4"),
        (5, "pve5"),
    ]
    assert started.timeouts_ms == TotemConfig.derive(5).timeouts_ms


def test_all_timeouts_follow_from_the_logged_token_timeout() -> None:
    expected = TotemConfig.derive(3, {"token_coefficient": 125}).timeouts_ms
    assert open_story("a-cut-off").timeline[0].body.timeouts_ms == expected


@pytest.mark.parametrize("last_line", ["softdog: Initiating system reset", "softdog: Initiating system reboot", ""])
def test_a_reset_is_inferred_only_if_the_kernel_does_not_log_it(tmp_path: Path, last_line: str) -> None:
    lines = ["10:00:00+00:00 pve3 watchdog-mux[7]: client (PID 9) watchdog expired - disable watchdog updates"]
    inputs = open_log(tmp_path, *lines, *[f"10:00:12+00:00 pve3 kernel: {last_line}"] * bool(last_line))
    (fenced,) = find_events(inputs, ev.NodeFenced)
    assert (fenced.time_ns, fenced.inferred) == ((12 * SECOND, False) if last_line else (11 * SECOND, True))


def test_a_fault_of_another_node_is_not_the_cause_of_a_reset(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path,
        "10:00:00+00:00 pve1 kernel: blk_update_request: I/O error, dev sda, sector 8",
        "10:00:40+00:00 pve2 watchdog-mux[7]: client (PID 9) watchdog expired - disable watchdog updates",
    )
    assert list_arrows(inputs) == ["disk_failed pve1", "watchdog_expired pve2", "watchdog_expired pve2 > fenced pve2"]


@pytest.mark.parametrize(("time_s", "state"), [(5, "SILENT"), (100, "DOWN")])
def test_a_node_that_is_isolated_or_fenced_is_not_operational(time_s: int, state: str) -> None:
    timeline, cluster = open_story("a-cut-off").timeline, ClusterState()
    silence = next(event for event in timeline if isinstance(event.body, ev.NodeSilent))
    for event in timeline[: timeline.position_at(silence.time_ns + (time_s - 4) * SECOND) + 1]:
        cluster.apply(event)
    assert cluster.nodes[3].state == state


def test_the_timeline_covers_the_logs_after_the_capture() -> None:
    inputs = open_story("hung-disk")
    assert len(find_events(inputs, Log)) == sum(stats.known for stats in inputs.diagnosis.history.logs.file_stats)
    assert [event.body.guest for event in find_events(inputs, ev.GuestStarted)] == ["ct:103", "vm:102"]
    times_ns = [event.time_ns for event in inputs.timeline]
    assert times_ns == sorted(times_ns)


def test_the_timeline_covers_the_logs_before_the_capture(tmp_path: Path) -> None:
    recording = ROOT / "lessons" / "recordings" / "partition"
    earlier = tmp_path / "earlier.log"
    earlier.write_text(
        "2026-12-25T17:53:00.000000+00:00 pve2 watchdog-mux[7]: client (PID 9) watchdog is about to expire\n"
        "2026-12-25T17:53:01+00:00 pve2 corosync[531]:   [TOTEM ] A processor failed, forming new configuration.\n"
    )
    inputs, plain = open_files(recording, earlier), open_files(recording)
    assert find_events(inputs, ev.WatchdogWarned)[0].time_ns == 0
    (shifted,), (original,) = (find_events(files, ev.NodeSilent) for files in (inputs, plain))
    lead_ns = plain.timeline[0].body.epoch_ns - inputs.timeline[0].body.epoch_ns
    assert (shifted.time_ns, shifted.body.until_ns) == (original.time_ns + lead_ns, original.body.until_ns + lead_ns)
    assert inputs.open_session().cursor_time_ns == shifted.time_ns  # The capture shows what the user is interested in.


def test_a_planned_reboot_is_not_a_problem() -> None:
    history = History(open_story("log-upgrade-restarts-corosync-then-reboot").timeline)
    history.update()
    assert history.dominoes and not history.has_problem
