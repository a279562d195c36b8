"""Whatever an admin brings, in any order and form, is taken for what is in it; and all ways show the same."""

from __future__ import annotations

import bz2
import gzip
import lzma
import os
import random
import tarfile
import zipfile
from pathlib import Path
from threading import Thread

import lz4.frame
import zstandard

from tests.commands import totemviz
from totemviz.fileio.filetypes import READ, Kind, what_is
from totemviz.session.inputs import Opener
from totemviz.sim.scenario import Scenario
from totemviz.web.report import explained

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

SQLITE, ELF = b"SQLite format 3\0" + bytes(4000), b"\x7fELF\2\1\1" + bytes(9)
PICTURE = b"\x89PNG\r\n\x1a\n"
SAMPLES = {
    Kind.CAPTURE: (b"\xd4\xc3\xb2\xa1", b"\xa1\xb2\x3c\x4d", b"\x0a\x0d\x0d\x0a"),
    Kind.SNOOP: (b"snoop\0\0\0",),
    Kind.DATABASE: (SQLITE,),
    Kind.WAL: (b"\x37\x7f\x06\x82",),
    Kind.JOURNAL: (b"LPKSHHRH",),
    Kind.PICTURE: (PICTURE, b"\xff\xd8\xff\xe0", b"\0\0\0\x18ftypheic"),
    Kind.PDF: (b"%PDF-1.7", b"PK\x03\x04" + bytes(26) + b"[Content_Types].xml"),
    Kind.DUMP: (ELF + b"\4\0",),
    Kind.PROGRAM: (ELF + b"\2\0",),
    Kind.GUEST: (b"VMA\0",),
    Kind.CONTAINER: (b"./etc/vzdump/pct.conf",),
    Kind.DISK: (b"QFI\xfb", bytes(510) + b"\x55\xaa"),
    Kind.ARCHIVE: (b"PK\x03\x04", bytes(257) + b"ustar"),
    Kind.PACKED: (b"7z\xbc\xaf\x27\x1c", gzip.compress(LOG), lzma.compress(LOG)),
    Kind.PEM: (b"-----BEGIN RSA PRIVATE KEY-----\n",),
    Kind.KEY: (KEY, KEY[:128]),
    Kind.BINARY: (bytes(5000), KEY * 20),
    Kind.RUN: (b'{"id":0,"time_ns":0',),
    Kind.LESSON: (b'title = "One"\n[[steps]]\n',),
    Kind.SCENARIO: (b"[cluster]\n", *(f"# what\n\n{field} = 1".encode() for field in Scenario.__struct_fields__)),
    Kind.CONF: (CONF, b"# generated\n" + CONF.replace(b"\n", b"\r\n")),
    Kind.LOG: (LOG, b"My conf:\n" + CONF + b"\n" + LOG, bytes(9000) + LOG, b'{"MESSAGE":"x"}'),
    Kind.STATUS: (),
    Kind.TEXT: (b"", b"hello", LOG.decode().encode("utf-16")),
}


def test_every_kind_is_known_and_has_its_line(tmp_path):
    assert set(SAMPLES) == set(Kind)
    for kind, content in ((kind, content) for kind, contents in SAMPLES.items() for content in contents):
        assert what_is(content) is kind, content[:40]
        if kind not in (*READ, Kind.ARCHIVE, Kind.PACKED, Kind.TEXT):
            (tmp_path / "it").write_bytes(content)
            for command in ([], ["explain"], ["replay"], ["lint"], ["run"], ["run", "--conf"]):
                done = totemviz(*command, "it", cwd=tmp_path)
                assert (done.returncode, done.stdout, done.stderr) == (2, "", f"totemviz: {kind.of('it')}\n"), command


def forms(folder: Path) -> list[tuple[str, ...]]:
    """The same log and conf in every order and form."""
    (folder / "log").write_bytes(LOG)
    (folder / "c.conf").write_bytes(CONF)
    packers = gzip.compress, bz2.compress, lzma.compress, zstandard.compress, lz4.frame.compress
    for number, pack in enumerate(packers):
        (folder / f"{number}").write_bytes(pack(LOG))
    for name, mode in (("tar", "w"), ("tgz", "w:gz")):
        with tarfile.open(folder / name, mode) as tar:  # type: ignore[call-overload]
            tar.add(folder / "log", "../../log")
            tar.add(folder / "c.conf", "/c.conf")
    below = folder / "all" / "below"
    below.mkdir(parents=True)
    (below / "picture").write_bytes(PICTURE)
    (below / "notes").write_text("nothing")
    with zipfile.ZipFile(below / "zip", "w") as archive:
        archive.write(folder / "log")
        archive.write(folder / "c.conf")
    together = [(name, "c.conf") for name in ("log", *map(str, range(len(packers))))]
    return [*together, *(names[::-1] for names in together), ("tar",), ("tgz",), ("all",), ("all/below/zip",)]


def test_order_and_form_change_nothing(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for names in forms(tmp_path):
        with Opener() as opener:
            session = opener.files(names).session()
        run = session.cursor.view.run
        assert [node.name for node in run.nodes] == ["alpha", "beta", "gamma"], names
        assert run.timeouts_ms["token"] == 7650, names
        assert session.told is not None
        told = "\n".join(session.told(80))
        assert told.startswith("At 03:10:00 gamma was gone without a goodbye."), names
        for command in ([], ["explain"]):
            assert totemviz(*command, *names).stdout.rstrip("\n") == told, (command, names)
    ways = ("log", "c.conf"), ("c.conf", "log"), ("log", "--conf", "c.conf")
    (transcript,) = {totemviz("replay", *names, "--transcript").stdout for names in ways}
    assert "token=7650" in transcript
    assert "At 03:10:00 gamma was gone without a goodbye." in explained(["c.conf", "log"])


def test_a_pipe_is_read_once_and_an_archive_is_bounded(tmp_path, monkeypatch):
    (tmp_path / "c.conf").write_bytes(CONF)
    os.mkfifo(tmp_path / "pipe")
    writer = Thread(target=(tmp_path / "pipe").write_bytes, args=(LOG,))
    writer.start()
    assert "gamma was gone" in totemviz("pipe", "c.conf", cwd=tmp_path).stdout
    writer.join()
    with zipfile.ZipFile(tmp_path / "bomb", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("zeros", bytes(3 << 20))
    monkeypatch.setattr("totemviz.session.inputs.UNPACKED_MAX", 2 << 20)
    assert "there is too much in it" in totemviz("bomb", cwd=tmp_path).stderr


def test_notes_beside_files_hide_nothing_and_are_no_node(tmp_path):
    night = tmp_path / "night"
    night.mkdir()
    for name, log in (("alpha.log", LOG), ("beta.log", LOG.replace(b"alpha", b"beta"))):
        (night / name).write_bytes(log)
    quoted = LOG.decode().replace(" alpha corosync[900]: ", "")
    (night / "README.md").write_text("What I did on that night, and what the nodes said to it.\n" * 9 + quoted)
    with Opener() as opener:
        run = opener.files([str(night)]).session().cursor.view.run
    assert sorted(node.name for node in run.nodes) == ["alpha", "beta", "node 3"]
    (tmp_path / "c.conf").write_bytes(CONF)
    (tmp_path / "notes").write_text("three nodes, one switch")
    told = [totemviz("explain", *names, cwd=tmp_path).stdout for names in (["c.conf"], ["notes", "c.conf"])]
    assert "Votes" in told[0]
    assert told[0] == told[1]
