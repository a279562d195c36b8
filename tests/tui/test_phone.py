"""What a visitor with a phone reads and taps."""

import re
from contextlib import asynccontextmanager
from html import unescape

import pytest

from tests.tui.harness import drive, open_sandbox
from tests.tui.talk_user import get_place, open_copy_of_talk, step
from totemviz.session.storage.share_strings import SHARED_CONTENT_NOTE, load_scenario_from_share_string
from totemviz.tui.commands.table import COMMANDS, CommandGroup
from totemviz.tui.files import sharing
from totemviz.tui.settings import Settings
from totemviz.web.html_panels import render_page_state
from totemviz.web.textual_driver import TOUCH_BUTTONS, BrowserDriver

PHONE_SIZE = (50, 34)
MISSING_INPUT = re.compile(
    r"[Pp]ress (\S|Space|Tab|Home|End)(?=[\s.,])|(?i:ctrl\+|shift|\bpg(up|dn)\b|\bclick|\bhover|\bmouse|\bkeys?\b)|\^\w"
    r"|(and|or) type |Type yes|totemviz [\w-]+[ .`]| --\w|terminal|shell|▸ Scroll"
)


@pytest.fixture(autouse=True)
def _visit_with_a_phone(monkeypatch):
    monkeypatch.setattr(BrowserDriver, "has_touch_screen", True)


@asynccontextmanager
async def visit(app):
    app.workspace.settings = Settings(page="https://example.org/")
    BrowserDriver(app)
    async with drive(app, PHONE_SIZE) as user:
        yield user


def read_page(user):
    """Return the text that the visitor sees. The page's version of a dialog covers the terminal."""
    state = render_page_state(user.app)
    html = state["dialog"] or f"{state['lesson']} {state['screenButtons']}"
    text = unescape(re.sub(r"<.*?>", " ", html))
    return " ".join((text if state["dialog"] else f"{user.text} {state['headline']} {text}").split())


def check_hints(user):
    text = read_page(user).partition("Glossary")[0]
    assert [text[max(0, match.start() - 30) : match.end() + 30] for match in MISSING_INPUT.finditer(text)] == []


async def tap_dialog_button(user, label):
    await user.press(re.search(f'data-key="(\\w+)">{label}<', render_page_state(user.app)["dialog"])[1])


async def test_three_steps_show_the_new_seq():
    async with visit(open_sandbox()) as user:
        await user.command("send")
        await user.command("inspect")
        for _ in range(3):
            await step(user)
        assert "3 multicast sends message 71 seq 70 → 71" in read_page(user)


@pytest.mark.slow
async def test_a_talk_can_be_followed_to_its_end_with_detours():
    async with visit(open_copy_of_talk()) as user:
        assert "Press Step for the next slide, or Back for the title." in read_page(user)
        for command_id in "inspect", "subject", "view.timeline", "view.details", "tab.why", "send":
            await user.command(command_id)
            assert render_page_state(user.app)["talk"] == "detour"
            assert "for the next slide" not in read_page(user)
            await user.command("page.down")
            assert (get_place(user), render_page_state(user.app)["talk"]) == ((0, 0), "slide")
        for number, chapter in enumerate(user.workspace.simulation.talk.chapters):
            for index in chapter.slide_indexes:
                assert get_place(user) == (number, index)
                assert " ".join(chapter.get_note(index).split()) in read_page(user)
                check_hints(user)
                await user.command("step.next")


@pytest.mark.slow
async def test_no_command_names_input_that_a_phone_lacks():
    leaving = "quit", "suspend", "menu", "back", "play", "play.back", "screenshot"
    async with visit(open_sandbox()) as user:
        for command in COMMANDS:
            if command.group is not CommandGroup.OPEN and command.id not in leaving:
                await user.command(command.id)
                check_hints(user)
                while user.app.screen is not user.simulator:
                    await user.press("escape")


@pytest.mark.slow
async def test_hints_for_preparing_a_talk_and_a_cluster_name_buttons():
    async with visit(open_sandbox()) as user:
        for action in "send", "chapter.keep", "tap keep", "save", "tap save", "talk", "tap delete", "tap undo":
            label = action.removeprefix("tap ")
            await (user.command(action) if label == action else tap_dialog_button(user, label))
            check_hints(user)
            if label == "keep":
                assert f"{TOUCH_BUTTONS['page.down']} to present" in read_page(user)
                assert render_page_state(user.app)["talk"] == "ready"
        await tap_dialog_button(user, "close")
        await user.command("cluster")
        await tap_dialog_button(user, "start")
        check_hints(user)
        await user.command("fault")  # This leaves the checkup for its sandbox.
        await user.wait_until(lambda: user.app.screen is user.simulator)
        await user.settle()
        check_hints(user)


@pytest.mark.slow
async def test_share_dialog_has_the_whole_link_and_a_copy_button(monkeypatch):
    monkeypatch.setattr(sharing, "MAX_SHOWN_CHARS", 10)
    async with visit(open_sandbox()) as user:
        await user.command("send")
        await user.command("share")
        dialog = render_page_state(user.app)["dialog"]
        link = re.search(r'<textarea id="link".*?>(https://example.org/#.*?)<', dialog)[1]
        assert len(load_scenario_from_share_string(link)[0].interventions) == 1
        assert 'data-copy="link"' in dialog and SHARED_CONTENT_NOTE in dialog
        await tap_dialog_button(user, "save as a file")
        await tap_dialog_button(user, "save")
        assert user.workspace.simulation.document is not None


@pytest.mark.slow
async def test_the_switches_of_the_stall_are_buttons():
    async with visit(open_sandbox()) as user:
        await user.command("dial.stall")
        await user.wait_until(lambda: render_page_state(user.app)["screenButtons"])
        await user.press(re.search(r'data-key="(\w)">ZFS<', render_page_state(user.app)["screenButtons"])[1])
        assert "(ZFS)" in user.text
        check_hints(user)
