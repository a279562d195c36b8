"""Conditions: a small language over the view, for stops and for ``--until``.

    membership_installed                         the event is of this kind
    log("A processor failed")                    … is a log line that holds these words
    happened(datagram_dropped, B)                … is of this kind, on this node
    happened(mcast, A)                           … sends such a datagram: a message, orf_token, memb_join …
    node(2).state == GATHER                      a node by id, letter (C) or name ("pve3")
    token.age > 2s                               durations have units: ns, us, ms, s, min
    token.aru < token.seq                        what the token says: seq, aru, and how many are asked for (rtr)
    fsync(3) > 500ms and token.node == C
    4.7s                                         a time alone: from then on; also a clock's, 00:51:38
    some(state == GATHER)                        for at least one node; every(...) for all; short: some(GATHER)
    write(7).durable == 3                        the journey of a write

The text is parsed by Python's own parser and compiled to closures; nothing of Python but comparisons, ``and or not``
and the names below means anything here. A value that is not known makes every comparison with it false. What could
only ever be true, or never, is refused.
"""

from __future__ import annotations

import ast
import operator
import re
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import msgspec

from totemviz.errors import UserError
from totemviz.narration.formatting import DATAGRAM_WORDS
from totemviz.state.cluster import ClusterView
from totemviz.state.multicasts import NO_ARU
from totemviz.state.node import NodeView
from totemviz.state.watchdog import danger
from totemviz.state.writes import WriteView
from totemviz.trace.events import BODY_BY_KIND, Event, NodeInfo
from totemviz.units import CLOCK, UNITS_NS, clock_ns


class Instant(NamedTuple):
    """What a condition is asked about: an event just applied (None between two events), and the view at a time."""

    view: ClusterView
    event: Event | None
    now_ns: int
    node: NodeView | None = None


def _since(since_ns: int, at: Instant) -> int:
    return at.now_ns - since_ns if since_ns >= 0 else 0


def _count(write: WriteView, stage: str) -> int:
    """Nodes on which every change of the write has come so far; 0 before there is one."""
    reached = [set(getattr(change, stage)) for change in write.changes]
    return len(set.intersection(*reached)) if reached else 0


def _is_unsent(write: WriteView) -> bool:
    return not write.failed and not (write.changes and write.changes[0].seq >= 0)


def _is_underway(write: WriteView, view: ClusterView) -> bool:
    up = sum(node.pmxcfs_alive for node in view.nodes.values())
    return not write.failed and (write.finished_ns < 0 or _count(write, "applied") < up)


class Part(NamedTuple):
    """Something that can be asked for: what kind of value it is, and how to read it."""

    kind: str
    get: Callable[[Any, Instant], Any]


TRUTH, NUMBER, TIME, TEXT, NODEID = "truth", "number", "time", "text", "node"

WORDS = {
    "state": ("OPERATIONAL", "GATHER", "COMMIT", "RECOVERY", "DOWN", "STARTING"),
    "mode": ("START", "START_SYNC", "SYNCED", "UPDATE", "ERROR"),
    "how": ("none", "at", "held", "flying", "waiting", "lost"),
}
"""Kinds of value that are words: states, modes of pmxcfs, where the token is."""

NODE = {
    "state": Part("state", lambda node, at: node.state),
    "state_age": Part(TIME, lambda node, at: _since(node.state_since_ns, at)),
    "members": Part(NUMBER, lambda node, at: len(node.members)),
    "aru": Part(NUMBER, lambda node, at: node.aru),
    "seq": Part(NUMBER, lambda node, at: node.seq),
    "queue": Part(NUMBER, lambda node, at: node.queue),
    "blocked": Part(TIME, lambda node, at: _since(node.blocked_since_ns, at)),
    "fsync": Part(TIME, lambda node, at: _since(node.fsync_since_ns, at)),
    "reset_in": Part(TIME, lambda node, at: threat.left_ns if (threat := danger(node, at.now_ns)) else None),
    "quorate": Part(TRUTH, lambda node, at: node.quorate),
    "votes": Part(NUMBER, lambda node, at: node.votes),
    "expected_votes": Part(NUMBER, lambda node, at: node.expected_votes),
    "mode": Part("mode", lambda node, at: node.dcdb_mode),
    "version": Part(NUMBER, lambda node, at: node.version),
    "corosync": Part(TRUTH, lambda node, at: node.corosync_alive),
    "pmxcfs": Part(TRUTH, lambda node, at: node.pmxcfs_alive),
}
TOKEN = {
    "seq": Part(NUMBER, lambda view, at: token.seq if (token := view.token_now) else None),
    "aru": Part(NUMBER, lambda view, at: token.aru if (token := view.token_now) and token.aru != NO_ARU else None),
    "rtr": Part(NUMBER, lambda view, at: len(token.rtr) if (token := view.token_now) else None),
    "age": Part(TIME, lambda view, at: at.now_ns - view.visit.started_ns if view.visit is not None else None),
    "how": Part("how", lambda view, at: view.token.how),
    "node": Part(NODEID, lambda view, at: view.token.node),
    "lost": Part(TRUTH, lambda view, at: view.token.how == "lost"),
}
"""``rtr``: how many messages are asked for through it."""

