"""The text and buttons of a "Break the protocol" level, which the terminal and the web page both display.

At each turn, the learner can apply a verb, such as "drop," to a target, which is a packet or a node. A target's cue is
what triggered the turn, such as a message in flight. The attack is shown as a list of moments, and `game.review` is a
cursor in that list. `game.damage` is the moment at which the cluster broke.
"""

import textwrap
from collections.abc import Collection, Iterable, Iterator
from typing import Literal, NamedTuple

from totemviz.activities.progress import GLYPH_FINISHED, GLYPH_NOT_STARTED
from totemviz.activities.puzzles.game import Game, Phase, Review
from totemviz.activities.puzzles.level import MAX_MOVES, PUZZLE_RULE_NAMES, SAFE_DELIVERY, Level
from totemviz.activities.puzzles.moments import DAMAGE_BY_RULE, NotableMoment
from totemviz.activities.puzzles.moves import CueKind, Target, Verb, list_playable
from totemviz.formatting import format_count, join_with_and
from totemviz.model.narration.formatting import format_sentence
from totemviz.tui.commands.table import Keymap

type Mood = Literal["plain", "dim", "damage", "safe"]
"""The meaning of a piece of text, which determines its color."""

SHARE_KEY = "s"
SANDBOX_KEY = "f"
RESTART_KEY = "r"

_INFINITIVES = {Verb.WRITE: "write on", Verb.CUT_POWER: "turn off"}
"""The words that follow "Choose a node to," where they differ from the caption of the verb."""


class PastMoment(NamedTuple):
    """A sentence about an earlier moment. Its `mood` is "dim" unless the moment decided the run."""

    text: str
    mood: Mood


class Row(NamedTuple):
    """A paragraph of the panel, with a `label` in the margin. `text` can contain Markdown bold and code spans."""

    label: str
    text: str
    mood: Mood = "plain"


class Button(NamedTuple):
    """A button that presses the key with the Textual name `key`."""

    key: str
    caption: str
    is_selected: bool = False


VERB_BUTTONS = {
    Verb.DROP: Button("x", "drop"),
    Verb.DELAY: Button("d", "delay"),
    Verb.DUPLICATE: Button("t", "send twice"),
    Verb.WRITE: Button("w", "write"),
    Verb.CUT_POWER: Button("x", "cut power"),
    Verb.BOOT: Button("o", "turn on"),
    Verb.ISOLATE: Button("i", "isolate"),
    Verb.RECONNECT: Button("r", "reconnect"),
}
"""The button of each verb. Two verbs can share a key if one is for packets and the other for nodes."""


class PuzzleText(NamedTuple):
    """The text and buttons that a puzzle shows around the Cluster view.

    Attributes:
        headline: What is happening.
        detail: A second sentence below the headline.
        mood: The color of the headline.
        rows: The goal, the moves, a hint, the outcomes, or the explanation.
        prompt: The sentence above the buttons, or "".
        targets: The packets or nodes to choose from.
        actions: What the learner can do now.
        past_moments: What happened before the headline, oldest first.
        has_hint: Whether the last row is a hint.
    """

    headline: str
    detail: str = ""
    mood: Mood = "plain"
    rows: tuple[Row, ...] = ()
    prompt: str = ""
    targets: tuple[Button, ...] = ()
    actions: tuple[Button, ...] = ()
    past_moments: tuple[PastMoment, ...] = ()
    has_hint: bool = False


def build_puzzle_text(game: Game, keymap: Keymap, *, is_playing: bool = False, next_title: str = "") -> PuzzleText:
    """Return what the screen says in the current phase of a game.

    Args:
        game: The game.
        keymap: The user's keys.
        is_playing: Whether the screen is stepping through new moments, so that the result must not be shown yet.
        next_title: The title of the next level, or "" if there is none.
    """
    text = _TextBuilder(game, keymap, next_title).build(is_playing=is_playing)
    text = text._replace(has_hint=_shows_hint(game))
    if game.phase in (Phase.SETUP, Phase.EXPLANATION):
        return text
    earlier = game.review.attack.moments[: game.review.index]
    return text._replace(past_moments=tuple(PastMoment(moment.text, _choose_mood(game, moment)) for moment in earlier))


