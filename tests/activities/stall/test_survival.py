"""The survival chart shows what the simulator computes, and that agrees with the runs on real nodes."""

import re
import tomllib
from statistics import linear_regression

import pytest

from tests.activities.stall.survival_results import CASES, format_result, format_results
from tests.paths import TESTS
from totemviz.activities.event_patterns import LessonFieldError
from totemviz.activities.lessons.live_tasks import Goal, LiveSetup, StallTask, validate_live_setup
from totemviz.activities.stall.pictures.picture import draw_stall
from totemviz.activities.stall.pictures.survival import MAX_HEIGHT, MIN_HEIGHT, RESULTS_PATH, RUNS, draw_survival
from totemviz.activities.stall.run import StallRun
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.jobs import run_job
from totemviz.sim.host.threads import HostModel
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region


@pytest.mark.slow
def test_stored_results_of_the_short_runs_are_current() -> None:
    """The run with an empty log on ZFS lasts eight minutes, so only the nightly tier repeats it."""
    lines = RESULTS_PATH.read_text(encoding="utf-8").splitlines()
    for case in CASES[:-1]:
        assert format_result(*case) in lines, "run `poe update survival`"


@pytest.mark.nightly
def test_stored_results_are_current() -> None:
    assert RESULTS_PATH.read_text(encoding="utf-8") == format_results(), "run `poe update survival`"


def test_results_agree_with_the_real_runs() -> None:
    real_runs = tomllib.loads((TESTS / "claims" / "zfs-runs.toml").read_text(encoding="utf-8")).values()
    resets = [run for run in real_runs if "reset_s" in run]
    fit = linear_regression([run["wal_pages"] for run in resets], [run["blocked_s"] for run in resets])
    ext4, *zfs = RUNS
    assert 1 <= ext4.blocked_s <= 6
    assert 61 <= ext4.reset_s <= 74
    for run in zfs:
        assert run.blocked_s == pytest.approx(fit.intercept + fit.slope * 10 * run.wal_percent, abs=10)
        assert 60 <= run.reset_s - run.blocked_s <= 75
        assert run.reset_s <= 8 * 60


def read_chart(run: StallRun, width: int, height: int) -> list[str]:
    canvas = Canvas(width, height)
    draw_survival(canvas, Region(0, 0, width, height), run.clusters[-1])
    return [canvas.get_text(y) for y in range(height)]


@pytest.fixture(scope="module")
def healthy_run() -> StallRun:
    return StallRun([HostModel.MEASURED])


@pytest.mark.slow
@pytest.mark.parametrize("width", [43, 66, 76, 104])
@pytest.mark.parametrize("height", [MIN_HEIGHT, MAX_HEIGHT])
def test_all_runs_are_drawn_to_the_scale_of_the_axis(healthy_run: StallRun, width: int, height: int) -> None:
    lines = read_chart(healthy_run, width, height)
    axis = next(line for line in lines if " 8 min" in line)
    origin = axis.index("0")
    columns_per_s = (axis.index("8 min") - origin) / (8 * 60)
    for run, row in zip(RUNS, [line for line in lines if "✕" in line], strict=True):
        assert row.startswith(run.filesystem.label)
        assert row.index("━") - origin == pytest.approx(run.blocked_s * columns_per_s, abs=1)
        assert row.index("✕") - origin == pytest.approx(run.reset_s * columns_per_s, abs=1)
        number, unit = row.split()[-2:]
        assert float(number) * {"s": 1, "min": 60}[unit] == pytest.approx(run.reset_s, abs=3)
        caption = lines[lines.index(row) + 1]
        assert "pmxcfs" in caption
        assert ("fsync" if run.filesystem is FileSystem.ZFS else "write") in caption


@pytest.mark.slow
@pytest.mark.parametrize(
    ("filesystem", "marked_row", "press_count"),
    [
        (FileSystem.ZFS, 1, 1),
        pytest.param(FileSystem.EXT4, 0, 3, marks=pytest.mark.nightly),
        pytest.param(FileSystem.EXT4, 0, 1, marks=pytest.mark.nightly),
        pytest.param(FileSystem.ZFS, 1, 3, marks=pytest.mark.nightly),
    ],
)
def test_single_stall_appears_with_its_own_time(filesystem: FileSystem, marked_row: int, press_count: int) -> None:
    run = StallRun([HostModel.MEASURED], filesystem)
    for _ in range(press_count):
        run.toggle_disk()
        run.tick()
    while not run.has_ended:
        run.tick()
    rows = [line for line in read_chart(run, 76, MIN_HEIGHT) if "✕" in line]
    marked = {index: int(match[1]) for index, row in enumerate(rows) if (match := re.search(r"(\d+) s +◂", row))}
    reset_s = (run.clusters[0].list_dominoes()[State.FENCED].start_ns - run.stalled_ns) / SECOND
    assert marked == ({marked_row: round(reset_s)} if press_count == 1 else {})


def test_lesson_step_shows_the_chart_only_when_its_task_is_done() -> None:
    def read_picture(task: StallTask) -> str:
        canvas = draw_stall(task.run, 80, 17, statuses=[[]])
        return "\n".join(map(canvas.get_text, range(canvas.height)))

    task = StallTask(LiveSetup("measured", Goal.BLOCKED, ha=True, filesystem=FileSystem.ZFS, survival=True))
    assert "ext4" not in read_picture(task)
    run_job(task.solve_job())
    assert all(label in read_picture(task) for label in ("ext4", "8 min", "log is full", "fsync"))
    next_task = StallTask(LiveSetup("measured", Goal.CLOSE_CALL, ha=True, filesystem=FileSystem.ZFS), task)
    assert "ext4" not in read_picture(next_task)


@pytest.mark.parametrize(("show", "has_ha"), [("measured", False), ("article", True)])
def test_chart_needs_the_clusters_that_it_describes(show: str, has_ha: bool) -> None:
    with pytest.raises(LessonFieldError, match="survival chart"):
        validate_live_setup(LiveSetup(show, Goal.ENDED, ha=has_ha, survival=True), None)
