"""Lessons in the UI: every lesson can be finished and shows its evidence, and the frame follows the lesson."""

import re
import shutil
from itertools import pairwise
from pathlib import Path

import pytest
from textual.containers import VerticalScroll
from textual.widgets import OptionList

from tests.activities.lessons.stops import EXPECTED_STOPS, assert_stops_include
from tests.paths import TESTS
from tests.tiers import mark_all_but
from tests.tui.harness import User, drive
from tests.tui.lesson_checks import (
    MAX_PRESSES,
    PICTURE_SIZES,
    assert_picture_holds_still,
    assert_view_uses_only_defined_terms,
    follow_instruction,
    list_missing_labels,
    read_picture,
    read_view,
    step_without_waiting,
)
from tests.tui.lesson_player import LessonClock, finish_phase, open_lesson, read_boxes
from tests.tui.sessions import started
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.challenges import CHALLENGE_LESSON
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.progress import ProgressStore
from totemviz.activities.tracks import COURSE_ORDER, PUZZLE_TRACK, TRACKS
from totemviz.events.status import State
from totemviz.fileio.storage_paths import write_private_file
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.totem.states import GATHER
from totemviz.session.stepper import Stepper
from totemviz.tui.app import TotemvizApp
from totemviz.tui.lesson.panel_layout import wrap_paragraph
from totemviz.tui.lesson.text import Paragraph, build_lesson_text
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone, create_palette
from totemviz.views.drawing.theme import LIGHT
from totemviz.views.names import Page

FIRST_TRACK = TRACKS["protocol"].lessons
MAX_STEPS = 6
SUMMARY_S = 60
SIZES = ((200, 60), (120, 40), (80, 24))
"""The sizes at which the labels must be visible. Lessons are played at the last size."""
LESSON_MARKS = {"four-stages": (), "the-problem": pytest.mark.slow}
"""The lessons that CI plays on the screen, and their marks. The nightly tier plays the others."""


STEPS_WITHOUT_NEW_LABEL = {
    ("parts-of-a-node", "How the nodes communicate"),  # This step only introduces the picture.
    ("token", "Total order"),  # The result is that node B looks like the other nodes again.
    ("write-safety", "One node loses power"),  # The result is that nothing has changed.
}
STEPS_WITHOUT_INSTRUCTIONS = {("quorum", "Change the majority")}  # The learner chooses the faults.


def assert_prompt_is_visible(user: User) -> None:
    panel = user.app.screen.lesson_panel
    prompt = panel.query_one("#lesson-prompt")
    if prompt.display:
        assert 0 < prompt.region.y < prompt.region.bottom <= user.app.screen.footer.region.y, user.text
    else:
        assert "enter continue" in user.lines[-1], user.text
    assert panel.text.title in user.text, user.text
    assert panel.region.y >= 10 if user.workspace.lesson.live else user.simulator.views.size.height >= 5, user.text


def list_mentioned_labels(run: LessonRun) -> list[str]:
    """Return the `{see:...}` labels in the text that the learner is reading now."""
    step = run.step
    question = run.question
    if run.phase is Phase.EXPLAIN:
        texts = [step.why]
    elif run.phase is Phase.OBSERVE:
        texts = [question.question, question.because, *(choice.because for choice in question.choices)]
    else:
        texts = [step.text, question.question if question else ""]
    return re.findall(r"\{see:([^}]+)\}", run.render_text(" ".join(texts)))


async def assert_labels_are_visible(user: User, places: dict[int, object]) -> None:
    """Check that the picture has the labels that the current text mentions, at every size."""
    labels = list_mentioned_labels(user.workspace.lesson)
    if not labels:
        return
    for size in SIZES:
        await user.resize(*size)
        assert list_missing_labels(labels, read_picture(user)) == [], user.text
        if size in PICTURE_SIZES:
            assert_picture_holds_still(user, places)
            assert_view_uses_only_defined_terms(user)


