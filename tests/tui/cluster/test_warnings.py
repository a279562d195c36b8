"""The headline and the cards warn of the same resets, and say what is known about the end of a fault."""

from __future__ import annotations

from typing import Any

import pytest

from tests.tui.cluster.situations import QDEVICE, at, simulate
from tests.tui.cluster.test_combined_states import draw, get_scene
from tests.tui.cluster.test_wording import get_context
from totemviz.session.session import Session
from totemviz.sim import interventions as do
from totemviz.state.write_checklist import Mark
from totemviz.tui.views.cluster.narration_bar import fit_sentences, narrate

pytestmark = pytest.mark.slow


def read_headline(session: Session, width: int = 116) -> str:
    return " ".join(line for line, _ in fit_sentences(narrate(get_context(session)), width, 2))


def pause(process: str, duration_s: int) -> do.PauseProcess:
    return do.PauseProcess(at=at(6), node=3, process=process, duration=at(duration_s))


def restart(process: str, downtime_s: int) -> do.RestartService:
    return do.RestartService(at=at(6), node=3, process=process, downtime=at(downtime_s))


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (
            pause("pmxcfs", 70),
            "in 46 s if the pause lasts as scheduled. pmxcfs on C is paused for another 46 s",
        ),
        (pause("pmxcfs", 40), "but the pause ends before the deadline."),
        (do.StallDisk(at=at(6), node=3, duration=at(90)), "unless the disk responds within 36 s."),
        (restart("corosync", 30), "the restart ends before the deadline. corosync on C is stopped for another 6 s"),
        (
            restart("pmxcfs", 90),
            "unless pmxcfs is restarted and HA resumes within 34 s. pmxcfs on C is stopped for another 66 s",
        ),
        (pause("pve-ha-lrm", 95), "in 46 s if the pause lasts as scheduled."),
    ],
)
def test_warning_considers_the_scheduled_end_of_a_fault(fault: Any, expected: str) -> None:
    assert expected in read_headline(simulate(30, fault, ha=True))


def test_stopped_corosync_is_named_once() -> None:
    session = simulate(20, do.StopClusterServices(at=at(6), node=3), ha=True)
    assert read_headline(session, 400).count("corosync isn't running on C") == 1


def test_gather_does_not_hide_a_warning() -> None:
    headline = read_headline(simulate(18, do.CutLinkOneWay(at=at(6), source=2, target=1), ha=True))
    assert "Gather" in headline and "will fence A" in headline


@pytest.mark.parametrize(("percent", "time_s", "expected"), [(40, 27, "Gather"), (70, 22, "split")])
def test_warning_does_not_hide_packet_loss(percent: int, time_s: int, expected: str) -> None:
    headline = read_headline(simulate(time_s, do.SetPacketLoss(at=at(6), percent=percent), ha=True))
    assert "will fence" in headline and expected in headline and f"{percent}% packet loss" in headline


def test_narrow_card_names_the_paused_daemon() -> None:
    assert "✕ mux paused" in draw(simulate(8, pause("watchdog-mux", 30), ha=True), 80, 40)


def test_order_log_marks_where_the_numbers_restart() -> None:
    reboot = do.CutPower(at=at(5), node=1), do.StartNode(at=at(6), node=1)
    assert "⋯ new membership" in draw(simulate(18, do.WriteFile(at=at(4), node=1), *reboot, nodes=1, ha=True))


def test_general_rule_does_not_displace_a_second_fault() -> None:
    faults = do.CutPower(at=at(6), node=2), do.CutLinks(at=at(6), nodes=(3,))
    assert "Watchdogs expire" not in read_headline(simulate(25, *faults, do.BreakWatchdog(at=at(5), node=3), ha=True))


def test_no_reset_is_predicted_while_the_locks_are_still_renewed() -> None:
    faults = do.CutPower(at=at(3), node=2), do.SetQdevicePower(at=at(20))
    headline = read_headline(simulate(21, *faults, **QDEVICE), 400)
    assert "will lose quorum" in headline and "will fence" not in headline


def test_cut_link_to_the_qdevice_is_shown_before_it_is_noticed() -> None:
    session = simulate(9, do.CutLinks(at=at(8), nodes=("qnetd",)), **QDEVICE)
    assert "vote granted" not in draw(session) and "Without the QDevice" in read_headline(session)


def test_clock_that_delays_fencing_is_named_during_a_split() -> None:
    faults = do.SkewClock(at=at(6), node=2, offset=at(-300)), do.CutLinks(at=at(7), nodes=(2,))
    headline = read_headline(simulate(20, *faults, ha=True))
    assert "set back" in headline and "split" in headline


def test_no_node_waits_for_a_write_that_a_failed_pmxcfs_cannot_send() -> None:
    faults = do.InjectDiskFault(at=at(3), node=1, fault="io_error"), do.WriteFile(at=at(4), node=2)
    scene = get_scene(simulate(6, *faults, do.WriteFile(at=at(5), node=1)))
    assert scene.nodes[1].client.state.kind == "client_waits"
    assert [marks.delivered for marks in scene.nodes[2].checklist.messages] == [Mark.ABSENT]


