"""Checks that the words, nodes, time, and count on each drawn card match what the simulated daemons have reported.

The entries of `REPORTS` and `ACTIONS` are found by the words of a card, so new words fail until they have an entry.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Iterator
from itertools import product
from typing import Any, NamedTuple, TypeAlias

from tests.oracle.sample import Sample, sometimes
from totemviz.corosync.effects import ConfigReloaded, DaemonExited, QuorumChanged
from totemviz.narration.formatting import format_duration
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state.files import StoredWrite
from totemviz.totem import effects as totem
from totemviz.totem.effects import RETRANSMIT_TIMEOUT
from totemviz.totem.states import TOKEN_LOSS_REASONS
from totemviz.trace import events as ev
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.views.timeline.card_layout import StepCard, arrange_cards
from totemviz.tui.views.timeline.panels import divide_into_panels
from totemviz.tui.views.timeline.run_canvas import RunCanvas
from totemviz.tui.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.tui.views.timeline.time_axis import fit_axis_to_incident
from totemviz.units import MS, SECOND

_NAMES = r"(?:node )?(?:all but )?[A-P](?:(?: |,? and |, |–)[A-P])*\b|all \d+|\d+ nodes"
_FIELDS = {
    "NODES": f"(?P<nodes>{_NAMES})",
    "OTHERS": f"(?P<others>{_NAMES})",
    "GUESTS": r"(?P<guests>.. \d+|\d+ guests)",
    "LINKS": r"(?P<links>network|\w+'s links|.+ ↔ others|\w+ → \w+|links (?:from|to) \w+)",
}


class Report(NamedTuple):
    """An occurrence of what a card says, and the nodes and guests that it affects."""

    time_ns: int
    owners: tuple[int | str, ...]


Reporter: TypeAlias = Callable[[Sample, re.Match[str]], list[Report]]


def reported(kind: type, is_match: Callable[[Any, re.Match[str]], object] = lambda *_: True) -> Reporter:
    """Return a function that lists the events of one kind whose body matches the words of a card."""
    return lambda sample, words: [
        Report(event.time_ns, (event.node, getattr(event.body, "guest", getattr(event.body, "name", ""))))
        for event in sample.list_events(kind)
        if is_match(event.body, words)
    ]


def parse_nodes(sample: Sample, text: str) -> set[int] | None:
    """Return the IDs of the nodes that a text such as `A–C E` names, or None if it gives only their number."""
    if re.search(r"\d", text):
        return None
    ranges = re.findall(r"([A-P])(?:–([A-P]))?", text)
    named = {code - 64 for first, last in ranges for code in range(ord(first), ord(last or first) + 1)}
    return set(sample.actual) - named if "all but" in text else named


def count_votes(sample: Sample, nodeids: Iterable[int]) -> int:
    return sum(sample.actual[nodeid].host.info.votes for nodeid in nodeids)


def list_resent_tokens(sample: Sample, _words: re.Match[str]) -> Iterator[Report]:
    """Yield each expiry of a retransmit timer, and each end of a hold that sends the bytes of a lost token again."""
    timeline, lost = sample.world.timeline, set()
    for event in sorted(sample.list_events(ev.DatagramSent, ev.DatagramDropped), key=lambda event: event.id):
        if event.body.kind not in ("orf_token", "memb_commit_token"):
            continue
        if isinstance(event.body, ev.DatagramDropped):
            lost.add(timeline[event.body.sent].body.data)
        elif isinstance(release := timeline[event.cause].body, totem.TokenReleased) and (
            release.reason == RETRANSMIT_TIMEOUT or event.body.data in lost
        ):
            yield Report(event.time_ns, (event.node,))


def list_failures(sample: Sample) -> Iterator[tuple[int, set[int], set[int]]]:
    """Yield the time, the members, and the failed nodes of each membership that lost nodes without a leave message."""
    for event in sample.list_events(totem.MembershipInstalled):
        if failed := set(event.body.unannounced) - set(event.body.members):
            yield event.time_ns, set(event.body.members), failed


def is_majority(sample: Sample, nodeids: set[int]) -> bool:
    return 2 * count_votes(sample, nodeids) > count_votes(sample, sample.actual)


def list_removals(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the failed nodes of each membership, except those that have formed a membership that is at least as large.

    Otherwise, two nodes that are each alone would count as having removed each other.
    """
    removers = parse_nodes(sample, words["others"]) if words["others"] else None
    reports, latest = [], {}
    for event in sample.list_events(totem.MembershipInstalled, ev.ProcessKilled, DaemonExited):
        if not isinstance(event.body, totem.MembershipInstalled):
            latest.pop(event.node, None) if getattr(event.body, "process", "corosync") == "corosync" else None
            continue
        members = set(event.body.members)
        if event.node not in event.body.joined:  # A process that has just started hasn't removed anyone.
            latest[event.node] = members
        rivals = {node: own for node, own in latest.items() if members.isdisjoint(own)}
        outvoting = {node for node, own in rivals.items() if count_votes(sample, own) >= count_votes(sample, members)}
        if removers in (None, members):
            reports.append(Report(event.time_ns, tuple(set(event.body.unannounced) - members - outvoting)))
    return reports


def list_splits(sample: Sample, _words: re.Match[str]) -> list[Report]:
    return [Report(time_ns, ()) for time_ns, members, _ in list_failures(sample) if not is_majority(sample, members)]


def list_membership_changes(select: Callable[[Any], set[int]]) -> Reporter:
    return lambda sample, _: [
        Report(event.time_ns, tuple(nodeids))
        for event in sample.list_events(totem.MembershipInstalled)
        if (nodeids := select(event.body))
    ]


