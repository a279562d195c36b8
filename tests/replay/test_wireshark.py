"""The dissector for Wireshark reads every message as our own decoder does. ``python -m …`` compares whole captures."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.commands import totemviz
from tests.replay.test_crypto import KEY, encrypted
from tests.replay.traces import COLDBOOT, DATA
from totemviz.replay.capture import knet
from totemviz.replay.capture.decrypted_export import DISSECTOR
from totemviz.replay.capture.pcap import Capture, Datagram, in_order
from totemviz.totem import wire
from totemviz.trace.dissect import BELOW, layers

RUNS_SCRIPTS = os.geteuid() > 0 or Path("/usr/share/wireshark/init.lua").exists()
"""From 4.4 on, which has no such file any more, Wireshark runs no scripts that root names."""

pytestmark = pytest.mark.skipif(not (shutil.which("tshark") and RUNS_SCRIPTS), reason="needs tshark, and to be no root")

ENTRY = {"ring_id": "old_ring_id", "aru": "old_aru"}
"""What a commit token says of a member's old ring has other names than the same of the new one."""

Fields = dict[str, list[str]]


def tshark(capture: Path, *options: str) -> list[str]:
    """The lines that tshark prints of a capture, with the dissector."""
    command = ["tshark", "-X", f"lua_script:{DISSECTOR}", "-r", str(capture), *options]
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=300)
    assert "Lua" not in done.stderr, done.stderr
    return done.stdout.splitlines()


def ours(datagrams: Iterator[Datagram]) -> Iterator[Fields]:
    """The fields of each datagram, as our own decoder reads them."""
    slices: dict[tuple[str, str], knet.Slices] = defaultdict(knet.Slices)
    for datagram in datagrams:
        data: bytes | None = datagram.payload
        fields: Fields = defaultdict(list)
        if knet.is_knet(datagram.payload):
            packet = knet.unpack(datagram.payload)
            fields["knet.host"] = [str(packet.host)]
            data = None if packet.link else slices[datagram.source_ip, datagram.target_ip].add(packet)
        if data is not None:
            _message(wire.decode(data), fields)
        yield fields


def _message(message: wire.Message, fields: Fields) -> None:
    for name in message.__struct_fields__:
        value = getattr(message, name)
        if name == "entries":
            for entry in value:
                for part in entry.__struct_fields__:
                    fields[ENTRY.get(part, part)].append(str(getattr(entry, part)))
        elif name == "rtr":
            fields["rtr_list_entries"], fields["rtr"] = [str(len(value))], [str(seq) for _, seq in value]
        elif name != "payload":
            fields[name] += map(str, value if isinstance(value, tuple) and name != "ring_id" else [value])
    if isinstance(message, wire.Mcast):
        if message.encapsulated == wire.ENCAPSULATED:
            _message(wire.decode(message.payload), fields)
        names = [layer.name for layer in layers(message)]
        fields["path"] += [name for name in names if name.startswith(BELOW)]
        if "part of a message" not in names:  # the dissector reads the first part, too
            fields["service"] += [name.split()[0] for name in names if " to group " in name]


def differences(capture: Path) -> Iterator[str]:
    """Where the dissector says something else than we do."""
    names = [*re.findall(r'^field\("\w+", "([\w.]+)"', DISSECTOR.read_text(), re.MULTILINE)]
    options = [part for name in names for part in ("-e", f"totem3.{name}")]
    theirs = tshark(capture, "-T", "fields", "-E", "occurrence=a", "-E", "aggregator=|", *options)
    datagrams = [datagram for _, datagram in in_order([Capture(capture)])]
    assert len(theirs) == len(datagrams)
    for number, (line, fields) in enumerate(zip(theirs, ours(iter(datagrams)), strict=True), 1):
        found = dict(zip(names, line.split("\t"), strict=True))
        for name, values in fields.items():
            if found[name] != "|".join(values):
                yield f"{capture.name}: packet {number}: {name}: {found[name]!r} is {values}"


@pytest.fixture(scope="module")
def clear(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """What ``--pcap`` writes of an encrypted recording."""
    folder = tmp_path_factory.mktemp("clear")
    (folder / "authkey").write_bytes(KEY)
    encrypted(folder / "sealed.pcap")
    command = "replay", "sealed.pcap", "--authkey", "authkey", "--pcap", "clear.pcap"
    assert totemviz(*command, cwd=folder).returncode == 0
    return folder / "clear.pcap"


@pytest.mark.parametrize("capture", [COLDBOOT[0], DATA / "partition-pmxcfs-pve3.pcap.gz"], ids=lambda path: path.name)
def test_it_reads_what_our_own_decoder_reads(capture: Path) -> None:
    assert [*differences(capture)] == []


def test_it_reads_what_pcap_writes(clear: Path) -> None:
    assert [*differences(clear)] == []


def test_its_fields_are_filters_and_its_words_sentences(clear: Path) -> None:
    wanted = "totem3.since_token > 700 or (totem3.type == 3 and totem3.nodeid == 0)"
    assert tshark(clear, "-Y", wanted, "-T", "fields", "-e", "_ws.col.Info") == [
        "Node 1 passes the token to node 2 after 727.1 ms: ring 1.d, seq 15, aru 15",
        "Node 1 leaves the ring; there remain 2 3",
        *["Node 2 leaves the ring; there remain 3"] * 2,  # one to each
    ]


def test_of_an_encrypted_packet_it_names_the_way_out(clear: Path) -> None:
    lines = tshark(clear.with_name("sealed.pcap"), "-c", "1")
    assert "Encrypted. To read it: totemviz replay FILE --authkey" in lines[0]


def test_the_command_prints_it_and_says_where_it_belongs() -> None:
    printed = totemviz("replay", "--wireshark")
    assert printed.returncode == 0
    assert printed.stdout == DISSECTOR.read_text()
    assert "~/.local/lib/wireshark/plugins" in printed.stderr


if __name__ == "__main__":
    for path in sys.argv[1:]:
        for line in differences(Path(path)):
            print(line)
