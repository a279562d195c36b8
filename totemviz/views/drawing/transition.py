"""The frames between two finished pictures, in which the sprites slide from their old places to their new ones.

A sprite's leg is the stage of its journey. Its goal is the destination region, which keeps its old content until the
sprite arrives. A transition only compares the sprites that the two pictures declare. If the pictures don't prove that a
sprite traveled, it jumps to its new position.
"""

import sys
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from itertools import accumulate, chain, groupby, pairwise, starmap
from typing import Any, NamedTuple

from rich.cells import cell_len

from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.sprite import Leg, Sprite

_MIN_CELLS = 3
"""The minimum length of a move in cells. A shorter move has no intermediate position."""

_LASTING_LEGS = Leg.TOKEN, Leg.STALL
"""The legs whose sprites stay visible after they reach their destinations."""

_NO_EVENT = -1
_AFTER_ALL_EVENTS = sys.maxsize


class Still(NamedTuple):
    """A finished picture of one point in a run.

    Attributes:
        run: The object that identifies the run, such as its timeline.
        event_id: The position in the run.
        list_arrivals: Takes an earlier event ID, and returns the event ID of each later arrival, by sprite key.
        is_time_lapse: Whether playback is fast-forwarding through this point.
    """

    canvas: Canvas
    run: object = None
    event_id: int = _NO_EVENT
    list_arrivals: Callable[[int], Mapping[Any, int]] = lambda _: {}
    is_time_lapse: bool = False

    def follows(self, other: Still) -> bool:
        """Return whether this picture shows the same run and layout as another one, at the same point or later."""
        return self.run is other.run and self.canvas.layout == other.canvas.layout and self.event_id >= other.event_id


class Move(NamedTuple):
    """The movement of one sprite from the position `start` to the position `end`.

    `event_id` is the event at which the sprite left or arrived, or `_NO_EVENT` if it has only advanced.
    """

    key: Hashable
    sprite: Sprite
    start: int
    end: int
    event_id: int

    @property
    def cells(self) -> list[Offset]:
        """The cells that the sprite crosses. At most one lap is included."""
        path = self.sprite.path
        distance = (self.end - self.start - 1) % len(path) + 1
        return [path[(self.start + step) % len(path)] for step in range(distance + 1)]

    @property
    def is_background(self) -> bool:
        """Whether this is a token move that runs in parallel with the sequence of other moves."""
        return self.sprite.leg is Leg.TOKEN and self.event_id == _NO_EVENT

    @property
    def has_arrived(self) -> bool:
        """Whether the move ends at the sprite's goal."""
        return self.sprite.leg is Leg.TOKEN or self.end == len(self.sprite.path) - 1


class _Chip(NamedTuple):
    """A moving sprite, and the cell that it has reached."""

    sprite: Sprite
    cell: Offset


class _TimedMove(NamedTuple):
    """A move, its cells sampled at equal time intervals, and its start and end as fractions of the transition."""

    move: Move
    track: list[Offset]
    start: float
    end: float


def list_moves(before: Still, after: Still) -> list[Move]:
    """Return the moves between two pictures, in chronological order."""
    if not after.follows(before):
        return []
    moves = [*_iter_advances(before, after), *_iter_arrivals(before, after)]
    if before.canvas.subject != after.canvas.subject:  # Until the arrival, a box would show the wrong file's value.
        moves = [move for move in moves if move.sprite.leg <= Leg.SEND]
    if any(move.sprite.leg is Leg.SEND for move in moves):
        moves = [part for move in moves for part in _pause_at_sender(move, before.event_id)]
    visible = [move for move in moves if move.end - move.start + 1 >= _MIN_CELLS]
    crossed = [cell for move in visible if move.sprite.leg not in _LASTING_LEGS for cell in move.cells]
    return sorted((_release_goal(move, crossed) for move in visible), key=lambda move: move.event_id)


def _release_goal(move: Move, crossed: Sequence[Offset]) -> Move:
    """Clear the goal of a token or a stall's red line if a message crosses it, and return the move.

    The message makes the goal's previous content obsolete, so that content must not stay on the screen.
    """
    is_outdated = move.sprite.leg in _LASTING_LEGS and any(starmap(move.sprite.goal.contains, crossed))
    return move._replace(sprite=move.sprite._replace(goal=Region())) if is_outdated else move


