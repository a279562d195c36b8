"""The sentences and labels about the ring claim no reason, time, or remedy that the simulation contradicts."""

from __future__ import annotations

from typing import Any

import pytest

from tests.oracle.checks.labels import check_labels_are_true
from tests.oracle.checks.ring_sentences import check_ring_sentences, find_fault
from tests.oracle.runner import find_mismatches, take_samples
from tests.oracle.runs import make_run
from tests.tui.cluster.situations import QDEVICE, at, seek, simulate
from tests.tui.cluster.test_combined_states import draw
from tests.tui.cluster.test_consistency import read_narration
from totemviz.narration.event_text import describe_event
from totemviz.narration.statements import nodes, ring
from totemviz.sim import interventions as do
from totemviz.state.forecasts import forecast_fencing, forecast_quorum_loss
from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.trace import events as ev
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow

ISOLATE_C = do.CutLinks(at=at(3), nodes=(3,))
B_AND_C_OFF = do.CutPower(at=at(3), node=2), do.CutPower(at=at(3), node=3)


@pytest.mark.parametrize(
    ("time_s", "actions", "expected", "unexpected"),
    [
        (12, [*B_AND_C_OFF, do.InjectDiskFault(at=at(2), node=2, fault="stuck")], "quorum, start C.", "B or C"),
        (12, [*B_AND_C_OFF, do.KillProcess(at=at(11), node=1, process="pmxcfs")], "has no quorum", "is read-only"),
        (4, [ISOLATE_C, do.PauseProcess(at=at(3), node=2, duration=at(60))], "C will lose quorum", "enough votes"),
        (5, [ISOLATE_C, do.CutPower(at=at(4.5), node=2)], "on its way from B to C", "when corosync on B stopped"),
    ],
)
def test_screen(time_s: float, actions: list[Any], expected: str, unexpected: str) -> None:
    session = simulate(time_s, *actions)
    screen = f"{read_narration(session)}\n{draw(session, height=50)}"
    assert expected in screen and unexpected not in screen


def test_cut_in_both_directions_is_not_called_one_way() -> None:
    session = simulate(3.1, do.CutLinkOneWay(at=at(3), source=1, target=3), do.CutLinks(at=at(3), nodes=(2,)))
    scene = build_scene(RenderContext(session, at(3.1)))
    assert scene.nodes[3].link.wordings[0] == "✕ no link to B"


def test_bound_for_losing_quorum_does_not_restart_in_gather() -> None:
    session, deadlines_ns = simulate(3.1, *B_AND_C_OFF[:1], do.CutLinks(at=at(3), nodes=(1, 2)), nodes=5), set()
    while forecasts := forecast_quorum_loss(session.cursor.state, session.world.now_ns):
        deadlines_ns.add(forecasts[0].due_ns)
        session.advance(500 * MS)
    assert len(deadlines_ns) == 1 and not session.world.hosts[1].daemon.quorum.quorate


def test_stuck_membership_threatens_all_its_members_at_once() -> None:
    session = simulate(15, do.CutPower(at=at(15), node=4), nodes=4, ha=True, totem={"token": 20_000})
    while not (forecasts := forecast_fencing(session.cursor.state, session.world.now_ns)):
        session.advance(100 * MS)
    assert {forecast.node for forecast in forecasts} == {1, 2, 3}
    scene = build_scene(RenderContext(session, session.world.now_ns))
    assert all("armed" not in scene.nodes[nodeid].watchdog.wordings for nodeid in (1, 2, 3))


@pytest.mark.parametrize(("fault", "changed_s"), [("Cut the power to {node}", 9), ("Drop the next message", 7)])
def test_running_timers_keep_their_deadlines_when_the_timeouts_change(fault: str, changed_s: int) -> None:
    run = make_run(12, (4, fault, 3), (changed_s, "Override a timeout", 1, "token=10000"))._replace(step_share=0.2)
    assert [*find_mismatches(run, [check_ring_sentences, check_labels_are_true])] == []


def test_old_token_that_a_node_resends_after_a_pause_is_not_the_token() -> None:
    session = simulate(7.001, do.PauseProcess(at=at(5), node=3, duration=at(2)), nodes=4)
    assert "The token was lost on its way from B to C." in read_narration(session)


