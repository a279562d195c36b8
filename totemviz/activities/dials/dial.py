"""The format of a dial's file, and a loader that validates it. The guide "Write a dial" describes every key."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Annotated, Any, NamedTuple

import msgspec

from totemviz.activities.dials.own_cluster import move_to_cluster
from totemviz.activities.event_patterns import LessonFieldError
from totemviz.errors import UserError, suggest_names
from totemviz.events.events import format_cluster_size
from totemviz.events.state_table import NEUTRAL_STATES
from totemviz.events.status import State
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.fileio.strict_toml import decode_duration, find_line_number, parse_validation_error
from totemviz.filetypes.small_text import read_small_text
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sanitize import escape_controls
from totemviz.session.settling import find_faults_end_ns
from totemviz.session.storage.cluster_differences import iter_cluster_differences
from totemviz.sim.conf_edits import find_totem_key_error
from totemviz.sim.fault_syntax import SINGLE_NODE_FIELDS
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention, WriteFile
from totemviz.sim.interventions.base import find_unknown_node_error
from totemviz.sim.scenario import (
    Scenario,
    ScenarioError,
    build_cluster_conf,
    iter_inapplicable_interventions,
    iter_scenario_errors,
)
from totemviz.sim.scenario_files import convert_to_toml_table
from totemviz.sim.scenario_limits import find_limit_violation, parse_bounded_toml
from totemviz.sim.storage.disk_profiles import get_profile
from totemviz.sim.world import build_node_infos
from totemviz.units import SECOND, Duration

MAX_VALUES = 16
MAX_DOMINOES = 8
MAX_RUNS = 10
MAX_SCRIPT_TIME = Duration(900 * SECOND)

_DOMINO_STATES = [state.value for state in State if state not in {*NEUTRAL_STATES, State.ACTION}]
_GUIDE_HINT = ". The guide “Write a dial” describes all keys."

type Value = Annotated[str, msgspec.Meta(max_length=40)] | bool | int | float
type _Text = Annotated[str, msgspec.Meta(max_length=300)]


class DialError(UserError):
    """A missing or invalid dial. The message gives the file, the line, and the fix."""


class DialFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The contents of a dial's file.

    Attributes:
        summary: The question that the dial answers.
        label: The heading of a position, in which `{value}` and `{node}` are filled in.
        note: What the user should know about the scenario.
        field: The dotted path of the scenario's key that the dial sets, such as `interventions.0.duration`.
        unit: The text that follows each value, such as `%`.
        start: The value that is selected at first, or None for the first one.
        runs: The minimum number of runs per position, with different timing.
        disk_verdicts: Whether the values are disk types that are judged as system disks.
        dominoes: The names of the states to watch, for each host model that runs.
        captions: The text after the name of a host model, which overrides the default explanation. In it,
            `{filesystem}` is filled in.
    """

    title: _Text
    summary: _Text = ""
    label: _Text = "{value}"
    note: _Text = ""
    field: _Text
    values: tuple[Value, ...]
    unit: _Text = ""
    start: Value | None = None
    runs: int = 3
    disk_verdicts: bool = False
    dominoes: dict[HostModel, tuple[_Text, ...]]
    captions: dict[HostModel, _Text] = {}
    scenario: Scenario

    @property
    def varies_disk(self) -> bool:
        """Whether the values are disk types."""
        return self.field.startswith("disks.")

    def format_heading(self, value: str, target: str) -> str:
        """Return `label` with a value, and with the label of the affected node, which is "" unless there is one."""
        return self.label.replace("{value}", value).replace("{node}", target or "a node")


class Position(NamedTuple):
    """One setting of a dial.

    Attributes:
        value: The value of the dial's field.
        label: That value for display, such as `5 s`.
        heading: The whole setting in words, such as `The disk on C stalls for 5 s`.
        scenario: The validated scenario, which includes its corosync.conf.
        target: The label of the node that the first fault affects, or "" unless it affects exactly one node.
        writer: The label of the node on which the scenario writes files, or "" unless there is exactly one.
        has_ha: Whether the cluster has HA-managed guests.
    """

    value: Value
    label: str
    heading: str
    scenario: Scenario
    target: str
    writer: str
    has_ha: bool


