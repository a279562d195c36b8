"""The last screen of a step in the lessons about failures shows what the simulated daemons really do."""

import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.paths import TESTS
from tests.tiers import mark_all_but
from tests.tui.harness import User, drive
from tests.tui.lesson_checks import MAX_PRESSES, read_picture, step_without_waiting
from tests.tui.lesson_player import finish_phase, open_lesson, read_boxes
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.dead_ends import DEVIATION_NOTE
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.task_solver import wait_for_task_job
from totemviz.jobs import run_job
from totemviz.session.speeds import SPEEDS
from totemviz.sim.interventions import CutLinks, CutPower, RestoreLinks, SendMessage
from totemviz.tui.app import TotemvizApp
from totemviz.units import SECOND
from totemviz.views.names import Page

SMALL = (80, 24)


async def stop_at_last_screens(user: User) -> AsyncIterator[None]:
    """Play the open lesson, and yield at the explanation of each step."""
    run = user.workspace.lesson
    while not run.finished:
        if run.phase is Phase.EXPLAIN:
            yield
        await finish_phase(user)


def read_running_guests(user: User) -> list[list[str]]:
    """Return the IDs of the VMs that each node is shown to run, after checking them against the simulation."""
    shown = [re.findall(r"VM (\d+)\b(?! down)", box) for box in read_boxes(user, "guests")]
    state = user.workspace.state
    for nodeid, vmids in zip(sorted(state.nodes), shown, strict=True):
        assert set(vmids) == {str(guest.vmid) for guest in state.guests.values() if nodeid in guest.runs_on}, user.text
    return [sorted(vmids) for vmids in shown]


@pytest.mark.nightly
async def test_two_nodes_recover_a_guest_only_with_the_vote_of_the_qdevice() -> None:
    outcomes = []
    async with drive(open_lesson("two-nodes"), SMALL) as user:
        async for _ in stop_at_last_screens(user):
            nodes = user.workspace.state.nodes.values()
            voters = [node.info.nodeid for node in nodes if node.corosync_alive and node.qdevice_vote == "granted"]
            picture = read_picture(user)
            assert "QDevice" in picture
            assert bool(re.search("● (QDevice )?vote", picture)) == bool(voters), user.text
            outcomes.append((voters, read_running_guests(user)))
    assert outcomes == [
        ([], [["110"], []]),
        ([1, 2], [["110"], ["120"]]),
        ([1], [["110", "120"], []]),
        ([1], [["110"], ["120"]]),
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "guests_of_c"),
    [
        ("watchdog", [["130"], [], ["130"], []]),
        pytest.param("maintenance", [[], [], ["130"]], marks=pytest.mark.nightly),
    ],
)
async def test_guests_are_shown_where_they_run(name: str, guests_of_c: list[list[str]], exhaustive: bool) -> None:
    """CI stops after the second step, in which node C has lost its guest."""
    seen = []
    async with drive(open_lesson(name), SMALL) as user:
        async for _ in stop_at_last_screens(user):
            seen.append(read_running_guests(user)[-1])
            if len(seen) == 2 and not exhaustive:
                break
    assert seen == (guests_of_c if exhaustive else guests_of_c[:2])


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", mark_all_but(["quorum"], ["dead-node", "quorum", "backup-traffic"], pytest.mark.nightly)
)
async def test_quorate_members_show_the_same_value(name: str) -> None:
    async with drive(open_lesson(name), SMALL) as user:
        async for _ in stop_at_last_screens(user):
            if (name, user.workspace.lesson.index) == ("backup-traffic", 0):
                continue  # The next test shows that node C still lacks the change.
            boxes = zip(user.workspace.state.nodes.values(), read_boxes(user, "pmxcfs"), strict=True)
            values = {
                tuple(re.findall(r"cores: \d", box)) for node, box in boxes if node.corosync_alive and node.quorate
            }
            (value,) = values
            assert len(value) == 1, user.text


async def test_backup_delays_a_write_while_the_ring_still_passes_through_node_c() -> None:
    async with drive(open_lesson("backup-traffic"), SMALL) as user:
        await anext(stop_at_last_screens(user))
        assert [len(node.members) for node in user.workspace.state.nodes.values()] == [3, 3, 3]
        assert user.workspace.lesson.named_events["saved"].body.took_ns > 2 * SECOND
        assert re.search("token lost +✕ +C pve3", read_picture(user)), user.text
        assert [re.findall(r"cores: (\d)", box) for box in read_boxes(user, "pmxcfs")] == [["4"], ["4"], ["2"]]


