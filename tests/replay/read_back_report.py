"""Compares each sentence of a report's summary, and its advice, with the truth of an exported run.

The checks read the rendered words, so they also cover how findings are merged and dated. A sentence that matches no
pattern is reported, so a new kind of sentence needs a check.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import permutations, product
from math import inf

from tests.replay.exported_runs import (
    CUT,
    DEAD,
    DETECTION_S,
    GUEST_DOWN,
    LOCK_S,
    NO_QUORUM,
    NOT_WRITABLE,
    OFF,
    OUTSIDE_GROUP,
    PAUSED,
    SILENT,
    STOPPED,
    TOLERANCE_S,
    ExportedRun,
)
from totemviz.diagnosis.incident import Diagnosis
from totemviz.diagnosis.incident.report import build_incident_report, explain_single_message
from totemviz.diagnosis.incident.time_windows import REACTION_S
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs import NO_TIME
from totemviz.replay.logs.guest_outages import find_guest_outages
from totemviz.units import SECOND

_DAY_S = 86_400
_BOOTED_S = 15
"""The first start of the cluster doesn't count as something that has happened "by" a later time."""
_NODE_LIST = r"(?:pve|[Nn]odes? )\d+(?:(?:, | and )(?:pve|nodes? )?\d+(?: more)?)*"
_CLOCK = r"(?:about )?(\d\d):(\d\d):(\d\d)(?:\.\d)?"
_DURATION = r"(?:(\d+) min)? ?(?:([\d.]+) s)?"
_OPENING = re.compile(rf"(?:Separately, |In addition, )?((?:[Aa]t|After|Between|From|[Bb]y) [^,]*{_CLOCK}, )?(.*)")
_LOSES_PEERS = "loses peers, is removed"
_NO_LINK = f"{SILENT}, {STOPPED}, starts"
_DISTURBED = f"{NOT_WRITABLE}, {_LOSES_PEERS}, times out, token_timeout"

