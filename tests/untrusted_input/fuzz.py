"""A fuzzer for all of totemviz's inputs: `python -m tests.untrusted_input.fuzz --count 500`.

Each input runs in a worker process. It must produce a result or a one-line error, without a traceback or raw control
characters, within 10 s of CPU time and 1 GB of memory. Failing inputs are saved, and `--replay FILE` runs one again.
"""

import argparse
import asyncio
import io
import multiprocessing
import os
import re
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

from tests.untrusted_input.fuzz_targets import FUZZ_TARGETS, FuzzTarget

CPU_LIMIT_S = 10
"""The CPU time limit per input."""
HANG_TIMEOUT_S = 90
"""The real time after which a worker is considered hung."""
MEMORY_LIMIT_BYTES = 1 << 30
INPUTS_PER_WORKER = 2000
RAW_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
EXIT_CODES = (0, 1, 2)

TEXT_FRAGMENTS = (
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
BINARY_FRAGMENTS = (b"\0\0\0\0", b"\xff\xff\xff\xff", b"\x7f\xff\xff\xff", b"\x80\0\0\0", b"\x01", b"\xff")


class FuzzFailure(NamedTuple):
    """An input that failed. `reason` is short, and is the same for all inputs that hit the same bug."""

    number: int
    reason: str
    details: str
    data: bytes


class CpuLimitExceededError(BaseException):
    """An input exceeded the CPU time limit."""


# Input generation


def generate_input(target: FuzzTarget, rng: Random) -> bytes:
    """Generate an input, either from the target's grammar or by mutating a valid sample."""
    if target.generate is not None and rng.random() < 0.5:
        data = target.generate(rng)
        return data if rng.random() < 0.8 else mutate(data, rng, text=target.text)
    samples = target.samples()
    data = mutate(rng.choice(samples), rng, text=target.text)
    if rng.random() < 0.1:
        other = rng.choice(samples)
        cut = rng.random()
        data = data[: int(len(data) * cut)] + other[int(len(other) * cut) :]
    return data


def mutate(data: bytes, rng: Random, *, text: bool) -> bytes:
    """Apply one to five small random mutations to `data`."""
    for _ in range(rng.choice([1, 1, 1, 2, 5])):
        if text and rng.random() < 0.6:
            data = _mutate_lines(data, rng)
            continue
        position = rng.randrange(len(data) + 1)
        end = min(len(data), position + rng.choice([1, 1, 2, 4, 16, 200]))
        mutation = rng.randrange(6)
        if mutation == 0:
            data = data[:position] + bytes(rng.randrange(256) for _ in range(end - position)) + data[end:]
        elif mutation == 1:
            data = data[:position] + data[end:]
        elif mutation == 2:
            data = data[:end] + data[position:end] * rng.choice([1, 2, 50]) + data[end:]
        elif mutation == 3:
            data = data[:position] if rng.random() < 0.2 else data
        else:
            new = rng.choice(TEXT_FRAGMENTS if text else BINARY_FRAGMENTS)
            data = data[:position] + new + data[position + (0 if text else len(new)) :]
    return data


def _mutate_lines(data: bytes, rng: Random) -> bytes:
    """Delete or duplicate a line, or replace a value. Well-formed input reaches deeper code."""
    lines = data.split(b"\n")
    position = rng.randrange(len(lines))
    mutation = rng.randrange(6)
    if mutation == 0:
        del lines[position]
    elif mutation == 1:
        lines.insert(position, rng.choice(lines))
    else:
        values = list(re.finditer(rb"(?<=[:= \"])[\w.-]+", lines[position]))
        if values:
            match = rng.choice(values)
            new = rng.choice([*TEXT_FRAGMENTS, b"1", b"2", b"3", b"100", b"65536", b"5s", b"yes", b"a"])
            lines[position] = lines[position][: match.start()] + new + lines[position][match.end() :]
    return b"\n".join(lines)


# Execution


def run_input(target: FuzzTarget, data: bytes, directory: Path) -> tuple[str, str]:
    """Run one input, and return (reason, details) if it fails, or two empty strings if it passes."""
    path = directory / "input"
    path.write_bytes(data)
    printed = io.TextIOWrapper(io.BytesIO(), encoding="utf-8", errors="surrogateescape")
    start_s = time.process_time()
    signal.signal(signal.SIGPROF, _raise_cpu_limit)
    signal.setitimer(signal.ITIMER_PROF, CPU_LIMIT_S)
    try:
        with redirect_stdout(printed), redirect_stderr(printed):
            _run(target.arguments(path, data))
    except SystemExit as exit_request:
        if exit_request.code not in EXIT_CODES:
            return f"exit code {exit_request.code}", ""
    except CpuLimitExceededError:
        return "too long: " + _locate_exception(), traceback.format_exc()
    except MemoryError:
        return "too much memory: " + _locate_exception(), traceback.format_exc()
    except Exception as error:
        return f"{type(error).__name__}: " + _locate_exception(), traceback.format_exc()
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
    printed.flush()
    output = printed.buffer.getvalue().decode("utf-8", "surrogateescape")  # type: ignore[attr-defined]
    if raw := RAW_CONTROL.search(output):
        return f"raw control character {raw[0]!r}", output[max(0, raw.start() - 200) : raw.end() + 200]
    return ("too long", "") if time.process_time() - start_s > CPU_LIMIT_S else ("", "")


def _raise_cpu_limit(_signal: int, _frame: object) -> None:
    raise CpuLimitExceededError


def _locate_exception() -> str:
    """Return the innermost totemviz function in the traceback of the current exception."""
    frames = traceback.extract_tb(sys.exc_info()[2])
    totemviz_frames = [
        frame for frame in frames if f"{os.sep}totemviz{os.sep}" in frame.filename and "tests" not in frame.filename
    ]
    last = (totemviz_frames or list(frames))[-1]
    return f"{Path(last.filename).parent.name}/{Path(last.filename).name}: {last.name}"


def _run(arguments: list[str]) -> None:
    if arguments[0] == "keys":
        asyncio.run(_send_ui_input(arguments[1]))
        return
    from totemviz.cli import main

    sys.argv = ["totemviz", *arguments]
    main()


async def _send_ui_input(keys: str) -> None:
    """Send keys, clicks, resizes, and pastes to an app that shows a running cluster."""
    from textual import events

    from totemviz.session.simulation import Simulation
    from totemviz.sim.scenario import Scenario, build_cluster_conf
    from totemviz.tui.app import TotemvizApp

    session = Simulation(Scenario(), build_cluster_conf(Scenario()))
    session.warm_up()
    app = TotemvizApp(session)
    async with app.run_test(size=(80, 24)) as pilot:
        for word in keys.split()[:60]:
            action, _, rest = word.partition(":")
            numbers = [min(300, int(number)) for number in re.findall(r"\d{1,6}", rest)] + [1, 1]
            if action == "click":
                with suppress(Exception):  # The position can be outside the window.
                    await pilot.click(offset=(numbers[0], numbers[1]))
            elif action == "size":
                await pilot.resize_terminal(max(1, numbers[0]), max(1, numbers[1]))
            elif action == "paste":
                app.post_message(events.Paste("x\x1b[2J\n" * numbers[0]))
            else:
                with suppress(KeyError):
                    await pilot.press(word)
            if not app.is_running:
                return
        await pilot.pause()


# Workers


def _run_worker(channel: Connection, name: str, seed: int) -> None:
    """Receive input numbers from `channel`, run each input, and send back the result."""
    directory = Path(tempfile.mkdtemp(prefix="fuzz-"))
    os.chdir(directory)
    os.environ |= {"TOTEMVIZ_STATE_DIR": str(directory / "state"), "TOTEMVIZ_CONFIG": str(directory / "config.toml")}
    target = FUZZ_TARGETS[name]
    target.samples()
    if sys.platform == "linux":
        import resource

        pages = int(Path("/proc/self/statm").read_text(encoding="ascii").split()[0])
        limit = pages * resource.getpagesize() + MEMORY_LIMIT_BYTES
        resource.setrlimit(resource.RLIMIT_AS, (limit, limit))
    with suppress(EOFError):
        while True:
            channel.send(run_input(target, _generate_numbered_input(target, name, seed, channel.recv()), directory))


def _generate_numbered_input(target: FuzzTarget, name: str, seed: int, number: int) -> bytes:
    return generate_input(target, Random(f"{name}/{seed}/{number}"))


class _Worker:
    def __init__(self, name: str, seed: int) -> None:
        self.channel, other = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("spawn").Process(
            target=_run_worker, args=(other, name, seed), daemon=True
        )
        self.process.start()
        other.close()
        self.tried = 0

    def run(self, number: int) -> tuple[str, str]:
        self.tried += 1
        self.channel.send(number)
        try:
            if self.channel.poll(HANG_TIMEOUT_S):
                answer: tuple[str, str] = self.channel.recv()
                return answer
        except EOFError:
            return "the process died", ""
        return "it hangs", ""

    def stop(self) -> None:
        self.process.kill()
        self.process.join()
        self.channel.close()


def fuzz(name: str, count: int, seed: int = 0, first: int = 0) -> list[FuzzFailure]:
    """Run `count` inputs for the target `name`, and return the failures. A seed determines the inputs."""
    failures = []
    worker = _Worker(name, seed)
    for number in range(first, first + count):
        reason, details = worker.run(number)
        if reason:
            failures.append(
                FuzzFailure(number, reason, details, _generate_numbered_input(FUZZ_TARGETS[name], name, seed, number))
            )
        if not worker.process.is_alive() or reason == "it hangs" or worker.tried >= INPUTS_PER_WORKER:
            worker.stop()
            worker = _Worker(name, seed)
    worker.stop()
    return failures


def main() -> int:
    """Run the fuzzer, and return 1 if any input failed."""
    parser = argparse.ArgumentParser(prog="python -m tests.untrusted_input.fuzz", description=__doc__.split("\n\n")[0])
    parser.add_argument("--kind", action="append", choices=FUZZ_TARGETS, help="only this kind (repeatable)")
    parser.add_argument("--count", type=int, default=100, help="inputs of each kind (100)")
    parser.add_argument("--seed", type=int, default=0, help="another seed makes other inputs")
    parser.add_argument("--keep", type=Path, default=Path("fuzz-failures"), help="where failing inputs are kept")
    parser.add_argument("--replay", type=Path, metavar="FILE", help="try one kept input again, without limits")
    options: Any = parser.parse_args()
    if options.replay is not None:
        target = FUZZ_TARGETS[options.replay.name.split("-")[0]]
        os.environ.setdefault("TOTEMVIZ_STATE_DIR", tempfile.mkdtemp(prefix="fuzz-"))
        _run(target.arguments(options.replay.resolve(), options.replay.read_bytes()))
        return 0
    failure_count = 0
    for name in options.kind or FUZZ_TARGETS:
        start_s = time.monotonic()
        failures = fuzz(name, options.count, options.seed)
        failure_count += len(failures)
        print(
            f"{name:<12} {options.count} inputs, {len(failures)} did harm, {time.monotonic() - start_s:.0f} s",
            flush=True,
        )
        for reason, times in Counter(failure.reason for failure in failures).most_common():
            first = next(failure for failure in failures if failure.reason == reason)
            options.keep.mkdir(parents=True, exist_ok=True)
            path = options.keep / f"{name}-{options.seed}-{first.number}"
            path.write_bytes(first.data)
            path.with_suffix(".txt").write_text(
                f"{reason}\n\n{first.details}", encoding="utf-8", errors="backslashreplace"
            )
            print(f"  {times:>6} × {reason}   {path}", flush=True)
    return 1 if failure_count else 0


if __name__ == "__main__":
    sys.exit(main())
