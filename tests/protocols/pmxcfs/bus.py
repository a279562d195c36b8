"""A deterministic fake of CPG that connects several pmxcfs processes.

Each partition has one total order, and all nodes share one virtual clock. The fake behaves like corosync wherever
pmxcfs can tell the difference:

- A connection that has left its group can't join again.
- Messages from processes that aren't members are dropped.
- A partition or merge produces one configuration change on each side.
"""

import heapq
import itertools
from collections import deque
from collections.abc import Iterable
from pathlib import Path

import apsw

from totemviz.protocols.corosync.effects import ConfchgReason, CpgConfchg, CpgDelivered, CpgError, CpgMember
from totemviz.protocols.pmxcfs.corosync_conf import LocalCorosyncConfFile, parse_config_version
from totemviz.protocols.pmxcfs.daemon import Pmxcfs
from totemviz.protocols.pmxcfs.database import Database, DatabaseError
from totemviz.protocols.pmxcfs.effects import CpgCall, DiskIo, FuseReply, PmxcfsExited
from totemviz.protocols.pmxcfs.process_context import PmxcfsQuirks
from totemviz.protocols.pmxcfs.status import ClusterInfo, ClusterNode
from totemviz.protocols.pmxcfs.wire import DCDB_GROUP, Epoch, StateMessage, encode_message
from totemviz.protocols.totem.effects import CancelTimer, Log, SetTimer

S = 10**9


def open_database(path: Path | str, synchronous: str = "NORMAL") -> Database:
    return Database(lambda: apsw.Connection(str(path)), list, synchronous)


class BusHost:
    """One node on the bus, with its pmxcfs process, its timers, and all of its outputs so far."""

    def __init__(self, nodeid: int, directory: Path) -> None:
        self.nodeid = nodeid
        self.path = directory / f"config-{nodeid}.db"
        self.pid = 1000 * nodeid
        self.daemon: Pmxcfs | None = None
        self.database: Database | None = None
        self.timers: dict[str, tuple[int, int]] = {}
        self.left_once: set[int] = set()
        self.busy_calls = 0  # Number of upcoming calls that fail with TRY_AGAIN.
        self.outputs: list = []
        self.results: dict[int, int] = {}
        self.conf = LocalCorosyncConfFile()

    @property
    def process(self) -> tuple[int, int]:
        return self.nodeid, self.pid

    def log(self, domain: str = "", since: int = 0) -> list[str]:
        """Return the log messages from output index `since` on.

        If `domain` is given, return only the text of that domain's messages. Otherwise, prefix each message with its
        domain and level.
        """
        lines = [output for output in self.outputs[since:] if isinstance(output, Log)]
        if domain:
            return [line.text for line in lines if line.subsystem == domain]
        return [f"[{line.subsystem}] {line.level}: {line.text}" for line in lines]


def multicast_payloads(host: BusHost, client: int | None = None) -> list[bytes]:
    """Return the payloads that a node has multicast on connection `client`, or on both if it is None."""
    calls = [output for output in host.outputs if isinstance(output, CpgCall) and output.call == "mcast"]
    return [call.payload for call in calls if client in (None, call.client)]


