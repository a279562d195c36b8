"""Challenges: outages that the learner diagnoses from logs and status output.

The `diagnose` lesson can present several outages, which are called its variants. Each challenge is that lesson with one
variant. Challenges are numbered in the order of the variants file, because a variant's name would give away its cause.
"""

from pathlib import Path
from random import Random
from typing import NamedTuple

import msgspec

from totemviz.activities.lessons.outage_variants import LessonVariant
from totemviz.activities.lessons.schema import Lesson

CHALLENGE_LESSON = "diagnose"
"""The lesson whose variants are the challenges."""

CHALLENGE_PREFIX = "challenge-"

HA_MASTER = 1
"""The node ID of the HA master. No outage is aimed at it, because replacing the master takes two more minutes."""

_WRITTEN_VICTIM = 2
"""The ID of the node that most outages in the variants file affect, before the nodes are shuffled."""


class Challenge(NamedTuple):
    """A numbered outage that the learner diagnoses. Get instances from `list_challenges`.

    Attributes:
        number: The number of the challenge, starting at 1.
        base: The lesson `CHALLENGE_LESSON`, which has one variant (a hidden outage) for each challenge.
    """

    number: int
    base: Lesson

    @property
    def name(self) -> str:
        """The name on the command line and in saved progress, such as "challenge-3"."""
        return f"{CHALLENGE_PREFIX}{self.number}"

    @property
    def title(self) -> str:
        """The title for menus, such as "Challenge 3"."""
        return f"Challenge {self.number}"

    @property
    def summary(self) -> str:
        """The problem report that the learner receives, which describes the symptom but not the cause."""
        return self._variant.remap_nodes(self._node_order).call

    def build_lesson(self) -> Lesson:
        """Return the lesson that plays this challenge. The result is the same every time."""
        scenario = msgspec.structs.replace(self.base.scenario, title=self.title.lower())
        lesson = msgspec.structs.replace(self.base, path=Path(self.name), title=self.title, scenario=scenario)
        lesson = lesson.for_variant(self._variant, self._node_order).with_shuffled_choices(self.number)
        return msgspec.structs.replace(lesson, variants=())  # Otherwise, a second attempt would pick another variant.

    @property
    def _variant(self) -> LessonVariant:
        return self.base.variants[self.number - 1]

    @property
    def _node_order(self) -> list[int]:
        """The new IDs of nodes 1, 2, and so on. They are shuffled so that the affected node varies."""
        nodeids = range(1, self._variant.node_count + 1)
        order = sorted(nodeids, key=lambda nodeid: Random(f"{self.name}/{nodeid}").random())
        victim = order[_WRITTEN_VICTIM - 1]
        if victim == HA_MASTER:
            order.append(order.pop(0))  # Rotate the order, so that another node becomes the victim.
        return order


def list_challenges(base: Lesson) -> list[Challenge]:
    """Return all challenges in order. `base` is the result of `find_lesson(CHALLENGE_LESSON)`."""
    return [Challenge(number, base) for number in range(1, len(base.variants) + 1)]


def is_challenge(lesson: Lesson) -> bool:
    """Return whether the lesson was built from a challenge."""
    return lesson.variant is not None and lesson.name.startswith(CHALLENGE_PREFIX)
