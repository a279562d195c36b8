"""Tests of "Write your own Totem," through its keys and the learner's file."""

import asyncio
import re
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.activities.exercises.samples import WRONG, check_quickly_in_child
from tests.activities.puzzles.solutions import LEVELS
from tests.tui.harness import TIMEOUT_S, User, drive
from tests.tui.lesson_player import read_boxes
from tests.tui.snapshots import assert_matches_at_sizes
from totemviz.activities.exercises.catalog import EXERCISES, STARTER, assemble_solution
from totemviz.activities.exercises.course import Course, Phase
from totemviz.tui.app import TotemvizApp
from totemviz.tui.exercises import screen

FILE = Path("my_totem.py")
SIZES = [(80, 24), (120, 40), (200, 60)]


@pytest.fixture(autouse=True)
def use_quick_checks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(screen, "check_in_child", check_quickly_in_child)


@asynccontextmanager
async def build(source: str, size: tuple[int, int] = (120, 40)) -> AsyncIterator[tuple[User, Course]]:
    FILE.write_text(source)
    async with drive(TotemvizApp(on_start=lambda app: app.activities.open_build(FILE)), size) as user:
        yield user, user.app.screen.course


async def save(user: User, source: str) -> None:
    FILE.write_text(source)
    await user.wait_until(lambda: user.app.screen.course.source == source)
    await user.settle()


@pytest.mark.slow
async def test_first_exercise(monkeypatch: pytest.MonkeyPatch) -> None:
    edited: list[str] = []
    monkeypatch.setattr(screen, "SLIDE_S", TIMEOUT_S)  # Only keys change the slide.
    monkeypatch.setattr(TotemvizApp, "suspend", lambda _: nullcontext())
    monkeypatch.setattr(
        screen, "build_editor_command", lambda path, line: path.read_text().split("\n")[line - 2 : line]
    )
    monkeypatch.setattr(screen, "_run_editor", edited.extend)
    async with build(STARTER) as (user, course):
        assert course.phase is Phase.TASK and "✕" not in user.text
        await user.press("e")
        assert "Exercise 1" in edited[0]

        await user.press("space")
        assert "pause" in user.lines[-1]
        await user.press("left")
        assert "pause" not in user.lines[-1]

        for shown in "Where is node.name", "follows the last", "% len(node.members)":
            assert shown not in user.text
            await user.press("h")
            assert shown in user.text
        assert FILE.read_text() == STARTER

        await save(user, STARTER + WRONG["at-most-four-nodes"].code)
        assert "D tries to pass" in user.text
        assert "pass_token" in user.lines[user.find("✕")[1]]
        await user.press("e")
        assert "pass_token" in edited[-1]
        await user.press("right", "right")
        assert "A passes the token to B" in user.text and "✕" not in user.text

        await save(user, STARTER + assemble_solution(1))
        assert "✓1" in user.lines[0] and "passed 25 tests" in user.text
        assert "A, B, C, D and E" in user.text  # This is the ring on which the code has failed.
        await user.press("enter")
        assert (course.exercise, course.phase, course.help_level) == (2, Phase.TASK, 0)

        await save(user, f"# A note\n{STARTER}{assemble_solution(1)}")
        assert course.phase is Phase.TASK

        # A typo in finished code doesn't take the check mark away.
        await save(user, STARTER + assemble_solution(1).replace(".name", ".namee"))
        assert "✓1" in user.lines[0] and "Did you mean name?" in user.text
        await save(user, "def (")
        assert "✓1" in user.lines[0] and "SyntaxError" in user.text
        await save(user, STARTER)
        assert (course.exercise, course.phase) == (1, Phase.TASK)


@pytest.mark.slow
async def test_unrelated_file_that_replaces_the_watched_file_is_not_run() -> None:
    async with build(STARTER) as (user, course):
        FILE.write_text("open('ran', 'w')")
        await user.wait_until(lambda: course.phase is Phase.ERROR or Path("ran").exists())
        await user.settle()
        assert not Path("ran").exists()
        assert "doesn't define update_and_pass" in user.text

        await save(user, assemble_solution(1))
        assert course.phase is Phase.PASSED


