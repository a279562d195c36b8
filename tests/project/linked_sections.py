"""The sections of the Proxmox VE manual that the lessons and the totemviz manual can link to.

The titles and anchors are those of pve-docs 9.1.3.
"""

from totemviz.report.pve_manual import MANUAL_SECTIONS, ManualSection

LINKED_SECTIONS = (
    *MANUAL_SECTIONS.values(),
    ManualSection("Cluster Manager", "pvecm", "chapter_pvecm"),
    ManualSection("Requirements", "pvecm", "pvecm_cluster_requirements"),
    ManualSection("Preparing Nodes", "pvecm", "_preparing_nodes"),
    ManualSection("Multiple Clusters in the Same Network", "pvecm", "_multiple_clusters_in_the_same_network"),
    ManualSection("Adding Nodes to the Cluster", "pvecm", "pvecm_join_node_to_cluster"),
    ManualSection("Remove a Cluster Node", "pvecm", "pvecm_remove_node"),
    ManualSection("Cleanup Steps After Node Removal", "pvecm", "_cleanup_steps_after_node_removal"),
    ManualSection("Separate a Node Without Reinstalling", "pvecm", "pvecm_separate_node_without_reinstall"),
    ManualSection("Network Requirements", "pvecm", "pvecm_cluster_network_requirements"),
    ManualSection("Corosync Over Bonds", "pvecm", "pvecm_corosync_over_bonds"),
    ManualSection("Separate After Cluster Creation", "pvecm", "pvecm_separate_cluster_net_after_creation"),
    ManualSection("Corosync Addresses", "pvecm", "pvecm_corosync_addresses"),
    ManualSection("Corosync Redundancy", "pvecm", "pvecm_redundancy"),
    ManualSection("Corosync External Vote Support", "pvecm", "_corosync_external_vote_support"),
    ManualSection("QDevice Status Flags", "pvecm", "pvecm_qdevice_status_flags"),
    ManualSection("Cluster Cold Start", "pvecm", "_cluster_cold_start"),
    ManualSection("Proxmox Cluster File System (pmxcfs)", "pmxcfs", "chapter_pmxcfs"),
    ManualSection("Recovery", "pmxcfs", "_recovery"),
    ManualSection(
        "Recovering/Moving Guests from Failed Nodes", "pmxcfs", "_recovering_moving_guests_from_failed_nodes"
    ),
    ManualSection("Requirements", "ha-manager", "_requirements"),
    ManualSection("Management Tasks", "ha-manager", "_management_tasks"),
    ManualSection("How It Works", "ha-manager", "_how_it_works"),
    ManualSection("Service States", "ha-manager", "ha_manager_service_states"),
    ManualSection("Node Affinity Rules", "ha-manager", "ha_manager_node_affinity_rules"),
    ManualSection("Fencing", "ha-manager", "ha_manager_fencing"),
    ManualSection("Error Recovery", "ha-manager", "ha_manager_error_recovery"),
    ManualSection("Maintenance Mode", "ha-manager", "_maintenance_mode"),
    ManualSection("Shutdown Policy", "ha-manager", "ha_manager_shutdown_policy"),
    ManualSection("Network Configuration", "sysadmin", "sysadmin_network_configuration"),
    ManualSection("Ports used by Proxmox VE", "pve-firewall", "_ports_used_by_proxmox_ve"),
    ManualSection("Automatic Start and Shutdown of Virtual Machines", "qm", "qm_startup_and_shutdown"),
)
