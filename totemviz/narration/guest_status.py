"""What a guest that is off waits for, and how much longer."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from totemviz.corosync.vote_table import QDEVICE_NODEID
from totemviz.narration.formatting import who
from totemviz.state.cluster import ClusterView
from totemviz.state.node import AT_REST, GuestView, NodeView
from totemviz.state.watchdog import danger
from totemviz.units import SECOND

LOCK_NS = 121 * SECOND
"""A lock that nobody renews is free when it is more than 120 s old, in whole seconds."""

MISSED_NS = 63 * SECOND
"""So long the HA master misses a node before it gives it up."""

ROUNDS_NS, OWN_ROUND_NS = 30 * SECOND, 10 * SECOND
"""How long the rounds of the HA managers take at most until a guest runs: the master's and its new node's; or only that
of its own node."""

GONE = "its configuration was on no disk yet when the power went, and is gone"
MOVING = ("migrate", "relocate")


class Waiting(NamedTuple):
    """Why a guest is still off, as a clause; ``left_ns`` until it runs again at the latest, -1 if nobody can tell.

    ``unless``: what that rests on, or what else helps.
    """

    what: str
    left_ns: int = -1
    unless: str = ""

    @property
    def short(self) -> str:
        """When it is back, or else why it is not."""
        within_s = 10 * max(1, -(-self.left_ns // (10 * SECOND)))  # in steps, or it would change all the time
        return self.what if self.left_ns < 0 else f"back within {within_s} s{self.unless}"

    def __str__(self) -> str:
        return f"{self.what}{self.unless}" if self.left_ns < 0 else f"{self.short}. First {self.what}"


def standing(guest: GuestView) -> str:
    """What is seen of it: running, frozen, stopped, starting (on another node than before), or waits."""
    if guest.runs_on:
        return "frozen" if guest.state == "freeze" else "running"
    if guest.off_ns < 0 or not guest.state or guest.state in AT_REST:
        return "stopped"
    return "starting" if guest.home not in (0, guest.source) and guest.state == "started" else "waits"


def waits_for(view: ClusterView, guest: GuestView, now_ns: int) -> Waiting | None:
    """Why a guest that should run does not; None if it runs, or is off because somebody wants it so.

    Who wants to start it needs the lock of the node it was on, that node itself after a reset no less.
    """
    home = view.nodes.get(guest.home)
    if standing(guest) not in ("waits", "starting") or home is None:
        return None
    name = who(view, guest.home)
    if guest.state == "ignored" and home.state == "DOWN":
        moved = ", or an admin must move its config to a node that has quorum and its disk"
        return Waiting(f"not under HA, so {name} must come back", unless=moved)
    if guest.state == "ignored":
        later = "" if home.quorate else f", once {name} has quorum"
        return Waiting("not under HA, so an admin must start it", unless=later)
    if guest.is_gone or guest.state == "error":
        return Waiting(GONE if guest.is_gone else "no node could start it, an admin must look")
    quorate = [(nodeid, node) for nodeid, node in view.nodes.items() if node.quorate and node.state != "DOWN"]
    risky = {nodeid for nodeid, node in quorate if node.disk_hangs(now_ns) or danger(node, now_ns) is not None}
    lasting = [one for one, node in quorate if one not in risky and votes_left(view, one, risky) >= node.quorum]
    if not lasting:
        is_near = any(awaits_device(view, nodeid) for nodeid in view.nodes)
        return Waiting("the quorum device has to vote first" if is_near else "no node keeps quorum")
    if guest.state == "freeze":
        return Waiting(f"frozen until {name}'s HA manager is active again")
    if guest.state in MOVING:
        return Waiting("being moved to another node")
    if home.lrm_state == "active" and home.state != "DOWN":
        return Waiting(f"{name}'s HA manager starts guests every 10 s")
    return _for_a_lock(view, guest, home, now_ns, min(lasting))


def votes_left(view: ClusterView, nodeid: int, gone: Collection[int] = ()) -> int:
    """The votes that will count for a node once it knows who runs, and who is cut off from it, or ``gone``."""
    node, cut = view.nodes[nodeid], _cut_from(view, nodeid)
    near = [(one, mate) for one, mate in view.nodes.items() if one not in cut and one not in gone]
    mates = [mate for one, mate in near if mate.state or one in node.members]  # of recorded nodes not all is known
    hears = QDEVICE_NODEID not in cut and (view.device is None or nodeid in view.device.nodes)
    return sum(mate.info.votes for mate in mates if mate.state != "DOWN") + (node.device_votes if hears else 0)


def awaits_device(view: ClusterView, nodeid: int) -> bool:
    """Whether only the vote of the quorum device, which is on, is missing: it comes within seconds."""
    node = view.nodes[nodeid]
    if view.device is None or not view.device.powered or node.device_vote in ("granted", "withheld"):
        return False
    is_near = node.state != "DOWN" and QDEVICE_NODEID not in _cut_from(view, nodeid)
    return is_near and 0 < node.quorum - votes_left(view, nodeid) <= device_votes(view)


def device_votes(view: ClusterView) -> int:
    """Those of the quorum device, if there is one: a node that has just started does not expect them yet."""
    if view.device is None:
        return 0
    expected = max(node.expected_votes for node in view.nodes.values())
    return max(1, expected - sum(node.info.votes for node in view.nodes.values()))


def _cut_from(view: ClusterView, nodeid: int) -> set[int]:
    return {end for pair, link in view.links.items() if link.cut and nodeid in pair for end in pair} - {nodeid}


def _for_a_lock(view: ClusterView, guest: GuestView, home: NodeView, now_ns: int, counting: int) -> Waiting:
    """How long until somebody has the lock of the node that a guest was on; ``counting``: who counts its age."""
    name = who(view, guest.home)
    # the quorate node with the lowest id counts; a lower one that comes back begins anew
    free_ns = max(home.ha_lock_ns, view.nodes[counting].locks_since_ns) + LOCK_NS if home.ha_lock_ns >= 0 else now_ns
    lower = min((nodeid for nodeid, node in view.nodes.items() if node.state == "DOWN"), default=counting)
    unless = f" if {who(view, lower)} stays off" if lower < counting and free_ns > now_ns else ""
    if home.quorate and guest.state != "fence":
        return Waiting(f"{name} must wait for its own old lock", max(free_ns - now_ns + OWN_ROUND_NS, 0), unless)
    master = next((node for node in view.nodes.values() if node.crm_state == "master" and node.quorate), None)
    missed_ns = max(guest.off_ns, master.crm_since_ns) if master is not None else max(free_ns, now_ns)
    given_up_ns = now_ns if guest.state == "fence" else missed_ns + MISSED_NS
    steps = [f"{name}'s HA lock must be 2 minutes old"] if free_ns > now_ns else []
    if given_up_ns > max(free_ns, now_ns):
        steps.append(f"the HA master has to miss {name} for a minute")
    what = ", then ".join(steps) or f"the HA master takes {name}'s lock in its next round"
    return Waiting(what, max(max(free_ns, given_up_ns) - now_ns + ROUNDS_NS, 0), unless)
