"""The searchable menu of faults for nodes, links, and packets."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import ClassVar

from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import HorizontalScroll
from textual.content import Content
from textual.message import Message
from textual.reactive import var
from textual.widgets import Input, Label, OptionList, Static

from totemviz.errors import UserError
from totemviz.formatting import join_with_and
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.sentinels import ALL_NODES
from totemviz.sim.interventions import Intervention
from totemviz.sim.storage.disk_profiles import DISK_PROFILES
from totemviz.tui.faults.catalog import FaultMenuEntry, contains_search_terms, parse_search
from totemviz.tui.widgets.dialogs import Dialog, MenuItem, PromptDialog, PromptField, build_menu_options


class NodeButton(Static):
    """A button in the fault menu that chooses the node to which the fault applies. A click posts `Pressed`."""

    @dataclass
    class Pressed(Message):
        """Posted when the user clicks a node's button. `nodeid` can be `ALL_NODES`."""

        nodeid: int

    def __init__(self, nodeid: int, label: str) -> None:
        super().__init__(Content(label))
        self.nodeid = nodeid

    def on_click(self) -> None:
        self.post_message(self.Pressed(self.nodeid))


class FaultMenu(Dialog[tuple[Intervention, ...] | None]):
    """A dialog for choosing a fault and its nodes. Its result is one intervention for each affected node.

    The result is empty if the user has chosen the form for writing a file.

    Typing filters the list. Words that name nodes, as in "hang c" or "reboot pve3 pve4", choose those nodes.

    Args:
        heading: The title of the dialog.
        groups: The faults, by the name of their group.
        nodes: The nodes to choose from.
        nodeid: The initial node. If there is no such node, the first node is used.
        check: Returns why an intervention is impossible, or "".
        search: The initial search text.
        has_shell: Whether a prompt can refer the user to a shell command.
    """

    AUTO_FOCUS = "Input"

    nodeids = var[tuple[int, ...]]((ALL_NODES,), init=False)
    """The nodes that the fault applies to, or only `ALL_NODES`."""

    def __init__(
        self,
        heading: str,
        groups: Mapping[str, Sequence[FaultMenuEntry]],
        nodes: list[NodeSnapshot],
        nodeid: int,
        *,
        check: Callable[[Intervention], str],
        search: str = "",
        has_shell: bool = True,
    ) -> None:
        self._has_node_choice = any(fault.needs_node for group in groups.values() for fault in group)
        if self._has_node_choice:
            keys = {"enter": "choose", "right": "next node", "escape": "cancel"}
        else:
            keys = {"enter": "choose", "escape": "cancel"}
        super().__init__(heading, keys)
        self._groups = groups
        self._has_shell = has_shell
        self._cluster_nodes = nodes
        self._find_objection = check
        self._labels = {node.info.nodeid: node.info.label for node in nodes}
        # The node that was chosen with the buttons or the arrow keys.
        self._chosen_nodeid = nodeid if nodeid in self._labels else nodes[0].info.nodeid
        self._named_nodeids: tuple[int, ...] = ()  # The nodes that the search text names, which override that choice.
        self._search = search
        self._items: list[MenuItem[FaultMenuEntry]] = []
        self._list = OptionList(compact=True)
        self._list.can_focus = False

    def compose_content(self) -> ComposeResult:
        yield Input(self._search, placeholder="Type to search", id="search", compact=True, select_on_focus=False)
        if self._has_node_choice:
            with HorizontalScroll(id="nodes", can_focus=False):
                yield Label("Node")
                for nodeid, label in self._labels.items():
                    yield NodeButton(nodeid, label)
                yield NodeButton(ALL_NODES, "all")
        yield Label(id="error")
        yield self._list

    def on_mount(self) -> None:
        self._apply_search()

    def watch_nodeids(self) -> None:
        for button in self.query(NodeButton):
            button.set_class(button.nodeid in self.nodeids, "selected")
            if button.nodeid in self.nodeids:
                button.scroll_visible(animate=False)
        self._fill_list(self._list.highlighted)

    @on(Input.Changed)
    def search(self, event: Input.Changed) -> None:
        if event.value != self._search:
            self._search = event.value
            self._apply_search()

    def _apply_search(self) -> None:
        """Choose the nodes that the search text names, and list the faults that contain all other words."""
        terms, named_nodeids = parse_search(self._search, [node.info for node in self._cluster_nodes])
        self._filter_items(terms)
        # If the text still names the same nodes, keep any selection that the user has since made with the buttons.
        if not named_nodeids or named_nodeids != self._named_nodeids:
            self.nodeids = named_nodeids or (self._chosen_nodeid,)
            self._named_nodeids = named_nodeids
        self._fill_list(self._find_matching_label(terms))

    def _filter_items(self, terms: list[str]) -> None:
        """List the faults that contain all terms, under the headings of their groups."""
        self._items = []
        for name, group in self._groups.items():
            matches = [fault for fault in group if fault.contains(terms, name)]
            by_label = [fault for fault in matches if contains_search_terms(fault.label, terms)]
            by_keyword = [fault for fault in matches if not contains_search_terms(fault.label, terms)]
            if matches and name:
                self._items.append(MenuItem(None, name))
            self._items += [MenuItem(fault, fault.label) for fault in by_label + by_keyword]

    def _find_matching_label(self, terms: list[str]) -> int | None:
        """Return the index of the first fault whose label contains all terms, or None."""
        for index, item in enumerate(self._items):
            if item.value is not None and contains_search_terms(item.label, terms):
                return index
        return None

    def _fill_list(self, highlighted: int | None) -> None:
        items = [item._replace(label=self._format_label(item.value)) if item.value else item for item in self._items]
        self._list.set_options(build_menu_options(items or [MenuItem(None, "No fault matches your search.")], width=0))
        self._list.highlighted = highlighted
        self.show_error("")
        if highlighted is None:
            self._list.action_first()

    def _format_label(self, fault: FaultMenuEntry) -> str:
        return fault.label.replace("{node}", join_with_and(self._list_chosen_labels()))

    def _list_chosen_labels(self) -> list[str]:
        return [self._labels.get(nodeid, "every node") for nodeid in self.nodeids]

    @on(NodeButton.Pressed)
    def choose_node(self, event: NodeButton.Pressed) -> None:
        self._chosen_nodeid = event.nodeid
        self.nodeids = (event.nodeid,)

    def action_cycle_node(self, step: int) -> None:
        nodeids = [*self._labels, ALL_NODES]
        self._chosen_nodeid = nodeids[(nodeids.index(self.nodeids[-1]) + step) % len(nodeids)]
        self.nodeids = (self._chosen_nodeid,)

    def action_move(self, rows: int) -> None:
        for _ in range(abs(rows)):
            if rows > 0:
                self._list.action_cursor_down()
            else:
                self._list.action_cursor_up()

    @on(Input.Submitted)
    def choose_highlighted(self) -> None:
        self._list.action_select()

    @on(OptionList.OptionSelected)
    def choose_fault(self, event: OptionList.OptionSelected) -> None:
        """Ask for the chosen fault's parameters if it has any, and then close the menu with the interventions."""
        fault = self._items[event.option_index].value if event.option_index < len(self._items) else None
        if fault is None or not self.is_active:
            return
        if refusal := self._explain_unsuitable_nodes(fault):
            self.show_error(refusal)
            return
        if fault.has_form:
            self.dismiss(())
            return
        if not fault.prompt:
            try:
                self.dismiss(self._build_interventions(fault, ""))
            except UserError as error:
                self.show_error(str(error))
            return
        action_list = "`totemviz run --actions`" if self._has_shell else "The manual"
        label = fault.prompt.format(disks=", ".join(DISK_PROFILES), action_list=action_list)
        if fault.asks_for_nodes and self.nodeids == self._named_nodeids:
            field = PromptField(label, " ".join(self._list_chosen_labels()))
        else:
            field = PromptField(label, fault.suggest_parameters(list(self._labels.values())))
        prompt = PromptDialog(self._format_label(fault), [field], partial(self._build_interventions, fault), "apply")
        self.query_one(".box").visible = False
        self.app.push_screen(prompt, self._finish_prompt)

    def _explain_unsuitable_nodes(self, fault: FaultMenuEntry) -> str:
        """Return why a fault can't be applied to the chosen nodes, whatever its parameters are, or ""."""
        if len(self.nodeids) > 1 and not fault.accepts_several_nodes:
            return "This action can't be applied to several nodes. Remove them from the search."
        needs_running_node = fault.needs_node and fault.kind is not None and fault.kind.needs_power
        for node in self._cluster_nodes:
            if needs_running_node and node.is_powered_off and node.info.nodeid in self.nodeids:
                return f"{node.info.label} is offline. Start it first, or choose another node."
        return ""

    def _finish_prompt(self, interventions: tuple[Intervention, ...] | None) -> None:
        self.dismiss(interventions)

    def _build_interventions(self, fault: FaultMenuEntry, text: str) -> tuple[Intervention, ...]:
        """Build the intervention for each chosen node. For `ALL_NODES`, skip the nodes on which it is impossible.

        Raises:
            UserError: The text is invalid, or the intervention is impossible on one of several named nodes, or on all.
        """
        if not fault.needs_node:  # The fault ignores its node, so it must be applied only once.
            nodeids = [self._cluster_nodes[0].info.nodeid]
        else:
            nodeids = [*self._labels] if ALL_NODES in self.nodeids else [*self.nodeids]
        candidates = [fault.build_intervention(nodeid, text, self._cluster_nodes) for nodeid in nodeids]
        if fault.needs_node and len(self.nodeids) > 1:
            if len(set(candidates)) == 1:  # The text has a node of its own.
                raise UserError(f"The nodes are already chosen. Remove “{fault.node_field}=” and its value.")
            for label, candidate in zip(self._list_chosen_labels(), candidates, strict=True):
                if objection := self._find_objection(candidate):
                    raise UserError(f"{label}: {objection}")
        possible = [intervention for intervention in candidates if not self._find_objection(intervention)]
        if fault.prompt and not possible:
            raise UserError(self._find_objection(candidates[0]))
        return tuple(possible or candidates[:1])  # Applying an impossible intervention shows the reason as a notice.

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("left,shift+tab", "cycle_node(-1)", "Previous node", show=False, priority=True),
        Binding("right,tab", "cycle_node(1)", "Next node", show=False, priority=True),
        Binding("up", "move(-1)", "Previous fault", show=False),
        Binding("down", "move(1)", "Next fault", show=False),
        Binding("pageup", "move(-10)", "Page up", show=False),
        Binding("pagedown", "move(10)", "Page down", show=False),
    ]
