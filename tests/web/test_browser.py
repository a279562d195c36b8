"""Builds the website and uses it in Chromium.

Most checks share one browser session, because starting the simulator takes a long time. The tests are skipped if their
tools, which aren't part of the `test` extra, are missing.
"""

import hashlib
import re
import shutil
import time
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.paths import TESTS
from tests.recording.capture_files import write_encrypted_capture
from tests.web.browser import BROWSER_TEST, READ_TERMINAL_JS, BrowserUser, open_site, serve, wait_until
from totemviz.activities.catalog import find_lesson, find_level
from totemviz.examples.recordings import find_recording
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.sim.scenario import generate_proxmox_conf
from totemviz.web.build import RELEASE_GLOB

pytestmark = BROWSER_TEST

EXAMPLE_LOGS = TESTS / "recording" / "logs" / "data"
SWITCH_OUTAGE_LOG = TESTS / "explain/cases/log-switch-outage-two-fenced.txt"
MIN_TAP_SIZE_PX = 44
FREE_PLAY_SELECTOR = ".running:not(:has(#lesson > *)) #toolbar"
RING_PART = re.compile(r"[\u2801-\u28ff]|pve\d|───")
"""Matches the Braille dots of the loop, the name of a node, or its timeout bar."""

USES_WEBGL_JS = """() => !document.querySelector(".xterm-rows") && [...document.querySelectorAll("#terminal canvas")]
    .some(canvas => canvas.getContext("webgl2")?.isContextLost() === false)"""
DROP_FILE_JS = """([name, text]) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([text], name));
    document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true, cancelable: true }));
}"""
READ_CLIPBOARD_JS = """async () => {
    const [item] = await navigator.clipboard.read();
    return Promise.all(["text/plain", "text/html"].map(async type => (await item.getType(type)).text()));
}"""
WATCH_TOKEN_JS = f"""() => {{
    globalThis.tokenPlaces = new Set();
    totemviz.terminal.onWriteParsed(() => {READ_TERMINAL_JS}.split("\\n").forEach((line, row) => {{
        for (const {{ index }} of line.matchAll(/◆(?! token)/g)) tokenPlaces.add(`${{index}} ${{row}}`);
    }}));
}}"""
MEASURE_TAP_HEIGHT_JS = """button => {
    const { x, width } = button.getBoundingClientRect();
    const rows = Array.from({ length: innerHeight }, (_, y) => document.elementFromPoint(x + width / 2, y));
    return rows.filter(element => element === button).length;
}"""
FETCH_CACHED_RELEASE_JS = """async () => {
    const [release] = (await (await caches.match(".")).text()).match(/totemviz-\\w+/);
    return (await fetch(`${release}/pyodide.asm.wasm`)).ok;
}"""


def test_first_lesson_works_with_webgl(site: Path, sent_bytes: list[int]) -> None:
    with open_site(site, has_webgl=True) as user:
        check_first_lesson_on_a_phone(user, sent_bytes)
        check_dialogs_on_a_phone(user)


@pytest.mark.nightly
def test_lesson_can_be_finished_with_animations(site: Path) -> None:
    with open_site(site, has_motion=True, has_webgl=True) as user:
        user.page.goto("#lesson=quorum")
        user.complete_lesson("quorum")
        assert not [url for url in user.requested_urls if re.search("(rare|analyzer)[.]bundle", url)]


