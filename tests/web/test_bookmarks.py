"""A bookmark returns to the same activity and step on every kind of screen. `test_links.py` tries that in a browser."""

import re
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from tests.activities.puzzles.solutions import SOLUTIONS
from tests.tiers import mark_all_but
from tests.tui.harness import User, drive
from totemviz.activities.catalog import find_level
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.task_solver import solve_steps_job
from totemviz.activities.puzzles.game import Phase as LevelPhase
from totemviz.errors import UserError
from totemviz.examples.demos import list_demo_paths
from totemviz.examples.recordings import find_recording
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.jobs import run_job
from totemviz.recording.input_files import InputOpener
from totemviz.session.checkup.checkup import Checkup
from totemviz.session.storage.input_loading import open_session
from totemviz.sim.scenario import ClusterSpec, Scenario
from totemviz.sim.scenario_files import load_scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.checkup.screen import CheckupScreen
from totemviz.web.bookmarks.address import find_address
from totemviz.web.bookmarks.making import Bookmarker
from totemviz.web.bookmarks.opening import open_bookmark
from totemviz.web.bookmarks.schema import decode_bookmark, encode_bookmark
from totemviz.web.html_panels import FINISHED_HTML, render_page_state

pytestmark = pytest.mark.slow

SIZE = (100, 32)
LINK = "#run=totemviz1.example"
LOGS = [str(path) for path in sorted(find_recording("hung-disk").directory.glob("*.log"))]


class Tab:
    """An app, and the bookmarker that the page would ask after each change."""

    def __init__(self, user: User, bookmarker: Bookmarker) -> None:
        self.user = user
        self.app = user.app
        self.workspace = user.workspace
        self.bookmarker = bookmarker

    @property
    def bookmark(self) -> str:
        return encode_bookmark(self.bookmarker.make_bookmark())

    @property
    def address(self) -> str:
        return find_address(self.bookmarker.make_bookmark())

    async def settle(self) -> None:
        await self.user.settle()
        await self.user.wait_until(lambda: not self.workspace.playback.is_moving and self.bookmarker.make_bookmark())
        await self.user.settle()

    async def press(self, *keys: str) -> None:
        for key in keys:
            await self.user.press(key)
            await self.settle()

    async def call(self, function: Callable[..., object], *arguments: object) -> None:
        self.app.call_later(function, *arguments)
        await self.settle()

    async def read_screen(self) -> str:
        """Return the text without the notices and the time since the previous step, which needn't return."""
        self.workspace.session.trips._finished.clear()
        self.app.clear_notifications()
        await self.call(self.workspace.show_notice, "")
        return self.user.text


@asynccontextmanager
async def open_tab(start: Callable[[TotemvizApp], object], link: str = "") -> AsyncIterator[Tab]:
    app = TotemvizApp(on_start=start)
    async with drive(app, SIZE) as user:
        tab = Tab(user, Bookmarker(app, link))
        await tab.settle()
        yield tab


@asynccontextmanager
async def reload(bookmark: str, paths: Sequence[str] = ()) -> AsyncIterator[Tab]:
    app = TotemvizApp(on_start=lambda app: open_bookmark(app, decode_bookmark(bookmark), paths, bookmarker))
    bookmarker = Bookmarker(app)
    async with drive(app, SIZE) as user:
        tab = Tab(user, bookmarker)
        await tab.settle()
        yield tab


async def check_return(
    start: Callable[[TotemvizApp], object],
    move: Callable[[Tab], Awaitable[None]],
    address: str,
    next_keys: Sequence[str],
    paths: Sequence[str] = (),
) -> None:
    """After a reload, the screen must be the same, and it must stay the same as the visitor goes on."""

    async def go_on(tab: Tab) -> list[tuple[str, str]]:
        screens = [(await tab.read_screen(), tab.address)]
        for key in next_keys:
            await tab.press(key)
            screens.append((await tab.read_screen(), tab.address))
        return screens

    async with open_tab(start) as tab:
        first_screen = await tab.read_screen()
        await move(tab)
        assert tab.address == address
        bookmark = tab.bookmark
        expected = await go_on(tab)
        assert expected[0][0] != first_screen
    async with reload(bookmark, paths) as tab:
        assert await go_on(tab) == expected


