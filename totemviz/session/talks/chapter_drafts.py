"""Finds the steps that a new chapter can consist of."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import chain, islice, pairwise
from typing import NamedTuple

from totemviz.events.events import Intervened
from totemviz.jobs import Job
from totemviz.model.narration.cause_text import describe_faults
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.periods import list_roots
from totemviz.model.steps.sizes import StepSize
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
    """A chapter that the user can keep.

    Attributes:
        chapter: The chapter, without a title.
        inherited_faults: A clause about the earlier faults that are still in effect at its start, or "".
        is_cut_short: Whether the chapter ends before the cursor, because it has reached `MAX_CHAPTER_STEPS`.
        repeats_steps: Whether the chapter begins before the end of the previous chapter.
    """

    chapter: Chapter
    inherited_faults: str
    is_cut_short: bool
    repeats_steps: bool


def list_drafts_job(session: Simulation, look: Look) -> Job[list[Draft]]:
    """Return a job that lists the chapters that could lead to the cursor, without duplicates.

    The first one has every step since the previous chapter or the clean start. The next ones begin at each later
    action, followed by one that has only the cursor's step. If the previous chapter ends inside the latest experiment,
    the last one has that whole experiment.

    Yields:
        0.0 periodically. The work happens only while the job is iterated.
    """
    end = session.moment
    idle_steps = _list_idle_steps(session)
    previous_end = _find_previous_end(session)
    starts = _list_starts(session, previous_end, idle_steps)

    excerpt = BranchExcerpt(session.branch, min(starts), end)
    excerpt.script_end_ns = session.script_end_ns
    if end.time_ns <= session.demo_end_ns:
        excerpt.demo_end_ns = session.demo_end_ns
    faults: dict[Moment, str] = {}
    steps = {end}
    for start, stop in pairwise([*sorted(starts), end]):
        excerpt.seek_exactly(start)
        faults[start] = _describe_ongoing_faults(excerpt)
        steps.update((yield from _list_steps_job(excerpt, look, stop)))
    for moment in idle_steps if look.step_size is StepSize.STEP else ():  # The other sizes never skip an idle ring.
        excerpt.seek_exactly(moment)
        if Stepper(excerpt, look.layers).step is not None:  # The user might have seen it in another picture.
            steps.add(moment)
        yield 0.0

    drafts: dict[Moment, Draft] = {}
    for start in starts:
        moments = sorted(moment for moment in steps if moment > start) or [end]
        kept = moments[:MAX_CHAPTER_STEPS]
        ends_demo = kept[-1].time_ns == session.demo_end_ns
        chapter = Chapter("", session.branch, look, tuple(map(KeptStep, kept)), ends_demo=ends_demo)
        repeats_steps = previous_end is not None and start < previous_end
        drafts.setdefault(kept[0], Draft(chapter, faults[start], kept != moments, repeats_steps))
    return list(drafts.values())


def _list_starts(session: Simulation, previous_end: Moment | None, idle_steps: list[Moment]) -> list[Moment]:
    """Return the moment before the first step of each draft, in the order of the drafts and without duplicates."""
    end = session.moment
    applied = (action for action in session.world.applied if not action.with_previous)
    actions = [Moment(int(action.at), action.after_event) for action in applied if action.after_event < end.event_id]
    before_idle_steps = [moment._replace(event_id=moment.event_id - 1) for moment in idle_steps[:1]]
    state = session.cursor.state
    experiment = state.experiment or next(reversed(state.ended_experiments), None)
    before_experiment = [] if experiment is None else [Moment(experiment.start_ns, experiment.start_id - 1)]
    first = previous_end or min([*actions, *before_idle_steps, *before_experiment], default=end)
    later = [start for start in actions if start > first]
    earlier = [start for start in before_experiment if start < first]
    return list(dict.fromkeys([first, *later, end, *earlier]))


def _list_steps_job(excerpt: Session, look: Look, stop: Moment) -> Job[list[Moment]]:
    """Return a job that lists the steps after the cursor up to `stop`, but no more than a chapter can have.

    Like playback, it skips the visits of an idle ring.
    """
    stepper = Stepper(excerpt, look.layers, look.step_size, skips_idle_ring=True)
    moments: list[Moment] = []
    while excerpt.moment < stop and len(moments) < MAX_CHAPTER_STEPS:
        result = yield from stepper.forward_job(stop.time_ns)
        if result not in (MoveResult.STEP, MoveResult.OUTCOME) or excerpt.moment > stop:
            break
        moments.append(excerpt.moment)
    return moments


def _list_idle_steps(session: Simulation) -> list[Moment]:
    """Return the steps of an idle ring that the user has gone through on the way to the cursor, in time order."""
    on_branches = (_iter_passed(session, branch, branch.idle_steps) for branch in session.branches)
    return sorted(set(chain.from_iterable(on_branches)))


def _find_previous_end(session: Simulation) -> Moment | None:
    """Return the latest step on the way to the cursor that a chapter already has, or None."""
    kept: list[Moment] = []
    for chapter in session.talk.chapters:
        assert chapter.branch is not None
        kept += _iter_passed(session, chapter.branch, (step.moment for step in chapter.steps))
    return max(kept, default=None)


def _iter_passed(session: Simulation, branch: Branch, moments: Iterable[Moment]) -> Iterator[Moment]:
    """Yield those of a branch's moments that the current branch also passes through, up to the cursor."""
    last_shared_id = session.branch.find_last_shared_id(branch)
    for moment in moments:
        if moment <= session.moment and moment.event_id <= last_shared_id:
            # A moment can lie between two events, where only one of the branches has an action.
            is_before_next_event = session.timeline.position_at(moment.time_ns - 1) <= moment.event_id
            if is_before_next_event:
                yield moment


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
