"""Tests that the Wireshark dissector decodes every message as our own decoder does.

To compare other captures, run `python -m tests.recording.test_wireshark CAPTURE...`.
"""

import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.recording.capture_files import KEY, write_encrypted_capture
from tests.recording.recordings import COLDBOOT, DATA
from totemviz.events.multicast_dissector import PVE_PATH_PREFIX, dissect_multicast
from totemviz.protocols.totem import wire
from totemviz.recording.packets import knet
from totemviz.recording.packets.decrypted_export import DISSECTOR_PATH
from totemviz.recording.packets.pcap import Capture, CapturedDatagram, merge_captures

pytestmark = pytest.mark.needs("tshark")

COMMIT_ENTRY_FIELDS = {"ring_id": "old_ring_id", "aru": "old_aru"}
"""The dissector's names for the fields that describe a member's old ring in a commit token."""

Fields = dict[str, list[str]]


def run_tshark(capture: Path, *options: str) -> list[str]:
    """Run tshark with the dissector on a capture, and return its output lines."""
    command = ["tshark", "-X", f"lua_script:{DISSECTOR_PATH}", "-r", str(capture), *options]
    result = subprocess.run(command, capture_output=True, text=True, check=True, timeout=300)
    assert "Lua" not in result.stderr, result.stderr
    return result.stdout.splitlines()


def iter_expected_fields(datagrams: Iterator[CapturedDatagram]) -> Iterator[Fields]:
    """Yield the fields of each datagram according to our own decoder."""
    reassemblers: dict[tuple[str, str], knet.KnetReassembler] = defaultdict(knet.KnetReassembler)
    for datagram in datagrams:
        data: bytes | None = datagram.payload
        fields: Fields = defaultdict(list)
        if knet.is_knet_packet(datagram.payload):
            packet = knet.decode_knet_packet(datagram.payload)
            fields["knet.host"] = [str(packet.host)]
            data = None if packet.control_type else reassemblers[datagram.source_ip, datagram.target_ip].add(packet)
        if data is not None:
            _add_message_fields(wire.decode(data), fields)
        yield fields


def _add_message_fields(message: wire.TotemMessage, fields: Fields) -> None:
    for name in message.__struct_fields__:
        value = getattr(message, name)
        if name == "entries":
            for entry in value:
                for part in entry.__struct_fields__:
                    fields[COMMIT_ENTRY_FIELDS.get(part, part)].append(str(getattr(entry, part)))
        elif name == "rtr":
            fields["rtr_list_entries"] = [str(len(value))]
            fields["rtr"] = [str(seq) for _, seq in value]
        elif name != "payload":
            fields[name] += map(str, value if isinstance(value, tuple) and name != "ring_id" else [value])
    if isinstance(message, wire.Mcast):
        if message.encapsulated == wire.ENCAPSULATED:
            _add_message_fields(wire.decode(message.payload), fields)
        names = [layer.name for layer in dissect_multicast(message)]
        fields["path"] += [name for name in names if name.startswith(PVE_PATH_PREFIX)]
        if "message fragment" not in names:  # The dissector also decodes the first fragment of a message.
            fields["service"] += [name.split()[0] for name in names if " to group " in name]


def iter_differences(capture: Path) -> Iterator[str]:
    """Yield a description of each field on which the dissector and our decoder disagree."""
    names = [*re.findall(r'^field\("\w+", "([\w.]+)"', DISSECTOR_PATH.read_text(), re.MULTILINE)]
    options = [part for name in names for part in ("-e", f"totem3.{name}")]
    theirs = run_tshark(capture, "-T", "fields", "-E", "occurrence=a", "-E", "aggregator=|", *options)
    datagrams = [datagram for _, datagram in merge_captures([Capture(capture)])]
    assert len(theirs) == len(datagrams)
    for number, (line, fields) in enumerate(zip(theirs, iter_expected_fields(iter(datagrams)), strict=True), 1):
        dissected = dict(zip(names, line.split("\t"), strict=True))
        for name, values in fields.items():
            if dissected[name] != "|".join(values):
                yield f"{capture.name}: packet {number}: {name}: {dissected[name]!r} is {values}"


@pytest.fixture(scope="module")
def clear(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the decrypted copy that `--pcap` writes of an encrypted capture."""
    folder = tmp_path_factory.mktemp("clear")
    (folder / "authkey").write_bytes(KEY)
    write_encrypted_capture(folder / "sealed.pcap")
    command = "export", "sealed.pcap", "--authkey", "authkey", "--pcap", "clear.pcap"
    assert run_totemviz(*command, cwd=folder).returncode == 0
    return folder / "clear.pcap"


@pytest.mark.parametrize("capture", [COLDBOOT[0], DATA / "partition-pmxcfs-pve3.pcap.gz"], ids=lambda path: path.name)
def test_dissector_agrees_with_our_decoder(capture: Path) -> None:
    assert [*iter_differences(capture)] == []


def test_dissector_reads_decrypted_export(clear: Path) -> None:
    assert [*iter_differences(clear)] == []


def test_display_filters_and_info_column_work(clear: Path) -> None:
    display_filter = "totem3.since_token > 700 or (totem3.type == 3 and totem3.nodeid == 0)"
    assert run_tshark(clear, "-Y", display_filter, "-T", "fields", "-e", "_ws.col.Info") == [
        "Node 1 passes the token to node 2 after 727.1 ms: ring 1.d, seq 15, aru 15",
        "Node 1 leaves the ring; remaining nodes: 2 3",
        *["Node 2 leaves the ring; remaining nodes: 3"] * 2,  # One copy for each other node.
    ]


def test_encrypted_packet_shows_how_to_decrypt(clear: Path) -> None:
    lines = run_tshark(clear.with_name("sealed.pcap"), "-c", "1")
    assert "Encrypted. To decrypt it, run: totemviz export FILE --authkey" in lines[0]


def test_wireshark_option_prints_dissector_and_install_path() -> None:
    printed = run_totemviz("export", "--wireshark")
    assert printed.returncode == 0
    assert printed.stdout == DISSECTOR_PATH.read_text()
    assert "~/.local/lib/wireshark/plugins" in printed.stderr


if __name__ == "__main__":
    for path in sys.argv[1:]:
        for line in iter_differences(Path(path)):
            print(line)
