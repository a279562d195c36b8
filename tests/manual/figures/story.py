"""Runs a simulation, and collects chosen moments of it as the steps of a figure."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from tests.manual.figures.drawing import NARROW, WIDE, Drawing, Focus, draw_moment
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.dials.pictures.picture import draw_dial
from totemviz.events.events import Event
from totemviz.events.status import State
from totemviz.jobs import run_job
from totemviz.model.debugger.conditions import Condition, compile_condition
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.kept_copies import CopyStatus, get_copy_status
from totemviz.model.state.queries.watched_values import find_watched_line
from totemviz.model.state.records.token import TokenVisit
from totemviz.model.state.records.watched_line import WatchedValue
from totemviz.model.steps.layers import ROUND_RING_LAYERS, Picture, resolve_layers
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.totem.effects import Log
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.session.storage.serialize import serialize_session
from totemviz.sim.interventions import AnyIntervention, WriteInPlace
from totemviz.sim.scenario import Scenario, resolve_scenario
from totemviz.sim.scenario_files import parse_scenario
from totemviz.sim.world import build_node_infos
from totemviz.units import SECOND
from totemviz.views.cluster.queries.stored_values import StoredValues, read_stored_values
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext

A = 1
B = 2
C = 3
SEARCH_LIMIT_NS = 200 * SECOND

UNCHANGED_VM_100 = "ha = { guests = { 100 = 1 }, managed = false }\n"
"""Scenario settings that show the number of cores of VM 100 on every node."""

VM_100 = f"""{UNCHANGED_VM_100}
interventions = [{{ at = "2s", action = "write_in_place", node = 1, content = "cores: 2\\nmemory: 2048\\n" }}]
"""
"""The same settings with a first write, which the figure doesn't show because it also syncs the write-ahead log."""

HA_GUESTS = "ha = { nodes = [1, 2, 3] }\n"
"""Scenario settings that run the HA-managed VMs 110, 120, and 130 on the nodes A, B, and C."""


class Step(NamedTuple):
    """One step of a figure.

    Attributes:
        caption: The text, as Markdown.
        drawings: The picture for each width in cells.
        event: The event at the cursor.
        saved_run: A scenario that opens at this moment.
    """

    caption: str
    drawings: dict[int, Drawing]
    event: Event
    saved_run: Scenario


