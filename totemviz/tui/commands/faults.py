"""The faults that the user can inject, and the parser for their typed parameters."""

from __future__ import annotations

import re
import shlex
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

import msgspec

from totemviz.errors import UserError
from totemviz.pmxcfs.corosync_conf import HOST_PATH
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import COROSYNC
from totemviz.sim.interventions import INTERVENTION_TYPES, Intervention, WriteFile
from totemviz.sim.interventions.base import QNETD
from totemviz.sim.scenario import convert_to_toml_table
from totemviz.sim.strict_toml import decode_duration, parse_validation_error
from totemviz.state.node import NodeSnapshot
from totemviz.state.token import InFlightPacket
from totemviz.tui.drawing.node_glyphs import get_node_letter

VALUE_ALIASES = {"here": HOST_PATH}
"""Abbreviations that the user can type in place of a field value."""

_HA_COMMAND_WITH_NODE = re.compile(r"(crm-command\s+(?:(?:migrate|relocate)\s+\S+|node-maintenance\s+\S+)\s+)(.+)")


class FaultInputError(UserError):
    """Invalid input in a fault prompt. The one-line message includes the fix."""


def find_node_id(text: str, nodes: list[NodeSnapshot]) -> int:
    """Return the ID of the node that `text` names by letter, name, or ID, optionally after "node".

    Raises:
        FaultInputError: There is no such node.
    """
    for candidate in (text.lower(), text.lower().removeprefix("node").strip()):
        for node in nodes:
            if candidate in (get_node_letter(node).lower(), node.info.name.lower(), str(node.info.nodeid)):
                return node.info.nodeid
    raise FaultInputError(f"There is no node “{text}”. Enter one of these: {', '.join(map(get_node_letter, nodes))}.")


def parse_write_prompt(nodes: list[NodeSnapshot], node: str, path: str, content: str) -> tuple[WriteFile]:
    """Build the intervention that writes a file to /etc/pve, from the three fields of the write prompt.

    Args:
        nodes: All nodes of the cluster.
        node: The letter, name, or ID of the node on which to write.
        path: The path of the file, with or without the prefix /etc/pve.
        content: The content. A backslash followed by `n` starts a new line.

    Returns:
        A tuple with the one intervention, as `InterventionController.apply` expects.

    Raises:
        FaultInputError: The node or the path is invalid.
    """
    path = path.removeprefix("/etc/pve").strip("/")
    if not path:
        raise FaultInputError("Enter a path, such as qemu-server/100.conf.")
    if any(part in ("", ".", "..") for part in path.split("/")):
        raise FaultInputError(f"“{path}” isn't a valid path. Remove any “//”, “.”, or “..” from it.")
    return (WriteFile(node=find_node_id(node, nodes), path=path, content=content.replace(r"\n", "\n")),)


def parse_intervention(
    text: str,
    kind: type[Intervention] | None,
    nodes: list[NodeSnapshot],
    fixed_fields: Mapping[str, object],
    example: str,
) -> Intervention:
    """Build an intervention (a fault or other action) from typed parameters such as `vmid=100 duration=3s`.

    Args:
        text: The user's input. Values without a name fill the remaining fields in order.
        kind: The intervention class, or None if the text names it, as in `action=kill`.
        nodes: The nodes, which the text can refer to by letter, name, or ID.
        fixed_fields: The field values that the menu has already set.
        example: Valid input to suggest in error messages.

    Raises:
        FaultInputError: The input is invalid.
    """
    try:
        words = shlex.split(text)
    except ValueError:
        raise FaultInputError("A closing quotation mark is missing. Example: message='two words'") from None
    if kind is None:
        action = next((word for word in words if word.startswith("action=")), "")
        kind = INTERVENTION_TYPES.get(action.removeprefix("action="))
        if kind is None:
            raise FaultInputError(f"Name an action, as in {example}. `totemviz run --actions` lists them.")
        words.remove(action)
    fields = [field for field in kind.__struct_fields__ if field not in Intervention.__struct_fields__]
    values: dict[str, object] = {field: value for field, value in fixed_fields.items() if field in fields}
    named_only = {"nodes"} if "source" in fields else {"keep_qnetd"}  # These optional fields must be named.
    if "can_start" in fields:
        named_only.add("vmid")
    positional = [field for field in fields if field not in {*fixed_fields, *named_only}]
    values |= {
        field: _convert_value(field, word, nodes) for field, word in _assign_fields(words, fields, positional, example)
    }
    for info in msgspec.structs.fields(kind):
        if info.required and info.name not in values:
            raise FaultInputError(f"Enter a value for “{info.name}”. Example: {example}")
    try:
        return msgspec.convert(values, kind, strict=False, dec_hook=decode_duration)
    except msgspec.ValidationError as error:
        message, location = parse_validation_error(str(error))
        problem = f"Invalid {location[0] if location else 'input'}: {message.removesuffix('.')}."
        raise FaultInputError(f"{problem} Example: {example}") from None


