"""The English phrases for the deadline and the condition of a forecast, which all views share."""

from __future__ import annotations

from collections.abc import Sequence

from totemviz.narration.formatting import format_nodes, format_seconds
from totemviz.state.cluster import ClusterState
from totemviz.state.forecasts import Condition, Forecast, Outcome
from totemviz.units import SECOND

_IN_TIME = "in time"

_CONDITIONS = {
    Condition.DISK_RESPONDS: ("the disk responds {when}", "the disks respond {when}"),
    Condition.DISK_CATCHES_UP: ("the disk catches up {when}", "the disks catch up {when}"),
    Condition.WATCHDOG_IS_DISARMED: (
        "its shutdown disarms the watchdog {when}",
        "their shutdowns disarm the watchdogs {when}",
    ),
    Condition.SHUTDOWN_COMPLETES: ("its shutdown ends first", "their shutdowns end first"),
    Condition.NODE_IS_REPAIRED: ("its disk and services are fixed {when}", "the disks and services are fixed {when}"),
    Condition.PAUSE_ENDS: ("the pause ends {when}", "the pauses end {when}"),
    Condition.QUORUM_RETURNS: ("{node} regains quorum {when}", "they regain quorum {when}"),
    Condition.COROSYNC_STARTS: ("corosync starts {when}",),
    Condition.SERVICES_START: ("its services start {when}", "their services start {when}"),
    Condition.PMXCFS_RESTARTS: ("pmxcfs is restarted {when}",),
    Condition.MEMBERSHIP_FORMS: ("the membership change ends {when}",),
    Condition.LOCK_IS_RENEWED: ("{node} renews its HA lock {when}", "they renew their HA locks {when}"),
    Condition.CRM_UPDATES: (
        "its CRM updates or disarms the watchdog {when}",
        "their CRMs update or disarm the watchdogs {when}",
    ),
    Condition.UPDATE_IS_IN_TIME: ("the next update comes in time", "the next updates come in time"),
    # knet needs seconds to notice that a link works again, so the end of the fault isn't enough.
    Condition.NETWORK_RECOVERS: ("it reconnects {when}", "they reconnect {when}"),
    Condition.NODE_RETURNS: ("the missing votes return",),
    Condition.MEMBERSHIP_CHANGES: ("the membership changes",),
}
"""The clause for one node and, if it differs, the clause for several nodes."""

_RESTARTS = Condition.COROSYNC_STARTS, Condition.SERVICES_START, Condition.PMXCFS_RESTARTS

_DAEMON_REPAIRS = Condition.NODE_IS_REPAIRED, Condition.PAUSE_ENDS, *_RESTARTS
"""The conditions after which a node needs several more seconds before HA can update the watchdog."""

_COMMON_CONDITIONS = {
    Outcome.FENCED: Condition.LOCK_IS_RENEWED,
    Outcome.QUORUM_LOST: Condition.NODE_RETURNS,
    Outcome.GUEST_STARTED: Condition.MEMBERSHIP_CHANGES,
}
"""For each outcome, the condition whose clause also covers its other conditions, except `_UNRELATED_TO_LOCKS`."""

_UNRELATED_TO_LOCKS = {Condition.PAUSE_ENDS, Condition.UPDATE_IS_IN_TIME, Condition.CRM_UPDATES}
"""The conditions for fencing that can occur even if the node's HA lock has been renewed in time."""


def format_condition(state: ClusterState, condition: Condition, nodeids: Sequence[int] = (), when: str = "") -> str:
    """Return a clause such as `unless C regains quorum in time`. `nodeids` has the nodes that it is about.

    `when` replaces the words `in time`, as in `within 30 s`.
    """
    clause = _CONDITIONS[condition][-1 if len(nodeids) > 1 else 0]
    return "unless " + clause.format(
        node=format_nodes(state, nodeids) if nodeids else "the node", when=when or _IN_TIME
    )


def format_recovery(state: ClusterState, nodeids: Sequence[int]) -> str:
    """Return the most general condition of a reset, such as `unless C recovers in time`."""
    return f"unless {'they recover' if nodeids[1:] else format_nodes(state, nodeids) + ' recovers'} {_IN_TIME}"


