"""The commands that move the cursor to a time, an event, or the next problem."""

import re
from collections.abc import Callable, Iterable
from functools import partial

from totemviz.session.simulation import Simulation
from totemviz.tui.widgets.dialogs import PromptDialog, PromptField
from totemviz.tui.workspace.state import Workspace
from totemviz.units import TIME_OF_DAY_PATTERN, Duration, parse_time_of_day

GO_TO_HELP = """\
Enter a time (12.3s or 00:51:38), an offset (+2s or -500ms), an event number (#1204), or words to search for. To \
search backward, prefix the text with a minus sign."""

_MINUTES_AND_SECONDS = re.compile(r"(\d+):([0-5]\d)(\.\d+)?")
_TIME_OR_OFFSET = re.compile(r"[+-]?\d.*")
_EVENT_NUMBER = re.compile(r"#\d+")


def seek_to_problem(workspace: Workspace, times_ns: Iterable[int], direction: int) -> None:
    """Move the cursor to the next or previous problem, or show a notice if there is none.

    Args:
        workspace: The workspace whose cursor moves.
        times_ns: The virtual times at which problems begin, in any order.
        direction: 1 to search after the cursor, or -1 to search before it.
    """
    now_ns = workspace.session.cursor_time_ns
    is_forward = direction > 0
    if is_forward:
        target_ns = min((time_ns for time_ns in times_ns if time_ns > now_ns), default=None)
    else:
        target_ns = max((time_ns for time_ns in times_ns if time_ns < now_ns), default=None)
    if target_ns is not None:
        workspace.playback.seek_to_time(target_ns)
    elif is_forward and workspace.session.can_intervene:
        play = workspace.keymap.describe("play")
        workspace.show_notice(f"No later problem has been simulated yet. Press {play} to run the simulation.")
    else:
        workspace.show_notice(f"No problems were found {'after' if is_forward else 'before'} this point.")


def prompt_for_target(workspace: Workspace) -> None:
    """Ask the user for a time, an offset, an event number, or search words, and move the cursor there."""
    workspace.show_dialog(
        PromptDialog("Go to", [PromptField(GO_TO_HELP)], partial(_parse_target, workspace), "go"), lambda go: go()
    )


def _parse_target(workspace: Workspace, target: str) -> Callable[[], None]:
    """Parse the text of the "Go to" prompt, and return a function that moves the cursor there.

    `target` is a time (`12.3s` or `00:51:38`), an offset (`+2s` or `-500ms`), an event number that counts from 1
    (`#1204`), or words to search for. A minus sign in front of the words searches backward. In a simulation,
    `1:03` means 63 seconds.

    Raises:
        ValueError: The target is invalid, or no event matches it.
    """
    session = workspace.session
    run = workspace.state.run
    if workspace.state.is_simulated and (match := _MINUTES_AND_SECONDS.fullmatch(target)):
        minutes, seconds, fraction = match.groups(default="")
        target = f"{60 * int(minutes) + int(seconds)}{fraction}s"
    if re.fullmatch(TIME_OF_DAY_PATTERN, target) and run is not None:
        time_ns = session.resolve_time_of_day_ns(run.to_run_time_ns(parse_time_of_day(target)))
        return partial(workspace.playback.seek_by, time_ns - session.cursor_time_ns)
    if _TIME_OR_OFFSET.fullmatch(target):
        return partial(workspace.playback.seek_by, _parse_distance_ns(target, session.cursor_time_ns))
    if _EVENT_NUMBER.fullmatch(target):
        number = int(target.removeprefix("#"))
        if not 1 <= number <= len(session.timeline):
            raise ValueError(f"There is no event {target}. The last event is #{len(session.timeline)}.")
        return partial(workspace.playback.seek_to_event, number - 1)
    return partial(workspace.playback.seek_to_event, _search(workspace, target))


def _parse_distance_ns(target: str, now_ns: int) -> int:
    """Return how far a time or a signed offset is ahead of `now_ns`. A number without a unit means seconds."""
    duration = target.lstrip("+-")
    if re.fullmatch(r"\d+(\.\d+)?", duration):
        duration += "s"
    duration_ns = int(Duration.parse(duration))
    if target.startswith("+"):
        return duration_ns
    if target.startswith("-"):
        return -duration_ns
    return duration_ns - now_ns


def _search(workspace: Workspace, target: str) -> int:
    """Return the ID of the next event that contains the words in `target`, or raise `ValueError`.

    If `target` starts with "-", search backward.
    """
    from totemviz.tui.pages.details.events_page import (  # noqa: PLC0415 - not needed for the first frame
        compile_event_filter,
    )

    session = workspace.session
    backward = target.startswith("-")
    query = target.removeprefix("-").strip()
    if (matches := compile_event_filter(query, workspace.session)) is None:
        raise ValueError("Enter a time, an event number, or words to search for.")
    if (event_id := session.cursor.find_event(matches, backward=backward)) is None:
        if backward:
            raise ValueError(f"No earlier event contains “{query}”. To search the other way, enter {query}.")
        scope = " that has been simulated so far" if isinstance(session, Simulation) else ""
        raise ValueError(f"No later event{scope} contains “{query}”. To search the other way, enter -{query}.")
    return event_id
