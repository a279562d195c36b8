"""Tests of the manual as it is built for the website."""

from __future__ import annotations

import re
from html import unescape
from pathlib import Path
from urllib.parse import unquote

from tests.web.browser import BROWSER_TEST
from totemviz.lessons.catalog import load_all_lessons
from totemviz.lessons.tracks import PUZZLE_TRACK

pytestmark = BROWSER_TEST


def test_every_link_in_the_built_manual_works(site: Path) -> None:
    pages = {path: path.read_text(encoding="utf-8") for path in (site / "manual").rglob("*.html")}
    del pages[site / "manual/404.html"]  # Its links are absolute, because it can be served for any path.
    broken, lessons = [], set()
    for path, html in pages.items():
        for url in map(unescape, re.findall(r'(?:href|src|srcset)="([^"]+)"', html)):
            name, _, anchor = url.partition("#")
            target = (path.parent / unquote(name)).resolve() if name else path
            if target == site / "index.html":
                lessons.update(re.findall("^lesson=(.*)", anchor))
            elif "://" not in url and not (target.exists() and (not anchor or f'id="{anchor}"' in pages[target])):
                broken.append(f"{path.relative_to(site)}: {url}")
    assert broken == []
    assert lessons == {*load_all_lessons(), *PUZZLE_TRACK.lessons}
