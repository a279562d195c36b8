"""Every line our machines can print is in the tables. ``tests/sim/test_golden`` looks for what runs really say."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

import totemviz
from totemviz.diagnosis.incident.finding import KINDS
from totemviz.logcatalog import matcher
from totemviz.logcatalog.matcher import meaning_of, read
from totemviz.totem.effects import Level, Log

ROOT = Path(totemviz.__file__).parent
ROOMS = ("totem", "corosync", "pmxcfs", "ha", "sim")
LOGGING = {"log", "_log", "notice", "critical", "_notice", "_critical", "_debug", "Log"}
SAID_IN_FULL = {"LeaveGroupError", "DatabaseError", "WireError", "PacketError", "DuplicateVmidError"}
SAID_IN_FULL |= {"MalformedMessageError", "MalformedIndexError", "MalformedRingError"}
WILD = "\0"
"""Stands for what a line holds that cannot be read from the source."""


def texts(node: ast.expr, scope: dict[str, list[ast.expr]]) -> Iterator[str]:
    """What a string expression can become."""
    match node:
        case ast.Constant(value=str() as value):
            yield value
        case ast.JoinedStr(values=values):
            found = [""]
            for value in values:
                inner = value.value if isinstance(value, ast.FormattedValue) else value
                known = isinstance(inner, ast.Name | ast.Constant)
                parts = (list(texts(inner, scope)) if known else []) or [WILD]
                found = [before + part for before in found for part in parts]
            yield from found
        case ast.IfExp(body=body, orelse=orelse):
            yield from texts(body, scope)
            yield from texts(orelse, scope)
        case ast.Name(id=name):
            values = scope.get(name, [])
            last = ast.walk(values[-1]) if values else ()
            grows = any(isinstance(part, ast.Name) and part.id == name for part in last)
            earlier = {**scope, name: values[:-1] if grows else []}
            for value in values[-1:] if grows else values:
                yield from texts(value, earlier)


def lines_of(path: Path) -> Iterator[tuple[str, int]]:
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
                if name in LOGGING or (name in SAID_IN_FULL and "sim" not in path.parts):
                    for text in texts(node.args[-1], scope):
                        yield text, node.lineno


TABLES = matcher.TABLES | {"ha": (*matcher.TABLES["pve-ha-crm"], *matcher.TABLES["kernel"])}
OF_HA = ("ha.py", "watchdog.py")


def places() -> Iterator[tuple[str, str, str]]:
    """Where, what, and the table it should be in."""
    for room in ROOMS:
        for path in sorted((ROOT / room).rglob("*.py")):
            table = "pmxcfs" if room == "pmxcfs" else "ha" if room == "ha" or path.name in OF_HA else "corosync"
            for text, line in lines_of(path):
                if text.strip(WILD):
                    yield f"{room}/{path.name}:{line}", text.rstrip(), table


def fits(text: str, template: str) -> bool:
    """Whether some text can be both: a line with ``WILD`` in it, and a template with ``{}`` in it."""

    @cache
    def both(i: int, j: int) -> bool:
        if i < len(text) and text[i] == WILD:
            return both(i + 1, j) or (j < len(pattern) and both(i, j + 1))
        if j < len(pattern) and pattern[j] == WILD:
            return both(i, j + 1) or (i < len(text) and both(i + 1, j))
        if i == len(text) or j == len(pattern):
            return i == len(text) and j == len(pattern)
        return text[i] == pattern[j] and both(i + 1, j + 1)

    pattern = template.replace("{}", WILD)
    begins_with_any = template.startswith("{}") and text[0] != WILD  # nearly everything would fit
    return (not begins_with_any or max(template.split("{}"), key=len) in text) and both(0, 0)


def test_every_line_in_the_sources_has_a_meaning():
    found = list(places())
    assert len(found) > 120
    unknown = [
        f"{place}: {text.replace(WILD, '{}')}"
        for place, text, table in found
        if not any(fits(text, line) for line in TABLES[table])
    ]
    assert not unknown, "add these to totemviz/trace/loglines"


def test_the_most_telling_template_wins():
    loss = Log(Level.DEBUG, "TOTEM", "The token was lost in the COMMIT state.")
    assert meaning_of(loss).source == "totemsrp.c: timer_function_orf_token_timeout"
    assert meaning_of(Log(Level.DEBUG, "VOTEQ", "ATB_LOWEST decision: 1")) == "ATB_LOWEST decision: {}"
    assert meaning_of(Log(Level.NOTICE, "TOTEM", "Token has not been received in 2737 ms ")) is not None
    assert meaning_of(Log(Level.NOTICE, "dcdb", "members: 1/1002")).source == "dfsm.c: dfsm_cpg_confchg_callback"
    assert meaning_of(Log(Level.NOTICE, "TOTEM", "nobody says this")) is None


@pytest.mark.parametrize(
    ("text", "of_the_lrm", "of_the_crm"),
    [
        ("status change active => lost_agent_lock", "node's LRM", "node's CRM"),
        ("lost lock 'ha_manager_lock - cfs lock update failed - Permission denied", "is reset", "resets no node"),
        ("successfully acquired lock 'ha_manager_lock'", "", "is the HA master now"),
        ("successfully acquired lock 'ha_agent_pve2_lock'", "holds its HA lock", "counts as fenced"),
    ],
)
def test_a_line_means_what_its_program_means(text, of_the_lrm, of_the_crm):
    lrm, crm = (read(program, text).meaning for program in ("pve-ha-lrm", "pve-ha-crm"))
    assert of_the_lrm in lrm.text and of_the_crm in crm.text
    assert lrm == crm, "rules ask for one template"


@pytest.mark.parametrize("program", ["corosync", "pmxcfs", "pve-ha-lrm", "watchdog-mux"])
def test_tables_are_tidy(program):
    for line in matcher.TABLES[program]:
        assert re.match(r".*\.(c|pm|pl)\b", line.source), line
        assert line.text.endswith((".", "?")), line


def test_a_name_is_that_of_lines_and_somebody_asks_for_it():
    sources = "".join(path.read_text(encoding="utf-8") for path in ROOT.rglob("*.py"))
    asked_for = {name for kind in KINDS.values() for name in kind.lines}
    assert asked_for.union(re.findall(r"\brow\.([A-Z]\w+)", sources)) == vars(matcher.row).keys()


def test_no_table_has_a_line_twice():
    for name, table in matcher.TABLES.items():
        assert len(set(table)) == len(table), name