def test_site_works_in_chromium(site: Path, tmp_path: Path) -> None:
    shutil.copytree(site, tmp_path / "site")  # The last check changes the files.
    with open_site(tmp_path / "site", has_webgl=True) as user:
        check_home_page_leads_to_the_sandbox(user)
        check_experiments_on_a_phone(user)
        check_form_on_a_phone(user)
        check_cluster_dialog_on_a_phone(user)
        check_log_scrolls_on_a_phone(user)
        check_puzzle_on_a_phone(user)
        check_dial_turns_by_touch(user)
        assert not [url for url in user.requested_urls if re.search("(rare|analyzer)[.]bundle", url)]
        user.page.set_viewport_size({"width": 1280, "height": 800})
        check_two_futures_are_compared_packet_by_packet(user)
        check_lesson_by_keyboard(user)
        check_sharing_and_resuming(user)
        check_keyboard_can_leave_the_terminal(user)
        check_example_recording(user)
        check_captures_and_downloads(user, tmp_path)
        check_log_analyzer(user, tmp_path)
        check_updates_and_offline_use(user, tmp_path / "site")


@pytest.mark.nightly
def test_token_slides_unless_the_visitor_prefers_reduced_motion(site: Path) -> None:
    resting_places = 6  # The token is at one of three nodes, or has just left it.
    with open_site(site, (1280, 800), uses_keyboard=True) as user:

        def count_token_places(reduced_motion: str, max_presses: int) -> int:
            user.page.emulate_media(reduced_motion=reduced_motion)
            user.page.goto("about:blank")
            user.page.goto("#play")
            user.page.click("#menu >> text=Step through the token")
            user.wait_for_sandbox()
            user.page.evaluate(WATCH_TOKEN_JS)
            for _ in range(max_presses):
                user.press("ArrowRight")
                time.sleep(0.5)  # Faster presses aren't animated.
                if (count := user.page.evaluate("tokenPlaces.size")) > resting_places:
                    break
            return count

        assert 0 < count_token_places("reduce", 8) <= resting_places
        assert count_token_places("no-preference", 100) > resting_places


def check_two_futures_are_compared_packet_by_packet(user: BrowserUser) -> None:
    user.page.goto("#play")
    user.page.click("#menu >> text=Step through the token")
    user.wait_for_sandbox()
    user.press("m", "ArrowRight", "ArrowRight", "ArrowRight")
    user.wait_for_text("multicasts message")
    user.press("d", "2", "Enter")
    user.wait_for_text("Action: drop")
    user.press("c")
    user.wait_for_text("aru is 70 instead of 71")
    user.press("ArrowRight")
    user.wait_for_text("difference 2 of 3")


def test_pasted_log_is_analyzed_and_opens_in_the_simulator(site: Path, sent_bytes: list[int]) -> None:
    with open_site(site) as user:
        page = user.page
        page.goto("analyze.html")
        sent_bytes.clear()
        page.fill("#pasted", SWITCH_OUTAGE_LOG.read_text())
        message = page.inner_text("#report.loading")
        page.wait_for_selector("#report figure >> text=pve4")
        for selector in ("#pasted", "#report h2"):
            assert 0 <= page.locator(selector).bounding_box()["y"] < page.viewport_size["height"] / 2, selector
        check_download_size(message, sent_bytes)
        user.check_accessibility()
        page.tap("text=Open in the simulator")
        page.wait_for_selector(FREE_PLAY_SELECTOR)
        user.wait_for_text("REAL LOGS")
        assert page.is_visible("#terminal"), "the diagnosis leaves the timeline visible"
        user.check_accessibility()
        page.tap("#dialog >> text=close")
        page.wait_for_selector("#dialog", state="hidden")
        assert "pve4" in page.evaluate(READ_TERMINAL_JS)
        page.go_back()
        page.wait_for_selector("#report figure >> text=pve4")
        page.fill("#pasted", "")
        page.wait_for_selector("#report:empty", state="attached")
        logs = find_recording("disk-stops-token").directory
        for name in ("pve1", "pve2"):
            page.set_input_files("#drop input", logs / f"{name}.log")
        page.wait_for_selector("#report >> text=from pve1 and pve2")
        user.check_accessibility()
        page.get_by_label("Remove pve1.log").tap()
        page.wait_for_selector("#report >> text=from pve1 and pve2", state="detached")
        page.wait_for_selector("#report h2")
        assert page.get_by_label("Remove pve2.log").bounding_box()["y"] >= 0, "the list stays in view"
        page.get_by_label("Remove pve2.log").tap()
        page.wait_for_selector("#report:empty", state="attached")
        page.fill("#pasted", generate_proxmox_conf(3))
        page.wait_for_selector("#report .table")
        assert page.evaluate("[...document.querySelectorAll('.table')].some(t => t.scrollWidth > t.clientWidth)")
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), "only the tables scroll"


