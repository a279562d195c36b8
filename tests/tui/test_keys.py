"""Every key does what the help says; wrong input is explained; a random walk never breaks anything."""

from __future__ import annotations

import re

from textual import events

from tests.tui.conftest import branched, cockpit_at, cockpit_on
from tests.tui.picture import screen_text
from tests.tui.synthetic import C
from totemviz.sim import interventions as do
from totemviz.state.node import NodeSnapshot
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.trace.incremental_index import IncrementalIndex
from totemviz.tui.keymap import FOOTER_KEYS, KEY_BINDINGS, LESSON_GROUP, PINNED_FOOTER_KEYS
from totemviz.tui.screens.fault_menu import ALL_FAULTS, FaultMenu
from totemviz.tui.screens.help import format_help
from totemviz.tui.tabs import TABS
from totemviz.tui.tabs.events import FilteredEventIndex
from totemviz.tui.widgets.base import Panel
from totemviz.tui.widgets.footer import KeyFooter
from totemviz.tui.widgets.scrubber import Scrubber

SIZE = (120, 40)


def words(app, selector: str) -> str:
    return "\n".join(
        "".join(text for text, _ in line) for line in app.main_screen.query_one(selector, Panel).drawing.lines
    )


async def test_write_dialog_for_who_types_ahead():
    app = cockpit_at("held")
    async with app.run_test(size=SIZE) as pilot:
        for key in ("w", "enter"):
            app.post_message(events.Key(key, None))
        await pilot.pause()
        assert app.session.commands == [do.WriteFile(node=1)]
        assert words(app, "#headline").split("\n") == [
            " You: write /etc/pve/qemu-server/100.conf on A.",
            " → or space shows what comes of it.",
        ]


async def test_what_is_typed_after_leaving():
    app = cockpit_at("held")
    async with app.run_test(size=SIZE) as pilot:
        for key in "qxbh":
            app.post_message(events.Key(key, key))
        await pilot.pause()


async def test_write_dialog_explains_mistakes():
    app = cockpit_at("held")
    async with app.run_test(size=SIZE) as pilot:
        await pilot.press("w", "Z", "enter")
        assert "type one of A, B, C" in str(app.screen.query_one("#mistake").render())
        app.screen.query_one("#line").value = "b"
        app.screen.query_one("#line-2").value = "/etc/pve/../x"
        await pilot.press("enter")
        assert "not a plain path" in str(app.screen.query_one("#mistake").render())
        app.screen.query_one("#line-2").value = "/etc/pve/nodes/x"
        await pilot.press("enter")
        assert app.session.commands[0].path == "nodes/x"
        assert app.session.commands[0].node == 2


async def test_every_fault():
    """On one node, the last; and on all of them, where it is about nodes at all."""
    app = cockpit_at("held")
    async with app.run_test(size=SIZE) as pilot:
        for fault in ALL_FAULTS:
            if fault.key == "g":  # about several nodes
                continue
            done = app.session.commands
            done.clear()
            await pilot.press("x", "C", fault.key, *(["enter"] if fault.prompt else []))
            assert [getattr(command, "node", C) in (C, 0) for command in done] == [True], fault.label
        done.clear()
        await pilot.press("x", "right", "P")  # it opens on C again
        assert done == [do.CutPower(node=nodeid, with_previous=nodeid > 1) for nodeid in (1, 2, 3)], "one deed"
        assert app.notice.startswith("You: cut the power of A, B and C.")
    many = FaultMenu(
        [NodeSnapshot(ev.NodeInfo(n + 1, f"pve{n}", letter=letter), 0) for n, letter in enumerate("ABCDEFGH")], 1
    )
    assert " " not in many._keys.values(), "a node's letter takes no fault its key"


async def test_fault_menu_explains_mistakes():
    app = cockpit_at("held")
    async with app.run_test(size=SIZE) as pilot:
        await pilot.press("x", "s")
        app.screen.query_one("#line").value = "ten"
        await pilot.press("enter")
        assert "is not a duration" in str(app.screen.query_one("#mistake").render())
        await pilot.press("escape")
        assert app.session.commands == []
        await pilot.press("x", "s")
        for _ in range(2):  # the second comes before the dialog has gone
            app._driver.send_message(events.Key("enter", "\r"))
        await pilot.pause()
        assert len(app.session.commands) == 1
        await pilot.press("x", "U")
        app.screen.query_one("#line").value = "reboot=maybe"
        await pilot.press("enter")
        assert "reboot: write true or false" in str(app.screen.query_one("#mistake").render())
        await pilot.press("escape", "x", "j")
        app.screen.query_one("#line").value = "ha-manager crm-command node-maintenance enable node 3"
        await pilot.press("enter")
        assert app.session.commands[-1].command == "crm-command node-maintenance enable pve3", "pasted as it is told"