def _pause_at_sender(move: Move, since_id: int) -> list[Move]:
    """Split a token's move, so that it reaches the sender before all other moves, and leaves after them."""
    if not move.is_background:
        return [move]
    pause = min(max(move.start, move.sprite.origin), move.end)
    return [move._replace(end=pause, event_id=since_id), move._replace(start=pause, event_id=_AFTER_ALL_EVENTS)]


def _mark_in_flight(sprite: Sprite) -> Sprite:
    return sprite._replace(leg=Leg.FLIGHT) if sprite.leg is Leg.SEND else sprite


def _iter_advances(before: Still, after: Still) -> Iterator[Move]:
    """Yield the moves of the sprites that have advanced along their paths, or that have just left their origins."""
    for key, new in after.canvas.sprites.items():
        old = before.canvas.sprites.get(key)
        if old and _has_advanced(old, new):
            sprite = _mark_in_flight(old)._replace(goal=new.goal, origin=new.origin)
            yield Move(key, sprite, old.position, new.position, _NO_EVENT)
            continue
        is_same_journey = old is not None and old.departure == new.departure
        if new.departure > before.event_id and not is_same_journey:
            yield Move(key, new, new.origin, new.position, new.departure)


def _has_advanced(old: Sprite, new: Sprite) -> bool:
    return old.position < new.position and old.path == new.path and not old.is_lost


def _iter_arrivals(before: Still, after: Still) -> Iterator[Move]:
    """Yield the final moves of packets that have arrived and therefore don't appear in the later picture."""
    packets = {key: old for key, old in before.canvas.sprites.items() if old.leg is Leg.SEND and not old.is_lost}
    vanished = {key: packet for key, packet in packets.items() if key not in after.canvas.sprites}
    if not vanished:
        return
    arrivals = after.list_arrivals(before.event_id)
    for key, packet in vanished.items():
        if key in arrivals:
            yield Move(key, _mark_in_flight(packet), packet.position, len(packet.path) - 1, arrivals[key])


def _list_timed_cells(cells: Sequence[Offset]) -> list[Offset]:
    """Return a sprite's positions at equal time intervals. Crossing a row takes as long as crossing two columns."""
    paced = [cells[0]]
    for previous, cell in pairwise(cells):
        if cell.y != previous.y:
            paced.append(previous)
        paced.append(cell)
    return paced


def _iter_phases(moves: Sequence[Move]) -> Iterator[list[Move]]:
    """Yield the groups of moves that are shown together, in order.

    Nodes receive a message independently of each other, so each leg from the network to the disk is shown on all
    nodes simultaneously. All other moves keep the order of their events.
    """
    for is_inbound, run in groupby(moves, lambda move: Leg.FLIGHT <= move.sprite.leg <= Leg.FLUSH):
        ordered = list(run)
        if is_inbound:
            ordered.sort(key=_identify_phase)
        for _, phase in groupby(ordered, _identify_phase):
            yield list(phase)


def _identify_phase(move: Move) -> int:
    """Return a key that simultaneous moves share. The red lines of a stall grow one at a time."""
    return move.event_id if move.sprite.leg is Leg.STALL else move.sprite.leg


def _schedule(moves: Sequence[Move]) -> Iterator[_TimedMove]:
    """Yield each move with its timing. A background move lasts for the whole transition."""
    yield from (_TimedMove(move, _list_timed_cells(move.cells), 0, 1) for move in moves if move.is_background)
    phases = list(_iter_phases([move for move in moves if not move.is_background]))
    lengths = (max(len(_list_timed_cells(move.cells)) for move in phase) for phase in phases)
    times = list(accumulate(lengths, initial=0))
    total_time = times[-1]
    for phase, (start, end) in zip(phases, pairwise(times), strict=True):
        for move in phase:
            track = _list_timed_cells(move.cells)
            # The copies of a packet have the same speed, so that they stay together until their paths separate.
            arrival = start + len(track) if move.sprite.leg is Leg.SEND else end
            yield _TimedMove(move, track, start / total_time, arrival / total_time)


