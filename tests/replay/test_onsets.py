"""Tests that the headline of a recording doesn't report a problem as past at the moment at which it begins."""

import pytest

from tests.diagnosis.incident.test_timeline_events import CASES, open_files
from totemviz.diagnosis.incident.templates import load_finding_templates
from totemviz.diagnosis.incident.timeline_episodes import CARD_TEXTS
from totemviz.narration.headline import render_headline
from totemviz.state.cluster import ClusterState
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

LATER_VALUES = ("duration", "longest", "until", "restarted_at", "delay", "times", "rings")
"""The values of a finding that only the lines after its first one can show."""


def test_each_sentence_about_later_lines_has_an_onset() -> None:
    missing = []
    for (kind, case), texts in load_finding_templates().items():
        sentence = texts.template.partition(". ")[0]
        names = [name for name in LATER_VALUES if f"{{{{ {name}" in sentence]
        is_logged_afterward = kind == "process_not_scheduled"
        if names and kind in CARD_TEXTS and CARD_TEXTS[kind].summary and not (texts.onset or is_logged_afterward):
            missing.append((kind, case))
    assert not missing


def test_the_first_failure_of_a_flapping_link_is_not_counted_as_several() -> None:
    state = ClusterState()
    for event in open_files(CASES / "log-second-link-flaps" / "journal.txt").timeline:
        state.apply(event)
        if isinstance(event.body, ev.ProblemReported):
            break
    assert render_headline(state).startswith("Link 1 from pve4 to node 1 starts to flap.")


@pytest.mark.parametrize(
    ("kind", "nodes", "before", "after"),
    [
        ("one of them", (1, 3), "The token is about to be delayed, either because", "The token is late, either"),
        ("kept", (3,), "pve3 is about to hold the token for 1 s", "pve3 has the token and doesn't pass it on"),
        ("lost", (), "The token is about to be lost", "The token is lost somewhere"),
    ],
)
def test_a_token_is_not_late_when_it_is_last_seen(
    kind: ev.SilenceKind, nodes: tuple[int, ...], before: str, after: str
) -> None:
    state = ClusterState()
    infos = tuple(ev.NodeInfo(nodeid, f"pve{nodeid}") for nodeid in (1, 2, 3))
    state.apply(ev.Event(0, 0, ev.WORLD, -1, ev.RunStarted("recorded", "", infos, {}, transport="knet")))
    state.apply(ev.Event(1, SECOND, ev.WORLD, -1, ev.NodeSilent(nodes, kind, SECOND, SECOND, 2 * SECOND), True))
    assert render_headline(state).startswith(before)
    assert render_headline(state, SECOND + 500 * MS).startswith(after)
