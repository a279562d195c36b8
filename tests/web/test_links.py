"""A reload, a link, and the browser's Back button go where the visitor expects."""

import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from tests.tui.sessions import started
from tests.web.browser import BROWSER_TEST, BrowserUser, open_site, wait_until
from totemviz.activities.catalog import find_lesson, find_level
from totemviz.examples.demos import find_talk_path, list_demo_paths
from totemviz.examples.recordings import find_recording
from totemviz.session.storage.serialize import serialize_session
from totemviz.session.storage.share_strings import SHARE_URL_FRAGMENT, encode_share_string
from totemviz.sim.scenario_files import dump_scenario, load_scenario

pytestmark = BROWSER_TEST

READ_POSITION_JS = """[
    document.getElementById("headline")?.textContent ?? "",
    JSON.parse(sessionStorage.getItem(`totemviz-tab-record-${history.state?.simulator}`))?.bookmark,
]"""
SOLARIZED_BACKGROUND = 0xFDF6E3
READ_BACKGROUND_JS = "totemviz.terminal.buffer.active.getLine(0).getCell(0).getBgColor()"


@pytest.fixture
def user(site: Path) -> Iterator[BrowserUser]:
    with open_site(site, (1280, 800), uses_keyboard=True) as user:
        user.page.emulate_media(color_scheme="dark")
        yield user


def wait_for_address(user: BrowserUser, fragment: str) -> None:
    user.page.wait_for_url(f"**/{fragment}")


def reload(user: BrowserUser) -> None:
    user.page.reload()
    user.page.wait_for_selector(".running")


def choose(user: BrowserUser, text: str) -> None:
    """Choose an entry of the open dialog, whose HTML version is hidden unless there is a touch screen."""
    user.page.locator("#dialog [data-option]", has_text=text).first.dispatch_event("click")


def read_position(user: BrowserUser) -> tuple[str, object]:
    """Return the headline, and the position that the page has kept. The page gets the position first."""
    headline, text = user.page.evaluate(READ_POSITION_JS)
    if headline.startswith("Outcome"):  # The rest changes while a second run is in progress.
        headline = "Outcome"
    _, bookmark = json.loads(text or "[0, {}]")
    session = bookmark.get("session") or {}
    return headline, bookmark.get("screen") or (session.get("position"), session.get("talk_place"))


def wait_for_screen(user: BrowserUser, text: str) -> None:
    user.page.wait_for_selector(".running #headline:not(:empty)", state="attached")
    user.wait_for_text(text)


def wait_for_headline(user: BrowserUser, text: str) -> None:
    user.page.wait_for_selector(f".running #headline:has-text('{text}')", state="attached")


def move(user: BrowserUser, *keys: str) -> None:
    """Press each key, and wait until it has led to another step."""
    for key in keys:
        before = read_position(user)
        user.press(key)
        wait_until(partial(has_left, user, *before), f"{key} had no effect")


def has_left(user: BrowserUser, old_headline: str, old_position: object) -> bool:
    headline, position = read_position(user)
    return headline not in (old_headline, "") and position != old_position


def expect_place(user: BrowserUser, address: str, headline: str, position: object) -> None:
    def is_there() -> bool:  # A notice after the headline needn't return.
        new_headline, new_position = read_position(user)
        return bool(new_headline) and new_headline.strip().lower() in headline.lower() and new_position == position

    wait_until(is_there, f"{address} didn't return to {headline}")
    assert user.page.url.endswith(address)


def test_reload_and_back_return_to_a_lesson_and_a_stall(user: BrowserUser) -> None:
    page = user.page
    page.goto("#stall")
    wait_for_screen(user, "writes on C")
    move(user, "x", "ArrowRight")
    stall_place = read_position(user)

    page.goto("#lesson=lost-packet")
    wait_for_screen(user, find_lesson("lost-packet").steps[0].title)
    move(user, "m", "ArrowRight")
    lesson_place = read_position(user)
    reload(user)
    expect_place(user, "#lesson=lost-packet", *lesson_place)
    page.go_back()
    expect_place(user, "#stall", *stall_place)


