"""Tests for the list of lessons that `totemviz lesson` prints."""

from tests.commands import run_totemviz
from totemviz.activities.progress import ProgressStore


def test_damaged_progress_file_is_named_and_kept() -> None:
    path = ProgressStore().get_path("token")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("{")
    result = run_totemviz("lesson")
    assert str(path) in result.stdout + result.stderr
    assert path.read_text() == "{"
