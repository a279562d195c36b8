"""Repeats a close call with other timing and other levels of the write-ahead log, and concludes from all of its runs.

`totemviz.model.outcomes.close_calls` has the rules, and `variations` has the sequence of the repeats.
"""

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.errors import SimulationLimitError
from totemviz.jobs import Job, scale_progress
from totemviz.model.outcomes.close_calls import MAX_RUNS, find_second_run, is_worse, judge_runs, needs_repeat
from totemviz.model.outcomes.outcome import Outcome
from totemviz.model.outcomes.verdict_text import describe_observation, describe_verdict
from totemviz.model.state.queries.settling import has_settled
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.runs.outcome import measure_outcome
from totemviz.session.runs.trials import measure_scenario_job
from totemviz.session.runs.variations import choose_variation
from totemviz.session.runs.wal_levels import format_fills
from totemviz.session.settling import find_faults_end_ns, has_recovered
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario import DEFAULT_STOP_AFTER, Scenario
from totemviz.units import Duration


class Question(NamedTuple):
    """A what-if question.

    Attributes:
        scenario: The first run. If it has a stop time, the repeats stop there too, apart from their shift.
        since_ns: The time from which the outcomes count. In the simulator, this excludes the earlier experiments.
    """

    scenario: Scenario
    conf: CorosyncConf
    since_ns: int = 0


def extract_question(session: Simulation, since_ns: int = 0) -> Question:
    """Return the question that a simulation has answered up to its cursor."""
    now_ns = session.cursor_time_ns
    scenario = session.scenario
    actions = tuple(action for action in session.world.applied if action.after_event < session.cursor.position)
    is_at_stop_time = not actions or (scenario.has_stop_time and now_ns == scenario.stop_after)
    is_over = has_settled(session.cursor.state, find_faults_end_ns(actions), now_ns)
    stop_after = DEFAULT_STOP_AFTER if is_over and not is_at_stop_time else Duration(now_ns)
    scenario = replace(scenario, interventions=actions, stop_after=stop_after, session=None)
    return Question(scenario.without_positions(), session.conf, since_ns)


def repeat_close_call_job(question: Question, outcomes: Sequence[Outcome]) -> Job[list[Outcome]]:
    """Return a job that makes the repeats that a close call still needs, and returns the outcomes of all runs.

    The job ends at once if the first run isn't a close call. If a repeat is too long to simulate, the job ends early,
    and the verdict says that it is incomplete.

    Args:
        question: The question that the runs answer.
        outcomes: The outcomes of the repetitions so far, beginning with the first run.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    outcomes = list(outcomes)
    while needs_repeat(outcomes):
        variation = choose_variation(question.scenario, len(outcomes))
        since_ns = question.since_ns and question.since_ns + variation.shift_ns
        measure = partial(measure_outcome, since_ns=since_ns)
        can_stop = partial(_is_no_worse, outcomes[0], since_ns)
        job = measure_scenario_job(variation.apply(question.scenario), question.conf, measure, can_stop)
        try:
            outcomes.append((yield from scale_progress(job, len(outcomes) - 1, MAX_RUNS - 1)))
        except SimulationLimitError:
            break
    return outcomes


def _is_no_worse(first: Outcome, since_ns: int, session: Simulation) -> bool:
    """Return whether a repeat has recovered without ending worse. Nobody sees the rest of such a run."""
    return has_recovered(session) and not is_worse(first, measure_outcome(session, since_ns))


def conclude(scenario: Scenario, outcomes: Sequence[Outcome], shift_ns: int = 0) -> Outcome:
    """Return the first of a scenario's `outcomes`, along with the verdict over all of them and any second run.

    `shift_ns` is the value of the `shift` option that was used to build the scenario.
    """
    first = outcomes[0]
    verdict = judge_runs(outcomes)
    observation = describe_observation(verdict.observed_s)
    own_summary = first.summary.removeprefix(observation).lstrip()
    summary = describe_verdict(outcomes).surround_text(observation, own_summary)
    index = find_second_run(outcomes)
    if index is None:
        return replace(first, summary=summary, verdict=verdict)
    variation = choose_variation(scenario, index)
    seed = None if variation.seed == scenario.seed else variation.seed
    return replace(
        first,
        summary=summary,
        verdict=replace(verdict, seed=seed, added_faults=format_fills(variation.fills, shift_ns)),
        second_run=outcomes[index],
        second_run_shift=str(Duration(shift_ns + variation.shift_ns)),
    )


def complete_outcome_job(session: Simulation, shift_ns: int) -> Job[Outcome]:
    """Return a job that measures the outcome of a simulation at its cursor, and repeats it if it is a close call.

    `shift_ns` is as for `conclude`.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    question = extract_question(session)
    outcomes = yield from repeat_close_call_job(question, [measure_outcome(session)])
    return conclude(question.scenario, outcomes, shift_ns)
