"""Tests of what the views show for captures of real corosync daemons, which are in `data/faults`.

Unlike a simulated capture, a real one is empty while its node's port is down, and has frames that a switch has flooded.
Times are in seconds. In most captures, the first fault begins between 0 s and 1 s.
"""

import re
from functools import cache

import pytest

from tests.diagnosis.incident.test_timeline_events import list_arrows, open_files
from tests.replay.recordings import DATA
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_cluster, draw_lanes
from totemviz.analysis.causal_chain import build_causal_chain, narrate_chain
from totemviz.analysis.history import History
from totemviz.debugger.cursor import Cursor
from totemviz.state.facts import Component, FactKey, Status
from totemviz.state.rings import find_rings
from totemviz.units import SECOND

pytestmark = pytest.mark.slow

LEAD_S = 5
"""How long before time 0 each capture begins."""


class Replay:
    """The files in a directory of `data/faults` that match any of some patterns."""

    def __init__(self, name: str, *patterns: str) -> None:
        paths = (path for pattern in patterns for path in (DATA / "faults" / name).glob(pattern))
        self.inputs = open_files(*sorted(paths))
        self.history = History(self.inputs.timeline)
        self.history.update()
        self.summary, self.arrows = self.inputs.build_report().headline, list_arrows(self.inputs)

    def to_ns(self, time_s: float) -> int:
        """Convert a time of this module to a virtual time."""
        begin_ns, _ = self.inputs.diagnosis.history.logs.captured_ns or (0, 0)
        return begin_ns - begin_ns % SECOND - self.history.data.start.epoch_ns + round((LEAD_S + time_s) * SECOND)

    def draw(self, time_s: float) -> str:
        return draw_cluster(self.inputs.timeline, self.to_ns(time_s) / SECOND)

    def get_status(self, owner: int, component: Component, time_s: float) -> Status:
        fact = self.history.data.lanes[FactKey(owner, component)].get_state(self.to_ns(time_s)).fact
        assert fact is not None
        return fact.status


@cache
def replay(name: str, captures: str = "*", *, has_logs: bool = False) -> Replay:
    return Replay(name, f"{captures}.pcap.gz", *(["*.log.gz"] if has_logs else []))


# A node's own port is down


def test_node_whose_port_is_down_neither_keeps_the_token_nor_has_links() -> None:
    assert "Node 1 has lost contact" in replay("port-flaps").draw(2)
    assert replay("port-flaps-four-nodes").get_status(4, Component.NETWORK, 17) is Status.UNKNOWN


def test_ring_with_as_many_members_as_the_cluster_has_all_nodes() -> None:
    assert "Node 4 probably has no quorum" in replay("port-flaps-four-nodes").draw(23)
    assert replay("port-flaps-four-nodes").get_status(0, Component.MEMBERSHIP, -1) is Status.COMPLETE


def test_removal_during_a_gap_is_not_blamed_on_an_earlier_outage_or_on_the_peers() -> None:
    assert "removed node 1" in replay("port-flaps").arrows
    assert "dropped out" not in replay("switch-down").summary


def test_logged_quorum_outlasts_a_gap() -> None:
    assert "only the partition with pve2 and pve3 has quorum" in replay("port-flaps", has_logs=True).draw(16)


# Isolations


def test_isolation_that_ends_just_before_the_removal_explains_it() -> None:
    assert "node 3 was isolated" in replay("port-down").summary
    assert "node 3 briefly lost quorum" in replay("port-down").summary


def test_flooded_retransmission_is_not_the_arrival_of_a_lost_token() -> None:
    assert replay("port-down-permanently").arrows[0] == "node_silent node 1"


def test_timeouts_of_a_representative_run_while_it_holds_the_token() -> None:
    """The log of node 1 reports the loss at 7.8 s."""
    assert replay("switch-down").get_status(1, Component.QUORUM, 7.9) is Status.NO_QUORUM


def test_all_isolated_nodes_lose_quorum_even_if_some_merge_first() -> None:
    assert "nodes 1, 2, 3 and 4 lost quorum" in replay("switch-down-four-nodes").summary


