"""Checks of the Timeline view: the latest fact of each lane, and the labels that are drawn on the lanes."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import cache
from itertools import takewhile

from tests.oracle.actual import Actual
from tests.oracle.checks.card_words import count_votes
from tests.oracle.checks.labels import has_stale_quorum, is_not_updated, was_clock_set_back
from tests.oracle.sample import Sample, sometimes
from totemviz.analysis.history.lane_wording import KNET_DISCONNECTED_LABELS, LANE_TEMPLATES
from totemviz.analysis.history.state_lanes import SpecialLaneState
from totemviz.corosync.effects import QdeviceVoteRequested, QuorumChanged, SyncCompleted
from totemviz.narration.formatting import format_guest
from totemviz.state.facts import NODE_COMPONENTS, OFFLINE_STATUSES, Component, Fact, FactKey, Status
from totemviz.state.forecasts import forecast_fencing
from totemviz.state.node import MAX_STARTUP_NS, STARTUP_NS
from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.trace.events import (
    HostLinkChanged,
    Intervened,
    NodeBooted,
    ProcessBlocked,
    ProcessResumed,
    ProcessStarted,
    QnetdConnectionsChanged,
)
from totemviz.tui.drawing.canvas import Hotspot
from totemviz.tui.views.timeline import lane_rows, scene_renderer
from totemviz.tui.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.tui.views.timeline.time_axis import fit_axis_to_whole_run
from totemviz.units import MS, SECOND

BRIEF_NS = 300 * MS
"""A lane doesn't show a shorter block, resync, or membership change."""

WITHOUT_UPDATES = [LANE_TEMPLATES[each] for each in (Status.UPDATE_OVERDUE, Status.NOT_UPDATED, Status.COUNTING_DOWN)]
"""The stages of a watchdog that gets no updates. A row for several nodes has the earliest of their stages."""

WATCHDOG_LABEL_KINDS = {
    Status.CLOCK_SET_BACK: "watchdog_clock",
    Status.UPDATE_OVERDUE: "watchdog_overdue",
    Status.NOT_UPDATED: "watchdog_at_risk",
}


def list_disk_statuses(node: Actual) -> set[Status]:
    if node.is_disk_hung:
        return {Status.DISK_HUNG, Status.DISK_STALLED}
    by_fault = {"full": Status.DISK_FULL, "io_error": Status.DISK_FAILS, "slow": Status.DISK_SLOW}
    if node.disk_faults:
        return {by_fault.get(fault, Status.DISK_SKIPS_SYNCS) for fault in node.disk_faults}
    if node.is_disk_busy:
        return {Status.DISK_SATURATED}
    device = node.host.disk.device
    blocked_ns = max(map(node.measure_block_ns, ("pmxcfs", "corosync")))
    has_backlog = node.world.now_ns - blocked_ns < max(device.backup_until_ns, device.guests_until_ns)
    backlog = {Status.DISK_SATURATED} if has_backlog else ()
    is_original = node.host.disk.profile.name == node.host.info.disk
    return {Status.DISK_RESPONDS if is_original else Status.DISK_REPLACED, *backlog}


def measure_teardown_ns(node: Actual) -> int:
    """Return how long a stopping pmxcfs has been running since it handled the signal or was last blocked."""
    for event in reversed(node.world.timeline):
        has_resumed = isinstance(event.body, ProcessResumed) and "pmxcfs" in event.body.processes
        if event.node == node.nodeid and (has_resumed or getattr(event.body, "text", "") == "teardown filesystem"):
            return node.world.now_ns - event.time_ns
    return 0


def is_shutdown_pending(node: Actual) -> bool:
    """Return whether a node has been asked to shut down since it last booted."""
    own = (event.body for event in reversed(node.world.timeline) if event.node == node.nodeid)
    since_boot = takewhile(lambda body: not isinstance(body, NodeBooted), own)
    return any(isinstance(body, Intervened) and body.action == "shutdown" for body in since_boot)


