"""The format of a level file, which the guide "Write a level" describes.

A level is a puzzle in which one protocol rule is disabled. The learner attacks the cluster with moves, such as
dropping a packet, and then watches a replay of the same moves with the rule enabled.

A level might come from a stranger. It therefore only selects from fixed rules, goals, and moves, and everything that
affects the running time has a limit.
"""

from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Annotated, Literal

import msgspec

from totemviz.activities.puzzles.cluster import GUEST_NODE_ID, VMID
from totemviz.activities.puzzles.goals import Goal
from totemviz.activities.puzzles.moves import CueKind, Node, Turn, Verb, list_playable
from totemviz.activities.tracks import PUZZLE_TRACK
from totemviz.errors import UserError, suggest_names
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.fileio.strict_toml import find_line_number
from totemviz.filetypes.small_text import read_small_text
from totemviz.model.narration.formatting import RULE_NAMES
from totemviz.protocols.totem.config import Quirks, Rules
from totemviz.sanitize import escape_controls
from totemviz.sim.scenario import HaSpec, Scenario, WatchSpec
from totemviz.sim.scenario_limits import parse_bounded_toml
from totemviz.units import SECOND, Duration

SAFE_DELIVERY = "safe_delivery"
"""The one rule that the real corosync lacks. A level about it is played with every real rule on."""

PUZZLE_RULE_NAMES = RULE_NAMES | {SAFE_DELIVERY: "safe delivery"}

MAX_MOVES = 3
MAX_SETTLE_NS = 30 * SECOND
MAX_WAIT_NS = 300 * SECOND
_MAX_QUOTED_LENGTH = 40

type _Line = Annotated[str, msgspec.Meta(min_length=1, max_length=100)]
type _Text = Annotated[str, msgspec.Meta(min_length=1, max_length=600)]
type _PacketVerbs = tuple[Literal["drop", "delay", "duplicate"], ...]
type _NodeVerbs = tuple[Literal["write", "cut_power", "boot", "isolate", "reconnect"], ...]


class LevelError(UserError):
    """An invalid level or solution. The message gives the file, the line, and the fix."""


