"""A lesson that can be taken again: each time something else has happened, and nobody says what.

A file with ``[[variants]]`` is one lesson for each of them. They share the steps; a question with ``of = "cause"`` or
``of = "mend"`` is answered with that of the variant drawn, which is right, and those of the variants ``beside`` it.
Which node it happens to changes, too: the nodes of a variant, its guests and its words change places (``moved``).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Literal, TypeAlias

import msgspec

from totemviz.analysis.causal_chain import story, told
from totemviz.analysis.causal_graph import Causes
from totemviz.debugger.cursor import Cursor
from totemviz.lessons.event_patterns import Matcher, Pattern
from totemviz.narration.event_text import deed_words, is_turning_point
from totemviz.narration.formatting import wall_time
from totemviz.sim.interventions import AnyIntervention
from totemviz.trace.events import Event, Intervened
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND, Duration

Of: TypeAlias = Literal["", "cause", "mend"]

UP_NS = 10 * SECOND
"""What the nodes of a riddle wrote when they started says nothing of their night."""

_LATER = re.compile(r"→ (?:\S+ \S+ later, )?")
_NODE_FIELDS = ("node", "nodes", "source", "target")
_NAMED = re.compile(r"(?<=\bpve)[1-9]\b|(?<=\b1)[1-9](?=0\b)")
"""The id of a node in its name, and in that of its guest: pve3, vm:130."""


class Answer(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What is right in one variant; in the others ``unless`` says what speaks against it."""

    text: str
    unless: str


class Variant(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, kw_only=True):
    """What happened, hidden from the learner: its cause, what mends it and ``because`` of what.

    The causes of the events ``end``, each the first of its kind after the one before, tell it. The first ``staged``
    interventions only make it possible, so they are not told. ``call`` is what somebody says on the telephone,
    ``start`` when.
    """

    name: str
    beside: tuple[str, ...]
    call: str
    cause: Answer
    mend: Answer
    because: str
    why: str
    end: tuple[Pattern, ...]
    interventions: tuple[AnyIntervention, ...]
    start: Duration = Duration(0)
    node_count: int = 3
    staged: int = 0

    def answer(self, of: Of) -> Answer:
        return self.mend if of == "mend" else self.cause

    def deeds(self, timeline: Timeline) -> list[Event]:
        """What was done to the cluster, without what was only staged for it."""
        return [event for event in timeline if isinstance(event.body, Intervened)][self.staged :]

    def told(self, text: str, timeline: Timeline) -> str:
        """A text that all variants share, with the words of this one."""
        texts = {"call": self.call, "why": self.why, "mend": self.mend.text, "because": self.because}
        for name, words in texts.items():
            text = text.replace(f"{{variant:{name}}}", words)
        return text.replace("{variant:chain}", self.chain(timeline)) if "{variant:chain}" in text else text

    def chain(self, timeline: Timeline) -> str:
        """What was done until its last end, and the turning points that led to each, with times."""
        deeds, causes, cursor, lines = self.deeds(timeline), Causes(timeline), Cursor(timeline), dict[int, str]()
        at = deeds[0].id if deeds else len(timeline)
        for end in self.end:
            ends = Matcher(end).matches
            found = next((event.id for event in timeline[at:] if ends(event)), None)
            if found is None:
                break
            cursor.move_to(found)
            tale = [(event, _LATER.sub("", text)) for event, text in told(story(causes, found), cursor.view) if event]
            for event, text in (*tale, *((deed, deed_words(deed, cursor.view)) for deed in deeds if deed.id < found)):
                if event.id >= deeds[0].id and is_turning_point(event):
                    lines[event.id] = f"- {wall_time(cursor.view, event.time_ns)[:8]} {text}"
            at = found + 1
        return "\n".join(line for _, line in sorted(lines.items()))

    def moved(self, order: Sequence[int]) -> Variant:
        """The same where node 1 is the first of ``order``, node 2 the second, …"""

        def move(value: Any, field: str = "") -> Any:
            if isinstance(value, msgspec.Struct):
                return msgspec.structs.replace(
                    value, **{name: move(getattr(value, name), name) for name in value.__struct_fields__}
                )
            if type(value) is tuple:
                return tuple(move(part, field) for part in value)
            if type(value) is str:
                return _NAMED.sub(lambda found: str(move(int(found[0]), "node")), value)
            if field == "vmid":
                return int(move(str(value)))
            if field in _NODE_FIELDS and isinstance(value, int) and 0 < value <= len(order):
                return order[value - 1]
            return value

        moved: Variant = move(self)
        return moved
