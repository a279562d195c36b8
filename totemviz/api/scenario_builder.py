"""Builds a scenario from the arguments of `totemviz.simulate`, which are also the options of `totemviz run`."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.api.arguments import parse_duration
from totemviz.errors import UserError, suggest_names
from totemviz.events.events import FileSystem
from totemviz.examples.paper_scenarios import find_scenario_path
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf
from totemviz.protocols.corosync.conf_versions import find_version_errors, require_current_version
from totemviz.session.runs.variations import shift_interventions
from totemviz.session.storage.scenario_input import ScenarioInput, open_scenario_file
from totemviz.session.storage.serialize import extract_current_branch
from totemviz.session.storage.share_strings import (
    SHARE_STRING_PREFIX,
    is_share_string,
    load_scenario_from_share_string,
    resembles_share_string,
)
from totemviz.sim.conf_edits import copy_with_links, copy_with_qdevice, copy_with_totem_key, find_totem_key_error
from totemviz.sim.fault_syntax import build_intervention, find_nodeid, split_fault
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions.disks import FillWal
from totemviz.sim.saved_talk import SavedTalk
from totemviz.sim.scenario import (
    DEFAULT_STOP_AFTER,
    READY_TIME,
    ClusterSpec,
    HaSpec,
    SavedSession,
    Scenario,
    build_cluster_conf,
    iter_inapplicable_interventions,
    iter_scenario_errors,
    make_default_scenario,
    switch_off,
    validate_scenario,
)
from totemviz.sim.scenario_limits import MAX_NODES, find_limit_violation
from totemviz.sim.storage.disk_profiles import find_profile_error
from totemviz.sim.world import build_node_infos

_MAX_QUOTED_VALUE_LENGTH = 80
_MAX_QUOTED_NAME_LENGTH = 40
_MAX_TOTEM_DIGITS = 10
"""The number of digits in the largest 32-bit value."""


class ClusterOptions(NamedTuple):
    """The options that select and modify a simulated cluster. None, False, or `()` means not given.

    The fields have the names of the command-line options, and `totemviz.simulate` describes their meaning.

    Attributes:
        disk: Disk types, each for all nodes (`usb-stick`) or for one node (`3=usb-stick`).
        filesystem: File systems, each for all nodes (`zfs`) or for one node (`3=ext4`).
        totem: Keys of the totem section with their values, such as `token=10000`.
        prefix: The text before the name of an option in an error message, which is `--` on the command line.
    """

    scenario: str | None = None
    conf: str | None = None
    nodes: int | None = None
    links: int | None = None
    qdevice: bool = False
    totem: tuple[str, ...] = ()
    ha: bool | None = None
    disk: tuple[str, ...] = ()
    filesystem: tuple[str, ...] = ()
    host_model: str | None = None
    without: tuple[str, ...] = ()
    fault: tuple[str, ...] = ()
    seed: int | None = None
    shift: str | None = None
    prefix: str = ""


def build_scenario(options: ClusterOptions) -> tuple[Scenario, CorosyncConf]:
    """Return the scenario that the options describe, and its corosync.conf. For the errors, see `open_scenario`."""
    opened = open_scenario(options)
    return opened.scenario, opened.conf


def open_scenario(options: ClusterOptions) -> ScenarioInput:
    """Return the scenario that the options describe. It has a `path` only if no option changes that file's run.

    Raises:
        UserError: An option is invalid or conflicts with another option, a file has invalid content, or a fault
            would have no effect on the cluster.
        OSError: A file can't be read.
    """
    base = _load_base_scenario(options)
    scenario, conf = apply_options(base.scenario, base.conf, options)
    # Check the faults after applying the options, because an option such as `ha` can make a fault applicable.
    _refuse_inapplicable_faults(scenario, conf, options)
    base.refuse_inapplicable_interventions(scenario, conf)
    if options == ClusterOptions(options.scenario, prefix=options.prefix):
        return base
    if not base.scenario.saved_session.talk.chapters:
        return ScenarioInput(scenario, conf)
    warning = "The chapters are left out, because the options change the run. The saved talk is unchanged."
    scenario = replace(scenario, session=replace(scenario.saved_session, talk=SavedTalk()))
    return ScenarioInput(scenario, conf, warning=warning)


def apply_options(scenario: Scenario, conf: CorosyncConf, options: ClusterOptions) -> tuple[Scenario, CorosyncConf]:
    """Return the scenario and its configuration with the options applied."""
    selection_only = ClusterOptions(options.scenario, options.conf, options.nodes, prefix=options.prefix)
    if options == selection_only:
        return scenario, conf
    # The other options change the sequence of events, so a saved session can't be restored.
    session = SavedSession(breakpoints=scenario.session.breakpoints) if scenario.session is not None else None
    scenario, conf = _configure_corosync(extract_current_branch(scenario), conf, options)
    if options.host_model is not None and options.host_model not in list(HostModel):
        raise UserError(f"Unknown host model {options.host_model!r}; {suggest_names(HostModel)}.")
    scenario = _configure_filesystems(scenario, conf, options)
    if options.ha is not None:
        scenario = _configure_ha(scenario, conf, options)
    scenario = replace(
        scenario,
        disks=_configure_disks(scenario, conf, options),
        seed=scenario.seed if options.seed is None else options.seed,
        host_model=HostModel(options.host_model or scenario.host_model),
        session=session,
    )
    if violation := find_limit_violation(scenario):
        _, message = violation
        raise UserError(message)
    scenario = _add_faults(scenario, conf, options)
    with _prefix_errors_with_option(options, "shift"):
        shift = parse_duration("0s" if options.shift is None else options.shift)
        scenario = shift_interventions(scenario, shift)
    return switch_off(scenario, conf, options.without)


@contextmanager
def _prefix_errors_with_option(options: ClusterOptions, name: str, value: str = "") -> Iterator[None]:
    """Return a context manager that adds an option and its value to the message of a `UserError`."""
    try:
        yield
    except UserError as error:
        option = f"{options.prefix}{name} {value[:_MAX_QUOTED_VALUE_LENGTH]}".rstrip()
        raise UserError(f"{option}: {error.message if isinstance(error, ConfError) else error}") from None


def _load_base_scenario(options: ClusterOptions) -> ScenarioInput:
    """Return the cluster that the scenario argument, `conf`, or `nodes` selects."""
    name = options.scenario
    prefix = options.prefix
    has_own_nodes = name is not None or options.conf is not None
    if options.nodes is not None and has_own_nodes:
        source = f"{prefix}conf" if name is None else "a scenario"
        raise UserError(
            f"{prefix}nodes can't be combined with {source}, which defines its own nodes. Remove one of them."
        )
    if name is not None:
        return _load_named_scenario(name, options)
    if options.conf is None:
        return ScenarioInput(*_create_default_cluster(options))
    conf = _load_conf(options.conf)
    return ScenarioInput(make_default_scenario(conf), conf)


def _load_conf(name: str) -> CorosyncConf:
    from totemviz.recording.input_files import load_conf  # noqa: PLC0415 - most simulations don't need the readers

    return load_conf(name)


def _load_named_scenario(name: str, options: ClusterOptions) -> ScenarioInput:
    """Return the scenario that a share string, a path, or the name of a bundled scenario stands for."""
    if is_share_string(name):
        if options.conf is not None:
            raise UserError(f"A shared scenario includes its own corosync.conf. Remove {options.prefix}conf.")
        return ScenarioInput(*load_scenario_from_share_string(name))
    if resembles_share_string(name) and not Path(name).exists():
        start = name[:_MAX_QUOTED_NAME_LENGTH]
        raise UserError(
            f"{start} is neither a file nor a shared scenario, which would start with {SHARE_STRING_PREFIX} "
            "If a newer version created it, update totemviz."
        )
    try:
        opened = open_scenario_file(find_scenario_path(name))
    except UserError:
        if name.endswith(".conf") and Path(name).is_file():
            raise UserError(f"{name} isn't a scenario. Pass a corosync.conf with {options.prefix}conf.") from None
        raise
    if options.conf is None:
        return opened
    conf = _load_conf(options.conf)
    validate_scenario(opened.scenario, conf, name, opened.text)
    scenario, conf = switch_off(opened.scenario, conf, ())  # This applies the quirks and rules of the scenario.
    return opened._replace(scenario=scenario, conf=conf)


def _create_default_cluster(options: ClusterOptions) -> tuple[Scenario, CorosyncConf]:
    """Return the built-in cluster, which has one HA-managed guest on each node."""
    scenario = make_default_scenario()
    count = options.nodes
    if count is not None and count != scenario.cluster.nodes:
        if not isinstance(count, int) or not 1 <= count <= MAX_NODES:
            raise UserError(f"{options.prefix}nodes {count!r} is out of range. Use a number from 1 to {MAX_NODES}.")
        scenario = replace(
            scenario,
            cluster=ClusterSpec(nodes=count),
            ha=HaSpec(tuple(range(1, count + 1))),
        )
    return scenario, build_cluster_conf(scenario)


def _configure_corosync(
    scenario: Scenario, conf: CorosyncConf, options: ClusterOptions
) -> tuple[Scenario, CorosyncConf]:
    """Apply the options `totem`, `links`, and `qdevice`."""
    totem = {}
    is_for_older_version = bool(find_version_errors(conf))
    for setting in options.totem:
        key, _, value = setting.removeprefix("totem.").partition("=")
        with _prefix_errors_with_option(options, "totem", setting):
            if message := find_totem_key_error(key):
                raise UserError(message)
            if not value.isdecimal() or len(value) > _MAX_TOTEM_DIGITS:
                raise UserError("Use a whole number, such as 10000. As in corosync.conf, times are in ms.")
            totem[key] = int(value)
            conf = copy_with_totem_key(conf, key, totem[key])
    if options.totem and not is_for_older_version:  # A later setting can make up for an earlier one.
        with _prefix_errors_with_option(options, "totem"):
            require_current_version(conf)
    if options.links is not None:
        with _prefix_errors_with_option(options, "links"):
            if not isinstance(options.links, int):
                raise UserError("Use a whole number, such as 2.")
            conf = copy_with_links(conf, options.links)
    if options.qdevice:
        with _prefix_errors_with_option(options, "qdevice"):
            conf = copy_with_qdevice(conf)
    is_generated = options.conf is None and not scenario.cluster.conf_text
    if not is_generated:
        return scenario, conf
    # A generated configuration stays generated, so that a saved run doesn't have to embed it.
    spec = scenario.cluster
    spec = replace(spec, totem=spec.totem | totem, links=len(conf.links), qdevice=spec.qdevice or options.qdevice)
    scenario = replace(scenario, cluster=spec)
    return scenario, build_cluster_conf(scenario)


def _configure_ha(scenario: Scenario, conf: CorosyncConf, options: ClusterOptions) -> Scenario:
    """Apply the `ha` option. If there are no guests, enabling HA adds one guest to each node."""
    if not options.ha:
        return scenario.without_ha()
    if scenario.start.database_compressed:
        option = f"{options.prefix}ha"
        raise UserError(f"{option} can't add guests to a scenario that starts from a config.db. Remove {option}.")
    return scenario.with_ha(conf)


def _configure_disks(scenario: Scenario, conf: CorosyncConf, options: ClusterOptions) -> dict[str, str]:
    """Return the disk profiles by node ID. A value for one node overrides a value for all nodes."""
    disks: dict[str, str] = {}
    for value in options.disk:
        node, separator, profile = value.rpartition("=")
        with _prefix_errors_with_option(options, "disk", value):
            if message := find_profile_error(profile):
                raise UserError(f"{message}.")
            key = str(find_nodeid(node, build_node_infos(conf))) if separator else "default"
        disks[key] = profile
    replaces_all_disks = "default" in disks
    return disks if replaces_all_disks else scenario.disks | disks


def _configure_filesystems(scenario: Scenario, conf: CorosyncConf, options: ClusterOptions) -> Scenario:
    """Apply the option `filesystem`. A value for one node overrides a value for all nodes."""
    by_node: dict[str, FileSystem] = {}
    for value in options.filesystem:
        node, separator, name = value.rpartition("=")
        with _prefix_errors_with_option(options, "filesystem", value):
            if name.lower() not in list(FileSystem):
                raise UserError(f"Can't simulate this file system; {suggest_names(FileSystem)}.")
            if separator:
                by_node[str(find_nodeid(node, build_node_infos(conf)))] = FileSystem(name.lower())
            else:
                scenario = replace(scenario, filesystem=FileSystem(name.lower()), filesystems={})
    return replace(scenario, filesystems=scenario.filesystems | by_node)


def _refuse_inapplicable_faults(scenario: Scenario, conf: CorosyncConf, options: ClusterOptions) -> None:
    """Raise `UserError` if any of `options.fault` would have no effect. These faults come last in the scenario."""
    first_index = len(scenario.interventions) - len(options.fault)
    for index, reason in iter_inapplicable_interventions(scenario, conf):
        if index >= first_index:
            with _prefix_errors_with_option(options, "fault", repr(options.fault[index - first_index])):
                raise UserError(reason)


def _add_faults(scenario: Scenario, conf: CorosyncConf, options: ClusterOptions) -> Scenario:
    """Add the interventions of the option `fault`. The scenario's own stop time could cut them off, so it's dropped."""
    for text in options.fault:
        with _prefix_errors_with_option(options, "fault", repr(text)):
            kind, fields = split_fault(text)
            fault = build_intervention(kind, {"at": str(READY_TIME), **fields}, build_node_infos(conf))
            # The level of the log has no effects of its own to wait for.
            stop_after = scenario.stop_after if isinstance(fault, FillWal) and fault.exact else DEFAULT_STOP_AFTER
            scenario = replace(scenario, interventions=(*scenario.interventions, fault), stop_after=stop_after)
            if first_error := next(iter_scenario_errors(scenario, conf), None):
                _, message = first_error
                raise UserError(message)
    return scenario