NODE_CLAIMS: dict[str, tuple[str, float, float]] = {
    "N dropped out of the cluster.*": ("is removed", 0, 2 * DETECTION_S),
    "HA froze guests, .* and N later left the cluster": (f"{STOPPED}, host shutting_down", DETECTION_S, 30),
    "corosync on N was (probably )?stopped cleanly.*": (f"{STOPPED}, leaves", DETECTION_S, 2 * DETECTION_S),
    "N began to shut down cleanly": ("shuts down", 0, 0),
    "N shut down cleanly.*": (OFF, 0, 30),
    "corosync (started on N|on N restarted.*)": ("starts", 0, 0),
    "N booted without a logged shutdown": ("node_booted", DETECTION_S, 0),
    "pmxcfs on N restarted.*": ("starts, pmxcfs running", 0, DETECTION_S),
    "corosync and pmxcfs on N restarted.*": ("starts", 0, DETECTION_S),
    "corosync on N exited.*": ("dies", 0, 0),
    "corosync on N was paused.*": (PAUSED, 0, 0),
    "corosync on N reported a pause": (_DISTURBED, DETECTION_S, 0),
    "pmxcfs on N finished synchronizing": ("pmxcfs running", 0, 0),
    "N joined the membership": ("joins", 0, 0),
    "N rejoined( and regained quorum)?": ("joins", 0, 0),
    "N (was|were) isolated from the other nodes": (CUT, DETECTION_S, 0),
    "several corosync links to N began to fail and recover independently, .*": (CUT, DETECTION_S, 0),
    "N lost their corosync link to each other, and the membership then split": ("has a failed link", 0, DETECTION_S),
    "N split off from the other nodes": (_LOSES_PEERS, 0, 2 * DETECTION_S),
    "corosync reported that N had left and rejoined": ("is removed", 0, 0),
    "N (each )?lost contact with the other nodes, and the membership then split": ("loses peers", 0, 2 * DETECTION_S),
    "N (all )?lost contact with (N|each other|the other nodes)": ("loses peers", 0, 2 * DETECTION_S),
    "N (briefly )?lost quorum": (f"quorum no_quorum, quorate: False, {DEAD}, {STOPPED}", 0, 0),
    "N left the membership, and the log doesn't show whether .*": ("is removed, leaves", 0, 2 * DETECTION_S),
    "N saw N leave and rejoin at the same moment": (f"{PAUSED}, {CUT}", DETECTION_S, 0),
    "pmxcfs on N lost its connection to corosync": (f"dies, {STOPPED}", 0, 0),
    "HA began to stop the guests on N for a reboot": ("host shutting_down", 0, 0),
    "N regained quorum while still isolated.*": ("never", 0, 0),  # No fault lowers the expected votes.
    "N had to wait for quorum.*": ("quorum no_quorum", 0, DETECTION_S),
    "N (was|were) (probably )?fenced by (its|their) watchdogs?.*": ("node_fenced", 0, 0),
    ".* on N was killed or crashed, which makes the watchdog reset the node": ("watchdog_expired", 0, 0),
    "the watchdog on N (warned that it )?was about to expire.*": ("watchdog_warned", 0, 0),
    "N stopped responding to HA.*|HA treated N .*": (
        f"{_DISTURBED}, watchdog counting_down, watchdog expired",
        LOCK_S,
        DETECTION_S,
    ),
    "the (pve-ha-crm|pve-ha-lrm|watchdog-mux) service on N couldn't open the watchdog": (
        "watchdog_expired",
        DETECTION_S,
        0,
    ),
    "the token timed out on N": ("times out, token_timeout", 0, 0),
    "no leave message arrived, so the token timed out on N": ("times out, token_timeout", 0, 0),
    "(pmxcfs on N couldn't write its database|N reported disk errors).*": ("disk disk_fails, disk disk_full", 0, 0),
    "pmxcfs wasn't running on N": ("pmxcfs killed, pmxcfs crashed, pmxcfs stopped", 0, 0),
    "pmxcfs on N left its CPG group while corosync kept running": (OUTSIDE_GROUP, 0, 0),
    "pmxcfs on N was stopped cleanly.*": ("pmxcfs stopped", 0, 0),
}
"""For each clause, the conditions of which one must hold for every node in its first list `N`, and how many seconds
before and after the stated time."""
CLUSTER_CLAIMS: dict[str, tuple[str, float, float]] = {
    "the (cluster split into partitions|two halves of the cluster lost contact with each other)": (CUT, DETECTION_S, 0),
    "the remaining nodes split into two groups": (CUT, DETECTION_S, 0),
    "some corosync links were failing, and the membership then split": (f"{CUT}, {SILENT}", DETECTION_S, 0),
    "a link or a node failed, and the membership then split": (f"{CUT}, {SILENT}", DETECTION_S, 0),
    "half of the members dropped out of the cluster": ("is removed", 0, DETECTION_S),
    "(N had no working corosync link to (N|another node.*)|(a link|link 0) to N .*|all corosync links between .*)": (
        _NO_LINK,
        30,
        0,
    ),
    "N couldn't form a stable membership": (_DISTURBED, DETECTION_S, DETECTION_S),
    "packet loss affected corosync traffic.*": (CUT, DETECTION_S, 0),
    "(several corosync links|the two ends of a corosync link) began to fail and recover independently, .*": (
        CUT,
        DETECTION_S,
        0,
    ),
    "the membership split": ("is removed", DETECTION_S, DETECTION_S),
    "link 0 on N went down repeatedly": (_NO_LINK, 30, 0),
    "`/etc/pve` wasn't writable on N": (_DISTURBED, 2 * DETECTION_S, 0),
    "pmxcfs on N couldn't send status updates to the other nodes": (_DISTURBED, 2 * DETECTION_S, 0),
    "N timed out while waiting for a lock in `/etc/pve`": (_DISTURBED, DETECTION_S, 0),
    "pmxcfs on N was waiting for the other nodes.*": (_DISTURBED, DETECTION_S, DETECTION_S),
    ".*(with the QDevice|(reach|reply from) the QNetd host|QDevice's vote( had been missing .*)?)": (
        "",
        0,
        0,
    ),
}
"""Like `NODE_CLAIMS`, but the conditions can hold for any node, because the clause doesn't say which has the fault."""
_ABOUT_THE_INPUT = re.compile(
    r"(These|This excerpt|The (input|logs?)|Its log|A single log line|No node failure is|That was the"
    r"|This might be only|This is normal if|If the node rebooted|totemviz).*"
    r"|.*the log doesn't show that.*"
    r"|.* (logged message retransmissions|token was late on .*)",
)
"""The sentences that describe the input, or that only repeat one of its lines."""
_LEADER, _RECIPIENTS = f"(?P<leader>{_NODE_LIST})", f"(?P<recipients>{_NODE_LIST})"
_SYNCS = {
    f"the leader(?:, {_LEADER},)? sent {_RECIPIENTS} the changes .* missed": "updates",
    f"{_RECIPIENTS} received the changes .* missed(?: from the leader, {_LEADER})?": "updates",
    f"{_LEADER} returned as the leader and (?:sent .* to|overwrote .* on) {_RECIPIENTS}": "overwrites",
}
"""For each clause about a synchronization of pmxcfs, what the leader must have done to each recipient."""
_RECOVERIES = {
    "If N still ha(?:s|ve) no quorum": (
        "within the primary|node has quorum",
        "non-primary|lost quorum|wait_for_quorum",
    ),
    "If corosync isn't running on N": ("starting up", "exiting|quorum_dispatch failed|Main process exited"),
}
"""For advice about a lasting problem, the patterns of the log lines that show its end and its start."""
_QUORUM_LINE = re.compile("(within the primary|node has quorum)|non-primary|node lost quorum")
_QUORUM_WORDS = {
    "quorate": "regained quorum|briefly lost quorum|had to wait for quorum until|in the membership again",
    "rejoined": "rejoined|temporarily",
    "no quorum": "lost quorum|wait for quorum",
    "gone": (
        "dropped out|fenced|restarted|booted without|stopped cleanly|shut down|left the|corosync on .* exited|isolated"
        "|split off"
    ),
}
"""What a clause makes the reader believe about its nodes. The first match counts."""


