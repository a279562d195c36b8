"""Our pmxcfs in the place of a recorded one: the config.db that the real one must have left.

It lives on the daemon that ``shadow.services`` leads through the recording, and writes a real SQLite file. It sends
nothing: what the real one sent comes out of the capture, in its place in the order. Each time that was a *state*, an
index with a digest of every entry, ours should be the same. It is not where the capture does not show everything: the
tree began with more than a corosync.conf, or a process died before it read or stored a change. Then only an update,
which must give the leader's index, makes it sure again.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import apsw

from tests.conformance.order import DaemonLife, daemon_lives
from tests.conformance.services import ServiceResult, ServicesShadow, own_messages
from totemviz.corosync.conf import CorosyncConf, parse
from totemviz.corosync.effects import CpgConfchg, CpgDelivered, CpgError, QuorumChanged
from totemviz.corosync.wire import CpgMcast
from totemviz.errors import UserError
from totemviz.pmxcfs.context import Process, ProcessCrash, ProcessId, Quirks
from totemviz.pmxcfs.corosync_conf import COROSYNC_CONF, HostConf
from totemviz.pmxcfs.coroutines import Blocking
from totemviz.pmxcfs.cpg_client import Connection
from totemviz.pmxcfs.database import Database
from totemviz.pmxcfs.dcdb import DOMAIN, Dcdb
from totemviz.pmxcfs.dfsm import Dfsm
from totemviz.pmxcfs.index import decode_index
from totemviz.pmxcfs.memdb import Memdb, Outcome
from totemviz.pmxcfs.modes import Mode
from totemviz.pmxcfs.wire import DCDB_GROUP, DCDB_PROTOCOL_VERSION, MessageType, StateMessage, decode_message
from totemviz.totem.effects import Output
from totemviz.trace.timeline import Timeline

GROUP = DCDB_GROUP.encode() + b"\0"


def export_database(timeline: Timeline, nodeid: int, target: Path, conf: bytes) -> int:
    """Write the config.db of node ``nodeid`` as the recording leaves it; how many recorded states proved it on the way.

    ``conf`` is the cluster's corosync.conf, which the fresh database imported. Raises UserError if the recording does
    not tell what was in it.
    """
    lives = daemon_lives(timeline, nodeid)
    first = next((state for life in lives for state in _states(life, nodeid)), None)
    if first is None:
        raise UserError(f"node {nodeid}: no state of its pmxcfs is here; use the capture made on it, from its start on")
    pmxcfs = _Pmxcfs(target, conf, decode_index(first).mtime)
    for life in lives:
        _Services(nodeid, parse(conf.decode(), "recorded cluster"), life, pmxcfs).play()
    pmxcfs.database.close()
    if not (pmxcfs.is_sure and lives[-1].is_whole):
        raise UserError(
            f"node {nodeid}: /etc/pve held what is not in the capture; use one without gaps, from the cluster's first "
            "start on, and the corosync.conf of that time"
        )
    return pmxcfs.states


def _states(life: DaemonLife, nodeid: int) -> Iterator[bytes]:
    """The states that the node's pmxcfs sent."""
    for ring in life.rings:
        for body in own_messages(life, ring.ring_id, nodeid):
            if isinstance(body, CpgMcast) and body.group == GROUP and (state := _state(body.payload)):
                yield state


def _state(payload: bytes) -> bytes:
    """The state in a message of the group; empty if it is another one."""
    message = decode_message(payload)
    return message.payload if isinstance(message, StateMessage) and message.type == MessageType.STATE else b""


class _Services(ServicesShadow):
    """One life of the node's corosync, with pmxcfs as its client."""

    def __init__(self, nodeid: int, conf: CorosyncConf, life: DaemonLife, pmxcfs: _Pmxcfs) -> None:
        self._pmxcfs = pmxcfs
        self._client = 0
        super().__init__(nodeid, conf, life, ServiceResult())

    def _join(self, pid: int, group: bytes) -> None:
        super()._join(pid, group)
        if group == GROUP:
            self._client = self._clients[pid, group]
            self._pmxcfs.join(ProcessId(self._nodeid, pid), self._daemon.quorate)

    def _listen(self, output: Output) -> None:
        if isinstance(output, QuorumChanged):
            self._pmxcfs.quorum(output.quorate)
        elif isinstance(output, CpgConfchg | CpgDelivered) and output.client == self._client:
            self._pmxcfs.dispatch(output)


class _Pmxcfs:
    """dcdb and dfsm of one process on a real file, which imported ``conf`` at ``began_s``."""

    def __init__(self, file: Path, conf: bytes, began_s: int) -> None:
        self.states = 0
        self.is_sure = True
        self.database = Database(lambda: apsw.Connection(str(file)), list)
        entries, _ = self.database.open(0)
        self._memdb = Memdb(entries)
        self._store(self._memdb.create(COROSYNC_CONF, 0, began_s))
        self._store(self._memdb.write(COROSYNC_CONF, conf, 0, began_s, truncate=True))
        self._process: Process | None = None

    def join(self, identity: ProcessId, quorate: bool) -> None:
        """It joins the group, for the first time or again; a new process begins with the database of the last one."""
        if self._process is None or self._process.identity != identity:
            self.database.close()
            entries, _ = self.database.open(0)
            self._memdb = Memdb(entries)
            self._process = process = Process(identity, "", "", lambda now_ns: 0, Quirks())
            process.corosync_running = True
            connection = Connection(process, 0, DCDB_GROUP, DOMAIN)
            dcdb = Dcdb(process, self._memdb, self.database, lambda subtype, payload: None, lambda: False, HostConf())
            self._dfsm = Dfsm(process, connection, DOMAIN, DCDB_PROTOCOL_VERSION, dcdb)
        self._process.quorate = quorate
        _run(self._dfsm.initialise())

    def _store(self, outcome: Outcome) -> None:
        assert outcome.change is not None
        self.database.write(outcome.change)

    def quorum(self, quorate: bool) -> None:
        if self._process is not None:
            self._process.quorate = quorate

    def dispatch(self, event: CpgConfchg | CpgDelivered) -> None:
        """One event of the group."""
        assert self._process is not None
        if isinstance(event, CpgDelivered) and ProcessId(event.nodeid, event.pid) == self._process.identity:
            self._compare(_state(event.payload))
        outdated = self._dfsm.mode is Mode.UPDATE
        _run(self._dfsm.dispatch(event))
        self.is_sure = (self.is_sure or (outdated and self._dfsm.mode is Mode.SYNCED)) and not self._memdb.errors
        self._process.take()

    def _compare(self, state: bytes) -> None:
        if state:
            self.is_sure = self._memdb.index() == state
            self.states += self.is_sure


def _run(job: Blocking[bool]) -> None:
    """Answer every call with OK. A process that dies of it comes back with another pid."""
    with suppress(StopIteration, ProcessCrash):
        next(job)
        while True:
            job.send(CpgError.OK)
