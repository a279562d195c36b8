"""Explanations of why an event happened, as a timed chain of causes in plain sentences.

Routine steps (mostly token hops) are collapsed. The remaining steps are interventions, disks, processes, timers, packet
losses, and membership changes. A chain starts with the intervention that led to the event, if there is one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping

import msgspec

from totemviz.analysis.causal_graph import MAX_CHAIN_STEPS, CausalGraph
from totemviz.analysis.causal_rules.membership import EXIT_EVENTS
from totemviz.analysis.causal_rules.network import is_random_loss
from totemviz.analysis.causal_rules.watchdog import HA_DELAY_NS
from totemviz.analysis.causal_rules.writes import is_prompt_write
from totemviz.analysis.counterfactuals import ActionEffect, Outage, Problem, Topic, find_ruled_out_actions
from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import ROUTINE_ACTIONS
from totemviz.analysis.history.recoveries import REPAIR_ACTIONS
from totemviz.corosync.effects import DaemonExited, QuorumChanged, SyncCompleted
from totemviz.debugger.cursor import Cursor
from totemviz.narration.event_text import describe_event, is_milestone
from totemviz.narration.formatting import (
    format_collapsed_steps,
    format_duration,
    format_guest,
    format_node,
    format_nodes,
    format_seconds,
)
from totemviz.narration.statements.guests import GuestsWaiting, report_guests_down
from totemviz.pmxcfs.corosync_conf import HOST_PATH
from totemviz.pmxcfs.effects import ChangeCommitted, LockExpired
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.state.cluster import ClusterState
from totemviz.state.guest_recovery import was_clock_set_during_timeout
from totemviz.state.watchdog import FenceCause, explain_late_update, read_watchdog
from totemviz.totem import effects as totem
from totemviz.totem.effects import RETRANSMIT_TIMEOUT
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline
from totemviz.units import MS, SECOND

UNCOLLAPSED_FINAL_STEPS = 3
"""Number of steps at the end of a chain that are always shown."""
MIN_REPORTED_DELAY_NS = 100 * MS
"""Shortest delay between two steps that the text mentions."""
SLOW_LINK_UP_NS = 5 * SECOND
"""If knet needs longer than this to bring up a working link, the text says why."""
MAX_LISTED_ACTIONS = 3
"""The maximum number of other actions that are listed between two steps. With more, only their count is shown."""

_OTHER_OBSTACLES: dict[FenceCause | None, str] = {
    FenceCause.DISCONNECTED: "its pmxcfs hasn't rejoined the CPG group",
    FenceCause.FENCE_REQUESTED: "the HA master has already decided to fence it",
    FenceCause.NO_MEMBERSHIP: "is still forming a membership",
    FenceCause.SYNCING: "its pmxcfs is still synchronizing",
}
"""What can keep a node with quorum from regaining its HA lock."""

_REBOOT_STAGES = {
    "watchdog_expired": "the watchdog expires on {nodes}",
    "fenced": "the watchdog resets {nodes}",
    "booted": "{nodes} boot{s}",
    "rejoined": "{nodes} rejoin{s} the cluster",
}
"""The wording for each kind of reboot card. The text mentions these cards even if they aren't in the causal chain."""


class ChainStep(msgspec.Struct, frozen=True):
    """One step of a `CausalChain`.

    Attributes:
        event: The event of this step.
        relation: A phrase that says how the event led to the next one, such as `because` or `it was lost`. It is "" for
            the last step.
        collapsed: The number of routine events, such as token hops, that were omitted before this step.
        is_repeated: Whether the same failure has already happened since the start of the chain.
        lost_copies: If the event is a lost token that led to a timeout, the losses of all copies of that token.
    """

    event: ev.Event
    relation: str
    collapsed: int
    is_repeated: bool = False
    lost_copies: tuple[ev.Event, ...] = ()


