"""Every action happens at the moment on the screen, and leads to an outcome within a few presses."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import islice, product

import msgspec
import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.conformance.recorded_daemon import COROSYNC_3_1_QUIRKS, apply_quirks
from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from tests.session.tour import Tour, start
from tests.tiers import IS_NIGHTLY, mark_all_but
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events import events as ev
from totemviz.events.status import State
from totemviz.jobs import run_job
from totemviz.model.spans.periods import select_spans
from totemviz.model.steps.layers import CASCADE_LAYERS, Picture
from totemviz.model.steps.resync import ResyncStage
from totemviz.model.steps.stages import VISIT_STAGE_TYPES
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem import effects as totem
from totemviz.session.pacer import FRAME_S, Pacer
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.session.variants import switch_host_model_job
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.tui.faults.catalog import (
    ALL_FAULTS,
    FAULT_GROUPS,
    QDEVICE_GROUP,
    FaultMenuEntry,
    list_link_faults,
    list_node_faults,
    list_packet_faults,
)
from totemviz.tui.faults.suggested_write import suggest_write
from totemviz.units import MS, SECOND, Duration

MAX_PRESSES = {Picture.RACK: 25, Picture.RING: 40}
MAX_RANDOM_PRESSES = 50

DAMAGE = {
    do.StartNode: do.CutPower(node=3),
    do.RepairDisk: do.InjectDiskFault(node=3, fault="stuck"),
    do.RestoreLinks: do.CutLinks(nodes=(3,)),
    do.RepairGuest: do.CrashGuest(node=3, can_start="nowhere"),
}
"""What each kind of repair needs to repair."""


def build(tour: Tour, entry: FaultMenuEntry, nodeid: int) -> do.Intervention:
    nodes = list(tour.session.cursor.state.nodes.values())
    return entry.build_intervention(nodeid, entry.default.format(half="A"), nodes)


def check_ending(tour: Tour, intervention: do.Intervention, picture: Picture) -> None:
    tour.act(intervention)
    tour.finish(MAX_RANDOM_PRESSES if intervention.is_random else MAX_PRESSES[picture])
    tour.check_cascade()


def step_to_stage(tour: Tour, stage: int) -> int:
    """Step to a stage of the first visit, and return the ID of the holder."""
    for _ in range(stage - 1):
        tour.forward()
    visit = tour.session.cursor.state.visit
    assert visit.stage == stage
    return visit.node


# Every menu


NIGHTLY_LABELS = {
    "Kill corosync and pmxcfs on {node} (systemd restarts them)",
    "Kill corosync and pmxcfs on {node} permanently",
    "Start {node} again",
    "Stop corosync and pmxcfs on {node} cleanly",
    "Pause pmxcfs on {node}",
    "Freeze all processes on {node}, like a paused VM",
    "Change the clock on {node}",
    "Add a node",
    "Stall the disk on {node}",
    "Slow down the disk on {node}",
    "Change the disk type on {node}",
    "Fill the disk on {node}",
    "Cause disk I/O errors on {node}",
    "Run a backup on {node}",
    "Repair the disk on {node}",
    "Isolate {node}",
    "Partition the cluster",
    "Turn off the switch",
    "Turn off all switches",
    "Set packet loss on all links",
    "Set the delay on all links",
    "Make the NIC on {node} flap",
    "Disarm HA (run the command on {node})",
    "Arm HA again (run the command on {node})",
    "Crash the guests on {node}",
    "Repair all guests",
    "Run ha-manager on {node}",
    "Reboot or shut down {node}",
    "Break the watchdog on {node}",
    "Start the QNetd host again",
    "Disconnect {node} from the QNetd host",
    "Override a timeout on all nodes",
    "Edit corosync.conf on {node}",
    "Run corosync-cfgtool -R (reload) on {node}",
    "Set the delay on the link",
    "Set packet loss on the link",
}
"""The entries that only the nightly tier follows. In CI, stories run their faults. Don't add an entry that has none."""

BRIEF_KINDS = (do.DropToken, do.DropMessage, do.WriteFile)
"""CI follows the other entries on the rack, and these on the ring too. Other tests follow longer faults on the ring."""

TYPICAL_KINDS = (*BRIEF_KINDS, do.CutPower)
"""The kinds of entry for which CI also checks the way back."""


