"""The record of a learner's progress in a lesson, and how the lesson resumes from it, even after an edit."""

from collections.abc import Iterator, Mapping, Sequence
from difflib import SequenceMatcher, get_close_matches

import msgspec

from totemviz.activities.lessons.quiz import QuizAnswer
from totemviz.activities.lessons.runner import LessonRun, LessonRunSnapshot
from totemviz.activities.lessons.schema import Lesson
from totemviz.activities.lessons.task_solver import solve_steps_job
from totemviz.events.events import Event
from totemviz.jobs import Job
from totemviz.protocols.corosync.conf import ConfError
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario import Scenario, ScenarioError, switch_off, validate_scenario
from totemviz.sim.scenario_files import dump_scenario, parse_scenario


class ProgressRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """The saved progress of one lesson.

    Attributes:
        completed_steps: The number of completed steps.
        total_steps: The total number of steps.
        ever_finished: Whether the lesson was ever finished. This stays true when the lesson is restarted.
        predictions: The learner's predictions, by step index.
        completed_at: The ID of the event that completed each task, by step index.
        named_events: The event that met each named check, by check name.
        start_event_id: The ID of the event at which the lesson began.
        scenario: The run, as scenario TOML, or "" if the lesson is on a recording.
        position: The ID of the event at the cursor.
        times_finished: How many times the lesson was finished. This count selects the next variant, if any.
        step_titles: The titles of the steps, which identify them after an edit of the lesson.
        revision: The revision of the lesson that the saved run belongs to.
        fewest_moves: For a level of "Break the protocol," the length of the learner's shortest solution. Otherwise 0.
        is_spread: Whether `predictions` refer to the balanced order of the choices.
    """

    completed_steps: int
    total_steps: int
    ever_finished: bool = False
    predictions: dict[int, QuizAnswer] = {}
    completed_at: dict[int, int] = {}
    named_events: dict[str, Event] = {}
    start_event_id: int = -1
    scenario: str = ""
    position: int = -1
    times_finished: int = 0
    step_titles: tuple[str, ...] = ()
    revision: int = 1
    fewest_moves: int = 0
    is_spread: bool = False

    @property
    def finished(self) -> bool:
        """Whether the most recent attempt reached the end of the lesson."""
        return self.completed_steps >= self.total_steps


def _list_step_titles(lesson: Lesson) -> tuple[str, ...]:
    return tuple(step.title for step in lesson.steps)


def make_record(run: LessonRun, previous: ProgressRecord) -> ProgressRecord:
    """Build the progress record for a run. `previous` is the lesson's last saved record."""
    scenario, position = run.export_scenario()
    times_finished = previous.times_finished
    if run.finished and not previous.finished:
        times_finished += 1
    return ProgressRecord(
        completed_steps=run.index,
        total_steps=len(run.lesson.steps),
        ever_finished=run.finished or previous.ever_finished,
        predictions=dict(run.predictions),
        completed_at=dict(run.completed_at),
        named_events=dict(run.named_events),
        start_event_id=run.start_event_id,
        scenario=dump_scenario(scenario) if scenario is not None else "",
        position=position,
        times_finished=times_finished,
        step_titles=_list_step_titles(run.lesson),
        revision=run.lesson.revision,
        is_spread=True,
    )


def resume_run_job(lesson: Lesson, record: ProgressRecord) -> Job[tuple[LessonRun, bool]]:
    """Return a job that opens a lesson at the record's step, or else at the nearest earlier step that still exists.

    If the saved run no longer fits the lesson, the earlier steps are solved in a new run, which gets the learner's
    predictions.

    Returns:
        The run, and whether it is at the record's step.
    """
    new_indexes = match_steps(
        record.step_titles, _list_step_titles(lesson), is_revised=record.revision != lesson.revision
    )
    record = _renumber_predictions(lesson, record, new_indexes)
    if run := _restore_run(lesson, record):
        return run, True
    nearest = max((index for index in new_indexes if index <= record.completed_steps), default=-1)
    run = yield from _play_until(lesson, new_indexes.get(nearest, 0))
    run.restore_predictions(dict(_iter_valid_predictions(lesson, record, new_indexes)))
    return run, run.index >= new_indexes.get(record.completed_steps, len(lesson.steps))


def _renumber_predictions(lesson: Lesson, record: ProgressRecord, new_indexes: Mapping[int, int]) -> ProgressRecord:
    """Return a record whose predictions are the same choices, numbered as in `lesson`."""
    if record.is_spread:
        return record
    as_saved = lesson.with_shuffled_choices(record.times_finished - record.finished, is_spread=False)
    predictions = dict(record.predictions)
    for old_index, new_index in new_indexes.items():
        saved, current = as_saved.steps[new_index].predict, lesson.steps[new_index].predict
        answer = predictions.get(old_index)
        if saved and current and saved.is_multiple_choice and isinstance(answer, int) and saved.is_valid_answer(answer):
            predictions[old_index] = current.choices.index(saved.choices[answer])
    return msgspec.structs.replace(record, predictions=predictions)


