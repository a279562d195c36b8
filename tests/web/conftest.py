"""The fixture that builds the website for the browser tests."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.web.browser import SITE_URL, SOURCE_URL
from totemviz.web.build import build_site


@pytest.fixture(scope="session")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the directory of the built site, which the tests must not change.

    To keep the site between test runs, set `TOTEMVIZ_TEST_SITE` to a directory. It is built only if it doesn't exist.
    """
    directory = Path(os.environ.get("TOTEMVIZ_TEST_SITE") or tmp_path_factory.getbasetemp() / "site")
    if not directory.exists():
        build_site(directory, SITE_URL, SOURCE_URL)
    return directory
