"""Tests that the checker tells right answers from wrong ones, and that its runs show what the code did."""

import gc
import re
import sys
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.activities.exercises.samples import RIGHT, WRONG, check_quickly
from tests.tiers import mark_all_but
from totemviz.activities.catalog import find_lesson
from totemviz.activities.exercises.attacks import Attack, Fault, FaultKind, iter_random_attacks
from totemviz.activities.exercises.catalog import DISCARD, EXERCISES, FINALE, RESEND, STARTER, WORDS, assemble_solution
from totemviz.activities.exercises.checker import Checker
from totemviz.activities.exercises.finale import run_finale
from totemviz.activities.exercises.picture import RingPicture
from totemviz.activities.exercises.program import compile_source
from totemviz.activities.exercises.reports import Frame, Report, Request, Run
from totemviz.activities.exercises.slides import SourceFile, list_finale_slides
from totemviz.activities.exercises.storyboard import Storyboard
from totemviz.activities.exercises.trial import AttackTrial
from totemviz.views.drawing.canvas import Canvas

SOLUTION = compile_source(assemble_solution())
COSTLY = {
    "discards-only-when-idle": pytest.mark.nightly,
    "discards-after-three-laps": pytest.mark.slow,
    "remembers-seq": pytest.mark.slow,
    "hides-its-copies": pytest.mark.nightly,
    "discards-after-eight-laps": pytest.mark.nightly,
    "repairs-only-when-idle": pytest.mark.nightly,
}
"""Answers that take long to refute, and whose kind of test another answer covers, with the marks of their tiers."""
TYPICAL_RIGHT = ("delivers-on-token",)
"""The right answers that CI checks with the quick search. The others get only some attacks there."""
TYPICAL_WRONG = {sample.exercise: name for name, sample in WRONG.items() if name not in COSTLY}.values()
"""One wrong answer for each exercise, which CI also checks against the earlier exercises."""


@pytest.fixture(scope="module", autouse=True)
def freeze_heap() -> None:
    """Exempt the objects of earlier tests from the checker's many garbage collections, as its child process does."""
    gc.collect()
    gc.freeze()


def fail(name: str) -> Run:
    return check_quickly(WRONG[name].source, WRONG[name].exercise).failure


def draw(run: Run, frame: Frame, size: tuple[int, int] = (70, 30)) -> str:
    canvas = Canvas(*size)
    RingPicture(canvas, run, frame).draw()
    return "\n".join(map(canvas.get_text, range(canvas.height)))


@pytest.mark.parametrize("name", [pytest.param(name, marks=COSTLY.get(name, ())) for name in WRONG])
def test_wrong_answer_fails_with_a_short_run(name: str) -> None:
    sample = WRONG[name]
    run = fail(name)
    assert run.exercise == sample.exercise
    assert sample.says in run.mistake.text
    assert ["", *sample.source.split("\n")][run.mistake.line].strip() == sample.marks
    assert run.frames[-1].lines
    assert len(run.frames) <= (45 if len(run.attack.sends) > 20 else 35)


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(TYPICAL_WRONG, WRONG, pytest.mark.nightly))
def test_wrong_answer_passes_the_earlier_exercises(name: str) -> None:
    assert check_quickly(WRONG[name].source).passed == WRONG[name].exercise - 1


@pytest.mark.parametrize("name", RIGHT)
def test_right_answer_survives_some_attacks(name: str) -> None:
    code = compile_source(RIGHT[name].source)
    for attack in iter_random_attacks(list(FaultKind), range(5)):
        assert AttackTrial(code, DISCARD, attack).run() is None


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(TYPICAL_RIGHT, RIGHT, pytest.mark.nightly))
def test_right_answer_passes_the_quick_search_and_the_finale(name: str) -> None:
    report = check_quickly(RIGHT[name].source)
    assert report.failure is None
    slides = list_finale_slides(SourceFile("", RIGHT[name].source, tuple(report.definitions)), report.finale)
    assert len(slides) == 15
    assert all(slide.code.excerpts for slide in slides)
    names = {highlight.name for highlight in report.finale.highlights}
    assert ("late_ok" in names) == (name == "delivers-on-token")


@pytest.mark.nightly
@pytest.mark.parametrize("name", RIGHT)
def test_right_answer_passes_the_full_search(name: str) -> None:
    *updates, last = Checker(Request(RIGHT[name].source)).iter_updates()
    assert [update.failure for update in updates if isinstance(update, Report)] == [None]
    assert last.is_done


