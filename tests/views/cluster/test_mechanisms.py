"""The Cluster view draws the state that explains each mechanism while it matters, and hides it otherwise."""

import re
from collections.abc import Iterator
from functools import cache
from itertools import product

import pytest
from msgspec.structs import replace
from rich.cells import cell_len

from tests.tiers import mark_all_but
from tests.tui.snapshots import TextSnapshot
from tests.views import mechanism_runs
from tests.views.cluster.mechanism_situations import SITUATIONS, go_to
from tests.views.cluster.rack_reader import DrawnRack
from tests.views.cluster.situations import find_named_nodes, render
from totemviz.model.state.queries.kept_copies import CopyStatus, get_copy_status
from totemviz.model.steps.layers import Layer, resolve_layers
from totemviz.views.cluster.panels import order_log
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.context import RenderContext

SITUATION_NAMES = [
    pytest.param(name, marks=pytest.mark.slow) if "12" in name or "recorded" in name else name for name in SITUATIONS
]
MECHANISM_WORDS = "then aru", "A B C D", "old 68", "A leads"
"""Some text from each mechanism. The second is a proc set, whose box keeps its title while it is empty."""


@cache
def get_context(situation: str) -> RenderContext:
    session = SITUATIONS[situation]()
    return RenderContext(session, session.cursor.state.time_ns)


def get_lesson_view(situation: str) -> tuple[RenderContext, frozenset[Layer]]:
    """Return the context and the layers of a lesson, which has the inspector if it shows the membership."""
    name = "copies" if "copy" in situation else "membership"
    return replace(get_context(situation), shows_inspector=name == "membership"), resolve_layers([name])


def draw(situation: str, size: tuple[int, int]) -> str:
    context, layers = get_lesson_view(situation)
    return render(context, size, layers)


@pytest.mark.slow
@pytest.mark.parametrize("situation", SITUATION_NAMES)
def test_picture(situation, snapshot):
    assert draw(situation, (80, 19)) == snapshot(extension_class=TextSnapshot)


@pytest.mark.parametrize(
    ("situation", "word"),
    [*zip(("copy-kept", "sets-converge", "recovery-resends", "catch-up"), MECHANISM_WORDS, strict=True)],
)
def test_only_the_mechanism_at_work_is_drawn(situation, word):
    context = get_context(situation)
    assert [each for each in MECHANISM_WORDS if each in draw(situation, (160, 46))] == [word]
    assert word not in render(context, (160, 46), resolve_layers(["order", "pmxcfs"]))


@pytest.mark.slow
def test_an_aru_that_covers_a_missing_message_is_labeled_as_a_reading():
    def covers_a_gap(state):
        readings = ((nodeid, node.aru_readings.latest) for nodeid, node in state.nodes.items())
        return any(get_copy_status(state, nodeid, aru) is CopyStatus.MISSING for nodeid, aru in readings)

    session = go_to(mechanism_runs.lose_a_message(), covers_a_gap)
    assert "read aru" in render(
        RenderContext(session, session.cursor.state.time_ns), (120, 30), resolve_layers(["copies"])
    )


@pytest.mark.parametrize("size", [(80, 19), (100, 24), (160, 46)])
def test_the_table_of_copies_names_its_message_and_marks_discarded_copies(size):
    picture = draw("copy-discarded", size)
    (seq,) = set(re.findall(r"(\d+) discarded", picture))
    assert len(re.findall(f"┄ ?{seq}", picture)) == picture.count("discarded")


def test_the_sets_show_why_the_nodes_cannot_leave_gather():
    rack = DrawnRack(build_scene(get_context("sets-converge"), resolve_layers(["membership"])), (120, 30))

    def read_column(term: str, pattern: str) -> list[str]:
        return ["".join(re.findall(pattern, rack.read_box(nodeid, term))) for nodeid in (1, 2, 3)]

    assert read_column("fail set", "[A-D]") == ["D", "D", ""]
    assert read_column("consensus", "[✓?]") == ["✓??", "?✓?", "✓✓✓?"]


@pytest.mark.slow
@pytest.mark.parametrize("situation", SITUATIONS)
def test_picture_fits_any_size_and_names_every_node_if_it_has_room(situation):
    scene = build_scene(*get_lesson_view(situation))
    for width, height in product((1, 12, 30, 45, 64, 80, 101, 200), (1, 6, 13, 20, 58)):
        canvas = draw_scene(scene, width, height, flat=True)
        assert [cell_len(canvas.get_text(y)) for y in range(canvas.height)] == [width] * height
        if width >= 80 and height >= 12 + len(scene.nodes):  # A smaller rack can omit nodes.
            assert find_named_nodes(scene, canvas) == scene.nodes.keys(), (width, height)


@pytest.mark.slow
@pytest.mark.parametrize(
    "situation",
    mark_all_but(
        ["recovery-resends"], ["copy-kept", "recovery-resends", "catch-up", "recorded-recovery"], pytest.mark.nightly
    ),
)
def test_a_reused_order_log_equals_a_fresh_one(situation):
    session = SITUATIONS[situation]()
    positions = range(session.cursor.position - 60, session.cursor.position + 120)

    def draw_each(*, is_fresh: bool) -> Iterator[str]:
        for position in positions:
            if is_fresh:
                order_log._recent_pictures.clear()
            session.cursor.move_to(position)
            yield render(RenderContext(session, session.cursor.state.time_ns), (120, 36), resolve_layers(["order"]))

    assert [*draw_each(is_fresh=False)] == [*draw_each(is_fresh=True)]
