"""The finale of the programming exercises, which simulates pmxcfs on top of the learner's Totem code.

The scenario includes a lost packet, a power failure on one node, and that node's restart. Only a fixed set of moments
(the highlights) is shown, so the number of steps doesn't depend on how the code works.
"""

import random
from collections.abc import Callable, Iterator
from types import CodeType
from typing import NamedTuple

from msgspec import Raw
from msgspec.structs import replace

from totemviz.activities.exercises.catalog import FINALE
from totemviz.activities.exercises.member import Call
from totemviz.activities.exercises.reports import Finale, Frame, Highlight, Mistake, MistakeError, Run
from totemviz.activities.exercises.storyboard import Storyboard
from totemviz.activities.exercises.totem import NODE_NAMES, CallEnded, create_totem_type
from totemviz.events.events import Body, DatagramSent, EventId, WriteFinished
from totemviz.events.timeline import encode_event
from totemviz.protocols.pmxcfs.effects import ChangeApplied, ChangeCommitted, ChangeQueued
from totemviz.sim import interventions as do
from totemviz.sim.scenario import HaSpec, Scenario, WatchSpec, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import MS, SECOND

PATH = "nodes/pve1/qemu-server/100.conf"

_SCENARIO = Scenario(ha=HaSpec(guests={"100": 1}, managed=False), watch=WatchSpec(file="100.conf"))
_WRITER = 1
_BYSTANDER = 2
_VICTIM = 3
_MAX_FAILURE_FRAMES = 16
_MAX_CALLS = 60_000
_LATEST_PACKET = 0
_FIRST_MEMORY_MIB = 4096
_SECOND_MEMORY_MIB = 6144
"""The values that the two writes assign to the guest's `memory` setting."""


class _RecordedCall(NamedTuple):
    """A call to the learner's code, with its frame and the ID of the last event that it caused."""

    event_id: EventId
    call: Call
    frame: Frame


class _Cluster(World):
    """Three nodes that run the learner's code.

    Attributes:
        storyboard: The recorder of the frames for the current membership.
        calls: The calls to the learner's code that have been recorded so far.
    """

    def __init__(self, code: CodeType) -> None:
        self.totem_type = create_totem_type(code)
        self.storyboard = Storyboard()
        self.calls: list[_RecordedCall] = []
        self._members = ""
        super().__init__(_SCENARIO, build_cluster_conf(_SCENARIO))

    def record(self, node: int, cause: EventId, body: Body | CallEnded) -> EventId:
        if not isinstance(body, CallEnded):
            return super().record(node, cause, body)
        call = body.call
        if body.members != self._members:
            self._members = body.members
            self.storyboard = Storyboard()
            self.storyboard.begin([call.before])
        self.calls.append(_RecordedCall(self.event_count - 1, call, self.storyboard.add_call(call)))
        if call.mistake:
            raise MistakeError(call.mistake)
        if len(self.calls) > _MAX_CALLS:
            raise MistakeError(Mistake("The ring never becomes idle."))
        return cause

    def intervene_and_run(self, intervention: do.AnyIntervention, duration_ns: int) -> None:
        self.intervene(intervention)
        self.run_until(self.now_ns + duration_ns)

    def write(self, memory: int, *, loses_packet: bool = False) -> None:
        """Change the file, and check that the change reaches all running nodes."""
        end_ns = self.now_ns + 500 * MS
        self.intervene(do.WriteInPlace(node=_WRITER, path=PATH, content=_format_content(memory)))
        if loses_packet:
            self._drop_next_message(end_ns)
        self.run_until(end_ns)
        self.check_file(memory)

    def _drop_next_message(self, end_ns: int) -> None:
        while self.now_ns < end_ns:
            has_stepped = self.step()
            if not has_stepped:
                return
            packet = next(iter(self.find_packets_in_flight(_LATEST_PACKET, _VICTIM, "mcast")), None)
            if packet is not None:
                self.intervene(do.DropPacket(sent_event=packet.sent, kind="mcast", target=_VICTIM))
                return

    def check_file(self, memory: int) -> None:
        running = (host for host in self.hosts.values() if host.daemon)
        if any(host.processes.read_file(PATH) != _format_content(memory).encode() for host in running):
            raise MistakeError(Mistake("The file that pmxcfs wrote hasn't reached every node in time."))

    def find_event(self, start: EventId, node: int, kind: type[Body]) -> EventId:
        """Return the ID of a node's first event of type `kind` at or after the event `start`."""
        events = self.timeline.iter_range(start, self.event_count)
        return next(event.id for event in events if event.node == node and isinstance(event.body, kind))

    def highlight_call(self, name: str, start: EventId, is_wanted: Callable[[Call], object]) -> Iterator[Highlight]:
        """Yield a highlight for the first call since the event `start` that matches `is_wanted`, if there is one."""
        for event_id, call, frame in self.calls:
            if event_id >= start and is_wanted(call):
                yield Highlight(name, event_id, frame)
                return

    def highlight_next_pass(self, name: str) -> Iterator[Highlight]:
        """Simulate one second, and yield a highlight in which node B passes the token.

        The highlight shows node B because its successor depends on whether node C is a member.
        """
        start = self.event_count
        self.run_until(self.now_ns + SECOND)
        for highlight in self.highlight_call(name, start, lambda call: call.node == "B" and call.successor):
            yield replace(highlight, event_id=self.find_event(highlight.event_id, _BYSTANDER, DatagramSent))

    def highlight_result(self, name: str, result: EventId) -> Highlight:
        """Return a highlight for the pmxcfs event `result`.

        The highlight shows the last call that delivered a message on the same node before that event.
        """
        node = NODE_NAMES[self.timeline[result].node]
        earlier = (entry for entry in self.calls if entry.event_id < result)
        deliveries = [entry for entry in earlier if entry.call.node == node and entry.call.delivered]
        return Highlight(name, result, deliveries[-1].frame)


