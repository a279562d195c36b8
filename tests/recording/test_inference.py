"""Tests for event inference, using real captures and small synthetic ones."""

import struct
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import pytest

from tests.paths import TESTS
from tests.recording.capture_files import (
    Frame,
    build_udp_packet,
    read_frames,
    write_capture_tail,
    write_frames,
    write_node_capture,
)
from tests.recording.recordings import COLDBOOT, DATA, KNET
from tests.recording.timelines import check_timeline, find_membership_events, list_memberships
from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.events.events import UNKNOWN, DatagramReceived, DatagramSent, HostLinkChanged, ProcessStarted, RunStarted
from totemviz.events.timeline import Timeline
from totemviz.protocols.corosync.conf import parse
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.config import TotemConfig, Transport
from totemviz.protocols.totem.effects import (
    MessagesMulticast,
    RetransmitChecked,
    RingId,
    StateEntered,
    TokenIgnored,
    TokenPassed,
    TokenReceived,
    TokenReleased,
)
from totemviz.protocols.totem.states import GatherReason
from totemviz.protocols.totem.wire import HoldCancel, Join, Mcast, MergeDetect, Token
from totemviz.recording.capture_loader import Recording, load_recording
from totemviz.recording.packets.pcap import CaptureError
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec

KILL = DATA / "kill-pve1.pcap.gz"
MS = 1_000_000


# Real captures


def test_memberships_after_kill_and_restart_match_the_log() -> None:
    """The node's log has the rings 1.5, 1.9, and 1.e at 16.806, 31.834, and 44.150 seconds."""
    recording = load_recording([KILL])
    summary = recording.summary
    assert (summary.undecoded, summary.cut) == ([], 0)
    (warning,) = summary.warnings  # Two idle periods were removed from the file to keep it small.
    assert "has 2 gaps" in warning
    assert sum(summary.messages.values()) == 820
    assert summary.messages["memb_commit_token"] == 12
    assert [(membership.node, membership.ring_id, membership.members) for membership in summary.memberships] == [
        (1, "1.5", (1, 2, 3)),
        (1, "1.9", (1, 2)),
        (1, "1.e", (1, 2, 3)),
    ]
    started = recording.timeline[0].body
    assert isinstance(started, RunStarted)
    assert (started.world, started.transport, [node.nodeid for node in started.nodes]) == (
        "recorded",
        "udpu",
        [1, 2, 3],
    )
    assert started.timeouts_ms["token"] == 3650
    assert recording.timeline[0].inferred
    changed = [event for event in find_membership_events(recording, 1) if event.body.joined or event.body.left]
    for event, log_s in zip(changed, (16.806, 31.834, 44.150), strict=True):
        minute_ns = (event.time_ns + started.epoch_ns) % 60_000_000_000
        assert abs(minute_ns - log_s * 1e9) < 10 * MS
    changes = [(event.body.joined, event.body.left, event.body.unannounced) for event in changed]
    assert changes == [((1, 2, 3), (), ()), ((), (3,), (3,)), ((3,), (), ())]


def test_totem_states_of_the_capturing_node_are_inferred() -> None:
    recording = load_recording([KILL])
    states = [
        (event.body.state, str(event.body.ring_id), event.body.proc, event.body.failed)
        for event in recording.timeline
        if isinstance(event.body, StateEntered) and event.node == 1 and event.time_ns > 5_000 * MS
    ]
    assert states == [
        ("OPERATIONAL", "1.5", (1, 2, 3), ()),  # The state is inferred again after each gap.
        ("GATHER", "1.5", (1, 2, 3), ()),
        ("GATHER", "1.5", (1, 2, 3), (3,)),
        ("COMMIT", "1.9", (1, 2), ()),
        ("RECOVERY", "1.9", (1, 2), ()),
        ("OPERATIONAL", "1.9", (1, 2), ()),
        ("OPERATIONAL", "1.9", (1, 2), ()),
        ("GATHER", "1.9", (1, 2, 3), ()),
        ("COMMIT", "1.e", (1, 2, 3), ()),
        ("RECOVERY", "1.e", (1, 2, 3), ()),
        ("OPERATIONAL", "1.e", (1, 2, 3), ()),
    ]
    assert [event.node for event in recording.timeline if isinstance(event.body, ProcessStarted)] == [2, 1, 3, 3]