def assert_explanation_names_a_result(user: User, picture_before_task: str) -> None:
    """Check that an explanation mentions a label that wasn't in the picture before the task."""
    run = user.workspace.lesson
    if run.lesson.name == CHALLENGE_LESSON:
        return
    labels = list_mentioned_labels(run)
    assert labels, f"The explanation has no {{see:...}} label.\n{user.text}"
    if (run.lesson.name, run.step.title) not in STEPS_WITHOUT_NEW_LABEL:
        new_labels = list_missing_labels(labels, picture_before_task)
        assert new_labels, f"The picture already had {labels} before the task.\n{picture_before_task}"


def assert_no_node_is_in_gather(user: User) -> None:
    """Check that a simulated step doesn't end while a membership is forming, unless it is meant to."""
    run = user.workspace.lesson
    state = user.workspace.state
    if state.is_simulated and not run.live and not run.step.at_once:
        assert not any(node.corosync_alive and node.state == GATHER for node in state.nodes.values()), user.text


def assert_page_is_readable(user: User) -> None:
    assert_prompt_is_visible(user)
    assert_view_uses_only_defined_terms(user)
    assert_headline_names_a_result(user)
    assert not user.workspace.lesson.has_extra_action
    assert "{" not in "".join(paragraph.text for paragraph in user.simulator.lessons.text.prompt)
    if user.workspace.lesson.lesson.name != CHALLENGE_LESSON:  # Its chain of events is too long for a small screen.
        assert not user.app.screen.lesson_panel.can_scroll, user.text


def assert_headline_names_a_result(user: User) -> None:
    """Check that a task doesn't end on the position of the token, unless that is what the task waits for."""
    run = user.workspace.lesson
    if run.phase is not Phase.EXPLAIN or not run.has_performed_task or run.lesson.name == CHALLENGE_LESSON:
        return
    if not any(check.event == "token_received" for check in run.step.check):
        headline = user.simulator.narration.sentences[0]
        assert not re.search(r"so only \w+ can send|token is on its way|^The token keeps", headline), user.text


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=LESSON_MARKS.get(name, pytest.mark.nightly)) for name in COURSE_ORDER]
)
async def test_lesson_shows_its_evidence_needs_no_hints_and_fits_its_time(name: str) -> None:
    async with drive(open_lesson(name), SIZES[-1]) as user:
        run = user.workspace.lesson
        clock = LessonClock(user)
        checked = None
        places = {}
        pictures_before_task = {}
        stops = []
        while not run.finished:
            is_at_task = run.phase is Phase.TASK and not run.needs_new_session
            assert_picture_holds_still(user, places)
            assert_page_is_readable(user)
            assert not (run.dead_end_watch and run.dead_end_watch.extra_actions)
            if checked != run.progress_key:
                await assert_labels_are_visible(user, places)
            checked = run.progress_key
            if is_at_task:
                pictures_before_task.setdefault(run.index, read_picture(user))
            if run.phase is Phase.EXPLAIN:
                picture_before_task = pictures_before_task[run.index] if run.step.task else ""
                assert_explanation_names_a_result(user, picture_before_task)
                assert_no_node_is_in_gather(user)
            clock.read()
            if is_at_task and (name, run.step.title) not in STEPS_WITHOUT_INSTRUCTIONS:
                clock.other_s += await follow_instruction(user, stops)
            else:
                await finish_phase(user)
        assert "finished" in user.text
        clock.read()
    if name == FIRST_TRACK[-1]:
        clock.other_s += SUMMARY_S
    assert_stops_include(stops, EXPECTED_STOPS[name])
    assert clock.minutes <= run.lesson.minutes
    assert len(run.lesson.steps) <= MAX_STEPS
    assert ProgressStore().records[name].ever_finished


