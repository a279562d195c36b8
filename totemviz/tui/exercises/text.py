"""The text of the "Write your own Totem" screen: the progress line, the headline, the task, and the key hints."""

from collections.abc import Iterator

from textual.content import Content

from totemviz.activities.exercises.catalog import DISCARD, EXERCISES, FINALE, FINALE_TEXTS
from totemviz.activities.exercises.course import HINT_COUNT, Course, Phase
from totemviz.sanitize import escape_controls
from totemviz.tui.commands.table import Keymap
from totemviz.tui.lesson.markup import render_inline_markup
from totemviz.tui.widgets.footer import KeyHint
from totemviz.views.drawing.palette import Tone

_DIM = "$frame-title"
_TONE_STYLES = {Tone.HEAD: "", Tone.PROBLEM: "$error", Tone.SUCCESS: "$success"}
_MIN_WIDTH_FOR_TITLE = 100
_PADDING_WIDTH = 2
_MIN_GAP_WIDTH = 3
_HELP_CAPTIONS = ("hint", "next hint", "solution", "hide")
"""The caption of the hint key at each help level."""


def draw_progress(course: Course, width: int) -> Content:
    """Return the top line, with a mark for each exercise on the left and the state of the check on the right."""
    marks = [Content.styled("Write your own Totem ", "bold $accent")] if width >= _MIN_WIDTH_FOR_TITLE else []
    for number, exercise in EXERCISES.items():
        is_current = number == course.exercise and course.phase is not Phase.WAITING
        label = f"{number} {exercise.title}" if is_current else str(number)
        if number <= course.passed:
            marks.append(Content.styled(f"✓{label}", "$success"))
        elif is_current:
            marks.append(Content.styled(f"▸{label}", "bold"))
        else:
            marks.append(Content.styled(label, _DIM))
    marks.append(Content.styled(FINALE_TEXTS.title, "bold" if course.exercise == FINALE else _DIM))
    left = Content("  ").join(marks)
    status = Content.styled(_describe_check(course), _DIM)
    free_width = width - _PADDING_WIDTH - left.cell_length - status.cell_length
    return left.pad_right(max(_MIN_GAP_WIDTH, free_width)) + status


def _describe_check(course: Course) -> str:
    if course.is_stale:
        return "checking…"
    if not course.progress.is_done:
        return "running more tests…"
    return f"watching {escape_controls(course.path.name)}"


def draw_headline(course: Course) -> Content:
    """Return the current slide's number, followed by its headline."""
    slide = course.slide
    has_steps = len(course.slides) > 1 and not course.shows_solution
    position = f"{course.index + 1}/{len(course.slides)}  " if has_steps else ""
    mark = "✖ " if slide.tone is Tone.PROBLEM else ""
    return Content.assemble(
        (position, _DIM), (mark + escape_controls(slide.headline), f"bold {_TONE_STYLES[slide.tone]}")
    )


def draw_task(course: Course, keymap: Keymap) -> Content:
    """Return the paragraphs below the picture, which say what to do."""
    return Content("\n").join(_iter_paragraphs(course, keymap))


def _iter_paragraphs(course: Course, keymap: Keymap) -> Iterator[Content]:
    edit_prompt = f"Press `{keymap.describe('build.edit')}` to edit"
    match course.phase:
        case Phase.ERROR:
            yield render_inline_markup(f"{edit_prompt} your file. It is checked again when you save it.")
        case Phase.FINALE:
            yield from map(render_inline_markup, course.slide.text.splitlines())
        case Phase.PASSED if not course.is_stale:
            passed = f"Exercise {course.exercise} passed {course.progress.test_count:,} tests"
            yield Content.styled(f"{passed}{'' if course.progress.is_done else ' so far'}.", "bold $success")
            test = "the test that failed before" if course.has_failed_before else "one of them"
            is_last_exercise = course.exercise == DISCARD
            following = "the finale" if is_last_exercise else "the next exercise"
            yield render_inline_markup(f"This is {test}. Press `{keymap.describe('lesson.next')}` for {following}.")
        case Phase.FAILED if course.exercise == FINALE:
            yield render_inline_markup(f"Your code passed the exercises, but failed under pmxcfs. {edit_prompt} it.")
        case Phase.TASK | Phase.FAILED:
            yield render_inline_markup(EXERCISES[course.exercise].task)
            yield _draw_advice(course, keymap, edit_prompt)


def _draw_advice(course: Course, keymap: Keymap, edit_prompt: str) -> Content:
    shows_hint = 0 < course.help_level <= HINT_COUNT  # The level after the last hint shows the solution.
    if shows_hint:
        hint = EXERCISES[course.exercise].hints[course.help_level - 1]
        return Content.styled("Hint: ", "bold $accent") + render_inline_markup(hint)
    step = f"`{keymap.describe('step.next')}`"
    if course.phase is Phase.TASK:
        advice = f"{edit_prompt} your file, or {step} to watch what it should do."
    elif course.report and (note := course.report.describe_unused_code()):
        advice = note
    else:
        advice = f"{edit_prompt} your file, or {step} to step through the failed test."
    return render_inline_markup(advice).stylize_before(_DIM)


def list_key_hints(course: Course, *, is_playing: bool) -> tuple[KeyHint, ...]:
    """Return the keys for the footer, with the most useful ones first."""
    has_steps = len(course.slides) > 1
    is_useful = {
        KeyHint("lesson.next"): course.phase is Phase.PASSED,
        KeyHint("step.next"): has_steps,
        KeyHint("build.edit"): True,
        KeyHint("lesson.hint", _HELP_CAPTIONS[course.help_level]): course.has_hints,
        KeyHint("build.lesson"): True,
        KeyHint("down", "scroll"): course.slide.other_code is not None,
        KeyHint("end", "go to error"): course.phase is Phase.FAILED and not course.is_at_end,
        KeyHint("play", "pause" if is_playing else "play"): has_steps,
        KeyHint("back"): True,
    }
    return tuple(hint for hint, is_shown in is_useful.items() if is_shown)