class CausalChain(msgspec.Struct, frozen=True):
    """The causes of an event, from the root cause to the event itself.

    Attributes:
        steps: The steps in time order. The last step is the event that is being explained.
        root_kind: The kind of root cause: `done` (an intervention), `chance` (packet loss that no intervention
            caused), `start` (the start of the cluster), `routine` (the cluster's normal work), `unknown` (the recording
            doesn't show it), or `far` (the step limit was reached).
        other_actions: The faults, repairs, and commands between the first and the last step that aren't steps
            themselves, and the results of `CausalGraph.list_resets`. The event might depend on them too.
            This is empty if the event is a write that succeeded without a delay.
        preconditions: The other causes without which the steps would mislead, in time order. See
            `CausalGraph.list_preconditions`. They can precede the first step.
    """

    steps: tuple[ChainStep, ...]
    root_kind: str
    other_actions: tuple[ev.Event, ...]
    preconditions: tuple[ev.Event, ...] = ()

    @property
    def first(self) -> ev.Event:
        return self.steps[0].event

    @property
    def last(self) -> ev.Event:
        return self.steps[-1].event


def build_causal_chain(graph: CausalGraph, event_id: int, max_steps: int = MAX_CHAIN_STEPS) -> CausalChain:
    """Return the chain of causes that led to an event, following at most `max_steps` events backward.

    Routine events, such as token hops, are only counted and don't become steps.

    Raises:
        IndexError: The timeline has no event with this ID.
    """
    chain = graph.trace_back(event_id, max_steps)
    if not chain:
        raise IndexError(event_id)
    for index, (event, _) in enumerate(chain):
        if index and _is_unreturned_token(event, chain[index - 1][0]):
            chain = chain[: index + 1]
            break
    steps: list[ChainStep] = []
    collapsed = 0
    forward = chain[::-1]
    for index, (event, relation) in enumerate(forward):
        if 0 < index < len(forward) - 1 and _is_restated_by(event, forward[index + 1][0]):
            continue
        is_at_end = index == 0 or index >= len(chain) - UNCOLLAPSED_FINAL_STEPS
        if is_at_end or is_milestone(event) or (relation not in ("", "because", "sent")):
            effect = forward[min(index + 1, len(forward) - 1)][0]
            is_timeout = getattr(effect.body, "timer", "") == totem.TotemTimer.TOKEN_LOSS.value
            copies = tuple(graph.list_lost_copies(event, effect)) if is_timeout else ()
            steps.append(ChainStep(event, relation, collapsed, graph.is_repeated_failure(event, forward[0][0]), copies))
            collapsed = 0
        else:
            collapsed += 1
    root = steps[0].event
    root_kind = "far" if len(chain) == max_steps and root.cause >= 0 else _classify_root_cause(root)
    between = () if is_prompt_write(steps[-1].event) else graph.list_interventions(root, steps[-1].event)
    actions = (one for one in between if getattr(one.body, "action", "") not in ROUTINE_ACTIONS)
    resets = graph.list_resets([step.event for step in steps])
    others = [*actions, *(reset for reset in resets if all(step.event.id != reset.id for step in steps))]
    preconditions = _find_preconditions(graph, steps, resets)
    return CausalChain(tuple(steps), root_kind, _sort_events(others), _sort_events(preconditions))


def _find_preconditions(graph: CausalGraph, steps: list[ChainStep], resets: list[ev.Event]) -> Iterator[ev.Event]:
    """Yield the preconditions of the steps, and any fault before the chain that led to a reset of its last node."""
    for step in steps:
        yield from graph.list_preconditions(step.event)
    roots = (graph.trace_back(reset.id)[-1][0] for reset in resets if reset.node == steps[-1].event.node)
    yield from (root for root in roots if isinstance(root.body, ev.Intervened) and root.id < steps[0].event.id)


def _sort_events(events: Iterable[ev.Event]) -> tuple[ev.Event, ...]:
    """Return events in time order, without repetitions."""
    return tuple(event for _, event in sorted({event.id: event for event in events}.items()))


def _is_restated_by(event: ev.Event, following: ev.Event) -> bool:
    """Return whether `event` is a timer whose expiry the `following` state change already describes."""
    return (
        isinstance(event.body, ev.TimerExpired)
        and isinstance(following.body, totem.StateEntered)
        and (event.node, event.time_ns) == (following.node, following.time_ns)
    )


def _is_unreturned_token(event: ev.Event, effect: ev.Event) -> bool:
    """Return whether `event` passed a recorded token that never came back.

    The chain stops at such an event, because the earlier hops of the token explain nothing.
    """
    waits = (
        isinstance(effect.body, totem.StateEntered | ev.NodeSilent)
        or getattr(effect.body, "reason", "") == RETRANSMIT_TIMEOUT
    )
    return waits and event.inferred and isinstance(event.body, totem.TokenPassed)


