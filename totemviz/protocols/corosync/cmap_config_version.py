"""The cmap service, which compares `totem.config_version` between nodes (`cmap.c`).

A node that joins with an older corosync.conf than any other member exits.
"""

from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.corosync.effects import DaemonExited
from totemviz.protocols.corosync.service_engine import ServiceEngine
from totemviz.protocols.corosync.wire import CMAP, CmapItem, CmapMcast, ServiceMessage
from totemviz.protocols.totem.effects import LogLevel, RingId

CONFIG_VERSION = b"totem.config_version"

# The type codes of a `CmapItem`.
KIND_UNSET = 0
KIND_U64 = 8

# Why a node sends its version.
REASON_SYNC = 0
REASON_NEW_VERSION = 1


class CmapService(ServiceEngine):
    """Corosync's configuration map (cmap) service, which compares `totem.config_version` between the nodes.

    The versions are exchanged after each membership change. If a node joins with an older corosync.conf than the
    others, its corosync exits.

    Args:
        core: The daemon that the service runs in.
        config_version: The version in this node's corosync.conf, or 0 if the key isn't set.
    """

    service_id = CMAP
    subsystem = "CMAP"

    def __init__(self, core: CoreApi, config_version: int) -> None:
        super().__init__(core)
        self.config_version = config_version
        self._highest_version = config_version
        self._has_transitional_members = False
        self._first_sync = True
        """Whether this daemon has yet to compare its version with those of other nodes."""

    def sync_init(self, transitional: tuple[int, ...], members: tuple[int, ...], ring_id: RingId) -> None:
        """Prepare for a new ring by forgetting the config versions that other nodes sent in earlier rings.

        `transitional` holds the node IDs that were also in this node's previous ring. If it is empty, as it is at
        startup, `sync_activate` skips its check. The other arguments are unused.
        """
        self._has_transitional_members = bool(transitional)
        self._highest_version = self.config_version

    def sync_process(self) -> bool:
        self.send_config_version(REASON_SYNC)
        return True

    def send_config_version(self, reason: int) -> None:
        """Multicast this node's config version, or an empty value if it has none.

        `reason` is `REASON_SYNC` after a membership change, or `REASON_NEW_VERSION` after a reload.
        """
        item = CmapItem(CONFIG_VERSION, KIND_UNSET, b"")
        if self.config_version:
            item = CmapItem(CONFIG_VERSION, KIND_U64, self.config_version.to_bytes(8, "little"))
        self._core.multicast(*CmapMcast(reason, (item,)).encode_parts())

    def sync_activate(self) -> None:
        """Make corosync exit if another node has a newer config version.

        Only the first membership change after the startup ring is checked. A node without a config version never exits.
        """
        if not self._has_transitional_members:
            self._log("Single node sync -> no action")
        elif not self._first_sync:
            self._log("Not first sync -> no action")
        else:
            self._first_sync = False
            if not self.config_version:
                self._log("My config version is 0 -> no action")
            elif self._highest_version != self.config_version:
                text = (
                    f"Received config version ({self._highest_version}) is different than my config version "
                    f"({self.config_version})! Exiting"
                )
                self._log(text, LogLevel.ERROR)
                self._core.exit(DaemonExited(text, old_conf=True))

    def deliver(self, source: int, message: ServiceMessage, seq: int) -> None:
        if not isinstance(message, CmapMcast):
            return
        for item in message.items:
            if item.key == CONFIG_VERSION and item.kind == KIND_U64:
                self._highest_version = max(self._highest_version, int.from_bytes(item.value, "little"))
