"""The menus of lessons and challenges."""

from __future__ import annotations

from totemviz.lessons.catalog import sort_in_course_order
from totemviz.lessons.challenges import CHALLENGE_LESSON, list_challenges
from totemviz.lessons.progress import GLYPH_FINISHED, GLYPH_NOT_STARTED
from totemviz.lessons.schema import Lesson
from totemviz.tui.controllers.lesson import LessonController
from totemviz.tui.screens.dialogs import MenuChoice, MenuDialog, MenuItem


def choose_lesson(controller: LessonController) -> None:
    """List all lessons with the user's progress, and start the chosen lesson."""
    workspace = controller.workspace
    workspace.save_progress()
    workspace.progress.reload()
    items: list[MenuItem[Lesson]] = []
    for lesson in sort_in_course_order(controller.lessons):
        if lesson.way:
            items.append(MenuItem(None, lesson.way))
        items.append(MenuItem(lesson, f"{workspace.progress.get_glyph(lesson)} {lesson.title}", lesson.summary))

    def start(choice: MenuChoice[Lesson]) -> None:
        if choice.key == "r":
            workspace.lesson = None  # Otherwise, its progress would be saved again.
            workspace.progress.restart(choice.value)
        controller.start(choice.value)

    keys = {"enter": "open", "r": "restart"}
    workspace.show_dialog(MenuDialog("Lessons", items, keys, controller.find_next_lesson()), start)


def choose_challenge(controller: LessonController) -> None:
    """List all challenges, beginning at the first unsolved challenge, and start the chosen one."""
    challenges = list_challenges(controller.lessons[CHALLENGE_LESSON])
    solved = {name for name, record in controller.workspace.progress.records.items() if record.ever_finished}
    unsolved = [challenge for challenge in challenges if challenge.name not in solved]
    items = [
        MenuItem(
            each, f"{GLYPH_FINISHED if each.name in solved else GLYPH_NOT_STARTED} {each.number:>2}  {each.summary}"
        )
        for each in challenges
    ]
    heading = f"Challenges ({len(challenges) - len(unsolved)} of {len(challenges)} solved)"
    menu = MenuDialog(heading, items, {"enter": "start"}, next(iter(unsolved), None))
    controller.workspace.show_dialog(menu, lambda choice: controller.start(choice.value.build_lesson()))