def _classify_root_cause(event: ev.Event) -> str:
    if isinstance(event.body, ev.Intervened):
        return "done"
    if is_random_loss(event):
        return "chance"
    if isinstance(event.body, ev.RunStarted) or (isinstance(event.body, ev.ProcessStarted) and not event.time_ns):
        return "start"
    return "routine" if event.cause >= 0 and not event.inferred else "unknown"


ROOT_CAUSE_NOTES = {
    "done": "",
    "chance": "the packet was lost at random, because the link has packet loss",
    "start": "the chain begins with the start of the cluster",
    "routine": "this is the cluster's routine work",
    "far": "the chain continues further back",
    "unknown": "no earlier cause is known",
}
"""The note that follows the first step, by `CausalChain.root_kind`."""


def narrate_chain(
    chain: CausalChain,
    cursor: Cursor,
    cause_ids: Collection[int] = (),
    effects: Mapping[int, ActionEffect] | None = None,
    asides: Mapping[int, str] = {},
    undated_ids: Collection[int] = (),
) -> Iterator[tuple[ev.Event | None, str]]:
    """Yield (event, text) for each line of a causal chain, starting with the root cause.

    The event is None for a note about the root cause or other actions, and for a line that counts omitted routine
    events. Each event is described with the state of the cluster at its own time. `cursor` is any cursor on the chain's
    timeline, and doesn't move. `cause_ids` contains the IDs of the events that the cards show as causes.
    The remaining actions are only mentioned. `effects` has the results of reruns by the ID of the omitted action. An
    action that matters gets a line with its effect. `asides` is the result of `describe_omitted_cards`. No delay is
    stated next to the events in `undated_ids`.
    """
    past = cursor.fork(cursor.timeline, chain.first.id)
    effects = effects or {}
    remarks = {event_id: effect.text for event_id, effect in effects.items() if effect.matters}
    roles = {
        event_id: effects[event_id].text for event_id in (*remarks, *find_ruled_out_actions(effects, chain.first.id))
    }
    needed = [cursor.timeline[event_id] for event_id in remarks]
    known = (cursor.timeline[one] for one in cause_ids if isinstance(cursor.timeline[one].body, ev.Intervened))
    earlier = *chain.preconditions, *needed, *known
    yield from _narrate_causes_outside_chain(earlier, range(chain.first.id), roles, past.state)
    root_note = _describe_start_of_chain(chain, cause_ids)
    cause_ids = _collect_other_causes(chain, cause_ids)
    others = _sort_events((*chain.other_actions, *chain.preconditions, *needed))
    for index, step in enumerate(chain.steps):
        gap = range(past.position + 1, step.event.id)
        actions = [action for action in others if action.id in gap]
        past.move_to(step.event.id)
        state, before = past.state, chain.steps[max(0, index - 1)].event
        causes = {action.id: action for action in actions if action.id in cause_ids or action.id in remarks}
        mentions = {**asides, **_mention_actions([action for action in actions if action.id not in causes], state)}
        for event_id in sorted(one for one in {*causes, *mentions} if one in gap):
            if (action := causes.get(event_id)) is None:
                yield None, f"(meanwhile, {mentions[event_id]})"
            # A simultaneous action is shown as an aside, because it would otherwise seem to cause the next step.
            elif event_id in cause_ids and not (event_id in remarks and action.time_ns == before.time_ns):
                yield action, _describe_other_cause(action, cursor, state, roles.get(event_id, ""))
            else:  # The outcome depends on this action, but the next step might not.
                yield action, f"(meanwhile, {describe_event(action, state)}; {remarks[event_id]})"
        yield from ((None, f"({note})") for note in _describe_survival(step.event, chain.preconditions, state))
        if step.collapsed:
            label = format_collapsed_steps(step.collapsed)
            yield None, f"⋮ {label}"
        text = describe_event(step.event, state, cursor.timeline) + _describe_repetitions(step)
        # After another line with a time, it would be unclear from which line the delay is counted.
        is_unclear = causes or {before.id, step.event.id}.intersection(undated_ids)
        later = "" if is_unclear else _describe_delay(before, step.event, state)
        connector = _describe_implicit_cause(before, step.event, state) if index else ""
        yield step.event, (f"→ {later}{connector}{text}" if index else text + _describe_root(step.event, effects))
        if index == 0 and root_note:
            yield None, f"({root_note})"
    yield from ((None, f"({note})") for note in _describe_result(chain.last, past))
    # Later actions can affect how long a guest is down.
    yield from _narrate_causes_outside_chain(
        needed, range(chain.last.id + 1, len(cursor.timeline)), remarks, past.state
    )


