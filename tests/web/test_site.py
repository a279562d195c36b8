"""The parts of the website that can be tested without Node.js and a browser."""

import asyncio
import gzip
import importlib
import os
import re
import sys
from contextvars import Context
from http.client import HTTPConnection, HTTPMessage
from pathlib import Path
from threading import Thread
from urllib.parse import urlsplit

import pytest
from click.testing import CliRunner

from tests.tui.harness import drive
from tests.tui.sessions import started
from tests.web.browser import ADDRESSES, serve
from totemviz.activities.catalog import find_lesson, find_level, load_all_lessons
from totemviz.activities.tracks import PUZZLE_TRACK
from totemviz.tui.app import TotemvizApp
from totemviz.tui.commands.table import Keymap
from totemviz.tui.terminal.frame_throttle import FrameThrottle
from totemviz.views.names import Page
from totemviz.web import bundler
from totemviz.web.__main__ import create_server, main
from totemviz.web.build import WEB_PACKAGE
from totemviz.web.html_panels import render_page_state
from totemviz.web.pages import Addresses, render_pages
from totemviz.web.textual_driver import TOUCH_BUTTONS, BrowserDriver, dispatch_input, set_color_scheme

DOWNLOAD_MB = {"simulator": 12, "analyzer": 9}


@pytest.fixture(scope="module")
def pages() -> dict[str, str]:
    return render_pages(ADDRESSES, "release", DOWNLOAD_MB, [])


@pytest.mark.parametrize(("options", "message"), [([], "install Node.js"), (["--url", "example.org"], "valid URL")])
def test_build_errors_are_one_line(
    options: list[str], message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "")
    result = CliRunner().invoke(main, [str(tmp_path), *options])
    assert (result.exit_code, result.stderr.count("\n")) == (2, 1)
    assert message in result.stderr


@pytest.mark.slow
def test_pages_are_small(pages: dict[str, str]) -> None:
    assert max(len(gzip.compress(text.encode())) for text in pages.values()) <= 13_000


@pytest.mark.slow
def test_pages_invent_no_address() -> None:
    pages = render_pages(Addresses(), "release", DOWNLOAD_MB, [])
    assert {*pages} == {"index.html", "analyze.html", "404.html"}
    assert not [name for name, html in pages.items() if "://" in html or "og:image" in html]


@pytest.mark.slow
def test_front_page_links_to_the_simulator_the_analyzer_and_every_lesson(pages: dict[str, str]) -> None:
    links = {link.removeprefix("./") for link in re.findall('<a [^>]*href="(.*?)"', pages["index.html"])}
    assert {"#simulator", "analyze.html"} <= links
    assert {link for link in links if link.endswith(".html") and not link.startswith("manual/")} <= {
        *pages,
        "talk.html",
    }
    names = (link.removeprefix("#lesson=") for link in links if link.startswith("#lesson="))
    lessons = {(find_level(name) or find_lesson(name)).name for name in names}
    assert lessons == {*load_all_lessons(), *PUZZLE_TRACK.lessons, "challenge-1"}


def http_get(url: str, **headers: str) -> tuple[int, HTTPMessage, bytes]:
    """Return the status, headers, and undecoded body of a response. Underscores in header names become hyphens."""
    parts = urlsplit(url)
    connection = HTTPConnection(parts.netloc)
    connection.request("GET", parts.path, headers={name.replace("_", "-"): value for name, value in headers.items()})
    with connection.getresponse() as response:
        return response.status, response.headers, response.read()


