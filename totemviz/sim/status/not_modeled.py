"""Records a `NotModeled` event when a run first depends on something that the simulator ignores."""

from collections.abc import Iterable

from totemviz.events import events as ev
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.effects import ConfigReloaded
from totemviz.protocols.ha import file_formats
from totemviz.protocols.pmxcfs.effects import TreeLoaded
from totemviz.sanitize import escape_controls
from totemviz.sim import not_modeled
from totemviz.sim.status.board import Reporter, StatusBoard


class NotModeledReporter(Reporter):
    """Checks the configuration of each corosync, each node's /etc/pve, and the interventions."""

    def __init__(self, board: StatusBoard) -> None:
        super().__init__(board)
        self._recorded_subjects: set[str] = set()
        self._checked_conf: CorosyncConf | None = None
        """The most recently checked configuration. Most nodes share the same configuration."""
        board.watch_cluster(self._check_confs, ev.ProcessStarted, ev.TimeoutsChanged, ConfigReloaded)
        board.watch_nodes(self._check_files, TreeLoaded)
        board.listen(self._on_write, ev.WriteFinished)
        board.listen(self._on_reload, ConfigReloaded)
        board.listen(self._on_intervention, ev.Intervened)

    def _record_once(self, subjects: Iterable[str]) -> None:
        for subject in subjects:
            if subject not in self._recorded_subjects:
                self._recorded_subjects.add(subject)
                self._world.record(ev.WORLD, ev.NO_CAUSE, ev.NotModeled(escape_controls(subject)))

    def _check_confs(self, _: int) -> None:
        hosts = self._world.hosts
        running_confs = {node: host.daemon.conf for node, host in hosts.items() if host.daemon is not None}
        for conf in running_confs.values():
            unlisted = running_confs.keys() - {node.nodeid for node in conf.nodes}
            self._record_once(f"the removal of node {node} while it is running" for node in sorted(unlisted))
            if conf != self._checked_conf:
                self._checked_conf = conf
                self._record_once(not_modeled.iter_ignored_settings(conf))
                self._record_once(not_modeled.iter_ignored_changes(self._world.conf, conf))

    def _on_reload(self, node: int, body: ConfigReloaded) -> None:
        if body.problem:
            content = self._world.hosts[node].host_conf.content or b""
            self._record_once(not_modeled.iter_wrongly_refused(content.decode(errors="replace")))

    def _on_write(self, node: int, body: ev.WriteFinished) -> None:
        if body.is_requested:
            self._board.refresh(self._check_files, node)

    def _check_files(self, node: int) -> None:
        host = self._world.hosts[node]
        if host.pmxcfs is None:
            return
        read_file = host.processes.read_file
        self._record_once(not_modeled.iter_ignored_files(read_file))

        resources = file_formats.parse_resources(read_file(file_formats.RESOURCES_PATH))
        if resources and not self._world.has_ha:
            self._record_once(["HA for the guests in ha/resources.cfg"])
        for vmid, guest in host.pmxcfs.memdb.guests.guests.items():
            sid = f"vm:{vmid}" if guest.type == "qemu" else f"ct:{vmid}"
            config = read_file(file_formats.get_guest_config_path(sid, guest.node)) or b""
            self._record_once(not_modeled.iter_ignored_guest_options(config, is_ha_managed=sid in resources))

    def _on_intervention(self, _: int, body: ev.Intervened) -> None:
        world = self._world
        if body.action == "flap_link" and len(world.conf.links) > 1:
            self._record_once(["the failover from a flapping NIC to a redundant link"])
        if body.action == "add_node" and not all(host.processes.is_quorate for host in world.hosts.values()):
            self._record_once(["the effect of nodes without quorum on pvecm add"])
