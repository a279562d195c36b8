"""A requested stop ranks below every unplanned problem, and an outcome omits what explains nothing."""

import gzip
import re
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.recording.recordings import DATA, LAB, open_paths
from totemviz.events.status import State
from totemviz.examples.recordings import find_recording
from totemviz.model.narration.clauses import Phraser
from totemviz.model.outcomes.summary import list_named_spans
from totemviz.model.spans.periods import collect_nodes, collect_states, list_periods, select_spans
from totemviz.model.spans.spans import Span
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.model.steps.step import Step, StepKind
from totemviz.model.tiles import Tile
from totemviz.session.session import Session
from totemviz.session.stepper import Stepper
from totemviz.units import SECOND
from totemviz.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.views.timeline.scene_renderer import draw_timeline

TIMESTAMP_LENGTH = len("Dec 17 16:28:04.412")
TILE_ROWS = 5


def cut_before_shutdown(logs: list[Path], directory: Path) -> list[Path]:
    """Return copies of the logs that end before the first node begins its final shutdown."""
    lines = {log.stem: gzip.decompress(log.read_bytes()).decode().splitlines(keepends=True) for log in logs}
    end = min(max(line for line in log if "shut down by" in line) for log in lines.values())[:TIMESTAMP_LENGTH]
    for name, log in lines.items():
        (directory / name).write_text("".join(line for line in log if line < end), encoding="utf-8")
    return [directory / name for name in lines]


def play(session: Session, picture: Picture = Picture.RACK) -> list[Step]:
    """Step to the outcome, and return the steps before it."""
    return list(Stepper(session, PICTURE_LAYERS[picture]).iter_steps())


def read_outcome(session: Session) -> str:
    play(session)
    return " ".join(Stepper(session).headline)


def list_named(session: Session) -> list[Span]:
    """Return the spans that the outcome names."""
    play(session)
    state = session.cursor.state
    periods = list_periods(state.spans, session.end_ns)
    return list_named_spans(state.spans, periods, Phraser.with_labels(state, session.end_ns))


def export_logs(
    directory: Path, *faults: str, duration: str, cluster: str = "--nodes 3", ha: bool = False
) -> list[Path]:
    options = [*cluster.split(), *(word for fault in faults for word in ("--fault", fault))]
    assert (
        run_totemviz("export", "--ha" if ha else "--no-ha", *options, "--for", duration, "--logs", directory).returncode
        == 0
    )
    return sorted(directory.iterdir())


@pytest.mark.slow
@pytest.mark.parametrize(
    "directory",
    [DATA / "two-links-logs", pytest.param(LAB / "kill", marks=pytest.mark.nightly)],
    ids=lambda path: path.name,
)
def test_final_shutdown_doesnt_change_the_outcome(directory: Path, tmp_path: Path) -> None:
    logs = sorted(directory.glob("*.log.gz"))
    whole = open_paths(logs)
    cut = open_paths(cut_before_shutdown(logs, tmp_path))
    assert whole.cursor_time_ns == cut.cursor_time_ns
    assert read_outcome(whole) == read_outcome(cut)
    assert list_named(cut)


@pytest.mark.slow
def test_healthy_recording_opens_on_its_traffic_and_has_one_step_for_its_shutdown() -> None:
    session = open_paths((LAB / "coldboot-busy").iterdir())
    assert session.cursor_time_ns < SECOND
    steps = play(session, Picture.RING)
    stop = steps[-1]
    assert collect_states(stop.spans) == {State.COROSYNC_DOWN}
    assert collect_nodes(stop.spans) == {1, 2, 3}
    assert steps[-2].moment.time_ns < stop.spans[0].start_ns
    assert collect_states(list_named(session)) == {State.COROSYNC_DOWN}
    verdict, _stop = Stepper(session).headline
    assert "No incident" in verdict


@pytest.mark.slow
def test_synchronization_during_the_shutdown_doesnt_inherit_the_updates_of_the_startup() -> None:
    # The log of the leader says "sent all (0) updates" after pmxcfs on pve1 has stopped.
    session = open_paths((LAB / "coldboot-pmxcfs").iterdir())
    assert collect_states(list_named(session)) == {State.COROSYNC_DOWN}


@pytest.mark.slow
def test_replay_and_explain_both_lead_with_the_pause_before_a_reboot(tmp_path: Path) -> None:
    logs = export_logs(tmp_path, "pause node=3 duration=5s", "shutdown node=1 reboot=true at=40s", duration="110s")
    session = open_paths(logs)
    reboot = [step for step in play(session) if step.kind is StepKind.BEGINS and 1 in collect_nodes(step.spans)]
    assert [step.spans[0].state for step in reboot] == [State.TOKEN_TIMEOUT, State.SHUTTING_DOWN, State.CAUGHT_UP]
    assert not any(span.is_planned for span in list_named(session))
    _effect, cause, *_ = Stepper(session).headline
    assert cause in session.build_report().headline


