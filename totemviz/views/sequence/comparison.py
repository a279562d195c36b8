"""The comparison of two runs packet by packet: its lines, the selected difference, and the sentences about it."""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import groupby, islice, takewhile
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.labels import PACKET_LABELS
from totemviz.events.timeline import Timeline
from totemviz.formatting import format_count, format_duration
from totemviz.jobs import Job, scale_progress
from totemviz.model.debugger.cursor import BEFORE_START, Cursor
from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.packet_fields import EMPTY
from totemviz.model.state.cluster import ClusterState
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.views.drawing.text import truncate
from totemviz.views.sequence.alignment import Item, Pair, align, iter_items
from totemviz.views.sequence.folding import Detail, select_rows
from totemviz.views.sequence.rows import MAX_LABEL_WIDTH, Row, RowBuilder, RowKind

CHUNK_EVENTS = 1_000
"""The number of events between two progress reports. The rows also begin this much before the runs diverge."""

_LANDMARKS = (ev.Intervened, ev.TimerExpired, MembershipInstalled, ev.NodeFenced)
"""The events that are shown even if both runs have them, because they give the differences their context."""


class Fold(NamedTuple):
    """A line that counts hidden packets, the last of which is `last`. The wordings are ordered from long to short."""

    last: Pair
    wordings: tuple[str, ...]


