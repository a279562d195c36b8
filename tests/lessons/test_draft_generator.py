"""Tests for generating a lesson skeleton from a saved run."""

from pathlib import Path

import pytest

from totemviz.debugger.conditions import compile_condition
from totemviz.lessons.draft_generator import generate_lesson_draft
from totemviz.lessons.playthrough_validator import validate_lesson
from totemviz.lessons.runner import LessonRun
from totemviz.lessons.schema import parse_lesson
from totemviz.lessons.task_solver import complete_phase
from totemviz.session.jobs import run_job
from totemviz.session.serialize import serialize_session
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import CutLinks, CutPower, DropPacket, WriteFile
from totemviz.sim.scenario import Scenario, build_cluster_conf, make_default_scenario
from totemviz.sim.world import build_node_infos
from totemviz.trace.events import get_event_kind
from totemviz.units import SECOND, Duration


@pytest.mark.slow
def test_interventions_become_solvable_tasks():
    scenario = make_default_scenario()
    conf = build_cluster_conf(scenario)
    session = Simulation(scenario, conf)
    session.warm_up()
    session.intervene(CutLinks(nodes=(3,)))
    session.advance(10 * SECOND)
    session.intervene(CutPower(node=3))
    session.advance(SECOND)
    session.intervene(WriteFile(node=1))
    session.advance(SECOND)
    text = generate_lesson_draft(serialize_session(session), conf, "mine")
    lesson = parse_lesson(text, Path("mine.toml"))
    assert [step.task for step in lesson.steps] == [
        "Isolate C.",
        "Cut the power to C.",
        "Write /etc/pve/qemu-server/100.conf on A.",
    ]
    checks = [[(check.event, check.node) for check in step.check] for step in lesson.steps]
    assert checks[1:] == [
        [("intervened", 3), ("process_killed", 3)],
        [("intervened", 1), ("write_finished", 1)],
    ]
    assert checks[0][1][0] == "membership_installed"
    problems = list(validate_lesson(lesson))
    assert len(problems) == text.count('"…') == 10, "the only problems are the unwritten texts"


def test_dropped_packet_is_identified_by_kind():
    """Check that the lesson drops the right packet, although its event ID differs from the saved run."""
    scenario = make_default_scenario()
    conf = build_cluster_conf(scenario)
    session = Simulation(scenario, conf)
    session.warm_up()
    session.intervene(WriteFile(node=1))
    run_job(session.run_until_job(compile_condition("happened(mcast, A)", build_node_infos(conf)), SECOND))
    session.intervene(DropPacket(sent_event=session.cursor.position, target=3, kind="mcast"))
    session.intervene(CutPower(node=1))
    session.advance(10 * SECOND)
    lesson = parse_lesson(generate_lesson_draft(serialize_session(session), conf, "mine"), Path("mine.toml"))
    assert [step.task for step in lesson.steps][1:] == ["Drop a message to C.", "Cut the power to A."]
    run = LessonRun.open(lesson)
    while run.step is not None:
        complete_phase(run)
    sent = next(event for event in run.session.timeline if get_event_kind(event.body) == "change_queued")
    (lost,) = (event for event in run.session.timeline if getattr(event.body, "reason", "") == "dropped by hand")
    assert (lost.node, lost.body.source) == (3, 1)
    killed = next(event for event in run.session.timeline if get_event_kind(event.body) == "process_killed")
    assert sent.time_ns < lost.time_ns <= killed.time_ns < lost.time_ns + 50_000


def test_packet_id_from_another_version_is_tolerated():
    lost = DropPacket(at=Duration(3 * SECOND), sent_event=1, target=3)
    scenario = Scenario(interventions=(lost,), stop_after=Duration(4 * SECOND))
    lesson = parse_lesson(generate_lesson_draft(scenario, build_cluster_conf(scenario), "mine"), Path("mine.toml"))
    assert lesson.steps[0].task == "Drop a message to C."
