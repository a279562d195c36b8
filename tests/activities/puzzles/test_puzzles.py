"""Tests for the levels of "Break the protocol," the game, and the solver."""

import re
from functools import cache
from pathlib import Path
from textwrap import dedent

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.activities.puzzles.solutions import (
    CUT_A_AT_OK,
    CUT_B_AT_OK,
    CUT_C_AT_OK,
    LEVELS,
    SOLUTIONS,
    tamper,
    when_quiet,
)
from tests.commands import run_totemviz
from tests.paths import ROOT
from tests.tiers import mark_all_but
from totemviz.activities.catalog import find_level
from totemviz.activities.progress import ProgressStore
from totemviz.activities.puzzles import attack as attack_module
from totemviz.activities.puzzles.attack import RUNAWAY, PuzzleAttack
from totemviz.activities.puzzles.game import Game, Phase
from totemviz.activities.puzzles.goals import Goal
from totemviz.activities.puzzles.level import AllowedMoves, Level, LevelError, parse_level
from totemviz.activities.puzzles.moments import MomentKind
from totemviz.activities.puzzles.moves import Cue, CueKind, Move, Verb
from totemviz.activities.puzzles.sharing import decode_solution, encode_solution, split_solution
from totemviz.activities.puzzles.solver import check_level
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.state.queries.guarantees import Guarantee, GuaranteeStatus, check_guarantees
from totemviz.sim import interventions as do
from totemviz.units import SECOND, Duration

GUIDE = (ROOT / "assets/docs/guides/write-a-level.md").read_text(encoding="utf-8")
EXAMPLE = dedent(re.findall(r"```toml\n(.*?) *```", GUIDE, re.DOTALL)[0])
EACH_LEVEL = pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[pytest.mark.slow] if name == "break-fencing" else []) for name in LEVELS]
)


@cache
def win_and_replay(name: str) -> Game:
    """Return a game that has been won with the intended solution, and shows the replay. Don't modify it."""
    game = Game(LEVELS[name], SOLUTIONS[name])
    game.proceed()
    assert game.phase is Phase.WON
    assert game.review.moment is game.damage is not None
    game.proceed()
    return game


def edit_example(**fields: object) -> Level:
    return msgspec.structs.replace(parse_level(EXAMPLE, Path("example.toml")), **fields)


# The bundled levels


@EACH_LEVEL
@pytest.mark.slow
def test_the_rule_defeats_the_solution_at_a_moment_that_can_be_shown(name: str) -> None:
    game = win_and_replay(name)
    assert len(game.attack.moves) == game.level.fewest_moves
    assert game.review.attack.moves == game.attack.moves
    assert not game.review.attack.is_won
    assert game.review.moment is game.decisive_moment is not None
    assert all(moment.kind.rule != game.level.rule for moment in game.attack.moments)


@pytest.mark.slow
@EACH_LEVEL
def test_the_guarantees_on_the_screen_agree_with_the_verdict(name: str) -> None:
    game = win_and_replay(name)
    damage = {
        Goal.FILES_DIFFER: Guarantee.SAME_FILES,
        Goal.BOTH_SIDES_WRITE: Guarantee.SAME_FILES,
        Goal.GUEST_RUNS_TWICE: Guarantee.ONE_OWNER,
        Goal.ACKNOWLEDGED_WRITE_LOST: Guarantee.NOTHING_LOST,
    }.get(game.level.goal)
    assert game.outcomes is not None
    for review in game.outcomes:
        cursor = Cursor(review.session.timeline)
        cursor.move_to(len(cursor.timeline))
        broken = [
            each for each, verdict in check_guarantees(cursor.state).items() if verdict.status is GuaranteeStatus.BROKEN
        ]
        assert damage in broken if damage and review.attack.is_won else not broken


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(["break-order"], LEVELS, pytest.mark.nightly))
def test_exhaustive_search_finds_no_problem(name: str) -> None:
    assert check_level(LEVELS[name]).problems == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "moves", "defense"),
    [
        ("break-order", [tamper("duplicate", 8192, "B")], MomentKind.DUPLICATE),
        ("break-resend", [tamper("delay", 4096, "C")], MomentKind.LATE),
        ("break-lost-token", [tamper("drop", 8192, "A")], MomentKind.REQUESTED),
        pytest.param("break-recovery", [tamper("drop", 8192, "B")], MomentKind.REQUESTED, marks=pytest.mark.nightly),
        ("break-recovery", [CUT_C_AT_OK], None),
        ("break-second-reading", [tamper("drop", 4096, "B"), CUT_A_AT_OK], MomentKind.WARNED),
        ("break-lost-ok", [tamper("drop", 6144, "C"), CUT_B_AT_OK], MomentKind.RECOVERED),
    ],
)
def test_a_failed_attack_names_what_saved_the_cluster(name: str, moves: list[Move], defense: MomentKind | None) -> None:
    game = Game(LEVELS[name], moves)
    game.proceed()
    assert (game.phase, game.attack.moves) == (Phase.FAILED, moves)
    assert (game.defense and game.defense.kind) == defense


