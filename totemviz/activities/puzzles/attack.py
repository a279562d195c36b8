"""An attack, which is one attempt at a level. It runs the simulation, and stops at each turn for the learner's move.

A turn can begin in the middle of the simulation, for example while a packet is in flight. The attack is therefore
written as a generator, which is suspended at each turn. Start reading at `PuzzleAttack._run`.
"""

from collections import deque
from collections.abc import Generator, Iterable, Iterator, Sequence
from itertools import count

from totemviz.activities.puzzles.cluster import OBSERVED_TYPES, PuzzleCluster
from totemviz.activities.puzzles.goals import Verdict
from totemviz.activities.puzzles.level import MAX_MOVES, Level
from totemviz.activities.puzzles.moments import MomentRecorder, NotableMoment
from totemviz.activities.puzzles.moves import NODE_IDS, QUIET, Cue, CueKind, Move, Node, Target, Turn, Verb
from totemviz.activities.puzzles.packets import Packet, PacketNamer
from totemviz.events import events as ev
from totemviz.protocols.totem.config import ProtocolRule

MAX_EVENTS = 300_000
"""The number of events that ends an attack. The longest bundled level needs a fifth of them."""

RUNAWAY = Verdict(False, "The simulation was stopped, because the cluster never settled.")

type _Turns = Generator[Turn, Move | None]
"""A generator for part of an attack. It yields each turn and receives the learner's move, or None for a pass."""


