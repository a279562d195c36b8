"""Tests that runbooks render cleanly, and that every reference to a runbook is valid."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from totemviz.diagnosis.runbooks import list_runbooks, load_runbook, render_advice, render_runbook

ROOT = Path(__file__).parents[3]


def test_references_are_expanded() -> None:
    assert "run `ha-manager crm-command arm-ha`." in render_advice('{{ runbook("disarm-ha") }}')
    assert render_advice("{{ node }} is offline", {"node": "pve2"}) == "pve2 is offline"
    with pytest.raises(KeyError, match="no-such-recipe"):
        render_advice('{{ runbook("no-such-recipe") }}')


def test_steps_are_numbered_but_warnings_are_not() -> None:
    assert [label for label, _ in load_runbook("remove-node").number_steps()] == ["Warning:", "1.", "2.", "3."]


def test_placeholders_can_be_filled_in() -> None:
    assert "systemctl stop pve-cluster" in render_runbook("replace-database", NODE="pve3")
    assert load_runbook("replace-database").list_commands()[0] == ("NODE", "systemctl stop pve-cluster")


@pytest.mark.parametrize("name", list_runbooks())
def test_runbook_renders_as_plain_text(name: str) -> None:
    """Check that no markup remains, so that the text can be embedded in a template."""
    assert not re.search(r"[{}\n]|  |`[^`]*#|# ", render_runbook(name))
    assert render_runbook(name).count("`") == 2 * len(load_runbook(name).list_commands())
    assert load_runbook(name).title[0].isupper()


def test_every_referenced_runbook_exists() -> None:
    files = (*(ROOT / "totemviz").rglob("*.py"), *ROOT.glob("totemviz/**/*.toml"), *ROOT.glob("lessons/**/*.toml"))
    named = {
        (name, file.name)
        for file in files
        for name in re.findall(
            r"""\brender_runbook\("([^"]+)"|\{\{ runbook(?:_steps)?\(["']([a-z]+(?:-[a-z]+)+)""",
            file.read_text(encoding="utf-8"),
        )
    }
    assert (
        sorted((name, file) for names_, file in named for name in names_ if name and name not in list_runbooks()) == []
    )
