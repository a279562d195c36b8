"""The entries of the fault menus, and the parsing of what the user types into their prompts.

Each entry builds an intervention. `catalog.toml` lists the entries. This module assigns the typed values to fields, and
`sim.fault_syntax` checks them.
"""

import re
import tomllib
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from totemviz.errors import UserError
from totemviz.events.events import NodeInfo
from totemviz.events.status import Part, State
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.model.state.records.token import InFlightPacket
from totemviz.protocols.pmxcfs.corosync_conf import HOST_PATH
from totemviz.sim import interventions as do
from totemviz.sim.fault_syntax import (
    add_field,
    build_intervention,
    find_nodeid,
    list_field_names,
    split_fault,
    split_node_list,
    split_words,
)
from totemviz.sim.host.threads import COROSYNC
from totemviz.sim.interventions import INTERVENTION_TYPES, Intervention, WriteFile
from totemviz.sim.interventions.base import QNETD

VALUE_ALIASES = {"here": HOST_PATH}
"""Abbreviations that the user can type in place of a field value."""

_HA_COMMAND_WITH_NODE = re.compile(r"(crm-command\s+(?:(?:migrate|relocate)\s+\S+|node-maintenance\s+\S+)\s+)(.+)")


def parse_write_prompt(nodes: list[NodeInfo], node: str, path: str, content: str) -> tuple[WriteFile]:
    """Build the intervention that writes a file to /etc/pve, from the three fields of the write prompt.

    Args:
        nodes: All nodes of the cluster.
        node: The letter, name, or ID of the node on which to write.
        path: The path of the file, with or without the prefix /etc/pve.
        content: The content. A backslash followed by `n` starts a new line.

    Returns:
        A tuple with the one intervention, as `InterventionController.apply` expects.

    Raises:
        UserError: The node or the path is invalid.
    """
    path = path.removeprefix("/etc/pve").strip("/")
    if not path:
        raise UserError("Enter a path, such as qemu-server/100.conf.")
    if any(part in ("", ".", "..") for part in path.split("/")):
        raise UserError(f"“{path}” isn't a valid path. Remove any “//”, “.”, or “..” from it.")
    nodeid = find_nodeid(node, nodes)
    return (WriteFile(node=nodeid, path=path, content=content.replace(r"\n", "\n")),)


def _find_partition_side(text: str, nodes: list[NodeInfo]) -> list[int | str]:
    """Return the node IDs in an answer such as "nodes A and B", which can include the QNetd host."""
    names = split_node_list(text)
    side: list[int | str] = [name if name == QNETD else find_nodeid(name, nodes) for name in names]
    if all(info.nodeid in side for info in nodes):
        raise UserError("A partition needs nodes on both sides. Remove at least one node from the list.")
    return list(dict.fromkeys(side))


def _insert_host_name(command: str, nodes: list[NodeInfo]) -> str:
    """Replace the letter or ID of a node in an ha-manager command, which accepts only host names."""
    match = _HA_COMMAND_WITH_NODE.fullmatch(command)
    if match is None:
        return command
    names = {info.nodeid: info.name for info in nodes}
    arguments, node = match.groups()
    return arguments + names[find_nodeid(node, nodes)]


def parse_search(text: str, nodes: list[NodeInfo]) -> tuple[list[str], tuple[int, ...]]:
    """Split a search such as "reboot pve3 and D" into its search terms and the sorted IDs of the nodes it names."""
    words = text.lower().replace(",", " and ").split()
    nodeids = {}
    for word in words:
        with suppress(UserError):
            nodeids[word] = find_nodeid(word, nodes)
    list_words = {*nodeids, "and", ""}

    candidates = []
    for previous, word, following in zip(["", *words], words, [*words[1:], ""], strict=False):
        is_article = word == "a" and list_words.isdisjoint((previous, following))  # As in "run a backup."
        starts_list = word in ("node", "nodes") and following in nodeids
        if not (is_article or starts_list or word == "and"):
            candidates.append((word, "and" in (previous, following)))
    has_name = any(word in nodeids and not word.isdecimal() for word, _ in candidates)

    terms = []
    named = set()
    for word, is_listed in candidates:
        is_amount = word.isdecimal() and has_name and not is_listed  # As in "stall c 2," but not in "c and 2."
        if word in nodeids and not is_amount:
            named.add(nodeids[word])
        else:
            terms.append(word)
    return terms, tuple(sorted(named))


