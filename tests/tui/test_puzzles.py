"""Tests that play the levels of "Break the protocol" on their screen."""

import re
from itertools import product
from random import Random

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from tests.activities.puzzles.solutions import LEVELS, SOLUTIONS
from tests.tiers import IS_NIGHTLY, mark_all_but
from tests.tui.harness import User, drive
from tests.tui.lesson_player import locate_nodes, read_boxes
from tests.tui.sessions import started
from tests.tui.snapshots import matches
from totemviz.activities.progress import ProgressStore
from totemviz.activities.puzzles.game import Game, Phase
from totemviz.activities.puzzles.goals import Goal
from totemviz.activities.puzzles.level import MAX_MOVES, PUZZLE_RULE_NAMES, SAFE_DELIVERY, AllowedMoves, Level
from totemviz.activities.puzzles.moves import CueKind
from totemviz.activities.puzzles.sharing import decode_solution, split_solution
from totemviz.tui.app import TotemvizApp
from totemviz.tui.commands.table import Keymap
from totemviz.tui.pages.cluster import ClusterView
from totemviz.tui.puzzle import screen as puzzle_screen
from totemviz.tui.puzzle.text import VERB_BUTTONS, build_puzzle_text
from totemviz.units import SECOND, US, Duration
from totemviz.web.html_panels import render_page_state


def open_level(name: str, *, is_shared: bool = False) -> TotemvizApp:
    return TotemvizApp(
        on_start=lambda app: app.activities.open_level(LEVELS[name], SOLUTIONS[name] if is_shared else ())
    )


async def solve(user: User, name: str, start_key: str = "enter") -> None:
    """Play the intended solution with the keyboard. Packets are chosen by their number, and nodes by their letter."""
    await user.press(start_key)
    game = user.app.screen.game
    while game.attack.turn is not None:
        move = next(iter(SOLUTIONS[name][len(game.attack.moves) :]), None)
        if move not in game.attack.turn.moves:
            await user.press("enter")
            continue
        number = [(target.cue, target.node) for target in game.targets].index((move.cue, move.node)) + 1
        await user.press(str(number) if move.cue.is_packet else move.node.lower(), VERB_BUTTONS[move.verb].key)
    assert game.review.moment is game.damage
    await user.press("enter")
    assert game.attack.verdict.text in user.text
    assert game.damage.text in user.text, "the decisive caption stays on the screen"


@pytest.mark.slow
async def test_the_whole_track_can_be_played_from_the_start_screen(exhaustive: bool) -> None:
    skipped = [] if exhaustive else list(LEVELS)[:-1]
    for name in skipped:
        ProgressStore().save_solution(name, len(SOLUTIONS[name]))
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.click_text("More lessons")
        await user.click_text("Break the protocol")
        await user.press("enter")
        view = user.app.screen.query_one(ClusterView)
        region = view.region
        for name, level in list(LEVELS.items())[len(skipped) :]:
            assert level.task in user.text
            picture = region, locate_nodes(view, view.size)  # The columns depend on the boxes that the level needs.
            await solve(user, name)
            await user.press("enter")
            assert (view.region, locate_nodes(view, view.size)) == picture, user.text
            assert user.app.screen.game.review.moment == user.app.screen.game.decisive_moment
            assert level.rule_name in user.text
            is_last = "safe delivery" in user.lines[0]  # Corosync must not appear to have that rule.
            names = ("Corosync", "Paper") if is_last else ("Rule off", "Rule on")
            assert all(name in user.text for name in names) and ("Rule o" in user.text) != is_last
            game = user.app.screen.game
            verdict = game.outcomes.with_rule.attack.verdict.text
            if game.decisive_moment is not None:
                assert not any(verdict in row.text for row in user.app.screen.text.rows), "the result is still ahead"
                await user.press("enter")
            assert (game.phase, game.review.moment) == (Phase.REPLAY, None)
            assert verdict in user.app.screen.text.rows[-1].text
            await user.press("enter")
            assert level.explanation.source in user.text
            await user.press("enter")
        assert user.text.count("✓ Without ") == len(LEVELS) - 1 and "✓ Even with every rule on" in user.text
        await user.press("enter")
        await user.click_text("More lessons")
        assert f"Break the protocol ({len(LEVELS)}/{len(LEVELS)})" in user.text


@pytest.mark.parametrize(
    "size", mark_all_but([(80, 24)], [(80, 24), (120, 40), (200, 60)], pytest.mark.slow), ids="{0[0]}x{0[1]}".format
)
async def test_pictures(size: tuple[int, int], snapshot: SnapshotAssertion) -> None:
    async with drive(open_level("break-lost-token"), size) as user:
        await user.press("enter", "enter", "3")
        assert matches(user, snapshot, "decision"), user.text
        user.app.activities.open_level(LEVELS["break-resend"])
        await user.settle()
        await solve(user, "break-resend")
        assert matches(user, snapshot, "won"), user.text
        await user.press("enter")
        assert matches(user, snapshot, "replay"), user.text


