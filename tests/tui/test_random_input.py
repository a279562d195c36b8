"""Random keys, clicks, commands, and resizes must never crash the app, even if they arrive in one burst.

`TOTEMVIZ_SEARCH=deep` sends 10,000 inputs instead of a few hundred. The tests also run in tiny terminals, and
with directories that can't be written.
"""

import sys
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from random import Random

import pytest
from textual import events

from tests.activities.exercises.samples import check_quickly_in_child
from tests.tiers import IS_NIGHTLY, mark_all_but
from tests.tui.harness import User, drive
from tests.tui.sessions import started
from tests.views.synthetic import recording
from totemviz.activities.catalog import find_lesson
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.exercises.catalog import STARTER, assemble_solution
from totemviz.activities.lessons.task_solver import complete_phase
from totemviz.model.steps.step import StepKind
from totemviz.session.session import Session
from totemviz.tui.app import TotemvizApp
from totemviz.tui.commands.table import COMMANDS, CommandGroup
from totemviz.tui.pages.cluster import ClusterView
from totemviz.tui.settings import load_settings
from totemviz.tui.widgets import dialogs
from totemviz.tui.widgets.messages import CommandRequested
from totemviz.tui.workspace import playback
from totemviz.views.cluster.selection import locate_selections

SEED_COUNT, INPUT_COUNT, FORM_COUNT = (5, 500, 50) if IS_NIGHTLY else (1, 60, 2)
USABLE_COMMANDS = [command for command in COMMANDS if command.id not in ("quit", "suspend")]
COMMAND_WEIGHTS = [
    1 if each.group is CommandGroup.OPEN or each.id.startswith("export") else 10 for each in USABLE_COMMANDS
]
"""The commands that start a new simulation take seconds, so they are chosen less often."""
KEYS = [
    *(name for command in USABLE_COMMANDS for name in command.key_names),
    *["enter", "escape", "down", "right"] * 4,
    *("backspace", "shift+tab", "ctrl+c", "a", "b", "c", "d", "r", "5", "#", "["),
]
FORM_KEYS = [*"0125-x ", "up", "down", "down", "tab", "left", "right", "backspace"]
SIZES = [(80, 24), (120, 40), (200, 60), (45, 30), (100, 32), (60, 16), (12, 4), (1, 1)]
TINY_LENGTHS = range(1, 11) if IS_NIGHTLY else (1, 2, 6)
TINY_SIZES = [size for length in TINY_LENGTHS for size in ((length, 40), (120, length), (length, length))]
TOO_LONG_NAME = "x" * 300
"""Even root can't create a directory with this name. As without permission, `stat` fails too."""
APPS = {
    "start screen": lambda: TotemvizApp(start_screen=True),
    "simulation": lambda: TotemvizApp(started()),
    "recording": lambda: TotemvizApp(Session(recording().timeline)),
    "lesson": lambda: TotemvizApp(on_start=lambda app: app.simulator.lessons.start(find_lesson("four-stages"))),
    "stall": lambda: TotemvizApp(on_start=lambda app: app.activities.open_stall()),
    "live lesson": lambda: TotemvizApp(on_start=lambda app: app.activities.open_lesson("domino")),
    "puzzle": lambda: TotemvizApp(on_start=lambda app: app.activities.open_lesson("break-lost-token")),
}


def choose_cell(user: User, random: Random) -> tuple[int, int]:
    """Return a position for the mouse. Packets are small, so half of the clicks aim at something selectable."""
    targets = [
        view.region.offset + region.offset
        for view in user.app.screen.query(ClusterView)
        for region in locate_selections(view.canvas).values()
    ]
    if targets and random.random() < 0.5:
        return random.choice(targets)
    return random.randrange(user.app.size.width), random.randrange(user.app.size.height)


def send_random_input(user: User, random: Random, sizes: Sequence[tuple[int, int]]) -> None:
    kind = random.random()
    if kind < 0.7:
        user.send_keys(random.choice(KEYS))
    elif kind < 0.85:
        x, y = choose_cell(user, random)
        button = random.choice((1, 3))
        user.send_mouse(random.choice((events.MouseMove, events.MouseScrollDown, events.MouseScrollUp)), x, y, 0)
        for event in [events.MouseDown, events.MouseUp] * random.choice((1, 1, 2)):
            user.send_mouse(event, x, y, button)
    elif kind < 0.96:
        user.app.post_message(CommandRequested(random.choices(USABLE_COMMANDS, COMMAND_WEIGHTS)[0].id))
    else:
        user.send_resize(*random.choice(sizes))


