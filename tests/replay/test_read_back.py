"""Tests that the facts in a recording become unknown when later evidence outdates them, and are never wrong."""

from pathlib import Path

import pytest

from tests.diagnosis.incident.test_timeline_events import open_files, open_log
from tests.replay.read_back import SAMPLE_NS, SOURCES, collect_facts, find_wrong_facts, read_back, simulate
from tests.replay.recordings import TRACES, needs_lab_recordings
from totemviz.corosync.effects import QuorumChanged
from totemviz.export.pcapng import encode_packet_block, write_capture
from totemviz.lessons.recordings import find_recording
from totemviz.narration.headline import render_headline
from totemviz.replay.capture.pcap import Capture
from totemviz.state.cluster import ClusterState
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND

ISOLATION = (
    "10:00:00+00:00 pve1 corosync[10]:   [QUORUM] This node is within the primary component and will provide service.",
    "10:00:00+00:00 pve2 pve-ha-crm[22]: status change slave => master",
    "10:01:00+00:00 pve2 corosync[20]:   [KNET  ] link: host: 1 link: 0 is down",
    "10:01:00+00:00 pve2 corosync[20]:   [KNET  ] host: host: 1 has no active links",
    "10:01:00+00:00 pve2 corosync[20]:   [KNET  ] link: host: 3 link: 0 is down",
    "10:01:00+00:00 pve2 corosync[20]:   [KNET  ] host: host: 3 has no active links",
    "10:01:07+00:00 pve2 corosync[20]:   [QUORUM] Sync members[1]: 2",
    "10:01:07+00:00 pve2 corosync[20]:   [TOTEM ] A new membership (2.9) was formed. Members left: 1 3",
    "10:01:07+00:00 pve2 corosync[20]:   [TOTEM ] Failed to receive the leave message. failed: 1 3",
    "10:01:07+00:00 pve2 corosync[20]:   [QUORUM] This node is within the non-primary component and will NOT provide "
    "any services.",
    "10:01:07+00:00 pve1 corosync[10]:   [QUORUM] Sync members[2]: 1 3",
    "10:01:07+00:00 pve1 corosync[10]:   [TOTEM ] A new membership (1.9) was formed. Members left: 2",
    "10:01:07+00:00 pve1 corosync[10]:   [TOTEM ] Failed to receive the leave message. failed: 2",
)
"""pve2 loses quorum, and its log ends."""
ISOLATED = {(2, "quorate"): False, (2, "members"): (2,), ((2, 1), "link is down"): True}


def fold(timeline: Timeline, until_ns: int | None = None) -> ClusterState:
    state = ClusterState()
    for event in timeline:
        if until_ns is None or event.time_ns <= until_ns:
            state.apply(event)
    return state


def read_last_facts(tmp_path: Path, *lines: str) -> dict:
    state = fold(open_log(tmp_path, *lines).timeline)
    return collect_facts(state, state.time_ns)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*range(12), 108, 111])
def test_exported_run_has_no_wrong_fact(seed: int) -> None:
    """In run 108, a node reuses a ring ID after a power loss. In run 111, an isolated node waits for the QDevice."""
    world = simulate(seed)
    for source in SOURCES:
        recorded = read_back(world, source)
        wrong, count = find_wrong_facts(world, recorded)
        assert (source, wrong) == (source, [])
        assert count > recorded[-1].time_ns / SAMPLE_NS, "a recording that claims nothing would prove nothing"


def test_membership_is_unknown_only_during_a_gap_in_a_capture(tmp_path: Path) -> None:
    directory = find_recording("one-write").directory
    packets = [*Capture(directory / "pve1.pcap.gz").iter_datagrams()]
    blocks = [
        encode_packet_block(packet.time_ns, packet.source_ip, packet.target_ip, (5405, 5405), packet.payload, "")
        for packet in packets
        if not 2 * SECOND < packet.time_ns - packets[0].time_ns < 6 * SECOND
    ]
    write_capture(tmp_path / "pve1.pcapng", blocks)
    timeline = open_files(tmp_path / "pve1.pcapng", directory / "authkey").timeline
    assert [fold(timeline, time_s * SECOND).nodes[1].members for time_s in (1, 4, 8)] == [(1, 2, 3), (), (1, 2, 3)]


def test_facts_do_not_expire_with_age(tmp_path: Path) -> None:
    facts = read_last_facts(
        tmp_path, *ISOLATION, "23:00:00+00:00 pve1 pmxcfs[11]: [dcdb] notice: data verification successful"
    )
    assert facts.items() >= ISOLATED.items()
    assert facts[1, "quorate"], "the minority's report about pve1 doesn't outlast the log of pve1"