def test_request_that_has_become_unnecessary_can_stay_unanswered() -> None:
    attack = Attack(sends=(0,) * 40, faults=tuple(Fault(FaultKind.DELAY, message, "C", 2) for message in range(40)))
    assert AttackTrial(compile_source(RIGHT["resends-two-per-visit"].source), DISCARD, attack).run() is None


@pytest.mark.slow
def test_full_search_finds_what_the_quick_one_misses() -> None:
    source = WRONG["sends-only-eight"].source.replace(":8", ":30")
    quick, full = (update for update in Checker(Request(source)).iter_updates() if isinstance(update, Report))
    assert (quick.passed, full.passed) == (2, 1)
    assert len(full.failure.attack.sends) == 31

    # The next check begins with that attack, so the exercise doesn't seem to pass for a moment.
    _, again, _ = Checker(Request(source, 2, full.failure.attack)).iter_updates()
    assert again.passed == 1


@pytest.mark.parametrize(
    ("statement", "says"),
    [
        ("1 / 0", "ZeroDivisionError"),
        ("raise SystemExit", "SystemExit"),
        ("print(token, flush=True); exit()", "SystemExit"),
        ("update_and_pass(node, token)", "RecursionError"),
        ("while True: token.seq += 0", "endless loop"),
        ("while True: pass", "endless loop"),
        ("for seq in iter(int, 1): pass", "endless loop"),
        ("all(seq == 0 for seq in iter(int, 1))", "endless loop"),
        ("(split := lambda depth: depth and split(depth - 1) + split(depth - 1))(99)", "endless loop"),
        ("any(map(lambda _: False, iter(int, 1)))", "endless loop"),
        ("def is_lost(_): pass\n    any(map(is_lost, iter(int, 1)))", "endless loop"),
        ("for i in range(3000): max(abs(i), int(i), len(str(i)), 1 / (2999 - i))", "ZeroDivisionError"),
        ("print('x' * 2_000_000)", "prints too much"),
        ("node.aru = lambda: 0", "node.aru must be"),
        ("token.lowered_by = node", "not <node A>"),
        ("token.rtr = token.rtr.append(1)", "token.rtr must be"),
        ("node.copy", "Did you mean copies?"),
        ("node.last_aru", "in start"),
        ("input('Continue?')", "no terminal"),
        ("breakpoint(); node.aru = 0", "no terminal"),
        ("import sys; sys.stdin.read()", "no terminal"),
        ("import my_helper", "in one file"),
        ("node.deliver(42)", "takes a message"),
        ("node.pass_token(1)", "next member is 'B'"),
        (r"raise ValueError('\x1b[2J\ud800')", r"\u001b[2J"),
    ],
)
def test_error_has_one_message_and_its_line(statement: str, says: str) -> None:
    mistake = check_quickly(f"{STARTER}def update_and_pass(node, token):\n    {statement}\n").failure.mistake
    assert says in mistake.text
    assert mistake.line == STARTER.count("\n") + 2


def test_error_in_a_chain_of_methods_has_the_line_of_its_method() -> None:
    chain = "('a'\n.upper()\n.index('z'))\n"
    assert check_quickly(chain + STARTER).failure.mistake.line == 3


def test_docstring_and_declarations_are_not_executed_lines() -> None:
    function = 'def fail():\n    """Fail."""\n    global x\n    raise ValueError(fail.__doc__)\nfail()\n'
    run = check_quickly(function + STARTER).failure
    assert "ValueError: Fail." in run.mistake.text
    assert set(run.frames[-1].lines) == {1, 4, 5}


def test_endless_loop_is_stopped_even_if_it_catches_everything() -> None:
    loop = "while True:\n    try:\n        int()\n    except BaseException:\n        pass\n"
    assert "endless loop" in check_quickly(loop + STARTER).failure.mistake.text


def test_step_limit_does_not_apply_between_calls() -> None:
    variable = "class Odd:\n    def __repr__(self):\n        return str(1)\nodd = Odd()\n"
    run = check_quickly(f"{variable}while True: pass\n{STARTER}").failure
    assert run.frames[-1].nodes[0].variables == {"odd": "1"}


def test_only_recorded_runs_switch_the_tracer() -> None:
    """A switch for each call makes the full search three times slower."""
    attack = EXERCISES[DISCARD].example
    with patch("sys.settrace", wraps=sys.settrace) as settrace:
        assert AttackTrial(SOLUTION, DISCARD, attack).run() is None
        assert settrace.call_count == 0
        assert AttackTrial(SOLUTION, DISCARD, attack, Storyboard()).run() is None
        assert settrace.call_count > 0


def test_syntax_error_has_its_line() -> None:
    assert check_quickly("x = 1\ndef start(:\n").mistake.line == 2