def test_two_nodes_whose_own_captures_show_their_pings_are_not_silent() -> None:
    assert replay("split-two-nodes").arrows == ["node_isolated node 1 node 2"]


def test_token_that_stops_without_a_join_message_does_not_circulate() -> None:
    shown = replay("one-way-two-nodes")
    assert "The token stops" in shown.draw(3)
    assert "circulating" not in draw_lanes(shown.inputs.timeline)
    assert shown.get_status(0, Component.MEMBERSHIP, 7) is Status.UNKNOWN


def test_token_is_overdue_until_the_links_of_an_isolated_node_are_up() -> None:
    assert replay("one-way").draw(7).startswith("The token is overdue.")


@pytest.mark.parametrize(
    ("name", "node", "time_s"),
    [
        pytest.param("port-down-permanently", 2, 1, id="a peer is silent"),
        pytest.param("port-down", 1, 5, id="the node is in gather"),
        pytest.param("pause-then-split", 3, 3, id="a peer has just resumed"),
        pytest.param("halves", 1, 2, id="the token is lost permanently"),
        pytest.param("restart", 3, 3, id="corosync is stopped"),
    ],
)
def test_links_are_unknown_while_they_might_be_down(name: str, node: int, time_s: float) -> None:
    statuses = [replay(name).get_status(node, Component.NETWORK, each_s) for each_s in (-1, time_s)]
    assert statuses == [Status.LINKS_UP, Status.UNKNOWN]


def test_link_to_a_node_that_has_left_is_not_up() -> None:
    assert replay("peer-restart").get_status(2, Component.NETWORK, 3) is Status.OTHER_LINKS_UP


def test_token_does_not_circulate_over_a_link_that_is_down() -> None:
    assert "no active link" in replay("pause").draw(4)
    assert "circulating" not in replay("pause").draw(4)


# Membership changes


def test_node_with_unknown_members_is_not_drawn_apart_from_its_gathering_peers() -> None:
    shown = replay("restart")
    rings = find_rings(fold(shown.inputs.timeline, shown.to_ns(7)), shown.to_ns(7))
    assert [ring.nodeids for ring in rings] == [(1, 2, 3)]


def test_gathering_peer_without_a_link_will_be_excluded_too() -> None:
    assert "pve1 will exclude pve2 and pve3" in replay("halves", "pve1", has_logs=True).draw(6)


def test_logged_gather_neither_ends_nor_restarts_with_its_captured_joins() -> None:
    shown = replay("pause-two-nodes", has_logs=True)
    assert shown.draw(5).startswith("Gather: pve2")
    assert "consensus timeout" not in shown.draw(7)


def test_stalled_commit_waits_for_the_commit_token() -> None:
    assert "node 1 waits for the commit token to return" in replay("rejoin").draw(3)


def test_silent_node_is_labeled_without_blaming_its_links() -> None:
    assert "✕ no reply to any node" in Replay("port-down-briefly", "*.pcap.gz", "pve[23].log.gz").draw(2)


def test_links_are_blamed_if_the_log_of_a_silent_node_shows_it_running() -> None:
    assert "✕ no link to any node" in replay("port-down-briefly", has_logs=True).draw(2)


def test_pause_does_not_explain_a_much_later_token_timeout() -> None:
    assert not any("node_stalled pve4 >" in arrow for arrow in replay("pause-then-split", has_logs=True).arrows)


def test_node_that_is_removed_with_working_links_is_not_isolated() -> None:
    """A restart of corosync on pve2 during the gather state briefly removed pve3."""
    assert "node_isolated pve3" not in replay("quick-restart", has_logs=True).arrows


def test_summary_reports_the_membership_that_ends_an_interruption() -> None:
    assert "All 5 known nodes formed a new membership" in replay("one-way-peer").summary


# Packet loss


def test_no_node_is_blamed_for_packet_loss_on_all_links() -> None:
    assert "packet loss affected corosync traffic repeatedly" in replay("light-loss").summary
    assert "stopped responding" not in replay("light-loss").summary
    assert "no longer shows" not in replay("heavy-loss").draw(10)


