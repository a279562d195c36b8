"""One simulated cluster on the stall screen, with two clients that keep writing."""

from typing import NamedTuple

from msgspec.structs import replace

from totemviz.activities.stall.disk_chain import MIN_WAIT_NS, Countdown, Stage, list_fallen_dominoes, read_disk_chain
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.model.spans.spans import Span
from totemviz.model.state.records.writes import WriteProgress
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention
from totemviz.sim.interventions.disks import FillWal, InjectDiskFault, RepairDisk, StallDisk
from totemviz.sim.interventions.files import WriteFile, WriteInPlace
from totemviz.sim.scenario import HaSpec, Scenario, build_cluster_conf
from totemviz.units import MS, SECOND, Duration

WITNESS = 1
"""The ID of node A, which stays healthy and runs one client."""
VICTIM = 3
"""The ID of node C, which has the stalling disk and runs the other client."""

FIRST_WRITE_NS = 5 * SECOND
START_NS = 8 * SECOND
"""The simulated time at which the learner first sees the cluster."""
TURN_NS = SECOND // 2
"""The two clients take turns, so each one writes once per second unless its previous write is still pending."""
WAL_START_PERCENT = 85
"""How full the write-ahead log is when a stall on ZFS begins. The rest fills in about 25 s."""
RECENT_CHECKPOINT_NS = 3 * SECOND
"""How long the picture features a checkpoint."""
FILL_NS = MS
"""The time that pmxcfs needs to fill the log."""


class Rescue(NamedTuple):
    """A countdown to node C's removal or reset that was stopped at `time_ns`, before it expired."""

    countdown: Countdown
    time_ns: int

    @property
    def margin_ns(self) -> int:
        """The time that remained on the countdown."""
        return self.countdown.end_ns - self.time_ns


