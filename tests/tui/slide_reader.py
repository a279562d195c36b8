"""Reads the HTML file of the slides without a browser."""

import re
from base64 import b64decode
from html import unescape


def read_headlines(html: str) -> list[str]:
    paragraphs = re.findall(r'<p class="headline">(.*?)</p>', html)
    return [" ".join(unescape(re.sub("</?b>", "", paragraph)).split()) for paragraph in paragraphs]


def read_picture(html: str, chapter_number: int, variant: str = "dark wide") -> str:
    """Return the SVG image with the frames of a chapter."""
    return re.search(rf'(?s)<template data-picture="{chapter_number} {variant}">(.*?)</template>', html)[1]


def read_saved_run(html: str) -> str:
    """Return the embedded TOML file, or ""."""
    match = re.search(r'href="data:application/toml;base64,([^"]*)"', html)
    return b64decode(match[1]).decode() if match else ""
