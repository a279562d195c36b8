"""Tests which states a summary names. The stories pin its wording."""

import pytest

from totemviz.events.events import NO_CAUSE, Event, Intervened
from totemviz.events.status import Part, State, Status
from totemviz.model.narration.clauses import Phraser
from totemviz.model.outcomes.summary import summarize
from totemviz.model.spans.periods import list_periods
from totemviz.model.spans.spans import SpanLog
from totemviz.units import SECOND

END_NS = 100 * SECOND
NO_QUORUM = Status(Part.QUORUM, State.NO_QUORUM)


def summarize_reports(*reports: tuple[int, int, Status | Intervened]) -> list[str]:
    """Summarize some (time in seconds, node ID, body) reports."""
    log = SpanLog()
    for event_id, (time_s, node, body) in enumerate(reports):
        log.apply(Event(event_id, time_s * SECOND, node, NO_CAUSE, body))
    return summarize(log, list_periods(log, END_NS), Phraser({1: "oak", 2: "elm"}, END_NS))


def test_nothing_is_said_about_healthy_or_unknown_parts() -> None:
    assert summarize_reports((0, 1, Status(Part.QUORUM, State.OK)), (0, 2, Status(Part.HOST, State.UNKNOWN))) == []


@pytest.mark.parametrize("end", [State.OK, State.UNKNOWN])
def test_a_duration_is_given_only_if_the_end_is_known(end: State) -> None:
    [sentence] = summarize_reports((10, 1, NO_QUORUM), (47, 1, Status(Part.QUORUM, end)))
    assert ("37" in sentence) == (end is State.OK)


def test_a_change_of_peers_does_not_split_an_outage() -> None:
    [sentence] = summarize_reports(
        (10, 0, Status(Part.GUEST, State.GUEST_DOWN, "vm:100", (1,))),
        (30, 0, Status(Part.GUEST, State.GUEST_DOWN, "vm:100", (2,))),
        (47, 0, Status(Part.GUEST, State.OK, "vm:100", (2,))),
    )
    assert "37" in sentence


def test_one_effect_of_an_action_is_not_blamed_on_another() -> None:
    effects, cause = summarize_reports(
        (10, 1, Intervened("kill", arguments={"node": 1, "process": "corosync"})),
        (10, 1, Status(Part.PMXCFS, State.PMXCFS_DOWN)),
        (10, 1, Status(Part.COROSYNC, State.COROSYNC_DOWN)),
        (17, 1, Status(Part.MEMBERSHIP, State.REMOVED, peers=(2,))),
    )
    assert "corosync" in cause
    assert "pmxcfs" not in effects


def test_a_join_storm_is_named_among_worse_states() -> None:
    sentences = summarize_reports(
        (10, 2, Status(Part.TOKEN, State.JOIN_STORM)), (20, 1, NO_QUORUM), (90, 1, Status(Part.HOST, State.FENCED))
    )
    assert "oak" in sentences[0]
    assert "elm" in sentences[-1]
