"""Draws conclusions from combinations of log lines.

The catalog of log messages explains one line at a time, so some of its explanations are conditional, as in "If the
same numbers keep appearing". If the other lines show whether that condition holds, a report states the conclusion
instead.
"""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from itertools import chain, dropwhile, islice, pairwise, takewhile
from operator import attrgetter

from totemviz.events.logcatalog.matcher import PMXCFS
from totemviz.events.logcatalog.rows import LogEvent
from totemviz.formatting import format_duration, join_with_and
from totemviz.grouping import group_by, split_series
from totemviz.recording.logs.hosts import STARTUP_NS, Logs
from totemviz.recording.logs.log_line import LogLine, select_lines
from totemviz.recording.logs.memberships import parse_changes
from totemviz.recording.logs.stalls import MAX_ATTEMPT_NS, list_retransmissions
from totemviz.sentinels import NO_TIME
from totemviz.units import DAY, MS, SECOND

_MIN_STUCK_LISTS = 5
"""The number of consecutive retransmit lists that indicate a stuck message. Random loss can account for fewer."""
_MIN_CHANGING_LISTS = 3
"""The number of distinct retransmit lists needed to conclude that the retransmitted messages are arriving."""
_MAX_INCIDENT_NS = 3600 * SECOND
_START_EVENTS = (LogEvent.BOOTED, LogEvent.DAEMON_STARTED)
_MAX_TRACE_LINES = 50
_MAX_NAMED_TASKS = 6
_POOL_NAME = re.compile(
    r"(?:[Pp]ool '|pool='?|cannot [a-z ]+ '|PANIC: (?=\S+: blkptr))([A-Za-z](?:[\w.:-]*\w)?)(?=['/@ ]|: )"
)
"""Matches the name of a ZFS pool, unless a cut might have shortened it."""
_INSTALLER_POOL = "rpool"


def explain_line(line: LogLine, logs: Logs) -> str:
    """Return what a known line means, given the other lines in `logs`."""
    assert line.message is not None
    conclude = _CONCLUSIONS.get(line.event)
    conclusion = conclude(line, logs) if conclude else ""
    return conclusion or line.message.meaning


def _get_host_lines(line: LogLine, logs: Logs) -> list[LogLine]:
    return logs.untimed if line.time_ns == NO_TIME else logs.by_host[line.host]


def _iter_later_lines(line: LogLine, logs: Logs, within_ns: int) -> Iterator[LogLine]:
    """Iterate over the lines of the same host that follow `line` by at most `within_ns`."""
    lines = _get_host_lines(line, logs)
    first = bisect_left(lines, line.time_ns, key=attrgetter("time_ns"))
    end = bisect_right(lines, line.time_ns + within_ns, key=attrgetter("time_ns"))
    remaining = dropwhile(lambda other: other is not line, lines[first:end])
    return (other for other in remaining if other.host == line.host and other is not line)


# Storage


def _conclude_hung_task(line: LogLine, logs: Logs) -> str:
    """Return the line's meaning, what the task's call trace shows, and the names of the blocked tasks."""
    later = _iter_later_lines(line, logs, SECOND)
    trace = takewhile(lambda other: other.event is LogEvent.STACK_FRAME, later)
    frames = [frame for frame in trace if abs(frame.number - line.number) < _MAX_TRACE_LINES]
    # The outermost frame is the closest to what the task asked for.
    sentences = [known.message.meaning for known in (line, *frames[-1:]) if known.message]
    if "task" in line.values:
        sentences.append(_name_blocked_tasks(line, logs))
    return " ".join(sentences)


