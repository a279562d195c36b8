"""Collapses repetitive rows in the sequence diagram into a fold, which is a single row that shows their count.

A routine row adds no new information. A background row is HA or status traffic, which a cluster sends constantly.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from enum import IntEnum
from itertools import groupby

from totemviz.formatting import format_count
from totemviz.model.narration.formatting import format_seqs
from totemviz.protocols.totem.states import RECOVERY
from totemviz.views.drawing.palette import Tone
from totemviz.views.sequence.rows import Row, RowKind, RowLabel

CONTEXT_ROWS = 2
"""The routine rows that stay visible on each side of a fold. With three nodes, they complete a lap."""

MIN_FOLDED_ROWS = 3


class Detail(IntEnum):
    """How much the sequence diagram shows.

    Attributes:
        ESSENTIAL: Repetitions are folded. Minor rows, HA traffic, and status traffic are hidden.
        ALL_MESSAGES: Repetitions are folded, but every message is shown.
        ALL_PACKETS: Nothing is folded, and the packets that only wake the token are shown too.
    """

    ESSENTIAL = 0
    ALL_MESSAGES = 1
    ALL_PACKETS = 2


def select_rows(rows: Sequence[Row], detail: Detail) -> list[Row]:
    """Return the rows that belong to a level of detail, before any of them are folded."""
    if detail is Detail.ALL_PACKETS:
        return list(rows)
    shows_minor = detail is Detail.ALL_MESSAGES
    return [row for row in rows if row.kind is not RowKind.CONTROL and (shows_minor or not row.is_minor)]


def fold_rows(rows: Sequence[Row], detail: Detail, cursor_row: Row | None = None) -> list[Row]:
    """Return the rows to draw at a level of detail. The `cursor_row` is never folded."""
    if detail is Detail.ALL_PACKETS:
        return list(rows)

    def can_fold(row: Row) -> bool:
        is_shown_message = row.is_background and detail is Detail.ALL_MESSAGES
        return row.is_routine and row is not cursor_row and not is_shown_message

    folded: list[Row] = []
    for is_foldable, run in groupby(select_rows(rows, detail), can_fold):
        if is_foldable:
            folded += _fold_run(list(run))
        else:
            folded += run
    return folded


def _fold_run(run: list[Row]) -> Iterator[Row]:
    """Yield the rows that stand for consecutive routine rows: a few of them, and folds for the others."""
    is_gather = all(row.kind is RowKind.JOIN for row in run)
    if is_gather and len(run) < MIN_FOLDED_ROWS:
        return  # Hide repeated join messages, because they would look like replies.
    is_forming = is_gather or all(map(_is_in_recovery, run))  # A membership change needs the space for its own rows.
    context_rows = 0 if is_forming else CONTEXT_ROWS
    has_fold = len(run) >= 2 * context_rows + MIN_FOLDED_ROWS
    middle = range(context_rows, len(run) - context_rows) if has_fold else range(0)
    hidden = {row for index, row in enumerate(run) if index in middle or row.is_background}
    for is_hidden, rows in groupby(run, lambda row: row in hidden):
        if is_hidden:
            yield from _summarize(list(rows))
        else:
            yield from rows


def _is_in_recovery(row: Row) -> bool:
    sender = row.lifelines.get(row.event.node)
    return sender is not None and sender.state == RECOVERY


def _is_one_ring(tokens: list[Row]) -> bool:
    """Return whether the hops of tokens form exactly one cycle. After a split, each ring has its own laps."""
    successors = {row.event.node: row.targets[0] for row in tokens}
    node = first_sender = tokens[0].event.node
    visited = set()
    while node in successors and node not in visited:
        visited.add(node)
        node = successors[node]
    return node == first_sender and visited == successors.keys()


def _summarize(rows: list[Row]) -> Iterator[Row]:
    """Yield a summary row for each kind of packet in the folded rows."""
    # A brief wait that ends within the fold must not seem to last for all of its laps.
    lifelines = {
        nodeid: line._replace(
            is_blocked=all(row.lifelines[nodeid].is_blocked for row in rows),
            is_stalled=rows[-1].lifelines[nodeid].is_stalled,
        )
        for nodeid, line in rows[0].lifelines.items()
    }
    for text in _describe_packets(rows):
        yield Row(RowKind.FOLD, rows[0].event, Tone.FAINT, (RowLabel(text),), lifelines)


def _describe_packets(rows: list[Row]) -> list[str]:
    """Return a description of each kind of packet in the folded rows.

    Messages are listed before tokens, unless the messages were sent after the last token hop.
    """
    texts = []
    if seqs := [row.seq for row in rows if row.kind is RowKind.MESSAGE]:
        texts.append(_describe_messages(seqs))
    if tokens := [row for row in rows if row.kind is RowKind.TOKEN]:
        texts.append(_describe_tokens(tokens))
        tokens_come_first = rows[: len(tokens)] == tokens
        if tokens_come_first:
            texts.reverse()
    if joins := sum(row.kind is RowKind.JOIN for row in rows):
        texts.append(f"{format_count(joins, 'more join message')} with unchanged sets")
    return texts


def _describe_messages(seqs: list[int]) -> str:
    if len(seqs) == 1:
        return f"{format_seqs(seqs)} is a hidden HA or status message"
    if len({*seqs}) < len(seqs):  # Each ring has its own sequence numbers.
        return f"{len(seqs)} hidden HA or status messages"
    return f"{format_seqs(seqs)} are hidden HA or status messages"


def _describe_tokens(tokens: list[Row]) -> str:
    hops_by_sender = Counter(row.event.node for row in tokens if not row.is_resent)
    laps = min(hops_by_sender[row.event.node] for row in tokens) if _is_one_ring(tokens) else 0
    if laps:
        text = format_count(laps, "more lap")
    elif hops_by_sender:
        text = format_count(len(tokens), "more hop")
    else:
        text = format_count(len(tokens), "more attempt")
    if all(map(_is_in_recovery, tokens)):
        return f"{text} in recovery"
    token_states = {f"{seq.text}, {aru.text}" for seq, aru, _ in (row.labels for row in tokens)}
    if len(token_states) == 1:
        text += f" with {token_states.pop()}"
    return text
