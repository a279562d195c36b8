"""Converts a talk to and from the form in which it is saved.

Every step is saved, so that a later version that stops at other steps still shows the same talk. A step is saved as a
time and a place among the events of that time. Unlike an event ID, that stays valid if the simulator adds events
elsewhere.
"""

from collections.abc import Mapping
from dataclasses import replace

from totemviz.model.steps.layers import Picture
from totemviz.model.steps.sizes import StepSize
from totemviz.model.steps.step import Moment
from totemviz.session.branches import Branch
from totemviz.session.talk import Chapter, KeptStep, Look, Talk
from totemviz.sim.saved_talk import SavedChapter, SavedStep, SavedTalk
from totemviz.units import Duration


def serialize_talk(talk: Talk) -> SavedTalk:
    """Return a talk in the form in which it is saved. `restore_talk` reverses this."""
    return SavedTalk(title=talk.title, author=talk.author, chapters=tuple(map(_serialize_chapter, talk.chapters)))


def _serialize_chapter(chapter: Chapter) -> SavedChapter:
    assert chapter.branch is not None
    look = chapter.look
    return SavedChapter(
        title=chapter.title,
        note=chapter.note,
        branch=chapter.branch.name,
        view=look.view,
        picture=look.picture.value,
        step_size=look.step_size.value,
        inspector=look.has_inspector,
        node=look.node,
        ends_demo=chapter.ends_demo,
        steps=tuple(_serialize_step(step, chapter.branch) for step in chapter.steps),
    )


def _serialize_step(step: KeptStep, branch: Branch) -> SavedStep:
    time_ns, event_id = step.moment
    events = event_id - branch.timeline.position_at(time_ns - 1)
    return SavedStep(time=Duration(time_ns), events=events, hidden=step.is_hidden, note=step.note)


def restore_talk(saved: SavedTalk, branches_by_name: Mapping[str, Branch]) -> Talk:
    """Return the talk of a valid saved session whose branches have been replayed."""
    chapters = (_restore_chapter(chapter, branches_by_name[chapter.branch]) for chapter in saved.chapters)
    return Talk(saved.title, saved.author, tuple(chapters))


def _restore_chapter(saved: SavedChapter, branch: Branch) -> Chapter:
    look = Look(saved.view, Picture(saved.picture), StepSize(saved.step_size), saved.inspector, saved.node)
    steps = tuple(_restore_step(step, branch) for step in saved.steps)
    lacks_events = any(
        _serialize_step(step, branch) != saved_step for step, saved_step in zip(steps, saved.steps, strict=True)
    )
    return Chapter(saved.title, branch, look, steps, saved.note, saved.ends_demo, might_differ=lacks_events)


def _restore_step(saved: SavedStep, branch: Branch) -> KeptStep:
    time_ns = int(saved.time)
    timeline = branch.timeline
    event_id = min(timeline.position_at(time_ns - 1) + saved.events, timeline.position_at(time_ns))
    return KeptStep(Moment(time_ns, event_id), saved.hidden, saved.note)


def flag_unconfirmed_chapters(talk: Talk, confirmed_ns: Mapping[Branch, int]) -> Talk:
    """Set `might_differ` on each chapter that ends after the time up to which its branch is known to be unchanged."""
    return talk.with_chapters(
        replace(chapter, might_differ=True)
        if chapter.branch is not None and chapter.steps[-1].moment.time_ns > confirmed_ns[chapter.branch]
        else chapter
        for chapter in talk.chapters
    )
