"""The website's analyzer only collects inputs, so a real browser shows what the commands print for the same files."""

import bz2
import gzip
import lzma
import shutil
import zipfile
from collections.abc import Iterator
from compression import zstd
from pathlib import Path
from random import Random

import pytest

from tests.commands import run_totemviz
from tests.paths import TESTS
from tests.web.browser import BROWSER_TEST, TIMEOUT_S, BrowserUser, open_site, wait_until
from totemviz.examples.recordings import find_recording

pytestmark = BROWSER_TEST

CONFS = TESTS / "entrances" / "data"
LOGS = sorted(find_recording("disk-stops-token").directory.glob("*.log"))


@pytest.fixture(scope="module")
def shared_user(site: Path) -> Iterator[BrowserUser]:
    with open_site(site, (1000, 900), uses_keyboard=True) as user:
        yield user


@pytest.fixture
def user(shared_user: BrowserUser) -> BrowserUser:
    """Return a user whose analyzer has no inputs. The tests share the page, so that Python seldom has to start."""
    page = shared_user.page
    if "analyze.html" in page.url:
        page.click(".site-links >> text=Log analyzer")
    else:
        page.goto("analyze.html")
    page.fill("#pasted", "")
    remove_all(shared_user)
    return shared_user


def expect_text(user: BrowserUser, selector: str, text: str | list[str]) -> None:
    from playwright.sync_api import expect

    expect(user.page.locator(selector)).to_contain_text(text, timeout=TIMEOUT_S * 1000)


def expect_answer_of_explain(user: BrowserUser, *paths: Path) -> None:
    """Wait until the page shows the headline or the error that `totemviz explain` prints for the files."""
    result = run_totemviz("explain", *(path.name for path in paths), cwd=paths[0].parent)
    headline, _, _ = result.stdout.partition("\n\n")
    expect_text(user, "#report", (headline or result.stderr.removeprefix("totemviz: ")).replace("`", ""))


def remove_all(user: BrowserUser) -> None:
    while user.page.locator("#chosen button").count():
        user.page.locator("#chosen button").first.click()
    user.page.wait_for_selector("#report:empty", state="attached")


def test_configurations_get_the_answer_of_the_commands(user: BrowserUser) -> None:
    page = user.page
    for names in (["nobrace"], ["vim"], ["comment_word"], ["after", "vim"]):
        paths = [CONFS / f"{name}.conf" for name in names]
        page.set_input_files("#drop input", paths)
        expect_answer_of_explain(user, *paths)
        remove_all(user)
    page.fill("#pasted", (CONFS / "leading.conf").read_text())
    expect_text(user, "#report", "line 47: unknown key totem.tokn")
    page.click("text=Open in the simulator")
    user.wait_for_text("Does your cluster have HA-managed guests?")
    page.click(".site-links >> text=Log analyzer")
    page.wait_for_selector("#report >> text=line 47")


def test_files_with_one_name_and_a_paste_are_merged(user: BrowserUser) -> None:
    page = user.page
    for log in LOGS[:2]:
        page.set_input_files("#drop input", {"name": "syslog", "mimeType": "text/plain", "buffer": log.read_bytes()})
    expect_text(user, "#chosen li", ["syslog", "syslog (2)"])
    page.fill("#pasted", LOGS[2].read_text())
    expect_text(user, "#report", "from pve1, pve2")
    expect_answer_of_explain(user, *LOGS)

    page.set_input_files("#drop input", {"name": "shot.png", "mimeType": "image/png", "buffer": b"\x89PNG\r\n\x1a\n"})
    expect_text(user, "#report", "shot.png: This is not a file that totemviz can read.")
    user.check_accessibility()
    page.get_by_label("Remove shot.png").click()
    page.get_by_label("Remove syslog (2)").click()
    expect_text(user, "#report", "from pve1 and pve3")
    page.get_by_label("Remove syslog").click()
    page.fill("#pasted", "")
    page.wait_for_selector("#report:empty", state="attached")


