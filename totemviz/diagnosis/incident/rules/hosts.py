"""Machines: their memory, kernel, disks, power and clock; told by their logs, ``df``, ``timedatectl`` and others."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from totemviz.diagnosis.incident.finding import Finding, also, found, rule
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import LogEntry
from totemviz.replay.logs.command_output import Clocks, Guests, Sizes, Space
from totemviz.replay.logs.history import History
from totemviz.replay.logs.timestamps import zone_h
from totemviz.units import SECOND

DISK = (*row.DISK_FAULT, *row.HUNG_TASK, *row.DISK_FULL, *row.RING_ID_NOT_STORED, *row.NOT_STORED)
OF_PMXCFS = ("/", "/var", "/var/lib", "/var/lib/pve-cluster")
_OF_SYSTEM = ("/run", "/tmp", "/dev/shm", "/boot", "/boot/efi", "/var/log", "/var/tmp")
APART_S, DAY_S = 300, 86_400
"""So long a login of the future is taken; nobody asks both nodes in the same second."""


@rule
def kernel_panic(past: History) -> Iterator[Finding]:
    """The kernel gave up, or met a fault of its own and said nothing more."""
    for host in past.hosts:
        last = {id(end.last) for end in past.ends(host)} | {id(host.entries[-1])}
        oops = [
            entry
            for entry in host.of(*row.OOPS)
            if id(entry) in last or any(id(one) in last for one in host.said().within(entry.time_ns, 0, 60))
        ]
        if lines := list(host.of(*row.KERNEL_PANIC)) or oops:
            yield found([host.name], lines, why=lines[0].values[-1].lstrip(": "))


@rule
def disk_fault(past: History) -> Iterator[Finding]:
    """A disk hung, failed or is full."""
    for host in past.hosts:
        if lines := sorted(filter(_of_a_disk, host.of(*DISK)), key=lambda entry: entry.time_ns):
            case = _fault(lines)
            if case == "full":
                case = _full_still(past, host.name, lines[0])
            yield found([host.name], lines, case)


def _fault(lines: list[LogEntry]) -> str:
    if all(one.template in row.DISK_FULL or "disk is full" in one.text for one in lines):
        return "full"
    if all(one.template in row.HUNG_TASK for one in lines):
        return "slow"
    if any("controller is down" in one.text for one in lines):
        return "asleep"
    return "controller" if any("Found FW in FAULT state" in one.text for one in lines) else ""


def _full_still(past: History, node: str, entry: LogEntry) -> str:
    """Has ``df`` shown room since, and has pmxcfs started anew?"""
    if not any(one.mounted and not one.full for one in past.shown(Space)):
        return "full"
    host = past.host_of(node)
    again = host is not None and host.starts.first(entry.time_ns) is not None
    return "was_full" if again else "has_room"


def _of_a_disk(entry: LogEntry) -> bool:
    """Not of an empty drive, nor of a program that waits for /etc/pve."""
    waits_for_pve = entry.template in row.HUNG_TASK and entry.values[1].startswith("pve")
    return not waits_for_pve and re.search(r"\bdev (?:fd|sr|loop)\d", entry.text) is None


@also("disk_fault")
def _full_now(past: History) -> Iterator[Finding]:
    """Which disk is full, and what lies on it that belongs elsewhere."""
    for space in past.shown(Space):
        of_pmxcfs = [at for at in space.full if at in OF_PMXCFS]
        of_system = [at for at in space.full if at in _OF_SYSTEM]
        places = [(one["folder"], one["size"]) for sizes in past.shown(Sizes) for one in sizes.told]
        stranded = [place for place in places if not {*space.mounted} & {*_above(place[0])}]
        if of_pmxcfs and stranded:
            folder, size = stranded[-1]
            yield found([space.host], space.shows(*of_pmxcfs), "stranded", at=of_pmxcfs[0], folder=folder, size=size)
        elif of_pmxcfs:
            yield found([space.host], space.shows(*of_pmxcfs), "full_now", at=of_pmxcfs[0])
        elif of_system:
            yield found([space.host], space.shows(*of_system), "in_memory", at=of_system[0])


def _above(folder: str) -> Iterable[str]:
    """The folder and those in which it lies, but the root."""
    parts = folder.rstrip("/").split("/")
    return ("/".join(parts[:end]) for end in range(2, len(parts) + 1))


def storages(lines: Iterable[LogEntry]) -> dict[str, None]:
    """The names of those that did not answer."""
    return dict.fromkeys(entry.values[entry.template.startswith("{}")].strip("\\") for entry in lines)


@rule
def storage_silent(past: History) -> Iterator[Finding]:
    """A file server is away, or what is mounted of it."""
    for host in past.hosts:
        if lines := sorted(host.of(*row.STORAGE_SILENT), key=lambda entry: entry.time_ns):
            yield found([host.name], lines, storages=tuple(storages(lines)))


@rule
def clock_differs(past: History) -> Iterator[Finding]:
    """The nodes' clocks are apart, as HA, their logs, or their own answers show."""
    for ha in past.shown(Guests):
        if ahead := [node for node, state in ha.managers.items() if "drift" in state]:
            rest = [node for node in ha.managers if node not in ahead]  # who was asked is one of them
            behind = rest if len(rest) == 1 < len(ahead) else []
            lines = ha.shows(*(f"lrm {node}" for node in ahead))
            yield found(behind, lines, "" if behind else "some_ahead", ahead=ahead)
    clocks = past.shown(Clocks)
    free = [clock.host for clock in clocks if clock.is_set is False and clock.host]
    times = [clock.day_s for clock in clocks if clock.day_s is not None]
    apart_s = max(times, default=0) - min(times, default=0)
    if APART_S < apart_s < DAY_S - APART_S:
        silent = [node for ha in past.shown(Guests) for node, state in ha.managers.items() if "old" in state]
        yield found(free, clocks[0].shows("time"), "apart", apart=1000.0 * apart_s, silent=silent)
    elif free:
        yield found(free, clocks[0].shows(*clocks[0].lines), "not_set")
    for node, ahead_ns in past.logs.ahead_ns.items():
        if abs(ahead_ns) > APART_S * SECOND and not zone_h(ahead_ns):
            host = past.host_of(node)
            lines = host.entries[:1] if host is not None else []
            yield found([node], lines, "ahead" if ahead_ns > 0 else "behind", apart=abs(ahead_ns) / 1e6)
