"""The controller for the comparison of the session with another run.

The Timeline view compares the states of the two runs, and the Sequence view compares their packets.
"""

from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from totemviz.session.branches import Branch
from totemviz.session.runs import comparison_runs as compare
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario
from totemviz.tui.navigation.branches import HOST_MODEL_DESCRIPTIONS
from totemviz.tui.navigation.comparison_options import (
    ComparisonOption,
    create_branch_option,
    create_model_option,
    list_menu_items,
    list_options,
)
from totemviz.tui.navigation.comparison_stage import Stage
from totemviz.tui.widgets.dialogs import JobRunner, MenuDialog
from totemviz.tui.widgets.footer import HIGH_PRIORITY, RAISED_PRIORITY, KeyHint
from totemviz.tui.workspace.notices import NOTICE_MARGIN
from totemviz.tui.workspace.open_things import OpenThing
from totemviz.tui.workspace.playback import FRAME_BUDGET_S
from totemviz.views.names import Page
from totemviz.views.timeline.scene import DisplayedRun, KnownFault

if TYPE_CHECKING:
    from totemviz.tui.navigation.packet_comparison import OpenPackets
    from totemviz.views.sequence.comparison import PacketComparison

PAUSED_BUDGET_S = 0.15
"""The time for which the comparison run is simulated between two frames while playback is paused."""

MODEL_CONTRAST = "The models differ in how they treat a slow disk."

_ENDED_NOTICE = "The comparison has ended."

_PACKET_HINTS = (
    KeyHint("step.next", "difference", HIGH_PRIORITY),
    KeyHint("lesson.next", "inspect", HIGH_PRIORITY),
    KeyHint("back"),  # The thing that was opened last supplies the caption.
    KeyHint("zoom", "folds"),
)


@dataclass(eq=False)
class _OpenTimelines(OpenThing):
    """The comparison in the Timeline view. Closing it returns to `previous_page`. During a lesson, it stays open."""

    stage: Stage
    controller: ComparisonController
    previous_page: Page

    hint = KeyHint("back", "close", RAISED_PRIORITY)

    @property
    def is_open(self) -> bool:
        return self.stage.workspace.is_comparing

    @property
    def is_reachable(self) -> bool:
        return self.stage.page is Page.TIMELINE and self.stage.workspace.guiding_lesson is None

    def close(self) -> None:
        self.controller.set_visible(False)
        self.stage.switch_page(self.previous_page)
        self.stage.workspace.show_notice("")


