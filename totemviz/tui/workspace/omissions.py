"""The notices about what the steps of a picture leave out."""

from __future__ import annotations

from totemviz.model.narration.formatting import format_nodes
from totemviz.model.state.cluster import ClusterState
from totemviz.model.steps.step import Moment, Step
from totemviz.session.stepper import Stepper
from totemviz.tui.commands.table import Keymap


class OmissionNotices:
    """Says once that a move has passed a step of another subject, and once that a capture lacks some token visits.

    Attributes:
        start: Where the current move began.
        offered_link: The hidden link that the notice on the screen offers, or None.
    """

    def __init__(self, keymap: Keymap) -> None:
        self.start = Moment(0, -1)
        self.offered_link: Step | None = None
        self._keymap = keymap
        self._has_offered = False
        self._has_explained_capture = False

    def allow_offer(self) -> None:
        """Let another notice offer a hidden step, because the user has acted or changed the subject."""
        self._has_offered = False

    def describe(self, stepper: Stepper) -> str:
        """Return the notice for a move that has arrived at the cursor, or "". The next move begins there."""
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
    """Name the nodes at which a capture shows the token, if it has made a lap without appearing at the others."""
    seen = [nodeid for nodeid, node in state.nodes.items() if node.last_token_ns >= 0]
    has_made_lap = sum(state.multicasts.hops.values()) > len(seen)
    if not (state.is_recorded and has_made_lap and len(seen) < len(state.nodes)):
        return ""
    return f"This capture shows the token's visits only at {format_nodes(state, seen)}."
