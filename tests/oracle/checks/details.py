"""Checks of the Node page of the Details view. A field whose name has no entry in `FIELDS` is a mismatch."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from tests.oracle.actual import Actual
from tests.oracle.checks.labels import Shown, shows_lock_age
from tests.oracle.sample import Sample, sometimes
from totemviz.narration.formatting import format_duration, format_round_duration
from totemviz.totem.effects import TotemTimer
from totemviz.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.cluster.scene import Label
from totemviz.tui.views.details.node_page import LABEL_WIDTH, NodePage
from totemviz.units import SECOND


def parse_nodes(text: str) -> set[int]:
    ranges = re.findall(r"\b([A-P])(?:–([A-P]))?\b", text)
    return {code - 64 for first, last in ranges for code in range(ord(first), ord(last or first) + 1)}


def shows_state(node: Actual, text: str) -> bool:
    name = re.search(r"[a-z]+", text.lower())[0]
    return name == (
        "down" if node.ring is None else node.ring.state.name.lower() if node.ring.listening else "starting"
    )


def shows_membership(node: Actual, text: str) -> bool:
    if node.ring is None or not node.ring.listening or (node.ring.state is GATHER and not node.ring.members):
        return text == "none"
    return node.ring.state is OPERATIONAL and text.startswith(f"{node.ring.ring_id} ") and has_members(node, text)


def has_members(node: Actual, text: str) -> bool:
    return parse_nodes(text) == {*node.ring.members}


def shows_votes(node: Actual, text: str) -> bool:
    """Return whether the votes and the quorum are votequorum's. They are provisional during a membership change."""
    votes = node.host.daemon.votequorum if node.is_operational else None
    if votes is None or votes._syncing:
        return True
    total, needed = re.search(r"(\d+) votes?, (\w+) needed", text).groups()
    is_sum = " = " not in text or parse_nodes(text.partition(" = ")[0]) == {*node.ring.members}
    return is_sum and int(total) == votes.total_votes and needed in (str(votes.quorum), "half", "all")


def shows_quorum(node: Actual, text: str) -> bool:
    if "✓" in text or "✖" in text:
        if not shows_votes(node, text):
            return False
        return ("✓" in text) in node.quorum_verdicts and ("read-only" not in text or node.host.pmxcfs is not None)
    return text == ("none without corosync" if node.ring is None else "unknown")


def shows_pmxcfs(node: Actual, text: str) -> bool:
    if text == "synced within its partition" and False in node.quorum_verdicts:
        text = "synced"
    modes = {"not in its CPG group": "START", "leaving its CPG group": "LEAVE", "syncing": "START_SYNC", "down": ""}
    return node.is_blocked("pmxcfs") or node.pmxcfs_mode == modes.get(text, text.upper().replace(" ", "_"))


def shows_files(node: Actual, text: str) -> bool:
    versions = [int(number) for number in re.findall(r"\d+", text)]
    is_current = text.startswith("unavailable") if node.host.pmxcfs is None else node.has_version(versions[0])
    return is_current and ("durable" not in text or versions[-1] <= node.durable_version)


def shows_lrm(node: Actual, text: str) -> bool:
    lrm = node.get_ha_daemon("pve-ha-lrm")
    is_state = text.startswith("stopped" if lrm is None else lrm.state.replace("_", " "))
    is_counting = bool(node.watchdog_states & {"counting", "expired"})
    is_broken = "broken" in node.watchdog_states
    return is_state and ("counting" not in text or is_counting) and ("broken" not in text or is_broken)


def shows_groups(node: Actual, text: str) -> bool:
    """Return whether each listed CPG group has the processes that corosync knows. A sync changes them in steps."""
    if node.ring is None or node.host.pmxcfs is None:
        return False
    if not node.is_operational or node.host.daemon.votequorum._syncing or node.is_blocked("pmxcfs"):
        return True
    processes = node.host.daemon.cpg.processes
    return all(
        {*members.split()}
        == {f"{chr(64 + each.nodeid)}/{each.pid}" for each in processes if each.group.rstrip(b"\0") == group.encode()}
        for group, members in re.findall(r"(\w+): ((?:\w/\d+ ?)+)", text)
    )


def shows_messages(node: Actual, text: str) -> bool:
    if not node.is_operational or text.startswith("aru ?"):
        return True
    aru, highest = map(int, re.findall(r"\d+", text))
    members = [Actual(node.world, nodeid) for nodeid in node.ring.members]
    if all(member.is_operational and member.ring.ring_id == node.ring.ring_id for member in members):
        return (aru, highest) == (node.ring.aru, max(member.ring.high_seq_received for member in members))
    # A member that has left the ring can have sent a message that no other member has.
    return aru == node.ring.aru and highest >= node.ring.high_seq_received


