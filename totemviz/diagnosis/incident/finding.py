"""Findings, their types, and the registry of the rules that detect them.

A rule examines a `LogHistory`, which holds both logs and command output, and yields findings. Findings contain only
facts. Their text is defined in `kinds/`, and the `report` module combines the two.
"""

from __future__ import annotations

import re
import tomllib
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from enum import StrEnum
from functools import cached_property, partial
from itertools import chain
from pathlib import Path
from typing import Any, NamedTuple, TypeAlias

import msgspec

from totemviz.diagnosis.incident.time_windows import WindowName
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import STATUS_CHANNEL
from totemviz.replay.logs.node_history import HostLog, LogHistory, OutputT, TimeRelativeToEntry
from totemviz.units import MS


class FindingCategory(StrEnum):
    """What a kind of finding means for the cluster.

    A `FAILURE` is something that broke, a `CAUSE` is a fault that can explain a failure, and a `HARMLESS` event did no
    damage. `HEALTHY` is evidence that the cluster works, `GUEST_DOWNTIME` says how long guests were down,
    `EVIDENCE_GAP` says what the input doesn't show, and a `NOTE` is background information.
    """

    FAILURE = "failure"
    CAUSE = "cause"
    HARMLESS = "harmless"
    HEALTHY = "healthy"
    """Evidence that the cluster works."""
    GUEST_DOWNTIME = "guest_downtime"
    """How long guests were down, and why."""
    EVIDENCE_GAP = "evidence_gap"
    """Something that the input files don't show."""
    NOTE = "note"
    """Background information."""


FindingValue: TypeAlias = str | int | float | LogEntry | TimeRelativeToEntry | Collection[str]
"""A value for a finding's text.

A float is a duration in milliseconds, a log entry stands for its time of day, and a collection holds node names.
"""


class Finding(msgspec.Struct, eq=False, dict=True):
    """One thing that happened in the cluster, or that is the case now. Rules create findings with `make_finding`.

    Attributes:
        nodes: The affected nodes, by the IDs or names that the log uses.
        evidence: The lines that support the finding.
        case: The name of the wording in `kinds/*.toml` that describes this finding, or "" for its kind's default.
        values: The variables of that wording's template, by name.
        earlier_ms: How long before its first line the event began. It is negative if the line announces the event.
        is_explained: Whether the finding's own lines show its cause.
        is_resolved: Whether the problem is over and needs no action.
        caused_by: The only kinds that can explain this finding, or None if its `FindingType` decides.
        kind: The key into `FINDING_TYPES`. It is set from the rule that yields the finding.
    """

    nodes: tuple[str, ...]
    evidence: Sequence[LogEntry]
    case: str = ""
    values: Mapping[str, FindingValue] = {}
    earlier_ms: float = 0.0
    is_explained: bool = False
    is_resolved: bool = False
    caused_by: tuple[str, ...] | None = None
    kind: str = ""

    @property
    def type(self) -> FindingType:
        """The properties of the finding's kind."""
        return FINDING_TYPES[self.kind]

    @property
    def wording(self) -> tuple[str, str, object]:
        """A key that is equal for findings that one sentence can describe. A sentence can name only one daemon."""
        return self.kind, self.case, self.values.get("daemon")

    @property
    def writer(self) -> str:
        """The node that logged the first line of evidence, or "" if that is unknown."""
        return self.evidence[0].node if self.evidence else ""

    @cached_property
    def first_entry(self) -> LogEntry | None:
        """The first line of evidence that has a timestamp, or else the first line. None if there is no evidence."""
        return next((entry for entry in self.evidence if entry.time_ns != NO_TIME), next(iter(self.evidence), None))

    @property
    def time_ns(self) -> int:
        """The `LogEntry.time_ns` of the first line of evidence that has a timestamp, or `NO_TIME` if none has one."""
        return self.first_entry.time_ns if self.first_entry is not None else NO_TIME

    @property
    def began_ns(self) -> int:
        """The local time at which the event began, which is `earlier_ms` before `time_ns`.

        The value is meaningless if `time_ns` is `NO_TIME`.
        """
        return self.time_ns - round(self.earlier_ms * MS)

    @property
    def is_time_estimated(self) -> bool:
        """Whether no line states `began_ns`."""
        return (abs(self.earlier_ms) >= 1 and "is_time_logged" not in self.values) or "is_time_inferred" in self.values

    @property
    def might_be_earlier(self) -> bool:
        """Whether `began_ns` is only the latest possible time, because the log omits the event itself."""
        return "might_be_earlier" in self.values

    @cached_property
    def is_current(self) -> bool:
        """Whether the finding comes from command output, and so describes the cluster's latest state."""
        return any(entry.channel == STATUS_CHANNEL for entry in self.evidence)


