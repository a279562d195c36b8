"""Drives the website in a real browser, by touch or by keyboard.

`python -m tests.web.browser --help` shows how to play lessons at any window size and measure how long they take.
"""

import re
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from itertools import chain, cycle, permutations
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread
from typing import Any
from urllib.parse import urljoin

import click
import pytest

from tests.requirements import CHROMIUM
from tests.web.server import create_server
from totemviz.activities.catalog import find_lesson
from totemviz.web.build import build_site
from totemviz.web.dependencies import fetch_dependencies
from totemviz.web.pages import Addresses

TIMEOUT_S = 90
LESSON_TIMEOUT_S = 300
MAX_STEPS = 25
SWIPE_SPEED_PX_PER_S = 2000
ADDRESSES = Addresses("https://example.org/sub/", "https://github.com/example/totemviz")

CHROMIUM_OPTIONS = ("--no-sandbox", "--disable-gpu-compositing")
WEBGL_OPTIONS = ("--use-angle=swiftshader", "--enable-unsafe-swiftshader")
"""Visitors have WebGL, which changes the terminal's elements. It needs the slow emulation of a GPU."""
NO_WEBGL_OPTIONS = ("--disable-gpu", "--disable-3d-apis")

BROWSER_TEST = [pytest.mark.browser, pytest.mark.needs("browser")]
"""The `pytestmark` of a module that uses the `site` fixture."""

READ_TERMINAL_JS = """(() => {
    const buffer = globalThis.totemviz?.terminal.buffer.active;
    const lines = Array.from({ length: buffer ? buffer.length : 0 }, (_, row) => buffer.getLine(row));
    return lines.slice(buffer?.viewportY).map(line => line.translateToString(true)).join("\\n");
})()"""

READ_PANELS_JS = """lessonOnly => [...document.querySelectorAll(lessonOnly ? "#lesson" : "#lesson, #dialog, #headline")]
    .map(element => element.innerHTML).join()"""

RUN_AXE_JS = """async () => {
    const context = { exclude: ".xterm-rows" }; // With WebGL, the terminal is a canvas instead.
    const { violations } = await axe.run(context, { resultTypes: ["violations"] });
    return violations
        .filter(({ impact }) => impact === "serious" || impact === "critical")
        .flatMap(({ id, nodes }) => nodes.map(({ target, failureSummary }) => `${id}: ${target}: ${failureSummary}`));
}"""

SET_COLOR_SCHEME_JS = """async scheme => {
    const { style } = document.documentElement;
    if (style.colorScheme) style.colorScheme = scheme; // The simulator sets this from its theme.
    await new Promise(resolve => requestAnimationFrame(() => requestAnimationFrame(resolve)));
    for (const animation of document.getAnimations()) if (animation instanceof CSSTransition) animation.finish();
}"""

OPEN_TASK_SELECTOR = "body:has(#dialog[hidden]) #lesson > div + div > :not(.done, .later)"
ACTION_SELECTORS = (
    "#dialog [data-key=enter]",
    "body:has(#dialog[hidden]) .choice",
    f"{OPEN_TASK_SELECTOR} [data-key]",
    "body:has(#dialog[hidden]) #lesson [data-key=h]",
)
"""The buttons that advance a lesson, by priority."""

SPEED_UP_SELECTOR = f"{OPEN_TASK_SELECTOR} [data-key=plus]"

MAX_POLLS_BY_KEY = {"space": 300, "enter": 75}
"""How many times to poll for the effect of a slow key. Pressing it again too early could start the next lesson."""
DEFAULT_MAX_POLLS = 15

BROWSER_KEY_NAMES = {
    "enter": "Enter",
    "right": "ArrowRight",
    "left": "ArrowLeft",
    "escape": "Escape",
    "space": " ",
    "plus": "+",
}
"""The browser's name for each Textual key name that differs."""


def wait_until(condition: Callable[[], bool], failure: str) -> None:
    deadline_s = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline_s, failure
        time.sleep(0.1)


