"""The controller for moving through time: stepping, seeking, and breakpoints."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from functools import partial

from totemviz.model.steps.step import Step
from totemviz.session.jobs import Job, limit_events
from totemviz.session.simulation import Simulation
from totemviz.tui.widgets.dialogs import MenuChoice, MenuDialog, MenuItem, PromptDialog, PromptField
from totemviz.tui.workspace.state import MAX_EVENTS_PER_PLAY, Workspace
from totemviz.units import TIME_OF_DAY_PATTERN, Duration, parse_time_of_day

GO_TO_HELP = """\
Enter a time (12.3s or 00:51:38), an offset (+2s or -500ms), an event number (#1204), or words to search for. To \
search backward, prefix the text with a minus sign."""

BREAKPOINT_HELP = """\
Pause when this condition becomes true. Examples:
  membership_installed
  log("failed")
  node(B).state == GATHER
  token.age > 2s
  fsync(3) > 500ms"""


class PlaybackController:
    """The controller that moves the cursor through time, by stepping, playing, or seeking, and edits breakpoints.

    The constructor takes the workspace to operate on.
    """

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace

    def toggle_play(self, *, backward: bool = False) -> None:
        """Pause playback if it is running, and otherwise start it, forward or backward."""
        if self.workspace.clock.playing:
            self.workspace.pause()
            self.workspace.refresh()
        else:
            self.workspace.play(backward=backward)

    def change_speed(self, steps: int) -> None:
        self.workspace.clock.change_speed(steps)
        self.workspace.refresh()

    def step_back(self) -> None:
        """Pause playback, and move the cursor to the previous step. If there is none, show a notice."""
        workspace = self.workspace

        def on_done(has_moved: bool) -> None:
            workspace.show_notice("" if has_moved else f"There is no earlier {workspace.step_size}.")

        workspace.pause()
        workspace.run_job(workspace.sized_stepper.back_job(), on_done, "Looking for the previous step")

    def seek_to_step(self, step: Step) -> None:
        """Pause playback, and move the cursor to a step."""
        self.workspace.pause()
        self.workspace.session.show(step)
        self.workspace.show_notice("")

    def _advance(self, job: Job[bool], on_done: Callable[[bool], None]) -> None:
        """Run a job that moves the cursor. If it is canceled or reaches the event limit, stay where it stopped."""
        workspace = self.workspace
        session = self.workspace.session

        def stop(notice: str) -> None:
            session.seek_to_simulated_end()
            workspace.show_notice(notice)

        def on_finished(result: bool | None) -> None:
            if result is None:
                stop(workspace.describe_event_limit())
            else:
                on_done(result)

        workspace.pause()
        workspace.run_job(
            limit_events(job, session.timeline, MAX_EVENTS_PER_PLAY) if session.can_intervene else job,
            on_finished,
            "Running the simulation",
            on_cancel=partial(stop, "Canceled. The simulation has run up to this point."),
        )

    def seek_to_time(self, time_ns: int) -> None:
        """Pause playback, and move the cursor to the virtual time `time_ns`.

        This doesn't simulate anything new, so the cursor stops at the end of the run so far.
        """
        self.workspace.pause()
        session = self.workspace.session
        session.seek(session.timeline.position_at(time_ns), min(time_ns, session.now_ns))
        self.workspace.show_notice("")

    def seek_to_event(self, event_id: int, *, picked: bool = True) -> None:
        """Pause playback, and move the cursor to an event.

        If `picked` is true, the event also becomes the one whose causes the "Explain why" command shows.
        """
        self.workspace.pause()
        self.workspace.picked_event_id = event_id if picked else -1
        self.workspace.session.cursor.move_to(event_id)
        self.workspace.show_notice("")

    def seek_to_end(self) -> None:
        """Move to the last event."""
        self.seek_to_event(len(self.workspace.session.timeline) - 1, picked=False)

    def seek_to_problem(self, times_ns: Iterable[int], direction: int) -> None:
        """Move the cursor to the next or previous problem, or show a notice if there is none.

        Args:
            times_ns: The virtual times at which problems begin, in any order.
            direction: 1 to search after the cursor, or -1 to search before it.
        """
        now_ns = self.workspace.session.cursor_time_ns
        if candidates := [time_ns for time_ns in times_ns if (time_ns - now_ns) * direction > 0]:
            self.seek_to_time(min(candidates) if direction > 0 else max(candidates))
        elif direction > 0 and self.workspace.session.can_intervene:
            self.workspace.show_notice("No later problem has been simulated yet. Press Space to run the simulation.")
        else:
            self.workspace.show_notice(f"No problems were found {'after' if direction > 0 else 'before'} this point.")

    def _seek_by(self, delta_ns: int) -> None:
        """Move forward by `delta_ns` of virtual time, or backward if it is negative."""
        workspace = self.workspace
        if delta_ns >= 0:
            job = workspace.session.advance_job(delta_ns)
            self._advance(job, lambda _: workspace.show_notice(workspace.describe_pause()))
        else:
            workspace.pause()
            workspace.session.rewind(-delta_ns)
            workspace.show_notice("")

    def prompt_for_target(self) -> None:
        """Ask the user for a time, an offset, an event number, or search words, and move the cursor there."""
        self.workspace.show_dialog(
            PromptDialog("Go to", [PromptField(GO_TO_HELP)], self.parse_target, "go"), lambda go: go()
        )

    def parse_target(self, target: str) -> Callable[[], None]:
        """Parse the text of the "Go to" prompt, and return a function that moves the cursor there.

        `target` is a time (`12.3s` or `00:51:38`), an offset (`+2s` or `-500ms`), an event number that counts from 1
        (`#1204`), or words to search for. A minus sign in front of the words searches backward. In a simulation,
        `1:03` means 63 seconds.

        Raises:
            ValueError: The target is invalid, or no event matches it.
        """
        session = self.workspace.session
        run = self.workspace.state.run
        if self.workspace.state.is_simulated and (match := re.fullmatch(r"(\d+):([0-5]\d)(\.\d+)?", target)):
            target = f"{60 * int(match[1]) + int(match[2])}{match[3] or ''}s"
        if re.fullmatch(TIME_OF_DAY_PATTERN, target) and run is not None:
            time_ns = session.resolve_time_of_day_ns(run.to_run_time_ns(parse_time_of_day(target)))
            return partial(self._seek_by, time_ns - session.cursor_time_ns)
        if re.fullmatch(r"[+-]?\d.*", target):
            duration = target.lstrip("+-")
            duration_ns = int(Duration.parse(f"{duration}s" if re.fullmatch(r"\d+(\.\d+)?", duration) else duration))
            delta_ns = {"+": duration_ns, "-": -duration_ns}.get(target[0], duration_ns - session.cursor_time_ns)
            return partial(self._seek_by, delta_ns)
        if re.fullmatch(r"#\d+", target):
            if not 1 <= int(target[1:]) <= len(session.timeline):
                raise ValueError(f"There is no event {target}. The last event is #{len(session.timeline)}.")
            return partial(self.seek_to_event, int(target[1:]) - 1)
        return partial(self.seek_to_event, self._search(target))

    def _search(self, target: str) -> int:
        """Return the ID of the nearest event that contains the words of `target`, or raise `ValueError`."""
        from totemviz.tui.pages.details.events_page import (  # noqa: PLC0415 - not needed for the first frame
            compile_event_filter,
        )

        session = self.workspace.session
        backward = target.startswith("-")
        query = target.removeprefix("-").strip()
        if (matches := compile_event_filter(query, self.workspace.session)) is None:
            raise ValueError("Enter a time, an event number, or words to search for.")
        if (event_id := session.cursor.find_event(matches, backward=backward)) is None:
            side, opposite = ("earlier", query) if backward else ("later", f"-{query}")
            scope = " that has been simulated so far" if isinstance(session, Simulation) and not backward else ""
            raise ValueError(f"No {side} event{scope} contains “{query}”. To search the other way, enter {opposite}.")
        return event_id

    def show_breakpoints(self) -> None:
        """Open a menu in which the user can add and delete breakpoints."""
        items = [
            MenuItem("", "Add a breakpoint"),
            *(MenuItem(text, text) for text in self.workspace.session.breakpoints),
        ]
        self.workspace.show_dialog(
            MenuDialog("Breakpoints", items, {"enter": "add", "d": "delete"}), self._edit_breakpoint
        )

    def _edit_breakpoint(self, choice: MenuChoice[str]) -> None:
        session = self.workspace.session

        def add(condition: str) -> str:
            session.add_breakpoint(condition)
            return condition

        if choice.key == "d":
            session.breakpoints.pop(choice.value, None)
            self.show_breakpoints()
        else:
            prompt = PromptDialog("Add a breakpoint", [PromptField(BREAKPOINT_HELP, choice.value)], add, "add")
            self.workspace.show_dialog(prompt, lambda _: self.show_breakpoints())
