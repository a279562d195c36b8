"""Helpers that open and play a lesson in the app."""

import re
from collections.abc import Callable

from tests.tui.harness import User
from tests.views.cluster.rack_reader import BOXES_BY_TERM
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.live_tasks import Goal
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.quiz import CHOICE_KEYS
from totemviz.activities.lessons.task_solver import choose_answers
from totemviz.tui.app import TotemvizApp
from totemviz.tui.lesson.markup import render_inline_markup
from totemviz.tui.pages.cluster import ClusterView
from totemviz.views.cluster.rack.layout import lay_out_rack

LIVE_STEP_S = 20
MAX_CHANGES = 15
RELEASE_CUES = {Goal.RESCUED: "token timed out", Goal.CLOSE_CALL: r"expires in \d\.\d s"}
"""What the learner sees when it is time to release the disk."""


def locate_nodes(view: ClusterView, size: tuple[int, int]) -> dict[int, tuple[int, int]]:
    """Return the top left corner of each node, by node ID, when a view is drawn in `size` cells."""
    hotspots = reversed(view.draw(view.render_context, *size).hotspots)
    corners = {each.nodeid: (each.region.x, each.region.y) for each in hotspots if each.nodeid and each.event_id < 0}
    assert corners.keys() == view.scene.nodes.keys()
    return corners


def read_boxes(user: User, term: str) -> list[str]:
    """Return the text on the screen in one box of each server, from top to bottom. `term` is the box's `Box.term`."""
    view = user.app.screen.query_one(ClusterView)
    lines = user.lines
    servers = lay_out_rack(view.scene, *view.size).servers.values()
    boxes = (server.find_box(BOXES_BY_TERM[term]).translate(view.content_region.offset) for server in servers)
    return [" ".join(lines[y][box.x : box.right] for y in box.line_range) for box in boxes]


def open_lesson(name: str) -> TotemvizApp:
    return TotemvizApp(on_start=lambda app: app.simulator.lessons.start(find_lesson(name)))


async def answer_question(user: User) -> None:
    """Guess a prediction, or give the right answer to a question that must be answered correctly."""
    run = user.workspace.lesson
    question = run.question
    if run.phase is not Phase.PREDICT:
        numbers = choose_answers(run, True)
    elif question.is_ordering:
        numbers = range(len(question.choices))
    else:
        numbers = [0] if question.choices else [10**9]
    if question.choices:
        await user.press(*(CHOICE_KEYS[number] for number in numbers))
    else:
        await user.submit(f"{numbers[0] / 1e6:.3f} ms")


async def finish_phase(user: User) -> None:
    """Answer the question, continue, or ask for hints until the lesson does the task."""
    run = user.workspace.lesson
    before = run.progress_key
    if run.question is not None:
        await answer_question(user)
    elif user.simulator.lessons.can_advance:
        await user.press("enter")
    else:
        for _ in range(len(run.step.hints) + 2):
            if run.progress_key == before:
                await user.press("h")
    assert run.progress_key != before, user.text


async def play_live_task(user: User, on_frame: Callable[[], object] = lambda: None) -> float:
    """Complete a live task while its clock is paused, and return the seconds that it would take in real time."""
    run = user.workspace.lesson
    index = run.index
    goal = run.step.live.until
    if goal is Goal.FENCED:
        await user.press("x")
        await user.submit("5")
        await user.wait_until(lambda: not run.is_at_task(index))
        await user.settle()
        return LIVE_STEP_S
    if goal is Goal.RACED or not run.live.run.is_stalled or goal is Goal.REJOINED:
        await user.press("x")
    for _ in range(MAX_CHANGES):
        if not run.is_at_task(index):
            return 2 * LIVE_STEP_S if goal in (Goal.ENDURED, Goal.ENDED, Goal.CLOSE_CALL) else LIVE_STEP_S
        on_frame()
        is_due = re.search(RELEASE_CUES[goal], user.text) if goal in RELEASE_CUES else None
        await user.press("x" if is_due and run.live.run.is_stalled else "right")
    raise AssertionError(user.text)


class LessonClock:
    """Estimates how long a learner needs for the texts that a `User` sees and the keys that it presses.

    Attributes:
        other_s: Any further time, such as that for playback, which the caller adds.
    """

    WORDS_PER_MINUTE = 200
    PRESS_S = 1.5

    def __init__(self, user: User) -> None:
        self.other_s = 0.0
        self._user = user
        self._word_count = 0
        self._press_count = 0
        self._visible: set[str] = set()
        self._send_keys = user.send_keys
        user.send_keys = self._read_and_send_keys

    def _read_and_send_keys(self, *keys: str) -> None:
        self.read()
        self._press_count += len(keys)
        self._send_keys(*keys)

    def read(self) -> None:
        """Count the words of the headline and the lesson panel that have appeared since the last call."""
        simulator = self._user.simulator
        text = simulator.lessons.text
        paragraphs = (render_inline_markup(paragraph.text).plain for paragraph in (*text.body, *text.prompt))
        visible = {text.title, *paragraphs, *simulator.narration.sentences}
        self._word_count += sum(len(each.split()) for each in visible - self._visible)
        self._visible = visible

    @property
    def minutes(self) -> float:
        return self._word_count / self.WORDS_PER_MINUTE + (self._press_count * self.PRESS_S + self.other_s) / 60
