"""Tests for the determinism of the simulation, scenario files, and stepping."""

import json
import os
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from tests.paths import ROOT
from tests.sim.runs import SCENARIOS, find_events, run_cluster, run_file, seconds
from totemviz.events import events as ev
from totemviz.events.timeline import Timeline
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.corosync.conf import parse
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario, ScenarioError, build_cluster_conf, generate_proxmox_conf, validate_scenario
from totemviz.sim.scenario_files import dump_scenario, load_scenario, parse_scenario
from totemviz.sim.world import World

DATA = Path(__file__).parent / "data"
INVALID_SCENARIOS = tomllib.loads((DATA / "invalid-scenarios.toml").read_text(encoding="utf-8"))["refused"]


def run_in_subprocess(name: str, cwd: Path, hash_seed: str) -> str:
    """Run a scenario headless in a new process, and return the digest of its timeline."""
    environment = os.environ | {"PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(ROOT)}
    command = [sys.executable, "-m", "totemviz", "run", str(SCENARIOS / f"{name}.toml"), "--headless", "--json"]
    result = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, check=True)
    return str(json.loads(result.stdout)["digest"])


@pytest.mark.slow
def test_run_is_independent_of_hash_seed_and_working_directory(tmp_path: Path) -> None:
    first = run_in_subprocess("domino-article", Path.cwd(), "0")
    assert run_in_subprocess("domino-article", tmp_path, "4711") == first
    assert run_file("domino-article").timeline.digest() == first


@pytest.mark.slow
def test_different_seed_gives_a_different_run() -> None:
    loss = do.SetPacketLoss(at=seconds(2), percent=5)
    assert run_cluster(8, loss, seed=1).timeline.digest() != run_cluster(8, loss, seed=2).timeline.digest()


@pytest.mark.slow
def test_jsonl_round_trip(tmp_path: Path) -> None:
    world = run_cluster(3, do.WriteFile(at=seconds(2), node=1))
    path = tmp_path / "run.jsonl"
    world.timeline.save(path)
    loaded = Timeline.load(path)
    assert list(loaded) == list(world.timeline)
    assert loaded.digest() == world.timeline.digest()


def test_causes_precede_their_effects() -> None:
    world = run_file("kill-restart")
    assert all(event.cause < event.id for event in world.timeline)
    times = [event.time_ns for event in world.timeline]
    assert times == sorted(times)


def test_mkdir_rename_and_delete_reach_every_node() -> None:
    world = run_cluster(
        10,
        do.WriteFile(at=seconds(3), node=1, path="qemu-server/100.conf"),
        do.MakeDirectory(at=seconds(4), node=2, path="notes"),
        do.RenameFile(at=seconds(5), node=3, path="nodes/pve1/qemu-server/100.conf", to="local/qemu-server/100.conf"),
        do.WriteFile(at=seconds(6), node=1, path="notes/old.txt"),
        do.DeleteFile(at=seconds(7), node=2, path="notes/old.txt"),
        do.DeleteFile(at=seconds(8), node=1, path="nodes/pve3"),
    )
    results = [body.result for _, body in find_events(world.timeline, ev.WriteFinished)]
    assert results == [0, 0, 0, 0, 0, -39], "a nonempty directory can't be deleted"
    for host in world.hosts.values():
        assert host.pmxcfs is not None
        paths = {path for path, _ in host.pmxcfs.memdb.walk()}
        assert {"notes", "nodes/pve3/qemu-server/100.conf"} <= paths
        assert not {"notes/old.txt", "nodes/pve1/qemu-server/100.conf"} & paths


# Scenarios


def test_every_scenario_survives_a_toml_round_trip() -> None:
    for path in sorted(SCENARIOS.glob("*.toml")):
        scenario, _ = load_scenario(path)
        assert parse_scenario(dump_scenario(scenario), "again") == scenario


@pytest.mark.parametrize(("text", "line", "fragment"), INVALID_SCENARIOS)
def test_invalid_scenario_gives_one_line_error(tmp_path: Path, text: str, line: int, fragment: str) -> None:
    path = tmp_path / "bad.toml"
    path.write_text(text)
    with pytest.raises(ScenarioError) as caught:
        load_scenario(path)
    message = str(caught.value)
    assert "\n" not in message
    assert message.startswith(f"{path}:{line}: "), message
    assert fragment in message


def test_default_cluster_has_proxmox_timeouts() -> None:
    conf = parse(generate_proxmox_conf(3, {}), "corosync.conf")
    assert (conf.totem.token_ms, conf.totem.consensus_ms, conf.totem.hold_ms) == (3125, 3750, 585)
    validate_scenario(Scenario(), conf, "test")


# Sessions


def make_simulation(**changes: object) -> Simulation:
    scenario = Scenario(host_model=HostModel.MEASURED, **changes)  # type: ignore[arg-type]
    return Simulation(scenario, build_cluster_conf(scenario))


def test_rotation_step_at_the_end_advances_one_rotation() -> None:
    session = make_simulation()
    session.advance(5_000_000_000)
    Stepper(session, size=StepSize.HOP).forward()
    before = session.cursor.state.time_ns
    node = session.cursor.state.visit.node  # type: ignore[union-attr]
    assert Stepper(session, size=StepSize.LAP).forward() is MoveResult.STEP
    assert session.cursor.state.visit is not None
    assert session.cursor.state.visit.node == node
    assert session.cursor.state.time_ns - before < 700_000_000


@pytest.mark.slow
def test_time_advances_between_events_in_the_past() -> None:
    session = make_simulation()
    session.advance(10_000_000_000)
    session.cursor.seek_time(5_000_000_000)
    began = session.cursor_time_ns
    for _ in range(1000):
        session.advance(1_000_000)
    assert session.cursor_time_ns - began == 1_000_000_000


def test_address_based_ids_and_duplicate_names_are_supported() -> None:
    nodes = "".join(f"node {{\nname: {name}\nring0_addr: 10.0.0.{n}\n}}\n" for n, name in enumerate(("a", "b", "b"), 1))
    head = "totem {\nversion: 2\ntransport: udpu\n}\nquorum {\nprovider: corosync_votequorum\n}\n"
    world = World(Scenario(), parse(f"{head}nodelist {{\n{nodes}}}\n", "c"))
    world.run_until(seconds(10))
    assert [nodeid % 256 for nodeid in world.hosts] == [1, 2, 3]
    assert all(host.daemon is not None and host.daemon.votequorum.quorate for host in world.hosts.values())
    assert all(host.pmxcfs is not None for host in world.hosts.values())
