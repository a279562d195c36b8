"""Network faults that affect links or individual packets.

`heal`, `loss`, `duplicate`, and `delay` apply to all links by default. To select the links between some nodes and the
rest of the cluster, in both directions, list these nodes in `nodes`. To select one direction, use `source` and
`target`, where 0 stands for all nodes. The QNetd host is named `"qnetd"`.
"""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from totemviz.events import events as ev
from totemviz.events.events import EventId
from totemviz.events.labels import PACKET_LABELS
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.totem.wire import MCAST, ORF_TOKEN
from totemviz.sentinels import QNETD_ID
from totemviz.sim.interventions.base import Endpoint, FieldError, Intervention, NoEffect
from totemviz.sim.net.links import DropRule, LinkRule
from totemviz.units import SECOND, US, Duration

if TYPE_CHECKING:
    from totemviz.sim.interventions.cluster_plan import ClusterPlan
    from totemviz.sim.interventions.simulation_api import SimulationApi

_NO_OTHER_NODE = "there is no other node to send packets to; add a node"
_SAME_VALUE = NoEffect("the links already have this setting", "use another value")


def change_links(
    world: SimulationApi, event: EventId, is_selected: Callable[[int, int], bool], **state: object
) -> LinkRule:
    """Change the state of selected network links, record each change, and let knet react.

    A link that already has the new values is skipped, so that it keeps its original cause. The returned rule also
    applies to the nodes that are added later.

    Args:
        world: The simulation to change.
        event: The ID of the event that caused the change.
        is_selected: Called with the source and target node IDs of each link. It returns whether to change that link.
        **state: The new values of `Link` fields, such as `cut=True`.
    """
    rule = LinkRule(event, is_selected, state)
    world.network.apply_rule(rule, partial(world.record, ev.WORLD))
    world.update_reachability(event)
    return rule


def _get_link_id(endpoint: Endpoint) -> int:
    """Return the ID by which the network knows a node or the QNetd host."""
    return endpoint if isinstance(endpoint, int) else QNETD_ID


def _matches_endpoint(selected: Endpoint, link_id: int) -> bool:
    """Return whether `selected` matches the endpoint with the ID `link_id`. A value of 0 matches any endpoint."""
    return selected == 0 or _get_link_id(selected) == link_id


def _crosses_partition(nodes: tuple[Endpoint, ...], source: int, target: int) -> bool:
    """Return whether exactly one end of the link from `source` to `target` is among `nodes`."""
    inside = [_get_link_id(endpoint) for endpoint in nodes]
    return (source in inside) != (target in inside)


def _explain_missing_link(plan: ClusterPlan, is_selected: Callable[[int, int], bool] = lambda *_: True) -> str:
    """Return why a fault selects no link, or "" if it might select one. By default, it selects all links."""
    if plan.might_have_link(is_selected):
        return ""
    if len(plan.conf.nodes) == 1:
        return _NO_OTHER_NODE
    return "this doesn't match any link; choose nodes on both sides"


def _explain_missing_packets(plan: ClusterPlan, is_selected: Callable[[int, int], bool] = lambda *_: True) -> str:
    """Return why a packet-level fault selects no link between two nodes, or "" if it might select one."""
    if reason := _explain_missing_link(plan, is_selected):
        return reason
    if plan.might_have_link(lambda *link: is_selected(*link) and QNETD_ID not in link):
        return ""
    if len(plan.conf.nodes) == 1:
        return _NO_OTHER_NODE
    return "single packets to and from the QNetd host aren't simulated; cut or delay its links instead"


class LinkIntervention(Intervention, frozen=True, kw_only=True):
    """The base class for interventions that change network links.

    They select either the links from `source` to `target`, in that direction only, where 0 (the default) stands for all
    nodes, or the links between `nodes` and the rest of the cluster, in both directions.
    """

    zero_means_all_nodes = True
    source: Endpoint = 0
    target: Endpoint = 0
    nodes: tuple[Endpoint, ...] = ()

    @property
    def selects_all(self) -> bool:
        """Whether this intervention applies to every link."""
        return not (self.source or self.target or self.nodes)

    def selects(self, source: int, target: int) -> bool:
        """Return whether this intervention applies to the link from the node ID `source` to the node ID `target`."""
        if self.nodes:
            return _crosses_partition(self.nodes, source, target)
        return _matches_endpoint(self.source, source) and _matches_endpoint(self.target, target)

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if self.nodes and (self.source or self.target):
            return "nodes", "nodes can't be combined with source or target; remove one of them"
        return None

    def _is_set(self, world: SimulationApi, **state: object) -> bool:
        """Return whether all selected links already have these values in their `Link` fields."""
        rule = LinkRule(ev.NO_CAUSE, self.selects, state)
        links = [link for pair, link in world.network.links.items() if self.selects(*pair)]
        return bool(links) and all(map(rule.is_met_by, links))