def list_daemon_statuses(node: Actual, process: str) -> set[Status]:
    if not node.host.processes.is_alive(process):
        return {Status.STOPPED, Status.KILLED, Status.CRASHED, Status.EXITED, Status.UNUSED, Status.UNKNOWN}
    working = {Status.RUNNING}
    if process == "pmxcfs" and node.has_pmxcfs_failed:
        return {Status.FAILED}
    if process == "pmxcfs" and (node.pmxcfs_mode in ("START_SYNC", "UPDATE") or node.is_blocked(process)):
        working |= {Status.RESYNCING, Status.CONNECTING, Status.DISCONNECTED}
    elif process == "pmxcfs" and node.is_outside_group:
        working = {Status.CONNECTING, Status.DISCONNECTED}
    if process == "pmxcfs" and node.host.pmxcfs._stopping:
        # No event marks the teardown during a shutdown, which the lane of the host shows instead.
        is_evident = measure_teardown_ns(node) > BRIEF_NS and not is_shutdown_pending(node)
        working = {Status.STOPPING} if is_evident else working | {Status.STOPPING}
    if not node.is_blocked(process):
        return working
    thread = node.host.processes.threads[process]
    blocked = {Status.PAUSED} if thread.paused else set()
    if user := node.find_disk_user(process):
        own = {Status.BLOCKED_BY_DISK, Status.BLOCKED_IN_FSYNC}
        blocked |= own if user == process else {Status[f"BLOCKED_BY_{user.upper()}"]}
    return blocked if node.measure_block_ns(process) > BRIEF_NS else blocked | working


def list_quorum_statuses(node: Actual) -> set[Status]:
    statuses = {Status.QUORATE if is_quorate else Status.NO_QUORUM for is_quorate in node.quorum_verdicts}
    statuses |= {Status.NO_COROSYNC} if node.ring is None else set()
    is_new = node.ring is None or not node.ring.listening or len(node.ring.members) <= 1 or not node.is_operational
    return statuses | {Status.UNUSED, Status.UNKNOWN} if is_new or Status.NO_QUORUM in statuses else statuses


def was_removed_since_last_count(sample: Sample, node: Actual, startup_ns: int = STARTUP_NS) -> bool:
    """Return whether corosync has hung since the node last counted its votes, and a peer has removed the node.

    A peer that is alone only within the first `startup_ns` after its start hasn't removed anyone.
    """
    counts = [event for event in sample.list_events(QuorumChanged) if event.node == node.nodeid]
    if not counts or not counts[-1].body.quorate:
        return False
    count = counts[-1]
    blocks = (event for event in sample.list_events(ProcessBlocked) if event.node == node.nodeid)
    if not any(event.time_ns >= count.time_ns and "corosync" in event.body.processes for event in blocks):
        return False
    started_ns: dict[int, int] = {}
    gathers = [event for event in sample.list_events(StateEntered) if event.body.state == "GATHER"]
    for event in sample.list_events(ProcessStarted, MembershipInstalled):
        if isinstance(body := event.body, ProcessStarted):
            started_ns |= {event.node: event.time_ns} if body.process == "corosync" else {}
        elif body.members and node.nodeid not in body.members and event.node in count.body.members:
            is_later = event.id > count.id or body.ring_id.seq > count.body.ring_id.seq  # A reset can lose the ring ID.
            ends_ns = (each.time_ns for each in gathers if each.node == event.node and each.id > event.id)
            if is_later and (body.members[1:] or next(ends_ns, sample.now_ns) - started_ns[event.node] >= startup_ns):
                return True
    return False


