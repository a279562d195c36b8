"""Tests that the views and the outcome stay true while a membership change is incomplete or overdue."""

from __future__ import annotations

import pytest

from tests.tui.test_combined_faults import read_headline, simulate
from totemviz.analysis.history.lane_wording import describe_change
from totemviz.api.outcome import build_outcome
from totemviz.state.facts import Status

pytestmark = pytest.mark.slow

SWITCH_FAILURE = "kill node=3 process=pmxcfs at=14s", "fail_switch duration=17s at=23s"
ENDLESS_CHANGE = "partition_one_way source=4 target=1 at=12s", "power_loss node=2 at=29s", "heal at=51s"
HUNG_DISK = "disk_fault node=2 fault=stuck at=11s"


def test_split_label_shows_that_it_omits_a_node_that_is_forming_a_membership() -> None:
    session = simulate(45, *SWITCH_FAILURE, nodes=4, seed=5130)
    session.history.update(session.cursor_time_ns)
    data = session.history.data
    splits = (change for change in data.facts.changes if change.fact.status is Status.SPLIT)
    labels = {describe_change(change, data.format_nodes).labels[0] for change in splits}
    assert labels == {"split: A / B / C / D", "split: B D / A / C", "split: B D / A / …", "split: B C D / A"}


def test_outcome_dates_the_last_node_that_rejoins_within_a_second() -> None:
    text = str(build_outcome(simulate(45, *SWITCH_FAILURE, nodes=4, seed=5130)))
    assert "42.6 s  A B C D rejoined (the last one at 42.9 s)" in text


@pytest.mark.parametrize("until_s", [28, 32, 38])
def test_fencing_does_not_decide_quorum_if_the_node_cannot_join_the_next_membership(until_s: int) -> None:
    headline = read_headline(simulate(until_s, HUNG_DISK, "power_loss node=3 at=27s", seed=5126))
    assert "will fence B" in headline and "if B is fenced" not in headline


@pytest.mark.parametrize(("fault", "decides"), [("power_loss node=3", True), ("shutdown node=3 reboot=true", False)])
def test_fencing_decides_quorum_only_if_the_missing_node_stays_offline(fault: str, decides: bool) -> None:
    headline = read_headline(simulate(50, f"{fault} at=5s", "disk_fault node=2 fault=stuck at=25s"))
    assert "will fence B" in headline and ("lose quorum if B is fenced" in headline) == decides


def test_nodes_with_a_stale_quorum_status_have_not_kept_quorum() -> None:
    outcome = build_outcome(simulate(60, *ENDLESS_CHANGE, nodes=4, seed=5134))
    assert "kept quorum" not in outcome.summary and not outcome.kept_quorum
    assert "pve1 and pve3 had too few votes for 20 s" in outcome.summary
    assert "a membership change blocked writes on pve1 and pve3 for 31 s" in outcome.summary
    assert "couldn't write meanwhile" not in str(outcome)


def test_nodes_with_a_stale_quorum_status_have_no_quorum_at_the_end() -> None:
    assert "no node has quorum at the end" in build_outcome(simulate(48, *ENDLESS_CHANGE, nodes=4, seed=5134)).summary


def test_lock_that_returns_after_the_watchdog_has_expired_is_too_late() -> None:
    faults = "shutdown node=2 reboot=true at=9s", "pause node=1 process=host duration=33s at=28s"
    assert "90.0 s  C HA lock regained too late" in str(build_outcome(simulate(92, *faults, seed=5131)))


def test_token_is_not_lost_for_a_node_whose_corosync_was_killed() -> None:
    faults = "loss nodes=3 percent=60 at=9s", "kill node=5 process=corosync at=24s"
    assert "token lost for A B D" in [
        step.text for step in build_outcome(simulate(35, *faults, nodes=5, seed=5138)).chain
    ]