def _name_blocked_tasks(line: LogLine, logs: Logs) -> str:
    """Return sentences that name the tasks of the hang that `line` reports, and then those of other hangs."""
    reports = [other for other in logs.iter_lines() if "task" in other.values]
    tasks = dict.fromkeys(other.values["task"] for other in reports if _might_be_one_hang(line, other))
    subject = "tasks include" if len(tasks) > 1 else "task is"
    sentence = f"The blocked {subject} {join_with_and(islice(tasks, _MAX_NAMED_TASKS))}."
    other_tasks = dict.fromkeys(other.values["task"] for other in reports if other.values["task"] not in tasks)
    if not other_tasks:
        return sentence
    names = join_with_and(islice(other_tasks, _MAX_NAMED_TASKS))
    return f"{sentence} At another time or on another node, {names} also hung."


def _might_be_one_hang(line: LogLine, other: LogLine) -> bool:
    """Return whether two reports might have the same host and time. The output of `dmesg` can lack both."""
    has_other_host = bool(line.header.node and other.header.node) and line.host != other.host
    has_times = NO_TIME not in (line.time_ns, other.time_ns)
    return not has_other_host and not (has_times and abs(other.time_ns - line.time_ns) > _MAX_INCIDENT_NS)


def describe_pools(logs: Logs, focus_ns: int | None) -> str:
    """Return sentences that say whether the cluster depends on a ZFS pool that has a problem, or "" if none has.

    Unless `focus_ns` is None, only the problems within a day of that time count.
    """
    recent = (
        line
        for line in logs.iter_lines()
        if focus_ns is None or line.time_ns == NO_TIME or abs(line.time_ns - focus_ns) < DAY
    )
    problems = (line for line in recent if line.statuses and line.message and line.message.hint)
    pools = sorted({(line.host, pool) for line in problems for pool in _POOL_NAME.findall(line.text)})
    if not pools:
        return ""
    roots = {line.host: line.values.get("root_pool") for line in select_lines(logs.iter_lines(), LogEvent.ROOT_NAMED)}
    for host, pool in pools:
        if pool == roots.get(host, _INSTALLER_POOL):
            role = "is the system pool" if host in roots else "is probably the system pool, judging by its name"
            return (
                f"ZFS reported a problem with the pool {pool} on {host}, which {role}. If the system pool hangs, "
                "/etc/pve hangs on that node within minutes, and the node is then fenced if HA is active on it."
            )
    finding = f"ZFS reported a problem with the pool {' and the pool '.join(sorted({pool for _, pool in pools}))}"
    if all(host in roots for host, _ in pools):
        return f"{finding}, but the boot messages show that the system, and thus /etc/pve, is on other storage."
    return (
        f"{finding}. /etc/pve is probably on other storage, because the installer names the system pool "
        f"{_INSTALLER_POOL}. To be sure, run `findmnt -T /var/lib/pve-cluster`."
    )


# Retransmit lists


def _conclude_retransmissions(line: LogLine, logs: Logs) -> str:
    """Return text that says whether a message is stuck in the retransmit list, or "" if there are too few lists.

    A *series* is a list of consecutive log lines whose retransmit lists contain the same message.
    """
    nearby = [other for other in logs.iter_lines() if abs(other.time_ns - line.time_ns) <= _MAX_INCIDENT_NS]
    hosts = sorted({other.host for other in select_lines(nearby, LogEvent.RETRANSMIT)})
    nearby_by_host = group_by(nearby, lambda other: other.host)
    series_by_host = {host: list_retransmissions(nearby_by_host[host]) for host in hosts}
    all_series = list(chain(*series_by_host.values()))
    longest = max(all_series, key=_count_lists, default=[])
    if _count_lists(longest) >= _MIN_STUCK_LISTS:
        last_line = longest[-1]
        is_final_series = longest is series_by_host[last_line.host][-1] and not last_line.has_other_values
        has_log_ended = _get_host_lines(last_line, logs)[-1].time_ns - last_line.time_ns <= MAX_ATTEMPT_NS
        sentences = [_describe_stuck_message(longest, is_unresolved=is_final_series and has_log_ended)]
        if len(hosts) == 1:
            sentences.append(_name_suspect(hosts[0], logs))
        return " ".join(sentences)
    if all_series and all(map(_keeps_changing, series_by_host.values())):
        return (
            "A node has asked for these messages to be resent. The numbers keep changing, which suggests that packets "
            "are lost or delayed, and that the resent messages arrive."
        )
    return ""