def is_hung_and_removed(sample: Sample, node: Actual) -> bool:
    """Return whether corosync hangs, and all nodes that don't hang with it have moved on to memberships without it."""
    if node.measure_block_ns("corosync") <= BRIEF_NS or not was_removed_since_last_count(sample, node, MAX_STARTUP_NS):
        return False
    installs = (event for event in sample.list_events(MembershipInstalled) if event.body.members)
    members = {event.node: event.body.members for event in installs}
    states = {event.node: event.body.state for event in sample.list_events(StateEntered)}
    running = [peer for peer in sample.actual.values() if peer.ring is not None]
    hung = {peer.nodeid for peer in running if peer.measure_block_ns("corosync") > BRIEF_NS}
    others = [peer for peer in running if peer.nodeid not in hung]
    # Several nodes that hang during a membership change can still complete it together.
    views = {(states.get(nodeid), members.get(nodeid)) for nodeid in hung}
    return (
        all(peer.is_operational and node.nodeid not in peer.ring.members for peer in others)
        and any(peer.nodeid in members[node.nodeid] for peer in others)
        and (len(hung) == 1 or views == {("OPERATIONAL", members[node.nodeid])})
    )


def is_quorum_fact_true(sample: Sample, node: Actual, fact: Fact) -> bool:
    if fact.status is Status.QUORUM_OUTDATED:
        return was_removed_since_last_count(sample, node)
    if fact.status is Status.QUORUM_PENDING:
        return has_stale_quorum(sample, node)
    if fact.status is Status.QUORATE and is_hung_and_removed(sample, node):
        return False
    return fact.status in list_quorum_statuses(node)


def list_watchdog_statuses(node: Actual) -> set[Status]:
    names = {"idle": Status.UNUSED, "counting": Status.COUNTING_DOWN}
    names["expired"] = Status.EXPIRED if node.has_watchdog_client_expired else Status.RESET_DUE
    statuses = {names.get(state) or Status(state) for state in node.watchdog_states}
    if statuses == {Status.ARMED, Status.COUNTING_DOWN}:
        statuses |= {Status.UPDATE_OVERDUE}
    if Status.ARMED in statuses and node.has_lost_ha_lock:
        return statuses - {Status.ARMED} | {Status.NOT_UPDATED}
    if Status.ARMED in statuses and was_clock_set_back(node):
        statuses |= {Status.CLOCK_SET_BACK}
    return statuses | {Status.NOT_UPDATED} if is_not_updated(node) else statuses


def list_peers_with_a_failed_link(sample: Sample, nodeid: int) -> set[int]:
    """Return the peers to or from which knet has last reported one of several links as down."""
    events = (event for event in sample.list_events(HostLinkChanged) if event.body.change in ("up", "down"))
    latest = {(event.node, event.body.host, event.body.link): event.body.change for event in events}
    pairs = ({one, other} for (one, other, _), change in latest.items() if change == "down")
    return {peer for pair in pairs if nodeid in pair for peer in pair - {nodeid}}


def is_network_fact_true(sample: Sample, node: Actual, fact: Fact) -> bool:
    links = node.world.network.links
    both_ways = {b: (link, links[b, a]) for (a, b), link in links.items() if a == node.nodeid}
    cut = {peer for peer, pair in both_ways.items() if any(link.cut for link in pair)}
    down = {peer for peer, pair in both_ways.items() if any(link.knet_down_event >= 0 for link in pair)}
    if len(node.world.conf.links) > 1:
        down |= list_peers_with_a_failed_link(sample, node.nodeid)
    named = [both_ways[peer] for peer in fact.nodes or both_ways]
    is_lossy = [any(link.loss_percent for link in pair) for peer, pair in both_ways.items() if peer]
    return {
        Status.UNUSED: not both_ways,
        Status.LINKS_UP: not cut and not (len(is_lossy) > 1 and all(is_lossy)),
        Status.OTHER_LINKS_UP: cut <= {*fact.nodes} <= cut | down,
        Status.ISOLATED: all(link.cut for pair in both_ways.values() for link in pair),
        Status.LINKS_CUT: {*fact.nodes} == cut,
        Status.KNET_LINK_DOWN: {*fact.nodes} <= down,
        Status.PACKET_LOSS: all(any(link.loss_percent for link in pair) for pair in named),
        Status.HIGH_LATENCY: all(any(link.delay_ns + link.jitter_ns >= 5 * MS for link in pair) for pair in named),
    }.get(fact.status, False)


