"""What HA keeps in files below /etc/pve: the master's and the LRMs' JSON, and the admin's configuration.

Formats: ``PVE/HA/Config.pm``, ``PVE/SectionConfig.pm``; defaults: ``Config.pm: read_and_check_resources_config``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple, TypeVar

import msgspec

from totemviz.ha.states import NodeState, ServiceState
from totemviz.ha.syscalls import CallError

MANAGER_STATUS, COMMANDS = "ha/manager_status", "ha/crm_commands"
RESOURCES, RULES, DATACENTER = "ha/resources.cfg", "ha/rules.cfg", "datacenter.cfg"
FOLDERS = {"vm": "qemu-server", "ct": "lxc"}
"""The kinds of guests, and where their configurations are below a node's folder."""

_HEADER = re.compile(r"(\S+):\s*(\S+)\s*")
_OPTION = re.compile(r"\s+(\S+)(?:\s+(.*\S))?\s*")
_RULE_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_-]+")
_NODE = re.compile(r"([a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?)(?::(\d+))?")


class Service(msgspec.Struct, omit_defaults=True):
    """A guest under HA, as the master sees it. ``uid`` names the present order to the LRM, and its result."""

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
    """What an admin asked of a node."""

    maintenance: int = 0


class Disarm(msgspec.Struct):
    """HA is switched off, or about to be: ``mode`` freeze or ignore, ``state`` disarming or disarmed."""

    mode: str
    state: str


class ManagerStatus(msgspec.Struct, omit_defaults=True):
    """``ha/manager_status``: what a new master goes on from."""

    master_node: str = ""
    timestamp: int = 0
    node_status: dict[str, NodeState] = {}
    service_status: dict[str, Service] = {}
    node_request: dict[str, NodeRequest] = {}
    disarm: Disarm | None = None


class Result(msgspec.Struct):
    """How an order ended on its node."""

    sid: str
    state: str
    exit_code: int


class LrmStatus(msgspec.Struct):
    """``nodes/NODE/lrm_status``: what an LRM tells the master."""

    state: str = ""
    mode: str = "active"
    results: dict[str, Result] = {}
    timestamp: int = 0


_T = TypeVar("_T")


def decoded(content: bytes | None, kind: type[_T]) -> _T:
    """A JSON file as a record; an empty or missing one is an empty record. Raises CallError if it is another thing."""
    try:
        return msgspec.json.decode(content or b"{}", type=kind, strict=False)
    except msgspec.DecodeError as error:
        raise CallError(str(error)) from None


class Resource(msgspec.Struct):
    """A guest that an admin gave to HA, and the node its configuration is on."""

    sid: str
    node: str = ""
    state: str = "started"
    failback: bool = True
    max_restart: int = 1
    max_relocate: int = 1


class Rule(NamedTuple):
    """A node affinity rule: these guests should be on these nodes, the highest priority first; ``strict``: must."""

    name: str
    resources: tuple[str, ...]
    nodes: dict[str, int]
    strict: bool


def sections(content: bytes | None) -> Iterator[tuple[str, str, dict[str, str]]]:
    """Type, name and options of each section of a configuration file."""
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


def resources_of(content: bytes | None) -> dict[str, Resource]:
    """``ha/resources.cfg``, without the guests' nodes."""
    found = {}
    for kind, name, options in list(sections(content)):
        if kind not in FOLDERS:
            continue
        resource = Resource(f"{kind}:{name}")
        resource.state = {"enabled": "started"}.get(wanted := options.get("state", "started"), wanted)
        resource.failback = _is_true(options.get("failback", "1"))
        resource.max_restart = _number(options.get("max_restart"))
        resource.max_relocate = _number(options.get("max_relocate"))
        found[resource.sid] = resource
    return found


def with_state(content: bytes | None, sid: str, state: str) -> bytes:
    """``ha/resources.cfg`` with another wanted state of a guest; without the guest if that is empty."""
    text = ""
    for kind, name, options in list(sections(content)):
        if f"{kind}:{name}" == sid:
            if not state:
                continue
            options["state"] = state
        text += "".join([f"{kind}: {name}\n", *(f"\t{key} {value}\n" for key, value in options.items()), "\n"])
    return text.encode()


def rules_of(content: bytes | None) -> list[Rule]:
    """The node affinity rules of ``ha/rules.cfg`` that are whole and not disabled."""
    rules = []
    for kind, name, options in list(sections(content)):
        if kind == "node-affinity" and "disable" not in options and _RULE_NAME.fullmatch(name):
            nodes = [node for node in map(_NODE.fullmatch, _split(options.get("nodes", ""))) if node is not None]
            resources = tuple(dict.fromkeys(_split(options.get("resources", ""))))
            if nodes and resources:
                priorities = {node[1]: int(node[2] or 0) for node in nodes}
                rules.append(Rule(name, resources, priorities, _is_true(options.get("strict", "0"))))
    return rules


def setting(content: bytes | None, option: str, key: str = "") -> str:
    """An option of ``datacenter.cfg``, or one key of an option like ``ha: shutdown_policy=freeze``; "" if not set."""
    for line in (content or b"").decode(errors="replace").splitlines():
        name, _, value = line.partition(":")
        if name.strip() == option:
            parts = dict(part.strip().partition("=")[::2] for part in value.split(","))
            return parts.get(key, "") if key else value.strip()
    return ""


def config_path(sid: str, node: str) -> str:
    """Where the configuration of a guest on this node is."""
    kind, _, vmid = sid.partition(":")
    return f"nodes/{node}/{FOLDERS[kind]}/{vmid}.conf"


def _split(value: str) -> list[str]:
    return [part for part in re.split(r"[,;\s]+", value) if part]


def _number(value: str | None) -> int:
    return int(value) if value is not None and value.isdecimal() else 1


def _is_true(value: str) -> bool:
    return value.lower() in ("1", "on", "yes", "true")