class Transition:
    """The motion from the picture `before` to the picture `after`. A transition without moves is falsy.

    Attributes:
        moves: The moves of the sprites, in chronological order.
    """

    def __init__(self, before: Still, after: Still) -> None:
        self.moves = list_moves(before, after)
        self._timetable = list(_schedule(self.moves))
        self._earlier_picture = _erase_departed(before.canvas, after.canvas) if self.moves else before.canvas

    def __bool__(self) -> bool:
        return bool(self.moves)

    def draw(self, picture: Canvas, share: float) -> Canvas:
        """Return the frame at the fraction `share` (0 to 1) of the transition's time.

        `picture` is the later picture, or one that follows it. Every frame has the hotspots of `picture`.
        """
        smoothstep = share * share * (3 - 2 * share)
        eased = (share + smoothstep) / 2  # With full easing, the middle of a lap would be too fast to follow.
        frame = picture.copy()
        arriving = []
        chips: dict[Hashable, _Chip] = {}
        for move, track, start, end in self._timetable:
            is_replaced = move.sprite.leg is Leg.TOKEN and move.key not in frame.sprites
            if eased >= end or is_replaced:
                continue
            progress = max(0, eased - start) / (end - start)
            ahead = track[int(progress * len(track)) :]
            _erase(frame, move, ahead)
            if move.has_arrived:
                arriving.append(move.sprite)
            awaits_departure = eased < start and move.event_id == move.sprite.departure
            if move.sprite.text and not awaits_departure:
                chips.setdefault(move.key, _Chip(move.sprite, ahead[0]))
        self._hold_goals(frame, arriving)
        # Messages pass behind a token that is at rest, so that it doesn't seem to carry them.
        tokens = {key: sprite for key, sprite in frame.sprites.items() if sprite.leg is Leg.TOKEN}
        resting_cells = (token.covered for key, token in tokens.items() if key not in chips)
        foreground = frame.read(chain(*resting_cells))
        _draw_chips(frame, list(chips.values()))
        frame.restore(foreground)
        return frame

    def _hold_goals(self, frame: Canvas, arriving: Sequence[Sprite]) -> None:
        """Restore the previous content at the goals of the `arriving` sprites, without hiding the token or red line."""
        lasting_cells = (sprite.covered for sprite in frame.sprites.values() if sprite.leg in _LASTING_LEGS)
        foreground = frame.read(chain(*lasting_cells))
        for sprite in arriving:
            if sprite.leg is not Leg.TOKEN:
                frame.restore_region(self._earlier_picture, sprite.goal)
                frame.restore(foreground)
        for sprite in arriving:
            if sprite.leg is Leg.TOKEN:
                frame.restore_region(self._earlier_picture, sprite.goal)


def _erase_departed(before: Canvas, after: Canvas) -> Canvas:
    """Return the earlier picture without the sprites that have since moved."""
    canvas = before.copy()
    for key, old in before.sprites.items():
        if key not in after.sprites or after.sprites[key].position != old.position:
            canvas.restore(old.covered)
    return canvas


def _erase(frame: Canvas, move: Move, ahead: Sequence[Offset]) -> None:
    """Erase a sprite from its final position. `ahead` contains the cells that the sprite has yet to cross."""
    if move.key not in frame.sprites:  # The later picture omits the packet and its line, so redraw the line.
        route = move.sprite.route
        frame.restore({place: route[place] for place in route if frame.get_cell(*place) == (" ", Tone.PAGE)})
        return
    covered = frame.sprites[move.key].covered
    if not move.sprite.text:  # A growing line keeps the part that it has already crossed.
        covered = {place: covered[place] for place in covered.keys() & ahead}
    frame.restore(covered)


def _draw_chips(frame: Canvas, chips: Sequence[_Chip]) -> None:
    """Draw each sprite centered on its cell. The copies of a packet share one chip until their paths separate."""
    drawn: dict[Hashable, list[Region]] = defaultdict(list)
    messages = [chip for chip in chips if chip.sprite.leg is not Leg.TOKEN]
    tokens = [chip for chip in chips if chip.sprite.leg is Leg.TOKEN]
    for sprite, (x, y) in messages + tokens:  # Draw tokens last, so that they stay on top.
        width = cell_len(f" {sprite.text} ")
        region = Region(x - width // 2, y, width, 1).translate_inside(Region(0, 0, frame.width, frame.height))
        if not any(map(region.overlaps, drawn[sprite.leg])):
            drawn[sprite.leg].append(region.pad(columns=1))
            frame.put_chip(region.x, region.y, sprite.text, sprite.tone)