@pytest.mark.nightly
def test_saved_file_is_downloaded_under_its_name_from_any_directory(site: Path) -> None:
    with open_site(site, (1280, 800), uses_keyboard=True) as user:
        user.page.goto("#run")
        user.page.wait_for_selector(".running #terminal:focus-within")
        user.wait_for_sandbox()
        for name in ("my timeline", "~/home.svg", "/tmp/elsewhere.svg", "my timeline"):
            user.run_command("export the timeline")
            user.wait_for_text("File name")
            user.press("Control+e", "Control+u", *name)
            with user.page.expect_download() as download:
                user.press("Enter")
            assert download.value.suggested_filename == Path(name).name
            assert "<svg" in download.value.path().read_text(encoding="utf-8")
            user.wait_for_text(f"Saved the image as {name}.")


def test_lesson_can_be_read_before_python_has_loaded(site: Path) -> None:
    with open_site(site) as user:
        page = user.page
        page.context.route("**/*.wasm", lambda _: None)  # The request is never answered.
        page.goto("#lesson=the-problem")
        user.wait_for_text(find_lesson("the-problem").steps[0].title)
        assert page.locator("#preview svg >> text=memory: 2048").first.is_visible()
        assert page.is_disabled("#lesson [data-key=right]")
        check_term_shows_its_definition(user)
        page.goto("#lesson=break-order")
        user.wait_for_text(find_level("break-order").task)
        page.goto("#lessons")
        page.wait_for_selector("#start")
        assert not page.is_visible("#preview")


def test_stall_does_not_wait_for_the_later_bundle(site: Path) -> None:
    with open_site(site, (1280, 800), uses_keyboard=True) as user:
        user.page.context.route("**/later.bundle", lambda _: None)  # The request is never answered.
        user.page.goto(".")
        user.page.click("[href='#stall']")
        user.page.wait_for_selector("body.running")
        user.wait_for_text("writes on C")


def test_recording_on_the_home_page_is_hidden_only_while_the_simulator_loads(site: Path) -> None:
    with open_site(site, has_motion=True) as user:
        page = user.page
        page.context.route("**/*.wasm", lambda _: None)  # The request is never answered.
        page.goto(".")
        page.wait_for_selector("#recording svg")
        page.tap("[href='#stall']")
        page.wait_for_selector("#status.loading")
        assert not page.is_visible("#recording")
        page.go_back()
        page.wait_for_selector("#recording svg")


@pytest.mark.nightly
def test_site_fits_a_small_phone(site: Path) -> None:
    with open_site(site, (390, 664), has_webgl=True) as user:
        user.page.goto(".")
        user.page.tap("text=Open the simulator")
        user.wait_for_sandbox()
        for target in "pve1", "◆":
            check_menu_leaves_the_ring_visible(user, target)
        user.page.goto("#lesson=token")
        user.page.wait_for_selector("#lesson h2")
        wait_until(lambda: user.page.evaluate("totemviz.terminal.rows") < 25, "the lesson didn't shrink the terminal")
        check_menu_leaves_the_ring_visible(user, "pve3")
        check_buttons_drop_a_packet_and_switch_the_picture(user)
        check_three_tasks_leave_room_for_the_buttons_below_them(user)
        check_stall_by_touch(user)
        check_start_screen_links_to_the_exercises(user)


