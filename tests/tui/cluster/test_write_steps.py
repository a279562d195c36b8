"""The write table, the order log, and the sentences about a write stay true during faults."""

from __future__ import annotations

import re
from typing import Any

import pytest

from tests.tui.cluster.situations import at, seek, simulate
from tests.tui.cluster.test_combined_states import draw
from tests.tui.cluster.test_consistency import read_narration
from totemviz.debugger.cursor import StepUnit
from totemviz.debugger.step_sizes import StepSize
from totemviz.pmxcfs.effects import ChangeApplied
from totemviz.session.session import Session
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.state.order_table import list_order_blocks
from totemviz.totem.config import Rules
from totemviz.totem.effects import MembershipInstalled, MessagesMulticast, StateEntered
from totemviz.trace import events as ev
from totemviz.units import MS

PATH = "nodes/pve1/qemu-server/110.conf"
WRITE = do.WriteFile(at=at(12), node=1, path=PATH)
DELETE = do.DeleteFile(at=at(12), node=1, path=PATH)
CREATE = do.WriteFile(at=at(3), node=1, path=PATH)
ISOLATE_C = do.CutLinks(at=at(3), nodes=(3,))
FREEZE_C = do.PauseProcess(at=at(3), node=3, process="host", duration=at(10))
RESTART_PMXCFS = do.RestartService(at=at(11.9), node=3)
POWER_CYCLE = [WRITE, *(do.CutPower(at=at(12.5), node=node) for node in (1, 2, 3)), do.StartNode(at=at(13), node=1)]
POWER_CYCLE_OF_A = [WRITE, do.CutPower(at=at(12.5), node=1), do.StartNode(at=at(13), node=1)]

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("time_s", "actions", "options", "expected", "unexpected"),
    [
        (12.1, [do.CutPower(at=at(3), node=3), WRITE], {}, "C – offline", "C ○"),
        (12.1, [ISOLATE_C, WRITE], {}, "C – outside the membership", "C ○"),
        (12.1, [FREEZE_C, WRITE], {}, "C – outside the membership", "C ○"),
        (13.00001, [FREEZE_C], {}, "C hasn't seen the token for 10", "token for 3"),
        (12.1, [RESTART_PMXCFS, WRITE], {}, "C – pmxcfs gets no changes", "C ✓"),
        (13, [RESTART_PMXCFS, WRITE], {}, "✓ copied", "C ○"),
        (13, [CREATE, RESTART_PMXCFS, DELETE], {}, "✓ copied", "C ○"),
        (13.001, [CREATE, *POWER_CYCLE], {}, "✕ memory: 2048 is lost", "in page cache"),
        (13.001, [CREATE, *POWER_CYCLE_OF_A], {}, "lost on this node", "is lost"),
        (12.1, [CREATE, DELETE], {}, "The deletion of 110.conf", "The write"),
        (12.1, [do.CutLinks(at=at(3), nodes=(1,)), DELETE], {}, "The deletion of 110.conf", "The write"),
        (12.1, [FREEZE_C], {}, "(C left)", "regular 1.d"),
        (12, [ISOLATE_C], {"rules": Rules(quorum=False)}, "2 partitions have quorum", "will lose quorum"),
        (12, [FREEZE_C, do.CutPower(at=at(3), node=2)], {}, "no quorum", "isolated"),
        (4, [ISOLATE_C], {"rules": Rules(token_resend=False)}, "was lost", "resends it"),
        (4, [ISOLATE_C], {"rules": Rules(token_timeout=False)}, "was lost", "token timeout"),
    ],
)
def test_screen(time_s: float, actions: list[Any], options: dict[str, Any], expected: str, unexpected: str) -> None:
    session = simulate(time_s, *actions, **options)
    screen = f"{read_narration(session)}\n{draw(session, height=50)}"
    assert expected in screen and unexpected not in screen


