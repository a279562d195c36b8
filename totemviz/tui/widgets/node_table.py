"""A table in which the user chooses the disk type and the file system of each node."""

from collections.abc import Sequence
from typing import NamedTuple

from textual import on
from textual.app import ComposeResult
from textual.containers import HorizontalGroup, VerticalGroup
from textual.widgets import Label

from totemviz.events.events import FileSystem
from totemviz.sim.storage.disk_profiles import DISK_PROFILES, DiskProfile
from totemviz.tui.widgets.choice_field import ChoiceField

_MIXED = "mixed"
"""The value that the "All nodes" row shows if the nodes have different settings."""


class NodeRow(NamedTuple):
    """The label of a row, and its initial choices."""

    label: str
    disk: DiskProfile
    filesystem: FileSystem


class NodeTable(VerticalGroup):
    """A row that sets all nodes, followed by a row for each node. Hidden rows keep their choices.

    Args:
        nodes: A row for each node that the cluster can have.

    Attributes:
        disks: The fields of the first column, beginning with the field for all nodes.
        filesystems: The fields of the second column, in the same order.
    """

    def __init__(self, nodes: Sequence[NodeRow]) -> None:
        super().__init__()
        self._node_count = len(nodes)
        self._rows = [nodes[0]._replace(label="All nodes"), *nodes]
        disk_choices = {name: disk.title for name, disk in DISK_PROFILES.items()}
        for node in nodes:
            disk_choices.setdefault(node.disk.name, node.disk.name)  # A custom disk's name includes its parameters.
        filesystem_choices = {filesystem.value: filesystem.label for filesystem in FileSystem}
        self.disks: list[ChoiceField] = []
        self.filesystems: list[ChoiceField] = []
        for index, row in enumerate(self._rows):
            self.disks.append(ChoiceField(disk_choices, row.disk.name, id=f"disk-{index}"))
            self.filesystems.append(ChoiceField(filesystem_choices, row.filesystem, id=f"filesystem-{index}"))

    def compose(self) -> ComposeResult:
        yield Label("Disk type and file system")
        for row, disk, filesystem in zip(self._rows, self.disks, self.filesystems, strict=True):
            # Only a touch screen shows the second label, because the web page puts each field on its own line.
            filesystem_label = Label("File system", classes="touch")
            yield HorizontalGroup(Label(row.label), disk, filesystem_label, filesystem, classes="form")

    def show_nodes(self, node_count: int) -> None:
        """Show the rows of the first `node_count` nodes. The row for all nodes shows what they share, or "Mixed"."""
        self._node_count = node_count
        for index, row in enumerate(self.query(HorizontalGroup)):
            row.display = index <= node_count
        for all_nodes, *nodes in (self.disks, self.filesystems):
            value, *others = {field.value for field in nodes[:node_count]}
            all_nodes.choices = {_MIXED: "Mixed", **nodes[0].choices} if others else nodes[0].choices
            with self.prevent(ChoiceField.Changed):
                all_nodes.value = _MIXED if others else value

    @on(ChoiceField.Changed)
    def update_rows(self, event: ChoiceField.Changed) -> None:
        for all_nodes, *nodes in (self.disks, self.filesystems):
            if event.field is all_nodes and all_nodes.value != _MIXED:
                with self.prevent(ChoiceField.Changed):
                    for field in nodes:
                        field.value = all_nodes.value
        self.show_nodes(self._node_count)