def open_demo(app: TotemvizApp) -> None:
    app.session_opener.open_demo(*load_scenario(list_demo_paths()[0]))


def open_talk(app: TotemvizApp) -> None:
    app.action_open_talk()


def open_recording(app: TotemvizApp) -> None:
    app.session_opener.open_session(find_recording("one-write").open_session())


def open_logs(app: TotemvizApp) -> None:
    with InputOpener() as opener:
        app.session_opener.open_session(open_session(opener.open_inputs(LOGS)))


def open_activity(*arguments: str) -> Callable[[TotemvizApp], None]:
    return lambda app: app.action_open_activity(*arguments)


open_sandbox = TotemvizApp.action_open_sandbox
open_stall = open_activity("stall")
open_dial = open_activity("dial", "fsync-stall")
open_token_lesson = open_activity("lesson", "lost-packet")
open_level = open_activity("lesson", "break-order")

CASES = {  # How to open the screen, the keys before the reload, the address, and the keys after it.
    "stepped sandbox": (open_sandbox, "right right 2", "#run", "right"),
    "branches": (open_sandbox, "m right right left left w right", "#run", "u"),
    "start screen": (open_sandbox, "m right escape", "#play", "escape"),
    "demo": (open_demo, "right right", "#run", "right"),
    "stall": (open_stall, "z x right x", "#stall", "right"),
    "stepped stall": (open_stall, "x right enter enter right", "#run", "escape"),
    "dial": (open_dial, "right down", "#dial=fsync-stall", "left"),
    "run of a dial of a stall": (open_stall, "x right d left enter right", "#run", "escape escape"),
    "lesson": (open_token_lesson, "m right right", "#lesson=lost-packet", "right"),
    "level": (open_level, "enter enter left", "#lesson=break-order", "u"),
    "recording": (open_recording, "right right 4", "#recording=one-write", "right"),
    "own logs": (open_logs, "escape right right left", "#file", "left"),
    "talk": (open_talk, "pagedown pagedown", "#run", "pagedown"),
    "detour": (open_talk, "pagedown m right", "#run", "pagedown"),
}
NIGHTLY_CASES = {"stepped stall", "run of a dial of a stall", "detour"}


@pytest.mark.parametrize("name", mark_all_but(CASES.keys() - NIGHTLY_CASES, CASES, pytest.mark.nightly))
async def test_screen_returns(name) -> None:
    start, keys, address, next_keys = CASES[name]
    await check_return(start, lambda tab: tab.press(*keys.split()), address, next_keys.split(), LOGS)


async def test_detour_to_another_session_still_leads_back_to_the_talk() -> None:
    async def move(tab: Tab) -> None:
        await tab.press("pagedown", "pagedown")
        await tab.call(open_demo, tab.app)

    await check_return(open_talk, move, "#run", ["pagedown"])


async def solve(tab: Tab, step_count: int) -> None:
    run_job(solve_steps_job(tab.workspace.lesson, step_count))
    await tab.call(tab.workspace.refresh)


async def test_finished_lesson_stays_at_its_end() -> None:
    async def move(tab: Tab) -> None:
        await solve(tab, len(tab.workspace.lesson.lesson.steps))

    await check_return(open_token_lesson, move, "#lesson=lost-packet", [])


async def test_link_to_a_finished_lesson_says_that_it_is_finished() -> None:
    async with open_tab(open_token_lesson) as tab:
        assert FINISHED_HTML not in render_page_state(tab.app)["lesson"]
        await solve(tab, len(tab.workspace.lesson.lesson.steps))
        await tab.call(open_token_lesson, tab.app)
        assert FINISHED_HTML in render_page_state(tab.app)["lesson"]


async def test_earlier_page_of_a_lesson_returns() -> None:
    async def move(tab: Tab) -> None:
        await solve(tab, 1)
        await tab.user.command("lesson.back")
        assert tab.workspace.lesson.pages.shown

    await check_return(open_token_lesson, move, "#lesson=lost-packet", ["escape"])