@pytest.mark.slow
@pytest.mark.parametrize(
    "size", [(80, 24), pytest.param((120, 40), marks=pytest.mark.nightly)], ids="{0[0]}x{0[1]}".format
)
async def test_every_summary_fits_without_scrolling(size: tuple[int, int]) -> None:
    async with drive(open_lesson("token"), size) as user:
        run = user.workspace.lesson
        panel = user.simulator.lesson_panel
        too_long = []
        for lesson in map(find_lesson, COURSE_ORDER):
            run.lesson = lesson
            run.index = len(lesson.steps)
            panel.text = build_lesson_text(run, user.workspace.keymap)
            user.simulator._place_step_heading(panel)
            await user.settle()
            assert lesson.summary[:20] in user.text
            if panel.can_scroll:
                too_long.append(lesson.name)
        assert too_long == []


@pytest.mark.slow
def test_every_step_ends_with_an_explanation() -> None:
    assert [step.title for name in COURSE_ORDER for step in find_lesson(name).steps if not step.why] == []


@pytest.mark.slow
async def test_menu_of_the_first_track_fits_on_a_small_screen() -> None:
    async with drive(open_lesson("token"), (80, 24)) as user:
        await user.command("track.protocol")
        assert user.app.screen.query_one(OptionList).max_scroll_y == 0, user.text


@pytest.mark.slow
async def test_request_to_test_a_prediction_is_next_to_the_task() -> None:
    async with drive(open_lesson("quorum"), (80, 24)) as user:
        await user.press("a")
        assert user.find("test your prediction")[1] == user.find("▸ Press")[1] - 1


@pytest.mark.slow
async def test_recorded_lesson_shows_its_packet() -> None:
    async with drive(open_lesson("real-recording")) as user:
        await follow_instruction(user)
        assert "46: " in read_view(user), user.text
        while not user.workspace.lesson.finished:
            assert user.simulator.lessons.text.position in user.text
            assert not re.search("Node +Node", user.text)
            await finish_phase(user)


@pytest.mark.slow
async def test_first_track_ends_with_its_claims_and_leads_to_the_next_track() -> None:
    async with drive(open_lesson(FIRST_TRACK[-1]), (80, 24)) as user:
        run = user.workspace.lesson
        while not run.finished:
            await finish_phase(user)
        await user.press("enter")
        assert re.findall(r"│ +(\d)\. ", user.text) == [*"123456", *"123"], user.text
        assert user.app.screen.query_one(VerticalScroll).max_scroll_y == 0
        assert TRACKS["failures"].title in user.text
        wide_text = user.text
        await user.resize(50, 60)
        table = user.app.screen.query_one(".scrolling > Static")
        assert table.size.height == len(str(table.content).split("\n")), "a row of the table is broken in two"
        await user.resize(80, 24)
        assert user.text == wide_text
        await user.press("escape")
        assert user.workspace.lesson is run
        await user.press("enter")
        await user.press("enter")
        assert user.workspace.lesson.lesson.name == TRACKS["failures"].lessons[0]


@pytest.mark.parametrize("name", ["four-stages", "lost-packet", "write-path"])
@pytest.mark.slow
def test_writer_is_the_next_node_to_get_the_token(name: str) -> None:
    run = LessonRun.open(find_lesson(name))
    run.start_free_play()  # Otherwise, the simulation would wait for the learner's message.
    session = run.session
    Stepper(session, size=StepSize.HOP).forward()
    assert session.cursor.event.node == 1


async def test_playback_of_a_recording_pauses_when_the_task_is_complete() -> None:
    async with drive(open_lesson("real-recording")) as user:
        await user.press("space")
        await user.wait_until(lambda: user.workspace.lesson.phase is Phase.EXPLAIN)
        assert not user.workspace.playback.is_moving


async def test_reaching_the_tile_that_the_task_names_completes_it() -> None:
    async with drive(open_lesson("real-recording")) as user:
        await finish_phase(user)
        await user.press("enter")
        for _ in range(MAX_PRESSES):
            await step_without_waiting(user, "down")
            tile = user.simulator.views.timeline.scene.selected_tile
            if tile is not None and tile.kind == "removed":
                break
        assert user.workspace.lesson.phase is not Phase.TASK


