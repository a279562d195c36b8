"""Tests for classifying and opening inputs, regardless of their order and packaging."""

import bz2
import gzip
import lzma
import os
import random
import tarfile
import zipfile
from compression import zstd
from pathlib import Path
from threading import Thread

import pytest

from tests.commands import run_totemviz
from totemviz.filetypes.detection import FileType, detect_file_type
from totemviz.recording.input_files import InputOpener
from totemviz.report.renderers import render_text
from totemviz.session.storage.input_loading import open_session
from totemviz.sim.scenario import Scenario
from totemviz.web.log_analyzer import analyze_files

NAMES = {1: "alpha", 2: "beta", 3: "gamma"}
VOTES = "provider: corosync_votequorum"
LOG = b"""\
Dec 20 03:00:00 alpha corosync[900]:   [QUORUM] Members[3]: 1 2 3
Dec 20 03:10:00 alpha corosync[900]:   [TOTEM ] A new membership (1.20) was formed. Members left: 3
Dec 20 03:10:00 alpha corosync[900]:   [TOTEM ] Failed to receive the leave message. failed: 3
"""
NODES = (f"node {{\n name: {name}\n nodeid: {node}\n ring0_addr: 10.0.0.{node}\n}}" for node, name in NAMES.items())
CONF = "\n".join(("totem {\n version: 2\n token: 7000\n}", "nodelist {", *NODES, "}", "quorum {", VOTES, "}")).encode()
KEY = random.Random(1).randbytes(256)

SQLITE = b"SQLite format 3\0" + bytes(4000)
ELF = b"\x7fELF\2\1\1" + bytes(9)
PICTURE = b"\x89PNG\r\n\x1a\n"
SAMPLES = {
    FileType.DIAL: [b"[dominoes]", b'    title = "Indented"\n    [dominoes]'],
    FileType.CAPTURE: (b"\xd4\xc3\xb2\xa1", b"\xa1\xb2\x3c\x4d", b"\x0a\x0d\x0d\x0a"),
    FileType.ARCHIVE: (b"PK\x03\x04", bytes(257) + b"ustar"),
    FileType.KEY: (KEY, KEY[:128]),
    FileType.UNSUPPORTED: (
        b"snoop\0\0\0\0\0\0\2",
        SQLITE + CONF * 50,
        b"LPKSHHRH\1\0\0\0\x0c\0\0\0" + b"MESSAGE=a binary journal is mostly text\0" * 50,
        b"\x04\x22\x4d\x18\x64\x40\xa7\xf0\0\0\0" + LOG,  # lz4
        PICTURE + KEY,
        b"%PDF-1.7",
        b"PK\x03\x04" + bytes(26) + b"[Content_Types].xml",
        ELF + b"\4\0" + LOG,
        b"7z\xbc\xaf\x27\x1c" + KEY,
        b"-----BEGIN RSA PRIVATE KEY-----\n",
        bytes(5000),
        KEY * 20,
    ),
    FileType.RUN: (b'{"id":0,"time_ns":0',),
    FileType.LESSON: (b'title = "One"\n[[steps]]\n',),
    FileType.SCENARIO: (b"[cluster]\n", *(f"# what\n\n{field} = 1".encode() for field in Scenario.__struct_fields__)),
    FileType.CONF: (
        CONF,
        b"# generated\n" + CONF.replace(b"\n", b"\r\n"),
        b"# corosync[9]: [TOTEM ] Token lost\n" + CONF,
    ),
    FileType.LOG: (
        LOG,
        b"My conf:\n" + CONF + b"\n" + LOG,
        bytes(9000) + LOG,
        b'{"MESSAGE":"x"}',
        b'{"id":"7f","MESSAGE":"x"}',
        *(line + LOG for line in (b"root@alpha:~# journalctl\n", b"# alpha\n", b"```\n", b"[ha-manager log]\n")),
        b"\x1b]0;alpha\x07" + LOG,
        LOG + bytes(9000),
        LOG.decode().encode("utf-16"),
    ),
    FileType.TEXT: (b"", b"hello"),
}