async def test_free_play_returns_and_leads_back_to_the_lesson() -> None:
    async with open_tab(open_token_lesson) as tab:
        lesson_moment = tab.workspace.session.moment
        await tab.user.command("lesson.free")
        await tab.press("m", "right", "right")
        bookmark, moment = tab.bookmark, tab.workspace.session.moment
    async with reload(bookmark) as tab:
        assert (tab.workspace.session.moment, len(tab.workspace.simulation.world.applied)) == (moment, 1)
        await tab.user.command("lesson.free")
        assert (tab.workspace.session.moment, len(tab.workspace.simulation.world.applied)) == (lesson_moment, 0)


async def test_answered_question_of_a_challenge_is_not_asked_again() -> None:
    async with open_tab(open_activity("lesson", "challenge-1")) as tab:
        run = tab.workspace.lesson
        run.answer(run.question.get_correct_answer(run.named_events))
        await tab.call(tab.workspace.refresh)
        bookmark = tab.bookmark
        assert tab.address == "#lesson=challenge-1"
    async with reload(bookmark) as tab:
        restored = tab.workspace.lesson
        assert (restored.progress_key, restored.session.moment) == (run.progress_key, run.session.moment)
        assert restored.phase is Phase.EXPLAIN


async def test_stall_in_a_lesson_returns() -> None:
    async def move(tab: Tab) -> None:
        while tab.workspace.lesson.phase is not Phase.TASK:
            await tab.press("a" if tab.workspace.lesson.question else "enter")
        await tab.press("x", "right")
        assert tab.workspace.lesson.live.run.is_stalled

    await check_return(open_activity("lesson", "domino"), move, "#lesson=domino", [])


async def test_old_bookmark_does_not_undo_the_progress_in_a_lesson() -> None:
    async with open_tab(open_token_lesson) as tab:
        bookmark = tab.bookmark
        await solve(tab, 1)
    async with reload(bookmark) as tab:
        assert tab.workspace.lesson.index == 1


async def test_replay_of_a_shared_solution_returns() -> None:
    def start(app: TotemvizApp) -> None:
        app.activities.open_level(find_level("break-order"), SOLUTIONS["break-order"])

    async def move(tab: Tab) -> None:
        while tab.app.screen.game.phase is not LevelPhase.REPLAY:
            await tab.press("enter")
        await tab.press("c", "left")

    await check_return(start, move, "#lesson=break-order", ["c"])


@pytest.mark.parametrize("name", ["lost-packet.toml", "break-order.toml", "dials/fsync-stall.toml"])
async def test_own_file_is_not_mistaken_for_the_bundled_one_with_its_name(name: str, tmp_path: Path) -> None:
    path = tmp_path / Path(name).name
    path.write_text((find_lessons_dir() / name).read_text().replace('title = "', 'title = "My ', 1))

    def start(app: TotemvizApp) -> None:
        (app.activities.open_dial if "dials" in name else app.activities.open_lesson)(str(path))

    async with open_tab(start) as tab:
        assert tab.address == "#file"
        bookmark = tab.bookmark
    async with reload(bookmark, [str(path)]) as tab:
        assert tab.bookmark == bookmark


async def test_logs_stay_out_of_the_bookmark_and_their_loss_is_reported() -> None:
    async with open_tab(open_logs) as tab:
        bookmark = tab.bookmark
    assert "pve" not in bookmark
    async with reload(bookmark) as tab:
        assert isinstance(tab.app.load_error, UserError)


async def test_link_stays_in_the_address_only_until_the_run_changes() -> None:
    async with open_tab(open_talk, LINK) as tab:
        await tab.press("pagedown")
        assert tab.address == LINK
        bookmark = tab.bookmark
    async with reload(bookmark) as tab:
        assert tab.address == LINK
        session = tab.workspace.simulation
        session.talk = replace(session.talk, title="Another title")
        assert tab.address == "#run"
        bookmark = tab.bookmark
    async with reload(bookmark) as tab:
        assert (tab.address, tab.workspace.simulation.talk.title) == ("#run", "Another title")
        assert tab.workspace.simulation.has_unsaved_talk