def contains_search_terms(text: str, terms: Iterable[str]) -> bool:
    """Return whether each search term is the start of a word in `text`, ignoring case.

    For example, "hang" matches "hangs" but not "change". The placeholder `{node}` in `text` is ignored.
    """
    return all(re.search(rf"(?<!\w){re.escape(term)}", text.replace("{node}", ""), re.IGNORECASE) for term in terms)


class FaultMenuEntry(NamedTuple):
    """An entry in the fault menu. Call `build_intervention` to turn it into an action on the simulation.

    Attributes:
        label: The menu text. `{node}` is replaced with the selected node.
        kind: The intervention class, or None if the user types a whole fault, such as `power_loss node=3`.
        prompt: The label of the text field for the parameters, or "" if there are no parameters.
        default: The initial content of that text field.
        fixed_fields: The values that this entry always gives to fields of the intervention, by field name.
        asks: The fields that the prompt asks for, in order. The user can type their values without their names.
        node_field: The name of the intervention's field that receives the selected node.
        keywords: Additional search terms for this entry, separated by spaces.
        command: The shell command whose arguments the user types, such as `ha-manager`, or "".
        has_form: Whether the entry opens the form for writing a file instead of a single text field.
    """

    label: str
    kind: type[Intervention] | None
    prompt: str = ""
    default: str = ""
    fixed_fields: Mapping[str, object] = {}
    asks: Sequence[str] = ()
    node_field: str = "node"
    keywords: str = ""
    command: str = ""
    has_form: bool = False

    @property
    def needs_node(self) -> bool:
        """Whether the user has to choose a node for this fault."""
        return "{node}" in self.label

    @property
    def asks_for_nodes(self) -> bool:
        """Whether the prompt asks for a list of nodes."""
        return "nodes" in self.asks

    @property
    def accepts_several_nodes(self) -> bool:
        """Whether the user can name several nodes. A write or an HA command affects the cluster, wherever it runs."""
        return self.asks_for_nodes or (self.needs_node and self.kind not in (None, WriteFile, do.RunHaManager))

    @property
    def search_text(self) -> str:
        """The words that find this entry in the menu. The article "a" is left out, because it would match node A."""
        return " ".join(word for word in self.label.split() if "{node}" not in word and word != "a")

    @property
    def is_repair(self) -> bool:
        """Whether the entry undoes a fault."""
        return self.kind in (do.StartNode, do.RestoreLinks, do.RepairDisk)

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

    def build_intervention(self, node: int, text: str, nodes: list[NodeSnapshot]) -> Intervention:
        """Build this menu entry's intervention from the parameters that the user typed.

        Args:
            node: The ID of the selected node. It is ignored unless the entry needs a node.
            text: The parameters, or "". A number without a unit takes the unit of the default value. The text can start
                with the entry's `command`, because users often paste whole command lines.
            nodes: All nodes of the cluster, which the text can refer to by letter, name, or ID.

        Raises:
            UserError: The text is invalid.
        """
        infos = [snapshot.info for snapshot in nodes]
        if self.kind is None:
            kind, typed = split_fault(text)
        else:
            kind = self.kind
            typed = self._read_answer(kind, text, infos)
        if "at" in typed:
            raise UserError("The action is applied immediately. Remove “at”, and go to that time first.")
        preset = dict(self.fixed_fields)
        if self.needs_node:
            preset[self.node_field] = node
        fields = {name: preset[name] for name in list_field_names(kind) if name in preset}
        try:
            return build_intervention(kind, fields | typed, infos)
        except UserError as error:
            is_answer_missing = self.kind is not None and not typed
            problem = "Enter a value." if is_answer_missing else str(error)
            example = self.suggest_parameters([info.label for info in infos])
            raise UserError(f"{problem} Example: {example}") from None

    def suggest_parameters(self, labels: list[str]) -> str:
        """Return the default parameters, in which `{half}` stands for the first half of the nodes with these labels."""
        half_count = max(1, len(labels) // 2)
        return self.default.format(half=" ".join(labels[:half_count]))

    def _read_answer(self, kind: type[Intervention], text: str, nodes: list[NodeInfo]) -> dict[str, object]:
        """Parse the user's answer into a dict of fields. The user can omit the names of the fields in `asks`."""
        text = text.strip().removeprefix(self.command).strip()
        words = split_words(self._add_default_unit(text))
        if not words:
            return {}
        match self.asks:
            case ["nodes"]:
                side = _find_partition_side(" ".join(words).removeprefix("nodes="), nodes)
                return {"nodes": side, "keep_qnetd": False} if QNETD in side else {"nodes": side}
            case ["command"]:
                return {"command": _insert_host_name(" ".join(words).removeprefix("command="), nodes)}
        return self._name_values(kind, words)

    def _name_values(self, kind: type[Intervention], words: list[str]) -> dict[str, object]:
        """Assign each word to a field: the field that the word names, or else the next unanswered field in `asks`."""
        fields: dict[str, object] = {}
        for word in words:
            name, equals, value = word.partition("=")
            unanswered = next((field for field in self.asks if field not in fields), None)
            # A prompt for a setting takes a word such as token=5000, which fills the fields `key` and `value`.
            is_setting = unanswered == "key" and name not in list_field_names(kind)
            if is_setting:
                if not equals:
                    raise UserError(f"“{word}” doesn't have the form key=value. Example: {self.default}")
                fields["key"] = name
                add_field(fields, "value", value)
            elif equals:
                add_field(fields, name, value)
            elif unanswered is not None:
                fields[unanswered] = VALUE_ALIASES.get(word, word)
            else:
                raise UserError(f"“{word}” doesn't have the form field=value. Example: {self.default}")
        return fields

    def _add_default_unit(self, text: str) -> str:
        """If the prompt asks for a duration, normalize `text` and add the default value's unit if it has none."""
        typed = re.fullmatch(r"(?P<number>[-+.\d]+)\s*(?P<unit>\w*)", text)
        default = re.fullmatch(r"\d+(?P<unit>[a-z]+)", self.default)
        if typed is None or default is None:
            return text
        return typed["number"] + (typed["unit"] or default["unit"])


def list_node_faults(state: ClusterState, nodeid: int) -> list[FaultMenuEntry]:
    """Return up to five common actions for a node's current state, beginning with its repairs and those of links.

    Each action can run with its `default` input.
    """
    node = state.nodes[nodeid]
    links = [state.links.get((nodeid, peer)) for peer in state.nodes if peer != nodeid]
    has_lost_all_peers = bool(links) and all(link is not None and link.cut for link in links)
    is_at_fault = state.spans.get_state(nodeid, Part.NETWORK) is not State.OK  # Its only peer might be isolated.
    network = _RECONNECT if has_lost_all_peers and is_at_fault else _find_entry(do.CutLinks)
    has_cut_link = any(link.cut for link in state.links.values())
    link_repairs = [_find_entry(do.RestoreLinks)] if has_cut_link and network is not _RECONNECT else []
    if node.is_powered_off:
        return [_find_entry(do.StartNode), *link_repairs, network]
    actions = [
        _find_entry(do.CutPower),
        network,
        _find_entry(do.RepairDisk if has_disk_fault(state, nodeid) else do.StallDisk),
        _SEND if node.corosync_alive else _find_entry(do.StartNode),
        *link_repairs,
    ]
    return sorted(actions, key=lambda action: not action.is_repair)


def list_bursts(state: ClusterState, nodeid: int) -> dict[str, list[Intervention]]:
    """Return the default burst from a node and from all running nodes, by label, or {} if the node can't send."""
    entry = _find_entry(do.SendMessage)
    nodes = state.sorted_nodes
    bursts = {
        node.info.nodeid: entry.build_intervention(node.info.nodeid, entry.default, nodes)
        for node in nodes
        if node.corosync_alive
    }
    if nodeid not in bursts:
        return {}
    command = f"Send {bursts[nodeid].arguments['count']}"
    from_all = {f"{command} from every node": [*bursts.values()]} if len(bursts) > 1 else {}
    return {f"{command} messages from {state.nodes[nodeid].info.label}": [bursts[nodeid]]} | from_all


def choose_default_node(state: ClusterState) -> int:
    """Return the ID of the first node that needs a repair, or else of the last node. There must be a node."""
    for nodeid in sorted(state.nodes):
        if any(action.is_repair and action.needs_node for action in list_node_faults(state, nodeid)):
            return nodeid
    return max(state.nodes)


def has_disk_fault(state: ClusterState, nodeid: int) -> bool:
    """Return whether the disk of a node reports a problem."""
    disk = state.spans.get_current(nodeid, Part.DISK)
    return disk is not None and not disk.is_neutral


def _find_entry(kind: type[Intervention]) -> FaultMenuEntry:
    return next(fault for fault in ALL_FAULTS if fault.kind is kind)


def list_packet_faults(packet: InFlightPacket) -> tuple[FaultMenuEntry, ...]:
    """Return the fault menu entries that drop, delay, reorder, or duplicate a packet in flight."""
    fields = {"sent_event": packet.send_event_id, "target": packet.target, "kind": packet.kind}
    return (
        FaultMenuEntry("Drop the packet", do.DropPacket, fixed_fields=fields),
        FaultMenuEntry("Delay the packet", do.DelayPacket, "Additional delay", "500ms", fields, ["duration"]),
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
    cut = FaultMenuEntry(f"Cut {link_name}", do.CutLinkOneWay, fixed_fields=fields)
    repair = FaultMenuEntry(f"Repair {link_name}", do.RestoreLinks, fixed_fields=fields)
    loss = FaultMenuEntry(
        f"Set packet loss on {link_name}", do.SetPacketLoss, "Packet loss in percent", "20", fields, ["percent"]
    )
    delay = FaultMenuEntry(
        f"Set the delay on {link_name}", do.SetLinkDelay, "One-way delay", "20ms", fields, ["delay", "jitter"]
    )
    if source and target:
        return cut, repair, loss, delay
    return repair, loss, delay


_SEND = FaultMenuEntry("Send a message from {node}", do.SendMessage)
_RECONNECT = FaultMenuEntry("Reconnect {node}", do.RestoreLinks, node_field="nodes")

QDEVICE_GROUP = "QDevice"
"""The name of the group that is shown only if the cluster has a QDevice."""


def _load_fault_groups() -> dict[str, tuple[FaultMenuEntry, ...]]:
    """Return the entries in `catalog.toml`, keyed by group name."""
    groups = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    for rows in groups.values():
        for row in rows:
            row["kind"] = INTERVENTION_TYPES.get(row.get("kind", ""))
    return {name: tuple(FaultMenuEntry(**row) for row in rows) for name, rows in groups.items()}


FAULT_GROUPS = _load_fault_groups()
ALL_FAULTS = tuple(fault for group in FAULT_GROUPS.values() for fault in group)


def select_fault_groups(*, has_qdevice: bool) -> dict[str, tuple[FaultMenuEntry, ...]]:
    """Return the entries of the fault menu for a cluster with or without a QDevice, keyed by group name."""
    if has_qdevice:
        return {name: tuple(map(_adapt_to_qdevice, group)) for name, group in FAULT_GROUPS.items()}
    return {name: group for name, group in FAULT_GROUPS.items() if name != QDEVICE_GROUP}


def _adapt_to_qdevice(entry: FaultMenuEntry) -> FaultMenuEntry:
    """Let both sides of a partition reach the QDevice, so that it breaks the tie. Return other entries unchanged."""
    if entry.kind is not do.CutLinks or entry.needs_node:
        return entry
    return entry._replace(
        prompt=f"{entry.prompt}. Both sides can reach the QDevice.", fixed_fields={"keep_qnetd": True}
    )
