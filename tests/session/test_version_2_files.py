"""Tests that scenarios and lessons from version 2.2 still load, although they use an older name for the rack."""

from __future__ import annotations

from pathlib import Path

from totemviz.lessons.schema import parse_lesson
from totemviz.model.steps.layers import PICTURE_LAYERS, SHOW_NAMES, Picture, resolve_layers
from totemviz.session.pictures import choose_opening_picture
from totemviz.session.serialize import restore_session
from totemviz.sim.scenario import load_scenario

SCENARIO = """
[session]
panel = "cards"
branches = [{ name = "main" }]
"""

LESSON = """
title = "An old lesson"
summary = "For tests"
scenario = { seed = 7 }

[[steps]]
title = "Three nodes"
text = "Each node has a disk."
show = ["cards"]
task = "Press {key:write}."
solution = [{ action = "write", node = 1 }]
check = [{ event = "write_started", node = 1 }]
"""


def test_scenario_opens_with_the_rack(tmp_path: Path) -> None:
    path = tmp_path / "scenario.toml"
    path.write_text(SCENARIO, encoding="utf-8")
    session = restore_session(*load_scenario(path))
    assert choose_opening_picture(session) is Picture.RACK


def test_lesson_shows_the_rack() -> None:
    names = parse_lesson(LESSON, Path("lesson.toml")).get_shown_names(0)
    assert set(names) <= set(SHOW_NAMES)
    assert resolve_layers(names) == PICTURE_LAYERS[Picture.RACK]
