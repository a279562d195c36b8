"""The timeline: an append-only list of events, and its file form (one JSON object per line).

The digest of a run is the SHA-256 of its JSONL bytes, so two runs are the same run if and only if the digests agree.
"""

from __future__ import annotations

import hashlib
import zlib
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, islice
from operator import attrgetter
from pathlib import Path
from tempfile import SpooledTemporaryFile

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.atomic import write_whole
from totemviz.fileio.streams import Source
from totemviz.sanitize import shown
from totemviz.totem.effects import Log
from totemviz.trace.events import Body, Event
from totemviz.trace.token_runs import Turns

_ENCODER = msgspec.json.Encoder()
_PACKER = msgspec.msgpack.Encoder()

_BLOCK_EVENTS, _UNPACKED_BLOCKS = 4096, 32
"""Of a packed timeline: how many events make a block, and how many blocks stay unpacked."""

PACKED_IN_MEMORY = 64 * 1024 * 1024
"""So many bytes of blocks; what a ring is watched for days lies in a temporary file, which nobody else sees."""


class TimelineError(UserError):
    """A timeline file that cannot be read: one line that names file, line and mend."""


class Timeline(Sequence[Event]):
    """Append-only events with ids 0, 1, 2, … and non-decreasing times."""

    def __init__(self) -> None:
        self._events: list[Event] = []

    def append(self, time_ns: int, node: int, cause: int, body: Body, inferred: bool = False) -> int:
        """Add an event; returns its id."""
        events = self._events
        number = len(events)
        events.append(Event(number, time_ns, node, cause, body, inferred))
        return number

    def __len__(self) -> int:
        return len(self._events)

    def __getitem__(self, index):  # type: ignore[no-untyped-def]
        return self._events[index]

    def __iter__(self) -> Iterator[Event]:
        return iter(self._events)

    def between(self, first: int, end: int, *, routine: bool = True) -> Iterator[Event]:
        """The events from one up to another; without ``routine`` what a healthy ring does may be left out."""
        return islice(self._events, first, end)

    def holds(self, event: Event) -> bool:
        """Whether the event is one of this timeline's, at its place."""
        return event.id < len(self._events) and self._events[event.id] is event

    def forked(self, length: int) -> Timeline:
        """A timeline that begins with the first ``length`` events of this one and shares them."""
        twin = Timeline()
        twin._events = self._events[:length]
        return twin

    def position_at(self, time_ns: int) -> int:
        """Id of the last event not later than ``time_ns``, -1 if there is none."""
        return bisect_right(self._events, time_ns, key=lambda event: event.time_ns) - 1

    def chain(self, event_id: int) -> list[Event]:
        """The event and its causes, nearest first, back to one without a cause."""
        found = []
        while event_id >= 0:
            event = self[event_id]
            found.append(event)
            event_id = event.cause
        return found

    def lines(self) -> Iterator[bytes]:
        """The JSONL lines, newline included; JSON's own escapes keep them fit for a terminal."""
        encode = _ENCODER.encode
        for event in self:
            line = encode(event)
            is_plain = line.isascii() and b"\x7f" not in line
            yield (line if is_plain else shown(line.decode()).encode()) + b"\n"

    def digest(self) -> str:
        """SHA-256 of the JSONL bytes, in hexadecimal."""
        digest = hashlib.sha256()
        for line in self.lines():
            digest.update(line)
        return digest.hexdigest()

    def save(self, path: Path, *, private: bool = False) -> None:
        """Write the JSONL file, for its owner alone if it is ``private``. Raises OSError."""
        write_whole(path, self.lines(), private=private)

    @classmethod
    def load(cls, path: Path | str | Source, warnings: list[str] | None = None) -> Timeline:
        """Read a JSONL file, plain or packed. A file that is cut at its end keeps its good lines and adds to
        ``warnings``. Raises TimelineError naming the first line that does not fit, OSError if unreadable.
        """
        timeline = cls()
        events, decoder = timeline._events, msgspec.json.Decoder(Event)
        with Source.of(path) as source:
            for number, line in enumerate(source.lines(), start=1):
                try:
                    event = decoder.decode(line)
                except msgspec.MsgspecError as error:
                    if events and not line.endswith(b"\n"):
                        break
                    raise TimelineError(
                        f"{source.name}:{number}: not an event ({error}); is this a file written by --out?"
                    ) from None
                if event.id != len(events) or event.cause >= event.id:
                    raise TimelineError(
                        f"{source.name}:{number}: event {event.id} is out of place; lines are missing or mixed"
                    )
                events.append(event)
            else:
                return timeline
        if warnings is not None:
            warnings.append(
                f"{source.name}: the file is cut in line {number}; the {len(events)} events before it are read"
            )
        return timeline


def _packer() -> tuple[Callable[[bytes], bytes], Callable[[bytes], bytes]]:
    """What packs and unpacks blocks: zstd makes them smaller than zlib, in a fifth of the time; a page has no zstd."""
    try:
        from zstandard import ZstdCompressor, ZstdDecompressor  # noqa: PLC0415 - only recordings need it
    except ModuleNotFoundError:
        return partial(zlib.compress, level=1), zlib.decompress
    return ZstdCompressor(level=-1).compress, ZstdDecompressor().decompress


