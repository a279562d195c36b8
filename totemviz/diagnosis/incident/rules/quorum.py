"""Quorum: who lost it, who waits for it, and what the quorum device does; told by logs and by ``pvecm status``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from totemviz.corosync.vote_table import majority
from totemviz.diagnosis.incident.finding import Finding, Value, also, found, rule
from totemviz.diagnosis.incident.rules.membership import announced, silently_gone
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import LogEntry
from totemviz.replay.logs.command_output import Device, FileSystem, Guests, Links, Votes
from totemviz.replay.logs.history import EXPIRED, History, HostLog, amount
from totemviz.units import SECOND

DAY_S = 86_400.0
"""What seems to last longer is a clock that was set, or a line that is missing."""
ALONE_NS = 5 * SECOND
"""By then the others would have been seen."""
AWAITED_NS = 60 * SECOND
"""So long after its start a node has quorum, if the others were up."""
LATE_MS = 20_000
DEVICE_LATE_MS = 3000
"""Usually the device's vote is there within a second."""
NO_DEVICE = (*row.QDEVICE_VOTE_LOST, *row.NO_QNETD, *row.QDEVICE_EXITED)
_NO_VOTE = re.compile(r"\bN?A,NV,|\bNA,")
_SUMS = "Quorate", "Total votes", "Quorum"


# ------------------------------------------------------------------------------------------------- lost


@rule
def quorum_lost(past: History) -> Iterator[Finding]:
    """Nodes had quorum and lost it, or have none now."""
    for host in past.hosts:
        told = host.said(*row.NOT_QUORATE)
        lost = list(host.of(*row.NOT_QUORATE))
        lost += [entry for entry in host.of(*row.PMXCFS_LOST_QUORUM) if not told.near(entry.time_ns, 5, 5)]
        is_back = bool(lost) and _has_quorum_again(past, host, max(entry.time_ns for entry in lost))
        for entry in lost:
            back = host.said(*row.QUORATE, *row.PMXCFS_HAS_QUORUM).first(entry.time_ns + 1)
            soon = back is not None and back.time_ns <= entry.time_ns + 60 * SECOND
            restarted = soon and host.said(*row.COROSYNC_GONE).near(entry.time_ns, 5, 2)
            if not (restarted or host.stopping(entry.time_ns, 30, 2) or _all_stopped(past, host, entry)):
                ring = host.ring_of(entry)
                is_planned = ring is not None and bool(ring.gone) and ring.gone <= announced(past, host, ring)
                case = "planned" if is_planned else "over" if is_back else ""
                spared = _not_reset(past, host, entry)
                yield found([host.name], [entry], case, _rest(past, host, entry), until=back, spared=spared)


@also("quorum_lost")
def _without_quorum_now(past: History) -> Iterator[Finding]:
    """Nodes that have none at the moment, and nobody is known who has."""
    outputs = past.shown(Votes)
    others_have_it = any(output.quorate for output in outputs)
    apart = _do_not_meet(outputs)
    for output in outputs:
        if output.quorate is False and not (_waits_for_all(output) or others_have_it or apart):
            yield _without_quorum(past, output)
    for ha in past.shown(Guests):
        if ha.without_quorum and not outputs:
            yield found([ha.without_quorum], ha.shows("quorum"), "of_ha")


def _not_reset(past: History, host: HostLog, entry: LogEntry) -> bool | None:
    """Did this node live on where others were reset for the same loss?"""
    reset = [other for other in past.hosts if any(True for _ in other.of(*EXPIRED))]
    lives = (
        host not in reset and host.starts.first(entry.time_ns) is None and host.entries.near(entry.time_ns, -90, 3600)
    )
    return (bool(reset) and lives) or None


def _has_quorum_again(past: History, host: HostLog, lost_ns: int) -> bool:
    """It says so itself, or it is seen in a ring of most nodes."""
    if host.said(*row.QUORATE, *row.PMXCFS_HAS_QUORUM).near(lost_ns, 0, DAY_S):
        return True
    known = len(past.others(host)) + 1
    return any(
        2 * (ring.size or 0) > known and (other is host or host.own in (ring.members or ()))
        for other in past.hosts
        for ring in other.rings.since(lost_ns + 1)
    )