class AllowedMoves(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The verbs that the learner can use at each kind of moment. The fields are the values of `CueKind`."""

    message: _PacketVerbs = ()
    token: _PacketVerbs = ()
    ok: _NodeVerbs = ()
    quiet: _NodeVerbs = ()

    def list_verbs(self, kind: CueKind) -> tuple[Verb, ...]:
        """Return the verbs for one kind of moment, without duplicates."""
        return tuple(verb for verb in Verb if verb in getattr(self, kind))


class Explanation(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The text that closes a level.

    Attributes:
        why: How the rule prevents the damage.
        cost: What the rule costs.
        limits: Which other mechanism would repair the damage later, or what the rule can't prevent.
        source: The upstream function that implements the rule.
    """

    why: _Text
    cost: _Text
    limits: _Text
    source: _Line


class _LevelFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The keys of a level file. `Level` describes them."""

    title: _Line
    rule: str
    also_without: tuple[str, ...] = ()
    effect: _Line
    setup: _Text
    goal: Goal
    task: _Line
    fewest_moves: Annotated[int, msgspec.Meta(ge=1, le=MAX_MOVES)]
    hints: Annotated[tuple[_Text, ...], msgspec.Meta(min_length=1, max_length=5)]
    opening: tuple[Node, ...] = ()
    closing: tuple[Node, ...] = ()
    settle: Duration = Duration(10 * SECOND)
    wait: Duration = Duration(0)
    moves: AllowedMoves
    explanation: Explanation


class Level(_LevelFile, frozen=True, kw_only=True):
    """A validated level. Get one from `load_level`.

    Attributes:
        path: The file.
        title: The name in menus and in the header.
        rule: The rule that is off during the attack and on during the replay, as a key of `PUZZLE_RULE_NAMES`.
        also_without: The rules that are off in both runs, because they would hide the damage.
        effect: One sentence about how the nodes behave without the rule.
        setup: The introduction.
        goal: The damage that wins the level.
        task: The goal, as an instruction.
        fewest_moves: The length of the shortest solution, which the solver confirms.
        hints: The hints, from the vaguest to the solution.
        opening: The nodes whose admins write, at the same time, when the attack begins.
        closing: The nodes whose admins write after the learner's last turn.
        settle: The virtual time that the cluster gets after the opening, the closing, and each move at a quiet turn.
        wait: The additional virtual time before the goal is checked for the last time.
        moves: What the learner can do.
        explanation: The text after the replay.
    """

    path: Path

    @property
    def name(self) -> str:
        """The name on the command line and in saved progress, such as `break-order`."""
        return self.path.stem

    @property
    def number(self) -> int:
        """The position in the track, from 1, or 0 for a user's own file, even if it has the name of a bundled level."""
        is_bundled = self.name in PUZZLE_TRACK.lessons and self.path.parent.resolve() == find_lessons_dir()
        return PUZZLE_TRACK.lessons.index(self.name) + 1 if is_bundled else 0

    @property
    def is_tutorial(self) -> bool:
        """Whether this is the first level of the track, which teaches the controls."""
        return self.number == 1

    def preselect(self, turn: Turn) -> int | None:
        """Return the index of the target that is selected when a turn begins, or None if the learner must choose."""
        indexes = list_playable(turn.targets)
        must_choose = len(indexes) != 1 and not self.is_tutorial
        return None if must_choose else indexes[0]

    @property
    def rule_name(self) -> str:
        """The name of the rule as it appears in a sentence, such as "the retransmit list"."""
        return PUZZLE_RULE_NAMES[self.rule]

    def build_scenario(self, *, has_rule: bool) -> Scenario:
        """Return the cluster for the attack or, with `has_rule`, for the replay."""
        disabled_rules = set(self.also_without)
        if not has_rule:
            disabled_rules.add(self.rule)
        disabled_rules.discard(SAFE_DELIVERY)  # The simulator controls safe delivery with `Quirks`, not `Rules`.
        has_safe_delivery = has_rule and self.rule == SAFE_DELIVERY
        return Scenario(
            title=self.title,
            ha=HaSpec(guests={VMID: GUEST_NODE_ID}, managed=self.goal is Goal.GUEST_RUNS_TWICE),
            watch=WatchSpec(f"{VMID}.conf"),
            rules=Rules(**dict.fromkeys(disabled_rules, False)),
            quirks=Quirks(only_agreed_delivery=not has_safe_delivery),
        )


def load_level(path: Path) -> Level:
    """Read and validate a level file. Raise `UserError` if it is unreadable or invalid."""
    try:
        return parse_level(read_small_text(path), path)
    except OSError as error:
        raise LevelError(f"Can't read {path}: {error.strerror}.") from None


def parse_level(text: str, path: Path) -> Level:
    """Parse and validate the TOML of a level. Raise `LevelError` if it is invalid."""
    file = parse_bounded_toml(
        text, path, _LevelFile, LevelError, lambda _: ". The guide “Write a level” describes all fields.", _clean_texts
    )
    if first_error := next(_iter_errors(file), None):
        key, message = first_error
        raise LevelError(f"{path}:{find_line_number(text, [key])}: {message}")
    return Level(**msgspec.structs.asdict(file), path=path)


def _clean_texts(value: object) -> object:
    """Join the lines of every text in a TOML document, and escape its control characters."""
    if isinstance(value, dict):
        return {key: _clean_texts(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_clean_texts(item) for item in value]
    return escape_controls(" ".join(value.split())) if isinstance(value, str) else value


def _describe_unknown_rule(rule: str, valid_names: Collection[str]) -> str:
    shortened = rule[:_MAX_QUOTED_LENGTH]
    return f"unknown rule {shortened!r}; {suggest_names(valid_names, shortened)}"


def _iter_errors(file: _LevelFile) -> Iterator[tuple[str, str]]:
    """Yield (key, message) for each error that the types of the fields don't catch."""
    if file.rule not in PUZZLE_RULE_NAMES:
        yield "rule", _describe_unknown_rule(file.rule, PUZZLE_RULE_NAMES)
    for rule in file.also_without:
        if rule == file.rule:
            yield "also_without", f"the replay needs {rule}, so remove it from also_without"
        elif rule not in RULE_NAMES:
            yield "also_without", _describe_unknown_rule(rule, RULE_NAMES)
    writers = (*file.opening, *file.closing)
    if len(set(writers)) < len(writers):
        key = "closing" if file.closing else "opening"
        yield key, "each admin writes only once, so name each node only once"
    if not 0 < file.settle <= MAX_SETTLE_NS:
        yield "settle", f"settle is out of range; use more than 0s and at most {Duration(MAX_SETTLE_NS)}"
    if not 0 <= file.wait <= MAX_WAIT_NS:
        yield "wait", f"wait is out of range; use at most {Duration(MAX_WAIT_NS)}"
    allows_a_move = any(file.moves.list_verbs(kind) for kind in CueKind)
    # Every level has a quiet turn. The other kinds of turn occur only after a write.
    has_turn = file.moves.quiet or (writers and allows_a_move)
    if not has_turn:
        yield "moves", "the learner never gets a turn; allow a move at quiet, or allow another move and set opening"
