"""Clauses and sentences about the states of the cluster, such as `pmxcfs on C was blocked for 20 s`.

The wordings come from a span's `row`, which is the state's entry in `events/states.toml`.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Self

from totemviz.events.status import Part, State
from totemviz.events.wordings import remove_note
from totemviz.model.narration.formatting import add_notes, format_sentence, name_nodes
from totemviz.model.narration.status_text import fill_wording
from totemviz.model.spans.periods import collect_nodes
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.units import SECOND

SLOW_SHUTDOWN_NS = 45 * SECOND
"""After a shutdown has lasted this long, its description names the daemon that it is waiting for."""

_TOO_LATE = "too late to prevent the reset"
_TOO_LATE_FOR_NODES = _TOO_LATE + "[ of {who}]"


@dataclass(frozen=True)
class Phraser:
    """Builds English clauses that describe groups of spans. All spans in a group have the same state.

    Attributes:
        names: The name of each node in the text, by node ID.
        now_ns: The reference time for verb tenses and durations.
        is_recorded: Whether the nodes come from a recording, in which some nodes or node IDs might be missing.
        is_retrospective: Whether to use the past tense even for ongoing states, as in a report on old logs.
        nodes: The state of each node at `now_ns` by node ID, if it is known.
    """

    names: Mapping[int, str]
    now_ns: int
    is_recorded: bool = False
    is_retrospective: bool = False
    nodes: Mapping[int, NodeSnapshot] = field(default_factory=dict)

    @classmethod
    def with_labels(cls, state: ClusterState, now_ns: int) -> Self:
        """Return a phraser that names nodes as the views do."""
        labels = {nodeid: node.info.label for nodeid, node in state.nodes.items()}
        return cls(labels, now_ns, state.is_recorded, nodes=state.nodes)

    @classmethod
    def with_host_names(cls, state: ClusterState, now_ns: int) -> Self:
        """Return a phraser that uses the nodes' host names."""
        names = {nodeid: node.info.name for nodeid, node in state.nodes.items()}
        return cls(names, now_ns, state.is_recorded, nodes=state.nodes)

    def describe(self, group: Sequence[Span], note: str = "", *, is_repeated: bool = False) -> str:
        """Return a clause that describes `group`, with any note in parentheses.

        The clause is in the present tense if the state is ongoing for the whole group. If the state is ongoing for only
        some nodes or guests, a note lists them.
        """
        row = group[0].row
        ongoing = [span for span in group if not (self.is_retrospective or span.has_ended(self.now_ns))]
        is_ongoing_for_all = {span.key for span in ongoing} == {span.key for span in group}
        notes = ["more than once"] if is_repeated else []
        has_past_tense = row.past != row.text
        if ongoing and not is_ongoing_for_all and has_past_tense:
            subjects = self.fill("{who}", ongoing) or self.fill("{name}", ongoing)
            notes.append(f"ongoing for {subjects}")
        if note:
            notes.append(note)
        if not is_ongoing_for_all:
            return self.describe_past(group, *notes)
        is_universal = row.text_for_all and self._is_whole_cluster(collect_nodes(group))
        return self._fill_clause(row.text_for_all if is_universal else row.text, ongoing, *notes)

    def describe_past(self, group: Sequence[Span], *notes: str) -> str:
        """Return a clause in the past tense. It has a duration only if every span's start and end are known."""
        row = group[0].row
        if any(span.status.has_unknown_start or not self.has_known_end(span) for span in group):
            return self._fill_clause(row.past, group, *notes, duration="")
        wording = row.near_miss if all(span.is_near_miss for span in group) else row.past
        return self._fill_clause(wording, group, *notes)

    def describe_end(self, group: Sequence[Span]) -> str:
        """Return a clause for the recovery from a state that has an `end_text`, such as `pmxcfs on C resumes`."""
        clause = self._fill_clause(group[0].row.end_text, group)
        late = [span for span in group if span.is_too_late]
        if not late:
            return clause
        wording = _TOO_LATE if len(late) == len(group) else _TOO_LATE_FOR_NODES
        return f"{clause}, but {self.fill(wording, late)}"

    def describe_pending_resets(self, log: SpanLog, nodeids: Iterable[int]) -> list[str]:
        """Return the sentence that must follow good news about these nodes if any of them is about to be reset."""
        resets = log.list_pending_resets(nodeids, self.now_ns)
        return [f"This is {self.fill(_TOO_LATE_FOR_NODES, resets)}."] if resets else []

    def describe_fully(self, group: Sequence[Span]) -> str:
        """Return the clause of `describe`, with a note if the state has recurred or is only inferred."""
        is_repeated = min(Counter(span.key for span in group).values()) > 1
        is_inferred = any(span.is_inferred for span in group)
        return self.describe(group, "inferred" if is_inferred else "", is_repeated=is_repeated)

    def describe_timer(self, group: Sequence[Span]) -> str:
        """Return a sentence about the group's running timer, or "" if it has none."""
        running = [span for span in group if not span.has_ended(self.now_ns)]
        return self.fill(group[0].row.timer, running) if running else ""

    def to_sentence(self, text: str) -> str:
        """Capitalize text, unless it starts with a name, and add a period."""
        return format_sentence(text, self.names.values())

    def fill(self, wording: str, group: Sequence[Span], **overrides: str) -> str:
        """Fill the placeholders in `wording` with values from `group`."""
        if "{awaited}" in wording:
            overrides["awaited"] = self._name_awaited_daemon(group)
        return fill_wording(wording, group, self.name_nodes, self.now_ns, **overrides)

    def _name_awaited_daemon(self, shutdowns: Sequence[Span]) -> str:
        """If these shutdowns are slow and simulated, return the daemon that they all wait for. Otherwise, return ""."""
        is_slow = all(span.get_duration_ns(self.now_ns) >= SLOW_SHUTDOWN_NS for span in shutdowns)
        if not is_slow or self.is_recorded or not self.nodes:
            return ""
        daemons = {self.nodes[span.node].next_daemon_to_stop for span in shutdowns}
        return daemons.pop() if len(daemons) == 1 else ""

    def _fill_clause(self, wording: str, group: Sequence[Span], *notes: str, **overrides: str) -> str:
        """Fill in the template `wording`. Use the name of the state instead if a required value is missing.

        Reports show all notes. Other text shows only the last note, which replaces any note in `wording`.
        """
        if notes and not self.is_retrospective:
            wording = remove_note(wording)
            notes = notes[-1:]
        clause = self.fill(wording, group, **overrides) or group[0].state.replace("_", " ")
        return add_notes(clause, notes)

    def has_known_end(self, span: Span) -> bool:
        """Return whether the condition that a span describes is known to have ended with the span."""
        if span.was_interrupted:
            return False
        if span.status.part is Part.KNET and span.next_state is State.INACTIVE:
            return False  # The node has only stopped monitoring its links.
        # A node that was separated and then counts as removed is still apart from the others.
        # Likewise, a link can still be down after a connection has been lost.
        inconclusive_states = (None, State.UNKNOWN, State.REMOVED, State.KNET_DOWN, span.state)
        return span.has_ended(self.now_ns) and span.next_state not in inconclusive_states

    def name_nodes(self, nodeids: Collection[int]) -> str:
        """Return the words for some nodes, such as `pve1 and pve2`."""
        names = [self.names.get(nodeid, f"node {nodeid}") for nodeid in nodeids]
        if self.is_recorded:
            return name_nodes(sorted(names, key=_pad_numbers))
        if self._is_whole_cluster(nodeids):
            return f"all {len(nodeids)} nodes"
        return name_nodes(names)

    def _is_whole_cluster(self, nodeids: Collection[int]) -> bool:
        """Return whether `nodeids` contains every node of a simulated cluster with more than two nodes."""
        return not self.is_recorded and len(nodeids) > 2 and self.names.keys() == set(nodeids)


def _pad_numbers(name: str) -> str:
    """Return a sort key that puts `pve2` before `pve10`."""
    return re.sub("[0-9]+", lambda number: number[0].zfill(10), name)