def find_false_sentences(run: ExportedRun, diagnosis: Diagnosis) -> Iterator[str]:
    """Yield a description of each sentence in the report for a diagnosis that the run contradicts."""
    report, period_s = build_incident_report(diagnosis), (-inf, inf)
    summary = "" if explain_single_message(diagnosis)[0] else report.headline  # The catalog has its own tests.
    dated: list[tuple[str, float]] = []
    for sentence in filter(None, re.split(r"(?<=\.) ", summary)):
        if repeats := re.fullmatch(r"During the countdown .*, pve(\d+) lost quorum (?:(\d+) times|twice)\.", sentence):
            yield from [] if _has_lost_quorum_in_countdown(run, *map(int, repeats.groups("2"))) else [sentence]
            continue
        if alias := re.fullmatch(r"Node (\d+) might be pve(\d+)\.", sentence):
            yield from [] if alias[1] == alias[2] else [sentence]
            continue
        match = _OPENING.fullmatch(sentence.removesuffix("."))
        assert match is not None
        if times_s := _parse_times_s(run, match[1] or ""):
            period_s = (_BOOTED_S if match[1].lower().startswith("by") else times_s[0], times_s[-1])
        clauses = re.split(r", and (?!(?:pve|node )\d+ later)(?=pve|node|corosync|vm:|HA re)", match[5])
        clauses = [_sharpen_downtime(diagnosis, clause) for clause in clauses]
        dated += [(clause, period_s[1]) for clause in clauses]
        early_s = 0 if times_s else REACTION_S  # Events that are this close share one time.
        if not _ABOUT_THE_INPUT.fullmatch(sentence.removesuffix(".")):
            verdicts = [_is_true(run, each, period_s[0] - early_s, period_s[1] + REACTION_S) for each in clauses]
            if not all(verdicts):
                yield f"summary{' without a check' * (None in verdicts)}: {sentence}"
    if summary:
        yield from _find_wrong_ideas_of_quorum(run, {host.name for host in diagnosis.history.hosts}, dated)
    for text in report.get_texts("guests"):
        if "after the node was back" in text and not _is_late_start_true(run, text):
            yield f"guest downtime: {text}"
    for advice in report.get_texts("advice"):
        for condition, recovery in _RECOVERIES.items():
            for stuck in re.finditer(condition.replace("N", f"({_NODE_LIST})"), advice):
                if any(_shows_recovery(run, node, *recovery) for node in _parse_nodes(stuck[1])):
                    yield f"advice after a recovery: {stuck[0]}"


