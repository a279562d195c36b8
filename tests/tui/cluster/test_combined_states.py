"""The Cluster view stays true while nodes start, writes fail, votes change, and faults overlap."""

from __future__ import annotations

import re
from itertools import pairwise
from typing import Any

import pytest
from msgspec.structs import replace

from tests.analysis.histories import index_world
from tests.interop.qdevice_recorder import build_conf
from tests.tui.cluster.situations import (
    QDEVICE,
    SITUATIONS,
    at,
    reach_multicast,
    seek,
    simulate,
    start_write,
    with_second_link,
)
from tests.tui.cluster.test_consistency import read_narration
from tests.tui.cluster.test_wording import get_context
from totemviz.corosync.effects import ConfigReloaded, CpgDelivered, QuorumChanged
from totemviz.debugger.cursor import StepUnit
from totemviz.narration.event_text import describe_event
from totemviz.pmxcfs.effects import ChangeApplied
from totemviz.session.session import Session
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.net.links import NetworkSpec
from totemviz.sim.scenario import HaSpec, generate_proxmox_conf
from totemviz.state.cluster import ClusterState
from totemviz.state.cluster_facts import read_network_facts
from totemviz.state.facts import Status
from totemviz.state.stall_detection import are_all_links_down
from totemviz.state.votes import is_link_down_both_ways
from totemviz.state.watchdog import read_watchdog
from totemviz.state.write_checklist import Mark
from totemviz.totem.effects import MessagesMulticast, RetransmitChecked, TokenPassed
from totemviz.trace import events as ev
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.cluster.revealable_layers import VALUE_ONLY
from totemviz.tui.views.cluster.scene import ClusterScene
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.tui.views.cluster.scene_renderer import draw_scene
from totemviz.units import MS, SECOND

HANG_A = do.InjectDiskFault(at=at(3), node=1, fault="stuck"), do.WriteFile(at=at(3), node=1)
FREEZE_C = do.PauseProcess(at=at(3), node=3, process="host", duration=at(40))


def get_scene(session: Session) -> ClusterScene:
    return build_scene(get_context(session))


def draw(session: Session, width: int = 120, height: int = 33) -> str:
    canvas = draw_scene(get_scene(session), width, height)
    return "\n".join(map(canvas.get_text, range(height)))


def cut_power(*nodeids: int) -> list[do.CutPower]:
    return [do.CutPower(at=at(3), node=nodeid) for nodeid in nodeids]


def add_quorum_option(count: int, option: str) -> str:
    return generate_proxmox_conf(count).replace("corosync_votequorum\n", f"corosync_votequorum\n{option}: 1\n")


@pytest.mark.parametrize(
    ("time_s", "actions", "options", "expected", "unexpected"),
    [
        (3, [do.AddNode(at=at(3))], {}, "D is starting up", "removed"),
        (4, [*HANG_A, do.CutLinks(at=at(3.5), nodes=(3,))], {}, "token was lost", "keeps circulating"),
        (12, cut_power(4, 5), {"nodes": 5}, "D and E are offline", "split"),
        (4.5, [*cut_power(1, 2, 3), do.StartNode(at=at(4), node=1)], {}, "start B or C", "start A"),
        (4, cut_power(1, 2), {"nodes": 2, "conf": add_quorum_option(2, "two_node")}, "start A and B", " or "),
        (
            3.1,
            [do.CutLinks(at=at(3), nodes=(1, 2))],
            {"nodes": 4, "conf": add_quorum_option(4, "auto_tie_breaker")},
            "token",
            "will lose quorum",
        ),
        (4, [do.KillProcess(at=at(3), node=2, process="pmxcfs")], {}, "pmxcfs isn't running on B", "offline"),
        (
            13,
            [do.PauseProcess(at=at(3), node=1, process="pmxcfs", duration=at(60)), *cut_power(3)],
            {},
            "B can't finish synchronizing",
            "removed",
        ),
        (
            14,
            [do.CutLinks(at=at(3), nodes=(3,)), do.PauseProcess(at=at(12), node=1, process="pmxcfs", duration=at(9))],
            {},
            "only the partition with A and B has quorum",
            "removed",
        ),
        (13, [do.CutLinks(at=at(3), nodes=(3,)), do.WriteFile(at=at(12), node=3)], {}, "on C failed", "offline"),
    ],
)
def test_headline(time_s: float, actions: list[Any], options: dict[str, Any], expected: str, unexpected: str) -> None:
    narration = read_narration(simulate(time_s, *actions, **options))
    assert expected in narration
    assert unexpected not in narration


def test_node_is_not_isolated_while_it_starts_or_the_others_are_off() -> None:
    assert "isolated" not in draw(simulate(12, *cut_power(2, 3)))
    assert "isolated" not in draw(simulate(13.5, *cut_power(3), do.StartNode(at=at(12), node=3)))


def test_adding_a_node_raises_the_expected_votes_before_it_joins() -> None:
    session = simulate(3, do.AddNode(at=at(3)))
    session.advance(do.AddNode.settle_ns)
    assert session.world.hosts[1].daemon.votequorum.us.expected_votes == 4
    assert "quorate: 3 of 4 votes ─" in draw(session, 200)


def test_votes_follow_an_edit_of_corosync_conf() -> None:
    conf = generate_proxmox_conf(3).replace("quorum_votes: 1", "quorum_votes: 3", 1)
    edit = do.WriteFile(
        at=at(3), node=1, path="corosync.conf", content=conf.replace("config_version: ", "config_version: 1")
    )
    session = simulate(6, edit, do.CutPower(at=at(6), node=1))
    for nodeid in (2, 3):
        node, actual = session.cursor.state.nodes[nodeid], session.world.hosts[nodeid].daemon.votequorum
        assert (node.votes, node.quorum) == (actual.total_votes, actual.quorum) == (5, 3)
    assert "B and C will lose quorum" in read_narration(session)