class CutLinks(Intervention, frozen=True, kw_only=True, tag="partition"):
    """Isolate `nodes` from the rest of the cluster, in both directions.

    The listed nodes can still reach each other. The QNetd host stays with the other nodes, unless the list includes
    `"qnetd"`. With `keep_qnetd`, both sides can still reach it, as if it were at a third site. Use `heal` to restore
    the links.
    """

    undone_by = "heal"

    nodes: tuple[Endpoint, ...]
    keep_qnetd: bool = False

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return _explain_missing_link(plan, self._selects)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        change_links(world, event, self._selects, cut=True)

    def _selects(self, source: int, target: int) -> bool:
        is_kept = self.keep_qnetd and QNETD_ID in (source, target)
        return _crosses_partition(self.nodes, source, target) and not is_kept


class CutLinkOneWay(Intervention, frozen=True, kw_only=True, tag="partition_one_way"):
    """Drop all packets from node `source` to node `target`, but not the reverse."""

    undone_by = "heal"

    source: Endpoint
    target: Endpoint

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return _explain_missing_link(plan, self._selects)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        change_links(world, event, self._selects, cut=True)

    def _selects(self, source: int, target: int) -> bool:
        return source == _get_link_id(self.source) and target == _get_link_id(self.target)


def _describe_intact_links(*, is_lossy: bool) -> NoEffect:
    return NoEffect("no link is cut", "to end the packet loss, set it to 0" if is_lossy else "")


class RestoreLinks(LinkIntervention, frozen=True, kw_only=True, tag="heal"):
    """Restore the selected network links if they were cut.

    If all links are selected, a failed switch is also repaired. Packet loss and delays remain.
    """

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        if plan.might_undo(self.action_name):
            return _explain_missing_link(plan, self.selects)
        might_be_lossy = plan.might_undo("loss") or plan.network.loss_percent > 0
        return _describe_intact_links(is_lossy=might_be_lossy).refusal

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        links = [link for pair, link in world.network.links.items() if self.selects(*pair)]
        # With a redundant link, a switch failure doesn't mark any link as cut.
        might_have_failed_switch = len(world.conf.links) > 1
        if might_have_failed_switch or any(link.cut for link in links):
            return None
        return _describe_intact_links(is_lossy=any(link.loss_percent for link in links))

    def apply(self, world: SimulationApi, event: EventId) -> None:
        change_links(world, event, self.selects, cut=False)
        if world.knet is not None and self.selects_all:
            world.knet.repair_switches(event)


class SetPacketLoss(LinkIntervention, frozen=True, kw_only=True, tag="loss"):
    """Drop `percent` percent of the packets on the selected links, at random, from now on."""

    percent: float

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        if not plan.might_undo(self.action_name) and self.percent == plan.network.loss_percent:
            return _SAME_VALUE.refusal
        if self.is_random and not plan.might_undo(self.action_name):
            return _explain_missing_packets(plan, self.selects)
        return _explain_missing_link(plan, self.selects)

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        return _SAME_VALUE if self._is_set(world, loss_percent=self.percent) else None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        change_links(world, event, self.selects, loss_percent=self.percent)

    @property
    def is_random(self) -> bool:
        return 0 < self.percent < 100


class SetPacketDuplication(LinkIntervention, frozen=True, kw_only=True, tag="duplicate"):
    """Deliver `percent` percent of the packets on the selected links twice, at random, from now on."""

    percent: float

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        if not plan.might_undo(self.action_name) and not self.percent:
            return _SAME_VALUE.refusal
        return _explain_missing_packets(plan, self.selects)

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        return _SAME_VALUE if self._is_set(world, duplicate_percent=self.percent) else None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        change_links(world, event, self.selects, duplicate_percent=self.percent)