@pytest.mark.slow
async def test_stall_without_a_write_shows_no_values_and_no_wire_to_a_hidden_box(tmp_path: Path) -> None:
    source = (TESTS / "activities/lessons/data" / "stalled-disk.toml").read_text()
    path = tmp_path / "stall.toml"
    path.write_text(source.replace('"Stall"', '"Stall"\nshow = ["disk-only", "timers"]'))
    async with drive(open_lesson(str(path)), SMALL) as user:
        await finish_phase(user)
        assert "stalls" in read_boxes(user, "disk")[-1]
        assert not re.search("cores|cache|HA", read_picture(user)), user.text


@pytest.mark.slow
async def test_log_stays_at_the_start_of_the_outage_after_the_diagnosis() -> None:
    async with drive(open_lesson("diagnose"), SMALL) as user:
        await user.wait_until(lambda: "›" in read_picture(user))
        selected = re.search(r"› +\S+", read_picture(user))[0]
        await finish_phase(user)
        assert selected in read_picture(user), user.text


@pytest.mark.nightly
async def test_diagnosis_returns_to_the_logs_of_all_nodes_and_lists_no_confusing_countdown() -> None:
    async with drive(open_lesson("challenge-17"), (120, 40)) as user:
        await user.wait_until(lambda: "›" in read_picture(user))
        await user.press("n", "tab")
        await finish_phase(user)
        assert (user.simulator.page, user.simulator.selected_node) == (Page.LOG, 0)
        await user.wait_until(lambda: "cmap_dispatch failed" in read_picture(user))
        assert len(re.findall(r"\d\d The watchdog on", user.text)) == 1, user.text


@pytest.mark.slow
async def test_challenge_explains_no_line_unasked_and_marks_no_answer_that_was_not_given() -> None:
    async with drive(open_lesson("challenge-17"), SMALL) as user:
        await user.wait_until(lambda: "›" in read_picture(user))
        source_file = re.compile(r"\w\.c: ")
        assert not source_file.search(user.text)
        await user.press("down")
        assert source_file.search(user.text)
        await finish_phase(user)
        assert user.simulator.lessons.text.body[0].kind == "right"
        await user.press("enter")
        assert {paragraph.kind for paragraph in user.simulator.lessons.text.body} == {"text"}
        assert user.simulator.page is Page.CLUSTER


@pytest.mark.nightly
async def test_failover_chart_says_where_the_token_timeout_starts() -> None:
    async with drive(open_lesson("failover"), (120, 40)) as user:
        await anext(stop_at_last_screens(user))
        assert re.search(r"timeout 3\.125 s [^╌]*last token", read_picture(user)), user.text


@pytest.mark.slow
async def test_trail_omits_a_repair_that_a_new_fault_has_undone() -> None:
    async with drive(open_lesson("quorum"), SMALL) as user:
        run = user.workspace.lesson
        while run.index < 2:
            await finish_phase(user)
        session = run.session
        session.intervene(CutLinks(nodes=(1,)))
        session.advance(9 * SECOND)
        session.intervene(RestoreLinks())
        while len(session.cursor.state.nodes[1].members) < 3:
            await user.press("right")
        session.intervene(CutLinks(nodes=(1,)))
        run_job(wait_for_task_job(run, run.index))
        user.workspace.show_notice("")
        await user.settle()
        assert run.phase is Phase.EXPLAIN
        assert not re.search("restored|reconnected|is synchronized", read_picture(user)), user.text


@pytest.mark.slow
async def test_step_without_a_task_shows_its_own_headline() -> None:
    lesson = find_lesson("the-problem")
    last_step = replace(lesson.steps[-1], headline="The copies of 100.conf differ.")
    lesson = replace(lesson, steps=(last_step,))
    async with drive(TotemvizApp(on_start=lambda app: app.simulator.lessons.start(lesson)), SMALL) as user:
        assert last_step.headline in user.lines[1]


