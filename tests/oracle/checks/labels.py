"""Checks of every label in the Cluster view. A label whose kind has no entry in `LABELS` is a mismatch."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Iterator
from itertools import permutations
from typing import Any, NamedTuple

from tests.oracle.actual import Actual
from tests.oracle.checks import data
from tests.oracle.checks.ring_sentences import can_reach, list_active_links
from tests.oracle.checks.sentence_parts import Span, expires_in
from tests.oracle.sample import Sample, also_mid_step
from totemviz.corosync.effects import QuorumChanged
from totemviz.pmxcfs.effects import ChangeApplied, DfsmModeChanged
from totemviz.sim.host.pve_commands import acquire_lock
from totemviz.sim.interventions import SkewClock
from totemviz.state.writes import REMOVING_OPERATIONS, WriteProgress, WriteStage
from totemviz.totem.effects import MembershipInstalled, TokenPassed, TotemTimer
from totemviz.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY
from totemviz.totem.wire import Token
from totemviz.trace import events as ev
from totemviz.trace.events import WriteFinished
from totemviz.tui.views.cluster.contents import CARD_ROWS
from totemviz.tui.views.cluster.parts import FULL_CARD_WIDTH
from totemviz.tui.views.cluster.scene import Label, NodeScene, RingScene
from totemviz.units import MS, SECOND, US


class Shown(NamedTuple):
    """A label, and the real nodes that it is about: the node of its card, the nodes of its ring, or else all nodes."""

    label: Label
    nodes: list[Actual]
    sample: Sample

    @property
    def value(self) -> Any:
        return self.label.value

    @property
    def text(self) -> str:
        return self.label.wordings[0]

    @property
    def numbers(self) -> list[float]:
        return [float(number) for number in re.findall(r"\d+(?:\.\d+)?", self.text)]

    @property
    def node(self) -> Actual:
        (node,) = self.nodes
        return node

    @property
    def running(self) -> list[Actual]:
        return [node for node in self.nodes if node.ring is not None]


def find_labels(part: object, nodeids: tuple[int, ...]) -> Iterator[tuple[Label, tuple[int, ...]]]:
    """Yield each label anywhere in a part of a scene, with the IDs of the nodes that it is about."""
    if isinstance(part, Label):
        yield from [(part, nodeids)] if part else []
        return
    if isinstance(part, NodeScene | RingScene):
        nodeids = (part.nodeid,) if isinstance(part, NodeScene) else part.nodeids
    if dataclasses.is_dataclass(part):
        part = [getattr(part, field.name) for field in dataclasses.fields(part)]
    for child in part.values() if isinstance(part, dict) else part if isinstance(part, tuple | list) else ():
        if child and not isinstance(child, int | str):
            yield from find_labels(child, nodeids)


def list_labels(sample: Sample) -> list[tuple[Label, tuple[int, ...]]]:
    """Return the labels of the whole scene and of the compact columns, in the form that `find_labels` yields."""
    if sample.notes.get("labels", (None,))[0] is not sample:
        scene = sample.scene
        columns = [row.column for row in CARD_ROWS if row.column and row.measure(scene, FULL_CARD_WIDTH)]
        cells = [(column.label(scene, node), (node.nodeid,)) for column in columns for node in scene.nodes.values()]
        sample.notes["labels"] = sample, [*find_labels(scene, (*sample.actual,)), *(cell for cell in cells if cell[0])]
    return sample.notes["labels"][1]


# Nodes and guests


def is_removed(shown: Shown) -> bool:
    """Return whether another node is forming, or has formed, a membership without this node."""
    peers = [peer.ring for peer in shown.sample.actual.values() if peer != shown.node and peer.ring is not None]
    nodeid = shown.node.nodeid
    return any(nodeid not in peer.members or nodeid in peer.failed or peer.state is not OPERATIONAL for peer in peers)


def is_isolated(shown: Shown) -> bool:
    """Return whether a node is alone and without quorum, and each of its links is cut in both directions."""
    node = shown.node
    is_cut = all(link.cut for pair, link in node.world.network.links.items() if node.nodeid in pair)
    return is_cut and False in node.quorum_verdicts and len(node.ring.members) == 1


def is_in_maintenance(sample: Sample, node: Actual) -> bool:
    is_listed = any(peer.read_ha_state(node) == "maintenance" for peer in sample.actual.values())
    return is_listed or node.host.ha._daemons["pve-ha-lrm"].manager.state == "maintenance"


def lists_guests(shown: Shown) -> bool:
    """Return whether the label marks exactly the guests that run on the node as running."""
    return {*re.findall(r"● \w+ (\d+)", shown.text)} == {guest.partition(":")[2] for guest in shown.node.guests}


def shows_duplicate(shown: Shown) -> bool:
    """Return whether exactly the guests before "twice" have several instances, and none is frozen if they "run"."""
    sample = shown.sample
    twice = {guest for guest in shown.node.guests if len(sample.find_guest_nodes(guest)) > 1}
    named = {*re.findall(r"\d+", shown.text.partition(" twice")[0])}
    is_frozen = any(sample.actual[nodeid].is_frozen for guest in twice for nodeid in sample.find_guest_nodes(guest))
    is_exact = named == {guest.partition(":")[2] for guest in twice} and twice == {*shown.value}
    return lists_guests(shown) and is_exact and (" run" in shown.text) != is_frozen


def is_to_be_moved(shown: Shown) -> bool:
    """Return whether an HA master has asked the label's node to move the guest."""
    statuses = (status for node in shown.sample.actual.values() for status in node.ha_statuses)
    services = filter(None, (status.service_status.get(shown.value) for status in statuses))
    return any(each.state in ("migrate", "relocate") and each.node == shown.node.host.info.name for each in services)