def _has_lost_quorum_in_countdown(run: ExportedRun, node: int, count: int) -> bool:
    """Return whether a node lost quorum `count` times in the 71 seconds before one of its resets."""
    losses_s = [start_s for start_s, _ in run.periods.get((node, "quorum no_quorum"), ())]
    resets_s = (start_s for start_s, _ in run.periods.get((node, "node_fenced"), ()))
    return any(sum(0 <= reset_s - loss_s <= 71 for loss_s in losses_s) == count for reset_s in resets_s)


def _find_wrong_ideas_of_quorum(run: ExportedRun, hosts: set[str], clauses: list[tuple[str, float]]) -> Iterator[str]:
    """Yield the nodes about whose quorum a summary misleads, although each of its clauses might be true.

    `clauses` has each clause with its time. A summary needs to say only what the logs of the `hosts` show.
    """
    lines = [line for line in run.lines if line.node in hosts]
    for node in run.nodes:
        own = ((line, _QUORUM_LINE.search(line.log.text)) for line in lines if line.node == f"pve{node}")
        changes = [(line.time_ns / SECOND, bool(match[1])) for line, match in own if match]
        belief, stated_s = "", -inf
        for clause, at_s in clauses:
            word = next((word for word, pattern in _QUORUM_WORDS.items() if re.search(pattern, clause)), "")
            if "in the membership again" in clause:
                belief, (stated_s,) = word, _parse_times_s(run, clause)
            elif word and _is_about(node, clause) and (at_s >= stated_s or "quorum" in clause):
                belief, stated_s = word, at_s
            elif belief == "no quorum" and clause.endswith("regained quorum"):
                is_named = any(_is_about(node, other) for other, other_s in clauses if other_s == at_s)
                if not is_named and any(is_gain and 0 <= time_s - at_s < 1 for time_s, is_gain in changes):
                    yield f"summary omits pve{node}: {clause}"
        if changes and _is_wrong_at_end(run._replace(lines=lines), node, belief, stated_s, *changes[-1]):
            yield f"summary leaves a wrong idea of the quorum of pve{node} at the end: {belief or 'not mentioned'}"


def _is_about(node: int, clause: str) -> bool:
    listed = re.search(_NODE_LIST, clause)
    return listed is not None and node in _parse_nodes(listed[0])


def _is_wrong_at_end(run: ExportedRun, node: int, belief: str, stated_s: float, logged_s: float, is_gain: bool) -> bool:
    """Return whether the logs refute the last word about a node. Its own last line about quorum is at `logged_s`."""
    end_s = run.lines[-1].time_ns / SECOND
    if not run.holds(node, NO_QUORUM if is_gain else "quorate: True", logged_s + 1, end_s + 1):
        if is_gain:
            return belief == "no quorum"
        is_stopping = run.holds(node, f"{STOPPED}, dies", logged_s - DETECTION_S, logged_s + DETECTION_S)
        return not is_stopping and belief not in ("no quorum", "gone")
    # The node's own log doesn't show what happened next, but the other logs might.
    is_quorate = run.holds(node, "quorate: True", end_s, end_s)
    change = rf"new membership.* {'joined' if is_quorate else 'left'}:[ \d]* {node}\b"
    later = (line for line in run.lines if line.time_ns / SECOND > max(logged_s, stated_s + 1))
    is_logged = any(re.search(change, line.log.text) for line in later)
    return is_logged and belief == ("no quorum" if is_quorate else "quorate")


