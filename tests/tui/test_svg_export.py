"""Tests of the SVG export from Python, the command line, and the command palette."""

import os
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.tui.harness import drive
from tests.tui.key_recorder import record_keys
from tests.tui.sessions import started
from tests.views.svg_text import read_visible_text
from totemviz.activities.catalog import find_lesson
from totemviz.cli.svg_export import VIEWS
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim.interventions import WriteFile
from totemviz.tui.app import TotemvizApp
from totemviz.tui.files.frame_capture import MAX_FRAMES, choose_keyframes
from totemviz.units import MS, SECOND
from totemviz.views.names import Page

POWER_LOSS = '[[interventions]]\nat = "3s"\naction = "power_loss"\nnode = 3\n'


def read_screen(svg: str, percent: float | None = None) -> str:
    return " ".join(read_visible_text(svg, percent))


def simulate_write(duration_ns: int) -> tuple[Simulation, range]:
    """Return a session, and the IDs of the events in the time after a write."""
    session = started()
    session.intervene(WriteFile(node=1))
    first = session.cursor.position
    session.advance(duration_ns)
    return session, range(first, session.cursor.position + 1)


@pytest.mark.slow
@pytest.mark.parametrize("duration_ns", [MS // 10, MS, 5 * SECOND])
def test_frames_are_the_steps_in_the_range(duration_ns: int) -> None:
    session, events = simulate_write(duration_ns)
    stepper = Stepper(session, PICTURE_LAYERS[Picture.RACK])
    moments = [frame.moment for frame in choose_keyframes(stepper, events) if not frame.is_wait]
    assert (moments[0].event_id, moments[-1].event_id) == (events[0], events[-1])
    assert 3 <= len(moments) <= MAX_FRAMES
    session.cursor.move_to(events[0])
    steps = [step.moment for step in stepper.iter_steps(moments[-1].time_ns) if step.moment < moments[-1]]
    assert moments[1:-1] == steps


@pytest.mark.slow
async def test_replayed_frame_equals_the_screen_after_seeking() -> None:
    session, events = simulate_write(MS)
    async with record_keys(session) as recorder:
        recorder.replay(events)
        assert session.cursor.position == events[-1]
        session.cursor.move_to(choose_keyframes(recorder.app.workspace.stepper, events)[5].moment.event_id)
        await recorder.refresh()
        recorder.capture()
    assert recorder.frames[5].rows == recorder.frames[-1].rows != recorder.frames[4].rows


@pytest.mark.slow
async def test_time_lapse_advances_the_clock_in_each_frame() -> None:
    session = started()
    start_ns = session.cursor_time_ns
    async with record_keys(session) as recorder:
        for _ in range(3):
            session.advance(SECOND)
            await recorder.refresh()
            recorder.capture()
    assert session.cursor_time_ns == start_ns + 3 * SECOND
    assert len({"".join(segment.text for segment in frame.rows[0]) for frame in recorder.frames}) == 3


@pytest.mark.slow
async def test_recording_a_lesson_leaves_no_progress() -> None:
    lesson = find_lesson("token")
    async with record_keys(lesson) as recorder:
        recorder.capture()
        await recorder.step("right", count=2)
        recorder.app.workspace.save_all()
        svg = recorder.render("lesson")
    assert lesson.steps[0].title in read_screen(svg, 0) != read_screen(svg, 99)
    assert not list(Path(os.environ["TOTEMVIZ_STATE_DIR"]).rglob("*.json"))


def test_command_line_writes_the_timeline_and_an_animation(tmp_path: Path) -> None:
    (tmp_path / "run.toml").write_text(POWER_LOSS)
    options = "--timeline t.svg --animation a.svg --view log --size 100x24 --from 3s --for 12s"
    result = run_totemviz("export", "run.toml", *options.split(), cwd=tmp_path)
    assert (result.returncode, result.stderr) == (0, "")
    assert "loses power" in read_screen((tmp_path / "t.svg").read_text())
    animation = (tmp_path / "a.svg").read_text()
    assert 'width="900" height="432"' in animation
    assert "all data is up to date" in read_screen(animation)
    assert "C is out of the membership" in read_screen(animation)
    assert "C is out of the membership" not in read_screen(animation, 0)
    assert "quit" not in read_screen(animation)


@pytest.mark.slow
def test_command_line_compares_the_host_models(tmp_path: Path) -> None:
    (tmp_path / "run.toml").write_text(POWER_LOSS)
    options = "--compare --timeline t.svg --animation a.svg --view timeline --size 80x24 --from 3s --for 3.001s"
    result = run_totemviz("export", "run.toml", *options.split(), cwd=tmp_path)
    assert (result.returncode, result.stderr) == (0, "")
    for name in ("t.svg", "a.svg"):
        text = read_screen((tmp_path / name).read_text())
        assert "MEASURED MODEL" in text and "ARTICLE MODEL" in text


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--view log", "Add --animation"),
        ("--size 80x24", "Add --animation"),
        ("--animation a --size 5x5", "45x20"),
        ("--animation a --compare", "Add --timeline"),
    ],
)
def test_invalid_options_are_reported(options: str, message: str) -> None:
    result = run_totemviz("export", *options.split())
    assert result.returncode == 2
    assert message in result.stderr


def test_view_option_names_existing_pages() -> None:
    assert set(VIEWS) <= set(Page)


@pytest.mark.slow
async def test_palette_exports_the_steps_since_the_last_intervention(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    session, events = simulate_write(MS)
    async with drive(TotemvizApp(session), (80, 24)) as user:
        await user.command("export.animation")
        await user.press("ctrl+u", "ctrl+k")
        await user.submit("99s")
        assert "From" in str(user.app.screen.query_one("#error").content)
        await user.press("escape")
        for command, name in (("export.animation", "animation.svg"), ("export.timeline", "timeline.svg")):
            await user.command(command)
            await user.press("enter")
            await user.wait_until((tmp_path / name).exists)
            await user.settle()
            assert f"Saved the image as {name}" in user.text
        assert session.cursor.position == events[-1]
    animation = (tmp_path / "animation.svg").read_text()
    assert len({read_screen(animation, percent) for percent in range(100)}) > 10
    assert "Recording the animation" not in animation and "quit" not in animation
    assert len(animation) < 100_000


def test_export_names_a_textual_version_that_breaks_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("textual.__version__", "8.99.0")
    monkeypatch.delattr("textual._compositor.Compositor.render_update")
    result = run_totemviz("export", "--for", "1ms", "--animation", "run.svg")
    assert (result.returncode, result.stderr.count("\n")) == (2, 1)
    assert "Textual 8.99.0" in result.stderr


@pytest.mark.slow
def test_same_run_gives_the_same_animation(tmp_path: Path) -> None:
    """The token circles during the wait for the fault, and its place must not depend on the wall clock."""
    (tmp_path / "run.toml").write_text(POWER_LOSS.replace("3s", "9s"))
    for name in "first.svg", "second.svg":
        result = run_totemviz("export", "run.toml", "--animation", name, "--from", "3s", "--for", "10s", cwd=tmp_path)
        assert result.returncode == 0, result.stderr
    assert (tmp_path / "first.svg").read_bytes() == (tmp_path / "second.svg").read_bytes()
