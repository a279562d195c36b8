"""Which recoveries are too late, and which separated nodes are one side of a partition."""

import pytest

from totemviz.events.events import NO_CAUSE, Event
from totemviz.events.status import Part, State, Status
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.periods import select_spans
from totemviz.model.spans.spans import SpanLog
from totemviz.model.tiles import Edge, list_incidents
from totemviz.units import SECOND

PHRASER = Phraser(dict(enumerate("ABCDE", start=1)), now_ns=100 * SECOND)
NO_QUORUM = Status(Part.QUORUM, State.NO_QUORUM)
QUORATE = Status(Part.QUORUM, State.OK)
EXPIRED = Status(Part.WATCHDOG, State.WATCHDOG_EXPIRED)


def build_log(*reports: tuple[int, int, Status]) -> SpanLog:
    """Return the spans for some reports, each of which has a time in seconds, a node ID, and a status."""
    log = SpanLog()
    for event_id, (time_s, nodeid, status) in enumerate(reports):
        log.apply(Event(event_id, time_s * SECOND, nodeid, NO_CAUSE, status))
    return log


def test_only_the_node_with_the_expired_watchdog_recovers_too_late():
    log = build_log((0, 1, NO_QUORUM), (0, 2, NO_QUORUM), (60, 2, EXPIRED), (65, 1, QUORATE), (65, 2, QUORATE))
    assert PHRASER.describe_end(select_spans(log, State.NO_QUORUM)).endswith("the reset of B")
    ends = [
        tile for incident in list_incidents(log, PHRASER.now_ns) for tile in incident.tiles if tile.edge is Edge.END
    ]
    assert [(tile.span.node, tile.is_too_late) for tile in ends] == [(1, False), (2, True)]


def test_a_recovery_is_shown_as_too_late_if_the_watchdog_has_expired_since():
    log = build_log((0, 1, NO_QUORUM), (59, 1, QUORATE), (60, 1, EXPIRED))
    assert not log[0].is_too_late
    assert log.mark_too_late([log[0]], 60 * SECOND)[0].is_too_late


def test_no_reset_is_pending_if_a_log_continues_long_after_the_expiry():
    log = build_log((0, 1, EXPIRED), (100, 1, NO_QUORUM), (110, 1, QUORATE))
    assert not log[1].is_too_late


@pytest.mark.parametrize(
    ("peers_by_node", "expected"),
    [
        ({1: (2,)}, "A is separated from B"),
        ({4: (1, 2, 3)}, "D is separated from other nodes"),
        ({1: (3, 4), 2: (3, 4)}, "A and B are separated from other nodes"),
        ({1: (2, 3, 4), 2: (1, 3, 4), 3: (1, 2, 4)}, "A, B and C are separated from each other"),
        ({1: (3, 4, 5), 2: (3, 4, 5), 3: (1, 2, 5)}, "A, B and C are in different partitions"),
    ],
)
def test_separated_nodes_are_a_group_only_if_they_are_on_one_side(peers_by_node, expected):
    reports = (
        (0, node, Status(Part.MEMBERSHIP, State.SEPARATED, peers=peers)) for node, peers in peers_by_node.items()
    )
    assert PHRASER.describe(list(build_log(*reports))) == expected
