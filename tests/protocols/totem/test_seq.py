"""Tests for sequence number comparison and the sort queue (`sq.h`)."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from totemviz.protocols.totem.seq import U32_MASK, seq_lt, seq_lte
from totemviz.protocols.totem.sort_queue import SortQueue
from totemviz.protocols.totem.wire import Mcast

U32S = st.integers(0, U32_MASK)


@pytest.mark.parametrize(
    ("a", "b", "before"),
    [
        (0, 1, True),
        (1, 0, False),
        (0xFFFFFFFF, 0, True),  # The aru of the first token is -1.
        (0, 0xFFFFFFFF, False),
        (0xFFFFFFFF, 0xFFFF, True),
        (0xFFFFFFFF, 0x10000, False),  # The wrapped range starts at 0x10000.
        (0x10000, 0xFFFFFFFF, True),
        (0x80000000, 0x7FFFFFFF, False),
        (0x7FFFFFFF, 0x80000001, True),
        (0xFFFFFFF0, 3, True),
        (7, 7, False),
    ],
)
def test_comparison(a: int, b: int, before: bool) -> None:
    assert seq_lt(a, b) is before
    assert seq_lte(a, b) is (before or a == b)


@given(U32S, U32S)
def test_exactly_one_of_before_equal_after(a: int, b: int) -> None:
    assert [seq_lt(a, b), a == b, seq_lt(b, a)].count(True) == 1


@given(st.integers(-60_000, 0x7FFFFFFF - 16384), st.integers(1, 16383))
def test_numbers_within_window_compare_correctly_across_wraparound(start: int, ahead: int) -> None:
    assert seq_lt(start & U32_MASK, (start + ahead) & U32_MASK)
    assert not seq_lt((start + ahead) & U32_MASK, start & U32_MASK)


def make_stored_message(seq: int):
    from totemviz.protocols.totem.effects import RingId
    from totemviz.protocols.totem.sort_queue import StoredMessage

    return StoredMessage(Mcast(1, 0, 1, seq, 0, RingId(1, 5), b""), b"")


@given(U32S, st.sets(st.integers(0, 40)), st.integers(0, 40))
def test_sort_queue_matches_set_model(head: int, offsets: set[int], release: int) -> None:
    queue = SortQueue(head)
    for offset in offsets:
        queue.insert((head + offset) & U32_MASK, make_stored_message((head + offset) & U32_MASK))
    queue.release((head + release) & U32_MASK)
    for offset in range(45):
        seq = (head + offset) & U32_MASK
        assert (seq in queue) is (offset in offsets and offset > release)
        assert queue.in_range(seq) is (offset > release)


def test_sort_queue_window_bounds() -> None:
    queue = SortQueue()
    assert queue.in_range(16383)
    assert not queue.in_range(16384)
    assert not queue.in_range(U32_MASK)


def test_miss_count_resets_when_message_arrives() -> None:
    queue = SortQueue()
    assert [queue.record_miss(3), queue.record_miss(3)] == [1, 2]
    queue.insert(3, make_stored_message(3))
    assert queue.record_miss(3) == 1
    copy = SortQueue()
    copy.copy_from(queue)
    queue.reset()
    assert 3 in copy
    assert 3 not in queue
