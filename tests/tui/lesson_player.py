"""Helpers that open and play a lesson in the app."""

from __future__ import annotations

from tests.tui.harness import User
from totemviz.lessons.catalog import find_lesson
from totemviz.lessons.quiz import CHOICE_KEYS
from totemviz.lessons.runner import Phase
from totemviz.lessons.task_solver import choose_answers
from totemviz.tui.app import TotemvizApp
from totemviz.tui.dial.screen import DialScreen
from totemviz.tui.pages.cluster import ClusterView
from totemviz.views.cluster.rack.layout import lay_out_rack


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
    boxes = (server.find_box(term).translate(view.content_region.offset) for server in servers)
    return [" ".join(lines[y][box.x : box.right] for y in box.line_range) for box in boxes]


def open_lesson(name: str) -> TotemvizApp:
    return TotemvizApp(on_start=lambda app: app.simulator.lessons.start(find_lesson(name)))


async def answer_question(user: User) -> None:
    """Guess a prediction, or give the right answer to a question that must be answered correctly."""
    run = user.workspace.lesson
    question = run.question
    if run.phase is Phase.PREDICT:
        numbers = range(len(question.choices)) if question.is_ordering else [0 if question.choices else 10**9]
    else:
        numbers = choose_answers(run, True)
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
        if run.offers_dial:
            assert isinstance(user.app.screen, DialScreen)
            await user.press("escape")
    else:
        for _ in range(len(run.step.hints) + 2):
            if run.progress_key == before:
                await user.press("h")
    assert run.progress_key != before, user.text
