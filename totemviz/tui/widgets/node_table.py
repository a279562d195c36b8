"""A table in which the user chooses the system disk and the file system of each node."""

from collections.abc import Sequence

from textual import on
from textual.app import ComposeResult
from textual.containers import HorizontalGroup, VerticalGroup
from textual.content import Content
from textual.widgets import Label

from totemviz.events.events import FileSystem
from totemviz.sanitize import escape_controls
from totemviz.session.cluster_edits import NodeStorage
from totemviz.sim.storage.disk_profiles import get_profile
from totemviz.tui.widgets.choice_field import ChoiceField
from totemviz.tui.widgets.disk_field import DiskField, create_disk_choices

_MIXED = "mixed"
"""The value that the "All nodes" row shows if the nodes have different settings."""


class NodeTable(VerticalGroup):
    """A row that sets all nodes, followed by a row for each node. Hidden rows keep their choices.

    Args:
        nodes: The name and the initial storage of each node that the cluster can have.

    Attributes:
        disks: The fields of the first column, beginning with the field for all nodes.
        filesystems: The fields of the second column, in the same order.
    """

    def __init__(self, nodes: Sequence[tuple[str, NodeStorage]]) -> None:
        super().__init__()
        self._node_count = len(nodes)
        _, first_storage = nodes[0]
        rows = [("All nodes", first_storage), *((escape_controls(name), storage) for name, storage in nodes)]
        self._labels = [label for label, _ in rows]
        disk_choices = create_disk_choices([get_profile(storage.disk) for _, storage in nodes])
        filesystem_choices = {filesystem.value: filesystem.label for filesystem in FileSystem}
        self.disks: list[ChoiceField] = []
        self.filesystems: list[ChoiceField] = []
        for index, (label, storage) in enumerate(rows):
            heading = f"System disk of {label if index else label.lower()}"
            self.disks.append(DiskField(disk_choices, storage.disk, heading, id=f"disk-{index}"))
            self.filesystems.append(ChoiceField(filesystem_choices, storage.filesystem, id=f"filesystem-{index}"))

    def compose(self) -> ComposeResult:
        yield Label("System disk and file system")
        yield Label("A disk field also accepts the FSYNCS/SECOND value from pveperf.", classes="hint")
        for label, disk, filesystem in zip(self._labels, self.disks, self.filesystems, strict=True):
            # Only a touch screen shows the second label, because the web page puts each field on its own line.
            filesystem_label = Label("File system", classes="touch")
            yield HorizontalGroup(Label(Content(label)), disk, filesystem_label, filesystem, classes="form")

    def read_storage(self, node_count: int) -> tuple[NodeStorage, ...]:
        """Return the choices for the first `node_count` nodes."""
        rows = list(zip(self.disks, self.filesystems, strict=True))[1 : node_count + 1]
        return tuple(NodeStorage(disk.value, FileSystem(filesystem.value)) for disk, filesystem in rows)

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
