"""The exported slides in Chromium, and talks in the web version."""

import asyncio
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from tests.requirements import CHROMIUM
from tests.tui.slide_reader import read_headlines
from tests.web.browser import BROWSER_TEST, open_site, wait_until
from totemviz.examples.demos import find_talk_path
from totemviz.session.storage.serialize import restore_session
from totemviz.sim.scenario_files import load_scenario
from totemviz.tui.headless.recorder import record_slides

pytestmark = BROWSER_TEST

MARKUP = '</title></script></template><img src="x.png" onerror="document.title=1"><b>{{ 1 }} &amp;'

PHONE = {"viewport": {"width": 360, "height": 740}, "has_touch": True, "is_mobile": True}

READ_THEME_JS = """[
    getComputedStyle(document.body).backgroundColor, document.querySelector(".current figure").dataset.variant
]"""

READ_PICTURE_JS = """() => {
    const picture = document.querySelector(".current figure div").shadowRoot;
    return [...picture.querySelectorAll("text")].filter(text => text.checkVisibility({ visibilityProperty: true }))
        .map(text => text.textContent).join(" ");
}"""


@pytest.fixture(scope="module")
def slides_file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the slides of the bundled talk, with markup in each kind of text that a user can enter."""
    session = restore_session(*load_scenario(find_talk_path()))
    talk = session.talk.with_edited(replace(session.talk.chapters[0], title=MARKUP, note=MARKUP))
    session.talk = replace(talk, title=MARKUP, author=MARKUP)
    path = tmp_path_factory.mktemp("slides") / "talk.html"
    path.write_text(asyncio.run(record_slides(session)).html, encoding="utf-8")
    return path


@contextmanager
def open_slides(path: Path, site_scheme: str = "", **device) -> Iterator:
    """Open the slides, and check afterward that they have made no request and caused no error."""
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        page = playwright.chromium.launch(executable_path=CHROMIUM).new_page(**device)
        requests, errors = [], []
        page.on("request", lambda request: requests.append(request.url))
        page.on("pageerror", errors.append)
        page.on("console", lambda message: errors.append(message.text))
        page.add_init_script(f"localStorage.setItem('totemviz-color-scheme', '{site_scheme}')")
        page.goto(path.as_uri())
        yield page
    assert (requests, errors) == ([path.as_uri()], [])


def get_number(page) -> int:
    return int(page.evaluate("location.hash").removeprefix("#"))


def test_keys_markup_themes_and_the_handout(slides_file: Path):
    with open_slides(slides_file) as page:
        assert [page.title(), page.inner_text(".current h1"), page.inner_text(".author")] == [MARKUP] * 3
        page.keyboard.press("PageDown")
        assert page.inner_text(".current .note") == MARKUP
        assert page.locator("img").count() == 0
        assert "71" not in page.evaluate(READ_PICTURE_JS)
        for key in ("ArrowRight", "Space", "PageDown", "ArrowDown", "PageDown", "PageUp"):
            page.keyboard.press(key)
        assert "multicasts message 71" in page.inner_text(".current .headline")
        assert "71: hello" in page.evaluate(READ_PICTURE_JS)

        page.keyboard.press(">")
        assert page.inner_text(".current h2") == "2. A lost packet"
        assert page.evaluate(READ_THEME_JS) == ["rgb(251, 250, 246)", "light wide"]
        page.keyboard.press("t")
        assert page.evaluate(READ_THEME_JS) == ["rgb(14, 18, 24)", "dark wide"]

        slide_count = page.locator("section").count()
        for paper in ("A4", "Letter"):
            pdf = page.pdf(format=paper, landscape=True)
            assert len(re.findall(rb"/Type /Page\b", pdf)) == -(-slide_count // 4)
        assert page.locator("figure svg").count() == page.locator("figure").count()

        page.keyboard.press("End")
        with page.expect_download() as download:
            page.click(".current a[download]")
        assert load_scenario(download.value.path())[0].session.talk.title == MARKUP


def test_a_phone_taps_through_every_slide(slides_file: Path):
    with open_slides(slides_file, **PHONE) as page:
        headlines = []
        slide_count = page.locator("section").count()
        page.touchscreen.tap(350, 20)
        for number in range(2, slide_count):
            assert get_number(page) == number
            assert page.evaluate("document.documentElement.scrollWidth") <= 360
            if page.locator(".current figure").count():
                headlines.append(" ".join(page.inner_text(".current .headline").split()))
                assert page.locator(".current svg").bounding_box()["height"] > 300
            page.touchscreen.tap(300, 300)
        assert headlines == read_headlines(slides_file.read_text(encoding="utf-8"))
        page.touchscreen.tap(10, 20)
        assert get_number(page) == slide_count - 1
        page.tap("nav a:nth-child(3)")
        page.wait_for_selector("#chapter-3.current")


def swipe(page, *points: tuple[int, int]) -> None:
    """Drag a finger through the points, as the browser itself sees it, so that its own gestures apply too."""
    devtools = page.context.new_cdp_session(page)
    for index, (x, y) in enumerate(points):
        touch = {"type": "touchMove" if index else "touchStart", "touchPoints": [{"x": x, "y": y}]}
        devtools.send("Input.dispatchTouchEvent", touch)
    devtools.send("Input.dispatchTouchEvent", {"type": "touchEnd", "touchPoints": []})


def test_a_phone_follows_the_cover_and_swipes_in_the_sites_dark_mode(slides_file: Path):
    rightward = [(x, 400) for x in range(10, 350, 20)]
    with open_slides(slides_file, "dark", **PHONE) as page:
        page.tap(".current li:nth-child(2) a")  # This also gives Back a place to go to, which is the cover.
        page.wait_for_selector("#chapter-2.current")
        assert page.evaluate(READ_THEME_JS)[1] == "dark narrow"
        first = get_number(page)
        numbers = []
        for points in (rightward[::-1], [(200 + y // 8, y) for y in range(200, 600, 40)], rightward, rightward):
            swipe(page, *points)
            numbers.append(get_number(page) - first)
        assert numbers == [1, 1, 0, -1]
        assert page.evaluate("navigation.canGoForward") is False


def test_the_websites_slides_open_the_talk_which_can_be_exported_again(site: Path):
    with open_site(site, (1100, 800), uses_keyboard=True) as user:
        page = user.page
        page.goto("index.html")
        page.click("a[href='talk.html']")
        link = page.get_attribute("#reopen a:not([download])", "href")
        page.goto(f"index.html#{link.partition('#')[2]}")
        user.wait_for_text("Chapter 1/5, step 1/")
        user.press("PageDown", ">")
        user.wait_for_text("Chapter 2/5, step 1/")
        user.press("Control+p")
        user.wait_for_text("Search for a command")
        page.keyboard.type("handout")
        wait_until(lambda: page.locator("#dialog [data-option]").count() == 1, "the palette wasn't filtered")
        user.press("Enter")
        user.wait_for_text("File name")
        with page.expect_download() as download:
            user.press("Enter")
        exported = download.value.path().read_text(encoding="utf-8")
        assert read_headlines(exported) == read_headlines((site / "talk.html").read_text(encoding="utf-8"))
