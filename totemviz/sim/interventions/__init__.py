"""Interventions, or actions: the faults and commands that can be applied to a simulated cluster.

Each intervention is a class that defines its fields, its validation (`validate_fields`), and its effect (`apply`). To
add one, follow the recipe in `CONTRIBUTING.md`. `totemviz run --actions` shows the class and module docstrings to
users.

In a scenario file, each intervention is an `[[interventions]]` table in which `action` selects the class.
"""
# ruff: noqa: F403 - every intervention class is re-exported

from collections.abc import Iterator
from functools import reduce
from operator import or_
from typing import TYPE_CHECKING

from totemviz.sim.interventions.base import Intervention as Intervention
from totemviz.sim.interventions.config import *
from totemviz.sim.interventions.disks import *
from totemviz.sim.interventions.files import *
from totemviz.sim.interventions.guests import *
from totemviz.sim.interventions.ha import *
from totemviz.sim.interventions.hosts import *
from totemviz.sim.interventions.messages import *
from totemviz.sim.interventions.network import *


def _iter_leaf_classes(base: type[Intervention]) -> Iterator[type[Intervention]]:
    for subclass in base.__subclasses__():
        if subclass.__subclasses__():
            yield from _iter_leaf_classes(subclass)
        else:
            yield subclass


INTERVENTION_TYPES = {str(kind.__struct_config__.tag): kind for kind in _iter_leaf_classes(Intervention)}
"""All concrete intervention classes, by their `action` tag."""

if TYPE_CHECKING:
    type AnyIntervention = Intervention
else:
    AnyIntervention = reduce(or_, INTERVENTION_TYPES.values())
    """The union of all intervention classes, which msgspec needs for decoding."""