def test_node_is_not_silent_if_the_pings_to_other_nodes_are_lost_too() -> None:
    assert "stopped responding" not in replay("loss-five-nodes").summary


def test_single_lost_pings_show_packet_loss() -> None:
    assert "packet loss affected corosync traffic repeatedly over 21 s" in replay("loss-four-nodes").summary
    assert replay("loss-four-nodes").arrows[:2] == ["packet_loss", "packet_loss > token_lost"]


def test_packet_loss_is_located_only_if_other_links_lose_nothing() -> None:
    assert "packet loss affected corosync traffic on node 1" in replay("loss-on-one-node", "pve2").summary
    assert "packet loss affected corosync traffic repeatedly" in replay("loss-on-one-node", "pve1").summary


def test_two_outages_that_each_lose_a_token_are_not_packet_loss() -> None:
    assert "packet loss" not in replay("two-outages").summary
    assert "nodes 1 and 2 lost their corosync link to each other" in replay("two-outages").summary


def test_node_that_loses_one_link_is_not_isolated() -> None:
    assert "isolated" not in replay("one-way-five-nodes", "pve5").summary
    assert "some corosync links were failing" in replay("one-way-five-nodes", "pve1").summary


def test_failed_link_is_the_cause_of_a_token_that_stopped_before_knet_noticed() -> None:
    assert replay("one-way-peer").arrows[:2] == ["node_unreachable node 1", "node_unreachable node 1 > token_stopped"]


def test_quorum_is_not_lost_before_the_votes_are_counted() -> None:
    assert "lost quorum" not in replay("loss-stuck-sync").summary


def test_port_that_goes_down_twice_is_not_packet_loss() -> None:
    assert "packet loss" not in replay("port-flaps-two-nodes").summary


def test_lost_token_does_not_turn_an_earlier_outage_into_packet_loss() -> None:
    assert not any("packet_loss" in arrow for arrow in replay("split-then-loss", has_logs=True).arrows)


def test_capture_keeps_the_logged_waits_that_it_does_not_plot() -> None:
    data = replay("pause-two-nodes", has_logs=True).history.data
    assert data.omitted_waits.get_peak(0, 1000 * SECOND) > 3 * SECOND


# Brief and repeated faults

SUMMARIES = {
    "one-way": r"lost contact .* At 19:52:40, all known nodes formed a new membership\.$",
    "one-way-both-nodes": r"^At \S+, node 1 lost contact",
    "pause-then-split": r"was paused .* At 21:06:08, node 3 had no working corosync link",
    "loss-then-pause": r"packet loss.* corosync on node 2 was paused",
    "loss-without-removal": r"the token stopped\. All 4 known nodes were in the membership again",
    "split-then-own-pause": r"rejoined .* node 1 went silent\. The packets don't show the root cause\.$",
    "switch-down": r"all lost contact with each other\..* 19:48:31, node 1 lost contact",
    "switch-down-two-seconds": r"node 1 had no working corosync link to nodes 2 and 3",
    "switch-down-all-nodes": r"^At about \S+, nodes 1, 2 and 3 all lost contact",
    "peer-flaps": r"^(?!.*stable membership)(.*?node 5 stopped responding){3}",
    "light-loss": r"^(?!.*node 2).*packet loss",
    "halves": r"^At about 19:51:05, the two halves",
}


@pytest.mark.parametrize("name", SUMMARIES)
def test_summary_has_each_fault_and_its_end(name: str) -> None:
    assert re.search(SUMMARIES[name], replay(name).summary), replay(name).summary


def test_isolated_node_is_not_shown_as_removed_when_its_links_return() -> None:
    outage = replay("switch-down-briefly")
    start_s = outage.history.steps[0].time_ns / SECOND
    for after_s in (7, 8.5):
        assert "removed" not in draw_cluster(outage.inputs.timeline, start_s + after_s)


def test_headline_omits_the_old_token_during_gather() -> None:
    screen = replay("one-way-peer").draw(8)
    assert "Gather" in screen
    assert "token stops" not in screen


def test_packet_loss_does_not_explain_an_isolation_after_the_recovery() -> None:
    run = replay("loss-then-port-down")
    (isolation,) = (step for step in run.history.steps if "isolated" in run.history.describe(step))
    assert not isolation.causes
    assert "the membership split" in run.summary


