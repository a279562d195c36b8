"""Keeping, presenting, editing, and saving a talk with the keyboard."""

import asyncio
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.tui.harness import drive, open_sandbox
from tests.tui.slide_reader import read_headlines, read_picture
from tests.tui.talk_user import (
    SIZE,
    capture_view,
    get_place,
    list_titles,
    open_copy_of_talk,
    open_file,
    open_short_talk,
    step,
    watch_chapter,
)
from totemviz.activities.catalog import find_lesson
from totemviz.examples.demos import list_demo_paths
from totemviz.model.steps.layers import Picture
from totemviz.sim.scenario_files import load_scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.talk.dialogs import ChapterList, KeepDialog
from totemviz.tui.widgets.dialogs import PromptDialog

MOVES = {
    "send": ["m"],
    "write": ["w"],
    "drop": ["d", "enter"],
    "cut power": ["x", "enter"],
    "isolate": ["x", "down", "enter"],
    "step": ["right"],
    "three steps": ["right"] * 3,
    "back": ["left"],
    "undo": ["u"],
    "start over": ["0"],
    "picture": ["v"],
    "inspector": ["i"],
    "node": ["n"],
    "timeline": ["2"],
    "sequence": ["3"],
    "cluster": ["1"],
    "slide": ["pagedown"],
    "chapter": [">"],
    "keep": ["*", "enter"],
}
PARTS = st.lists(st.sampled_from([*MOVES, "send", "three steps", "three steps"]), min_size=2, max_size=6)


async def play_and_reopen(parts: list[list[str]], path: Path) -> None:
    async with drive(open_sandbox(), SIZE) as user:
        kept = []
        for move in (move for part in parts for move in (*part, "keep")):
            is_comparable = user.simulator.page == "cluster"  # The other views can show the future.
            picture = capture_view(user) if move == "keep" and is_comparable else None
            for key in MOVES[move]:
                await (step(user) if key == "right" else user.press(key))
            while user.app.screen is not user.simulator:
                await user.press("escape")
            session = user.workspace.simulation
            if len(session.talk.chapters) > len(kept):
                branch, moment, look = session.branch, session.moment, user.simulator.look
                kept.append(await watch_chapter(user, len(kept), picture))
                user.simulator.presenter.leave()
                session.switch_branch(branch)
                session.seek_exactly(moment)
                user.simulator.apply_look(look)
        assert [await watch_chapter(user, index) for index in range(len(kept))] == kept
        await user.press("ctrl+s")
        user.app.screen.submit(str(path))
        await user.settle()

    async with drive(open_file(path), SIZE) as user:
        assert get_place(user) == (0, 0)
        assert [await watch_chapter(user, index) for index in range(len(kept))] == kept
        await user.command("export.slides")
        user.app.screen.submit(str(path.with_suffix(".html")))
        await user.settle()
    html = path.with_suffix(".html").read_text(encoding="utf-8")
    assert read_headlines(html) == [headline for headlines, _ in kept for headline in headlines]
    assert [read_picture(html, number) for number, _ in enumerate(kept, start=1)] == [svg for _, svg in kept]


@pytest.mark.nightly
@given(st.lists(PARTS, min_size=2, max_size=3))
@example([["send", "step"], ["send", "drop", "undo", "three steps"], ["slide", "cut power", "three steps", "timeline"]])
@example([["isolate", *["three steps"] * 3, "inspector", "node", "node", "node"], ["step", "sequence"]])
@settings(max_examples=10)
def test_a_chapter_is_the_same_when_kept_after_later_actions_after_reopening_and_on_the_slides(parts):
    with TemporaryDirectory() as directory:
        asyncio.run(play_and_reopen(parts, Path(directory) / "talk.toml"))


