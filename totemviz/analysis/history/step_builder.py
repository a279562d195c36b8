"""The rules that say which events and which changes of facts are steps of an incident.

Their causes come from `CausalGraph`. A `ProblemReported` event brings its own text, so a new kind of finding needs no
rule here. The rules for memberships are in `membership_steps` and `departure_steps`, those for HA in `ha_steps`, and
those for writes in `write_steps`.
"""

from __future__ import annotations

import textwrap

import msgspec

from totemviz.analysis.history.ha_steps import HaSteps
from totemviz.analysis.history.history_data import Handlers, HistoryData, TimelineSource
from totemviz.analysis.history.incident_steps import (
    EXIT_KINDS,
    REPEAT_WINDOW_NS,
    ROUTINE_ACTIONS,
    SPREAD_WINDOW_NS,
    STEP_TYPES,
    IncidentStep,
    StepRole,
    StepType,
)
from totemviz.analysis.history.lane_wording import LANE_TEMPLATES
from totemviz.analysis.history.membership_steps import MembershipSteps
from totemviz.analysis.history.recoveries import (
    REPAIR_ACTIONS,
    find_recovery_causes,
    find_recurring_fault,
)
from totemviz.corosync.effects import ConfigReloaded, DaemonExited, QuorumChanged
from totemviz.narration.formatting import format_duration
from totemviz.narration.templates import ENGINE
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state.cluster_data import MIGHT_RUN_TWICE_FINDING, PLANNED_STOP_FINDING
from totemviz.state.fact_log import FactChange
from totemviz.state.facts import (
    BLOCKED_STATUSES,
    CLEAN_EXIT_REASONS,
    DUPLICATE_STATUSES,
    GUEST_OUTAGES,
    OFFLINE_STATUSES,
    Component,
    FactKey,
    Status,
    get_disk_fault_status,
)
from totemviz.state.link_impairments import measure_delay
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.units import SECOND

MAX_CARD_TEXT_WIDTH = 44


MAX_REBOOT_NS = 600 * SECOND
"""A boot within this time ends the absence of a node."""

_SILENCE_KINDS = ("node_silent", "node_missed", "node_isolated", "node_stalled")

_LINK_SETTINGS = {
    "delay": ("max_delay_ns", ev.NORMAL_DELAY_NS),
    "duplicate": ("duplicate_percent", 0),
    "loss": ("loss_percent", 0),
}
"""For each action that changes links, the field of `LinkChanged` and its highest normal value."""
_FINDING_ROLES = {PLANNED_STOP_FINDING: StepRole.NEUTRAL, "write_recovered": StepRole.DATA}
"""The roles of the findings that are neither warnings nor problems."""

TEMPORARY_FAULTS = ("fail_switch", "flap_link", "pause", "stall_disk")
"""The actions whose faults end at a scheduled time."""

_REBOOT_OR_RESTART = msgspec.structs.replace(
    STEP_TYPES["corosync_restarted"],
    subject="{nodes} rebooted or",
    inferred_verb="restarted corosync",
    subject_has_verb=True,
)

_KINDS_BY_SILENCE = {
    "kept": "token_held",
    "lost": "token_lost",
    "one of them": "token_late",
    "cut off": "node_isolated",
    "stalled": "node_stalled",
    "missed": "node_missed",
}


