"""Tests for saving and restoring sessions as files and share strings."""

import random
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from tests.model.debugger.states import state
from tests.views.cluster.situations import at, simulate
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.jobs import run_job
from totemviz.model.debugger.event_search import find_last_event
from totemviz.model.steps.sizes import StepSize
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.session.storage.serialize import extract_current_branch, restore_session, serialize_session
from totemviz.session.storage.share_strings import encode_share_string, load_scenario_from_share_string
from totemviz.session.undo import redo, undo_job, what_if_job
from totemviz.session.variants import switch_host_model_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutLinks, CutPower, KillPermanently, WriteFile
from totemviz.sim.scenario import Scenario, ScenarioError, build_cluster_conf, generate_proxmox_conf
from totemviz.sim.scenario_files import dump_scenario, load_scenario
from totemviz.sim.world import World
from totemviz.units import SECOND


@pytest.fixture(scope="module")
def session() -> Simulation:
    scenario = Scenario(title="shared", seed=5)
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.warm_up()
    session.intervene(WriteFile(node=1))
    session.advance(2 * SECOND)
    Stepper(session, size=StepSize.LAP).back()
    session.intervene(KillPermanently(node=3))
    session.advance(SECOND)
    session.rewind(SECOND // 2)
    session.intervene(CutLinks(nodes=(2,)))
    session.advance(SECOND)
    run_job(switch_host_model_job(session, HostModel.MEASURED))
    Stepper(session, size=StepSize.HOP).back()
    session.add_breakpoint("token.age > 2s")
    return session


def assert_same_session(first: Simulation, second: Simulation) -> None:
    assert [branch.name for _, branch in first.branch_tree.walk()] == [
        branch.name for _, branch in second.branch_tree.walk()
    ]
    assert first.branch_tree.current.name == second.branch_tree.current.name
    assert [*first.breakpoints] == [*second.breakpoints]
    for expected, actual in zip(first.branch_tree.walk(), second.branch_tree.walk(), strict=True):
        assert expected[1].timeline.digest() == actual[1].timeline.digest()
        assert expected[1].forked_at == actual[1].forked_at
        assert state(expected[1].cursor.state) == state(actual[1].cursor.state)


@pytest.mark.slow
def test_each_branch_is_restored_at_its_exact_time() -> None:
    session = Simulation(Scenario(), build_cluster_conf(Scenario()))
    session.advance(3 * SECOND)
    session.intervene(WriteFile(node=1))
    session.advance(2 * SECOND)
    for expected_s in (5, 3):
        restored = restore_session(*load_scenario_from_share_string(encode_share_string(serialize_session(session))))
        assert restored.cursor.state.time_ns < restored.cursor_time_ns == expected_s * SECOND
        if expected_s == 5:
            run_job(undo_job(session))
    restored.switch_branch(restored.branches[0])
    assert restored.cursor_time_ns == 5 * SECOND


@pytest.mark.parametrize("options", [{}, {"qdevice": True}, {"totem": ("token=5000",)}])
def test_the_nodes_of_a_conf_keep_their_letters(options: dict[str, Any], tmp_path: Path) -> None:
    path = tmp_path / "corosync.conf"
    path.write_text(generate_proxmox_conf(2).replace("pve1", "zeus"), encoding="utf-8")
    session = Simulation(*build_scenario(ClusterOptions(conf=str(path), **options)))
    _, saved_conf = load_scenario_from_share_string(encode_share_string(serialize_session(session)))
    for conf in (session.conf, saved_conf):
        assert [node.name for node in conf.nodes] == ["zeus", "pve2"]


@pytest.mark.slow
def test_session_survives_share_string_and_file(session: Simulation, tmp_path: Path) -> None:
    text = encode_share_string(serialize_session(session))
    assert len(text) < 2000
    assert text.isascii() and " " not in text
    path = tmp_path / "saved.toml"
    path.write_text(dump_scenario(serialize_session(session)), encoding="utf-8")
    wrapped = f"\n {text[:40]}\n{text[40:]} "
    for saved in (load_scenario_from_share_string(text), load_scenario_from_share_string(wrapped), load_scenario(path)):
        assert_same_session(session, restore_session(*saved))


@pytest.mark.slow
def test_headless_run_reproduces_the_current_branch(session: Simulation) -> None:
    for branch in session.branches:
        session.switch_branch(branch)
        saved = serialize_session(session)
        world = World(extract_current_branch(saved), session.conf)
        while len(world.timeline) < len(branch.timeline):
            assert world.step()
        assert world.timeline.digest() == branch.timeline.digest()


def test_damaged_share_string_gives_one_line_error(session: Simulation) -> None:
    good = encode_share_string(serialize_session(session))
    rng = random.Random(3)
    texts = [good[:-1], good[: len(good) // 2], "totemviz1.", "totemviz1.AAAA", "totemviz1.????", good + "AAAA"]
    for _ in range(150):
        index = rng.randrange(10, len(good))
        texts.append(good[:index] + rng.choice("AZaz09-_~é") + good[index + 1 :])
    for text in texts:
        if text == good:
            continue
        try:
            loaded, _ = load_scenario_from_share_string(text)
        except ScenarioError as error:
            assert "\n" not in str(error)
            assert "shared scenario" in str(error)
        else:  # The last base64 character has unused bits.
            assert loaded == load_scenario_from_share_string(good)[0]


@pytest.mark.slow
def test_inconsistent_session_is_rejected(session: Simulation) -> None:
    saved = serialize_session(session)
    assert saved.session is not None
    for change, message in (
        ({"current": "elsewhere"}, "no branch “elsewhere”"),
        ({"breakpoints": ("nonsense(",)}, "session.breakpoints"),
    ):
        invalid = replace(saved, session=replace(saved.session, **change))
        with pytest.raises(ScenarioError, match=message):
            restore_session(invalid, session.conf)


def test_a_reopened_what_if_branch_keeps_its_name():
    session = simulate(4, CutPower(at=at(3), node=1))
    name = run_job(what_if_job(session, find_last_event(session.timeline, "intervened"))).name
    reopened = restore_session(serialize_session(session), session.conf)
    reopened.intervene(CutPower(node=3))
    assert reopened.branch.name == name


def test_a_reopened_branch_keeps_its_name_and_undo_returns_to_its_parent():
    session = simulate(4)
    session.seek(session.timeline.position_at(3 * SECOND), 3 * SECOND)
    session.intervene(CutPower(node=3))
    reopened = restore_session(serialize_session(session), session.conf)
    run_job(undo_job(reopened))
    assert reopened.branch.name == "main"
    redo(reopened)
    reopened.intervene(CutPower(node=2))
    assert reopened.branch.name == session.branch.name
