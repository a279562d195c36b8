"""Makes the test server refuse or hold back single files, as a poor connection would."""

from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, SimpleHTTPRequestHandler
from threading import Event
from unittest.mock import patch

from tests.web.browser import TIMEOUT_S
from totemviz.web.build import SERVICE_WORKER


class Network:
    """Each fault replaces the previous one. Files are identified by the last part of their path."""

    def __init__(self) -> None:
        self.requested: set[str] = set()
        self._failing: tuple[str, ...] = ()
        self._delayed: str | None = None
        self._is_held = Event()
        self._is_released = Event()

    def fail(self, *names: str) -> None:
        self.restore()
        self._failing = names

    def delay(self, name: str) -> None:
        """Hold the requests for a file until the next change."""
        self.restore()
        self._is_held, self._is_released = Event(), Event()
        self._delayed = name

    def wait_until_held(self) -> None:
        assert self._is_held.wait(TIMEOUT_S), f"{self._delayed} wasn't requested"

    def restore(self) -> None:
        self._failing = ()
        self._delayed = None
        self._is_released.set()

    def admit(self, name: str) -> bool:
        """Return whether a request succeeds, after any delay."""
        self.requested.add(name)
        if name == self._delayed:
            self._is_held.set()
            self._is_released.wait()
        return name not in (*self._failing, SERVICE_WORKER)  # The service worker's cache would hide the faults.


@contextmanager
def control_network() -> Iterator[Network]:
    """Put a `Network` in front of all test servers, and keep the browser from caching their files."""
    network = Network()
    send_file = SimpleHTTPRequestHandler.do_GET

    def handle_request(handler: SimpleHTTPRequestHandler) -> None:
        if network.admit(handler.path.rpartition("/")[2]):
            send_file(handler)
        else:
            handler.send_error(HTTPStatus.SERVICE_UNAVAILABLE)

    def end_headers(handler: SimpleHTTPRequestHandler) -> None:
        handler.send_header("Cache-Control", "no-store")
        BaseHTTPRequestHandler.end_headers(handler)

    with patch.multiple(SimpleHTTPRequestHandler, do_GET=handle_request, end_headers=end_headers):
        try:
            yield network
        finally:
            network.restore()