def _is_late_start_true(run: ExportedRun, text: str) -> bool:
    """Return whether the guests stopped in a shutdown of their node, and stayed down that long after it had booted.

    For several guests, the stated time is that of the first one to start.
    """
    match = re.search(rf"began when ({_NODE_LIST}) was shut down, and it continued for about {_DURATION}", text)
    if match is None:
        return False
    (node,), stated_s = _parse_nodes(match[1]), 60 * int(match[2] or 0) + float(match[3] or 0)
    for boot_s, _ in run.periods.get((node, "node_booted"), ()):
        waits_s = []
        for guest in re.findall(r"vm:\d+", text):
            stop_s = max((at_s for at_s, _ in run.periods.get((guest, "stops"), ()) if at_s < boot_s), default=inf)
            starts_s = (at_s for at_s, _ in run.periods.get((guest, "starts on a node"), ()) if at_s > stop_s)
            is_planned = run.holds(node, "host shutting_down", stop_s, stop_s)
            waits_s.append(min(starts_s, default=inf) - boot_s if is_planned else -inf)
        if waits_s and abs(min(waits_s) - stated_s) <= 2 * TOLERANCE_S:
            return True
    return False


def _sharpen_downtime(diagnosis: Diagnosis, clause: str) -> str:
    """Remove "about" from a downtime that ends at a logged start, so that it is checked with the narrow tolerance."""
    outages = (outage for outage in find_guest_outages(diagnosis.history) if outage.guest in clause)
    ends = (outage.evidence[-1] for outage in outages if outage.until_ns != NO_TIME)
    is_logged = all(line.template in catalog.GUEST_STARTED for line in ends)
    return clause.replace("down for about", "down for") if is_logged else clause


def _shows_recovery(run: ExportedRun, node: int, end: str, problem: str) -> bool:
    """Return whether the last line of a node's log that is about a problem or its end is about the end."""
    text = "".join(text for name, text in run.files.items() if f"pve{node}." in name)
    found = re.findall(f"({end})|{problem}", text)
    return bool(found and found[-1])


def _parse_times_s(run: ExportedRun, text: str) -> list[float]:
    clocks = re.findall(_CLOCK, text)
    return [
        (3600 * int(hour) + 60 * int(minute) + int(second) - run.epoch_s) % _DAY_S for hour, minute, second in clocks
    ]


def _parse_nodes(text: str) -> list[int]:
    return [int(node) for node in re.findall(r"\d+(?!\d| more)", text)]


def _is_true(run: ExportedRun, clause: str, since_s: float, until_s: float) -> bool | None:
    """Return whether a clause is true of a period, or None if no check covers it."""
    if recovery := re.fullmatch(
        r"(?:Both|Both known|All (\d+) known) nodes were in the membership again at .*", clause
    ):
        (time_s,) = _parse_times_s(run, clause)
        has_joined = any(run.holds(node, "joins", time_s - DETECTION_S, time_s + TOLERANCE_S) for node in run.nodes)
        return has_joined and int(recovery[1] or 2) <= len(run.nodes)
    if paused := re.fullmatch(r"(corosync on .* was paused.*), so (.*) temporarily (dropped out .*)", clause):
        return all(_is_true(run, part, since_s, until_s) for part in (paused[1], f"{paused[2]} {paused[3]}"))
    if guests := re.findall(r"vm:\d+", clause):
        return _is_true_of_guests(run, clause, guests)
    if clause.startswith("It came back up at"):
        (time_s,) = _parse_times_s(run, clause)
        pairs = permutations(run.nodes, 2)
        ends_s = (end_s for pair in pairs for _, end_s in run.periods.get((pair, "link is down: True"), ()))
        return any(abs(end_s - time_s) <= DETECTION_S for end_s in ends_s)
    if clause.startswith("It was running again at"):
        (time_s,) = _parse_times_s(run, clause)
        starts_s = (start_s for node in run.nodes for start_s, _ in run.periods.get((node, "pmxcfs running"), ()))
        return any(abs(start_s - time_s) <= DETECTION_S for start_s in starts_s)
    for check in (_is_true_of_sync, _is_true_of_outage, _is_true_of_group, _is_true_of_membership):
        if (is_true := check(run, clause, since_s - TOLERANCE_S, until_s + TOLERANCE_S)) is not None:
            return is_true
    if regained := re.fullmatch(rf"({_NODE_LIST}) (rejoined and )?regained quorum", clause):
        for node in _parse_nodes(regained[1]):
            if not any(
                since_s - TOLERANCE_S <= start_s <= until_s
                for start_s, _ in run.periods.get((node, "quorum quorate"), ())
            ):
                return False
        if not regained[2]:
            return True
    listed = re.search(_NODE_LIST, clause)
    shape = re.sub(_NODE_LIST, "N", clause)
    for claims, nodes, quantifier in (
        (NODE_CLAIMS, _parse_nodes(listed[0]) if listed else [], all),
        (CLUSTER_CLAIMS, run.nodes, any),
    ):
        for pattern, (conditions, before_s, after_s) in claims.items():
            if re.fullmatch(pattern, shape, re.IGNORECASE):
                period_s = since_s - before_s - TOLERANCE_S, until_s + after_s + TOLERANCE_S
                holds = quantifier(run.holds(node, conditions, *period_s) for node in nodes)
                return holds if conditions else bool(run.options.qdevice)
    return None


