"""Nights: ``explain`` tells no other story of their logs than they do."""

from __future__ import annotations

import os
import tomllib
from itertools import permutations
from pathlib import Path

import msgspec
import pytest

from tests.commands import totemviz
from tests.diagnosis import explained
from totemviz.debugger.cursor import Cursor
from totemviz.export.logfiles import write_logs
from totemviz.fileio.streams import Source
from totemviz.lessons.catalog import find_lesson
from totemviz.lessons.challenges import HA_MASTER, list_challenges
from totemviz.lessons.event_patterns import Matcher
from totemviz.lessons.runner import LessonRun, Part
from totemviz.lessons.solver import take
from totemviz.lessons.variants import UP_NS
from totemviz.narration.headline import headline
from totemviz.sim.interventions import HaManager, Rename, Restart
from totemviz.trace.events import GuestStopped
from totemviz.units import SECOND

THREE_AM = find_lesson("three-am")

_TABLES = tomllib.loads(Path(__file__).with_name("nights.toml").read_text(encoding="utf-8"))
EXPLAINED, TOLD = _TABLES["explained"], _TABLES["told"]
"""What ``explain`` must find in the logs of each; how the stories of some begin, and how they end."""

OFTEN = {"disk-full", "one-way", "stranded", "stale-conf", "forced"}

MENDED = {
    "config-moved": (
        HaManager(node=1, command="remove vm:120"),
        Rename(node=1, path="nodes/pve1/qemu-server/120.conf", to="nodes/pve2/qemu-server/120.conf"),
        HaManager(node=1, command="add vm:120"),
    ),
    "disarmed": (HaManager(node=1, command="crm-command arm-ha"), Restart(node=2)),
}
"""What is right in a night, done every half minute: the guest runs on pve2 afterwards, and was not stopped for it."""

OF_ONE_CAUSE = {
    "quorum_twice",
    "message_never_arrived",
    "disk_fault",
    "process_not_scheduled",
    "config_version_mismatch",
    "guest_failed",
    "nothing_broke",
}
"""Findings that would be another cause than that of a night which is not theirs."""


@pytest.mark.parametrize("name", EXPLAINED)
def test_a_night_is_told_to_its_end_and_explain_tells_no_other(name: str, tmp_path: Path) -> None:
    number = list(EXPLAINED).index(name)
    if name not in OFTEN and os.environ.get("TOTEMVIZ_SEARCH") != "deep":
        pytest.skip("some of each sort; all of them: TOTEMVIZ_SEARCH=deep")
    variant = next(variant for variant in THREE_AM.variants if variant.name == name)
    orders = [order for order in permutations(range(1, variant.node_count + 1)) if order[1] != HA_MASTER]
    order = orders[number % len(orders)]
    run = LessonRun.open(THREE_AM.of_variant(variant, order))
    assert all(len(step.saw.choices) == 5 for step in run.lesson.steps)
    while run.part is not Part.WHY:
        take(run)
    told = [line for line in run.told(run.why).splitlines() if line.startswith("- 03:0")]
    assert len(told) > 1
    begins, ends = TOLD.get(name, ("", ""))
    assert begins in told[0]
    assert told[-1].endswith(ends)
    assert "certainly" not in "".join(told)
    cursor = Cursor(run.session.timeline)
    at = variant.deeds(run.session.timeline)[0].id
    cursor.move_to(at)  # where it is seen again from
    assert " lock" not in headline(cursor.view)
    for end in variant.end:
        at = next(event.id for event in run.session.timeline[at:] if Matcher(end).matches(event)) + 1
    paths = write_logs(run.session.timeline, tmp_path, run.lesson.scenario.start.epoch_s, since_ns=UP_NS)
    sources = [Source(path.name, path.name, 1796094900, path.read_bytes()) for path in paths]
    account = explained(*sources)
    found = {account.verdict, *(finding.kind for finding in account.findings)}
    assert EXPLAINED[name] in found
    assert not found & OF_ONE_CAUSE - {EXPLAINED[name]}
    if name in MENDED:
        run.leave()
        began = len(run.session.timeline)
        for deed in msgspec.structs.replace(variant, interventions=MENDED[name]).moved(order).interventions:
            run.session.come_to_end()
            run.session.intervene(deed)
            run.session.advance(30 * SECOND)
        assert run.session.cursor.view.guests[f"vm:1{order[1]}0"].runs_on == (order[1],)
        assert not any(isinstance(event.body, GuestStopped) for event in run.session.timeline[began:])


def test_each_variant_is_a_challenge_with_a_name_that_hides_the_cause() -> None:
    challenges = list_challenges(THREE_AM)
    lessons = [challenge.build_lesson() for challenge in challenges]
    assert sorted(lesson.variant.name for lesson in lessons) == sorted(EXPLAINED)
    assert [lesson.variant.call for lesson in lessons] == [challenge.summary for challenge in challenges]
    assert [lesson.name for lesson in lessons] == [f"challenge-{number + 1}" for number in range(len(EXPLAINED))]
    assert find_lesson("challenge-5") == lessons[4]
    assert lessons[4].drawn(1).variant == lessons[4].variant, "a second attempt plays the same outage"


def test_the_lesson_command_lists_and_finds_challenges() -> None:
    _, _, listed = totemviz("lesson").stdout.partition("\nChallenges\n")
    assert listed.count("challenge-") == len(EXPLAINED)
    assert "needs a terminal" in totemviz("lesson", "challenge-1").stderr
    assert f"use challenge-1 to challenge-{len(EXPLAINED)}" in totemviz("lesson", "challenge-99").stderr