@pytest.mark.slow
def test_stop_isnt_merged_into_an_earlier_loss_of_a_node(tmp_path: Path) -> None:
    stops = "stop_services node=1 at=30s", "stop_services node=2 at=33s"
    session = open_paths(export_logs(tmp_path, "power_loss node=3 at=10s", *stops, duration="36s"))
    worst, *others = list_named(session)
    assert (worst.state, worst.node) == (State.REMOVED, 3)
    assert all(span.start_ns < worst.start_ns + SECOND for span in others)


@pytest.mark.slow
def test_lasting_effect_of_a_stop_is_reported_if_nothing_else_happened(tmp_path: Path) -> None:
    stops = "stop_services node=1 at=10s", "stop_services node=2 at=15s", "restart node=2 at=40s"
    worst, *others = list_named(open_paths(export_logs(tmp_path, *stops, duration="50s")))
    assert (worst.state, worst.node) == (State.NO_QUORUM, 3)
    assert State.COROSYNC_DOWN in collect_states(others)


@pytest.mark.slow
def test_failure_during_a_planned_outage_is_an_incident(tmp_path: Path) -> None:
    logs = export_logs(tmp_path, "stop_services node=1 at=10s", "power_loss node=2 at=20s", duration="40s")
    worst, *others = list_named(open_paths(logs))
    assert (worst.state, worst.node, worst.is_planned) == (State.NO_QUORUM, 3, False)
    assert any(span.state is State.KNET_DOWN and 2 in span.status.peers for span in others)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cluster", "faults", "duration", "effect"),
    [
        ("--nodes 5", ["power_loss node=3 at=10s"], "30s", (State.REMOVED, 3)),
        ("--nodes 3", ["stop_services node=2 at=12s", "stop_services node=3 at=50s"], "55s", (State.NO_QUORUM, 3)),
        ("--nodes 2 --qdevice", ["qdevice_power power=off at=20s"], "70s", (State.NO_QUORUM, 2)),
        ("--nodes 2", ["restart node=1 at=15s"], "30s", (State.NO_QUORUM, 2)),
    ],
)
def test_stop_hides_neither_a_failure_nor_its_own_harm(
    cluster: str, faults: list[str], duration: str, effect: tuple[State, int], tmp_path: Path
) -> None:
    logs = export_logs(tmp_path, "stop_services node=1 at=10s", *faults, duration=duration, cluster=cluster)
    worst, *_ = list_named(open_paths(logs))
    assert (worst.state, worst.node) == effect


@pytest.mark.slow
@pytest.mark.parametrize("pattern", ["*", "*.log.gz"], ids=["with-conf", "without-conf"])
def test_lost_leave_message_doesnt_turn_a_stop_into_a_failure(pattern: str) -> None:
    named = list_named(open_paths(sorted((DATA / "mtu-hole-logs").glob(pattern))))
    assert collect_nodes(select_spans(named, State.REMOVED)) == {3}


def test_lasting_loss_of_quorum_after_a_stop_follows_the_earlier_incident(tmp_path: Path) -> None:
    logs = export_logs(tmp_path, "power_loss node=3 at=10s", "shutdown node=2 at=30s", duration="45s")
    worst, *others = list_named(open_paths(logs))
    assert (worst.state, worst.node) == (State.REMOVED, 3)
    assert collect_nodes(select_spans(others, State.NO_QUORUM)) == {1}
    assert collect_nodes(span for span in others if span.status.is_requested) == {2}


@pytest.mark.slow
def test_stop_during_a_partition_isnt_one_of_its_causes(tmp_path: Path) -> None:
    faults = "partition nodes=5 at=10s", "stop_services node=1 at=12s"
    named = list_named(open_paths(export_logs(tmp_path, *faults, duration="30s", cluster="--nodes 5")))
    assert named[0].state is State.NO_QUORUM
    assert not any(span.is_planned for span in named)


@pytest.mark.slow
def test_failover_after_a_shutdown_doesnt_displace_an_earlier_incident(tmp_path: Path) -> None:
    logs = export_logs(tmp_path, "pause node=3 duration=5s", "shutdown node=1 at=40s", duration="140s", ha=True)
    states = collect_states(list_named(open_paths(logs)))
    assert State.TOKEN_TIMEOUT in states
    assert states.isdisjoint({State.GUEST_STRANDED, State.SHUTTING_DOWN})


@pytest.mark.slow
def test_node_that_was_stopped_earlier_isnt_part_of_a_later_failure(tmp_path: Path) -> None:
    faults = "shutdown node=1 at=10s", "power_loss node=5 at=40s"
    session = open_paths(export_logs(tmp_path, *faults, duration="55s", cluster="--nodes 5"))
    assert "pve1" not in read_outcome(session)
    assert "22:14:01" in session.build_report().headline  # The stop was at 22:13:30.


@pytest.mark.slow
def test_earlier_stop_isnt_the_only_cause_of_a_later_loss_of_quorum(tmp_path: Path) -> None:
    faults = "shutdown node=1 at=20s", "flap_link node=5 downtime=6s at=100s"
    worst, *causes = list_named(open_paths(export_logs(tmp_path, *faults, duration="111s", cluster="--nodes 5")))
    assert (worst.state, worst.node) == (State.NO_QUORUM, 5)
    assert not all(cause.is_planned for cause in causes)


