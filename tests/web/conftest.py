"""The fixtures of the browser tests."""

import os
from http.server import SimpleHTTPRequestHandler
from pathlib import Path
from typing import BinaryIO

import pytest

from tests.web.browser import ADDRESSES
from totemviz.web.build import build_site


@pytest.fixture(scope="session")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the directory of the built site, which the tests must not change.

    To keep the site between test runs, set `TOTEMVIZ_TEST_SITE` to a directory. It is built only if it doesn't exist.
    """
    directory = Path(os.environ.get("TOTEMVIZ_TEST_SITE") or tmp_path_factory.getbasetemp() / "site")
    if not directory.exists():
        build_site(directory, ADDRESSES)
    return directory


@pytest.fixture
def sent_bytes(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Return a list to which the web server appends the size of each file that it sends, after compression."""
    sizes = []

    def send_and_count(_handler: SimpleHTTPRequestHandler, source: BinaryIO, output: BinaryIO) -> None:
        content = source.read()
        sizes.append(len(content))
        output.write(content)

    monkeypatch.setattr(SimpleHTTPRequestHandler, "copyfile", send_and_count)
    return sizes
