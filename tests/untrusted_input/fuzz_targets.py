"""The fuzz targets. Each entry of `FUZZ_TARGETS` provides valid samples and the command to run."""

import base64
import gzip
import os
import sqlite3
import struct
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from io import BytesIO
from pathlib import Path
from random import Random
from types import UnionType
from typing import Any, NamedTuple, Union, get_args, get_origin, get_type_hints

import msgspec

from tests.paths import TESTS
from totemviz.units import Duration, SignedDuration

FRAMES_PER_SAMPLE = 120
"""The number of frames taken from each capture, which is enough to find bugs and keeps runs fast."""


class FuzzTarget(NamedTuple):
    """A type of input to fuzz.

    Attributes:
        samples: Returns valid inputs to mutate.
        arguments: Returns the command line, given the path and the content of the input.
        text: Whether the input consists of lines and words.
        generate: Generates an input from the grammar, or is None.
    """

    samples: Callable[[], Sequence[bytes]]
    arguments: Callable[[Path, bytes], list[str]]
    text: bool = False
    generate: Callable[[Random], bytes] | None = None


# Captures


@lru_cache
def load_pcap_samples() -> list[bytes]:
    """Return the first frames of captures from real clusters."""
    samples = []
    for path in sorted((TESTS / "recording" / "data").glob("*.pcap.gz"))[:5]:
        data = gzip.decompress(path.read_bytes())
        offset = 24
        order = "<" if data[:1] in b"\xd4\x4d" else ">"
        for _ in range(FRAMES_PER_SAMPLE):
            offset += 16 + (struct.unpack_from(f"{order}I", data, offset + 8)[0] if offset + 16 <= len(data) else 0)
        samples.append(data[:offset])
    return samples


@lru_cache
def load_pcapng_samples() -> list[bytes]:
    """Return the pcap samples converted to pcapng."""
    from totemviz.fileio.input_streams import InputSource
    from totemviz.recording.packets.decrypted_export import iter_decrypted_packets
    from totemviz.recording.packets.pcapng import write_capture

    path = Path(f"sample-{os.getpid()}.pcapng")
    samples = []
    for data in load_pcap_samples():
        write_capture(path, iter_decrypted_packets([InputSource("", "sample", 0, data)], None))
        samples.append(path.read_bytes())
    path.unlink()
    return samples


# Scenarios

UNUSUAL_VALUES = (
    "nan",
    "-inf",
    "1e400",
    "-1",
    "0",
    "true",
    '""',
    '"\\u0000"',
    '"\\u001b]52;c;eA==\\u0007"',
    "[[]]",
    "{}",
    "9" * 400,
)

PLAUSIBLE_VALUES = {
    "profile": ["nvme", "usb-stick"],
    "process": ["corosync", "pmxcfs"],
    "path": ["qemu-server/7.conf", "nodes/pve2/lxc/8.conf", "priv", "a/b", "..", "", "é", "x" * 300],
    "to": ["qemu-server/8.conf", "nodes", "priv/lock/x"],
    "key": ["token", "totem.token", "quorum.two_node", "nodeip", "x" * 300],
    "fault": ["full", "io_error", "stuck", "slow"],
    "vote": ["ack", "nack", "wait"],
    "model": ["article", "measured"],
    "kind": ["qemu", "lxc"],
    "transport": ["knet", "udpu", "udp"],
}
"""Meaningful values for scenario fields, by field name."""


@lru_cache
def load_scenario_samples() -> list[bytes]:
    """Return the scenario files of the test suite."""
    return [path.read_bytes() for path in sorted((TESTS / "sim" / "scenarios").glob("*.toml"))]


