"""Detection of corosync starts, which reset knet's sequence numbers (`threads_tx.c`)."""

from collections.abc import Iterator

from totemviz.events.events import UNKNOWN, ProcessStarted
from totemviz.recording.observers.findings import Inference
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule


def find_knet_starts(traffic: Traffic) -> Iterator[Inference]:
    """Yield a `ProcessStarted` event at the first packet of each new process.

    That packet is usually a ping, because a new process can't send messages until its links are up.
    """
    last_seqs: dict[int, int] = {}  # The latest knet sequence number, by node ID.
    for (time_ns, route, packet_type, data), knet_seq in zip(traffic, traffic.messages.knet_seqs, strict=True):
        if packet_type == knet.PING:
            seq = knet.read_ping_seq(data)
        elif knet_seq:
            seq = knet_seq
        else:  # The packet has no sequence number.
            continue
        if seq <= knet.MAX_STARTUP_SEQ and _is_start(last_seqs.get(route.source), seq):
            yield Inference(time_ns, route.source, ProcessStarted("corosync", UNKNOWN), Rule.PACKET_HEADERS)
        last_seqs[route.source] = seq


def _is_start(last_seq: int | None, seq: int) -> bool:
    return last_seq is None or knet.is_restart(last_seq, seq)