def _describe_start_of_chain(chain: CausalChain, cause_ids: Collection[int]) -> str:
    """Say why a chain has no earlier step, or return "" if that would contradict an earlier cause on the screen."""
    has_earlier_cause = any(0 <= event_id < chain.first.id for event_id in cause_ids)
    return "" if has_earlier_cause and chain.root_kind == "unknown" else ROOT_CAUSE_NOTES[chain.root_kind]


def _mention_actions(actions: list[ev.Event], state: ClusterState) -> dict[int, str]:
    """Map event IDs to descriptions of the actions between two steps. If there are too many, give only a count."""
    if len(actions) > MAX_LISTED_ACTIONS:
        return {actions[0].id: f"there were {len(actions)} other actions"}
    return {action.id: describe_event(action, state) for action in actions}


def _collect_other_causes(chain: CausalChain, cause_ids: Collection[int]) -> set[int]:
    """Return the IDs of the events that the rules have identified as causes, in addition to the chain's steps."""
    known = (one for one in chain.other_actions if one.id in cause_ids or isinstance(one.body, ev.NodeFenced))
    return {one.id for one in (*known, *chain.preconditions)}


def describe_omitted_cards(chain: CausalChain, history: History, state: ClusterState) -> dict[int, str]:
    """Map event IDs to descriptions of the simulated reboot stages that have a card but aren't in the chain."""
    events = *(step.event for step in chain.steps), *chain.other_actions, *chain.preconditions
    narrated = {history.data.chain.by_event.get(event.id) for event in events}
    return {
        card.event_id: text.format(nodes=format_nodes(state, sorted(card.nodes)), s="" if card.nodes[1:] else "s")
        for card in history.explain(chain.last.id, "")
        if state.is_simulated and card not in narrated and not (card.custom_type or card.detail)
        if (text := _REBOOT_STAGES.get(card.kind))
    }


def describe_wait(topic: Topic | None, state: ClusterState) -> list[str]:
    """In a simulation, return a note about why a guest is still down or why HA is waiting after a token timeout."""
    if isinstance(topic, Problem) and topic.step.kind == "token_timeout" and state.is_simulated:
        causes = {nodeid: read_watchdog(node, state.time_ns).cause for nodeid, node in state.nodes.items()}
        waiting = [nodeid for nodeid, cause in causes.items() if cause is FenceCause.NO_MEMBERSHIP]
        subject = f"At {format_seconds(state.time_ns)}, HA on {format_nodes(state, waiting)}"
        return [f"{subject} is waiting for a stable membership, so it can't update the watchdog."] if waiting else []
    if not isinstance(topic, Outage) or topic.is_over or not state.is_simulated:
        return []
    waits = (each for each in report_guests_down(state, topic.end_ns) if isinstance(each, GuestsWaiting))
    outage = f"At {format_seconds(topic.end_ns)}, {format_guest(topic.guest)} is still down."
    return [f"{outage} {wait.render(state)}" for wait in waits if topic.guest in wait.guests]


def _describe_delay(before: ev.Event, event: ev.Event, state: ClusterState) -> str:
    """Return a phrase for the time since the previous step, or "" if it is short, redundant, or misleading."""
    gap_ns = event.time_ns - before.time_ns
    stated_ns = event.body.blocked_ns if isinstance(event.body, ev.ProcessResumed) else 0
    if gap_ns < MIN_REPORTED_DELAY_NS or abs(gap_ns - stated_ns) < MIN_REPORTED_DELAY_NS:
        return ""
    is_timeout = isinstance(event.body, totem.StateEntered) and event.body.reason == GatherReason.TOKEN_LOST_OPERATIONAL
    if is_timeout and state.is_simulated:
        return ""  # The text states the timeout, which began before the previous step.
    if isinstance(event.body, ev.WriteFinished) and event.body.result == -Errno.EEXIST:
        return ""  # The earlier write would seem to have taken that long.
    is_estimate = state.is_from_logs and before.inferred
    if is_timeout and is_estimate and not 0 < state.get_timeout_ms(event.node, "token") * MS <= gap_ns:
        return ""  # Timestamps in whole seconds can make the wait seem shorter than the timeout.
    return f"{'at least ' if ev.might_be_older(before.body) else ''}{format_duration(gap_ns)} later, "


