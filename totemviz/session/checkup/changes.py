"""The obvious changes that might reduce the harm of a situation. Only a simulation shows whether they do."""

from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.errors import UserError
from totemviz.events.status import State
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.checkup.checks import Check, Row
from totemviz.session.checkup.findings import Harm, Reach
from totemviz.session.checkup.situations import ChangeKind, Situation
from totemviz.session.cluster_edits import edit_cluster, get_storage, read_settings
from totemviz.sim.scenario import Scenario

BETTER_DISK = "ssd-plp"


class Change(NamedTuple):
    """One change to a cluster, or to the way in which the admin does planned work.

    Attributes:
        nodeids: The nodes that get a better disk.
    """

    kind: ChangeKind
    nodeids: tuple[int, ...] = ()

    def apply_to_cluster(self, cluster: Scenario, conf: CorosyncConf) -> Scenario:
        """Return the cluster as the cluster dialog would change it. Raise `UserError` if it doesn't allow that."""
        settings = read_settings(cluster)
        nodes = tuple(
            storage._replace(disk=BETTER_DISK) if node.nodeid in self.nodeids else storage
            for node, storage in zip(conf.nodes, settings.nodes, strict=True)
        )
        link_count = settings.link_count + (self.kind == "link")
        has_qdevice = settings.has_qdevice or self.kind == "qdevice"
        return edit_cluster(cluster, settings._replace(nodes=nodes, link_count=link_count, has_qdevice=has_qdevice))

    def apply_to_situation(self, situation: Situation) -> Situation:
        """Return the situation as it occurs after the change."""
        return replace(situation, faults=situation.disarmed_faults) if self.kind == "disarm" else situation


def iter_changes(row: Row, cluster: Scenario) -> Iterator[tuple[Change, Scenario]]:
    """Yield each change that is worth trying for a complete row, along with the changed cluster."""
    worst = row.worst
    if worst is None or worst.finding.reach is Reach.NO_HARM:
        return
    for kind in row.situation.changes:
        change = Change(kind, _list_slow_nodes(row, worst, cluster) if kind == "disk" else ())
        if _applies(change, worst):
            with suppress(UserError):
                yield change, change.apply_to_cluster(cluster, worst.conf)


def _applies(change: Change, check: Check) -> bool:
    conf = check.conf
    run = check.worst_run
    match change.kind:
        case "link":
            return len(conf.links) == 1
        case "qdevice":
            # The manual supports a QDevice only for an even number of nodes (`pvecm.adoc`, Supported Setups).
            is_supported = len(conf.nodes) % 2 == 0 and all(node.votes == 1 for node in conf.nodes)
            is_missing = is_supported and conf.quorum.device is None
            has_lost_quorum = not set(check.hit).issuperset(run.without_quorum_s)
            return is_missing and (has_lost_quorum or State.SPLIT_BRAIN in run.states_s)
        case "disk":
            return bool(change.nodeids)
        case "disarm":
            return check.finding.harm in (Harm.CLOSE_CALL, Harm.FENCED)


def _list_slow_nodes(row: Row, worst: Check, cluster: Scenario) -> tuple[int, ...]:
    """Return the nodes whose kind of disk made the harm reach as far as in the worst check."""
    harmed = [check.cast["disk"] for check in row.checks if check.finding.reach is worst.finding.reach]
    kinds = {get_storage(cluster, node.nodeid) for node in harmed}
    nodeids = [node.nodeid for node in worst.conf.nodes if get_storage(cluster, node.nodeid) in kinds]
    return tuple(nodeid for nodeid in nodeids if cluster.get_disk_profile(nodeid).name != BETTER_DISK)
