"""Tests for the repeats of a close call on the screen."""

import pytest

from tests.sim.first_runs import LUCKY_PAUSE
from tests.tui.harness import drive
from tests.tui.outcomes import go_to_outcome
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State
from totemviz.jobs import run_job
from totemviz.model.spans.periods import select_spans
from totemviz.session.pacer import Pacer
from totemviz.session.runs.variations import vary_scenario
from totemviz.session.simulation import Simulation
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.session.variants import switch_variant_job
from totemviz.tui.app import TotemvizApp
from totemviz.units import SECOND

pytestmark = pytest.mark.slow


def create_session(*faults, **options):
    session = Simulation(*build_scenario(ClusterOptions(fault=faults, **options)))
    session.warm_up()
    return session


async def test_first_result_appears_before_the_second_run_which_one_key_opens_and_escape_leaves():
    async with drive(TotemvizApp(create_session(LUCKY_PAUSE)), (80, 24)) as user:
        workspace = user.workspace
        narration = user.simulator.narration
        go_to_outcome(workspace)
        playback_headline = Pacer(workspace.stepper).get_headline(workspace.state)
        assert playback_headline == "", "playback doesn't keep an outcome without its repeats"
        await user.wait_until(lambda: narration.text.startswith("Outcome"))
        assert user.simulator.second_run.is_pending
        assert "nearly fenced" in narration.sentences[0]
        assert "isn't final" in narration.text and "% done" in narration.text
        first_branch, moment = workspace.session.branch, workspace.session.moment
        await user.press("c")  # The key does nothing yet, and this waits for the repeats.
        assert not workspace.is_comparing
        assert workspace.session.branch is first_branch
        assert "C can be fenced" in narration.sentences[0]
        assert narration.text in " ".join(user.text.split()).replace("- ", "-")
        assert "Press c" in narration.sentences[-1]
        assert "c second run" in user.lines[-1]
        assert not select_spans(workspace.state.spans, State.FENCED)

        await user.press("c")
        await user.wait_until(lambda: workspace.session.branch is not first_branch)
        await user.settle()
        assert select_spans(workspace.state.spans.list_current(), State.PMXCFS_PAUSED)
        assert "second run" in user.lines[-1]
        go_to_outcome(workspace)
        await user.settle()
        assert [span.node for span in select_spans(workspace.state.spans, State.FENCED)] == [3]
        assert not any(narration.repeats)

        await user.press("w", "u")
        await user.settle()
        await user.press("escape")
        assert (workspace.session.branch, workspace.session.moment) == (first_branch, moment)
        assert "C can be fenced" in narration.sentences[0]


async def test_escape_cancels_the_repeats():
    async with drive(TotemvizApp(create_session("fail_switch duration=30s")), (80, 24)) as user:
        go_to_outcome(user.workspace)
        await user.wait_until(lambda: "cancel" in user.lines[-1])
        await user.press("escape")
        assert not user.simulator.second_run.is_pending
        assert "weren't completed" in user.simulator.narration.text


async def test_backup_on_a_usb_stick_blocks_pmxcfs_in_the_run_on_the_screen():
    async with drive(TotemvizApp(create_session(disk=("3=usb-stick",))), (80, 24)) as user:
        await user.press("x")
        await user.submit("backup c")
        await user.press("enter")
        assert "nearly full write-ahead log" in user.simulator.narration.text
        assert user.workspace.state.nodes[3].wal_pages == 999, "the picture shows what the headline says"
        for _ in range(4):
            await user.press("right")
            if select_spans(user.workspace.state.spans.list_current(), State.PMXCFS_BLOCKED):
                break
        assert [span.node for span in select_spans(user.workspace.state.spans, State.PMXCFS_BLOCKED)] == [3]


def test_saved_second_run_keeps_its_seed():
    session = create_session("loss nodes=3 percent=20 at=1s")
    run_job(switch_variant_job(session, "second run", vary_scenario(session.scenario, 2), 6 * SECOND))
    restored = restore_session(serialize_session(session), session.conf)
    assert [branch.scenario.seed for branch in restored.branches] == [1, 3]
    assert list(restored.timeline) == list(session.timeline)
