"""Shows the steps of a chapter, in the same way for the screen and for the slides.

A chapter is shown through a *viewer*, which is a read-only session whose timeline ends with the chapter. Nothing that
happens later on the branch can therefore change a picture or a headline, or give away how the story continues.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from totemviz.events.events import Intervened
from totemviz.model.steps.layers import Layer
from totemviz.model.steps.step import Moment, Step
from totemviz.session.branches import Branch
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.session.talk import Chapter
from totemviz.session.trips import Trips


class BranchExcerpt(Session):
    """A session with the events of a branch up to the moment `end`. Its cursor begins at the moment `start`."""

    def __init__(self, branch: Branch, start: Moment, end: Moment) -> None:
        # A step looks ahead at the rest of its instant, which the simulation might not have reached yet.
        branch.world.run_until(end.time_ns)
        instant_end = branch.timeline.position_at(end.time_ns) + 1
        rest = branch.timeline.iter_range(end.event_id + 1, instant_end)
        event_count = next((event.id for event in rest if isinstance(event.body, Intervened)), instant_end)
        super().__init__(branch.timeline.fork(event_count))
        self._end_ns = end.time_ns
        self.cursor = branch.cursor.fork(self.timeline, end.event_id)  # This inherits the checkpoints up to the end.
        self.seek_exactly(start)

    @property
    def now_ns(self) -> int:
        return self._end_ns


class _SlideTrips(Trips):
    """Reports the time since the previous slide, regardless of how the cursor has reached a step."""

    def __init__(self, waited_ns: int) -> None:
        super().__init__(tuple)
        self._waited_ns = waited_ns

    def annotate(self, step: Step, layers: frozenset[Layer]) -> Step:
        return replace(step, waited_ns=self._waited_ns, is_slide=True)


def create_viewer(session: Session, chapter: Chapter) -> Session:
    """Return a viewer for a chapter of `session`. Keep it for all steps of the chapter, because it has caches."""
    if chapter.branch is None:
        viewer = session.create_viewer()
        viewer.demo_end_ns = session.demo_end_ns
        return viewer
    end = chapter.steps[-1].moment
    viewer = BranchExcerpt(chapter.branch, chapter.steps[0].moment, end)
    if chapter.ends_demo:
        viewer.demo_end_ns = end.time_ns
    return viewer


def show_step(viewer: Session, chapter: Chapter, index: int) -> Stepper:
    """Move a chapter's viewer to one of its steps, and return a stepper that has the `step` and the `headline`."""
    moment = chapter.steps[index].moment
    previous_index = max((earlier for earlier in chapter.slide_indexes if earlier < index), default=index)
    viewer.shows_slides = True
    viewer.trips = _SlideTrips(moment.time_ns - chapter.steps[previous_index].moment.time_ns)
    stepper = Stepper(viewer, chapter.look.layers)
    viewer.seek_exactly(moment)
    return stepper


def go_to_step(session: Simulation, chapter: Chapter, index: int) -> None:
    """Move the simulation itself to a step of a chapter, so that the user can act there."""
    assert chapter.branch is not None
    session.switch_branch(chapter.branch)
    session.seek_exactly(chapter.steps[index].moment)
    session.branch_tree.previous = None  # Another chapter's branch is no alternative to compare this one with.


@contextmanager
def borrow_cursor(session: Simulation) -> Iterator[None]:
    """Return a context manager whose block can move the cursor without breakpoints. The cursor then returns."""
    branch = session.branch
    previous_branch = session.branch_tree.previous
    moment = session.moment
    breakpoints = session.breakpoints
    session.breakpoints = {}
    try:
        yield
    finally:
        session.breakpoints = breakpoints
        session.switch_branch(branch)
        session.branch_tree.previous = previous_branch
        session.seek_exactly(moment)
