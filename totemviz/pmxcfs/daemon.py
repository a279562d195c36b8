"""``Pmxcfs``: one life of the pmxcfs process on one node, put together from its parts.

Inputs are what the kernel, corosync and the clock tell the process; each returns the ordered list of what the process
does and shows. Effects behind a ``DiskIo`` happen only when the disk is done: the event loop itself waits for it.

    fuse            a client's system call                          (FUSE worker threads)
    add_log         a client's request    over the IPC socket   (IPC thread)
    cpg_result      libcpg's answer to the oldest unanswered call   (whichever thread made it)
    cpg_event, quorum, corosync_lost, corosync_available, expire, stop     (the cfs_loop thread)
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial, wraps
from typing import Concatenate, ParamSpec

from totemviz.corosync.effects import CpgConfchg, CpgDelivered, CpgError
from totemviz.pmxcfs import effects, wire
from totemviz.pmxcfs.context import Process, ProcessId, Quirks, true_time
from totemviz.pmxcfs.corosync_conf import COROSYNC_CONF, HostConf, copy_to_host
from totemviz.pmxcfs.coroutines import Answers, Blocking, Thread
from totemviz.pmxcfs.cpg_client import Connection
from totemviz.pmxcfs.database import Database, DatabaseError
from totemviz.pmxcfs.dcdb import DOMAIN as DCDB_DOMAIN
from totemviz.pmxcfs.dcdb import Dcdb, log_failure
from totemviz.pmxcfs.dfsm import Call, Dfsm
from totemviz.pmxcfs.index import entry_checksum
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.pmxcfs.memdb import Memdb, is_lockdir
from totemviz.pmxcfs.services import FIRST_START_NS, Services
from totemviz.pmxcfs.status import DOMAIN as STATUS_DOMAIN
from totemviz.pmxcfs.status import ClusterInfo, Status
from totemviz.pmxcfs.vmlist import DuplicateVmidError
from totemviz.totem.effects import SetTimer
from totemviz.units import SECOND

DCDB_CLIENT = 0
STATUS_CLIENT = 1
VERIFY_TIMER = "dcdb verify"
VERIFY_S = 3600
DATABASE_PATH = "/var/lib/pve-cluster/config.db"

_U32_MAX = 2**32 - 1
LINKS = {
    "local": "nodes/{}",
    "qemu-server": "nodes/{}/qemu-server",
    "lxc": "nodes/{}/lxc",
    "openvz": "nodes/{}/openvz",
}
"""What every node shows beside its tree: the way into its own folder (``cfs-plug-link.c``)."""

MADE_FILES = frozenset({".version", ".members", ".vmlist", ".rrd", ".clusterlog", ".debug"})
"""Files that are made when somebody looks; what is in them is not simulated."""


Told = ParamSpec("Told")


def _input(
    handle: Callable[Concatenate[Pmxcfs, Told], None],
) -> Callable[Concatenate[Pmxcfs, int, Told], list[effects.Output]]:
    """An input comes with the time of the run, and answers with what the process does and shows then."""

    @wraps(handle)
    def handled(machine: Pmxcfs, now_ns: int, /, *told: Told.args, **named: Told.kwargs) -> list[effects.Output]:
        machine._process.now_ns = now_ns
        handle(machine, *told, **named)
        if machine._connected:
            machine._services.arm()
        return machine._process.take()

    return handled


class Pmxcfs:
    """One pmxcfs process; nothing happens before ``start``.

    ``cluster`` tells what corosync answers when it is asked for its node list. ``wall_clock`` gives the seconds since
    1970 that the host's clock shows at a time of the run; when it is set, tell ``clock_set``. ``address`` is the node's
    default address, ``host_conf`` the host's /etc/corosync/corosync.conf: a fresh database takes it over. Not
    simulated: ``pmxcfs -l``, and that the program starts like that if the tree holds no corosync.conf.
    """

    def __init__(  # noqa: PLR0913 - what a daemon finds on its host
        self,
        nodeid: int,
        pid: int,
        node_name: str,
        database: Database,
        cluster: Callable[[], ClusterInfo],
        *,
        wall_clock: Callable[[int], int] = true_time,
        quirks: Quirks | None = None,
        address: str = "",
        host_conf: HostConf | None = None,
    ) -> None:
        identity = ProcessId(nodeid, pid)
        self._process = process = Process(
            identity, node_name, address or f"192.0.2.{nodeid % 256}", wall_clock, quirks or Quirks()
        )
        self.node_name = node_name
        """The node that this process shows as ``local``."""
        self._database = database
        self._host_conf = host_conf or HostConf()
        self._cluster = cluster
        self._answers = Answers()
        self._loop = Thread("cfs_loop", process, self._answers)
        self._writers = {
            DCDB_CLIENT: Thread("dcdb writer", process, self._answers),
            STATUS_CLIENT: Thread("status writer", process, self._answers),
        }
        self._threads = {thread.timer: thread for thread in (self._loop, *self._writers.values())}
        self._corosync_quorate: bool | None = None
        self._verified_s = 0
        self._running = False
        self._stopping = False

    # ------------------------------------------------------------------------------------------------ the life it has

    @_input
    def start(self) -> None:
        """Load the database, start the services (``pmxcfs.c: main``). If it is unusable the log says so, and we end."""
        process = self._process
        process.notice(
            "main", f"resolved node name '{process.node_name}' to '{process.address}' for default node IP address"
        )
        try:
            entries, fresh = self._database.open(process.wall_s)
            memdb = Memdb(entries, process.quirks)
        except (DatabaseError, DuplicateVmidError) as error:
            self._emit_io()
            log_failure(process, error)
            process.critical("main", f"memdb_open failed - unable to open database '{DATABASE_PATH}'")
            process.notice("main", "exit proxmox configuration filesystem (-1)")
            process.emit(effects.PmxcfsExited())
            return
        self._emit_io()
        if fresh and self._host_conf.content is not None:
            self._import_corosync_conf(memdb, self._host_conf.content)
        first_start_ns = process.now_ns + FIRST_START_NS
        if copy_to_host(process, memdb, self._host_conf):
            process.emit(effects.CorosyncReload())
            first_start_ns += SECOND
        self._assemble(memdb, first_start_ns)
        self._running = True
        process.emit(effects.TreeLoaded(self.version, len(memdb.entries), tuple(memdb.entries.values())))
        process.emit(effects.DfsmModeChanged(DCDB_DOMAIN, self.dcdb.mode.name))
        process.emit(effects.DfsmModeChanged(STATUS_DOMAIN, self.status.mode.name))
        self._verified_s = process.wall_s
        self._arm_verification()

    @_input
    def stop(self) -> None:
        """SIGTERM: unmount, leave the groups, close the database; ``PmxcfsExited`` at the end (``pmxcfs.c: main``).

        A process that could not start ends at once.
        """
        if not self._running:
            self._process.emit(effects.PmxcfsExited())
        elif not self._stopping:
            self._stopping = True
            self._process.notice("main", "teardown filesystem")
            self._loop.submit(self._tear_down)

    # -------------------------------------------------------------------------------------------------------- clients

    @property
    def version(self) -> int:
        return self.memdb.version

    @property
    def quorate(self) -> bool:
        """Whether writes are allowed, as far as this process knows."""
        return self._process.quorate

    def resolved(self, path: str) -> str:
        """The path without slashes around it, and through the symbolic links that every node shows differently.

        A link itself is not followed: what is done to it is done to the link.
        """
        first, slash, rest = path.strip("/").partition("/")
        target = LINKS.get(first, first).format(self._process.node_name) if slash and self._running else first
        return target + slash + rest

    @property
    def online(self) -> dict[str, bool]:
        """Each node of corosync.conf, and whether it is in the group of the running pmxcfs (``.members``)."""
        nodes = () if self.status_data.cluster is None else self.status_data.cluster.nodes
        return {node.name: node.nodeid in self.status_data.online for node in nodes}

    def keeps_lock(self, now_ns: int, path: str) -> bool:
        """Whether this node, asked for the end of a lock now, would keep it and change nothing."""
        self._process.now_ns = now_ns
        return self._dcdb.keeps_lock(path)

    @_input
    def fuse(
        self,
        call_id: int,
        operation: str,
        path: str,
        to: str = "",
        data: bytes = b"",
        offset: int = 0,
        truncate: bool = False,
    ) -> None:
        """One modifying FUSE request (``dcdb.c: dcdb_send_fuse_message``); ``FuseReply`` comes now or later.

        ``operation``: create, write, mkdir, rename, delete, mtime. ``offset`` is in bytes, for mtime the new time in
        seconds; a truncate is a write without data. The kernel cuts a ``write(2)`` into requests of at most 128 KiB;
        each is a call of its own. No check of the tree is made here: they all belong to the delivery.
        """
        process = self._process
        path, to = self.resolved(path), self.resolved(to) if to else ""
        process.emit(effects.FuseCalled(call_id, operation, path, to, len(data)))
        answer = None
        if not self._connected:
            answer = -Errno.ENOTCONN
        elif not process.quorate or {path.partition("/")[0], to.partition("/")[0]} & {*LINKS, *MADE_FILES}:
            answer = -Errno.EACCES
        elif operation == "rename" and path == to:
            answer = 0  # the kernel does not even ask
        if answer is not None:
            process.emit(effects.FuseReply(call_id, answer))
            return
        offset &= _U32_MAX  # a write at 4 GiB lands at 0 (a quirk)
        type_ = wire.DcdbType[operation.upper()]
        if type_ is wire.DcdbType.MTIME and offset == 0:
            self._request_unlock(path)
        message = wire.encode_fuse(wire.FuseMessage(path, to, data, offset, truncate))
        self._writers[DCDB_CLIENT].submit(partial(self.dcdb.send, type_, message, Call(call_id, operation, path)))

    @_input
    def add_log(self, ident: str, tag: str, pid: int, message: str, priority: int = 6) -> None:
        """A client with root's rights writes to the cluster log, as ``pvedaemon`` does for a user ``ident``."""
        if self._running and message:
            self.status_data.add_log(ident, tag, pid, priority, message)

    # ------------------------------------------------------------------------------------------------------- corosync

    @_input
    def cpg_result(self, client: int, error: CpgError) -> None:
        """The answer to the oldest unanswered ``CpgCall`` of ``client``."""
        self._answers.give(client, error)

    @_input
    def cpg_event(self, event: CpgConfchg | CpgDelivered) -> None:
        """A group has new members, or a message has its place in the total order."""
        if self._connected:
            self._loop.submit(partial(self._services.dispatch, event))

    @_input
    def quorum(self, quorate: bool) -> None:
        """Corosync's quorum as it is now; pmxcfs hears of it once its quorum service is connected."""
        self._corosync_quorate = quorate
        if self._connected and self._services.quorum.initialised:
            # The quorum connection has a higher priority in the event loop than the CPG connections.
            self._loop.submit(partial(self.status_data.set_quorate, quorate), urgent=True)

    @_input
    def corosync_lost(self) -> None:
        """Corosync is gone: all connections are broken."""
        self._process.corosync_running = False
        self._corosync_quorate = None
        if self._connected:
            self._answers.fail_all()
            self._loop.submit(partial(self._services.lost, lambda: self.status_data.set_quorate(False)))

    @_input
    def corosync_available(self, *, votes: bool = True) -> None:
        """Corosync accepts connections; pmxcfs finds out at its next attempt, at most about 6 s later.

        Without ``votes`` it has no quorum provider, and pmxcfs never has quorum.
        """
        self._process.corosync_votes = votes
        self._process.corosync_running = True

    @_input
    def clock_set(self) -> None:
        """The host's wall clock was set: what waits for a time of day waits shorter or longer now."""
        if self._connected:
            self._services.clock_set()
            self._arm_verification()

    @_input
    def cluster_changed(self) -> None:
        """Corosync's node list or config_version changed, and whoever watches them is told (``confdb.c``)."""
        if self._connected and self._services.confdb.initialised:
            self._loop.submit(self._read_cluster)

    @_input
    def reload_failed(self) -> None:
        """``corosync-cfgtool -R``, which this process ran, found no corosync."""
        self._process.critical("dcdb", "corosync-cfgtool -R failed with exit code 1")

    @_input
    def expire(self, timer: str) -> None:
        if timer in self._threads:
            self._threads[timer].resume()
        elif self._stopping:
            pass
        elif timer == VERIFY_TIMER:
            self._verify()
        else:
            self._services.timer_expired()
            self._loop.submit(self._start_services)

    # --------------------------------------------------------------------------------------------------------- start

    def _assemble(self, memdb: Memdb, first_start_ns: int) -> None:
        """Put the two state machines together."""
        process = self._process
        self.memdb = memdb
        self.status_data = Status(process, self._post_status)
        """Who is online, and the cluster log."""
        self._dcdb = Dcdb(process, memdb, self._database, self._post_dcdb, self._is_lowest, self._host_conf)
        dcdb = Connection(process, DCDB_CLIENT, wire.DCDB_GROUP, DCDB_DOMAIN)
        self.dcdb = Dfsm(process, dcdb, DCDB_DOMAIN, wire.DCDB_PROTOCOL_VERSION, self._dcdb)
        status = Connection(process, STATUS_CLIENT, wire.STATUS_GROUP, STATUS_DOMAIN)
        self.status = Dfsm(process, status, STATUS_DOMAIN, wire.STATUS_PROTOCOL_VERSION, self.status_data)
        self._services = Services(process, self.dcdb, self.status, self._read_cluster, first_start_ns)

    def _import_corosync_conf(self, memdb: Memdb, content: bytes) -> None:
        """A fresh database takes over the node's own corosync.conf: two changes, so it is at version 3."""
        now_s = self._process.wall_s
        for outcome in (
            memdb.create(f"/{COROSYNC_CONF}", 0, now_s),
            memdb.write(f"/{COROSYNC_CONF}", content, 0, now_s, truncate=True),
        ):
            assert outcome.change is not None
            self._database.write(outcome.change)
            self._emit_io()

    def _verify(self) -> None:
        """Once an hour, by the wall clock (``loop.c: service_timer_job``); a service without a connection is late."""
        if self._process.wall_s - self._verified_s >= VERIFY_S and self._services.dcdb.initialised:
            self._verified_s = self._process.wall_s
            self._loop.submit(self.dcdb.verify)
        self._arm_verification()

    def _arm_verification(self) -> None:
        left_s = self._verified_s + VERIFY_S - self._process.wall_s
        self._process.emit(SetTimer(VERIFY_TIMER, max(left_s, 1) * SECOND))

    def _read_cluster(self) -> None:
        cluster = self._cluster()
        if not cluster.config_version:
            self._process.critical("confdb", "cmap_get totem.config_version failed CS_ERR_NOT_EXIST")
        self.status_data.set_cluster(cluster)

    # ------------------------------------------------------------------------------------- jobs of the cfs_loop thread

    def _start_services(self) -> Blocking[None]:
        quorum_connected = yield from self._services.start()
        if quorum_connected and self._corosync_quorate is not None:
            # Corosync answers the connection with the present state; it is read after all services have started.
            self.status_data.set_quorate(self._corosync_quorate)

    def _tear_down(self) -> Blocking[None]:
        """The end of ``main`` (``pmxcfs.c: main``)."""
        process = self._process
        self.status_data.set_quorate(False, quiet=True)
        yield from self._services.finalise()
        self._database.close()
        self._emit_io()
        process.notice("main", "exit proxmox configuration filesystem (0)")
        process.emit(effects.PmxcfsExited())

    # ------------------------------------------------------------------------------------------------------- helpers

    @property
    def _connected(self) -> bool:
        """Whether corosync matters to this process."""
        return self._running and not self._stopping

    def _emit_io(self) -> None:
        self._process.emit_all(self._database.drain_io())

    def _is_lowest(self) -> bool:
        return self.dcdb.is_lowest

    def _post_dcdb(self, subtype: wire.DcdbType, payload: bytes) -> None:
        self._writers[DCDB_CLIENT].submit(partial(self.dcdb.send, subtype, payload))

    def _post_status(self, subtype: wire.StatusType, payload: bytes) -> None:
        if self.status.connection.open:
            self._writers[STATUS_CLIENT].submit(partial(self.status.send, subtype, payload))

    def _request_unlock(self, path: str) -> None:
        """Setting a lock's time to 0 means: I wait for it, is it still held? (``cfs_plug_memdb_utimens``)"""
        entry = self.memdb.lookup(path)
        if is_lockdir(path) and entry is not None and entry.is_directory:
            self._post_dcdb(
                wire.DcdbType.UNLOCK_REQUEST,
                wire.encode_unlock(wire.UnlockMessage(path, entry_checksum(entry))),
            )
