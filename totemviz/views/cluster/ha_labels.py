"""The labels for a node's HA role, guests, watchdog, and HA lock.

The `problems` parameter lists the spans that are worth showing, worst first.
"""

from collections.abc import Collection, Sequence
from itertools import product

from totemviz.events.events import WORLD
from totemviz.events.status import Part, State
from totemviz.formatting import format_count, format_seconds, pluralize
from totemviz.model.narration.formatting import format_guest, format_nodes
from totemviz.model.spans.periods import select_spans
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.guest import GuestSnapshot
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.views.cluster.scene import NO_LABEL, Label, create_label
from totemviz.views.cluster.status_labels import WRITE_PATH, StatusLabels, label_span
from totemviz.views.drawing.palette import Tone

_MAX_LISTED_GUESTS = 2


def label_master(state: ClusterState, node: NodeSnapshot) -> Label:
    """Return a label if a node is the HA master. A former master might not have noticed its successor yet."""
    masters = (peer for peer in state.nodes.values() if peer.crm_state == "master")
    latest_master = max(masters, key=lambda peer: peer.crm_since_ns, default=None)
    if node is not latest_master:
        return NO_LABEL
    return create_label("ha_master", Tone.FAINT, "HA master", term="HA master")


def label_guest_problem(state: ClusterState, nodeid: int, problems: Sequence[Span], now_ns: int) -> Label:
    """Return a label for a node's worst-affected guests, or `NO_LABEL`."""
    spans = _list_guest_problems(nodeid, problems)
    if not spans:
        return NO_LABEL
    worst = spans[0]
    status = label_span(state, worst, now_ns)
    names = _list_names([span.status.name for span in spans if span.state is worst.state])
    wordings = (f"{name} {wording}" for name, wording in product(names, status.wordings))
    return status._replace(wordings=tuple(wordings))


def label_guests(state: ClusterState, nodeid: int, problems: Sequence[Span]) -> tuple[Label, ...]:
    """Return labels for the healthy guests on a node. Each label's `kind` lists the service IDs that it covers."""
    troubled = {span.status.name for span in _list_guest_problems(nodeid, problems)}
    hosted = (guest.name for guest in state.guests.values() if nodeid in _list_hosts(state, guest))
    running = [name for name in hosted if name not in troubled]
    is_off = state.nodes[nodeid].is_powered_off
    if len(running) > _MAX_LISTED_GUESTS:
        return (_label_guest_group(running, is_off=is_off),)
    return tuple(_label_guest_group([name], is_off=is_off) for name in running)


def _label_guest_group(service_ids: Sequence[str], *, is_off: bool) -> Label:
    label = create_label(" ".join(service_ids), Tone.TEXT, *_list_names(service_ids))
    # If the node is off, a separate step reports that its guests are down.
    return label._replace(tone=Tone.FAINT) if is_off else label.add_prefix("● ")


def _list_guest_problems(nodeid: int, problems: Sequence[Span]) -> list[Span]:
    return [span for span in problems if span.status.part is Part.GUEST and nodeid in span.status.peers]


def _list_hosts(state: ClusterState, guest: GuestSnapshot) -> Collection[int]:
    """Return the nodes on which to show a guest. A stopped guest stays visible until a step reports its outage."""
    if guest.runs_on:
        return guest.runs_on
    span = state.spans.get_current(WORLD, Part.GUEST, guest.name)
    return span.status.peers if span and span.state is State.OK else ()


def _list_names(service_ids: Sequence[str]) -> list[str]:
    """Return the wordings for some guests, from the longest to the shortest."""
    names = ", ".join(map(format_guest, service_ids))
    return [names] if len(service_ids) == 1 else [names, format_count(len(service_ids), "guest")]


