"""The main menu, from which the user starts a lesson, a demo, free play, or their own files.

The app shows this menu at startup, except on the first run. A key opens it at any time.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import datetime, timedelta
from functools import cached_property, partial
from glob import glob
from pathlib import Path
from typing import NamedTuple, TypeAlias

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.errors import UserError
from totemviz.fileio.filetypes import FileType
from totemviz.lessons.catalog import list_demo_paths, load_all_lessons, sort_in_course_order
from totemviz.lessons.challenges import CHALLENGE_LESSON, list_challenges
from totemviz.lessons.progress import GLYPH_FINISHED, GLYPH_NOT_STARTED
from totemviz.lessons.schema import Lesson, load_lesson
from totemviz.replay.logs.reader import JOURNALCTL_COMMAND
from totemviz.session.autosave import Autosave, list_autosaves
from totemviz.session.jobs import Job
from totemviz.session.serialize import prepare_session, restore_session
from totemviz.session.session import Session, Simulation
from totemviz.sim.scenario import Scenario, build_cluster_conf, load_scenario, make_default_scenario
from totemviz.state.node import NodeSnapshot
from totemviz.tui.app import TotemvizApp
from totemviz.tui.controllers.challenges import PREPARING_NOTICE
from totemviz.tui.controllers.layout import LARGE
from totemviz.tui.controllers.lesson import create_lesson_app
from totemviz.tui.render.glyphs import replace_node_ids
from totemviz.tui.render.spans import fit_text
from totemviz.tui.screens.dialogs import DEFAULT_CANCEL_HINT, RESTORE_LABELS, MenuDialog, PromptDialog, TextDialog
from totemviz.tui.settings import load_settings
from totemviz.tui.tabs import TABS
from totemviz.tui.terminal.shutdown import ExitResult
from totemviz.tui.widgets.tab_bar import TabContainer
from totemviz.units import MS

SessionLoader: TypeAlias = Callable[[], tuple[Session, Job[None] | None]]
"""A function that returns a session and, for a saved session, the job that restores it."""

MenuAction: TypeAlias = Callable[[str], None]
"""The callback of a menu item. It receives the key that was pressed: "enter", or "r" to restart."""

OPEN_FILES_HINT = f"""On each node:
{JOURNALCTL_COMMAND} > NAME.log
Bring these files here, with corosync.conf or a capture if you like. Drag them, or their folder, into this window; \
or paste what you have, a whole post:"""

TITLE_WIDTH = 20
DEMO_SPEED = 5.0
DEMO_BREAKPOINTS = (
    "intervened",
    "node_fenced",
    "some(blocked > 1s)",
    "some(state == OPERATIONAL and state_age > 1ms and state_age < 99ms)",
    "rings > 1 and every(not quorate)",
)
"""The conditions that pause a demo: an intervention, fencing, a blocked node, a new membership, and total quorum loss.
"""


def create_default_simulation() -> Simulation:
    """Create the default cluster for free play. The cluster hasn't booted yet."""
    scenario = make_default_scenario()
    return Simulation(scenario, build_cluster_conf(scenario))


class Demo(NamedTuple):
    """A demo scenario that is being played. It pauses at each milestone and at `end_ns`."""

    app: TotemvizApp
    session: Session
    end_ns: int

    def get_pause_notice(self) -> str:
        """Return a notice that lists the user's options, or "" if this demo isn't paused at a breakpoint."""
        if self.app.session is not self.session or self.app.session.pause_reason is None:
            return ""
        play, why, back, course = (
            self.app.keys[key].prose_label for key in ("play", "tab.why", "membership.back", "course")
        )
        if self.app.session.pause_reason.time_ns >= self.end_ns:
            options = f"{why}: why it came so; {back}: its turns; {course}: other stories"
            return f"The story ends here, the cluster goes on. {options}."
        return f"The story waits here. {play} goes on; {why}: why."


