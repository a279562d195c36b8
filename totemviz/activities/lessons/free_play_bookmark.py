"""A bookmark of the learner's place in a simulation, to which a lesson returns after free play.

In free play, the lesson is suspended, and the learner can experiment. A branch is one of a simulation's alternative
histories. Changing the past creates a new branch.
"""

from typing import NamedTuple

from totemviz.jobs import run_job
from totemviz.session.branches import Branch
from totemviz.session.simulation import Simulation

LESSON_BRANCH_NAME = "the lesson"


class Bookmark(NamedTuple):
    """A saved cursor position in a simulation. Create it with `at_cursor`, and return to it with `restore`.

    Attributes:
        branch: The branch that was current.
        position: The ID of the event at the cursor.
        time_ns: The simulated time at the cursor, which can be later than that event.
        event_count: The number of events that the branch had.
    """

    branch: Branch
    position: int
    time_ns: int
    event_count: int

    @classmethod
    def at_cursor(cls, session: Simulation) -> Bookmark:
        """Return a bookmark of the current branch and cursor of `session`."""
        return cls(session.branch_tree.current, session.cursor.position, session.cursor_time_ns, len(session.timeline))

    def restore(self, session: Simulation) -> None:
        """Return `session` to this place, or do nothing if the branch has been deleted.

        If the branch has grown since, its new events are kept, and the session continues on a new branch without them.
        """
        if self.branch not in session.branch_tree.branches:
            return
        session.switch_branch(self.branch)
        has_grown = len(session.timeline) > self.event_count
        if has_grown:
            session.cursor.move_to(self.event_count - 1)
            run_job(session.fork_job(LESSON_BRANCH_NAME))
        session.seek(self.position, self.time_ns)
