"""Checks of the notes that the Timeline view and the strip under the Cluster view draw beside cards and lanes."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise

from tests.oracle.sample import Sample, sometimes
from totemviz.analysis.causal_rules.membership import DAEMONS
from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.totem.effects import StateEntered, TokenReceived
from totemviz.trace import events as ev
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.views.timeline import scene_renderer
from totemviz.tui.views.timeline.plots import TokenPlot
from totemviz.tui.views.timeline.run_canvas import RunCanvas
from totemviz.tui.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.tui.views.timeline.time_axis import fit_axis_to_incident
from totemviz.units import MS, SECOND, US

_DURATION = r"([\d.]+) (µs|ms|s)\b"


def read_duration_ns(words: re.Match[str]) -> float:
    return float(words[1]) * {"s": SECOND, "ms": MS, "µs": US}[words[2]]


def list_waits_ns(sample: Sample, period: range, nodeids: Iterable[int]) -> Iterator[int]:
    """Yield the times between two tokens on a node, if they overlap a period. The last wait is still in progress."""
    for nodeid in nodeids:
        times_ns = [event.time_ns for event in sample.list_events(TokenReceived) if event.node == nodeid]
        waits = pairwise((*times_ns, sample.now_ns))
        yield from (end - start for start, end in waits if end >= period.start and start <= period.stop)


def has_token(sample: Sample, period: range) -> bool:
    """Return whether a node has got the token in a period, or so shortly before that an idle ring still holds it."""
    changes = (event.body for event in sample.list_events(ev.RunStarted, ev.TimeoutsChanged))
    start_ns = period.start - 1.2 * MS * max(change.timeouts_ms["hold"] for change in changes)
    return any(start_ns <= event.time_ns <= period.stop for event in sample.list_events(TokenReceived))


def list_processes(event: ev.Event) -> tuple[str, ...]:
    return getattr(event.body, "processes", None) or (getattr(event.body, "process", "corosync"),)


def lacks_quorum(sample: Sample, period: range) -> bool:
    """Return whether no working corosync has reported quorum as its last verdict at some time during a period."""
    quorate: set[int] = set()
    for event in sample.list_events(QuorumChanged, DaemonExited, ev.ProcessKilled, ev.ProcessBlocked):
        if event.time_ns > period.stop or (event.time_ns > period.start and not quorate):
            break
        if "corosync" in list_processes(event):
            (quorate.add if getattr(event.body, "quorate", False) else quorate.discard)(event.node)
    return not quorate


def is_configured(sample: Sample, timeout_ns: float) -> bool:
    changes = sample.list_events(ev.RunStarted, ev.TimeoutsChanged)
    return any(abs(change.body.timeouts_ms["token"] * MS - timeout_ns) < MS for change in changes)


def is_shortest(sample: Sample, period: range, timeout_ns: float) -> bool:
    """Return whether a timeout had been configured by the end of a period, and a longer one too."""
    changes = (event for event in sample.list_events(ev.RunStarted, ev.TimeoutsChanged) if event.time_ns <= period.stop)
    longest_ns = MS * max(change.body.timeouts_ms["token"] for change in changes)
    return is_configured(sample, timeout_ns) and timeout_ns + MS / 2 < longest_ns


def is_upper_bound(sample: Sample, period: range, wait_ns: float) -> bool:
    """Return whether no node has waited longer in a period. One whose corosync stops doesn't wait for the token."""
    stops = sample.list_events(DaemonExited, ev.ProcessKilled, ev.ProcessBlocked)
    nodeids = sample.actual.keys() - {event.node for event in stops if "corosync" in list_processes(event)}
    return max(list_waits_ns(sample, period, nodeids), default=0) <= 1.01 * wait_ns


def is_longest_wait(sample: Sample, wait_ns: float) -> bool:
    """Return whether a node has waited this long for the token. The plot rounds to tenths of a second."""
    return max(list_waits_ns(sample, range(sample.now_ns), sample.actual)) >= 0.99 * wait_ns - 50 * MS