def make_finding(
    nodes: Collection[str],
    evidence: Sequence[LogEntry],
    case: str = "",
    values: Mapping[str, FindingValue | None] | None = None,
    *,
    earlier_ms: float = 0.0,
    is_explained: bool = False,
    is_resolved: bool = False,
    caused_by: tuple[str, ...] | None = None,
    **extra_values: FindingValue | None,
) -> Finding:
    """Create a finding for a rule to yield. `run_rules` fills in its `kind` afterward.

    Args:
        nodes: The IDs or names of the affected nodes. Empty strings are dropped.
        evidence: The log entries that support the finding.
        case: The name of the wording in `kinds/*.toml` that describes this finding, or "" for its kind's default.
        values: The variables of that wording's template, by name. Those that are None or empty are dropped.
        earlier_ms: How long before its first line the event began. It is negative if the line announces the event.
        is_explained: Whether the finding's own lines show its cause.
        is_resolved: Whether the problem is over and needs no action.
        caused_by: The only kinds that can explain the finding, or None if its `FindingType` decides.
        **extra_values: More values, which are merged into `values`.
    """
    all_values = {**(values or {}), **extra_values}
    known = {name: value for name, value in all_values.items() if value is not None and not _is_empty(value)}
    return Finding(tuple(filter(None, nodes)), evidence, case, known, earlier_ms, is_explained, is_resolved, caused_by)


def _is_empty(value: FindingValue) -> bool:
    return isinstance(value, Collection) and not isinstance(value, TimeRelativeToEntry) and not value


Rule: TypeAlias = Callable[[LogHistory], Iterator[Finding]]
HostRule: TypeAlias = Callable[[LogHistory, HostLog], Iterator[Finding]]
OutputRule: TypeAlias = Callable[[LogHistory, OutputT], Iterator[Finding]]


