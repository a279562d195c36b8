"""The test cases for the exercises. Each one, called an attack, specifies the messages and the network faults.

Time is measured in token visits.
"""

from collections.abc import Iterator, Sequence
from enum import StrEnum, auto
from itertools import product
from random import Random

import msgspec
from msgspec.structs import replace

PATIENCE_LAPS = 20
"""The number of laps that a test waits for each expected action.

For comparison, corosync waits 5 laps before it requests a retransmission.
"""

_LONG_LAPS = PATIENCE_LAPS + 5
"""The length of a long outage or a steady load. It exceeds `PATIENCE_LAPS`, so code can't pass by waiting it out."""

_DEFAULT_RING = "ABC"
_RINGS = (_DEFAULT_RING, "AB", "ABCD", "ABCDE", "BC", "ACE")
_DEFAULT_START_SEQ = 41
_START_SEQS = (_DEFAULT_START_SEQ, 0, 8, 254)

_SMALL_SENDS = ((0,), (0, 1), (0, 0, 0), (1, 2))
_SMALL_FAULT_VISITS = (1, 4)
"""The values of `Attack.sends` and `Fault.visits` in the tests with only a few messages."""

_MAX_RANDOM_LAPS = 4
_MAX_RANDOM_MESSAGES = 8
_RANDOM_FAULT_RATES = (0.1, 0.2, 0.4)


class FaultKind(StrEnum):
    """What the network does to a message on its way to one node."""

    LOSS = auto()
    DELAY = auto()
    DUPLICATE = auto()


class Fault(msgspec.Struct, frozen=True):
    """A network fault that affects one message on its way to one node.

    Attributes:
        message: The zero-based index of the message, in sequence number order.
        target: The name of the receiver.
        visits: How late the packet or its duplicate arrives, in token visits. A loss lasts for that many visits, so
            it can also affect a resent packet.
    """

    kind: FaultKind
    message: int
    target: str
    visits: int = 1


class Attack(msgspec.Struct, frozen=True):
    """A test case, which consists of a ring, the messages to send, and the network faults.

    Attributes:
        members: The names of the nodes in ring order, with one letter each. The first node starts with the token.
        sends: For each message, the zero-based index of a token visit, in ascending order. The visited node queues the
            message just before that visit.
        start_seq: The last sequence number that was used before the test.
    """

    members: str = _DEFAULT_RING
    sends: tuple[int, ...] = ()
    faults: tuple[Fault, ...] = ()
    start_seq: int = _DEFAULT_START_SEQ

    def list_packets(self) -> list[tuple[int, str]]:
        """Return a (message, target) pair for each packet that a fault can affect."""
        senders = [self.members[visit % len(self.members)] for visit in self.sends]
        return [(message, name) for message, sender in enumerate(senders) for name in self.members if name != sender]


def iter_rings(sends: tuple[int, ...]) -> Iterator[Attack]:
    """Yield a fault-free test for each combination of ring size and initial sequence number."""
    for start_seq, members in product(_START_SEQS, _RINGS):
        yield Attack(members, sends, start_seq=start_seq)


def iter_small_attacks(kinds: Sequence[FaultKind]) -> Iterator[Attack]:
    """Yield tests with only a few messages, first without faults and then with each possible single fault."""
    loads = [Attack(sends=sends) for sends in _SMALL_SENDS]
    yield from loads
    for kind, visits, load in product(kinds, _SMALL_FAULT_VISITS, loads):
        for message, target in reversed(load.list_packets()):
            yield replace(load, faults=(Fault(kind, message, target, visits),))


def iter_long_attacks(kinds: Sequence[FaultKind], members: str, target: str, burst_size: int) -> Iterator[Attack]:
    """Yield tests with a long idle period, a burst, or a steady load.

    Each load is tested without faults, and then with faults that affect the packets for `target`.
    """
    long_visits = _LONG_LAPS * len(members)
    idle_period = (0, long_visits)
    burst = (0,) * burst_size
    steady_load = tuple(range(long_visits))
    for sends in idle_period, burst, steady_load:
        load = Attack(members, sends)
        yield load
        for kind in kinds:
            brief_fault = Fault(kind, message=0, target=target)
            yield replace(load, faults=(brief_fault,))
            yield replace(load, faults=(replace(brief_fault, visits=long_visits),))
            faults_for_all = tuple(Fault(kind, message, target, visits=2) for message in range(len(sends)))
            yield replace(load, faults=faults_for_all)


