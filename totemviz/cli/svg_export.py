"""The options of `export` that write SVG images."""

import re
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from totemviz.cli.options import add_options
from totemviz.errors import UserError
from totemviz.fileio.atomic import write_atomic

if TYPE_CHECKING:
    from totemviz.events.timeline import Timeline
    from totemviz.session.runs.comparison_runs import ComparisonRun

VIEWS = ("cluster", "timeline", "sequence", "events", "log", "packet", "source", "files", "node")
DEFAULT_VIEW = "cluster"


class Size(NamedTuple):
    """The size of an image, in terminal cells."""

    columns: int
    rows: int

    def __str__(self) -> str:
        return f"{self.columns}x{self.rows}"


MIN_SIZE = Size(45, 20)
DEFAULT_SIZE = Size(120, 36)
MAX_SIZE = Size(300, 100)


class SvgOptions(NamedTuple):
    """The command-line options that request SVG images. None means not given.

    Attributes:
        timeline: The file for the Timeline view.
        animation: The file for the animation.
        view: The view to animate, which is one of `VIEWS`.
        size: The size of the animation. The timeline uses only the columns.
        compare: Whether the Timeline view shows a comparison run.
    """

    timeline: str | None
    animation: str | None
    view: str | None
    size: Size | None
    compare: bool

    @classmethod
    def pop_from(cls, values: dict[str, Any]) -> SvgOptions:
        """Remove the image options from `values`, the keyword arguments of a click command, and return them.

        Raises:
            UserError: `--view`, `--size`, or `--compare` was given without an image to which it applies.
        """
        options = cls(**{name: values.pop(name) for name in cls._fields})
        if options.view is not None and options.animation is None:
            raise UserError("--view applies only to animations. Add --animation FILE.")
        if options.size is not None and not options.paths:
            raise UserError("--size applies only to images. Add --animation FILE or --timeline FILE.")
        shows_timeline = options.timeline is not None or options.view == "timeline"
        if options.compare and not shows_timeline:
            raise UserError(
                "--compare needs the Timeline view. Add --timeline FILE, or --animation FILE --view timeline."
            )
        return options

    @property
    def paths(self) -> list[str]:
        """The paths of the requested SVG files. The list is empty if no image was requested."""
        return [name for name in (self.timeline, self.animation) if name is not None]


def _parse_size(_context: click.Context, _option: click.Parameter, text: str | None) -> Size | None:
    if text is None:
        return None
    if match := re.fullmatch("([0-9]{1,3})x([0-9]{1,3})", text):
        columns, rows = map(int, match.groups())
        if MIN_SIZE.columns <= columns <= MAX_SIZE.columns and MIN_SIZE.rows <= rows <= MAX_SIZE.rows:
            return Size(columns, rows)
    raise click.BadParameter(f"Use a size from {MIN_SIZE} to {MAX_SIZE}.")


def add_svg_options[CommandT: Callable[..., Any]](command: CommandT) -> CommandT:
    """Decorate a click command with `--timeline`, `--animation`, and the options that modify them.

    Use `SvgOptions.pop_from` to collect their values.
    """
    options = (
        click.option("--timeline", metavar="FILE", help="Write the Timeline view of the incident in SVG format."),
        click.option("--animation", metavar="FILE", help="Write an animated SVG image with one frame for each step."),
        click.option(
            "--view",
            type=click.Choice(VIEWS),
            metavar="VIEW",
            help=f"Select the view to animate: {', '.join(VIEWS)}. The default is {DEFAULT_VIEW}.",
        ),
        click.option(
            "--size",
            callback=_parse_size,
            metavar="COLUMNSxROWS",
            help=f"Set the size of the animation and the width of the timeline. The default is {DEFAULT_SIZE}.",
        ),
        click.option(
            "--compare",
            is_flag=True,
            help="Add another run to the Timeline view in the image. For a simulation, the other run uses the other "
            "host model. For an example recording, it simulates the same fault.",
        ),
    )
    return add_options(command, options)


def write_svg_images(
    timeline: Timeline, options: SvgOptions, events: range, comparison: ComparisonRun | None, notes: Sequence[str] = ()
) -> None:
    """Write the SVG images that the options request.

    Args:
        timeline: All events of the run or recording.
        options: The output files, the view, and the size.
        events: The IDs of the events to show. The Timeline image shows the incident at the start of this range.
        comparison: The comparison run for `--compare`, which this function simulates, or None.
        notes: The lines that appear below the Timeline image.

    Raises:
        UserError: An image was requested, but the range is empty or can't be drawn.
        OSError: A file can't be written.
    """
    columns, rows = options.size or DEFAULT_SIZE
    if options.paths and not events:
        raise UserError("There are no events to draw. Select a longer time range.")
    if comparison is not None:
        from totemviz.jobs import run_job

        run_job(comparison.advance_job(timeline[-1].time_ns))
    if options.timeline is not None:
        from totemviz.views.drawing.palette import create_palette
        from totemviz.views.drawing.theme import DARK
        from totemviz.views.svg.timeline import build_incident_scene, render_timeline_svg

        scene = build_incident_scene(timeline, timeline[events.start].time_ns, comparison)
        write_atomic(Path(options.timeline), render_timeline_svg(scene, columns, create_palette(DARK), notes=notes))
    if options.animation is not None:
        import asyncio

        svg = asyncio.run(_record_animation(timeline, events, options.view or DEFAULT_VIEW, columns, rows, comparison))
        write_atomic(Path(options.animation), svg)


async def _record_animation(
    timeline: Timeline, events: range, view: str, columns: int, rows: int, comparison: ComparisonRun | None
) -> str:
    from totemviz.session.session import Session
    from totemviz.tui.files.frame_capture import remove_footer
    from totemviz.tui.headless.recorder import record_app

    session = Session(timeline)
    session.cursor.move_to(events.start)
    async with record_app(session, (columns, rows + 1)) as recorder:  # The extra row is for the footer.
        if comparison is not None:
            recorder.app.simulator.comparison.set_run(comparison)
        recorder.app.simulator.action_show(view)
        await recorder.refresh()
        recorder.replay(events)
        recorder.frames = remove_footer(recorder.frames)
        return recorder.render(f"The {view} view of totemviz")
