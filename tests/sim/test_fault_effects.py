"""No fault is silently ignored: each one is refused, changes the run, or is reported as dormant."""

from functools import cache
from pathlib import Path

import pytest

import totemviz
from tests.commands import run_totemviz
from tests.paths import ROOT
from tests.sim.first_runs import measure_first_run
from tests.sim.runs import find_events, run_faults, seconds
from totemviz.api.run import Run
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.errors import UserError
from totemviz.events import events as ev
from totemviz.events.state_table import get_row
from totemviz.events.status import Part, State, Status
from totemviz.protocols.pmxcfs.effects import DiskIo
from totemviz.session.runs.outcome import measure_outcome
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import INTERVENTION_TYPES, BreakWatchdog
from totemviz.sim.interventions.disks import DiskFault
from totemviz.sim.interventions.simulation_api import SimulationApi
from totemviz.sim.scenario import iter_inapplicable_interventions
from totemviz.sim.scenario_files import load_scenario
from totemviz.units import Duration

FAULT_S = 5
END_S = 30
CHECK_TIMES_S = (FAULT_S + 1, 15, END_S)
"""CI stops a run at the first of these times at which its fault has changed something."""

ALWAYS_ACCEPTED = (
    "add_node",
    "crash_guest node=1",
    "create_guest node=1 vmid=100",
    "delay delay=2ms",
    "delay_packet kind=mcast duration=1s",
    "delete node=1 path=nodes/pve1/qemu-server/110.conf",
    *(f"disk_fault node=1 fault={fault}" for fault in ("full", "io_error", "stuck", "slow", "lies")),
    "disk_load node=1",
    "drop_message",
    "drop_packet kind=mcast",
    "drop_token",
    "duplicate percent=50",
    "duplicate_packet kind=mcast",
    "edit_conf node=1 key=totem.token value=5000",
    "edit_conf node=1 key=totem.token value=5000 file=/etc/corosync/corosync.conf",
    "expected_votes node=1 votes=1",
    "fail_switch duration=5s",
    "fill_wal node=1",
    "flap_link node=1",
    "kill node=1",
    "kill node=1 process=pve-ha-lrm",
    "kill_permanently node=1",
    "loss percent=20",
    "migrate_guest node=1 vmid=110 target=2",
    "mkdir node=1 path=new",
    "partition nodes=1",
    "partition_one_way source=1 target=2",
    *(f"pause node=1 process={name} duration=15s" for name in ("corosync", "pmxcfs", "pve-ha-lrm", "host")),
    "power_loss node=1",
    "read node=1 path=nodes/pve1/qemu-server/110.conf",
    "reload_conf node=1",
    "rename node=1 path=nodes/pve1/qemu-server/110.conf to=nodes/pve2/qemu-server/110.conf",
    "reorder_packet kind=mcast",
    *(f"restart_service node=1 process={name}" for name in ("corosync", "pmxcfs", "pve-ha-lrm")),
    "send node=1",
    "set_disk node=1 profile=usb-stick",
    "set_timeout key=token value=1000",
    "shutdown node=1",
    "skew_clock node=1 offset=5min",
    "stall_disk node=1 duration=10s",
    "stop_services node=1",
    "write node=1",
    "write_in_place node=1 path=nodes/pve1/qemu-server/110.conf",
)
NEED_HA = (
    "break_watchdog",
    "ha_manager node=1 'command=crm-command disarm-ha freeze'",
    "ha_manager node=1 'command=crm-command migrate vm:110 pve2'",
    "ha_manager node=1 'command=crm-command node-maintenance enable pve1'",
    "ha_manager node=1 'command=remove vm:110'",
    "ha_manager node=1 'command=set vm:110 --state stopped'",
    *(f"kill node=1 process={name}" for name in ("pve-ha-crm", "watchdog-mux")),
    *(f"kill_permanently node=1 process={name}" for name in ("pve-ha-crm", "watchdog-mux")),
    *(f"pause node=1 process={name} duration=15s" for name in ("pve-ha-crm", "watchdog-mux")),
    "restart_service node=1 process=pve-ha-crm",
)
NEED_NO_HA = ("ha_manager node=1 'command=add vm:110'",)
NEED_QDEVICE = (
    "delay delay=20s nodes=qnetd",
    "loss percent=100 nodes=qnetd",
    "partition nodes=1,2",
    "partition nodes=qnetd",
    "qdevice_power",
)
ALWAYS_REFUSED = (
    "crash_guest node=1 vmid=120",
    "crash_guest node=1 vmid=999",
    "create_guest node=1 vmid=110",
    "create_guest node=2 vmid=110 kind=lxc",
    "delay delay=1s source=1 target=1",
    "delay_packet kind=mcast duration=0s",
    "disk_fault node=1 fault=slow factor=1",
    "disk_load node=1 duration=0s",
    "duplicate percent=0",
    "duplicate percent=50 nodes=qnetd",
    "fail_switch duration=0s",
    "flap_link node=1 duration=0s",
    "ha_manager node=1 'command=add vm:999'",
    "ha_manager node=1 'command=crm-command arm-ha'",
    "ha_manager node=1 'command=crm-command migrate vm:110 pve1'",
    "ha_manager node=1 'command=crm-command migrate vm:110 pve9'",
    "ha_manager node=1 'command=crm-command node-maintenance disable pve1'",
    "ha_manager node=1 'command=set vm:110 --state started'",
    "heal",
    "loss percent=0",
    "loss percent=50 nodes=qnetd",
    "migrate_guest node=1 vmid=999 target=2",
    "partition nodes=1,2 keep_qnetd=true",
    "partition_one_way source=1 target=1",
    "pause node=1 duration=0s",
    "qdevice_power power=on",
    "repair_disk node=1",
    "repair_guest",
    "restart node=1",
    "set_disk node=1 profile=nvme",
    "set_timeout key=token value=3000",
    "set_timeout key=token_coefficient value=900",
    "skew_clock node=1 offset=0s",
    "stall_disk node=1 duration=0s",
)
FAULTS = (*ALWAYS_ACCEPTED, *NEED_HA, *NEED_NO_HA, *NEED_QDEVICE, *ALWAYS_REFUSED)

