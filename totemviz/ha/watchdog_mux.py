"""watchdog-mux: it feeds the machine's one watchdog for as long as each of its clients has been heard of.

From ``watchdog-mux.c: main``, loop by loop:

* The loop waits for input, 1 s at most; only when that second passes without any does it look at its clients and ping
  the device. Ages are differences of whole seconds of the *wall clock* (``time(NULL)``): a clock that is set forward by
  more than a minute makes every client look silent, and one that is set back hides a silence.
* A client silent for more than 50 s is warned of, for more than 60 s it has expired: no more pings.
* The next time around the loop ends, and the process with it. The kernel pings the device one last time when the
  process closes it without the magic letter (drivers/watchdog/watchdog_dev.c: watchdog_release).

So, with a clock that is right, a node is reset some 72 s after its last sign of life, not 60: 61, 1 more until the
process ends, and 10. A client that is killed costs the node its life in 11 s.
"""

from __future__ import annotations

import msgspec

from totemviz.ha.syscalls import Heard, Host, Listen, Ping, Program

DEVICE_TIMEOUT_S = 10
CLIENT_TIMEOUT_S = 60
CLIENT_WARNING_S = CLIENT_TIMEOUT_S - 10


class _Client(msgspec.Struct):
    heard_s: int
    warned: bool = False


class WatchdogMux:
    """The daemon, as a program: ``run``. ``feeding``: whether it still pings the device."""

    def __init__(self, host: Host) -> None:
        self.feeding = True
        self._host = host
        self._clients: dict[int, _Client] = {}

    def run(self) -> Program[None]:
        """From the boot to its end, after which the kernel pings the device once more."""
        yield Ping()
        self._host.log("info", "Watchdog driver 'Software Watchdog', version 0")
        while True:
            heard: Heard | None = yield Listen()
            if not self.feeding:
                break
            if heard is not None:
                self._hear(heard)
                continue
            for pid, client in self._clients.items():
                self._check(pid, client)
            if self.feeding:
                yield Ping()
        self._host.log("info", "exit watchdog-mux with active connections")

    def _check(self, pid: int, client: _Client) -> None:
        silent_s = self._host.now_s - client.heard_s
        if client.warned and silent_s <= CLIENT_WARNING_S:
            client.warned = False
            self._host.log("info", f"client (PID {pid}) watchdog was updated before expiring")
        if not client.warned and silent_s > CLIENT_WARNING_S:
            client.warned = True
            self._host.changed("client", str(pid), "heard", "silent")
            self._host.log("info", f"client (PID {pid}) watchdog is about to expire")
        if silent_s > CLIENT_TIMEOUT_S:
            self.feeding = False
            self._host.changed("client", str(pid), "silent", "expired")
            self._host.log("info", f"client (PID {pid}) watchdog expired - disable watchdog updates")

    def _hear(self, heard: Heard) -> None:
        pid, what = heard
        if what == "connect":
            self._host.log("info", f"added new client (PID {pid}) to watch")
        if what in ("connect", "alive"):
            self._clients.setdefault(pid, _Client(0)).heard_s = self._host.now_s
        elif what == "hangup":
            self.feeding = False
            self._host.changed("client", str(pid), "heard", "gone")
            self._host.log("info", f"client (PID {pid}) did not stop watchdog - disable watchdog updates")
        else:
            del self._clients[pid]
            gone = "has disconnected cleanly. Removing it gracefully from the watch"
            self._host.log("info", f"client (PID {pid}) {gone}")
            if not self._clients:
                self._host.log("info", "all watchdog client connections to the multiplexer closed")
