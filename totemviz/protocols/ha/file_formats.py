"""The formats of the HA status and configuration files in /etc/pve.

The formats follow `PVE/HA/Config.pm` and `PVE/SectionConfig.pm`, and the defaults follow
`Config.pm: read_and_check_resources_config`.
"""

import re
from typing import Any, NamedTuple

import msgspec

from totemviz.protocols.ha.states import HaNodeState, ServiceState
from totemviz.protocols.ha.syscalls import SyscallError

MANAGER_STATUS_PATH = "ha/manager_status"
CRM_COMMANDS_PATH = "ha/crm_commands"
RESOURCES_PATH = "ha/resources.cfg"
RULES_PATH = "ha/rules.cfg"
DATACENTER_PATH = "datacenter.cfg"
MAX_STATUS_AGE_S = 30
"""`ha-manager` considers a daemon possibly dead if its status file is older than this."""
MIN_STATUS_AGE_S = -2
"""`ha-manager` assumes a time drift if the timestamp of a status file is further in the future than this."""
CONFIG_DIRECTORIES = {"vm": "qemu-server", "ct": "lxc"}
"""The subdirectory of `nodes/NODE` that holds the configurations of each type of HA resource."""

_HEADER = re.compile(r"(?P<type>\S+):\s*(?P<name>\S+)\s*")
_OPTION = re.compile(r"\s+(?P<key>\S+)(?:\s+(?P<value>.*\S))?\s*")
_RULE_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_-]+")
_NODE = re.compile(r"(?P<name>[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?)(?::(?P<priority>\d+))?")

type MigrationOptions = dict[str, Any]
"""The options of a migration, such as `with-conntrack-state`. They are logged, but their effects aren't simulated."""


class ServiceStatus(msgspec.Struct, omit_defaults=True):
    """The HA master's record of an HA-managed guest, as stored in `ha/manager_status`.

    Attributes:
        node: The name of the node that the guest is assigned to.
        uid: The ID of the current command. The LRM reports the result under the same ID.
        target: The name of the node that the guest is moving to, or "".
        timeout: The number of seconds that a requested stop can take, or None for the default.
        running: 1 if the LRM has confirmed that the guest is running, and otherwise 0.
        failed_nodes: The names of the nodes on which the guest has failed to start.
        maintenance_node: The name of the node to return to after its maintenance, or "".
        migrate_options: The options of the current migration.
        cmd: A pending command of the administrator, such as `["migrate", "pve2", {}]` or `["stop", 30]`, or an empty
            list. The third element holds the options of a move. It can be None, and is missing before version 5.2.6.
    """

    state: ServiceState
    node: str = ""
    uid: str = ""
    target: str = ""
    timeout: int | None = None
    running: int = 0
    failed_nodes: list[str] = []
    maintenance_node: str = ""
    migrate_options: MigrationOptions = msgspec.field(default_factory=dict, name="migrate-options")
    cmd: list[str | int | MigrationOptions | None] = []


class JsonCrmCommand(msgspec.Struct):
    """A line of `ha/crm_commands` in JSON, which is used for a migration with options.

    Attributes:
        task: "migrate", which is the only task that has this form.
        sid: The service ID, such as `vm:100`.
        node: The name of the target node.
    """

    task: str | None = None
    sid: str | None = None
    node: str | None = None
    options: MigrationOptions | None = None


def format_migration_options(options: MigrationOptions) -> str:
    """Return the options as the HA master logs them, which is JSON with sorted keys."""
    return msgspec.json.encode(options, order="sorted").decode()


class NodeMaintenanceRequest(msgspec.Struct, omit_defaults=True):
    """An administrator's request for one node. `maintenance` is 1 to request maintenance mode, and otherwise 0."""

    maintenance: int = 0


class DisarmStatus(msgspec.Struct):
    """The status of a request to disarm HA, which turns off fencing and recovery in the whole cluster.

    Attributes:
        mode: "freeze" to keep the guests in their current state, or "ignore" to stop tracking them.
        state: "disarming", or "disarmed" once the LRMs of all online nodes have followed the request.
    """

    mode: str
    state: str


