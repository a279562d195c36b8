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
from totemviz.session.storage_paths import get_cache_dir
from totemviz.version import get_code_digest

MAX_CACHE_BYTES = 5_000_000
"""The size above which the oldest results are deleted. One result takes a few kilobytes."""


class RunCache:
    """A cache directory with one file per run. A damaged or read-only cache causes misses rather than errors.

    The `inputs` of a run must be JSON-serializable and must include every value that affects the result.

    Args:
        root: The directory in which to create the cache. By default, it is the user's cache directory.
    """

    def __init__(self, root: Path | None = None) -> None:
        self.directory = (root or get_cache_dir()) / "dials"

    def load(self, inputs: object) -> DialRun | None:
        """Return the result that this version of the code has stored for `inputs`, or None."""
        try:
            content = zlib.decompress(self._get_path(inputs).read_bytes())  # This also verifies a checksum.
            return msgspec.msgpack.decode(content, type=DialRun, dec_hook=_restore_series)
        except (OSError, zlib.error, msgspec.DecodeError):
            return None

    def store(self, inputs: object, run: DialRun) -> None:
        """Save a result if possible, and delete the oldest results if the cache has become too large."""
        content = zlib.compress(msgspec.msgpack.encode(run, enc_hook=vars))
        with suppress(OSError):
            self.directory.mkdir(parents=True, exist_ok=True)
            write_atomic(self._get_path(inputs), content, private=True)
            self._trim()

    def _get_path(self, inputs: object) -> Path:
        key = hashlib.sha256(msgspec.json.encode((get_code_digest(), inputs))).hexdigest()
        return self.directory / f"{key[:32]}.run"

    def _trim(self) -> None:
        files = {path: path.stat() for path in self.directory.glob("*.run")}
        total_bytes = 0
        for path in sorted(files, key=lambda path: files[path].st_mtime_ns, reverse=True):
            total_bytes += files[path].st_size
            if total_bytes > MAX_CACHE_BYTES:
                path.unlink(missing_ok=True)


def _restore_series(series_type: type, attributes: dict[str, Any]) -> object:
    """Rebuild the series of token waits, which is the only part of a run that msgspec can't decode itself."""
    series: object = object.__new__(series_type)
    vars(series).update(attributes)
    return series
