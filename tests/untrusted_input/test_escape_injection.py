"""Tests that untrusted text can't send escape sequences through tabs, dialogs, or the clipboard."""

import base64
import json
import re
from typing import Any

import pytest

from tests.untrusted_input.pty_process import ESCAPE, PtyProcess
from totemviz.session.simulation import Simulation
from totemviz.sim.host.initial_database import CLUSTER_ID
from totemviz.sim.interventions import WriteFile
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.units import SECOND

INJECTION = "\x1b[2J\x1b]0;owned\x07\x9b5m\u202e\x7f[@click=app.quit]x[/][link=http://x]\r"
TEXT_FIELDS = {"title", "name", "text", "letter", "host_model", "disk", "transport", "machine", "process", "subsystem"}

END = "\x1b[F"
CTRL_P = "\x10"

PAGE_TEXTS = {
    "3": "more lap",
    "4": "event ",
    "\x10show the packet\r": "target_nodeid",
    "\x10source code\r": "no source code for",
    "\x10show the files\r": CLUSTER_ID.decode().strip(),  # No path is intact, so the first file opens.
    "\x10node's details\r": "send queue",
    "\x10show the log\r": "Unknown source",
    "2": "owned",
    "y": "owned",
    "1": "token ring",
}
"""The keys that open each page (`\\x10` is Ctrl+P), and a text that shows that the page has been drawn."""

DIALOG_TEXTS = {"?": "Help and glossary", "\x10choose a run\r": "enter compare", "\x10filter the\r": "Filter by words"}
"""The keys that open the help, the comparison menu, and the filter, and a text that shows that each is open."""


def inject_escapes(value: Any, key: str = "") -> Any:
    """Return a decoded event with escape sequences added to each of its free-text fields."""
    if isinstance(value, dict):
        return {name: inject_escapes(item, name) for name, item in value.items()}
    if isinstance(value, list):
        return [inject_escapes(item, key) for item in value]
    return INJECTION[:40] + value + INJECTION if isinstance(value, str) and key in TEXT_FIELDS and value else value


@pytest.fixture(scope="module")
def hostile_run(tmp_path_factory):
    """Return the path of a saved run whose names, titles, and log messages contain escape sequences."""
    scenario = Scenario(seed=3)
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.warm_up()
    session.intervene(WriteFile(node=1))
    session.advance(SECOND)
    path = tmp_path_factory.mktemp("run") / f"{INJECTION.replace('/', '')}.jsonl"
    lines = (
        json.dumps(inject_escapes(json.loads(line)), ensure_ascii=False) for line in session.timeline.encode_jsonl()
    )
    path.write_text("\n".join(lines) + "\n")
    return path


@pytest.mark.slow
def test_no_tab_or_dialog_emits_injected_escapes(hostile_run, tmp_path):
    env = {"TOTEMVIZ_STATE_DIR": str(tmp_path), "TOTEMVIZ_CONFIG": str(tmp_path / "c.toml")}
    with PtyProcess("replay", str(hostile_run), env=env) as terminal:
        terminal.wait_until_shown("Details")
        terminal.press(f"4{END}")
        terminal.wait_for(lambda: re.search(r"event (\d\D\d{3}) of \1", terminal.screen))
        terminal.press("n")
        for key, expected in PAGE_TEXTS.items():
            terminal.press(key)
            terminal.wait_until_shown(expected)
        terminal.wait_for_output(r"\u001b[2J")
        terminal.press(f"{CTRL_P}copy the view\r")
        terminal.wait_until_shown("has been copied")
        for keys, expected in DIALOG_TEXTS.items():
            terminal.press(keys)
            terminal.wait_until_shown(expected)
            terminal.press(ESCAPE)
            terminal.wait_until_hidden(expected)
        terminal.press(CTRL_P)
        terminal.wait_until_shown("Search for a command")
        terminal.press("owned")
        terminal.wait_until_shown("No matches found")
        terminal.press(ESCAPE)
        terminal.wait_until_hidden("No matches found")
        assert terminal.quit() == 0
    assert terminal.find_unexpected_controls() == set()
    assert b"]0;owned\x07" not in terminal.output
    copied = re.findall(rb"\x1b]52;c;([^\x07]*)\x07", terminal.output)
    assert copied
    assert all(b"\x1b" not in base64.b64decode(text) for text in copied)
