"""Escaping of log text to ASCII, as pmxcfs does it (`cfs-utils.c: utf8_to_ascii`)."""

_CONTROL_END = 0x20
_DELETE = 0x7F
_BMP_END = 0x10000


def escape_to_ascii(text: str, *, quote: bool) -> str:
    """Escape `text` so that it contains only printable ASCII characters.

    Control characters become `#` and three decimal digits, such as `#010`. Other non-ASCII characters become JSON-style
    Unicode escapes, and characters outside the Basic Multilingual Plane are dropped. If `quote` is true, double quotes
    are escaped with a backslash. If the text isn't valid UTF-8, every non-ASCII byte becomes a question mark.
    """
    has_quote_to_escape = quote and '"' in text
    if text.isascii() and text.isprintable() and not has_quote_to_escape:
        return text
    try:
        text.encode()
    except UnicodeEncodeError:
        raw = text.encode(errors="surrogateescape")
        text = "".join(chr(byte) if byte < _DELETE else "?" for byte in raw)
    return "".join(_escape_character(character, quote=quote) for character in text)


def _escape_character(character: str, *, quote: bool) -> str:
    code = ord(character)
    if character == '"' and quote:
        return '\\"'
    if code < _CONTROL_END or code == _DELETE:
        return f"#{code:03d}"
    if code < _DELETE:
        return character
    return f"\\u{code:04x}" if code < _BMP_END else ""
