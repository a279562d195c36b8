"""Whatever the terminal: a slow one is not drowned in frames, and a console has every sign that is drawn."""

from __future__ import annotations

import asyncio
from pathlib import Path

from textual import events

from tests.tui.conftest import cockpit_at
from totemviz.tui.app import TotemvizApp
from totemviz.tui.terminal.frame_throttle import CURSOR_POSITION_REQUEST
from totemviz.tui.terminal.line_filters import CONSOLE_TRANSLATION
from totemviz.tui.widgets.header import HeaderLine

IN_FONTS = "•…–—‘’“”‼←↑→↓−≤≥≠①②③④⑤⑥⑦⑧⑨■▲▶▸▼▾◀◂●♦█░▒╳" + "".join(map(chr, range(0x2500, 0x2574)))
"""Of what lies beyond Latin letters: signs that all of Debian's console fonts (Lat15, Uni2) have."""


def test_no_frame_before_the_terminal_has_taken_the_last_one(monkeypatch):
    monkeypatch.setattr(TotemvizApp, "is_headless", False)
    asked: list[str] = []

    async def run() -> None:
        app = cockpit_at("held")
        async with app.run_test(size=(120, 40)) as pilot:
            monkeypatch.setattr(
                app._driver, "write", lambda data: asked.append(data) if data == CURSOR_POSITION_REQUEST else None
            )
            seen = [""]

            async def is_drawn() -> bool:
                await pilot.press("full_stop")
                seen.append(str(app.query_one(HeaderLine).drawing.lines[0]))
                return seen[-1] != seen[-2]

            assert await is_drawn()
            assert await is_drawn(), "a terminal that has never answered gets every frame"
            app.post_message(events.CursorPosition(0, 0))
            assert await is_drawn()
            assert not await is_drawn(), "the last one is still on its way"
            assert not await is_drawn()
            app.post_message(events.CursorPosition(0, 0))
            await pilot.pause()
            now = f"event {app.session.cursor.position + 1:,}".replace(",", " ")
            assert now in str(app.query_one(HeaderLine).drawing.lines[0]), "then it shows where the cursor is by now"
            app.post_message(events.CursorPosition(0, 0))

    asyncio.run(run())
    assert asked


def test_a_console_has_every_sign():
    pictures = Path(__file__).parent / "__snapshots__" / "test_snapshots"
    drawn = set("".join(path.read_text(encoding="utf-8") for path in pictures.glob("*.txt")))
    missing = {sign for sign in "".join(drawn).translate(CONSOLE_TRANSLATION) if sign > "\xff"} - set(IN_FONTS)
    assert not missing
    assert len({sign.translate(CONSOLE_TRANSLATION) for sign in "◆○◌✓✖✎●▲■□◧◫"}) == 12, "and each looks different"
