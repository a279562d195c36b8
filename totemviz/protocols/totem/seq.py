"""Comparison of 32-bit sequence numbers with wraparound (`sq.h: sq_lt_compare`).

If either number is above 0x80000000, both are shifted down by 0x10000 before the comparison, so 0xffffffff counts as
-1. The first token of a ring uses that value as its aru, to show that no node is missing a message yet.
"""

U32_MASK = 0xFFFFFFFF
_HALF = 0x80000000
_ADJUST = 0x10000


def seq_lt(a: int, b: int) -> bool:
    """Return whether sequence number `a` precedes `b`, allowing for wraparound."""
    if a > _HALF or b > _HALF:
        return ((a - _ADJUST) & U32_MASK) < ((b - _ADJUST) & U32_MASK)
    return a < b


def seq_lte(a: int, b: int) -> bool:
    """Return whether sequence number `a` precedes or equals `b`, allowing for wraparound."""
    return a == b or seq_lt(a, b)
