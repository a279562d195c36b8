"""The parts of the UI that only the track "Inside Totem and pmxcfs" uses."""

from __future__ import annotations

import re

import pytest

from tests.tui.harness import drive
from tests.tui.lesson_player import finish_phase, open_lesson, read_boxes
from totemviz.lessons.paper_scenarios import PAPER_LESSON, load_quirk_scenarios
from totemviz.tui.app import TotemvizApp


@pytest.mark.slow
async def test_last_lesson_lists_the_differences_and_opens_them_with_and_without_the_quirk() -> None:
    scenarios = load_quirk_scenarios()
    async with drive(open_lesson(PAPER_LESSON), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            await finish_phase(user)
        await user.press("enter")
        assert [each.title for each in scenarios.values() if each.title not in user.text] == []
        assert "Continue the course" in user.text
        await user.press(*["down"] * list(scenarios).index("sends_leave_message"), "enter")
        await user.wait_until(lambda: "Simulation:" in user.text)
        with_quirk = user.workspace.session
        await user.press("enter")
        await user.command("paper")
        await user.press("p")
        await user.wait_until(lambda: user.workspace.session is not with_quirk)
        without_quirk = user.workspace.session
    assert without_quirk.cursor_time_ns == with_quirk.cursor_time_ns
    assert [session.cursor.state.nodes[1].members for session in (with_quirk, without_quirk)] == [(1, 2), (1, 2, 3)]


async def test_palette_finds_the_differences() -> None:
    async with drive(TotemvizApp(), (80, 24)) as user:
        await user.press("ctrl+p")
        await user.type("paper")
        await user.wait_until(lambda: "Differences from the Totem paper" in user.text)


@pytest.mark.slow
async def test_sent_messages_add_up_to_the_used_window() -> None:
    totals = []
    async with drive(open_lesson("flow-control"), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            sent = " ".join(read_boxes(user, "fcc"))
            totals.append(sum(map(int, re.findall(r"\d+", sent))))
            assert f" {totals[-1]} of 12" in user.text
            await finish_phase(user)
    assert {0, 6, 12} <= set(totals)
