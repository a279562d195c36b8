"""A minimal simulator for testing `TotemStateMachine` alone, with a fixed network delay and packet hooks.

It writes the same events to a `Timeline` as the full simulator, so the invariant checkers can run on it. There is no
corosync daemon. A node counts as synchronized `SYNC_NS` after a regular configuration.
"""

import heapq
from collections.abc import Callable, Iterable
from typing import Any

import msgspec

from tests.invariants import Violation, check
from totemviz.events import events as ev
from totemviz.events.timeline import Timeline
from totemviz.protocols.corosync.effects import SyncCompleted
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import TotemConfig
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.states import MembershipState
from totemviz.protocols.totem.totempg import Reassembler
from totemviz.protocols.totem.wire import TotemMessage, decode, peek_type_name

MS = 1_000_000
DELAY_NS = 50_000
SYNC_NS = 5 * MS

PacketHook = Callable[[int, int, TotemMessage], "list[int] | None"]
"""A function of (source, target, message) that returns the delay in nanoseconds of each copy.

An empty list drops the packet, and None leaves it unchanged.
"""


def make_config(nodes: int, **keys: Any) -> TotemConfig:
    """Return a configuration with short timeouts: token 300 ms, retransmit 71, hold 46, consensus 360."""
    replaced = {key: keys.pop(key) for key in list(keys) if key in ("quirks", "seqno_start_msg", "seqno_start_token")}
    derived = TotemConfig.derive(nodes, {"token": 300, "token_coefficient": 0, **keys})
    return msgspec.structs.replace(derived, **replaced)


