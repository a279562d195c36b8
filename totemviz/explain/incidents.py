"""The parts of a report that describe the incidents of a recording.

The report lists an incident's main tiles as *steps*.
"""

from dataclasses import replace
from functools import cached_property
from operator import attrgetter

from totemviz.events.events import NodeAdded, RunStarted, StallEnded, TimeoutsChanged
from totemviz.events.status import Part, State, Status
from totemviz.explain.clock import describe_time, format_day, format_time
from totemviz.explain.messages import HINTS_TITLE, quote_line
from totemviz.explain.stalls import describe_stall
from totemviz.grouping import group_by, select_between
from totemviz.model.narration.clauses import Phraser
from totemviz.model.outcomes.summary import summarize
from totemviz.model.spans.periods import collect_nodes, list_periods, select_spans
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.tiles import Edge, Incident, Tile, list_incidents, list_outcomes
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.merge import MergedRecording
from totemviz.report.document import ReportItem, ReportSection, make_bullet_section
from totemviz.units import SECOND

MAX_STEPS = 16
MAX_GUESTS = 10
MAX_OTHER_INCIDENTS = 5
_MARGIN_NS = 15 * SECOND
"""How far an incident's time window extends before its first step and after its last step."""
_MAX_HINTS = 2
_MAX_HOST_PROBLEMS = 3


