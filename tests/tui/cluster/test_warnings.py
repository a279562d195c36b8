"""The headline and the cards warn of the same resets, and say what is known about the end of a fault."""

from __future__ import annotations

from typing import Any

import pytest

from tests.tui.cluster.situations import at, simulate
from tests.tui.cluster.test_combined_states import draw
from tests.tui.cluster.test_wording import get_context
from totemviz.session.session import Session
from totemviz.sim import interventions as do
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
        (pause("pmxcfs", 70), "unless the pause ends early. pmxcfs on C is paused for another 46 s"),
        (pause("pmxcfs", 40), "unless the pause ends in time."),
        (do.StallDisk(at=at(6), node=3, duration=at(90)), "unless the disk responds early."),
        (restart("corosync", 30), "unless corosync starts in time. corosync on C is stopped for another 6 s"),
        (restart("pmxcfs", 90), "unless pmxcfs is restarted early. pmxcfs on C is stopped for another 66 s"),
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
