"""Tests that the examples in the guide "What if?" run, and print what the guide shows."""

import doctest
import re
import shlex
import sys
from itertools import pairwise
from pathlib import Path
from unittest.mock import MagicMock

import pytest
from markdown_it import MarkdownIt

from tests.commands import run_totemviz
from tests.manual.reference import DOCS
from tests.paths import TESTS
from tests.tiers import mark_all_but

TEXT = (DOCS / "guides/what-if.md").read_text(encoding="utf-8")
BLOCKS = [block for block in MarkdownIt().parse(TEXT) if block.type == "fence"]
OUTPUTS = {block.content.strip(): following.content for block, following in pairwise(BLOCKS) if block.info == "sh"}
OPTIONS = sorted(set(re.findall(r"`(--[a-z]+ [^`]+)`", TEXT)))
CONF = TESTS / "protocols/corosync/data/proxmox-5-nodes.conf"


def get_block(language: str) -> str:
    (block,) = (block.content for block in BLOCKS if block.info == language)
    return block


@pytest.mark.slow
@pytest.mark.parametrize("command", mark_all_but(list(OUTPUTS)[::2], OUTPUTS, pytest.mark.nightly))
def test_output_begins_as_shown(command: str) -> None:
    """An ellipsis in the guide stands for any text."""
    result = run_totemviz(*shlex.split(command)[1:])
    pattern = ".*".join(map(re.escape, OUTPUTS[command].split("…")))
    assert re.match(pattern, result.stdout, re.DOTALL), result.stdout + result.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    "options", [pytest.param(each, marks=pytest.mark.nightly) if "--runs" in each else each for each in OPTIONS]
)
def test_options_in_the_text_are_valid(options: str) -> None:
    arguments = [CONF if word == "corosync.conf" else word for word in shlex.split(options)]
    command = ["run", "--for", "1ms"] if "--runs" in arguments else ["export", "--share"]
    if "qdevice_power" in options:
        arguments.append("--qdevice")
    result = run_totemviz(*command, *arguments)
    assert result.returncode == 0, result.stderr


@pytest.mark.slow
def test_python_session_is_current(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    session = doctest.DocTestParser().get_doctest(get_block("pycon"), {}, "what-if.md", None, 0)
    assert doctest.DocTestRunner().run(session).failed == 0


@pytest.mark.nightly
def test_script_plots_the_downtime(monkeypatch: pytest.MonkeyPatch) -> None:
    matplotlib = MagicMock()
    monkeypatch.setitem(sys.modules, "matplotlib", matplotlib)
    monkeypatch.setitem(sys.modules, "matplotlib.pyplot", matplotlib.pyplot)
    exec(get_block("python"), {})
    (timeouts_ms, downtimes_s, _), (_, waits_s, _) = (call.args for call in matplotlib.pyplot.plot.call_args_list)
    assert all(120 < downtime_s < 160 for downtime_s in downtimes_s[:-1])
    assert downtimes_s[-1] > 300
    assert waits_s[:-1] == [pytest.approx(2.2 * token_ms / 1000, abs=1) for token_ms in timeouts_ms[:-1]]


def test_script_fails_a_node_that_every_cluster_has() -> None:
    assert re.findall(r"node=(\d+)", get_block("python")) == ["2"]
