"""The steps of an incident that concern HA: locks, watchdogs, the HA master, and guests."""

from __future__ import annotations

from enum import Enum

from totemviz.analysis.causal_index import AVAILABILITY_STATES
from totemviz.analysis.causal_rules.cause import BECAUSE
from totemviz.analysis.history.history_data import Handlers, HistoryData, TimelineSource
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.analysis.history.recoveries import (
    find_recovery_causes,
    find_recurring_fault,
)
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state.facts import Component, Status
from totemviz.state.guest import MIGRATING_STATES
from totemviz.state.guest_recovery import MAX_LOCK_EXPIRY_NS
from totemviz.trace import events as ev


class _LockExpiry(Enum):
    """The ways in which an HA lock expires. Each value is the detail for the card."""

    NORMAL = ""
    OTHER_SIDE = "expired on other side"
    CLOCK_JUMP = "expires after clock jump"


class HaSteps:
    """Adds the steps for the events of the HA daemons and the watchdog. `StepBuilder` includes its `handlers`."""

    def __init__(self, data: HistoryData) -> None:
        self._data, self._chain = data, data.chain
        self._master = ev.UNKNOWN
        """The node that most recently became the HA master."""
        self._failed_renewals: dict[int, ev.Event] = {}
        """For each node whose LRM is still retrying, the event in which it lost its lock."""
        self._latest_expiry = _LockExpiry.NORMAL
        self.handlers: Handlers = {
            ev.HaLockChanged: self._on_ha_lock_changed,
            ev.LrmStateChanged: self._on_lrm_state_changed,
            ev.WatchdogWarned: self._on_watchdog_warned,
            ev.WatchdogExpired: self._on_watchdog_expired,
            pmxcfs.LockExpired: self._on_lock_expired,
            ev.HaStateChanged: self._on_ha_state_changed,
            ev.GuestStarted: self._on_guest_started,
            ev.GuestStartFailed: self._on_guest_start_failed,
            ev.GuestNotFound: self._on_guest_not_found,
            ev.GuestMigrationFailed: self._on_migration_failed,
            ev.GuestStopped: self._on_guest_stopped,
        }

    def _on_ha_lock_changed(self, event: ev.Event, body: ev.HaLockChanged) -> None:
        """Remember a failed renewal. If a retry succeeds, the LRM keeps its lock.

        Such a delay gets a step only after a loss of quorum, where it explains why this node's lock wasn't lost too.
        """
        if body.state == "lost":
            self._failed_renewals[event.node] = event
            if (write := self._chain.get_latest("write_failed")) is not None and event.node not in write.nodes:
                self._chain.close("write_failed")  # A later write on this node must come after the renewal's step.
        elif (failure := self._failed_renewals.pop(event.node, None)) is not None and body.state == "held":
            causes = self._chain.find_causes(failure, can_add=False)
            if any(cause.kind == "quorum_lost" for cause in causes):
                self._chain.add("lock_delayed", failure, [event.node], causes=causes)

    def _on_lrm_state_changed(self, event: ev.Event, body: ev.LrmStateChanged) -> None:
        """Add the loss or the return of a lock, or the exit of an LRM that was asked to restart.

        A loss is added after the retries fail, with its original time.
        """
        graph, failure = self._data.graph, self._failed_renewals.pop(event.node, event)
        if body.new == "lost_agent_lock" and (decision := graph.find_reason_to_abandon_lock(event)) >= 0:
            request = self._chain.by_event.get(decision) or self._add_fence_request(
                graph.timeline[decision], event.node
            )
            request.kind = "fence_requested"  # The LRM can arm the watchdog after the decision.
            self._chain.add_on_node("lock_abandoned", event, [request])
        elif body.new == "lost_agent_lock":
            # If the renewal itself makes pmxcfs fail, pmxcfs reports that only after it has answered.
            later = self._chain.find_causes(event, can_add=False)
            is_reported_later = any((one.kind, one.time_ns) == ("pmxcfs_failed", failure.time_ns) for one in later)
            explained = failure if self._chain.find_causes(failure, can_add=False) and not is_reported_later else event
            # A log with whole seconds can date the failure before its cause.
            causes = [] if self._data.is_simulation else self._chain.find_causes(explained, can_add=False)
            time_ns = max([failure.time_ns, *(cause.time_ns for cause in causes)])
            step = self._chain.add("lock_lost", explained, [event.node], time_ns=time_ns)
            self._chain.by_event[event.id] = step
        elif (body.old, body.new) == ("lost_agent_lock", "active"):
            self._add_regained_lock(event)
        elif body.new == "stopped" and "pve-ha-lrm" in self._data.facts.state.nodes[event.node].restarting:
            self._chain.add_on_node("lrm_stopped", event)

    def _add_regained_lock(self, event: ev.Event) -> None:
        """Add the step for an LRM that has its lock again. That doesn't save a node whose watchdog has expired."""
        causes = find_recovery_causes(self._chain, event)
        watchdog = self._data.facts.get_fact(event.node, Component.WATCHDOG)
        if watchdog.status is Status.EXPIRED or (watchdog.status is Status.RESET_DUE and not self._data.is_simulation):
            expiries = [one for one in self._chain.steps if one.kind == "watchdog_expired" and event.node in one.nodes]
            self._chain.add("lock_regained_late", event, [event.node], causes=causes or expiries[-1:])
        else:
            loss = find_recurring_fault(self._data, "lock_lost", causes)
            self._chain.add("lock_regained", event, [event.node], causes=causes, ends=loss)

    def _on_watchdog_warned(self, event: ev.Event, body: ev.WatchdogWarned) -> None:
        # If one event blocks both daemons, it is pmxcfs that the LRM waits for.
        block = self._chain.by_event.get(event.cause)
        shared = [cause for cause in block.causes if cause.event_id == block.event_id] if block is not None else []
        causes = shared or self._chain.find_causes(event)
        causes = [each for each in causes if each.kind == "sync_stalled" and causes[0] in each.causes] or causes
        if self._data.is_simulation:  # A later fault doesn't bring the warning forward, but a slow network can.
            causes[1:] = (each for each in causes[1:] if each.kind == "delay" and each is not causes[0].root)
        self._chain.add_on_node("watchdog_warned", event, causes)

    def _on_watchdog_expired(self, event: ev.Event, body: ev.WatchdogExpired) -> None:
        self._chain.add_on_node("watchdog_expired", event).set_detail(event, "" if body.silent_s else "updates stop")

    def _on_lock_expired(self, event: ev.Event, body: pmxcfs.LockExpired) -> None:
        if body.agent_host:
            state = self._data.facts.state
            nodes = [nodeid for nodeid, node in state.nodes.items() if node.info.name == body.agent_host]
            if (expiry := self._classify_lock_expiry(event, nodes)) is not self._latest_expiry:
                self._chain.close("lock_expired")  # A shared card's text must apply to every lock.
            step = self._chain.add("lock_expired", event, nodes)
            step.detail, self._latest_expiry = expiry.value, expiry
            waiting = (
                guest
                for guest in state.guests.values()
                if guest.state == "fence" or (state.is_simulated and guest.down_since_ns >= 0)
            )
            step.guests = sorted(guest.name for guest in waiting if guest.home in (0, *step.nodes))

    def _classify_lock_expiry(self, event: ev.Event, nodes: list[int]) -> _LockExpiry:
        if any(self._data.facts.state.nodes[nodeid].has_quorum_without(event.node) for nodeid in nodes):
            return _LockExpiry.OTHER_SIDE  # In a split brain, each partition has its own copy of the lock.
        if event.cause >= 0 and isinstance(self._data.graph.timeline[event.cause].body, ev.ClockSet):
            return _LockExpiry.CLOCK_JUMP
        return _LockExpiry.NORMAL

    def _on_ha_state_changed(self, event: ev.Event, body: ev.HaStateChanged) -> None:
        if body.subject == "stack":
            if body.new != "disarming":
                self._chain.add(f"ha_{body.new}", event)
        elif (body.subject, body.new) == ("service", "recovery"):
            self._chain.add("guest_recovered", event).add_guest(event, body.name)
        elif (body.old, body.new) == ("recovery", "request_stop") and self._data.is_simulation:
            self._chain.add("guest_kept_stopped", event).add_guest(event, body.name)
        elif (body.subject, body.new) == ("crm", "master") and self._data.source is not TimelineSource.CAPTURE:
            self._add_master_change(event)
        elif (body.subject, body.old) == ("crm", "master"):
            # Otherwise, the card of the election would seem to say that this node is still the master.
            if self._chain.find_recent(["master_changed"], 0, [event.node]):
                self._chain.close("master_changed")
                self._chain.add_on_node("master_role_lost", event, self._chain.find_causes(event, can_add=False))
        elif (body.subject, body.new) == ("service", "error") and self._data.is_simulation:  # A log has a finding.
            self._chain.add("guest_given_up", event).add_guest(event, body.name)
        elif (body.subject, body.new) == ("node", "fence") and self._data.is_simulation:
            self._add_fencing_of_member(event, body.name)
        elif body.is_maintenance and not self._data.is_simulation:  # A simulation shows the command.
            self._add_maintenance(event, body)
        elif body.new in MIGRATING_STATES and self._is_relocation(event, body):  # A live migration has its own step.
            self._chain.add("guest_relocated", event).add_guest(event, body.name)
        elif body.old in MIGRATING_STATES and self._data.facts.state.guests[body.name].migration_failed_ns >= 0:
            self._chain.add("migration_failed", event).add_guest(event, body.name)

    def _add_fencing_of_member(self, event: ev.Event, name: str) -> None:
        """Add a step if the master decides to fence a node that has recovered. Nothing else explains what follows."""
        graph, nodes = self._data.graph, self._data.facts.state.nodes
        for nodeid, node in nodes.items():
            if node.info.name == name and graph.is_working_member(nodeid, event):
                self._add_fence_request(event, nodeid)

    def _add_fence_request(self, decision: ev.Event, nodeid: int) -> IncidentStep:
        """Add the decision to fence a node. Without an armed watchdog, the node only loses its guests."""
        is_explained = self._data.graph.find_causes(decision)[0].relation != BECAUSE
        watchdog = self._data.facts.state.nodes[nodeid].watchdog
        kind = "returned_late" if watchdog is None or watchdog.state == "idle" else "fence_requested"
        return self._chain.add(kind, decision, [nodeid], causes=None if is_explained else [])

    def _add_master_change(self, event: ev.Event) -> None:
        """Add a step for a new HA master after a failure, because no guest is recovered until it has taken over."""
        previous, self._master = self._master, event.node
        since_ns = event.time_ns - 2 * MAX_LOCK_EXPIRY_NS
        if self._data.is_simulation:
            had_lost_role = self._chain.find_recent(["master_role_lost"], 0, [event.node])
            if previous not in (ev.UNKNOWN, event.node) or had_lost_role:
                is_explained = self._data.graph.find_causes(event)[0].relation != BECAUSE
                self._chain.add_on_node("master_changed", event, None if is_explained else [])
        elif previous != event.node and self._chain.find_recent(("removed", "fenced"), since_ns):
            self._chain.add_on_node("master_changed", event)

    def _add_maintenance(self, event: ev.Event, body: ev.HaStateChanged) -> None:
        """Add a step for a node that enters maintenance mode, or returns from it to normal operation."""
        if body.new in AVAILABILITY_STATES:
            nodes = [nodeid for nodeid, name in self._data.names.items() if name == body.name]
            self._chain.add("maintenance_began" if body.new == "maintenance" else "maintenance_ended", event, nodes)

    def _is_relocation(self, event: ev.Event, body: ev.HaStateChanged) -> bool:
        """Return whether HA moves a simulated guest that isn't running, or relocates a logged one for a known cause."""
        if self._data.is_simulation:
            return not self._data.facts.state.guests[body.name].runs_on
        return body.new == "relocate" and bool(self._chain.find_causes(event, can_add=False))

    def _on_guest_started(self, event: ev.Event, body: ev.GuestStarted) -> None:
        if body.source and self._data.is_simulation:
            self._chain.add_on_node("guest_migrated", event).add_guest(event, body.guest)

    def _on_guest_start_failed(self, event: ev.Event, body: ev.GuestStartFailed) -> None:
        self._chain.add_on_node("guest_start_failed", event).add_guest(event, body.guest)

    def _on_guest_not_found(self, event: ev.Event, body: ev.GuestNotFound) -> None:
        self._chain.add_on_node("guest_not_found", event).add_guest(event, body.guest)

    def _on_migration_failed(self, event: ev.Event, body: ev.GuestMigrationFailed) -> None:
        """Add a step whose causes are the fault on the target and whatever began the migration."""
        chain, graph = self._chain, self._data.graph
        request = graph.timeline[graph.find_causes(event)[-1].event_id]
        causes = [*chain.find_causes(event), *chain.find_causes(request, can_add=False)]
        chain.add("migration_aborted", event, [body.target], causes=causes).add_guest(event, body.guest)

    def _on_guest_stopped(self, event: ev.Event, body: ev.GuestStopped) -> None:
        if body.reason == "crashed" and not self._data.is_simulation:  # A simulation shows the intervention.
            self._chain.add("guest_crashed", event).add_guest(event, body.guest)
        elif body.reason == "crashed" and (action := self._chain.find_causing_action(event)):
            action.add_guest(event, body.guest)
