"""What the catalog makes of one way to join the pieces of a wrapped line."""

import re
from typing import NamedTuple

from totemviz.events.logcatalog.matcher import LineMatch
from totemviz.events.logcatalog.rows import LogEvent, Message
from totemviz.recording.logs.lookup import look_up, split_line

_WORD = re.compile(r"\w+")
_PROCESS_LIST = re.compile(r"\d+/\d+(?:, ?\d+/\d+)*")
_SEQ_LIST = re.compile(r"(?: +[0-9a-f]{1,8})+")
_FIRST_SEQS = 16


class Reading(NamedTuple):
    """One way to join a line.

    Attributes:
        text: The joined line.
        message: The catalog's row, or None if the line is unknown.
        facts: The numbers and names that the row's event or statuses use.
        literal_length: The number of characters that matched literal text.
        is_well_formed: Whether the line is known, and its list, if any, is one that a daemon can have written.
        value_length: The number of characters in the named values, without spaces.
    """

    text: str
    message: Message | None = None
    facts: tuple[str, ...] = ()
    literal_length: int = 0
    is_well_formed: bool = False
    value_length: int = 0

    @property
    def rating(self) -> tuple[int, bool, int]:
        """A sort key that measures how much of the line the catalog recognizes."""
        return self.literal_length, self.is_well_formed, self.value_length

    def is_as_likely_as(self, other: Reading) -> bool:
        """Return whether the catalog has no reason to prefer `other`."""
        if self.message is other.message:
            return self.is_well_formed >= other.is_well_formed
        return self.literal_length >= other.literal_length


def read_join(text: str) -> Reading:
    """Look up a joined line in the catalog."""
    header = split_line(text)
    match = look_up(header, might_be_pasted=True)
    if match is None:
        return Reading(text)
    message = match.message
    values = " ".join(match.values.values())
    if message.event is LogEvent.RETRANSMIT:  # The catalog names only the first entry of the list.
        _, _, values = header.text.rstrip().partition("List:")
    value_length = len(values.replace(" ", ""))
    facts = tuple(_WORD.findall(values)) if message.event or message.statuses else ()
    return Reading(text, message, facts, match.literal_length, _is_well_formed(match, values), value_length)


def _is_well_formed(match: LineMatch, values: str) -> bool:
    if match.message.event is LogEvent.RETRANSMIT:
        seqs = [int(seq, 16) for seq in values.split()] if _SEQ_LIST.fullmatch(values) else []
        return bool(seqs) and max(seqs) < 2 * min(seqs) + _FIRST_SEQS  # The missing messages are close together.
    if "ids" in match.values and "count" in match.values:
        return len(match.values["ids"].split()) == int(match.values["count"])
    return "processes" not in match.values or _PROCESS_LIST.fullmatch(match.values["processes"]) is not None
