"""Replays subsets of the logs of real recordings, and compares what each one claims with the whole recording.

A subset has the logs of some nodes, of one service, or of one period. It can know less than the whole recording, but
the whole recording must not contradict its facts, cards, or arrows. To check the recordings whose paths contain a
word, use `python -m tests.replay.read_back_subsets [WORD]`.
"""

from __future__ import annotations

import gzip
import re
import sys
from bisect import bisect
from collections import defaultdict
from collections.abc import Hashable, Iterator
from itertools import combinations, groupby, pairwise, product
from operator import attrgetter, itemgetter
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.diagnosis.incident.test_timeline_events import open_files
from tests.replay.read_back import EARLY_NS, LATE_NS, Facts, Samples, collect_facts
from tests.replay.recordings import find_daemon_logs, list_logged_recordings
from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.analysis.history.step_graph import trace_ancestors
from totemviz.replay.logs import LogError
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Status, read_corosync, read_guest_fact
from totemviz.totem.effects import Log
from totemviz.trace.events import might_be_older
from totemviz.units import SECOND

DAY_S = 86400
_TIME = re.compile(r"^(\d{10}\.\d+)|(\d\d):(\d\d):(\d\d\.\d+)")
_SERVICE = re.compile("corosync|pmxcfs")
_CARD_FACTS = {
    "fenced": ("is off", True),
    "powered_off": ("is off", True),
    "booted": ("is off", False),
    "corosync_exited": ("corosync runs", False),
    "corosync_restarted": ("corosync runs", True),
    "rejoined": ("corosync runs", True),
    "quorum_lost": ("quorate", False),
    "finding:quorum_lost": ("quorate", False),
    "quorum_regained": ("quorate", True),
    "watchdog_expired": ("watchdog", "expired"),
}
"""The fact that each kind of card states about its nodes."""
_CLEAN_STOPS = {"left", "finding:node_left_in_order"}
_FAILURES = {"removed", "node_silent", "node_isolated", "corosync_exited", "fenced", "finding:node_vanished"}


class Line(NamedTuple):
    """A log line, with the name of its file and its time of day."""

    file: str
    node: str
    service: str
    time_s: float
    text: str


def read_lines(recording: Path) -> list[Line]:
    """Return the lines of a recording's logs. Whatever isn't from corosync or pmxcfs belongs to the service `ha`."""
    lines, time_s = [], 0.0
    for path in find_daemon_logs(recording):
        name, node = path.name.removesuffix(".gz"), re.findall(r"pve\d", path.name)[0]
        for text in (gzip.decompress if path.suffix == ".gz" else bytes)(path.read_bytes()).decode().splitlines():
            if time := _TIME.search(text):
                time_s = float(time[1] or int(time[2]) * 3600 + int(time[3]) * 60 + float(time[4])) % DAY_S
            service = _SERVICE.search(name + text.partition(": ")[0])
            lines.append(Line(name, node, service[0] if service else "ha", time_s, text))
    return lines