def test_write_that_deleted_its_temporary_file_is_not_said_to_have_an_effect() -> None:
    session = simulate(5, *(do.CreateGuest(at=at(2 + node), node=node, vmid=150) for node in (1, 2)))
    assert "✕ It failed." in draw(session, 200, 50)
    assert "EEXIST" in read_narration(session)
    assert "already been sent" not in read_narration(session)


def test_rejected_write_has_no_ticks() -> None:
    paths = ("nodes/pve1/qemu-server/100.conf", "nodes/pve2/qemu-server/100.conf")
    session = simulate(5, *(do.WriteFile(at=at(3 + index), node=1, path=path) for index, path in enumerate(paths)))
    table = draw(session).partition("Order")[2].partition("It failed")[0]
    assert table.count("nothing applied") == 3
    assert "✓" not in table


def test_frozen_host_has_no_backlog_and_starts_no_daemon() -> None:
    session = simulate(12, FREEZE_C, do.WriteFile(at=at(11), node=1))
    assert "not applied" not in draw(session)
    session.intervene(do.KillProcess(node=3))
    session.intervene(do.StartNode(node=3))
    session.advance(3 * SECOND)
    node = get_scene(session).nodes[3]
    assert (node.corosync.state.kind, node.pmxcfs.state.kind) == ("corosync_down", "pmxcfs_down")


def test_paused_pmxcfs_is_not_called_blocked() -> None:
    picture = draw(simulate(6, do.PauseProcess(at=at(3), node=3, process="pmxcfs", duration=at(10))))
    assert "paused" in picture
    assert "blocked" not in picture


def test_paused_corosync_exits_only_after_it_continues() -> None:
    session = simulate(5, FREEZE_C, do.RestartService(at=at(4), node=3, process="corosync"))
    assert not any(
        isinstance(event.body, ev.ProcessStarted) and event.time_ns > 4 * SECOND for event in session.timeline
    )


def test_node_that_is_blocked_while_it_forms_a_membership_shows_no_token_stages() -> None:
    session = simulate(8, *cut_power(3), do.PauseProcess(at=at(7), node=2, duration=at(5)))
    assert get_scene(session).nodes[2].corosync.state.tone is Tone.PROBLEM
    assert "multicast" not in draw(session)


@pytest.mark.slow
def test_flush_does_not_outrank_a_countdown() -> None:
    session = simulate(20, do.InjectDiskFault(at=at(5), node=3, fault="stuck"), do.WriteFile(at=at(6), node=1), ha=True)
    while session.cursor.state.write_step is None:
        seek(session, ev.DiskWrittenBack)
    assert read_narration(session).startswith("The watchdog will fence C")


def test_downtime_agrees_with_the_time_of_the_reset() -> None:
    session = seek(simulate(6, do.KillProcess(at=at(6), node=3, process="watchdog-mux"), ha=True), ev.NodeFenced)
    session.advance(12_980 * MS)
    assert "fenced 13 s ago" in read_narration(session)
    assert "down for 13 s" in read_narration(session)


def test_order_log_fits_a_small_terminal_unless_a_watchdog_counts_down() -> None:
    assert "transitional" in draw(simulate(14, do.CutPower(at=at(6), node=3), ha=True), 80, 19)


def test_write_is_not_called_safe_while_some_nodes_lack_it() -> None:
    session = simulate(5, do.WriteFile(at=at(3), node=1), do.ShutDownNode(at=at(4), node=3))
    assert get_scene(session).verdict.wordings[0] == "Durable on 1 disk (C)."


def test_write_is_not_in_the_ram_of_nodes_without_power() -> None:
    write, torn = do.WriteFile(at=at(2.5), node=1), do.CutPower(at=at(3), node=3, torn_writes=True)
    assert "was only in RAM" in get_scene(simulate(4, write, *cut_power(1, 2), torn)).verdict.wordings[0]
    assert "is lost on every node" in get_scene(simulate(4, write, *cut_power(1, 2, 3))).verdict.wordings[0]


def test_planned_shutdown_is_visible_before_the_node_goes_offline() -> None:
    session = simulate(7, do.ShutDownNode(at=at(6), node=3), ha=True)
    assert "C is shutting down." in read_narration(session)
    assert "shutting down" in draw(session)


def test_ring_of_the_others_keeps_working_while_a_resumed_node_gathers() -> None:
    session = simulate(15.5, do.PauseProcess(at=at(3), node=3, duration=at(12)))
    assert [session.world.hosts[nodeid].ring.state.value for nodeid in (1, 3)] == ["OPERATIONAL", "GATHER"]
    assert [(ring.nodeids, ring.status) for ring in get_scene(session).rings] == [
        ((1, 2), "operational"),
        ((3,), "forming"),
    ]


def test_link_labels_do_not_run_into_the_caption_of_the_network() -> None:
    session = simulate(8, do.SetPacketLoss(at=at(3), percent=100.0))
    assert "messages" not in next(line for line in draw(session, 80, 19).splitlines() if "100%" in line)


def test_temporary_file_is_called_by_its_own_name() -> None:
    session = simulate(3, do.EditConf(at=at(3), node=1, key="totem.token", value="2000"))
    assert "creates corosync.conf.new." in read_narration(session)


