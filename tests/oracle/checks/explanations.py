"""Checks of the lines that "Explain why" shows, against the other events that the daemons have reported.

Each reason that a line gives needs an entry in `REASONS`. The arrow between two lines is checked too.
"""

from __future__ import annotations

import re
from bisect import bisect
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import NamedTuple

from tests.oracle.sample import Sample, sometimes
from totemviz.analysis.causal_chain import CausalChain, build_causal_chain
from totemviz.analysis.event_to_explain import find_event_to_explain
from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.narration.event_text import describe_event, is_milestone
from totemviz.pmxcfs.effects import ChangeApplied, ChangeCommitted, PmxcfsExited, TreeLoaded
from totemviz.totem.effects import Log, MembershipInstalled, StateEntered, TokenReceived
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.units import MS, SECOND

MAX_GATHERS = 200

_CUTS = ("partition", "partition_one_way", "fail_switch", "flap_link")
_STOPS = ("stop_services", "shutdown", "restart_service")


class Line(NamedTuple):
    """An event that an explanation shows, with ways to look at the events around it."""

    sample: Sample
    event: Event

    @property
    def trigger(self) -> ev.Body:
        return self.sample.world.timeline[self.event.cause].body

    def list_own(self, *kinds: type) -> list[Event]:
        """Return the earlier events of some types on the same node."""
        events = self.sample.list_events(*kinds)
        return [other for other in events if other.node == self.event.node and other.id < self.event.id]

    def list_ages_s(self, *kinds: type) -> list[float]:
        return [(self.event.time_ns - other.time_ns) / SECOND for other in self.list_own(*kinds)]

    def list_later(self, kind: type, window_s: int) -> list[Event]:
        end_ns = self.event.time_ns + window_s * SECOND
        return [other for other in self.sample.list_events(kind) if self.event.id < other.id and other.time_ns < end_ns]


def has_timer_expired(timer: str) -> Callable[..., bool]:
    """Return a check that a timer has expired and, if the line names its length, has run for that long."""

    def check(line: Line, number: str | None = None, unit: str = "s") -> bool:
        if getattr(line.trigger, "timer", "") != timer:
            return False
        if number is None:
            return True
        starts = (StateEntered, TokenReceived) if timer == "token loss" else (StateEntered,)
        waited_ns = line.event.time_ns - line.trigger.late_ns - line.list_own(*starts)[-1].time_ns
        stated_ns = float(number) * (MS if unit == "ms" else SECOND)
        # A duplicate token or a block of corosync can restart the timer.
        return 0.99 * stated_ns <= waited_ns <= 2.5 * stated_ns or bool(line.list_own(ev.ProcessBlocked))

    return check


def has_received(*kinds: str) -> Callable[[Line], bool]:
    return lambda line: isinstance(line.trigger, ev.DatagramReceived) and line.trigger.kind in kinds


def was_in_recovery(line: Line) -> bool:
    """Return whether the node was recovering before the event's trigger, which can make it enter GATHER repeatedly."""
    return [event.body.state for event in line.list_own(StateEntered) if event.id < line.event.cause][-1] == "RECOVERY"


def has_logged(pattern: str) -> Callable[[Line], bool]:
    return lambda line: bool(re.search(pattern, line.list_own(Log)[-1].body.text))


def has_missed_updates(line: Line, seconds: str) -> bool:
    """Return whether the LRM's last update is that old. The CRM of an HA master doesn't report its updates."""
    was_master = any(event.body.new == "master" for event in line.list_own(ev.HaStateChanged))
    return was_master or abs(line.list_ages_s(ev.WatchdogFed)[-1] - int(seconds)) <= 1


def is_reset_in_time(line: Line, seconds: str) -> bool:
    """Return whether the node is reset, unless the run ends, another action interferes, or the node is frozen."""
    window_s = int(seconds) + 2
    is_cut_short = line.event.time_ns + window_s * SECOND > line.sample.now_ns
    is_stopped = any(line.list_later(kind, window_s) for kind in (ev.Intervened, ev.NodePoweredOff))
    resets = [event for event in line.list_later(ev.NodeFenced, window_s) if event.node == line.event.node]
    return is_cut_short or is_stopped or bool(resets)


def measure_lock_age_s(line: Line) -> float:
    changes = (event for event in line.list_own(ChangeApplied) if event.body.path == line.event.body.path)
    renewed_ns = max((event.time_ns for event in changes if event.body.entry is not None), default=-SECOND * 1000)
    return (line.event.time_ns - renewed_ns) / SECOND


