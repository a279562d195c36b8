"""Saving and restoring sessions.

A saved run holds the scenario, the talk, and the interventions and cursor position of each branch. Timelines aren't
stored, because replaying the scenario reproduces them.

Event IDs are only valid for the version of the simulator that saved them. If a replay doesn't reproduce them, the
interventions and cursors are placed by their times instead, and the session gets a warning. See `divergence`.
"""

import msgspec

from totemviz.jobs import Job, run_job
from totemviz.model.debugger.breakpoints import PauseReason
from totemviz.model.debugger.conditions import ConditionError
from totemviz.model.steps.layers import Picture
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.branches import MAIN_BRANCH_NAME, Branch
from totemviz.session.document import Document
from totemviz.session.simulation import Simulation
from totemviz.session.standby import Standby
from totemviz.session.storage.divergence import (
    Mark,
    check_marks,
    count_events_before,
    find_confirmed_time_ns,
    find_fork_position,
    renumber_job,
)
from totemviz.session.storage.talk_storage import flag_unconfirmed_chapters, restore_talk, serialize_talk
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.scenario import (
    SavedBranch,
    SavedOrigin,
    SavedSession,
    Scenario,
    ScenarioError,
    embed_conf,
)
from totemviz.sim.scenario_limits import MAX_EVENTS
from totemviz.units import Duration

REPLAYED_BY_TIME_WARNING = "The simulator has changed since this session was saved, so the run might differ slightly."

type _Marks = dict[str, list[Mark]]
"""The marks of each replayed branch by its saved name, in the order in which the branches were created."""


def serialize_session(session: Simulation) -> Scenario:
    """Return a scenario that holds a session with all its branches. `restore_session` reverses this."""
    branches = []
    for _, branch in session.branch_tree.walk():
        scenario = branch.to_scenario()
        is_root = branch is session.branch_tree.branches[0]
        time_ns = session.cursor_time_ns if branch is session.branch else branch.left_at_ns
        is_between_events = time_ns > branch.cursor.state.time_ns
        branches.append(
            SavedBranch(
                name=branch.name,
                parent=branch.parent.name if branch.parent is not None else "",
                forked_at=branch.forked_at,
                position=branch.cursor.position,
                position_time=Duration(branch.cursor.state.time_ns),
                cursor_time=Duration(time_ns) if is_between_events else None,
                until=Duration(branch.world.now_ns),
                event_count=count_events_before(branch, branch.world.now_ns),
                host_model=None if is_root else scenario.host_model,
                seed=None if scenario.seed == session.branch_tree.branches[0].scenario.seed else scenario.seed,
                interventions=() if is_root else scenario.interventions,
                is_what_if=branch.is_what_if,
                created_by_intervention=branch.created_by_intervention,
            )
        )
    saved_session = SavedSession(
        current=session.branch_tree.current.name,
        branches=tuple(branches),
        breakpoints=tuple(session.breakpoints),
        panel=str(session.panel or session.picture or ""),
        picture=str(session.picture) if session.panel and session.picture else "",
        talk=serialize_talk(session.talk),
    )
    scenario = embed_conf(session.branch_tree.branches[0].to_scenario(), session.conf)
    return msgspec.structs.replace(scenario, session=saved_session)


def restore_session(
    scenario: Scenario, conf: CorosyncConf, source: str = "session", document: Document | None = None
) -> Simulation:
    """Create a simulation from a scenario, and replay its saved session if it has one.

    Without a saved session, the simulation runs until the cluster is up. For the arguments, see `prepare_session`.

    Raises:
        ScenarioError: The saved session is inconsistent.
    """
    session, job = prepare_session(scenario, conf, source, document)
    if job is None:
        session.warm_up()
    else:
        run_job(job)
    return session


def prepare_session(
    scenario: Scenario, conf: CorosyncConf, source: str, document: Document | None = None
) -> tuple[Simulation, Job[None] | None]:
    """Return a simulation that hasn't started, and the job that restores the session that is saved in the scenario.

    Args:
        scenario: The scenario to simulate, which might include a saved session.
        conf: The corosync.conf of the scenario.
        source: The name of the input, such as a file name, for error messages.
        document: The file that the scenario came from, if saving can overwrite it.

    Returns:
        The simulation and the job. The job is None if the scenario has no saved branches.

    Raises:
        ScenarioError: A saved breakpoint is invalid.
    """
    session = Simulation(msgspec.structs.replace(scenario, session=None), conf)
    saved_session = scenario.saved_session
    if saved_session.branches:
        return session, restore_session_job(session, saved_session, source, document)
    if saved_session.breakpoints:
        session.cursor.move_to(0)  # The first event defines the node names that breakpoints refer to.
        _restore_breakpoints(session, saved_session, source)
    return session, None


