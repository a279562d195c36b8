"""Names the steps at which a lesson stops, and checks them against the steps that it exists to teach."""

import tomllib
from collections.abc import Iterator
from dataclasses import replace

from tests.paths import TESTS
from totemviz.events.events import get_event_kind
from totemviz.model.steps.step import Moment, Step
from totemviz.session.session import Session
from totemviz.session.stepper import Stepper

EXPECTED_STOPS = tomllib.loads((TESTS / "activities/lessons/data" / "expected_stops.toml").read_text())


def name_stop(step: Step, session: Session) -> str:
    """Return the kind of a step and its state or event, such as "begins removed" or "visit token_passed"."""
    subject = step.spans[0].state if step.spans else get_event_kind(session.timeline[step.moment.event_id].body)
    return f"{step.kind} {subject}"


def iter_playback_stops(stepper: Stepper, start: Moment) -> Iterator[tuple[str, list[str]]]:
    """Yield the name and the headline of each step that playback shows between `start` and the cursor."""
    end = stepper.session.moment
    viewer = stepper.session.create_viewer()
    viewer.seek(start.event_id, start.time_ns)
    playback = replace(stepper, session=viewer, skips_idle_ring=True)
    for step in playback.iter_steps(end.time_ns + 1):
        if step.moment <= end:
            yield name_stop(step, viewer), playback.headline


def assert_stops_include(stops: list[str], expected: list[str]) -> None:
    """Check that the expected stops occur in order, with any other stops between them."""
    remaining = iter(stops)
    assert [stop for stop in expected if stop not in remaining] == [], ", ".join(stops)