BEHAVIOR = (
    ev.DatagramSent,
    ev.DatagramReceived,
    ev.ProcessStarted,
    ev.GuestStopped,
    ev.ToolAnswered,
    ev.FileRead,
    DiskIo,
)
"""What the cluster does, as opposed to the events that only repeat a fault, such as `LinkChanged`."""

CLUSTERS = pytest.mark.parametrize(("ha", "qdevice"), [(True, True), (True, False), (False, True), (False, False)])


def is_accepted(fault: str, *, ha: bool, qdevice: bool) -> bool:
    if fault in NEED_HA:
        return ha
    if fault in NEED_NO_HA:
        return not ha
    if fault in NEED_QDEVICE:
        return qdevice
    return fault in ALWAYS_ACCEPTED


def choose_cluster(fault: str) -> tuple[bool, bool]:
    """Return whether CI tries a fault with HA, and whether with a QDevice."""
    return fault not in NEED_NO_HA, fault in NEED_QDEVICE


def simulate(*faults: str, ha: bool, qdevice: bool, end_s: int = END_S) -> Simulation:
    timed = tuple(f"{fault} at={FAULT_S}s" for fault in faults)
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=2, ha=ha, qdevice=qdevice, fault=timed)))
    simulation.advance(seconds(end_s))
    return simulation


def list_behavior(simulation: Simulation) -> list[tuple[int, int, object]]:
    """Return the time, node, and content of what has happened, without the event IDs that any action would shift."""
    behavior = []
    for event in simulation.timeline:
        if isinstance(event.body, BEHAVIOR):
            content = event.body.source if isinstance(event.body, ev.DatagramReceived) else event.body
            behavior.append((event.time_ns, event.node, content))
    return behavior


