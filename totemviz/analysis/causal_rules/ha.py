"""The rules that find the causes of events about HA: expired locks, and the states of nodes and guests."""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import islice
from posixpath import basename

from totemviz.analysis.causal_index import AVAILABILITY_KEY, AVAILABILITY_STATES, FENCED_NODE_KEY
from totemviz.analysis.causal_rules.cause import Cause
from totemviz.analysis.causal_rules.membership import DAEMONS, EXIT_EVENTS
from totemviz.analysis.causal_rules.watchdog import HA_DELAY_NS, LRM_OVERDUE_NS, WatchdogRules
from totemviz.corosync import effects as corosync
from totemviz.ha.daemon_base import ROUND_S
from totemviz.ha.file_formats import CRM_COMMANDS_PATH
from totemviz.ha.node_status import FENCE_DELAY_S
from totemviz.ha.watchdog_mux import RESET_AFTER_UPDATE_S
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.vmlist import parse_guest_path
from totemviz.state.guest_recovery import MAX_LOCK_EXPIRY_NS
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.units import SECOND

_GUEST_FAILURES = (ev.GuestStopped, ev.GuestStartFailed, ev.GuestNotFound)

_NODE_COMMAND = ("ha_manager", "")
"""The index key of the `ha-manager` commands that name no guest, such as those for maintenance mode."""

_HA_REQUEST_STATES = ("request_start", "request_start_balance", "request_stop", "migrate", "relocate")
"""The HA states of a guest in which the master waits for a node to carry out its request."""

_SUSPENDED_STATES = ("freeze", "ignored")
"""The HA states of the guests while HA is disarmed."""

_MASTER_LOCK = "priv/lock/ha_manager_lock"
_MASTER_KEY = ("", "master")
"""The index key of the events in which a simulated CRM becomes the HA master."""


