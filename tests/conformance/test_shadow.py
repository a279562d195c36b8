"""Our machine in the place of recorded nodes: small recordings here, all of them if they lie beside the repository."""

from __future__ import annotations

import inspect
import json
import os
from pathlib import Path

import msgspec
import pytest

from tests.commands import tool
from tests.conformance.__main__ import shadow as shadow_tool
from tests.conformance.compare import ShadowResult, owner, shadow
from tests.conformance.services import shadow_services
from tests.conformance.table import RECORDINGS, TABLE, captures, row
from tests.conformance.table import shadowed as both_shadowed
from tests.replay.pcaps import export, frames_of, later_part, write_frames
from tests.replay.traces import DATA, TRACES
from totemviz.corosync.cpg import Cpg
from totemviz.replay.loader import load_recording
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, NetworkSpec, Scenario, cluster_conf
from totemviz.sim.world import World
from totemviz.totem import membership, recovery, token
from totemviz.totem.config import TotemConfig, Transport
from totemviz.trace.timeline import Timeline
from totemviz.units import Duration

S = 1_000_000_000


def shadowed(path: Path) -> ShadowResult:
    timeline = load_recording([path]).timeline
    return shadow(timeline, owner(timeline))


@pytest.mark.parametrize("name", RECORDINGS)
def test_every_datagram_and_service_message_of_a_recorded_node(name: str) -> None:
    """As assets/shadowing.md says. knet's begins with an unseen ring, and has data that libknet threw away."""
    ring, services = both_shadowed(DATA / f"{name}.pcap.gz")
    assert ring.mismatches == services.mismatches == []
    assert ring.matched == ring.outbound > 50
    assert services.matched == services.total > 0
    assert ring.off_time == 0
    assert row(name, ring, services) in TABLE.read_text().splitlines()


def test_the_tool_finds_its_footing_again(tmp_path: Path) -> None:
    """After a datagram that the capture missed (a join: ours forms another ring), and where it begins in mid-life."""
    frames = frames_of(DATA / "coldboot-pve2.pcap.gz")
    gap = write_frames(tmp_path / "gap.pcap", frames[:28] + frames[29:])
    late = later_part(DATA / "delay-kill-pve1.pcap.gz", 2.5, tmp_path / "late.pcap")
    for capture, taken_up, missed, messages in (gap, 1, 12, 20), (late, 0, 1, 15):
        found = json.loads(tool(shadow_tool, capture, "--json").stdout)
        assert found["taken_up"] == taken_up
        assert 100 < found["outbound"] < found["matched"] + missed
        assert found["services"]["matched"] == found["services"]["total"] > messages


def simulated(nodes: int, seconds: float, *interventions: object, loss: float = 0.0) -> Timeline:
    scenario = Scenario(
        host_model=HostModel.MEASURED,
        cluster=ClusterSpec(nodes=nodes),
        network=NetworkSpec(loss_percent=loss, jitter=Duration(20_000)),
        interventions=tuple(interventions),
    )
    conf = cluster_conf(scenario)
    totem = TotemConfig.derive(nodes, transport=Transport.UDPU)
    world = World(scenario, msgspec.structs.replace(conf, transport=Transport.UDPU, totem=totem))
    world.run_until(int(seconds * S))
    return world.timeline


def at(seconds: float) -> Duration:
    return Duration(int(seconds * S))


RUNS = {
    "kill and restart": (3, 12, 0.0, [do.Kill(at=at(2), node=3), do.Restart(at=at(11), node=3)]),
    "pause": (5, 9, 0.0, [do.Pause(at=at(2), node=2, process="corosync", duration=at(3))]),
    "cut and heal": (4, 12, 0.0, [do.Cut(at=at(2), nodes=(3, 4)), do.Heal(at=at(10.5))]),
    "loss": (3, 6, 3.0, [do.Write(at=at(3), node=n, path="f{n}", content="x" * 3000, count=20) for n in (1, 2, 3)]),
}