@pytest.mark.slow
async def test_extra_enter_stays_on_the_timeline() -> None:
    async with drive(open_lesson("real-recording"), (80, 24)) as user:
        await finish_phase(user)
        await user.press("enter", "enter")
        assert (user.workspace.lesson.index, user.simulator.page) == (1, Page.TIMELINE)


@pytest.mark.slow
async def test_defined_term_links_to_the_glossary() -> None:
    async with drive(open_lesson("aru")) as user:
        x, y = user.find("token's aru")
        await user.click(x + len("token's "), y)
        assert "All received up to. " in user.text


@pytest.mark.slow
async def test_question_freezes_the_cluster_until_a_click_answers_it() -> None:
    async with drive(open_lesson("quorum")) as user:
        run = user.workspace.lesson
        position = user.workspace.session.cursor.position
        for key in ("right", "space", "w", "x", "end", "f"):
            await user.press(key)
            assert user.app.screen is user.simulator
            assert "Answer the question first" in user.text
        assert user.workspace.session.cursor.position == position
        await user.click_text(run.question.choices[1].text[:20])
        assert run.predictions == {0: 1}


@pytest.mark.slow
async def test_learner_can_look_back_during_a_question_and_answer_keys_do_nothing_else() -> None:
    async with drive(open_lesson("write-safety"), (80, 24)) as user:
        run = user.workspace.lesson
        branch = run.session.branch
        while (run.index, run.phase) != (1, Phase.TASK):
            if run.is_paused:
                position = run.session.cursor.position
                await user.press("left")
                assert run.session.cursor.position < position, user.text
            if run.phase is Phase.EXPLAIN:
                await user.press("a", "c")
                assert user.simulator.page is Page.CLUSTER
            await finish_phase(user)
        assert run.session.branch is branch
        while not run.finished:
            await finish_phase(user)
        assert "lost" not in user.simulator.narration.text, "the write that was lost a step ago is no longer news"


def count_values(user: User, value: str) -> dict[str, int]:
    """Return how many nodes show a value in each of the boxes that can hold it."""
    return {term: sum(value in box for box in read_boxes(user, term)) for term in ("pmxcfs", "page cache", "disk")}


@pytest.mark.slow
@pytest.mark.parametrize(
    "size", mark_all_but([(45, 36)], [(45, 36), (80, 24), (120, 40)], pytest.mark.nightly), ids="{0[0]}x{0[1]}".format
)
async def test_boxes_stay_in_place_as_they_are_revealed(size: tuple[int, int]) -> None:
    async with drive(open_lesson("parts-of-a-node"), size) as user:
        pictures = []
        while not user.workspace.lesson.finished:
            pictures.append(locate_boxes(user))
            await finish_phase(user)
    assert all(earlier <= later for earlier, later in pairwise(pictures))
    assert {term for term, _ in pictures[0]} == {"corosync"}
    assert {term for term, _ in pictures[-1]} >= {"corosync", "pmxcfs"}


def locate_boxes(user: User) -> set[tuple[str, Region]]:
    """Return the glossary term and the region on the screen of each box that is drawn."""
    view = user.simulator.views.visible_content
    hotspots = view.draw(view.render_context, *view.size).hotspots
    boxes = (each for each in hotspots if each.term and each.region.height > 1)  # Labels have only one row.
    return {(box.term, box.region.translate(view.region.offset)) for box in boxes}


@pytest.mark.slow
async def test_picture_predicts_a_power_failure_that_the_learner_causes() -> None:
    async with drive(open_lesson("write-safety"), (80, 24)) as user:
        run = user.workspace.lesson
        while (run.index, run.phase) != (2, Phase.TASK):
            await finish_phase(user)
        await user.press("right", "space")  # No time passes, because a flush would save the change.
        assert count_values(user, "cores: 4") == {"pmxcfs": 3, "page cache": 3, "disk": 0}
        assert "test your prediction" in user.text
        assert "lost" not in user.text
        await user.press("x")
        assert count_values(user, "erased") == {"pmxcfs": 3, "page cache": 3, "disk": 0}
        assert "test your prediction" not in user.text
        await user.press("x")
        assert count_values(user, "cores: 2") == {"pmxcfs": 3, "page cache": 3, "disk": 3}