@cache
def list_healthy_behavior(*, ha: bool, qdevice: bool, end_s: int = END_S) -> list[tuple[int, int, object]]:
    return list_behavior(simulate(ha=ha, qdevice=qdevice, end_s=end_s))


@pytest.mark.slow
def test_an_action_that_changes_nothing_does_not_count_as_a_change() -> None:
    simulation = simulate("break_watchdog", ha=True, qdevice=False)
    assert list_behavior(simulation) == list_healthy_behavior(ha=True, qdevice=False)


def test_every_action_has_an_example() -> None:
    assert {fault.split()[0] for fault in FAULTS} == set(INTERVENTION_TYPES)


@pytest.mark.slow
@CLUSTERS
def test_a_fault_is_refused_only_if_it_has_nothing_to_act_on(ha: bool, qdevice: bool) -> None:
    accepted = []
    for fault in FAULTS:
        try:
            build_scenario(ClusterOptions(nodes=2, ha=ha, qdevice=qdevice, fault=(fault,)))
        except UserError:
            continue
        accepted.append(fault)
    assert accepted == [fault for fault in FAULTS if is_accepted(fault, ha=ha, qdevice=qdevice)]


@CLUSTERS
def test_a_running_cluster_refuses_the_same_faults(ha: bool, qdevice: bool) -> None:
    run = Run(simulate(ha=ha, qdevice=qdevice))
    for fault in FAULTS:
        if not is_accepted(fault, ha=ha, qdevice=qdevice):
            with pytest.raises(UserError, match=r"\A[^\n]+\Z"):
                run.inject(fault)


@pytest.mark.slow
@CLUSTERS
def test_an_accepted_fault_changes_the_run_or_is_reported(ha: bool, qdevice: bool, exhaustive: bool) -> None:
    ignored = []
    for fault in FAULTS:
        if not is_accepted(fault, ha=ha, qdevice=qdevice):
            continue
        if not exhaustive and (ha, qdevice) != choose_cluster(fault):
            continue
        simulation = simulate(fault, ha=ha, qdevice=qdevice, end_s=0)
        for end_s in [END_S] if exhaustive else CHECK_TIMES_S:
            simulation.advance(seconds(end_s) - simulation.cursor_time_ns)
            has_changed = list_behavior(simulation) != list_healthy_behavior(ha=ha, qdevice=qdevice, end_s=end_s)
            if has_changed:
                break
        outcome = measure_outcome(simulation)
        is_dormant = any(get_row(State(state)).dormant for state in outcome.states_s)
        experiment = simulation.cursor.state.experiment
        awaits_fsync = experiment is not None and bool(experiment.untested_disks)
        assert not (has_changed and outcome.without_effect), fault
        if not (has_changed or is_dormant or awaits_fsync or outcome.without_effect):
            ignored.append(fault)
    assert ignored == []


@pytest.mark.parametrize(
    "fault",
    [
        "delay delay=2ms",
        "drop_message",
        "drop_packet kind=orf_token",
        "drop_token",
        "duplicate percent=50",
        "fail_switch duration=5s",
        "flap_link node=1",
        "loss percent=20",
        "partition nodes=1",
    ],
)
def test_a_single_node_has_no_network_faults(fault: str) -> None:
    with pytest.raises(UserError, match="no other node"):
        build_scenario(ClusterOptions(nodes=1, fault=(fault,)))


