"""The lanes, series, and dominoes that the trackers write, and the facts that they share."""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Callable, Collection
from enum import StrEnum
from itertools import count
from typing import Any, TypeAlias

from totemviz.analysis.causal_graph import CausalGraph
from totemviz.analysis.history.dominoes import DominoChain
from totemviz.analysis.history.state_lanes import HEALTHY_STATES, UNKNOWN_STATE, Component, Lane, LaneKey, LaneState
from totemviz.analysis.history.time_series import CountSeries, LevelSeries, LongestWaitSeries, PeakSeries
from totemviz.trace import events as ev
from totemviz.trace.timeline import detect_recording_source
from totemviz.units import MS, SECOND

STARTUP_NS = 5 * SECOND
"""For this long after corosync starts, it is normal to have no quorum."""

Handlers: TypeAlias = dict[type, Callable[[ev.Event, Any], None]]
"""A tracker's methods by body type. Each takes the event and its body."""


class TimelineSource(StrEnum):
    """Where a timeline comes from."""

    SIMULATION = "simulation"
    CAPTURE = "capture"
    LOG = "log"


class HistoryData:
    """What is known about a run so far.

    Attributes:
        start: The first event of the run.
        names: The label of each node by its ID.
        offline: The nodes that are powered off or fenced.
        token_waits: The time since the last token on the nodes whose corosync is running, in nanoseconds.
        token_timeouts: The expiries of the token timeout.
        queue_depth: The number of messages that wait for the token, on all nodes together.
        log_event_ids: The IDs of the log lines of a recording.
    """

    def __init__(self, graph: CausalGraph) -> None:
        first = graph.timeline[0].body  # In a file that was edited, this can be any event.
        self.start = first if isinstance(first, ev.RunStarted) else ev.RunStarted("recorded", "", (), {})
        self.is_simulation = self.start.world == "simulated"
        self.source = (
            TimelineSource.SIMULATION if self.is_simulation else TimelineSource(detect_recording_source(graph.timeline))
        )
        self.names = {node.nodeid: node.letter or node.name for node in self.start.nodes}
        self.ids_by_hostname = {node.name: node.nodeid for node in self.start.nodes}
        self.offline: set[int] = set()
        self.lanes: defaultdict[LaneKey, Lane] = defaultdict(Lane)
        self.chain = DominoChain(graph)
        # A recording can end, or lose sight of a node, during a wait.
        self.token_waits = LongestWaitSeries(includes_open_waits=self.is_simulation)
        self.fsync_waits = LongestWaitSeries(includes_open_waits=self.is_simulation)
        self.write_latency = PeakSeries()
        self.queue_depth = LevelSeries()
        self.token_timeouts, self.tokens_resent = CountSeries(), CountSeries()
        self.messages_sent, self.messages_resent = CountSeries(), CountSeries()
        self.log_event_ids: list[int] = []
        self.timeout_changes = [(0, self.start.timeouts_ms)]
        self.timers: list[tuple[int, int, Callable[[], None]]] = []
        self._timer_numbers = count()

    def is_starting(self, time_ns: int) -> bool:
        """Return whether a simulated cluster is still starting at a time, and no fault has been injected yet."""
        return self.is_simulation and time_ns < STARTUP_NS and not self.chain.dominoes

    def get_timeout_ns(self, key: str, time_ns: int) -> int:
        """Return a timeout, such as `token`, at a time. The result is 0 if the timeout is unknown."""
        timeouts_ms = next(values for since_ns, values in reversed(self.timeout_changes) if since_ns <= max(0, time_ns))
        return max(0, timeouts_ms.get(key, 0)) * MS

    def get_state(self, owner: int | str, component: Component) -> LaneState:
        """Return the latest state of a lane."""
        lane = self.lanes.get(LaneKey(owner, component))
        return UNKNOWN_STATE if lane is None else lane.current

    def set_state(self, owner: int | str, component: Component, time_ns: int, state: LaneState | None = None) -> None:
        """Begin a state, by default the healthy one. The lanes of a node that is offline don't change."""
        if owner not in self.offline:
            self.lanes[LaneKey(owner, component)].append(time_ns, state or HEALTHY_STATES[component])

    def call_at(self, time_ns: int, callback: Callable[[], None]) -> None:
        """Call a function after all events up to and including a time have been read."""
        heapq.heappush(self.timers, (time_ns, next(self._timer_numbers), callback))

    def run_timers(self, before_ns: int) -> None:
        while self.timers and self.timers[0][0] < before_ns:
            heapq.heappop(self.timers)[2]()

    def format_nodes(self, nodes: Collection[int], max_width: int = 14) -> str:
        """Format nodes as `A B`, or as `5 nodes` if the list would be wider than `max_width`."""
        text = " ".join(self.names.get(node) or (f"node {node}" if node else "QDevice") for node in sorted(nodes))
        if len(text) <= max_width or len(nodes) == 1:
            return text
        return f"all {len(nodes)}" if set(nodes) == set(self.names) else f"{len(nodes)} nodes"
