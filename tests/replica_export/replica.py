"""Replay of recorded CPG messages through our pmxcfs, to reconstruct the real node's config.db.

Our pmxcfs runs as a client of the daemon that `tests.conformance.services` drives, and writes a real SQLite file. It
sends nothing, because the real node's messages come from the capture.

Whenever the real node sent its state (an index with a digest of every entry), our index should be identical. It differs
if the capture is incomplete, for example if the tree initially held more than a corosync.conf, or a process died before
it read or stored a change. The database is then unverified until the next update from the leader.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import apsw

from tests.conformance.delivery_order import DaemonHistory, collect_daemon_histories
from tests.conformance.recorded_daemon import COROSYNC_3_1_QUIRKS, apply_quirks
from tests.conformance.services import ServiceResult, ServicesShadow, iter_sent_messages
from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from totemviz.errors import UserError
from totemviz.events.timeline import Timeline
from totemviz.protocols.corosync.conf import CorosyncConf, parse
from totemviz.protocols.corosync.effects import CpgConfchg, CpgDelivered, CpgError, QuorumChanged
from totemviz.protocols.corosync.wire import CpgMcast
from totemviz.protocols.pmxcfs.corosync_conf import COROSYNC_CONF, LocalCorosyncConfFile
from totemviz.protocols.pmxcfs.coroutines import Blocking
from totemviz.protocols.pmxcfs.cpg_client import CpgHandle
from totemviz.protocols.pmxcfs.database import Database
from totemviz.protocols.pmxcfs.dcdb import DOMAIN, Dcdb
from totemviz.protocols.pmxcfs.dfsm import Dfsm
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.memdb import Memdb, OperationResult
from totemviz.protocols.pmxcfs.process_context import ProcessContext, ProcessCrash, ProcessId
from totemviz.protocols.pmxcfs.tree_index import decode_index
from totemviz.protocols.pmxcfs.wire import (
    DCDB_GROUP,
    DCDB_PROTOCOL_VERSION,
    DfsmMessageType,
    StateMessage,
    decode_message,
)
from totemviz.protocols.totem.config import Rules
from totemviz.protocols.totem.effects import Output

GROUP = DCDB_GROUP.encode() + b"\0"


def export_database(timeline: Timeline, nodeid: int, target: Path, conf: bytes) -> int:
    """Write the final config.db of node `nodeid`, and return how many recorded states it matched.

    `conf` is the corosync.conf that the new database imported.

    Raises:
        UserError: The recording doesn't determine the contents of the database.
    """
    histories = collect_daemon_histories(timeline, nodeid)
    first = next((state for history in histories for state in _iter_sent_states(history, nodeid)), None)
    if first is None:
        raise UserError(f"node {nodeid}: no state of its pmxcfs is here; use the capture made on it, from its start on")
    pmxcfs = _PmxcfsReplica(target, conf, decode_index(first).mtime)
    for history in histories:
        _ServicesWithPmxcfs(nodeid, parse(conf.decode(), "recorded cluster"), history, pmxcfs).play()
    pmxcfs.database.close()
    if not (pmxcfs.is_verified and histories[-1].is_complete):
        raise UserError(
            f"node {nodeid}: /etc/pve held what is not in the capture; use one without gaps, from the cluster's first "
            "start on, and the corosync.conf of that time"
        )
    return pmxcfs.matched_states


def _iter_sent_states(history: DaemonHistory, nodeid: int) -> Iterator[bytes]:
    """Yield the state messages that the node's pmxcfs sent."""
    for ring in history.rings:
        for body in iter_sent_messages(history, ring.ring_id, nodeid):
            if isinstance(body, CpgMcast) and body.group == GROUP and (state := _extract_state(body.payload)):
                yield state


def _extract_state(payload: bytes) -> bytes:
    """Return the payload of a state message, or no bytes for any other message."""
    message = decode_message(payload)
    return message.payload if isinstance(message, StateMessage) and message.type == DfsmMessageType.STATE else b""


