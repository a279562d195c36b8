"""Damaged and made-up inputs for the program, by the thousand: ``python -m tests.untrusted_input.fuzz --count 500``.

Every input is tried in a worker process with limits. It must end in a result or in one clear line: no traceback, no
more than 10 s of computing and 1 GB of memory, no raw control character in what is printed. What fails is kept in a
folder, to be tried again with ``--replay FILE``.
"""

from __future__ import annotations

import argparse
import asyncio
import io
import multiprocessing
import os
import re
import resource
import signal
import sys
import tempfile
import time
import traceback
from collections import Counter
from contextlib import redirect_stderr, redirect_stdout, suppress
from multiprocessing.connection import Connection
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

from tests.untrusted_input.kinds import KINDS, Kind

SECONDS, HANGS_S = 10, 90
"""Computing time of one input; and so long it may take on a busy machine, before the worker is taken for dead."""
MEMORY = 1 << 30
INPUTS_PER_WORKER = 2000
RAW = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
EXIT_CODES = (0, 1, 2)

WORDS = (
    b"0",
    b"-1",
    b"4294967296",
    b"9" * 40,
    b"nan",
    b'"',
    b"'",
    b"{",
    b"}",
    b"[",
    b"\n",
    b"\0",
    b"\x1b[2J",
    b"..",
    b"=",
)
NUMBERS = (b"\0\0\0\0", b"\xff\xff\xff\xff", b"\x7f\xff\xff\xff", b"\x80\0\0\0", b"\x01", b"\xff")


class Failure(NamedTuple):
    """An input that did harm: ``why`` is short and the same for the same fault."""

    number: int
    why: str
    told: str
    given: bytes


class TooLongError(BaseException):
    """An input took more computing time than it may."""


# ------------------------------------------------------------------------------------------------------------- making


def make(kind: Kind, chance: Random) -> bytes:
    """One input: made from nothing by its form, or a good one with a few things wrong."""
    if kind.made is not None and chance.random() < 0.5:
        given = kind.made(chance)
        return given if chance.random() < 0.8 else damaged(given, chance, text=kind.text)
    samples = kind.samples()
    given = damaged(chance.choice(samples), chance, text=kind.text)
    if chance.random() < 0.1:
        other, cut = chance.choice(samples), chance.random()
        given = given[: int(len(given) * cut)] + other[int(len(other) * cut) :]
    return given


def damaged(data: bytes, chance: Random, *, text: bool) -> bytes:
    """The same with one to eight small damages."""
    for _ in range(chance.choice([1, 1, 1, 2, 5])):
        if text and chance.random() < 0.6:
            data = _with_other_lines(data, chance)
            continue
        at = chance.randrange(len(data) + 1)
        end = min(len(data), at + chance.choice([1, 1, 2, 4, 16, 200]))
        way = chance.randrange(6)
        if way == 0:
            data = data[:at] + bytes(chance.randrange(256) for _ in range(end - at)) + data[end:]
        elif way == 1:
            data = data[:at] + data[end:]
        elif way == 2:
            data = data[:end] + data[at:end] * chance.choice([1, 2, 50]) + data[end:]
        elif way == 3:
            data = data[:at] if chance.random() < 0.2 else data
        else:
            new = chance.choice(WORDS if text else NUMBERS)
            data = data[:at] + new + data[at + (0 if text else len(new)) :]
    return data


def _with_other_lines(data: bytes, chance: Random) -> bytes:
    """A line more, less or elsewhere, or another value in one: what is still well formed gets further."""
    lines = data.split(b"\n")
    at, way = chance.randrange(len(lines)), chance.randrange(6)
    if way == 0:
        del lines[at]
    elif way == 1:
        lines.insert(at, chance.choice(lines))
    else:
        values = list(re.finditer(rb"(?<=[:= \"])[\w.-]+", lines[at]))
        if values:
            found = chance.choice(values)
            new = chance.choice([*WORDS, b"1", b"2", b"3", b"100", b"65536", b"5s", b"yes", b"a"])
            lines[at] = lines[at][: found.start()] + new + lines[at][found.end() :]
    return b"\n".join(lines)


