"""Whatever an admin has of his cluster, in any order, as one thing to look at: files, folders, archives and pipes.

Each is taken for what is in it (``totemviz.fileio.filetypes``), and all that follows asks for a kind, not for a file: one that
holds several kinds at once, as a post in a forum does, is found under each of them.
"""

from __future__ import annotations

import tarfile
import time
import zipfile
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import cached_property
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory
from textwrap import shorten
from typing import Any, NoReturn, TypeAlias

from msgspec import to_builtins

from totemviz.corosync.conf import ConfError, CorosyncConf, parse, parse_as_meant
from totemviz.diagnosis.incident import Account, settle
from totemviz.diagnosis.incident.report import report
from totemviz.diagnosis.report import Report, as_data, as_text
from totemviz.errors import UserError
from totemviz.export.summary import memberships, summarise
from totemviz.fileio.atomic import SMALL_MAX, check_conf, is_text, named
from totemviz.fileio.filetypes import READ, Kind, what_is
from totemviz.fileio.streams import Source
from totemviz.replay.capture.crypto import Keys
from totemviz.replay.loader import Recorder, Recording, load_recording
from totemviz.replay.logs import LogError, Logs, read_logs
from totemviz.replay.logs.combine import evidence
from totemviz.replay.logs.command_output import read_statuses
from totemviz.replay.logs.from_capture import beside, seen
from totemviz.replay.logs.mixed_text import NOT_SHOWN, SOME_NODE, take_apart
from totemviz.replay.logs.to_timeline import first_trouble, log_timeline, with_logs
from totemviz.session.live import Live
from totemviz.session.partial_capture import Reading, read_to_trouble
from totemviz.session.serialize import restore
from totemviz.session.session import Session
from totemviz.sim.scenario import load_scenario, new_scenario
from totemviz.trace.events import RunStarted
from totemviz.trace.timeline import Timeline
from totemviz.units import US

Found: TypeAlias = list[tuple[Kind, Source]]

A_POST = 8
"""Who writes so many words has seen something, and shows the lines that he took for important."""
UNPACKED_MAX = 4 << 30
"""No cluster logs so many bytes; a few can unpack to as many as one likes."""


class Opener(ExitStack):
    """Looks into what somebody names, only once however often it is named; its copies are gone when it is closed."""

    def __init__(self) -> None:
        super().__init__()
        self._found: dict[str, Found] = {}

    def files(self, names: Iterable[str]) -> Files:
        """Files of one cluster. Raises UserError, OSError."""
        files = Files()
        for name in dict.fromkeys(names):
            if name not in self._found:
                self._found[name] = self._look(name)
            for kind, source in self._found[name]:
                files.found[kind].append(source)
        return files

    def _look(self, name: str) -> Found:
        if is_text(name):
            called = f'"{shorten(name, 40, placeholder="…")}" (no file)'
            return self._taken(Source("", called, time.time(), name.encode("utf-8", "surrogateescape")))
        if Path(name).is_dir():
            return self._inside(map(Source, sorted(path for path in Path(name).rglob("*") if path.is_file())), name)
        return self._taken(Source(name))

    def _taken(self, source: Source, *, is_named: bool = True) -> Found:
        try:
            kind = what_is(source.start)
            if kind is Kind.ARCHIVE:
                inside = self._inside(self._unpacked(source), source.name)
                return [part for part in inside if part[0] is not Kind.TEXT] or inside  # nobody asks in there
        except Exception as error:  # each library that unpacks has errors of its own
            if isinstance(error, UserError) or getattr(error, "filename", None) is not None:
                raise
            raise UserError(f"{source.name}: cannot be unpacked ({error}); copy it again, or unpack it") from None
        found: Found = _parts(source) if kind in (Kind.LOG, Kind.CONF, Kind.TEXT) else []
        if any(part is not Kind.TEXT for part, _ in found):
            return found
        if kind in (Kind.TEXT, Kind.BINARY) and not is_named:
            return []
        if kind not in (*READ, Kind.TEXT):
            raise UserError(kind.of(source.name))
        return [(Kind.LOG if kind is Kind.TEXT else kind, source), *found]  # whoever names a text knows why

    def _inside(self, sources: Iterable[Source], name: str) -> Found:
        """The files in a folder or an archive, less those that nothing here reads, and notes beside logs."""
        found: Found = []
        notes: Found = []
        problem: Exception = UserError(f"{name}: no log, capture or corosync.conf of a cluster is in it; name another")
        for source in sources:
            try:
                taken = self._taken(source, is_named=False)
            except (UserError, OSError) as error:
                problem = error
            else:
                sizes = {kind: part.size for kind, part in taken}
                is_note = 0 < sizes.get(Kind.LOG, 0) < 2 * sizes.get(Kind.TEXT, 0)  # more words than lines of a log
                (notes if is_note else found).extend(taken)
        if not any(kind is Kind.LOG for kind, _ in found):
            found += notes
        if not found:
            raise problem
        return found

    def _unpacked(self, archive: Source) -> Iterator[Source]:
        """The files of an archive, copied to the disk: a tar is read once, from its beginning to its end."""
        folder, room = self.enter_context(TemporaryDirectory(prefix="totemviz-")), UNPACKED_MAX
        if archive.start.startswith(b"PK"):
            packed = zipfile.ZipFile(archive.file if archive.size else BytesIO(archive.file.read(SMALL_MAX)))
            files = ((one.filename, packed.open(one)) for one in packed.infolist() if not one.is_dir())
        else:
            tar = tarfile.open(fileobj=archive.file, mode="r|")  # noqa: SIM115
            files = ((one.name, file) for one in tar if one.isreg() and (file := tar.extractfile(one)))
        for number, (name, file) in enumerate(files):
            copy = Path(folder, str(number))
            with named(copy), copy.open("wb") as target:
                while chunk := file.read(1 << 20):
                    target.write(chunk)
                    room -= len(chunk)
                    if room < 0:
                        raise UserError(f"{archive.name}: there is too much in it; give the logs of one night")
            yield Source(copy, f"{archive.name}/{name}", archive.written_s)