def _describe_repetitions(step: ChainStep) -> str:
    """Return the end of the line for a failure that has happened more than once, or an empty string."""
    reasons = [getattr(drop.body, "reason", "") for drop in step.lost_copies]
    if len(reasons) < 2 or ev.RANDOM_LOSS_REASON not in reasons:
        return " again" if step.is_repeated else ""  # A lasting fault obviously affects every copy of a token.
    text = f", as {'is 1 other copy' if len(reasons) == 2 else f'are {len(reasons) - 1} other copies'} of it"
    is_link_down = ev.KNET_LINK_DOWN_REASON in {*reasons} - {getattr(step.event.body, "reason", "")}
    count = reasons.count(ev.KNET_LINK_DOWN_REASON)
    share = "" if count == len(reasons) - 1 else f"{count} of them "
    return f"{text}, {share}because knet has marked the link as down" if is_link_down else text


def _narrate_causes_outside_chain(
    causes: Iterable[ev.Event], event_ids: range, remarks: Mapping[int, str], state: ClusterState
) -> Iterator[tuple[ev.Event, str]]:
    """Yield (event, text) for the causes with IDs in a range before or after a chain. `remarks` has remarks by ID."""
    for event in _sort_events(cause for cause in causes if cause.id in event_ids):
        yield event, f"{describe_event(event, state)} ({remarks.get(event.id, 'one of the causes')})"


def _describe_root(root: ev.Event, effects: Mapping[int, ActionEffect]) -> str:
    """Return a remark about the rerun without a chain's first action, or an empty string.

    The remark is omitted if the action is the only cause. It is also omitted if removing any one action changes
    nothing, because each action might then be a sufficient cause.
    """
    if (effect := effects.get(root.id)) is None:
        return ""
    needed = [event_id for event_id, each in effects.items() if each.matters]
    is_omitted = (needed == [root.id] and effect.is_decisive) or (not needed and len(effects) > 1)
    return "" if is_omitted else f" ({effect.text})"


def _describe_other_cause(event: ev.Event, cursor: Cursor, state: ClusterState, role: str) -> str:
    """Describe a cause that isn't a step of the chain.

    `state` is the state at the next step, and `role` is the result of a rerun without the cause, or "".
    """
    if not isinstance(event.body, ev.Intervened):
        state = cursor.fork(cursor.timeline, event.id).state
    match event.body:
        case ev.Intervened(action=action) if action in (*REPAIR_ACTIONS, "repair_guest"):
            role = role or "this affects the outcome, but not necessarily the next step"
        case ev.HaStateChanged(new="fence"):
            role = "HA first had to give the node a minute to return"
        case ev.HaStateChanged():
            role = "HA had to wait for a master"
        case ev.NodeFenced():
            role = _describe_reset(event, cursor)
        case ev.NodeBooted():
            role = "its LRM then requests its old HA lock"
        case ev.ProcessBlocked(disk=str(disk)) if disk:
            role = "this is the first of several consecutive waits"
        case ev.ProcessResumed():
            role = "HA had to wait for the master to resume"
    return f"{describe_event(event, state, cursor.timeline)} ({role or 'another cause'})"


def _describe_reset(reset: ev.Event, cursor: Cursor) -> str:
    """Return a remark about a reset outside a chain. Include the reason unless it is the usual countdown."""
    state = cursor.fork(cursor.timeline, reset.id - 1).state
    if state.is_simulated and isinstance(cursor.timeline[reset.cause].body, ev.ProcessBlocked):
        return "watchdog-mux couldn't run for 10 s or more"
    reasons = {"clock": "a clock jump made the watchdog expire", "crash": "an HA daemon had crashed"}
    reason = state.nodes[reset.node].expiry_reason if state.is_simulated else ""
    return reasons.get(reason, "this stops its services and any guests")


