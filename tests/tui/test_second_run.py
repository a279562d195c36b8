"""Tests for the second run of a disk fault on the screen."""

import pytest

from tests.tui.harness import drive
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State
from totemviz.model.spans.periods import select_spans
from totemviz.protocols.pmxcfs.effects import CHECKPOINT_PAGES
from totemviz.session.pacer import Pacer
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult
from totemviz.tui.app import TotemvizApp

pytestmark = pytest.mark.slow


def create_session():
    options = ClusterOptions(filesystem=("zfs",), fault=("stall_disk node=3 duration=80s at=8s",))
    session = Simulation(*build_scenario(options))
    session.warm_up()
    return session


def go_to_outcome(workspace):
    while workspace.stepper.forward() is not MoveResult.OUTCOME:
        pass
    workspace.refresh()


async def test_outcome_waits_for_the_second_run_which_one_key_opens_and_escape_leaves():
    async with drive(TotemvizApp(create_session()), (80, 24)) as user:
        workspace = user.workspace
        narration = user.simulator.narration
        go_to_outcome(workspace)
        playback_headline = Pacer(workspace.stepper).get_headline(workspace.state)
        assert playback_headline == "", "playback doesn't keep an outcome without its second run"
        await user.wait_until(lambda: narration.text.startswith("Outcome"))
        assert user.simulator.second_run.is_pending
        assert "second run" in narration.sentences[0], "the outcome doesn't reassure in the meantime"
        first_branch, moment = workspace.session.branch, workspace.session.moment
        await user.press("c")  # The key does nothing yet, and this waits for the second run.
        assert not workspace.is_comparing
        assert workspace.session.branch is first_branch
        assert "C was fenced" in narration.sentences[0]
        assert narration.text in " ".join(user.text.split()).replace("- ", "-")
        assert "Press c" in narration.sentences[-1]
        assert "c second run" in user.lines[-1]
        assert not select_spans(workspace.state.spans, State.FENCED)

        await user.press("c")
        await user.wait_until(lambda: workspace.session.branch is not first_branch)
        await user.settle()
        assert not narration.text.startswith("You")
        assert workspace.state.nodes[3].wal_pages > 0.9 * CHECKPOINT_PAGES
        assert "second run" in user.lines[-1]
        go_to_outcome(workspace)
        await user.settle()
        assert [span.node for span in select_spans(workspace.state.spans, State.FENCED)] == [3]
        assert not narration.outcome_lead

        await user.press("w", "u")
        await user.settle()
        await user.press("escape")
        assert (workspace.session.branch, workspace.session.moment) == (first_branch, moment)
        assert "C was fenced" in narration.sentences[0]
