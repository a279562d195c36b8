"""Who was late: ``python -m tests.replay.late FOLDER…`` says it of every capture there, alone and with its neighbour.

Neighbours are captures of the same minutes. The keys that lie in the folder open them.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path

from totemviz.cli.output import say
from totemviz.narration.event_text import sentence
from totemviz.narration.formatting import wall_time
from totemviz.session.inputs import Files, Opener
from totemviz.state.cluster import ClusterView
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace.events import UNKNOWN, NodeSilent, NotRecorded, RunStarted


def story(given: Files) -> Iterator[str]:
    """The verdict, whose clock was wrong, and each trouble and ring with its time."""
    yield given.report().headline
    yield from given.recording.summary.warnings
    news, view = given.recording.news, ClusterView()
    view.apply(news[0])
    told = [event for event in news if isinstance(event.body, NodeSilent | NotRecorded | MembershipInstalled)]
    for _, events in groupby(told, lambda event: getattr(event.body, "ring_id", event.id)):
        event = next(events)
        back_ns = getattr(event.body, "until_ns", UNKNOWN)
        again = f", heard again at {wall_time(view, back_ns)}" if back_ns != UNKNOWN else ""
        yield f"{wall_time(view, event.time_ns)} {sentence(event, view).removesuffix(' (inferred)')}{again}"


def _span(given: Files) -> tuple[int, int]:
    started = given.timeline[0].body
    assert isinstance(started, RunStarted)
    return started.epoch_ns, started.epoch_ns + given.timeline[-1].time_ns


def stories(folder: Path) -> Iterator[tuple[str, list[str]]]:
    """Of each capture in a folder, and of each two of the same minutes."""
    keys = [str(path) for path in sorted(folder.iterdir()) if path.suffix == ".key" or path.name == "authkey"]
    before: list[tuple[Path, int, int]] = []
    with Opener() as opener:
        for path in sorted(folder.glob("*.pcap*")):
            given = opener.files([str(path), *keys])
            yield path.name, [*story(given)]
            begun_ns, ended_ns = _span(given)
            for other in [one for one, *span_ns in before if span_ns[0] < ended_ns and begun_ns < span_ns[1]][:1]:
                yield f"{other.name} {path.name}", [*story(opener.files([str(other), str(path), *keys]))]
            before.append((path, begun_ns, ended_ns))


if __name__ == "__main__":
    for name in sys.argv[1:]:
        for files, lines in stories(Path(name)):
            say(f"== {files}")
            for line in lines:
                say(f"   {line}")