class RingCluster:
    """A cluster of `TotemStateMachine` state machines that runs in virtual time."""

    def __init__(
        self, nodes: int | Iterable[int], conf: TotemConfig | None = None, *, delay_ns: int = DELAY_NS
    ) -> None:
        self.nodeids = tuple(range(1, nodes + 1)) if isinstance(nodes, int) else tuple(nodes)
        self.config = conf or make_config(len(self.nodeids))
        self.configs: dict[int, TotemConfig] = {}
        self.delay_ns = delay_ns
        self.now_ns = 0
        self.timeline = Timeline()
        self.hooks: list[PacketHook] = []
        self.rings: dict[int, TotemStateMachine] = {}
        self.stored: dict[int, int] = {}
        self.delivered: dict[int, list[bytes]] = {nodeid: [] for nodeid in self.nodeids}
        self.packets: dict[int, list[tuple[totem.RingId, int, int]]] = {nodeid: [] for nodeid in self.nodeids}
        self.configurations: dict[int, list[totem.ConfigurationChange]] = {nodeid: [] for nodeid in self.nodeids}
        self._reassemblers: dict[int, Reassembler] = {}
        self._incarnations: dict[int, int] = {}
        self._timers: dict[tuple[int, str], int] = {}
        self._heap: list[tuple[int, int, Callable[[], None]]] = []
        self._number = 0
        infos = tuple(ev.NodeInfo(nodeid, f"n{nodeid}") for nodeid in self.nodeids)
        totem_config = self.config
        timeouts = {
            "token": totem_config.token_ms,
            "consensus": totem_config.consensus_ms,
            "hold": totem_config.hold_ms,
            "join": totem_config.join_ms,
        }
        self.record(0, -1, ev.RunStarted("simulated", "rings", infos, timeouts, limits=totem_config.counters))

    # Actions

    def start(self, *nodeids: int) -> None:
        """Start the given nodes, or all nodes if none are given."""
        for nodeid in nodeids or self.nodeids:
            self._incarnations[nodeid] = self._incarnations.get(nodeid, 0) + 1
            conf = self.configs.get(nodeid, self.config)
            ring = self.rings[nodeid] = TotemStateMachine(nodeid, conf, self.stored.get(nodeid, 0))
            self._reassemblers[nodeid] = Reassembler()
            event = self.record(nodeid, -1, ev.ProcessStarted("corosync", nodeid))
            self.apply_effects(nodeid, ring.start(self.now_ns), event)

    def kill(self, nodeid: int) -> None:
        """Kill a node without a leave message."""
        self.record(nodeid, -1, ev.ProcessKilled("corosync"))
        self._remove_node(nodeid)

    def leave(self, nodeid: int) -> None:
        """Shut down a node cleanly, with a leave message."""
        self.apply_effects(nodeid, self.rings[nodeid].leave(self.now_ns), -1)
        from totemviz.protocols.corosync.effects import DaemonExited

        self.record(nodeid, -1, DaemonExited("signal"))
        self._remove_node(nodeid)

    def submit(self, nodeid: int, *parts: bytes) -> None:
        """Queue a message for the totempg group `a` on a node."""
        self.apply_effects(nodeid, self.rings[nodeid].submit(self.now_ns, b"\x01\x00\x01\x00a", *parts), -1)

    def inject(self, nodeid: int, message: TotemMessage) -> list[Any]:
        """Pass `message` directly to a node, apply the resulting effects, and return them."""
        outputs = self.rings[nodeid].receive(self.now_ns, message.encode())
        self.apply_effects(nodeid, outputs, -1)
        return outputs

    def expire(self, nodeid: int, timer: str) -> list[Any]:
        """Make a node's timer expire now, apply the resulting effects, and return them."""
        self._timers.pop((nodeid, timer), None)
        outputs = self.rings[nodeid].expire(self.now_ns, timer)
        self.apply_effects(nodeid, outputs, -1)
        return outputs

    def run(self, duration_ns: int) -> None:
        """Advance virtual time by `duration_ns`."""
        end_ns = self.now_ns + duration_ns
        while self._heap and self._heap[0][0] <= end_ns:
            self.now_ns, _, action = heapq.heappop(self._heap)
            action()
        self.now_ns = end_ns

    def run_until(self, condition: Callable[[], bool], limit_ns: int = 20_000 * MS) -> None:
        """Run until `condition` returns true, and fail if that takes longer than `limit_ns`."""
        end_ns = self.now_ns + limit_ns
        while not condition():
            assert self._heap and self._heap[0][0] <= end_ns, "the condition wasn't met in time"
            self.now_ns, _, action = heapq.heappop(self._heap)
            action()

    def form(self, *, idle: bool = False) -> totem.RingId:
        """Start all nodes, run until they form one synchronized ring, and return its ID.

        If `idle` is true, continue until the token is held.
        """
        self.start()
        self.run_until(self.is_converged)
        self.run(SYNC_NS * 2)
        if idle:
            rep = self.rings[self.nodeids[0]]
            self.run_until(lambda: rep.token_held)
        return self.rings[self.nodeids[0]].ring_id

    def cut(self, *side: int) -> PacketHook:
        """Drop all packets between the nodes in `side` and the other nodes until `heal` is called."""
        hook: PacketHook = lambda source, target, _: [] if (source in side) != (target in side) else None  # noqa: E731
        self.hooks.append(hook)
        for source in self.nodeids:
            for target in self.nodeids:
                if (source in side) != (target in side):
                    self.record(0, -1, ev.LinkChanged(source, target, True, 0.0, self.delay_ns))
        return hook

    def heal(self) -> None:
        """Remove all packet hooks, and record that all links are up."""
        self.hooks.clear()
        for source in self.nodeids:
            for target in self.nodeids:
                if source != target:
                    self.record(0, -1, ev.LinkChanged(source, target, False, 0.0, self.delay_ns))

    # Inspection

    def is_converged(self) -> bool:
        """Return whether the running nodes are OPERATIONAL in one ring that has no other members."""
        alive = tuple(sorted(self.rings))
        rings = self.rings.values()
        return (
            all(ring.state is MembershipState.OPERATIONAL and ring.members == alive for ring in rings)
            and len({ring.ring_id for ring in rings}) == 1
        )

    def bodies(self, kind: type, node: int | None = None) -> list[Any]:
        """Return the bodies of all events of type `kind`, oldest first, optionally for one node."""
        return [event.body for event in self.timeline if type(event.body) is kind and node in (None, event.node)]

    def sent_messages(self, since: int = 0) -> list[tuple[int, TotemMessage]]:
        """Return (sender, message) for each packet that was sent from event index `since` on."""
        events = self.timeline[since:]
        return [(event.node, decode(event.body.data)) for event in events if isinstance(event.body, ev.DatagramSent)]

    def check(self, **options: Any) -> list[Violation]:
        """Run the invariant checkers on the timeline, and return the violations."""
        return check(self.timeline, end_ns=self.now_ns, **options)

    # Handling of effects

    def record(self, node: int, cause: int, body: Any) -> int:
        return self.timeline.append(self.now_ns, node, cause, body)

    def _after(self, delay_ns: int, action: Callable[[], None]) -> None:
        self._number += 1
        heapq.heappush(self._heap, (self.now_ns + delay_ns, self._number, action))

    def _remove_node(self, nodeid: int) -> None:
        del self.rings[nodeid]
        for key in [key for key in self._timers if key[0] == nodeid]:
            del self._timers[key]

    def apply_effects(self, nodeid: int, outputs: Iterable[Any], cause: int) -> None:
        for output in outputs:
            kind = type(output)
            if kind is totem.SendPacket:
                self._send(nodeid, output, cause)
            elif kind is totem.SetTimer:
                self._set_timer(nodeid, output, cause)
            elif kind is totem.CancelTimer:
                self._timers.pop((nodeid, output.timer), None)
            elif kind is totem.StoreRingId:
                self.stored[nodeid] = output.seq
                self.record(nodeid, cause, ev.RingIdStored(output.seq))
            elif kind is totem.DeliverPacket:
                self.packets[nodeid].append((output.ring_id, output.seq, output.source))
                self.delivered[nodeid] += self._reassemblers[nodeid].receive(output.source, output.payload)
            elif kind is not totem.TokenSent:
                self.record(nodeid, cause, output)
                if kind is totem.ConfigurationChange:
                    self._handle_configuration_change(nodeid, output)

    def _handle_configuration_change(self, nodeid: int, change: totem.ConfigurationChange) -> None:
        self.configurations[nodeid].append(change)
        if not change.transitional:
            self._reassemblers[nodeid].waiting_trans_ack = True
        self._reassemblers[nodeid].discard_partial_messages(change.left)
        if change.transitional:
            return
        incarnation = self._incarnations[nodeid]
        ring_id = change.ring_id

        def complete_sync() -> None:
            ring = self.rings.get(nodeid)
            if (
                ring is not None
                and self._incarnations[nodeid] == incarnation
                and self.configurations[nodeid][-1].ring_id == ring_id
            ):
                self.record(nodeid, -1, SyncCompleted(ring_id))
                ring.trans_ack()
                self._reassemblers[nodeid].waiting_trans_ack = False

        self._after(SYNC_NS, complete_sync)

    def _set_timer(self, nodeid: int, effect: totem.SetTimer, cause: int) -> None:
        key = (nodeid, effect.timer)
        deadline_ns = self.now_ns + effect.delay_ns
        self._timers[key] = deadline_ns

        def due() -> None:
            if self._timers.get(key) != deadline_ns or nodeid not in self.rings:
                return
            del self._timers[key]
            event = self.record(nodeid, cause, ev.TimerExpired("corosync", effect.timer, 0))
            self.apply_effects(nodeid, self.rings[nodeid].expire(self.now_ns, effect.timer), event)

        self._after(effect.delay_ns, due)

    def _send(self, source: int, effect: totem.SendPacket, cause: int) -> None:
        data = effect.datagram
        kind = peek_type_name(data)
        sent = self.record(source, cause, ev.DatagramSent(source, effect.target, kind, data))
        for target in (effect.target,) if effect.target else self.nodeids:
            delays = self._delays(source, target, data)
            if not delays:
                self.record(target, sent, ev.DatagramDropped(source, target, sent, kind, "dropped by hand"))
            for delay_ns in delays:
                self._after(delay_ns, lambda target=target: self._arrive(source, target, sent, kind, data))

    def _delays(self, source: int, target: int, data: bytes) -> list[int]:
        if self.hooks and source != target:
            message = decode(data)
            for hook in self.hooks:
                delays = hook(source, target, message)
                if delays is not None:
                    return delays
        return [self.delay_ns if source != target else 5_000]

    def _arrive(self, source: int, target: int, sent: int, kind: str, data: bytes) -> None:
        if target in self.rings:
            event = self.record(target, sent, ev.DatagramReceived(source, sent, kind))
            self.apply_effects(target, self.rings[target].receive(self.now_ns, data), event)
