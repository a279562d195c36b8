"""The base class of the invariant checkers, and the violations that they report."""

from collections.abc import Callable, Mapping
from typing import Any, ClassVar

import msgspec

from tests.invariants.facts import Facts
from totemviz.events.events import Event


class Violation(msgspec.Struct, frozen=True):
    """A violation of an invariant, with the event that revealed it and an explanation.

    `quirk` names the known upstream quirk that causes it, or is empty.
    """

    invariant: int
    event_id: int
    time_ns: int
    node: int
    reason: str
    quirk: str = ""

    def __str__(self) -> str:
        where = f"node {self.node}" if self.node else "the cluster"
        return f"invariant {self.invariant}, event {self.event_id}, {self.time_ns / 1e9:.6f} s, {where}: {self.reason}"


type Handler = Callable[[Event, Any], None]
"""A function that is called with an event and its body. It is registered for the body's type."""


class Invariant:
    """Base class for the checker of one numbered invariant.

    Subclasses register for events in `get_handlers` and report violations with `fail`. Handlers see the facts as they
    are after the event.

    Attributes:
        description: The invariant in one sentence.
        known_failure: The quirk through which real corosync violates the invariant, or "".
    """

    number: ClassVar[int] = 0
    name: ClassVar[str] = ""
    description: ClassVar[str] = ""
    known_failure: ClassVar[str] = ""

    def __init__(self, facts: Facts) -> None:
        self.facts = facts
        self.violations: list[Violation] = []
        """The violations that haven't been collected yet. All invariants of a `Checker` share one list."""

    def get_handlers(self) -> Mapping[type, Handler]:
        """Return the handler for each type of event body that the invariant examines."""
        raise NotImplementedError

    def finish(self, last: Event, end_ns: int) -> None:
        """Run any checks that need the end of the timeline. `last` is its last event."""

    def fail(self, event: Event, reason: str, node: int | None = None, *, known: bool = True) -> None:
        """Report a violation at an event. Pass `known=False` if `known_failure` doesn't explain it."""
        nodeid = event.node if node is None else node
        quirk = self.known_failure if known else ""
        self.violations.append(Violation(self.number, event.id, event.time_ns, nodeid, reason, quirk))
