"""The expression language for breakpoints, `--from`, and `--until`.

Examples:
    membership_installed                   The event is of this kind.
    log("A processor failed")              The event is a log message that contains this text.
    happened(datagram_dropped, B)          The event is of this kind and occurs on this node.
    happened(mcast, A)                     The node sends this type of packet.
    node(2).state == GATHER                A node is given by ID, letter (C), or name ("pve3").
    token.age > 2s                         Durations have a unit: ns, us, ms, s, or min.
    token.aru < token.seq                  The token has the fields seq, aru, and rtr.
    fsync(3) > 500ms and token.node == C   Conditions can be combined with and, or, and not.
    4.7s                                   True from this time on. 00:51:38 also works.
    some(state == GATHER)                  True for at least one node. Short form: some(GATHER).
    every(quorate)                         True for all nodes.
    write(7).durable == 3                  The write is on disk on three nodes.

Expressions are parsed with `ast` and compiled to closures. They are never executed as Python, and only comparisons,
Boolean operators, and the names in this module are allowed. A comparison with an unknown value is false. Expressions
that are always true or always false are rejected.
"""

from __future__ import annotations

import ast
import operator
import re
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import msgspec

from totemviz.errors import UserError
from totemviz.events.events import BODY_BY_KIND, Event, NodeInfo
from totemviz.events.labels import PACKET_LABELS
from totemviz.events.status import Part
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.multicasts import NO_ARU
from totemviz.model.state.node import DaemonState, NodeSnapshot
from totemviz.model.state.stalls import find_stall
from totemviz.model.state.watchdog_timer import measure_time_to_reset_ns
from totemviz.model.state.writes import WriteProgress
from totemviz.protocols.totem.states import OPERATIONAL, MembershipState
from totemviz.units import TIME_OF_DAY_PATTERN, UNITS_NS, parse_time_of_day


class EvaluationContext(NamedTuple):
    """The inputs with which a compiled breakpoint condition is evaluated.

    Attributes:
        state: The cluster state.
        event: The event that was just applied, or None between two events.
        now_ns: The current virtual time.
        node: The node that `some(...)` or `every(...)` is testing, or None outside of these functions.
    """

    state: ClusterState
    event: Event | None
    now_ns: int
    node: NodeSnapshot | None = None


def _elapsed_ns(since_ns: int, context: EvaluationContext) -> int:
    """Return the time since `since_ns`, or 0 if `since_ns` is negative (not set)."""
    return context.now_ns - since_ns if since_ns >= 0 else 0


def _measure_stall_ns(node: NodeSnapshot, context: EvaluationContext) -> int:
    stall = find_stall(context.state.spans, node.info.nodeid, Part.COROSYNC, Part.PMXCFS)
    return 0 if stall is None else stall.get_duration_ns(context.now_ns)


def _count_nodes_at_stage(write: WriteProgress, stage: str) -> int:
    """Return the number of nodes on which all changes of a write have reached `stage`."""
    reached = [set(getattr(change, stage)) for change in write.changes]
    return len(set.intersection(*reached)) if reached else 0


def _is_unsent(write: WriteProgress) -> bool:
    return not write.failed and not (write.changes and write.changes[0].seq >= 0)


def _is_in_progress(write: WriteProgress, state: ClusterState) -> bool:
    running_nodes = sum(node.pmxcfs_alive for node in state.nodes.values())
    return not write.failed and (not write.is_finished or _count_nodes_at_stage(write, "applied") < running_nodes)


class ConditionAttribute(NamedTuple):
    """A value that a condition can refer to, such as `token.seq`.

    Attributes:
        kind: The value type, such as `NUMBER` or a key of `ENUM_VALUES`.
        description: One sentence for the manual.
        get: Returns the value, or None if it is unknown. It receives the owner (a node, a write, or the cluster state)
            and the `EvaluationContext`.
    """

    kind: str
    description: str
    get: Callable[[Any, EvaluationContext], Any]


BOOLEAN = "truth"
NUMBER = "number"
TIME = "time"
TEXT = "text"
NODEID = "node"

