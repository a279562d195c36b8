"""Where each limit on logs, captures, and event exports lies. The tests lower the limits, to stay quick."""

import gzip
import io
import json
import os
import sys
import tarfile
import zipfile
import zlib
from compression import zstd
from pathlib import Path
from threading import Thread

import pytest

from tests.commands import run_totemviz
from tests.recording.capture_files import PORT, build_udp_packet, wrap_in_ethernet
from tests.untrusted_input.oversized_inputs import (
    COMPRESSORS,
    KEY,
    LOG_LINE,
    PCAP_HEADER,
    encode_pcap_record,
    list_inputs,
)
from totemviz.errors import UserError
from totemviz.fileio import input_limits, pipes
from totemviz.fileio.input_limits import InputLimitError
from totemviz.fileio.input_streams import InputSource
from totemviz.recording import capture_probe, capture_problems
from totemviz.recording.input_files import InputOpener
from totemviz.recording.logs.line_reader import read_blocks
from totemviz.recording.observers import traffic_collector
from totemviz.recording.packets import knet, pcap, pcap_formats
from totemviz.recording.packets.pcap import Capture, CapturedDatagram

INPUTS = list_inputs()
LOG = LOG_LINE * 1000
VALID_CAPTURE = INPUTS["pcap: valid, then empty"].start
VALID_RECORDS = VALID_CAPTURE.removeprefix(PCAP_HEADER)
VALID_FRAME_COUNT = 324
LEADING_FRAMES = 600
LEADING_DATAGRAMS = 500
UNREADABLE_RUN = 200


def pack_tar(content: bytes) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
        for name in "a.log", "b.log":
            member = tarfile.TarInfo(name)
            member.size = len(content) // 2
            archive.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


def pack_zip(content: bytes) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("a.log", content)
    return buffer.getvalue()


PACKERS = {"plain": bytes, **COMPRESSORS, "zip": pack_zip, "gzip in zip": lambda log: pack_zip(gzip.compress(log))}


def is_accepted(*paths: Path) -> bool:
    with InputOpener() as opener:
        try:
            for _ in range(2):  # The command line opens its inputs again after it has selected the command.
                opener.open_inputs(map(str, paths))
        except InputLimitError:
            return False
    return True


def write(path: Path, content: bytes) -> Path:
    path.write_bytes(content)
    return path


@pytest.mark.parametrize("packing", PACKERS)
def test_size_is_counted_after_decompression(packing, tmp_path, monkeypatch):
    monkeypatch.setattr(input_limits, "MAX_INPUT_BYTES", len(LOG))
    assert is_accepted(write(tmp_path / "fits", PACKERS[packing](LOG)))
    assert not is_accepted(write(tmp_path / "exceeds", PACKERS[packing](LOG + b"\n")))


def test_logs_captures_and_exports_count_together(tmp_path, monkeypatch):
    contents = LOG, VALID_CAPTURE, INPUTS["events: spaces"].repeat(1000)
    paths = [write(tmp_path / str(number), gzip.compress(content)) for number, content in enumerate(contents)]
    for excess in 0, 1:
        monkeypatch.setattr(input_limits, "MAX_INPUT_BYTES", sum(map(len, contents)) - excess)
        assert is_accepted(*paths) == is_accepted(tmp_path) == (not excess)


def test_oversized_archive_in_a_directory_is_not_skipped(tmp_path, monkeypatch):
    monkeypatch.setattr(input_limits, "MAX_INPUT_BYTES", len(LOG))
    write(tmp_path / "small.log", LOG_LINE)
    write(tmp_path / "logs.tgz", pack_tar(LOG * 2))
    assert not is_accepted(tmp_path)


@pytest.mark.parametrize("pack", [zstd.compress, pack_zip, pack_tar])
def test_lower_limit_applies_only_to_highly_compressed_data(pack, tmp_path, monkeypatch):
    monkeypatch.setattr(input_limits, "MAX_HIGHLY_COMPRESSED_BYTES", len(LOG))
    varied = b"".join(b"%s %d\n" % (LOG_LINE.strip(), number) for number in range(4000))
    assert is_accepted(write(tmp_path / "varied", pack(varied)))
    assert not is_accepted(write(tmp_path / "uniform", pack(LOG * 4)))


@pytest.mark.parametrize("compression", ["xz", "bzip2"])
def test_slow_format_is_decompressed_once_unless_it_is_large_or_damaged(compression, tmp_path, monkeypatch):
    def measure(content):
        source = InputSource(write(tmp_path / "a", content))
        source.measure(input_limits.SizeMeter())
        return source.content

    monkeypatch.setattr("totemviz.fileio.input_streams._MAX_KEPT_BYTES", len(LOG))
    compressed = COMPRESSORS[compression](LOG)
    assert [measure(content) for content in (compressed, compressed * 2, compressed[:-5])] == [LOG, None, None]


