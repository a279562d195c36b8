"""Tests of the example recordings in the terminal UI."""

import pytest

from tests.tiers import mark_all_but
from tests.tui.harness import drive
from totemviz.errors import UserError
from totemviz.examples.recordings import ExampleRecording, find_recording
from totemviz.recording.input_files import InputOpener
from totemviz.session.session import Session
from totemviz.session.storage.input_loading import open_session
from totemviz.tui.app import TotemvizApp
from totemviz.tui.settings import Settings
from totemviz.tui.simulator.link_status import format_link_status
from totemviz.tui.widgets.report_dialog import ReportDialog
from totemviz.units import MS
from totemviz.views.names import Page


def open_logs(name: str) -> Session:
    """Open the logs of an example recording as if they were the user's own."""
    with InputOpener() as opener:
        return open_session(opener.open_inputs(map(str, find_recording(name).directory.glob("*.log"))))


@pytest.mark.slow
async def test_recording_is_two_selections_from_the_start_screen() -> None:
    recording = find_recording("one-write")
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.click_text("More experiments")
        await user.click_text("Replay a real cluster")
        await user.click_text(recording.title)
        await user.wait_until(lambda: user.workspace.has_session)
        await user.settle()
        assert user.app.screen is user.simulator, "no dialog covers the picture"
        assert recording.look_for in user.text
        assert "About this recording" in " ".join(user.text.split())
        await user.command("about")
        assert "HA isn't running." in user.text
        await user.press("escape")
        assert "18:52:18.00" in user.lines[0], "the cursor is just before the first write"


@pytest.mark.slow
@pytest.mark.parametrize("is_example", [True, False])
async def test_keys_of_the_capture_guide_lead_to_the_cluster(is_example: bool) -> None:
    session = find_recording("hung-disk").open_session() if is_example else open_logs("hung-disk")
    async with drive(TotemvizApp(on_start=lambda app: app.session_opener.open_session(session))) as user:
        assert isinstance(user.app.screen, ReportDialog) is not is_example
        await user.press("1")
        assert user.app.screen is user.simulator
        assert user.simulator.page is Page.CLUSTER


@pytest.mark.slow
@pytest.mark.parametrize(
    "key", mark_all_but(["l", "3"], ["right", "left", "l", "1", "2", "3", "4"], pytest.mark.nightly)
)
async def test_key_closes_the_diagnosis_and_acts_as_it_would_without_it(key: str) -> None:
    settings = Settings(keys={"step.next": "right,l"})
    results = []
    for keys in ((key,), ("escape", key)):
        session = open_logs("hung-disk")
        async with drive(TotemvizApp(session, settings)) as user:
            user.app.call_later(user.app.session_opener.open_session, session)
            await user.settle()
            assert isinstance(user.app.screen, ReportDialog)
            await user.press(*keys)
            await user.wait_until(lambda user=user: not user.workspace.playback.is_moving)
            assert user.app.screen is user.simulator
            results.append((user.simulator.page, session.moment))
    assert results[0] == results[1]


async def test_one_key_stacks_the_recording_and_its_simulation(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    session = find_recording("corosync-paused").open_session()
    async with drive(TotemvizApp(on_start=lambda app: app.session_opener.open_session(session))) as user:
        assert "c compare" in user.lines[-1]
        await user.press("c")
        await user.wait_until(user.simulator.comparison.update)
        await user.command("export.timeline")
        await user.press("enter")
        real, simulated = (
            next(step.time_ns - run.origin_ns for step in run.history.tiles if step.kind == "token_timeout")
            for run in user.simulator.views.timeline.scene.runs
        )
    assert abs(real - simulated) < 300 * MS
    assert "MEASURED MODEL" in (tmp_path / "timeline.svg").read_text()


@pytest.mark.slow
async def test_failed_download_is_reported(monkeypatch) -> None:
    def fail(_recording: ExampleRecording) -> None:
        raise UserError("Can't download the recording.")

    monkeypatch.setattr(ExampleRecording, "open_session", fail)
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.command("recordings")
        await user.press("enter")
        await user.wait_until(lambda: "Can't download the recording." in user.text)
        await user.press("escape")
        assert "More experiments" in user.text


async def test_scrubber_has_no_duration_for_a_log_without_times(tmp_path) -> None:
    (tmp_path / "post.txt").write_text(
        "[KNET] link: host: 2 link: 0 is down\n[KNET] host: host: 2 has no active links\n"
    )
    with InputOpener() as opener:
        session = Session(opener.open_inputs([str(tmp_path / "post.txt")]).timeline)
    async with drive(TotemvizApp(on_start=lambda app: app.session_opener.open_session(session))) as user:
        assert "no times" in user.lines[0]
        assert not any(map(str.isdigit, user.lines[user.simulator.scrubber.region.y]))


@pytest.fixture(scope="module")
def after_failure() -> Session:
    """Return a recording in which pve1 has been dead for 9 s."""
    session = find_recording("lost-write").open_session()
    session.cursor.move_to(session.timeline.position_at(14_000 * MS))
    return session


def test_unrecorded_values_of_a_node_are_not_shown_as_failures(after_failure: Session) -> None:
    assert after_failure.cursor.state.nodes[3].quorate
    assert after_failure.cursor.state.nodes[1].quorate is None, "nothing shows the quorum of the dead node"


def test_links_of_a_dead_node_do_not_seem_to_carry_the_token(after_failure: Session, snapshot) -> None:
    lines = format_link_status(after_failure.cursor.state, 14_000 * MS)
    assert not any("pve1 →" in line for line in lines)
    assert lines[1] == snapshot
    assert "◆" not in "".join(lines), "no node has a choice of links"


@pytest.mark.slow
async def test_first_recording_steps_through_the_three_messages_of_a_write_and_counts_the_next() -> None:
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.click_text("More experiments")
        await user.click_text("Replay a real cluster")
        await user.press("enter")
        await user.wait_until(lambda: user.workspace.session.example_name)
        await user.settle()
        await user.press("v")  # The recording opens on the ring, and the next subject is the write.
        for file_name, presses in ("100.conf", 6), ("101.conf", 1):
            await user.press(*["right"] * presses)
            assert user.workspace.session.is_demo_unfinished
            assert file_name in user.text
