"""What comes from a stranger opens nothing, takes no more than there is, and gets one line."""

from __future__ import annotations

import gzip
import os
import time
from pathlib import Path

import pytest

from totemviz.errors import UserError
from totemviz.fileio import streams
from totemviz.session.serialize import load_share_string
from totemviz.sim.limits import SCENARIO_BYTES_MAX
from totemviz.sim.scenario import (
    load_scenario,
    parse_scenario,
)


def refusal(text: str, folder: Path | None = None) -> str:
    """The line with which a scenario is refused: as a file in a folder, or as a share string."""
    with pytest.raises(UserError) as refused:
        if folder is None:
            load_share_string(packed(text))
        else:
            (folder / "scenario.toml").write_text(text, encoding="utf-8")
            load_scenario(folder / "scenario.toml")
    line = str(refused.value)
    assert "\n" not in line
    assert len(line) < 700
    return line


def packed(text: str) -> str:
    import base64
    import zlib

    data = text.encode()
    body = zlib.crc32(data).to_bytes(4, "big") + zlib.compress(data)
    return "totemviz1." + base64.urlsafe_b64encode(body).decode().rstrip("=")


@pytest.mark.parametrize("key", ["[cluster]\nconf", "[start]\ndatabase"])
def test_a_share_string_opens_no_file(key: str, tmp_path: Path) -> None:
    (tmp_path / "there").write_text("totem {\n}\n")
    for name in (str(tmp_path / "there"), "corosync.conf", "/nonexistent", "/dev/zero"):
        assert "opens none" in refusal(f'{key} = "{name}"')


@pytest.mark.parametrize("key", ["[cluster]\nconf", "[start]\ndatabase"])
def test_a_scenario_file_reads_only_plain_files_of_its_own_folder(key: str, tmp_path: Path) -> None:
    home = tmp_path / "home"
    home.mkdir()
    (tmp_path / "secret").write_text("x")
    (home / "link").symlink_to(tmp_path / "secret")
    (home / "round").symlink_to(home / "round")
    (home / "folder").mkdir()
    os.mkfifo(home / "pipe")
    with (home / "huge").open("wb") as file:
        file.truncate(10**12)
    cases = {
        str(tmp_path / "secret"): "outside",
        "../secret": "outside",
        "link": "outside",
        "/dev/zero": "outside",
        "folder": "no plain file",
        "pipe": "no plain file",
        "huge": "no plain file",
        "round": "cannot read",
        "a\\u0000b": "no file can have this name",
        "a" * 5000: "cannot read",
    }
    for name, words in cases.items():
        assert words in refusal(f'{key} = "{name}"', home), name


@pytest.mark.parametrize(
    "text",
    [
        f"[{'a.' * 500_000}a]",
        "x = " + "[" * 100_000,
        "x = " + "{a=" * 100_000,
        "[[a]]\n" * 1_000_000,
        'title = "' + "x" * SCENARIO_BYTES_MAX + '"',
        "seed = " + "9" * 5000,
        "seed = 0x" + "F" * 100_000,
        f'stop_after = "{"9" * 400}s"',
        'stop_after = "99999h"',
        '[[session.branches]]\nuntil = "99999h"',
        "[cluster]\nnodes = 65",
        "[network]\nloss_percent = nan",
        "[network]\nloss_percent = -1.0",
        "seed = true",
    ],
    ids=lambda text: text[:16].encode("unicode_escape").decode(),
)
def test_what_asks_for_too_much_is_refused_at_once(text: str) -> None:
    begun = time.process_time()
    refusal(text)
    assert time.process_time() - begun < 5


def test_a_line_that_unpacks_without_end_comes_in_parts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streams, "_LINE_MAX", 1000)
    (tmp_path / "run.gz").write_bytes(gzip.compress(b'{"title":"' + b"x" * 10_000))
    assert max(map(len, streams.Source(tmp_path / "run.gz").lines())) == 1000


@pytest.mark.parametrize(
    "asked",
    [
        'action = "write"\nnode = 1\ncount = 1000000000',
        f'action = "write"\nnode = 1\ncount = 10000\ncontent = "{"x" * 64_000}"',
        'action = "write"\nnode = 1\ncount = 0',
        'action = "stall_disk"\nnode = 1\nduration = "99999h"',
    ],
)
def test_interventions_have_limits_in_a_run_and_in_saved_branches(asked: str) -> None:
    field = asked.splitlines()[-1].split()[0]
    for table in ("[[interventions]]", '[[session.branches]]\nname = "b"\n[[session.branches.interventions]]'):
        assert f"{field} " in refusal(f'{table}\nat = "1s"\n{asked}') or "with this one" in refusal(f"{table}\n{asked}")


def test_all_together_have_a_limit_too() -> None:
    one = '[[interventions]]\naction = "write"\nnode = 1\ncount = 9000\n'
    assert parse_scenario(one, "one")
    assert "with this one" in refusal(one * 3)
