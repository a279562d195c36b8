"""Suggested edits to a corosync.conf, which can be applied to the file or described in words.

`tests/interop` checks that real corosync daemons accept the edited files.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence

import msgspec

from totemviz.formatting import join_with_and
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, parse
from totemviz.protocols.corosync.conf_parser import format_tree

QDEVICE_SECTION = "quorum.device"


class ConfEdit(msgspec.Struct, frozen=True):
    """An edit that sets, renames, or removes one key of a corosync.conf.

    Attributes:
        key: The dotted path of the key, such as `totem.token`, or `nodelist.node.2.name` for the third node.
        value: The new value, or "" to remove the key. An uppercase value is a placeholder for the admin to fill in.
        replaces: The name of a key in the same section that this key replaces, if any.
    """

    key: str
    value: str = ""
    replaces: str = ""

    @property
    def name(self) -> str:
        """The last part of the key's path, such as `token`."""
        _, _, name = self.key.rpartition(".")
        return name

    @property
    def is_removal(self) -> bool:
        return not self.value


def suggest_node_id_edits(conf: CorosyncConf) -> list[ConfEdit]:
    """For each node without a `nodeid`, return an edit that sets the generated ID explicitly."""
    return [
        ConfEdit(f"nodelist.node.{index}.nodeid", str(node.nodeid))
        for index, node in enumerate(conf.nodes)
        if node.nodeid_generated
    ]


def flatten_edits(edits: Iterable[ConfEdit]) -> dict[str, str]:
    """Return the new value of each key that the edits affect, by its dotted path. A removed key has the value ""."""
    values: dict[str, str] = {}
    for edit in edits:
        if edit.replaces:
            old_key = edit.key.removesuffix(edit.name) + edit.replaces
            values[old_key] = ""
        values[edit.key] = edit.value
    return values


def apply_edits(conf: CorosyncConf, edits: Iterable[ConfEdit], errors: list[ConfError] | None = None) -> CorosyncConf:
    """Return a copy of the configuration with the edits applied.

    Raises:
        ConfError: corosync would reject the result. If `errors` is given, recoverable errors are appended to it
            instead.
    """
    tree = conf.tree
    for key, value in flatten_edits(edits).items():
        tree = tree.with_value(key, value)
    return parse(format_tree(tree), conf.path, errors)


def can_apply_edits(conf: CorosyncConf, *edits: ConfEdit) -> bool:
    """Return whether the edits can be applied without adding errors that corosync would reject."""
    errors_before: list[ConfError] = []
    errors_after: list[ConfError] = []
    try:
        apply_edits(conf, (), errors_before)
        apply_edits(conf, edits, errors_after)
    except ConfError:
        return False
    return len(errors_after) <= len(errors_before)


def describe_edits(conf: CorosyncConf, edits: Sequence[ConfEdit]) -> str:
    """Describe edits as instructions, such as "Remove `two_node`. Set `quorum_votes: 1` for pve4"."""
    removed = dict.fromkeys(_describe_removed_key(edit) for edit in edits if edit.is_removal)
    sentences = [f"Remove {join_with_and(removed)}."] if removed else []
    targets_by_action: defaultdict[str, list[str]] = defaultdict(list)
    for edit in edits:
        if edit.replaces:
            targets_by_action.setdefault(f"Replace `{edit.replaces}` with `{edit.name}`", [])
        elif not edit.is_removal:
            targets_by_action[f"Set `{edit.name}: {edit.value}`"] += _describe_target(conf, edit.key)
    for action, targets in targets_by_action.items():
        is_for_every_node = len(targets) > 1 and len(targets) == len(conf.nodes)
        if not targets:
            sentences.append(f"{action}.")
        elif is_for_every_node:
            sentences.append(f"{action} for every node.")
        else:
            sentences.append(f"{action} for {join_with_and(targets)}.")
    return " ".join(sentences)


def _describe_removed_key(edit: ConfEdit) -> str:
    is_interface_section = edit.name.isdecimal()  # The path of such a section ends with its index.
    if is_interface_section:
        return "the interface section for the link that isn't in the nodelist"
    return "the QDevice" if edit.key == QDEVICE_SECTION else f"`{edit.name}`"


def _describe_target(conf: CorosyncConf, key: str) -> Iterable[str]:
    """Yield the node or section that a key belongs to, if the key's name doesn't make that clear."""
    match key.split("."):
        case "nodelist", "node", number, _:
            yield conf.nodes[int(number)].name
        case "quorum", "device", _:
            yield "the QDevice"
        case "totem", "interface", _, _:
            yield "a new interface section in totem"