class BrowserUser:
    """A simulated user of a Playwright page."""

    def __init__(self, page: Any, *, uses_keyboard: bool = False) -> None:
        self.page = page
        self.uses_keyboard = uses_keyboard
        self.press_count = 0
        self.requested_urls: list[str] = []
        page.context.on("request", lambda request: self.requested_urls.append(request.url))
        self.script_errors: list[str] = []
        page.on("pageerror", lambda error: self.script_errors.append(f"{error.name}: {error.message}"))
        page.set_default_timeout(TIMEOUT_S * 1000)

    @property
    def visible_text(self) -> str:
        """The text of the terminal, followed by the text of the page."""
        return f"{self.page.evaluate(READ_TERMINAL_JS)}\n{self.page.inner_text('body')}"

    def wait_for_text(self, *texts: str) -> None:
        """Wait until at least one of the texts is visible."""
        deadline_s = time.monotonic() + TIMEOUT_S
        while not any(text in self.visible_text for text in texts):
            assert time.monotonic() < deadline_s, f"none of {texts} appeared in:\n{self.visible_text}"
            time.sleep(0.1)

    def wait_for_sandbox(self) -> None:
        """Wait until a cluster has started. It has the opening headline, unless it was resumed or has a notice."""
        self.wait_for_text("nodes pass a token", "receives the token")

    def wait_for_footer(self, text: str) -> None:
        """Wait until the terminal has grown into the space of the start menu, and its last row has the text."""
        self.page.wait_for_selector("#menu", state="hidden")
        self.page.evaluate("new Promise(resolve => requestAnimationFrame(() => requestAnimationFrame(resolve)))")
        deadline_s = time.monotonic() + TIMEOUT_S
        while text not in self.page.evaluate(READ_TERMINAL_JS).split("\n")[-1]:
            assert time.monotonic() < deadline_s, f"the last row lacks {text!r}:\n{self.visible_text}"
            time.sleep(0.1)

    def press(self, *keys: str) -> None:
        for key in keys:
            self.page.keyboard.press(key)

    def run_command(self, title: str) -> None:
        """Run a command from the command palette."""
        self.press("Control+p")
        self.page.wait_for_selector("#dialog input", state="attached")
        self.press(*title, "Enter")

    def step_until(self, pattern: str) -> None:
        """Step through a simulation until the headline matches a regular expression."""
        for _ in range(MAX_STEPS):
            headline = self.page.inner_text("#headline")
            if re.search(pattern, headline):
                return
            self.press("ArrowRight") if self.uses_keyboard else self.page.tap("#toolbar [data-key=right]")
            wait_until(
                lambda old=headline: self.page.inner_text("#headline") not in (old, ""), f"no step after {headline}"
            )
        pytest.fail(f"no headline matched {pattern}:\n{self.visible_text}")

    def tap_terminal_text(self, text: str) -> None:
        """Tap the middle of a text in the terminal."""
        self.page.touchscreen.tap(**self._locate_terminal_text(text))

    def drag_between_terminal_texts(self, start: str, end: str) -> None:
        """Drag a finger from one text in the terminal to another. This works only in Chromium."""
        session = self.page.context.new_cdp_session(self.page)
        first, last = map(self._locate_terminal_text, (start, end))
        for kind, points in (("touchStart", [first]), ("touchMove", [last]), ("touchEnd", [])):
            session.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": points})

    def _locate_terminal_text(self, text: str) -> dict[str, float]:
        self.wait_for_text(text)
        row, line = next(
            each for each in enumerate(self.page.evaluate(READ_TERMINAL_JS).split("\n")) if text in each[1]
        )
        columns, rows = self.page.evaluate("[totemviz.terminal.cols, totemviz.terminal.rows]")
        box = self.page.locator(".xterm-screen").bounding_box()
        column = line.index(text) + len(text) / 2
        return {"x": box["x"] + box["width"] * column / columns, "y": box["y"] + box["height"] * (row + 0.5) / rows}

    def swipe(self, x: int, start_y: int, end_y: int) -> None:
        """Flick a finger up the screen. The coordinates are in pixels. This works only in Chromium."""
        session = self.page.context.new_cdp_session(self.page)
        start_s = time.time()
        # The timestamps give the finger the same speed, however busy the machine is.
        for y in (*range(start_y, end_y, -10), end_y):
            kind = {start_y: "touchStart", end_y: "touchEnd"}.get(y, "touchMove")
            points = [] if y == end_y else [{"x": x, "y": y}]
            timestamp_s = start_s + (start_y - y) / SWIPE_SPEED_PX_PER_S
            session.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": points, "timestamp": timestamp_s})

    def check_accessibility(self) -> None:
        """Assert that axe-core finds no serious or critical violation on the current page, in dark and light mode."""
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate((fetch_dependencies(print) / "tools/axe-core/axe.min.js").read_text(encoding="utf-8"))
        for scheme, background in ("dark", "rgb(14, 18, 24)"), ("light", "rgb(251, 250, 246)"):
            self.page.emulate_media(color_scheme=scheme)
            self.page.evaluate(SET_COLOR_SCHEME_JS, scheme)
            assert self.page.evaluate("getComputedStyle(document.body).backgroundColor") == background
            violations = self.page.evaluate(RUN_AXE_JS)
            assert not violations, "\n".join((f"{self.page.url} in {scheme} mode:", *violations))

    def complete_lesson(self, name: str) -> None:
        """Finish the open lesson by pressing the buttons that it offers, and by asking for hints if there are none."""
        from playwright.sync_api import expect

        lesson = find_lesson(name)
        title = f"{lesson.summary} · totemviz"
        expect(self.page).to_have_title(title, timeout=TIMEOUT_S * 1000)
        done_text = f"finished\n{lesson.summary}"
        deadline_s = time.monotonic() + LESSON_TIMEOUT_S
        attempts: dict[str, Iterator[int]] = {}  # The answers to try for each question, in every order.
        # If the title changes, the next lesson has started.
        while done_text not in self.page.inner_text("#lesson") and self.page.title() == title:
            assert time.monotonic() < deadline_s, self.visible_text
            if self.page.is_visible("#field-time") and not self.page.input_value("#field-time"):
                self.press(*"60") if self.uses_keyboard else self.page.fill("#field-time", "60")
            buttons = next(filter(None, (self.page.locator(selector).all() for selector in ACTION_SELECTORS)), [])
            if not buttons:  # The simulation is still running.
                time.sleep(0.1)
                continue
            if lesson.steps[0].live and not self.page.locator(".choice, #lesson [data-key=enter]").count():
                buttons = (
                    self.page.locator("#lesson [data-key=h]").all() or buttons
                )  # The same key stalls and releases.
            question = "".join(self.page.locator("#lesson .question").all_inner_texts())
            count = len(buttons) if question else 1
            orders = permutations(range(count), max(1, count - 1))  # In an ordering question, the last item is implied.
            button = buttons[next(attempts.setdefault(question, cycle(chain(*orders)))) % len(buttons)]
            if done_text not in self.page.inner_text("#lesson"):
                self._activate_and_wait(button)

    def advance_lesson_to(self, target: Any) -> None:
        """Press the button of each open task until the locator `target` is visible. No question may come first."""
        deadline_s = time.monotonic() + LESSON_TIMEOUT_S
        while not target.is_visible():
            assert time.monotonic() < deadline_s, self.visible_text
            self._activate_and_wait(self.page.locator(f"{OPEN_TASK_SELECTOR} [data-key]").first)

    def _activate_and_wait(self, button: Any) -> None:
        """Press a button and wait until the page has changed and settled. Speed up playback if the task offers that."""
        from playwright.sync_api import Error

        with suppress(Error):  # The button might have disappeared.
            key = button.get_attribute("data-key", timeout=3000) or ""
            starts_playback = key == "space"  # During playback, the headline changes all the time.
            initial = current = self.page.evaluate(READ_PANELS_JS, starts_playback)
            self._activate(button)
            for poll in range(1, MAX_POLLS_BY_KEY.get(key, DEFAULT_MAX_POLLS)):
                time.sleep(0.2)
                previous = current
                current = self.page.evaluate(READ_PANELS_JS, starts_playback)
                if initial != current == previous:
                    return
                if poll % 10 == 0:
                    for speed_up in self.page.locator(SPEED_UP_SELECTOR).all():
                        self._activate(speed_up)

    def _activate(self, button: Any) -> None:
        self.press_count += 1
        if self.uses_keyboard:
            key = button.get_attribute("data-key", timeout=3000)
            self.press(BROWSER_KEY_NAMES.get(key, key))
        else:
            button.tap(timeout=3000)