def _is_true_of_outage(run: ExportedRun, clause: str, since_s: float, until_s: float) -> bool | None:
    """Return whether links went down and came up at the stated times, or None if the clause is about something else."""
    outage = re.fullmatch(rf"({_NODE_LIST}) had no working corosync link to ({_NODE_LIST}) until {_CLOCK}", clause)
    if outage is None:
        return None
    (stated_s,) = _parse_times_s(run, clause)
    return all(
        any(
            since_s <= start_s <= until_s and abs(end_s - stated_s) <= TOLERANCE_S
            for start_s, end_s in run.periods.get((pair, "link is down: True"), ())
        )
        for pair in product(_parse_nodes(outage[1]), _parse_nodes(outage[2]))
    )


def _is_true_of_group(run: ExportedRun, clause: str, since_s: float, until_s: float) -> bool | None:
    """Return whether nodes left or rejoined the pmxcfs group, or None if the clause is about something else."""
    if back := re.fullmatch(r"(pmxcfs on \D+(\d+) left .*), and it rejoined the group at (.*)", clause):
        (time_s,) = _parse_times_s(run, back[3])
        periods = run.periods.get((int(back[2]), "pmxcfs is outside its group: True"), ())
        has_returned = any(abs(end_s - time_s) <= TOLERANCE_S for _, end_s in periods)
        return has_returned and _is_true(run, back[1], since_s + TOLERANCE_S, until_s - TOLERANCE_S)
    if absent := re.fullmatch(rf"pmxcfs on \w+ stopped listing ({_NODE_LIST}) among its members", clause):
        conditions = f"{_LOSES_PEERS}, leaves, {OUTSIDE_GROUP}"
        return all(run.holds(node, conditions, since_s, until_s) for node in _parse_nodes(absent[1]))
    if re.match(r"\w+ listed \w+ again at", clause):
        (time_s,) = _parse_times_s(run, clause)
        conditions = f"joins, {OUTSIDE_GROUP}"  # If only pmxcfs was missing, that state has just ended.
        return any(run.holds(node, conditions, time_s - DETECTION_S, time_s + TOLERANCE_S) for node in run.nodes)
    return None