def restore_session_job(
    session: Simulation, saved_session: SavedSession, source: str, document: Document | None = None
) -> Job[None]:
    """Return a job that rebuilds the branches, cursor positions, breakpoints, and talk of a saved session.

    If the job is canceled or exceeds the event limit, the session keeps what was restored so far.

    Args:
        session: A new simulation of the same scenario, which the job modifies.
        saved_session: The state to restore.
        source: The name of the input, such as a file name, for error messages.
        document: The session's file. Only a session that is restored completely and exactly gets it, because saving
            any other would lose a part of the original.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.

    Raises:
        ScenarioError: The saved session is inconsistent.
    """
    if saved_session.talk.chapters:
        session.opening_warning = "The chapters are missing, because the saved run wasn't restored completely."
    marks = yield from _replay_branches_job(session, saved_session, source)
    if marks is None:
        return
    has_changed = not _are_all_reproduced(marks)
    if has_changed:
        marks = yield from _retry_renumbered_job(session, saved_session, marks, source)
    if not _are_all_reproduced(marks):
        session.restore_warning = REPLAYED_BY_TIME_WARNING
    branches_by_name = dict(zip(marks, session.branch_tree.branches, strict=True))
    if saved_session.current not in branches_by_name:
        raise ScenarioError(
            f"{source}: There is no branch “{saved_session.current}”. Set session.current to a saved branch."
        )
    session.switch_branch(branches_by_name[saved_session.current])
    session.panel = "" if saved_session.panel in Picture else saved_session.panel
    session.picture = next((each for each in Picture if each in (saved_session.panel, saved_session.picture)), None)
    talk = restore_talk(saved_session.talk, branches_by_name)
    if has_changed or any(chapter.might_differ for chapter in talk.chapters):
        confirmed_ns = {branches_by_name[name]: find_confirmed_time_ns(marks[name]) for name in marks}
        talk = flag_unconfirmed_chapters(talk, confirmed_ns)
    session.talk = session.saved_talk = talk
    if saved_session.talk.chapters:
        session.opening_warning = ""
    _restore_breakpoints(session, saved_session, source)
    session.differs_from_saved = bool(session.restore_warning or talk.warning)
    session.document = None if session.differs_from_saved else document


def _replay_branches_job(session: Simulation, saved_session: SavedSession, source: str) -> Job[_Marks | None]:
    """Return a job that adds the saved branches to a new session. It returns None if it reaches the event limit."""
    base_scenario = session.scenario
    branches_by_name = {MAIN_BRANCH_NAME: session.branch}
    marks: _Marks = {MAIN_BRANCH_NAME: []}
    for number, saved in enumerate(saved_session.branches):
        for progress in _restore_branch_job(session, saved, base_scenario, branches_by_name, source):
            yield (number + progress) / len(saved_session.branches)
            if sum(map(_count_own_events, branches_by_name.values())) > MAX_EVENTS:
                session.seek_to_simulated_end()
                session.pause_reason = PauseReason(
                    f"the saved run reached the limit of {MAX_EVENTS} events", session.world.now_ns
                )
                return None
        marks[saved.name] = check_marks(branches_by_name[saved.name], saved)
        if saved.name != MAIN_BRANCH_NAME:
            session.branch_tree.add(branches_by_name[saved.name])
    return marks


def _retry_renumbered_job(session: Simulation, saved_session: SavedSession, marks: _Marks, source: str) -> Job[_Marks]:
    """Return a job that replays a session again with adjusted event IDs, and keeps the replay with more marks."""
    renumbered = yield from renumber_job(msgspec.structs.replace(session.scenario, session=saved_session), session.conf)
    if renumbered is None:
        return marks
    retry = Simulation(msgspec.structs.replace(renumbered, session=None), session.conf)
    retry_marks = yield from _replay_branches_job(retry, renumbered.saved_session, source)
    if retry_marks is not None and _count_reproduced(retry_marks) > _count_reproduced(marks):
        session.swap_branches(retry)
        marks = retry_marks
    for branch in retry.branches:
        branch.world.close_disks()
    return marks


def _count_reproduced(marks: _Marks) -> int:
    return sum(mark.is_reproduced for branch_marks in marks.values() for mark in branch_marks)


