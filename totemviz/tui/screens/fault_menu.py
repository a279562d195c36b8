"""The fault menu for nodes, links, and packets in flight, and the parser for its typed parameters."""

from __future__ import annotations

import re
import shlex
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import ClassVar, NamedTuple

import msgspec
from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Label, OptionList
from textual.widgets.option_list import Option

from totemviz.errors import UserError
from totemviz.pmxcfs.corosync_conf import HOST_PATH
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import COROSYNC
from totemviz.sim.interventions import INTERVENTION_TYPES, Intervention, WriteFile
from totemviz.sim.legacy_names import resolve_action
from totemviz.sim.storage.disk_profiles import DISK_PROFILES
from totemviz.sim.strict_toml import decode_duration, parse_validation_error
from totemviz.state.node import NodeSnapshot
from totemviz.state.token import InFlightPacket
from totemviz.tui.render.glyphs import node_letter
from totemviz.tui.screens.dialogs import Dialog, PromptDialog

VALUE_ALIASES = {"here": HOST_PATH}
"""Abbreviations that the user can type in place of a field value."""

_HA_COMMAND_WITH_NODE = re.compile(r"(crm-command\s+(?:(?:migrate|relocate)\s+\S+|node-maintenance\s+\S+)\s+)(.+)")


class FaultInputError(UserError):
    """Invalid input in a fault prompt. The one-line message includes the fix."""


def find_node(text: str, nodes: list[NodeSnapshot]) -> int:
    """Return the ID of the node that `text` names by letter, name, or ID, optionally after "node".

    Raises:
        FaultInputError: There is no such node.
    """
    for candidate in (text.lower(), text.lower().removeprefix("node").strip()):
        for node in nodes:
            if candidate in (node_letter(node).lower(), node.info.name.lower(), str(node.info.nodeid)):
                return node.info.nodeid
    raise FaultInputError(f"there is no node “{text}”; type one of {', '.join(map(node_letter, nodes))}")


def parse_write(nodes: list[NodeSnapshot], node: str, path: str, content: str) -> tuple[WriteFile]:
    """Build a `Write` intervention from the three fields of the write prompt.

    Raises:
        FaultInputError: The node or the path is invalid.
    """
    path = path.removeprefix("/etc/pve").strip("/")
    if not path:
        raise FaultInputError("a path is missing, e.g. qemu-server/100.conf")
    if any(part in ("", ".", "..") for part in path.split("/")):
        raise FaultInputError(f"“{path}” is not a plain path; leave out empty parts, . and ..")
    return (WriteFile(node=find_node(node, nodes), path=path, content=content.replace(r"\n", "\n")),)