def test_node_excludes_only_the_nodes_that_it_has_just_given_up_on() -> None:
    session = simulate(8, do.CutPower(at=at(3), node=5), do.StopClusterServices(at=at(8), node=4), nodes=5)
    session.intervene(do.CutPower(node=2))
    seek(session, StateEntered, lambda body: len(body.failed) > 1)
    (statement,) = ring.report_membership_phase(session.cursor.state, session.cursor.event.node, session.cursor_time_ns)
    assert 4 not in statement.failed and 4 in session.cursor.event.body.failed


def test_card_shows_the_write_whose_reply_the_headline_describes() -> None:
    session = simulate(2.99, *(do.WriteFile(at=at(3), node=1, path=path) for path in ("one.cfg", "two.cfg")))
    seek(session, ev.WriteFinished, lambda body: body.write > 0)
    assert "gets its OK" in read_narration(session) and "✓ OK" in draw(session)


def test_write_that_pmxcfs_has_to_retry_reaches_every_stage() -> None:
    session = seek(simulate(4, ISOLATE_C), MembershipInstalled, lambda body: body.members == (1, 2), times=2)
    session.intervene(do.WriteFile(node=1))
    session.advance(SECOND)
    assert any("retried" in getattr(event.body, "text", "") for event in session.cursor.timeline)
    assert all(0 < change.submitted_ns <= change.ordered_ns for change in session.cursor.state.writes[1].changes)


def test_past_refusal_is_not_blamed_on_a_later_loss_of_quorum() -> None:
    state = simulate(12, ISOLATE_C).cursor.state
    refusal = ev.Event(0, SECOND, 3, -1, ev.WriteFinished(1, -13, 0))
    assert "EACCES" in describe_event(refusal, state) and "quorum" not in describe_event(refusal, state)


def test_oracle_notices_a_false_detail_and_a_new_sentence(monkeypatch: pytest.MonkeyPatch) -> None:
    sentences = ["C is offline.", "The token took a break."]
    monkeypatch.setattr(nodes.NodesOffline, "render_sentences", lambda *_: sentences)
    mismatches = find_mismatches(make_run(15, (5, "Kill corosync", 3)), [check_ring_sentences])
    assert {mismatch.text.partition(" in ")[0] for mismatch in mismatches} == {
        "“C is offline.”: a sentence is false",
        "“The token took a break.”: no pattern",
    }


def test_quorum_loss_has_no_countdown_with_a_qdevice() -> None:
    session = simulate(3.5, do.CutLinks(at=at(3), nodes=(2,)), **QDEVICE)
    while session.world.hosts[2].daemon.quorum.quorate:
        assert "B will lose quorum unless it reconnects in time." in read_narration(session)
        session.advance(3 * SECOND)
    assert "C will lose quorum within 8 s" in read_narration(simulate(3.5, ISOLATE_C))


@pytest.mark.parametrize(("delay_ms", "can_time_out"), [(300, False), (600, True)])
def test_slow_links_have_a_countdown_only_if_the_token_can_time_out(delay_ms: int, can_time_out: bool) -> None:
    delay = do.SetLinkDelay(at=at(3), nodes=(3,), delay=at(delay_ms / 1000))
    headlines = [read_narration(simulate(time_s, delay)) for time_s in (4.5, 5, 5.5)]
    assert any("If the token timeout expires" in headline for headline in headlines) == can_time_out


@pytest.mark.parametrize(("downtime_s", "loses_quorum"), [(4, False), (9, True)])
def test_no_quorum_loss_is_forecast_if_the_outage_ends_before_the_timeouts(downtime_s: int, loses_quorum: bool) -> None:
    session = simulate(6.5, do.FlapLink(at=at(3), node=3, downtime=at(downtime_s)))
    assert bool(forecast_quorum_loss(session.cursor.state, at(6.5))) == loses_quorum
    session.advance(4 * SECOND)
    assert session.cursor.state.nodes[3].quorate != loses_quorum


@pytest.mark.parametrize(
    ("fault", "outage"), [("Kill corosync", "corosync on C has stopped"), ("Cut the power to {node}", "C is offline")]
)
def test_oracle_notices_that_a_new_membership_has_formed(fault: str, outage: str) -> None:
    sentence = f"{outage}, but no new membership has formed yet."
    samples = take_samples(make_run(15, (5, fault, 3))._replace(step_share=0))
    faults = [find_fault(sample, sentence) for sample in samples if sample.now_ns > at(5)]
    assert (faults[0], faults[-1]) == ("", "a sentence is false")