def generate_scenario(rng: Random) -> bytes:
    """Generate a scenario with valid keys and mostly plausible values."""
    from totemviz.sim.interventions import AnyIntervention
    from totemviz.sim.scenario import Scenario

    lines = [f"seed = {rng.randrange(9)}"]
    types = get_type_hints(Scenario)
    for name in rng.sample(["cluster", "start", "ha", "network", "quirks"], 2):
        lines += [f"[{name}]", *_generate_fields(types[name], rng)]
    for _ in range(rng.randrange(5)):
        kind = rng.choice(get_args(AnyIntervention))
        lines += [
            "[[interventions]]",
            f'action = "{kind.__struct_config__.tag}"',
            *_generate_fields(kind, rng, required=True),
        ]
    return "\n".join(lines).encode()


def _generate_fields(annotation: type, rng: Random, *, required: bool = False) -> Iterator[str]:
    for field in msgspec.structs.fields(annotation):
        is_needed = required and field.required
        if field.name in ("after_event", "after_step") or not (is_needed or rng.random() < 0.3):
            continue
        plausible = PLAUSIBLE_VALUES.get(field.name)
        value = (
            f'"{rng.choice(plausible)}"' if plausible else _generate_value(get_type_hints(annotation)[field.name], rng)
        )
        if field.name in ("node", "nodes", "source", "target") and value.isdecimal():
            value = str(rng.randrange(1, 4))
        if rng.random() < 0.03:
            value = rng.choice(UNUSUAL_VALUES)
        yield f"{field.name} = {value}"


def _generate_value(annotation: Any, rng: Random) -> str:
    if get_origin(annotation) in (Union, UnionType):
        annotation = get_args(annotation)[0]
    if get_origin(annotation) is tuple:
        return f"[{', '.join(_generate_value(get_args(annotation)[0], rng) for _ in range(rng.randrange(4)))}]"
    if get_origin(annotation) is dict or not isinstance(annotation, type):
        return "{ token = 1000 }"
    if issubclass(annotation, Duration):
        sign = "-" if issubclass(annotation, SignedDuration) and rng.random() < 0.5 else ""
        return f'"{sign}{rng.choice([0, 1, 3, 50, 700])}{rng.choice(["ns", "us", "ms", "s"])}"'
    if hasattr(annotation, "__members__"):
        return f'"{rng.choice(list(annotation))}"'  # type: ignore[call-overload]
    if issubclass(annotation, bool):
        return rng.choice(["true", "false"])
    if issubclass(annotation, int):
        return str(rng.choice([0, 1, 1, 2, 2, 3, 3, 5, 64, 255, 65_536, 2**32]))
    if issubclass(annotation, float):
        return str(rng.choice([0.0, 0.5, 10.0, 100.0]))
    words = ["", "a", "pmxcfs", "corosync", "host", "nvme", "qemu-server/7.conf", "nodes/pve1", "..", "é" * 9, "full"]
    return f'"{rng.choice(words)}"'


def encode_share_string(text: bytes) -> bytes:
    """Encode arbitrary bytes as a share string with a valid checksum."""
    compressed = zlib.crc32(text).to_bytes(4, "big") + zlib.compress(text)
    return b"totemviz1." + base64.urlsafe_b64encode(compressed).rstrip(b"=")


def choose_run_options(data: bytes) -> list[str]:
    """Return the options for running a scenario: usually for 50 ms, and sometimes for 4 s.

    A scenario whose token is never held always runs briefly, because it legitimately prints a million lines in 4 s.
    """
    is_long = zlib.crc32(data) % 8 == 0 and b"holds_idle_token" not in data
    return ["--transcript", "--for", "4s" if is_long else "50ms"]


# Saved runs and databases


@lru_cache
def load_run_samples() -> list[bytes]:
    """Return a short run as `--out` saves it, both uncompressed and compressed."""
    from tests.sim.runs import run_cluster
    from totemviz.sim.interventions import WriteFile
    from totemviz.units import SECOND

    path = Path(f"sample-{os.getpid()}.jsonl")
    run_cluster(1.5, WriteFile(at=Duration(1.3 * SECOND), node=1)).timeline.save(path)
    data = b"".join(path.read_bytes().splitlines(keepends=True)[:400])
    path.unlink()
    return [data, gzip.compress(data)]