def _are_all_reproduced(marks: _Marks) -> bool:
    return all(mark.is_reproduced for branch_marks in marks.values() for mark in branch_marks)


def _count_own_events(branch: Branch) -> int:
    return len(branch.timeline) - branch.forked_at if branch.is_fork else len(branch.timeline)


def _restore_breakpoints(session: Simulation, saved_session: SavedSession, source: str) -> None:
    """Set the saved breakpoints. Raise `ScenarioError` if a condition is invalid."""
    for text in saved_session.breakpoints:
        try:
            session.add_breakpoint(text)
        except ConditionError as error:
            raise ScenarioError(f"{source}: Invalid entry in session.breakpoints: {error}") from None


def _restore_branch_job(
    session: Simulation, saved: SavedBranch, base_scenario: Scenario, branches_by_name: dict[str, Branch], source: str
) -> Job[None]:
    """Return a job that adds a saved branch to `branches_by_name` and runs it to its saved time."""
    if saved.name != MAIN_BRANCH_NAME:
        branches_by_name[saved.name] = yield from _create_branch_job(saved, base_scenario, branches_by_name, source)
    branch = branches_by_name[saved.name]
    branch.is_what_if = saved.is_what_if
    branch.created_by_intervention = saved.created_by_intervention
    yield from run_world_job(branch.world, int(saved.until))
    saved_ns = int(saved.cursor_time or saved.position_time or 0)
    if all(mark.is_reproduced for mark in check_marks(branch, saved) if mark.time_ns <= saved_ns):
        branch.cursor.move_to(saved.position)
    else:
        branch.cursor.move_to(branch.timeline.position_at(saved_ns))
    # `cursor_time` is saved only if the cursor was between two events.
    time_ns = min(int(saved.cursor_time or 0), branch.world.now_ns)
    if branch.timeline.position_at(time_ns) == branch.cursor.position:
        branch.left_at_ns = time_ns
    if branch is session.branch:
        session.seek(branch.cursor.position, branch.left_at_ns)


def _create_branch_job(
    saved: SavedBranch, base_scenario: Scenario, branches_by_name: dict[str, Branch], source: str
) -> Job[Branch]:
    parent = branches_by_name.get(saved.parent)
    if saved.name in branches_by_name or parent is None:
        raise ScenarioError(f"{source}: Branch “{saved.name}” doesn't match its parent. Save the session again.")
    scenario = _make_branch_scenario(base_scenario, saved)
    position = find_fork_position(parent, scenario, saved)
    if position < 0:
        return Branch(saved.name, parent.conf, scenario, parent)
    return (yield from Branch.fork_job(saved.name, parent, scenario, position, Standby(parent.conf)))


def extract_current_branch(scenario: Scenario) -> Scenario:
    """Return a scenario that reproduces only the current branch of the session that is saved in `scenario`.

    A scenario without a saved session is returned unchanged.
    """
    base_scenario = msgspec.structs.replace(scenario, session=None)
    saved_session = scenario.saved_session
    # The interventions of the main branch are those of the scenario itself.
    if saved_session.current != MAIN_BRANCH_NAME:
        for branch in saved_session.branches:
            if branch.name == saved_session.current:
                return _make_branch_scenario(base_scenario, branch)
    return base_scenario


def _make_branch_scenario(base_scenario: Scenario, saved: SavedBranch) -> Scenario:
    model = saved.host_model or base_scenario.host_model
    seed = base_scenario.seed if saved.seed is None else saved.seed
    return msgspec.structs.replace(base_scenario, interventions=saved.interventions, host_model=model, seed=seed)


def with_origin(scenario: Scenario, origin: SavedOrigin) -> Scenario:
    """Return a copy of a saved run with another origin. A scenario without a session is returned unchanged."""
    if scenario.session is None:
        return scenario
    return msgspec.structs.replace(scenario, session=msgspec.structs.replace(scenario.session, origin=origin))


def describe_private_data(scenario: Scenario) -> str:
    """Describe the user's own files that are embedded in a scenario, or return "" if there are none.

    The result is a phrase for a warning, such as "your corosync.conf, with the names and addresses of your nodes".
    """
    parts = {
        "your corosync.conf, with the names and addresses of your nodes": scenario.cluster.conf_text,
        "your config.db, with guests, users, passwords, and private keys": scenario.start.database_compressed,
    }
    return ", and ".join(description for description, content in parts.items() if content)
