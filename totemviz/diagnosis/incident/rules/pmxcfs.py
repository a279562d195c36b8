"""pmxcfs and the services under it: a ring that never got ready, and /etc/pve that is read-only, behind or gone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import zip_longest

from totemviz.diagnosis.incident.finding import Finding, also, found, rule
from totemviz.diagnosis.incident.rules.startup import KILLED
from totemviz.logcatalog.matcher import PMXCFS, row
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import FileSystem, Votes
from totemviz.replay.logs.history import History, HostLog, amount
from totemviz.replay.logs.ring_changes import SEQ_STEP
from totemviz.replay.logs.time_index import Moments
from totemviz.units import SECOND

BLOCKED_FROM = 20
"""Retries come ten a second; a change of the ring alone takes some."""
NOT_SYNCED_AFTER_S = 10.0
DAY_S = 86_400.0
PMXCFS_STARTS_NS = 10 * SECOND


@rule
def sync_not_completed(past: History) -> Iterator[Finding]:
    """A ring stands, but its services never finished their synchronisation: nobody may send."""
    for host in past.hosts:
        formed = [ring for ring in host.rings if ring.ring_id]
        complete_log = any(ring.completed for ring in formed)
        for ring, following in zip_longest(formed, formed[1:]):
            between = following is not None and following.seq - ring.seq > SEQ_STEP
            if ring.completed or ring.time_ns == NO_TIME or between or ring.size == 1:
                continue  # other rings came between, in lines that are not here; or there is nobody to agree with
            end_ns = following.time_ns if following is not None else host.entries[-1].time_ns
            stood_s = (end_ns - ring.time_ns) / SECOND
            wait = host.said(*row.RETRY, *row.SEND_REFUSED).first(ring.time_ns + 1)
            waits = [wait] if wait is not None and wait.time_ns <= end_ns else []
            if (waits and stood_s > 2) or (complete_log and NOT_SYNCED_AFTER_S < stood_s < DAY_S):
                last = ring.joined if len(ring.joined) < (ring.size or 0) else ()
                yield found([host.name], [*ring.entries, *waits], lasted=stood_s * 1000, last=last)


@rule
def pmxcfs_blocked(past: History) -> Iterator[Finding]:
    """Pmxcfs runs, but /etc/pve cannot be written."""
    for host in past.hosts:
        for case, lines in _blocked(host):
            if lines:
                yield found([host.name], sorted(lines, key=lambda entry: entry.time_ns), case)
                break


def _blocked(host: HostLog) -> Iterator[tuple[str, Sequence[LogEntry]]]:
    """Ways in which it shows, the surest first, each with why."""
    retries = [entry for entry in host.of(*row.RETRY) if entry.values[0] in ("cpg_send_message", "cpg_join")]
    unsent = [entry for entry in retries if amount(entry.values[1]) >= BLOCKED_FROM]
    no_quorum = (*row.RESYNC, *row.NO_QUORUM)
    others = host.of(*row.SEND_REFUSED, *no_quorum, *row.OUT_OF_THE_GROUP, *row.NO_LOCK, *row.NO_CERTIFICATES)
    lines = unsent + [entry for entry in others if not host.stopping(entry.time_ns)]
    templates = {entry.template for entry in lines}
    if templates & {*row.OUT_OF_THE_GROUP}:
        yield "out_of_the_group", lines
    for case, only in (("no_lock", row.NO_LOCK), ("at_start", row.NO_CERTIFICATES), ("no_quorum", no_quorum)):
        if templates and templates <= {*only, *row.NO_CERTIFICATES}:
            yield case, lines
    yield "", lines
    refused = list(host.of(*row.NO_HA_WRITE))
    without = any("Permission denied" in entry.text for entry in refused)  # so says pmxcfs without quorum
    yield "no_quorum" if without else "no_ha_lock", refused
    yield "no_corosync", _without_corosync(host)
    yield "no_states", _without_states(host)


def _without_states(host: HostLog) -> list[LogEntry]:
    """Where pmxcfs could not finish its own synchronisation for long: nobody writes meanwhile."""
    done = Moments(entry for entry in host.of(*row.DATA_SYNCED) if entry.tag == "dcdb")
    for entry in host.of(*row.DATA_SYNCING):
        end_ns = (done.first(entry.time_ns) or host.entries[-1]).time_ns
        if entry.tag == "dcdb" and NO_TIME < entry.time_ns < end_ns - NOT_SYNCED_AFTER_S * SECOND:
            return [entry]
    return []


def _without_corosync(host: HostLog) -> list[LogEntry]:
    """Where pmxcfs looked for corosync in vain, again and again: once or twice it does so at every start."""
    tries = list(host.of(*row.NO_COROSYNC))
    if len({entry.stamp for entry in tries}) < 2:
        return []
    came = any(entry.time_ns > tries[-1].time_ns for entry in host.of(*row.PMXCFS_HAS_QUORUM, *row.PMXCFS_MEMBERS))
    return [] if came else tries


@rule
def data_differed(past: History) -> Iterator[Finding]:
    """The hourly comparison found another tree on this node than on the others."""
    for host in past.hosts:
        for entry in host.of(*row.DATA_DIFFERED):
            synced = host.said(*row.DATA_SYNCED).first(entry.time_ns + 1)
            lines = [entry, *([synced] if synced is not None else [])]
            yield found([host.name], lines, says_why=True, until=synced)


@rule
def pmxcfs_missing(past: History) -> Iterator[Finding]:
    """Other programs look for pmxcfs in vain; for moments they do so at every start of it."""
    for host in past.hosts:
        if ended := _pmxcfs_ended(host):
            answers = (one for one in host.entries if one.process == PMXCFS and one.time_ns > ended[0].time_ns)
            again = next(answers, None)
            killed = KILLED in ended[0].text
            no_memory = host.said(*row.OUT_OF_MEMORY).near(ended[0].time_ns, 5, 5)
            case = "ended" if again is None else "for_want_of_memory" if no_memory else "ran_again"
            yield found([host.name], ended, case, again=again, killed=killed or None, crashed=not killed or None)
            continue
        tries = sorted(host.of(*row.NO_PMXCFS), key=lambda entry: entry.time_ns)
        answered = [entry for entry in host.entries if entry.process == PMXCFS]
        if tries and not (answered and answered[-1].time_ns > tries[0].time_ns - PMXCFS_STARTS_NS):
            yield found([host.name], tries)


def _pmxcfs_ended(host: HostLog) -> list[LogEntry]:
    """Where it was killed or crashed while nobody stopped it."""
    ended = [entry for entry in host.of(*row.PMXCFS_EXITED) if "code=exited" not in entry.text]
    ended += [entry for entry in host.of(*row.SEGFAULT) if "pmxcfs[" in entry.text]
    if not (ended or any(host.of(*row.PMXCFS_EXITED, *row.PMXCFS_FAILED))):
        ended = list(host.of(*row.PMXCFS_AGAIN))
    return [entry for entry in ended if not host.stopping(entry.time_ns)]


@also("pmxcfs_missing")
def _takes_no_part(past: History) -> Iterator[Finding]:
    """A node that is in the ring, and whose pmxcfs the others miss."""
    in_ring = {node for output in past.shown(Votes) for node in output.members}
    for files in past.shown(FileSystem):
        for one in files.told:
            if one["online"] == "0" and one["id"] in in_ring:
                yield found([one["name"]], files.shows(one["name"]), "takes_no_part")
