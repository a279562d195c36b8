"""The rules that find why an LRM lost its HA lock, and why a watchdog warned or expired."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator

from totemviz.analysis.causal_rules.cause import Cause
from totemviz.analysis.causal_rules.membership import DAEMONS, EXIT_EVENTS, MembershipRules
from totemviz.analysis.causal_rules.writes import WriteRules
from totemviz.corosync import effects as corosync
from totemviz.ha.daemon_base import ROUND_S
from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state.fact_log import BRIEF_NS
from totemviz.state.node import HA_DAEMONS
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.units import MS, SECOND

_LOCK_LOSSES = (ev.HaLockChanged, ev.LrmStateChanged)

_HA_ROUTINE = (
    *(ev.WatchdogFed, ev.WriteStarted, ev.WriteFinished),
    *(ev.HaStateChanged, ev.LrmStateChanged, ev.GuestConfigPlaced),
)
"""The kinds of event that an HA daemon reports last before a call to pmxcfs that doesn't return."""

HA_DELAY_NS = 30 * SECOND
"""The longest time that the HA daemons need to notice a change. Each of them checks every 10 seconds."""

LRM_OVERDUE_NS = 14 * SECOND
"""This long after its last update of the watchdog, an LRM has certainly missed a round."""


class WatchdogRules(MembershipRules, WriteRules):
    """The rules for the events of the LRM's lock and the watchdog."""

    def _resolve_to_reset(self, event_id: int) -> int:
        """Return the ID of the watchdog reset that caused an event, or `event_id` if no reset did."""
        cause = self.timeline[event_id].cause if event_id >= 0 else -1
        return cause if cause >= 0 and isinstance(self.timeline[cause].body, ev.NodeFenced) else event_id

    def _why_node_fenced(self, event: Event, body: ev.NodeFenced) -> Cause | None:
        """Attribute the reset of a frozen node to the watchdog's timeout. The recorded cause of both is the pause."""
        if not (self._is_simulated and isinstance(self.timeline[event.cause].body, ev.ProcessBlocked)):
            return None
        effects = (one for one in self.timeline.iter_range(event.cause, event.id) if one.cause == event.cause)
        return next((Cause(one.id, "the node resumes") for one in effects if self.is_due_to_pause(one)), None)

    def is_due_to_pause(self, event: Event) -> bool:
        """Return whether an event is the timeout of a watchdog that a paused watchdog-mux couldn't update."""
        is_timeout = isinstance(event.body, ev.WatchdogChanged) and event.body.state == "expired"
        return is_timeout and event.cause >= 0 and isinstance(self.timeline[event.cause].body, ev.ProcessBlocked)

    def _why_ha_lock_changed(self, event: Event, body: ev.HaLockChanged) -> Cause | None:
        return self._find_loss_of_lock(event) if body.state == "lost" and self._is_simulated else None

    def _also_ha_lock_changed(self, event: Event, body: ev.HaLockChanged) -> Iterator[int]:
        """If a node lost its lock in a merge, find the `pvecm expected` that let the other partition take the lock."""
        cause = self._why_ha_lock_changed(event, body)
        merge = self.timeline[cause.event_id].body if cause and cause.event_id >= 0 else None
        for peer in merge.joined if isinstance(merge, totem.MembershipInstalled) else ():
            forced = self._find_previous(ev.Intervened, ("expected_votes", peer), event)
            if forced > self._find_previous(totem.MembershipInstalled, (event.node, "left", peer), event):
                yield forced

    def _why_lrm_state_changed(self, event: Event, body: ev.LrmStateChanged) -> Cause | None:
        if (body.old, body.new) == ("wait_for_agent_lock", "active"):
            armed = self._find_arming(event, self._find_previous(ev.LrmStateChanged, event.node, event))
            return Cause(armed, "so") if armed >= 0 else None
        if body.new == "stopped":
            keys = ("restart_service", event.node, "pve-ha-lrm"), ("shutdown", event.node)
            return Cause(self._find_latest(ev.Intervened, keys, event, event.time_ns))
        if body.new != "lost_agent_lock":
            return self._find_return_of_lock(event) if body.old == "lost_agent_lock" and body.new == "active" else None
        if (decision := self.find_reason_to_abandon_lock(event)) >= 0:
            return Cause(decision, "so the LRM stops renewing its lock")
        return self._find_loss_of_lock(event)

    def find_reason_to_abandon_lock(self, loss: Event) -> int:
        """If a simulated LRM reports a lost lock without a failed renewal, find the decision to fence its node.

        Return the ID of that decision, or -1 if a renewal has failed (`LRM.pm: work`).
        """
        failed, held = (self._find_previous(ev.HaLockChanged, key, loss) for key in (loss.node, ("held", loss.node)))
        if failed > held or not self._is_simulated:
            return -1
        keys = [(name, "fence") for name, nodeid in self._node_ids.items() if nodeid == loss.node]
        return self._find_latest(ev.HaStateChanged, keys, loss, loss.time_ns)

    def _also_lrm_state_changed(self, event: Event, body: ev.LrmStateChanged) -> Iterator[int]:
        """Find the return of quorum that a regained lock needed, even if pmxcfs was the last to be ready."""
        if self._is_simulated and (body.old, body.new) == ("lost_agent_lock", "active"):
            gain = self._find_return_of_quorum(event)
            if gain > self._find_previous(ev.LrmStateChanged, event.node, event):
                yield from (self._find_previous(totem.MembershipInstalled, event.node, self.timeline[gain]), gain)

    def _find_return_of_quorum(self, event: Event) -> int:
        """Return the ID of the report in which the event's node last gained quorum, or -1."""
        lost = self._find_previous(corosync.QuorumChanged, ("lost", event.node), event)
        verdicts = self._event_ids.get((corosync.QuorumChanged, event.node), ())
        return next((verdict for verdict in verdicts if lost < verdict < event.id), -1)

    def _find_loss_of_lock(self, event: Event) -> Cause | None:
        """Attribute a lost HA lock to a daemon that has exited and hasn't recovered yet, or to a ring fault."""
        for daemon, exited in (("pmxcfs", pmxcfs.PmxcfsExited), ("corosync", corosync.DaemonExited)):
            ended = self._find_previous((ev.ProcessKilled, exited), (daemon, event.node), event)
            started = self._find_previous(ev.ProcessStarted, (daemon, event.node), event)
            if ended > (min(started, self._find_last_sync(event)) if self._is_simulated else started):
                return Cause(ended, f"the lock can't be renewed without {daemon}")
        if not self._is_simulated:
            return None
        cause, write = self._find_ring_fault(event), self.timeline[event.cause].body
        if cause is None and getattr(write, "quorate", True) and (left := self._find_exit_from_group(event)) >= 0:
            return Cause(left, "the lock can't be renewed without pmxcfs")
        if cause is None and isinstance(write, ev.WriteFinished) and write.result == -Errno.EIO:
            cause = self._find_database_fault(event)  # pmxcfs leaves its group only after it has answered.
        is_unexplained = isinstance(write, _HA_ROUTINE) or (isinstance(write, corosync.QuorumChanged) and write.quorate)
        if cause is None and isinstance(write, ev.WriteFinished) and write.result == -Errno.EBUSY:
            during = self._find_obstacle_to_writes(event, write.took_ns)
            cause = during or self._find_obstacle_to_writes(event, write.took_ns + HA_DELAY_NS)
        return cause or (self._find_reason_for_refusal(event) if is_unexplained else None)

    def _find_return_of_lock(self, event: Event) -> Cause | None:
        """Find the sync or quorum change that let a simulated LRM regain its lock. Fall back to the lock loss."""
        lost = self._find_previous(ev.LrmStateChanged, event.node, event)
        if not self._is_simulated:
            return None
        # If the node was already writable one second earlier, a later membership change only delayed the LRM.
        before = self.timeline[max(0, self.timeline.position_at(event.time_ns - SECOND))]
        before = before if self._is_writable(event.node, before, lost) else event
        verdict = self._find_previous(corosync.QuorumChanged, event.node, before)
        gain = self._find_return_of_quorum(event)
        if 0 <= gain < verdict and event.time_ns - self.timeline[gain].time_ns <= 2 * ROUND_S * SECOND:
            return Cause(gain, "the LRM tries again")  # It didn't need the later changes of the membership.
        left = self._find_previous(pmxcfs.DfsmModeChanged, ("dcdb", "LEAVE", event.node), before)
        synced = self._find_last_sync(before, event.node)
        if 0 <= left < verdict < synced and self._find_exit_from_group(self.timeline[verdict]) == left:
            return Cause(verdict, "the LRM tries again")  # The causes of this sync lead to the fault, not its repair.
        return Cause(max(lost, synced, verdict), "the LRM tries again")

    def _find_reason_for_refusal(self, event: Event) -> Cause:
        """Find why an LRM that has quorum and a running pmxcfs no longer gets its lock."""
        node, name = event.node, next(name for name, nodeid in self._node_ids.items() if nodeid == event.node)
        stall = self._find_latest(ev.ProcessResumed, [("stall", node)], event, HA_DELAY_NS)
        expired = self._find_latest(pmxcfs.LockExpired, [f"priv/lock/ha_agent_{name}_lock"], event, HA_DELAY_NS)
        acquired = self._find_previous(ev.LrmStateChanged, ("active", node), event)
        stops = [(action, node) for action in ("restart_service", "stop_services")]
        changes = (
            self._find_latest(ev.Intervened, stops, event, MS),  # pmxcfs fails its pending writes before it exits.
            expired if expired > acquired else -1,
            self._find_latest(ev.HaStateChanged, [(name, "fence")], event, HA_DELAY_NS),
            self._find_latest(EXIT_EVENTS, [(daemon, node) for daemon in DAEMONS], event, HA_DELAY_NS),
            self.timeline[stall].cause if stall >= 0 else -1,
            self._find_latest(totem.MembershipInstalled, [node], event, HA_DELAY_NS),
            self._find_previous(ev.ClockSet, node, event),
        )
        return Cause(next((change for change in changes if change >= 0), -1), "the lock can't be renewed")

    def _find_ring_fault(self, event: Event) -> Cause | None:
        """Find a membership that is still forming on a quorate node, or a brief loss of quorum that is already over."""
        verdict = self._find_previous(corosync.QuorumChanged, event.node, event)
        if verdict < 0 or not self.timeline[verdict].body.quorate:
            # A failed merge only repeats the original loss of quorum.
            first = self._find_first_loss(verdict) if verdict == event.cause >= 0 else verdict
            return Cause(first, "the lock can't be renewed without quorum") if first != verdict else None
        if (blocked := self._find_ongoing_block("corosync", event.node, event)) >= 0:
            return Cause(blocked, "the lock can't be renewed without corosync")
        if (timeout := self._find_previous(totem.StateEntered, "timeout", event)) > verdict:
            # A second failure makes the nodes start over. With only the first, they would have finished in time.
            peers = (peer for peer in self.timeline[verdict].body.members if peer != event.node)
            failures = [self.timeline[one] for peer in peers for one in self._find_failures(peer, event)]
            has_second = len({failure.time_ns for failure in failures}) > 1
            cause = max(failure.id for failure in failures) if has_second else timeout
            return Cause(cause, "the lock can't be renewed without a membership")
        if (lost := self._find_latest(corosync.QuorumChanged, [("lost", event.node)], event, HA_DELAY_NS)) < 0:
            return None
        before = self._find_previous(corosync.QuorumChanged, event.node, self.timeline[lost])
        started = self._find_previous(ev.ProcessStarted, ("corosync", event.node), self.timeline[lost])
        had_quorum = before > started and self.timeline[before].body.quorate
        return Cause(lost, "the lock can't be renewed without quorum") if had_quorum else None

    def _why_watchdog_warned(self, event: Event, body: ev.WatchdogWarned) -> Cause | None:
        """Attribute a watchdog warning to what keeps an HA daemon waiting for the renewal of its lock."""
        trigger = self.timeline[event.cause].body if event.cause >= 0 else None
        silent_ns = (body.silent_s + 1) * SECOND
        overdue_ns = event.time_ns - silent_ns + LRM_OVERDUE_NS
        if isinstance(trigger, ev.ProcessBlocked):
            # A block that began during the countdown can't be its cause.
            began = self.timeline[self._find_hang_during_pause(self.timeline[event.cause])]
            is_late = began.time_ns > overdue_ns
            start = self._find_start_of_countdown(event, silent_ns) if self._is_simulated and is_late else None
            block = Cause(event.cause, "so its HA lock is not renewed")
            is_gather = start is not None and isinstance(self.timeline[start.event_id].body, totem.StateEntered)
            if is_gather and began.time_ns < event.time_ns - silent_ns // 2:
                return block  # The membership change alone would have delayed the update by only a few seconds.
            return start if start and start.event_id < event.cause else block
        is_late_request = isinstance(trigger, ev.Intervened) and self.timeline[event.cause].time_ns > overdue_ns
        is_unexplained = self._is_simulated and (is_late_request or isinstance(trigger, _HA_ROUTINE))
        return self._find_start_of_countdown(event, silent_ns) if is_unexplained else None

    def _also_watchdog_warned(self, event: Event, body: ev.WatchdogWarned) -> Iterator[int]:
        """Find the synchronization or the slow links that kept a simulated node from writing during the countdown.

        In a log, such a synchronization is the main cause, so find the silence with which the countdown began.
        """
        if event.cause >= 0 and getattr(self.timeline[event.cause].body, "finding", "") == "pmxcfs_blocked":
            keys = ((kind, event.node) for kind in (ev.STALLED, "cut off", "gone"))
            yield self._find_latest(ev.NodeSilent, keys, event, body.silent_s * SECOND)
        overdue = self.timeline[max(0, self.timeline.position_at(event.time_ns - body.silent_s * SECOND // 2))]
        start, synced = overdue, self._find_last_sync(overdue, event.node)
        key = "dcdb", "START_SYNC", event.node
        while self._is_simulated and (started := self._find_previous(pmxcfs.DfsmModeChanged, key, start)) > synced:
            start = self.timeline[started]
            yield started
        is_waiting = self._is_simulated and isinstance(self.timeline[event.cause].body, _HA_ROUTINE)
        if is_waiting and not self._find_oldest_obstacle(event.node, overdue):
            changes = (self._find_start_of("max_delay_ns", (event.node, peer), overdue) for peer in self._votes)
            links = (self.timeline[change] for change in changes if change >= 0)
            yield from (link.cause for link in links if link.body.max_delay_ns > BRIEF_NS)

    def _also_dfsm_mode_changed(self, event: Event, body: pmxcfs.DfsmModeChanged) -> Iterator[int]:
        """Find the blocked pmxcfs of another member that a new synchronization has to wait for."""
        if body.mode == "START_SYNC" and (blocked := self.find_block_of_sync(event)) >= 0:
            yield self._resolve_to_fault(blocked)

    def find_block_of_sync(self, start: Event) -> int:
        """Return the ID of a lasting block of another member's pmxcfs at the start of a synchronization, or -1."""
        later = self.timeline[self.timeline.position_at(start.time_ns + BRIEF_NS)]
        min_age_ns = later.time_ns - start.time_ns - 1
        blocked = self._find_blocked_member(start.node, later, min_age_ns) if self._is_simulated else -1
        return blocked if blocked >= 0 and self.timeline[blocked].node != start.node else -1

    def _find_hang_during_pause(self, block: Event) -> int:
        """Return the ID of the disk hang behind a block that a pause has only postponed, or else the block's ID."""
        follows_pause = self._find_latest(ev.ProcessResumed, [("stall", block.node)], block, SECOND) >= 0
        return hang if follows_pause and (hang := self._find_hang(block)) >= 0 else block.id

    def _find_start_of_countdown(self, event: Event, silent_ns: int) -> Cause | None:
        """Find what stopped the updates of a simulated watchdog, which has had none for `silent_ns`."""
        if (lost := self._find_latest(ev.LrmStateChanged, [event.node], event, silent_ns)) >= 0:
            return self._find_earlier_obstacle(lost, event.time_ns - silent_ns) or Cause(
                lost, "so the LRM stops updating the watchdog"
            )
        earlier = self._find_earlier_obstacle(event.id, event.time_ns - silent_ns)
        return earlier or self._find_obstacle_to_writes(event, silent_ns)

    def _also_watchdog_expired(self, event: Event, body: ev.WatchdogExpired) -> Iterator[int]:
        """Find a clock jump that has cut a simulated countdown short, and the faults that have kept it running."""
        if not self._is_simulated:
            return
        if (changed := self._find_latest(ev.ClockSet, [event.node], event, 2 * SECOND)) >= 0:
            jump_ns = self._measure_clock_jump_ns(self.timeline[changed])
            if jump_ns > 0:
                yield self.timeline[changed].cause
            if jump_ns > CLIENT_TIMEOUT_S * SECOND:  # Even a recent update of the watchdog would be too old.
                return
        yield from self._find_obstacles_to_renewal(event, body)

    def _find_obstacles_to_renewal(self, event: Event, body: ev.WatchdogExpired) -> Iterator[int]:
        """Find the faults besides the first one that have kept a simulated node from renewing its HA lock.

        What counts is the LRM's last chance to renew the lock, which is one round before the expiry.
        """
        silent_ns, node = body.silent_s * SECOND, event.node
        overdue, last_chance = (
            self.timeline[max(0, self.timeline.position_at(event.time_ns - ago_ns))]
            for ago_ns in (silent_ns - LRM_OVERDUE_NS, ROUND_S * SECOND)
        )
        obstacle = self._find_oldest_obstacle(node, last_chance)
        # A node that has just resumed takes seconds to notice that it has no majority.
        if not obstacle and max(absences := self._find_lack_of_majority(node, event), default=-1) < last_chance.id:
            obstacle = absences
        # The LRM can report the loss a round after the first renewal has failed.
        losses = (self._find_latest(kind, [node], overdue, LRM_OVERDUE_NS) for kind in _LOCK_LOSSES)
        lost = min((loss for loss in losses if loss >= 0), default=overdue.id)
        # If a stall began the countdown and has ended in time, even an older obstacle is a second cause.
        has_resumed = self._find_previous(ev.ProcessResumed, ("stall", node), last_chance) > overdue.id
        joint = obstacle if has_resumed else self._list_joint_failures(node, obstacle, last_chance)
        if not self._is_inquorate_after_partial_link_failure(node, obstacle, self.timeline[lost]):
            yield from (self._resolve_to_fault(start) for start in obstacle if start > lost or start in joint)
        keys = [(name, "fence") for name, nodeid in self._node_ids.items() if nodeid == node]
        decision = self._find_latest(ev.HaStateChanged, keys, event, silent_ns)
        could_renew = self._find_disconnection(event) is None and self._find_exit_from_group(event) < 0
        if decision >= 0 and could_renew and self.is_working_member(node, self.timeline[decision]):
            yield decision
        if not obstacle:
            yield from self._find_faults_of_cluster(event, body, last_chance)
        if not obstacle or obstacle == self._find_recent_isolation(node, last_chance):
            yield from self._find_delays_of_recovery(event)

    def _find_delays_of_recovery(self, expiry: Event) -> Iterator[int]:
        """Find what has kept a node from writing after a repair: a failing synchronization, or a peer that hangs."""
        if (left := self._find_exit_from_group(expiry)) >= 0 and self._find_database_fault(expiry):
            yield left
        verdict = self._find_previous(corosync.QuorumChanged, expiry.node, expiry)
        if verdict >= 0 and not self.timeline[verdict].body.quorate:
            reachable = (peer for peer in self._votes if self._find_outage((expiry.node, peer), expiry) < 0)
            blocks = (self._find_ongoing_block("corosync", peer, expiry) for peer in reachable)
            yield from (self._resolve_to_fault(block) for block in blocks if block >= 0)

    def _measure_clock_jump_ns(self, change: Event) -> int:
        """Return how far a `ClockSet` event has moved a clock forward. The result is negative if it was set back."""
        assert isinstance(change.body, ev.ClockSet)
        earlier = self._find_previous(ev.ClockSet, change.node, change)
        return change.body.ahead_ns - (self.timeline[earlier].body.ahead_ns if earlier >= 0 else 0)

    def _is_inquorate_after_partial_link_failure(self, node: int, obstacle: list[int], loss: Event) -> bool:
        """Return whether a node had no quorum at the event `loss` because only some of its links were cut.

        The cut must be one of the events in `obstacle`. While it lasts, the failure of another peer changes nothing.
        """
        has_cut = any(start < loss.id and isinstance(self.timeline[start].body, ev.LinkChanged) for start in obstacle)
        verdict = self._find_previous(corosync.QuorumChanged, node, loss)
        is_inquorate = verdict >= 0 and not self.timeline[verdict].body.quorate
        return has_cut and is_inquorate and not self._find_absent_majority(node, loss)

    def _find_oldest_obstacle(self, node: int, before: Event) -> list[int]:
        """Return the IDs of the failures behind the oldest obstacle to the renewal of a node's HA lock, if any.

        Without a lasting obstacle, the node might still be recovering from an outage, as with a flapping link.
        """
        obstacles = [[self._find_downtime(daemon, node, before)] for daemon in DAEMONS]
        obstacles += [self._find_pmxcfs_failure(node, before)], self._find_lack_of_majority(node, before)
        oldest = min((each for each in obstacles if each and each[-1] >= 0), key=max, default=[])
        return oldest or self._find_recent_isolation(node, before)

    def _list_joint_failures(self, node: int, failures: list[int], before: Event) -> list[int]:
        """Return the `failures` that have cost a node its majority together. The main chain shows only one of them.

        The exit of a peer makes no difference if the link to that peer is cut too.
        """
        if len(failures) == 1 and self.timeline[failures[0]].node != node:
            return failures  # It might have outlasted the fault that the main chain shows.
        cut = {peer for peer in self._votes if self._find_outage((node, peer), before) >= 0}
        if cut >= self._votes.keys() - {node} or len({self.timeline[each].time_ns for each in failures}) == 1:
            return []
        events = (self.timeline[each] for each in failures)
        return [event.id for event in events if isinstance(event.body, ev.LinkChanged) or event.node not in cut]

    def _find_faults_of_cluster(self, expiry: Event, body: ev.WatchdogExpired, last_chance: Event) -> list[int]:
        """Return the IDs of a block on another member, or of the bad links, that kept a healthy node from writing."""
        has_lost_lock = self._find_latest(ev.LrmStateChanged, [expiry.node], expiry, body.silent_s * SECOND) >= 0
        is_waiting = has_lost_lock and self._is_synchronizing(expiry.node, last_chance)
        if is_waiting and (blocked := self._find_blocked_member(expiry.node, last_chance, ROUND_S * SECOND)) >= 0:
            return [self._resolve_to_fault(blocked)]
        is_halted = any(self._find_downtime(daemon, expiry.node, last_chance) >= 0 for daemon in HA_DAEMONS)
        has_counted_down = CLIENT_TIMEOUT_S <= body.silent_s <= CLIENT_TIMEOUT_S + 1  # A clock jump skips that.
        return self._find_destabilizing_faults(expiry.node, last_chance) if has_counted_down and not is_halted else []

    def is_working_member(self, node: int, event: Event) -> bool:
        """Return whether a node has a working pmxcfs and is in the same membership as the event's node."""
        installed = self._find_membership(event, lambda _: True)
        obstacles = self._find_downtime("pmxcfs", node, event), self._find_pmxcfs_failure(node, event)
        return installed >= 0 and node in self.timeline[installed].body.members and max(obstacles) < 0

    def _find_earlier_obstacle(self, effect: int, updated_ns: int) -> Cause | None:
        """Find a blocked or failed daemon that had stopped the watchdog's updates long before the event `effect`."""
        node = self.timeline[effect].node
        overdue = self.timeline[self.timeline.position_at(max(0, updated_ns) + LRM_OVERDUE_NS)]
        obstacle = max(self._find_pmxcfs_failure(node, overdue), self._find_ongoing_block("pmxcfs", node, overdue))
        if obstacle < 0 and isinstance(self.timeline[effect].body, ev.WatchdogWarned):
            obstacle = self._find_ongoing_block("corosync", node, overdue)
        elif obstacle < 0 and self._is_synchronizing(node, overdue):
            obstacle = self._find_blocked_member(node, overdue, ROUND_S * SECOND)
        is_block = obstacle >= 0 and isinstance(self.timeline[obstacle].body, ev.ProcessBlocked)
        obstacle = self._find_first_block(obstacle)
        if is_block and self._has_ended_within_round(obstacle, self.timeline[effect]):
            return None
        return Cause(obstacle, "so its HA lock is not renewed") if obstacle >= 0 and overdue.id < effect else None

    def _has_ended_within_round(self, block_id: int, before: Event) -> bool:
        """Return whether a node's latest stall was too short to delay more than one update of its watchdog."""
        block = self.timeline[block_id]
        resumed = self._find_previous(ev.ProcessResumed, ("stall", block.node), before)
        return resumed > block_id and self.timeline[resumed].time_ns - block.time_ns < ROUND_S * SECOND

    def _find_first_block(self, event_id: int) -> int:
        """If an event is one of a series of waits for a slow disk, return the ID of the first, or else `event_id`."""
        while event_id >= 0 and getattr((block := self.timeline[event_id]).body, "disk", None):
            if (resumed := self._find_latest(ev.ProcessResumed, [("stall", block.node)], block, BRIEF_NS)) < 0:
                break
            earlier = self._find_previous(ev.ProcessBlocked, ("pmxcfs", block.node), self.timeline[resumed])
            if earlier < 0 or not self.timeline[earlier].body.disk or self._find_hang(block) > earlier:
                break
            event_id = earlier
        return event_id

    def _find_obstacle_to_writes(self, event: Event, window_ns: int) -> Cause | None:
        """Find a member that holds up a synchronization, or else the node's first GATHER in the last `window_ns`."""
        blocked = self._find_blocked_member(event.node, event) if self._is_synchronizing(event.node, event) else -1
        halfway = self.timeline[max(0, self.timeline.position_at(event.time_ns - window_ns // 2))]
        if blocked < 0 and self._is_synchronizing(event.node, halfway):  # That member might have been fenced since.
            blocked = self._find_blocked_member(event.node, halfway)
        if blocked >= 0:
            return Cause(blocked, "the other members wait for it, and can't renew their HA locks")
        gathers = self._event_ids.get((totem.StateEntered, ("gather", event.node)), [])
        first = bisect_left(gathers, event.time_ns - window_ns, key=lambda index: self.timeline[index].time_ns)
        if first == len(gathers) or gathers[first] > event.id:
            return None
        return Cause(gathers[first], "the lock can't be renewed without a membership")

    def _is_synchronizing(self, node: int, before: Event) -> bool:
        """Return whether pmxcfs on a node is waiting for the states of the other members at an event."""
        keys = (("dcdb", mode, node) for mode in ("START_SYNC", "SYNCED", "LEAVE", "START"))
        started, *others = (self._find_previous(pmxcfs.DfsmModeChanged, key, before) for key in keys)
        return started > max(others)

    def _find_blocked_member(self, node: int, event: Event, min_age_ns: int = HA_DELAY_NS) -> int:
        """Return the ID of a lasting block of pmxcfs in a node's stable membership before `event`, or -1.

        After a change of the membership, no node completes a write until every pmxcfs has sent its state.
        """
        installed = self._find_previous(totem.MembershipInstalled, node, event)
        if installed <= self._find_previous(totem.StateEntered, ("gather", node), event):
            return -1
        for member in self.timeline[installed].body.members:
            blocked = self._find_ongoing_block("pmxcfs", member, event)
            if blocked >= 0 and event.time_ns - self.timeline[blocked].time_ns > min_age_ns:
                return blocked
        return -1

    def _find_arming(self, event: Event, since_id: int) -> int:
        """Return the ID of the event that armed HA again, if that happened after the event `since_id`, or else -1."""
        armed = self._find_previous(ev.HaStateChanged, ("stack", "armed"), event)
        return armed if armed > since_id else -1
