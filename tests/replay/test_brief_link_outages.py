"""Tests that logs show when a brief outage began and ended, and that it isn't confused with the next fault."""

import re

import pytest

from tests.replay.test_log_claims import diagnose, read_history, replay
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_cluster, draw_lanes
from totemviz.analysis.causal_graph import CausalGraph
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.narration.headline import render_headline
from totemviz.state.facts import Component, FactKey
from totemviz.totem.effects import MembershipInstalled
from totemviz.units import SECOND

Lines = list[tuple[float, int, str]]
"""The time in seconds, the node ID, and the text of each line."""
TIMEOUT = "A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms for consensus."
RETRANSMIT = "[TOTEM ] Retransmit List: 2a"
STARTUP = "[MAIN  ] Corosync Cluster Engine 3.1.7 starting up"


def form(at_s: float, members: str = "1 2 3", change: str = "", failed: str = "", node: int = 1) -> Lines:
    listed = f"embers[{len(members.split())}]: {members}"
    texts = (
        f"[QUORUM] Sync m{listed}",
        f"[TOTEM ] A new membership ({members[0]}.{int(at_s) // 3 + 1:x}) was formed. Members {change}".strip(),
        failed and f"[TOTEM ] Failed to receive the leave message. failed: {failed}",
        f"[QUORUM] M{listed}",
        "[MAIN  ] Completed service synchronization, ready to provide service.",
    )
    return [(at_s, node, text) for text in texts if text]


def start(at_s: float, node: int = 1) -> Lines:
    peers = " ".join(sorted({*"123"} - {str(node)}))
    alone = form(at_s, str(node), f"joined: {node}", node=node)
    joined = form(at_s + 3, change=f"joined: {peers}", node=node)
    joined.insert(2, (at_s + 3, node, "[QUORUM] This node is within the primary component and will provide service."))
    return [(at_s, node, STARTUP), *alone, *joined]


def cut(at_s: float, until_s: float = 0, peers: str = "3", node: int = 1) -> Lines:
    texts = (
        (at_s, "link: host: {} link: 0 is down"),
        (at_s, "host: host: {} has no active links"),
        (until_s, "rx: host: {} link: 0 is up"),
        (until_s, "host: host: {} (passive) best link: 0 (pri: 1)"),
    )
    return [(time_s, node, f"[KNET  ] {text.format(peer)}") for time_s, text in texts for peer in peers if time_s]


def warn(at_s: float) -> Lines:
    return [(at_s, 1, "[TOTEM ] Token has not been received in 2737 ms")]


def time_out(at_s: float, node: int = 1) -> Lines:
    return [(at_s, node, f"[TOTEM ] {TIMEOUT}")]


def interrupt(at_s: float) -> Lines:
    return cut(at_s, at_s + 2.5) + warn(at_s + 1) + time_out(at_s + 2) + form(at_s + 5)


def remove(at_s: float) -> Lines:
    removal = cut(at_s, at_s + 8) + time_out(at_s + 2) + form(at_s + 6, "1 2", "left: 3", "3")
    return removal + form(at_s + 9, change="joined: 3")


def replace_peer(at_s: float) -> Lines:
    return cut(at_s, at_s + 4) + time_out(at_s + 3) + form(at_s + 5, change="joined: 3 left: 3", failed="3")


def stop_peer(at_s: float) -> Lines:
    return form(at_s, "1 2", "left: 3") + cut(at_s + 1, at_s + 5) + form(at_s + 6, change="joined: 3")


def restart(at_s: float) -> Lines:
    return [(at_s, 1, "[MAIN  ] Node was shut down by a signal"), *start(at_s + 10)]


def isolate(at_s: float) -> Lines:
    return cut(at_s, peers="23") + time_out(at_s + 2) + form(at_s + 6, "1", "left: 2 3", "2 3")


def resume(at_s: float, pause_ms: int = 5000) -> Lines:
    text = f"was not scheduled (@1) for {pause_ms}.0 ms (threshold is 2920.0 ms). Consider token timeout increase."
    return [(at_s, 1, f"[MAIN  ] Corosync main process {text}"), *form(at_s + 3)]