@pytest.mark.nightly
async def test_a_remote_shows_every_slide_in_both_directions():
    async with drive(open_copy_of_talk(), (80, 24)) as user:
        chapters = user.workspace.simulation.talk.chapters
        places = [(number, index) for number, chapter in enumerate(chapters) for index in chapter.slide_indexes]
        for key, expected in (("pagedown", places), ("pageup", places[::-1])):
            for number, index in expected:
                assert get_place(user) == (number, index)
                assert f"Chapter {number + 1}/{len(chapters)}" in user.lines[0]
                assert chapters[number].get_note(index) in user.lines[-2]
                await user.press(key)
            assert get_place(user) == expected[-1]
        assert user.workspace.simulation.talk.title in user.text
        assert "Chapter 1" not in user.text
        await user.press("pageup", "pagedown")
        assert (user.app.screen, get_place(user)) == (user.simulator, (0, 0))
        await user.press(">", ">", "pagedown", "<")
        assert get_place(user) == (2, 0)
        await user.press("<")
        assert get_place(user) == (1, 0)


@pytest.mark.slow
async def test_one_key_returns_from_a_detour():
    async with drive(open_copy_of_talk(), SIZE) as user:
        await user.press(">", "pagedown", "pagedown")
        before = user.lines
        for detour in "v", "4", "i", "home", "n", "c", "m right", "x enter":
            await user.press(*detour.split())
            assert get_place(user) is None, detour
            assert "Detour" in user.lines[0]
            await user.press("pagedown")
            assert user.lines == before, detour
            assert user.workspace.unsaved_talk is None


@pytest.mark.slow
async def test_the_arrow_key_stops_once_at_the_end_of_a_chapter():
    async with drive(open_short_talk(), SIZE) as user:
        await user.press(">", "pageup")
        end = get_place(user)
        await user.press("right")
        assert get_place(user) == end
        await user.press("right")
        assert get_place(user) is None


@pytest.mark.slow
async def test_a_step_can_be_hidden_shown_again_and_given_a_note():
    async with drive(open_short_talk(), SIZE) as user:
        await user.press("pagedown", "o", "pageup", "pagedown")
        assert get_place(user) == (0, 2)
        await user.press("left", "o", "pageup", "pagedown")
        assert get_place(user) == (0, 1)
        assert user.workspace.unsaved_talk is None
        await user.press("*")
        await user.submit("[b]x")
        assert "[b]x" in user.lines[-2]
        await user.press(">", ">", ">", ">", "o")
        assert user.workspace.simulation.talk.chapters[-1].slide_indexes == [0]


@pytest.mark.slow
async def test_undo_on_a_slide_reverses_hiding_and_leaves_the_run_alone():
    async with drive(open_short_talk(), SIZE) as user:
        branches = user.workspace.simulation.branches
        await user.press("pagedown", "o", "pagedown", "o", ">", "u", "u", "u")
        assert (get_place(user), user.workspace.unsaved_talk) == ((0, 1), None)
        assert user.workspace.simulation.branches == branches


@pytest.mark.slow
async def test_keeping_the_same_step_again_edits_its_note():
    async with drive(open_sandbox(), SIZE) as user:
        await user.press("m", "right", "*", "enter", "*")
        await user.submit("Why?")
        (chapter,) = user.workspace.simulation.talk.chapters
        assert [step.note for step in chapter.steps] == ["", "Why?"]


@pytest.mark.slow
async def test_the_start_screen_and_the_help_lead_to_talks():
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.command("menu.experiments")
        await user.click_text("Prepare a talk")
        assert user.workspace.session.can_intervene
        await user.press("enter", "?")
        await user.type("talk")
        assert "Keep a chapter" in user.text


@pytest.mark.slow
async def test_the_list_opens_on_the_current_chapter_and_every_edit_is_saved():
    async with drive(open_short_talk(), (80, 24)) as user:
        first, second, third, fourth, fifth = list_titles(user)
        await user.press(">", ">", "t", "d", "d")
        assert list_titles(user) == [first, second, fifth]
        await user.press("escape", "t", "u", "u")
        assert list_titles(user) == [first, second, third, fourth, fifth]
        await user.press("-", "-", "-", "+", "e")
        await user.submit("New")
        await user.press("home", "d", "enter")
        await user.submit("Mine")
        assert isinstance(user.app.screen, ChapterList)
        await user.press("escape")
        assert get_place(user) == (1, 0)
        await user.press("ctrl+s")
        assert user.app.screen is user.simulator
    talk = load_scenario(Path("talk.toml"))[0].session.talk
    assert [talk.title, *(chapter.title for chapter in talk.chapters)] == ["Mine", first, "New", second, fourth, fifth]