def test_node_is_not_said_to_keep_the_token_while_no_pings_are_captured() -> None:
    assert "kept" not in {
        getattr(event.body, "silence_kind", "") for event in replay("port-flaps-quickly").inputs.timeline
    }


def test_advice_for_a_brief_outage_starts_with_the_network() -> None:
    assert "Check the network path to node 5" in str(replay("peer-flaps").inputs.build_report())


def test_links_that_are_still_reconnecting_are_not_a_second_fault() -> None:
    changes = replay("switch-down-four-nodes").history.data.facts.changes
    assert Status.KNET_LINK_DOWN not in {change.fact.status for change in changes}


def test_brief_failure_of_the_switch_blames_no_node_and_has_one_card() -> None:
    run = replay("switch-down-briefly-all-nodes")
    assert "all corosync links between nodes 1, 2 and 3 went down" in run.summary
    assert not any("node_unreachable" in arrow for arrow in run.arrows)


def test_brief_split_of_two_nodes_blames_neither() -> None:
    assert {*replay("brief-split-two-nodes", has_logs=True).history.steps[0].nodes} == {1, 2}


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("restart-before-removal", "came back with a new corosync process"),
        ("quick-restart", "corosync started on node 2"),
        ("heavy-loss", "packet loss affected corosync traffic"),
    ],
)
def test_summary_includes_restarts_and_unsteady_links(name: str, text: str) -> None:
    assert text in replay(name).summary


@pytest.mark.parametrize(
    ("name", "time_s", "claim"),
    [
        ("halves", 3, "resends it"),
        ("port-down", 6, "Gather: nodes 1 and 2"),
        ("port-down-permanently", 3, "corosync +silent"),
        ("port-flaps-quickly", 12, "▲ members"),
    ],
)
def test_cluster_view_omits_what_the_capture_does_not_show(name: str, time_s: float, claim: str) -> None:
    assert not re.search(claim, replay(name).draw(time_s))


def test_isolation_that_does_not_end_is_replayed_until_the_last_ping() -> None:
    outage = replay("switch-down-permanently")
    assert outage.history.end_ns - outage.history.steps[0].time_ns > 14 * SECOND


def test_quorum_is_lost_in_the_first_split_if_the_next_membership_never_counts_its_votes() -> None:
    assert replay("loss-two-splits").get_status(1, Component.QUORUM, 9) is Status.NO_QUORUM


def test_node_has_a_status_while_the_capture_does_not_show_its_token() -> None:
    assert re.search("corosync +running", replay("loss-two-splits").draw(9))


def test_logs_do_not_turn_a_brief_isolation_into_a_silence() -> None:
    assert not any("node_silent" in arrow for arrow in replay("switch-down-with-logs", has_logs=True).arrows)


def test_token_that_stopped_is_not_said_to_keep_circulating() -> None:
    assert "keeps circulating" not in draw_lanes(replay("late-token").inputs.timeline)


def test_split_does_not_silently_omit_nodes_whose_membership_is_unknown() -> None:
    lane = replay("switch-down-five-logs", has_logs=True).history.data.lanes[FactKey(0, Component.MEMBERSHIP)]
    assert "split: pve4 / pve5 / …" in [label for state in lane.states for label in state.labels]


def test_explanation_does_not_deny_an_earlier_cause_that_the_cards_show() -> None:
    history = replay("switch-down-five-logs", has_logs=True).history
    event_id = history.steps[-1].event_id
    chain, cause_ids = build_causal_chain(history.graph, event_id), history.find_cause_ids(event_id)
    assert min(cause_ids) < chain.first.id
    assert not any("no earlier cause" in text for _, text in narrate_chain(chain, Cursor(history.timeline), cause_ids))


def test_packet_loss_does_not_explain_an_outage_after_a_full_recovery() -> None:
    arrows = replay("loss-then-switch-down", has_logs=True).arrows
    assert {"packet_loss > token_timeout", "node_isolated pve1 pve2 pve3"} <= {*arrows}