def list_menu_cases() -> Iterator[object]:
    for entry in *ALL_FAULTS, *list_link_faults(3, 1, "the link"):
        marks = [pytest.mark.nightly] if entry.label in NIGHTLY_LABELS else []
        yield pytest.param(entry, Picture.RACK, id=f"{entry.label}-rack", marks=marks)
        marks = [] if entry.kind in BRIEF_KINDS else [pytest.mark.nightly]
        yield pytest.param(entry, Picture.RING, id=f"{entry.label}-ring", marks=marks)


@pytest.mark.slow
@pytest.mark.parametrize(("entry", "picture"), list(list_menu_cases()))
def test_entry_of_the_fault_menu(entry: FaultMenuEntry, picture: Picture) -> None:
    has_qdevice = entry in FAULT_GROUPS[QDEVICE_GROUP]
    tour = start(picture, nodes=2 if has_qdevice else 3, qdevice=has_qdevice)
    intervention = build(tour, entry, 2 if has_qdevice else 3)
    is_qnetd_repair = intervention == do.SetQdevicePower(power="on")
    damage = do.SetQdevicePower(power="off") if is_qnetd_repair else DAMAGE.get(entry.kind)
    if intervention == do.RunHaManager(node=3, command="crm-command arm-ha"):
        damage = do.RunHaManager(node=3, command="crm-command disarm-ha freeze")
    if damage is not None:
        assert tour.session.find_intervention_error(intervention)
        tour.act(damage)
        tour.session.advance(30 * SECOND)
        tour = Tour(tour.stepper)
    check_ending(tour, intervention, picture)
    if picture is Picture.RACK and damage is None and (IS_NIGHTLY or entry.kind in TYPICAL_KINDS):
        tour.check_way_back()
        assert tour.session.moment == tour.frames[0].moment


@pytest.mark.nightly
def test_way_back_through_a_split_on_the_ring() -> None:
    tour = start(nodes=4)
    check_ending(tour, do.CutLinks(nodes=(1, 3)), Picture.RING)
    tour.check_way_back()


MOMENTS = [(1, 0, True), (2, 0, True), (3, 0, True), (4, 0, True), (2, 0, False), (4, 3, True), (4, 1, False)]
"""The stage of the visit, the number of steps back from it, and whether the node holds the token."""

CI_MOMENTS = [[(1, 0, True)], [], [], MOMENTS]
"""The moments at which CI tries each entry of the node menu. The last entry has a brief experiment."""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("entry", "stage", "backward", "is_holder"),
    [
        pytest.param(entry, *moment, marks=[] if moment in CI_MOMENTS[entry] else [pytest.mark.nightly])
        for moment in MOMENTS
        for entry in range(4)
    ],
)
def test_entry_of_the_node_menu(entry: int, stage: int, backward: int, is_holder: bool) -> None:
    tour = start()
    holder = step_to_stage(tour, stage)
    for _ in range(backward):
        tour.back()
    nodeid = holder if is_holder else holder % 3 + 1
    intervention = build(tour, list_node_faults(tour.session.cursor.state, nodeid)[entry], nodeid)
    check_ending(tour, intervention, Picture.RING)
    assert len(tour.session.branches) == 1


@pytest.mark.parametrize("entry", range(4))
@pytest.mark.parametrize("kind", ["mcast", "orf_token"])
@pytest.mark.slow
def test_entry_of_the_packet_menu(entry: int, kind: str) -> None:
    tour = start()
    tour.act(do.SendMessage(node=3))
    packets = []
    while not packets:
        tour.forward()
        in_flight = tour.session.cursor.state.packets_in_flight.values()
        packets = [packet for packet in in_flight if packet.kind == kind]
    check_ending(tour, build(tour, list_packet_faults(packets[0])[entry], 0), Picture.RING)
    assert tour.session.cursor_time_ns < 10 * SECOND
    tour.check_way_back()


# The moment on the screen


def list_events_since(tour: Tour, event_id: int, *kinds: type) -> list[ev.Event]:
    return [event for event in tour.session.timeline[event_id + 1 :] if isinstance(event.body, kinds)]