async def test_another_session_does_not_inherit_the_link() -> None:
    async with open_tab(open_sandbox, LINK) as tab:
        await tab.call(open_demo, tab.app)
        assert tab.address == "#run"
        bookmark = tab.bookmark
    async with reload(bookmark) as tab:
        assert tab.address == "#run"


CLUSTERS = Scenario(cluster=ClusterSpec(nodes=2)), Scenario(cluster=ClusterSpec(nodes=1))


def open_checkup(app: TotemvizApp) -> None:
    app.activities.checkups.open(*CLUSTERS)


@pytest.fixture
def idle_checkups(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep checkups from computing their results, which a bookmark doesn't have."""
    monkeypatch.setattr(Checkup, "list_waiting_checks", lambda _: [])


def check_checkup(tab: Tab) -> None:
    """The screen must show the checkup of `open_checkup`, with its second row selected."""
    screen = tab.app.screen
    assert isinstance(screen, CheckupScreen)
    assert (screen.checkup.cluster, screen.checkup.previous_cluster) == CLUSTERS
    assert screen.chosen is screen.checkup.rows[1]
    assert tab.address == "#checkup"


@pytest.mark.usefixtures("idle_checkups")
@pytest.mark.parametrize(("key", "address"), [("enter", "#run"), ("l", "#lesson=quorum"), ("x", "#run")])
async def test_what_a_checkup_has_opened_leads_back_to_it(key: str, address: str) -> None:
    async with open_tab(open_checkup) as tab:
        await tab.press("down", key)
        await tab.user.wait_until(lambda: tab.app.screen is tab.app.simulator)
        bookmark = tab.bookmark
    async with reload(bookmark) as tab:
        assert (tab.address, tab.bookmark.count("CheckupMark")) == (address, 1)
        await tab.press("escape")
        check_checkup(tab)
        is_excerpt = key == "enter"
        assert (tab.bookmarker.make_bookmark().session is None) == is_excerpt


@pytest.mark.usefixtures("idle_checkups")
async def test_checkup_returns_with_its_sandbox_behind_it() -> None:
    async with open_tab(open_checkup) as tab:
        await tab.press("down", "x")
        await tab.user.wait_until(lambda: tab.app.screen is tab.app.simulator)
        await tab.press("m", "escape")
        bookmark = tab.bookmark
    async with reload(bookmark) as tab:
        check_checkup(tab)
        assert len(tab.workspace.simulation.world.applied) == 1


@pytest.mark.usefixtures("idle_checkups")
async def test_page_has_the_buttons_and_the_headline_of_a_checkup() -> None:
    async with open_tab(open_checkup) as tab:
        await tab.press("down")
        state = render_page_state(tab.app)
        assert state["headline"] == "Two nodes reboot at once: not simulated yet. No situation has a result yet."
        keys = {*state["controls"], *re.findall(r'data-key="(.+?)"', state["screenButtons"])}
        assert keys == {"up", "down", "enter", "l", "c", "ctrl+s", "x", "d", "space", "escape"}
        await tab.press("space")
        state = render_page_state(tab.app)
        assert state["buttonLabels"]["space"] == "Continue"
        assert 'data-key="escape"' in state["screenButtons"]
        await tab.press("l")
        assert render_page_state(tab.app)["buttonLabels"]["space"] == "Play/pause"


async def test_lesson_of_an_older_bookmark_has_no_origin() -> None:
    async with open_tab(open_token_lesson) as tab:
        older = tab.bookmark.replace(',"origin":null', "")
        assert older != tab.bookmark
        assert encode_bookmark(decode_bookmark(older)) == tab.bookmark


def test_bookmark_of_another_release_is_refused() -> None:
    for text in ("[0, {}]", '[999, {"interrupted_talk":null,"session":null,"has_start_screen":true,"screen":null}]'):
        with pytest.raises(UserError):
            decode_bookmark(text)
