"""Builds the `Outcome` of a simulation or a recording from its spans.

A span's *owner* is the node or guest that it belongs to. `totemviz.session.runs.outcome` adds the figures that only a
simulation can measure.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator

from totemviz.events.actions import describe_action
from totemviz.events.events import WORLD
from totemviz.events.state_table import get_rank
from totemviz.events.status import Part, State
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.formatting import list_node_labels
from totemviz.model.outcomes.outcome import ChainStep, Outcome
from totemviz.model.outcomes.stall_text import describe_longest_stall
from totemviz.model.outcomes.summary import summarize
from totemviz.model.spans.periods import group_by_state, has_harmless_timeout, list_periods, select_spans
from totemviz.model.spans.spans import Span
from totemviz.model.spans.watchdog_timer import measure_time_to_reset_ns
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.guarantees import check_guarantees
from totemviz.model.tiles import Tile, list_incidents
from totemviz.units import SECOND


def build_outcome(state: ClusterState, now_ns: int, *, since_ns: int = 0) -> Outcome:
    """Build the outcome from the spans of `state`. Its summary is empty if nothing notable happened.

    Args:
        state: The cluster state at the end of the run.
        now_ns: The time at which the run ends.
        since_ns: The end of the startup. A state that began earlier doesn't count, unless it lasts until `now_ns`.
    """
    all_periods = list_periods(state.spans, now_ns)
    periods = [period for period in all_periods if period.start_ns >= since_ns or period.end_ns is None]
    by_state = {group[0].state.value: group for group in group_by_state(periods)}

    def sum_by_owner_s(*states: State) -> dict[str, float]:
        return _sum_durations_s(state, select_spans(periods, *states), now_ns)

    def list_owners_in(*states: State) -> tuple[str, ...]:
        return _name_owners(state, select_spans(state.spans.list_current(), *states))

    sentences = summarize(state.spans, periods, Phraser.with_host_names(state, now_ns), start_id=0)
    if not state.is_recorded and _has_kept_members(state, since_ns):
        sentences.append("The ring formed again with the same members.")
    sentences.append(describe_longest_stall(state))
    return Outcome(
        summary=" ".join(filter(None, sentences)),
        duration_s=now_ns / SECOND,
        letters=_list_letters(state),
        states_s={name: _sum_durations_s(state, group, now_ns) for name, group in by_state.items()},
        inferred=tuple(name for name, group in by_state.items() if any(span.is_inferred for span in group)),
        fenced=tuple(sum_by_owner_s(State.FENCED)),
        removed=tuple(sum_by_owner_s(State.REMOVED)),
        without_quorum_s=sum_by_owner_s(State.NO_QUORUM, State.AWAITING_QUORUM),
        quorate=_list_quorate(state),
        inquorate=list_owners_in(State.NO_QUORUM, State.AWAITING_QUORUM),
        forming=list_owners_in(State.TOKEN_TIMEOUT, State.FORMING, State.SERVICES_SYNCING),
        offline=list_owners_in(State.OFF, State.FENCED, State.BOOT_STALLED),
        without_corosync=list_owners_in(State.COROSYNC_DOWN, State.COROSYNC_EXITED),
        hanging=list_owners_in(State.COROSYNC_PAUSED, State.COROSYNC_BLOCKED, State.FROZEN),
        without_pmxcfs=list_owners_in(
            State.PMXCFS_DOWN, State.PMXCFS_FAILED, State.PMXCFS_PAUSED, State.PMXCFS_BLOCKED
        ),
        pending_resets_s=_list_pending_resets_s(state, now_ns),
        downtime_s=sum_by_owner_s(State.GUEST_DOWN),
        guests_down=list_owners_in(State.GUEST_DOWN),
        guarantees=list_guarantees(state),
        chain=list_chain(state, now_ns, since_ns=since_ns),
        without_effect=tuple(_iter_actions_without_effect(state, now_ns)),
    )


def _iter_actions_without_effect(state: ClusterState, now_ns: int) -> Iterator[str]:
    phraser = Phraser.with_host_names(state, now_ns)
    for span in state.spans:
        action = span.intervention
        if action is not None and action.no_effect_reason:
            command = describe_action(action, phraser.name_nodes)
            yield f"At {span.start_ns / SECOND:.1f} s, “{command}” had no immediate effect: {action.no_effect_reason}."


def _has_kept_members(state: ClusterState, since_ns: int) -> bool:
    """Return whether a token timeout was the worst problem of a simulation, and no node left or joined."""
    spans = [span for span in state.spans if span.start_ns >= since_ns and not span.is_neutral]
    has_worse_problem = any(span.rank < get_rank(State.TOKEN_TIMEOUT) for span in spans)  # A lower rank is worse.
    has_join = bool(select_spans(spans, State.JOINED))
    is_still_forming = any(span.end_ns is None for span in select_spans(spans, State.FORMING))
    if has_worse_problem or has_join or is_still_forming:
        return False
    return has_harmless_timeout(spans)


def list_chain(state: ClusterState, now_ns: int, *, since_ns: int = 0) -> tuple[ChainStep, ...]:
    """Return the steps of all incidents from `since_ns` to `now_ns`, oldest first."""
    tiles = [tile for incident in list_incidents(state.spans, now_ns) for tile in incident.tiles]
    tiles.sort(key=lambda tile: tile.time_ns)
    # A step is included if its latest occurrence began after the startup.
    return tuple(_create_chain_step(state, tile, now_ns) for tile in tiles if tile.spans[-1].start_ns >= since_ns)


def _create_chain_step(state: ClusterState, tile: Tile, now_ns: int) -> ChainStep:
    def format_nodes(nodeids: Collection[int]) -> str:
        return " ".join(list_node_labels(state, nodeids))

    node_spans = [span for span in tile.spans if span.node != WORLD]
    return ChainStep(
        time_s=tile.time_ns / SECOND,
        kind=tile.kind,
        text=" ".join(tile.describe(format_nodes, now_ns)),
        nodes=_name_owners(state, node_spans),
        count=tile.count,
        spread_s=tile.spread_ns / SECOND,
    )


def list_guarantees(state: ClusterState) -> dict[str, str]:
    """Return the status of each guarantee, by its name."""
    return {name.value: verdict.status.value for name, verdict in check_guarantees(state).items()}


def _list_letters(state: ClusterState) -> dict[str, str]:
    return {node.info.name: node.info.label for node in state.sorted_nodes}


def _list_quorate(state: ClusterState) -> tuple[str, ...]:
    names = []
    for nodeid, node in sorted(state.nodes.items()):
        if state.spans.get_state(nodeid, Part.QUORUM) not in (State.OK, State.QUORUM_FORCED):
            continue
        is_removed = state.spans.get_state(nodeid, Part.MEMBERSHIP) is State.REMOVED
        has_yet_to_notice = is_removed and any(_has_removed(state, peer, nodeid) for peer in node.members)
        if not has_yet_to_notice:
            names.append(node.info.name)
    return tuple(names)


def _has_removed(state: ClusterState, peer: int, nodeid: int) -> bool:
    return peer in state.nodes and nodeid not in state.nodes[peer].members


def _list_pending_resets_s(state: ClusterState, now_ns: int) -> dict[str, float]:
    resets_s = {}
    for nodeid, node in sorted(state.nodes.items()):
        left_ns = measure_time_to_reset_ns(state.spans, nodeid, now_ns)
        if left_ns is not None:
            resets_s[node.info.name] = left_ns / SECOND
    return resets_s


def _sum_durations_s(state: ClusterState, spans: Iterable[Span], now_ns: int) -> dict[str, float]:
    totals_ns: Counter[str] = Counter()
    for span in sorted(spans, key=lambda span: span.key):
        totals_ns[_name_owner(state, span)] += span.get_duration_ns(now_ns)
    return {owner: total_ns / SECOND for owner, total_ns in totals_ns.items()}


def _name_owners(state: ClusterState, spans: Iterable[Span]) -> tuple[str, ...]:
    ordered = sorted(spans, key=lambda span: span.key)
    return tuple(dict.fromkeys(_name_owner(state, span) for span in ordered))


def _name_owner(state: ClusterState, span: Span) -> str:
    """Return the name of the node or the guest that a span belongs to."""
    if span.node in state.nodes:
        return state.nodes[span.node].info.name
    if span.node != WORLD:
        return f"node {span.node}"
    return span.status.name or "cluster"
