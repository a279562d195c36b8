"""Checks of the facts in `ClusterState`, which all views read."""

from __future__ import annotations

from collections.abc import Iterator

from tests.oracle.sample import Sample
from totemviz.state.rings import RingStatus, group_rings
from totemviz.state.watchdog import read_watchdog
from totemviz.totem.states import COMMIT, OPERATIONAL, RECOVERY
from totemviz.units import MS


def compare(owner: object, fact: str, shown: object, *accepted: object) -> Iterator[str]:
    """Yield a sentence if the value `shown` for a fact about `owner` isn't one of the `accepted` values."""
    if shown not in accepted:
        yield f"{fact} of {owner} is {shown!r}, but really {' or '.join(map(repr, accepted))}"


def check_nodes_and_processes(sample: Sample) -> Iterator[str]:
    yield from compare("the cluster", "the nodes", sorted(sample.state.nodes), sorted(sample.actual))
    for nodeid, actual in sample.actual.items():
        node = sample.state.nodes[nodeid]
        yield from compare(nodeid, "is_powered_off", node.is_powered_off, not actual.is_powered)
        for process, is_alive in (("corosync", node.corosync_alive), ("pmxcfs", node.pmxcfs_alive)):
            yield from compare(nodeid, f"{process} alive", is_alive, actual.host.processes.is_alive(process))
            if not actual.is_blocked(process) or actual.measure_block_ns(process) > MS:
                yield from compare(nodeid, f"{process} blocked", process in node.waits, actual.is_blocked(process))
        if not actual.is_blocked("pmxcfs"):
            yield from compare(nodeid, "dcdb_mode", node.dcdb_mode or "START", actual.pmxcfs_mode or "START")


def check_memberships(sample: Sample) -> Iterator[str]:
    for nodeid, actual in sample.actual.items():
        node, ring = sample.state.nodes[nodeid], actual.ring
        if ring is not None and ring.listening and not actual.is_blocked("corosync"):
            coming = ring.new_members if ring.state in (COMMIT, RECOVERY) else ()
            members = ring.members if ring.state is OPERATIONAL else coming
            yield from compare(nodeid, "the Totem state", node.state, ring.state.value)
            yield from compare(nodeid, "ring_members", sorted(node.ring_members), sorted(members))


def check_working_rings(sample: Sample) -> Iterator[str]:
    """Check that a ring whose members are all operational is drawn as it is, whatever the other nodes propose."""
    drawn = {nodeid: group for group in group_rings(sample.state, sample.now_ns) for nodeid in group.nodeids}
    ring_ids = {nodeid: actual.ring.ring_id for nodeid, actual in sample.actual.items() if actual.is_operational}
    for nodeid, ring_id in ring_ids.items():
        members = tuple(sorted(sample.actual[nodeid].ring.members))
        if all(ring_ids.get(member) == ring_id for member in members):
            shown = drawn[nodeid].nodeids, drawn[nodeid].status
            yield from compare(nodeid, "the ring", shown, (members, RingStatus.OPERATIONAL))


def check_quorum(sample: Sample) -> Iterator[str]:
    for nodeid, actual in sample.actual.items():
        node = sample.state.nodes[nodeid]
        yield from compare(nodeid, "quorate", bool(node.quorate), *actual.quorum_verdicts)
        # The totals are provisional until the members have exchanged their votes.
        if actual.is_operational and node.quorate is not None and not (votes := actual.host.daemon.votequorum)._syncing:
            shown = node.votes, node.expected_votes
            yield from compare(nodeid, "the votes", shown, (votes.total_votes, votes.us.expected_votes))


def check_disks(sample: Sample) -> Iterator[str]:
    for nodeid, actual in sample.actual.items():
        node = sample.state.nodes[nodeid]
        yield from compare(nodeid, "is_disk_hung", node.is_disk_hung(sample.now_ns), actual.is_disk_hung)
        if not actual.is_disk_hung:
            yield from compare(nodeid, "disk_fault", node.disk_fault, *(actual.disk_faults or [""]))


def check_watchdogs_and_locks(sample: Sample) -> Iterator[str]:
    for nodeid, actual in sample.actual.items():
        node = sample.state.nodes[nodeid]
        yield from compare(nodeid, "the watchdog", read_watchdog(node, sample.now_ns).state, *actual.watchdog_states)
        # An LRM that is blocked doesn't notice that its lock has expired.
        locks = ("held", "expired") if actual.holds_ha_lock else ("lost", "expired", "released")
        yield from compare(nodeid, "ha_lock", node.ha_lock, *locks)


def check_links(sample: Sample) -> Iterator[str]:
    for pair, shown in sample.state.links.items():
        link = sample.world.network.links[pair]
        actual = link.cut, link.loss_percent, link.delay_ns, link.jitter_ns
        yield from compare(pair, "the link", (shown.cut, shown.loss_percent, shown.delay_ns, shown.jitter_ns), actual)
    for pair, link in sample.world.network.links.items():
        if link.cut and pair not in sample.state.links:
            yield f"the cut of the link {pair} is missing"
    for (source, target, _), event in sample.state.host_links.items() if len(sample.world.conf.links) == 1 else ():
        if sample.actual[source].ring is not None:
            is_down = sample.world.network.links[source, target].knet_down_event >= 0
            yield from compare((source, target), "the knet link", event.body.change, "down" if is_down else "up")


def check_guests(sample: Sample) -> Iterator[str]:
    for name in sample.world.guests._running_on:
        shown = sample.state.guests[name].runs_on if name in sample.state.guests else ()
        yield from compare(name, "runs_on", tuple(sorted(shown)), sample.find_guest_nodes(name))
