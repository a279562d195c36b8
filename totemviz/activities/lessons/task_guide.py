"""Guidance for a lesson's task: the checklist, the hints, and the expected actions.

The learner performs an intervention by pressing the key of a command.
"""

from collections.abc import Sequence
from itertools import takewhile
from typing import NamedTuple

from totemviz.activities.lessons.hints import list_hints
from totemviz.activities.lessons.learner_actions import (
    TIMED_COMMANDS,
    LessonAction,
    StepForwardAction,
    WaitAction,
    get_command_id,
)
from totemviz.activities.lessons.lesson_state import LessonState
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.placeholders import format_key_placeholder
from totemviz.events.events import Event
from totemviz.sim.interventions import AnyIntervention, Intervention


class ChecklistItem(NamedTuple):
    """A subtask or the main task of a step. It asks for an action by mentioning a key, as in "Press {key:write}"."""

    text: str
    is_done: bool = False


class TaskGuide:
    """The guidance for the current step of one attempt at a lesson. Get it from `LessonRun.guide`.

    Attributes:
        hints_shown: The number of hints that the learner has requested in the current step.
    """

    def __init__(self, run: LessonState) -> None:
        self.hints_shown = 0
        self._run = run

    # Progress and mistakes

    @property
    def checklist(self) -> tuple[ChecklistItem, ...]:
        """The subtasks, followed by the main task, which is never marked as done. A finished lesson has no items."""
        run = self._run
        step = run.step
        if step is None:
            return ()
        live_subtask = step.live.subtask if step.live else ""  # A live step doesn't run in the simulator.
        if run.live is not None and live_subtask:
            subtasks = [ChecklistItem(live_subtask, run.live.is_subtask_done)]
        elif run.tracker is None:
            subtasks = [ChecklistItem(check.task) for check in step.check if check.task]
        else:
            results = zip(step.check, run.tracker.list_check_results(run.session), strict=True)
            subtasks = [ChecklistItem(check.task, is_met) for check, is_met in results if check.task]
        return (*subtasks, ChecklistItem(step.task))

    @property
    def subtask_events(self) -> list[Event]:
        """The events that completed the subtasks."""
        tracker = self._run.tracker
        return [] if tracker is None else tracker.subtask_events

    @property
    def has_failed(self) -> bool:
        """Whether the learner made a mistake that must be undone before the task can be completed."""
        tracker = self._run.tracker
        return tracker is not None and tracker.failed_at is not None

    @property
    def near_miss_text(self) -> str:
        """The feedback on a mistake that the learner made in the task, or "" if there is none.

        In the simulator, only the mistakes that the step anticipates in its `near` list are recognized.
        """
        run = self._run
        if run.phase is not Phase.TASK or run.finished:
            return ""
        if run.live is not None:
            return run.live.feedback
        if run.tracker is None or run.tracker.near_miss is None:
            return ""
        return run.tracker.near_miss.format_feedback(run.named_events, run.session.timeline.start.timeouts_ms)

    # Hints

    @property
    def hints(self) -> tuple[str, ...]:
        """The hints that have been revealed, with the most specific hint last."""
        return tuple(hint for hint in self._list_all_hints()[: self.hints_shown] if hint)

    def reveal_hint(self) -> bool:
        """Add the next hint to `hints` and return True, or return False if all hints are already shown."""
        for hint in self._list_all_hints()[self.hints_shown :]:
            self.hints_shown += 1
            if hint:  # A hint is empty if the learner has already done what it suggests.
                return True
        return False

    def _list_all_hints(self) -> tuple[str, ...]:
        step = self._run.step
        return () if step is None else list_hints(step, self._list_performed())

    # The solution

    @property
    def remaining_solution(self) -> tuple[LessonAction, ...]:
        """The actions in the step's solution that the learner hasn't yet performed correctly."""
        step = self._run.step
        remaining = () if step is None else step.solution
        for performed in self._list_performed():
            expected = next((action for action in remaining if isinstance(action, Intervention)), None)
            if type(expected) is type(performed) and expected.arguments == performed.arguments:
                remaining = remaining[remaining.index(expected) + 1 :]
        return remaining

    @property
    def needs_only_time(self) -> bool:
        """Whether the open task requires only that the learner let the simulation or recording run."""
        if self._run.tracker is None or self.has_failed:
            return False
        return all(isinstance(action, WaitAction | StepForwardAction) for action in self.remaining_solution)

    def _list_performed(self) -> list[Intervention]:
        """Return the interventions that count toward the task. After a near miss, the list is empty.

        An undo can return to a branch whose interventions haven't been reached yet. Those interventions don't count
        either.
        """
        run = self._run
        if self.near_miss_text:
            return []
        reached_id = run.session.cursor.position
        if run.tracker is not None:
            reached_id = max(reached_id, run.tracker.last_seen_id)
        return [action for action in run.list_task_interventions() if action.after_event < reached_id]

    # The commands that the checklist asks for

    def find_requested_interventions(self, command_id: str) -> list[AnyIntervention]:
        """Return the interventions that a command performs for the first open item, or [] if the item doesn't use it.

        The first item that mentions the command's key gets the solution's first group of such interventions, and so on.
        """
        step = self._run.step
        if step is None:
            return []
        key = format_key_placeholder(command_id)
        checklist = self.checklist
        finished = list(takewhile(lambda item: item.is_done, checklist))
        first_open = checklist[len(finished)]
        if key not in first_open.text:
            return []
        groups = _group_interventions(step.solution, command_id)
        used_count = sum(key in item.text for item in finished)
        return groups[used_count] if used_count < len(groups) else []

    def is_too_early_for(self, command_id: str) -> bool:
        """Return whether a later item, but not the first open item, asks for a command that the solution uses."""
        step = self._run.step
        if step is None or command_id not in map(get_command_id, step.solution):
            return False
        key = format_key_placeholder(command_id)
        first_open, *later = (item for item in self.checklist if not item.is_done)
        return key not in first_open.text and any(key in item.text for item in later)

    # Interventions that must happen at a particular moment

    @property
    def awaited_intervention(self) -> AnyIntervention | None:
        """The intervention that the learner must perform before the simulation can continue, or None."""
        run = self._run
        if run.tracker is None or not run.tracker.has_timed_task or run.in_free_play:
            return None
        assert run.step is not None
        awaits_fault = run.step.waits_for_fault and not self.subtask_events
        command_ids = ("fault",) if awaits_fault else TIMED_COMMANDS
        for command_id in command_ids:
            if requested := self.find_requested_interventions(command_id):
                return requested[0]
        return None

    @property
    def is_awaiting_intervention(self) -> bool:
        """Whether the simulation is paused until the learner performs `awaited_intervention`."""
        awaited = self.awaited_intervention
        if awaited is None:
            return False
        session = self._run.session
        start_id = self._subtask_start_id
        last_action = session.cursor.state.last_intervention
        if last_action is not None and last_action.id > start_id:
            needs_time_to_take_effect = awaited.settle_ns > 0
            if needs_time_to_take_effect:
                return session.cursor_time_ns > last_action.time_ns + awaited.settle_ns
        return session.cursor.position >= start_id

    def seek_for_intervention(self) -> None:
        """Move the cursor forward to the start of the open task, if the learner has stepped back further than that.

        An earlier intervention wouldn't count toward the task. If the task asks for an intervention at a particular
        moment, the cursor moves to that moment. This does nothing unless a task is open.
        """
        run = self._run
        if run.in_free_play or run.phase is not Phase.TASK or run.finished:
            return
        is_timed = self.awaited_intervention is not None and not self.has_failed
        run.seek_forward_to(self._subtask_start_id if is_timed else run.task_start_id)

    @property
    def _subtask_start_id(self) -> int:
        """The ID of the event that completed the latest subtask, or `task_start_id` if no subtask is complete."""
        return max((event.id for event in self.subtask_events), default=self._run.task_start_id)


def _group_interventions(solution: Sequence[LessonAction], command_id: str) -> list[list[AnyIntervention]]:
    """Return the interventions that each use of a command performs.

    One use performs all consecutive interventions of the same type, unless the command is one of `TIMED_COMMANDS`.
    """
    groups: list[list[AnyIntervention]] = []
    previous: object = None
    for action in solution:
        if isinstance(action, Intervention) and get_command_id(action) == command_id:
            if type(action) is type(previous) and command_id not in TIMED_COMMANDS:
                groups[-1].append(action)
            else:
                groups.append([action])
        previous = action
    return groups
