"""The pages of ``kinds/``: what is said of a finding, with its values filled in.

A page is a table named after the kind, or after the kind and one of its cases, which then says only what differs.
Beside what ``finding.Kind`` declares it has:

``says``      a whole sentence, without its time and its full stop
``briefly``   the same for the first sentence of an answer, if ``says`` is too long for that; a case may have it alone
``do``        what to do about it; a recipe (``totemviz/recipes``) is named in braces: ``{second-link}``
``follows``   what the next lines of a log would say if it mattered
``settles``   which file would tell more
``source``    who says so

``{nodes}`` are those that it happened to, other names in braces the values that the rule gives. ``{was}``, ``{is}``,
``{has}``, ``{does}``, ``{it}``, ``{them}``, ``{its}`` and ``{s}`` follow their number. What stands in [brackets] is
said only if all its values are known, and ``[name: text]`` only if there is a value of that name. A value in capitals
takes the place of that word everywhere, also in recipes.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterable
from functools import cache

from totemviz.diagnosis.incident.finding import TABLES, Finding, Page, Value
from totemviz.diagnosis.runbooks import filled
from totemviz.narration.formatting import listed, plural
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.history import Before, History
from totemviz.units import SECOND

DAY_NS = 86_400 * SECOND
_PLURAL = {
    "was": "were",
    "is": "are",
    "has": "have",
    "does": "do",
    "it": "they",
    "them": "them",
    "its": "their",
    "s": "s",
}
_SINGULAR = dict(zip(_PLURAL, _PLURAL, strict=True)) | {"them": "it", "s": ""}
_OPTIONAL = re.compile(r"\[(?:(\w+): ?)?([^\[\]]*)\]")
_VALUE = re.compile(r"\{(\w+)(?::([\w ]+))?\}")
_MOST = 5
"""So many names are told; of more the first ones, and how many there are."""


@cache
def pages() -> dict[tuple[str, str], Page]:
    """All of them by kind and case; the kind's own has the case ""."""
    found = {}
    for kind, table in TABLES.items():
        common = {key: text for key, text in table.items() if key in Page._fields}
        found[kind, ""] = _page(common)
        for case, own in table.items():
            if isinstance(own, dict):
                says = {"says": own["briefly"]} if "briefly" in own else {}
                found[kind, case] = _page(common | says | own)
    return found


def _page(table: dict[str, str]) -> Page:
    return Page(**{key: " ".join(text.split()) for key, text in table.items()})


def page(finding: Finding) -> Page:
    """The page of its case, else that of its kind."""
    every = pages()
    return every.get((finding.kind, finding.case)) or every[finding.kind, ""]


def fill(text: str, finding: Finding, past: History, *, dates: bool = False) -> str:
    """A page's text about this finding. ``dates``: with the day, as the findings are of several."""
    values = {**finding.values, "nodes": finding.nodes, "journal": _journal(finding)}
    subject = finding.values.get("guests") or finding.nodes
    is_many = not isinstance(subject, str | int | float | LogEntry | Before) and len(subject) > 1
    words = _PLURAL if is_many else _SINGULAR

    def is_known(part: str) -> bool:
        names = {name for name, _ in _VALUE.findall(part)} - _PLURAL.keys()
        return all(values.get(name) not in (None, (), "") for name in names)

    def kept(part: re.Match[str]) -> str:
        if part[1]:
            return f" {part[2]}" if values.get(part[1]) else ""
        return part[2] if is_known(part[2]) else ""

    def told(name: re.Match[str]) -> str:
        if name[1] in words:
            return words[name[1]]
        return _told(past, name[1], values.get(name[1], "?"), name[2] or "", dates=dates)

    text = _VALUE.sub(told, _OPTIONAL.sub(kept, filled(text)))
    for word, own in finding.values.items():
        text = re.sub(rf"\b{word}\b", str(own), text) if word.isupper() else text
    return re.sub(r" +([,.;:)])(?= |$)", r"\1", " ".join(text.split()))


def _told(past: History, name: str, value: Value, noun: str, *, dates: bool) -> str:
    if isinstance(value, LogEntry | Before):
        entry, ms = value if isinstance(value, Before) else (value, 0.0)
        return f"{f'{day(entry)} ' if dates else ''}{clock(entry, ms)}"
    if isinstance(value, float):
        return seconds(value)
    if isinstance(value, int):
        return often(value) if name == "times" else plural(value, noun) if noun else str(value)
    return value if isinstance(value, str) else who(past, value)


def _journal(finding: Finding) -> str:
    """The command that shows a node's own lines of that time."""
    first = finding.first
    if first is None or finding.time_ns == NO_TIME or first.stamp.startswith("["):
        return "journalctl -b -1"
    times = (time.gmtime(finding.time_ns // SECOND + shift_s) for shift_s in (-300, 300))
    return "journalctl --since {} --until {}".format(*(time.strftime('"%Y-%m-%d %H:%M"', one) for one in times))


def naturally(nodes: Iterable[str]) -> list[str]:
    """Nodes in the order a person would name them: 2 before 10."""
    return sorted(nodes, key=lambda node: (not node.isdecimal(), int(node) if node.isdecimal() else 0, node))


def who(past: History, nodes: Collection[str]) -> str:
    """Nodes in a sentence: by host name where it is known, else ``node 3``; ``this node`` if none is named."""
    known = list(dict.fromkeys(past.names.get(node, node) for node in naturally(nodes)))
    names = [name for name in known if not name.isdecimal()]
    numbers = [name for name in known if name.isdecimal()]
    if len(names) > _MOST + 1:
        names = [*names[:_MOST], f"{len(names) - _MOST} more"]
    if numbers:
        names.append(f"{'node' if len(numbers) == 1 else 'nodes'} {listed(numbers)}")
    return listed(name or "this node" for name in names or [""])


def clock(entry: LogEntry, earlier_ms: float = 0.0) -> str:
    """The time of day of a line, or so many milliseconds before; with a fraction only if the log has one.

    Of a log that counts seconds from the machine's start ``[1234]``.
    """
    if entry.time_ns == NO_TIME:
        return "?"
    time_ns = entry.time_ns + entry.shown_ns - round(earlier_ms * 1e6)
    if entry.stamp.startswith("["):
        return f"[{time_ns // SECOND}]"
    whole, tenth = divmod(time_ns // (SECOND // 10), 10)
    text = f"{whole // 3600 % 24:02}:{whole // 60 % 60:02}:{whole % 60:02}"
    return f"{text}.{tenth}" if earlier_ms and entry.time_ns % SECOND else text


def day(entry: LogEntry) -> str:
    """The day as the log writes it: what stands before the time of day."""
    return " ".join(entry.stamp.split(":")[0][:-2].rstrip(" T").split()) if ":" in entry.stamp else ""


def seconds(ms: float) -> str:
    """``7.9 s``, ``67 s``, ``2 min 6 s``, ``12 min``."""
    if ms < 9_950:
        return f"{ms / 1000:.1f} s"
    minutes, rest = divmod(round(ms / 1000), 60)
    if minutes < 2:
        return f"{60 * minutes + rest} s"
    return f"{minutes} min {rest} s" if rest and minutes < 10 else f"{round(ms / 60_000)} min"


def often(count: int) -> str:
    """``once``, ``6 times``."""
    return "once" if count == 1 else f"{count} times"
