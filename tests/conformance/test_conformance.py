"""Conformance tests of our protocol code against recorded and simulated nodes."""

import inspect
import json
from pathlib import Path

import msgspec
import pytest

from tests.commands import run_test_command
from tests.conformance.__main__ import shadow as shadow_tool
from tests.conformance.compare import ShadowResult, find_capturing_node, shadow_ring
from tests.conformance.reachability import load_complete_capture
from tests.conformance.recorded_daemon import CURRENT_QUIRKS
from tests.conformance.services import shadow_services
from tests.conformance.table import RECORDINGS, TABLE, format_row, list_all_captures
from tests.conformance.table import shadow_capture as both_shadowed
from tests.recording.capture_files import (
    get_node_ids,
    get_udp_payload,
    read_frames,
    write_capture_tail,
    write_frames,
    write_node_capture,
)
from tests.recording.recordings import DATA
from tests.tiers import mark_all_but
from totemviz.events.timeline import Timeline
from totemviz.protocols.corosync.cpg import CpgService
from totemviz.protocols.totem import membership, recovery, token, wire
from totemviz.protocols.totem.config import TotemConfig, Transport
from totemviz.recording.capture_loader import load_recording
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, NetworkSpec, Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import Duration

S = 1_000_000_000


def shadow_ring_of(path: Path) -> ShadowResult:
    timeline = load_complete_capture(path)
    return shadow_ring(timeline, find_capturing_node(timeline))


@pytest.mark.slow
@pytest.mark.parametrize("name", RECORDINGS)
def test_all_datagrams_and_service_messages_match_recording(name: str) -> None:
    """The results also match the published table.

    The knet captures start with an unseen ring, and contain data that libknet dropped.
    """
    ring, services = both_shadowed(DATA / f"{name}.pcap.gz")
    assert ring.mismatches == services.mismatches == []
    assert ring.matched == ring.outbound > 50
    assert services.matched == services.total > 0
    assert ring.off_time == 0
    assert format_row(name, ring, services) in TABLE.read_text().splitlines()


@pytest.mark.parametrize("name", ["link-down-pve3", "write-in-flight-pve1"])
def test_captures_of_corosync_3_2_match_completely(name: str) -> None:
    """One has packets that the isolated node never sent, and the other has a link that a message brings up."""
    ring, services = both_shadowed(Path(__file__).with_name("data") / f"{name}.pcap.gz", quirks=CURRENT_QUIRKS)
    assert ring.mismatches == services.mismatches == []
    assert ring.by_type["memb_commit_token"].matched >= 2
    assert ring.by_type["mcast"].matched >= 9
    assert ring.resync_count == 0


@pytest.mark.slow
def test_replay_resynchronizes_after_missing_frame_or_late_start(tmp_path: Path) -> None:
    """The missing frame is a join, so our state machine first forms a different ring."""
    frames = read_frames(DATA / "coldboot-pve2.pcap.gz")
    gap = write_frames(tmp_path / "gap.pcap", frames[:28] + frames[29:])
    late = write_capture_tail(DATA / "delay-kill-pve1.pcap.gz", 2.5, tmp_path / "late.pcap")
    for capture, resync_count, missed, messages in (gap, 1, 12, 20), (late, 0, 1, 15):
        result = json.loads(run_test_command(shadow_tool, capture, "--json", "--older").stdout)
        assert result["resync_count"] == resync_count
        assert 100 < result["outbound"] < result["matched"] + missed
        assert result["services"]["matched"] == result["services"]["total"] > messages


def simulate(nodes: int, seconds: float, *interventions: object, loss: float = 0.0) -> Timeline:
    scenario = Scenario(
        host_model=HostModel.MEASURED,
        cluster=ClusterSpec(nodes=nodes),
        network=NetworkSpec(loss_percent=loss, jitter=Duration(20_000)),
        interventions=tuple(interventions),
    )
    conf = build_cluster_conf(scenario)
    totem = TotemConfig.derive(nodes, transport=Transport.UDPU)
    world = World(scenario, msgspec.structs.replace(conf, transport=Transport.UDPU, totem=totem))
    world.run_until(int(seconds * S))
    return world.timeline


def to_duration(seconds: float) -> Duration:
    return Duration(int(seconds * S))


