"""Defines an experiment, which is the time from an action on a simulated cluster to its outcome.

The first action begins an experiment, and further actions extend it. A problem that appears after the previous outcome
can also begin one. When the actions have had all their effects, the experiment ends, and totemviz shows a summary of
its outcome. `experiment_event_handlers` keeps the current experiment up to date.
"""

import msgspec

from totemviz.events.actions import ActionTopic
from totemviz.events.events import EventId
from totemviz.model.spans.periods import list_candidate_faults, list_periods
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.model.state.records.burst import Burst


class Experiment(msgspec.Struct, frozen=True):
    """The actions of one experiment, the conditions for its end, and the measurements for its summary."""

    # The start

    start_id: EventId
    """The ID of the first action, or of the status report for a problem that began after the previous outcome."""
    start_ns: int

    # The actions

    faults_end_ns: int
    """When all actions are applied and all temporary ones have ended. See also `untested_disks`."""
    topics: frozenset[ActionTopic] = frozenset()
    """The categories of the actions. A follow-up experiment also inherits the previous experiment's categories."""
    is_brief: bool = False
    """Whether the actions affect only individual messages, packets, or writes, and have caused no fault.

    A brief experiment ends as soon as the ring is idle. Any other experiment ends when the cluster has settled.
    """

    # End conditions

    awaits_drop: bool = False
    """Whether an action that drops a packet is still waiting for a matching packet."""
    untested_disks: frozenset[int] = frozenset()
    """The IDs of the nodes whose disk fault takes effect at their next fsync, such as a slow disk or a hang on ZFS."""
    was_idle: bool = False
    """Whether no work was pending at the end of the latest token visit."""

    # Measurements

    usual_write_ns: int = 0
    """How long the last write to /etc/pve before the experiment took, or 0 if there was none."""
    slowest_write_ns: int = 0
    """How long the slowest successful write during the experiment took, or 0 if there was none."""
    slowest_hop_ns: int = 0
    """The longest time that the token took from one node to the next."""
    delivered: dict[int, int] = {}
    """The number of test messages that each node has delivered, by node ID."""
    test_packets: int = 0
    """The number of packets that have carried test messages."""
    burst: Burst | None = None
    """The latest burst of test messages, unless a single message has followed it."""

    # The end

    end_ns: int | None = None
    """The time of the outcome, or None while the experiment is in progress."""
    end_id: EventId = -1
    """The ID of the last event at or before the outcome. It is valid only if `end_ns` is set."""

    @property
    def summarizes_retransmissions(self) -> bool:
        """Whether repeated retransmissions are shown as one summary instead of one by one.

        This is false if the user has interfered only with individual packets, because each retransmission then matters.
        """
        is_about_single_packets = self.is_brief and ActionTopic.PACKET in self.topics
        return not is_about_single_packets

    def list_candidate_faults(self, log: SpanLog, now_ns: int) -> list[Span]:
        """Return the faults that might have caused the outcome, or [] unless there are several.

        `log` contains the state history of the components. An earlier fault counts if its effects lasted into the
        experiment.
        """
        periods = list_periods(log, now_ns)
        # A moment, such as a lost token, has an end time but no ending event.
        overlapping = [
            period for period in periods if period.end_ns is None or (period.end_id or period.id) >= self.start_id
        ]
        return list_candidate_faults(log, overlapping, self.start_id)