def test_random_code_fails_in_the_same_way_each_time() -> None:
    source = assemble_solution(1) + "    import random\n    print(random.random())\n    assert random.random() > 0.3\n"
    assert check_quickly(source) == check_quickly(source)


def test_failure_that_does_not_repeat_is_reported_as_such(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FAILS_ONCE", "1")
    source = assemble_solution() + "\nimport os\nassert not os.environ.pop('FAILS_ONCE', '')\n"
    assert "repeated" in check_quickly(source, DISCARD).mistake.text


def test_repeated_laps_are_folded_but_the_faulty_call_is_not() -> None:
    run = fail("range-too-short")
    (folded,) = (frame for frame in run.frames if "more laps" in frame.headline)
    assert 18 <= int(re.search(r"\d+", folded.headline)[0]) <= 20
    assert (run.frames[-1].node, run.frames[-1].function) == ("C", "retransmit")
    assert "✕42" in draw(run, run.frames[-1])


def test_wrong_order_can_be_read() -> None:
    run = fail("delivers-on-arrival")
    picture = draw(run, run.frames[-1])
    assert picture.count("delivered: the quick") == 2
    assert "delivered: ✕quick" in picture
    assert "42 → C delayed" in picture


def test_picture_has_the_learners_values_even_if_they_are_wrong() -> None:
    run = fail("token-not-updated")
    assert "seq 41" in draw(run, run.frames[-1])
    run = fail("one-reading")
    assert run.frames[-1].values[0] == ("node.copies", "{}", "{42}")
    assert [draw(run, frame).count("copies: 42") for frame in run.frames[-2:]] == [2, 1]
    assert draw(run, run.frames[-1]).count("last_aru 42") == 1


def test_goal_hides_the_variables_of_the_solution() -> None:
    goal = check_quickly(WRONG["one-reading"].source, DISCARD).goal
    assert "last_aru" not in draw(goal, goal.frames[-1])


def test_run_of_a_lost_packet() -> None:
    storyboard = Storyboard(shows_variables=False)
    assert AttackTrial(SOLUTION, DISCARD, EXERCISES[DISCARD].example, storyboard).run() is None
    assert [frame.headline for frame in storyboard.finish_with_success("Done")][2:14] == [
        "A multicasts message 42.",
        "The network drops message 42 on the way to C.",
        "A receives message 42 and delivers it.",
        "A raises the aru to 42 and passes the token to B.",
        "B receives message 42 and delivers it.",
        "B passes the token to C.",
        "C requests message 42.",
        "C lowers the aru to 41, sets lowered_by to C and passes the token to A.",
        "A resends message 42.",
        "A passes the token to B.",
        "B receives message 42.",
        "C receives message 42 and delivers it.",
    ]


@st.composite
def attacks(draw: st.DrawFn) -> Attack:
    members = "ABCDE"[: draw(st.integers(2, 5))]
    sends = sorted(draw(st.lists(st.integers(0, 9), min_size=1, max_size=5)))
    fault = st.builds(Fault, st.sampled_from(FaultKind), st.integers(0, 4), st.sampled_from(members), st.integers(1, 9))
    return Attack(members, tuple(sends), tuple(draw(st.lists(fault, max_size=6))))


@pytest.mark.nightly
@settings(max_examples=12)
@given(attacks())
def test_solution_delivers_the_sentence_under_any_attack(attack: Attack) -> None:
    storyboard = Storyboard()
    assert AttackTrial(SOLUTION, DISCARD, attack, storyboard).run() is None
    run = Run(DISCARD, attack, storyboard.finish_with_success(""))
    last = run.frames[-1]
    assert {(node.delivered, node.copies) for node in last.nodes} == {(tuple(WORDS[: len(attack.sends)]), ())}
    for frame in run.frames:
        arus = {node.name: node.aru for node in frame.nodes}
        assert all(packet.seq > arus[packet.target] for packet in frame.packets if packet.fault is FaultKind.LOSS)
    picture = draw(run, last, (36, 16))
    assert all(re.search(rf" {name} +◆? +aru {last.token.seq}", picture) for name in attack.members)


@pytest.mark.slow
def test_finale_fails_without_resends() -> None:
    run = run_finale(compile_source(STARTER + assemble_solution(RESEND - 1)))
    assert isinstance(run, Run) and run.exercise == FINALE
    assert "◆" in draw(run, run.frames[-1])


def test_each_exercise_links_to_a_lesson() -> None:
    assert all(find_lesson(exercise.lesson) for exercise in EXERCISES.values())