def check_buttons_drop_a_packet_and_switch_the_picture(user: BrowserUser) -> None:
    page = user.page
    page.goto("#run")
    page.wait_for_selector(FREE_PLAY_SELECTOR)
    user.wait_for_text("Press Send message")
    check_buttons_fit_a_finger(user, "#toolbar")
    page.tap("#toolbar >> text=Ring/rack")
    user.wait_for_text("pmxcfs")
    page.tap("#toolbar >> text=Ring/rack")
    page.tap("#toolbar >> text=Send message")
    user.wait_for_text("Step or Play/pause")
    page.tap("#toolbar >> text=Packet")
    page.tap("#dialog >> text=Drop it")
    user.wait_for_text("✕")
    page.tap("#toolbar >> text=Inspect")
    user.wait_for_text("token_seq")


def check_three_tasks_leave_room_for_the_buttons_below_them(user: BrowserUser) -> None:
    page = user.page
    page.goto("#lesson=the-problem")
    page.wait_for_selector(".running #lesson h2")
    packet_button = page.locator("#lesson .task [data-key=d]")
    user.advance_lesson_to(packet_button)
    panel = page.locator("#lesson").bounding_box()
    row = page.locator("#lesson > p:last-child").bounding_box()
    assert row["y"] + row["height"] <= panel["y"] + panel["height"]
    check_buttons_fit_a_finger(user, "#lesson > p:last-child")
    assert packet_button.inner_text() == "Packet"
    assert packet_button.evaluate(MEASURE_TAP_HEIGHT_JS) >= MIN_TAP_SIZE_PX


def check_stall_by_touch(user: BrowserUser) -> None:
    """The nightly tier also watches the stall to its end, which takes half a minute."""
    user.page.goto("#stall")
    user.page.wait_for_selector("#toolbar >> text=Stall/release")
    user.wait_for_footer("ZFS")
    user.tap_terminal_text("(ext4)")
    user.wait_for_text("(ZFS)")
    user.page.tap("#toolbar >> text=Stall/release")
    user.wait_for_text("stalled")


def check_start_screen_links_to_the_exercises(user: BrowserUser) -> None:
    user.page.goto("#play")
    user.page.tap("#menu >> text=Write your own Totem")
    user.page.wait_for_url("**/manual/guides/write-your-own-totem.html")
    assert "totemviz build" in user.page.inner_text("article")


def check_menu_leaves_the_ring_visible(user: BrowserUser, target: str) -> None:
    """Tap a text in the terminal. Neither the page nor the terminal may then draw a menu over the ring."""
    page = user.page
    user.tap_terminal_text(target)
    page.wait_for_selector("#dialog [data-option]")
    assert page.is_visible("#terminal")
    text = page.evaluate(READ_TERMINAL_JS)
    assert page.inner_text("#dialog [data-option]") not in text
    lines = text.split("\n")
    ring_rows = [row for row, line in enumerate(lines) if RING_PART.search(line)]
    screen = page.locator(".xterm-screen").bounding_box()
    row_height_px = screen["height"] / len(lines)
    ring_bottom_px = screen["y"] + (ring_rows[-1] + 1) * row_height_px
    menu = page.locator("#dialog").bounding_box()
    assert menu["y"] >= ring_bottom_px or menu["y"] + menu["height"] <= screen["y"]
    check_buttons_fit_a_finger(user, "#dialog")
    user.check_accessibility()
    page.tap("#dialog [data-key=escape]")
    page.wait_for_selector("#dialog", state="hidden")


def check_download_size(message: str, sent_bytes: list[int]) -> None:
    """The message must give the size to the nearest megabyte. The margin allows for the small files of the page."""
    (stated_mb,) = re.findall(r"about (\d+) MB", message)
    assert sum(sent_bytes) / 1e6 == pytest.approx(int(stated_mb), abs=0.6)