def has_seen_no_renewal(line: Line, seconds: str) -> bool:
    """Return whether the last renewal was the stated time ago. Only the timeouts of HA locks are tracked exactly."""
    excess_s, is_exact = measure_lock_age_s(line) - int(seconds), "/ha_" in line.event.body.path
    return bool(line.list_own(ev.ClockSet)) or (excess_s >= -1 and (excess_s <= 1 or not is_exact))


def has_expired_earlier(line: Line, seconds: str) -> bool:
    """Return whether the lock's timeout had run for more than 120 s at the stated time."""
    age_s = str(int(seconds) + 121)
    return not line.list_own(ev.ClockSet) and (
        has_seen_no_renewal(line, age_s) or has_restarted_lock_timeout(line, age_s)
    )


def has_restarted_lock_timeout(line: Line, seconds: str) -> bool:
    """Return whether the node replaced its whole tree the stated time ago, and has seen no renewal since then."""
    loaded_ns = max(event.time_ns for event in line.list_own(ChangeCommitted, TreeLoaded) if event.body.rows)
    ago_s = (line.event.time_ns - loaded_ns) / SECOND
    return ago_s <= measure_lock_age_s(line) and (abs(ago_s - int(seconds)) <= 1 or bool(line.list_own(ev.ClockSet)))


def has_taken_lock(line: Line) -> bool:
    path = f"priv/lock/ha_agent_{line.event.body.name}_lock"
    changes = [event.body for event in line.list_own(ChangeApplied) if event.body.path == path]
    return [change.nodeid for change in changes if change.entry is not None][-1] == line.event.node


def is_without_quorum(line: Line) -> bool:
    reports = line.list_own(QuorumChanged, ev.ProcessKilled, DaemonExited)
    return not getattr(line.event.body, "quorate", getattr(reports[-1].body, "quorate", False) if reports else False)


def is_pmxcfs_gone(line: Line) -> bool:
    """Return whether pmxcfs has ended since its last start, or is exiting and has already unmounted /etc/pve."""
    started = max((one.id for one in line.list_own(ev.ProcessStarted) if one.body.process == "pmxcfs"), default=-1)
    ends = [
        one
        for one in line.list_own(ev.ProcessKilled, PmxcfsExited)
        if getattr(one.body, "process", "") in ("", "pmxcfs")
    ]
    stops = [one for one in line.list_own(ev.Intervened) if one.body.action in _STOPS]
    return started < 0 or any(one.id > started for one in (*ends, *stops))


def has_host_gone_down(line: Line) -> bool:
    events = line.sample.list_events(ev.NodeFenced, ev.NodePoweredOff)
    return any((event.node, event.time_ns) == (line.event.node, line.event.time_ns) for event in events)


def is_frozen(line: Line) -> bool:
    freezes = (event for event in line.list_own(ev.Intervened) if event.body.arguments.get("process") == "host")
    return any(event.time_ns + event.body.arguments["duration"] >= line.event.time_ns for event in freezes)


def times_out_between_pings(line: Line, setting: str) -> bool:
    """Return whether the token timeout at the time gives a ping timeout below knet's 200 ms timer."""
    changes = line.sample.list_events(ev.RunStarted, ev.TimeoutsChanged)
    own = (event for event in changes if event.id < line.event.id and event.node in (ev.WORLD, line.event.node))
    return setting == "totem.token" and max(own, key=lambda event: event.id).body.timeouts_ms["token"] // 2 < 200


def is_corosync_blocked(line: Line) -> bool:
    events = line.list_own(ev.ProcessBlocked, ev.ProcessResumed)
    return isinstance([event.body for event in events if "corosync" in event.body.processes][-1], ev.ProcessBlocked)


