"""Tests that run the outages of the challenges again with each repair."""

import pytest

from tests.sim.runs import find_events, run_cluster, seconds
from tests.tiers import mark_all_but
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.challenges import Challenge, list_challenges
from totemviz.activities.lessons.outage_variants import STARTUP_NS
from totemviz.activities.lessons.repairs import Damage, Repair, measure_damage, simulate_repair_job
from totemviz.activities.lessons.runner import LessonRun
from totemviz.jobs import run_job
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.sim.interventions import FailSwitch
from totemviz.units import SECOND

DIAGNOSE = find_lesson("diagnose")
REPAIRABLE = {
    variant.name: challenge
    for variant, challenge in zip(DIAGNOSE.variants, list_challenges(DIAGNOSE), strict=True)
    if variant.prevented_by
}
QUICK_SUBSET = ("only-two",)


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(QUICK_SUBSET, REPAIRABLE, pytest.mark.nightly))
def test_exactly_the_listed_repairs_help(name: str) -> None:
    challenge: Challenge = REPAIRABLE[name]
    lesson = challenge.build_lesson()
    outage = LessonRun.open(lesson).session
    end_ns = outage.cursor_time_ns
    original = measure_damage(outage, STARTUP_NS, end_ns)
    damage = {}
    for repair in Repair:
        repaired = run_job(simulate_repair_job(lesson.build_repair_scenario(), repair, end_ns))
        damage[repair] = measure_damage(repaired, STARTUP_NS, end_ns)
    helping = tuple(repair for repair in Repair if damage[repair].is_less_than(original))
    assert lesson.variant is not None and helping == lesson.variant.prevented_by, (original, damage)


def test_more_quorum_counts_only_if_no_guest_was_down() -> None:
    assert not Damage(38 * SECOND, 44 * SECOND).is_less_than(Damage(38 * SECOND, 158 * SECOND))
    assert Damage(0, 44 * SECOND).is_less_than(Damage(0, 158 * SECOND))


def test_a_failed_switch_port_isolates_only_its_node() -> None:
    world = run_cluster(12, FailSwitch(at=seconds(3), node=2, duration=seconds(60)))
    memberships = {body.members for _, body in find_events(world.timeline, MembershipInstalled, after_s=3)}
    assert memberships == {(1, 3), (2,)}