class PackedTimeline(Timeline):
    """For millions of events: they are kept encoded and compressed, in blocks unpacked when read, and those of a token
    that only turns are not made before.

    Of very many the blocks lie in a temporary file, so that memory stays bounded however long a ring is watched.
    """

    def __init__(self) -> None:
        super().__init__()
        self._file = SpooledTemporaryFile(PACKED_IN_MEMORY)  # noqa: SIM115 - it lives as long as this does
        self._pack, self._unpack = _packer()
        self._ends = [0]
        self._firsts: list[int] = []
        self._first_ns: list[int] = []
        self._unpacked: dict[int, list[Event]] = {}
        self._parts: list[Event | Turns] = []  # of the newest block; ``_events`` are made of those before ``_made``
        self._made = self._count = 0

    def append(self, time_ns: int, node: int, cause: int, body: Body, inferred: bool = False) -> int:
        """Add an event; returns its id."""
        number = self._count
        self._keep(Event(number, time_ns, node, cause, body, inferred), 1)
        return number

    def turn(self, turns: Turns) -> int:
        """Add all events of these visits; returns the id of the one that passes the token on for the last time."""
        turns.id = self._count
        self._keep(turns, turns.size)
        return self._count - 2

    def _keep(self, part: Event | Turns, size: int) -> None:
        parts = self._parts
        if parts and self._count - self._firsts[-1] >= _BLOCK_EVENTS:
            block = [[one for one in parts if isinstance(one, kind)] for kind in (Event, Turns)]
            self._file.seek(self._ends[-1])
            self._ends.append(self._ends[-1] + self._file.write(self._pack(_PACKER.encode(block))))
            self._parts, self._events, self._made = (parts := []), [], 0
        if not parts:
            self._firsts.append(self._count)
            self._first_ns.append(part.time_ns)
        parts.append(part)
        self._count += size

    def _block(self, number: int) -> list[Event]:
        """The events of a block; the blocks read last stay unpacked."""
        if number == len(self._ends) - 1:
            self._events += _made(self._parts[self._made :])
            self._made = len(self._parts)
            return self._events
        found = self._unpacked.pop(number, None)
        if found is None:
            events, turns = self._read(number)
            found = [*_made(sorted((*events, *turns), key=attrgetter("id")))]
            if len(self._unpacked) >= _UNPACKED_BLOCKS:
                del self._unpacked[next(iter(self._unpacked))]
        self._unpacked[number] = found
        return found

    def _read(self, number: int) -> tuple[list[Event], list[Turns]]:
        """What a block was made of."""
        self._file.seek(self._ends[number])
        packed = self._file.read(self._ends[number + 1] - self._ends[number])
        return msgspec.msgpack.decode(self._unpack(packed), type=tuple[list[Event], list[Turns]])

    def between(self, first: int, end: int, *, routine: bool = True) -> Iterator[Event]:
        """As of any timeline; whoever wants no routine does not wait until it is made."""
        for block in range(bisect_right(self._firsts, first) - 1, bisect_left(self._firsts, end)):
            if routine:
                events = self._block(block)
            elif block < len(self._ends) - 1:
                events, _ = self._read(block)
            else:
                events = [part for part in self._parts if isinstance(part, Event)]
            yield from (event for event in events if first <= event.id < end)

    def __len__(self) -> int:
        return self._count

    def __getitem__(self, index):  # type: ignore[no-untyped-def]
        if isinstance(index, slice):
            return [self[number] for number in range(*index.indices(len(self)))]
        number = index if index >= 0 else index + self._count
        if not 0 <= number < self._count:
            raise IndexError(index)
        block = bisect_right(self._firsts, number) - 1
        return self._block(block)[number - self._firsts[block]]

    def __iter__(self) -> Iterator[Event]:
        number = 0
        while number < self._count:  # which may grow meanwhile
            block = bisect_right(self._firsts, number) - 1
            for event in self._block(block)[number - self._firsts[block] :]:
                yield event
                number += 1

    def holds(self, event: Event) -> bool:
        """Whether the event is one of this timeline's: what was appended never changes."""
        return event.id < len(self)

    def position_at(self, time_ns: int) -> int:
        """Id of the last event not later than ``time_ns``, -1 if there is none."""
        block = bisect_right(self._first_ns, time_ns) - 1
        if block < 0:
            return -1
        return self._firsts[block] + bisect_right(self._block(block), time_ns, key=attrgetter("time_ns")) - 1


def _made(parts: Iterable[Event | Turns]) -> Iterator[Event]:
    return chain.from_iterable([part] if isinstance(part, Event) else part.events() for part in parts)


class NoTimeline(Timeline):
    """Counts and keeps nothing: for measuring the machines alone, and for a run that is only made again."""

    def __init__(self) -> None:
        super().__init__()
        self._count = 0

    def append(self, time_ns: int, node: int, cause: int, body: Body, inferred: bool = False) -> int:
        """Forget the event; returns the id it would have."""
        number = self._count
        self._count = number + 1
        return number


def recorded_as(timeline: Timeline) -> str:
    """What a recording was made of, ``log`` or ``capture``; only datagrams tell the transport."""
    has_lines = any(isinstance(event.body, Log) for event in timeline[1:3])
    return "log" if has_lines and not getattr(timeline[0].body, "transport", "") else "capture"