async def send_random_bursts(user: User, random: Random, count: int, sizes: Sequence[tuple[int, int]]) -> None:
    while count > 0:
        for _ in range(burst := random.choice((1, 1, 1, 2, 5, 12))):
            send_random_input(user, random, sizes)
        count -= burst
        await user.wait_for_input()
        assert user.app.is_running
        assert not user.app._exit


@pytest.fixture
def ready_for_any_input(monkeypatch: pytest.MonkeyPatch, painting: None) -> None:
    monkeypatch.setattr(dialogs, "PROGRESS_DELAY_S", 0.05)  # Long jobs get a dialog, which the input then cancels.
    monkeypatch.setattr(playback, "FRAMES_PER_SECOND", 2)  # On a busy computer, playback would take all the time.
    for action in "action_quit", "action_suspend_process":  # A click on the footer or in the palette can run these.
        monkeypatch.setattr(TotemvizApp, action, lambda self: None)


@pytest.mark.usefixtures("ready_for_any_input")
@pytest.mark.parametrize("name", mark_all_but({"simulation"}, APPS, pytest.mark.nightly))
@pytest.mark.parametrize("seed", range(SEED_COUNT))
@pytest.mark.slow
async def test_random_input_does_not_crash_the_app(name: str, seed: int) -> None:
    async with drive(APPS[name](), (80, 24)) as user:
        await send_random_bursts(user, Random(f"{name}/{seed}"), INPUT_COUNT, SIZES)


@pytest.mark.usefixtures("ready_for_any_input")
@pytest.mark.parametrize("seed", range(SEED_COUNT))
@pytest.mark.slow
async def test_random_input_in_the_cluster_dialog_does_not_crash_the_app(seed: int) -> None:
    random = Random(seed)
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        for _ in range(FORM_COUNT):
            await user.command("cluster")
            user.send_keys(*random.choices(FORM_KEYS, k=12), "enter")
            await send_random_bursts(user, random, 3, SIZES)


async def show_outcome(user: User, _: Path) -> None:
    await user.press("m", *["right"] * 6)
    assert user.workspace.playback.step.kind is StepKind.OUTCOME


async def show_rack(user: User, _: Path) -> None:
    await user.press("w", "right", "right", "right")


async def show_dial(user: User, _: Path) -> None:
    await user.command("dial.stall")
    await user.press("d")
    await user.wait_until(lambda: user.app.screen.experiment.chain.runs)


async def show_stall(user: User, _: Path) -> None:
    await user.command("dial.stall")
    await user.press("x", "right")


async def show_cluster_dialog(user: User, _: Path) -> None:
    await user.command("cluster")
    await user.press("0", "enter")


async def show_checkup(user: User, _: Path) -> None:
    await user.command("cluster")
    await user.press("1", "enter")


async def show_end_of_lesson(user: User, _: Path) -> None:
    user.app.call_later(user.app.activities.open_lesson, "the-problem")
    await user.wait_until(lambda: user.workspace.lesson)
    while not user.workspace.lesson.finished:
        complete_phase(user.workspace.lesson)
    user.app.call_later(user.workspace.refresh)


async def show_puzzle(user: User, _: Path) -> None:
    user.app.call_later(user.app.activities.open_lesson, "break-order")
    await user.press("enter")


async def show_exercise(user: User, directory: Path) -> None:
    (directory / "my_totem.py").write_text(STARTER + assemble_solution(1))
    user.app.call_later(user.app.activities.open_build, directory / "my_totem.py")