def _format_content(memory: int) -> str:
    return f"cores: 2\nmemory: {memory}\n"


def run_finale(code: CodeType) -> Finale | Run:
    """Run the finale with the learner's compiled file. On failure, return a `Run` that contains the last frames."""
    random.seed(0)  # The learner's code might use random numbers.
    cluster = _Cluster(code)
    try:
        return _run_scenario(cluster)
    except MistakeError as error:
        frames = cluster.storyboard.finish_with_failure(error.mistake.text)[-_MAX_FAILURE_FRAMES:]
        return Run(FINALE, None, frames, error.mistake)
    finally:
        cluster.close_disks()


def _run_scenario(cluster: _Cluster) -> Finale:
    cluster.run_until(2 * SECOND)
    # The first write after startup syncs the header of the write-ahead log, which would delay the OK until the lost
    # packet has been resent. A warm-up write avoids this.
    cluster.intervene_and_run(do.MakeDirectory(node=_WRITER, path="sdn"), 500 * MS)
    highlights = [*_lose_packet(cluster), *_cut_power(cluster), *_restart_node(cluster)]
    events = [Raw(encode_event(event).rstrip()) for event in cluster.timeline]
    return Finale(events, sorted(highlights, key=lambda highlight: highlight.event_id))


def _lose_packet(cluster: _Cluster) -> Iterator[Highlight]:
    start = cluster.event_count
    cluster.write(_FIRST_MEMORY_MIB, loses_packet=True)
    yield Highlight("opening", cluster.find_event(start, _WRITER, ChangeQueued))
    yield from cluster.highlight_call("multicast", start, lambda call: call.sent)
    yield from cluster.highlight_call("request", start, lambda call: call.after.token.rtr)
    yield from cluster.highlight_call("resend", start, lambda call: call.resent)
    yield cluster.highlight_result("repair", cluster.find_event(start, _VICTIM, ChangeApplied))

    # A correct solution might postpone the delivery, which also delays the OK.
    ok_id = cluster.find_event(start, _WRITER, WriteFinished)
    calls_before_ok = (call for event_id, call, _ in cluster.calls if start <= event_id < ok_id)
    has_arrived = any(call.node == NODE_NAMES[_VICTIM] and call.function == "on_message" for call in calls_before_ok)
    yield cluster.highlight_result("late_ok" if has_arrived else "ok", ok_id)


def _cut_power(cluster: _Cluster) -> Iterator[Highlight]:
    cluster.intervene_and_run(do.CutPower(node=_VICTIM), 8 * SECOND)
    yield from cluster.highlight_next_pass("failure")

    start = cluster.event_count
    cluster.write(_SECOND_MEMORY_MIB)
    yield cluster.highlight_result("second_write", cluster.find_event(start, _BYSTANDER, ChangeApplied))


def _restart_node(cluster: _Cluster) -> Iterator[Highlight]:
    start = cluster.event_count
    cluster.intervene_and_run(do.StartNode(node=_VICTIM), 4 * SECOND)
    yield from cluster.highlight_next_pass("restart")
    cluster.run_until(cluster.now_ns + 2 * SECOND)
    cluster.check_file(_SECOND_MEMORY_MIB)
    yield cluster.highlight_result("resync", cluster.find_event(start, _VICTIM, ChangeCommitted))
