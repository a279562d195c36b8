"""The refusal of text that was decoded with the wrong encoding.

Text is UTF-8, unless the file begins with a byte order mark. No other encoding is tried.
"""

import codecs
import re

from totemviz.errors import UserError

_UNDECODED_UTF16 = re.compile(r"(?:[ -~]\0{1,3}){16}")
"""Read as UTF-8, each letter of UTF-16 is followed by a zero byte, and each letter of UTF-32 by three."""
_WIDE_CHARACTERS = re.compile(r"[\u2020-\u7e7e]{24}")
_WORDS = re.compile(rb"(?=.*[a-z]{2})[ -~]+")
"""Read as UTF-16, each two letters of UTF-8 become one wide character."""


def refuse_wrong_encoding(text: str, name: str, start: bytes, first_number: int = 1) -> None:
    """Raise `UserError` if any of a file's decoded text is in another encoding.

    Args:
        text: Some or all of the text.
        name: The name of the file.
        start: The first bytes of the file.
        first_number: The number of the line at which `text` begins.
    """
    if "\0" in text and (match := _UNDECODED_UTF16.search(text)):
        cause = "it seems to be UTF-16 without the matching byte order mark, or UTF-32"
        fix = "Save the whole file as UTF-8."
    elif start.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) and (match := _find_undecoded_utf8(text)):
        cause = "the file begins as UTF-16, but seems to continue as UTF-8"
        fix = "Save each part as a separate file."
    else:
        return
    number = first_number + text.count("\n", 0, match.start())
    raise UserError(f"{name}:{number}: The text can't be read, because {cause}. {fix}")


def _find_undecoded_utf8(text: str) -> re.Match[str] | None:
    runs = _WIDE_CHARACTERS.finditer(text)
    return next((run for run in runs if _WORDS.fullmatch(run[0].encode("utf-16-le"))), None)
