"""Building of a diagnosis and a report from inputs that are already opened and classified."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import cached_property
from typing import NoReturn

from msgspec.structs import replace

from totemviz.corosync.conf import ConfError, CorosyncConf, parse, parse_leniently
from totemviz.diagnosis.incident import Diagnosis, diagnose
from totemviz.diagnosis.incident.report import build_incident_report
from totemviz.diagnosis.report import Report
from totemviz.errors import UserError
from totemviz.fileio.filetypes import SUPPORTED_TYPES, FileType, check_conf_file_type
from totemviz.fileio.input_streams import MAX_SMALL_FILE_BYTES, InputSource, InputWarning, ignore_progress
from totemviz.recording.capture_loader import Recording, load_recording
from totemviz.recording.packets.crypto import Keyring
from totemviz.replay.logs import LogError, MergedLogs, read_logs
from totemviz.replay.logs.combine_with_command_output import combine_evidence
from totemviz.replay.logs.command_output import CommandOutput, parse_command_outputs
from totemviz.replay.logs.forum_post_splitter import FILLER_MARKER, FILLER_NODE_PREFIX
from totemviz.replay.logs.from_capture import add_capture_to_logs, convert_capture_to_logs

MAX_COMMAND_OUTPUTS = 128
"""The most command outputs to use from one file. The rules compare each of them with all others."""
MIN_POST_WORDS = 8
"""The number of words of prose from which the accompanying log lines count as a selected excerpt."""
_COMPLAINT = re.compile(r"\b(?:hang|hung|freez|froze|crash|fenced|stuck|unresponsive|time[sd]? ?out)", re.IGNORECASE)


def build_conf_report(source: InputSource) -> Report:
    """Read a corosync.conf and return its lint report.

    Raises:
        UserError: The source isn't a corosync.conf, or can't be parsed at all.
        OSError: The source can't be read.
    """
    from totemviz.diagnosis.lint.report import build_lint_report  # noqa: PLC0415 - imports the simulator, which most inputs don't need

    report = build_lint_report(*parse_leniently(_read_conf_text(source), source.name))
    return replace(report, warnings=tuple(map(str, source.warnings)))


def _describe_conf_errors(errors: Iterable[str]) -> tuple[str, ...]:
    return tuple(f"corosync can't start with this corosync.conf: {error.rstrip('.')}." for error in errors)


def _read_conf_text(source: InputSource) -> str:
    check_conf_file_type(source.first_block, source.name)
    return _read_text(source, "surrogateescape")


def _read_text(source: InputSource, errors: str = "replace") -> str:
    with source:
        return source.peek(MAX_SMALL_FILE_BYTES).decode("utf-8", errors)


class DiagnosisInputs:
    """The inputs for one cluster, grouped by file type, and the report that is built from them on demand.

    A new instance is empty. Add the inputs to `sources`, or use `InputOpener.open_inputs`, and then call
    `build_report`. Properties and methods that parse an input can raise `UserError` or `OSError`.

    Attributes:
        sources: The inputs, by file type.
        conf_errors: The errors in a corosync.conf that accompanies logs or is part of a post.
        on_capture_progress: Called regularly while the captures are loaded, with the completed fraction from 0 to 1.
    """

    def __init__(self) -> None:
        self.sources: defaultdict[FileType, list[InputSource]] = defaultdict(list)
        self.conf_errors: list[str] = []
        self.on_capture_progress: Callable[[float], object] = ignore_progress

    @property
    def primary_type(self) -> FileType:
        """The type of the most important input, which determines the kind of report. The other inputs add detail.

        It is the first type in `SUPPORTED_TYPES` that has a source, and there must be at least one.
        """
        return next(kind for kind in SUPPORTED_TYPES if self.sources[kind])

    @property
    def warnings(self) -> list[InputWarning]:
        """The problems that were found in the inputs that have been read so far."""
        warnings = [warning for sources in self.sources.values() for source in sources for warning in source.warnings]
        return [*dict.fromkeys(warnings + (self.recording.warnings if "recording" in vars(self) else []))]

    @property
    def is_damaged(self) -> bool:
        """Whether data is missing or corrupt in the inputs that have been read so far."""
        return any(warning.is_damage for warning in self.warnings)

    def _raise_unsupported(self) -> NoReturn:
        raise UserError(self.primary_type.format_mismatch(self.sources[self.primary_type][0].name))

    @cached_property
    def conf(self) -> CorosyncConf | None:
        """The corosync.conf with the highest `config_version`, or None if there is none.

        If logs accompany a file that corosync would reject, the error is added to `conf_errors` instead of being
        raised.
        """
        confs = []
        for source in self.sources[FileType.CONF]:
            if source.content is None:
                try:
                    confs.append(parse(_read_conf_text(source), source.name))
                except ConfError as error:
                    if not (self.sources[FileType.LOG] or self.sources[FileType.STATUS]):
                        raise
                    # An invalid file might be the cause of the incident in the logs.
                    self.conf_errors.append(str(error))
                continue
            text = _read_text(source)
            if FILLER_NODE_PREFIX in text:
                continue  # The node list is incomplete, so votes can't be calculated.
            closed_text = text + "\n}" * (text.count("{") - text.count("}"))
            try:  # A pasted file might be only a fragment, or might be the cause of the incident.
                cluster, faults = parse_leniently(closed_text, source.name)
            except ConfError as error:
                self.conf_errors += [str(error)] if FILLER_MARKER not in text else []
            else:
                confs.append(cluster)
                self.conf_errors += map(str, faults)
        return max(confs, key=lambda conf: conf.config_version, default=None)

    @cached_property
    def keys(self) -> Keyring | None:
        """The keys for decrypting captures, or None if no key file was given."""
        return (
            Keyring.load([source.path for source in self.sources[FileType.KEY]]) if self.sources[FileType.KEY] else None
        )

    @cached_property
    def diagnosis(self) -> Diagnosis:
        """The diagnosis of the incident, based on the logs, captures, and command output.

        The first access reads the files, and raises `UserError` if the inputs include none of these.
        """
        if not (self.sources[FileType.LOG] or self.sources[FileType.STATUS] or self._is_capture_only):
            self._raise_unsupported()
        statuses = self._parse_statuses()
        # Date log lines that have no year by the time of the command output.
        if status_time_s := max((status.time_s for status in statuses), default=0):
            soon_after_s = status_time_s + 30 * 86_400
            for source in self.sources[FileType.LOG]:
                source.mtime_s = min(source.mtime_s, soon_after_s)
        logs = convert_capture_to_logs(self.recording) if self._is_capture_only else MergedLogs([], [], {})
        log_error = None
        try:
            logs = logs if self._is_capture_only else read_logs(self.sources[FileType.LOG])
        except LogError as error:
            log_error = error
        if log_error is not None and not statuses:
            raise LogError(str(self.warnings[0])) if self.is_damaged else log_error
        sources = [*self.sources[FileType.LOG], *self.sources[FileType.STATUS], *self.sources[FileType.CAPTURE]]
        written_s = max(source.mtime_s for source in sources)
        history = combine_evidence(logs, statuses, self.conf, written_s)
        if self.sources[FileType.CAPTURE] and not self._is_capture_only:
            history = combine_evidence(
                add_capture_to_logs(logs, self.recording, history), statuses, self.conf, written_s
            )
        history.is_excerpt = self.prose.count(" ") >= MIN_POST_WORDS
        diagnosis = diagnose(history, is_damaged=self.is_damaged)
        diagnosis.conf_errors = _describe_conf_errors(self.conf_errors)
        diagnosis.has_complaint = _COMPLAINT.search(self.prose) is not None
        return diagnosis

    def _parse_statuses(self) -> list[CommandOutput]:
        """Return the command output in the inputs. If there is too much, add a warning and keep the end."""
        statuses: list[CommandOutput] = []
        for source in self.sources[FileType.STATUS]:
            outputs = parse_command_outputs(_read_text(source).split("\n"))
            if len(outputs) > MAX_COMMAND_OUTPUTS:
                message = f"Only the last {MAX_COMMAND_OUTPUTS} of {len(outputs)} command outputs were analyzed."
                source.warnings.append(InputWarning(source.name, message))
                first_line = sorted(output.line_numbers[0] for output in outputs)[-MAX_COMMAND_OUTPUTS]
                outputs = [output for output in outputs if output.line_numbers[0] >= first_line]
            statuses += outputs
        return statuses

    @property
    def _is_capture_only(self) -> bool:
        """Whether the inputs include a capture but no log."""
        return bool(self.sources[FileType.CAPTURE]) and not self.sources[FileType.LOG]

    @property
    def prose(self) -> str:
        """The ordinary text around the logs and configuration in a forum post, or "" if there is none."""
        return "\n".join(map(_read_text, self.sources[FileType.TEXT]))

    @cached_property
    def recording(self) -> Recording:
        """The decoded packet captures. The first access reads them, and raises `CaptureError` if there are none."""
        return load_recording(self.sources[FileType.CAPTURE], self.keys, self.conf, self.on_capture_progress)

    def build_report(self) -> Report:
        """Return the lint report for a corosync.conf, or the incident report for other inputs."""
        try:
            if self.primary_type is FileType.CONF:
                report = build_conf_report(self.sources[FileType.CONF][0])
            else:
                report = build_incident_report(self.diagnosis)
        except LogError:
            if not self.sources[FileType.CONF]:
                raise
            report = build_conf_report(self.sources[FileType.CONF][0])  # The other file isn't a log.
        return replace(report, warnings=tuple(map(str, self.warnings)))
