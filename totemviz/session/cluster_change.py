"""Carries the actions of a simulation over to a changed cluster, so that the two runs can be compared."""

from typing import NamedTuple

from msgspec.structs import replace

from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.cluster_facts import extract_cluster, list_changes
from totemviz.session.simulation import WARM_UP_HA_NS, WARM_UP_NS, Simulation
from totemviz.sim.interventions import AnyIntervention, PacketIntervention
from totemviz.sim.scenario import Scenario, build_cluster_conf, iter_inapplicable_interventions
from totemviz.units import Duration


class ClusterChange(NamedTuple):
    """A run, and its repeat on a changed cluster.

    Attributes:
        before: The scenario that reproduces the original run.
        before_conf: The corosync.conf of that run.
        after: The changed cluster, with the actions that apply to it.
        differences: A phrase for each changed setting.
        left_out: A description of each action that doesn't apply to the changed cluster.
        delay_ns: How much later each action comes in `after`.
    """

    before: Scenario
    before_conf: CorosyncConf
    after: Scenario
    differences: list[str]
    left_out: list[str]
    delay_ns: int


def plan_cluster_change(session: Simulation, cluster: Scenario) -> ClusterChange | None:
    """Plan a repeat of the current branch on `cluster`. Return None if it has no action, or the cluster is the same."""
    before = session.to_scenario()
    differences = list_changes(extract_cluster(before, session.conf), cluster)
    actions = sorted(before.without_positions().interventions, key=lambda action: action.at)
    if not differences or not actions:
        return None

    # HA takes longer to start, and a fault that came too early wouldn't get any node fenced.
    gains_ha = cluster.has_ha(build_cluster_conf(cluster)) and not before.has_ha(session.conf)
    delay_ns = WARM_UP_HA_NS - WARM_UP_NS if gains_ha and actions[0].at < WARM_UP_HA_NS else 0
    applicable = _find_applicable(actions, cluster)
    kept: list[AnyIntervention] = []
    for action in (actions[index] for index in applicable):
        at = Duration(action.at + delay_ns)
        has_previous = bool(kept) and kept[-1].at == at  # An action on several nodes might have lost its first node.
        kept.append(replace(action, at=at, with_previous=action.with_previous and has_previous))
    left_out = [session.describe_action(action) for index, action in enumerate(actions) if index not in applicable]
    after = replace(cluster, interventions=tuple(kept))
    return ClusterChange(before, session.conf, after, differences, left_out, delay_ns)


def _find_applicable(actions: list[AnyIntervention], cluster: Scenario) -> list[int]:
    """Return the indexes of the actions that can have an effect on a cluster. The actions must be in time order."""
    first_conf = conf = build_cluster_conf(cluster)
    valid = []
    for index, action in enumerate(actions):
        needs_old_packet = isinstance(action, PacketIntervention) and action.sent_event
        if not needs_old_packet and action.validate(conf) is None:
            valid.append(index)
            conf = action.get_resulting_conf(conf)
    scenario = replace(cluster, interventions=tuple(actions[index] for index in valid))
    inapplicable = {valid[position] for position, _ in iter_inapplicable_interventions(scenario, first_conf)}
    return [index for index in valid if index not in inapplicable]
