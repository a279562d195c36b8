"""Reads the headline as the UI does."""

from totemviz.model.steps.layers import PICTURE_LAYERS
from totemviz.session.pictures import choose_opening_picture
from totemviz.session.session import Session
from totemviz.session.stepper import Stepper


def open_stepper(session: Session) -> Stepper:
    """Return a stepper for the picture with which the session opens."""
    return Stepper(session, PICTURE_LAYERS[choose_opening_picture(session)])


def read_headline(session: Session) -> str:
    return " ".join(open_stepper(session).headline)