def _describe_survival(start: ev.Event, preconditions: Iterable[ev.Event], state: ClusterState) -> Iterator[str]:
    """If `start` starts a second instance of a guest, yield a note about why its old node hasn't been fenced."""
    if not (isinstance(start.body, ev.GuestStarted) and start.body.twice):
        return
    for event in preconditions:
        name = format_node(state, event.node)
        if isinstance(event.body, QuorumChanged):
            yield f"{name} wasn't fenced and still runs the guest, because it had quorum in its own partition"
        elif isinstance(event.body, ev.WatchdogExpired):
            yield f"{name} still runs the guest, because the watchdog hasn't reset the node"
        elif isinstance(event.body, ev.Intervened) and event.body.arguments.get("process") == "host":
            yield f"{name} still has the guest, because the node is frozen and its watchdog can't reset it"
        elif isinstance(event.body, ev.Intervened) and event.body.action == "skew_clock":
            yield f"{name} still runs the guest, because setting its clock back has delayed its watchdog"


def _describe_result(event: ev.Event, cursor: Cursor) -> Iterator[str]:
    """Yield the notes that follow the last event of a chain. `cursor` must be on that event."""
    if isinstance(event.body, ev.Intervened) and event.body.has_no_effect:
        yield "this action had no effect"
    elif isinstance(event.body, ev.Intervened) and event.body.arguments.get("file") == HOST_PATH:
        yield "corosync reads this file only when it starts or reloads its configuration"
    elif isinstance(event.body, ev.GuestStopped) and event.body.reason == "host" and cursor.state.is_simulated:
        since_ns = cursor.state.guests[event.body.guest].down_since_ns
        if 0 <= since_ns < event.time_ns:
            name, duration = format_node(cursor.state, event.node), format_duration(event.time_ns - since_ns)
            yield f"the guest was frozen with {name}, so its downtime began {duration} earlier"
    yield from _describe_missing_write(event, cursor)


def _describe_missing_write(event: ev.Event, cursor: Cursor) -> Iterator[str]:
    """Yield notes about an acknowledged write that no node has after an event. `cursor` must be on that event."""
    state = cursor.state
    missing = (each for each in state.files.stored.values() if each.is_acknowledged and not each.holders)
    if (write := next((each for each in missing if not each.is_lost or each.lost_ns == event.time_ns), None)) is None:
        return
    before = cursor.fork(cursor.timeline, event.id - 1).state.files.stored.get(write.write)
    node = state.nodes[event.node] if before is not None and event.node in before.holders else None
    if node is not None and node.is_powered_off and node.disk_fault != "lies":
        name = format_node(state, event.node)
        yield f"{name} was the last node that had the write, but only in its page cache, and not yet on its disk"
    elif node is not None and isinstance(event.body, ChangeCommitted):
        yield "the copies of /etc/pve had diverged, and pmxcfs keeps only one of them"
    yield f"at this point, no node has the write to {write.path}"


def _describe_implicit_cause(before: ev.Event, event: ev.Event, state: ClusterState) -> str:
    """Describe a cause between two steps that has no event, such as a lock that wasn't renewed.

    Returns an empty string if there is no such cause.
    """
    if isinstance(event.body, ev.WatchdogWarned) and (obstacle := _describe_obstacle(before, event.node, state)):
        return obstacle
    is_timeout = isinstance(event.body, ev.NodeFenced) or getattr(event.body, "state", "") == "expired"
    if isinstance(before.body, ev.ProcessBlocked) and is_timeout and state.is_simulated:
        return "watchdog-mux, which must run every 10 s, hasn't run in time, so "
    is_network_fault = isinstance(before.body, ev.NicChanged | ev.NodeSilent | ev.LinkChanged | ev.HostLinkChanged)
    if is_network_fault and isinstance(event.body, ev.WatchdogWarned | ev.WatchdogExpired):
        is_own_silence = isinstance(before.body, ev.NodeSilent) and event.node in before.body.nodes
        is_cut_off = not is_own_silence or getattr(before.body, "silence_kind", "") == "cut off"
        reason = " without the missing nodes" if is_cut_off else ""
        return f"{format_node(state, event.node)} couldn't renew its HA lock{reason}, so "
    if isinstance(before.body, ev.DiskFaulted):
        return _describe_effect_of_disk_fault(before, event, state)
    if getattr(event.body, "new", "") == "lost_agent_lock" and state.is_simulated:
        # The card shows the time of the first failed renewal, so the text explains the gap.
        failed_ns = state.nodes[event.node].ha_lock_lost_ns
        has_retried = 0 <= failed_ns <= event.time_ns - SECOND
        return f"after {format_duration(event.time_ns - failed_ns)} of failed renewals, " if has_retried else ""
    if isinstance(before.body, ev.HostLinkChanged) and getattr(event.body, "reason", "") == ev.KNET_LINK_DOWN_REASON:
        is_redundant = sum(key[:2] == (before.node, before.body.host) for key in state.host_links) > 1
        return "no other link is up either, so " if is_redundant else ""
    if isinstance(event.body, DaemonExited) and event.body.old_conf:
        return f"another node has a newer corosync.conf than {format_node(state, event.node)}, so "
    if isinstance(event.body, QuorumChanged) and not event.body.quorate:
        return _describe_missing_votes(before.body, event.node, event.body, state)
    return _describe_result_of_request(before.body, event.body) or _describe_implicit_wait(before, event, state)


