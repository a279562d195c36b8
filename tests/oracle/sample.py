"""One moment of a run, with both the truth and what the views show."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cached_property
from itertools import takewhile
from operator import attrgetter
from random import Random
from typing import Any, TypeAlias

from tests.oracle.actual import Actual
from totemviz.analysis.history import History
from totemviz.narration.headline import select_statements
from totemviz.narration.statements import Statement
from totemviz.session.simulation import Simulation
from totemviz.sim.world import World
from totemviz.state.cluster import ClusterState
from totemviz.state.writes import WriteProgress
from totemviz.totem.effects import TokenPassed
from totemviz.totem.wire import TYPE_NAMES
from totemviz.trace import events as ev
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.cluster.scene import ClusterScene
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.units import MS


@dataclass
class Sample:
    """A moment at which the checks compare the views with the daemons. Views are built only if a check asks for them.

    Attributes:
        session: The simulation, whose cursor is at this moment.
        rng: The run's random numbers, for choices such as the size of the screen.
        notes: Whatever checks want to remember until a later sample of the run, by a name of their choice.
        is_mid_step: Whether the cursor is inside a step of the scheduler, so that the daemons are slightly ahead.
    """

    session: Simulation
    rng: Random
    notes: dict[str, Any]
    is_mid_step: bool = False

    # The truth

    @property
    def world(self) -> World:
        return self.session.world

    @property
    def now_ns(self) -> int:
        return self.world.now_ns

    @cached_property
    def actual(self) -> dict[int, Actual]:
        """The real nodes, by ID."""
        return {nodeid: Actual(self.world, nodeid) for nodeid in self.world.hosts}

    def find_guest_nodes(self, guest: str) -> tuple[int, ...]:
        """Return the IDs of the nodes that really run the guest with a service ID such as `vm:130`."""
        return tuple(nodeid for nodeid in self.world.hosts if self.world.guests.is_running(guest, nodeid))

    def is_in_flight(self, kind: str, source: int = 0, target: int = 0) -> bool:
        """Return whether a Totem packet of a type such as `mcast` is on its way. A node ID of 0 matches any node."""
        return any(
            source in (0, packet.args[0]) for packet in self._list_packets(kind) if target in (0, packet.args[1])
        )

    def _list_packets(self, kind: str) -> list[Any]:
        calls = (call for call in self.world.scheduler.iter_pending() if call.action == self.world.deliver_packet)
        return [call for call in calls if TYPE_NAMES[call.args[3][3]] == kind]

    def is_token_moving(self, nodeids: list[int]) -> bool:
        """Return whether all nodes of a ring work, and each has passed the token within the last few milliseconds."""
        events = takewhile(lambda event: event.time_ns > self.now_ns - 5 * MS, reversed(self.world.timeline))
        passers = {event.node for event in events if isinstance(event.body, TokenPassed)}
        is_working = all(self.actual[nodeid].is_operational for nodeid in nodeids)
        return is_working and passers >= {*nodeids} and any(self.is_in_flight("orf_token", node) for node in nodeids)

    def list_events(self, *kinds: type) -> list[ev.Event]:
        """Return the events with certain types of body, as the daemons reported them. Each call reads only new ones."""
        by_kind, first = self.notes.get("events", (defaultdict(list), 0))
        timeline = self.world.timeline
        for event in timeline.iter_range(first, len(timeline)) if first < len(timeline) else ():
            by_kind[type(event.body)].append(event)
        self.notes["events"] = by_kind, len(timeline)
        return sorted((event for kind in kinds for event in by_kind[kind]), key=attrgetter("id"))

    def was_fenced_last(self, nodeid: int) -> bool:
        """Return whether a node hasn't booted since its watchdog reset it."""
        events = [event for event in self.list_events(ev.NodeFenced, ev.NodeBooted) if event.node == nodeid]
        return bool(events) and isinstance(events[-1].body, ev.NodeFenced)

    def is_knet_link_down(self, nodeid: int, peer: int) -> bool:
        """Return whether knet on each of two nodes considers its link to the other one down."""
        return all(self.world.network.links[pair].knet_down_event >= 0 for pair in ((nodeid, peer), (peer, nodeid)))

    def is_ha_in_state(self, disarm_state: str) -> bool:
        """Return whether HA is `disarming` or `disarmed`. If no pmxcfs runs, the last report of a master counts."""
        if any(node.ha_statuses for node in self.actual.values()):
            return any(disarm_state in node.disarm_states for node in self.actual.values())
        changes = [event.body.new for event in self.list_events(ev.HaStateChanged) if event.body.subject == "stack"]
        return changes[-1:] == [disarm_state]

    def is_shutting_down(self, nodeid: int) -> bool:
        """Return whether a node has had power ever since its shutdown began."""
        events = self.list_events(ev.Intervened, ev.NodeBooted)
        actions = [getattr(event.body, "action", "boot") for event in events if event.node == nodeid]
        latest = [action for action in actions if action in ("shutdown", "boot")][-1:]
        return self.actual[nodeid].is_powered and latest == ["shutdown"]

    def is_write_lost(self, write: WriteProgress) -> bool:
        """Return whether no running pmxcfs has the content of a write."""
        running = [host.pmxcfs for host in self.world.hosts.values() if host.pmxcfs is not None]
        entries = [pmxcfs.memdb.lookup(pmxcfs.resolve_path(write.path)) for pmxcfs in running]
        stored = self.state.files.stored.get(write.write)  # A tool such as ha-manager composes its content later.
        content = write.content or (stored.content if stored else b"")
        return not any(entry is not None and entry.data.startswith(content) for entry in entries)

    def find_manual_migrations(self) -> dict[str, int]:
        """Return the ID of the target node for each running guest that a `qm migrate` command is copying."""
        ids, targets = {host.info.name: nodeid for nodeid, host in self.world.hosts.items()}, {}
        for client in self.world.clients._running:
            names = client.program.gi_frame.f_locals
            if not client.by_daemon and "copy" in names and client.program.gi_yieldfrom is names["copy"]:
                guest = self.world.guests.get_service_id(names["guest"])
                if client.node in self.find_guest_nodes(guest):
                    targets[guest] = ids[names["target_name"]]
        return targets

    def was_written(self, name: str) -> bool:
        return any(event.body.path.endswith(name) for event in reversed(self.list_events(ev.WriteStarted)))

    # What the user sees

    @property
    def state(self) -> ClusterState:
        return self.session.cursor.state

    @cached_property
    def statements(self) -> list[Statement]:
        """The statements of the headline."""
        return select_statements(self.state, self.now_ns)

    @cached_property
    def scene(self) -> ClusterScene:
        """The labels of the Cluster view."""
        return build_scene(RenderContext(self.session, self.now_ns))

    @cached_property
    def history(self) -> History:
        """The lanes and cards of the Timeline view."""
        self.session.history.update(self.now_ns)
        return self.session.history


Check: TypeAlias = Callable[[Sample], Iterator[str]]
"""A function that yields a sentence for each mismatch in a sample."""


def also_mid_step(check: Check) -> Check:
    """Mark a check that also gets the samples for which `is_mid_step` is true."""
    check.accepts_mid_step = True
    return check


def sometimes(share: float) -> Callable[[Check], Check]:
    """Mark an expensive check, which gets only a random `share` (0 to 1) of the samples, and the last one."""

    def mark(check: Check) -> Check:
        check.share = share
        return check

    return mark
