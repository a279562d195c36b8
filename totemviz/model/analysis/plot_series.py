"""The time series of the Timeline view's plots, such as how long the nodes wait for the token.

An *open* wait is one that is still in progress.
"""

from bisect import bisect_right
from collections.abc import Callable
from typing import Any, NamedTuple

from totemviz.events import events as ev
from totemviz.events.state_table import get_row
from totemviz.events.status import Part, State, Status
from totemviz.model.analysis.time_series import CountSeries, LevelSeries, LongestWaitSeries
from totemviz.protocols.totem import effects as totem
from totemviz.units import MS


class Timeouts(NamedTuple):
    """The corosync timeouts from the virtual time `since_ns` on. A value of 0 is unknown.

    Attributes:
        token_ns: The shortest token timeout of any node.
        hold_ns: The longest time for which a node holds an idle token.
        differs_by_node: Whether some nodes have a longer token timeout.
    """

    since_ns: int
    token_ns: int = 0
    hold_ns: int = 0
    differs_by_node: bool = False


class PlotSeries:
    """Measurements of a run. For each event, call `handlers[type(body)]`, if it exists, with the event and its body.

    Args:
        includes_open_waits: Whether a wait counts before it has ended. A recording can lose sight of a waiting node.

    Attributes:
        token_waits: The time since the last token on the nodes whose corosync is running, in nanoseconds.
        fsync_waits: How long fsync calls have waited.
        write_waits: How long the user's writes have waited, including failed and pending ones.
        queue_depth: The number of messages that wait for the token, on all nodes together.
    """

    def __init__(self, *, includes_open_waits: bool) -> None:
        self.token_waits = LongestWaitSeries(includes_open_waits=includes_open_waits)
        self.fsync_waits = LongestWaitSeries(includes_open_waits=includes_open_waits)
        self.write_waits = LongestWaitSeries(includes_open_waits=includes_open_waits)
        self.queue_depth = LevelSeries()
        self.messages_sent = CountSeries()
        self.messages_resent = CountSeries()
        self.tokens_resent = CountSeries()
        self._timeouts = [Timeouts(since_ns=0)]
        self._timeouts_ms_by_node: dict[int, dict[str, int]] = {}
        self._stopped_nodes: set[int] = set()
        """The nodes whose corosync doesn't read tokens. A capture still shows the tokens that are sent to them."""
        self._highest_seqs: dict[totem.RingId, int] = {}
        """The highest seq in each ring's token. It grows by one for each new message."""
        self._last_submitted_number: dict[int, int] = {}
        """The serial number of the latest message that has entered each node's send queue."""
        self._last_sent_number: dict[int, int] = {}
        """The serial number of the latest message that has left each node's send queue."""
        # In a simulation, the wait for the first token starts when a membership is installed. A recording might never
        # show that token, so no wait is started for recordings.
        end_token_wait = self.token_waits.restart if includes_open_waits else self.token_waits.stop
        self.handlers: dict[type, Callable[[ev.Event, Any], object]] = {
            Status: self._on_status,
            ev.RunStarted: self._on_run_started,
            ev.TimeoutsChanged: self._on_timeouts_changed,
            ev.CaptureGap: self._on_capture_gap,
            ev.ProcessKilled: self._on_process_changed,
            ev.ProcessStarted: self._on_process_changed,
            ev.FsyncStarted: lambda event, _: self.fsync_waits.restart(event.node, event.time_ns),
            ev.FsyncFinished: lambda event, _: self.fsync_waits.stop(event.node, event.time_ns),
            ev.WriteStarted: self._on_write_started,
            ev.WriteFinished: lambda event, body: self.write_waits.stop(body.write, event.time_ns),
            totem.TokenReceived: self._on_token_received,
            totem.TokenReleased: self._on_token_released,
            totem.RetransmitChecked: self._on_retransmit_checked,
            totem.MembershipInstalled: lambda event, _: end_token_wait(event.node, event.time_ns),
            totem.MessageSubmitted: self._on_message_submitted,
            totem.MessageOrdered: self._on_message_ordered,
        }

    def get_timeouts(self, time_ns: int) -> Timeouts:
        """Return the timeouts that were in effect at a virtual time."""
        count = bisect_right(self._timeouts, max(0, time_ns), key=lambda timeouts: timeouts.since_ns)
        return self._timeouts[count - 1]

    def _on_run_started(self, event: ev.Event, body: ev.RunStarted) -> None:
        timeouts_ms = {} if event.inferred else body.timeouts_ms  # Assumed timeouts are treated as unknown.
        self._timeouts_ms_by_node = {node.nodeid: timeouts_ms for node in body.nodes}
        self._record_timeouts(0)

    def _on_timeouts_changed(self, event: ev.Event, body: ev.TimeoutsChanged) -> None:
        nodeids = self._timeouts_ms_by_node if event.node == ev.WORLD else [event.node]
        self._timeouts_ms_by_node |= dict.fromkeys(nodeids, body.timeouts_ms)
        self._record_timeouts(event.time_ns)

    def _record_timeouts(self, time_ns: int) -> None:
        known = [timeouts for timeouts in self._timeouts_ms_by_node.values() if timeouts.get("token", 0) > 0]
        tokens_ms = {timeouts["token"] for timeouts in known}
        hold_ms = max((timeouts.get("hold", 0) for timeouts in known), default=0)
        token_ms = min(tokens_ms, default=0)
        self._timeouts.append(Timeouts(time_ns, token_ms * MS, hold_ms * MS, differs_by_node=len(tokens_ms) > 1))

    def _on_status(self, event: ev.Event, status: Status) -> None:
        node = event.node
        match status:
            case Status(Part.COROSYNC, State.OK):
                self._stopped_nodes.discard(node)
            case Status(Part.COROSYNC, State.UNKNOWN):
                self._stopped_nodes.discard(node)
                self.token_waits.open_waits.pop(node, None)
            case Status(Part.COROSYNC) if not get_row(status.state).is_moment:  # The problem is ongoing.
                self._stopped_nodes.add(node)
                self.token_waits.stop(node, event.time_ns)
            case Status(Part.TOKEN, State.TOKEN_TIMEOUT):
                self._add_timed_out_wait(event)
            case Status(Part.PMXCFS, State.INACTIVE):
                self.fsync_waits.stop(node, event.time_ns)

    def _add_timed_out_wait(self, event: ev.Event) -> None:
        """Record the wait that a timeout implies, if the timeline has no tokens from which to measure it."""
        token_ns = self.get_timeouts(event.time_ns).token_ns
        has_tokens = bool(self._highest_seqs)
        if token_ns and not has_tokens:
            since_ns = self.token_waits.open_waits.setdefault(event.node, event.time_ns - token_ns)
            self.token_waits.add_wait(since_ns, event.time_ns)

    def _on_token_received(self, event: ev.Event, body: totem.TokenReceived) -> None:
        if event.node not in self._stopped_nodes:
            self.token_waits.restart(event.node, event.time_ns)
        previous_seq = self._highest_seqs.setdefault(body.ring_id, body.seq)
        if body.seq > previous_seq:
            self.messages_sent.add(event.time_ns, body.seq - previous_seq)
            self._highest_seqs[body.ring_id] = body.seq

    def _on_token_released(self, event: ev.Event, body: totem.TokenReleased) -> None:
        if body.reason == totem.RETRANSMIT_TIMEOUT:
            self.tokens_resent.add(event.time_ns)

    def _on_retransmit_checked(self, event: ev.Event, body: totem.RetransmitChecked) -> None:
        if body.resent:
            self.messages_resent.add(event.time_ns, len(body.resent))

    def _on_capture_gap(self, event: ev.Event, body: ev.CaptureGap) -> None:
        self.token_waits.open_waits.clear()
        self._highest_seqs.clear()

    def _on_write_started(self, event: ev.Event, body: ev.WriteStarted) -> None:
        if body.is_requested:
            self.write_waits.restart(body.write, event.time_ns)

    def _on_process_changed(self, event: ev.Event, body: ev.ProcessKilled | ev.ProcessStarted) -> None:
        if body.process != Part.COROSYNC:
            return
        if isinstance(body, ev.ProcessStarted):  # It is unknown when the previous process stopped waiting.
            self.token_waits.open_waits.pop(event.node, None)
        self._last_submitted_number.pop(event.node, None)
        self._last_sent_number.pop(event.node, None)
        self._record_queue_depth(event.time_ns)

    def _on_message_submitted(self, event: ev.Event, body: totem.MessageSubmitted) -> None:
        self._last_submitted_number[event.node] = body.number
        self._record_queue_depth(event.time_ns)

    def _on_message_ordered(self, event: ev.Event, body: totem.MessageOrdered) -> None:
        if body.numbers and event.node in self._last_submitted_number:
            self._last_sent_number[event.node] = body.numbers[-1]
            self._record_queue_depth(event.time_ns)

    def _record_queue_depth(self, time_ns: int) -> None:
        submitted_count = sum(self._last_submitted_number.values())
        sent_count = sum(self._last_sent_number.values())
        self.queue_depth.add(time_ns, submitted_count - sent_count)