def format_unless(
    state: ClusterState, forecasts: Sequence[Forecast], now_ns: int | None = None, *, is_brief: bool = False
) -> str:
    """Return one `unless` clause for forecasts that have the same outcome, or "" if none of them can be prevented.

    With the current virtual time `now_ns`, the clause also says how much time is left before a watchdog expires. If
    `is_brief`, that clause doesn't name the daemons that must be repaired.
    """
    conditions = [*dict.fromkeys(forecast.unless for forecast in forecasts if forecast.unless is not None)]
    if not conditions:
        return ""
    condition = conditions[0] if len(conditions) == 1 else _COMMON_CONDITIONS[forecasts[0].outcome]
    nodeids = [forecast.node for forecast in forecasts]
    deadline = None if now_ns is None else _format_time_to_act(forecasts, now_ns)
    when = deadline or _IN_TIME
    # HA must resume by the deadline. "Recovers" would suggest that fixing the fault by then is enough.
    recovery = f"unless HA resumes {deadline}" if deadline else format_recovery(state, nodeids)
    # The end of the fault isn't in doubt if it is scheduled. What remains open is how long the recovery takes.
    is_scheduled = any(forecast.repair_ns >= 0 and not forecast.is_repair_late for forecast in forecasts)
    if len(forecasts) == 1 and forecasts[0].needs_network and not (is_brief or now_ns is None):
        rejoin = f"{format_nodes(state, nodeids)} reconnects {_IN_TIME}"  # The repair of the node isn't enough.
        return f"unless {rejoin}" if is_scheduled else format_condition(state, condition, nodeids, f"and {rejoin}")
    if len(forecasts) == 1 and forecasts[0].needs_network:
        return recovery
    if is_scheduled and not conditions[1:]:
        # "Recovers" could be taken for the restart itself, which isn't enough.
        return format_condition(state, Condition.LOCK_IS_RENEWED, nodeids, when) if condition in _RESTARTS else recovery
    if conditions[1:] and _UNRELATED_TO_LOCKS.intersection(conditions):
        return recovery
    if not deadline and all(forecast.is_repair_late for forecast in forecasts):
        when = "early"
    elif deadline and condition in (Condition.QUORUM_RETURNS, Condition.MEMBERSHIP_FORMS):
        condition = Condition.LOCK_IS_RENEWED  # The deadline is for the renewal, which the LRM tries only every 5 s.
    elif deadline and (condition in _DAEMON_REPAIRS or _needs_rejoin(condition, forecasts)):
        if is_brief:
            return recovery
        when = f"and HA resumes {when}"
    return format_condition(state, condition, nodeids, when)


def _needs_rejoin(condition: Condition, forecasts: Sequence[Forecast]) -> bool:
    """Return whether the condition is about a disk, and HA can resume only several seconds after it."""
    is_disk = condition in (Condition.DISK_RESPONDS, Condition.DISK_CATCHES_UP)
    return is_disk and any(forecast.needs_rejoin for forecast in forecasts)


def _format_time_to_act(forecasts: Sequence[Forecast], now_ns: int) -> str | None:
    """Return a phrase such as `within 30 s` if the condition must occur before the deadline, or else None."""
    if not all(each.lead_ns for each in forecasts) or all(each.might_be_too_late for each in forecasts):
        return None
    if max(forecast.latest_ns - forecast.safe_lead_ns for forecast in forecasts) - now_ns < SECOND:
        return "immediately"
    ranges = map(_allow_for_close_call, forecasts)
    deadlines = [each._replace(due_ns=each.due_ns - each.safe_lead_ns) for each in ranges]
    return f"within {format_time_left(deadlines, now_ns)}"


def _allow_for_close_call(forecast: Forecast) -> Forecast:
    """Extend a forecast's range if the fault ends in the last second before the watchdog expires.

    watchdog-mux counts whole seconds, so an update is certain to count for 60 s, but usually counts for 61 s.
    """
    if forecast.is_repair_late or forecast.repair_ns < forecast.latest_ns - forecast.safe_lead_ns:
        return forecast
    return forecast._replace(slack_ns=forecast.slack_ns + forecast.safe_lead_ns - forecast.lead_ns)


def format_time_left(forecasts: Sequence[Forecast], now_ns: int) -> str:
    """Return the time until the deadlines of one or more forecasts, such as `41 s`, `40 to 47 s`, or `about 11 s`."""
    left_ns = [max(0, due_ns - now_ns) for each in forecasts for due_ns in (each.due_ns, each.latest_ns)]
    # After a jump of the clock, the reset comes a second earlier if an HA daemon happens to wake watchdog-mux.
    is_estimate = any(each.is_inferred or each.unless is Condition.UPDATE_IS_IN_TIME for each in forecasts)
    about = "about " if is_estimate else ""
    if max(left_ns) < SECOND:
        return "about 1 s" if about else "less than 1 s"
    return about + format_seconds_range(min(left_ns), max(left_ns))


def format_seconds_range(shortest_ns: int, longest_ns: int, separator: str = " to ") -> str:
    """Return a range in whole seconds, such as `40 to 47 s`, or a single number if both ends are the same."""
    first_s, last_s = shortest_ns // SECOND, longest_ns // SECOND
    return f"{f'{first_s}{separator}' if first_s < last_s else ''}{format_seconds(longest_ns)}"
