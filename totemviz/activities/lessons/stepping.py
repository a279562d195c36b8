"""Where the arrow keys and playback stop in a lesson step.

A lesson step shows only some layers of the cluster's picture, and the simulator stops at the events that those layers
show. In this module, `index` is the zero-based index of a lesson step.
"""

from totemviz.activities.lessons.schema import Lesson
from totemviz.activities.tracks import LESSONS_AFTER_TIMEOUTS
from totemviz.model.steps.focus import get_focus
from totemviz.model.steps.layers import Layer, resolve_layers, resolve_step_layers
from totemviz.session.session import Session
from totemviz.session.stepper import TOKEN_LOSS_STATES, Stepper


def get_step_layers(lesson: Lesson, index: int) -> frozenset[Layer]:
    """Return the layers that determine the stops in a step."""
    return resolve_step_layers(lesson.get_shown_names(index))


def find_upcoming_layers(lesson: Lesson, index: int) -> frozenset[Layer]:
    """Return the layers of a step, plus those that later steps add before any step removes a layer."""
    layers = get_step_layers(lesson, index)
    for later_index in range(index + 1, len(lesson.steps)):
        later_layers = resolve_layers(lesson.get_shown_names(later_index))
        if not later_layers.issuperset(layers):
            break
        layers = later_layers
    return layers


def create_stepper(lesson: Lesson, index: int, session: Session) -> Stepper:
    """Return the stepper for a step. After the course has covered token timeouts, it no longer stops at them."""
    skips_token_loss = lesson.name in LESSONS_AFTER_TIMEOUTS and not _is_about_token_loss(lesson, index)
    return Stepper(session, get_step_layers(lesson, index), is_guided=True, skips_token_loss=skips_token_loss)


def _is_about_token_loss(lesson: Lesson, index: int) -> bool:
    """Return whether a step shows timers or membership phases, or waits for a timer, a phase, or a token loss."""
    names = lesson.get_shown_names(index)
    shows_timers_or_phases = "timers" in names or "phases" in names
    if shows_timers_or_phases or get_focus(resolve_step_layers(names)).stops_at_phases:
        return True
    return any(
        check.event in ("timer_expired", "state_entered") or check.where.get("state") in TOKEN_LOSS_STATES
        for check in lesson.steps[index].check
    )