def lose_packets(at_s: float) -> Lines:
    return cut(at_s, at_s + 1, "2") + [(at_s + delay_s, 1, RETRANSMIT) for delay_s in (2, 4, 6)]


def fail_at_random(at_s: float) -> Lines:
    return cut(at_s, at_s + 4, "2") + cut(at_s + 3, at_s + 6) + cut(at_s + 7, at_s + 9, "2")


def change_mtu(at_s: float, before: int, now: int) -> Lines:
    return [(at_s, 1, f"[KNET  ] pmtud: PMTUD link change for host: 3 link: 0 from {before} to {now}")]


def write(lines: Lines) -> list[str]:
    """Format lines in time order, after the start of pve1. Each start of corosync changes the PID."""
    pids, texts = dict.fromkeys((1, 2, 3), 5), []
    for at_s, node, text in sorted(start(0) + lines, key=lambda line: line[0]):
        pids[node] += text == STARTUP
        texts.append(f"{int(at_s // 60):02}:{at_s % 60:06.3f} pve{node} corosync[{pids[node]}]: {text}")
    return texts


SUMMARIES = {
    r"01:30, the token was late on pve1, and the same nodes then formed": warn(90) + form(92),
    r"several corosync links began to fail and recover": start(0, 2)
    + cut(90, 93)
    + cut(92.5, 97, node=2)
    + cut(96, 100),
    r"node 3 dropped out .* went down repeatedly": (
        cut(90, 98) + time_out(92) + form(96, "1 2", "left: 3", "3") + cut(101, 104) + cut(108, 112)
    ),
    r"02:00, pve1 had no .* The token timed out on pve1\. At 10:02:05, all known nodes": remove(90) + interrupt(120),
    r"01:35, all known .* At 10:02:00, pve1 had no .* dropped out": interrupt(90) + interrupt(120) + remove(150),
    r"stable membership.* formed a new membership at 10:01:55": interrupt(90) + interrupt(100) + interrupt(110),
    r"again at 10:01:40\. At 10:03:00, corosync on pve1 was stopped": restart(90) + restart(180),
    r"^At 10:01:32, corosync on pve3 restarted": (
        start(0, 3) + replace_peer(90) + start(92, 3) + form(110) + isolate(130)
    ),
    r"01:35, all known nodes formed a new membership\. At 10:02:00, pve1 had no": interrupt(90) + interrupt(120),
    r"02:05, all known nodes formed .* 10:02:30, pve1 had no": interrupt(90) + interrupt(120) + interrupt(150),
    r"At 10:01:30, .* At 10:01:35, all known nodes formed": interrupt(90) + remove(110),
    r"paused for up to 5\.0 s.* At 10:01:33, all known nodes formed": resume(90),
    r"rejoined\. At about 10:01:42, node 3 dropped out": remove(90) + remove(104),
    r"between 10:01:30 and 10:02:00, corosync on node 3": stop_peer(90) + stop_peer(120),
    r"At 10:01:50, pve1 had no working corosync link to node 3": stop_peer(90) + interrupt(110),
    r"At 10:01:45, corosync on node 3 was probably stopped": interrupt(90) + stop_peer(105),
    r"01:55, corosync reported that node 3 had left": resume(90) + replace_peer(110),
    r"^[^.]*node 3 dropped out.* don't show the root cause": lose_packets(90) + remove(120),
    r"^At 10:01:30, pve1 had no": interrupt(90) + lose_packets(115),
    r"At about 10:01:29, corosync on pve3 exited": (
        [*start(0, 3), (89.5, 3, "[KNET  ] pmtud: Global data MTU changed to: 1446"), *replace_peer(90), *start(92, 3)]
    ),
    r"At 10:02:00, corosync on pve1 restarted without": (
        [(90, 1, "[MAIN  ] Corosync Cluster Engine exiting normally"), *start(95), *start(120)]
    ),
    r"a link or a node failed": (
        start(0, 2)
        + start(0, 3)
        + cut(90, 97)
        + start(94, 3)[:5]
        + form(100, "1", "left: 2 3", "2 3")
        + form(100, "2 3", "joined: 3 left: 1 3", "1 3", 2)
    ),
    r"^By 10:01:36, node 3 dropped out": cut(90) + form(96, "1 2", "left: 3", "3"),
    r"repeatedly. From 10:01:35 until at least 10:01:55, pve1 couldn't": interrupt(90)
    + interrupt(100)
    + interrupt(110),
    r"^At 10:01:30, several .* packet loss\. At 10:01:38, the membership split\. All 3 .* again at 10:01:42": (
        fail_at_random(90) + time_out(93) + form(98, "1 2", "left: 3", "3") + form(102, change="joined: 3")
    ),
    r"packet loss\. By 10:01:48, node 3 dropped out": (
        fail_at_random(90) + cut(102) + time_out(104) + form(108, "1 2", "left: 3", "3")
    ),
    r"node 3 rejoined\. In addition, at 10:02:10, several corosync links": remove(90) + fail_at_random(130),
    r"^At 10:01:30, several .* loss\. In addition, at about 10:02:05": fail_at_random(90) + time_out(129) + resume(130),
    r"^At about 10:01:30, pve1 lost contact with the other nodes, and the membership then split": (
        cut(90, 96, "23") + time_out(92) + form(98, "1 2", "left: 3", "3") + form(99, change="joined: 3")
    ),
    r"link 0 on pve1 went down repeatedly": cut(90, 93, "23") + cut(98, 101, "23") + cut(106, 109, "23"),
}


