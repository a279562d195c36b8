"""What is fuzzed: one entry of ``KINDS`` says where good samples come from, and what is done with a damaged one."""

from __future__ import annotations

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

from totemviz.units import Duration, Offset

TESTS = Path(__file__).parents[1]
FRAMES = 120
"""So many frames of a capture are enough to find what breaks, and fast."""


class Kind(NamedTuple):
    """One kind of input: ``samples`` are good ones; ``arguments`` are the command's, once the input is in a file.

    ``made`` makes one from nothing by its form; ``text`` tells the mutations that it has lines and words.
    """

    samples: Callable[[], Sequence[bytes]]
    arguments: Callable[[Path, bytes], list[str]]
    text: bool = False
    made: Callable[[Random], bytes] | None = None


# ------------------------------------------------------------------------------------------------------------ captures


@lru_cache
def captures() -> list[bytes]:
    """The first frames of recordings of real clusters."""
    found = []
    for path in sorted((TESTS / "replay" / "data").glob("*.pcap.gz"))[:5]:
        data, at = gzip.decompress(path.read_bytes()), 24
        order = "<" if data[:1] in b"\xd4\x4d" else ">"
        for _ in range(FRAMES):
            at += 16 + (struct.unpack_from(f"{order}I", data, at + 8)[0] if at + 16 <= len(data) else 0)
        found.append(data[:at])
    return found


@lru_cache
def captures_ng() -> list[bytes]:
    """The same as pcapng."""
    from totemviz.export.pcapng import write_capture
    from totemviz.fileio.streams import Source
    from totemviz.replay.capture.decrypted_export import plain_packets

    path, found = Path(f"sample-{os.getpid()}.pcapng"), []
    for data in captures():
        write_capture(path, plain_packets([Source("", "sample", 0, data)], None))
        found.append(path.read_bytes())
    path.unlink()
    return found


# ----------------------------------------------------------------------------------------------------------- scenarios

