"""Tests for sequence number wraparound and for event storms."""

import json
import signal

import msgspec
import pytest
from click.testing import CliRunner

from tests.invariants import check
from totemviz.cli.root import cli
from totemviz.protocols.totem.effects import MembershipInstalled, MessageOrdered, TokenPassed
from totemviz.sim import world as world_module
from totemviz.sim.host.disk_io import get_ring_id_filename
from totemviz.sim.interventions import StartNode
from totemviz.sim.scenario import ClusterSpec, NetworkSpec, Scenario, StartSpec, build_cluster_conf
from totemviz.sim.scenario_limits import MAX_EVENTS
from totemviz.sim.world import World
from totemviz.units import Duration

S = 1_000_000_000


def run_scenario(scenario: Scenario, seconds: float) -> World:
    world = World(scenario, build_cluster_conf(scenario))
    world.run_until(int(seconds * S))
    return world


@pytest.mark.slow
@pytest.mark.parametrize(
    ("message_seq", "token_seq", "ring_seq"),
    [(2**32 - 12, 2**32 - 100, 2**32 - 9), (2**31 - 12, 2**31 - 100, 0), (0xFFFF - 12, 0xFFFF - 100, 2**48)],
)
def test_sequence_numbers_wrap_around(message_seq: int, token_seq: int, ring_seq: int) -> None:
    scenario = Scenario(start=StartSpec(pmxcfs_delay=Duration(S // 2)))
    conf = build_cluster_conf(scenario)
    totem = msgspec.structs.replace(conf.totem, seqno_start_msg=message_seq, seqno_start_token=token_seq)
    world = World(scenario, msgspec.structs.replace(conf, totem=totem))
    for node, host in world.hosts.items():
        for io in host.disk.write_file(get_ring_id_filename(node), ring_seq.to_bytes(8, "little")):
            host.disk.complete(io)
    world.run_until(4 * S)
    assert check(world.timeline, end_ns=world.now_ns) == []
    events = [(event.node, event.body) for event in world.timeline]
    rings = [body.ring_id for node, body in events if isinstance(body, MembershipInstalled) and node == 1]
    steps = [ring_id.seq - ring_seq for ring_id in rings]
    assert steps == [5 + 4 * number for number in range(len(steps))]
    ordered = [body.seq for _, body in events if isinstance(body, MessageOrdered)]
    assert ordered[0] == message_seq + 1
    past_the_end = [seq for seq in ordered if 0 < (seq - message_seq - 13) % 2**32 < 2**16]
    assert len(past_the_end) > 10
    tokens = [body.token_seq for _, body in events if isinstance(body, TokenPassed)]
    assert any(0 < (seq - token_seq - 101) % 2**32 < 2**16 for seq in tokens)


def test_event_storm_ends_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    """Boot eight nodes at once on a network without delay, which yields over 2,000 events at one time."""
    monkeypatch.setattr(world_module, "STORM_EVENTS", 2000)
    network = NetworkSpec(delay=Duration(0))
    scenario = Scenario(cluster=ClusterSpec(nodes=8), start=StartSpec(stagger=Duration(0)), network=network)
    world = run_scenario(scenario, 5)
    assert world.storm_message
    assert world.now_ns < S
    assert not world.step()


@pytest.mark.slow
@pytest.mark.parametrize(("reason", "exit_code"), [("storm", 2), ("event limit", 2), ("interrupt", 130)])
def test_aborted_run_prints_its_outcome(monkeypatch: pytest.MonkeyPatch, reason: str, exit_code: int) -> None:
    aborts = {
        "storm": lambda *_: monkeypatch.setattr(world_module, "STORM_EVENTS", 1),
        "event limit": lambda _, world, __: setattr(world, "event_count", MAX_EVENTS),
        "interrupt": lambda *_: signal.raise_signal(signal.SIGINT),
    }
    monkeypatch.setattr(StartNode, "apply", aborts[reason])
    faults = ["--fault", "partition nodes=3 at=2s", "--fault", "restart node=1 at=12s"]
    result = CliRunner().invoke(cli, ["run", "--no-ha", *faults, "--headless", "--json"], standalone_mode=False)
    assert (result.return_value or result.exit_code) == exit_code
    assert len(result.stderr.splitlines()) == 1
    assert "pve3" in json.loads(result.stdout)["summary"]
