"""Tests for the comparison of two runs and of two nodes."""

from __future__ import annotations

import pytest

from tests.views.cluster.situations import at, simulate
from totemviz.events import events as ev
from totemviz.model.analysis.diff import DiffRow, compare_nodes, compare_runs, find_first_difference
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import CutPower, KillProcess, PauseProcess, SkewClock, StallDisk, WriteFile
from totemviz.sim.scenario import HaSpec, Scenario, build_cluster_conf
from totemviz.units import SECOND, Duration


@pytest.fixture(scope="module")
def session() -> Simulation:
    scenario = Scenario(ha=HaSpec((1, 2, 3)))
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.advance(3 * SECOND)
    session.intervene(WriteFile(node=1))
    session.advance(12 * SECOND)
    session.rewind(11 * SECOND)
    session.intervene(WriteFile(node=3, path="never.cfg"))
    session.intervene(CutPower(node=3))
    session.advance(11 * SECOND)
    return session


def test_compare_runs_reports_differences_between_branches(session: Simulation, snapshot) -> None:
    main, branch = session.branch_tree.branches
    diverged_id = find_first_difference(main.timeline, branch.timeline)
    assert diverged_id == branch.forked_at + 1
    positions = (main.cursor.position, branch.cursor.position)
    comparison = compare_runs(main.cursor, branch.cursor, 15 * SECOND)
    assert (main.cursor.position, branch.cursor.position) == positions
    assert comparison.first_difference is not None
    assert isinstance(comparison.first_difference[1].body, ev.Intervened)  # type: ignore[union-attr]
    rows = {row.label: row for row in comparison.rows}
    assert (rows["your writes"].first, rows["your writes"].second) == snapshot
    rings = rows["new memberships"]
    assert (rings.first, rings.second) == ("0", "1"), "one ring, on however many nodes"
    assert rows["C"].differs and rows["C"].second == "offline"
    assert rows["A"].first.endswith("of A, B and C, quorum")
    assert rows["A"].second.endswith("of A and B, quorum")
    assert (rows["VM 130 downtime"].first, rows["VM 130 downtime"].second) == snapshot
    assert "VM 110 downtime" not in rows
    early = {row.label: row for row in compare_runs(main.cursor, branch.cursor, 9 * SECOND).rows}
    assert early["longest time in which no node received a token"].differs, "it is missing still"


def test_runs_are_equal_before_they_diverge(session: Simulation) -> None:
    main, branch = session.branch_tree.branches
    comparison = compare_runs(main.cursor, branch.cursor, 3 * SECOND)
    assert not any(row.differs for row in comparison.rows)
    assert find_first_difference(main.timeline, main.timeline) is None


def test_compare_nodes_reports_state_members_and_disk(session: Simulation) -> None:
    rows = {row.label: row for row in compare_nodes(session.cursor.state, 1, 3)}
    assert (rows["state"].first, rows["state"].second) == ("operational", "down")
    assert rows["members"].first == "A and B"
    assert rows["disk"].first == rows["disk"].second


def test_compare_nodes_says_first_that_a_node_is_blocked() -> None:
    session = Simulation(Scenario(), build_cluster_conf(Scenario()))
    session.advance(SECOND)
    session.intervene(PauseProcess(node=2, duration=Duration(9 * SECOND)))
    session.advance(SECOND)
    row = compare_nodes(session.cursor.state, 1, 2)[0]
    assert (row.label, row.first, row.differs) == ("problem", "–", True)


def test_the_time_without_a_token_continues_while_all_nodes_are_off() -> None:
    scenario = Scenario(interventions=tuple(CutPower(at=Duration(SECOND), node=node) for node in (1, 2, 3)))
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.advance(31 * SECOND)
    rows = {row.label: row for row in compare_runs(session.cursor, session.cursor, 31 * SECOND).rows}
    assert rows["longest time in which no node received a token"].first.startswith("30.")


def read_rows(session: Simulation) -> dict[str, str]:
    return {row.label: row.first for row in compare_runs(session.cursor, session.cursor, session.now_ns).rows}


def test_a_lost_write_does_not_seem_to_be_safe(snapshot) -> None:
    session = simulate(5, WriteFile(at=at(3), node=1), *(CutPower(at=at(4), node=node) for node in (1, 2, 3)))
    assert read_rows(session)["your writes"] == snapshot


def test_a_missing_daemon_is_not_shown_as_a_healthy_or_offline_node() -> None:
    kills = KillProcess(at=at(3), node=1, process="pmxcfs"), KillProcess(at=at(3), node=2, process="corosync")
    rows = read_rows(simulate(3.05, *kills))
    assert rows["A"].startswith("pmxcfs")
    assert rows["B"].startswith("corosync")


def test_the_comparison_names_the_fenced_nodes(session: Simulation) -> None:
    assert read_rows(simulate(17, SkewClock(at=at(5), node=3, offset=at(70)), ha=True))["fenced so far"] == "C"
    assert read_rows(session)["fenced so far"] == "nobody"


def test_a_node_that_is_about_to_be_fenced_does_not_seem_to_be_safe(snapshot) -> None:
    jump = SkewClock(at=at(5), node=3, offset=at(70))
    assert read_rows(simulate(7, jump, ha=True))["fenced so far"] == snapshot


def test_a_node_in_gather_does_not_seem_to_have_lost_all_members() -> None:
    state = simulate(7, CutPower(at=at(3), node=3)).cursor.state
    assert compare_nodes(state, 1, 3)[1] == DiffRow("members", "not agreed yet", "–")


def test_an_unknown_value_is_not_a_difference() -> None:
    assert [DiffRow("aru", "5", other).differs for other in ("?", "5", "6")] == [False, False, True]


def test_compared_nodes_show_a_disk_stall_and_no_counters_of_a_dead_corosync() -> None:
    session = simulate(4, CutPower(at=at(3), node=1), StallDisk(at=at(3), node=2, duration=at(9)), nodes=2)
    rows = {row.label: row for row in compare_nodes(session.cursor.state, 1, 2)}
    assert (rows["aru"].first, rows["disk"].second) == ("–", "stalls")
