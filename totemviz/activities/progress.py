"""Saved lesson progress, stored as one JSON file per lesson in the state directory.

Each file holds the completed steps, the scenario with its interventions, and the cursor position. Because runs are
deterministic, this restores the same cluster at the same event.

Several instances of the app can be open at once, so each instance rereads the files before it saves, and writes only
the lessons that it changed. An unreadable file is reported, and never overwritten.
"""

from itertools import count
from pathlib import Path

import msgspec

from totemviz.activities.lessons.progress_upgrade import PROGRESS_FORMAT, upgrade_progress
from totemviz.activities.lessons.resuming import ProgressRecord, make_record, resume_run_job
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.schema import Lesson
from totemviz.activities.puzzles.level import Level
from totemviz.errors import UserError
from totemviz.fileio.format_numbers import NewerFormatError, read_format_number
from totemviz.fileio.input_streams import decode_text
from totemviz.fileio.storage_paths import (
    PROGRESS_SUBDIR,
    check_directory_readable,
    get_state_dir,
    list_files,
    write_private_file,
)
from totemviz.jobs import Job, run_job

GLYPH_FINISHED = "✓"
GLYPH_STARTED = "▸"
GLYPH_NOT_STARTED = "·"

_NOT_STARTED = ProgressRecord(completed_steps=0, total_steps=1)


