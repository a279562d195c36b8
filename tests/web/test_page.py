"""The page, built and opened in a real Chromium: the program must work there as it does in a terminal.

One visit does everything in turn, as a start costs seconds. What this needs is no part of the test extra; where it is
missing the test says what.
"""

from __future__ import annotations

import gzip
import hashlib
import importlib.util
import re
import shutil
import sys
import time
from contextvars import Context
from pathlib import Path
from threading import Thread

import pytest
from click.testing import CliRunner

from tests.commands import run_totemviz
from tests.replay.test_crypto import write_encrypted_capture
from tests.tui.conftest import cockpit_at
from tests.web.visitor import ADDRESS, CHROMIUM, PATIENCE_S, Visitor, visiting
from totemviz.lessons.catalog import find_lesson
from totemviz.tui.terminal.frame_throttle import EXIT_TIMEOUT_S, FrameThrottle
from totemviz.web import bundler
from totemviz.web.__main__ import main
from totemviz.web.build import RELEASES, serving
from totemviz.web.driver import PageDriver, done
from totemviz.web.html_mirror import told

MISSING = [
    what
    for what, found in (
        ("chromium", CHROMIUM),
        ("node", shutil.which("node")),
        ("npm", shutil.which("npm")),
        ("pip install '.[page]'", importlib.util.find_spec("pip") and importlib.util.find_spec("playwright")),
    )
    if not found
]
STORIES = Path(__file__).parents[1] / "diagnosis" / "incident" / "stories"
DROP = """([name, text]) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([text], name));
    document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true, cancelable: true }));
}"""

COPIED = """async () => {
    const [copied] = await navigator.clipboard.read();
    return Promise.all(["text/plain", "text/html"].map(async type => (await copied.getType(type)).text()));
}"""
KEPT = """async () => {
    const [release] = (await (await caches.match(".")).text()).match(/totemviz-\\w+/);
    return (await fetch(`${release}/pyodide.asm.wasm`)).ok;
}"""
"""Without network: the page, and what it wants of its own release."""


def test_who_cannot_build_a_page_is_told_what_is_missing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    result = CliRunner().invoke(main, [str(tmp_path)])
    assert (result.exit_code, result.stderr.count("\n")) == (2, 1)
    assert "install Node.js" in result.stderr


def test_a_package_of_which_a_part_is_here_is_fetched(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "halfhere").mkdir()
    (tmp_path / "packs.json").write_text('{"halfhere": "later"}')
    monkeypatch.setattr(bundler, "INDEX", tmp_path / "packs.json")
    monkeypatch.setattr(sys, "meta_path", [*sys.meta_path])
    monkeypatch.syspath_prepend(tmp_path)
    bundler.latecomers(lambda pack: (tmp_path / "halfhere" / "__init__.py").write_text(f"pack = {pack!r}"), id)
    assert importlib.import_module("halfhere").pack == "later"


async def test_a_run_without_a_lesson_is_told_beside_the_terminal() -> None:
    app = cockpit_at("late")
    async with app.run_test(size=(60, 40)):
        now = told(app)
        assert now["said"] and now["ring"] and not now["lesson"]


async def test_a_screen_is_left_that_waits_for_its_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    """As when its size has just changed; the page asks outside of every task of the program."""
    app = cockpit_at("late")
    async with app.run_test() as pilot:
        monkeypatch.setattr(PageDriver, "running", PageDriver(app))
        monkeypatch.setattr(FrameThrottle, "_is_awaiting_reply", True)
        Context().run(done, "left")
        await pilot.pause(2 * EXIT_TIMEOUT_S)
        assert not app.is_running


@pytest.mark.skipif(bool(MISSING), reason=f"needs {', '.join(MISSING)}")
def test_the_program_runs_in_a_page(tmp_path: Path) -> None:
    with visiting(tmp_path / "site") as visitor:
        _look_at_texts(tmp_path / "site")
        _visit(visitor, tmp_path)


def _look_at_texts(site: Path) -> None:
    """Each page is small."""
    files = site.glob("*.html")
    pages = {f"{ADDRESS}{page.relative_to(site)}".replace("index.html", ""): page.read_text() for page in files}
    assert {*re.findall("<loc>(.*?)</loc>", (site / "sitemap.xml").read_text())} == {*pages}
    for address, text in pages.items():
        has_many = text.count("#run=") > 20  # all runs of the paper
        assert len(gzip.compress(text.encode())) <= (30_000 if has_many else 13_000)  # the first ten packets
        assert f'<link rel="canonical" href="{address}">' in text


def _visit(visitor: Visitor, folder: Path) -> None:
    _by_finger(visitor)
    visitor.page.set_viewport_size({"width": 1280, "height": 800})
    _by_keyboard(visitor)
    _files(visitor, folder)
    _for_later(visitor, folder)