def _has_every_rule(level: Level) -> bool:
    """Return whether a level attacks unmodified corosync. Its missing "rule," safe delivery, is only in the paper."""
    return level.rule == SAFE_DELIVERY


def _shows_hint(game: Game) -> bool:
    return game.hints_shown > 0 and game.phase in (Phase.SETUP, Phase.TURN, Phase.FAILED)


def _choose_mood(game: Game, moment: NotableMoment) -> Mood:
    if moment is game.damage:
        return "damage"
    return "safe" if moment is game.decisive_moment else "dim"


def build_recap(levels: Iterable[Level], solved_names: Collection[str], width: int) -> Iterator[str]:
    """Yield lines of at most `width` cells that say which damage each level allows, and mark the solved levels."""
    for level in levels:
        missing = join_with_and(PUZZLE_RULE_NAMES[rule] for rule in (level.rule, *level.also_without))
        condition = "Even with every rule on" if _has_every_rule(level) else f"Without {missing}"
        mark = GLYPH_FINISHED if level.name in solved_names else GLYPH_NOT_STARTED
        sentence = f"{condition}, you can {level.task[0].lower()}{level.task[1:]}"
        yield from textwrap.wrap(sentence, width, initial_indent=f"{mark} ", subsequent_indent="  ")


def describe_target(target: Target) -> str:
    """Return the caption of a packet or a node, such as `memory: 4096 to C` or `node A`."""
    if target.cue.kind is CueKind.MESSAGE:
        return f"memory: {target.cue.value} to {target.node}"
    return f"token to {target.node}" if target.cue.is_packet else f"node {target.node}"


