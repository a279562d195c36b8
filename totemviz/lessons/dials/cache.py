"""A cache of dial results. Runs are deterministic, so each result depends only on the inputs and the code."""

from __future__ import annotations

import hashlib
import zlib
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from totemviz.fileio.atomic import write_atomic
from totemviz.lessons.dials.dominoes import DialRun
from totemviz.lessons.lessons_directory import find_lessons_dir
from totemviz.session.storage_paths import get_cache_dir
from totemviz.version import DIGEST_FILE, get_code_digest

BUNDLED_DIR = find_lessons_dir() / "dials" / "results"
"""The results of the bundled dials, and the digest of the code that computed them. `poe update dials` writes them."""

MAX_CACHE_BYTES = 5_000_000
"""The size above which the oldest results are deleted. One result takes a few kilobytes."""


class RunCache:
    """The results that ship with totemviz, and a directory in the user's cache with one file for each other run.

    A stale, damaged, or read-only cache causes misses rather than errors. The `inputs` of a run must be
    JSON-serializable and must include every value that affects the result.
    """

    def __init__(self) -> None:
        self.directory = get_cache_dir() / "dials"

    def load(self, inputs: object) -> DialRun | None:
        """Return the result that this version of the code has computed for `inputs`, or None."""
        return load_bundled_run(inputs) or _read_run(self._get_path(inputs))

    def store(self, inputs: object, run: DialRun) -> None:
        """Save a result if possible, and delete the oldest results if the cache has become too large."""
        with suppress(OSError):
            self.directory.mkdir(parents=True, exist_ok=True)
            write_atomic(self._get_path(inputs), encode_run(run), private=True)
            self._trim()

    def _get_path(self, inputs: object) -> Path:
        return self.directory / get_file_name((get_code_digest(), inputs))

    def _trim(self) -> None:
        files = {path: path.stat() for path in self.directory.glob("*.run")}
        total_bytes = 0
        for path in sorted(files, key=lambda path: files[path].st_mtime_ns, reverse=True):
            total_bytes += files[path].st_size
            if total_bytes > MAX_CACHE_BYTES:
                path.unlink(missing_ok=True)


def load_bundled_run(inputs: object) -> DialRun | None:
    """Return the result that ships with totemviz, or None if there is none or if other code computed it."""
    with suppress(OSError):
        if (BUNDLED_DIR / DIGEST_FILE).read_bytes() == get_code_digest().encode():
            return _read_run(BUNDLED_DIR / get_file_name(inputs))
    return None


def get_file_name(key: object) -> str:
    """Return the name of the file that holds the result for a JSON-serializable key."""
    return f"{hashlib.sha256(msgspec.json.encode(key)).hexdigest()[:32]}.run"


def encode_run(run: DialRun) -> bytes:
    """Return the content of the file that holds a result."""
    return zlib.compress(msgspec.msgpack.encode(run, enc_hook=vars))


def _read_run(path: Path) -> DialRun | None:
    try:
        content = zlib.decompress(path.read_bytes())  # This also verifies a checksum.
        return msgspec.msgpack.decode(content, type=DialRun, dec_hook=_restore_series)
    except (OSError, zlib.error, msgspec.DecodeError):
        return None


def _restore_series(series_type: type, attributes: dict[str, Any]) -> object:
    """Rebuild the series of token waits, which is the only part of a run that msgspec can't decode itself."""
    series: object = object.__new__(series_type)
    vars(series).update(attributes)
    return series
