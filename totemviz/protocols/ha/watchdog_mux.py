"""The watchdog multiplexer, which feeds the node's watchdog while all of its clients are alive.

The loop follows `watchdog-mux.c: main`:

- It waits up to 1 second for input. Only if no input arrives does it check its clients and feed the device.
- It measures time in whole seconds of the wall clock (`time(NULL)`). Setting the clock forward by more than a minute
  makes every client expire, and setting it back hides a silent client.
- It logs a warning when a client has been silent for more than 50 seconds. After more than 60 seconds, the client
  expires, and the device is no longer fed.
- The process exits in the next iteration. Because it closes the device without the magic character, the kernel feeds
  the device one last time (`drivers/watchdog/watchdog_dev.c: watchdog_release`).

With a correct clock, a node is therefore reset about 72 seconds after the last keepalive: 61 seconds until the client
expires, 1 second until the process exits, and 10 seconds for the device. If a client is killed, the node is reset after
11 seconds.
"""

import msgspec

from totemviz.protocols.ha.syscalls import (
    DaemonProcessApi,
    HaCoroutine,
    PingWatchdogDevice,
    PollWatchdogClients,
    WatchdogClientEvent,
)

DEVICE_TIMEOUT_S = 10
CLIENT_TIMEOUT_S = 60
CLIENT_WARNING_S = CLIENT_TIMEOUT_S - 10

RESET_AFTER_EXPIRY_S = 1 + DEVICE_TIMEOUT_S
"""The time from a client's expiry to the reset. The process exits in its next iteration, and the device takes over."""

RESET_AFTER_UPDATE_S = CLIENT_TIMEOUT_S + 1 + RESET_AFTER_EXPIRY_S
"""The time from a client's last keepalive to the reset. The timeout must be exceeded, in whole seconds."""


class _WatchdogClient(msgspec.Struct):
    last_keepalive_s: int
    warned: bool = False


class WatchdogMux:
    """The watchdog-mux daemon, which keeps the node from being reset for as long as its clients send keepalives.

    Create it with the `DaemonProcessApi` that it runs in, and drive the generator that `run` returns.

    Attributes:
        feeding: True until a client is silent for more than 60 seconds or disconnects uncleanly.
    """

    def __init__(self, host: DaemonProcessApi) -> None:
        self.feeding = True
        self._host = host
        self._clients: dict[int, _WatchdogClient] = {}

    def run(self) -> HaCoroutine[None]:
        """Feed the watchdog device until a client is silent for more than 60 seconds or disconnects uncleanly.

        The generator yields each system call, and must be resumed with its result. After it ends, the device resets the
        node.
        """
        yield PingWatchdogDevice()
        self._host.log("info", "Watchdog driver 'Software Watchdog', version 0")
        while True:
            event: WatchdogClientEvent | None = yield PollWatchdogClients()
            if not self.feeding:
                break
            if event is not None:
                self._handle_client_event(event)
                continue
            for pid, client in self._clients.items():
                self._check_client(pid, client)
            if self.feeding:
                yield PingWatchdogDevice()
        self._host.log("info", "exit watchdog-mux with active connections")

    def _check_client(self, pid: int, client: _WatchdogClient) -> None:
        """Stop feeding the watchdog if an HA daemon has been silent for too long.

        Source: `watchdog-mux.c: main`.
        """
        silent_s = self._host.now_s - client.last_keepalive_s
        if client.warned and silent_s <= CLIENT_WARNING_S:
            client.warned = False
            self._host.log(
                "info",
                f"client (PID {pid}) watchdog was updated before expiring",
            )
        if not client.warned and silent_s > CLIENT_WARNING_S:
            client.warned = True
            self._host.report_state_change("client", str(pid), "heard", "silent")
            self._host.log("info", f"client (PID {pid}) watchdog is about to expire")
        # The node must be reset before its lock expires, or a guest could run twice.
        if silent_s > CLIENT_TIMEOUT_S:
            self.feeding = False
            self._host.report_state_change("client", str(pid), "silent", "expired")
            self._host.log(
                "info",
                f"client (PID {pid}) watchdog expired - disable watchdog updates",
            )

    def _handle_client_event(self, event: WatchdogClientEvent) -> None:
        pid, kind = event
        if kind == "connect":
            self._host.log("info", f"added new client (PID {pid}) to watch")
        if kind in ("connect", "alive"):
            client = self._clients.setdefault(pid, _WatchdogClient(self._host.now_s))
            client.last_keepalive_s = self._host.now_s
        elif kind == "hangup":
            self.feeding = False
            self._host.report_state_change("client", str(pid), "heard", "gone")
            self._host.log("info", f"client (PID {pid}) did not stop watchdog - disable watchdog updates")
        else:
            del self._clients[pid]
            detail = "has disconnected cleanly. Removing it gracefully from the watch"
            self._host.log("info", f"client (PID {pid}) {detail}")
            if not self._clients:
                self._host.log("info", "all watchdog client connections to the multiplexer closed")
