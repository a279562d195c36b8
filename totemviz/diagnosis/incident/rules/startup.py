"""Daemons that do not start, or end by themselves; told by their logs and by ``systemctl status``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import chain

from totemviz.diagnosis.incident.finding import Finding, also, found, rule
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, row
from totemviz.replay.logs import BOOTS, LogEntry
from totemviz.replay.logs.command_output import Unit, Votes
from totemviz.replay.logs.history import History, HostLog
from totemviz.units import SECOND

STATUSES = {
    "8": "conf",
    "9": "log_file",
    "16": "folder",
    "17": "lock_file",
    "18": "runs_already",
    "20": "service",
    "21": "ring_number",
}
"""Exit codes of corosync that say why (exec/util.h), as ``daemon_refuses`` calls them."""
CRASHED = re.compile(r"status=[0-9]+/(?:ABRT|BUS|FPE|ILL|SEGV)")
KILLED = "status=9/KILL"
BOOTS_IN_S = 20
"""No machine is back sooner after a reset."""
_SIGNAL = re.compile(r"code=(?:killed|dumped), (?:signal|status)=(?:\d+/)?(\w+)")
_SENDER = re.compile(r"\b(?:from|source:?) ([\d.]{7,15}):\d")


@rule
def crypto_mismatch(past: History) -> Iterator[Finding]:
    """Packets that are signed with another key or cipher, perhaps by a machine that is none of this cluster's."""
    for host in past.hosts:
        if lines := sorted(host.of(*row.CRYPTO_MISMATCH, *row.CRYPTO_MISMATCH_2), key=lambda entry: entry.time_ns):
            senders = sorted({sent[1] for entry in lines if (sent := _SENDER.search(entry.text)) is not None})
            members = {address for output in past.shown(Votes) for address in output.members.values()}
            is_stranger = bool(senders and members) and members.isdisjoint(senders)
            is_known = len(senders) == 1 or is_stranger
            case = "stranger" if is_stranger else ""
            yield found([host.name], lines, case, says_why=is_known, senders=", ".join(senders))


@rule
def nodeid_missing(past: History) -> Iterator[Finding]:
    """The nodelist gives the node no id."""
    for host in past.hosts:
        if ring := next((ring for ring in host.rings if ring.representative == "0"), None):
            yield found([host.name], ring.entries)


_REFUSALS = {
    "parse node address": "name_unresolved",
    "Line is not opening": "not_readable",
    "same number of links": "unlike_links",
    "No valid name found": "not_in_list",
    "authkey": "no_key",
    "open configuration file": "no_file",
    "multicast": "no_address",
    "No interfaces": "no_address",
    "only valid for the Knet": "only_knet",
}
"""By words of corosync's own."""


@rule
def corosync_refuses(past: History) -> Iterator[Finding]:
    """Corosync ends at its start and says why: nearly always its corosync.conf is wrong."""
    for host in past.hosts:
        if lines := list(host.of(*row.COROSYNC_REFUSES)):
            words = lines[0].text.removeprefix("parse error in config: ").rstrip(".")
            case = next((case for told, case in _REFUSALS.items() if told in lines[0].text), "")
            yield found([host.name], lines, case, words=words)


@rule
def corosync_gave_up(past: History) -> Iterator[Finding]:
    """Corosync ended by itself, and no line that is known says why."""
    for host in past.hosts:
        lines = _corosync_ended(host)
        if failed := list(host.of(*row.ASSERTION_FAILED)):
            yield found([host.name], failed, "own_fault")
        elif lost := _never_found_again(host):
            yield found([host.name], lost, "gone")
        elif lines and _status(lines) not in STATUSES:
            words = _words(lines)
            crashed = CRASHED.search(words) or any(one.template in row.SEGFAULT for one in lines)
            case = "crashed" if crashed else "killed" if KILLED in words else ""
            still = host.starts.first(lines[0].time_ns) is None or None
            yield found([host.name], lines, case, words=words, still=still)
        elif not (lines or _has_reason(host)) and (anew := list(_new_processes(host))):
            last, again = anew[0]
            times = len(anew) if len(anew) > 1 else None
            yield found([host.name], [*chain(*anew)], "new_process", last=last, again=again, times=times)


def _new_processes(host: HostLog) -> Iterator[tuple[LogEntry, LogEntry]]:
    """Corosync's last line, and the first one under another process id in the same boot, where nobody had stopped it.

    A watchdog that expired ends the boot, whether the next one is in the log or not. Corosync's own log shows no boots:
    there only a process that is soon back tells that the machine ran on.
    """
    shows_boots = any(entry.process != COROSYNC for entry in host.entries)
    resets = host.said(*row.WATCHDOG_EXPIRED, *row.WATCHDOG_FIRES)
    before: LogEntry | None = None
    for entry in host.entries:
        if entry.template in BOOTS:
            before = None
        elif entry.process == COROSYNC and entry.pid:
            ran_on = before is not None and (shows_boots or entry.time_ns - before.time_ns < BOOTS_IN_S * SECOND)
            if before is not None and ran_on and entry.pid != before.pid:
                ends = (said.first(before.time_ns - 120 * SECOND) for said in (host.stops, resets))
                if all(end is None or end.time_ns > entry.time_ns for end in ends):
                    yield before, entry
            before = entry


