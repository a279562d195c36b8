"""Controls a figure of the manual and the recording on the home page in Chromium."""

import re
from pathlib import Path
from typing import Any

from tests.manual.figures.catalog import record_steps
from tests.web.browser import BROWSER_TEST, open_site
from totemviz.session.storage.share_strings import load_scenario_from_share_string

pytestmark = BROWSER_TEST

PAGE = "manual/how-it-works/totem.html"
MEASURE_TEXT_HEIGHT_JS = "text => parseFloat(getComputedStyle(text).fontSize) * text.getScreenCTM().d"
MEASURE_TEXT_STRETCH_JS = "text => text.getScreenCTM().a / text.getScreenCTM().d"
LIST_PLAY_STATES_JS = "svg => svg.getAnimations({ subtree: true }).map(animation => animation.playState)"
AWAIT_FADES_JS = """async svg => {
    const listFades = () => svg.getAnimations({ subtree: true }).filter(each => each instanceof CSSTransition);
    while (listFades().length) await Promise.allSettled(listFades().map(fade => fade.finished));
}"""


def expect_step(figure: Any, number: int, caption: str, memory: list[int]) -> None:
    """Wait until the first figure shows a step, with a part of its caption.

    `memory` has the values in each node's row: on the incoming packet, in pmxcfs, and in the order of arrival.
    """
    from playwright.sync_api import expect

    expect(figure.locator("text:visible", has_text="Step")).to_have_text([f"Step {number} of 6"])
    expect(figure.get_by_role("slider")).to_have_value(str(number))
    expect(figure.locator("p")).to_contain_text(caption)
    figure.locator("svg").evaluate(AWAIT_FADES_JS)  # The texts of earlier steps stay visible while they fade out.
    texts = figure.locator("text:visible", has_text=re.compile(r"^([AB] )?(memory: )?\d{4}$")).all()
    in_reading_order = sorted(texts, key=lambda text: [int(text.get_attribute(axis)) for axis in "yx"])
    assert [int(text.text_content()[-4:]) for text in in_reading_order] == memory


def test_reader_controls_a_figure(site: Path) -> None:
    from playwright.sync_api import expect

    with open_site(site, (390, 844), has_motion=True) as user:
        page = user.page
        page.clock.install()
        page.goto(PAGE)
        figure = page.locator(".figure").first
        back, forward, play = (figure.locator(f"[name={name}]") for name in ("back", "next", "play"))
        page.clock.run_for(60_000)  # Nothing plays on its own.
        expect_step(figure, 1, "each have a copy", [2048, 2048, 2048, 2048])
        expect(back).to_be_disabled()
        text = figure.locator("text:visible").first
        assert text.evaluate(MEASURE_TEXT_HEIGHT_JS) >= 9.5
        assert round(text.evaluate(MEASURE_TEXT_STRETCH_JS), 2) == 1
        narrow_width = figure.locator("svg").get_attribute("width")
        assert page.evaluate("document.documentElement.scrollWidth") <= 390

        forward.tap()
        expect_step(figure, 2, "An admin on A", [4096, 2048, 4096, 4096, 2048, 2048])
        user.press("ArrowRight")
        expect_step(figure, 3, "an admin on B", [8192, 4096, 2048, 4096, 4096, 8192, 2048, 8192])
        back.tap()
        expect_step(figure, 2, "An admin on A", [4096, 2048, 4096, 4096, 2048, 2048])
        figure.get_by_role("slider").fill("5")
        diverged = [8192, 2048, 4096, 8192, 4096, 2048, 8192, 4096]
        expect_step(figure, 5, "B's change reaches A", diverged)
        scenario, _ = load_scenario_from_share_string(figure.get_by_role("link").get_attribute("href"))
        assert scenario == record_steps("disagreement")[4].saved_run

        user.press("Home")
        play.press("Enter")
        expect(play).to_have_text("Pause")
        page.clock.run_for(60_000)
        expect_step(figure, 6, "different order", diverged)
        expect(play).to_have_text("Play")

        page.set_viewport_size({"width": 1280, "height": 800})
        expect(figure.locator("svg")).not_to_have_attribute("width", narrow_width)
        expect_step(figure, 6, "different order", diverged)
        # An image is filled with its most common color, which is the color of the page in a figure of the ring.
        background = page.locator(".figure").nth(1).locator("svg > rect")
        for scheme, color in ("dark", "rgb(14, 18, 24)"), ("light", "rgb(251, 250, 246)"):
            page.emulate_media(color_scheme=scheme)
            expect(background).to_have_css("fill", color)
        page.get_by_role("button", name="Switch between light and dark mode").tap()
        expect(background).to_have_css("fill", "rgb(14, 18, 24)")
        expect(page.locator("body")).to_have_attribute("data-md-color-scheme", "slate")
        page.goto("analyze.html")  # The choice applies to the whole site.
        expect(page.locator("body")).to_have_css("background-color", "rgb(14, 18, 24)")
        assert [url for url in user.requested_urls if "pyodide" in url] == []


def test_recording_on_the_home_page_can_be_paused(site: Path) -> None:
    with open_site(site, has_motion=True) as user:
        user.page.goto(".")
        for button, state in ("Pause", "paused"), ("Play", "running"):
            user.page.get_by_role("button", name=button).tap()
            assert set(user.page.locator("#recording svg").evaluate(LIST_PLAY_STATES_JS)) == {state}


def test_figure_keeps_its_image_and_captions_without_its_script(site: Path) -> None:
    from playwright.sync_api import expect

    with open_site(site) as user:
        user.page.route("**/figures.js", lambda route: route.abort())
        user.page.goto(PAGE)
        figure = user.page.locator(".figure").first
        expect(figure.locator("li:visible")).to_have_count(6)
        image = figure.locator("img:visible")
        assert image.evaluate("image => image.naturalWidth") > 0
        assert image.evaluate("image => image.currentSrc").endswith("-narrow.svg")


def test_back_button_returns_to_the_step_of_a_figure(site: Path) -> None:
    with open_site(site) as user:
        user.page.context.route("**/*.wasm", lambda route: route.abort())  # The simulator isn't needed.
        user.page.goto(PAGE)
        figure = user.page.locator(".figure").first
        figure.get_by_role("slider").fill("3")
        figure.get_by_role("link").tap()
        user.page.wait_for_url("**/*#run=*")
        user.page.go_back()
        expect_step(figure, 3, "an admin on B", [8192, 4096, 2048, 4096, 4096, 8192, 2048, 8192])