def check_term_shows_its_definition(user: BrowserUser) -> None:
    user.page.tap("#lesson .term >> text=pmxcfs")
    user.wait_for_text(GLOSSARY["pmxcfs"])
    user.page.tap("#lesson h2")
    user.page.wait_for_selector("#definition", state="hidden")


def check_buttons_fit_a_finger(user: BrowserUser, selector: str) -> None:
    boxes = [button.bounding_box() for button in user.page.locator(f"{selector} button:visible").all()]
    assert min(min(box["width"], box["height"]) for box in boxes) >= MIN_TAP_SIZE_PX


def check_first_lesson_on_a_phone(user: BrowserUser, sent_bytes: list[int]) -> None:
    page = user.page
    page.goto(".")
    downloads = {url.rpartition("/")[2] for url in user.requested_urls}
    scripts = {"page.js", "download.js", "inputs.js", "links.js", "report.js", "tab.js", "status.js", "color-scheme.js"}
    assert downloads == {"", "shared.css", "page.css", *scripts, "logo.svg", "overview-narrow.svg"}
    sent_bytes.clear()
    page.tap("text=Start the first lesson")
    message = page.inner_text("#status.loading")
    page.wait_for_selector(".running")
    assert page.evaluate(USES_WEBGL_JS)
    check_term_shows_its_definition(user)
    user.check_accessibility()
    user.complete_lesson("the-problem")
    assert "finished" in page.inner_text("#lesson")
    wait_until(lambda: page.evaluate("caches.match('.').then(Boolean)"), "the service worker didn't cache the site")
    check_download_size(message, sent_bytes)


def check_dialogs_on_a_phone(user: BrowserUser) -> None:
    """The buttons of dialogs lie above the terminal's canvases, which must not take their taps."""
    page = user.page
    page.tap("#more")
    page.tap("#toolbar >> text=Menu")
    page.wait_for_selector("#menu")
    check_buttons_fit_a_finger(user, "#menu")
    page.tap("#menu >> text=How a cluster stays in sync")
    page.tap("#dialog >> text=Recovering from packet loss")
    user.wait_for_text(find_lesson("lost-packet").steps[0].title)


def check_home_page_leads_to_the_sandbox(user: BrowserUser) -> None:
    page = user.page
    page.goto(".")
    page.tap("[href='#lesson=quorum']")
    page.wait_for_selector(".running #lesson h2")
    page.go_back()
    page.wait_for_selector("#recording svg")
    assert not page.inner_text("#status"), "the loading message is gone"
    page.tap("text=Open the simulator")
    page.wait_for_selector(FREE_PLAY_SELECTOR)
    assert page.locator("#toolbar").bounding_box()["y"] > 600, "the toolbar is at the bottom of the screen"


def check_experiments_on_a_phone(user: BrowserUser) -> None:
    """In the sandbox, send two messages, drop one copy, drop the token, and cut the power to a node."""
    page = user.page

    def choose(target: str, entry: str) -> None:
        user.tap_terminal_text(target)
        page.tap(f"#dialog >> text={entry}")
        page.wait_for_selector("#dialog", state="hidden")

    user.wait_for_sandbox()
    choose("pve1", "Send a message")
    choose("pve3", "Send a message")
    wait_until(
        lambda: page.evaluate(READ_TERMINAL_JS).count("■ 1") == 2, "two nodes should have a message in their queues"
    )
    user.step_until("multicasts")
    choose("hello", "Drop it")
    user.step_until("is missing message")
    user.step_until("resends message")
    choose("◆", "Drop it")
    user.wait_for_text("✕ token lost", "✕ lost")
    user.step_until("receives the token")
    choose("pve3", "Cut the power")
    user.wait_for_text("powered off")
    user.step_until("token was lost")


