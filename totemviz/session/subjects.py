"""Chooses the subject of the Cluster view. The subject changes only when a session opens or the user acts."""

from __future__ import annotations

from collections.abc import Iterable

from totemviz.events.events import Intervened
from totemviz.events.state_table import Severity
from totemviz.events.status import State
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.durability import list_followed_writes
from totemviz.model.state.guarantees import Guarantee, Status, check_guarantees
from totemviz.model.steps.layers import Subject
from totemviz.model.steps.step import Step
from totemviz.session.session import Session
from totemviz.session.simulation import DISK_FAULT_ACTIONS, Simulation

_WRITE_ACTIONS = ("write", "write_in_place", "mkdir", "rename", "delete", "create_guest")
_PACKET_ACTIONS = ("drop_token", "drop_message", "drop_packet", "delay_packet", "duplicate_packet", "reorder_packet")


def choose_opening_subject(session: Session) -> Subject:
    """Return the subject that best suits the whole run, including events after the cursor."""
    if session.panel in list(Subject):
        return Subject(session.panel)
    state = session.cursor.state
    if _has_damaged_files(state):
        return Subject.WRITE
    if isinstance(session, Simulation):
        return _choose_for_actions(each.to_event_body() for each in session.to_scenario().interventions)
    session.cascade.read_until(session.now_ns)
    return Subject.FAULT if state.is_from_logs else _choose_for_links(session.cascade.links)


def choose_subject_after_action(state: ClusterState, current: Subject, *, keeps_subject: bool = False) -> Subject:
    """Return the subject that shows the user's latest action.

    Args:
        state: The cluster after the action.
        current: The subject before the action.
        keeps_subject: Whether to keep the current subject if it can show the result, as after a click in the picture.
    """
    assert state.last_intervention is not None
    action = state.last_intervention.body
    assert isinstance(action, Intervened)
    if action.action in (*_WRITE_ACTIONS, "send"):
        return _choose_for_action(action)
    is_following_write = current is Subject.WRITE and bool(list_followed_writes(state))
    if is_following_write or (keeps_subject and action.action not in DISK_FAULT_ACTIONS):
        return current
    return _choose_for_action(action)


def _choose_for_action(action: Intervened) -> Subject:
    if action.action in (*_PACKET_ACTIONS, "send"):
        return Subject.TOKEN
    is_single_write = action.action in _WRITE_ACTIONS and action.arguments.get("count", 1) == 1
    return Subject.WRITE if is_single_write else Subject.FAULT


def _choose_for_actions(actions: Iterable[Intervened]) -> Subject:
    subjects = [Subject.TOKEN, *map(_choose_for_action, actions)]
    return Subject.FAULT if Subject.FAULT in subjects else subjects[-1]


def _choose_for_links(links: Iterable[Step]) -> Subject:
    spans = [span for link in links for span in (*link.spans, *link.effects)]
    if actions := [span.intervention for span in spans if span.intervention]:  # This is a saved or exported run.
        return _choose_for_actions(actions)
    if any(span.row.severity is Severity.FAULT for span in spans):
        return Subject.FAULT
    states = {span.state for span in spans}
    return Subject.WRITE if State.FILE_WRITTEN in states and State.MESSAGE_RESENT not in states else Subject.TOKEN


def _has_damaged_files(state: ClusterState) -> bool:
    """Return whether a write was lost since the last action, or a missing rule has made the replicas diverge."""
    if any(lost.lost_ns >= state.last_intervention_ns for lost in state.files.lost_writes):
        return True
    return bool(state.missing_rules) and check_guarantees(state)[Guarantee.SAME_FILES].status is Status.BROKEN
