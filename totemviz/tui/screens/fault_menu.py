"""What can be done to a cluster, by menu: a table of faults for nodes and links, one for a datagram in flight.

What people type about one is made into its fields here; what is typed wrong is said with the mend.
"""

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
from totemviz.sim.interventions import KINDS, Intervention, Write
from totemviz.sim.storage.disk_profiles import PROFILES
from totemviz.sim.strict_toml import decode_duration, split_place
from totemviz.state.node import NodeView
from totemviz.state.token import Flight
from totemviz.tui.render.glyphs import letter
from totemviz.tui.screens.dialogs import Ask, Modal

SHORT = {"here": HOST_PATH}
"""Words that stand for something longer."""

_NODE_LAST = re.compile(r"(crm-command\s+(?:(?:migrate|relocate)\s+\S+|node-maintenance\s+\S+)\s+)(.+)")


class EntryError(UserError):
    """Something typed wrong, in one line with the mend."""


def find_node(text: str, nodes: list[NodeView]) -> int:
    """The node meant by a letter, a name or an id, also with “node” before it. Raises EntryError."""
    for said in (text.lower(), text.lower().removeprefix("node").strip()):
        for node in nodes:
            if said in (letter(node).lower(), node.info.name.lower(), str(node.info.nodeid)):
                return node.info.nodeid
    raise EntryError(f"there is no node “{text}”; type one of {', '.join(map(letter, nodes))}")


def write_from(nodes: list[NodeView], node: str, path: str, content: str) -> tuple[Write]:
    """A file to write below /etc/pve. Raises EntryError."""
    path = path.removeprefix("/etc/pve").strip("/")
    if not path:
        raise EntryError("a path is missing, e.g. qemu-server/100.conf")
    if any(part in ("", ".", "..") for part in path.split("/")):
        raise EntryError(f"“{path}” is not a plain path; leave out empty parts, . and ..")
    return (Write(node=find_node(node, nodes), path=path, content=content.replace(r"\n", "\n")),)


def intervention_from(
    text: str,
    kind: type[Intervention] | None,
    nodes: list[NodeView],
    given: Mapping[str, object],
    example: str,
) -> Intervention:
    """An intervention as typed: ``vmid=100 takes=3s``; without a ``kind`` the text names it: ``action=kill``.

    Words without a field's name go into the fields that are not ``given``, in their order. Nodes go by letter, name or
    id. Raises EntryError, with the ``example`` if there is no better mend.
    """
    try:
        words = shlex.split(text)
    except ValueError:
        raise EntryError("a quotation mark is missing; write e.g. message='two words'") from None
    if kind is None:
        action = next((word for word in words if word.startswith("action=")), "")
        kind = KINDS.get(action.removeprefix("action="))
        if kind is None:
            raise EntryError(f"which action? type e.g. {example}; totemviz run --actions lists them")
        words.remove(action)
    fields = [field for field in kind.__struct_fields__ if field not in Intervention.__struct_fields__]
    values: dict[str, object] = {field: value for field, value in given.items() if field in fields}
    waiting = [field for field in fields if field not in given]
    values |= {field: _value(field, word, nodes) for field, word in _sorted(words, fields, waiting, example)}
    try:
        return msgspec.convert(values, kind, strict=False, dec_hook=decode_duration)
    except msgspec.ValidationError as error:
        what, place = split_place(str(error))
        mend = "" if "e.g." in what else f"; type e.g. {example}"
        raise EntryError(f"{f'{place[0]}: ' if place else ''}{what}{mend}") from None


def _sorted(words: list[str], fields: list[str], waiting: list[str], example: str) -> Iterator[tuple[str, str]]:
    """(field, what was typed for it); words without a name are for the fields that are ``waiting``."""
    if waiting in (["nodes"], ["command"]):  # they take all there is
        words = [" ".join(words)] if words else []
    for word in words:
        name, equals, value = word.partition("=")
        if equals and name in fields:
            yield name, value
        elif waiting[:2] == ["key", "value"]:
            if not equals:
                raise EntryError(f"“{word}” is not key=value; type e.g. {example}")
            yield from zip(("key", "value"), (name, value), strict=True)
            del waiting[:2]
        elif equals:
            raise EntryError(f"there is no field “{name}” here; use {', '.join(fields)}")
        elif waiting:
            yield waiting.pop(0), SHORT.get(word, word)
        else:
            raise EntryError(f"“{word}” is not field=value; type e.g. {example}")


