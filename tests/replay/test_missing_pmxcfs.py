"""Tests that logs and captures don't show pmxcfs as healthy while it isn't running or has left its group."""

import re
from pathlib import Path

import pytest

from tests.replay.test_log_claims import SYNCED, list_statuses, replay
from tests.replay.test_shown_facts import draw_cluster, draw_lanes, open_capture, simulate
from tests.sim.runs import seconds
from totemviz.analysis.history import History
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.sim import interventions as act
from totemviz.state.facts import Component, FactKey, Status

PMXCFS = FactKey(1, Component.PMXCFS)
REFUSALS = tuple(
    f"{time} pve1 pve-ha-lrm[8]: cluster file system update failed - ipcc_send_rec[1] failed: Connection refused"
    for time in ("00:10", "00:30", "00:50")
)
KILLED = "00:10 pve1 systemd[1]: pve-cluster.service: Main process exited, code=killed, status=9/KILL"


@pytest.mark.parametrize("lines", [REFUSALS, (KILLED, *REFUSALS)])
def test_missing_pmxcfs_is_drawn_as_not_running(lines: tuple[str, ...]) -> None:
    timeline = replay(f"00:00 {SYNCED}", *lines)
    assert re.search(r"pmxcfs +not running", draw_cluster(timeline, 40))
    assert re.search(r"pmxcfs .*not running", draw_lanes(timeline))


@pytest.mark.parametrize(
    ("line", "status"),
    [
        ("pmxcfs[9]: [dcdb] notice: all data is up to date", Status.RUNNING),
        ("pmxcfs[9]: [quorum] crit: quorum_initialize failed: 2", Status.RUNNING),
        ("pve-ha-lrm[8]: status change lost_agent_lock => active", Status.UNKNOWN),
        ("pve-ha-crm[7]: status change wait_for_quorum => slave", Status.UNKNOWN),
    ],
)
def test_pmxcfs_is_missing_only_until_a_line_shows_that_it_runs(line: str, status: Status) -> None:
    statuses = list_statuses(PMXCFS, f"00:00 {SYNCED}", *REFUSALS, f"01:00 pve1 {line}", f"02:00 {SYNCED}")
    assert statuses[-2:] == [(10, Status.NOT_RUNNING), (60, status)]


def test_pmxcfs_that_restarts_within_a_second_is_not_shown_as_missing() -> None:
    restart = "00:10 pve1 pmxcfs[9]: [dcdb] notice: all data is up to date"
    statuses = list_statuses(PMXCFS, f"00:00 {SYNCED}", KILLED, restart, f"02:00 {SYNCED}")
    assert Status.NOT_RUNNING not in dict(statuses).values()


@pytest.mark.parametrize("node", [1, 2])
def test_capture_shows_pmxcfs_outside_its_group_until_it_joins_again(node: int, tmp_path: Path) -> None:
    faults = (
        act.KillProcess(at=seconds(8), node=node, process="pmxcfs"),
        act.RestartService(at=seconds(16), node=node, process="pmxcfs"),
    )
    inputs = open_capture(simulate(3, 24, *faults), tmp_path)
    timeline = inputs.timeline
    assert "left its CPG group" in summarize_incident(inputs.diagnosis)
    screens = (draw_cluster(timeline, time_s) for time_s in (1, 6, 16))  # The first packet is sent after 5 s.
    assert [len(re.findall(r"pmxcfs +left its CPG group", screen)) for screen in screens] == [0, 1, 0]
    assert re.search(r"pmxcfs .*left its CPG group", draw_lanes(timeline))
    history = History(timeline)
    history.update()
    assert [(step.kind, [*step.nodes]) for step in history.steps if step.is_problem] == [("pmxcfs_left", [node])]


def test_capture_omits_the_brief_absence_of_pmxcfs_in_a_shutdown(tmp_path: Path) -> None:
    timeline = open_capture(simulate(3, 40, act.ShutDownNode(at=seconds(8), node=3)), tmp_path).timeline
    assert "CPG" not in draw_lanes(timeline)
