"""What a person can do to a cluster: typed commands, with the moment they take effect.

One class says all about one of them: its fields, what makes it impossible (``problem``) and what it does to the world
(``do``); ``texts.toml`` has its words. Writing both, the class in one of these files, one per subject, is all it takes
to have it in scenarios; a row in ``tui/screens/fault_menu.toml`` puts it into the menu.

Scenario + interventions is the whole save file. In a scenario's TOML each is a table ``[[interventions]]`` whose
``action`` names the struct; ``at`` is the virtual time; ``after_event`` and ``after_step``, written when a run is
saved, are the exact place.
"""
# ruff: noqa: F403 - whatever these files define is an intervention

from __future__ import annotations

from collections.abc import Iterator
from functools import reduce
from operator import or_
from typing import TYPE_CHECKING, TypeAlias

from totemviz.sim.interventions.base import Intervention as Intervention
from totemviz.sim.interventions.config import *
from totemviz.sim.interventions.disks import *
from totemviz.sim.interventions.files import *
from totemviz.sim.interventions.guests import *
from totemviz.sim.interventions.ha import *
from totemviz.sim.interventions.hosts import *
from totemviz.sim.interventions.network import *


def _kinds(base: type[Intervention]) -> Iterator[type[Intervention]]:
    for kind in base.__subclasses__():
        yield from _kinds(kind) if kind.__subclasses__() else (kind,)


KINDS = {str(kind.__struct_config__.tag): kind for kind in _kinds(Intervention)}
"""Every intervention by its ``action``: the classes that are nobody's base."""

if TYPE_CHECKING:
    AnyIntervention: TypeAlias = Intervention
else:
    AnyIntervention = reduce(or_, KINDS.values())
    """Their union, which msgspec needs to read one."""