def _assign_fields(
    words: list[str], fields: list[str], positional: list[str], example: str
) -> Iterator[tuple[str, str]]:
    """Yield (field name, typed value) pairs. Values without a name consume the `positional` fields."""
    if positional in (["nodes"], ["command"]):  # These fields take the whole input.
        words = [" ".join(words)] if words else []
    for word in words:
        name, equals, value = word.partition("=")
        if equals and name in fields:
            yield name, value
        elif positional[:2] == ["key", "value"]:
            if not equals:
                raise FaultInputError(f"“{word}” doesn't have the form key=value. Example: {example}")
            yield from zip(("key", "value"), (name, value), strict=True)
            del positional[:2]
        elif equals:
            raise FaultInputError(f"There is no field “{name}”. Use one of these: {', '.join(fields)}.")
        elif positional:
            yield positional.pop(0), VALUE_ALIASES.get(word, word)
        else:
            raise FaultInputError(f"“{word}” doesn't have the form field=value. Example: {example}")


def _convert_value(field: str, word: str, nodes: list[NodeSnapshot]) -> object:
    if field in ("node", "source", "target") and word not in ("0", QNETD):
        return find_node_id(word, nodes)
    if field == "nodes":
        names = re.findall(r"[^\s,]+", re.sub(r"\b(nodes?|and)\s", "", word))
        side = tuple(dict.fromkeys(name if name == QNETD else find_node_id(name, nodes) for name in names))
        if len(set(side) - {QNETD}) == len(nodes):
            raise FaultInputError("A partition needs nodes on both sides. Remove at least one node from the list.")
        return side
    # The HA manager accepts only real node names.
    if field == "command" and (match := _HA_COMMAND_WITH_NODE.fullmatch(word)):
        nodeid = find_node_id(match[2], nodes)
        return match[1] + next(node.info.name for node in nodes if node.info.nodeid == nodeid)
    return word.removesuffix("%" if field.endswith("percent") else "")


def contains_search_terms(text: str, terms: Iterable[str]) -> bool:
    """Return whether each search term is the start of a word in `text`, ignoring case.

    For example, "hang" matches "hangs" but not "change". The placeholder `{node}` in `text` is ignored.
    """
    return all(re.search(rf"(?<!\w){re.escape(term)}", text.replace("{node}", ""), re.IGNORECASE) for term in terms)


