"""A simulated learner who follows the instructions of a lesson without the app, and can inject a random fault."""

from contextlib import suppress
from dataclasses import replace
from random import Random

from totemviz.activities.lessons.learner_actions import WaitAction
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.task_solver import complete_phase, perform_actions_job
from totemviz.errors import UserError
from totemviz.jobs import run_job
from totemviz.session.actions import apply_actions_job
from totemviz.tui.faults.catalog import ALL_FAULTS
from totemviz.units import SECOND

MAX_TASK_NS = 360 * SECOND
"""The longest solution takes 145 seconds. A task gets twice that after the last action."""
MAX_FROZEN_MOVES = 200


def inject_random_fault(run: LessonRun, rng: Random) -> str:
    """Apply a possible entry of the fault menu with its default values, and return its description."""
    nodes = run.session.cursor.state.sorted_nodes
    while True:
        entry = rng.choice([entry for entry in ALL_FAULTS if not entry.has_form])
        with suppress(UserError, ValueError):
            fault = entry.build_intervention(rng.choice(nodes).info.nodeid, entry.default.format(half="A"), nodes)
            run.guide.seek_for_intervention()
            run.session.intervene(fault)
            run.update()
            return fault.describe()


def is_told_to_undo(run: LessonRun) -> bool:
    return run.is_undo_offered or (run.guide.has_failed and "{key:undo}" in run.guide.near_miss_text)


class Learner:
    """Presses the key that the open instruction names, once, and otherwise lets the simulation play."""

    def __init__(self, run: LessonRun) -> None:
        self.run = run
        self._followed: set[object] = set()

    def move(self) -> None:
        run = self.run
        if run.phase is not Phase.TASK or run.needs_new_session or run.live or not run.session.can_intervene:
            complete_phase(run)
            return
        item = next(item for item in run.guide.checklist if not item.is_done)
        is_new = (run.tracker, item) not in self._followed
        self._followed.add((run.tracker, item))
        groups = map(run.guide.find_requested_interventions, ("fault", "write", "send", "packets"))
        requested = next(filter(None, groups), None)
        if is_new and requested:
            run.guide.seek_for_intervention()
            with suppress(ValueError):  # The app shows why the action was refused.
                run_job(apply_actions_job(run.session, requested))
                run.session.advance(requested[0].settle_ns)
            self._followed.add((run.tracker, item))  # An action in the past creates a branch with a new tracker.
        elif is_new and not any("{key:" in text for text in run.step.instructions):  # The learner has to find a way.
            for action in run.step.solution:
                if isinstance(action, WaitAction) or not run.session.find_intervention_error(action):
                    run_job(perform_actions_job(run, [action]))
        else:
            replace(run.stepper, is_endless=True, skips_idle_ring=True).forward(run.session.cursor_time_ns + SECOND)
        run.update()

    def finish_step(self) -> None:
        """Continue until the next step begins or the lesson says to undo. Fail if that takes too long."""
        run = self.run
        index = run.index
        start_ns = run.session.cursor_time_ns
        frozen_count = 0
        while run.index == index and not is_told_to_undo(run):
            before = run.session.moment
            self.move()
            frozen_count = frozen_count + 1 if run.session.moment == before else 0
            assert frozen_count < MAX_FROZEN_MOVES, f"Nothing happens in step {index + 1}."
            if run.index == index and run.session.can_intervene:
                assert run.session.cursor_time_ns - start_ns < MAX_TASK_NS, f"Step {index + 1} doesn't end."