class SetLinkDelay(LinkIntervention, frozen=True, kw_only=True, tag="delay"):
    """Delay each packet on the selected links by `delay` plus a random time of up to `jitter`.

    This replaces the previous delay. It applies to each direction, so use half of the round-trip time that `ping`
    shows. Jitter can reorder packets.
    """

    delay: Duration
    jitter: Duration = Duration(0)

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        is_initial = (self.delay, self.jitter) == (plan.network.delay, plan.network.jitter)
        if is_initial and not plan.might_undo(self.action_name):
            return _SAME_VALUE.refusal
        return _explain_missing_link(plan, self.selects)

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        return _SAME_VALUE if self._is_set(world, delay_ns=self.delay, jitter_ns=self.jitter) else None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        change_links(world, event, self.selects, delay_ns=int(self.delay), jitter_ns=int(self.jitter))

    @property
    def is_random(self) -> bool:
        return self.jitter > 0


def _cut_temporarily(
    world: SimulationApi, event: EventId, duration_ns: int, is_selected: Callable[[int, int], bool]
) -> None:
    """Cut the selected links for `duration_ns`. Those that another fault has cut too stay cut afterward."""
    outage = change_links(world, event, is_selected, cut=True)

    def restore() -> None:
        world.network.end_outage(outage, partial(world.record, ev.WORLD))
        world.update_reachability(event)

    world.scheduler.after(duration_ns, restore)


class FailSwitch(Intervention, frozen=True, kw_only=True, tag="fail_switch"):
    """Turn off the switch that connects all nodes for `duration`, or only the port of `node` if that is set.

    If corosync has a redundant link, that link is assumed to use another switch. knet fails over to it when its pings
    time out, and only the QNetd host stays unreachable. With `all_switches`, the switches of all links fail together,
    as if all links used the same switch.
    """

    zero_means_all_nodes = True
    undone_by = "heal"

    duration: Duration
    node: int = 0
    all_switches: bool = False

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return _explain_missing_link(plan) or self._explain_zero_duration(self.duration, plan)

    def name_assumption(self, world: SimulationApi) -> str:
        return "separate_switches" if self._has_spare_link(world) else ""

    def _has_spare_link(self, world: SimulationApi) -> bool:
        return len(world.conf.links) > 1 and not self.all_switches and world.knet is not None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        knet = world.knet if self._has_spare_link(world) else None

        def is_cut(*pair: int) -> bool:
            is_affected = not self.node or self.node in pair
            can_fail_over = knet is not None and QNETD_ID not in pair
            return is_affected and not can_fail_over

        _cut_temporarily(world, event, int(self.duration), is_cut)
        if knet is not None:
            link = world.conf.select_best_link(world.conf.links)
            knet.fail_switch(link, self.node, event)
            world.scheduler.after(int(self.duration), knet.repair_switches, event, event)  # Repair only this failure.


class FlapLink(Intervention, frozen=True, kw_only=True, tag="flap_link"):
    """Make the NIC of `node` flap for `duration`, going down for `downtime` once per `interval`.

    The NIC works again at the end of `duration`, even if that cuts its last downtime short.
    """

    undone_by = "heal"

    node: int
    duration: Duration = Duration(30 * SECOND)
    interval: Duration = Duration(10 * SECOND)
    downtime: Duration = Duration(4 * SECOND)

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if not 0 < self.downtime < self.interval:
            return "downtime", f"{self.downtime} must be greater than 0 and less than the interval of {self.interval}"
        return None

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return _explain_missing_link(plan) or self._explain_zero_duration(self.duration, plan)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        end_ns = world.now_ns + int(self.duration)

        def flap() -> None:
            downtime_ns = min(int(self.downtime), end_ns - world.now_ns)
            _cut_temporarily(world, event, downtime_ns, lambda *pair: self.node in pair)
            if world.now_ns + int(self.interval) < end_ns:
                world.scheduler.after(int(self.interval), flap)

        flap()