ENUM_VALUES = {
    "state": (*MembershipState, DaemonState.DOWN, DaemonState.STARTING),
    "mode": ("START", "START_SYNC", "SYNCED", "UPDATE", "LEAVE", "DISCONNECTED", "ERROR"),
    "how": ("none", "at", "held", "flying", "waiting", "lost"),
}
"""The valid values of each enumerated type: Totem state, pmxcfs mode, and token position."""

NODE_ATTRIBUTES = {
    "state": ConditionAttribute("state", "The node's Totem state.", lambda node, context: node.state),
    "state_age": ConditionAttribute(
        TIME,
        "The time since the node entered its Totem state.",
        lambda node, context: _elapsed_ns(node.state_since_ns, context),
    ),
    "members": ConditionAttribute(
        NUMBER, "The number of nodes in the node's membership.", lambda node, context: len(node.members)
    ),
    "aru": ConditionAttribute(NUMBER, "The node's own aru.", lambda node, context: node.aru),
    "seq": ConditionAttribute(
        NUMBER, "The highest sequence number that the node has received.", lambda node, context: node.seq
    ),
    "queue": ConditionAttribute(
        NUMBER, "The number of messages in the node's send queue.", lambda node, context: node.queue
    ),
    "blocked": ConditionAttribute(
        TIME,
        "How long corosync or pmxcfs on the node has been blocked or paused.",
        _measure_stall_ns,
    ),
    "fsync": ConditionAttribute(
        TIME,
        "How long the node's current fsync has been running.",
        lambda node, context: _elapsed_ns(node.fsync_since_ns, context),
    ),
    "reset_in": ConditionAttribute(
        TIME,
        "The time until the watchdog resets the node, if it is counting down.",
        lambda node, context: measure_time_to_reset_ns(context.state.spans, node.info.nodeid, context.now_ns),
    ),
    "quorate": ConditionAttribute(BOOLEAN, "Whether the node has quorum.", lambda node, context: node.quorate),
    "votes": ConditionAttribute(NUMBER, "The votes in the node's membership.", lambda node, context: node.votes),
    "expected_votes": ConditionAttribute(
        NUMBER, "The votes that the node expects.", lambda node, context: node.expected_votes
    ),
    "mode": ConditionAttribute("mode", "The mode of the node's pmxcfs.", lambda node, context: node.dcdb_mode),
    "version": ConditionAttribute(NUMBER, "The version of the node's memdb.", lambda node, context: node.version),
    "corosync": ConditionAttribute(BOOLEAN, "Whether corosync is running.", lambda node, context: node.corosync_alive),
    "pmxcfs": ConditionAttribute(BOOLEAN, "Whether pmxcfs is running.", lambda node, context: node.pmxcfs_alive),
}
TOKEN_ATTRIBUTES = {
    "seq": ConditionAttribute(
        NUMBER,
        "The highest sequence number that has been used.",
        lambda state, context: token.seq if (token := state.current_token) else None,
    ),
    "aru": ConditionAttribute(
        NUMBER,
        "The token's aru.",
        lambda state, context: token.aru if (token := state.current_token) and token.aru != NO_ARU else None,
    ),
    "rtr": ConditionAttribute(
        NUMBER,
        "The number of retransmit requests.",
        lambda state, context: len(token.rtr) if (token := state.current_token) else None,
    ),
    "age": ConditionAttribute(
        TIME,
        "The time since the latest token visit began.",
        lambda state, context: context.now_ns - state.visit.started_ns if state.visit is not None else None,
    ),
    "how": ConditionAttribute("how", "What the token is doing.", lambda state, context: state.token.status),
    "node": ConditionAttribute(NODEID, "The node that has the token.", lambda state, context: state.token.node),
    "lost": ConditionAttribute(
        BOOLEAN, "Whether the token is lost.", lambda state, context: state.token.status == "lost"
    ),
}