class Replay:
    """What the program shows for some log lines.

    Attributes:
        ids: The true ID of each node, by the ID that the replay gives it.
        line_times_ns: The virtual time of each line, by its timestamp and its text.
        samples: The changes of each fact. The value None means that the fact has become unknown.
    """

    def __init__(self, lines: list[Line]) -> None:
        with TemporaryDirectory() as directory:
            for name, own in groupby(lines, attrgetter("file")):
                Path(directory, name).write_text("".join(f"{line.text}\n" for line in own), encoding="utf-8")
            self.inputs = open_files(*sorted(Path(directory).iterdir()))
        self.history = History(self.inputs.timeline)
        self.history.update()
        self.epoch_ns = self.history.data.start.epoch_ns
        self.ids = {node: int(re.sub(r"\D", "", name) or node) for node, name in self.history.data.names.items()}
        entries = self.inputs.diagnosis.history.logs.entries
        self.line_times_ns = {(entry.stamp, entry.text): entry.time_ns - self.epoch_ns for entry in entries}
        self.samples: Samples = defaultdict(list)
        state, previous = ClusterState(), {}
        for event in self.inputs.timeline:
            state.apply(event)
            if not isinstance(event.body, Log) and (facts := self._collect_facts(state)) != previous:
                for key in previous | facts:
                    if facts.get(key) != previous.get(key):
                        self.samples[key].append((event.time_ns, facts.get(key)))
                previous = facts

    def _collect_facts(self, state: ClusterState) -> Facts:
        """Return the facts about nodes and guests that aren't marked as inferred."""
        facts: Facts = {}
        for (owner, name), value in collect_facts(state, state.time_ns).items():
            if owner in state.nodes and not (name == "members" and state.nodes[owner].are_members_assumed):
                facts[self.ids[owner], name] = tuple(sorted(map(self.ids.get, value))) if name == "members" else value
        for nodeid, node in state.nodes.items():
            if (fact := read_corosync(state, node, state.time_ns)).status is Status.RUNNING and not fact.is_inferred:
                facts[self.ids[nodeid], "corosync runs"] = True  # The lane can also rely on reports about links.
        for name, guest in state.guests.items():
            fact = read_guest_fact(state, guest)
            if fact.status in (Status.RUNS_ON_NODE, Status.DOWN, Status.STOPPED, Status.AWAITING_FENCING):
                facts[name, "runs on"] = tuple(map(self.ids.get, fact.nodes))
        return facts

    def refutes(self, key: tuple[Hashable, str], value: Hashable, since_ns: int, until_ns: int) -> bool:
        """Return whether a fact is known to have other values throughout a period."""
        samples = self.samples.get(key, [])
        first, end = (bisect(samples, time_ns, key=itemgetter(0)) for time_ns in (since_ns, until_ns))
        return first > 0 and all(other not in (None, value) for _, other in samples[first - 1 : end])

    def get_subjects(self, step: IncidentStep) -> set[Hashable]:
        """Return the guests of a card, or else the true IDs of its nodes."""
        return {*step.guests} or {self.ids[node] for node in step.nodes if node in self.ids}

    def find_cards(self, subjects: set[Hashable], time_ns: int) -> list[IncidentStep]:
        """Return the cards at about a time that can be about any of some nodes or guests."""
        return [
            step
            for step in self.history.steps
            if not subjects or subjects & (self.get_subjects(step) or subjects)
            if any(-EARLY_NS <= time_ns - ns <= EARLY_NS + step.spread_ns for ns in (step.time_ns, *step.repeats_ns))
        ]

    def format_time(self, time_ns: int) -> str:
        """Return the time of day for a virtual time."""
        time_s = (self.epoch_ns + time_ns) // SECOND % DAY_S
        return f"{time_s // 3600:02}:{time_s // 60 % 60:02}:{time_s % 60:02}"