def _describe_result_of_request(before: ev.Body, result: ev.Body) -> str:
    """Describe why a request is refused, why it ends only now, or what else it affects, or return an empty string."""
    match before, result:
        case ev.Intervened(action="delay" | "loss", arguments=arguments), ev.LinkChanged(cut=False):
            return "" if any(map(arguments.get, ("nodes", "source", "target"))) else "like all other links, "
        case _, ev.WriteFinished(result=int(code)) if -code == Errno.EEXIST:
            has_rival = not isinstance(before, ev.WriteStarted)
            return (
                "that write has taken the name or VMID, so " if has_rival else "the name or VMID is already in use, so "
            )
        case DaemonExited() | ev.ProcessKilled(process="corosync"), ev.WriteFinished(result=int(code)):
            return "pmxcfs isn't connected to the cluster, so " if -code in (Errno.EACCES, Errno.EPERM) else ""
        case ev.Intervened(action="restart_service"), ev.ProcessStarted():
            return "after the service has shut down and the restart delay has passed, "
        case (
            ev.Intervened(action="fail_switch" | "flap_link"),
            ev.HostLinkChanged(change="up") | ev.LinkChanged(cut=False),
        ):
            return "the outage is over, so "
    return ""


def _describe_effect_of_disk_fault(fault: ev.Event, event: ev.Event, state: ClusterState) -> str:
    """Describe when and how a disk fault has led to the next step, or return an empty string."""
    has_rebooted = state.is_simulated and fault.time_ns < state.nodes[fault.node].booted_ns
    when = "after the reboot, " if has_rebooted else ""
    return f"{when}a write to config.db has failed, so " if getattr(event.body, "mode", "") == "LEAVE" else when


def _describe_implicit_wait(before: ev.Event, event: ev.Event, state: ClusterState) -> str:
    """Describe what a write, a reset, knet, or HA has waited for between two steps, or return an empty string."""
    uses_clock = isinstance(event.body, ev.HaStateChanged | ev.GuestStarted)
    if isinstance(event.body, LockExpired):
        uses_clock = was_clock_set_during_timeout(state.nodes[event.node], event.body.lock_name)
    if uses_clock and before.time_ns + HA_DELAY_NS < min(event.time_ns, state.nodes[event.node].clock_catches_up_ns):
        return f"after the clock on {format_node(state, event.node)} was set back, "
    is_late = state.is_simulated and before.time_ns + HA_DELAY_NS < event.time_ns
    match before.body, event.body:
        case ev.WatchdogChanged(), ev.NodeFenced():
            return "the pause ends, and "
        case _, ev.HaStateChanged(new="master") if is_late:
            return "the master's lock is available, so "
        case _, ev.HaStateChanged(subject="node", old="fence") if is_late:
            return "the node hasn't returned in time, and "
        case ev.GuestStopped(reason="crashed"), ev.GuestStarted() if state.is_simulated:
            return "HA has noticed the crash, so "
        case ev.GuestStopped(), ev.GuestStarted() if is_late and before.time_ns < state.nodes[event.node].booted_ns:
            return f"after {format_node(state, event.node)} has booted, "
        case ev.HaStateChanged(new="freeze"), ev.HaStateChanged(old="freeze") if is_late:
            return "HA is active on the guest's node again, so "
        case _, ev.HostLinkChanged(change="up") if (
            state.is_simulated and event.time_ns - before.time_ns > SLOW_LINK_UP_NS
        ):
            return "after enough replies to knet's pings (the default ping interval grows with the token timeout), "
        case ev.LinkChanged(), ev.WriteFinished(result=int(result)) if result >= 0 and not is_prompt_write(event):
            return "after waiting for the token, "
    return ""


