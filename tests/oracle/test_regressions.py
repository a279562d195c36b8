"""Tests of the runs in `regression_runs`, and of similar runs that need more than a check."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.oracle.actual import Actual
from tests.oracle.checks.card_words import check_card_words
from tests.oracle.checks.data import check_guarantees_are_true, has_stranded_write
from tests.oracle.checks.details import find_false_fields
from tests.oracle.checks.ha_sentences import check_ha_sentences_are_true
from tests.oracle.checks.headline import check_statements_are_true
from tests.oracle.checks.lanes import (
    list_daemon_statuses,
)
from tests.oracle.checks.ring_sentences import check_ring_sentences
from tests.oracle.regression_runs import REGRESSIONS, STUCK_AFTER_REGAINING_LOCK
from tests.oracle.runner import find_mismatches, take_samples
from tests.oracle.runs import Run, make_busy_run, make_manual_migration_run, make_random_run, make_run
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.sim.scenario import build_cluster_conf
from totemviz.sim.world import World
from totemviz.state.facts import Status
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND


@pytest.mark.slow
@pytest.mark.parametrize("name", REGRESSIONS)
def test_views_match_simulated_daemons(name: str) -> None:
    run, *checks = REGRESSIONS[name]
    assert [str(mismatch) for mismatch in find_mismatches(run, checks)] == []


@pytest.mark.slow
@pytest.mark.parametrize("node", [0, 1, 2], ids=["no fault", "the source fails", "the target fails"])
def test_views_match_a_manual_migration(node: int) -> None:
    run = make_manual_migration_run(*([(7, "Cut the power to {", node)] if node else []))
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "has_qdevice"),
    [
        ("fail_switch node=0 duration=12s", False),
        ("fail_switch node=0 duration=12s", True),
        ("fail_switch duration=12s", True),
        ("flap_link interval=14s downtime=9s", False),
        ("partition nodes=2", True),
        ("loss source=2 percent=30", False),
        ("delay nodes=2 delay=300ms", True),
    ],
)
def test_views_match_a_node_that_is_added_during_a_fault(fault: str, has_qdevice: bool) -> None:
    steps = (5, "Run any", 2, f"action={fault}"), (10, "Run any", 1, "action=add_node")
    run = make_run(26, *steps, nodes=2 if has_qdevice else 3, has_qdevice=has_qdevice)
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["restart_service downtime=9s", "restart_service downtime=200ms", "kill"])
def test_views_match_a_pmxcfs_that_loses_corosync(fault: str) -> None:
    run = make_run(18, (4, "Run any", 1, f"action={fault} node=1 process=corosync"))
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
def test_views_match_links_with_jitter() -> None:
    run = make_run(30, (5, "Run any", 3, "action=delay nodes=3 delay=1ms jitter=900ms"))
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
def test_a_warning_is_traced_to_a_paused_member_that_has_since_been_fenced() -> None:
    *_, sample = take_samples(STUCK_AFTER_REGAINING_LOCK)
    warning = sample.list_events(ev.WatchdogWarned)[-1]
    root, _ = sample.history.graph.trace_back(warning.id)[-1]
    assert (warning.node, root.node, root.body.action) == (5, 2, "pause")


@pytest.mark.slow
def test_a_refused_write_is_traced_to_a_loss_of_quorum_that_has_just_ended() -> None:
    *_, sample = take_samples(make_busy_run(5344)._replace(duration_s=7, step_share=0))
    writes = sample.list_events(ev.WriteFinished)
    refused = [event for event in writes if event.node == 1 and event.body.result == -Errno.EACCES]
    relations = {sample.history.graph.find_causes(event)[0].relation for event in refused if event.time_ns > 2 * SECOND}
    assert relations == {"/etc/pve is read-only without quorum"}


@pytest.mark.slow
def test_views_match_a_shutdown_that_waits_for_a_migration() -> None:
    migration = 10, "Run any", 1, "action=migrate_guest node=1 vmid=120 target=3"
    run = make_run(60, migration, (11, "Reboot", 2))
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
@pytest.mark.parametrize("later", ["fail_switch duration=20s", "partition nodes=3", "flap_link node=2"])
def test_views_match_overlapping_outages(later: str) -> None:
    run = make_run(40, (5, "Make the NIC", 3), (7, "Run any", 1, f"action={later}"))
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
def test_views_match_the_start_of_a_guest_that_was_stopped_on_purpose() -> None:
    stop = 5, "Run ha-manager", 1, "set vm:120 --state stopped"
    run = make_run(55, stop, (35, "Run ha-manager", 1, "set vm:120 --state started"))
    *_, sample = take_samples(run)
    assert sample.state.guests["vm:120"].last_downtime_ns > 0
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
def test_views_match_a_command_that_is_discarded_during_a_migration() -> None:
    migrate = "action=migrate_guest node=1 vmid=110 target="
    run = make_run(35, (5, "Run any", 1, f"{migrate}2"), (15, "Run any", 1, f"{migrate}3"))
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("duration_s", "first", "second"),
    [
        (75, 'ha_manager command="crm-command disarm-ha freeze"', "power_loss node=2"),
        (200, "partition nodes=3", "expected_votes node=3 votes=1"),
    ],
)
def test_views_match_ha_that_does_not_fence(duration_s: int, first: str, second: str) -> None:
    run = make_run(duration_s, (5, "Run any", 1, f"action={first}"), (40, "Run any", 1, f"action={second}"))
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
def test_views_match_a_guest_that_its_new_node_does_not_find() -> None:
    migrate, stall = "action=migrate_guest vmid=120 target=5", "action=stall_disk duration=35s"
    run = make_run(70, (13, "Run any", 2, migrate), (18, "Run any", 5, stall), nodes=5, seed=4660)
    *_, sample = take_samples(run)
    assert sample.list_events(ev.GuestNotFound)
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
def test_cards_have_the_times_of_a_lone_boot_and_of_a_failed_renewal() -> None:
    kill = 6, "Run any", 1, "action=kill node=2 process=pmxcfs"
    outage = ((22, "Cut the power to {node}", node) for node in (1, 2, 3))
    run = make_run(33, kill, *outage, (24, "Start {node}", 3), (30, "Start {node}", 1))
    assert [str(mismatch) for mismatch in find_mismatches(run, [check_card_words, check_guarantees_are_true])] == []


@pytest.mark.slow
def test_views_match_a_node_that_is_back_before_the_token_timeout() -> None:
    run = make_run(20, (5, "Run any", 1, "action=power_loss node=2"), (6, "Run any", 1, "action=restart node=2"))
    assert [str(mismatch) for mismatch in find_mismatches(run)] == []


@pytest.mark.slow
def test_views_match_a_new_node_that_gives_half_of_the_cluster_quorum() -> None:
    steps = (5, "Run any", 2, "action=partition nodes=1"), (16, "Run any", 1, "action=add_node")
    assert [str(mismatch) for mismatch in find_mismatches(make_run(26, *steps, nodes=2))] == []


@pytest.mark.slow
def test_the_headline_is_true_while_a_guest_waits_for_its_rebooting_node() -> None:
    steps = (10, "Reboot", 3, "reboot=true"), (28, "Freeze all", 2, "35s")
    assert not list(find_mismatches(make_run(160, *steps, seed=5039), [check_statements_are_true]))


@pytest.mark.slow
def test_pmxcfs_has_not_failed_while_it_waits_for_the_fsync_before_a_failing_write() -> None:
    scenario = make_busy_run(198001).scenario
    node = Actual(World(scenario, build_cluster_conf(scenario)), 4)
    node.world.run_until(3954 * MS)
    assert node.pmxcfs_mode == "ERROR"
    assert Status.FAILED not in list_daemon_statuses(node, "pmxcfs")
    node.world.run_until(3961 * MS)
    assert list_daemon_statuses(node, "pmxcfs") == {Status.FAILED}


@pytest.mark.slow
def test_the_node_page_omits_a_cpg_group_that_pmxcfs_has_left() -> None:
    *_, sample = take_samples(make_random_run(199095)._replace(duration_s=89))
    assert sample.actual[2].pmxcfs_mode == "START"
    assert list(find_false_fields(sample, 2)) == []


@pytest.mark.slow
def test_two_removed_minorities_get_separate_cards_without_a_repeat_count() -> None:
    *_, sample = take_samples(make_busy_run(199001)._replace(duration_s=9))
    cards = [" ".join(sample.history.describe(step)) for step in sample.history.steps if step.kind == "removed"]
    assert cards == ["C loses its peers", "B removed", "C removed"]


@pytest.mark.parametrize(
    ("words", "run"),
    [
        (
            "pmxcfs isn't ready yet",
            make_run(30, (12, "Kill corosync", 2), (13, "Run any", 2, "action=crash_guest"), (25, "Start {", 2)),
        ),
        ("is still starting its services", make_run(30, (12, "Cut the power to {", 2), (25, "Start {", 2))),
        ("The network works again", make_run(27, (8, "Isolate", 2), (25, "Repair all", 1))),
        (
            "will time out",
            make_run(60, (8, "Cut the power to {", 2), (35, "Cut the power to the Q", 1), nodes=2, has_qdevice=True),
        ),
    ],
)
def test_a_rare_sentence_appears_and_is_true(words: str, run: Run) -> None:
    sentences = []
    for sample in take_samples(run._replace(step_share=0)):
        assert [*check_ha_sentences_are_true(sample), *check_ring_sentences(sample)] == []
        sentences += [text for statement in sample.statements for text in statement.render_sentences(sample.state)]
    assert any(words in text for text in sentences)


def test_a_stopping_pmxcfs_does_not_count_as_running() -> None:
    run = make_run(15, (12, "Pause corosync", 2, "8s"), (13, "Run any", 2, "action=stop_services"))
    *_, sample = take_samples(run)
    assert list_daemon_statuses(sample.actual[2], "pmxcfs") == {Status.STOPPING}


def test_a_stranded_write_is_found_without_the_holders_in_the_state() -> None:
    kills = ((14, "Run any", node, f"action=kill node={node} process=pmxcfs") for node in (1, 2))
    *_, sample = take_samples(make_run(15, (3, "Isolate", 3), (13, "Run any", 1, "action=write node=1"), *kills))
    stored = sample.state.files.stored
    stored.update({number: replace(write, holders=frozenset()) for number, write in stored.items()})
    assert has_stranded_write(sample)
