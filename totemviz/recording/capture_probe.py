"""A look at the start of each capture, which refuses a useless capture before it is read in full."""

from totemviz.recording.capture_problems import make_missing_messages_error
from totemviz.recording.observers.traffic_collector import TrafficCollector
from totemviz.recording.packets.crypto import Keyring
from totemviz.recording.packets.pcap import Capture

MAX_LEADING_FRAMES = 500_000
"""How many frames of any kind can precede the first corosync packet in a file."""
MAX_LEADING_DATAGRAMS = 120_000
"""How many of those can be UDP datagrams. They cost more, because each might be an encrypted corosync packet."""


def probe_capture(capture: Capture, keys: Keyring | None, *, is_only_capture: bool) -> None:
    """Read a capture up to its first corosync packet, in a separate pass. That is usually its first packet.

    Raises:
        CaptureError: The file isn't a capture, or begins with too many unusable packets. If it is the only capture,
            it also must have a corosync packet.
    """
    probe = capture.copy()
    traffic = TrafficCollector(keys)
    for count, datagram in enumerate(probe.iter_datagrams(MAX_LEADING_FRAMES), 1):
        traffic.add_datagram(0, datagram)
        if traffic.ports[datagram.target_port].is_cluster_port:
            return
        if count == MAX_LEADING_DATAGRAMS:
            probe.is_abandoned = True
            break
    if probe.is_abandoned or is_only_capture:
        raise make_missing_messages_error([probe], traffic, has_keys=keys is not None)
