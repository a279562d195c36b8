"""Tests that the scenarios pass with the real `totem` code and detect every mutant."""

from collections.abc import Callable

import pytest

from tests.protocols.totem.mutants import MUTANTS, Mutant, apply_mutant
from tests.protocols.totem.scenarios import SCENARIOS, ScenarioCheckError
from totemviz.protocols.totem.wire import WireError


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.__name__)
def test_scenario_passes_without_mutation(scenario: Callable[[], None]) -> None:
    scenario()


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name.replace(" ", "-"))
def test_mutant_is_detected(mutant: Mutant) -> None:
    """A check, an assertion, or the packet decoder must object. Any other error means a broken mutant."""
    with apply_mutant(mutant), pytest.raises((ScenarioCheckError, AssertionError, WireError)):
        mutant.detected_by()


def test_mutant_is_reverted() -> None:
    before = MUTANTS[0].function.__code__
    with apply_mutant(MUTANTS[0]):
        assert MUTANTS[0].function.__code__ is not before
    assert MUTANTS[0].function.__code__ is before
