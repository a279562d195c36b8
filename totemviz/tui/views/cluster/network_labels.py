"""The labels of the network: packets, faulty links, redundant links, and the QDevice."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from itertools import pairwise, product
from operator import attrgetter

from totemviz.narration.formatting import format_count, format_duration, format_node, format_nodes, format_seqs
from totemviz.narration.message_text import label_message
from totemviz.state.cluster import ClusterState
from totemviz.state.cluster_facts import has_one_sided_link_reports, is_unlinked_by_stall
from totemviz.state.link_impairments import measure_links
from totemviz.state.multicasts import MulticastProgress
from totemviz.state.node import REMOVED, NodeSnapshot
from totemviz.state.rings import RingGroup
from totemviz.state.stall_detection import find_process_stall
from totemviz.state.votes import (
    are_links_coming_up,
    count_qdevice_votes,
    is_connected_to_qdevice,
    is_link_down_both_ways,
    list_unlinked_peers,
    relies_on_last_qdevice_vote,
)
from totemviz.trace import events as ev
from totemviz.tui.drawing.node_glyphs import format_node_set
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.cluster.scene import NO_LABEL, Label, PacketScene, create_label
from totemviz.units import MS

SLOW_LINK_NS = MS
"""A link with at least this delay is labeled."""

_IMPAIRMENTS = (
    ("loss_percent", 1e-9, "link_lossy", "packet loss"),
    ("duplicate_percent", 1e-9, "link_duplicates", "duplicates"),
    ("max_delay_ns", SLOW_LINK_NS, "link_slow", "delay"),
)
"""The field of `LinkChanged`, the lowest value that is labeled, the kind of label, and the noun, worst first."""

_OLD_VOTE_WORDINGS = (
    "✕ not connected, last vote still counts",
    "✕ no link, vote still counts",
    "✕ vote still counts",
    "✕ stale vote",
)


class NetworkLabels:
    """Creates the labels for the network in the Cluster view: packets, faulty links, and the QDevice.

    Args:
        state: The cluster state.
        now_ns: The current virtual time.
        node_order: The node IDs in the order in which they are drawn.

    Attributes:
        splits: The pairs of neighboring node IDs between which the network is cut in two.
    """

    def __init__(self, state: ClusterState, now_ns: int, node_order: Sequence[int]) -> None:
        self._state, self._now_ns = state, now_ns
        self._cuts = {pair for pair, link in state.cut_links.items() if link.cut}
        # In a recording, a link that is down doesn't prove a cut, because the other node might be offline.
        splits, self._split_cuts = [], set[tuple[int, int]]()
        for index, neighbors in enumerate(pairwise(node_order) if self._cuts and state.is_simulated else (), 1):
            crossing = set(product(node_order[:index], node_order[index:]))
            crossing |= {(target, source) for source, target in crossing}
            if crossing <= self._cuts:
                splits.append(neighbors)
                self._split_cuts |= crossing
        self.splits = tuple(splits)

    def measure_progress(self, source: int, target: int, sent_ns: int) -> float:
        """Return the fraction (0 to 1) of its path that a packet has traveled.

        `source` and `target` are node IDs, and `sent_ns` is the virtual time at which the packet was sent. For a
        recording or a link without delay, the result is always 0.5.
        """
        link = self._state.links.get((source, target))
        delay_ns = link.delay_ns if link else ev.NORMAL_DELAY_NS
        return min(1.0, (self._now_ns - sent_ns) / delay_ns) if self._state.is_simulated and delay_ns else 0.5

    def find_packet(self, ring: RingGroup) -> PacketScene | None:
        """Return the latest multicast in flight within a ring, or else the latest join message, or else None.

        A recording doesn't show what is in flight, so a multicast counts for a moment after it was sent.
        """
        state, members = self._state, set(ring.nodeids)
        messages = [
            message
            for message in state.multicasts.messages.values()
            if message.source in members and message.send_event_ids
        ]
        for message in sorted(messages, key=lambda message: message.send_event_ids[-1], reverse=True):
            # A recording doesn't show which packets are in flight, so draw one until the token moves on.
            is_fresh = (
                not state.is_simulated
                and state.multicasts.count_hops_since_sent(message) == 0
                and self._now_ns - message.sent_ns < MS
            )
            if targets := tuple(sorted(members & (message.recipients if is_fresh else message.in_flight))):
                progress = self.measure_progress(message.source, targets[0], message.sent_ns)
                label = _label_message(state, message)
                return PacketScene(message.source, targets, label, progress, message.send_event_ids[-1])
        return None if state.is_from_logs else self._find_join(ring)  # Logs don't show whether a join arrives.

    def _find_join(self, ring: RingGroup) -> PacketScene | None:
        state = self._state
        flights = [flight for flight in state.packets_in_flight.values() if flight.kind == "memb_join"]
        flights = [flight for flight in flights if flight.source in ring.nodeids]
        node = state.nodes.get(state.last_event.node) if state.last_event else None
        if node and node.info.nodeid in ring.nodeids and (node.state, node.state_since_ns) == ("GATHER", self._now_ns):
            # Entering gather and sending the first join message are one step.
            source, candidates, sent_ns, event_id = node.info.nodeid, set(ring.nodeids), self._now_ns, -1
        elif flights:
            source, sent_ns, event_id = flights[-1].source, flights[-1].since_ns, flights[-1].send_event_id
            candidates = {flight.target for flight in flights if flight.send_event_id == event_id}
        else:
            return None
        targets = tuple(
            target
            for target in ring.nodeids
            if target in candidates and target != source and (source, target) not in self._cuts
        )
        if not targets:
            return None
        sets = state.joins.get(event_id) or state.nodes[source]
        proc, failed = format_node_set(state, sets.proc), format_node_set(state, sets.failed)
        wordings = f"join: proc {proc}, fail {failed}", f"join: fail {failed}", "join"
        # Logs don't show the proc and fail sets.
        label = create_label("join", Tone.MEMBERSHIP, *(wordings if sets.proc else ["join"]))
        return PacketScene(source, targets, label, self.measure_progress(source, targets[0], sent_ns), event_id)

    def label_network(self, ring: RingGroup) -> Label:
        """Return the caption of a ring's network, which is about join messages, or `NO_LABEL` if none are sent."""
        state = self._state
        pairs = (frozenset((nodeid, peer)) for nodeid in ring.nodeids for peer in list_unlinked_peers(state, nodeid))
        if unlinked := frozenset(pair for pair in pairs if pair <= {*ring.nodeids}):
            ends = [format_node(state, nodeid) for nodeid in sorted(frozenset.intersection(*unlinked))]
            which = {1: "links to {}", 2: "link {}↔{}"}.get(len(ends), "links").format(*ends)
            wordings = [f"✕ knet {which} down, joins lost", f"✕ {which} down", "✕ joins lost"]
            return create_label("joins_lost", Tone.PROBLEM, *wordings)._replace(failed_paths=unlinked)
        nodes = (state.nodes[nodeid] for nodeid in ring.nodeids)
        if any(node.state == "GATHER" and "corosync" not in node.waits for node in nodes):
            if sum(state.nodes[nodeid].state != "DOWN" for nodeid in ring.nodeids) == 1 < len(ring.nodeids):
                return create_label("joins", Tone.MEMBERSHIP, "no answer to joins", "no answer")
            senders = [nodeid for nodeid in ring.nodeids if state.nodes[nodeid].state == "GATHER"]
            if not (state.is_simulated or state.is_from_logs) and len(senders) == 1 < len(ring.nodeids):
                return create_label("joins", Tone.MEMBERSHIP, f"joins from {format_node(state, senders[0])}", "joins")
            if state.is_from_logs:
                return create_label("joins", Tone.MEMBERSHIP, "joins sent, delivery unknown", "joins sent", "joins")
            interval_ms = state.get_timeout_ms(ring.witness, "join")
            wordings = [f"join messages every {interval_ms} ms"] if interval_ms else []
            return create_label("joins", Tone.MEMBERSHIP, *wordings, "join messages", "joins")
        return NO_LABEL

    def label_link(self, node: NodeSnapshot) -> tuple[Label, tuple[int, int] | None]:
        """Return the label for the worst problem with the packets of a node, and a link that has it.

        The link is a (source, target) pair of node IDs. It is None if the problem is a lost message. Cuts that are part
        of `splits` aren't reported here. If there is no problem, the result is `(NO_LABEL, None)`.
        """
        state, nodeid = self._state, node.info.nodeid
        if state.is_simulated and node.is_powered_off:  # Naming one fault would suggest that its other links work.
            return NO_LABEL, None
        sources = [source for source in state.nodes if (source, nodeid) in self._cuts - self._split_cuts]
        sources = [source for source in sources if (nodeid, source) in self._cuts] or sources  # Two-way cuts first.
        if not state.is_simulated:
            sources = self._find_unreachable_peers(nodeid)
        if sources:
            return self._label_cut(nodeid, sources), (sources[0], nodeid)
        lost = tuple(
            message.seq
            for message in state.multicasts.messages.values()
            if nodeid in message.lost and message.ring_id == node.ring_id and node.state == "OPERATIONAL"
        )
        if lost:
            wordings = [f"✕ {format_seqs(lost)} lost", "✕ lost"]  # A count would look like a sequence number.
            return create_label("packet_lost", Tone.PROBLEM, *wordings, value=lost), None
        for field, minimum, kind, noun in _IMPAIRMENTS:
            if links := self._find_impaired_links(nodeid, field, minimum):
                worst = max(links, key=attrgetter(field))
                return self._label_impairment(nodeid, links, field, kind, noun), (worst.source, worst.target)
        return NO_LABEL, None

    def _find_unreachable_peers(self, nodeid: int) -> list[int]:
        """Return the other ends of the failed links that a recording labels at a node.

        A failed link doesn't show which end is at fault. It is labeled at the end that has more problems, or else at
        the node that reported it.
        """
        nodes = self._state.nodes
        pairs = {frozenset(pair) for pair in self._cuts}

        def count_problems(end: int) -> tuple[bool, bool, int]:
            node = nodes[end]
            is_absent = node.state == "SILENT" or node.state_text == REMOVED or bool(node.get_silence(self._now_ns))
            link_count = 1 if has_one_sided_link_reports(self._state, end) else sum(end in pair for pair in pairs)
            return bool(node.failed_nics), is_absent, link_count

        # knet has no link to a corosync that isn't running, however good the network is.
        running = {end for end, node in nodes.items() if not node.might_be_stopped}
        running -= {end for end, node in nodes.items() if is_unlinked_by_stall(self._state, node, self._now_ns)}
        # After a start, the links take a few seconds to come up.
        running -= {end for end, node in nodes.items() if node.is_starting(self._now_ns) and not node.members[1:]}
        ends = [pair for pair in sorted(self._cuts) if nodeid in pair and running >= set(pair)]
        # A link between two removed nodes would make only one of them look isolated.
        ends = [pair for pair in ends if any(nodes[end].state_text != REMOVED for end in pair)] or ends
        own = [pair for pair in ends if max(pair, key=count_problems) == nodeid]
        # If a label omitted a peer, the link to that peer would seem to work.
        should_list_all_peers = own and self._state.is_from_logs and not has_one_sided_link_reports(self._state, nodeid)
        return sorted({sum(pair) - nodeid for pair in (ends if should_list_all_peers else own)})

    def _find_impaired_links(self, nodeid: int, field: str, minimum: float) -> list[ev.LinkChanged]:
        """Return the links that are labeled at a node, because their `field` is at least `minimum`.

        If all links from a node are impaired, they are labeled there. Any other link is labeled at its target.
        """
        impaired = [link for link in self._unusual_links if getattr(link, field) >= minimum]
        counts = Counter(link.source for link in impaired)
        senders = {source for source, count in counts.items() if count == len(self._state.nodes) - 1}
        usable = [link for link in impaired if not link.cut]
        if nodeid in senders:
            return [link for link in usable if nodeid in (link.source, link.target)]
        return [link for link in usable if link.target == nodeid and link.source not in senders]

    @cached_property
    def _unusual_links(self) -> list[ev.LinkChanged]:
        return [link for pair, link in self._state.links.items() if self._state.nodes.keys() >= {*pair}]

    def _label_impairment(self, nodeid: int, links: list[ev.LinkChanged], field: str, kind: str, noun: str) -> Label:
        sources, peer_count = [link.source for link in links if link.target == nodeid], len(self._state.nodes) - 1
        value, is_maximum = measure_links(links, field)
        bound = "≤ " if is_maximum else ""
        if kind == "link_slow":
            amount, tone = f"{bound}{format_duration(int(value))}", Tone.TEXT
        else:
            amount, tone = f"✕ {bound}{value:g}%", Tone.PROBLEM
        word = noun.rpartition(" ")[2]
        if len(sources) == peer_count or 2 * len(sources) == len(links):
            wordings = [f"{amount} {noun}", f"{amount} {word}", amount]
        elif len(sources) < len(links):
            wordings = [f"{amount} outgoing {word}", f"{amount} {word} out", f"{amount} out"]
        else:
            peers = format_nodes(self._state, sources)
            wordings = [f"{amount} {word} from {peers}", f"{amount} from {peers}", f"{amount} in"]
        return create_label(kind, tone, *wordings, value=value)

    def _label_cut(self, nodeid: int, sources: list[int]) -> Label:
        state, node = self._state, self._state.nodes[nodeid]
        is_isolated = len(sources) == len(state.nodes) - 1 > 1
        peers = "any node" if is_isolated else format_nodes(state, sources)
        # A peer that has restarted no longer reports the link, which isn't a repair.
        is_incomplete = node.state_text == REMOVED and not is_isolated
        is_one_sided = (
            node.state == "OPERATIONAL" and not node.is_inferred and self._cuts.isdisjoint(product([nodeid], sources))
        )
        if state.is_from_logs and (is_incomplete or is_one_sided):
            peers = format_nodes(state, sources)
            wordings = [f"✕ {peers} logged link down", f"✕ link down ({peers})", f"✕ to {peers}", "✕ link down"]
        elif is_isolated and node.is_silent(self._now_ns):  # Its links also go down if corosync has exited.
            wordings = ["✕ no reply to any node", "✕ no reply"]
        elif is_isolated and not state.is_simulated:
            wordings = [f"✕ no link to {peers}", "✕ no links"]
        elif not state.is_simulated:
            wordings = [f"✕ no link to {peers}", f"✕ to {peers}", f"✕ to {format_count(len(sources), 'node')}"]
        elif all((nodeid, source) in self._cuts for source in sources):
            wordings = [f"✕ no link to {peers}", "✕ isolated" if is_isolated else f"✕ to {peers}", "✕ cut"]
        else:
            direction = f"{peers} → {format_node(state, nodeid)}"
            wordings = [f"✕ one-way cut {direction}", f"✕ cut {direction}", "✕ one-way"]
            if all(is_link_down_both_ways(state, nodeid, source) for source in sources):
                wordings = [f"✕ {direction} is cut, so the link is down{extent}" for extent in (" both ways", "")]
                wordings += [f"✕ {direction} cut, link down", f"✕ cut {direction}", "✕ link down"]
        return create_label("link_cut", Tone.PROBLEM, *wordings, value=tuple(sources))

    def label_redundant_links(self, configured: Sequence[int]) -> tuple[Label, ...]:
        """Return a label for each of corosync's redundant links, or an empty tuple if there is only one link.

        `configured` has the link numbers in corosync.conf, and is empty if they are unknown. The value of a label is
        the link number.
        """
        state = self._state
        links = sorted({*configured, *(link for *_, link in state.host_links), *state.best_links.values()})
        if len(links) < 2 and not (state.is_from_logs and any(links)):  # A log might mention only link 1.
            return ()
        down = {
            (nodeid, host, link)
            for (nodeid, host, link), event in state.host_links.items()
            if isinstance(event.body, ev.HostLinkChanged) and event.body.change == "down"
            if nodeid in state.nodes and state.might_be_member(host, nodeid)
            if not are_links_coming_up(state, nodeid, host)
        }
        in_use = {
            link
            for (nodeid, host), link in state.best_links.items()
            if not state.is_simulated or host in state.nodes[nodeid].members
        }
        # If only the failed link were drawn, the nodes would seem to have no connection left.
        others = create_label("knet_link", Tone.FAINT, "other links, if any", "other links?", value=0)
        labels = [others] if len(links) == 1 and down and not self._cuts else []
        for link in links:
            if pairs := frozenset(frozenset(ends) for *ends, number in down if number == link):
                labels.append(self._label_failed_link(link, pairs))
            elif link in in_use:
                labels.append(create_label("knet_active", Tone.TEXT, f"link {link} in use", f"link {link}", value=link))
            else:
                labels.append(create_label("knet_link", Tone.FAINT, f"link {link}", value=link))
        return tuple(labels)

    def _label_failed_link(self, link: int, pairs: frozenset[frozenset[int]]) -> Label:
        state, name, common = self._state, f"✕ link {link}", sorted(frozenset.intersection(*pairs))
        ends = "↔".join(format_node(state, nodeid) for nodeid in common)
        paths = {frozenset((key, peer)) for key, node in state.nodes.items() for peer in node.members if peer != key}
        nodes = (state.nodes[nodeid] for nodeid in common if state.is_simulated)
        silent = [
            node.info.nodeid
            for node in nodes
            if node.state == "DOWN" or find_process_stall(node, "corosync", self._now_ns)
        ]
        if state.is_simulated and any(path.issuperset(common) for path in paths - pairs):
            wordings = [f"{name} is partly down", f"{name} partly down", f"✕ part of link {link}"]
        elif silent:  # The network itself might work.
            route = " to ".join(format_node(state, nodeid) for nodeid in dict.fromkeys([*silent, *common]))
            wordings = [f"{name}: no reply from {route}", f"{name}: no reply"]
        elif common[1:]:
            between = f"between {format_nodes(state, common)}"
            wordings = [f"{name} is down {between}", f"{name} {between}", f"{name} {ends} down"]
        elif common:
            wordings = [f"{name} is down at {ends}", f"{name} down at {ends}", f"{name} at {ends}"]
        else:
            wordings = [f"{name} is down"]
        return Label("knet_down", Tone.PROBLEM, (*wordings, f"{name} down", name), value=link, failed_paths=pairs)

    def label_qdevice(self) -> Label:
        """Return the label with the QDevice's votes or its offline status, or `NO_LABEL` if there is no QDevice."""
        if self._state.qdevice is None:
            return NO_LABEL
        if not self._state.qdevice.powered:
            return create_label("qdevice_offline", Tone.PROBLEM, "QDevice is offline", "QDevice off")
        return create_label(
            "qdevice", Tone.HEAD, f"QDevice: {format_count(count_qdevice_votes(self._state), 'vote')}", "QDevice"
        )

    def label_qdevice_vote(self, node: NodeSnapshot) -> Label:
        """Return the label that says whether a node has the QDevice's vote. Without a QDevice, return `NO_LABEL`."""
        if self._state.qdevice is None:
            return NO_LABEL
        if node.is_powered_off:
            return create_label("qdevice_unused", Tone.FAINT, "– node offline", "– node off", "–")
        if not node.corosync_alive:
            return create_label("qdevice_unused", Tone.FAINT, "– no corosync", "–")
        if not is_connected_to_qdevice(self._state, node.info.nodeid):
            # votequorum counts the last vote until it expires or is withdrawn.
            is_counted = relies_on_last_qdevice_vote(self._state, node, self._now_ns)
            wordings = _OLD_VOTE_WORDINGS if is_counted else ("✕ not connected",)
            return create_label("qdevice_unreachable", Tone.PROBLEM, *wordings, "✕ no link", "✕")
        if node.qdevice_vote == "granted" and find_process_stall(node, "corosync", self._now_ns):
            return create_label("qdevice_granted", Tone.DIM, "▼ last known vote", "▼ old vote", "▼")
        if node.qdevice_vote == "granted":
            return create_label("qdevice_granted", Tone.SUCCESS, "▼ vote granted", "▼ vote", "▼")
        if node.qdevice_vote == "withheld":
            return create_label("qdevice_withheld", Tone.PROBLEM, "✕ vote withheld", "✕ no vote", "✕")
        return create_label("qdevice_pending", Tone.DIM, "│ vote pending", "│ pending", "│")


def _label_message(state: ClusterState, progress: MulticastProgress) -> Label:
    seq, message = progress.seq, state.deliveries.find_message(progress.ring_id, progress.seq)
    number = f"{seq} again" if len(progress.send_event_ids) > 1 else str(seq)
    contents = label_message(state, message.contents) if message else ()
    tone = Tone.MEMBERSHIP if progress.recovery_seq else Tone.DATA
    return create_label("packet", tone, *(f"{number}: {content}" for content in contents), number, str(seq), value=seq)
