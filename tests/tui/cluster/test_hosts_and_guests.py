"""The cards and the headline agree with the simulated hosts about guests, watchdogs, and the HA master."""

from __future__ import annotations

import re

import pytest

from tests.tui.cluster.situations import at, simulate, start_write, with_second_link
from tests.tui.cluster.test_combined_states import draw, get_scene
from tests.tui.cluster.test_consistency import read_narration
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.debugger.cursor import Cursor
from totemviz.sim import interventions as do
from totemviz.sim.scenario import HaSpec, generate_proxmox_conf
from totemviz.sim.world import World
from totemviz.state.facts import Component
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.cluster.scene_renderer import draw_scene
from totemviz.units import SECOND

pytestmark = pytest.mark.slow

FREEZE_B = do.PauseProcess(at=at(6), node=2, process="host", duration=at(20))


def test_guests_of_several_offline_nodes_share_one_sentence() -> None:
    session = simulate(16, do.CutPower(at=at(6), node=4), do.CutPower(at=at(6), node=5), nodes=5, ha=True)
    narration = read_narration(session)
    assert "VM 140 and VM 150 have been down for 10 s." in narration
    assert "hasn't marked D and E as missing yet" in narration


@pytest.mark.parametrize(("pause_s", "downtime_s"), [(4, 4), (20, 24)])
def test_downtime_includes_a_freeze_of_the_host(pause_s: int, downtime_s: int) -> None:
    session = simulate(30, do.PauseProcess(at=at(6), node=2, process="host", duration=at(pause_s)), ha=True)
    assert session.world.hosts[2].processes.powered == (pause_s < 10)
    assert session.cursor.state.guests["vm:120"].get_downtime_ns(30 * SECOND) == downtime_s * SECOND
    assert f" {downtime_s} s" in read_narration(session).partition("VM 120")[2]


def test_no_reset_is_promised_to_a_frozen_node_with_a_broken_watchdog() -> None:
    session = simulate(8, do.BreakWatchdog(at=at(5), node=2), FREEZE_B, ha=True)
    assert "All processes on B are frozen" in read_narration(session)
    for _ in range(4):
        assert not [word for word in ("fence", "reset") if word in read_narration(session) + draw(session)]
        session.advance(at(6))
    assert session.world.hosts[2].processes.reset_count == 0


def test_forecast_names_all_nodes_without_quorum_as_soon_as_it_names_one() -> None:
    session = simulate(22, do.FailSwitch(at=at(20), duration=at(120)), ha=True)
    while "will fence" not in read_narration(session).partition(".")[0]:
        session.advance(at(0.5))
    assert all(f"fences {name} in" in draw(session) for name in "ABC")
    assert "will fence A, B and C" in read_narration(session)


def test_lost_token_is_named_as_the_reason_for_fencing_with_a_long_token_timeout() -> None:
    session = simulate(40, do.CutPower(at=at(12), node=3), ha=True, totem={"token": 90_000})
    warning, reason, *_ = read_narration(session).split(". ")
    assert "will fence A and B" in warning
    assert "The token was lost" in reason


def test_guest_that_a_shutdown_stopped_is_not_about_to_be_restarted() -> None:
    session = simulate(7, do.ShutDownNode(at=at(6), node=2), ha=True)
    while session.world.guests.list_running(2):
        session.advance(at(0.5))
    assert "HA doesn't start or migrate the guest while B is shutting down." in read_narration(session)


def test_only_the_latest_ha_master_is_labeled() -> None:
    session = simulate(20, do.SkewClock(at=at(20), node=1, offset=at(300)), ha=True)
    for _ in range(10):
        session.advance(at(1))
        assert [node.status.kind for node in get_scene(session).nodes.values()].count("ha_master") <= 1


def test_each_side_of_a_split_brain_has_its_own_ha_master() -> None:
    session = simulate(150, do.CutLinks(at=at(6), nodes=(3,)), do.SetExpectedVotes(at=at(16), node=3, votes=1), ha=True)
    assert draw(session).count("HA master") == 2


def test_fenced_node_that_stays_off_is_not_rebooting() -> None:
    session = simulate(6, do.KillProcess(at=at(6), node=3, process="pve-ha-lrm"), ha=HaSpec((1, 2, 3), boot_time=at(0)))
    session.advance(at(25))
    assert "C was fenced" in read_narration(session)
    assert "rebooting" not in read_narration(session)


def test_nodes_that_were_fenced_at_different_times_share_one_sentence() -> None:
    kills = (do.KillProcess(at=at(node + 2), node=node, process="pve-ha-lrm") for node in (4, 5))
    assert "D and E were fenced and are rebooting." in read_narration(simulate(28, *kills, nodes=5, ha=True))


