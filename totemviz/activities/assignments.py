"""Assignments, for which a student hands in a scenario file, and the check that simulates that file.

An assignment is a TOML file. It fixes the cluster, lists what the student can add, and states what the run must show.
The format is described in `assets/docs/guides/teaching.md`.
"""

import re
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Literal

import msgspec
from msgspec.structs import replace

from totemviz.activities.event_patterns import EventMatcher, EventPattern
from totemviz.errors import UserError, suggest_names
from totemviz.events.events import Event
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.fileio.strict_toml import find_line_number
from totemviz.filetypes.small_text import read_small_text
from totemviz.jobs import Job
from totemviz.model.debugger.conditions import compile_condition
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.guarantees import Guarantee, GuaranteeStatus, check_guarantees
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.simulation import Simulation
from totemviz.session.storage.serialize import extract_current_branch
from totemviz.session.world_jobs import ProgressReportThrottle
from totemviz.sim.interventions import INTERVENTION_TYPES, AnyIntervention, DiskFault, Intervention, SetDiskProfile
from totemviz.sim.scenario import Scenario, resolve_scenario, switch_off
from totemviz.sim.scenario_files import dump_scenario
from totemviz.sim.scenario_limits import parse_bounded_toml
from totemviz.sim.scenario_upgrade import add_format_4_speed
from totemviz.sim.world import build_node_infos

MAX_WORK = 400_000
"""The limit for the events plus the scheduler steps of a check. Unlike a timeout, it is the same on every computer."""

_ALWAYS_CHANGEABLE = ("title", "description", "seed", "watch", "stop_after", "interventions", "session")
"""The keys of a scenario that aren't compared with the assignment's."""


