"""What is to be changed in a corosync.conf: data that can be applied to the file, and the sentence made of it.

``tests/interop`` gives files so changed to real corosync daemons.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence

import msgspec

from totemviz.corosync.conf import ConfError, CorosyncConf, parse
from totemviz.corosync.conf_parser import write_tree
from totemviz.narration.formatting import listed

DEVICE = "quorum.device"


class Change(msgspec.Struct, frozen=True):
    """A key, named as in ``Section.changed``, gets another value, or goes if there is none.

    A value in capitals is for the admin to know. ``instead_of``: the key of the same section whose place it takes.
    """

    key: str
    value: str = ""
    instead_of: str = ""


def keys(changes: Iterable[Change]) -> dict[str, str]:
    """Every key that is not as it was, with its new value."""
    found: dict[str, str] = {}
    for change in changes:
        if change.instead_of:
            found[f"{change.key.rpartition('.')[0]}.{change.instead_of}"] = ""
        found[change.key] = change.value
    return found


def changed(conf: CorosyncConf, changes: Iterable[Change], faults: list[ConfError] | None = None) -> CorosyncConf:
    """The file with them. Raises ConfError if corosync would refuse it; with ``faults`` as ``parse`` does."""
    tree = conf.tree
    for key, value in keys(changes).items():
        tree = tree.changed(key, value)
    return parse(write_tree(tree), conf.path, faults)


def is_accepted(conf: CorosyncConf, *changes: Change) -> bool:
    """Would corosync start with them? If it does not without them, either: is nothing new in its way?"""
    before: list[ConfError] = []
    after: list[ConfError] = []
    try:
        changed(conf, (), before)
        changed(conf, changes, after)
    except ConfError:
        return False
    return len(after) <= len(before)


def told(conf: CorosyncConf, changes: Sequence[Change]) -> str:
    """Remove `two_node`. Set `quorum_votes: 1` for pve4 and pve5."""
    gone = dict.fromkeys(_called(change.key) for change in changes if not change.value)
    sentences = [f"Remove {listed(gone)}."] if gone else []
    whose: defaultdict[str, list[str]] = defaultdict(list)
    for change in changes:
        name = change.key.rpartition(".")[2]
        if change.instead_of:
            whose[f"Write `{name}` instead of `{change.instead_of}`"] += []
        elif change.value:
            whose[f"Set `{name}: {change.value}`"] += _whose(conf, change.key)
    for what, places in whose.items():
        who = "every node" if len(places) == len(conf.nodes) > 1 else listed(places)
        sentences.append(f"{what} for {who}." if places else f"{what}.")
    return " ".join(sentences)


def _called(key: str) -> str:
    name = key.rpartition(".")[2]
    if name.isdecimal():
        return "the interface section of a ring that the nodelist does not have"
    return "the quorum device" if key == DEVICE else f"`{name}`"


def _whose(conf: CorosyncConf, key: str) -> Iterable[str]:
    """What the key is for, where its name does not tell."""
    match key.split("."):
        case "nodelist", "node", number, _:
            yield conf.nodes[int(number)].name
        case "quorum", "device", _:
            yield "the quorum device"
        case "totem", "interface", _, _:
            yield "a new interface section in totem"
