"""The start screen, and opening, saving, and resuming sessions."""

from pathlib import Path

import pytest

from tests.paths import TESTS
from tests.tui.harness import drive
from tests.tui.sessions import started
from totemviz.activities.progress import ProgressStore
from totemviz.activities.tracks import COURSE_ORDER
from totemviz.errors import UserError
from totemviz.examples.recordings import find_recording
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.sim.scenario_files import load_scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.files import session_opener
from totemviz.tui.pages.cluster import ClusterView
from totemviz.tui.settings import Settings
from totemviz.tui.start_screen import StartScreen
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.theme import LIGHT
from totemviz.views.names import Page

LOG = TESTS / "recording" / "logs" / "data" / "node-dies.log"
CONF = """\
totem {
  version: 2
  cluster_name: lab
}
quorum {
  provider: corosync_votequorum
}
nodelist {
  node {
    name: alpha
    nodeid: 1
    ring0_addr: 10.0.0.1
  }
  node {
    name: beta
    nodeid: 2
    ring0_addr: 10.0.0.2
  }
}
"""


async def test_picture_is_centered_and_has_the_colors_of_the_theme() -> None:
    async with drive(TotemvizApp(settings=Settings(theme=LIGHT.name), start_screen=True), (150, 40)) as user:
        picture = user.app.screen.query_one(ClusterView)
        assert picture.palette.color(Tone.PAGE).name == LIGHT.colors["background"]
        assert picture.region.x == 150 - picture.region.right


@pytest.mark.slow
async def test_picture_shows_the_ring_and_escape_has_nowhere_to_go() -> None:
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.wait_until(lambda: "send queue" in user.text)
        pictures = set()
        for _ in user.app.screen._frames:
            user.app.screen._show_next_frame()
            pictures.add(user.text)
        assert len(pictures) == len(user.app.screen._frames) > 5
        await user.press("escape", "x", "1")
        assert isinstance(user.app.screen, StartScreen)
        assert "Resume" not in user.text


@pytest.mark.slow
@pytest.mark.parametrize("width", [70, 80])
async def test_menu_shows_each_description_in_full_or_not_at_all(width: int) -> None:
    ProgressStore().save_solution("break-order", 1)
    async with drive(TotemvizApp(start_screen=True), (width, 24)) as user:
        for entry in user.app.screen.entries:
            after_title = user.lines[user.find(entry.title)[1]].partition(entry.title)[2].strip()
            assert after_title == (entry.description if width == 80 else "")
        await user.click_text("More lessons")
        assert "(1/" in user.text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("entries", "lesson"), [(["How a cluster stays"], COURSE_ORDER[0]), (["More lessons", "Failures and"], "dead-node")]
)
async def test_track_offers_its_first_lesson(entries: list[str], lesson: str) -> None:
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        for entry in entries:
            await user.click_text(entry)
        assert "(0 of " in user.text
        await user.press("enter")
        assert (user.app.screen, user.workspace.lesson.lesson.name) == (user.simulator, lesson)


@pytest.mark.slow
async def test_work_is_autosaved_when_something_else_is_opened_and_can_be_resumed() -> None:
    async with drive(TotemvizApp(first := started())) as user:
        await user.press("w", "3")
        await user.command("sandbox")
        assert not user.workspace.simulation.world.applied
        await user.press("escape")
        assert len(user.app.screen.entries) == 9
        await user.click_text("More experiments")
        await user.click_text("Resume a session")
        await user.press("enter")
        assert user.workspace.session is not first
        assert user.workspace.simulation.world.applied[0] == first.world.applied[0]
        assert user.simulator.page == "sequence"


async def test_run_is_copied_as_a_string_and_saved_as_a_file() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.press("w")
        await user.command("share")
        await user.press("enter")
        assert len(load_scenario_from_share_string(user.app.clipboard)[0].interventions) == 1
        assert len(load_scenario(Path("session.toml"))[0].interventions) == 1
        assert "totemviz session.toml" in user.workspace.exit_message


@pytest.mark.slow
async def test_error_in_a_large_capture_is_shown_on_the_start_screen(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(session_opener, "SLOW_CAPTURE_BYTES", 0)
    capture = find_recording("one-write").directory / "pve1.pcap.gz"
    Path("without-key.pcap.gz").write_bytes(capture.read_bytes())
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.click_text("Open my own files")
        await user.submit("without-key.pcap.gz")
        assert "The traffic is encrypted." in user.text
        assert "--authkey" in user.text


@pytest.mark.slow
async def test_own_configuration_is_simulated_and_shared_only_after_a_warning() -> None:
    Path("corosync.conf").write_text(CONF)
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.click_text("Open my own files")
        await user.submit("missing.conf")
        assert "missing.conf" in str(user.app.screen.query_one("#error").render())
        await user.press("ctrl+u")
        await user.submit("corosync.conf")
        assert "HA-managed guests?" in user.text
        await user.press("down", "enter")
        assert [node.name for node in user.workspace.simulation.conf.nodes] == ["alpha", "beta"]
        assert not user.workspace.simulation.world.has_ha
        await user.command("share")
        assert not user.app.clipboard
        await user.submit("yes")
        assert user.app.clipboard


async def test_pasted_log_opens_with_its_diagnosis() -> None:
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.command("open")
        await user.paste(LOG.read_text())
        assert user.simulator.page is Page.TIMELINE
        assert user.find("Diagnosis")[1] >= len(user.lines) // 2, "the tiles stay visible"
        await user.press("z")
        assert user.find("Diagnosis")[1] < 10
        await user.press("escape")
        assert user.app.screen is user.simulator
        assert not user.workspace.session.can_intervene


async def test_error_in_the_initial_session_ends_the_app() -> None:
    def fail(_: TotemvizApp) -> None:
        raise UserError("invalid")

    async with drive(TotemvizApp(on_start=fail)) as user:
        await user.wait_until(lambda: False)
    assert str(user.app.load_error) == "invalid"
