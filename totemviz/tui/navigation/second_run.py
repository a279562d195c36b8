"""The controller that repeats a close call, and opens its second run."""

import asyncio
from functools import partial

from msgspec.structs import replace

from totemviz.model.narration.formatting import format_host
from totemviz.model.outcomes.close_calls import find_second_run, needs_repeat
from totemviz.model.outcomes.outcome import Outcome
from totemviz.model.outcomes.verdict import NO_VERDICT_TEXT, VerdictText
from totemviz.model.outcomes.verdict_text import describe_verdict
from totemviz.model.steps.step import Moment
from totemviz.session.branches import Branch
from totemviz.session.runs.close_calls import Question, extract_question, repeat_close_call_job
from totemviz.session.runs.outcome import measure_outcome
from totemviz.session.runs.variations import choose_variation
from totemviz.session.simulation import Simulation
from totemviz.session.variants import switch_variant_job
from totemviz.tui.widgets.dialogs import JobRunner
from totemviz.tui.workspace.state import Workspace
from totemviz.units import MS

SLICE_S = 0.02
PROGRESS_STEP_PERCENT = 5


class SecondRunController:
    """Repeats a close call between frames while its outcome is on the screen, and lets the user open the second run.

    Call `update` before each frame. The repeats pause when the cursor leaves the outcome.
    """

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        self._place: tuple[Branch, Moment] | None = None
        """The outcome that the other attributes belong to."""
        self._question: Question | None = None
        self._outcomes: list[Outcome] = []
        self._runner: JobRunner | None = None
        """The repeats that are in progress."""
        self._is_canceled = False
        self._is_working = False
        self._opened: Branch | None = None
        self._opened_at_ns = 0
        """The start of the second run's experiment. Any later experiment in that branch is a new question."""

    def _find_place(self) -> tuple[Branch, Moment] | None:
        """Return the branch and the moment of the outcome on the screen, or None if there is none to test."""
        workspace = self.workspace
        step = workspace.shown_step
        if not isinstance(workspace.session, Simulation) or workspace.guiding_lesson or workspace.headline:
            return None
        if step is None or step.experiment is None or step.experiment.is_brief:
            return None
        is_second_run = workspace.session.branch is self._opened and step.experiment.start_ns <= self._opened_at_ns
        return None if is_second_run else (workspace.session.branch, step.moment)

    @property
    def _is_shown(self) -> bool:
        return self._place is not None and self._place == self._find_place()

    @property
    def is_pending(self) -> bool:
        """Whether the outcome on the screen is waiting for its repeats."""
        return self._runner is not None and self._is_shown

    @property
    def is_offered(self) -> bool:
        """Whether the outcome on the screen reports a second run."""
        return self._is_shown and find_second_run(self._outcomes) is not None

    @property
    def is_open(self) -> bool:
        """Whether the current branch is a second run, or a variant of it, such as the result of an undo."""
        branch = self.workspace.session.branch
        while branch is not None and branch is not self._opened:
            branch = branch.parent
        return branch is not None

    def update(self, *, waits: bool = False) -> None:
        """Start or continue the repeats for the outcome on the screen, if any. With `waits`, also finish them."""
        place = self._find_place()
        if place is None:
            if self._is_canceled:  # The user can start them again by returning to the outcome.
                self._place = None
            return
        if place != self._place:
            self._place = place
            self._start()
        while waits and self._runner is not None:
            self._run_slice(self._runner)
        if self._runner is not None and not self._is_working:
            self._is_working = True
            screen = self.workspace.screen
            screen.call_after_refresh(lambda: screen.run_worker(self._work()))  # The first run's result comes first.

    def _start(self) -> None:
        step = self.workspace.shown_step
        assert step is not None and step.experiment is not None
        simulation = self.workspace.simulation
        self._question = extract_question(simulation, step.experiment.start_ns)
        self._outcomes = [measure_outcome(simulation, step.experiment.start_ns)]
        self._is_canceled = False
        self._runner = None
        if needs_repeat(self._outcomes):
            self._runner = JobRunner(repeat_close_call_job(self._question, self._outcomes))

    async def _work(self) -> None:
        while self._runner is not None and self._is_shown:
            shown = self.describe_progress()
            self._run_slice(self._runner)
            if self.describe_progress() != shown:
                self.workspace.refresh()
            await asyncio.sleep(0)
        self._is_working = False

    def _run_slice(self, runner: JobRunner) -> None:
        if runner.run_for(SLICE_S):
            self._runner = None
            self._outcomes = runner.result or self._outcomes
            if runner.error is not None:
                self.workspace.show_error(runner.error)

    def cancel(self) -> None:
        """Stop the pending repeats. The outcome then says that they weren't completed."""
        if self._runner is not None:
            self._runner.job.close()
        self._runner = None
        self._is_canceled = True
        self.workspace.refresh()

    def describe_progress(self) -> str:
        """Return a sentence about the pending repeats, or "" if there are none."""
        if self._runner is None or not self._is_shown:
            return ""
        percent = int(100 * self._runner.progress) // PROGRESS_STEP_PERCENT * PROGRESS_STEP_PERCENT
        return f"This isn't final, because it was a close call. The repeats with other timing are {percent}% done."

    def describe(self) -> VerdictText:
        """Return what the repeats add to the outcome on the screen."""
        if not self._is_shown:
            return NO_VERDICT_TEXT
        if self._runner is not None:
            return VerdictText(remark=self.describe_progress())
        return describe_verdict(self._outcomes, partial(format_host, self.workspace.state))

    def open(self) -> None:
        """Switch to the offered second run, at the start of its experiment."""
        workspace = self.workspace
        index = find_second_run(self._outcomes)
        assert index is not None and self._question is not None
        step, back = map(workspace.keymap.describe, ("step.next", "back"))

        def on_opened(branch: Branch) -> None:
            self._opened = branch
            self._opened_at_ns = workspace.session.cursor_time_ns
            workspace.show_notice(f"This is the second run. Press {step} to step, or {back} to go back.")

        workspace.playback.pause()
        scenario, _, since_ns = self._question
        variation = choose_variation(scenario, index)
        # The narration attributes an action to the user unless it is scripted.
        variation = variation._replace(fills=tuple(replace(fill, scripted=True) for fill in variation.fills))
        start_ns = since_ns + variation.shift_ns + MS  # pmxcfs needs a moment to fill the log.
        job = switch_variant_job(workspace.simulation, "second run", variation.apply(scenario), start_ns)
        workspace.run_job(job, on_opened)

    def close(self) -> None:
        """Return from the open second run to the outcome of the first."""
        assert self._opened is not None and self._opened.parent is not None
        self.workspace.playback.pause()
        self.workspace.simulation.switch_branch(self._opened.parent)
        self.workspace.show_notice("")