class ManagerStatus(msgspec.Struct, omit_defaults=True):
    """The content of `ha/manager_status`, from which a new master resumes.

    Attributes:
        master_node: The name of the node that wrote the file.
        timestamp: The Unix time at which the file was written.
        node_status: The state of each node, by node name.
        service_status: The status of each HA-managed guest, by service ID, such as `vm:100`.
        node_request: The maintenance requests, by node name.
        disarm: The progress of a request to disarm HA, or None if HA is armed.
    """

    master_node: str = ""
    timestamp: int = 0
    node_status: dict[str, HaNodeState] = {}
    service_status: dict[str, ServiceStatus] = {}
    node_request: dict[str, NodeMaintenanceRequest] = {}
    disarm: DisarmStatus | None = None

    def is_maintenance_requested(self, node: str) -> bool:
        """Return whether an administrator has requested maintenance mode for the node with the name `node`."""
        return node in self.node_request and bool(self.node_request[node].maintenance)


class CommandResult(msgspec.Struct):
    """The result of a command that an LRM has executed for a service.

    Attributes:
        sid: The service ID, such as `vm:100`.
        state: The service state that the command was meant to establish, such as "started".
        exit_code: An `AgentExitCode`, or 255 if the worker died.
    """

    sid: str
    state: str
    exit_code: int


class LrmStatus(msgspec.Struct):
    """The content of `nodes/NODE/lrm_status`, in which an LRM reports to the master.

    Attributes:
        state: The state of the daemon, such as "active" or "wait_for_agent_lock".
        mode: "active", "restart", "shutdown", "maintenance", or "disarm".
        results: The result of each finished command, by the `uid` that the master gave it.
        timestamp: The Unix time at which the file was written.
    """

    state: str = ""
    mode: str = "active"
    results: dict[str, CommandResult] = {}
    timestamp: int = 0


def decode_json[T](content: bytes | None, struct_type: type[T]) -> T:
    """Decode the `content` of a JSON status file into a `struct_type`. Empty content or None gives the defaults.

    Raises:
        SyscallError: The content is invalid.
    """
    try:
        return msgspec.json.decode(content or b"{}", type=struct_type, strict=False)
    except (msgspec.DecodeError, RecursionError) as error:
        raise SyscallError(str(error)) from None


class HaResource(msgspec.Struct):
    """The configuration of an HA-managed guest in `ha/resources.cfg`.

    Attributes:
        sid: The service ID, such as `vm:100`.
        node: The name of the node that holds the guest's configuration file, or "" if it is unknown.
        state: The requested state: "started", "stopped", "disabled", or "ignored".
        failback: Whether the guest moves to a node with a higher priority when one becomes available.
        max_restart: How often a failed start is retried on the same node.
        max_relocate: How often the guest is moved to another node after it has failed to start.
    """

    sid: str
    node: str = ""
    state: str = "started"
    failback: bool = True
    max_restart: int = 1
    max_relocate: int = 1


class NodeAffinityRule(NamedTuple):
    """A rule that places guests on certain nodes, or keeps them off those nodes.

    Attributes:
        resources: The service IDs of the guests.
        nodes: The priority of each node, by name. Higher priorities are preferred.
        strict: Whether the rule applies even if it leaves no node for the guests.
        is_negative: Whether `nodes` lists the nodes to avoid.
    """

    name: str
    resources: tuple[str, ...]
    nodes: dict[str, int]
    strict: bool
    is_negative: bool = False


class Section(NamedTuple):
    """A section of a configuration file, which starts with a line such as `vm: 100` and ends at an empty line."""

    kind: str
    name: str
    options: dict[str, str]


def parse_sections(content: bytes | None) -> list[Section]:
    """Return the sections of a Proxmox VE file such as `ha/resources.cfg`.

    `content` is None if the file is missing.
    """
    sections = []
    options: dict[str, str] | None = None  # The options of the current section, or None between sections.
    for line in (content or b"").decode(errors="replace").splitlines():
        if line.lstrip().startswith("#"):
            continue
        if not line:
            options = None
        elif options is not None:
            if option := _OPTION.fullmatch(line):
                options.setdefault(option["key"], option["value"] or "")
        elif header := _HEADER.fullmatch(line):
            options = {}
            sections.append(Section(header["type"].lower(), header["name"], options))
    return sections