def _by_finger(visitor: Visitor) -> None:
    """On a phone: the front page at once, then the lesson in their place; Back leads to them."""
    page = visitor.page
    page.goto(".")
    assert page.locator("figure svg >> text=reset in").is_visible()
    assert {url.rpartition("/")[2] for url in visitor.asked} == {"", "page.css", "page.js"}, "Python loads on demand"
    page.tap("[href='#lesson=rebooted']")
    page.wait_for_selector(".running")
    assert not [url for url in visitor.asked if re.search("(rare|reports)[.]pack", url)], "not needed for a first frame"
    assert page.url.endswith("/#lesson=rebooted")
    visitor.learns("rebooted")
    page.go_back()
    page.wait_for_selector("figure svg:visible")
    assert not page.inner_text("#status"), "nothing is on its way any more"
    page.tap("#start")
    page.wait_for_selector(".running:not(:has(#lesson > *)) #keys")
    assert page.locator("#keys").bounding_box()["y"] > 600, "the buttons are at the thumb"


def _by_keyboard(visitor: Visitor) -> None:
    """Beside the terminal, too; what is on the screen can be shared, and what was done is found again."""
    page = visitor.page
    first, second, *_ = (step.title for step in find_lesson("domino").steps)
    page.goto("#lesson=domino")  # the program is there already
    visitor.sees(first)
    visitor.presses("x")
    visitor.sees("what shall happen?")
    visitor.presses("s", "Enter")  # the dialog begins at the node of the task
    visitor.sees("enter goes on")
    visitor.presses("Enter")
    visitor.sees(second)
    page.evaluate("Object.defineProperty(navigator, 'clipboard', { configurable: true })")  # as in a page from http://
    visitor.presses("6", "s")
    visitor.sees("whoever opens this link sees what you see")
    page.goto(page.evaluate("delete navigator.clipboard, navigator.clipboard.readText()"))
    visitor.sees("W: what if it had not been?")
    visitor.presses("w")
    visitor.sees("write a file below")
    visitor.presses("Enter")
    visitor.sees("shows what comes of it")
    page.click("text=Go on where you were")
    visitor.sees("you: write", "You: write")
    page.goto("#lesson=domino")
    visitor.sees(second)


def _files(visitor: Visitor, folder: Path) -> None:
    """A capture opens in the cockpit, a log is explained on the page; nothing leaves it."""
    page = visitor.page
    key = b"".join(hashlib.sha256(bytes([part])).digest() for part in range(8))
    (folder / "authkey").write_bytes(key)
    page.set_input_files("#files", [write_encrypted_capture(folder / "ring.pcap", keys=(key,) * 4), folder / "authkey"])
    visitor.sees("ring.pcap")

    with page.expect_download() as given:
        page.evaluate("totemviz.run({ command: ['run', '--headless', '--for', '10s', '--out', 'run.jsonl'] })")
    assert not run_totemviz("run", "--headless", "--for", "10s", "--out", folder / "run.jsonl").returncode
    assert given.value.path().read_bytes() == (folder / "run.jsonl").read_bytes()

    other = serving(folder)
    Thread(target=other.serve_forever, daemon=True).start()
    reach = f"fetch('http://127.0.0.1:{other.server_port}/', {{mode: 'no-cors'}}).then(() => 'sent', () => 'refused')"
    page.evaluate(DROP, ["pve1.log", (STORIES / "node-dies.log").read_text()])
    page.click("text=Copy answer and link")
    page.wait_for_selector("text=Copied")
    text, html = page.evaluate(COPIED)
    assert all("At 11:02:04 node 3 was gone without a goodbye" in copied for copied in (text, html))
    assert "alpha" not in text + html
    assert [where.evaluate(reach) for where in (page, *page.workers)] == ["refused"] * 3
    other.shutdown()
    page.click("text=Watch it happen")
    assert page.locator("#report figure >> text=away").is_visible()
    (link,) = re.findall('href="(.*?)"', html)
    assert text.endswith(f"({link})")
    end = time.monotonic() + PATIENCE_S
    while not page.evaluate("caches.match('.').then(Boolean)"):
        assert time.monotonic() < end, "the release is not kept"
        time.sleep(0.1)

    page.goto(link)
    page.wait_for_selector("#report figure >> text=node-a")
    page.fill("#pasted", "Mar 10 03:12:04 pve2 watchdog-mux[7]: client watchdog expired - disable watchdog updates")
    page.wait_for_selector("#report h2 >> text=watchdog")


def _for_later(visitor: Visitor, folder: Path) -> None:
    """The next visit needs no network, and a new release takes the place of the old one as a whole."""
    page = visitor.page
    new, before = _release(folder / "site"), len(visitor.asked)
    page.goto(".")
    assert {url.split("/")[3] for url in visitor.asked[before:] if "/totemviz-" in url} == {new}
    page.context.set_offline(True)
    assert page.evaluate(KEPT)
    page.goto("analyze.html")
    assert page.locator("#drop").is_visible()


def _release(site: Path) -> str:
    """A new release takes the place of the one that the browser keeps; its name."""
    (old,), new, page = site.glob(RELEASES), f"totemviz-{'0' * 12}", site / "index.html"
    assert not list(old.glob("*.mjs"))  # which nginx would send as no type that browsers take
    old.rename(site / new)
    page.write_text(page.read_text().replace(old.name, new))
    return new