class StepBuilder:
    """Adds the steps of incidents to a `HistoryData`.

    Pass each change of a fact to `add_change`. After the changes that an event has made, call
    `handlers[type(event.body)]`, if there is one, with the event and its body.
    """

    def __init__(self, data: HistoryData) -> None:
        self._known_quorum: dict[FactKey, Status] = {}
        self._data, self._chain = data, data.chain
        self._memberships = MembershipSteps(data)
        self._cut_links: set[tuple[int, int]] = set()
        self._failed_links: set[tuple[IncidentStep, int, int, int]] = set()
        """The knet links that packet loss has taken down so far, as (action, node ID, peer ID, link number)."""
        self._switch_back_ns = 0
        """When the failed switch works again. With a redundant link, its failure cuts no link."""
        self._latest_addition: ev.Event | None = None
        """The latest `NodeAdded` event. The links of that node are cut at once if an outage is in progress."""
        self._restarts: dict[tuple[str, int], IncidentStep] = {}
        """The requests to restart a service that hasn't started yet, by (process, node ID)."""
        self._failovers: dict[int, IncidentStep] = {}
        self._link_choices: dict[int, tuple[ev.Event, int]] = {}
        """For each node, the latest event in which knet chose one of several links to or from it, and that link."""
        self._supported_by_qdevice: set[int] = set()
        self.handlers: Handlers = {
            ev.HaCommandIgnored: lambda event, _: self._chain.add_on_node("command_ignored", event),
            ev.BootStalled: self._on_boot_stalled,
            ev.Intervened: self._on_intervened,
            ev.NodeFenced: self._on_node_fenced,
            ev.DiskFaulted: self._on_disk_faulted,
            ev.LinkChanged: self._on_link_changed,
            ev.NodeAdded: self._on_node_added,
            ev.ProblemReported: self._on_problem_reported,
            ev.NodePoweredOff: self._on_powered_off,
            ev.NodeBooted: self._on_booted,
            ev.ProcessStarted: self._on_process_started,
            ev.ProcessKilled: self._on_process_killed,
            DaemonExited: self._on_corosync_exited,
            ConfigReloaded: self._on_config_reloaded,
            pmxcfs.PmxcfsExited: self._on_pmxcfs_exited,
            ev.NicChanged: self._on_nic_changed,
            ev.HostLinkChanged: self._on_knet_link_changed,
            ev.CaptureGap: self._on_capture_gap,
            ev.CaptureEnded: self._on_capture_ended,
            ev.NodeSilent: self._on_node_silent,
            totem.MembershipInstalled: self._memberships.add_membership,
            QuorumChanged: self._on_quorum_changed,
            ev.QdeviceVoted: self._on_qdevice_voted,
            **HaSteps(data).handlers,
        }

    # Changes of facts

    def add_change(self, change: FactChange) -> None:
        """Add the step that a change of a fact stands for, if there is one."""
        event, old, new = change.event, change.old_fact.status, change.fact.status
        if change.key.component is Component.QUORUM:  # It can be unknown between the lines of two logs.
            old = self._known_quorum.get(change.key, old)
            is_open = new in (Status.UNKNOWN, Status.QUORUM_OUTDATED, Status.QUORUM_PENDING)
            self._known_quorum[change.key] = old if is_open else new
        elif change.key.component is Component.NETWORK and old is not new:
            self._add_link_change(change)
        elif change.key.component is Component.COROSYNC and new is Status.RUNNING:
            self._note_running_corosync(change)
        if event is None or old is new:
            return
        match change.key.component:
            case Component.HOST if old in OFFLINE_STATUSES and new is Status.ONLINE:
                if self._chain.find_causing_action(event) is None:
                    self._chain.add("booted", event, [int(change.key.owner)])
            case Component.COROSYNC if old is Status.RUNNING and isinstance(event.body, ev.NodeBooted):
                if event.id not in self._chain.by_event:  # The log doesn't show how the node went down.
                    self._chain.add_on_node("booted", event)
            case Component.PMXCFS | Component.COROSYNC if change.key.owner == event.node:
                self._add_daemon_change(change, event)
            case Component.QUORUM if new is Status.NO_QUORUM:
                had_quorum = old is Status.QUORATE or (old is Status.QUORUM_PENDING and self._data.is_simulation)
                self._add_quorum_loss(int(change.key.owner), event, had_quorum=had_quorum)
            case Component.QUORUM if new is Status.QUORATE and (
                old is Status.NO_QUORUM or self._restores_quorum(event, old)
            ):
                causes = find_recovery_causes(self._chain, event)
                loss = find_recurring_fault(self._data, "quorum_lost", causes)
                self._chain.add("quorum_regained", event, [int(change.key.owner)], causes=causes, ends=loss)
            case Component.WATCHDOG if new is Status.RESET_DUE and self._data.graph.is_due_to_pause(event):
                self._chain.add_on_node("watchdog_expired", event)
            case Component.GUEST if new in DUPLICATE_STATUSES and old not in DUPLICATE_STATUSES:
                self._chain.add("guest_duplicated", event).add_guest(event, str(change.key.owner))
            case Component.GUEST if isinstance(event.body, ev.GuestStarted):
                was_stopped = old is Status.STOPPED and self._data.is_simulation and not event.body.source
                if was_stopped or old in GUEST_OUTAGES or self._ends_logged_outage(event, event.body.guest, old):
                    self._chain.add_on_node("guest_restarted", event).add_guest(event, event.body.guest)

    def _note_running_corosync(self, change: FactChange) -> None:
        """Note a process that started before its log begins, so that the next start counts as a restart."""
        node = int(change.key.owner)
        if self._data.source is TimelineSource.LOG and change.event and change.event.node == node:
            known = self._data.facts.state.nodes[node]
            if known.corosync_started_ns < 0 and known.booted_ns <= 0:
                self._memberships.note_process(node)

    def _restores_quorum(self, event: ev.Event, old: Status) -> bool:
        """Return whether a node that has just started gains quorum together with nodes that had lost it."""
        if not isinstance(event.body, QuorumChanged) or (old is Status.UNKNOWN and not self._data.is_simulation):
            return False
        if old is Status.QUORUM_PENDING and self._data.is_simulation:
            return False  # The node has reported quorum all along.
        members = event.body.members or self._data.facts.state.nodes[event.node].members or (event.node,)
        statuses = (self._known_quorum.get(FactKey(node, Component.QUORUM)) for node in members)
        recent = self._chain.find_recent(["quorum_regained"], event.time_ns - SPREAD_WINDOW_NS, members)
        return bool(recent) or Status.NO_QUORUM in statuses

    def _ends_logged_outage(self, start: ev.Event, guest: str, old: Status) -> bool:
        """Return whether a guest in a log starts after its error state, or after it was stopped for a reboot."""
        if self._data.source is not TimelineSource.LOG:
            return False
        if old is Status.STOPPED and self._chain.find_recent(EXIT_KINDS, start.time_ns - MAX_REBOOT_NS, [start.node]):
            return True
        latest = next((step for step in reversed(self._chain.steps) if guest in step.guests), None)
        return latest is not None and latest.kind == "finding:guest_failed"

    def _add_quorum_loss(self, node: int, event: ev.Event, *, had_quorum: bool) -> None:
        """Add a step for a node without quorum.

        If a fault interrupts the first startup of the cluster, the step says that the node still has no quorum at the
        end of the startup. Otherwise, it would come before the fault and have no cause.
        """
        has_later_action = any(
            step.type.role is StepRole.ACTION and step.event_id > event.id for step in self._chain.steps
        )
        if has_later_action and not self._chain.find_causes(event, can_add=False):
            end_ns = self._data.facts.state.nodes[node].startup_end_ns
            step = self._chain.add("quorum_lost", event, [node], time_ns=end_ns)
            step.set_detail(event, "still no quorum")
            step.is_at_startup |= step.event_id == event.id
            return
        kinds = ("quorum_lost", "left", "removed", "booted") if self._data.is_simulation else ("quorum_lost",)
        was_lost_before = any(step.kind in kinds and node in step.nodes for step in self._chain.steps)
        is_at_start = was_lost_before and not had_quorum
        causes: list[IncidentStep] | None = [] if is_at_start and self._data.source is TimelineSource.LOG else None
        earlier = (one for one in self._chain.list_open("quorum_lost") if node in one.nodes and not one.is_at_startup)
        if is_at_start and self._data.is_simulation and any(earlier):
            self._chain.close("quorum_lost")  # A start without quorum doesn't repeat a loss of quorum.
        step = self._chain.add("quorum_lost", event, [node], causes=causes)
        # Log lines within the same second can be out of order.
        step.causes = [cause for cause in step.causes if cause.kind != "rejoined"]
        is_at_start &= self._data.is_simulation
        step.set_detail(event, "started without quorum" if is_at_start else "")
        step.is_at_startup = is_at_start and (step.is_at_startup or step.event_id == event.id)
        if had_quorum and self._data.source is TimelineSource.LOG:
            self._note_other_quorum_losses(step)

    def _note_other_quorum_losses(self, step: IncidentStep) -> None:
        """Reword a loss of quorum if other nodes already lack it, so that its count isn't read as the total."""
        others = (self._data.facts.get_fact(node, Component.QUORUM) for node in self._data.names.keys() - step.nodes)
        if len(step.nodes) > 2 and any(fact.status is Status.NO_QUORUM for fact in others):
            step.detail = "also lose quorum"

    def _add_daemon_change(self, change: FactChange, event: ev.Event) -> None:
        chain, daemon, new = self._chain, change.key.component, change.fact.status
        if new is Status.FAILED:
            self._chain.add_on_node("pmxcfs_failed", event)
        elif event.body == ev.PmxcfsGroupChanged(is_member=True) and self._data.source is TimelineSource.LOG:
            chain.add_on_node("pmxcfs_rejoined", event, [])
        elif new is Status.RESYNCING and (blocked := self._data.graph.find_block_of_sync(event)) >= 0:
            peer = self._data.graph.timeline[blocked].node
            chain.add_on_node("sync_stalled", event).set_detail(event, self._data.format_nodes([peer]))
        elif new is Status.LEFT_GROUP:
            # pmxcfs leaves its group if it receives a pending write after a loss of quorum.
            losses = chain.find_recent(["quorum_lost"], event.time_ns - SECOND, [event.node])
            chain.add_on_node("pmxcfs_left", event, losses or None)
        elif new is Status.STALLED and isinstance(event.body, ev.ProcessResumed):
            began_ns = max(0, event.time_ns - event.body.blocked_ns)
            stalls = (step for step in chain.steps if step.kind == "node_stalled" and event.node in step.nodes)
            shown = next((step for step in stalls if abs(step.last_ns - began_ns) < REPEAT_WINDOW_NS), None)
            chain.by_event[event.id] = shown or chain.add("node_stalled", event, [event.node], time_ns=began_ns)
        elif new in BLOCKED_STATUSES and new is not Status.PAUSED:  # A pause has the step of its intervention.
            self._add_block(change, event)
        elif change.old_fact.status in BLOCKED_STATUSES and isinstance(event.body, ev.ProcessResumed):
            block = change.old_event
            origin = None if block is None else chain.by_event.get(block.id) or chain.find_causing_action(block)
            # The block isn't the cause of its own end, but a repair is.
            repairs = [cause for cause in chain.find_causes(event, max_steps=2) if cause.kind == "repair_disk"]
            step = chain.add("resumed", event, [event.node], causes=repairs, ends=origin)
            # A repetition keeps the process name. Otherwise, the card would move to the corosync lane.
            is_only_daemon = len(event.body.processes) == 1 and (step.event_id == event.id or step.process == daemon)
            step.process = daemon if is_only_daemon else ""

    def _add_block(self, change: FactChange, event: ev.Event) -> None:
        """Add the step for a blocked daemon. Consecutive waits of pmxcfs with the same cause are a single block."""
        chain, daemon, end = self._chain, change.key.component, change.old_event
        wait = self._data.facts.state.nodes[event.node].waits.get(daemon)
        is_continued = change.old_fact.status is Status.PAUSED and wait is not None and wait.since_ns < event.time_ns
        if is_continued and (blocks := chain.find_recent([f"{daemon}_blocked"], 0, [event.node])):
            chain.by_event[event.id] = blocks[0]
            return
        resume = chain.by_event.get(end.id) if end is not None and end.time_ns == event.time_ns else None
        if end and resume and resume.ends and (resume.process, resume.nodes) == (Component.PMXCFS, [event.node]):
            has_effects = any(resume in step.causes for step in chain.steps)
            if resume.ends.causes == chain.find_causes(event, can_add=False) and not has_effects:
                chain.retract(end)
                chain.by_event[event.id] = resume.ends
                return
        # In the article model, one event blocks both daemons, and either of them can have made the request.
        pmxcfs_block = chain.by_event.get(event.id) if change.fact.status is Status.BLOCKED_BY_PMXCFS else None
        chain.add_on_node(f"{daemon}_blocked", event, None if pmxcfs_block is None else [pmxcfs_block])

    # Interventions

    def _on_intervened(self, event: ev.Event, body: ev.Intervened) -> None:
        if body.action in ROUTINE_ACTIONS:
            return
        if body.has_no_effect and body.action not in REPAIR_ACTIONS:  # Unneeded repairs get their own text.
            nodes = [event.node] if event.node else []
            name = body.action.replace("_", " ")
            subject = f"{name} on {self._data.format_nodes(nodes)}" if nodes else name
            self._chain.add_action("no_effect", event, nodes, subject, "")
        else:
            self._add_action(event, body)

    def _add_action(self, event: ev.Event, body: ev.Intervened) -> None:
        style, facts = STEP_TYPES[body.action], self._data.facts
        ends_fault, is_unneeded = _ends_fault(body), self._is_repair_unneeded(event, body)
        variables = {"cluster": facts.state, "ends_fault": ends_fault, "is_unneeded": is_unneeded, **body.arguments}
        if "jitter" in body.arguments:
            variables |= measure_delay((body.arguments["delay"], body.arguments["jitter"]))._asdict()
        # The event files of earlier versions lack the arguments that the templates need.
        is_described = bool(body.arguments) or "{{" not in style.process + style.detail
        lines = (template and ENGINE.render(template, variables) for template in (style.process, style.detail))
        process, detail = lines if is_described else split_description(body.text, ("action", body.action))
        is_flapping = any(end_ns > event.time_ns for end_ns in facts.state.flapping_until_ns.values())
        if body.action == "restart" and facts.get_fact(event.node, Component.HOST).status not in OFFLINE_STATUSES:
            process, detail = "services", "start requested"  # They might all be running already.
        elif body.action in _LINK_SETTINGS and is_described:
            process = self._name_links(body)
        elif is_unneeded and body.action == "heal" and is_flapping:
            process, detail = "the repair doesn't", "stop the flapping"
        elif is_unneeded:
            process, detail = ("no cut links", "to restore") if body.action == "heal" else (process, "needs no repair")
        elif body.action == "partition" and is_described:
            process = self._data.format_nodes([node if node != "qnetd" else 0 for node in body.arguments["nodes"]])
        ends = (event.node, *body.arguments.get("nodes", ()), *map(body.arguments.get, ("source", "target")))
        nodes = [node for node in dict.fromkeys(ends) if node in facts.state.nodes]
        step = self._chain.add_action(body.action, event, nodes, process, detail)
        if not is_described:
            step.custom_type = msgspec.structs.replace(style, subject="{process}", verb="{detail}")
        step.ends_fault, step.is_ineffective = ends_fault, is_unneeded
        if body.action == "restart_service":
            self._restarts[process, event.node] = step
        elif body.action == "expected_votes" and is_described:
            step.can_restore_quorum = body.arguments["votes"] <= facts.state.nodes[event.node].expected_votes
        elif body.action == "fail_switch":
            self._switch_back_ns = max(self._switch_back_ns, event.time_ns + body.arguments.get("duration", 0))
        elif body.action == "heal" and not nodes:
            self._switch_back_ns = 0

    def _is_repair_unneeded(self, event: ev.Event, body: ev.Intervened) -> bool:
        if body.action in _LINK_SETTINGS and _ends_fault(body):
            field, normal = _LINK_SETTINGS[body.action]
            links = (link for link in self._data.facts.state.links.values() if _selects_link(body, link))
            return all(getattr(link, field) <= normal for link in links)
        if body.action == "repair_disk":
            return not self._data.facts.state.nodes[event.node].has_disk_fault(event.time_ns)
        return body.action == "heal" and not self._cut_links and event.time_ns >= self._switch_back_ns

    def _name_links(self, body: ev.Intervened) -> str:
        """Return the first line of the card of an intervention that selects links, such as `links from C`."""

        def name(*ends: int | str) -> str:
            return self._data.format_nodes([end if isinstance(end, int) else 0 for end in ends])

        nodes, source, target = map(body.arguments.get, ("nodes", "source", "target"))
        if nodes:
            return f"{name(*nodes)} ↔ others" if nodes[1:] else f"{name(*nodes)}'s links"
        if source and target:
            return f"{name(source)} → {name(target)}"
        return f"links from {name(source)}" if source else f"links to {name(target)}" if target else "network"

    def _on_disk_faulted(self, event: ev.Event, body: ev.DiskFaulted) -> None:
        if self._chain.find_causing_action(event) is None:
            self._chain.add_on_node("disk_failed", event).detail = LANE_TEMPLATES[
                get_disk_fault_status(body.fault)
            ].labels[0]

    def _on_node_added(self, event: ev.Event, body: ev.NodeAdded) -> None:
        self._latest_addition = event

    def _on_link_changed(self, event: ev.Event, body: ev.LinkChanged) -> None:
        link = body.source, body.target
        was_cut = link in self._cut_links
        (self._cut_links.add if body.cut else self._cut_links.discard)(link)
        action = self._chain.find_causing_action(event)
        if action is not None and action.kind == "heal" and was_cut and not body.cut:
            action.restored_links.update(self._data.facts.state.nodes.keys() & link)
        if action is None or action.kind not in TEMPORARY_FAULTS:
            return
        added = self._latest_addition
        is_inherited = added is not None and added.time_ns == event.time_ns and added.node in link
        if body.cut and event.time_ns > action.last_ns and not (was_cut or is_inherited):
            action.repeats_ns.append(event.time_ns)
            for node in action.nodes:  # The card of the previous recovery no longer describes the present.
                action.reports_ns.setdefault(node, [action.time_ns]).append(event.time_ns)
        elif was_cut and not body.cut:
            step = self._chain.add("links_restored", event, action.nodes, causes=[], ends=action)
            step.process = "NIC on" if action.kind == "flap_link" else "switch port for" if action.nodes else "switch"
            if step.time_ns == event.time_ns:  # Each link has an event, and the fault ends only with the last one.
                step.event_id = event.id

    # Hosts and processes

    def _on_problem_reported(self, event: ev.Event, body: ev.ProblemReported) -> None:
        kind, subject, verb = f"finding:{body.finding}", _to_template(body.subject), _to_template(body.summary)
        latest = self._chain.get_latest(kind)
        if latest is not None and self._data.graph.timeline[latest.event_id].body.variant != body.variant:
            self._chain.close(kind)  # The words of a shared card must be true for all of its nodes.
        step = self._chain.add_on_node(kind, event)
        if body.guest:
            step.add_guest(event, body.guest)
        role, weight = (StepRole.WARNING, 4) if body.is_harmless else (StepRole.PROBLEM, 7)
        role = _FINDING_ROLES.get(body.finding, role)
        step.custom_type = StepType(subject, verb, role, weight, body.lane, also_about=body.also_about)
        if body.finding == MIGHT_RUN_TWICE_FINDING:
            step.custom_type = msgspec.structs.replace(STEP_TYPES["guest_duplicated"], verb=verb)

    def _on_powered_off(self, event: ev.Event, body: ev.NodePoweredOff) -> None:
        cause = self._chain.by_event.get(event.cause)
        is_planned = cause is not None and cause.type.role is StepRole.NEUTRAL
        if not (self._data.is_simulation or is_planned):
            self._chain.add_on_node("log_broke_off" if body.is_undated else "powered_off", event)

    def _on_booted(self, event: ev.Event, body: ev.NodeBooted) -> None:
        """Add the boot of a node that wasn't known to be offline, unless it is one of the routine boots in a log."""
        self._memberships.forget_process(event.node)
        kinds = (kind for kind in self._chain.list_kinds() if kind != "booted")
        recent = self._chain.find_recent(kinds, event.time_ns - MAX_REBOOT_NS, [event.node])
        if not self._data.is_simulation and (event.inferred or recent) and event.id not in self._chain.by_event:
            self._chain.add_on_node("booted", event)

    def _on_process_started(self, event: ev.Event, body: ev.ProcessStarted) -> None:
        if (body.process, event.node) in self._restarts:
            request = self._restarts.pop((body.process, event.node))
            # A boot or the user can start the service earlier.
            has_booted = self._data.facts.state.nodes[event.node].booted_ns > request.time_ns
            if not (has_booted or self._chain.find_recent(["restart"], request.time_ns, [event.node])):
                self._chain.close("service_started")
                self._chain.add_on_node("service_started", event, [request]).process = body.process
        if body.process == Component.COROSYNC and self._data.is_simulation:
            self._supported_by_qdevice.discard(event.node)  # A node that is still starting has no vote to lose.
        if self._data.source is TimelineSource.LOG:
            self._add_start_after_stop(event, body.process)
        # A capture doesn't show an exit. If the node is back before it is removed, the new process is the only sign.
        since_ns = self._memberships.forget_process(event.node) if body.process == Component.COROSYNC else None
        if since_ns is not None and not self._chain.find_recent(EXIT_KINDS, since_ns, [event.node]):
            self._add_new_process(event)
        elif body.process == Component.COROSYNC and not self._data.is_simulation:
            is_log = self._data.source is TimelineSource.LOG
            absences = _SILENCE_KINDS if is_log else (*_SILENCE_KINDS, "node_vanished", "quorum_lost", "removed")
            kinds = (*absences, *EXIT_KINDS, "booted", "rejoined")
            latest = self._chain.find_recent(kinds, self._data.facts.state.nodes[event.node].booted_ns, [event.node])
            if latest and latest[0].kind in absences:  # Nothing else shows that the old process has ended.
                self._add_new_process(event)

    def _add_new_process(self, event: ev.Event) -> None:
        step = self._chain.add_on_node("corosync_restarted", event, [])
        if self._data.source is TimelineSource.CAPTURE and event.inferred:  # Packets don't show a boot.
            step.custom_type = _REBOOT_OR_RESTART

    def _add_start_after_stop(self, event: ev.Event, process: str) -> None:
        """Add the start of a daemon whose clean stop has a card, unless a boot or a rejoin shows its return."""
        kind = "finding:pmxcfs_stopped" if process == Component.PMXCFS else f"finding:{PLANNED_STOP_FINDING}"
        latest = self._chain.find_recent((kind, "booted", "left", "removed", "service_started"), 0, [event.node])
        if latest and latest[0].kind == kind:
            self._chain.close("service_started")
            self._chain.add_on_node("service_started", event, []).process = process

    def _on_boot_stalled(self, event: ev.Event, body: ev.BootStalled) -> None:
        # The reset or the start explains only why the node tries to boot.
        self._chain.add_on_node("boot_stalled", event, self._chain.find_causes(event)[:1])

    def _on_node_fenced(self, event: ev.Event, body: ev.NodeFenced) -> None:
        step = self._chain.add_on_node("fenced", event)
        if body.is_assumed:
            step.detail = "probably"

    def _on_process_killed(self, event: ev.Event, body: ev.ProcessKilled) -> None:
        is_offline = self._data.facts.get_fact(event.node, Component.HOST).status in OFFLINE_STATUSES
        if not (self._data.is_simulation or is_offline):
            step = self._chain.add_on_node("process_crashed", event)
            step.process, step.detail = body.process, "is killed"  # Logs show this event only for the OOM killer.

    def _on_corosync_exited(self, event: ev.Event, body: DaemonExited) -> None:
        self._memberships.forget_process(event.node)
        if body.reason not in CLEAN_EXIT_REASONS:
            step = self._chain.add_on_node("corosync_restarted" if body.undated_ns else "corosync_exited", event)
            boots = self._chain.find_recent(["booted"], event.time_ns - body.undated_ns, [event.node])
            if body.undated_ns and step.event_id == event.id and event.inferred and not boots:  # A log can omit a boot.
                step.custom_type = _REBOOT_OR_RESTART

    def _on_config_reloaded(self, event: ev.Event, body: ConfigReloaded) -> None:
        if body.problem:
            self._chain.add_on_node("conf_rejected", event)

    def _on_pmxcfs_exited(self, event: ev.Event, body: pmxcfs.PmxcfsExited) -> None:
        if body.signal:
            self._chain.add_on_node("process_crashed", event).process = Component.PMXCFS

    # The network

    def _on_nic_changed(self, event: ev.Event, body: ev.NicChanged) -> None:
        if body.change != "up":
            self._chain.add_on_node("nic_hung" if body.change == "hung" else "nic_down", event)
        elif self._chain.find_recent(["nic_hung", "nic_down"], 0):
            self._chain.add_on_node("nic_up", event)

    def _on_knet_link_changed(self, event: ev.Event, body: ev.HostLinkChanged) -> None:
        if body.change == "best" and self._data.is_simulation:
            self._link_choices[event.node] = self._link_choices[body.host] = event, body.link
        elif body.change == "down" and self._data.is_simulation:
            self._add_failure_of_lossy_link(event, body.host, body.link)
            if body.link and (action := self._chain.find_causing_action(event)) and action.kind == "flap_link":
                action.detail = "on all links"  # Otherwise, the failover would seem to have failed.

    def _add_failure_of_lossy_link(self, event: ev.Event, peer: int, link: int) -> None:
        """Add or repeat the step in which packet loss makes knet on a node mark a link as down."""
        loss, shown = self._chain.find_causing_action(event), self._chain.get_latest("link_down")
        if loss is None or loss.kind != "loss":
            return
        has_failed_before = (key := (loss, event.node, peer, link)) in self._failed_links
        self._failed_links.add(key)
        if shown and loss in shown.causes and event.node in shown.nodes:
            if has_failed_before:  # Without a repetition, the link would seem to have stayed down.
                shown.add_repetition(event)
            return
        pairs, links = ((event.node, peer), (peer, event.node)), self._data.facts.state.links
        is_lossy = any(links[pair].loss_percent for pair in pairs if pair in links)
        if is_lossy and self._cut_links.isdisjoint(pairs):
            self._chain.add_on_node("link_down", event, [loss])

    def _add_link_change(self, change: FactChange) -> None:
        """Add the failure or the return of one of several knet links. Its fact appears only if another link works."""
        node, new = int(change.key.owner), change.fact
        choice, link = self._link_choices.get(node, (None, 0))
        if choice is None or choice.time_ns < change.time_ns:
            return
        if new.status is Status.KNET_LINK_DOWN and new.name not in ("", str(link)):
            step = self._chain.add("failed_over", choice, [node])
            step.process, step.detail = f"link {new.name}", f"link {link}"
            self._failovers[node] = step
        elif new.status is Status.LINKS_UP and (failover := self._failovers.pop(node, None)) is not None:
            causes = find_recovery_causes(self._chain, choice)
            self._chain.add("link_up", choice, [node], causes=causes, ends=failover).process = failover.process

    def _on_capture_gap(self, event: ev.Event, body: ev.CaptureGap) -> None:
        if body.lasted_ns != ev.UNKNOWN:
            self._chain.close("capture_gap")
            self._chain.add_on_node("capture_gap", event, []).detail = format_duration(body.lasted_ns)

    def _on_capture_ended(self, event: ev.Event, body: ev.CaptureEnded) -> None:
        node = self._data.facts.state.nodes[event.node]
        if node.has_vanished and node.vanished_ns == event.time_ns:  # Its lane would otherwise suggest a recovery.
            self._chain.add_on_node("node_vanished", event, [])

    def _on_node_silent(self, event: ev.Event, body: ev.NodeSilent) -> None:
        if body.is_logged_wait:
            return  # The warning or the timeout that reports it has a step.
        kind, chain = _KINDS_BY_SILENCE.get(body.silence_kind, "node_silent"), self._chain
        if body.until_ns == ev.UNKNOWN and kind in ("token_late", "token_held"):
            kind = "token_stopped"
        cause = chain.by_event.get(event.cause)  # The walk through earlier token visits would prove nothing.
        hosts = (self._data.facts.get_fact(node, Component.HOST) for node in body.nodes)
        are_offline = all(host.status in OFFLINE_STATUSES for host in hosts)
        if cause is not None and body.is_attributed and (are_offline or cause.kind == "corosync_exited"):
            chain.by_event[event.id] = cause  # It goes without saying that a node without corosync is silent.
        elif body.is_attributed and (vanished := self._find_vanished_step(body)):
            chain.by_event[event.id] = vanished  # Their silence began earlier, but nobody was there to notice it.
        else:
            nodes = body.nodes if body.is_attributed or kind == "token_held" else ()
            step = chain.add(kind, event, nodes, causes=[] if cause is None else [cause])
            is_one_partition = len(step.nodes) <= len(nodes) < len(self._data.names)
            if kind == "node_isolated" and not is_one_partition:
                step.custom_type = msgspec.structs.replace(step.type, plural_verb="lose contact")
            elif body.is_one_sided:
                step.custom_type = msgspec.structs.replace(step.type, verb="hears no peers")

    def _find_vanished_step(self, silence: ev.NodeSilent) -> IncidentStep | None:
        """Return the latest step in which a node vanished from a capture, if all silent nodes had already done so."""
        nodes = self._data.facts.state.nodes
        times_ns = [nodes[nodeid].vanished_ns for nodeid in silence.nodes if nodeid in nodes]
        have_vanished = min(times_ns, default=-1) >= 0 and 0 <= silence.heard_ns <= max(times_ns)
        return self._chain.get_latest("node_vanished") if have_vanished else None

    # Quorum

    def _on_quorum_changed(self, event: ev.Event, body: QuorumChanged) -> None:
        is_known = self._data.facts.get_fact(event.node, Component.QUORUM).status is Status.NO_QUORUM
        if is_known and (loss := self._chain.get_latest("quorum_lost")) is not None and event.node in loss.nodes:
            self._chain.by_event.setdefault(event.id, loss)  # Both corosync and pmxcfs log the loss.

    def _on_qdevice_voted(self, event: ev.Event, body: ev.QdeviceVoted) -> None:
        outage, supported = self._chain.by_event.get(event.cause), self._supported_by_qdevice
        if body.vote == "granted" and event.node not in supported and self._data.is_simulation:
            self._add_regained_vote(event)
        elif outage is not None and outage.kind in ("finding:qdevice_unreachable", "qdevice_lost"):
            self._chain.by_event[event.id] = outage
        elif body.vote != "granted" and (event.node in supported or self._data.source is TimelineSource.LOG):
            step = self._chain.add_on_node("vote_withheld" if body.vote == "withheld" else "qdevice_lost", event)
            if step.kind == "qdevice_lost" and step.root.kind in ("pause", "resumed", "stall_disk", "disk_fault"):
                step.detail = "loss noticed"  # QNetd had already dropped the node during the stall.
        elif body.vote == "missing" and not self._chain.find_recent(["qdevice_lost"], 0, [event.node]):
            self._chain.add_on_node("qdevice_lost", event)  # A capture might not show the earlier vote.
        (supported.add if body.vote == "granted" else supported.discard)(event.node)

    def _add_regained_vote(self, event: ev.Event) -> None:
        """Add a step if a node that has kept quorum reaches the QDevice again, which no other step would show."""
        losses = [step for step in self._chain.list_open("qdevice_lost") if event.node in step.nodes]
        for loss in losses[-1:]:
            kinds = "quorum_lost", "removed", "left", "qdevice_regained"
            if not self._chain.find_recent(kinds, loss.last_ns, [event.node]):
                causes = find_recovery_causes(self._chain, event)
                self._chain.add("qdevice_regained", event, [event.node], causes=causes, ends=loss)


