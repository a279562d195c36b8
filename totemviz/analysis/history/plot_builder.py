"""The time series of the Timeline view's plots, and the steps for token timeouts and retransmits."""

from __future__ import annotations

from itertools import islice
from operator import itemgetter

from totemviz.analysis.history.history_data import Handlers, HistoryData, TimelineSource, TimeoutChange
from totemviz.analysis.history.incident_steps import (
    RECURRENCE_WINDOW_NS,
    REPEAT_WINDOW_NS,
    SPREAD_WINDOW_NS,
    IncidentStep,
)
from totemviz.analysis.history.repeated_multicasts import RepeatedMulticasts
from totemviz.corosync.effects import DaemonExited
from totemviz.state.fact_log import FactChange
from totemviz.state.facts import BLOCKED_STATUSES, OFFLINE_STATUSES, Component, Status
from totemviz.state.node import STARTUP_NS
from totemviz.state.rings import find_rings
from totemviz.totem import effects as totem
from totemviz.totem.effects import RETRANSMIT_TIMEOUT
from totemviz.totem.states import TOKEN_LOSS_REASONS, GatherReason
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

JOIN_SETTLING_NS = 2 * SECOND
"""For this long after a node joins, retransmits are normal, because some of its links are still coming up."""

_DROPS = ("drop_token", "drop_packet")
"""The actions that can drop a single token."""


