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
    """

    def __init__(self, keymap: Keymap) -> None:
        self.start = Moment(0, -1)
        self._keymap = keymap
        self._offer: dict[Moment, Step] = {}
        """The link that was passed, by the place at which the notice offered it."""
        self._has_explained_capture = False

    def allow_offer(self) -> None:
        """Let another notice offer a hidden step, because the user has acted or changed the subject."""
        self._offer.clear()

    def get_offered_link(self, moment: Moment) -> Step | None:
        """Return the link that the notice has offered at a place, or None."""
        return self._offer.get(moment)

    def describe(self, stepper: Stepper) -> str:
        """Return the notice for a move that has arrived at the cursor, or "". The next move begins there."""
        link = None if self._offer else stepper.find_hidden_link(self.start)
        self.start = stepper.session.moment
        if link is not None:
            self._offer[self.start] = link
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