@dataclass(frozen=True)
class Dial:
    """A dial for one cluster. Get one from `find_dial`.

    Attributes:
        cluster: A scenario with the user's own cluster and its corosync.conf, or None to use the dial's cluster.
        allows_ha: False to turn HA off even if the scenario uses it.
        name: The name of the dial's file, without its extension.
    """

    file: DialFile
    cluster: Scenario | None = None
    allows_ha: bool = True
    name: str = ""

    @cached_property
    def chains(self) -> dict[HostModel, tuple[State, ...]]:
        """The states to watch for each host model. Each state is drawn as a domino that falls if the state occurs."""
        return {model: tuple(map(State, names)) for model, names in self.file.dominoes.items()}

    @cached_property
    def positions(self) -> tuple[Position, ...]:
        """The position for each value in the file."""
        return tuple(map(self.create_position, self.file.values))

    @cached_property
    def indexes_by_size(self) -> tuple[int, ...]:
        """The position indexes, smallest value first. This is empty unless all values are numbers or durations."""
        values = self.file.values
        if self.file.varies_disk or any(isinstance(value, bool) for value in values):
            return ()
        try:
            sizes = [Duration.parse(value) if isinstance(value, str) else value for value in values]
        except ValueError:
            return ()
        return tuple(sorted(range(len(values)), key=sizes.__getitem__))

    @cached_property
    def cluster_description(self) -> str:
        """The settings that all positions share, such as `5 nodes, HA, 2 links`."""
        descriptions = [_list_settings(position) for position in self.positions]
        return ", ".join(text for text in descriptions[0] if all(text in other for other in descriptions))

    @property
    def start_index(self) -> int:
        """The index of the position at which the dial opens."""
        return 0 if self.file.start is None else self.file.values.index(self.file.start)

    def create_position(self, value: Value) -> Position:
        """Return the position for any value of the dial's field.

        Raises:
            UserError: The value doesn't result in a valid scenario.
        """
        scenario = _set_field(self.file.scenario, self.file.field, value)
        conf = _validate_scenario(scenario)
        if self.cluster is not None:
            scenario = move_to_cluster(scenario, self.cluster)
            conf = _validate_scenario(scenario)
        if not self.allows_ha:
            scenario = scenario.without_ha()
        label = self._format_value(value)
        target = _name_target([find_first_fault(scenario)], conf)
        writes = [action for action in scenario.interventions if isinstance(action, WriteFile)]
        writer = _name_target(writes, conf)
        heading = self.file.format_heading(label, target)
        scenario = msgspec.structs.replace(scenario, title=heading, idle_writes=True)
        return Position(value, label, heading, scenario, target, writer, scenario.has_ha(conf))

    def _format_value(self, value: Value) -> str:
        if self.file.varies_disk:
            return get_profile(str(value)).short_title
        if isinstance(value, bool):
            return "on" if value else "off"
        with_space_before_unit = re.sub(r"(?<=\d)(?=[a-z]+$)", " ", str(value))
        return with_space_before_unit + self.file.unit


def _list_settings(position: Position) -> list[str]:
    scenario = msgspec.structs.replace(position.scenario, title="")  # A title would add the number of nodes.
    conf = build_cluster_conf(scenario)
    settings = [escape_controls(conf.cluster_name)] if scenario.cluster.conf_text and conf.cluster_name else []
    settings.append(format_cluster_size(len(conf.nodes)))
    if position.has_ha:
        settings.append("HA")
    return [*settings, *iter_cluster_differences(scenario, conf)]


def find_first_fault(scenario: Scenario) -> AnyIntervention:
    """Return the first intervention after time 0, from which a dial measures time.

    Interventions at time 0 only set up the cluster.
    """
    return min((action for action in scenario.interventions if action.at > 0), key=lambda action: action.at)


