"""The slides of the programming exercises. A slide is one screen, with a headline, a picture, and code.

A test is drawn as a ring, and the finale is drawn as a rack.
"""

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from typing import NamedTuple

import msgspec

from totemviz.activities.exercises.catalog import EXERCISES, FINALE_TEXTS, STAGES
from totemviz.activities.exercises.reports import Definition, Finale, Frame, Highlight, Mistake, Run
from totemviz.events.events import Event
from totemviz.events.timeline import Timeline
from totemviz.model.steps.layers import resolve_layers
from totemviz.protocols.totem import ordering, token
from totemviz.session.session import Session
from totemviz.views.drawing.palette import Tone
from totemviz.views.listing import Excerpt, Listing, Value, read_function
from totemviz.views.source.functions import Case, Function

_LINES_BEFORE_FAULT = 8
_LINES_AFTER_FAULT = 3
_OUR_STAGES: tuple[tuple[Function, ...], ...] = (
    (ordering.free_messages, token.receive),
    (Case.REQUEST.value, Case.RESEND.value),
    (token.multicast,),
    (Case.ARU_UPDATE.value, token.update_and_pass),
)
"""The built-in functions for each of `STAGES`, starting with the one that is most similar to the learner's."""

FINALE_LAYERS = resolve_layers(["client", "messages", "seq"])
"""The layers of the finale's Cluster view. The stages are omitted, because their labels describe the built-in code."""


class RackPosition(NamedTuple):
    """A point in the finale to draw in the rack. `event_id` is the ID of the last event to include."""

    session: Session
    event_id: int


@dataclass(frozen=True)
class Slide:
    """One step on the screen.

    Attributes:
        code: The learner's code, or None.
        ring: The run and its frame to draw, or None.
        rack: The moment of the finale to draw, or None.
        other_code: The code to show instead of a picture, or None.
        text: The explanation below the picture, or "" to use the exercise's text.
    """

    headline: str
    tone: Tone = Tone.HEAD
    code: Listing | None = None
    ring: tuple[Run, Frame] | None = None
    rack: RackPosition | None = None
    other_code: Listing | None = None
    text: str = ""


@dataclass(frozen=True)
class SourceFile:
    """The version of the learner's file that has been checked."""

    name: str
    source: str = ""
    definitions: tuple[Definition, ...] = ()

    @property
    def checksums(self) -> list[int]:
        """The checksum of each function, for detecting changes to the code."""
        return [definition.checksum for definition in self.definitions]

    def find(self, function: str) -> Definition | None:
        """Return the last definition of a function, or None if the file has none."""
        return next((definition for definition in reversed(self.definitions) if definition.name == function), None)

    def is_started(self, exercise: int) -> bool:
        """Return whether the file has any code for an exercise."""
        task = EXERCISES[exercise]
        definition = self.find(task.function)
        names = definition.names if definition else frozenset()
        return task.attribute in names if task.attribute else bool(names)

    def quote(self, function: str, lines: frozenset[int] = frozenset(), faulty_line: int = 0) -> tuple[Excerpt, ...]:
        """Return excerpts for `function` and for every other function that contains one of `lines`.

        If `faulty_line` is outside these functions, return the lines around it instead.
        """
        line_ranges = []
        for definition in self.definitions:
            has_run = not lines.isdisjoint(range(definition.body_line, definition.last_line + 1))
            if has_run or definition is self.find(function):
                line_ranges.append(range(definition.first_line, definition.last_line + 1))
        if faulty_line and not any(faulty_line in line_range for line_range in line_ranges):
            line_ranges = [range(max(1, faulty_line - _LINES_BEFORE_FAULT), faulty_line + _LINES_AFTER_FAULT + 1)]
        all_lines = self.source.split("\n")
        return tuple(
            Excerpt("\n".join(all_lines[line_range.start - 1 : line_range.stop - 1]), line_range.start)
            for line_range in line_ranges
        )


def create_error_slide(file: SourceFile, mistake: Mistake) -> Slide:
    """Return the slide for an error without a test run to show, such as a syntax error."""
    code = Listing(file.name, file.quote("", faulty_line=mistake.line), faulty_line=mistake.line)
    return Slide(mistake.text, Tone.PROBLEM, code)