class Story:
    """The script of a figure calls `start` and `show`, and then alternates between moving on and calling `step`.

    Attributes:
        session: The simulation. Its cursor is always at an event, because a saved run can't open between two events.
        steps: The steps so far.
    """

    session: Simulation

    def __init__(self) -> None:
        self.steps: list[Step] = []
        self._layers = resolve_layers(())
        self._intervened_ns = 0

    def start(self, settings: str = "", *, at_s: float = 2.003) -> None:
        """Simulate the scenario with the TOML text `settings` for `at_s` seconds, and until A gets the token.

        At the default time, the ring is still busy from the write in `VM_100`, so no node holds the token back.
        """
        self.session = Simulation(
            *resolve_scenario(parse_scenario(f"idle_writes = false\n{settings}", "figure"), "figure")
        )
        self.wait(at_s)
        self.run_until("happened(token_received, A)")

    def show(self, *names: str) -> None:
        """Show the layers that a lesson's `show` list would name."""
        self._layers = resolve_layers(names)

    def do(self, *interventions: AnyIntervention) -> None:
        """Apply interventions, and restart `elapsed_s`. The cursor stays where it is, so that no effect is skipped."""
        position = self.session.cursor.position
        self._intervened_ns = self.session.cursor_time_ns
        for intervention in interventions:
            self.session.intervene(intervention)
        self.session.seek(position, self._intervened_ns)

    def wait(self, duration_s: float) -> None:
        """Go to the first event after `duration_s` seconds."""
        self.session.advance(round(duration_s * SECOND))
        self._go_to_event()

    def run_until(self, *conditions: str) -> None:
        """Go on until each of the conditions has become true, one after the other."""
        for condition in conditions:
            job = self.session.run_until_job(self._compile(condition), SEARCH_LIMIT_NS)
            assert run_job(job), f"{condition} didn't become true"
            self._go_to_event()

    def step(self, caption: str, claim: str | bool, *claims: str | bool, focus: Sequence[Focus] = ()) -> None:
        """Add the current moment as a step.

        Args:
            caption: The text, as Markdown.
            claim: What the caption says, as a condition or as the result of a comparison. It must be true.
            claims: More of what the caption says.
            focus: The parts to outline. They must be in the picture.
        """
        self.check(caption, (claim, *claims))
        self.session.picture = Picture.RING if self._layers <= ROUND_RING_LAYERS else None
        scene = build_scene(RenderContext(self.session, self.session.cursor_time_ns), self._layers)
        drawings = {width: draw_moment(scene, width, focus) for width in (WIDE, NARROW)}
        event = self.session.timeline[self.session.cursor.position]
        self.steps.append(Step(caption, drawings, event, serialize_session(self.session)))

    def turn_dial(self, experiment: DialExperiment, value: str, caption: str, *last_fallen: State) -> None:
        """Add a position of a dial as a step. The caption claims that each chain falls as far as `last_fallen`."""
        experiment.select(experiment.dial.file.values.index(value))
        for chain, state in zip(experiment.chains, last_fallen, strict=True):
            while not chain.is_complete:
                chain.advance()
            assert chain.worst_run.fallen[-1].state is state, caption
        heights = {WIDE: 33, NARROW: 23}
        drawings = {
            width: Drawing(draw_dial(experiment, width, height).canvas, []) for width, height in heights.items()
        }
        run = experiment.chain.worst_run
        self.session = Simulation(*resolve_scenario(experiment.chain.create_scenario(run), "figure"))
        self.wait(run.fallen[-1].span.start_ns / SECOND)  # The link opens at the effect that the caption is about.
        event = self.session.timeline[self.session.cursor.position]
        self.steps.append(Step(caption, drawings, event, serialize_session(self.session)))

    def check(self, caption: str, claims: Iterable[str | bool]) -> None:
        """Raise `AssertionError` if one of the claims of a caption is false at the cursor."""
        moment = self.state, self.state.last_event, self.session.cursor_time_ns
        for number, claim in enumerate(claims, 1):
            is_true = self._compile(claim).is_true(*moment) if isinstance(claim, str) else claim
            assert is_true, f"Claim {number} of this caption is false at +{self.elapsed_s} s: {caption}"

    def _compile(self, condition: str) -> Condition:
        return compile_condition(condition, build_node_infos(self.session.world.conf))

    def _go_to_event(self) -> None:
        if self.session.cursor_time_ns > self.state.time_ns:
            Stepper(self.session, size=StepSize.EVENT).forward()

    # Facts for claims that conditions can't express

    @property
    def state(self) -> ClusterState:
        return self.session.cursor.state

    @property
    def elapsed_s(self) -> float:
        """The time since the latest call of `do`."""
        return (self.session.cursor_time_ns - self._intervened_ns) / SECOND

    @property
    def values(self) -> tuple[int, ...]:
        """The watched number in pmxcfs on each node, or 0 for a node that has no files."""
        return tuple(_read_number(places.memory) for places in self._list_places())

    @property
    def cached_values(self) -> tuple[int, ...]:
        """The watched number in the page cache of each node, or 0 for a node that is offline."""
        return tuple(_read_number(places.cache) for places in self._list_places())

    @property
    def disk_values(self) -> tuple[int, ...]:
        """The watched number on the disk of each node."""
        return tuple(_read_number(places.disk) for places in self._list_places())

    def _list_places(self) -> list[StoredValues]:
        line = find_watched_line(self.state)
        assert line is not None
        return [read_stored_values(self.state, nodeid, line) for nodeid in sorted(self.state.nodes)]

    def has_logged(self, nodeid: int, text: str) -> bool:
        """Return whether a node has logged a message with this text since the latest call of `do`."""
        timeline = self.session.timeline
        events = timeline.iter_range(timeline.position_at(self._intervened_ns), self.session.cursor.position + 1)
        return any(each.node == nodeid and isinstance(each.body, Log) and text in each.body.text for each in events)

    def find_copies(self, seq: int) -> set[int]:
        """Return the IDs of the nodes that keep a copy of the message `seq`."""
        return {nodeid for nodeid in self.state.nodes if get_copy_status(self.state, nodeid, seq) is CopyStatus.KEPT}

    @property
    def visit(self) -> TokenVisit:
        """The token visit that is in progress."""
        assert self.state.visit is not None
        return self.state.visit

    def get_readings(self, nodeid: int) -> tuple[int, int]:
        """Return the previous and the latest aru that a node has read."""
        readings = self.state.nodes[nodeid].aru_readings
        assert readings is not None
        return readings.previous, readings.latest

    def find_guest_nodes(self, vmid: int) -> set[int]:
        """Return the IDs of the nodes that run a VM."""
        world = self.session.world
        return {nodeid for nodeid in world.hosts if world.guests.is_running(f"vm:{vmid}", nodeid)}


def _read_number(value: WatchedValue) -> int:
    return int(value.text.partition(":")[2] or 0)


def set_cores(nodeid: int, cores: int) -> AnyIntervention:
    """Return an intervention that changes the number of cores of VM 100 with a single message."""
    return WriteInPlace(node=nodeid, content=f"cores: {cores}\nmemory: 2048\n")
