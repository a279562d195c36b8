"""The fold: what a cluster looks like after some event. Everything a person sees is read from a ``ClusterView``.

``ClusterView.apply`` takes events in order and knows nothing of schedulers or captures, so a simulation and a recording
fold the same way. Numbers a recording cannot know stay ``UNKNOWN``. Use a ``Cursor`` (``totemviz.debugger.cursor``) to
look at any moment. An event is taken by the method with the name of its kind: of the cluster; or of one node, or of the
writes, if it concerns nobody else.
"""

from __future__ import annotations

import copy
from collections.abc import Callable
from typing import Any, cast

import msgspec

from totemviz.corosync import effects as corosync
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state.multicasts import Messages
from totemviz.state.node import AT_REST, STILL_OFF, GuestView, NodeView
from totemviz.state.token import Flight, TokenPlace, Visit
from totemviz.state.writes import Journeys, WriteView
from totemviz.totem import effects as totem
from totemviz.totem import wire
from totemviz.totem.seq import lt
from totemviz.trace import events as ev
from totemviz.units import MS

OUT, GOODBYE = "out", "said goodbye"
"""What is known of a recorded node that the others went on without: out, it may be dead or alone."""


JOINS_MAX = 1000
"""So many joins may wait for a node that does not run."""


class ClusterView:
    """The cluster after the events applied so far.

    ``links`` holds the latest change of every link that was ever changed. Of knet's links in a recording ``host_links``
    has the last change by (node, host, link). ``guests`` are those under high availability, by name: vm:130.
    """

    def __init__(self) -> None:
        self.time_ns = 0
        self.event_id = -1
        self.run: ev.RunStarted | None = None
        self.nodes: dict[int, NodeView] = {}
        self.token = TokenPlace()
        self.tokens: dict[totem.RingId, TokenPlace] = {}
        self.visit: Visit | None = None
        self.visits = 0
        self.links: dict[tuple[int, int], ev.LinkChanged] = {}
        self.device: ev.DeviceHears | None = None
        """The quorum device, if there is one."""
        self.host_links: dict[tuple[int, int, int], ev.Event] = {}
        self.best_links: dict[tuple[int, int], int] = {}
        """By (node, host) the one that carries the traffic."""
        self.flights: dict[tuple[int, int], Flight] = {}
        self.joins: dict[int, wire.Join] = {}
        """The latest, by the events that sent them: whom a node knows, and on whom it gave up."""
        self.commits: dict[totem.RingId, wire.CommitToken] = {}
        """The commit token of each ring, as it was last sent: what its members had of their old rings."""
        self.journeys = Journeys()
        self.messages = Messages()
        self.guests: dict[str, GuestView] = {}
        self.last: ev.Event | None = None
        self.silent: ev.Event | None = None
        """Of a recording: where the token stayed, until there is a new ring."""
        self.turn = self.struck_ns = -1
        """The latest event after which the cluster was another: a member lost, and since then a new ring, a reset, a
        guest that runs again; and when something was done last."""

    @property
    def cut_links(self) -> dict[tuple[int, int], ev.LinkChanged]:
        """The links between nodes that are cut or lossy."""
        return {pair: link for pair, link in self.links.items() if 0 not in pair and (link.cut or link.loss_percent)}

    @property
    def token_now(self) -> totem.TokenReceived | totem.TokenPassed | None:
        """The token that moved last, with what it says; None while there is none, or it was never seen."""
        if self.visit is None or self.token.how == "none":
            return None
        return self.visit.passed or self.visit.received

    @property
    def writes(self) -> dict[int, WriteView]:
        """The writes below /etc/pve so far, by number."""
        return self.journeys.writes

    def copy(self) -> ClusterView:
        """An independent view of the same moment. Events are frozen and shared; what changes is copied."""
        clone = ClusterView.__new__(ClusterView)
        for name, value in vars(self).items():
            setattr(clone, name, value.copy() if isinstance(value, dict | Journeys | Messages) else value)
        clone.nodes = {nodeid: copy.copy(node) for nodeid, node in self.nodes.items()}
        clone.visit = copy.copy(self.visit)
        return clone

    def apply(self, event: ev.Event) -> None:
        self.time_ns = event.time_ns
        self.event_id = event.id
        self.last = event
        handler = _HANDLERS.get(type(event.body))
        if handler is not None:
            handler(self, event, event.body)

    def _node(self, event: ev.Event) -> NodeView:
        node = self.nodes.get(event.node)
        if node is None:  # a recording may meet a node that its start did not name
            info = ev.NodeInfo(event.node, f"node{event.node}")
            node = self.nodes[event.node] = NodeView(info, self._token_ms())
        return node

    def _token_ms(self) -> int:
        return self.run.timeouts_ms.get("token", 0) if self.run else 0

    def _put_token(self, place: TokenPlace) -> None:
        """``token`` is the one that moved last; where the cluster is cut, each ring has one of its own (``tokens``)."""
        self.token = place
        node = self.nodes.get(place.node)
        if node is not None and node.ring_id is not None:
            self.tokens[node.ring_id] = place

    def has_token(self, nodeid: int) -> bool:
        """Whether a token is at the node: processed, held, or waiting in its socket."""
        node = self.nodes[nodeid]
        own = self.tokens.get(node.ring_id) if node.ring_id is not None and node.state == "OPERATIONAL" else None
        there = [self.token]
        if own is not None and self.token.node in self.nodes and self.nodes[self.token.node].ring_id != node.ring_id:
            there.append(own)
        return any(place.node == nodeid and place.how in ("at", "held", "waiting") for place in there)

    def _arm_token_timer(self, node: NodeView) -> None:
        node.token_deadline_ns = self.time_ns + node.token_ms * MS

    @property
    def simulated(self) -> bool:
        """Whether everything that happens is told, as only a simulation can."""
        return self.run is not None and self.run.world == "simulated"

    def _run_started(self, event: ev.Event, body: ev.RunStarted) -> None:
        self.run = body
        self.messages = Messages(self.simulated)
        for info in body.nodes:
            self.nodes[info.nodeid] = NodeView(info, body.timeouts_ms.get("token", 0), disk=info.disk)

    def _node_added(self, event: ev.Event, body: ev.NodeAdded) -> None:
        if self.run is not None:
            self.run = msgspec.structs.replace(self.run, nodes=(*self.run.nodes, body.info))
        self.nodes[event.node] = NodeView(body.info, self._token_ms(), disk=body.info.disk)

    def _timeouts_changed(self, event: ev.Event, body: ev.TimeoutsChanged) -> None:
        changed = [*self.nodes.values()] if event.node == ev.WORLD else [self._node(event)]
        for node in changed:
            node.token_ms = body.timeouts_ms.get("token", 0)
            node.own_timeouts_ms = body.timeouts_ms
        if self.run is not None and all(node.own_timeouts_ms == body.timeouts_ms for node in self.nodes.values()):
            self.run = msgspec.structs.replace(self.run, timeouts_ms=body.timeouts_ms, limits=body.limits)
            for node in self.nodes.values():
                node.own_timeouts_ms = {}

    def timeout_ms(self, nodeid: int, key: str) -> int:
        """A timeout in force on a node, by corosync's key; 0 if it is not known."""
        node = self.nodes.get(nodeid)
        own = node.own_timeouts_ms if node is not None else {}
        return (own or (self.run.timeouts_ms if self.run is not None else {})).get(key, 0)

    # token

    def _token_received(self, event: ev.Event, body: totem.TokenReceived) -> None:
        node = self._node(event)
        self.visits += 1
        self.visit = Visit(event.node, self.visits, event.time_ns, 1, body, state=node.state)
        self._put_token(TokenPlace("at", event.node, 0, event.time_ns))
        self.messages.token_received(event.node, body.ring_id, body.aru)
        node.seq = body.seq
        node.aru = body.my_aru
        self._arm_token_timer(node)

    def _current_visit(self, event: ev.Event) -> Visit | None:
        visit = self.visit
        return visit if visit is not None and visit.node == event.node else None

    def _retransmit_checked(self, event: ev.Event, body: totem.RetransmitChecked) -> None:
        if body.requested:
            self.messages.asked(event.node, self._node(event).ring_id, body.requested)
        if visit := self._current_visit(event):
            visit.checked = body
            visit.stage = 2

    def _message_ordered(self, event: ev.Event, body: totem.MessageOrdered) -> None:
        if visit := self._current_visit(event):
            visit.ordered = (*visit.ordered, body.seq)
        node = self._node(event)
        self.journeys.message_ordered(event, body, node.ring_id)
        if node.ring_id is not None and node.state != "RECOVERY":  # there it only carries an old one
            yours = bool(self.journeys.carried(node.ring_id, body.seq))
            self.messages.ordered(event, (node.ring_id, body.seq), node.members, yours)

    def _packet_delivered(self, event: ev.Event, body: totem.PacketDelivered) -> None:
        """Delivery needs no token: what came since the last visit counts too."""
        self.messages.delivered(event.node, body.ring_id, body.seq)
        self.journeys.delivered(event, body)
        node = self._node(event)
        if body.ring_id != node.ring_id or node.aru < 0:
            return
        if lt(node.aru, body.seq):
            node.aru = body.seq
        if lt(node.seq, body.seq):
            node.seq = body.seq

    def _messages_multicast(self, event: ev.Event, body: totem.MessagesMulticast) -> None:
        self._node(event).queue = body.queued
        if visit := self._current_visit(event):
            visit.multicast = body
            visit.stage = 3

    def _token_passed(self, event: ev.Event, body: totem.TokenPassed) -> None:
        node = self._node(event)
        node.aru = body.my_aru
        node.seq = body.seq
        self.messages.has_all(event.node, node.ring_id, body.my_aru)
        if visit := self._current_visit(event):
            visit.passed = body
            visit.stage = 4
        if body.held:
            self._put_token(TokenPlace("held", event.node, body.successor, event.time_ns))

    def _datagram_sent(self, event: ev.Event, body: ev.DatagramSent) -> None:
        if self.simulated:  # a recording cannot tell what is still on its way
            for target in (body.target,) if body.target else self.nodes:
                if target != event.node:
                    flight = Flight(event.node, target, event.id, body.kind, event.time_ns)
                    self.flights[event.id, target] = flight
        if body.kind == "mcast":
            self.messages.sent(event, body, self._node(event).members)
        elif body.kind in ("memb_join", "memb_commit_token"):
            self._membership_sent(event, body)
        elif body.kind == "orf_token" and self.token.node == event.node:
            self._put_token(TokenPlace("flying", event.node, body.target, event.time_ns))
        elif body.kind == "token_hold_cancel" and self.token.how == "held":
            mates = [other for other, node in self.nodes.items() if node.ring_id == self.nodes[self.token.node].ring_id]
            callers = {*self.token.callers, event.node} & {*mates}
            self.token = msgspec.structs.replace(self.token, callers=tuple(sorted(callers)))

    def _datagram_received(self, event: ev.Event, body: ev.DatagramReceived) -> None:
        self.flights.pop((body.sent, event.node), None)
        if body.kind == "mcast":
            node = self._node(event)
            self.messages.copy_received(event, body.sent, node.ring_id, node.state)
        elif body.kind == "memb_join" and (join := self.joins.get(body.sent)) is not None:
            node = self._node(event)
            if (set(join.proc), set(join.failed)) == (set(node.proc), set(node.failed)):
                node.answered |= {body.source}

    def _datagram_dropped(self, event: ev.Event, body: ev.DatagramDropped) -> None:
        self.flights.pop((body.sent, body.target), None)
        if body.kind == "mcast":
            self.messages.copy_lost(body.target, body.sent)
        if body.kind == "orf_token" and self.token.how == "flying" and self.token.target == body.target:
            self._put_token(TokenPlace("lost", body.source, body.target, event.time_ns))

    def _node_silent(self, event: ev.Event, body: ev.NodeSilent) -> None:
        self.silent = event
        for node in self.nodes.values():
            if node.info.nodeid in body.nodes and body.breaks_ring(node.token_ms):
                node.state, node.state_text, node.state_since_ns = "SILENT", body.how, event.time_ns
                node.token_deadline_ns = -1

    def _not_recorded(self, event: ev.Event, _body: ev.NotRecorded) -> None:
        self._put_token(TokenPlace("none", 0, 0, event.time_ns))

    def _datagram_queued(self, event: ev.Event, body: ev.DatagramQueued) -> None:
        self.flights.pop((body.sent, event.node), None)
        node = self._node(event)
        node.waiting += 1
        if body.kind == "mcast":
            self.messages.copy_waits(event, body.sent)
        if body.kind == "orf_token" and self.token.how == "flying" and self.token.target == event.node:
            self._put_token(TokenPlace("waiting", event.node, 0, event.time_ns))

    # membership

    def _membership_sent(self, event: ev.Event, body: ev.DatagramSent) -> None:
        """A join tells whom a node counts on, the commit token what each member has of its old ring."""
        try:
            message = wire.decode(body.data)
        except wire.WireError:
            return  # a timeline that somebody else wrote
        if isinstance(message, wire.Join):
            self.joins[event.id] = message
            if len(self.joins) > JOINS_MAX:
                self.joins = dict([*self.joins.items()][JOINS_MAX // 2 :])
        elif isinstance(message, wire.CommitToken):
            rings = {node.ring_id for node in self.nodes.values()}
            self.commits = {ring_id: token for ring_id, token in self.commits.items() if ring_id in rings}
            self.commits[message.ring_id] = message
            for nodeid, entry in zip(message.addr, message.entries, strict=True):
                self.messages.has_all(nodeid, entry.ring_id, entry.aru)

    def _state_entered(self, event: ev.Event, body: totem.StateEntered) -> None:
        node = self._node(event)
        node.state = body.state
        node.state_text = body.text
        node.state_since_ns = event.time_ns
        node.ring_id = body.ring_id
        node.corosync_alive, node.is_hearsay = True, False
        if body.state == "OPERATIONAL":
            self.messages.installed(event.node, body.ring_id, node.aru)
            if not self.simulated:
                node.members = body.proc
        if body.state == "GATHER":
            self.messages.gathers(event.node)
            node.proc, node.failed, node.answered = body.proc, body.failed, frozenset((event.node,))
            node.token_deadline_ns = -1
        elif self.simulated or node.seq != ev.UNKNOWN:  # of other nodes a recording shows no token
            self._arm_token_timer(node)
        if body.state != "OPERATIONAL" and self.token.node in (0, event.node):
            self._put_token(TokenPlace("none", 0, 0, event.time_ns))

    def _membership_installed(self, event: ev.Event, body: totem.MembershipInstalled) -> None:
        node = self._node(event)
        node.ring_id = body.ring_id
        node.members = body.members
        node.corosync_alive = True
        if body.left or self.turn >= 0:
            self.turn = event.id
        if not self.simulated:
            self.silent = None
            self._tell_of_others(event, body)

    def _tell_of_others(self, event: ev.Event, body: totem.MembershipInstalled) -> None:
        """What a new ring says of nodes that a recording does not show themselves: who is in it, and who is not.

        The token of the old ring is no more, and that of a ring of one never leaves its node.
        """
        if self.token.node in body.left or self.token.target in body.left:
            self._put_token(TokenPlace("none", 0, 0, event.time_ns))
        if len(body.members) == 1:
            self._node(event).token_deadline_ns = -1
        for nodeid in (*body.members, *body.left):
            peer = self.nodes.get(nodeid)
            if peer is None or peer.ring_id == body.ring_id:
                continue
            if nodeid in body.members and (peer.is_hearsay or peer.state in ("", "SILENT")):
                peer.is_hearsay = True
                peer.state, peer.state_text, peer.state_since_ns = "OPERATIONAL", "", event.time_ns
                peer.ring_id, peer.members, peer.corosync_alive = body.ring_id, body.members, True
                self.messages.installed(nodeid, body.ring_id, ev.UNKNOWN)
            elif nodeid in body.left and peer.state in ("OPERATIONAL", "SILENT"):
                told = OUT if nodeid in body.unannounced else GOODBYE
                peer.state, peer.state_text, peer.state_since_ns = "", told, event.time_ns
                peer.token_deadline_ns = -1
                self.messages.gone(nodeid)

    # daemons and hosts

    def _process_killed(self, event: ev.Event, body: ev.ProcessKilled) -> None:
        node = self._node(event)
        if body.process in ("corosync", "pmxcfs"):
            node.process_resumed(event, body)
            node.fsync_since_ns = -1
        if body.process == "pmxcfs":
            node.pmxcfs_exited(event, body)
        elif body.process == "corosync":
            self._corosync_gone(event, "killed")

    def _daemon_exited(self, event: ev.Event, body: corosync.DaemonExited) -> None:
        self._corosync_gone(event, body.reason)
        self._node(event).old_conf = body.old_conf

    def _corosync_gone(self, event: ev.Event, why: str) -> None:
        if self.token.node == event.node and self.token.how in ("at", "held", "waiting"):
            self._put_token(TokenPlace("lost", event.node, 0, event.time_ns))  # while its ring is still known
        self._node(event).corosync_gone(event, why)
        self.messages.gone(event.node)

    def _fsync_finished(self, event: ev.Event, body: ev.FsyncFinished) -> None:
        node = self._node(event)
        node.fsync_since_ns = -1
        node.last_fsync_ns = body.took_ns
        if body.process == "pmxcfs" and not node.only_head_written:
            self._durable(event, node)

    def _durable(self, event: ev.Event, node: NodeView) -> None:
        node.durable_version = node.version
        self.journeys.synced(event)

    def _disk_written_back(self, event: ev.Event, body: ev.DiskWrittenBack) -> None:
        if any(name.endswith("-wal") for name in body.files):
            self._durable(event, self._node(event))

    def _intervened(self, event: ev.Event, body: ev.Intervened) -> None:
        self.struck_ns = event.time_ns
        if body.action == "break_watchdog":
            for nodeid, node in self.nodes.items():
                node.watchdog_broken |= event.node in (0, nodeid)
        elif body.action == "power_cut":
            node = self._node(event)
            node.lrm_state, node.watchdog_fed_ns = "", -1

    def _node_fenced(self, event: ev.Event, body: ev.NodeFenced) -> None:
        """All that ran there is gone at once; the events that say so of each part follow in the same moment."""
        node = self._node(event)
        node.lrm_state, node.watchdog_fed_ns, node.loaded_until_ns = "", -1, -1
        node.fenced_ns = event.time_ns
        self.turn = event.id
        for process in ("corosync", "pmxcfs") if node.corosync_alive else ("pmxcfs",):
            self._process_killed(event, ev.ProcessKilled(process))
        for guest in [guest.name for guest in self.guests.values() if event.node in guest.runs_on]:
            self._guest_stopped(event, ev.GuestStopped(guest, "host"))

    # guests

    def _change_guest(self, name: str, **changes: Any) -> None:
        guest = self.guests.get(name) or GuestView(name)
        self.guests[name] = msgspec.structs.replace(guest, **changes)

    def _guest_placed(self, event: ev.Event, body: ev.GuestPlaced) -> None:
        self._change_guest(body.guest, home=event.node)

    def _guest_started(self, event: ev.Event, body: ev.GuestStarted) -> None:
        known = self.guests.get(body.guest) or GuestView(body.guest)
        self._change_guest(body.guest, runs_on=(*known.runs_on, event.node), off_ns=-1)
        if known.off_ns >= 0:
            off_ns = event.time_ns - known.off_ns
            was_off_ns = known.was_off_ns + off_ns
            self._change_guest(body.guest, was_off_ns=was_off_ns, last_off_ns=off_ns, back_ns=event.time_ns)
            self.turn = event.id

    def _guest_stopped(self, event: ev.Event, body: ev.GuestStopped) -> None:
        known = self.guests.get(body.guest) or GuestView(body.guest)
        left = tuple(nodeid for nodeid in known.runs_on if nodeid != event.node)
        self._change_guest(body.guest, runs_on=left, source=event.node, off_ns=-1 if left else event.time_ns)

    def _ha_state_changed(self, event: ev.Event, body: ev.HaStateChanged) -> None:
        if body.what == "service":
            known = self.guests.get(body.name) or GuestView(body.name)
            still_off = known.state in AT_REST and body.new in STILL_OFF
            self._change_guest(body.name, state=known.state if still_off else body.new)
        elif body.what == "crm":
            node = self._node(event)
            node.crm_state, node.crm_since_ns = body.new, event.time_ns

    def _host_link_changed(self, event: ev.Event, body: ev.HostLinkChanged) -> None:
        if body.change == "best":
            self.best_links[event.node, body.host] = body.link
        else:
            self.host_links[event.node, body.host, body.link] = event

    def _link_changed(self, event: ev.Event, body: ev.LinkChanged) -> None:
        self.links[body.source, body.target] = body

    def _device_hears(self, event: ev.Event, body: ev.DeviceHears) -> None:
        self.device = body

    # writes

    def _message_submitted(self, event: ev.Event, body: totem.MessageSubmitted) -> None:
        node = self._node(event)
        node.queue = max(node.queue, 0) + 1
        self.journeys.message_submitted(event, body)

    def _change_applied(self, event: ev.Event, body: pmxcfs.ChangeApplied) -> None:
        self._node(event).version = body.version
        self.journeys.applied(event, body)

    def _lock_expired(self, event: ev.Event, body: pmxcfs.LockExpired) -> None:
        for node in self.nodes.values():
            if body.path == f"priv/lock/ha_agent_{node.info.name}_lock":
                node.ha_lock_ns = -1

    def _change_committed(self, event: ev.Event, body: pmxcfs.ChangeCommitted | pmxcfs.TreeLoaded) -> None:
        self._node(event).version = body.version
        if body.rows:
            self._node(event).locks_since_ns = event.time_ns
            self.journeys.tree_taken(event, body.rows)
            names = {entry.name for entry in body.rows} if self.guests else set()
            for name, guest in list(self.guests.items()):
                self._change_guest(name, is_gone=f"{guest.vmid}.conf" not in names)

    _tree_loaded = _change_committed


Handler = Callable[[ClusterView, ev.Event, Any], None]


def _handler(kind: str) -> Handler | None:
    """Who takes a kind of event, by the name of a method; None if it changes nothing that is seen."""
    if of_cluster := getattr(ClusterView, f"_{kind}", None):
        return cast("Handler", of_cluster)
    if of_node := getattr(NodeView, kind, None):
        return lambda view, event, body: of_node(view._node(event), event, body)
    if of_writes := getattr(Journeys, kind, None):
        return lambda view, event, body: of_writes(view.journeys, event, body)
    return None


_HANDLERS = {body: handler for kind, body in ev.BODY_BY_KIND.items() if (handler := _handler(kind)) is not None}
