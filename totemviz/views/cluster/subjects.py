"""Chooses the subject of the Cluster view from what the user does."""

from __future__ import annotations

from totemviz.events.events import Event, Intervened
from totemviz.events.state_table import Severity
from totemviz.events.status import State
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.guarantees import Guarantee, Status, check_guarantees
from totemviz.model.state.node import FORMING_STATES
from totemviz.model.state.spans import Span
from totemviz.model.steps.layers import Subject
from totemviz.views.drawing.context import RenderContext

_WRITE_ACTIONS = ("write", "write_in_place", "mkdir", "rename", "delete")
_PACKET_ACTIONS = ("drop_token", "drop_message", "drop_packet", "delay_packet", "duplicate_packet", "reorder_packet")


def suggest_subject(state: ClusterState, now_ns: int) -> Subject:
    """Return the subject that shows the latest action, or else what is wrong at the virtual time `now_ns`."""
    if _has_damaged_files(state):
        return Subject.WRITE
    problems = [span for span in state.spans.list_problems(now_ns) if span.row.severity is not Severity.INFO]
    event = state.last_intervention
    if event is None or not isinstance(event.body, Intervened):
        return Subject.FAULT if problems else _suggest_from_history(state, now_ns)
    if any(span.id > event.id and _is_fault(span, now_ns) for span in state.spans):
        return Subject.FAULT
    return _suggest_for_action(event.body, has_problem=bool(problems))


def _is_fault(span: Span, now_ns: int) -> bool:
    return span.is_notable(now_ns) and span.row.severity is Severity.FAULT


def _suggest_for_action(intervention: Intervened, *, has_problem: bool) -> Subject:
    if intervention.action in ("send", *_PACKET_ACTIONS):
        return Subject.TOKEN
    is_repeated = intervention.arguments.get("count", 1) > 1
    is_background = is_repeated or (intervention.is_scripted and has_problem)
    if intervention.action in _WRITE_ACTIONS and not is_background:
        return Subject.WRITE
    return Subject.FAULT


def _suggest_from_history(state: ClusterState, now_ns: int) -> Subject:
    """Return the subject for a healthy cluster without any actions. Logs show neither the token nor writes."""
    if state.is_from_logs or any(_is_fault(span, now_ns) for span in state.spans):
        return Subject.FAULT
    return Subject.WRITE if any(span.state is State.FILE_WRITTEN for span in state.spans) else Subject.TOKEN


def _find_user_action(state: ClusterState) -> Event | None:
    """Return the latest intervention if the user made it, and None if there is none or a script made it."""
    event = state.last_intervention
    return event if event and isinstance(event.body, Intervened) and not event.body.is_scripted else None


def _has_damaged_files(state: ClusterState) -> bool:
    """Return whether a write was lost since the user's last action, or a missing rule made the replicas diverge."""
    action = _find_user_action(state)
    if any(action is None or lost.lost_ns >= action.time_ns for lost in state.files.lost_writes):
        return True
    return bool(state.missing_rules) and check_guarantees(state)[Guarantee.SAME_FILES].status is Status.BROKEN


def _is_membership_changing(context: RenderContext) -> bool:
    return any(node.state in FORMING_STATES for node in context.state.nodes.values())


class SubjectChooser:
    """Keeps the subject of one session. A subject that the user has chosen stays until the user's next action.

    Attributes:
        subject: The current subject.
    """

    def __init__(self) -> None:
        self.subject = Subject.TOKEN
        self._is_chosen = False
        self._is_stepping = False
        self._action_id = -1

    def choose_next(self) -> None:
        """Switch to the next subject."""
        subjects = list(Subject)
        self.subject = subjects[(subjects.index(self.subject) + 1) % len(subjects)]
        self._is_chosen = True

    def record_step(self) -> None:
        """Record that the user is stepping. A membership change is too fast to be the subject during playback."""
        self._is_stepping = True

    def follow(self, context: RenderContext) -> None:
        """Update the subject for the next frame."""
        action = _find_user_action(context.state)
        if action is not None and action.id != self._action_id:
            self._action_id = action.id
            self._is_chosen = False
            self._is_stepping = False
        if context.playing:
            self._is_stepping = False
        if self._is_chosen:
            return
        if self._is_stepping and (self.subject is Subject.MEMBERSHIP or _is_membership_changing(context)):
            self.subject = Subject.MEMBERSHIP
        else:
            self.subject = suggest_subject(context.state, context.now_ns)
