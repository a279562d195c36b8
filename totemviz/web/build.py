"""Builds the page: a folder of static files that any web server can serve."""

from __future__ import annotations

import gzip
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory

from platformdirs import user_cache_dir

from totemviz.errors import UserError
from totemviz.lessons.resources import find_lessons_dir
from totemviz.version import COMMIT_FILE, read_commit
from totemviz.web.pages import render_pages

HERE = Path(__file__).parent
PACKAGES, MODULES, SITE = HERE / "packages.txt", HERE / "package.json", HERE / "site"
"""From PyPI, from npm, and our own files for the browser."""

PLATFORM = ("--platform", "pyemscripten_2026_0_wasm32", "--python-version", "314", "--implementation", "cp")
"""What this Pyodide takes."""

FALLBACK_PLATFORM = ("--platform", "manylinux_2_28_x86_64")
"""MarkupSafe has no wheel for Pyodide. Its Linux wheel works as pure Python after the C extension is removed."""

WANTED = re.compile(
    r"pyodide(?:\.asm)?\.(?:mjs|wasm)|pyodide-lock\.json|python_stdlib\.zip|xterm\.(?:mjs|css)|addon-\w+\.mjs"
    r"|morphdom-esm\.js|aes\.js|_polyval\.js|utils\.js"
)
"""The files of those packages that are needed."""

RELEASES = f"totemviz-{'[0-9a-f]' * 12}"
"""The folders of releases in a site."""


def build_page(folder: Path, url: str = "", source: str = "", tell: Callable[[str], None] = lambda _: None) -> None:
    """Write the site into the folder, for this address if one is given. Raises UserError, OSError.

    `source` is the address of the repository, for who wants the program itself.

    All but what a browser must find under the same name again lies in a folder named after its content, so no cache can
    ever mix two releases. The one before stays: a page that is open, or was kept by a browser, may still ask for it.
    The packages come from PyPI and npm and are kept in the user's cache.
    """
    for address in filter(None, (url, source)):
        if not re.fullmatch(r"https?://[^\s\"<>]+", address):
            raise UserError(f"{address!r} is no address on the web; name all of it: https://example.org/totemviz/")
    if not (shutil.which("node") and shutil.which("npm")):
        raise UserError("a page is built with node and npm, not found here; install Node.js 20 or newer")
    parts = _parts(tell)
    tell("writing the program")
    with ThreadPoolExecutor() as pool:  # node writes the one meanwhile
        packs = pool.submit(_packs, parts)
        texts = {name: text.encode() for name, text in render_pages(url and f"{url.rstrip('/')}/", source).items()}
        files = {path.name: path.read_bytes() for path in SITE.iterdir()} | _runtime(parts) | packs.result()
    offline = files.pop("offline.js")
    release = f"totemviz-{hashlib.sha256(b''.join(files[name] for name in sorted(files))).hexdigest()[:12]}"
    kept = [".", *(name for name in texts if name.endswith(".html"))]
    kept += [f"{release}/{name}" for name in sorted(files) if name != "rare.pack"]
    texts["offline.js"] = offline.replace(b"[]", json.dumps(kept).encode())
    lasting = {name: text.replace(b"RELEASE", release.encode()) for name, text in texts.items()}
    for path, content in ({f"{release}/{name}": content for name, content in files.items()} | lasting).items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_bytes(content)
    (folder / release).touch()
    for old in sorted(folder.glob(RELEASES), key=lambda path: path.stat().st_mtime)[:-2]:
        shutil.rmtree(old)


def _runtime(parts: Path) -> dict[str, bytes]:
    """Its modules end in `.js`: many servers, Debian's nginx for one, send `.mjs` with a type that is refused."""
    files = {path.name: path.read_bytes() for path in (parts / "runtime").iterdir()}
    modules = {name: files.pop(name).replace(b".mjs", b".js") for name in list(files) if name.endswith(".mjs")}
    return files | {name.replace(".mjs", ".js"): content for name, content in modules.items()}


