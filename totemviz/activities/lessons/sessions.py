"""Creates the simulations and recordings on which lessons run."""

from totemviz.activities.lessons.schema import Lesson
from totemviz.examples.recordings import find_recording
from totemviz.jobs import Job
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.variants import with_host_model
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario
from totemviz.units import MS


def open_first_session_job(lesson: Lesson) -> Job[Session]:
    """Return a job that simulates up to the lesson's start time, or opens the recording that the first step names."""
    if name := lesson.get_recording_name(0):
        return open_recording(name)
    simulation = Simulation(lesson.scenario, lesson.conf)
    yield from simulation.advance_job(lesson.start)
    return simulation


def open_recording(name: str) -> Session:
    """Return a session for an example recording, with the cursor just before its fault."""
    recording = find_recording(name)
    session = recording.open_session()
    session.cursor.seek_time(recording.get_fault_time_ns(session.timeline))
    return session


def restore_session(lesson: Lesson, source: Scenario | str, position: int) -> Session:
    """Replay a scenario, or open the example recording with that name, and put the cursor on the event `position`."""
    if isinstance(source, str):
        recording = open_recording(source)
        recording.cursor.move_to(position)
        return recording
    simulation = Simulation(source, lesson.conf)
    while len(simulation.timeline) <= position:
        has_stepped = simulation.world.step(by_stage=True)  # The position can be in the middle of a token visit.
        if not has_stepped:
            break
    simulation.cursor.move_to(position)
    return simulation


def restart_in_host_model(lesson: Lesson, simulation: Simulation, model: HostModel) -> Simulation:
    """Return the same scenario in another host model (how disk stalls affect corosync).

    The new simulation has run to the lesson's start time, or to just before its first intervention if that is earlier.
    """
    restarted = with_host_model(simulation, model)
    start_ns = int(lesson.start)
    first_intervention_ns = min((int(action.at) for action in restarted.scenario.interventions), default=start_ns)
    stop_ns = min(start_ns, first_intervention_ns - MS)
    restarted.advance(max(0, stop_ns))
    return restarted