@pytest.mark.slow
async def test_a_level_can_be_won_and_shared_with_the_mouse() -> None:
    async with drive(open_level("break-order"), (80, 24)) as user:
        for text in (
            "enter start",
            "2  memory: 8192",
            "d delay",
            "enter deliver",
            "enter deliver",
            "enter see",
            "s share",
        ):
            await user.click_text(text)
        name, code = split_solution(user.app.clipboard.removeprefix("totemviz lesson "))
        assert code is not None and decode_solution(LEVELS[name], code) == SOLUTIONS["break-order"]
        assert user.workspace.progress.get_fewest_moves("break-order") == 1


@pytest.mark.slow
async def test_a_failed_attack_is_explained_and_can_be_undone() -> None:
    async with drive(open_level("break-recovery"), (80, 24)) as user:
        assert "without recovery and state transfer" in user.lines[0]
        await user.press("enter", "b", "x", "enter", "enter", "enter")
        assert "Saved by   The retransmit list." in user.text
        await user.press("y")
        assert user.app.screen.game.review.moment == user.app.screen.game.defense
        assert "memory: 8192" in user.app.screen.text.headline
        await user.press("u", "u", "h")
        assert "just got its OK" in user.text and "Hint 1/2" in user.text and "You dropped" in user.text
        await user.press("x")
        assert len(user.app.screen.game.attack.moves) == 1, "no node is preselected"
        await user.press("c", "x", "enter")
        assert user.app.screen.game.attack.is_won
        assert len(user.app.screen.game.attack.moves) == 2


@pytest.mark.slow
async def test_columns_without_total_order_are_headed_by_their_place() -> None:
    async with drive(open_level("break-order"), (100, 30)) as user:
        await user.press("enter", "d", "enter")  # A delivers its own write while the earlier one is delayed.
        x, y = user.find("Order of delivery")
        assert user.lines[y + 1][x:].split() == ["1st", "2nd"]
        assert re.search("4096 .* on its way", user.lines[y + 2][x:])


@pytest.mark.slow
async def test_a_shared_solution_is_not_the_viewers_progress() -> None:
    async with drive(open_level("break-order", is_shared=True)) as user:
        assert len(user.app.screen.game.shared_moves) == 1
        await user.press("enter", "enter")
        assert user.app.screen.game.attack.is_won
        assert not user.workspace.progress.finished_names
        await solve(user, "break-order", "r")
        assert user.workspace.progress.finished_names == {"break-order"}


@pytest.mark.slow
async def test_playback_hides_the_result_until_a_key_skips_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(puzzle_screen, "MIN_MOMENT_S", 3600.0)
    async with drive(open_level("break-order", is_shared=True)) as user:
        user.app.animation_level = "full"
        await user.press("enter")
        assert "memory: 4096" in user.app.screen.text.headline
        assert "Solved" not in user.text
        await user.press("enter", "enter")
        assert "Solved" in user.text


@pytest.mark.slow
async def test_the_run_continues_in_the_sandbox() -> None:
    async with drive(open_level("break-freeze")) as user:
        await solve(user, "break-freeze")
        await user.press("f")
        assert user.app.screen is user.simulator
        assert "without the token timeout" in user.lines[0]
        assert "timeout in" not in user.text
        assert user.workspace.state.nodes[3].is_powered_off and not user.workspace.simulation.world.has_diverged


@pytest.mark.slow
@pytest.mark.parametrize("name", ["break-order", "break-freeze"])
async def test_a_phone_shows_the_three_nodes_with_their_values(name: str) -> None:
    async with drive(open_level(name), (44, 36)) as user:
        await user.press("enter", "2")
        assert re.findall(r"(?m)[│◆╮]  ([ABC])\b", user.text) == ["A", "B", "C"]
        assert ["2048" in box for box in read_boxes(user, "pmxcfs")] == [True] * 3


@pytest.mark.slow
@pytest.mark.parametrize(("name", "size"), [("break-order", (120, 40)), ("break-fencing", (44, 36))], ids=str)
async def test_each_node_has_its_host_name_beside_its_letter(name: str, size: tuple[int, int]) -> None:
    """On a narrow screen, a client takes the place of the host name."""
    async with drive(open_level(name), size) as user:
        await user.press("enter")
        assert re.findall(r"\b([ABC]) +(pve\d)", user.text) == [("A", "pve1"), ("B", "pve2"), ("C", "pve3")]


async def test_the_web_page_gets_a_button_for_every_choice() -> None:
    async with drive(open_level("break-order")) as user:
        await user.press("enter")
        state = render_page_state(user.app)
        assert state["lessonInfo"]["name"] == "break-order"
        assert all(f'data-key="{key}"' in state["lesson"] for key in ("1", "2", "d", "t", "enter", "h"))
        assert "left" in state["controls"]
        assert not {"right", "w", "x", "tab.why", "share"} & {*state["controls"]}
        await user.press("left")
        assert "right" in render_page_state(user.app)["controls"]


