"""Guests under HA: who took them over, whom nobody could start, and how long each one was off."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from totemviz.diagnosis.incident.finding import Finding, also, found, rule
from totemviz.diagnosis.incident.rules.membership import quorum_twice
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import Guests
from totemviz.replay.logs.guest_outages import ROUND_NS, Outage, Why, outages
from totemviz.replay.logs.history import NEW_MASTER_S, History
from totemviz.units import SECOND

_GUEST_OF_DISK = re.compile(r"\b(?:vm|subvol|base)-([0-9]+)-")
_NO_DISK = re.compile(
    r"^(?!.*(?:(?:storage|bridge) '[^']*' does not|:iso/)).*"
    r"(?:no such (?:logical volume|file)|to find logical volume|does not exist|not available on node|unable to find)"
)
_OF_A_START = (
    *(*row.GUEST_RECOVERED, *row.GUEST_RELOCATED, *row.COMMANDED, *row.GUEST_NOT_STARTED, *row.GUEST_STOPPED),
    *(*row.MIGRATES, *row.GUEST_STATE, *row.OUT_OF_MEMORY, *row.UNIT_OUT_OF_MEMORY),
)
"""Lines of which one tells why a guest is started."""
_FAILED: dict[str, str] = {
    line: case
    for lines, case in (
        (row.NO_RECOVERY_NODE, "no_node"),
        (row.GUEST_NOT_STARTED, "not_started"),
        (row.GUEST_NOT_MOVED, "not_moved"),
        (row.GUEST_IN_ERROR, "in_error"),
    )
    for line in lines
}
"""What the last line about a guest means."""
_TASKS = (
    *row.TASK_ENDED,
    *row.TASK_FAILED,
    *row.DISK_MISSING,
    *row.CANNOT_MOVE,
    *row.NO_VOLUME,
    *row.NO_LOGICAL_VOLUME,
)
TASKS_WITHIN_NS = 600 * SECOND
FAILOVER_S = 180
"""HA gives a node up after a minute or so, its lock is free after two; then its guests start within two rounds."""
OWN_NODE_S = 135
"""So long after a boot a node has its lock again at the latest: who has the lowest id begins to count only then."""
BOOT_NS = 60 * SECOND
"""So long after its start a node has quorum if the others are there."""


@rule
def guest_recovered(past: History) -> Iterator[Finding]:
    """HA started the guests of a node that is gone on others."""
    recovered = [*past.of(*row.GUEST_RECOVERED)]
    for node in dict.fromkeys(entry.values[1] for entry in recovered):
        lines = [entry for entry in recovered if entry.values[1] == node]
        yield found([], lines, guests=sorted({entry.values[0] for entry in lines}), home=[node])


# ------------------------------------------------------------------------------------------------- that need somebody


@rule
def guest_failed(past: History) -> Iterator[Finding]:
    """HA cannot start, stop, move or place a guest: it needs a person."""
    by_guest: dict[str, list[LogEntry]] = defaultdict(list)
    for entry in past.of(*_FAILED, *row.GUEST_STATE):
        retried = entry.template in row.GUEST_NOT_STARTED and _runs_again(past, entry.values[0], entry)
        if not retried and (entry.template not in row.GUEST_STATE or entry.values[2] == "error"):
            by_guest[entry.values[0]].append(entry)
    alike: dict[tuple[str, int], dict[str, list[LogEntry]]] = defaultdict(dict)
    mended: dict[int, LogEntry] = {}
    for guest, lines in by_guest.items():
        lines.sort(key=lambda entry: entry.time_ns)
        case, tasks = _case(past, guest, lines)
        back = _runs_again(past, guest, lines[-1])
        back_ns = back.time_ns if back is not None else NO_TIME
        mended |= {back_ns: back} if back is not None else {}
        alike[case, back_ns][guest] = [*_given_up(lines), *tasks[-1:]]
    for (case, back_ns), stories in alike.items():
        lines = sorted(chain(*stories.values()), key=lambda entry: (entry.template in _TASKS, entry.time_ns))
        why = next((_reason(entry) for entry in lines if entry.template in _TASKS), None)
        known = why is not None or case in ("by_hand", "no_node")
        names = _ids(stories) | {"why": why or ""}
        back = mended.get(back_ns)
        yield found([], lines, case, names, says_why=known, is_over=back is not None, guests=sorted(stories), back=back)


def _ids(guests: Iterable[str]) -> dict[str, str]:
    """The first guest, as commands name it."""
    first = min(guests)
    return {"SID": first, "VMID": first.partition(":")[2]}


def _case(past: History, guest: str, lines: Sequence[LogEntry]) -> tuple[str, list[LogEntry]]:
    """What HA's last word about the guest means, and the tasks that failed."""
    if by_hand := [one for one in past.of(*row.MOVED_BY_HAND) if one.values[0] == guest]:
        return "by_hand", by_hand
    tasks = _failed_tasks(past, guest, lines[0].time_ns)
    if any(_NO_DISK.search(entry.text) for entry in tasks):
        return "stranded", tasks
    return _FAILED.get(lines[-1].template, "in_error"), tasks


