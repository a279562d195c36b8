"""The formats of the HA status and configuration files in /etc/pve.

The formats follow `PVE/HA/Config.pm` and `PVE/SectionConfig.pm`, and the defaults follow
`Config.pm: read_and_check_resources_config`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple, TypeVar

import msgspec

from totemviz.ha.states import HaNodeState, ServiceState
from totemviz.ha.syscalls import SyscallError

MANAGER_STATUS_PATH, CRM_COMMANDS_PATH = "ha/manager_status", "ha/crm_commands"
RESOURCES_PATH, RULES_PATH, DATACENTER_PATH = "ha/resources.cfg", "ha/rules.cfg", "datacenter.cfg"
CONFIG_DIRECTORIES = {"vm": "qemu-server", "ct": "lxc"}
"""The subdirectory of `nodes/NODE` that holds the configurations of each type of HA resource."""

_HEADER = re.compile(r"(\S+):\s*(\S+)\s*")
_OPTION = re.compile(r"\s+(\S+)(?:\s+(.*\S))?\s*")
_RULE_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_-]+")
_NODE = re.compile(r"([a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?)(?::(\d+))?")


class ServiceStatus(msgspec.Struct, omit_defaults=True):
    """The master's record of an HA-managed guest.

    `uid` identifies the current command to the LRM, which reports the result under the same ID.
    """

    state: ServiceState
    node: str = ""
    uid: str = ""
    target: str = ""
    timeout: int | None = None
    running: int = 0
    failed_nodes: list[str] = []
    maintenance_node: str = ""
    cmd: list[str | int] = []


class NodeRequest(msgspec.Struct, omit_defaults=True):
    """An administrator's request for a node. `maintenance` is 1 to request maintenance mode."""

    maintenance: int = 0


class DisarmStatus(msgspec.Struct):
    """The status of a request to disarm HA.

    Attributes:
        mode: "freeze" or "ignore".
        state: "disarming" or "disarmed".
    """

    mode: str
    state: str


class ManagerStatus(msgspec.Struct, omit_defaults=True):
    """The content of `ha/manager_status`, from which a new master resumes."""

    master_node: str = ""
    timestamp: int = 0
    node_status: dict[str, HaNodeState] = {}
    service_status: dict[str, ServiceStatus] = {}
    node_request: dict[str, NodeRequest] = {}
    disarm: DisarmStatus | None = None


class CommandResult(msgspec.Struct):
    """The result of a command that an LRM has executed for a service."""

    sid: str
    state: str
    exit_code: int


class LrmStatus(msgspec.Struct):
    """The content of `nodes/NODE/lrm_status`, in which an LRM reports to the master."""

    state: str = ""
    mode: str = "active"
    results: dict[str, CommandResult] = {}
    timestamp: int = 0


_T = TypeVar("_T")


def decode_json(content: bytes | None, struct_type: type[_T]) -> _T:
    """Decode a JSON status file. An empty or missing file produces the default values.

    Raises:
        SyscallError: The content is invalid.
    """
    try:
        return msgspec.json.decode(content or b"{}", type=struct_type, strict=False)
    except msgspec.DecodeError as error:
        raise SyscallError(str(error)) from None


class HaResource(msgspec.Struct):
    """The configuration of an HA-managed guest, and the node that holds the guest's configuration file."""

    sid: str
    node: str = ""
    state: str = "started"
    failback: bool = True
    max_restart: int = 1
    max_relocate: int = 1


class NodeAffinityRule(NamedTuple):
    """A rule that places guests on preferred nodes.

    Attributes:
        resources: The service IDs of the guests.
        nodes: The priority of each node, by name. Higher priorities are preferred.
        strict: Whether the guests can run only on these nodes.
    """

    name: str
    resources: tuple[str, ...]
    nodes: dict[str, int]
    strict: bool


def parse_sections(content: bytes | None) -> Iterator[tuple[str, str, dict[str, str]]]:
    """Yield (type, name, options) for each section of a section configuration file.

    A section's options are filled in after it is yielded, so exhaust the iterator before you read them.
    """
    options: dict[str, str] | None = None
    for line in (content or b"").decode(errors="replace").splitlines():
        if line.lstrip().startswith("#"):
            continue
        if not line:
            options = None
        elif options is not None:
            if option := _OPTION.fullmatch(line):
                options.setdefault(option[1], option[2] or "")
        elif header := _HEADER.fullmatch(line):
            options = {}
            yield header[1].lower(), header[2], options


def parse_resources(content: bytes | None) -> dict[str, HaResource]:
    """Parse `ha/resources.cfg` into resources by service ID. Their `node` fields are left empty."""
    resources = {}
    for kind, name, options in list(parse_sections(content)):
        if kind not in CONFIG_DIRECTORIES:
            continue
        resource = HaResource(f"{kind}:{name}")
        resource.state = {"enabled": "started"}.get(requested := options.get("state", "started"), requested)
        resource.failback = _is_true(options.get("failback", "1"))
        resource.max_restart = _parse_retry_limit(options.get("max_restart"))
        resource.max_relocate = _parse_retry_limit(options.get("max_relocate"))
        resources[resource.sid] = resource
    return resources


def set_resource_state(content: bytes | None, sid: str, state: str) -> bytes:
    """Return the content of `ha/resources.cfg` with the requested state of `sid` set to `state`.

    If `state` is empty, the resource is removed.
    """
    text = ""
    for kind, name, options in list(parse_sections(content)):
        if f"{kind}:{name}" == sid:
            if not state:
                continue
            options["state"] = state
        text += "".join([f"{kind}: {name}\n", *(f"\t{key} {value}\n" for key, value in options.items()), "\n"])
    return text.encode()


def parse_rules(content: bytes | None) -> list[NodeAffinityRule]:
    """Return the valid, enabled node affinity rules in the content of `ha/rules.cfg`."""
    rules = []
    for kind, name, options in list(parse_sections(content)):
        if kind == "node-affinity" and "disable" not in options and _RULE_NAME.fullmatch(name):
            nodes = [node for node in map(_NODE.fullmatch, _split_list(options.get("nodes", ""))) if node is not None]
            resources = tuple(dict.fromkeys(_split_list(options.get("resources", ""))))
            if nodes and resources:
                priorities = {node[1]: int(node[2] or 0) for node in nodes}
                rules.append(NodeAffinityRule(name, resources, priorities, _is_true(options.get("strict", "0"))))
    return rules


def parse_datacenter_setting(content: bytes | None, option: str, key: str = "") -> str:
    """Return an option from the content of `datacenter.cfg`, or "" if it isn't set.

    `key` selects one property of the option, such as `shutdown_policy` in `ha: shutdown_policy=freeze`.
    """
    for line in (content or b"").decode(errors="replace").splitlines():
        name, _, value = line.partition(":")
        if name.strip() == option:
            parts = dict(part.strip().partition("=")[::2] for part in value.split(","))
            return parts.get(key, "") if key else value.strip()
    return ""


def guest_config_path(sid: str, node: str) -> str:
    """Return the path of the configuration of guest `sid` on `node`, relative to /etc/pve."""
    kind, _, vmid = sid.partition(":")
    return f"nodes/{node}/{CONFIG_DIRECTORIES[kind]}/{vmid}.conf"


def _split_list(value: str) -> list[str]:
    return [part for part in re.split(r"[,;\s]+", value) if part]


def _parse_retry_limit(value: str | None) -> int:
    return int(value) if value is not None and value.isdecimal() else 1


def _is_true(value: str) -> bool:
    return value.lower() in ("1", "on", "yes", "true")