WRITE = {
    "done": Part(TRUTH, lambda write, at: write.finished_ns >= 0),
    "failed": Part(TRUTH, lambda write, at: write.failed),
    "age": Part(
        TIME, lambda write, at: (write.finished_ns if write.finished_ns >= 0 else at.now_ns) - write.started_ns
    ),
    "delivered": Part(NUMBER, lambda write, at: _count(write, "delivered")),
    "applied": Part(NUMBER, lambda write, at: _count(write, "applied")),
    "durable": Part(NUMBER, lambda write, at: _count(write, "durable")),
}
PLAIN = {
    "time": Part(TIME, lambda view, at: at.now_ns),
    "rings": Part(
        NUMBER, lambda view, at: len({node.ring_id for node in view.nodes.values() if node.state == "OPERATIONAL"})
    ),
    "unsent": Part(NUMBER, lambda view, at: sum(map(_is_unsent, view.writes.values()))),
    "underway": Part(NUMBER, lambda view, at: sum(_is_underway(write, view) for write in view.writes.values())),
    "cuts": Part(NUMBER, lambda view, at: sum(link.cut for link in view.cut_links.values())),
}
"""``unsent``: writes that wait for the token; ``underway``: those not yet in /etc/pve on every node that is up."""

CALLS = 'node(…).state, write(…).done, fsync(…), blocked(…), quorate(…), some(…), every(…), log("…"), happened(…)'

_LITERAL = re.compile(
    rf"""("[^"]*"|'[^']*')|(?<![\w.])(?:(\d+(?:\.\d+)?)\s?(ns|us|µs|ms|min|m|s)|({CLOCK}))(?![\w:])"""
)
_TIME = re.compile(rf"\s*(?:\d+(?:\.\d+)?\s?(?:ns|us|µs|ms|min|m|s)|{CLOCK})\s*")
_PLACEHOLDERS = "abcdefghijklmnopqrstuvwxyz"

_COMPARISONS: dict[type, Callable[[Any, Any], bool]] = {
    ast.Eq: operator.eq,
    ast.NotEq: operator.ne,
    ast.Lt: operator.lt,
    ast.LtE: operator.le,
    ast.Gt: operator.gt,
    ast.GtE: operator.ge,
}


class ConditionError(UserError):
    """A condition that means nothing: one line with the place and the mend."""


Ask = Callable[[Instant], Any]


class Condition(msgspec.Struct, frozen=True):
    """A compiled condition. ``timed``: it can become true while nothing happens, only because time passes."""

    text: str
    ask: Ask
    timed: bool

    def holds(self, view: ClusterView, event: Event | None, now_ns: int) -> bool:
        return bool(self.ask(Instant(view, event, now_ns)))


def compile_condition(text: str, nodes: Sequence[NodeInfo]) -> Condition:
    """Read a condition about a cluster of these nodes; a time alone is true from then on. Raises ConditionError."""
    reader = _Reader(f"time >= {text}" if _TIME.fullmatch(text) else text, nodes)
    return Condition(text.strip(), reader.read(), reader.timed)


class Term(NamedTuple):
    """A part of a condition: what kind of value it gives, and the value itself if it never changes."""

    kind: str
    ask: Ask
    fixed: Any = None


