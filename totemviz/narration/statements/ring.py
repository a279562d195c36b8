"""Claims about the token, the messages, and how a ring comes to be."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.narration.formatting import GATHER_WORDS, names, span, who
from totemviz.narration.statements import TEXTS, Claim, Happened
from totemviz.narration.templates import render_template
from totemviz.state.cluster import ClusterView
from totemviz.state.node import NodeView
from totemviz.state.token import TokenPlace
from totemviz.totem import effects as totem
from totemviz.totem.states import Gather
from totemviz.trace import events as ev
from totemviz.units import MS

YOUNG_NS = 100 * MS
"""So long a ring is new: it has found its members, its votes and its files by then."""


class NoRing(Claim, frozen=True):
    """No node has ever been in a ring."""


class Forming(Claim, frozen=True):
    """Rings that are being made, each with those who have come to this state (COMMIT or RECOVERY)."""

    state: str
    rings: tuple[tuple[totem.RingId, tuple[int, ...]], ...]

    def told(self, view: ClusterView) -> str:
        one, many, meaning = {
            "COMMIT": ("has agreed on", "have agreed on", "the commit token goes round twice"),
            "RECOVERY": ("forms", "form", "what some missed is sent again"),
        }[self.state]
        each = (f"{names(view, nodes)} {many if len(nodes) > 1 else one} ring {ring}" for ring, nodes in self.rings)
        return f"{', '.join(each)}: {meaning}."


def forming(view: ClusterView, _now_ns: int) -> Iterator[Claim]:
    """Who makes a ring; not beside the news that somebody has one."""
    if view.last is not None and isinstance(view.last.body, totem.MembershipInstalled):
        return
    for state in ("COMMIT", "RECOVERY"):
        rings: dict[totem.RingId, tuple[int, ...]] = {}
        for nodeid, node in view.nodes.items():
            if node.state == state and node.ring_id is not None:
                rings[node.ring_id] = (*rings.get(node.ring_id, ()), nodeid)
        if rings:
            yield Forming(state, tuple(rings.items()))
            return
    if all(node.state in ("", "STARTING") for node in view.nodes.values()):
        yield NoRing()


class Gathering(Claim, frozen=True):
    """A node looks for members, for the reason that corosync gives (``states.Gather``).

    It has given up on those who ``failed``, and on those who are ``silent`` it will in ``left_ns``.
    """

    node: int
    reason: str
    token_ms: int
    failed: tuple[int, ...]
    silent: tuple[int, ...]
    left_ns: int

    def told(self, view: ClusterView) -> str:
        name = who(view, self.node)
        if self.reason == Gather.TOKEN_LOST_OPERATIONAL.text:
            told = f"{name} heard nothing of the token for {span(self.token_ms * MS)} and looks for members."
        elif self.reason == Gather.CONSENSUS_TIMEOUT.text:
            told = f"{name} gives up on {names(view, self.failed)} and looks for a ring without."
        else:
            told = f"{name} looks for members: {GATHER_WORDS.get(self.reason, self.reason)}."
        if not self.silent:
            return told
        has = "has" if len(self.silent) == 1 else "have"
        return f"{told} {names(view, self.silent)} {has} {span(self.left_ns)} left to answer."


def gathering(view: ClusterView, now_ns: int, nodeids: list[int]) -> Iterator[Claim]:
    """Of those who look for members the one that began last."""
    if not nodeids:
        return
    latest = max(nodeids, key=lambda nodeid: view.nodes[nodeid].state_since_ns)
    node = view.nodes[latest]
    if view.silent is not None:
        yield Happened(view.silent)
    left_ns = node.state_since_ns + view.timeout_ms(latest, "consensus") * MS - now_ns
    heard = (*nodeids, *node.failed, *node.answered)
    asked = [nodeid for nodeid in node.proc if nodeid in view.nodes and nodeid not in heard]
    silent = tuple(asked) if left_ns > 0 else ()
    yield Gathering(latest, node.state_text, node.token_ms, node.failed, silent, left_ns)


class NewRing(Claim, frozen=True):
    """A ring has just come up."""

    members: tuple[int, ...]

    def told(self, view: ClusterView) -> str:
        missing = [nodeid for nodeid in view.nodes if nodeid not in self.members]
        without = f", without {names(view, missing)}" if missing else ""
        return f"{names(view, self.members)} {'has' if len(self.members) == 1 else 'have'} a new ring{without}."


def new_ring(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """A ring that has just come up is the news, not its first rounds."""
    young = [node for node in view.nodes.values() if node.state == "OPERATIONAL" and node.ring_id is not None]
    young = [node for node in young if 0 < now_ns - node.state_since_ns < YOUNG_NS]
    if young and view.simulated and view.token.how in ("flying", "waiting"):
        yield NewRing(max(young, key=lambda node: node.state_since_ns).members)


class TokenLost(Claim, frozen=True):
    """The token was lost on its way, and its sender repeats it every ``again_ms`` (0: not known).

    Without a target it died with its holder, and others still wait for it.
    """

    node: int
    target: int
    ago_ns: int
    again_ms: int = 0


def lost_token(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """That the token is lost, where, and who repeats it."""
    place = view.token
    if place.how != "lost":
        return
    node = view.nodes.get(place.node)
    if node is not None and node.state == "STARTING" and node.state_since_ns > place.since_ns:
        return  # it was started since, and has no copy
    if place.target and (node is None or node.corosync_alive):
        again_ms = view.timeout_ms(place.node, "token_retransmit")
        yield TokenLost(place.node, place.target, now_ns - place.since_ns, again_ms)
    elif any(peer.state != "DOWN" and place.node in peer.members for peer in view.nodes.values()):
        yield TokenLost(place.node, 0, now_ns - place.since_ns)


class OfToken(Claim, frozen=True):
    """Where the token is and what it says: routine, left out for who sees that."""


class Place(OfToken, frozen=True):
    """Where it is. ``is_new``: it has just arrived at its target, or waits for the first round of a new ring."""

    place: TokenPlace
    is_new: bool = False

    def told(self, view: ClusterView) -> str:
        if self.place.how == "none" and not view.simulated:
            return "No token is seen here now."
        return super().told(view)


class HeldUntil(OfToken, frozen=True):
    """An idle token is not lost: its holder passes it on after a while."""

    left_ns: int


class Reached(OfToken, frozen=True):
    """Every living member has all messages up to ``seq`` but those still ``open``; these are ``asked`` for."""

    seq: int
    open: tuple[int, ...]
    asked: tuple[int, ...]


class Stage(OfToken, frozen=True):
    """What a node has just done with the token, as its machine says: one of the four stages of a visit."""

    node: int
    done: totem.TokenReceived | totem.RetransmitChecked | totem.MessagesMulticast | totem.TokenPassed

    def told(self, view: ClusterView) -> str:
        return render_template(TEXTS[type(self.done).__name__], self.done, view, node=who(view, self.node))


def of_token(view: ClusterView) -> Iterator[Claim]:
    """Where the token is, and what is done with it there."""
    place, visit, last = view.token, view.visit, view.last
    late = view.silent
    if late is not None and isinstance(late.body, ev.NodeSilent) and late.body.lasts(view.time_ns):
        yield Happened(late)
        return
    if place.how == "at" and visit is not None:
        if done := visit.passed or visit.multicast or visit.checked or visit.received:
            yield Stage(visit.node, done)
    elif place.how == "flying" and last is not None:
        is_there = isinstance(last.body, ev.DatagramReceived) and last.body.kind == "orf_token"
        yield Place(place, is_new=is_there and last.node == place.target)
        yield from _of_messages(view)
    else:
        yield Place(place, is_new=place.how == "waiting" and not counted_by(view, place.node))


def held_until(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """How long an idle token is held."""
    left_ns = view.timeout_ms(view.token.node, "hold") * MS - (now_ns - view.token.since_ns)
    if view.token.how == "held" and left_ns > 0 and not view.token.callers:
        yield HeldUntil(left_ns)


def _of_messages(view: ClusterView) -> Iterator[Claim]:
    visit = view.visit
    if visit is None or visit.passed is None or visit.received is None or visit.passed.seq == 0:
        return
    arus = [view.messages.aru(nodeid, visit.received.ring_id) for nodeid in view.messages.shelves]
    aru, seq = min([visit.passed.aru, *(aru for aru in arus if aru != ev.UNKNOWN)]), visit.passed.seq
    yield Reached(seq, tuple(range(aru + 1, seq + 1)), visit.passed.rtr)


def counted_by(view: ClusterView, nodeid: int) -> list[int]:
    """The other living nodes that have this one in their ring, or do not yet know better."""
    others = ((other, node) for other, node in view.nodes.items() if other != nodeid)
    return [other for other, node in others if is_living(node) and nodeid in node.members]


def is_living(node: NodeView) -> bool:
    """Whether its corosync runs, as far as is known."""
    return node.state not in ("DOWN", "")
