"""The buttons that only a phone has. `tests/tui/test_phone.py` checks what they do."""

from tests.web.browser import BROWSER_TEST, open_site
from totemviz.examples.demos import find_talk_path
from totemviz.session.storage.share_strings import SHARE_URL_FRAGMENT, encode_share_string
from totemviz.sim.scenario_files import load_scenario

pytestmark = BROWSER_TEST


def test_a_small_phone_returns_to_a_talk_and_copies_its_link(site):
    with open_site(site, (360, 640)) as user:
        page = user.page
        page.goto(SHARE_URL_FRAGMENT + encode_share_string(load_scenario(find_talk_path())[0]))
        page.wait_for_selector(".running #toolbar[data-talk=slide]")
        assert not page.is_visible("#toolbar >> text=Show talk")
        page.tap("#toolbar >> text=Inspect")
        page.tap("#toolbar >> text=Show talk")
        page.wait_for_selector("#toolbar[data-talk=slide]")
        page.tap("#more")
        page.tap("#toolbar >> text=Share")
        page.wait_for_selector("#link")
        page.evaluate("navigator.clipboard.writeText('')")
        page.tap("#dialog [data-copy]")
        page.wait_for_selector("#dialog >> text=Copied")
        assert page.evaluate("navigator.clipboard.readText()") == page.input_value("#link")
        assert page.locator("#dialog").evaluate("box => box.scrollWidth <= box.clientWidth")
