"""Tests that turn dials on their screen."""

import re
from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from tests.tui.harness import drive
from tests.tui.lesson_player import read_boxes
from totemviz.activities.dials.cache import RunCache
from totemviz.activities.dials.dial import find_dial
from totemviz.activities.dials.disks import Verdict, describe_verdict, find_longest_wait_ns, is_fenced, judge_disk
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.dials.pictures.picture import draw_dial
from totemviz.activities.dials.text import format_time_left
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.tui.app import TotemvizApp
from totemviz.tui.dial.screen import DialScreen
from totemviz.tui.start_screen import StartScreen
from totemviz.tui.widgets.messages import CommandRequested
from totemviz.units import MS, SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Tone


@pytest.fixture(autouse=True)
def _compute_only_the_selected_run(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the work of a test independent of how long it takes."""
    monkeypatch.setattr(
        DialExperiment,
        "list_waiting_chains",
        lambda self: [] if self.chain.is_complete or (self.chain.runs and not self.is_disk_table) else [self.chain],
    )


async def test_seven_keys_show_the_whole_chain_without_color(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.press("down", "down", "enter", "d", "right", "right", "right")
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
        await user.press("escape", "escape")
        assert isinstance(user.app.screen, StartScreen)


@pytest.mark.slow
def test_picture_can_be_drawn_at_any_size() -> None:
    experiments = [DialExperiment(find_dial(name)) for name in ("fsync-stall", "system-disk")]
    while chain := next(iter(experiments[0].list_waiting_chains()), None):
        chain.advance()
    for experiment, width, height in product(experiments, (1, 6, 20, 45, 80, 200), (1, 8, 17, 23, 60)):
        picture = draw_dial(experiment, width, height, note="A note.")
        if width >= 45 and height >= 23:
            assert all(region and region.bottom < height for region in picture.positions + picture.chains)


@pytest.mark.slow
async def test_run_on_the_users_own_disk_ends_with_the_verdict() -> None:
    experiment = DialExperiment(find_dial("system-disk"), 1, RunCache())
    async with drive(TotemvizApp(on_start=lambda app: app.activities.dials.show(experiment)), (80, 24)) as user:
        await user.click_text("Add your own disk")
        await user.paste("BUFFERED READS: 500.5 MB/sec\nFSYNCS/SECOND:     60.18")
        await user.press("enter", "tab")
        await user.submit("90")
        assert [chains[0].position.value for chains in experiment.results[-2:]] == [
            "usb-stick",
            "60 fsyncs/s and 90 MB/s",
        ]
        await user.wait_until(lambda: experiment.chain.is_complete)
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
def test_time_left_stays_in_its_column_on_a_phone() -> None:
    experiment = DialExperiment(find_dial("fsync-stall"), run_count=1, cache=RunCache())
    while chain := next(iter(experiment.list_waiting_chains()), None):
        chain.advance()
    picture = draw_dial(experiment, 40, 30)
    column = picture.chains[0]
    lines = [picture.canvas.get_text(y)[column.x : column.right] for y in column.line_range]
    assert format_time_left(experiment.chain.next_limit) in "\n".join(lines)


@pytest.mark.slow
def test_disk_verdict_is_whole_on_a_phone() -> None:
    experiment = DialExperiment(find_dial("system-disk"), run_count=1, cache=RunCache())
    while not experiment.chain.is_final:
        experiment.chain.advance()
    canvas = draw_dial(experiment, 45, 35).canvas
    assert any("✗ avoid" in canvas.get_text(y) for y in range(35))


@pytest.mark.slow
def test_domino_that_did_not_fall_is_not_highlighted() -> None:
    experiment = DialExperiment(find_dial("fsync-stall"), run_count=1, cache=RunCache())
    for chain in experiment.chains:
        while not chain.is_final:
            chain.advance()
    canvas = draw_dial(experiment, 100, 30).canvas
    cells = canvas.read(product(range(100), range(30))).values()
    assert experiment.chain.next_limit is not None
    assert {color for character, color, *_ in cells if character == "╭"} == {Tone.LINE}


def measure_drawn_bar(canvas: Canvas, y: int) -> int:
    """Return the number of cells of the bar in a row of the disk race, including those of a label inside it."""
    cells = canvas.read((x, y) for x in range(canvas.width)).values()
    return sum(character == "▆" or color is Tone.INK for character, color, *_ in cells)


def test_disks_race_on_a_linear_scale_and_get_their_verdicts_as_they_finish() -> None:
    experiment = DialExperiment(find_dial("system-disk"), cache=RunCache())
    for race_s in (0, 10, 40, 60):
        experiment.race_ns = race_s * SECOND
        picture = draw_dial(experiment, 80, 23)
        assert not picture.chains
        zone_x = picture.canvas.get_text(picture.positions[0].y).index("┃")
        for chain, row in zip(experiment.list_all_chains(), picture.positions, strict=False):
            line = picture.canvas.get_text(row.y)
            write_s = 60 if is_fenced(chain) else find_longest_wait_ns(chain) / SECOND
            lane_width = zone_x - re.search("[▆┄]", line).start()
            length = measure_drawn_bar(picture.canvas, row.y)
            length -= len("▆ fenced ") if "fenced" in line else 0  # These cells are beyond the lane.
            assert length == pytest.approx(lane_width * min(race_s, write_s) / 60, abs=1)
            assert (("fenced" if is_fenced(chain) else judge_disk(chain)) in line) == (race_s > 0 and write_s <= race_s)

    experiment.race_ns = None
    assert not draw_dial(experiment, 120, 40).chains, "no panel is added after the race"


@pytest.fixture(scope="module")
def disk_race() -> DialExperiment:
    return DialExperiment(find_dial("system-disk"), cache=RunCache())


@pytest.mark.nightly
@given(
    write_s=st.floats(0.01, 2) | st.floats(0.01, 90),
    fsync_rate=st.integers(1, 200) | st.integers(1, 10_000),
    failed_writes=st.integers(0, 1),
    states=st.sets(st.sampled_from([State.TOKEN_TIMEOUT, State.REMOVED, State.FENCED])),
)
def test_disk_with_a_shorter_bar_never_gets_a_worse_verdict(
    disk_race: DialExperiment, write_s: float, fsync_rate: int, failed_writes: int, states: set[State]
) -> None:
    run = disk_race.results[0][0].runs[0]
    outcome = replace(
        run.outcome,
        writes=replace(run.outcome.writes, by_ha=False, longest_s=write_s, failed=failed_writes),
        states_s=dict.fromkeys(states, 1.0),
        fenced=("pve3",) if State.FENCED in states else (),
    )
    disk_race.set_own_value(f"{fsync_rate} fsyncs/s and 100 MB/s")
    disk_race.chain.runs = [run._replace(outcome=outcome)] * disk_race.run_count
    picture = draw_dial(disk_race, 120, 23)
    bars_and_ranks = []
    for chain, row in zip(disk_race.list_all_chains(), picture.positions, strict=True):
        bars_and_ranks.append((measure_drawn_bar(picture.canvas, row.y), list(Verdict).index(judge_disk(chain))))
    ranks = [rank for _, rank in sorted(bars_and_ranks)]
    assert ranks == sorted(ranks)


@pytest.mark.slow
async def test_run_of_the_fsync_dial_changes_a_file_and_shows_the_token_leaving() -> None:
    async with drive(TotemvizApp(on_start=lambda app: app.activities.dials.open("fsync-stall")), (100, 30)) as user:
        await user.press("enter")
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        await user.press("right")
        assert user.workspace.state.token.status == "held"
        assert user.find("◆")[1] > user.find("create ")[1]
        assert all("cores: 2" in box for box in read_boxes(user, "pmxcfs"))


@pytest.mark.slow
async def test_arrows_vary_the_stall_and_enter_opens_its_run() -> None:
    experiment = DialExperiment(find_dial("fsync-stall"), run_count=1, cache=RunCache())
    async with drive(TotemvizApp(on_start=lambda app: app.activities.dials.show(experiment)), (80, 24)) as user:
        for key, value in ("right", "100s"), ("left", "1ms"):
            await user.press(*[key] * len(experiment.results))
            assert experiment.chain.position.value == value
        await user.wait_until(lambda: experiment.chain.runs)
        await user.press("enter")
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        assert user.app.screen is user.simulator
        assert user.workspace.simulation.world.applied[0].duration == MS


async def open_dial(user, command_id: str) -> DialExperiment:
    user.app.post_message(CommandRequested(command_id))
    await user.wait_until(lambda: isinstance(user.app.screen, DialScreen))
    await user.settle()
    return user.app.screen.experiment


@pytest.mark.nightly
async def test_dial_uses_the_open_cluster_even_after_it_has_opened_a_run() -> None:
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=4, ha=False)))
    async with drive(TotemvizApp(on_start=lambda app: app.workspace.open(simulation)), (80, 24)) as user:
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        experiment = await open_dial(user, "disks")
        await user.wait_until(lambda: experiment.chain.runs and experiment.is_race_over)
        assert "4 nodes, no HA" in user.text
        assert len(experiment.chain.runs[0].outcome.letters) == 4

        await user.press("enter")
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        assert user.workspace.simulation.scenario.disks == {"3": "usb-stick"}
        experiment = await open_dial(user, "dial.switch")
        assert experiment.dial.cluster_description == "4 nodes, no HA"


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["own", "demo", "example"])
async def test_dial_from_the_start_screen_uses_only_the_users_own_cluster(kind: str) -> None:
    scenario, conf = build_scenario(ClusterOptions(nodes=2, ha=False))
    simulation = Simulation(scenario, conf)
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        user.app.call_later(lambda: user.workspace.open(simulation, boot=False, is_example=kind == "example"))
        await user.wait_until(lambda: user.app.screen is user.simulator)
        if kind == "demo":
            user.workspace.playback.start_demo(20 * SECOND)
        assert user.workspace.cluster == scenario
        await user.press("escape")
        assert isinstance(user.app.screen, StartScreen)
        assert (await open_dial(user, "dial.switch")).dial.cluster == (scenario if kind == "own" else None)


async def test_dial_ignores_the_cluster_of_a_lesson() -> None:
    async with drive(TotemvizApp(on_start=lambda app: app.activities.open_lesson("token")), (80, 24)) as user:
        assert user.workspace.lesson is not None
        assert (await open_dial(user, "dial.switch")).dial.cluster is None


@pytest.mark.slow
async def test_dial_uses_the_cluster_of_the_stall_screen() -> None:
    async with drive(TotemvizApp(on_start=lambda app: app.activities.open_stall()), (80, 24)) as user:
        await user.press("z", "h", "d")
        assert user.app.screen.experiment.dial.cluster_description == "three nodes, no HA, ZFS"


@pytest.mark.slow
async def test_simulator_shows_that_a_dial_has_paused_it() -> None:
    simulation = Simulation(*build_scenario(ClusterOptions()))
    async with drive(TotemvizApp(on_start=lambda app: app.workspace.open(simulation)), (80, 24)) as user:
        await user.wait_until(lambda: not user.workspace.playback.is_booting)
        user.send_keys("space")
        await user.wait_until(lambda: user.simulator.render_context.playing)
        await open_dial(user, "dial.switch")
        await user.press("escape")
        assert not user.workspace.playback.is_moving
        assert not user.simulator.render_context.playing