@pytest.mark.parametrize("pattern", SUMMARIES)
def test_summary_dates_each_fault_and_its_end(pattern: str) -> None:
    summary = summarize_incident(diagnose(*write(SUMMARIES[pattern])))
    assert re.search(pattern, summary), summary


@pytest.mark.parametrize(
    ("lines", "is_reported"),
    [
        (fail_at_random(90) + change_mtu(97, 1446, 750), False),
        (fail_at_random(90) + change_mtu(200, 1446, 750), True),
        (cut(90, 93) + change_mtu(105, 1446, 1445), False),
        (cut(90, 93) + change_mtu(105, 1446, 750) + change_mtu(110, 750, 1446), False),
        (cut(90, 93) + change_mtu(105, 1446, 750), True),
        (cut(80, 82) + cut(85, 87) + cut(90, 93) + change_mtu(105, 1446, 750), False),
    ],
)
def test_lost_probes_are_not_an_mtu_problem(lines: Lines, is_reported: bool) -> None:
    assert any(each.kind == "mtu_shrank" for each in diagnose(*write(lines)).events) == is_reported


def test_packet_loss_explains_a_new_membership_without_a_timeout() -> None:
    loss, membership = read_history(*write(fail_at_random(90) + form(99))).steps
    assert (loss.kind, [*membership.causes]) == ("finding:packet_loss", [loss])


def test_outages_without_a_common_node_blame_no_node() -> None:
    lines = start(0, 2) + start(0, 3) + cut(90, 92, "2") + cut(90, 92, "3", 2) + cut(90, 92, "1", 3)
    history = read_history(*write(lines + form(95) + form(95, node=2) + form(95, node=3)))
    assert " ".join(history.describe(history.steps[0])) == "several links go down"


def test_wait_beyond_the_timeout_is_labeled_even_if_no_timeout_is_logged() -> None:
    late = (96.5, 1, "[TOTEM ] Token has not been received in 8237 ms")
    assert re.search("█.*form.*█", draw_lanes(replay(*write([*interrupt(70), *warn(91), late, *form(97)]))))


def test_partition_that_has_not_synchronized_is_not_said_to_have_a_token() -> None:
    no_quorum = (96.0, 1, "[QUORUM] This node is within the non-primary component and will NOT provide any services.")
    lines = [*start(0, 2), *start(0, 3), *form(96, "1", "left: 2 3", "2 3"), no_quorum]
    lines += form(96, "2 3", "left: 1", "1", 2)[:3] + form(96, "2 3", "left: 1", "1", 3)[:3]
    assert "split into 2 partitions." in draw_cluster(replay(*write(lines)), 97)


