"""Fixtures that make the tests of the UI independent of the computer and of its speed."""

from functools import cache
from pathlib import Path

import pytest
from textual.screen import Screen
from textual.widgets import Input

from totemviz.activities.lessons import loader
from totemviz.tui import start_screen as start
from totemviz.tui.workspace import playback

parse_lesson_once = cache(loader.parse_lesson)


@pytest.fixture(autouse=True)
def isolated_environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("NO_COLOR", "TEXTUAL_THEME", "TEXTUAL_ANIMATIONS", "COLORTERM"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("TOTEMVIZ_CONFIG", str(tmp_path / "config.toml"))
    monkeypatch.chdir(tmp_path)


@pytest.fixture(autouse=True)
def no_timing(monkeypatch: pytest.MonkeyPatch) -> None:
    """Stop the blinking cursor and the start screen's animation, and give each key press the time that it needs."""
    monkeypatch.setattr(Input, "_toggle_cursor", lambda self: None)
    monkeypatch.setattr(playback, "PRESS_BUDGET_S", 3600.0)
    monkeypatch.setattr(start, "FRAME_INTERVAL_S", 3600.0)


@pytest.fixture(autouse=True)
def shared_lessons(monkeypatch: pytest.MonkeyPatch) -> None:
    """Parse each lesson only once, because every app that shows the course loads all of them."""
    monkeypatch.setattr(loader, "parse_lesson", parse_lesson_once)


@pytest.fixture(autouse=True)
def no_painting(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Render a screen only when a test reads it, unless the test uses the fixture `painting`."""

    def discard_frame(screen: Screen[object]) -> None:
        screen._dirty_widgets.clear()
        screen._compositor._dirty_regions.clear()

    if "painting" not in request.fixturenames:
        monkeypatch.setattr(Screen, "_compositor_refresh", discard_frame)


@pytest.fixture
def painting() -> None:
    """Render every frame, as on a real terminal."""