def parse_resources(content: bytes | None) -> dict[str, HaResource]:
    """Parse `ha/resources.cfg` into resources by service ID. Their `node` fields are left empty."""
    resources = {}
    for kind, name, options in parse_sections(content):
        if kind not in CONFIG_DIRECTORIES:
            continue
        resource = HaResource(f"{kind}:{name}")
        state = options.get("state", "started")
        resource.state = "started" if state == "enabled" else state  # `enabled` is an alias.
        resource.failback = _is_true(options.get("failback", "1"))
        resource.max_restart = _parse_retry_limit(options.get("max_restart"))
        resource.max_relocate = _parse_retry_limit(options.get("max_relocate"))
        resources[resource.sid] = resource
    return resources


def set_resource_state(content: bytes | None, sid: str, state: str) -> bytes:
    """Return the content of `ha/resources.cfg` with the requested state of `sid`, such as `vm:100`, set to `state`.

    If `state` is empty, the resource is removed. An unknown `sid` isn't added. `content` is None if the file is
    missing.
    """
    text = ""
    for kind, name, options in parse_sections(content):
        if f"{kind}:{name}" == sid:
            if not state:
                continue
            options["state"] = state
        lines = "".join(f"\t{key} {value}\n" for key, value in options.items())
        text += f"{kind}: {name}\n{lines}\n"
    return text.encode()


def parse_rules(content: bytes | None) -> list[NodeAffinityRule]:
    """Return the valid, enabled node affinity rules in the content of `ha/rules.cfg`."""
    rules = []
    for kind, name, options in parse_sections(content):
        is_enabled = kind == "node-affinity" and "disable" not in options
        if not is_enabled or not _RULE_NAME.fullmatch(name):
            continue
        matches = map(_NODE.fullmatch, _split_list(options.get("nodes", "")))
        priorities = {match["name"]: int(match["priority"] or 0) for match in matches if match is not None}
        resources = tuple(dict.fromkeys(_split_list(options.get("resources", ""))))
        if priorities and resources:
            is_strict = _is_true(options.get("strict", "0"))
            is_negative = options.get("affinity") == "negative"
            rules.append(NodeAffinityRule(name, resources, priorities, is_strict, is_negative))
    return rules


def parse_datacenter_setting(content: bytes | None, option: str, key: str = "") -> str:
    """Return an option from the content of `datacenter.cfg`, or "" if it isn't set.

    `key` selects one property of the option, such as `shutdown_policy` in `ha: shutdown_policy=freeze`.
    """
    for line in (content or b"").decode(errors="replace").splitlines():
        name, _, value = line.partition(":")
        if name.strip() == option:
            return _parse_properties(value).get(key, "") if key else value.strip()
    return ""


def _parse_properties(text: str) -> dict[str, str]:
    """Parse a list of the form `key=value,key=value`."""
    pairs = (item.strip().partition("=") for item in text.split(","))
    return {key: value for key, _, value in pairs}


def get_lrm_status_path(node: str) -> str:
    """Return the path of the `LrmStatus` of the node with the name `node`, relative to /etc/pve."""
    return f"nodes/{node}/lrm_status"


def get_guest_config_path(sid: str, node: str) -> str:
    """Return the path of a guest's configuration file, relative to /etc/pve.

    For example, the service ID `vm:100` and the node name `pve1` give `nodes/pve1/qemu-server/100.conf`.
    """
    kind, _, vmid = sid.partition(":")
    return f"nodes/{node}/{CONFIG_DIRECTORIES[kind]}/{vmid}.conf"


def _split_list(value: str) -> list[str]:
    return [part for part in re.split(r"[,;\s]+", value) if part]


def _parse_retry_limit(value: str | None) -> int:
    return int(value) if value is not None and value.isdecimal() else 1


def _is_true(value: str) -> bool:
    return value.lower() in ("1", "on", "yes", "true")
