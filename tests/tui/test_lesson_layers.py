"""The names of layers that a lesson can't show."""

import pytest

from totemviz.activities.lessons.loader import parse_lesson
from totemviz.tui.lesson.placeholders import validate_ui_references

SOURCE = """title = "The page cache"
summary = "For tests"

[[steps]]
title = "One"
show = ["cache"]
text = "Look."
task = "Press {key:play}."
goal = "time > 8s"
why = "It ran."
"""


def test_the_page_cache_alone_is_refused_with_its_line_and_the_name_to_use(tmp_path) -> None:
    path = tmp_path / "mine.toml"
    path.write_text(SOURCE)
    with pytest.raises(ValueError, match=r'mine.toml:6: "cache": .* "disk"'):
        validate_ui_references(parse_lesson(SOURCE, path))
    validate_ui_references(parse_lesson(SOURCE.replace('"cache"', '"disk"'), path))
