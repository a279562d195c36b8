"""Renders the HTML pages of the website from the Jinja2 templates in `templates/`."""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit
from xml.etree import ElementTree as ET

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from totemviz.activities.catalog import load_all_lessons, load_all_levels
from totemviz.activities.tracks import COURSE_ORDER, TRACKS
from totemviz.errors import UserError
from totemviz.examples.recordings import find_recording
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.tui.lesson.markup import OBJECT_TONES
from totemviz.views.drawing.theme import DARK, LIGHT, Theme

TEMPLATES = Path(__file__).parent / "templates"

OVERVIEW_PICTURES = ("overview.svg", "overview-narrow.svg")
"""The wide and narrow versions of the animated screenshot on the home page."""

_ENVIRONMENT = Environment(
    loader=FileSystemLoader(TEMPLATES), autoescape=True, undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True
)


class Addresses(NamedTuple):
    """Where the website is published. Use `parse_addresses` to get an instance.

    Attributes:
        site_url: The public URL of the site with a trailing slash, or "" if it is unknown.
        source_url: The URL of the source repository, or "" if it is unknown.
    """

    site_url: str = ""
    source_url: str = ""

    @property
    def root_path(self) -> str:
        """The path of `site_url`, or "/" if it is unknown."""
        return urlsplit(self.site_url).path or "/"


def parse_addresses(site_url: str, source_url: str) -> Addresses:
    """Check the URLs of the site and of its repository. Each can be "" if it is unknown.

    Raises:
        UserError: A URL is invalid.
    """
    for url in filter(None, (site_url, source_url)):
        if not re.fullmatch(r"https?://[\w.:-]+(/[\w.~%+/-]*)?", url):
            raise UserError(f"{url!r} isn't a valid URL. Use a complete URL, such as https://example.org/totemviz/.")
    if site_url:
        site_url = f"{site_url.rstrip('/')}/"
    return Addresses(site_url, source_url)


def render_pages(
    addresses: Addresses, release: str, download_mb: Mapping[str, int], manual_pages: Sequence[str]
) -> dict[str, str]:
    """Return the text of the files in the site's root directory, by name. A sitemap requires the site's URL.

    Args:
        addresses: Where the site and its source are published.
        release: The name of the directory that has the scripts, the styles, and the pictures.
        download_mb: How much the first use of the `simulator` and of the `analyzer` downloads.
        manual_pages: The paths of the manual's pages, relative to the root directory.
    """
    variables = {
        "addresses": addresses,
        "release": release,
        "download_mb": download_mb,
        "manual_pages": manual_pages,
        "tracks": TRACKS.values(),
        "lessons": load_all_lessons(),
        "first_lesson": COURSE_ORDER[0],
        "levels": load_all_levels(),
        "pictures": {name: _read_svg_attributes(name) for name in OVERVIEW_PICTURES},
    }
    names = ["index.html", "analyze.html", "404.html"]
    if addresses.site_url:
        names.append("sitemap.xml")
    return {name: _ENVIRONMENT.get_template(name).render(variables) for name in names}


def render_shared_css() -> str:
    """Return the style sheet that the pages and the manual have in common, with the colors of the program's themes."""
    return _ENVIRONMENT.get_template("shared.css").render(light=_map_css_colors(LIGHT), dark=_map_css_colors(DARK))


def _map_css_colors(theme: Theme) -> dict[str, str]:
    return {
        "background": theme.colors["background"],
        "surface": theme.colors["surface"],
        "border": theme.colors["frame"],
        "text": theme.colors["foreground"],
        "muted": theme.colors["frame-title"],
        "link": theme.colors["data"],
        "accent": theme.colors["token"],
        **{f"tone-{tone}": theme.colors[tone] for tone in OBJECT_TONES.values()},
        "success": theme.colors["success"],
        "error": theme.colors["problem"],
    }


def read_page_assets() -> dict[str, bytes]:
    """Return the files that the pages need besides those in `site/`, by name."""
    logs = sorted(find_recording("hung-disk").directory.glob("*.log"))
    example_log = b"".join(log.read_bytes() for log in logs)
    assets = {"shared.css": render_shared_css().encode(), "example.log": example_log}
    return assets | {name: _read_picture(name) for name in OVERVIEW_PICTURES}


def _read_svg_attributes(name: str) -> dict[str, str]:
    return ET.fromstring(_read_picture(name)).attrib


def _read_picture(name: str) -> bytes:
    return (find_lessons_dir().with_name("assets") / "docs/images" / name).read_bytes()