@pytest.mark.slow
@pytest.mark.parametrize("stage", [1, 2, 3])
def test_holder_that_dies_takes_the_token_and_its_unsent_message_with_it(stage: int) -> None:
    tour = start()
    holder = step_to_stage(tour, 1)
    tour.act(do.SendMessage(node=holder))
    step_to_stage(tour, stage)
    position = tour.session.cursor.position
    tour.act(do.CutPower(node=holder))
    assert tour.session.cursor.state.token.status == "lost"
    tour.session.advance(SECOND)
    assert not list_events_since(tour, position, totem.TokenReceived)
    assert bool(list_events_since(tour, position, totem.PacketDelivered)) == (stage == 3)

    restored = restore_session(serialize_session(tour.session), tour.session.conf)
    assert not restored.warning
    assert restored.timeline.digest() == tour.session.timeline.digest()


@pytest.mark.slow
@pytest.mark.parametrize("stage", [1, 2])
def test_holder_sends_in_its_own_visit(stage: int) -> None:
    tour = start()
    holder = step_to_stage(tour, stage)
    now_ns = tour.session.cursor_time_ns
    tour.act(do.SendMessage(node=holder))
    visit = tour.session.cursor.state.visit
    assert (visit.node, visit.started_ns, visit.stage) == (holder, now_ns, stage)
    for _ in range(3 - stage):
        tour.forward()
    assert tour.session.cursor.state.visit.multicast.count == 1
    assert len(tour.session.branches) == 1


@pytest.mark.slow
def test_stepping_by_stage_changes_no_event() -> None:
    tour = start(fault=("loss percent=20 at=4.7s",))
    while tour.session.cursor_time_ns < 9 * SECOND:
        tour.stepper.forward(9 * SECOND)
    whole = Simulation(tour.session.scenario, tour.session.conf)
    whole.advance(9 * SECOND)
    assert whole.timeline.digest() == tour.session.timeline.digest()


@pytest.mark.parametrize("detour", mark_all_but(["none"], ["none", "restored", "other model"], pytest.mark.slow))
def test_action_does_not_come_back_after_a_step_back(detour: str) -> None:
    tour = start()
    tour.act(do.CutPower(node=1))
    if detour == "restored":
        tour = Tour(Stepper(restore_session(serialize_session(tour.session), tour.session.conf)))
    elif detour == "other model":
        run_job(switch_host_model_job(tour.session, HostModel.ARTICLE))
    while tour.session.cursor.state.last_intervention is not None:
        tour.back()
    tour.act(do.CutPower(node=2))
    tour.session.advance(SECOND)
    assert [nodeid for nodeid, node in tour.session.cursor.state.nodes.items() if node.is_powered_off] == [2]


@pytest.mark.slow
@pytest.mark.parametrize("presses", [0, 3])
def test_impossible_action_is_refused_and_creates_no_branch(presses: int) -> None:
    tour = start()
    tour.act(do.CutPower(node=1))
    for move in [tour.forward] * presses + [tour.back] * presses:
        move()
    for intervention in do.SendMessage(node=1), do.CutPower(node=1), do.StartNode(node=2), do.RestoreLinks():
        with pytest.raises(ValueError):
            tour.act(intervention)
        assert len(tour.session.branches) == len(tour.session.world.applied) == 1
        assert tour.session.moment == tour.frames[-1].moment


# Before and after an experiment


@pytest.mark.slow
def test_clock_stays_if_nothing_is_going_to_happen() -> None:
    tour = Tour(Stepper(start().session, CASCADE_LAYERS))
    assert (tour.forward(), len(tour.frames)) == (MoveResult.IDLE, 1)
    check_ending(tour, do.DropToken(), Picture.RACK)
    outcome = tour.session.moment
    assert (tour.forward(), tour.session.moment) == (MoveResult.IDLE, outcome)
    assert outcome.time_ns < 6 * SECOND


@pytest.mark.slow
def test_every_stage_is_a_step_again_after_the_outcome() -> None:
    tour = start()
    check_ending(tour, do.DropMessage(target=1), Picture.RING)
    assert any(step.skipped_laps for step in tour.steps)
    stages = [tour.session.cursor.state.visit.stage for _ in range(8) if tour.forward() is MoveResult.STEP]
    assert stages == [1, 2, 3, 4] * 2


def play(tour: Tour, until_ns: int) -> MoveResult:
    pacer = Pacer(tour.stepper)
    result = MoveResult.LIMIT
    while result is MoveResult.LIMIT and tour.session.cursor_time_ns < until_ns:
        result = run_job(pacer.play_job(tour.stepper, FRAME_S, speed=10))
    return result