def check_form_on_a_phone(user: BrowserUser) -> None:
    page = user.page
    user.tap_terminal_text("pve1")
    page.tap("#dialog >> text=More…")
    page.tap("#dialog >> text=Save a file in /etc/pve")
    page.get_by_label("Path in /etc/pve").wait_for()
    check_buttons_fit_a_finger(user, "#dialog")
    user.check_accessibility()
    page.tap("#dialog >> text=cancel")
    page.wait_for_selector("#dialog", state="hidden")


def check_cluster_dialog_on_a_phone(user: BrowserUser) -> None:
    page = user.page
    user.tap_terminal_text("▾")
    page.get_by_label("Nodes (up to").fill("0")
    page.tap("#dialog >> text=start")
    page.wait_for_selector("#dialog >> text=from 1 to 16")
    assert "totemviz run" not in page.inner_text("#dialog"), "a visitor has no shell"
    user.check_accessibility()
    page.get_by_label("Nodes (up to").fill("2")
    page.get_by_label("QDevice").select_option("On")
    page.get_by_label("All nodes").select_option("SD card")
    page.wait_for_selector("#field-disk-2:has([value=sd-card]:checked)")
    page.tap("#dialog >> text=start")
    page.tap("#dialog >> text=Start without the faults")
    page.wait_for_selector("#dialog", state="hidden")
    user.wait_for_sandbox()
    page.tap("#toolbar >> text=Ring/rack")
    user.wait_for_text("QDevice")
    assert "pve2" in user.visible_text and "pve3" not in user.visible_text


def check_log_scrolls_on_a_phone(user: BrowserUser) -> None:
    user.page.goto("#lesson=challenge-1")
    user.page.wait_for_selector(".running .choice")
    user.wait_for_text("› ")  # This marks the selected line, which is the first one.
    assert user.page.locator("#terminal").bounding_box()["height"] > 400
    user.swipe(200, 650, 450)
    wait_until(lambda: "› " not in user.visible_text, "the log didn't scroll")
    more = user.page.locator("#more").bounding_box()
    user.swipe(200, 650, 450)
    user.page.touchscreen.tap(more["x"] + more["width"] / 2, more["y"] + more["height"] / 2)
    user.page.wait_for_selector("#toolbar.expanded")  # A tap directly after a swipe isn't lost.


def check_puzzle_on_a_phone(user: BrowserUser) -> None:
    page = user.page

    def tap(caption: str) -> None:
        page.locator("#lesson button", has_text=re.compile(f"^{caption}$")).tap()

    page.goto("#lesson=break-order")
    tap("start")
    user.wait_for_text("Your move.")
    page.wait_for_selector("#toolbar [data-key=right]", state="hidden")
    user.tap_terminal_text("2  memory: 8192")
    page.wait_for_selector("#lesson .selected >> text=8192 to B")
    user.check_accessibility()
    for caption in ("delay", "deliver", "deliver all", "see the result", "share"):
        tap(caption)
    assert "#lesson=break-order:" in page.input_value("#link")
    link = page.evaluate("navigator.clipboard.readText()")
    page.tap("#dialog [data-key=escape]")
    tap("replay with the rule on")
    user.wait_for_text("defeats your attack")
    page.goto(link)
    tap("watch the solution")
    tap("see the result")
    user.wait_for_text("Solved in 1 move.")


def check_lesson_by_keyboard(user: BrowserUser) -> None:
    first_step, second_step, *_ = find_lesson("lost-packet").steps
    user.page.goto("#lesson=lost-packet")
    user.wait_for_text(first_step.title)
    user.press("m", "ArrowRight", "ArrowRight", "ArrowRight", "d")
    user.wait_for_text("to continue.")
    user.press("Enter")
    user.wait_for_text(second_step.title)


