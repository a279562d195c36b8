"""A reload, a link, and the browser's Back button go where the visitor expects."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.web.browser import BROWSER_TEST, READ_TERMINAL_JS, BrowserUser, open_site, wait_until
from totemviz.activities.catalog import find_lesson
from totemviz.sim.scenario_files import parse_scenario
from totemviz.units import SECOND

pytestmark = BROWSER_TEST

READ_STORED_FILE_JS = """path => new Promise(resolve => {
    indexedDB.open("totemviz").onsuccess = ({ target }) => {
        const files = target.result.transaction("files").objectStore("files");
        const request = files.get(path ?? history.state?.savedRun ?? "");
        request.onsuccess = () => resolve(new TextDecoder().decode(request.result?.content));
    };
})"""
SOLARIZED_BACKGROUND = 0xFDF6E3
READ_BACKGROUND_JS = "totemviz.terminal.buffer.active.getLine(0).getCell(0).getBgColor()"


@pytest.fixture
def user(site: Path) -> Iterator[BrowserUser]:
    with open_site(site, (1280, 800), uses_keyboard=True) as user:
        user.page.emulate_media(reduced_motion="reduce", color_scheme="dark")
        yield user


def wait_for_address(user: BrowserUser, fragment: str) -> None:
    user.page.wait_for_url(f"**/{fragment}")


def reload(user: BrowserUser) -> None:
    user.page.reload()
    user.page.wait_for_selector(".running")


def choose(user: BrowserUser, text: str) -> None:
    """Choose an entry of the open dialog, whose HTML version is hidden unless there is a touch screen."""
    user.page.locator("#dialog [data-option]", has_text=text).first.dispatch_event("click")


def run_command(user: BrowserUser, title: str) -> None:
    user.press("Control+p")
    user.page.wait_for_selector("#dialog input", state="attached")
    user.press(*title, "Enter")


def wait_for_outcome(user: BrowserUser) -> float:
    """Wait until the terminal shows an outcome, and return the time in its header, in seconds.

    The page's own headline can change before the terminal has drawn the frame.
    """
    times: list[str] = []

    def read_time() -> bool:
        times.extend(re.findall(r"(?s)([\d.]+) s ‖.*Outcome", user.page.evaluate(READ_TERMINAL_JS)))
        return bool(times)

    wait_until(read_time, "the terminal shows no outcome")
    return float(times[0])


def read_stored_file(user: BrowserUser, path: str | None = None) -> str:
    """Return a file from the browser's storage, or "". By default, this is the autosave of the open session."""
    return user.page.evaluate(READ_STORED_FILE_JS, path)


def read_stored_time_s(user: BrowserUser) -> float:
    (branch,) = parse_scenario(read_stored_file(user), "autosave").saved_session.branches
    return int(branch.cursor_time or branch.position_time) / SECOND


def test_reload_returns_to_the_cluster_and_to_the_outcome(user: BrowserUser) -> None:
    page = user.page
    page.goto(".")
    page.click("[href='#run']")
    user.wait_for_text("receives the token")
    run_command(user, "simulate my cluster")
    user.wait_for_text("Nodes (up to")
    user.press("5", "Enter")
    wait_until(lambda: "nodes = 5" in read_stored_file(user), "the cluster wasn't stored")
    reload(user)
    user.wait_for_text("pve5")

    user.press("x", "Enter")
    user.wait_for_text("Action: cut the power")
    user.step_until("Outcome")
    time_s = wait_for_outcome(user)
    wait_until(lambda: read_stored_time_s(user) == pytest.approx(time_s), "the position wasn't stored")
    reload(user)
    assert wait_for_outcome(user) == time_s

    page.goto("about:blank")
    page.goto("#run")  # A link isn't a reload, so it opens a new sandbox, which must not come first in the list.
    user.wait_for_text("receives the token")
    assert "pve5" not in user.visible_text
    page.click("text=Resume a session")
    user.wait_for_text("enter resume")
    assert page.locator("#terminal:focus-within").count(), "Enter would follow the link again"
    user.press("Escape")
    page.click("#menu >> text=Step through the token")
    wait_for_address(user, "#run")
    user.wait_for_text("receives the token")  # The address can change while the terminal still shows the old dialog.
    assert "pve5" not in user.visible_text
    page.click("text=Resume a session")  # The link also works a second time.
    user.wait_for_text("enter resume")
    user.press("Enter")
    assert wait_for_outcome(user) == time_s
    wait_until(lambda: read_stored_file(user), "the history doesn't refer to the resumed session")
    assert read_stored_time_s(user) == pytest.approx(time_s)
    page.click(".site-links >> text=Simulator")
    page.wait_for_selector("#menu")
    page.go_back()
    user.wait_for_text("Outcome")


