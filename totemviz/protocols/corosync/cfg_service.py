"""The configuration service (cfg), which reloads corosync.conf for `corosync-cfgtool -R`.

A reload request is an ordered message. When it is delivered, each daemon reads its own copy of
/etc/corosync/corosync.conf (`cfg.c: message_handler_req_exec_cfg_reload_config`). The new file must therefore be on
every node first. A node with an outdated or invalid file keeps its current configuration.

A reload can change the nodelist, some quorum options (see `Votequorum.refresh_config`), and most keys of the `totem`
section (`totemconfig.c: totem_volatile_config_read`). Running timers are unaffected. Changes to `FIXED_KEYS` are logged
and ignored.
"""

from collections.abc import Callable, Iterator

import msgspec

from totemviz.protocols.corosync import log_messages
from totemviz.protocols.corosync.cmap_config_version import REASON_NEW_VERSION, CmapService
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf
from totemviz.protocols.corosync.conf_parser import ConfSection
from totemviz.protocols.corosync.conf_schema import FIXED_KEYS
from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.corosync.effects import ConfigReloaded
from totemviz.protocols.corosync.service_engine import ServiceEngine
from totemviz.protocols.corosync.votequorum import Votequorum
from totemviz.protocols.corosync.wire import CFG, ReloadConfig, ServiceMessage, ShutdownMessage
from totemviz.protocols.totem.effects import LogLevel


class CfgService(ServiceEngine):
    """Corosync's cfg service, which holds the active configuration of a daemon and reloads it on request.

    Args:
        core: The daemon that the service runs in.
        conf: The initial configuration.
        read_conf: Reads and parses the host's corosync.conf for a reload. It raises `ConfError` if the file is invalid.
        cmap: The service that receives the new `config_version` after a reload.
        votequorum: The service that receives the new votes and quorum options after a reload.
    """

    service_id = CFG
    subsystem = "CFG"

    def __init__(
        self,
        core: CoreApi,
        conf: CorosyncConf,
        read_conf: Callable[[], CorosyncConf],
        cmap: CmapService,
        votequorum: Votequorum,
    ) -> None:
        super().__init__(core)
        self.conf = conf
        self.interfaces = conf.format_interfaces()
        """The addresses of each node as the log shows them, by node ID."""
        self._read_conf = read_conf
        self._cmap = cmap
        self._votequorum = votequorum

    def apply_conf(self, conf: CorosyncConf) -> None:
        """Make `conf` the active configuration, including its Totem settings, but leave votes and quorum unchanged."""
        self.conf = conf
        self.interfaces = conf.format_interfaces()
        self._core.totem.reconfigure(conf.totem)
        self._cmap.config_version = conf.config_version

    def request_reload(self) -> None:
        """Ask all daemons to reload corosync.conf, as `corosync-cfgtool -R` does."""
        self._core.multicast(ReloadConfig(self._core.nodeid).encode())

    def deliver(self, source: int, message: ServiceMessage, seq: int) -> None:
        """Handle a cfg message from the node with the ID `source`.

        `ReloadConfig` reloads corosync.conf, and `ShutdownMessage` is logged. Other messages are ignored, and `seq` is
        unused.
        """
        if isinstance(message, ShutdownMessage):
            self._log(f"Node {source} was shut down by sysadmin", LogLevel.NOTICE)
        elif isinstance(message, ReloadConfig):
            self._log(f"Config reload requested by node {source}", LogLevel.NOTICE)
            self._reload(source)

    def _reload(self, source: int) -> None:
        old = self.conf
        try:
            new = self._read_conf()
        except ConfError as error:
            self._log(f"Unable to reload config file: {error}", LogLevel.ERROR)
            self._core.emit(ConfigReloaded(source, old.config_version, str(error)))
            return
        for key in find_unreloadable_changes(old, new):
            self._log(f"Modified entry '{key}' in corosync.conf cannot be changed at run-time", LogLevel.NOTICE)
        for line in log_messages.make_conf_reloaded_messages(old, new, self._core.nodeid):
            self._core.log(line.level, line.subsystem, line.text)
        self.apply_conf(compute_conf_after_reload(old, new))
        if new.config_version != old.config_version:
            self._cmap.send_config_version(REASON_NEW_VERSION)  # See cmap.c: cmap_config_version_track_cb.
        self._core.emit(ConfigReloaded(source, new.config_version))
        if old.has_quorum:
            self.refresh_votes()

    def refresh_votes(self) -> None:
        """Pass the votes and the quorum options of the active configuration to votequorum."""
        votes = next((node.votes for node in self.conf.nodes if node.nodeid == self._core.nodeid), None)
        if votes is None:
            self._votequorum.log_missing_from_nodelist()
        else:
            self._votequorum.refresh_config(votes, self.conf.node_votes, self.conf.quorum)


def find_unreloadable_changes(old: CorosyncConf, new: CorosyncConf) -> Iterator[str]:
    """Yield the dotted name of each key that differs in `new`, but can't change while corosync is running.

    Keys that were removed from `new` are ignored.
    """
    for path in FIXED_KEYS:
        section, _, key = path.partition(".")
        before = _effective_value(old.tree, section, key)
        after = _effective_value(new.tree, section, key)
        if after is not None and after != before:
            yield path


def _effective_value(tree: ConfSection, section: str, key: str) -> str | None:
    entry = tree.get_effective_entry(section, key)
    return entry.value if entry is not None else None


def compute_conf_after_reload(old: CorosyncConf, new: CorosyncConf) -> CorosyncConf:
    """Return the effective configuration of a daemon that started with `old` and reloaded `new`.

    Settings that can't change at run time keep their values from `old`.
    """
    fixed = msgspec.structs.replace(new.totem, transport=old.totem.transport, netmtu=old.totem.netmtu)
    totem = fixed.with_build_options(old.totem)
    return msgspec.structs.replace(
        new, totem=totem, has_quorum=old.has_quorum, transport=old.transport, cluster_name=old.cluster_name
    )