def iter_subsets(lines: list[Line], whole: Replay) -> Iterator[tuple[str, list[Line]]]:
    """Yield the name and the lines of each subset. The periods begin or end between two cards."""
    nodes, services = sorted({line.node for line in lines}), sorted({line.service for line in lines})
    groups = [tuple(nodes), *combinations(nodes, 1)]
    for group, service in product([*groups, *combinations(nodes, len(nodes) - 1)], ["", *services]):
        name = f"{' '.join(group)} {service}".strip()
        yield name, [line for line in lines if line.node in group and service in ("", line.service)]
    pauses_ns = pairwise(step.time_ns for step in whole.history.steps)
    for group, cut_ns in product(groups, [(start + end) // 2 for start, end in pauses_ns if end - start > EARLY_NS]):
        cut_s = (whole.epoch_ns + cut_ns) // SECOND % DAY_S
        for word in ("until", "since"):
            name = f"{' '.join(group)} {word} {whole.format_time(cut_ns)}"
            yield name, [line for line in lines if line.node in group and (line.time_s < cut_s) == (word == "until")]


def iter_replays(lines: list[Line], whole: Replay) -> Iterator[tuple[str, Replay]]:
    """Yield the name and the replay of each distinct subset that has a relevant line."""
    seen = {(), tuple(lines)}
    for name, subset in iter_subsets(lines, whole):
        if tuple(subset) not in seen:
            seen.add(tuple(subset))
            try:
                yield name, Replay(subset)
            except LogError:
                continue


def find_contradictions(part: Replay, whole: Replay) -> list[str]:
    """Return a description of each fact, card, and arrow of a subset that the whole recording contradicts."""
    # The two can disagree about the date or about a node's clock, so a line that both have aligns them.
    common = ((whole.line_times_ns[key], ns) for key, ns in part.line_times_ns.items() if key in whole.line_times_ns)
    shift_ns = next((whole_ns - part_ns for whole_ns, part_ns in common), part.epoch_ns - whole.epoch_ns)
    found = (each for check in (_check_facts, _check_cards, _check_arrows) for each in check(part, whole, shift_ns))
    return [f"{text} at {whole.format_time(time_ns)}" for time_ns, text in sorted(found)]


def _check_facts(part: Replay, whole: Replay, shift_ns: int) -> Iterator[tuple[int, str]]:
    """A fact must hold when it appears, and must not outlast a change by more than the time to notice that change."""
    for key, samples in part.samples.items():
        noticed_ns = [time_ns + LATE_NS for time_ns, _ in whole.samples.get(key, ())]
        for (start_ns, value), (end_ns, _) in pairwise([*samples, (part.history.end_ns + 1, None)]):
            times_ns = (ns for ns in (start_ns + shift_ns, *noticed_ns) if start_ns <= ns - shift_ns < end_ns)
            wrong_ns = (ns for ns in times_ns if whole.refutes(key, value, ns - LATE_NS, ns + EARLY_NS))
            if value is not None and (time_ns := next(wrong_ns, None)) is not None:
                yield time_ns, f"fact {key[1]} of {key[0]}: {value}"


def _check_cards(part: Replay, whole: Replay, shift_ns: int) -> Iterator[tuple[int, str]]:
    """A card must not state a refuted fact, or confuse a clean stop with a failure."""
    for step in part.history.steps:
        event, time_ns = part.history.timeline[step.event_id], step.time_ns + shift_ns
        since_ns = 0 if might_be_older(event.body) else time_ns - (LATE_NS if event.inferred else EARLY_NS)
        name, value = _CARD_FACTS.get(step.kind, ("", None))
        for subject in part.get_subjects(step):
            kinds = {other.kind for other in whole.find_cards({subject}, time_ns)}
            sides = (_CLEAN_STOPS, _FAILURES), (_FAILURES, _CLEAN_STOPS)
            is_confused = any(step.kind in own and kinds & other and not kinds & own for own, other in sides)
            if is_confused or whole.refutes((subject, name), value, since_ns, time_ns + step.spread_ns + EARLY_NS):
                yield time_ns, f"card {step.kind} of {subject}"


def _check_arrows(part: Replay, whole: Replay, shift_ns: int) -> Iterator[tuple[int, str]]:
    """If the whole recording has both ends of an arrow and explains the effect, the two must share an origin."""

    def trace_twins(step: IncidentStep) -> set[IncidentStep]:
        cards = whole.find_cards(part.get_subjects(step), step.time_ns + shift_ns)
        return {each for card in cards if card.kind == step.kind for each in trace_ancestors(card, includes_ended=True)}

    for step in part.history.steps:
        for cause in step.causes:
            origins, claimed = trace_twins(step), trace_twins(cause)
            if any(origin.causes for origin in origins) and claimed and origins.isdisjoint(claimed):
                yield step.time_ns + shift_ns, f"arrow from {cause.kind} to {step.kind}"


def check_recording(recording: Path) -> list[str]:
    """Return the contradictions in all subsets of a recording, each after the name of its subset."""
    lines = read_lines(recording)
    whole = Replay(lines)
    return [f"{name}: {text}" for name, part in iter_replays(lines, whole) for text in find_contradictions(part, whole)]


def main(word: str = "") -> int:
    """Print the contradictions in the recordings whose paths contain a word, and return 1 if there are any."""
    recordings = [path for path in list_logged_recordings() if word in str(path)]
    found = [f"{path.name}, {text}" for path in recordings for text in check_recording(path)]
    print(*found, f"The subsets of {len(recordings)} recordings have {len(found)} contradictions.", sep="\n")
    return int(bool(found))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
