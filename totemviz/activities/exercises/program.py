"""Runs the learner's functions, and records the executed lines, the output, and any errors.

To catch endless loops, the code is compiled with a counter of steps. A step is a loop iteration, or a call to one of
the learner's functions. Only recorded runs are traced, because switching a tracer on and off is very slow.
"""

import ast
import io
import math
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from difflib import get_close_matches
from itertools import takewhile
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any, NoReturn

from totemviz.activities.exercises.api import Node, Token
from totemviz.activities.exercises.reports import Mistake
from totemviz.sanitize import escape_controls

FILENAME = "<learner>"
MAX_WRITES = 10_000
MAX_OUTPUT_CHARS = 1_000_000
_MAX_ERROR_CHARS = 200
_STEP_COUNTER = "__count_step__"


class _Stop(BaseException):
    """Raised to abort a call at its first mistake. An `except Exception` in the learner's code doesn't catch it."""


def compile_source(source: str) -> CodeType:
    """Compile the learner's file without running it. Invalid code raises the same errors as in `compile`."""
    tree = ast.parse(source, FILENAME)
    for node in list(ast.walk(tree)):
        match node:
            case ast.For() | ast.While():
                node.body.insert(0, ast.Expr(_create_step(node)))
            case ast.comprehension():
                node.ifs.insert(0, _create_step(node.target))
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                # Insert the counter after the declarations, but before a statement whose line number it can use.
                start = len(list(takewhile(_is_declaration, node.body[:-1])))
                node.body.insert(start, ast.Expr(_create_step(node.body[start])))
            case ast.Lambda():
                node.body = ast.BoolOp(ast.And(), [_create_step(node), node.body])
    return compile(ast.fix_missing_locations(tree), FILENAME, "exec", dont_inherit=True)


def _is_declaration(statement: ast.stmt) -> bool:
    """Return whether a statement is never executed, like a docstring or `global`."""
    if isinstance(statement, ast.Expr):
        return isinstance(statement.value, ast.Constant)
    return isinstance(statement, ast.Global | ast.Nonlocal)


def _create_step(location: ast.AST) -> ast.expr:
    """Return an expression that counts a step on the first line of `location`. Its value is true."""
    counter = ast.Name(_STEP_COUNTER, ast.Load())
    return ast.copy_location(ast.Call(counter, args=[], keywords=[]), location)


class _Console(io.TextIOBase):
    """Collects what the running call prints, and stops the call if it asks for input."""

    def reset(self, stop: Callable[[str], NoReturn]) -> None:
        """Clear the output for a new call. `stop` is called with the text of a mistake."""
        self.parts: list[str] = []
        self.size = 0
        self._stop = stop

    def write(self, text: str) -> int:
        self.size += len(text)
        if len(self.parts) >= MAX_WRITES or self.size > MAX_OUTPUT_CHARS:
            self._stop("Your code prints too much in one call. Is print in a long loop?")
        self.parts.append(str(text))
        return len(text)

    def readline(self, *_: object) -> NoReturn:
        self._stop("Your code has no terminal, so it can't read input or start a debugger. To see a value, use print.")

    read = readline

    def close(self) -> None:
        """Stay open for later calls, although the built-in `exit` closes the standard input."""


_CONSOLE = _Console()
"""The standard streams of all calls. They are shared because a logging handler keeps using its original stream."""