# ------------------------------------------------------------------------------------------------------------- trying


def try_out(kind: Kind, given: bytes, folder: Path) -> tuple[str, str]:
    """(why, what was told) if the input does harm, else empty texts."""
    path = folder / "input"
    path.write_bytes(given)
    printed = io.TextIOWrapper(io.BytesIO(), encoding="utf-8", errors="surrogateescape")
    begun = time.process_time()
    signal.signal(signal.SIGPROF, _too_long)
    signal.setitimer(signal.ITIMER_PROF, SECONDS)
    try:
        with redirect_stdout(printed), redirect_stderr(printed):
            _run(kind.arguments(path, given))
    except SystemExit as ended:
        if ended.code not in EXIT_CODES:
            return f"exit code {ended.code}", ""
    except TooLongError:
        return "too long: " + _place(), traceback.format_exc()
    except MemoryError:
        return "too much memory: " + _place(), traceback.format_exc()
    except Exception as error:
        return f"{type(error).__name__}: " + _place(), traceback.format_exc()
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
    printed.flush()
    told = printed.buffer.getvalue().decode("utf-8", "surrogateescape")  # type: ignore[attr-defined]
    if raw := RAW.search(told):
        return f"raw control character {raw[0]!r}", told[max(0, raw.start() - 200) : raw.end() + 200]
    return ("too long", "") if time.process_time() - begun > SECONDS else ("", "")


def _too_long(_signal: int, _frame: object) -> None:
    raise TooLongError


def _place() -> str:
    """The last line of the program's own that the present exception came through."""
    frames = traceback.extract_tb(sys.exc_info()[2])
    own = [frame for frame in frames if f"{os.sep}totemviz{os.sep}" in frame.filename and "tests" not in frame.filename]
    last = (own or list(frames))[-1]
    return f"{Path(last.filename).parent.name}/{Path(last.filename).name}: {last.name}"


def _run(arguments: list[str]) -> None:
    if arguments[0] == "keys":
        asyncio.run(_press(arguments[1]))
        return
    from totemviz.cli import main

    sys.argv = ["totemviz", *arguments]
    main()


async def _press(keys: str) -> None:
    """Keys, clicks at a place, sizes of the window and pasted text, in a cockpit on a cluster that is up."""
    from textual import events

    from totemviz.session.session import Simulation
    from totemviz.sim.scenario import Scenario, cluster_conf
    from totemviz.tui.app import Cockpit

    session = Simulation(Scenario(), cluster_conf(Scenario()))
    session.warm_up()
    app = Cockpit(session)
    async with app.run_test(size=(80, 24)) as pilot:
        for word in keys.split()[:60]:
            what, _, rest = word.partition(":")
            numbers = [min(300, int(number)) for number in re.findall(r"\d{1,6}", rest)] + [1, 1]
            if what == "click":
                with suppress(Exception):  # outside the window: nobody can click there
                    await pilot.click(offset=(numbers[0], numbers[1]))
            elif what == "size":
                await pilot.resize_terminal(max(1, numbers[0]), max(1, numbers[1]))
            elif what == "paste":
                app.post_message(events.Paste("x\x1b[2J\n" * numbers[0]))
            else:
                with suppress(KeyError):
                    await pilot.press(word)
            if not app.is_running:
                return
        await pilot.pause()


# ------------------------------------------------------------------------------------------------------------ workers


