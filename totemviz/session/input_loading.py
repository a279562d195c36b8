"""Classification and loading of the user's input: files, directories, archives, pipes, and text.

Input is classified by content, not by file name. Mixed text, such as a forum post, is split into its logs,
configuration, and command output.
"""

from __future__ import annotations

import re
import tarfile
import time
import zipfile
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import cached_property
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory
from textwrap import shorten
from typing import Any, Self, TypeAlias

from msgspec import to_builtins

from totemviz.diagnosis.incident.failure_chain import build_incident_chain
from totemviz.diagnosis.incident.timeline_events import derive_timeline_events
from totemviz.diagnosis.report import render_json
from totemviz.diagnosis.report_from_inputs import DiagnosisInputs
from totemviz.errors import UserError
from totemviz.export.summary import collect_memberships, summarize_run
from totemviz.fileio.atomic import add_path_to_errors
from totemviz.fileio.filetypes import SUPPORTED_TYPES, FileType, detect_file_type
from totemviz.fileio.input_streams import MAX_SMALL_FILE_BYTES, InputSource, InputWarning, is_literal_text_argument
from totemviz.recording.capture_loader import CaptureLoader, Recording
from totemviz.replay.logs.forum_post_splitter import split_mixed_text
from totemviz.replay.logs.to_timeline import (
    add_findings_to_capture,
    build_log_timeline,
    estimate_log_offset_ns,
    find_first_anomaly,
    merge_capture_with_logs,
)
from totemviz.session.capture_preview import CapturePreviewSession, read_to_first_anomaly
from totemviz.session.serialize import restore_session
from totemviz.session.session import Session
from totemviz.sim.scenario import load_scenario, make_default_scenario
from totemviz.trace.events import Event, RunStarted
from totemviz.trace.timeline import Timeline
from totemviz.units import US

TypedSources: TypeAlias = list[tuple[FileType, InputSource]]

MAX_EXTRACTED_BYTES = 4 << 30
"""Maximum total size of the files in an archive, to guard against decompression bombs."""

_UNREADABLE_EVIDENCE_TYPES = (FileType.JOURNAL, FileType.SNOOP, FileType.COMPRESSED)
"""Unsupported types that might hold logs or packets, so that skipping them makes the input incomplete."""
_EVIDENCE_FILE_NAME = re.compile(r"\.(?:pcap|pcapng|log)[\d.a-z]*$")


class _UnreadableInputError(UserError):
    """A file might hold logs or packets, but it can't be read."""


class _StrictTarInfo(tarfile.TarInfo):
    """A tar header that reports damage. By default, `tarfile` treats a bad header as the end of the archive."""

    @classmethod
    def frombuf(cls, buf: bytes | bytearray, encoding: str, errors: str) -> Self:
        try:
            return super().frombuf(buf, encoding, errors)
        except tarfile.HeaderError as error:
            if buf == bytes(tarfile.BLOCKSIZE):  # This block marks the end of the archive.
                raise
            raise tarfile.ReadError(str(error)) from None