# What the explanations claim


def run_longer(attack: PuzzleAttack, duration_s: int, *interventions: do.AnyIntervention) -> set[int]:
    """Continue a finished attack, and return the values that the nodes have afterward."""
    world = attack.cluster.world
    for intervention in interventions:
        world.intervene(intervention)
    world.run_until(world.now_ns + duration_s * SECOND)
    return set(attack.cluster.values.values())


@pytest.mark.parametrize("name", ["break-order", "break-resend"])
def test_a_membership_change_repairs_the_files(name: str) -> None:
    attack = PuzzleAttack.play(LEVELS[name], SOLUTIONS[name])
    assert len(run_longer(attack, 10, do.CutPower(node=1))) == 1


@pytest.mark.slow
@pytest.mark.parametrize("name", ["break-recovery", "break-second-reading"])
def test_state_transfer_would_hide_the_damage(name: str) -> None:
    attack = PuzzleAttack.play(msgspec.structs.replace(LEVELS[name], also_without=()), SOLUTIONS[name])
    assert not attack.is_won
    assert attack.moments[-1].kind is MomentKind.TRANSFERRED


@pytest.mark.slow
@pytest.mark.parametrize(("has_rule", "kind"), [(False, MomentKind.DISCARDED), (True, MomentKind.KEPT)])
def test_passing_the_token_is_not_a_reading_of_aru(has_rule: bool, kind: MomentKind) -> None:
    attack = PuzzleAttack.play(LEVELS["break-second-reading"], SOLUTIONS["break-second-reading"], has_rule=has_rule)
    readings = [moment for moment in attack.moments if moment.kind in (MomentKind.KEPT, MomentKind.DISCARDED)]
    assert [(moment.kind, moment.nodes) for moment in readings] == [(kind, ("B",))]


@pytest.mark.slow
def test_reconnecting_without_quorum_discards_one_acknowledged_write() -> None:
    attack = PuzzleAttack.play(LEVELS["break-quorum"], SOLUTIONS["break-quorum"])
    assert len(run_longer(attack, 15, do.RestoreLinks())) == 1


def test_four_drops_beat_token_retransmission(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(attack_module, "MAX_MOVES", 4)
    drops = [tamper("drop", 8192, "A", transmission, CueKind.TOKEN) for transmission in (1, 2, 3, 4)]
    assert PuzzleAttack.play(LEVELS["break-lost-token"], drops, has_rule=True).is_won


def test_safe_delivery_still_acknowledges_the_write_of_an_isolated_sender() -> None:
    attack = PuzzleAttack(LEVELS["break-lost-ok"], has_rule=True)
    attack.start()
    attack.cluster.world.intervene(do.CutLinks(nodes=(2,)))
    attack.decide(tamper("drop", 6144, "A"))
    attack.decide(tamper("drop", 6144, "C"))
    assert attack.cluster.acknowledged_value == 6144
    assert attack.cluster.values == {"A": 2048, "B": 6144, "C": 2048}


# The game


@pytest.mark.nightly
@settings(max_examples=8, deadline=None)
@given(st.sampled_from([name for name in LEVELS if name != "break-fencing"]), st.data())
def test_undo_returns_to_the_same_turn_and_moves_replay_the_same_run(name: str, data: st.DataObject) -> None:
    game = Game(LEVELS[name])
    game.proceed()
    history = []
    while game.attack.turn is not None:
        history.append((game.attack.turn, game.review.session.cursor.position))
        game.select(data.draw(st.integers(0, 2)))
        verbs = game.chosen.verbs if game.chosen else ()
        if verb := data.draw(st.sampled_from([None, *verbs])):
            game.make_move(verb)
        else:
            game.proceed()
    assert PuzzleAttack.play(game.level, game.attack.moves).moments == game.attack.moments
    for before in reversed(history):
        game.undo()
        assert (game.attack.turn, game.review.session.cursor.position) == before
    assert not game.can_undo


def test_no_move_is_offered_after_damage_that_cannot_be_undone() -> None:
    attack = PuzzleAttack(LEVELS["break-lost-token"])
    for _ in attack.follow(SOLUTIONS["break-lost-token"]):
        assert not attack.cluster.has_new_membership
    assert attack.is_won


def test_a_move_whose_moment_never_comes_is_skipped() -> None:
    resend = tamper("drop", 4096, "C", transmission=2)
    assert PuzzleAttack.play(LEVELS["break-resend"], [tamper("drop", 4096, "C"), resend]).moves == [
        tamper("drop", 4096, "C")
    ]


def test_an_attack_that_never_settles_is_stopped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(attack_module, "MAX_EVENTS", 7000)
    attack = PuzzleAttack.play(edit_example(wait=Duration(300 * SECOND)), [])
    assert attack.verdict is RUNAWAY
    assert attack.cluster.world.event_count < 7100


def test_progress_keeps_the_fewest_moves(tmp_path: Path) -> None:
    for count in (3, 1, 2):
        ProgressStore(tmp_path).save_solution("break-order", count)
    progress = ProgressStore(tmp_path)
    assert (progress.get_fewest_moves("break-order"), progress.finished_names) == (1, {"break-order"})


# Sharing


def test_a_shared_solution_opens_from_a_line_or_a_link() -> None:
    moves = SOLUTIONS["break-second-reading"]
    line = encode_solution("break-second-reading", moves)
    assert re.fullmatch(r"[\w:-]+", line)
    name, code = split_solution(f"https://example.org/#lesson={line}")
    assert (name, code) == split_solution(line)
    assert code is not None and decode_solution(LEVELS[name], code) == moves


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "error"),
    [
        (encode_solution("break-order", SOLUTIONS["break-order"])[:-3], "damaged"),
        ("break-order:", "damaged"),
        (encode_solution("break-order", [when_quiet("cut_power", "A")]), "don't solve"),
        (encode_solution("break-order", [Move(Cue(CueKind.OK, 1), "A", Verb.DROP)] * 1000), "don't solve"),
    ],
    ids=["truncated", "empty", "forbidden", "long"],
)
def test_a_bad_solution_gets_one_line(line: str, error: str) -> None:
    result = run_totemviz("lesson", line)
    assert (result.returncode, result.stderr.count("\n")) == (2, 1)
    assert error in result.stderr