@dataclass(eq=False)
class PacketComparison:
    """The aligned packets of two runs, with one selected difference.

    Attributes:
        pairs: All packets and events since the runs diverged.
        names: The names of this run and of the other run.
        state: A state that has the nodes of this run.
        start_ns: When the runs diverge.
        end_ns: The time up to which they were compared.
        index: The index of the selected difference in `stops`.
        scroll: The number of lines by which the user has scrolled away from it.
    """

    pairs: list[Pair]
    names: tuple[str, str]
    state: ClusterState
    start_ns: int
    end_ns: int
    index: int = 0
    scroll: int = 0
    is_folded: bool = True

    def __post_init__(self) -> None:
        self.stops = [pair for pair in self.pairs if pair.is_stop]
        self.lines = list(_fold(self.pairs))

    @property
    def selected(self) -> Pair | None:
        """The selected difference, or None if there are no differences."""
        return self.stops[self.index] if self.stops else None

    def select_next(self, direction: int) -> None:
        """Select the next (1) or the previous (-1) difference, if there is one."""
        self.index = max(0, min(len(self.stops) - 1, self.index + direction))
        self.scroll = 0

    def toggle_folds(self) -> None:
        """Show every packet, or fold them again."""
        self.is_folded = not self.is_folded
        self.lines = list(_fold(self.pairs)) if self.is_folded else list(self.pairs)
        self.scroll = 0

    def choose_lines(self, count: int) -> list[Pair | Fold]:
        """Return the `count` visible lines around the selected one, and limit `scroll` to the lines that exist."""
        if 2 * len(self.lines) <= count:  # There is room for an empty fold after each line.
            return [
                shown
                for line in self.lines
                for shown in (line, Fold(line.last if isinstance(line, Fold) else line, ()))
            ]
        last_top = max(0, len(self.lines) - count)
        selected_index = self.lines.index(self.selected) if self.selected else 0
        usual_top = max(0, min(selected_index - count * 2 // 3, last_top))
        top = max(0, min(usual_top + self.scroll, last_top))
        self.scroll = top - usual_top
        return self.lines[top : top + count]

    @property
    def sentences(self) -> tuple[str, str]:
        """The headline about the selected difference, and a second sentence."""
        if self.selected is None:
            headline = f"No notable packet differs in the first {format_duration(self.end_ns)} of the two runs."
            return headline, "The times and the routine traffic aren't compared."
        period = f"the {format_duration(self.end_ns - self.start_ns)} after the runs diverge"
        return self._describe(self.selected), f"This is difference {self.index + 1} of {len(self.stops)} in {period}."

    def _describe(self, pair: Pair) -> str:
        row = pair.first.row
        if pair.ours is None or pair.theirs is None:
            return f"Only in {'this' if pair.ours else 'the other'} run, {self._describe_item(pair.first)}."
        assert isinstance(row.event.body, ev.DatagramSent)
        packet = f"message {row.seq}" if row.kind is RowKind.MESSAGE else PACKET_LABELS[row.event.body.kind]
        packet += f" from {format_node(self.state, row.event.node)}"
        if not pair.new_fields:
            return f"Only in {'this' if row.is_lost else 'the other'} run, {packet} is lost."
        name = pair.new_fields[0]
        return f"In {packet}, {name} is {contrast_field(pair, name)}."

    def _describe_item(self, item: Item) -> str:
        row = item.row
        body = row.event.body
        node = format_node(self.state, row.event.node)
        if isinstance(body, ev.TimerExpired):
            return f"the {row.text} expires on {format_nodes(self.state, sorted(row.outcomes))}"
        if isinstance(body, MembershipInstalled):
            return f"there is a {row.text}"
        if not isinstance(body, ev.DatagramSent):
            return f"{node} {row.text}"
        if row.kind is not RowKind.MESSAGE:
            return f"{node} {'resends' if row.is_resent else 'sends'} {PACKET_LABELS[body.kind]}"
        if not row.is_retransmission:  # The other run probably uses the number for another message.
            return f"{node} sends “{truncate(item.fields['payload'], MAX_LABEL_WIDTH)}” as message {row.seq}"
        return f"{node} resends message {row.seq}{' during recovery' if row.is_recovered else ''}"


def compare_packets_job(
    ours: Timeline, theirs: Timeline, names: tuple[str, str], end_ns: int, session_cursor: Cursor
) -> Job[PacketComparison]:
    """Return a job that compares two runs, which have both been simulated up to `end_ns`.

    `session_cursor` is on a run with the same events as `ours`. It doesn't move, but its saved states are reused.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    events = islice(zip(ours, theirs, strict=False), 1, None)  # The first event has only the settings.
    common_count = min(len(ours), len(theirs))
    fork_id = next((our_event.id for our_event, their_event in events if our_event != their_event), common_count - 1)
    start_id = max(BEFORE_START, fork_id - CHUNK_EVENTS)
    our_cursor = session_cursor.fork(ours, min(start_id, session_cursor.position))
    their_cursor = our_cursor.fork(theirs, our_cursor.position) if ours.start == theirs.start else Cursor(theirs)
    our_rows, state = yield from scale_progress(_build_rows_job(our_cursor, start_id), 0, 2)
    their_rows, their_state = yield from scale_progress(_build_rows_job(their_cursor, start_id), 1, 2)
    # Begin with the packets that are in flight, because the user might have acted on one of them.
    in_flight = (row for row in (*our_rows, *their_rows) if any(event.id >= fork_id for event in row.outcomes.values()))
    first_id = min([fork_id, *(row.event.id for row in in_flight)])
    sides: tuple[list[Item], list[Item]] = [], []
    for items, rows, final_state in zip(sides, (our_rows, their_rows), (state, their_state), strict=True):
        for item in iter_items([row for row in rows if row.event.id >= first_id], final_state):
            items.append(item)
            yield 1.0
    start_ns = min(ours[fork_id].time_ns, theirs[fork_id].time_ns)
    return PacketComparison(align(*sides), names, state, start_ns, end_ns)


def _build_rows_job(cursor: Cursor, start_id: int) -> Job[tuple[list[Row], ClusterState]]:
    """Return a job that builds the rows after the event `start_id`, and the state after them."""
    timeline = cursor.timeline
    while cursor.position < start_id:
        cursor.move_to(min(start_id, cursor.position + CHUNK_EVENTS))
        yield cursor.position / len(timeline)
    builder = RowBuilder(cursor.state)
    while builder.end < len(timeline):
        builder.add_events(timeline[builder.end : builder.end + CHUNK_EVENTS])
        yield builder.end / len(timeline)
    return select_rows(builder.rows, Detail.ESSENTIAL), cursor.state


def _fold(pairs: list[Pair]) -> Iterator[Pair | Fold]:
    """Yield the differences and their context, and folds for the packets between them."""
    landmarks = [pair for pair in pairs if isinstance(pair.first.row.event.body, _LANDMARKS)]
    # The same timeout on one node after another needs only one line.
    shown_landmarks = {next(group) for _, group in groupby(landmarks, lambda pair: pair.first.row.text)}
    for is_shown, group in groupby(pairs, lambda pair: pair.is_stop or pair in shown_landmarks or pair.is_lost_once):
        if is_shown:
            yield from group
            continue
        packets = [pair for pair in group if pair.first.fields]
        # The packets that match at the end show that the runs have converged.
        matching = list(
            takewhile(lambda pair: pair.ours and pair.theirs and not pair.changed_fields, reversed(packets))
        )
        if rest := packets[: len(packets) - len(matching)]:
            follows_difference = any(pair.is_stop for pair in pairs[: pairs.index(rest[0])])
            yield Fold(rest[-1], _label_fold(rest, follows_difference=follows_difference))
        if matching:
            yield Fold(packets[-1], (format_count(len(matching), "matching packet"),))


def _label_fold(packets: list[Pair], *, follows_difference: bool) -> tuple[str, str]:
    """Return a long and a short label for folded packets that don't all match."""
    count = format_count(len(packets), "packet")
    own_count = sum(pair.ours is not None for pair in packets)
    other_count = sum(pair.theirs is not None for pair in packets)
    shared_count = own_count + other_count - len(packets)
    if shared_count < len(packets) / 2:  # The runs diverge, for example if only one is in the gather state.
        return f"{format_count(own_count, 'packet')} in this run, {other_count:,} in the other run", count
    kinds = "minor or repeated" if follows_difference else "minor"
    return f"{count}, only {kinds} differences", count


def contrast_field(pair: Pair, name: str) -> str:
    """Return both values of a field, such as `70 instead of 71`."""
    template = "“{}”" if name == "payload" else "{}"
    values = (template.format(item.fields[name]) for item in (pair.ours, pair.theirs) if item)
    return " instead of ".join("empty" if value == EMPTY else value for value in values)
