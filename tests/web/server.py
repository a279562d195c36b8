"""A web server that behaves like GitHub Pages, so that the tests see the downloads that visitors get."""

import gzip
import re
from contextlib import suppress
from functools import lru_cache, partial
from http import HTTPStatus
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from io import BytesIO
from pathlib import Path
from typing import Any, BinaryIO

from totemviz.web.build import COMPRESSIBLE_SUFFIXES, GZIP_LEVEL

_GZIP_ACCEPTED = re.compile(r"gzip(;q=(1|0\.0*[1-9]).*)?")
"""Matches gzip in an Accept-Encoding header, unless the client refuses it with a `q` value of zero."""


def create_server(directory: Path, root: str = "/") -> ThreadingHTTPServer:
    """Return a server on a free port of 127.0.0.1 that serves the directory below `root`, which ends with a slash."""
    return ThreadingHTTPServer(("127.0.0.1", 0), partial(_SiteHandler, directory=str(directory), root=root))


class _SiteHandler(SimpleHTTPRequestHandler):
    """Serves static files as GitHub Pages does: with gzip encoding, and with the site's own page for a missing file."""

    protocol_version = "HTTP/1.1"  # With HTTP/1.0, Chromium ignores the ETag and downloads each file again.
    extensions_map = SimpleHTTPRequestHandler.extensions_map | {".js": "text/javascript", ".wasm": "application/wasm"}

    def __init__(self, *arguments: Any, root: str, **options: Any) -> None:
        self._root = root  # The base class handles the request in its constructor.
        super().__init__(*arguments, **options)

    def handle(self) -> None:
        with suppress(ConnectionError):  # A browser resets its connections when it closes.
            super().handle()

    def translate_path(self, path: str) -> str:
        """Return the file for a URL path, or "" if the path is outside of the site."""
        if not path.startswith(self._root):
            return ""
        return super().translate_path("/" + path.removeprefix(self._root))

    def send_error(self, code: int, message: str | None = None, explain: str | None = None) -> None:
        page = Path(self.directory, "404.html")
        if code == HTTPStatus.NOT_FOUND and page.is_file():  # The base class uses the page as a % format string.
            self.error_message_format = page.read_text(encoding="utf-8").replace("%", "%%")
        super().send_error(code, message, explain)

    def send_head(self) -> BinaryIO | None:
        """Send the response headers, and return the response body."""
        translated = self.translate_path(self.path)
        path = Path(translated, "index.html") if translated.endswith("/") else Path(translated)
        is_compressible = path.suffix in COMPRESSIBLE_SUFFIXES and path.is_file()
        if not (is_compressible and self._accepts_gzip()):
            return super().send_head()
        modified_ns = path.stat().st_mtime_ns
        etag = f'"{modified_ns:x}-gzip"'
        if self.headers.get("If-None-Match") == etag:  # This lets the browser reuse its compiled WebAssembly.
            self.send_response(HTTPStatus.NOT_MODIFIED)
            self.end_headers()
            return None
        body = _compress_file(path, modified_ns)
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Type", self.guess_type(path))
        self.send_header("Content-Encoding", "gzip")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", etag)
        self.send_header("Vary", "Accept-Encoding")
        self.end_headers()
        return BytesIO(body)

    def _accepts_gzip(self) -> bool:
        encodings = self.headers.get("Accept-Encoding", "").replace(" ", "").split(",")
        return any(_GZIP_ACCEPTED.fullmatch(encoding) for encoding in encodings)

    def log_message(self, *_: object) -> None:
        """Don't log requests."""


@lru_cache(maxsize=64)
def _compress_file(path: Path, _modified_ns: int) -> bytes:
    """Return the gzipped content of a file. The modification time is only part of the cache key."""
    return gzip.compress(path.read_bytes(), GZIP_LEVEL)