def list_quorum_changes(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the changes of quorum, including the first verdict of each corosync process."""
    is_gain, verdicts, reports = "quorate" in words[0], {}, []
    for event in sample.list_events(QuorumChanged, ev.ProcessStarted):
        if isinstance(event.body, ev.ProcessStarted):
            verdicts.pop(event.node, None) if event.body.process == "corosync" else None
            continue
        before, verdicts[event.node] = verdicts.get(event.node), event.body.quorate
        if event.body.quorate == is_gain != before and (before is None or "started" not in words[0]):
            reports.append(Report(event.time_ns, (event.node,)))
    return reports


def list_startups_without_quorum(sample: Sample, _words: re.Match[str]) -> Iterator[Report]:
    """Yield the nodes that had never been quorate at the time of each card about a lack of quorum."""
    changes = sample.list_events(QuorumChanged)
    for step in (step for step in sample.history.steps if step.kind == "quorum_lost"):
        earlier = [event for event in changes if event.time_ns <= step.time_ns]
        nodeids = {event.node for event in earlier} - {event.node for event in earlier if event.body.quorate}
        yield Report(step.time_ns, tuple(nodeids))


def list_lock_losses(sample: Sample, _words: re.Match[str]) -> list[Report]:
    """List the first failed renewal before each change to `lost_agent_lock`."""
    reports, latest = [], {}
    for event in sample.list_events(ev.HaLockChanged, ev.LrmStateChanged, ev.NodeBooted):
        previous, latest[event.node] = latest.get(event.node), event
        is_loss = getattr(event.body, "new", "") == "lost_agent_lock"
        if is_loss and previous is not None and previous.body == ev.HaLockChanged("lost"):
            reports.append(Report(previous.time_ns, (event.node,)))
    return reports


def list_expiries(sample: Sample, _words: re.Match[str]) -> list[Report]:
    """List the expiries that watchdog-mux has reported, and those of the hardware timer while it was paused."""
    reports, states = [], {}
    for event in sample.list_events(ev.WatchdogExpired, ev.WatchdogChanged):
        old, states[event.node] = states.get(event.node), getattr(event.body, "state", "reported")
        if states[event.node] == "reported" or (old, states[event.node]) == ("paused", "expired"):
            reports.append(Report(event.time_ns, (event.node,)))
    return reports


def list_lock_delays(sample: Sample, _words: re.Match[str]) -> list[Report]:
    """List each failed renewal after which the same LRM got its lock without a change of its state."""
    reports, latest = [], {}
    for event in sample.list_events(ev.HaLockChanged, ev.LrmStateChanged, ev.NodeBooted):
        previous, latest[event.node] = latest.get(event.node), event
        if previous and (previous.body, event.body) == (ev.HaLockChanged("lost"), ev.HaLockChanged("held")):
            reports.append(Report(previous.time_ns, (event.node,)))
    return reports


def list_stalled_syncs(sample: Sample, words: re.Match[str]) -> list[Report]:
    """Return the synchronizations that began while pmxcfs was blocked on the named node, or else on any other node."""
    changes = sample.list_events(ev.ProcessBlocked, ev.ProcessResumed)
    changes = [event for event in changes if "pmxcfs" in event.body.processes]
    peers = parse_nodes(sample, words["peer"] or "") or sample.actual.keys()
    reports = []
    for start in (event for event in sample.list_events(pmxcfs.DfsmModeChanged) if event.body.mode == "START_SYNC"):
        latest = {event.node: event.body for event in changes if event.time_ns <= start.time_ns}
        if any(isinstance(latest.get(peer), ev.ProcessBlocked) for peer in peers - {start.node}):
            reports.append(Report(start.time_ns, (start.node,)))
    return reports


def list_failed_syncs(sample: Sample, _words: re.Match[str]) -> list[Report]:
    """List each time that pmxcfs left its group instead of completing an update, on a node that has had a bad disk."""
    reports, modes = [], {}
    for event in (event for event in sample.list_events(pmxcfs.DfsmModeChanged) if event.body.machine == "dcdb"):
        previous, modes[event.node] = modes.get(event.node), event.body.mode
        faults = (fault for fault in sample.list_events(ev.DiskFaulted) if fault.id < event.id)
        if (previous, event.body.mode) == ("UPDATE", "LEAVE") and any(fault.node == event.node for fault in faults):
            reports.append(Report(event.time_ns, (event.node,)))
    return reports


def list_link_changes(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List when the links of a flapping NIC or a failed switch were cut or restored. Each time counts once."""
    downs = {event.body.link for event in sample.list_events(ev.HostLinkChanged) if event.body.change == "down"}
    if "on all links" in words[0] and len(downs) < 2:
        return []
    owners: dict[int, set[int]] = {}
    named_action = "flap_link" if "NIC" in words[0] else "fail_switch"
    added = {(event.time_ns, event.node) for event in sample.list_events(ev.NodeAdded)}
    is_cut: dict[tuple[int, int], bool] = {}
    for event in sample.list_events(ev.LinkChanged):
        action = getattr(sample.world.timeline[event.cause].body, "action", "")
        if is_cut.get(pair := (event.body.source, event.body.target), False) == event.body.cut:
            continue
        is_cut[pair] = event.body.cut
        if event.body.cut and added & {(event.time_ns, event.body.source), (event.time_ns, event.body.target)}:
            continue  # The links of a new node join an outage that is in progress.
        if event.body.cut == ("flaps" in words[0]) and action == named_action:
            owners.setdefault(event.time_ns, set()).add(sample.world.timeline[event.cause].node)
    starts = [event for event in sample.list_events(ev.Intervened) if event.body.action == "flap_link"]
    for event in starts if "flaps" in words[0] else ():  # The links might have been cut already.
        owners.setdefault(event.time_ns, set()).add(event.node)
    return [Report(time_ns, tuple(nodeids)) for time_ns, nodeids in sorted(owners.items())]


def list_partitions(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the partitions that separated exactly the named side, and left all of its links to the other nodes cut."""
    names, reports = words["others"] or "", []
    named = parse_nodes(sample, names)
    for event in (event for event in sample.list_events(ev.Intervened) if event.body.action == "partition"):
        side = {*event.body.arguments["nodes"]}
        nodeids = side - {"qnetd"}
        is_named = len(nodeids) == int(re.search(r"\d+", names)[0]) if named is None else nodeids == named
        is_alone = len(side) == 1 and not event.body.arguments.get("keep_qnetd")
        if is_named and ("qnetd" in side) == bool(words["qdevice"]) and is_alone == ("isolated" in words[0]):
            changes = (
                each for each in sample.list_events(ev.LinkChanged) if each.id < event.id or each.cause == event.id
            )
            is_cut = {(each.body.source, each.body.target): each.body.cut for each in changes}
            later = {each.node for each in sample.list_events(ev.NodeAdded) if each.id > event.id}
            border = product(nodeids, sample.actual.keys() - nodeids - later)
            if all(is_cut.get(link) and is_cut.get(link[::-1]) for link in border):
                reports.append(Report(event.time_ns, ()))
    return reports


def list_lock_expiries(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List when an HA lock was found expired."""
    paths = {f"priv/lock/ha_agent_{node.host.info.name}_lock": nodeid for nodeid, node in sample.actual.items()}
    events = sample.list_events(pmxcfs.LockExpired)
    if words[0].endswith("clock jump"):
        set_ns = {change.node: change.time_ns for change in reversed(sample.list_events(ev.ClockSet))}
        events = (event for event in events if set_ns.get(event.node, event.time_ns + 1) <= event.time_ns)
    return [Report(event.time_ns, (paths.get(event.body.path, 0),)) for event in events]


def has_command_failed(body: ev.ToolAnswered, words: re.Match[str]) -> bool:
    """Return whether the command that a card names got an answer that matches the card's reason."""
    is_true = {
        None: body.answer != "OK",
        "value too low": body.reason == "too_few_votes",
        "value too high": body.reason == "too_many_votes",
        "lock timeout": body.answer.endswith("got lock request timeout"),
        "lock error": body.answer.startswith("cfs-lock"),
        "write error": body.command == "ha-manager" and not body.answer.startswith("cfs-lock"),
        "no config": body.answer.endswith("does not exist"),
        "no such resource": body.answer.startswith("no such resource"),
        "no corosync": body.answer == "LIBRARY",
    }
    return body.command == words["command"] and is_true[words["reason"]]


def list_failed_migrations(sample: Sample, _words: re.Match[str]) -> list[Report]:
    """List the ends of the HA states `migrate` and `relocate` after which the guest's file hasn't moved."""
    homes: dict[str, int] = {}
    sources, reports = {}, []
    for event in sample.list_events(ev.HaStateChanged, ev.GuestConfigPlaced):
        if isinstance(body := event.body, ev.GuestConfigPlaced):
            homes[body.guest] = event.node
        elif body.old in ("migrate", "relocate") and sources.get(body.name) == homes.get(body.name):
            reports.append(Report(event.time_ns, (body.name,)))
        elif body.new in ("migrate", "relocate"):
            sources[body.name] = homes.get(body.name)
    return reports


def list_config_removals(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the requests to move or delete a guest's file or, if the words claim success, when they succeeded."""
    successes = {each.body.write: each for each in sample.list_events(ev.WriteFinished) if each.body.result == 0}
    ends = {each.cause: successes.get(each.body.write) for each in sample.list_events(ev.WriteStarted)}
    reports = []
    for event in sample.list_events(ev.Intervened):
        is_match = event.body.action == ("rename" if "move" in words[0] else "delete")
        if is_match and (dated := event if "requested" in words[0] else ends.get(event.id)):
            guests = (name for name in sample.state.guests if f"/{name[3:]}.conf" in event.body.arguments["path"])
            reports.append(Report(dated.time_ns, tuple(guests)))
    return reports


def list_blocks(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List when a process was blocked, or was started on a thread that was already blocked."""
    reports, blocked = [], set()
    for event in sample.list_events(ev.ProcessBlocked, ev.ProcessResumed, ev.ProcessStarted, ev.NodeBooted):
        match event.body:
            case ev.ProcessBlocked(processes=processes) if words["process"] in processes:
                blocked.add(event.node)
                reports.append(Report(event.time_ns, (event.node,)))
            case ev.ProcessStarted(process=process) if process == words["process"] and event.node in blocked:
                reports.append(Report(event.time_ns, (event.node,)))
            case ev.ProcessResumed(processes=processes) if words["process"] in processes:
                blocked.discard(event.node)
            case ev.NodeBooted():
                blocked.discard(event.node)
    return reports


def find_last_drop(sample: Sample, write: StoredWrite) -> int:
    """Return when the last node that had a lost write lost power or got a tree without the write."""
    holders, drop_ns = set(), -1
    kinds = pmxcfs.ChangeApplied, pmxcfs.ChangeCommitted, pmxcfs.TreeLoaded, ev.NodePoweredOff, ev.NodeFenced
    for event in (event for event in sample.list_events(*kinds) if event.time_ns <= write.lost_ns):
        rows = getattr(event.body, "rows", None)
        if write.entries[0] == getattr(event.body, "entry", ()) or any(row in write.entries for row in rows or ()):
            holders.add(event.node)
        elif event.node in holders and (rows or isinstance(event.body, ev.NodePoweredOff | ev.NodeFenced)):
            holders.remove(event.node)
            drop_ns = event.time_ns
    return drop_ns


def list_lost_writes(sample: Sample, _words: re.Match[str]) -> list[Report]:
    """List the lost writes whose content no running pmxcfs has, in the order in which they were dropped."""
    lost = (write for write in sample.state.files.lost_writes if sample.is_write_lost(sample.state.writes[write.write]))
    return sorted(Report(find_last_drop(sample, write), (write.node,)) for write in lost)


def list_first_memberships(sample: Sample, _words: re.Match[str]) -> list[Report]:
    """List when each added node was first in a membership with a node that the cluster has started with."""
    added = {event.node for event in sample.list_events(ev.NodeAdded)}
    shared = [event for event in sample.list_events(totem.MembershipInstalled) if set(event.body.members) - added]
    firsts = {node: event.time_ns for event in reversed(shared) for node in added.intersection(event.body.members)}
    return [Report(time_ns, (node,)) for node, time_ns in firsts.items()]


def list_rejoins(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the members of each membership that gained a node, unless it gained only nodes that are new.

    Nodes that were already in a majority didn't rejoin. A rejoin is complete once every member has installed it.
    """
    new = {event.node for event in sample.list_events(ev.NodeAdded)}
    merges = [event for event in sample.list_events(totem.MembershipInstalled) if event.body.joined]
    expansions = set()
    for event in merges:
        if event.node not in new:
            if new.issuperset(event.body.joined):
                expansions.add(event.body.ring_id)
            new.difference_update(event.body.members)
    returned = {
        event.body.ring_id: event.body.joined
        for event in merges
        if is_majority(sample, {*event.body.members} - {*event.body.joined})
    }
    rejoins = (event for event in merges if event.body.ring_id not in expansions)
    if "majority" in words[0]:
        device, total = sample.world.conf.quorum.device or 0, count_votes(sample, sample.actual)
        rejoins = (event for event in rejoins if 2 * count_votes(sample, event.body.members) + device > total)
    timed = ((event, event.time_ns if "start" in words[0] else date_rejoin(sample, event)) for event in rejoins)
    return [Report(ns, returned.get(event.body.ring_id, event.body.members)) for event, ns in timed if ns is not None]


def date_rejoin(sample: Sample, merge: ev.Event) -> int | None:
    """Return the time of a merge that every member has installed, or else when a later attempt completed, or None."""
    events = sample.list_events(totem.MembershipInstalled)
    installed_ns = {(event.node, event.body.ring_id): event.time_ns for event in events}
    for attempt in (one.body for one in events if one.id >= merge.id and {*one.body.members} >= {*merge.body.members}):
        times_ns = [installed_ns.get((node, attempt.ring_id)) for node in attempt.members]
        if None not in times_ns:
            return merge.time_ns if attempt is merge.body else max(times_ns)
    return None


def list_name_conflicts(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the writes that failed with EEXIST. Only the configuration of a guest can have a VMID that is in use."""
    paths = {event.body.write: event.body.path for event in sample.list_events(ev.WriteStarted)}

    def has_rival(end: ev.Event) -> bool:
        own = (each for each in sample.list_events(pmxcfs.ChangeApplied) if each.body.nodeid == each.node == end.node)
        return any(each.body.result >= 0 and 0 <= end.time_ns - each.time_ns <= end.body.took_ns for each in own)

    return [
        Report(event.time_ns, (event.node,))
        for event in sample.list_events(ev.WriteFinished)
        if event.body.result == -Errno.EEXIST
        if "won" not in words[0] or has_rival(event)
        if not words["vmid"] or paths[event.body.write].endswith(f"/{words['vmid']}.conf")
    ]


def list_late_locks(sample: Sample, _words: re.Match[str]) -> list[Report]:
    """List when a node regained its HA lock after its watchdog had expired, and before it booted again."""
    is_expired, reports = {}, []
    for event in sample.list_events(ev.WatchdogExpired, ev.NodeBooted, ev.LrmStateChanged):
        if not isinstance(event.body, ev.LrmStateChanged):
            is_expired[event.node] = isinstance(event.body, ev.WatchdogExpired)
        elif is_expired.get(event.node) and event.body.new == "active":
            reports.append(Report(event.time_ns, (event.node,)))
    return reports


def list_disk_repairs(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the repairs of disks that had a fault, or else those of disks that had none, as the words say."""
    faulty_until_ns: dict[int, float] = {}
    reports = []
    for event in sample.list_events(ev.DiskFaulted, ev.DiskChanged, ev.DiskRepaired):
        until_ns = faulty_until_ns.pop(event.node, 0)
        if not isinstance(event.body, ev.DiskRepaired):
            faulty_until_ns[event.node] = max(until_ns, event.time_ns + getattr(event.body, "stall_ns", math.inf))
        elif (until_ns > event.time_ns) == ("repaired" in words[0]):
            reports.append(Report(event.time_ns, (event.node,)))
    return reports


def list_repairs_during_flapping(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the repairs of links that were made before the scheduled end of a NIC's flapping."""
    end_ns, reports = 0, []
    for event in sample.list_events(ev.Intervened):
        if event.body.action == "flap_link":
            end_ns = max(end_ns, event.time_ns + event.body.arguments["duration"])
        elif event.body.action == "heal" and event.time_ns < end_ns:
            reports.append(Report(event.time_ns, ()))
    return reports


def list_link_repairs(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the repairs of links while one was cut, or else while none was. A failed switch can count as a cut."""
    is_cut, switch_back_ns, reports = {}, 0, []
    for event in sample.list_events(ev.LinkChanged, ev.Intervened):
        if isinstance(body := event.body, ev.LinkChanged):
            is_cut[body.source, body.target] = body.cut
        elif body.action == "fail_switch":
            switch_back_ns = max(switch_back_ns, event.time_ns + body.arguments["duration"])
        elif body.action == "heal":
            is_partial = any(map(body.arguments.get, ("nodes", "source", "target")))
            has_cut = any(is_cut.values()) or event.time_ns < switch_back_ns
            if words[0].startswith("no cut" if not has_cut else "selected" if is_partial else "cut"):
                reports.append(Report(event.time_ns, ()))
            switch_back_ns *= is_partial
    return reports


def list_token_timeouts(sample: Sample, _words: re.Match[str]) -> list[Report]:
    """List the token timeouts in any state. A join during recovery has the same reason, but no timer as its cause."""
    losses = (event for event in sample.list_events(totem.StateEntered) if event.body.reason in TOKEN_LOSS_REASONS)
    timeouts = (event for event in losses if isinstance(sample.world.timeline[event.cause].body, ev.TimerExpired))
    return [Report(event.time_ns, (event.node,)) for event in timeouts]


list_lost_tokens = reported(ev.DatagramDropped, lambda body, _: body.kind == "orf_token")


def require_timeouts(reporter: Reporter) -> Reporter:
    """Return a function that lists the same reports, provided that the token has timed out on every named node."""

    def list_reports(sample: Sample, words: re.Match[str]) -> list[Report]:
        timed_out = {report.owners[0] for report in list_token_timeouts(sample, words)}
        if " before " in words[0]:
            resets_ns = {event.node: event.time_ns for event in sample.list_events(ev.NodeFenced)}
            reports = list_token_timeouts(sample, words)
            timed_out = {each.owners[0] for each in reports if each.time_ns < resets_ns.get(each.owners[0], -1)}
        named = parse_nodes(sample, words["others"]) or ()
        return reporter(sample, words) if timed_out.issuperset(named) else []

    return list_reports


def require_whole_ring(reporter: Reporter) -> Reporter:
    """Return a function that lists the same reports, provided that the named nodes are rings with a token timeout."""

    def list_reports(sample: Sample, words: re.Match[str]) -> list[Report]:
        timed_out = {report.owners[0] for report in list_token_timeouts(sample, words)}
        named = parse_nodes(sample, words["others"]) or set()
        # A member whose corosync has stopped no longer waits for the token, although it hasn't been removed.
        stops = sample.list_events(ev.NodePoweredOff, ev.NodeFenced, ev.ProcessKilled, DaemonExited)
        gone = {event.node for event in stops if getattr(event.body, "process", "corosync") == "corosync"} - named
        rings = (set(event.body.members) - gone for event in sample.list_events(totem.MembershipInstalled))
        covered = {node for ring in rings if ring <= named and ring & timed_out for node in ring}
        return reporter(sample, words) if covered == named else []

    return list_reports


def list_actions_without_effect(sample: Sample, words: re.Match[str]) -> list[Report]:
    """List the interventions of the named kind that have caused no change of a process, a host, or a guest."""
    changes = (ev.ProcessKilled, ev.ProcessBlocked, ev.ProcessStarted, ev.NodePoweredOff, ev.GuestStopped, DaemonExited)
    effective = {event.cause for event in sample.list_events(*changes)}
    action = words["action"].replace(" ", "_")
    actions = (event for event in sample.list_events(ev.Intervened) if event.body.action == action)
    return [
        Report(event.time_ns, (event.node,) if event.node else ()) for event in actions if event.id not in effective
    ]


def uses_link(body: ev.HostLinkChanged, words: re.Match[str]) -> bool:
    return body.change == "best" and body.link == int(words["link"])


REPORTS: dict[str, Reporter] = {
    "NODES (?P<process>pmxcfs|corosync) blocked": list_blocks,
    "NODES (?:(?P<process>pmxcfs|corosync) )?(?:resumes?|had resumed)": reported(
        ev.ProcessResumed, lambda body, words: words["process"] in (None, *body.processes)
    ),
    "NODES pve-ha-lrm stops": reported(ev.LrmStateChanged, lambda body, _: body.new == "stopped"),
    r"NODES (?P<process>\S+) starts": reported(ev.ProcessStarted, lambda body, words: body.process == words["process"]),
    "NODES corosync exits": reported(DaemonExited),
    "NODES corosync rejects? corosync.conf": reported(ConfigReloaded, lambda body, _: body.problem),
    "NODES pmxcfs crashes": reported(pmxcfs.PmxcfsExited, lambda body, _: body.signal),
    "NODES pmxcfs fails": reported(pmxcfs.DfsmModeChanged, lambda body, _: body.mode == "ERROR"),
    "resync on NODES waits for (?:(?P<peer>[A-P])|another node)": list_stalled_syncs,
    "NODES pmxcfs fails to sync": list_failed_syncs,
    "NODES (?:boots?|had booted)": reported(ev.NodeBooted),
    "NODES disk (?:repaired|needs no repair)": list_disk_repairs,
    "(?:(?:cut|selected) links restored|no cut links to restore)": list_link_repairs,
    "the repair doesn't stop the flapping": list_repairs_during_flapping,
    "NODES can't boot": reported(ev.BootStalled),
    "(?:switch|(?:NIC on|switch port for) NODES) (?:works again|had recovered)": list_link_changes,
    "(?:OTHERS)?(?P<qdevice>(?: and )?QDevice)? (?:isolated|split off)": list_partitions,
    "NIC on NODES flaps(?: on all links)?": list_link_changes,
    r"link \d down, knet uses link (?P<link>\d)": reported(ev.HostLinkChanged, uses_link),
    r"link (?P<link>\d) up again": reported(
        ev.HostLinkChanged, lambda body, words: body.change == "up" and body.link == int(words["link"])
    ),
    "knet on NODES marks a link down": reported(ev.HostLinkChanged, lambda body, _: body.change == "down"),
    r"(?P<setting>\S+) too low for knet": reported(
        ev.HostLinkChanged, lambda body, words: body.low_setting == words["setting"]
    ),
    "packets lost": reported(
        ev.DatagramDropped, lambda body, _: body.reason in (ev.RANDOM_LOSS_REASON, ev.KNET_LINK_DOWN_REASON)
    ),
    "token lost": list_lost_tokens,
    "token lost for OTHERS": require_whole_ring(list_lost_tokens),
    "token stuck at NODES": reported(ev.DatagramQueued, lambda body, _: body.kind == "orf_token"),
    "token resent": list_resent_tokens,
    "message to NODES lost": lambda sample, _: [
        Report(event.time_ns, (event.body.target,))
        for event in sample.list_events(ev.DatagramDropped)
        if event.body.kind == "mcast"
    ],
    "messages resent": lambda sample, _: [
        Report(event.time_ns, ()) for event in sample.list_events(totem.RetransmitChecked) for _seq in event.body.resent
    ],
    "token timeout": list_token_timeouts,
    "token timeout on OTHERS(?: before (?:its reset|their resets))?": require_timeouts(list_token_timeouts),
    "NODES removed(?: by OTHERS)?": list_removals,
    "NODES (?:loses its|lose) peers": lambda sample, _: [
        Report(time_ns, (*members,)) for time_ns, members, _failed in list_failures(sample)
    ],
    "membership forms repeatedly": reported(totem.MembershipInstalled, lambda body, _: not (body.left or body.joined)),
    "cluster splits": list_splits,
    "NODES left(?: cleanly)?": list_membership_changes(lambda body: set(body.left) - set(body.unannounced)),
    "NODES joined": list_first_memberships,
    "NODES (?:(?:had )?rejoined|starts? to rejoin|back in a majority)": list_rejoins,
    "NODES (?:no quorum|started without quorum|quorate|was quorate)": list_quorum_changes,
    "NODES still no quorum": lambda sample, words: [*list_startups_without_quorum(sample, words)],
    "QDevice rejects NODES": reported(ev.QdeviceVoted, lambda body, _: body.vote == "withheld"),
    "NODES (?:QDevice vote|vote was) regained": reported(ev.QdeviceVoted, lambda body, _: body.vote == "granted"),
    "NODES QDevice (?:lost|loss noticed)": reported(ev.QdeviceVoted, lambda body, _: body.vote == "silent"),
    "write on NODES takes 2 s or more": reported(
        ev.WriteFinished, lambda body, _: body.write > 0 and body.took_ns >= 2 * SECOND
    ),
    "write on NODES takes (?P<took>.+)": reported(
        ev.WriteFinished, lambda body, words: body.write > 0 and format_duration(body.took_ns) == words["took"]
    ),
    "write on NODES fails": reported(
        ev.WriteFinished, lambda body, _: body.write > 0 > (body.result or 0) and body.result != -Errno.EEXIST
    ),
    "write on NODES aborted": reported(ev.WriteFinished, lambda body, _: body.write > 0 and body.result is None),
    r"write on NODES fails: (?:name in use|VMID (?P<vmid>\d+) in use|another write won)": list_name_conflicts,
    "NODES (?:replaces its|replace their) files": reported(pmxcfs.ChangeCommitted, lambda body, _: body.rows),
    "write on NODES lost on every node": list_lost_writes,
    "NODES (?:HA lock regained|HA lock was regained)": reported(
        ev.LrmStateChanged, lambda body, _: (body.old, body.new) == ("lost_agent_lock", "active")
    ),
    "NODES HA lock regained too late": list_late_locks,
    "NODES HA lock renewal fails": list_lock_losses,
    "NODES HA lock no longer renewed": lambda sample, _: [
        Report(line.time_ns, (line.node,))
        for line in sample.list_events(totem.Log)
        if line.body.text.startswith("node needs to be fenced")
    ],
    "NODES HA lock renewal delayed": list_lock_delays,
    "NODES (?:marked for fencing|back too late to keep guests)": lambda sample, _: [
        Report(event.time_ns, (int(event.body.name.removeprefix("pve")),))
        for event in sample.list_events(ev.HaStateChanged)
        if (event.body.subject, event.body.new) == ("node", "fence")
    ],
    "NODES watchdog warns": reported(ev.WatchdogWarned),
    "NODES watchdog expires": list_expiries,
    "NODES becomes HA master": reported(ev.HaStateChanged, lambda body, _: body.new == "master"),
    "NODES no longer HA master": reported(ev.HaStateChanged, lambda body, _: body.old == "master"),
    "NODES watchdog updates stop": reported(ev.WatchdogExpired, lambda body, _: not body.silent_s),
    "NODES fenced": reported(ev.NodeFenced),
    "NODES HA lock found expired": list_lock_expiries,
    "NODES HA lock expires after clock jump": list_lock_expiries,
    "NODES HA lock expired on other side": list_lock_expiries,
    "GUESTS config (?:moved|deleted|move requested|deletion requested)": list_config_removals,
    "HA disarmed": reported(ev.HaStateChanged, lambda body, _: body.new == "disarmed"),
    "HA armed again": reported(ev.HaStateChanged, lambda body, _: body.new == "armed"),
    "GUESTS in recovery": reported(ev.HaStateChanged, lambda body, _: body.new == "recovery"),
    "GUESTS kept stopped": reported(ev.HaStateChanged, lambda body, _: body.new == "request_stop"),
    "GUESTS HA error state": reported(ev.HaStateChanged, lambda body, _: body.new == "error"),
    "GUESTS started on NODES": reported(ev.GuestStarted, lambda body, _: not body.source),
    "GUESTS migrated to NODES": reported(ev.GuestStarted, lambda body, _: body.source),
    "GUESTS move requested by HA": reported(ev.HaStateChanged, lambda body, _: body.new in ("migrate", "relocate")),
    "GUESTS started twice": reported(ev.GuestStarted, lambda body, _: body.twice),
    "GUESTS migration to NODES fails": lambda sample, _: [
        Report(event.time_ns, (event.body.guest, event.body.target))
        for event in sample.list_events(ev.GuestMigrationFailed)
    ],
    "GUESTS migration failure noticed": list_failed_migrations,
    "GUESTS start fails on NODES": reported(ev.GuestStartFailed),
    "NODES LRM can't find GUESTS": reported(ev.GuestNotFound),
    "GUESTS crashed on NODES": reported(ev.GuestStopped, lambda body, _: body.reason == "crashed"),
    "(?P<command>(?:qm|pct|pvecm|edit|ha-manager|corosync-cfgtool).*) on NODES fails(?:: (?P<reason>.+))?": reported(
        ev.ToolAnswered, has_command_failed
    ),
    r"(?P<action>[a-z ]+?)(?: on NODES)? has no effect": list_actions_without_effect,
    "token drop needs a second node": lambda sample, _: [
        Report(event.time_ns, ())
        for event in sample.list_events(ev.Intervened)
        if event.body.action == "drop_token"
        if len(sample.actual) - sum(added.id > event.id for added in sample.list_events(ev.NodeAdded)) == 1
    ],
    "HA master ignores the command": reported(ev.HaCommandIgnored),
}
"""For the words of each card about an effect, a function that lists when that happened, and to whom."""

ACTIONS: dict[str, dict[str, Any]] = {
    "NODES disk stalls": {"action": "stall_disk"},
    "NODES disk saturated": {"action": "disk_load"},
    r"NODES disk type set to (?P<profile>.+)": {"action": "set_disk"},
    "NODES disk hangs": {"action": "disk_fault", "fault": "stuck"},
    "NODES disk is full": {"action": "disk_fault", "fault": "full"},
    "NODES disk is slow": {"action": "disk_fault", "fault": "slow"},
    "NODES disk .*I/O errors": {"action": "disk_fault", "fault": "io_error"},
    "NODES disk skips syncs": {"action": "disk_fault", "fault": "lies"},
    "NODES services killed": {"action": "kill", "process": ""},
    r"NODES (?P<process>\S+) killed": {"action": "kill"},
    "NODES loses? power": {"action": "power_loss"},
    "NODES (?:started|services start requested)": {"action": "restart"},
    "NODES shutdown requested": {"action": "shutdown", "reboot": False},
    "NODES reboot requested": {"action": "shutdown", "reboot": True},
    "NODES services stop requested": {"action": "stop_services"},
    r"NODES (?P<process>\S+) restart requested": {"action": "restart_service"},
    r"NODES (?P<process>\S+) asked to stop for (?P<downtime_s>\d+) s": {"action": "restart_service"},
    r"NODES (?P<process>\S+) paused": {"action": "pause"},
    "NODES frozen": {"action": "pause", "process": "host"},
    "clock on NODES .+": {"action": "skew_clock"},
    "new node added": {"action": "add_node"},
    "(?:NODES )?watchdog breaks": {"action": "break_watchdog"},
    ".+ → .+ cut one way": {"action": "partition_one_way"},
    "switch fails": {"action": "fail_switch", "node": 0},
    "switch port for NODES fails": {"action": "fail_switch"},
    "LINKS (?P<percent>.+)% loss": {"action": "loss"},
    "LINKS (?:loss ends|(?P<denial>had no) loss)": {"action": "loss", "percent": 0},
    r"LINKS (?P<latency>(?:≤ )?[\d.]+ .?s) delay": {"action": "delay"},
    "LINKS (?:delay ends|(?P<denial>had no) delay)": {"action": "delay", "latency": "normal"},
    "LINKS (?P<percent>.+)% duplicates": {"action": "duplicate"},
    "LINKS (?:duplication ends|(?P<denial>had no) duplication)": {"action": "duplicate", "percent": 0},
    "packet drop requested": {"action": "drop_packet"},
    "packet delay requested": {"action": "delay_packet"},
    "duplicate packet requested": {"action": "duplicate_packet"},
    "reordering requested": {"action": "reorder_packet"},
    "token drop requested": {"action": "drop_token"},
    "message drop requested": {"action": "drop_message"},
    r"edit of (?P<key>\S+) in corosync.conf on NODES": {"action": "edit_conf", "file": "/etc/pve/corosync.conf"},
    r"edit of (?P<key>\S+) in local corosync.conf on NODES": {"file": "/etc/corosync/corosync.conf"},
    "corosync.conf reload requested by NODES": {"action": "reload_conf"},
    r"totem\.\w+ set to (?P<value>\d+)(?: ms)?": {"action": "set_timeout"},
    "QNetd host powered (?P<power>on|off)": {"action": "qdevice_power"},
    r"pvecm expected (?P<votes>\d+) run on NODES": {"action": "expected_votes"},
    "no guests crashed on NODES": {"action": "crash_guest"},
    "guest repaired": {"action": "repair_guest"},
    "ha-manager .+": {"action": "ha_manager"},
    "guest \\d+ migration to .+ requested": {"action": "migrate_guest"},
}
"""For the words of each card about an intervention, its fields. A named group must match the field of that name."""


def match_words(pattern: str, text: str) -> re.Match[str] | None:
    return re.fullmatch(re.sub("|".join(_FIELDS), lambda field: _FIELDS[field[0]], pattern), text)


def find_reports(sample: Sample, text: str) -> tuple[re.Match[str], list[Report]] | None:
    """Return the parts of a card's words, and the occurrences of what they say. Unknown words give None."""
    text = re.sub(r"^A's (?!links)", "A ", text)
    # Most patterns begin with the nodes, but a card such as `corosync on all 5` begins with the component.
    for wording in (text, re.sub(rf"^(\S+|HA lock) on ({_NAMES}) ", r"\2 \1 ", text)):
        for pattern, reporter in REPORTS.items():
            if words := match_words(pattern, wording):
                return words, reporter(sample, words)
    for pattern, fields in ACTIONS.items():
        if words := match_words(pattern, text):
            expected = fields | {name: value for name, value in words.groupdict().items() if name != "nodes"}
            links, denial = expected.pop("links", ""), expected.pop("denial", None)
            calls = [event for event in sample.list_events(ev.Intervened) if has_fields(event.body, expected)]
            calls = [event for event in calls if not links or selects_links(sample, event.body, links)]
            if "denial" in words.groupdict():
                calls = [event for event in calls if repairs_a_link(sample, event) != bool(denial)]
            return words, [Report(event.time_ns, (event.node,)) for event in calls]
    return None


def repairs_a_link(sample: Sample, action: ev.Event) -> bool:
    """Return whether an intervention ended the loss, the duplication, or the delay of any link."""
    counts: dict[tuple[int, int], int] = {}
    for event in sample.list_events(ev.LinkChanged):
        link = event.body
        count = sum((link.loss_percent > 0, link.duplicate_percent > 0, link.max_delay_ns > ev.NORMAL_DELAY_NS))
        if event.cause == action.id and count < counts.get((link.source, link.target), 0):
            return True
        counts[link.source, link.target] = count
    return False


def selects_links(sample: Sample, body: ev.Intervened, text: str) -> bool:
    """Return whether an intervention selects the links that a card names, such as `links from C`."""
    source, target = (
        end and ("QDevice" if end == "qnetd" else chr(64 + end))
        for end in map(body.arguments.get, ("source", "target"))
    )
    if nodes := {*body.arguments["nodes"]}:
        has_names = parse_nodes(sample, text.replace("QDevice", "")) in (None, nodes - {"qnetd"})
        is_border = text.endswith(("'s links", "↔ others"))
        return is_border and has_names and ("QDevice" in text) == ("qnetd" in nodes)
    one_sided = f"links from {source}" if source else f"links to {target}" if target else "network"
    return text == (f"{source} → {target}" if source and target else one_sided)


def has_fields(body: ev.Intervened, expected: dict[str, Any]) -> bool:
    fields = {"action": body.action, "downtime_s": body.arguments.get("downtime", 0) // SECOND, **body.arguments}
    if body.action == "delay":
        delay_ns, jitter_ns = fields["delay"], fields["jitter"]
        latency = f"≤ {format_duration(delay_ns + jitter_ns)}" if jitter_ns else format_duration(delay_ns)
        fields["latency"] = latency if jitter_ns or delay_ns > ev.NORMAL_DELAY_NS else "normal"
    return all(str(fields.get(name)).removesuffix(".0") == str(value) for name, value in expected.items())


def list_cards(sample: Sample, cursor_ns: int, width: int = 4000) -> list[StepCard]:
    """Return the cards of the Timeline view with the cursor at `cursor_ns`. The default width has room for all."""
    scene = TimelineScene((DisplayedRun(sample.history),), cursor_ns)
    (panel,) = divide_into_panels(scene)
    surface = RunCanvas(Canvas(width, 0), scene, panel.run, fit_axis_to_incident(scene, 80), 0)
    return arrange_cards(surface, panel, 3, has_arrow_row=True) if panel.card_steps else []


def read_period(card: StepCard) -> tuple[int, int]:
    """Return the earliest and the latest time that a card's `at 5.0 s` or `from 63.0 s` can mean."""
    number = re.fullmatch(r"(?:at|from) (\d+\.\d) s", card.time)[1]
    time_ns, rounding_ns = round(float(number) * SECOND), 51 * MS
    spread_ns = max(100 * MS, card.step.spread_ns if card.time.startswith("from") else 0)
    return time_ns - rounding_ns, time_ns + rounding_ns + spread_ns


def split_count(card: StepCard) -> tuple[str, int, bool]:
    """Return a card's words without its count, the least number of times that it claims, and whether that is exact."""
    match = re.fullmatch(r"(.*?)(?: ×(\d+)|( \(repeated\)))?", f"{card.subject} {card.verb}")
    assert match is not None
    is_always_exact = card.step.kind in ("flap_link", "links_restored") and not match[3]  # No count means once.
    return match[1], int(match[2] or (2 if match[3] else 1)), bool(match[2]) or is_always_exact


def find_false_parts(sample: Sample, card: StepCard, cursor_ns: int) -> Iterator[str]:
    """Yield what is wrong with a card. An exact count must include everything that belongs to it."""
    text, minimum, is_exact = split_count(card)
    if (found := find_reports(sample, text)) is None:
        yield "has no entry"
        return
    (words, reports), (start_ns, end_ns) = found, read_period(card)
    named = words.groupdict()
    nodes = parse_nodes(sample, named["nodes"]) or card.step.nodes if named.get("nodes") else ()
    for owner in [*nodes, *(card.step.guests if named.get("guests") else ())] or [None]:
        own = (report for report in reports if owner in (None, *report.owners))
        times_ns = [report.time_ns for report in own if report.time_ns >= start_ns]
        if not times_ns or times_ns[0] > end_ns:
            yield f"didn't happen to {owner} then, but next at {times_ns[:1]}"
        elif len(reports if text.startswith("write on") else times_ns) < minimum:  # That counts the writes.
            yield f"happened less often to {owner}: at {times_ns[:5]}"
        elif is_exact:
            counted = card.step.nodes if text.startswith("write on") else [owner]
            least, most = map(
                sum, zip(*(count_reports(sample, card, reports, each, cursor_ns) for each in counted), strict=True)
            )
            if not least <= minimum <= most:
                yield f"happened {least} to {most} times to {owner}"


def count_reports(
    sample: Sample, card: StepCard, reports: list[Report], owner: int | str | None, cursor_ns: int
) -> tuple[int, int]:
    """Return how many reports of an owner a card must and can count, up to the cursor or the owner's next such card."""
    start_ns, *next_ns = (
        step.reports_ns.get(owner, [step.time_ns])[0]
        for step in sample.history.steps
        if step.kind == card.step.kind and step.order >= card.step.order
        if owner is None or owner in (*step.nodes, *step.guests)
    )
    until_ns = min([sample.now_ns if card.is_ahead else cursor_ns, *(time_ns - 1 for time_ns in next_ns)])
    times_ns = [report.time_ns for report in reports if owner in (None, *report.owners)]
    actual = sum(start_ns <= time_ns <= until_ns for time_ns in times_ns)
    # Of several writes that fail at the instant at which a card begins, some can belong to the card before it.
    return actual - max(0, times_ns.count(start_ns) - 1), actual + max(0, times_ns.count(until_ns + 1) - 1)


@sometimes(0.03)
def check_card_words(sample: Sample) -> Iterator[str]:
    for cursor_ns in (sample.now_ns, sample.rng.randrange(sample.now_ns + 1)):
        cards = list_cards(sample, cursor_ns)
        for card in cards:
            if card.step.kind == "no_timeout":
                period, timeouts = (
                    range(cards[0].step.time_ns, card.step.time_ns),
                    find_reports(sample, "token timeout"),
                )
                problems = ["is false"] if any(timeout.time_ns in period for timeout in timeouts[1]) else []
            else:  # The forecast of a reset has its own checks.
                problems = find_false_parts(sample, card, cursor_ns) if card.step.event_id >= 0 else []
            yield from (f"“{card.subject} {card.verb}” ({card.time}) {problem}" for problem in problems)
