"""Plays every journey through the real interface. `tests/stories/README.md` describes the format."""

from itertools import takewhile
from pathlib import Path

import pytest

from tests.session.tour import Frame, Tour, check_order, look
from tests.stories.player import Player
from tests.stories.runner import compare_output, run_command, wrap
from tests.stories.script import Line, parse_story
from tests.stories.statements import list_false_statements
from tests.tui.harness import User, drive
from tests.tui.source_panel import read_source_panel
from totemviz.events.status import State
from totemviz.model.narration.formatting import list_node_labels
from totemviz.model.steps.step import Step, StepKind
from totemviz.tui.app import TotemvizApp
from totemviz.tui.workspace import playback
from totemviz.units import SECOND

WIDTHS_WITH_MEANINGS = (100, 120)
DIRECTORY = Path(__file__).with_name("journeys")
QUICK_JOURNEYS = ("readme-message", "readme-source")
SLOW_JOURNEYS = (
    "dying-holder",
    "idle-timeline",
    "readme-fault",
    "rewound-action",
)
"""The sample that CI plays besides the quick journeys. The nightly tier plays the others."""
MAX_PRESSES = 50


class Traveler:
    """A user who notes each headline."""

    def __init__(self, user: User) -> None:
        self._user = user
        self._start = user.workspace.session.moment
        self._frames: list[Frame] = []
        self._explained: set[State] = set()

    async def run(self, line: Line) -> None:
        line.output = []
        match line.words:
            case ["press", *words]:
                for key, _, count in (word.partition("*") for word in words):
                    for _ in range(int(count or 1)):
                        await self._user.press(key)
                        line.output += self._note(key)
            case ["click", text]:
                await self._user.click_text(text)
                line.output += self._note("click")
            case ["finish"]:
                await self._finish(line)
            case ["rewind"]:
                await self._rewind()
            case ["resize", width, height]:
                await self._user.resize(int(width), int(height))
            case ["source", function, *texts]:
                rows = read_source_panel(self._user)
                assert rows[0] == function
                for text in texts:
                    assert any(text in row for row in rows), (text, rows)
        check_order(self._frames)

    def _note(self, key: str) -> list[str]:
        """Check the screen, and return its lines for the journey. A menu has none."""
        user = self._user
        if user.app.screen is not user.simulator:
            return []
        frame = look(user.workspace.stepper)
        sentences = user.simulator.narration.sentences
        assert sentences[0] == user.workspace.stepper.describe(user.simulator.narration.repeats)[0]
        self._frames = [*(each for each in self._frames if each.moment < frame.moment), frame]
        nodes = "".join(list_node_labels(user.workspace.state, frame.highlighted))
        self._check_meaning(frame.step)
        is_complete = frame.step is not None and (frame.step.kind is StepKind.OUTCOME or frame.step.spans)
        text = " ".join(sentences if is_complete else sentences[:2])
        if rows := read_source_panel(user):
            text = f"[{rows[0]}] {sentences[0]}"
        if frame.trail:
            trail = frame.pictures[0].rstrip().splitlines()[-1].strip(" ▔")
            text += f"\n    Trail: {trail.replace('→  ', '→ ')}"  # The highlight's padding isn't part of the text.
        return wrap(f"{key:5} {frame.moment.time_ns / SECOND:6.1f} s  {nodes or '-':4} {text}")

    def _check_meaning(self, step: Step | None) -> None:
        """Check that the narration bar draws the whole meaning of a state that the user hasn't seen before."""
        if step is None or not step.spans or step.kind is StepKind.ENDS:
            return
        span = (step.effects or step.spans)[0]
        is_repair = step.effects and span.has_recovered
        if span.state in (State.ACTION, *self._explained) or is_repair:
            return
        self._explained.add(span.state)
        bar = self._user.simulator.narration
        for width in WIDTHS_WITH_MEANINGS:
            rows = bar.draw(bar.render_context, width, bar.size.height)._characters
            text = " ".join("".join(row).strip() for row in rows)
            assert span.row.meaning in text.replace("- ", "-"), width  # A line can break after a hyphen.

    async def _finish(self, line: Line) -> None:
        user = self._user
        for _ in range(MAX_PRESSES):
            await user.press("right")
            line.output += self._note("right")
            if user.workspace.stepper.is_at_outcome:
                break
        assert user.workspace.stepper.is_at_outcome
        assert user.simulator.narration.text in " ".join(user.text.split()).replace("- ", "-"), user.text
        Tour(user.workspace.stepper).check_cascade()

    async def _rewind(self) -> None:
        session = self._user.workspace.session
        headlines = {}
        for _ in range(2 * MAX_PRESSES):
            headlines[session.moment] = self._user.simulator.narration.sentences[0]
            if session.moment <= self._start or session.cursor.state.last_intervention is None:
                break
            await self._user.press("left")
        assert session.cursor.state.last_intervention is None
        for frame in self._frames:
            assert frame.moment <= session.moment or headlines.get(frame.moment) == frame.headline[0]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    is_updating = metafunc.config.getoption("update_snapshots")  # An update must also rewrite the nightly journeys.
    journeys = []
    for path in sorted(DIRECTORY.glob("*.txt")):
        mark = pytest.mark.slow if is_updating or path.stem in SLOW_JOURNEYS else pytest.mark.nightly
        journeys.append(pytest.param(path, id=path.stem, marks=[] if path.stem in QUICK_JOURNEYS else [mark]))
    metafunc.parametrize("path", journeys)


async def test_journey(path: Path, update_snapshots: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(playback, "MAX_SKIPPED_WAIT_NS", 3600 * SECOND)
    lines = parse_story(path.read_text(encoding="utf-8"))
    source, *commands = (line for line in lines if line.words)
    faults = list(takewhile(lambda line: line.words[0] == "fault", commands))
    player = Player(source, faults)
    player.session.warm_up()
    problems = []
    async with drive(TotemvizApp(player.session), (80, 24)) as user:
        traveler = Traveler(user)
        for line in commands[len(faults) :]:
            if line.words[0] in ("press", "click", "finish", "rewind", "resize", "source"):
                await traveler.run(line)
                problems += list_false_statements(player)
            elif problem := run_command(player, line):
                problems.append(problem)
    problems += player.list_violations() + compare_output(path, lines, update=update_snapshots)
    if problems:
        pytest.fail("\n".join(problems), pytrace=False)
