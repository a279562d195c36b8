"""Comparing two futures: which run and which view `c` chooses, the differences, and the way to a packet and back."""

import re

import pytest

from tests.tiers import mark_all_but
from tests.tui.harness import User, drive, open_sandbox
from tests.tui.sessions import started
from totemviz.events import events as ev
from totemviz.events.status import State
from totemviz.examples.recordings import find_recording
from totemviz.jobs import run_job
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.session.runs import comparison_runs as compare
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, Scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.widgets import dialogs
from totemviz.tui.widgets.dialogs import ProgressDialog
from totemviz.units import SECOND, Duration
from totemviz.views.drawing.context import RenderContext
from totemviz.views.names import Page
from totemviz.views.sequence.alignment import Pair
from totemviz.views.sequence.comparison import PacketComparison, compare_packets_job
from totemviz.views.sequence.comparison_painter import draw_comparison
from totemviz.views.sequence.rows import RowKind

SEND = ("m", *["right"] * 3)
DROP = ("d", "2", "enter")
CUT = ("x", "enter")


@pytest.fixture(autouse=True)
def no_progress_dialog(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dialogs, "PROGRESS_DELAY_S", 600)


async def create_two_futures(user: User) -> None:
    """Cut C's power after its multicast. Then go back, and do the same after dropping B's copy."""
    for key in (*SEND, *CUT, *["right"] * 4, *["left"] * 5, *DROP, *CUT):
        await user.press(key)  # A key that comes during a long step would only skip the wait.


def get_comparison(user: User) -> PacketComparison:
    return user.simulator.views.sequence.comparison


def list_differences(comparison: PacketComparison) -> list[tuple]:
    """Return the kind and the node of each difference, with its first field or the run that has the row."""
    differences = []
    for pair in comparison.stops:
        row = pair.first.row
        if pair.new_fields:
            name = pair.new_fields[0]
            detail = (name, pair.ours.fields[name], pair.theirs.fields[name])
        elif pair.is_lost_once:
            detail = "lost"
        else:
            detail = "ours" if pair.ours else "theirs"
        differences.append((row.kind, row.event.node, detail))
    return differences


def run_both(session: Simulation, other: compare.ComparisonRun) -> tuple[compare.ComparisonRun, int]:
    own = compare.ComparisonRun(session.to_scenario(), session.conf)
    end_ns = compare.find_comparison_end_ns(own, other)
    for run in own, other:
        run_job(run.advance_job(end_ns))
    return own, end_ns


def compare_without_last_action(session: Simulation) -> PacketComparison:
    other = compare.compare_without(session, compare.find_last_action)
    own, end_ns = run_both(session, other)
    return run_job(compare_packets_job(own.world.timeline, other.world.timeline, ("a", "b"), end_ns, session.cursor))


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 24), pytest.param((120, 40), marks=pytest.mark.nightly)])
async def test_two_futures_differ_in_the_aru_of_b_and_then_in_the_resend_of_a(size) -> None:
    async with drive(open_sandbox(), size) as user:
        await create_two_futures(user)
        session = user.workspace.simulation
        before = session.moment, [branch.timeline.digest() for branch in session.branches]
        await user.press("c")
        assert list_differences(get_comparison(user)) == [
            (RowKind.COMMIT_TOKEN, 2, ("B's aru", "70", "71")),
            (RowKind.MESSAGE, 1, "ours"),
        ]
        assert "B's aru is 70 instead of 71" in user.text
        assert user.find("B's aru 70")[1] == user.find("B's aru 71")[1] == user.find("+6.29 s   ║")[1]
        await user.press("right")
        assert "A resends message 71 during recovery" in user.text
        assert before == (session.moment, [branch.timeline.digest() for branch in session.branches])


@pytest.mark.nightly
async def test_escape_goes_back_one_level_from_an_inspected_packet() -> None:
    async with drive(open_sandbox()) as user:
        await create_two_futures(user)
        session = user.workspace.simulation
        moment = session.moment
        await user.press("4", "c", "right", "enter")
        assert (user.simulator.page, session.cursor.state.nodes[1].state) == (Page.CLUSTER, "RECOVERY")
        assert "old 71: hello" in user.text
        await user.press("right", "escape")
        assert (get_comparison(user).index, session.moment) == (1, moment)
        await user.press("escape")
        assert (user.simulator.page, user.app.screen) == (Page.EVENTS, user.simulator)


