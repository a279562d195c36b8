"""Compares a hung disk on ZFS with real runs, and checks what else depends on the file system."""

import msgspec
import pytest

import totemviz
from tests.commands import run_totemviz
from tests.paths import ROOT
from tests.sim.first_runs import measure_first_run
from tests.tiers import mark_all_but
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events import events as ev
from totemviz.events.status import State
from totemviz.model.spans.spans import Span
from totemviz.protocols.pmxcfs.effects import CHECKPOINT_PAGES
from totemviz.session.simulation import Simulation
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.sim import interventions as do
from totemviz.sim.scenario_files import dump_scenario, parse_scenario
from totemviz.units import SECOND, Duration

HANG_S = 20
HANG = "disk_fault node=3 fault=stuck"


class RealRun(msgspec.Struct, forbid_unknown_fields=True):
    wal_pages: int
    restarts_s: list[float]
    blocks_a: bool
    released_s: float
    blocked_s: float | None = None
    reset_s: float | None = None


REAL_RUNS = msgspec.toml.decode((ROOT / "tests/claims/zfs-runs.toml").read_bytes(), type=dict[str, RealRun])


def simulate(*faults: str, **options: object) -> Simulation:
    return Simulation(*build_scenario(ClusterOptions(**{"filesystem": ("zfs",), "fault": faults} | options)))


def hang(real: RealRun, *faults: str) -> Simulation:
    return simulate(f"fill_wal node=3 percent={real.wal_pages / 10}", HANG, *faults)


def run_until(simulation: Simulation, time_s: float) -> None:
    simulation.world.run_until(round(time_s * SECOND))
    simulation.seek_to_simulated_end()


def list_spans(simulation: Simulation, state: State, nodeid: int) -> list[Span]:
    return [span for span in simulation.cursor.state.spans if (span.state, span.node) == (state, nodeid)]


def run_until_state(simulation: Simulation, state: State) -> Span:
    """Run until node C enters a state."""
    for _ in range(600):
        if spans := list_spans(simulation, state, 3):
            return spans[0]
        run_until(simulation, simulation.world.now_ns / SECOND + 1)
    raise AssertionError(state)


@pytest.mark.parametrize(
    "name", mark_all_but(["late-w1"], [name for name, run in REAL_RUNS.items() if run.blocked_s], pytest.mark.nightly)
)
def test_pmxcfs_blocks_at_the_checkpoint_and_the_reset_follows(name: str) -> None:
    real = REAL_RUNS[name]
    simulation = hang(real)
    blocked = run_until_state(simulation, State.PMXCFS_BLOCKED)
    node = simulation.cursor.state.nodes[3]
    assert node.is_in_fsync
    assert CHECKPOINT_PAGES <= node.wal_pages < CHECKPOINT_PAGES + 5
    # The simulated HA daemons write 2.05 pages per second, and the stand-ins in the real runs wrote 2.45.
    assert blocked.start_ns / SECOND - HANG_S == pytest.approx(real.blocked_s * 2.45 / 2.05, abs=6)
    fenced = run_until_state(simulation, State.FENCED)
    reset_delay_s = (fenced.start_ns - blocked.start_ns) / SECOND
    assert 60 <= reset_delay_s <= 75
    assert not list_spans(simulation, State.REMOVED, 3)


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(["early-y2", "late-w1"], REAL_RUNS, pytest.mark.nightly))
def test_restart_elsewhere_blocks_the_healthy_nodes_only_after_the_checkpoint(name: str) -> None:
    real = REAL_RUNS[name]
    simulation = hang(real, "break_watchdog")
    shift_s = HANG_S
    if real.blocked_s is not None:  # The restart comes equally long after the block.
        shift_s = run_until_state(simulation, State.PMXCFS_BLOCKED).start_ns / SECOND - real.blocked_s
    for restart_s in real.restarts_s:
        run_until(simulation, shift_s + restart_s)
        simulation.intervene(do.RestartService(node=2, process="corosync", downtime=Duration(2 * SECOND)))
    run_until(simulation, shift_s + real.released_s)
    renewed_ns = simulation.cursor.state.nodes[1].ha_lock_renewed_ns
    has_renewed = renewed_ns / SECOND > shift_s + real.restarts_s[-1] + 10
    assert has_renewed != real.blocks_a
    assert bool(list_spans(simulation, State.PMXCFS_BLOCKED, 3)) == (real.blocked_s is not None)
    assert not list_spans(simulation, State.COROSYNC_BLOCKED, 3)
    assert not list_spans(simulation, State.REMOVED, 3)


