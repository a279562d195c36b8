"""Every recipe was played as it stands, and holds. If you change one play it again: ``tests/interop/test_recipes.py``."""

from __future__ import annotations

from tests.interop.played import played, table
from tests.interop.script import Typed, steps
from tests.interop.situations import situations
from tests.test_advice import ROOT
from totemviz.diagnosis.runbooks import names, recipe


def test_what_is_advised_was_played_and_holds() -> None:
    results = played()
    said = {name: f"play it again: UPDATE_GOLDEN=1 pytest tests/interop -k {name}" for name in situations()}
    for name, situation in situations().items():
        if name in results and results[name].typed == situation.checksum():
            said[name] = "" if results[name].verdict == "holds" else f"it {results[name].verdict}: mend it"
    assert {name: why for name, why in said.items() if why} == {}


def test_every_command_of_a_recipe_was_typed() -> None:
    advised = {command for name in names() for command in recipe(name).commands()}
    played = [step for one in situations().values() for step in steps(one.do, one.commands())]
    assert sorted(advised - {step.advised for step in played if isinstance(step, Typed)}) == []


def test_readers_have_the_table_of_the_results() -> None:
    assert (ROOT / "assets/recipes.md").read_text(encoding="utf-8") == table(), "python -m tests.update_golden recipes"
