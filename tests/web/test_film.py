"""What a film says is true at its moment: who is alive, who has quorum, who waits for what, and what comes of it.

The sentences are the cockpit's; here each claim is looked up in the state without it. Those that make none, or that a
step of the token explains, are ``STEPS``. A new sentence fails until somebody says what it claims.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from totemviz.diagnosis.answers import answers
from totemviz.lessons.catalog import all_lessons, course
from totemviz.lessons.schema import Lesson
from totemviz.logcatalog.matcher import TABLES
from totemviz.state.node import NodeView
from totemviz.units import SECOND
from totemviz.web.choices import films
from totemviz.web.film import Scene, film, svg
from totemviz.web.languages import ENGLISH, languages
from totemviz.web.questions import Question, Site

LESSONS = [lesson for lesson in course(all_lessons()) if lesson.place]
N = r"\b([A-Z](?:, [A-Z])*(?: and [A-Z])?)\b"
STEPS = re.compile(
    r"You: |Who has the token may speak|"
    r"(It|.) (alone may|may|passes|has the token|holds the token|misses|sends|resends|asks for|writes what)\b"
    r"|Nobody in the cluster waits for it now|.* (sends its copy again|left to answer)|Nothing waits for it yet"
    r"|The token (is on its way|does not wait|goes on)|Start |A reset node boots again by itself"
)

ALL: dict[str, Callable[[NodeView, Scene], bool]] = {
    rf"{N}'s watchdog reset it": lambda node, _: node.state == "DOWN" and node.fenced_ns > 0,
    r"(No node) runs any more|Start (one)": lambda node, _: node.state == "DOWN",
    r"Start ([A-Z](?: or [A-Z])*)\.": lambda node, _: node.state == "DOWN",
    rf"{N} is out|{N} left": lambda node, _: node.state == "DOWN",
    rf"{N} (?:looks for|heard nothing)": lambda node, _: node.state == "GATHER",
    r"(no) watchdog resets": lambda node, _: node.fenced_ns < 0,
    rf"(All) is well|in (2 parts).* both may write|{N} will lose quorum": lambda node, _: node.quorate is True,
    r"(.) applies": lambda node, _: node.pmxcfs_alive,
    rf"{N} forms? ring": lambda node, _: node.state == "RECOVERY",
    rf"new ring \S+ of {N}": lambda node, scene: node.state != "DOWN" and len(node.members) == 2,
    r"(None) has quorum": lambda node, _: not node.quorate,
    rf"{N}'s disk is slower": lambda node, _: node.disk_trouble == "slow",
    rf"{N}'s disk does not|resets {N}, unless its disk answers": lambda node, scene: node.disk_hangs(scene.now_ns),
    rf"pmxcfs on {N} is blocked|on {N} stands still": lambda node, _: "pmxcfs" in node.blocked_processes,
}
"""Patterns, and what is so of each node that they name; a word for all of them stands for all."""

ONLY: dict[str, Callable[[NodeView], bool]] = {
    rf"Only {N} may write": lambda node: node.quorate is True,
    rf"watchdogs? ha(?:s|ve) reset {N}": lambda node: node.state == "DOWN" and node.fenced_ns > 0,
    rf"{N} ha(?:s|ve) no quorum": lambda node: node.quorate is False and node.state == "OPERATIONAL",
}
"""The same, and of no other node."""

ONCE: dict[str, Callable[[Scene, re.Match[str]], bool]] = {
    r"VM (\d+) .*\bruns (?:again, )?on ([A-Z](?: and [A-Z])?)\b": lambda scene, told: (
        {scene.view.nodes[nodeid].info.letter for nodeid in scene.view.guests[f"vm:{told[1]}"].runs_on}
        == {*told[2].split(" and ")}
    ),
    r"VM (\d+) (waits|on . has been stopped)": lambda scene, told: not scene.view.guests[f"vm:{told[1]}"].runs_on,
    r"First .* HA (lock|master)": lambda scene, _: not scene.view.guests["vm:130"].runs_on,
    r"in (\d) parts": lambda scene, told: len({node.ring_id for node in scene.view.nodes.values()}) == int(told[1]),
    r"message from . never reaches (.)": lambda scene, _: any(
        message.lost for message in scene.view.messages.known.values()
    ),
    r"The token was lost": lambda scene, _: scene.view.token.how == "lost",
    r"Nobody can tell yet whether (\d+)": lambda scene, told: lowest_aru(scene) < int(told[1]),
    r"Everybody has received everything up to (\d+)": lambda scene, told: lowest_aru(scene) >= int(told[1]),
    r"Write w(\d+) on . is done": lambda scene, told: scene.view.writes[int(told[1])].finished_ns == scene.now_ns,
    r"(\S+), saved on ., is gone": lambda scene, told: not holders_of(scene, told[1].rpartition("/")[2], "applied"),
}


def holders_of(scene: Scene, file: str, stage: str) -> set[int]:
    """The nodes that have the whole of a file that was saved."""
    write = [write for write in scene.view.writes.values() if write.path.endswith(f"/{file}") or write.path == file][-1]
    return {*getattr(write.changes[-1], stage)}


def lowest_aru(scene: Scene) -> int:
    return min(node.aru for node in scene.view.nodes.values())


def check(scenes: Sequence[Scene], sentence: str) -> bool:
    """Whether anything of the first scene was looked up; it fails if that is not as the sentence says."""
    scene, found = scenes[0], False
    nodes = [*scene.view.nodes.values()]

    def named(told: re.Match[str]) -> list[NodeView]:
        who = next(filter(None, told.groups()))
        return [node for node in nodes if re.search(rf"\b{node.info.letter}\b", who)] or nodes

    for pattern, holds in ALL.items():
        if told := re.search(pattern, sentence):
            assert all(holds(node, scene) for node in named(told)), sentence
            found = True
    for pattern, is_so in ONLY.items():
        if told := re.search(pattern, sentence):
            assert named(told) == [node for node in nodes if is_so(node)], sentence
            found = True
    for pattern, is_true in ONCE.items():
        if told := re.search(pattern, sentence):
            assert is_true(scene, told), sentence
            found = True
    if told := re.match(rf"{N} ha(?:s|ve) ([\w.]+\.\w+(?: and [\w.]+)?) (in memory|on disk)\.$", sentence):
        for file in told[2].split(" and "):
            has = holders_of(scene, file, "durable" if told[3] == "on disk" else "applied")
            assert {node.info.nodeid for node in named(told)} == has, sentence
        found = True
    if told := re.match(rf"In (\d+) s the watchdog resets {N}", sentence):
        due_ns = scene.now_ns + int(told[1]) * SECOND
        for letter in re.findall(r"\b[A-Z]\b", told[2]):
            last = next(node for node in scenes[-1].view.nodes.values() if node.info.letter == letter)
            assert scenes[-1].now_ns < due_ns + 2 * SECOND or 0 <= last.fenced_ns - due_ns < 2 * SECOND, sentence
        found = True
    return found


@pytest.mark.parametrize("lesson", LESSONS, ids=lambda lesson: lesson.name)
def test_what_its_films_say_is_true(lesson: Lesson) -> None:
    question = Question(lesson.name, lesson, films(lesson, all_lessons()))
    for scenes in question.films.values():
        check_film(scenes)
    assert {*lesson.page.answers} <= {one.name for one in answers()}
    for sign in lesson.page.signs:
        assert any(sign.line in line for table in TABLES.values() for line in table), f"who writes that? {sign.line}"
    for language in languages():
        assert Site([question]).question(question, language)
        lacks, language.missing = language.missing, set()
        assert not lacks, f"totemviz/page/texts/languages/{language.code}.toml has no translation of these"


def check_film(scenes: Sequence[Scene]) -> None:
    """What each scene says, and what it shows."""
    assert len(scenes) > 2
    for number, scene in enumerate(scenes):
        assert not re.search(r"\b(seq|w\d|ring \d|SIG)", ENGLISH.told(scene.told)), "that is explained nowhere"
        for sentence in re.split(r"(?<=\.) ", scene.told):
            assert check(scenes[number:], sentence) or STEPS.match(sentence), f"what does this claim? {sentence}"
    for scene, drawn in zip(scenes, svg(scenes).split('<g class="a s"')[1:], strict=True):
        running = [node for node in scene.view.nodes.values() if node.state not in ("DOWN", "STARTING")]
        files = {write.path for number, write in scene.view.writes.items() if number > 0}
        assert drawn.count("h8l4") <= len(files) * len(running), "each file once, and nowhere before a node has read it"


def test_the_film_in_the_readme_is_the_present_one() -> None:
    scenes = [*film(next(lesson for lesson in LESSONS if lesson.name == "watchdog"))]
    assert (Path(__file__).parents[2] / "assets" / "film.svg").read_text() == svg(scenes, say=ENGLISH.told), (
        "python -m tests.update_golden film"
    )
