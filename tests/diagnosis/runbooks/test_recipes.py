"""Recipes read well, and every text that names one names one that exists."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from totemviz.diagnosis.runbooks import filled, names, recipe, told

ROOT = Path(__file__).parents[3]


def test_a_text_has_the_recipes_that_it_names() -> None:
    assert filled('Before that disarm HA: {{ runbook("disarm-ha") }}').startswith(
        "Before that disarm HA: `ha-manager crm-"
    )
    assert filled("{{ node }} is offline", {"node": "pve2"}) == "pve2 is offline"
    with pytest.raises(KeyError, match="no-such-recipe"):
        filled('{{ runbook("no-such-recipe") }}')


def test_the_admins_own_words_can_be_known() -> None:
    assert "systemctl stop pve-cluster" in told("replace-database", NODE="pve3")
    assert recipe("replace-database").commands()[0] == ("NODE", "systemctl stop pve-cluster")


@pytest.mark.parametrize("name", names())
def test_a_recipe_reads_as_plain_text(name: str) -> None:
    """Its marks are all understood; its text can stand in a sentence that is filled by ``str.format``."""
    assert not re.search(r"[{}\n]|  |`[^`]*#|# ", told(name))
    assert told(name).count("`") == 2 * len(recipe(name).commands())
    assert recipe(name).title[0].isupper()


def test_every_recipe_that_a_text_or_the_program_names_exists() -> None:
    files = (*(ROOT / "totemviz").rglob("*.py"), *ROOT.glob("totemviz/**/*.toml"), *ROOT.glob("lessons/**/*.toml"))
    named = {
        (name, file.name)
        for file in files
        for name in re.findall(
            r"""\btold\("([^"]+)"|\{\{ runbook(?:_steps)?\(["']([a-z]+(?:-[a-z]+)+)""", file.read_text(encoding="utf-8")
        )
    }
    assert sorted((name, file) for names_, file in named for name in names_ if name and name not in names()) == []
