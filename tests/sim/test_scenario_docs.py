"""Tests for the scenario reference that `totemviz run --actions` prints."""

from itertools import takewhile
from pathlib import Path

import msgspec
import pytest

from totemviz.events.events import Intervened
from totemviz.sim.interventions import INTERVENTION_TYPES, Intervention
from totemviz.sim.scenario import Scenario
from totemviz.sim.scenario_docs import EXAMPLE_SCENARIO, WIDTH, render_scenario_reference
from totemviz.sim.scenario_files import load_scenario, load_scenario_text
from totemviz.sim.world import World


@pytest.mark.slow
def test_example_scenario_runs(tmp_path: Path) -> None:
    lines = list(render_scenario_reference())
    printed = "\n".join(line[4:] for line in lines if line.startswith("    "))
    assert EXAMPLE_SCENARIO.replace("\n\n", "\n") in printed
    (tmp_path / "example.toml").write_text(EXAMPLE_SCENARIO, encoding="utf-8")
    world = World(*load_scenario(tmp_path / "example.toml"))
    world.run_until(int(world.scenario.stop_after))
    assert [event.body.action for event in world.timeline if isinstance(event.body, Intervened)] == [
        "stall_disk",
        "write",
    ]


def test_reference_lists_every_field_and_fits_the_terminal() -> None:
    lines = list(render_scenario_reference())
    assert max(map(len, lines)) <= WIDTH
    text = "\n".join(lines)
    sections = [field.type for field in msgspec.structs.fields(Scenario) if isinstance(field.default, msgspec.Struct)]
    for name in INTERVENTION_TYPES:
        assert f"\n{name}\n" in text
    for kind in (*sections, *INTERVENTION_TYPES.values()):
        for field in set(kind.__struct_fields__) - set(Intervention.__struct_fields__):
            assert f" {field} = " in text, f"{kind.__name__}.{field}"


def test_listed_defaults_are_those_of_an_empty_file() -> None:
    section = "\n".join(render_scenario_reference()).split("Top-level settings\n")[1]
    listed = " ".join(takewhile(lambda line: not line.startswith(" " * 6), section.splitlines()))
    defaults = "\n".join(setting.strip() for setting in listed.split(","))
    assert "idle_writes" in defaults
    assert load_scenario_text(defaults, Path("listed.toml"))[0] == load_scenario_text("", Path("empty.toml"))[0]