@pytest.mark.slow
async def test_values_that_diverged_end_up_equal_with_the_token() -> None:
    async with drive(open_lesson("token"), (80, 24)) as user:
        run = user.workspace.lesson
        while (run.index, run.phase) != (2, Phase.PREDICT):
            await finish_phase(user)
        assert re.findall(r"queue: (\d+)", user.text) == ["4096", "8192"]
        while (run.index, run.phase) != (3, Phase.TASK):
            await finish_phase(user)
        await user.press("d")
        while read_view(user).count("8192") < 2:
            assert run.phase is Phase.TASK, user.text
            await step_without_waiting(user, "right")
        assert "4096" in read_view(user), user.text
        while not run.finished:
            await finish_phase(user)
        assert count_values(user, "memory: 8192")["pmxcfs"] == 3


@pytest.mark.slow
async def test_hung_disk_is_shown_as_the_cause() -> None:
    async with drive(open_lesson("one-disk"), (80, 24)) as user:
        await finish_phase(user)
        assert "blocked" in read_boxes(user, "pmxcfs")[-1]
        [wire] = [line for line in user.lines if "━▶║" in line]
        assert re.search(r"▶[│┃][^│┃]+[│┃]━+▶║", wire), "an unbroken line leads from pmxcfs to the disk"
        assert "hangs" in read_boxes(user, "disk")[-1]
        assert re.search("disk hangs → .*pmxcfs blocked", read_view(user)), user.text