def _never_found_again(host: HostLog) -> list[LogEntry]:
    """Where pmxcfs lost a corosync that nobody had stopped, and tried long in vain; there are no lines of its own."""
    lost = host.said(*row.COROSYNC_GONE).first(0)
    if lost is None or host.stopping(lost.time_ns, 30, 10) or any(one.process == COROSYNC for one in host.entries):
        return []
    tries = list(host.said(*row.NO_COROSYNC).since(lost.time_ns))
    return [lost, tries[-1]] if tries and tries[-1].time_ns - lost.time_ns > 15 * SECOND else []


def _has_reason(host: HostLog) -> bool:
    """Does corosync itself say why it ended, so that another rule tells it?"""
    said = host.of(*row.COROSYNC_REFUSES, *row.CONFIG_VERSION_MISMATCH, *row.AUTHKEY_TOO_SHORT, *row.RING_ID_NOT_STORED)
    return any(True for _ in said)


def _corosync_ended(host: HostLog) -> list[LogEntry]:
    """Where corosync ended by itself, if no rule has a better reason."""
    if _has_reason(host):
        return []
    if exits := list(host.of(*row.COROSYNC_EXITS)):
        return exits
    ended = [*host.of(*row.COROSYNC_FAILED), *(one for one in host.of(*row.SEGFAULT) if "corosync[" in one.text)]
    return [one for one in ended if not host.stopping(one.time_ns) or "exited, status=" in one.text]


def _words(lines: Sequence[LogEntry]) -> str:
    """How it ended, as the first line that tells has it: ``code=killed, status=11/SEGV``."""
    told = next((one for one in lines if "status" in one.text or "exiting" in one.text), None)
    if told is None:
        return ""
    return f"status {', '.join(told.values)}" if told.template in row.COROSYNC_EXITS else told.values[0]


def _status(lines: Sequence[LogEntry]) -> str:
    """The exit code, "" if no line tells; of a signal none."""
    match = re.search(r"(?:^status |exited, status=)([0-9]{1,3})", _words(lines))
    return "" if match is None else match[1]


@rule
def daemon_refuses(past: History) -> Iterator[Finding]:
    """Corosync or pmxcfs ended at its start and said why, for a reason that has no kind of its own."""
    for host in past.hosts:
        if (lines := _corosync_ended(host)) and (why := STATUSES.get(_status(lines))):
            yield found([host.name], lines, why)
        ended = [entry for entry in host.of(*row.PMXCFS_EXITS) if entry.values != ("0",)]
        has_reason = any(host.of(*row.DATABASE_NOT_LOADED, *row.NODE_NAME_UNRESOLVED, *row.PVE_NOT_MOUNTED))
        if ended and not has_reason:
            before = [entry for entry in host.entries[: host.entries.index(ended[0])] if entry.level == "crit"][-1:]
            is_held = bool(before) and before[0].template in row.LOCK_HELD
            words = before[0].text if before else None
            yield found([host.name], [*before, *ended], "two_pmxcfs" if is_held else "pmxcfs", words=words)
        elif not any(one.process == PMXCFS for one in host.entries):
            failed = [entry for entry in host.of(*row.PMXCFS_FAILED) if not host.stopping(entry.time_ns)]
            if failed:
                yield found([host.name], failed, "no_pve")


_DAEMONS = {"corosync", "pve-cluster", "pve-ha-lrm", "pve-ha-crm", "watchdog-mux", "corosync-qdevice"}


@also("daemon_refuses")
def _failed_unit(past: History) -> Iterator[Finding]:
    """A daemon that ended by itself, says ``systemctl status``."""
    for unit in past.shown(Unit):
        if unit.name not in _DAEMONS or not unit.state.startswith(("failed", "activating (auto")):
            continue
        words = " ".join(unit.lines.values())
        code, signal = re.search(r"code=exited, status=(\d+)", words), _SIGNAL.search(words)
        why = STATUSES.get(code[1], "") if code is not None and unit.name == "corosync" else ""
        case = "signal" if signal is not None else why or ("no_pve" if unit.name == "pve-cluster" else "failed")
        lines = unit.shows("name", "Active")
        yield found([unit.host], lines, case, daemon=unit.name, signal=signal[1] if signal is not None else None)


@rule
def service_stopped(past: History) -> Iterator[Finding]:
    """A daemon that somebody stopped, or switched off for every start."""
    for unit in past.shown(Unit):
        conditions = " ".join(unit.lines.values())
        if unit.name in _DAEMONS and unit.state.startswith("inactive") and "was not met" not in conditions:
            is_disabled = "; disabled" in unit.lines.get("Loaded", "")
            case = "disabled" if is_disabled else ""
            yield found([unit.host], unit.shows("name", "Loaded", "Active"), case, daemon=unit.name)


@rule
def pve_not_mounted(past: History) -> Iterator[Finding]:
    """Pmxcfs could not mount /etc/pve, or systemd did not even start it."""
    for host in past.hosts:
        if lines := list(host.of(*row.PVE_NOT_MOUNTED)):
            is_full = any("File exists" in entry.text for entry in lines)
            yield found([host.name], lines, files=is_full or None)
        elif lines := list(host.of(*row.PMXCFS_LEFT_OUT)):
            yield found([host.name], lines, "left_out")