@pytest.mark.slow
@pytest.mark.parametrize(("keys", "is_saved"), [(("enter",), True), (("down", "enter"), False)])
async def test_quitting_asks_about_unsaved_chapters(keys, is_saved):
    async with drive(open_short_talk(), SIZE) as user:
        await user.press("o", "q", "escape")
        assert user.app.return_code is None
        await user.press("q", *keys)
        assert user.app.return_code == 0
    assert load_scenario(Path("talk.toml"))[0].session.talk.chapters[0].steps[0].hidden == is_saved


@pytest.mark.slow
async def test_saving_keeps_a_file_that_has_changed_elsewhere():
    async with drive(open_short_talk(), SIZE) as user:
        Path("talk.toml").write_text("seed = 5\n")
        await user.press("o", "ctrl+s")
        assert isinstance(user.app.screen, PromptDialog)
        await user.press("enter")
        assert user.workspace.unsaved_talk is None
    assert Path("talk.toml").read_text() == "seed = 5\n"
    assert load_scenario(Path("talk-2.toml"))[0].session.talk.chapters


@pytest.mark.slow
async def test_the_branch_of_a_chapter_cannot_be_deleted():
    async with drive(open_copy_of_talk(), SIZE) as user:
        branches = user.workspace.simulation.branches
        await user.command("branches")
        await user.press("end", "d")
        assert user.workspace.simulation.branches == branches


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "picture"),
    [
        pytest.param(("w", "v"), Picture.RING, marks=pytest.mark.nightly),
        (("w", "v", "3"), Picture.RING),
        (("m", "v"), Picture.RACK),
    ],
)
async def test_a_run_without_chapters_reopens_in_its_picture(keys, picture):
    async with drive(open_sandbox(), SIZE) as user:
        await user.press(*keys, "ctrl+s", "enter")
        moment = user.workspace.session.moment
    async with drive(open_file("session.toml"), SIZE) as user:
        assert (user.workspace.picture, user.workspace.session.moment) == (picture, moment)


@pytest.mark.slow
async def test_starting_over_returns_to_the_ring_and_the_dialog_fits_a_small_screen():
    async with drive(open_sandbox(), (80, 24)) as user:
        await user.press("x", "down", "down", "enter", "*", "enter", "x", "up", "enter")
        await user.submit("cut the power")
        await step(user)
        await user.press("*")
        assert isinstance(user.app.screen, KeepDialog)
        for text in ("Keep chapter 2", "Before this chapter", "Steps to keep", "esc cancel"):
            assert text in user.text
        await user.press("escape", "2", "0")
        assert user.simulator.look == ("cluster", "ring", "step", False, 0)
        assert not user.workspace.simulation.world.applied


@pytest.mark.slow
@pytest.mark.parametrize(
    ("commands", "keys", "picture"),
    [
        ((), (), Picture.RACK),
        (("talk.new",), ("enter",), Picture.RING),
        (("talk.new",), ("enter", "w"), Picture.RACK),
        ((), ("*", "escape"), Picture.RING),
        ((), ("*", "enter", "0"), Picture.RING),
    ],
)
async def test_a_fault_switches_the_picture_only_outside_a_talk(commands, keys, picture):
    async with drive(open_sandbox(), SIZE) as user:
        for command_id in commands:
            await user.command(command_id)
        await user.press(*keys, "x", "up", "enter")
        await user.submit("cut the power")
        assert user.workspace.simulation.world.applied
        assert user.workspace.picture is picture


@pytest.mark.slow
async def test_preparing_a_talk_continues_on_another_cluster_and_ends_at_the_start_screen():
    async with drive(open_sandbox(), SIZE) as user:
        await user.press("t", "escape")
        await user.command("sandbox")
        assert user.workspace.is_preparing_talk
        await user.command("menu")
        assert not user.workspace.is_preparing_talk


@pytest.mark.slow
async def test_choosing_a_later_action_changes_the_steps_and_the_suggested_title():
    async with drive(open_sandbox(), SIZE) as user:
        await user.press("m", "right", "*", "escape", "x", "enter")
        fault = user.workspace.session.moment
        await user.press("right", "*", "tab", "tab", "right", "enter")
        (chapter,) = user.workspace.simulation.talk.chapters
        assert chapter.steps[0].moment == fault
        assert "power" in chapter.title


