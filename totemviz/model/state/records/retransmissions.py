"""Groups repeated retransmissions. The user sees the first message in full, and one summary of the rest."""

from typing import NamedTuple

from totemviz.events.events import Event, EventId
from totemviz.model.state.records.multicasts import MessageKey
from totemviz.units import SECOND

PAUSE_NS = SECOND
"""How long to wait after the last repeat before reporting the repeats."""


class RetransmissionSeries(NamedTuple):
    """A series of messages that were retransmitted.

    Attributes:
        first: The message that is shown in full.
        repeats: The number of retransmissions of other messages.
        latest_ns: The time of the latest repeat.
        step_id: The ID of the event at which the summary is shown, or None until then. Later repeats aren't shown.
    """

    first: MessageKey
    repeats: int = 0
    latest_ns: int = 0
    step_id: EventId | None = None

    def add(self, message: MessageKey, now_ns: int) -> RetransmissionSeries:
        """Return the series with one more retransmission added."""
        if message == self.first:
            return self
        return self._replace(repeats=self.repeats + 1, latest_ns=now_ns)

    def summarize_if_due(self, event: Event) -> RetransmissionSeries:
        """Return the series with `event` as its summary step if that step is due. Otherwise, return it unchanged."""
        is_due = self.step_id is None and self.repeats > 0 and event.time_ns >= self.latest_ns + PAUSE_NS
        return self._replace(step_id=event.id) if is_due else self
