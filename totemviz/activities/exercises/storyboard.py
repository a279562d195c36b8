"""Records a test run of the learner's code as frames, which are the steps that the learner sees.

Each frame's headline describes what the code did without guessing why.
"""

from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum, auto
from itertools import groupby
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.activities.exercises.attacks import FaultKind
from totemviz.activities.exercises.catalog import STAGES
from totemviz.activities.exercises.member import Call, Snapshot
from totemviz.activities.exercises.reports import Frame, FrameValue, NodeState, Packet, TokenState
from totemviz.formatting import format_count, join_with_and, pluralize
from totemviz.sanitize import escape_controls

_MAX_LISTED = 4
_MAX_PRINTED_LINES = 5
_MAX_PRINTED_CHARS = 120
_MAX_PERIOD_LAPS = 3
"""The number of previous laps that a lap is compared with to detect a repetition."""
_SHOWN_WAITING_LAPS = 2
_MAX_COMPLETE_FRAMES = 20
"""The number of frames above which a failed run omits those that only pass the token or ignore a duplicate."""
_FAULT_VERBS = {FaultKind.LOSS: "drops", FaultKind.DELAY: "delays", FaultKind.DUPLICATE: "duplicates"}


class _Effect(IntEnum):
    """How much happens in a frame. `ROUTINE` is passing the token, printing, or setting the learner's own variables."""

    NONE = auto()
    ROUTINE = auto()
    WORK = auto()


class _Entry(NamedTuple):
    frame: Frame
    lap: int
    effect: _Effect


