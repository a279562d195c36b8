"""The everyday situations of a checkup, and the nodes of a cluster that they hit."""

from functools import cache
from pathlib import Path
from typing import Literal

import msgspec

from totemviz.grouping import group_by
from totemviz.protocols.corosync.conf import CorosyncConf, NodeConf
from totemviz.session.cluster_edits import get_storage
from totemviz.sim.scenario import Scenario

type Role = Literal["first", "second", "disk"]
"""A placeholder for a node. `first` and `second` matter most to the cluster, and `disk` has the disk under test."""

type ChangeKind = Literal["link", "qdevice", "disk", "disarm"]


class Situation(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """An entry of `situations.toml`. The story and the faults can name a `Role` in braces.

    Attributes:
        name: The identifier in JSON and in Python.
        title: The label of the row.
        story: A sentence that says what is simulated.
        faults: The faults, in the syntax of `--fault`.
        hits: The nodes that fail or reboot. All other nodes are *healthy*.
        is_planned: Whether the admin has chosen to take these nodes down.
        min_nodes: The size of the smallest cluster in which the situation can occur.
        changes: The changes that might help.
        disarmed_faults: What replaces `faults` if HA is disarmed for the work.
        lesson: The name of the lesson that explains the situation.
    """

    name: str
    title: str
    story: str
    faults: tuple[str, ...]
    hits: tuple[Role, ...] = ()
    is_planned: bool = False
    min_nodes: int = 1
    changes: tuple[ChangeKind, ...] = ()
    disarmed_faults: tuple[str, ...] = ()
    lesson: str

    @property
    def tests_disks(self) -> bool:
        """Whether the situation is tried on each kind of disk."""
        return "{disk}" in self.story


@cache
def load_situations() -> list[Situation]:
    """Return all situations, beginning with those that are usually the worst."""
    content = Path(__file__).with_name("situations.toml").read_bytes()
    return msgspec.toml.decode(content, type=dict[str, list[Situation]])["situations"]


def list_casts(situation: Situation, cluster: Scenario, conf: CorosyncConf) -> list[dict[str, NodeConf]]:
    """Return the node for each `Role`, once for each check of a situation. The slowest disk comes first."""
    if len(conf.nodes) < situation.min_nodes:
        return []
    with_guests = set(cluster.ha.get_placement(conf).values())

    def rank(node: NodeConf) -> tuple[int, bool, bool]:
        """Return how much the loss of a node matters. Without a guest, a node might have no armed watchdog."""
        return node.votes, node.nodeid in with_guests, node.nodeid in cluster.ha.local_disks

    nodes = sorted(conf.nodes, key=lambda node: (rank(node), -node.nodeid), reverse=True)
    if not situation.tests_disks:
        return [dict(zip(("first", "second"), nodes, strict=False))]
    by_kind = group_by(nodes, lambda node: get_storage(cluster, node.nodeid))
    # The first node is usually the HA master, whose longer outage would seem to be the fault of its disk.
    tested = [max(reversed(group), key=rank) for group in by_kind.values()]
    tested.sort(key=lambda node: cluster.get_disk_profile(node.nodeid).backup_rank)
    return [{"disk": node} for node in tested]
