"""The lesson panel shows all of its text, and `lesson --check` knows when that costs rows."""

import pytest
from msgspec.structs import replace
from textual.geometry import Size

from tests.activities.lessons.course_terms import load_course
from tests.tiers import mark_all_but
from tests.tui.harness import User, drive
from tests.tui.lesson_player import finish_phase, open_lesson
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.challenges import CHALLENGE_LESSON, list_challenges
from totemviz.activities.lessons.quiz import CHOICE_KEYS
from totemviz.activities.tracks import COURSE_ORDER
from totemviz.tui.app import TotemvizApp
from totemviz.tui.lesson import panel_layout
from totemviz.tui.lesson.fit import CHECKED_SIZES, find_overflows, iter_lesson_texts
from totemviz.tui.lesson.markup import render_inline_markup
from totemviz.tui.lesson.text import Paragraph

CHALLENGES = [challenge.name for challenge in list_challenges(load_course()[CHALLENGE_LESSON])]


def assert_text_is_complete(user: User) -> None:
    """Check that the screen has every word of the body, and of the prompt unless that is optional."""
    panel = user.app.screen.lesson_panel
    parts = {"#lesson-body": panel.text.body}
    if not panel.text.is_prompt_optional:
        parts["#lesson-prompt"] = panel.text.prompt
    lines = user.lines
    for selector, paragraphs in parts.items():
        region = panel.query_one(selector).region.intersection(panel.region)
        shown = "".join(line[region.x : region.right] for line in lines[region.y : region.bottom]).replace(" ", "")
        for paragraph in paragraphs:
            assert render_inline_markup(paragraph.text).plain.replace(" ", "") in shown, user.text
    assert not panel.can_scroll


@pytest.mark.slow
async def test_conclusion_is_complete_after_the_longest_feedback() -> None:
    async with drive(open_lesson("the-problem"), (100, 30)) as user:
        run = user.workspace.lesson
        while run.index < 3:
            await finish_phase(user)
        picture = user.simulator.views.region
        pause = next(index for index, choice in enumerate(run.question.choices) if "pause" in choice.text)
        await user.press(CHOICE_KEYS[pause])
        assert_text_is_complete(user)
        assert user.simulator.views.region == picture


@pytest.mark.nightly
@pytest.mark.parametrize("name", ["the-problem", "parts-of-a-node", "recovery", "dead-node", "challenge-1"])
async def test_screen_shows_every_page_that_the_check_accepts(name: str) -> None:
    texts = dict.fromkeys(iter_lesson_texts(find_lesson(name)))
    async with drive(open_lesson("the-problem"), (80, 24)) as user:
        for size in (*CHECKED_SIZES, (200, 60)):
            await user.resize(*size)
            for text in texts:
                user.simulator.lessons._text = user.simulator.lesson_panel.text = text
                await user.settle()
                assert_text_is_complete(user)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["the-problem", "domino"])
async def test_long_text_takes_rows_from_the_picture_and_then_scrolls(name: str) -> None:
    lesson = find_lesson(name)
    text = "\n\n".join(f"Row {number}." for number in range(1, 17))
    lesson = replace(lesson, steps=(replace(lesson.steps[0], text=text, predict=None),))
    async with drive(TotemvizApp(on_start=lambda app: app.simulator.lessons.start(lesson)), (80, 40)) as user:
        assert_text_is_complete(user)
        await user.resize(80, 24)
        assert "Row 16." not in user.text
        assert "scroll" in user.lines[-1]
        await user.press("pagedown")
        assert "Row 16." in user.text


@pytest.mark.parametrize(
    "name", mark_all_but(["the-problem", "parts-of-a-node"], [*COURSE_ORDER, *CHALLENGES], pytest.mark.nightly)
)
def test_bundled_text_fits_after_every_answer(name: str) -> None:
    assert list(find_overflows(find_lesson(name))) == []


def test_check_finds_text_that_is_too_long_only_for_one_choice_at_one_size(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first lesson is too long at 100 columns if the prompt has to stay beside the explanation."""
    iter_arrangements = panel_layout._iter_arrangements

    def keep_prompt_beside(*arguments, **options):
        layouts = list(iter_arrangements(*arguments, **options))
        return layouts[:1] if layouts[0].is_side_by_side else layouts

    monkeypatch.setattr(panel_layout, "_iter_arrangements", keep_prompt_beside)
    monkeypatch.setattr("totemviz.tui.lesson.fit.CHECKED_SIZES", (Size(80, 24), Size(100, 30)))
    (problem,) = (each for each in find_overflows(find_lesson("the-problem")) if "pause" in each)
    assert "step 4" in problem
    assert "100×30" in problem


def test_hint_scrolls_instead_of_moving_the_picture() -> None:
    text = next(iter_lesson_texts(find_lesson("the-problem")))
    with_hints = text._replace(body=(*text.body, *[Paragraph("Look again.", kind="hint")] * 9))
    before, after = (panel_layout.lay_out_panel(each, Size(80, 24), has_heading=True) for each in (text, with_hints))
    assert after == before._replace(can_scroll=True)
