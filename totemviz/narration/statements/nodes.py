"""Claims about nodes: who stands still, is gone, or cannot write; and about their disks and links."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import accumulate

from totemviz.corosync.vote_table import QDEVICE_NODEID
from totemviz.narration.formatting import names, span, who
from totemviz.narration.guest_status import awaits_device, device_votes, votes_left
from totemviz.narration.statements import Claim
from totemviz.narration.statements.ring import counted_by, is_living
from totemviz.state.cluster import GOODBYE, OUT, ClusterView
from totemviz.state.node import NodeView
from totemviz.state.watchdog import danger, until_reset_ns, waits_for_hung_disk
from totemviz.totem.effects import RingId
from totemviz.units import MS, SECOND

SHORT_WAIT_NS = 20 * MS
"""A wait of pmxcfs that is no news: any disk makes it wait so long now and then, and nobody else does."""

MISSED_FOR_NS = 60 * SECOND
"""So long a save that got lost is told of."""


# ------------------------------------------------------------------------------------------------------ standing still


class Blocked(Claim, frozen=True):
    """These processes of a node (none: all) do nothing for so long, waiting for the disk (``fsync``) or for ``why``.

    ``token``: what that is to the ring: none (it does not wait), held, waiting, or away; ``given_up`` by whom.
    """

    node: int
    processes: tuple[str, ...]
    for_ns: int
    fsync: bool
    why: str
    token: str
    given_up: tuple[int, ...] = ()

    @property
    def waits(self) -> str:
        """What it does instead."""
        if self.fsync:
            return f"waiting for its disk (fsync {span(self.for_ns)} so far)"
        return f"blocked for {span(self.for_ns)} so far: {self.why}"


class LeftBehind(Blocked, frozen=True):
    """The others went on: a blocked node they no longer count is a side remark."""


class Frozen(Claim, frozen=True):
    """A node's pmxcfs waits for a disk that hangs, and nobody will reset it. ``alone``: the others have HA.

    ``is_first``: the first change after its start, which is always synced.
    """

    node: int
    for_ns: int
    alone: bool
    is_first: bool


def is_left_behind(view: ClusterView, nodeid: int) -> bool:
    """Blocked, and others have gone on without it: no trouble of theirs any more."""
    up = [peer.members for other, peer in view.nodes.items() if other != nodeid and peer.state == "OPERATIONAL"]
    is_out = not counted_by(view, nodeid) or any(nodeid not in members for members in up)
    return view.nodes[nodeid].is_blocked and is_out


def _standing(view: ClusterView, nodeid: int, now_ns: int) -> tuple[int, tuple[str, ...], int, bool, str]:
    """The first fields of a ``Blocked``."""
    node = view.nodes[nodeid]
    fsync = node.fsync_since_ns >= 0
    since_ns = node.fsync_since_ns if fsync else node.blocked_since_ns
    return nodeid, node.blocked_processes, now_ns - since_ns, fsync, node.blocked_why


def blocked(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """The first node that stands still and matters to others."""
    for nodeid, node in view.nodes.items():
        if not node.is_blocked or (len(view.nodes) > 1 and is_left_behind(view, nodeid)):
            continue
        standing = _standing(view, nodeid, now_ns)
        if node.blocked_processes and not any("corosync" in process for process in node.blocked_processes):
            if waits_for_hung_disk(node, now_ns):
                if danger(node, now_ns):
                    continue  # that is told already
                has_ha = any(peer.lrm_state for peer in view.nodes.values())
                is_first = node.fsync_since_ns >= 0 and node.only_head_written
                yield Frozen(nodeid, now_ns - node.blocked_since_ns, has_ha and not node.lrm_state, is_first)
                return
            if now_ns - node.blocked_since_ns < SHORT_WAIT_NS:
                continue
            yield Blocked(*standing, "none")
        elif view.token.node == nodeid and view.token.how in ("at", "held", "waiting"):
            searching = tuple(other for other, peer in view.nodes.items() if peer.state == "GATHER" and other != nodeid)
            yield Blocked(*standing, "waiting" if view.token.how == "waiting" else "held", searching)
        else:
            yield Blocked(*standing, "away")
        return


def left_behind(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """The first of them."""
    behind = (nodeid for nodeid in view.nodes if is_left_behind(view, nodeid))
    yield from (LeftBehind(*_standing(view, nodeid, now_ns), "left") for nodeid in [*behind][:1])


# ---------------------------------------------------------------------------------------------------------------- gone


class Gone(Claim, frozen=True):
    """A node is not there. ``how``: dead or goodbye (of which nobody has heard), goodbye_heard, reset, old_conf, out.

    ``ago_ns``: since when; ``has_token``: the token is on its way to it.
    """

    node: int
    how: str
    ago_ns: int
    has_token: bool = False


class NoneRuns(Claim, frozen=True):
    """No node is left to tell of; these were reset."""

    reset: tuple[int, ...]


def _unheard(node: NodeView) -> str:
    """How a node went which the others still count."""
    return "goodbye" if node.state_text == "signal" else "dead"  # why its corosync ended


def gone(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """A node that keeps itself out, or was reset, which nobody would guess."""
    living = [nodeid for nodeid, node in view.nodes.items() if is_living(node)]
    for nodeid, node in view.nodes.items():
        how, since_ns = "", node.state_since_ns
        if node.state == "DOWN" and node.old_conf:
            how = "old_conf"
        elif node.is_reset:
            how, since_ns = "reset", node.fenced_ns
        elif node.state == "DOWN" and len(counted_by(view, nodeid)) == len(living) > 0:
            how = _unheard(node)
        elif not node.state:
            how = {OUT: "out", GOODBYE: "goodbye_heard"}.get(node.state_text, "")
        if how:
            yield Gone(nodeid, how, now_ns - since_ns)
            return


def dead(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """A dead node to which the token is on its way."""
    for nodeid, node in view.nodes.items():
        is_missed = any(nodeid in peer.members for other, peer in view.nodes.items() if other != nodeid)
        if node.state == "DOWN" and is_missed and (view.token.how, view.token.target) == ("flying", nodeid):
            yield Gone(nodeid, _unheard(node), now_ns - node.state_since_ns, has_token=True)


def none_runs(view: ClusterView, _now_ns: int) -> Iterator[Claim]:
    """Nobody else is there to tell of."""
    if all(node.state == "DOWN" for node in view.nodes.values()):
        reset = tuple(nodeid for nodeid, node in view.nodes.items() if node.is_reset)
        yield NoneRuns(reset)
        coming = sum(view.nodes[nodeid].info.votes for nodeid in reset)
        coming += device_votes(view) if view.device is not None and view.device.powered else 0
        yield from to_start(view, max(node.quorum for node in view.nodes.values()) - coming)


# ---------------------------------------------------------------------------------------------------- who cannot write


class InParts(Claim, frozen=True):
    """Several rings at once, each with a token of its own; ``writers``: those with quorum (None: not known)."""

    parts: tuple[tuple[int, ...], ...]
    writers: tuple[tuple[int, ...], ...] | None

    def told(self, view: ClusterView) -> str:
        told = f"The cluster is in {len(self.parts)} parts: {' │ '.join(names(view, part) for part in self.parts)}"
        if self.writers is None:
            return f"{told}."
        if not self.writers:
            return f"{told}. None has quorum: /etc/pve is read-only everywhere."
        if len(self.writers) == 1:
            return f"{told}. Only {names(view, self.writers[0])} may write to /etc/pve."
        writers = "both" if len(self.writers) == len(self.parts) == 2 else f"{len(self.writers)} of them"
        return f"{told}, and {writers} may write to /etc/pve. When they meet again, only one side's files remain."


class ReadOnly(Claim, frozen=True):
    """Who cannot write: the first thing an admin notices.

    ``awaited``: nobody has to do anything, the quorum device is about to vote.
    """

    nodes: tuple[int, ...]
    awaited: bool = False


class Start(Claim, frozen=True):
    """Any of these that are off would bring quorum back, or all ``together`` (0: the quorum device)."""

    off: tuple[int, ...]
    together: bool


class LosesQuorum(Claim, frozen=True):
    """These do not know yet that they are too few; those ``keeping`` quorum are enough.

    In ``left_ns`` the watchdog begins to ``reset`` nodes.
    """

    nodes: tuple[int, ...]
    keeping: tuple[int, ...]
    reset: tuple[int, ...]
    left_ns: int


class SaveLost(Claim, frozen=True):
    """Saves that were done, and that no node has any more: nobody else will say so."""

    paths: tuple[str, ...]
    node: int

    def told(self, view: ClusterView) -> str:
        if len(self.paths) > 1:
            return f"{self.paths[0]} and {len(self.paths) - 1} more that were saved are gone from every node."
        return f"{self.paths[0]}, saved on {who(view, self.node)}, is gone from every node."


def in_parts(view: ClusterView) -> Iterator[Claim]:
    """Who is with whom, and who may write. Who is a member of a newer ring, and has not told it yet, is with that."""
    nodes = {one: node for one, node in view.nodes.items() if node.state == "OPERATIONAL" and not node.is_blocked}
    known = [(node.ring_id, node.members) for node in nodes.values() if node.ring_id is not None]
    rings: dict[RingId, tuple[int, ...]] = {}
    for nodeid, node in nodes.items():
        if node.ring_id is not None:
            newer = [ring for ring, members in known if nodeid in members and ring.seq > node.ring_id.seq]
            ring = max(newer, key=lambda one: one.seq, default=node.ring_id)
            rings[ring] = (*rings.get(ring, ()), nodeid)
    if len(rings) > 1:
        parts = tuple(rings.values())
        writers = tuple(part for part in parts if any(view.nodes[nodeid].quorate for nodeid in part))
        is_known = any(node.quorate is not None for node in view.nodes.values())
        is_known &= not any(node.quorate and node.device_vote == "asked" for node in view.nodes.values())
        yield InParts(parts, writers if is_known else None)


def read_only(view: ClusterView) -> Iterator[Claim]:
    """Nodes without quorum."""
    nodes = view.nodes.items()
    if without := tuple(one for one, node in nodes if node.quorate is False and node.state == "OPERATIONAL"):
        awaited = any(awaits_device(view, one) for one in without)
        yield ReadOnly(without, awaited)
        if not awaited and not any(node.quorate for _, node in nodes):
            yield from to_start(view, min(view.nodes[one].quorum - view.nodes[one].votes for one in without))


def to_start(view: ClusterView, missing: int) -> Iterator[Claim]:
    """Whom to start for so many votes, the fewest; who was reset boots by itself."""
    votes = {one: node.info.votes for one, node in view.nodes.items() if node.state == "DOWN" and not node.is_reset}
    if view.device is not None and not view.device.powered:
        votes[QDEVICE_NODEID] = device_votes(view)
    if view.simulated and 0 < missing <= sum(votes.values()):
        enough = tuple(one for one, count in votes.items() if count >= missing)
        first = sorted(votes, key=votes.__getitem__, reverse=True)
        count = 1 + sum(total < missing for total in accumulate(votes[one] for one in first))
        yield Start(enough or tuple(first[:count]), together=not enough)


def loses_quorum(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """What will come of a failure, from its first moment on: no HA lock is renewed any more."""
    quorate = [nodeid for nodeid, node in view.nodes.items() if node.quorate and node.state != "DOWN"]
    losing = tuple(nodeid for nodeid in quorate if votes_left(view, nodeid) < view.nodes[nodeid].quorum)
    left_ns = {nodeid: until_reset_ns(view.nodes[nodeid], now_ns) for nodeid in losing}
    reset = tuple(nodeid for nodeid in losing if left_ns[nodeid] >= 0)
    if losing and view.simulated:
        keeping = tuple(nodeid for nodeid in quorate if nodeid not in losing)
        yield LosesQuorum(losing, keeping, reset, min((left_ns[nodeid] for nodeid in reset), default=0))


def lost_saves(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """The latest first."""
    lost = []
    for number in sorted(view.writes, reverse=True):
        write = view.writes[number]
        change = write.changes[-1] if write.changes else None
        if number < 0 or change is None or write.failed or change.applied or not change.lost:
            continue
        if now_ns - max(change.lost.values()) < MISSED_FOR_NS:
            lost.append(write)
    if lost:
        yield SaveLost(tuple(write.path for write in lost), lost[0].node)


# ----------------------------------------------------------------------------------------------------- disks and links


class IdleDisk(Claim, frozen=True):
    """A disk in trouble that hurts nobody yet: a fault's name, or ``hangs``, ``backup``, ``vm-io``; it goes on so long.

    ``ring_waits``: in this host model the token waits for a disk, too.
    """

    node: int
    trouble: str
    left_ns: int = 0
    ring_waits: bool = False


class LinkDown(Claim, frozen=True):
    """A link of knet to a host in the ring of its node; ``other``: the one that does its work, -1 if there is none."""

    node: int
    host: int
    link: int
    other: int


def idle_disk(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """A disk that hangs, is busy or broken, and nobody is hurt: why, and what would change that."""
    for nodeid, node in view.nodes.items():
        if node.is_blocked or node.state != "OPERATIONAL":
            continue
        if node.disk_hangs(now_ns):
            yield IdleDisk(nodeid, "hangs", ring_waits=view.run is not None and view.run.host_model == "article")
        elif node.disk_trouble:
            yield IdleDisk(nodeid, node.disk_trouble)
        elif node.loaded_until_ns > now_ns:
            yield IdleDisk(nodeid, node.loaded_by, node.loaded_until_ns - now_ns)
        else:
            continue
        return


def link_down(view: ClusterView) -> Iterator[Claim]:
    """A link of knet that is down, though its host is in the ring."""
    down = {place for place, event in view.host_links.items() if getattr(event.body, "change", "") == "down"}
    for nodeid, host, link in sorted(down):
        if host in view.nodes[nodeid].members:
            known = {*view.host_links, *((*pair, best) for pair, best in view.best_links.items())}
            up = [other for *pair, other in sorted(known - down) if pair == [nodeid, host]]
            yield LinkDown(nodeid, host, link, up[0] if up else -1)
            return


class DeviceMissed(Claim, frozen=True):
    """These have quorum without the quorum device, and not one vote more than they need."""

    nodes: tuple[int, ...]


def device_missed(view: ClusterView) -> Iterator[Claim]:
    """Nobody sees it until it is too late."""
    hears = view.device.nodes if view.device is not None else (*view.nodes,)
    alone = [(nodeid, node) for nodeid, node in view.nodes.items() if node.quorate and nodeid not in hears]
    if alone and all(votes_left(view, nodeid) == node.quorum for nodeid, node in alone):
        yield DeviceMissed(tuple(nodeid for nodeid, _ in alone))
