"""Helpers for the tests of saved runs."""

from pathlib import Path

from totemviz.events.events import Intervened
from totemviz.protocols.totem.effects import TokenReceived
from totemviz.session.talks.chapter_viewer import create_viewer, show_step
from totemviz.units import SECOND, Duration

FORMAT_4 = Path(__file__).parent / "data" / "format-4"


def list_actions(branch):
    """Return the time in seconds and the name of each action that a replay has applied."""
    events = [event for event in branch.timeline if isinstance(event.body, Intervened)]
    return [
        (event.time_ns / SECOND, each.action_name) for event, each in zip(events, branch.world.applied, strict=True)
    ]


def list_token_arrivals(timeline):
    """Return a line for every 100th arrival of the token and for the last one, with its time, node, ring, and `seq`."""
    arrivals = [event for event in timeline if isinstance(event.body, TokenReceived)]
    return [
        f"{event.time_ns} ns, node {event.node}, ring {event.body.ring_id}, seq {event.body.seq}"
        for event in (*arrivals[::100], arrivals[-1])
    ]


def list_slides(session):
    """Return a line for each slide of a talk, with the number of its chapter, its time, and its headline."""
    lines = []
    for number, chapter in enumerate(session.talk.chapters, start=1):
        viewer = create_viewer(session, chapter)
        for index in chapter.slide_indexes:
            headline = show_step(viewer, chapter, index).headline[0]
            lines.append(f"{number} {Duration(chapter.steps[index].moment.time_ns)} {headline}")
    return lines


def read_lines(name):
    """Return the lines that version 3.0 produced with one of the functions above."""
    return (FORMAT_4 / name).read_text(encoding="utf-8").splitlines()