def test_lower_limit_applies_to_bzip2(tmp_path, monkeypatch):
    path = write(tmp_path / "a", COMPRESSORS["bzip2"](VALID_CAPTURE))
    for excess in 0, 1:
        monkeypatch.setattr(input_limits, "MAX_BZIP2_BYTES", len(VALID_CAPTURE) - excess)
        assert is_accepted(path) == (not excess)


@pytest.mark.needs("unix")
@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_pipe_is_measured_and_then_read_whole(pack, tmp_path, monkeypatch):
    def open_pipe(name, content):
        os.mkfifo(tmp_path / name)
        Thread(target=write, args=(tmp_path / name, pack(content))).start()
        return tmp_path / name

    monkeypatch.setattr(input_limits, "MAX_INPUT_BYTES", len(LOG))
    monkeypatch.setattr(pipes, "_MAX_BYTES_IN_MEMORY", 100)
    with InputOpener() as opener:
        inputs = opener.open_inputs([str(open_pipe("fits", LOG))])
        (source,) = inputs.sources[inputs.primary_type]
        assert "".join(source.copy().iter_text()) == "".join(source.iter_text()) == LOG.decode()
    assert not is_accepted(open_pipe("exceeds", LOG + b"\n"))
    capture = Capture(open_pipe("capture", INPUTS["pcap: valid"].repeat(3)))
    assert len(list(capture.copy().iter_datagrams())) == len(list(capture.iter_datagrams())) == 3


@pytest.mark.parametrize("start", [LOG_LINE, b"__CURSOR=s=1\n"], ids=["log", "journal export"])
@pytest.mark.parametrize(("filler", "limit"), [(b"\n", "MAX_FILLER_LINES"), (b"x", "MAX_FILLER_CHARS")])
def test_only_an_unbroken_run_of_filler_is_refused(start, filler, limit, monkeypatch):
    def read(content):
        return "\n".join(read_blocks(InputSource("", "log", content=content))).encode()

    monkeypatch.setattr(input_limits, limit, 1000)
    monkeypatch.setattr(input_limits, "_FILLER_SLICE_CHARS", 100)
    monkeypatch.setattr("totemviz.recording.logs.line_reader._EXPORT_BLOCK_BYTES", 300)
    broken = start + (filler * 900 + LOG_LINE * 2) * 5
    assert read(broken) == broken.rstrip()
    with pytest.raises(InputLimitError, match="1,000"):
        read(start + filler * 1300 + LOG_LINE)


def test_overlong_line_is_refused(monkeypatch):
    monkeypatch.setattr("totemviz.recording.logs.line_reader.MAX_LINE_LENGTH", len(LOG))
    line = LOG.replace(b"\n", b" ")
    assert list(read_blocks(InputSource("", content=line))) == [line.decode()]
    with pytest.raises(InputLimitError):
        list(read_blocks(InputSource("", content=line + b"x")))


def test_event_export_of_blank_lines_is_refused(monkeypatch):
    monkeypatch.setattr(input_limits, "MAX_FILLER_LINES", 1000)
    with pytest.raises(InputLimitError):
        list(InputSource("", content=b'{"id":0}' + b"\n" * 40_000).iter_lines())


@pytest.fixture
def explain_capture(tmp_path, monkeypatch):
    """Lower the limits on packets, and return a function that runs `explain --json` on some captures."""
    monkeypatch.setattr(capture_probe, "MAX_LEADING_FRAMES", LEADING_FRAMES)
    monkeypatch.setattr(capture_probe, "MAX_LEADING_DATAGRAMS", LEADING_DATAGRAMS)
    for module in capture_problems, pcap:
        monkeypatch.setattr(module, "MAX_UNREADABLE_RUN", UNREADABLE_RUN)

    def explain(*contents):
        paths = [write(tmp_path / f"node{number}", content) for number, content in enumerate(contents)]
        return run_totemviz("explain", "--json", "--authkey", KEY, *paths)

    return explain


@pytest.mark.parametrize(
    ("name", "frame_count", "cause"),
    [
        ("pcap: empty frames", UNREADABLE_RUN, "truncated at 0 bytes"),
        ("pcap: undecryptable", LEADING_DATAGRAMS, "The key doesn't decrypt"),
        ("pcap: ARP", LEADING_FRAMES, "no corosync traffic"),
        ("pcap: other UDP", LEADING_DATAGRAMS, "no corosync traffic"),
    ],
)
def test_capture_that_begins_with_too_many_unusable_packets_is_refused(name, frame_count, cause, explain_capture):
    unit = INPUTS[name].unit
    capture = PCAP_HEADER + unit * (5 if len(unit) > 1000 else 700) + VALID_RECORDS
    for result in explain_capture(capture), explain_capture(VALID_CAPTURE, capture):
        assert result.returncode == 2
        assert f"first {frame_count} packets" in result.stderr
        assert cause in result.stderr


