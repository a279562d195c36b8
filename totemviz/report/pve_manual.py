"""The sections of the Proxmox VE manual that totemviz links to instead of giving a procedure of its own.

A template cites a section with `{{ manual("edit_conf") }}`. The titles and anchors are those of pve-docs 9.1.3.
"""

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
    "edit_conf": ManualSection("Edit corosync.conf", "pvecm", "pvecm_edit_corosync_conf"),
    "not_quorate": ManualSection(
        "Write Configuration When Not Quorate", "pvecm", "_write_configuration_when_not_quorate"
    ),
    "link": ManualSection("Corosync Redundancy", "pvecm", "pvecm_redundancy"),
    "qdevice": ManualSection("Corosync External Vote Support", "pvecm", "_corosync_external_vote_support"),
    "disarm": ManualSection("Disarming HA for Cluster Maintenance", "ha-manager", "ha_manager_disarm"),
}


def cite_manual(name: str) -> str:
    """Return a sentence that refers to a section of the manual. It ends with the address instead of a period.

    Raises:
        KeyError: `name` isn't in `MANUAL_SECTIONS`.
    """
    section = MANUAL_SECTIONS[name]
    return f'See "{section.title}" in the Proxmox VE manual: {section.url}'
