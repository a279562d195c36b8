"""The intended solution of each bundled level, which its last hint describes."""

from totemviz.activities.catalog import load_all_levels
from totemviz.activities.puzzles.moves import QUIET, Cue, CueKind, Move, Node, Verb

LEVELS = {level.name: level for level in load_all_levels()}


def tamper(verb: str, value: int, node: Node, transmission: int = 1, kind: CueKind = CueKind.MESSAGE) -> Move:
    """Return a move that applies to the packet that carries `value`, or to the token after it."""
    return Move(Cue(kind, value, transmission), node, Verb(verb))


def when_quiet(verb: str, node: Node) -> Move:
    """Return a move at the next quiet turn."""
    return Move(QUIET, node, Verb(verb))


CUT_A_AT_OK = Move(Cue(CueKind.OK, 4096), "A", Verb.CUT_POWER)
CUT_B_AT_OK = Move(Cue(CueKind.OK, 6144), "B", Verb.CUT_POWER)
CUT_C_AT_OK = Move(Cue(CueKind.OK, 8192), "C", Verb.CUT_POWER)

SOLUTIONS = {
    "break-order": (tamper("delay", 8192, "B"),),
    "break-resend": (tamper("drop", 4096, "C"),),
    "break-lost-token": (tamper("drop", 8192, "A", kind=CueKind.TOKEN),),
    "break-freeze": (when_quiet("cut_power", "C"), when_quiet("write", "A")),
    "break-recovery": (tamper("drop", 8192, "B"), CUT_C_AT_OK),
    "break-second-reading": (tamper("drop", 4096, "C"), CUT_A_AT_OK),
    "break-catch-up": (when_quiet("cut_power", "C"), when_quiet("write", "A"), when_quiet("boot", "C")),
    "break-quorum": (when_quiet("isolate", "C"), when_quiet("write", "A"), when_quiet("write", "C")),
    "break-fencing": (when_quiet("isolate", "C"),),
    "break-lost-ok": (tamper("drop", 6144, "A"), tamper("drop", 6144, "C"), CUT_B_AT_OK),
}