REASONS: dict[str, Callable[..., bool]] = {
    r"because the token timed out(?: after ([\d.]+) (m?s))?": has_timer_expired("token loss"),
    r"because not all nodes agreed (?:in time|within ([\d.]+) (m?s))": has_timer_expired("consensus"),
    "because the (?:nodes agreed, but no commit|commit token didn't)": has_timer_expired("token loss"),
    "because the recovery didn't complete": was_in_recovery,
    "because it received a (?:new )?join message": has_received("memb_join"),
    "because it received a message from another ring": has_received("mcast"),
    "because it discovered another ring": has_received("memb_merge_detect"),
    "because a node has stopped receiving messages": has_received("orf_token"),
    "because it has just started": has_timer_expired("startup"),
    r"an HA daemon hasn't updated it for (\d+) s\)": has_missed_updates,
    r"so a reset is due within (\d+) s": is_reset_in_time,
    "but the watchdog is broken": lambda line: all(
        event.node != line.event.node for event in line.list_later(ev.NodeFenced, 13)
    ),
    r"because it has seen no renewal for (\d+) s": has_seen_no_renewal,
    r"(\d+) s after pmxcfs restarted the timeout during a start or resync": has_restarted_lock_timeout,
    r"had already expired (\d+) s earlier": has_expired_earlier,
    r"so it considers \w+ fenced": has_taken_lock,
    r"so its /etc/pve is read-only|because \w+ has no quorum": is_without_quorum,
    "because pmxcfs isn't running": is_pmxcfs_gone,
    r"because (?:the host|\w+) went down": has_host_gone_down,
    "because the whole node is frozen": is_frozen,
    r"because (\S+) is so low that knet times out between two pings": times_out_between_pings,
    "because corosync is blocked": is_corosync_blocked,
    "because its system disk doesn't respond": lambda line: bool(line.list_own(ev.DiskFaulted, ev.DiskChanged)),
    "so two copies now use the same disk": lambda line: any(
        event.body.guest == line.event.body.guest and event.node != line.event.node
        for event in line.sample.list_events(ev.GuestStarted)
    ),
    "so it doesn't get the QDevice's vote": lambda line: not line.event.body.votes,
    r"so \w+ is no longer the HA master|so it is no longer the HA master": lambda line: line.event.body.old == "master",
    "because it didn't get the manager lock": lambda line: line.event.body.old != "master",
    "because HA didn't manage that guest": has_logged("no such service"),
    "because HA considered that node offline": has_logged("node not online"),
    "because HA was disarmed": has_logged("is disarmed"),
    "because it would have changed nothing": has_logged("already|not disarmed"),
    "because the guest's HA state changed before the command could run": has_logged("state changed from"),
    "because it was invalid": has_logged("unable to parse"),
    "so it keeps its old settings": lambda line: (
        line.event.time_ns not in {event.time_ns for event in line.list_own(ev.TimeoutsChanged)}
    ),
}
"""For each reason or consequence that a line can give, a check that gets the `Line` and the pattern's groups."""


def can_lead_to(sample: Sample, cause: Event, effect: Event) -> bool:
    """Return False if the first of two consecutive lines can't have brought about the second."""
    action = getattr(cause.body, "action", "")
    match cause.body, effect.body:
        case ev.Intervened(), ev.LinkChanged(cut=True):
            return action in _CUTS or (action == "loss" and effect.body.loss_percent > 0)
        case ev.Intervened(), ev.HostLinkChanged(low_setting=setting) if setting:
            return action in ("set_timeout", "edit_conf", "reload_conf")
        case ev.Intervened(), ev.HostLinkChanged(change="down"):
            return action in (*_CUTS, "delay", "pause") or bool(action == "loss" and cause.body.arguments["percent"])
        case ev.LinkChanged(), ev.DatagramDropped():
            # A link can be both cut and lossy, and the reason for the drop says which of the two mattered.
            is_cut = getattr(sample.world.timeline[cause.cause].body, "action", "") in _CUTS
            is_same_link = (cause.body.source, cause.body.target) == (effect.body.source, effect.body.target)
            return is_same_link and is_cut != (effect.body.reason == ev.RANDOM_LOSS_REASON)
        case MembershipInstalled(), ev.DatagramDropped():
            return len({effect.body.source, effect.body.target} & {*cause.body.joined}) == 1
        case ev.DiskRepaired(), ev.ProcessResumed():
            return bool(sample.world.timeline[effect.cause].body.disk) and cause.node == effect.node
        case (ev.DiskFaulted() | ev.DiskChanged() | ev.DiskLoadStarted(), ev.ProcessBlocked()):
            return bool(effect.body.disk) and cause.node == effect.node
        case _, ev.NodeFenced() | ev.WatchdogExpired() | ev.ProcessResumed() | ev.NodeBooted() | ev.BootStalled():
            return cause.node == effect.node or action == "add_node"
    return True


