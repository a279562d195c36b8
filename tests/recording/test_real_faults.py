"""Tests of the states that are read from captures of real daemons, without their logs.

Unlike a simulated capture, a real one is empty while its node's port is down, and has frames that a switch has flooded.
"""

from pathlib import Path

import pytest

from tests.recording.recordings import DATA, SHIPPED
from tests.recording.timelines import collect_spans
from totemviz.events.status import State
from totemviz.model.spans.spans import Span
from totemviz.recording.capture_loader import load_recording
from totemviz.recording.packets.crypto import Keyring
from totemviz.units import SECOND

FAULTS = DATA / "faults"

NODES_BY_STATE = {
    SHIPPED / "one-write": {State.FILE_WRITTEN: {1, 2}, State.SILENT: set()},
    SHIPPED / "hung-disk": {State.PMXCFS_BLOCKED: {3}},
    SHIPPED / "packet-loss": {State.LOSSY: {3}, State.MESSAGE_RESENT: {1}, State.SILENT: set(), State.REMOVED: set()},
    SHIPPED / "recovery": {State.WRITE_RECOVERED: {1}, State.WRITE_UNREPLICATED: set()},
    SHIPPED / "lost-write": {State.WRITE_UNREPLICATED: {1}, State.WRITE_LOST: {1}, State.TREE_REPLACED: {1}},
    SHIPPED / "lost-write-returns": {State.WRITE_RESTORED: {1}, State.TREE_REPLACED: {2, 3}, State.WRITE_LOST: set()},
    SHIPPED / "catch-up": {State.COROSYNC_DOWN: {3}, State.CAUGHT_UP: {3}, State.SILENT: set()},
    FAULTS / "port-down-permanently": {State.SILENT: {1}, State.REMOVED: {1}},
    FAULTS / "port-flaps-four-nodes": {State.SILENT: {4}, State.NO_QUORUM: {4}},
    FAULTS / "switch-down-four-nodes": {State.SILENT: set(), State.SEPARATED: {4}, State.REMOVED: set()},
    FAULTS / "split-two-nodes": {State.SILENT: set(), State.KNET_DOWN: {1, 2}},
    FAULTS / "loss-four-nodes": {State.SILENT: set(), State.NO_QUORUM: {1}},
    FAULTS / "light-loss": {State.TOKEN_LATE: {1}, State.SILENT: set()},
}
"""All nodes that are ever in a state, for the captures in each directory."""


def read_spans(directory: Path, *, is_outline: bool = False) -> list[Span]:
    keys = Keyring.load(list(directory.glob("authkey")))
    return collect_spans(
        load_recording(sorted(directory.glob("*.pcap.gz")), keys, is_outline=is_outline).notable_events
    )


@pytest.mark.slow
@pytest.mark.parametrize("directory", NODES_BY_STATE, ids=lambda directory: directory.name)
def test_states_belong_to_the_right_nodes(directory: Path) -> None:
    spans = read_spans(directory, is_outline=True)
    expected = NODES_BY_STATE[directory]
    assert {state: {span.node for span in spans if span.state is state} for state in expected} == expected


def test_failure_lasts_until_the_last_ping() -> None:
    """The links fail after 14 s, and the remaining 14 s of the capture have no Totem messages."""
    *_, failure = (span for span in read_spans(FAULTS / "switch-down-permanently") if span.state is State.KNET_DOWN)
    assert failure.next_state is State.UNKNOWN
    assert failure.end_ns > 27 * SECOND
