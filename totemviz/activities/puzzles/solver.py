"""The exhaustive search that checks a level for `totemviz lesson --check`."""

import gc
from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

from totemviz.activities.puzzles.attack import RUNAWAY, PuzzleAttack
from totemviz.activities.puzzles.level import MAX_MOVES, Level, LevelError
from totemviz.activities.puzzles.moves import Move, Turn
from totemviz.formatting import format_count, join_with_and

MAX_SEARCH_EVENTS = 30_000_000
"""The number of simulated events that ends a search, which is a few minutes of work."""

_EVENTS_PER_GC = 200_000


class LevelReport(NamedTuple):
    """The result of checking a level.

    Attributes:
        problems: One sentence for each way in which the level is broken.
        solution: A shortest solution, or an empty tuple if none was found.
        attacks_defeated: The number of attacks that were tried with the rule on, and that failed.
    """

    problems: list[str]
    solution: tuple[Move, ...]
    attacks_defeated: int


class _Candidate(NamedTuple):
    """The moves to try, and the number of the turn at which the last one is made (None if there are no moves)."""

    moves: tuple[Move, ...]
    last_turn: int | None


class _SearchResult(NamedTuple):
    """The moves of the first win (None if there is none), and the number of attacks that failed before it."""

    winning_moves: tuple[Move, ...] | None
    failure_count: int


def describe_moves(moves: tuple[Move, ...]) -> str:
    """Return a clause such as "you isolated A and wrote memory: 4096 on A"."""
    return f"you {join_with_and((move.describe() for move in moves), if_empty='made no move')}"


def _list_preselected_moves(level: Level, turn: Turn) -> list[Move]:
    index = level.preselect(turn)
    if index is None:
        return []
    target = turn.targets[index]
    return [target.make_move(verb) for verb in target.verbs]


def _find_win_without_choosing(level: Level) -> PuzzleAttack | None:
    """Return a winning attack in which every move applies to the preselected target, or None if there is none."""
    attacks = iter_attacks(level, has_rule=False, list_moves=partial(_list_preselected_moves, level))
    return next((attack for attack, _ in attacks if attack.is_won), None)


def iter_attacks(
    level: Level, *, has_rule: bool, list_moves: Callable[[Turn], list[Move]] = lambda turn: turn.moves
) -> Iterator[tuple[PuzzleAttack, int]]:
    """Yield a finished attack for every possible sequence of moves, shortest first, with the current queue length.

    Moves at the same turn happen at the same instant, so they are tried in only one order. `list_moves` returns the
    moves to try at a turn.

    Raises:
        LevelError: The level has too many sequences, or one of them never settles.
    """
    queue = deque([_Candidate(moves=(), last_turn=None)])
    event_count = 0
    next_gc_at = _EVENTS_PER_GC
    while queue:
        moves, last_turn = queue.popleft()
        attack = PuzzleAttack(level, has_rule=has_rule)
        for turn in attack.follow(moves):
            next_moves = list_moves(turn)
            if turn.number == last_turn:  # Try simultaneous moves only in sorted order.
                next_moves = [move for move in next_moves if move > moves[-1]]
            queue.extend(_Candidate((*moves, move), turn.number) for move in next_moves)
        event_count += attack.cluster.world.event_count
        if attack.verdict is RUNAWAY:
            raise LevelError(f"{level.path}: The cluster never settles if {describe_moves(moves)}. Allow fewer moves.")
        if event_count > MAX_SEARCH_EVENTS:
            raise LevelError(f"{level.path}: The level is too large to check. Allow fewer moves, or shorten the times.")
        if event_count > next_gc_at:  # Clusters contain reference cycles, and automatic GC runs too rarely.
            next_gc_at = event_count + _EVENTS_PER_GC
            gc.collect()
        yield attack, len(queue)


def _search_for_win(level: Level, on_progress: Callable[[float], object], *, has_rule: bool) -> _SearchResult:
    failure_count = 0
    for attack, queued_count in iter_attacks(level, has_rule=has_rule):
        known_count = failure_count + 1 + queued_count
        on_progress(failure_count / known_count if has_rule else 0.0)  # Without the rule, the search ends early.
        if attack.is_won:
            return _SearchResult(tuple(attack.moves), failure_count)
        failure_count += 1
    return _SearchResult(None, failure_count)


def check_level(level: Level, on_progress: Callable[[float], object] = lambda _: None) -> LevelReport:
    """Check that a level can be won, but only by choosing a target and only without its rule.

    The search without the rule ends at the first win, which is a shortest one. The search with the rule tries every
    sequence of up to `MAX_MOVES` moves. `on_progress` receives an estimate from 0 to 1 after each attempt.

    Raises:
        LevelError: The level has too many sequences, or one of them never settles.
    """
    solution = _search_for_win(level, on_progress, has_rule=False).winning_moves
    if solution is None:
        return LevelReport([f"No sequence of up to {MAX_MOVES} moves wins. Allow other moves."], (), 0)
    if not solution:
        return LevelReport(["The level is won without any move. Change the goal or the opening."], (), 0)
    problems = []
    if len(solution) != level.fewest_moves:
        problems.append(f"The shortest solution has {format_count(len(solution), 'move')}. Correct fewest_moves.")
    if not level.is_tutorial and (attack := _find_win_without_choosing(level)):
        moves = describe_moves(tuple(attack.moves))
        problems.append(f"Without choosing a target, you win if {moves}. Allow moves on other targets too.")
    exploit, failures = _search_for_win(level, on_progress, has_rule=True)
    if exploit is not None:
        problems.append(f"Even with {level.rule_name}, you win if {describe_moves(exploit)}. Allow fewer moves.")
    return LevelReport(problems, solution, failures)
