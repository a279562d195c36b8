"""Tests of when the states in a recording end or become unknown."""

import pytest

from totemviz.events import events as ev
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import Timeline
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.totem.effects import MembershipInstalled, RingId, StateEntered
from totemviz.protocols.totem.states import RECOVERY
from totemviz.recording.rules import Rule
from totemviz.recording.statuses import StatusWriter

RING = RingId(1, 8)
NO_QUORUM = QuorumChanged(False, 1, 3, 2, RING, (1,))
ALL_JOIN = MembershipInstalled(RING, (1, 2, 3), (2, 3), (), ())
THIRD_FAILS = MembershipInstalled(RING, (1, 2), (), (3,), (3,))


@pytest.fixture
def writer() -> StatusWriter:
    writer = StatusWriter(Timeline())
    nodes = tuple(ev.NodeInfo(node, f"pve{node}") for node in (1, 2, 3))
    log(writer, ev.WORLD, ev.RunStarted("recorded", "", nodes, {}))
    return writer


def log(writer: StatusWriter, node: int, *bodies: ev.Body) -> None:
    for body in bodies:
        writer.append(0, node, ev.NO_CAUSE, body)


def capture(writer: StatusWriter, node: int, body: ev.Body) -> None:
    writer.append(0, node, ev.NO_CAUSE, body, True, Rule.RING)


@pytest.mark.parametrize("end", [ev.NodeBooted(), ev.SourceEnded(), ev.ProcessStarted("corosync", 7)], ids=repr)
def test_state_does_not_outlast_its_process_or_its_log(writer: StatusWriter, end: ev.Body) -> None:
    log(writer, 1, NO_QUORUM)
    assert writer.get_state(1, Part.QUORUM) is State.NO_QUORUM
    log(writer, 1, end)
    assert writer.get_state(1, Part.QUORUM) is State.UNKNOWN


def test_node_whose_log_ends_during_its_startup_is_not_still_waiting_for_quorum_later(writer: StatusWriter) -> None:
    log(writer, 1, ev.ProcessStarted("corosync", 7), NO_QUORUM)
    assert writer.get_state(1, Part.QUORUM) is State.AWAITING_QUORUM
    log(writer, 1, ev.SourceEnded(), NO_QUORUM)
    assert writer.get_state(1, Part.QUORUM) is State.NO_QUORUM


@pytest.mark.parametrize(("add", "is_reported"), [(log, True), (capture, False)])
def test_only_a_log_shows_a_lost_link_after_corosync_has_stopped(writer: StatusWriter, add, is_reported: bool) -> None:
    add(writer, 1, Status(Part.COROSYNC, State.COROSYNC_DOWN))
    add(writer, 1, ev.HostLinkChanged(2, 0, "down", ev.UNKNOWN))
    assert (writer.get_state(1, Part.KNET) is not State.UNKNOWN) == is_reported


def test_late_token_of_a_recovery_does_not_end_the_membership_change(writer: StatusWriter) -> None:
    capture(writer, 1, StateEntered(RECOVERY, -1, "", RING, (1, 2, 3), ()))
    for state in State.TOKEN_LATE, State.OK:
        capture(writer, 1, Status(Part.TOKEN, state))
        assert writer.get_state(1, Part.TOKEN) is State.FORMING


def test_state_lasts_while_any_source_shows_it(writer: StatusWriter) -> None:
    capture(writer, 1, NO_QUORUM)
    log(writer, 1, NO_QUORUM, ev.SourceEnded())
    assert writer.get_state(1, Part.QUORUM) is State.NO_QUORUM
    capture(writer, ev.WORLD, ev.CaptureGap(ev.UNKNOWN))
    assert writer.get_state(1, Part.QUORUM) is State.UNKNOWN


def test_peer_is_known_only_while_a_witness_sees_it(writer: StatusWriter) -> None:
    log(writer, 1, ALL_JOIN)
    assert writer.get_state(3, Part.COROSYNC) is State.OK
    log(writer, 1, THIRD_FAILS)
    assert writer.get_state(3, Part.COROSYNC) is State.UNKNOWN
    assert writer.get_state(3, Part.MEMBERSHIP) is State.REMOVED
    log(writer, 1, ev.SourceEnded())
    assert writer.get_state(3, Part.MEMBERSHIP) is State.UNKNOWN


def test_fenced_node_is_not_merely_silent_and_is_back_when_it_rejoins(writer: StatusWriter) -> None:
    log(writer, 3, ev.NodeFenced(), ev.SourceEnded())
    capture(writer, 3, Status(Part.COROSYNC, State.SILENT))
    assert writer.get_state(3, Part.HOST) is State.FENCED
    assert writer.get_state(3, Part.COROSYNC) is State.INACTIVE
    log(writer, 1, ALL_JOIN)
    assert writer.get_state(3, Part.HOST) is State.OK
