"""The lessons of the track "Inside Totem and pmxcfs," and the parts of the UI that only they use."""

import re

import pytest

from tests.tui.harness import User, drive
from tests.tui.lesson_checks import follow_instruction, read_picture, read_view
from tests.tui.lesson_player import finish_phase, open_lesson, read_boxes
from totemviz.activities.lessons.phases import Phase
from totemviz.examples.paper_scenarios import PAPER_LESSON, load_quirk_scenarios
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.states import GATHER, OPERATIONAL
from totemviz.tui.app import TotemvizApp
from totemviz.units import SECOND

A = 1
B = 2
C = 3
D = 4
SIZES = pytest.mark.parametrize(
    "size", [(80, 24), pytest.param((120, 40), marks=pytest.mark.nightly)], ids="{0[0]}x{0[1]}".format
)


async def play_step(user: User) -> None:
    """Press the keys that the next step names, up to its explanation."""
    run = user.workspace.lesson
    if run.phase is Phase.EXPLAIN:
        await user.press("enter")
    while not run.finished and run.phase is not Phase.EXPLAIN:
        if run.phase is Phase.TASK and not run.needs_new_session:
            await follow_instruction(user)
        else:
            await finish_phase(user)


def find_all(user: User, pattern: str) -> list[str]:
    return re.findall(pattern, read_picture(user))


def get_totem(user: User, nodeid: int) -> TotemStateMachine:
    """Return the state of a node's simulated Totem protocol."""
    return user.workspace.simulation.world.hosts[nodeid].totem


def read_vm_config(user: User, nodeid: int) -> list[str]:
    """Return the lines of VM 100's configuration in a node's simulated pmxcfs."""
    memdb = user.workspace.simulation.world.hosts[nodeid].pmxcfs.memdb
    return dict(memdb.walk())["nodes/pve1/qemu-server/100.conf"].data.decode().splitlines()


def format_fail_set(user: User, nodeid: int) -> str:
    return "".join("ABC"[each - 1] for each in sorted(get_totem(user, nodeid).failed)) or "none"


@pytest.mark.slow
@SIZES
async def test_membership_lesson_shows_the_sets_the_loop_and_a_ring_that_lasts(size: tuple[int, int]) -> None:
    async with drive(open_lesson("membership-sets"), size) as user:
        session = user.workspace.simulation
        if size == (80, 24):
            assert not find_all(user, "sync|version|hidden")
        await play_step(user)
        assert [get_totem(user, nodeid).state for nodeid in (A, B, C)] == [GATHER] * 3
        assert find_all(user, r"fail (\w+)") == [format_fail_set(user, nodeid) for nodeid in (A, B, C)]

        await play_step(user)
        fail_sets = [format_fail_set(user, nodeid) for nodeid in (A, B, C)]
        assert find_all(user, r"fail (\w+)")[-3:] == fail_sets == ["C", "C", "A"]
        assert find_all(user, r"(\w) adopts (\w)") == [("B", "A")]

        await play_step(user)
        assert get_totem(user, B).state == GATHER
        assert find_all(user, r"(\w) now enters gather") == ["C", "B"]
        assert find_all(user, r"new membership ([\d.]+)")[-1] == str(get_totem(user, A).ring_id)

        await play_step(user)
        assert not any(write.succeeded for write in session.cursor.state.writes.values())
        assert find_all(user, "write on B")

        await play_step(user)
        ring_id = get_totem(user, A).ring_id
        assert find_all(user, r"fail (\w+)")[-2:] == ["C", "C"]
        assert find_all(user, r"(\w+) lap ═")[-4:] == ["first", "first", "second", "second"]
        assert find_all(user, r"● +● new membership ([\d.]+)")[-1] == str(ring_id)

        await play_step(user)
        user.workspace.lesson.start_free_play()
        session.advance(20 * SECOND)
        for daemon in get_totem(user, A), get_totem(user, B):
            assert (daemon.state, daemon.ring_id, daemon.members) == (OPERATIONAL, ring_id, (A, B))


@pytest.mark.slow
@SIZES
async def test_recovery_lesson_shows_that_one_lap_is_not_enough_and_fills_the_gap(size: tuple[int, int]) -> None:
    async with drive(open_lesson("recovery"), size) as user:
        await play_step(user)
        await play_step(user)
        arus = tuple(str(get_totem(user, nodeid).aru) for nodeid in (B, C, D))
        assert read_vm_config(user, B) == read_vm_config(user, C) != read_vm_config(user, D)
        assert len(find_all(user, "✕ missing")) == 1

        await user.press("enter")
        if size == (80, 24):
            assert not find_all(user, "resend")
        await play_step(user)
        assert find_all(user, r"(first|second) lap") == ["first"] * 3 + ["second"] * 3
        entries = find_all(user, r"aru: B (\d+), C (\S+), D (\S+)")
        assert entries == [(arus[0], "?", "?"), (*arus[:2], "?"), *[arus] * 4]
        joins = [line for line in read_picture(user).splitlines() if "proc " in line]
        assert len(joins) >= 3
        for line in joins:
            assert re.search(r"\w's join|●╌* proc|fail \w+ ╌*●", line), "a label names its sender, or is next to it"
        assert not re.search(r"(?i)\b(all|every|only|neither)\b", user.workspace.headline), "it suggests no answer"

        await play_step(user)
        assert find_all(user, r"(\d+)  memory: 4096")[-1] == arus[0]

        await play_step(user)
        assert not find_all(user, "✕ missing")
        for nodeid in B, C, D:
            assert "memory: 4096" in read_vm_config(user, nodeid)


