"""Puzzle solutions as one line of text, such as `break-order:AQ...`, which `totemviz lesson` and links accept.

The moves are encoded, so that the line doesn't give away the solution to someone who only sees it.
"""

import base64
import re
from collections.abc import Sequence

import msgspec

from totemviz.activities.puzzles.attack import PuzzleAttack
from totemviz.activities.puzzles.level import MAX_MOVES, Level, LevelError
from totemviz.activities.puzzles.moves import Move

_SHARED_SOLUTION = re.compile(r"(?:.*#lesson=)?(?P<name>.+):(?P<code>[\w-]*)", re.ASCII)


def encode_solution(name: str, moves: Sequence[Move]) -> str:
    """Return the line that shares a solution. `name` is the name of a bundled level, or the name of a level file."""
    padded_code = base64.urlsafe_b64encode(msgspec.msgpack.encode(moves)).decode()
    return f"{name}:{padded_code.rstrip('=')}"


def split_solution(text: str) -> tuple[str, str | None]:
    """Split a shared line or link into the level's name and the encoded moves. For other text, return (text, None)."""
    match = _SHARED_SOLUTION.fullmatch(text.strip())
    return (match["name"], match["code"]) if match else (text, None)


def decode_solution(level: Level, code: str) -> tuple[Move, ...]:
    """Return the moves that `split_solution` found. Raise `LevelError` unless they win the level."""
    padded_code = f"{code}=="  # The decoder ignores any excess padding.
    try:
        moves = msgspec.msgpack.decode(base64.urlsafe_b64decode(padded_code), type=tuple[Move, ...])
    except ValueError, msgspec.MsgspecError:
        raise LevelError("The shared solution is damaged or incomplete. Copy the whole line again.") from None
    attack = PuzzleAttack.play(level, moves[:MAX_MOVES])
    were_all_moves_made = tuple(attack.moves) == moves
    if not (attack.is_won and were_all_moves_made):
        raise LevelError(f"The shared moves don't solve this version of {level.name}. Ask for a new solution.")
    return moves