def test_every_file_type_is_detected_and_unsupported_ones_are_reported(tmp_path):
    assert set(SAMPLES) == set(FileType)
    for kind, content in ((kind, content) for kind, contents in SAMPLES.items() for content in contents):
        assert detect_file_type(content) is kind, content[:40]
        if kind is FileType.UNSUPPORTED:
            (tmp_path / "it").write_bytes(content)
            for command in ([], ["explain"], ["replay"], ["lint"], ["run"], ["run", "--conf"]):
                result = run_totemviz(*command, "it", cwd=tmp_path)
                assert (result.returncode, result.stdout, result.stderr) == (
                    2,
                    "",
                    f"totemviz: {kind.format_mismatch('it')}\n",
                ), command


def write_input_variants(directory: Path) -> list[tuple[str, ...]]:
    """Write one log and corosync.conf in every supported form, and return the argument lists."""
    (directory / "log").write_bytes(LOG)
    (directory / "c.conf").write_bytes(CONF)
    compressors = gzip.compress, bz2.compress, lzma.compress, zstd.compress
    for number, compress in enumerate(compressors):
        (directory / f"{number}").write_bytes(compress(LOG))
    for name, mode in (("tar", "w"), ("tgz", "w:gz")):
        with tarfile.open(directory / name, mode) as tar:  # type: ignore[call-overload]
            tar.add(directory / "log", "../../log")
            tar.add(directory / "c.conf", "/c.conf")
    subdirectory = directory / "all" / "below"
    subdirectory.mkdir(parents=True)
    with zipfile.ZipFile(subdirectory / "zip", "w") as archive:
        archive.write(directory / "log")
        archive.write(directory / "c.conf")
    pairs = [(name, "c.conf") for name in ("log", *map(str, range(len(compressors))))]
    return [*pairs, *(names[::-1] for names in pairs), ("tar",), ("tgz",), ("all",), ("all/below/zip",)]


def test_order_and_packaging_do_not_affect_the_result(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for names in write_input_variants(tmp_path):
        with InputOpener() as opener:
            session = open_session(opener.open_inputs(names))
        run = session.cursor.state.run
        assert [node.name for node in run.nodes] == ["alpha", "beta", "gamma"], names
        assert run.timeouts_ms["token"] == 7650, names
        assert session.build_report is not None
        report = "\n".join(render_text(session.build_report(), 80))
        assert "gamma " in report.splitlines()[0], names
        for command in ([], ["explain"]):
            text, _, hint = run_totemviz(*command, *names).stdout.rpartition("\n\n")
            assert (text, hint[:25]) == (report, "To see this as a picture,"), (command, names)
    argument_lists = ("log", "c.conf"), ("c.conf", "log"), ("log", "--conf", "c.conf")
    (transcript,) = {run_totemviz("export", *names, "--transcript").stdout for names in argument_lists}
    assert "token=7650" in transcript
    assert "gamma " in analyze_files(["c.conf", "log"])


@pytest.mark.needs("unix")
def test_pipe_is_read_once_and_archive_size_is_limited(tmp_path, monkeypatch):
    (tmp_path / "c.conf").write_bytes(CONF)
    os.mkfifo(tmp_path / "pipe")
    writer = Thread(target=(tmp_path / "pipe").write_bytes, args=(LOG,))
    writer.start()
    assert "gamma " in run_totemviz("pipe", "c.conf", cwd=tmp_path).stdout
    writer.join()
    with zipfile.ZipFile(tmp_path / "bomb", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("zeros", bytes(3 << 20))
    monkeypatch.setattr("totemviz.fileio.input_limits.MAX_INPUT_BYTES", 2 << 20)
    assert "The input is too large" in run_totemviz("bomb", cwd=tmp_path).stderr


def test_notes_next_to_logs_are_ignored(tmp_path):
    directory = tmp_path / "night"
    directory.mkdir()
    for name, log in (("alpha.log", LOG), ("beta.log", LOG.replace(b"alpha", b"beta"))):
        (directory / name).write_bytes(log)
    quoted = LOG.decode().replace(" alpha corosync[900]: ", "")
    (directory / "README.md").write_text("What I did on that night, and what the nodes said to it.\n" * 9 + quoted)
    with InputOpener() as opener:
        inputs = opener.open_inputs([str(directory)])
        run = open_session(inputs).cursor.state.run
    assert [warning.is_damage for warning in inputs.warnings if "README.md" in warning.message] == [False]
    assert sorted(node.name for node in run.nodes) == ["alpha", "beta", "node 3"]
