"""Tests that turn dials on their screen."""

from __future__ import annotations

from itertools import product
from pathlib import Path

import pytest

from tests.tui.harness import drive
from tests.tui.lesson_player import read_boxes
from totemviz.lessons.dials.dial import find_dial
from totemviz.lessons.dials.disks import describe_verdict
from totemviz.lessons.dials.experiment import DialExperiment
from totemviz.lessons.dials.text import format_time_left
from totemviz.lessons.runner import Phase
from totemviz.lessons.schema import parse_lesson
from totemviz.sim.host.threads import HostModel
from totemviz.tui.app import TotemvizApp
from totemviz.tui.start_screen import StartScreen
from totemviz.views.dial.picture import draw_dial
from totemviz.views.drawing.palette import Tone

DIAL_LESSON = """
title = "A dial"
summary = "For tests"
scenario = { host_model = "article" }

[[steps]]
title = "Turn it"
text = "The disk stalls."
task = "Look."
goal = "time > 0s"
dial = "fsync-stall"
dial_value = "100ms"
why = "That is why."
saw.question = "Does the token wait?"
saw.choices = [{ text = "Certainly", right = true }, { text = "Never", because = "Look again." }]
"""


@pytest.fixture(autouse=True)
def _compute_only_the_selected_run(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the work of a test independent of how long it takes."""
    monkeypatch.setattr(
        DialExperiment,
        "find_next_chain",
        lambda self: None if self.chain.runs or self.chain.is_complete else self.chain,
    )


async def test_six_keys_show_the_whole_chain_without_color(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.press("down", "down", "enter", "right", "right", "right")
        experiment = user.app.screen.experiment
        await user.wait_until(lambda: experiment.chain.runs)
        y = user.find("removed")[1]
        assert "fsync" in user.lines[y - 1]
        assert [box[0] for box in user.lines[y + 1].split()] == [*"▀▀▀▀▀▀╰"]

        await user.press("question_mark")
        assert "domino" in user.text
        assert "Step forward" not in user.text
        await user.press("escape")

        run = experiment.chain.worst_run
        await user.press("enter")
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        assert user.workspace.session.cursor_time_ns == run.start_ns
        assert user.workspace.simulation.scenario.host_model is HostModel.ARTICLE
        await user.press("escape")
        assert user.app.screen.experiment.chain.worst_run is run
        await user.click_text("100 ms")
        assert experiment.chain.position.value == "100ms"
        await user.press("escape")
        assert isinstance(user.app.screen, StartScreen)


def test_picture_can_be_drawn_at_any_size() -> None:
    experiments = [DialExperiment(find_dial(name)) for name in ("fsync-stall", "system-disk")]
    while chain := experiments[0].find_next_chain():
        chain.advance()
    for experiment, width, height in product(experiments, (1, 6, 20, 45, 80, 200), (1, 8, 17, 23, 60)):
        picture = draw_dial(experiment, width, height, note="A note.")
        if width >= 45 and height >= 23:
            assert all(region and region.bottom < height for region in picture.positions + picture.chains)


@pytest.mark.slow
async def test_run_on_the_users_own_disk_ends_with_the_verdict() -> None:
    experiment = DialExperiment(find_dial("system-disk"), 1)
    async with drive(TotemvizApp(on_start=lambda app: app.dials.show(experiment)), (80, 24)) as user:
        await user.click_text("Add your own disk")
        await user.submit("900")
        await user.paste("BUFFERED READS: 90.5 MB/sec\nFSYNCS/SECOND:     60.18")
        assert [chains[0].position.value for chains in experiment.results[-2:]] == [
            "usb-stick",
            "60.18 fsyncs/s and 90 MB/s",
        ]
        await user.wait_until(lambda: experiment.chain.runs)
        verdict = describe_verdict(experiment.chain)
        assert verdict in user.text

        await user.press("enter")
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        assert verdict not in user.text
        user.workspace.playback.speed = 1000
        await user.press("space")
        await user.wait_until(lambda: not user.workspace.playback.is_moving)
        await user.settle()
        assert verdict in user.text


@pytest.mark.slow
async def test_question_waits_for_the_result_of_its_dial(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(DialExperiment, "find_next_chain", lambda _: None)
    monkeypatch.setattr("totemviz.lessons.dials.cache.load_bundled_run", lambda _: None)
    lesson_file = parse_lesson(DIAL_LESSON, Path("dial.toml"))
    async with drive(TotemvizApp(on_start=lambda app: app.simulator.lessons.start(lesson_file)), (80, 24)) as user:
        lesson = user.workspace.lesson
        await user.press("enter", "escape", "a", "b")
        assert lesson.phase is Phase.OBSERVE
        assert "Certainly" not in user.text

        await user.press("enter")
        experiment = user.app.screen.experiment
        await user.press("left")
        while not experiment.chain.is_final:
            experiment.chain.advance()
        await user.press("escape", "a")
        assert lesson.phase is Phase.OBSERVE, "another position doesn't answer the question"

        await user.press("enter", "right")
        while not experiment.chain.is_final:
            assert experiment.list_waiting_chains()[0] is experiment.chain
            experiment.chain.advance()
        assert [chain.model for chain in user.app.screen.experiment.chains] == [HostModel.ARTICLE]
        assert lesson.question.question in user.text
        await user.press("enter")
        assert user.workspace.lesson is None
        await user.press("escape", "escape")
        assert user.workspace.lesson is lesson
        await user.click_text("Certainly")
        assert lesson.phase is Phase.EXPLAIN


def test_time_left_stays_in_its_column_on_a_phone() -> None:
    experiment = DialExperiment(find_dial("fsync-stall"), run_count=1)
    while chain := experiment.find_next_chain():
        chain.advance()
    picture = draw_dial(experiment, 40, 30)
    column = picture.chains[0]
    lines = [picture.canvas.get_text(y)[column.x : column.right] for y in column.line_range]
    assert format_time_left(experiment.chain.next_limit) in "\n".join(lines)


@pytest.mark.slow
def test_disk_verdict_is_whole_on_a_phone() -> None:
    experiment = DialExperiment(find_dial("system-disk"), run_count=1)
    while not experiment.chain.is_final:
        experiment.chain.advance()
    canvas = draw_dial(experiment, 45, 35).canvas
    assert any("✗ avoid" in canvas.get_text(y) for y in range(35))


def test_domino_that_did_not_fall_is_not_highlighted() -> None:
    experiment = DialExperiment(find_dial("fsync-stall").limit_to(HostModel.ARTICLE), run_count=1)
    while not experiment.chain.is_final:
        experiment.chain.advance()
    canvas = draw_dial(experiment, 100, 30).canvas
    cells = canvas.read(product(range(100), range(30))).values()
    assert experiment.chain.next_limit is not None
    assert {color for character, color, *_ in cells if character == "╭"} == {Tone.LINE}


@pytest.mark.slow
def test_plot_of_the_disk_dial_grows_with_a_slower_disk() -> None:
    experiment = DialExperiment(find_dial("system-disk"), run_count=1)
    full_cells = []
    for disk in ("ssd-plp", "usb-stick"):
        experiment.select(experiment.dial.file.values.index(disk))
        while not experiment.chain.is_final:
            experiment.chain.advance()
        canvas = draw_dial(experiment, 80, 23).canvas
        full_cells.append(sum(canvas.get_text(y).count("█") for y in range(23)))
    assert full_cells[0] == 0 < full_cells[1]


@pytest.mark.slow
async def test_run_of_the_fsync_dial_changes_a_file_and_shows_the_token_leaving() -> None:
    async with drive(TotemvizApp(on_start=lambda app: app.dials.open("fsync-stall")), (100, 30)) as user:
        await user.press("enter")
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        await user.press("right")
        assert user.workspace.state.token.status == "held"
        assert user.find("◆")[1] > user.find("create ")[1]
        assert all("cores: 2" in box for box in read_boxes(user, "pmxcfs"))