def _value(field: str, word: str, nodes: list[NodeView]) -> object:
    if field in ("node", "source", "target") and word != "0":
        return find_node(word, nodes)
    if field == "nodes":
        said = re.findall(r"[^\s,]+", re.sub(r"\b(nodes?|and)\s", "", word))
        side = tuple(dict.fromkeys(find_node(one, nodes) for one in said))
        if len(side) == len(nodes):
            raise EntryError("nobody would be left on the other side; leave a node out")
        return side
    if field == "command" and (told := _NODE_LAST.fullmatch(word)):  # HA knows a node by its own name alone
        nodeid = find_node(told[2], nodes)
        return told[1] + next(node.info.name for node in nodes if node.info.nodeid == nodeid)
    return word.removesuffix("%" if field.endswith("percent") else "")


class Fault(NamedTuple):
    """A line of the fault menu: an intervention, and what is asked about it, if anything.

    ``default`` stands in the line people type into. The node which the label names goes into the field ``where``.
    Without a ``kind`` the text names the action, as in a scenario.
    """

    key: str
    label: str
    kind: type[Intervention] | None
    ask: str = ""
    default: str = ""
    given: Mapping[str, object] = {}
    where: str = "node"

    def does(self, deed: Intervention) -> bool:
        """Whether this line is for such a deed."""
        is_given = all(getattr(deed, field, None) == value for field, value in self.given.items())
        of_all = "process" in self.given or getattr(deed, "process", "") in ("", COROSYNC)
        return self.kind is type(deed) and is_given and of_all

    def make(self, node: int, text: str, nodes: list[NodeView]) -> Intervention:
        """The intervention on ``node`` with what was typed, a bare number in the unit offered. Raises EntryError.

        The command that the label names may be there, too: people paste whole lines.
        """
        text = text.strip().removeprefix(self.label.partition(",")[0]).strip()
        given = re.fullmatch(r"([-+.\d]+)\s*(\w*)", text)
        if given and (unit := re.fullmatch(r"\d+([a-z]+)", self.default)):
            text = f"{given[1]}{given[2] or unit[1]}"
        chosen = {self.where: (node,) if self.where == "nodes" else node} if "{node}" in self.label else {}
        return intervention_from(text, self.kind, nodes, {**chosen, **self.given}, self.default)


def flight_faults(flight: Flight, source: str, target: str) -> tuple[Fault, ...]:
    """What can be done to a datagram in flight, and to the link it is on."""
    it = {"sent": flight.sent, "target": flight.target, "kind": flight.kind}
    return (
        Fault("d", "drop it", do.DropDatagram, given=it),
        Fault("l", "let it take longer", do.DelayDatagram, "how much?", "500ms", it),
        Fault("o", "let the next one overtake it", do.HoldDatagram, given=it),
        Fault("2", "let it arrive twice", do.DuplicateDatagram, given=it),
        *link_faults(flight.source, flight.target, f"the link {source} → {target}"),
    )


def link_faults(source: int, target: int, way: str) -> tuple[Fault, ...]:
    """What can be done to one link, or to all from a node or to a node (0: any)."""
    it = {"source": source, "target": target}
    return (
        *((Fault("c", f"cut {way}", do.CutOneWay, given=it),) if source and target else ()),
        Fault("h", f"mend {way}", do.Heal, given=it),
        Fault("p", f"{way} loses datagrams", do.Loss, "how many percent?", "20", it),
        Fault("s", f"{way} is slow", do.Delay, "how slow?", "20ms", it),
    )


THE_DEVICE = "the quorum device"
"""Only where there is one."""

GROUPS = {
    name: tuple(Fault(key, **{**row, "kind": KINDS.get(row.get("kind", ""))}) for key, row in group.items())
    for name, group in tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")).items()
}
MENU = tuple(fault for group in GROUPS.values() for fault in group)


class Taught(NamedTuple):
    """What a lesson says: the ``deeds`` it needs, the ``node`` it names (0: none), its ``text``."""

    deeds: Sequence[Intervention] = ()
    node: int = 0
    text: str = ""


NOTHING_TAUGHT = Taught()

EVERY_NODE = 0
"""What stands for all of them where a node is chosen."""


