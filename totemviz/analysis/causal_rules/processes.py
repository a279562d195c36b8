"""The rules that find the causes of events about processes: waits for a disk, exits, and boots."""

from __future__ import annotations

from bisect import bisect_left

from totemviz.analysis.causal_index import (
    CausalIndex,
)
from totemviz.analysis.causal_rules.cause import Cause
from totemviz.corosync import effects as corosync
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state.fact_log import BRIEF_NS
from totemviz.state.facts import CLEAN_EXIT_REASONS
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.units import SECOND

_BOOTS = (ev.Intervened, ev.NodeFenced, ev.NodeAdded)  # Any other cause of a boot is the last step of a shutdown.
WRITE_FAULTS = ("full", "io_error")


class ProcessRules(CausalIndex):
    """The rules for processes that block, resume, or exit, and for nodes that boot."""

    def _why_boot_stalled(self, event: Event, body: ev.BootStalled) -> Cause | None:
        return Cause(self._find_hang(event), "the disk still doesn't respond")

    def _find_disk_fault(self, faults: tuple[str, ...], event: Event) -> int:
        """Return the ID of the latest of these `faults` on the node's disk, even if it was repaired, or -1.

        A fault that the disk already had doesn't count.
        """
        latest = max(self._find_previous(ev.DiskFaulted, (fault, event.node), event) for fault in faults)
        if latest < 0 or not self._is_simulated:
            return latest
        earlier = self._find_disk_fault(faults, self.timeline[latest])
        return earlier if earlier > self._find_previous(ev.DiskRepaired, event.node, self.timeline[latest]) else latest

    def _find_hang(self, event: Event) -> int:
        """Return the ID of the stall or hang that keeps the disk on the event's node from responding, or -1."""
        stall = self._find_previous(ev.DiskChanged, ("stalled", event.node), event)
        if stall >= 0 and event.time_ns > self.timeline[stall].time_ns + self.timeline[stall].body.stall_ns:
            stall = -1
        repaired = self._find_previous(ev.DiskRepaired, event.node, event)
        return min(
            (fault for fault in (stall, self._find_disk_fault(("stuck",), event)) if fault > repaired), default=-1
        )

    def _why_process_blocked(self, event: Event, body: ev.ProcessBlocked) -> Cause | None:
        """Attribute a block on a failing disk to the fault, and a long block on a busy or new disk to that change."""
        if body.disk == "works":
            return Cause(self._find_slowdown(event, body), "the disk is slow")
        if body.disk != "fails":
            return None
        if (fault := self._find_hang(event)) < 0:
            fault = self._find_previous((ev.DiskFaulted, ev.DiskChanged, ev.DiskLoadStarted), event.node, event)
            if fault >= 0 and _has_stall_ended(self.timeline[fault], event.time_ns):
                fault = load if (load := self._find_running_load(event)) >= 0 else fault
        return Cause(fault, "the process has been waiting for the disk")

    def _find_running_load(self, event: Event) -> int:
        """Return the ID of the disk load that is still running on the event's node, or -1."""
        load = self._find_previous(ev.DiskLoadStarted, event.node, event)
        is_running = load >= 0 and event.time_ns - self.timeline[load].time_ns <= self.timeline[load].body.duration_ns
        return load if is_running else -1

    def _find_slowdown(self, event: Event, body: ev.ProcessBlocked) -> int:
        """Return the ID of the disk load or disk replacement that causes a long block without a fault, or -1."""
        if (change := self._find_running_load(event)) < 0:
            change = self._find_previous(ev.DiskChanged, ("replaced", event.node), event)
        if change < 0 or event.cause < 0:
            return -1
        request = self.timeline[event.cause]
        causes = (self.timeline[index] for index in (request.id, request.cause) if index >= 0)
        current = (cause.body for cause in causes if not _has_stall_ended(cause, event.time_ns))
        if any(isinstance(cause, ev.DiskFaulted | ev.DiskChanged | ev.DiskLoadStarted) for cause in current):
            return -1
        resumes = self._event_ids.get((ev.ProcessResumed, (body.processes[0], event.node)), [])
        end = bisect_left(resumes, event.id)
        is_long = end == len(resumes) or self.timeline[resumes[end]].body.blocked_ns >= BRIEF_NS
        return change if is_long else -1

    def _why_process_resumed(self, event: Event, body: ev.ProcessResumed) -> Cause | None:
        """Attribute the end of a wait for the disk to a repair of the disk during that wait."""
        if self._is_simulated and not self.timeline[event.cause].body.disk:
            return None
        repaired = self._find_previous(ev.DiskRepaired, event.node, event)
        is_during_block = repaired >= 0 and self.timeline[repaired].time_ns > event.time_ns - body.blocked_ns
        return Cause(repaired, "the disk responds again") if is_during_block else None

    def _why_daemon_exited(self, event: Event, body: corosync.DaemonExited) -> Cause | None:
        """Attribute an exit to its command, to a missed or invalid edit of corosync.conf, or to a failing disk."""
        if body.reason in CLEAN_EXIT_REASONS:
            return self._find_stop_command("corosync", event)
        if body.old_conf:
            return Cause(self._find_previous(ev.Intervened, "edit_conf", event), "the node missed this change")
        fault = self._find_disk_fault(WRITE_FAULTS, event)
        is_current = self._is_simulated and fault > self._find_previous(ev.DiskRepaired, event.node, event)
        has_just_started = self._is_simulated and isinstance(self.timeline[event.cause].body, ev.ProcessStarted)
        if has_just_started and body.reason != corosync.RING_ID_WRITE_FAILED:
            return Cause(self._find_invalid_edit(event), "corosync can't start with this corosync.conf")
        return Cause(fault, "corosync can't store its ring ID") if is_current else None

    def _why_config_reloaded(self, event: Event, body: corosync.ConfigReloaded) -> Cause | None:
        return Cause(self._find_invalid_edit(event), "corosync.conf is invalid") if body.problem else None

    def _find_invalid_edit(self, event: Event) -> int:
        """Return the ID of the edit that made corosync on the event's node start rejecting corosync.conf, or -1.

        If the reason for the rejection has changed since then, there were several invalid edits, and none is chosen.
        """
        problems = {event.body.problem} if isinstance(event.body, corosync.ConfigReloaded) else set()
        while (reloaded := self._find_previous(corosync.ConfigReloaded, event.node, event)) >= 0:
            if not (problem := self.timeline[reloaded].body.problem):
                break
            problems.add(problem)
            event = self.timeline[reloaded]
        return self._find_previous(ev.Intervened, "edit_conf", event) if len(problems) <= 1 else -1

    def _why_pmxcfs_exited(self, event: Event, body: pmxcfs.PmxcfsExited) -> Cause | None:
        return None if body.signal else self._find_stop_command("pmxcfs", event)

    def _find_stop_command(self, daemon: str, event: Event) -> Cause | None:
        """Find the intervention that asked a daemon to exit. The daemon might have had other work to finish first."""
        actions = "stop_services", "shutdown", "restart_service"
        command = max(self._find_previous(ev.Intervened, (action, event.node), event) for action in actions)
        started = self._find_previous(ev.ProcessStarted, (daemon, event.node), event)
        return Cause(command) if command > started or self._is_simulated else None  # A shutdown can outlast a start.

    def _why_node_booted(self, event: Event, body: ev.NodeBooted) -> Cause | None:
        """Attribute a boot to the repair of the disk that it waited for, or to the `shutdown` intervention."""
        repaired = self._find_latest(ev.DiskRepaired, [event.node], event, SECOND)
        if 0 <= event.cause < self._find_previous(ev.BootStalled, event.node, event) < repaired:
            return Cause(repaired, "the disk responds again")
        last_step = self.timeline[event.cause].body if event.cause >= 0 else None
        if not (isinstance(last_step, corosync.DaemonExited) or self._is_simulated) or isinstance(last_step, _BOOTS):
            return None
        return Cause(self._find_previous(ev.Intervened, ("shutdown", event.node), event))


def _has_stall_ended(event: Event, now_ns: int) -> bool:
    """Return whether an event began a stall of a disk that was over before the virtual time `now_ns`."""
    return isinstance(event.body, ev.DiskChanged) and 0 < event.body.stall_ns < now_ns - event.time_ns
