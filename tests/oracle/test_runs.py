"""Runs the oracle, and shows that it notices wrong facts, forecasts, labels, and drawings."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from pathlib import Path
from typing import Any

import msgspec
import pytest

from tests.oracle import runner
from tests.oracle.__main__ import main
from tests.oracle.checks import (
    card_order,
    card_words,
    cluster_screen,
    forecasts,
    ha_sentences,
    headline,
    labels,
    lanes,
    outcome,
    ring_sentences,
    state,
    strip,
)
from tests.oracle.runner import find_mismatches
from tests.oracle.runs import Run, list_runs, make_busy_run, make_run
from totemviz.analysis.history import step_builder
from totemviz.analysis.history.history_data import HistoryData
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.analysis.history.time_series import LongestWaitSeries
from totemviz.api import outcome as api_outcome
from totemviz.narration import statements
from totemviz.narration.statements import ring, writes
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state import fact_log, guest_recovery
from totemviz.state import forecasts as state_forecasts
from totemviz.state.link_impairments import Impairment
from totemviz.state.node import NodeSnapshot
from totemviz.state.watchdog import FenceCause
from totemviz.tui.views import cluster
from totemviz.tui.views.cluster import scene_renderer
from totemviz.tui.views.cluster.host_labels import HostLabels
from totemviz.tui.views.timeline import card_layout, plots
from totemviz.tui.views.timeline.lane_painter import LanePainter
from totemviz.units import SECOND

QUICK_RUNS = ("menu: Kill corosync and pmxcfs on C",)


@pytest.mark.parametrize(
    "run",
    [pytest.param(run, id=run.name, marks=() if run.name in QUICK_RUNS else pytest.mark.slow) for run in list_runs()],
)
def test_views_match_simulated_daemons(run: Run) -> None:
    assert [str(mismatch) for mismatch in find_mismatches(run)][:5] == []


def test_every_kind_of_label_has_a_check() -> None:
    source = "".join(path.read_text(encoding="utf-8") for path in Path(cluster.__file__).parent.rglob("*.py"))
    assert set(re.findall(r'create_label\(\s*"(\w+)"', source)) - labels.IS_TRUE_BY_KIND.keys() == set()


def test_every_type_of_statement_has_a_check() -> None:
    kinds, unvisited = set(), [statements.Statement]
    while unvisited:
        subclasses = [kind for kind in unvisited.pop().__subclasses__() if kind.__module__.startswith("totemviz.")]
        kinds.update(subclasses)
        unvisited += subclasses
    assert kinds - headline.STATEMENTS.keys() == {ring.RoutineActivityStatement}


def test_every_condition_of_a_forecast_has_a_check() -> None:
    assert forecasts.CONDITIONS.keys() == set(state_forecasts.Condition)


def change_result(patch: pytest.MonkeyPatch, owner: object, name: str, change: Callable[[Any], Any]) -> None:
    """Make a function or method return what `change` makes of its result."""
    original = getattr(owner, name)
    patch.setattr(owner, name, wraps(original)(lambda *arguments: change(original(*arguments))))


def draw_each_card_as_its_neighbor(patch: pytest.MonkeyPatch) -> None:
    draw_card = scene_renderer.draw_card

    def draw_neighbor(canvas: Any, scene: Any, node: Any, *arguments: Any) -> None:
        neighbor = scene.nodes[node.nodeid % len(scene.nodes) + 1]
        draw_card(canvas, scene, replace(node, status=neighbor.status, guests=neighbor.guests), *arguments)

    patch.setattr(scene_renderer, "draw_card", draw_neighbor)


def drop_the_warning_of_two_instances(patch: pytest.MonkeyPatch) -> None:
    change_result(
        patch, HostLabels, "label_guests", lambda label: label._replace(wordings=label.wordings[0].split(" runs")[:1])
    )


def end_lanes_in_the_previous_label(patch: pytest.MonkeyPatch) -> None:
    draw_labels = LanePainter.draw_labels

    def draw_old_labels(painter: LanePainter) -> None:
        pairs = zip(painter._labels, painter._labels[1:], strict=False)
        painter._labels[1:] = [new._replace(choices=old.choices) if old.y == new.y else new for old, new in pairs]
        draw_labels(painter)

    patch.setattr(LanePainter, "draw_labels", draw_old_labels)


def promise_early_repairs(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(state_forecasts, "_is_repair_early", lambda *_: True)


def blame_the_name_for_failed_writes(patch: pytest.MonkeyPatch) -> None:
    render = writes.WriteFailed.render_sentences
    patch.setattr(
        writes.WriteFailed,
        "render_sentences",
        lambda failure, state: render(msgspec.structs.replace(failure, result=-Errno.EEXIST, has_quorum=True), state),
    )


MUTATIONS = {
    "the outcome has a split brain while the nodes wait for the QDevice": (
        lambda patch: patch.setattr(api_outcome, "_is_forming", lambda _: False),
        make_run(13, (3, "Run any", 1, "action=partition nodes=3,4"), nodes=4, has_qdevice=True),
        outcome.check_outcome,
        "the number of quorate partitions",
    ),
    "a repair of the disk is ignored": (
        lambda patch: patch.setattr(NodeSnapshot, "is_disk_hung", lambda node, _: node.disk_hung_since_ns >= 0),
        make_run(9, (5, "Hang the disk", 3), (7, "Repair the disk", 3)),
        state.check_disks,
        "is_disk_hung of 3 is True",
    ),
    "a forecast names the wrong condition": (
        lambda patch: patch.setitem(
            state_forecasts._CONDITION_BY_CAUSE, FenceCause.HUNG_DISK, state_forecasts.Condition.COROSYNC_STARTS
        ),
        make_run(82, (5, "Hang the disk", 3), (30, "Repair the disk", 3)),
        forecasts.check_forecasts_come_true,
        "fenced unless corosync_starts is false",
    ),
    "a guest is promised too early": (
        lambda patch: patch.setattr(guest_recovery, "LOCK_EXPIRY_NS", 0),
        make_run(120, (5, "Cut the power to {node}", 3)),
        forecasts.check_forecasts_come_true,
        "guest_started unless membership_changes is false",
    ),
    "a guest waits for the wrong thing": (
        lambda patch: patch.setattr(guest_recovery, "find_master", lambda _: None),
        make_run(20, (5, "Cut the power to {node}", 3)),
        ha_sentences.check_ha_sentences_are_true,
        "lock hasn't expired yet” is false",
    ),
    "a label is unknown": (
        lambda patch: change_result(patch, HostLabels, "label_cpg", lambda label: label._replace(kind="new")),
        make_run(1),
        labels.check_labels_are_true,
        "the label kind new has no entry",
    ),
    "a label is under the wrong node": (
        draw_each_card_as_its_neighbor,
        make_run(30, (5, "Cut the power to {node}", 3)),
        cluster_screen.check_drawn_cluster,
        "“offline” is drawn on node 2",
    ),
    "a guest is missing": (
        lambda patch: change_result(
            patch, HostLabels, "label_guests", lambda label: label._replace(wordings=("none",))
        ),
        make_run(30),
        cluster_screen.check_drawn_cluster,
        "110",
    ),
    "the warning of two instances is missing": (
        drop_the_warning_of_two_instances,
        make_run(190, (5, "Break the watchdog", 3), (5, "Isolate", 3)),
        cluster_screen.check_drawn_cluster,
        "“twice|",
    ),
    "a card gives one time for several nodes": (
        lambda patch: patch.setattr(IncidentStep, "spread_ns", property(lambda _: 0, lambda *_: None)),
        make_run(14, (5, "Pause pmxcfs", 1, "4s"), (6, "Pause pmxcfs", 2, "5s")),
        card_words.check_card_words,
        "didn't happen to 2 then",
    ),
    "the last card is a recovery that didn't last": (
        lambda patch: patch.setattr(IncidentStep, "is_undone", lambda *_: False),
        make_run(28, (5, "Run any", 3, "action=flap_link interval=15s downtime=9s")),
        card_order.check_last_recovery,
        "the last card of node 3 is “node C quorate”",
    ),
    "an arrow leaves a fold that joins two chains": (
        lambda patch: patch.setattr(card_layout, "_has_other_chain", lambda *_: False),
        make_run(85, (9, "Run any", 2, "action=kill process=pmxcfs"), (21, "Cut the power to {node}", 5), nodes=6),
        card_order.check_arrows_of_folds,
        "suggests a false cause",
    ),
    "the token plot exaggerates a wait": (
        lambda patch: change_result(patch, LongestWaitSeries, "get_peak", lambda wait_ns: 2 * wait_ns),
        make_run(14, (5, "Cut the power to {node}", 3)),
        strip.check_token_plot,
        "the token plot says",
    ),
    "a card isolates the wrong node": (
        lambda patch: change_result(patch, HistoryData, "format_nodes", lambda text: text.replace("C", "B")),
        make_run(7, (5, "Isolate", 3)),
        card_words.check_card_words,
        "“node B isolated”",
    ),
    "a card splits off the wrong nodes": (
        lambda patch: change_result(patch, HistoryData, "format_nodes", lambda text: text.replace("B", "C")),
        make_run(7, (5, "Partition", 1), nodes=4),
        card_words.check_card_words,
        "“A C split off”",
    ),
    "a long stall is called harmless": (
        promise_early_repairs,
        make_run(35, (5, "Stall the disk", 3, "90s")),
        ha_sentences.check_ha_sentences_are_true,
        "the stall ends before the deadline” is false",
    ),
    "a long restart is called harmless": (
        promise_early_repairs,
        make_run(35, (5, "Restart a service", 3, "pmxcfs downtime=90s")),
        ha_sentences.check_ha_sentences_are_true,
        "the restart ends before the deadline” is false",
    ),
    "the only token timeout is called the shortest": (
        lambda patch: patch.setattr(HistoryData, "do_token_timeouts_differ", lambda _, time_ns: time_ns > 3 * SECOND),
        make_run(60, (2, "Override a timeout", 1, "token=1000")),
        strip.check_token_plot,
        "the token plot says “shortest",
    ),
    "the wait before a token timeout is called forming": (
        lambda patch: change_result(
            patch, plots.TokenPlot, "_judge_waits", lambda waits: [plots._Wait.FORMING for _ in waits]
        ),
        make_run(14, (5, "Cut the power to {node}", 3)),
        strip.check_token_plot,
        "form",
    ),
    "a write without quorum is blamed on its name": (
        blame_the_name_for_failed_writes,
        make_run(18, (2, "Isolate", 3), (15, "Run any", 3, "action=write")),
        ring_sentences.check_ring_sentences,
        "“The name is already in use.”: a sentence is false",
    ),
    "the card of a delay omits the jitter": (
        lambda patch: patch.setattr(step_builder, "measure_delay", lambda delay: Impairment(delay[0], False)),
        make_run(7, (5, "Run any", 3, "action=delay nodes=3 delay=1ms jitter=2ms")),
        card_words.check_card_words,
        "1.0 ms delay",
    ),
    "a card ends a loss that never began": (
        lambda patch: patch.setattr(step_builder.StepBuilder, "_is_repair_unneeded", lambda *_: False),
        make_run(7, (5, "Run any", 3, "action=loss percent=0")),
        card_words.check_card_words,
        "loss ends",
    ),
    "a card denies a loss": (
        lambda patch: patch.setattr(step_builder.StepBuilder, "_is_repair_unneeded", lambda *_: True),
        make_run(7, (5, "Run any", 3, "action=loss percent=1"), (6, "Run any", 3, "action=loss percent=0")),
        card_words.check_card_words,
        "had no loss",
    ),
    "a hung node stays quorate after its removal": (
        lambda patch: patch.setattr(fact_log, "find_removed_stalled_nodes", lambda *_: set()),
        make_run(16, (5, "Pause corosync", 3, "30s")),
        lanes.check_node_lanes,
        "the quorum lane says quorate",
    ),
    "a forecast leaves too much time to act": (
        lambda patch: patch.setattr(state_forecasts, "RESET_AFTER_EXPIRY_S", 5),
        make_run(30, (5, "Isolate", 3)),
        ha_sentences.check_time_to_act,
        "the watchdog clients on pve3 have",
    ),
    "a lane ends in an old label": (
        end_lanes_in_the_previous_label,
        make_run(100, (5, "Make the NIC", 3)),
        lanes.check_drawn_lanes,
        "lane of 3 ends in",
    ),
}
"""For each deliberate fault, the function that adds it, a run, the check that must notice, and what it must report."""


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTATIONS)
def test_oracle_notices_a_deliberate_fault(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    mutate, run, check, expected = MUTATIONS[name]
    mutate(monkeypatch)
    assert any(expected in mismatch.text for mismatch in find_mismatches(run, [check]))


@pytest.mark.slow
def test_exit_code_is_1_after_a_mismatch(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr(NodeSnapshot, "is_disk_hung", lambda *_: True)
    assert main(["--first-seed", "11", "--seeds", "1", "--only", "busy"]) == 1
    assert "1 of 1 runs have a mismatch" in capsys.readouterr().out


@pytest.mark.slow
def test_a_run_with_too_many_events_is_checked_up_to_the_limit(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(runner, "MAX_EVENTS", 3000)
    assert main(["--only", "healthy"]) == 0
    assert re.match(r"healthy: checked only up to [\d.]+ s, after 3000 events\n0 of 1 ", capsys.readouterr().out)


def test_a_refused_command_does_not_hide_the_warning_of_a_reset() -> None:
    run = make_run(9, (5, "Freeze all processes", 3), (7, "Run pvecm expected", 1))
    assert [*find_mismatches(run, [headline.check_visible_headline])] == []


@pytest.mark.slow
def test_the_token_does_not_cover_the_end_of_a_link_label() -> None:
    assert [*find_mismatches(make_busy_run(1121), [cluster_screen.check_drawn_cluster])] == []
