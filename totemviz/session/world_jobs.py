"""Jobs that advance a simulated cluster. See `totemviz.jobs` for what a job is."""

from typing import TYPE_CHECKING

from totemviz.jobs import Job

if TYPE_CHECKING:
    from totemviz.sim.world import World

EVENTS_PER_CHUNK = 1_000
"""The number of events between two progress reports, which is about 4 ms of work."""


class ProgressReportThrottle:
    """Tells a job when to report its progress: each time that a simulation has produced `chunk_events` more events.

    The constructor takes the `World` whose events are counted. Call `is_chunk_complete` after each step.
    """

    def __init__(self, world: World, chunk_events: int = EVENTS_PER_CHUNK) -> None:
        self._world = world
        self._chunk_events = chunk_events
        self._chunk_end = world.event_count + chunk_events

    def is_chunk_complete(self) -> bool:
        """Return whether the simulation has produced `chunk_events` events since this last returned True.

        The first chunk begins when this object is created.
        """
        if self._world.event_count < self._chunk_end:
            return False
        self._chunk_end = self._world.event_count + self._chunk_events
        return True


def replay_job(world: World, event_count: int, last_event_ns: int) -> Job[None]:
    """Return a job that advances `world` until it has at least `event_count` events, or runs out of events.

    `last_event_ns` is the virtual time of the last of these events.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    throttle = ProgressReportThrottle(world)
    while world.event_count < event_count and (next_ns := world.next_ns) is not None:
        # Stepping by stage is slower, so do it only for the last token visit, where the replay might stop partway.
        has_stepped = world.step(by_stage=next_ns >= last_event_ns)
        if not has_stepped:
            break
        if throttle.is_chunk_complete():
            yield min(1.0, world.event_count / event_count)


def run_world_job(world: World, until_ns: int, chunk_events: int = EVENTS_PER_CHUNK) -> Job[None]:
    """Return a job that advances `world` to the virtual time `until_ns`, like `World.run_until`.

    The job stops early if the simulation generates events without advancing in time, which sets `world.storm_message`.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    start_ns = world.now_ns
    throttle = ProgressReportThrottle(world, chunk_events)
    while not world.storm_message and (next_ns := world.next_ns) is not None and next_ns <= until_ns:
        world.step()
        if throttle.is_chunk_complete():
            yield (world.now_ns - start_ns) / max(1, until_ns - start_ns)
    world.run_until(until_ns)
