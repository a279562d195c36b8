"""A short, deterministic run of every fuzz target, and tests of the fuzzer itself."""

import sys
from collections.abc import Callable
from pathlib import Path
from random import Random

import pytest

from tests.untrusted_input import fuzz
from tests.untrusted_input.fuzz_targets import FUZZ_TARGETS, FuzzTarget


@pytest.fixture(autouse=True)
def private_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("TOTEMVIZ_CONFIG", str(tmp_path / "config.toml"))
    monkeypatch.setattr(sys, "argv", [])


@pytest.mark.slow
@pytest.mark.parametrize("name", FUZZ_TARGETS)
def test_mutated_inputs_are_handled_cleanly(name: str, tmp_path: Path, exhaustive: bool) -> None:
    count = 8 if exhaustive else 2
    for number in range(1 if name == "keys" else count):
        data = fuzz.generate_input(FUZZ_TARGETS[name], Random(f"{name}/{number}"))
        assert fuzz.run_input(FUZZ_TARGETS[name], data, tmp_path) == ("", ""), data


def raise_key_error(path: Path, _: bytes) -> list[str]:
    raise KeyError(path)


def loop_forever(path: Path, _: bytes) -> list[str]:
    while path:
        pass
    return []


def print_escape_sequence(_: Path, data: bytes) -> list[str]:
    print("\x1b[2J")
    raise SystemExit(data == b"")


@pytest.mark.parametrize(
    ("arguments", "reason"), [(raise_key_error, "KeyError"), (print_escape_sequence, "raw control character")]
)
def test_fuzzer_detects_failures(arguments: Callable[[Path, bytes], list[str]], reason: str, tmp_path: Path) -> None:
    assert fuzz.run_input(FuzzTarget(lambda: [b"x"], arguments), b"x", tmp_path)[0].startswith(reason)


@pytest.mark.slow
def test_fuzzer_interrupts_endless_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fuzz, "CPU_LIMIT_S", 0.2)
    assert fuzz.run_input(FuzzTarget(lambda: [b"x"], loop_forever), b"x", tmp_path)[0].startswith("too long")