class PlotBuilder:
    """Records token waits, token timeouts, retransmits, queue lengths, and the times that fsyncs and writes take.

    Create it with the `HistoryData` to write to. Pass each change of a fact to `add_change`. For each event, call
    `handlers[type(event.body)]`, if there is one, with the event and its body.
    """

    def __init__(self, data: HistoryData) -> None:
        self._data = data
        self._submitted: dict[int, int] = {}
        """The number of each node's latest message."""
        self._ordered: dict[int, int] = {}
        """The number of the latest message that has left each node's send queue."""
        self._total_queued = 0
        self._timed_out_ns: dict[int, int] = {}
        self._cycle_ns = 0
        """The time of the latest timeout that has no step, because it only continues a series of timeouts."""
        self._nodes_in_split: dict[IncidentStep, set[int]] = {}
        """The nodes affected by each timeout step or lost-token step in a split cluster."""
        self._nodes_with_late_timeout: dict[IncidentStep, set[int]] = {}
        self._stalled: set[int] = set()
        self._interrupted_waits_ns: dict[int, int] = {}
        """For each node whose corosync is blocked, when it began to wait for the token."""
        self._unheard: set[int] = set()
        """The nodes whose latest token was dropped. The other nodes only resend duplicates."""
        self._lost_token_id = -1
        """The ID of the latest event in which a lossy link dropped a token."""
        self._long_pauses_ns: dict[int, tuple[int, int]] = {}
        """The start and the end of each node's latest logged pause that was longer than the token timeout."""
        self._newcomers: set[int] = set()
        """The nodes that have been alone since their corosync started. Their timeouts don't affect the other nodes."""
        self._warned_ns: dict[int, int] = {}
        """When each node last logged a token warning."""
        self._unconfirmed_ns: dict[int, int] = {}
        """When a captured token was last sent to each node, until the capture shows that the node has had it."""
        self._uncaptured_waits_ns: dict[int, int] = {}
        """When each node began a wait that only its log shows, because no capturing node was waiting."""
        self._highest_seqs: dict[totem.RingId, int] = {}
        self._settled_ns = 0
        self._captured_requests: tuple[int, ...] = ()
        self._repeats = RepeatedMulticasts()
        self.handlers: Handlers = {
            ev.NodeFenced: self._on_node_fenced,
            totem.TokenReleased: self._on_token_released,
            totem.RetransmitChecked: self._on_token_visit if data.is_simulation else self._on_recorded_check,
            totem.MessageSubmitted: self._on_message_submitted,
            totem.MessageOrdered: self._on_message_ordered,
            totem.StateEntered: self._on_state_entered,
            totem.MembershipInstalled: self._on_membership_installed,
            ev.DatagramDropped: self._on_packet_dropped,
            ev.TimeoutsChanged: self._on_timeouts_changed,
            ev.NodeSilent: self._on_node_silent,
            ev.CaptureGap: self._on_capture_gap,
            ev.ProcessStarted: self._on_process_started,
            ev.ProcessResumed: self._on_process_resumed,
            ev.ProcessKilled: self._on_process_ended,
            DaemonExited: self._on_process_ended,
            ev.FsyncStarted: lambda event, body: data.fsync_waits.restart(event.node, event.time_ns),
            ev.FsyncFinished: lambda event, body: data.fsync_waits.stop(event.node, event.time_ns),
            ev.WriteStarted: self._on_write_started,
            ev.WriteFinished: self._on_write_finished,
        }
        if not data.is_simulation:
            self.handlers[totem.TokenReceived] = self._on_token_captured
            self.handlers[ev.DatagramSent] = self._on_packet_captured
        if data.source is TimelineSource.CAPTURE:
            self.handlers[totem.TokenPassed] = self._on_token_forwarded
            self.handlers[totem.Log] = self._note_omitted_wait
        if data.source is TimelineSource.LOG:
            self.handlers[totem.Log] = self._on_line_logged

    def add_change(self, change: FactChange) -> None:
        """End the waits of a node that is offline. A corosync that is blocked doesn't wait for the token either."""
        (owner, component), status = change.key, change.fact.status
        if component is Component.HOST and status in OFFLINE_STATUSES:
            self._data.fsync_waits.stop(int(owner), change.time_ns)
            if self._data.source is TimelineSource.LOG:  # No line reports the exit of corosync.
                if owner in self._data.facts.departed:  # It never logged its own membership, so it might have hung.
                    self._data.token_waits.open_waits.pop(int(owner), None)
                self._data.token_waits.stop(int(owner), change.time_ns)
        elif component is Component.COROSYNC:
            self._stalled.discard(int(owner))
            if status is Status.STALLED:
                self._stalled.add(int(owner))
            is_unheard = status is Status.SILENT and self._data.source is TimelineSource.CAPTURE  # It might be down.
            if status is Status.STALLED or status in BLOCKED_STATUSES or is_unheard:
                if (since_ns := self._data.token_waits.open_waits.pop(int(owner), None)) is not None:
                    self._interrupted_waits_ns[int(owner)] = since_ns
                    if self._data.is_simulation and self._timed_out_ns.get(int(owner), -1) > since_ns:
                        self._data.token_waits.add_wait(since_ns, change.time_ns)  # This wait led to the timeout.
            elif (since_ns := self._interrupted_waits_ns.pop(int(owner), None)) is not None:
                self._resume_wait(int(owner), since_ns, change.time_ns)

    def _resume_wait(self, nodeid: int, since_ns: int, now_ns: int) -> None:
        """Continue the token wait of a simulated corosync that has resumed, unless its token timer has expired."""
        node = self._data.facts.state.nodes[nodeid]
        is_waiting = node.state == "OPERATIONAL" and len(node.members) > 1 and now_ns - since_ns < node.token_ms * MS
        if self._data.is_simulation and is_waiting:
            self._data.token_waits.open_waits.setdefault(nodeid, since_ns)

    def _on_write_started(self, event: ev.Event, body: ev.WriteStarted) -> None:
        self._data.write_latency.open_waits[body.write] = event.time_ns
        if body.write > 0:
            self._data.user_write_latency.open_waits[body.write] = event.time_ns

    def _on_write_finished(self, event: ev.Event, body: ev.WriteFinished) -> None:
        self._data.write_latency.stop(body.write, event.time_ns)
        if body.write > 0:
            self._data.user_write_latency.stop(body.write, event.time_ns)

    def _on_token_visit(self, event: ev.Event, body: totem.RetransmitChecked) -> None:
        """Record a simulated token visit. Each has one retransmit check, at the time at which the token is received."""
        self._data.token_waits.restart(event.node, event.time_ns)
        if body.resent:
            data = self._data
            data.messages_resent.add(event.time_ns, len(body.resent))
            if event.time_ns >= STARTUP_NS or data.chain.steps:
                data.chain.add("messages_resent", event).repeats_ns += [event.time_ns] * (len(body.resent) - 1)

    def _on_token_captured(self, event: ev.Event, body: totem.TokenReceived) -> None:
        self._data.token_captured_nodes.add(event.node)
        self._unconfirmed_ns.pop(event.node, None)
        if event.node not in self._stalled:  # A capture also has the tokens that a stalled corosync doesn't read.
            self._data.token_waits.restart(event.node, event.time_ns)
        # A capture lacks the visits to other nodes, but `seq` counts their messages too.
        count = body.seq - self._highest_seqs.setdefault(body.ring_id, body.seq)
        if count > 0:
            self._data.messages_sent.add(event.time_ns, count)
            self._highest_seqs[body.ring_id] = body.seq

    def _on_token_forwarded(self, event: ev.Event, body: totem.TokenPassed) -> None:
        self._end_wait_for_held_token(event.node, event.time_ns)
        self._end_wait_for_held_token(body.successor, event.time_ns)
        self._unconfirmed_ns[body.successor] = event.time_ns
        if event.cause == ev.NO_CAUSE and event.node in self._data.token_waits.open_waits:
            self._data.token_waits.restart(event.node, event.time_ns)  # The capture doesn't show the token's arrival.

    def _end_wait_for_held_token(self, node: int, now_ns: int, *, has_ring_ended: bool = False) -> None:
        """End a node's wait if it might still have been holding the previous token when a new membership formed.

        The node never forwards that token. A lost token looks the same, but isn't resent until the hold time is over.
        If `has_ring_ended` is true, end the wait even after the hold time, because no more tokens will follow.
        The plot shows only the wait that the capture proves, which is why its label says "seen".
        """
        waits, sent_ns = self._data.token_waits, self._unconfirmed_ns.pop(node, -1)
        was_waiting = waits.open_waits.get(node, now_ns) < sent_ns
        if was_waiting and (has_ring_ended or now_ns - sent_ns < self._data.get_timeout_ns("hold", now_ns)):
            waits.restart(node, sent_ns)

    def _on_line_logged(self, event: ev.Event, body: totem.Log) -> None:
        """Record the wait that a token warning states, or the requests in a series of retransmit lists.

        A warning after the timeout can be due to a pause instead, unless the node has warned about that wait before.
        """
        if body.later_requests:
            self._data.messages_resent.spread(event.time_ns, body.series_ns, body.later_requests)
        if event.inferred or not (waited_ns := body.token_wait_ns):
            return
        is_repeated = self._warned_ns.get(event.node, -1) > event.time_ns - waited_ns
        self._warned_ns[event.node] = event.time_ns
        if not is_repeated and self._timed_out_ns.get(event.node, -1) < event.time_ns - waited_ns:
            self._data.token_waits.open_waits.pop(event.node, None)  # A token has arrived since the last report.
        timeout_ns = self._data.get_timeout_ns("token", event.time_ns)
        if waited_ns <= timeout_ns or not timeout_ns or is_repeated:
            self._data.token_waits.add_wait(event.time_ns - waited_ns, event.time_ns)
            if body.does_wait_continue:
                self._data.token_waits.open_waits[event.node] = event.time_ns - waited_ns
        else:
            self._note_omitted_wait(event, body)

    def _note_omitted_wait(self, event: ev.Event, body: totem.Log) -> None:
        """Record a logged wait that isn't plotted, so that a shorter one isn't labeled as the longest."""
        if body.token_wait_ns:
            self._data.omitted_waits.add(event.time_ns, body.token_wait_ns)

    def _on_packet_captured(self, event: ev.Event, body: ev.DatagramSent) -> None:
        if body.kind == "mcast":  # If the sender's token visits are captured, they list its retransmits.
            is_sender_unseen = event.inferred and event.node not in self._data.token_waits.open_waits
            self._repeats.add(body.data, can_count=is_sender_unseen)

    def _on_packet_dropped(self, event: ev.Event, body: ev.DatagramDropped) -> None:
        if body.reason == ev.RANDOM_LOSS_REASON or (body.kind == "orf_token" and self._is_lossy_link_down(body)):
            self._data.chain.count("packets_lost", event)
            if body.kind in ("orf_token", "memb_commit_token"):
                self._lost_token_id = event.id
        elif (action := self._data.chain.by_event.get(event.cause)) and action.kind == "drop_message":
            # The next message can come seconds after the request, which would make its retransmit look slow.
            self._data.chain.add("message_lost", event, [body.target], causes=[action])
        if body.kind == "orf_token":
            self._unheard.add(body.source)

    def _is_lossy_link_down(self, drop: ev.DatagramDropped) -> bool:
        """Return whether knet discarded a packet for a running node, because random loss has taken the link down."""
        state = self._data.facts.state
        link = state.links.get((drop.source, drop.target))
        if drop.reason != ev.KNET_LINK_DOWN_REASON or link is None or link.cut or not link.loss_percent:
            return False
        target = state.nodes[drop.target]
        return target.corosync_alive and "corosync" not in target.waits

    def _on_token_released(self, event: ev.Event, body: totem.TokenReleased) -> None:
        was_dropped = event.node in self._unheard
        self._unheard.discard(event.node)
        if body.reason != RETRANSMIT_TIMEOUT and not (was_dropped and self._replaces_lost_token(event)):
            return
        self._data.tokens_resent.add(event.time_ns)
        # Nodes resend the token during every stall. That is a step of the story only if it replaces a lost packet.
        can_replace = was_dropped and (body.reason != RETRANSMIT_TIMEOUT or self._data.chain.find_recent(_DROPS, 0))
        if not (can_replace or self._was_token_lost_before(event)):
            return  # This saves the search for causes, which is slow.
        shown = self._data.chain.get_latest("token_resent")
        is_repeat = shown and shown.root.kind == "loss" and event.time_ns - shown.last_ns < REPEAT_WINDOW_NS
        if shown and is_repeat and self._was_token_lost_before(event):
            shown.repeats_ns.append(event.time_ns)  # The card already has its cause.
            return
        causes = self._data.chain.find_causes(event, can_add=False, max_steps=3)
        kind = causes[0].kind if causes else ""
        if kind == "packets_lost" or (kind in _DROPS and was_dropped):
            self._data.chain.count("token_resent", event, causes)

    def _was_token_lost_before(self, resend: ev.Event) -> bool:
        """Return whether a lossy link dropped a token while the retransmit timer of a resend was running."""
        return self._lost_token_id >= 0 and self._lost_token_id > self._data.graph.timeline[resend.cause].cause

    def _replaces_lost_token(self, release: ev.Event) -> bool:
        """Return whether the end of a hold makes up for a lost token, before the retransmit timer expires."""
        causes = self._data.graph.iter_best_causes(release)
        return any(isinstance(cause.body, ev.DatagramDropped) for cause, _ in islice(causes, 1))

    def _count_recorded_retransmits(self, event: ev.Event, body: totem.RetransmitChecked) -> int:
        """Return the number of retransmits that a token visit in a recording adds to those that are already counted."""
        repeats = self._repeats
        if not event.inferred:  # A log shows only the requests, and the capture might have shown them already.
            if any(seq in self._captured_requests or seq in repeats.repeated for seq in body.requested):
                return 0
            repeats.requested.update(body.requested)
            return max(1, len(body.requested))  # A quotation can omit the numbers.
        count = len(body.resent) + repeats.count_at_visit()
        if body.requested and len(self._data.token_waits.open_waits) == 1:
            count += len(body.requested)  # The capture of a single node doesn't show the visits that answer these.
            self._captured_requests = body.requested
            repeats.requested.update(body.requested)
        return count

    def _on_recorded_check(self, event: ev.Event, body: totem.RetransmitChecked) -> None:
        if not (count := self._count_recorded_retransmits(event, body)):
            return  # This is almost every token visit.
        chain, is_logged = self._data.chain, not event.inferred
        self._data.messages_resent.spread(event.time_ns, 0, count)  # Another node's series can extend past this time.
        causes = [cause for cause in chain.find_causes(event, max_steps=1) if cause.kind.startswith("finding:")]
        if causes or event.time_ns >= self._settled_ns:
            step = chain.add("messages_resent", event, causes=causes)
            if not is_logged or step.event_id == event.id:
                step.detail = "requested again" if is_logged else ""

    def _on_message_submitted(self, event: ev.Event, body: totem.MessageSubmitted) -> None:
        self._submitted[event.node] = body.number
        self._total_queued += 1
        self._data.queue_depth.add(event.time_ns, self._total_queued)

    def _on_message_ordered(self, event: ev.Event, body: totem.MessageOrdered) -> None:
        if self._data.is_simulation:
            self._data.messages_sent.add(event.time_ns)
        if body.numbers and event.node in self._submitted:
            self._total_queued -= body.numbers[-1] - self._ordered.get(event.node, 0)
            self._ordered[event.node] = body.numbers[-1]
            self._data.queue_depth.add(event.time_ns, self._total_queued)

    def _on_state_entered(self, event: ev.Event, body: totem.StateEntered) -> None:
        data = self._data
        if self._unconfirmed_ns:
            self._end_wait_for_held_token(event.node, event.time_ns, has_ring_ended=True)
        if body.state != "GATHER" or body.reason not in TOKEN_LOSS_REASONS or self._is_being_reset(event):
            return
        data.token_losses.add(event.time_ns)
        is_forming = body.reason != GatherReason.TOKEN_LOST_OPERATIONAL
        if is_forming and not self._is_timeout_while_forming(event):
            return
        data.token_timeouts.add(event.time_ns)
        if is_forming and self._has_led_to_removal(event.time_ns):
            self._cycle_ns = event.time_ns
            return
        since_ns = event.time_ns - data.get_timeout_ns("token", event.time_ns)
        pause_ns = self._long_pauses_ns.get(event.node)
        late_since_ns = pause_ns[0] if pause_ns is not None and pause_ns[1] > since_ns else None
        if late_since_ns is not None and (shown := data.chain.find_recent(["token_timeout"], late_since_ns)):
            data.chain.by_event[event.id] = shown[0]  # The other nodes have reported this timeout during the pause.
            self._name_nodes_if_late(shown[0], event, is_late=True)
            return
        if not data.is_simulation and self._is_new_failure(event):
            data.chain.close("token_timeout")
        step = data.chain.add("token_timeout", event)
        late_ns = getattr(data.graph.timeline[event.cause].body, "late_ns", 0) if data.is_simulation else 0
        if step.repeats_ns == [event.time_ns] and event.time_ns - late_ns < step.time_ns + REPEAT_WINDOW_NS:
            step.repeats_ns.clear()  # A node that was blocked reports the same timeout late.
        self._name_nodes_if_split(step, event)
        self._name_nodes_if_late(step, event, is_late=late_since_ns is not None)
        # The members' reports of one timeout are merged, but a node's second report is always another timeout.
        if step.last_ns <= self._timed_out_ns.get(event.node, -1) < event.time_ns:
            step.repeats_ns.append(event.time_ns)
        self._timed_out_ns[event.node] = event.time_ns
        # A logged timeout proves a wait for the token, but a timer that fired late doesn't date that wait.
        # If the timeout's length is only assumed, the wait is plotted only if a token warning supports it.
        is_guess = data.are_timeouts_assumed(event.time_ns) and self._warned_ns.get(event.node, since_ns) <= since_ns
        if data.source is TimelineSource.LOG and late_since_ns is None and not is_guess:
            data.token_waits.add_wait(since_ns, event.time_ns)
            data.token_waits.open_waits[event.node] = since_ns
        elif data.source is TimelineSource.CAPTURE and not (event.inferred or data.token_waits.open_waits):
            self._uncaptured_waits_ns[event.node] = since_ns

    def _is_being_reset(self, event: ev.Event) -> bool:
        """Return whether the watchdog reset of a simulated node is already due, for example when a freeze ends."""
        watchdog = self._data.facts.state.nodes[event.node].watchdog if self._data.is_simulation else None
        return watchdog is not None and watchdog.state == "expired" and 0 <= watchdog.reset_ns <= event.time_ns

    def _is_new_failure(self, timeout: ev.Event) -> bool:
        """Return whether a node has joined since the previous token timeout, and that timeout had other root causes."""
        chain = self._data.chain
        previous = chain.get_latest("token_timeout")
        if previous is None or previous.last_ns >= self._settled_ns - JOIN_SETTLING_NS:
            return False
        causes = chain.find_causes(timeout, can_add=False)
        return {cause.root for cause in causes} != {cause.root for cause in previous.causes}

    def _name_nodes_if_late(self, timeout: IncidentStep, event: ev.Event, *, is_late: bool) -> None:
        """Name the nodes on the card of a timeout that was first logged after a pause, long after the token stopped."""
        if (is_late and timeout.event_id == event.id) or timeout in self._nodes_with_late_timeout:
            nodes = self._nodes_with_late_timeout.setdefault(timeout, set())
            nodes.add(event.node)
            timeout.detail = f"on {self._data.format_nodes(nodes)}"

    def _name_nodes_if_split(self, timeout: IncidentStep, event: ev.Event) -> None:
        """Name the nodes on the cards of a simulated timeout and of its lost token, if there are several tokens."""
        data = self._data
        if data.is_simulation and timeout.event_id == event.id and len(find_rings(data.facts.state, event.time_ns)) > 1:
            self._nodes_in_split[timeout] = set()
        if (nodes := self._nodes_in_split.get(timeout)) is None:
            return
        if event.time_ns - timeout.time_ns > SPREAD_WINDOW_NS:
            # If another node times out much later, no list of names fits both the card's time and its repetition.
            timeout.detail = timeout.detail if event.node in nodes else ""
            return
        nodes.add(event.node)
        timeout.detail = f"on {data.format_nodes(nodes)}"
        unsplit = (one for one in data.chain.steps if one.kind == "token_timeout" and one not in self._nodes_in_split)
        before_split = {cause for one in unsplit for cause in one.causes}  # A blocked node notices such a loss late.
        for cause in timeout.causes:
            # The whole ring has lost the token, even if only one node times out.
            if cause.kind == "token_lost" and cause not in before_split:
                rings = (ring.nodeids for ring in find_rings(data.facts.state, event.time_ns))
                ring = next((ring for ring in rings if event.node in ring), (event.node,))
                running = (nodeid for nodeid in ring if data.facts.state.nodes[nodeid].corosync_alive)
                self._nodes_in_split.setdefault(cause, set()).update(running)
                cause.detail = f"for {data.format_nodes(self._nodes_in_split[cause])}"

    def _on_node_fenced(self, event: ev.Event, body: ev.NodeFenced) -> None:
        """Add "before its reset" to a token timeout's card if the order of the cards suggests the opposite.

        That happens if several resets share one card, which has the time of the first reset.
        """
        fenced = self._data.chain.by_event.get(event.id)
        for step, nodes in self._nodes_in_split.items():
            is_named = step.kind == "token_timeout" and step.detail and event.node in nodes
            if is_named and fenced and fenced.time_ns < step.time_ns and nodes <= {*fenced.nodes}:
                resets = "their resets" if len(nodes) > 1 else "its reset"
                step.detail = f"on {self._data.format_nodes(nodes)} before {resets}"

    def _is_timeout_while_forming(self, event: ev.Event) -> bool:
        """Return whether a simulated token has timed out during a membership change, other than during a startup."""
        data = self._data
        # A join message can produce the same `reason`.
        if not data.is_simulation or not isinstance(data.graph.timeline[event.cause].body, ev.TimerExpired):
            return False
        is_starting = any(node.is_starting(event.time_ns) for node in data.facts.state.nodes.values())
        return not is_starting or self._find_timeout_series(event.time_ns) is not None

    def _find_timeout_series(self, time_ns: int) -> IncidentStep | None:
        """Return the step of the latest token timeout, unless the timeouts have paused for a long time since then."""
        step = self._data.chain.get_latest("token_timeout")
        return step if step and time_ns - max(step.last_ns, self._cycle_ns) <= RECURRENCE_WINDOW_NS else None

    def _has_led_to_removal(self, time_ns: int) -> bool:
        """Return whether a node was removed during the current series of timeouts, so more of them are no news."""
        step = self._find_timeout_series(time_ns)
        return step is not None and bool(self._data.chain.find_recent(["removed"], step.time_ns))

    def _on_membership_installed(self, event: ev.Event, body: totem.MembershipInstalled) -> None:
        self._captured_requests, self._repeats = (), RepeatedMulticasts()  # Each membership has new sequence numbers.
        if body.joined:
            self._settled_ns = event.time_ns + JOIN_SETTLING_NS
        if event.node in self._newcomers and body.members[1:]:
            self._newcomers.remove(event.node)
            self._update_timeouts(event.time_ns)
        elif self._data.timeout_changes[-1].longest_token_ms:  # Another node might hold the idle token now.
            self._update_timeouts(event.time_ns)
        waits = self._data.token_waits
        if self._data.source is TimelineSource.LOG:
            waits.stop(event.node, event.time_ns)
        elif self._data.source is TimelineSource.CAPTURE:
            own, since_ns = self._data.facts.state.nodes[event.node], self._uncaptured_waits_ns.pop(event.node, -1)
            if since_ns > max(own.corosync_resumed_ns, own.corosync_started_ns):
                waits.add_wait(since_ns, event.time_ns)
                self._data.token_captured_nodes.add(event.node)
            is_new_ring = any(ring_id != body.ring_id for ring_id in self._highest_seqs)
            self._data.is_capture_interrupted |= is_new_ring or bool(body.joined or body.left)
            for node in set(body.left) - set(body.unannounced):
                waits.open_waits.pop(node, None)
            if len(body.members) == 1:  # The token of a single-node ring never appears on the wire.
                waits.stop(event.node, event.time_ns)

    def _on_process_started(self, event: ev.Event, body: ev.ProcessStarted) -> None:
        if body.process != Component.COROSYNC:
            return
        self._newcomers.add(event.node)
        self._update_timeouts(event.time_ns)
        # A recording might not show when the previous process exited and stopped waiting.
        if not self._data.is_simulation and self._data.token_waits.open_waits.pop(event.node, None) is not None:
            self._data.is_capture_interrupted |= self._data.source is TimelineSource.CAPTURE

    def _on_process_resumed(self, event: ev.Event, body: ev.ProcessResumed) -> None:
        data = self._data
        if data.source is TimelineSource.LOG and body.blocked_ns > data.get_timeout_ns("token", event.time_ns):
            self._long_pauses_ns[event.node] = event.time_ns - body.blocked_ns, event.time_ns

    def _on_node_silent(self, event: ev.Event, body: ev.NodeSilent) -> None:
        self._data.is_capture_interrupted |= self._data.source is TimelineSource.CAPTURE and body.until_ns == ev.UNKNOWN

    def _on_capture_gap(self, event: ev.Event, body: ev.CaptureGap) -> None:
        self._data.token_waits.open_waits.clear()
        self._data.is_capture_interrupted = True
        self._highest_seqs.clear()
        if body.lasted_ns != ev.UNKNOWN:
            self._data.gap_ends_ns.append(event.time_ns + body.lasted_ns)

    def _on_timeouts_changed(self, event: ev.Event, body: ev.TimeoutsChanged) -> None:
        action = self._data.chain.find_causing_action(event)
        setting = (
            self._data.graph.timeline[event.cause].body.arguments if action and action.kind == "set_timeout" else {}
        )
        if setting.get("key") in ("token", "totem.token") and setting["value"] != body.timeouts_ms["token"]:
            self._data.extended_timeouts_ms.add(body.timeouts_ms["token"])
        if self._data.facts.state.is_simulated:
            self._update_timeouts(event.time_ns)
        else:
            self._data.timeout_changes.append(TimeoutChange(event.time_ns, body.timeouts_ms))

    def _update_timeouts(self, time_ns: int) -> None:
        """In a simulation, record the timeouts of the running nodes."""
        state, changes = self._data.facts.state, self._data.timeout_changes
        if not state.is_simulated or state.run is None or not state.run.timeouts_ms:
            return
        alive = [nodeid for nodeid, node in state.nodes.items() if node.corosync_alive]
        established = [nodeid for nodeid in alive if nodeid not in self._newcomers]
        running = {each: state.nodes[each].own_timeouts_ms or state.run.timeouts_ms for each in established or alive}
        shortest = min(running.values(), key=itemgetter("token"), default=changes[-1].shortest_ms)
        longer = {nodeid: own for nodeid, own in running.items() if own["token"] > shortest["token"]}
        longest_ms = max((own["token"] for own in longer.values()), default=0)
        held = (own for nodeid, own in longer.items() if (ring := state.nodes[nodeid].ring_id) and ring.rep == nodeid)
        by_node = {nodeid: own["token"] for nodeid, own in running.items()} if longer else None
        change = TimeoutChange(time_ns, shortest, longest_ms, max(held, key=itemgetter("hold"), default=None), by_node)
        if change[1:] != changes[-1][1:]:
            changes.append(change)

    def _on_process_ended(self, event: ev.Event, body: ev.ProcessKilled | DaemonExited) -> None:
        if isinstance(body, DaemonExited) or body.process == Component.COROSYNC:
            if isinstance(body, DaemonExited) and body.undated_ns > SECOND:
                self._data.token_waits.open_waits.pop(event.node, None)
            self._data.token_waits.stop(event.node, event.time_ns)
            self._total_queued -= self._submitted.pop(event.node, 0) - self._ordered.pop(event.node, 0)
            self._data.queue_depth.add(event.time_ns, self._total_queued)
            self._update_timeouts(event.time_ns)