WRITE_ATTRIBUTES = {
    "done": ConditionAttribute(BOOLEAN, "Whether the write has returned.", lambda write, context: write.is_finished),
    "failed": ConditionAttribute(BOOLEAN, "Whether the write has failed.", lambda write, context: write.failed),
    "age": ConditionAttribute(
        TIME,
        "How long the write took, or has taken so far.",
        lambda write, context: (write.finished_ns if write.is_finished else context.now_ns) - write.started_ns,
    ),
    "delivered": ConditionAttribute(
        NUMBER,
        "The number of nodes to which the write was delivered.",
        lambda write, context: _count_nodes_at_stage(write, "delivered"),
    ),
    "applied": ConditionAttribute(
        NUMBER,
        "The number of nodes that have applied the write.",
        lambda write, context: _count_nodes_at_stage(write, "applied"),
    ),
    "durable": ConditionAttribute(
        NUMBER,
        "The number of nodes that have the write on disk.",
        lambda write, context: _count_nodes_at_stage(write, "durable"),
    ),
}
CLUSTER_ATTRIBUTES = {
    "time": ConditionAttribute(TIME, "The time since the start of the run.", lambda state, context: context.now_ns),
    "rings": ConditionAttribute(
        NUMBER,
        "The number of operational memberships.",
        lambda state, context: len({node.ring_id for node in state.nodes.values() if node.state == OPERATIONAL}),
    ),
    "unsent": ConditionAttribute(
        NUMBER,
        "The number of writes that are waiting for the token.",
        lambda state, context: sum(map(_is_unsent, state.writes.values())),
    ),
    "underway": ConditionAttribute(
        NUMBER,
        "The number of writes that haven't reached all running nodes.",
        lambda state, context: sum(_is_in_progress(write, state) for write in state.writes.values()),
    ),
    "cuts": ConditionAttribute(
        NUMBER,
        "The number of one-way connections that are cut.",
        lambda state, context: sum(link.cut for link in state.cut_links.values()),
    ),
}
"""The names that a condition can use without a prefix."""

FUNCTIONS_HELP = (
    'node(…).state, write(…).done, fsync(…), blocked(…), quorate(…), some(…), every(…), log("…"), happened(…)'
)

_STRING_OR_TIME_LITERAL = re.compile(
    rf"""("[^"]*"|'[^']*')|(?<![\w.])(?:(\d+(?:\.\d+)?)\s?(ns|us|µs|ms|min|m|s)|({TIME_OF_DAY_PATTERN}))(?![\w:])"""
)
_BARE_TIME = re.compile(rf"\s*(?:\d+(?:\.\d+)?\s?(?:ns|us|µs|ms|min|m|s)|{TIME_OF_DAY_PATTERN})\s*")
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
    """A breakpoint condition is invalid. The one-line message gives the column and a suggested fix."""


Evaluator = Callable[[EvaluationContext], Any]


class Condition(msgspec.Struct, frozen=True):
    """A compiled breakpoint condition, as returned by `compile_condition`. Call `is_true` to test it.

    Attributes:
        text: The source text.
        evaluate: The compiled expression.
        timed: Whether the condition can become true between events, just because time passes.
    """

    text: str
    evaluate: Evaluator
    timed: bool

    def is_true(self, state: ClusterState, event: Event | None, now_ns: int) -> bool:
        """Evaluate the condition at `now_ns`, just after `event`, or between events if `event` is None."""
        return bool(self.evaluate(EvaluationContext(state, event, now_ns)))


def compile_condition(text: str, nodes: Sequence[NodeInfo]) -> Condition:
    """Compile a breakpoint condition, such as `node(2).state == GATHER`, for a cluster that consists of `nodes`.

    A bare time, such as `4.7s`, is true from that time on.

    Raises:
        ConditionError: The condition is invalid.
    """
    compiler = _Compiler(f"time >= {text}" if _BARE_TIME.fullmatch(text) else text, nodes)
    return Condition(text.strip(), compiler.compile(), compiler.timed)


