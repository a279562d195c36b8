"""Tests for the warning that corosync can't form a ring."""

from pathlib import Path

from tests.protocols.corosync.bus import CorosyncBus
from totemviz.protocols.corosync.stall_monitors import CONTINUOUS_GATHER_WARNING, GATHER_MONITOR_TIMER
from totemviz.protocols.totem.effects import Log, LogLevel, Output, RingId, SetTimer, StateEntered
from totemviz.protocols.totem.states import GatherReason, MembershipState
from totemviz.recording.input_files import load_conf

THREE_NODE_CONF = load_conf(Path(__file__).parent / "data" / "lab-3-nodes-udpu.conf")
MS = 1_000_000


def enter_states(bus: CorosyncBus, now_ms: int, *entered: GatherReason | MembershipState) -> list[Output]:
    """Make node 1 enter each state, or GATHER for each reason, and return the resulting outputs."""
    bus.rings[1].pending = [
        StateEntered("GATHER", state_or_reason, state_or_reason.text, RingId(1, 1), (), ())
        if isinstance(state_or_reason, GatherReason)
        else StateEntered(state_or_reason, -1, "", RingId(1, 1), (), ())
        for state_or_reason in entered
    ]
    outputs = bus.daemons[1].receive(now_ms * MS, b"")
    return [output for output in outputs if not isinstance(output, StateEntered)]


def test_repeated_failed_gathers_log_a_warning() -> None:
    """The warning repeats every 1.5 seconds, from the fourth failed gather until COMMIT is entered."""
    bus = CorosyncBus(THREE_NODE_CONF)
    failed = GatherReason.CONSENSUS_EXPIRED
    warning = [Log(LogLevel.WARNING, "MAIN", CONTINUOUS_GATHER_WARNING), SetTimer(GATHER_MONITOR_TIMER, 1500 * MS)]
    assert enter_states(bus, 2000, failed, failed, failed) == []
    assert enter_states(bus, 4000, GatherReason.MERGE_JOIN, failed) == [SetTimer(GATHER_MONITOR_TIMER, 500 * MS)]
    assert bus.daemons[1].expire(4500 * MS, GATHER_MONITOR_TIMER) == warning
    assert enter_states(bus, 4600, failed) == []
    assert bus.daemons[1].expire(6000 * MS, GATHER_MONITOR_TIMER) == warning
    assert enter_states(bus, 6100, MembershipState.COMMIT, GatherReason.TOKEN_LOST_COMMIT, failed) == []
    assert bus.daemons[1].expire(7500 * MS, GATHER_MONITOR_TIMER) == []
