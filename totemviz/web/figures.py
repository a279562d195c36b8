"""Turns each figure of the manual into the markup for `figures.js`, which lets the reader step through it.

In Markdown, a figure is an animated image followed directly by a numbered list, with one caption for each frame. The
image's metadata contains a saved run for each frame. A share string is a saved run that is encoded for a URL. Without
JavaScript, the reader sees the image and the list.
"""

import re
from html import escape
from pathlib import Path
from xml.etree import ElementTree

from markdown_it import MarkdownIt

from totemviz.session.storage.share_strings import SHARE_URL_FRAGMENT, encode_share_string
from totemviz.sim.scenario_files import parse_scenario

FIGURE = re.compile(r"(?m)^!\[(?P<title>.*)\]\((?P<stem>.+)\.svg\)\n\n(?P<captions>1\. .*\n(?:.+\n)*)")
_LIST_MARKER = re.compile(r"(?m)^\d+\. ")
_PICTURE_TIME_S = 2
_WORDS_PER_SECOND = 4


def measure_reading_time_s(caption: str) -> float:
    """Return how long to show a step, so that the reader can finish its caption and look at its picture."""
    return round(_PICTURE_TIME_S + len(caption.split()) / _WORDS_PER_SECOND, 1)


def list_share_strings(image: Path) -> list[str]:
    """Return the share string of the saved run of each step in a figure's image."""
    runs = ElementTree.parse(image).iterfind("{*}metadata")
    return [encode_share_string(parse_scenario(run.text or "", image.name)) for run in runs]


def add_figure_players(markdown: str, directory: Path, simulator_url: str) -> str:
    """Return the Markdown of a page in `directory`, with HTML in place of its figures.

    `simulator_url` is the address of the page that opens a shared run, relative to this page.
    """

    def format_size(name: str) -> str:
        image = ElementTree.parse(directory / name).getroot()
        return f'width="{image.get("width")}" height="{image.get("height")}"'

    def replace(figure: re.Match[str]) -> str:
        wide = f"{figure['stem']}.svg"
        narrow = f"{figure['stem']}-narrow.svg"
        title = escape(figure["title"])
        runs = list_share_strings(directory / wide)
        if not runs:  # This is an ordinary image that happens to precede a list.
            return figure.group()
        _, *list_items = _LIST_MARKER.split(figure["captions"])
        captions = (" ".join(item.split()) for item in list_items)
        items = (
            f'<li data-link="{simulator_url}{SHARE_URL_FRAGMENT}{run}" '
            f'data-seconds="{measure_reading_time_s(caption)}">{MarkdownIt().renderInline(caption)}</li>'
            for caption, run in zip(captions, runs, strict=True)
        )
        return (
            f'<div class="figure" role="group" aria-label="{title}"><div class="figure-picture"><picture>'
            f'<source media="(max-width: 600px)" srcset="{narrow}" {format_size(narrow)}>'
            f'<img src="{wide}" alt="{title}" {format_size(wide)}></picture></div>'
            f'<div class="figure-captions"><ol>{"".join(items)}</ol></div></div>\n'
        )

    return FIGURE.sub(replace, markdown)
