"""Finds the function in totemviz that caused an event, and its upstream equivalent.

No source locations are recorded during a run. Instead, this module searches the source code for a call to the event's
constructor or for the text of a log message.
"""

from __future__ import annotations

import ast
import inspect
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, NamedTuple

import totemviz
from totemviz.events import events as ev
from totemviz.events.events import Event
from totemviz.events.status import State, Status
from totemviz.events.timeline import Timeline
from totemviz.protocols.ha.daemon_base import HaDaemon
from totemviz.protocols.ha.watchdog_mux import WatchdogMux
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import membership, ordering, recovery, token
from totemviz.protocols.totem.states import GatherReason
from totemviz.sim.interventions import INTERVENTION_TYPES

PACKAGE_ROOT = Path(totemviz.__file__).parent
SOURCE_PACKAGES = ("protocols/totem", "protocols/corosync", "protocols/pmxcfs", "protocols/ha", "sim")
UPSTREAM_FILES = {
    "totem": "totemsrp.c",
    "cpg": "cpg.c",
    "votequorum": "votequorum.c",
    "dfsm": "dfsm.c",
    "dcdb": "dcdb.c",
    "corosync_conf": "dcdb.c",
}
"""The upstream file for docstrings that cite only a function name, by totemviz package or module."""

CITATION_PATTERN = r"`((?:[\w/]+/)?[\w-]+\.(?:c|pm|h): [\w, ]+)`|(?:\(|Source: |See )`(\w+_\w+)`"
"""Matches a reference to the upstream source in a docstring, with or without the file name."""

MIN_LITERAL_LENGTH = 6
"""String literals with fewer fixed characters than this are too short to identify a log message."""

PACKET_CONSTRUCTORS = {
    "orf_token": "send_token",
    "mcast": "Mcast",
    "memb_join": "Join",
    "memb_commit_token": "send_token",
    "memb_merge_detect": "MergeDetect",
    "token_hold_cancel": "HoldCancel",
}

DECIDING_FUNCTIONS: dict[State, Callable[..., Any]] = {
    State.TOKEN_LATE: token.handle_token_warning_timeout,
    State.TOKEN_RESENT: token.retransmit_token,
    State.REMOVED: recovery.enter_operational,
    State.SEPARATED: recovery.enter_operational,
    State.LOCK_LOST: HaDaemon.acquire_lock,
    State.WATCHDOG_OVERDUE: WatchdogMux.run,
    State.WATCHDOG_EXPIRED: WatchdogMux.run,
}
"""The functions responsible for states that are reported after a timer or an unrelated event."""


class SourceFunction(NamedTuple):
    """A function or top-level assignment in the totemviz source code.

    Attributes:
        path: The file, relative to the `totemviz` package.
        name: The qualified name.
        first: The number of the first line, counting from 1.
        last: The number of the last line.
        marked: The numbers of the lines to highlight.
    """

    path: str
    name: str
    first: int
    last: int
    marked: tuple[int, ...] = ()

    def read_lines(self) -> list[str]:
        """Return the source lines of the function, without line endings."""
        return _read_source_lines(self.path)[self.first - 1 : self.last]

    @property
    def upstream_reference(self) -> str:
        """The upstream function that the docstring cites, as `file.c: function`, or "" if there is none."""
        match = re.search(CITATION_PATTERN, "\n".join(self.read_lines()[:24]))
        file = next((UPSTREAM_FILES[part] for part in re.split(r"[/.]", self.path) if part in UPSTREAM_FILES), "")
        return (match[1] or (f"{file}: {match[2]}" if file else "")) if match else ""


@cache
def _read_source_lines(path: str) -> list[str]:
    return (PACKAGE_ROOT / path).read_text(encoding="utf-8").split("\n")


def _parse_source(path: str) -> ast.Module:
    return ast.parse("\n".join(_read_source_lines(path)))


@lru_cache(maxsize=1)
def _list_source_files() -> tuple[str, ...]:
    return tuple(
        file.relative_to(PACKAGE_ROOT).as_posix()
        for package in SOURCE_PACKAGES
        for file in sorted((PACKAGE_ROOT / package).rglob("*.py"))
    )


