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
Boolean operators, a few functions, and the names in `condition_attributes` are allowed. A comparison with an unknown
value is false. Expressions that are always true or always false are rejected.
"""

import ast
import operator
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

import msgspec

from totemviz.errors import UserError
from totemviz.events.events import BODY_BY_KIND, UNKNOWN, Event, NodeInfo
from totemviz.events.labels import PACKET_LABELS
from totemviz.model.debugger.condition_attributes import (
    BOOLEAN,
    CLUSTER_ATTRIBUTES,
    ENUM_VALUES,
    NODE_ATTRIBUTES,
    NODEID,
    NUMBER,
    TEXT,
    TIME,
    TOKEN_ATTRIBUTES,
    WRITE_ATTRIBUTES,
    ConditionAttribute,
    EvaluationContext,
)
from totemviz.model.state.cluster import ClusterState
from totemviz.units import TIME_OF_DAY_PATTERN, UNITS_NS, parse_time_of_day

FUNCTIONS_HELP = (
    'node(…).state, write(…).done, fsync(…), blocked(…), quorate(…), some(…), every(…), log("…"), happened(…)'
)

_STRING = r"""(?P<string>"[^"]*"|'[^']*')"""
_DURATION = r"(?P<number>\d+(?:\.\d+)?)\s?(?P<unit>ns|us|µs|ms|min|m|s)"
_TIME = rf"(?:{_DURATION}|(?P<time_of_day>{TIME_OF_DAY_PATTERN}))"
_STRING_OR_TIME_LITERAL = re.compile(rf"{_STRING}|(?<![\w.]){_TIME}(?![\w:])")
_BARE_TIME = re.compile(rf"\s*{_TIME}\s*")
_PLACEHOLDER_LETTERS = "abcdefghijklmnopqrstuvwxyz"
"""The letters used, in order, to name the placeholders that replace time literals."""
_MAX_QUOTED_LENGTH = 40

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
    expression = f"time >= {text}" if _BARE_TIME.fullmatch(text) else text
    compiler = _Compiler(expression, nodes)
    evaluate = compiler.compile()
    return Condition(text.strip(), evaluate, compiler.timed)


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

    @property
    def is_constant(self) -> bool:
        """Whether the expression is a literal."""
        return self.constant is not None


