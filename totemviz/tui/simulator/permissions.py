"""The rules for when the commands of the main screen are allowed.

If a command isn't allowed, a notice explains why. A lesson blocks commands while it waits for an answer, and a
challenge hides the views that would give away the cause of its outage.
"""

from totemviz.tui.simulator.workspace_screen import WorkspaceScreen
from totemviz.views.names import CHALLENGE_PAGES, Page

FORWARD = 1
BACKWARD = -1


class Permissions:
    """Decides whether a command is allowed now, and tells the user if it isn't."""

    def __init__(self, screen: WorkspaceScreen) -> None:
        self._screen = screen
        self.workspace = screen.workspace

    def require(self, condition: object, objection: str) -> bool:
        """Return whether a condition for a command is true. If it isn't, show the objection."""
        if not condition:
            self.workspace.show_notice(objection)
        return bool(condition)

    def can_inspect(self) -> bool:
        """Return whether the user can inspect the cluster. If not, show why, as all `can_*` methods do."""
        has_nodes = self.require(self.workspace.state.nodes, "No nodes are known at this point.")
        advice = "This command would give away the cause. Read the logs instead."
        return has_nodes and self.require(not self._screen.hides_cause, advice)

    def can_show(self, page: Page) -> bool:
        would_reveal_cause = self._screen.hides_cause and page not in CHALLENGE_PAGES
        return not would_reveal_cause or self.can_inspect()

    def can_move(self, direction: int = FORWARD) -> bool:
        return self._is_allowed_by_lesson(direction)

    def _is_allowed_by_lesson(self, direction: int | None) -> bool:
        """Return whether a move in a direction, or a change to the cluster (None), is allowed. If not, show why."""
        if self.workspace.lesson is not None and (reason := self._screen.lessons.get_freeze_reason(direction)):
            self.workspace.show_notice(reason)
            return False
        return True

    def can_change(self) -> bool:
        is_simulation = self.require(
            self.workspace.session.can_intervene, "This is a recording, so it can't be changed."
        )
        return is_simulation and self._is_allowed_by_lesson(direction=None) and self.can_inspect()

    def can_leave_lesson_path(self) -> bool:
        advice = f"This isn't part of the lesson. To experiment, press {self.workspace.keymap.describe('lesson.free')}."
        return self.require(self.workspace.guiding_lesson is None, advice)

    def can_keep_chapters(self) -> bool:
        export = self.workspace.keymap.describe("export.slides")
        is_simulation = self.require(
            self.workspace.session.can_intervene, f"A recording has no chapters. To export its steps, press {export}."
        )
        advice = "A lesson has no chapters. To prepare a talk, open the sandbox from the start screen."
        return is_simulation and self.require(self.workspace.lesson is None, advice) and self.can_inspect()

    def can_present(self) -> bool:
        advice = (
            f"There are no chapters yet. Act, step, and then press {self.workspace.keymap.describe('chapter.keep')}."
        )
        return self.can_keep_chapters() and self.require(self._screen.has_talk, advice)