@pytest.mark.nightly
async def test_isolating_a_second_node_in_the_quorum_lesson_gets_a_correction() -> None:
    async with drive(open_lesson("quorum"), SMALL) as user:
        run = user.workspace.lesson
        while run.index < 2:
            await finish_phase(user)
        await user.press("x", "enter")
        for _ in range(4):
            await user.press("right")
        assert not any(node.quorate for node in user.workspace.state.nodes.values())
        assert run.guide.near_miss_text


@pytest.mark.slow
async def test_hint_offers_an_undo_if_an_extra_write_has_made_the_task_impossible() -> None:
    async with drive(open_lesson("what-ok-means"), SMALL) as user:
        run = user.workspace.lesson
        while (run.index, run.phase) != (1, Phase.TASK):
            await finish_phase(user)
        await user.press("w")
        while run.guide.reveal_hint():
            pass
        await user.press("h")
        assert run.is_at_task(1)
        assert run.is_undo_offered
        assert "u undo" in user.lines[-1]


@pytest.mark.slow
async def test_extra_fault_pauses_playback_and_one_key_restarts_the_step() -> None:
    async with drive(open_lesson("catching-up"), SMALL) as user:
        run = user.workspace.lesson
        await finish_phase(user)
        await user.press("x")
        user.simulator.interventions.apply([CutPower(node=3)])
        user.simulator.interventions.apply([CutPower(node=2)])
        user.workspace.playback.speed = SPEEDS[-1]
        await user.press("space")
        await user.wait_until(lambda: not user.workspace.playback.is_moving)
        await user.settle()
        assert run.session.cursor_time_ns < 25 * SECOND
        assert user.simulator.lessons.text.body[0].command_id == "undo"
        assert "u undo" in user.lines[-1]
        await user.press("u")
        assert user.workspace.session is run.session
        assert all(node.corosync_alive for node in user.workspace.state.nodes.values())
        assert "undo" not in user.lines[-1]
        await finish_phase(user)
        assert (run.index, run.phase) == (0, Phase.EXPLAIN)


@pytest.mark.nightly
async def test_arrow_key_offers_the_undo_where_the_steps_end() -> None:
    async with drive(open_lesson("failover"), SMALL) as user:
        run = user.workspace.lesson
        await finish_phase(user)
        for nodeid in 3, 2, 1:
            user.simulator.interventions.apply([CutPower(node=nodeid)])
        for _ in range(MAX_PRESSES):
            await step_without_waiting(user, "right")
        assert run.is_undo_offered, user.text


@pytest.mark.slow
async def test_lesson_that_is_resumed_after_a_rewind_does_not_repeat_the_previous_fault() -> None:
    async with drive(open_lesson("two-nodes"), SMALL) as user:
        while user.workspace.lesson.index < 1:
            await finish_phase(user)
    async with drive(open_lesson("two-nodes"), SMALL) as user:
        assert user.workspace.lesson.index == 1
        await finish_phase(user)
        assert read_running_guests(user) == [["110"], ["120"]]


@pytest.mark.slow
async def test_advice_about_a_likely_mistake_comes_before_the_offer_to_undo() -> None:
    async with drive(open_lesson("dead-node"), SMALL) as user:
        run = user.workspace.lesson
        cut_power, write = run.step.solution
        for action, wait_s in ((SendMessage(node=1), 0), (cut_power, 9), (write, 1)):
            run.session.intervene(action)
            run.update()
            run.session.advance(wait_s * SECOND)
        await user.command("faster")
        assert run.is_undo_offered
        advice, offer = user.simulator.lessons.text.body
        assert advice.text == run.guide.near_miss_text.replace("{key:undo}", "`u`")
        assert offer.command_id == "undo"


@pytest.mark.slow
async def test_after_an_extra_fault_the_lesson_does_not_claim_its_own_result() -> None:
    async with drive(open_lesson("dead-node"), SMALL) as user:
        run = user.workspace.lesson
        while not run.is_at_task(3):
            await finish_phase(user)
        for action in (*run.step.solution, CutPower(node=3)):
            run.session.intervene(action)
            run.update()
        run_job(wait_for_task_job(run, 3))
        await user.command("faster")
        assert run.phase is Phase.EXPLAIN
        assert "only paused" not in user.text
        assert user.simulator.lessons.text.body[0].text == DEVIATION_NOTE