class ProgressStore:
    """The saved progress of all lessons.

    Args:
        directory: The state directory that contains the progress files, or None for the user's default directory.

    Attributes:
        records: The progress by lesson name, with the most recently saved lesson last.
        unreadable: The error for each unreadable file, by lesson name. An error for the directory has the key "".
        resume_notice: A message for the user if the last `resume` had to go back to an earlier step, otherwise "".
        warning: A message for the user if a file couldn't be read or written, otherwise "".
        save_error: A message for the user if the last attempt to save failed, otherwise "".
    """

    def __init__(self, directory: Path | None = None) -> None:
        self._state_dir = directory or get_state_dir()
        self.warning = ""
        self.records: dict[str, ProgressRecord] = {}
        self._unsaved: dict[str, ProgressRecord] = {}
        self._other_lessons: dict[str, set[str]] = {}  # The other lessons whose progress is in a lesson's file.
        self.unreadable: dict[str, UserError] = {}
        self.resume_notice = ""
        self.save_error = ""
        self.reload()

    def get_path(self, name: str) -> Path:
        """Return the path of the progress file for the lesson called `name`."""
        return self._state_dir / PROGRESS_SUBDIR / f"{name}.json"

    def reload(self) -> None:
        """Reread the progress files, to pick up changes from other instances of the app."""
        records: dict[str, ProgressRecord] = {}
        unreadable = {}
        directory = self._state_dir / PROGRESS_SUBDIR
        try:
            check_directory_readable(directory)
        except UserError as error:
            unreadable[""] = error
        paths = {path.stem: path for path in list_files(directory, "*.json")}
        for file_name, path in paths.items():
            try:
                contents = _read_records(path)
            except UserError as error:
                unreadable[file_name] = error
                continue
            self._other_lessons[file_name] = contents.keys() - {file_name}
            for name, record in contents.items():
                other = records.pop(name, None)
                has_own_file = name != file_name and name in paths
                kept = other if other and has_own_file else record  # An inherited record can only add the ✓.
                ever_finished = record.ever_finished or (other or _NOT_STARTED).ever_finished
                records[name] = msgspec.structs.replace(kept, ever_finished=ever_finished)
        if errors := [error for name, error in unreadable.items() if name not in self.unreadable]:
            more = f" Run `totemviz lesson` to see all {len(errors)} warnings." if len(errors) > 1 else ""
            self.warning = f"{errors[0]}{more}"
        self.unreadable = unreadable
        self.records = records | self._unsaved

    @property
    def finished_names(self) -> set[str]:
        """The names of the lessons and challenges that the learner has ever finished."""
        return {name for name, record in self.records.items() if record.ever_finished}

    def save(self, run: LessonRun) -> None:
        """Save the progress of a run if it has changed.

        A write error sets `warning` instead of raising an exception, and the next call retries the write.
        """
        name = run.lesson.name
        previous = self.records.get(name, _NOT_STARTED)
        if make_record(run, previous) != previous:
            self.reload()  # Another instance might have finished the lesson in the meantime.
            previous = self.records.get(name, _NOT_STARTED)
            self._set_record(name, make_record(run, previous))
        self._write_unsaved()

    def get_fewest_moves(self, name: str) -> int:
        """Return the length of the learner's shortest solution of a level, or 0 if the level is unsolved."""
        return self.records.get(name, _NOT_STARTED).fewest_moves

    def save_solution(self, name: str, move_count: int) -> None:
        """Record that the learner has solved a level. A write error sets `warning`, as it does in `save`."""
        self.reload()
        previous_fewest = self.get_fewest_moves(name)
        fewest = min(move_count, previous_fewest) if previous_fewest else move_count
        record = ProgressRecord(completed_steps=1, total_steps=1, ever_finished=True, fewest_moves=fewest)
        self._set_record(name, record)
        self._write_unsaved()

    def _set_record(self, name: str, record: ProgressRecord) -> None:
        self.records[name] = record
        self._unsaved[name] = record

    def _write_unsaved(self) -> None:
        previous_error = self.save_error
        self.save_error = ""
        for name, record in [*self._unsaved.items()]:
            try:
                # First save the other lessons that this file holds, because replacing it would lose their progress.
                for other_name in self._other_lessons.get(name, ()):
                    self._write_record(other_name, self.records[other_name])
                self._write_record(name, record)
                del self._unsaved[name]
            except NewerFormatError as error:
                self.save_error = f"Can't save your progress. {error}"
            except OSError as error:
                self.save_error = (
                    f"Can't save your progress in {self._state_dir / PROGRESS_SUBDIR}: {error.strerror}. "
                    "Check the free space and the permissions."
                )
        if self.save_error not in ("", previous_error):  # Warn only once about the same problem.
            self.warning = self.save_error

    def _write_record(self, name: str, record: ProgressRecord) -> None:
        """Replace a lesson's file, renaming it first if it is damaged. Can raise `NewerFormatError` or `OSError`."""
        path = self.get_path(name)
        if isinstance(error := self.unreadable.get(name), NewerFormatError):
            raise error
        if error is not None and path.exists():
            backups = (path.with_name(f"{path.name}.broken-{number}") for number in count(1))
            backup = path.rename(next(backup for backup in backups if not backup.exists()))
            self.warning = f"{path} couldn't be read, so it was renamed to {backup.name}."
        self.unreadable.pop(name, None)
        document = {"format": PROGRESS_FORMAT, **msgspec.to_builtins(record)}
        write_private_file(path, msgspec.json.format(msgspec.json.encode(document)).decode())

    def get_glyph(self, lesson: Lesson | Level) -> str:
        """Return `✓` if the lesson was ever finished, `▸` if it was started, and `·` otherwise."""
        if lesson.name in self.finished_names:
            return GLYPH_FINISHED
        return GLYPH_STARTED if lesson.name in self.records else GLYPH_NOT_STARTED

    def restart(self, lesson: Lesson) -> None:
        """Make the next `resume` start the lesson from the beginning. A finished lesson keeps its `✓`.

        The change is written to disk by the next `save`. Nothing happens if the lesson has no saved progress.
        """
        if (record := self.records.get(lesson.name)) is not None:
            self._unsaved[lesson.name] = ProgressRecord(
                completed_steps=0,
                total_steps=0,  # The attempt counts as finished, so it isn't resumed.
                ever_finished=record.ever_finished,
                times_finished=record.times_finished,
                revision=lesson.revision,
            )

    def resume(self, lesson: Lesson) -> LessonRun:
        """Open a lesson where the learner left off, as `resume_job` does."""
        return run_job(self.resume_job(lesson))

    def resume_job(self, lesson: Lesson) -> Job[LessonRun]:
        """Return a job that opens a lesson where the learner left off.

        A new or finished lesson starts from the beginning. For a lesson that has changed, see `resume_run_job`.
        """
        self.reload()
        self.resume_notice = ""
        if lesson.name in self.unreadable:
            self.warning = str(self.unreadable[lesson.name])
        record = self.records.get(lesson.name, _NOT_STARTED)
        lesson = lesson.for_attempt(record.times_finished)
        if record.finished:
            return LessonRun.open(lesson)
        run, is_at_same_step = yield from resume_run_job(lesson, record)
        if record.completed_steps > 0 and not is_at_same_step:
            self.resume_notice = "This lesson has changed since you left it, so it continues at an earlier step."
        return run


def _read_records(path: Path) -> dict[str, ProgressRecord]:
    """Return the records in a progress file by lesson name. Raise `UserError` if the file can't be read."""
    try:
        document = msgspec.json.decode(decode_text(path.read_bytes(), "strict"), type=dict)
        documents = upgrade_progress(path.stem, document, read_format_number(document, PROGRESS_FORMAT, path))
        return msgspec.convert(documents, dict[str, ProgressRecord], str_keys=True)
    except FileNotFoundError:  # Another instance of the app has just renamed it.
        return {}
    except OSError as error:
        raise UserError(f"Can't read your progress in {path}: {error.strerror}. Check its permissions.") from None
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        raise UserError(f"Can't read your progress in {path}: the file is damaged. Restore or delete it.") from None