class FaultMenuEntry(NamedTuple):
    """An entry in the fault menu. Call `build_intervention` to turn it into an action on the simulation.

    Attributes:
        label: The menu text. `{node}` is replaced with the selected node.
        kind: The intervention class, or None if the user names it in the prompt, as in `action=kill`.
        prompt: The label of the text field for the parameters, or "" if there are no parameters.
        default: The initial content of that text field.
        fixed_fields: The values that this entry always gives to fields of the intervention, by field name.
        node_field: The name of the intervention's field that receives the selected node.
        keywords: More words by which the search finds this entry, separated by spaces.
        command: The shell command whose arguments the user types, such as `ha-manager`, or "".
    """

    label: str
    kind: type[Intervention] | None
    prompt: str = ""
    default: str = ""
    fixed_fields: Mapping[str, object] = {}
    node_field: str = "node"
    keywords: str = ""
    command: str = ""

    @property
    def needs_node(self) -> bool:
        """Whether the user has to choose a node for this fault."""
        return "{node}" in self.label

    def contains(self, terms: Iterable[str], group: str) -> bool:
        """Return whether each search term starts a word in the label, the keywords, or the group name `group`."""
        return contains_search_terms(f"{self.label} {self.keywords} {group}", terms)

    def matches(self, intervention: Intervention) -> bool:
        """Return whether `intervention` is of this menu entry's `kind` and has the values in its `fixed_fields`.

        An entry without a fixed `process` stands for corosync, so it doesn't match an intervention on another process.
        """
        has_fixed_fields = all(
            getattr(intervention, field, None) == value for field, value in self.fixed_fields.items()
        )
        has_same_process = "process" in self.fixed_fields or getattr(intervention, "process", "") in ("", COROSYNC)
        return self.kind is type(intervention) and has_fixed_fields and has_same_process

    def format_parameters(self, intervention: Intervention) -> str:
        """Return the text that the user would type at this entry's prompt to get `intervention`, such as `3s`.

        Return "" if the intervention has no parameter to type, or more than one, or if the parameter isn't a simple
        value.
        """
        preset = {"action", *Intervention.__struct_fields__, *self.fixed_fields, self.node_field}
        values = [value for field, value in convert_to_toml_table(intervention).items() if field not in preset]
        return str(values[0]) if len(values) == 1 and isinstance(values[0], str | int | float) else ""

    def build_intervention(self, node: int, text: str, nodes: list[NodeSnapshot]) -> Intervention:
        """Build this menu entry's intervention from the parameters that the user typed.

        Args:
            node: The ID of the selected node. It is ignored unless the entry needs a node.
            text: The parameters, or "". A number without a unit takes the unit of the default value. The text can start
                with the entry's `command`, because users often paste whole command lines.
            nodes: All nodes of the cluster, which the text can refer to by letter, name, or ID.

        Raises:
            FaultInputError: The text is invalid.
        """
        text = text.strip().removeprefix(self.command).strip()
        number = re.fullmatch(r"([-+.\d]+)\s*(\w*)", text)
        if number and (unit := re.fullmatch(r"\d+([a-z]+)", self.default)):
            text = f"{number[1]}{number[2] or unit[1]}"
        node_fields = {self.node_field: (node,) if self.node_field == "nodes" else node} if self.needs_node else {}
        return parse_intervention(text, self.kind, nodes, {**node_fields, **self.fixed_fields}, self.default)


def list_packet_faults(packet: InFlightPacket) -> tuple[FaultMenuEntry, ...]:
    """Return the fault menu entries that drop, delay, reorder, or duplicate a packet in flight."""
    fields = {"sent_event": packet.send_event_id, "target": packet.target, "kind": packet.kind}
    return (
        FaultMenuEntry("Drop the packet", do.DropPacket, fixed_fields=fields),
        FaultMenuEntry("Delay the packet", do.DelayPacket, "Additional delay", "500ms", fields),
        FaultMenuEntry("Let the next packet overtake this packet", do.ReorderPacket, fixed_fields=fields),
        FaultMenuEntry("Duplicate the packet", do.DuplicatePacket, fixed_fields=fields),
    )


def list_link_faults(source: int, target: int, link_name: str) -> tuple[FaultMenuEntry, ...]:
    """Return the fault menu entries that cut, repair, or degrade the links from one node to another.

    Args:
        source: The ID of the sending node, or 0 for any node.
        target: The ID of the receiving node, or 0 for any node. A cut is offered only if neither ID is 0.
        link_name: The phrase for the links in the labels, such as "the link A → B".
    """
    fields = {"source": source, "target": target}
    return (
        *((FaultMenuEntry(f"Cut {link_name}", do.CutLinkOneWay, fixed_fields=fields),) if source and target else ()),
        FaultMenuEntry(f"Repair {link_name}", do.RestoreLinks, fixed_fields=fields),
        FaultMenuEntry(f"Set packet loss on {link_name}", do.SetPacketLoss, "Packet loss in percent", "20", fields),
        FaultMenuEntry(f"Set the delay on {link_name}", do.SetLinkDelay, "One-way delay", "20ms", fields),
    )


QDEVICE_GROUP = "QDevice"
"""The name of the group that is shown only if the cluster has a QDevice."""

FAULT_GROUPS = {
    name: tuple(FaultMenuEntry(**{**row, "kind": INTERVENTION_TYPES.get(row.get("kind", ""))}) for row in group)
    for name, group in tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")).items()
}
ALL_FAULTS = tuple(fault for group in FAULT_GROUPS.values() for fault in group)