def label_ha(state: ClusterState, statuses: StatusLabels, problems: Sequence[Span], *, is_master: bool) -> Label:
    """Return the label for a node's HA state, or `NO_LABEL`.

    On a missing node, the label counts down until the node's lock expires. On the HA master, it names the locks that
    the master is waiting for.
    """
    label = statuses.label(Part.HA)
    left = statuses.format_time_left(Part.HA)
    if label.kind in (State.AWAITING_LOCK, State.HA_MISSING):
        countdown = f"lock expires in {left}", f"lock: {left} left"
        return label._replace(wordings=countdown, share=None) if left else NO_LABEL
    if label or not is_master:
        return label
    return _label_awaited_locks(state, problems)


def _label_awaited_locks(state: ClusterState, problems: Sequence[Span]) -> Label:
    waits = select_spans(problems, State.AWAITING_LOCK)
    awaited = sorted(wait.node for wait in waits if not _is_lock_free(state, wait))
    if not awaited:
        return NO_LABEL
    names = format_nodes(state, awaited)
    locks = pluralize(awaited, "lock", "locks")
    wordings = f"waits for the {locks} of {names}", f"needs {names}'s {locks}"
    return create_label(State.AWAITING_LOCK, Tone.MEMBERSHIP, *wordings, term="HA lock")


def _is_lock_free(state: ClusterState, wait: Span) -> bool:
    """Return whether an awaited lock has expired. The wait remains open until the master has recovered the guests."""
    expiries = select_spans(state.spans, State.LOCK_EXPIRED)
    return any(expiry.node == wait.node and expiry.id > wait.id for expiry in expiries)


def label_watchdog(state: ClusterState, node: NodeSnapshot, statuses: StatusLabels) -> Label:
    """Return the state of a node's watchdog, or `NO_LABEL` if the node is off."""
    if span := statuses.find(Part.WATCHDOG):
        label = statuses.label(Part.WATCHDOG).add_prefix("watchdog ")
        left = statuses.format_time_left(Part.WATCHDOG)
        if not (left and span.row.brief_countdown):
            return label
        brief = span.row.brief_countdown.format(left=f"≈{left}" if span.is_inferred else left)
        *with_time, _ = label.wordings  # The shortest wording lacks the time, so the brief countdown replaces it.
        return label._replace(wordings=(*with_time, brief))
    status = state.spans.get_state(node.info.nodeid, Part.WATCHDOG)
    if node.is_powered_off:
        return NO_LABEL
    if status is State.UNKNOWN:
        return statuses.label_if_unknown(Part.WATCHDOG).add_prefix("watchdog ")
    wordings = ("watchdog not armed", "watchdog idle") if status is State.INACTIVE else ("watchdog armed",)
    return create_label("watchdog", Tone.FAINT, *wordings, term="watchdog")


def label_lock(statuses: StatusLabels, *, shows_age: bool) -> Label:
    """Return the state of a node's HA lock, or `NO_LABEL`. If `shows_age` is true, include when it was renewed."""
    state = statuses.state
    node = statuses.node
    if problem := statuses.label(Part.LOCK):
        return problem.add_prefix("lock ")
    was_ever_renewed = node.ha_lock_renewed_ns >= 0
    is_held = was_ever_renewed and state.spans.get_state(node.info.nodeid, Part.LOCK) is State.OK
    if statuses.is_waiting([Part.WATCHDOG], WRITE_PATH):
        wordings = "can't renew its lock", "can't renew lock", "lock overdue"
        label = create_label("lock_waits", Tone.PROBLEM, *wordings, term="HA lock")
        return label.add_prefix("≈ ") if state.is_recorded else label
    if not is_held or node.is_powered_off or statuses.find(Part.HA):
        return NO_LABEL
    if not shows_age:
        return create_label("lock_held", Tone.FAINT, "lock held", term="HA lock")
    age = format_seconds(statuses.now_ns - node.ha_lock_renewed_ns)
    return create_label(
        "lock_age", Tone.FAINT, f"lock renewed {age} ago", f"lock {age} old", "lock held", term="HA lock"
    )
