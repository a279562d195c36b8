"""Notices about events that the current picture doesn't show."""

from __future__ import annotations

from totemviz.model.narration.formatting import format_nodes
from totemviz.model.state.cluster import ClusterState
from totemviz.model.steps.step import Moment, Step
from totemviz.session.stepper import Stepper
from totemviz.tui.commands.table import Keymap


class OmissionNotices:
    """Provides one-time notices about skipped steps of other subjects and token visits missing from a capture.

    Attributes:
        start: Where the current move began.
        offered_link: The hidden cascade link that the current notice offers to show, or None.
    """

    def __init__(self, keymap: Keymap) -> None:
        self.start = Moment(0, -1)
        self.offered_link: Step | None = None
        self._keymap = keymap
        self._has_offered = False
        self._has_explained_capture = False

    def allow_offer(self) -> None:
        """Re-enable the notice about hidden steps after the user acts or changes the subject."""
        self._has_offered = False

    def describe(self, stepper: Stepper) -> str:
        """Return the notice for the move that just ended, or "". Record the cursor as the start of the next move."""
        self.offered_link = None if self._has_offered else stepper.find_hidden_link(self.start)
        self.start = stepper.session.moment
        if self.offered_link is not None:
            self._has_offered = True
            return f"Something else happened outside this picture. Press {self._keymap.describe('subject')} to see it."
        if self._has_explained_capture or not stepper.focus.has_visits:
            return ""
        notice = _describe_partial_capture(stepper.session.cursor.state)
        self._has_explained_capture = bool(notice)
        return notice


def _describe_partial_capture(state: ClusterState) -> str:
    """Return a notice that lists the nodes with captured token visits if a full lap omits any node, or ""."""
    seen = [nodeid for nodeid, node in state.nodes.items() if node.last_token_ns >= 0]
    has_made_lap = sum(state.multicasts.hops.values()) > len(seen)
    if not (state.is_recorded and has_made_lap and len(seen) < len(state.nodes)):
        return ""
    return f"This capture shows the token's visits only at {format_nodes(state, seen)}."
