"""Tests that damaged or crafted files cause neither a traceback, nor unbounded work, nor a clean result."""

import gzip
import io
import json
import lzma
import re
import tarfile
from collections.abc import Callable
from compression import zstd
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.paths import ROOT
from totemviz.events.compact_token_runs import infer_token_stages
from totemviz.events.logcatalog.matcher import compile_pattern
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.recording.logs.line_reader import MAX_MESSAGE_LENGTH, clean_line

DATA = Path(__file__).with_name("data")
LESSONS = ROOT / "lessons"
SHUTDOWN = ["systemd-shutdown[1]: Syncing filesystems and block devices.", "systemd-journald[300]: Journal stopped"]
HEALTHY_LOG = "".join(
    f"2026-09-09T03:{index // 60:02}:{index % 60:02}+02:00 pve1 {text}\n"
    for index, text in enumerate(
        ["pmxcfs[900]: [dcdb] notice: data verification successful", "cron[5]: job done"] * 900 + SHUTDOWN
    )
).encode()


def has_warning(path: Path) -> bool:
    """Return whether the report of `explain` has a warning about the input."""
    report = json.loads(run_totemviz("explain", "--json", path).stdout)
    return bool(report["warnings"])


@pytest.mark.slow
@pytest.mark.parametrize("compress", [gzip.compress, lzma.compress, zstd.compress], ids=["gzip", "xz", "zstd"])
def test_truncated_compressed_log_is_reported(compress: Callable[[bytes], bytes], tmp_path: Path) -> None:
    path = tmp_path / "syslog.1"
    half = len(HEALTHY_LOG) // 2
    content = compress(HEALTHY_LOG[:half]) + compress(HEALTHY_LOG[half:])
    path.write_bytes(content)
    assert not has_warning(path)
    path.write_bytes(content[:-40])
    assert has_warning(path) and has_warning(tmp_path)


def test_unreadable_file_in_a_directory_is_reported(tmp_path: Path) -> None:
    (tmp_path / "pve1.log").write_bytes(HEALTHY_LOG)
    (tmp_path / "pve2.log.gz").write_bytes(b"\x1f\x8b\xff\xff\xff")
    assert has_warning(tmp_path)


def test_archive_that_ends_between_two_files_is_reported(tmp_path: Path) -> None:
    path = tmp_path / "logs.tar"
    with tarfile.open(path, "w") as archive:
        member = tarfile.TarInfo("pve1.log")
        member.size = len(HEALTHY_LOG)
        archive.addfile(member, io.BytesIO(HEALTHY_LOG))
        end = archive.offset
    assert not has_warning(path)
    path.write_bytes(path.read_bytes()[:end])
    assert run_totemviz("explain", path).returncode == 2


def test_skipped_input_gets_a_warning(tmp_path: Path) -> None:
    line = f"2026-09-09T03:30:00+02:00 pve1 pve-ha-crm[{'9' * 5000}]: status change slave => master"
    (tmp_path / "log").write_bytes(HEALTHY_LOG[:2000].rpartition(b"\n")[0] + f"\n{line}\n".encode())
    assert has_warning(tmp_path / "log")


def test_log_with_only_a_skipped_line_is_not_called_empty(tmp_path: Path) -> None:
    (tmp_path / "log").write_text(f"01:14:13.182143 pve1 pve-ha-crm[{'9' * 5000}]: starting server")
    assert "at line 1. The text is garbled" in run_totemviz("explain", tmp_path / "log").stderr


@pytest.mark.parametrize("stamp", ["0001-01-01T00:00:00+14:00", "9999-12-31T23:59:59-12:00", f"[{'9' * 30}.000000]"])
def test_impossible_times_are_ignored(stamp: str, tmp_path: Path) -> None:
    (tmp_path / "log").write_text(f"{stamp} pve1 watchdog-mux[3]: client watchdog expired - disable watchdog updates")
    for command in "explain", "replay":
        assert run_totemviz(command, "--json", tmp_path / "log").returncode == 0


def test_log_without_a_host_name_can_be_replayed() -> None:
    assert "this node" in run_totemviz("export", "--narrate", DATA / "no-host.log").stdout


@pytest.mark.slow
def test_lint_survives_a_bad_ring_number_and_a_token_that_never_rests() -> None:
    assert run_totemviz("lint", DATA / "ringnumber.conf").returncode in (0, 2)
    assert "would take too long" in " ".join(run_totemviz("lint", DATA / "seqno.conf").stdout.split())


def test_lesson_that_would_run_for_a_year_is_rejected(tmp_path: Path) -> None:
    text = re.sub(r"(?m)^start = .*\n", "", (LESSONS / "watchdog.toml").read_text(encoding="utf-8"))
    (tmp_path / "late.toml").write_text(f'start = "8000h"\n{text}', encoding="utf-8")
    result = run_totemviz("lesson", "--check", tmp_path / "late.toml")
    assert (result.returncode, "takes too long to simulate" in result.stderr) == (2, True)


def test_work_for_one_line_is_bounded() -> None:
    assert len(clean_line("a-" * 30_000)) == MAX_MESSAGE_LENGTH + 1
    # With backtracking, this would try about 10^14 ways to split the line.
    assert compile_pattern("{} {} {} {} {} {} end").fullmatch("a " * 700) is None


def test_jump_in_the_sequence_number_is_not_counted_as_messages() -> None:
    fields = dict.fromkeys(wire.Token.__struct_fields__, 0) | {"ring_id": RingId(1, 5), "rtr": ()}
    incoming = wire.Token(**fields)
    outgoing = wire.Token(**fields | {"seq": 1 << 30})
    assert infer_token_stages(incoming, outgoing, 1, 2)[1].count == 0
