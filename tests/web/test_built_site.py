"""Tests of the static pages of the built website, including the manual."""

import re
import struct
from html import unescape
from pathlib import Path
from urllib.parse import unquote, urldefrag, urljoin

import pytest

from tests.tiers import IS_NIGHTLY
from tests.web.browser import ADDRESSES, BROWSER_TEST, open_site
from totemviz.activities.catalog import load_all_lessons
from totemviz.activities.tracks import PUZZLE_TRACK
from totemviz.web.build import RELEASE_GLOB
from totemviz.web.previews import PREVIEW_PREFIX

pytestmark = BROWSER_TEST

ROOT = ADDRESSES.site_url


@pytest.fixture(scope="module")
def pages(site: Path) -> dict[str, str]:
    """Return the HTML of every page, by its public URL."""
    urls = {path: ROOT + path.relative_to(site).as_posix() for path in site.rglob("*.html")}
    return {
        ROOT if path == site / "index.html" else url: path.read_text(encoding="utf-8")
        for path, url in urls.items()
        if not path.parent.match(RELEASE_GLOB) and path != site / "talk.html"  # test_slides.py checks the slides.
    }


def list_links(url: str, html: str) -> list[str]:
    """Return the absolute URLs that a page refers to."""
    links = (urljoin(url, unescape(link)) for link in re.findall(r'(?:href|src|srcset)="([^"]+)"', html))
    return [link.replace(f"{ROOT}index.html", ROOT) for link in links]


def test_every_link_works(site: Path, pages: dict[str, str]) -> None:
    broken = []
    for url, html in pages.items():
        for target, anchor in map(urldefrag, list_links(url, html)):
            if target == ROOT and re.match("play$|simulator$|run$|stall$|lesson=|dial=|run=|recording=", anchor):
                continue
            if not target.startswith(urljoin(ROOT, "/")):
                continue
            exists = target.startswith(ROOT) and (site / unquote(target.removeprefix(ROOT))).exists()
            if not exists or (anchor and f'id="{anchor}"' not in pages[target]):
                broken.append(f"{url}: {target}#{anchor}")
    assert broken == []


def test_manual_links_to_every_lesson_and_to_the_analyzer(pages: dict[str, str]) -> None:
    links = [link for url, html in pages.items() if "/manual/" in url for link in list_links(url, html)]
    lessons = {link.removeprefix(f"{ROOT}#lesson=") for link in links if link.startswith(f"{ROOT}#lesson=")}
    assert lessons == {*load_all_lessons(), *PUZZLE_TRACK.lessons}
    guide = f"{ROOT}manual/guides/node-reboot.html"
    assert f"{ROOT}analyze.html" in list_links(guide, pages[guide].partition("<article")[2])


def test_every_page_has_the_same_header(pages: dict[str, str]) -> None:
    expected = [ROOT, f"{ROOT}#simulator", f"{ROOT}manual/index.html", f"{ROOT}analyze.html", ADDRESSES.source_url]
    for url, html in pages.items():
        (header,) = re.findall("<header.*?</header>", html, re.DOTALL)
        assert [link for link in list_links(url, header) if not link.endswith((".svg", ".js"))] == expected, url


def test_every_page_is_in_the_sitemap_and_has_a_link_preview(site: Path, pages: dict[str, str]) -> None:
    urls = re.findall("<loc>(.*?)</loc>", (site / "sitemap.xml").read_text(encoding="utf-8"))
    assert sorted(urls) == sorted({*pages} - {f"{ROOT}404.html"})
    for url in urls:
        assert f'<link rel="canonical" href="{url}">' in pages[url]
        assert f'<meta property="og:image" content="{ROOT}link-preview.png">' in pages[url]
    assert struct.unpack_from(">x3s12xII", (site / "link-preview.png").read_bytes()) == (b"PNG", 1200, 630)


def test_every_lesson_on_the_home_page_has_a_preview(site: Path, pages: dict[str, str]) -> None:
    previews = {path.stem.removeprefix(PREVIEW_PREFIX) for path in site.glob(f"{RELEASE_GLOB}/{PREVIEW_PREFIX}*")}
    assert previews == {*re.findall('"#lesson=(.*?)"', pages[ROOT])}


def test_build_tools_are_not_published(site: Path) -> None:
    assert not [path for path in site.rglob("*") if re.search("axe|resvg", path.name)]


def test_pages_are_accessible_and_fit_a_phone(site: Path) -> None:
    chapters = [path.relative_to(site).as_posix() for path in sorted(site.glob("manual/how-it-works/*.html"))]
    with open_site(site) as user:
        page = user.page
        for path in (".", *(chapters if IS_NIGHTLY else chapters[:1]), "manual/no/such/page.html"):
            response = page.goto(path)
            user.check_accessibility()
            assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), path
        assert response.status == 404
        assert page.evaluate("[...document.images].every(image => image.naturalWidth)")
        page.tap("text=Go to the home page")
        page.wait_for_selector("#start")
        page.set_viewport_size({"width": 1280, "height": 800})  # The manual now has its sidebars.
        page.goto("manual/how-it-works/totem.html")
        user.check_accessibility()
