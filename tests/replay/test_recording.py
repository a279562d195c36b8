"""Recordings: real ones against what the daemons' logs said, small made-up ones against what is known of them."""

from __future__ import annotations

import datetime
import re
import struct
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import pytest

from tests.replay.pcaps import Frame, export, frames_of, later_part, packet, write_frames
from tests.replay.traces import COLDBOOT, DATA, KNET
from tests.sim.runs import run, seconds
from totemviz.analysis.causal_chain import story
from totemviz.analysis.causal_graph import Causes
from totemviz.corosync.conf import load
from totemviz.replay.capture.pcap import CaptureError
from totemviz.replay.loader import Recording, load_recording
from totemviz.replay.logs import read_logs
from totemviz.replay.logs.history import history
from totemviz.replay.logs.reader import LogError
from totemviz.replay.logs.to_timeline import first_trouble, with_logs
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec
from totemviz.totem import wire
from totemviz.totem.config import Transport
from totemviz.totem.effects import (
    Log,
    MembershipInstalled,
    MessagesMulticast,
    RetransmitChecked,
    RingId,
    StateEntered,
    TokenIgnored,
    TokenPassed,
    TokenReceived,
    TokenReleased,
)
from totemviz.totem.wire import HoldCancel, Join, Mcast, MergeDetect, Token
from totemviz.trace.events import (
    UNKNOWN,
    DatagramReceived,
    DatagramSent,
    Event,
    HostLinkChanged,
    NodeSilent,
    ProcessStarted,
    RunStarted,
)
from totemviz.trace.timeline import Timeline

KILL = DATA / "kill-pve1.pcap.gz"
MS = 1_000_000


def installed(recording: Recording, node: int) -> list[Event]:
    return [e for e in recording.timeline if isinstance(e.body, MembershipInstalled) and e.node == node]


def memberships(recording: Recording, node: int) -> list[tuple[str, tuple[int, ...]]]:
    return [(m.ring_id, m.members) for m in recording.summary.memberships if m.node == node]


# ----------------------------------------------------------------------------------------------- real recordings