class _TextBuilder:
    """Builds the text of a game, with one `_build_*` method for each phase."""

    def __init__(self, game: Game, keymap: Keymap, next_title: str) -> None:
        self._game = game
        self._level = game.level
        self._keymap = keymap
        self._next_title = next_title

    def build(self, *, is_playing: bool) -> PuzzleText:
        game = self._game
        moment = self._game.review.moment
        if is_playing and moment is not None:
            is_replay = game.outcomes is not None
            prompt = f"The same moves, with {self._level.rule_name}:" if is_replay else "The cluster reacts."
            return PuzzleText(moment.text, rows=self._list_status(), prompt=prompt, actions=(Button("space", "skip"),))
        text = {
            Phase.SETUP: self._build_setup,
            Phase.TURN: self._build_turn,
            Phase.FAILED: self._build_failure,
            Phase.WON: self._build_win,
            Phase.REPLAY: self._build_replay,
            Phase.EXPLANATION: self._build_explanation,
        }[game.phase]()
        return text if moment is None else self._show_moment(text, moment)

    def _show_moment(self, text: PuzzleText, moment: NotableMoment) -> PuzzleText:
        """Return the text for the current phase, but with the headline of the earlier moment that is being viewed."""
        game = self._game
        if game.phase is Phase.WON:
            text = text._replace(prompt="The run is paused.", actions=(self._enter("see the result"),))
        if moment is game.damage:
            detail = f"This is where it breaks. {DAMAGE_BY_RULE[self._level.rule].reason}"
            return text._replace(headline=moment.text, detail=detail, mood="damage")
        if moment is game.decisive_moment:
            detail = f"This is where {self._level.rule_name} defeats your attack."
            return text._replace(headline=moment.text, detail=detail, mood="safe")
        detail = f"This is step {game.review.index + 1} of {len(game.review.attack.moments)}."
        text = text._replace(headline=moment.text, detail=detail, mood="plain")
        if game.phase is Phase.TURN:
            return text._replace(
                prompt="You are looking back.", targets=(), actions=(self._enter("return to your turn"),)
            )
        return text

    def _button(self, command_id: str, caption: str) -> Button:
        return Button(next(iter(self._keymap[command_id].key_names), ""), caption)

    def _enter(self, caption: str) -> Button:
        return self._button("lesson.next", caption)

    def _list_status(self, *, is_won: bool = False) -> tuple[Row, ...]:
        return self._build_goal_row(is_won=is_won), self._build_moves_row(), *self._list_hint_rows()

    def _build_goal_row(self, *, is_won: bool = False) -> Row:
        mark = "✓ " if is_won else ""
        return Row("Goal", f"{mark}**{self._level.task}**")

    def _build_moves_row(self) -> Row:
        """Return the row that shows a filled dot for each remaining move, followed by the moves made so far."""
        moves = self._game.attack.moves
        dots = " ".join("●" * (MAX_MOVES - len(moves)) + "○" * len(moves))
        summary = self._describe_moves() if moves else f"You have {MAX_MOVES} moves."
        return Row("Moves", f"{dots}  {summary}")

    def _list_hint_rows(self) -> list[Row]:
        """Return a row with the latest hint, or no row if none is shown."""
        if not _shows_hint(self._game):
            return []
        hints = self._level.hints
        number = self._game.hints_shown
        return [Row(f"Hint {number}/{len(hints)}", hints[number - 1])]

    def _describe_moves(self) -> str:
        return f"You {join_with_and(move.describe() for move in self._game.attack.moves)}."

    def _build_setup(self) -> PuzzleText:
        level = self._level
        shared = self._game.shared_moves
        headline = "Every rule is on." if _has_every_rule(level) else f"This cluster runs without {level.rule_name}."
        rows = (Row("Setup", level.setup), self._build_goal_row(), *self._list_hint_rows())
        if not shared:
            return PuzzleText(headline, level.effect, rows=rows, actions=(self._enter("start"),))
        prompt = f"Someone solved this level in {format_count(len(shared), 'move')}."
        actions = (self._enter("watch the solution"), Button(RESTART_KEY, "try it yourself"))
        return PuzzleText(headline, level.effect, rows=rows, prompt=prompt, actions=actions)

    def _build_turn(self) -> PuzzleText:
        game = self._game
        cue = game.targets[0].cue
        playable = list_playable(game.targets)
        detail = self._level.effect
        if cue.is_packet:
            prompt = "Delivering costs no move."
            pass_caption = "deliver" if len(playable) == 1 else "deliver all"
        elif cue.kind is CueKind.OK:
            detail = f"The write just got its OK. {self._describe_values()}"
            prompt = "Continuing costs no move."
            pass_caption = "continue"
        else:
            prompt = "Waiting ends your attack."
            pass_caption = "wait"
        targets = tuple(
            Button(str(index + 1), describe_target(game.targets[index]), index == game.selected) for index in playable
        )
        verbs = game.chosen.verbs if game.chosen else ()
        actions = (*(VERB_BUTTONS[verb] for verb in verbs), self._enter(pass_caption))
        headline = f"Your move. Choose a {'packet' if cue.is_packet else 'node'} to {self._describe_verbs()}."
        return PuzzleText(headline, detail, rows=self._list_status(), prompt=prompt, targets=targets, actions=actions)

    def _describe_verbs(self) -> str:
        """Return what the learner can do at this turn, such as "drop or delay"."""
        verbs = [verb for verb in Verb if any(verb in target.verbs for target in self._game.targets)]
        phrases = [_INFINITIVES.get(verb, VERB_BUTTONS[verb].caption) for verb in verbs]
        if len(phrases) <= 2:
            return " or ".join(phrases)
        return f"{', '.join(phrases[:-1])}, or {phrases[-1]}"

    def _describe_values(self) -> str:
        cluster = self._game.attack.cluster
        holders = [node for node, value in cluster.values.items() if value == cluster.acknowledged_value]
        if len(holders) == len(cluster.values):
            return "Every running node has applied it."
        if not holders:
            return "No running node has it."
        return f"So far, it has been applied only on {join_with_and(holders)}."

    def _build_failure(self) -> PuzzleText:
        game = self._game
        defense = self._game.defense
        assert game.attack.verdict is not None
        rows = [self._build_goal_row()]
        actions = [self._enter("try again"), self._button("undo", "undo")]
        if defense is not None:
            rule = PUZZLE_RULE_NAMES.get(defense.kind.rule, "")
            if rule:
                rows.append(Row("Saved by", f"**{format_sentence(rule)}** {defense.text}", "safe"))
            else:
                rows.append(Row("Why", defense.text, "safe"))
            actions.append(self._button("tab.why", "show me"))
        rows += [self._build_moves_row(), *self._list_hint_rows()]
        headline = "The cluster survived your attack." if game.attack.moves else "You made no move, so nothing broke."
        return PuzzleText(headline, game.attack.verdict.text, "safe", tuple(rows), actions=tuple(actions))

    def _build_win(self) -> PuzzleText:
        game = self._game
        level = self._level
        assert game.attack.verdict is not None
        count = len(game.attack.moves)
        prompt = f"**Solved in {format_count(count, 'move')}.** "
        prompt += "That is the minimum." if count <= level.fewest_moves else f"It can be done in {level.fewest_moves}."
        replay = "replay with the rule on"
        question = f"Can the same attack beat {level.rule_name}?"
        if _has_every_rule(level):
            replay = "replay with safe delivery"
            question = "Would safe delivery, which corosync lacks, prevent this?"
        actions = (self._enter(replay), Button(SHARE_KEY, "share"))
        rows = self._list_status(is_won=True)
        detail = f"You broke it. {question}"
        return PuzzleText(game.attack.verdict.text, detail, "damage", rows=rows, prompt=prompt, actions=actions)

    def _iter_outcomes(self) -> Iterator[Row]:
        assert self._game.outcomes is not None
        names = ("Corosync", "Paper") if _has_every_rule(self._level) else ("Rule off", "Rule on")
        for review, name in zip(self._game.outcomes, names, strict=True):
            verdict = review.attack.verdict
            assert verdict is not None
            label = f"{name} ▸" if review is self._game.review else name
            if review is self._game.review and review.moment is not None:  # The picture doesn't show the result yet.
                yield Row(label, "The run is paused.")
            elif verdict.is_won:
                yield Row(label, f"✗ {verdict.text}", "damage")
            else:
                yield Row(label, f"✓ {verdict.text}", "safe")

    def _describe_run(self, review: Review) -> PuzzleText:
        attack = review.attack
        name = self._level.rule_name
        assert attack.verdict is not None
        if attack is self._game.attack:
            return PuzzleText(attack.verdict.text, f"This is the end of your attack without {name}.", "damage")
        if _has_every_rule(self._level):
            name = "the Totem paper's safe delivery, which corosync lacks"
        detail = f"This is the end of the replay with {name}."
        if len(attack.moves) < len(self._game.attack.moves):
            detail = f"With {name}, the moment for some of your moves never came."
        return PuzzleText(attack.verdict.text, detail, "damage" if attack.is_won else "safe")

    def _build_replay(self) -> PuzzleText:
        game = self._game
        made = Row("Moves", self._describe_moves())
        onward = self._enter("explain" if game.review.moment is None else "see the result")
        actions = [onward, self._button("compare.next", "other run")]
        if game.decisive_moment is not None:
            actions.append(self._button("tab.why", "rule at work"))
        return self._describe_run(game.review)._replace(rows=(made, *self._iter_outcomes()), actions=tuple(actions))

    def _build_explanation(self) -> PuzzleText:
        explanation = self._level.explanation
        rows = (
            Row("Why", explanation.why),
            Row("Cost", explanation.cost),
            Row("Note", explanation.limits),
            Row("Source", f"`{explanation.source}`"),
        )
        onward = self._enter("next level" if self._next_title else "finish")
        actions = (onward, Button(SHARE_KEY, "share"), Button(RESTART_KEY, "retry"), Button(SANDBOX_KEY, "sandbox"))
        prompt = f"The next level is “{self._next_title}.”" if self._next_title else ""
        return self._describe_run(self._game.review)._replace(rows=rows, prompt=prompt, actions=actions)