async def test_pmxcfs_shows_the_whole_value_on_a_phone() -> None:
    async with drive(open_level("break-order"), (45, 30)) as user:
        await solve(user, "break-order")
        for box, value in zip(read_boxes(user, "pmxcfs"), (4096, 8192, 4096), strict=True):
            assert f"memory: {value}" in box


@pytest.mark.slow
async def test_the_sandbox_can_switch_a_rule_off_and_on() -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        await user.press("w", "right")
        for is_missing in (True, False):
            await user.command("rules")
            await user.click_text("Quorum")
            assert ("without quorum" in user.lines[0]) is is_missing
            assert user.workspace.simulation.world.conf.totem.rules.quorum is not is_missing
            assert user.workspace.state.writes


@pytest.mark.slow
async def test_escape_returns_to_the_start_screen_with_the_new_progress() -> None:
    async with drive(TotemvizApp(start_screen=True), (80, 24)) as user:
        await user.click_text("More lessons")
        await user.click_text("Break the protocol")
        await user.press("enter")
        await solve(user, "break-order")
        await user.press("escape")
        await user.click_text("More lessons")
        await user.click_text("Break the protocol (1/10)")
        assert "Solved in 1 move" in user.text


NODE_VERBS = st.sets(st.sampled_from(["write", "cut_power", "boot", "isolate", "reconnect"])).map(sorted).map(tuple)
PACKET_VERBS = st.sets(st.sampled_from(["drop", "delay", "duplicate"])).map(sorted).map(tuple)


@st.composite
def generate_levels(draw: st.DrawFn) -> Level:
    rule, *others = draw(st.lists(st.sampled_from(list(PUZZLE_RULE_NAMES)), min_size=1, max_size=3, unique=True))
    writers = draw(st.permutations("ABC"))
    split = draw(st.integers(0, 3))
    return msgspec.structs.replace(
        LEVELS["break-order"],
        rule=rule,
        also_without=tuple(other for other in others if other != SAFE_DELIVERY),  # `parse_level` rejects it here.
        goal=draw(st.sampled_from(Goal)),
        opening=tuple(writers[:split]),
        closing=tuple(writers[split : split + draw(st.integers(0, 1))]),
        settle=Duration(draw(st.sampled_from([100 * US, SECOND // 2, 2 * SECOND, 8 * SECOND]))),
        moves=AllowedMoves(draw(PACKET_VERBS), draw(PACKET_VERBS), draw(NODE_VERBS), draw(NODE_VERBS)),
    )


@pytest.mark.slow
@settings(max_examples=12 if IS_NIGHTLY else 4, deadline=None)
@given(generate_levels(), st.randoms(use_true_random=False))
def test_any_level_can_be_played_to_its_end(level: Level, random: Random) -> None:
    game = Game(level)
    while game.phase not in (Phase.FAILED, Phase.EXPLANATION):
        moves = game.attack.turn.moves if game.attack.turn else []
        if moves and random.random() < 0.6:
            move = random.choice(moves)
            game.select([(target.cue, target.node) for target in game.targets].index((move.cue, move.node)))
            game.make_move(move.verb)
        else:
            game.proceed()
        assert build_puzzle_text(game, Keymap()).actions
    assert len(game.attack.moves) <= MAX_MOVES
    event_ids = [moment.event_id for moment in game.attack.moments]
    assert event_ids == sorted(event_ids)


LEVELS_AND_SIZES = product((name for name in LEVELS if LEVELS[name].moves.message), [(45, 30), (45, 44), (80, 24)])
SAMPLED_LEVELS_AND_SIZES = [("break-lost-token", (45, 30)), ("break-resend", (80, 24))]


@pytest.mark.slow
@pytest.mark.parametrize(
    "case",
    mark_all_but(SAMPLED_LEVELS_AND_SIZES, LEVELS_AND_SIZES, pytest.mark.nightly),
    ids="{0[0]}-{0[1][0]}x{0[1][1]}".format,
)
async def test_every_packet_can_be_read_and_clicked(case: tuple[str, tuple[int, int]]) -> None:
    name, size = case
    async with drive(open_level(name), size) as user:
        await user.press("enter")
        game = user.app.screen.game
        assert game.targets[0].cue.is_packet
        while game.attack.turn is not None:
            for number, target in reversed(list(enumerate(game.targets, 1))):
                if target.cue.is_packet:
                    content = "token" if target.cue.kind is CueKind.TOKEN else f"mem(ory: |…){target.cue.value}"
                    chip = re.search(rf"\b{number} +{content}", user.text)
                    assert chip, user.text
                    await user.click_text(chip[0])
                    assert game.chosen == target, user.text
            await user.press("enter")