@pytest.mark.parametrize(
    ("action", "reason"),
    [
        (do.WriteFile(node=3), "is off"),
        (do.ShutDownNode(node=3), "is off"),
        (do.PauseProcess(node=3, process="host", duration=at(1)), "is off"),
        (do.PauseProcess(node=3, duration=at(1)), "not running"),
        (do.RestoreLinks(), "no link is cut"),
    ],
)
def test_action_without_an_effect_is_refused_instead_of_reported_as_done(action: Any, reason: str) -> None:
    session = simulate(3, *cut_power(3), do.SetPacketLoss(at=at(3), percent=5.0))
    assert reason in session.find_intervention_error(action)


@pytest.mark.parametrize("token_ms", [1000, 10_000])
def test_new_token_timeout_does_not_look_like_a_stopped_token(token_ms: int) -> None:
    session = simulate(3, do.SetTimeout(at=at(3), key="token", value=token_ms))
    for _ in range(12):
        assert not get_scene(session).rings[0].is_stalled
        session.advance(50 * MS)


def test_nodes_that_reboot_need_not_be_started() -> None:
    narration = read_narration(simulate(12, *(do.ShutDownNode(at=at(3), node=node, reboot=True) for node in (2, 3))))
    assert "B and C are rebooting" in narration
    assert "To restore quorum" not in narration


def test_ring_does_not_count_the_vote_of_a_member_that_has_restarted() -> None:
    session = simulate(5, do.KillProcess(at=at(3), node=3), do.StartNode(at=at(3.1), node=3))
    assert "1 of 3 votes" in draw(session, 200)
    assert "3 of 3 votes" not in draw(session, 200)


@pytest.mark.parametrize(
    "outage", [do.ShutDownNode(at=at(6), node=3, reboot=True), do.KillProcess(at=at(6), node=3, process="watchdog-mux")]
)
@pytest.mark.slow
def test_node_stays_off_if_its_power_is_cut_while_it_reboots(outage: Any) -> None:
    session = simulate(90, outage, do.CutPower(at=at(30), node=3), ha=True)
    assert not session.world.hosts[3].processes.powered
    assert "C is offline" in read_narration(session)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "repair"),
    [
        (do.CutLinks(at=at(5), nodes=(3,)), do.RestoreLinks(at=at(22))),
        (do.KillProcess(at=at(5), node=3), do.StartNode(at=at(21), node=3)),
    ],
)
def test_countdown_continues_after_a_repair_until_the_lock_is_renewed(fault: Any, repair: Any) -> None:
    state, changes = ClusterState(), [(False, 0)]
    for event in simulate(33, fault, repair, ha=True).timeline:
        state.apply(event)
        if event.time_ns > fault.at and read_watchdog(state.nodes[3], event.time_ns).is_counting_down != changes[-1][0]:
            changes.append((not changes[-1][0], state.nodes[3].ha_lock_renewed_ns))
    assert [(is_counting, renewed_ns > repair.at) for is_counting, renewed_ns in changes[1:]] == [
        (True, False),
        (False, True),
    ]


@pytest.mark.slow
def test_overdue_watchdog_counts_down_as_soon_as_quorum_is_lost() -> None:
    session = simulate(13, do.CutLinks(at=at(12), nodes=(3,)), ha=True)
    seek(session, QuorumChanged, lambda body: not body.quorate)
    assert not session.world.hosts[3].daemon.votequorum.quorate
    assert "fences C in" in draw(session)


@pytest.mark.slow
def test_frozen_node_shows_its_point_of_no_return_and_its_frozen_guests() -> None:
    session = simulate(8, do.PauseProcess(at=at(6), node=3, process="host", duration=at(90)), ha=True)
    warning = "If C is frozen for about 10 s in total, nothing can prevent the reset."
    assert warning in read_narration(session)
    assert "VM 130 frozen" in draw(session)
    assert "frozen" not in draw(simulate(8, do.PauseProcess(at=at(6), node=3, duration=at(90)), ha=True))


@pytest.mark.slow
def test_migration_does_not_bring_up_the_memberships_of_the_startup() -> None:
    session = simulate(25, do.MigrateGuest(at=at(6), node=1, vmid=110, target=3), ha=True)
    assert session.cursor.state.guests["vm:110"].runs_on == (3,)
    assert "transitional" not in draw(session, 200)


@pytest.mark.slow
@pytest.mark.parametrize(("time_s", "votes"), [(12, 3), (45, 2)])
def test_vote_of_an_offline_qdevice_is_explained_while_it_counts(time_s: int, votes: int) -> None:
    session = simulate(time_s, do.SetQdevicePower(at=at(10)), **QDEVICE)
    assert session.world.hosts[1].daemon.votequorum.total_votes == votes
    assert ("vote still counts" in draw(session)) == (votes == 3)


@pytest.mark.slow
def test_lost_change_is_not_called_a_lost_file() -> None:
    faults = do.CutLinks(at=at(4), nodes=(3,)), do.SetExpectedVotes(at=at(13), node=3, votes=1)
    writes = [do.WriteFile(at=at(time_s), node=1, path="storage.cfg", content=f"{time_s}") for time_s in (3, 14)]
    winner = do.WriteFile(at=at(15), node=3, count=3)
    picture = draw(simulate(25, *faults, *writes, winner, do.RestoreLinks(at=at(19))))
    assert "change to storage.cfg lost" in picture


