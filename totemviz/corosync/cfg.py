"""The configuration service (cfg): what ``corosync-cfgtool -R`` does, corosync.conf read again by every daemon at once.

The request is one ordered message; each daemon reads its *own* /etc/corosync/corosync.conf when it is delivered
(``cfg.c: message_handler_req_exec_cfg_reload_config``). So the files must be in place everywhere before; a node whose
file is old, or wrong, goes on as it was.

Not every key can change while corosync runs. Those of the totem section that can are read as at a start
(``totemconfig.c: totem_volatile_config_read``); a timer that runs goes on. ``FIXED_KEYS`` cannot, and the log says so.
The nodelist can, and of the quorum section what votequorum reads again (``Votequorum.reread``).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

import msgspec

from totemviz.corosync import log_messages
from totemviz.corosync.cmap import REASON_NEW_VERSION
from totemviz.corosync.conf import ConfError, CorosyncConf
from totemviz.corosync.conf_parser import Section
from totemviz.corosync.conf_schema import FIXED_KEYS
from totemviz.corosync.effects import ConfigReloaded
from totemviz.corosync.service import Service
from totemviz.corosync.wire import CFG, ReloadConfig, ServiceMessage, Shutdown
from totemviz.totem.effects import Level

if TYPE_CHECKING:
    from totemviz.corosync.daemon import Daemon


class Cfg(Service):
    """The cfg service of one daemon, which keeps the configuration in force.

    It begins with ``conf``. ``read_conf`` reads and checks the host's file, as a start would; it raises ConfError.
    """

    service_id = CFG
    subsystem = "CFG"

    def __init__(self, core: Daemon, conf: CorosyncConf, read_conf: Callable[[], CorosyncConf]) -> None:
        super().__init__(core)
        self.conf = conf
        self.interfaces = conf.interfaces()
        self._read_conf = read_conf

    def force(self, conf: CorosyncConf) -> None:
        """Run on another configuration from now on; votes and quorum stay as they are."""
        self.conf = conf
        self.interfaces = conf.interfaces()
        self._core.ring.reconfigure(conf.totem)
        self._core.cmap.config_version = conf.config_version

    def request_reload(self) -> None:
        """A client on this node wants all daemons to read their files again (``corosync-cfgtool -R``)."""
        self._core.multicast(ReloadConfig(self._core.nodeid).encode())

    def deliver(self, source: int, message: ServiceMessage, seq: int) -> None:
        """An ordered message of the service; only the reload does more than a line in the log."""
        if isinstance(message, Shutdown):
            self._log(f"Node {source} was shut down by sysadmin", Level.NOTICE)
        elif isinstance(message, ReloadConfig):
            self._log(f"Config reload requested by node {source}", Level.NOTICE)
            self._reload(source)

    def _reload(self, source: int) -> None:
        old = self.conf
        try:
            new = self._read_conf()
        except ConfError as error:
            self._log(f"Unable to reload config file: {error}", Level.ERROR)
            self._core.emit(ConfigReloaded(source, old.config_version, str(error)))
            return
        for key in changed_fixed_keys(old, new):
            self._log(f"Modified entry '{key}' in corosync.conf cannot be changed at run-time", Level.NOTICE)
        for line in log_messages.conf_reloaded(old, new, self._core.nodeid):
            self._core.log(line.level, line.subsystem, line.text)
        self.force(in_force_after(old, new))
        if new.config_version != old.config_version:
            self._core.cmap.tell(REASON_NEW_VERSION)  # cmap.c: cmap_config_version_track_cb
        self._core.emit(ConfigReloaded(source, new.config_version))
        if not old.has_quorum:
            return
        votes = next((node.votes for node in new.nodes if node.nodeid == self._core.nodeid), None)
        if votes is None:
            self._core.votequorum.not_in_nodelist()
        else:
            self._core.votequorum.reread(votes, new.expected_votes, new.quorum)


def changed_fixed_keys(old: CorosyncConf, new: CorosyncConf) -> Iterator[str]:
    """Keys of the new file that cannot change at run time and have; one that is gone is not missed."""
    for path in FIXED_KEYS:
        section, _, key = path.partition(".")
        before, after = _value(old.tree, section, key), _value(new.tree, section, key)
        if after is not None and after != before:
            yield path


def _value(tree: Section, section: str, key: str) -> str | None:
    entry = tree.effective(section, key)
    return entry.value if entry is not None else None


def in_force_after(old: CorosyncConf, new: CorosyncConf) -> CorosyncConf:
    """What a daemon runs on that was started on one file and has read another one: what cannot change has not."""
    fixed = msgspec.structs.replace(new.totem, transport=old.totem.transport, netmtu=old.totem.netmtu)
    totem = fixed.built_as(old.totem)
    kept: dict[str, Any] = {"transport": old.transport, "cluster_name": old.cluster_name}
    return msgspec.structs.replace(new, totem=totem, has_quorum=old.has_quorum, **kept)