def test_playback_continues_after_a_brief_experiment_and_its_laps_do_not_count_as_skipped() -> None:
    tour = start()
    tour.act(do.SendMessage(node=1))
    assert play(tour, 7 * SECOND) is MoveResult.LIMIT
    tour.forward()
    tour.act(do.DropMessage(target=1))
    assert not any(step.skipped_laps for step in tour.steps)


def test_outcome_comes_once_even_if_no_event_follows() -> None:
    tour = start(Picture.RACK, nodes=1, ha=False)
    tour.act(do.CutPower(node=1))
    assert play(tour, 100 * SECOND) is MoveResult.OUTCOME
    outcome = tour.session.moment
    assert play(tour, 100 * SECOND) is MoveResult.LIMIT
    assert tour.stepper.back() and tour.session.moment == outcome


@pytest.mark.slow
def test_saved_run_has_the_same_outcome() -> None:
    tour = start()
    check_ending(tour, do.DropToken(), Picture.RING)
    restored = restore_session(serialize_session(tour.session), tour.session.conf)
    assert Stepper(restored).headline == tour.frames[-1].headline


@pytest.mark.slow
def test_new_action_gives_recurring_trouble_its_steps_again() -> None:
    tour = start(Picture.RACK, ha=False)
    tour.act(do.FlapLink(node=3, duration=Duration(60 * SECOND)))
    while tour.steps[-1].kind is not StepKind.RECURS:
        tour.forward()
    assert all(step.can_recur for step in tour.steps if step.kind is StepKind.ENDS)
    tour.act(do.SendMessage(node=1))
    steps = islice(tour.stepper.iter_steps(), MAX_RANDOM_PRESSES)
    assert State.TOKEN_LOST in (step.spans[0].state for step in steps if step.spans)


@pytest.mark.slow
def test_recurring_problem_hides_the_stages_unless_a_lesson_guides_the_user() -> None:
    tour = start(Picture.RING, ha=False)
    tour.act(do.FlapLink(node=3, duration=Duration(60 * SECOND)))
    while tour.steps[-1].kind is not StepKind.RECURS:
        tour.forward()
    assert tour.steps[-1].hides_repeats
    guided = replace(tour.stepper, is_guided=True)
    next(step for step in guided.iter_steps(60 * SECOND) if not step.is_cascade_step)
    assert tour.stepper.step is None


# Repeats and order

RESTARTS = list(product([3, 4, 5], range(14_000, 15_000, 125)))
"""The number of nodes, and the time in milliseconds at which the last node starts again."""
LATE_LINK = (4, 14_375)


@pytest.mark.slow
@pytest.mark.parametrize("restart", mark_all_but([LATE_LINK], RESTARTS, pytest.mark.nightly), ids=str)
def test_restart_takes_few_presses(restart: tuple[int, int]) -> None:
    """Depending on the phase of its pings, an older knet brings one link up only after the node has rejoined."""
    nodes, restart_ms = restart
    scenario, conf = build_scenario(ClusterOptions(nodes=nodes, fault=(f"power_loss node={nodes} at=5s",)))
    if restart == LATE_LINK:  # The current knet brings up all links in time.
        scenario = msgspec.structs.replace(scenario, quirks=COROSYNC_3_1_QUIRKS, pmxcfs_quirks=PMXCFS_9_1_6)
        conf = apply_quirks(conf, COROSYNC_3_1_QUIRKS)
    session = Simulation(scenario, conf)
    session.warm_up()
    session.advance(restart_ms * MS - session.cursor_time_ns)
    tour = Tour(Stepper(session))
    tour.act(do.StartNode(node=nodes))
    tour.finish(30)
    checks = list_events_since(tour, tour.frames[0].moment.event_id, totem.RetransmitChecked)
    resent = [seq for check in checks for seq in check.body.resent]
    repeats = sum(seq != resent[0] for seq in resent)
    counts = [frame.headline[0] for frame in tour.frames[1:] if frame.step.kind is StepKind.REPEATS]
    assert len(counts) == bool(repeats)
    assert repeats or restart != LATE_LINK, "choose another restart with a late link, so that CI covers one"
    if repeats:
        assert f" {repeats} " in counts[0]
        tour.check_way_back()


@pytest.mark.slow
def test_slow_link_does_not_repeat_the_same_request() -> None:
    tour = start(ha=False, fault=("delay source=3 target=2 delay=20ms at=5s", "send node=3 at=6s"))
    tour.finish(30)