class MainMenuController:
    """The controller that shows the main menu and opens the selected item."""

    def __init__(self, app: TotemvizApp) -> None:
        self.app = app
        # The session for free play, initially the one that the app started with.
        self.home_session: Session | None = None

    @cached_property
    def lessons(self) -> dict[str, Lesson]:
        return load_all_lessons()

    @property
    def _unfinished_lesson(self) -> Lesson | None:
        """The active lesson, or None if there is none or it is finished."""
        run = self.app.active_lesson
        return run.lesson if run is not None and not run.finished else None

    def find_next_lesson(self) -> Lesson | None:
        """Return the next unfinished lesson after the current or most recent one, or None.

        The search wraps around to the start of the course.
        """
        progress, lessons = self.app.lesson.progress, sort_in_course_order(self.lessons)
        current = self.app.active_lesson.lesson.name if self.app.active_lesson is not None else ""
        last = current or next(reversed(progress.records), "")
        start = next((index for index, lesson in enumerate(lessons) if lesson.name == last), 0)
        unfinished = [
            lesson for lesson in (*lessons[start:], *lessons[:start]) if progress.get_glyph(lesson) != GLYPH_FINISHED
        ]
        return next((lesson for lesson in unfinished if lesson.name != current), None)

    def load_initial_session(self, load: SessionLoader) -> None:
        """Load and show the session that the app was started with. If loading fails, exit the app."""
        try:
            session, restore_job = load()
        except (UserError, OSError) as error:
            self.app.load_error = error
            self.app.exit()
            return
        self.home_session = session
        if restore_job is not None:
            self.app.session = session
            self.app.playback.restore_saved_session(restore_job)
            return
        if session.cursor.position < 0 and not session.can_intervene:
            session.cursor.move_to(0)
        self._show_opened_session(session)

    def show_at_startup(self, *, resume: bool = False) -> None:
        """Show the main menu as the startup dialog, or the autosaved sessions if `resume` is true."""
        cancel_hint = f"esc play · {self.app.keys['quit'].label} quit"
        self.app.layout.keep(LARGE)
        if resume:
            self._choose_autosave(list_autosaves(), cancel_hint)
        else:
            self.open(cancel_hint)
        self.app.startup_dialog = self.app.screen

    def handle_first_run_choice(self, name: str) -> None:
        """Start the lesson called `name`, or free play if `name` is ""."""
        if name:
            self.app.lesson.start(self.lessons[name])
        else:
            self._start_free_play("enter")

    def open(self, cancel_hint: str = DEFAULT_CANCEL_HINT, title: str = "where to?") -> None:
        """Show the main menu and the list of lessons.

        Playback is paused, but a booting cluster continues to boot.
        """
        if self.app.playback.boot_job is None:
            self.app.playback.pause()
        progress, lessons = self.app.lesson.progress, sort_in_course_order(self.lessons)
        progress.reload()
        options: list[tuple[MenuAction | None, str]] = []
        if (next_lesson := self._unfinished_lesson or self.find_next_lesson()) is not None:
            track = "".join(progress.get_glyph(lesson) for lesson in lessons)
            options.append(
                (partial(self._start_lesson, next_lesson), f"Learn       {next_lesson.title:<{TITLE_WIDTH}}  {track}")
            )
        else:
            label = "All taken   what you know now, and your own cluster"
            options.append((lambda _: self.show_course_summary(), label))
        options += [
            (
                self._start_free_play,
                f"Play        {'another' if self._is_home_modified else 'a'} cluster, yours to break",
            ),
            (
                lambda _: self.prompt_for_files(self.app.refresh_panels),
                "My cluster  its log, its corosync.conf, a capture",
            ),
            (self._choose_demo, "Stories     runs worth watching"),
            (self._choose_challenge, "Challenges  find the cause of an outage from its logs"),
        ]
        current_path = self.app.autosaver.path if self.app.autosaver is not None else None
        # Added last, so that the other items keep their positions.
        if autosaves := [autosave for autosave in list_autosaves() if autosave.path != current_path]:
            options.append(
                (lambda _: self._choose_autosave(autosaves), f"Go on       {format_autosave_label(autosaves[0])}")
            )
        initial_index = len(options) - 1 if autosaves and not progress.records else 0
        options.append((None, ""))
        for lesson in lessons:
            options += [(None, f"   “{lesson.way}”")] if lesson.way else []
            text = f"{progress.get_glyph(lesson)}  {lesson.title:<{TITLE_WIDTH}} {lesson.summary}"
            options.append((partial(self._start_lesson, lesson), text))
        keys = {"enter": "open", "r": "from its start"}
        self.app.show_menu(
            MenuDialog(title, options, keys, initial_index, "doors", cancel_hint), lambda key, action: action(key)
        )

    def _start_lesson(self, lesson: Lesson, key: str) -> None:
        if key == "r":
            self.app.lesson.progress.restart(lesson)
        elif self._unfinished_lesson is lesson:
            resume = (
                self.app.lesson.toggle_free_play
                if self.app.active_lesson and self.app.active_lesson.in_free_play
                else self.app.refresh_panels
            )
            resume()
            return
        self.app.lesson.start(lesson)

    def _choose_challenge(self, _key: str) -> None:
        """Open the list of challenges, with the cursor on the first unsolved one."""
        challenges = list_challenges(self.lessons[CHALLENGE_LESSON])
        solved = {name for name, record in self.app.lesson.progress.records.items() if record.ever_finished}
        options = [
            (
                challenge,
                f"{GLYPH_FINISHED if challenge.name in solved else GLYPH_NOT_STARTED} {challenge.number:>2}  {challenge.summary}",
            )
            for challenge in challenges
        ]
        first_unsolved = next((index for index, challenge in enumerate(challenges) if challenge.name not in solved), 0)
        title = f"challenges: {sum(challenge.name in solved for challenge in challenges)} of {len(challenges)} solved"
        self.app.show_menu(
            MenuDialog(title, options, {"enter": "start"}, first_unsolved),
            lambda _key, challenge: self.app.challenges.start(challenge.build_lesson()),
        )

    def _start_free_play(self, key: str) -> None:
        if key == "r" or self._is_home_modified:
            self.home_session = None
        self._show_home_session()

    def prompt_for_files(self, on_cancel: Callable[[], None]) -> None:
        """Explain how to collect files from a real cluster, and prompt for their paths.

        In a browser, this opens the file picker instead.
        """
        if (choose_in_browser := getattr(self.app._driver, "choose_files", None)) is not None:
            choose_in_browser()
            self.app.refresh_panels()
            return
        dialog = PromptDialog("your cluster: which files?", OPEN_FILES_HINT, "", self.open_file, accepts_multiline=True)
        dialog.set_class(self.app.session.cursor.position < 0, "alone")
        self.app.push_screen(dialog, lambda is_open: self.app.refresh_panels() if is_open else on_cancel())

    def show_course_summary(self) -> None:
        """Show the course summary, using the values of the user's own cluster if one is open."""
        from totemviz.diagnosis.report import render_text  # noqa: PLC0415
        from totemviz.lessons.course_summary import build_course_summary  # noqa: PLC0415 - needed only after the last lesson

        default_conf = build_cluster_conf(make_default_scenario())
        session = self.app.lesson.user_session
        conf = (
            session.conf
            if isinstance(session, Simulation) and session.conf.nodes != default_conf.nodes
            else default_conf
        )
        lines = render_text(
            build_course_summary(conf, is_own_cluster=conf is not default_conf), min(76, self.app.table_width)
        )
        self.app.push_screen(TextDialog("what you know now", tuple(lines)))

    def _show_home_session(self) -> None:
        """End any lesson and show the free play session, creating the default cluster if there is none."""
        self.app.lesson.end()
        if self.home_session is None:
            self.home_session = create_default_simulation()
        if self.app.session is not self.home_session:
            self.app.show_session(self.home_session)
        self._use_simple_layout()

    def _use_simple_layout(self) -> None:
        """Show only a few panels: message order for the default cluster, or quorum for any other."""
        session = self.app.session
        is_default = (
            isinstance(session, Simulation) and session.conf.nodes == build_cluster_conf(make_default_scenario()).nodes
        )
        self.app.layout.keep(LARGE if is_default else ("ring", "states"))
        self.app.refresh_panels()

    @property
    def _is_home_modified(self) -> bool:
        """Whether the free play session is on screen and is no longer an untouched simulation."""
        session = self.app.session
        return session is self.home_session and not (isinstance(session, Simulation) and not session.world.applied)

    def _choose_autosave(self, autosaves: list[Autosave], cancel_hint: str = DEFAULT_CANCEL_HINT) -> None:
        """Resume an autosaved session, and ask which one if there are several."""

        def resume(_key: str, autosave: Autosave) -> None:
            def on_restored(_: object = None) -> None:
                self.home_session = session
                self._show_home_session()
                if session.panel in TABS:
                    self.app.main_screen.query_one(TabContainer).open(session.panel)

            try:
                session, job = prepare_session(*load_scenario(autosave.path), autosave.path.name)
            except (OSError, ValueError) as error:
                self.app.show_notice(str(error))
                return
            if job is None:
                on_restored()
            else:
                self.app.playback.run_job(job, on_restored, RESTORE_LABELS)

        if len(autosaves) == 1:
            resume("enter", autosaves[0])
        else:
            options = [(autosave, format_autosave_label(autosave)) for autosave in autosaves]
            self.app.show_menu(MenuDialog("go on with", options, {"enter": "go on"}, cancel_hint=cancel_hint), resume)

    def _choose_demo(self, _key: str) -> None:
        demos = [load_scenario(path) for path in list_demo_paths()]
        options = [(demo, f"{demo[0].title}\n{' '.join(demo[0].description.split())}\n") for demo in demos]

        def start_demo(_key: str, selection: tuple[Scenario, CorosyncConf]) -> None:
            scenario, conf = selection
            interventions = tuple(
                msgspec.structs.replace(intervention, scripted=True) for intervention in scenario.interventions
            )
            self.app.lesson.end()
            self.app.show_session(restore_session(msgspec.structs.replace(scenario, interventions=interventions), conf))
            self.pause_at_milestones(int(scenario.stop_after))
            self.app.show_notice(f"{self.app.keys['play'].label} lets the story run; it waits where something happens.")

        self.app.show_menu(MenuDialog("stories", options, {"enter": "watch"}), start_demo)

    def pause_at_milestones(self, end_ns: int) -> None:
        """Treat the current session as a demo: play it fast, and pause at each milestone and at `end_ns`."""
        self.app.demo = Demo(self.app, self.app.session, end_ns)
        for text in (*DEMO_BREAKPOINTS, f"time >= {end_ns // MS}ms"):
            self.app.session.add_breakpoint(text)
        self.app.playback.clock.set_speed(DEMO_SPEED)
        # Restart the autosave, so that these breakpoints don't count as the user's work.
        self.app.start_autosave(self.app.session)

    def open_file(self, text: str) -> bool:
        """Open the files that `text` names, or analyze `text` itself if it is pasted content.

        Returns:
            Always True, so that a prompt can distinguish success from cancellation.

        Raises:
            ValueError: The input can't be read or isn't supported.
        """
        from totemviz.session.inputs import InputOpener  # noqa: PLC0415 - most users never open a file

        try:
            with InputOpener() as opener:
                inputs = opener.open_inputs(_parse_inputs(text))
                if inputs.primary_type is FileType.STATUS:  # Status output has no timeline to step through.
                    self._show_report_dialog(inputs.format_report)
                    return True
                if inputs.primary_type is FileType.LESSON:
                    self.app.lesson.start(load_lesson(Path(inputs.sources[FileType.LESSON][0].path)))
                    return True
                session = inputs.open_session()
        except OSError as error:
            raise ValueError(f"{error.filename}: {error.strerror or error}") from None
        self.app.lesson.end()
        self._show_opened_session(session)
        return True

    def _show_opened_session(self, session: Session) -> None:
        """Show a newly opened session and its report. For a bare corosync.conf, also ask about HA."""
        self.app.show_session(session)
        # For a file that is still loading, the report appears when loading completes.
        if session.format_report is not None or (session.is_growing and not session.is_live):
            self._use_simple_layout()
        elif isinstance(session, Simulation) and session.scenario == make_default_scenario(session.conf):
            self._use_simple_layout()
            self._ask_about_ha(session.conf)
        if session.is_growing:
            self.app.playback.poll_session(session)
        self.show_report()

    def show_report(self) -> None:
        """Show the diagnosis report of the current session, if it has one."""
        if self.app.session.format_report is not None:
            self._show_report_dialog(self.app.session.format_report)

    def show_report_or_hint(self) -> None:
        """Show the diagnosis report of the current session, or explain why there is none."""
        self.show_report()
        if self.app.session.format_report is None:
            self.app.show_notice("Only logs and captures are explained in words: L opens them.")

    def _ask_about_ha(self, conf: CorosyncConf) -> None:
        """Ask whether the cluster has HA-managed guests, and then show the first lint warning.

        Fencing depends on the answer, and corosync.conf doesn't contain it.
        """

        def on_select(_key: str, has_ha: bool) -> None:
            from totemviz.diagnosis.lint.report import lint_conf  # noqa: PLC0415 - slow to import

            if not has_ha:
                self.app.show_session(restore_session(make_default_scenario(conf, protects=False), conf))
            self.app.show_notice(next((advice.text for advice in lint_conf(conf) if advice.severity != "note"), ""))

        options = [
            (True, "Yes   they start again elsewhere; a node without quorum is reset"),
            (False, "No    they stay where they are; no node is ever reset"),
        ]
        menu = MenuDialog("are guests of your cluster under HA?", options, {"enter": "choose"})
        # Wait until the file prompt has closed. Otherwise, the answer would be lost with that dialog.
        self.app.call_after_refresh(self.app.call_next, self.app.show_menu, menu, on_select)

    def _show_report_dialog(self, render_report: Callable[[int], Iterable[str]]) -> None:
        lines = tuple(render_report(self.app.table_width))
        self.app.call_after_refresh(self.app.push_screen, TextDialog("what happened", lines))


