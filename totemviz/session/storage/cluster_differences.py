"""Describes how a simulated cluster differs from the default, so that the user can tell saved runs apart."""

from collections.abc import Iterator

from totemviz.events.events import format_cluster_size
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sanitize import escape_controls
from totemviz.session.cluster_facts import iter_model_settings
from totemviz.sim.scenario import Scenario, build_cluster_conf, make_default_scenario
from totemviz.sim.storage.disk_profiles import get_profile


def iter_cluster_differences(scenario: Scenario, conf: CorosyncConf) -> Iterator[str]:
    """Yield a short phrase, such as "no HA", for each setting of a valid scenario that isn't the default.

    The number of nodes is included only if the scenario's title doesn't give it.
    """
    default = make_default_scenario()
    yield from _iter_corosync_differences(scenario, conf, build_cluster_conf(default))
    if not scenario.has_ha(conf):
        yield "no HA"
    for node, name in scenario.disks.items():
        profile = get_profile(name)
        if node != "default":
            yield f"{profile.title} on node {node}"
        elif profile != default.default_disk_profile:
            yield profile.title
    if scenario.filesystem != default.filesystem:
        yield scenario.filesystem.label
    for node, filesystem in scenario.filesystems.items():
        yield f"{filesystem.label} on node {node}"
    yield from iter_model_settings(scenario)


def _iter_corosync_differences(scenario: Scenario, conf: CorosyncConf, default: CorosyncConf) -> Iterator[str]:
    if scenario.title and len(conf.nodes) != len(default.nodes):
        yield format_cluster_size(len(conf.nodes))
    if conf.totem.token_base_ms != default.totem.token_base_ms:
        yield f"token timeout {conf.totem.token_base_ms} ms"
    for key, value in scenario.cluster.totem.items():
        if key != "token":
            yield f"{escape_controls(key)}={value}"
    if len(conf.links) != len(default.links):
        yield f"{len(conf.links)} links"
    if conf.quorum.device is not None:
        yield "QDevice"