@pytest.mark.slow
def test_crash_just_after_the_stop_of_another_node_is_an_incident(tmp_path: Path) -> None:
    faults = "restart_service node=1 process=corosync at=20s", "kill node=3 process=pmxcfs at=21s"
    worst, *_ = list_named(open_paths(export_logs(tmp_path, *faults, duration="30s")))
    assert (worst.state, worst.node) == (State.PMXCFS_DOWN, 3)


@pytest.mark.slow
def test_peer_that_has_restarted_is_part_of_a_later_link_failure(tmp_path: Path) -> None:
    faults = "restart_service node=1 process=corosync at=10s", "partition nodes=3 at=11s", "heal at=40s"
    assert "from pve3 to pve1 and pve2" in read_outcome(open_paths(export_logs(tmp_path, *faults, duration="50s")))


@pytest.mark.slow
def test_outcome_reports_a_loss_of_quorum_that_ends_with_an_unexplained_restart(tmp_path: Path) -> None:
    logs = export_logs(tmp_path, "shutdown node=3 at=10s", "shutdown node=2 at=60s", duration="200s", ha=True)
    session = open_paths(log for log in logs if log.name.startswith("corosync"))
    worst, *_ = list_named(session)
    assert (worst.state, worst.node) == (State.NO_QUORUM, 1)
    assert "quorum" in read_outcome(session)


@pytest.mark.slow
def test_step_of_different_kinds_of_stops_names_every_node(tmp_path: Path) -> None:
    faults = "stop_services node=1 at=10s", "shutdown node=2 at=15s"
    stepper = Stepper(open_paths(export_logs(tmp_path, *faults, duration="20s", cluster="--nodes 5")))
    stepper.forward()
    assert all(name in " ".join(stepper.headline) for name in ("pve1", "pve2"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cluster", "first_fault", "without_quorum"),
    [("--nodes 3", "stop_services node=2 at=10s", ["pve3"]), ("--nodes 5", "partition nodes=3 at=5s", [])],
)
def test_step_of_a_stop_names_only_its_own_loss_of_quorum(
    cluster: str, first_fault: str, without_quorum: list[str], tmp_path: Path
) -> None:
    logs = export_logs(tmp_path, first_fault, "stop_services node=1 at=20s", duration="60s", cluster=cluster)
    stepper = Stepper(open_paths(logs))
    while not (stepper.step and any(span.is_planned for span in stepper.step.spans)):
        stepper.forward()
    assert re.findall(r"(pve\d) has no quorum", " ".join(stepper.headline)) == without_quorum


@pytest.mark.slow
@pytest.mark.parametrize("name", ["mtu-hole", pytest.param("one-way-loss", marks=pytest.mark.nightly)])
def test_outcome_explains_nothing_with_a_few_milliseconds(name: str) -> None:
    named = list_named(open_paths((LAB / name).iterdir()))
    durations_ns = [span.end_ns - span.start_ns for span in named if span.end_ns and not span.row.is_moment]
    assert min(durations_ns) >= SECOND


def test_outcome_names_an_isolation_without_the_silence_that_it_caused() -> None:
    states = collect_states(list_named(find_recording("partition").open_session()))
    assert State.ISOLATED in states
    assert State.SILENT not in states


@pytest.mark.slow
def test_outcome_of_an_incident_has_only_its_effect_and_its_cause() -> None:
    session = find_recording("one-disk-fences-all").open_session()
    play(session)
    assert len(Stepper(session).headline) == 2


def list_drawn_tiles(session: Session, width: int) -> list[Tile]:
    """Return the tiles that the Timeline view draws at the outcome."""
    play(session)
    session.history.update()
    scene = TimelineScene((DisplayedRun(session.history),), session.end_ns, step=Stepper(session).step)
    canvas = draw_timeline(scene, width, 24).canvas
    top = " ".join(map(canvas.get_text, range(1, TILE_ROWS + 1)))
    history = session.history
    lines = {tile: tile.describe(history.abbreviate_nodes, history.end_ns) for tile in history.tiles}
    return [tile for tile in history.tiles if all(line in top for line in lines[tile])]


def test_last_picture_keeps_the_tiles_that_the_outcome_names() -> None:
    tiles = list_drawn_tiles(find_recording("one-disk-fences-all").open_session(), 100)
    assert {"pmxcfs_down", "pmxcfs_blocked", "pmxcfs_syncing", "fenced"} <= {tile.kind for tile in tiles}


@pytest.mark.slow
def test_last_picture_shows_the_incident_instead_of_a_much_later_reboot(tmp_path: Path) -> None:
    logs = export_logs(tmp_path, "pause node=3 duration=5s", "shutdown node=1 at=240s", duration="250s")
    assert "corosync_paused" in {tile.kind for tile in list_drawn_tiles(open_paths(logs), 100)}
