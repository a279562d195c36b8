"""A cache for the results of dials.

Runs are deterministic, so each result depends only on the inputs and the code.
"""

import hashlib
import zlib
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from totemviz.activities.dials.dominoes import DialRun
from totemviz.fileio.atomic import write_atomic
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.fileio.storage_paths import get_cache_dir
from totemviz.version import get_code_digest

BUNDLED_DIR = find_lessons_dir() / "dials" / "results"
"""The results of the bundled dials, in one file per dial. `poe update dials` writes them, and a test checks them."""

MAX_CACHE_BYTES = 5_000_000
"""The size above which the oldest results are deleted. One result takes a few kilobytes."""

_KEY_LENGTH = 32


class RunCache:
    """The results that ship with totemviz, and a directory in the user's cache with one file for each other run.

    A stale, damaged, or read-only cache causes misses rather than errors. The `inputs` of a run must be
    JSON-serializable and must include every value that affects the result.
    """

    def __init__(self) -> None:
        self.directory = get_cache_dir() / "dials"

    def load(self, inputs: object) -> DialRun | None:
        """Return the bundled result for `inputs`, or a result cached by this version of the code, or None."""
        return load_bundled_run(inputs) or _read_run(self._get_path(inputs))

    def store(self, inputs: object, run: DialRun) -> None:
        """Save a result if possible, and delete the oldest results if the cache has become too large."""
        with suppress(OSError):
            self.directory.mkdir(parents=True, exist_ok=True)
            write_atomic(self._get_path(inputs), encode_run(run), private=True)
            self._trim()

    def _get_path(self, inputs: object) -> Path:
        return self.directory / f"{hash_inputs((get_code_digest(), inputs))}.run"

    def _trim(self) -> None:
        stats = {path: path.stat() for path in self.directory.glob("*.run")}
        newest_first = sorted(stats, key=lambda path: stats[path].st_mtime_ns, reverse=True)
        total_bytes = 0
        for path in newest_first:
            total_bytes += stats[path].st_size
            if total_bytes > MAX_CACHE_BYTES:
                path.unlink(missing_ok=True)


def load_bundled_run(inputs: object) -> DialRun | None:
    """Return the result that ships with totemviz, or None if there is none for these inputs."""
    encoded = _read_bundled_runs().get(hash_inputs(inputs))
    return None if encoded is None else _decode_run(encoded)


@cache
def _read_bundled_runs() -> dict[str, bytes]:
    """Return the encoded results of all bundled dials, keyed by the hash of their inputs."""
    runs: dict[str, bytes] = {}
    for path in BUNDLED_DIR.glob("*.runs"):
        with suppress(OSError, msgspec.DecodeError):
            runs |= msgspec.msgpack.decode(path.read_bytes(), type=dict[str, bytes])
    return runs


def hash_inputs(inputs: object) -> str:
    """Return the key under which the result for JSON-serializable inputs is stored."""
    return hashlib.sha256(msgspec.json.encode(inputs)).hexdigest()[:_KEY_LENGTH]


def encode_run(run: DialRun) -> bytes:
    """Serialize and compress a result for storage."""
    return zlib.compress(msgspec.msgpack.encode(run, enc_hook=vars))


def _read_run(path: Path) -> DialRun | None:
    try:
        return _decode_run(path.read_bytes())
    except OSError:
        return None


def _decode_run(encoded: bytes) -> DialRun | None:
    try:
        content = zlib.decompress(encoded)  # This also verifies a checksum.
        return msgspec.msgpack.decode(content, type=DialRun, dec_hook=_restore_series)
    except zlib.error, msgspec.DecodeError:
        return None


def _restore_series(series_type: type, attributes: dict[str, Any]) -> object:
    """Rebuild the series of token waits, which is the only part of a run that msgspec can't decode itself."""
    series: object = object.__new__(series_type)
    vars(series).update(attributes)
    return series
