"""A few inputs of every kind, each time the same ones; the command tries thousands."""

from __future__ import annotations

import sys
from pathlib import Path
from random import Random

import pytest

from tests.untrusted_input import fuzz
from tests.untrusted_input.kinds import KINDS, Kind


@pytest.fixture(autouse=True)
def elsewhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("TOTEMVIZ_CONFIG", str(tmp_path / "config.toml"))
    monkeypatch.setattr(sys, "argv", [])


@pytest.mark.parametrize(("name", "count"), [(name, 1 if name == "keys" else 8) for name in KINDS])
def test_damaged_inputs_do_no_harm(name: str, count: int, tmp_path: Path) -> None:
    for number in range(count):
        given = fuzz.make(KINDS[name], Random(f"{name}/{number}"))
        assert fuzz.try_out(KINDS[name], given, tmp_path) == ("", ""), given


def raises(path: Path, _: bytes) -> list[str]:
    raise KeyError(path)


def never_ends(path: Path, _: bytes) -> list[str]:
    while path:
        pass
    return []


def speaks_raw(_: Path, given: bytes) -> list[str]:
    print("\x1b[2J")
    raise SystemExit(given == b"")


@pytest.mark.parametrize(
    ("arguments", "why"), [(raises, "KeyError"), (never_ends, "too long"), (speaks_raw, "raw control character")]
)
def test_harm_is_noticed(arguments: object, why: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fuzz, "SECONDS", 0.2)
    assert fuzz.try_out(Kind(lambda: [b"x"], arguments), b"x", tmp_path)[0].startswith(why)  # type: ignore[arg-type]