def iter_random_attacks(kinds: Sequence[FaultKind], seeds: range) -> Iterator[Attack]:
    """Yield one test for each seed, on rings of two to five nodes."""
    for seed in seeds:
        rng = Random(seed)
        members = rng.choice(_RINGS)
        visits = range(rng.randint(1, _MAX_RANDOM_LAPS) * len(members))
        sends = tuple(sorted(rng.choices(visits, k=rng.randint(1, _MAX_RANDOM_MESSAGES))))
        load = Attack(members, sends, start_seq=rng.choice(_START_SEQS))
        fault_rate = rng.choice(_RANDOM_FAULT_RATES)
        faults = [
            Fault(kind, message, target, 1 + rng.choice(visits))
            for kind, (message, target) in product(kinds, load.list_packets())
            if rng.random() < fault_rate
        ]
        yield replace(load, faults=tuple(faults))


def iter_simpler_attacks(attack: Attack) -> Iterator[Attack]:
    """Yield variants of an attack that have fewer messages, faults, nodes, or laps. Larger reductions come first."""
    faults = attack.faults
    for part in _iter_parts(len(faults)):
        yield replace(attack, faults=faults[: part.start] + faults[part.stop :])
    for part in _iter_parts(len(attack.sends)):
        yield _remove_messages(attack, part)
    if len(attack.members) > len(_DEFAULT_RING):
        yield from (_remove_member(attack, name) for name in reversed(attack.members))
    yield from _iter_earlier_sends(attack)
    yield from _iter_shorter_faults(attack)
    if attack.start_seq != _DEFAULT_START_SEQ:
        yield replace(attack, start_seq=_DEFAULT_START_SEQ)


def _iter_earlier_sends(attack: Attack) -> Iterator[Attack]:
    """Yield variants in which a message and all later ones are sent one lap or one visit earlier."""
    sends = attack.sends
    lap_visits = len(attack.members)
    for index, distance in product(range(len(sends)), (lap_visits, 1)):
        previous_visit = sends[index - 1] if index > 0 else 0
        if sends[index] - distance >= previous_visit:
            moved = tuple(visit - distance for visit in sends[index:])
            yield replace(attack, sends=sends[:index] + moved)


def _iter_shorter_faults(attack: Attack) -> Iterator[Attack]:
    """Yield variants in which one fault lasts half as long, or is one visit shorter."""
    faults = attack.faults
    for index, fault in enumerate(faults):
        for visits in sorted({fault.visits // 2, fault.visits - 1} - {0}):
            yield replace(attack, faults=(*faults[:index], replace(fault, visits=visits), *faults[index + 1 :]))


def _iter_parts(length: int) -> Iterator[range]:
    """Yield index ranges that cover a whole sequence, then its halves, and so on, down to single items."""
    size = length
    while size:
        yield from (range(stop - size, stop) for stop in range(length, size - 1, -size))
        size //= 2


def _remove_messages(attack: Attack, part: range) -> Attack:
    earlier = [fault for fault in attack.faults if fault.message < part.start]
    later = [replace(fault, message=fault.message - len(part)) for fault in attack.faults if fault.message >= part.stop]
    return replace(attack, sends=attack.sends[: part.start] + attack.sends[part.stop :], faults=(*earlier, *later))


def _remove_member(attack: Attack, name: str) -> Attack:
    """Return a copy of an attack without the node `name`.

    The next node in the ring sends the removed node's messages, and the remaining nodes are renamed, starting at A.
    """
    size = len(attack.members)
    first_visit = attack.members.index(name)
    names = dict(zip(attack.members.replace(name, ""), "ABCD", strict=False))
    # Send each message earlier by the number of preceding visits to the removed node.
    sends = tuple(visit - len(range(first_visit, visit, size)) for visit in attack.sends)
    faults = tuple(replace(fault, target=names[fault.target]) for fault in attack.faults if fault.target != name)
    return replace(attack, members="".join(names.values()), sends=sends, faults=faults)
