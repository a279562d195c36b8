"""Small words that all views share: lengths of time, nodes, sequence numbers, errors, kinds of datagrams and troubles.

Whole sentences about events are ``trace.sentences``. Names and limits are read from the view, so a simulation and a
recording are told alike.
"""

from __future__ import annotations

import tomllib
from collections.abc import Collection, Iterable
from datetime import UTC, datetime
from itertools import groupby
from pathlib import Path

from totemviz.corosync.effects import QuorumChanged
from totemviz.pmxcfs.linux_errno import errno_name, reason
from totemviz.state.cluster import ClusterView
from totemviz.state.multicasts import NO_ARU
from totemviz.state.node import NodeView
from totemviz.totem.config import KEYS
from totemviz.trace.events import UNKNOWN
from totemviz.units import MS, SECOND, US

MISS_COUNT = KEYS["miss_count_const"].default or 5
WINDOW_SIZE = KEYS["window_size"].default or 50
EVERYBODY = 0
NAMED_UP_TO = 5
"""Of more nodes neighbours are named together."""


def span(time_ns: int) -> str:
    """A length of time as people say it: ``160 µs``, ``685 ms``, ``2.1 s``, ``3.65 s``."""
    if round(time_ns / US) < 1000:
        return f"{time_ns / US:.0f} µs"
    if time_ns < 10 * MS:
        return f"{time_ns / MS:.1f} ms"
    if round(time_ns / MS) < 1000:
        return f"{time_ns / MS:.0f} ms"
    if time_ns < 10 * SECOND:
        return f"{time_ns / SECOND:.2f}".rstrip("0").rstrip(".") + " s"
    return f"{time_ns / SECOND:.1f} s"


def ago(time_ns: int) -> str:
    """How long ago something was: ``62 ms ago``, ``just now``."""
    return f"{span(time_ns)} ago" if time_ns > 0 else "just now"


def wall_time(view: ClusterView, time_ns: int) -> str:
    """What a right clock shows at a moment of a run that has a date: 03:04:05.678."""
    return time_of_day(time_ns + (view.run.epoch_ns if view.run is not None else 0))


def time_of_day(at_ns: int) -> str:
    """Of nanoseconds since 1970: 03:04:05.678."""
    return f"{datetime.fromtimestamp(at_ns // SECOND, UTC):%H:%M:%S}.{at_ns // MS % 1000:03}"


def clock_words(ahead_ns: int) -> str:
    """What a wall clock is like: ``is 5 min ahead``, ``is right``."""
    return f"is {long_span(abs(ahead_ns))} {'ahead' if ahead_ns > 0 else 'behind'}" if ahead_ns else "is right"


def long_span(time_ns: int) -> str:
    """The same of what people do, which may take hours: ``70 s``, ``5 min``, ``1 h``."""
    for unit, name in ((3600 * SECOND, "h"), (60 * SECOND, "min"), (SECOND, "s")):
        if time_ns and time_ns % unit == 0:
            return f"{time_ns // unit} {name}"
    return span(time_ns)


def who(view: ClusterView, nodeid: int) -> str:
    """The letter a node goes by (else its name); ``everybody`` for target 0."""
    if nodeid == EVERYBODY:
        return "everybody"
    node = view.nodes.get(nodeid)
    if node is None:
        return f"node {nodeid}"
    return node.info.letter or node.info.name


def guest_name(guest: str) -> str:
    """What people call a guest that HA calls ``vm:130``: VM 130, or a container by CT."""
    return guest.upper().replace(":", " ")


def letters(view: ClusterView, nodeids: Collection[int]) -> list[str]:
    """What nodes go by; of many, neighbours in one: ``A``, ``C–F``."""
    if len(nodeids) <= NAMED_UP_TO:
        return [who(view, nodeid) for nodeid in nodeids]
    found: list[str] = []
    for is_named, run in groupby(sorted(view.nodes), key=nodeids.__contains__):
        some = [who(view, nodeid) for nodeid in run] if is_named else []
        found += some if len(some) < 3 else [f"{some[0]}–{some[-1]}"]
    return found


