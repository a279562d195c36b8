"""Tests that the views name what is wrong with HA, and warn only of what can still happen."""

from __future__ import annotations

import pytest

from tests.analysis.histories import index_world
from tests.oracle.runner import find_mismatches
from tests.oracle.runs import make_run
from tests.tui.test_combined_faults import read_cluster, read_headline, read_timeline, simulate
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.api.run import create_simulation
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.state.cluster_facts import MEMBERSHIP_KEY
from totemviz.state.facts import Status
from totemviz.state.forecasts import forecast_quorum_loss
from totemviz.trace.events import HaLockChanged
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow


def list_mismatches(duration_s: int, *faults: str, nodes: int = 3) -> list[str]:
    """Return what the oracle finds in a run whose faults are 5 s apart."""
    steps = ((5 * number, "Run any", 1, f"action={fault}") for number, fault in enumerate(faults, 1))
    return [str(mismatch) for mismatch in find_mismatches(make_run(duration_s, *steps, nodes=nodes))]


@pytest.mark.parametrize(("node", "name"), [(1, "A"), (2, "B")])
def test_headline_reports_that_an_lrm_sleeps_after_its_clock_was_set_back(node: int, name: str) -> None:
    session = simulate(12, f"skew_clock node={node} offset=-3h at=10s")
    assert "renewed" not in read_headline(session)
    session.advance(30 * SECOND)
    assert f"The LRM on {name} hasn't renewed its HA lock for " in read_headline(session)


def test_views_match_clocks_that_were_set_back() -> None:
    assert list_mismatches(40, "skew_clock node=2 offset=-3h", "skew_clock node=3 offset=-3h") == []


@pytest.mark.parametrize(
    ("faults", "sentence", "label"),
    [
        (["kill process=pve-ha-lrm"], "now. pve-ha-lrm on B was killed.", "the LRM was killed"),
        (["kill process=watchdog-mux"], "now. watchdog-mux on B was killed.", "watchdog-mux was killed"),
        (["break_watchdog", "kill process=pve-ha-lrm"], "pve-ha-lrm on B was killed, so HA", "the LRM was killed"),
        (["pause process=pve-ha-lrm duration=30s"], "pve-ha-lrm on B is paused, so HA", "the LRM is paused"),
    ],
)
def test_killed_or_paused_ha_daemon_is_named(faults: list[str], sentence: str, label: str) -> None:
    session = simulate(12, *(f"{fault} node=2 at=10s" for fault in faults))
    assert sentence in read_headline(session)
    assert label in read_cluster(session)
    assert list_mismatches(30, *(f"{fault} node=2" for fault in faults)) == []


@pytest.mark.parametrize("repair", [(), ("break_watchdog node=2 at=5s", "restart node=2 at=12s")])
def test_killed_ha_daemon_is_forgotten_after_a_reset_or_a_start(repair: tuple[str, ...]) -> None:
    session = simulate(25, "kill node=2 process=pve-ha-lrm at=10s", *repair)
    assert "killed" not in read_headline(session) + read_cluster(session)


@pytest.mark.parametrize(("kind", "name"), [("qemu", "VM 333"), ("lxc", "CT 333")])
def test_new_guest_is_listed_once_on_the_node_that_owns_it(kind: str, name: str) -> None:
    faults = (f"create_guest node={node} vmid=333 kind={kind} at={node + 3}s" for node in (2, 3))
    path = f"nodes/pve2/{'lxc' if kind == 'lxc' else 'qemu-server'}/333.conf"
    session = simulate(8, *faults, f"delete node=2 path={path} at=9s")
    assert f"● VM 120  ○ {name}" in read_cluster(session)
    assert read_cluster(session).count(name) == 1
    session.advance(2 * SECOND)
    assert name not in read_cluster(session)


def test_headline_does_not_blame_a_disk_that_ignores_fsync_for_the_page_cache() -> None:
    assert "is at risk on any disk" in read_headline(simulate(7, "disk_fault node=2 fault=lies at=5s"))
    assert list_mismatches(50, "disk_fault node=2 fault=lies", "write node=1") == []


def test_headline_blames_a_disk_that_ignores_fsync_in_the_article_model() -> None:
    options = ClusterOptions(host_model="article", fault=("disk_fault node=2 fault=lies at=5s",))
    session = create_simulation(*build_scenario(options))
    session.advance(7 * SECOND)
    headline = read_headline(session)
    assert "on B confirms each fsync without storing the data." in headline
    assert "Changes become durable there only when Linux flushes the page cache." in headline
    assert "on any disk" not in headline


