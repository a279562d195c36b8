"""A lesson drafted from what was done can be taken as it is, but for its words."""

from pathlib import Path

from totemviz.debugger.conditions import compile_condition
from totemviz.lessons.runner import LessonRun
from totemviz.lessons.scaffold import draft
from totemviz.lessons.schema import parse_lesson
from totemviz.lessons.solver import take
from totemviz.lessons.validate import check_ways
from totemviz.session.jobs import finish
from totemviz.session.serialize import saved_session
from totemviz.session.session import Simulation
from totemviz.sim.interventions import Cut, DropDatagram, PowerCut, Write
from totemviz.sim.scenario import Scenario, cluster_conf, new_scenario
from totemviz.sim.world import node_infos
from totemviz.trace.events import kind_of
from totemviz.units import SECOND, Duration


def test_what_was_done_becomes_tasks_that_can_be_done():
    scenario = new_scenario()
    conf = cluster_conf(scenario)
    session = Simulation(scenario, conf)
    session.warm_up()
    session.intervene(Cut(nodes=(3,)))
    session.advance(10 * SECOND)
    session.intervene(PowerCut(node=3))
    session.advance(SECOND)
    session.intervene(Write(node=1))
    session.advance(SECOND)
    text = draft(saved_session(session), conf, "mine")
    lesson = parse_lesson(text, Path("mine.toml"))
    assert [step.task for step in lesson.steps] == [
        "Cut C off from the rest.",
        "Cut the power of C.",
        "Write /etc/pve/qemu-server/100.conf on A.",
    ]
    checks = [[(check.event, check.node) for check in step.check] for step in lesson.steps]
    assert checks[1:] == [
        [("intervened", 3), ("process_killed", 3)],
        [("intervened", 1), ("write_finished", 1)],
    ]
    assert checks[0][1][0] == "membership_installed"
    problems = list(check_ways(lesson))
    assert len(problems) == text.count('"…') == 10, "every text that is to be written, and nothing else"


def test_a_tampered_datagram_is_one_of_its_kind_in_the_lesson():
    """A message half delivered when its sender dies: the number of the datagram would be another one."""
    scenario = new_scenario()
    conf = cluster_conf(scenario)
    session = Simulation(scenario, conf)
    session.warm_up()
    session.intervene(Write(node=1))
    finish(session.running_until(compile_condition("happened(mcast, A)", node_infos(conf)), SECOND))
    session.intervene(DropDatagram(sent=session.cursor.position, target=3, kind="mcast"))
    session.intervene(PowerCut(node=1))
    session.advance(10 * SECOND)
    lesson = parse_lesson(draft(saved_session(session), conf, "mine"), Path("mine.toml"))
    assert [step.task for step in lesson.steps][1:] == ["Drop a message to C.", "Cut the power of A."]
    run = LessonRun.open(lesson)
    while run.step is not None:
        take(run)
    sent = next(event for event in run.session.timeline if kind_of(event.body) == "change_queued")
    (lost,) = (event for event in run.session.timeline if getattr(event.body, "why", "") == "dropped by hand")
    assert (lost.node, lost.body.source) == (3, 1)
    killed = next(event for event in run.session.timeline if kind_of(event.body) == "process_killed")
    assert sent.time_ns < lost.time_ns <= killed.time_ns < lost.time_ns + 50_000


def test_the_number_of_a_datagram_may_be_that_of_another_version():
    lost = DropDatagram(at=Duration(3 * SECOND), sent=1, target=3)
    scenario = Scenario(interventions=(lost,), stop_after=Duration(4 * SECOND))
    lesson = parse_lesson(draft(scenario, cluster_conf(scenario), "mine"), Path("mine.toml"))
    assert lesson.steps[0].task == "Drop a message to C."
