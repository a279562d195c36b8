"""The sections of the Proxmox VE manual that totemviz links to instead of giving a procedure of its own.

A template cites a section with `{{ manual("edit_conf") }}`. The pages of the totemviz manual use the same addresses.
The titles and anchors are those of pve-docs 9.1.3.
"""

from __future__ import annotations

from typing import NamedTuple


class ManualSection(NamedTuple):
    """A section of the Proxmox VE manual, with its `title`, the name of its `chapter`, and its HTML `anchor`."""

    title: str
    chapter: str
    anchor: str

    @property
    def url(self) -> str:
        """The address of the section on the Proxmox website."""
        return f"https://pve.proxmox.com/pve-docs/chapter-{self.chapter}.html#{self.anchor}"


MANUAL_SECTIONS = {
    "cluster": ManualSection("Cluster Manager", "pvecm", "chapter_pvecm"),
    "cluster_requirements": ManualSection("Requirements", "pvecm", "pvecm_cluster_requirements"),
    "prepare_nodes": ManualSection("Preparing Nodes", "pvecm", "_preparing_nodes"),
    "shared_network": ManualSection(
        "Multiple Clusters in the Same Network", "pvecm", "_multiple_clusters_in_the_same_network"
    ),
    "add_node": ManualSection("Adding Nodes to the Cluster", "pvecm", "pvecm_join_node_to_cluster"),
    "remove_node": ManualSection("Remove a Cluster Node", "pvecm", "_remove_a_cluster_node"),
    "clean_up_node": ManualSection("Cleanup Steps After Node Removal", "pvecm", "_cleanup_steps_after_node_removal"),
    "separate_node": ManualSection(
        "Separate a Node Without Reinstalling", "pvecm", "pvecm_separate_node_without_reinstall"
    ),
    "network_requirements": ManualSection("Network Requirements", "pvecm", "pvecm_cluster_network_requirements"),
    "bonds": ManualSection("Corosync Over Bonds", "pvecm", "pvecm_corosync_over_bonds"),
    "change_addresses": ManualSection(
        "Separate After Cluster Creation", "pvecm", "pvecm_separate_cluster_net_after_creation"
    ),
    "addresses": ManualSection("Corosync Addresses", "pvecm", "pvecm_corosync_addresses"),
    "redundancy": ManualSection("Corosync Redundancy", "pvecm", "pvecm_redundancy"),
    "qdevice": ManualSection("Corosync External Vote Support", "pvecm", "_corosync_external_vote_support"),
    "edit_conf": ManualSection("Edit corosync.conf", "pvecm", "pvecm_edit_corosync_conf"),
    "not_quorate": ManualSection(
        "Write Configuration When Not Quorate", "pvecm", "_write_configuration_when_not_quorate"
    ),
    "cold_start": ManualSection("Cluster Cold Start", "pvecm", "_cluster_cold_start"),
    "pmxcfs": ManualSection("Proxmox Cluster File System (pmxcfs)", "pmxcfs", "chapter_pmxcfs"),
    "recover_database": ManualSection("Recovery", "pmxcfs", "_recovery"),
    "move_guests": ManualSection(
        "Recovering/Moving Guests from Failed Nodes", "pmxcfs", "_recovering_moving_guests_from_failed_nodes"
    ),
    "ha_requirements": ManualSection("Requirements", "ha-manager", "_requirements"),
    "ha_tasks": ManualSection("Management Tasks", "ha-manager", "_management_tasks"),
    "ha_overview": ManualSection("How It Works", "ha-manager", "_how_it_works"),
    "ha_states": ManualSection("Service States", "ha-manager", "ha_manager_service_states"),
    "ha_rules": ManualSection("Node Affinity Rules", "ha-manager", "ha_manager_node_affinity_rules"),
    "fencing": ManualSection("Fencing", "ha-manager", "ha_manager_fencing"),
    "ha_error": ManualSection("Error Recovery", "ha-manager", "ha_manager_error_recovery"),
    "maintenance": ManualSection("Maintenance Mode", "ha-manager", "_maintenance_mode"),
    "shutdown_policy": ManualSection("Shutdown Policy", "ha-manager", "ha_manager_shutdown_policy"),
    "disarm": ManualSection("Disarming HA for Cluster Maintenance", "ha-manager", "ha_manager_disarm"),
    "network": ManualSection("Network Configuration", "sysadmin", "sysadmin_network_configuration"),
    "ports": ManualSection("Ports used by Proxmox VE", "pve-firewall", "_ports_used_by_proxmox_ve"),
    "start_order": ManualSection("Automatic Start and Shutdown of Virtual Machines", "qm", "qm_startup_and_shutdown"),
}


def cite_manual(name: str) -> str:
    """Return a sentence that refers to a section of the manual. It ends with the address instead of a period.

    Raises:
        KeyError: `name` isn't in `MANUAL_SECTIONS`.
    """
    section = MANUAL_SECTIONS[name]
    return f'See "{section.title}" in the Proxmox VE manual: {section.url}'
