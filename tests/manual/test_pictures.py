"""Tests that the pictures in the README and the manual show the current program."""

import re

import pytest

from tests.manual.figures.catalog import FIGURES, IMAGES
from tests.manual.pictures import PICTURES, README_PICTURES, render_files
from tests.paths import ROOT
from totemviz.web.manual import NARROW_SUFFIX

STATE_DIAGRAM = "membership-states.svg"
"""The only picture that isn't a screen recording. `tests/protocols/totem/test_diagram.py` checks it."""


def test_every_image_has_a_generator() -> None:
    recorded = {f"{name}{suffix}" for name in (*PICTURES, *FIGURES) for suffix in (".svg", NARROW_SUFFIX)}
    assert {path.name for path in IMAGES.iterdir()} == {*recorded, STATE_DIAGRAM}


def test_readme_shows_both_sizes_of_its_pictures() -> None:
    shown = re.findall(r'(?:src|srcset)="([^"]+)"', (ROOT / "README.md").read_text(encoding="utf-8"))
    expected = [IMAGES / f"{name}{suffix}" for name in README_PICTURES for suffix in (NARROW_SUFFIX, ".svg")]
    assert [ROOT / path for path in shown] == expected


def test_images_are_small() -> None:
    assert [path.name for path in IMAGES.iterdir() if path.stat().st_size >= 250_000] == []


@pytest.mark.slow
@pytest.mark.parametrize("name", PICTURES)
def test_picture_is_current(name: str) -> None:
    stale = [path.name for path, svg in render_files(name).items() if path.read_text(encoding="utf-8") != svg]
    assert stale == [], f"run: python -m tests.manual.pictures {name}"