@pytest.mark.slow
@pytest.mark.parametrize(("filesystem", "survives"), [("zfs", True), ("ext4", False)])
def test_write_is_durable_after_five_seconds_only_on_zfs(filesystem: str, survives: bool) -> None:
    power_failure = [f"power_loss node={nodeid} at=25.2s" for nodeid in (1, 2, 3)]
    simulation = simulate(
        "write node=1 path=new.txt at=20.1s", *power_failure, "restart node=1 at=26s", filesystem=(filesystem,)
    )
    run_until(simulation, 30)
    assert (simulation.world.hosts[1].processes.read_file("new.txt") is not None) == survives


@pytest.mark.slow
@pytest.mark.parametrize("host_model", ["measured", "article"])
def test_filling_the_log_changes_no_data_and_calls_no_fsync(host_model: str) -> None:
    simulation = simulate("fill_wal node=3 percent=100 at=7.5s", host_model=host_model)
    run_until(simulation, 7.51)
    state = simulation.cursor.state
    assert state.nodes[3].wal_pages == CHECKPOINT_PAGES - 1
    assert len({node.version for node in state.nodes.values()}) == 1
    assert not [
        event for event in simulation.timeline if event.time_ns >= 7.5 * SECOND and type(event.body) is ev.FsyncStarted
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    "fault",
    ["disk_fault node=3 fault=io_error", "disk_fault node=3 fault=full", "kill_permanently node=3 process=pmxcfs"],
)
def test_log_is_not_filled_if_pmxcfs_cannot_write(fault: str) -> None:
    simulation = simulate(f"{fault} at=3s", "fill_wal node=3 at=4s")
    run_until(simulation, 5)
    assert simulation.cursor.state.nodes[3].wal_pages < 100


@pytest.mark.slow
def test_saved_run_keeps_its_file_system() -> None:
    simulation = simulate("fill_wal node=3 at=2s")
    run_until(simulation, 3)
    restored = restore_session(parse_scenario(dump_scenario(serialize_session(simulation)), "saved"), simulation.conf)
    assert restored.scenario.filesystem is ev.FileSystem.ZFS
    assert restored.cursor.state.nodes[3].wal_pages == simulation.cursor.state.nodes[3].wal_pages


def test_default_file_system_leaves_no_trace_in_a_run() -> None:
    simulations = [simulate(filesystem=names) for names in ((), ("ext4",), ("ZFS",))]
    default, ext4, zfs = (simulation.timeline.digest() for simulation in simulations)
    assert default == ext4 != zfs


@pytest.mark.slow
def test_power_loss_tears_no_write_on_zfs() -> None:
    def read_log_after_power_loss(*, torn: bool) -> bytes:
        fault = f"power_loss node=1 torn_writes={str(torn).lower()} at=9s"
        simulation = simulate("write node=1 size_kib=64 at=8s", fault)
        run_until(simulation, 10)
        return simulation.world.hosts[1].disk.read_file("config.db-wal")

    assert read_log_after_power_loss(torn=True) == read_log_after_power_loss(torn=False)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["disk_load", *(f"disk_fault fault={name}" for name in ("slow", "full", "io_error"))])
def test_outcome_says_that_other_disk_faults_on_zfs_are_not_modeled(fault: str) -> None:
    run = totemviz.simulate(filesystem="zfs", faults=[f"{fault} node=3 at=2s"]).advance("5s")
    assert any("ZFS" in subject for subject in measure_first_run(run).not_modeled)


def test_unknown_file_system_is_refused_in_one_line() -> None:
    result = run_totemviz("run", "--headless", "--filesystem", "xfs")
    assert result.returncode == 2
    [line] = result.stderr.splitlines()
    assert "ext4" in line and "zfs" in line
