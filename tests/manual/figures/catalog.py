"""Finds the scripts of all figures, and the files that each of them determines."""

import re
from collections.abc import Callable
from pathlib import Path

from tests.manual.figures.chapters import disks, fencing, guarantees, index, pmxcfs, quorum, totem
from tests.manual.figures.drawing import NARROW, WIDE
from tests.manual.figures.files import format_captions, render_image
from tests.manual.figures.story import Step, Story
from tests.manual.reference import DOCS

IMAGES = DOCS / "images"
_PREFIX = "tell_"

FIGURES: dict[str, Callable[[Story], None]] = {
    name.removeprefix(_PREFIX).replace("_", "-"): script
    for chapter in (index, totem, pmxcfs, quorum, fencing, disks, guarantees)
    for name, script in vars(chapter).items()
    if name.startswith(_PREFIX)
}
"""The script of each figure by its name. For example, `tell_lost_packet` makes `lost-packet.svg`."""


def record_steps(name: str) -> list[Step]:
    """Run the script of a figure. Raise `AssertionError` if a caption isn't true."""
    story = Story()
    FIGURES[name](story)
    return story.steps


def render_figure_files(name: str, steps: list[Step]) -> dict[Path, str]:
    """Return the text of a figure's two images, and of its chapter with current captions, by path."""
    page = DOCS / "how-it-works" / f"{FIGURES[name].__module__.rpartition('.')[2]}.md"
    text = page.read_text(encoding="utf-8")
    place = re.search(rf"(?m)^!\[(.*)\]\(\.\./images/{name}\.svg\)\n(\n1\. (?:.+\n)+)?", text)
    assert place is not None, f"{page.name} doesn't show {name}.svg"
    start = place.start(2) if place[2] else place.end()
    return {
        IMAGES / f"{name}.svg": render_image(steps, place[1], WIDE),
        IMAGES / f"{name}-narrow.svg": render_image(steps, place[1], NARROW),
        page: f"{text[:start]}\n{format_captions(steps)}{text[place.end() :]}",
    }
