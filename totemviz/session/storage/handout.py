"""The *handout*, which is the saved run that slides embed. It has only the actions that lead to a slide.

It is built from the chapters instead of by filtering a saved run, so a new field of the session can't leak into it.
"""

from dataclasses import replace as replace_fields

from msgspec.structs import replace

from totemviz.model.steps.step import Moment
from totemviz.session.branches import MAIN_BRANCH_NAME, Branch
from totemviz.session.simulation import Simulation
from totemviz.session.storage.talk_storage import serialize_talk
from totemviz.session.talk import Chapter, Talk
from totemviz.sim.scenario import SavedBranch, SavedSession, Scenario, embed_conf
from totemviz.units import Duration


def trim_chapter(chapter: Chapter) -> Chapter:
    """Return a copy of a chapter that ends with its last slide, and has no notes on its hidden steps."""
    steps = chapter.steps[: chapter.slide_indexes[-1] + 1]
    return replace_fields(
        chapter,
        steps=tuple(step._replace(note="") if step.is_hidden else step for step in steps),
        ends_demo=chapter.ends_demo and len(steps) == len(chapter.steps),
    )


def create_handout(session: Simulation, talk: Talk) -> Scenario:
    """Return a saved run that opens as `talk`, which has one or more trimmed chapters on the branches of `session`.

    Each branch ends with its last step in the talk. It gets a new name, because its own can quote any action.
    """
    ends: dict[Branch, Moment] = {}
    names: dict[Branch | None, str] = {}
    for number, chapter in enumerate(talk.chapters, start=1):
        assert chapter.branch is not None
        end = chapter.steps[-1].moment
        ends[chapter.branch] = max(end, ends.get(chapter.branch, end))
        names.setdefault(chapter.branch, f"chapter {number}")
    root, *others = (branch for branch in session.branches if branch in ends)  # A parent precedes its children.
    names[root] = MAIN_BRANCH_NAME

    main = _cut_branch(root, ends[root])
    branches = [replace(main, interventions=(), host_model=None)]
    for branch in others:
        parent, forked_at = _find_fork(branch, ends)
        saved = _cut_branch(branch, ends[branch])
        seed = None if branch.scenario.seed == root.scenario.seed else branch.scenario.seed
        branches.append(
            replace(saved, name=names[branch], parent=names[parent or root], forked_at=forked_at, seed=seed)
        )

    saved_talk = serialize_talk(talk)
    chapters = tuple(
        replace(saved, branch=names[chapter.branch])
        for saved, chapter in zip(saved_talk.chapters, talk.chapters, strict=True)
    )
    saved_session = SavedSession(
        current=chapters[0].branch,
        branches=tuple(branches),
        panel=chapters[0].picture,
        talk=replace(saved_talk, chapters=chapters),
    )
    scenario = replace(root.scenario, description="", interventions=main.interventions, session=saved_session)
    return embed_conf(scenario, session.conf)


def _cut_branch(branch: Branch, end: Moment) -> SavedBranch:
    """Return a branch that stops at `end`, without its name and its parent."""
    return SavedBranch(
        position=end.event_id,
        position_time=Duration(branch.timeline[end.event_id].time_ns),
        cursor_time=Duration(end.time_ns),
        until=Duration(end.time_ns),
        host_model=branch.scenario.host_model,
        interventions=tuple(action for action in branch.world.applied if action.after_event < end.event_id),
    )


def _find_fork(branch: Branch, ends: dict[Branch, Moment]) -> tuple[Branch | None, int]:
    """Return an ancestor in `ends` and the ID of the last event that it can share with a branch, or else (None, -1)."""
    forked_at = branch.forked_at
    ancestor = branch.parent
    while ancestor is not None:
        if ancestor in ends and forked_at <= min(ends[ancestor].event_id, ends[branch].event_id):
            return ancestor, forked_at
        forked_at = min(forked_at, ancestor.forked_at)
        ancestor = ancestor.parent
    return None, -1
