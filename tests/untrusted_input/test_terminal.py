"""What came from outside gives a real terminal no orders: on every page, in dialogs, in notices and when copied."""

from __future__ import annotations

import base64
import json
import re
from typing import Any

import pytest

from tests.untrusted_input.terminal import ESCAPE, Terminal
from totemviz.session.session import Simulation
from totemviz.sim.interventions import Write
from totemviz.sim.scenario import Scenario, cluster_conf
from totemviz.units import SECOND

ORDERS = "\x1b[2J\x1b]0;owned\x07\x9b5m\u202e\x7f[@click=app.quit]x[/][link=http://x]\r"
NAMES = {"title", "name", "text", "letter", "host_model", "disk", "transport", "machine", "process", "subsystem"}


def spoilt(value: Any, key: str = "") -> Any:
    """The same event with orders to the terminal in all that a stranger could write."""
    if isinstance(value, dict):
        return {name: spoilt(item, name) for name, item in value.items()}
    if isinstance(value, list):
        return [spoilt(item, key) for item in value]
    return ORDERS[:40] + value + ORDERS if isinstance(value, str) and key in NAMES and value else value


@pytest.fixture(scope="module")
def hostile_run(tmp_path_factory):
    """A saved run whose names, titles and logs are full of orders."""
    scenario = Scenario(seed=3)
    session = Simulation(scenario, cluster_conf(scenario))
    session.warm_up()
    session.intervene(Write(node=1))
    session.advance(SECOND)
    path = tmp_path_factory.mktemp("run") / f"{ORDERS.replace('/', '')}.jsonl"
    lines = (json.dumps(spoilt(json.loads(line)), ensure_ascii=False) for line in session.timeline.lines())
    path.write_text("\n".join(lines) + "\n")
    return path


def test_no_page_and_no_dialog_sends_what_came_from_outside(hostile_run, tmp_path):
    env = {"TOTEMVIZ_STATE_DIR": str(tmp_path), "TOTEMVIZ_CONFIG": str(tmp_path / "c.toml")}
    with Terminal("replay", str(hostile_run), env=env) as terminal:
        assert terminal.wait("owned")
        terminal.press("\x1b[F", "n", *"123456783c?", ESCAPE, "v", ESCAPE, "/", "x", ESCAPE)
        terminal.press("\x10", "owned")
        assert terminal.leave() == 0
    assert terminal.orders() == set()
    assert b"]0;owned\x07" not in terminal.output
    copied = re.findall(rb"\x1b]52;c;([^\x07]*)\x07", terminal.output)
    assert copied
    assert all(b"\x1b" not in base64.b64decode(text) for text in copied)
