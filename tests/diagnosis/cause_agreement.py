"""Compares the causes that the report reads from the finding graph with those of the events behind the cards."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from totemviz.diagnosis.incident import Diagnosis, Finding
from totemviz.diagnosis.incident.timeline_events import build_episodes
from totemviz.replay.logs.events_from_lines import DraftEvent

_SIGNS_OF_A_FAILURE = ("token_lost", "node_unreachable", "qdevice_unreachable", "ha_without_watchdog")
"""The kinds whose card can come before any card that shows their cause, and then has no arrow."""


def iter_ancestors(draft: DraftEvent) -> Iterator[DraftEvent]:
    """Yield an event and its causes, as far as the timeline keeps them."""
    yield draft
    if draft.cause not in (None, draft) and draft.cause.order <= draft.order:
        yield from iter_ancestors(draft.cause)


def find_disagreements(diagnosis: Diagnosis) -> Iterator[str]:
    """Describe each arrow between findings that the graph lacks, and each explained finding that lacks its arrow."""
    shown, trace = build_episodes(diagnosis).by_finding, diagnosis.graph.trace_causes
    owners: defaultdict[DraftEvent, set[Finding]] = defaultdict(set)
    for finding, drafts in shown.items():
        for draft in drafts:
            owners[draft].add(finding)
    for draft, effects in owners.items():
        causes = next((owners[each] for each in iter_ancestors(draft) if each is not draft and each in owners), None)
        if causes and all(causes.isdisjoint(trace(effect)) for effect in effects):
            yield f"only the cards link {min(each.kind for each in causes)} to {min(each.kind for each in effects)}"
    for effect in diagnosis.events:
        if not shown.get(effect) or effect.kind in _SIGNS_OF_A_FAILURE:
            continue
        drawn = {each for draft in shown[effect] for step in iter_ancestors(draft) for each in owners.get(step, ())}
        reported = [cause for cause in trace(effect)[:-1] if shown.get(cause)]
        is_same_change = effect.kind == "node_vanished" and all(cause.kind == "split" for cause in reported)
        if reported and drawn.isdisjoint(reported) and not is_same_change:
            yield f"only the report links {reported[-1].kind} to {effect.kind}"