class _Compiler:
    """A type checker and compiler for one condition.

    A `syntax` parameter is an AST element, and errors point to its column. "Node" always means a cluster node.

    Attributes:
        timed: Whether the expressions compiled so far depend on the current time.
    """

    def __init__(self, text: str, nodes: Sequence[NodeInfo]) -> None:
        self.text = text
        self.nodes = nodes
        self.timed = False
        self._indent = 0
        """The number of leading spaces, which the parser doesn't see."""
        # Python can't parse time literals, so they are replaced by names. These dicts map the names to nanoseconds.
        self._durations: dict[str, int] = {}
        self._times_of_day: dict[str, int] = {}
        self._in_quantifier = False
        """Whether the compiler is inside `some(...)` or `every(...)`."""

    def compile(self) -> Evaluator:
        source = _STRING_OR_TIME_LITERAL.sub(self._replace_time_literal, self.text)
        if not source.strip():
            raise ConditionError("The condition is empty. Enter a condition such as node(2).state == GATHER.")
        self._indent = len(source) - len(source.lstrip())
        try:
            return self._compile_boolean(ast.parse(source.strip(), mode="eval").body)
        except ConditionError:
            raise
        except (SyntaxError, ValueError, MemoryError) as error:
            column = (getattr(error, "offset", None) or 1) + self._indent
            raise ConditionError(
                f"“{self.text}”, column {column}: Invalid syntax. Use a form such as node(2).state == GATHER."
            ) from None
        except RecursionError:
            start = self.text[:_MAX_QUOTED_LENGTH]
            raise ConditionError(f"“{start}…” is nested too deeply. Simplify the condition.") from None

    def _replace_time_literal(self, match: re.Match[str]) -> str:
        """Replace a literal such as `2.5s` with a Python name of the same length, to preserve columns."""
        count = len(self._durations) + len(self._times_of_day)
        literal = match.group()
        if match["string"] or count >= len(_PLACEHOLDER_LETTERS):
            return literal
        name = f"_{_PLACEHOLDER_LETTERS[count]}".ljust(len(literal), "_")
        if match["time_of_day"]:
            self._times_of_day[name] = parse_time_of_day(match["time_of_day"])
        else:
            self._durations[name] = round(float(match["number"]) * UNITS_NS[match["unit"]])
        return name

    def _make_error(self, syntax: ast.AST, message: str) -> ConditionError:
        column = getattr(syntax, "col_offset", 0) + 1 + self._indent
        return ConditionError(f"“{self.text.strip()}”, column {column}: {message}")

    def _compile_boolean(self, syntax: ast.AST) -> Evaluator:
        """Compile an expression that is used as a truth value.

        Inside `some(...)` and `every(...)`, a bare `GATHER` is short for `state == GATHER`.
        """
        term = self._compile_expression(syntax)
        is_node_value = term.is_constant and term.kind in NODE_ATTRIBUTES  # The type is named after its attribute.
        if self._in_quantifier and is_node_value:
            attribute = NODE_ATTRIBUTES[term.kind]
            return lambda context: attribute.get(context.node, context) == term.constant
        if term.is_constant or term.kind in ENUM_VALUES:
            raise self._make_error(syntax, "This value is always true. Use a comparison such as some(state == GATHER).")
        if term.kind == BOOLEAN:
            return term.evaluate
        return lambda context: (term.evaluate(context) or 0) > 0  # A number or a time is true if it is positive.

    def _compile_expression(self, syntax: ast.AST) -> CompiledExpression:
        match syntax:
            case ast.BoolOp(op=op, values=values):
                operands = [self._compile_boolean(value) for value in values]
                combine = all if isinstance(op, ast.And) else any
                return CompiledExpression(BOOLEAN, lambda context: combine(evaluate(context) for evaluate in operands))
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                inner = self._compile_boolean(operand)
                return CompiledExpression(BOOLEAN, lambda context: not inner(context))
            case ast.Compare(left=left, ops=[op], comparators=[right]) if type(op) in _COMPARISONS:
                return self._compile_comparison(
                    syntax, self._compile_expression(left), _COMPARISONS[type(op)], self._compile_expression(right)
                )
            case ast.Call(func=ast.Name(id=name), args=args):
                return self._compile_call(syntax, name, args)
            case ast.Attribute(value=owner, attr=attribute):
                return self._compile_attribute(syntax, owner, attribute)
            case ast.Name(id=name):
                return self._compile_name(syntax, name)
            case ast.Constant(value=bool() as truth):
                return _make_constant(BOOLEAN, truth)
            case ast.Constant(value=int() | float() as number):
                return _make_constant(NUMBER, number)
            case ast.Constant(value=str() as text):
                return _make_constant(TEXT, text)
        raise self._make_error(syntax, "This isn't allowed in a condition. Use == != < <= > >=, and, or, or not.")

    def _compile_comparison(
        self, syntax: ast.AST, left: CompiledExpression, test: Callable[[Any, Any], bool], right: CompiledExpression
    ) -> CompiledExpression:
        """Compile a comparison of two values of the same type, and reject one that can never change."""
        if left.is_constant and right.is_constant:
            raise self._make_error(syntax, "Both sides are constants. Use a value that changes, as in time > 5s.")
        for other, literal in ((left, right), (right, left)):
            if not literal.is_constant:
                continue
            if mismatch := self._describe_mismatch(other.kind, literal):
                raise self._make_error(syntax, mismatch)
        has_literal = left.is_constant or right.is_constant
        if not has_literal and left.kind != right.kind:
            raise self._make_error(syntax, f"Can't compare a {left.kind} with a {right.kind}.")
        return CompiledExpression(BOOLEAN, _make_comparison(left.evaluate, test, right.evaluate))

    def _describe_mismatch(self, kind: str, literal: CompiledExpression) -> str:
        """Return why a literal can't be compared with a value of type `kind`, or "" if it can."""
        if kind in ENUM_VALUES:
            if literal.constant in ENUM_VALUES[kind]:
                return ""
            return f"Unknown {kind}. Use one of these: {', '.join(ENUM_VALUES[kind])}"
        is_zero = not literal.constant  # Zero can be compared with any type.
        if kind == TIME and literal.kind == NUMBER and not is_zero:
            return f"A time needs a unit, such as {literal.constant}s or {literal.constant}ms."
        if kind == NODEID and literal.kind in (NUMBER, TEXT):
            is_no_node = literal.constant == 0
            return "" if is_no_node or self._find_node_id(literal.constant) else self._format_unknown_node()
        if literal.kind != kind and not is_zero:
            return f"Can't compare a {kind} with a {literal.kind}."
        return ""

    def _compile_name(self, syntax: ast.AST, name: str) -> CompiledExpression:
        if self._in_quantifier and name in NODE_ATTRIBUTES:
            return self._compile_lookup(NODE_ATTRIBUTES[name], lambda context: context.node)
        if name in CLUSTER_ATTRIBUTES:
            return self._compile_lookup(CLUSTER_ATTRIBUTES[name], lambda context: context.state)
        if name in BODY_BY_KIND:
            return self._compile_event_test(name)
        if (of_day_ns := self._times_of_day.get(name)) is not None:
            return CompiledExpression(
                TIME,
                lambda context: context.state.run.to_run_time_ns(of_day_ns) if context.state.run is not None else None,
            )
        if name in self._durations:
            return _make_constant(TIME, self._durations[name])
        for kind, values in ENUM_VALUES.items():
            if name in values:
                return _make_constant(kind, name)
        if (nodeid := self._find_node_id(name)) is not None:
            return _make_constant(NODEID, nodeid)
        valid_names = f"{', '.join(CLUSTER_ATTRIBUTES)}, {FUNCTIONS_HELP}"
        raise self._make_error(
            syntax, f"Unknown name “{name}”. Use a state such as GATHER, an event kind, or one of these: {valid_names}"
        )

    def _find_node_id(self, identifier: object) -> int | None:
        return next((info.nodeid for info in self.nodes if identifier in (info.nodeid, info.letter, info.name)), None)

    def _resolve_node(self, syntax: ast.AST) -> int:
        """Return the ID of the node that an argument refers to by ID, letter, or name."""
        identifier = syntax.id if isinstance(syntax, ast.Name) else getattr(syntax, "value", None)
        nodeid = self._find_node_id(identifier)
        if nodeid is None:
            raise self._make_error(syntax, self._format_unknown_node())
        return nodeid

    def _format_unknown_node(self) -> str:
        valid_nodes = ", ".join(f"{info.nodeid} ({info.label})" for info in self.nodes)
        return f"Unknown node. The nodes are {valid_nodes}."

    def _compile_lookup(self, attribute: ConditionAttribute, get_owner: Evaluator) -> CompiledExpression:
        if attribute.kind == TIME:
            self.timed = True  # Durations grow between events.

        def evaluate(context: EvaluationContext) -> Any:
            owner = get_owner(context)
            return None if owner is None else attribute.get(owner, context)

        return CompiledExpression(attribute.kind, evaluate)

    def _compile_attribute(self, syntax: ast.AST, owner: ast.AST, name: str) -> CompiledExpression:
        table, get_owner = self._compile_owner(syntax, owner)
        if name not in table:
            raise self._make_error(syntax, f"Unknown attribute “{name}”. Use one of these: {', '.join(table)}")
        return self._compile_lookup(table[name], get_owner)

    def _compile_owner(self, syntax: ast.AST, owner: ast.AST) -> tuple[dict[str, ConditionAttribute], Evaluator]:
        """Return the attributes of the expression before a dot, and the function that evaluates it."""
        match owner:
            case ast.Name(id="token"):
                return TOKEN_ATTRIBUTES, lambda context: context.state
            case ast.Call(func=ast.Name(id="node"), args=[argument]):
                nodeid = self._resolve_node(argument)
                return NODE_ATTRIBUTES, lambda context: context.state.nodes.get(nodeid)
            case ast.Call(func=ast.Name(id="write"), args=[ast.Constant(value=int(number))]):
                return WRITE_ATTRIBUTES, lambda context: context.state.writes.get(number)
        raise self._make_error(syntax, "Only node(…), write(…), and token have attributes, as in node(2).state.")

    def _compile_call(self, syntax: ast.AST, name: str, args: list[ast.expr]) -> CompiledExpression:
        match name, args:
            case "some" | "every", [inner]:
                return self._compile_quantifier(all if name == "every" else any, inner)
            case "log", [ast.Constant(value=str(substring)), *node_args] if len(node_args) < 2:
                text = substring.lower()
                return self._compile_event_test("log", node_args, lambda body: text in body.text.lower())
            case "happened", [ast.Name(id=kind), *node_args] if kind in BODY_BY_KIND and len(node_args) < 2:
                return self._compile_event_test(kind, node_args)
            case "happened", [ast.Name(id=kind), *node_args] if kind in PACKET_LABELS and len(node_args) < 2:
                return self._compile_event_test("datagram_sent", node_args, lambda body: body.kind == kind)
            case "fsync" | "blocked" | "quorate", [argument]:  # Short for `node(...).NAME`.
                owner = ast.Call(func=ast.Name("node"), args=[argument], keywords=[])
                return self._compile_attribute(syntax, owner, name)
        raise self._make_error(syntax, f"Unknown function or wrong arguments. Use one of these: {FUNCTIONS_HELP}")

    def _compile_quantifier(self, combine: Callable[[Iterable[Any]], bool], inner: ast.expr) -> CompiledExpression:
        """Compile a condition that is tested on each node. `combine` is `any` or `all`."""
        self._in_quantifier = True
        test = self._compile_boolean(inner)
        self._in_quantifier = False

        def evaluate(context: EvaluationContext) -> bool:
            return combine(test(context._replace(node=snapshot)) for snapshot in context.state.nodes.values())

        return CompiledExpression(BOOLEAN, evaluate)

    def _compile_event_test(
        self, kind: str, node_args: Sequence[ast.expr] = (), test_body: Callable[[Any], bool] | None = None
    ) -> CompiledExpression:
        """Compile a test for an event of one kind. `node_args` optionally specifies the event's node."""
        body_type = BODY_BY_KIND[kind]
        nodeid = self._resolve_node(node_args[0]) if node_args else None

        def evaluate(context: EvaluationContext) -> bool:
            event = context.event
            if event is None or type(event.body) is not body_type:
                return False
            if nodeid is not None and event.node != nodeid:
                return False
            return test_body is None or test_body(event.body)

        return CompiledExpression(BOOLEAN, evaluate)


def _make_constant(kind: str, value: Any) -> CompiledExpression:
    return CompiledExpression(kind, lambda context: value, value)


def _make_comparison(left: Evaluator, test: Callable[[Any, Any], bool], right: Evaluator) -> Evaluator:
    """Return an evaluator that compares two values. The comparison is false if either value is unknown."""
    unknown = (None, UNKNOWN)

    def evaluate(context: EvaluationContext) -> bool:
        left_value = left(context)
        right_value = right(context)
        return left_value not in unknown and right_value not in unknown and test(left_value, right_value)

    return evaluate
