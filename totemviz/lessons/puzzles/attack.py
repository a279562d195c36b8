"""One attempt at a level, which runs the simulation from turn to turn."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Sequence
from itertools import count
from typing import TypeAlias

from totemviz.events import events as ev
from totemviz.lessons.puzzles.cluster import OBSERVED_TYPES, PuzzleCluster
from totemviz.lessons.puzzles.goals import Verdict
from totemviz.lessons.puzzles.level import MAX_MOVES, Level
from totemviz.lessons.puzzles.moves import NODE_IDS, QUIET, Cue, CueKind, Move, Node, Target, Turn, Verb
from totemviz.lessons.puzzles.packets import PacketNamer
from totemviz.lessons.puzzles.story import Story

MAX_EVENTS = 300_000
"""The number of events that ends an attack. The longest bundled level needs a fifth of them."""

RUNAWAY = Verdict(False, "The simulation was stopped, because the cluster never settled.")

_Turns: TypeAlias = Generator[Turn, Move | None, None]
"""A part of an attack. It yields each turn, and receives the learner's move, or None for no further move."""


class PuzzleAttack:
    """One attempt at a level. A new attack has a booted cluster, and `start` runs it to the first turn.

    Args:
        level: The level.
        has_rule: Whether the level's rule is on, as it is in the replay.

    Attributes:
        cluster: The cluster under attack.
        story: The notable moments so far.
        moves: The moves so far.
        targets: The target of each move.
        turn: The turn at which the run is waiting, or None before the start and after the end.
        verdict: The result, or None until the attack has ended.
    """

    def __init__(self, level: Level, *, has_rule: bool = False) -> None:
        self.level = level
        self.cluster = PuzzleCluster(level.build_scenario(has_rule=has_rule))
        self._namer = PacketNamer()
        self.story = Story(self.cluster, self._namer.packets, follows_aru=level.rule == "second_aru_reading")
        self.moves: list[Move] = []
        self.targets: list[Target] = []
        self.turn: Turn | None = None
        self.verdict: Verdict | None = None
        self._observed_count = self.cluster.world.event_count
        self._turn_numbers = count()
        self._waiting_targets: list[list[Target]] = []
        self._script = self._run()

    @property
    def is_won(self) -> bool:
        """Whether the attack has ended, and has reached the level's goal."""
        return self.verdict is not None and self.verdict.is_won

    def start(self) -> None:
        """Run to the first turn."""
        self.turn = next(self._script, None)

    def decide(self, move: Move | None) -> None:
        """Make one of the moves in `turn.moves`, or pass with None, and run to the next decision or to the end."""
        assert self.turn is not None and (move is None or move in self.turn.moves)
        try:
            self.turn = self._script.send(move)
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
        level = self.level
        cluster = self.cluster
        yield from self._write(level.opening)
        while level.closing or not level.goal.check(cluster).is_won:
            moves_before = len(self.moves)
            yield from self._offer(self._list_nodes(QUIET))
            if len(self.moves) == moves_before:
                yield from self._write(level.closing)
                yield from self._simulate(level.wait)
                break
            yield from self._simulate(level.settle)
        self.story.note_end()
        self.verdict = RUNAWAY if cluster.world.event_count > MAX_EVENTS else level.goal.check(cluster)

    def _write(self, nodes: Sequence[Node]) -> _Turns:
        """Let the admins of some nodes write at the same time, and let the cluster settle."""
        for node in nodes:
            if self.cluster.allows(Verb.WRITE, node):
                self.cluster.write(node)
                self._observe()
                self.story.note_write(node)
        yield from self._simulate(self.level.settle if nodes else 0)

    def _simulate(self, duration_ns: int) -> _Turns:
        world = self.cluster.world
        end_ns = world.now_ns + duration_ns
        while world.event_count <= MAX_EVENTS:
            while self._waiting_targets:
                yield from self._offer(self._waiting_targets.pop(0))
            if (next_ns := world.next_ns) is None or next_ns > end_ns:
                world.run_until(end_ns)
                return
            world.step()
            self._observe()

    def _observe(self) -> None:
        """Process the new events, and queue the turns that they open. Packets that are sent together share a turn."""
        world = self.cluster.world
        packets = list[Target]()
        for event in world.timeline.iter_range(self._observed_count, world.event_count):
            body = event.body
            if type(body) is ev.DatagramSent:
                if packet := self._namer.name(event.id, body):
                    packets += [Target(packet.cue, node, (), packet.source, event.id) for node in packet.recipients]
            elif type(body) in OBSERVED_TYPES and (write := self.cluster.observe(event)):
                self._waiting_targets.append(self._list_nodes(Cue(CueKind.OK, write.value)))
            self.story.observe(event)
        self._observed_count = world.event_count
        if packets:
            self._waiting_targets.append(packets)

    def _list_nodes(self, cue: Cue) -> list[Target]:
        return [Target(cue, node, (), node) for node in NODE_IDS]

    def _offer(self, candidates: Sequence[Target]) -> _Turns:
        """Wait for moves until the learner passes or none is possible. A move on a node ends its turn.

        Once the attack is certain to win, there are no more turns.
        """
        if self.level.goal.is_permanent and self.level.goal.check(self.cluster).is_won:
            return
        number = next(self._turn_numbers)
        candidates = [target for target in candidates if not target.cue.is_packet or self._list_verbs(target)]
        while len(self.moves) < MAX_MOVES:
            turn = Turn(number, tuple(target._replace(verbs=self._list_verbs(target)) for target in candidates))
            if not turn.moves or (move := (yield turn)) is None:
                return
            target = next(target for target in candidates if target.make_move(move.verb) == move)
            self.moves.append(move)
            self.targets.append(target)
            self.cluster.apply(move, target.sent_event)
            self.story.note_move(move, target.sent_event)
            self._observe()
            if not move.cue.is_packet:
                return

    def _list_verbs(self, target: Target) -> tuple[Verb, ...]:
        if target.cue.is_packet and (target in self.targets or self.cluster.isolated in (target.source, target.node)):
            return ()
        verbs = self.level.moves.list_verbs(target.cue.kind)
        return tuple(verb for verb in verbs if self.cluster.allows(verb, target.node))
