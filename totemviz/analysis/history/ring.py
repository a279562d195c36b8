"""The tracker for the token, the membership, quorum, and the QDevice."""

from __future__ import annotations

from collections.abc import Collection

from totemviz.analysis.history.chronicle import Chronicle, Handlers, Source
from totemviz.analysis.history.dominoes import Domino, Role
from totemviz.analysis.history.hosts import find_action
from totemviz.analysis.history.lanes import (
    BRIEF_NS,
    INACTIVE_STATE,
    MEMBERSHIP_LANE,
    QDEVICE_LANE,
    Component,
    LaneState,
    Mark,
    Severity,
    make_state,
)
from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.narration.formatting import RETRANSMIT_TIMEOUT
from totemviz.totem import effects as totem
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.units import SECOND

STARTUP_NS = 5 * SECOND
"""For this long after corosync starts, it is normal to have no quorum."""

_RECOVERY_ROLES = (Role.ACTION, Role.SUCCESS, Role.NEUTRAL)
_TEMPORARY_FAULTS = ("fail_switch", "flap_link", "pause", "stall_disk")
_FORMING = make_state(Severity.WARNING, "forming a new membership", "forming", mark=Mark.FORMING)
_NO_QUORUM = make_state(Severity.FAULT, "no quorum: /etc/pve is read-only", "no quorum")


class TokenTracker:
    """Writes the series and the dominoes of the token and the messages."""

    def __init__(self, chronicle: Chronicle) -> None:
        self._chronicle = chronicle
        self._submitted: dict[int, int] = {}
        self._queued: dict[int, int] = {}
        self.handlers: Handlers = {
            totem.TokenReceived: self._on_token_received,
            totem.TokenReleased: self._on_token_released,
            totem.RetransmitChecked: self._on_retransmit_checked,
            totem.MessagesMulticast: self._on_messages_multicast,
            totem.MessageSubmitted: self._on_message_submitted,
            totem.MessageOrdered: self._on_message_ordered,
            totem.StateEntered: self._on_state_entered,
            totem.MembershipInstalled: self._on_membership_installed,
            ev.TimeoutsChanged: self._on_timeouts_changed,
            ev.CaptureGap: lambda event, body: chronicle.token_waits.open_waits.clear(),
            ev.ProcessKilled: self._on_process_ended,
            DaemonExited: self._on_process_ended,
        }

    def _on_token_received(self, event: ev.Event, body: totem.TokenReceived) -> None:
        self._chronicle.token_waits.restart(event.node, event.time_ns)

    def _on_token_released(self, event: ev.Event, body: totem.TokenReleased) -> None:
        if body.reason != RETRANSMIT_TIMEOUT:
            return
        self._chronicle.tokens_resent.add(event.time_ns)
        # Nodes resend the token during every stall. That is a step of the story only if it replaces a lost packet.
        causes = self._chronicle.chain.find_causes(event, can_add=False, max_steps=3)
        if causes and causes[0].kind in ("packets_lost", "drop_token", "drop_packet"):
            self._chronicle.chain.add("token_resent", event, causes=causes)

    def _on_retransmit_checked(self, event: ev.Event, body: totem.RetransmitChecked) -> None:
        is_logged = not (self._chronicle.is_simulation or event.inferred)  # A log shows only the requests.
        if resent := body.requested if is_logged else body.resent:
            self._chronicle.messages_resent.add(event.time_ns, len(resent))
            self._chronicle.chain.add("messages_resent", event)

    def _on_messages_multicast(self, event: ev.Event, body: totem.MessagesMulticast) -> None:
        if body.count > 0:
            self._chronicle.messages_sent.add(event.time_ns, body.count)

    def _on_message_submitted(self, event: ev.Event, body: totem.MessageSubmitted) -> None:
        self._submitted[event.node] = body.number
        self._set_queue_depth(event, self._queued.get(event.node, 0) + 1)

    def _on_message_ordered(self, event: ev.Event, body: totem.MessageOrdered) -> None:
        if body.numbers and event.node in self._submitted:
            self._set_queue_depth(event, self._submitted[event.node] - body.numbers[-1])

    def _set_queue_depth(self, event: ev.Event, depth: int) -> None:
        self._queued[event.node] = depth
        self._chronicle.queue_depth.add(event.time_ns, sum(self._queued.values()))

    def _on_state_entered(self, event: ev.Event, body: totem.StateEntered) -> None:
        if body.state != "GATHER" or body.reason != GatherReason.TOKEN_LOST_OPERATIONAL:
            return
        chronicle = self._chronicle
        chronicle.token_timeouts.add(event.time_ns)
        chronicle.chain.add("token_timeout", event)
        if chronicle.source is Source.LOG:  # This is the only wait for the token that a log proves.
            since_ns = event.time_ns - chronicle.get_timeout_ns("token", event.time_ns)
            chronicle.token_waits.add_wait(since_ns, event.time_ns)
            chronicle.token_waits.open_waits[event.node] = since_ns

    def _on_membership_installed(self, event: ev.Event, body: totem.MembershipInstalled) -> None:
        waits = self._chronicle.token_waits
        if self._chronicle.source is Source.LOG:
            waits.stop(event.node, event.time_ns)
        elif self._chronicle.source is Source.CAPTURE:
            for node in set(body.left) - set(body.unannounced):
                waits.open_waits.pop(node, None)

    def _on_timeouts_changed(self, event: ev.Event, body: ev.TimeoutsChanged) -> None:
        self._chronicle.timeout_changes.append((event.time_ns, body.timeouts_ms))

    def _on_process_ended(self, event: ev.Event, body: ev.ProcessKilled | DaemonExited) -> None:
        if isinstance(body, DaemonExited) or body.process == Component.COROSYNC:
            self._chronicle.token_waits.stop(event.node, event.time_ns)
            self._set_queue_depth(event, 0)


