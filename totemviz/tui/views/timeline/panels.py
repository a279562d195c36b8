"""The division of a scene into panels: one for each run and, in a comparison, one for what both runs share."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from typing import TypeAlias

from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.analysis.history.step_graph import find_nearest_causes
from totemviz.tui.views.timeline.scene import DisplayedRun, TimelineScene

Causes: TypeAlias = dict[IncidentStep, list[IncidentStep]]


@dataclass(frozen=True)
class Panel:
    """The steps of one horizontal part of the Timeline view.

    Attributes:
        run: The run that supplies the lanes. The shared panel uses the first run.
        steps: All steps of the run's incident, in time order.
        card_steps: The steps that get their card in this panel.
        causes: The nearest causes of each step. A cause can have its card in the shared panel.
        is_shared: Whether the panel shows what is the same in both runs.
    """

    run: DisplayedRun
    steps: list[IncidentStep]
    card_steps: list[IncidentStep]
    causes: Causes
    is_shared: bool = False

    @property
    def has_side_chains(self) -> bool:
        """Whether an arrow has to pass over a card, because a cause isn't the previous card."""
        positions = {step: index for index, step in enumerate(self.card_steps)}
        return any(
            positions.get(cause, index - 1) != index - 1
            for step, index in positions.items()
            for cause in self.causes.get(step, ())
        )


def divide_into_panels(scene: TimelineScene) -> list[Panel]:
    """Return the panels of a scene from top to bottom. If there is a shared panel, it comes first."""
    shared = scene.shared_steps
    own_panels = [
        Panel(run, steps, [step for step in steps if step not in shared and step not in shared.values()], _link(steps))
        for run, steps in zip(scene.runs, scene.steps, strict=True)
    ]
    if not shared:
        return own_panels
    first, second = ([step for step in panel.steps if step not in panel.card_steps] for panel in own_panels)
    in_second = {(shared[cause], shared[step]) for step, causes in _link(second).items() for cause in causes}
    in_both = {step: [cause for cause in causes if (cause, step) in in_second] for step, causes in _link(first).items()}
    return [Panel(scene.runs[0], first, first, in_both, is_shared=True), *own_panels]


def _link(steps: list[IncidentStep]) -> Causes:
    # Notes and deadlines are created for each picture and have no causes, so leave them out of the cache key.
    recorded = tuple(step for step in steps if step.event_id >= 0)
    return _link_cached(recorded, tuple(len(step.causes) for step in recorded))


@lru_cache(maxsize=32)
def _link_cached(steps: tuple[IncidentStep, ...], _cause_counts: tuple[int, ...]) -> Causes:
    """Return the result of `find_nearest_causes`. The counts make the cache notice a new cause."""
    return find_nearest_causes(list(steps))