@pytest.mark.parametrize(("directory", "words"), [("pve", "in corosync.conf"), ("corosync", "in local corosync.conf")])
def test_card_distinguishes_a_local_edit_of_corosync_conf(directory: str, words: str) -> None:
    edit = f"edit_conf node=2 key=totem.token value=5000 file=/etc/{directory}/corosync.conf"
    assert f"{words} on B" in read_timeline(simulate(7, f"{edit} at=5s"))
    assert list_mismatches(10, edit) == []


@pytest.mark.parametrize(
    ("fault", "is_forecast"),
    [
        ("flap_link node=3 downtime=100ms", False),
        ("flap_link node=3 duration=100ms", False),
        ("fail_switch duration=500ms", False),
        ("flap_link node=3 downtime=8s", True),
    ],
)
def test_brief_outage_of_the_network_has_no_forecast(fault: str, is_forecast: bool) -> None:
    session = simulate(5, f"{fault} at=5s")
    session.advance(50 * MS)
    assert bool(forecast_quorum_loss(session.cursor.state, session.cursor_time_ns)) == is_forecast


@pytest.mark.parametrize(("duration", "is_early"), [("5s", True), ("12s", False)])
def test_short_pause_of_watchdog_mux_is_not_said_to_fence_the_node(duration: str, is_early: bool) -> None:
    pause = f"pause node=2 process=watchdog-mux duration={duration}"
    session = simulate(12, f"{pause} at=10s")
    assert ("the pause ends before the deadline" in read_headline(session)) == is_early
    assert ("fences B" in read_cluster(session)) != is_early
    assert list_mismatches(25, pause) == []


def test_sentence_about_a_downtime_says_that_the_guest_was_removed_from_ha() -> None:
    faults = 'ha_manager node=1 command="remove vm:120"', "power_loss node=2"
    session = simulate(40, f"{faults[0]} at=5s", f"{faults[1]} at=20s")
    assert "VM 120 has been down for 20 s, and HA isn't managing it. No other node" in read_headline(session)
    assert list_mismatches(30, *faults) == []


def test_token_plot_names_the_earlier_value_under_which_a_timeout_occurred() -> None:
    session = simulate(100, "partition nodes=3 at=10s", "add_node at=28s", "heal at=45s", seed=36)
    timeline = get_text(draw_timeline(show(index_world(session.world)), 100, 28).canvas)
    assert "token timeout 3.25 s, earlier 3.125 s" in timeline


def test_headline_mentions_a_reelection_between_the_departure_of_a_node_and_its_fencing() -> None:
    faults = "flap_link node=4 duration=30s interval=12s downtime=8s at=6s", "stop_services node=2 at=11s"
    headline = read_headline(simulate(80, *faults, nodes=4, seed=5938))
    assert "The HA master took over again, which restarted its 60 s wait for B." in headline


def test_headline_says_that_a_reelected_master_restarts_the_fence_delay() -> None:
    faults = "fail_switch duration=85s at=14s", "kill node=2 process=pve-ha-lrm at=25s", "power_loss node=3 at=50s"
    headline = read_headline(simulate(280, *faults, seed=4734))
    assert "The HA master took over again, which restarted its 60 s wait for C." in headline


def test_a_frozen_node_is_in_no_membership_with_a_peer_that_was_fenced() -> None:
    session = simulate(82, "pause node=2 process=host duration=80s at=6s", nodes=2, seed=4914)
    fact = index_world(session.world).data.facts.get_fact(*MEMBERSHIP_KEY)
    assert (fact.status, fact.memberships) == (Status.UNKNOWN, ())
    assert list_mismatches(85, "pause node=2 process=host duration=80s", nodes=2) == []


@pytest.mark.parametrize(("nodes", "other_side"), [(2, (1,)), (4, (1, 2)), (6, (1, 2, 6))])
def test_nodes_do_not_rejoin_when_a_new_node_makes_their_partition_a_majority(
    nodes: int, other_side: tuple[int, ...]
) -> None:
    faults = f"partition nodes={','.join(map(str, other_side))} at=5s", "add_node at=18s", "heal at=28s"
    steps = index_world(simulate(36, *faults, nodes=nodes, ha=False).world).steps
    joins = [(step.kind, *sorted(step.nodes)) for step in steps if step.kind in ("joined", "rejoined")]
    assert joins == [("joined", nodes + 1), ("rejoined", *other_side)]


def test_locks_that_are_lost_together_share_a_card_with_the_earliest_time() -> None:
    world = simulate(40, "fail_switch duration=30s at=11s", nodes=5, seed=1).world
    (step,) = (step for step in index_world(world).steps if step.kind == "lock_lost")
    losses = (event for event in world.timeline if isinstance(event.body, HaLockChanged) and event.body.state == "lost")
    assert (sorted(step.nodes), step.time_ns) == ([1, 2, 3, 4, 5], next(losses).time_ns)
