"""The labels for flow control: a node's send queue, the token's counts, and the packets of a burst."""

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator

from totemviz.formatting import format_count
from totemviz.model.narration.flow_text import describe_queue
from totemviz.model.narration.formatting import get_window_size
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.protocols.totem.effects import TokenPassed
from totemviz.views.cluster.scene import Label, PacketScene, create_label
from totemviz.views.drawing.palette import Tone

_PACKETS_PER_SQUARE = 8
_MAX_SQUARES = 6
_FCC_GAUGE_WIDTH = 5


def format_gauge(value: int, maximum: int, width: int) -> str:
    """Return a bar of `width` cells, which is empty only at 0 and full only at `maximum`."""
    filled = round(width * min(value, maximum) / maximum)
    if 0 < value < maximum:
        filled = min(max(filled, 1), width - 1)
    return ("█" * filled).ljust(width, "░")


def label_queue(node: NodeSnapshot) -> Label:
    """Return the label of a send queue that isn't empty."""
    if node.queue == 1:
        wordings = ["send queue ■ 1 message", "queue ■ 1 message", "■ 1 message", "■ 1 msg"]
        return create_label("send_queue", Tone.DATA, *wordings, term="send queue")
    length = describe_queue(node)
    bar = "■" * max(1, min(math.ceil(node.queued_packets / _PACKETS_PER_SQUARE), _MAX_SQUARES))
    if node.queued_packets > 1:
        packets = format_count(node.queued_packets, "packet")
        wordings = [f"{name} {packets}" for name in (f"send queue {bar}", f"queue {bar}", "send queue", bar)]
        wordings += [f"■ {packets}", f"■ {node.queued_packets} pkts"]
    else:
        wordings = [length, f"queue {bar} {node.queue} messages", f"■ {node.queue} msgs"]
    return create_label("send_queue", Tone.DATA, f"send queue {bar} {length}", *wordings, term="send queue")


def label_counts(state: ClusterState, token: TokenPassed) -> Iterator[Label]:
    """Yield the labels of a token's fcc, with a gauge that is full at the window's size, and of its backlog."""
    window = get_window_size(state)
    fcc = f"{token.fcc}/{window} packets"
    gauge = format_gauge(token.fcc, window, _FCC_GAUGE_WIDTH)
    yield create_label("fcc", Tone.TEXT, f"fcc {gauge} {fcc}", f"fcc {fcc}", term="fcc")
    yield create_label("backlog", Tone.TEXT, f"backlog {format_count(token.backlog, 'packet')}", term="backlog")


def merge_packets(packets: Iterable[PacketScene]) -> list[PacketScene]:
    """Return only the last of the packets on each route, with a label that counts them."""
    routes: dict[tuple[int, int], list[PacketScene]] = defaultdict(list)
    for packet in packets:
        for target in packet.targets:
            routes[packet.source, target].append(packet)
    targets: dict[PacketScene, list[int]] = defaultdict(list)
    for (_, target), (*earlier, last) in routes.items():
        count = len(earlier) + 1
        label = last.label._replace(wordings=(f"{count} packets", f"{count} pkts")) if earlier else last.label
        targets[last._replace(label=label)].append(target)
    return [packet._replace(targets=tuple(nodeids)) for packet, nodeids in targets.items()]
