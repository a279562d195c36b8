"""Builds share strings from any text, including text that totemviz wouldn't write."""

import base64
import zlib


def encode_share_string(text: str) -> str:
    data = text.encode()
    body = zlib.crc32(data).to_bytes(4, "big") + zlib.compress(data)
    return "totemviz1." + base64.urlsafe_b64encode(body).decode().rstrip("=")
