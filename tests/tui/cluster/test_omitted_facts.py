"""The Cluster view gives the fact that a user needs to judge a situation, and drops what is outdated."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from tests.tui.cluster.situations import QDEVICE, at, reach_multicast, seek, simulate, start_write, with_second_link
from tests.tui.cluster.test_combined_states import cut_power, draw, get_scene
from tests.tui.cluster.test_consistency import read_narration
from totemviz import narration
from totemviz.narration.statements.guests import GuestsDown, GuestsRecovered
from totemviz.pmxcfs.effects import ChangeApplied, DfsmModeChanged
from totemviz.sim import interventions as do
from totemviz.sim.scenario import generate_proxmox_conf
from totemviz.state.guarantees import Guarantee, Status
from totemviz.state.write_checklist import Obstacle
from totemviz.totem.effects import TokenPassed
from totemviz.trace import events as ev
from totemviz.units import SECOND

FREEZE = do.PauseProcess(at=at(12), node=1, process="host", duration=at(5))
PAUSE = do.PauseProcess(at=at(12), node=1, process="pmxcfs", duration=at(40))
RESTART = do.RestartService(at=at(12), node=1, process="corosync")
IO_ERRORS = do.InjectDiskFault(at=at(12), node=2, fault="io_error")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("time_s", "actions", "expected", "unexpected"),
    [
        (0.1, [], "The guests run from the start", "fence"),
        (14.5, [FREEZE], "The pause on A ends in 2 s.", "another"),
        (36.5, [PAUSE], "pmxcfs on A is paused for another 15 s", "so far"),
        (36.5, [PAUSE, do.CutPower(at=at(28), node=3)], "B can't finish synchronizing", "so far"),
        (34.5, [do.StallDisk(at=at(12), node=1, duration=at(25))], "A hangs for another 2 s", "paused"),
        (
            30.1,
            [do.FailSwitch(at=at(12), duration=at(18))],
            "resume in time. The network works again",
            "can't renew",
        ),
        (12.3, [RESTART], "corosync isn't running on A", "might be fenced"),
        (16, [RESTART], "on A, but pmxcfs there is disconnected", "has anything to send"),
        (13, [do.BreakWatchdog(at=at(12), node=2)], "The watchdog on B is broken.", "has anything to send"),
        (13, [do.SkewClock(at=at(12), node=2, offset=at(-90))], "can delay HA and the watchdog there", "fence"),
        (30, [IO_ERRORS], "unless its disk and services are fixed", "renews"),
        (
            22,
            [IO_ERRORS, do.RestartService(at=at(13), node=2, process="corosync")],
            "couldn't write to the disk",
            "continues without",
        ),
    ],
)
def test_headline_has_the_deciding_fact(time_s: float, actions: list[Any], expected: str, unexpected: str) -> None:
    text = read_narration(simulate(time_s, *actions, ha=True))
    assert expected in text
    assert unexpected not in text


def test_no_sentence_starts_with_an_article_that_looks_like_node_a() -> None:
    for path in Path(narration.__file__).parent.glob("*statements.toml"):
        assert not re.findall(r"""^(?!#)(?:.*[."'}])? *\bA [a-z].*""", path.read_text(encoding="utf-8"), re.MULTILINE)


def test_different_downtimes_are_both_given() -> None:
    state, guests = simulate(0).cursor.state, ("vm:110", "vm:120")
    assert "after 8 to 78 s of downtime" in GuestsRecovered(guests, (1, 2), 78 * SECOND, 8 * SECOND).render(state)
    state = simulate(1, ha=True).cursor.state
    assert "VM 110 has been down for 78 s, and VM 120 for 8 s." in GuestsDown(
        guests, 0, 70 * SECOND, 78 * SECOND
    ).render(state)


@pytest.mark.slow
def test_old_result_of_a_write_shows_its_age_once_the_node_cannot_write() -> None:
    assert "was OK 11 s ago" in draw(
        simulate(14.5, do.WriteFile(at=at(3), node=1), do.CutLinks(at=at(4), nodes=(1,))), 200
    )


@pytest.mark.slow
def test_failed_write_is_explained_and_an_offline_node_is_called_offline() -> None:
    actions = *cut_power(3), do.WriteFile(at=at(3.5), node=1), do.KillProcess(at=at(4), node=1, process="corosync")
    session = simulate(4.5, *actions)
    assert "if it can't get a change confirmed" in read_narration(session)
    assert get_scene(session).nodes[3].checklist.obstacle is Obstacle.OFFLINE


@pytest.mark.slow
def test_write_that_every_node_has_is_not_in_doubt_without_quorum() -> None:
    scene = get_scene(simulate(14, do.WriteFile(at=at(3), node=1), do.FailSwitch(at=at(4), duration=at(60))))
    assert not any(node.quorate for node in scene.state.nodes.values())
    assert scene.guarantees[Guarantee.NOTHING_LOST].status is Status.HOLDING


def test_order_log_is_hidden_while_all_nodes_are_off() -> None:
    assert "Order" not in draw(simulate(4, *cut_power(1, 2, 3)))


@pytest.mark.slow
def test_commit_token_is_hidden_once_its_members_have_formed_another_ring() -> None:
    actions = do.StallDisk(at=at(3), node=1, duration=at(40)), *cut_power(4)
    session = simulate(26, *actions, nodes=5)
    assert session.cursor.state.nodes[1].commit_token is not None
    assert "commit token" not in draw(session, height=50)


def test_imported_file_has_no_writer() -> None:
    conf = generate_proxmox_conf(3)
    session = simulate(4.5, do.WriteFile(at=at(3), node=1, path="corosync.conf", content=conf), do.AddNode(at=at(4)))
    added = get_scene(session).nodes[4]
    assert added.value.kind == "value" and not added.writer


def test_ring_does_not_show_the_vote_of_an_offline_node() -> None:
    assert "3 of 3 votes" not in draw(simulate(4, *cut_power(2), **QDEVICE))


def test_quorum_is_pending_while_a_new_membership_waits_for_the_qdevice() -> None:
    assert draw(simulate(11, do.FailSwitch(at=at(3), duration=at(30)), **QDEVICE)).count("quorum pending") == 2


def test_links_to_a_paused_corosync_do_not_look_like_a_network_fault() -> None:
    pause = do.PauseProcess(at=at(3), node=2, process="corosync", duration=at(20))
    assert "link 0: no reply from B" in draw(simulate(7, pause, conf=with_second_link(generate_proxmox_conf(3))))


def test_resync_does_not_make_an_old_write_look_new() -> None:
    actions = *cut_power(3), do.WriteFile(at=at(12), node=1), do.StartNode(at=at(70), node=3)
    scene = get_scene(simulate(80, *actions))
    assert not scene.write and not scene.nodes[1].client.state


@pytest.mark.slow
def test_narrow_rows_keep_the_network_fault() -> None:
    picture = draw(simulate(20, do.FailSwitch(at=at(5), duration=at(30)), nodes=4, ha=True), 80, 19)
    assert len(re.findall("read-only.*(isolated|✕ cut)", picture)) == 4


def test_narrow_card_does_not_truncate_the_wait_for_the_lock() -> None:
    feed = get_scene(simulate(20, do.CutPower(at=at(5), node=2), nodes=2, ha=True)).nodes[1].feed
    assert feed.fit(15) == "▼ needs lock"


def test_version_of_a_resync_is_in_the_past_after_a_later_change() -> None:
    actions = do.CutLinks(at=at(3), nodes=(3,)), do.WriteFile(at=at(12), node=1), do.RestoreLinks(at=at(13))
    session = seek(simulate(13, *actions), DfsmModeChanged, lambda body: body.mode == "UPDATE")
    session.advance(at(0.1))
    assert "version was" not in draw(session)
    session.intervene(do.WriteFile(node=1))
    session.advance(at(0.1))
    assert "version was" in draw(session)


def test_lost_messages_are_not_counted_in_place_of_a_sequence_number() -> None:
    loss = do.SetPacketLoss(at=at(3), source=1, target=3, percent=100.0)
    writes = (do.WriteFile(at=at(time_s), node=1) for time_s in (2, 3))
    link = get_scene(simulate(3.0006, loss, *writes)).nodes[3].link
    assert len(link.value) == 2 and "✕ 2 lost" not in link.wordings


def test_node_that_hangs_during_a_membership_change_is_shown_as_removed() -> None:
    session = simulate(20, *cut_power(3), do.InjectDiskFault(at=at(4), node=2, fault="stuck"))
    assert get_scene(session).nodes[2].status.kind == "removed"


def test_watchdog_is_at_risk_once_the_headline_forecasts_a_reset() -> None:
    situation = simulate(13, do.CutLinks(at=at(12), nodes=(3,)), ha=True)
    assert "The watchdog will fence C" in read_narration(situation)
    assert [node.watchdog.kind for node in get_scene(situation).nodes.values()].count("watchdog_endangered") == 1


def test_the_aru_line_does_not_enclose_a_message_that_a_node_lacks() -> None:
    session = reach_multicast(start_write())
    assert re.search(r"aru \d+ [╯╮]", draw(session))
    text = draw(seek(session, TokenPassed))
    assert "on its way" in text and not re.search(r"aru \d+ [╯╮]", text)


def test_the_checklist_drops_the_message_numbers_of_an_old_membership() -> None:
    session = simulate(4, do.WriteFile(at=at(3), node=1), do.CutPower(at=at(5), node=3))
    assert re.search(r"A ✓ \d+", draw(session, 200, 50))
    session.advance(9 * SECOND)
    assert re.search(r"A ✓ +✓ +○ *$", draw(session, 200, 50), re.MULTILINE)


def test_the_votes_name_the_qdevice_only_if_its_vote_counts() -> None:
    session = simulate(8, do.SetQdevicePower(at=at(9)), conf=QDEVICE["conf"], nodes=2)
    assert "3 of 3 votes (with QDevice)" in draw(session)
    session.advance(40 * SECOND)
    assert "2 of 3 votes" in draw(session) and "with QDevice" not in draw(session)


def test_the_headings_of_compact_rows_do_not_read_as_one_phrase() -> None:
    session = simulate(8, *cut_power(6), nodes=6)
    headings = [draw(session, width, 20).splitlines()[0] for width in range(76, 92, 2)]
    assert all("fail set" in line and "fail set status" not in line for line in headings)


def test_nothing_runs_on_a_node_at_the_step_that_cuts_its_power() -> None:
    session = seek(simulate(11.9, do.CutPower(at=at(12), node=3), ha=True), ev.Intervened)
    text = draw(session)
    assert "○ VM 130" in text and text.count("not running") == 2 and text.count("memory: 2048") == 2


def test_a_rejected_create_is_marked_before_its_client_gets_the_error() -> None:
    session = simulate(4, do.WriteFile(at=at(3), node=1), do.WriteFile(at=at(4), node=2))
    assert "failed create" in draw(seek(session, ChangeApplied))


@pytest.mark.slow
def test_fencing_is_reported_before_the_write_that_it_aborts() -> None:
    jump = do.SkewClock(at=at(12), node=3, offset=at(300))
    pause = do.PauseProcess(at=at(11), node=3, process="pmxcfs", duration=at(60))
    text = read_narration(simulate(24.5, pause, do.WriteFile(at=at(11.5), node=3), jump, ha=True))
    assert text.index("fenced") < text.index("was aborted")


def test_a_slow_disk_does_not_hide_a_hung_disk_on_another_node() -> None:
    faults = do.InjectDiskFault(at=at(3), node=1, fault="slow"), do.InjectDiskFault(at=at(3), node=3, fault="stuck")
    assert read_narration(simulate(3.5, *faults)).lstrip().startswith("The disk on C hangs")


@pytest.mark.slow
def test_an_earlier_downtime_is_not_reported_as_the_result_of_a_later_fault() -> None:
    session = simulate(30, FREEZE, do.PauseProcess(at=at(31), node=2, duration=at(1)), ha=True)
    assert "of downtime" in read_narration(session)
    session.advance(5 * SECOND)
    assert "of downtime" not in read_narration(session)