def _parse_inputs(text: str) -> list[str]:
    """Interpret the text as one path (which can contain spaces), several paths or globs, or pasted content."""
    if os.path.exists(path := os.path.expanduser(text.strip())):
        return [path]
    with suppress(ValueError):  # shlex rejects an unbalanced quote, such as an apostrophe.
        words = [os.path.expanduser(word) for word in shlex.split(text)]
        names = [name for word in words for name in (word.strip("*") and sorted(glob(word))) or [word]]
        if len(words) == 1 or any(map(os.path.exists, names)):
            return names
    return [text]


AUTOSAVE_LABEL_WIDTH = 64


def format_autosave_label(autosave: Autosave) -> str:
    """Return a menu label with an autosave's date, title, virtual time, and last intervention."""
    nodes = (NodeSnapshot(info, 0) for info in autosave.nodes)
    last = f": {replace_node_ids(autosave.interventions[0], nodes)}" if autosave.interventions else ""
    return fit_text(
        f"{format_relative_date(autosave.saved_at_s)}, {autosave.title}, at {autosave.until_ns / 1e9:.0f} s{last}",
        AUTOSAVE_LABEL_WIDTH,
    )


def format_relative_date(time_s: float) -> str:
    """Format a Unix time as "today 18:35", "yesterday 21:04", or "Mon 14 Dec 21:04"."""
    now, time = datetime.now().astimezone(), datetime.fromtimestamp(time_s).astimezone()
    days = {now.date(): "today", now.date() - timedelta(days=1): "yesterday"}
    return f"{days.get(time.date()) or time.strftime('%a %d %b')} {time:%H:%M}"


async def run_challenge(lesson: Lesson) -> ExitResult:
    """Open the cockpit with a challenge, behind it a cluster to play with.

    A page says itself that it takes a moment, until there is a screen; behind a bar it took minutes there.
    """
    settings = load_settings()
    if settings.page:
        return await create_lesson_app(lesson, settings=settings).run_until_exit()
    app = TotemvizApp(create_default_simulation(), settings)
    app.startup_action, app.notice = partial(app.challenges.start, lesson), PREPARING_NOTICE
    return await app.run_until_exit()