class PmxcfsBus:
    """A cluster of pmxcfs processes. Messages are delivered only by `step`, `deliver_all`, or `run`."""

    def __init__(
        self,
        directory: Path,
        count: int,
        *,
        quirks: PmxcfsQuirks | None = None,
        corosync_conf: bytes = b"",
    ) -> None:
        self.now_ns = 0
        self.hosts = {nodeid: BusHost(nodeid, directory) for nodeid in range(1, count + 1)}
        self.quirks = quirks
        nodes = tuple(ClusterNode(nodeid, f"pve{nodeid}") for nodeid in sorted(self.hosts))
        self.cluster = ClusterInfo("t" if corosync_conf else "", parse_config_version(corosync_conf), nodes)
        for host in self.hosts.values():
            host.conf.content = corosync_conf or None
        self.components: list[list[int]] = [sorted(self.hosts)]
        self.queues: list[deque] = [deque()]
        self.groups: list[dict[str, list[tuple[int, int]]]] = [{}]
        self.clients: dict[str, int] = {}
        self.calls = itertools.count(1)
        self._order = itertools.count(1)
        self._heap: list[tuple[int, int, int, str]] = []

    # Processes and network

    def start(self, *nodeids: int, corosync: bool = True) -> None:
        for nodeid in nodeids or sorted(self.hosts):
            host = self.hosts[nodeid]
            host.pid += 1
            host.timers.clear()
            host.left_once.clear()
            host.database = open_database(host.path)
            host.daemon = Pmxcfs(
                nodeid,
                host.pid,
                f"pve{nodeid}",
                host.database,
                lambda: self.cluster,
                quirks=self.quirks,
                host_conf=host.conf,
            )
            self._handle(host, host.daemon.start(self.now_ns))
            if corosync:
                self._handle(host, host.daemon.corosync_available(self.now_ns))
        if corosync:
            self.update_quorum()

    def crash(self, nodeid: int) -> None:
        """Kill a node's pmxcfs, and drop its messages that haven't been ordered yet."""
        host = self.hosts[nodeid]
        assert host.database is not None
        host.daemon = None
        host.database.close()
        component = self._component(nodeid)
        self.queues[component] = deque(item for item in self.queues[component] if item[1].nodeid != nodeid)
        for group, members in self.groups[component].items():
            if host.process in members:
                members.remove(host.process)
                self._confchg(component, group, left=[(host.process, ConfchgReason.PROCDOWN)])
        self.update_quorum()

    def partition(self, *components: Iterable[int]) -> None:
        """Split the cluster into `components`. Each keeps the unordered messages of its own nodes."""
        sides = [sorted(side) for side in components]
        old = [(self.components[i], self.queues[i], self.groups[i]) for i in range(len(self.components))]
        self.components = sides
        self.queues = []
        self.groups = []
        for side in sides:
            self.queues.append(deque(item for _, queue, _ in old for item in queue if item[1].nodeid in side))
            names = sorted({name for _, _, groups in old for name in groups})
            self.groups.append(
                {
                    name: sorted(
                        process for _, _, groups in old for process in groups.get(name, []) if process[0] in side
                    )
                    for name in names
                }
            )
        self.update_quorum()
        for number, side in enumerate(sides):
            for name, members in self.groups[number].items():
                for nodeid in side:
                    before = next(old_groups.get(name, []) for old_side, _, old_groups in old if nodeid in old_side)
                    left = [(process, ConfchgReason.NODEDOWN) for process in before if process not in members]
                    joined = [(process, ConfchgReason.NODEUP) for process in members if process not in before]
                    self._confchg(number, name, left=left, joined=joined, only=nodeid)

    def heal(self) -> None:
        self.partition(sorted(self.hosts))

    def update_quorum(self) -> None:
        for side in self.components:
            alive = [nodeid for nodeid in side if self.hosts[nodeid].daemon is not None]
            for nodeid in alive:
                self.set_quorum(nodeid, len(alive) > len(self.hosts) // 2)

    def set_quorum(self, nodeid: int, quorate: bool) -> None:
        host = self.hosts[nodeid]
        assert host.daemon is not None
        if host.daemon._process.corosync_running:
            self._handle(host, host.daemon.set_quorum(self.now_ns, quorate))

    # Client calls

    def call(self, nodeid: int, operation: str, path: str, to: str = "", **options: object) -> int:
        host = self.hosts[nodeid]
        assert host.daemon is not None
        call_id = next(self.calls)
        self._handle(host, host.daemon.fuse(self.now_ns, call_id, operation, path, to, **options))
        return call_id

    def call_and_wait(self, nodeid: int, operation: str, path: str, to: str = "", **options: object) -> int | None:
        """Make a FUSE call, deliver all messages, and return its result, or None if it is still blocked."""
        call_id = self.call(nodeid, operation, path, to, **options)
        self.deliver_all()
        return self.hosts[nodeid].results.get(call_id)

    # Delivery and time

    def step(self) -> bool:
        """Deliver the next message or membership change, and return False if none is queued."""
        for number, queue in enumerate(self.queues):
            if queue:
                self._deliver(number, *queue.popleft())
                return True
        return False

    def deliver_all(self) -> None:
        for _ in range(100_000):
            if not self.step():
                return
        raise AssertionError("the bus never became idle")

    def run(self, seconds: float) -> None:
        """Advance the clock by `seconds`, firing timers and delivering messages without delay."""
        end_ns = self.now_ns + int(seconds * S)
        self.deliver_all()
        while self._heap and self._heap[0][0] <= end_ns:
            at_ns, order, nodeid, timer = heapq.heappop(self._heap)
            host = self.hosts[nodeid]
            if host.daemon is None or host.timers.get(timer) != (at_ns, order):
                continue
            del host.timers[timer]
            self.now_ns = at_ns
            self._handle(host, host.daemon.expire(at_ns, timer))
            self.deliver_all()
        self.now_ns = end_ns

    def fire_timer(self, nodeid: int, timer: str) -> None:
        """Advance the clock to one timer's deadline and fire that timer, without delivering any messages."""
        host = self.hosts[nodeid]
        assert host.daemon is not None
        self.now_ns, _ = host.timers.pop(timer)
        self._handle(host, host.daemon.expire(self.now_ns, timer))

    # Handling of effects

    def _component(self, nodeid: int) -> int:
        return next(number for number, side in enumerate(self.components) if nodeid in side)

    def _handle(self, host: BusHost, outputs: list) -> None:
        for output in outputs:
            host.outputs.append(output)
            match output:
                case SetTimer(timer, delay_ns):
                    entry = (self.now_ns + delay_ns, next(self._order))
                    host.timers[timer] = entry
                    heapq.heappush(self._heap, (*entry, host.nodeid, timer))
                case CancelTimer(timer):
                    host.timers.pop(timer, None)
                case FuseReply(call_id, result):
                    assert call_id not in host.results, "a call returned twice"
                    host.results[call_id] = result
                case CpgCall("finalize", client):
                    host.left_once.discard(client)
                case CpgCall():
                    daemon = host.daemon
                    assert daemon is not None
                    self._handle(
                        host, daemon.cpg_result(self.now_ns, output.client, self._handle_cpg_call(host, output))
                    )
                case PmxcfsExited(signal) if signal:
                    self.crash(host.nodeid)
                case Log() | DiskIo():
                    pass

    def _handle_cpg_call(self, host: BusHost, call: CpgCall) -> CpgError:
        if host.busy_calls:
            host.busy_calls -= 1
            return CpgError.TRY_AGAIN
        if call.call == "join" and call.client in host.left_once:
            return CpgError.EXIST
        if call.call == "leave":
            host.left_once.add(call.client)
        self.clients[call.group] = call.client
        self.queues[self._component(host.nodeid)].append((call, CpgMember(*host.process)))
        return CpgError.OK

    def _deliver(self, number: int, call: CpgCall, sender: CpgMember) -> None:
        members = self.groups[number].setdefault(call.group, [])
        process = (sender.nodeid, sender.pid)
        if call.call == "mcast":
            if process in members:
                event = CpgDelivered(call.client, call.group, *process, call.payload, next(self._order))
                for nodeid in self._listeners(number, call.group):
                    host = self.hosts[nodeid]
                    self._handle(host, host.daemon.cpg_event(self.now_ns, event))
        elif call.call == "join":
            members.append(process)
            members.sort()
            self._confchg(number, call.group, joined=[(process, ConfchgReason.JOIN)])
        elif process in members:
            members.remove(process)
            self._confchg(number, call.group, left=[(process, ConfchgReason.LEAVE)])

    def _listeners(self, number: int, group: str) -> list[int]:
        processes = self.groups[number].get(group, [])
        return [nodeid for nodeid, pid in processes if self.hosts[nodeid].daemon and self.hosts[nodeid].pid == pid]

    def _confchg(self, number: int, group: str, *, left=(), joined=(), only: int | None = None) -> None:
        if not left and not joined:
            return
        event = CpgConfchg(
            self.clients[group],
            group,
            tuple(CpgMember(*process) for process in self.groups[number][group]),
            tuple(CpgMember(*process, reason) for process, reason in left),
            tuple(CpgMember(*process, reason) for process, reason in joined),
        )
        # A process that leaves also receives the configuration change.
        leaving = [process[0] for process, reason in left if reason is ConfchgReason.LEAVE]
        for nodeid in sorted({*self._listeners(number, group), *leaving}):
            host = self.hosts[nodeid]
            if host.daemon is not None and only in (None, nodeid):
                self._handle(host, host.daemon.cpg_event(self.now_ns, event))

    # Inspection

    def daemon(self, nodeid: int) -> Pmxcfs:
        daemon = self.hosts[nodeid].daemon
        assert daemon is not None
        return daemon

    def indices(self) -> set[bytes]:
        return {host.daemon.memdb.index() for host in self.hosts.values() if host.daemon}


def start_cluster(directory: Path, count: int, **options) -> PmxcfsBus:
    """Return a cluster of `count` nodes that is synchronized and quorate."""
    bus = PmxcfsBus(directory, count, **options)
    bus.start()
    bus.run(1)
    return bus


def output_positions(bus: PmxcfsBus) -> dict[int, int]:
    return {nodeid: len(host.outputs) for nodeid, host in bus.hosts.items()}


EPOCH = Epoch(1, 2, 3, 4)


def deliver(bus: PmxcfsBus, nodeid: int, payload: bytes, sender: tuple[int, int] = (2, 2001)) -> list[str]:
    """Deliver a message to a single node, and return the dcdb log messages that it causes."""
    host = bus.hosts[nodeid]
    since = len(host.outputs)
    bus._handle(host, bus.daemon(nodeid).cpg_event(bus.now_ns, CpgDelivered(0, DCDB_GROUP, *sender, payload, 1)))
    return host.log("dcdb", since)


def state_message(type_: int, payload: bytes = b"", version: int = 1, epoch: Epoch = EPOCH) -> bytes:
    return encode_message(StateMessage(type_, version, 0, epoch, payload))


def fail_writes(bus: PmxcfsBus, nodeid: int) -> None:
    def write(change):
        raise DatabaseError("disk I/O error")

    bus.daemon(nodeid)._database.write = write