@pytest.mark.parametrize(
    "faults",
    [
        ("heal at=50s", "partition nodes=3"),
        ("loss percent=5", "loss percent=0 at=50s"),
        ("partition nodes=1,2,3", "add_node at=50s"),
        ("power_loss node=1", "restart node=1 at=50s"),
        ("break_watchdog", "ha_manager node=1 'command=add vm:110' at=50s"),
        ("ha_manager node=1 'command=add vm:110'", "kill node=1 process=watchdog-mux at=50s"),
        ("migrate_guest node=1 vmid=110 target=2", "crash_guest node=2 vmid=110 at=50s"),
        ("delete node=1 path=qemu-server/110.conf", "create_guest node=1 vmid=110 at=50s"),
        ("disk_load node=1", "disk_load node=1 duration=0s at=50s"),
        ("set_timeout key=consensus value=3750", "set_timeout key=token value=10000 at=50s"),
        ("write node=1 path=corosync.conf", "set_timeout key=token value=3000 at=50s"),
    ],
)
def test_another_action_can_give_a_fault_something_to_act_on(faults: tuple[str, ...]) -> None:
    scenario, _ = build_scenario(ClusterOptions(ha=False, fault=faults))
    assert len(scenario.interventions) == 2


@pytest.mark.parametrize(
    ("queued", "command"),
    [("disarm-ha freeze", "arm-ha"), ("enable-node-maintenance pve1", "node-maintenance disable pve1")],
)
def test_ha_manager_can_undo_a_command_that_was_written_to_its_queue(queued: str, command: str) -> None:
    write = f"write node=1 path=ha/crm_commands 'content={queued}'"
    undo = f"ha_manager node=1 'command=crm-command {command}' at=50s"
    scenario, _ = build_scenario(ClusterOptions(fault=(write, undo)))
    assert len(scenario.interventions) == 2


def test_only_a_refusal_gives_advice() -> None:
    run = totemviz.simulate(faults=["skew_clock node=1 offset=1s at=1s", "skew_clock node=1 offset=1s at=2s"])
    [sentence] = measure_first_run(run.advance("2s")).without_effect
    with pytest.raises(UserError) as refusal:
        run.inject("skew_clock node=1 offset=1s")
    reason, advice = str(refusal.value).rpartition(": ")[2].split("; ")
    assert reason in sentence
    assert advice not in sentence


def test_a_repair_before_its_fault_is_refused() -> None:
    with pytest.raises(UserError, match="'heal': no link is cut"):
        build_scenario(ClusterOptions(fault=("partition nodes=3 at=30s", "heal")))


class StutterDisk(DiskFault, frozen=True, kw_only=True, tag="stutter_disk"):
    """A fault that the package doesn't know, which stalls a disk for the first 2 s of every 3 s."""

    undone_by = "repair_disk"

    duration: Duration = seconds(9)

    def apply(self, world: SimulationApi, event: ev.EventId) -> None:
        for delay_ns in range(0, self.duration, seconds(3)):
            world.scheduler.after(delay_ns, world.hosts[self.node].storage.stall, int(seconds(2)), event)


def list_disk_states_s(*faults: str) -> list[tuple[float, State]]:
    reports = find_events(run_faults(13, *faults).timeline, Status, node=3, after_s=1)
    return [(round(event.time_ns / 1e9, 3), status.state) for event, status in reports if status.part is Part.DISK]


def test_each_stall_of_a_new_fault_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(INTERVENTION_TYPES, "stutter_disk", StutterDisk)
    states = list_disk_states_s("stutter_disk node=3 at=3s")
    assert [time_s for time_s, state in states if state is State.DISK_STALLED] == [3, 6, 9]
    assert [time_s for time_s, state in states if state is State.OK] == [5, 8, 11]


