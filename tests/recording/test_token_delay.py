"""Tests for the detection of late tokens and capture gaps."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.recording.capture_files import read_frames, write_frames
from tests.recording.recordings import DATA, KNET
from totemviz.recording.capture_loader import load_recording
from totemviz.recording.observers.node_silences import SilentPeriod
from totemviz.recording.observers.ring_facts import RingFacts
from totemviz.recording.observers.token_delay import TokenDelayDetector, _TokenHop, _TokenWait
from totemviz.recording.packets.crypto import Keyring
from totemviz.totem.effects import RingId
from totemviz.trace.events import CaptureGap, NodeSilent
from totemviz.units import MS, SECOND


@pytest.mark.parametrize(
    ("name", "node", "silence_kind", "seconds"),
    [
        # Corosync was stopped for 3.0 s, and the capture was made two hops away.
        ("paused-pve1.pcap", 4, "stalled", 3),
        ("kill-pve1.pcap.gz", 3, "ended", 20),
        ("delay-kill-pve1.pcap.gz", 2, "ended", 10),
        ("partition-pmxcfs-pve3.pcap.gz", 3, "cut off", 15),  # The node's own capture.
    ],
)
def test_node_that_delayed_the_token_is_identified(name: str, node: int, silence_kind: str, seconds: int) -> None:
    """The expected values are the faults that were injected in the lab."""
    notable_events = load_recording([DATA / name], Keyring.load([DATA / "paused.key"])).notable_events
    (late,) = (event.body for event in notable_events if isinstance(event.body, NodeSilent))
    assert (late.nodes, late.silence_kind, round(late.lasted_ns / SECOND)) == ((node,), silence_kind, seconds)


def test_capture_gap_is_not_blamed_on_a_node(tmp_path: Path) -> None:
    frames = read_frames(KNET)
    begun_s = frames[0][0] + 6
    remaining = [(time_s, frame) for time_s, frame in frames if not begun_s < time_s < begun_s + 4]
    notable_events = load_recording([write_frames(tmp_path / "hole", remaining)]).notable_events
    (gap,) = (event.body for event in notable_events if isinstance(event.body, NodeSilent | CaptureGap))
    assert isinstance(gap, CaptureGap)
    assert 4 <= gap.lasted_ns / SECOND < 5


@pytest.mark.parametrize(("heard_ms", "seconds"), [(11_877, 9), (11_904, 9), (12_100, 8), (12_400, 8.415)])
def test_the_duration_of_a_silence_is_rounded_to_one_that_is_possible(heard_ms, seconds):
    silence = NodeSilent((4,), "stalled", heard_ms * MS, 12_485 * MS, 20_900 * MS)
    assert silence.lasted_ns == round(seconds * SECOND)


def test_rounding_does_not_decide_whether_a_silence_breaks_the_ring():
    assert not NodeSilent((4,), "stalled", 9000 * MS, 10_000 * MS, 13_100 * MS).breaks_ring(3650)


@pytest.mark.parametrize(("reloads_s", "end_s", "is_excused"), [([4], 10, True), ([4], 30, False), ([4, 10], 30, True)])
def test_reload_excuses_only_a_wait_that_could_not_recur(reloads_s: list[int], end_s: int, is_excused: bool) -> None:
    detector = TokenDelayDetector(3650, 685 * MS, 869)
    detector.reloads_ns, detector.silences.now_ns = [each * SECOND for each in reloads_s], end_s * SECOND
    wait = _TokenWait(_TokenHop(b"", 1, 7 * SECOND, 3, 1, captured_at_target=False), 9 * SECOND)
    assert detector._might_be_new_hold(wait) == is_excused


@pytest.fixture
def knet_detector() -> TokenDelayDetector:
    detector = TokenDelayDetector(4300, 808 * MS, 1023)
    detector.silences._last_knet_seqs[1] = 1, 0
    return detector


def explain_stop(detector: TokenDelayDetector) -> NodeSilent | None:
    """Explain why the token of ring 1.9 stopped at node 2 from 10 s until a join message at 14 s."""
    hop = _TokenHop(b"\1\0\0\0\x09" + bytes(7), 50, 10 * SECOND, 1, 2, captured_at_target=True)
    return detector._explain_wait(_TokenWait(hop, 14 * SECOND), RingFacts(), (1, 2, 3), 0)


def test_token_that_knet_discards_after_a_pause_is_not_blamed_on_a_peer(knet_detector: TokenDelayDetector) -> None:
    knet_detector.silences._handle_late_pong(10 * SECOND, 1)
    assert explain_stop(knet_detector) is None


def test_time_between_two_pings_is_not_a_silence(knet_detector: TokenDelayDetector) -> None:
    knet_detector.silences._silent_periods[3, False].append(SilentPeriod(13_900 * MS, 14_000 * MS, 15_100 * MS))
    assert not explain_stop(knet_detector).is_attributed


def test_first_ping_of_a_new_process_ends_the_silence(knet_detector: TokenDelayDetector) -> None:
    knet_detector.silences._restart_times_ns[2].append(12 * SECOND)
    knet_detector.silences._record_own_ring(14 * SECOND, 2, RingId(2, 14))
    assert explain_stop(knet_detector).until_ns == 12 * SECOND


def test_hold_that_a_resumed_node_prolongs_is_not_a_lost_token(knet_detector: TokenDelayDetector) -> None:
    hop = _TokenHop(b"\1\0\0\0\x09" + bytes(7), 50, 10 * SECOND, 3, 1, captured_at_target=False)
    wait = _TokenWait(hop, 11_037 * MS, hops=2)
    assert not knet_detector._follows_pause(wait, (1, 2, 3))
    knet_detector.silences._handle_late_pong(7 * SECOND, 4)
    assert knet_detector._follows_pause(wait, (1, 2, 3))