@pytest.mark.nightly
def test_versions_are_compared_in_one_step() -> None:
    tour = start(Picture.RACK)
    tour.act(suggest_write(tour.session.cursor.state, 1))  # Otherwise, the whole resync is one step.
    tour.finish(30)
    tour.act(do.PauseProcess(node=3, duration=Duration(8 * SECOND)))
    for _ in range(6):
        tour.forward()
    tour.act(do.PauseProcess(node=3, duration=Duration(80 * SECOND), process="pmxcfs"))
    tour.finish(30)
    assert sum(step.kind is StepKind.SYNC for step in tour.steps) == len(ResyncStage)


@pytest.mark.slow
def test_removal_comes_before_the_loss_of_quorum() -> None:
    tour = start(Picture.RACK)
    tour.act(do.CutLinks(nodes=(3,)))
    states = [step.spans[0].state for step in tour.stepper.iter_steps(12 * SECOND)]
    assert states.index(State.REMOVED) < states.index(State.NO_QUORUM)


@pytest.mark.slow
def test_refused_write_is_reported_at_once_and_only_once() -> None:
    tour = start(Picture.RACK)
    tour.act(do.CutLinks(nodes=(1,)))
    while tour.steps[-1].spans[0].state is not State.NO_QUORUM:
        tour.forward()
    tour.act(suggest_write(tour.session.cursor.state, 1))
    assert tour.stepper.step.spans[0].state is State.WRITE_FAILED
    assert State.WRITE_FAILED not in [step.spans[0].state for step in tour.stepper.iter_steps(20 * SECOND)]


@pytest.mark.nightly
def test_failed_start_is_one_step_per_node_and_a_useless_repair_says_so() -> None:
    tour = start(Picture.RACK)
    check_ending(tour, DAMAGE[do.RepairGuest], Picture.RACK)
    failures = [span for step in tour.steps for span in step.spans if span.state is State.GUEST_START_FAILED]
    assert len(failures) == len({span.status.peers for span in failures}) == 2
    tour.act(do.RepairGuest())
    tour.skip_to_outcome()
    assert "VM 130" in " ".join(tour.stepper.headline)


@pytest.mark.slow
def test_timer_that_an_action_has_stopped_is_not_announced() -> None:
    tour = start(Picture.RACK)
    tour.act(do.CutLinks(nodes=(3,)))
    while tour.steps[-1].spans[0].state is not State.LOCK_LOST:
        tour.forward()
    tour.act(do.CutPower(node=3))
    tour.forward()
    (countdown,) = tour.steps[-1].spans
    assert countdown.state is State.WATCHDOG_OVERDUE
    assert tour.stepper.headline[1:] == [countdown.row.meaning]


# Outcomes

PAUSE = "pause node=2 process=pmxcfs duration=40s"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "words", "is_said"),
    [
        (["pause node=3 duration=4s"], "in time", True),
        (["pause node=3 duration=10s"], "in time", False),
        (["break_watchdog node=3"], "could run twice", True),
        (["break_watchdog node=3", "partition nodes=3"], "could run twice", False),
        (["disk_fault node=3 fault=lies"], "lost power", True),
        (["disk_fault node=3 fault=stuck", "power_loss node=3"], "would reveal", False),
        (["expected_votes node=3 votes=1"], "recovered", False),
        (["partition nodes=3", "send node=1"], "A and B delivered", True),
        pytest.param(
            ["disk_fault node=3 fault=slow factor=10000", "power_loss node=3"],
            "now runs on",
            True,
            marks=pytest.mark.nightly,
        ),
        pytest.param(
            ["break_watchdog node=3", "pause node=3 duration=10s"], "could run twice", True, marks=pytest.mark.nightly
        ),
        pytest.param([PAUSE], "watchdog on B", True, marks=pytest.mark.nightly),
        ([PAUSE, "disk_fault node=3 fault=slow factor=2", "repair_disk node=3 at=30s"], "avoided", False),
        (["partition nodes=3", "heal at=20s"], "C avoided", True),
        (["partition nodes=3", "heal at=70s"], "didn't prevent", True),
        (["disk_fault node=3 fault=full", "repair_disk node=3 at=12s"], "too late", False),
        (["partition nodes=3", "expected_votes node=3 votes=1 at=70s"], "C was fenced", True),
        (
            ["partition nodes=3", "heal at=20s", "disk_fault node=2 fault=lies", "repair_disk node=2 at=60s"],
            "avoided",
            True,
        ),
        (["flap_link node=3 duration=1ns", "heal at=6s"], "recovered", False),
        (["power_loss node=2", "ha_manager node=1 command='crm-command migrate vm:110 pve2' at=20s"], "ignored", True),
        pytest.param(
            ["disk_fault node=3 fault=lies", "pause node=3 duration=10s"], "lost power", True, marks=pytest.mark.nightly
        ),
        (["partition nodes=3", "expected_votes node=3 votes=1 at=15s"], "avoided", False),
        (["mkdir node=1 path=nodes"], "File exists", True),
        (["pause node=3 duration=5.8s at=20s"], "out of the membership", True),
        pytest.param(["pause node=3 process=host duration=3min"], "recovered", True, marks=pytest.mark.nightly),
        (["break_watchdog node=3", "pause node=3 process=host duration=3min"], "recovered", False),
    ],
)
def test_outcome_says_what_was_and_was_not_tested(
    faults: list[str], words: str, is_said: bool, exhaustive: bool
) -> None:
    tour = start(Picture.RACK, fault=tuple(fault if " at=" in fault else f"{fault} at=5s" for fault in faults))
    if exhaustive:
        tour.finish(40)
    else:
        tour.skip_to_outcome()
    assert (words in " ".join(tour.stepper.headline)) == is_said, tour.stepper.headline