def _describe_obstacle(before: ev.Event, nodeid: int, state: ClusterState) -> str:
    """Describe what has kept a node from updating its watchdog since the previous step, or return an empty string."""
    name = format_node(state, nodeid)
    if isinstance(before.body, ev.ProcessBlocked):
        processes = before.body.processes
        where = "" if before.node == nodeid else f" on {format_node(state, before.node)}"
        if state.is_simulated and state.nodes[before.node].waits.keys().isdisjoint(processes):
            if where:  # The wait for a peer begins only with the next synchronization.
                return f"HA on {name} had to wait for {processes[-1]}{where} and hasn't recovered, so "
            return f"HA on {name} hasn't recovered since {processes[-1]} was blocked, so "
        wait = state.nodes[before.node].waits.get(processes[-1]) if state.is_simulated else None
        if wait is not None and wait.is_for_disk and before.body.disk and wait.since_ns > before.time_ns:
            return f"{processes[-1]}{where} has had to wait for the disk repeatedly, which has delayed HA, so "
        if processes in (("pve-ha-crm",), ("pve-ha-lrm",), ("watchdog-mux",)):
            return f"{processes[0]} is still paused, so "
        return f"HA on {name} waits for {processes[-1]}{where} and can't renew its lock, so "
    if state.is_simulated and before.node == nodeid and getattr(before.body, "mode", "") == "ERROR":
        return f"HA on {name} hasn't been able to renew its lock (a failed pmxcfs needs a restart), so "
    if state.is_simulated and isinstance(before.body, totem.StateEntered):
        return f"HA on {name} had to wait for a stable membership, so "
    node = state.nodes[nodeid] if state.is_simulated and isinstance(before.body, ev.LrmStateChanged) else None
    if node is not None and node.quorate and (cause := explain_late_update(node, state.time_ns)) in _OTHER_OBSTACLES:
        return f"{name} has quorum, but {_OTHER_OBSTACLES[cause]}, so "
    return ""


def _describe_missing_votes(before: ev.Body, nodeid: int, verdict: QuorumChanged, state: ClusterState) -> str:
    """Describe the votes that a node without quorum lacks, unless the previous step names them all."""
    if not state.is_simulated:
        return "after a probable change of the votes or expected votes, " if isinstance(before, SyncCompleted) else ""
    if isinstance(before, ev.LinkChanged):
        return f"corosync has started on {format_node(state, nodeid)} while the link is still down, and "
    qdevice = "while the QNetd host is off, " if state.qdevice is not None and not state.qdevice.powered else ""
    missing = state.nodes.keys() - verdict.members
    if isinstance(before, (*EXIT_EVENTS, ev.ProcessBlocked)):
        names = format_nodes(state, sorted(missing))
        return f"corosync has started on {format_node(state, nodeid)} while {names} can't be reached, and "
    already_missing = isinstance(before, totem.MembershipInstalled) and missing.difference(before.left)
    if already_missing and state.qdevice is None:  # With a QDevice, the step itself lists the missing votes.
        return f"with {format_nodes(state, sorted(missing))} missing, "
    return qdevice


def find_last_event(timeline: Timeline, kind: str, node: int = 0, until: int | None = None) -> int | None:
    """Return the ID of the latest event of a given kind, or None if there is none.

    Args:
        timeline: The timeline to search.
        kind: The event kind in snake case, such as `node_fenced`.
        node: The ID of the event's node, or 0 for any node.
        until: The ID of the last event to consider, or None for the end of the timeline.
    """
    for event in timeline.iter_before(len(timeline) if until is None else until + 1):
        if node in (0, event.node) and ev.get_event_kind(event.body) == kind:
            return event.id
    return None


def explain_event(timeline: Timeline, event_id: int) -> list[str]:
    """Return timestamped lines of text that explain an event, from its root cause to the event itself.

    Raises:
        IndexError: The timeline has no event with this ID.
    """
    return list(format_chain(build_causal_chain(CausalGraph(timeline), event_id), Cursor(timeline)))


def format_chain(chain: CausalChain, cursor: Cursor) -> Iterator[str]:
    """Yield a causal chain as lines of text, starting with the root cause.

    The line of each step begins with its virtual time in seconds. `cursor` is any cursor on the chain's timeline.
    """
    for event, text in narrate_chain(chain, cursor):
        stamp = f"{event.time_ns / 1e9:12.6f} s" if event is not None else ""
        yield f"{stamp:14}  {text}"