class Storyboard:
    """Records the frames of one run.

    Call `begin`, and add the visits, calls, and faults. Then get the frames from `finish_with_failure` or
    `finish_with_success`.

    Args:
        shows_variables: Whether the frames include the variables that the code has added.

    Attributes:
        packets: The packets to draw in the next frame.
    """

    def __init__(self, *, shows_variables: bool = True) -> None:
        self._shows_variables = shows_variables
        self.packets: list[Packet] = []
        self._entries: list[_Entry] = []
        self._nodes: dict[str, NodeState] = {}
        self._token = TokenState(0, 0)
        self._holder = ""
        self._is_passed = False
        self._lap = 0

    def begin(self, snapshots: Sequence[Snapshot]) -> None:
        """Set the state of all nodes, in ring order. The first node has the token."""
        self._nodes = {snapshot.node.name: snapshot.node for snapshot in snapshots}
        self._token = snapshots[0].token
        self._holder = snapshots[0].node.name

    def begin_visit(self, snapshot: Snapshot, queued_words: Sequence[str]) -> None:
        """Move the token to a node. `queued_words` contains the texts of the messages that the node has just queued."""
        name = snapshot.node.name
        self._holder = name
        self._is_passed = False
        is_first_visit = self._lap == 0
        if is_first_visit:
            self._add(f"{join_with_and(self._nodes)} form a ring, and {name} has the token.")
        first_node = next(iter(self._nodes))
        if name == first_node:
            self._lap += 1
        self._nodes[name] = self._filter_variables(snapshot).node
        if queued_words:
            self._add(f"{name} has {format_count(len(queued_words), 'new message')} to send.")

    def add_call(self, call: Call) -> Frame:
        """Add a recorded call, and return its frame."""
        before = self._filter_variables(call.before)
        after = self._filter_variables(call.after)
        self._nodes[call.node] = after.node
        if call.function in STAGES:
            self._token = after.token
            self._holder = call.node
            self._is_passed = bool(call.successor)
        work = [*_describe_messages(call, before, after), *_describe_aru(before.token, after.token)]
        passing = [f"passes the token to {call.successor}"] if call.successor else []
        values = tuple(_iter_values(call, before, after))
        clauses = [*work, *passing] or _describe_variables(before.node, after.node)
        has_changes = bool(clauses or values)
        actions = join_with_and(clauses, if_empty=f"runs {call.function}")
        frame = replace(
            self._create_frame(f"{call.node} {actions}."),
            node=call.node,
            function=call.function,
            lines=tuple(sorted(call.lines)),
            values=values,
            refused_word=call.refused_word,
        )
        if work:
            effect = _Effect.WORK
        elif call.printed or (has_changes and call.function != "start"):
            effect = _Effect.ROUTINE
        else:
            effect = _Effect.NONE
        self._entries.append(_Entry(frame, self._lap, effect))
        return frame

    def add_faults(self, packets: Sequence[Packet]) -> None:
        """Add a frame for each kind of fault and each target among the packets that have just been sent."""
        for kind, verb in _FAULT_VERBS.items():
            for target in self._nodes:
                affected = [packet for packet in packets if (packet.fault, packet.target) == (kind, target)]
                if kind is not FaultKind.DUPLICATE:  # A lost or delayed packet replaces the original.
                    self._remove_packets(replace(packet, fault=None) for packet in affected)
                self._remove_packets(affected)  # A packet can be lost more than once.
                self.packets += affected
                if affected:
                    messages = _name_messages([packet.seq for packet in affected])
                    self._add(f"The network {verb} {messages} on the way to {target}.")

    def note_arrival(self, packet: Packet) -> None:
        """Stop drawing a packet that has arrived, and any lost packets with the same message and target."""
        lost = (replace(packet, source=source, fault=FaultKind.LOSS) for source in self._nodes)
        self._remove_packets((packet, *lost))

    def end_after_waiting(self, node: str, function: str, waited_laps: int) -> None:
        """After a timeout, end the run at the last call to `function` on `node`.

        The first few of the `waited_laps` are kept, and the rest are collapsed into one frame.
        """
        entries = self._entries
        while (entries[-1].frame.node, entries[-1].frame.function) != (node, function):
            entries.pop()
        first_lap = self._lap - waited_laps + _SHOWN_WAITING_LAPS
        lap_count = entries[-1].lap - first_lap
        if lap_count > 1:
            start = next(index for index, entry in enumerate(entries) if entry.lap == first_lap)
            *_, last_collapsed, _faulty_call = entries
            summary = _summarize(last_collapsed.frame, f"The token completes {lap_count} more laps.")
            entries[start:-1] = [_Entry(summary, first_lap, _Effect.WORK)]

    def finish_with_failure(self, headline: str) -> list[Frame]:
        """Return the frames of a failed run. The last frame shows the faulty call, with `headline` as its headline."""
        *earlier, faulty = self._entries
        frames = list(_merge_repeated_laps(earlier))
        if len(frames) > _MAX_COMPLETE_FRAMES:
            frames = [frame for frame in frames if not _changes_nothing(frame)]
        return [*frames, replace(faulty.frame, headline=headline)]

    def finish_with_success(self, headline: str) -> list[Frame]:
        """Return the frames without the idle laps at the end, followed by the final state with `headline`."""
        entries = self._entries
        while entries[-1].effect < _Effect.WORK and entries[-1].lap > 1:
            entries.pop()
        return [*_merge_repeated_laps(entries), _summarize(replace(entries[-1].frame, packets=()), headline)]

    def _filter_variables(self, snapshot: Snapshot) -> Snapshot:
        if self._shows_variables:
            return snapshot
        return snapshot._replace(node=replace(snapshot.node, variables={}))

    def _remove_packets(self, packets: Iterable[Packet]) -> None:
        removed = set(packets)
        self.packets = [packet for packet in self.packets if packet not in removed]

    def _add(self, headline: str) -> None:
        self._entries.append(_Entry(self._create_frame(headline), self._lap, _Effect.WORK))

    def _create_frame(self, headline: str) -> Frame:
        nodes = tuple(self._nodes.values())
        return Frame(headline, nodes, self._token, self._holder, self._is_passed, tuple(self.packets))


# Headlines and values


def _name_messages(seqs: Sequence[int]) -> str:
    if len(seqs) > _MAX_LISTED:
        return f"{len(seqs)} messages"
    return f"{pluralize(seqs, 'message', 'messages')} {join_with_and(map(str, seqs))}"


def _describe_messages(call: Call, before: Snapshot, after: Snapshot) -> Iterator[str]:
    seqs_by_verb = {
        "receives": [call.seq] if call.seq else [],
        "resends": call.resent,
        "removes the request for": sorted({*before.token.rtr} - {*after.token.rtr, *call.resent}),
        "requests": sorted({*after.token.rtr} - {*before.token.rtr}),
        "multicasts": call.sent,
        "delivers": call.delivered,
        "discards": sorted({*before.node.copies} - {*after.node.copies}),
    }
    previous: list[int] = []
    for verb, seqs in seqs_by_verb.items():
        if seqs:
            is_same_message = seqs == previous and len(seqs) == 1
            yield f"{verb} it" if is_same_message else f"{verb} {_name_messages(seqs)}"
            previous = seqs