def is_forming(sample: Sample, period: range) -> bool:
    """Return whether a node is forming a membership at some time in a period."""
    events = [event for event in sample.list_events(StateEntered) if event.time_ns <= period.stop]
    before = {event.node: event for event in events if event.time_ns <= period.start}
    during = (event for event in events if event.time_ns > period.start)
    return any(event.body.state != "OPERATIONAL" for event in (*before.values(), *during))


NOTES: dict[str, Callable[[Sample, re.Match[str], range], bool]] = {
    f"the token keeps circulating: no node waits longer than {_DURATION}": lambda sample, words, period: (
        has_token(sample, period) and is_upper_bound(sample, period, read_duration_ns(words))
    ),
    "(?:the token keeps )?circulating|the new membership has its own token|a new token circulates": (
        lambda sample, _, period: has_token(sample, period)
    ),
    "a token circulates, but no node has quorum|no quorum": lambda sample, _, period: (
        has_token(sample, period) and lacks_quorum(sample, period)
    ),
    f"shortest(?: token timeout| timeout|) {_DURATION}": lambda sample, words, period: is_shortest(
        sample, period, read_duration_ns(words)
    ),
    f"(?:token timeout|timeout|limit) {_DURATION}": lambda sample, words, _: is_configured(
        sample, read_duration_ns(words)
    ),
    "no token while a membership forms|membership forms|forming": lambda sample, _, period: is_forming(sample, period),
    "timeout": lambda *_: True,  # This only names the line of the threshold.
    f"longest wait {_DURATION}": lambda sample, words, _: is_longest_wait(sample, read_duration_ns(words)),
    _DURATION: lambda sample, words, _: is_longest_wait(sample, read_duration_ns(words)),
}
"""For each note in the token plot, a function that says whether it is true of the period that it is written over."""


@sometimes(0.02)
def check_token_plot(sample: Sample) -> Iterator[str]:
    scene = TimelineScene((DisplayedRun(sample.history),), sample.now_ns, is_compact=True)
    width, height = sample.rng.choice((64, 104, 184)), sample.rng.choice((1, 2, 3, 6))
    axis = fit_axis_to_incident(scene, width)
    surface = RunCanvas(Canvas(width + 12, height), scene, scene.runs[0], axis, 12)
    plot = TokenPlot(surface, 0, height)
    plot.draw()
    plot.draw_labels()
    for y in range(height):
        row = surface.canvas.get_text(y)[surface.left :]
        for pattern, is_true in NOTES.items():
            for words in re.finditer(pattern, row):
                period = range(axis.edges_ns[words.start()], axis.edges_ns[words.end()])
                if not is_true(sample, words, period):
                    yield f"the token plot says “{words[0]}” from {period.start} ns to {period.stop} ns"
            row = re.sub(pattern, lambda words: " " * len(words[0]), row)
        if re.search(r"\w", row):
            yield f"the token plot has a note without an entry: {row.strip()}"


@sometimes(0.04)
def check_healthy_row(sample: Sample) -> Iterator[str]:
    """Check that all daemons work on the nodes whose row says “no local fault”, and count the guests in that row."""
    scene = TimelineScene((DisplayedRun(sample.history),), sample.now_ns, is_compact=sample.rng.random() < 0.5)
    canvas = scene_renderer.draw_timeline(scene, 200, 9 if scene.is_compact else 60).canvas
    for line in map(canvas.get_text, range(canvas.height)):
        if not (words := re.match(r" ([A-P](?: [A-P])*) +─* no local fault(?: · (\d+) guests? running)?", line)):
            continue
        nodes = [sample.actual[ord(letter) - 64] for letter in words[1].split()]
        for node in nodes:
            processes = node.host.processes
            is_stuck = any(node.measure_block_ns(name) > SECOND for name in processes.threads)
            starts = (event for event in sample.list_events(ev.ProcessStarted) if event.node == node.nodeid)
            has_ended = not all(map(processes.is_alive, {event.body.process for event in starts} & {*DAEMONS}))
            if is_stuck or has_ended or node.is_disk_hung or node.disk_faults:
                yield f"a row says that node {node.nodeid} is healthy"
        if words[2] and int(words[2]) != (count := sum(len(node.guests) for node in nodes)):
            yield f"a row says that {words[2]} guests are running instead of {count}"
