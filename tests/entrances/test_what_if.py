"""A what-if question gets the same verdict through every entrance."""

import json
import re
from typing import NamedTuple

import msgspec
import pytest
import tomlkit

import totemviz
from tests.commands import run_totemviz
from tests.tiers import IS_NIGHTLY, mark_all_but
from tests.tui.harness import drive
from tests.tui.outcomes import go_to_outcome
from totemviz.activities.dials.dial import find_dial
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State
from totemviz.model.spans.periods import select_spans
from totemviz.session.runs.close_calls import conclude
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario_files import convert_to_toml_table
from totemviz.tui.app import TotemvizApp

pytestmark = pytest.mark.slow

RUN_COUNT = 10 if IS_NIGHTLY else 2
"""Ten runs go beyond the repeats of a close call."""


class Question(NamedTuple):
    """`fenced` has the IDs of the nodes that can be fenced."""

    faults: tuple[str, ...]
    fenced: tuple[int, ...]
    is_close_call: bool
    nodes: int = 3
    links: int = 1
    disk: str = "nvme"
    filesystem: str = "ext4"


QUESTIONS = {
    "backup-on-usb-stick": Question(("disk_load node=3",), (3,), True, disk="usb-stick"),
    "backup-on-nvme": Question(("disk_load node=3",), (), False),
    "backup-with-guessed-speed": Question(("disk_load node=2",), (), False, nodes=4, disk="250"),
    "long-stall-on-zfs": Question(("stall_disk node=4 duration=90s",), (4,), False, nodes=4, filesystem="zfs"),
    "stall-near-the-limit": Question(("stall_disk node=3 duration=55s",), (3,), True, nodes=5),
    "hung-disk": Question(("disk_fault node=1 fault=stuck",), (1,), False),
    "short-switch-outage": Question(("fail_switch duration=5s",), (), False, nodes=5),
    "switch-outage-of-30-s": Question(("fail_switch duration=30s",), (), True),
    "switch-outage-of-45-s": Question(("fail_switch duration=45s",), (3,), True),
    "redundant-link": Question(("fail_switch duration=60s",), (), False, nodes=4, links=2),
    "light-loss": Question(("loss nodes=3 percent=0.1", "loss nodes=3 percent=0 at=80s"), (), False, nodes=4),
    "heavy-loss": Question(("loss nodes=3 percent=15", "loss nodes=3 percent=0 at=80s"), (), True),
    "endless-loss": Question(("loss nodes=3 percent=50",), (1, 2, 3), False),
    "short-pause": Question(("pause node=2 process=corosync duration=2s",), (), False, nodes=5),
    "pause-near-the-limit": Question(("pause node=3 process=pmxcfs duration=55s",), (3,), True),
}


def ask_dial(scenario, path):
    """Return a finished chain of a dial whose positions have the scenario of the question."""
    table = convert_to_toml_table(scenario)
    dial = {"title": "Test", "field": "title", "values": ["one", "two"], "runs": RUN_COUNT, "scenario": table}
    path.write_text(tomlkit.dumps(dial | {"dominoes": {"measured": ["fenced"]}}), encoding="utf-8")
    experiment = DialExperiment(find_dial(str(path)))
    while not experiment.chain.is_final:
        experiment.chain.advance()
    return experiment.chain


async def ask_app(scenario, conf):
    """Return the IDs of the nodes that the screen says can be fenced, and whether it reports a close call."""
    session = Simulation(scenario, conf)
    session.warm_up()
    async with drive(TotemvizApp(session), (80, 24)) as user:
        go_to_outcome(user.workspace)
        await user.settle()
        narration = user.simulator.narration
        fenced = {span.node for span in select_spans(user.workspace.state.spans, State.FENCED)}
        if "can be fenced" in narration.sentences[0]:
            fenced |= {ord(letter) - ord("A") + 1 for letter in re.findall(r"\b[A-E]\b", narration.sentences[0])}
        return tuple(sorted(fenced)), any(narration.repeats)


@pytest.mark.parametrize("name", mark_all_but({"pause-near-the-limit"}, QUESTIONS, pytest.mark.nightly))
async def test_every_entrance_gives_the_same_verdict(name, tmp_path):
    question = QUESTIONS[name]
    settings = {"nodes": question.nodes, "links": question.links, "filesystem": question.filesystem}
    arguments = [word for key, value in settings.items() for word in (f"--{key}", value)]
    arguments += ["--disk", question.disk, *(word for fault in question.faults for word in ("--fault", fault))]
    options = ClusterOptions(
        fault=question.faults, disk=(question.disk,), **settings | {"filesystem": (question.filesystem,)}
    )
    scenario, conf = build_scenario(options)
    names = tuple(f"pve{nodeid}" for nodeid in question.fenced)

    outcome = totemviz.simulate(faults=question.faults, disks=question.disk, **settings).finish()
    verdict = outcome.verdict
    assert (verdict.fenced, verdict.is_close_call) == (names, question.is_close_call)
    as_json = json.loads(msgspec.json.encode(verdict))
    assert json.loads(run_totemviz("run", *arguments, "--json").stdout)["outcome"]["verdict"] == as_json
    repeated = json.loads(run_totemviz("run", *arguments, "--runs", RUN_COUNT, "--json").stdout)
    assert repeated["verdict"] == as_json
    chain = ask_dial(scenario, tmp_path / "dial.toml")
    assert conclude(chain.scenario, chain.outcomes).verdict == verdict
    found = {name for group in repeated["groups"] for run in group["outcomes"] for name in run["fenced"]}
    found |= {name for run in chain.outcomes for name in run.fenced}
    assert found <= set(verdict.fenced) or verdict.is_close_call
    assert await ask_app(scenario, conf) == (question.fenced, question.is_close_call)

    export = run_totemviz("export", *arguments, "--transcript", "--kind", "node_fenced")
    assert set(re.findall(r"pve\d", export.stdout)) == set(outcome.fenced)
    if outcome.second_run is None:
        assert ("close call" in export.stderr) is question.is_close_call
    else:
        assert export.stderr.startswith(outcome.summary.split(". ")[0])