def listed(words: Iterable[str], *, none: str = "nobody") -> str:
    """``pve1, pve2 and pve3``; ``none`` if there are none."""
    *most, last = [*words] or [none]
    return f"{', '.join(most)} and {last}" if most else last


def names(view: ClusterView, nodeids: Collection[int]) -> str:
    """``A, B and C``, or ``A and C–F``; ``nobody`` for an empty list."""
    return listed(letters(view, nodeids))


def numbers(seqs: Iterable[int]) -> str:
    """Sequence numbers with runs joined: ``39``, ``39 and 41``, ``39–44``."""
    runs: list[list[int]] = []
    for seq in seqs:
        if runs and seq == runs[-1][1] + 1:
            runs[-1][1] = seq
        else:
            runs.append([seq, seq])
    return listed((str(a) if a == b else f"{a}–{b}" for a, b in runs), none="none")


def aru_text(aru: int) -> str:
    """The aru; ``none`` for the value the first token of a ring carries (``orf_token_send_initial``: 0xffffffff)."""
    return "none" if aru == NO_ARU else str(aru)


def votes(said: NodeView | QuorumChanged) -> str:
    """``2 votes, 2 needed``: by which a node has quorum, or not; empty where that is not known.

    Not how many are expected: who has just started does not count on the quorum device yet (``votequorum.c``).
    """
    if said.votes == UNKNOWN:
        return ""
    as_counted = said.quorate == (said.votes >= said.quorum)  # else it waits for all, or won a tie
    needed = str(said.quorum) if as_counted else "half" if said.quorate else "all"
    return f"{plural(said.votes, 'vote')}, {needed} needed"


def write_name(number: int) -> str:
    """What a write is called: ``w3``, or ``HA 3`` if the HA manager made it of its own accord."""
    return f"w{number}" if number > 0 else f"HA {-number}"


def errno_text(result: int) -> str:
    """``Permission denied (EACCES)`` for -13; ``ok`` for success."""
    if result >= 0:
        return "ok"
    return f"{reason(result)} ({errno_name(result)})"


def miss_count(view: ClusterView) -> int:
    """At how many token visits a hole must be seen before it is asked for (corosync's miss_count_const)."""
    return view.run.limits.get("miss_count_const", MISS_COUNT) if view.run else MISS_COUNT


def window_size(view: ClusterView) -> int:
    """How many messages all nodes together may send while the token goes round once (corosync's window_size)."""
    return view.run.limits.get("window_size", WINDOW_SIZE) if view.run else WINDOW_SIZE


def grouped(number: int) -> str:
    """``1 204``: digits in threes."""
    return f"{number:,}".replace(",", " ")


def plural(count: int, noun: str) -> str:
    """``1 message``, ``2 messages``."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def node_state(node: NodeView) -> str:
    """One word for the state of a node; ``?`` where a recording does not show it."""
    return node.state.lower() if node.state else "?"


_WORDS: dict[str, dict[str, str]] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
GATHER_WORDS, DATAGRAM_WORDS = _WORDS["gathering"], _WORDS["datagrams"]
DISK_TROUBLE_WORDS, OPERATION_WORDS = _WORDS["disk_trouble"], _WORDS["operations"]

AGAIN = "retransmit timeout"
"""Why a token is released that nobody has answered."""


def folded_words(steps: int) -> str:
    """Ordinary steps of a story that are not told one by one."""
    return "one ordinary step" if steps == 1 else f"{grouped(steps)} ordinary steps"


def as_sentence(text: str, names: Collection[str] = ()) -> str:
    """With a capital at its beginning, unless one of these names stands there, and a full stop at its end."""
    is_name = text.split(" ", 1)[0] in names
    return f"{text if is_name else text[:1].upper() + text[1:]}."