@pytest.mark.slow
@pytest.mark.parametrize("key", ["escape", pytest.param("c", marks=pytest.mark.nightly)])
async def test_a_packet_that_only_the_other_run_has_is_inspected_there(key) -> None:
    session = started()
    session.intervene(do.SendMessage(node=3))
    session.intervene(do.DropMessage(target=2))
    session.intervene(do.CutPower(node=2))
    async with drive(TotemvizApp(session)) as user:
        await user.press("3", "c")
        comparison = get_comparison(user)
        index = list_differences(comparison).index((RowKind.MESSAGE, 3, "theirs"))
        await user.press(*["right"] * index, "enter")
        sent = comparison.selected.theirs.row.event
        assert (session.timeline[sent.id], session.cursor_time_ns) == (sent, sent.time_ns)
        assert len(session.world.applied) == 2
        await user.press(key)
        assert (len(session.branches), len(session.world.applied), get_comparison(user)) == (1, 3, comparison)


@pytest.mark.slow
async def test_a_second_drop_is_compared_with_the_run_that_has_the_first() -> None:
    async with drive(open_sandbox()) as user:
        await user.press(*SEND, "d", "enter", *["right"] * 12, "d", "enter", "c")
        comparison = get_comparison(user)
        assert list_differences(comparison) == [(RowKind.TOKEN, 1, ("rtr", "71", "–")), (RowKind.MESSAGE, 2, "ours")]
        assert "rtr 71" in user.text
        other = compare.compare_without(user.workspace.simulation, compare.find_last_action)
        run_job(other.advance_job(5 * SECOND))
        assert {State.MESSAGE_LOST, State.MESSAGE_RESENT} <= {span.state for span in other.history.spans}


@pytest.mark.nightly
async def test_different_states_open_the_timelines_and_the_sequence_view_has_the_packets() -> None:
    async with drive(open_sandbox()) as user:
        await user.press(*CUT, "c")
        assert user.simulator.comparison_view is not None
        await user.press("3", "c")
        assert (RowKind.COMMIT_TOKEN, 1, "ours") in list_differences(get_comparison(user))
        await user.press("escape")
        assert user.simulator.comparison_view is not None
        await user.press("escape")
        assert (user.simulator.page, user.workspace.is_comparing) == (Page.CLUSTER, False)


@pytest.mark.slow
async def test_an_earlier_comparison_of_timelines_does_not_hide_the_packets() -> None:
    async with drive(open_sandbox()) as user:
        await user.press(*SEND, *CUT, "c", "1", "m", "c")
        assert get_comparison(user).stops


@pytest.mark.slow
@pytest.mark.parametrize(
    "keys",
    [
        pytest.param((*CUT, "u"), marks=pytest.mark.nightly),
        pytest.param((*SEND, *DROP, "u", *["right"] * 12), marks=pytest.mark.nightly),
        (*["right"] * 12, *["left"] * 6),
    ],
)
async def test_a_branch_that_was_undone_or_has_no_other_action_is_outdated_by_the_next_action(keys) -> None:
    async with drive(open_sandbox()) as user:
        for key in (*keys, *SEND, "d", "enter", "c"):
            await user.press(key)
        comparison = get_comparison(user)
        assert comparison.names[1].startswith("Without “drop")
        assert [kind for kind, *_ in list_differences(comparison)] == [RowKind.TOKEN, RowKind.TOKEN, RowKind.MESSAGE]


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 24), pytest.param((120, 40), marks=pytest.mark.nightly)])
async def test_a_what_if_run_is_announced_and_each_packet_has_its_own_time(size) -> None:
    async with drive(open_sandbox(), size) as user:
        await user.press(*SEND, *DROP, "right", "right")
        await user.command("whatif")
        assert "same run without “send a message from C”" in user.text
        rows = [line for line in user.lines if "◆" in line or re.search("(71|hello) ━+●", line)]
        middle = size[0] // 2
        times = [tuple(re.findall(r"\+\S+ \S+", half) for half in (row[:middle], row[middle:])) for row in rows]
        assert times == [([], ["+50 µs"]), (["+585 ms"], ["+150 µs"]), (["+1.4 s"], ["+750 µs"]), ([], ["+800 µs"])]


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "has_ha"), [("stuck", True), ("stuck", False), ("full", True)])
async def test_the_model_switch_is_announced_and_mentions_fencing_only_for_a_hung_ha_node(fault, has_ha) -> None:
    async with drive(open_sandbox() if has_ha else TotemvizApp(started()), (80, 24)) as user:
        user.workspace.simulation.intervene(do.InjectDiskFault(node=3, fault=fault))
        await user.command("model")
        narration = " ".join(" ".join(user.lines[1:3]).split())
        assert user.simulator.comparison_view is not None
        assert "same run in the article model" in narration
        assert ("fenced, because pmxcfs blocks." in narration) is (fault == "stuck" and has_ha)