class _ServicesWithPmxcfs(ServicesShadow):
    """A replay of one corosync process that has our pmxcfs as a client."""

    def __init__(self, nodeid: int, conf: CorosyncConf, history: DaemonHistory, pmxcfs: _PmxcfsReplica) -> None:
        self._pmxcfs = pmxcfs
        self._client = 0
        super().__init__(nodeid, apply_quirks(conf, COROSYNC_3_1_QUIRKS), history, ServiceResult())

    def _join(self, pid: int, group: bytes) -> None:
        super()._join(pid, group)
        if group == GROUP:
            self._client = self._clients[pid, group]
            self._pmxcfs.join(ProcessId(self._nodeid, pid), self._daemon.quorate)

    def _listen(self, output: Output) -> None:
        if isinstance(output, QuorumChanged):
            self._pmxcfs.set_quorate(output.quorate)
        elif isinstance(output, CpgConfchg | CpgDelivered) and output.client == self._client:
            self._pmxcfs.dispatch(output)


class _PmxcfsReplica:
    """The dcdb and DFSM of one pmxcfs on a real database file, which imported `conf` at `created_s`."""

    def __init__(self, file: Path, conf: bytes, created_s: int) -> None:
        self.matched_states = 0
        self.is_verified = True
        self.database = Database(lambda: apsw.Connection(str(file)), list)
        entries, _ = self.database.open(0)
        self._memdb = Memdb(entries)
        self._store(self._memdb.create(COROSYNC_CONF, 0, created_s))
        self._store(self._memdb.write(COROSYNC_CONF, conf, 0, created_s, truncate=True))
        self._process: ProcessContext | None = None

    def join(self, identity: ProcessId, quorate: bool) -> None:
        """Join the group. A new process first loads the database that the previous one left."""
        if self._process is None or self._process.identity != identity:
            self.database.close()
            entries, _ = self.database.open(0)
            self._memdb = Memdb(entries, PMXCFS_9_1_6)
            self._process = process = ProcessContext(identity, "", "", lambda now_ns: 0, PMXCFS_9_1_6, Rules())
            process.corosync_running = True
            connection = CpgHandle(process, 0, DCDB_GROUP, DOMAIN)
            dcdb = Dcdb(
                process,
                self._memdb,
                self.database,
                lambda subtype, payload: None,
                lambda: False,
                LocalCorosyncConfFile(),
            )
            self._dfsm = Dfsm(process, connection, DOMAIN, DCDB_PROTOCOL_VERSION, dcdb)
        self._process.quorate = quorate
        _run_to_completion(self._dfsm.initialize())

    def _store(self, outcome: OperationResult) -> None:
        assert outcome.change is not None
        self.database.write(outcome.change)

    def set_quorate(self, quorate: bool) -> None:
        if self._process is not None:
            self._process.quorate = quorate

    def dispatch(self, event: CpgConfchg | CpgDelivered) -> None:
        """Process one CPG event."""
        assert self._process is not None
        if isinstance(event, CpgDelivered) and ProcessId(event.nodeid, event.pid) == self._process.identity:
            self._compare(_extract_state(event.payload))
        outdated = self._dfsm.mode is DfsmMode.UPDATE
        _run_to_completion(self._dfsm.dispatch(event))
        self.is_verified = (
            self.is_verified or (outdated and self._dfsm.mode is DfsmMode.SYNCED)
        ) and not self._memdb.errors
        self._process.drain_outputs()

    def _compare(self, state: bytes) -> None:
        if state:
            self.is_verified = self._memdb.index() == state
            self.matched_states += self.is_verified


def _run_to_completion(job: Blocking[bool]) -> None:
    """Run a coroutine, answering every call with OK. A process that crashes returns with a new PID."""
    with suppress(StopIteration, ProcessCrash):
        next(job)
        while True:
            job.send(CpgError.OK)
