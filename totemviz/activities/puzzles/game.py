"""A learner's progress through one level: the attack, undo, hints, and the replay with the rule enabled.

After a win, the learner's moves are replayed with the rule enabled.
"""

from collections.abc import Sequence
from enum import Enum, auto
from typing import NamedTuple

from totemviz.activities.puzzles.attack import PuzzleAttack
from totemviz.activities.puzzles.level import Level
from totemviz.activities.puzzles.moments import DAMAGE_BY_RULE, NotableMoment
from totemviz.activities.puzzles.moves import Move, Target, Verb, list_playable
from totemviz.session.session import Session


class Phase(Enum):
    """The part of a level that the learner is in.

    Attributes:
        SETUP: The learner reads the introduction.
        TURN: The run waits for a decision.
        FAILED: The attack has ended without reaching the goal.
        WON: The attack has reached the goal.
        REPLAY: The learner watches the same moves with the rule on.
        EXPLANATION: The learner reads the closing text.
    """

    SETUP = auto()
    TURN = auto()
    FAILED = auto()
    WON = auto()
    REPLAY = auto()
    EXPLANATION = auto()


class Review:
    """A cursor that steps through the moments of an attack. After the last moment comes the present state.

    The constructor takes the attack, which can still grow.

    Attributes:
        session: The attack's timeline, with the cursor at the current position.
        index: The index of the current moment, or the number of moments if the present is shown.
    """

    def __init__(self, attack: PuzzleAttack) -> None:
        self.attack = attack
        self.session = Session(attack.cluster.world.timeline)
        self.index = 0

    @property
    def moment(self) -> NotableMoment | None:
        """The current moment, or None if the present is shown."""
        moments = self.attack.moments
        return moments[self.index] if self.index < len(moments) else None

    def go_to(self, index: int) -> None:
        """Show the moment with this index. An index past the last moment shows the present."""
        self.index = max(0, min(index, len(self.attack.moments)))
        world = self.attack.cluster.world
        if self.moment is None:
            self.session.seek(world.event_count - 1, world.now_ns)
        else:
            self.session.seek(self.moment.event_id, time_ns=0)

    def go_to_present(self) -> None:
        """Show the current turn, or the result if the attack has ended."""
        self.go_to(len(self.attack.moments))


class Outcomes(NamedTuple):
    """The same moves, without and with the level's rule."""

    without_rule: Review
    with_rule: Review