def test_capture_that_begins_with_unrelated_traffic_opens(explain_capture):
    unrelated = INPUTS["pcap: other UDP"].unit * 3 + INPUTS["pcap: ARP"].unit * 100
    clean = explain_capture(VALID_CAPTURE)
    assert clean.returncode == 0
    assert explain_capture(PCAP_HEADER + unrelated + VALID_RECORDS).stdout == clean.stdout


def test_long_run_of_unreadable_packets_ends_a_capture_with_a_warning(explain_capture):
    capture = INPUTS["pcap: valid, then empty"]
    short_runs = capture.start + (capture.unit * 150 + INPUTS["pcap: ARP"].unit) * 3
    assert "450 of 777 packets" in json.loads(explain_capture(short_runs).stdout)["warnings"][-1]
    counted, stopped = json.loads(explain_capture(capture.repeat(1000)).stdout)["warnings"]
    assert f"{UNREADABLE_RUN} of {VALID_FRAME_COUNT + UNREADABLE_RUN} packets" in counted
    assert f"stopped at frame {VALID_FRAME_COUNT + UNREADABLE_RUN}" in stopped


def test_pcapng_file_of_blocks_without_packets_is_damaged(tmp_path, monkeypatch):
    monkeypatch.setattr(pcap_formats, "_MAX_BLOCKS_WITHOUT_PACKET", 10)
    other_block = INPUTS["pcapng: no packets"].unit
    start, packet = INPUTS["pcapng: valid"]
    capture = Capture(write(tmp_path / "a", start + (other_block * 5 + packet) * 5 + other_block * 11 + packet))
    assert len(list(capture.iter_datagrams())) == 5
    assert [warning.is_damage for warning in capture.warnings] == [True]


def test_unreadable_packets_are_counted_and_not_stored(tmp_path):
    packet = build_udp_packet(1, 2, bytes(64))
    first_fragments = (packet[:4] + number.to_bytes(2) + b"\x20\0" + packet[8:] for number in range(300))
    frames = [*map(wrap_in_ethernet, first_fragments), *[b""] * 300]
    capture = Capture(write(tmp_path / "a", PCAP_HEADER + b"".join(map(encode_pcap_record, frames))))
    assert list(capture.iter_datagrams()) == []
    groups = capture.unreadable.groups.values()
    assert [(group.first.frame, group.first.port, group.count) for group in groups] == [(1, PORT, 300), (301, 0, 300)]


def test_unrelated_datagrams_are_counted_and_not_stored(monkeypatch):
    monkeypatch.setattr(traffic_collector, "_MAX_UNDECODED_FLOWS", 10)
    monkeypatch.setattr(traffic_collector, "_MAX_STORED_FAILURES", 20)
    traffic = traffic_collector.TrafficCollector()
    for number in range(300):
        traffic.add_datagram(0, CapturedDatagram(0, f"host{number}", 1, "target", number % 2, b"hello", "a", number))
    assert len(traffic.flows) == 10
    assert [(port.failed_count, len(port.first_failures)) for port in traffic.ports.values()] == [(150, 10)] * 2


def test_compression_inside_knet_packets_is_limited(monkeypatch):
    monkeypatch.setattr(input_limits, "MAX_HIGHLY_COMPRESSED_BYTES", knet.MAX_MESSAGE_SIZE)
    traffic = traffic_collector.TrafficCollector()
    packet = b"\1\0\0\1\0\0\0\1\1\0\0\1\0\0" + zlib.compress(bytes(knet.MAX_MESSAGE_SIZE))
    traffic.add_datagram(0, CapturedDatagram(0, "a", PORT, "b", PORT, packet, "a", 1))
    with pytest.raises(InputLimitError):
        traffic.add_datagram(0, CapturedDatagram(0, "a", PORT, "c", PORT, packet, "a", 2))


def test_python_without_zstandard_names_that_cause(tmp_path, monkeypatch):
    compressed = zstd.compress(LOG)
    monkeypatch.setitem(sys.modules, "compression.zstd", None)
    assert run_totemviz("explain", write(tmp_path / "a.gz", gzip.compress(LOG_LINE))).returncode == 0
    result = run_totemviz("explain", write(tmp_path / "a.zst", compressed))
    assert (result.returncode, result.stderr.count("\n")) == (2, 1)
    assert "Python was built without Zstandard" in result.stderr
    with pytest.raises(UserError, match=r"compression\.zstd module\. This Python was built without it"):
        knet.decompress(compressed, 7)
