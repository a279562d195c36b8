"""The steps of an incident that concern writes to /etc/pve, and the commands that fail."""

from __future__ import annotations

from itertools import islice

import msgspec

from totemviz.analysis.causal_index import GUEST_CONFIG_PATTERN, find_removed_guest
from totemviz.analysis.history.history_data import Handlers, HistoryData
from totemviz.analysis.history.incident_steps import (
    IncidentStep,
)
from totemviz.analysis.history.lost_writes import LostWriteFinder
from totemviz.analysis.history.recoveries import (
    REPAIR_ACTIONS,
)
from totemviz.narration.formatting import format_duration
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state.facts import (
    Component,
    Status,
)
from totemviz.state.files import StoredWrite
from totemviz.trace import events as ev
from totemviz.units import SECOND

SLOW_WRITE_NS = 2 * SECOND
"""A write that takes this long is a step. The default detail of `write_slow` repeats this number."""

_FAILURE_VERBS = {
    "too_few_votes": "fails: value too low",
    "too_many_votes": "fails: value too high",
    "lock_timeout": "fails: lock timeout",
    "lock_error": "fails: lock error",
    "write_error": "fails: write error",
    "no_config": "fails: no config",
    "no_resource": "fails: no such resource",
    "LIBRARY": "fails: no corosync",
}
"""The verb for a command that has failed, by its `ToolAnswered.reason` or else by corosync's result code."""

_COMPLETED_VERBS = {"rename": "moved", "delete": "deleted"}
"""What a card says about a guest's configuration file after the request has succeeded."""