class CompiledExpression(NamedTuple):
    """A part of a breakpoint condition, after type checking and compilation.

    Attributes:
        kind: The value type, such as `NUMBER` or a key of `ENUM_VALUES`.
        evaluate: Computes the value from an `EvaluationContext`.
        constant: The value of a literal, or None if the value can change.
    """

    kind: str
    evaluate: Evaluator
    constant: Any = None


class _Compiler:
    """A type checker and compiler for one condition."""

    def __init__(self, text: str, nodes: Sequence[NodeInfo]) -> None:
        self.text = text
        self.nodes = nodes
        self.timed = False
        self._column_offset = 0
        self._durations: dict[str, int] = {}
        self._times_of_day: dict[str, int] = {}
        self._in_quantifier = False

    def compile(self) -> Evaluator:
        source = _STRING_OR_TIME_LITERAL.sub(self._replace_time_literal, self.text)
        if not source.strip():
            raise ConditionError("The condition is empty. Enter a condition such as node(2).state == GATHER.")
        self._column_offset = len(source) - len(source.lstrip())
        try:
            return self._compile_boolean(ast.parse(source.strip(), mode="eval").body)
        except ConditionError:
            raise
        except (SyntaxError, ValueError, MemoryError) as error:
            column = (getattr(error, "offset", None) or 1) + self._column_offset
            raise ConditionError(
                f"“{self.text}”, column {column}: Invalid syntax. Use a form such as node(2).state == GATHER."
            ) from None
        except RecursionError:
            raise ConditionError(f"“{self.text[:40]}…” is nested too deeply. Simplify the condition.") from None

    def _replace_time_literal(self, match: re.Match[str]) -> str:
        """Replace a literal such as `2.5s` with a Python name of the same length, to preserve columns."""
        count = len(self._durations) + len(self._times_of_day)
        if match[1] or count >= len(_PLACEHOLDERS):
            return match[0]
        name = f"_{_PLACEHOLDERS[count]}".ljust(len(match[0]), "_")
        if match[4]:
            self._times_of_day[name] = parse_time_of_day(match[4])
        else:
            self._durations[name] = round(float(match[2]) * UNITS_NS[match[3]])
        return name

    def _make_error(self, node: ast.AST, message: str) -> ConditionError:
        column = getattr(node, "col_offset", 0) + 1 + self._column_offset
        return ConditionError(f"“{self.text.strip()}”, column {column}: {message}")

    def _compile_boolean(self, node: ast.AST) -> Evaluator:
        """Compile an expression that is used as a truth value.

        Inside `some(...)` and `every(...)`, a bare `GATHER` is short for `state == GATHER`.
        """
        term = self._compile_expression(node)
        if (
            self._in_quantifier
            and term.constant is not None
            and (attribute := NODE_ATTRIBUTES.get(term.kind)) is not None
        ):
            return lambda context: attribute.get(context.node, context) == term.constant
        if term.constant is not None or term.kind in ENUM_VALUES:
            raise self._make_error(node, "This value is always true. Use a comparison such as some(state == GATHER).")
        if term.kind == BOOLEAN:
            return term.evaluate
        return lambda context: (term.evaluate(context) or 0) > 0

    def _compile_expression(self, node: ast.AST) -> CompiledExpression:
        match node:
            case ast.BoolOp(op=op, values=values):
                operands = [self._compile_boolean(value) for value in values]
                combine = all if isinstance(op, ast.And) else any
                return CompiledExpression(BOOLEAN, lambda context: combine(evaluate(context) for evaluate in operands))
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                inner = self._compile_boolean(operand)
                return CompiledExpression(BOOLEAN, lambda context: not inner(context))
            case ast.Compare(left=left, ops=[op], comparators=[right]) if type(op) in _COMPARISONS:
                return self._compile_comparison(
                    node, self._compile_expression(left), _COMPARISONS[type(op)], self._compile_expression(right)
                )
            case ast.Call(func=ast.Name(id=name), args=args):
                return self._compile_call(node, name, args)
            case ast.Attribute(value=owner, attr=attribute):
                return self._compile_attribute(node, owner, attribute)
            case ast.Name(id=name):
                return self._compile_name(node, name)
            case ast.Constant(value=bool() | int() | float() | str() as value):
                kind = BOOLEAN if isinstance(value, bool) else TEXT if isinstance(value, str) else NUMBER
                return _make_constant(kind, value)
        raise self._make_error(node, "This isn't allowed in a condition. Use == != < <= > >=, and, or, or not.")

    def _compile_comparison(
        self, node: ast.AST, left: CompiledExpression, test: Callable[[Any, Any], bool], right: CompiledExpression
    ) -> CompiledExpression:
        """Compile a comparison of two values of the same type, and reject one that can never change."""
        if left.constant is not None and right.constant is not None:
            raise self._make_error(node, "Both sides are constants. Use a value that changes, as in time > 5s.")
        for other, literal in ((left, right), (right, left)):
            if literal.constant is not None and (error := self._check_literal(other.kind, literal)):
                raise self._make_error(node, error)
        if left.constant is None and right.constant is None and left.kind != right.kind:
            raise self._make_error(node, f"Can't compare a {left.kind} with a {right.kind}.")
        return CompiledExpression(BOOLEAN, _make_comparison(left.evaluate, test, right.evaluate))

    def _check_literal(self, kind: str, literal: CompiledExpression) -> str:
        """Return why a literal can't be compared with a value of type `kind`, or "" if it can."""
        if kind in ENUM_VALUES:
            return (
                ""
                if literal.constant in ENUM_VALUES[kind]
                else f"Unknown {kind}. Use one of these: {', '.join(ENUM_VALUES[kind])}"
            )
        if kind == TIME and literal.kind == NUMBER and literal.constant:
            return f"A time needs a unit, such as {literal.constant}s or {literal.constant}ms."
        if kind == NODEID and literal.kind in (NUMBER, TEXT):
            return "" if literal.constant == 0 or self._find_node_id(literal.constant) else self._format_unknown_node()
        return "" if literal.kind == kind or not literal.constant else f"Can't compare a {kind} with a {literal.kind}."

    def _compile_name(self, node: ast.AST, name: str) -> CompiledExpression:
        if self._in_quantifier and name in NODE_ATTRIBUTES:
            return self._compile_lookup(NODE_ATTRIBUTES[name], lambda context: context.node)
        if name in CLUSTER_ATTRIBUTES:
            return self._compile_lookup(CLUSTER_ATTRIBUTES[name], lambda context: context.state)
        if name in BODY_BY_KIND:
            return CompiledExpression(BOOLEAN, self._compile_event_test(name, None))
        if (of_day_ns := self._times_of_day.get(name)) is not None:
            return CompiledExpression(
                TIME,
                lambda context: context.state.run.to_run_time_ns(of_day_ns) if context.state.run is not None else None,
            )
        if name in self._durations:
            return _make_constant(TIME, self._durations[name])
        if (kind := next((kind for kind, values in ENUM_VALUES.items() if name in values), None)) is not None:
            return _make_constant(kind, name)
        if (nodeid := self._find_node_id(name)) is not None:
            return _make_constant(NODEID, nodeid)
        known = f"{', '.join(CLUSTER_ATTRIBUTES)}, {FUNCTIONS_HELP}"
        raise self._make_error(
            node, f"Unknown name “{name}”. Use a state such as GATHER, an event kind, or one of these: {known}"
        )

    def _find_node_id(self, identifier: object) -> int | None:
        return next((info.nodeid for info in self.nodes if identifier in (info.nodeid, info.letter, info.name)), None)

    def _resolve_node(self, node: ast.AST) -> int:
        """Return the ID of the node that an argument refers to by ID, letter, or name."""
        nodeid = self._find_node_id(getattr(node, "id", None) or getattr(node, "value", None))
        if nodeid is None:
            raise self._make_error(node, self._format_unknown_node())
        return nodeid

    def _format_unknown_node(self) -> str:
        known = ", ".join(f"{info.nodeid} ({info.label})" for info in self.nodes)
        return f"Unknown node. The nodes are {known}."

    def _compile_lookup(self, attribute: ConditionAttribute, owner: Evaluator) -> CompiledExpression:
        self.timed |= attribute.kind == TIME  # Durations grow between events.
        return CompiledExpression(
            attribute.kind, lambda context: None if (value := owner(context)) is None else attribute.get(value, context)
        )

    def _compile_attribute(self, node: ast.AST, owner: ast.AST, name: str) -> CompiledExpression:
        table, get_owner = self._compile_owner(node, owner)
        if name not in table:
            raise self._make_error(node, f"Unknown attribute “{name}”. Use one of these: {', '.join(table)}")
        return self._compile_lookup(table[name], get_owner)

    def _compile_owner(self, node: ast.AST, owner: ast.AST) -> tuple[dict[str, ConditionAttribute], Evaluator]:
        """Return the attributes of the expression before a dot, and the function that evaluates it."""
        match owner:
            case ast.Name(id="token"):
                return TOKEN_ATTRIBUTES, lambda context: context.state
            case ast.Call(func=ast.Name(id="node"), args=[argument]):
                nodeid = self._resolve_node(argument)
                return NODE_ATTRIBUTES, lambda context: context.state.nodes.get(nodeid)
            case ast.Call(func=ast.Name(id="write"), args=[ast.Constant(value=int(number))]):
                return WRITE_ATTRIBUTES, lambda context: context.state.writes.get(number)
        raise self._make_error(node, "Only node(…), write(…), and token have attributes, as in node(2).state.")

    def _compile_call(self, node: ast.AST, name: str, args: list[ast.expr]) -> CompiledExpression:
        match name, args:
            case "some" | "every", [inner]:
                self._in_quantifier = True
                evaluate = self._compile_boolean(inner)
                combine = all if name == "every" else any
                self._in_quantifier = False
                return CompiledExpression(
                    BOOLEAN,
                    lambda context: combine(
                        evaluate(context._replace(node=snapshot)) for snapshot in context.state.nodes.values()
                    ),
                )
            case "log", [ast.Constant(value=str(substring)), *node_args] if len(node_args) < 2:
                is_log = self._compile_event_test("log", node_args)
                text = substring.lower()
                return CompiledExpression(
                    BOOLEAN,
                    lambda context: is_log(context) and text in context.event.body.text.lower(),  # type: ignore[union-attr]
                )
            case "happened", [ast.Name(id=kind), *node_args] if kind in BODY_BY_KIND and len(node_args) < 2:
                return CompiledExpression(BOOLEAN, self._compile_event_test(kind, node_args))
            case "happened", [ast.Name(id=kind), *node_args] if kind in PACKET_LABELS and len(node_args) < 2:
                is_sent = self._compile_event_test("datagram_sent", node_args)
                return CompiledExpression(BOOLEAN, lambda context: is_sent(context) and context.event.body.kind == kind)  # type: ignore[union-attr]
            case "fsync" | "blocked" | "quorate", [argument]:  # Short for `node(...).NAME`.
                return self._compile_attribute(node, ast.Call(ast.Name("node"), [argument], []), name)
        raise self._make_error(node, f"Unknown function or wrong arguments. Use one of these: {FUNCTIONS_HELP}")

    def _compile_event_test(self, kind: str, node_args: Sequence[ast.expr] | None) -> Evaluator:
        body_type = BODY_BY_KIND[kind]
        nodeid = self._resolve_node(node_args[0]) if node_args else None
        return lambda context: (
            context.event is not None and type(context.event.body) is body_type and nodeid in (None, context.event.node)
        )


def _make_constant(kind: str, value: Any) -> CompiledExpression:
    return CompiledExpression(kind, lambda context: value, value)


def _make_comparison(left: Evaluator, test: Callable[[Any, Any], bool], right: Evaluator) -> Evaluator:
    """Return an evaluator that compares two values, and is false if either is unknown (None or -1)."""

    def evaluate(context: EvaluationContext) -> bool:
        a = left(context)
        b = right(context)
        return a not in (None, -1) and b not in (None, -1) and test(a, b)

    return evaluate