def _work(channel: Connection, name: str, seed: int) -> None:
    """Try the inputs whose numbers come in, each in the same folder; the answer to each is why it does harm."""
    folder = Path(tempfile.mkdtemp(prefix="fuzz-"))
    os.chdir(folder)
    os.environ |= {"TOTEMVIZ_STATE_DIR": str(folder / "state"), "TOTEMVIZ_CONFIG": str(folder / "config.toml")}
    kind = KINDS[name]
    kind.samples()
    if sys.platform == "linux":
        pages = int(Path("/proc/self/statm").read_text(encoding="ascii").split()[0])
        most = pages * resource.getpagesize() + MEMORY
        resource.setrlimit(resource.RLIMIT_AS, (most, most))
    with suppress(EOFError):
        while True:
            channel.send(try_out(kind, _input(kind, name, seed, channel.recv()), folder))


def _input(kind: Kind, name: str, seed: int, number: int) -> bytes:
    return make(kind, Random(f"{name}/{seed}/{number}"))


class _Worker:
    def __init__(self, name: str, seed: int) -> None:
        self.channel, other = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("spawn").Process(target=_work, args=(other, name, seed), daemon=True)
        self.process.start()
        other.close()
        self.tried = 0

    def ask(self, number: int) -> tuple[str, str]:
        self.tried += 1
        self.channel.send(number)
        try:
            if self.channel.poll(HANGS_S):
                answer: tuple[str, str] = self.channel.recv()
                return answer
        except EOFError:
            return "the process died", ""
        return "it hangs", ""

    def end(self) -> None:
        self.process.kill()
        self.process.join()
        self.channel.close()


def fuzz(name: str, count: int, seed: int = 0, first: int = 0) -> list[Failure]:
    """Try ``count`` inputs of a kind; those that do harm. The same seed makes the same inputs."""
    failures = []
    worker = _Worker(name, seed)
    for number in range(first, first + count):
        why, told = worker.ask(number)
        if why:
            failures.append(Failure(number, why, told, _input(KINDS[name], name, seed, number)))
        if not worker.process.is_alive() or why == "it hangs" or worker.tried >= INPUTS_PER_WORKER:
            worker.end()
            worker = _Worker(name, seed)
    worker.end()
    return failures


def main() -> int:
    """The command; 1 if anything did harm."""
    parser = argparse.ArgumentParser(prog="python -m tests.untrusted_input.fuzz", description=__doc__.split("\n\n")[0])
    parser.add_argument("--kind", action="append", choices=KINDS, help="only this kind (repeatable)")
    parser.add_argument("--count", type=int, default=100, help="inputs of each kind (100)")
    parser.add_argument("--seed", type=int, default=0, help="another seed makes other inputs")
    parser.add_argument("--keep", type=Path, default=Path("fuzz-failures"), help="where failing inputs are kept")
    parser.add_argument("--replay", type=Path, metavar="FILE", help="try one kept input again, without limits")
    given: Any = parser.parse_args()
    if given.replay is not None:
        kind = KINDS[given.replay.name.split("-")[0]]
        os.environ.setdefault("TOTEMVIZ_STATE_DIR", tempfile.mkdtemp(prefix="fuzz-"))
        _run(kind.arguments(given.replay.resolve(), given.replay.read_bytes()))
        return 0
    harm = 0
    for name in given.kind or KINDS:
        begun = time.monotonic()
        failures = fuzz(name, given.count, given.seed)
        harm += len(failures)
        print(
            f"{name:<12} {given.count} inputs, {len(failures)} did harm, {time.monotonic() - begun:.0f} s", flush=True
        )
        for why, times in Counter(failure.why for failure in failures).most_common():
            first = next(failure for failure in failures if failure.why == why)
            given.keep.mkdir(parents=True, exist_ok=True)
            path = given.keep / f"{name}-{given.seed}-{first.number}"
            path.write_bytes(first.given)
            path.with_suffix(".txt").write_text(f"{why}\n\n{first.told}", encoding="utf-8", errors="backslashreplace")
            print(f"  {times:>6} × {why}   {path}", flush=True)
    return 1 if harm else 0


if __name__ == "__main__":
    sys.exit(main())
