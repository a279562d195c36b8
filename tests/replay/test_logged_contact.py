"""Tests for what the cards show about a node whose corosync logs a problem with its peers."""

from tests.replay.test_log_claims import replay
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