@lru_cache(maxsize=128)
def _list_functions(path: str) -> tuple[SourceFunction, ...]:
    """Return the functions and top-level assignments in a file, with outer functions before inner ones."""
    functions: list[SourceFunction] = []

    def walk(node: ast.AST, names: tuple[str, ...]) -> None:
        for child in ast.iter_child_nodes(node):
            inner = names
            if isinstance(child, ast.FunctionDef | ast.ClassDef):
                inner = (*names, child.name)
            is_outside = isinstance(node, ast.Module | ast.ClassDef)
            if isinstance(child, ast.FunctionDef) or (isinstance(child, ast.Assign) and is_outside):
                name = ".".join(inner) if isinstance(child, ast.FunctionDef) else ast.unparse(child.targets[0])
                functions.append(SourceFunction(path, name, child.lineno, child.end_lineno or child.lineno))
            walk(child, inner)

    walk(_parse_source(path), ())
    return tuple(functions)


def _find_enclosing_functions(locations: list[tuple[str, int]]) -> tuple[SourceFunction, ...]:
    """Return the innermost function around each (path, line number), with those lines marked."""
    marked_lines: dict[SourceFunction, list[int]] = defaultdict(list)
    for path, line in locations:
        enclosing = [function for function in _list_functions(path) if function.first <= line <= function.last]
        if enclosing:
            marked_lines[enclosing[-1]].append(line)
    return tuple(function._replace(marked=tuple(lines)) for function, lines in marked_lines.items())


@lru_cache(maxsize=256)
def find_callers(name: str, package: str = "") -> tuple[SourceFunction, ...]:
    """Search the source code of the simulated daemons, and return the functions that call a class or a function.

    Args:
        name: The name that is called. `send_token` also finds `resend_token`.
        package: A path prefix such as `protocols/` that restricts the search, or "" for all of `SOURCE_PACKAGES`.

    Returns:
        The functions, each with the lines of its calls in `marked`.
    """
    call_pattern = re.compile(rf"^(?!\s*(?:class|def|case)\b).*\b(?:re)?{name}\(")
    paths = (path for path in _list_source_files() if path.startswith(package) and path != "protocols/totem/wire.py")
    return _find_enclosing_functions(
        [
            (path, number)
            for path in paths
            for number, line in enumerate(_read_source_lines(path), 1)
            if name in line and call_pattern.match(line)
        ]
    )


def _iter_string_literals(node: ast.AST) -> Iterator[tuple[int, tuple[str, ...]]]:
    """Yield the line number and the fixed parts of every string literal below `node`, except docstrings."""
    match node:
        case ast.Expr(value=ast.Constant()):
            return
        case ast.Constant(value=str(text)):
            yield node.lineno, tuple(re.split(r"\{[^{}]*\}", text.replace("\n", "")))
        case ast.JoinedStr(values=values):
            parts = (str(value.value) if isinstance(value, ast.Constant) else "" for value in values)
            yield node.lineno, tuple(part.replace("\n", "") for part in parts)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _iter_string_literals(child)


@lru_cache(maxsize=1)
def _list_log_literals() -> tuple[tuple[tuple[str, int], tuple[str, ...]], ...]:
    """Return ((path, line number), fixed parts) for each string literal that could be a log message."""
    texts = (
        ((path, line), parts)
        for path in _list_source_files()
        for line, parts in _iter_string_literals(_parse_source(path))
    )
    return tuple((location, parts) for location, parts in texts if sum(map(len, parts)) >= MIN_LITERAL_LENGTH)


@lru_cache(maxsize=256)
def find_log_source(text: str) -> tuple[SourceFunction, ...]:
    """Find the function of the simulated daemons that logs the message `text`, by searching their string literals.

    Literals that match the start of the message are preferred, and then longer ones.

    Returns:
        A tuple with the best match, or an empty tuple if no literal matches.
    """

    def score(candidate: tuple[object, tuple[str, ...]]) -> tuple[bool, int]:
        return candidate[1][0] != "" and text.startswith(candidate[1][0]), sum(map(len, candidate[1]))

    candidate = max(
        (literal for literal in _list_log_literals() if all(part in text for part in literal[1])),
        key=score,
        default=None,
    )
    return _find_enclosing_functions([candidate[0]]) if candidate is not None else ()