def _packs(parts: Path) -> dict[str, bytes]:
    """The program and its packages, see `packing.py`; gzipped, as not every web server does that."""
    with TemporaryDirectory(prefix="totemviz-") as made:
        program, packs = Path(made) / "program", Path(made) / "packs"
        packs.mkdir()
        shutil.copytree(
            HERE.parent,
            program / "totemviz",
            ignore=shutil.ignore_patterns("__pycache__", "_data", "site", "templates"),
        )
        shutil.copytree(find_lessons_dir(), program / "totemviz" / "_data" / "lessons")
        (program / "totemviz" / COMMIT_FILE).write_text(read_commit(), encoding="utf-8")
        _run("node", HERE / "rehearse.mjs", parts / "runtime", parts / "library", program, packs)
        return {pack.name: gzip.compress(pack.read_bytes(), 6, mtime=0) for pack in packs.iterdir()}


def _parts(tell: Callable[[str], None]) -> Path:
    """The pinned packages, unpacked: `runtime` is served, `library` holds the Python ones. Raises UserError."""
    pins = hashlib.sha256(
        PACKAGES.read_bytes() + MODULES.read_bytes() + repr((WANTED.pattern, PLATFORM)).encode()
    ).hexdigest()[:12]
    parts = Path(user_cache_dir("totemviz", appauthor=False)) / f"page-{pins}"
    if parts.is_dir():
        return parts
    tell("fetching packages")
    parts.parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(prefix="page-", dir=parts.parent) as made:
        runtime, library, modules = (Path(made) / name for name in ("runtime", "library", "node_modules"))
        runtime.mkdir()
        shutil.copy(MODULES, made)
        _run("npm", "install", "--silent", "--ignore-scripts", "--prefix", made)
        for path in modules.rglob("*"):
            if WANTED.fullmatch(path.name):
                path.rename(runtime / path.name)
        with zipfile.ZipFile(runtime / "python_stdlib.zip") as sources:
            sources.extractall(library)
        (runtime / "python_stdlib.zip").unlink()
        lock = runtime / "pyodide-lock.json"  # it lists what another host could send
        lock.write_text(json.dumps(json.loads(lock.read_text(encoding="utf-8")) | {"packages": {}}), encoding="utf-8")
        zipfile.ZipFile(runtime / "empty.zip", "w").close()
        _run(sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--no-compile", "--only-binary=:all:",
             "--disable-pip-version-check", "--root-user-action=ignore", *PLATFORM, *FALLBACK_PLATFORM,
             "--target", library / "site-packages", "-r", PACKAGES)  # fmt: skip
        for extension in library.glob("site-packages/markupsafe/*.so"):
            extension.unlink()
        texts = (*modules.rglob("LICENSE*"), *library.rglob("*.dist-info/**/LICENSE*"))
        (runtime / "licenses.txt").write_bytes(b"\n\n".join(path.read_bytes() for path in sorted(texts)))
        shutil.rmtree(modules)
        Path(made).rename(parts)
        Path(made).mkdir()  # for the end of the temporary one
    return parts


def _run(*command: str | os.PathLike[str]) -> None:
    """Raises UserError with the last line that the command printed if it fails."""
    done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        said = (done.stderr or done.stdout).strip().splitlines() or ["it says nothing"]
        raise UserError(f"{Path(command[0]).name} failed: {said[-1][:500]}")


class _Handler(SimpleHTTPRequestHandler):
    """Static files, without a word about each."""

    extensions_map = SimpleHTTPRequestHandler.extensions_map | {
        ".js": "text/javascript",
        ".wasm": "application/wasm",
    }

    def log_message(self, *_: object) -> None:
        pass


def serving(folder: Path, port: int = 0) -> ThreadingHTTPServer:
    """A server for the folder on 127.0.0.1; port 0 takes a free one. Raises UserError."""
    try:
        return ThreadingHTTPServer(("127.0.0.1", port), partial(_Handler, directory=str(folder)))
    except (OSError, OverflowError) as error:
        raise UserError(f"port {port} cannot be served: {error}; name another with --port") from None
