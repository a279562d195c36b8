"""Tests the motion between two steps by using real keys and settings. The clock is fake."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import groupby, pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest
from textual import constants, message
from textual._animator import Animator

from tests.activities.exercises.samples import WRONG, check_quickly, check_quickly_in_child
from tests.tui.harness import User, drive
from tests.tui.sessions import started
from totemviz.activities.catalog import find_lesson, find_level
from totemviz.activities.exercises.attacks import FaultKind
from totemviz.activities.exercises.catalog import ORDER
from totemviz.activities.exercises.picture import RingPicture
from totemviz.sim.interventions import CutLinks, CutPower, DropMessage, InjectDiskFault, Intervention
from totemviz.sim.scenario import make_default_scenario
from totemviz.tui import animated_canvas
from totemviz.tui.animated_canvas import TRANSITION_S, AnimatedCanvas
from totemviz.tui.app import TotemvizApp
from totemviz.tui.exercises import screen as build_screen
from totemviz.tui.pages import cluster
from totemviz.tui.settings import load_settings
from totemviz.tui.terminal import frame_throttle
from totemviz.tui.workspace import playback
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.sprite import Leg
from totemviz.views.drawing.transition import list_moves

SAMPLES = 5
STALL = InjectDiskFault(node=3, fault="stuck")


class Viewer:
    """Presses keys, and lets time pass."""

    def __init__(self) -> None:
        self.now_s = 100.0
        self.user: User

    @asynccontextmanager
    async def open(self, app: TotemvizApp) -> AsyncIterator[User]:
        level = app.animation_level
        async with drive(app, (100, 30)) as self.user:
            app.animation_level = level
            await self.wait(1)
            yield self.user

    @property
    def legs(self) -> set[Leg]:
        """The legs that are currently animated on the screen."""
        pictures = (each for each in self.user.app.screen.query(AnimatedCanvas) if each.size and each.transition)
        return {move.sprite.leg for picture in pictures for move in picture.transition.moves}

    async def wait(self, duration_s: float) -> None:
        self.now_s += duration_s
        self.user.app.call_later(self.user.app.animator)
        await self.user.settle()

    async def watch(self, key: str) -> list[str]:
        """Press a key, and return each change of the screen until the motion has ended."""
        await self.user.press(key)
        screens = [self.user.text]
        for _ in range(SAMPLES):
            await self.wait(TRANSITION_S / SAMPLES + 0.001)
            screens.append(self.user.text)
        return [screen for screen, _ in groupby(screens)]

    async def collect_legs(self, *keys: str) -> set[Leg]:
        legs = set()
        for key in keys:
            await self.user.press(key)
            legs |= self.legs
            await self.wait(1)
        return legs


@pytest.fixture
def viewer(monkeypatch: pytest.MonkeyPatch) -> Viewer:
    viewer = Viewer()
    monkeypatch.setattr(constants, "TEXTUAL_ANIMATIONS", "full")
    monkeypatch.setattr(animated_canvas, "monotonic", lambda: viewer.now_s)
    monkeypatch.setattr(Animator, "_get_time", lambda _: viewer.now_s)
    # The times of key events decide whether a key counts as held.
    monkeypatch.setattr(message, "_time", SimpleNamespace(get_time=lambda: viewer.now_s))
    return viewer


def open_sandbox() -> TotemvizApp:
    return TotemvizApp(started(make_default_scenario()), load_settings())


@pytest.mark.parametrize("key", ["m", pytest.param("w", marks=pytest.mark.slow)])
async def test_motion_ends_with_the_screen_that_the_setting_shows_at_once(viewer: Viewer, key: str) -> None:
    async def watch_steps() -> list[list[str]]:
        async with viewer.open(open_sandbox()):
            await viewer.watch(key)
            return [await viewer.watch("right") for _ in range(4)]

    moving = await watch_steps()
    Path(os.environ["TOTEMVIZ_CONFIG"]).write_text("animations = false")
    assert [screens[-1:] for screens in moving] == await watch_steps()
    assert sum(len(screens) >= SAMPLES for screens in moving) == 3, "only the retransmit check moves nothing"
    for screens in moving:
        assert len({tuple(screen.splitlines()[:3]) for screen in screens}) == 1, "the headline changes at once"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "key"),
    [
        (DropMessage(target=1), "m"),
        pytest.param(CutLinks(nodes=(3,)), "m", marks=pytest.mark.nightly),
        pytest.param(CutPower(node=3), "w", marks=pytest.mark.nightly),
        pytest.param(STALL, "w", marks=pytest.mark.nightly),
    ],
    ids=["loss", "split", "power cut", "stall"],
)
async def test_last_frame_is_the_still_picture_during_a_fault(viewer: Viewer, fault: Intervention, key: str) -> None:
    async with viewer.open(open_sandbox()) as user:
        user.workspace.simulation.intervene(fault)
        picture = user.simulator.query_one(AnimatedCanvas)
        await viewer.watch(key)
        slides = 0
        for _ in range(12):
            *earlier, last = await viewer.watch("right")
            if earlier:
                slides += 1
            assert not picture.transition
            picture.request_redraw()
            await user.settle()
            assert user.text == last
        assert slides >= 3


@pytest.mark.slow
@pytest.mark.parametrize("level", ["none", "basic"])
async def test_textual_animations_turns_it_off(viewer: Viewer, monkeypatch: pytest.MonkeyPatch, level: str) -> None:
    monkeypatch.setattr(constants, "TEXTUAL_ANIMATIONS", level)
    async with viewer.open(open_sandbox()):
        assert not await viewer.collect_legs("m", "right", "right", "right")


@pytest.mark.slow
async def test_motion_never_holds_up_a_key(viewer: Viewer) -> None:
    async with viewer.open(open_sandbox()) as user:
        await viewer.collect_legs("m", "right", "right")
        await user.press("right")
        assert viewer.legs == {Leg.SEND}
        await user.press("d")
        assert user.simulator.query_one(AnimatedCanvas).transition is None
        await user.press("enter")
        assert user.workspace.state.multicasts.list_lacking_nodes()
        for _ in range(4):
            await viewer.wait(1 / 30)
            await user.press("right")
            assert not viewer.legs, "a held key jumps"
        await viewer.wait(1)
        assert not await viewer.collect_legs("left", "left", "left", "end", "left", "v", "v", "2", "right", "1")


@pytest.mark.slow
async def test_playback_slides_from_step_to_step(viewer: Viewer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(playback, "FRAMES_PER_SECOND", 1 / 3600)
    async with viewer.open(open_sandbox()) as user:
        user.workspace.playback._now_s = lambda: viewer.now_s
        await user.press("m", "space")
        legs = set()
        for _ in range(36):
            user.app.call_later(user.workspace.playback.play_frame)
            await viewer.wait(0.25)
            legs |= viewer.legs
        assert legs == {Leg.TOKEN, Leg.SEND, Leg.FLIGHT}


@pytest.mark.slow
async def test_circling_token_moves_between_two_frames(viewer: Viewer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(playback, "FRAMES_PER_SECOND", 1 / 3600)
    delayed = []
    monkeypatch.setattr(cluster, "call_after_delay", lambda _owner, _delay_s, callback: delayed.append(callback))
    async with viewer.open(open_sandbox()) as user:
        await user.press("space")
        user.app.call_later(user.workspace.playback.play_frame)
        await user.settle()
        user.workspace.playback.is_lagging = False
        user.app.call_later(user.simulator.redraw_now)
        await user.settle()
        view = user.simulator.query_one(cluster.ClusterView)
        progress = view.scene.active_ring.token.progress
        delayed[-1]()
        assert 0 < (view.scene.active_ring.token.progress - progress) % 1 < 0.02


@pytest.mark.slow
async def test_terminal_that_is_behind_gets_only_the_first_and_the_last_frame(viewer: Viewer) -> None:
    async with viewer.open(open_sandbox()) as user:
        await viewer.watch("m")
        user.app.throttle.admit_optional_frame = lambda: False
        assert len(await viewer.watch("right")) == 2


@pytest.mark.slow
async def test_exported_animation_has_no_half_finished_motion(viewer: Viewer) -> None:
    async with viewer.open(open_sandbox()) as user:
        await viewer.collect_legs("m", "right")
        moment = user.workspace.session.moment
        await viewer.collect_legs("left")
        user.workspace.playback.pose(moment, is_wait=False)
        user.app.call_later(user.simulator.redraw_for_export)
        await user.settle()
        assert not viewer.legs


@pytest.mark.slow
async def test_start_screen_moves(viewer: Viewer) -> None:
    async with viewer.open(TotemvizApp(start_screen=True)) as user:
        await user.wait_until(lambda: "send queue" in user.text)
        legs = set()
        for _ in user.app.screen._frames:
            user.app.call_later(user.app.screen._show_next_frame)
            await viewer.wait(1)
            legs |= viewer.legs
        assert legs == {Leg.TOKEN, Leg.SEND, Leg.FLIGHT}


@pytest.mark.slow
async def test_lesson_moves(viewer: Viewer) -> None:
    async with viewer.open(TotemvizApp(on_start=lambda app: app.simulator.lessons.start(find_lesson("token")))):
        assert Leg.TOKEN in await viewer.collect_legs("right", "right")


async def test_puzzle_moves(viewer: Viewer) -> None:
    async with viewer.open(TotemvizApp(on_start=lambda app: app.activities.open_level(find_level("break-order"), ()))):
        await viewer.collect_legs(*["enter"] * 3)
        assert await viewer.collect_legs(*["left"] * 6, *["right"] * 6) >= {Leg.SEND, Leg.FLIGHT, Leg.APPLY}


async def test_exercise_moves_and_a_lost_packet_does_not_land(viewer: Viewer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(build_screen, "check_in_child", check_quickly_in_child)
    file = Path("my_totem.py")
    file.write_text(WRONG["one-reading"].source)
    async with viewer.open(TotemvizApp(on_start=lambda app: app.activities.open_build(file))) as user:
        await viewer.collect_legs("home")
        course = user.app.screen.course
        ring = user.app.screen.query_one(build_screen.RingView)
        legs = set()
        while not course.is_at_end:
            await user.press("right")
            legs |= viewer.legs
            _, frame = ring.shown
            copies = {(node.name, seq) for node in frame.nodes for seq in node.copies}
            landed = (move.key for move in ring.transition.moves if move.has_arrived and move.key != "token")
            assert {(packet.target, packet.seq) for packet in landed} <= copies
            await viewer.wait(1)
        assert legs == {Leg.TOKEN, Leg.SEND, Leg.FLIGHT}
        assert any(packet.fault for packet in frame.packets)


def test_delayed_packet_of_an_exercise_stays_in_place() -> None:
    run = check_quickly(WRONG["delivers-on-arrival"].source, ORDER).failure
    stills = [RingPicture(Canvas(58, 20), run, frame).draw() for frame in run.frames]
    delayed = {packet for frame in run.frames for packet in frame.packets if packet.fault is FaultKind.DELAY}
    moves = (move for pair in pairwise(stills) for move in list_moves(*pair))
    assert delayed and all(move.has_arrived for move in moves if move.key in delayed)


@pytest.mark.parametrize(("round_trip_ms", "frame_count"), [(0, 16), (90, 3), (500, 0)])
def test_slow_connection_drops_frames(monkeypatch: pytest.MonkeyPatch, round_trip_ms: int, frame_count: int) -> None:
    now_ms = 0
    monkeypatch.setattr(frame_throttle, "time", SimpleNamespace(monotonic=lambda: 100 + now_ms / 1000))
    app = SimpleNamespace(is_headless=False, call_after_refresh=lambda callback: callback())
    throttle = frame_throttle.FrameThrottle(app, lambda _: None)
    throttle.handle_ack()
    throttle.measure_round_trip()
    admitted = 0
    for now_ms in range(400):
        if now_ms == round_trip_ms:
            throttle.handle_ack()
        if now_ms % 25 == 0:
            admitted += throttle.admit_optional_frame()
    assert admitted == frame_count