class FaultMenu(Modal[tuple[Intervention, ...]]):
    """Choose a node (left, right), or all, and what happens to it."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("left", "other_node(-1)", "other node", show=False),
        Binding("right", "other_node(1)", "other node", show=False),
    ]

    def __init__(
        self,
        nodes: list[NodeView],
        chosen: int,
        faults: tuple[Fault, ...] = MENU,
        title: str = "what shall happen?",
        *,
        taught: Taught = NOTHING_TAUGHT,
        problem: Callable[[Intervention], str] = lambda _: "",
        at: str = "",
    ) -> None:
        """What is ``taught`` stands on top, and a command that was told need not be typed again.

        The cursor is on the fault whose key is ``at``.

        ``problem`` tells why something cannot be done; what was typed then stays to be mended.
        """
        super().__init__()
        ids = [node.info.nodeid for node in nodes]
        self.nodes, self.node = nodes, chosen if chosen in ids else ids[0]
        self.faults, self._title, self._taught, self._problem = faults, title, taught, problem
        self._at = at
        self._groups = {"": faults}
        names_node = any("{node}" in fault.label for fault in faults)
        self._letters = {letter(node).lower(): node.info.nodeid for node in nodes if names_node}
        spare = iter("1234567890")
        self._keys = {
            fault.key: next(spare, " ") if fault.key.lower() in self._letters else fault.key for fault in faults
        }
        if faults is MENU:
            lesson = tuple(fault for fault in MENU if any(fault.does(deed) for deed in taught.deeds))
            rest = {name: tuple(fault for fault in group if fault not in lesson) for name, group in GROUPS.items()}
            if problem(do.Cut(nodes=(0,))):
                del rest[THE_DEVICE]
            self._groups = {"in this lesson": lesson, **rest} if lesson else rest

    def compose(self) -> ComposeResult:
        with Vertical(classes="box") as box:
            box.border_title = self._title
            box.border_subtitle = "← → or letter: node · ↑ ↓ or key · enter · esc leave"
            yield Label("", id="who")
            yield OptionList(id="faults", compact=True)

    def on_mount(self) -> None:
        self._fill()
        faults = self.query_one("#faults", OptionList)
        faults.focus()
        if self._at:
            faults.highlighted = faults.get_option_index(self._at)

    def _fill(self) -> None:
        known = [*((node.info.nodeid, letter(node)) for node in self.nodes), (EVERY_NODE, "all")]
        names = [f"[{name}]" if nodeid == self.node else f" {name} " for nodeid, name in known]
        who = self.query_one("#who", Label)
        who.display = bool(self._letters)
        who.update(Content(f"node  {' '.join(names)}"))
        options = self.query_one("#faults", OptionList)
        highlighted = options.highlighted
        options.clear_options()
        for name, group in self._groups.items():
            if name:
                options.add_option(Option(Content.styled(name, "$secondary"), disabled=True))
            options.add_options(
                Option(Content(f"{self._keys[fault.key]}  {self._told(fault)}"), id=fault.key) for fault in group
            )
        first = next(index for index, option in enumerate(options.options) if not option.disabled)
        options.highlighted = min(max(highlighted or 0, first), options.option_count - 1)

    def _told(self, fault: Fault) -> str:
        names = (letter(node) for node in self.nodes if node.info.nodeid == self.node)
        return fault.label.format(node=next(names, "every node"))

    def action_other_node(self, step: int) -> None:
        """The node the menu speaks of."""
        ids = [*(node.info.nodeid for node in self.nodes), EVERY_NODE]
        self.node = ids[(ids.index(self.node) + step) % len(ids)]
        self._fill()

    def on_key(self, event: events.Key) -> None:
        """A letter chooses its node, else its fault; the screen below must not take it for one of its own."""
        fault = next((fault for fault in self.faults if self._keys[fault.key] == event.key), None)
        if node := self._letters.get(event.key.lower()):
            event.stop()
            self.node = node
            self._fill()
        elif fault is not None:
            event.stop()
            self._choose(fault)

    def on_option_list_option_selected(self, event: OptionList.OptionSelected) -> None:
        self._choose(next(fault for fault in self.faults if fault.key == event.option.id))

    def _choose(self, fault: Fault) -> None:
        """Take it, once what it asks is answered."""
        if not fault.ask:
            self.dismiss(self._deeds(fault, ""))
            return
        told = re.search(rf"`{re.escape(fault.ask.removesuffix('…'))}([^`]+)`", self._taught.text)
        half = " ".join(letter(node) for node in self.nodes[: max(1, len(self.nodes) // 2)])
        offered = told[1] if told else fault.default.format(half=half)
        self.query_one(".box").display = False
        question = fault.ask.format(disks=", ".join(PROFILES))
        ask = Ask(self._told(fault), question, offered, partial(self._deeds, fault))

        def answered(deeds: tuple[Intervention, ...] | None) -> None:
            self.dismiss(deeds or ())

        self.app.push_screen(ask, answered)

    def _deeds(self, fault: Fault, text: str) -> tuple[Intervention, ...]:
        """On one node, or on all where it can be done. Raises EntryError."""
        every = self.node == EVERY_NODE and "{node}" in fault.label
        ids = [node.info.nodeid for node in self.nodes] if every else [self.node or self.nodes[0].info.nodeid]
        wanted = [fault.make(nodeid, text, self.nodes) for nodeid in ids]
        able = [deed for deed in wanted if not self._problem(deed)]
        if fault.ask and not able:
            raise EntryError(self._problem(wanted[0]))
        return tuple(able or wanted[:1])