def check_sharing_and_resuming(user: BrowserUser) -> None:
    page = user.page
    page.evaluate("Object.defineProperty(navigator, 'clipboard', { configurable: true })")  # Imitate plain HTTP.
    user.press("4")
    user.wait_for_text("Packet  Source")
    page.click("[data-command=share]")
    assert "#run=" in page.input_value("#link")
    page.goto(page.evaluate("delete navigator.clipboard, navigator.clipboard.readText()"))
    page.wait_for_selector(FREE_PLAY_SELECTOR)
    user.wait_for_text("Packet  Source")
    assert "#run=" in page.url
    user.press("w")
    page.wait_for_url("**/#run")
    user.wait_for_text("to see what happens")
    page.click("#resume-link")
    user.wait_for_text("enter resume")
    page.click("#dialog [data-option]")
    user.wait_for_text("you: write", "You: write")
    user.press("1")
    user.wait_for_text("page cache")
    page.goto("about:blank")  # The progress must come from the browser's storage.
    page.goto("#lesson=lost-packet")
    page.wait_for_selector(".running")
    user.wait_for_text(find_lesson("lost-packet").steps[1].title)


def check_keyboard_can_leave_the_terminal(user: BrowserUser) -> None:
    page = user.page
    page.evaluate("totemviz.terminal.focus()")
    assert "F6" in page.text_content(f"#{page.get_attribute(':focus', 'aria-describedby')}")
    user.press("F6")
    assert page.inner_text(":focus") == "◀ Back"
    user.press("Tab", "Tab", "Shift+Tab")
    assert page.inner_text(":focus") == "Step ▶"
    user.press("F6")
    assert page.locator("#terminal :focus").count() == 1


def check_example_recording(user: BrowserUser) -> None:
    """Only the recording that the user opens is downloaded, and its captures are decrypted."""
    assert not [url for url in user.requested_urls if "recording-" in url]
    user.page.goto("#recording=one-write")
    user.wait_for_text("pve1 and pve2 each save a file")
    # The service worker repeats each request of the page.
    downloads = {url.rpartition("/")[2] for url in user.requested_urls if "recording-" in url}
    assert downloads == {"recording-one-write.bundle"}
    user.press("4")
    user.wait_for_text("Packet  Source")


def check_captures_and_downloads(user: BrowserUser, directory: Path) -> None:
    page = user.page
    key = b"".join(hashlib.sha256(bytes([index])).digest() for index in range(8))
    (directory / "authkey").write_bytes(key)
    page.set_input_files(
        "#files", [write_encrypted_capture(directory / "ring.pcap", keys=(key,) * 4), directory / "authkey"]
    )
    page.wait_for_url("**/#file")
    page.wait_for_selector(".running")
    wait_until(lambda: "ring.pcap" in page.evaluate(READ_TERMINAL_JS), "the capture didn't open")

    command = ["export", "--for", "10s", "--out", "run.jsonl"]
    with page.expect_download() as download:
        page.evaluate("command => totemviz.run({ command })", command)
    assert run_totemviz(*command, cwd=directory).returncode == 0
    assert download.value.path().read_bytes() == (directory / "run.jsonl").read_bytes()


def check_log_analyzer(user: BrowserUser, directory: Path) -> None:
    page = user.page
    first_request = len(user.requested_urls)
    page.evaluate(DROP_FILE_JS, ["pve1.log", (EXAMPLE_LOGS / "node-dies.log").read_text()])
    page.click("text=Copy report and link")
    page.wait_for_selector("text=Copied")
    markdown, html = page.evaluate(READ_CLIPBOARD_JS)
    assert all(page.inner_text("#report h2")[:30] in copied for copied in (markdown, html))
    assert "11:02:08" in markdown
    with serve(directory) as other_url:
        fetch_js = f"fetch('{other_url}', {{mode: 'no-cors'}}).then(() => 'sent', () => 'blocked')"
        assert [scope.evaluate(fetch_js) for scope in (page, *page.workers)] == ["blocked"] * 3
    assert page.locator("#report figure svg >> text=removed").first.is_visible()
    assert not [url for url in user.requested_urls[first_request:] if re.search("(later|rare)[.]bundle", url)]
    (link,) = re.findall('href="(.*?)"', html)
    assert markdown.endswith(f"({link})")

    page.goto("analyze.html")
    page.wait_for_selector("#copy")  # The header's link would also return to this report.
    page.goto(link)
    page.wait_for_selector("#own-report")
    page.wait_for_selector("#report figure >> text=alpha")
    page.get_by_label("Remove pve1.log").click()
    assert "#" not in page.url
    page.fill("#pasted", "Mar 10 03:12:04 pve2 watchdog-mux[7]: client watchdog expired - disable watchdog updates")
    page.wait_for_selector("#report h2 >> text=pve2")


