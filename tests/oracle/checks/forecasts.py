"""Checks that each forecast comes true, or else that the condition that it names really occurs."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator
from typing import NamedTuple

from tests.oracle.actual import TOLERANCE_NS
from tests.oracle.runs import REPAIRS
from tests.oracle.sample import Sample
from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.narration.statements.quorum import QuorumLossPredicted
from totemviz.pmxcfs.effects import ChangeApplied
from totemviz.sim.interventions import WriteFile
from totemviz.state.forecasts import Condition, Forecast, Outcome, list_forecasts
from totemviz.totem.effects import Log, MembershipInstalled
from totemviz.trace import events as ev
from totemviz.units import SECOND

Matcher = Callable[[ev.Event, Forecast], bool]


def on_node(*kinds: type, where: Callable[..., bool] = lambda _: True) -> Matcher:
    """Return a function that recognizes certain events of the forecast's node."""
    return lambda event, forecast: event.node == forecast.node and isinstance(event.body, kinds) and where(event.body)


def is_lock_renewal(event: ev.Event, forecast: Forecast) -> bool:
    body = event.body
    if isinstance(body, ev.WatchdogFed):  # The LRM hears of the renewal a moment after pmxcfs has applied it.
        return event.node == forecast.node
    is_own_change = isinstance(body, ChangeApplied) and event.node == body.nodeid == forecast.node
    return is_own_change and body.path.startswith("priv/lock/ha_") and body.result == 0 and body.entry is not None


def is_return_of_votes(event: ev.Event, _: Forecast) -> bool:
    if isinstance(event.body, ev.QnetdConnectionsChanged):
        return event.body.powered
    if isinstance(event.body, ev.LinkChanged):
        return not event.body.cut
    return isinstance(event.body, ev.ProcessStarted) and event.body.process == "corosync"


def is_further_membership_change(event: ev.Event, forecast: Forecast) -> bool:
    """Return whether a membership changes by more than the expected removal of the guest's node.

    A node that ends up alone counts only if a membership of two has split, because otherwise the others report it.
    """
    body = event.body
    return (
        isinstance(body, MembershipInstalled)
        and (len(body.members) > 1 or len(body.left) == 1)
        and (body.joined or body.left != (forecast.node,))
    )


_DISARMS_CRM = on_node(Log, where=lambda body: body.subsystem == "pve-ha-crm" and "watchdog closed" in body.text)

CONDITIONS: dict[Condition, Matcher] = {
    Condition.DISK_RESPONDS: on_node(ev.ProcessResumed, ev.DiskRepaired),
    Condition.DISK_CATCHES_UP: on_node(ev.ProcessResumed),
    Condition.NODE_IS_REPAIRED: on_node(ev.DiskRepaired),
    # A process that still waits for the disk after its pause reports that instead of resuming.
    Condition.PAUSE_ENDS: on_node(ev.ProcessResumed, ev.ProcessBlocked, where=lambda body: getattr(body, "disk", True)),
    Condition.SHUTDOWN_COMPLETES: on_node(ev.NodePoweredOff),
    Condition.QUORUM_RETURNS: on_node(QuorumChanged, where=lambda body: body.quorate),
    Condition.WATCHDOG_IS_DISARMED: on_node(ev.WatchdogDisarmed),
    Condition.COROSYNC_STARTS: on_node(ev.ProcessStarted, where=lambda body: body.process == "corosync"),
    Condition.SERVICES_START: on_node(ev.ProcessStarted, where=lambda body: body.process == "corosync"),
    Condition.PMXCFS_RESTARTS: on_node(ev.ProcessStarted, where=lambda body: body.process == "pmxcfs"),
    Condition.MEMBERSHIP_FORMS: on_node(MembershipInstalled, QuorumChanged),
    Condition.LOCK_IS_RENEWED: is_lock_renewal,
    Condition.CRM_UPDATES: lambda event, forecast: is_lock_renewal(event, forecast) or _DISARMS_CRM(event, forecast),
    Condition.UPDATE_IS_IN_TIME: on_node(ev.WatchdogFed),
    Condition.NETWORK_RECOVERS: lambda event, _: isinstance(event.body, ev.LinkChanged) and not event.body.cut,
    Condition.NODE_RETURNS: is_return_of_votes,
    Condition.MEMBERSHIP_CHANGES: is_further_membership_change,
}
"""For each condition, a function that recognizes the event with which the simulated daemons report it."""

