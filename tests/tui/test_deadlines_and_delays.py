"""Tests that the screen dates deadlines and delays correctly, and says what causes them."""

from __future__ import annotations

import re

import pytest

from tests.analysis.histories import index_world, list_arrows
from tests.oracle.runs import make_random_run, make_varied_run
from tests.tui.harness import drive
from tests.tui.test_combined_faults import explain_last, read_headline, simulate
from tests.tui.test_unambiguous_claims import play
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.session.disk_comparison import DiskTrial
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import resolve_scenario
from totemviz.state.facts import Component, FactKey, Status
from totemviz.tui.app import TotemvizApp
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import SECOND

pytestmark = pytest.mark.slow


def test_an_update_stays_overdue_until_it_arrives() -> None:
    changes = index_world(play(make_random_run(65002), 72).world).data.facts.changes
    overdue, armed = [each for each in changes if each.key == FactKey(2, Component.WATCHDOG)][-2:]
    assert (overdue.fact.status, armed.fact.status) == (Status.UPDATE_OVERDUE, Status.ARMED)
    assert armed.time_ns // SECOND == 70


def test_a_lock_that_the_lrm_gives_up_is_not_a_failed_renewal() -> None:
    session = simulate(125, "break_watchdog node=3 at=5s", "pause node=3 process=host duration=86s at=9s")
    arrows = list_arrows(index_world(session.world))
    assert "C marked for fencing > C HA lock no longer renewed" in arrows


def test_a_stall_that_was_repaired_early_is_not_given_its_planned_duration() -> None:
    session = simulate(25, "stall_disk node=3 duration=90s at=5s", "repair_disk node=3 at=20s")
    assert "C's disk stalls\n" in explain_last(session, "process_blocked")


def test_a_reset_does_not_seem_to_free_a_full_disk() -> None:
    history = index_world(simulate(90, "disk_fault node=3 fault=full at=5s").world)
    assert history.data.facts.get_fact(3, Component.HOST).status is Status.FENCED
    assert history.data.facts.get_fact(3, Component.DISK).status is Status.DISK_FULL


def test_a_limit_that_was_not_reached_is_not_labeled_like_an_event() -> None:
    history = index_world(simulate(40, "stop_services node=2 at=5s", ha=False).world)
    rows = [
        row for height in range(8, 20) for row in get_text(draw_timeline(show(history), 160, height).canvas).split("\n")
    ]
    assert any("limit 3.125 s" in row for row in rows)
    assert not any("timeout 3" in row and "circulat" in row for row in rows)


def test_a_stalled_recovery_is_attributed_to_the_lost_token() -> None:
    assert "D can't continue, because the token was lost" in read_headline(play(make_random_run(70052), 162.2))


def test_two_nodes_are_named_in_the_order_of_their_deadlines() -> None:
    assert "fence D and A in 34 to 49 s" in read_headline(play(make_varied_run(70048), 67.4))


def test_a_slow_rejoin_is_dated_and_explained() -> None:
    session = play(make_varied_run(70038), 90)
    began_s = {each.fact.status: each.time_ns // SECOND for each in index_world(session.world).data.facts.changes}
    assert began_s[Status.SPLIT] == began_s[Status.VOTES_FOR_SOME] == 69
    assert "ping interval grows with the token timeout" in explain_last(session, "membership_installed")


async def test_the_search_for_a_problem_makes_no_claim_about_the_future() -> None:
    async with drive(TotemvizApp(simulate(5, "power_loss node=3 at=25s")), (120, 40)) as user:
        await user.command("problem.next")
        assert "No later problem has been simulated yet" in user.text


def test_a_long_countdown_is_attributed_to_the_clock() -> None:
    session = simulate(30, "disk_fault node=3 fault=stuck at=5s", "skew_clock node=3 offset=-5min at=25s")
    assert "The clock change delays the reset of C." in read_headline(session)


def test_a_series_of_disk_waits_is_explained_from_its_start() -> None:
    session = Simulation(*resolve_scenario(DiskTrial("sd-card", HostModel.ARTICLE, True, 2).create_scenario(), "trial"))
    session.advance(70 * SECOND)
    explanation = explain_last(session, "watchdog_warned")
    assert "blocked (fsync of config.db-wal)" in explanation
    assert "wait for the disk repeatedly" in explanation


async def test_the_node_that_times_out_first_keeps_its_countdown() -> None:
    session = simulate(10, "power_loss node=4 at=8s", nodes=5)
    session.advance(SECOND // 2)
    async with drive(TotemvizApp(session), (100, 30)) as user:
        assert re.search(r"E pve5 +timeout < 1 s", user.text)


def test_nodes_that_will_lose_quorum_do_not_look_safer_than_a_threatened_node() -> None:
    assert "A and B might then be fenced." in read_headline(play(make_varied_run(72021), 79.9))