class PuzzleAttack:
    """One attempt at a level. A new attack has a booted cluster, and `start` runs it to the first turn.

    Args:
        level: The level.
        has_rule: Whether the level's rule is on, as it is in the replay.

    Attributes:
        cluster: The cluster under attack.
        moves: The moves so far.
        targets: The target of each move.
        turn: The turn at which the run is waiting, or None before the start and after the end.
        verdict: The result, or None until the attack has ended.
    """

    def __init__(self, level: Level, *, has_rule: bool = False) -> None:
        self.level = level
        self.cluster = PuzzleCluster(level.build_scenario(has_rule=has_rule))
        self._namer = PacketNamer()
        follows_aru = level.rule == ProtocolRule.SECOND_ARU_READING
        self._recorder = MomentRecorder(self.cluster, self._namer.packets, follows_aru=follows_aru)
        self.moves: list[Move] = []
        self.targets: list[Target] = []
        self.turn: Turn | None = None
        self.verdict: Verdict | None = None
        self._next_event_id = self.cluster.world.event_count
        self._turn_numbers = count()
        self._queued_turns: deque[list[Target]] = deque()
        """The targets of each turn that an event has opened, but that the learner hasn't been offered yet."""
        self._turns = self._run()

    @property
    def moments(self) -> list[NotableMoment]:
        """The notable moments so far, in order."""
        return self._recorder.moments

    @property
    def is_won(self) -> bool:
        """Whether the attack has ended, and has reached the level's goal."""
        return self.verdict is not None and self.verdict.is_won

    def start(self) -> None:
        """Run to the first turn."""
        self.turn = next(self._turns, None)

    def decide(self, move: Move | None) -> None:
        """Make one of the moves in `turn.moves`, or pass with None, and run to the next decision or to the end."""
        assert self.turn is not None and (move is None or move in self.turn.moves)
        try:
            self.turn = self._turns.send(move)
        except StopIteration:
            self.turn = None

    def follow(self, moves: Iterable[Move]) -> Iterator[Turn]:
        """Run the whole attack, making each move when it becomes possible. A move whose moment never comes is skipped.

        Yields:
            The turns that remain after the last move. The attack advances only while they are iterated.
        """
        pending = list(moves)
        self.start()
        while self.turn is not None:
            if not pending:
                yield self.turn
            move = next((move for move in pending if move in self.turn.moves), None)
            if move is not None:
                pending.remove(move)
            self.decide(move)

    @classmethod
    def play(cls, level: Level, moves: Iterable[Move], *, has_rule: bool = False) -> PuzzleAttack:
        """Return a finished attack with the given moves. See `follow`."""
        attack = cls(level, has_rule=has_rule)
        for _ in attack.follow(moves):
            pass
        return attack

    def _run(self) -> _Turns:
        """Play the level from its opening writes to the verdict."""
        level = self.level
        yield from self._write_and_settle(level.opening)
        # If the level has closing writes, the goal can't be evaluated until they finish.
        while level.closing or not self._is_goal_reached():
            move_count = len(self.moves)
            yield from self._offer_turn(_list_node_targets(QUIET))
            has_passed = len(self.moves) == move_count
            if has_passed:
                yield from self._write_and_settle(level.closing)
                yield from self._simulate(level.wait)
                break
            yield from self._simulate(level.settle)
        self._recorder.note_end()
        is_runaway = self.cluster.world.event_count > MAX_EVENTS
        self.verdict = RUNAWAY if is_runaway else level.goal.check(self.cluster)

    def _is_goal_reached(self) -> bool:
        return self.level.goal.check(self.cluster).is_won

    def _write_and_settle(self, nodes: Sequence[Node]) -> _Turns:
        """Let the admins of some nodes write at the same time, and let the cluster settle."""
        for node in nodes:
            if self.cluster.allows(Verb.WRITE, node):
                self.cluster.write(node)
                self._process_new_events()
                self._recorder.note_write(node)
        yield from self._simulate(self.level.settle if nodes else 0)

    def _simulate(self, duration_ns: int) -> _Turns:
        """Run the cluster one scheduler step at a time, and offer each turn before the next step."""
        world = self.cluster.world
        end_ns = world.now_ns + duration_ns
        while world.event_count <= MAX_EVENTS:
            while self._queued_turns:
                yield from self._offer_turn(self._queued_turns.popleft())
            next_ns = world.next_ns
            if next_ns is None or next_ns > end_ns:
                world.run_until(end_ns)
                return
            world.step()
            self._process_new_events()

    def _process_new_events(self) -> None:
        """Record the new events, and queue one turn per acknowledged write and one per batch of sent packets."""
        world = self.cluster.world
        packet_targets: list[Target] = []
        for event in world.timeline.iter_range(self._next_event_id, world.event_count):
            body = event.body
            if type(body) is ev.DatagramSent:
                if packet := self._namer.name(event.id, body):
                    packet_targets += _list_packet_targets(packet)
            elif type(body) in OBSERVED_TYPES:
                acknowledged = self.cluster.observe(event)
                if acknowledged is not None:
                    self._queued_turns.append(_list_node_targets(Cue(CueKind.OK, acknowledged.value)))
            self._recorder.observe(event)
        self._next_event_id = world.event_count
        if packet_targets:
            self._queued_turns.append(packet_targets)

    def _offer_turn(self, candidates: Sequence[Target]) -> _Turns:
        """Wait for moves until the learner passes or no move is possible. A move on a node ends the turn.

        Once the attack is certain to win, there are no more turns.
        """
        if self.level.goal.is_permanent and self._is_goal_reached():
            return
        number = next(self._turn_numbers)
        # A turn shows all nodes, but only the packets that allow a move at the start of the turn.
        shown = [target for target in candidates if not target.cue.is_packet or self._list_verbs(target)]
        while len(self.moves) < MAX_MOVES:
            turn = Turn(number, tuple(target._replace(verbs=self._list_verbs(target)) for target in shown))
            if not turn.moves:
                return
            move = yield turn
            if move is None:
                return
            target = next(target for target in shown if target.make_move(move.verb) == move)
            self._make_move(move, target)
            if not move.cue.is_packet:
                return

    def _make_move(self, move: Move, target: Target) -> None:
        self.moves.append(move)
        self.targets.append(target)
        self.cluster.apply(move, target.sent_event)
        self._recorder.note_move(move, target.sent_event)
        self._process_new_events()

    def _list_verbs(self, target: Target) -> tuple[Verb, ...]:
        """Return the actions that are currently available for a target. Each packet allows only one move."""
        if target.cue.is_packet:
            is_already_lost = self.cluster.isolated in (target.source, target.node)
            if is_already_lost or target in self.targets:
                return ()
        verbs = self.level.moves.list_verbs(target.cue.kind)
        return tuple(verb for verb in verbs if self.cluster.allows(verb, target.node))


def _list_node_targets(cue: Cue) -> list[Target]:
    return [Target(cue, node, source=node) for node in NODE_IDS]


def _list_packet_targets(packet: Packet) -> list[Target]:
    return [Target(packet.cue, node, packet.source, packet.sent_event) for node in packet.recipients]
