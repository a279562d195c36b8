"""The rules that depend on the exercise or on other nodes. They check behavior without using a sample solution.

A safety rule forbids an action and is checked after each call. A duty is a liveness requirement: something that has to
happen eventually. Each duty has its own deadline, so new messages can't postpone it.

The exercises are numbered in order (`ORDER`, `RESEND`, `ARU`, `DISCARD`), and each one adds rules. On the token, `rtr`
lists the retransmission requests, and `aru` is the number up to which all nodes have received all messages.
"""

import gc
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from totemviz.activities.exercises.attacks import PATIENCE_LAPS
from totemviz.activities.exercises.catalog import ARU, DISCARD, ORDER, RESEND
from totemviz.activities.exercises.member import Call, Member
from totemviz.activities.exercises.reports import Mistake, TokenState

_MAX_LEFTOVERS = 10
"""The number of old messages that the learner's own variables can retain without violating the discard rule."""


class Duty(NamedTuple):
    """A pending action that a node must eventually perform.

    Attributes:
        node: The node that could perform the action.
        function: The function that usually performs the action.
        text: The sentence that says what hasn't happened.
        progress: A count that restarts the deadline whenever it changes.
    """

    node: str
    function: str
    text: str
    progress: int = 0


class _Gap(NamedTuple):
    """A message that a node is missing."""

    node: str
    seq: int