@pytest.mark.slow
async def test_runs_without_a_difference_are_not_said_to_have_one() -> None:
    async with drive(open_sandbox()) as user:
        await user.press("3", "c")
        assert not get_comparison(user).stops
        assert not re.search("diverge|more packets|new difference", user.text)


@pytest.mark.slow
async def test_a_power_cut_differs_first_in_the_lost_token_and_last_in_the_new_membership() -> None:
    async with drive(TotemvizApp(started(Scenario(cluster=ClusterSpec(nodes=5)))), (80, 24)) as user:
        await user.press(*CUT, "3", "c")
        comparison = get_comparison(user)
        assert list_differences(comparison)[0] == (RowKind.TOKEN, 4, "lost")
        assert isinstance(comparison.stops[-1].first.row.event.body, MembershipInstalled)
        assert "the token from D is lost" in user.lines[1]
        assert "without “E loses power”" in user.lines[2]


@pytest.mark.slow
async def test_a_fold_counts_the_packets_of_each_run_while_one_ring_is_stalled() -> None:
    async with drive(open_sandbox(), (120, 40)) as user:
        await user.press("x", "down", "enter", "3", "c")
        counts = re.findall(r"(\d+) packets? in this run, (\d+) in the other", user.text)
        assert any(int(theirs) > 20 * int(ours) for ours, theirs in counts)
        assert "minor" not in user.text  # The join messages of one run have nothing to do with the other's tokens.


@pytest.mark.slow
async def test_an_inspected_resend_is_not_titled_with_the_loss_of_a_later_token() -> None:
    async with drive(open_sandbox(), (120, 40)) as user:
        await user.press("x", "down", "enter", "3", "c", "right", "enter")
        assert "token from C" in user.text
        assert "last at B" not in user.text


@pytest.mark.slow
async def test_a_narrow_comparison_defines_the_field_and_covers_no_sender() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await user.press(*SEND, *CUT, "d", "enter", "c", "right")
        assert "Without “drop a message to A”" in user.text
        assert "A later member clears the flag" in user.text
        assert len(re.findall("◀═+◆ A's rec", user.text)) == 2


@pytest.mark.nightly
async def test_the_label_of_a_recovered_message_keeps_its_number_with_eight_nodes() -> None:
    async with drive(TotemvizApp(started(Scenario(cluster=ClusterSpec(nodes=8)))), (80, 24)) as user:
        await user.press(*SEND, *CUT, "d", "enter", "c", "right", "right")
        resend = next(line for line in user.lines if "◀━●━▶" in line)
        assert f" {get_comparison(user).selected.ours.row.seq} " in resend
        assert "▶║ " in resend  # The label leaves the last lifeline visible.


@pytest.mark.slow
async def test_the_timelines_of_two_models_say_how_to_get_the_packets() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await user.press("c")
        assert "press 3 and then c." in user.lines[2]


HELLO = do.SendMessage(node=3)
NUMBERED = [do.SendMessage(node=3, number=number) for number in range(1, 5)]
WRITE = do.WriteInPlace(node=3, path="datacenter.cfg", content="a: 1\n")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("actions", "ours", "theirs"),
    [
        pytest.param(NUMBERED[:2], "hello + hello #2", "hello", marks=pytest.mark.nightly),
        (NUMBERED, "… + hello #3 + hello #4", "… + hello #3"),
        ([WRITE, HELLO], "a: 1 + hello", "a: 1"),
        pytest.param([HELLO, WRITE], "hello + a: 1", "hello", marks=pytest.mark.nightly),
    ],
)
def test_packets_that_differ_only_in_their_contents_are_one_difference(actions, ours: str, theirs: str) -> None:
    session = started()
    for action in actions:
        session.intervene(action)
    assert list_differences(compare_without_last_action(session)) == [(RowKind.MESSAGE, 3, ("payload", ours, theirs))]


