"""Safe reading of the files that a scenario names.

A scenario might come from an untrusted archive that contains symbolic links. Its files are embedded in saved runs, so
they must be inside the scenario's own directory.
"""

import stat
from pathlib import Path

from totemviz.errors import UserError
from totemviz.sanitize import escape_controls

_MAX_NAME_LENGTH = 80
"""A longer file name is shortened in error messages."""


class AttachmentError(UserError):
    """A file that a scenario names can't be read, or isn't allowed."""


def read_attachment(directory: Path, name: str, max_bytes: int) -> bytes:
    """Return the content of the file `name`, which is relative to a scenario's `directory`.

    Raises:
        AttachmentError: The file is outside the directory, isn't a regular file, is larger than `max_bytes`, or can't
            be read.
    """
    short_name = name if len(name) <= _MAX_NAME_LENGTH else f"{name[: _MAX_NAME_LENGTH // 2]}…"
    prefix = f"cannot read {escape_controls(short_name)}: "
    hint = "copy the file to the scenario's directory, and give only its name"
    try:
        path = (directory / name).resolve()
        if not path.is_relative_to(directory.resolve()):
            raise AttachmentError(f"{prefix}it is outside the scenario's directory; {hint}")
        status = path.stat()
        if not stat.S_ISREG(status.st_mode) or status.st_size > max_bytes:
            raise AttachmentError(f"{prefix}it must be a regular file of at most {max_bytes} bytes")
        return path.read_bytes()
    except AttachmentError:  # This is also a `ValueError`, so the next clause would otherwise catch it.
        raise
    except (OSError, ValueError, RuntimeError) as error:  # A symbolic link loops, or the name contains a NUL.
        reason = getattr(error, "strerror", None) or "invalid file name"
        raise AttachmentError(f"{prefix}{reason}; {hint}") from None
