"""What students handed in still passes.

Each folder in `data/hand-ins` is named after the release that wrote its files, so don't update them.
"""

import shutil
from pathlib import Path

import pytest

from tests.activities.puzzles.solutions import LEVELS, SOLUTIONS
from tests.commands import run_totemviz
from totemviz.activities.puzzles.sharing import decode_solution, split_solution

FILES = Path(__file__).parent / "data" / "hand-ins" / "3.0"
CODES = dict(map(split_solution, (FILES / "levels.txt").read_text(encoding="utf-8").splitlines()))

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("name", CODES)
def test_shared_solution_has_the_same_moves_and_wins(name):
    assert decode_solution(LEVELS[name], CODES[name]) == SOLUTIONS[name]


@pytest.mark.parametrize("name", sorted(path.stem for path in FILES.glob("*.toml")))
def test_answer_solves_its_assignment(name):
    result = run_totemviz("assignment", name, FILES / f"{name}.toml")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("name", ["answer.toml", "saved-answer.toml"])
@pytest.mark.parametrize(("disk", "exit_code"), [("250", 0), ("250 and 300 MB/s", 0), ("250 and 12 MB/s", 1)])
def test_disk_without_a_write_speed_is_not_a_change(tmp_path, name, disk, exit_code):
    """Version 3.0 guessed 300 MB/s, which the teacher might have added to the assignment since."""
    text = (FILES / "own" / "assignment.toml").read_text(encoding="utf-8")
    (path := tmp_path / "assignment.toml").write_text(text.replace('"250"', f'"{disk}"'), encoding="utf-8")
    result = run_totemviz("assignment", path, FILES / "own" / name)
    assert result.returncode == exit_code, result.stdout + result.stderr


@pytest.mark.nightly
def test_four_stages_pass_all_exercises(tmp_path):
    path = shutil.copy(FILES / "my_totem.txt", tmp_path / "my_totem.py")
    result = run_totemviz("build", path, "--headless")
    assert result.returncode == 0, result.stdout + result.stderr
