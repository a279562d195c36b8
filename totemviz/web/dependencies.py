"""Downloads the pinned npm and PyPI packages of the website into the user's cache."""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from platformdirs import user_cache_dir

from totemviz.errors import UserError

PYTHON_REQUIREMENTS = Path(__file__).with_name("packages.txt")
NPM_MANIFEST = Path(__file__).with_name("package.json")

PIP_PLATFORM_OPTIONS = ("--platform", "pyemscripten_2026_0_wasm32", "--python-version", "314", "--implementation", "cp")
"""Selects the wheels that the pinned Pyodide version can load."""

PIP_FALLBACK_OPTIONS = ("--platform", "manylinux_2_28_x86_64")
"""MarkupSafe has no wheel for Pyodide. Its Linux wheel works as pure Python after the C extension is removed."""

RUNTIME_FILE_PATTERN = re.compile(
    r"pyodide(?:\.asm)?\.(?:mjs|wasm)|pyodide-lock\.json|python_stdlib\.zip|xterm\.(?:mjs|css)|addon-\w+\.mjs"
    r"|morphdom-esm\.js|aes\.js|_polyval\.js|utils\.js"
)
"""Matches the files of the npm packages that the site needs."""

_CACHE_KEY_LENGTH = 12
_MAX_ERROR_LENGTH = 500


def fetch_dependencies(log: Callable[[str], None]) -> Path:
    """Return the cache directory that holds the dependencies, after downloading them if necessary.

    Its subdirectory `runtime` has the files that are served unchanged, and `library` has the Python standard library
    and the Python packages. `tools` has the npm packages that only the build and the tests use. `log` receives
    progress messages.

    Raises:
        UserError: npm or pip failed.
    """
    cache = Path(user_cache_dir("totemviz", appauthor=False)) / f"web-{_compute_cache_key()}"
    if cache.is_dir():
        return cache
    log("Downloading packages...")
    cache.parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(prefix="web-", dir=cache.parent) as temporary:
        staging = Path(temporary) / "staging"  # This is renamed at the end, so the cache is never incomplete.
        runtime = staging / "runtime"
        library = staging / "library"
        runtime.mkdir(parents=True)
        _install_npm_packages(Path(temporary), runtime, library)
        _install_python_packages(library / "site-packages")
        licenses = (*Path(temporary, "node_modules").rglob("LICENSE*"), *library.rglob("*.dist-info/**/LICENSE*"))
        (runtime / "licenses.txt").write_bytes(b"\n\n".join(path.read_bytes() for path in sorted(licenses)))
        staging.rename(cache)
    return cache


def _compute_cache_key() -> str:
    """Return a hash of all inputs that determine which files are downloaded."""
    options = repr((RUNTIME_FILE_PATTERN.pattern, PIP_PLATFORM_OPTIONS)).encode()
    digest = hashlib.sha256(PYTHON_REQUIREMENTS.read_bytes() + NPM_MANIFEST.read_bytes() + options).hexdigest()
    return digest[:_CACHE_KEY_LENGTH]


def _install_npm_packages(prefix: Path, runtime: Path, library: Path) -> None:
    """Install the npm packages in `prefix`, sort their files into the cache, and unpack the standard library."""
    shutil.copy(NPM_MANIFEST, prefix)
    run_build_tool("npm", "install", "--silent", "--ignore-scripts", "--include=dev", "--prefix", prefix)
    for name in json.loads(NPM_MANIFEST.read_bytes())["devDependencies"]:
        shutil.move(prefix / "node_modules" / name, runtime.with_name("tools") / name)
    for path in (prefix / "node_modules").rglob("*"):
        if RUNTIME_FILE_PATTERN.fullmatch(path.name):
            path.rename(runtime / path.name)

    # The bundles replace the standard library archive, but Pyodide still requires one.
    with zipfile.ZipFile(runtime / "python_stdlib.zip") as archive:
        archive.extractall(library)
    (runtime / "python_stdlib.zip").unlink()
    zipfile.ZipFile(runtime / "empty.zip", "w").close()

    # The lock file lists the packages on Pyodide's CDN, which the site never loads.
    lock_file = runtime / "pyodide-lock.json"
    lock = json.loads(lock_file.read_text(encoding="utf-8"))
    lock_file.write_text(json.dumps(lock | {"packages": {}}), encoding="utf-8")


def _install_python_packages(target: Path) -> None:
    pip_install = (sys.executable, "-m", "pip", "install")
    quiet = ("--quiet", "--disable-pip-version-check", "--root-user-action=ignore")
    wheels = ("--no-deps", "--no-compile", "--only-binary=:all:", *PIP_PLATFORM_OPTIONS, *PIP_FALLBACK_OPTIONS)
    run_build_tool(*pip_install, *quiet, *wheels, "--target", target, "-r", PYTHON_REQUIREMENTS)
    for extension in target.glob("markupsafe/*.so"):
        extension.unlink()


def run_build_tool(*command: str | os.PathLike[str]) -> None:
    """Run a program, wait for it to exit, and discard its output. `command` is the program and its arguments.

    Raises:
        UserError: The program exited with an error. The message has the last line of its output.
        OSError: The program can't be started.
    """
    name, *arguments = (os.fspath(word) for word in command)
    program = shutil.which(name) or name  # Windows doesn't find npm.cmd without its extension.
    result = subprocess.run([program, *arguments], capture_output=True, text=True, errors="replace", check=False)
    if result.returncode != 0:
        lines = (result.stderr or result.stdout).strip().splitlines()
        reason = lines[-1] if lines else f"exit code {result.returncode}"
        raise UserError(f"{Path(name).name} failed: {reason[:_MAX_ERROR_LENGTH]}")