class InputOpener(ExitStack):
    """Context manager that opens and classifies inputs, and deletes extracted files on exit.

    Use it as `with InputOpener() as opener: inputs = opener.open_inputs(names)`, and read the inputs inside the block.
    Each name is opened only once, even if it is given several times.
    """

    def __init__(self) -> None:
        super().__init__()
        self._cache: dict[str, TypedSources] = {}

    def open_inputs(self, names: Iterable[str]) -> Inputs:
        """Open and classify inputs, which must all belong to one cluster.

        Args:
            names: Paths of files, directories, or archives, `-` for standard input, or literal text such as a log line.

        Raises:
            UserError: An input has an unsupported type or can't be extracted.
            OSError: An input can't be read.
        """
        inputs = Inputs()
        for name in dict.fromkeys(names):
            if name not in self._cache:
                self._cache[name] = self._open(name)
            for kind, source in self._cache[name]:
                inputs.sources[kind].append(source)
        return inputs

    def _open(self, name: str) -> TypedSources:
        if is_literal_text_argument(name):
            label = f'"{shorten(name, 40, placeholder="…")}" (text)'
            return self._classify(InputSource("", label, time.time(), name.encode("utf-8", "surrogateescape")))
        if Path(name).is_dir():
            return self._classify_members(
                map(InputSource, sorted(path for path in Path(name).rglob("*") if path.is_file())), name
            )
        return self._classify(InputSource(name))

    def _classify(self, source: InputSource, *, is_named: bool = True) -> TypedSources:
        try:
            kind = detect_file_type(source.first_block)
            if kind is FileType.ARCHIVE:
                members = self._classify_members(self._extract(source), source.name)
                # Ignore prose in an archive, unless it holds nothing else.
                return [part for part in members if part[0] is not FileType.TEXT] or members
        except Exception as error:  # Each decompression library raises its own exception types.
            if isinstance(error, UserError) or getattr(error, "filename", None) is not None:
                raise
            message = f"{source.name}: The file can't be extracted ({error}). Copy it again, or extract it manually."
            raise _UnreadableInputError(message) from None
        parts: TypedSources = _split_mixed_text(source) if kind in (FileType.LOG, FileType.CONF, FileType.TEXT) else []
        if any(part is not FileType.TEXT for part, _ in parts):
            return parts
        is_garbled = kind is FileType.BINARY and _EVIDENCE_FILE_NAME.search(source.name) is not None
        if kind in _UNREADABLE_EVIDENCE_TYPES or is_garbled:
            raise _UnreadableInputError(kind.format_mismatch(source.name))
        if kind in (FileType.TEXT, FileType.BINARY) and not is_named and not source.warnings:
            return []
        if kind not in (*SUPPORTED_TYPES, FileType.TEXT):
            raise UserError(kind.format_mismatch(source.name))
        # Treat a text file that the user named explicitly as a log.
        return [(FileType.LOG if kind is FileType.TEXT else kind, source), *parts]

    def _classify_members(self, sources: Iterable[InputSource], name: str) -> TypedSources:
        """Classify the files in a directory or archive, and skip unsupported files.

        Files that are mostly prose are used only if no other file is a log. If a file that might hold evidence
        can't be read, a warning is added to the results.
        """
        results: TypedSources = []
        notes: TypedSources = []
        warnings: list[InputWarning] = []
        last_error: Exception = UserError(
            f"{name}: No cluster log, packet capture, or corosync.conf was found. Check the path."
        )
        for source in sources:
            try:
                parts = self._classify(source, is_named=False)
            except (UserError, OSError) as error:
                last_error = error
                if isinstance(error, _UnreadableInputError | OSError):
                    message = "The file can't be read, so it was skipped. To see why, pass it to totemviz by itself."
                    warnings.append(InputWarning(source.name, message))
            else:
                warnings += source.warnings
                sizes = {kind: part.size for kind, part in parts}
                is_note = 0 < sizes.get(FileType.LOG, 0) < 2 * sizes.get(FileType.TEXT, 0)  # The file is mostly prose.
                (notes if is_note else results).extend(parts)
        if not any(kind is FileType.LOG for kind, _ in results):
            results += notes
        if not results:
            raise last_error
        for _, source in results:
            source.warnings += warnings
        return results

    def _extract(self, archive: InputSource) -> Iterator[InputSource]:
        """Extract an archive to temporary files, and yield them. A tar file is read in a single pass."""
        directory, remaining_bytes = self.enter_context(TemporaryDirectory(prefix="totemviz-")), MAX_EXTRACTED_BYTES
        if archive.first_block.startswith(b"PK"):
            zip_file = zipfile.ZipFile(
                archive.file if archive.size else BytesIO(archive.file.read(MAX_SMALL_FILE_BYTES))
            )
            files = ((member.filename, zip_file.open(member)) for member in zip_file.infolist() if not member.is_dir())
        else:
            tar = tarfile.open(fileobj=archive.file, mode="r|", tarinfo=_StrictTarInfo)  # noqa: SIM115
            files = ((member.name, file) for member in tar if member.isreg() and (file := tar.extractfile(member)))
        for number, (name, file) in enumerate(files):
            copy = Path(directory, str(number))
            with add_path_to_errors(copy), copy.open("wb") as target:
                while chunk := file.read(1 << 20):
                    target.write(chunk)
                    remaining_bytes -= len(chunk)
                    if remaining_bytes < 0:
                        raise UserError(
                            f"{archive.name}: The archive is too large. Pass only the logs that cover the incident."
                        )
            yield InputSource(copy, f"{archive.name}/{name}", archive.mtime_s)
        # Compressed data has its checksum at the end.
        while remaining_bytes > 0 and (chunk := archive.file.read(1 << 20)):
            remaining_bytes -= len(chunk)


