"""Tests that the samples, the figures, and the file formats in the guides match the program."""

import gzip
import re
from pathlib import Path

import dpkt
import msgspec
import pytest

from tests.commands import run_totemviz
from tests.manual.reference import DOCS
from tests.tui.harness import drive, open_sandbox
from totemviz.activities.assignments import Assignment, Requirement
from totemviz.activities.dials.dial import DialFile
from totemviz.activities.lessons.live_tasks import Goal, LiveSetup
from totemviz.activities.lessons.outage_variants import LessonVariant, VariantAnswer
from totemviz.activities.lessons.quiz import Question, QuizChoice
from totemviz.activities.lessons.repairs import Repair
from totemviz.activities.lessons.schema import AnticipatedMistake, LessonFile, LessonStep, TaskCheck
from totemviz.examples.recordings import find_recording
from totemviz.model.steps.layers import SHOW_NAMES

LESSON_TABLES = (LessonFile, LessonStep, TaskCheck, AnticipatedMistake, Question, QuizChoice, LiveSetup)
FORMATS = {
    "write-a-lesson.md": (*LESSON_TABLES, LessonVariant, VariantAnswer),
    "write-a-dial.md": (DialFile,),
    "teaching.md": (Assignment, Requirement),
}


def read_guide(name: str) -> str:
    return (DOCS / "guides" / name).read_text(encoding="utf-8")


def get_sample(name: str) -> str:
    (sample,) = re.findall(r"(?s)```text\n(.*?)```", read_guide(name))
    return sample


@pytest.mark.parametrize("name", FORMATS)
def test_guide_names_every_field_of_its_format(name: str) -> None:
    """A field can be in backticks, or be a key or a table in an example."""
    guide = read_guide(name)
    fields = {field.encode_name for table in FORMATS[name] for field in msgspec.structs.fields(table)}
    assert {field for field in fields if not re.search(rf"`{field}`|\b{field}(?: = |\])", guide)} == set()


def test_lesson_guide_names_every_layer_goal_and_repair() -> None:
    guide = read_guide("write-a-lesson.md")
    assert [name for name in (*SHOW_NAMES, *Goal, *Repair) if f"`{name}`" not in guide] == []


def test_unchanged_answer_gets_the_message_shown(tmp_path: Path) -> None:
    (tmp_path / "answer.toml").write_text(run_totemviz("assignment", "lost-write").stdout, encoding="utf-8")
    assert run_totemviz("assignment", "lost-write", "answer.toml", cwd=tmp_path).stdout == get_sample("teaching.md")


def test_capture_grows_at_the_rate_stated() -> None:
    capture = find_recording("hung-disk").directory / "pve1.pcap.gz"
    with gzip.open(capture) as file:
        times_s = [time_s for time_s, _ in dpkt.pcap.Reader(file)]
        bytes_per_hour = file.tell() / (times_s[-1] - times_s[0]) * 3600
    guide = " ".join(read_guide("capture.md").split())
    assert "-C 20 -W 25" in guide
    daily_gb, hours = 24 * bytes_per_hour / 1e9, 25 * 20e6 / bytes_per_hour
    assert f"{daily_gb:.0f} GB a day, the files cover about {hours:.0f} hours" in guide


@pytest.mark.slow
async def test_rack_looks_as_shown_after_a_write() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await user.press("w")
        for _ in range(9):
            await user.press("right")
        assert [line for line in get_sample("simulator.md").splitlines() if line.strip() not in user.text] == []