class MembershipTracker:
    """Writes the membership lane, the QDevice lane, and the quorum lane of each node."""

    def __init__(self, chronicle: Chronicle) -> None:
        self._chronicle = chronicle
        self._memberships: dict[int, tuple[int, ...]] = {}
        self._departed: set[int] = set()
        self._started_ns: dict[int, int] = {}
        self._is_quorate: dict[int, bool] = {}
        self._qdevice_votes: dict[int, str] = {}
        self._is_qnetd_powered = True
        self.handlers: Handlers = {
            totem.StateEntered: self._on_state_entered,
            totem.MembershipInstalled: self._on_membership_installed,
            QuorumChanged: self._on_quorum_changed,
            # An excerpt of a log can omit that a node rejoined before it failed again.
            ev.NodeSilent: lambda event, body: self._departed.difference_update(body.nodes),
            ev.QdeviceVoted: self._on_qdevice_voted,
            ev.QnetdConnectionsChanged: self._on_qnetd_changed,
            ev.ProcessStarted: self._on_process_started,
            ev.ProcessKilled: self._on_process_ended,
            DaemonExited: self._on_process_ended,
        }

    # Membership

    def _on_state_entered(self, event: ev.Event, body: totem.StateEntered) -> None:
        if body.state == "GATHER" and (event.node in self._memberships or not self._chronicle.is_simulation):
            self._chronicle.lanes[MEMBERSHIP_LANE].append(event.time_ns, _FORMING)

    def _on_membership_installed(self, event: ev.Event, body: totem.MembershipInstalled) -> None:
        chronicle, lane, members = self._chronicle, self._chronicle.lanes[MEMBERSHIP_LANE], set(body.members)
        if not members:
            return
        before = (members | set(body.left)) - set(body.joined)
        if chronicle.source is Source.CAPTURE and lane.states[1:] == [_FORMING] and before:
            # The first change in a capture reveals the membership that the capture began with.
            forming_ns = lane.pop()
            lane.append(0, self._describe_memberships([before]))
            lane.append(forming_ns, _FORMING)
        self._memberships = {node: ring for node, ring in self._memberships.items() if members.isdisjoint(ring)}
        self._memberships |= dict.fromkeys(body.members, body.members)
        state = self._describe_memberships(set(self._memberships.values()))
        # Memberships come and go while a cluster starts.
        is_starting = chronicle.is_simulation and event.time_ns < STARTUP_NS and not chronicle.chain.dominoes
        if not is_starting:
            self._add_membership_dominoes(event, body)
        elif state.is_problem:
            state = make_state(Severity.HEALTHY, "starting")
            self._check_startup_at(STARTUP_NS)
        was_brief = lane.current == _FORMING and event.time_ns - lane.times_ns[-1] < BRIEF_NS
        lane.append(lane.pop() if was_brief else event.time_ns, state)

    def _check_startup_at(self, time_ns: int) -> None:
        def check() -> None:
            if self._chronicle.lanes[MEMBERSHIP_LANE].current != _FORMING:
                self._update_membership_lane(time_ns)

        self._chronicle.call_at(time_ns, check)

    def _add_membership_dominoes(self, event: ev.Event, body: totem.MembershipInstalled) -> None:
        chronicle, chain = self._chronicle, self._chronicle.chain
        is_majority = 2 * len(body.members) > len(chronicle.names)
        # A minority reports that all the others have failed, but it is the minority that was removed.
        is_outcast = not is_majority and self._is_outnumbered(body)
        # A node that resumes after a pause lists its peers as both failed and joined.
        gone = [node for node in body.left if node not in body.members and node not in self._departed]
        failed = [node for node in gone if node in body.unannounced]
        removed = [node for node in body.members if node not in self._departed] if is_outcast else failed
        if left := [node for node in gone if node not in failed]:
            chain.add("left", event, left)
            for node in left if chronicle.source is Source.CAPTURE else ():
                stopped = make_state(Severity.OFFLINE, "stopped", inferred=True)
                chronicle.set_state(node, Component.COROSYNC, event.time_ns, stopped)
        if removed:
            domino = chain.add("removed", event, removed)
            if set(domino.nodes) == set(chronicle.names):
                domino.kind = "split"
        elif body.unannounced and (latest := chain.get_latest("removed")):
            chain.by_event[event.id] = latest
            # A capture of an isolated node shows its membership, but not what led to it.
            found = chain.find_causes(event, can_add=False) if not latest.causes else ()
            latest.causes += [cause for cause in found if cause.order < latest.order]
        self._departed.update(removed, left)
        if is_majority and (returned := self._departed.intersection(body.members)):
            chain.add("rejoined", event, sorted(returned), causes=self._find_recovery_causes(event))
            self._departed -= returned

    def _find_recovery_causes(self, event: ev.Event) -> list[Domino]:
        """Return the causes of a recovery. Its causal path can lead through the very fault that it ends."""
        causes = self._chronicle.chain.find_causes(event, can_add=False)
        return [cause for cause in causes if cause.type.role in _RECOVERY_ROLES and cause.kind not in _TEMPORARY_FAULTS]

    def _is_outnumbered(self, body: totem.MembershipInstalled) -> bool:
        """Return whether a new membership has lost more running nodes than it has kept."""
        states = (self._chronicle.get_state(node, Component.COROSYNC) for node in body.unannounced)
        running = sum(state.severity in (Severity.HEALTHY, Severity.UNKNOWN) for state in states)
        # In a tie, only a simulation knows that the other half is still running.
        return running > len(body.members) or (running == len(body.members) and self._chronicle.is_simulation)

    def _update_membership_lane(self, time_ns: int) -> None:
        self._chronicle.lanes[MEMBERSHIP_LANE].append(
            time_ns, self._describe_memberships(set(self._memberships.values()))
        )

    def _describe_memberships(self, memberships: Collection[Collection[int]]) -> LaneState:
        if not memberships:
            return make_state(Severity.OFFLINE, "no node is running", "none")
        chronicle, rings = self._chronicle, sorted(memberships, key=lambda ring: (-len(ring), min(ring)))
        size, total = len(rings[0]), len(chronicle.names)
        if size >= total:
            everyone = {1: "1 node", 2: "both nodes"}.get(size, f"all {size} nodes")
            return make_state(Severity.HEALTHY, everyone, f"{size}/{total}")
        # Half of the nodes can be quorate, for example with a QDevice. The quorum lanes show whether they are.
        severity = Severity.WARNING if 2 * size >= total else Severity.FAULT
        if len(rings) > 1:
            partitions = " │ ".join(chronicle.format_nodes(ring) for ring in rings)
            return make_state(severity, f"split: {partitions}", "split", f"{size}/{total}")
        if total - size > 2:
            return make_state(severity, f"{size} of {total} nodes", f"{size}/{total}")
        without = f"without {chronicle.format_nodes(set(chronicle.names) - set(rings[0]))}"
        return make_state(severity, f"{size} of {total} nodes, {without}", without, f"{size}/{total}")

    def _on_process_started(self, event: ev.Event, body: ev.ProcessStarted) -> None:
        if body.process == Component.COROSYNC:
            self._started_ns[event.node] = event.time_ns
            self._is_quorate.pop(event.node, None)

    def _on_process_ended(self, event: ev.Event, body: ev.ProcessKilled | DaemonExited) -> None:
        if isinstance(body, ev.ProcessKilled) and body.process != Component.COROSYNC:
            return
        self._is_quorate.pop(event.node, None)
        self._qdevice_votes.pop(event.node, None)
        if self._chronicle.get_state(event.node, Component.QUORUM).severity > Severity.UNKNOWN:
            self._chronicle.set_state(event.node, Component.QUORUM, event.time_ns, INACTIVE_STATE)
        ring = self._memberships.pop(event.node, None)
        if ring is not None and ring not in self._memberships.values() and self._chronicle.is_simulation:
            self._update_membership_lane(event.time_ns)

    # Quorum

    def _on_quorum_changed(self, event: ev.Event, body: QuorumChanged) -> None:
        chronicle, node = self._chronicle, event.node
        was_quorate, self._is_quorate[node] = self._is_quorate.get(node), body.quorate
        if body.quorate:
            if chronicle.get_state(node, Component.QUORUM) == _NO_QUORUM:
                chronicle.chain.add("quorum_regained", event, [node], causes=self._find_recovery_causes(event))
            chronicle.set_state(node, Component.QUORUM, event.time_ns)
        elif was_quorate is not False:
            started_ns = self._started_ns.get(node, -STARTUP_NS)
            if event.time_ns < started_ns + STARTUP_NS and not (was_quorate and chronicle.chain.dominoes):
                chronicle.call_at(started_ns + STARTUP_NS, lambda: self._report_quorum_loss(event))
            else:
                self._report_quorum_loss(event)

    def _report_quorum_loss(self, event: ev.Event) -> None:
        chronicle, node = self._chronicle, event.node
        if self._is_quorate.get(node) is False and chronicle.get_state(node, Component.QUORUM) != _NO_QUORUM:
            chronicle.chain.add("quorum_lost", event, [node])
            chronicle.set_state(node, Component.QUORUM, event.time_ns, _NO_QUORUM)

    # QDevice

    def _on_qdevice_voted(self, event: ev.Event, body: ev.QdeviceVoted) -> None:
        if self._qdevice_votes.get(event.node) == "granted" and body.vote != "granted":
            kind = "vote_withheld" if body.vote == "withheld" else "qdevice_lost"
            self._chronicle.chain.add(kind, event, [event.node])
        self._qdevice_votes[event.node] = body.vote
        self._update_qdevice_lane(event.time_ns)

    def _on_qnetd_changed(self, event: ev.Event, body: ev.QnetdConnectionsChanged) -> None:
        self._is_qnetd_powered = body.powered
        if action := find_action(self._chronicle, event):
            action.detail = "powered on" if body.powered else "powered off"
        self._update_qdevice_lane(event.time_ns)

    def _update_qdevice_lane(self, time_ns: int) -> None:
        granted = [node for node, vote in self._qdevice_votes.items() if vote == "granted"]
        supported = self._chronicle.format_nodes(granted)
        if not self._is_qnetd_powered:
            state = make_state(Severity.FAULT, "the QNetd host is offline", "offline")
        elif len(granted) == len(self._qdevice_votes):
            state = make_state(Severity.HEALTHY, "votes")
        elif granted:
            state = make_state(Severity.WARNING, f"votes only for {supported}", f"only {supported}")
        elif time_ns < STARTUP_NS:
            return
        else:
            state = make_state(Severity.FAULT, "no node has its vote", "no vote")
        self._chronicle.lanes[QDEVICE_LANE].append(time_ns, state)