def test_two_separate_outages_are_not_shown_as_a_flapping_link() -> None:
    kinds = [step.kind for step in read_history(*write(interrupt(90) + interrupt(120))).steps]
    assert kinds == ["finding:node_unreachable", "token_timeout", "formed_again"] * 2


def test_outage_after_a_rejoin_has_cards_even_without_a_timeout() -> None:
    steps = read_history(*write(remove(90) + cut(115, 118) + form(119))).steps
    assert [step.kind for step in steps[-2:]] == ["finding:node_unreachable", "formed_again"]


def test_outage_keeps_its_card_if_the_next_one_begins_immediately() -> None:
    assert "finding:node_unreachable" in [step.kind for step in read_history(*write(interrupt(90) + remove(98))).steps]


def test_node_that_has_left_and_rejoined_does_not_cause_the_next_timeout() -> None:
    *_, timeout, _ = read_history(*write(replace_peer(90) + interrupt(110))).steps
    assert [cause.kind for cause in timeout.causes] == ["finding:node_unreachable"]


def test_old_link_outage_does_not_hide_which_node_went_silent() -> None:
    assert "node_silent" in [step.kind for step in read_history(*write(cut(90, 92) + remove(120))).steps]


def test_no_node_is_shown_as_isolated_if_links_fail_and_recover_everywhere() -> None:
    first = cut(90, peers="23") + time_out(92) + form(96, "1", "left: 2 3", "2 3")
    second = (
        start(0, 2) + cut(90, 0, "1", 2) + cut(90, 94, "3", 2) + cut(98, node=2) + form(104, "2", "left: 1 3", "1 3", 2)
    )
    assert "node_isolated" not in [step.kind for step in read_history(*write(first + second)).steps]


def test_lane_keeps_an_outage_that_ends_while_the_token_is_still_missing() -> None:
    lane = read_history(*write(interrupt(90))).data.lanes[FactKey(3, Component.NETWORK)]
    assert any(state.is_problem for state in lane.states)


def test_one_membership_after_an_outage_is_not_called_repeated() -> None:
    assert "repeatedly" not in render_headline(fold(replay(*write(remove(90) + cut(101, 104) + form(105)))))


def test_headline_does_not_single_out_a_node_if_all_links_are_down() -> None:
    lines = start(0, 2) + cut(90, peers="23") + cut(90, peers="13", node=2)
    assert "At least one other connection" in render_headline(fold(replay(*write(lines))))


def test_headline_allows_for_members_that_gather_without_logging_it() -> None:
    majority = start(0, 2) + start(0, 3) + cut(90) + cut(90, node=2) + time_out(93)
    lines = majority + cut(90, 0, "12", 3) + time_out(92, 3) + form(96, "3", "left: 1 2", "1 2", 3)
    assert "at least pve1 is still trying" in render_headline(fold(replay(*write(lines))))


def test_peer_is_not_quorate_before_the_votes_of_a_smaller_membership_are_counted() -> None:
    lines = start(0, 2) + cut(90) + time_out(92) + form(96, "1 2", "left: 3", "3")[:3]
    assert fold(replay(*write(lines))).nodes[2].quorate is None


def test_link_outage_is_not_harmless_if_pmxcfs_shows_a_change_of_members() -> None:
    outage = (
        "00:10 pve2 corosync[5]: [KNET  ] link: host: 1 link: 0 is down",
        "00:10 pve2 corosync[5]: [KNET  ] host: host: 1 has no active links",
        "00:12 pve2 corosync[5]: [KNET  ] rx: host: 1 link: 0 is up",
    )
    sync = "00:10 pve2 pmxcfs[6]: [status] notice: all data is up to date"
    assert "links_interrupted" in [finding.kind for finding in diagnose(*outage).events]
    assert "links_interrupted" not in [finding.kind for finding in diagnose(sync, *outage).events]


