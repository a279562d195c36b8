"""A talk loses nothing when another session takes its place on the screen."""

from pathlib import Path

import pytest

from tests.tui.harness import User, drive, open_sandbox
from tests.tui.talk_user import SIZE, get_place, list_titles, open_file, open_short_talk, step, watch_chapter
from totemviz.sim.scenario_files import load_scenario


def load_chapters(name: str):
    return load_scenario(Path(name))[0].session.talk.chapters


async def switch_a_rule(user: User) -> None:
    await user.command("rules")
    await user.press("enter")
    assert user.workspace.state.missing_rules


async def keep_a_second_talk(user: User) -> None:
    await user.command("sandbox")
    await user.wait_until(lambda: not user.workspace.playback.is_booting)
    await user.press("m", "right", "*")
    await user.submit("Mine")


async def open_a_recording(user: User) -> None:
    await user.command("recordings")
    await user.press("enter")
    await user.wait_until(lambda: not user.workspace.session.can_intervene)
    while user.app.screen is not user.simulator:
        await user.press("escape")


@pytest.mark.slow
async def test_a_run_without_a_rule_is_a_detour_too_and_quitting_from_it_asks_about_the_talk():
    async with drive(open_short_talk(), SIZE) as user:
        await user.press(">", "o", "pagedown")
        place = get_place(user)
        await switch_a_rule(user)
        await user.press("pagedown")
        assert (get_place(user), user.workspace.state.missing_rules) == (place, ())
        await switch_a_rule(user)
        await user.press("q", "enter")
        assert user.app.return_code == 0
    assert load_chapters("talk.toml")[1].steps[0].hidden


@pytest.mark.slow
async def test_quitting_saves_each_of_two_talks_to_its_own_file():
    async with drive(open_short_talk(), SIZE) as user:
        await user.press("o")
        await keep_a_second_talk(user)
        await user.press("3", "pagedown")
        assert list_titles(user) == ["Mine"]
        await user.press("q", "enter", "enter")
        assert user.app.return_code is None
        await user.press("enter")
        assert user.app.return_code == 0
    assert [chapter.title for chapter in load_chapters("talk-2.toml")] == ["Mine"]
    assert load_chapters("talk.toml")[0].steps[0].hidden


@pytest.mark.slow
async def test_a_talk_that_was_resumed_and_saved_is_not_asked_about():
    async with drive(open_short_talk(), SIZE) as user:
        await user.press("o")
        await user.command("sandbox")
        await user.command("resume")
        await user.press("enter", "ctrl+s", "q")
        assert user.app.return_code == 0


@pytest.mark.slow
async def test_only_a_recording_that_can_be_opened_again_is_a_detour():
    async with drive(open_short_talk(), SIZE) as user:
        await user.press("o")
        await open_a_recording(user)
        recording = user.workspace.session
        await user.press("3", "pageup", "q", "escape")
        assert user.workspace.session is recording
        example_name, recording.example_name = recording.example_name, ""
        await user.press("pagedown")
        assert user.workspace.session is recording
        recording.example_name = example_name
        await user.press("pagedown")
        assert get_place(user) == (0, 0)


async def test_a_failed_autosave_is_still_known_after_a_detour(monkeypatch: pytest.MonkeyPatch, tmp_path: Path):
    (tmp_path / "file").touch()
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path / "file" / "state"))
    async with drive(open_sandbox(), SIZE) as user:
        await user.press("m", "right", "*", "enter")
        await switch_a_rule(user)
        await user.press("q", "down", "enter")
    user.workspace.save_all()
    assert user.workspace.autosaver.session.has_talk
    assert user.workspace.autosaver.has_unsaved_changes


@pytest.mark.slow
async def test_a_deleted_chapter_can_be_restored_after_a_detour():
    async with drive(open_short_talk(), SIZE) as user:
        titles = list_titles(user)
        await user.press("t", "d", "escape")
        await switch_a_rule(user)
        await user.press("t", "escape", "pagedown", "t", "u")
        assert list_titles(user) == titles


@pytest.mark.slow
async def test_a_fault_does_not_change_a_deleted_chapter():
    async with drive(open_sandbox(), SIZE) as user:
        await user.press("m")
        for _ in range(3):
            await step(user)
        await user.press("*", "enter")
        kept = await watch_chapter(user, 0)
        await user.press("t", "d", "escape", "left", "x", "enter", "t", "u", "escape", "ctrl+s", "enter")
    async with drive(open_file("talk.toml"), SIZE) as user:
        assert await watch_chapter(user, 0) == kept


@pytest.mark.slow
async def test_a_remote_returns_from_the_start_screen():
    async with drive(open_short_talk(), SIZE) as user:
        await user.press("pagedown", "escape")
        assert user.app.screen is not user.simulator
        await user.press("pagedown")
        assert (user.app.screen, get_place(user)) == (user.simulator, (0, 1))
