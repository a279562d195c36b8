"""The last part of a challenge, in which the learner tests changes to the cluster against the same outage.

A repair is a change that might have prevented the outage, such as a redundant link. Damage is measured as guest
downtime and time without quorum.
"""

from collections.abc import Callable
from typing import Literal, NamedTuple

from totemviz.activities.lessons.outage_variants import STARTUP_NS
from totemviz.activities.lessons.repairs import Damage, Repair, measure_damage, simulate_repair_job
from totemviz.activities.lessons.runner import LessonRun
from totemviz.session.session import Session
from totemviz.tui.widgets.dialogs import MenuChoice, MenuDialog, MenuItem
from totemviz.tui.workspace.state import Workspace
from totemviz.units import SECOND

BAR_WIDTH = 12
WATCH_KEY = "w"

type _Choice = Repair | Literal["unchanged"]


class _Trial(NamedTuple):
    """A run of the outage, with or without a repair, and the damage in that run."""

    session: Session
    damage: Damage


class RepairController:
    """The menu of repairs for a solved challenge, which fills with the result of each repair that the learner tries.

    Args:
        workspace: The workspace to operate on.
        run: The solved challenge.
        watch: Called with a run of the outage and its last virtual time, to show that run in the simulator.
    """

    def __init__(self, workspace: Workspace, run: LessonRun, watch: Callable[[Session, int], None]) -> None:
        self.workspace = workspace
        self.run = run
        self._watch = watch
        self._end_ns = run.session.cursor_time_ns
        self._trials: dict[_Choice, _Trial] = {}
        self._record("unchanged", run.session)

    def show_menu(self, highlighted: _Choice = Repair.SECOND_LINK) -> None:
        """Open the menu. Enter runs the outage with the chosen repair, or shows a run that is already known."""
        node_count = self.run.lesson.scenario.cluster.nodes
        items: list[MenuItem[_Choice]] = [MenuItem("unchanged", "As it happened", self._describe("unchanged"))]
        items += [MenuItem(repair, repair.describe(node_count), self._describe(repair)) for repair in Repair]
        heading = "Which fix would have helped?"
        menu = MenuDialog(heading, items, {"enter": "run", WATCH_KEY: "watch"}, highlighted, is_stacked=True)
        self.workspace.show_dialog(menu, self._choose)

    def _choose(self, choice: MenuChoice[_Choice]) -> None:
        def show(session: Session) -> None:
            self._record(choice.value, session)
            wants_to_watch = choice.key == WATCH_KEY or choice.value == "unchanged"
            if wants_to_watch:
                self._watch(session, self._end_ns)
            else:
                self.show_menu(choice.value)

        if isinstance(choice.value, Repair) and choice.value not in self._trials:
            job = simulate_repair_job(self.run.lesson.build_repair_scenario(), choice.value, self._end_ns)
            self.workspace.run_job(job, show, "Running the outage again")
        else:
            show(self._trials[choice.value].session)

    def _record(self, choice: _Choice, session: Session) -> None:
        if choice not in self._trials:
            self._trials[choice] = _Trial(session, measure_damage(session, STARTUP_NS, self._end_ns))

    def _describe(self, choice: _Choice) -> str:
        """Return the result of a choice, with a bar that compares its damage with that of the original outage."""
        if choice not in self._trials:
            return "Not tried yet"
        damage = self._trials[choice].damage
        original = self._trials["unchanged"].damage
        if original.downtime_ns:
            length = round(BAR_WIDTH * damage.downtime_ns / original.downtime_ns)
        else:  # No guest went down, so the bar compares the time without quorum.
            length = round(BAR_WIDTH * damage.without_quorum_ns / max(1, original.without_quorum_ns))
        bar = ("█" * min(BAR_WIDTH, length)).ljust(BAR_WIDTH, "░")
        figures = f"guests down {damage.downtime_ns // SECOND} s, no quorum {damage.without_quorum_ns // SECOND} s"
        if choice == "unchanged":
            return f"{bar} {figures}"
        verdict = "✓ helps" if damage.is_less_than(original) else "✗ no help"
        return f"{bar} {figures}  {verdict}"