def _is_true_of_membership(run: ExportedRun, clause: str, since_s: float, until_s: float) -> bool | None:
    """Return whether a membership had or lacked the stated nodes, or None if the clause is about something else."""
    if formed := re.fullmatch(r"(?:Both|Both known|All (\d+) known) nodes formed a new membership at .*", clause):
        (time_s,) = _parse_times_s(run, clause)
        return sum(run.holds(node, "installs", time_s - 1, time_s + 2) for node in run.nodes) >= int(formed[1] or 2)
    if clause.lower() == "all known nodes formed a new membership":
        return all(run.holds(node, "installs", since_s, until_s) for node in run.nodes)
    if lone := re.fullmatch(rf"The last membership on ({_NODE_LIST}) includes no peers", clause):
        lists = (line for line in run.lines if line.process == "corosync" and "members" in line.log.text.lower())
        formed_s = {line.node: line.time_ns / SECOND for line in lists}
        lasts_s = {node: formed_s[f"pve{node}"] for node in _parse_nodes(lone[1])}
        return all(run.holds(node, f"members: {node}", at_s - 1, at_s + 1) for node, at_s in lasts_s.items())
    absent = re.fullmatch(rf"The last membership in these logs doesn't include ({_NODE_LIST})", clause)
    if absent is None:
        return None
    # The sentence doesn't say whose logs it covers, so any node's last membership can be the one.
    last_s = {line.node: line.time_ns / SECOND for line in run.lines if "Members[" in line.log.text}
    return any(
        all(
            run.holds(node, "is absent", time_s - TOLERANCE_S, time_s + TOLERANCE_S) for node in _parse_nodes(absent[1])
        )
        for time_s in last_s.values()
    )


def _is_true_of_sync(run: ExportedRun, clause: str, since_s: float, until_s: float) -> bool | None:
    """Return whether the leader sent its files to each named node, or None if the clause is about something else."""
    for pattern, verb in _SYNCS.items():
        if match := re.fullmatch(pattern, clause, re.IGNORECASE):
            leaders = _parse_nodes(match["leader"] or "") or run.nodes
            return all(
                any(run.holds(leader, f"{verb} {node}", since_s, until_s) for leader in leaders)
                for node in _parse_nodes(match["recipients"])
            )
    return None


def _is_true_of_guests(run: ExportedRun, clause: str, guests: list[str]) -> bool | None:
    """Return whether the targets and the downtimes in a clause are those of its guests."""
    if lost := re.search(rf"went down with ({_NODE_LIST})", clause):
        has_failed = all(run.holds(node, DEAD, 0, inf) for node in _parse_nodes(lost[1]))
        return has_failed and all(run.holds(guest, GUEST_DOWN, 0, inf) for guest in guests)
    if unfenced := re.search(rf"although ({_NODE_LIST}) hadn't been fenced yet", clause):
        starts_s = [start_s for guest in guests for start_s, _ in run.periods.get((guest, "HA state: recovery"), ())]
        conditions = f"{PAUSED}, watchdog counting_down, watchdog expired"
        return any(run.holds(node, conditions, at_s, at_s) for node in _parse_nodes(unfenced[1]) for at_s in starts_s)
    stated = re.search(rf"(?:down for|running again after) ((?:up to |about )*){_DURATION}(?: to {_DURATION})?", clause)
    if stated is None and not re.search("HA (reassigned|restarted)|started again on", clause):
        return None
    target = re.search(rf"(?: on|reassigned .*? to) ({_NODE_LIST})", clause)
    starts = ", ".join(f"starts on {node}" for node in _parse_nodes(target[1])) if target else "starts on a node"
    if "reassigned" in clause:  # The target can fail before it starts the guest.
        return all(run.holds(guest, GUEST_DOWN, 0, inf) for guest in guests)
    has_started = all(run.holds(guest, starts, 0, inf) for guest in guests)
    if not has_started or stated is None:
        return has_started
    bounds_s = [60 * int(stated[index] or 0) + float(stated[index + 1] or 0) for index in (2, 4)]
    slack_s = DETECTION_S if "about" in stated[1] else 2 * TOLERANCE_S
    shortest_s, longest_s = 0 if "up to" in stated[1] else bounds_s[0] - slack_s, max(bounds_s) + slack_s
    return all(any(shortest_s <= each_s <= longest_s for each_s in _list_downtimes_s(run, guest)) for guest in guests)


def _list_downtimes_s(run: ExportedRun, guest: str) -> list[float]:
    stops = (period for name in ("stops", "guest frozen_with_node") for period in run.periods.get((guest, name), ()))
    starts_s = [start_s for start_s, _ in run.periods.get((guest, "starts on a node"), ())]
    return [min((start_s for start_s in starts_s if start_s >= stop_s), default=inf) - stop_s for stop_s, _ in stops]
