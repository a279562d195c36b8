"""The status of each node's network connection, of its knet links, and of the QDevice.

`NETWORK` is the actual state of the network, and `KNET` is what corosync's link monitoring has detected so far.
"""

from collections.abc import Callable

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.link_status import blame_links, classify_cuts
from totemviz.events.status import Part, State, Status
from totemviz.sentinels import QNETD_ID
from totemviz.sim.net.links import Link
from totemviz.sim.status.board import Reporter, StatusBoard
from totemviz.sim.status.hosts import LIFECYCLE_EVENTS
from totemviz.units import MS

MAX_HARMLESS_LAP_NS = 250 * MS
"""The longest lap that counts as only slightly delayed, however long the timeouts are."""

LONG_TOKEN_TIMEOUT_MS = 5000
"""With a token timeout at least this long, knet takes about 3 s or more to reuse a link, so the delay is reported."""


class NetworkReporter(Reporter):
    """Reports the parts `NETWORK`, `KNET`, and `QDEVICE`."""

    def __init__(self, board: StatusBoard) -> None:
        super().__init__(board)
        board.watch_cluster(self._report_networks, ev.LinkChanged, ev.TimeoutsChanged)
        if self._world.knet is not None:
            board.watch_nodes(self._report_knet, ev.HostLinkChanged, *LIFECYCLE_EVENTS)
            board.watch_cluster(self._report_knet_of_all_nodes, ev.LinkChanged)
        if self._world.qnetd is not None:
            board.watch_cluster(self._report_qnetd, ev.LinkChanged, ev.QnetdConnectionsChanged)
            board.watch_nodes(self._report_stopped_qdevice, *LIFECYCLE_EVENTS)
            board.listen(self._on_vote, ev.QdeviceVoted)

    def _report_networks(self, _: int) -> None:
        cuts = self._classify_cuts()
        lossy = self._find_faulty_peers(lambda link: link.loss_percent > 0)
        slow = self._find_faulty_peers(lambda link: _get_delay_ns(link) >= ev.SLOW_LINK_NS)
        for node in self._world.hosts:
            if node in cuts:
                self._board.report(node, self._add_cut_cause(node, cuts[node]))
            else:
                self._board.report(node, self._read_quality(node, lossy[node], slow[node]))

    def _classify_cuts(self) -> dict[int, Status]:
        """Return the status of each node that has a cut link. A node that reaches the QNetd host isn't isolated."""
        cut_pairs = {pair for pair, link in self._world.network.links.items() if link.cut}
        cuts = classify_cuts(self._world.hosts, cut_pairs)
        if self._world.qnetd is None:
            return cuts
        without_peers = {node for node, cut in cuts.items() if cut.state is State.ISOLATED}
        isolated = {node for node in without_peers if self._list_qnetd_cuts(node)}
        for node in without_peers - isolated:
            cut = cuts.pop(node)
            if not isolated.issuperset(cut.peers):  # If all its peers are isolated, only they report the cut.
                cuts[node] = replace(cut, state=State.CUT)
        return cuts

    def _list_qnetd_cuts(self, node: int) -> list[Link]:
        return [link for link in self._list_links(node, (QNETD_ID,)) if link.cut]

    def _find_faulty_peers(self, is_faulty: Callable[[Link], bool]) -> dict[int, tuple[int, ...]]:
        """Map each node to the peers of the faulty links that are attributed to it. Either direction counts."""
        links = self._world.network.links

        def has_faulty_link(node: int, peer: int) -> bool:
            return is_faulty(links[node, peer]) or is_faulty(links[peer, node])

        return blame_links(self._world.hosts, has_faulty_link)

    def _add_cut_cause(self, node: int, cut: Status) -> Status:
        """Return the status of a node with cut links, along with the latest intervention that caused a cut."""
        links = [self._world.network.links[node, peer] for peer in cut.peers]
        if cut.state is State.ISOLATED and self._world.qnetd is not None:
            links += self._list_qnetd_cuts(node)
        return replace(cut, action=max(link.cut_cause for link in links))

    def _read_quality(self, node: int, lossy: tuple[int, ...], slow: tuple[int, ...]) -> Status:
        if lossy:
            percent = max(link.loss_percent for link in self._list_links(node, lossy))
            return Status(Part.NETWORK, State.LOSSY, peers=lossy, detail=f"{percent:g}%")
        if slow:
            delay_ns = max(map(_get_delay_ns, self._list_links(node, slow)))
            state = State.SLIGHTLY_DELAYED if self._is_harmless_delay(delay_ns) else State.DELAYED
            return Status(Part.NETWORK, state, peers=slow, detail=f"{delay_ns / MS:g} ms")
        return Status(Part.NETWORK, State.OK)

    def _is_harmless_delay(self, delay_ns: int) -> bool:
        """Return whether a lap with this delay on every hop is far shorter than the token's retransmit timeout."""
        lap_ns = delay_ns * len(self._world.hosts)
        retransmit_ns = self._world.conf.totem.token_retransmit_ms * MS
        return lap_ns <= min(retransmit_ns // 4, MAX_HARMLESS_LAP_NS)

    def _list_links(self, node: int, peers: tuple[int, ...]) -> list[Link]:
        links = self._world.network.links
        return [link for peer in peers for link in (links[node, peer], links[peer, node])]

    def _report_knet_of_all_nodes(self, _: int) -> None:
        for node in self._world.hosts:
            self._report_knet(node)

    def _report_knet(self, node: int) -> None:
        assert self._world.knet is not None
        down_counts = self._world.knet.count_down_links(node)
        link_count = len(self._world.conf.links)
        unreachable = tuple(peer for peer, count in down_counts.items() if count == link_count)
        is_starting = self._board.get_state(node, Part.KNET) is State.INACTIVE and not self._reaches_peer(node)
        if self._world.hosts[node].daemon is None or is_starting:
            status = Status(Part.KNET, State.INACTIVE)
        elif reconnecting := self._list_reconnecting_peers(node, unreachable):
            status = Status(Part.KNET, State.KNET_RECONNECTING, peers=reconnecting)
        elif unreachable:
            status = Status(Part.KNET, State.KNET_DOWN, peers=unreachable)
        elif down_counts:
            status = Status(Part.KNET, State.LINK_DOWN, peers=tuple(down_counts))
        else:
            status = Status(Part.KNET, State.OK)
        self._board.report(node, status)

    def _list_reconnecting_peers(self, node: int, unreachable: tuple[int, ...]) -> tuple[int, ...]:
        """Return the peers to which knet is reconnecting, if the delay is long or any is still in the node's ring."""
        knet = self._world.knet
        daemon = self._world.hosts[node].daemon
        assert knet is not None and daemon is not None
        peers = tuple(peer for peer in unreachable if knet.is_reconnecting(node, peer))
        is_long = daemon.conf.totem.token_ms >= LONG_TOKEN_TIMEOUT_MS
        is_needed = not set(peers).isdisjoint(daemon.totem.members)
        is_reported = self._board.get_state(node, Part.KNET) is State.KNET_RECONNECTING
        return peers if is_long or is_needed or is_reported else ()

    def _reaches_peer(self, node: int) -> bool:
        links = self._world.network.links
        return any(links[node, peer].knet_down_event == ev.NO_CAUSE for peer in self._world.hosts if peer != node)

    def _report_qnetd(self, _: int) -> None:
        assert self._world.qnetd is not None
        self._board.report(ev.WORLD, Status(Part.QDEVICE, State.OK if self._world.qnetd.powered else State.QNETD_OFF))
        for node in self._world.hosts:
            cut_causes = [link.cut_cause for link in self._list_qnetd_cuts(node)]
            state = State.QNETD_UNREACHABLE if cut_causes else State.OK
            first_cause = min(cut_causes, default=None)
            self._board.report(node, Status(Part.NETWORK, state, "QNetd", action=first_cause))

    def _on_vote(self, node: int, body: ev.QdeviceVoted) -> None:
        self._board.report(node, Status(Part.QDEVICE, State.OK if body.vote == "granted" else State.NO_QDEVICE_VOTE))

    def _report_stopped_qdevice(self, node: int) -> None:
        if self._world.hosts[node].daemon is None:
            self._board.report(node, Status(Part.QDEVICE, State.INACTIVE))


def _get_delay_ns(link: Link) -> int:
    return link.delay_ns + link.jitter_ns
