"""What pve-ha-lrm and pve-ha-crm do alike: an endless loop of rounds over a lock, a watchdog and a table of states."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, ClassVar, NamedTuple

from totemviz.ha.cluster_fs import Files
from totemviz.ha.syscalls import CallError, Host, Program, Sleep, Watchdog

STARTUP = "startup"
WATCHDOG_CLOSED = "watchdog closed (disabled)"
ROUND_S = 10
IDLE_ROUND_S = 5
SLOW_ROUND_S = 30
LOCK_RETRIES, LOCK_RETRY_FOR_S = 5, 5


class Row(NamedTuple):
    """A state of a daemon: what it means, where it leads, and the two halves of a round in it.

    ``decide`` may bring the daemon into another state; ``work`` is then that of the state it is in, and says whether
    the daemon goes on.
    """

    text: str
    to: tuple[str, ...]
    decide: Callable[[Any], Program[None]] | None
    work: Callable[[Any], Program[bool]]


class Daemon:
    """One daemon from its start to its end, as a program: ``run``. ``terminate`` is run beside it on SIGTERM."""

    STATES: ClassVar[Mapping[str, Row]]

    def __init__(self, host: Host, lock: str) -> None:
        self.host = host
        self.files = Files(host)
        self.state = STARTUP
        self.entered_s = 0
        self.saw_cluster = False
        """Whether pmxcfs answered at the beginning of this round."""
        self._lock = lock
        self._watched = False

    def run(self) -> Program[None]:
        self.host.log("info", "starting server")
        self.begin()
        try:
            while (yield from self.round()):
                pass
        except CallError as error:
            self.host.log("err", f"ERROR: {error}")
        self.host.log("info", "server stopped")

    def terminate(self, job: str = "") -> Program[None]:
        """SIGTERM came, whatever the daemon waits in.

        ``job``: it ends with its node, which systemd is about to ``reboot`` or to ``shutdown``.
        """
        self.host.log("info", "received signal TERM")
        yield from self.shut_down(job)

    def begin(self) -> None:
        self.enter(next(iter(self.STATES)))

    def shut_down(self, job: str = "") -> Program[None]:
        """Note that the daemon shall end."""
        raise NotImplementedError

    def round(self) -> Program[bool]:
        """One round of the main loop (``do_one_iteration``); False if it was the last."""
        began_s = self.host.now_s
        self.saw_cluster = yield from self.files.refresh()
        goes_on = yield from self.work()
        if (took_s := self.host.now_s - began_s) > SLOW_ROUND_S:
            self.host.log("warning", f"loop took too long ({took_s} seconds)")
        return goes_on

    def work(self) -> Program[bool]:
        """First decide on the state, then do what it asks for."""
        decide = self.STATES[self.state].decide
        if decide is not None:
            yield from decide(self)
        return (yield from self.STATES[self.state].work(self))

    def enter(self, state: str) -> None:
        old, self.state = self.state, state
        if state != old:
            self.entered_s = self.host.now_s
            assert old == STARTUP or state in self.STATES[old].to, f"{old} does not lead to {state}"
            self.host.log("info", f"status change {old} => {state}")
            self.host.changed("daemon", "", old, state)

    def keep_lock(self) -> Program[bool]:
        """Take or renew the daemon's lock, in up to six tries; only this feeds the watchdog."""
        began_s = self.host.now_s
        for attempt in range(LOCK_RETRIES + 1):
            if (yield from self.files.lock(self._lock)):
                yield from self.feed()
                return True
            if attempt == LOCK_RETRIES or self.host.now_s - began_s > LOCK_RETRY_FOR_S:
                break
            yield Sleep(1)
        return False

    def feed(self) -> Program[None]:
        """Tell watchdog-mux that all is well; the first time, that it shall watch from now on."""
        if self._watched:
            try:
                yield Watchdog("feed")
            except CallError as error:
                self.host.log("err", f"watchdog update failed - {error}")
            return
        try:
            yield Watchdog("open")
        except CallError as error:
            raise CallError(f"unable to open watchdog socket - {error}") from None
        self._watched = True
        self.host.log("info", "watchdog active")

    def say_goodbye(self) -> Program[None]:
        """Close the watchdog in order: the node is not reset for this daemon's silence any more."""
        if self._watched:
            yield Watchdog("close")
            self._watched = False
            self.host.log("info", WATCHDOG_CLOSED)

    def release_lock(self) -> Program[bool]:
        return (yield from self.files.release(self._lock))
