"""What captures hold of a cluster: every message in order of time, and what they tell about who is who.

Datagrams are taken as they come; of each message its bytes are kept, and a few numbers. Ports on which totemsrp was
found are the cluster's, whatever else is on the network is not counted.
"""

from __future__ import annotations

from collections import Counter
from copy import deepcopy

import msgspec

from totemviz.replay.capture import knet
from totemviz.replay.capture.crypto import Keys
from totemviz.replay.capture.pcap import Capture, CaptureError, Datagram
from totemviz.replay.inference.message_table import Messages
from totemviz.replay.inference.rings import Ring, RingFacts
from totemviz.totem import wire
from totemviz.trace.events import UNKNOWN
from totemviz.units import MS

DEFAULT_PORT = 5405
LINK_PORTS = range(DEFAULT_PORT, DEFAULT_PORT + 8)

AGAIN_WITHIN_NS = 20 * MS
"""The same bytes between the same addresses within this time are the same datagram, or a duplicate of it."""

UNDECODED_TOLD = 100
_RECENT = 64
_MENTIONED_MAX = 10_000  # damaged lists name nodes without end
_NO_RTR = bytes(4)
_SALTED = 32
"""By so many bytes each packet of knet differs from all others of its time."""
_PLAIN = (b"\x70\xc0\x03", b"\xc0\x70\x03")
_ENCRYPTED = (
    "encrypted; give a copy of the cluster's key, /etc/corosync/authkey, together with it (what corosync 1 and 2 send"
    " is not read here; give the logs of the nodes)"
)
_OTHER_KEY = "the key does not fit: it opens no datagram; copy /etc/corosync/authkey of this cluster"
_ONLY_LINKS = "nothing but knet's own pings: no link was up; capture longer, or on a node whose links are up"
_NO_CLUSTER = (
    f"no totemsrp message in it (UDP port {DEFAULT_PORT} by default); capture on a cluster link: tcpdump -s 0 -w"
)


class Port(msgspec.Struct):
    """What was sent to one UDP port number; ``link``: the number of knet's link that uses it.

    ``failed`` of its ``frames`` are not understood; ``undecoded`` names the first of them, and says why.
    """

    first_ns: int
    last_ns: int = 0
    messages: int = 0
    frames: int = 0
    failed: int = 0
    undecoded: list[str] = msgspec.field(default_factory=list)
    link: int = UNKNOWN


class Flow(msgspec.Struct):
    """What one place of capture shows from one address to another, on one port. ``size``: messages, pings and pongs;
    ``heard_ns``: when the last of them came; ``voices``: by what they say again and again.

    ``tcpdump -i any`` sees what passes a bridge at the bridge and at its port; joined captures of several nodes have
    each datagram where it left and where it arrived. In all of them *every* datagram comes several times. knet numbers
    and salts its packets, so that no two of them are alike. In the clear a node sends the same twice now and then, one
    message a thousand times if another node never gets it, and a network may duplicate it: so there it counts how many
    different ones came ``again``.
    """

    number: int
    place: int
    source_ip: str
    target_ip: str
    port: Port
    size: int = 0
    heard_ns: int = 0
    pinged: bool = False
    slices: knet.Slices = msgspec.field(default_factory=knet.Slices)
    voices: dict[bytes, Voice] = msgspec.field(default_factory=dict)
    once: int = 0
    again: int = 0
    young: dict[bytes, int] = msgspec.field(default_factory=dict)
    old: dict[bytes, int] = msgspec.field(default_factory=dict)

    @property
    def is_doubled(self) -> bool:
        """Whether what comes again in the clear is only seen again."""
        return 2 * self.again > self.once

    def seen(self, payload: bytes, time_ns: int) -> bool:
        """Whether just this came a moment ago."""
        last_ns = self.young.get(payload) or self.old.get(payload)
        if last_ns is not None and time_ns - abs(last_ns) <= AGAIN_WITHIN_NS:
            if last_ns > 0:  # negative once it is counted
                self.again += 1
                (self.young if payload in self.young else self.old)[payload] = -last_ns
            return True
        if len(self.young) >= _RECENT:
            self.old, self.young = self.young, {}
        self.young[payload] = time_ns
        self.once += 1
        return False