def _rest(past: History, host: HostLog, entry: LogEntry) -> dict[str, Value]:
    """How many nodes were left, if the ring's lines tell."""
    ring = host.ring_of(entry)
    if ring is None or ring.size is None or not ring.gone:
        return {}
    known = max(ring.size + len(ring.gone), len(past.others(host)) + bool(host.own), len(past.names))
    return {"left": ring.size, "of": known}


def _all_stopped(past: History, host: HostLog, entry: LogEntry) -> bool:
    """Was the whole cluster switched off? Then the last nodes lose quorum on their way out."""
    ring = host.ring_of(entry)
    in_order = ring is None or ring.gone <= announced(past, host, ring) or not silently_gone(past, host, ring)
    return in_order and host.stopping(entry.time_ns, 0, 120)


# ------------------------------------------------------------------------------------------------- as it is now


def _waits_for_all(output: Votes) -> bool:
    return "WaitForAll" in output.flags and output.votes_there >= output.needed > 0


def _gone(past: History, output: Votes) -> list[str]:
    """Who is missing in this node's ring, if all nodes are known."""
    known = past.ids | {node for one in past.shown(Votes) for node in (*one.members, one.own) if node}
    known |= {node for one in past.shown(Links) for node in (one.own, *(to for _, to in one.up)) if node}
    there = set(output.members) or ({output.own} if output.nodes == 1 else set())
    return sorted(known - there) if there and len(known) == _count(past, output) else []


def _count(past: History, output: Votes) -> int:
    """How many nodes there should be."""
    expected = max(output.expected, output.number("Highest expected")) - output.device_votes
    return len(past.addresses) or expected or len(past.ids)


def _without_quorum(past: History, output: Votes) -> Finding:
    """A node that has no quorum now, and nobody else has it, as far as is known."""
    count, gone = _count(past, output), _gone(past, output)
    no_vote = output.device_votes > 0 and not output.has_device_vote
    alone = "alone_of_two" if count == 2 else "alone"
    # pvecm expected counts the device's votes as well, whether it is there or not (votequorum.c: get_total_votes)
    is_enough = output.votes_there >= majority(output.votes_there + output.device_votes)
    return found(
        [output.own or output.host],
        output.shows(*_SUMS),
        "now" if output.nodes > 1 else alone,
        votes=output.votes_there or None,
        expected=output.expected or None,
        needed=output.needed or None,
        enough=(is_enough and output.votes_there) or None,
        there=output.nodes,
        count=count,
        missing=gone,
        no_device_vote=(no_vote and not _device_is_there(past)) or None,
        device_chose=(no_vote and _device_is_there(past)) or None,
    )


@rule
def node_missing(past: History) -> Iterator[Finding]:
    """The others have quorum, and a node is missing."""
    outputs = past.shown(Votes)
    cut_off = {output.own for output in outputs if output.quorate is False}
    for output in outputs:
        count, gone = _count(past, output), _gone(past, output)
        if output.quorate and 0 < output.nodes < count and not (gone and {*gone} <= cut_off):
            half = 2 * output.nodes <= count and not output.device_votes
            lines = output.shows("Nodes", "Expected votes", "Total votes")
            yield found(gone, lines, "" if gone else "unnamed", there=output.nodes, count=count, half=half or None)
    in_ring = {node for output in outputs for node in output.members}
    for files in past.shown(FileSystem):
        for one in files.told:
            if one["online"] == "0" and one["id"] not in in_ring:
                yield found([one["name"]], files.shows(one["name"]), "offline")


def _do_not_meet(outputs: Sequence[Votes]) -> bool:
    """Does each of these nodes see a ring without the others?"""
    sides = [{*output.members, output.own} for output in outputs]
    return len(sides) > 1 and sum(map(len, sides)) == len(set().union(*sides))


