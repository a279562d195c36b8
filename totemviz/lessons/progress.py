"""What is kept of lessons between two sittings: a JSON file for each in ``folders.state_folder``.

Besides the steps done it keeps the run itself, as a scenario with its interventions and the position of the cursor: a
run is deterministic, so that is the same cluster at the same event.

Somebody may have cockpits open in several terminals for days. So each writes only the lesson that it got on with, and
looks what the others did before. A file that cannot be read is set aside, never overwritten.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TypeVar

import msgspec

from totemviz.corosync.conf import ConfError
from totemviz.lessons.quiz import Answer
from totemviz.lessons.runner import LessonRun
from totemviz.lessons.schema import Lesson
from totemviz.session.paths import state_folder, write_whole
from totemviz.sim.scenario import ScenarioError, check, dump_scenario, parse_scenario
from totemviz.trace.events import Event

FOLDER = "lessons"
FORMER_FILE = "lessons.json"
"""All lessons were kept in it by version 0.1.0."""

Form = TypeVar("Form")
DONE, HERE, AHEAD = "✓", "▸", "·"


class Record(msgspec.Struct, frozen=True, omit_defaults=True):
    """One lesson: steps done of ``steps``, the predictions and the events that completed tasks by step, and the run.

    ``begin`` is the event the lesson began at; ``found`` are the events its texts speak of. ``once`` stays true for a
    lesson that was finished and is taken again; ``rounds`` counts how often it was, which draws the next variant.
    """

    done: int
    steps: int
    once: bool = False
    predicted: dict[int, Answer] = {}
    met: dict[int, int] = {}
    found: dict[str, Event] = {}
    begin: int = -1
    scenario: str = ""
    position: int = -1
    rounds: int = 0

    @property
    def finished(self) -> bool:
        return self.done >= self.steps


class Progress:
    """The records by lesson name. ``warning`` is one line if something cannot be read or kept."""

    def __init__(self, folder: Path | None = None) -> None:
        self._state = folder or state_folder()
        self.warning = ""
        self.records: dict[str, Record] = {}
        self._unkept: dict[str, Record] = {}
        self._problem = ""
        self.look()

    def path(self, name: str) -> Path:
        return self._state / FOLDER / f"{name}.json"

    def look(self) -> None:
        """Take in what was done in other terminals; the lesson that was taken last comes last."""
        found = self._read(self._state / FORMER_FILE, dict[str, Record]) or {}
        for path in sorted((self._state / FOLDER).glob("*.json"), key=_written_ns):
            if (record := self._read(path, Record)) is not None:
                found[path.stem] = record
        self.records = found | self._unkept

    def note(self, run: LessonRun) -> None:
        """Keep where a run is, unless it was only looked at. What cannot be kept is tried again with the next note."""
        name = run.lesson.name
        if _record(run, self.records.get(name)) != self.records.get(name):
            self.look()
            known = self.records.get(name)
            self._unkept[name] = self.records[name] = _record(run, known)
        before, self._problem = self._problem, ""
        try:
            for name, record in [*self._unkept.items()]:
                write_whole(self.path(name), msgspec.json.format(msgspec.json.encode(record)).decode())
                del self._unkept[name]
        except OSError as error:
            self._problem = f"What you learn is not kept! {self._state / FOLDER}: {error.strerror}. Make room there."
            if self._problem != before:
                self.warning = self._problem

    def mark(self, lesson: Lesson) -> str:
        """``✓`` for a lesson that was finished once, ``▸`` for one that was begun, else ``·``."""
        record = self.records.get(lesson.name)
        if record is None:
            return AHEAD
        return DONE if record.once else HERE

    def begin_anew(self, lesson: Lesson) -> None:
        """Start a lesson from its beginning next time; one that was finished once stays ticked."""
        if (record := self.records.get(lesson.name)) is not None:
            self._unkept[lesson.name] = Record(0, 0, once=record.once, rounds=record.rounds)

    def resume(self, lesson: Lesson) -> LessonRun:
        """The lesson where it was left; from its beginning if it was never begun, is finished, or has changed since."""
        self.look()
        record = self.records.get(lesson.name)
        lesson = lesson.drawn(record.rounds if record is not None else 0)
        run = None
        if record is not None and not record.finished and record.steps == len(lesson.steps):
            run = _resumed(lesson, record)
        return run if run is not None else LessonRun.open(lesson)

    def _read(self, path: Path, form: type[Form]) -> Form | None:
        """What a file holds; one that cannot be read is set aside."""
        try:
            return msgspec.json.decode(path.read_bytes(), type=form)
        except FileNotFoundError:
            return None
        except (OSError, msgspec.MsgspecError) as error:
            what = error.strerror if isinstance(error, OSError) else f"not a progress file ({error})"
            self.warning = f"{path}: {what}"
        number = 1
        while (aside := path.with_name(f"{path.name}.broken-{number}")).exists():
            number += 1
        with suppress(OSError):
            path.rename(aside)
            self.warning += f"; it is now {aside.name}, what it was about starts afresh"
        return None


def _written_ns(path: Path) -> int:
    with suppress(OSError):  # removed by now
        return path.stat().st_mtime_ns
    return 0


def _record(run: LessonRun, before: Record | None) -> Record:
    """Where a run is; ``before`` is what was known of its lesson."""
    scenario, position = run.kept()
    return Record(
        run.index,
        len(run.lesson.steps),
        run.finished or (before is not None and before.once),
        dict(run.predicted),
        dict(run.met),
        dict(run.found),
        run.begin,
        dump_scenario(scenario) if scenario is not None else "",
        position,
        rounds=(before.rounds if before is not None else 0) + (run.finished and not (before and before.finished)),
    )


def _resumed(lesson: Lesson, record: Record) -> LessonRun | None:
    """None if the run cannot be made again, or its answers do not fit the lesson."""
    for index, step in enumerate(lesson.steps[: record.done + 1]):
        taken = record.predicted.get(index)
        if step.predict is None or (taken is None and index == record.done):
            continue
        if taken is None or not step.predict.fits(taken):
            return None
    try:
        scenario = parse_scenario(record.scenario, lesson.name)
        check(scenario, lesson.conf, lesson.name)
    except (ScenarioError, ConfError):
        return None
    where = (record.done, record.predicted, record.met, record.found, record.begin)
    return LessonRun.again(lesson, scenario, record.position, *where)