@pytest.mark.nightly
def test_reload_and_back_return_to_every_kind_of_screen(user: BrowserUser, tmp_path: Path) -> None:
    """`test_bookmarks.py` compares the whole screen, in many more situations."""
    page = user.page
    visited = []

    def open_link(link: str, text: str) -> None:
        page.goto(link)
        wait_for_screen(user, text)

    def check_reload(address: str) -> None:
        visited.append((address, *read_position(user)))
        reload(user)
        expect_place(user, *visited[-1])

    open_link("#stall", "writes on C")
    move(user, "x", "ArrowRight")
    check_reload("#stall")

    open_link("#dial=fsync-stall", "open this run")
    move(user, "ArrowRight")
    check_reload("#dial=fsync-stall")

    open_link("#stall", "writes on C")
    move(user, "x", "ArrowRight")
    user.press("Enter", "Enter")
    wait_for_address(user, "#run")
    wait_for_headline(user, "to go back")
    move(user, "ArrowRight")
    check_reload("#run")

    open_link("#lesson=lost-packet", find_lesson("lost-packet").steps[0].title)
    move(user, "m", "ArrowRight")
    check_reload("#lesson=lost-packet")

    open_link("#lesson=break-order", find_level("break-order").task)
    move(user, "Enter")
    user.press("Enter")
    wait_until(lambda: read_position(user)[1]["decisions"], "the pass wasn't kept")
    check_reload("#lesson=break-order")

    open_link("#recording=one-write", "each save a file")
    move(user, "ArrowRight", "ArrowRight")
    check_reload("#recording=one-write")

    page.goto("#play")
    page.click("#menu >> text=More experiments")
    choose(user, "Watch a demo")
    choose(user, load_scenario(list_demo_paths()[0])[0].title)
    wait_for_address(user, "#run")
    wait_for_headline(user, "Space to run")
    move(user, "ArrowRight")
    check_reload("#run")

    talk_link = SHARE_URL_FRAGMENT + encode_share_string(load_scenario(find_talk_path())[0])
    open_link(talk_link, "next slide")
    wait_for_headline(user, "next slide")
    move(user, "PageDown")
    wait_for_headline(user, "B queues")
    check_reload(talk_link)
    move(user, "m")
    wait_for_headline(user, "C queues")
    visited.pop()
    check_reload("#run")
    user.wait_for_text("Detour")

    page.set_input_files("#files", sorted(find_recording("hung-disk").directory.glob("*.log")))
    page.click("text=Open in the simulator")
    wait_for_screen(user, "REAL LOGS")
    user.press("Escape")
    move(user, "ArrowRight")
    wait_for_headline(user, "has expired")  # Closing the report has changed the headline too.
    check_reload("#file")

    saved_run = tmp_path / "run.toml"
    saved_run.write_text(dump_scenario(serialize_session(started())), encoding="utf-8")
    page.set_input_files("#files", saved_run)
    wait_for_address(user, "#run")
    wait_for_headline(user, "receives the token")
    move(user, "ArrowRight", "ArrowRight")
    visited.append(("#run", *read_position(user)))
    page.click(".site-links >> text=Manual")
    page.click(".site-links >> text=Simulator")
    expect_place(user, *visited[-1])
    page.go_back()
    page.go_back()
    expect_place(user, *visited.pop())

    page.go_back()
    expect_place(user, *visited.pop())
    page.go_back()
    page.wait_for_selector("#report #copy")
    for place in reversed(visited):
        page.go_back()
        expect_place(user, *place)


def check_link_opens_a_new_sandbox_and_the_old_one_can_be_resumed(user: BrowserUser) -> None:
    page = user.page
    user.run_command("simulate my cluster")
    user.wait_for_text("Nodes (up to")
    user.press("5", "Enter")
    wait_for_address(user, "#checkup")
    user.press("x")
    user.wait_for_text("5 nodes ▾")
    user.wait_for_sandbox()  # Keys are ignored while the cluster boots.
    user.press("x", "Enter")
    user.wait_for_text("Action: cut the power")
    page.goto("#play")
    page.wait_for_selector("#menu")
    page.goto("#run")
    user.wait_for_sandbox()
    assert "pve5" not in user.visible_text
    page.click("#resume-link")
    user.wait_for_text("enter resume")
    assert page.locator("#terminal:focus-within").count(), "Enter would follow the link again"
    user.press("Escape")
    page.click("#menu >> text=Step through the token")
    wait_for_address(user, "#run")
    user.wait_for_sandbox()  # The address can change while the terminal still shows the old dialog.
    page.click("#resume-link")  # The link also works a second time.
    user.wait_for_text("enter resume")
    user.press("Enter")
    user.wait_for_text("pve5")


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

    user.run_command("lose packets")
    wait_for_address(user, "#dial=packet-loss")
    page.go_back()
    page.wait_for_selector("#start")
    page.go_forward()
    page.wait_for_selector(".running")
    wait_for_address(user, "#dial=packet-loss")

    page.goto("#run")
    user.wait_for_sandbox()
    user.press("m")
    page.click("[data-command=share]")
    user.wait_for_text("#run=")
    link = page.evaluate("navigator.clipboard.readText()")
    page.goto(link)
    wait_until(lambda: "#run=" not in user.visible_text and "‖" in user.visible_text, "the shared run didn't open")
    assert page.url == link
    user.run_command("step through the token")
    wait_for_address(user, "#run")
    check_link_opens_a_new_sandbox_and_the_old_one_can_be_resumed(user)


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
    user.wait_for_sandbox()
    check_chosen_theme_stays_until_the_switch_replaces_it(user)


def check_chosen_theme_stays_until_the_switch_replaces_it(user: BrowserUser) -> None:
    page = user.page

    def wait_for_background(color: int) -> None:
        wait_until(lambda: page.evaluate(READ_BACKGROUND_JS) == color, "the theme is wrong")

    page.goto("#play")
    page.wait_for_selector(".running #menu")
    dark = page.evaluate(READ_BACKGROUND_JS)
    user.run_command("change the theme")
    choose(user, "solarized-light")
    wait_for_background(SOLARIZED_BACKGROUND)
    page.wait_for_selector("[data-color-scheme=light]")
    page.goto("analyze.html")
    page.wait_for_selector("[data-color-scheme=light]")
    page.goto("#play")
    page.wait_for_selector(".running #menu")
    wait_for_background(SOLARIZED_BACKGROUND)
    page.click("#color-scheme")
    wait_for_background(dark)
