"""Tests that slides and other exports contain only what they show."""

import asyncio
import re
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.commands import run_totemviz
from tests.examples.talk_script import Lecturer
from tests.tiers import IS_NIGHTLY
from tests.tui.harness import drive
from tests.tui.slide_reader import read_headlines, read_saved_run
from totemviz.events.events import Intervened
from totemviz.jobs import run_job
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.session.talk import Look
from totemviz.session.undo import redo, start_over_job, undo_job, what_if_job
from totemviz.sim.interventions import WriteFile
from totemviz.sim.scenario import ClusterSpec, Scenario, build_cluster_conf
from totemviz.sim.scenario_files import dump_scenario, load_scenario_text
from totemviz.tui.app import TotemvizApp
from totemviz.tui.headless.recorder import record_slides
from totemviz.tui.talk.slides import render_slides_job
from totemviz.units import MS, SECOND, Duration

MARKER = re.compile(r"MARK\d+X")


def write_marker(number: int, **fields) -> WriteFile:
    return WriteFile(node=1, path=f"MARK{number}X", content=f"MARK{number}X", **fields)


class MarkingLecturer(Lecturer):
    """Puts a new marker into each action, and into each other text that no slide shows. Each method is a move."""

    def __init__(self) -> None:
        planned = write_marker(1, at=Duration(3 * SECOND))
        scenario = Scenario(description="MARK0X", cluster=ClusterSpec(nodes=2), interventions=(planned,))
        self.session = restore_session(scenario, build_cluster_conf(scenario))
        self.look = Look()
        self.numbers = iter(range(2, 1000))

    def play(self, moves: list[str]) -> MarkingLecturer:
        for move in moves:
            with suppress(ValueError):  # The app refuses such a move too, as when there is nothing to undo.
                getattr(self, move)()
        return self

    def make_marker(self) -> str:
        return f"MARK{next(self.numbers)}X"

    def write(self):
        self.act(write_marker(next(self.numbers)))

    def step(self):
        self.stepper.forward()

    def wait(self):
        self.session.advance(600 * MS)

    def back(self):
        self.session.seek(self.session.cursor.position - 5, 0)

    def undo(self):
        run_job(undo_job(self.session))

    def redo(self):
        redo(self.session)

    def what_if(self):
        for action in self.session.world.applied[:1]:
            run_job(what_if_job(self.session, action.after_event + 1))

    def fork(self):
        run_job(self.session.fork_job(self.make_marker()))

    def switch(self):
        branches = self.session.branches
        self.session.switch_branch(branches[branches.index(self.session.branch) - 1])

    def start_over(self):
        run_job(start_over_job(self.session))

    def set_breakpoint(self):
        self.session.add_breakpoint(f'log("{self.make_marker()}")')

    def change_view(self):
        views = ("cluster", "events", "timeline", "sequence", "files")
        self.look = Look(views[(views.index(self.look.view) + 1) % len(views)], node=1)

    def chapter(self):
        chapter = self.list_drafts()[0].chapter
        self.add(replace(chapter, title="A chapter", steps=chapter.steps[-3:]))

    def hide(self):
        """Hide the last slide of the last chapter."""
        for chapter in self.session.talk.chapters[-1:]:
            for index in chapter.slide_indexes[1:][-1:]:
                hidden = chapter.steps[index]._replace(is_hidden=True, note=self.make_marker())
                self.session.talk = self.session.talk.with_edited(chapter.with_step(index, hidden))

    def delete(self):
        for chapter in self.session.talk.chapters[:1]:
            self.session.deleted_chapters.append((0, replace(chapter, title=self.make_marker())))
            self.session.talk = self.session.talk.without(chapter)


MOVES = [
    *("write", "step", "chapter") * 3,
    *("wait", "back", "undo", "redo", "what_if", "fork", "switch", "start_over"),
    *("set_breakpoint", "change_view", "hide", "delete"),
]


def list_leading_actions(session) -> list[list[tuple]]:
    """Return the actions up to the last slide of each chapter, as the chapter's events have them."""
    pasts = (
        chapter.branch.timeline[: chapter.steps[chapter.slide_indexes[-1]].moment.event_id + 1]
        for chapter in session.talk.chapters
    )
    return [[event for event in past if isinstance(event.body, Intervened)] for past in pasts]


def list_slides(session) -> list[tuple]:
    return [
        (chapter.title, chapter.look, chapter.steps[index])
        for chapter in session.talk.chapters
        for index in chapter.slide_indexes
    ]


def reopen(html: str):
    session = restore_session(*load_scenario_text(read_saved_run(html), Path("talk.toml")))
    assert not session.warning
    return session


def check_slides(session, html: str) -> None:
    """Check that the slides have only the markers that lead to them, and that their run opens as the same talk."""
    actions = list_leading_actions(session)
    linked, _ = load_scenario_from_share_string(re.search(r'href="page(#[^"]+)"', html)[1])
    handed_out = re.sub(r'href="[^"]*"', "", html) + read_saved_run(html) + dump_scenario(linked)
    assert set(MARKER.findall(handed_out)) == set(MARKER.findall(str(actions)))
    reopened = reopen(html)
    assert list_slides(reopened) == list_slides(session)
    assert list_leading_actions(reopened) == actions
    for branch in reopened.branches:
        ends = [chapter.steps[-1].moment for chapter in reopened.talk.chapters if chapter.branch is branch]
        assert branch.world.now_ns == max(ends).time_ns