@lru_cache
def load_database_samples() -> list[bytes]:
    """Return the config.db of a small cluster."""
    from totemviz.sim.host.initial_database import create_initial_database
    from totemviz.sim.scenario import Scenario, build_cluster_conf

    return [create_initial_database(build_cluster_conf(Scenario()), 1, {})]


def build_database_command(path: Path, data: bytes) -> list[str]:
    """Write a scenario that starts from the config.db at `path`, and return the command to run it."""
    scenario = path.with_suffix(".toml")
    scenario.write_text(f'[start]\ndatabase = "{path.name}"\n')
    return ["run", str(scenario), "--headless", "--for", "1100ms"]


def generate_database(rng: Random) -> bytes:
    """Generate a config.db with random values in some rows."""
    path = Path(f"made-{os.getpid()}.db")
    path.write_bytes(load_database_samples()[0])
    connection = sqlite3.connect(path)
    for _ in range(rng.choice([1, 1, 2, 5])):
        column = rng.choice(["inode", "parent", "version", "writer", "mtime", "type", "name", "data"])
        value = rng.choice(
            [0, 1, 4, 8, -1, 2**62, 2**40, "", "a/b", "..", "\x1b[2J", "pve1", b"", b"\0" * 99, 0.5, None]
        )
        with suppress(sqlite3.Error):
            row = "(SELECT inode FROM tree ORDER BY inode LIMIT 1 OFFSET ?)"
            connection.execute(f"UPDATE tree SET {column} = ? WHERE inode = {row}", (value, rng.randrange(20)))
    connection.commit()
    connection.close()
    data = path.read_bytes()
    path.unlink()
    return data


# Logs


@lru_cache
def load_log_samples() -> list[bytes]:
    """Return a short log for each kind of incident, and one line in each log format."""
    from tests.recording.logs.formats import FORMATS
    from tests.untrusted_input.short_logs import CASES

    stories = sorted((TESTS / "recording" / "logs" / "data").glob("*.log"))
    kinds = ["\n".join(lines) for _, _, lines in CASES.values()]
    return [*(path.read_bytes() for path in stories), *(text.encode() for text in (*kinds, *FORMATS.values()))]


@lru_cache
def load_archive_samples() -> list[bytes]:
    """Return some log samples in a zip file and in a compressed tar file."""
    compressed = BytesIO()
    tar = BytesIO()
    with zipfile.ZipFile(compressed, "w") as members, tarfile.open(fileobj=tar, mode="w:xz") as others:
        for number, log in enumerate(load_log_samples()[:3]):
            members.writestr(f"{number}", log)
            info = tarfile.TarInfo(f"{number}")
            info.size = len(log)
            others.addfile(info, BytesIO(log))
    return [compressed.getvalue(), tar.getvalue()]


def build_log_command(path: Path, data: bytes) -> list[str]:
    """Return a command that explains a log in one of the output formats, or replays it."""
    commands = (
        ["explain"],
        ["explain", "--markdown"],
        ["explain", "--json"],
        ["export", "--transcript"],
    )
    return [*commands[zlib.crc32(data) % len(commands)], str(path)]


# Conditions, settings, and keys