@contextmanager
def serve(directory: Path, root: str = "/") -> Iterator[str]:
    """Serve a directory below the URL path `root` in a background thread, and yield its URL."""
    with create_server(directory, root=root) as server:
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}{root}"
        finally:
            server.shutdown()


@contextmanager
def open_site(
    directory: Path,
    size: tuple[int, int] = (390, 844),
    *,
    uses_keyboard: bool = False,
    has_motion: bool = False,
    has_webgl: bool = False,
    firefox: str = "",
) -> Iterator[BrowserUser]:
    """Open the site in a browser, and check afterward that no request left the site.

    If `directory` doesn't exist, the site is built there first. `firefox` is the path of a Firefox executable to use
    instead of Chromium. Animations and WebGL keep the browser busy, so they are off by default. Without WebGL, the
    terminal's cells are slightly wider, so a test of the layout needs it.
    """
    from playwright.sync_api import sync_playwright

    if not directory.exists():
        build_site(directory, ADDRESSES)
    device = {"viewport": {"width": size[0], "height": size[1]}, "has_touch": not uses_keyboard}
    device["reduced_motion"] = "no-preference" if has_motion else "reduce"
    root = ADDRESSES.root_path
    # After a failure, the browser is still writing its profile, and an error in the cleanup would hide that failure.
    temporary = TemporaryDirectory(ignore_cleanup_errors=True)
    with serve(directory, root) as url, sync_playwright() as playwright, temporary as profile:
        if firefox:
            browser = playwright.firefox.launch(executable_path=firefox, channel="moz-firefox")
            context = browser.new_context(base_url=url, **device)
        else:
            context = playwright.chromium.launch_persistent_context(
                profile,
                executable_path=CHROMIUM,
                args=CHROMIUM_OPTIONS + (WEBGL_OPTIONS if has_webgl else NO_WEBGL_OPTIONS),
                permissions=["clipboard-read", "clipboard-write"],
                base_url=url,
                **device,
            )
        user = BrowserUser((context.pages or [context.new_page()])[0], uses_keyboard=uses_keyboard)
        yield user
        context.close()
    assert [error for error in user.script_errors if error.startswith(("TypeError", "ReferenceError"))] == []
    own_prefixes = (url, f"blob:{urljoin(url, '/')}", "about:")
    assert [request for request in user.requested_urls if not request.startswith(own_prefixes)] == []


@click.command()
@click.argument("lessons", nargs=-1, required=True)
@click.option("--site", type=click.Path(path_type=Path), required=True, help="The site. It is built if it's missing.")
@click.option("--size", type=(int, int), default=(390, 844), help="The width and height of the window in pixels.")
@click.option("--keys", is_flag=True, help="Use only the keyboard instead of touch.")
@click.option("--firefox", default="", help="The path of a Firefox executable that supports WebDriver BiDi.")
def main(lessons: tuple[str, ...], site: Path, size: tuple[int, int], keys: bool, firefox: str) -> None:
    """Play lessons to the end in a browser, and print how long each one took."""
    with open_site(site, size, uses_keyboard=keys, has_motion=True, has_webgl=True, firefox=firefox) as user:
        for lesson in lessons:
            user.press_count = 0
            started_s = time.monotonic()
            user.page.goto(f"#lesson={lesson}")
            user.complete_lesson(lesson)
            print(f"{lesson}: {user.press_count} presses in {time.monotonic() - started_s:.0f} s", flush=True)


if __name__ == "__main__":
    main()
