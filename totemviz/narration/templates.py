"""Texts with values in them: of events (``sentences.toml``), and of what is claimed of a moment (``claims.toml``).

Interventions are told in the same notation. ``{path}`` stands for what the thing that is told has under this name, and
behind a colon stands how that is told: a word of ``_TOLD``; ``{size:#byte}``: so many bytes; ``{nodes:has|have}``: by
their number. What stands in ``[title? …]`` is said only where there is a title. Where ``by`` names something that the
thing holds, there is a text for each of its values, and one for what is ``else``. Of a list the first text is told that
says anything. Each of these may ask on in the same way.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Callable
from functools import cache
from operator import attrgetter
from pathlib import Path
from string import Formatter
from typing import Any, TypeAlias

from totemviz.narration import formatting
from totemviz.state.cluster import ClusterView
from totemviz.totem.states import Gather
from totemviz.trace.events import UNKNOWN
from totemviz.units import MS, SECOND

Row: TypeAlias = str | list[Any] | dict[str, Any]
"""A text, several of which one is told, or ``by`` and what it ``says`` for each value."""

MANY_GUESTS = 3
"""From so many on they are counted, and not named."""

_OPTIONAL = re.compile(r"\[(\w+)\?([^\[\]]*)\]|([^\[]+|\[)")


def gather_reason(text: str, view: ClusterView) -> str:
    """Why a node looks for members, with the timeout that is over."""
    timeouts_ms = view.run.timeouts_ms if view.run else {}
    token_ms, consensus_ms = timeouts_ms.get("token", 0), timeouts_ms.get("consensus", 0)
    if text == Gather.TOKEN_LOST_OPERATIONAL.text and token_ms:
        return f"no token came for {formatting.span(token_ms * MS)}, the token timeout"
    if text == Gather.CONSENSUS_TIMEOUT.text and consensus_ms:
        return f"not everybody answered within {formatting.span(consensus_ms * MS)}"
    return formatting.GATHER_WORDS.get(text, text)


def host(name: str, view: ClusterView) -> str:
    """What the screen calls the node with this host name, which HA uses."""
    return next((formatting.who(view, nodeid) for nodeid, node in view.nodes.items() if node.info.name == name), name)


def named_guests(guests: tuple[str, ...]) -> str:
    """By their names, or how many they are."""
    return " and ".join(map(formatting.guest_name, guests)) if len(guests) < MANY_GUESTS else f"{len(guests)} guests"


_TOLD: dict[str, Callable[[Any, ClusterView], str]] = {
    "": lambda value, view: str(value),
    "ago": lambda time_ns, view: formatting.ago(time_ns),
    "and": lambda parts, view: " and ".join(parts),
    "aru": lambda aru, view: formatting.aru_text(aru),
    "clock": lambda ahead_ns, view: formatting.clock_words(ahead_ns),
    "datagram": lambda kind, view: formatting.DATAGRAM_WORDS.get(kind, f"a datagram of kind {kind}"),
    "end": lambda nodeid, view: formatting.who(view, nodeid) if nodeid else "the quorum device",
    "ends": lambda nodeids, view: " and ".join(_TOLD["end"](nodeid, view) for nodeid in nodeids),
    "errno": lambda result, view: formatting.errno_text(result),
    "gather": gather_reason,
    "guest": lambda guest, view: formatting.guest_name(guest),
    "guests": lambda guests, view: named_guests(guests),
    "home": lambda guest, view: f" on {formatting.who(view, view.guests[guest].home)}" if guest in view.guests else "",
    "hole": lambda missing, view: f"{missing[0][0]}: visit {missing[0][1]} of {formatting.miss_count(view)}",
    "host": host,
    "lasted": lambda time_ns, view: f" for {formatting.span(time_ns)}" if time_ns != UNKNOWN else "",
    "late": lambda late_ns, view: f" ({formatting.span(late_ns)} late)" if late_ns >= MS else "",
    "list": lambda parts, view: ", ".join(parts),
    "may": lambda allowance, view: f" It may send {formatting.plural(allowance, 'message')}." if allowance >= 0 else "",
    "names": lambda nodeids, view: formatting.names(view, nodeids),
    "numbers": lambda seqs, view: formatting.numbers(seqs),
    "or": lambda nodeids, view: " or ".join(_TOLD["end"](nodeid, view) for nodeid in nodeids),
    "seconds": lambda time_ns, view: f"{time_ns // SECOND} s",
    "share": lambda percent, view: f"{percent:g} %",
    "span": lambda time_ns, view: formatting.span(time_ns),
    "trouble": lambda fault, view: formatting.DISK_TROUBLE_WORDS.get(fault, fault),
    "where": lambda nodeids, view: "there" if len(nodeids) < len(view.nodes) else "everywhere",
    "who": lambda nodeid, view: formatting.who(view, nodeid),
    "window": lambda queued, view: (
        f"{formatting.window_size(view)} messages were sent in this round, the most there may be"
    ),
    "write": lambda number, view: formatting.write_name(number),
}


def rows(name: str) -> dict[str, dict[str, Any]]:
    """The text file ``NAME.toml``."""
    return tomllib.loads(Path(__file__).with_name(f"{name}.toml").read_text(encoding="utf-8"))


def told(row: Row, thing: object, view: ClusterView, node: str = "") -> str:
    """The text for this thing, with its values; ``{node}`` is the ``node`` that is given, if one is."""
    while isinstance(row, dict):
        says = row["says"]
        value = str(attrgetter(row["by"])(thing)) if "by" in row else None
        row = says if value is None else says[value if value in says else "else"]
    if isinstance(row, list):
        return next(filter(None, (told(one, thing, view, node) for one in row)), "")
    text = ""
    for condition, before, name, how in _parts(row):
        if not condition or getattr(thing, condition) not in (UNKNOWN, 0, None, "", ()):
            text += before
            if name:
                text += node if name == "node" and node else _value(attrgetter(name)(thing), how or "", view)
    return text


@cache
def _parts(text: str) -> list[tuple[str, str, str | None, str | None]]:
    """Each: what it depends on, words, the value that follows them, and how that is told."""
    return [
        (part[1] or "", before, name, how)
        for part in _OPTIONAL.finditer(text)
        for before, name, how, _ in Formatter().parse(part[2] if part[1] else part[3])
    ]


def _value(value: Any, how: str, view: ClusterView) -> str:
    if how[:1] != "#" and "|" not in how:
        return _TOLD[how](value, view)
    count = value if isinstance(value, int) else len(value)
    return formatting.plural(count, how[1:]) if how[0] == "#" else how.split("|")[count != 1]