def list_goal_slides(file: SourceFile, run: Run) -> list[Slide]:
    """Return slides that show a run of the sample solution next to the function that the learner has to write."""
    exercise = EXERCISES[run.exercise]
    code = Listing("Complete this function", file.quote(exercise.function), values=_list_reference(run))
    opening = Slide(f"Exercise {run.exercise}: {exercise.title}", code=code, ring=(run, run.frames[0]))
    return [opening, *(Slide(f"Goal: {frame.headline}", code=code, ring=(run, frame)) for frame in run.frames[1:])]


def list_run_slides(file: SourceFile, run: Run) -> list[Slide]:
    """Return slides that show a run of the learner's code, with the executed lines marked in each step."""
    *earlier, last = run.frames
    function = last.function or EXERCISES[run.exercise].function
    plain_code = Listing(file.name, file.quote(function), values=_list_reference(run) if run.mistake else ())
    slides = [
        Slide(frame.headline, code=_quote_call(file, frame) or plain_code, ring=(run, frame)) for frame in earlier
    ]
    if run.mistake:
        return [*slides, Slide(last.headline, Tone.PROBLEM, _quote_call(file, last, run.mistake.line), (run, last))]
    return [*slides, Slide(last.headline, Tone.SUCCESS, plain_code, (run, last))]


def _list_reference(run: Run) -> tuple[Value, ...]:
    reference = EXERCISES[run.exercise].reference if run.exercise in EXERCISES else {}
    return tuple(Value(name, description) for name, description in reference.items())


def _quote_call(file: SourceFile, frame: Frame, faulty_line: int = 0) -> Listing | None:
    if not frame.function:
        return None
    lines = frozenset(frame.lines)
    return Listing(
        f"{frame.node} runs your {frame.function}",
        file.quote(frame.function, lines, faulty_line),
        values=tuple(Value(*value) for value in frame.values),
        executed_lines=lines,
        faulty_line=faulty_line,
    )


def list_finale_slides(file: SourceFile, finale: Finale) -> list[Slide]:
    """Return the slides of the finale.

    They show each highlight in the rack, compare each of the learner's stages with the built-in code, and then say
    what to do next.
    """
    timeline = Timeline()
    for event in map(msgspec.json.Decoder(Event).decode, finale.events):
        timeline.append(event.time_ns, event.node, event.cause, event.body)
    session = Session(timeline)
    slides = [_create_highlight_slide(file, session, highlight) for highlight in finale.highlights]
    ending = FINALE_TEXTS.ending
    last = Slide(ending.headline, Tone.SUCCESS, _quote_stages(file), rack=slides[-1].rack, text=ending.text)
    return [*slides, *_iter_comparisons(file), last]


def _create_highlight_slide(file: SourceFile, session: Session, highlight: Highlight) -> Slide:
    caption = FINALE_TEXTS.captions[highlight.name]
    position = RackPosition(session, highlight.event_id)
    frame = highlight.frame
    if frame is None:
        return Slide(caption.headline, code=_quote_stages(file), rack=position, text=caption.text)
    headline = caption.headline or f"Your code on {frame.headline}"
    return Slide(headline, code=_quote_call(file, frame), rack=position, text=caption.text)


def _quote_stages(file: SourceFile) -> Listing:
    return Listing(f"Yours: {file.name}", tuple(chain.from_iterable(map(file.quote, STAGES))))


def _iter_comparisons(file: SourceFile) -> Iterator[Slide]:
    for number, (function, ours) in enumerate(zip(STAGES, _OUR_STAGES, strict=True), 1):
        yield Slide(
            f"Compare your stage {number} with ours, which follows corosync.",
            code=Listing(f"Yours: {file.name}", file.quote(function)),
            other_code=Listing("Ours", tuple(chain.from_iterable(map(_quote_without_docstring, ours)))),
            text=FINALE_TEXTS.additions[function],
        )


def _quote_without_docstring(function: Function) -> tuple[Excerpt, Excerpt]:
    """Return the signature and the body of a built-in Totem function. The docstring is omitted to save space."""
    code, first_line = read_function(function)
    docstring = next(node for node in ast.walk(ast.parse(code)) if isinstance(node, ast.Expr))
    end = docstring.end_lineno or docstring.lineno
    lines = code.split("\n")
    signature = Excerpt("\n".join(lines[: docstring.lineno - 1]), first_line)
    return signature, Excerpt("\n".join(lines[end:]), first_line + end)