class FindingType(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The properties of one kind of finding, such as its category, its severity, and the kinds that can cause it.

    Look one up with `Finding.type`. The instances are loaded from `kinds/*.toml`. The main fields are
    below, and the flags that refine how findings are linked are documented where they are defined.

    Attributes:
        category: Whether the kind is a failure, a cause, a harmless event, or commentary.
        rank: The severity of a failure. Lower is worse.
        caused_by: The kinds that explain this one if they occurred earlier.
        superseded_by: The kinds that report the same problem in more detail.
        messages: The names of catalog messages that produce this finding without a rule function.
    """

    category: FindingCategory
    description: str = ""
    """One sentence for the list of findings in the manual."""

    rank: int = 100
    """The severity of a failure. Lower is worse, and the summary starts with the worst failure."""
    superseded_by: tuple[str, ...] = ()
    """The kinds that report the same problem in more detail, and so replace this one for the same nodes."""
    caused_by: tuple[str, ...] = ()
    """The kinds that explain this one if they occurred earlier. This finding's advice is then omitted."""
    is_linked_by_name: bool = False
    """Whether this is related to another finding only if one of the two lists the other in `caused_by`.

    For other kinds, it is enough that a cause was active at the time of a failure.
    """
    is_host_local: bool = False
    """Whether this happens inside one host. If a cause and a failure both do, they must be about the same node."""
    is_symptom: bool = False
    """Whether this is only a symptom, which adds nothing when there are other findings."""
    affects_peers: bool = True
    """Whether this can directly cause a finding about another node."""
    follows_within: WindowName = "failover"
    """The longest time by which this follows the last line about its cause."""
    lasts: WindowName | None = None
    """How long this remains in effect after its last line. See `get_duration` for the default."""
    logged_within: WindowName = "reaction"
    """The longest time by which the line about this can follow the lines about its effects."""
    is_harmless_alone: bool = False
    """For a cause, whether it is harmless if nothing failed."""
    is_routine: bool = False
    """Whether this is a routine event that needs no attention by itself."""
    ends_on_rejoin: bool = False
    """Whether the problem is over once all nodes are in one ring again."""
    resolved_by: tuple[str, ...] = ()
    """Names of catalog messages that show that an affected node has recovered, so it needs no advice."""
    messages: tuple[str, ...] = ()
    """Names of messages in `totemviz.logcatalog` that produce this finding without a rule function."""
    message_filter: str = ""
    """A regular expression that those messages must also match."""

    @property
    def is_fault(self) -> bool:
        """Whether this can be the root cause of a failure, and isn't something that an admin did on purpose."""
        return self.category is FindingCategory.CAUSE and not self.is_routine

    def get_duration(self) -> WindowName | None:
        """Return `lasts`, or its default. A harmful cause, such as a wrong key, remains, and other events pass."""
        return self.lasts or ("forever" if self.is_fault and not self.is_harmless_alone else None)


class FindingTemplates(NamedTuple):
    """The Jinja2 templates that describe one kind of finding, or one variant of it. A missing template is "".

    Get them with `get_finding_templates`, and fill one in with `render_finding`.

    Attributes:
        template: What the log lines show.
        summary: A shorter description for the first sentence of a report.
        likely: What is probable but isn't proven.
        advice: What the admin should do.
        next_lines: What the next lines of the log would show if the finding mattered.
        more_evidence: The log or file that would give more information.
        source: The upstream code or documentation that the text is based on.
        onset: What is true at the line of the finding's card, if `template` also describes other lines.
    """

    template: str = ""
    summary: str = ""
    likely: str = ""
    advice: str = ""
    next_lines: str = ""
    more_evidence: str = ""
    source: str = ""
    onset: str = ""


FINDING_TABLES: defaultdict[str, dict[str, Any]] = defaultdict(dict)
"""The raw TOML table of each kind. A nested table defines a case, and can be in a different file."""
for _file in sorted(Path(__file__).with_name("kinds").glob("*.toml")):
    for _name, _table in tomllib.loads(_file.read_text(encoding="utf-8")).items():
        FINDING_TABLES[_name] |= _table


def _parse_finding_type(table: dict[str, Any]) -> FindingType:
    properties = {
        key: value
        for key, value in table.items()
        if key not in FindingTemplates._fields and not isinstance(value, dict)
    }
    return msgspec.convert(properties, FindingType)


FINDING_TYPES = {kind: _parse_finding_type(table) for kind, table in FINDING_TABLES.items()}
_RULES: list[tuple[str, Rule]] = []


def register_rule(kind: str) -> Callable[[Rule], Rule]:
    """Return a decorator that registers a function as a rule, so that `run_rules` calls it.

    A rule takes a `LogHistory` and yields findings.

    Args:
        kind: The kind of the findings that the rule yields, such as `disk_fault`. A kind can have several rules.

    Raises:
        LookupError: The kind isn't defined in `kinds/*.toml`.
    """
    if kind not in FINDING_TYPES:
        raise LookupError(f"Unknown kind of finding: {kind}. Define it in kinds/.")

    def register(detect: Rule) -> Rule:
        _RULES.append((kind, detect))
        return detect

    return register


def register_host_rule(kind: str) -> Callable[[HostRule], HostRule]:
    """Like `register_rule`, but the rule is called for each node, with the history and the node's log."""

    def register(detect: HostRule) -> HostRule:
        register_rule(kind)(lambda history: (finding for host in history.hosts for finding in detect(history, host)))
        return detect

    return register


def register_output_rule(kind: str, output_type: type[OutputT]) -> Callable[[OutputRule[OutputT]], OutputRule[OutputT]]:
    """Like `register_rule`, but the rule is called for each command output of one type, which it gets too."""

    def register(detect: OutputRule[OutputT]) -> OutputRule[OutputT]:
        register_rule(kind)(lambda history: chain(*(detect(history, one) for one in history.get_outputs(output_type))))
        return detect

    return register


def _detect_log_messages(finding_type: FindingType, history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Yield a finding if a node logged one of the messages that a finding type lists.

    Templates can refer to the values in the first matching line as `args[0]`, `args[1]`, and so on.
    """
    lines = host.iter_entries(*(template for name in finding_type.messages for template in getattr(catalog, name)))
    matching = (entry for entry in lines if re.search(finding_type.message_filter, entry.text))
    if entries := sorted(matching, key=lambda entry: entry.time_ns):
        yield Finding((host.name,), entries, "", {str(index): value for index, value in enumerate(entries[0].values)})


for _name, _kind in FINDING_TYPES.items():
    if _kind.messages:
        register_host_rule(_name)(partial(_detect_log_messages, _kind))


def run_rules(history: LogHistory) -> Iterator[Finding]:
    """Yield the findings of all registered rules, with their `kind` filled in.

    Rules are registered when `totemviz.diagnosis.incident.rules` is imported. The findings aren't in time order.
    """
    for kind, detect in _RULES:
        for finding in detect(history):
            finding.kind = kind
            yield finding