def test_inputs_that_are_removed_during_the_analysis_leave_no_report(user: BrowserUser) -> None:
    page = user.page
    page.context.route("**/analyzer.bundle", lambda _route: None)  # The download waits.
    page.add_init_script("""{
        const { set } = Object.getOwnPropertyDescriptor(Worker.prototype, "onmessage");
        Object.defineProperty(Worker.prototype, "onmessage", { set(handler) {
            set.call(this, event => { handler(event); if (event.data.headline) window.hasReplied = true; });
        } });
    }""")
    page.reload()
    page.set_input_files("#drop input", LOGS)
    page.wait_for_selector("#report.loading")
    remove_all(user)
    page.context.unroute("**/analyzer.bundle")  # This releases the download.
    page.wait_for_function("() => window.hasReplied")
    assert not page.inner_text("#report")


def test_compressed_files_and_folders_are_read(user: BrowserUser, tmp_path: Path) -> None:
    page = user.page
    for suffix, module in {"gz": gzip, "xz": lzma, "bz2": bz2, "zst": zstd}.items():
        path = tmp_path / f"pve3.{suffix}"
        path.write_bytes(module.compress(LOGS[2].read_text().encode("utf-16")))
        page.set_input_files("#drop input", path)
        expect_answer_of_explain(user, path)
        remove_all(user)

    folder = tmp_path / "night"
    (folder / "below").mkdir(parents=True)
    shutil.copy(LOGS[0], folder)
    (folder / "shot.png").write_bytes(b"\x89PNG\r\n\x1a\n")
    with zipfile.ZipFile(folder / "below" / "more.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.write(LOGS[1], "syslog")
    box = page.locator("#drop").bounding_box()
    session = page.context.new_cdp_session(page)
    for kind in ("dragEnter", "dragOver", "drop"):
        data = {"items": [], "files": [str(folder)], "dragOperationsMask": 1}
        session.send("Input.dispatchDragEvent", {"type": kind, "x": box["x"] + 20, "y": box["y"] + 20, "data": data})
    expect_text(user, "#report", "from pve1 and pve2")
    expect_text(user, "#report", "shot.png")
    expect_answer_of_explain(user, folder)


@pytest.mark.nightly
def test_report_survives_a_capture_the_example_and_every_way_back(user: BrowserUser) -> None:
    page = user.page
    directory = find_recording("hung-disk").directory
    logs = sorted(directory.glob("*.log"))
    page.set_input_files("#drop input", logs[:2])
    page.fill("#pasted", logs[2].read_text())
    expect_text(user, "#report", "from pve1, pve2")
    headline = page.inner_text("#report h2")

    def expect_report() -> None:
        page.wait_for_selector("#report:not(:has(#own-report)) #copy")
        assert page.inner_text("#report h2") == headline
        assert page.input_value("#pasted") == logs[2].read_text()

    light_chart = page.inner_html("#report figure")
    page.click("#color-scheme")
    wait_until(lambda: page.inner_html("#report figure") != light_chart, "the timeline kept its colors")
    page.click("#example")
    page.click("#own-report")
    expect_report()
    page.click("text=Why did my node reboot?")
    page.go_back()
    expect_report()

    page.set_input_files("#drop input", directory / "pve1.pcap.gz")
    page.wait_for_selector("#add-key")
    expect_report()
    page.set_input_files("#add-key", directory / "authkey")
    page.wait_for_selector("#open-logs")
    headline = page.inner_text("#report h2")
    page.set_input_files("#drop input", directory / "scenario.toml")  # This opens by itself, and isn't listed.
    page.wait_for_selector(".running")
    page.go_back()
    expect_report()
    expect_text(user, "#chosen li", ["pve1.log", "pve2.log", "pve1.pcap.gz", "authkey"])
    assert page.url.endswith("/analyze.html")
    assert not [value for value in page.evaluate("Object.values(localStorage)") if len(value) > 100]
    stored = page.evaluate("Object.values(sessionStorage).map(JSON.parse).filter(value => value.files)")
    assert {"pve1.log", "pve1.pcap.gz"} <= {each["name"] for each in stored}
    assert "authkey" not in {each["name"] for each in stored}


@pytest.mark.nightly
def test_files_that_are_too_large_to_keep_are_reported_after_a_reload(user: BrowserUser) -> None:
    content = b"\x89PNG\r\n\x1a\n" + Random(0).randbytes(6_000_000)
    user.page.set_input_files("#drop input", {"name": "huge.png", "mimeType": "image/png", "buffer": content})
    expect_text(user, "#report", "huge.png")
    user.page.reload()
    expect_text(user, "#status", "huge.png")