def check_updates_and_offline_use(user: BrowserUser, site: Path) -> None:
    page = user.page
    (old_release,) = site.glob(RELEASE_GLOB)
    new_name = f"totemviz-{'0' * 12}"
    index = site / "index.html"
    assert not list(old_release.glob("*.mjs")), "nginx would send these files with the wrong MIME type"
    old_release.rename(site / new_name)
    index.write_text(index.read_text().replace(old_release.name, new_name))

    request_count = len(user.requested_urls)
    page.goto(".")
    assert {url.split("/")[4] for url in user.requested_urls[request_count:] if "/totemviz-" in url} == {new_name}
    page.context.set_offline(True)
    assert page.evaluate(FETCH_CACHED_RELEASE_JS)
    page.goto("analyze.html")
    assert page.locator("#drop").is_visible()
    assert page.evaluate(f"caches.match('{old_release.name}/analyzer.bundle').then(Boolean)"), "it was cached on use"


@pytest.mark.parametrize("size", [(1280, 800), (390, 844)], ids=["desktop", "phone"])
@pytest.mark.nightly
def test_stall_reaches_its_ending(site: Path, size: tuple[int, int]) -> None:
    is_phone = size[0] < size[1]
    with open_site(site, size, uses_keyboard=not is_phone, has_motion=True) as user:
        user.page.goto(".")
        user.page.click("a >> text=Watch an fsync stall")
        user.page.wait_for_selector("body.running")  # Until then, the terminal has text but is hidden.
        user.wait_for_text("writes on C")
        if is_phone:
            user.wait_for_footer(" dial ")  # The picture is centered, so it moves until resizing finishes.
            user.tap_terminal_text("(ext4)")
            user.wait_for_text("(ZFS)")
            user.page.tap("#toolbar >> text=Stall/release")
            user.wait_for_text("stalled")
            user.tap_terminal_text("disk ═")
            user.wait_for_text("stall the disk again")
            user.page.tap("#toolbar >> text=Stall/release")
        else:
            user.press("x")
        user.wait_for_text("C is reset in", "How long C survives")  # On a busy computer, one wait would be too short.
        user.wait_for_text("How long C survives")
        user.wait_for_text("8 min")
        user.page.wait_for_selector("#headline:has-text('was reset first')", state="attached")
        user.check_accessibility()


def check_dial_turns_by_touch(user: BrowserUser) -> None:
    user.page.goto("#play")
    user.page.tap("#menu >> text=Watch an fsync stall")
    user.wait_for_footer(" dial ")
    user.tap_terminal_text(" dial ")
    user.wait_for_text("■ disk stalled")
    user.drag_between_terminal_texts("●", "1 ms")
    user.page.wait_for_selector("#headline:has-text('stalls for 1 ms')", state="attached")
    user.wait_for_text("written meanwhile")  # This note appears only when all runs of the position have finished.
    user.press("End")
    user.page.wait_for_selector("#headline:has-text('stalls for 100 s')", state="attached")
    assert "Simulating" not in user.visible_text  # The site includes the results.
    user.tap_terminal_text("7 s")
    user.wait_for_text("■ node C removed")
    assert "■ fsync stalls" in user.visible_text
    user.tap_terminal_text("open this run")
    user.wait_for_text("to go back")
