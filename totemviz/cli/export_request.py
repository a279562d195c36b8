"""The outputs that `totemviz export` was asked for, and the checks that make it fail before it does any work."""

import os
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from totemviz.cli import options
from totemviz.cli.output import warn
from totemviz.cli.svg_export import SvgOptions
from totemviz.errors import UserError
from totemviz.fileio.atomic import check_directory_writable, check_output_path

if TYPE_CHECKING:
    from totemviz.units import Duration

_OUTPUTS = ("transcript", "narrate", "timeline", "animation", "slides", "pcap", "out", "logs", "databases", "share")


class ExportOptions(NamedTuple):
    """The options that select the time range and the outputs other than images. The command's help describes them."""

    transcript: bool
    narrate: bool
    kinds: tuple[str, ...]
    nodeids: tuple[int, ...]
    slides: str | None
    pcap: str | None
    out: str | None
    logs: str | None
    databases: tuple[tuple[int, str], ...]
    start: str | None
    until: str | None
    duration_ns: Duration | None
    force: bool

    @property
    def has_transcript(self) -> bool:
        """Whether a transcript was requested, in either style."""
        return self.transcript or self.narrate


def is_only_output(name: str) -> bool:
    """Return whether the user has selected no output other than this one."""
    return not options.list_given_options([other for other in _OUTPUTS if other != name])


def check_outputs(request: ExportOptions) -> None:
    """Raise `UserError` if there is no output, or if the transcript's filters are invalid."""
    from totemviz.api.arguments import check_event_kind

    if not options.list_given_options(_OUTPUTS):
        raise UserError("No output was selected. Add an option such as --narrate, --timeline FILE, or --pcap FILE.")
    if request.slides is not None:
        options.reject_options(
            ["until", "duration_ns"], "doesn't apply to slides, which end with the talk or the outcome."
        )
    if not request.has_transcript:
        options.reject_options(["kinds", "nodeids"], "applies only to a transcript. Add --transcript or --narrate.")
    for kind in request.kinds:
        check_event_kind(kind)


def check_output_paths(request: ExportOptions, images: SvgOptions, inputs: list[str]) -> None:
    """Raise `UserError` or `OSError` if an output file can't be written, so that the export fails early."""
    database_names = [name for _, name in request.databases]
    seen: set[Path] = set()
    for name in (request.out, request.slides, request.pcap, *images.paths, *database_names):
        if name is None:
            continue
        protect_inputs(name, inputs)
        check_output_path(name, overwrite=request.force)
        path = Path(name).resolve()
        if path in seen:
            raise UserError(f"{name} is used for two outputs. Use a different file name for each output.")
        seen.add(path)
    for name in images.paths:
        if Path(name).suffix.lower() not in ("", ".svg"):
            warn(f"Warning: {name} will be an SVG image. To open it, use a name that ends in .svg.")
    if request.logs is not None:
        check_directory_writable(Path(request.logs), request.logs)
        has_logs = any(Path(request.logs).glob("*.log", case_sensitive=False))
        if has_logs and not request.force:
            raise UserError(f"{request.logs} already contains log files. Use a different directory, or add --force.")


def protect_inputs(output: str, inputs: list[str]) -> None:
    """Raise `UserError` if writing `output` would overwrite an input file or a file in an input directory."""
    if not os.path.isfile(output):
        return
    path = Path(output).resolve()
    for name in filter(os.path.exists, inputs):
        if path.samefile(name) or Path(name).resolve() in path.parents:
            raise UserError(f"{output} is part of the input, so it can't be overwritten. Use a different file name.")


def check_nodeids(request: ExportOptions, known_ids: list[int]) -> None:
    """Raise `UserError` if an option names a node that doesn't exist."""
    requested = [("--export-db", nodeid) for nodeid, _ in request.databases]
    requested += [("--node", nodeid) for nodeid in request.nodeids]
    for option, nodeid in requested:
        if nodeid not in known_ids:
            listed = ", ".join(map(str, known_ids))
            raise UserError(f"{option} {nodeid}: there is no such node. Use one of these node IDs: {listed}.")