def locate(function: Callable[..., Any]) -> tuple[SourceFunction, ...]:
    """Return the source location of a totemviz function as a one-item tuple."""
    path = Path(inspect.getfile(function)).relative_to(PACKAGE_ROOT).as_posix()
    return tuple(found for found in _list_functions(path) if found.name == function.__qualname__)


def find_sources(timeline: Timeline, event: Event) -> tuple[SourceFunction, ...]:
    """Return the functions that could have caused an event. There is usually one, but there can be none.

    For an event that only reports a decision, such as a status, return the function that made the decision.
    """
    cause = timeline[event.cause] if 0 <= event.cause < event.id else None
    match event.body:
        case Status(state=state) if state in DECIDING_FUNCTIONS:
            return locate(DECIDING_FUNCTIONS[state])
        case Status():
            return find_sources(timeline, cause) if cause else ()
        case totem.StateEntered(reason=GatherReason.TOKEN_LOST_OPERATIONAL.value):
            return locate(membership.handle_token_loss_in_operational)
        case totem.PacketDelivered():
            return locate(ordering.deliver_messages)
        case ev.DatagramReceived(kind="mcast"):
            return locate(ordering.store_message)
        case ev.Intervened(action=action) if action in INTERVENTION_TYPES:
            return locate(INTERVENTION_TYPES[action].apply)
    return find_event_sources(event, cause)


def find_event_sources(event: Event, cause: Event | None = None) -> tuple[SourceFunction, ...]:
    """Return the functions in totemviz's source code that could have emitted an event, whose direct cause is `cause`.

    There is usually one. The result is empty if the search finds none.
    """
    candidates = _find_candidates(event)
    name = _identify_function(event.body, cause.body if cause else None)
    return tuple(function for function in candidates if name and function.name.endswith(name)) or candidates


def _identify_function(body: ev.Body, cause: ev.Body | None) -> str:
    """Return the end of the name of the function that emitted an event that several functions emit, or ""."""
    match body, cause:
        case totem.StateEntered(state=state), _:
            return f"enter_{state.lower()}"
        case ev.DatagramSent(), totem.TokenReleased(reason=reason):
            return "handle_hold_timeout" if reason == totem.HOLD_TIME_OVER else "retransmit_token"
        case ev.DatagramSent(kind="orf_token"), totem.TokenPassed():
            return "pass_token"
        case ev.DatagramSent(kind="orf_token"), ev.DatagramReceived(kind="memb_commit_token"):
            return "send_initial_token"
        case ev.DatagramSent(kind="memb_commit_token"), _:
            return "send_commit_token"
        case ev.DatagramSent(kind="memb_join"), totem.StateEntered() | ev.TimerExpired() | ev.DatagramReceived():
            return "send_join"
        case ev.ProcessBlocked(disk=disk), _ if disk:
            return "block"
        case pmxcfs.ChangeCommitted(rows=rows), _:
            return "commit" if rows else "store"
        case ev.ProcessStarted(process=process), _:
            daemon = "HaDaemons" if process.startswith(("pve-ha", "watchdog")) else "QdeviceDaemon"
            return "record_start" if process in ("corosync", "pmxcfs") else f"{daemon}.start"
    return ""


def _find_candidates(event: Event) -> tuple[SourceFunction, ...]:
    body = event.body
    match body:
        case totem.Log():
            return find_log_source(body.text)
        case totem.StateEntered():
            return find_callers("emit_state_entered")
        case ev.DatagramSent():
            senders = find_callers(PACKET_CONSTRUCTORS.get(body.kind, "SendPacket"), "protocols/totem/")
            is_commit = body.kind == "memb_commit_token"
            return tuple(sender for sender in senders if is_commit or sender.name != "send_commit_token")
    return find_callers(type(body).__name__)


def find_upstream_reference(event: Event, function: SourceFunction) -> str:
    """Return the upstream code that corresponds to an event, as `file.c: function`, or "" if there is none.

    For a known log message, this is the function that logs it. Otherwise, it is the one that the docstring of
    `function` cites.
    """
    if isinstance(event.body, totem.Log):
        from totemviz.events.logcatalog.matcher import find_message  # noqa: PLC0415 - the catalog is slow to load

        meaning = find_message(event.body)
        return meaning.source if meaning is not None else function.upstream_reference
    return function.upstream_reference