@pytest.mark.slow
@pytest.mark.parametrize(
    "keys",
    mark_all_but([("enter", "m", "3")], [("m",), ("home",), ("1", "3"), ("enter", "m", "3")], pytest.mark.nightly),
)
async def test_the_comparison_ends_when_the_user_moves_on(keys) -> None:
    async with drive(open_sandbox()) as user:
        await user.press(*SEND, *DROP, "c", *keys)
        assert get_comparison(user) is None
        assert "esc comparison" not in user.text


async def test_the_packets_of_a_recording_are_never_compared() -> None:
    async with drive(TotemvizApp(find_recording("recovery").open_session())) as user:
        await user.press("3", "c")
        assert user.simulator.comparison_view is not None


@pytest.mark.slow
async def test_a_long_comparison_shows_progress_and_can_be_canceled(monkeypatch: pytest.MonkeyPatch) -> None:
    session = started()
    session.intervene(do.PauseProcess(node=3, duration=Duration(3000 * SECOND)))
    async with drive(TotemvizApp(session)) as user:
        monkeypatch.setattr(dialogs, "PROGRESS_DELAY_S", 0)
        await user.press("3")
        user.send_keys("c")
        await user.wait_until(lambda: isinstance(user.app.screen, ProgressDialog))
        await user.press("escape")
        assert (user.app.screen, get_comparison(user)) == (user.simulator, None)


@pytest.mark.slow
@pytest.mark.parametrize(("count", "differs"), [(1, False), (30, True)])
def test_lost_tokens_change_the_states_only_if_the_token_times_out(count: int, differs: bool) -> None:
    session = started()
    session.intervene(do.DropToken(count=count))
    other = compare.compare_without(session, compare.find_last_action)
    own, _ = run_both(session, other)
    assert not compare.have_different_faults(own.world.scenario, other.world.scenario)
    assert (own.count_problems() != other.count_problems()) is differs


@pytest.mark.slow
def test_a_lost_token_is_the_first_difference_and_is_followed_by_the_resend_that_restores_the_ring() -> None:
    session = started()
    session.intervene(do.DropToken())
    holder = session.cursor.state.token.node
    comparison = compare_without_last_action(session)
    assert list_differences(comparison) == [(RowKind.TOKEN, holder, "lost"), (RowKind.TOKEN, holder, "ours")]
    assert any(isinstance(line, Pair) and line.first.row.is_lost for line in comparison.lines)


@pytest.mark.slow
def test_packet_loss_lists_each_kind_of_difference_once() -> None:
    session = started()
    session.intervene(do.SendMessage(node=1))
    session.intervene(do.SetPacketLoss(percent=10))
    comparison = compare_without_last_action(session)
    differences = list_differences(comparison)
    assert sum(pair.first.row.is_resent and not pair.is_routine for pair in comparison.pairs) > len(differences) / 2
    assert len(differences) == len(set(differences))


@pytest.mark.slow
def test_an_action_without_effect_has_no_difference() -> None:
    session = started()
    session.intervene(do.DropPacket(kind="mcast", scripted=True))
    other = compare.ComparisonRun(session.scenario, session.conf)
    own, end_ns = run_both(session, other)
    job = compare_packets_job(own.world.timeline, other.world.timeline, ("a", "b"), end_ns, session.cursor)
    comparison = run_job(job)
    assert not comparison.stops
    assert all(pair.ours and pair.theirs for pair in comparison.pairs if pair.first.fields)
    assert "match" in "".join(map(draw_comparison(comparison, RenderContext(session, 0), 80, 19).get_text, range(19)))


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [2, pytest.param(5, marks=pytest.mark.nightly)])
def test_every_row_is_paired_once_and_every_difference_is_visible_at_every_size(nodes: int) -> None:
    session = started(Scenario(cluster=ClusterSpec(nodes=nodes)))
    session.intervene(do.CutLinks(nodes=(2,)))
    comparison = compare_without_last_action(session)
    for side in [pair.ours for pair in comparison.pairs], [pair.theirs for pair in comparison.pairs]:
        event_ids = [item.row.event.id for item in side if item]
        assert event_ids == sorted(set(event_ids))
    assert any(isinstance(pair.first.row.event.body, ev.TimerExpired) for pair in comparison.stops)
    for _ in "folded", "unfolded":
        for index in range(len(comparison.stops)):
            comparison.index = index
            for width, height in (40, 12), (80, 19), (120, 33):
                canvas = draw_comparison(comparison, RenderContext(session, 0), width, height)
                assert any(f" {comparison.index + 1} " in canvas.get_text(y) for y in range(2, height))
            draw_comparison(comparison, RenderContext(session, 0), 5, 1)
        comparison.toggle_folds()
