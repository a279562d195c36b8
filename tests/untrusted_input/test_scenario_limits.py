"""Tests that untrusted scenarios can't read arbitrary files or exhaust resources."""

import gzip
import os
from pathlib import Path

import pytest

from tests.session.share_strings import encode_share_string
from totemviz.errors import UserError
from totemviz.fileio import input_streams
from totemviz.fileio.strict_toml import MAX_TOML_BYTES
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.sim.scenario_files import load_scenario, parse_scenario


def get_load_error(text: str, directory: Path | None = None) -> str:
    """Return the error message for loading a scenario as a file in `directory`, or as a share string."""
    with pytest.raises(UserError) as raised:
        if directory is None:
            load_scenario_from_share_string(encode_share_string(text))
        else:
            (directory / "scenario.toml").write_text(text, encoding="utf-8")
            load_scenario(directory / "scenario.toml")
    line = str(raised.value)
    assert "\n" not in line
    assert len(line) < 700
    return line


@pytest.mark.parametrize("key", ["[cluster]\nconf", "[start]\ndatabase"])
def test_share_string_cannot_read_files(key: str, tmp_path: Path) -> None:
    (tmp_path / "there").write_text("totem {\n}\n")
    for name in ((tmp_path / "there").as_posix(), "corosync.conf", "/nonexistent", "/dev/zero"):
        assert "can't open the file" in get_load_error(f'{key} = "{name}"')


@pytest.mark.parametrize("key", ["[cluster]\nconf", "[start]\ndatabase"])
@pytest.mark.needs("unix")
def test_scenario_reads_only_regular_files_in_its_directory(key: str, tmp_path: Path) -> None:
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
        "folder": "must be a regular file",
        "pipe": "must be a regular file",
        "huge": "must be a regular file",
        "round": "cannot read",
        "a\\u0000b": "invalid file name",
        "a" * 5000: "cannot read",
    }
    for name, expected in cases.items():
        assert expected in get_load_error(f'{key} = "{name}"', home), name


@pytest.mark.parametrize(
    "text",
    [
        f"[{'a.' * 500_000}a]",
        "x = " + "[" * 100_000,
        "x = " + "{a=" * 100_000,
        "[[a]]\n" * 1_000_000,
        'title = "' + "x" * MAX_TOML_BYTES + '"',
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
def test_oversized_scenario_is_rejected(text: str) -> None:
    get_load_error(text)


def test_overlong_decompressed_line_is_split(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(input_streams, "_MAX_LINE_LENGTH", 1000)
    (tmp_path / "run.gz").write_bytes(gzip.compress(b'{"title":"' + b"x" * 10_000))
    assert max(map(len, input_streams.InputSource(tmp_path / "run.gz").iter_lines())) == 1000


@pytest.mark.parametrize(
    "asked",
    [
        'action = "write"\nnode = 1\ncount = 1000000000',
        f'action = "write"\nnode = 1\ncount = 10000\ncontent = "{"x" * 64_000}"',
        'action = "write"\nnode = 1\ncount = 0',
        'action = "stall_disk"\nnode = 1\nduration = "99999h"',
    ],
)
def test_intervention_limits_also_apply_to_saved_branches(asked: str) -> None:
    field = asked.splitlines()[-1].split()[0]
    for table in ("[[interventions]]", '[[session.branches]]\nname = "b"\n[[session.branches.interventions]]'):
        assert f"{field} " in get_load_error(
            f'{table}\nat = "1s"\n{asked}'
        ) or "the scenario writes more" in get_load_error(f"{table}\n{asked}")


def test_total_of_all_interventions_is_limited() -> None:
    intervention = '[[interventions]]\naction = "write"\nnode = 1\ncount = 9000\n'
    assert parse_scenario(intervention, "one")
    assert "the scenario writes more" in get_load_error(intervention * 3)