def find_false_preconditions(sample: Sample, chain: CausalChain) -> Iterator[str]:
    """Check that a second instance has a reason for which the first one survived, on a node that wasn't reset."""
    start = chain.last
    if not getattr(start.body, "twice", False):
        return
    ends_of_waits = ev.HaStateChanged, ev.ProcessResumed, ev.NodeBooted  # These explain a late request for a lock.
    reasons = [event for event in chain.preconditions if not isinstance(event.body, ends_of_waits)]
    if not reasons:
        yield f"nothing explains why the first instance of {start.body.guest} is running at {start.time_ns} ns"
    changes = sorted(sample.list_events(ev.GuestStarted, ev.GuestStopped), key=lambda event: event.id)
    latest = {
        event.node: event.body for event in changes if event.id < start.id and event.body.guest == start.body.guest
    }
    for reason in reasons:
        if not reason.node or getattr(reason.body, "action", "") == "expected_votes":  # It works on any member.
            continue
        if not isinstance(latest.get(reason.node), ev.GuestStarted):
            yield f"node {reason.node} is said to run {start.body.guest} at {start.time_ns} ns, but it doesn't"


@sometimes(0)
def check_lines(sample: Sample) -> Iterator[str]:
    """Check the explanation of each card, the one at the end of the run, and the reasons for entering GATHER."""
    history, timeline = sample.history, sample.world.timeline
    event_ids = {step.event_id for step in history.steps} | {find_event_to_explain(history, sample.state)}
    gathers = [event.id for event in sample.list_events(StateEntered) if event.body.state == "GATHER"]
    lines, arrows = {*gathers[:MAX_GATHERS]}, set()
    for chain in (build_causal_chain(history.graph, event_id) for event_id in sorted(event_ids)):
        events = (step.event for step in chain.steps)
        shown = [event.id for event in events if is_milestone(event) or isinstance(event.body, ev.WriteFinished)]
        lines.update(shown, (event.id for event in chain.preconditions))
        yield from find_false_preconditions(sample, chain)
        if len(shown) > 2 or not isinstance(chain.last.body, ev.LinkChanged):  # Any change of a link has one event.
            arrows.update(pairwise(shown))
    cursor, texts = sample.session.cursor.fork(timeline, min(lines, default=-1)), {}
    for event_id in sorted(lines):
        cursor.move_to(event_id)
        text = texts[event_id] = describe_event(timeline[event_id], cursor.state, timeline)
        matches = [(match, check) for pattern, check in REASONS.items() if (match := re.search(pattern, text))]
        is_action = isinstance(timeline[event_id].body, ev.Intervened)
        if not (matches or is_action) and re.search(r"\b(because|so)\b", text):
            yield f"no check covers the reason in “{text}”"
        line = Line(sample, timeline[event_id])
        if not all(check(line, *filter(None, match.groups())) for match, check in matches):
            yield f"“{text}” at {line.event.time_ns} ns isn't true"
    for cause, effect in sorted(arrows):
        if not can_lead_to(sample, timeline[cause], timeline[effect]):
            yield f"“{texts[cause]}” doesn't lead to “{texts[effect]}” at {timeline[effect].time_ns} ns"


@sometimes(0)
def check_lost_tokens(sample: Sample) -> Iterator[str]:
    """Check that a timer is blamed on a lost token only if no earlier copy of it has arrived or is still on its way."""
    timeline, first_arrivals = sample.world.timeline, {}
    drops = sample.list_events(ev.DatagramDropped)
    dropped = {(event.body.sent, event.body.target) for event in drops}
    boots = [event.id for event in sample.list_events(ev.NodeBooted)]  # A power loss can make nodes reuse a ring ID.
    for event in sample.list_events(ev.DatagramReceived, ev.DatagramQueued):
        if event.body.kind == "orf_token" and (event.body.sent, event.node) not in dropped:
            key = event.node, timeline[event.body.sent].body.data, bisect(boots, event.id)
            first_arrivals.setdefault(key, event.id)
    for expiry in sample.list_events(ev.TimerExpired):
        causes = sample.history.graph.find_causes(expiry) if expiry.body.timer.startswith("token") else []
        for loss in (timeline[cause.event_id] for cause in causes):
            if not isinstance(drop := loss.body, ev.DatagramDropped):
                continue
            send, timer = timeline[drop.sent].body, f"the {expiry.body.timer} timer at {expiry.time_ns} ns"
            if first_arrivals.get((drop.target, send.data, bisect(boots, drop.sent)), drop.sent) < drop.sent:
                yield f"{timer} is blamed on a token that had arrived"
            elif any(e.id > loss.id and e.body.sent < drop.sent and timeline[e.body.sent].body == send for e in drops):
                yield f"{timer} is blamed on a token that was still on its way"
