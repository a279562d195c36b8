"""Logs of real nodes: another door into the recorded world.

files     a file → lines (packed, pasted); journal: the forms for machines
heads     a line → time, node, daemon, text; stamps: times in every form
entries   lines → what was said, by the tables that explain our own logs (``trace/loglines``)
merge     several files and nodes → one story, with their clocks set right
history   entries → what each node went through: its rings (ring_changes), starts, stops (moments: looked up by time)
guests    the guests under HA: when each was off, and who started it again
timeline  history → a timeline, for the cockpit
"""

from totemviz.replay.logs.merge import Logs, read_logs
from totemviz.replay.logs.parser import BOOTED, BOOTS, HOLE, LAST_WORDS, TOKEN_KEPT, UNREAD, LogEntry, Tally
from totemviz.replay.logs.reader import JOURNAL, LogError
from totemviz.replay.logs.timestamps import NO_TIME
from totemviz.units import SECOND

__all__ = [
    "BOOTED",
    "BOOTS",
    "HOLE",
    "JOURNAL",
    "LAST_WORDS",
    "NO_TIME",
    "SECOND",
    "TOKEN_KEPT",
    "UNREAD",
    "LogEntry",
    "LogError",
    "Logs",
    "Tally",
    "read_logs",
]