def _count_lists(series: Sequence[LogLine]) -> int:
    """Count the lists in a series. The repeats that a line represents count only if they are identical."""
    return sum(1 if line.has_other_values else line.count for line in series)


def _parse_list(line: LogLine) -> set[str]:
    _, _, seqs = line.text.partition("List:")
    return set(seqs.split())


def _keeps_changing(all_series: Sequence[list[LogLine]]) -> bool:
    """Return whether a host has logged several retransmit lists, and no message appears to be stuck."""
    lines = [line for series in all_series for line in series]
    first_seqs = {line.values["seq"] for line in lines}
    if len(first_seqs) < _MIN_CHANGING_LISTS or any(line.has_other_values for line in lines):
        return False
    stuck_seqs = set.intersection(*map(_parse_list, lines[-_MIN_CHANGING_LISTS:]))
    is_last_repeated = lines[-1].count != 1
    return not stuck_seqs and not is_last_repeated


def _describe_stuck_message(series: Sequence[LogLine], *, is_unresolved: bool) -> str:
    finding = f"Message {series[0].values['seq']} is in at least {_count_lists(series):,} retransmit lists in a row"
    if not is_unresolved:
        return f"{finding}. During that time, the token got through, but a node didn't receive this message."
    lists = list(map(_parse_list, series))
    only_grows = lists[0] < lists[-1] and all(earlier <= later for earlier, later in pairwise(lists))
    growth = " The list only grows." if only_grows else ""
    return (
        f"{finding}, and is still missing when the lists end.{growth} The token got through, but a node wasn't "
        "receiving the listed messages, so it couldn't deliver any later message. Check the MTU and the firewall. "
        "With the udp transport, also check that the switch forwards multicast packets."
    )


def _name_suspect(host: str, logs: Logs) -> str:
    """Return a sentence that points to the predecessor of the only host that logs retransmit lists.

    A retransmit request is usually served by the next node in the ring.
    """
    listings = select_lines(logs.iter_lines(), LogEvent.MEMBERS_LISTED, LogEvent.MEMBERS_SYNCING)
    member_count = max((int(line.values["count"]) for line in listings), default=0)
    has_all_logs = 1 < member_count <= len(logs.by_host)
    if has_all_logs:
        return f"Only the log of {host} has these lines, so suspect the node before it in the ring (by node ID)."
    return "If only this node logs the line, suspect the node before it in the ring (by node ID)."


# Token timeouts


def describe_same_members(timeouts: Sequence[LogLine], logs: Logs) -> str:
    """Return a sentence that says how the ring formed again after the lines about token timeouts.

    Return "" unless each timeout is followed by a membership that no node joined or left.
    """
    waits_ns = []
    is_in_time = True
    for timeout in timeouts:
        formed = _find_unchanged_membership(timeout, logs)
        if formed is None:
            return ""
        wait_ns = formed.time_ns - timeout.time_ns
        waits_ns.append(wait_ns)
        # The consensus timeout starts over with each attempt, so a long wait can also end with the same members.
        consensus_ns = int(timeout.values.get("consensus_ms", 0)) * MS
        if wait_ns >= consensus_ns + SECOND:  # Timestamps might have only one-second resolution.
            is_in_time = False
    if not waits_ns:
        return ""
    reason = "Every member answered before the consensus timeout, so none" if is_in_time else "No node"
    return f"The ring formed again with the same members{_describe_waits(waits_ns)}. {reason} was removed."


def _find_unchanged_membership(timeout: LogLine, logs: Logs) -> LogLine | None:
    later = _iter_later_lines(timeout, logs, MAX_ATTEMPT_NS)
    lines = select_lines(later, LogEvent.NEW_MEMBERSHIP, *_START_EVENTS)
    if not lines or lines[0].event in _START_EVENTS:
        return None
    formed = lines[0]
    lists_changes = "Members" in formed.text  # Old versions of corosync don't say who joined or left.
    return formed if lists_changes and not any(parse_changes(formed)) else None


