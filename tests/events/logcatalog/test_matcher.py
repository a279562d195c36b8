"""Tests that the catalog covers every log message in the simulator's source code.

`tests/sim/test_golden.py` checks the messages that runs actually print.
"""

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

import totemviz
from totemviz.events.logcatalog import matcher
from totemviz.events.logcatalog.matcher import find_message, match_line
from totemviz.events.logcatalog.rows import PLACEHOLDER
from totemviz.protocols.totem.effects import Log, LogLevel

ROOT = Path(totemviz.__file__).parent
SOURCE_PACKAGES = ("totem", "corosync", "pmxcfs", "ha", "sim")
LOGGING_FUNCTIONS = {"log", "_log", "notice", "critical", "_notice", "_critical", "_debug", "Log"}
LOGGED_EXCEPTIONS = {"LeaveGroupError", "DatabaseError", "WireError", "PacketError", "DuplicateVmidError"}
LOGGED_EXCEPTIONS |= {"MalformedMessageError", "MalformedIndexError", "MalformedLogError"}
WILDCARD = "\0"
"""Placeholder for a part of a message whose value the source code doesn't show."""


def iter_possible_texts(node: ast.expr, scope: dict[str, list[ast.expr]]) -> Iterator[str]:
    """Yield the values that a string expression can have."""
    match node:
        case ast.Constant(value=str() as value):
            yield value
        case ast.JoinedStr(values=values):
            prefixes = [""]
            for value in values:
                inner = value.value if isinstance(value, ast.FormattedValue) else value
                known = isinstance(inner, ast.Name | ast.Constant)
                parts = (list(iter_possible_texts(inner, scope)) if known else []) or [WILDCARD]
                prefixes = [before + part for before in prefixes for part in parts]
            yield from prefixes
        case ast.IfExp(body=body, orelse=orelse):
            yield from iter_possible_texts(body, scope)
            yield from iter_possible_texts(orelse, scope)
        case ast.Name(id=name):
            values = scope.get(name, [])
            last = ast.walk(values[-1]) if values else ()
            grows = any(isinstance(part, ast.Name) and part.id == name for part in last)
            earlier = {**scope, name: values[:-1] if grows else []}
            for value in values[-1:] if grows else values:
                yield from iter_possible_texts(value, earlier)


def iter_logged_messages(path: Path) -> Iterator[tuple[str, int]]:
    tree = ast.parse(path.read_text(encoding="utf-8"))
    for function in ast.walk(tree):
        if not isinstance(function, ast.FunctionDef | ast.Module):
            continue
        nodes = list(ast.walk(function)) if isinstance(function, ast.FunctionDef) else function.body
        scope: dict[str, list[ast.expr]] = {}
        for node in nodes:
            if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name):
                scope.setdefault(node.targets[0].id, []).append(node.value)
        for top in nodes:
            for node in ast.walk(top) if isinstance(function, ast.Module) else [top]:
                if not isinstance(node, ast.Call) or not node.args:
                    continue
                name = getattr(node.func, "attr", getattr(node.func, "id", ""))
                if name in LOGGING_FUNCTIONS or (name in LOGGED_EXCEPTIONS and "sim" not in path.parts):
                    for text in iter_possible_texts(node.args[-1], scope):
                        yield text, node.lineno


def list_patterns(*programs: str) -> list[str]:
    """Return the patterns of some programs, with `{}` for every placeholder."""
    messages = (message for message in matcher.list_messages() if set(programs) & set(message.programs))
    return [PLACEHOLDER.sub("{}", pattern) for message in messages for pattern in message.patterns]


TABLES = {program: list_patterns(program) for program in matcher.list_programs()}
TABLES["ha"] = list_patterns("pve-ha-crm", "pve-ha-lrm", "watchdog-mux", "kernel")
HA_MODULES = ("ha.py", "ha_daemons.py", "watchdog.py")


def iter_source_messages() -> Iterator[tuple[str, str, str]]:
    """Yield (source location, message, program) for every log call in the simulator."""
    for package in SOURCE_PACKAGES:
        parent = ROOT if package == "sim" else ROOT / "protocols"
        for path in sorted((parent / package).rglob("*.py")):
            if package == "pmxcfs":
                table = "pmxcfs"
            elif package == "ha" or path.name in HA_MODULES:
                table = "ha"
            else:
                table = "corosync"
            for text, line in iter_logged_messages(path):
                if text.strip(WILDCARD):
                    yield f"{package}/{path.name}:{line}", text.rstrip(), table


def can_match(text: str, template: str) -> bool:
    """Return whether any line matches both a message with wildcards and a template with `{}`."""
    if not (text.startswith((template[0], WILDCARD)) or template.startswith("{}")):
        return False

    @cache
    def match_from(i: int, j: int) -> bool:
        if i < len(text) and text[i] == WILDCARD:
            return match_from(i + 1, j) or (j < len(pattern) and match_from(i, j + 1))
        if j < len(pattern) and pattern[j] == WILDCARD:
            return match_from(i, j + 1) or (i < len(text) and match_from(i + 1, j))
        if i == len(text) or j == len(pattern):
            return i == len(text) and j == len(pattern)
        return text[i] == pattern[j] and match_from(i + 1, j + 1)

    pattern = template.replace("{}", WILDCARD)
    # Almost any text would match such a template.
    begins_with_any = template.startswith("{}") and text[0] != WILDCARD
    return (not begins_with_any or max(template.split("{}"), key=len) in text) and match_from(0, 0)


@pytest.mark.slow
def test_every_message_in_the_source_is_in_the_catalog():
    messages = list(iter_source_messages())
    assert len(messages) > 120
    unknown = [
        f"{location}: {text.replace(WILDCARD, '{}')}"
        for location, text, table in messages
        if not any(can_match(text, line) for line in TABLES[table])
    ]
    assert not unknown, "add these to totemviz/events/logcatalog/messages"


def test_most_specific_template_wins():
    loss = Log(LogLevel.DEBUG, "TOTEM", "The token was lost in the COMMIT state.")
    assert find_message(loss).source == "totemsrp.c: timer_function_orf_token_timeout"
    assert find_message(Log(LogLevel.DEBUG, "VOTEQ", "ATB_LOWEST decision: 1")).patterns == ("ATB_LOWEST decision: {}",)
    assert find_message(Log(LogLevel.NOTICE, "TOTEM", "Token has not been received in 2737 ms ")) is not None
    assert find_message(Log(LogLevel.NOTICE, "dcdb", "members: 1/1002")).source == "dfsm.c: dfsm_cpg_confchg_callback"
    assert find_message(Log(LogLevel.NOTICE, "TOTEM", "nobody says this")) is None


def test_only_the_lrm_can_lose_the_lock_of_its_node():
    text = "lost lock 'ha_agent_pve2_lock - can't get cfs lock"
    assert match_line("pve-ha-lrm", text).message.statuses
    assert not match_line("pve-ha-crm", text).message.statuses


def test_every_row_is_complete():
    for message in matcher.list_messages():
        assert message.source and message.programs and message.meaning.endswith("."), message
        assert all(map(matcher.compile_pattern, message.patterns))


def test_no_program_has_duplicate_patterns():
    for program in matcher.list_programs():
        assert len(set(TABLES[program])) == len(TABLES[program]), program
