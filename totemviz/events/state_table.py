"""The table that describes each state: its severity, its wordings, and its possible causes (`states.toml`)."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator, Mapping
from enum import StrEnum, auto
from functools import cache, partial
from pathlib import Path

import msgspec

from totemviz.events.status import Part, State
from totemviz.units import Duration

FIELD_PATTERN = re.compile(r"\{([^{}]*)\}")
"""A placeholder, such as `{who}`, or a plural, such as `{is|are}`."""

_PLACEHOLDERS = frozenset({"who", "peers", "links", "name", "detail", "left", "duration"})

NEUTRAL_STATES = frozenset({State.OK, State.INACTIVE, State.UNKNOWN})
"""The states that tell nothing about an incident. They have no wordings and no causes."""


class Severity(StrEnum):
    """How serious a state is, which determines its color."""

    FAULT = auto()
    WARNING = auto()
    INFO = auto()
    HEALTHY = auto()
    INACTIVE = auto()
    UNKNOWN = auto()


class Scope(StrEnum):
    """Where a cause must be: on the effect's node, on one of its peers, under the same name, or anywhere."""

    OWN = auto()
    PEER = auto()
    SAME = auto()
    ANY = auto()


class StatePatterns(tuple[tuple[Scope, State], ...]):
    """States with their scopes, written as `own.disk_hung peer.off`."""


class ActionPatterns(tuple[tuple[Scope, str], ...]):
    """Names of interventions with their scopes, written as `own.kill any.loss`."""


class StateRow(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The description of one state.

    Attributes:
        severity: How serious the state is.
        meaning: One sentence that teaches what the state means.
        is_moment: Whether the state has no duration. A moment doesn't replace the state of its part.
        after: How long the state must last to be notable, because a healthy cluster passes through it too.
        labels: The words on a lane or a node, from the longest to the shortest.
        card: The two lines of the card for the start. A state that only restates its cause has none.
        end_card: The two lines of the card for the recovery.
        text: A clause in the present tense, for the headline.
        end_text: A clause for the recovery, if the two lines of `end_card` don't form one.
        past: A clause in the past tense. Only states that have one appear in an outcome.
        timer: A sentence about the reported deadline.
        hint: What to check on a real cluster if nothing explains the state.
        causes: The states that can cause this one, in order of preference. The first entry with a match counts.
        via: The states that can lie between a cause and this state.
        actions: The interventions that can set this state, if no other state explains it.
        ended_by: The states that can lead to the recovery.
        lookback: How long before this state a cause might have ended.
    """

    severity: Severity
    meaning: str
    is_moment: bool = False
    after: Duration = Duration(0)
    labels: tuple[str, ...] = ()
    card: tuple[str, str] | None = None
    end_card: tuple[str, str] | None = None
    text: str = ""
    end_text: str = ""
    past: str = ""
    timer: str = ""
    hint: str = ""
    causes: tuple[StatePatterns, ...] = ()
    via: StatePatterns = StatePatterns()
    actions: ActionPatterns = ActionPatterns()
    ended_by: StatePatterns = StatePatterns()
    lookback: Duration = Duration(0)

    def __post_init__(self) -> None:
        cards = (*(self.card or ()), *(self.end_card or ()))
        for wording in (*self.labels, *cards, self.text, self.end_text, self.past, self.timer):
            _check_wording(wording)


class PartRow(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The `title` of a part's lane, and its labels while its state is `State.OK`, from the longest to the shortest."""

    title: str
    healthy_labels: tuple[str, ...] = ()


class StateTable(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The rows of all `parts`, and of all `states` with the worst first."""

    parts: dict[Part, PartRow]
    states: dict[State, StateRow]

    def __post_init__(self) -> None:
        missing = [*(set(Part) - self.parts.keys()), *(set(State) - self.states.keys())]
        if missing:
            raise ValueError(f"{min(missing)} has no row")
        for state, row in self.states.items():
            has_words = row.text and row.labels
            if state not in NEUTRAL_STATES and not has_words:
                raise ValueError(f"{state} needs a text and labels")


def parse_table(text: str) -> StateTable:
    """Parse and validate a table in the format of `states.toml`.

    Raises:
        msgspec.ValidationError: A row is missing, or has an unknown key, placeholder, scope, or cause.
    """
    document = tomllib.loads(text)
    groups = msgspec.convert(document.pop("groups"), dict[str, list[State]])
    return msgspec.convert(document, StateTable, dec_hook=partial(_parse_value, groups))


@cache
def load_table() -> StateTable:
    """Return the contents of `states.toml`."""
    return parse_table(Path(__file__).with_name("states.toml").read_text(encoding="utf-8"))


def get_row(state: State) -> StateRow:
    """Return the description of a state."""
    return load_table().states[state]


@cache
def get_rank(state: State) -> int:
    """Return the position of a state in the table, which is 0 for the worst state."""
    return list(load_table().states).index(state)


def _check_wording(wording: str) -> None:
    for field in FIELD_PATTERN.findall(wording):
        is_plural = field.count("|") == 1
        if not is_plural and field not in _PLACEHOLDERS:
            raise ValueError(f"{{{field}}} is neither a placeholder nor a plural")


def _parse_value(groups: Mapping[str, list[State]], kind: type, text: str) -> object:
    if kind is Duration:
        return Duration.parse(text)
    if kind is ActionPatterns:
        return ActionPatterns(_split_patterns(text))
    patterns = []
    for scope, name in _split_patterns(text):
        states = groups.get(name) or [State(name)]
        patterns += [(scope, state) for state in states]
    return StatePatterns(patterns)


def _split_patterns(text: str) -> Iterator[tuple[Scope, str]]:
    for pattern in text.split():
        scope, _, name = pattern.partition(".")
        yield Scope(scope), name