def _describe_waits(waits_ns: Sequence[int]) -> str:
    """Return a phrase such as ` after about 2 s`, or "" if the timestamps are too coarse to show a wait."""
    if not max(waits_ns):
        return ""
    bound = "about" if max(waits_ns) - min(waits_ns) < SECOND else "up to"
    return f" after {bound} {format_duration(max(waits_ns))}"


def _conclude_token_timeout(line: LogLine, logs: Logs) -> str:
    ending = describe_same_members([line], logs)
    return f"No token arrived within the token timeout. {ending}" if ending else ""


# Links and clients


def _conclude_link_failure(line: LogLine, logs: Logs) -> str:
    """Return text that says whether another link took over, or "" if the subsequent knet lines are missing."""
    peer = line.values["peer"]
    later = [other for other in _iter_later_lines(line, logs, SECOND) if other.values.get("peer") == peer]
    failure = "Pings on this link weren't answered in time. The cause might be either node or the network."
    if select_lines(later, LogEvent.NO_LINKS):
        return f"{failure} No link to that node was left."
    # knet also names a best link when all links are down.
    failed = {other.values["link"] for other in select_lines([line, *later], LogEvent.LINK_DOWN)}
    for best in select_lines(later, LogEvent.BEST_LINK):
        if best.values["link"] not in failed:
            return f"{failure} The traffic to that node continued on link {best.values['link']}."
    return ""


def find_lost_link(rejection: LogLine, logs: Logs) -> LogLine | None:
    """Return the first line that shows a link failing while corosync kept the old address of that link, or None."""
    for later in _iter_later_lines(rejection, logs, _MAX_INCIDENT_NS):
        if later.event in _START_EVENTS and later.program != PMXCFS:
            break
        is_same_link = later.event is LogEvent.LINK_DOWN and later.values["link"] == rejection.values["link"]
        if is_same_link or later.event is LogEvent.NO_LINKS:
            return later
    return None


def _conclude_kept_address(line: LogLine, logs: Logs) -> str:
    """Return text that connects a rejected address to the link that then failed, or "" if none did."""
    assert line.message is not None
    loss = find_lost_link(line, logs)
    if loss is None:
        return ""
    return f"{line.message.meaning} That probably explains why the link to node {loss.values['peer']} was then down."


def _conclude_connection_failures(line: LogLine, logs: Logs) -> str:
    """Return text that says how long pmxcfs failed to connect to corosync, or "" if a normal boot can take as long."""
    own_lines = logs.by_host.get(line.host, [])
    times_ns = [other.time_ns for other in select_lines(own_lines, LogEvent.COROSYNC_UNAVAILABLE)]
    all_series = split_series(times_ns, lambda series_ns, time_ns: time_ns - series_ns[-1] <= STARTUP_NS)
    longest_ns = max((series_ns[-1] - series_ns[0] for series_ns in all_series), default=0)
    if longest_ns <= STARTUP_NS:
        return ""
    return (
        f"pmxcfs can't use corosync. The message kept appearing for at least {format_duration(longest_ns)}, which is "
        "too long for a normal boot. Run `systemctl status corosync` to see whether corosync is running."
    )


_CONCLUSIONS: dict[LogEvent | None, Callable[[LogLine, Logs], str]] = {
    LogEvent.TASK_BLOCKED: _conclude_hung_task,
    LogEvent.DAEMON_BLOCKED: _conclude_hung_task,
    LogEvent.RETRANSMIT: _conclude_retransmissions,
    LogEvent.TOKEN_LOST: _conclude_token_timeout,
    LogEvent.ADDRESS_KEPT: _conclude_kept_address,
    LogEvent.LINK_DOWN: _conclude_link_failure,
    LogEvent.COROSYNC_UNAVAILABLE: _conclude_connection_failures,
}
