"""Tests that the figures of "How it works" are current and true, and that their links open the right moments."""

from pathlib import Path

import pytest

from tests.manual.figures.catalog import FIGURES, IMAGES, record_steps, render_figure_files
from tests.manual.figures.drawing import WIDE
from tests.manual.figures.story import VM_100, A, Story
from tests.manual.reference import DOCS
from tests.tiers import mark_all_but
from totemviz.model.steps.layers import Picture
from totemviz.session.pictures import choose_opening_picture
from totemviz.session.storage.serialize import restore_session
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.views.cluster.panels.kept_copies import COPIES
from totemviz.web.figures import FIGURE, list_share_strings

NIGHTLY_FIGURES = {"fencing", "hung-disk", "dial"}
"""These simulate minutes of an HA cluster. Of such figures, CI draws only `failover`."""


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(FIGURES.keys() - NIGHTLY_FIGURES, FIGURES, pytest.mark.nightly))
def test_figure_is_current_and_its_links_open_its_steps(name: str, exhaustive: bool) -> None:
    """Each link replays its simulation, so CI opens only the second one. The nightly tier opens all of them."""
    steps = record_steps(name)
    files = render_figure_files(name, steps)
    stale = [path.name for path, text in files.items() if path.read_text(encoding="utf-8") != text]
    assert stale == [], "run: poe update-pictures"
    links = list(zip(steps, list_share_strings(IMAGES / f"{name}.svg"), strict=True))
    for step, link in links if exhaustive else [links[1]]:
        session = restore_session(*load_scenario_from_share_string(link))
        assert not session.restore_warning
        assert name != "four-stages" or choose_opening_picture(session) is Picture.RING
        assert (session.timeline[session.cursor.position], session.cursor_time_ns) == (step.event, step.event.time_ns)


@pytest.mark.parametrize("page", sorted((DOCS / "how-it-works").glob("*.md")), ids=lambda page: page.name)
def test_every_picture_in_the_introduction_is_a_figure(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    names = [Path(figure["stem"]).name for figure in FIGURE.finditer(text)]
    assert len(names) == text.count("![") > 0
    assert names == [name for name, script in FIGURES.items() if script.__module__.endswith(f".{page.stem}")]


@pytest.mark.slow
def test_step_with_a_false_claim_or_an_invisible_focus_is_refused() -> None:
    story = Story()
    story.start(VM_100)
    story.step("A has the token.", "token.node == A")
    with pytest.raises(AssertionError, match=r"Claim 2 .*: B has the token"):
        story.step("B has the token.", True, "token.node == B")
    with pytest.raises(AssertionError, match="doesn't show"):
        story.step("A keeps a copy.", True, focus=[(COPIES, A)])
    assert [step.drawings[WIDE].outlines for step in story.steps] == [[]]