def _given_up(lines: Sequence[LogEntry]) -> Sequence[LogEntry]:
    """Where HA gave up, else the first lines."""
    ends = (*row.GUEST_IN_ERROR, *row.GUEST_STATE)
    return [entry for entry in lines if entry.template in ends and entry.time_ns != NO_TIME][:1] or lines[:2]


def _reason(entry: LogEntry) -> str:
    return entry.text if entry.template in (*row.NO_VOLUME, *row.NO_LOGICAL_VOLUME) else entry.values[-1].rstrip(".")


def _runs_again(past: History, guest: str, since: LogEntry) -> LogEntry | None:
    """Where a node started the guest after all."""
    if since.time_ns == NO_TIME:
        return None
    started = (entry for host in past.hosts for entry in host.said(*row.GUEST_STARTED).since(since.time_ns + 1))
    return next((entry for entry in started if entry.values[0] == guest), None)


def _failed_tasks(past: History, guest: str, time_ns: int) -> list[LogEntry]:
    """What starts and other tasks of this guest said when they failed, in the minutes around."""
    ended = (entry for entry in past.of(*_TASKS) if _guest_of(entry) == guest[3:])
    near = (one for one in ended if NO_TIME in (one.time_ns, time_ns) or abs(one.time_ns - time_ns) < TASKS_WITHIN_NS)
    failed = [entry for entry in near if entry.values[-1] != "OK"]
    unnamed = (one for host in past.hosts for one in host.said(*row.CANNOT_MOVE, *row.NO_VOLUME).within(time_ns, 10, 0))
    return [*failed, *unnamed]


def _guest_of(entry: LogEntry) -> str:
    """The number of the guest whose task failed: it stands in the task's own name, else in that of a disk."""
    if entry.template in row.TASK_ENDED:
        return [*entry.values[1].split(":"), *6 * [""]][5]
    disk = _GUEST_OF_DISK.search(entry.text)
    return disk[1] if disk is not None else ""


@also("guest_failed")
def _needs_somebody_now(past: History) -> Iterator[Finding]:
    """States of ``ha-manager status`` that last until somebody does something."""
    for ha in past.shown(Guests):
        away = [node for node, state in ha.managers.items() if "maint" in state]
        frozen = ha.on([node for node, state in ha.managers.items() if re.search("dead|unable", state)], "freeze")
        states = {"in_error": "error", "no_node": "recovery", "no_guest": "not found"}
        for case, state in states.items():
            for guest in ha.of_state(state):
                name = "in_maintenance" if away and case == "no_node" else case
                home = [ha.services[guest][0]]
                yield found(home, ha.shows(guest), name, _ids([guest]), guests=[guest], away=away[:1])
        if frozen and not any(one.until_ns != NO_TIME for one in outages(past)):
            homes = sorted({ha.services[guest][0] for guest in frozen})
            yield found(homes, ha.shows(*frozen), "frozen", _ids(frozen), guests=frozen)


