"""Runs one attack on a minimal ring on which every node runs the learner's code.

Time is measured in token visits.
"""

import random
from collections import Counter
from itertools import cycle
from types import CodeType

from msgspec.structs import replace

from totemviz.activities.exercises.api import freeze_token
from totemviz.activities.exercises.attacks import PATIENCE_LAPS, Attack, FaultKind
from totemviz.activities.exercises.catalog import STAGES, WORDS, list_called_functions
from totemviz.activities.exercises.member import Call, Member
from totemviz.activities.exercises.reports import Mistake, MistakeError, Packet, TokenState
from totemviz.activities.exercises.rules import Referee
from totemviz.activities.exercises.storyboard import Storyboard

_BASE_STEPS = 10_000
_STEPS_PER_MESSAGE = 5_000
"""The extra steps (loop iterations and function calls) that each call is allowed for each message in the test."""
_QUIET_LAPS = 2
"""The number of consecutive laps with no pending duties or messages after which a test ends."""


class AttackTrial:
    """One run of an attack under the rules of an exercise. Call `run` once.

    Args:
        code: The learner's compiled file.
        exercise: The number of the exercise.
        attack: The messages and the faults.
        storyboard: The storyboard to record the run in, or None for a much faster run.

    Attributes:
        call_count: The number of calls so far, which is a machine-independent measure of the work done.
    """

    def __init__(self, code: CodeType, exercise: int, attack: Attack, storyboard: Storyboard | None = None) -> None:
        self.call_count = 0
        self._attack = attack
        self._storyboard = storyboard
        self._functions = list_called_functions(exercise)
        self._stages = [function for function in STAGES if function in self._functions]
        max_steps = _BASE_STEPS + _STEPS_PER_MESSAGE * len(attack.sends)
        self._members = {
            name: Member(
                code, name, attack.members, attack.start_seq, max_steps=max_steps, is_recorded=bool(storyboard)
            )
            for name in attack.members
        }
        self._referee = Referee(exercise, self._members)
        self._token = TokenState(attack.start_seq, attack.start_seq)
        self._visit = 0
        self._words = cycle(WORDS)
        self._sends = Counter(attack.sends)
        """The number of messages that have yet to be queued, by visit."""
        first_seq = attack.start_seq + 1
        self._faults = {(fault.kind, first_seq + fault.message, fault.target): fault.visits for fault in attack.faults}
        """The duration of each fault in visits, keyed by fault kind, sequence number, and target."""
        self._origins: dict[int, tuple[str, int]] = {}
        """The original sender of each message and the visit in which it was sent, by sequence number."""
        self._arrivals: dict[int, list[Packet]] = {}
        """The packets in flight, by the visit after which they arrive."""

    def run(self) -> Mistake | None:
        """Run the test, and return the first mistake, or None if the test passes."""
        random.seed(0)  # Keep the run reproducible even if the learner's code uses random numbers.
        if self._storyboard:
            self._storyboard.begin([member.take_snapshot() for member in self._members.values()])
        try:
            for member in self._members.values():
                self._finish(member.start())
            self._run_laps()
        except MistakeError as error:
            return error.mistake
        return None

    def _run_laps(self) -> None:
        quiet_laps = 0
        while quiet_laps < _QUIET_LAPS:
            for member in self._members.values():
                self._run_visit(member)
            duties = self._referee.end_lap(self._token)
            if duty := next(filter(self._referee.is_overdue, duties), None):
                if self._storyboard:
                    self._storyboard.end_after_waiting(duty.node, duty.function, PATIENCE_LAPS)
                raise MistakeError(Mistake(f"{duty.text} The test waited for {PATIENCE_LAPS} laps."))
            is_busy = duties or self._arrivals or self._sends
            quiet_laps = 0 if is_busy else quiet_laps + 1

    def _run_visit(self, member: Member) -> None:
        member.take_token(self._token)
        words = [next(self._words) for _ in range(self._sends.pop(self._visit, 0))]
        for word in words:
            member.enqueue(word)
        if self._storyboard:
            self._storyboard.begin_visit(member.take_snapshot(), words)
        for function in self._stages:
            call = member.run_stage(function)
            if call.sent or call.resent:
                self._send(member, call)
            else:
                self._finish(call)
        self._token = freeze_token(member.token)
        for packet in self._arrivals.pop(self._visit, ()):
            self._receive(packet)
        self._visit += 1

    def _send(self, member: Member, call: Call) -> None:
        """Put a call's messages on the network. The sender receives its new messages immediately."""
        name = member.name
        self._origins |= dict.fromkeys(call.sent, (name, self._visit))
        targets = self._attack.members.replace(name, "")
        packets = [
            Packet(name, target, seq, member.words[seq]) for target in targets for seq in call.resent + call.sent
        ]
        if self._storyboard:
            self._storyboard.packets += packets
        self._finish(call)
        transmitted = []
        for packet in packets:
            transmitted += self._transmit(packet)
        if self._storyboard:
            self._storyboard.add_faults([packet for packet in transmitted if packet.fault])
        for seq in call.sent:
            self._receive(Packet(name, name, seq, member.words[seq]))

    def _transmit(self, packet: Packet) -> list[Packet]:
        """Apply the attack's faults to a packet, and schedule its arrival unless it is lost.

        Return the packet and any duplicate, each marked with the fault that affected it.
        """
        key = packet.seq, packet.target
        sender, first_visit = self._origins[packet.seq]
        is_sender = packet.target == sender
        loss_end_visit = first_visit + self._faults.get((FaultKind.LOSS, *key), 0)
        if self._visit < loss_end_visit and not is_sender:
            return [replace(packet, fault=FaultKind.LOSS)]
        delay = self._faults.pop((FaultKind.DELAY, *key), 0)
        first_copy = replace(packet, fault=FaultKind.DELAY) if delay else packet
        copies_by_delay = {delay: first_copy}
        duplicate_delay = self._faults.pop((FaultKind.DUPLICATE, *key), 0)
        if duplicate_delay:
            copies_by_delay[delay + duplicate_delay] = replace(packet, fault=FaultKind.DUPLICATE)
        for visits, copy in copies_by_delay.items():
            self._arrivals.setdefault(self._visit + visits, []).append(copy)
        return list(copies_by_delay.values())

    def _receive(self, packet: Packet) -> None:
        if self._storyboard:
            self._storyboard.note_arrival(packet)
        if "on_message" in self._functions:
            sender, _ = self._origins[packet.seq]
            self._finish(self._members[packet.target].receive_message(packet.seq, sender, packet.word))

    def _finish(self, call: Call) -> None:
        self.call_count += 1
        mistake = call.mistake or self._referee.judge(call)
        if self._storyboard:
            self._storyboard.add_call(call)
        if mistake:
            raise MistakeError(mistake)