def test_server_compresses_only_if_the_client_accepts_gzip(tmp_path: Path) -> None:
    content = b"compressible " * 1000
    for name in ("index.html", "python.wasm", "start.bundle"):
        (tmp_path / name).write_bytes(content)
    with serve(tmp_path) as url:
        for path, content_type in (("", "text/html"), ("python.wasm", "application/wasm")):
            _, headers, body = http_get(url + path, Accept_Encoding="br, gzip")
            assert (headers["Content-Type"], headers["Content-Encoding"]) == (content_type, "gzip")
            assert gzip.decompress(body) == content
            assert http_get(url + path, Accept_Encoding="gzip", If_None_Match=headers["ETag"])[0] == 304
        for path, encodings in (("python.wasm", "identity"), ("python.wasm", "gzip;q=0"), ("start.bundle", "gzip")):
            _, headers, body = http_get(url + path, Accept_Encoding=encodings)
            assert (headers["Content-Encoding"], body) == (None, content)
        assert http_get(f"{url}missing.js", Accept_Encoding="gzip")[0] == 404


def test_preview_is_local_and_has_the_types_that_browsers_require(tmp_path: Path) -> None:
    types = {"index.html": "text/html", "app.js": "text/javascript", "python.wasm": "application/wasm"}
    with create_server(tmp_path, 0) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        assert server.server_address[0] == "127.0.0.1"
        for name, content_type in types.items():
            (tmp_path / name).write_text(name)
            _, headers, body = http_get(f"http://127.0.0.1:{server.server_port}/{name}")
            assert (headers["Content-Type"], body) == (content_type, name.encode())
        server.shutdown()


