"""Describes the state of the cluster when the cursor is between two steps.

The text covers the worst ongoing problems. If there are none, it covers the outcome of the last incident or, failing
that, the healthy ring. A *refusal* is a write or a command that has failed.
"""

from functools import lru_cache

from totemviz.events.status import Part, State
from totemviz.model.headlines.problem_text import describe_problems
from totemviz.model.narration import membership_text, token_text, write_text
from totemviz.model.narration.clauses import Phraser
from totemviz.model.outcomes.summary import summarize
from totemviz.model.spans.periods import collect_roots, group_by_state, list_periods, list_roots, select_spans
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import FORMING_STATES
from totemviz.model.steps.focus import Focus
from totemviz.model.steps.layers import Layer
from totemviz.units import SECOND

REFUSAL_DISPLAY_NS = 3 * SECOND
"""How long the headline reports a failed write or command."""


class Situation:
    """Chooses the sentences for one moment. Each `describe` method returns an empty list if it has nothing to say."""

    def __init__(self, state: ClusterState, now_ns: int, focus: Focus, *, has_details: bool) -> None:
        self._state = state
        self._now_ns = now_ns
        self._focus = focus
        self._has_details = has_details
        """Whether to mention what changes too quickly to read during playback, such as the token's position."""
        self._phraser = Phraser.with_labels(state, now_ns)
        self._write = next(reversed(state.writes.values()), None) if focus.follows_writes else None
        """The latest write, or None if there is none or the picture doesn't follow writes."""

    def describe(self, latest: list[str]) -> list[str]:
        """Return sentences about the cluster, with the most important one first.

        `latest` contains any sentences about the event at the cursor. If it isn't empty, those sentences come first,
        followed only by the worst problem.
        """
        problems = [span for span in self._state.spans.list_problems(self._now_ns) if self._can_mention(span)]
        sentences = describe_problems(self._state.spans, problems, self._phraser) if problems else []
        worst = sentences[:1]
        if latest:
            return latest + worst
        if refusal := self._describe_refusal():
            return refusal + worst
        if earlier := self._describe_worse_effect(problems):
            return worst + earlier
        return sentences or self._describe_activity() or self._describe_outcome() or self._describe_ring()

    def _can_mention(self, span: Span) -> bool:
        # Without the expired watchdog, a node that is about to be reset would seem to have recovered.
        return span.status.part in self._focus.parts or span.state is State.WATCHDOG_EXPIRED

    def _describe_refusal(self) -> list[str]:
        """Describe a request that has just failed, because the user is waiting for that answer."""
        span = find_refusal(self._state.spans, self._now_ns)
        if span is None:
            return []
        if span.state is State.WRITE_FAILED and self._write is not None and self._write.failed:
            return write_text.describe_failed_write(self._state, self._write)
        return [self._phraser.to_sentence(self._phraser.describe([span]))]

    # After an incident

    def _describe_worse_effect(self, problems: list[Span]) -> list[str]:
        """Describe an earlier, more severe effect of an ongoing fault, unless a timer is running."""
        has_running_timer = any(span.status.deadline_ns and span.row.timer for span in problems)
        if not problems or has_running_timer:
            return []
        roots = collect_roots(problems)
        incident = _list_last_incident(self._state, self._state.spans.event_id, self._focus.parts)
        related = (span for span in incident if not roots.isdisjoint(span.roots))
        worse = [span for span in related if span.rank < problems[0].rank]  # A lower rank is worse.
        if not worse:
            return []
        # Prefer the downtime of the guests, because their recovery is what ends an incident.
        guests = select_spans(worse, State.GUEST_DOWN)
        worst = group_by_state(guests or worse)[0]
        return [f"Earlier, {self._phraser.describe_fully(worst)}."]

    def _describe_outcome(self) -> list[str]:
        """Summarize the last incident, unless the user has moved on to a new write."""
        incident = _list_last_incident(self._state, self._state.spans.event_id, self._focus.parts)
        end_ns = max((span.end_ns or 0 for span in incident), default=0)
        action = self._state.last_action
        is_user_action = action is not None and not action.is_scripted
        write = next(reversed(self._state.writes.values()), None)
        has_new_write = write is not None and end_ns < self._state.last_intervention_ns <= write.started_ns
        if is_user_action and has_new_write:
            return []
        return list(_summarize_last_incident(self._state, self._state.spans.event_id, self._focus.parts))

    # A healthy cluster

    def _describe_activity(self) -> list[str]:
        """Describe something that is in progress, but isn't a problem."""
        state = self._state
        if forming := [node for node in state.nodes.values() if node.state in FORMING_STATES]:
            latest = max(forming, key=lambda node: node.state_since_ns)
            return membership_text.describe_membership_step(state, latest.info.nodeid)
        if state.token.status == "lost":
            return token_text.describe_token_position(state, explains_holding=False)
        if Layer.SYNC in self._focus.layers and state.find_resync(self._now_ns):
            return ["A resync has found differences between the nodes' replicas of /etc/pve."]
        if self._write is not None and not self._write.is_finished:
            return [write_text.describe_pending_write(state, self._write)]
        return []

    def _describe_ring(self) -> list[str]:
        state = self._state
        sentences = token_text.describe_token_position(state, explains_holding=Layer.STAGES in self._focus.layers)
        if sentences and not self._has_details:
            sentences = ["The token is circulating."]
        return sentences or membership_text.describe_latest_membership(state)


def find_refusal(spans: SpanLog, now_ns: int) -> Span | None:
    """Return the failure of a write or a command if it is recent and no intervention has followed, or else None."""
    for span in reversed(spans):
        if span.state is State.ACTION or now_ns - span.start_ns >= REFUSAL_DISPLAY_NS:
            break
        if span.row.is_refusal:
            return span
    return None


# These functions are cached because they read all spans, which rarely change between frames. `last_change_id` is the
# ID of the event that last changed a span, and only serves to invalidate the cache.


@lru_cache(maxsize=1)
def _list_last_incident(state: ClusterState, last_change_id: int, parts: frozenset[Part]) -> list[Span]:
    """Return the periods of `parts` that have ended since the last intervention that had an effect."""
    periods = [period for period in list_periods(state.spans, state.time_ns) if period.is_outcome]
    actions = select_spans(list_roots(state.spans, periods), State.ACTION)
    since_ns = max((action.start_ns for action in actions), default=0)
    recent = (period for period in periods if period.end_ns is not None and period.end_ns >= since_ns)
    return [period for period in recent if period.status.part in parts and not _is_outdated_refusal(state, period)]


def _is_outdated_refusal(state: ClusterState, span: Span) -> bool:
    """Return whether a span is a failed command that would be mistaken for the reply to a later intervention."""
    action = state.last_intervention
    return span.state is State.COMMAND_FAILED and action is not None and span.id < action.id


@lru_cache(maxsize=1)
def _summarize_last_incident(state: ClusterState, last_change_id: int, parts: frozenset[Part]) -> list[str]:
    incident = _list_last_incident(state, last_change_id, parts)
    return summarize(state.spans, incident, Phraser.with_labels(state, state.time_ns))