@rule
def guest_killed(past: History) -> Iterator[Finding]:
    """The kernel ended the process of a virtual machine: the guest is off, without any task."""
    for host in past.hosts:
        for entry in host.of(*row.OUT_OF_MEMORY):
            if "(kvm)" in entry.text:
                units = host.said(*row.UNIT_OUT_OF_MEMORY).within(entry.time_ns, 5, 5)
                guest = next((f"vm:{unit.values[0][:-6]}" for unit in units if unit.text[0].isdigit()), "a VM")
                yield found([host.name], [entry], says_why=True, guests=[guest])


@rule
def guest_hangs(past: History) -> Iterator[Finding]:
    """The process of a virtual machine answers nobody. One that is off, or its agent, need not."""
    for host in past.hosts:
        lines = [one for one in host.of(*row.VM_SILENT) if not re.search("'guest-|not running", one.values[1])]
        if guests := sorted({one.values[0] for one in lines}):
            yield found([host.name], lines, guests=guests, VMID=guests[0])


# ------------------------------------------------------------------------------------------------- that HA moves


@rule
def guest_moved_back(past: History) -> Iterator[Finding]:
    """HA undoes what an admin told it: soon after the guest has moved it moves again, and nobody said so."""
    for host in past.hosts:
        told: dict[str, LogEntry] = {}
        for entry in host.of(*row.COMMANDED, *row.MIGRATES):
            if entry.template in row.COMMANDED:
                told |= dict.fromkeys(entry.text.split()[4:5], entry)
            elif (wanted := told.get(entry.values[0])) and not wanted.text.endswith(f" {entry.values[1]}"):
                yield found([], [wanted, entry], guests=[entry.values[0]], home=[entry.values[1]])
                del told[entry.values[0]]
        for back in (one for one in host.of(*row.HA_NODE_STATE) if one.values[1:3] == ("unknown", "online")):
            moves = host.said(*row.MIGRATES, *row.GUEST_RELOCATED).within(back.time_ns, 0, 2 * ROUND_NS / SECOND)
            if home := {one.values[0]: one for one in moves if one.values[1].split("'")[0] == back.values[0]}:
                yield found([], [back, *home.values()], "home", guests=sorted(home), home=[back.values[0]])