class _Reader:
    def __init__(self, text: str, nodes: Sequence[NodeInfo]) -> None:
        self.text = text
        self.nodes = nodes
        self.timed = False
        self._shift = 0
        self._durations: dict[str, int] = {}
        self._clocks: dict[str, int] = {}
        self._in_node = False

    def read(self) -> Ask:
        source = _LITERAL.sub(self._take_duration, self.text)
        if not source.strip():
            raise ConditionError("an empty condition; write e.g. node(2).state == GATHER or membership_installed")
        self._shift = len(source) - len(source.lstrip())
        try:
            return self._truth(ast.parse(source.strip(), mode="eval").body)
        except ConditionError:
            raise
        except (SyntaxError, ValueError, MemoryError) as error:
            column = (getattr(error, "offset", None) or 1) + self._shift
            raise ConditionError(
                f"“{self.text}”, column {column}: this cannot be read; write e.g. node(2).state == GATHER"
            ) from None
        except RecursionError:
            raise ConditionError(f"“{self.text[:40]}…” is nested too deeply; make it shorter") from None

    def _take_duration(self, match: re.Match[str]) -> str:
        """A name of the same length in the place of ``2.5s``, so that columns stay true."""
        known = len(self._durations) + len(self._clocks)
        if match[1] or known >= len(_PLACEHOLDERS):
            return match[0]
        name = f"_{_PLACEHOLDERS[known]}".ljust(len(match[0]), "_")
        if match[4]:
            self._clocks[name] = clock_ns(match[4])
        else:
            self._durations[name] = round(float(match[2]) * UNITS_NS[match[3]])
        return name

    def _fail(self, node: ast.AST, what: str) -> ConditionError:
        column = getattr(node, "col_offset", 0) + 1 + self._shift
        return ConditionError(f"“{self.text.strip()}”, column {column}: {what}")

    def _truth(self, node: ast.AST) -> Ask:
        """Something that is true or false. In some(…) and every(…) a bare ``GATHER`` is the state of the node."""
        term = self._term(node)
        if self._in_node and term.fixed is not None and (part := NODE.get(term.kind)) is not None:
            return lambda at: part.get(at.node, at) == term.fixed
        if term.fixed is not None or term.kind in WORDS:
            raise self._fail(node, "this alone is always true; compare it, e.g. some(state == GATHER)")
        if term.kind == TRUTH:
            return term.ask
        return lambda at: (term.ask(at) or 0) > 0

    def _term(self, node: ast.AST) -> Term:
        match node:
            case ast.BoolOp(op=op, values=values):
                parts, choose = [self._truth(value) for value in values], all if isinstance(op, ast.And) else any
                return Term(TRUTH, lambda at: choose(part(at) for part in parts))
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                inner = self._truth(operand)
                return Term(TRUTH, lambda at: not inner(at))
            case ast.Compare(left=left, ops=[op], comparators=[right]) if type(op) in _COMPARISONS:
                return self._compared(node, self._term(left), _COMPARISONS[type(op)], self._term(right))
            case ast.Call(func=ast.Name(id=name), args=args):
                return self._call(node, name, args)
            case ast.Attribute(value=owner, attr=part):
                return self._part(node, owner, part)
            case ast.Name(id=name):
                return self._name(node, name)
            case ast.Constant(value=bool() | int() | float() | str() as value):
                kind = TRUTH if isinstance(value, bool) else TEXT if isinstance(value, str) else NUMBER
                return _fixed(kind, value)
        raise self._fail(node, "this does not belong into a condition; use == != < <= > >=, and, or, not")

    def _compared(self, node: ast.AST, left: Term, test: Callable[[Any, Any], bool], right: Term) -> Term:
        """Two values of one kind. Those that can never be equal, or never differ, are refused."""
        if left.fixed is not None and right.fixed is not None:
            raise self._fail(node, "this never changes; compare what the cluster does, e.g. time > 5s")
        for asked, given in ((left, right), (right, left)):
            if given.fixed is not None and (wrong := self._misfit(asked.kind, given)):
                raise self._fail(node, wrong)
        if left.fixed is None and right.fixed is None and left.kind != right.kind:
            raise self._fail(node, f"a {left.kind} cannot be compared with a {right.kind}")
        return Term(TRUTH, _comparison(left.ask, test, right.ask))

    def _misfit(self, kind: str, given: Term) -> str:
        """Why a value that is written out can never be what stands beside it; empty if it can."""
        if kind in WORDS:
            return "" if given.fixed in WORDS[kind] else f"no {kind} is called so; use {', '.join(WORDS[kind])}"
        if kind == TIME and given.kind == NUMBER and given.fixed:
            return f"{given.fixed} of what? Give the time a unit, e.g. {given.fixed}s or {given.fixed}ms"
        if kind == NODEID and given.kind in (NUMBER, TEXT):
            return "" if given.fixed == 0 or self._letter(given.fixed) else self._no_such_node()
        return "" if given.kind == kind or not given.fixed else f"a {kind} cannot be compared with a {given.kind}"

    def _name(self, node: ast.AST, name: str) -> Term:
        if self._in_node and name in NODE:
            return self._read(NODE[name], lambda at: at.node)
        if name in PLAIN:
            return self._read(PLAIN[name], lambda at: at.view)
        if name in BODY_BY_KIND:
            return Term(TRUTH, self._happened(name, None))
        if (of_day_ns := self._clocks.get(name)) is not None:
            return Term(TIME, lambda at: at.view.run.time_ns(of_day_ns) if at.view.run is not None else None)
        if name in self._durations:
            return _fixed(TIME, self._durations[name])
        if (kind := next((kind for kind, words in WORDS.items() if name in words), None)) is not None:
            return _fixed(kind, name)
        if (nodeid := self._letter(name)) is not None:
            return _fixed(NODEID, nodeid)
        known = f"{', '.join(PLAIN)}, {CALLS}"
        raise self._fail(node, f"unknown word “{name}”; known are {known}, states such as GATHER, kinds of events")

    def _letter(self, word: object) -> int | None:
        return next((info.nodeid for info in self.nodes if word in (info.nodeid, info.letter, info.name)), None)

    def _nodeid(self, node: ast.AST) -> int:
        """The node meant by an argument: an id, a letter, a name."""
        found = self._letter(getattr(node, "id", None) or getattr(node, "value", None))
        if found is None:
            raise self._fail(node, self._no_such_node())
        return found

    def _no_such_node(self) -> str:
        known = ", ".join(f"{info.nodeid} ({info.letter or info.name})" for info in self.nodes)
        return f"there is no such node; the cluster has {known}"

    def _read(self, part: Part, owner: Ask) -> Term:
        self.timed |= part.kind == TIME  # it grows while nothing happens
        return Term(part.kind, lambda at: None if (thing := owner(at)) is None else part.get(thing, at))

    def _part(self, node: ast.AST, owner: ast.AST, part: str) -> Term:
        whole: Ask
        match owner:
            case ast.Name(id="token"):
                table, whole = TOKEN, lambda at: at.view
            case ast.Call(func=ast.Name(id="node"), args=[which]):
                nodeid = self._nodeid(which)
                table, whole = NODE, lambda at: at.view.nodes.get(nodeid)
            case ast.Call(func=ast.Name(id="write"), args=[ast.Constant(value=int(number))]):
                table, whole = WRITE, lambda at: at.view.writes.get(number)
            case _:
                raise self._fail(node, "only node(…), write(…) and token have parts, e.g. node(2).state")
        if part not in table:
            raise self._fail(node, f"no part “{part}”; known are {', '.join(table)}")
        return self._read(table[part], whole)

    def _call(self, node: ast.AST, name: str, args: list[ast.expr]) -> Term:
        match name, args:
            case "some" | "every", [inner]:
                self._in_node = True
                ask, choose = self._truth(inner), all if name == "every" else any
                self._in_node = False
                return Term(TRUTH, lambda at: choose(ask(at._replace(node=one)) for one in at.view.nodes.values()))
            case "log", [ast.Constant(value=str(words)), *where] if len(where) < 2:
                logs, text = self._happened("log", where), words.lower()
                return Term(TRUTH, lambda at: logs(at) and text in at.event.body.text.lower())  # type: ignore[union-attr]
            case "happened", [ast.Name(id=kind), *where] if kind in BODY_BY_KIND and len(where) < 2:
                return Term(TRUTH, self._happened(kind, where))
            case "happened", [ast.Name(id=kind), *where] if kind in DATAGRAM_WORDS and len(where) < 2:
                sends = self._happened("datagram_sent", where)
                return Term(TRUTH, lambda at: sends(at) and at.event.body.kind == kind)  # type: ignore[union-attr]
            case "fsync" | "blocked" | "quorate", [which]:  # short for a part of a node
                return self._part(node, ast.Call(ast.Name("node"), [which], []), name)
        raise self._fail(node, f"unknown call, or with other values than it takes; known are {CALLS}")

    def _happened(self, kind: str, where: Sequence[ast.expr] | None) -> Ask:
        body, nodeid = BODY_BY_KIND[kind], self._nodeid(where[0]) if where else None
        return lambda at: at.event is not None and type(at.event.body) is body and nodeid in (None, at.event.node)


def _fixed(kind: str, value: Any) -> Term:
    return Term(kind, lambda at: value, value)


def _comparison(left: Ask, test: Callable[[Any, Any], bool], right: Ask) -> Ask:
    """Numbers that a recording cannot know are -1."""

    def ask(at: Instant) -> bool:
        a, b = left(at), right(at)
        return a not in (None, -1) and b not in (None, -1) and test(a, b)

    return ask