# Level files


@pytest.mark.slow
def test_the_example_in_the_guide_passes_the_check(tmp_path: Path) -> None:
    (tmp_path / "my-level.toml").write_text(EXAMPLE, encoding="utf-8")
    result = run_totemviz("my-level.toml", "--check", cwd=tmp_path)
    assert result.returncode == 0
    assert "memory: 6144" in result.stdout, "the winning move is reported"


@pytest.mark.slow
def test_the_check_rejects_a_level_that_needs_no_choice() -> None:
    level = msgspec.structs.replace(LEVELS["break-lost-token"], opening=("A",), moves=AllowedMoves(token=("drop",)))
    assert any("Without choosing" in problem for problem in check_level(level).problems)


def test_the_guide_describes_every_field_goal_and_verb() -> None:
    names = [*Level.__struct_fields__, *AllowedMoves.__struct_fields__, *Goal, *Verb]
    assert [name for name in names if not re.search(rf"`\[?{name}\]?`", GUIDE)] == ["path"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"moves": AllowedMoves(message=("duplicate",))}, "No sequence of up to 3 moves wins"),
        ({"settle": Duration(140_000), "moves": AllowedMoves(ok=("boot",))}, "won without any move"),
        ({"fewest_moves": 2, "rule": "quorum", "also_without": ("retransmit_list",)}, "Correct fewest_moves"),
        ({"rule": "quorum", "also_without": ("retransmit_list",)}, "Even with quorum, you win if you dropped"),
    ],
)
def test_the_check_finds_a_broken_level(fields: dict[str, object], problem: str) -> None:
    assert problem in check_level(edit_example(**fields)).problems[0]


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ('"retransmit_list"', '"retransmit"', "2: unknown rule 'retransmit'; use"),
        ('"files_differ"', "\"__import__('os')\"", "5: "),
        ('["B"]', '["B", "B"]', "9: each admin writes only once"),
        ('["B"]', '["D"]', "9: "),
        ('["B"]', "[]", "12: the learner never gets a turn"),
        ('"1s"', '"1h"', "10: settle is out of range"),
        ('settle = "1s"', 'wait = "1h"', "10: wait is out of range"),
        ('settle = "1s"', 'also_without = ["retransmit_list"]', "10: the replay needs"),
        ('["drop"]', '["boot"]', "13: "),
        ("Left behind", "x" * 101, "1: "),
        ("settle", "script", "10: "),
    ],
)
def test_a_bad_file_gets_one_line_with_its_place(old: str, new: str, error: str) -> None:
    with pytest.raises(LevelError) as raised:
        parse_level(EXAMPLE.replace(old, new), Path("bad.toml"))
    assert str(raised.value).startswith(f"bad.toml:{error}")
    assert "\n" not in str(raised.value)


def test_a_lesson_file_with_a_goal_is_not_taken_for_a_level(tmp_path: Path) -> None:
    path = tmp_path / "lesson.toml"
    path.write_text('title = "Quorum"\n\n[[steps]]\ngoal = "not quorate(3)"\n')
    assert find_level(str(path)) is None


def test_control_characters_in_a_level_are_escaped() -> None:
    level = parse_level(EXAMPLE.replace("Left behind", "\\u001b]0;owned\\u0007"), Path("level.toml"))
    assert level.title.isprintable()


def test_a_file_is_not_part_of_the_track_because_of_its_name(tmp_path: Path) -> None:
    assert (LEVELS["break-resend"].number, parse_level(EXAMPLE, tmp_path / "break-resend.toml").number) == (2, 0)


def test_only_level_files_are_taken_for_levels() -> None:
    assert {path.stem for path in find_lessons_dir().glob("*.toml") if find_level(str(path))} == set(LEVELS)