def list_dial_names() -> list[str]:
    """Return the names of the bundled dials in alphabetical order."""
    return sorted(path.stem for path in (find_lessons_dir() / "dials").glob("*.toml"))


def find_dial(name: str, cluster: Scenario | None = None, *, allows_ha: bool = True) -> Dial:
    """Load a bundled dial by its name, or any dial by a path that ends with `.toml`. See `Dial` for the options.

    Raises:
        UserError: The dial doesn't exist, is invalid, or doesn't fit `cluster`.
        OSError: The file can't be read.
    """
    if name.lower().endswith(".toml"):
        path = Path(name)
    elif name in list_dial_names():
        path = find_lessons_dir() / "dials" / f"{name}.toml"
    else:
        advice = suggest_names(list_dial_names(), name)
        raise DialError(f"There is no dial {name!r}; {advice}, or the path of a .toml file.")
    text = read_small_text(path)
    file = parse_bounded_toml(text, path, DialFile, DialError, lambda _: _GUIDE_HINT)
    dial = Dial(file, cluster, allows_ha, path.stem)
    if first_error := next(_iter_errors(dial), None):
        key_path, message = first_error
        raise DialError(f"{path}:{find_line_number(text, key_path)}: {message}")
    if cluster is not None and all(reasons := list(map(_explain_inapplicable, dial.positions))):
        raise DialError(f"This dial's fault can't affect your cluster: {reasons[0]}")
    return dial


def _explain_inapplicable(position: Position) -> str:
    """Return why a position's first fault can't have an effect, or "" if it can."""
    scenario = position.scenario
    reasons = dict(iter_inapplicable_interventions(scenario, build_cluster_conf(scenario)))
    return reasons.get(scenario.interventions.index(find_first_fault(scenario)), "")


# Validation


def _iter_errors(dial: Dial) -> Iterator[tuple[list[str], str]]:
    """Yield (key path, message) for each error. Read only the first, because each check assumes earlier ones passed."""
    file = dial.file
    has_duplicates = len(set(file.values)) < len(file.values)
    if has_duplicates or not 2 <= len(file.values) <= MAX_VALUES:
        yield ["values"], f"list 2 to {MAX_VALUES} different values"
    if file.start is not None and file.start not in file.values:
        yield ["start"], f"start is {file.start!r}; use one of the values"
    if not 1 <= file.runs <= MAX_RUNS:
        yield ["runs"], f"runs is {file.runs}; use 1 to {MAX_RUNS}"
    if file.disk_verdicts and not file.varies_disk:
        yield ["disk_verdicts"], "only disks can get verdicts; use a field such as disks.3"
    if file.field in ("host_model", "idle_writes"):
        yield ["field"], f"a dial sets {file.field} itself; use another field"
    if dial.cluster is not None and file.field.startswith("cluster."):
        yield ["field"], "this dial changes the cluster, so it can't use your corosync.conf; remove --conf"
    yield from _iter_domino_errors(file)
    yield from _iter_position_errors(dial)
    if file.disk_verdicts and any(get_profile(str(value)).is_speed_guessed for value in file.values):
        yield ["values"], 'a verdict needs a write speed; write a disk like "250 fsyncs/s and 90 MB/s"'


def _iter_domino_errors(file: DialFile) -> Iterator[tuple[list[str], str]]:
    if not file.dominoes:
        yield ["dominoes"], 'there are no dominoes; add a line such as measured = ["token_timeout", "removed"]'
    for model, names in file.dominoes.items():
        key_path = ["dominoes", model.value]
        if not 1 <= len(names) <= MAX_DOMINOES:
            yield key_path, f"list 1 to {MAX_DOMINOES} states"
        for name in names:
            if name not in _DOMINO_STATES:
                yield key_path, f"unknown state {name!r}; {suggest_names(_DOMINO_STATES, name)}"


