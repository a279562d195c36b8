"""Tests which log lines reach a faulty disk, and that a diagnosis shows only those."""

import re
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.runner import LessonRun
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.model.analysis.unwritten_logs import UnwrittenLogs
from totemviz.protocols.totem.effects import Log
from totemviz.session.simulation import Simulation
from totemviz.tui.pages.details.log_page import LogPage
from totemviz.tui.pages.details.node_page import draw_status_commands
from totemviz.units import SECOND
from totemviz.views.drawing.context import RenderContext

HANG = "disk_fault node=3 fault=stuck at=5s"
REPAIR = "repair_disk node=3 at=10s"
REBOOT = ("power_loss node=3 at=9s", "restart node=3 at=11s")


def create_run(*faults: str) -> Simulation:
    """Return a run in which every node logs a failed link between 6 and 9 s."""
    return Simulation(*build_scenario(ClusterOptions(ha=False, fault=("power_loss node=2 at=6s", *faults))))


@pytest.mark.parametrize(
    ("faults", "lost_until_s"),
    [
        ((HANG,), 14),
        ((HANG, REPAIR), 0),
        (("stall_disk node=3 duration=5s at=5s",), 0),
        ((HANG, REPAIR, *REBOOT), 9),
        (("stall_disk node=3 duration=5s at=5s", *REBOOT), 9),
        (("disk_fault node=3 fault=io_error at=5s", REPAIR), 10),
        (("disk_fault node=3 fault=full at=5s",), 0),
        (("disk_fault node=3 fault=slow at=5s",), 0),
    ],
)
def test_lines_are_lost_only_if_the_disk_never_takes_them(faults: tuple[str, ...], lost_until_s: int) -> None:
    session = create_run(*faults)
    unwritten = UnwrittenLogs()
    session.advance(8 * SECOND)
    unwritten.find_ids(session.timeline)  # Lines that wait now might still be written.
    session.advance(14 * SECOND - session.world.now_ns)
    lines = [event for event in session.timeline if isinstance(event.body, Log) and event.node == 3]
    assert any(6 * SECOND < line.time_ns < 9 * SECOND for line in lines)
    assert any(line.time_ns > 11 * SECOND for line in lines)
    lost = {line.id for line in lines if 5 * SECOND <= line.time_ns <= lost_until_s * SECOND}
    assert unwritten.find_ids(session.timeline) == lost


@pytest.mark.slow
@pytest.mark.parametrize(("name", "gaps_s"), [("disk-hangs", (60, 80)), ("power", (0, 12))])
def test_time_of_the_ha_status_tells_two_silent_nodes_apart(name: str, gaps_s: tuple[int, int]) -> None:
    lesson = find_lesson("diagnose")
    variant = next(variant for variant in lesson.variants if variant.name == name)
    session = LessonRun.open(lesson.for_variant(variant)).session
    context = RenderContext(session, session.cursor_time_ns, in_lesson=True, hides_cause=True)
    page = LogPage()
    page.set_reactive(LogPage.render_context, context)
    page.watch_render_context()
    lines = list(filter(page.index.predicate, session.timeline))
    assert {line.node for line in lines} == {1, 3}
    assert "host: 2 link: 0 is down" in lines[0].body.text
    status = "".join(text for line in draw_status_commands(context, 1) for text, _ in line)
    minutes, seconds = map(int, re.search(r"lrm pve2 .*? 03:(\d\d):(\d\d)", status).groups())
    assert gaps_s[0] < lines[0].time_ns / SECOND - (60 * minutes + seconds) < gaps_s[1]


@pytest.mark.slow
@pytest.mark.parametrize(("faults", "has_warning"), [((HANG,), True), ((HANG, REPAIR), False)])
def test_export_keeps_unwritten_lines_and_says_so(faults: tuple[str, ...], has_warning: bool, tmp_path: Path) -> None:
    options = [f"--fault={fault}" for fault in ("power_loss node=2 at=6s", *faults)]
    result = run_totemviz("export", "--no-ha", *options, "--for", "11s", "--logs", "logs", cwd=tmp_path)
    assert "host: 2 link: 0 is down" in (tmp_path / "logs/corosync-pve3.log").read_text(encoding="utf-8")
    assert ("wouldn't have saved" in result.stderr) == has_warning
