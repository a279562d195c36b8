"""What is known of one node: the one chosen, else the one at the token, else the first."""

from __future__ import annotations

import math

from totemviz.analysis.causal_chain import last_of_kind
from totemviz.corosync.effects import CpgConfchg, QuorumChanged
from totemviz.narration.formatting import DISK_TROUBLE_WORDS, GATHER_WORDS, clock_words, names, plural, span, votes, who
from totemviz.state.file_trees import Trees
from totemviz.state.node import NodeView
from totemviz.state.watchdog import danger
from totemviz.totem.effects import TotemTimer
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.tui.render import glyphs
from totemviz.tui.render.context import Moment, shown_node
from totemviz.tui.render.spans import DIM, GOOD, HEAD, PLAIN, TROUBLE, Drawing, Line, bar, beside, number
from totemviz.tui.tabs.events import EventIndex
from totemviz.tui.widgets import message_order
from totemviz.tui.widgets.base import Page, TextPanel
from totemviz.units import MS, SECOND

TOLD = (CpgConfchg, ev.ProcessKilled, ev.FsyncStarted, ev.FsyncFinished)
LABEL = 16
BAR = 20
SLOW_FSYNC_NS = 100 * MS
FSYNCS = 40
EIGHTHS = "▁▂▃▄▅▆▇█"
"""Of the time that a sync took, from 100 µs to a second: two for each power of ten."""
LOOK_BACK_EVENTS = 3_000
URGENT = (TotemTimer.TOKEN_LOSS, TotemTimer.CONSENSUS, TotemTimer.TOKEN_WARNING)
"""Timers whose end is bad news; the others run out all the time."""
TWO_COLUMNS_FROM = 110


