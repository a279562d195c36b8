"""What a newcomer sees in a sandbox, and what appears only later."""

import pytest

from tests.tui.harness import User, drive, open_sandbox
from tests.tui.lesson_player import open_lesson
from tests.tui.sessions import started
from tests.tui.talk_user import open_short_talk
from totemviz.fileio.storage_paths import get_settings_path
from totemviz.model.steps.layers import PICTURE_LAYERS, Layer, Picture
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario import ClusterSpec, Scenario, build_cluster_conf
from totemviz.tui.app import TotemvizApp
from totemviz.tui.headless.recorder import record_app
from totemviz.tui.settings import Settings, load_settings
from totemviz.tui.workspace.notices import OPENING_HEADLINE
from totemviz.views.cluster.round_ring_layout import lay_out_ring
from totemviz.views.drawing.geometry import Region

INVITATION = "Press m"
INSPECTOR_HINT = "all fields"


def boot(nodes: int) -> TotemvizApp:
    scenario = Scenario(cluster=ClusterSpec(nodes=nodes))
    session = Simulation(scenario, build_cluster_conf(scenario))
    return TotemvizApp(None, on_start=lambda app: app.workspace.open(session))


def list_offered(user: User) -> set[str]:
    return {hint.command_id for hint in user.simulator.footer.hints}


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "size"), [(1, (80, 24)), (3, (45, 30)), (3, (200, 60)), (9, (80, 24))])
async def test_sandbox_has_one_invitation_until_the_first_action(nodes: int, size: tuple[int, int]) -> None:
    async with drive(boot(nodes), size) as user:
        await user.wait_until(lambda: user.workspace.playback.boot_end)
        await user.settle()
        assert INVITATION in user.text and user.text.lower().count("press") == 1
        assert (OPENING_HEADLINE in user.simulator.narration.text) == (nodes > 1)
        assert not user.simulator.shows_inspector and "measured" not in user.text
        await user.press("right")
        assert OPENING_HEADLINE not in user.simulator.narration.text
        for key in "m", "u", "right":
            await user.press(key)
            assert INVITATION not in user.text


@pytest.mark.slow
async def test_keys_are_suggested_only_where_they_belong() -> None:
    simulation = started()
    recording = Session(simulation.timeline)
    recording.cursor.move_to(simulation.cursor.position)
    cases = [
        (open_sandbox(), True, True),
        (TotemvizApp(recording), False, True),
        (open_lesson("four-stages"), False, False),
        (open_short_talk(), False, False),
    ]
    for app, has_invitation, has_hint in cases:
        async with drive(app) as user:
            assert (INVITATION in user.simulator.narration.text) == has_invitation
            assert (INSPECTOR_HINT in user.text) == has_hint
    async with record_app(simulation) as recorder:
        recorder.replay(range(simulation.cursor.position - 1, simulation.cursor.position + 1))
        text = "".join(segment.text for frame in recorder.frames for row in frame.rows for segment in row)
        assert "retransmit check" in text and INVITATION not in text and INSPECTOR_HINT not in text


@pytest.mark.slow
async def test_footer_offers_a_key_once_it_has_something_to_act_on() -> None:
    later = {"packets", "tab.why", "subject"}
    async with drive(open_sandbox()) as user:
        assert not list_offered(user) & later
        await user.press("m", "right", "right", "right")
        assert list_offered(user) & later == {"packets"}
        await user.press("d", "enter")
        assert list_offered(user) & later == {"packets", "tab.why"}
        await user.press("w", "v")
        assert user.workspace.picture is Picture.RING
        assert list_offered(user) >= later and "measured model" in user.lines[0]


@pytest.mark.slow
@pytest.mark.parametrize("closing_key", ["i", "escape"])
async def test_choice_of_the_inspector_is_remembered(closing_key: str) -> None:
    get_settings_path().write_text("format = 1\nspeed = 2  # From version 3.0\n")
    async with drive(open_sandbox()) as user:
        await user.press("i")
        settings = load_settings()
        await user.press(closing_key)
    assert (settings, load_settings()) == (Settings(speed=2, inspector=True), Settings(speed=2))
    async with drive(TotemvizApp(started(), settings)) as user:
        assert user.simulator.shows_inspector


@pytest.mark.slow
async def test_inspector_of_a_lesson_a_talk_or_an_export_is_not_remembered() -> None:
    for app in open_lesson("four-stages"), open_short_talk():
        async with drive(app) as user:
            await user.press("i")
            assert user.simulator.shows_inspector
            user.app.call_later(lambda: user.workspace.open(started()))
            await user.settle()
            assert not user.simulator.shows_inspector
    async with record_app(started()) as recorder:
        await recorder.app.simulator.run_action("inspect")
    assert not get_settings_path().exists()


@pytest.mark.slow
async def test_invalid_settings_file_is_kept_and_reported_once() -> None:
    get_settings_path().write_text("[keys")
    async with drive(open_sandbox()) as user:
        await user.press("i", "i", "i")
        assert user.simulator.shows_inspector and len(user.app._notifications) == 1
    assert get_settings_path().read_text() == "[keys"


@pytest.mark.parametrize("nodes", range(1, 9))
@pytest.mark.parametrize("region", [Region(0, 0, 43, 18), Region(0, 0, 55, 29), Region(0, 0, 80, 18)])
@pytest.mark.parametrize("hidden", [set(), {Layer.STAGES, Layer.PHASES}], ids=["panel", "inspector"])
def test_nodes_keep_a_margin(nodes: int, region: Region, hidden: set[Layer]) -> None:
    layout = lay_out_ring(region, nodes, PICTURE_LAYERS[Picture.RING] - hidden)
    right = layout.panel.x or region.right
    assert all(box.x > 0 and box.right < right for box in layout.boxes)