STATUSES: dict[Component, Callable[[Actual], set[Status]]] = {
    Component.DISK: list_disk_statuses,
    Component.PMXCFS: lambda node: list_daemon_statuses(node, "pmxcfs"),
    Component.COROSYNC: lambda node: list_daemon_statuses(node, "corosync"),
    Component.WATCHDOG: list_watchdog_statuses,
}
"""For each lane of a node that has power, a function that returns the statuses that describe it."""


def check_node_lanes(sample: Sample) -> Iterator[str]:
    for nodeid, node in sample.actual.items():
        for component in NODE_COMPONENTS:
            fact = sample.history.data.facts.get_fact(nodeid, component)
            if not node.is_powered and not (component is Component.DISK and (node.is_disk_hung or node.disk_faults)):
                is_true = fact.status in OFFLINE_STATUSES
            elif component is Component.HOST:
                is_true = fact.status is (Status.SHUTTING_DOWN if sample.is_shutting_down(nodeid) else Status.ONLINE)
            elif component is Component.NETWORK:
                is_true = is_network_fact_true(sample, node, fact)
            elif component is Component.QUORUM:
                is_true = is_quorum_fact_true(sample, node, fact)
            else:
                is_true = fact.status in STATUSES[component](node)
            if not is_true:
                yield f"the {component} lane says {fact.status} {fact.nodes} for node {nodeid}"


def check_watchdog_lanes(sample: Sample) -> Iterator[str]:
    """Check that the lane of each watchdog agrees with the node's card and with the forecasts."""
    threatened = {forecast.node for forecast in forecast_fencing(sample.state, sample.now_ns)}
    for nodeid in sample.actual:
        status = sample.history.data.facts.get_fact(nodeid, Component.WATCHDOG).status
        kind = sample.scene.nodes[nodeid].watchdog.kind
        if (nodeid in threatened) != (kind == "watchdog_fences"):
            yield f"the card of node {nodeid} has the label {kind}, but the forecasts name the nodes {threatened}"
        differs = any((status is each) != (kind == label) for each, label in WATCHDOG_LABEL_KINDS.items())
        if differs and nodeid not in threatened:
            yield f"the watchdog lane of node {nodeid} says {status}, but its card has the label {kind}"
        if nodeid in threatened and status in (Status.ARMED, Status.CLOCK_SET_BACK):
            yield f"the watchdog lane of node {nodeid} says {status}, but a forecast names the node"


def check_sound_network(sample: Sample) -> Iterator[str]:
    """Check that no lane blames the network as long as the only faults are those that stop, pause, or start a node."""
    actions = {event.body.action for event in sample.list_events(Intervened)}
    for nodeid in (
        sample.actual if actions <= {"power_loss", "kill", "restart", "shutdown", "set_timeout", "pause"} else ()
    ):
        fact = sample.history.data.facts.get_fact(nodeid, Component.NETWORK)
        if fact.status not in (Status.LINKS_UP, Status.UNUSED, *OFFLINE_STATUSES):
            yield f"the network lane of node {nodeid} says {fact.status} {fact.nodes}, but no link has had a fault"


def check_guest_lanes(sample: Sample) -> Iterator[str]:
    for guest in sample.world.guests._running_on:
        fact, nodeids = sample.history.data.facts.get_fact(guest, Component.GUEST), sample.find_guest_nodes(guest)
        is_frozen = any(sample.actual[nodeid].is_frozen for nodeid in nodeids)
        statuses = (
            (Status.FROZEN_WITH_NODE, Status.STARTED_TWICE) if is_frozen else (Status.RUNS_ON_NODE, Status.RUNS_TWICE)
        )
        shown = fact.nodes if fact.status in statuses or fact.status is Status.RUNS_TWICE else ()
        if tuple(sorted(shown)) != nodeids or (nodeids and fact.status is not statuses[len(nodeids) > 1]):
            yield f"the lane of {guest} says {fact.status} {fact.nodes}, but it runs on {nodeids}"


