"""Which files the page fetches when, found out by a rehearsal; runs inside the page's own Python, started by node.

Compiling takes most of a start, so modules travel as bytecode, which only this very Python can make. A pack is a JSON
object {path: bytes} behind its length (four bytes, little endian), then all files, one after the other. `start` has
what is loaded when the first screen is there, `reports` what explaining a log takes, which needs no screen, `later`
what the rest of the program can load, `rare` all other sources. The page fetches `later` by itself, and any pack in
the moment in which somebody imports a module out of it (`latecomers`).
"""

from __future__ import annotations

import json
import marshal
import pkgutil
import sys
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from importlib import import_module, invalidate_caches
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import MAGIC_NUMBER, cache_from_source
from pathlib import Path
from threading import Thread
from types import CodeType, ModuleType

PROGRAM = "/program"
LIBRARY = "/lib/python3.14"
"""The standard library; in it, in `site-packages`, all packages."""

INDEX = f"{PROGRAM}/packs.json"
"""Module names and the pack each is in."""

LOG = "Mar 10 11:02:12 pve1 corosync[1201]: [TOTEM] A new membership (1.70) was formed. Members left: 3\n"
"""Something to explain."""

NOT_CHECKED = MAGIC_NUMBER + (1).to_bytes(4, "little") + bytes(8)
"""The head of bytecode that is taken as it is, whatever its source looks like."""

SLOW = ("jinja2", "networkx", "tomlkit")
"""Imported by the program when they are needed."""

Files = dict[str, bytes]


def prepare() -> dict[str, ModuleType]:
    """For the rehearsal: bytecode is kept for the next one; what is given to a thread is not for the first screen.

    Gives the modules that explaining a log takes; those of ours are forgotten again, as the first screen needs others.
    """
    sys.dont_write_bytecode = False
    import_module("totemviz.web.report").explained([LOG])
    reports = dict(sys.modules)
    for name in reports:
        if name.startswith("totemviz.") and name != __name__:
            del sys.modules[name]
    Thread.start = lambda _: None  # type: ignore[assignment, method-assign]
    return reports


def write_packs(folder: str, reports: Mapping[str, ModuleType]) -> None:
    """Write all packs: `start` has the modules that are in use now, `reports` those given."""
    first = dict(sys.modules)
    own_modules = (module.name for module in pkgutil.walk_packages([f"{PROGRAM}/totemviz"], "totemviz."))
    for name in (*SLOW, *own_modules):
        with suppress(ImportError, OSError):  # some are not for pages
            if not name.endswith("__main__"):
                import_module(name)
    own = _files(PROGRAM)  # sources, which the cockpit's page of code shows, lessons, style sheets
    sources = {path: text for path, text in own.items() if path.endswith(".py")}
    start = _compiled(first) | {path: text for path, text in own.items() if path not in sources}
    others = {name: module for name, module in sys.modules.items() if name not in first}
    later = _compiled(others, sourced=True) | sources
    rare = {
        path: text
        for path, text in _files(LIBRARY, "*.py").items()
        if f"{path}c" not in start and f"{path}c" not in later
    }
    packs = {"later": later, "rare": rare, "start": start}
    start[INDEX] = json.dumps({_module(path): pack for pack in packs for path in packs[pack]}).encode()
    texts = {path: text for path, text in own.items() if path.endswith(".toml") and "/_data/" not in path}
    packs["reports"] = _compiled(reports) | texts | {INDEX: start[INDEX]}
    for pack, files in packs.items():
        _write(Path(folder) / f"{pack}.pack", files)


def latecomers(fetch: Callable[[str], None], tell: Callable[[int], None]) -> None:
    """Fetch modules that are not here with their pack when somebody imports one; `tell` hears how many there are."""
    packs: dict[str, str] = json.loads(Path(INDEX).read_text(encoding="utf-8"))

    class Latecomers:
        """Asked before everybody else: of a package that is not here a folder with other parts of it may be."""

        @staticmethod
        def find_spec(name: str, path: Iterable[str] | None, _target: ModuleType | None = None) -> ModuleSpec | None:
            tell(len(sys.modules))
            if name not in packs:
                return None
            places = None if path is None else list(path)
            spec = PathFinder.find_spec(name, places)
            if spec is None or spec.origin is None:
                fetch(packs[name])
                invalidate_caches()
                spec = PathFinder.find_spec(name, places)
            return spec

    sys.meta_path.insert(0, Latecomers)


def _compiled(modules: Mapping[str, ModuleType], *, sourced: bool = False) -> Files:
    """Modules as they lie in the page's file system: bytecode, or a library of machine code.

    Other people's come without docstrings and line numbers, which are half of it; ours keep them for the commands' help
    and for what a failure says. Where our sources are, too (`sourced`), Python looks for bytecode in another place.
    """
    files: Files = {}
    for name, module in modules.items():
        origin = getattr(module.__spec__, "origin", None) or ""
        if origin.endswith(".so"):
            files[origin] = Path(origin).read_bytes()
        elif origin.endswith(".py") and name != "__main__":
            own = origin.startswith(PROGRAM)
            code = compile(Path(origin).read_bytes(), origin, "exec", dont_inherit=True, optimize=0 if own else 2)
            path = cache_from_source(origin) if sourced and own else f"{origin}c"
            files[path] = NOT_CHECKED + marshal.dumps(code if own else _without_lines(code))
    return files


def _without_lines(code: CodeType) -> CodeType:
    """The same to run; a traceback has no line for it."""
    inner = tuple(_without_lines(one) if isinstance(one, CodeType) else one for one in code.co_consts)
    return code.replace(co_consts=inner, co_linetable=b"")


def _files(root: str, names: str = "*") -> Files:
    """Those of these names, at any depth."""
    found = (
        path for path in Path(root).rglob(names) if path.is_file() and not {"__pycache__", "tests"} & {*path.parts}
    )
    return {str(path): path.read_bytes() for path in found}


def _module(path: str) -> str:
    """The name of the module in a file."""
    for root in (f"{LIBRARY}/site-packages/", f"{LIBRARY}/", f"{PROGRAM}/"):
        if path.startswith(root):
            name = path.removeprefix(root).replace("__pycache__/", "").split(".")[0]
            return name.removesuffix("/__init__").replace("/", ".")
    raise ValueError(path)


def _write(path: Path, files: Files) -> None:
    index = json.dumps({name: len(content) for name, content in files.items()}).encode()
    with path.open("wb") as file:
        file.writelines((len(index).to_bytes(4, "little"), index, *files.values()))
