"""Tests for the outage challenges, including that `explain` reads their logs correctly."""

import re
import tomllib
from itertools import permutations
from pathlib import Path

import msgspec
import pytest

from tests.commands import run_totemviz
from tests.explain.reading import open_logs
from tests.headlines import read_headline
from tests.tiers import mark_all_but
from totemviz.activities.catalog import find_lesson
from totemviz.activities.event_patterns import EventMatcher
from totemviz.activities.lessons.challenges import HA_MASTER, list_challenges
from totemviz.activities.lessons.outage_variants import STARTUP_NS
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.task_solver import complete_phase
from totemviz.events.events import GuestStopped, NodeFenced
from totemviz.explain.report import build_explain_report
from totemviz.model.narration.status_commands import describe_missing_response, render_ha_manager_status
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.session.export.logfiles import write_logs
from totemviz.sim.interventions import RenameFile, RunHaManager, StartNode
from totemviz.units import SECOND

DIAGNOSE = find_lesson("diagnose")

_TABLES = tomllib.loads((Path(__file__).parent / "data" / "challenge_expectations.toml").read_text(encoding="utf-8"))
EXPECTED_STATES = _TABLES["states"]
"""A state that `explain` must report for each challenge."""
EXPECTED_CHAINS = _TABLES["chains"]
"""How some causal chains start and end."""

QUICK_SUBSET = {"stale-conf"}

FIXES = {
    "config-moved": (
        RunHaManager(node=1, command="remove vm:120"),
        RenameFile(node=1, path="nodes/pve1/qemu-server/120.conf", to="nodes/pve2/qemu-server/120.conf"),
        RunHaManager(node=1, command="add vm:120"),
    ),
    "disarmed": (RunHaManager(node=1, command="crm-command arm-ha"), StartNode(node=2)),
}
"""The correct fix for some challenges. After it, the guest runs on pve2 without having been stopped."""


@pytest.mark.parametrize("name", mark_all_but(QUICK_SUBSET, EXPECTED_STATES, pytest.mark.nightly))
@pytest.mark.slow
def test_challenge_chain_is_complete_and_explain_agrees(name: str, tmp_path: Path) -> None:
    number = list(EXPECTED_STATES).index(name)
    variant = next(variant for variant in DIAGNOSE.variants if variant.name == name)
    orders = [order for order in permutations(range(1, variant.node_count + 1)) if order[1] != HA_MASTER]
    order = orders[number % len(orders)]
    run = LessonRun.open(DIAGNOSE.for_variant(variant, order))
    assert [len(step.saw.choices) for step in run.lesson.steps] == [5, 5 if variant.asks_fix else 1]
    while run.phase is not Phase.EXPLAIN:
        complete_phase(run)
    chain = [line for line in run.render_text(run.explanation).splitlines() if line.startswith("- 03:0")]
    assert len(chain) > 1
    begins, ends = EXPECTED_CHAINS.get(name, ("", ""))
    assert begins in chain[0]
    assert ends in chain[-1]
    viewer = run.session.create_viewer()
    event_id = variant.find_intervention_events(run.session.timeline)[0].id
    viewer.seek(event_id, 0)  # The replay of the incident starts here.
    assert " lock" not in read_headline(viewer)
    for end in variant.end:
        event_id = next(event.id for event in run.session.timeline[event_id:] if EventMatcher(end).matches(event)) + 1
    paths = write_logs(run.session.timeline, tmp_path, run.lesson.scenario.start.epoch_s, since_ns=STARTUP_NS)
    report = build_explain_report(open_logs(*(path.read_bytes() for path in paths)))
    assert EXPECTED_STATES[name] in report.json_fields["outcome"]["states_s"]
    if name in FIXES:
        run.start_free_play()
        began = len(run.session.timeline)
        for intervention in (
            msgspec.structs.replace(variant, interventions=FIXES[name]).remap_nodes(order).interventions
        ):
            run.session.seek_to_simulated_end()
            run.session.intervene(intervention)
            run.session.advance(30 * SECOND)
        assert run.session.cursor.state.guests[f"vm:1{order[1]}0"].runs_on == (order[1],)
        assert not any(isinstance(event.body, GuestStopped) for event in run.session.timeline[began:])