@pytest.mark.slow
async def test_a_slide_gives_the_picture_most_of_the_width():
    def find_inspector_x() -> int:
        return next(line.rindex("◆ token") for line in user.lines[3:] if "ring 1." in line)

    async with drive(open_sandbox(), (120, 40)) as user:
        user.simulator.wants_inspector = True
        await user.press("right")
        assert find_inspector_x() < 60
        await user.press("*", "enter", "pagedown")
        assert find_inspector_x() > 80


@pytest.mark.slow
async def test_the_end_of_a_demo_keeps_its_outcome_after_reopening():
    app = TotemvizApp(on_start=lambda app: app.session_opener.open_demo(*load_scenario(list_demo_paths()[-1])))
    async with drive(app, SIZE) as user:
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        while not user.workspace.stepper.is_at_outcome:
            await step(user)
        await user.wait_until(lambda: not user.simulator.second_run.is_pending)
        await user.settle()
        outcome = user.workspace.stepper.describe(user.simulator.narration.repeats)
        await user.press("*", "enter", "ctrl+s", "enter")
        kept = await watch_chapter(user, 0)
    assert " ".join(outcome).removeprefix("Outcome: ") in kept[0][-1]
    async with drive(open_file("talk.toml"), SIZE) as user:
        assert await watch_chapter(user, 0) == kept


@pytest.mark.slow
@pytest.mark.parametrize(("chosen_id", "has_talk"), [("chapter.keep", False), ("talk.example", True)])
async def test_the_palette_finds_talks_on_the_start_screen(chosen_id, has_talk):
    async with drive(TotemvizApp(start_screen=True), SIZE) as user:
        command_ids = ("chapter.keep", "talk", "chapter.hide", "export.slides", "talk.example")
        for word in "talk", "slides", "bookmark":
            found = {entry.title for entry in user.app._iter_palette_entries() if entry.rank(word)}
            assert {user.workspace.keymap[command_id].title for command_id in command_ids} <= found
        await user.command(chosen_id)
        assert user.workspace.session.can_intervene
        assert user.simulator.has_talk == has_talk


@pytest.mark.slow
async def test_resuming_continues_the_talk_at_the_same_slide_and_still_knows_its_file():
    async with drive(open_short_talk(), SIZE) as user:
        await user.press(">", ">", "o", "pagedown")
        place = get_place(user)
        await user.command("sandbox")
        await user.command("resume")
        await user.press("enter")
        assert (get_place(user), user.workspace.unsaved_talk) == (place, user.workspace.session)
        await user.press("ctrl+s")
    assert load_scenario(Path("talk.toml"))[0].session.talk.chapters[2].steps[0].hidden


@pytest.mark.slow
async def test_the_step_buttons_of_a_touch_screen_turn_the_pages():
    async with drive(open_short_talk(), (45, 30)) as user:
        user.workspace.keymap.buttons = {"step.next": "Step", "palette": "Commands"}
        await user.press(*["right"] * len(user.workspace.simulation.talk.chapters[0].slide_indexes))
        assert get_place(user) == (1, 0)


async def test_a_chapter_from_the_other_side_of_a_comparison_can_be_saved():
    async with drive(open_sandbox(), SIZE) as user:
        await user.press("m", "x", "enter")
        for _ in range(3):
            await step(user)
        own_branch = user.workspace.session.branch
        await user.press("3", "c")
        for _ in range(20):
            await user.press("enter")
            if user.workspace.session.branch is not own_branch:
                break
            await user.press("escape", "right")
        await user.press("*", "enter", "escape", "ctrl+s", "enter")
        assert user.workspace.simulation.talk.chapters[0].branch is not own_branch
    assert load_scenario(Path("talk.toml"))[0].session.talk.chapters


@pytest.mark.slow
async def test_a_lesson_has_no_chapters():
    app = TotemvizApp(on_start=lambda app: app.simulator.lessons.start(find_lesson("token")))
    async with drive(app, SIZE) as user:
        await user.press("*", "0", "t")
        assert user.app.screen is user.simulator
        assert len(user.workspace.session.branches) == 1