def shows_clock(node: Actual, text: str) -> bool:
    step_ns = node.host.processes.clock.step_ns
    return text == f"is {format_round_duration(abs(step_ns))} {'ahead' if step_ns > 0 else 'behind'}"


def shows_disk(node: Actual, text: str) -> bool:
    name, _, fault = text.partition(", ")
    has_fault = node.is_disk_hung or node.is_disk_busy or bool(node.disk_faults)
    device = node.host.disk.device
    ends_ns = {
        "stalled": device.stalled_until_ns,
        "under heavy load": max(device.backup_until_ns, device.guests_until_ns),
    }
    state, _, left = fault.partition(" for another ")
    if left and left != format_duration(ends_ns[state] - node.world.now_ns):
        return False
    return name == node.host.disk.profile.name and bool(fault) == has_fault


def shows_timer(timer: TotemTimer) -> Callable[[Actual, str], bool]:
    def is_true(node: Actual, text: str) -> bool:
        deadline_ns = node.host.processes.timers.get_deadline_ns("corosync", timer)
        left_ns = (deadline_ns or 0) - node.world.now_ns
        left = f"{left_ns // SECOND} s" if 10 * SECOND <= left_ns < 1000 * SECOND else format_duration(left_ns)
        return deadline_ns is not None and (f" {left} left" if left_ns else " due") in text

    return is_true


COROSYNC_FIELDS: dict[str, Callable[[Actual, str], bool]] = {
    "state": shows_state,
    "membership": shows_membership,
    "old membership": lambda node, text: (
        node.ring.state is GATHER and text.startswith(f"{node.ring.old_ring_id} ") and has_members(node, text)
    ),
    "new membership": lambda node, text: (
        node.ring.state in (COMMIT, RECOVERY) and text.startswith(f"{node.ring.ring_id} ")
    ),
    "proc set": lambda node, text: parse_nodes(text) == {*node.ring.proc},
    "fail set": lambda node, text: parse_nodes(text) == {*node.ring.failed},
    "send queue": lambda node, text: text[0] in "0?" or node.has_queued_messages or not node.is_operational,
    "messages": shows_messages,
    "quorum": shows_quorum,
    "CPG groups": shows_groups,
    **{timer.value: shows_timer(timer) for timer in TotemTimer},
}
"""The fields that can't be checked while corosync is blocked, because it is then ahead of its events."""

FIELDS: dict[str, Callable[[Actual, str], bool]] = {
    **COROSYNC_FIELDS,
    "host": lambda node, _: not node.is_powered,
    "blocked": lambda node, text: all(map(node.is_blocked, text.partition(" for ")[0].split(" and "))),
    "pmxcfs": shows_pmxcfs,
    "/etc/pve": shows_files,
    "LRM": shows_lrm,
    "wall clock": shows_clock,
    "disk": shows_disk,
    "fsync": lambda node, text: "waiting" not in text or node.is_blocked("pmxcfs") or node.is_blocked("corosync"),
    "fsync history": lambda node, _: node.is_powered,
}
"""For the name of each field, a function that returns whether its text is true of a node."""


@sometimes(0.03)
def check_node_page(sample: Sample) -> Iterator[str]:
    return find_false_fields(sample, sample.rng.choice([*sample.actual]))


def find_false_fields(sample: Sample, nodeid: int = 1) -> Iterator[str]:
    node, page = sample.actual[nodeid], sample.notes.get(NodePage) or sample.notes.setdefault(NodePage, NodePage())
    while not page._fsyncs.sync(sample.session.timeline):
        pass
    lines = page.list_lines(RenderContext(sample.session, sample.now_ns, selected_node=nodeid), 120)
    rows = ["".join(text for text, _ in line) for line in lines[1:]]
    fields = [(row[: LABEL_WIDTH + 1].strip(), row[LABEL_WIDTH + 1 :]) for row in rows]
    if age := re.search(r"(\d+) s ago", dict(fields).get("LRM", "")):
        middle = Label("lock_renewed", value=int(age[1]) * SECOND + SECOND // 2)
        if not shows_lock_age(Shown(middle, [node], sample)):
            yield f"the Node page of node {nodeid} says that it renewed its HA lock {age[0]}"
    groups = " ".join(text for _, text in fields if text.startswith("pve_"))  # Each group has its own line.
    for name, line in fields:
        text = groups if name == "CPG groups" else line
        can_check = name and not (name in COROSYNC_FIELDS and node.is_blocked("corosync"))
        if can_check and not (name in FIELDS and FIELDS[name](node, text)):
            yield f"the Node page of node {nodeid} says “{name}: {text}”"
    for process in ("corosync", "pmxcfs"):
        is_shown = any(name == "blocked" and process in text.partition(" for ")[0] for name, text in fields)
        if node.measure_block_ns(process) > SECOND and not is_shown:
            yield f"the Node page of node {nodeid} omits that {process} is blocked"
