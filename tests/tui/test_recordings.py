"""Tests of the example recordings in the terminal UI."""

from tests.tui.harness import drive
from totemviz.errors import UserError
from totemviz.lessons.recordings import ExampleRecording, find_recording
from totemviz.tui.app import TotemvizApp


async def test_recording_is_two_selections_from_the_start_screen() -> None:
    recording = find_recording("one-write")
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.click_text("Replay a real cluster")
        await user.click_text(recording.title)
        await user.wait_until(lambda: user.workspace.has_session)
        await user.settle()
        assert "HA isn't running." in user.text
        await user.press("escape")
        assert user.app.screen is user.simulator
        assert "18:52:17." in user.lines[0], "the cursor is just before the first write"


async def test_failed_download_is_reported(monkeypatch) -> None:
    def fail(_recording: ExampleRecording) -> None:
        raise UserError("Can't download the recording.")

    monkeypatch.setattr(ExampleRecording, "open_session", fail)
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.command("recordings")
        await user.press("enter")
        await user.wait_until(lambda: "Can't download the recording." in user.text)
        await user.press("escape")
        assert "Replay a real cluster" in user.text