class Program:
    """One node's instance of the learner's file. Like real hosts, two nodes don't share global variables.

    Args:
        code: The compiled file, which is executed when `start` is called.
        max_steps: The number of steps after which a call counts as an endless loop.
        on_line: An optional callback that receives the number of each executed line.
    """

    def __init__(self, code: CodeType, max_steps: int, on_line: Callable[[int], None] | None) -> None:
        self._code = code
        self._max_steps = max_steps
        self._on_line = on_line
        # The `dataclass` decorator requires `__name__` to name an existing module.
        self._globals: dict[str, Any] = {"__name__": "builtins", "__file__": FILENAME}
        self._globals[_STEP_COUNTER] = self._count_step
        self._globals["breakpoint"] = _CONSOLE.readline  # The real debugger would stop on the next line.
        self._mistake: Mistake | None = None
        self._steps_left = math.inf
        self._line = 0  # The current line number, or 0. A line is reported after it has run.

    @property
    def printed(self) -> str:
        """The output of the latest call."""
        return "".join(_CONSOLE.parts)

    @property
    def variables(self) -> dict[str, object]:
        """The global variables, without constants, functions, and modules."""
        return {name: value for name, value in self._globals.items() if _is_variable(name, value)}

    def call(self, function: str, *arguments: object) -> Mistake | None:
        """Call one of the learner's functions, and return the error or the mistake that ended it, or None."""
        self._steps_left = self._max_steps
        self._line = 0
        _CONSOLE.reset(self.stop)
        streams = sys.stdin, sys.stdout, sys.stderr
        outer_tracer = sys.gettrace()
        sys.stdin = sys.stdout = sys.stderr = _CONSOLE
        if self._on_line:
            sys.settrace(self._trace_call)
        try:
            self._find_function(function)(*arguments)
        except BaseException as error:  # Report even `sys.exit()` as a mistake instead of exiting.
            self._mistake = self._mistake or _describe_error(error, self._find_first_line(function))
        finally:
            if self._on_line:
                sys.settrace(outer_tracer)
            self._steps_left = math.inf  # The learner's `__repr__` can run between calls, where nothing can stop it.
            sys.stdin, sys.stdout, sys.stderr = streams
        return self._mistake

    def stop(self, text: str) -> NoReturn:
        """Abort the running call, and record a mistake at the current line."""
        self._mistake = self._mistake or Mistake(text, find_line(sys._getframe()))
        raise _Stop

    def _find_function(self, name: str) -> Any:
        """Return one of the learner's functions. Looking up `start`, which is called first, also executes the file."""
        if name == "start":
            self._globals["start"] = lambda _: None  # The file can override this default.
            exec(self._code, self._globals)
        if name not in self._globals:
            self.stop(f"The file has no function named {name}. Add it, or check its spelling.")
        return self._globals[name]

    def _find_first_line(self, name: str) -> int:
        function = self._globals.get(name)
        if isinstance(function, FunctionType) and function.__code__.co_filename == FILENAME:
            return function.__code__.co_firstlineno
        return 0

    def _count_step(self) -> bool:
        self._steps_left -= 1
        if self._steps_left < 0:
            steps = f"{self._max_steps:,} loop iterations and calls"
            self.stop(f"Your code hasn't returned after {steps}. Is this an endless loop?")
        return True

    def _trace_call(self, frame: FrameType, _event: str, _argument: object) -> Any:
        return self._trace_line if frame.f_code.co_filename == FILENAME else None

    def _trace_line(self, frame: FrameType, event: str, _argument: object) -> Any:
        if self._on_line and self._line:
            self._on_line(self._line)
        self._line = frame.f_lineno or 0
        if event == "return":
            self._line = find_line(frame.f_back)
        return self._trace_line


def _is_variable(name: str, value: object) -> bool:
    if not name.islower():  # By convention, this is a constant or a class.
        return False
    if name.startswith("__") or name == "annotations":  # Python defines these.
        return False
    return not callable(value) and not isinstance(value, ModuleType)


def find_line(frame: FrameType | None) -> int:
    """Return the innermost line of the learner's file in the stack that ends at `frame`, or 0 if there is none."""
    while frame is not None and frame.f_code is not Program.call.__code__:
        if frame.f_code.co_filename == FILENAME:
            return frame.f_lineno or 0
        frame = frame.f_back
    return 0


def _describe_error(error: BaseException, default_line: int) -> Mistake:
    """Return Python's message for an exception, with the learner's line and advice for common errors."""
    lines = [line for frame, line in traceback.walk_tb(error.__traceback__) if frame.f_code.co_filename == FILENAME]
    text = type(error).__name__
    with suppress(Exception):  # The exception's `__str__` can be the learner's code too.
        text = f"{text}: {error}".removesuffix(": ")
    text = escape_controls(text[:_MAX_ERROR_CHARS]).removesuffix(".") + "."
    if isinstance(error, AttributeError) and error.name:
        text += _suggest_fix(error.obj, error.name)
    if isinstance(error, RuntimeError) and "during iteration" in text:
        text += " Loop over a copy, such as list(node.copies)."
    if isinstance(error, ModuleNotFoundError):
        text += " You can import only installed modules, so keep all of your code in one file."
    return Mistake(text, lines[-1] if lines else default_line)


def _suggest_fix(owner: object, missing_name: str) -> str:
    names = [name for name in dir(owner) if not name.startswith("_")]
    # The token has a fixed set of fields, so even a weak match is probably the intended name.
    cutoff = 0.5 if isinstance(owner, Token) else 0.6
    if matches := get_close_matches(missing_name, names, n=1, cutoff=cutoff):
        return f" Did you mean {matches[0]}?"
    return " Set your own variables in start." if isinstance(owner, Node) else ""