def _describe_aru(before: TokenState, after: TokenState) -> Iterator[str]:
    if after.aru != before.aru:
        yield f"{'raises' if after.aru > before.aru else 'lowers'} the aru to {after.aru}"
    if after.lowered_by != before.lowered_by:
        yield f"sets lowered_by to {after.lowered_by}"


def _describe_variables(before: NodeState, after: NodeState) -> list[str]:
    return [f"sets {name} to {value}" for name, value in after.variables.items() if before.variables.get(name) != value]


def _format_fields(snapshot: Snapshot) -> dict[str, str]:
    node, token = snapshot
    return {
        "node.queue": f"[{_abbreviate(node.queue)}]",
        "node.copies": f"{{{_abbreviate(node.copies)}}}",
        "node.aru": str(node.aru),
        "token.seq": str(token.seq),
        "token.rtr": f"[{_abbreviate(token.rtr)}]",
        "token.aru": str(token.aru),
        "token.lowered_by": repr(token.lowered_by),
        **node.variables,
    }


def _abbreviate(items: Sequence[object]) -> str:
    shown = items if len(items) <= _MAX_LISTED else (items[0], f"({len(items) - 2} more)", items[-1])
    return ", ".join(map(str, shown))


def _iter_values(call: Call, before: Snapshot, after: Snapshot) -> Iterator[FrameValue]:
    if call.seq:
        yield FrameValue("seq", str(call.seq))
    if before != after:
        old = _format_fields(before)
        for name, new in _format_fields(after).items():
            if new != old.get(name):
                yield FrameValue(name, new, old.get(name, ""))
    lines = call.printed.splitlines()
    for line in lines[:_MAX_PRINTED_LINES]:
        yield FrameValue("print", escape_controls(line[:_MAX_PRINTED_CHARS]))
    if len(lines) > _MAX_PRINTED_LINES:
        yield FrameValue("print", f"({format_count(len(lines) - _MAX_PRINTED_LINES, 'more line')})")


# Merging repetitive frames


def _get_repetition_key(frame: Frame) -> tuple[object, ...]:
    """Return a key to detect repeated frames, in which a node runs the same lines and changes the same variables."""
    return frame.node, frame.function, frame.lines, [value.name for value in frame.values]


def _changes_nothing(frame: Frame) -> bool:
    shows_only_argument = all(value.name == "seq" for value in frame.values)
    return frame.function in ("update_and_pass", "on_message") and shows_only_argument


def _summarize(frame: Frame, headline: str) -> Frame:
    """Return a copy of a frame with a new headline and without the details of its call."""
    return replace(frame, headline=headline, node="", function="", lines=(), values=())


def _merge_repeated_laps(entries: Sequence[_Entry]) -> Iterator[Frame]:
    """Yield the frames in which something happens. Consecutive laps that repeat a recent lap become one frame."""
    visible = (entry for entry in entries if entry.effect > _Effect.NONE)
    laps = [[entry.frame for entry in lap] for _, lap in groupby(visible, lambda entry: entry.lap)]
    keys = [[_get_repetition_key(frame) for frame in lap] for lap in laps]

    def is_repeat(index: int) -> bool:
        return keys[index] in keys[max(0, index - _MAX_PERIOD_LAPS) : index]

    for are_repeats, indexes in groupby(range(len(laps)), is_repeat):
        group = [laps[index] for index in indexes]
        if are_repeats and len(group) > 1:
            *_, last_lap = group
            yield _summarize(last_lap[-1], f"The same steps repeat for {len(group)} more laps.")
        else:
            yield from _merge_bursts([frame for lap in group for frame in lap])


def _merge_bursts(frames: Sequence[Frame]) -> Iterator[Frame]:
    """Yield the frames. If a node handles several messages identically, merge the frames after the first."""
    for _, group in groupby(frames, _get_repetition_key):
        first, *others = group
        yield first
        if first.function == "on_message" and len(others) > 1:
            yield _summarize(others[-1], f"{first.node} runs the same lines for {len(others)} more messages.")
        else:
            yield from others