class RecordedIncidents:
    """The incidents in a recording, and their descriptions.

    Attributes:
        state: The nodes and the spans at the end of the recording.
        end_ns: The time of the last event.
        ranked: The incidents, starting with the worst. Of two equally bad ones, the later one comes first.
    """

    def __init__(self, recording: MergedRecording) -> None:
        self._recording = recording
        self.state = ClusterState()
        for event in recording.notable_events:
            if isinstance(event.body, (RunStarted, NodeAdded, Status, StallEnded, TimeoutsChanged)):
                self.state.apply(event)
        self.end_ns: int = recording.timeline[-1].time_ns
        self._epoch_ns: int = recording.timeline.start.epoch_ns
        self._phraser = replace(Phraser.with_host_names(self.state, self.end_ns), is_retrospective=True)
        self._periods = list_periods(self.state.spans, self.end_ns)
        incidents = list_incidents(self.state.spans, self.end_ns)
        self.ranked = sorted(incidents, key=_rank_incident)

    @property
    def first_problem_id(self) -> int:
        """The ID of the event with which the worst incident's first problem begins, or 0 if it has none.

        A requested stop counts only if it led to another problem, or was still in effect when the first one began.
        """
        tiles = [tile for tile in self.ranked[0].tiles if tile.is_problem] if self.ranked else []
        problems = [tile for tile in tiles if not tile.span.status.is_requested]
        if not problems:
            return 0
        roots = {root for problem in problems for root in problem.roots}
        involved = (tile for tile in tiles if tile in roots or not tile.span.has_ended(problems[0].time_ns))
        return min(tile.event_id for tile in (*problems, *involved))

    def get_time_ns(self, incident: Incident) -> int:
        """Return the local time of the step with which an incident's summary opens."""
        tiles = [tile for tile in incident.tiles if tile.edge is Edge.START and tile.span.is_outcome]
        opening = min(tiles, key=lambda tile: tile.span.rank, default=incident.tiles[0])
        return self._epoch_ns + opening.time_ns

    def covers(self, incident: Incident, local_ns: int) -> bool:
        """Return whether a local time is during an incident."""
        return incident.start_ns - _MARGIN_NS <= local_ns - self._epoch_ns <= incident.end_ns + _MARGIN_NS

    def write_opening(self, incident: Incident) -> str:
        """Return sentences that give an incident's start time, its summary, any ring stall, and other fenced nodes."""
        spans = [span for span in self.state.spans if self.covers(incident, self._epoch_ns + span.start_ns)]
        sentences = [
            self._describe_start(incident),
            self.summarize(incident),
            describe_stall(spans, self._phraser),
            self._describe_other_fences(incident),
        ]
        return " ".join(filter(None, sentences))

    def _describe_other_fences(self, incident: Incident) -> str:
        """Return a sentence about the nodes that were fenced in other incidents, or "" if there are none."""
        own_ids = {period.id for period in self._list_periods(incident)}
        fences = [period for period in select_spans(self._periods, State.FENCED) if period.id not in own_ids]
        return f"At another time, {self._phraser.describe_fully(fences)}." if fences else ""

    def _describe_start(self, incident: Incident) -> str:
        involves_stop = any(tile.span.is_planned for tile in (_find_worst_tile(incident), *_list_roots(incident)))
        tiles = (tile for tile in incident.tiles if involves_stop or not tile.span.is_planned)
        first = min(tiles, key=lambda tile: tile.time_ns).span
        start_ns = self._epoch_ns + first.start_ns
        subject = "The worst incident" if len(self.ranked) > 1 else "The events"
        is_logged_restart = first.state is State.RESTARTED and not first.is_inferred
        if is_logged_restart and first.end_ns is not None:  # The node went down between its last log line and the boot.
            boot = format_time(self._epoch_ns + first.end_ns, format_day(start_ns))
            return f"{subject} began between {format_time(start_ns)} and {boot}."
        return f"{subject} began {describe_time(start_ns)}."

    def summarize(self, incident: Incident) -> str:
        """Return the worst thing that happened, its cause, and any problem that the same host had just logged."""
        worst = _find_worst_tile(incident)
        sentences = self._summarize_periods(self._list_periods(incident), worst)
        addition = ""
        if problems := _list_earlier_host_problems(incident):
            addition = f"Before that, {self._describe(problems[0])}."
        elif len(sentences) == 1 and (others := _list_unrelated_problems(incident)):
            addition = f"In addition, {self._phraser.describe_fully(others[0].spans)}."

        roots = [root.span for root in _list_roots(incident)]
        origins = roots or [worst.span]
        is_cause_missing = all(origin.row.is_symptom or origin.row.always_has_cause for origin in origins)
        begins_with_watchdog = {root.status.part for root in roots} == {Part.WATCHDOG}
        if begins_with_watchdog:
            # This replaces the second sentence, which names the cause.
            sentences[1:2] = ["The watchdog was no longer being updated, but totemviz can't tell why."]
        elif is_cause_missing and not addition:
            sentences.append("The root cause is unknown.")
        if addition:
            sentences.append(addition)
        return " ".join(sentences)

    def _summarize_periods(self, periods: list[Span], worst: Tile) -> list[str]:
        """Summarize the periods as for a simulation, or fall back to describing only the worst step."""
        if worst.span.state is State.PMXCFS_BLOCKED:  # It matters more that the other nodes have to wait.
            stalls = [period for period in select_spans(periods, State.PMXCFS_SYNCING) if period.status.peers]
            periods = stalls or periods
        sentences = summarize(self.state.spans, periods, self._phraser)
        if not sentences or worst.span.state is State.HOST_PROBLEM:
            return [self._phraser.to_sentence(self._describe(worst))]
        return sentences

    def build_steps_section(self, incident: Incident) -> ReportSection:
        """List the steps of an incident with their times, their likely causes, and their log lines."""
        tiles = _select_steps(incident)
        arrows = incident.list_arrows(tiles)
        day = format_day(self._epoch_ns + tiles[0].time_ns)
        items = []
        for tile in tiles:
            text = self._phraser.to_sentence(self._describe(tile) + self._describe_repeats(tile, day))
            causes = sorted(cause.number for cause, effect in arrows if effect is tile)
            if causes:
                text += f" ← {', '.join(map(str, causes))}"
            mark = "≈" if self._recording.timeline[tile.event_id].inferred else " "
            # A node that is cut off can notice that, and lose quorum, just before the other nodes log its removal.
            time_ns = min([tile.time_ns, *(effect.time_ns for cause, effect in arrows if cause is tile)])
            prefix = f"{tile.number:2}  {format_time(self._epoch_ns + time_ns, day)} {mark}"
            lines = self._find_lines(tile)
            quotes = (quote_line(lines[0]),) if lines else ()
            items.append(ReportItem(text, prefix, quotes))
        title = f"What happened on {day}" if day else "What happened"
        return ReportSection(f"{title} (≈ inferred, ← likely cause)", tuple(items))

    def list_explained_lines(self, incident: Incident) -> list[LogLine]:
        """Return the log lines whose meaning the steps already give."""
        tiles = (tile for tile in _select_steps(incident) if not tile.span.row.is_vague)
        return [line for tile in tiles for line in self._find_lines(tile)]

    def build_hints_section(self, incident: Incident) -> ReportSection:
        """Return the "What to check next" section, with hints about the worst step's root causes and any stall."""
        worst = _find_worst_tile(incident)
        roots = _list_roots(incident) or [worst]
        origins = [*_list_earlier_host_problems(incident), *roots]
        if roots[-1].span.state is State.TOKEN_TIMEOUT:  # The next step might show which node was missing.
            origins.append(worst)
        isolated = {tile.span.node for tile in origins if tile.span.state is State.ISOLATED}
        # The log of an isolated node has already shown why it was silent.
        origins = [tile for tile in origins if not (tile.span.state is State.SILENT and tile.span.node in isolated)]
        hints: dict[str, str] = {}  # Keyed by template, so that each hint appears only once.
        for tile in _select_steps(incident):
            hint = self._choose_hint(tile)
            # Include a stall even if its cause is known, because that cause might be a harmless restart.
            is_stall = tile.span.state is State.PMXCFS_SYNCING
            if hint and (tile in origins or is_stall):
                hints.setdefault(hint, f"Step {tile.number}: {self._phraser.fill(hint, tile.spans)}")
        return make_bullet_section(HINTS_TITLE, list(hints.values())[:_MAX_HINTS], "hints")

    def _choose_hint(self, tile: Tile) -> str:
        row = tile.span.row
        own_hints = [line.message.hint for line in self._find_lines(tile) if line.message and line.message.hint]
        if own_hints and row.is_vague:
            return own_hints[0]
        involved = ((node, span) for span in tile.spans for node in (span.node, *span.status.peers))
        if row.hint_if_log_continues and all(self._has_later_line(node, span) for node, span in involved):
            return row.hint_if_log_continues
        return row.hint

    def _has_later_line(self, node: int, span: Span) -> bool:
        """Return whether a node logged something soon after a span began, without having restarted."""
        own_lines = self._lines_by_host.get(self._phraser.names.get(node, ""), [])
        start_ns = self._epoch_ns + span.start_ns
        if span.is_inferred:  # An inferred start time might be too early.
            start_ns += SECOND
        lines = select_between(own_lines, start_ns, start_ns + _MARGIN_NS)
        return bool(lines) and not any(line.is_at_startup for line in lines)

    @cached_property
    def _lines_by_host(self) -> dict[str, list[LogLine]]:
        """The lines that show each host's notable events, in time order."""
        return group_by(sorted(self._recording.lines.values(), key=attrgetter("time_ns")), attrgetter("host"))

    def build_guests_section(self, incident: Incident) -> ReportSection:
        """Build the section that shows how long each guest was down and where HA moved it."""
        periods = [period for period in self._list_periods(incident) if period.status.part is Part.GUEST]
        clauses = [self._phraser.describe_fully([period]) for period in periods]
        title = "Guests" if len(clauses) <= MAX_GUESTS else f"Guests ({MAX_GUESTS} of {len(clauses)})"
        return make_bullet_section(title, map(self._phraser.to_sentence, clauses[:MAX_GUESTS]))

    def build_others_section(self) -> ReportSection:
        """Summarize the worst incidents after the first one, in time order."""
        others = self.ranked[1:]
        texts = [
            f"{format_time(self.get_time_ns(incident))}: {self.summarize(incident)}"
            for incident in sorted(others[:MAX_OTHER_INCIDENTS], key=self.get_time_ns)
        ]
        scope = f" (the worst {len(texts)} of {len(others)})" if len(texts) < len(others) else ""
        return make_bullet_section(f"Other incidents{scope}", texts, "other_incidents")

    def _list_periods(self, incident: Incident) -> list[Span]:
        span_ids = {span.id for tile in incident.tiles for span in tile.spans}
        return [period for period in self._periods if period.id in span_ids]

    def _describe(self, tile: Tile) -> str:
        if tile.edge is Edge.END:
            return self._phraser.describe_end(tile.spans)
        if tile.span.status.has_unknown_start:  # Otherwise, the step before it would look like its cause.
            return self._phraser.describe(tile.spans, "already the case at this time")
        return self._phraser.describe(tile.spans)

    def _describe_repeats(self, tile: Tile, day: str) -> str:
        last = format_time(self._epoch_ns + tile.last_ns, day)
        if tile.count > 1:
            return f" ({tile.count} times, until {last})"
        return f" (the last one at {last})" if tile.last_ns - tile.time_ns >= SECOND else ""

    def _find_lines(self, tile: Tile) -> list[LogLine]:
        lines = (self._recording.lines.get(tile.edge.get_event_id(span)) for span in tile.spans)
        return [line for line in lines if line is not None]


