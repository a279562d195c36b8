"""The controller for the second run in the Timeline view.

The second run is a simulation that shares the session's time axis. It can be another branch, the run without an
action, or the run in the other host model.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from totemviz.session.branches import Branch
from totemviz.session.runs import comparison_runs as compare
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario
from totemviz.sim.scenario_files import load_scenario
from totemviz.tui.navigation.branches import HOST_MODEL_DESCRIPTIONS
from totemviz.tui.widgets.dialogs import JobRunner, MenuDialog, MenuItem
from totemviz.tui.workspace.notices import NOTICE_MARGIN
from totemviz.tui.workspace.playback import FRAME_BUDGET_S
from totemviz.tui.workspace.state import Workspace
from totemviz.units import SECOND
from totemviz.views.names import Page
from totemviz.views.timeline.scene import DisplayedRun, KnownFault

PAUSED_BUDGET_S = 0.15
"""The time for which the second run is simulated between two frames while playback is paused."""

MODEL_CONTRAST = "The models differ in how they treat a slow disk."

LOOKAHEAD_NS = 300 * SECOND
"""How far beyond the cursor the second run is simulated, if the session is known that far."""


class ComparisonOption(NamedTuple):
    """A menu option for a run that the session can be compared with.

    Attributes:
        title: The name in the menu.
        create: Returns the second run, or None if the option no longer applies.
        fault: The fault of an example recording, or None.
        key: A stable identifier for an option whose title can change. If it is "", the title identifies the option.
    """

    title: str
    create: Callable[[], compare.ComparisonRun | None]
    fault: KnownFault | None = None
    key: str = ""

    @property
    def identifier(self) -> str:
        return self.key or self.title

    @property
    def subject(self) -> str:
        """The title as a part of a sentence."""
        return self.title[0].lower() + self.title[1:]


class ComparisonRunController:
    """The controller for the second run that the Timeline view shows next to the session, for comparison.

    Call `update` before each frame.
    """

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        self.option: ComparisonOption | None = None  # The option that is shown.
        self._comparison: compare.ComparisonRun | None = None
        # The session and scenario that the second run is based on, which are used to detect a stale run.
        self._session: Session | None = None
        self._scenario: Scenario | None = None
        self._notice = ""

    @property
    def run(self) -> DisplayedRun | None:
        """The second run as the Timeline view draws it, or None if no comparison is active."""
        if self._comparison is None:
            return None
        return DisplayedRun(self._comparison.history, self._comparison.offset_ns, self._comparison.label)

    @property
    def fault(self) -> KnownFault | None:
        """The fault of the bundled example recording, for the Timeline view.

        This is None unless the recording is being compared with a simulation of that fault.
        """
        return None if self.option is None else self.option.fault

    def update(self) -> bool:
        """Simulate the second run for a fraction of a second, and return whether it has caught up with the session.

        Without a comparison, the result is True. The second run restarts if the user has changed the session's run, and
        ends if another session was opened.
        """
        session = self.workspace.session
        if session is not self._session:
            self._start(None)
        elif self.option is not None and self._get_scenario() != self._scenario:  # The user has changed the run.
            self._start(self.option)
        if self._comparison is None:
            return True
        session_end_ns = max(session.now_ns, session.cursor_time_ns)
        until_ns = min(session_end_ns, session.cursor_time_ns + LOOKAHEAD_NS)
        budget_s = FRAME_BUDGET_S if self.workspace.playback.is_moving else PAUSED_BUDGET_S
        return JobRunner(self._comparison.advance_job(until_ns)).run_for(budget_s)

    def _start(self, option: ComparisonOption | None) -> None:
        self._scenario = self._get_scenario()
        self._session = self.workspace.session
        self._comparison = None if option is None else option.create()
        self.option = None if self._comparison is None else option
        self.workspace.is_comparing = self._comparison is not None

    def _get_scenario(self) -> Scenario | None:
        session = self.workspace.session
        return session.to_scenario().without_positions() if isinstance(session, Simulation) else None

    def _list_options(self) -> list[ComparisonOption]:
        """Return the comparisons that need no further input, from the most to the least useful."""
        session = self.workspace.session
        if not isinstance(session, Simulation):
            return self._list_example_options(session)
        other_model = self._create_model_option(session)
        previous = session.branch_tree.previous
        branches = [branch for branch in session.branches if branch not in (session.branch, previous)]
        options = [] if previous is None else [self.create_branch_option(previous)]
        options += self._list_omissions(session)
        options += map(self.create_branch_option, branches)
        # The host models differ only in how they treat a slow disk.
        return [other_model, *options] if session.has_disk_fault else [*options, other_model]

    @staticmethod
    def _create_model_option(session: Simulation) -> ComparisonOption:
        title = f"The same run in the {session.scenario.host_model.other} model"
        return ComparisonOption(title, lambda: compare.compare_with_other_model(session.to_scenario(), session.conf))

    def create_branch_option(self, branch: Branch) -> ComparisonOption:
        """Return the option to compare the session, which must be a simulation, with one of its branches."""
        create = partial(compare.compare_with_branch, self.workspace.simulation, branch)
        return ComparisonOption(f"The branch “{branch.name}”", create)

    @staticmethod
    def _list_omissions(session: Simulation) -> list[ComparisonOption]:
        """Return the run without the user's last action, and the run without the cause of the incident."""
        options = {}
        for find in (compare.find_last_action, compare.find_root_cause):
            if (omission := find(session)) is not None:
                title = f"The same run without “{omission.description}”"
                create = partial(compare.compare_without, session, find)
                options[omission.indexes] = ComparisonOption(title, create, key=find.__name__)
        return list(options.values())

    @staticmethod
    def _list_example_options(session: Session) -> list[ComparisonOption]:
        from totemviz.examples.recordings import find_recording  # noqa: PLC0415 - only for recordings

        if not session.example_name:
            return []
        example = find_recording(session.example_name)
        fault_ns = example.get_fault_time_ns(session.timeline)
        create = partial(compare.compare_with_scenario, *example.load_scenario(), fault_ns)
        event = example.find_fault_event(session.timeline)
        fault = KnownFault(example.fault, fault_ns if event is None else event.time_ns)
        title = f"A simulation of the same {'writes' if example.starts_with_write else 'fault'}"
        return [ComparisonOption(title, create, fault)]

    def set_visible(self, visible: bool) -> None:
        """Start or end the comparison with a second run, without switching to the Timeline view.

        A simulation is compared with the same run in the other host model, and an example recording with a simulation
        of its fault. For any other session, no comparison starts.
        """
        session = self.workspace.session
        options = [self._create_model_option(session)] if isinstance(session, Simulation) else self._list_options()
        self._start(options[0] if visible and options else None)

    def set_run(self, comparison: compare.ComparisonRun) -> None:
        """Start a comparison with a second run that the caller has prepared, without switching to the Timeline view."""
        self._start(ComparisonOption(comparison.label, lambda: comparison))

    def find_next_option(self) -> ComparisonOption | None:
        """Return the option after the one that is shown, or the first if none is. Return None if there is no more."""
        self.update()
        options = self._list_options()
        if self.option is not None:
            identifiers = [option.identifier for option in options]
            shown = self.option.identifier
            options = options[identifiers.index(shown) + 1 :] if shown in identifiers else []
        return next(iter(options), None)

    def choose(self, on_chosen: Callable[[ComparisonOption], None]) -> None:
        """Pause playback, and open a menu of runs to compare the session with.

        For a recording, the menu also has all demo scenarios.
        """
        from totemviz.examples.demos import list_demo_paths  # noqa: PLC0415 - the lesson schema is slow to import

        session = self.workspace.session
        items: list[MenuItem[Any]] = [MenuItem(option, option.title) for option in self._list_options()]
        if not isinstance(session, Simulation):
            items.append(MenuItem(None, "Demos (the fault starts at the cursor)"))
            for scenario, conf in map(load_scenario, list_demo_paths()):
                create = partial(compare.compare_with_scenario, scenario, conf, session.cursor_time_ns)
                items.append(MenuItem(ComparisonOption(f"The demo “{scenario.title}”", create), scenario.title))
        self.workspace.playback.pause()
        menu = MenuDialog("Compare this run with", items, {"enter": "compare"})
        self.workspace.show_dialog(menu, lambda choice: on_chosen(choice.value))

    def show(self, option: ComparisonOption | None, notice: str = "") -> None:
        """Show a second run in the Timeline view, with `notice` or the usual one. None ends the comparison."""
        workspace = self.workspace
        self._start(option)
        workspace.show_page(Page.TIMELINE)
        if option is None or self._comparison is None:
            workspace.show_notice("The comparison has ended.")
            return
        model = self._comparison.world.scenario.host_model
        is_other_model = isinstance(workspace.session, Simulation) and workspace.simulation.scenario.host_model != model
        remark = HOST_MODEL_DESCRIPTIONS[model] if is_other_model else ""
        hint = ""
        if workspace.session.is_demo_unfinished and not workspace.playback.is_moving:
            remark = f"Press {workspace.keymap.describe('play')} to run both to the end."
        elif workspace.session.can_intervene and workspace.guiding_lesson is None and not workspace.suggested_model:
            view_key, compare_key = map(workspace.keymap.describe, ("view.sequence", "compare.next"))
            hint = f" For the packets, press {view_key} and then {compare_key}."
            if is_other_model and not workspace.simulation.has_disk_fault:
                remark = MODEL_CONTRAST
        # When two models are compared, the article model is always on top.
        place = "upper" if is_other_model and model is HostModel.ARTICLE else "lower"
        notice = notice or f"The {place} timeline shows {option.subject}. {remark}".strip()
        two_lines_width = 2 * (workspace.screen.size.width - NOTICE_MARGIN)
        self._notice = notice + hint if len(notice + hint) <= two_lines_width else notice
        workspace.show_notice(self._notice)

    def dismiss_notice(self) -> None:
        """Clear the notice about the second run if it is still shown, because it applies only to the Timeline view."""
        if self.workspace.notice == self._notice:
            self.workspace.show_notice("")