def test_importing_a_partly_unpacked_package_fetches_its_bundle(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    package = tmp_path / "partly_unpacked"
    package.mkdir()
    (tmp_path / "bundles.json").write_text('{"partly_unpacked": "later"}')
    monkeypatch.setattr(bundler, "MODULE_INDEX", tmp_path / "bundles.json")
    monkeypatch.setattr(sys, "meta_path", [*sys.meta_path])
    monkeypatch.syspath_prepend(tmp_path)
    bundler.install_bundle_finder(lambda name: (package / "__init__.py").write_text(f"bundle = {name!r}"), id)
    assert importlib.import_module("partly_unpacked").bundle == "later"


def find_option(app: TotemvizApp, title: str) -> tuple[int, ...]:
    """Return what the page sends for a click on the entry of a list, or () if there is no such entry."""
    state = render_page_state(app)
    match = re.search(
        rf'data-list="(\d+)" data-option="(\d+)"[^>]*>(?:<b>)?{title}', state["dialog"] or state["lesson"]
    )
    return tuple(map(int, match.groups())) if match else ()


@pytest.mark.slow
async def test_dialog_is_mirrored_as_buttons_that_work() -> None:
    async with drive(TotemvizApp(started()), (50, 40)) as user:
        driver = BrowserDriver(user.app)
        state = render_page_state(user.app)
        assert state["headline"] and not state["lesson"] and not state["dialog"]
        driver.run_command("fault")
        await user.settle()
        driver.select_option(*find_option(user.app, "More…<"))
        await user.settle()
        driver.fill_field("search", "isolate")
        driver.select_node(2)
        await user.settle()
        driver.select_option(*find_option(user.app, "Isolate B<"))
        await user.settle()
        assert user.workspace.simulation.world.applied[0].nodes == (2,)


@pytest.mark.slow
async def test_edit_of_a_field_does_not_erase_the_error_that_follows_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """Both inputs arrive at once if the user acts while Python is busy."""
    async with drive(TotemvizApp(started()), (50, 40)) as user:
        monkeypatch.setattr(BrowserDriver, "active", BrowserDriver(user.app))
        await user.command("cluster")
        dispatch_input("fill_field", "node-count", "0")
        dispatch_input("press_key", "enter")
        await user.settle()
        assert "1 to 16" in render_page_state(user.app)["dialog"]


@pytest.mark.slow
@pytest.mark.parametrize("method", ["select_option", "run_command"])
async def test_button_takes_effect_after_the_key_that_closes_a_dialog(method, monkeypatch: pytest.MonkeyPatch) -> None:
    async with drive(TotemvizApp(start_screen=True), (100, 32)) as user:
        monkeypatch.setattr(BrowserDriver, "active", BrowserDriver(user.app))
        arguments = find_option(user.app, "Step through") if method == "select_option" else ("sandbox",)
        await user.command("lessons")
        dispatch_input("press_key", "escape")
        dispatch_input(method, *arguments)
        await user.wait_until(lambda: user.app.screen is user.simulator)
        assert user.workspace.session.can_intervene and user.workspace.lesson is None


def test_texts_name_only_buttons_that_the_toolbar_has() -> None:
    keymap = Keymap()
    toolbar = (WEB_PACKAGE / "site/app.html").read_text(encoding="utf-8")
    buttons = re.findall(r'data-(key|command)="(.*?)"[^>]*>(.*?)</button>', toolbar)
    ids_by_key = {key: command.id for command in keymap.values() for key in command.key_names}
    labels = {ids_by_key[name] if kind == "key" else name: label.strip("◀▶ ") for kind, name, label in buttons}
    assert labels | {"lesson.hint": keymap["lesson.hint"].caption} == TOUCH_BUTTONS


async def test_texts_name_buttons_and_taps_on_a_touch_screen(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(BrowserDriver, "has_touch_screen", True)
    app = TotemvizApp(started())
    BrowserDriver(app)
    async with drive(app, (54, 38)) as user:
        assert "Press Send message" in user.text
        assert "space" not in user.lines[-1]
        await user.command("send")
        assert "Step or Play/pause" in render_page_state(app)["headline"]
        app.call_later(app.activities.open_lesson, "lost-packet")
        await user.wait_until(lambda: user.workspace.lesson)
        await user.settle()
        lesson = render_page_state(app)["lesson"]
        assert "Tap that packet" in lesson
        assert '<button data-key="d">Packet</button>' in lesson


@pytest.mark.slow
async def test_command_palette_is_mirrored_as_buttons_that_work() -> None:
    async with drive(TotemvizApp(started()), (50, 40)) as user:
        driver = BrowserDriver(user.app)
        await user.command("palette")
        driver.fill_field("", "sequence view")
        await user.wait_until(lambda: find_option(user.app, "Sequence view")[1:] == (0,))
        driver.select_option(*find_option(user.app, "Sequence view"))
        await user.wait_until(lambda: user.app.simulator.page is Page.SEQUENCE)


@pytest.mark.slow
async def test_start_menu_is_mirrored_and_keeps_its_keys() -> None:
    async with drive(TotemvizApp(start_screen=True), (100, 32)) as user:
        BrowserDriver(user.app)  # This hides the menu in the terminal.
        await user.press("down")
        assert re.findall(r'data-option="(\d+)" class="selected"', render_page_state(user.app)["lesson"]) == ["1"]


@pytest.mark.slow
async def test_double_click_does_not_choose_from_the_dialog_that_it_opens() -> None:
    async with drive(TotemvizApp(start_screen=True), (100, 32)) as user:
        driver = BrowserDriver(user.app)
        entry = find_option(user.app, "More experiments")
        for _ in range(2):
            driver.select_option(*entry)
            await user.settle()
            assert find_option(user.app, "Watch a demo")


@pytest.mark.slow
async def test_color_scheme_applies_to_the_running_app_and_to_later_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TOTEMVIZ_THEME", "")
    async with drive(TotemvizApp(started()), (50, 40)) as user:
        monkeypatch.setattr(BrowserDriver, "active", BrowserDriver(user.app))
        set_color_scheme("light")
        await user.wait_until(lambda: render_page_state(user.app)["colorScheme"] == "light")
        assert os.environ["TOTEMVIZ_THEME"] == user.app.theme


async def test_app_exits_while_it_waits_for_the_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    """The app waits like this after a resize. The worker calls the driver outside of the app's context."""
    app = TotemvizApp()
    async with app.run_test():
        monkeypatch.setattr(BrowserDriver, "active", BrowserDriver(app))
        monkeypatch.setattr(FrameThrottle, "_is_awaiting_reply", True)
        Context().run(dispatch_input, "exit_app")
        async with asyncio.timeout(30):
            while app.is_running:
                await asyncio.sleep(0.01)