class HaRules(WatchdogRules):
    """The rules for the events of the HA master, expired locks, and guests."""

    def _why_lock_expired(self, event: Event, body: pmxcfs.LockExpired) -> Cause | None:
        """Attribute an expired HA lock to whatever stopped its renewals.

        Another node's request for the lock is only the trigger. In a log, the diagnosis has already found the cause.
        """
        if self._is_simulated and body.path == _MASTER_LOCK:
            return Cause(self._find_failure_of_master(event, body), "the lock is no longer renewed")
        if not (self._is_simulated and (nodeid := self._get_lock_owner(body))) or (
            event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.ClockSet)
        ):
            return None
        if (reset := self._find_reset_of_owner(event)) >= 0:  # Failures after the reboot don't matter.
            renewed_ns = event.time_ns - body.age_s * SECOND
            return Cause(self._find_end_of_renewals(self.timeline[reset], renewed_ns), "the lock is no longer renewed")
        killed = self._find_previous(EXIT_EVENTS, ("corosync", nodeid), event)
        renewed_id = self.timeline.position_at(event.time_ns - body.age_s * SECOND)
        kills = self._event_ids.get((ev.ProcessKilled, ("corosync", nodeid)), ())
        killed = next((kill for kill in kills if renewed_id < kill < killed), killed)  # Only the first failure matters.
        if killed >= 0 and (obstacle := self._find_lasting_obstacle(self.timeline[killed])) >= 0:
            killed = obstacle
        killed = self._resolve_to_reset(killed)
        silent = self._find_previous((ev.NodeFenced, ev.LrmStateChanged), nodeid, event)
        blocked = self._find_ongoing_block("pmxcfs", nodeid, event)
        return Cause(max(killed, silent, blocked), "the lock is no longer renewed")

    def _why_process_started(self, event: Event, body: ev.ProcessStarted) -> Cause | None:
        """Attribute the start of an HA daemon to the request to restart it, instead of the last thing that it did."""
        if event.cause < 0 or not isinstance(self.timeline[event.cause].body, ev.WriteFinished | ev.HaStateChanged):
            return None
        key = "restart_service", event.node, body.process
        return Cause(self._find_previous(ev.Intervened, key, self.timeline[event.cause]))

    def _get_lock_owner(self, body: pmxcfs.LockExpired) -> int:
        """Return the ID of the node whose HA agent lock has expired, or 0 for any other lock."""
        return self._node_ids.get(body.agent_host, 0)

    def _find_reset_of_owner(self, event: Event) -> int:
        """Return the ID of the owner's reset since an expired, simulated HA agent lock was last renewed, or -1."""
        if not isinstance(event.body, pmxcfs.LockExpired) or not self._is_simulated:
            return -1
        return self._find_latest(ev.NodeFenced, [self._get_lock_owner(event.body)], event, event.body.age_s * SECOND)

    def _find_end_of_renewals(self, reset: Event, renewed_ns: int) -> int:
        """Return the ID of the event that stopped the renewals of a lock, which can be the reset of its node."""
        warned = self._find_latest(ev.WatchdogWarned, [reset.node], reset, reset.time_ns - renewed_ns)
        warning = self.timeline[warned]
        # If the watchdog updates and the lock renewals stopped together, the same fault stopped both.
        if warned >= 0 and renewed_ns < warning.time_ns - warning.body.silent_s * SECOND + LRM_OVERDUE_NS:
            cause = self._why_watchdog_warned(warning, warning.body)
            return cause.event_id if cause is not None else warning.cause
        keys = [(process, reset.node) for process in ("pve-ha-lrm", *DAEMONS)]
        ended = self._find_latest(EXIT_EVENTS, keys, reset, reset.time_ns - renewed_ns)
        return next(cause for cause in (self._find_lasting_obstacle(reset), ended, reset.id) if cause >= 0)

    def _find_lasting_obstacle(self, failure: Event) -> int:
        """Return the ID of a lock loss or a stuck daemon that had stopped a node's renewals before it failed, or -1."""
        node = failure.node
        lost = self._find_previous(ev.LrmStateChanged, node, failure)
        if lost > self._find_previous(ev.LrmStateChanged, ("active", node), failure):
            return lost
        # A power loss or a reset kills the daemons one after the other.
        before = self.timeline[max(0, self.timeline.position_at(failure.time_ns - 1))]
        blocks = (self._find_ongoing_block(daemon, node, before) for daemon in DAEMONS)
        first = min((each for each in (*blocks, self._find_pmxcfs_failure(node, before)) if each >= 0), default=-1)
        return first if first >= 0 and failure.time_ns - self.timeline[first].time_ns > ROUND_S * SECOND else -1

    def _why_ha_state_changed(self, event: Event, body: ev.HaStateChanged) -> Cause | None:
        """Find why the HA master changed the state of a node or guest."""
        if body.subject == "node" and body.old == "fence":
            expired = self._find_previous(pmxcfs.LockExpired, f"priv/lock/ha_agent_{body.name}_lock", event)
            shutdown = self._find_previous(ev.Intervened, ("shutdown", self._node_ids.get(body.name)), event)
            if shutdown > expired:
                return Cause(shutdown, "the node has released its HA lock")
            if expired < 0 and self._is_simulated:  # The node failed before it had a lock.
                return Cause(self._find_membership(event, lambda change: self._node_ids.get(body.name) in change.left))
            return Cause(expired, "so it can be taken")
        if body.subject == "node" and body.new in ("unknown", "fence") and self._is_simulated:
            return self._find_reason_to_fence(event, self._node_ids.get(body.name, ev.UNKNOWN))
        if body.subject == "node" and body.new in AVAILABILITY_STATES and self._is_simulated:
            return self._find_change_of_availability(event, body)
        if (body.subject, body.new) == ("crm", "master"):
            end = self._find_end_of_master(event) if self._is_simulated else self._find_removal_of_master(event)
            return Cause(end, "the manager lock can be taken")
        if body.new == "lost_manager_lock" and self._is_simulated:
            expired = self._find_latest(pmxcfs.LockExpired, [_MASTER_LOCK], event, HA_DELAY_NS)
            elected = self._find_previous(ev.HaStateChanged, _MASTER_KEY, self.timeline[expired])
            is_own = min(expired, elected) >= 0 and self.timeline[elected].node == event.node
            return Cause(expired, "the lock can't be renewed") if is_own else self._find_loss_of_lock(event)
        if body.subject == "stack":
            return self._find_cause_of_stack_state(event, body)
        return self._find_cause_of_service_state(event, body) if body.subject == "service" else None

    def _find_cause_of_service_state(self, event: Event, body: ev.HaStateChanged) -> Cause | None:
        if cause := self._find_change_of_stack(event, body):
            return cause
        if body.new == "freeze":
            return Cause(self._find_lrm_stop(event, body.name), "the LRM stops")
        return self._find_cause_of_guest_state(event, body)

    def _find_cause_of_stack_state(self, event: Event, body: ev.HaStateChanged) -> Cause:
        if body.new == "disarmed":
            return Cause(self._find_previous(ev.HaStateChanged, ("stack", "disarming"), event), "the LRMs are disarmed")
        command = self._find_previous(ev.Intervened, "arm-ha" if body.new == "armed" else "disarm-ha", event)
        return Cause(command, "the HA master reads the request")

    def _find_change_of_stack(self, event: Event, body: ev.HaStateChanged) -> Cause | None:
        """Find the disarming that suspends a guest's HA state, or the arming that restores it."""
        if (change := self._find_previous(ev.HaStateChanged, "stack", event)) < 0:
            return None
        if self.timeline[change].body.new != "armed":
            return Cause(change, "so") if body.new in _SUSPENDED_STATES else None
        is_first = change > self._find_previous(ev.HaStateChanged, body.name, event)
        return Cause(change, "so") if is_first and body.old in _SUSPENDED_STATES else None

    def _find_removal_of_master(self, event: Event) -> int:
        """Return the ID of the logged membership in which a new HA master lost the previous one, or -1."""
        keys = [(name, "master") for name in self._node_ids]
        if (elected := self._find_latest(ev.HaStateChanged, keys, event, event.time_ns)) < 0:
            return -1
        master = self.timeline[elected].node
        removal = self._find_membership(event, lambda change: master in {*change.unannounced} - {*change.joined})
        # A recent removal can't be the cause, because the old master's lock wouldn't have expired yet.
        is_due = RESET_AFTER_UPDATE_S * SECOND < event.time_ns - self.timeline[removal].time_ns < 2 * MAX_LOCK_EXPIRY_NS
        lost = self._find_previous(corosync.QuorumChanged, ("lost", event.node), event)
        return removal if is_due and removal > max(elected, lost) else -1

    def _find_end_of_master(self, event: Event) -> int:
        """Return the ID of the expiry of the previous HA master's lock, or of the reason for its release, or -1."""
        if (elected := self._find_previous(ev.HaStateChanged, _MASTER_KEY, event)) < 0:
            return -1
        node = self.timeline[elected].node
        if (expired := self._find_previous(pmxcfs.LockExpired, _MASTER_LOCK, event)) < elected:
            keys = [("shutdown", node), ("restart_service", node), _NODE_COMMAND]
            has_stopped = self._find_previous(ev.HaStateChanged, ("", "stopped"), event) > elected
            since_ns = 0 if has_stopped else self.timeline[elected].time_ns  # A shutdown can predate the election.
            return self._find_latest(ev.Intervened, keys, event, event.time_ns - since_ns)
        expiry = self.timeline[expired]
        return expired if self._find_failure_of_master(expiry, expiry.body) >= 0 else -1

    def _find_failure_of_master(self, expiry: Event, body: pmxcfs.LockExpired) -> int:
        """Return the ID of the clock jump or the failure that made the HA master's lock expire, or -1."""
        if isinstance(self.timeline[expiry.cause].body, ev.ClockSet):
            return expiry.cause
        if (elected := self._find_previous(ev.HaStateChanged, _MASTER_KEY, expiry)) < 0:
            return -1
        node, renewed_ns = self.timeline[elected].node, max(0, expiry.time_ns - body.age_s * SECOND)
        overdue = self.timeline[min(expiry.id, self.timeline.position_at(renewed_ns + LRM_OVERDUE_NS))]
        processes, window_ns = ("pve-ha-crm", *DAEMONS), overdue.time_ns - renewed_ns + SECOND  # The age is rounded.
        faults = (
            *(self._find_ongoing_block(process, node, overdue) for process in processes),
            *(self._find_latest(EXIT_EVENTS, [(process, node)], overdue, window_ns) for process in processes),
            self._find_latest(pmxcfs.DfsmModeChanged, [("dcdb", "ERROR", node)], overdue, window_ns),
        )
        if (first := min((fault for fault in faults if fault >= 0), default=-1)) >= 0:
            return self._resolve_to_reset(first)
        losses = self._event_ids.get((corosync.QuorumChanged, ("lost", node)), ())
        timely = (lost for lost in losses if -SECOND < self.timeline[lost].time_ns - renewed_ns < HA_DELAY_NS)
        # After a reboot, the node's requests for the lock can postpone its expiry.
        kills = (kill for kill in self._event_ids.get((ev.ProcessKilled, ("pmxcfs", node)), ()) if kill > elected)
        failure = self._resolve_to_reset(next(timely, next(kills, -1)))
        reset = self._find_previous(ev.NodeFenced, node, self.timeline[failure] if failure >= 0 else expiry)
        failure = reset if reset > elected else failure
        is_late_reset = failure > overdue.id and isinstance(self.timeline[failure].body, ev.NodeFenced)
        return self._find_end_of_renewals(self.timeline[failure], renewed_ns) if is_late_reset else failure

    def _also_lock_expired(self, event: Event, body: pmxcfs.LockExpired) -> Iterator[int]:
        """Find the election of the HA master, if an agent lock had expired long before a master noticed."""
        if not self._is_simulated:
            yield from self._find_election_and_fence(event, body)[:1]
        elif self._is_found_late(event, body) and not self._is_requested_by_owner(event, body):
            elected = self._find_latest(ev.HaStateChanged, [_MASTER_KEY], event, body.age_s * SECOND)
            installed = self._find_previous(totem.MembershipInstalled, event.node, event)
            if elected >= 0 and self.timeline[elected].node in self.timeline[installed].body.members:
                yield elected  # The master of another partition has no effect on this copy of the lock.

    def _find_election_and_fence(self, event: Event, body: pmxcfs.LockExpired) -> list[int]:
        """Return the IDs of a logged HA master's election and its decision to fence the lock's owner, or [].

        They count only if the fence delay began at about the time of the election.
        """
        fence = self._find_latest(ev.HaStateChanged, [(body.agent_host, "fence")], event, HA_DELAY_NS)
        if fence < 0:
            return []
        keys = [(name, "master") for name, nodeid in self._node_ids.items() if nodeid == event.node]
        window_ns = (FENCE_DELAY_S + 2 * ROUND_S) * SECOND
        elected = self._find_latest(ev.HaStateChanged, keys, self.timeline[fence], window_ns)
        return [elected, fence] if elected > event.cause else []

    def _is_found_late(self, event: Event, body: pmxcfs.LockExpired) -> bool:
        """Return whether a simulated agent lock expired long ago, and no clock was set in the meantime."""
        age_ns = body.age_s * SECOND
        is_old = self._is_simulated and age_ns > MAX_LOCK_EXPIRY_NS and bool(self._get_lock_owner(body))
        return is_old and self._find_latest(ev.ClockSet, self._votes, event, age_ns) < 0

    def _is_requested_by_owner(self, event: Event, body: pmxcfs.LockExpired) -> bool:
        request = self.timeline[event.cause].body
        return isinstance(request, corosync.CpgDelivered) and request.nodeid == self._get_lock_owner(body)

    def _find_end_of_wait(self, event: Event, body: pmxcfs.LockExpired) -> list[int]:
        """If an agent lock was requested long after its expiry, list the event that the request had to wait for.

        That is the boot of the lock's own node, or else the end of the master's fence delay or stall.
        """
        if not self._is_simulated:
            return self._find_election_and_fence(event, body)[1:]
        if not self._is_found_late(event, body):
            return []
        name = body.agent_host
        if self._is_requested_by_owner(event, body):
            return [self._find_latest(ev.NodeBooted, [self._node_ids[name]], event, body.age_s * SECOND)]
        master = self.timeline[self._find_previous(ev.HaStateChanged, _MASTER_KEY, event)].node
        resumed = self._find_latest(ev.ProcessResumed, [("stall", master)], event, ROUND_S * SECOND)
        return [max(resumed, self._find_latest(ev.HaStateChanged, [(name, "fence")], event, ROUND_S * SECOND))]

    def _also_ha_state_changed(self, event: Event, body: ev.HaStateChanged) -> Iterator[int]:
        """For a fenced node, find its departure or reset. For a recovered guest, find the return of quorum or HA."""
        if (body.subject, body.new) == ("node", "fence") and self._is_simulated:
            departure = self._find_departure(event, self._node_ids.get(body.name))
            yield from [departure.event_id] if departure else []
        if body.new != "recovery" or not self._is_simulated:
            return
        started = self._find_previous(ev.GuestStarted, body.name, event)
        shared = self._find_membership(event, lambda change: self.timeline[started].node in change.members)
        lost = self._find_previous(corosync.QuorumChanged, ("lost", event.node), event)
        reset = self._find_previous(ev.NodeFenced, self.timeline[started].node, event)
        if 0 <= started < reset < self._find_membership(event, lambda change: self.timeline[reset].node in change.left):
            yield reset  # The HA master recovers only the guests of a node that has left.
        if (stop := self._find_previous(ev.GuestStopped, body.name, event)) > started:
            yield self._find_arming(event, stop)
        if started >= 0:
            yield self._find_prolonged_absence(event, body.name, self.timeline[started])
        if started >= 0 and lost > shared:
            verdicts = self._event_ids[corosync.QuorumChanged, event.node]
            yield from verdicts[bisect_right(verdicts, lost) :][:1]

    def _find_prolonged_absence(self, recovery: Event, guest: str, start: Event) -> int:
        """Return the ID of a later fault that kept a guest's node away until the HA master fenced it, or -1.

        An earlier fault must already have removed the node from the membership after the guest's `start`.
        """
        fence = self._find_previous(ev.HaStateChanged, (guest, "fence"), recovery)
        if fence < start.id or (absence := self._find_absence(recovery.node, start.node, self.timeline[fence])) < 0:
            return -1
        left = self._find_previous(
            totem.MembershipInstalled, (recovery.node, "left", start.node), self.timeline[absence]
        )
        return self._resolve_to_fault(absence) if left > start.id else -1

    def _find_reason_to_fence(self, decision: Event, nodeid: int) -> Cause | None:
        """Find when a node left the membership, or the later fault that kept it from rejoining."""
        departure = self._find_departure(decision, nodeid)
        if departure is None or not isinstance(self.timeline[departure.event_id].body, totem.MembershipInstalled):
            return departure
        for ago_s in (0, ROUND_S, 2 * ROUND_S):  # The node can return too late for the master to notice.
            earlier = self.timeline[max(0, self.timeline.position_at(decision.time_ns - ago_s * SECOND))]
            if (absence := self._find_absence(decision.node, nodeid, earlier if ago_s else decision)) >= 0:
                pairs = (decision.node, nodeid), (nodeid, decision.node)
                degradations = (self._find_degradation(pair, self.timeline[absence]) for pair in pairs)
                is_later = absence > departure.event_id and max(degradations) < 0
                return Cause(self._resolve_to_fault(absence), "the node is still missing") if is_later else departure
        return departure

    def _find_departure(self, event: Event, nodeid: int | None) -> Cause | None:
        """Find the membership in which a node left the node of the event, unless it has rejoined since.

        If that cost the HA master's partition its quorum, the cause is the `pvecm expected` that restored it. If the
        master was down too and never saw the node leave, the cause is the exit of corosync on that node.
        """
        latest = self._find_membership(event, lambda change: nodeid in (*change.left, *change.members))
        has_left = latest >= 0 and nodeid not in self.timeline[latest].body.members
        lost = self._find_previous(corosync.QuorumChanged, ("lost", event.node), event)
        if has_left and latest < lost:
            keys = (("expected_votes", member) for member in self.timeline[latest].body.members)
            if (forced := self._find_latest(ev.Intervened, keys, event, event.time_ns)) > lost:
                return Cause(forced, "the partition has quorum without the node")
        ended = self._find_previous(EXIT_EVENTS, ("corosync", nodeid), event)
        if not has_left and ended > latest:
            return Cause(self._resolve_to_reset(ended), "the HA master no longer sees the node")
        # If the node is back, it has returned too late or too briefly for the master to notice.
        recent_ns = event.time_ns - FENCE_DELAY_S * SECOND - HA_DELAY_NS
        returned = self._find_membership(event, lambda change: nodeid in change.joined)
        is_recent = returned >= 0 and self.timeline[returned].time_ns >= recent_ns
        earlier = self._find_previous(totem.MembershipInstalled, (event.node, "left", nodeid), event)
        left = latest if has_left else earlier if is_recent else -1
        return Cause(left, "the HA master no longer sees the node") if left >= 0 else None

    def _find_cause_of_guest_state(self, event: Event, body: ev.HaStateChanged) -> Cause | None:
        if body.old == "fence":
            return Cause(self._find_previous(ev.HaStateChanged, FENCED_NODE_KEY, event), "so")
        if body.old == "recovery":
            return Cause(
                self._find_previous((ev.HaStateChanged, ev.GuestStopped), body.name, event), "a node was found for it"
            )
        if body.new == "error" and self._is_simulated:
            failure = self._find_previous(_GUEST_FAILURES, body.name, event)
            return self._find_removal_of_config(event, body.name) or Cause(failure, "HA can't start it again")
        if body.new == "fence":  # The master marks the guests before their node.
            start = self._find_previous(ev.GuestStarted, body.name, event) if self._is_simulated else -1
            return self._find_reason_to_fence(event, self.timeline[start].node) if start >= 0 else None
        previous = self._find_previous(ev.HaStateChanged, body.name, event)
        if body.old == "request_start" and (stop := self._find_previous(ev.GuestStopped, body.name, event)) > previous:
            return Cause(stop, "the guest should be running")  # A power loss has rolled the master's status back.
        if body.old in (*_HA_REQUEST_STATES, "freeze"):
            if previous >= 0 and self.timeline[previous].body.new != body.old:  # The master has read an older status.
                return Cause(self._find_previous(ev.GuestStopped, body.name, event), "so")
            failure = self._find_previous(ev.GuestMigrationFailed, body.name, event)
            return Cause(failure, "the HA master reads the result") if failure > previous else Cause(previous, "so")
        vmid = body.name.partition(":")[2]
        actions = [("ha_manager", vmid), _NODE_COMMAND, *([("migrate_guest", vmid)] if body.new == "migrate" else [])]
        command = self._find_latest(ev.Intervened, actions, event, HA_DELAY_NS)
        if command <= previous and body.new in ("migrate", "relocate"):
            if not self._is_simulated:
                return self._find_logged_maintenance(event)
            if reason := self._find_reason_to_move(event, body, previous):
                return reason
            command = self._find_latest(ev.Intervened, actions, event, event.time_ns)  # It waits for a working master.
        return Cause(command, "the HA master reads the request") if command > previous else None

    def _find_logged_maintenance(self, event: Event) -> Cause | None:
        """Find a node that entered or left maintenance mode in the round in which the HA master moves a guest."""
        change = self._find_latest(ev.HaStateChanged, [AVAILABILITY_KEY], event, ROUND_S * SECOND // 2)
        is_maintenance = change >= 0 and self.timeline[change].body.is_maintenance
        return Cause(change, "so") if is_maintenance else None

    def _find_reason_to_move(self, event: Event, body: ev.HaStateChanged, previous: int) -> Cause | None:
        """Find why HA moves a guest without a recent command. `previous` is the guest's last change of state."""
        if (failure := self._find_previous(ev.GuestStartFailed, body.name, event)) > previous:
            return Cause(failure, "the guest can't start on its node")
        if body.old == "started" and (removal := self._find_removal_of_config(event, body.name)):
            return removal
        if (missed := self._find_previous(ev.GuestNotFound, body.name, event)) > previous:
            return Cause(missed, "the HA master reads the result")
        if (request := self._find_request_to_move(event, body)) > previous:
            return Cause(request, "the HA master reads the request")
        change = self._find_latest(ev.HaStateChanged, [AVAILABILITY_KEY], event, HA_DELAY_NS)
        # At the cluster's first start, the nodes come online before the HA master knows any guest.
        is_relevant = change >= 0 and self._find_previous(ev.HaStateChanged, body.name, self.timeline[change]) >= 0
        return Cause(change, "so") if is_relevant else None

    def _find_request_to_move(self, event: Event, body: ev.HaStateChanged) -> int:
        """Return the ID of the latest command to migrate or relocate a guest, or -1 if the HA master ignored it."""
        keys = [(action, body.name.partition(":")[2]) for action in ("ha_manager", "migrate_guest")]
        request = self._find_latest(ev.Intervened, keys, event, event.time_ns)
        if request <= self._find_previous(ev.HaCommandIgnored, body.name, event):
            return -1
        return request if body.new in self.timeline[request].body.arguments.get("command", "migrate").split() else -1

    def _find_removal_of_config(self, event: Event, guest: str) -> Cause | None:
        """Find the intervention that removed a guest's configuration file from its node, unless the file is back."""
        if self._find_previous(ev.Intervened, guest, event) < 0:
            return None
        started = self._find_previous((ev.GuestStarted, ev.GuestStartFailed), guest, event)
        applied = self._find_previous(pmxcfs.ChangeApplied, f"{guest.partition(':')[2]}.conf", event)
        if not 0 <= started < applied:
            return None
        change = self.timeline[applied].body
        action, path = self._find_previous(ev.Intervened, guest, self.timeline[applied]), parse_guest_path(change.path)
        if action < started or path is None or self._node_ids.get(path.node) != self.timeline[started].node:
            return None
        is_own = (self.timeline[action].node, self.timeline[action].body.action) == (change.nodeid, change.operation)
        return Cause(action, "the guest's node no longer has its configuration") if is_own else None

    def _find_change_of_availability(self, event: Event, body: ev.HaStateChanged) -> Cause:
        """Find the command or the membership that made the HA master see a node online or in maintenance mode."""
        command = self._find_previous(ev.Intervened, _NODE_COMMAND, event) if body.is_maintenance else -1
        if body.new == "maintenance":
            other = self._find_previous(ev.Intervened, ("shutdown", self._node_ids.get(body.name)), event)
        elif command > self._find_previous(ev.HaStateChanged, (body.name, "maintenance"), event):
            other = -1  # A reboot can delay the end of maintenance mode, but only the command ends it.
        else:
            other = self._find_previous(totem.MembershipInstalled, "joined", event)
            elected = self._find_latest(ev.HaStateChanged, [_MASTER_KEY], event, SECOND)
            if elected > other >= 0 and event.time_ns - self.timeline[other].time_ns > HA_DELAY_NS:
                other = elected  # The node returned long ago, but there was no HA master to notice.
        return Cause(max(command, other), "the HA master reads the status of the node")

    def _find_lrm_stop(self, event: Event, guest: str) -> int:
        """Return the ID of the latest intervention that can make HA freeze a guest, or -1."""
        started = self._find_previous(ev.GuestStarted, guest, event)
        keys = [(action, self.timeline[started].node) for action in ("shutdown", "restart_service") if started >= 0]
        return max(self._find_previous(ev.Intervened, key, event) for key in (*keys, _NODE_COMMAND))

    def _why_guest_started(self, event: Event, body: ev.GuestStarted) -> Cause | None:
        """Attribute a guest start to the HA master's decision, or to a stop that its node detected."""
        trigger = self.timeline[event.cause].body if event.cause >= 0 else None
        is_takeover = isinstance(trigger, ev.HaStateChanged) and trigger.subject == "crm" and not self._is_simulated
        if is_takeover or isinstance(trigger, ev.ProblemReported | ev.NodeBooted):
            return None  # The diagnosis of the logs has already found the cause.
        before = self._find_previous((ev.HaStateChanged, ev.GuestStopped), body.guest, event)
        if body.source:
            request = self._find_previous(ev.HaStateChanged, (body.guest, "migrate"), event)
            return (
                Cause(request, "so its node migrates it")
                if request == self._find_previous(ev.HaStateChanged, body.guest, event)
                else None
            )
        name = next((name for name, nodeid in self._node_ids.items() if nodeid == event.node), "")
        expired = self._find_previous(pmxcfs.LockExpired, f"priv/lock/ha_agent_{name}_lock", event)
        if self._is_simulated and 0 <= before < expired and isinstance(self.timeline[before].body, ev.GuestStopped):
            return Cause(expired, "so its node gets the lock back")
        return Cause(before, "so its node starts it")

    def _also_guest_started(self, event: Event, body: ev.GuestStarted) -> Iterator[int]:
        """Find why the old instance of a guest is still running, or the crash, rejoin, or takeover before a start."""
        if body.twice:
            yield from self._find_reasons_for_survival(event, body.guest)
        elif (stop := self._find_previous(ev.GuestStopped, body.guest, event)) >= 0:
            since = self._find_previous((ev.GuestStarted, ev.ProblemReported), body.guest, event)
            if stop > since and self.timeline[stop].body.reason == "crashed":
                yield stop
                yield self._find_needed_repair(event, body.guest, self.timeline[stop])
                if self._is_simulated and event.time_ns - self.timeline[stop].time_ns > HA_DELAY_NS:
                    yield self._find_latest(ev.HaStateChanged, [_MASTER_KEY], event, LRM_OVERDUE_NS)
            elif self._is_simulated and self.timeline[stop].node == event.node:  # It has waited for its node.
                started = self._find_previous(ev.ProcessStarted, ("corosync", event.node), event)
                verdicts = self._event_ids.get((corosync.QuorumChanged, event.node), ()) if stop < started else ()
                gains = (self.timeline[one] for one in verdicts if one > started and self.timeline[one].body.quorate)
                yield from (self._why_sync_completed(gain, gain.body).event_id for gain in islice(gains, 1))
                if len(self._votes) == 1 and (boot := self._find_previous(ev.NodeBooted, event.node, event)) > stop:
                    yield from (boot, self.timeline[boot].cause)  # A single node has no membership to rejoin.
                yield from self._find_takeover_before_thaw(event, body.guest, stop)

    def _find_needed_repair(self, start: Event, guest: str, crash: Event) -> int:
        """Return the ID of the repair without which a crashed guest couldn't have started on this node, or -1."""
        can_start = getattr(self.timeline[crash.cause].body, "arguments", {}).get("can_start")
        if can_start != "nowhere" and (can_start, start.node) != ("elsewhere", crash.node):
            return -1
        keys = [("repair_guest", vmid) for vmid in ("", guest.partition(":")[2])]
        return self._find_latest(ev.Intervened, keys, start, start.time_ns - crash.time_ns)

    def _find_takeover_before_thaw(self, start: Event, guest: str, stop: int) -> list[int]:
        """If a new HA master unfroze the guest in its first round, return a list with the election's ID."""
        change = self._find_previous(ev.HaStateChanged, guest, start)
        if change < stop or self.timeline[change].body.old != "freeze":
            return []
        elected = self._find_latest(ev.HaStateChanged, [_MASTER_KEY], self.timeline[change], SECOND)
        return [elected] if elected >= 0 else []

    def _find_reasons_for_survival(self, start: Event, guest: str) -> list[int]:
        """Return the IDs of the events that explain why a guest's old node wasn't fenced before `start`.

        The node is frozen, its watchdog is broken, it has quorum in its own partition, or its clock was set back. The
        list is in time order.
        """
        if not self._is_simulated or (old := self._find_other_instance(start, guest)) < 0:
            return []
        node = self.timeline[old].node
        for blocked in (self._find_ongoing_block(daemon, node, start) for daemon in DAEMONS):
            if blocked >= 0 and self.timeline[blocked].body.is_frozen:
                return [self._resolve_to_fault(blocked)]
        broken = max(self._find_previous(ev.Intervened, ("break_watchdog", one), start) for one in (ev.WORLD, node))
        if (expired := self._find_previous(ev.WatchdogExpired, node, start)) > old:
            return sorted({broken, expired} - {-1})
        if broken >= 0 and (ended := self._find_downtime("watchdog-mux", node, start)) >= 0:
            return sorted({broken, self._resolve_to_fault(ended)})
        return self._find_own_quorum(self.timeline[old], start) or self._find_setback_of_clock(node, start)

    def _find_own_quorum(self, old: Event, start: Event) -> list[int]:
        """Return the IDs of the events that gave the node of `old` quorum and its lock without the node of `start`."""
        lost = self._find_previous(corosync.QuorumChanged, ("lost", old.node), start)
        verdicts = self._event_ids.get((corosync.QuorumChanged, old.node), [])
        gains = verdicts[bisect_right(verdicts, max(lost, old.id)) : bisect_left(verdicts, start.id)]
        own = [gain for gain in gains if start.node not in self.timeline[gain].body.members][:1]
        regained = self._find_previous(ev.LrmStateChanged, ("active", old.node), start)
        if not own:
            return []
        gain = self.timeline[own[0]]
        keys = (("expected_votes", member) for member in gain.body.members)
        forced = self._find_latest(ev.Intervened, keys, gain, SECOND)
        return [one for one in (forced, gain.id, regained if regained > gain.id else -1) if one >= 0]

    def _find_setback_of_clock(self, node: int, before: Event) -> list[int]:
        """Return a list with the ID of the intervention that set a node's clock back and still delays its reset."""
        if (changed := self._find_previous(ev.ClockSet, node, before)) < 0:
            return []
        change = self.timeline[changed]
        setback_ns = -self._measure_clock_jump_ns(change)
        is_delayed = setback_ns > 0 and before.time_ns < change.time_ns + setback_ns + RESET_AFTER_UPDATE_S * SECOND
        return [change.cause] if is_delayed else []

    def _find_other_instance(self, start: Event, guest: str) -> int:
        """Return the ID of the latest start of a guest on another node where it hasn't stopped by `start`, or -1."""
        kinds, seen, event = (ev.GuestStarted, ev.GuestStopped), {start.node}, start
        while (event_id := self._find_previous(kinds, guest, event)) >= 0:
            event = self.timeline[event_id]
            if event.node not in seen and isinstance(event.body, ev.GuestStarted):
                break
            seen.add(event.node)
        return event_id

    def _why_guest_start_failed(self, event: Event, body: ev.GuestStartFailed) -> Cause:
        """Attribute a failed start to the HA master's decision, or to the stop that the guest's node detected."""
        return Cause(self._find_previous((ev.HaStateChanged, ev.GuestStopped), body.guest, event), "so HA starts it")

    def _why_guest_not_found(self, event: Event, body: ev.GuestNotFound) -> Cause:
        """Attribute a missing guest to the removal of its configuration, or to a block that has delayed its arrival."""
        if removal := self._find_removal_of_config(event, body.guest):
            return removal
        request = self._find_previous(ev.HaStateChanged, body.guest, event)
        placed = self._find_previous(ev.GuestStarted, body.guest, event)
        blocked = self._find_ongoing_block("pmxcfs", event.node, self.timeline[request]) if request >= 0 else -1
        if 0 <= blocked < placed:
            return Cause(blocked, "its view of /etc/pve is outdated")
        return Cause(request, "so HA starts it")

    def _why_guest_migration_failed(self, event: Event, body: ev.GuestMigrationFailed) -> Cause | None:
        """Attribute a failed migration to a failure of its target since the request, or to a lack of quorum."""
        request = next(self._also_guest_migration_failed(event, body))
        ended = self._find_previous(EXIT_EVENTS, ("corosync", body.target), event)
        if ended > request or ended == self._find_downtime("corosync", body.target, event) >= 0:
            return Cause(self._resolve_to_reset(ended), "the target can't take the guest")
        lost = self._find_previous(corosync.QuorumChanged, ("lost", body.target), event)
        is_relevant = lost > request or lost == self._find_previous(corosync.QuorumChanged, body.target, event)
        if is_relevant:
            return Cause(lost, "the target can't take the guest")
        lost = self._find_previous(corosync.QuorumChanged, ("lost", event.node), event)
        is_read_only = lost == self._find_previous(corosync.QuorumChanged, event.node, event)
        return Cause(lost, "/etc/pve is read-only") if is_read_only else None

    def _also_guest_migration_failed(self, event: Event, body: ev.GuestMigrationFailed) -> Iterator[int]:
        """Find the request for a migration."""
        keys = [
            *((body.guest, state) for state in ("migrate", "relocate")),
            ("migrate_guest", body.guest.split(":")[1]),
        ]
        yield self._find_latest((ev.HaStateChanged, ev.Intervened), keys, event, event.time_ns)

    def _why_ha_command_ignored(self, event: Event, body: ev.HaCommandIgnored) -> Cause:
        """Attribute an ignored command to the change that appended it to the HA master's queue."""
        key, change = (event.node, basename(CRM_COMMANDS_PATH)), event
        while (index := self._find_previous(pmxcfs.ChangeApplied, key, change)) >= 0:
            change = self.timeline[index]
            if change.body.entry.data.endswith(f"{body.command}\n".encode()):
                return Cause(index, "the HA master reads the request")
        # The master's node has received the queue in a synchronization.
        return Cause(self._find_latest(ev.Intervened, ["ha_manager", "migrate_guest"], event, event.time_ns))

    def _why_guest_stopped(self, event: Event, body: ev.GuestStopped) -> Cause | None:
        """Attribute a clean stop of a simulated guest to the HA master's request, or to the shutdown of its node."""
        if body.reason != "stopped" or not self._is_simulated:
            return None
        keys = [(body.guest, "request_stop"), (body.guest, "relocate"), ("shutdown", event.node)]
        request = self._find_latest((ev.HaStateChanged, ev.Intervened), keys, event, event.time_ns)
        is_current = request > self._find_previous(ev.GuestStarted, body.guest, event)
        return Cause(request, "so its node stops it") if is_current else None

    def _why_log(self, event: Event, body: totem.Log) -> Cause | None:
        """Attribute an LRM log line about a guest to the guest's latest state change or stop."""
        guest = re.search(r"\b(vm|ct):\d+", body.text) if body.subsystem == "pve-ha-lrm" else None
        return (
            Cause(self._find_previous((ev.HaStateChanged, ev.GuestStopped), guest[0], event), "so") if guest else None
        )