@pytest.mark.parametrize("width", [48, 120])
def test_lesson_that_hides_the_ring_shows_no_token_in_rows_or_cards(width: int) -> None:
    canvas = draw_scene(build_scene(get_context(simulate(3)), VALUE_ONLY), width, 24)
    text = "\n".join(map(canvas.get_text, range(24)))
    assert "pve1" in text
    assert not [part for part in ("token", "◆", "lap") if part in text]


@pytest.mark.slow
def test_node_without_quorum_is_warned_before_an_update_is_overdue() -> None:
    session = simulate(14, do.CutLinks(at=at(5), nodes=(3,)), ha=True)
    assert not session.world.hosts[3].daemon.votequorum.quorate
    assert draw(session).count("gets no updates") == 1
    assert "C isn't renewing its HA lock and might be fenced if that continues." in read_narration(session)


@pytest.mark.slow
def test_countdown_after_a_repair_says_that_ha_will_try_again() -> None:
    faults = do.InjectDiskFault(at=at(5), node=2, fault="full"), do.RepairDisk(at=at(24), node=2)
    session = simulate(30, *faults, do.RestartService(at=at(25), node=2), ha=True)
    assert session.world.hosts[2].pmxcfs.dcdb.mode.name == "SYNCED"
    assert "HA there updates the watchdog only after its next lock renewal" in read_narration(session)


@pytest.mark.slow
def test_command_that_creates_disks_does_not_wait_for_pmxcfs() -> None:
    picture = draw(simulate(7, do.CreateGuest(at=at(5), node=1, duration=at(20))))
    assert "waits" not in picture and "waiting for" not in picture and "▼ FUSE" not in picture


@pytest.mark.slow
def test_advice_for_a_node_that_has_power_is_to_start_corosync() -> None:
    session = simulate(14, *(do.KillProcess(at=at(5), node=node, process="corosync") for node in (2, 3)))
    assert "start corosync on B or C" in read_narration(session)


def test_message_of_a_failed_write_is_pending_until_it_is_applied() -> None:
    session = seek(start_write(), MessagesMulticast, lambda body: body.count)
    session.intervene(do.CutPower(node=1))
    assert get_scene(session).nodes[2].checklist.has_failed
    assert "B – nothing applied" not in draw(session)
    session.advance(MS)
    assert get_scene(session).nodes[2].checklist.messages[0].applied is Mark.DONE


def test_ring_moves_as_soon_as_a_resent_token_arrives() -> None:
    session = seek(simulate(3, do.DropToken(at=at(3), count=2)), ev.DatagramDropped, times=2)
    assert "token stopped" in draw(session)
    assert "token stopped" not in draw(seek(session, TokenPassed))


@pytest.mark.slow
def test_narrow_rows_say_on_which_side_the_network_is_cut() -> None:
    picture = draw(simulate(4, do.CutLinks(at=at(3), nodes=(6, 7)), nodes=7), 80, 20)
    assert (picture.count("partition 1"), picture.count("partition 2")) == (5, 2)
    picture = draw(simulate(4, do.FailSwitch(at=at(3), duration=at(9)), nodes=7), 80, 20)
    assert picture.count("✕ isolated") == 7


def test_headline_names_every_disk_that_hangs() -> None:
    session = simulate(3.1, *(do.InjectDiskFault(at=at(3), node=node, fault="stuck") for node in (1, 3)))
    assert "The disks on A and C hang, but no cluster service is waiting for them yet." in read_narration(session)


def test_io_errors_are_said_to_affect_only_their_own_node() -> None:
    session = simulate(3.1, do.InjectDiskFault(at=at(3), node=3, fault="io_error"))
    assert "I/O errors, so C can't store any changes." in read_narration(session)


def test_node_that_is_alone_says_why_it_passes_the_token_to_itself() -> None:
    session = seek(start_write(nodes=1), TokenPassed)
    assert "A is alone in its ring, so it passes the token to itself." in read_narration(session)


@pytest.mark.slow
def test_countdown_after_a_clock_jump_names_the_clock() -> None:
    session = simulate(6.6, do.SkewClock(at=at(6.5), node=2, offset=at(300)), ha=True)
    assert read_watchdog(session.cursor.state.nodes[2], session.cursor_time_ns).state == "counting"
    assert "The clock on B jumped ahead" in read_narration(session)


@pytest.mark.slow
def test_a_lock_renewal_is_not_said_to_prevent_the_reset_after_a_clock_jump() -> None:
    jump = do.SkewClock(at=at(15), node=3, offset=at(70))
    assert "unless HA updates the watchdog now" in read_narration(simulate(15.005, jump, ha=True))
    node = simulate(17, jump, ha=True).cursor.state.nodes[3]
    assert node.ha_lock_renewed_ns > jump.at
    assert read_watchdog(node, at(17)).state == "expired"


@pytest.mark.slow
def test_token_is_not_said_to_circulate_after_the_switch_has_failed() -> None:
    session = seek(simulate(6, ha=True), TokenPassed, lambda body: body.successor == 2)
    session.intervene(do.FailSwitch(duration=at(30)))
    while session.cursor.state.token.status != "lost":
        assert "keeps circulating" not in read_narration(session)
        assert session.step_forward(StepUnit.EVENT)


