"""Assembles the website, a directory of static files that any web server can serve."""

import asyncio
import gzip
import hashlib
import json
import shutil
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

from totemviz.errors import UserError
from totemviz.examples.demos import find_talk_path
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.session.storage.serialize import restore_session
from totemviz.sim.scenario_files import load_scenario
from totemviz.tui.headless.recorder import record_slides
from totemviz.version import COMMIT_FILE, DIGEST_FILE, get_code_digest, read_commit
from totemviz.web.bundler import RECORDING_PREFIX
from totemviz.web.dependencies import fetch_dependencies, run_build_tool
from totemviz.web.manual import build_manual, check_manual_tools
from totemviz.web.pages import Addresses, read_page_assets, render_pages
from totemviz.web.previews import PREVIEW_PREFIX, record_lesson_previews, write_link_preview

WEB_PACKAGE = Path(__file__).parent

_DIGEST_LENGTH = 12

RELEASE_GLOB = f"totemviz-{'[0-9a-f]' * _DIGEST_LENGTH}"
"""Matches the release directories of a site."""

KEPT_RELEASES = 2

SERVICE_WORKER = "service-worker.js"

ON_DEMAND_PREFIXES = ("analyzer", "rare.", "licenses.", RECORDING_PREFIX, PREVIEW_PREFIX)
"""The files that the service worker caches only when a page uses them. It downloads all others in advance."""

ANALYZER_PREFIXES = ("analyzer", "pyodide", "python.")
"""The files that the log analyzer downloads."""

COMPRESSIBLE_SUFFIXES = {".css", ".html", ".js", ".json", ".svg", ".txt", ".wasm", ".xml"}
"""The file types that GitHub Pages sends with gzip encoding. Bundles and fonts are already compressed."""

GZIP_LEVEL = 6


def build_site(directory: Path, addresses: Addresses, log: Callable[[str], None] = lambda _: None) -> None:
    """Write the website into a directory.

    Only the HTML pages, the manual, the image for link previews, and the service worker have fixed names. All other
    files go into a release directory that is named after their hash, so a cache can never mix two releases. The
    previous release is kept, because open or cached pages might still refer to it.

    Args:
        directory: The output directory, which is created if necessary.
        addresses: Where the site and its source are published.
        log: Receives progress messages.

    Raises:
        UserError: Node.js or Zensical is missing, or a build tool failed.
        OSError: The directory can't be written.
    """
    if not (shutil.which("node") and shutil.which("npm")):
        raise UserError("Can't find node and npm. To build the website, install Node.js 26 or newer.")
    check_manual_tools()
    dependencies = fetch_dependencies(log)
    log("Building the site...")
    with ThreadPoolExecutor() as pool:  # Do everything else while Node.js builds the bundles.
        bundles = pool.submit(_build_bundles, dependencies)
        manual_pages = build_manual(directory / "manual", addresses)
        asyncio.run(write_link_preview(directory / "link-preview.png", dependencies))
        talk = restore_session(*load_scenario(find_talk_path()))
        slides = asyncio.run(record_slides(talk, addresses.site_url or "index.html"))
        assets = {path.name: path.read_bytes() for path in (WEB_PACKAGE / "site").iterdir()}
        assets |= read_page_assets()
        assets |= asyncio.run(record_lesson_previews())
        assets |= _read_runtime(dependencies)
        assets |= bundles.result()

    service_worker = assets.pop(SERVICE_WORKER).decode()
    digest = hashlib.sha256(b"".join(assets[name] for name in sorted(assets))).hexdigest()
    release = f"totemviz-{digest[:_DIGEST_LENGTH]}"
    precached = [name for name in sorted(assets) if not name.startswith(ON_DEMAND_PREFIXES)]
    download_mb = {
        "simulator": _measure_download_mb(assets, precached),
        "analyzer": _measure_download_mb(assets, [name for name in assets if name.startswith(ANALYZER_PREFIXES)]),
    }
    pages = render_pages(addresses, release, download_mb, manual_pages)
    pages["talk.html"] = slides.html
    pages[SERVICE_WORKER] = _fill_in_service_worker(service_worker, release, precached)
    _write_release(directory, release, assets, pages)


def _fill_in_service_worker(template: str, release: str, precached: list[str]) -> str:
    """Replace the script's `[]` and `RELEASE` placeholders with the list of offline files and the release name."""
    offline_files = [".", "index.html", "analyze.html", *(f"{release}/{name}" for name in precached)]
    return template.replace("[]", json.dumps(offline_files)).replace("RELEASE", release)


def _write_release(directory: Path, release: str, assets: Mapping[str, bytes], pages: Mapping[str, str]) -> None:
    """Write the assets into the release's directory and the pages into the root, and delete old releases."""
    (directory / release).mkdir(parents=True, exist_ok=True)
    for name, content in assets.items():
        (directory / release / name).write_bytes(content)
    for name, text in pages.items():
        (directory / name).write_text(text, encoding="utf-8")
    (directory / release).touch()  # Mark it as the newest release, even if it already existed.
    releases = sorted(directory.glob(RELEASE_GLOB), key=lambda path: path.stat().st_mtime)
    for outdated in releases[:-KEPT_RELEASES]:
        shutil.rmtree(outdated)


def _measure_download_mb(assets: Mapping[str, bytes], names: list[str]) -> int:
    """Return the rounded size of some files in megabytes, as a server with gzip encoding sends them."""
    total_bytes = 0
    for name in names:
        is_compressed = Path(name).suffix in COMPRESSIBLE_SUFFIXES
        body = gzip.compress(assets[name], GZIP_LEVEL) if is_compressed else assets[name]
        total_bytes += len(body)
    return round(total_bytes / 1e6)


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
        sources = Path(temporary) / "sources"
        output = Path(temporary) / "bundles"
        output.mkdir()
        excluded = shutil.ignore_patterns("__pycache__", "_data", "site", "templates")
        shutil.copytree(WEB_PACKAGE.parent, sources / "totemviz", ignore=excluded)
        shutil.copytree(find_lessons_dir(), sources / "totemviz" / "_data" / "lessons")
        (sources / "totemviz" / COMMIT_FILE).write_text(read_commit(), encoding="utf-8")
        (sources / "totemviz" / DIGEST_FILE).write_text(get_code_digest(), encoding="utf-8")
        run_build_tool(
            "node", WEB_PACKAGE / "bundle.mjs", dependencies / "runtime", dependencies / "library", sources, output
        )
        return {path.name: gzip.compress(path.read_bytes(), GZIP_LEVEL, mtime=0) for path in output.iterdir()}
