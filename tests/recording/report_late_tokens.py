"""The `python -m tests.recording.report_late_tokens DIRECTORY...` command, which reports the late tokens in captures.

Each capture is analyzed by itself, and together with another capture from the same period. The key files in the
directory are used for decryption.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path

from totemviz.cli.output import print_line
from totemviz.narration.event_text import describe_event
from totemviz.narration.formatting import format_wall_time
from totemviz.session.input_loading import InputOpener, Inputs
from totemviz.state.cluster import ClusterState
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace.events import UNKNOWN, CaptureGap, NodeSilent, RunStarted


def describe_capture(inputs: Inputs) -> Iterator[str]:
    """Yield the diagnosis, the clock warnings, and each anomaly and membership with its time."""
    yield inputs.build_report().headline
    yield from inputs.recording.summary.warnings
    notable_events, state = inputs.recording.notable_events, ClusterState()
    state.apply(notable_events[0])
    reported = [
        event for event in notable_events if isinstance(event.body, NodeSilent | CaptureGap | MembershipInstalled)
    ]
    for _, events in groupby(reported, lambda event: getattr(event.body, "ring_id", event.id)):
        event = next(events)
        back_ns = getattr(event.body, "until_ns", UNKNOWN)
        heard_again = f", heard again at {format_wall_time(state, back_ns)}" if back_ns != UNKNOWN else ""
        description = describe_event(event, state).removesuffix(" (inferred)")
        yield f"{format_wall_time(state, event.time_ns)} {description}{heard_again}"


def _get_time_range(inputs: Inputs) -> tuple[int, int]:
    started = inputs.timeline[0].body
    assert isinstance(started, RunStarted)
    return started.epoch_ns, started.epoch_ns + inputs.timeline[-1].time_ns


def describe_directory(folder: Path) -> Iterator[tuple[str, list[str]]]:
    """Yield (file names, description) for each capture and for each pair that overlaps in time."""
    keys = [str(path) for path in sorted(folder.iterdir()) if path.suffix == ".key" or path.name == "authkey"]
    earlier: list[tuple[Path, int, int]] = []
    with InputOpener() as opener:
        for path in sorted(folder.glob("*.pcap*")):
            inputs = opener.open_inputs([str(path), *keys])
            yield path.name, [*describe_capture(inputs)]
            begun_ns, ended_ns = _get_time_range(inputs)
            for other in [
                candidate for candidate, *span_ns in earlier if span_ns[0] < ended_ns and begun_ns < span_ns[1]
            ][:1]:
                yield (
                    f"{other.name} {path.name}",
                    [*describe_capture(opener.open_inputs([str(other), str(path), *keys]))],
                )
            earlier.append((path, begun_ns, ended_ns))


if __name__ == "__main__":
    for name in sys.argv[1:]:
        for files, lines in describe_directory(Path(name)):
            print_line(f"== {files}")
            for line in lines:
                print_line(f"   {line}")
