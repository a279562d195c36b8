"""`totemviz lesson`: list the lessons, or start one."""

from __future__ import annotations

from collections.abc import Coroutine
from typing import TYPE_CHECKING

import click

from totemviz.cli.output import VIOLATED, need_terminal, on_screen, say
from totemviz.errors import UserError

if TYPE_CHECKING:
    from totemviz.lessons.schema import Lesson


@click.command()
@click.argument("name", metavar="[NAME | FILE.toml]", required=False)
@click.option("--check", is_flag=True, help="Play every way through it, and say what cannot be reached.")
@click.option("--new", is_flag=True, help="Draft FILE from what was last done in the cockpit; the words are yours.")
def lesson(name: str | None, check: bool, new: bool) -> Coroutine[None, None, int] | int:
    """List the lessons, or start one."""
    from totemviz.lessons.catalog import find_lesson, load_all_lessons, sort_in_course_order
    from totemviz.lessons.challenges import CHALLENGE_LESSON, is_challenge, list_challenges

    if new:
        return _draft(name)
    if name is not None:
        found = find_lesson(name)
        if check:
            return _check(found)
        need_terminal()
        from totemviz.tui.controllers.lesson import run_lesson
        from totemviz.tui.controllers.main_menu import run_challenge

        return on_screen(run_challenge(found) if is_challenge(found) else run_lesson(found))
    if check:
        raise UserError("--check: name a lesson, or a file.toml")
    lessons = load_all_lessons()
    width = max(map(len, lessons), default=0)
    say("Lessons")
    for known in sort_in_course_order(lessons):
        say(f"{known.place or '·':>2}  {known.name:<{width}}  {known.minutes:>2} min  {known.summary}")
    say()
    say("Challenges")
    for challenge in list_challenges(lessons[CHALLENGE_LESSON]):
        say(f"    {challenge.name:<{width}}  {challenge.summary}")
    say()
    say("To start a lesson or a challenge, run: totemviz lesson NAME")
    return 0


def _check(found: Lesson) -> int:
    """Say what is wrong with a lesson, a line each; exit code 1 if anything is."""
    from totemviz.lessons.validate import validate_lesson
    from totemviz.tui.lesson_placeholders import validate_ui_references

    validate_ui_references(found)
    count = 0
    for number in range(max(1, len(found.variants))):
        for problem in validate_lesson(found.for_attempt(number)):
            variant = f"variant {number + 1}: " if found.variants else ""
            say(f"{found.path}: {variant}{problem}")
            count += 1
    if not count:
        say(f"{found.path}: every way through it leads to its end")
    return VIOLATED if count else 0


def _draft(name: str | None) -> int:
    """Write a lesson that leads through the session that was kept last."""
    from pathlib import Path

    from totemviz.lessons.scaffold import generate_lesson
    from totemviz.session.paths import list_autosave_paths
    from totemviz.sim.scenario import load_scenario

    path = Path(name or "")
    if path.suffix != ".toml":
        raise UserError("--new: name the file to write, such as my-lesson.toml")
    if path.exists():
        raise UserError(f"{path}: it is there already; name a new file")
    if not (kept := list_autosave_paths()):
        raise UserError(
            "--new: nothing was done in the cockpit yet; do there what the lesson shall teach (with a lesson open: in "
            "free play), and leave it"
        )
    try:
        text = generate_lesson(*load_scenario(kept[0]), path.stem.replace("-", " "))
    except ValueError as error:
        raise UserError(f"{kept[0]}: {error}") from None
    path.write_text(text, encoding="utf-8")
    say(f"{path} is written. Put words where … stands, then: totemviz lesson --check {path}")
    return 0
