"""The finale, which simulates pmxcfs on top of the learner's code.

The scenario includes a lost packet, a power failure on one node, and that node's restart.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from types import CodeType

from msgspec import Raw

from totemviz.build.exercises import FINALE
from totemviz.build.member import Call
from totemviz.build.reports import Finale, Frame, Mistake, MistakeError, Run
from totemviz.build.story import Story
from totemviz.build.totem import CallEnded, create_totem_type
from totemviz.events.events import Body, EventId
from totemviz.events.timeline import encode_event
from totemviz.sim import interventions as do
from totemviz.sim.scenario import HaSpec, Scenario, WatchSpec, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import MS, SECOND

PATH = "nodes/pve1/qemu-server/100.conf"

_SCENARIO = Scenario(ha=HaSpec(guests={"100": 1}, managed=False), watch=WatchSpec(file="100.conf"))
_WRITER = 1
_VICTIM = 3
_MAX_FAILURE_FRAMES = 16
_MAX_CALLS = 60_000


class _Cluster(World):
    """Three nodes that run the learner's code.

    Attributes:
        story: The recorder of the frames for the current membership.
        calls: The calls so far, each with its frame and the ID of the last event that it caused.
    """

    def __init__(self, code: CodeType) -> None:
        self.totem_type = create_totem_type(code)
        self.story = Story()
        self.calls: list[tuple[EventId, Call, Frame]] = []
        self._members = ""
        super().__init__(_SCENARIO, build_cluster_conf(_SCENARIO))

    def record(self, node: int, cause: EventId, body: Body | CallEnded) -> EventId:
        if not isinstance(body, CallEnded):
            return super().record(node, cause, body)
        call = body.call
        if body.members != self._members:
            self._members = body.members
            self.story = Story()
            self.story.begin(call.snapshots[:1])
        self.calls.append((self.event_count - 1, call, self.story.add_call(call)))
        if call.mistake:
            raise MistakeError(call.mistake)
        if len(self.calls) > _MAX_CALLS:
            raise MistakeError(Mistake("The ring never becomes idle."))
        return cause

    def act(self, intervention: do.AnyIntervention, duration_ns: int) -> None:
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
        while self.now_ns < end_ns and self.step():
            for delivery in self.find_packets_in_flight(0, _VICTIM, "mcast"):
                _, _, sent_event, _ = delivery.args
                self.intervene(do.DropPacket(sent_event=sent_event, kind="mcast", target=_VICTIM))
                return

    def check_file(self, memory: int) -> None:
        running = (host for host in self.hosts.values() if host.daemon)
        if any(host.processes.read_file(PATH) != _format_content(memory).encode() for host in running):
            raise MistakeError(Mistake("The file that pmxcfs wrote hasn't reached every node in time."))

    def select_calls(self, start: EventId, is_wanted: Callable[[Call], object]) -> list[tuple[EventId, Frame]]:
        return [(event, frame) for event, call, frame in self.calls if event >= start and is_wanted(call)]


def _format_content(memory: int) -> str:
    return f"cores: 2\nmemory: {memory}\n"


def run_finale(code: CodeType) -> Finale | Run:
    """Run the finale with the learner's compiled file. On failure, return a `Run` that contains the last frames."""
    random.seed(0)
    cluster = _Cluster(code)
    try:
        return _run_acts(cluster)
    except MistakeError as error:
        frames = cluster.story.tell_failure(error.mistake.text)[-_MAX_FAILURE_FRAMES:]
        return Run(FINALE, None, frames, error.mistake)
    finally:
        cluster.close_disks()


def _run_acts(cluster: _Cluster) -> Finale:
    cluster.run_until(2 * SECOND)

    write_id = cluster.event_count
    cluster.write(4096, loses_packet=True)
    calls = cluster.select_calls(write_id, _moves_message)

    failure_id = cluster.event_count
    cluster.act(do.CutPower(node=_VICTIM), 9 * SECOND)
    second_write_id = cluster.event_count
    cluster.write(6144)
    calls += cluster.select_calls(second_write_id, lambda call: call.sent)

    recovery_id = cluster.event_count
    cluster.act(do.StartNode(node=_VICTIM), 7 * SECOND)
    cluster.check_file(6144)
    calls += cluster.select_calls(recovery_id, lambda call: call.delivered and call.node == "C")[:1]

    events = [Raw(encode_event(event).rstrip()) for event in cluster.timeline]
    return Finale(events, [write_id, failure_id, recovery_id], calls)


def _moves_message(call: Call) -> bool:
    """Return whether a call sends, requests, resends, or delivers a message."""
    before, after = call.snapshots
    return bool(call.sent or call.resent or call.delivered) or before.token.rtr != after.token.rtr