def _parts(source: Source) -> Found:
    """What a text holds beside lines of a log; a log that is longer than any post stays what it is."""
    start = source.head(SMALL_MAX)
    encoding = "utf-16" if start.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8"
    text = start.decode(encoding, "surrogateescape" if encoding == "utf-8" else "replace")
    parts = take_apart(text.replace("\r\n", "\n").replace("\r", "\n"))  # a terminal pastes the latter
    found = []
    for kind, text in parts.items():
        content = text.encode("utf-8", "surrogateescape")
        part = Source(source.path, source.name, source.written_s, content)
        found.append((kind, source if kind is Kind.LOG and len(start) == SMALL_MAX else part))
    return found


def conf_report(source: Source) -> Report:
    """A corosync.conf explained. Raises UserError if it is something else."""
    from totemviz.diagnosis.lint.report import report  # noqa: PLC0415 - it simulates, most files need none of it

    return report(*parse_as_meant(_conf_text(source), source.name))


def _conf_text(source: Source) -> str:
    check_conf(source.start, source.name)
    return _read(source, "surrogateescape")


def _read(source: Source, errors: str = "replace") -> str:
    with source:
        return source.file.read(SMALL_MAX).decode("utf-8", errors)


class Files:
    """Files of one cluster by what is in them; each is read when it is asked for. Raises UserError, OSError.

    ``warnings`` say what is missing from what was read, ``refused`` what is wrong with a corosync.conf in a post.
    """

    def __init__(self) -> None:
        self.found: defaultdict[Kind, list[Source]] = defaultdict(list)
        self.warnings: list[str] = []
        self.refused: list[str] = []

    @property
    def kind(self) -> Kind:
        """What there is to look at; all others tell more about it."""
        return next(kind for kind in READ if self.found[kind])

    @property
    def command(self) -> str:
        """The command that reads them."""
        return self.kind.command or self._refuse()

    def _refuse(self) -> NoReturn:
        raise UserError(self.kind.of(self.found[self.kind][0].name))

    @cached_property
    def conf(self) -> CorosyncConf | None:
        """The cluster's corosync.conf, the newest of several."""
        confs = []
        for source in self.found[Kind.CONF]:
            if source.content is None:
                try:
                    confs.append(parse(_conf_text(source), source.name))
                except ConfError as error:
                    if not (self.found[Kind.LOG] or self.found[Kind.STATUS]):
                        raise
                    self.refused.append(str(error))  # beside logs it may be the very thing that is wrong
                continue
            text = _read(source)
            if SOME_NODE in text:
                continue  # nothing can be reckoned with nodes that nobody has shown
            try:  # in a post it may be a piece, or the very thing that is wrong
                cluster, faults = parse_as_meant(text + "\n}" * (text.count("{") - text.count("}")), source.name)
            except ConfError as error:
                self.refused += [str(error)] if NOT_SHOWN not in text else []
            else:
                confs.append(cluster)
                self.refused += map(str, faults)
        return max(confs, key=lambda conf: conf.config_version, default=None)

    @cached_property
    def keys(self) -> Keys | None:
        """What opens encrypted captures."""
        return Keys.load([source.path for source in self.found[Kind.KEY]]) if self.found[Kind.KEY] else None

    @cached_property
    def account(self) -> Account:
        """What the logs say happened, and what the cluster says of itself."""
        if not (self.found[Kind.LOG] or self.found[Kind.STATUS] or self._is_only_seen):
            self._refuse()
        statuses = [one for source in self.found[Kind.STATUS] for one in read_statuses(_read(source).split("\n"))]
        if seen_s := max((one.time_s for one in statuses), default=0):  # lines without a year are of that time
            soon_after_s = seen_s + 30 * 86_400
            for source in self.found[Kind.LOG]:
                source.written_s = min(source.written_s, soon_after_s)
        logs = seen(self.recording.news, self.recording.summary.frames) if self._is_only_seen else Logs([], [], {})
        nothing = None
        try:
            logs = logs if self._is_only_seen else read_logs(self.found[Kind.LOG])
        except LogError as error:
            nothing = error
        if nothing is not None and not statuses:
            raise nothing
        sources = [*self.found[Kind.LOG], *self.found[Kind.STATUS], *self.found[Kind.CAPTURE]]
        written_s = max(source.written_s for source in sources)
        past = evidence(logs, statuses, self.conf, written_s)
        if self.found[Kind.CAPTURE] and not self._is_only_seen and (more := [*beside(past, self.recording.news)]):
            logs.entries = sorted((*logs.entries, *more), key=lambda entry: entry.time_ns)
            past = evidence(logs, statuses, self.conf, written_s)
        past.is_picked = self.words.count(" ") >= A_POST
        account = settle(past)
        account.faults = tuple(f"corosync does not start with this corosync.conf: {fault}." for fault in self.refused)
        return account

    @property
    def _is_only_seen(self) -> bool:
        """Whether captures alone tell what happened."""
        return bool(self.found[Kind.CAPTURE]) and not self.found[Kind.LOG]

    @property
    def words(self) -> str:
        """What somebody wrote around all else."""
        return "\n".join(map(_read, self.found[Kind.TEXT]))

    @cached_property
    def recording(self) -> Recording:
        """What the captures hold."""
        return load_recording(self.found[Kind.CAPTURE], self.keys, self.conf)

    @cached_property
    def timeline(self) -> Timeline:
        """What captures, logs or a saved run hold."""
        if self.kind is Kind.RUN:
            return Timeline.load(self.found[Kind.RUN][0], self.warnings)
        if self.kind is Kind.STATUS:
            self._refuse()
        if self.kind is not Kind.CAPTURE:
            return log_timeline(self.account.history, self.conf.totem.timeouts_ms if self.conf is not None else None)
        self.warnings += self.recording.summary.warnings
        seen = self.recording.timeline
        return with_logs(seen, self.account.history) if self.found[Kind.LOG] else seen

    def figures(self, within: range) -> dict[str, Any]:
        """For programs: when the run began, its figures, and what happened; of a part of it only the rings there."""
        started = self.timeline[0].body if len(self.timeline) else None
        began_ns = started.began_ns if isinstance(started, RunStarted) else 0
        last_ns = self.timeline[-1].time_ns if len(self.timeline) else 0
        counted = self.recording.summary if self.found[Kind.CAPTURE] else summarise(self.timeline, last_ns, 0.0)
        news = (event for event in self.recording.news if event.id in within) if self._is_only_seen else None
        rings = memberships(news or self.timeline[within.start : within.stop])
        told = as_data(report(self.account)) if self.found[Kind.CAPTURE] or self.found[Kind.LOG] else {}
        began = {"began": datetime.fromtimestamp(began_ns // US / 1e6, UTC).isoformat()}
        return {**began, **to_builtins(counted), "memberships": to_builtins(rings), **told}

    def report(self) -> Report:
        """What a corosync.conf means, or what happened and how it is now."""
        if self.kind is Kind.CONF:
            return conf_report(self.found[Kind.CONF][0])
        try:
            return report(self.account)
        except LogError:
            if self.found[Kind.CONF]:  # beside a file that is no log
                return conf_report(self.found[Kind.CONF][0])
            raise

    def told(self, width: int) -> Iterator[str]:
        """The same in lines."""
        return as_text(self.report(), width)

    def session(self, *, waits: bool = False) -> Session:
        """All of it, ready to be looked at: a recording where the trouble begins, else a cluster that stands.

        A ring that is captured now is shown as it comes, a big capture before all is read, unless somebody ``waits``.
        """
        if self.kind is Kind.CONF and self.conf is not None:
            return restore(new_scenario(self.conf), self.conf)
        if self.kind in (Kind.SCENARIO, Kind.LESSON):  # of a lesson it says that it is none
            return restore(*load_scenario(Path(self.found[self.kind][0].path)), self.found[self.kind][0].name)
        if not self.found[Kind.LOG] and not all(source.size for source in self.found[Kind.CAPTURE]):
            live = Live(Recorder(self.found[Kind.CAPTURE], self.keys, self.conf), time.monotonic)
            if (recording := live.settle()) is None:
                return live
            self.recording = recording
        elif self._is_only_seen and not waits:
            recorder = Recorder(self.found[Kind.CAPTURE], self.keys, self.conf)
            recorder.set_clocks()
            if (seen := read_to_trouble(recorder, self.found[Kind.CAPTURE])) is not None:
                return Reading(seen, recorder, self.found[Kind.CAPTURE], self._opened)
            self.recording = recorder.end()
        return self._opened()

    def _opened(self, recording: Recording | None = None) -> Session:
        """A recording, or a saved run, where the trouble begins."""
        if recording is not None:
            self.recording = recording
        session = Session(self.timeline)
        session.cursor.move_to(first_trouble(self.recording.news if self._is_only_seen else self.timeline)[0])
        if self.kind is not Kind.RUN:
            session.told = self.told
        return session
