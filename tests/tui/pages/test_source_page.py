"""The Source page shows the function that produced each event of a real run."""

from __future__ import annotations

import pytest

from tests.sim.runs import run_file
from tests.tui.harness import drive
from tests.tui.sessions import started
from tests.views.synthetic import Playable, domino
from totemviz.events.events import get_event_kind
from totemviz.events.status import Status
from totemviz.protocols.corosync import effects as corosync
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.totem import effects as totem
from totemviz.sim import interventions as do
from totemviz.tui.app import TotemvizApp
from totemviz.tui.pages.details.source_search import (
    find_callers,
    find_event_sources,
    find_sources,
    find_upstream_reference,
)
from totemviz.tui.widgets.messages import SeekToEvent

PROTOCOL = [module.__name__ for module in (totem, corosync, pmxcfs)]


@pytest.fixture(scope="module")
def run():
    return run_file("kill-restart").timeline


def one_of_each(timeline):
    found = {}
    for event in timeline:
        key = (get_event_kind(event.body), getattr(event.body, "kind", "") or getattr(event.body, "state", ""))
        found.setdefault(key, event)
    return list(found.values())


def test_each_stage_is_attributed_to_the_function_that_performs_it():
    """Events must be created where the work is done. Otherwise, the page would show a helper function."""
    stages = ("TokenReceived", "RetransmitChecked", "MessagesMulticast", "TokenPassed")
    assert [[function.name for function in find_callers(stage)] for stage in stages] == [
        ["receive"],
        ["check_retransmits"],
        ["multicast"],
        ["pass_token"],
    ]


@pytest.mark.slow
def test_every_event_of_a_run_has_a_function_with_highlighted_lines(run):
    for event in one_of_each(event for event in run if not isinstance(event.body, Status)):
        functions = find_event_sources(event)
        assert functions, get_event_kind(event.body)
        assert all(function.marked for function in functions)
        assert all(function.first <= min(function.marked) <= function.last for function in functions)


def test_protocol_events_have_an_upstream_reference(run):
    for event in one_of_each(run):
        if type(event.body).__module__ in PROTOCOL:
            names = [find_upstream_reference(event, function) for function in find_event_sources(event)]
            assert any(names), (get_event_kind(event.body), find_event_sources(event))


def test_state_change_is_attributed_to_the_function_that_enters_it(run):
    for event in run:
        if isinstance(event.body, totem.StateEntered):
            names = [function.name for function in find_event_sources(event)]
            assert names == [f"enter_{event.body.state.lower()}"]


def test_each_token_is_attributed_to_the_one_function_that_sent_it(run):
    sent = [
        event for event in run if getattr(event.body, "kind", "").endswith("_token") and hasattr(event.body, "data")
    ]
    sources = {
        (
            event.body.kind,
            type(run[event.cause].body).__name__,
            *(f.name for f in find_event_sources(event, run[event.cause])),
        )
        for event in sent
    }
    assert sources == {
        ("orf_token", "TokenPassed", "pass_token"),
        ("orf_token", "DatagramReceived", "send_initial_token"),
        ("orf_token", "TokenReleased", "handle_hold_timeout"),
        ("orf_token", "TokenReleased", "retransmit_token"),
        ("memb_commit_token", "DatagramReceived", "send_commit_token"),
        ("memb_commit_token", "TokenReleased", "retransmit_token"),
    }


@pytest.mark.slow
def test_a_log_line_is_found_by_its_text(run):
    lines = {event.body.text: event for event in run if isinstance(event.body, totem.Log)}
    assert all(find_event_sources(event) for event in lines.values())
    for begin, name in {
        "A new membership": "enter_operational",
        "entering GATHER": "enter_gather",
        "Service engine loaded": "make_service_loaded_messages",
    }.items():
        assert {find_event_sources(event)[0].name for text, event in lines.items() if text.startswith(begin)} == {name}


@pytest.mark.slow
async def test_page_shows_the_highlighted_lines_at_every_event():
    session = Playable(domino().timeline)
    async with drive(TotemvizApp(session), size=(78, 18)) as user:
        await user.command("tab.source")
        for position in range(0, len(session.timeline), 35):
            user.simulator.post_message(SeekToEvent(position))
            await user.settle()
            if any(function.marked for function in find_sources(session.timeline, session.cursor.event)):
                assert any(line.startswith("▸") for line in user.lines), position


async def test_the_code_beside_the_ring_follows_the_stages():
    async with drive(TotemvizApp(started()), size=(170, 24)) as user:
        names = {}
        for _ in range(4):
            await user.press("right")
            panel = user.simulator.views.source
            names[type(user.workspace.state.last_event.body)] = user.lines[panel.region.y][panel.region.x :].split()[0]
        assert names == {
            totem.TokenReceived: "receive",
            totem.RetransmitChecked: "check_retransmits",
            totem.MessagesMulticast: "multicast",
            totem.TokenPassed: "pass_token",
        }
        assert user.simulator.views.visible_content.region.right == panel.region.x
        for is_shown in (False, True):
            await user.command("source.beside")
            assert ("token.py" in user.text) is is_shown
        await user.resize(169, 24)
        assert "token.py" not in user.text


async def test_each_link_of_a_cascade_shows_the_function_that_caused_it():
    session = started()
    session.intervene(do.CutPower(node=3))
    async with drive(TotemvizApp(session), size=(80, 24)) as user:
        await user.command("tab.source")
        names = {}
        while "removed" not in names:
            await user.press("right")
            for span in user.workspace.step.spans:
                names.setdefault(span.state, user.lines[user.simulator.views.region.y].split()[0])
        assert names["token_timeout"] == "handle_token_loss_in_operational"
        assert names["removed"] == "enter_operational"
