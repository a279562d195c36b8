"""Statements about the token, messages, and the forming of a membership."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.narration.formatting import GATHER_REASONS, format_duration, format_node, format_nodes
from totemviz.narration.statements import STATEMENT_TEMPLATES, EventOccurred, Statement
from totemviz.narration.templates import render_template
from totemviz.state.cluster import ClusterState
from totemviz.state.node import NodeSnapshot
from totemviz.state.token import TokenPosition
from totemviz.totem import effects as totem
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.units import MS

NEW_RING_NS = 100 * MS
"""How long a ring counts as new. By then, it has calculated quorum and synchronized its files."""


class NoRingYet(Statement, frozen=True):
    """No node has been in a ring yet."""


class RingsForming(Statement, frozen=True):
    """New rings are forming.

    `state` is `COMMIT` or `RECOVERY`. `rings` pairs each ring ID with the nodes that have reached that state.
    """

    state: str
    rings: tuple[tuple[totem.RingId, tuple[int, ...]], ...]

    def render(self, state: ClusterState) -> str:
        singular, plural, meaning = {
            "COMMIT": ("has agreed on", "have agreed on", "the commit token goes round twice"),
            "RECOVERY": ("forms", "form", "what some missed is sent again"),
        }[self.state]
        clauses = (
            f"{format_nodes(state, nodes)} {plural if len(nodes) > 1 else singular} ring {ring}"
            for ring, nodes in self.rings
        )
        return f"{', '.join(clauses)}: {meaning}."


def report_forming_rings(cluster: ClusterState, _now_ns: int) -> Iterator[Statement]:
    """Yield a statement about rings in commit or recovery, or that no ring exists yet.

    Yields nothing directly after a membership was installed, because that event is more important.
    """
    if cluster.last_event is not None and isinstance(cluster.last_event.body, totem.MembershipInstalled):
        return
    for state in ("COMMIT", "RECOVERY"):
        rings: dict[totem.RingId, tuple[int, ...]] = {}
        for nodeid, node in cluster.nodes.items():
            if node.state == state and node.ring_id is not None:
                rings[node.ring_id] = (*rings.get(node.ring_id, ()), nodeid)
        if rings:
            yield RingsForming(state, tuple(rings.items()))
            return
    if all(node.state in ("", "STARTING") for node in cluster.nodes.values()):
        yield NoRingYet()


class NodeGathering(Statement, frozen=True):
    """A node is in the gather state.

    Attributes:
        reason: The reason that corosync logs, which is the text of a `GatherReason` member.
        failed: The nodes that this node considers failed.
        silent: The nodes that haven't answered yet. They will be considered failed in `left_ns`.
    """

    node: int
    reason: str
    token_ms: int
    failed: tuple[int, ...]
    silent: tuple[int, ...]
    left_ns: int

    def render(self, state: ClusterState) -> str:
        name = format_node(state, self.node)
        if self.reason == GatherReason.TOKEN_LOST_OPERATIONAL.text:
            text = f"{name} heard nothing of the token for {format_duration(self.token_ms * MS)} and looks for members."
        elif self.reason == GatherReason.CONSENSUS_TIMEOUT.text:
            text = f"{name} gives up on {format_nodes(state, self.failed)} and looks for a ring without."
        else:
            text = f"{name} looks for members: {GATHER_REASONS.get(self.reason, self.reason)}."
        if not self.silent:
            return text
        has = "has" if len(self.silent) == 1 else "have"
        return f"{text} {format_nodes(state, self.silent)} {has} {format_duration(self.left_ns)} left to answer."


def report_gathering_node(state: ClusterState, now_ns: int, nodeids: list[int]) -> Iterator[Statement]:
    """Yield a statement about the node in `nodeids` that entered gather most recently.

    In a recording, this is preceded by the event that shows where the token stopped.
    """
    if not nodeids:
        return
    latest = max(nodeids, key=lambda nodeid: state.nodes[nodeid].state_since_ns)
    node = state.nodes[latest]
    if state.silence_event is not None:
        yield EventOccurred(state.silence_event)
    left_ns = node.state_since_ns + state.get_timeout_ms(latest, "consensus") * MS - now_ns
    heard = (*nodeids, *node.failed, *node.answered)
    unanswered = [nodeid for nodeid in node.proc if nodeid in state.nodes and nodeid not in heard]
    silent = tuple(unanswered) if left_ns > 0 else ()
    yield NodeGathering(latest, node.state_text, node.token_ms, node.failed, silent, left_ns)


class RingFormed(Statement, frozen=True):
    """A new ring has just become operational."""

    members: tuple[int, ...]

    def render(self, state: ClusterState) -> str:
        missing = [nodeid for nodeid in state.nodes if nodeid not in self.members]
        without = f", without {format_nodes(state, missing)}" if missing else ""
        return f"{format_nodes(state, self.members)} {'has' if len(self.members) == 1 else 'have'} a new ring{without}."


def report_new_ring(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement if a simulated ring has just formed. This replaces its first token rotations."""
    recent = [node for node in state.nodes.values() if node.state == "OPERATIONAL" and node.ring_id is not None]
    recent = [node for node in recent if 0 < now_ns - node.state_since_ns < NEW_RING_NS]
    if recent and state.is_simulated and state.token.status in ("flying", "waiting"):
        yield RingFormed(max(recent, key=lambda node: node.state_since_ns).members)