class ComparisonController:
    """Opens, switches, and closes comparisons, and handles the keys of a comparison of packets.

    Call `update` before each frame of the Timeline view.
    """

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self.workspace = stage.workspace
        self._packets: OpenPackets | None = None
        """The latest comparison in the Sequence view. Read `open_packets`, which checks that it is still current."""
        self.option: ComparisonOption | None = None  # The option that is shown.
        self._comparison: compare.ComparisonRun | None = None
        # The session and scenario that the comparison run is based on, which are used to detect a stale run.
        self._session: Session | None = None
        self._scenario: Scenario | None = None
        self._notice = ""

    # Opening a comparison

    def open_next(self) -> None:
        """Open the most useful comparison, or switch to the next one if the Timeline view shows one."""
        self._follow_session()
        if self._stage.page is Page.TIMELINE and self.workspace.is_comparing:
            self._show_timelines(self._find_next_option())
            return
        wants_packets = self._stage.page is Page.SEQUENCE and not self.workspace.suggested_model
        if not (wants_packets and self.workspace.is_comparing):  # The run of the Timeline view takes priority.
            self.set_visible(False)
        option = self.option or self._find_next_option()
        if option is None:
            self.choose()
        else:
            self._compare_with(option, wants_packets=wants_packets)

    def choose(self) -> None:
        """Pause playback, and open a menu of runs to compare the session with."""
        compare_with = partial(self._compare_with, wants_packets=self._stage.page is Page.SEQUENCE)
        self.workspace.playback.pause()
        menu = MenuDialog("Compare this run with", list_menu_items(self.workspace), {"enter": "compare"})
        self.workspace.show_dialog(menu, lambda choice: compare_with(choice.value))

    def compare_with_branch(self, branch: Branch, notice: str) -> None:
        """Compare the simulation with one of its branches, and show `notice`, or the usual one if that is ""."""
        self._compare_with(create_branch_option(self.workspace.simulation, branch), notice=notice)

    def _find_next_option(self) -> ComparisonOption | None:
        """Return the option after the one that is shown, or the first if none is. Return None if there is no more."""
        options = list_options(self.workspace)
        if self.option is not None:
            identifiers = [option.identifier for option in options]
            shown = self.option.identifier
            options = options[identifiers.index(shown) + 1 :] if shown in identifiers else []
        return next(iter(options), None)

    def _compare_with(self, option: ComparisonOption, *, wants_packets: bool = False, notice: str = "") -> None:
        """Compare the packets of two runs if they are wanted or only they differ. Otherwise, compare the timelines."""
        from totemviz.tui.navigation.packet_comparison import OpenPackets, compare_job  # noqa: PLC0415 - slow to import

        workspace = self.workspace
        stage = self._stage
        other = option.create() if self._can_compare_packets(option) else None

        def show(packets: PacketComparison | None) -> None:
            if packets is None or other is None:
                self._show_timelines(option, notice)
                return
            previous_page = Page.SEQUENCE if stage.page is Page.SEQUENCE else stage.underlying_page
            if wants_packets and workspace.is_comparing:
                previous_page = Page.TIMELINE
            workspace.playback.pause()
            stage.switch_page(Page.SEQUENCE)
            self._packets = OpenPackets(stage, packets, other, previous_page)
            workspace.open_things.push(self._packets)
            workspace.show_notice(notice or f"The right side shows {option.subject}.")

        if other is None:
            show(None)
        else:
            workspace.run_job(
                compare_job(workspace.simulation, other, always=wants_packets), show, "Comparing the runs"
            )

    def _can_compare_packets(self, option: ComparisonOption) -> bool:
        # The packets of a recording differ from those of any simulation by chance.
        is_free_simulation = self.workspace.session.can_intervene and self.workspace.guiding_lesson is None
        return is_free_simulation and option.has_same_cluster

    # The packets, in the Sequence view

    @property
    def open_packets(self) -> OpenPackets | None:
        """The comparison of packets, which stays open while the user inspects one of them, or None."""
        if self._packets is not None and self._packets not in self.workspace.open_things:
            self._packets = None
        return self._packets

    @property
    def shown_packets(self) -> PacketComparison | None:
        """The packets that replace the diagram of the Sequence view, or None."""
        packets = self.open_packets
        return None if packets is None or packets.is_inspecting else packets.comparison

    @property
    def sentences(self) -> tuple[str, str] | None:
        """The headline and the notice about the selected difference, or None."""
        return None if (packets := self.open_packets) is None else packets.sentences

    @property
    def hints(self) -> tuple[KeyHint, ...]:
        """The keys that replace those of the footer while packets are shown, and otherwise ()."""
        return () if self.shown_packets is None else _PACKET_HINTS

    def step(self, direction: int) -> None:
        """Select the next (1) or previous (-1) difference. This requires `shown_packets`."""
        assert self._packets is not None
        self._packets.comparison.select_next(direction)
        self.workspace.show_notice("")

    def confirm(self) -> None:
        """Inspect the packet of the selected difference. This requires `shown_packets`."""
        assert self._packets is not None
        self._packets.inspect()

    def back(self) -> None:
        """Return from an inspected packet to the comparison, or else close it. This requires `open_packets`."""
        assert self._packets is not None
        self.workspace.open_things.close(self._packets.innermost)

    def discard(self) -> None:
        """End all comparisons, without changing the page or the cursor."""
        if self._packets is not None:
            self.workspace.open_things.remove(type(self._packets))
        if self.workspace.is_comparing:
            self.set_visible(False)

    # The timelines, in the Timeline view

    @property
    def run(self) -> DisplayedRun | None:
        """The comparison run as the Timeline view draws it, or None if no comparison is active."""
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
        """Simulate the other run for a fraction of a second, and return whether it has caught up with the session.

        Without a comparison, the result is True.
        """
        self._follow_session()
        session = self.workspace.session
        if self._comparison is None:
            return True
        session_end_ns = max(session.now_ns, session.cursor_time_ns)
        until_ns = min(session_end_ns, session.cursor_time_ns + compare.LOOKAHEAD_NS)
        budget_s = FRAME_BUDGET_S if self.workspace.playback.is_moving else PAUSED_BUDGET_S
        return JobRunner(self._comparison.advance_job(until_ns)).run_for(budget_s)

    def _follow_session(self) -> None:
        """Restart the other run if the user has changed the session's run. End it if it no longer applies."""
        if self.workspace.session is not self._session:
            self._start(None)
        elif self.option is not None and self._get_scenario() != self._scenario:
            self._start(self.option)
            if not self.workspace.is_comparing and self.workspace.notice in ("", self._notice):
                self.workspace.show_notice(_ENDED_NOTICE)

    def _open_timelines(self, option: ComparisonOption | None, previous_page: Page = Page.TIMELINE) -> None:
        self._start(option)
        if self.workspace.is_comparing:
            self.workspace.open_things.push(_OpenTimelines(self._stage, self, previous_page))

    def _start(self, option: ComparisonOption | None) -> None:
        self._scenario = self._get_scenario()
        self._session = self.workspace.session
        self._comparison = None if option is None else option.create()
        self.option = None if self._comparison is None else option
        self.workspace.is_comparing = self._comparison is not None

    def _get_scenario(self) -> Scenario | None:
        session = self.workspace.session
        return session.to_scenario().without_positions() if isinstance(session, Simulation) else None

    def set_visible(self, visible: bool) -> None:
        """Start or end the comparison of timelines, without switching to the Timeline view.

        A simulation is compared with the same run in the other host model, and an example recording with a simulation
        of its fault. For any other session, no comparison starts.
        """
        session = self.workspace.session
        options = [create_model_option(session)] if isinstance(session, Simulation) else list_options(self.workspace)
        self._open_timelines(options[0] if visible and options else None)

    def set_run(self, comparison: compare.ComparisonRun) -> None:
        """Start a comparison with a run that the caller has prepared, without switching to the Timeline view."""
        self._open_timelines(ComparisonOption(comparison.label, lambda: comparison))

    def _show_timelines(self, option: ComparisonOption | None, notice: str = "") -> None:
        """Show a comparison run in the Timeline view, with `notice` or the usual one. None ends the comparison."""
        workspace = self.workspace
        shown = workspace.open_things.find(_OpenTimelines) if self._stage.page is Page.TIMELINE else None
        self._open_timelines(option, self._stage.underlying_page if shown is None else shown.previous_page)
        workspace.show_page(Page.TIMELINE)
        if option is None or self._comparison is None:
            workspace.show_notice(_ENDED_NOTICE)
            return
        model = self._comparison.world.scenario.host_model
        is_other_model = isinstance(workspace.session, Simulation) and workspace.simulation.scenario.host_model != model
        remark = HOST_MODEL_DESCRIPTIONS[model] if is_other_model else ""
        hint = ""
        if workspace.session.is_demo_unfinished and not workspace.playback.is_moving:
            remark = f"Press {workspace.keymap.describe('play')} to run both to the end."
        elif not option.has_same_cluster and workspace.state.experiment is not None:
            # Only the other run has reached its outcome, so the change might seem to have prevented all harm.
            remark = f"Press {workspace.keymap.describe('play')} to finish the upper run."
        elif self._can_compare_packets(option) and not workspace.suggested_model:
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
        """Clear the notice about the other run if it is still shown, because it applies only to the Timeline view."""
        if self.workspace.notice == self._notice:
            self.workspace.show_notice("")