class StallCluster:
    """A simulation of three nodes that has run until `START_NS`. A fenced node stays offline.

    Attributes:
        model: The host model, which determines how a disk stall affects corosync.
        filesystem: The file system, which determines how soon a disk stall blocks pmxcfs.
        chain: The current state of node C and the ring, which shows how far the stall's effects have spread.
        laps: The number of laps that the token has completed.
        rescue: The last countdown since the latest stall, if it stopped in time. Otherwise, None.
        recovered_ns: When the cluster became healthy after the latest stall, or None if it isn't healthy.
        checkpoint_ns: When a checkpoint last emptied node C's write-ahead log since the latest stall began, or None.
    """

    def __init__(self, model: HostModel, filesystem: FileSystem, *, has_ha: bool) -> None:
        ha = HaSpec(nodes=(1, 2, 3), boot_time=Duration(0), managed=has_ha)
        scenario = Scenario(seed=7, host_model=model, ha=ha, filesystem=filesystem)
        self.model = model
        self.filesystem = filesystem
        self.simulation = Simulation(scenario, build_cluster_conf(scenario))
        self.laps = 0.0
        self.rescue: Rescue | None = None
        self.recovered_ns: int | None = None
        self.checkpoint_ns: int | None = None
        self._token_seq = 0
        self._next_turn_ns = FIRST_WRITE_NS
        self._write_until(START_NS)
        self.chain = read_disk_chain(self.simulation.cursor.state, VICTIM, WITNESS, START_NS)

    @property
    def now_ns(self) -> int:
        """The simulated time."""
        return self.simulation.world.now_ns

    @property
    def has_recent_checkpoint(self) -> bool:
        """Whether a checkpoint has just emptied node C's write-ahead log on ZFS. On ext4, the log doesn't matter."""
        is_recent = self.checkpoint_ns is not None and self.now_ns - self.checkpoint_ns < RECENT_CHECKPOINT_NS
        return is_recent and self.filesystem is FileSystem.ZFS

    def list_writes(self, nodeid: int) -> list[WriteProgress]:
        """Return the writes of the client on a node, oldest first."""
        return [write for write in self.simulation.cursor.state.writes.values() if write.node == nodeid]

    def list_dominoes(self) -> dict[State, Span]:
        """Return the first period of each state that the stalls caused, ordered by start time."""
        return list_fallen_dominoes(self.simulation.cursor.state, VICTIM, self.now_ns)

    def list_stalls(self) -> list[Span]:
        """Return the periods in which the disk was stalled, oldest first."""
        return [span for span in self.simulation.cursor.state.spans if span.state is State.DISK_HUNG]

    def set_disk(self, *, is_stalled: bool) -> None:
        """Stall or release the disk on node C, unless the node has been fenced."""
        if self.chain.is_fenced:
            return
        if is_stalled:
            # If pmxcfs is still blocked by the previous stall, its log is already full.
            if self.filesystem is FileSystem.ZFS and not self.chain.is_pmxcfs_blocked:
                self.simulation.intervene(FillWal(node=VICTIM, percent=WAL_START_PERCENT))
                self._simulate_until(self.now_ns + FILL_NS)
            self.simulation.intervene(InjectDiskFault(node=VICTIM, fault="stuck", keep_wal=True))
        else:
            self.simulation.intervene(RepairDisk(node=VICTIM))
        self.run_until(self.now_ns)
        if is_stalled:
            self.rescue = self.checkpoint_ns = None

    def run_until(self, time_ns: int) -> None:
        """Simulate until `time_ns`, and update the attributes."""
        previous_ns = self.now_ns
        self._write_until(time_ns)
        previous = self.chain
        self.chain = read_disk_chain(self.simulation.cursor.state, VICTIM, WITNESS, time_ns)
        is_safe = self.chain.is_circulating and self.chain.countdown is None
        if self.chain.is_removed or self.chain.is_doomed:
            self.rescue = None
        elif previous.countdown is not None and is_safe:
            self.rescue = Rescue(previous.countdown, time_ns)
        if self.chain.stage is not Stage.HEALTHY:
            self.recovered_ns = None
        elif previous.stage is not Stage.HEALTHY:
            ends_ns = (span.end_ns or 0 for span in self.simulation.cursor.state.spans if not span.is_neutral)
            self.recovered_ns = max(previous_ns, *ends_ns)  # The recovery happened between two updates.
        if self.chain.wal_pages < previous.wal_pages:
            self.checkpoint_ns = time_ns

    def _write_until(self, time_ns: int) -> None:
        while self._next_turn_ns <= time_ns:
            self._simulate_until(self._next_turn_ns)
            is_whole_second = self._next_turn_ns % SECOND == 0
            self._write(WITNESS if is_whole_second else VICTIM)
            self._next_turn_ns += TURN_NS
        self._simulate_until(time_ns)

    def _write(self, nodeid: int) -> None:
        writes = self.list_writes(nodeid)
        is_waiting = bool(writes) and not writes[-1].is_finished
        if not is_waiting and not self.simulation.cursor.state.nodes[nodeid].is_powered_off:
            path = f"nodes/pve{nodeid}/qemu-server/1{nodeid}0.conf"
            cores = self.now_ns // SECOND % 8 + 1  # Any value that changes each second will do.
            content = f"cores: {cores}\n"
            if self.filesystem is FileSystem.ZFS:  # `create_scenario` needs an action that can repeat.
                self.simulation.intervene(WriteFile(node=nodeid, path=path, content=content, replace=False))
            else:
                self.simulation.intervene(WriteInPlace(node=nodeid, path=path, content=content))

    def _simulate_until(self, time_ns: int) -> None:
        self.simulation.world.run_until(time_ns)
        self.simulation.seek_to_simulated_end()
        self._count_laps()

    def _count_laps(self) -> None:
        witness = self.simulation.cursor.state.nodes[WITNESS]
        if witness.last_token and witness.members:
            seq = witness.last_token.token_seq  # This increases with each visit and restarts at 0 in a new ring.
            visits = seq - self._token_seq if seq >= self._token_seq else seq
            self.laps += visits / len(witness.members)
            self._token_seq = seq

    def create_scenario(self) -> Scenario:
        """Return a scenario with the stalls so far, and with the writes that affected them.

        The simulator follows each write step by step, so the routine writes would distract from the stall. On ext4,
        they are omitted. On ZFS, they determine when the log is full, so they are merged into repeating actions. The
        simulator follows only the first write of such an action.
        """
        scenario = self.simulation.to_scenario().without_positions()
        actions = scenario.interventions
        interventions: list[AnyIntervention] = [action for action in actions if isinstance(action, FillWal)]
        interventions += _merge_into_series([action for action in actions if isinstance(action, WriteFile)])
        single_writes = [action for action in actions if isinstance(action, WriteInPlace)]
        interventions += self._select_blocking_writes(single_writes)
        for stall in self.list_stalls():
            duration = Duration(stall.get_duration_ns(self.now_ns))
            if stall.end_ns is None:  # Round up, so that the stall lasts beyond the end of the scenario.
                duration = Duration((duration // SECOND + 1) * SECOND)
            if duration > 0:
                interventions.append(
                    StallDisk(at=Duration(stall.start_ns), node=VICTIM, duration=duration, keep_wal=True)
                )
        interventions.sort(key=lambda intervention: intervention.at)
        return replace(
            scenario, title="Your stall", interventions=tuple(interventions), stop_after=Duration(self.now_ns)
        )

    def _select_blocking_writes(self, writes: list[WriteInPlace]) -> list[WriteInPlace]:
        """Return the writes that were immediately followed by pmxcfs blocking for a noticeable time."""
        blocks = [span for span in self.simulation.cursor.state.spans if span.state is State.PMXCFS_BLOCKED]
        starts_ns = [block.start_ns for block in blocks if block.get_duration_ns(self.now_ns) >= MIN_WAIT_NS]
        return [write for write in writes if any(0 <= start_ns - write.at < MIN_WAIT_NS for start_ns in starts_ns)]


def _merge_into_series(writes: list[WriteFile]) -> list[WriteFile]:
    """Replace each client's consecutive writes with one repeating action."""
    merged: list[WriteFile] = []
    for write in sorted(writes, key=lambda write: write.node):
        last = merged[-1] if merged else None
        if last is not None and (last.node, last.at + last.count * last.interval) == (write.node, write.at):
            merged[-1] = replace(last, count=last.count + 1)
        else:
            merged.append(replace(write, content="cores: {n}\n"))
    return merged