class PacketIntervention(Intervention, frozen=True, kw_only=True):
    """The base class for interventions that apply to one packet that is in flight.

    If no packet in flight matches, the intervention has no effect.

    Attributes:
        sent_event: The ID of the event that sent the packet, or 0 to select the packet by `kind`.
        kind: A packet type, such as `mcast` or `orf_token`, which selects the latest packet of that type.
        target: The ID of the node whose copy of the packet is affected, or 0 for all copies that haven't arrived.
    """

    zero_means_all_nodes = True
    sent_event: int = 0
    target: int = 0
    kind: str = ""

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return _explain_missing_packets(plan)

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        if world.find_packets_in_flight(self.sent_event, self.target, self.kind):
            return None
        if self.sent_event:
            return NoEffect("the packet is no longer in flight")
        return NoEffect("no packet of this type is in flight")

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        is_selected_only_by_event = self.sent_event and not self.kind
        if self.kind not in PACKET_LABELS and not is_selected_only_by_event:
            return "kind", f"unknown packet type {self.kind!r}; use {', '.join(PACKET_LABELS)}"
        return None


class DropPacket(PacketIntervention, frozen=True, kw_only=True, tag="drop_packet"):
    """Drop one packet that is in flight to node `target`, or to any node if `target` is 0.

    The packet is the one that the event with the ID `sent_event` sent, or else the latest one of the type `kind`, such
    as `mcast` or `orf_token`.
    """

    def apply(self, world: SimulationApi, event: EventId) -> None:
        for packet in world.find_packets_in_flight(self.sent_event, self.target, self.kind):
            world.scheduler.cancel(packet.arrival)
            world.record_packet_drop(
                packet.source, packet.target, packet.sent, packet.data, ev.MANUAL_DROP_REASON, event
            )


class DelayPacket(PacketIntervention, frozen=True, kw_only=True, tag="delay_packet"):
    """Delay one packet that is in flight to node `target` (0 for any node) by `duration`.

    Later packets can overtake it. The packet is the one that the event with the ID `sent_event` sent, or else the
    latest one of the type `kind`, such as `mcast` or `orf_token`.
    """

    duration: Duration

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return super().explain_inapplicable(plan) or self._explain_zero_duration(self.duration, plan)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        for packet in world.find_packets_in_flight(self.sent_event, self.target, self.kind):
            world.scheduler.cancel(packet.arrival)
            world.scheduler.repeat(packet.arrival, int(self.duration))
            world.stall_causes.note_packet_blocked(packet.data, event)


class DuplicatePacket(PacketIntervention, frozen=True, kw_only=True, tag="duplicate_packet"):
    """Duplicate one packet that is in flight to node `target`, or to any node if `target` is 0.

    The second copy arrives `duration` after the first. The packet is the one that the event with the ID `sent_event`
    sent, or else the latest one of the type `kind`, such as `mcast` or `orf_token`.
    """

    duration: Duration = Duration(50 * US)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        for packet in world.find_packets_in_flight(self.sent_event, self.target, self.kind):
            world.scheduler.repeat(packet.arrival, int(self.duration))


class ReorderPacket(PacketIntervention, frozen=True, kw_only=True, tag="reorder_packet"):
    """Hold one packet that is in flight to node `target` (0 for any node) until the next packet has overtaken it.

    The packet is the one that the event with the ID `sent_event` sent, or else the latest one of the type `kind`, such
    as `mcast` or `orf_token`.
    """

    def apply(self, world: SimulationApi, event: EventId) -> None:
        for packet in world.find_packets_in_flight(self.sent_event, self.target, self.kind):
            world.scheduler.cancel(packet.arrival)
            world.network.hold(packet)
            world.stall_causes.note_packet_blocked(packet.data, event)


class DropToken(Intervention, frozen=True, kw_only=True, tag="drop_token"):
    """Drop the next `count` tokens that are sent."""

    count: int = 1

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return _explain_missing_packets(plan)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.network.drops[ORF_TOKEN] = DropRule(self.count, target=0, cause=event)


class DropMessage(Intervention, frozen=True, kw_only=True, tag="drop_message"):
    """Drop the next multicast message on its way to `target`, or to all other nodes if that is 0."""

    zero_means_all_nodes = True
    target: int = 0

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        return _explain_missing_packets(plan)

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.network.drops[MCAST] = DropRule(count=1, target=self.target, cause=event)