class Game:
    """The state of a level while a learner plays it.

    Args:
        level: The level.
        shared_moves: A solution that someone else has shared, which `proceed` plays instead of the first turn.

    Attributes:
        phase: The part of the level that the learner is in.
        review: The run on the screen, and the position in it.
        outcomes: Both runs once the replay has begun, and otherwise None.
        selected: The index of the chosen target of the current turn, or None if the learner has yet to choose.
        hints_shown: The number of hints that the learner has asked for.
    """

    def __init__(self, level: Level, shared_moves: Sequence[Move] = ()) -> None:
        self.level = level
        self.shared_moves = tuple(shared_moves)
        self.phase = Phase.SETUP
        self.attack = PuzzleAttack(level)
        self.review = Review(self.attack)
        self.review.go_to_present()
        self.outcomes: Outcomes | None = None
        self.selected: int | None = None
        self.hints_shown = 0
        self.decisions: list[Move | None] = []
        """The learner's move at each turn so far, or None for a pass."""

    @property
    def targets(self) -> tuple[Target, ...]:
        """The packets or nodes that the learner can choose now."""
        return self.attack.turn.targets if self.attack.turn else ()

    @property
    def chosen(self) -> Target | None:
        """The selected packet or node, or None if there is none."""
        return None if self.selected is None else self.targets[self.selected]

    @property
    def damage(self) -> NotableMoment | None:
        """The moment at which a winning attack exploited the missing rule, or None if there is no such moment."""
        if not self.attack.is_won:
            return None
        kind = DAMAGE_BY_RULE[self.level.rule].kind
        return next((moment for moment in reversed(self.attack.moments) if moment.kind is kind), None)

    @property
    def can_undo(self) -> bool:
        """Whether the learner has made a decision that `undo` can take back."""
        return bool(self.decisions)

    @property
    def decisive_moment(self) -> NotableMoment | None:
        """The first moment of the replay at which the level's rule acts, or None if there is none."""
        if self.outcomes is None:
            return None
        moments = self.outcomes.with_rule.attack.moments
        return next((moment for moment in moments if moment.kind.rule == self.level.rule), None)

    @property
    def defense(self) -> NotableMoment | None:
        """The moment that saved the cluster from a failed attack, or None if the attack was harmless."""
        return self.level.goal.find_defense(self.attack.moments)

    def proceed(self) -> None:
        """Do what comes next without a move: start, pass, try again, replay with the rule on, or explain."""
        match self.phase:
            case Phase.SETUP if self.shared_moves:
                self._show(PuzzleAttack.play(self.level, self.shared_moves))
            case Phase.SETUP:
                self.attack.start()
                self._show(self.attack)
            case Phase.TURN:
                self._decide(None)
            case Phase.FAILED:
                self.restart()
            case Phase.WON:
                self._replay_with_rule()
            case Phase.REPLAY:
                assert self.outcomes is not None
                self.phase = Phase.EXPLANATION
                self.review = self.outcomes.with_rule
                self.review.go_to_present()

    def select(self, index: int) -> None:
        """Choose a target of the current turn. A target without possible moves can't be chosen."""
        if index in list_playable(self.targets):
            self.selected = index

    def select_next(self, step: int) -> None:
        """Choose the next (`step` is 1) or previous (-1) target that has a possible move, wrapping around."""
        indexes = list_playable(self.targets)
        if self.selected is not None:
            position = indexes.index(self.selected) + step
            self.selected = indexes[position % len(indexes)]
        elif indexes:
            self.selected = min(indexes) if step > 0 else max(indexes)

    def make_move(self, verb: Verb) -> None:
        """Apply one of its verbs to the chosen target, and run to the next decision."""
        assert self.chosen is not None
        self._decide(self.chosen.make_move(verb))

    def undo(self) -> None:
        """Take back the last move or pass, if there is one."""
        if self.decisions:
            self.rerun(self.decisions[:-1])

    def restart(self) -> None:
        """Return to the first turn. After a shared solution, this begins the learner's own attempt."""
        self.shared_moves = ()
        self.rerun([])

    def reveal_hint(self) -> None:
        """Show the next hint. After the last one, start over with the first."""
        self.hints_shown = self.hints_shown % len(self.level.hints) + 1

    def switch_run(self) -> None:
        """During the replay, show the other of the two runs."""
        if self.outcomes is not None:
            self.review = next(review for review in self.outcomes if review is not self.review)

    def show_rule_at_work(self) -> None:
        """Go to the moment that defeated the attack, in the replay or after a failure. Otherwise, do nothing."""
        if self.outcomes is not None:
            self.review = self.outcomes.with_rule
        moment = self.defense if self.phase is Phase.FAILED else self.decisive_moment
        if moment is not None:
            self.review.go_to(self.review.attack.moments.index(moment))

    def _decide(self, move: Move | None) -> None:
        self.decisions.append(move)
        self.attack.decide(move)
        self._show(self.attack)

    def rerun(self, decisions: list[Move | None]) -> None:
        """Rebuild the attack from the boot, because a simulation can't run backward."""
        attack = PuzzleAttack(self.level)
        self.decisions = decisions
        self.outcomes = None
        attack.start()
        for move in decisions:
            attack.decide(move)
        self._show(attack)

    def _show(self, attack: PuzzleAttack) -> None:
        """Make an attack the current one, and show its open turn, its failure, or the damage that it has done."""
        if attack is not self.review.attack:
            self.attack = attack
            self.review = Review(attack)
        self.review.go_to_present()
        if attack.turn is not None:
            self.phase = Phase.TURN
            self.selected = self.level.preselect(attack.turn)
        else:
            self.phase = Phase.WON if attack.is_won else Phase.FAILED
            self.selected = None
        if self.damage is not None:
            self.review.go_to(attack.moments.index(self.damage))

    def _replay_with_rule(self) -> None:
        replay = Review(PuzzleAttack.play(self.level, self.attack.moves, has_rule=True))
        self.review.go_to_present()
        self.phase = Phase.REPLAY
        self.outcomes = Outcomes(self.review, replay)
        self.review = replay
        replay.go_to_present()
        self.show_rule_at_work()