@pytest.mark.parametrize("name", RUNS)
def test_simulated_nodes_through_capture_files(name: str, tmp_path: Path) -> None:
    """What our own nodes did is explained without a rest, whoever captured it."""
    nodes, seconds, loss, interventions = RUNS[name]
    timeline = simulated(nodes, seconds, *interventions, loss=loss)
    for node in (1, nodes):
        result, services = both_shadowed(export(timeline, node, tmp_path / f"pve{node}.pcap"))
        assert result.outbound > 100
        assert result.matched == result.outbound, result.mismatches[:3]
        assert services.matched == services.total > 10, services.mismatches[:3]


DAMAGE = {
    "counts no messages of its own": ("coldboot-pve1", token._flow_control, "node.trc = sent", "node.trc = 0"),
    "never holds the token": ("coldboot-pve1", token._detect_idle, "seq_unchanged += 1", "seq_unchanged = 0"),
    "installs a ring a round late": ("coldboot-pve2", recovery.token_visit, "counter == 2", "counter == 3"),
    "asks a visit late for what is missing": ("loss-knet-pve3", token._retransmit_check, "count < ", "count <= "),
    "always says who holds the aru down": ("loss-knet-pve3", token._update_aru, "0 if token.aru == token.seq else", ""),
    "sends nothing again": ("loss-knet-pve3", token._retransmit_check, "if slot is None", "if True"),
    "waits for the dead without end": ("loss-knet-pve3", membership.consensus_expired, "if agreed(node)", "if True"),
    "repeats a lost token only once": ("delay-kill-pve1", token.retransmit, "node.set_timer(", "str("),
    "names nobody as failed": ("delay-kill-pve1", membership.send_join, "tuple(node.failed)", "()"),
    "joins half as often": ("delay-kill-pve1", membership.join_timer, "send_join(node)", "node.now_ns % 2"),
    "numbers its rings otherwise": ("delay-kill-pve1", membership._create_commit_token, "RING_SEQ_STEP", "5"),
}
"""What is wrong with a machine: a recording in which it shows, and the place in our code, as it is and damaged."""


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_wrong_machine_is_found_out(damage: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The comparison chooses among what a capture leaves open; a machine that is wrong in one line must not pass."""
    capture, function, right, wrong = DAMAGE[damage]
    source, space = inspect.getsource(function), dict(function.__globals__)
    assert source.count(right) == 1
    exec(source.replace(right, wrong), space)
    monkeypatch.setattr(function, "__code__", space[function.__name__].__code__)
    result = shadowed(DATA / f"{capture}.pcap.gz")
    assert result.matched < result.outbound or result.off_time > 5


def test_a_busy_machine_sends_late_and_is_in_step_again(tmp_path: Path) -> None:
    """It set its next timer before it was held up, so what follows comes sooner after what was late."""
    frames, joins = [], 0
    for time_s, frame in frames_of(DATA / "delay-kill-pve1.pcap.gz"):
        is_own_join = frame[29] == 1 and frame[45] == 3
        joins += is_own_join
        frames.append((time_s + 0.006 * (is_own_join and joins % 20 > 16), frame))
    result = shadowed(write_frames(tmp_path / "a", sorted(frames)))
    assert (result.by_type["memb_join"].matched, result.off_time) == (98, 0)


def test_a_wrong_service_is_found_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Cpg, "sync_init", lambda self, transitional, members, ring_id: None)
    timeline = load_recording([DATA / "delay-kill-pve1.pcap.gz"]).timeline
    result = shadow_services(timeline, 1)
    assert {difference.type for difference in result.mismatches} == {"downlist"}


@pytest.mark.skipif(not TRACES.is_dir(), reason="the large recordings are not beside the repository")
@pytest.mark.skipif(os.environ.get("TOTEMVIZ_SEARCH") != "deep", reason="takes minutes: TOTEMVIZ_SEARCH=deep")
def test_all_recordings() -> None:
    """As the table says, and hardly one datagram in two hundred differs in any."""
    results = {name: both_shadowed(path) for name, path in captures().items()}
    assert sum(ring.outbound for ring, _ in results.values()) > 100_000
    assert [name for name, (ring, _) in results.items() if ring.matched < 0.995 * ring.outbound] == []
    assert [name for name, (_, services) in results.items() if services.mismatches] == []
    table = TABLE.read_text().splitlines()
    assert [name for name, both in results.items() if row(name, *both) not in table] == []
