"""Somebody at the page, in a real browser, who reads there what to press next: by finger or by keyboard alone.

`python -m tests.web.visitor --help` takes lessons to their end in any size, and says how long that took.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import chain, cycle, permutations
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread
from typing import Any

import click

from totemviz.lessons.catalog import find_lesson
from totemviz.web.build import build_page, serving

CHROMIUM = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), None)
PATIENCE_S = 90
LESSON_S = 300
"""The longest that a lesson may take."""

ADDRESS = "https://example.org/sub/"
SCREEN = """(() => {
    const screen = globalThis.totemviz?.terminal.buffer.active;
    const lines = Array.from({ length: screen ? screen.length : 0 }, (_, row) => screen.getLine(row));
    return lines.slice(screen?.viewportY).map(line => line.translateToString(true)).join("\\n");
})()"""

ASKED = "body:has(#dialog[hidden]) #lesson > div + div > :not(.done)"
OFFERED = (
    "#dialog [data-key=enter]",
    "body:has(#dialog[hidden]) .choice",
    f"{ASKED} [data-key]:not([data-key=F], [data-key=x])",
    "body:has(#dialog[hidden]) #lesson [data-key=H]",
)
"""What can be pressed in a lesson, the most urgent first; not x, after which one must choose: a hint does that."""

PATIENT = {"space": 300, "enter": 75, "W": 75}
"""So many looks until something comes of these keys; pressed again, they would begin the next lesson."""

FASTER = f"{ASKED} [data-key=plus]"

TOLD = """runs => [...document.querySelectorAll(runs ? "#lesson" : "#lesson, #dialog, #said")]
    .map(part => part.innerHTML).join()"""
"""All that is told beside the terminal; while time runs only the lesson."""

KEYS = {"enter": "Enter", "right": "ArrowRight", "left": "ArrowLeft", "escape": "Escape", "space": " ", "plus": "+"}
"""Textual's names of keys, and the browser's."""


class Visitor:
    """Looks at the page's text and the terminal's, presses keys, clicks, taps."""

    def __init__(self, page: Any, *, by_keys: bool = False) -> None:
        self.page = page
        self.by_keys = by_keys
        self.pressed = 0
        self.asked: list[str] = []
        page.context.on("request", lambda request: self.asked.append(request.url))
        page.set_default_timeout(PATIENCE_S * 1000)

    @property
    def screen(self) -> str:
        return f"{self.page.evaluate(SCREEN)}\n{self.page.inner_text('body')}"

    def sees(self, *texts: str) -> str:
        """Wait until one of these is there; which it is."""
        end = time.monotonic() + PATIENCE_S
        while not (found := [text for text in texts if text in self.screen]):
            assert time.monotonic() < end, f"no {texts} in:\n{self.screen}"
            time.sleep(0.1)
        return found[0]

    def presses(self, *keys: str) -> None:
        for key in keys:
            self.page.keyboard.press(key)

    def learns(self, lesson: str) -> None:
        """Take it to its end: press whatever the text offers, and ask for a hint where it offers nothing."""
        from playwright.sync_api import expect

        taken = find_lesson(lesson)
        title = f"{taken.summary} · totemviz"
        expect(self.page).to_have_title(title, timeout=PATIENCE_S * 1000)
        done, end = f"“{taken.title}” is done", time.monotonic() + LESSON_S
        tried: dict[str, Iterator[int]] = {}  # what was answered to a question: one after the other, in any order
        while done not in self.page.inner_text("#lesson") and self.page.title() == title:  # else it began the next one
            assert time.monotonic() < end, self.screen
            if self.page.is_visible("#field-time") and not self.page.input_value("#field-time"):
                self.presses(*"60") if self.by_keys else self.page.fill("#field-time", "60")
            buttons = next((found for offer in OFFERED if (found := self.page.locator(offer).all())), [])
            if not buttons:  # the program computes
                time.sleep(0.1)
                continue
            question = "".join(self.page.locator("#lesson .question").all_inner_texts())
            count = len(buttons) if question else 1
            orders = permutations(range(count), max(1, count - 1))  # the last one follows by itself
            button = buttons[next(tried.setdefault(question, cycle(chain(*orders)))) % len(buttons)]
            if done not in self.page.inner_text("#lesson"):  # by now; it would begin the next one
                self._takes(button)

    def _takes(self, button: Any) -> None:
        """Press it and wait for what comes of it; time that runs is made faster where the text says how."""
        from playwright.sync_api import Error

        with suppress(Error):  # it may have gone meanwhile
            key = button.get_attribute("data-key", timeout=3000) or ""
            runs = key == "space"  # until the task is done
            before = now = self.page.evaluate(TOLD, runs)
            self._touches(button)
            for look in range(1, PATIENT.get(key, 15)):
                time.sleep(0.2)
                last, now = now, self.page.evaluate(TOLD, runs)
                if before != now == last:
                    return
                for faster in self.page.locator(FASTER).all() if look % 10 == 0 else ():
                    self._touches(faster)

    def _touches(self, button: Any) -> None:
        self.pressed += 1
        if self.by_keys:
            key = button.get_attribute("data-key", timeout=3000)
            self.presses(KEYS.get(key, key))
        else:
            button.tap(timeout=3000)


@contextmanager
def served(folder: Path) -> Iterator[str]:
    """The address of the page in this folder, built there if it is new."""
    if not folder.exists():
        build_page(folder, ADDRESS)
    server = serving(folder)
    Thread(target=server.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}/"
    server.shutdown()


@contextmanager
def visiting(
    folder: Path, size: tuple[int, int] = (390, 844), *, by_keys: bool = False, firefox: str = ""
) -> Iterator[Visitor]:
    """The page of this folder with somebody at it. No request may go anywhere else."""
    from playwright.sync_api import sync_playwright

    look = {"viewport": {"width": size[0], "height": size[1]}, "has_touch": not by_keys}
    with served(folder) as home, sync_playwright() as player, TemporaryDirectory() as profile:
        if firefox:
            browser = player.firefox.launch(executable_path=firefox, channel="moz-firefox").new_context(
                base_url=home, **look
            )
        else:
            browser = player.chromium.launch_persistent_context(
                profile,
                executable_path=CHROMIUM,
                args=["--no-sandbox", "--disable-gpu", "--disable-software-rasterizer"],
                permissions=["clipboard-read", "clipboard-write"],
                base_url=home,
                **look,
            )
        visitor = Visitor((browser.pages or [browser.new_page()])[0], by_keys=by_keys)
        yield visitor
        browser.close()
    assert [url for url in visitor.asked if not url.startswith((home, f"blob:{home}", "about:"))] == []


@click.command()
@click.argument("lessons", nargs=-1, required=True)
@click.option("--site", type=click.Path(path_type=Path), required=True, help="A folder with the page, or for it.")
@click.option("--size", type=(int, int), default=(390, 844), help="Of the window.")
@click.option("--keys", is_flag=True, help="By keyboard alone, not by finger.")
@click.option("--firefox", default="", help="The path of one that speaks WebDriver BiDi.")
def main(lessons: tuple[str, ...], site: Path, size: tuple[int, int], keys: bool, firefox: str) -> None:
    """Take lessons to their end, each from its question's page on."""
    with visiting(site, size, by_keys=keys, firefox=firefox) as visitor:
        for lesson in lessons:
            visitor.pressed, began = 0, time.monotonic()
            visitor.page.goto(f"#lesson={lesson}")
            visitor.learns(lesson)
            print(f"{lesson}: done with {visitor.pressed} presses in {time.monotonic() - began:.0f} s", flush=True)


if __name__ == "__main__":
    main()
