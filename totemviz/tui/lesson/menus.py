"""The menus of lessons, puzzle levels, and challenges."""

from collections.abc import Callable, Collection, Sequence

from totemviz.activities.catalog import load_all_levels
from totemviz.activities.lessons.challenges import CHALLENGE_LESSON, CHALLENGE_PREFIX, list_challenges
from totemviz.activities.lessons.schema import Lesson
from totemviz.activities.progress import GLYPH_FINISHED, GLYPH_NOT_STARTED
from totemviz.activities.puzzles.level import Level
from totemviz.activities.tracks import MENU_TRACKS, PUZZLE_TRACK, Track
from totemviz.formatting import format_count
from totemviz.tui.commands.table import Command
from totemviz.tui.lesson.controller import LessonController
from totemviz.tui.widgets.dialogs import MenuChoice, MenuDialog, MenuItem
from totemviz.tui.workspace.state import Workspace

RESTART_KEY = "r"


def add_progress_to_title(entry: Command, finished: Collection[str]) -> Command:
    """Return an entry of the start menu with the user's progress added to its title, such as "(3/8)".

    `finished` has the names of the finished lessons and challenges. An entry that opens neither lessons nor challenges
    is returned unchanged.
    """
    for track in MENU_TRACKS:
        if entry.id == f"track.{track.name}":
            finished_count = sum(name in finished for name in track.lessons)
            return entry._replace(title=f"{entry.title} ({finished_count}/{len(track.lessons)})")
    if entry.id == "challenges":
        solved_count = sum(name.startswith(CHALLENGE_PREFIX) for name in finished)
        return entry._replace(title=f"{entry.title} ({solved_count} solved)")
    return entry


def choose_lesson(controller: LessonController, tracks: Sequence[Track]) -> None:
    """Open a menu of the lessons in `tracks`, with the user's progress, and start the chosen lesson.

    A track is a part of the course. `tracks` must not be empty.
    """
    workspace = controller.workspace
    progress = controller.workspace.progress
    workspace.save_progress()
    progress.reload()
    workspace.show_progress_warning()
    headings = [f"{track.title} ({track.describe_progress(progress.finished_names)})" for track in tracks]
    items: list[MenuItem[Lesson]] = []
    for track, heading in zip(tracks, headings, strict=True):
        if len(tracks) > 1:
            items.append(MenuItem(None, heading))
        lessons = [controller.lessons[name] for name in track.lessons]
        items += [
            MenuItem(lesson, f"{progress.get_glyph(lesson)} {lesson.title}", lesson.summary) for lesson in lessons
        ]
    if len(tracks) > 1:
        title = "Lessons"
        selected = controller.find_next_lesson()
    else:
        title = headings[0]
        unfinished = (controller.lessons[name] for name in tracks[0].lessons if name not in progress.finished_names)
        selected = next(unfinished, None)

    def start(choice: MenuChoice[Lesson]) -> None:
        if choice.key == RESTART_KEY:
            workspace.lesson = None  # Otherwise, its progress would be saved again.
            workspace.progress.restart(choice.value)
        controller.start(choice.value)

    keys = {"enter": "open", RESTART_KEY: "restart"}
    workspace.show_dialog(MenuDialog(title, items, keys, selected), start)


def choose_level(workspace: Workspace, start: Callable[[Level], None]) -> None:
    """Open a menu of the levels of "Break the protocol," and call `start` with the chosen one.

    The first unsolved level is highlighted. A solved level shows the length of the user's shortest solution.
    """
    progress = workspace.progress
    levels = load_all_levels()
    items = []
    progress.reload()
    workspace.show_progress_warning()
    for level in levels:
        best_moves = progress.get_fewest_moves(level.name)  # This is 0 for an unsolved level.
        detail = f"Solved in {format_count(best_moves, 'move')}" if best_moves else level.task
        if best_moves > level.fewest_moves:
            detail += f", but {level.fewest_moves} would do"
        items.append(MenuItem(level, f"{progress.get_glyph(level)} {level.number:>2}  {level.title}", detail))
    unsolved = next((level for level in levels if level.name not in progress.finished_names), None)
    heading = f"{PUZZLE_TRACK.title} ({PUZZLE_TRACK.describe_progress(progress.finished_names)})"
    workspace.show_dialog(MenuDialog(heading, items, {"enter": "play"}, unsolved), lambda choice: start(choice.value))


def choose_challenge(controller: LessonController) -> None:
    """Open a menu of the challenges, and start the chosen one.

    The first unsolved challenge is highlighted.
    """
    challenges = list_challenges(controller.lessons[CHALLENGE_LESSON])
    solved = controller.workspace.progress.finished_names
    controller.workspace.show_progress_warning()
    unsolved = [challenge for challenge in challenges if challenge.name not in solved]
    items = []
    for challenge in challenges:
        glyph = GLYPH_FINISHED if challenge.name in solved else GLYPH_NOT_STARTED
        items.append(MenuItem(challenge, f"{glyph} {challenge.number:>2}  {challenge.summary}"))
    heading = f"Challenges ({len(challenges) - len(unsolved)} of {len(challenges)} solved)"
    menu = MenuDialog(heading, items, {"enter": "start"}, next(iter(unsolved), None))
    controller.workspace.show_dialog(menu, lambda choice: controller.start(choice.value.build_lesson()))
