"""Checks of the words of each sentence that the headline has about guests, HA, and watchdogs.

The names and numbers are read back from the text. A sentence that matches nothing in `SENTENCES` is a mismatch.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import Any

from tests.oracle.actual import Actual
from tests.oracle.checks.ha_claim import Claim
from tests.oracle.checks.labels import cannot_write, is_in_maintenance, is_not_updated
from tests.oracle.checks.ring_sentences import can_reach, count_spare_votes, count_votes
from tests.oracle.sample import Sample
from totemviz.corosync.effects import DaemonExited
from totemviz.ha.file_formats import get_guest_config_path
from totemviz.narration.statements import Statement, guests, watchdog
from totemviz.pmxcfs.effects import ChangeApplied, PmxcfsExited
from totemviz.sim.interventions import RestartService
from totemviz.totem.effects import Log
from totemviz.totem.states import OPERATIONAL
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

LRM, CRM, MUX = "pve-ha-lrm", "pve-ha-crm", "watchdog-mux"
_SERVICES = "corosync", "pmxcfs", LRM
_WATCHDOG_IN_USE = {"armed", "counting", "expired"}

_NODES = r"(?P<nodes>[A-Z]\b(?:(?:, | and |–)[A-Z]\b)*)"
_PLACEHOLDERS = {
    "<locks>": f"(?:the HA locks of )?{_NODES}(?:'s HA lock)?",
    "<nodes>": _NODES,
    "<guests>": r"(?P<guests>the guests?|\d+ guests|(?:VM|CT) \d+(?: and (?:VM|CT) \d+)?)",
    "<seconds>": r"(?P<seconds>\d+) s",
    "<is>": "(?:is|are)",
    "<has>": "(?:has|have)",
}

_FENCE_DELAY = "started its own 60 s wait for <nodes>"
_MISSING_MINUTE = r"gives <nodes> (?:60 s|another (?:(?P<low>\d+) to )?<seconds>) to return"
_AND_LOCKS = " and waits for (?:its HA lock|their HA locks) to expire"


def find_start_of_downtime(claim: Claim, stop: ev.Event) -> ev.Event | None:
    """Return the guest's stop or, if HA asked for that, the request that still calls for its next start, if any."""
    changes = claim.list_guest_events(ev.HaStateChanged)
    requests = [event for event in changes if event.body.new in ("started", "request_stop", "stopped")]
    if all(event.body.new == "started" for event in [each for each in requests if each.id < stop.id][-1:]):
        return stop
    end = next((event.id for event in claim.list_guest_events(ev.GuestStarted) if event.id > stop.id), math.inf)
    starts = (second for first, second in pairwise(requests) if first.body.new != second.body.new == "started")
    return max((event for event in starts if stop.id < event.id < end), key=lambda event: event.id, default=None)


