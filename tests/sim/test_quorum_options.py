"""votequorum's options, the quorum device and the operator in whole clusters: timers and messages on a real ring."""

from __future__ import annotations

import pytest

from totemviz.corosync.conf import CorosyncConf, parse
from totemviz.corosync.effects import QuorumChanged
from totemviz.session.session import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario, new_scenario
from totemviz.sim.world import World
from totemviz.trace.events import NodeFenced, ToolAnswered

from tests.interop.device import conf_text, recorded  # isort: skip
from tests.sim.device import PHASES_S, play
from tests.sim.runs import found, seconds


def cluster(nodes: int, *options: str) -> CorosyncConf:
    listed = "".join(f"node {{\nnodeid: {n}\nname: n{n}\nring0_addr: 192.0.2.{n}\n}}\n" for n in range(1, nodes + 1))
    quorum = "\n".join(["provider: corosync_votequorum", *options])
    return parse(f"totem {{\nversion: 2\n}}\nnodelist {{\n{listed}}}\nquorum {{\n{quorum}\n}}\n", "cluster")


def run(conf: CorosyncConf, until_s: float, *interventions: do.AnyIntervention) -> World:
    world = World(Scenario(host_model=HostModel.MEASURED, interventions=interventions), conf)
    world.run_until(int(seconds(until_s)))
    return world


# -------------------------------------------------------------------------------------------------- the quorum device


def with_device(*keys: str, nodes: int = 2) -> CorosyncConf:
    return cluster(nodes, "device {", "model: net", *keys, "}")


def verdicts(world: World, node: int, after_s: float = 0) -> list[tuple[float, bool, int, int]]:
    """(seconds, quorate, votes, quorum) of what a node was told."""
    return [
        (event.time_ns / 1e9, body.quorate, body.votes, body.quorum)
        for event, body in found(world.timeline, QuorumChanged, node=node)
        if event.time_ns > seconds(after_s)
    ]


HEARTBEAT_S = 8


@pytest.mark.parametrize("story", recorded())
def test_a_quorum_device_decides_as_the_real_one(story: str) -> None:
    """Who goes on, and when; but for where in its heartbeat the device was."""
    ours = [play(story, phase_s) for phase_s in PHASES_S[::2]]
    for real, *simulated in zip(recorded()[story], *ours, strict=True):
        assert [verdict.quorate for verdict in real] == [verdict.quorate for verdict in simulated[0]]
        for verdict, *others in zip(real, *simulated, strict=True):
            assert min(others).after_s - HEARTBEAT_S < verdict.after_s < max(others).after_s + HEARTBEAT_S


def test_the_device_votes_from_the_start_and_comes_back_with_corosync() -> None:
    run_ = run(with_device("votes: 1"), 25, do.Kill(at=seconds(6), node=1), do.Restart(at=seconds(9), node=1))
    assert [host.daemon and host.daemon.votequorum.total_votes for host in run_.hosts.values()] == [3, 3]


@pytest.mark.parametrize("protects", [True, False])
@pytest.mark.parametrize("has_device", [True, False])
def test_a_node_that_is_left_alone_at_home(protects: bool, has_device: bool) -> None:
    """With the device it starts the other's guests; without it is reset. But neither if nothing is under HA."""
    conf = parse(conf_text(2, "ffsplit"), "home")
    world = World(new_scenario(conf, protects=protects), conf)
    world.run_until(int(seconds(10)))
    if not has_device:
        world.intervene(do.QuorumDevice())
    world.intervene(do.PowerCut(node=2))
    world.run_until(int(seconds(200)))
    resets = [event.node for event, _ in found(world.timeline, NodeFenced)]
    assert resets == [1] * (protects and not has_device)
    assert world.guests.runs("vm:120", 1) == (protects and has_device)
    assert world.hosts[1].daemon.votequorum.quorate == has_device


def test_a_device_wants_to_be_configured() -> None:
    session = Simulation(Scenario(), cluster(3))
    with pytest.raises(ValueError, match="no quorum device"):
        session.intervene(do.QuorumDevice())
    assert verdicts(run(with_device(), 5), 1)[-1][1:] == (True, 2, 2)


# ------------------------------------------------------------------------------------------------------- the operator


def test_pvecm_expected_makes_a_lonely_node_quorate_and_cannot_take_quorum_away() -> None:
    run_ = run(
        cluster(3),
        60,
        do.ExpectedVotes(at=seconds(4), node=1, votes=9),
        do.Cut(at=seconds(5), nodes=(3,)),
        do.ExpectedVotes(at=seconds(20), node=3, votes=1),
        do.Heal(at=seconds(25)),
    )
    answers = [(event.node, body.answer) for event, body in found(run_.timeline, ToolAnswered)]
    assert answers == [(1, "INVALID_PARAM"), (3, "OK")]
    assert [row[1:] for row in verdicts(run_, 3, 6)] == [(False, 1, 2), (True, 1, 1), (True, 3, 2)]


def test_a_tool_without_corosync_gets_no_answer() -> None:
    run_ = run(cluster(2), 8, do.Kill(at=seconds(4), node=2), do.ExpectedVotes(at=seconds(5), node=2, votes=1))
    assert [body.answer for _, body in found(run_.timeline, ToolAnswered)] == ["LIBRARY"]
