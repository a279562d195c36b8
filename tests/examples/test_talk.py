"""The bundled talk is current, and it teaches what its description promises."""

import pytest

from tests.examples.talk_script import render_talk
from totemviz.events.status import State
from totemviz.examples.demos import find_talk_path
from totemviz.session.storage.serialize import restore_session
from totemviz.session.talks.chapter_viewer import create_viewer, show_step
from totemviz.sim.scenario_files import load_scenario

SECONDS_PER_SLIDE = 20


@pytest.mark.slow
def test_the_talk_is_current():
    assert find_talk_path().read_text(encoding="utf-8") == render_talk(), "run: poe update talk"


@pytest.mark.slow
def test_the_talk_covers_its_topics_in_about_15_minutes():
    session = restore_session(*load_scenario(find_talk_path()))
    assert not session.warning
    states = []
    for chapter in session.talk.chapters:
        viewer = create_viewer(session, chapter)
        assert all(show_step(viewer, chapter, index).step for index in range(len(chapter.steps)))
        start_ns = chapter.steps[0].moment.time_ns
        states.append({span.state for span in viewer.cursor.state.spans if span.start_ns >= start_ns})
    order, loss, membership, cascade, _ = states
    assert State.MESSAGE_RESENT in loss - order
    assert State.REMOVED in membership - loss
    assert {State.PMXCFS_BLOCKED, State.FENCED} <= cascade - membership
    slide_count = sum(len(chapter.slide_indexes) for chapter in session.talk.chapters)
    assert 13 <= slide_count * SECONDS_PER_SLIDE / 60 <= 17