@pytest.mark.slow
def test_a_new_fault_can_be_repaired(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(INTERVENTION_TYPES, "stutter_disk", StutterDisk)
    states = list_disk_states_s("stutter_disk node=3 at=3s", "repair_disk node=3 at=4s")
    assert states[:2] == [(3, State.DISK_STALLED), (4, State.OK)]
    run = totemviz.simulate(ha=False).inject("stutter_disk node=3").advance("1s")
    assert not run.inject("repair_disk node=3").outcome().without_effect
    with pytest.raises(UserError, match="no link is cut"):
        run.inject("heal")


def test_every_action_is_undone_by_an_action_that_exists() -> None:
    assert {kind.undone_by for kind in INTERVENTION_TYPES.values()} <= {"", *INTERVENTION_TYPES}


def test_a_scenario_file_is_checked_after_the_options(tmp_path: Path) -> None:
    path = tmp_path / "watchdog.toml"
    path.write_text('seed = 2\n\n[[interventions]]\naction = "break_watchdog"\n', encoding="utf-8")
    with pytest.raises(UserError, match=r"watchdog\.toml:4: .*no watchdog"):
        totemviz.simulate(path)
    assert totemviz.simulate(path, ha=True).outcome().has_ha


def test_the_shell_refuses_a_fault_in_one_line() -> None:
    result = run_totemviz("run", "--no-ha", "--headless", "--fault", "kill node=1 process=watchdog-mux")
    assert (result.returncode, result.stdout) == (2, "")
    assert len(result.stderr.splitlines()) == 1


def test_a_fault_that_finds_nothing_to_act_on_is_reported() -> None:
    run = totemviz.simulate(faults=["power_loss node=3 at=1s", "power_loss node=3 at=2s"]).advance("2s")
    [sentence] = run.outcome().without_effect
    assert "2.0 s" in sentence
    assert "already off" in sentence
    assert sentence in str(run.outcome())


@pytest.mark.slow
def test_a_disk_fault_on_a_node_that_is_off_is_reported() -> None:
    run = totemviz.simulate(faults=["power_loss node=3 at=1s", "stall_disk node=3 duration=9s at=2s"]).advance("2s")
    assert len(measure_first_run(run).without_effect) == 1


def test_starting_a_running_qnetd_host_keeps_its_connections() -> None:
    faults = ("qdevice_power at=0s", "qdevice_power power=on at=0s", "qdevice_power power=on at=8s")
    timeline = run_faults(9, *faults, nodes=2, qdevice=True).timeline
    _, last = find_events(timeline, ev.QnetdConnectionsChanged)[-1]
    assert last == ev.QnetdConnectionsChanged((1, 2), True)
    assert not find_events(timeline, ev.QnetdConnectionsChanged, after_s=8)


def test_a_lesson_can_repeat_what_the_learner_has_done() -> None:
    simulation = Simulation(*build_scenario(ClusterOptions()))
    simulation.intervene(BreakWatchdog(node=2))
    assert simulation.find_intervention_error(BreakWatchdog(node=2))
    simulation.intervene(BreakWatchdog(node=2, scripted=True))
    assert len(simulation.world.applied) == 2


def test_expected_votes_that_the_qdevice_overrides_are_reported() -> None:
    faults = ["qdevice_power at=5s", "power_loss node=2 at=5s", "expected_votes node=1 votes=1 at=60s"]
    outcome = totemviz.simulate(nodes=2, qdevice=True, ha=False, faults=faults).advance("56s").outcome()
    [sentence] = outcome.without_effect
    assert "QDevice" in sentence
    assert outcome.inquorate == ("pve1",)


def test_a_guest_is_not_overwritten_by_a_second_create() -> None:
    world = run_faults(5, "create_guest node=1 config=first at=3s", "create_guest node=1 config=second at=4s")
    assert [body.reason for _, body in find_events(world.timeline, ev.ToolAnswered)] == ["vmid_in_use"]
    assert world.hosts[1].processes.read_file("nodes/pve1/qemu-server/100.conf") == b"first"


def test_no_demo_has_a_fault_that_would_be_refused() -> None:
    paths = sorted((ROOT / "lessons" / "demos").glob("*.toml"))
    assert paths
    for path in paths:
        assert not list(iter_inapplicable_interventions(*load_scenario(path))), path
