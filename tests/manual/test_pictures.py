"""Tests that the pictures in the README and the manual show the current program."""

import re
from itertools import product

import pytest

from tests.manual.figures.catalog import FIGURES, IMAGES
from tests.manual.pictures import PICTURES, README_PICTURES, SUFFIXES, render_file
from tests.paths import ROOT
from totemviz.web.manual import NARROW_SUFFIX

STATE_DIAGRAM = "membership-states.svg"
"""The only picture that isn't a screen recording. `tests/protocols/totem/test_diagram.py` checks it."""
SAMPLE = {
    ".svg": {"overview", "inspector", "lesson", "recording", "timeline", "disks"},
    NARROW_SUFFIX: {"stall", "what-if-distance", "build", "what-if-switch"},
}
"""The pictures that CI records again, by version. The nightly tier records all pictures."""


def test_every_image_has_a_generator() -> None:
    recorded = {f"{name}{suffix}" for name in (*PICTURES, *FIGURES) for suffix in SUFFIXES}
    assert {path.name for path in IMAGES.iterdir()} == {*recorded, STATE_DIAGRAM}


def test_readme_shows_both_sizes_of_its_pictures() -> None:
    shown = re.findall(r'(?:src|srcset)="([^"]+)"', (ROOT / "README.md").read_text(encoding="utf-8"))
    expected = [IMAGES / f"{name}{suffix}" for name in README_PICTURES for suffix in (NARROW_SUFFIX, ".svg")]
    assert [ROOT / path for path in shown] == expected


def test_images_are_small() -> None:
    assert [path.name for path in IMAGES.iterdir() if path.stat().st_size >= 250_000] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "suffix"),
    [
        pytest.param(name, suffix, marks=[] if name in SAMPLE[suffix] else [pytest.mark.nightly])
        for name, suffix in product(PICTURES, SUFFIXES)
    ],
)
def test_picture_is_current(name: str, suffix: str) -> None:
    is_current = (IMAGES / f"{name}{suffix}").read_text(encoding="utf-8") == render_file(name, suffix)
    assert is_current, "run: poe update-pictures"