@pytest.mark.parametrize(
    ("kind", "lines"),
    [
        ("no_stable_ring", interrupt(90) + interrupt(135)),
        ("link_flapping", interrupt(90) + interrupt(120) + cut(120, 122.5, "2")),
        ("links_interrupted", cut(90, 93) + time_out(92)),
        ("packet_loss", interrupt(90) + interrupt(100) + [(105.1, 1, RETRANSMIT)]),
    ],
)
def test_outages_are_not_mistaken_for_another_problem(kind: str, lines: Lines) -> None:
    assert kind not in {each.kind for each in diagnose(*write(lines)).events}


def test_node_without_a_majority_does_not_remove_a_running_peer() -> None:
    pair = form(98, "1 2", "left: 3", "3") + form(98, "1 2", "left: 3", "3", 2)
    lines = start(0, 2) + fail_at_random(90) + pair + fail_at_random(200) + form(208, "1", "left: 2", "2")
    history = read_history(*write(lines))
    assert ("new membership", "without pve2") in map(history.describe, history.steps)


def test_packet_loss_is_not_moved_back_to_the_failure_of_another_node() -> None:
    steps = read_history(*write(remove(90) + lose_packets(130))).steps
    assert [step.time_ns / SECOND for step in steps if step.kind == "finding:packet_loss"] == [130]


@pytest.mark.parametrize(
    "lines",
    [isolate(90), form(60, "1 2", "left: 3") + cut(90, peers="2") + time_out(92) + form(96, "1", "left: 2", "2")],
)
def test_lost_links_explain_the_timeout_of_a_node_that_ends_up_alone(lines: Lines) -> None:
    (timeout,) = (step for step in read_history(*write(lines)).steps if step.kind == "token_timeout")
    assert [cause.kind for cause in timeout.causes] == ["finding:node_unreachable"]


def test_quick_restart_is_not_shown_as_a_network_fault() -> None:
    assert read_history(*write(start(0, 3) + replace_peer(90) + start(92, 3))).steps[0].kind == "node_silent"


def test_links_that_fail_one_after_another_blame_no_node() -> None:
    lines = start(0, 2) + start(0, 3) + cut(90, 93, node=2) + cut(94, 97) + cut(95, 97, "1", 3)
    history = read_history(*write(lines + form(98) + form(98, node=2) + form(98, node=3)))
    assert " ".join(history.describe(history.steps[0])) == "several links go down"


def test_isolation_does_not_mark_the_peer_whose_link_fails_first() -> None:
    lines = [*cut(89.5)[:1], *cut(89.504)[1:], *cut(90, peers="2"), *isolate(90)[4:]]
    lane = read_history(*write(lines)).data.lanes[FactKey(3, Component.NETWORK)]
    assert not any(state.is_problem for state in lane.states)


def test_ring_is_labeled_quorate_if_a_new_membership_keeps_quorum() -> None:
    assert "quorate" in draw_cluster(replay(*write(interrupt(90))), 100).partition("╰")[2]


def test_mtu_that_recovers_within_a_second_has_not_shrunk() -> None:
    lines = write(interrupt(90) + change_mtu(93, 1446, 1445) + change_mtu(93.2, 1445, 1446))
    assert "mtu_shrank" not in {finding.kind for finding in diagnose(*lines).events}


def test_second_fault_does_not_turn_a_flapping_link_into_packet_loss() -> None:
    lines = start(0, 2) + start(0, 3) + cut(103, 106, "2")
    for at_s in range(90, 130, 10):
        lines += cut(at_s, at_s + 4) + cut(at_s, at_s + 4, node=2) + cut(at_s, at_s + 4, "12", node=3)
    assert "packet_loss" not in {finding.kind for finding in diagnose(*write(lines)).events}


def test_unchanged_membership_is_caused_by_its_own_token_timeout() -> None:
    timeline = replay(*write(interrupt(90) + interrupt(100)))
    *_, formed = (event for event in timeline if isinstance(event.body, MembershipInstalled))
    cause = timeline[CausalGraph(timeline).find_causes(formed)[0].event_id]
    assert formed.time_ns - cause.time_ns == 3 * SECOND


def test_link_that_only_one_node_reports_is_down_at_both_ends() -> None:
    lanes = read_history(*write(interrupt(90))).data.lanes
    for node in (1, 3):
        assert any(state.is_problem for state in lanes[FactKey(node, Component.NETWORK)].states)
