"""Export of a capture with the same datagrams and addresses, but without knet's encryption."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from totemviz.fileio.input_streams import InputSource
from totemviz.recording.packets import knet
from totemviz.recording.packets.clock_sync import synchronize_clocks
from totemviz.recording.packets.crypto import Keyring
from totemviz.recording.packets.pcap import Capture, merge_captures
from totemviz.recording.packets.pcapng import describe_totem_message, encode_packet_block
from totemviz.sentinels import MAX_TIME_NS

DISSECTOR_PATH = Path(__file__).with_name("corosync3.lua")
"""The Wireshark dissector that makes the fields of each message available for filters and plots."""


def iter_decrypted_packets(
    paths: Sequence[Path | str | InputSource], keys: Keyring | None, since_ns: int = 0, until_ns: int = MAX_TIME_NS
) -> Iterator[bytes]:
    """Yield the decrypted datagrams of capture files, in time order, as pcapng blocks for `write_capture`.

    Args:
        paths: The capture files.
        keys: The cluster's keys, or None to decrypt nothing. Datagrams that no key decrypts are left unchanged.
        since_ns: The earliest Unix time to include.
        until_ns: The latest Unix time to include.

    Raises:
        CaptureError: A file can't be read, or isn't a capture.
    """
    captures = [Capture(path) for path in paths]
    synchronize_clocks(captures)
    for _, datagram in merge_captures(captures):
        if not since_ns <= datagram.time_ns <= until_ns:
            continue
        data = datagram.payload
        if keys is not None:
            data = keys.decrypt(data) or data
        ports = datagram.source_port, datagram.target_port
        yield encode_packet_block(
            datagram.time_ns, datagram.source_ip, datagram.target_ip, ports, data, _describe_payload(data)
        )


def _describe_payload(data: bytes) -> str:
    """Return the packet comment that Wireshark shows for a UDP payload."""
    if not knet.is_knet_packet(data):
        return describe_totem_message(data)
    try:
        knet_packet = knet.decode_knet_packet(data)
    except knet.KnetError as error:
        return str(error)
    if knet_packet.control_type:
        return knet_packet.control_type
    if knet_packet.fragment_count > 1:
        return f"fragment {knet_packet.fragment_number} of {knet_packet.fragment_count} of message {knet_packet.seq}"
    return describe_totem_message(knet_packet.data)