class Referee:
    """Checks the rules during one test of an exercise. `members` maps names to nodes, in ring order."""

    def __init__(self, exercise: int, members: Mapping[str, Member]) -> None:
        self._exercise = exercise
        self._members = members
        self._lacking: dict[int, list[str]] = {}
        """The nodes that lack each message. A message that has reached all nodes has no entry."""
        self._requests: set[int] = set()
        """The messages that have been requested since they were last sent."""
        self._answered: set[int] = set()
        """The requests that have been left in the token after a resend."""
        self._resend_counts = Counter[int]()
        self._send_counts = Counter[str]()
        self._reported_gap: _Gap | None = None
        """The gap for which a node has lowered the token's aru."""
        self._stored_elsewhere: dict[str, set[int]] = {name: set() for name in members}
        """The copies that each node has kept in its own variables instead of in `node.copies`."""
        self._waited_laps = Counter[Duty]()

    # Safety

    def judge(self, call: Call) -> Mistake | None:
        """Record a call, and return its first rule violation, or None."""
        self._send_counts[call.node] += len(call.sent)
        if self._exercise < ORDER:
            return None
        self._track_messages(call)
        return next(self._iter_mistakes(call, self._members[call.node]), None)

    def _track_messages(self, call: Call) -> None:
        for seq in call.sent:
            self._lacking[seq] = list(self._members)
        for seq in call.resent:
            self._requests.discard(seq)
            if seq in self._lacking:
                self._resend_counts[seq] += 1
        if call.function == "retransmit":
            self._answered.update(call.resent)
            self._answered.intersection_update(self._members[call.node].token.rtr)
        if call.node in self._lacking.get(call.seq, ()):  # The node has received a missing message.
            self._lacking[call.seq].remove(call.node)
            if not self._lacking[call.seq]:
                del self._lacking[call.seq]

    def _iter_mistakes(self, call: Call, member: Member) -> Iterator[Mistake]:
        name = member.name
        discards = "discards its" if "node.copies" in call.writers else "keeps no"
        for seq in sorted(member.undelivered.difference(member.node.copies)):
            if seq not in member.referenced:
                yield call.blame("node.copies", f"{name} {discards} copy of message {seq}, but hasn't delivered it.")
        if self._exercise < RESEND:
            return
        for seq, lacking in self._lacking.items():
            if seq not in member.node.copies and name not in lacking:
                self._stored_elsewhere[name].add(seq)
                if seq not in member.referenced:
                    text = f"{name} {discards} copy of message {seq}, but {lacking[-1]} hasn't received that message."
                    yield call.blame("node.copies", text)
        if member.token.rtr and call.function != "on_message":
            yield from self._iter_request_mistakes(call, member)
        if self._exercise >= ARU and call.successor:
            yield from self._iter_aru_mistakes(call, member)

    def _iter_request_mistakes(self, call: Call, member: Member) -> Iterator[Mistake]:
        name = member.name
        requests = set(member.token.rtr)
        self._requests |= requests
        if len(requests) < len(member.token.rtr):
            request_counts = Counter(member.token.rtr)
            seq = max(request_counts, key=lambda request: request_counts[request])
            yield call.blame("token.rtr", f"{name} requests message {seq}, which is already in token.rtr.")
        for seq in sorted(requests.difference(member.arrived_token.rtr)):
            if seq > member.token.seq:
                yield call.blame("token.rtr", f"{name} requests message {seq}, which doesn't exist.")
            if member.has_received(seq):
                yield call.blame("token.rtr", f"{name} requests message {seq}, which it has already received.")

    def _iter_aru_mistakes(self, call: Call, member: Member) -> Iterator[Mistake]:
        name = member.name
        token = member.token
        if token.aru > token.seq:
            text = f"{name} passes a token with aru {token.aru}, but the last message is {token.seq}."
            yield call.blame("token.aru", text)
        gap = self._find_gap(name)
        if gap and token.aru >= gap:
            text = f"{name} passes a token with aru {token.aru}, but hasn't received message {gap}."
            yield call.blame("token.aru", text)
        if self._reported_gap and self._members[self._reported_gap.node].has_received(self._reported_gap.seq):
            self._reported_gap = None
        holds_aru_down = token.aru < member.arrived_token.aru or member.arrived_token.lowered_by == name
        if holds_aru_down and gap:
            self._reported_gap = _Gap(name, gap)
        if self._reported_gap is None:
            return
        reporter, gap = self._reported_gap
        if token.aru >= gap:
            text = f"{name} raises the aru to {token.aru}, which erases {reporter}'s warning."
            yield call.blame("token.aru", f"{text} {reporter} still lacks message {gap}.")

    def _find_gap(self, name: str) -> int:
        """Return the number of the first message that a node lacks, or 0 if it has all of them."""
        return next((seq for seq, lacking in self._lacking.items() if name in lacking), 0)

    # Duties

    def end_lap(self, token: TokenState) -> list[Duty]:
        """Return the pending duties, with causes before their effects, and add one lap to each duty's waiting time."""
        duties = [*self._iter_message_duties(), *self._iter_token_duties(token), *self._iter_discard_duties(token)]
        self._waited_laps.update(duties)
        return duties

    def is_overdue(self, duty: Duty) -> bool:
        """Return whether a duty has been open for more than `PATIENCE_LAPS` laps."""
        return self._waited_laps[duty] > PATIENCE_LAPS

    def _iter_message_duties(self) -> Iterator[Duty]:
        for name, member in self._members.items():
            # Flow control and safe delivery are valid reasons to wait for a node that lacks a message.
            if member.unsent and not self._lacking:
                yield Duty(name, "multicast", f"{name} doesn't send its queued message.", self._send_counts[name])
            seq = member.delivered_seq + 1
            if seq in member.undelivered and seq not in self._lacking:
                yield Duty(name, "on_message", f"{name} has received message {seq}, but doesn't deliver it.")
            if self._exercise >= RESEND and (gap := self._find_gap(name)):
                yield self._describe_gap(name, gap)

    def _describe_gap(self, name: str, seq: int) -> Duty:
        # Code that fills one gap at a time can choose any order, so each useful resend counts as progress.
        progress = self._resend_counts.total()
        if seq not in self._requests:
            again = " again" if self._resend_counts[seq] else ""
            return Duty(name, "retransmit", f"{name} lacks message {seq}, but doesn't request it{again}.", progress)
        before, _, after = "".join(self._members).partition(name)
        successors = after + before
        helper = next(other for other in successors if other not in self._lacking[seq])
        return Duty(helper, "retransmit", f"Message {seq} has been requested, but no node resends it.", progress)

    def _iter_token_duties(self, token: TokenState) -> Iterator[Duty]:
        first_node = next(iter(self._members))
        # An unanswered request is harmless. If a delayed packet fills the gap, all copies might be discarded before a
        # slow node can answer.
        if stale := self._answered.intersection(token.rtr).difference(self._lacking):
            text = f"All nodes have message {min(stale)}, but it stays in token.rtr."
            yield Duty(first_node, "retransmit", text, len(stale))
        if self._exercise < ARU:
            return
        can_aru_advance = token.aru < token.seq and token.aru + 1 not in self._lacking
        if can_aru_advance:
            for name, member in self._members.items():
                if member.node.aru == token.aru < member.delivered_seq:
                    text = f"{name} has delivered message {token.aru + 1}, but node.aru stays at {token.aru}."
                    yield Duty(name, "on_message", text)
            text = f"All nodes have message {token.aru + 1}, but token.aru doesn't catch up."
            yield Duty(token.lowered_by or first_node, "update_and_pass", text)

    def _iter_discard_duties(self, token: TokenState) -> Iterator[Duty]:
        if self._exercise < DISCARD:
            return
        discardable_seq = min(token.aru, *(member.delivered_seq for member in self._members.values()))
        for name, member in self._members.items():
            seq = min((*member.node.copies, *self._list_other_copies(member)), default=None)
            if seq is not None and seq <= discardable_seq:
                yield Duty(name, "receive", f"All nodes have message {seq}, but {name} keeps its copy.")

    def _list_other_copies(self, member: Member) -> set[int]:
        """Return the sequence numbers of the messages that the code keeps outside `node.copies`.

        The result is empty if there are only a few, such as the last message received.
        """
        stored = self._stored_elsewhere[member.name]
        if len(stored) > _MAX_LEFTOVERS:
            gc.collect()  # Otherwise, the result would depend on when Python frees reference cycles.
            stored.intersection_update(member.referenced)
        return stored if len(stored) > _MAX_LEFTOVERS else set()
