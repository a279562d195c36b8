"""Tests that the scenarios pass with the real `totem` code and detect every mutant."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.protocols.totem.mutants import MUTANTS, Mutant, apply_mutant
from tests.protocols.totem.scenarios import SCENARIOS


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.__name__)
def test_scenario_passes_without_mutation(scenario: Callable[[], None]) -> None:
    scenario()


@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name.replace(" ", "-"))
def test_mutant_is_detected(mutant: Mutant) -> None:
    with apply_mutant(mutant), pytest.raises(Exception) as failure:
        mutant.detected_by()
    assert not isinstance(failure.value, NameError), "the mutant uses a name that no longer exists"


def test_mutant_is_reverted() -> None:
    before = MUTANTS[0].function.__code__
    with apply_mutant(MUTANTS[0]):
        assert MUTANTS[0].function.__code__ is not before
    assert MUTANTS[0].function.__code__ is before
