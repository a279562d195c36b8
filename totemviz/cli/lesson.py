"""`totemviz lesson`: lists, starts, and checks lessons.

The command also handles levels and challenges.
"""

from collections.abc import Coroutine
from itertools import chain
from typing import TYPE_CHECKING

import click

from totemviz.cli.errors import EXIT_CHECK_FAILED
from totemviz.cli.output import print_line, show_fraction_bar, warn
from totemviz.cli.tui_launch import require_terminal, wait_for_tui
from totemviz.errors import UserError

if TYPE_CHECKING:
    from totemviz.activities.lessons.schema import Lesson
    from totemviz.activities.puzzles.level import Level


@click.command()
@click.argument("name", metavar="[NAME | FILE.toml | SOLUTION]", required=False)
@click.option("--check", is_flag=True, help="Test every path through the lesson or level, and report any problems.")
def lesson(name: str | None, check: bool) -> Coroutine[None, None, int] | int:
    """List the lessons, puzzles, and challenges, or start one."""
    from totemviz.activities.catalog import find_lesson, find_level
    from totemviz.activities.puzzles.sharing import split_solution

    if name is None:
        if check:
            raise UserError("--check needs a lesson name or a .toml file.")
        _print_lesson_list()
        return 0
    level_name, solution = split_solution(name)
    level = find_level(level_name)
    if level is not None:
        return _check_level(level) if check else _start_level(level, solution)
    selected = find_lesson(name)
    return _check_lesson(selected) if check else _start_lesson(selected)


def _print_lesson_list() -> None:
    from totemviz.activities.catalog import load_all_lessons, load_all_levels
    from totemviz.activities.lessons.challenges import CHALLENGE_LESSON, list_challenges
    from totemviz.activities.progress import GLYPH_FINISHED, GLYPH_NOT_STARTED, ProgressStore
    from totemviz.activities.tracks import MENU_TRACKS, PUZZLE_TRACK
    from totemviz.formatting import format_count

    lessons = load_all_lessons()
    progress = ProgressStore()
    width = max(map(len, (*lessons, *PUZZLE_TRACK.lessons)))
    finished = progress.finished_names

    def print_row(glyph: str, name: str, detail: str) -> None:
        print_line(f"  {glyph} {name:<{width}}  {detail}")

    for track in MENU_TRACKS:
        print_line(f"{track.title} ({track.describe_progress(finished)})")
        if track is PUZZLE_TRACK:
            for level in load_all_levels():
                move_count = progress.get_fewest_moves(level.name)
                is_solved = move_count > 0
                detail = f"Solved in {format_count(move_count, 'move')}." if is_solved else level.task
                print_row(progress.get_glyph(level), level.name, detail)
        else:
            for name in track.lessons:
                listed = lessons[name]
                print_row(progress.get_glyph(listed), name, f"{listed.minutes:>2} min  {listed.summary}")
        print_line()
    challenges = list_challenges(lessons[CHALLENGE_LESSON])
    solved_count = sum(challenge.name in finished for challenge in challenges)
    print_line(f"Challenges ({solved_count} of {len(challenges)} solved)")
    for challenge in challenges:
        glyph = GLYPH_FINISHED if challenge.name in finished else GLYPH_NOT_STARTED
        print_row(glyph, challenge.name, challenge.summary)
    print_line()
    print_line("To start a lesson, a level, or a challenge, run: totemviz lesson NAME")
    for error in progress.unreadable.values():
        warn(f"Warning: {error}")


def _start_lesson(selected: Lesson) -> Coroutine[None, None, int]:
    """Return the coroutine that runs a lesson or a challenge in the terminal UI."""
    require_terminal()
    from totemviz.tui.app import run_activity

    return wait_for_tui(run_activity(lambda app: app.simulator.lessons.start(selected)))


def _start_level(level: Level, solution: str | None) -> Coroutine[None, None, int]:
    """Return the coroutine that runs a level in the terminal UI. `solution` has shared moves, or is None."""
    from totemviz.activities.puzzles.sharing import decode_solution

    moves = () if solution is None else decode_solution(level, solution)
    require_terminal()
    from totemviz.tui.app import run_activity

    return wait_for_tui(run_activity(lambda app: app.activities.open_level(level, moves)))


def _check_level(level: Level) -> int:
    """Solve a level by exhaustive search, print the result, and return the exit code."""
    from totemviz.activities.puzzles.solver import check_level, describe_moves

    with show_fraction_bar("Searching") as on_progress:
        report = check_level(level, on_progress)
    for problem in report.problems:
        print_line(f"{level.path}: {problem}")
    if report.problems:
        return EXIT_CHECK_FAILED
    print_line(f"{level.path}: No problems found.")
    print_line(
        f"Without {level.rule_name}, the level needs a move, and is won after {describe_moves(report.solution)}."
    )
    if not level.is_tutorial:
        print_line("The level can't be won without choosing a target.")
    print_line(f"With {level.rule_name}, all {report.attacks_defeated} possible attacks fail.")
    return 0


def _check_lesson(selected: Lesson) -> int:
    """Print one line for each problem in a lesson and its variants (alternative outages), and return the exit code."""
    from totemviz.activities.lessons.playthrough_validator import validate_lesson
    from totemviz.tui.lesson.fit import find_overflows
    from totemviz.tui.lesson.placeholders import validate_ui_references

    validate_ui_references(selected)
    exit_code = 0
    attempt_count = len(selected.variants) if selected.variants else 1  # Each attempt plays the next variant.
    for index in range(attempt_count):
        prefix = f"variant {index + 1}: " if selected.variants else ""
        attempt = selected.for_attempt(index)
        for problem in chain(find_overflows(attempt), validate_lesson(attempt)):
            print_line(f"{selected.path}: {prefix}{problem}")
            exit_code = EXIT_CHECK_FAILED
    if exit_code == 0:
        print_line(f"{selected.path}: No problems found. Every path reaches the end of the lesson.")
    return exit_code