@pytest.mark.slow
def test_lock_renewals_are_shown_after_watchdog_mux_has_exited() -> None:
    faults = do.BreakWatchdog(at=at(5)), do.KillProcess(at=at(6), node=3, process="watchdog-mux")
    session = simulate(45, *faults, ha=True)
    renewals = [
        event.time_ns
        for event in session.timeline
        if event.node == 3 and isinstance(event.body, ChangeApplied) and event.body.path.endswith("agent_pve3_lock")
    ]
    assert renewals[-1] > at(30)
    assert abs(get_context(session).state.nodes[3].ha_lock_renewed_ns - renewals[-1]) < SECOND
    assert "last renewed" not in draw(session)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        ([do.KillProcess(at=at(6), node=3)], "unless its services start and HA resumes within 45 s."),
        ([do.KillProcess(at=at(6), node=3, process="corosync")], "unless corosync starts and HA resumes within 45 s."),
        ([do.CutPower(at=at(6), node=1)], "needs a master"),
        (
            [do.PauseProcess(at=at(6), node=1, process="pve-ha-crm", duration=at(30)), do.CutPower(at=at(7), node=3)],
            "The HA master on A isn't responding",
        ),
    ],
)
def test_the_headline_names_what_is_missing(faults: list[Any], expected: str) -> None:
    assert expected in read_narration(simulate(19, *faults, ha=True))


def test_the_result_of_a_write_does_not_survive_a_reboot() -> None:
    faults = do.WriteFile(at=at(3), node=1), do.CutPower(at=at(4), node=1), do.StartNode(at=at(5), node=1)
    assert "✓ OK" not in draw(simulate(6, *faults))


def test_the_directories_of_an_added_node_are_not_attributed_to_ha() -> None:
    session = simulate(15, do.AddNode(at=at(3)))
    write = next(event for event in session.timeline if event.node == 4 and isinstance(event.body, ev.WriteStarted))
    assert describe_event(write, session.cursor.state).startswith("a service on D")


def test_unsent_write_is_not_mistaken_for_an_earlier_write_in_the_order_log() -> None:
    writes = do.WriteFile(at=at(4), node=2), do.WriteFile(at=at(5), node=1, path="qemu-server/101.conf")
    session = simulate(6, do.KillProcess(at=at(3), node=1, process="pmxcfs"), *writes)
    assert session.cursor.state.nodes[2].committed_version > session.cursor.state.nodes[1].committed_version
    pictures = [draw(session, height=height) for height in range(18, 34)]
    tables = [picture.partition("Order")[2] for picture in pictures if "nothing applied" in picture]
    assert tables and all("101.conf" in table for table in tables)


def test_corosync_that_waits_for_its_ring_id_file_sends_no_joins_and_blocks_pmxcfs() -> None:
    faults = do.InjectDiskFault(at=at(3), node=3, fault="stuck"), do.CutPower(at=at(3), node=4)
    session = simulate(13, *faults, nodes=4, host_model=HostModel.ARTICLE)
    node, text = get_scene(session).nodes[3], draw(session, 200, 50)
    assert session.cursor.state.nodes[3].state == "GATHER"
    assert (node.cpg.wordings[0], node.pmxcfs.detail.wordings[0]) == ("▲ waits for the disk", "waits for corosync")
    assert "disk ring ID file" in text
    assert "join messages" not in text


@pytest.mark.parametrize(("nodes", "sentence"), [(4, "read-only on all nodes"), (5, "read-only on A and B")])
def test_node_that_starts_during_a_split_counts_as_read_only(nodes: int, sentence: str) -> None:
    cuts = [do.CutLinks(at=at(2), nodes=(node,)) for node in (1, 2)]
    session = simulate(17, *cuts, do.CutPower(at=at(2), node=1), do.StartNode(at=at(14), node=1), nodes=nodes)
    assert session.cursor.state.nodes[1].is_starting(at(17))
    assert sentence in read_narration(session)
    assert "2 partitions" not in read_narration(session)


def test_failed_one_of_two_simultaneous_writes_is_named_by_its_node() -> None:
    session = simulate(10.1, do.WriteFile(at=at(10), node=1), do.WriteFile(at=at(10), node=3), seed=1)
    (failed,) = (write for write in session.cursor.state.writes.values() if write.failed)
    assert f"100.conf from {'ABC'[failed.node - 1]}  ✕ It failed." in draw(session)


def test_joins_are_shown_as_lost_until_knet_brings_a_link_up_after_a_pause() -> None:
    pause = do.PauseProcess(at=at(3), node=2, duration=at(5))
    session = simulate(8.5, pause, nodes=2)
    assert "corosync on B has no active link to A." in read_narration(session)
    assert "link A↔B down" in draw(session, 80, 19)
    assert "links to B down" in draw(simulate(8.2, pause, nodes=3), 120, 30)
    assert "link" not in read_narration(simulate(7.5, pause, nodes=2)), "the pause is the reason while it lasts"


def test_a_client_has_not_waited_yet_at_the_instant_of_its_call() -> None:
    session = start_write()
    assert get_scene(session).nodes[1].client.state.wordings[0] == "calls pmxcfs"


def test_a_successful_write_names_its_file_if_the_cards_show_another_one() -> None:
    writes = do.WriteFile(at=at(3), node=1), do.WriteFile(at=at(3.5), node=4, path="notes.txt")
    row = next(line for line in draw(simulate(4, *writes, nodes=5)).splitlines() if "client" in line)
    assert row.split()[:3] == ["client", "✓", "100.conf"]


def test_one_sentence_covers_the_unmanaged_guests_of_several_nodes() -> None:
    restarts = (do.StartNode(at=at(5), node=node) for node in (1, 2, 3))
    session = simulate(10, *cut_power(1, 2, 3), *restarts, ha=HaSpec((1, 2, 3), managed=False))
    assert "HA isn't managing the guests, so start them manually." in read_narration(session)


