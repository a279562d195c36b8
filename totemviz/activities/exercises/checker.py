"""Finds the first exercise that the learner's code fails, and a small attack that exposes the mistake.

The quick tests run first, so that the learner gets an early result. The exercises are numbered in order, from `PASS` to
`DISCARD`, and are followed by the finale.
"""

import ast
from collections.abc import Iterable, Iterator
from itertools import chain
from types import CodeType
from zlib import crc32

from totemviz.activities.exercises import attacks
from totemviz.activities.exercises.attacks import Attack, FaultKind
from totemviz.activities.exercises.catalog import DISCARD, EXERCISES, NUMBER, ORDER, PASS, assemble_solution
from totemviz.activities.exercises.program import compile_source
from totemviz.activities.exercises.reports import Abort, Definition, Mistake, Progress, Report, Request, Run, Update
from totemviz.activities.exercises.storyboard import Storyboard
from totemviz.activities.exercises.trial import AttackTrial

_QUICK_SEEDS = range(40)
_SEEDS_PER_EXERCISE = 500
_MAX_SHRINKING_CALLS = 20_000


class _UnrepeatableError(Exception):
    """Raised if a test gives a different result when it is repeated."""


def _list_fault_kinds(exercise: int) -> list[FaultKind]:
    if exercise < ORDER:
        return []
    if exercise == ORDER:  # Only the later exercises can recover from a loss.
        return [FaultKind.DELAY, FaultKind.DUPLICATE]
    return list(FaultKind)


def _belongs_to(exercise: int, attack: Attack) -> bool:
    """Return whether an attack has only the kinds of traffic and faults that an exercise is about."""
    if exercise == PASS:
        return not attack.sends
    return all(fault.kind in _list_fault_kinds(exercise) for fault in attack.faults)


def _iter_quick_attacks(exercise: int) -> Iterator[Attack]:
    if exercise == PASS:
        yield from attacks.iter_rings(sends=())
        return
    kinds = _list_fault_kinds(exercise)
    yield EXERCISES[exercise].example
    yield from attacks.iter_small_attacks(kinds)
    yield from attacks.iter_rings(sends=(0, 1))
    yield from attacks.iter_random_attacks(kinds, _QUICK_SEEDS)
    # Long tests are slow, so run them for only one kind of fault here.
    yield from attacks.iter_long_attacks(kinds[:1], members="ABC", target="C", burst_size=20)


def _iter_further_attacks(exercise: int) -> Iterator[Attack]:
    if exercise < NUMBER:
        return
    kinds = _list_fault_kinds(exercise)
    yield from attacks.iter_long_attacks(kinds, members="ABC", target="B", burst_size=70)
    yield from attacks.iter_long_attacks(kinds, members="AB", target="B", burst_size=150)
    yield from attacks.iter_long_attacks(kinds, members="ABCDE", target="D", burst_size=40)
    yield from attacks.iter_random_attacks(kinds, range(_QUICK_SEEDS.stop, exercise * _SEEDS_PER_EXERCISE))