CONDITIONS = (
    b"membership_installed",
    b'log("failed")',
    b"node(B).state == GATHER",
    b"token.age > 2s and not (node(2).aru < 3)",
    b"fsync(3) > 500ms or count(token_received) >= 3",
)
CONDITION_TOKENS = [
    "(",
    ")",
    "and",
    "or",
    "not",
    "==",
    "!=",
    "<",
    ">",
    "<=",
    ">=",
    ".",
    ",",
    "3",
    "0",
    "-1",
    "5s",
    "2ms",
    "B",
    "node(2)",
    "node(",
    ".state",
    "GATHER",
    "OPERATIONAL",
    "token.age",
    "token",
    "log(",
    '"failed"',
    "count(",
    "fsync(3)",
    "membership_installed",
    "kind",
    "time",
    "event",
    "where",
    "rings",
    "é",
    '"',
    "99999999999999999999",
    "1e999",
]
KEY_SEQUENCES = (
    b"space space n N t T right left w enter escape x enter enter escape",
    b"click:10,5 click:40,20 tab tab m m slash a b enter escape",
    b"s escape b enter v enter escape u U question_mark escape ctrl+p a enter escape",
    b"size:12,4 ctrl+p escape size:80,24 home end g 3 s enter",
    b"paste:9000 g paste:9000 enter escape s paste:300 enter escape l right right enter",
)


def generate_condition(rng: Random) -> bytes:
    """Generate a random sequence of condition tokens, or a deeply nested expression."""
    if rng.random() < 0.05:
        return (rng.choice(["(", "not ", "3 == ", "count("]) * rng.choice([50, 5000])).encode()
    return " ".join(rng.choice(CONDITION_TOKENS) for _ in range(rng.randrange(1, 9))).encode()


@lru_cache
def load_settings_samples() -> list[bytes]:
    """Return a settings file that contains every setting."""
    from totemviz.tui.settings import Settings, format_settings

    return [format_settings(Settings()).encode()]


def build_settings_command(path: Path, data: bytes) -> list[str]:
    """Make `path` the settings file, and return the command that reads it."""
    os.environ["TOTEMVIZ_CONFIG"] = str(path)
    return ["settings"]


FUZZ_TARGETS: dict[str, FuzzTarget] = {
    "capture": FuzzTarget(load_pcap_samples, lambda path, _: ["export", str(path), "--transcript"]),
    "pcapng": FuzzTarget(load_pcapng_samples, lambda path, _: ["export", str(path), "--transcript"]),
    "conf": FuzzTarget(
        lambda: [path.read_bytes() for path in sorted((TESTS / "protocols/corosync/data").rglob("*.conf"))],
        lambda path, _: ["lint", str(path)],
        text=True,
    ),
    "log": FuzzTarget(load_log_samples, build_log_command, text=True),
    "post": FuzzTarget(
        lambda: [path.read_bytes() for path in sorted((TESTS / "explain/cases").glob("*.txt"))],
        build_log_command,
        text=True,
    ),
    "archive": FuzzTarget(load_archive_samples, lambda path, _: [str(path)]),
    "scenario": FuzzTarget(
        load_scenario_samples,
        lambda path, data: ["export", str(path), *choose_run_options(data)],
        True,
        generate_scenario,
    ),
    "string": FuzzTarget(
        load_scenario_samples,
        lambda _, data: ["export", encode_share_string(data).decode(), *choose_run_options(data)],
        text=True,
        generate=generate_scenario,
    ),
    "characters": FuzzTarget(
        lambda: [encode_share_string(b"seed = 3")],
        lambda _, data: ["export", f"totemviz1.{data.decode('latin-1')}".replace("\0", ""), *choose_run_options(data)],
    ),
    "run": FuzzTarget(load_run_samples, lambda path, _: ["export", str(path), "--transcript"], text=True),
    "database": FuzzTarget(load_database_samples, build_database_command, generate=generate_database),
    "condition": FuzzTarget(
        lambda: CONDITIONS,
        lambda _, data: ["run", "--headless", "--for", "150ms", f"--until={data.decode('latin-1')}"],
        text=True,
        generate=generate_condition,
    ),
    "settings": FuzzTarget(load_settings_samples, build_settings_command, text=True),
    "keys": FuzzTarget(lambda: KEY_SEQUENCES, lambda _, data: ["keys", data.decode("latin-1")], text=True),
}
"""The fuzz targets, by the name that `--kind` accepts."""