def test_reasons_for_gathering_match_the_logs() -> None:
    timeline = load_recording([KILL]).timeline
    reasons = [
        event.body.reason for event in timeline if isinstance(event.body, StateEntered) and event.body.state == "GATHER"
    ]
    assert [reason for reason in reasons if reason in (0, 2, 12)] == [2, 12, 0]


def test_three_files_become_one_timeline() -> None:
    recording = load_recording(COLDBOOT)
    alone = [load_recording([path]) for path in COLDBOOT]
    for node, single in enumerate(alone, start=1):
        assert list_memberships(recording, node) == list_memberships(single, node)
    assert list_memberships(recording, 1) == [("1.9", (1, 2, 3))]
    assert list_memberships(recording, 2) == [("2.5", (2,)), ("1.9", (1, 2, 3)), ("2.d", (2, 3))]
    assert list_memberships(recording, 3) == [("1.9", (1, 2, 3)), ("2.d", (2, 3)), ("3.11", (3,))]
    sent = {sent_event.id: sent_event for sent_event in recording.timeline if isinstance(sent_event.body, DatagramSent)}
    reached: dict[int, list[int]] = {}
    for event in recording.timeline:
        if isinstance(event.body, DatagramReceived):
            assert event.cause == event.body.sent
            reached.setdefault(event.body.sent, []).append(event.node)
    last_ns = recording.timeline[-1].time_ns
    for number, event in sent.items():
        assert event.node == event.body.source
        receivers = sorted(reached.get(number, []))
        if event.time_ns > last_ns - 500 * MS:
            continue  # The nodes and their captures are shutting down.
        assert not event.inferred
        if event.body.target:
            assert receivers == [event.body.target]
        else:
            assert receivers == sorted({1, 2, 3} - {event.node})
    tokens = [wire.decode(sent_event.body.data) for sent_event in sent.values() if sent_event.body.kind == "orf_token"]
    hops = Counter((decoded.ring_id, decoded.token_seq) for decoded in tokens)
    assert set(hops.values()) == {1}


SAMPLED_SKEWS = {(1, (37, 37)), (2, (0.005, 0.005)), (2, (0, -18.5))}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("wrong", "ahead_s"),
    [
        pytest.param(wrong, ahead_s, marks=() if (wrong, ahead_s) in SAMPLED_SKEWS else pytest.mark.nightly)
        for ahead_s in [(37, 37), (-0.8, -0.8), (0.005, 0.005), (-37, 0), (0, -18.5)]
        for wrong in (1, 2)
    ],
    ids=str,
)
def test_clock_skew_between_captures_is_corrected(wrong: int, ahead_s: tuple[float, float], tmp_path: Path) -> None:
    """One node's clock is offset, or is set during the capture."""
    paths = [write_frames(tmp_path / path.name, read_frames(path)) for path in COLDBOOT]
    reference = load_recording(paths)
    frames = read_frames(paths[wrong])
    half = len(frames) // 2
    shifted = [(time_s + ahead_s[number >= half], frame) for number, (time_s, frame) in enumerate(frames)]
    write_frames(paths[wrong], shifted)
    skewed = load_recording(paths)
    assert [membership.members for membership in skewed.summary.memberships] == [
        membership.members for membership in reference.summary.memberships
    ]
    pairs = zip(skewed.summary.memberships, reference.summary.memberships, strict=True)
    assert all(abs(membership.time_ns - other.time_ns) < 2 * MS for membership, other in pairs)
    reported_offsets = [ahead for ahead in sorted({*ahead_s}, key=ahead_s.index) if abs(ahead) > 0.1]
    assert len(skewed.summary.warnings) == len(reported_offsets)
    for warning, ahead in zip(skewed.summary.warnings, reported_offsets, strict=True):
        assert f"{abs(ahead):.1f} s {'ahead of' if ahead > 0 else 'behind'} the second" in warning
        assert "coldboot-pve1" in warning.partition(", ")[2]