_ENDS_QUORUM = on_node(
    QuorumChanged, DaemonExited, ev.NodeFenced, where=lambda body: not getattr(body, "quorate", False)
)


def is_outcome(event: ev.Event, forecast: Forecast) -> bool:
    body = event.body
    if forecast.outcome is Outcome.FENCED:
        error_ns = min(abs(event.time_ns - due_ns) for due_ns in (forecast.due_ns, forecast.latest_ns))
        return on_node(ev.NodeFenced)(event, forecast) and error_ns <= TOLERANCE_NS
    if event.time_ns > forecast.due_ns:
        return False
    if forecast.outcome is Outcome.QUORUM_LOST:
        return _ENDS_QUORUM(event, forecast)
    is_attempt = isinstance(body, Log) and body.text == f"starting service {forecast.guest}"
    return is_attempt or (isinstance(body, ev.GuestStarted) and body.guest == forecast.guest)


class Promise(NamedTuple):
    """The time at which a forecast was last shown, and the ID of the event at the cursor then."""

    time_ns: int
    event_id: int


def has_new_fault(sample: Sample, since_ns: int) -> bool:
    """Return whether the user has injected a fault, which no forecast can foresee. A repair must be a condition."""
    actions = [applied.intervention for applied in sample.world.applied]
    return any(action.at >= since_ns and not isinstance(action, (*REPAIRS, WriteFile)) for action in actions)


def list_pause_ends_ns(sample: Sample, nodeid: int) -> list[int]:
    pauses = (each for each in sample.list_events(ev.Intervened) if each.node == nodeid and each.body.action == "pause")
    return [pause.time_ns + pause.body.arguments["duration"] for pause in pauses]


def check_forecasts_come_true(sample: Sample) -> Iterator[str]:
    promises: dict[Forecast, Promise] = sample.notes.setdefault("promises", {})
    for forecast in [forecast for forecast in promises if forecast.latest_ns + TOLERANCE_NS < sample.now_ns]:
        promise, timeline = promises.pop(forecast), sample.world.timeline
        is_condition = CONDITIONS[forecast.unless] if forecast.unless else lambda *_: False
        # The processes of a frozen host resume in separate steps of one instant, so the whole instant counts.
        first = bisect_left(range(promise.event_id + 1), promise.time_ns, key=lambda index: timeline[index].time_ns)
        events = map(timeline.__getitem__, range(first, len(timeline)))
        if forecast.unless is Condition.PAUSE_ENDS:  # The end of a routine wait for the disk doesn't count.
            ends_ns = list_pause_ends_ns(sample, forecast.node)
            events = (each for each in events if each.time_ns in ends_ns or is_outcome(each, forecast))
        if forecast.is_repair_late:  # The scheduled end of the fault doesn't count.
            events = (each for each in events if each.time_ns < forecast.repair_ns or is_outcome(each, forecast))
        is_kept = any(is_outcome(event, forecast) or is_condition(event, forecast) for event in events)
        if forecast.is_repair_early:  # The headline implies that the node is spared.
            resets = (each for each in sample.list_events(ev.NodeFenced) if each.time_ns >= promise.time_ns)
            is_kept = not any(is_outcome(event, forecast) for event in resets)
        if not is_kept and not has_new_fault(sample, promise.time_ns):
            yield (
                f"{forecast.outcome} unless {forecast.unless} is false for {forecast.guest or forecast.node}: it was "
                f"shown at {promise.time_ns / SECOND:.1f} s for {forecast.due_ns / SECOND:.1f} s"
            )
    losses = [statement for statement in sample.statements if isinstance(statement, QuorumLossPredicted)]
    for forecast in (
        *list_forecasts(sample.state, sample.now_ns),
        *(reset for loss in losses for reset in loss.resets),
    ):
        promises[forecast] = Promise(sample.now_ns, sample.state.event_id)
        if forecast.due_ns < sample.now_ns - TOLERANCE_NS:
            yield f"an overdue forecast is still shown: {forecast}"


def check_resets_are_forecast(sample: Sample) -> Iterator[str]:
    forecasts = list_forecasts(sample.state, sample.now_ns)
    warned = {forecast.node for forecast in forecasts if forecast.outcome is Outcome.FENCED}
    for nodeid, actual in sample.actual.items():
        if actual.must_warn_of_reset and nodeid not in warned:
            yield f"no forecast warns that node {nodeid} is about to be fenced"