class Checker:
    """Checks one version of the learner's file, by running it in this process.

    Attributes:
        test_count: The number of tests of the current exercise that have passed.
        run_count: A counter that increases when a test run starts. It is used to detect a run that hangs.
    """

    def __init__(self, request: Request) -> None:
        self.test_count = 0
        self.run_count = 0
        self._request = request

    def iter_updates(self) -> Iterator[Update]:
        """Yield a report on the quick tests, followed by a second report if the remaining tests find a failure.

        The last update is an `Abort`, or a `Progress` with `is_done` set.
        """
        source = self._request.source
        try:
            code = compile_source(source)
            definitions = _list_definitions(source)
        except SyntaxError as error:
            yield Abort(Mistake(f"{type(error).__name__}: {error.msg}", error.lineno or 0))
            return
        except ValueError, RecursionError, MemoryError:
            yield Abort(Mistake("Python can't compile this file. Check that it contains your code."))
            return
        try:
            yield from self._search(code, definitions)
        except _UnrepeatableError:
            text = "A test gave a different result when it was repeated. Does your code use a clock or shared state?"
            yield Abort(Mistake(text))

    def _search(self, code: CodeType, definitions: list[Definition]) -> Iterator[Update]:
        # A completed exercise stays completed unless the learner has emptied its function.
        first = min(self._request.exercise, _find_unwritten_exercise(definitions))
        report = self._search_quickly(code, definitions, first)
        yield Progress(self.test_count)
        yield report
        if report.success:
            attack = self._find_failure(code, report.passed, _iter_further_attacks(report.passed))
            if attack is not None:
                exercise = _find_earliest_failing_exercise(code, attack, first, report.passed)
                yield Report(exercise - 1, definitions, failure=self._record_failure(code, exercise, attack))
        yield Progress(self.test_count, is_done=True)

    def _search_quickly(self, code: CodeType, definitions: list[Definition], first: int) -> Report:
        request = self._request
        passed = DISCARD
        failed_attack = None
        success = None
        # Search backward, because each exercise includes the earlier ones and failures are found quickly. This way,
        # only one exercise has to run all of its quick tests.
        while passed >= first:
            earlier_attacks = [request.attack] if request.attack and passed >= request.exercise else []
            self.test_count = 0
            attack = self._find_failure(code, passed, chain(earlier_attacks, _iter_quick_attacks(passed)))
            if attack is None:
                shown = request.attack if passed == request.exercise else None
                success = self._record(code, passed, shown or EXERCISES[passed].example, is_failure=False)
                break
            failed_attack = attack
            passed -= 1

        if failed_attack:
            failure = self._record_failure(code, passed + 1, failed_attack)
            return Report(passed, definitions, success, failure, self._record_goal(passed + 1))
        from totemviz.activities.exercises.finale import run_finale  # noqa: PLC0415 - only the finale needs the simulator

        result = run_finale(code)
        if isinstance(result, Run):
            return Report(passed, definitions, success, failure=result)
        return Report(passed, definitions, success, finale=result)

    def _find_failure(self, code: CodeType, exercise: int, tests: Iterable[Attack]) -> Attack | None:
        for attack in tests:
            self.run_count += 1
            mistake = AttackTrial(code, exercise, attack).run()
            if mistake:
                return attack
            self.test_count += 1
        return None

    def _record_failure(self, code: CodeType, exercise: int, attack: Attack) -> Run:
        """Simplify a failed attack for as long as it keeps failing, and record the result."""
        calls_left = _MAX_SHRINKING_CALLS
        candidates = attacks.iter_simpler_attacks(attack)
        while calls_left > 0:
            candidate = next(candidates, None)
            if candidate is None:
                break
            self.run_count += 1
            trial = AttackTrial(code, exercise, candidate)
            mistake = trial.run()
            if mistake:
                attack = candidate
                candidates = attacks.iter_simpler_attacks(attack)
            calls_left -= trial.call_count
        return self._record(code, exercise, attack, is_failure=True)

    def _record_goal(self, exercise: int) -> Run:
        """Record a run of the sample solution. Its variables are hidden, because they would give the solution away."""
        code = compile_source(assemble_solution(exercise))
        return self._record(code, exercise, EXERCISES[exercise].example, is_failure=False, shows_variables=False)

    def _record(
        self, code: CodeType, exercise: int, attack: Attack, *, is_failure: bool, shows_variables: bool = True
    ) -> Run:
        self.run_count += 1
        storyboard = Storyboard(shows_variables=shows_variables)
        mistake = AttackTrial(code, exercise, attack, storyboard).run()
        if is_failure != (mistake is not None):
            raise _UnrepeatableError
        if mistake:
            frames = storyboard.finish_with_failure(mistake.text)
        else:
            frames = storyboard.finish_with_success(EXERCISES[exercise].success)
        return Run(exercise, attack, frames, mistake)


def _find_earliest_failing_exercise(code: CodeType, attack: Attack, first: int, failed: int) -> int:
    """Return the earliest exercise, from `first` to `failed`, to blame for an attack that fails in `failed`."""
    while failed > first and _belongs_to(failed - 1, attack):
        mistake = AttackTrial(code, failed - 1, attack).run()
        if mistake is None:
            break
        failed -= 1
    return failed


def _list_definitions(source: str) -> list[Definition]:
    """Return the functions and methods of a file, in order."""
    statements: list[ast.stmt] = []
    for statement in ast.parse(source).body:
        if isinstance(statement, ast.ClassDef):
            statements += statement.body
        else:
            statements.append(statement)
    return [_describe_function(statement) for statement in statements if isinstance(statement, ast.FunctionDef)]


def _describe_function(function: ast.FunctionDef) -> Definition:
    parts = [part for statement in function.body for part in ast.walk(statement)]
    names = {part.attr for part in parts if isinstance(part, ast.Attribute)}
    names |= {part.id for part in parts if isinstance(part, ast.Name)}
    return Definition(
        name=function.name,
        first_line=function.lineno,
        body_line=function.body[0].lineno,
        last_line=function.end_lineno or function.lineno,
        names=frozenset(names),
        checksum=crc32(ast.dump(function).encode()),
    )


def _find_unwritten_exercise(definitions: list[Definition]) -> int:
    """Return the first exercise whose function exists but is empty, or else the last exercise."""
    is_written = {definition.name: bool(definition.names) for definition in definitions}
    empty_functions = {name for name, has_code in is_written.items() if not has_code}
    return next((number for number, exercise in EXERCISES.items() if exercise.function in empty_functions), DISCARD)