def test_headline_explains_why_a_lock_is_not_renewed_after_the_clock_was_set_back() -> None:
    session = simulate(40, do.SkewClock(at=at(6), node=2, offset=at(-70)), ha=True)
    assert get_scene(session).nodes[2].lock.kind == "lock_overdue"
    assert "The clock on B was set back" in read_narration(session)


def test_lock_is_called_lost_only_after_the_lrm_has_reported_it() -> None:
    session = simulate(9, do.KillProcess(at=at(9), node=2, process="pmxcfs"), ha=True)
    lrm = session.world.hosts[2].ha._daemons["pve-ha-lrm"].manager
    shown = set()
    for _ in range(16):
        session.advance(at(1))
        shown.add((get_scene(session).nodes[2].lock.kind, lrm.state))
    assert {("lock_not_renewed", "active"), ("lock_lost", "lost_agent_lock")} <= shown
    assert ("lock_lost", "active") not in shown


def test_node_that_is_still_joining_does_not_seem_to_block_the_writes_of_the_others() -> None:
    session = simulate(20, do.CutPower(at=at(6), node=2), do.StartNode(at=at(15), node=2), ha=True)
    assert session.world.hosts[1].pmxcfs.dcdb.mode.name == "SYNCED"
    assert "B must wait until its HA lock expires" in read_narration(session)


@pytest.mark.parametrize(
    ("command", "expected"),
    [("node-maintenance enable pve2", "in maintenance mode"), ("disarm-ha freeze", "HA is disarmed")],
)
def test_cards_show_the_result_of_an_ha_command(command: str, expected: str) -> None:
    assert expected in draw(simulate(55, do.RunHaManager(at=at(6), node=1, command=f"crm-command {command}"), ha=True))


def test_link_that_is_down_everywhere_is_not_blamed_on_two_nodes() -> None:
    conf = with_second_link(generate_proxmox_conf(3))
    session = simulate(15, do.FailSwitch(at=at(5), duration=at(60)), conf=conf)
    assert "Link 0 is down between several nodes" in read_narration(session)


def test_title_counts_an_added_node() -> None:
    world = World(*build_scenario(ClusterOptions(nodes=4, fault=("add_node at=1s",))))
    world.run_until(2 * SECOND)
    cursor = Cursor(world.timeline)
    cursor.seek_time(2 * SECOND)
    assert cursor.state.run.display_title == "5 nodes"


@pytest.mark.parametrize("width", [105, 120])
def test_narrow_cards_cut_no_label(width: int) -> None:
    session = start_write(do.CutLinks(at=at(4.5), nodes=(2,)), nodes=5, ha=True)
    for step_s in (0.001, 2, 4, 6, 20):
        session.advance(at(step_s))
        assert not [line for line in draw(session, width, 26).splitlines()[:14] if "…" in line]


MIGRATE_TO_C = do.RunHaManager(at=at(5), node=1, command="crm-command migrate vm:110 pve3")
MOVE_BY_HAND = do.RenameFile(
    at=at(5), node=1, path="nodes/pve2/qemu-server/120.conf", to="nodes/pve1/qemu-server/120.conf"
)


@pytest.mark.parametrize(
    ("at_s", "faults", "expected"),
    [
        (30, (MIGRATE_TO_C, do.CutPower(at=at(9), node=3)), "HA tried to migrate VM 110, but that failed."),
        (30, (do.RunHaManager(at=at(5), node=1, command="crm-command migrate vm:110 pve1"),), "ignored the command"),
        (70, (MOVE_BY_HAND,), "VM 120 is running, but in the HA state “error”."),
    ],
)
def test_headline_reports_failures_of_ha_that_stop_no_guest(
    at_s: int, faults: tuple[do.Intervention, ...], expected: str
) -> None:
    assert expected in read_narration(simulate(at_s, *faults, ha=True))


def test_lrm_that_has_exited_is_not_active() -> None:
    session = simulate(30, do.RestartService(at=at(5), node=2, process="pve-ha-lrm", downtime=at(60)), ha=True)
    assert not session.world.hosts[2].processes.is_alive("pve-ha-lrm")
    assert session.cursor.state.nodes[2].lrm_state == "stopped"


def test_paused_crm_on_standby_is_not_blamed_for_a_countdown() -> None:
    pause = do.PauseProcess(at=at(6), node=3, process="pve-ha-crm", duration=at(60))
    session = simulate(25, pause, do.CutLinks(at=at(6), nodes=(3,)), ha=True)
    assert "unless C renews its HA lock within 39 s." in read_narration(session)


def test_narrow_card_names_the_guest_that_runs_twice_and_counts_the_others() -> None:
    session = simulate(230, do.BreakWatchdog(at=at(5), node=3), do.KillProcess(at=at(6), node=3), ha=True)
    label = get_scene(session).nodes[1].guests
    assert label.fit(10) == "130×2 +1"
    assert (label.fit(18), label.fit(40)) == ("130 runs twice +1", "● VM 130 runs twice, ● VM 110")