def _iter_position_errors(dial: Dial) -> Iterator[tuple[list[str], str]]:
    try:
        _validate_scenario(dial.file.scenario)
    except LessonFieldError as error:
        yield ["scenario", *error.key_path], str(error)
    if message := _find_key_error(dial.file):
        yield ["field"], message
    for value in dial.file.values:
        try:
            dial.create_position(value)
        except LessonFieldError as error:
            yield ["values"], f"can't use the value {value!r}: {error}"
        except DialError as error:
            yield ["field"], str(error)


def _find_key_error(file: DialFile) -> str | None:
    """Validate the last component of `field` if it is a table key that the scenario parser doesn't check."""
    match file.field.split("."):
        case ["cluster", "totem", key]:
            return find_totem_key_error(key)
        case ["disks", key] if key != "default":
            return find_unknown_node_error(key, build_cluster_conf(file.scenario))
    return None


def _validate_scenario(scenario: Scenario) -> CorosyncConf:
    """Return the configuration of a scenario's cluster, or raise `LessonFieldError`."""
    if violation := find_limit_violation(scenario):
        raise LessonFieldError(*violation)
    if scenario.cluster.conf:
        raise LessonFieldError(["cluster", "conf"], "a dial can't open other files; use conf_text or --conf")
    if scenario.start.database:
        raise LessonFieldError(["start", "database"], "a dial can't open other files; remove database")
    for key in scenario.cluster.totem:
        if message := find_totem_key_error(key):
            raise LessonFieldError(["cluster", "totem", key], message)
    try:
        conf = build_cluster_conf(scenario)
    except ScenarioError as error:
        _location, _, problem = str(error).partition(": ")
        raise LessonFieldError(["cluster"], problem) from None
    if first_error := next(iter_scenario_errors(scenario, conf), None):
        raise LessonFieldError(*first_error)
    if not any(action.at > 0 for action in scenario.interventions):
        raise LessonFieldError([], 'nothing happens in the scenario; add an intervention with at = "12s"')
    if max(scenario.stop_after, find_faults_end_ns(scenario.interventions)) > MAX_SCRIPT_TIME:
        raise LessonFieldError([], f"the scenario takes too long; let it end within {MAX_SCRIPT_TIME}")
    if scenario.has_stop_time and scenario.stop_after <= find_first_fault(scenario).at:
        raise LessonFieldError(["stop_after"], "the run ends before the first fault; remove stop_after")
    return conf


# The scenario of a position


def _set_field(scenario: Scenario, field: str, value: Value) -> Scenario:
    """Return a scenario with another value at a dotted path. A number in the path is an index into a list."""
    no_such_field = DialError(f"the scenario has no field {field!r}; use a path such as interventions.0.duration")
    document = convert_to_toml_table(scenario)
    *parents, key = field.split(".")
    table: Any = document
    for part in parents:
        if isinstance(table, dict):
            table = table.setdefault(part, {})
        elif isinstance(table, list) and part.isdecimal() and int(part) < len(table):
            table = table[int(part)]
        else:
            raise no_such_field
    if not isinstance(table, dict):
        raise no_such_field
    table[key] = value
    try:
        return msgspec.convert(document, Scenario, dec_hook=decode_duration)
    except msgspec.ValidationError as error:
        message, key_path = parse_validation_error(str(error))
        if "unknown field" in message:
            raise no_such_field from None
        raise LessonFieldError(key_path, message) from None


def _name_target(actions: Iterable[AnyIntervention], conf: CorosyncConf) -> str:
    """Return the label of the node that the actions target, or "" unless there is exactly one such node."""
    nodeids: list[object] = []
    for action in actions:
        nodeids += [getattr(action, name, None) for name in SINGLE_NODE_FIELDS]
        nodeids += getattr(action, "nodes", ())
    labels = [node.label for node in build_node_infos(conf) if node.nodeid in nodeids]
    return labels[0] if len(labels) == 1 else ""