def test_the_table_of_a_large_cluster_marks_the_ha_master() -> None:
    lines = draw(simulate(12, nodes=9, ha=True)).splitlines()
    heading, row = next(pair for pair in pairwise(lines) if "A pve1  HA master" in pair[1])
    assert heading[row.index("HA master") :].startswith("status")


def test_the_order_log_highlights_only_writes_to_the_file_on_the_cards() -> None:
    writes = [
        do.WriteFile(at=at(3), node=1, path="first.cfg", content="first: 1"),
        do.WriteFile(at=at(4), node=1, path="second.cfg", content="second: 2"),
    ]
    scene = get_scene(simulate(5, *writes))
    canvas = draw_scene(scene, 200, 54)
    y, line = next((y, canvas.get_text(y)) for y in range(canvas.height) if " on A " in canvas.get_text(y) and y > 20)
    senders = (line.rindex("A", 0, line.index(label)) for label in ("write first.cfg", "second: 2"))
    assert [canvas.get_cell(x, y)[1] == scene.get_sender_tone(1) for x in senders] == [False, True]


def test_a_card_has_the_same_range_as_the_headline_if_the_crm_might_disarm_its_watchdog() -> None:
    session = simulate(30, do.SetLinkDelay(at=at(8), nodes=(3,), delay=at(0.7)), seed=5110, ha=True)
    assert "will fence A, B and C in 45 to 48 s" in read_narration(session)
    assert "fences A in 45–48 s" in draw(session)
    assert "fences B in 46 s" in draw(session)


def test_an_unnamed_old_write_is_not_shown_as_applied_beside_a_backlog() -> None:
    stall = do.StallDisk(at=at(19), node=3, duration=45 * SECOND)
    session = simulate(55, do.MigrateGuest(at=at(12), node=2, vmid=120, target=3), stall, ha=True)
    text = draw(session, 110, 26)
    assert "changes behind" in text
    assert "delivered applied" not in text


def simulate_two_links(time_s: float, *actions: Any, nodes: int = 3) -> Session:
    return simulate(time_s, *actions, nodes=nodes, conf=with_second_link(generate_proxmox_conf(nodes)))


def list_failed_stretches(session: Session, label: str) -> list[bool]:
    """Return whether each stretch of the cable that has a label is marked as failed."""
    (row,) = (row for row in draw(session).splitlines() if label in row)
    return ["┄" in stretch or "✕" in stretch for stretch in re.split("[├┼┤╰┴╯]", row)[1:-1]]


def test_only_the_cables_between_nodes_without_a_link_are_marked() -> None:
    split = simulate_two_links(5.8, do.CutLinks(at=at(3), nodes=(1, 2)), nodes=4)
    assert list_failed_stretches(split, "link 0") == list_failed_stretches(split, "link 1") == [False, True, False]
    port = simulate_two_links(8, do.FailSwitch(at=at(3), node=1, duration=at(30)))
    assert list_failed_stretches(port, "link 0 is down at A") == [True, False]
    resumed = simulate(8.2, do.PauseProcess(at=at(3), node=3, duration=at(5)))
    assert list_failed_stretches(resumed, "links to C down") == [False, True]


def test_cable_stays_intact_on_both_sides_of_a_failed_port() -> None:
    session = simulate_two_links(8, do.FailSwitch(at=at(3), node=2, duration=at(30)))
    assert re.search("─ ✕ link 0 is down at B ─+✕─", draw(session))


def test_link_that_has_never_failed_counts_as_active() -> None:
    state = simulate_two_links(8, do.FailSwitch(at=at(3), duration=at(30))).cursor.state
    assert not are_all_links_down(state, 1, 2)
    assert not is_link_down_both_ways(state, 1, 2)


def test_message_travels_on_the_link_that_is_in_use() -> None:
    session = simulate_two_links(9, do.FailSwitch(at=at(3), duration=at(30)), do.WriteFile(at=at(9), node=1))
    assert re.search(r"link 0 is down[^▸\n]*\n.*┗━.*▸", draw(reach_multicast(session)))


def test_large_cluster_names_no_link_without_its_state() -> None:
    assert "link" not in draw(simulate_two_links(3, nodes=4), 80, 20)


def test_ring_does_not_cover_the_label_of_a_cut() -> None:
    assert " network cut " in draw(simulate(12, do.CutLinks(at=at(3), nodes=(1,)), nodes=2), 200, 46)


def test_offline_node_has_no_link_label() -> None:
    assert not get_scene(simulate(4, *cut_power(3), do.CutLinks(at=at(3), nodes=(2,)))).nodes[3].link


def test_line_to_the_qdevice_stays_intact_for_the_nodes_behind_a_disconnected_node() -> None:
    session = simulate(9.1, do.CutPower(at=at(9), node=2), nodes=4, conf=build_conf(4, "ffsplit"))
    assert re.search("╭─+╭─+  QDevice", draw(session))


def test_stopped_crm_is_shown() -> None:
    restart = do.RestartService(at=at(10), node=3, process="pve-ha-crm", downtime=at(40))
    assert "pve-ha-crm isn't running" in draw(simulate(35, restart, ha=True))


def test_time_since_a_pause_does_not_read_as_its_length() -> None:
    assert draw(simulate(5, FREEZE_C)).count("paused 2.0 s ago") == 2


def test_earlier_absence_is_in_the_past_tense() -> None:
    actions = *cut_power(3), do.WriteFile(at=at(12), node=1), do.StartNode(at=at(13), node=3)
    assert re.search("on C +was", draw(simulate(25, *actions), 200, 50))