class WriteSteps:
    """Adds the steps for writes that are slow, fail, or get lost.

    Call its `handlers` after those of `StepBuilder`. After each batch of events, call `add_lost_writes`.
    """

    def __init__(self, data: HistoryData) -> None:
        self._data, self._chain = data, data.chain
        self._lost_writes = LostWriteFinder(data.graph.timeline)
        self._config_removals: dict[int, IncidentStep] = {}
        """The requests to move or delete a guest's configuration file that are still running, by write ID."""
        self._forced_quorums: dict[int, IncidentStep] = {}
        """Maps each node to the latest successful `pvecm expected` on any node, until the node adopts a tree."""
        self._updating: set[int] = set()
        """The nodes whose pmxcfs is waiting for the leader's copies of the files that differ."""
        self.handlers: Handlers = {
            ev.Intervened: self._add_removal_of_config,
            ev.ProcessKilled: self._on_process_killed,
            # The page cache might have held the last copy of a write.
            ev.NodePoweredOff: lambda event, _: self._lost_writes.add_sync(event.id),
            ev.ToolAnswered: self._on_tool_answered,
            ev.WriteStarted: self._on_write_started,
            ev.WriteFinished: self._on_write_finished,
            pmxcfs.DfsmModeChanged: self._on_dfsm_mode_changed,
            pmxcfs.ChangeCommitted: self._on_change_committed,
            pmxcfs.TreeLoaded: lambda event, _: self._lost_writes.add_sync(event.id),
        }

    def _on_process_killed(self, event: ev.Event, body: ev.ProcessKilled) -> None:
        if body.process == Component.PMXCFS:
            self._lost_writes.add_dropped_tree(event)

    def _add_removal_of_config(self, event: ev.Event, body: ev.Intervened) -> None:
        """Add a step if an intervention deletes or renames the configuration file of an HA-managed guest."""
        guest = self._data.facts.state.guests.get(find_removed_guest(body))
        if guest is not None and guest.state:
            self._chain.close(body.action)  # Simultaneous requests can have different results.
            self._chain.add_action(body.action, event, [event.node], "", "").add_guest(event, guest.name)

    def _on_write_started(self, event: ev.Event, body: ev.WriteStarted) -> None:
        if (action := self._chain.find_causing_action(event)) is not None and action.kind in _COMPLETED_VERBS:
            self._config_removals[body.write] = action

    def _on_tool_answered(self, event: ev.Event, body: ev.ToolAnswered) -> None:
        action = self._chain.find_causing_action(event)
        is_from_user = event.cause >= 0 and isinstance(self._data.graph.timeline[event.cause].body, ev.Intervened)
        if is_from_user and body.answer != "OK":
            verb = _FAILURE_VERBS.get(body.reason or body.answer, "")
            latest = self._chain.get_latest("command_failed")
            if latest is not None and (latest.process, latest.detail) != (body.command, verb):
                self._chain.close("command_failed")
            step = self._chain.add_on_node("command_failed", event)
            step.process, step.detail = body.command, verb
            if action is not None and action.kind == "expected_votes":
                action.is_ineffective = action.nodes == step.nodes
        elif action is not None and action.kind == "expected_votes":
            self._forced_quorums = dict.fromkeys(self._data.names, action)

    def _on_write_finished(self, event: ev.Event, body: ev.WriteFinished) -> None:
        if body.result is None and body.write > 0 and self._data.is_simulation:
            self._chain.add_on_node("write_aborted", event)
        if body.result is None or body.write <= 0:
            return
        if body.result >= 0 and self._data.is_simulation:
            self._lost_writes.add_write(event.node)
        # The card has the time of the request, so it can't report a success that came much later.
        if (removal := self._config_removals.pop(body.write, None)) and body.result >= 0 and body.took_ns < SECOND:
            removal.detail = _COMPLETED_VERBS[removal.kind]
        if body.result == -Errno.EEXIST:
            self._add_name_conflict(event)
        elif body.result < 0:
            step = self._chain.add_on_node("write_failed", event, self._find_failure_causes(event))
            has_quorum = self._data.facts.get_fact(event.node, Component.QUORUM).status is not Status.NO_QUORUM
            if has_quorum and step.event_id == event.id:
                step.custom_type = msgspec.structs.replace(step.type, place=Component.PMXCFS)
        elif body.took_ns >= SLOW_WRITE_NS:
            step = self._chain.add_on_node(
                "write_slow", event, self._find_delay_causes(event, event.time_ns - body.took_ns)
            )
            # A second slow write on the same node leaves the duration of the first write on the card.
            if step.event_id == event.id or step.nodes[1:] or step.repeats_ns:
                step.set_detail(event, format_duration(body.took_ns))

    def _find_failure_causes(self, event: ev.Event) -> list[IncidentStep]:
        """Return why a write has failed. If it fails during a recovery, the cause is the earlier block or outage."""
        causes = [cause.ends or cause for cause in self._chain.find_causes(event)]
        if (
            len(causes) == 1
            and causes[0].kind in ("restart", "booted", "service_started")
            and event.node in causes[0].nodes
        ):
            stops = "kill", "power_loss", "shutdown", "stop_services", "restart_service", "fenced", "corosync_exited"
            return self._chain.find_recent(stops, 0, [event.node])
        return causes

    def _add_name_conflict(self, end: ev.Event) -> None:
        """Add the step for a write that has failed because of another write, which has no step."""
        graph = self._data.graph
        start, rival = graph.find_start_of_write(end), graph.trace_back(end.id, 2)[-1][0]
        guest = GUEST_CONFIG_PATTERN.search(graph.timeline[start].body.path) if start >= 0 else None
        is_local = isinstance(rival.body, pmxcfs.ChangeApplied) and rival.body.nodeid == end.node
        detail = "another write won" if is_local and rival.id > start else f"VMID {guest[2]} in use" if guest else ""
        self._chain.add_on_node("name_in_use", end, []).set_detail(end, detail)

    def _find_delay_causes(self, event: ev.Event, started_ns: int) -> list[IncidentStep]:
        """Return the causes of a slow write, without the repairs and new memberships that only ended the wait."""
        found: list[IncidentStep] = []
        for step in self._chain.find_causes(event):
            is_end_of_wait = step.kind in ("removed", "split", "reformed") and step.last_ns > started_ns
            found += step.causes if is_end_of_wait else [step]
        causes = [cause for cause in found if cause.kind not in REPAIR_ACTIONS or cause.time_ns <= started_ns]
        return [cause for cause in causes if not cause.is_recovery] or [one.root.ends or one for one in causes]

    def _on_change_committed(self, event: ev.Event, body: pmxcfs.ChangeCommitted) -> None:
        if not body.rows:
            return
        self._lost_writes.add_dropped_tree(event)
        # Users expect the majority to win, but the higher version does.
        command = self._forced_quorums.pop(event.node, None)
        if command is not None and any(command in step.causes for step in self._chain.steps):
            last_writer = min(body.rows, key=lambda row: row.inode).writer
            commands = [command] if last_writer in command.nodes else []
            self._chain.add_on_node("changes_adopted", event, [*self._chain.find_causes(event), *commands])

    def _on_dfsm_mode_changed(self, event: ev.Event, body: pmxcfs.DfsmModeChanged) -> None:
        if body.mode == "SYNCED":
            self._lost_writes.add_sync(event.id)
        if body.machine != "dcdb" or not self._data.is_simulation:
            return
        if body.mode == "LEAVE" and event.node in self._updating:
            graph = self._data.graph
            if any(isinstance(graph.timeline[one.event_id].body, ev.DiskFaulted) for one in graph.find_causes(event)):
                self._chain.add_on_node("sync_failed", event)
        (self._updating.add if body.mode == "UPDATE" else self._updating.discard)(event.node)

    def add_lost_writes(self, end_id: int) -> None:
        """Add a step for each of the user's writes that was marked as lost before the event `end_id`.

        The step has the time at which the last node dropped the write, which can be long before that is certain.
        """
        chain = self._chain
        for write, drop, lie in sorted(self._lost_writes.find_losses(end_id), key=lambda loss: loss[1].id):
            causes = chain.find_causes(drop, can_add=False)
            if (own := chain.by_event.get(drop.id)) is not None:  # The step is an adopted tree or another lost write.
                causes = own.causes if own.kind == "write_lost" else [own]
            elif lie and not isinstance(drop.body, pmxcfs.ChangeCommitted):
                causes += filter(None, [chain.find_causing_action(lie)])
            if isinstance(drop.body, pmxcfs.ChangeCommitted):
                causes = [*causes, *self._find_forced_quorum(write)]
            chain.add("write_lost", drop, [write.node], causes=causes).confirmed_ns = write.lost_ns

    def _find_forced_quorum(self, write: StoredWrite) -> list[IncidentStep]:
        """Return a list with the `pvecm expected` that gave quorum to the membership of a write, or an empty list."""
        if write.membership is None:
            return []
        gains = (step for step in self._chain.steps if step.kind == "quorum_regained" and write.node in step.nodes)
        later = (step for step in gains if step.event_id > write.membership.event_id)
        return [cause for step in islice(later, 1) for cause in step.causes if cause.kind == "expected_votes"]