class Voice(msgspec.Struct):
    """What a flow says again and again: who sends it, to whom, who made it (0: that is not said), and in which ring.

    It came ``count`` times, from when until when.
    """

    source_ip: str
    target_ip: str
    since_ns: int
    sender: int
    target: int = 0
    maker: int = 0
    ring: Ring | None = None
    until_ns: int = 0
    count: int = 0


_SAID = {wire.ORF_TOKEN: (13, 29, 41), wire.MCAST: (17, 25, 37), wire.MERGE_DETECT: (29, 0, 0), wire.JOIN: (17, 0, 0)}
"""By type the bytes of a message that are alike in many: up to where its head names nodes, and where the ring is."""


class Traffic:
    """Takes the datagrams of all files in order of time; ``keys`` open what is encrypted.

    ``token_ns``: when the token went on last, and was not only sent again.
    """

    def __init__(self, keys: Keys | None = None) -> None:
        self._keys = keys
        self._signature_size = 0
        self.messages = Messages()
        self.flows: list[Flow] = []
        self.ports: dict[int, Port] = {}
        self.facts = RingFacts()
        self.voices: list[Voice] = []
        self.mentioned: set[int] = set()
        self.kinds: Counter[int] = Counter()
        self.token_ns = 0
        self._known: dict[tuple[int, str, str, int], Flow] = {}

    def copied(self) -> Traffic:
        """The same up to now; what comes is its own."""
        return deepcopy(self, {id(self._keys): self._keys})

    def take(self, place: int, datagram: Datagram) -> None:
        """The next datagram."""
        time_ns, data = datagram.time_ns, datagram.payload
        key = place, datagram.source_ip, datagram.target_ip, datagram.target_port
        flow = self._known.get(key) or self._begun(key, time_ns)
        port = flow.port
        if time_ns > port.last_ns:
            port.last_ns = time_ns
        elif time_ns < port.first_ns:
            port.first_ns = time_ns
        is_plain = _is_plain(data)
        again = flow.seen(data if is_plain else data[:_SALTED], time_ns)
        if again and not is_plain:
            return
        port.frames += 1
        flow.heard_ns = time_ns
        try:
            self._read(time_ns, flow, again, data if is_plain else self._opened(data), data)
        except (wire.WireError, knet.KnetError) as error:
            port.failed += 1
            if len(port.undecoded) < UNDECODED_TOLD:
                port.undecoded.append(f"{datagram.file}: frame {datagram.frame}: {error}")

    def _begun(self, key: tuple[int, str, str, int], time_ns: int) -> Flow:
        place, source, target, number = key
        port = self.ports.setdefault(number, Port(time_ns))
        flow = self._known[key] = Flow(len(self.flows), place, source, target, port)
        self.flows.append(flow)
        return flow

    def _read(self, time_ns: int, flow: Flow, again: bool, packet: bytes, datagram: bytes) -> None:
        """A message, or a part of it, or what knet says to itself; ``datagram``: as it was on the wire."""
        data, seq, host = packet, 0, 0
        if packet[8:14] in knet.WHOLE and packet.startswith(knet.DATA_HEAD):
            data, seq, host = packet[14:], packet[6] << 8 | packet[7], packet[2] << 8 | packet[3]
        elif knet.is_knet(packet):
            part = knet.unpack(packet)
            if part.link:
                self._linked(part, packet, flow, time_ns)
                return
            whole = flow.slices.add(part)
            if whole is None:
                return
            data, seq, host = whole, part.seq, part.host
        kind = data[3] if len(data) > 3 else UNKNOWN
        head, ring, end = _SAID.get(kind, (13, 0, 0))
        voice = flow.voices.get(said := data[:head] + data[ring:end])
        if kind == wire.ORF_TOKEN:
            is_known = len(data) == wire.TOKEN_SIZE and data.endswith(_NO_RTR)
        else:
            is_known = kind == wire.MERGE_DETECT or (kind == wire.MCAST and len(data) >= wire.MCAST_SIZE)
        if voice is None or not is_known:
            if packet is not datagram and self._keys is not None and self._keys.open(datagram) is None:
                raise knet.KnetError("damaged")
            voice = self._hear(flow, said, self._learn(time_ns, wire.decode(data, flow.source_ip), flow, host))
        voice.until_ns = time_ns
        voice.count += 1
        if kind == wire.ORF_TOKEN and voice.ring and voice.ring.turned(flow.target_ip, wire.token_place(data)[0]):
            self.token_ns = time_ns
        flow.port.messages += 1
        flow.size += 1
        self.kinds[kind] += 1
        self.messages.append(time_ns, flow.number, seq, again, data)

    def _hear(self, flow: Flow, said: bytes, voice: Voice) -> Voice:
        """The voice that says this in a flow, from now on."""
        if (known := flow.voices.setdefault(said, voice)) is voice:
            self.voices.append(voice)
        return known

    def _opened(self, data: bytes) -> bytes:
        """The knet packet in a datagram. Without a key, signatures behind packets in the clear are cut off."""
        if self._keys is not None:
            packet = self._keys.look(data)
            if packet is None:
                raise knet.KnetError("encrypted with another key; give each key with --authkey")
            return packet
        self._signature_size = knet.signature_size(data) or self._signature_size
        return data[: -self._signature_size] if self._signature_size and data[0] == knet.VERSION else data

    def _linked(self, packet: knet.Packet, data: bytes, flow: Flow, time_ns: int) -> None:
        """What knet says to itself: all that some addresses ever send, those of links that stand by."""
        voice = flow.voices.get(data[2:4]) or self._hear(
            flow, data[2:4], Voice(flow.source_ip, flow.target_ip, time_ns, packet.host)
        )
        voice.until_ns = time_ns
        voice.count += 1
        if packet.link in ("ping", "pong"):
            flow.port.link = packet.link_id
            flow.pinged |= packet.link == "ping"
            flow.size += 1
            self.messages.append(time_ns, flow.number, 0, False, data)

    def _learn(self, time_ns: int, message: wire.Message, flow: Flow, host: int) -> Voice:
        """Find out which node has an address.

        An mcast says who made it, but any node may resend it, so it counts only for an address that sends nothing else.
        The target ids in the header count with knet only: they are not initialised on UDPU.
        """
        target = maker = 0
        match message:
            case wire.Mcast(system_from=maker):
                sender = host
            case wire.Join(system_from=sender) | wire.MergeDetect(system_from=sender):
                pass
            case wire.HoldCancel(nodeid=sender):
                pass
            case _:
                sender, target = message.nodeid, message.target if host else 0
        if len(self.mentioned) <= _MENTIONED_MAX:
            if isinstance(message, wire.Join):
                self.mentioned.update(message.proc, message.failed)
            elif isinstance(message, wire.CommitToken):
                self.mentioned.update(message.addr)
        ring = self.facts.learn(time_ns, message, flow.source_ip, flow.target_ip)
        return Voice(flow.source_ip, flow.target_ip, time_ns, sender, target, maker, ring)

    @property
    def chosen(self) -> dict[int, Port]:
        """The cluster's ports: those with messages, and those of links that only stand by."""
        return {number: port for number, port in self.ports.items() if port.messages or port.link != UNKNOWN}

    def check(self, captures: list[Capture]) -> None:
        """Raises CaptureError, with one line that has the mend, if there was no message of a cluster in these files."""
        if self.kinds:
            return
        port = next((self.ports[number] for number in LINK_PORTS if number in self.ports), None)
        if cut := next((capture for capture in captures if capture.cut), None):
            reason = f"all that is of interest is cut at {cut.cut_at} bytes; capture with tcpdump -s 0"
        elif port is None:
            reason = _NO_CLUSTER
        elif port.link != UNKNOWN:
            reason = _ONLY_LINKS
        else:
            reason = _ENCRYPTED if self._keys is None else _OTHER_KEY
        raise CaptureError(f"{', '.join(capture.file for capture in captures)}: {reason}")


def _is_plain(data: bytes) -> bool:
    """Whether this is a totemsrp message as it is. The magic alone begins one of 32,768 encrypted datagrams, too."""
    return data[:3] in _PLAIN and data[3] < len(wire.TYPE_NAMES) and data[4] <= wire.ORDINARY