def is_minor(incident: Incident) -> bool:
    """Return whether an incident has no visible effect on the cluster.

    The log lines of such an incident are more informative than its steps.
    """
    return all(tile.span.row.is_vague for tile in incident.tiles)


def get_worst_state(incident: Incident) -> State:
    """Return the state of an incident's worst step."""
    return _find_worst_tile(incident).span.state


def _find_worst_tile(incident: Incident) -> Tile:
    worst_first = list_outcomes(incident.tiles)
    return worst_first[0] if worst_first else incident.tiles[0]


def _list_roots(incident: Incident) -> list[Tile]:
    """Return the root causes of the worst step, and of the same step on other nodes."""
    kind = _find_worst_tile(incident).kind
    roots = {root for tile in incident.tiles if tile.kind == kind for root in tile.roots}
    return sorted(roots, key=lambda tile: tile.number)


def _rank_incident(incident: Incident) -> tuple[int, int]:
    """Return a sort key that puts the worst incident first."""
    return _find_worst_tile(incident).span.rank, -incident.start_ns


def _list_earlier_host_problems(incident: Incident) -> list[Tile]:
    """Return the problems that the affected hosts logged before the worst step. They never count as causes."""
    worst = _find_worst_tile(incident)
    if worst.span.state is State.HOST_PROBLEM:
        return []
    nodes = collect_nodes(worst.spans)
    up_to_worst = incident.tiles[: worst.number]
    problems = (tile for tile in up_to_worst if tile.span.state is State.HOST_PROBLEM)
    return [tile for tile in problems if nodes & collect_nodes(tile.spans)][:_MAX_HOST_PROBLEMS]


def _list_unrelated_problems(incident: Incident) -> list[Tile]:
    """Return the problems that have no known cause and are unrelated to the worst step."""
    worst = _find_worst_tile(incident)
    unplanned = (tile for tile in incident.tiles if tile.is_problem and not tile.span.is_planned)
    uncaused = (tile for tile in unplanned if not tile.causes)
    roots = set(_list_roots(incident))
    return [tile for tile in uncaused if tile.span.state is not worst.span.state and tile not in roots]


def _select_steps(incident: Incident) -> list[Tile]:
    tiles = {*incident.main_chain(MAX_STEPS), *_list_earlier_host_problems(incident)}
    return sorted(tiles, key=lambda tile: tile.number)