def parse_intervention(
    text: str,
    kind: type[Intervention] | None,
    nodes: list[NodeSnapshot],
    fixed_fields: Mapping[str, object],
    example: str,
) -> Intervention:
    """Build an intervention from typed parameters such as `vmid=100 duration=3s`.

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
        raise FaultInputError("a quotation mark is missing; write e.g. message='two words'") from None
    if kind is None:
        action = next((word for word in words if word.startswith("action=")), "")
        kind = INTERVENTION_TYPES.get(resolve_action(action.removeprefix("action=")))
        if kind is None:
            raise FaultInputError(f"which action? type e.g. {example}; totemviz run --actions lists them")
        words.remove(action)
    fields = [field for field in kind.__struct_fields__ if field not in Intervention.__struct_fields__]
    values: dict[str, object] = {field: value for field, value in fixed_fields.items() if field in fields}
    positional = [field for field in fields if field not in fixed_fields]
    values |= {
        field: _convert_value(field, word, nodes) for field, word in _assign_fields(words, fields, positional, example)
    }
    try:
        return msgspec.convert(values, kind, strict=False, dec_hook=decode_duration)
    except msgspec.ValidationError as error:
        message, location = parse_validation_error(str(error))
        hint = "" if "e.g." in message else f"; type e.g. {example}"
        raise FaultInputError(f"{f'{location[0]}: ' if location else ''}{message}{hint}") from None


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
                raise FaultInputError(f"“{word}” is not key=value; type e.g. {example}")
            yield from zip(("key", "value"), (name, value), strict=True)
            del positional[:2]
        elif equals:
            raise FaultInputError(f"there is no field “{name}” here; use {', '.join(fields)}")
        elif positional:
            yield positional.pop(0), VALUE_ALIASES.get(word, word)
        else:
            raise FaultInputError(f"“{word}” is not field=value; type e.g. {example}")


def _convert_value(field: str, word: str, nodes: list[NodeSnapshot]) -> object:
    if field in ("node", "source", "target") and word != "0":
        return find_node(word, nodes)
    if field == "nodes":
        names = re.findall(r"[^\s,]+", re.sub(r"\b(nodes?|and)\s", "", word))
        side = tuple(dict.fromkeys(find_node(name, nodes) for name in names))
        if len(side) == len(nodes):
            raise FaultInputError("nobody would be left on the other side; leave a node out")
        return side
    # The HA manager accepts only real node names.
    if field == "command" and (match := _HA_COMMAND_WITH_NODE.fullmatch(word)):
        nodeid = find_node(match[2], nodes)
        return match[1] + next(node.info.name for node in nodes if node.info.nodeid == nodeid)
    return word.removesuffix("%" if field.endswith("percent") else "")


class FaultMenuItem(NamedTuple):
    """An entry in the fault menu.

    Attributes:
        key: The shortcut key.
        label: The menu text. `{node}` is replaced with the selected node.
        kind: The intervention class, or None if the user types the action, as in a scenario.
        prompt: The question that asks for parameters, or "" if there are none.
        default: The initial text of the prompt.
        fixed_fields: The field values that this entry always sets.
        node_field: The field that receives the selected node.
    """

    key: str
    label: str
    kind: type[Intervention] | None
    prompt: str = ""
    default: str = ""
    fixed_fields: Mapping[str, object] = {}
    node_field: str = "node"

    def matches(self, intervention: Intervention) -> bool:
        """Return whether this entry can produce `intervention`."""
        has_fixed_fields = all(
            getattr(intervention, field, None) == value for field, value in self.fixed_fields.items()
        )
        has_same_process = "process" in self.fixed_fields or getattr(intervention, "process", "") in ("", COROSYNC)
        return self.kind is type(intervention) and has_fixed_fields and has_same_process

    def build_intervention(self, node: int, text: str, nodes: list[NodeSnapshot]) -> Intervention:
        """Build this entry's intervention for `node` from the text that the user typed.

        A number without a unit takes the unit of the default value. The text can start with the command in the label,
        because users often paste whole command lines.

        Raises:
            FaultInputError: The text is invalid.
        """
        text = text.strip().removeprefix(self.label.partition(",")[0]).strip()
        number = re.fullmatch(r"([-+.\d]+)\s*(\w*)", text)
        if number and (unit := re.fullmatch(r"\d+([a-z]+)", self.default)):
            text = f"{number[1]}{number[2] or unit[1]}"
        node_fields = (
            {self.node_field: (node,) if self.node_field == "nodes" else node} if "{node}" in self.label else {}
        )
        return parse_intervention(text, self.kind, nodes, {**node_fields, **self.fixed_fields}, self.default)


def list_packet_faults(packet: InFlightPacket, source: str, target: str) -> tuple[FaultMenuItem, ...]:
    """Return the menu entries for a packet in flight and its link. `source` and `target` are labels."""
    fields = {"sent_event": packet.send_event_id, "target": packet.target, "kind": packet.kind}
    return (
        FaultMenuItem("d", "drop it", do.DropPacket, fixed_fields=fields),
        FaultMenuItem("l", "let it take longer", do.DelayPacket, "how much?", "500ms", fields),
        FaultMenuItem("o", "let the next one overtake it", do.ReorderPacket, fixed_fields=fields),
        FaultMenuItem("2", "let it arrive twice", do.DuplicatePacket, fixed_fields=fields),
        *list_link_faults(packet.source, packet.target, f"the link {source} → {target}"),
    )


def list_link_faults(source: int, target: int, link_name: str) -> tuple[FaultMenuItem, ...]:
    """Return the menu entries for the links from `source` to `target`, where 0 means any node."""
    fields = {"source": source, "target": target}
    return (
        *(
            (FaultMenuItem("c", f"cut {link_name}", do.CutLinkOneWay, fixed_fields=fields),)
            if source and target
            else ()
        ),
        FaultMenuItem("h", f"mend {link_name}", do.RestoreLinks, fixed_fields=fields),
        FaultMenuItem("p", f"{link_name} loses datagrams", do.SetPacketLoss, "how many percent?", "20", fields),
        FaultMenuItem("s", f"{link_name} is slow", do.SetLinkDelay, "how slow?", "20ms", fields),
    )


QDEVICE_GROUP = "the quorum device"
"""The name of the menu group that is shown only if the cluster has a QDevice."""

FAULT_GROUPS = {
    name: tuple(
        FaultMenuItem(key, **{**row, "kind": INTERVENTION_TYPES.get(row.get("kind", ""))}) for key, row in group.items()
    )
    for name, group in tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")).items()
}
ALL_FAULTS = tuple(fault for group in FAULT_GROUPS.values() for fault in group)


class LessonHints(NamedTuple):
    """The active lesson's suggestions for the fault menu.

    Attributes:
        interventions: The interventions that the lesson needs.
        node: The ID of the node that the task mentions, or 0.
        text: The task text. A command that it quotes becomes the default of the matching prompt.
    """

    interventions: Sequence[Intervention] = ()
    node: int = 0
    text: str = ""


NO_LESSON_HINTS = LessonHints()

ALL_NODES = 0
"""The node ID that selects all nodes in the menu."""


class FaultMenu(Dialog[tuple[Intervention, ...]]):
    """A dialog for choosing a fault and its target node. Its result is a tuple of interventions."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("left", "other_node(-1)", "other node", show=False),
        Binding("right", "other_node(1)", "other node", show=False),
    ]

    def __init__(
        self,
        nodes: list[NodeSnapshot],
        selected_node: int,
        faults: tuple[FaultMenuItem, ...] = ALL_FAULTS,
        title: str = "what shall happen?",
        *,
        hints: LessonHints = NO_LESSON_HINTS,
        check: Callable[[Intervention], str] = lambda _: "",
        initial_key: str = "",
    ) -> None:
        """Create the menu.

        Args:
            nodes: The nodes to choose from.
            selected_node: The ID of the initial target. If there is no such node, the first is used.
            faults: The menu entries.
            title: The title of the dialog.
            hints: The lesson's suggestions. Its faults are listed first.
            check: Returns why an intervention is impossible, or "". The prompt shows the reason.
            initial_key: The key of the entry to highlight, or "" for the first entry.
        """
        super().__init__()
        ids = [node.info.nodeid for node in nodes]
        self.nodes, self.node = nodes, selected_node if selected_node in ids else ids[0]
        self.faults, self._title, self._hints, self._check = faults, title, hints, check
        self._initial_key = initial_key
        self._groups = {"": faults}
        has_node_choice = any("{node}" in fault.label for fault in faults)
        self._letters = {node_letter(node).lower(): node.info.nodeid for node in nodes if has_node_choice}
        spare_keys = iter("1234567890")
        self._keys = {
            fault.key: next(spare_keys, " ") if fault.key.lower() in self._letters else fault.key for fault in faults
        }
        if faults is ALL_FAULTS:
            lesson = tuple(
                fault
                for fault in ALL_FAULTS
                if any(fault.matches(intervention) for intervention in hints.interventions)
            )
            rest = {
                name: tuple(fault for fault in group if fault not in lesson) for name, group in FAULT_GROUPS.items()
            }
            if check(do.CutLinks(nodes=(0,))):
                del rest[QDEVICE_GROUP]
            self._groups = {"in this lesson": lesson, **rest} if lesson else rest

    def compose(self) -> ComposeResult:
        with Vertical(classes="box") as box:
            box.border_title = self._title
            box.border_subtitle = "← → or letter: node · ↑ ↓ or key · enter · esc leave"
            yield Label("", id="who")
            yield OptionList(id="faults", compact=True)

    def on_mount(self) -> None:
        self._populate()
        faults = self.query_one("#faults", OptionList)
        faults.focus()
        if self._initial_key:
            faults.highlighted = faults.get_option_index(self._initial_key)

    def _populate(self) -> None:
        targets = [*((node.info.nodeid, node_letter(node)) for node in self.nodes), (ALL_NODES, "all")]
        names = [f"[{name}]" if nodeid == self.node else f" {name} " for nodeid, name in targets]
        node_line = self.query_one("#who", Label)
        node_line.display = bool(self._letters)
        node_line.update(Content(f"node  {' '.join(names)}"))
        options = self.query_one("#faults", OptionList)
        highlighted = options.highlighted
        options.clear_options()
        for name, group in self._groups.items():
            if name:
                options.add_option(Option(Content.styled(name, "$secondary"), disabled=True))
            options.add_options(
                Option(Content(f"{self._keys[fault.key]}  {self._format_label(fault)}"), id=fault.key)
                for fault in group
            )
        first = next(index for index, option in enumerate(options.options) if not option.disabled)
        options.highlighted = min(max(highlighted or 0, first), options.option_count - 1)

    def _format_label(self, fault: FaultMenuItem) -> str:
        names = (node_letter(node) for node in self.nodes if node.info.nodeid == self.node)
        return fault.label.format(node=next(names, "every node"))

    def action_other_node(self, step: int) -> None:
        """Select the next (`step` is 1) or previous (-1) target node."""
        ids = [*(node.info.nodeid for node in self.nodes), ALL_NODES]
        self.node = ids[(ids.index(self.node) + step) % len(ids)]
        self._populate()

    def on_key(self, event: events.Key) -> None:
        """Select a node by its letter or a fault by its shortcut, and keep the key from reaching the app."""
        fault = next((fault for fault in self.faults if self._keys[fault.key] == event.key), None)
        if node := self._letters.get(event.key.lower()):
            event.stop()
            self.node = node
            self._populate()
        elif fault is not None:
            event.stop()
            self._choose(fault)

    def on_option_list_option_selected(self, event: OptionList.OptionSelected) -> None:
        self._choose(next(fault for fault in self.faults if fault.key == event.option.id))

    def _choose(self, fault: FaultMenuItem) -> None:
        """Prompt for the fault's parameters if it has any, and then close the menu with the result."""
        if not fault.prompt:
            self.dismiss(self._build_interventions(fault, ""))
            return
        quoted = re.search(rf"`{re.escape(fault.prompt.removesuffix('…'))}([^`]+)`", self._hints.text)
        half = " ".join(node_letter(node) for node in self.nodes[: max(1, len(self.nodes) // 2)])
        default = quoted[1] if quoted else fault.default.format(half=half)
        self.query_one(".box").display = False
        question = fault.prompt.format(disks=", ".join(DISK_PROFILES))
        dialog = PromptDialog(self._format_label(fault), question, default, partial(self._build_interventions, fault))

        def on_close(interventions: tuple[Intervention, ...] | None) -> None:
            self.dismiss(interventions or ())

        self.app.push_screen(dialog, on_close)

    def _build_interventions(self, fault: FaultMenuItem, text: str) -> tuple[Intervention, ...]:
        """Build the intervention for the selected node, or for all nodes on which it is possible.

        Raises:
            FaultInputError: The text is invalid, or the intervention isn't possible on any node.
        """
        on_all_nodes = self.node == ALL_NODES and "{node}" in fault.label
        ids = [node.info.nodeid for node in self.nodes] if on_all_nodes else [self.node or self.nodes[0].info.nodeid]
        candidates = [fault.build_intervention(nodeid, text, self.nodes) for nodeid in ids]
        possible = [intervention for intervention in candidates if not self._check(intervention)]
        if fault.prompt and not possible:
            raise FaultInputError(self._check(candidates[0]))
        return tuple(possible or candidates[:1])
