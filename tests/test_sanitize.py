"""Tests that control characters are escaped, and that no module bypasses the escaping."""

import ast
import io
import json
import re
from pathlib import Path

import pytest
from rich.cells import cell_len

import totemviz
from tests import commands
from totemviz.sanitize import SanitizingStream, escape_controls, escape_controls_multiline, sanitize_paste
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import create_palette
from totemviz.views.drawing.text import fit_text
from totemviz.views.drawing.theme import DARK
from totemviz.views.svg.glyph_paths import CELL_WIDTH_PX
from totemviz.views.svg.renderer import render_canvas_svg

PACKAGE = Path(totemviz.__file__).parent

HOSTILE = "\x1b]52;c;Y3VybA==\x07\r\x9b2J\x7f\u202e\u2066\u200f\u2028\ud800"
"""One of each: a clipboard sequence, CR, C1, DEL, bidi, line separator, and surrogate."""

ALLOWED_WRITERS = {
    "sanitize.py",
    "activities/exercises/program.py",  # It only captures the learner's output, in a child process without a terminal.
    "cli/output.py",
    "jobs/process_pool.py",
    "tui/terminal/line_filters.py",
    "tui/terminal/textual_internals.py",
    "tui/app.py",
    "tui/base_app.py",
    "tui/exercises/screen.py",  # It hands the terminal to the user's editor.
    "views/drawing/text.py",
    "web/__main__.py",
    "web/textual_driver.py",
    "web/dependencies.py",
}
"""The modules that can write to the terminal.

Textual's output passes through `tui/terminal/line_filters.py`. The `web` modules are the browser's Textual driver and
build scripts whose output is captured. `tui/terminal/textual_internals.py` only imports a type. The app uses its
driver only for the frame throttle and the browser's file picker.
`jobs/process_pool.py` only passes on the stream. The console in `views/drawing/text.py` only wraps text.
"""
ALLOWED_SUBPROCESS_USERS = {"version.py"}
"""The modules that run another program and capture its output."""


def test_control_characters_are_escaped_as_in_json():
    assert escape_controls("a\x1b[2J\n\u202eb\x9b") == r"a\u001b[2J\n\u202eb\u009b"
    assert escape_controls_multiline("a\n\tb\rc") == "a\n\tb\\rc"
    assert escape_controls(HOSTILE).isprintable()
    assert escape_controls(escape_controls(HOSTILE)) == escape_controls(HOSTILE)
    printable = "Zoë, 東京, ⏳ ✖ … “pve1”"
    assert escape_controls(printable) == printable
    assert json.loads(escape_controls(json.dumps([HOSTILE], ensure_ascii=False))) == [HOSTILE]


TYPED_WIDTHS = {
    "\u26a0\ufe0f": 2,  # A warning sign.
    "1\ufe0f\u20e3": 2,  # A keycap.
    "\U0001f469\U0001f3fd\u200d\U0001f4bb": 2,  # A technologist with a skin tone.
    "\U0001f1e9\U0001f1ea": 2,  # The flag of Germany.
    "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f": 2,  # The flag of Scotland.
    "\u845b\U000e0100": 2,  # A variant of a kanji.
    "\u0645\u06cc\u200c\u0631\u0648\u062f \u0647\u0645": 8,  # Persian.
    "\u0915\u094d\u200c\u0937": 2,  # Devanagari.
    "Zoe\u0308": 3,  # An umlaut, as macOS writes it in file names.
}


@pytest.mark.parametrize(("text", "width"), TYPED_WIDTHS.items(), ids=range(len(TYPED_WIDTHS)))
def test_text_appears_as_typed_and_keeps_the_columns(text, width):
    assert escape_controls(f"{text}\xa0!") == sanitize_paste(f"\ufeff{text}\xa0!\n") == f"{text}\xa0!"
    canvas = Canvas(16, 1)
    canvas.put(12, 0, "end")
    assert canvas.put(1, 0, text) == 1 + width
    assert canvas.get_text(0) == f" {text}{' ' * (11 - width)}end "
    assert [cell_len(fit_text(text * 9, room)) for room in range(9)] == list(range(9))
    svg = render_canvas_svg(canvas, create_palette(DARK), "")
    pieces = re.findall(r'<text x="(\d+)"[^>]*>([^<]*)', svg)
    assert pieces == [(str(CELL_WIDTH_PX), text), (str(12 * CELL_WIDTH_PX), "end")]


@pytest.mark.parametrize("text", ["a\u200d", "\u200da", "\ufe0f", "\u0301a", "東e\u0301", "a\u200d\u200d"])
def test_a_stray_joiner_or_accent_does_not_shift_a_row(text):
    canvas = Canvas(8, 1)
    canvas.put(1, 0, text)
    assert cell_len(canvas.get_text(0)) == 8


def test_sanitizing_stream_escapes_text_and_bytes():
    output = io.StringIO()
    stream = SanitizingStream(output)
    print(f"a{HOSTILE}", file=stream)
    stream.buffer.write(b"b\x1b[m\xff\n")
    assert output.getvalue() == f"a{escape_controls(HOSTILE)}\nb\\u001b[m\\xff\n"


def _find_terminal_writes(tree: ast.AST) -> list[str]:
    """Return the names in a module that could write to the terminal without escaping."""
    uses = []
    calls = [node for node in ast.walk(tree) if isinstance(node, ast.Call) and isinstance(node.func, ast.Name)]
    # A getattr only probes the browser driver for a feature.
    probed = {id(call.args[0]) for call in calls if call.func.id == "getattr"}
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            name = f"{node.value.id}.{node.attr}"
            if name in {"click.echo", "click.secho", "click.progressbar", "click.prompt", "click.confirm", "os.system"}:
                uses.append(name)
            if node.value.id == "sys" and node.attr in {"stdout", "stderr", "__stdout__", "__stderr__"}:
                uses.append(name)
        if (
            isinstance(node, ast.Attribute)
            and node.attr in {"terminal", "_driver", "_writer_thread"}
            and id(node) not in probed
        ):
            uses.append(node.attr)
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in {"print", "input"}:
            uses.append(node.func.id)
        if isinstance(node, ast.Import | ast.ImportFrom):
            names = {alias.name for alias in node.names} | {getattr(node, "module", "") or ""}
            uses += names & {"subprocess", "pty", "echo", "secho", "stdout", "stderr", "rich.console"}
    return uses


@pytest.mark.slow
def test_only_allowed_modules_write_to_terminal():
    uses_by_module = {
        path.relative_to(PACKAGE).as_posix(): _find_terminal_writes(ast.parse(path.read_text(encoding="utf-8")))
        for path in PACKAGE.rglob("*.py")
    }
    assert {
        name: uses
        for name, uses in uses_by_module.items()
        if uses and name not in ALLOWED_WRITERS | ALLOWED_SUBPROCESS_USERS
    } == {}
    assert all(uses_by_module[name] for name in ALLOWED_WRITERS), "the search finds what it looks for"


@pytest.mark.parametrize("arguments", [["lint", "FILE"], ["run", "--until", "FILE", "--headless"], ["lesson", "FILE"]])
def test_error_message_is_one_line_without_control_characters(arguments):
    name = HOSTILE[:-1].replace("\0", "") + "\nforged: all is well"
    result = commands.run_totemviz(*(name if word == "FILE" else word for word in arguments))
    assert (result.returncode, result.stdout, result.stderr.count("\n")) == (2, "", 1)
    assert result.stderr.removesuffix("\n").isprintable()
