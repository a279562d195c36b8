"""The boxes of a server. To add a box, add an entry to `BOXES`."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from typing import TypeAlias

from totemviz.events.status import State
from totemviz.model.steps.layers import HA_LAYERS, Layer
from totemviz.views.cluster import mechanism_labels
from totemviz.views.cluster.rack.lettering import CENTER, LEFT
from totemviz.views.cluster.scene import NO_LABEL, UNKNOWN, ClusterScene, Label, NodeScene, WireScene, create_label
from totemviz.views.drawing.palette import Tone

Widths: TypeAlias = tuple[int, int, int, int, int]
"""The widths in cells for a phone and for terminals with about 80, 100, 120, and 160 columns."""

ROUND_BORDER = "╭─╮│╰╯"
ATTACHED: Widths = (-1, -1, -1, -1, -1)
"""The gap for a box that shares a border with the box to its left."""


@dataclass(frozen=True, eq=False)
class Box:
    """The definition of a box, which shows one part of a node and is in the same column on every server.

    Attributes:
        names: The wordings of the title, from the longest to the shortest.
        term: The glossary entry that explains the box.
        layers: The box is drawn if any of these layers is visible.
        read: Returns the labels in the box, from top to bottom. Empty labels are skipped.
        widths: The width, including the border.
        gaps: The distance from the box to its left.
        read_wire: Returns the state of the wire in that gap. It is None if there is no wire.
        unless: The layers that remove the box from the main row.
        rank: On a narrow screen, the box with the highest rank is omitted first.
        border: The top left corner, the top edge, the top right corner, the side, and the two bottom corners.
        alignment: The position of the labels.
        noun: The prefix for a state or a value that is drawn outside the box.
    """

    names: tuple[str, ...]
    term: str
    layers: Iterable[Layer]
    read: Callable[[ClusterScene, NodeScene], Iterable[Label]]
    widths: Widths
    gaps: Widths = ATTACHED
    read_wire: Callable[[NodeScene], WireScene] | None = None
    unless: Iterable[Layer] = ()
    rank: int = 1
    border: str = ROUND_BORDER
    alignment: float = CENTER
    noun: str = ""


def _name_database(scene: ClusterScene, node: NodeScene, value: Label, name: str) -> Label:
    """Return a label that names a database, such as memdb, or `NO_LABEL`.

    The name is shown only if a write has just arrived, or if a lesson is introducing the names.
    """
    has_arrived = value.solid and (scene.is_following_write or node.acting_part in ("pmxcfs", "page cache", "disk"))
    is_named = (has_arrived and Layer.DISK in scene.layers) or Layer.NAMES in scene.layers
    return create_label("name", Tone.FAINT, name, term=name) if is_named else NO_LABEL


def _read_corosync(scene: ClusterScene, node: NodeScene) -> Iterable[Label]:
    if node.is_offline:
        return [create_label("off", Tone.DIM, "node is off", "off").add_prefix("≈ " * scene.state.is_recorded)]
    state, activity, queue = node.corosync
    timeout = NO_LABEL if node.timeout.tone is Tone.FAINT or activity.kind == State.TOKEN_TIMEOUT else node.timeout
    if node.queued_change:
        return node.stage or state, queue, node.queued_change, timeout
    return node.stage or state, activity, queue, timeout


def _read_pmxcfs(scene: ClusterScene, node: NodeScene) -> Iterable[Label]:
    value = node.values.memory
    details = *node.pmxcfs, node.version, node.updates, node.value_notice
    return (value, *details) if any(details) else (value, _name_database(scene, node, value, "memdb"))


def _read_cache(scene: ClusterScene, node: NodeScene) -> Iterable[Label]:
    return node.values.cache, _name_database(scene, node, node.values.cache, "config.db")


def _read_disk(scene: ClusterScene, node: NodeScene) -> Iterable[Label]:
    state, log, disk_type = node.disk
    value = node.values.disk
    return value, state._replace(share=None), log, disk_type or _name_database(scene, node, value, "config.db")


def _read_ha(scene: ClusterScene, node: NodeScene) -> Iterable[Label]:
    labels = node.ha, node.ha_daemon, node.lock, node.watchdog
    # The node's own healthy lock would seem to contradict a wait for another lock.
    return (label for label in labels if not (node.ha.kind == State.AWAITING_LOCK and label.tone is Tone.FAINT))


def _read_guests(scene: ClusterScene, node: NodeScene) -> Iterable[Label]:
    labels = node.guest_problem, *node.guests
    return labels if any(labels) or scene.state.is_simulated else [UNKNOWN]


COROSYNC = Box(
    names=("corosync",),
    term="corosync",
    layers={Layer.COROSYNC},
    read=_read_corosync,
    widths=(14, 17, 21, 24, 32),
    rank=0,
    alignment=LEFT,
    noun="corosync: ",
)
PMXCFS = Box(
    names=("pmxcfs",),
    term="pmxcfs",
    layers={Layer.DISK},
    read=_read_pmxcfs,
    widths=(12, 12, 14, 16, 22),
    gaps=(1, 6, 11, 14, 20),
    read_wire=lambda node: node.cpg,
    noun="pmxcfs: ",
)
CACHE = Box(
    names=("page cache", "cache"),
    term="page cache",
    layers={Layer.DISK},
    read=_read_cache,
    widths=(12, 14, 14, 16, 20),
    gaps=(1, 1, 2, 3, 6),
    read_wire=lambda node: node.sqlite,
    rank=3,
    noun="cache: ",
)
DISK = Box(
    names=("disk",),
    term="disk",
    layers={Layer.DISK},
    read=_read_disk,
    widths=(11, 12, 13, 16, 20),
    gaps=(2, 5, 9, 12, 18),
    read_wire=lambda node: node.fsync,
    rank=2,
    border="╔═╗║╚╝",
    noun="disk: ",
)
HA = Box(
    names=("HA",),
    term="HA",
    layers=HA_LAYERS,
    read=_read_ha,
    widths=(15, 18, 24, 30, 36),
    gaps=(1, 2, 3, 4, 7),
    read_wire=lambda node: node.renewal,
    alignment=LEFT,
    unless={Layer.DISK},
)
GUESTS = Box(
    names=("guests",),
    term="guests",
    layers={Layer.GUESTS},
    read=_read_guests,
    widths=(10, 12, 16, 19, 26),
    gaps=(0, 1, 1, 2, 3),
    unless={Layer.DISK},
    rank=2,
)
CLIENT = Box(("client",), "client", {Layer.CLIENT}, lambda _, node: node.client, PMXCFS.widths, noun="client ")
"""The client's box, which is above the main row. HA and the guests move there too if the disk is shown."""

