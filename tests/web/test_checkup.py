"""A checkup in a browser, and its saved page on paper. `test_bookmarks.py` checks the return after a reload."""

import gzip
import json
import re
from pathlib import Path

from tests.requirements import CHROMIUM
from tests.web.browser import BROWSER_TEST, CHROMIUM_OPTIONS, NO_WEBGL_OPTIONS, open_site
from totemviz.jobs import run_job
from totemviz.session.checkup.checkup import Checkup
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario
from totemviz.views.checkup.page import render_page_job
from totemviz.web.build import RELEASE_GLOB

pytestmark = BROWSER_TEST

RECORD_BLOB_TYPE_JS = """() => {
    const { createObjectURL } = URL;
    URL.createObjectURL = blob => {
        globalThis.blobType = blob.type;
        return createObjectURL(blob);
    };
}"""


def list_bundled_paths(site: Path, name: str) -> list[str]:
    (path,) = site.glob(f"{RELEASE_GLOB}/{name}.bundle")
    content = gzip.decompress(path.read_bytes())
    index_length = int.from_bytes(content[:4], "little")
    return list(json.loads(content[4 : 4 + index_length]))


def test_first_download_has_no_part_of_the_checkup(site: Path) -> None:
    assert [path for path in list_bundled_paths(site, "start") if "/checkup/" in path] == []
    assert "/app/totemviz/views/checkup/page.html" in list_bundled_paths(site, "later")


def test_phone_runs_stops_and_downloads_a_checkup(site: Path) -> None:
    with open_site(site, (360, 640)) as user:
        page = user.page
        page.goto("#checkup")
        page.tap("#dialog [data-key=enter]")
        page.tap("#toolbar >> text=Stop")
        page.wait_for_selector("#headline >> text=To continue, press Continue.")

        page.evaluate(RECORD_BLOB_TYPE_JS)
        page.tap("#toolbar >> text=save")
        with page.expect_download() as download:
            page.tap("#dialog [data-key=enter]")
        assert (download.value.suggested_filename, page.evaluate("blobType")) == ("checkup.html", "text/html")
        assert "not simulated yet" in download.value.path().read_text(encoding="utf-8")

        page.tap("#toolbar >> text=Continue")
        page.wait_for_selector("#toolbar >> text=Stop")
        page.wait_for_selector("#headline >> text=so far")


def test_saved_page_prints_on_at_most_two_sheets() -> None:
    from playwright.sync_api import sync_playwright

    checkup = Checkup(Scenario(cluster=ClusterSpec(nodes=1), ha=HaSpec((1,))))
    while waiting := checkup.list_waiting_checks():  # `iter_runs` would fork, which isn't safe after a browser test.
        waiting[0].advance()
    html = run_job(render_page_job(checkup))
    assert "<svg" in html
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=CHROMIUM_OPTIONS + NO_WEBGL_OPTIONS)
        page = browser.new_page()
        page.set_content(html)
        for paper in ("A4", "Letter"):
            assert len(re.findall(rb"/Type /Page\b", page.pdf(format=paper))) in (1, 2), paper