def test_sequence_number_in_the_page_cache_does_not_read_as_a_count() -> None:
    assert not re.search(r"○ \d+ only", draw(seek(start_write(), ev.WriteFinished), 200, 50))


def test_message_that_was_delivered_without_pmxcfs_is_marked_as_copied_after_a_resync() -> None:
    actions = do.RestartService(at=at(3), node=2, downtime=at(4)), do.WriteFile(at=at(6), node=1)
    picture = draw(simulate(15, *actions), 200, 50)
    assert re.search("on B .*copied later.* B – +✓ copied", picture) and "not applied" not in picture
    picture = draw(simulate(15, *actions, do.WriteFile(at=at(6.5), node=1)), 200, 50)
    assert re.search("on B .*overwritten.*copied later", picture) and "not applied" not in picture


def test_node_that_has_not_applied_a_write_has_its_own_line_in_the_order_log() -> None:
    actions = do.KillProcess(at=at(3), node=2, process="pmxcfs"), do.WriteFile(at=at(4), node=1)
    assert re.search("on B .*not applied", draw(simulate(5, *actions, nodes=12), 120, 26))


def test_offline_node_has_no_broken_link_to_the_qdevice() -> None:
    picture = draw(simulate(4, *cut_power(2), **QDEVICE))
    assert "– node offline" in picture and "not connected" not in picture


def test_table_and_card_agree_that_the_token_is_leaving() -> None:
    session = simulate(3, nodes=8)
    session.intervene(do.WriteFile(node=1))
    while "delivers" not in (picture := draw(session)):
        session.step_forward(StepUnit.WRITE_STAGE)
    assert "◆↓ A" in picture and "◆ ▶" in picture


def test_narrow_card_neither_numbers_the_client_nor_caches_an_unsent_write() -> None:
    first, second = (do.WriteFile(at=at(time_s), node=1, content=f"cores: {time_s}\n") for time_s in (2, 4))
    picture = draw(simulate(5, first, *cut_power(3), second), 80, 20)
    assert re.search("client +→ 4", picture)
    assert "config.db" in picture and "○ RAM" not in picture


def test_lowered_expected_votes_are_attributed_to_corosync() -> None:
    session = simulate(13, *cut_power(2, 3), do.SetExpectedVotes(at=at(12), node=1, votes=1))
    assert "1 of 3 votes (corosync expects 1)" in draw(session, 200, 50)


def test_write_that_pmxcfs_discarded_without_quorum_is_marked_in_the_order_log() -> None:
    session = simulate(12, do.CutLinks(at=at(3), nodes=(2,)), do.WriteFile(at=at(4), node=2))
    assert re.search("on B .*not applied", draw(session, 200, 50))


def test_changes_in_the_page_cache_do_not_seem_to_include_a_durable_line() -> None:
    def read_label(time_s: float) -> tuple[str, ...]:
        session = simulate(time_s, do.WriteFile(at=at(3), node=1), ha=True)
        return get_scene(session).nodes[1].disk.detail.wordings

    assert "changes in RAM" in read_label(10)
    assert {"other" in text for text in read_label(50) if text} == {True}


def test_node_without_pmxcfs_does_not_seem_to_apply_the_messages_of_ha() -> None:
    kill = do.KillProcess(at=at(3), node=2, process="pmxcfs")
    picture = draw(simulate(25, kill, ha=True), 200, 50)
    assert re.search("on A .*HA status", picture) and re.search("on B( +not applied)+ +│", picture)


def test_vote_count_names_its_node_if_the_members_disagree() -> None:
    session = simulate(3, **QDEVICE)
    session.cursor.state.nodes[1].votes -= 1
    assert re.search("2 of 3 votes on A|3 of 3 votes on B", draw(session))


def test_node_without_quorum_still_shows_its_extra_vote() -> None:
    conf = generate_proxmox_conf(3).replace("quorum_votes: 1", "quorum_votes: 2", 1)
    assert "no quorum: 2 of 4 votes (A has 2)" in draw(simulate(12, *cut_power(2, 3), conf=conf), 200, 50)


def test_short_guarantee_does_not_say_that_writes_work() -> None:
    assert "✓ no user write lost" in draw(simulate(15, nodes=1, ha=True), 80, 20)


def test_same_files_leave_out_the_offline_node_that_lacks_a_write() -> None:
    hang = do.InjectDiskFault(at=at(2), node=2, fault="stuck")
    picture = draw(simulate(12, hang, do.WriteFile(at=at(2.5), node=1), *cut_power(2), nodes=2))
    assert re.search("same files on online nodes +◌ a write is at risk until a resync", picture)


def test_order_log_of_two_nodes_shows_that_they_were_apart() -> None:
    picture = draw(simulate(20, *cut_power(2), do.StartNode(at=at(12), node=2), nodes=2), 200, 50)
    assert re.search("on B .*┇ B +┃ A B", picture) and "previous ring" not in picture and "old peers" not in picture


def test_writer_of_a_long_line_does_not_read_as_its_subject() -> None:
    picture = draw(simulate(4, do.WriteFile(at=at(3), node=2, content="config_version: 4\n")), 80, 20)
    assert "config_version: 4" in picture and not re.search("  B +config_version: 4", picture)


def test_repaired_link_is_not_called_up_before_knet_notices() -> None:
    session = simulate(4, do.CutLinks(at=at(3), nodes=(2,)))
    cut = next(event for event in reversed(session.timeline) if isinstance(event.body, ev.LinkChanged))
    repair = replace(cut, body=replace(cut.body, cut=False))
    assert "can carry packets" in describe_event(repair, session.cursor.state)


