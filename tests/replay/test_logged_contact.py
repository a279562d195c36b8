"""Tests for what the cards show about a node whose corosync logs a problem with its peers."""

import pytest

from tests.diagnosis.incident.test_timeline_events import ROOT, open_files
from tests.replay.test_log_claims import replay
from tests.replay.test_read_back import fold
from totemviz.state.facts import Status, read_corosync
from totemviz.trace.events import ProblemReported

NO_LINK = "00:00 pve2 corosync[5]: [KNET  ] host: host: 1 has no active links"


def list_contact_cards(*lines: str) -> list[tuple[str, str]]:
    bodies = (event.body for event in replay(*lines))
    cards = (body for body in bodies if isinstance(body, ProblemReported) and body.finding == "node_unreachable")
    return [(card.subject, card.summary) for card in cards]


def test_card_says_which_node_cannot_reach_which() -> None:
    assert list_contact_cards(NO_LINK) == [("pve2", "can't reach {node}")]
    nic_down = "00:00 pve2 kernel: e1000e 0000:00:1f.6 nic0: NIC Link is Down"
    assert list_contact_cards(nic_down, NO_LINK) == [("pve2", "can't reach node 1")]


def test_card_for_the_reports_of_several_nodes_names_no_observer() -> None:
    other = "00:00 pve3 corosync[5]: [KNET  ] host: host: 1 has no active links"
    assert {*list_contact_cards(NO_LINK, other)} == {("contact with {node}", "is lost")}


@pytest.mark.parametrize(
    "lines",
    [
        [NO_LINK],
        ["00:00 pve2 corosync[5]: [KNET  ] rx: Packet rejected from 192.0.2.22:5405"],
    ],
)
def test_problem_that_corosync_logs_shows_that_only_its_writer_is_running(lines: list[str]) -> None:
    state = fold(replay(*lines))
    statuses = {node.info.name: read_corosync(state, node, state.time_ns).status for node in state.nodes.values()}
    assert statuses.pop("pve2") is Status.RUNNING
    assert Status.RUNNING not in statuses.values()


def test_stuck_retransmit_list_without_headers_shows_that_corosync_is_running() -> None:
    timeline = open_files(ROOT / "tests/diagnosis/cases/post-retransmits-and-pcie-errors/journal.txt").timeline
    state = fold(timeline)
    assert [read_corosync(state, node, state.time_ns).status for node in state.nodes.values()] == [Status.RUNNING]
