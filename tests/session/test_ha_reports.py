"""Tests of the timers and the recoveries that the simulator reports for HA."""

import pytest

from tests.tui.sessions import simulate
from totemviz.events.status import State
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.spans import Span
from totemviz.protocols.pmxcfs.lock_timeouts import LOCK_TIMEOUT_S
from totemviz.units import SECOND

pytestmark = pytest.mark.slow


def list_spans(state: State, until_s: int, *faults: str, nodes: int = 3) -> list[Span]:
    spans = simulate(until_s, *faults, nodes=nodes).cursor.state.spans
    return [span for span in spans if span.state is state]


def test_the_manager_lock_times_out_by_the_timer_of_the_lowest_node():
    faults = "power_loss node=1 at=6s", "restart node=1 at=40s"
    [vacancy] = list_spans(State.MASTER_MISSING, 175, *faults, nodes=2)
    assert 40 * SECOND < vacancy.end_ns - LOCK_TIMEOUT_S * SECOND < 50 * SECOND  # The timer restarts with node 1.
    assert vacancy.status.deadline_ns is None


def test_a_node_that_only_seems_offline_has_no_lock_timer_and_recovers():
    spans = list_spans(State.HA_MISSING, 55, "kill node=1 at=35.27652s")
    assert [(span.status.deadline_ns, span.has_recovered) for span in spans] == [(None, True)] * 3


def test_the_end_of_an_outage_names_the_new_node_of_the_guest():
    state = simulate(160, "power_loss node=3 at=6s").cursor.state
    *_, outage = (span for span in state.spans if span.state is State.GUEST_DOWN and span.status.name == "vm:130")
    [new_node] = state.guests["vm:130"].runs_on
    text = Phraser.with_host_names(state, state.time_ns).describe_end([outage])
    assert [name for name in ("pve1", "pve2", "pve3") if name in text] == [f"pve{new_node}"]
