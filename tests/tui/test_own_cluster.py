"""An admin describes a homelab in the app, and tries a backup and a switch outage on it."""

import pytest

from tests.tui.harness import User, drive
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State
from totemviz.model.spans.periods import collect_nodes, select_spans
from totemviz.tui.app import TotemvizApp
from totemviz.tui.workspace import playback
from totemviz.units import SECOND

pytestmark = pytest.mark.slow

HOMELAB = ClusterOptions(links=2, disk=("3=usb-stick",), filesystem=("zfs", "3=ext4"))
MAX_STEPS = 50


async def try_action(user: User, search: str, answer: str = "") -> dict[State, set[int]]:
    """Choose an entry of the fault menu, and step to the outcome. Return the nodes in each state since the action."""
    start_ns = user.workspace.session.cursor_time_ns
    await user.press("x")
    await user.submit(search)
    if answer:
        await user.submit(answer)
    for _ in range(MAX_STEPS):
        await user.press("right")
        if user.workspace.stepper.is_at_outcome:
            break
    assert user.workspace.stepper.is_at_outcome
    spans = [span for span in user.workspace.state.spans if span.start_ns >= start_ns]
    return {state: collect_nodes(select_spans(spans, state)) for state in State}


@pytest.fixture(autouse=True)
def skip_every_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(playback, "MAX_SKIPPED_WAIT_NS", 3600 * SECOND)


async def start_homelab(user: User) -> None:
    await user.click_text("my cluster")
    await user.press("down", "down", "down", "right")  # The redundant link
    await user.press("down", "down", "down", "tab", "right")  # ZFS on all nodes
    await user.press("down", "down", "down", "right")  # ext4 on the third node
    await user.press("shift+tab", "left", "left", "left", "enter")  # Its USB stick
    await user.press("x")
    await user.wait_until(lambda: user.app.screen is user.simulator)
    simulation = user.workspace.simulation
    assert (simulation.scenario, simulation.conf) == build_scenario(HOMELAB)


@pytest.mark.nightly
async def test_homelab_from_the_start_screen_to_its_first_answer() -> None:
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await start_homelab(user)
        narration = user.simulator.narration
        nodes = await try_action(user, "switch", "90")
        assert "No node lost quorum" in narration.text
        assert "Not modeled" not in narration.text
        assert nodes[State.LINK_DOWN] == {1, 2, 3}
        assert not nodes[State.NO_QUORUM]


@pytest.mark.nightly
async def test_homelab_from_the_start_screen_to_the_answers() -> None:
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await start_homelab(user)
        simulation = user.workspace.simulation

        nodes = await try_action(user, "backup c", "60")
        assert nodes[State.DISK_BUSY] == {3}
        assert [action.action_name for action in simulation.world.applied] == ["disk_load"]
        narration = user.simulator.narration
        assert "Not modeled" in narration.text
        assert "nothing failed" not in narration.text
        assert nodes[State.PMXCFS_BLOCKED] == {3}
        assert nodes[State.FENCED] == {3} or "C can be fenced" in narration.sentences[0]

        nodes = await try_action(user, "switch", "90")
        assert "No node lost quorum" in narration.text
        assert "Not modeled" not in narration.text
        assert nodes[State.LINK_DOWN] == {1, 2, 3}
        assert not nodes[State.NO_QUORUM]

        await try_action(user, "disarm")
        assert "HA is now disarmed" in narration.text
        nodes = await try_action(user, "all switches", "90")
        assert nodes[State.NO_QUORUM] == {1, 2, 3}
        assert not nodes[State.FENCED]
        assert "HA is disarmed, so no node was fenced" in narration.text

        await try_action(user, "arm")
        assert "HA is armed again" in narration.text
        nodes = await try_action(user, "all switches", "90")
        assert nodes[State.FENCED] == {1, 2, 3}
        assert "disarmed" not in narration.text
        assert simulation.world.applied[-1].duration == 90 * SECOND