def test_clock_set_back_during_capture_keeps_frame_order(tmp_path: Path) -> None:
    frames = read_frames(KNET)
    half = len(frames) // 2
    set_back = frames[:half] + [(time_s - 3, frame) for time_s, frame in frames[half:]]
    skewed = load_recording([write_frames(tmp_path / "back", set_back)])
    reference = load_recording([KNET])
    assert list_memberships(skewed, 2) == list_memberships(reference, 2)
    assert "The clock was probably set" in skewed.summary.warnings[0]


def test_knet_capture_gives_its_memberships() -> None:
    recording = load_recording([KNET])
    summary = recording.summary
    assert (sum(summary.messages.values()), summary.undecoded) == (396, [])
    assert list_memberships(recording, 2) == [("2.5", (2,)), ("1.9", (1, 2)), ("1.d", (1, 2, 3)), ("2.11", (2, 3))]
    assert recording.timeline[0].body.transport == "knet"


def test_knet_link_state_is_inferred_from_pongs(tmp_path: Path) -> None:
    """Three pongs bring a link up. After node 1 stops replying, the link goes down in 1.825 seconds."""
    frames = read_frames(KNET)
    begin_s = frames[0][0]
    silent = [frame for frame in frames if frame[0] - begin_s < 8 or frame[1][43:46] != b"\x82\x00\x01"]
    timeline = load_recording([write_frames(tmp_path / "silent", silent)]).timeline
    changes = [
        (event.time_ns / 1e9, event.body)
        for event in timeline
        if isinstance(event.body, HostLinkChanged) and event.node == 2
    ]
    node1_changes = [(body.change, round(time_s)) for time_s, body in changes if body.host == 1]
    assert node1_changes[:3] == [("up", 2), ("best", 2), ("down", 9)]
    assert all(0 < body.latency_ns < MS for time_s, body in changes if body.change == "up" and time_s < 8)


@pytest.mark.slow
@pytest.mark.parametrize(
    "paths",
    [
        pytest.param([KILL], marks=pytest.mark.nightly),
        [KNET],
        COLDBOOT,
        pytest.param(COLDBOOT[2:], marks=pytest.mark.nightly),
    ],
    ids=["kill", "knet", "three", "one"],
)
def test_recording_is_consistent_and_deterministic(paths: list[Path]) -> None:
    recording = load_recording(paths)
    check_timeline(recording)
    assert load_recording(paths).timeline.digest() == recording.timeline.digest()


def test_names_and_timeouts_come_from_corosync_conf() -> None:
    text = (TESTS / "protocols/corosync/data/proxmox-5-nodes.conf").read_text(encoding="utf-8")
    conf = parse(text.replace("192.0.2.1", "10.77.0."), "corosync.conf")  # These are the captured addresses.
    started = load_recording([KNET], conf=conf).timeline[0]
    assert not started.inferred
    assert started.body.timeouts_ms["token"] == 4950
    assert [node.name for node in started.body.nodes] == [conf.node(node).name for node in (1, 2, 3)]


def write_idle_excerpt(path: Path, target: Path) -> Path:
    """Write the part of a capture in which the ring is idle, without joins, commit tokens, or multicasts."""
    frames = read_frames(path)
    return write_frames(target, [frame for frame in frames if 1 < frame[0] - frames[0][0] < 10])


def test_members_of_a_preexisting_ring_are_inferred(tmp_path: Path) -> None:
    """The members follow from the hop count between two visits and from the nodes that are seen."""
    recording = load_recording([write_idle_excerpt(path, tmp_path / path.name) for path in COLDBOOT])
    check_timeline(recording)
    for node in (1, 2, 3):
        assert list_memberships(recording, node) == [("1.9", (1, 2, 3))]
        (event,) = find_membership_events(recording, node)
        assert (event.body.joined, event.body.left) == ((), ())
        assert event.time_ns < 1_000 * MS