def is_any_node_synchronized(sample: Sample) -> bool:
    """Return whether any corosync has synchronized its services since it installed its latest membership."""
    installed = {event.node: event.id for event in sample.list_events(MembershipInstalled)}
    return any(event.id > installed[event.node] for event in sample.list_events(SyncCompleted))


def check_membership_lane(sample: Sample) -> Iterator[str]:
    """Compare the memberships once they have been stable for long enough that no node is still starting."""
    running = [node for node in sample.actual.values() if node.ring is not None]
    rings = {tuple(node.ring.members) for node in running} if all(node.is_operational for node in running) else None
    if sample.notes.get("rings", (None,))[0] != (rings, len(running)):
        sample.notes["rings"] = (rings, len(running)), sample.now_ns
    token_ns = max((node.ring.config.token_ms * MS for node in running), default=0)
    startup_ns = min(max(STARTUP_NS, token_ns + SECOND), MAX_STARTUP_NS)
    if rings is None or sample.now_ns - sample.notes["rings"][1] < startup_ns + SECOND:
        return
    fact = sample.history.data.facts.get_fact(0, Component.MEMBERSHIP)
    status = Status.COMPLETE if rings == {(*sample.actual,)} else Status.SPLIT if len(rings) > 1 else Status.INCOMPLETE
    if status is Status.COMPLETE and not is_any_node_synchronized(sample):
        # The lane omits a brief synchronization, and the same nodes can form a new membership at any time.
        is_brief = sample.now_ns - sample.list_events(MembershipInstalled)[-1].time_ns < BRIEF_NS
        if fact.status is not Status.SYNCHRONIZING and not is_brief:
            yield f"the membership lane says {fact.status}, but corosync is still synchronizing its services"
    elif (fact.status, {*fact.memberships}) != (status if rings else Status.NO_MEMBERS, rings):
        yield f"the membership lane says {fact.status} {fact.memberships}, but the memberships are {rings}"
    elif fact.votes and fact.votes != count_votes(sample, fact.memberships[0]):
        yield f"the membership lane counts {fact.votes} votes for {fact.memberships[0]}"
    elif fact.omits_nodes:
        yield "the membership lane says that other nodes are forming a membership, but all nodes are operational"


def check_qdevice_lane(sample: Sample) -> Iterator[str]:
    fact, qnetd = sample.history.data.facts.get_fact(0, Component.QDEVICE), sample.world.qnetd
    running = [] if qnetd is None else [node for node in sample.actual.values() if node.ring is not None]
    supported = tuple(node.nodeid for node in running if node.host.qdevice._vote)
    # The lane omits a node that has just started, and a brief wait for the vote on a new membership.
    snapshots = (sample.state.nodes[node.nodeid] for node in running)
    recent_ns = sample.now_ns - BRIEF_NS
    asking = {event.node for event in sample.list_events(QdeviceVoteRequested) if event.time_ns >= recent_ns}
    settled = {one.info.nodeid for one in snapshots if not one.is_starting(sample.now_ns)} - asking
    # After a stall, a node can still count a vote although QNetd has closed its connection.
    connected = next((event.body.nodes for event in reversed(sample.list_events(QnetdConnectionsChanged))), ())
    stalled = {event.node for event in sample.list_events(ProcessResumed) if "corosync" in event.body.processes}
    current = {*supported} - stalled.difference(connected)
    is_true = {
        Status.UNKNOWN: not supported,
        Status.QNETD_OFFLINE: qnetd is not None and not qnetd.powered,
        Status.AWAITING_VOTE: {*fact.nodes}.isdisjoint(supported),
        Status.VOTES_FOR_ALL: settled <= {*supported},
        Status.VOTES_FOR_SOME: current <= {*fact.nodes} <= {*supported},
        Status.VOTES_FOR_NONE: not current,
    }[fact.status]
    is_offline_hidden = qnetd is not None and not qnetd.powered and fact.status is not Status.QNETD_OFFLINE
    if (not is_true or is_offline_hidden) and not any(node.is_blocked("corosync") for node in running):
        yield f"the QDevice lane says {fact.status} {fact.nodes}, but the nodes {supported} have its vote"


