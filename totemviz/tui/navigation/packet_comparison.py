"""The comparison of two runs packet by packet, which the Sequence view shows."""

from dataclasses import dataclass

from totemviz.events.events import DatagramSent, Event
from totemviz.events.timeline import Timeline
from totemviz.jobs import Job, scale_progress
from totemviz.model.steps.layers import Picture
from totemviz.model.steps.step import Moment
from totemviz.protocols.totem.effects import MessagesMulticast, RetransmitChecked, StateEntered
from totemviz.session.branches import Branch
from totemviz.session.runs import comparison_runs as compare
from totemviz.session.simulation import Simulation
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.scenario import Scenario
from totemviz.tui.navigation.comparison_stage import Stage
from totemviz.tui.widgets.footer import HIGH_PRIORITY, TOP_PRIORITY, KeyHint
from totemviz.tui.workspace.open_things import OpenThing
from totemviz.views.names import Page
from totemviz.views.sequence.comparison import PacketComparison, compare_packets_job


def compare_job(session: Simulation, other: compare.ComparisonRun, *, always: bool) -> Job[PacketComparison | None]:
    """Return a job that simulates both runs and compares their packets.

    The job returns None if the runs differ in their faults or states, unless `always` is true.
    """
    if not always and compare.have_different_faults(session.to_scenario(), other.world.scenario):
        return None
    scenario = session.to_scenario()
    own = compare.ComparisonRun(scenario, session.conf)
    end_ns = compare.find_comparison_end_ns(own, other)
    fork = Branch.fork_job("", session.branch, scenario, session.timeline.position_at(end_ns), session.standby)
    own.continue_from((yield from scale_progress(fork, 0, 4)))
    for index, run in enumerate((own, other), start=1):
        yield from scale_progress(run.advance_job(end_ns), index, 4)
        run.world.close_disks()
    if not always and own.count_problems() != other.count_problems():
        return None
    names = session.branch.name, other.label or f"{other.world.scenario.host_model} model"
    job = compare_packets_job(own.world.timeline, other.world.timeline, names, end_ns, session.cursor)
    return (yield from scale_progress(job, 3, 4))


def _find_stage_end(timeline: Timeline, event: Event) -> int:
    """Return the ID of the event that ends the stage in which a packet was sent. Only then is the state up to date."""
    instant = timeline.iter_range(event.id, timeline.position_at(event.time_ns) + 1)
    ends = (later for later in instant if isinstance(later.body, StateEntered | RetransmitChecked | MessagesMulticast))
    return next((end.id for end in ends if end.node == event.node), event.id)


class OpenPackets(OpenThing):
    """One open comparison with the run `other`. It leads from a difference to its packet in the session, and back.

    Attributes:
        comparison: The aligned packets.
        previous_page: The page to show after the comparison.
    """

    hint = KeyHint("back", "close", HIGH_PRIORITY)

    def __init__(
        self, stage: Stage, comparison: PacketComparison, other: compare.ComparisonRun, previous_page: Page
    ) -> None:
        self._stage = stage
        self.workspace = stage.workspace
        self.comparison = comparison
        self.previous_page = previous_page
        self._session = self.workspace.simulation
        self._branch = self._session.branch
        self._moment = self._session.moment
        self._other_branch = other.branch or Branch(other.label, self._session.conf, other.world.scenario, self._branch)
        self._is_other_temporary = other.branch is None
        self._inspected: tuple[Scenario, Moment] | None = None
        """The run and the moment of the packet that the user has opened, or None."""

    @property
    def is_inspecting(self) -> bool:
        """Whether the user has left the comparison to inspect a packet, and can return to it."""
        return self._inspected is not None

    @property
    def innermost(self) -> OpenThing:
        """The inspected packet, or else the comparison itself."""
        return self.workspace.open_things.find(InspectedPacket) or self

    @property
    def is_open(self) -> bool:
        """Whether the user hasn't moved on. While a packet is inspected, only a change to the run counts."""
        session = self._session
        if session is not self.workspace.session:
            return False
        if self._inspected is not None:
            return session.to_scenario().without_positions() == self._inspected[0]
        return (session.branch, session.moment, self._stage.page) == (self._branch, self._moment, Page.SEQUENCE)

    @property
    def sentences(self) -> tuple[str, str] | None:
        """The narration of the selected difference, or None if the user has stepped away from its packet."""
        if self._inspected is None:
            return self.comparison.sentences
        if self._session.moment != self._inspected[1]:
            return None
        place = "" if self._session.branch is self._branch else "This is the other run. "
        return self.comparison.sentences[0], f"{place}Press {self.workspace.keymap.describe('back')} to go back."

    def close(self) -> None:
        self._stage.switch_page(self.previous_page)
        self.workspace.show_notice("")

    def inspect(self) -> None:
        """Go to the selected packet, in the other run if only that has it, and show it in the inspector."""
        if (pair := self.comparison.selected) is None:
            return
        event = pair.first.row.event
        branch = self._branch if pair.ours else self._other_branch

        def on_done(_: None) -> None:
            self._session.switch_branch(branch)
            self.workspace.picture = Picture.RING
            self.workspace.playback.seek_to_event(_find_stage_end(branch.timeline, event))
            self._inspected = self._session.to_scenario().without_positions(), self._session.moment
            inspected = InspectedPacket(self._stage, self, wanted_inspector=self._stage.wants_inspector)
            self._stage.show_in_inspector(event.id if isinstance(event.body, DatagramSent) else None)
            self.workspace.open_things.push(inspected)
            self.workspace.refresh()

        self.workspace.run_job(run_world_job(branch.world, max(branch.world.now_ns, event.time_ns)), on_done)

    def stop_inspecting(self) -> None:
        """Return to the branch and the moment at which the comparison was opened."""
        session = self._session
        self.workspace.playback.pause()
        session.switch_branch(self._branch)
        is_discarded = self._is_other_temporary and not session.talk.uses(self._other_branch)
        if is_discarded and self._other_branch in session.branches:
            session.branch_tree.remove(self._other_branch)
        session.seek(self._moment.event_id, self._moment.time_ns)
        self._inspected = None


@dataclass(eq=False)
class InspectedPacket(OpenThing):
    """A packet that the user has opened from a comparison. Closing it returns to the comparison.

    Attributes:
        stage: The screen.
        packets: The comparison.
        wanted_inspector: The value of the screen's `wants_inspector` before the packet was opened.
    """

    stage: Stage
    packets: OpenPackets
    wanted_inspector: bool | None

    hint = KeyHint("back", "comparison", TOP_PRIORITY)

    @property
    def is_open(self) -> bool:
        return self.packets in self.stage.workspace.open_things

    def close(self) -> None:
        self.packets.stop_inspecting()
        self.stage.switch_page(Page.SEQUENCE)
        self.stage.wants_inspector = self.wanted_inspector
        self.stage.workspace.show_notice("")
