"""The current status of each part of each recorded node, and the sources that show it.

A source, which is a log or a capture, covers a part as long as any change to the part would appear in that source.
"""

from collections import defaultdict
from collections.abc import Collection
from enum import Enum, auto
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.state_table import NEUTRAL_STATES, get_row
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import Timeline
from totemviz.recording.rules import Rule, is_capture_rule


class Source(Enum):
    """A kind of input."""

    LOG = auto()
    CAPTURE = auto()


class _Report(NamedTuple):
    """The current status of a part, and the sources that cover it."""

    status: Status
    sources: set[Source]


class StatusBoard:
    """The current status of each part. Each change is appended to `timeline` and to `notable_events`.

    Call `begin` for each recorded event, and then report the statuses that the event implies.

    Attributes:
        time_ns: The time of the current event.
        cause: The ID of the event that causes the next reports.
        source: The source of the current event.
    """

    def __init__(self, timeline: Timeline, notable_events: list[ev.Event]) -> None:
        self._timeline = timeline
        self._notable_events = notable_events
        self._reports: defaultdict[int, dict[tuple[Part, str], _Report]] = defaultdict(dict)
        """The reports of each node, by (part, name). The name distinguishes parts of one kind, such as guests."""
        self.begin(0, ev.NO_CAUSE, rule="")

    def begin(self, time_ns: int, cause: int, rule: str) -> None:
        """Set the time, the causing event, and the label of the rule (or "") for the following reports."""
        self.cause = cause
        self.source = Source.CAPTURE if is_capture_rule(rule) else Source.LOG
        self.time_ns = time_ns
        self._rule_label = rule

    def write(self, node: int, body: ev.Body) -> int:
        """Append an event, and return its ID."""
        is_inferred = bool(self._rule_label)
        event_id = self._timeline.append(self.time_ns, node, self.cause, body, is_inferred)
        self._notable_events.append(ev.Event(event_id, self.time_ns, node, self.cause, body, is_inferred))
        return event_id

    def get_state(self, node: int, part: Part, name: str = "") -> State:
        report = self._reports[node].get((part, name))
        return State.UNKNOWN if report is None else report.status.state

    def list_statuses(self, node: int, parts: Collection[Part]) -> list[Status]:
        return [report.status for report in self._reports[node].values() if report.status.part in parts]

    def report(self, node: int, status: Status) -> int:
        """Append a status and return its ID. If it changes nothing, return the ID of the causing event instead."""
        status = replace(status, rule="")  # A different rule alone doesn't count as a change.
        is_moment = status.state not in NEUTRAL_STATES and get_row(status.state).is_moment
        if not is_moment:  # A momentary state, such as a lost message, doesn't replace the current one.
            key = (status.part, status.name)
            previous = self._reports[node].get(key)
            if previous is not None and previous.status == status:
                previous.sources.add(self.source)
                return self.cause
            self._reports[node][key] = _Report(status, {self.source})
        return self.write(node, replace(status, rule=self._rule_label))

    def infer(self, node: int, status: Status, rule: Rule) -> None:
        """Report a status that is inferred by `rule` rather than by the rule of the current event."""
        event_rule_label = self._rule_label
        self._rule_label = rule.label
        self.report(node, status)
        self._rule_label = event_rule_label

    def mark_covered_by_both(self, node: int, status: Status) -> None:
        """Record that both the logs and the captures cover the part that `status` describes."""
        if report := self._reports[node].get((status.part, status.name)):
            report.sources.update(Source)

    def set_all(self, node: int, parts: Collection[Part], state: State) -> None:
        """Put those of a node's parts that have ever reported into one state."""
        for status in self.list_statuses(node, parts):
            self.report(node, Status(status.part, state, status.name))

    def withdraw(self, node: int, parts: Collection[Part]) -> None:
        """Record that the current source no longer covers `parts`. A part that no source covers becomes unknown."""
        for status in self.list_statuses(node, parts):
            sources = self._reports[node][status.part, status.name].sources
            sources.discard(self.source)
            if not sources:
                self.report(node, Status(status.part, State.UNKNOWN, status.name))
