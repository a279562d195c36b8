"""Helpers for the tests of outcomes on the screen."""

from totemviz.session.stepper import MoveResult


def go_to_outcome(workspace):
    while workspace.stepper.forward() is not MoveResult.OUTCOME:
        pass
    workspace.refresh()