@pytest.mark.slow
def test_hanging_write_is_reported_first_and_only_once() -> None:
    faults = "disk_fault node=3 fault=stuck at=5s", "write node=3 path=a at=20s", "write node=1 path=b at=21s"
    tour = start(Picture.RACK, ha=False, fault=faults)
    tour.finish(60)
    first, *others = tour.stepper.headline
    assert "write on C" in first and "write on C" not in " ".join(others)


# Any two actions

_PAIRED_ENTRIES = [entry for entry in ALL_FAULTS if entry not in FAULT_GROUPS[QDEVICE_GROUP]]


@pytest.mark.nightly
@settings(max_examples=60, phases=[Phase.generate])  # Shrinking would take hours.
@given(data=st.data())
def test_any_two_actions(data: st.DataObject) -> None:
    node_count = data.draw(st.integers(2, 5), label="nodes")
    tour = start(data.draw(st.sampled_from([Picture.RACK, Picture.RING])), nodes=node_count)
    session = tour.session
    expected = []
    for _ in range(2):
        for _ in range(data.draw(st.integers(0, 8), label="presses")):
            tour.forward()
        if data.draw(st.booleans(), label="steps back") and len(tour.frames) > 1:
            tour.back()
        entry = data.draw(st.sampled_from(_PAIRED_ENTRIES))
        intervention = build(tour, entry, data.draw(st.integers(1, node_count), label="node"))
        seen = session.moment
        branch_count = len(session.branches)
        try:
            tour.act(intervention)
        except ValueError:
            assert (session.moment, len(session.branches)) == (seen, branch_count)
            continue
        action = session.world.applied[-1]
        assert action.at == seen.time_ns
        unseen = session.timeline[seen.event_id + 1 : action.after_event + 1]
        stages = [type(event.body) for event in unseen if isinstance(event.body, VISIT_STAGE_TYPES)]
        # A node installs a membership during the last stage of a visit, and an action can't interrupt a stage.
        is_in_last_stage = isinstance(session.timeline[seen.event_id].body, totem.MembershipInstalled)
        assert not stages or (is_in_last_stage and stages == [totem.TokenPassed])
        expected = [*(each for each in expected if each.after_event < seen.event_id), action]
        assert list(session.world.applied) == expected
    if session.cursor.state.experiment is not None and not tour.stepper.is_at_outcome:
        tour.finish(3 * MAX_RANDOM_PRESSES)
        tour.check_cascade()


@pytest.mark.slow
def test_fault_that_is_over_is_no_candidate_for_a_later_outcome() -> None:
    faults = ("fail_switch duration=5s at=5s", "power_loss node=3 at=100s")
    simulation = Simulation(*build_scenario(ClusterOptions(links=2, fault=faults)))
    simulation.world.run_until(115 * SECOND)
    simulation.seek_to_simulated_end()
    state = simulation.cursor.state
    assert select_spans(state.spans, State.TOKEN_LOST, State.TOKEN_RESENT)
    assert state.experiment.list_candidate_faults(state.spans, state.time_ns) == []