def test_a_card_names_every_guest_that_runs_twice() -> None:
    command = do.RunHaManager(at=at(5), node=1, command="crm-command migrate vm:120 pve3")
    faults = do.BreakWatchdog(at=at(5), node=3), do.KillProcess(at=at(40), node=3)
    label = get_scene(simulate(230, command, *faults, ha=True)).nodes[3].guests
    assert (label.fit(14), label.fit(40)) == ("2 run twice", "● VM 120 and ● VM 130 run twice")


def test_a_guest_that_is_to_be_moved_is_shown_on_a_small_screen() -> None:
    command = do.RunHaManager(at=at(10), node=1, command="crm-command migrate vm:130 pve1")
    canvas = draw_scene(get_scene(simulate(19, command, ha=True)), 80, 17)
    assert "130 to move" in "".join(map(canvas.get_text, range(canvas.height)))


def test_the_guests_that_stay_are_listed_after_a_guest_that_is_to_be_moved() -> None:
    there = do.RunHaManager(at=at(5), node=1, command="crm-command migrate vm:130 pve1")
    back = do.RunHaManager(at=at(40), node=1, command="crm-command migrate vm:130 pve3")
    assert get_scene(simulate(49, there, back, ha=True)).nodes[1].guests.fit(20) == "●130 to move, ●110"


def test_an_offline_node_shows_no_client_even_if_its_write_was_lost() -> None:
    outage = [do.CutPower(at=at(7), node=node) for node in (1, 2, 3)]
    session = simulate(17, do.WriteFile(at=at(6), node=1), *outage, *(do.StartNode(at=at(8), node=n) for n in (2, 3)))
    session.intervene(do.StartNode(node=1))
    session.advance(at(10))
    assert get_scene(session).nodes[1].client.state.kind == "client_ok"
    session.intervene(do.CutPower(node=1))
    session.advance(at(1))
    assert not get_scene(session).nodes[1].client.state


def test_a_failed_pmxcfs_is_said_to_need_a_restart() -> None:
    session = simulate(
        40, do.InjectDiskFault(at=at(6), node=2, fault="io_error"), do.RepairDisk(at=at(20), node=2), ha=True
    )
    assert "unless pmxcfs is restarted and HA resumes within 24 s." in read_narration(session)


@pytest.mark.parametrize("process", ["pmxcfs", "corosync"])
def test_a_restart_is_not_offered_as_the_remedy_while_the_disk_has_errors(process: str) -> None:
    fault = do.InjectDiskFault(at=at(6), node=2, fault="io_error")
    session = simulate(25, fault, do.KillProcess(at=at(6), node=2, process=process), ha=True)
    assert "unless its disk and services are fixed and HA resumes within 39 s." in read_narration(session)


def test_full_disk_is_named_once_and_the_card_agrees_with_the_lane() -> None:
    session = simulate(170, do.InjectDiskFault(at=at(5), node=3, fault="full"), ha=True)
    assert session.world.hosts[3].pmxcfs.dcdb.mode.name in ("START", "LEAVE")
    assert read_narration(session).count("is full") == 1
    session.history.update(session.cursor_time_ns)
    assert "disconnected" in session.history.data.get_state(3, Component.PMXCFS).labels
    assert re.search("pmxcfs .* disconnected", draw(session))


def test_pending_guarantees_are_not_worded_as_if_they_held() -> None:
    cuts = [do.CutPower(at=at(4), node=nodeid, torn_writes=True) for nodeid in (1, 2, 3)]
    assert "◌ a write is at risk" in draw(simulate(5, do.WriteFile(at=at(3), node=1), *cuts))
    assert "◌ files not in sync" in draw(
        simulate(15, do.CutLinks(at=at(3), nodes=(3,)), do.WriteFile(at=at(12), node=1))
    )


def test_pending_ownership_says_what_is_happening() -> None:
    assert "◌ failover pending" in draw(simulate(100, do.CutPower(at=at(12), node=3), ha=True))


@pytest.mark.parametrize("size", [(200, 46), (120, 26)])
def test_a_running_guest_is_not_red_next_to_a_guest_that_is_down(size: tuple[int, int]) -> None:
    move = do.MigrateGuest(at=at(5), node=3, vmid=130, target=1)
    canvas = draw_scene(get_scene(simulate(40, move, do.CrashGuest(at=at(39), node=1, vmid=110), ha=True)), *size)
    y, row = next((y, row) for y in range(canvas.height) if "110 down" in (row := canvas.get_text(y)))
    assert [canvas._foregrounds[y][row.index(vmid)] for vmid in ("130", "110")] == [Tone.TEXT, Tone.PROBLEM]


def test_spare_cells_keep_the_columns_of_the_rows_apart() -> None:
    session = simulate(40, do.FailSwitch(at=at(15), duration=at(40)), nodes=6, ha=True)
    assert re.search(r"read-only {2,}\d+ s", draw(session, 120, 26))
