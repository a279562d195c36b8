"""The tracker for links, NICs, packet loss, and nodes that a capture no longer hears."""

from __future__ import annotations

from collections import defaultdict

from totemviz.analysis.causal_chain import is_random_loss
from totemviz.analysis.history.history_data import Handlers, HistoryData
from totemviz.analysis.history.host_tracker import find_causing_intervention
from totemviz.analysis.history.state_lanes import (
    QDEVICE_LANE,
    UNKNOWN_STATE,
    Component,
    LaneSeverity,
    LaneState,
    make_lane_state,
)
from totemviz.narration.formatting import format_duration
from totemviz.trace import events as ev
from totemviz.units import MS

HIGH_LATENCY_NS = 5 * MS
"""The latency that Proxmox VE requires a cluster network to stay below."""

ALL_LINKS = -1
"""The link number of a report that a node has no working link to a peer."""


class NetworkTracker:
    """Records each node's network state over time, such as cut links and packet loss, for the Timeline view.

    Create it with the `HistoryData` to write to. For each event, call `handlers[type(event.body)]`, if there is one,
    with the event and its body.
    """

    def __init__(self, data: HistoryData) -> None:
        self._data = data
        self._links: defaultdict[int, dict[int, ev.LinkChanged]] = defaultdict(dict)
        self._down_reports: defaultdict[int, set[tuple[int, int]]] = defaultdict(set)
        """For each node, the (peer, link number) pairs of the peers that report their link to it as down."""
        self._failed_nics: defaultdict[int, dict[str, str]] = defaultdict(dict)
        self._silent_and_isolated: set[int] = set()
        self._observed = set(data.names) if data.is_simulation else set()
        self._is_update_pending = False
        self.handlers: Handlers = {
            ev.LinkChanged: self._on_link_changed,
            ev.HostLinkChanged: self._on_knet_link_changed,
            ev.NicChanged: self._on_nic_changed,
            ev.NodeSilent: self._on_node_silent,
            ev.NodeBooted: self._on_booted,
            ev.DatagramDropped: self._on_packet_dropped,
        }

    def _on_link_changed(self, event: ev.Event, body: ev.LinkChanged) -> None:
        if not self._data.is_simulation:
            self._note_report(event, body.source, body.target, ALL_LINKS, is_down=body.cut)
            return
        previous = self._links[body.source].get(body.target)
        self._links[body.source][body.target] = body
        if action := find_causing_intervention(self._data, event):
            if action.kind in ("fail_switch", "flap_link") and previous is not None and previous.cut and not body.cut:
                self._data.chain.add("links_restored", event, action.nodes, causes=[], ends=action)
            elif action.kind == "loss" and body.loss_percent:
                action.detail = f"{body.loss_percent:g}% loss"
            elif action.kind == "delay":
                action.detail = f"{format_duration(body.delay_ns)} delay"
        self._request_update(event.time_ns)

    def _on_knet_link_changed(self, event: ev.Event, body: ev.HostLinkChanged) -> None:
        if body.change in ("up", "down"):
            self._note_report(event, event.node, body.host, body.link, is_down=body.change == "down")

    def _note_report(self, event: ev.Event, witness: int, peer: int, link: int, *, is_down: bool) -> None:
        if peer not in self._data.names:
            return
        self._observed.add(peer)
        if is_down:
            self._down_reports[peer].add((witness, link))
        else:
            self._down_reports[peer] -= {(witness, link), (witness, ALL_LINKS)}
        self._request_update(event.time_ns)

    def _on_nic_changed(self, event: ev.Event, body: ev.NicChanged) -> None:
        failed = self._failed_nics[event.node]
        if body.change != "up":
            failed[body.interface] = body.change
            self._data.chain.add("nic_hung" if body.change == "hung" else "nic_down", event, [event.node])
        elif failed.pop(body.interface, None):
            self._data.chain.add("nic_up", event, [event.node])
        self._observed.add(event.node)
        self._request_update(event.time_ns)

    def _on_booted(self, event: ev.Event, body: ev.NodeBooted) -> None:
        self._failed_nics.pop(event.node, None)
        self._request_update(event.time_ns)

    def _on_node_silent(self, event: ev.Event, body: ev.NodeSilent) -> None:
        data = self._data
        cause = data.chain.by_event.get(event.cause)  # The walk through earlier token visits would prove nothing.
        causes = [] if cause is None else [cause]
        if body.silence_kind == "kept":  # The capture shows where the token was, but not why it stayed there.
            data.chain.add("token_held", event, body.nodes, causes=causes)
            return
        if body.silence_kind in ("one of them", "lost"):  # No single node is to blame.
            data.chain.add("token_lost" if body.silence_kind == "lost" else "token_late", event, causes=causes)
            return
        if body.silence_kind == "cut off":
            kind, state = "node_isolated", UNKNOWN_STATE  # Nobody can tell what corosync does on an isolated node.
            self._silent_and_isolated.update(body.nodes)
            self._observed.update(body.nodes)
            self._request_update(event.time_ns)
        elif body.silence_kind == ev.STALLED:
            kind, state = "node_stalled", make_lane_state(LaneSeverity.FAULT, "stalled")
        else:
            kind, state = "node_silent", make_lane_state(LaneSeverity.FAULT, "silent")
        if cause is not None and (data.offline.issuperset(body.nodes) or cause.kind == "corosync_exited"):
            data.chain.by_event[event.id] = cause  # It goes without saying that a node without corosync is silent.
            return
        data.chain.add(kind, event, body.nodes, causes=causes)
        for node in body.nodes:
            data.set_state(node, Component.COROSYNC, event.time_ns, state)

        def end_silence() -> None:
            self._silent_and_isolated.difference_update(body.nodes)
            for node in body.nodes:
                data.set_state(node, Component.COROSYNC, body.until_ns)
            self._request_update(body.until_ns)

        if body.until_ns != ev.UNKNOWN:
            data.call_at(body.until_ns, end_silence)

    def _on_packet_dropped(self, event: ev.Event, body: ev.DatagramDropped) -> None:
        if is_random_loss(event):
            self._data.chain.add("packets_lost", event)

    def _request_update(self, time_ns: int) -> None:
        """Update the lanes once after all changes of this instant, because one fault can change every link."""
        if not self._is_update_pending:
            self._is_update_pending = True
            self._data.call_at(time_ns, lambda: self._update_lanes(time_ns))

    def _update_lanes(self, time_ns: int) -> None:
        self._is_update_pending = False
        nodes = set(self._data.names)
        peers = nodes | {QDEVICE_LANE.owner} if QDEVICE_LANE in self._data.lanes else nodes
        isolated = self._silent_and_isolated | {
            node for node in nodes if len(nodes) > 1 and self._find_cut_peers(node) >= peers - {node}
        }
        for node in sorted(self._observed | set(self._links) & nodes):
            state = self._describe_fault(node, isolated) or self._describe_degradation(node, isolated)
            self._data.set_state(node, Component.NETWORK, time_ns, state)

    def _find_cut_peers(self, node: int) -> set[int]:
        return {peer for peer, link in self._links[node].items() if link.cut}

    def _describe_fault(self, node: int, isolated: set[int]) -> LaneState | None:
        if failed := self._failed_nics[node]:
            problem = "hangs" if "hung" in failed.values() else "is down"
            names = f"NIC {problem} ({', '.join(failed)})".replace(" (?)", "")  # A log might not name the interface.
            return make_lane_state(LaneSeverity.FAULT, names, f"NIC {problem}", "NIC")
        if node in isolated:
            return make_lane_state(LaneSeverity.FAULT, "isolated: no link works", "isolated")
        if cut := self._find_cut_peers(node) - isolated:
            return make_lane_state(LaneSeverity.FAULT, f"no link to {self._data.format_nodes(cut)}", "cut")
        return None

    def _describe_degradation(self, node: int, isolated: set[int]) -> LaneState | None:
        links = self._links[node].values()
        if loss_percent := max((link.loss_percent for link in links), default=0):
            return make_lane_state(LaneSeverity.WARNING, f"{loss_percent:g}% packet loss", "loss")
        if (delay_ns := max((link.delay_ns for link in links), default=0)) >= HIGH_LATENCY_NS:
            return make_lane_state(LaneSeverity.WARNING, f"{format_duration(delay_ns)} latency", "slow")
        if self._data.get_state(node, Component.COROSYNC).severity is LaneSeverity.OFFLINE:
            return None
        # A node that has lost its own connection reports every peer as down, which says nothing about the peers.
        reports = [
            (witness, link)
            for witness, link in self._down_reports[node]
            if witness not in isolated and witness not in self._data.offline and not self._failed_nics[witness]
        ]
        if not reports:
            return None
        numbers = {link for _, link in reports}
        link = f"link {min(numbers)}" if len(numbers) == 1 and ALL_LINKS not in numbers else "link"
        return make_lane_state(LaneSeverity.WARNING, f"knet {link} down", f"{link} down", "down")
