"""Loading of lesson files.

Each error is one line that gives the file, the line number, and the fix.
"""

import re
from pathlib import Path
from typing import Any

import msgspec

from totemviz.activities.event_patterns import EventMatcher, LessonFieldError
from totemviz.activities.lessons.field_validator import check_run_times, error_location, validate_steps
from totemviz.activities.lessons.outage_variants import LessonVariant
from totemviz.activities.lessons.schema import Lesson, LessonError, LessonFile, mark_scripted
from totemviz.activities.tracks import PUZZLE_TRACK
from totemviz.errors import UserError, suggest_names
from totemviz.fileio.strict_toml import find_line_number
from totemviz.filetypes.small_text import read_small_text
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf
from totemviz.sim.scenario import Scenario, ScenarioError, resolve_scenario
from totemviz.sim.scenario_limits import parse_bounded_toml


class _VariantsFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    variants: tuple[LessonVariant, ...]


def load_lesson(path: Path) -> Lesson:
    """Read and validate a lesson file. Raise `LessonError` if it is unreadable or invalid."""
    try:
        text = read_small_text(path)
    except UserError as error:
        raise LessonError(str(error)) from None
    except OSError as error:
        raise LessonError(f"Can't read {path}: {error.strerror}.") from None
    return parse_lesson(text, path)


def _get_error_hint(message: str) -> str:
    needs_guide = any(words in message for words in ("unknown field", "Invalid enum value", "Expected `object"))
    return ". The guide “Write a lesson” describes all fields." if needs_guide else ""


def parse_lesson(text: str, path: Path) -> Lesson:
    """Parse and validate the TOML of a lesson. Raise `LessonError` if it is invalid.

    `path` is used in error messages, and to locate the variants file.
    """
    file = parse_bounded_toml(text, path, LessonFile, LessonError, _get_error_hint)
    scenario, conf = _resolve_lesson_scenario(file, text, path)
    variants = _load_variants(path.parent / file.variants_file) if file.variants_file else ()
    fields: dict[str, Any] = msgspec.structs.asdict(file) | {
        "scenario": msgspec.structs.replace(scenario, interventions=mark_scripted(scenario.interventions)),
        "steps": tuple(msgspec.structs.replace(step, meanwhile=mark_scripted(step.meanwhile)) for step in file.steps),
        "answer": " ".join(file.answer.split()),
    }
    lesson = Lesson(**fields, path=path, conf=conf, variants=variants)
    try:
        check_run_times(file)
        if unknown := next((name for name in lesson.levels if name not in PUZZLE_TRACK.lessons), ""):
            advice = suggest_names(PUZZLE_TRACK.lessons, unknown)
            raise LessonFieldError(("levels",), f"unknown level {unknown!r}; {advice}")
        # Questions get their choices from a variant, so validate them with the first variant.
        sample = lesson.for_variant(msgspec.structs.replace(variants[0], asks_fix=True)) if variants else lesson
        validate_steps(sample.steps, conf)
    except LessonFieldError as error:
        raise LessonError(f"{path}:{find_line_number(text, list(error.key_path))}: {error}") from None
    return lesson.for_attempt(0)


def _resolve_lesson_scenario(file: LessonFile, text: str, path: Path) -> tuple[Scenario, CorosyncConf]:
    """Validate the scenario of a lesson, and return it with its corosync configuration."""
    # Strip the table prefix, so that errors get the right line number.
    as_scenario = re.sub(r"(?m)^(\s*\[+\s*)scenario\.", r"\1", text)
    try:
        return resolve_scenario(file.scenario, str(path), as_scenario)
    except (ScenarioError, ConfError) as error:
        raise LessonError(str(error)) from None


def _load_variants(path: Path) -> tuple[LessonVariant, ...]:
    """Load a variants file. Raise `LessonError` if it is invalid.

    The interventions of a variant are validated later, when the variant is selected.
    """
    text = read_small_text(path)
    variants = parse_bounded_toml(text, path, _VariantsFile, LessonError, _get_error_hint).variants
    names = [variant.name for variant in variants]
    try:
        check_run_times(variants, ("variants",))
        for number, variant in enumerate(variants):
            for end_index, end in enumerate(variant.end):
                with error_location("variants", number, "end", end_index):
                    EventMatcher(end)
            if unknown := next((name for name in variant.beside if name not in names), ""):
                message = f"unknown variant {unknown!r}; {suggest_names(names, unknown)}"
                raise LessonFieldError(("variants", str(number), "beside"), message)
    except LessonFieldError as error:
        raise LessonError(f"{path}:{find_line_number(text, list(error.key_path))}: {error}") from None
    return variants