def test_address_names_the_screen_and_back_returns_to_it(user: BrowserUser) -> None:
    page = user.page
    page.goto(".")
    page.click("[href='#stall']")
    page.wait_for_selector(".running")
    user.press("Escape")
    wait_for_address(user, "#play")
    page.click("#menu >> text=Step through the token")
    wait_for_address(user, "#run")
    page.go_back()
    page.click("[href='#stall']")
    page.wait_for_selector(".running")
    user.wait_for_text("writes on C")
    wait_for_address(user, "#stall")

    run_command(user, "lose packets")
    wait_for_address(user, "#dial=packet-loss")
    page.go_back()
    page.wait_for_selector("#start")
    page.go_forward()
    page.wait_for_selector(".running")
    wait_for_address(user, "#dial=packet-loss")

    page.goto("#run")
    user.wait_for_text("receives the token")
    user.press("m")
    page.click("[data-command=share]")
    user.wait_for_text("#run=")
    link = page.evaluate("navigator.clipboard.readText()")
    page.goto(link)
    wait_until(lambda: "#run=" not in user.visible_text and "‖" in user.visible_text, "the shared run didn't open")
    assert page.url == link
    run_command(user, "step through the token")
    wait_for_address(user, "#run")


def test_bad_link_opens_a_menu_with_a_message(user: BrowserUser) -> None:
    page = user.page
    for link, fact, menu in (
        ("#lesson=tokn", "tokn", find_lesson("token").title),
        ("#dial=fsync", "fsync", "Compare disks"),
        ("#recording=none", "none", "Recordings of real clusters"),
        ("#run=broken", "broken", "Step through the token"),
        ("#resume", "no session", "Step through the token"),
        ("#file", "files", "Open my own files"),
    ):
        page.goto(link)
        page.wait_for_selector(f".running #status >> text={fact}")
        wait_for_address(user, "#play")
        user.wait_for_text(menu)
        assert ".toml" not in user.visible_text
    user.check_accessibility()
    page.click("#menu >> text=Step through the token")
    page.wait_for_selector("#status:empty", state="attached")


def test_finished_lesson_says_so_after_a_reload(user: BrowserUser) -> None:
    user.page.goto("#lesson=the-problem")
    user.page.wait_for_selector(".running")
    assert "finished" not in user.page.inner_text("#lesson")
    user.complete_lesson("the-problem")
    wait_until(
        lambda: "ever_finished" in read_stored_file(user, "/kept/totemviz/lessons/the-problem.json"),
        "the progress wasn't stored",
    )
    reload(user)
    assert "finished" in user.page.inner_text("#lesson")
    user.check_accessibility()


def test_chosen_theme_stays_until_the_switch_replaces_it(user: BrowserUser) -> None:
    page = user.page

    def wait_for_background(color: int) -> None:
        wait_until(lambda: page.evaluate(READ_BACKGROUND_JS) == color, "the theme is wrong")

    page.goto("#play")
    page.wait_for_selector(".running #menu")
    dark = page.evaluate(READ_BACKGROUND_JS)
    run_command(user, "change the theme")
    choose(user, "solarized-light")
    wait_for_background(SOLARIZED_BACKGROUND)
    page.wait_for_selector("[data-color-scheme=light]")
    reload(user)
    wait_for_background(SOLARIZED_BACKGROUND)
    page.goto("analyze.html")
    page.wait_for_selector("[data-color-scheme=light]")
    page.click("#color-scheme")
    page.goto("#play")
    page.wait_for_selector(".running #menu")
    wait_for_background(dark)
