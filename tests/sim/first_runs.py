"""Outcomes without the repeats of a close call, which can take several times as long as the run itself."""

from totemviz.api.run import Run
from totemviz.model.outcomes.outcome import Outcome
from totemviz.session.runs.outcome import measure_outcome

LUCKY_PAUSE = "pause node=3 process=pmxcfs duration=55s"
"""The first run survives this fault, and the second run doesn't."""


def measure_first_run(run: Run) -> Outcome:
    """Return what `Run.outcome` says about the run itself."""
    return measure_outcome(run._session)


def finish_first_run(run: Run) -> Outcome:
    """Return what `Run.finish` says about the run itself."""
    run._advance_until_settled()
    return measure_first_run(run)
