"""What people ask in words, as they write it: ``questions.txt``, which nobody tunes to.

``= NAME also=NAME,...`` stands before the wordings of one question; a letter before each says how it is written: T a
title, P a post, N by somebody who learns English, S without the usual words, G German, J Japanese. To ``-topic`` and
``-unrelated`` there is no answer. ``python -m tests.diagnosis.answers.test_answers`` counts.
"""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path

from tests.commands import totemviz
from totemviz.diagnosis.answers import answers, report, search
from totemviz.diagnosis.runbooks import recipe

ASKED, HARMLESS = (
    Path(__file__).with_name(name).read_text(encoding="utf-8") for name in ("questions.txt", "harmless.txt")
)
DESTROYS = re.compile(
    r"pvecm (?:delnode|qdevice remove)|\b(?:delete|destroy|(?<!ha-manager )remove|reinstall|wipe)\b"
    r"|install (?:it|them|that) anew|umount -f|\brm -|pvesr delete"
)


def measure() -> Counter[str]:
    """How many of them find their answer first, or among all that is shown; how many get one though there is none."""
    found = Counter[str]()
    for head, wordings in re.findall(r"^= (.*)\n((?:[A-Z] .*\n)+)", ASKED, re.MULTILINE):
        name, _, also = head.partition(" also=")
        for text in (one[2:] for one in wordings.splitlines()):
            answer, near, _ = search(text)
            shown = [one.name for one in ((answer,) if answer else ()) + near]
            is_right = [one in {name, *also.split(",")} for one in shown]
            found["all" if name[0] != "-" else "none"] += 1
            found["first"] += any(is_right[:1])
            found["shown"] += any(is_right)
            found["wrongly sure"] += name[0] == "-" and answer is not None
    return found


def test_most_questions_find_their_answer():
    found = measure()
    assert found["first"] >= 0.80 * found["all"], found
    assert found["shown"] >= 0.90 * found["all"], found
    assert found["wrongly sure"] <= 12, found


def test_none_of_these_questions_stands_in_the_list():
    asked = {re.sub(r"\W+", " ", line[2:].lower()).strip() for line in ASKED.splitlines() if line[:1] != "="}
    known = {re.sub(r"\W+", " ", text.lower()).strip() for one in answers() for text in (one.asked, *one.also)}
    assert not asked & known, "or they measure nothing"


def test_each_answer_is_found_by_its_own_question_and_says_who_says_so():
    for one in answers():
        answer, near, _ = search(one.asked)
        assert one == (answer or near[0]), one.asked
        assert one.source, one.name


def test_what_destroys_something_is_told_only_to_who_names_it():
    for one in answers():
        assert one.only_for or not DESTROYS.search(one.text), f"{one.name} needs only_for"
    for text in HARMLESS.splitlines():
        answer, _, _ = search(text)
        assert answer is None or not (answer.only_for or DESTROYS.search(answer.text)), (text, answer)
    for text in (
        "How do I remove a dead node?",
        "pve3 aus dem Cluster entfernen",
        "the right steps for removing a node",
    ):
        assert search(text).answer == next(one for one in answers() if one.name == "remove-node"), text


def test_the_answer_stands_under_its_question_and_the_next_ones_below_it():
    told = totemviz("ask", "delete", "a", "dead", "server", "from", "the", "cluster").stdout
    assert told.startswith(f"How do I remove a node?\n\n  - {recipe('remove-node').steps[0]}\n  - ")
    assert told.index("\nSource: ") < told.index("\nNear to it\n  - ")
    assert told == totemviz("delete a dead server from the cluster").stdout
    assert report("What is a watchdog?").said("near")
    assert totemviz("What is a watchdog?").stdout.startswith(
        'What does "watchdog" mean?\n\nA clock in the machine that resets it'
    )


def test_who_has_a_quorum_device_is_told_when_pvecm_expected_does_nothing():
    for one in answers():
        assert "pvecm expected 1" not in one.text or "device" in one.text or one.name == "failed-join", one.name
    for text in ("My Pi and one of my two nodes are dead for good", "QDevice und ein Knoten sind kaputt, kein Quorum"):
        assert search(text).answer.name == "qdevice-and-node-dead", text


def test_other_languages_are_read_by_the_words_that_mean_the_same():
    for text, name in {
        "Comment supprimer un nœud du cluster ?": "remove-node",
        "¿Cómo cambio la dirección IP de un nodo?": "change-addresses",
        "Warum hat sich mein Server nachts selbst neu gestartet?": "fenced",
        "ラズパイや NAS を投票に使える？": "qdevice-where",
    }.items():
        answer, near, _ = search(text)
        assert (answer or near[0]).name == name, text


def test_nothing_near_is_said():
    assert totemviz("ask", "best pizza in town").stdout.startswith("No question that has an answer here is near")


if __name__ == "__main__":
    print(measure())
