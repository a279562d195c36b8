"""The input files of one cluster, and the timeline that is read from them.

The readers of logs and captures are imported on first use, because other inputs shouldn't wait for them.
"""

from collections import defaultdict
from collections.abc import Callable
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

import msgspec

from totemviz.errors import UserError
from totemviz.events.timeline import Timeline
from totemviz.fileio.input_streams import InputSource, InputWarning, ignore_progress
from totemviz.filetypes.detection import FileType, list_fsync_rates
from totemviz.filetypes.small_text import read_small_text
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, dump, parse
from totemviz.protocols.corosync.conf_parser import ConfWarning
from totemviz.recording.logs.line_reader import JOURNALCTL_COMMAND, LogError
from totemviz.recording.packets.crypto import Keyring

if TYPE_CHECKING:
    from totemviz.recording.capture_loader import Recording
    from totemviz.recording.logs.hosts import Logs
    from totemviz.recording.merge import MergedRecording


class Inputs:
    """The input files of one cluster. Use `InputOpener.open_inputs` to create an instance.

    The first access to a property reads the files that it needs, and can raise `UserError` or `OSError`.

    Attributes:
        sources: The files, by type.
        on_capture_progress: Called regularly while the captures are loaded, with the completed fraction from 0 to 1.
        needs_packets: Whether the timeline must have every packet and token visit. A report needs only the statuses.
    """

    def __init__(self) -> None:
        self.sources: defaultdict[FileType, list[InputSource]] = defaultdict(list)
        self.on_capture_progress: Callable[[float], object] = ignore_progress
        self.needs_packets = True

    @property
    def primary_type(self) -> FileType:
        """The first `FileType` that has a file. The other files only add detail."""
        return next(file_type for file_type in FileType if self.sources[file_type])

    @property
    def command(self) -> str:
        """The name of the `totemviz` subcommand that handles these inputs, such as `explain` or `replay`."""
        return self.primary_type.command or self._raise_unsupported()

    @property
    def warnings(self) -> list[InputWarning]:
        """The problems that were found in the files that have been read so far."""
        warnings = [warning for sources in self.sources.values() for source in sources for warning in source.warnings]
        loaded = vars(self)  # Accessing a cached property itself would read the files.
        if conf := loaded.get("conf"):
            warnings += (InputWarning(warning.place, warning.message, is_damage=False) for warning in conf.warnings)
        if merged := loaded.get("merged"):
            warnings += merged.warnings
        return list(dict.fromkeys(warnings))

    @cached_property
    def conf_texts(self) -> dict[InputSource, str]:
        """The text of each corosync.conf, with surrogate escapes for bytes that aren't valid UTF-8."""
        return {source: read_small_text(source, errors="surrogateescape") for source in self.sources[FileType.CONF]}

    @cached_property
    def conf(self) -> CorosyncConf | None:
        """The corosync.conf with the highest `config_version`, or None if there is none.

        Its `warnings` also name the other files that differ from it. If logs accompany a file that corosync would
        reject, its error is only a warning, because it might be the cause of the incident.
        """
        confs = []
        for source, text in self.conf_texts.items():
            try:
                confs.append(parse(text, source.name))
            except ConfError as error:
                if not self.sources[FileType.LOG]:
                    raise
                message = f"Corosync can't start with this file. Line {error.line}: {error.message}"
                source.warnings.append(InputWarning(source.name, message))
        if not confs:
            return None
        newest = max(confs, key=lambda conf: conf.config_version)
        warnings = [warning for conf in confs for warning in conf.warnings]
        warnings += (
            ConfWarning(
                conf.path,
                0,
                f"This file (config_version {conf.config_version}) wasn't used. It differs from "
                f"{newest.path} (config_version {newest.config_version}).",
            )
            for conf in confs
            if dump(conf) != dump(newest)
        )
        return msgspec.structs.replace(newest, warnings=tuple(warnings))

    @cached_property
    def matching_conf(self) -> CorosyncConf | None:
        """The corosync.conf, unless the logs show other nodes. The file then gets a warning."""
        from totemviz.recording.conf_match import compare_with_logs, warn_if_unconfirmed

        if self.conf is None:
            return None
        mismatch = compare_with_logs(self.conf, self.logs)
        if warning := mismatch or warn_if_unconfirmed(self.conf, self.logs):
            self.sources[FileType.CONF][0].warnings.append(warning)
        return None if mismatch else self.conf

    @cached_property
    def keys(self) -> Keyring | None:
        """The keys for decrypting captures, or None if no key file was given."""
        paths = [source.path for source in self.sources[FileType.KEY]]
        return Keyring.load(paths) if paths else None

    @cached_property
    def capture(self) -> Recording | None:
        """The decoded packet captures, or None if there are none."""
        sources = self.sources[FileType.CAPTURE]
        if not sources:
            return None
        from totemviz.recording.capture_loader import load_recording

        is_outline = not self.needs_packets and not self.sources[FileType.LOG]  # Logs are placed between the packets.
        return load_recording(sources, self.keys, self.matching_conf, self.on_capture_progress, is_outline=is_outline)

    @cached_property
    def logs(self) -> Logs:
        """The lines of the log files, if any."""
        from totemviz.recording.logs.hosts import read_logs

        return read_logs(self.sources[FileType.LOG])

    @cached_property
    def merged(self) -> MergedRecording:
        """The captures and the logs in one timeline."""
        from totemviz.recording.merge import MergedRecording, merge_sources

        if self.primary_type not in (FileType.CAPTURE, FileType.LOG):
            self._raise_unsupported()
        has_log_lines = any(self.logs.iter_lines())
        if has_log_lines:
            title = ", ".join(Path(source.name).name for source in self.sources[FileType.LOG])
            conf = self.matching_conf if self.capture is None else self.capture.conf
            return merge_sources(self.logs, self.capture, conf, title)
        if self.capture is None:
            self._raise_unusable_logs()
        return MergedRecording(self.capture.timeline, self.capture.notable_events, self.capture.warnings)

    @cached_property
    def timeline(self) -> Timeline:
        """The events of the recording, or of a saved run."""
        if self.primary_type is FileType.RUN:
            run, *others = self.sources[FileType.RUN] + self.sources[FileType.LOG]
            for source in others:
                message = f"The file was skipped, because it can't be combined with the saved run {run.name}."
                source.warnings.append(InputWarning(source.name, message))
            return Timeline.load(run)
        return self.merged.timeline

    def _raise_unsupported(self) -> NoReturn:
        raise UserError(self.primary_type.format_mismatch(self.sources[self.primary_type][0].name))

    def _raise_unusable_logs(self) -> NoReturn:
        for warning in self.warnings:
            if warning.is_damage:
                raise LogError(str(warning))
        for source in self.sources[FileType.LOG]:
            if rates := list_fsync_rates(source.first_block):
                rate = rates[0] if len(rates) == 1 else "RATE"
                raise LogError(
                    f"{source.name}: This is the output of pveperf, not a log. To simulate a disk with its "
                    f"FSYNCS/SECOND figure, run `totemviz run --disk {rate}`. To judge the figure and add the "
                    'write speed, see "Choose a system disk" in the totemviz manual.'
                )
        raise LogError(
            f"{self.warnings[0]} To collect the logs, run this on each node: {JOURNALCTL_COMMAND} > NODE.log"
        )