@pytest.mark.slow
@settings(max_examples=120 if IS_NIGHTLY else 6)
@given(st.lists(st.sampled_from(MOVES), min_size=8, max_size=20))
@example(["change_view", "write", "step", "write", "chapter", "hide", "set_breakpoint", "fork"])
def test_slides_have_a_marker_only_if_its_action_leads_to_a_slide(moves):
    lecturer = MarkingLecturer().play(moves)
    if not lecturer.session.has_talk:
        lecturer.chapter()
    html = asyncio.run(record_slides(lecturer.session, "page")).html
    check_slides(lecturer.session, html)
    assert read_headlines(asyncio.run(record_slides(reopen(html))).html) == read_headlines(html)


@pytest.mark.parametrize(
    "moves",
    [
        "write step undo chapter",
        "write chapter step write back write chapter step write",
        "write step write step what_if chapter",
        "write step write chapter hide",
    ],
)
def test_slides_leave_out_undone_later_and_hidden_actions(moves):
    session = MarkingLecturer().play(moves.split()).session
    check_slides(session, run_job(render_slides_job(session, Look(), "page")).html)


def test_chapters_still_share_the_events_before_a_fork():
    session = MarkingLecturer().play(["write", "step", "chapter", "fork", "fork", "write", "chapter"]).session
    parent, child = reopen(run_job(render_slides_job(session, Look())).html).branches
    assert (child.parent, child.forked_at) == (parent, session.branch.parent.forked_at)


@pytest.mark.slow
def test_a_run_without_chapters_ends_with_its_last_slide(monkeypatch):
    monkeypatch.setattr("totemviz.tui.talk.slides.MAX_CHAPTER_STEPS", 2)
    session = MarkingLecturer().play(["write", "undo", "write"]).session
    html = run_job(render_slides_job(session, Look())).html
    assert set(MARKER.findall(html + read_saved_run(html))) == {"MARK3X"}
    assert read_headlines(run_job(render_slides_job(reopen(html), Look())).html) == read_headlines(html)


@pytest.mark.slow
async def test_an_animation_has_no_later_action_and_no_branch_name_and_sharing_warns(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    session = MarkingLecturer().play(["write", "step", "fork"]).session
    session.branch.is_what_if = True  # It keeps its name.
    end = session.moment
    session.intervene(write_marker(9))
    session.seek_exactly(end)
    session.panel = "events"
    async with drive(TotemvizApp(session), size=(120, 40)) as user:
        assert set(MARKER.findall(user.text)) == {"MARK2X", "MARK3X", "MARK9X"}
        user.simulator.action_export_animation()
        await user.settle()
        await user.press("enter", "enter", "enter")
        await user.wait_until(Path("animation.svg").exists)
        await user.settle()
        assert (session.moment, "MARK3X" in user.text) == (end, True)
        user.simulator.action_share()
        await user.settle()
        assert "all branches" in user.text
    assert set(MARKER.findall(Path("animation.svg").read_text(encoding="utf-8"))) == {"MARK2X"}


@pytest.mark.slow
def test_only_the_share_string_has_an_undone_action(tmp_path):
    session = MarkingLecturer().play(["write", "step", "undo", "write", "wait"]).session
    (tmp_path / "run.toml").write_text(dump_scenario(serialize_session(session)), encoding="utf-8")
    outputs = "--transcript --out out/run --pcap out/pcap --logs out --export-db 1 out/db --timeline out/t.svg"
    (tmp_path / "out").mkdir()
    result = run_totemviz("export", "run.toml", *outputs.split(), "--for", "2900ms", cwd=tmp_path)
    files = [path.read_text(encoding="latin-1") for path in (tmp_path / "out").iterdir()]
    assert set(MARKER.findall(" ".join([result.stdout, *files]))) == {"MARK3X"}
    shared = run_totemviz("export", "run.toml", "--share", cwd=tmp_path)
    assert "MARK2X" in dump_scenario(load_scenario_from_share_string(shared.stdout)[0])
    assert "all branches" in shared.stderr


def test_an_exported_database_has_no_remains_of_a_deleted_file(tmp_path):
    faults = ("write node=1 path=a content=MARK1X size_kib=20 at=2s", "delete node=1 path=a at=2100ms")
    arguments = [word for fault in faults for word in ("--fault", fault)]
    arguments += ["--nodes", "1", "--no-ha", "--for", "2200ms", "--export-db", "1", "db"]
    assert run_totemviz("export", *arguments, cwd=tmp_path).returncode == 0
    content = (tmp_path / "db").read_bytes()
    assert (b"__version__" in content, b"MARK1X" in content, b"#" * 100 in content) == (True, False, False)
