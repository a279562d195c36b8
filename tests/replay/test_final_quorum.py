"""Tests that the summary of logs gives the right idea of which nodes have quorum at the end."""

from __future__ import annotations

import re

import pytest

from tests.diagnosis.incident.test_claims import NO_QUORUM, QUORATE, diagnose_lines, lose
from tests.replay.exported_runs import export_run
from tests.replay.read_back_report import find_false_sentences
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.diagnosis.incident import summary
from totemviz.diagnosis.incident.summary import summarize_incident


def isolate(time: str, node: int) -> list[str]:
    others = " ".join(other for other in "123" if other != str(node))
    return [*lose(time, f"pve{node}", str(node), others), f"{time} pve{node} {NO_QUORUM}"]


@pytest.mark.slow
def test_summary_ends_with_the_loss_of_quorum_that_lasts(monkeypatch: pytest.MonkeyPatch) -> None:
    faults = "shutdown node=2 reboot=true at=13s", "power_loss node=4 at=45s"
    run = export_run(ClusterOptions(nodes=4, ha=True, fault=faults, seed=6576), 155)
    for logs in run, run.cut("corosync", run.nodes):
        diagnosis = logs.open_logs(run.nodes).diagnosis
        text = summarize_incident(diagnosis)
        assert "At 22:16:12, pve2 and pve3 regained quorum." in text
        assert re.search(r"regained quorum\.(?!.*regained).* pve3 (was fenced|dropped out)", text)
        assert text.endswith("At 22:16:25, pve1 and pve2 lost quorum.")
        assert [*find_false_sentences(logs, diagnosis)] == []
    monkeypatch.setattr(summary, "find_omitted_losses", lambda *_: [])
    assert sum("wrong idea" in claim for claim in find_false_sentences(logs, diagnosis)) == 2


@pytest.mark.slow
def test_nodes_that_lost_the_qdevice_at_different_times_are_all_named() -> None:
    faults = "kill node=2 process=corosync at=20s", "restart node=2 at=60s", "partition nodes=2,3 at=160s"
    run = export_run(ClusterOptions(nodes=4, qdevice=True, ha=True, fault=faults, seed=11), 30)
    assert "pve2 and pve3 lost quorum" in summarize_incident(run.open_logs(run.nodes).diagnosis)


def test_summary_does_not_end_with_a_loss_of_quorum_that_is_over() -> None:
    lines = [f"00:07 pve1 {NO_QUORUM}", f"00:30 pve1 {QUORATE}", f"20:00 pve1 {NO_QUORUM}", f"20:30 pve1 {QUORATE}"]
    assert summarize_incident(diagnose_lines(*lines)).endswith("At 10:20:30, pve1 regained quorum.")
    lines[2:] = (
        "20:00 pve1 [MAIN  ] Corosync Cluster Engine exiting normally",
        "20:10 pve1 [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        f"20:15 pve1 {QUORATE}",
    )
    assert summarize_incident(diagnose_lines(*lines)).endswith("At 10:00:30, pve1 regained quorum.")


def test_log_of_a_peer_shows_that_a_node_whose_log_has_ended_regained_quorum() -> None:
    diagnosis = diagnose_lines(
        *isolate("00:07", 1),
        *isolate("00:07", 2),
        "00:40 pve2 [TOTEM ] A new membership (1.a0) was formed. Members joined: 1",
        f"00:40 pve2 {QUORATE}",
        "00:40 pve2 [QUORUM] Members[2]: 1 2",
    )
    assert re.search(r"pve1 (rejoined and )?regained quorum[^:]*$", summarize_incident(diagnosis))


def test_restart_after_a_recovery_ends_the_summary() -> None:
    diagnosis = diagnose_lines(
        *isolate("00:07", 3),
        "00:20 pve3 [TOTEM ] A new membership (1.d) was formed. Members joined: 1 2",
        "00:20 pve3 [QUORUM] Members[3]: 1 2 3",
        "02:00 pve3 [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
    )
    assert summarize_incident(diagnosis).endswith("corosync on pve3 restarted without a logged shutdown.")
