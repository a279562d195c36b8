"""Finds the steps that a new chapter can consist of."""

from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from totemviz.events.events import Intervened
from totemviz.jobs import Job
from totemviz.model.narration.cause_text import describe_faults
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.periods import list_roots
from totemviz.model.steps.step import Moment
from totemviz.session.branches import Branch
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.session.talk import Chapter, KeptStep, Look
from totemviz.session.talks.chapter_viewer import BranchExcerpt, borrow_cursor
from totemviz.sim.scenario_limits import MAX_CHAPTER_STEPS, MAX_TITLE_CHARS

_STAGES_PER_VISIT = 4


class Draft(NamedTuple):
    """A chapter without a title, and a clause about the earlier faults that are still in effect at its start, or ""."""

    chapter: Chapter
    inherited_faults: str


def list_drafts_job(session: Simulation, look: Look) -> Job[list[Draft]]:
    """Return a job that lists the chapters that could end at the cursor, with the most likely one first.

    These are the new steps since the previous chapter, all steps of the experiment, and only the last step. A chapter
    that would be too long or a duplicate is left out.

    Yields:
        0.0 periodically. The work happens only while the job is iterated.
    """
    state = session.cursor.state
    experiment = state.experiment or next(reversed(state.ended_experiments), None)
    starts = [] if experiment is None else [Moment(experiment.start_ns, experiment.start_id - 1)]
    previous_end = _find_previous_end(session)
    if previous_end is not None and all(previous_end > start for start in starts):
        starts.insert(0, previous_end)

    drafts: dict[int, Draft] = {}
    for start in starts:
        draft = yield from _draft_job(session, look, start)
        if len(draft.chapter.steps) <= MAX_CHAPTER_STEPS:
            drafts.setdefault(len(draft.chapter.steps), draft)
    drafts.setdefault(1, (yield from _draft_job(session, look, session.moment)))
    return list(drafts.values())


def _find_previous_end(session: Simulation) -> Moment | None:
    """Return the latest end of a chapter up to the cursor, or None. A branch shares the beginning of its parent."""
    ends: list[Moment] = []
    branch: Branch | None = session.branch
    last_shared_id = session.cursor.position
    while branch is not None:
        own_ends = (chapter.steps[-1].moment for chapter in session.talk.chapters if chapter.branch is branch)
        ends += (end for end in own_ends if end <= session.moment and end.event_id <= last_shared_id)
        last_shared_id = min(last_shared_id, branch.forked_at)
        branch = branch.parent
    return max(ends, default=None)


def _draft_job(session: Simulation, look: Look, start: Moment) -> Job[Draft]:
    """Return a job that drafts a chapter from the step after `start` to the cursor. It gives up if that is too long."""
    end = session.moment
    excerpt = BranchExcerpt(session.branch, start, end)
    excerpt.script_end_ns = session.script_end_ns
    if end.time_ns <= session.demo_end_ns:
        excerpt.demo_end_ns = session.demo_end_ns
    inherited_faults = _describe_ongoing_faults(excerpt)

    stepper = Stepper(excerpt, look.layers, look.step_size)
    steps: list[KeptStep] = []
    while excerpt.moment < end and len(steps) < MAX_CHAPTER_STEPS:
        result = yield from stepper.forward_job(end.time_ns)
        if result not in (MoveResult.STEP, MoveResult.OUTCOME) or excerpt.moment >= end:
            break
        steps.append(KeptStep(excerpt.moment))
    ends_demo = end.time_ns == session.demo_end_ns
    return Draft(Chapter("", session.branch, look, (*steps, KeptStep(end)), ends_demo=ends_demo), inherited_faults)


def _describe_ongoing_faults(session: Session) -> str:
    """Return a clause about the injected faults whose effects last up to the cursor, or ""."""
    state = session.cursor.state
    effects = [span for span in state.spans.list_current() if not span.is_neutral]
    faults = [root for root in list_roots(state.spans, effects) if root.is_injected]
    return describe_faults(faults, Phraser.with_labels(state, session.cursor_time_ns), ()) if faults else ""


def summarize_run_job(session: Session, look: Look) -> Job[Chapter]:
    """Return a job that makes one chapter of a session that has none. The session's cursor doesn't move.

    For a recording, the chapter leads from where the recording opens to its outcome. For a simulation, it leads from
    the first action to the last outcome, or else once around the ring. If there are too many steps, the chapter ends
    one step above `MAX_CHAPTER_STEPS`.

    Yields:
        0.0 periodically. The work happens only while the job is iterated.
    """
    if isinstance(session, Simulation):
        with borrow_cursor(session):
            moments = yield from _play_simulation_job(session, look)
    else:
        moments = yield from _play_recording_job(session, look)
    run = session.timeline.start
    is_named_after_files = session.cursor.state.is_recorded and not session.example_name
    title = "A recording of a real cluster" if is_named_after_files else run.title or "A simulated run"
    ends_demo = moments[-1].time_ns == session.demo_end_ns
    steps = tuple(map(KeptStep, moments))
    return Chapter(title[:MAX_TITLE_CHARS], session.branch, look, steps, ends_demo=ends_demo)


def _play_simulation_job(session: Simulation, look: Look) -> Job[list[Moment]]:
    stepper = Stepper(session, look.layers)
    if not session.to_scenario().interventions:
        start = session.moment
        lap = islice(stepper.iter_steps(), _STAGES_PER_VISIT * len(session.conf.nodes))
        return [start, *(step.moment for step in lap)]
    if applied := session.world.applied:
        session.seek_exactly(Moment(int(applied[0].at), applied[0].after_event))

    stepper = replace(stepper, skips_idle_ring=True, is_endless=True)
    last_action_ns = max(action.at for action in session.to_scenario().interventions)
    moments: list[Moment] = []
    while len(moments) <= MAX_CHAPTER_STEPS:
        has_all_actions = session.cursor_time_ns >= last_action_ns and bool(moments)
        if has_all_actions and stepper.is_between_experiments:
            break
        result = yield from replace(stepper, is_endless=not has_all_actions).forward_job()
        if result in (MoveResult.IDLE, MoveResult.PAUSE):
            break
        moments.append(session.moment)
    return moments or [session.moment]


def _play_recording_job(session: Session, look: Look) -> Job[list[Moment]]:
    while session.is_growing:
        session.grow()
        yield 0.0
    viewer = session.create_viewer()
    viewer.demo_end_ns = session.demo_end_ns
    viewer.seek(max(0, session.timeline.position_at(session.opening_ns - 1)), 0)
    is_saved_simulation = not viewer.cursor.state.is_recorded
    if is_saved_simulation and (
        action_id := viewer.cursor.find_event(lambda event: isinstance(event.body, Intervened))
    ):
        viewer.cursor.move_to(action_id - 1)
    stepper = Stepper(viewer, look.layers, skips_idle_ring=is_saved_simulation)
    moments: list[Moment] = []
    result = MoveResult.STEP
    while result is not MoveResult.END and len(moments) <= MAX_CHAPTER_STEPS:
        result = yield from stepper.forward_job()
        moments.append(viewer.moment)
    return moments
