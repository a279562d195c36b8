"""The Source page of the Details view, which shows the function that emitted an event and its upstream equivalent.

Nothing is recorded for this page during a run. The function is found by searching the source code for the place that
constructs the event's class or, for a log message, for its text.
"""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from collections.abc import Iterator
from functools import cache, lru_cache
from pathlib import Path
from typing import NamedTuple

import totemviz
from totemviz.events import events as ev
from totemviz.events.events import Event, get_event_kind
from totemviz.protocols.totem import effects as totem
from totemviz.tui.pages.details.scrolling_page import TextPage
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Line, measure_line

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
    "orf_token": "(?:re)?send_token",
    "mcast": "Mcast",
    "memb_join": "Join",
    "memb_commit_token": "(?:re)?send_token",
    "memb_merge_detect": "MergeDetect",
    "token_hold_cancel": "HoldCancel",
}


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
        name: A regular expression for the name that is called.
        package: A path prefix such as `protocols/` that restricts the search, or "" for all of `SOURCE_PACKAGES`.

    Returns:
        The functions, each with the lines of its calls in `marked`.
    """
    call_pattern = re.compile(rf"^(?!\s*(?:class|def|case)\b).*\b{name}\(")
    paths = (path for path in _list_source_files() if path.startswith(package) and path != "protocols/totem/wire.py")
    return _find_enclosing_functions(
        [
            (path, number)
            for path in paths
            for number, line in enumerate(_read_source_lines(path), 1)
            if call_pattern.match(line)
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
            return "_update_and_pass"
        case ev.DatagramSent(kind="orf_token"), ev.DatagramReceived(kind="memb_commit_token"):
            return "send_initial_token"
        case ev.DatagramSent(kind="memb_commit_token"), _:
            return "send_commit_token"
        case ev.DatagramSent(kind="memb_join"), totem.StateEntered() | ev.TimerExpired() | ev.DatagramReceived():
            return "send_join"
        case ev.ProcessStarted(process=process), _:
            daemon = "HaDaemons" if process.startswith(("pve-ha", "watchdog")) else "QdeviceDaemon"
            return f"start_{process}" if process in ("corosync", "pmxcfs") else f"{daemon}.start"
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


MAX_FUNCTIONS = 4
MARKER = "▸", Tone.TOKEN
"""The span in front of a line that produced the event."""

SYNTAX_TONES = {
    "Comment": Tone.DIM,
    "Literal.String": Tone.SUCCESS,
    "Keyword": Tone.DATA,
    "Operator.Word": Tone.DATA,
    "Name.Function": Tone.HEAD,
    "Name.Class": Tone.HEAD,
}
"""The tone of each Pygments token type."""


@lru_cache(maxsize=64)
def highlight_syntax(function: SourceFunction) -> tuple[Line, ...]:
    """Return the source lines of a function as syntax-highlighted spans."""
    from pygments.lexers.python import PythonLexer  # noqa: PLC0415 - slow to import
    from pygments.token import string_to_tokentype  # noqa: PLC0415

    tones = {string_to_tokentype(name): tone for name, tone in SYNTAX_TONES.items()}
    source = "\n".join(function.read_lines())
    lines: list[Line] = [[]]
    for token, text in PythonLexer(stripnl=False, ensurenl=False).get_tokens(source):
        tone = next((tone for kind, tone in tones.items() if token in kind), Tone.TEXT)
        for index, part in enumerate(text.split("\n")):
            if index:
                lines.append([])
            if part:
                lines[-1].append((part, tone))
    return tuple(lines)


class SourceCodePage(TextPage):
    """The Source page, which shows the code of the totemviz functions that could have emitted the current event.

    Assign to `render_context` to draw the page.
    """

    help_text = "The function in totemviz that produced the current event, and its counterpart in corosync or pmxcfs."

    def list_lines(self, context: RenderContext, width: int) -> list[Line]:
        event = context.state.last_event
        if event is None:
            return [[(" Nothing has happened yet.", Tone.DIM)]]
        functions = find_event_sources(event, context.timeline[event.cause] if event.cause >= 0 else None)[
            :MAX_FUNCTIONS
        ]
        if not functions:
            return [[(f" There is no source code to show for the event {get_event_kind(event.body)}.", Tone.DIM)]]
        note = "This event was recorded on a real node. The code below is the equivalent in totemviz."
        lines: list[Line] = [[(" One of these functions produced the event.", Tone.DIM)]] if functions[1:] else []
        for function in functions:
            lines += _draw_function(
                function, find_upstream_reference(event, function), note if context.is_recording else "", width
            )
        return lines

    def find_marked_rows(self, lines: list[Line]) -> list[int]:
        return [row for row, line in enumerate(lines) if line[:1] == [MARKER]]


def _draw_function(function: SourceFunction, upstream_reference: str, note: str, width: int) -> list[Line]:
    """Draw a heading and the numbered source lines of a function."""
    head: Line = [("─ ", Tone.FAINT), (f"{function.path}: {function.name}", Tone.HEAD)]
    if upstream_reference:
        head += [("  upstream: ", Tone.DIM), (upstream_reference, Tone.TOKEN)]
    else:
        head.append(("  simulator only", Tone.DIM))
    if note:
        head.append((f"  {note}", Tone.DIM))
    head.append((" ", Tone.DIM))
    head.append(("─" * max(0, width - measure_line(head)), Tone.FAINT))
    lines: list[Line] = [head]
    for number, source in enumerate(highlight_syntax(function), start=function.first):
        is_marked = number in function.marked
        gutter = [MARKER if is_marked else (" ", Tone.TEXT), (f"{number:>4} ", Tone.TOKEN if is_marked else Tone.FAINT)]
        lines.append([*gutter, *source])
    return lines