def test_fsync_of_a_disk_that_ignores_it_makes_nothing_durable() -> None:
    faults = do.InjectDiskFault(at=at(3), node=1, fault="lies"), do.WriteFile(at=at(4), node=1, path=PATH)
    session = simulate(4.5, *faults, host_model=HostModel.ARTICLE)
    assert session.world.hosts[1].disk.get_next_writeback_ns(session.world.now_ns) is not None
    assert session.cursor.state.writes[1].changes[-1].durable.keys() == {2, 3}


def test_message_before_a_gap_is_missing_without_total_order() -> None:
    session = simulate(12, do.DropMessage(at=at(12), target=2), WRITE, rules=Rules(total_order=False))
    seek(session, ev.WriteFinished, lambda body: body.write > 0).advance(MS // 10)
    ring_id = session.cursor.state.nodes[2].ring_id
    assert session.cursor.state.multicasts.get_aru(2, ring_id) == session.world.hosts[2].ring.aru


def test_two_readings_cover_what_a_resent_token_discards() -> None:
    session = seek(simulate(11.99, WRITE), MessagesMulticast, lambda body: body.count)
    session.intervene(do.KillProcess(node=3, process="corosync"))
    session.advance(1000 * MS)
    readings = [session.cursor.state.nodes[nodeid].aru_readings for nodeid in (1, 2)]
    assert all(each.discarded <= min(each.previous, each.latest) for each in readings)


def test_messages_that_go_down_with_their_sender_are_not_awaited() -> None:
    session = simulate(11.99, do.DropMessage(at=at(12)), WRITE)
    seek(seek(session, ev.WriteStarted, lambda body: body.write > 0), ChangeApplied).advance(MS // 40)
    session.intervene(do.CutPower(node=1))
    assert "aborted" in read_narration(session)
    assert "send queue" not in read_narration(session) and "B – nothing applied" in draw(session)


def test_partition_multicasts_only_to_its_members() -> None:
    session = seek(simulate(11.99, ISOLATE_C, WRITE), ev.WriteStarted, lambda body: body.write > 0)
    assert "to all members" in read_narration(seek(session, MessagesMulticast, lambda body: body.count))


def test_offline_node_stays_in_the_order_log_of_its_partition() -> None:
    faults = do.CutLinks(at=at(3), nodes=(1, 2)), do.CutPower(at=at(12), node=1)
    session = simulate(12.1, *faults, nodes=5)
    assert [block.nodeids for block in list_order_blocks(session.cursor.state)] == [(1, 2), (3, 4, 5)]


def test_small_screen_shows_the_card_of_the_waiting_write() -> None:
    session = simulate(12.5, do.CutPower(at=at(11.9), node=2), WRITE, nodes=5)
    assert "A pve1" in draw(session, 80, 20)


def walk(session: Session, count: int) -> list[str]:
    """Step by stage, and return the narration and the Cluster view after each step."""
    return [f"{read_narration(session)}\n{draw(session)}" for _ in range(count) if session.step(StepSize.STAGE)]


def test_steps_show_a_lost_token_once_and_no_stall_after_it_is_resent() -> None:
    session = simulate(12)
    session.intervene(do.DropToken())
    screens = walk(session, 20)
    assert sum("The token was lost" in screen for screen in screens) == 1
    assert not any("token stopped" in screen or "If the token timeout expires" in screen for screen in screens)


def test_steps_show_a_state_transfer_while_a_write_waits_for_its_flush() -> None:
    session = seek(simulate(12.5, ISOLATE_C, WRITE, do.RestoreLinks(at=at(13))), MembershipInstalled)
    screens = "".join(walk(session, 5))
    assert "C waits for the leader's copies" in screens and "C replaces its /etc/pve" in screens


def test_no_loss_of_quorum_is_forecast_once_the_membership_has_formed() -> None:
    session = seek(simulate(4, ISOLATE_C), MembershipInstalled, lambda body: body.members == (3,))
    assert not any("will lose quorum" in screen for screen in walk(session, 4))


def test_node_that_has_yet_to_install_a_membership_counts_as_a_member() -> None:
    session = seek(simulate(4, do.CutPower(at=at(3), node=3)), MembershipInstalled)
    assert not re.search("on [AB] +not a member", draw(session, height=50))


def test_node_has_its_new_members_as_soon_as_it_is_operational() -> None:
    session = simulate(4, do.CutPower(at=at(3), node=3))
    seek(session, StateEntered, lambda body: body.state == "OPERATIONAL")
    assert "in a new membership of A and B, without C" in read_narration(session)


def test_failure_says_that_the_writer_keeps_what_it_has_applied() -> None:
    session = seek(simulate(11.99, WRITE, nodes=2), MessagesMulticast, lambda body: body.count)
    session.intervene(do.CutPower(node=2))
    seek(session, ev.WriteFinished, lambda body: body.write > 0)
    assert "the failure doesn't undo it" in read_narration(session)


def test_resumed_node_with_a_stale_membership_is_no_second_quorate_partition() -> None:
    session = seek(simulate(12.9, FREEZE_C), ev.ProcessResumed)
    assert "can write" not in read_narration(session)


def test_node_that_has_rejoined_is_not_looking_for_other_nodes() -> None:
    session = simulate(6, do.KillProcess(at=at(3), node=2), do.StartNode(at=at(4), node=2))
    seek(session, MembershipInstalled, lambda body: len(body.members) == 3, times=3)
    assert "looking for" not in read_narration(session)


def test_write_that_pmxcfs_has_to_retry_gets_its_sequence_number() -> None:
    session = seek(simulate(4, ISOLATE_C), MembershipInstalled, lambda body: body.members == (1, 2), times=2)
    session.intervene(do.WriteFile(node=1, path=PATH))
    session.advance(1000 * MS)
    assert any("retried" in getattr(event.body, "text", "") for event in session.cursor.timeline)
    changes = session.cursor.state.writes[1].changes
    assert all(change.seq > 0 and change.delivered.keys() == {1, 2} for change in changes)


def test_card_does_not_say_that_a_node_with_a_queued_message_has_nothing_to_send() -> None:
    session = seek(simulate(4, do.CutPower(at=at(3), node=3)), MembershipInstalled, times=2)
    assert "nothing to send" not in draw(session)


def test_picture_follows_the_one_of_two_writes_that_the_headline_describes() -> None:
    session = simulate(11.99, WRITE, do.WriteFile(at=at(12), node=1, path="datacenter.cfg"))
    seek(session, ev.WriteFinished, lambda body: body.write > 0)
    assert "gets its OK" in read_narration(session)
    assert "only in RAM" in draw(session) and "in progress" not in draw(session)


@pytest.mark.slow
def test_write_that_a_node_applies_after_its_state_transfer_is_not_lost() -> None:
    reboot = do.CutPower(at=at(8), node=10), do.StartNode(at=at(22), node=10)
    stall = do.StallDisk(at=at(17), node=1, duration=at(12))
    write = do.WriteFile(at=at(19), node=1, path=PATH)
    session = simulate(28.9, *reboot, stall, write, nodes=10, host_model=HostModel.MEASURED)
    while 10 not in session.cursor.state.writes[1].changes[-1].applied:
        assert session.step_forward(StepUnit.EVENT)
        assert not any(change.is_lost_on(10) for change in session.cursor.state.writes[1].changes)


def test_a_multicast_makes_room_for_a_link_label_in_a_short_view() -> None:
    session = simulate(4, do.DropMessage(at=at(4), target=2), do.WriteFile(at=at(4), node=1))
    seek(session, MessagesMulticast, lambda body: body.count)
    assert re.search(r"✕ \d+ lost━+ \d+: create ▸", draw(session, 80, 18))