@pytest.mark.parametrize("number", mark_all_but({21}, range(1, len(EXPECTED_STATES) + 1), pytest.mark.nightly))
@pytest.mark.slow
def test_challenge_opens_with_its_question_and_states_its_fix_once(number: int) -> None:
    """In challenge 6, every node is off when the call comes. Challenge 21 asks for its fix."""
    run = LessonRun.open(find_lesson(f"challenge-{number}"))
    variant = run.lesson.variant
    assert run.question.of == "cause"
    assert run.hides_cause
    while run.index == 0:
        complete_phase(run)
    assert (run.question is not None) == variant.asks_fix
    if variant.asks_fix:
        complete_phase(run)
    assert run.render_text(run.explanation).count(variant.fix.text) == 1


@pytest.mark.slow
def test_one_way_cut_forms_memberships_and_then_fences_one_node_after_the_other() -> None:
    session = LessonRun.open(find_lesson("challenge-6")).session
    events = [event for event in session.timeline if event.time_ns > STARTUP_NS]
    assert sum(isinstance(event.body, MembershipInstalled) for event in events) > 10
    resets = [event for event in events if isinstance(event.body, NodeFenced)]
    assert len(resets) == 3, "the outage is over when the call comes"
    viewer = session.create_viewer()
    viewer.seek(resets[0].id, resets[0].time_ns + SECOND)
    assert "first" not in read_headline(viewer), "one node has already been reset"


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but({"diagnose"}, ["diagnose", "challenge-1"], pytest.mark.nightly))
def test_feedback_for_the_hung_disk_quotes_the_times_of_the_run(name: str, tmp_path: Path) -> None:
    run = LessonRun.open(find_lesson(name).for_attempt(0))
    state = run.session.cursor.state
    epoch_s = run.lesson.scenario.start.epoch_s
    paths = write_logs(run.session.timeline, tmp_path, epoch_s, since_ns=STARTUP_NS)
    lines = [line for path in paths for line in path.read_text(encoding="utf-8").splitlines()]
    link = next(line for line in lines if "host: 2 link: 0 is down" in line)
    status = render_ha_manager_status(state.nodes[1], state.files.get_tree(1), epoch_s)
    lrm = next(line for line in status if line.startswith("lrm pve2"))
    find_times = re.compile(r"\d\d:\d\d:\d\d").findall
    feedback = [find_times(choice.because) for choice in run.question.choices if not choice.right]
    assert feedback == [find_times(lrm) + find_times(link)] * 4
    assert "power" not in describe_missing_response(state.nodes[2], state.spans)


def find_stems(text: str) -> set[str]:
    """Return the first four letters of each word that is long enough to carry a meaning."""
    return {word[:4] for word in re.findall("[a-z]{4,}", text.lower())} - {"ever", "with"}


def test_no_call_shares_a_word_with_only_the_right_cause() -> None:
    giveaways = {}
    for challenge in list_challenges(DIAGNOSE):
        choices = challenge.build_lesson().steps[0].saw.choices
        right = find_stems(" ".join(choice.text for choice in choices if choice.right))
        wrong = find_stems(" ".join(choice.text for choice in choices if not choice.right))
        if stems := find_stems(challenge.summary) & (right - wrong):
            giveaways[challenge.name] = stems
    assert giveaways == {}


def test_each_variant_is_a_challenge_with_a_name_that_hides_the_cause() -> None:
    challenges = list_challenges(DIAGNOSE)
    lessons = [challenge.build_lesson() for challenge in challenges]
    assert sorted(lesson.variant.name for lesson in lessons) == sorted(EXPECTED_STATES)
    assert [lesson.variant.call for lesson in lessons] == [challenge.summary for challenge in challenges]
    assert [lesson.name for lesson in lessons] == [f"challenge-{number + 1}" for number in range(len(EXPECTED_STATES))]
    assert find_lesson("challenge-5") == lessons[4]
    assert lessons[4].for_attempt(1).variant == lessons[4].variant, "a second attempt plays the same outage"


@pytest.mark.slow
def test_the_lesson_command_lists_and_finds_challenges() -> None:
    _, _, listed = run_totemviz("lesson").stdout.partition("\nChallenges (")
    assert listed.count("challenge-") == len(EXPECTED_STATES)
    assert "needs a terminal" in run_totemviz("lesson", "challenge-1").stderr
    assert f"Use challenge-1 to challenge-{len(EXPECTED_STATES)}" in run_totemviz("lesson", "challenge-99").stderr