@rule
def guest_started_again(past: History) -> Iterator[Finding]:
    """A node starts a single guest that had ended, or long after its own start, and HA had not stopped it."""
    known = {(one.guest, one.until_ns // (60 * SECOND)) for one in outages(past)}
    for host in past.hosts:
        starts = host.said(*row.GUEST_STARTING)
        for entry in host.of(*row.GUEST_STARTING):
            guest = entry.values[0]
            lines = (one for other in past.hosts for one in other.said(*_OF_A_START).within(entry.time_ns, 600, 120))
            is_told = any(guest in one.text for one in lines) or (guest, entry.time_ns // (60 * SECOND)) in known
            ends = host.said(*row.GUEST_ENDED).within(entry.time_ns, 60, 0)
            ended = [one for one in ends if f":{one.values[0]}" in guest]
            is_new = host.entries[0].time_ns > entry.time_ns - 3600 * SECOND or host.starting(entry.time_ns, 3600)
            if not is_told and (ended or not is_new) and len(list(starts.within(entry.time_ns, 600, 600))) == 1:
                yield found([host.name], [*ended, entry], guests=[guest])


# ------------------------------------------------------------------------------------------------- how long off


@rule
def guests_off(past: History) -> Iterator[Finding]:
    """All times in which guests were off, each with what was waited for."""
    groups: list[list[Outage]] = []
    last: dict[tuple[object, ...], list[Outage]] = {}
    for one in outages(past):
        is_open = one.until_ns == NO_TIME
        alike = one.home, one.why, one.sure, is_open, one.why is Why.CRASHED and one.guest
        group = last.get(alike, [])
        if not group or one.since_ns - group[0].since_ns > 60 * SECOND:
            groups.append(group := [])
        group.append(one)
        last[alike] = group
    twice = {node for given in quorum_twice(past) for node in given.nodes}
    for group in groups:
        if group[0].why is Why.MOVED and group[0].until_ns == NO_TIME:
            continue  # it runs already when its start is not in these lines
        ran_on = group[0].home in twice and group[0].node
        yield _off(past, group, "twice" if ran_on else _off_case(group[0]))


def _off(past: History, group: Sequence[Outage], case: str) -> Finding:
    """Guests that were off alike, as one finding."""
    first = group[0]
    lengths = sorted(one.off_ns / 1e6 for one in group)
    given_up_ms = (first.given_up_ns - first.since_ns) / 1e6
    lock_ms = (first.taken_ns - max(first.given_up_ns, first.since_ns)) / 1e6
    starts = [(one.until_ns - one.taken_ns) / 1e6 for one in group if _start_seen(one)]
    is_fenced = first.why is Why.FENCED and first.until_ns != NO_TIME
    return found(
        [],
        list(chain(*(one.evidence for one in group))),
        case,
        guests=sorted({one.guest for one in group}),
        home=[first.home],
        by=sorted({one.node for one in group if one.node}),
        shortest=lengths[0] if lengths[-1] - lengths[0] >= 2000 else None,
        longest=lengths[-1],
        at_most=(not first.sure and _start_seen(first)) or None,
        about=not _start_seen(first) or None,
        gone=given_up_ms if is_fenced and given_up_ms > 1000 else None,
        new_master=first.new_master or None,
        lock=lock_ms if is_fenced and lock_ms > 1000 else None,
        start=max(starts) if is_fenced and starts else None,
        usual=_usual(past, group) or None,
        unsure=(is_fenced and not first.sure) or None,
        slow=any(start > FAILOVER_S * 1000 for start in starts) or None,
        quorum=_quorum_after(past, first),
    )


def _off_case(one: Outage) -> str:
    """What it was off for, and whether that is over."""
    if one.until_ns == NO_TIME:
        left = _said(one, *row.GUEST_IN_ERROR, *row.NO_RECOVERY_NODE)
        return "with_its_node" if one.node else "given_up" if left else "still"
    if one.why is Why.NODE:
        return "stopped" if _in_order(one) else "lost"
    return {Why.MOVED: "moved", Why.CRASHED: "crashed", Why.FENCED: "fenced"}[one.why]


def _start_seen(one: Outage) -> bool:
    """Or is only known when the master said who was to start it?"""
    return one.until_ns != one.taken_ns


def _said(one: Outage, *templates: str) -> bool:
    return any(entry.template in templates for entry in one.evidence)


def _in_order(one: Outage) -> bool:
    """Was it shut down with its node? HA freezes it then, and its LRM says that it has stopped."""
    froze = any(entry.template in row.GUEST_STATE and "freeze" in entry.values[1:3] for entry in one.evidence)
    return froze or _said(one, *row.GUEST_STOPPED)


def _usual(past: History, group: Sequence[Outage]) -> bool:
    """Did the wait take no longer than HA's own rules make it?"""
    for one in group:
        if one.why is Why.CRASHED or one.until_ns == NO_TIME or _said(one, *row.GUEST_NOT_STARTED):
            return False
        if one.why is Why.FENCED:
            if one.off_ns > (FAILOVER_S + (NEW_MASTER_S if one.new_master else 0)) * SECOND:
                return False
        elif not _in_order(one):
            host = past.host_of(one.home)
            boot = host.starts.last(one.until_ns) if host is not None else None
            if boot is None or one.until_ns - boot.time_ns > OWN_NODE_S * SECOND:
                return False
    return True


def _quorum_after(past: History, one: Outage) -> LogEntry | None:
    """When the node itself had quorum after its start, if it had to wait: nothing starts there before."""
    host = past.host_of(one.home)
    boot = host.starts.last(one.until_ns) if host is not None else None
    quorate = host.said(*row.QUORATE).last(one.until_ns) if host is not None else None
    waited = boot is not None and quorate is not None and quorate.time_ns - boot.time_ns >= BOOT_NS
    return quorate if waited and one.why is Why.NODE else None