def has_been_down(claim: Claim) -> bool:
    """Return whether a guest has been down for the stated time. A freeze just before its stop counts too."""
    stop = claim.list_guest_events(ev.GuestStopped)[-1]
    freezes = [event for event in claim.sample.list_events(ev.ProcessBlocked) if event.body.is_frozen]
    starts = filter(None, [find_start_of_downtime(claim, stop), *(each for each in freezes if each.node == stop.node)])
    outages_s = (round(claim.sample.now_ns - start.time_ns, -8) // SECOND for start in starts)
    low_s = claim.seconds if claim.low_s < 0 else claim.low_s
    return not claim.hosts and any(low_s <= outage_s <= claim.seconds for outage_s in outages_s)


def has_recovered(claim: Claim) -> bool:
    """Return whether a guest runs only on the node, and had an outage (a stop or a freeze) of the stated length."""
    sample = claim.sample
    freezes = [event for event in sample.list_events(ev.ProcessBlocked) if event.body.is_frozen]
    # A process that still waits for the disk after a freeze reports that instead of resuming.
    signs = (each for each in sample.list_events(ev.ProcessResumed, ev.ProcessBlocked) if getattr(each.body, "disk", 1))
    thaws = [event for event in signs if any(event.node == each.node for each in freezes)]
    stops = filter(None, (find_start_of_downtime(claim, stop) for stop in claim.list_guest_events(ev.GuestStopped)))
    starts, ends = [*freezes, *stops], thaws + claim.list_guest_events(ev.GuestStarted)
    outages_s = {round(end.time_ns - start.time_ns, -8) // SECOND for start in starts for end in ends}
    return claim.hosts == (claim.node.nodeid,) and claim.seconds in outages_s


def has_last_start_failed(claim: Claim) -> bool:
    last = claim.list_guest_events(ev.GuestStarted, ev.GuestStartFailed)[-1:]
    return any(isinstance(event.body, ev.GuestStartFailed) and event.node == claim.node.nodeid for event in last)


def has_migration_failed(claim: Claim) -> bool:
    if any(event.body.guest == claim.guest for event in claim.sample.list_events(ev.GuestMigrationFailed)):
        return True
    logged = f"service '{claim.guest}' - migration failed"
    return any(event.body.text.startswith(logged) for event in claim.sample.list_events(Log))


def has_announced_restart(claim: Claim) -> bool:
    path = f"nodes/{claim.node.host.info.name}/lrm_status"
    files = [node.host.processes.read_file(path) or b"" for node in claim.quorate if node.host.pmxcfs]
    return any(b'"mode":"restart"' in content for content in files) and "fence" not in claim.ha_states


def waits_for_own_lock(claim: Claim) -> bool:
    """Return whether a node's LRM can't get its lock, and any stated age is right. pmxcfs counts whole seconds."""
    low_s = claim.seconds if claim.low_s < 0 else claim.low_s
    has_age = any(count_s is not None and low_s <= count_s <= claim.seconds + 1 for count_s in claim.lock_counts_s)
    is_waiting = claim.node.get_ha_daemon(LRM) and not claim.node.holds_ha_lock and claim.is_lock_fresh
    return bool(is_waiting) and (has_age or claim.seconds < 0)


def is_config_missing(claim: Claim) -> bool:
    paths = [get_guest_config_path(claim.guest, node.host.info.name) for node in claim.sample.actual.values()]
    return not any(node.host.processes.read_file(path) for node in claim.quorate if node.host.pmxcfs for path in paths)


def is_quorum_missing(claim: Claim) -> bool:
    """Return whether every node lacks quorum, or still reports it although the nodes that it reaches aren't enough."""
    return all(False in node.quorum_verdicts or count_spare_votes(claim.sample, node) < 0 for node in claim.quorate)


def is_master_missing(claim: Claim) -> bool:
    """Return whether some quorate node has no member that it can reach, that runs pmxcfs, and that is the master."""
    masters = {node.nodeid for node in claim.quorate if node.is_ha_master and node.host.pmxcfs is not None}

    def reaches_master(node: Actual) -> bool:
        links = (*node.list_links(outgoing=True).items(), *node.list_links(outgoing=False).items())
        return bool(masters & {*node.ring.members} - {peer for peer, link in links if link.cut})

    return not all(map(reaches_master, claim.quorate))


def is_in_fence_delay(claim: Claim) -> bool:
    """Return whether a master has seen the node, or has taken over, within the fence delay and two rounds.

    The node must not have rejoined. If the sentence has a time, it must match the master's count of whole seconds.
    """
    name, is_up = claim.node.host.info.name, claim.node.host.pmxcfs is not None
    masters = [
        node.get_ha_daemon(CRM)
        for node in claim.quorate
        if node.is_ha_master and not (is_up and node.is_operational and claim.node.nodeid in node.ring.members)
    ]
    seen_s = [(crm, crm.manager.nodes._last_online_s.get(name) if crm.manager else None) for crm in masters]
    if claim.seconds >= 0:
        low_s = claim.seconds if claim.low_s < 0 else claim.low_s
        # A new master starts the fence delay in its first round.
        counts_s = (0 if time_s is None else crm.host.now_s - time_s for crm, time_s in seen_s)
        return any(0 <= low_s - 1 <= 60 - count_s <= claim.seconds for count_s in counts_s)
    return any(time_s is None or crm.host.now_s - time_s <= 80 for crm, time_s in seen_s)


def has_reelected_master(claim: Claim) -> bool:
    """Return whether the node that became the HA master last has done so before."""
    changes = claim.sample.list_events(ev.HaStateChanged)
    *earlier, latest = (event.node for event in changes if (event.body.subject, event.body.new) == ("crm", "master"))
    return latest in earlier


def has_new_master(claim: Claim) -> bool:
    """Return whether the master has taken over from another node, and wasn't the first master."""
    changes = claim.sample.list_events(ev.HaStateChanged)
    first = next(event.node for event in changes if (event.body.subject, event.body.new) == ("crm", "master"))
    return any(node.is_ha_master and node.nodeid != first for node in claim.quorate)


def is_listed_as_online(claim: Claim) -> bool:
    """Return whether a master, or the status file that a new master is about to read, lists the node as online."""
    statuses = (status for node in claim.quorate if node.is_ha_master for status in node.ha_statuses)
    return any(status.node_status.get(claim.node.host.info.name) == "online" for status in statuses)


def waits_for_lock(claim: Claim) -> bool:
    return claim.has_master and "fence" in claim.ha_states and claim.is_lock_fresh


def list_true_lock_ages_s(claim: Claim) -> list[int]:
    """Return the time since each quorate node applied a renewal of the node's HA lock. A slow disk can delay that."""
    path, quorate = f"priv/lock/ha_agent_{claim.node.host.info.name}_lock", {node.nodeid for node in claim.quorate}
    changes = (event for event in claim.sample.list_events(ChangeApplied) if event.node in quorate and event.body.entry)
    renewals_ns = {event.node: event.time_ns for event in changes if event.body.path == path}
    return [(claim.sample.now_ns - time_ns) // SECOND for time_ns in renewals_ns.values()]


def waits_for_lock_age(claim: Claim) -> bool:
    """Return whether pmxcfs counts from the lock's last renewal, which was the stated time ago, if any."""
    low_s = claim.seconds if claim.low_s < 0 else claim.low_s
    ages_s = [age_s for age_s in list_true_lock_ages_s(claim) if claim.seconds < 0 or low_s <= age_s <= claim.seconds]
    counts_s = (count_s for count_s in claim.lock_counts_s if count_s is not None)
    return waits_for_lock(claim) and any(abs(count_s - age_s) <= 1 for count_s in counts_s for age_s in ages_s)


def has_restarted_lock_timeout(claim: Claim) -> bool:
    """Return whether a quorate node has counted the stated time, unless its clock was set, and the lock is older."""
    was_set = any(node.host.processes.clock.event >= 0 for node in claim.quorate)
    is_counted = any(count_s is not None and abs(count_s - claim.seconds) <= 1 for count_s in claim.lock_counts_s)
    return (is_counted or was_set) and claim.seconds <= max(list_true_lock_ages_s(claim))


def was_clock_set_back_since_update(claim: Claim) -> bool:
    """Return whether the node's clock has a lower offset than at the LRM's last update of the watchdog."""
    offset_ns = offset_at_update_ns = 0
    for event in claim.sample.list_events(ev.ClockSet, ev.WatchdogFed):
        if event.node == claim.node.nodeid and isinstance(event.body, ev.ClockSet):
            offset_ns = event.body.ahead_ns
        elif event.node == claim.node.nodeid:
            offset_at_update_ns = offset_ns
    return offset_ns < offset_at_update_ns


def is_synchronizing(claim: Claim) -> bool:
    return claim.node.is_syncing and not claim.node.is_outside_group


def is_changing_membership(node: Actual) -> bool:
    votequorum = node.host.daemon.votequorum
    return node.ring.state is not OPERATIONAL or votequorum.ring_id != node.ring.ring_id or votequorum._syncing


def is_paused(node: Actual, *processes: str) -> bool:
    return any(node.is_blocked(process) and node.host.processes.threads[process].paused for process in processes)


def ends_pause_in_time(claim: Claim) -> bool:
    """Return whether the node's last paused thread continues after the stated time, if there is one."""
    ends_ns = [thread.paused_until_ns for thread in claim.node.host.processes.threads.values() if thread.paused]
    return claim.seconds < 0 or (max(ends_ns, default=0) - claim.sample.now_ns) // SECOND == claim.seconds


def list_silences_s(node: Actual) -> list[int]:
    """Return the time since the last update for each client of the node's watchdog-mux."""
    clients = node.host.ha._daemons[MUX].tasks[0].program.gi_frame.f_locals["self"]._clients.values()
    return [node.host.processes.wall_s - client.last_keepalive_s for client in clients]


def is_before_expiry(claim: Claim, end_ns: float) -> bool:
    """Return whether a virtual time is within 60 s of the oldest update of the node's watchdog."""
    return all(silent_s + (end_ns - claim.sample.now_ns) / SECOND < 60 for silent_s in list_silences_s(claim.node))


def ends_pause_before_expiry(claim: Claim) -> bool:
    threads = claim.node.host.processes.threads.values()
    end_ns = max(thread.paused_until_ns for thread in threads if thread.paused)
    misses_ping = is_paused(claim.node, MUX) and end_ns >= claim.node.host.ha.watchdog._pinged_ns + 10 * SECOND
    return is_before_expiry(claim, end_ns) and not misses_ping


def ends_stall_before_expiry(claim: Claim) -> bool:
    device = claim.node.host.disk.device
    is_stalled = claim.node.is_disk_hung and not device.stuck
    return is_update_late(claim) and is_stalled and is_before_expiry(claim, device.stalled_until_ns)


def ends_restart_before_expiry(claim: Claim) -> bool:
    """Return whether corosync or pmxcfs is stopped, and each stopped one is scheduled to start in time."""
    host = claim.node.host
    starts = (call for call in claim.sample.world.scheduler.iter_pending() if call.action == host.start_service)
    in_time = {call.args[0] for call in starts if is_before_expiry(claim, call.time_ns)}
    stopped = {process for process in ("corosync", "pmxcfs") if not host.processes.is_alive(process)}
    return is_update_late(claim) and bool(stopped) and stopped <= in_time


def ends_fault_too_late(claim: Claim, lead_ms: int = 0) -> bool:
    """Return whether a pause, a stall, or a restart is scheduled to end later than `lead_ms` before the expiry."""
    host = claim.node.host
    ends_ns = [
        call.time_ns for call in claim.sample.world.scheduler.iter_pending() if call.action == host.start_service
    ]
    ends_ns += [thread.paused_until_ns for thread in host.processes.threads.values() if thread.paused]
    return not is_before_expiry(claim, max([host.disk.device.stalled_until_ns, *ends_ns]) + lead_ms * MS)


def ends_stall_in_time(claim: Claim) -> bool:
    """Return whether the disk responds again after the stated time, if there is one, and not a second earlier."""
    device, end_ns = claim.node.host.disk.device, claim.sample.now_ns + claim.seconds * SECOND
    return claim.seconds < 0 or (device.is_unresponsive(end_ns - 1) and not device.is_unresponsive(end_ns + SECOND))


def starts_in_time(claim: Claim, process: str) -> bool:
    """Return whether a service is stopped, and a restart will start it after the stated time."""
    sample, nodeid = claim.sample, claim.node.nodeid
    exits = sample.list_events(ev.ProcessKilled, DaemonExited if process == "corosync" else PmxcfsExited)
    exits_ns = [
        each.time_ns for each in exits if (each.node, getattr(each.body, "process", process)) == (nodeid, process)
    ]
    restarts = (each.intervention for each in sample.world.applied if isinstance(each.intervention, RestartService))
    return not claim.node.host.processes.is_alive(process) and any(
        (max(restart.at, *exits_ns) + restart.downtime - sample.now_ns) // SECOND == claim.seconds
        for restart in restarts
        if (restart.node, restart.process) == (nodeid, process)
    )


def has_blocked_daemon(node: Actual) -> bool:
    return node.is_blocked("pmxcfs") or node.is_blocked("corosync")


def is_update_late(claim: Claim) -> bool:
    return "counting" in claim.node.watchdog_states or is_not_updated(claim.node)


def has_clock_jumped(claim: Claim) -> bool:
    """Return whether the clock was set forward after an update of the watchdog that is still the daemon's last one."""
    clock, daemons = claim.node.host.processes.clock, claim.node.host.ha._daemons.values()
    return clock.step_ns > 0 and any(each.is_watched and each.fed_at_ns <= clock._set_ns for each in daemons)


def was_clock_set_back(claim: Claim) -> bool:
    clock = claim.node.host.processes.clock
    return clock.step_ns < 0 or clock.ahead_ns < 0


def has_stopped_renewing(claim: Claim) -> bool:
    """Return whether the LRM has missed two rounds since its last update, which was the stated time ago, if any."""
    age_s = (claim.sample.now_ns - claim.node.host.ha._daemons[LRM].fed_at_ns) // SECOND
    return age_s >= 20 and claim.seconds in (-1, age_s)


def find_last_corosync_start(claim: Claim) -> ev.Event:
    starts = claim.sample.list_events(ev.ProcessStarted)
    return [event for event in starts if (event.node, event.body.process) == (claim.node.nodeid, "corosync")][-1]


def is_booting(claim: Claim) -> bool:
    """Return whether the node was powered on a moment ago, and its LRM hasn't reported a state since then."""
    events = claim.sample.list_events(ev.NodeBooted, ev.LrmStateChanged)
    latest = [event for event in events if event.node == claim.node.nodeid][-1]
    is_recent = claim.sample.now_ns - latest.time_ns <= 15 * SECOND
    return claim.node.is_powered and isinstance(latest.body, ev.NodeBooted) and is_recent


def get_last_expiry(claim: Claim) -> ev.Event:
    return [event for event in claim.sample.list_events(ev.WatchdogExpired) if event.node == claim.node.nodeid][-1]


def did_clock_cause_expiry(claim: Claim) -> bool:
    clock, expiry = claim.node.host.processes.clock, get_last_expiry(claim)
    return clock.step_ns > 0 and 0 <= expiry.time_ns - clock._set_ns < expiry.body.silent_s * SECOND


def is_needed_for_quorum(claim: Claim) -> bool:
    """Return whether the other nodes keep their members for now, but need the votes of those that the warning names."""
    sample = claim.sample
    warnings = (each for each in sample.statements if isinstance(each, watchdog.FencingPredicted))
    fenced = next(each.nodes for each in warnings if claim.node.nodeid in each.nodes)
    others = [node for node in sample.actual.values() if node.ring is not None and node.nodeid not in fenced]

    def count_remaining_votes(node: Actual) -> int:
        device = node.host.qdevice
        # A blocked node doesn't notice that the QNetd host has closed its connection.
        is_connected = device is not None and node.nodeid in device._server._connections and can_reach(node, 0)
        has_device = is_connected and device._server.powered and bool(device._vote)
        return count_votes(sample, [peer for peer in others if can_reach(node, peer.nodeid)]) + has_device

    members = [sample.actual[member] for node in others for member in node.ring.members]
    if any(member.ring is None or member.measure_block_ns("corosync") > SECOND for member in members):
        return False
    return all(count_remaining_votes(node) < node.host.daemon.votequorum.quorum for node in others)


def is_lrm_idle_but_armed(claim: Claim) -> bool:
    lrm = claim.node.host.ha._daemons.get(LRM)
    has_guests = any("ignored" not in claim._replace(guest=guest).ha_states for guest in claim.node.guests)
    return lrm is not None and lrm.is_watched and not has_guests


def is_general(_: Claim) -> bool:
    """Accept advice, a general rule, or a forecast. `checks.forecasts` compares the forecasts with what follows."""
    return True


_NO_RENEWAL = r"(?P<no_renewal>, so (?:\w can't renew its HA lock|they can't renew their HA locks))?"
_DAEMONS = f"(?P<daemons>(?:(?: and )?(?:{LRM}|{CRM}|{MUX}))+)"
_NO_LRM = "(?:, so HA can't start or stop guests there)?"
_REST = "(?: for another <seconds>)?"

SENTENCES: dict[str, Callable[[Claim], Any]] = {
    # Watchdogs
    r"The watchdog will fence <nodes> in (?:(?:about )?[\d to]+|less than 1) s unless .*": lambda claim: (
        is_update_late(claim)
        or ("expired" in claim.node.watchdog_states and claim.sample.is_shutting_down(claim.node.nodeid))
    ),
    r"The watchdog will fence <nodes> in (?:[\d to]+|less than 1) s if the pauses? lasts? as scheduled": (
        is_update_late
    ),
    r"The watchdog will reset <nodes> in (?:[\d to]+|less than 1) s": lambda claim: (
        "expired" in claim.node.watchdog_states or claim.node.must_be_fenced
    ),
    "After its clock jump, <nodes> will be fenced unless HA updates the watchdog now": has_clock_jumped,
    "Nothing can prevent the reset now|Watchdogs expire after 60 s and reset the node about 10 s later": is_general,
    "The watchdogs? on <nodes> no longer accepts? updates": lambda claim: "expired" in claim.node.watchdog_states,
    f"<nodes> is frozen{_REST}, so the reset can't happen before the pause ends": lambda claim: (
        claim.node.is_frozen and ends_pause_in_time(claim)
    ),
    "The clock change delays the reset of <nodes>": was_clock_set_back_since_update,
    "That is too long for the watchdog on <nodes>": ends_fault_too_late,
    "That might be too long for <nodes>|HA needs time to resume after the restart": lambda claim: ends_fault_too_late(
        claim, 11_000 + sum(claim.sample.state.get_timeout_ms(claim.node.nodeid, key) for key in ("token", "consensus"))
    ),
    "The pause on <nodes> ends in <seconds>": ends_pause_in_time,
    "If <nodes> <is> frozen for about 10 s in total, nothing can prevent the reset": lambda claim: (
        is_paused(claim.node, MUX) and claim.sample.now_ns <= claim.node.host.processes._frozen_until_ns
    ),
    "The disks? on <nodes> hangs?" + _REST + _NO_RENEWAL: lambda claim: (
        claim.node.is_disk_hung and has_blocked_daemon(claim.node) and ends_stall_in_time(claim)
    ),
    "The disks? on <nodes> <is> too slow" + _NO_RENEWAL: lambda claim: (
        has_blocked_daemon(claim.node) and True in claim.node.quorum_verdicts
    ),
    "The cluster will lose quorum if .* (?:is|are) fenced": is_needed_for_quorum,
    "pmxcfs is waiting for the disk": lambda claim: claim.node.find_disk_user("pmxcfs") == "pmxcfs",
    "corosync is waiting for the disk": lambda claim: claim.node.find_disk_user("corosync") == "corosync",
    **{
        f"{name} on <nodes> is paused{_REST}{_NO_RENEWAL}": lambda claim, name=name: (
            is_paused(claim.node, *([name] if name in _SERVICES else _SERVICES)) and ends_pause_in_time(claim)
        )
        for name in (*_SERVICES, "At least one service")
    },
    f"{_DAEMONS} on <nodes> (?:was|were) killed{_NO_LRM}": lambda claim: all(map(claim.node.was_killed, claim.daemons)),
    f"{_DAEMONS} on <nodes> <is> stopped{_NO_LRM}": lambda claim: claim.node.host.ha._daemons.keys().isdisjoint(
        claim.daemons
    ),
    f"{_DAEMONS} on <nodes> <is> stopping": lambda claim: (
        claim.node.host.ha._daemons.keys() >= {*claim.daemons}
        and any(isinstance(each.intervention, RestartService) for each in claim.sample.world.applied)
    ),
    "HA can't recover or move guests until it has a working master": lambda claim: all(
        is_paused(node, CRM) for node in claim.quorate if node.is_ha_master
    ),
    f"{_DAEMONS} on <nodes> <is> paused{_NO_LRM}": lambda claim: all(
        is_paused(claim.node, daemon) for daemon in claim.daemons
    ),
    f"The CRM on <nodes> is paused{_REST}, so it has stopped updating the watchdog": lambda claim: (
        is_paused(claim.node, CRM) and claim.node.host.ha._daemons[CRM].is_watched and ends_pause_in_time(claim)
    ),
    f"watchdog-mux on <nodes> is paused{_REST}, so no updates reach the watchdog": lambda claim: (
        is_paused(claim.node, MUX) and ends_pause_in_time(claim)
    ),
    "corosync on <nodes> has just started and has no quorum yet" + _NO_RENEWAL: lambda claim: (
        False in claim.node.quorum_verdicts
        and claim.sample.now_ns - find_last_corosync_start(claim).time_ns <= 10 * SECOND
    ),
    "<nodes> <has> no quorum" + _NO_RENEWAL: lambda claim: claim.node.ring and False in claim.node.quorum_verdicts,
    **{
        f"{name} on <nodes> is stopped{_REST}{_NO_RENEWAL}": lambda claim, name=name: starts_in_time(claim, name)
        for name in ("corosync", "pmxcfs")
    },
    "corosync isn't running on <nodes>" + _NO_RENEWAL: lambda claim: claim.node.ring is None,
    "The disk on <nodes> is full and pmxcfs isn't working" + _NO_RENEWAL: lambda claim: (
        "full" in claim.node.disk_faults and claim.node.pmxcfs_mode in ("", "ERROR")
    ),
    "The disk on <nodes> has I/O errors and pmxcfs isn't working" + _NO_RENEWAL: lambda claim: (
        "io_error" in claim.node.disk_faults and claim.node.pmxcfs_mode in ("", "ERROR")
    ),
    "pmxcfs isn't working on <nodes>" + _NO_RENEWAL: lambda claim: claim.node.pmxcfs_mode in ("", "ERROR"),
    "/etc/pve on <nodes> accepts no changes until all members have synchronized it" + _NO_RENEWAL: is_synchronizing,
    "pmxcfs on <nodes> isn't connected to the cluster" + _NO_RENEWAL: lambda claim: (
        claim.node.is_outside_group or (claim.node.is_syncing and claim.node.is_blocked("pmxcfs"))
    ),
    "The membership change on <nodes> isn't complete" + _NO_RENEWAL: lambda claim: is_changing_membership(claim.node),
    "<nodes> <has> quorum, but HA there updates the watchdog only after its next lock renewal": lambda claim: (
        True in claim.node.quorum_verdicts and is_update_late(claim)
    ),
    "The HA master has decided to fence <nodes>, so the LRMs? there no longer renews? \\w+ HA locks?": lambda claim: (
        claim.node.must_be_fenced
    ),
    "HA on <nodes> has stopped updating the watchdog": is_update_late,
    "The clocks? on <nodes> jumped ahead, so the last update of the watchdog can seem overdue": has_clock_jumped,
    "The clock on <nodes> jumped ahead, so the last update seemed to be more than 60 s old": did_clock_cause_expiry,
    "An HA daemon on <nodes> exited without disarming the watchdog": lambda claim: (
        not get_last_expiry(claim).body.silent_s
    ),
    "The watchdog wasn't disarmed first": lambda claim: any(
        node.host.ha.watchdog._certain_reset_ns >= 0 for node in claim.sample.actual.values()
    ),
    "<nodes> no longer has HA-managed guests, but its LRM disarms the watchdog only after 10 idle minutes": (
        is_lrm_idle_but_armed
    ),
    "<nodes> (?:isn't renewing|aren't renewing|can't renew) (?:its HA lock|their HA locks) and might be fenced "
    "if that continues": (lambda claim: is_not_updated(claim.node)),
    "The watchdogs? on <nodes> <is> broken, and the guests there are running without an HA lock": lambda claim: (
        "broken" in claim.node.watchdog_states
        and claim.node.guests
        and (not claim.node.holds_ha_lock or claim.node.is_lock_taken_away)
    ),
    "The clocks? on <nodes> (?:was|were) set back, which can delay HA and the watchdog there": was_clock_set_back,
    "The clocks? on <nodes> (?:was|were) set back, which can stop HA in the whole cluster, because [A-Z] is the HA "
    "master": lambda claim: (
        was_clock_set_back(claim)
        and any(node.is_ha_master and was_clock_set_back(claim._replace(node=node)) for node in claim.quorate)
    ),
    "The LRM on <nodes> hasn't renewed its HA lock for <seconds>": has_stopped_renewing,
    "The LRMs on <nodes> have stopped renewing their HA locks": has_stopped_renewing,
    "<nodes> won't be fenced, because (?:its watchdog isn't|their watchdogs aren't) armed": lambda claim: (
        "idle" in claim.node.watchdog_states
    ),
    "The watchdog on <nodes> is counting down, but the pause ends before the deadline": ends_pause_before_expiry,
    "The watchdogs on <nodes> are counting down, but the nodes will resume in time": ends_pause_before_expiry,
    "The watchdog on <nodes> is counting down, but the stall ends before the deadline": ends_stall_before_expiry,
    "The watchdog on <nodes> is counting down, but the restart ends before the deadline": ends_restart_before_expiry,
    # `check_forecasts_come_true` checks that these nodes are spared.
    "The watchdogs? on <nodes> <is> counting down, but HA will probably resume in time": is_update_late,
    "The watchdogs? on <nodes> <is> counting down, but the network fault ends before the deadline": is_update_late,
    "It might already be too late": lambda claim: (
        not is_before_expiry(claim, claim.sample.now_ns + 11 * SECOND)
        or claim.node.must_be_fenced
        or not is_listed_as_online(claim)
    ),
    "The watchdogs? on <nodes> <is> broken": lambda claim: "broken" in claim.node.watchdog_states,
    "The watchdog fenced <nodes> by resetting (?:it|them)": lambda claim: (
        claim.node.ring is None and any(e.node == claim.node.nodeid for e in claim.sample.list_events(ev.NodeFenced))
    ),
    "HA is still being disarmed": lambda claim: claim.sample.is_ha_in_state("disarming"),
    "HA is disarmed, but the watchdogs? on <nodes> <is> still armed": lambda claim: (
        claim.sample.is_ha_in_state("disarmed") and claim.node.watchdog_states & _WATCHDOG_IN_USE
    ),
    "HA is disarmed, but <nodes> (?:was|were) fenced by (?:a )?watchdogs? that (?:was|were) still armed": (
        lambda claim: (
            claim.sample.is_ha_in_state("disarmed")
            and any(event.node == claim.node.nodeid for event in claim.sample.list_events(ev.NodeFenced))
        )
    ),
    "HA is disarmed, so it doesn't fence nodes or recover guests": lambda claim: (
        claim.sample.is_ha_in_state("disarmed")
        and not any(node.watchdog_states & _WATCHDOG_IN_USE for node in claim.sample.actual.values() if node.is_powered)
    ),
    # Guests that run
    "<guests> (?:runs|has instances) on <nodes> at the same time": lambda claim: (
        claim.node.nodeid in claim.hosts and len(claim.hosts) > 1
    ),
    "<guests> (?:run|have instances) on more than one node at the same time": lambda claim: len(claim.hosts) > 1,
    "<nodes> <is> frozen": lambda claim: claim.sample.now_ns <= claim.node.host.processes._frozen_until_ns,
    "If all instances continue, they corrupt their shared disk": is_general,
    "(?:Both instances|The instances of each guest) write to the same disk, which corrupts it": lambda claim: (
        not any(claim.sample.actual[nodeid].is_frozen for nodeid in claim.hosts)
    ),
    "<guests> is running on <nodes> after <seconds> of downtime": has_recovered,
    r"<guests> <is> running on .* after (?:[\d to]+ s|.* min .*) of downtime": lambda claim: len(claim.hosts) == 1,
    "<guests> <is> running, but in the HA state “error”": lambda claim: claim.hosts and "error" in claim.ha_states,
    "HA doesn't restart or move a guest in that state": is_general,
    "HA has requested the relocation of <guests>": lambda claim: "relocate" in claim.ha_states,
    "HA has requested the migration of <guests>": lambda claim: "migrate" in claim.ha_states,
    "<nodes> <is> in HA maintenance mode": lambda claim: is_in_maintenance(claim.sample, claim.node),
    "The migration of <guests> failed": has_migration_failed,
    "HA tried to migrate <guests>, but that failed": lambda claim: (
        claim.sample.world.has_ha and has_migration_failed(claim)
    ),
    "The migration of <guests> to <nodes> is in progress": lambda claim: (
        claim.sample.find_manual_migrations().get(claim.guest) == claim.node.nodeid
    ),
    # Guests that are down
    "<guests> <is> down": lambda claim: not claim.hosts,
    "<guests> (?:has|have) been down for <seconds>": has_been_down,
    r"<guests> have been down for (?P<low>\d+) to <seconds>": has_been_down,
    "Its last start failed on <nodes>": has_last_start_failed,
    r"HA will try to start <guests> within \d+ s unless the membership changes": is_general,
    "HA isn't managing <guests>, so (?:no other node starts|start) (?:it|them).*": lambda claim: (
        "ignored" in claim.ha_states
    ),
    "HA isn't managing it|No other node starts the guest|Start the guest manually(?: when . has quorum)?": (
        lambda claim: "ignored" in claim.ha_states
    ),
    "Repair the guest, and then start it manually": lambda claim: (
        "ignored" in claim.ha_states
        and {(claim.guest, 0), (claim.guest, claim.node.nodeid)} & claim.sample.world.guests.broken
    ),
    "Start <nodes>, or move the configuration to a quorate node that can access the disks": lambda claim: (
        not claim.node.is_powered
    ),
    "The configuration of <guests> was moved to <nodes>, but HA still expects the guest on .*": lambda claim: any(
        node.host.processes.read_file(get_guest_config_path(claim.guest, claim.node.host.info.name))
        for node in claim.quorate
    ),
    "The configuration of <guests> is missing from /etc/pve": is_config_missing,
    r"HA has given up on <guests> \(state “error”\)": lambda claim: "error" in claim.ha_states,
    "To retry, set the state to disabled and then started": is_general,
    "HA needs quorum to start guests, but too few votes are reachable": is_quorum_missing,
    "HA can't start guests without quorum": is_quorum_missing,
    r"HA has also frozen <guests> \(state “freeze”\)": lambda claim: "freeze" in claim.ha_states,
    r"HA won't restart <guests> until HA is active on <nodes> again \(state “freeze”\)": lambda claim: (
        "freeze" in claim.ha_states
    ),
    r"HA won't restart <guests> until HA is armed and active on <nodes> again \(state “freeze”\)": lambda claim: (
        "freeze" in claim.ha_states and claim.sample.is_ha_in_state("disarmed")
    ),
    "HA is moving <guests> to another node": lambda claim: claim.ha_states & {"migrate", "relocate"},
    "HA has moved <guests> to <nodes>, and the start is still pending": lambda claim: any(
        service.target == claim.node.host.info.name
        for node in claim.sample.actual.values()
        for status in node.ha_statuses
        if (service := status.service_status.get(claim.guest))
    ),
    "HA doesn't start or migrate <guests> while <nodes> is shutting down": lambda claim: claim.sample.is_shutting_down(
        claim.node.nodeid
    ),
    "HA needs /etc/pve on <nodes>, but the disk there hangs": lambda claim: claim.node.is_disk_hung,
    "HA needs /etc/pve on <nodes>, but the disk there is full": lambda claim: "full" in claim.node.disk_faults,
    "HA needs /etc/pve on <nodes>, but the disk there has I/O errors": lambda claim: (
        "io_error" in claim.node.disk_faults
    ),
    "HA needs /etc/pve on <nodes>, but pmxcfs there can't process changes": lambda claim: (
        cannot_write(claim.node) or claim.node.is_syncing or has_blocked_daemon(claim.node)
    ),
    "corosync on <nodes> has just started, and pmxcfs isn't ready yet": lambda claim: (
        claim.node.host.pmxcfs is not None
        and cannot_write(claim.node)
        and claim.sample.now_ns - find_last_corosync_start(claim).time_ns <= 10 * SECOND
    ),
    "HA can't write to /etc/pve on <nodes> until pmxcfs has synchronized it": is_synchronizing,
    "HA on <nodes> might not act until the clock there has caught up": was_clock_set_back,
    "The LRM on <nodes> isn't responding": lambda claim: claim.node.is_blocked(LRM),
    "The LRM on <nodes> isn't running": lambda claim: claim.node.get_ha_daemon(LRM) is None,
    "The LRM on <nodes> needs its HA lock to start <guests>": lambda claim: (
        claim.node.get_ha_daemon(LRM) and (not claim.node.holds_ha_lock or claim.node.is_lock_taken_away)
    ),
    "HA is waiting for the LRM on <nodes> to start <guests>": lambda claim: (
        claim.node.holds_ha_lock and not claim.node.is_blocked(LRM) and not has_last_start_failed(claim)
    ),
    "HA won't move <guests>, because <nodes> reported that it was restarting": has_announced_restart,
    "<nodes> is still starting its services, and then has to wait for its old HA lock to expire": lambda claim: (
        is_booting(claim) and claim.is_lock_fresh and not claim.node.holds_ha_lock
    ),
    "HA tries to start <guests> only a limited number of times": has_last_start_failed,
    "(?:To start <guests>, )?<nodes> must wait until (?:its|their) HA locks? expires?"
    r"(?: \((?:(?P<low>\d+) to )?<seconds> of 120 s elapsed\))?": waits_for_own_lock,
    "The disk fault on <nodes> might still prevent the start": lambda claim: (
        not {"full", "io_error"}.isdisjoint(claim.node.disk_faults)
    ),
    "(?:To start <guests>, )?HA needs a master, but the manager lock hasn't expired yet": (
        lambda claim: is_master_missing(claim) and claim.is_manager_lock_fresh
    ),
    "(?:To start <guests>, )?HA is waiting for a node to take over as master": is_master_missing,
    "(?:To start <guests>, )?HA is waiting for a new master, or for <nodes> to boot and regain \\w+ HA locks?": (
        lambda claim: is_master_missing(claim) and claim.node.ring is None and "started" in claim.ha_states
    ),
    "The HA master on <nodes> isn't responding": lambda claim: claim.node.is_ha_master and claim.node.is_blocked(CRM),
    f"HA {_MISSING_MINUTE}": is_in_fence_delay,
    f"HA {_MISSING_MINUTE}{_AND_LOCKS}": lambda claim: is_in_fence_delay(claim) and claim.is_lock_fresh,
    "HA gives <nodes> up to a minute to return": is_in_fence_delay,
    f"HA gives <nodes> up to a minute to return{_AND_LOCKS}": (
        lambda claim: is_in_fence_delay(claim) and claim.is_lock_fresh
    ),
    "The HA master took over again, which restarted its 60 s wait for <nodes>": (
        lambda claim: is_in_fence_delay(claim) and has_reelected_master(claim)
    ),
    f"The new HA master {_FENCE_DELAY}": lambda claim: is_in_fence_delay(claim) and has_new_master(claim),
    f"The new HA master {_FENCE_DELAY}{_AND_LOCKS}": (
        lambda claim: is_in_fence_delay(claim) and has_new_master(claim) and claim.is_lock_fresh
    ),
    "The HA master hasn't marked <nodes> as missing yet": is_listed_as_online,
    r"The HA master waits until <locks> <is> more than 2 minutes old(?: \(now (?:(?P<low>\d+) to )?<seconds>\))?": (
        waits_for_lock_age
    ),
    "(?:HA|The HA master) waits for <locks>(?: to expire)?": waits_for_lock,
    "The 2-minute timeout restarted <seconds> ago, and can restart if a node joins": has_restarted_lock_timeout,
    "pmxcfs restarts the timeouts of all locks when it starts or copies changes that it missed": is_general,
    "The HA master must acquire <locks> to move <guests>": lambda claim: (
        claim.has_master and "fence" in claim.ha_states
    ),
}
"""For the pattern of each sentence, a function that says whether it is true of each of its nodes and guests."""

_PATTERNS = {
    re.compile(re.sub(r"(?<!P)<\w+>", lambda match: _PLACEHOLDERS[match[0]], pattern)): is_true
    for pattern, is_true in SENTENCES.items()
}

STATEMENT_TYPES = tuple(
    kind for kind in Statement.__subclasses__() if kind.__module__ in (guests.__name__, watchdog.__name__)
)
"""The statements whose sentences are checked here."""


def _read_nodeids(text: str) -> list[int]:
    ranges = re.findall(r"\b([A-Z])(?:–([A-Z]))?\b", text)
    return [code - 64 for first, last in ranges for code in range(ord(first), ord(last or first) + 1)]


def is_sentence_true(sentence: str, statement: Statement, sample: Sample) -> bool | None:
    """Return whether a sentence without its period is true, or None if it has no check.

    If the sentence doesn't name its nodes or guests, those of the statement apply.
    """
    for pattern, is_true in _PATTERNS.items():
        if match := pattern.fullmatch(sentence):
            words = {key: text or "" for key, text in match.groupdict().items()}
            nodeids = (
                _read_nodeids(words.get("nodes", "")) or getattr(statement, "nodes", ())[:1] or [*sample.actual][:1]
            )
            named = [f"{kind.lower()}:{vmid}" for kind, vmid in re.findall(r"(VM|CT) (\d+)", words.get("guests", ""))]
            listed = [guest if isinstance(guest, str) else guest[0] for guest in getattr(statement, "guests", ("",))]
            seconds, low_s = (int(words.get(key) or -1) for key in ("seconds", "low"))
            claims = (
                Claim(sample, sample.actual[node], guest, seconds, low_s, (*words.get("daemons", "").split(" and "),))
                for node in nodeids
                for guest in named or listed
            )
            uses_lock = (
                all(sample.actual[node].get_ha_daemon(LRM) for node in nodeids) if words.get("no_renewal") else True
            )
            return uses_lock and all(map(is_true, claims))
    return None


def check_ha_sentences_are_true(sample: Sample) -> Iterator[str]:
    for statement in (each for each in sample.statements if isinstance(each, STATEMENT_TYPES)):
        text = statement.render(sample.state)
        text = re.sub(r"(?<= s), and (\w+ \d+) for ", r". \1 has been down for ", text)
        text = re.sub(r"( on (\w) [^.]*), which might be too long", r"\1. That might be too long for \2", text)
        text = re.sub(
            r"^(?:To start|For) [^.]*?\d[^.]*?, (?=the |HA waits|HA gives|HA needs /etc)(.)",
            lambda match: match[1].upper(),
            text,
        )
        text = text.replace(", and HA isn't managing", ". HA isn't managing")
        for sentence in text.removesuffix(".").split(". "):
            if not (is_true := is_sentence_true(sentence, statement, sample)):
                yield f"“{sentence}” {'has no check' if is_true is None else 'is false'}"


_TIME_TO_ACT = r"unless [^.]* (?:immediately|within (?:(?P<low>\d+) to )?(?P<high>\d+) s)"


def check_time_to_act(sample: Sample) -> Iterator[str]:
    """Compare the time that the headline and the forecast's card leave for a condition with the watchdog's timeout."""
    claims = [
        (match, _read_nodeids(match["nodes"]))
        for statement in sample.statements
        if (match := re.search(rf"will fence {_NODES} in [^.]* {_TIME_TO_ACT}", statement.render(sample.state)))
    ]
    if (step := sample.history.find_deadline(sample.now_ns)) and (match := re.search(_TIME_TO_ACT, step.detail)):
        claims.append((match, step.nodes))
    for match, nodeids in claims:
        high_s = int(match["high"] or 0)
        low_s = int(match["low"] or high_s)
        for host in (sample.actual[nodeid].host for nodeid in nodeids):
            # Only an update within 60 s of the previous one is certain to count. The sentence rounds down.
            wall_ns, updates_ns = host.processes.clock.read_ns(sample.now_ns), host.ha.watchdog._updates_ns.values()
            left_s = [max(0, 60 * SECOND + update_ns - wall_ns) // SECOND for update_ns in updates_ns]
            if host.processes.is_frozen:  # The device times out after 10 s. The sentence leaves a margin of 1 s.
                left_s = [min([max(0, host.ha.watchdog._pinged_ns + 9 * SECOND - sample.now_ns) // SECOND, *left_s])]
            if not any(low_s <= each <= high_s for each in left_s):
                yield f"“{match[0]}” is false: the watchdog clients on {host.info.name} have {left_s} s left"
