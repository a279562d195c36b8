"""The four event loop services that connect and reconnect pmxcfs to corosync (`loop.c`)."""

from collections.abc import Callable

from totemviz.protocols.corosync.effects import CpgConfchg, CpgDelivered, CpgError
from totemviz.protocols.pmxcfs.coroutines import Blocking
from totemviz.protocols.pmxcfs.cpg_client import format_cpg_error
from totemviz.protocols.pmxcfs.dfsm import Dfsm
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.process_context import ProcessContext
from totemviz.protocols.totem.effects import SetTimer
from totemviz.units import MS, SECOND

SERVICE_TIMER = "service start"
FIRST_START_NS = 10 * MS
TICK_NS = SECOND
RETRY_DELAY_S = 5
"""Wall-clock time that must pass between two connection attempts (`loop.c: service_start_job`)."""

ServiceInitializer = Callable[[], Blocking[bool]]


class CorosyncConnection:
    """One connection from pmxcfs to corosync, which pmxcfs calls a service, and the state of its attempts to connect.

    `CorosyncConnectionManager` creates these objects, makes the attempts, and updates the attributes.

    Args:
        name: "quorum", "confdb", "dcdb", or "status".
        initialize: A generator function that makes one attempt to connect, and returns whether it succeeded.
        dfsm: The state machine that uses the connection, or None for quorum and confdb.

    Attributes:
        initialized: Whether the connection is established.
        errors: The number of consecutive failed attempts.
        attempted_s: The Unix time of the last attempt, or None if there was none.
    """

    def __init__(self, name: str, initialize: ServiceInitializer, dfsm: Dfsm | None = None) -> None:
        self.name = name
        self.initialize = initialize
        self.dfsm = dfsm
        self.initialized = False
        self.errors = 0
        self.attempted_s: int | None = None

    @property
    def has_failed_permanently(self) -> bool:
        """Whether further attempts to connect are useless, because `dfsm` has stopped and an attempt has failed."""
        has_stopped = self.dfsm is not None and self.dfsm.mode in (DfsmMode.VERSION_ERROR, DfsmMode.ERROR)
        return has_stopped and self.errors > 0

    def get_retry_delay_s(self, wall_s: int) -> int:
        """Return the seconds from Unix time `wall_s` until the next attempt. If 0 or less, it is due."""
        return 0 if self.attempted_s is None else self.attempted_s + RETRY_DELAY_S + 1 - wall_s

    def mark_disconnected(self) -> None:
        """Mark the service as disconnected, and reset its error count."""
        self.initialized = False
        self.errors = 0


