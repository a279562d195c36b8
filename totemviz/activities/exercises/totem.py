"""A Totem node that uses the learner's code for the four stages of a token visit and for message delivery.

Membership, recovery, timers, duplicate tokens, and flow control still use the built-in code. The node also keeps its
own copies of the messages, so recovery never depends on the learner's variables. The learner's code is restarted for
each new membership.
"""

from contextlib import suppress
from string import ascii_uppercase
from types import CodeType
from typing import ClassVar

from totemviz.activities.exercises.member import Call, Member
from totemviz.activities.exercises.reports import MistakeError, TokenState
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import ordering, wire
from totemviz.protocols.totem import token as built_in
from totemviz.protocols.totem.config import RETRANSMIT_ENTRIES_MAX
from totemviz.protocols.totem.sort_queue import StoredMessage
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.states import OPERATIONAL
from totemviz.sentinels import ALL_NODES

NODE_NAMES = dict(enumerate(ascii_uppercase, 1))
_NODE_IDS = {name: nodeid for nodeid, name in NODE_NAMES.items()}
_MESSAGE_TEXT = "data"
"""The text of every message that the learner's code sees. The real payloads stay in the built-in code."""
_MAX_STEPS = 1_000_000


class CallEnded(totem.Observation, frozen=True, tag="call_ended"):
    """An effect that marks the end of a call to the learner's code. It must not be added to a timeline."""

    call: Call
    members: str


def create_totem_type(learner_code: CodeType) -> type[TotemStateMachine]:
    """Return a replacement for `TotemStateMachine` that runs the learner's compiled file.

    Its effects include a `CallEnded` for each call. The caller must stop the node if that call has a mistake.
    """

    class BoundTotem(_LearnerTotem):
        code = learner_code

    return BoundTotem


class _LearnerTotem(TotemStateMachine):
    """A state machine that passes the tokens and messages of an operational ring to the learner's `code`."""

    code: ClassVar[CodeType]
    _member: Member  # The node that runs the learner's code.
    _member_ring_id: totem.RingId | None = None  # The membership for which `_member` was started.

    def _dispatch_message(self, message: wire.TotemMessage, datagram: bytes) -> None:
        # The exercises don't cover single-node rings, so the built-in code handles them.
        has_shared_ring = self.state is OPERATIONAL and len(self.members) > 1
        is_ring_traffic = isinstance(message, wire.Token | wire.Mcast) and message.ring_id == self.ring_id
        if not (has_shared_ring and is_ring_traffic):
            super()._dispatch_message(message, datagram)
            return
        assert isinstance(message, wire.Token | wire.Mcast)
        with suppress(MistakeError):  # The `CallEnded` effect reports the mistake.
            if self._member_ring_id != self.ring_id:
                self._start()
            if isinstance(message, wire.Token):
                self._handle_token(message)
            elif message.nodeid != self.nodeid and message.encapsulated != wire.ENCAPSULATED:
                # `_multicast` has handled the node's own messages, and encapsulated ones are left over from recovery.
                self._receive_message(StoredMessage(message, datagram))

    def _start(self) -> None:
        """Start the learner's file, and hand it the messages that arrived during recovery."""
        self._member_ring_id = self.ring_id
        members = "".join(NODE_NAMES[nodeid] for nodeid in self.members)
        start_seq = self.high_delivered
        name = NODE_NAMES[self.nodeid]
        member = Member(self.code, name, members, start_seq, max_steps=_MAX_STEPS, is_recorded=True)
        self._member = member
        self._finish(member.start())
        for seq, stored in sorted(self.regular.slots.items()):
            if seq > start_seq:
                self._receive_message(stored)
            else:
                member.node.copies[seq] = member.get_message(seq, NODE_NAMES[stored.mcast.nodeid], _MESSAGE_TEXT)

    def _receive_message(self, stored: StoredMessage) -> None:
        seq = stored.mcast.seq
        if self.regular.in_range(seq) and seq not in self.regular:
            self.regular.insert(seq, stored)
            self.high_seq_received = max(self.high_seq_received, seq)
        ordering.advance_aru(self)
        self._finish(self._member.receive_message(seq, NODE_NAMES[stored.mcast.nodeid], _MESSAGE_TEXT))

    def _handle_token(self, token: wire.Token) -> None:
        is_accepted = built_in.accept_token(self, token)
        if not is_accepted:
            return
        requests = tuple(seq for _, seq in token.rtr)
        self._member.take_token(TokenState(token.seq, token.aru, NODE_NAMES.get(token.aru_addr), requests))

        built_in.receive(self, token)
        self._finish(self._member.run_stage("receive"))
        allowance = built_in.calculate_allowance(self, token)
        resent = self._retransmit(allowance)
        sent = self._multicast(token, allowance - resent)
        self._update_and_pass(token, resent + sent)

    def _retransmit(self, allowance: int) -> int:
        call = self._member.run_stage("retransmit")
        slots = self.regular.slots
        self.out += (totem.SendPacket(ALL_NODES, slots[seq].datagram) for seq in call.resent if seq in slots)
        requested = {*call.after.token.rtr} - {*self._member.arrived_token.rtr}
        self.out.append(totem.RetransmitChecked(tuple(call.resent), tuple(sorted(requested)), (), allowance))
        self._finish(call)
        return len(call.resent)

    def _multicast(self, token: wire.Token, allowance: int) -> int:
        queue = self.get_active_send_queue()
        # Flow control works by offering the learner's code only the messages that fit in the window.
        offered_count = min(len(queue), allowance)
        for _ in range(offered_count - len(self._member.unsent)):
            self._member.enqueue(_MESSAGE_TEXT)
        call = self._member.run_stage("multicast")
        for seq in call.sent:
            built_in.send_message(self, queue.popleft(), seq)
        self.out.append(totem.MessagesMulticast(token.seq + 1, len(call.sent), len(queue)))
        self._finish(call)
        for seq in call.sent:
            self._receive_message(self.regular.slots[seq])
        return len(call.sent)

    def _update_and_pass(self, token: wire.Token, sent: int) -> None:
        self._finish(self._member.run_stage("update_and_pass"))
        fields = self._member.token
        token.seq = fields.seq
        token.aru = fields.aru
        token.aru_addr = _NODE_IDS[fields.lowered_by] if fields.lowered_by else 0
        token.rtr = tuple((self.ring_id, seq) for seq in fields.rtr)[:RETRANSMIT_ENTRIES_MAX]
        hold = self.token_held and self.is_rep
        built_in.update_flow_control(self, token, sent)
        built_in.pass_token(self, token, hold)
        built_in.finish_visit(self, hold)

    def _finish(self, call: Call) -> None:
        """Emit the deliveries of a call, followed by `CallEnded`. Raise `MistakeError` after a mistake."""
        for seq in call.delivered:
            self.high_delivered = seq
            self.out += ordering.make_delivery(self.regular.slots[seq].mcast, seq)
        self.out.append(CallEnded(call, self._member.members))
        if call.mistake:
            raise MistakeError(call.mistake)