def find_misleading_labels(picture: scene_renderer.RenderedTimeline, y: int) -> Iterator[str]:
    """Check that each label outside of its period says when it applies, and describes the stretch next to it."""
    row = re.sub(r"[─╌┄┊▏█▒░]", " ", picture.canvas.get_text(y))
    spots = [spot for spot in picture.canvas.hotspots if spot.region.y == y]
    stretches = [spot for spot in spots if "\nsince " in spot.tooltip]
    row = re.sub(r"(?<!then) \?", "  ", row)  # The badges of forecasts and steps can follow a label closely.
    for start, end in (spot.region.column_span for spot in spots if spot not in stretches):
        if row[start:end].isdigit():
            row = row[:start] + " " * (end - start) + row[end:]

    def describes(text: str, stretch: Hotspot) -> bool:
        longest = stretch.tooltip.splitlines()[0].partition(": ")[2]
        # A label that is only a field matches any text, so it counts only if no other label matches.
        matches = [(one, labels) for labels in list_label_patterns() for one in labels if one.fullmatch(longest)]
        alternatives = [labels for one, labels in matches if not one.fullmatch("?")] or [each for _, each in matches]
        return text == longest or any(one.fullmatch(text) for labels in alternatives for one in labels)

    def list_parts(bar: Hotspot) -> list[Hotspot]:
        """Return a bar and the wider ones that adjoin it on the left. Without labels, they look like one bar."""
        parts = [bar]
        for spot in reversed(stretches):
            cells = picture.canvas.get_text(y)[spot.region.x : spot.region.right]
            if spot.region.right == parts[-1].region.x and not re.search(r"[^\W\d]|─", cells):
                parts.append(spot)
        return [part for part in parts if part is bar or part.region.width > bar.region.width]

    for match in re.finditer(r"◂ (?:(was): )?(?:≈ )?([^\s│]+(?: [^\s│]+)*)", row):
        bars = [spot for spot in stretches if 0 <= match.start() - spot.region.right <= 3]
        is_after_end = stretches[-1] in bars
        text, _, ending = match[2].replace(", now ", ", then ").partition(", then ")
        bars = [bar for bar in bars if any(describes(text, part) for part in list_parts(bar))]
        # A list of members matches any text, so the stretch after the bar can seem to be described too.
        bar_count = 1 if ending in ("unknown", "?") else 2
        following = [spot for bar in bars[-bar_count:] for spot in stretches if spot.region.x == bar.region.right]
        following = [spot for spot in following if spot is stretches[-1] or ", now " not in match[2]]
        if ending in ("unknown", "?"):
            if following:
                yield f"“{match[0]}” is followed by a known state in “{row}”"
        elif ending and not any(describes(ending.removeprefix("≈ "), spot) for spot in following):
            yield f"“{match[0]}” doesn't describe the next stretch in “{row}”"
        if not ((match[1] or is_after_end or ending) and bars):
            yield f"“{match[0]}” doesn't describe the previous stretch as over in “{row}”"
    for match in re.finditer(r"\b(?:now|later|latest): (?:≈ )?([^\s│▸]+(?: [^\s│▸]+)*)", row):
        if not describes(match[1], stretches[-1]):
            yield f"“{match[0]}” doesn't describe the last stretch in “{row}”"
    if row.count("▸") > len(re.findall(r"(?:now|later|latest): [^▸]*▸", row)):
        yield f"a label in front of its stretch doesn't say when it applies in “{row}”"
    unmarked = re.sub(r"◂ \S+(?: \S+)*", lambda match: " " * len(match[0]), row)
    if re.match(r"[\W\d]*(?!now: |later: |latest: )[a-z]{2}", unmarked[stretches[-1].region.right :]):
        yield f"a label after the last stretch doesn't say when it applies in “{row}”"


