"""Escape closes whatever was opened last, and the footer says what that is."""

import random

import pytest

from tests.tiers import mark_all_but
from tests.tui.harness import User, drive
from tests.tui.sessions import simulate, started
from totemviz.activities.catalog import find_lesson
from totemviz.session.stepper import MoveResult
from totemviz.session.talk import Look
from totemviz.sim import interventions as do
from totemviz.tui.app import TotemvizApp
from totemviz.tui.start_screen import StartScreen
from totemviz.tui.widgets import dialogs
from totemviz.views.names import Page

SIZE = (80, 24)


@pytest.fixture(autouse=True)
def no_progress_dialog(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dialogs, "PROGRESS_DELAY_S", 600)


def open_power_loss() -> TotemvizApp:
    session = started()
    session.intervene(do.CutPower(node=3))
    return TotemvizApp(session)


def observe(user: User) -> dict[str, object]:
    """Return what is open, without asking the stack."""
    screen = user.simulator
    timeline, sequence = screen.views.timeline, screen.views.sequence
    return {
        "page": screen.page,
        "filter": screen.query_one("#filter").display,
        "node": screen.selected_node,
        "inspector": screen.shows_inspector,
        "steps": timeline is not None and timeline.lists_all_steps,
        "timelines": user.workspace.is_comparing,
        "packets": sequence is not None and sequence.comparison is not None,
        "moment": user.workspace.session.moment,
    }


def get_escape_caption(user: User) -> str | None:
    footer = user.simulator.footer
    captions = [footer.get_caption(hint) for hint in footer.hints if hint.command_id == "back"]
    assert len(captions) <= 1
    return next(iter(captions), None)


def list_openers(seen: dict[str, object], used: set[str]) -> list[str]:
    """Return the things that can be opened now, so that closing them restores everything that is `seen`."""
    page = seen["page"]
    has_diagram = page is Page.SEQUENCE and not seen["packets"]
    conditions = {
        "node": page in (Page.CLUSTER, Page.SEQUENCE),
        "inspector": page is Page.CLUSTER and not seen["inspector"],
        "filter": page is Page.SEQUENCE,
        "steps": page is Page.TIMELINE,
        "timelines": page in (Page.CLUSTER, Page.TIMELINE) and "packets" not in used,
        "explanation": page in (Page.CLUSTER, Page.TIMELINE),
        "packets": has_diagram and "explanation" not in used,
        "packet": seen["packets"],
    }
    return [name for name, is_possible in conditions.items() if is_possible and name not in used]


KEYS = {"node": "n", "inspector": "i", "steps": "a", "timelines": "c", "explanation": "y", "packets": "c"}
CAPTIONS = {
    "node": "deselect",
    "inspector": "close inspector",
    "filter": "close filter",
    "steps": "close list",
    "timelines": "close",
    "explanation": "back",
    "packets": "close",
    "packet": "comparison",
}


async def open_thing(user: User, name: str) -> None:
    if name == "filter":
        await user.command("filter")
        await user.submit("A")
    else:
        await user.press("enter" if name == "packet" else KEYS[name])


@pytest.mark.slow
@pytest.mark.parametrize("seed", mark_all_but(range(4), range(40), pytest.mark.nightly))
async def test_things_that_were_opened_in_a_random_order_close_in_reverse(seed: int) -> None:
    generator = random.Random(seed)
    async with drive(open_power_loss(), SIZE) as user:
        await user.press("123"[seed % 3])
        history = {}
        while names := list_openers(seen := observe(user), set(history)):
            # Little can be opened from the page of causes, so an early explanation would make a short test.
            (name,) = generator.choices(names, [1 if name == "explanation" else 8 for name in names])
            history[name] = seen
            await open_thing(user, name)
            assert observe(user) != seen, [*history]
        assert history
        captions = []
        for name, seen in reversed(history.items()):
            captions.append(get_escape_caption(user))
            await user.press("escape")
            assert observe(user) == seen, f"closing {name} of {[*history]}"
        assert captions == [CAPTIONS[name] for name in reversed(history)]
        assert get_escape_caption(user) is None
        await user.press("escape")
        assert isinstance(user.app.screen, StartScreen)


async def test_a_node_that_was_selected_after_the_inspector_was_opened_is_deselected_first() -> None:
    async with drive(TotemvizApp(started()), SIZE) as user:
        await user.press("i", "n", "escape")
        assert (user.simulator.selected_node, user.simulator.shows_inspector) == (0, True)


@pytest.mark.slow
async def test_a_thing_that_was_closed_in_another_way_leaves_the_stack() -> None:
    ways = ["i", "i"], ["n", "n", "n", "n"], ["2", "a", "a"], ["y", "4", "1"], ["3", "c", "1", "3"]
    async with drive(open_power_loss(), SIZE) as user:
        for keys in ways:
            await user.press(*keys)
            assert get_escape_caption(user) is None, keys
        await user.press("1", "n", "i", "c")
        user.app.call_later(user.simulator.apply_look, Look(view="timeline"))
        await user.settle()
        await user.press("1")
        assert get_escape_caption(user) is None
        await user.press("n", "c", "y")
        user.app.call_later(lambda: user.workspace.open(started()))
        await user.settle()
        assert get_escape_caption(user) is None


@pytest.mark.slow
async def test_a_hidden_thing_is_skipped_and_keeps_its_place() -> None:
    async with drive(TotemvizApp(started()), SIZE) as user:
        await user.press("n", "i", "2", "escape")
        assert isinstance(user.app.screen, StartScreen)
        await user.press("escape")
        await user.press("1", "escape")
        assert (user.simulator.selected_node, user.simulator.shows_inspector) == (1, False)


@pytest.mark.slow
async def test_the_filter_closes_first_if_the_user_returns_to_its_field() -> None:
    async with drive(TotemvizApp(started()), SIZE) as user:
        await user.press("3")
        await open_thing(user, "filter")
        await user.press("n")
        await user.click(*user.simulator.filter_field.region.offset)
        await user.press("escape")
        assert (observe(user)["filter"], user.simulator.selected_node) == (False, 1)


@pytest.mark.slow
async def test_a_lesson_keeps_its_explanation_and_names_what_escape_closes() -> None:
    app = TotemvizApp(on_start=lambda app: app.simulator.lessons.start(find_lesson("four-stages")))
    async with drive(app, SIZE) as user:
        await user.press("n")
        assert get_escape_caption(user) == "deselect"
        await user.press("escape", "2", "y")
        assert (user.simulator.page, get_escape_caption(user)) == (Page.WHY, "menu")
        await user.press("escape")
        assert (user.simulator.page, type(user.app.screen)) == (Page.WHY, StartScreen)


@pytest.mark.nightly
async def test_the_second_run_closes_before_what_was_opened_in_the_first_run() -> None:
    session = simulate(20, "pause node=3 process=pmxcfs duration=55s at=20s")
    async with drive(TotemvizApp(session), SIZE) as user:
        while user.workspace.stepper.forward() is not MoveResult.OUTCOME:
            pass
        first_branch = session.branch
        await user.press("n")
        await user.wait_until(lambda: user.simulator.second_run.is_offered)
        await user.press("c")
        await user.press("i", "escape")
        assert session.branch is not first_branch
        assert get_escape_caption(user) == "close second run"
        await user.press("escape")
        assert (session.branch, user.simulator.selected_node) == (first_branch, 1)