class CorosyncConnectionManager:
    """The manager that connects and reconnects pmxcfs to corosync: quorum, confdb, dcdb, and status, in that order.

    Call `schedule_start` after each input. When `SERVICE_TIMER` expires, call `handle_timer`, and then run `start`.
    Pass CPG events to `dispatch`.

    More than 5 seconds of wall-clock time must pass between two attempts. If the clock is set back while corosync is
    down, pmxcfs therefore doesn't reconnect until the clock has caught up.

    Args:
        process: The pmxcfs process, which provides the clock, the timer, and the log.
        dcdb: The state machine that replicates /etc/pve.
        status: The state machine that replicates the cluster status and log.
        read_cluster: Called whenever confdb has connected, to read the cluster's name and nodelist.
        first_ns: The virtual time of the first attempt. Later attempts are a whole number of seconds after it.
    """

    def __init__(
        self, process: ProcessContext, dcdb: Dfsm, status: Dfsm, read_cluster: Callable[[], None], first_ns: int
    ) -> None:
        self._process = process
        self._read_cluster = read_cluster
        self.quorum = CorosyncConnection("quorum", self._initialize_quorum)
        self.confdb = CorosyncConnection("confdb", self._initialize_confdb)
        self.dcdb = CorosyncConnection("dcdb", dcdb.initialize, dcdb)
        self.status = CorosyncConnection("status", status.initialize, status)
        self._in_order = (self.quorum, self.confdb, self.dcdb, self.status)
        self._by_client = {dcdb.connection.client: self.dcdb, status.connection.client: self.status}
        self._first_ns = first_ns
        self._timer_due_ns: int | None = None
        self._is_starting = False

    def schedule_start(self) -> None:
        """Set `SERVICE_TIMER` for the next attempt to connect to corosync, if any connection is waiting for one."""
        waiting = [
            service for service in self._in_order if not service.initialized and not service.has_failed_permanently
        ]
        if not waiting or self._is_starting:
            return
        now_ns = self._process.now_ns
        left_s = min(service.get_retry_delay_s(self._process.wall_s) for service in waiting)
        # pmxcfs checks once per tick whether an attempt is due.
        past_ticks = (now_ns - self._first_ns) // TICK_NS
        due_tick = past_ticks + max(left_s, 1)
        due_ns = self._first_ns + max(due_tick, 0) * TICK_NS
        if self._timer_due_ns is None or due_ns < self._timer_due_ns:
            self._timer_due_ns = due_ns
            self._process.emit(SetTimer(SERVICE_TIMER, max(due_ns - now_ns, 0)))

    def handle_clock_change(self) -> None:
        """Reschedule the next attempt to connect, if one is scheduled, after the wall clock was set."""
        if self._timer_due_ns is not None:
            self._timer_due_ns = None
            self.schedule_start()

    def handle_timer(self) -> None:
        """Note that `SERVICE_TIMER` has expired. No further attempt is scheduled until the caller has run `start`."""
        self._timer_due_ns = None
        self._is_starting = True

    def start(self) -> Blocking[bool]:
        """Try to open each connection whose next attempt is due, and return whether the quorum connection was opened.

        This is a generator that can block, so call it with `yield from` on the event loop's thread.
        """
        quorum_was_connected = self.quorum.initialized
        now_s = self._process.wall_s
        for service in self._in_order:
            if service.initialized or service.get_retry_delay_s(now_s) > 0:
                continue
            service.attempted_s = now_s
            service.initialized = yield from service.initialize()
            if service.initialized:
                service.errors = 0
                continue
            if service.errors == 0:
                self._process.critical(service.name, "can't initialize service")
            service.errors += 1
        self._is_starting = False
        return self.quorum.initialized and not quorum_was_connected

    def dispatch(self, event: CpgConfchg | CpgDelivered) -> Blocking[None]:
        """Pass a CPG event to the state machine that `event.client` selects, or drop it if that one is disconnected.

        If the state machine leaves its group, its connection is marked for another attempt. Call this with `yield
        from`.
        """
        service = self._by_client[event.client]
        assert service.dfsm is not None
        if service.initialized:
            is_still_member = yield from service.dfsm.dispatch(event)
            if not is_still_member:
                service.mark_disconnected()

    def finalize(self) -> Blocking[None]:
        """Leave the dcdb and status groups, and mark all connections as closed, because pmxcfs is stopping.

        Call this with `yield from`. The source is `loop.c: cfs_loop_worker_thread`.
        """
        for service in self._in_order:
            if service.dfsm is not None:
                yield from service.dfsm.finalize()
            service.initialized = False

    def handle_corosync_exit(self, quorum_lost: Callable[[], None]) -> None:
        """Disconnect all services, and call `quorum_lost` if the quorum service was connected.

        On a real node, the order of the services depends on polling. The order used here was observed on one.
        """
        for service in (self.confdb, self.status, self.quorum, self.dcdb):
            if service.dfsm is not None:
                if service.initialized:
                    service.dfsm.handle_corosync_exit()
                service.dfsm.connection.open = False
            elif service.initialized and service is self.confdb:
                self._process.critical("confdb", f"cmap_dispatch failed: {int(CpgError.LIBRARY)}")
            elif service.initialized:
                self._process.critical("quorum", f"quorum_dispatch failed: {format_cpg_error(CpgError.LIBRARY)}")
                quorum_lost()
            service.mark_disconnected()

    def _initialize_quorum(self) -> Blocking[bool]:
        yield from ()  # This makes the method a generator, although it never blocks.
        if not self._check_corosync_running("quorum", "quorum_initialize"):
            return False
        if not self._process.has_quorum_provider:
            self._process.critical("quorum", "quorum_initialize returned wrong quorum_type: 0")
        return self._process.has_quorum_provider

    def _initialize_confdb(self) -> Blocking[bool]:
        yield from ()  # This makes the method a generator, although it never blocks.
        if not self._check_corosync_running("confdb", "cmap_initialize"):
            return False
        self._read_cluster()
        return True

    def _check_corosync_running(self, domain: str, call: str) -> bool:
        if not self._process.corosync_running:
            name = format_cpg_error(CpgError.LIBRARY)
            self._process.critical(domain, f"{call} failed: {name} (failed to connect to corosync)")
        return self._process.corosync_running
