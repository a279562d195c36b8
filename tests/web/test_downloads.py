"""Each file that the website downloads fails, is delayed, and then arrives. CI tries a sample of the files."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.tiers import IS_NIGHTLY
from tests.web.browser import BROWSER_TEST, BrowserUser, open_site, wait_until
from tests.web.network import Network, control_network

pytestmark = BROWSER_TEST

RETRY = "text=Try again"
READ_PROGRESS_JS = 'getComputedStyle(document.getElementById("status")).getPropertyValue("--loaded")'
FONTS = ("regular.woff2", "bold.woff2")
OPTIONAL_FILES = {*FONTS, "empty.zip", "analyzer.css", "preview-token.json", "later.bundle", "service-worker.js"}
"""The files without which the first screen or the report still appears."""


@pytest.fixture
def network() -> Iterator[Network]:
    with control_network() as network:
        yield network


@pytest.fixture
def user(site: Path, network: Network) -> Iterator[BrowserUser]:
    with open_site(site, (1000, 700), uses_keyboard=True) as user:
        yield user
        network.restore()


def visit(user: BrowserUser, url: str) -> None:
    """Load a page from the start, even if only its fragment is new."""
    user.page.goto("about:blank")
    user.page.goto(url, wait_until="commit")


def check_error(user: BrowserUser, name: str) -> None:
    """The message must name the file. Browsers don't say which module of an import has failed."""
    user.wait_for_text("Can't download")
    assert ("scripts" if name.endswith(".js") else name) in user.visible_text
    assert "Traceback" not in user.visible_text


def wait_until_python_runs(user: BrowserUser) -> None:
    """Wait for the second half of the progress bar, which needs all files. The rest of the start takes much longer."""
    wait_until(lambda: float(user.page.evaluate(READ_PROGRESS_JS) or 0) > 0.5, "Python didn't start")


def test_simulator_starts_after_any_failed_download(user: BrowserUser, network: Network) -> None:
    page = user.page
    page.goto(".")
    page_files = {*network.requested}
    page.click("[href='#lesson=token']")
    page.wait_for_selector(".running")
    needed = network.requested - page_files - OPTIONAL_FILES
    assert {"app.js", "app.css", "app-worker.js", "pyodide.asm.wasm", "start.bundle"} <= needed
    for name in sorted(needed) if IS_NIGHTLY else ("app-worker.js", "app.css", "pyodide.asm.wasm"):
        network.fail(name)
        visit(user, "#stall")
        check_error(user, name)
        network.delay(name)
        page.click(RETRY)
        network.wait_until_held()
        page.wait_for_selector("#status.loading")
        network.restore()
        wait_until_python_runs(user)
    page.wait_for_selector(".running #status:empty", state="attached")


def test_lesson_starts_without_its_optional_files(user: BrowserUser, network: Network) -> None:
    network.fail(*OPTIONAL_FILES - {"later.bundle"}, "color-scheme.js", "shared.css", "page.css", "logo.svg")
    visit(user, "#lesson=token")
    user.page.wait_for_selector(".running #lesson h2")


@pytest.mark.nightly
def test_lesson_does_not_wait_for_its_preview(user: BrowserUser, network: Network) -> None:
    network.delay("preview-four-stages.json")
    visit(user, "#lesson=four-stages")
    network.wait_until_held()
    user.page.wait_for_selector(".running #lesson h2")


def test_page_says_that_its_scripts_are_missing(user: BrowserUser, network: Network) -> None:
    page = user.page
    for name in ("page.js", "status.js"):
        for break_file in network.fail, network.delay:
            break_file(name)
            visit(user, ".")
            page.wait_for_selector("#status >> text=scripts")
        network.restore()
        page.wait_for_selector("#status:empty", state="attached")


@pytest.mark.nightly
def test_sandbox_waits_for_the_later_bundle_only_when_it_needs_it(user: BrowserUser, network: Network) -> None:
    page = user.page
    network.fail("later.bundle")
    page.goto("#run")
    user.wait_for_sandbox()
    user.press("m", "m", "m")
    user.wait_for_text("packs small messages")  # Otherwise, this headline would pass for the first step.
    user.step_until("multicasts")
    user.step_until("receives the token")
    user.press("ArrowLeft", "ArrowUp", "ArrowDown")
    page.wait_for_selector("#resume-link")  # Neither the autosave nor a reload needs the bundle.
    page.reload()
    user.wait_for_text("‖")
    user.step_until("passes")

    user.press("x")
    check_error(user, "later.bundle")
    user.check_accessibility()
    user.press("Escape")  # This key is dropped, so it doesn't close the menu later.
    network.restore()
    page.wait_for_selector("#dialog [data-option]", state="attached")
    assert not page.inner_text("#status")
    user.press("Escape")
    page.wait_for_selector("#dialog [data-option]", state="detached")
    assert not page.locator("#menu").count(), "a second Escape would have opened the start screen"

    network.delay("later.bundle")
    page.reload()
    page.wait_for_selector(".running")
    user.press("x")
    page.wait_for_selector("#status.loading >> text=later.bundle")
    network.restore()
    page.wait_for_selector("#dialog [data-option]", state="attached")


def test_recording_can_be_chosen_again(user: BrowserUser, network: Network) -> None:
    page = user.page
    network.fail("recording-one-write.bundle")
    page.goto("#recording=one-write")
    user.wait_for_text("Can't download the recording")
    network.delay("recording-one-write.bundle")
    page.locator("#dialog [data-option]", has_text="each save a file").dispatch_event("click")
    page.wait_for_selector("#status.loading >> text=recording-one-write.bundle")
    network.restore()
    page.wait_for_url("**/#recording=one-write")


@pytest.mark.nightly
def test_analyzer_reports_after_any_failed_download(user: BrowserUser, network: Network) -> None:
    page = user.page
    page.goto("analyze.html")
    page_files = {*network.requested}
    page.click("#example")
    page.wait_for_selector("#report h2")
    needed = network.requested - page_files - OPTIONAL_FILES
    assert {"example.log", "analyzer.js", "analyzer-worker.js", "pyodide.asm.wasm", "analyzer.bundle"} <= needed
    for name in sorted(needed) if IS_NIGHTLY else ("analyzer.js", "analyzer.bundle"):
        network.fail(name)
        visit(user, "analyze.html")
        page.wait_for_selector("#status:empty", state="attached")
        page.click("#example")
        check_error(user, name)
        network.delay(name)
        page.click(RETRY)
        network.wait_until_held()
        page.wait_for_selector(".loading")
        network.restore()
        wait_until_python_runs(user)
    page.wait_for_selector("#report h2")
    assert not page.inner_text("#status")
