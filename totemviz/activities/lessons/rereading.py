"""The earlier pages of a lesson, which the learner can reread with the cluster in its earlier state."""

from typing import NamedTuple

from totemviz.activities.lessons.lesson_state import LessonState
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.task_tracker import TaskTracker
from totemviz.model.steps.step import Moment
from totemviz.session.branches import Branch
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation


class LessonPage(NamedTuple):
    """The introduction or the explanation of the step with the zero-based index `step_index`.

    Pages sort in the order in which the lesson shows them.
    """

    step_index: int
    is_explanation: bool


class _PageState(NamedTuple):
    """The state that is needed to show a page again. The fields correspond to the attributes of `LessonState`."""

    step_index: int
    session: Session
    branch: Branch | None
    moment: Moment
    completed_at: dict[int, int]
    pause_event_id: int
    phase: Phase = Phase.EXPLAIN
    tracker: TaskTracker | None = None


class PageHistory:
    """The pages that one attempt at a lesson has reached. Get it from `LessonRun.pages`.

    Attributes:
        shown: The earlier page that the learner is rereading, or None.
    """

    def __init__(self, run: LessonState) -> None:
        self.shown: LessonPage | None = None
        self._run = run
        self._states: dict[LessonPage, _PageState] = {}
        self._state_before_rereading: _PageState | None = None

    def remember_step(self, index: int) -> None:
        """Record where a step's task began and ended in the current session, so that the step can be reread."""
        run = self._run
        step = run.lesson.steps[index]
        if step.live:  # A live task doesn't run in the session, so there is no moment to return to.
            return
        start_id = run.find_task_start_id(index)
        end_id = run.completed_at.get(index, start_id)
        introduction = _PageState(
            step_index=index,
            session=run.session,
            branch=run.session.branch,
            moment=Moment(time_ns=0, event_id=start_id),  # Seeking replaces the 0 with the time of the event.
            completed_at=dict(run.completed_at),
            pause_event_id=end_id,
        )
        self._states[LessonPage(index, is_explanation=False)] = introduction
        if step.why:
            explanation = introduction._replace(moment=Moment(time_ns=0, event_id=end_id))
            self._states[LessonPage(index, is_explanation=True)] = explanation

    def list_earlier(self) -> list[LessonPage]:
        """Return the pages that the learner can reread, in order.

        In a resumed lesson, the pages begin at the last step that switched sessions or rewound, because earlier runs
        aren't saved. Steps that don't run in the simulator (see `live_tasks`) can't be reread.
        """
        state = self._get_current_state()
        current_page = LessonPage(state.step_index, is_explanation=state.phase is Phase.EXPLAIN)
        return sorted(page for page in self._states if page < current_page)

    def show(self, page: LessonPage | None) -> None:
        """Show an earlier page, or return to the current step if `page` is None. No answer or progress is lost."""
        current_state = self._get_current_state()
        self.shown = page
        if page is None:
            self._state_before_rereading = None
            self._restore(current_state)
        else:
            self._state_before_rereading = current_state
            self._restore(self._states[page])

    def _get_current_state(self) -> _PageState:
        """Return the state of the current step, even while the learner is rereading an earlier page."""
        if self._state_before_rereading is not None:
            return self._state_before_rereading
        run = self._run
        return _PageState(
            step_index=run.index,
            session=run.session,
            branch=run.session.branch,
            moment=run.session.moment,
            completed_at=run.completed_at,
            pause_event_id=run.pause_event_id,
            phase=run.phase,
            tracker=run.tracker,
        )

    def _restore(self, state: _PageState) -> None:
        run = self._run
        run.index = state.step_index
        run.session = state.session
        run.completed_at = state.completed_at
        run.pause_event_id = state.pause_event_id
        run.phase = state.phase
        run.tracker = state.tracker
        if isinstance(run.session, Simulation) and state.branch in run.session.branches:
            run.session.switch_branch(state.branch)
        run.session.seek(state.moment.event_id, state.moment.time_ns)
