"""Reads the headline as the UI does."""

from totemviz.model.steps.layers import SUBJECT_LAYERS
from totemviz.session.session import Session
from totemviz.session.stepper import Stepper
from totemviz.session.subjects import choose_opening_subject


def open_stepper(session: Session) -> Stepper:
    """Return a stepper for the picture with which the session opens."""
    return Stepper(session, SUBJECT_LAYERS[choose_opening_subject(session)])


def read_headline(session: Session) -> str:
    return " ".join(open_stepper(session).headline)