def test_deliveries_name_the_ha_lock() -> None:
    session = simulate(12, ha=True)
    events = (event for event in session.timeline if isinstance(event.body, CpgDelivered))
    assert any("ha_manager_lock" in describe_event(event, session.cursor.state) for event in events)


def test_write_that_outlasts_a_later_one_still_shows_its_changed_line() -> None:
    edit = do.EditConf(at=at(3), node=1, key="totem.token", value="2000")
    assert "logging {" not in draw(simulate(5, edit, do.WriteFile(at=at(3.2), node=3)))


def test_value_of_a_queued_write_does_not_read_as_a_count() -> None:
    writes = (do.WriteFile(at=at(time_s), node=1) for time_s in (4, 4.5))
    assert re.search("client +2 waiting", draw(simulate(5, *cut_power(3), *writes), 80, 20))


def test_running_guest_does_not_seem_to_be_down_with_another() -> None:
    session = simulate(25, ha=True)
    guests = session.cursor.state.guests
    guests[max(guests)] = replace(guests[max(guests)], home=1, runs_on=(), down_since_ns=SECOND)
    assert get_scene(session).nodes[1].guests.fit(8).endswith("+1●")


def test_later_copies_are_marked_as_omitted() -> None:
    assert re.search("copies .*⋯", draw(SITUATIONS["request"]()))


def test_no_disk_is_singled_out_as_the_last_to_store_a_write() -> None:
    assert "It took 31.0 s to reach every disk." in read_narration(SITUATIONS["write-durable"]())


@pytest.mark.parametrize("node", [0, 2])
def test_an_unreachable_qdevice_does_not_hide_a_link_failover(node: int) -> None:
    failure = do.FailSwitch(at=at(5), duration=at(30), node=node)
    session = simulate(10, failure, nodes=2, conf=with_second_link(QDEVICE["conf"]))
    facts = read_network_facts(session.cursor.state, session.cursor_time_ns)
    assert {(fact.status, fact.name) for fact in facts.values()} == {(Status.KNET_LINK_DOWN, "0")}
    assert index_world(session.world).data.chain.get_latest("failed_over")


@pytest.mark.parametrize("size", [(80, 20), (120, 33)])
def test_the_verdict_on_the_files_excludes_a_single_offline_node(size: tuple[int, int]) -> None:
    verdict = "✓ same files on online nodes" if size[0] > 80 else "✓ online nodes in sync"
    assert verdict in draw(simulate(4, *cut_power(3), ha=True), *size)


def test_a_request_that_ha_has_read_does_not_look_lost() -> None:
    session = simulate(18, do.RunHaManager(at=at(6), node=1, command="crm-command migrate vm:110 pve2"), ha=True)
    assert "no unread HA requests" in draw(session)


def test_the_lock_of_a_rebooted_node_remains_until_it_expires() -> None:
    session = simulate(15.5, do.CutPower(at=at(6), node=3), do.StartNode(at=at(15), node=3), ha=True)
    assert get_scene(session).nodes[3].lock.wordings[0] == "hasn't expired yet"


def test_a_reload_is_not_limited_to_one_node() -> None:
    session = seek(simulate(2.9, do.ReloadConf(at=at(3), node=1)), ConfigReloaded)
    assert "as A asked all members to do" in describe_event(session.cursor.event, session.cursor.state)


def test_the_initial_packet_loss_is_part_of_the_state() -> None:
    session = simulate(9, do.AddNode(at=at(3)), network=NetworkSpec(loss_percent=1.0))
    facts = read_network_facts(session.cursor.state, session.cursor_time_ns)
    assert [(fact.status, fact.nodes) for fact in facts.values()] == [(Status.PACKET_LOSS, ())] * 4
    assert "1% packet loss" in draw(session, 200, 54)


@pytest.mark.parametrize("kind", [RetransmitChecked, MessagesMulticast])
def test_an_idle_node_of_a_large_cluster_does_not_seem_to_send(kind: type) -> None:
    assert re.search("B pve2 +has token", draw(seek(simulate(3, nodes=7), kind)))


def test_paused_pmxcfs_does_not_seem_to_apply_the_writes_that_wait_for_it() -> None:
    def read_row(time_s: float, *actions: Any) -> str:
        pause = do.PauseProcess(at=at(3.5), node=2, process="pmxcfs", duration=2 * SECOND)
        return re.findall("  on B  .*", draw(simulate(time_s, write(3), pause, write(4), *actions), 200, 50))[-1]

    def write(time_s: int) -> do.WriteFile:
        return do.WriteFile(at=at(time_s), node=1, content=f"memory: {time_s}")

    assert re.search("memory: 3 +not applied +not applied", read_row(5))
    assert "memory: 4" not in read_row(5, do.KillProcess(at=at(4.95), node=2, process="pmxcfs"))
    assert "not applied" not in read_row(6)


def test_nodes_that_have_yet_to_flush_the_page_cache_do_not_seem_slower() -> None:
    session = simulate(29, do.WriteFile(at=at(3), node=1))
    while not session.cursor.state.writes[1].changes[-1].durable:
        session.step_forward(StepUnit.EVENT)
    assert "Each node flushes its own page cache." in read_narration(session)


def test_the_latest_wait_for_a_slow_disk_is_not_shown_as_the_whole_block() -> None:
    session = simulate(
        3.5, do.InjectDiskFault(at=at(2), node=1, fault="slow", factor=10000), do.WriteFile(at=at(3), node=1)
    )
    assert get_scene(session).nodes[1].pmxcfs.state.wordings == ("blocked",)