@cache
def list_label_patterns() -> list[list[re.Pattern[str]]]:
    """Return a pattern for each label of each status. A field matches any text."""
    states = [*LANE_TEMPLATES.values(), lane_rows._PARTLY_COUNTING]
    alternatives = [[*state.labels, *["running"] * (state.mark is SpecialLaneState.RUNNING)] for state in states]
    return [
        [re.compile("(?:node )?" + re.sub(r"\\\{\w+\\\}", ".+", re.escape(label))) for label in labels]
        for labels in (*alternatives, KNET_DISCONNECTED_LABELS)
        if labels != ["{name}"]
    ]


@sometimes(0.06)
def check_drawn_lanes(sample: Sample) -> Iterator[str]:
    """Check that the last stretch of each drawn lane has the label of the latest state of the nodes in its row."""
    data = sample.history.data
    scene = TimelineScene((DisplayedRun(sample.history),), sample.now_ns, is_compact=sample.rng.random() < 0.3)
    width, height = sample.rng.choice((80, 120, 200)), 9 if scene.is_compact else sample.rng.choice((20, 36, 56))
    axis = fit_axis_to_whole_run(scene, scene_renderer.measure_axis_width(scene, width))
    picture = scene_renderer.draw_timeline(scene, width, height, axis=axis if sample.rng.random() < 0.5 else None)
    canvas, left = picture.canvas, picture.left
    stretches = {spot.region.y: spot for spot in canvas.hotspots if re.match(r".*: .*\nsince ", spot.tooltip)}
    owners: list[int] = []
    for y, stretch in sorted(stretches.items()):
        row, name = canvas.get_text(y), stretch.tooltip.partition(":")[0]
        heading = row[:left].removesuffix(" ").rstrip().removesuffix(name).split()
        owners = [nodeid for nodeid, owner in data.names.items() if owner in heading] if heading else owners
        words = re.sub(r"[─╌┄┊│▏█▒░]", " ", row[stretch.region.x : stretch.region.right])
        words = re.sub(r"◂ \S+(?: \S+)*", "", words)  # This label belongs to the previous stretch.
        yield from find_misleading_labels(picture, y)
        if "later: " in row:
            yield f"a label is about the future, although the cursor is at the end of the run: “{row}”"
        keys = [FactKey(nodeid, Component(name)) for nodeid in owners] if name in NODE_COMPONENTS else []
        keys += [key for key in data.lanes if name == (key.component if key.owner == 0 else None)]
        keys += [key for key in data.lanes if key.component is Component.GUEST and name == format_guest(key.owner)]
        end = stretch.region.right - left
        for key in keys:
            # The states of nodes that share a row can differ by a column, and a column shows its worst state.
            first, last = (data.lanes[key].find_index(picture.axis.to_time_ns(column)) for column in (end - 2, end + 1))
            states = data.lanes[key].states[first : last + 1]
            drawn = [text for text in re.split(r"  +", words.strip()) if re.search(r"[a-z]{2}", text)]
            labels = [label for state in states for label in state.labels]
            if len(keys) > 1:
                stage = max((WITHOUT_UPDATES.index(one) for one in states if one in WITHOUT_UPDATES), default=0)
                shared = *WITHOUT_UPDATES[:stage], lane_rows._PARTLY_COUNTING
                labels += [label for state in shared for label in state.labels]
                healthy = (state for each in keys for state in data.lanes[each].states if not state.is_problem)
                used = {label for state in healthy for label in state.labels}
                labels += [*(f"{label} on some nodes" for label in used), "varies"]
            if drawn and not any(label in drawn[-1] for label in labels):
                yield f"the {name} lane of {key.owner} ends in “{drawn[-1]}” instead of {labels} at {width}x{height}"
    text = "\n".join(map(canvas.get_text, range(canvas.height)))
    nodes = sample.actual.values()
    if "will be fenced" in text and not any("expired" in each.watchdog_states or each.must_be_fenced for each in nodes):
        is_hedged = "unless" in text or "might be unavoidable" in text
        yield from () if is_hedged else [f"a card predicts a reset without its condition at {width}x{height}"]
