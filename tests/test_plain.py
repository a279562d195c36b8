"""Nothing raw reaches the terminal, and there is no way round the one place that sees to it."""

from __future__ import annotations

import ast
import io
import json
from pathlib import Path

import pytest

import totemviz
from tests import commands
from totemviz.sanitize import PlainStream, shown, shown_lines

PACKAGE = Path(totemviz.__file__).parent

HOSTILE = "\x1b]52;c;Y3VybA==\x07\r\x9b2J\x7f\u202e\u2066\u200b\u2028\ufeff\U000e0041\ud800"
"""One of every kind: clipboard, return, C1, DEL, text turned round, invisible, a line separator, half a character."""

WRITERS = {"plain.py", "cli/output.py", "tui/terminal/line_filters.py", "tui/terminal/frame_throttle.py"}
WRITERS |= {"web/__main__.py", "web/driver.py", "web/build.py", "web/paper_differences.py"}
"""Who may write to the terminal. Textual has the other way; what it is given goes through ``tui/terminal/line_filters.py``.

Of the page: Textual's driver there, and what runs while a page is built, whose output is caught.
"""
ASKS_GIT = {"version.py"}
"""Who starts another program; what that says is caught."""


def test_every_character_a_terminal_obeys_or_hides_is_shown_as_json_writes_it():
    assert shown("a\x1b[2J\n\u202eb\x9b") == r"a\u001b[2J\n\u202eb\u009b"
    assert shown_lines("a\n\tb\rc") == "a\n\tb\\rc"
    assert shown(HOSTILE).isprintable()
    assert shown(shown(HOSTILE)) == shown(HOSTILE)
    words = "Zoë, 東京, ⏳ ✖ … “pve1”"
    assert shown(words) == words
    assert json.loads(shown(json.dumps([HOSTILE], ensure_ascii=False))) == [HOSTILE]


def test_whoever_writes_to_a_guarded_stream_writes_plainly():
    kept = io.StringIO()
    stream = PlainStream(kept)
    print(f"a{HOSTILE}", file=stream)
    stream.buffer.write(b"b\x1b[m\xff\n")
    assert kept.getvalue() == f"a{shown(HOSTILE)}\nb\\u001b[m\\xff\n"


def _ways_round(tree: ast.AST) -> list[str]:
    """What in a module writes to a terminal without asking."""
    found = []
    calls = [node for node in ast.walk(tree) if isinstance(node, ast.Call) and isinstance(node.func, ast.Name)]
    asked = {id(call.args[0]) for call in calls if call.func.id == "getattr"}  # whether the page's can do something
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            name = f"{node.value.id}.{node.attr}"
            if name in {"click.echo", "click.secho", "click.progressbar", "click.prompt", "click.confirm", "os.system"}:
                found.append(name)
            if node.value.id == "sys" and node.attr in {"stdout", "stderr", "__stdout__", "__stderr__"}:
                found.append(name)
        if isinstance(node, ast.Attribute) and node.attr in {"_driver", "_writer_thread"} and id(node) not in asked:
            found.append(node.attr)
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in {"print", "input"}:
            found.append(node.func.id)
        if isinstance(node, ast.Import | ast.ImportFrom):
            names = {alias.name for alias in node.names} | {getattr(node, "module", "") or ""}
            found += names & {"subprocess", "pty", "echo", "secho", "stdout", "stderr", "rich.console"}
    return found


def test_no_module_but_the_one_writes_to_the_terminal():
    seen = {
        str(path.relative_to(PACKAGE)): _ways_round(ast.parse(path.read_text(encoding="utf-8")))
        for path in PACKAGE.rglob("*.py")
    }
    assert {name: ways for name, ways in seen.items() if ways and name not in WRITERS | ASKS_GIT} == {}
    assert all(seen[name] for name in WRITERS), "the search finds what it looks for"


@pytest.mark.parametrize("arguments", [["lint", "FILE"], ["run", "--until", "FILE", "--headless"], ["lesson", "FILE"]])
def test_error_lines_are_one_line_without_orders(arguments):
    name = HOSTILE[:-1].replace("\0", "") + "\nforged: all is well"
    done = commands.totemviz(*(name if word == "FILE" else word for word in arguments))
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)
    assert done.stderr.removesuffix("\n").isprintable()