def shows_countdown(shown: Shown) -> bool:
    """Return whether the watchdog is counting down. `checks.forecasts` compares the deadline with the reset."""
    is_named = f" {shown.sample.scene.nodes[shown.node.nodeid].short_name} " in f" {shown.text}"
    is_counting = bool(shown.node.watchdog_states & {"counting", "expired"}) or is_not_updated(shown.node)
    wall_ns = shown.node.host.processes.clock.read_ns(shown.sample.now_ns)
    ages_ns = {daemon: wall_ns - update_ns for daemon, update_ns in shown.node.host.ha.watchdog._updates_ns.items()}
    if shown.text.startswith("expires"):  # Only an update within 60 s of the previous one is certain to count.
        return is_counting and shown.numbers[-1] in [(60 * SECOND - age_ns) // SECOND for age_ns in ages_ns.values()]
    earliest_s, *latest_s = shown.numbers
    if latest_s:  # A range ends at the deadline of the LRM, whose reset comes 72 s after its last update.
        age_ns = ages_ns.get("pve-ha-lrm")
        if age_ns is None or abs(latest_s[0] - (72 * SECOND - age_ns) // SECOND) > 1:
            return False
    return is_counting and is_named and earliest_s == shown.value // SECOND


def shows_lock_age(shown: Shown) -> bool:
    """Return whether the lock is held, and is as old as the LRM's last update of the watchdog.

    There are no updates without watchdog-mux or during a signal handler, so the end of the node's last successful
    write to the lock counts. If the answer was late, the time at which pmxcfs applied that write counts, unless it
    has synchronized since.
    """
    node = shown.node
    if not node.holds_ha_lock:
        return False
    lrm = node.host.ha._daemons["pve-ha-lrm"]
    renewed_ns = lrm.fed_at_ns
    if not node.host.processes.is_alive("watchdog-mux") or lrm.tasks[1:]:
        lock = f"ha_agent_{node.host.info.name}_lock"
        started = (event for event in shown.sample.list_events(ev.WriteStarted) if event.node == node.nodeid)
        writes = {event.body.write for event in started if event.body.path.endswith(lock)}
        ended = (event for event in shown.sample.list_events(ev.WriteFinished) if event.body.write in writes)
        renewed_ns = max([renewed_ns, *(event.time_ns for event in ended if event.body.result == 0)])
    own = (event for event in shown.sample.list_events(ChangeApplied, DfsmModeChanged) if event.node == node.nodeid)
    for event in reversed([event for event in own if event.time_ns <= renewed_ns]):
        if isinstance(event.body, DfsmModeChanged):
            if event.body.machine == "dcdb" and event.body.mode != "START_SYNC":  # That mode changes no file yet.
                break
        elif event.body.path.endswith(f"ha_agent_{node.host.info.name}_lock") and event.body.entry is not None:
            renewed_ns = event.time_ns
            break
    return abs(shown.sample.now_ns - renewed_ns - shown.value) < SECOND


def has_lock_expired(shown: Shown) -> bool:
    """Return whether the node's HA lock is gone. In a split brain, only the copy in the node's partition counts."""
    node, pmxcfs = shown.node, shown.node.host.pmxcfs
    own = pmxcfs and pmxcfs.memdb.lookup(f"priv/lock/ha_agent_{node.host.info.name}_lock")
    is_split = node.is_operational and node.quorum_verdicts == {True} and len(node.ring.members) < len(shown.running)
    if is_split and node.holds_ha_lock and own and own.writer == node.nodeid and not node.is_blocked("pmxcfs"):
        return False
    return not node.holds_ha_lock or node.is_lock_taken_away or was_unlocked(shown)


def was_unlocked(shown: Shown) -> bool:
    """Return whether the last change of the node's HA lock was its removal, even by a pmxcfs that has since stopped."""
    path = f"priv/lock/ha_agent_{shown.node.host.info.name}_lock"
    changes = (event.body for event in reversed(shown.sample.list_events(ChangeApplied)) if event.body.path == path)
    last = next((change for change in changes if change.entry is not None or change.gone), None)
    return last is not None and last.operation == "unlock"


def cannot_write(node: Actual) -> bool:
    return False in node.quorum_verdicts or node.pmxcfs_mode != "SYNCED"


def has_stale_quorum(sample: Sample, node: Actual) -> bool:
    """Return whether a node still reports quorum, although the nodes of its last membership have too few votes."""
    counts, rings = (
        [event.body for event in sample.list_events(kind) if event.node == node.nodeid]
        for kind in (QuorumChanged, MembershipInstalled)
    )
    if not (counts and rings):  # corosync is still starting.
        return False
    votes = sum(sample.actual[member].host.info.votes for member in rings[-1].members)
    return True in node.quorum_verdicts and votes < counts[-1].quorum


def is_not_updated(node: Actual) -> bool:
    """Return whether a node's watchdog is armed, but its LRM has lost its lock or can't renew it."""
    is_paused = any(
        node.is_blocked(name) and node.host.processes.threads[name].paused for name in ("corosync", "pmxcfs")
    )
    return "armed" in node.watchdog_states and (cannot_write(node) or node.has_lost_ha_lock or is_paused)


def was_clock_set_back(node: Actual) -> bool:
    """Return whether the node's clock shows an earlier time than it once did."""
    applied = (each.intervention for each in node.world.applied)
    offsets = [0, *(each.offset for each in applied if isinstance(each, SkewClock) and each.node == node.nodeid)]
    return max(offsets) > offsets[-1]


# Writes


def find_client_write(shown: Shown) -> ev.WriteStarted:
    """Return the write whose call or reply on the label's node the headline describes, or else the node's latest."""
    sample, nodeid = shown.sample, shown.node.nodeid
    own = [event.body for event in sample.list_events(ev.WriteStarted) if event.node == nodeid and event.body.write > 0]
    step = sample.state.write_step if sample.now_ns == sample.state.time_ns else None
    is_described = step is not None and step.node == nodeid and step.stage in (WriteStage.CALLED, WriteStage.FINISHED)
    return next(write for write in reversed(own) if not is_described or write.write == step.write)


def has_result(shown: Shown, *, succeeded: bool) -> bool:
    """Return whether the write of the label's node has ended in a certain way."""
    number, events = find_client_write(shown).write, shown.sample.list_events(WriteFinished)
    finished = next((event.body for event in reversed(events) if event.body.write == number), None)
    return finished is not None and (finished.result is not None and finished.result >= 0) == succeeded


def awaits_lock(shown: Shown) -> bool:
    """Return whether a command on the label's node is inside `acquire_lock`."""
    for client in shown.node.world.clients._running:
        program: Any = client.program if client.node == shown.node.nodeid and not client.by_daemon else None
        while program is not None:
            if program.gi_code is acquire_lock.__code__:
                return True
            program = program.gi_yieldfrom
    return False


def names_own_write(shown: Shown) -> bool:
    """Return whether the label has the file name, or a line of the content, of the node's write."""
    write = find_client_write(shown)
    has_value = all(shown.text.endswith(text.removeprefix("→ ")) for text in shown.label.wordings[1:])
    return has_value and (write.path.endswith(shown.text) or shown.text.encode() in write.content)


def names_no_other_file(shown: Shown) -> bool:
    """Return whether the file that a result names, if any, is that of the node's write."""
    named = re.match(r"✓ (.+): OK", shown.label.wordings[0])
    return named is None or find_client_write(shown).path.endswith(named[1])


def find_write(shown: Shown) -> WriteProgress:
    """Return the write that a label is about: the latest one of its node, or the one that the view follows."""
    writes = shown.sample.state.writes
    if shown.label.kind.startswith("write"):
        return writes[shown.sample.scene.write.value]
    return [write for write in writes.values() if write.node == shown.node.nodeid][-1]


def has_failed(shown: Shown) -> bool:
    results = {event.body.write: event.body.result for event in shown.sample.list_events(WriteFinished)}
    result = results.get(find_write(shown).write, 0)
    return result is None or result < 0


def names_writer(shown: Shown) -> bool:
    started = next(event for event in shown.sample.list_events(ev.WriteStarted) if event.body.write == shown.value)
    name, writer = started.body.path.rpartition("/")[2], shown.sample.scene.nodes[started.node].short_name
    return shown.text == f"{name} from {writer}"


def is_mistakable(shown: Shown) -> bool:
    """Return whether a write has failed, and the last two writes were made on different nodes."""
    started = (event for event in shown.sample.list_events(ev.WriteStarted) if event.body.write > 0)
    writers = {event.node for event in [*started][-2:]}
    return len(writers) > 1 and has_failed(shown)


def is_on_a_disk(shown: Shown) -> bool:
    """Return whether a disk has the write. The version alone can also come from another history of /etc/pve."""
    write = find_write(shown)
    applied, last = [change for change in write.changes if change.version >= 0], write.changes[-1]
    first = min(change.version for change in [each for each in applied if each.operation == "write"] or applied)
    is_removal = last.operation in REMOVING_OPERATIONS and last.path == write.path
    nodes = [node for node in shown.sample.actual.values() if node.durable_version >= last.version]
    return any(is_removal or node.read_durable_version(write.path.rpartition("/")[2]) >= first for node in nodes)


def shows_cached_changes(shown: Shown) -> bool:
    """Return whether the page cache has changes. If they are "other" changes, the disk must have the file shown."""
    node = shown.node
    entry = data.find_file(shown.sample, node) if "other" in shown.text and not node.is_blocked("pmxcfs") else None
    return node.has_dirty_data and (entry is None or entry.version <= node.durable_version)


def blames_right_daemon(shown: Shown) -> bool:
    """Return whether a daemon waits for what the label says: the other daemon on its thread, or else the disk."""
    process = "corosync" if shown.label.kind == "cpg_waits" else "pmxcfs"
    named = [name for name in ("corosync", "pmxcfs") if name in shown.text]
    return [shown.node.find_disk_user(process)] == (named or [process])


# The ring


def is_waiting_for_token(shown: Shown) -> bool:
    return shown.node.is_in(OPERATIONAL) and shown.node.can_wait_for_token(shown.value or 0)


def shows_timer(timer: TotemTimer) -> Callable[[Shown], bool]:
    """Return a check that one of corosync's timers expires when a label says so."""
    return lambda shown: not shown.value or expires_in(shown.node, timer, Span(shown.value, 0))


def list_sent_tokens(shown: Shown) -> list[Token]:
    return [node.ring.last_sent for node in shown.running if isinstance(node.ring.last_sent, Token)]


def matches_token(shown: Shown, is_match: Callable[[Token], bool]) -> bool:
    """Return whether the ring's latest token matches. A blocked or stopped node might have changed it."""
    tokens = list_sent_tokens(shown)
    if not tokens or not all(node.is_operational for node in shown.nodes):
        return True
    return is_match(max(tokens, key=lambda token: token.token_seq))


def shows_stall(shown: Shown) -> bool:
    """Return whether no node of a ring has passed the token for as long as the label says, allowing for rounding."""
    sample, nodeids = shown.sample, [node.nodeid for node in shown.nodes]
    unit_ns = {"µs": US, "ms": MS, "s": SECOND}[shown.text.split()[-1]]
    stalled_ns = shown.numbers[0] * unit_ns - min(unit_ns, 100 * MS)
    passes = (event for event in reversed(sample.world.timeline) if isinstance(event.body, TokenPassed))
    passed_ns = next((event.time_ns for event in passes if event.node in nodeids), 0)
    return not sample.is_token_moving(nodeids) and passed_ns <= sample.now_ns - stalled_ns


def shows_votes(shown: Shown) -> bool:
    def is_view_of(node: Actual) -> bool:
        votes, is_quorate = node.host.daemon.votequorum, "no quorum" not in shown.text
        if not node.is_operational or votes._syncing:
            return True
        node_votes = sum(shown.sample.actual[member].host.info.votes for member in node.ring.members)
        if "with QDevice" in shown.text and votes.total_votes <= node_votes:
            return False
        actual = votes.total_votes, votes.quorum if "needed" in shown.text else votes.us.expected_votes
        return is_quorate in node.quorum_verdicts and (shown.numbers[0], shown.numbers[-1 - len(weights)]) == actual

    nodes = {shown.sample.scene.nodes[nodeid].short_name: node for nodeid, node in shown.sample.actual.items()}
    weights, name = re.findall(r"(\w+) has (\d+)", shown.text), shown.text.partition(" on ")[2]
    are_weights_true = all(nodes[each].host.info.votes == int(votes) for each, votes in weights)
    return are_weights_true and any(map(is_view_of, [nodes[name]] if name else shown.running))


def shows_copy(shown: Shown) -> bool:
    node, seq, status = shown.node, int(shown.numbers[0]), shown.label.wordings[-1]
    if not node.is_operational:
        return True
    return (status == "kept") == (seq in node.ring.regular) and (status == "discarded") <= node.has_message(seq)


def shows_fail_set(shown: Shown) -> bool:
    ring, nodes = shown.node.ring, shown.sample.scene.nodes
    if ring.state is not GATHER or shown.node.is_blocked("corosync"):
        return not shown.node.is_operational
    return {*re.findall(r"[A-Z]", shown.label.wordings[-1])} == {nodes[nodeid].short_name for nodeid in ring.failed}


def is_forming(shown: Shown) -> bool:
    return any(not node.is_operational for node in shown.running)


# The network


def is_cut_off(shown: Shown) -> bool:
    incoming, outgoing = shown.node.list_links(outgoing=False), shown.node.list_links(outgoing=True)
    is_one_way = "one-way" in shown.text or "both ways" in shown.text
    if "both ways" in shown.text and not all(
        shown.sample.is_knet_link_down(shown.node.nodeid, each) for each in shown.value
    ):
        return False
    return shown.node.is_powered and all(
        incoming[peer].cut and outgoing[peer].cut != is_one_way for peer in shown.value
    )


def blames_right_links(field: str) -> Callable[[Shown], bool]:
    """Return a check that a label names exactly the links whose `field` has its value, or that all links have it."""

    def is_true(shown: Shown) -> bool:
        links = shown.node.list_links(outgoing="outgoing" in shown.text)
        named = shown.text.partition(" from ")[2]
        peers = [peer for peer in links if shown.sample.scene.nodes[peer].short_name in re.findall(r"\w+", named)]
        usable = [links[peer] for peer in peers or links if not links[peer].cut]
        lowest = [getattr(link, field) for link in usable]
        values = [link.delay_ns + link.jitter_ns for link in usable] if field == "delay_ns" else lowest
        is_exact = min(lowest) == shown.value or "≤" in shown.text
        return is_exact and max(values) == shown.value and min(values) >= (MS if field == "delay_ns" else 0.001)

    return is_true


def list_heartbeats(shown: Shown, link: int, ends: frozenset[int] | None = None) -> list[bool]:
    """Return whether a knet link is up, for each pair of members, or for each such pair among `ends`."""
    heartbeats = shown.sample.world.knet._heartbeats
    pairs = [(node.nodeid, peer) for node in shown.running for peer in node.ring.members if peer != node.nodeid]
    return [heartbeats[nodeid][peer][link].is_up for nodeid, peer in pairs if ends is None or {nodeid, peer} <= ends]


def has_no_failed_path(shown: Shown) -> bool:
    """Return whether a link is up between all members. A node can join while its links are still coming up."""
    starts = (event for event in shown.sample.list_events(ev.ProcessStarted) if event.body.process == "corosync")
    recent = {event.node for event in starts if shown.sample.now_ns - event.time_ns < 5 * SECOND}
    return all(list_heartbeats(shown, shown.value, frozenset(shown.sample.actual.keys() - recent)))


def shows_failed_paths(shown: Shown) -> bool:
    """Return whether a link is down on each path that is marked, and on all paths that the label's words cover."""
    paths = {frozenset((node.nodeid, peer)) for node in shown.running for peer in {*node.ring.members} - {node.nodeid}}
    down = {path for path in paths if not all(list_heartbeats(shown, shown.value, path))}
    named = {nodeid for nodeid, node in shown.sample.scene.nodes.items() if node.short_name in shown.text.split()}
    is_complete = all(path in down for path in paths if named <= path)
    return bool(down) and shown.label.failed_paths <= down and is_complete != ("partly" in shown.text)


def has_old_lock(shown: Shown) -> bool:
    """Return whether a node's HA lock still exists, although its LRM doesn't hold it."""
    node, replicas = shown.node, filter(None, (peer.host.pmxcfs for peer in shown.sample.actual.values()))
    exists = any(pmxcfs.memdb.lookup(f"priv/lock/ha_agent_{node.host.info.name}_lock") for pmxcfs in replicas)
    return exists and not node.holds_ha_lock


def is_link_in_use(shown: Shown) -> bool:
    """Return whether the knet link of the label carries the traffic between some pair of members."""
    pairs = [(node, peer) for node in shown.running for peer in node.ring.members if peer != node.nodeid]
    choices = filter(None, (list_active_links(node, peer) for node, peer in pairs))
    is_changing = not all(node.is_operational for node in shown.running)
    return is_changing or shown.value in map(shown.sample.world.conf.select_best_link, choices)


def has_qdevice_vote(node: Actual) -> bool:
    return bool(node.host.qdevice._vote)


def is_qdevice_vote_counted(node: Actual) -> bool:
    """Return whether a node counts more votes than its members have. During a membership change, it can."""
    votequorum, members = node.host.daemon.votequorum, len(node.ring.members)
    return not node.is_operational or votequorum._syncing or votequorum.total_votes > members


def is_connected_to_qnetd(node: Actual) -> bool:
    server = node.host.qdevice._server
    return server.powered and node.nodeid in server._connections and node.ring is not None


def is_rebooting(shown: Shown) -> bool:
    """Return whether a node is off, and the last thing that happened to its power was a shutdown for a reboot."""
    events = shown.sample.list_events(ev.NodePoweredOff, ev.NodeBooted, ev.BootStalled, ev.Intervened)
    bodies = [event.body for event in events if event.node == shown.node.nodeid]
    last = [body for body in bodies if not isinstance(body, ev.Intervened) or body.action == "power_loss"][-1]
    return not shown.node.is_powered and isinstance(last, ev.NodePoweredOff) and last.will_reboot


LABELS: dict[str, Callable[[Shown], bool]] = {
    # Nodes and guests
    "offline": lambda shown: not shown.node.is_powered,
    "rebooting": is_rebooting,
    "fenced": lambda shown: not shown.node.is_powered and shown.sample.was_fenced_last(shown.node.nodeid),
    "too_few_votes": lambda shown: has_stale_quorum(shown.sample, shown.node),
    "no_quorum pmxcfs_read_only": lambda shown: False in shown.node.quorum_verdicts,
    "isolated": is_isolated,
    "removed": is_removed,
    "shutting_down": lambda shown: shown.sample.is_shutting_down(shown.node.nodeid),
    "maintenance": lambda shown: is_in_maintenance(shown.sample, shown.node),
    "master_in_maintenance": lambda shown: is_in_maintenance(shown.sample, shown.node) and shown.node.is_ha_master,
    "node_votes": lambda shown: (
        shown.value[0] == shown.node.host.info.votes and (shown.node.is_ha_master or not shown.value[1])
    ),
    "ha_master": lambda shown: shown.node.is_ha_master,
    "crm_stopped": lambda shown: not shown.node.host.processes.is_alive("pve-ha-crm"),
    "guests": lists_guests,
    "guests_frozen": lambda shown: (
        lists_guests(shown) and shown.sample.now_ns <= shown.node.host.processes._frozen_until_ns
    ),
    "guest_down": lambda shown: lists_guests(shown) and not shown.sample.find_guest_nodes(shown.value),
    "guest_twice": shows_duplicate,
    "guest_leaves": lambda shown: lists_guests(shown) and is_to_be_moved(shown),
    # The watchdog and the HA lock
    "watchdog_broken": lambda shown: "broken" in shown.node.watchdog_states,
    "watchdog_idle": lambda shown: "idle" in shown.node.watchdog_states,
    "ha_disarmed": lambda shown: "idle" in shown.node.watchdog_states and shown.sample.is_ha_in_state("disarmed"),
    "watchdog_armed watchdog_endangered feed_idle": lambda shown: "armed" in shown.node.watchdog_states,
    "watchdog_at_risk": lambda shown: is_not_updated(shown.node),
    "watchdog_clock": lambda shown: "armed" in shown.node.watchdog_states and was_clock_set_back(shown.node),
    "watchdog_overdue": lambda shown: shown.node.watchdog_states == {"armed", "counting"},
    "watchdog_fences": shows_countdown,
    "feed_waits": lambda shown: "counting" in shown.node.watchdog_states or is_not_updated(shown.node),
    "feed_paused": lambda shown: (
        "counting" in shown.node.watchdog_states
        and shown.node.is_blocked("pve-ha-crm" if "CRM" in shown.text else "watchdog-mux")
        and (shown.node.is_frozen or "✕ node frozen" not in shown.label.wordings)
    ),
    "feed_lrm_paused": lambda shown: shown.node.host.processes.threads["pve-ha-lrm"].paused,
    "feed_killed": lambda shown: shown.node.was_killed(
        {"LRM": "pve-ha-lrm", "CRM": "pve-ha-crm"}.get(shown.text.split()[2], "watchdog-mux")
    ),
    "feed_clock": lambda shown: (
        "counting" in shown.node.watchdog_states and shown.node.host.processes.clock.step_ns > 0
    ),
    "feed_refused": lambda shown: shown.node.must_be_fenced,
    "feed_expired": lambda shown: "expired" in shown.node.watchdog_states,
    "lock_renewed lock_overdue": shows_lock_age,
    "lock_free lock_lost": lambda shown: not shown.node.holds_ha_lock,
    "lock_not_renewed": lambda shown: not shown.node.holds_ha_lock and not shown.node.has_lost_ha_lock,
    "lock_awaited": lambda shown: has_old_lock(shown) and shown.node.host.processes.is_alive("pve-ha-lrm"),
    "lock_remains": has_old_lock,
    "lock_expired": has_lock_expired,
    # Writes
    "client_waits": lambda shown: (shown.label.value or 1) <= shown.node.write_count,
    "fuse_call write_running": lambda shown: any(node.is_writing for node in shown.nodes),
    "write": lambda shown: shown.sample.was_written(shown.label.wordings[-1]) and not is_mistakable(shown),
    "write_by_node": names_writer,
    "client_file": names_own_write,
    "client_ok": lambda shown: (
        shown.node.is_powered and has_result(shown, succeeded=True) and names_no_other_file(shown)
    ),
    "client_reserved": lambda shown: (
        has_result(shown, succeeded=True) and find_client_write(shown).content == b"lock: create\n"
    ),
    "client_released": lambda shown: (
        has_result(shown, succeeded=True) and shown.node.host.processes.read_file(find_client_write(shown).path) is None
    ),
    "client_awaits_lock": awaits_lock,
    "client_failed": lambda shown: has_result(shown, succeeded=False),
    "write_failed": has_failed,
    "fuse_reply": lambda shown: has_result(shown, succeeded=True) or has_result(shown, succeeded=False),
    "write_safe": is_on_a_disk,
    "write_in_memory": lambda shown: not is_on_a_disk(shown),
    "write_lost": lambda shown: shown.sample.is_write_lost(find_write(shown)),
    "fuse_denied": lambda shown: cannot_write(shown.node),
    "progress": lambda shown: shown.sample.was_written(""),
    # The watched line
    "value no_value": lambda shown: data.is_value_true(shown.sample, shown.node, shown.value),
    "writer": lambda shown: (
        shown.node.is_blocked("pmxcfs") or data.find_file(shown.sample, shown.node).writer == shown.value
    ),
    "value_differs": lambda shown: all(data.has_other_value(shown.sample, shown.node, peer) for peer in shown.value),
    "value_behind": lambda shown: data.has_other_value(shown.sample, shown.node, shown.value),
    "files_differ": lambda shown: not data.have_same_files(shown.sample, lambda entry: entry.data),
    "write_lost_here": lambda shown: shown.sample.is_write_lost(shown.sample.state.writes[shown.value]),
    # pmxcfs
    "pmxcfs_blocked fuse_waits": lambda shown: (
        shown.node.is_blocked("pmxcfs")
        and ("paused" not in shown.text or shown.node.host.processes.threads["pmxcfs"].paused)
    ),
    "pmxcfs_waits storage_waits cpg_waits": blames_right_daemon,
    "pmxcfs_down": lambda shown: shown.node.host.pmxcfs is None,
    "pmxcfs_error": lambda shown: shown.node.pmxcfs_mode == "ERROR",
    "pmxcfs_syncing": lambda shown: shown.node.pmxcfs_mode != "SYNCED" or shown.node.is_blocked("pmxcfs"),
    "memdb_version": lambda shown: shown.node.has_version(shown.value),
    "memdb_backlog": lambda shown: shown.node.is_blocked("pmxcfs") and not shown.node.is_held_up("corosync"),
    "applied pmxcfs_applies": lambda shown: shown.node.host.pmxcfs.memdb.version >= shown.value,
    "cpg_delivers": lambda shown: shown.node.has_message(shown.value) or shown.node.is_in(RECOVERY),
    "cpg_queues": lambda shown: shown.node.has_queued_messages or not shown.node.is_operational,
    # The disk
    "durable": lambda shown: shown.node.durable_version >= shown.value,
    "not_durable": lambda shown: shown.node.durable_version < shown.value <= shown.node.host.pmxcfs.memdb.version,
    "disk_flushed": lambda shown: not shown.node.has_unsynced_changes,
    "page_cache disk_caches": shows_cached_changes,
    "storage_writes": lambda shown: shown.node.has_dirty_data or shown.node.is_blocked("pmxcfs"),
    "disk_hung disk_silent": lambda shown: shown.node.is_disk_hung,
    "disk_fault": lambda shown: shown.value in shown.node.disk_faults,
    "disk_busy": lambda shown: shown.node.is_disk_busy,
    "disk_type": lambda shown: (
        shown.node.host.disk.profile.name == shown.value and not (shown.node.is_disk_hung or shown.node.disk_faults)
    ),
    "database": lambda shown: not shown.numbers,
    "ring_id_file": lambda shown: shown.node.find_disk_user("corosync") == "corosync",
    "disk_syncs": lambda shown: shown.node.is_blocked("pmxcfs") or shown.node.is_blocked("corosync"),
    # corosync
    "corosync_down": lambda shown: shown.node.ring is None,
    "corosync_starting": lambda shown: shown.node.ring is not None and not shown.node.is_operational,
    "corosync_blocked": lambda shown: shown.node.is_blocked("corosync"),
    "unread": lambda shown: bool(shown.node.host.processes.threads["corosync"].inbox),
    "corosync_forming": lambda shown: shown.node.is_blocked("corosync") or shown.node.ring.state.value == shown.value,
    "sends_joins": lambda shown: shown.node.is_in(GATHER),
    "consensus_timeout": shows_timer(TotemTimer.CONSENSUS),
    "commits": lambda shown: shown.node.is_in(COMMIT) and shown.node.ring.ring_id == shown.value,
    "recovers": lambda shown: shown.node.is_in(RECOVERY),
    "no_token token_timeout": is_waiting_for_token,
    "holds_token": lambda shown: shown.node.ring.is_rep,
    "next_lap": shows_timer(TotemTimer.HOLD_RETRANSMIT),
    "has_token reads_token stage": lambda shown: shown.node.ring is not None,
    "window_full": lambda shown: shown.node.has_queued_messages,
    "sends resends": lambda shown: all(map(shown.node.has_message, shown.value)),
    "passes": lambda shown: shown.node.ring.get_successor() == shown.value,
    "sees_gap": lambda shown: shown.node.ring.aru >= shown.value,
    "missing packet_lost": lambda shown: (
        shown.node.is_blocked("corosync") or not any(map(shown.node.has_message, shown.value))
    ),
    "send_queue awaits_token": lambda shown: shown.node.has_queued_messages or not shown.node.is_operational,
    # The ring
    "ring token": lambda shown: bool(shown.running),
    "ring_forming commit_token": is_forming,
    "join": lambda shown: is_forming(shown) or shown.sample.is_in_flight("memb_join"),
    "joins": lambda shown: any(node.ring.state is GATHER and not node.is_held_up("corosync") for node in shown.running),
    "joins_lost": lambda shown: any(
        node.ring.state is GATHER and not list_active_links(node, peer.nodeid)
        for node, peer in permutations(shown.running, 2)
    ),
    "ring_slow": lambda shown: shown.sample.is_in_flight("orf_token"),
    "ring_stalled": shows_stall,
    "token_lost": lambda shown: not shown.sample.is_token_moving([node.nodeid for node in shown.nodes]),
    "token_unread": lambda shown: any(not node.is_operational or len(node.ring.members) == 1 for node in shown.running),
    "token_fields": lambda shown: matches_token(shown, lambda token: (token.seq, token.aru) == shown.value),
    "token_requests": lambda shown: matches_token(
        shown, lambda token: tuple(seq for _, seq in token.rtr) == shown.value
    ),
    "window": lambda shown: matches_token(shown, lambda token: min(token.fcc, shown.numbers[-1]) == shown.value),
    "packet": lambda shown: shown.sample.is_in_flight("mcast"),
    "votes": shows_votes,
    "quorum_pending": lambda shown: any(
        not node.is_operational
        or node.host.daemon.votequorum._syncing
        or node.host.daemon.votequorum.ring_id != node.ring.ring_id
        for node in shown.running
    ),
    # The network
    "link_cut": is_cut_off,
    "split": lambda shown: any(link.cut for link in shown.node.list_links(outgoing=True).values()),
    "link_lossy": blames_right_links("loss_percent"),
    "link_duplicates": blames_right_links("duplicate_percent"),
    "link_slow": blames_right_links("delay_ns"),
    "knet_down": shows_failed_paths,
    "knet_link": has_no_failed_path,
    "knet_active": lambda shown: has_no_failed_path(shown) and is_link_in_use(shown),
    "qdevice": lambda shown: shown.nodes[0].host.qdevice._server.powered and shown.numbers == [1],
    "qdevice_offline": lambda shown: not shown.nodes[0].host.qdevice._server.powered,
    "qdevice_unused": lambda shown: shown.node.ring is None and shown.node.is_powered != ("offline" in shown.text),
    "qdevice_unreachable": lambda shown: (
        shown.node.ring is not None
        and not (is_connected_to_qnetd(shown.node) and can_reach(shown.node, 0))
        and ("still counts" not in shown.text or is_qdevice_vote_counted(shown.node))
    ),
    "qdevice_granted": lambda shown: has_qdevice_vote(shown.node) and can_reach(shown.node, 0),
    "qdevice_withheld": lambda shown: not has_qdevice_vote(shown.node),
    "qdevice_pending": lambda shown: is_connected_to_qnetd(shown.node),
    # Captions of the parts of a node, which must not appear on a node without power or contain a value.
    "cpg_idle fuse_idle storage_idle": lambda shown: shown.node.is_powered and not shown.numbers,
    # Columns that replace a row of the cards in a large cluster
    "copy": shows_copy,
    "fail_set": shows_fail_set,
    "tree_version": lambda shown: (
        shown.node.host.pmxcfs is None or shown.numbers[-1] <= shown.node.host.pmxcfs.memdb.version
    ),
    # Labels for recordings, which are always false in a simulation.
    "corosync_logged corosync_silent left lock_logged membership memdb nic_failed no_packets": lambda _: False,
    "assumed_id pmxcfs_reported pmxcfs_silent silent token_last_seen unrecorded watchdog_not_updated": lambda _: False,
    "guests_unreachable join_unheard logged_problem pmxcfs_left quorum_unknown vanished": lambda _: False,
}
"""For each group of label kinds, a function that returns whether such a label is true."""

IS_TRUE_BY_KIND = {kind: is_true for kinds, is_true in LABELS.items() for kind in kinds.split()}

VALID_MID_STEP = {"has_token", "passes", "pmxcfs_applies", "reads_token", "resends", "sees_gap", "sends", "window_full"}
"""Labels that appear only in the middle of a scheduler step, and stay true until its end."""

WRITE_STATUS_KINDS = {"applied", "pmxcfs_applies", "durable", "not_durable", "disk_caches", "disk_flushed"}


def shows_written_file(sample: Sample) -> bool:
    """Return whether the cards show the file of the write that they follow."""
    scene = sample.scene
    started = (event.body for event in sample.list_events(ev.WriteStarted) if event.body.write == scene.write.value)
    return any(scene.watched.matches(body.path) for body in started)


@also_mid_step
def check_labels_are_true(sample: Sample) -> Iterator[str]:
    for label, nodeids in list_labels(sample):
        if label.kind not in IS_TRUE_BY_KIND:
            yield f"the label kind {label.kind} has no entry in tests/oracle/checks/labels.py"
        elif not sample.is_mid_step or label.kind in VALID_MID_STEP:
            shown = Shown(label, [sample.actual[nodeid] for nodeid in nodeids], sample)
            if not IS_TRUE_BY_KIND[label.kind](shown):
                yield f"{label.kind} is false: “{shown.text}” on {nodeids}"
            elif label.kind in WRITE_STATUS_KINDS and not shows_written_file(sample):
                yield f"{label.kind} is below the content of another file: “{shown.text}” on {nodeids}"


def check_no_problem_is_left_out(sample: Sample) -> Iterator[str]:
    shown = {(label.kind, *nodeids) for label, nodeids in list_labels(sample)}
    for nodeid, node in sample.actual.items():
        required = {
            "offline fenced rebooting": not node.is_powered,
            "watchdog_fences": node.must_warn_of_reset,
            "watchdog_broken": node.watchdog_states == {"broken"},
            "guest_twice guests_frozen": any(len(sample.find_guest_nodes(guest)) > 1 for guest in node.guests),
            "disk_hung": node.is_disk_hung,
            "disk_fault disk_hung": bool(node.disk_faults),
            "pmxcfs_down": node.host.pmxcfs is None,
            "pmxcfs_blocked": node.measure_block_ns("pmxcfs") > SECOND,
            "pmxcfs_error pmxcfs_blocked": node.has_pmxcfs_failed,
            "pmxcfs_syncing pmxcfs_read_only pmxcfs_blocked": node.pmxcfs_mode == "DISCONNECTED",
            "corosync_down": node.ring is None and sample.now_ns > SECOND,
            "corosync_blocked": node.measure_block_ns("corosync") > SECOND,
            "no_quorum isolated removed": node.is_operational and node.quorum_verdicts == {False},
        }
        for kinds, is_required in required.items():
            if is_required and not any((kind, nodeid) in shown for kind in kinds.split()):
                yield f"{kinds} is missing on node {nodeid}"