@also("split")
def _apart_now(past: History) -> Iterator[Finding]:
    """Nodes that run do not see each other: each has no quorum, one has, or, worst of all, several have."""
    outputs = [output for output in past.shown(Votes) if output.own]
    quorate = [output for output in outputs if output.quorate]
    others = [output for output in outputs if output.quorate is False]
    if len(quorate) > 1 and not frozenset.intersection(*(frozenset((*one.members, one.own)) for one in quorate)):
        lines = quorate[0].shows("Nodes", "Expected votes")
        yield found([one.own for one in quorate], lines, "two_clusters")
    elif len(others) == len(outputs) and _do_not_meet(outputs):
        lines = [line for one in others for line in one.shows("Nodes", "Quorate")]
        sides = [sorted({*one.members, one.own}) for one in others]
        is_each_alone = all(len(side) == 1 for side in sides)
        case = "each_alone_now" if is_each_alone else "parts_now"
        yield found([one.own for one in others], lines, case, one=sides[0], other=sides[1])
    for output in others if quorate else ():
        own = output.members.get(output.own, "")
        sums = {"votes": output.votes_there, "expected": output.expected, "needed": output.needed}
        yield found([output.own], output.shows(*_SUMS), "cut_off_now", sums, address=own if "." in own else None)


@rule
def all_there(past: History) -> Iterator[Finding]:
    """Every node is in the ring, with quorum; or there is quorum at least."""
    for output in past.shown(Votes):
        count, lines = _count(past, output), output.shows("Quorate", "Nodes", "Total votes")
        if output.quorate and output.expected == count == 1:
            yield found([output.own or output.host], lines, "alone")
        elif output.quorate and not 0 < output.nodes < count:
            proves = output.votes_there >= output.expected > 0
            case = "" if proves else "quorum"
            yield found([], lines, case, says_why=proves, count=output.nodes or count, votes=output.votes_there or None)
        elif output.quorate is None and output.members:
            yield found(sorted(output.members), output.shows(*output.lines), "ring")


