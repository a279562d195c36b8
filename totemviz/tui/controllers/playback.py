"""Going through time: steps, jumps, playing forward and backward, stops. The cockpit has it."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Any

from textual.timer import Timer

from totemviz.debugger.cursor import Step
from totemviz.narration.formatting import grouped
from totemviz.session.jobs import Instalments
from totemviz.session.session import Session
from totemviz.tui.controllers.playback_clock import BUDGET_S, FRAMES_PER_SECOND, Player
from totemviz.tui.render.glyphs import with_letters
from totemviz.tui.screens import dialogs as ask
from totemviz.tui.screens.dialogs import MADE_AGAIN, OPENED, RUNS_ON, Ask, Menu, Progress, Run
from totemviz.tui.tabs import PAGES
from totemviz.tui.tabs.events import matcher
from totemviz.tui.widgets.scrubber import Scrubber
from totemviz.units import CLOCK, MS, Duration, clock_ns

if TYPE_CHECKING:
    from totemviz.tui.app import Cockpit

STEP_WORDS = {
    Step.HOP: "token hop",
    Step.MEMBERSHIP: "new ring",
    Step.STAGE: "stage of a token visit",
    Step.DELIVERED: "message delivered everywhere",
    Step.EVENTFUL: "end of the idle rounds",
}
TIME_STEP_NS = 100 * MS
EVENTS_AT_A_TIME = 2_000_000
"""A run that plays is held after so many new events: they take half a gigabyte."""

NEW = "new"
BOOTING = "The cluster comes up …"
BOOT_BUDGET_S, BOOT_PAUSE_S = 0.12, 0.005


class Travel:
    """Where in time the cockpit is: what moves the cursor, lets time run, and holds it."""

    def __init__(self, cockpit: Cockpit) -> None:
        self.app = cockpit
        self.player = Player(time.monotonic, cockpit.settings.speed)
        self._frames: Timer | None = None
        self._events_before = 0
        self.booting: Iterator[int] | None = None
        self.now_ns = 0
        self.quiet = True
        self.picked = -1
        """The event that somebody went to, and none near it: why explains that one, and not the latest news."""

    def arrived(self, quiet: bool = False, notice: str = "") -> None:
        """The cursor moved: show it."""
        self.now_ns = self.app.session.cursor_time_ns
        self.quiet = quiet
        self.app.notice = notice
        self.app.refresh_panels()

    def held(self) -> str:
        """Why the run waits here, as whoever holds it says; empty if nobody does."""
        if self.app.taken is not None and (told := self.app.lesson.held()) is not None:
            return told
        if self.app.story is not None and (told := self.app.story.held()):
            return told
        halt = self.app.session.halt
        return f"Held: {halt.why}." if halt is not None else ""

    # ------------------------------------------------------------------------------------------------------ booting

    def boot(self) -> None:
        """Let the cluster come up, a slice at a time, while the screen is already there; whatever is done ends that."""
        if self.booting is None or not self.app.is_running:  # the program is ending
            return
        until_s = time.process_time() + BOOT_BUDGET_S  # on a busy machine more frames would only take longer
        for _ in self.booting:
            if time.process_time() >= until_s:
                self.app.session.come_to_end()
                self.arrived(quiet=True, notice=BOOTING)
                self.app.set_timer(BOOT_PAUSE_S, self.boot)
                return
        self.booting = None
        self.arrived(quiet=True, notice=self.held())

    def open_saved(self, work: Instalments[None]) -> None:
        """Make a saved session again while the screen is already there; one that does not fit together ends the app."""

        def opened(_: object) -> None:
            self.app.keep_from_now(self.app.session)
            self.arrived(quiet=True, notice=self.held())
            if self.app.session.panel in PAGES:
                self.app.arrangement.open(self.app.session.panel)

        def stopped() -> None:
            self.app.keep_from_now(self.app.session)
            self._stopped("Stopped: so far the saved run has come.")

        def refused(error: Exception) -> None:
            self.app.refused = error
            self.app.exit()

        self.work(work, opened, OPENED, stopped, refused)
        self.app.first = self.app.screen

    # ------------------------------------------------------------------------------------------------- what grows

    def watch(self, session: Session) -> None:
        """Take in what comes, whatever is on the screen, and follow what goes on."""

        def take_in() -> None:
            until_s = time.monotonic() + BUDGET_S
            while session.grow() and time.monotonic() < until_s:
                pass
            if not session.grows:
                timer.stop()
                if self.app.session is session:
                    self.app.doors.tell_what_happened()
            if self.app.session is session and not self.player.playing:
                self.app.refresh_panels()

        timer = self.app.set_interval(1 / FRAMES_PER_SECOND, take_in, name="grows")
        if session.goes_on:
            self.play()

    # ------------------------------------------------------------------------------------------------------ long work

    def work(
        self,
        work: Instalments[Any],
        done: Callable[[Any], None],
        words: tuple[str, str] = MADE_AGAIN,
        given_up: Callable[[], None] | None = None,
        refused: Callable[[Exception], None] | None = None,
    ) -> None:
        """Do something that may take long: then behind a bar, and escape gives it up. ``done`` takes its result."""
        run = Run(work)

        def ended(finished: bool | None) -> None:
            if run.error is not None and refused is not None:
                refused(run.error)
            elif run.error is not None:
                nodes = self.app.session.cursor.view.nodes.values()
                self.app.say(f"That cannot be done: {with_letters(str(run.error), nodes)}.")
            elif finished:
                done(run.result)
            elif given_up is not None:
                given_up()
            else:
                self.app.say("Given up: nothing is changed.")
            if finished and was_playing and not self.player.playing:
                self.play()

        was_playing = self.player.playing
        if run.on(ask.AT_ONCE_S):
            was_playing = False
            ended(True)
        else:
            self.pause()
            self.app.push_screen(Progress(run, words), ended)

    def _run_on(self, work: Instalments[bool], arrived: Callable[[bool], None]) -> None:
        """Let the run go on, as far as may be; escape stops it where it is."""
        self.work(work, arrived, RUNS_ON, partial(self._stopped, "Stopped: so far the run has come."))

    def _stopped(self, notice: str) -> None:
        self.app.session.come_to_end()
        self.arrived(quiet=True, notice=notice)

    def _arrived_there(self, _more: bool = True) -> None:
        self.arrived(quiet=True, notice=self.held())

    # -------------------------------------------------------------------------------------------------------- steps

    def step(self, unit: str) -> None:
        """Forward to where the next such step ends."""
        self.pause()
        step = self._seen(unit)

        def arrived(found: bool) -> None:
            self.arrived(notice=self.held() or ("" if found else self._nothing_ahead(step)))

        self._run_on(self.app.session.going_forward(step), arrived)

    def _seen(self, unit: str) -> Step:
        """Where nothing but the ring is in sight, a step is what can be seen there: the next node."""
        step = Step(unit)
        return Step.HOP if step in (Step.STAGE, Step.EVENT) and self.app.arrangement.is_quiet else step

    def _nothing_ahead(self, step: Step) -> str:
        if not self.app.session.can_intervene:
            return f"There is no further {STEP_WORDS.get(step, step.value)} in this recording."
        return f"No {STEP_WORDS.get(step, step.value)} in the next two minutes: change something with w or x."

    def back(self, unit: str) -> None:
        """Back to where the previous such step ended."""
        self.pause()
        step = self._seen(unit)
        found = self.app.session.back(step)
        self.arrived(notice="" if found else f"There is no earlier {STEP_WORDS.get(step, step.value)}.")

    def by_time(self, sign: int) -> None:
        self._go_on(sign * TIME_STEP_NS)

    def to_time(self, time_ns: int) -> None:
        """To the last event not later than that, as somebody dragged the bar there."""
        self.pause()
        self.app.session.cursor.seek_time(time_ns)
        self.arrived(quiet=True)

    def to_trouble(self, sign: int) -> None:
        """To where the next trouble or new ring begins, or the one before, as the marks of the bar have them."""
        ticks, timeline = self.app.base.query_one(Scrubber).ticks, self.app.session.timeline
        ticks.sync(timeline, len(timeline))
        ways = [time_ns for time_ns in ticks.begins() if (time_ns - self.now_ns) * sign > 0]
        if ways:
            self.to_time(min(ways) if sign > 0 else max(ways))
        else:
            self.app.say(f"No trouble is known {'after' if sign > 0 else 'before'} this moment.")

    def to_start(self) -> None:
        self.jump(0)

    def to_end(self) -> None:
        """To the last event there is, and on with what goes on."""
        self.jump(len(self.app.session.timeline) - 1, picked=False)
        if self.app.session.goes_on:
            self.play()

    def jump(self, event_id: int, *, picked: bool = True) -> None:
        """To any event, which somebody has picked or not; nothing is lit after a jump."""
        self.pause()
        self.picked = event_id if picked else -1
        self.app.session.cursor.move_to(event_id)
        self.arrived(quiet=True)

    def ask_place(self) -> None:
        hint = "12.3s · 00:51:38 · +2s · -500ms · #1204 · words to look for · -words: before here"
        self.app.push_screen(Ask("where to?", hint, "", self.way_to), lambda go: go() if go is not None else None)

    def way_to(self, place: str) -> Callable[[], None]:
        """What leads to a time, an event, or the next one with some words. Raises ValueError if nothing does."""
        run = self.app.session.cursor.view.run
        if re.fullmatch(CLOCK, place) and run is not None:
            return partial(self._go_on, run.time_ns(clock_ns(place)) - self.app.session.cursor_time_ns)
        if re.fullmatch(r"[+-]?\d.*", place):
            span = place.lstrip("+-")
            span_ns = int(Duration.parse(span if span[-1].isalpha() else f"{span}s"))
            ahead_ns = {"+": span_ns, "-": -span_ns}.get(place[0], span_ns - self.app.session.cursor_time_ns)
            return partial(self._go_on, ahead_ns)
        if re.fullmatch(r"#\d+", place):
            last = len(self.app.session.timeline)
            if not 1 <= int(place[1:]) <= last:
                raise ValueError(f"there is no event {place}; the last one is #{last}")
            return partial(self.jump, int(place[1:]) - 1)
        backward, words = place.startswith("-"), place.removeprefix("-").strip()
        if (keep := matcher(words, self.app.session.cursor.view)) is None:
            raise ValueError("type a time, an event number after #, or words")
        if (found := self.app.session.cursor.find_event(keep, backward=backward)) is None:
            where, other = ("before", words) if backward else ("after", f"-{words}")
            raise ValueError(f"no event {where} this one has “{words}”; {other} looks the other way")
        return partial(self.jump, found)

    def _go_on(self, ahead_ns: int) -> None:
        """On by so much time, or back."""
        self.pause()
        if ahead_ns >= 0:
            self._run_on(self.app.session.advancing(ahead_ns), self._arrived_there)
        else:
            self.app.session.retreat(-ahead_ns)
            self._arrived_there()

    # ------------------------------------------------------------------------------------------------------ playing

    def play(self, backward: bool = False) -> None:
        """Let time run, or run backwards, or stop it."""
        self.booting = None
        if self.player.playing:
            self.pause()
            self.app.refresh_panels()
            return
        if not backward:
            self.app.session.start_following()
        if (
            not (backward or self.app.session.can_intervene or self.app.session.follows)
            and self.app.session.cursor.at_end
        ):
            self.app.say("This is the end of the recording; home goes back to its begin.")
            return
        self.app.notice = ""
        self.player.start(max(self.now_ns, self.app.session.cursor_time_ns), backward=backward)
        self._events_before = len(self.app.session.timeline)
        self._frames = self.app.set_interval(1 / FRAMES_PER_SECOND, self._frame, name="frames")
        self.app.refresh_panels()

    def pause(self) -> None:
        """Stop the frames; nothing runs any more."""
        self.booting = None
        self.player.stop()
        self.app.session.follows = False
        if self._frames is not None:
            self._frames.stop()
            self._frames = None

    def _frame(self) -> None:
        if not self.player.playing:
            return
        if (
            self.app.screen is not self.app.base and not self.app.session.follows
        ):  # nobody sees what happens behind a dialog
            self.player.start(self.player.time_ns, backward=self.player.backward)
            return
        more = self.player.frame(self.app.session)
        self.now_ns = self.player.time_ns
        self.quiet = True
        if not more:
            self.pause()
            self.now_ns = self.app.session.cursor_time_ns
            self.app.notice = self.held()
        elif self.app.session.can_intervene and len(self.app.session.timeline) - self._events_before > EVENTS_AT_A_TIME:
            self.pause()
            self.app.notice = f"Held: {grouped(EVENTS_AT_A_TIME)} more events are in memory now. Space goes on."
        self.app.refresh_panels()

    def change_speed(self, steps: int) -> None:
        self.player.change_speed(steps)
        self.app.say(f"{self.player.speed:g}×: that many virtual seconds pass in a second while it runs.")

    # -------------------------------------------------------------------------------------------------------- stops

    def ask_stops(self) -> None:
        options = [*((text, text) for text in self.app.session.stops), (NEW, "new …")]
        self.app.offer(
            Menu("stops: what holds the run", options, {"enter": "new", "d": "forget", "n": "new"}), self._change_stop
        )

    def _change_stop(self, key: str, chosen: str) -> None:
        if key == "d" and chosen != NEW:
            del self.app.session.stops[chosen]
            self.ask_stops()
            return
        hint = 'membership_installed · log("failed") · node(B).state == GATHER · token.age > 2s · fsync(3) > 500ms'
        ask = Ask("stop where this becomes true", hint, "", self.app.session.stop_where)
        self.app.push_screen(ask, lambda _: self.ask_stops())