@pytest.mark.parametrize(
    "lines",
    [
        [
            "10:30:00+00:00 pve1 corosync[10]:   [QUORUM] Sync members[3]: 1 2 3",
            "10:30:00+00:00 pve1 corosync[10]:   [TOTEM ] A new membership (1.d) was formed. Members joined: 2",
        ],
        ["10:30:00+00:00 pve2 pmxcfs[21]: [status] notice: node has quorum"],
        ["10:30:00+00:00 pve2 kernel: Linux version 6.8.12-4-pve"],
        ["10:30:00+00:00 pve2 corosync[99]:   [MAIN  ] Corosync Cluster Engine 3.1.7 starting up"],
    ],
    ids=["rejoin", "quorum", "boot", "restart"],
)
def test_later_evidence_outdates_an_isolation(tmp_path: Path, lines: list[str]) -> None:
    assert not read_last_facts(tmp_path, *ISOLATION, *lines).items() & ISOLATED.items()


def test_rejoin_outdates_a_report_about_a_redundant_link(tmp_path: Path) -> None:
    facts = read_last_facts(
        tmp_path,
        *ISOLATION,
        "10:01:08+00:00 pve1 corosync[10]:   [KNET  ] link: host: 2 link: 1 is down",
        "10:30:00+00:00 pve1 corosync[10]:   [KNET  ] rx: host: 2 link: 0 is up",
        "10:30:00+00:00 pve1 corosync[10]:   [TOTEM ] A new membership (1.d) was formed. Members joined: 2",
    )
    assert ((1, 2), "link is down") not in facts


def test_first_change_implies_the_membership_before_it(tmp_path: Path) -> None:
    timeline = open_log(tmp_path, *ISOLATION).timeline
    before, during = (fold(timeline, time_s * SECOND).nodes.values() for time_s in (0, 61))
    assert not any(node.members for node in before), "an excerpt can omit earlier changes"
    assert [(node.members, node.is_inferred) for node in during] == [((1, 2, 3), True)] * 3


def test_later_line_outdates_a_reset(tmp_path: Path) -> None:
    expiry = "10:00:00+00:00 pve1 watchdog-mux[7]: client (PID 9) watchdog expired - disable watchdog updates"
    later = "10:20:00+00:00 pve1 kernel: e1000e 0000:00:1f.6 nic0: NIC Link is Up 1000 Mbps Full Duplex"
    timeline = open_log(tmp_path, expiry, later).timeline
    assert [fold(timeline, time_s * SECOND).nodes[1].is_powered_off for time_s in (60, 1200)] == [True, False]


def test_new_ha_master_outdates_the_previous_one(tmp_path: Path) -> None:
    facts = read_last_facts(tmp_path, *ISOLATION, "10:03:00+00:00 pve1 pve-ha-crm[12]: status change slave => master")
    assert {node for (node, _), value in facts.items() if value == "master"} == {1}


def test_reload_changes_the_token_timeout(tmp_path: Path) -> None:
    timeout = "{}+00:00 pve1 corosync[10]:   [TOTEM ] A processor failed, forming new configuration: token timed out "
    timeout += "({}ms), waiting 9000ms for consensus."
    reload = "{}+00:00 pve1 corosync[10]:   [CFG   ] Config reload requested by node 1"
    lines = timeout.format("10:00:00", 3000), reload.format("10:01:00"), timeout.format("10:02:00", 5000)
    timeline = open_log(tmp_path, *lines, reload.format("10:03:00")).timeline
    facts = [collect_facts(fold(timeline, time_s * SECOND), 0) for time_s in (30, 90, 200)]
    assert [known.get((1, "token timeout")) for known in facts] == [3000, 5000, None]


def test_estimated_time_is_marked_in_the_report_and_the_headline(tmp_path: Path) -> None:
    inputs = open_log(
        tmp_path,
        "10:00:00+00:00 pve3 watchdog-mux[7]: client (PID 9) watchdog expired - disable watchdog updates",
        "10:01:00+00:00 pve1 pmxcfs[11]: [dcdb] notice: data verification successful",
    )
    assert inputs.build_report().headline.startswith("At about 10:00:11, ")
    assert "probably fenced pve3 by resetting it." in render_headline(fold(inputs.timeline, 11 * SECOND))
    assert "pve3 was probably fenced 49 s ago." in render_headline(fold(inputs.timeline))


@pytest.mark.slow
def test_reload_in_a_capture_makes_the_token_timeout_unknown() -> None:
    timeline = read_back(simulate(11), "capture")
    assert [fold(timeline, time_s * SECOND).nodes[1].token_ms > 0 for time_s in (1, 10)] == [True, False]


@needs_lab_recordings
@pytest.mark.slow
def test_quorum_is_lost_only_after_the_qdevice_has_been_polled() -> None:
    def find_loss_ns(name: str) -> int:
        timeline = open_files(TRACES / "n-quorum-device" / name).timeline
        *_, loss = (event for event in timeline if isinstance(event.body, QuorumChanged) and not event.body.quorate)
        return (timeline[0].body.epoch_ns + loss.time_ns) % (3600 * SECOND)

    assert 0 <= find_loss_ns("pve1.pcap.gz") - find_loss_ns("corosync-pve1.log.gz") < SECOND
