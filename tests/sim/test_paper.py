"""Where corosync differs from Totem's paper: each quirk has a run that shows it, and that shows nothing without it."""

from __future__ import annotations

from pathlib import Path

import pytest

from totemviz.session.serialize import unopened
from totemviz.sim.scenario import cluster_conf, without
from totemviz.totem.config import Quirks
from totemviz.web import paper_differences

RUNS = paper_differences.runs()


@pytest.mark.parametrize("name", RUNS)
def test_the_run_of_a_quirk_stops_with_it_and_never_without(name: str) -> None:
    halts = []
    for off in ([], [name]):
        scenario, conf = without(RUNS[name], cluster_conf(RUNS[name]), off)
        session, _ = unopened(scenario, conf, name)
        session.advance(int(scenario.stop_after))
        halts.append(session.halt and session.halt.why)
    assert halts == [paper_differences.stop_of(RUNS[name]), None]


def test_all_is_on_as_in_the_real_program() -> None:
    assert Quirks() == Quirks(**dict.fromkeys(Quirks.__struct_fields__, True))


def test_the_page_is_that_of_these_runs() -> None:
    """``python -m tests.update_golden paper`` writes it anew."""
    page = (Path(__file__).parents[2] / "assets" / "paper.md").read_text(encoding="utf-8")
    assert page == paper_differences.told(paper_differences.command)