def test_a_node_is_killed_and_comes_back() -> None:
    """Expected from the log of the node that was recorded: rings 1.5, 1.9, 1.e at 16.806, 31.834 and 44.150 s."""
    recording = load_recording([KILL])
    summary = recording.summary
    assert (summary.undecoded, summary.cut, summary.warnings) == ([], 0, [])
    assert sum(summary.messages.values()) == 820
    assert summary.messages["memb_commit_token"] == 12
    assert [(m.node, m.ring_id, m.members) for m in summary.memberships] == [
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
    for event, log_s in zip(installed(recording, 1), (16.806, 31.834, 44.150), strict=True):
        minute_ns = (event.time_ns + started.epoch_ns) % 60_000_000_000
        assert abs(minute_ns - log_s * 1e9) < 10 * MS
    changes = [(e.body.joined, e.body.left, e.body.unannounced) for e in installed(recording, 1)]
    assert changes == [((1, 2, 3), (), ()), ((), (3,), (3,)), ((3,), (), ())]


def test_states_of_the_recorded_node() -> None:
    recording = load_recording([KILL])
    states = [
        (e.body.state, str(e.body.ring_id), e.body.proc, e.body.failed)
        for e in recording.timeline
        if isinstance(e.body, StateEntered) and e.node == 1 and e.time_ns > 5_000 * MS
    ]
    assert states == [
        ("GATHER", "1.5", (1, 2, 3), ()),
        ("GATHER", "1.5", (1, 2, 3), (3,)),
        ("COMMIT", "1.9", (1, 2), ()),
        ("RECOVERY", "1.9", (1, 2), ()),
        ("OPERATIONAL", "1.9", (1, 2), ()),
        ("GATHER", "1.9", (1, 2, 3), ()),
        ("COMMIT", "1.e", (1, 2, 3), ()),
        ("RECOVERY", "1.e", (1, 2, 3), ()),
        ("OPERATIONAL", "1.e", (1, 2, 3), ()),
    ]
    assert [e.node for e in recording.timeline if isinstance(e.body, ProcessStarted)] == [2, 1, 3, 3]


def test_why_a_node_is_out() -> None:
    """The capture opens where the token stayed, and a story leads from there to the new ring."""
    timeline = load_recording([KILL]).timeline
    trouble = timeline[first_trouble(timeline)[0]]
    assert (trouble.body.nodes, trouble.body.how) == ((3,), "ended")
    out = next(e.id for e in timeline if isinstance(e.body, MembershipInstalled) and e.body.unannounced)
    told = [(type(link.event.body), link.event.node) for link in story(Causes(timeline), out).links]
    assert told == [(TokenPassed, 1), (NodeSilent, 3), *[(StateEntered, 1)] * 5, (MembershipInstalled, 1)]
    reasons = [e.body.reason for e in timeline if isinstance(e.body, StateEntered) and e.body.state == "GATHER"]
    assert [reason for reason in reasons if reason in (0, 2, 12)] == [2, 12, 0]  # as both nodes' logs have it


def test_logs_of_the_same_minutes_lie_beside_the_capture(tmp_path: Path) -> None:
    """Their clock shows local time: the rings that both know tell how far it is ahead."""
    capture = load_recording([KILL]).timeline
    rings = [(e.time_ns, e.body.ring_id) for e in capture if isinstance(e.body, MembershipInstalled)]
    epoch_ns = capture[0].body.epoch_ns + 2 * 3600 * 1000 * MS
    lines = []
    for time_ns, ring_id in rings:
        stamp = datetime.datetime.fromtimestamp((epoch_ns + time_ns) // 1000 / 1e6, datetime.UTC).isoformat()[:26]
        formed = f"A new membership ({ring_id}) was formed. Members"
        lines += [
            f"{stamp} alpha corosync[7]:   [TOTEM ] {formed}\n{stamp} alpha corosync[7]:   [QUORUM] Members[1]: 1\n"
        ]
    (tmp_path / "log").write_text("".join(lines))
    past = history(read_logs([tmp_path / "log"]), {"1": "alpha"})
    timeline = with_logs(capture, past)
    said = [e.time_ns for e in timeline if isinstance(e.body, Log) and "membership" in e.body.text]
    assert [round(time_ns / MS) for time_ns in said] == [round(time_ns / MS) for time_ns, _ in rings]
    assert timeline[0].body.nodes[0].name == "alpha"
    assert [e.id for e in timeline] == list(range(len(timeline)))
    (tmp_path / "log").write_text(re.sub(r"T(\d\d)", "T00", "".join(lines)).replace("(1.", "(7."))
    late = history(read_logs([tmp_path / "log"]), {"1": "alpha"})
    with pytest.raises(LogError, match="no line of these logs is from the minutes"):
        with_logs(capture, late)


def test_three_files_become_one_timeline() -> None:
    recording = load_recording(COLDBOOT)
    alone = [load_recording([path]) for path in COLDBOOT]
    for node, one in enumerate(alone, start=1):
        assert memberships(recording, node) == memberships(one, node)
    assert memberships(recording, 1) == [("1.9", (1, 2, 3))]
    assert memberships(recording, 2) == [("2.5", (2,)), ("1.9", (1, 2, 3)), ("2.d", (2, 3))]
    assert memberships(recording, 3) == [("1.9", (1, 2, 3)), ("2.d", (2, 3)), ("3.11", (3,))]
    sent = {e.id: e for e in recording.timeline if isinstance(e.body, DatagramSent)}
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
            continue  # the nodes and their captures are being stopped
        assert not event.inferred
        if event.body.target:
            assert receivers == [event.body.target]
        else:
            assert receivers == sorted({1, 2, 3} - {event.node})
    tokens = [wire.decode(e.body.data) for e in sent.values() if e.body.kind == "orf_token"]
    hops = Counter((t.ring_id, t.token_seq) for t in tokens)
    assert set(hops.values()) == {1}


@pytest.mark.parametrize("wrong", [1, 2])
@pytest.mark.parametrize("ahead_s", [(37, 37), (-0.8, -0.8), (0.005, 0.005), (-37, 0), (0, -18.5)], ids=str)
def test_clocks_that_differ_change_nothing(wrong: int, ahead_s: tuple[float, float], tmp_path: Path) -> None:
    """One node's clock is off, or is set in the middle: datagrams that two files have tell by how much."""
    paths = [write_frames(tmp_path / path.name, frames_of(path)) for path in COLDBOOT]
    right = load_recording(paths)
    frames = frames_of(paths[wrong])
    half = len(frames) // 2
    shown = [(time_s + ahead_s[number >= half], frame) for number, (time_s, frame) in enumerate(frames)]
    write_frames(paths[wrong], shown)
    off = load_recording(paths)
    assert [one.members for one in off.summary.memberships] == [one.members for one in right.summary.memberships]
    pairs = zip(off.summary.memberships, right.summary.memberships, strict=True)
    assert all(abs(one.time_ns - other.time_ns) < 2 * MS for one, other in pairs)
    told = [ahead for ahead in sorted({*ahead_s}, key=ahead_s.index) if abs(ahead) > 0.1]
    assert len(off.summary.warnings) == len(told)
    for warning, ahead in zip(off.summary.warnings, told, strict=True):
        assert f"{abs(ahead):.1f} s {'ahead of' if ahead > 0 else 'behind'} that of coldboot-pve1" in warning


def test_a_clock_that_is_set_back_goes_on(tmp_path: Path) -> None:
    """Within one file frames come in their order, whatever the clock shows."""
    frames = frames_of(KNET)
    half = len(frames) // 2
    set_back = [(time_s - 3 * (number >= half), frame) for number, (time_s, frame) in enumerate(frames)]
    off, right = load_recording([write_frames(tmp_path / "back", set_back)]), load_recording([KNET])
    assert memberships(off, 2) == memberships(right, 2)
    assert "the clock was set" in off.summary.warnings[0]


def test_knet() -> None:
    recording = load_recording([KNET])
    summary = recording.summary
    assert (sum(summary.messages.values()), summary.undecoded) == (396, [])
    assert memberships(recording, 2) == [("2.5", (2,)), ("1.9", (1, 2)), ("1.d", (1, 2, 3)), ("2.11", (2, 3))]
    assert recording.timeline[0].body.transport == "knet"


def test_knets_links_go_up_and_down(tmp_path: Path) -> None:
    """Three pongs bring a link up; when node 1 answers no more it is down after the ping timeout of 1.825 s."""
    frames = frames_of(KNET)
    begin_s = frames[0][0]
    silent = [f for f in frames if f[0] - begin_s < 8 or f[1][43:46] != b"\x82\x00\x01"]
    timeline = load_recording([write_frames(tmp_path / "silent", silent)]).timeline
    changes = [(e.time_ns / 1e9, e.body) for e in timeline if isinstance(e.body, HostLinkChanged) and e.node == 2]
    of_one = [(body.change, round(time_s)) for time_s, body in changes if body.host == 1]
    assert of_one[:3] == [("up", 2), ("best", 2), ("down", 9)]
    assert all(0 < body.latency_ns < MS for time_s, body in changes if body.change == "up" and time_s < 8)


@pytest.mark.parametrize("paths", [[KILL], [KNET], COLDBOOT, COLDBOOT[2:]], ids=["kill", "knet", "three", "one"])
def test_what_every_recording_obeys(paths: list[Path]) -> None:
    recording = load_recording(paths)
    check_timeline(recording)
    assert load_recording(paths).timeline.digest() == recording.timeline.digest()


def check_timeline(recording: Recording) -> None:
    timeline = recording.timeline
    new_by_cause: Counter[int] = Counter()
    last_ns = 0
    for number, event in enumerate(timeline):
        assert event.id == number
        assert event.cause < number
        assert event.time_ns >= last_ns
        last_ns = event.time_ns
        body = event.body
        if isinstance(body, DatagramSent):
            assert wire.decode(body.data).encode() == body.data
            new_by_cause[event.cause] += 1
        elif not isinstance(body, DatagramReceived):
            assert event.inferred
    for event in timeline:
        body = event.body
        if isinstance(body, MessagesMulticast):
            # the token says how many messages the visit sent, the datagrams in between are those messages
            assert new_by_cause[event.id] == body.count
            checked = timeline[event.cause]
            received = timeline[checked.cause]
            assert isinstance(checked.body, RetransmitChecked)
            assert isinstance(received.body, TokenReceived)
            assert new_by_cause[checked.id] == len(checked.body.resent)
        elif isinstance(body, TokenPassed) and event.cause >= 0:
            received = timeline[timeline[timeline[event.cause].cause].cause].body
            assert body.token_seq == received.token_seq + 1


def test_names_and_timeouts_are_taken_over() -> None:
    conf = load(Path(__file__).parents[1] / "corosync" / "data" / "proxmox-5-nodes.conf")
    started = load_recording([KNET], conf=conf).timeline[0]
    assert not started.inferred
    assert started.body.timeouts_ms["token"] == 4950
    assert [node.name for node in started.body.nodes] == [conf.node(node).name for node in (1, 2, 3)]


def middle(path: Path, target: Path) -> Path:
    """What a capture begun in the idle ring would have: no commit token, no join, no ordered message."""
    frames = frames_of(path)
    return write_frames(target, [frame for frame in frames if 1 < frame[0] - frames[0][0] < 10])


def test_captures_begun_in_the_middle(tmp_path: Path) -> None:
    """The members follow from the hops between two visits and the nodes seen acting."""
    recording = load_recording([middle(path, tmp_path / path.name) for path in COLDBOOT])
    check_timeline(recording)
    for node in (1, 2, 3):
        assert memberships(recording, node) == [("1.9", (1, 2, 3))]
        (event,) = installed(recording, node)
        assert (event.body.joined, event.body.left) == ((), ())
        assert event.time_ns < 1_000 * MS


def test_members_are_not_guessed(tmp_path: Path) -> None:
    """The recorded representative of an idle ring never hears of its successor's id."""
    recording = load_recording([middle(COLDBOOT[0], tmp_path / "a")])
    check_timeline(recording)
    assert recording.summary.memberships == ()
    (entered,) = [e.body for e in recording.timeline if isinstance(e.body, StateEntered)]
    assert (entered.state, str(entered.ring_id), entered.proc) == ("OPERATIONAL", "1.9", ())


# --------------------------------------------------------------------------------------------------- made up

RING = RingId(1, 8)


class Film:
    """A capture of datagrams between numbered nodes."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._frames: list[Frame] = []

    def raw(self, time_ms: float, source: int, target: int, payload: bytes, port: int = 5405) -> None:
        self._frames.append((1_000_000 + time_ms / 1000, packet(source, target, payload, port)))

    def send(self, time_ms: float, source: int, targets: Iterable[int], message: wire.Message) -> None:
        for target in targets:
            self.raw(time_ms, source, target, message.encode())

    def load(self) -> Recording:
        return load_recording([write_frames(self.path, self._frames, link_type=101)])


def token(sender: int, token_seq: int, seq: int = 0, rtr: tuple[int, ...] = (), **fields: int) -> Token:
    aru = fields.pop("aru", seq)
    return Token(sender, 0, seq, token_seq, aru, fields.pop("aru_addr", 0), RING, rtr=tuple((RING, s) for s in rtr))


def bodies(recording: Recording, kind: type, node: int = 1) -> list:
    return [e.body for e in recording.timeline if isinstance(e.body, kind) and e.node == node]


def test_a_visit_with_everything(tmp_path: Path) -> None:
    film = Film(tmp_path / "a")
    film.send(0, 3, [1], token(3, 10, seq=6, aru=4, aru_addr=3, rtr=(5,)))
    film.send(1, 1, [2, 3], Mcast(2, 0, 2, 5, 1, RING, b"again"))
    film.send(1.1, 1, [2, 3], Mcast(1, 0, 1, 7, 1, RING, b"new"))
    film.send(1.2, 1, [2, 3], Mcast(1, 0, 1, 8, 2, RING, b"newer"))
    film.send(2, 1, [2], token(1, 11, seq=8, aru=3, aru_addr=1, rtr=(4,)))
    film.send(3, 3, [1], token(3, 13, seq=8))
    film.send(900, 1, [2], token(1, 11, seq=8, aru=3, aru_addr=1, rtr=(4,)))
    film.send(950, 3, [1], token(3, 13, seq=8))
    film.send(960, 2, [1], HoldCancel(2, 0, RING))
    film.send(961, 1, [2, 3], HoldCancel(1, 0, RING))
    recording = film.load()
    check_timeline(recording)
    first, second = bodies(recording, TokenReceived)
    assert (first.token_seq, first.seq, first.aru, first.aru_addr, first.rtr, first.my_aru) == (
        10,
        6,
        4,
        3,
        (5,),
        UNKNOWN,
    )
    assert second.token_seq == 13
    assert bodies(recording, RetransmitChecked) == [RetransmitChecked((5,), (4,), (), UNKNOWN)]
    assert bodies(recording, MessagesMulticast) == [MessagesMulticast(7, 2, UNKNOWN)]
    (passed,) = bodies(recording, TokenPassed)
    assert (passed.token_seq, passed.my_aru, passed.successor, passed.held) == (11, 3, 2, False)
    assert bodies(recording, TokenReleased) == [TokenReleased("retransmit timeout", 11)]
    assert bodies(recording, TokenIgnored) == [TokenIgnored(RING, 13, "duplicate")]
    tail = [type(event.body).__name__ for event in recording.timeline.chain(passed_id(recording))]
    assert tail == [
        "TokenPassed", "MessagesMulticast", "RetransmitChecked", "TokenReceived", "DatagramReceived", "DatagramSent",
    ]  # fmt: skip
    mcasts = [e for e in recording.timeline if isinstance(e.body, DatagramSent) and e.body.kind == "mcast"]
    assert [type(recording.timeline[e.cause].body) for e in mcasts] == [
        RetransmitChecked,
        MessagesMulticast,
        MessagesMulticast,
    ]


def passed_id(recording: Recording) -> int:
    return next(e.id for e in recording.timeline if isinstance(e.body, TokenPassed))


@pytest.mark.parametrize(
    ("wait_ms", "cancelled", "rep", "held", "reason"),
    [
        (685, False, 1, True, "hold time over"),
        (10, True, 1, True, "hold cancelled"),
        (10, False, 1, False, None),
        (685, False, 3, False, None),
    ],
)
def test_hold(tmp_path: Path, wait_ms: float, cancelled: bool, rep: int, held: bool, reason: str | None) -> None:
    ring = RingId(rep, 8)
    film = Film(tmp_path / "a")
    film.send(0, 3, [1], Token(3, 0, 6, 10, 6, 0, ring))
    if cancelled:
        film.send(wait_ms - 1, 2, [1], HoldCancel(2, 0, ring))
    film.send(wait_ms, 1, [2], Token(1, 0, 6, 11, 6, 0, ring))
    recording = film.load()
    (passed,) = [e for e in recording.timeline if isinstance(e.body, TokenPassed)]
    assert passed.body.held is held
    assert passed.time_ns == (0 if held else wait_ms * MS)
    assert [body.reason for body in bodies(recording, TokenReleased)] == ([reason] if reason else [])


def test_a_token_is_not_taken_while_gathering(tmp_path: Path) -> None:
    film = Film(tmp_path / "a")
    film.send(0, 1, [2, 3], Join(1, 0, 1, 8, (1, 2, 3), ()))
    film.send(1, 3, [1], token(3, 10))
    film.send(2, 1, [2, 3], Join(1, 0, 1, 8, (1, 2, 3), ()))
    recording = film.load()
    assert bodies(recording, TokenIgnored) == [TokenIgnored(RING, 10, "gathering")]
    assert not bodies(recording, TokenReceived)
    assert [body.state for body in bodies(recording, StateEntered)] == ["GATHER"]


def test_a_dead_node_takes_no_token(tmp_path: Path) -> None:
    """The datagram reached the host; nothing shows that a daemon was still there to read it."""
    film = Film(tmp_path / "a")
    film.send(0, 1, [2, 3], HoldCancel(1, 0, RING))
    film.send(1, 3, [1], token(3, 10))
    film.send(1, 2, [1], MergeDetect(2, 0, 2, RING))
    recording = film.load()
    assert not bodies(recording, TokenReceived)
    assert len(bodies(recording, DatagramReceived)) == 2


def test_a_leave_is_a_leave(tmp_path: Path) -> None:
    film = Film(tmp_path / "a")
    film.send(0, 1, [2, 3], HoldCancel(1, 0, RING))
    film.send(5, 2, [1], HoldCancel(2, 0, RING))
    film.send(5, 3, [1], HoldCancel(3, 0, RING))
    film.send(10, 1, [2, 3], Join(0, 0, 1, 8, (2, 3), (1,)))
    film.send(900, 1, [2, 3], Join(1, 0, 1, 9, (1,), ()))
    recording = film.load()
    assert [body.state for body in bodies(recording, StateEntered)] == ["GATHER"]
    assert [e.time_ns // MS for e in recording.timeline if isinstance(e.body, ProcessStarted) and e.node == 1] == [
        0,
        900,
    ]


def test_equal_joins_are_told_apart_by_their_targets_and_times(tmp_path: Path) -> None:
    film = Film(tmp_path / "a")
    join = Join(1, 0, 1, 8, (1, 2, 3), ())
    for time_ms in (0, 50, 100):
        film.send(time_ms, 1, [2, 3], join)
        film.send(time_ms + 1, 2, [1], Join(2, 0, 2, 8, (1, 2, 3), ()))
    recording = film.load()
    assert [e.time_ns // MS for e in recording.timeline if isinstance(e.body, DatagramSent) and e.node == 1] == [
        0,
        50,
        100,
    ]


def test_other_traffic_is_not_the_clusters(tmp_path: Path) -> None:
    film = Film(tmp_path / "a")
    film.send(0, 1, [2, 3], HoldCancel(1, 0, RING))
    film.raw(1, 1, 9, b"\xab\xcd\x01\x00\x00\x01", port=53)
    film.raw(2, 9, 1, b"noise that came to the cluster's port")
    film.send(3, 2, [1], HoldCancel(2, 0, RING))
    summary = film.load().summary
    assert (sum(summary.messages.values()), summary.frames - summary.decoded) == (3, 1)
    assert summary.warnings[0].startswith(f"1 datagram not understood, the first: {tmp_path / 'a'}: frame 4: ")


@pytest.mark.parametrize(
    ("port", "payload", "words"),
    [
        (5405, bytes(range(200, 256)) * 2, "encrypted; give "),
        (53, bytes(range(200, 256)) * 2, "no totemsrp message in it"),
        (5405, b"\x01\x81\x00\x01" + bytes(22), "nothing but knet's own pings"),
    ],
)
def test_nothing_to_replay(tmp_path: Path, port: int, payload: bytes, words: str) -> None:
    film = Film(tmp_path / "a")
    film.raw(0, 1, 2, payload, port)
    with pytest.raises(CaptureError) as caught:
        film.load()
    assert str(caught.value).startswith(f"{tmp_path / 'a'}: {words}")
    assert "\n" not in str(caught.value)
    with pytest.raises(CaptureError, match="no capture given"):
        load_recording([])


def test_a_capture_with_a_short_snap_length(tmp_path: Path) -> None:
    path = write_frames(tmp_path / "a", [(1, packet(1, 2, token(1, 1).encode())[:40])], link_type=101)
    with pytest.raises(CaptureError, match="all that is of interest is cut at 40 bytes"):
        load_recording([path])


def knet_slice(host: int, seq: int, data: bytes, slices: int = 1, number: int = 0, model: int = 0) -> bytes:
    return struct.pack(">BBHBBHBBBBBb", 1, 0, host, 0, 0, seq, model, 0, 1, slices, number, 0) + data


def test_knet_slices(tmp_path: Path) -> None:
    data = Mcast(1, 0, 1, 7, 1, RING, b"x" * 600).encode()
    film = Film(tmp_path / "a")
    film.raw(0, 1, 2, knet_slice(1, 4, data[300:], 2, 2))  # the rest was sent before the capture began
    film.raw(0, 1, 2, knet_slice(1, 5, data[300:], 2, 2))
    film.raw(1, 1, 2, knet_slice(1, 5, data[:300], 2, 1))
    film.raw(2, 1, 2, knet_slice(1, 6, data[:300], 2, 1))
    film.raw(3, 1, 2, knet_slice(1, 7, data, model=3))
    film.raw(4, 1, 2, knet_slice(1, 8, data, slices=2, number=3))
    film.raw(5, 1, 2, knet_slice(1, 9, data[:300], 2, 1))  # and here after it ended
    recording = film.load()
    assert recording.summary.messages["mcast"] == 1
    assert recording.summary.frames - recording.summary.decoded == 2
    assert "frame 5: compressed by knet (model 3), and damaged" in recording.summary.warnings[0]


def test_two_nodes_one_file(tmp_path: Path) -> None:
    """Both have a part in every frame, so both are followed, and what reached them is inferred."""
    film = Film(tmp_path / "a")
    for turn in range(3):
        film.send(turn, 1, [2], token(1, 10 + 2 * turn))
        film.send(turn + 0.5, 2, [1], token(2, 11 + 2 * turn))
    film.send(10, 1, [2], MergeDetect(1, 0, 1, RING))
    recording = film.load()
    check_timeline_of_the_wire(recording)
    assert [m.members for m in recording.summary.memberships] == [(1, 2), (1, 2)]
    assert len(bodies(recording, TokenReceived, 2)) == 3


def check_timeline_of_the_wire(recording: Recording) -> None:
    received = [e for e in recording.timeline if isinstance(e.body, DatagramReceived)]
    assert received
    assert all(e.inferred for e in received)
    assert not any(e.inferred for e in recording.timeline if isinstance(e.body, DatagramSent))


def at_one_address(timeline: Timeline, path: Path) -> list[Frame]:
    """What node 1 captures if node 4 has the address of node 3."""
    frames = []
    for time_s, frame in frames_of(export(timeline, 1, path)):
        moved = bytearray(frame)
        for end in 15, 19:
            moved[end] = min(frame[end], 3)
        frames.append((time_s, bytes(moved)))
    return frames


def senders(recording: Recording) -> set[int]:
    return {event.node for event in recording.timeline if isinstance(event.body, DatagramSent)}


def test_an_address_goes_to_another_node(tmp_path: Path) -> None:
    """Node 3 dies, and the machine that takes its place and address is node 4: both are told, each in its time."""
    four = ClusterSpec(nodes=4, transport=Transport.UDPU)
    done = [do.Kill(node=4, at=seconds(0.05)), do.Kill(node=3, at=seconds(2)), do.Restart(node=4, at=seconds(11))]
    frames = at_one_address(run(13, *done, cluster=four).timeline, tmp_path / "one")
    recording = load_recording([write_frames(tmp_path / "three", frames, link_type=101, nano=True)])
    assert [members for _, members in memberships(recording, 1)][-3:] == [(1, 2, 3), (1, 2), (1, 2, 4)]
    assert senders(recording) == {1, 2, 3, 4}
    both = at_one_address(run(3, cluster=four).timeline, tmp_path / "one")
    twice = load_recording([write_frames(tmp_path / "both", both, link_type=101, nano=True)])
    assert len(senders(twice)) == 3, "two nodes with one address at a time: nobody took over"


def test_a_join_names_no_representative(tmp_path: Path) -> None:
    """Its sender's ring is the one with this number that it was in; seen from its middle, it has no other name."""
    late = load_recording([later_part(COLDBOOT[0], 2.0, tmp_path / "a")]).timeline
    gathered = [event.body for event in late if isinstance(event.body, StateEntered) and event.body.state == "GATHER"]
    assert gathered
    assert all(body.ring_id.rep for body in gathered)
    assert str(RingId(0, 9)) == "?.9"
