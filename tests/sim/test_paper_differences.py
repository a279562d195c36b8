"""Tests for the scenarios that demonstrate where corosync differs from the Totem paper."""

from pathlib import Path

import pytest

from tests.manual.paper_page import get_breakpoint, render_quirk_demo_commands
from tests.paths import ROOT
from totemviz.errors import UserError
from totemviz.examples.paper_scenarios import find_scenario_path, load_quirk_scenarios, simulate_difference_job
from totemviz.jobs import run_job
from totemviz.model.state.queries.kept_copies import CopyStatus, get_copy_status
from totemviz.protocols.totem.config import Quirks
from totemviz.session.storage.serialize import prepare_session
from totemviz.sim.scenario import build_cluster_conf, switch_off
from totemviz.sim.scenario_files import load_scenario
from totemviz.web import paper_differences

RUNS = load_quirk_scenarios()


@pytest.mark.parametrize("name", RUNS)
@pytest.mark.slow
def test_breakpoint_is_hit_only_with_the_quirk(name: str) -> None:
    pause_reasons = []
    for disabled in ([], [name]):
        scenario, conf = switch_off(RUNS[name], build_cluster_conf(RUNS[name]), disabled)
        session, _ = prepare_session(scenario, conf, name)
        session.advance(int(scenario.stop_after))
        pause_reasons.append(session.pause_reason and session.pause_reason.text)
    assert pause_reasons == [get_breakpoint(RUNS[name]), None]


@pytest.mark.slow
def test_kept_copies_are_shown_correctly_with_safe_delivery() -> None:
    name = "only_agreed_delivery"
    session = run_job(simulate_difference_job(name, RUNS[name], has_quirk=False))
    state = session.cursor.state
    statuses = [get_copy_status(state, nodeid, state.nodes[1].seq) for nodeid in state.nodes]
    assert statuses == [CopyStatus.KEPT, CopyStatus.NOT_YET, CopyStatus.MISSING]


def test_scenario_is_found_by_name_in_any_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    assert [load_scenario(find_scenario_path(f"paper/{name}"))[0] for name in RUNS] == [*RUNS.values()]
    assert find_scenario_path("paper/mine.toml") == Path("paper/mine.toml")
    with pytest.raises(UserError, match="paper/holds_idle_token"):
        find_scenario_path("paper/holds_idle_tokn")


def test_only_the_fixed_bug_is_off_by_default() -> None:
    assert [name for name in Quirks.__struct_fields__ if not getattr(Quirks(), name)] == [
        "barrier_abort_keeps_joinlists"
    ]


def test_published_page_is_up_to_date() -> None:
    """Compare the page with its source. `python -m tests.update_golden paper` regenerates it."""
    page = (ROOT / "assets/docs/accuracy/totem-paper.md").read_text(encoding="utf-8")
    assert page == paper_differences.render_markdown(render_quirk_demo_commands)