class Inspector(TextPanel):
    """One node in words, or its console while a lesson asks what has happened."""

    page = Page("node", "8", "one node in full", secret="status")
    about = "More about the chosen node."

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._trees = Trees()
        self._told = EventIndex(lambda event: isinstance(event.body, TOLD))

    def content(self, moment: Moment, width: int) -> Drawing:
        nodeid = shown_node(moment.chosen, moment.view)
        node = moment.view.nodes.get(nodeid)
        if node is None:
            return Drawing([[(" No node is known yet.", DIM)]])
        if moment.secret:
            while not self._trees.sync(moment.timeline):
                pass
            return Drawing(console(moment, nodeid, self._trees))
        if not self._told.sync(moment.timeline):
            self.set_timer(0.02, self.redraw)
        head: Line = [(f" {glyphs.letter(node)} ", HEAD), (f"{node.info.name}, node id {nodeid}", PLAIN)]
        hint = "" if moment.chosen else "   (click a node or press n to choose another)"
        head += [(f", {plural(node.info.votes, 'vote')}", DIM), (hint, DIM)]
        latest = self._latest(moment, nodeid)
        column = width if width < TWO_COLUMNS_FROM else width // 2
        ring = _ring(node, moment, column)
        above = [*_groups(moment, latest), *_pmxcfs(node, moment), *_disk(node, moment.now_ns)]
        above += _syncs(moment.now_ns, latest)
        return Drawing([head, *([*ring, *above] if width < TWO_COLUMNS_FROM else beside(ring, above, width // 2))])

    def _latest(self, moment: Moment, nodeid: int) -> list[Event]:
        """What the page tells of this node, the oldest first."""
        rows = range(self._told.row_of(moment.position), -1, -1)
        events = (moment.timeline[self._told.event_id(row)] for row in rows[:LOOK_BACK_EVENTS])
        return [event for event in events if event.node == nodeid][::-1]


def _groups(moment: Moment, latest: list[Event]) -> list[Line]:
    """The members of each CPG group, by node and process."""
    groups: dict[str, str] = {}
    for event in latest:
        if isinstance(event.body, CpgConfchg):
            members = (f"{who(moment.view, member.nodeid)}/{member.pid}" for member in event.body.members)
            groups[event.body.group] = " ".join(members) or "nobody"
        elif isinstance(event.body, ev.ProcessKilled) and event.body.process in ("corosync", "pmxcfs"):
            groups.clear()
    lines = [_fact("", f"{group}: {members}") for group, members in sorted(groups.items())]
    return [[(f" {'CPG groups':<{LABEL}}", DIM), *lines[0][1:]], *lines[1:]] if lines else []


def _syncs(now_ns: int, latest: list[Event]) -> list[Line]:
    """Who waits for the disk, in the order of its queue, and how long the latest syncs took."""
    waiting: dict[str, Event] = {}
    took: list[int] = []
    for event in latest:
        match event.body:
            case ev.FsyncStarted(process=process):
                waiting[process] = event
            case ev.FsyncFinished(process=process, took_ns=took_ns):
                waiting.pop(process, None)
                took.append(took_ns)
            case ev.ProcessKilled(process=process):
                waiting.pop(process, None)
    queue = ", ".join(f"{process} for {span(now_ns - event.time_ns)}" for process, event in waiting.items())
    lines = [_fact("disk queue", queue or "none of its programs waits", PLAIN if queue else DIM)]
    if took:
        heights = (round(2 * math.log10(max(1, took_ns) / (MS / 10))) for took_ns in took[-FSYNCS:])
        bars = "".join(EIGHTHS[max(0, min(7, height))] for height in heights)
        lines.append(_fact("fsync history", bars))
    return lines


def _fact(label: str, text: str, role: str = PLAIN) -> Line:
    return [(f" {label:<{LABEL}}", DIM), (text, role)]


def _timers(node: NodeView, moment: Moment) -> list[Line]:
    """A bar with the time left for every timer that runs."""
    from totemviz.state.timers import timers_of  # noqa: PLC0415 - few look at a node before the first frame

    lines: list[Line] = []
    for timer in timers_of(node, moment.view, moment.timeline, moment.now_ns):
        left_ns = max(0, timer.deadline_ns - moment.now_ns)
        share = left_ns / timer.length_ns
        text = f" {span(left_ns)} of {span(timer.length_ns)}" if left_ns else " ran out"
        urgent = share < 0.25 and timer.name in URGENT
        lines.append([*_fact(timer.name, ""), *bar(share, BAR), (text, TROUBLE if urgent else PLAIN)])
    return lines


def _messages(node: NodeView, moment: Moment, width: int) -> list[Line]:
    """Which messages it has of the one order: in figures, and as in the table of nodes but further back."""
    nodeid = node.info.nodeid
    ring_id = next((ring for ring, nodeids in message_order.groups(moment.view).items() if nodeid in nodeids), None)
    shown = message_order.Order(moment.view, ring_id, width - LABEL - 1)
    if not (row := shown.row(nodeid)):
        return []
    aru = moment.view.messages.aru(nodeid, ring_id)
    told = f"all up to {number(aru)} (aru), the newest is {shown.top}"
    return [_fact("messages", told), [*_fact("", ""), *shown.ruler()], [*_fact("", ""), *row]]


def _ring(node: NodeView, moment: Moment, width: int) -> list[Line]:
    view, now_ns = moment.view, moment.now_ns
    word, role = glyphs.state_word(node)
    why = f": {GATHER_WORDS.get(node.state_text, node.state_text)}" if node.state_text else ""
    lines = [_fact("state", f"{word}{why}, for {span(max(0, now_ns - node.state_since_ns))}", role)]
    lines.append(_fact("ring", f"{node.ring_id} of {names(view, node.ring_members)}" if node.ring_members else "none"))
    if node.proc and node.state != "OPERATIONAL":
        lines.append(_fact("candidates", names(view, node.proc)))
    if node.failed and node.state != "OPERATIONAL":
        lines.append(_fact("given up on", names(view, node.failed), TROUBLE))
    if node.is_blocked:
        who_waits = " and ".join(node.blocked_processes) or "a thread"
        since = span(now_ns - node.blocked_since_ns)
        lines.append(_fact("blocked", f"{who_waits} for {since}: {node.blocked_why}", TROUBLE))
        lines.append(_fact("", f"{plural(node.waiting, 'input')} waiting", TROUBLE))
    lines += _timers(node, moment)
    lines.append(_fact("send queue", f"{number(node.queue)} waiting"))
    return lines + _messages(node, moment, width)


def _pmxcfs(node: NodeView, moment: Moment) -> list[Line]:
    if node.quorate is None:
        lines = [_fact("quorum", "?" if moment.recorded else "not told yet", DIM)]
    else:
        state = (" ✓", GOOD) if node.quorate else (" ✖ /etc/pve is read-only here", TROUBLE)
        members = [moment.view.nodes[nodeid] for nodeid in node.members if nodeid in moment.view.nodes]
        parts = [(glyphs.letter(member), member.info.votes) for member in members]
        parts += [("quorum device", node.device_votes)] if node.device_votes else []
        is_sum = len(parts) > 1 and sum(count for _, count in parts) == node.votes
        summed = f"{' + '.join(f'{name} {count}' for name, count in parts)} = " if is_sum else ""
        lines = [[*_fact("quorum", f"{summed}{votes(node)}"), state]]
    mode = node.dcdb_mode.lower().replace("_", " ") or (
        "runs" if node.pmxcfs_alive else "?" if moment.recorded else "down"
    )
    lines.append(_fact("pmxcfs", mode, TROUBLE if mode == "down" else PLAIN))
    text = f"version {number(node.version)}, durable up to {number(node.durable_version)} · 7: its tree"
    lines.append(_fact("/etc/pve", text, PLAIN if node.version == node.durable_version else TROUBLE))
    if node.lrm_state:
        lines.append(_high_availability(node, moment.now_ns))
    if node.clock_ahead_ns:
        lines.append(_fact("wall clock", clock_words(node.clock_ahead_ns), TROUBLE))
    return lines


def _high_availability(node: NodeView, now_ns: int) -> Line:
    """The HA manager: its state, and how long its watchdog still waits for it."""
    text = node.lrm_state.replace("_", " ")
    if node.watchdog_fed_ns < 0:
        return _fact("HA manager", text)
    text += f", fed its watchdog {span(now_ns - node.watchdog_fed_ns)} ago"
    if (threat := danger(node, now_ns)) is not None:
        text += f": this node is reset in {span(threat.left_ns)}"
    return _fact("HA manager", text, TROUBLE if threat is not None else PLAIN)


def _disk(node: NodeView, now_ns: int) -> list[Line]:
    """What it is, what is the matter with it, and how long it takes."""
    if not node.disk:
        return [_fact("disk", "?", DIM)]
    trouble = DISK_TROUBLE_WORDS.get(node.disk_trouble, node.disk_trouble)
    if node.stalled_until_ns > now_ns:
        trouble = f"stalled for another {span(node.stalled_until_ns - now_ns)}"
    if node.loaded_until_ns > now_ns:
        trouble = trouble or f"others on the host take it for another {span(node.loaded_until_ns - now_ns)}"
    lines = [_fact("disk", f"{node.disk}, {trouble}" if trouble else node.disk, TROUBLE if trouble else PLAIN)]
    if node.fsync_since_ns >= 0 and node.state != "DOWN":
        waits_ns = now_ns - node.fsync_since_ns
        lines.append(_fact("fsync", f"waits for {span(waits_ns)}", TROUBLE if waits_ns > SLOW_FSYNC_NS else PLAIN))
    elif node.last_fsync_ns >= 0:
        lines.append(_fact("fsync", f"the last of {node.fsyncs} took {span(node.last_fsync_ns)}"))
    return lines


def console(moment: Moment, nodeid: int, trees: Trees) -> list[Line]:
    """``pvecm status`` and ``ha-manager status`` as the node prints them at the cursor."""
    from totemviz.narration.status_commands import cluster_status, ha_status  # noqa: PLC0415 - only who solves a riddle asks it

    node = moment.view.nodes[nodeid]
    name = node.info.name
    if not (node.corosync_alive or node.pmxcfs_alive):
        return [[(f" {name} does not answer: it is off, or booting.", PLAIN)]]
    tree = trees.at(nodeid, moment.position)
    last = last_of_kind(moment.timeline, "quorum_changed", nodeid, moment.position)
    quorum = moment.timeline[last].body if last is not None else None
    began_ns = moment.view.run.began_ns if moment.view.run is not None else 0
    now_s = (began_ns + moment.now_ns + node.clock_ahead_ns) // SECOND
    assert isinstance(quorum, QuorumChanged | None)
    told = {
        "ha-manager status": "\n".join(ha_status(node, tree, now_s)),
        "pvecm status": cluster_status(node, quorum, tree, now_s),
    }
    lines: list[Line] = []
    for command, text in told.items():
        lines += [
            [(f" root@{name}:~# ", DIM), (command, HEAD)],
            *([(f" {line}", PLAIN)] for line in text.splitlines()),
            [],
        ]
    return lines