@pytest.mark.slow
async def test_resent_token_shows_no_stages_of_an_earlier_visit() -> None:
    async with drive(open_lesson("lost-packet"), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            await finish_phase(user)
        assert "resends message" not in read_view(user)
        assert "token resent by A" in read_view(user)


@pytest.mark.slow
async def test_headline_counts_the_messages_in_the_send_queue() -> None:
    async with drive(open_lesson("flow-control"), (80, 24)) as user:
        await finish_phase(user)
        assert "send queue 35 packets" in read_view(user), user.text
        assert user.workspace.state.visit.multicast.queued == 35
        await user.press("left")
        assert f"{user.workspace.state.nodes[1].queue} messages must wait" in read_view(user), user.text


@pytest.mark.slow
async def test_answer_keys_open_no_other_view_in_a_step_without_a_question() -> None:
    async with drive(open_lesson("the-problem"), (80, 24)) as user:
        await user.press("a", "c")
        assert user.simulator.page is Page.CLUSTER
        assert not user.workspace.is_comparing


@pytest.mark.slow
async def test_free_choice_of_a_fault_is_in_the_menu_of_a_node() -> None:
    async with drive(open_lesson("quorum"), (80, 24)) as user:
        while user.workspace.lesson.index < 2:
            await finish_phase(user)
        assert "Permission denied" in read_view(user)
        await user.click_text("C pve3")
        assert "Reconnect C" in user.text


@pytest.mark.slow
async def test_one_press_leads_from_a_fault_to_the_new_membership_and_back(tmp_path: Path) -> None:
    path = shutil.copy(TESTS / "activities/lessons/data" / "isolation.toml", tmp_path / "quorum.toml")
    async with drive(open_lesson(str(path)), (80, 24)) as user:
        run = user.workspace.lesson
        fault_ns = run.session.cursor_time_ns
        await step_without_waiting(user, "right")
        assert user.workspace.playback.step.spans[0].state is State.REMOVED
        await user.press("left")
        assert run.session.cursor_time_ns == fault_ns


def test_term_has_the_color_of_its_object() -> None:
    palette = create_palette(LIGHT)
    (line,) = wrap_paragraph(Paragraph("**[token](token)** and [message](C)"), 40, palette)
    colors = {segment.text: segment.style.color for segment in line.render_segments() if segment.style}
    assert colors["token"].triplet == palette.color(Tone.TOKEN).triplet
    assert colors["message"].triplet == palette.color(Tone.SENDER_C).triplet


@pytest.mark.slow
async def test_step_size_follows_the_open_task() -> None:
    async with drive(open_lesson("four-stages")) as user:
        await user.press("m")
        assert user.workspace.playback.step_size is StepSize.HOP
        await user.press("right", "enter")
        assert user.workspace.playback.step_size is StepSize.STEP


@pytest.mark.slow
async def test_headline_follows_the_step(tmp_path: Path) -> None:
    source = TESTS / "activities/lessons/data" / "stalled-disk.toml"
    path = tmp_path / source.name
    path.write_text(source.read_text().replace('"Stall"', '"Stall"\nheadline = "It lasts {value:stall.stall_ns}."'))
    async with drive(open_lesson(str(path))) as user:
        assert "It lasts" not in user.text
        await finish_phase(user)
        assert user.simulator.narration.text == "It lasts 20.0 s."
        await user.press("home")
        assert "It lasts" not in user.text


@pytest.mark.slow
async def test_fault_that_the_task_names_needs_no_dialog(tmp_path: Path) -> None:
    source = TESTS / "activities/lessons/data" / "stalled-disk.toml"
    path = tmp_path / source.name
    path.write_text(source.read_text().replace("Stall the disk on C", "Press {key:fault}, and stall the disk on C"))
    async with drive(open_lesson(str(path))) as user:
        await user.press("x")
        assert user.app.screen is user.simulator
        assert user.workspace.simulation.world.applied[-1].describe() == "stall the disk on node 3 for 20 s"


@pytest.mark.slow
async def test_free_play_lifts_the_freeze_and_returns_to_the_question() -> None:
    async with drive(open_lesson("quorum")) as user:
        position = user.workspace.session.cursor.position
        await user.command("lesson.free")
        await user.press("right", "w")
        assert "step 1 of" not in user.text
        assert user.workspace.session.cursor.position > position
        await user.press("enter")
        assert "step 1 of" in user.text
        assert user.workspace.session.cursor.position == position


@pytest.mark.slow
async def test_course_does_not_skip_ahead_to_a_finished_lesson_that_has_moved() -> None:
    for name in (*TRACKS["protocol"].lessons, "real-recording"):
        ProgressStore().save_solution(name, 1)
    async with drive(TotemvizApp()) as user:
        assert user.simulator.lessons.find_next_lesson().name == TRACKS["failures"].lessons[0]


@pytest.mark.slow
async def test_course_continues_with_the_replacement_of_the_last_lesson() -> None:
    saved = TESTS / "activities/data/progress-format-1/2.3-unfinished" / "partition.json"
    write_private_file(ProgressStore().get_path("partition"), saved.read_text())
    async with drive(TotemvizApp()) as user:
        assert user.simulator.lessons.find_next_lesson().name == "watchdog"


@pytest.mark.slow
@pytest.mark.parametrize("lesson", ["token", ""])
async def test_unreadable_progress_file_is_reported(lesson: str) -> None:
    write_private_file(ProgressStore().get_path("aru"), "{")
    async with drive(open_lesson(lesson) if lesson else TotemvizApp(start_screen=True)) as user:
        await user.wait_until(lambda: "Can't read your progress" in user.text)


@pytest.mark.slow
async def test_finished_comparison_survives_rereading(tmp_path: Path) -> None:
    head, *steps = find_lesson("real-recording").path.read_text().split("[[steps]]")
    path = tmp_path / "ends-with-a-comparison.toml"
    path.write_text("[[steps]]".join([head, *steps[:2]]))
    async with drive(open_lesson(str(path)), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            await finish_phase(user)
        await user.press("r", "r", "r", "escape")
        assert user.simulator.comparison_view is not None


@pytest.mark.slow
async def test_finished_lesson_opens_the_first_unsolved_level_that_it_names() -> None:
    ProgressStore().save_solution("break-resend", 1)
    async with drive(open_lesson("lost-packet"), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            await finish_phase(user)
        assert "press p" in user.text
        assert "p puzzle" in user.lines[-1]
        await user.press("p")
        assert user.app.screen.game.level.name == "break-lost-token"


@pytest.mark.slow
async def test_nodes_disagree_before_the_token_appears() -> None:
    async with drive(open_lesson(FIRST_TRACK[0]), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            assert not re.search("token|◆|FUSE", user.text)
            assert read_view(user).count("»") <= 1, "only the receiver of the delayed packet is marked"
            await finish_phase(user)
        assert "memory: 4096" in user.text
        assert "memory: 8192" in user.text
        assert ["differs" in box for box in read_boxes(user, "pmxcfs")] == [False, True, False]


@pytest.mark.slow
def test_each_level_is_linked_from_a_lesson() -> None:
    assert {level for name in COURSE_ORDER for level in find_lesson(name).levels} == set(PUZZLE_TRACK.lessons)


@pytest.mark.slow
async def test_progress_is_resumed_and_can_be_restarted() -> None:
    async with drive(open_lesson("token")) as user:
        while user.workspace.lesson.index < 1:
            await finish_phase(user)
    async with drive(open_lesson("token")) as user:
        assert "step 2 of" in user.text
        await user.command("lessons")
        await user.press("r")
        assert "step 1 of" in user.text


async def test_opening_another_run_saves_the_position_in_the_lesson() -> None:
    async with drive(open_lesson("token")) as user:
        run = user.workspace.lesson
        while run.phase is not Phase.TASK:
            await finish_phase(user)
        start = run.progress_key, run.session.moment
        await user.press("right")
        assert run.progress_key == start[0] and run.session.moment > start[1]
        user.workspace.open(started())
        assert ProgressStore().resume(run.lesson).session.moment == run.session.moment


@pytest.mark.slow
async def test_challenge_hides_the_cause_until_it_is_solved() -> None:
    async with drive(open_lesson("challenge-1")) as user:
        assert user.simulator.page is Page.LOG
        for key in "1", "2", "3", "y":
            await user.press(key)
            assert user.simulator.page is Page.LOG
        for command_id in "filter", "compare.choose", "compare.next", "tab.events", "branches":
            await user.command(command_id)
            assert (user.simulator.page, user.app.screen) == (Page.LOG, user.simulator)
        assert not user.simulator.narration.text.startswith(("A ", "B ", "C "))
        await user.press("tab")
        assert "pvecm status" in user.text
        while not user.workspace.lesson.finished:
            await finish_phase(user)
        end_ns = user.workspace.session.cursor_time_ns
        await user.press("enter")
        await user.click_text("As it happened")
        assert (user.workspace.lesson, user.simulator.page) == (None, Page.CLUSTER)
        assert user.workspace.session.cursor_time_ns < end_ns
        assert user.workspace.session.demo_end_ns == end_ns


@pytest.mark.slow
async def test_solved_challenge_shows_its_guests_and_quorum() -> None:
    async with drive(open_lesson("challenge-21")) as user:
        await finish_phase(user)
        await user.press("1")
        assert user.text.count("VM 130") >= 2
        assert "votes" in user.text


@pytest.mark.slow
async def test_a_repair_runs_the_outage_again_and_compares_the_downtime() -> None:
    async with drive(open_lesson("challenge-15"), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            await finish_phase(user)
        await user.press("enter", "enter")
        await user.click_text("Add a QDevice")
        original, link, qdevice = (line for line in user.lines if "guests down" in line)
        assert original.count("█") == link.count("█") > qdevice.count("█")
        assert "✗ no help" in link and "✓ helps" in qdevice, user.text
        await user.press("w")
        assert user.workspace.state.qdevice is not None


@pytest.mark.slow
async def test_numbered_files_are_named_without_their_placeholder() -> None:
    async with drive(open_lesson("flow-control")) as user:
        while (user.workspace.lesson.index, user.workspace.lesson.phase) != (1, Phase.TASK):
            await finish_phase(user)
        assert "qemu-server/103.conf and 39 more" in user.text
