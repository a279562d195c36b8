"""The source panel shows the function that decides a step. The journeys `source-*` follow whole experiments."""

import re

import pytest

from tests.tui.harness import drive
from tests.tui.sessions import started
from tests.tui.source_panel import read_source_panel
from totemviz import protocols
from totemviz.events.status import State
from totemviz.examples.recordings import find_recording
from totemviz.protocols.totem import membership, recovery, token
from totemviz.protocols.totem.states import GatherReason
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, Scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.pages.view_switcher import SOURCE_WIDTH
from totemviz.tui.widgets.scrolling_page import SCROLLBAR_WIDTH
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.listing import GUTTER_WIDTH, Value, list_value_rows, read_function
from totemviz.views.source import functions
from totemviz.views.source.decision import find_decision

FUNCTIONS = {each for name, table in vars(functions).items() if name.startswith("BY_") for each in table.values()}
FUNCTIONS |= {case.value for case in functions.Case}
MAX_LINES = 35


def iter_decisions(session, count):
    stepper = Stepper(session)
    for _ in range(count):
        stepper.forward()
        yield stepper.step, find_decision(RenderContext(session, session.cursor_time_ns, latest_step=stepper.step))


def test_every_function_fits_the_panel():
    for function in FUNCTIONS:
        lines = read_function(function).code.splitlines()
        assert max(map(len, lines)) <= SOURCE_WIDTH - SCROLLBAR_WIDTH - GUTTER_WIDTH, function
        assert len(lines) <= MAX_LINES, function


def test_every_protocol_function_cites_its_upstream_source():
    cited = {function for function in FUNCTIONS if function.__module__.startswith(f"{protocols.__name__}.")}
    assert {membership.handle_consensus_timeout, token.multicast} <= cited
    for function in cited:
        assert re.search(r"`[\w-]+\.(c|pm): \w+|\(`\w+`\)", function.__doc__), function


def test_every_reason_to_gather_has_a_function_except_for_the_start():
    unlisted = set(GatherReason) - functions.BY_GATHER_REASON.keys()
    assert unlisted == {GatherReason.MISSING, GatherReason.INTERFACE_CHANGE}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "function"),
    [
        (do.CutPower(node=3), membership.handle_consensus_timeout),
        (do.StopClusterServices(node=3), recovery._switch_membership),
    ],
)
def test_a_removal_shows_the_consensus_timeout_only_if_it_expired(action, function):
    session = started()
    session.intervene(action)
    decisions = iter_decisions(session, 20)
    removal = next(each for step, each in decisions if step.spans and step.spans[0].state is State.REMOVED)
    assert removal.function is function


def test_a_recording_lists_only_what_the_packets_show():
    decisions = [each for _, each in iter_decisions(find_recording("packet-loss").open_session(), 70)]
    assert token._request_missing in {each.function for each in decisions}
    values = [value for each in decisions for value in each.values]
    assert not [value for value in values if "-1" in value.new + value.old]
    assert {value.name for value in values}.isdisjoint({"node.aru", "freed", "len(queue)", "miss_count_const"})


@pytest.mark.slow
async def test_the_code_follows_the_stages_and_keeps_its_place():
    async with drive(TotemvizApp(started()), size=(170, 24)) as user:
        names = []
        for _ in range(4):
            await user.press("right")
            names.append(read_source_panel(user)[0])
        assert names == ["check_retransmits", "multicast", "update_and_pass", "receive"]
        for is_shown in (False, True):
            await user.command("source.beside")
            assert ("token.py" in user.text) is is_shown
        await user.resize(169, 24)
        assert "token.py" not in user.text
        await user.command("tab.source")
        assert "token.py" in user.text
        await user.resize(170, 24)

        await user.press("1", "x", "enter")
        assert set(read_source_panel(user)) == {""}
        assert user.simulator.views.visible_content.region.right == 170 - SOURCE_WIDTH


@pytest.mark.slow
async def test_the_panel_gives_way_to_a_picture_that_needs_its_room():
    async with drive(TotemvizApp(started(Scenario(cluster=ClusterSpec(nodes=6)))), size=(170, 30)) as user:
        assert not read_source_panel(user)
        await user.press("v")
        assert read_source_panel(user), "unlike the ring, the rack needs no more columns for more nodes"
        await user.resize(169, 30)
        assert not read_source_panel(user)


@pytest.mark.slow
@pytest.mark.parametrize("open_session", [started, lambda: find_recording("recovery").open_session()])
def test_every_event_has_a_listed_function_or_none(open_session):
    session = open_session()
    for position in range(len(session.timeline)):
        session.cursor.move_to(position)
        decision = find_decision(RenderContext(session, session.cursor.state.time_ns))
        assert decision.function in {*FUNCTIONS, None}


@pytest.mark.slow
def test_the_function_belongs_to_the_node_and_the_process_that_act():
    session = started()
    session.intervene(do.CutPower(node=3))
    shown = {(each.function, each.values[0].new) for _, each in iter_decisions(session, 14) if each.values}
    assert (membership.handle_commit_token_in_gather, "B") in shown
    assert (membership._record_agreement, "B") not in shown


def test_names_and_paths_cannot_control_the_terminal():
    values = (Value("node", "\x1b[2J"), Value("path", "\x9b5m\u202e", "\x07"))
    canvas = Canvas(60, 2)
    for y, row in enumerate(list_value_rows(values, canvas.width)):
        canvas.put_line(0, y, row)
        assert canvas.get_text(y).isprintable() and "\\u" in canvas.get_text(y)
