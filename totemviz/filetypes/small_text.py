"""Size-limited reading of hand-written text files, which names a file of the wrong type."""

import errno
import os
from pathlib import Path

from totemviz.errors import UserError
from totemviz.fileio.input_streams import InputSource, decode_text
from totemviz.filetypes.detection import FileType, detect_file_type
from totemviz.filetypes.encodings import refuse_wrong_encoding

MAX_SMALL_FILE_BYTES = 16 * 1024 * 1024
"""The size limit for lessons, corosync.conf, and settings. A device or pipe might never end."""


def read_small_text(
    file: Path | str | InputSource, errors: str = "strict", *, max_bytes: int = MAX_SMALL_FILE_BYTES
) -> str:
    """Read a hand-written text file. For the encodings and `errors`, see `decode_text`.

    Raises:
        UserError: The file isn't text, has another encoding, or is compressed and damaged.
        OSError: The file can't be read, or it is larger than `max_bytes`.
    """
    with InputSource.coerce(file) as source:
        content = source.file.read(max_bytes + 1)
    if len(content) > max_bytes:
        raise OSError(errno.EFBIG, os.strerror(errno.EFBIG), source.name)
    file_type = detect_file_type(content)
    if file_type in (FileType.CAPTURE, FileType.KEY, FileType.ARCHIVE, FileType.UNSUPPORTED):
        raise UserError(file_type.format_mismatch(source.name))
    try:
        text = decode_text(content, errors)
    except UnicodeDecodeError:
        raise UserError(f"{source.name}: The file isn't valid UTF-8. Save it with UTF-8 encoding.") from None
    refuse_wrong_encoding(text, source.name, content)
    return text