RUNS = {
    "kill and restart": (
        3,
        12,
        0.0,
        [do.KillPermanently(at=to_duration(2), node=3), do.StartNode(at=to_duration(11), node=3)],
    ),
    "pause": (5, 9, 0.0, [do.PauseProcess(at=to_duration(2), node=2, process="corosync", duration=to_duration(3))]),
    "cut and heal": (4, 12, 0.0, [do.CutLinks(at=to_duration(2), nodes=(3, 4)), do.RestoreLinks(at=to_duration(10.5))]),
    "loss": (
        3,
        6,
        3.0,
        [do.WriteFile(at=to_duration(3), node=n, path="f{n}", content="x" * 3000, count=20) for n in (1, 2, 3)],
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(["kill and restart", "loss"], RUNS, pytest.mark.nightly))
def test_captures_of_simulated_nodes_match_completely(name: str, tmp_path: Path) -> None:
    nodes, seconds, loss, interventions = RUNS[name]
    timeline = simulate(nodes, seconds, *interventions, loss=loss)
    for node in (1, nodes):
        capture = write_node_capture(timeline, node, tmp_path / f"pve{node}.pcap")
        result, services = both_shadowed(capture, quirks=CURRENT_QUIRKS)
        assert result.outbound > 100
        assert result.matched == result.outbound, result.mismatches[:3]
        assert services.matched == services.total > 10, services.mismatches[:3]


MUTATIONS = {
    "counts no messages of its own": ("coldboot-pve1", token.update_flow_control, "node.trc = sent", "node.trc = 0"),
    "never holds the token": ("coldboot-pve1", token._detect_idle, "seq_unchanged += 1", "seq_unchanged = 0"),
    "installs a ring a round late": ("coldboot-pve2", recovery.advance_recovery, "counter == 2", "counter == 3"),
    "asks a visit late for what is missing": ("loss-knet-pve3", token._request_missing, "count < ", "count <= "),
    "always says who holds the aru down": ("loss-knet-pve3", token._update_aru, "0 if token.aru == token.seq else", ""),
    "sends nothing again": ("loss-knet-pve3", token._resend_requested, "if slot is None", "if True"),
    "waits for the dead without end": (
        "loss-knet-pve3",
        membership.handle_consensus_timeout,
        "if has_consensus(node)",
        "if True",
    ),
    "repeats a lost token only once": ("delay-kill-pve1", token.retransmit_token, "node.set_timer(", "str("),
    "names nobody as failed": ("delay-kill-pve1", membership.send_join, "tuple(node.failed)", "()"),
    "joins half as often": ("delay-kill-pve1", membership.handle_join_timeout, "send_join(node)", "node.now_ns % 2"),
    "numbers its rings otherwise": ("delay-kill-pve1", membership._create_commit_token, "RING_SEQ_STEP", "5"),
}
"""The (recording that reveals it, function, original code, mutated code) of each injected bug."""


@pytest.mark.parametrize("damage", MUTATIONS)
@pytest.mark.slow
def test_one_line_mutation_of_totem_is_detected(damage: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The comparison resolves ambiguous timing in our favor, but that must not hide a real bug."""
    capture, function, original, mutated = MUTATIONS[damage]
    source = inspect.getsource(function)
    namespace = dict(function.__globals__)
    assert source.count(original) == 1
    exec(source.replace(original, mutated), namespace)
    monkeypatch.setattr(function, "__code__", namespace[function.__name__].__code__)
    result = shadow_ring_of(DATA / f"{capture}.pcap.gz")
    assert result.matched < result.outbound or result.off_time > 5


@pytest.mark.slow
def test_delayed_packets_of_busy_host_still_match(tmp_path: Path) -> None:
    """The host armed its next timer before the delay, so the next packet follows sooner than usual."""
    frames = []
    joins = 0
    for time_s, frame in read_frames(DATA / "delay-kill-pve1.pcap.gz"):
        source, _ = get_node_ids(frame)
        is_own_join = source == 1 and wire.peek_type(get_udp_payload(frame)) == wire.JOIN
        if is_own_join:
            joins += 1
        delay_s = 0.006 if is_own_join and joins % 20 > 16 else 0
        frames.append((time_s + delay_s, frame))
    result = shadow_ring_of(write_frames(tmp_path / "a", sorted(frames)))
    assert (result.by_type["memb_join"].matched, result.off_time) == (98, 0)


def test_broken_service_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(CpgService, "sync_init", lambda self, transitional, members, ring_id: None)
    timeline = load_recording([DATA / "delay-kill-pve1.pcap.gz"]).timeline
    result = shadow_services(timeline, 1)
    assert {difference.type for difference in result.mismatches} == {"downlist"}


@pytest.mark.nightly
def test_all_lab_recordings_match_table() -> None:
    """More than 99.9% of all datagrams match, as the README says, and at least 99.5% in every recording."""
    results = {name: both_shadowed(path) for name, path in list_all_captures().items()}
    sent = sum(ring.outbound for ring, _ in results.values())
    assert sent > 100_000
    assert sum(ring.matched for ring, _ in results.values()) > 0.999 * sent
    assert [name for name, (ring, _) in results.items() if ring.matched < 0.995 * ring.outbound] == []
    assert [name for name, (_, services) in results.items() if services.mismatches] == []
    table = TABLE.read_text().splitlines()
    assert [name for name, both in results.items() if format_row(name, *both) not in table] == []


@pytest.mark.nightly
def test_node_in_a_cluster_of_two_receives_the_joins_of_its_peer() -> None:
    ring, _ = both_shadowed(list_all_captures()["quorum-device pve2"])
    assert ring.matched == ring.outbound
