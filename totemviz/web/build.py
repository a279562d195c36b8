"""Assembles the website, a directory of static files that any web server can serve."""

from __future__ import annotations

import gzip
import hashlib
import json
import re
import shutil
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

from totemviz.errors import UserError
from totemviz.lessons.lessons_directory import find_lessons_dir
from totemviz.version import COMMIT_FILE, read_commit
from totemviz.web.bundler import RECORDING_PREFIX
from totemviz.web.dependencies import fetch_dependencies, run_build_tool
from totemviz.web.manual import build_manual, check_manual_tools
from totemviz.web.pages import render_pages

WEB_PACKAGE = Path(__file__).parent

RELEASE_GLOB = f"totemviz-{'[0-9a-f]' * 12}"
"""Matches the release directories of a site."""

SERVICE_WORKER = "service-worker.js"


def build_site(
    directory: Path, site_url: str = "", source_url: str = "", log: Callable[[str], None] = lambda _: None
) -> None:
    """Write the website into a directory.

    Only the HTML pages, the manual, and the service worker have fixed names. All other files go into a release
    directory that is named after their hash, so a cache can never mix two releases. The previous release is kept,
    because open or cached pages might still refer to it.

    Args:
        directory: The output directory, which is created if necessary.
        site_url: The public URL of the site, or "" if it is unknown.
        source_url: The URL of the source repository, or "" if it is unknown.
        log: Receives progress messages.

    Raises:
        UserError: A URL is invalid, Node.js or Zensical is missing, or a build tool failed.
        OSError: The directory can't be written.
    """
    for url in filter(None, (site_url, source_url)):
        if not re.fullmatch(r"https?://[^\s\"<>]+", url):
            raise UserError(f"{url!r} isn't a valid URL. Use a complete URL, such as https://example.org/totemviz/.")
    if not (shutil.which("node") and shutil.which("npm")):
        raise UserError("Can't find node and npm. To build the website, install Node.js 20 or newer.")
    check_manual_tools()
    dependencies = fetch_dependencies(log)
    log("Building the site...")
    with ThreadPoolExecutor() as pool:  # Render the pages while Node.js builds the bundles.
        bundles = pool.submit(_build_bundles, dependencies)
        pages = render_pages(site_url and f"{site_url.rstrip('/')}/", source_url)
        build_manual(directory / "manual")
        assets = {path.name: path.read_bytes() for path in (WEB_PACKAGE / "site").iterdir()}
        assets |= _read_runtime(dependencies) | bundles.result()

    service_worker = assets.pop(SERVICE_WORKER).decode()
    release = f"totemviz-{hashlib.sha256(b''.join(assets[name] for name in sorted(assets))).hexdigest()[:12]}"
    offline_files = [".", *(name for name in pages if name.endswith(".html"))]
    offline_files += [
        f"{release}/{name}" for name in sorted(assets) if not name.startswith(("rare.", RECORDING_PREFIX))
    ]
    pages[SERVICE_WORKER] = service_worker.replace("[]", json.dumps(offline_files))

    (directory / release).mkdir(parents=True, exist_ok=True)
    for name, content in assets.items():
        (directory / release / name).write_bytes(content)
    for name, text in pages.items():
        (directory / name).write_text(text.replace("RELEASE", release), encoding="utf-8")
    (directory / release).touch()
    for outdated in sorted(directory.glob(RELEASE_GLOB), key=lambda path: path.stat().st_mtime)[:-2]:
        shutil.rmtree(outdated)


def _read_runtime(dependencies: Path) -> dict[str, bytes]:
    """Return the files of Pyodide and the JavaScript libraries, by name.

    `.mjs` files are renamed to `.js`, because many servers, including Debian's nginx, send `.mjs` files with a MIME
    type that browsers reject.
    """
    files = {}
    for path in (dependencies / "runtime").iterdir():
        if path.suffix == ".mjs":
            files[f"{path.stem}.js"] = path.read_bytes().replace(b".mjs", b".js")
        else:
            files[path.name] = path.read_bytes()
    return files


def _build_bundles(dependencies: Path) -> dict[str, bytes]:
    """Return the Python bundles (see `bundler`) by file name. They are gzipped, because not every server compresses."""
    with TemporaryDirectory(prefix="totemviz-") as temporary:
        sources, output = Path(temporary) / "sources", Path(temporary) / "bundles"
        output.mkdir()
        excluded = shutil.ignore_patterns("__pycache__", "_data", "site", "templates")
        shutil.copytree(WEB_PACKAGE.parent, sources / "totemviz", ignore=excluded)
        shutil.copytree(find_lessons_dir(), sources / "totemviz" / "_data" / "lessons")
        (sources / "totemviz" / COMMIT_FILE).write_text(read_commit(), encoding="utf-8")
        run_build_tool(
            "node", WEB_PACKAGE / "bundle.mjs", dependencies / "runtime", dependencies / "library", sources, output
        )
        return {path.name: gzip.compress(path.read_bytes(), 6, mtime=0) for path in output.iterdir()}