class Requirement(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Something that a run must show, or must avoid. All tests that are set must be true at the same moment.

    Attributes:
        when: Whether the tests must be true after some event, after no event, or at the end of the run.
        unmet: The sentence that the student sees if the run doesn't meet the requirement.
        event: The pattern that the event must match.
        condition: A breakpoint condition.
        broken: A guarantee that is broken.
        broken_on: The ID of a node that the verdict on that guarantee must name.
    """

    when: Literal["sometime", "never", "end"]
    unmet: str
    event: EventPattern | None = None
    condition: str = ""
    broken: Guarantee | None = None
    broken_on: int | None = None


class Assignment(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """A task whose answer is a scenario file.

    Attributes:
        actions: The actions of the interventions that the student can add.
        settings: The top-level keys of the scenario that the student can change, such as `cluster`.
        scenario: What the student starts with. Its `stop_after` is the length of the checked run.
        requirements: What the run must show. The first one that it doesn't meet is reported.
    """

    title: str
    task: str
    actions: tuple[str, ...] = ()
    settings: tuple[str, ...] = ()
    scenario: Scenario = Scenario()
    requirements: Annotated[tuple[Requirement, ...], msgspec.Meta(min_length=1)]


class _RequirementTest:
    """A compiled `Requirement`. The constructor raises `UserError` if the requirement is invalid."""

    def __init__(self, requirement: Requirement, conf: CorosyncConf) -> None:
        if not (requirement.event or requirement.condition or requirement.broken):
            raise UserError("this requirement tests nothing; add event, condition, or broken")
        if requirement.event and requirement.when == "end":
            raise UserError('no event occurs at the end; remove event, or use when = "sometime"')
        if requirement.broken_on is not None and not requirement.broken:
            raise UserError("broken_on needs a guarantee; add broken")
        self._requirement = requirement
        self._matcher = EventMatcher(requirement.event) if requirement.event else None
        nodes = build_node_infos(conf)
        self._condition = compile_condition(requirement.condition, nodes) if requirement.condition else None

    def is_met(self, session: Simulation) -> bool:
        """Return whether a finished run, with its cursor at the end, meets the requirement."""
        match self._requirement.when:
            case "end":
                return self._is_true(session.cursor.state, None, session.world.now_ns)
            case "sometime":
                return self._is_ever_true(session)
            case "never":
                return not self._is_ever_true(session)

    def _is_ever_true(self, session: Simulation) -> bool:
        cursor = Cursor(session.timeline)
        for event in session.timeline:
            if self._matcher is None or self._matcher.matches(event):
                cursor.move_to(event.id)
                if self._is_true(cursor.state, event, event.time_ns):
                    return True
        return False

    def _is_true(self, state: ClusterState, event: Event | None, now_ns: int) -> bool:
        if self._condition is not None and not self._condition.is_true(state, event, now_ns):
            return False
        if self._requirement.broken is None:
            return True
        verdict = check_guarantees(state)[self._requirement.broken]
        if verdict.status is not GuaranteeStatus.BROKEN:
            return False
        required_node = self._requirement.broken_on
        return required_node is None or required_node in verdict.nodes


def list_assignment_paths() -> dict[str, Path]:
    """Return the files of the bundled assignments by name, from the easiest to the hardest."""
    paths = sorted((find_lessons_dir() / "assignments").glob("*.toml"))
    return {re.sub(r"^\d+-", "", path.stem): path for path in paths}  # The number in a file's name sets the order.


def find_assignment_path(name: str) -> Path:
    """Return the file for a bundled assignment's name or a path that ends with `.toml`, or raise `UserError`."""
    paths = list_assignment_paths()
    if name not in paths and not name.lower().endswith(".toml"):
        raise UserError(f"There is no assignment {name!r}; {suggest_names(paths, name)}, or the path of a .toml file.")
    return paths.get(name, Path(name))


def get_solution_path(assignment_path: Path) -> Path:
    """Return where the solution of an assignment is kept. The file might not exist."""
    return assignment_path.parent / "solutions" / assignment_path.name


def load_assignment(path: Path) -> Assignment:
    """Load and validate an assignment.

    Raises:
        UserError: The assignment is invalid. The message gives the file and the line.
        OSError: The file can't be read.
    """
    text = read_small_text(path)
    assignment = parse_bounded_toml(
        text, path, Assignment, UserError, lambda _: '; see "Write an assignment" in the manual'
    )
    _, conf = resolve_scenario(assignment.scenario, str(path))
    if first_error := next(_iter_assignment_errors(assignment, conf), None):
        key_path, message = first_error
        raise UserError(f"{path}:{find_line_number(text, key_path)}: {message}")
    return assignment


def _iter_assignment_errors(assignment: Assignment, conf: CorosyncConf) -> Iterator[tuple[list[str], str]]:
    """Yield (TOML key path, message) for each unknown name and each invalid requirement."""
    valid_names_by_key = {"actions": tuple(INTERVENTION_TYPES), "settings": Scenario.__struct_fields__}
    for key, valid_names in valid_names_by_key.items():
        for name in getattr(assignment, key):
            if name not in valid_names:
                yield [key], f"unknown name {name!r}; {suggest_names(valid_names, name)}"
    for index, requirement in enumerate(assignment.requirements):
        try:
            _RequirementTest(requirement, conf)
        except UserError as error:
            yield ["requirements", str(index)], str(error)


def format_handout(assignment: Assignment) -> str:
    """Return the scenario file that a student starts with, which has the task as a comment."""
    paragraphs = [assignment.title, *assignment.task.split("\n\n")]
    if assignment.actions:
        paragraphs.append(f"You can add interventions with these actions: {', '.join(assignment.actions)}.")
    if assignment.settings:
        paragraphs.append(f"You can change these settings: {', '.join(assignment.settings)}.")
    paragraphs.append("Keep the rest of this file. For the format, run: totemviz run --actions")
    comments = (textwrap.fill(text, width=80, initial_indent="# ", subsequent_indent="# ") for text in paragraphs)
    return "\n#\n".join(comments) + "\n\n" + dump_scenario(replace(assignment.scenario, title=assignment.title))


def check_answer_job(assignment: Assignment, answer: Scenario, conf: CorosyncConf) -> Job[str | None]:
    """Return a job that simulates a student's scenario, of which only the current branch counts.

    Yields:
        The progress of the simulation, from 0 to 1.

    Returns:
        A sentence about the first rule or requirement that the answer doesn't meet, or None if it meets all of them.

    Raises:
        UserError: A requirement names a node that the student has removed from the cluster.
    """
    answer = replace(extract_current_branch(answer), idle_writes=assignment.scenario.idle_writes)
    answer, conf = switch_off(answer, conf, _list_ignored_bugs(assignment, answer))
    answer = _restore_given_disks(assignment, answer)
    end_time = assignment.scenario.stop_after
    if violation := next(_iter_rule_violations(assignment, answer), None):
        return violation
    session = Simulation(answer, conf)
    world = session.world
    throttle = ProgressReportThrottle(world)
    while (next_ns := world.next_ns) is not None and next_ns <= end_time:
        has_stepped = world.step()
        if not has_stepped:
            break
        # The limit is checked after every step, because steps such as knet's pings produce no events.
        if world.event_count + world.scheduler.steps > MAX_WORK:
            return "The run is too large to check. Use fewer writes, nodes, or faults."
        if throttle.is_chunk_complete():
            yield world.now_ns / max(1, end_time)
    was_aborted = world.run_until(end_time)
    if was_aborted:
        return f"The run doesn't finish. {world.storm_message}"
    has_pending_interventions = world.script_index < len(world.script)
    if has_pending_interventions:
        return f"The checked run ends at {end_time}, before the last intervention. Move that intervention earlier."
    session.seek_to_simulated_end()
    for requirement in assignment.requirements:
        if not _RequirementTest(requirement, conf).is_met(session):
            return requirement.unmet
    return None


def _list_ignored_bugs(assignment: Assignment, answer: Scenario) -> list[str]:
    """Return an answer's old bugs that the student can't choose. A run that an earlier version saved has them all."""
    changeable = [getattr(answer, key) for key in assignment.settings]
    added = answer.old_bugs - assignment.scenario.old_bugs
    return [name for name in added if not any(hasattr(section, name) for section in changeable)]


def _restore_given_disks(assignment: Assignment, answer: Scenario) -> Scenario:
    """Undo what saving a run or upgrading a file has added to the assignment's own disks and disk faults.

    That can be `keep_wal`, or the write speed that an earlier version guessed.
    """
    given_faults = [action for action in assignment.scenario.interventions if isinstance(action, DiskFault)]

    def restore(action: AnyIntervention) -> AnyIntervention:
        for given in given_faults:
            if _normalize_fault(action) == _normalize_fault(given):
                if isinstance(given, SetDiskProfile):
                    action = replace(action, profile=given.profile)
                return replace(action, keep_wal=given.keep_wal)
        return action

    restored = replace(answer, interventions=tuple(map(restore, answer.interventions)))
    given_disks = assignment.scenario.disks
    if "disks" not in assignment.settings and _normalize_disks(answer.disks) == _normalize_disks(given_disks):
        restored = replace(restored, disks=given_disks)
    return answer if restored == answer else restored.without_positions()


def _normalize_disks(disks: dict[str, str]) -> dict[str, str]:
    return {node: add_format_4_speed(name) for node, name in disks.items()}


def _normalize_fault(action: AnyIntervention) -> tuple[object, ...]:
    if isinstance(action, SetDiskProfile):
        action = replace(action, profile=add_format_4_speed(action.profile))
    return action.action_name, action.arguments, action.at


def _iter_rule_violations(assignment: Assignment, answer: Scenario) -> Iterator[str]:
    """Yield a sentence for each change to the assignment's scenario that the student isn't allowed to make."""
    given = assignment.scenario
    changeable_keys = (*_ALWAYS_CHANGEABLE, *assignment.settings)
    for key in Scenario.__struct_fields__:
        if key not in changeable_keys and getattr(answer, key) != getattr(given, key):
            yield f"This assignment doesn't allow changes to `{key}`. Restore that setting."
    # Remove the assignment's own interventions to find the ones that the student added.
    added = [_strip_saved_run_fields(intervention) for intervention in answer.interventions]
    for intervention in given.interventions:
        if intervention in added:
            added.remove(intervention)
        else:
            action = intervention.action_name
            yield f"The assignment's `{action}` at {intervention.at} is missing or changed. Restore it."
    for intervention in added:
        action = intervention.action_name
        if action not in assignment.actions:
            yield f"The action `{action}` isn't allowed. Remove the intervention at {intervention.at}."


def _strip_saved_run_fields(intervention: Intervention) -> Intervention:
    """Return an intervention as it would be written by hand, without the fields that saving a run adds."""
    return replace(intervention.without_position(), scripted=False, with_previous=False)
