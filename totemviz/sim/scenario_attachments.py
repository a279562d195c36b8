"""Files that a scenario names: they lie beside it or below, and nothing else is ever opened for it.

A scenario may come from a stranger, in an archive with links in it. What it names becomes a part of it.
"""

from __future__ import annotations

import stat
from pathlib import Path

from totemviz.errors import UserError
from totemviz.sanitize import shown


class BesideError(UserError):
    """A file that is not read for a scenario: what is wrong with it, and the mend."""


def read_beside(folder: Path, name: str, bytes_max: int) -> bytes:
    """The content of a file that a scenario in ``folder`` names. Raises BesideError."""
    refused = f"cannot read {shown(name if len(name) <= 80 else f'{name[:40]}…')}: "
    mend = "copy it beside the scenario and name it without a path"
    try:
        path = (folder / name).resolve()
        if not path.is_relative_to(folder.resolve()):
            raise BesideError(f"{refused}it lies outside the scenario's folder; {mend}")
        found = path.stat()
        if not stat.S_ISREG(found.st_mode) or found.st_size > bytes_max:
            raise BesideError(f"{refused}it is no plain file of up to {bytes_max} bytes; name one")
        return path.read_bytes()
    except (OSError, ValueError, RuntimeError) as error:  # links go round, or the name holds a NUL
        if isinstance(error, BesideError):
            raise
        raise BesideError(
            f"{refused}{getattr(error, 'strerror', None) or 'no file can have this name'}; {mend}"
        ) from None
