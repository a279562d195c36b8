"""The controller for the second run of a disk fault, which has a nearly full write-ahead log."""

import asyncio
from functools import partial

from msgspec.structs import replace

from totemviz.model.narration.formatting import format_host
from totemviz.model.outcomes.second_run import FULL_LOG, describe_missing_run
from totemviz.model.steps.step import Moment
from totemviz.session.branches import Branch
from totemviz.session.runs.second_run import SecondRun, plan_second_run, second_run_job
from totemviz.session.simulation import Simulation
from totemviz.session.variants import switch_variant_job
from totemviz.tui.widgets.dialogs import JobRunner
from totemviz.tui.workspace.state import Workspace
from totemviz.units import MS

SLICE_S = 0.02
PROGRESS_STEP_PERCENT = 5


class SecondRunController:
    """Simulates the second run between frames while an outcome is on the screen, and lets the user open it.

    Call `update` before each frame. The simulation pauses when the cursor leaves the outcome.
    """

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        self._place: tuple[Branch, Moment] | None = None
        """The outcome that the other attributes belong to."""
        self._runner: JobRunner | None = None
        """The second run that is in progress."""
        self._result: SecondRun | None = None
        self._has_failed = False
        self._is_working = False
        self._opened: Branch | None = None

    def _find_place(self) -> tuple[Branch, Moment] | None:
        """Return the branch and the moment of the outcome on the screen, or None if there is none to test."""
        workspace = self.workspace
        step = workspace.shown_step
        if not isinstance(workspace.session, Simulation) or workspace.guiding_lesson or workspace.headline:
            return None
        return None if step is None or step.experiment is None else (workspace.session.branch, step.moment)

    @property
    def _is_shown(self) -> bool:
        return self._place is not None and self._place == self._find_place()

    @property
    def is_pending(self) -> bool:
        """Whether the outcome on the screen is waiting for its second run."""
        return self._runner is not None and self._is_shown

    @property
    def is_offered(self) -> bool:
        """Whether the outcome on the screen reports a second run."""
        return self._result is not None and self._is_shown

    @property
    def is_open(self) -> bool:
        """Whether the current branch is a second run, or a variant of it, such as the result of an undo."""
        branch = self.workspace.session.branch
        while branch is not None and branch is not self._opened:
            branch = branch.parent
        return branch is not None

    def update(self, *, waits: bool = False) -> None:
        """Start or continue the second run for the outcome on the screen, if any. With `waits`, also finish it."""
        place = self._find_place()
        if place is None:
            return
        if place != self._place:
            step = self.workspace.shown_step
            assert step is not None and step.experiment is not None
            plan = plan_second_run(self.workspace.simulation, step.experiment.start_ns)
            self._place = place
            self._runner = None if plan is None else JobRunner(second_run_job(plan))
            self._result = None
            self._has_failed = False
        while waits and self._runner is not None:
            self._run_slice(self._runner)
        if self._runner is not None and not self._is_working:
            self._is_working = True
            self.workspace.screen.run_worker(self._work())

    async def _work(self) -> None:
        while self._runner is not None and self._is_shown:
            shown = self.describe()
            self._run_slice(self._runner)
            if self.describe() != shown:
                self.workspace.refresh()
            await asyncio.sleep(0)
        self._is_working = False

    def _run_slice(self, runner: JobRunner) -> None:
        if runner.run_for(SLICE_S):
            self._runner = None
            self._result = runner.result
            self._has_failed = runner.error is not None
            if runner.error is not None:
                self.workspace.show_error(runner.error)

    def describe(self) -> list[str]:
        """Return the sentences with which the outcome on the screen must begin, if any."""
        if not self._is_shown:
            return []
        if self._runner is not None:
            percent = int(100 * self._runner.progress) // PROGRESS_STEP_PERCENT * PROGRESS_STEP_PERCENT
            return [f"This isn't final, because a second run is testing the disk fault with {FULL_LOG} ({percent}%)."]
        if self._result is None:
            return describe_missing_run("failed") if self._has_failed else []
        return self._result.describe(partial(format_host, self.workspace.state))

    def open(self) -> None:
        """Switch to the offered second run, at the start of its disk fault."""
        workspace = self.workspace
        assert self._result is not None
        step, back = map(workspace.keymap.describe, ("step.next", "back"))

        def on_opened(branch: Branch) -> None:
            self._opened = branch
            workspace.show_notice(f"This is the second run. Press {step} to step, or {back} to go back.")

        workspace.playback.pause()
        scenario, fills, *_ = self._result
        # The narration attributes an action to the user unless it is scripted.
        actions = (replace(action, scripted=True) if action in fills else action for action in scenario.interventions)
        scenario = replace(scenario, interventions=tuple(actions))
        filled_ns = fills[0].at + MS  # pmxcfs needs a moment to fill the log.
        workspace.run_job(switch_variant_job(workspace.simulation, "nearly full log", scenario, filled_ns), on_opened)

    def close(self) -> None:
        """Return from the open second run to the outcome of the first."""
        assert self._opened is not None and self._opened.parent is not None
        self.workspace.playback.pause()
        self.workspace.simulation.switch_branch(self._opened.parent)
        self.workspace.show_notice("")