def _split_mixed_text(source: InputSource) -> TypedSources:
    """Split a text into logs, configuration, command output, and prose.

    Only the start of a large file is examined, and its log part is the whole original source.
    """
    start = source.peek(MAX_SMALL_FILE_BYTES)
    encoding = "utf-16" if start.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8"
    text = start.decode(encoding, "surrogateescape" if encoding == "utf-8" else "replace")
    # Terminals paste line breaks as carriage returns.
    parts = split_mixed_text(text.replace("\r\n", "\n").replace("\r", "\n"))
    sources = []
    for kind, text in parts.items():
        content = text.encode("utf-8", "surrogateescape")
        part = InputSource(source.path, source.name, source.mtime_s, content)
        part.warnings = source.warnings
        sources.append((kind, source if kind is FileType.LOG and len(start) == MAX_SMALL_FILE_BYTES else part))
    return sources


class Inputs(DiagnosisInputs):
    """The opened input files of one cluster, which can be diagnosed, or loaded as a timeline or a session.

    Use `InputOpener.open_inputs` to create an instance.
    """

    @property
    def command(self) -> str:
        """The name of the `totemviz` subcommand that handles these inputs, such as `explain` or `replay`.

        Raises:
            UserError: No subcommand handles this type of input.
        """
        return self.primary_type.command or self._raise_unsupported()

    @cached_property
    def timeline(self) -> Timeline:
        """The timeline that is built from the captures, the logs, or a saved trace. The first access reads the files.

        Raises:
            UserError: The inputs are invalid, or are of a type that has no events.
        """
        if self.primary_type is FileType.RUN:
            return Timeline.load(self.sources[FileType.RUN][0], self.sources[FileType.RUN][0].warnings)
        # Of all command output, only a list of boots has events.
        if self.primary_type is FileType.STATUS and not self.diagnosis.history.logs.entries:
            self._raise_unsupported()
        if self.primary_type is not FileType.CAPTURE:
            return build_log_timeline(derive_timeline_events(self.diagnosis))
        merge = add_findings_to_capture if self._is_capture_only else merge_capture_with_logs
        return merge(self.recording.timeline, self.recording.notable_events, derive_timeline_events(self.diagnosis))

    @property
    def log_offset_ns(self) -> int:
        """How far the clock of the logs, which the timeline uses, is ahead of the clock of any captures."""
        if self.primary_type is not FileType.CAPTURE:
            return 0
        epoch_ns = self.recording.timeline[0].body.epoch_ns
        return estimate_log_offset_ns(self.recording.notable_events, epoch_ns, self.diagnosis.history)

    @property
    def _is_timeline_unmerged(self) -> bool:
        """Whether the timeline is that of the captures, with nothing added from logs or the diagnosis."""
        return self.primary_type is FileType.CAPTURE and self.timeline is self.recording.timeline

    def build_json_summary(self, within: range) -> dict[str, Any]:
        """Return the object that `totemviz replay --json` prints.

        Args:
            within: The IDs of the events whose membership changes are listed. All other fields cover the whole input.

        Returns:
            The start time (`began`, in ISO 8601 format), the statistics of the run, `memberships`, and `warnings`. For
            logs and captures, the fields of the diagnosis report are included too.
        """
        started = self.timeline[0].body if len(self.timeline) else None
        began_ns = started.effective_epoch_ns - self.log_offset_ns if isinstance(started, RunStarted) else 0
        last_ns = self.timeline[-1].time_ns if len(self.timeline) else 0
        summary = (
            self.recording.summary if self.sources[FileType.CAPTURE] else summarize_run(self.timeline, last_ns, 0.0)
        )
        notable_events = (
            (event for event in self.recording.notable_events if event.id in within)
            if self._is_timeline_unmerged
            else None
        )
        rings = collect_memberships(notable_events or self.timeline[within.start : within.stop])
        report_fields = (
            render_json(self.build_report())
            if self.sources[FileType.CAPTURE] or self.sources[FileType.LOG]
            else {"warnings": [*map(str, self.warnings)]}
        )
        began = {"began": datetime.fromtimestamp(began_ns // US / 1e6, UTC).isoformat()}
        return {**began, **to_builtins(summary), "memberships": to_builtins(rings), **report_fields}

    def open_session(self, *, load_fully: bool = False) -> Session:
        """Open a session: a recording at its first anomaly, or a simulation with the cluster running.

        A large capture file opens before it is fully read, unless `load_fully` is true.

        Raises:
            UserError: The inputs are invalid, or are of a type that can't be shown.
        """
        if self.primary_type is FileType.CONF and self.conf is not None:
            return restore_session(make_default_scenario(self.conf), self.conf)
        # For a lesson file, the loader reports that it isn't a scenario.
        if self.primary_type in (FileType.SCENARIO, FileType.LESSON):
            return restore_session(
                *load_scenario(Path(self.sources[self.primary_type][0].path)), self.sources[self.primary_type][0].name
            )
        is_piped = not all(source.size for source in self.sources[FileType.CAPTURE])
        if self._is_capture_only and not load_fully and not is_piped:
            loader = CaptureLoader(self.sources[FileType.CAPTURE], self.keys, self.conf, self.on_capture_progress)
            loader.synchronize_clocks()
            if (partial := read_to_first_anomaly(loader, self.sources[FileType.CAPTURE])) is not None:
                return CapturePreviewSession(
                    partial, loader, self.sources[FileType.CAPTURE], self._open_recorded_session
                )
            self.recording = loader.finish()
        return self._open_recorded_session()

    def _iter_events_to_search(self) -> Iterable[Event]:
        """Return the events among which the cursor starts. Log lines from before a capture don't count."""
        if self._is_timeline_unmerged:
            return self.recording.notable_events
        if self.primary_type is not FileType.CAPTURE:
            return self.timeline
        lead_ns = self.recording.timeline[0].body.epoch_ns + self.log_offset_ns - self.timeline[0].body.epoch_ns
        events = self.timeline.iter_range(0, len(self.timeline), routine=False)
        return (event for event in events if event.id == 0 or event.time_ns >= lead_ns)

    def _open_recorded_session(self, recording: Recording | None = None) -> Session:
        """Open a session on the timeline, with the cursor at the first anomaly."""
        if recording is not None:
            self.recording = recording
        session = Session(self.timeline)
        session.cursor.move_to(find_first_anomaly(self._iter_events_to_search())[0])
        if self.primary_type is not FileType.RUN:
            session.build_report = self.build_report
        if self.primary_type in (FileType.LOG, FileType.STATUS):
            self._move_to_main_incident(session)
        return session

    def _move_to_main_incident(self, session: Session) -> None:
        """If the report is about another incident than the one at the cursor, move the cursor to its first step."""
        if (chain := build_incident_chain(self.diagnosis)) is None:
            return
        history = session.history
        history.update()
        findings = (chain.worst, *chain.cause[:1])
        main, *related = (history.find_incident(one.began_ns - history.start.epoch_ns) for one in findings)
        current = history.find_incident(session.cursor_time_ns)
        if main.cards and current not in (main, *related):
            session.cursor.move_to(main.cards[0].event_id)