@pytest.mark.usefixtures("ready_for_any_input")
@pytest.mark.parametrize(
    "show",
    [
        show_outcome,
        show_rack,
        pytest.param(show_dial, marks=pytest.mark.nightly),
        pytest.param(show_stall, marks=pytest.mark.nightly),
        pytest.param(show_cluster_dialog, marks=pytest.mark.nightly),
        pytest.param(show_checkup, marks=pytest.mark.nightly),
        pytest.param(show_end_of_lesson, marks=pytest.mark.nightly),
        pytest.param(show_puzzle, marks=pytest.mark.nightly),
        pytest.param(show_exercise, marks=pytest.mark.nightly),
    ],
)
@pytest.mark.parametrize("seed", range(SEED_COUNT))
@pytest.mark.slow
async def test_content_survives_tiny_terminals_and_unwritable_directories(
    show: Callable[[User, Path], Awaitable[None]], seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("totemviz.tui.exercises.screen.check_in_child", check_quickly_in_child)
    monkeypatch.setattr(
        DialExperiment,
        "list_waiting_chains",
        lambda self: [] if self.chain.runs or self.chain.is_complete else [self.chain],
    )
    for name in "TOTEMVIZ_STATE_DIR", "TOTEMVIZ_CACHE_DIR", "TOTEMVIZ_CONFIG":
        monkeypatch.setenv(name, str(tmp_path / TOO_LONG_NAME / name))
    monkeypatch.chdir("/proc" if sys.platform == "linux" else tmp_path)
    random = Random(f"{show.__name__}/{seed}")
    async with drive(TotemvizApp(started(), load_settings())) as user:
        await show(user, tmp_path)
        await user.settle()
        for size in TINY_SIZES:
            await user.resize(*size)
        await user.resize(*random.choice(TINY_SIZES))
        await send_random_bursts(user, random, INPUT_COUNT // 4, TINY_SIZES)
    user.workspace.save_all()  # The program also does this after the app has ended.


@pytest.mark.slow
async def test_paging_a_menu_in_a_tiny_window_is_harmless() -> None:
    async with drive(TotemvizApp(started()), (1, 1)) as user:
        await user.press("s", "pagedown", "enter")
        assert user.app.screen is user.simulator


@pytest.mark.slow
@pytest.mark.parametrize("key", mark_all_but(["x"], ["s", "x", "escape", "ctrl+p"], pytest.mark.nightly))
async def test_menu_survives_every_narrow_width(key: str) -> None:
    async with drive(TotemvizApp(started()), (14, 12)) as user:
        await user.press(key)
        for width in range(13, 0, -1):
            await user.resize(width, 12)
        assert user.app.is_running


@pytest.mark.slow
async def test_click_on_the_palette_just_before_the_terminal_shrinks_is_harmless() -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        await user.press("ctrl+p")
        palette = user.app.screen
        palette.post_message(events.Click(palette, 84, 1, 0, 0, 1, False, False, False))
        await user.settle()
        assert user.app.screen is palette


@pytest.mark.slow
async def test_second_enter_after_choosing_a_theme_is_harmless() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.press("ctrl+p", *"theme", "enter", "down", "enter", "enter")
        assert (user.app.theme, user.app.screen) == ("totemviz-light", user.simulator)


@pytest.mark.slow
async def test_burst_of_keys_reaches_the_dialogs_that_it_opens() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.press("x", *"stall", "left", "enter", *"7s", "enter", "x", *"save", "enter", "B", "enter")
        applied = list(user.workspace.simulation.world.applied)
        assert [(type(each).__name__, each.node) for each in applied] == [("StallDisk", 2), ("WriteFile", 2)]
        assert applied[0].duration == 7 * 10**9


@pytest.mark.slow
@pytest.mark.parametrize(
    "keys",
    mark_all_but(
        [("x", "escape", "q"), ("space", "q"), ("escape", "q")],
        [("q",), ("x", "escape", "q"), ("space", "q"), ("?", "ctrl+q"), ("escape", "q")],
        pytest.mark.nightly,
    ),
)
async def test_input_after_a_quit_key_is_dropped(keys: tuple[str, ...]) -> None:
    async with drive(TotemvizApp(started())) as user:
        user.send_keys(*keys, "x", "enter", "w", "enter", "ctrl+p", "q")
        await user.wait_until(lambda: False)
    assert user.app.return_code == 0
    assert not user.workspace.simulation.world.applied


@pytest.mark.needs("unix")
@pytest.mark.parametrize("command_id", ["screenshot", "share", "export.timeline"])
async def test_saving_in_a_deleted_directory_is_harmless(command_id: str, tmp_path: Path) -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        tmp_path.rmdir()  # This is the working directory.
        await user.command(command_id)
        await user.press("enter")
        assert user.app.is_running