@pytest.mark.slow
async def test_unreadable_file_is_an_error_until_it_is_fixed() -> None:
    source = STARTER + assemble_solution(1)
    async with build(source) as (user, course):
        FILE.write_bytes(f"# café\n{assemble_solution(1)}".encode("latin-1"))
        await user.wait_until(lambda: "UTF-8" in user.text or user.app._notifications)
        assert course.phase is Phase.ERROR and "✓1" in user.lines[0]
        assert "node.pass_token" not in user.text

        FILE.unlink()
        await user.wait_until(lambda: "doesn't exist" in user.text)

        await save(user, source)
        assert (course.exercise, course.phase) == (2, Phase.TASK)


@pytest.mark.nightly
async def test_finale_shows_the_code_beside_the_rack_and_ends_with_a_lesson() -> None:
    async with build(assemble_solution(), (80, 24)) as (user, course):
        await user.press("enter")
        assert len(course.slides) <= 15
        for code, values in (
            ("def receive", "2048 2048 2048"),
            ("token.seq += 1", "2048 2048 2048"),
            ("node.deliver(", "4096 2048 2048"),
            ("token.rtr.append(", "4096 4096 2048"),
            ("token.rtr.remove(", "4096 4096 2048"),
            ("node.deliver(", "4096 4096 4096"),
            ("node.pass_token(", "4096 4096"),
            ("node.deliver(", "6144 6144"),
            ("node.pass_token(", "6144 6144 2048"),
            ("node.deliver(", "6144 6144 6144"),
        ):
            assert code in user.text
            # The OK doesn't wait for B or C.
            assert re.search("client .*✓ OK", user.text) or values != "4096 2048 2048", user.text
            assert re.findall(r"memory: (\d+)", "".join(read_boxes(user, "pmxcfs"))) == values.split()
            await user.press("right")
        assert "del node.copies[seq]" in user.text and "free_messages" in user.text

        await user.press("end")
        assert re.search(r"totemviz lesson (\S+)", user.text)[1] in LEVELS
        await user.press("l")
        assert user.workspace.lesson is not None


@pytest.mark.slow
async def test_screens(snapshot: SnapshotAssertion) -> None:
    async with build(STARTER) as (user, course):
        await assert_matches_at_sizes(user, snapshot, "task", SIZES)
        for number in range(1, len(EXERCISES)):
            await save(user, STARTER + assemble_solution(number))
            assert (course.exercise, course.phase) == (number, Phase.PASSED)
            await user.press("enter")
            assert (course.exercise, course.phase) == (number + 1, Phase.TASK)
        await user.press("end")
        assert "last_aru" not in user.text  # The goal doesn't give the solution away.
        await save(user, WRONG["one-reading"].source)
        await assert_matches_at_sizes(user, snapshot, "failure", SIZES)
        await save(user, assemble_solution())
        await user.press("enter", *["right"] * 2)
        await assert_matches_at_sizes(user, snapshot, "finale", SIZES)


@pytest.mark.slow
async def test_start_screen_asks_for_the_file_and_a_lesson_leads_back() -> None:
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.click_text("Write your own Totem")
        assert not FILE.exists()
        await user.press("enter")
        assert FILE.read_text() == STARTER
        await save(user, STARTER + assemble_solution(1))
        await user.press("enter")
        await user.click_text("l lesson")
        assert user.workspace.lesson is not None
        await user.press("escape")
        assert user.app.screen.course.phase is Phase.TASK
        await user.press("?")
        assert "any editor" in user.text
        await user.press("escape", "escape")
        assert "Step through the token" in user.text


@pytest.mark.parametrize(
    "ending", ["save", *(pytest.param(each, marks=pytest.mark.slow) for each in ("delete", "escape", "q"))]
)
async def test_child_ends(ending: str) -> None:
    loop = asyncio.get_running_loop()
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        async with build("def (") as (user, _), asyncio.timeout(TIMEOUT_S):
            # The child would never stop itself, so the connection closes only if the app ends the child.
            FILE.write_text(
                "import socket, __main__\n__main__.MAX_TEST_S = 1e9\n"
                f"socket.create_connection({server.getsockname()}).recv(1)\n{STARTER}"
            )
            connection, _ = await loop.sock_accept(server)
            if ending == "save":
                FILE.write_text("def (")
            elif ending == "delete":
                FILE.unlink()
            else:
                user.send_keys(ending)
            with connection:
                assert await loop.sock_recv(connection, 1) == b""
