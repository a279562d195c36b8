"""The division of a file into the outputs of several commands.

People paste several outputs one after another. Each has its own order, and two of them can repeat the same lines.
"""

from collections.abc import Iterator
from itertools import groupby, pairwise

from totemviz.recording.logs.log_line import LogLine
from totemviz.sentinels import NO_TIME
from totemviz.units import SECOND

_MIN_BACKWARD_RATIO = 4
"""An output is in reverse order if the ratio of backward to forward time steps exceeds this value."""


def split_outputs(lines: list[LogLine]) -> Iterator[list[LogLine]]:
    """Yield the lines of each output in a file, oldest first.

    An output ends at a separator, or where the time of a host runs backward by more than a second.
    """
    for _, group in groupby(lines, key=lambda line: line.separator_count):
        section = list(group)
        if _is_newest_first(section):
            section.reverse()
        output: list[LogLine] = []
        latest_ns: dict[str, int] = {}
        for line in section:
            if line.time_ns != NO_TIME:
                # A clock can be wrong after a boot, so a jump at a boot marker doesn't end the output.
                runs_backward = line.time_ns < latest_ns.get(line.host, NO_TIME) - SECOND
                if runs_backward and not output[-1].is_boot_marker:
                    yield output
                    output = []
                    latest_ns.clear()
                latest_ns[line.host] = line.time_ns
            output.append(line)
        yield output


def _is_newest_first(lines: list[LogLine]) -> bool:
    """Return whether the time mostly runs backward, as in the output of `journalctl -r`."""
    times_ns = [line.time_ns for line in lines if line.time_ns != NO_TIME]
    backward = sum(second_ns < first_ns for first_ns, second_ns in pairwise(times_ns))
    forward = sum(second_ns > first_ns for first_ns, second_ns in pairwise(times_ns))
    return backward > _MIN_BACKWARD_RATIO * forward
