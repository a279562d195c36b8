"""Opens the simulation or the recording of a story, and moves through it."""

import shlex
from pathlib import Path

import msgspec

import totemviz
from tests import invariants
from tests.oracle.checks import check_world
from tests.paths import ROOT
from tests.sim.first_runs import finish_first_run, measure_first_run
from tests.stories.script import Line
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.examples.recordings import find_recording
from totemviz.model.outcomes.outcome import Outcome
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.units import Duration

DEMOS = ROOT / "lessons" / "demos"
CONFS = Path(__file__).with_name("confs")
MAX_VIOLATIONS = 10


class Player:
    """A story's session at its current moment.

    Attributes:
        session: The simulation or the recording.
        api: The same session, as the public API presents it.
        previous_ns: The time before the latest move.
    """

    def __init__(self, source: Line, faults: list[Line]) -> None:
        self.session = _open_session(source, faults)
        self.previous_ns = 0
        if isinstance(self.session, Simulation):
            self.api = totemviz.Run(self.session)
        else:
            self.api = totemviz.Recording(self.session)

    def move_to(self, time_ns: int) -> None:
        self.previous_ns = self.session.cursor_time_ns
        if time_ns < self.previous_ns:
            raise ValueError("A story can't go back in time.")
        if isinstance(self.api, totemviz.Run):
            self.api.advance(Duration(time_ns - self.previous_ns))
        else:
            self.session.seek(self.session.timeline.position_at(time_ns), time_ns)

    def finish(self) -> None:
        if isinstance(self.api, totemviz.Run):
            self.previous_ns = self.session.cursor_time_ns
            finish_first_run(self.api)
        else:
            self.move_to(self.session.now_ns)

    def measure_outcome(self) -> Outcome:
        """Return the outcome without the repeats of a close call."""
        return measure_first_run(self.api) if isinstance(self.api, totemviz.Run) else self.api.outcome()

    def list_violations(self) -> list[str]:
        """Check what must hold in every simulation, and describe the first violations."""
        if not isinstance(self.session, Simulation):
            return []  # The checkers need the whole history of a ring, which a recording lacks.
        violations = invariants.check(self.session.timeline, end_ns=self.session.now_ns)
        problems = [*invariants.filter_unexpected(violations), *check_world(self.session.world)]
        return [str(problem) for problem in problems[:MAX_VIOLATIONS]]

    def get_node_name(self, nodeid: int) -> str:
        return self.session.cursor.state.nodes[nodeid].info.name


def _open_session(source: Line, faults: list[Line]) -> Session:
    match source.words:
        case ["recording", name] if not faults:
            return find_recording(name).open_session()
        case ["demo", name, *settings]:
            return _simulate([f"scenario={DEMOS / name}.toml", *settings], faults)
        case ["cluster", *settings]:
            return _simulate(settings, faults)
    raise ValueError(f"line {source.number}: Start with a cluster, a demo, or a recording without faults.")


class _Settings(msgspec.Struct, forbid_unknown_fields=True):
    scenario: str | None = None
    conf: str | None = None
    nodes: int | None = None
    qdevice: bool = False
    ha: bool | None = None
    idle_writes: bool | None = None
    links: int | None = None
    disk: str | None = None
    filesystem: str | None = None
    host_model: str | None = None
    seed: int | None = None
    token: int | None = None
    without: str | None = None


def _simulate(settings: list[str], faults: list[Line]) -> Simulation:
    values = dict(setting.split("=", 1) for setting in settings)
    fields = msgspec.structs.asdict(msgspec.convert(values, _Settings, strict=False))
    idle_writes = fields.pop("idle_writes")
    token_ms = fields.pop("token")
    totem = (f"token={token_ms}",) if token_ms else ()
    if fields["conf"]:
        fields["conf"] = str(CONFS / fields["conf"])
    for name in ("without", "filesystem", "disk"):
        fields[name] = tuple(fields[name].split(",")) if fields[name] else ()
    options = ClusterOptions(**fields, totem=totem, fault=tuple(shlex.join(fault.words[1:]) for fault in faults))
    scenario, conf = build_scenario(options)
    if idle_writes is not None:
        scenario = msgspec.structs.replace(scenario, idle_writes=idle_writes)
    simulation = Simulation(scenario, conf)
    simulation.seek_to_simulated_end()
    return simulation