class TokenLost(Statement, frozen=True):
    """The token was lost between `node` and `target`.

    The sender retransmits it every `retransmit_ms` (0 if unknown). If `target` is 0, the token was lost because its
    holder went down, and the other nodes are still waiting for it.
    """

    node: int
    target: int
    ago_ns: int
    retransmit_ms: int = 0


def report_lost_token(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement if the token is lost and some node is still waiting for it."""
    position = state.token
    if position.status != "lost":
        return
    node = state.nodes.get(position.node)
    if node is not None and node.state == "STARTING" and node.state_since_ns > position.since_ns:
        return  # The node has restarted since then, so it has no copy of the token to retransmit.
    if position.target and (node is None or node.corosync_alive):
        retransmit_ms = state.get_timeout_ms(position.node, "token_retransmit")
        yield TokenLost(position.node, position.target, now_ns - position.since_ns, retransmit_ms)
    elif any(peer.state != "DOWN" and position.node in peer.members for peer in state.nodes.values()):
        yield TokenLost(position.node, 0, now_ns - position.since_ns)


class TokenStatement(Statement, frozen=True):
    """Base class for statements about routine token movement, which views that draw the token omit."""


class TokenLocated(TokenStatement, frozen=True):
    """The token's current position.

    `is_new` is true if the token has just reached its target, or is waiting for the first rotation of a new ring.
    """

    position: TokenPosition
    is_new: bool = False

    def render(self, state: ClusterState) -> str:
        if self.position.status == "none" and not state.is_simulated:
            return "No token is seen here now."
        return super().render(state)


class TokenHoldRemaining(TokenStatement, frozen=True):
    """The holder of an idle ring's token will pass it on in `left_ns`."""

    left_ns: int


class MessagesReceived(TokenStatement, frozen=True):
    """Every running member has all messages up to `seq`, except those in `unconfirmed`.

    `requested` lists the sequence numbers whose retransmission the token requests.
    """

    seq: int
    unconfirmed: tuple[int, ...]
    requested: tuple[int, ...]


class TokenStageCompleted(TokenStatement, frozen=True):
    """A node has completed one of the four stages of a token visit. `stage` is that stage's event body."""

    node: int
    stage: totem.TokenReceived | totem.RetransmitChecked | totem.MessagesMulticast | totem.TokenPassed

    def render(self, state: ClusterState) -> str:
        return render_template(
            STATEMENT_TEMPLATES[type(self.stage).__name__], self.stage, state, node=format_node(state, self.node)
        )


def report_token(state: ClusterState) -> Iterator[Statement]:
    """Yield statements about the token's position, or about the stage that its holder just completed."""
    position, visit, last = state.token, state.visit, state.last_event
    silence = state.silence_event
    if silence is not None and isinstance(silence.body, ev.NodeSilent) and silence.body.is_ongoing_at(state.time_ns):
        yield EventOccurred(silence)
        return
    if position.status == "at" and visit is not None:
        if stage := visit.passed or visit.multicast or visit.checked or visit.received:
            yield TokenStageCompleted(visit.node, stage)
    elif position.status == "flying" and last is not None:
        has_arrived = isinstance(last.body, ev.DatagramReceived) and last.body.kind == "orf_token"
        yield TokenLocated(position, is_new=has_arrived and last.node == position.target)
        yield from _report_received_messages(state)
    else:
        yield TokenLocated(
            position, is_new=position.status == "waiting" and not find_peers_listing_node(state, position.node)
        )


def report_token_hold(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield the remaining hold time if the token is held and no node has asked for it."""
    left_ns = state.get_timeout_ms(state.token.node, "hold") * MS - (now_ns - state.token.since_ns)
    if state.token.status == "held" and left_ns > 0 and not state.token.hold_cancelers:
        yield TokenHoldRemaining(left_ns)


def _report_received_messages(state: ClusterState) -> Iterator[Statement]:
    visit = state.visit
    if visit is None or visit.passed is None or visit.received is None or visit.passed.seq == 0:
        return
    arus = [state.multicasts.get_aru(nodeid, visit.received.ring_id) for nodeid in state.multicasts.receive_states]
    aru, seq = min([visit.passed.aru, *(aru for aru in arus if aru != ev.UNKNOWN)]), visit.passed.seq
    yield MessagesReceived(seq, tuple(range(aru + 1, seq + 1)), visit.passed.rtr)


def find_peers_listing_node(state: ClusterState, nodeid: int) -> list[int]:
    """Return the other running nodes whose membership still includes the given node."""
    others = ((other, node) for other, node in state.nodes.items() if other != nodeid)
    return [other for other, node in others if is_corosync_running(node) and nodeid in node.members]


def is_corosync_running(node: NodeSnapshot) -> bool:
    """Return whether the node's corosync is known to be running."""
    return node.state not in ("DOWN", "")