async def test_key_of_a_later_task_is_not_offered_and_changes_nothing() -> None:
    async with drive(open_lesson("catching-up"), (80, 24)) as user:
        run = user.workspace.lesson
        await play_step(user)
        await user.press("enter")
        for key in "x", "right":
            applied = list(user.workspace.simulation.world.applied)
            assert "w write" not in user.lines[-1]
            await user.press("w")
            assert user.workspace.simulation.world.applied == applied
            assert "instruction marked ▸" in user.text
            await user.press(key)
        while not run.guide.checklist[1][1]:
            await user.press("right")
        assert "w write" in user.lines[-1]


@pytest.mark.slow
@SIZES
async def test_minority_wins_only_by_saving_more_often_and_both_changes_are_drawn(size: tuple[int, int]) -> None:
    async with drive(open_lesson("catching-up"), size) as user:
        shared_version = user.workspace.state.nodes[C].version
        await play_step(user)
        await play_step(user)
        state = user.workspace.state
        for nodeid in A, C:
            saves = [write for write in state.writes.values() if write.node == nodeid and write.started_ns > 3 * SECOND]
            assert state.nodes[nodeid].version - shared_version == 3 * len(saves)
            changed_line = saves[-1].content.decode().splitlines()[0]
            assert changed_line in read_boxes(user, "pmxcfs")[nodeid - 1]


@pytest.mark.nightly
async def test_checkpoint_lesson_counts_the_writes_secretly_and_ends_with_the_disks_behind() -> None:
    async with drive(open_lesson("checkpoint"), (80, 24)) as user:
        run = user.workspace.lesson
        save_count = run.step.solution[0].count
        assert str(save_count) not in run.step.text
        await user.press("a", "w")
        pacer = run.create_pacer()
        state = run.session.cursor.state
        while len(state.writes) < 100:
            next(pacer.play_job(run.stepper, 1), None)  # A slow computer interrupts the job to draw a frame.
        latest = next(reversed(state.writes.values()))
        assert re.findall(r"\d+", pacer.get_headline(state)) == re.findall(r"\d+", latest.content.decode())[:1]
        while run.phase is not Phase.EXPLAIN:
            await finish_phase(user)
        assert "log 100%" in read_boxes(user, "page cache")[0], "the gauge is full"
        assert "checkpoint" in read_view(user), "the step ends while a checkpoint copies the log"
        at_checkpoint = re.findall(r"cores: \d+", " ".join(read_boxes(user, "pmxcfs")))
        await play_step(user)
        assert all(f"cores: {save_count}" in box for box in read_boxes(user, "pmxcfs"))
        assert re.findall(r"cores: \d+", " ".join(read_boxes(user, "disk"))) == at_checkpoint


@pytest.mark.nightly
async def test_write_that_could_let_the_majority_win_must_be_undone() -> None:
    async with drive(open_lesson("catching-up"), (80, 24)) as user:
        run = user.workspace.lesson
        await play_step(user)
        await play_step(user)
        minority_config = read_vm_config(user, C)
        await user.press("enter")
        await finish_phase(user)
        await user.press("w")
        assert run.guide.has_failed
        await user.press("u")
        await play_step(user)
        assert read_vm_config(user, A) == read_vm_config(user, C) == minority_config


@pytest.mark.slow
@SIZES
async def test_virtual_synchrony_lesson_skips_the_gap_in_the_transitional_configuration(size: tuple[int, int]) -> None:
    async with drive(open_lesson("virtual-synchrony"), size) as user:
        await play_step(user)
        await play_step(user)
        assert find_all(user, r"44 +transitional +45 +regular")
        assert find_all(user, r"(?m)^ *(\w) .*✕ not delivered .* B  cores: 4") == ["B", "C"]
        assert read_vm_config(user, A) == ["cores: 4", "memory: 4096"]
        assert read_vm_config(user, B) == read_vm_config(user, C) == ["cores: 4", "memory: 2048"]

        await play_step(user)
        assert read_vm_config(user, A) != read_vm_config(user, B) == read_vm_config(user, C)
        assert {get_totem(user, nodeid).members for nodeid in (A, B, C)} == {(A, B, C)}


@pytest.mark.slow
async def test_last_lesson_lists_the_differences_and_opens_them_with_and_without_the_quirk() -> None:
    scenarios = load_quirk_scenarios()
    async with drive(open_lesson(PAPER_LESSON), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            await finish_phase(user)
        await user.press("enter")
        assert [each.title for each in scenarios.values() if each.title not in user.text] == []
        assert "Continue the course" in user.text
        await user.press(*["down"] * list(scenarios).index("sends_leave_message"), "enter")
        await user.wait_until(lambda: "Simulation:" in user.text)
        with_quirk = user.workspace.session
        await user.press("enter")
        await user.command("paper")
        await user.press("p")
        await user.wait_until(lambda: user.workspace.session is not with_quirk)
        without_quirk = user.workspace.session
    assert without_quirk.cursor_time_ns == with_quirk.cursor_time_ns
    assert [session.cursor.state.nodes[1].members for session in (with_quirk, without_quirk)] == [(1, 2), (1, 2, 3)]


async def test_palette_finds_the_differences() -> None:
    async with drive(TotemvizApp(), (80, 24)) as user:
        await user.press("ctrl+p")
        await user.type("paper")
        await user.wait_until(lambda: "Differences from the Totem paper" in user.text)


@pytest.mark.slow
async def test_sent_messages_add_up_to_the_used_window() -> None:
    totals = []
    async with drive(open_lesson("flow-control"), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            sent = " ".join(read_boxes(user, "fcc"))
            totals.append(sum(map(int, re.findall(r"\d+", sent))))
            assert f" {totals[-1]} of 12" in user.text
            await finish_phase(user)
    assert {0, 6, 12} <= set(totals)