def test_members_are_not_guessed(tmp_path: Path) -> None:
    """The representative of an idle ring never sees its successor's node ID in its own capture."""
    recording = load_recording([write_idle_excerpt(COLDBOOT[0], tmp_path / "a")])
    check_timeline(recording)
    assert recording.summary.memberships == ()
    (entered,) = [event.body for event in recording.timeline if isinstance(event.body, StateEntered)]
    assert (entered.state, str(entered.ring_id), entered.proc) == ("OPERATIONAL", "1.9", ())


# Synthetic captures

RING = RingId(1, 8)


class CaptureBuilder:
    """A builder for synthetic captures of datagrams between numbered nodes."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._frames: list[Frame] = []

    def send_raw(self, time_ms: float, source: int, target: int, payload: bytes, port: int = 5405) -> None:
        self._frames.append((1_000_000 + time_ms / 1000, build_udp_packet(source, target, payload, port)))

    def send(self, time_ms: float, source: int, targets: Iterable[int], message: wire.TotemMessage) -> None:
        for target in targets:
            self.send_raw(time_ms, source, target, message.encode())

    def load(self) -> Recording:
        return load_recording([write_frames(self.path, self._frames, link_type=101)])


def make_token(sender: int, token_seq: int, seq: int = 0, rtr: tuple[int, ...] = (), **fields: int) -> Token:
    aru = fields.pop("aru", seq)
    return Token(sender, 0, seq, token_seq, aru, fields.pop("aru_addr", 0), RING, rtr=tuple((RING, s) for s in rtr))


def find_bodies(recording: Recording, kind: type, node: int = 1) -> list:
    return [event.body for event in recording.timeline if isinstance(event.body, kind) and event.node == node]


def test_visit_with_retransmits_and_new_messages_is_inferred(tmp_path: Path) -> None:
    capture = CaptureBuilder(tmp_path / "a")
    capture.send(0, 3, [1], make_token(3, 10, seq=6, aru=4, aru_addr=3, rtr=(5,)))
    capture.send(1, 1, [2, 3], Mcast(2, 0, 2, 5, 1, RING, b"again"))
    capture.send(1.1, 1, [2, 3], Mcast(1, 0, 1, 7, 1, RING, b"new"))
    capture.send(1.2, 1, [2, 3], Mcast(1, 0, 1, 8, 2, RING, b"newer"))
    capture.send(2, 1, [2], make_token(1, 11, seq=8, aru=3, aru_addr=1, rtr=(4,)))
    capture.send(3, 3, [1], make_token(3, 13, seq=8))
    capture.send(900, 1, [2], make_token(1, 11, seq=8, aru=3, aru_addr=1, rtr=(4,)))
    capture.send(950, 3, [1], make_token(3, 13, seq=8))
    capture.send(960, 2, [1], HoldCancel(2, 0, RING))
    capture.send(961, 1, [2, 3], HoldCancel(1, 0, RING))
    recording = capture.load()
    check_timeline(recording)
    first, second = find_bodies(recording, TokenReceived)
    assert (first.token_seq, first.seq, first.aru, first.aru_addr, first.rtr, first.my_aru) == (
        10,
        6,
        4,
        3,
        (5,),
        UNKNOWN,
    )
    assert second.token_seq == 13
    assert find_bodies(recording, RetransmitChecked) == [RetransmitChecked((5,), (4,), (), UNKNOWN)]
    assert find_bodies(recording, MessagesMulticast) == [MessagesMulticast(7, 2, UNKNOWN)]
    (passed,) = find_bodies(recording, TokenPassed)
    assert (passed.token_seq, passed.my_aru, passed.successor, passed.held) == (11, 3, 2, False)
    assert find_bodies(recording, TokenReleased) == [TokenReleased("retransmit timeout", 11)]
    assert find_bodies(recording, TokenIgnored) == [TokenIgnored(RING, 13, "duplicate")]
    tail = [
        type(event.body).__name__ for event in recording.timeline.trace_direct_causes(find_token_passed_id(recording))
    ]
    assert tail == [
        "TokenPassed", "MessagesMulticast", "RetransmitChecked", "TokenReceived", "DatagramReceived", "DatagramSent",
    ]  # fmt: skip
    mcasts = [
        event for event in recording.timeline if isinstance(event.body, DatagramSent) and event.body.kind == "mcast"
    ]
    assert [type(recording.timeline[event.cause].body) for event in mcasts] == [
        TokenReceived,
        RetransmitChecked,
        RetransmitChecked,
    ]


def find_token_passed_id(recording: Recording) -> int:
    return next(event.id for event in recording.timeline if isinstance(event.body, TokenPassed))


@pytest.mark.parametrize(
    ("wait_ms", "canceled", "rep", "held", "reason"),
    [
        (685, False, 1, True, "hold time over"),
        (10, True, 1, True, "hold canceled"),
        (10, False, 1, False, None),
        (685, False, 3, False, None),
    ],
)
def test_token_hold_is_inferred_only_at_the_representative(
    tmp_path: Path, wait_ms: float, canceled: bool, rep: int, held: bool, reason: str | None
) -> None:
    ring = RingId(rep, 8)
    capture = CaptureBuilder(tmp_path / "a")
    capture.send(0, 3, [1], Token(3, 0, 6, 10, 6, 0, ring))
    if canceled:
        capture.send(wait_ms - 1, 2, [1], HoldCancel(2, 0, ring))
    capture.send(wait_ms, 1, [2], Token(1, 0, 6, 11, 6, 0, ring))
    recording = capture.load()
    (passed,) = [event for event in recording.timeline if isinstance(event.body, TokenPassed)]
    assert passed.body.held is held
    assert passed.time_ns == (0 if held else wait_ms * MS)
    assert [body.reason for body in find_bodies(recording, TokenReleased)] == ([reason] if reason else [])


@pytest.mark.parametrize("is_burst", [False, True])
def test_a_received_join_explains_only_one_reaction(tmp_path: Path, is_burst: bool) -> None:
    capture = CaptureBuilder(tmp_path / "a")
    capture.send(0, 2, [1], Join(2, 0, 2, 8, (1, 2), ()))
    reaction = (1, [2, 3], Join(1, 0, 1, 8, (1, 2), ()))
    news = (3, [1], Join(3, 0, 3, 8, (1, 2, 3), ()))
    for time_ms, packet in enumerate((news, reaction) if is_burst else (reaction, news), start=1):
        capture.send(time_ms, *packet)
    capture.send(3, 1, [2, 3], Join(1, 0, 1, 8, (1, 2, 3), ()))
    timeline = capture.load().timeline
    causes = [timeline[event.cause].body for event, _ in find_events(timeline, StateEntered, node=1)]
    assert [cause.source for cause in causes] == [2, 3]


def test_reaction_to_a_join_without_news_is_not_a_consensus_timeout(tmp_path: Path) -> None:
    """A node that was paused reacts to join messages that have waited in its socket."""
    capture = CaptureBuilder(tmp_path / "a")
    capture.send(0, 1, [2, 3], Join(1, 0, 1, 8, (1, 2, 3), ()))
    capture.send(1, 2, [1], Join(2, 0, 2, 12, (1, 2, 3), ()))
    capture.send(2, 1, [2, 3], Join(1, 0, 1, 8, (1, 2, 3), (2,)))
    _, entered = find_events(capture.load().timeline, StateEntered, node=1)[-1]
    assert entered.reason == GatherReason.MERGE_JOIN.value


def capture_missed_arrival(path: Path) -> CaptureBuilder:
    """Return a capture of node 2 with visits at 0 and 2000 ms. It lacks the token that began the second one."""
    capture = CaptureBuilder(path)
    capture.send(0, 1, [2], make_token(1, 10))
    capture.send(1, 2, [3], make_token(2, 11))
    capture.send(1999, 3, [2], HoldCancel(3, 0, RING))  # This identifies the third member.
    capture.send(2000, 2, [3], make_token(2, 14))
    return capture


@pytest.mark.parametrize(("visit_ms", "reason"), [(0, UNKNOWN), (2000, GatherReason.TOKEN_LOST_OPERATIONAL)])
def test_token_timeout_restarts_at_a_visit_whose_arrival_was_missed(tmp_path: Path, visit_ms: int, reason: int) -> None:
    capture = capture_missed_arrival(tmp_path / "a")
    capture.send(2744, 2, [3], make_token(2, 14))
    capture.send(visit_ms + TotemConfig.derive(3, {}).token_ms, 2, [1, 3], Join(2, 0, 2, 8, (1, 2, 3), ()))
    assert [body.reason for body in find_bodies(capture.load(), StateEntered, node=2)] == [reason]


def test_copy_of_a_forwarded_token_is_a_duplicate_even_if_the_original_was_missed(tmp_path: Path) -> None:
    capture = capture_missed_arrival(tmp_path / "a")
    capture.send(2743, 1, [2], make_token(1, 13))
    capture.send(2744, 2, [3], make_token(2, 14))
    recording = capture.load()
    assert [body.token_seq for body in find_bodies(recording, TokenReceived, node=2)] == [10]
    assert find_bodies(recording, TokenIgnored, node=2) == [TokenIgnored(RING, 13, "duplicate")]


def test_token_is_ignored_in_gather(tmp_path: Path) -> None:
    capture = CaptureBuilder(tmp_path / "a")
    capture.send(0, 1, [2, 3], Join(1, 0, 1, 8, (1, 2, 3), ()))
    capture.send(1, 3, [1], make_token(3, 10))
    capture.send(2, 1, [2, 3], Join(1, 0, 1, 8, (1, 2, 3), ()))
    recording = capture.load()
    assert find_bodies(recording, TokenIgnored) == [TokenIgnored(RING, 10, "gathering")]
    assert not find_bodies(recording, TokenReceived)
    assert [body.state for body in find_bodies(recording, StateEntered)] == ["GATHER"]


def test_token_to_a_node_that_stays_silent_is_not_accepted(tmp_path: Path) -> None:
    """The datagram reached the host, but nothing shows that a daemon was still running to read it."""
    capture = CaptureBuilder(tmp_path / "a")
    capture.send(0, 1, [2, 3], HoldCancel(1, 0, RING))
    capture.send(1, 3, [1], make_token(3, 10))
    capture.send(1, 2, [1], MergeDetect(2, 0, 2, RING))
    recording = capture.load()
    assert not find_bodies(recording, TokenReceived)
    assert len(find_bodies(recording, DatagramReceived)) == 2


def test_leave_message_ends_the_process_without_gather(tmp_path: Path) -> None:
    capture = CaptureBuilder(tmp_path / "a")
    capture.send(0, 1, [2, 3], HoldCancel(1, 0, RING))
    capture.send(5, 2, [1], HoldCancel(2, 0, RING))
    capture.send(5, 3, [1], HoldCancel(3, 0, RING))
    capture.send(10, 1, [2, 3], Join(0, 0, 1, 8, (2, 3), (1,)))
    capture.send(900, 1, [2, 3], Join(1, 0, 1, 9, (1,), ()))
    recording = capture.load()
    assert [body.state for body in find_bodies(recording, StateEntered)] == ["GATHER"]
    assert [
        event.time_ns // MS
        for event in recording.timeline
        if isinstance(event.body, ProcessStarted) and event.node == 1
    ] == [900]


def test_identical_joins_are_distinguished_by_target_and_time(tmp_path: Path) -> None:
    capture = CaptureBuilder(tmp_path / "a")
    join = Join(1, 0, 1, 8, (1, 2, 3), ())
    for time_ms in (0, 50, 100):
        capture.send(time_ms, 1, [2, 3], join)
        capture.send(time_ms + 1, 2, [1], Join(2, 0, 2, 8, (1, 2, 3), ()))
    recording = capture.load()
    assert [
        event.time_ns // MS for event in recording.timeline if isinstance(event.body, DatagramSent) and event.node == 1
    ] == [
        0,
        50,
        100,
    ]


def test_traffic_on_other_ports_is_ignored(tmp_path: Path) -> None:
    capture = CaptureBuilder(tmp_path / "a")
    capture.send(0, 1, [2, 3], HoldCancel(1, 0, RING))
    capture.send_raw(1, 1, 9, b"\xab\xcd\x01\x00\x00\x01", port=53)
    capture.send_raw(2, 9, 1, b"noise that came to the cluster's port")
    capture.send(3, 2, [1], HoldCancel(2, 0, RING))
    summary = capture.load().summary
    assert (sum(summary.messages.values()), summary.frames - summary.decoded) == (3, 1)
    assert summary.warnings[0].startswith(f"{tmp_path / 'a'}: 1 packet couldn't be decoded, starting with frame 4: ")


@pytest.mark.parametrize(
    ("port", "payload", "words"),
    [
        (5405, bytes(range(200, 256)) * 2, "The traffic is encrypted"),
        (53, bytes(range(200, 256)) * 2, "The capture contains no corosync traffic"),
        (5405, b"\x01\x81\x00\x01" + bytes(22), "The capture contains only knet pings"),
    ],
)
def test_capture_without_cluster_messages_is_rejected(tmp_path: Path, port: int, payload: bytes, words: str) -> None:
    capture = CaptureBuilder(tmp_path / "a")
    capture.send_raw(0, 1, 2, payload, port)
    with pytest.raises(CaptureError) as caught:
        capture.load()
    assert str(caught.value).startswith(f"{tmp_path / 'a'}: {words}")
    assert "\n" not in str(caught.value)
    with pytest.raises(CaptureError, match="No capture was given"):
        load_recording([])


def test_capture_with_short_snapshot_length_is_rejected(tmp_path: Path) -> None:
    path = write_frames(tmp_path / "a", [(1, build_udp_packet(1, 2, make_token(1, 1).encode())[:40])], link_type=101)
    with pytest.raises(CaptureError, match="The packets are truncated at 40 bytes"):
        load_recording([path])


def build_knet_fragment(
    host: int, seq: int, data: bytes, fragment_count: int = 1, number: int = 0, model: int = 0
) -> bytes:
    return struct.pack(">BBHBBHBBBBBb", 1, 0, host, 0, 0, seq, model, 0, 1, fragment_count, number, 0) + data


def test_knet_fragments_are_reassembled(tmp_path: Path) -> None:
    data = Mcast(1, 0, 1, 7, 1, RING, b"x" * 600).encode()
    capture = CaptureBuilder(tmp_path / "a")
    capture.send_raw(
        0, 1, 2, build_knet_fragment(1, 4, data[300:], 2, 2)
    )  # The other fragment was sent before the capture began.
    capture.send_raw(0, 1, 2, build_knet_fragment(1, 5, data[300:], 2, 2))
    capture.send_raw(1, 1, 2, build_knet_fragment(1, 5, data[:300], 2, 1))
    capture.send_raw(2, 1, 2, build_knet_fragment(1, 6, data[:300], 2, 1))
    capture.send_raw(3, 1, 2, build_knet_fragment(1, 7, data, model=1))
    capture.send_raw(4, 1, 2, build_knet_fragment(1, 8, data, fragment_count=2, number=3))
    capture.send_raw(
        5, 1, 2, build_knet_fragment(1, 9, data[:300], 2, 1)
    )  # The other fragment was sent after the capture ended.
    recording = capture.load()
    assert recording.summary.messages["mcast"] == 1
    assert recording.summary.frames - recording.summary.decoded == 2
    assert "frame 5: damaged compressed data (knet compression model 1)" in recording.summary.warnings[0]


def test_two_node_capture_infers_both_nodes(tmp_path: Path) -> None:
    """Both nodes take part in every frame, so the capturing node is unknown and arrivals are inferred."""
    capture = CaptureBuilder(tmp_path / "a")
    for turn in range(3):
        capture.send(turn, 1, [2], make_token(1, 10 + 2 * turn))
        capture.send(turn + 0.5, 2, [1], make_token(2, 11 + 2 * turn))
        capture.send(turn + 0.7, 1, [2], MergeDetect(1, 0, 1, RING))
    recording = capture.load()
    check_arrivals_are_inferred(recording)
    assert [membership.members for membership in recording.summary.memberships] == [(1, 2), (1, 2)]
    assert len(find_bodies(recording, TokenReceived, 2)) == 3


def check_arrivals_are_inferred(recording: Recording) -> None:
    received = [event for event in recording.timeline if isinstance(event.body, DatagramReceived)]
    assert received
    assert all(event.inferred for event in received)
    assert not any(event.inferred for event in recording.timeline if isinstance(event.body, DatagramSent))


def capture_with_shared_address(timeline: Timeline, path: Path) -> list[Frame]:
    """Return the frames that node 1 captures if node 4 has the address of node 3."""
    frames = []
    for time_s, frame in read_frames(write_node_capture(timeline, 1, path)):
        moved = bytearray(frame)
        for end in 15, 19:
            moved[end] = min(frame[end], 3)
        frames.append((time_s, bytes(moved)))
    return frames


def find_senders(recording: Recording) -> set[int]:
    return {event.node for event in recording.timeline if isinstance(event.body, DatagramSent)}


@pytest.mark.slow
def test_address_reused_by_another_node_is_tracked(tmp_path: Path) -> None:
    """Node 3 dies, and node 4 replaces it at the same address."""
    four = ClusterSpec(nodes=4, transport=Transport.UDPU)
    interventions = [
        do.KillPermanently(node=4, at=seconds(0.05)),
        do.KillPermanently(node=3, at=seconds(2)),
        do.StartNode(node=4, at=seconds(11)),
    ]
    frames = capture_with_shared_address(run_cluster(13, *interventions, cluster=four).timeline, tmp_path / "one")
    recording = load_recording([write_frames(tmp_path / "three", frames, link_type=101, nano=True)])
    assert [members for _, members in list_memberships(recording, 1)][-3:] == [(1, 2, 3), (1, 2), (1, 2, 4)]
    assert find_senders(recording) == {1, 2, 3, 4}
    both = capture_with_shared_address(run_cluster(3, cluster=four).timeline, tmp_path / "one")
    twice = load_recording([write_frames(tmp_path / "both", both, link_type=101, nano=True)])
    assert len(find_senders(twice)) == 3, "two nodes with one address at a time: nobody took over"


def test_ring_of_a_join_is_resolved_from_its_sequence_number(tmp_path: Path) -> None:
    """A join message doesn't contain the ring's representative."""
    late = load_recording([write_capture_tail(COLDBOOT[0], 2.0, tmp_path / "a")]).timeline
    gathered = [event.body for event in late if isinstance(event.body, StateEntered) and event.body.state == "GATHER"]
    assert gathered
    assert all(body.ring_id.rep for body in gathered)
    assert str(RingId(0, 9)) == "…:9"


def test_a_hung_node_discards_no_duplicate_token(tmp_path: Path) -> None:
    capture = CaptureBuilder(tmp_path / "a")
    for time_ms in (0, 900):
        capture.send(time_ms, 3, [1], make_token(3, 10))
    capture.send(1500, 1, [2], make_token(1, 11))
    capture.send(1600, 3, [1], make_token(3, 10))
    capture.send(1700, 2, [1], HoldCancel(2, 0, RING))
    capture.send(1701, 1, [2, 3], HoldCancel(1, 0, RING))
    assert len(find_bodies(capture.load(), TokenIgnored)) == 1, "only the one after the hang"
