"""A line of a log, with its time and its meaning."""

from collections.abc import Iterable, Mapping
from types import MappingProxyType

import msgspec

from totemviz.events.logcatalog.rows import LogEvent, Message, StatedStatus
from totemviz.recording.logs.lookup import BOOT_MARKERS
from totemviz.recording.logs.syslog_header import SplitLogLine

_NO_VALUES: Mapping[str, str] = MappingProxyType({})


class LogLine(msgspec.Struct, gc=False):
    """A line of a log.

    Attributes:
        number: The line number in the file, starting from 1.
        time_ns: The local wall-clock time since 1970, read as if it were UTC, or `NO_TIME`.
        utc_offset_ns: The UTC offset that the timestamp states, or None.
        host: The host name, or "" if it is unknown.
        program: The name of the program, such as `corosync`, or "" if it is unknown.
        header: The parts of the line as they were written.
        message: The catalog's row, or None if the line is unknown.
        values: The text that matched each named placeholder of the row.
        lacks_values: Whether the message is cut off before its values. It then has no event or statuses.
        separator_count: The number of shell prompts, code fences, and comments before the line in its file.
        is_unknown_error: Whether the line isn't in the catalog, but looks like an error.
        is_at_startup: Whether the host or one of its daemons had just started.
        is_rounded: Whether the timestamp has only whole seconds, so that the order within its second is unknown.
        count: The number of similar lines that this line stands for.
        has_other_values: Whether some of those lines have different values from this one.
        event: The event that the line reports, or None. It follows from `message`.
        statuses: The statuses that the line reports. They follow from `message`.
    """

    number: int
    time_ns: int
    utc_offset_ns: int | None
    host: str
    program: str
    header: SplitLogLine
    message: Message | None = None
    values: Mapping[str, str] = _NO_VALUES
    lacks_values: bool = False
    separator_count: int = 0
    is_unknown_error: bool = False
    is_at_startup: bool = False
    is_rounded: bool = False
    count: int = 1
    has_other_values: bool = False
    event: LogEvent | None = None
    statuses: tuple[StatedStatus, ...] = ()

    def __post_init__(self) -> None:
        # Properties would be slow, because every pass over a log reads these fields.
        if self.message is not None and not self.lacks_values:
            self.event = self.message.event
            self.statuses = self.message.statuses

    @property
    def text(self) -> str:
        """The message without its header."""
        return self.header.text.strip()

    @property
    def is_informative(self) -> bool:
        """Whether the line is a known message or an unrecognized error."""
        return self.message is not None or self.is_unknown_error

    @property
    def is_routine(self) -> bool:
        """Whether the catalog knows the line as part of normal operation."""
        if self.message is None:
            return False
        return self.message.is_routine or (self.message.is_routine_at_startup and self.is_at_startup)

    @property
    def is_serious(self) -> bool:
        """Whether the catalog classifies the line as a failure or the cause of a failure."""
        return self.message is not None and self.message.is_serious

    @property
    def is_boot_marker(self) -> bool:
        """Whether this is the line that `journalctl` prints between two boots."""
        return self.header.text.startswith(BOOT_MARKERS)


def select_lines(lines: Iterable[LogLine], *events: LogEvent) -> list[LogLine]:
    """Return the lines that report one of `events`."""
    return [line for line in lines if line.event in events]
