"""Runs every story."""

from pathlib import Path

import pytest

from tests.stories.runner import check_story

DIRECTORY = Path(__file__).parent
QUICK_PATTERNS = ("protocol/[1-5]-*", "demos/3-dead-node.txt", "recordings/partition.txt")
"""The stories in the quick tier. CI runs all of them."""


def list_stories():
    for path in sorted(DIRECTORY.glob("*/*.txt")):
        is_quick = any(map(path.match, QUICK_PATTERNS))
        yield pytest.param(path, id=f"{path.parent.name}/{path.stem}", marks=[] if is_quick else [pytest.mark.slow])


@pytest.mark.parametrize("path", list(list_stories()))
def test_story(path: Path, update_snapshots: bool) -> None:
    if problems := check_story(path, update=update_snapshots):
        pytest.fail("\n".join(problems), pytrace=False)