ODD = (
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

FITTING = {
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
"""Words that mean something in a key of this name."""


@lru_cache
def scenarios() -> list[bytes]:
    """Those of the test suite."""
    return [path.read_bytes() for path in sorted((TESTS / "sim" / "scenarios").glob("*.toml"))]


def made_scenario(chance: Random) -> bytes:
    """A scenario with keys that exist, and values that mostly fit them."""
    from totemviz.sim.interventions import AnyIntervention
    from totemviz.sim.scenario import Scenario

    lines = [f"seed = {chance.randrange(9)}"]
    types = get_type_hints(Scenario)
    for name in chance.sample(["cluster", "start", "ha", "network", "quirks"], 2):
        lines += [f"[{name}]", *_fields(types[name], chance)]
    for _ in range(chance.randrange(5)):
        kind = chance.choice(get_args(AnyIntervention))
        lines += [
            "[[interventions]]",
            f'action = "{kind.__struct_config__.tag}"',
            *_fields(kind, chance, required=True),
        ]
    return "\n".join(lines).encode()


def _fields(form: type, chance: Random, *, required: bool = False) -> Iterator[str]:
    for field in msgspec.structs.fields(form):
        wanted = required and field.required
        if field.name in ("after_event", "after_step") or not (wanted or chance.random() < 0.3):
            continue
        fitting = FITTING.get(field.name)
        value = f'"{chance.choice(fitting)}"' if fitting else _value(get_type_hints(form)[field.name], chance)
        if field.name in ("node", "nodes", "source", "target") and value.isdecimal():
            value = str(chance.randrange(1, 4))
        if chance.random() < 0.03:
            value = chance.choice(ODD)
        yield f"{field.name} = {value}"


def _value(form: Any, chance: Random) -> str:
    if get_origin(form) in (Union, UnionType):
        form = get_args(form)[0]
    if get_origin(form) is tuple:
        return f"[{', '.join(_value(get_args(form)[0], chance) for _ in range(chance.randrange(4)))}]"
    if get_origin(form) is dict or not isinstance(form, type):
        return "{ token = 1000 }"
    if issubclass(form, Duration):
        sign = "-" if issubclass(form, Offset) and chance.random() < 0.5 else ""
        return f'"{sign}{chance.choice([0, 1, 3, 50, 700])}{chance.choice(["ns", "us", "ms", "s"])}"'
    if hasattr(form, "__members__"):
        return f'"{chance.choice(list(form))}"'  # type: ignore[call-overload]
    if issubclass(form, bool):
        return chance.choice(["true", "false"])
    if issubclass(form, int):
        return str(chance.choice([0, 1, 1, 2, 2, 3, 3, 5, 64, 255, 65_536, 2**32]))
    if issubclass(form, float):
        return str(chance.choice([0.0, 0.5, 10.0, 100.0]))
    words = ["", "a", "pmxcfs", "corosync", "host", "nvme", "qemu-server/7.conf", "nodes/pve1", "..", "é" * 9, "full"]
    return f'"{chance.choice(words)}"'


def string(text: bytes) -> bytes:
    """A share string, whatever is in it."""
    packed = zlib.crc32(text).to_bytes(4, "big") + zlib.compress(text)
    return b"totemviz1." + base64.urlsafe_b64encode(packed).rstrip(b"=")


def run_for(given: bytes) -> list[str]:
    """How a scenario is run: mostly its first moments, now and then until something was done in it.

    A token that never rests gives a million lines in that time: whoever asks for them may wait.
    """
    is_long = zlib.crc32(given) % 8 == 0 and b"idle_token_is_held" not in given
    return ["--headless", "--transcript", "--for", "4s" if is_long else "50ms"]


# ---------------------------------------------------------------------------------------------------- runs, databases


@lru_cache
def runs() -> list[bytes]:
    """A short run as ``--out`` saves it, plain and packed."""
    from tests.sim.runs import run
    from totemviz.sim.interventions import Write
    from totemviz.units import SECOND

    path = Path(f"sample-{os.getpid()}.jsonl")
    run(1.5, Write(at=Duration(1.3 * SECOND), node=1)).timeline.save(path)
    data = b"".join(path.read_bytes().splitlines(keepends=True)[:400])
    path.unlink()
    return [data, gzip.compress(data)]


@lru_cache
def databases() -> list[bytes]:
    """The config.db of a small cluster."""
    from totemviz.sim.scenario import Scenario, cluster_conf
    from totemviz.sim.storage.initial_database import seed_database

    return [seed_database(cluster_conf(Scenario()), 1, {})]


def with_database(path: Path, given: bytes) -> list[str]:
    """A scenario beside the config.db that begins with it."""
    scenario = path.with_suffix(".toml")
    scenario.write_text(f'[start]\ndatabase = "{path.name}"\n')
    return ["run", str(scenario), "--headless", "--for", "1100ms"]


def made_database(chance: Random) -> bytes:
    """A config.db whose rows have other values."""
    path = Path(f"made-{os.getpid()}.db")
    path.write_bytes(databases()[0])
    connection = sqlite3.connect(path)
    for _ in range(chance.choice([1, 1, 2, 5])):
        column = chance.choice(["inode", "parent", "version", "writer", "mtime", "type", "name", "data"])
        value = chance.choice(
            [0, 1, 4, 8, -1, 2**62, 2**40, "", "a/b", "..", "\x1b[2J", "pve1", b"", b"\0" * 99, 0.5, None]
        )
        with suppress(sqlite3.Error):
            row = "(SELECT inode FROM tree ORDER BY inode LIMIT 1 OFFSET ?)"
            connection.execute(f"UPDATE tree SET {column} = ? WHERE inode = {row}", (value, chance.randrange(20)))
    connection.commit()
    connection.close()
    data = path.read_bytes()
    path.unlink()
    return data


# ---------------------------------------------------------------------------------------------------------------- logs


@lru_cache
def logs() -> list[bytes]:
    """Small logs of every kind of trouble, and one line in every form."""
    from tests.diagnosis.incident.test_kinds import CASES
    from tests.replay.logs.test_forms import FORMS

    stories = sorted((TESTS / "diagnosis" / "incident" / "stories").glob("*.log"))
    kinds = ["\n".join(lines) for _, _, lines in CASES.values()]
    return [*(path.read_bytes() for path in stories), *(text.encode() for text in (*kinds, *FORMS.values()))]


@lru_cache
def archives() -> list[bytes]:
    """The same logs in a zip, and in a packed tar."""
    packed, tar = BytesIO(), BytesIO()
    with zipfile.ZipFile(packed, "w") as members, tarfile.open(fileobj=tar, mode="w:xz") as others:
        for number, log in enumerate(logs()[:3]):
            members.writestr(f"{number}", log)
            info = tarfile.TarInfo(f"{number}")
            info.size = len(log)
            others.addfile(info, BytesIO(log))
    return [packed.getvalue(), tar.getvalue()]


def log_command(path: Path, given: bytes) -> list[str]:
    """What is asked of a log: an answer in each form, or to be shown."""
    asked = (["explain"], ["explain", "--markdown", "--anonymous"], ["explain", "--json"], ["replay", "--transcript"])
    return [*asked[zlib.crc32(given) % len(asked)], str(path)]


# ------------------------------------------------------------------------------------------------ words, settings, keys

CONDITIONS = (
    b"membership_installed",
    b'log("failed")',
    b"node(B).state == GATHER",
    b"token.age > 2s and not (node(2).aru < 3)",
    b"fsync(3) > 500ms or count(token_received) >= 3",
)
TOKENS = [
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
KEYS = (
    b"space space n N t T right left w enter escape x enter enter escape",
    b"click:10,5 click:40,20 tab tab m m slash a b enter escape",
    b"s escape b enter v enter escape u U question_mark escape ctrl+p a enter escape",
    b"size:12,4 ctrl+p escape size:80,24 home end g 3 s enter",
    b"paste:9000 g paste:9000 enter escape s paste:300 enter escape l right right enter",
)


def made_condition(chance: Random) -> bytes:
    """Words of the language in any order, or many of one in each other."""
    if chance.random() < 0.05:
        return (chance.choice(["(", "not ", "3 == ", "count("]) * chance.choice([50, 5000])).encode()
    return " ".join(chance.choice(TOKENS) for _ in range(chance.randrange(1, 9))).encode()


@lru_cache
def all_settings() -> list[bytes]:
    """A file with every setting in it."""
    from totemviz.tui.settings import Settings, as_toml

    return [as_toml(Settings()).encode()]


def settings(path: Path, given: bytes) -> list[str]:
    """The file is where the settings are."""
    os.environ["TOTEMVIZ_CONFIG"] = str(path)
    return ["settings"]


KINDS: dict[str, Kind] = {
    "capture": Kind(captures, lambda path, _: ["replay", str(path), "--transcript"]),
    "pcapng": Kind(captures_ng, lambda path, _: ["replay", str(path), "--transcript"]),
    "conf": Kind(
        lambda: [path.read_bytes() for path in sorted((TESTS / "corosync" / "data").rglob("*.conf"))],
        lambda path, _: ["lint", str(path)],
        text=True,
    ),
    "log": Kind(logs, log_command, text=True),
    "post": Kind(
        lambda: [path.read_bytes() for path in sorted((TESTS / "session" / "posts").glob("*.txt"))],
        log_command,
        text=True,
    ),
    "archive": Kind(archives, lambda path, _: [str(path)]),
    "scenario": Kind(scenarios, lambda path, given: ["run", str(path), *run_for(given)], True, made_scenario),
    "string": Kind(
        scenarios, lambda _, given: ["run", string(given).decode(), *run_for(given)], text=True, made=made_scenario
    ),
    "characters": Kind(
        lambda: [string(b"seed = 3")],
        lambda _, given: ["run", f"totemviz1.{given.decode('latin-1')}".replace("\0", ""), *run_for(given)],
    ),
    "run": Kind(runs, lambda path, _: ["replay", str(path), "--transcript"], text=True),
    "database": Kind(databases, with_database, made=made_database),
    "condition": Kind(
        lambda: CONDITIONS,
        lambda _, given: ["run", "--headless", "--for", "150ms", f"--until={given.decode('latin-1')}"],
        text=True,
        made=made_condition,
    ),
    "settings": Kind(all_settings, settings, text=True),
    "keys": Kind(lambda: KEYS, lambda _, given: ["keys", given.decode("latin-1")], text=True),
}
"""Every kind by the name that the command knows."""