def match_steps(old_titles: Sequence[str], new_titles: Sequence[str], *, is_revised: bool) -> dict[int, int]:
    """Return a map from old to new indexes for the steps that remain after a lesson is edited.

    If several adjacent steps have new titles, they count as the same steps unless the lesson has a new revision.
    """
    new_indexes = {}
    for _, old_start, old_end, new_start, new_end in SequenceMatcher(None, old_titles, new_titles).get_opcodes():
        added_titles = [title for title in new_titles[new_start:new_end] if title not in old_titles]
        has_same_count = len(added_titles) == old_end - old_start == new_end - new_start
        is_retitled = has_same_count and (len(added_titles) == 1 or not is_revised)
        for index, title in enumerate(old_titles[old_start:old_end], old_start):
            same_place = new_start + index - old_start
            if same_place < new_end and new_titles[same_place] == title:
                new_indexes[index] = same_place
            elif title in new_titles and old_titles.count(title) == 1:  # The step has moved.
                new_indexes[index] = new_titles.index(title)
            elif is_retitled:
                new_indexes[index] = same_place
            elif similar := get_close_matches(title, added_titles, n=1, cutoff=0.8):
                new_indexes[index] = new_titles.index(similar[0], new_start)
    return new_indexes


def _play_until(lesson: Lesson, index: int) -> Job[LessonRun]:
    """Return a job that solves the steps before `index`, or opens the first step whose solution doesn't work."""
    run = LessonRun.open(lesson)
    if (yield from solve_steps_job(run, index)):
        return run
    return (yield from _play_until(lesson, run.index))  # Start again, because the failed solution changed the cluster.


def _iter_valid_predictions(
    lesson: Lesson, record: ProgressRecord, new_indexes: Mapping[int, int]
) -> Iterator[tuple[int, QuizAnswer]]:
    """Yield the new step index and the answer for each saved prediction that still fits its question."""
    for old_index, new_index in new_indexes.items():
        question = lesson.steps[new_index].predict
        answer = record.predictions.get(old_index)
        if question is not None and answer is not None and question.is_valid_answer(answer):
            yield new_index, answer


def _has_valid_predictions(lesson: Lesson, record: ProgressRecord) -> bool:
    """Return whether a record has a valid prediction for each step so far. Only the current one can be missing."""
    for index, step in enumerate(lesson.steps[: record.completed_steps + 1]):
        if step.predict is None:
            continue
        answer = record.predictions.get(index)
        is_current_step = index == record.completed_steps
        is_valid = is_current_step if answer is None else step.predict.is_valid_answer(answer)
        if not is_valid:
            return False
    return True


def _restore_run(lesson: Lesson, record: ProgressRecord) -> LessonRun | None:
    """Rebuild a run from its record, or return None if the record no longer fits the lesson or the simulator."""
    reached_count = record.completed_steps + 1
    has_same_steps = record.step_titles[:reached_count] == _list_step_titles(lesson)[:reached_count]
    if not has_same_steps or record.revision != lesson.revision or not _has_valid_predictions(lesson, record):
        return None
    recording_name = lesson.get_recording_name(record.completed_steps)
    source: Scenario | str
    if recording_name and not record.scenario:
        source = recording_name
    else:
        try:
            source = parse_scenario(record.scenario, lesson.name, is_saved=True)
            validate_scenario(source, lesson.conf, lesson.name)
        except ScenarioError, ConfError:
            return None
        # A run from an earlier version has old bugs, which the lesson's text doesn't describe.
        if old_bugs := source.old_bugs - lesson.scenario.old_bugs:
            source, _ = switch_off(source, lesson.conf, old_bugs)
        as_authored = msgspec.structs.replace(
            source, interventions=lesson.scenario.interventions, host_model=lesson.scenario.host_model
        )
        if as_authored != lesson.scenario:
            return None
    progress = LessonRunSnapshot(
        record.completed_steps, record.predictions, record.completed_at, record.named_events, record.start_event_id
    )
    run = LessonRun.restore(lesson, source, record.position, progress)
    return None if _has_stale_event_ids(run) else run


def _has_stale_event_ids(run: LessonRun) -> bool:
    """Return whether the saved IDs of a restored run belong to other events, because the simulator has changed."""
    if not isinstance(run.session, Simulation):
        return False
    timeline = run.session.timeline
    return run.session.world.has_diverged or any(
        event.id < len(timeline) and timeline[event.id].time_ns != event.time_ns for event in run.named_events.values()
    )