async def test_filter(monkeypatch):
    app = cockpit_at("late")
    async with app.run_test(size=SIZE) as pilot:
        for key in ("2", "/", *"fsync"):  # pasted: each comes before the one ahead of it was heard
            app.post_message(events.Key("slash" if key == "/" else key, key))
        await pilot.pause()
        await pilot.press("enter")
        lines = words(app, "#page-events").splitlines()
        assert lines
        assert all("disk" in line or "fsync" in line for line in lines)
        await pilot.press("escape")
        assert len(words(app, "#page-events").splitlines()) > len(lines)
        monkeypatch.setattr(
            FilteredEventIndex,
            "sync",
            lambda index, timeline: IncrementalIndex.sync(index, timeline, 50 - index._processed_count),
        )
        await pilot.press("slash", *"corosync")
        assert "being read" in words(app, "#page-events"), "the first lines of a long run are not those at the cursor"


async def test_what_is_clicked_is_chosen_pressed_or_gone_to():
    app = cockpit_at("late")
    cursor = app.session.cursor
    async with app.run_test(size=SIZE) as pilot:
        hit = next(hit for hit in app.query_one("#ring", Panel).drawing.regions if hit.value == 2)
        await pilot.click("#ring", offset=(hit.x + 1, hit.y + 1))
        assert app.selected_node == 2
        start = cursor.position
        await pilot.click(KeyFooter, offset=(4, 0))
        assert cursor.position > start
        for column, begin_s, end_s in ((2, 0, 0.2), (70, 8, 99)):
            await pilot.click(Scrubber, offset=(column, 0))
            assert begin_s <= cursor.state.time_ns / 1e9 < end_s
        await pilot.press("2")
        hit = app.query_one("#page-events", Panel).drawing.regions[0]
        await pilot.click("#page-events", offset=(20, 0))
        assert cursor.position == hit.value
        await pilot.press("up", "up", "enter")  # look around in the list, and go
        assert cursor.position == hit.value - 2


async def test_palette_offers_every_command():
    app = cockpit_at("held")
    async with app.run_test(size=SIZE):
        titles = {command.title for command in app.get_system_commands(app.screen)}
    assert {key.help for key in KEY_BINDINGS if key.id != "palette" and key.group != LESSON_GROUP} <= titles
    assert "the guests on a node crash" in titles, "also what can happen to a cluster"


def test_keys_have_ids_and_no_two_share_a_key():
    assert not re.search(r"\w…", "\n".join(format_help(KEY_BINDINGS))), "the help page cuts no words off"
    keys = [name for key in KEY_BINDINGS for name in key.keys.split(",")]
    assert len(keys) == len(set(keys))
    ids = {key.id for key in KEY_BINDINGS}
    assert len(ids) == len(KEY_BINDINGS)
    assert {name for entry in (*FOOTER_KEYS, *PINNED_FOOTER_KEYS) for name in entry.split()} <= ids


async def test_ha_manager_status_is_answered():
    app = cockpit_on(branched())
    async with app.run_test(size=(80, 24)) as pilot:
        app.interventions.show_fault_menu("j")
        await pilot.press("enter", *["backspace"] * 40, *"status", "enter")
        assert "quorum OK" in screen_text(app)


async def test_the_log_explains_its_lines_and_leads_to_the_event():
    app = cockpit_at("gather")
    async with app.run_test(size=SIZE) as pilot:
        await pilot.press("3")
        assert "totemsrp.c: timer_function_orf_token_timeout printed it" in words(app, "#page-log")
        assert "behind it:" in words(app, "#page-log")
        assert "entering GATHER" not in words(app, "#page-log")
        await pilot.press("n")
        assert " B  [TOTEM ]" not in words(app, "#page-log"), "only of the chosen node"
        await pilot.press("enter")  # the line explained, though nobody has chosen one
        await pilot.pause()
        assert isinstance(app.session.cursor.event.body, totem.Log)


def test_no_key_means_two_things():
    """Only what moves in a list, or takes a line of it, is the same key everywhere."""
    known = {name: key.id for key in KEY_BINDINGS for name in key.keys.split(",") if key.group != LESSON_GROUP}
    for page, panel in TABS.values():
        own = {name for _, binding in panel._merged_bindings or () for name in binding.key.split(",")}
        assert not own & known.keys(), page.name