_create_set = partial(Box, widths=(11, 14, 16, 18, 22), border="┬─╮│┴╯", alignment=LEFT)
_create_list = partial(_create_set, widths=(15, 24, 26, 28, 32))
_PLAIN_PMXCFS = replace(PMXCFS, widths=(13, 13, 14, 17, 26), gaps=(1, 1, 2, 3, 7), rank=3)

BOXES = (
    COROSYNC,
    _create_set(("proc set", "proc"), "proc set", {Layer.MEMBERSHIP}, mechanism_labels.label_proc_set),
    _create_set(("fail set", "fail"), "fail set", {Layer.MEMBERSHIP}, mechanism_labels.label_fail_set),
    _create_set(("agreed",), "consensus", {Layer.MEMBERSHIP}, mechanism_labels.label_agreement),
    _create_list(("sent",), "fcc", {Layer.WINDOW}, mechanism_labels.label_window_share),
    # The pmxcfs box has three sizes, for racks with a disk, a value only, or neither.
    PMXCFS,
    replace(PMXCFS, layers={Layer.FILE}, unless={Layer.DISK}, widths=(16, 16, 22, 28, 34), gaps=(1, 1, 5, 7, 18)),
    replace(_PLAIN_PMXCFS, layers={Layer.PMXCFS}, unless={Layer.DISK, Layer.FILE}),
    _create_list(("order of arrival", "arrival"), "total order", {Layer.ARRIVALS}, mechanism_labels.label_arrivals),
    CACHE,
    DISK,
    HA,
    GUESTS,
)
"""The main row of a server, from left to right."""
