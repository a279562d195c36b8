"""The detector of a ring that does not come about."""

from __future__ import annotations

from pathlib import Path

from tests.corosync.bus import Bus
from totemviz.corosync.conf import load
from totemviz.corosync.monitors import FORMATION_WATCH, NO_RING
from totemviz.totem.effects import Level, Log, Output, RingId, SetTimer, StateEntered
from totemviz.totem.states import Gather, State

LAB = load(Path(__file__).parent / "data" / "lab-3-nodes-udpu.conf")
MS = 1_000_000


def enters(bus: Bus, now_ms: int, *entered: Gather | State) -> list[Output]:
    """Node 1 enters GATHER for these reasons, or another state."""
    bus.rings[1].pending = [
        StateEntered("GATHER", what, what.text, RingId(1, 1), (), ())
        if isinstance(what, Gather)
        else StateEntered(what, -1, "", RingId(1, 1), (), ())
        for what in entered
    ]
    outputs = bus.daemons[1].receive(now_ms * MS, b"")
    return [out for out in outputs if not isinstance(out, StateEntered)]


def test_no_ring_comes_about() -> None:
    """Said every 1.5 s from the fourth agreement without a ring on, until a ring is being formed."""
    bus, fruitless = Bus(LAB), Gather.CONSENSUS_EXPIRED
    said = [Log(Level.WARNING, "MAIN", NO_RING), SetTimer(FORMATION_WATCH, 1500 * MS)]
    assert enters(bus, 2000, fruitless, fruitless, fruitless) == []
    assert enters(bus, 4000, Gather.MERGE_JOIN, fruitless) == [SetTimer(FORMATION_WATCH, 500 * MS)]
    assert bus.daemons[1].expire(4500 * MS, FORMATION_WATCH) == said
    assert enters(bus, 4600, fruitless) == []
    assert bus.daemons[1].expire(6000 * MS, FORMATION_WATCH) == said
    assert enters(bus, 6100, State.COMMIT, Gather.TOKEN_LOST_COMMIT, fruitless) == []
    assert bus.daemons[1].expire(7500 * MS, FORMATION_WATCH) == []