def test_lost_write_is_not_named_by_a_value_that_the_nodes_have() -> None:
    split = do.CutLinks(at=at(3), nodes=(3,)), do.SetExpectedVotes(at=at(12), node=3, votes=1)
    writes = (do.WriteFile(at=at(13), node=node) for node in (1, 3))
    picture = draw(simulate(22, *split, *writes, do.RestoreLinks(at=at(14))))
    assert "is lost" in picture and "2048 is lost" not in picture


def test_every_node_keeps_a_row_when_all_are_isolated() -> None:
    assert " H  no quorum" in draw(simulate(14, do.FailSwitch(at=at(3), duration=at(60)), nodes=8), 80, 20)


def test_abandoned_commit_token_is_not_shown() -> None:
    faults = do.InjectDiskFault(at=at(3), node=2, fault="stuck"), do.CutPower(at=at(4), node=3)
    session = simulate(15.5, *faults)
    assert session.cursor.state.nodes[1].state == "GATHER"
    assert "old ring" not in draw(session)


def test_failed_write_is_not_blamed_on_quorum_if_pmxcfs_is_stopped() -> None:
    faults = do.StopClusterServices(at=at(3), node=2), do.KillProcess(at=at(4), node=1, process="pmxcfs")
    session = simulate(6, *faults, do.WriteFile(at=at(5), node=1), nodes=2)
    assert "(ENOTCONN). pmxcfs isn't running on A." in read_headline(session)
    assert read_headline(session, 400).count("pmxcfs isn't running") == 1


def test_pmxcfs_without_quorum_is_not_a_second_problem() -> None:
    session = simulate(18, do.CutPower(at=at(10), node=2), do.WriteFile(at=at(11), node=1), nodes=2, ha=True)
    assert session.cursor.state.nodes[1].is_pmxcfs_disconnected
    assert "B is offline" in read_headline(session, 400) and "disconnected" not in read_headline(session, 400)


def test_node_that_has_lost_quorum_is_not_called_the_missing_vote() -> None:
    session = simulate(31, do.PauseProcess(at=at(20), node=2, duration=at(12)), nodes=2, ha=True)
    assert "A has no quorum" in read_headline(session, 400) and "if A is fenced" not in read_headline(session, 400)


@pytest.mark.parametrize("nodes", [2, 3])
def test_warning_says_if_the_reset_costs_quorum(nodes: int) -> None:
    session = simulate(20, do.InjectDiskFault(at=at(6), node=2, fault="stuck"), nodes=nodes, ha=True)
    assert ("The cluster will lose quorum if B is fenced" in read_headline(session)) == (nodes == 2)


def test_partitions_are_numbered_before_their_rows_are_sorted() -> None:
    cuts = do.CutLinks(at=at(3), nodes=(4,)), do.CutLinks(at=at(3), nodes=(6, 7))
    picture = draw(simulate(4, *cuts, nodes=7), 80, 20)
    assert [picture.count(label) for label in ("partition 1", "✕ isolated", "partition 2")] == [4, 1, 2]


FLAP = do.FlapLink(at=at(20), node=2, duration=at(90), interval=at(15), downtime=at(9))


@pytest.mark.parametrize(
    ("fault", "time_s", "expected"),
    [
        (FLAP, 22, "The NIC on B is flapping."),
        (FLAP, 25, "The NIC on B is flapping."),
        (FLAP, 42, "The NIC on B is flapping."),
        (do.FailSwitch(at=at(6), duration=at(20)), 11, "The switch is down."),
        (do.FailSwitch(at=at(6), duration=at(20), node=3), 11, "The switch port for C is down."),
        (do.SetPacketLoss(at=at(6), source=4, percent=100), 26, "The links from D have 100% packet loss."),
        (do.SetPacketLoss(at=at(6), target=4, percent=100), 8, "The links to D have 100% packet loss."),
        (do.SetPacketLoss(at=at(6), source=1, target=2, percent=5), 8, "The link from A to B has 5% packet loss."),
        (do.SetLinkDelay(at=at(6), source=4, delay=at(2)), 8, "The links from D have a delay of 2"),
    ],
)
def test_headline_names_the_network_fault(fault: Any, time_s: int, expected: str) -> None:
    assert expected in read_headline(simulate(time_s, fault, nodes=5, ha=True))


def test_repaired_switch_is_not_named() -> None:
    faults = do.FailSwitch(at=at(6), duration=at(60)), do.RestoreLinks(at=at(8))
    assert "The switch" not in read_headline(simulate(9, *faults), 400)


def test_majority_is_not_warned_along_with_an_isolated_node() -> None:
    headline = read_headline(simulate(42, FLAP, nodes=5, ha=True, seed=1))
    assert "will fence B in" in headline and "unless B renews its HA lock" in headline


def test_lost_write_is_named_by_its_own_line_after_a_write_to_another_file() -> None:
    split = do.CutLinks(at=at(3), nodes=(3,)), do.SetExpectedVotes(at=at(12), node=3, votes=1)
    first = do.WriteFile(at=at(2), node=1, path="a.cfg", content="dir: a\npath /old\n")
    lost = do.WriteFile(at=at(12.5), node=1, path="a.cfg", content="dir: a\npath /new\n")
    later = do.WriteFile(at=at(13), node=3, count=4, interval=at(0.2))
    picture = draw(simulate(60, first, *split, lost, later, do.RestoreLinks(at=at(14))))
    assert "path /new is lost" in picture and "path /old" in picture