@rule
def votes_to_spare(past: History) -> Iterator[Finding]:
    """How many more votes may go."""
    for output in past.shown(Votes):
        spare = output.votes_there - (output.needed or output.expected // 2 + 1)
        if output.quorate and output.votes_there and output.expected > 1 and output.nodes != 1:
            whole = output.votes_there >= output.expected
            case = ("" if whole else "less") if spare > 0 else "none"
            if spare > 0 or not whole:
                yield found([], output.shows("Total votes"), case, spare=spare, votes=output.votes_there)
        members = [output.votes.get(node) for node in output.members]
        if len(members) == 2 and len({*members}) > 1:
            yield found([], output.shows("Total votes"), "unequal")
        elif (
            len(output.members or "12") == 2 == _count(past, output)
            and not output.has_device
            and "2Node" not in output.flags
        ):
            yield found([], output.shows("Total votes"), "two_nodes")


# ------------------------------------------------------------------------------------------------- awaited


@rule
def waiting_for_all(past: History) -> Iterator[Finding]:
    """No quorum until all nodes were seen once."""
    for host in past.hosts:
        if lines := list(host.of(*row.WAITING_FOR_ALL)):
            yield found([host.name], lines, votes=lines[0].values[0], expected=lines[0].values[1])
    for output in past.shown(Votes):
        if output.quorate is False and _waits_for_all(output):
            yield found([output.own or output.host], output.shows("Quorate", "Flags"))


@rule
def quorum_awaited(past: History) -> Iterator[Finding]:
    """The node started when too few others were up: its guests start when there is quorum."""
    for host in past.hosts:
        for entry in host.of(*row.QUORATE):
            start = host.starts.last(entry.time_ns)
            lost = host.said(*row.NOT_QUORATE).last(entry.time_ns)
            if start is None or entry.time_ns - start.time_ns < AWAITED_NS or (lost and lost.time_ns > start.time_ns):
                continue
            if host.said(*row.QUORATE).first(start.time_ns) is entry:
                yield found([host.name], [start, entry], says_why=True, since=start, until=entry)
        if lines := _started_alone(past, host):
            yield found([host.name], lines, "still", says_why=True)


def _started_alone(past: History, host: HostLog) -> Sequence[LogEntry]:
    """A start after which the node saw half of the nodes or fewer, until its log ends; () if there is none."""
    start, ring = (host.starts[-1] if host.starts else None), (host.rings[-1] if host.rings else None)
    if start is None or ring is None or ring.time_ns < start.time_ns or host.said(*row.QUORATE).first(start.time_ns):
        return ()
    few = ring.size is not None and 2 * ring.size <= len(host.peers | {host.own} - {""})
    last_ns = max(past.logs.tallies[ring.entries[0].file].last_ns, host.entries[-1].time_ns)
    return [start, *ring.entries] if few and last_ns - ring.time_ns > ALONE_NS else ()


# ------------------------------------------------------------------------------------------------- the quorum device


@rule
def qdevice_unreachable(past: History) -> Iterator[Finding]:
    """A node and the machine with the extra vote do not hear each other: told by either of them."""
    for host in past.hosts:
        lost = (entry for entry in host.of(*NO_DEVICE) if not host.stopping(entry.time_ns))
        if lines := sorted(lost, key=lambda entry: entry.time_ns):
            yield _lost_device(host, lines)
        if lines := list(host.of(*row.QNETD_LOST_CLIENT)):
            clients = sorted({entry.values[0].rpartition(":")[0].removeprefix("::ffff:") for entry in lines})
            yield found([], lines, "client_silent", device=[host.name], clients=", ".join(clients))
    for output in past.shown(Votes):
        without = [node for node in output.members if _NO_VOTE.search(output.lines[f"member {node}"])]
        if output.apart:
            yield found(output.apart, output.shows(*(f"member {node}" for node in output.apart)), "not_registered")
        if without and output.has_device_vote:
            yield found(without, output.shows(*(f"member {node}" for node in without)), "not_for_all")
        elif (without or output.device_votes) and not output.has_device_vote and not _device_is_there(past):
            odd = output.nodes % 2 == 1 or None
            yield found([], output.shows("Qdevice", f"member {output.own}"), "no_vote", odd=odd)
    for device in past.shown(Device):
        if device.state and device.state != "Connected" and not any(one.has_device for one in past.shown(Votes)):
            yield found([], device.shows("State"), "no_vote")


def _device_is_there(past: History) -> bool:
    """Then a node without its vote is in the part that the device did not choose."""
    return any(device.state == "Connected" for device in past.shown(Device))


def _lost_device(host: HostLog, lines: list[LogEntry]) -> Finding:
    """What a node says of the device that it lost."""
    asked = host.said(*row.QDEVICE_AWAITED).within(lines[0].time_ns, 60, 0)
    waited_ms = (lines[0].time_ns - asked[-1].time_ns) / 1e6 if asked else 0.0
    if any("ertificate" in entry.text for entry in lines):
        return found([host.name], lines, "certificate", says_why=True)
    if waited_ms > LATE_MS:
        return found([host.name], [*asked[-1:], *lines], "in_vain", says_why=True, waited=waited_ms)
    return found([host.name], lines, "timeout" if lines[0].text == "Connect timeout" else "")


@rule
def qdevice_late(past: History) -> Iterator[Finding]:
    """A new ring stood, and its nodes could not send before the quorum device had said who goes on."""
    for host in past.hosts:
        for entry in host.of(*row.QDEVICE_AWAITED):
            done = host.said(*row.SYNC_COMPLETED, *row.QDEVICE_VOTE_LOST).first(entry.time_ns)
            waited_ms = (done.time_ns - entry.time_ns) / 1e6 if done is not None else 0.0
            if done is not None and DEVICE_LATE_MS <= waited_ms <= amount(entry.values[1]) + 1000:
                yield found([host.name], [entry, done], waited=waited_ms)
