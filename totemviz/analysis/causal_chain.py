"""Why something happened, told: the turning points of the chain of causes, with times, in plain sentences.

Ordinary links of the chain (token hops, mostly) are folded; what remains are people, disks, processes, timers, losses
and memberships. A story has a beginning: what somebody did, chance, or the start of the cluster.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from totemviz.analysis.causal_graph import CHAIN_MAX, Causes
from totemviz.corosync.effects import DaemonExited
from totemviz.debugger.cursor import Cursor
from totemviz.narration.event_text import is_turning_point, sentence
from totemviz.narration.formatting import AGAIN, folded_words, span, who
from totemviz.state.cluster import ClusterView
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline
from totemviz.units import MS

NEAR = 3
LATER_NS = 100 * MS


class Link(msgspec.Struct, frozen=True):
    """One step of a story: an event, how it led to the next one, and how many ordinary steps came before it."""

    event: ev.Event
    relation: str
    folded: int


class Story(msgspec.Struct, frozen=True):
    """A chain of causes, the first cause first; the last link is the event that was asked about.

    ``begin`` says what kind of thing the first cause is: ``done`` (somebody did it), ``chance`` (the dice of a lossy
    link), ``start`` (so the cluster began), ``unknown`` (a recording does not show it), ``far`` (not followed so far).
    """

    links: tuple[Link, ...]
    begin: str

    @property
    def first(self) -> ev.Event:
        return self.links[0].event

    @property
    def last(self) -> ev.Event:
        return self.links[-1].event


def story(causes: Causes, event_id: int, links_max: int = CHAIN_MAX) -> Story:
    """Why an event happened, following at most ``links_max`` causes. Raises IndexError if there is no such event."""
    chain = causes.chain(event_id, links_max)
    if not chain:
        raise IndexError(event_id)
    for index, (event, _) in enumerate(chain):
        if is_chance(event) or (index and _never_came_back(event, chain[index - 1][0])):
            chain = chain[: index + 1]
            break
    kept: list[Link] = []
    folded = 0
    forward = chain[::-1]
    for index, (event, relation) in enumerate(forward):
        if 0 < index < len(forward) - 1 and _is_told_by(event, forward[index + 1][0]):
            continue
        near = index == 0 or index >= len(chain) - NEAR
        if near or is_turning_point(event) or (relation not in ("", "because", "sent")):
            kept.append(Link(event, relation, folded))
            folded = 0
        else:
            folded += 1
    begin = "far" if len(chain) == links_max and kept[0].event.cause >= 0 else _kind_of_beginning(kept[0].event)
    return Story(tuple(kept), begin)


def _is_told_by(event: ev.Event, following: ev.Event) -> bool:
    """Whether the next event says it all again: a timer that makes its node look for members."""
    return (
        isinstance(event.body, ev.TimerExpired)
        and isinstance(following.body, totem.StateEntered)
        and (event.node, event.time_ns) == (following.node, following.time_ns)
    )


def _never_came_back(event: ev.Event, effect: ev.Event) -> bool:
    """Whether this is a recorded token that somebody waits for in vain: how it got there explains nothing."""
    waits = isinstance(effect.body, totem.StateEntered | ev.NodeSilent) or getattr(effect.body, "reason", "") == AGAIN
    return waits and event.inferred and isinstance(event.body, totem.TokenPassed)


def is_chance(event: ev.Event) -> bool:
    """Whether the event is a datagram that the dice of a lossy link have lost."""
    return isinstance(event.body, ev.DatagramDropped) and event.body.why == ev.BY_CHANCE


def _kind_of_beginning(event: ev.Event) -> str:
    if isinstance(event.body, ev.Intervened):
        return "done"
    if is_chance(event):
        return "chance"
    return "start" if isinstance(event.body, ev.RunStarted | ev.ProcessStarted) else "unknown"


BEGINNINGS = {
    "done": "",
    "chance": "that was chance: the link loses datagrams",
    "start": "so the cluster began",
    "far": "further back it goes on in the same way",
    "unknown": "nothing earlier is known to have led to it",
}


def told(tale: Story, view: ClusterView) -> Iterator[tuple[ev.Event | None, str]]:
    """The story line by line, the first cause first: (its event, what it says); folded steps have no event."""
    before_ns = tale.first.time_ns
    for index, link in enumerate(tale.links):
        if link.folded:
            steps = folded_words(link.folded)
            yield None, f"⋮ {steps}: the token and messages go their way"
        text = sentence(link.event, view)
        gap_ns = link.event.time_ns - before_ns
        later = f"{span(gap_ns)} later, " if gap_ns >= LATER_NS else ""
        before_ns = link.event.time_ns
        joint = _joint(tale.links[index - 1].event, link.event, view) if index else ""
        yield link.event, (f"→ {later}{joint}{text}" if index else text)
        if index == 0 and BEGINNINGS[tale.begin]:
            yield None, f"({BEGINNINGS[tale.begin]})"


def _joint(before: ev.Event, event: ev.Event, view: ClusterView) -> str:
    """What is between two links of a story and no event, since it is something that does not happen."""
    if isinstance(before.body, ev.ProcessBlocked) and isinstance(event.body, ev.WatchdogWarned):
        processes = before.body.processes
        waits = f"waits for {processes[0]}" if len(processes) == 1 else "stands still with them"
        return f"the HA manager on {who(view, event.node)} {waits} and cannot renew its lock; "
    if isinstance(event.body, DaemonExited) and event.body.old_conf:
        return f"{who(view, event.node)} has an older corosync.conf than the others; "
    return ""


def last_of_kind(timeline: Timeline, kind: str, node: int = 0, until: int | None = None) -> int | None:
    """The id of the latest event of a kind, up to that id, on a node if one is named; None if there is none."""
    for event_id in range(len(timeline) - 1 if until is None else until, -1, -1):
        event = timeline[event_id]
        if node in (0, event.node) and ev.kind_of(event.body) == kind:
            return event_id
    return None


def tell(timeline: Timeline, event_id: int) -> list[str]:
    """Why an event happened: its first cause, what that led to, and so on to the event itself, a line each."""
    cursor = Cursor(timeline)
    cursor.move_to(event_id)
    return list(lines(story(Causes(timeline), event_id), cursor.view))


def lines(tale: Story, view: ClusterView) -> Iterator[str]:
    """The story as text, one step a line, with times."""
    for event, text in told(tale, view):
        stamp = f"{event.time_ns / 1e9:12.6f} s" if event is not None else ""
        yield f"{stamp:14}  {text}"