def split_description(text: str, fallback: tuple[str, str]) -> tuple[str, str]:
    """Return two lines of similar length for the card of a text, or `fallback` if the text is too long.

    A text is never cut, because the time below the lines would seem to complete it.
    """
    for width in range(min(MAX_CARD_TEXT_WIDTH, len(text) // 2 + 6), MAX_CARD_TEXT_WIDTH + 1):
        lines = textwrap.wrap(text, width, break_long_words=False, break_on_hyphens=False)
        if len(lines) <= 2 and all(len(line) <= width for line in lines):
            first, second, *_ = *lines, "", ""
            return first, second
    return fallback


def _selects_link(body: ev.Intervened, link: ev.LinkChanged) -> bool:
    """Return whether an intervention that changes links applies to this link."""
    source, target, fields = link.source or "qnetd", link.target or "qnetd", body.arguments
    if nodes := fields.get("nodes"):
        return (source in nodes) != (target in nodes)
    return (fields.get("source") or source, fields.get("target") or target) == (source, target)


def _ends_fault(body: ev.Intervened) -> bool:
    """Return whether an intervention sets a value back to normal."""
    fields = body.arguments
    is_normal_delay = fields.get("jitter") == 0 and fields["delay"] <= ev.NORMAL_DELAY_NS
    return is_normal_delay or fields.get("power") == "on" or fields.get("percent") == 0


def _to_template(text: str) -> str:
    """Convert a text from a `ProblemReported` event to a line of a `StepType`, in which other braces are escaped."""
    escaped = text.replace("{", "{{").replace("}", "}}")
    return escaped.replace("{{node}}", "{nodes}").replace("{{guest}}", "{guests}")
