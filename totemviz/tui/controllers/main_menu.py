"""The doors: go on with the course, play, watch a story, open a cluster of one's own. The cockpit has them.

The first start is the first lesson; later ones begin here, and one key leads here from anywhere.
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
from totemviz.fileio.filetypes import Kind
from totemviz.lessons.catalog import all_lessons, course, stories
from totemviz.lessons.challenges import CHALLENGE_LESSON, list_challenges
from totemviz.lessons.progress import AHEAD, DONE
from totemviz.lessons.schema import Lesson, load_lesson
from totemviz.replay.logs.reader import JOURNAL
from totemviz.session.autosave import Sitting, sittings
from totemviz.session.jobs import Instalments
from totemviz.session.serialize import restore, unopened
from totemviz.session.session import Session, Simulation
from totemviz.sim.scenario import Scenario, cluster_conf, load_scenario, new_scenario
from totemviz.state.node import NodeView
from totemviz.tui.app import Cockpit
from totemviz.tui.controllers.challenges import PREPARING_NOTICE
from totemviz.tui.controllers.layout import LARGE
from totemviz.tui.controllers.lesson import lesson_cockpit
from totemviz.tui.render.glyphs import with_letters
from totemviz.tui.render.spans import fit
from totemviz.tui.screens.dialogs import LEAVES, OPENED, Ask, Menu, Table
from totemviz.tui.settings import load_settings
from totemviz.tui.tabs import PAGES
from totemviz.tui.terminal.shutdown import Ending
from totemviz.tui.widgets.tab_bar import Tabs
from totemviz.units import MS

Load: TypeAlias = Callable[[], tuple[Session, Instalments[None] | None]]
"""Gives a session, and the work that makes it what it was when it was saved, if it was."""

Door: TypeAlias = Callable[[str], None]
"""What is behind a line; it is told the key: ``enter``, or ``r`` from its start."""

OWN_FILES = f"""On each node:
{JOURNAL} > NAME.log
Bring these files here, with corosync.conf or a capture if you like. Drag them, or their folder, into this window; \
or paste what you have, a whole post:"""

TITLE_WIDTH = 20
STORY_SPEED = 5.0
STORY_HOLDS = (
    "intervened",
    "node_fenced",
    "some(blocked > 1s)",
    "some(state == OPERATIONAL and state_age > 1ms and state_age < 99ms)",
    "rings > 1 and every(not quorate)",
)
"""Where a story waits until its listener has looked: at what is done, who stands still, a reset, a new ring."""


def built_in() -> Simulation:
    """A cluster to play with, not yet up."""
    scenario = new_scenario()
    return Simulation(scenario, cluster_conf(scenario))


class Story(NamedTuple):
    """A run that somebody watches; it waits at its turns, and at its end."""

    app: Cockpit
    session: Session
    end_ns: int

    def held(self) -> str:
        """What its listener can do where it waits; empty if it does not."""
        if self.app.session is not self.session or self.app.session.halt is None:
            return ""
        play, why, back, course = (self.app.keys[key].told for key in ("play", "tab.why", "membership.back", "course"))
        if self.app.session.halt.time_ns >= self.end_ns:
            way = f"{why}: why it came so; {back}: its turns; {course}: other stories"
            return f"The story ends here, the cluster goes on. {way}."
        return f"The story waits here. {play} goes on; {why}: why."


class Doors:
    """Where to go from anywhere."""

    def __init__(self, cockpit: Cockpit) -> None:
        self.app = cockpit
        self.home: Session | None = None  # what the cockpit was opened with

    @cached_property
    def lessons(self) -> dict[str, Lesson]:
        return all_lessons()

    @property
    def _begun(self) -> Lesson | None:
        """The lesson that is being taken, unless it is finished."""
        taken = self.app.taken
        return taken.lesson if taken is not None and not taken.finished else None

    def next_lesson(self) -> Lesson | None:
        """The first one not done yet after the present lesson, or the one taken last; the course is a round."""
        progress, ahead = self.app.lesson.progress, course(self.lessons)
        here = self.app.taken.lesson.name if self.app.taken is not None else ""
        last = here or next(reversed(progress.records), "")
        at = next((index for index, lesson in enumerate(ahead) if lesson.name == last), 0)
        undone = [lesson for lesson in (*ahead[at:], *ahead[:at]) if progress.mark(lesson) != DONE]
        return next((lesson for lesson in undone if lesson.name != here), None)

    def open_first(self, load: Load) -> None:
        """What the cockpit was opened for; behind the doors, if there is a welcome."""
        try:
            session, opening = load()
        except (UserError, OSError) as error:
            self.app.refused = error
            self.app.exit()
            return
        self.home = session
        if opening is not None:
            self.app.session = session
            self.app.travel.open_saved(opening)
            return
        if session.cursor.position < 0 and not session.can_intervene:
            session.cursor.move_to(0)
        self._arrive(session)

    def welcome(self, *, resumes: bool = False) -> None:
        """Stand at the doors, or before what was done before."""
        leave = f"esc play · {self.app.keys['quit'].shown} quit"
        self.app.arrangement.keep(LARGE)
        if resumes:
            self._choose_kept(sittings(), leave)
        else:
            self.open(leave)
        self.app.first = self.app.screen

    def enter(self, name: str) -> None:
        """Somebody new has chosen the lesson of this name, or to play."""
        if name:
            self.app.lesson.take(self.lessons[name])
        else:
            self._play("enter")

    def open(self, leave: str = LEAVES, title: str = "where to?") -> None:
        """The doors, and all lessons, those done ticked. A cluster goes on coming up behind them."""
        if self.app.travel.booting is None:
            self.app.travel.pause()
        progress, ahead = self.app.lesson.progress, course(self.lessons)
        progress.look()
        options: list[tuple[Door | None, str]] = []
        if (after := self._begun or self.next_lesson()) is not None:
            track = "".join(progress.mark(lesson) for lesson in ahead)
            options.append((partial(self._learn, after), f"Learn       {after.title:<{TITLE_WIDTH}}  {track}"))
        else:
            told = "All taken   what you know now, and your own cluster"
            options.append((lambda _: self.tell_ending(), told))
        options += [
            (self._play, f"Play        {'another' if self._is_played else 'a'} cluster, yours to break"),
            (lambda _: self.ask_own(self.app.refresh_panels), "My cluster  its log, its corosync.conf, a capture"),
            (self._choose_story, "Stories     runs worth watching"),
            (self._choose_challenge, "Challenges  find the cause of an outage from its logs"),
        ]
        here = self.app.keeper.path if self.app.keeper is not None else None
        if kept := [sitting for sitting in sittings() if sitting.path != here]:  # last, so that it moves nothing
            options.append((lambda _: self._choose_kept(kept), f"Go on       {in_short(kept[0])}"))
        begin = len(options) - 1 if kept and not progress.records else 0
        options.append((None, ""))
        for one in ahead:
            options += [(None, f"   “{one.way}”")] if one.way else []
            text = f"{progress.mark(one)}  {one.title:<{TITLE_WIDTH}} {one.summary}"
            options.append((partial(self._learn, one), text))
        keys = {"enter": "open", "r": "from its start"}
        self.app.offer(Menu(title, options, keys, begin, "doors", leave), lambda key, door: door(key))

    def _learn(self, lesson: Lesson, key: str) -> None:
        if key == "r":
            self.app.lesson.progress.begin_anew(lesson)
        elif self._begun is lesson:
            back = self.app.lesson.free if self.app.taken and self.app.taken.left else self.app.refresh_panels
            back()
            return
        self.app.lesson.take(lesson)

    def _choose_challenge(self, _key: str) -> None:
        """Open the list of challenges, with the cursor on the first unsolved one."""
        challenges = list_challenges(self.lessons[CHALLENGE_LESSON])
        solved = {name for name, record in self.app.lesson.progress.records.items() if record.once}
        options = [
            (challenge, f"{DONE if challenge.name in solved else AHEAD} {challenge.number:>2}  {challenge.summary}")
            for challenge in challenges
        ]
        first_unsolved = next((index for index, challenge in enumerate(challenges) if challenge.name not in solved), 0)
        title = f"challenges: {sum(challenge.name in solved for challenge in challenges)} of {len(challenges)} solved"
        self.app.offer(
            Menu(title, options, {"enter": "start"}, first_unsolved),
            lambda _key, challenge: self.app.challenges.start(challenge.build_lesson()),
        )

    def _play(self, key: str) -> None:
        if key == "r" or self._is_played:
            self.home = None
        self._to_home()

    def ask_own(self, leave: Callable[[], None]) -> None:
        """Somebody's own files: how to get them, and where they are. ``leave`` is for who has none."""
        if (choose_in_browser := getattr(self.app._driver, "choose_files", None)) is not None:
            choose_in_browser()
            self.app.refresh_panels()
            return
        ask = Ask("your cluster: which files?", OWN_FILES, "", self.open_file, takes_text=True)
        ask.set_class(self.app.session.cursor.position < 0, "alone")
        self.app.push_screen(ask, lambda is_open: self.app.refresh_panels() if is_open else leave())

    def tell_ending(self) -> None:
        """What is known after the last lesson, of one's own cluster if that was opened."""
        from totemviz.diagnosis.report import as_text  # noqa: PLC0415
        from totemviz.lessons.course_summary import ending  # noqa: PLC0415 - once, after 21 lessons

        plain = cluster_conf(new_scenario())
        own = self.app.lesson.own_session
        conf = own.conf if isinstance(own, Simulation) and own.conf.nodes != plain.nodes else plain
        lines = as_text(ending(conf, is_own=conf is not plain), min(76, self.app.columns))
        self.app.push_screen(Table("what you know now", tuple(lines)))

    def _to_home(self) -> None:
        """Back to the cluster the cockpit was opened with; a new one if that was a lesson's."""
        self.app.lesson.end()
        if self.home is None:
            self.home = built_in()
        if self.app.session is not self.home:
            self.app.show_session(self.home)
        self._show_few()

    def _show_few(self) -> None:
        """Who was led here sees few things: of our cluster the order of its messages, of his own who has quorum."""
        here = self.app.session
        is_ours = isinstance(here, Simulation) and here.conf.nodes == cluster_conf(new_scenario()).nodes
        self.app.arrangement.keep(LARGE if is_ours else ("ring", "states"))
        self.app.refresh_panels()

    @property
    def _is_played(self) -> bool:
        """Whether the cluster to play with is on the screen and is not new any more."""
        here = self.app.session
        return here is self.home and not (isinstance(here, Simulation) and not here.world.done)

    def _choose_kept(self, kept: list[Sitting], leave: str = LEAVES) -> None:
        """Go on with what was done before; which one is asked if there are several."""

        def take(_key: str, sitting: Sitting) -> None:
            def opened(_: object = None) -> None:
                self.home = session
                self._to_home()
                if session.panel in PAGES:
                    self.app.base.query_one(Tabs).open(session.panel)

            try:
                session, work = unopened(*load_scenario(sitting.path), sitting.path.name)
            except (OSError, ValueError) as error:
                self.app.say(str(error))
                return
            if work is None:
                opened()
            else:
                self.app.travel.work(work, opened, OPENED)

        if len(kept) == 1:
            take("enter", kept[0])
        else:
            options = [(sitting, in_short(sitting)) for sitting in kept]
            self.app.offer(Menu("go on with", options, {"enter": "go on"}, leave=leave), take)

    def _choose_story(self, _key: str) -> None:
        known = [load_scenario(path) for path in stories()]
        options = [(one, f"{one[0].title}\n{' '.join(one[0].description.split())}\n") for one in known]

        def take(_key: str, chosen: tuple[Scenario, CorosyncConf]) -> None:
            story, conf = chosen
            deeds = tuple(msgspec.structs.replace(deed, story=True) for deed in story.interventions)
            self.app.lesson.end()
            self.app.show_session(restore(msgspec.structs.replace(story, interventions=deeds), conf))
            self.hold_at_turns(int(story.stop_after))
            self.app.say(f"{self.app.keys['play'].shown} lets the story run; it waits where something happens.")

        self.app.offer(Menu("stories", options, {"enter": "watch"}), take)

    def hold_at_turns(self, end_ns: int) -> None:
        """The story on the screen waits at its turns and at its end; between them it need not take a minute."""
        self.app.story = Story(self.app, self.app.session, end_ns)
        for text in (*STORY_HOLDS, f"time >= {end_ns // MS}ms"):
            self.app.session.stop_where(text)
        self.app.travel.player.set_speed(STORY_SPEED)
        self.app.keep_from_now(self.app.session)  # these stops are not the listener's work

    def open_file(self, name: str) -> bool:
        """Put the cluster or the recording of files, or of a pasted text, on the screen: True. Raises ValueError."""
        from totemviz.session.inputs import Opener  # noqa: PLC0415 - most never open a file of their own

        try:
            with Opener() as opener:
                files = opener.files(_given(name))
                if files.kind is Kind.STATUS:  # there is no time in it to go through
                    self._tell(files.told)
                    return True
                if files.kind is Kind.LESSON:
                    self.app.lesson.take(load_lesson(Path(files.found[Kind.LESSON][0].path)))
                    return True
                session = files.session()
        except OSError as error:
            raise ValueError(f"{error.filename}: {error.strerror or error}") from None
        self.app.lesson.end()
        self._arrive(session)
        return True

    def _arrive(self, session: Session) -> None:
        """Show what was opened, and what its logs say; where it is nothing but a corosync.conf, ask the rest."""
        self.app.show_session(session)
        if session.told is not None or (session.grows and not session.goes_on):  # or it is told when all is read
            self._show_few()
        elif isinstance(session, Simulation) and session.scenario == new_scenario(session.conf):
            self._show_few()
            self._ask_for_ha(session.conf)
        if session.grows:
            self.app.travel.watch(session)
        self.tell_what_happened()

    def tell_what_happened(self) -> None:
        """What the files of this session say, if it is a recording."""
        if self.app.session.told is not None:
            self._tell(self.app.session.told)

    def tell_again(self) -> None:
        """The same, whenever somebody wants to read it once more."""
        self.tell_what_happened()
        if self.app.session.told is None:
            self.app.say("Only logs and captures are explained in words: L opens them.")

    def _ask_for_ha(self, conf: CorosyncConf) -> None:
        """What no corosync.conf says, and on which the life of a node depends; then what is risky in it."""

        def take(_key: str, protects: bool) -> None:
            from totemviz.diagnosis.lint.report import all_advice  # noqa: PLC0415 - slow to import

            if not protects:
                self.app.show_session(restore(new_scenario(conf, protects=False), conf))
            self.app.say(next((one.text for one in all_advice(conf) if one.weight != "note"), ""))

        options = [
            (True, "Yes   they start again elsewhere; a node without quorum is reset"),
            (False, "No    they stay where they are; no node is ever reset"),
        ]
        menu = Menu("are guests of your cluster under HA?", options, {"enter": "choose"})
        # once the dialog that opened the file is gone: an answer to a question of its own would be lost with it
        self.app.call_after_refresh(self.app.call_next, self.app.offer, menu, take)

    def _tell(self, told: Callable[[int], Iterable[str]]) -> None:
        lines = tuple(told(self.app.columns))
        self.app.call_after_refresh(self.app.push_screen, Table("what happened", lines))


def _given(typed: str) -> list[str]:
    """What is meant: a file whose name may have blanks, several files, also by wildcards, or a text that was pasted."""
    if os.path.exists(whole := os.path.expanduser(typed.strip())):
        return [whole]
    with suppress(ValueError):  # an apostrophe
        words = [os.path.expanduser(word) for word in shlex.split(typed)]
        names = [name for word in words for name in (word.strip("*") and sorted(glob(word))) or [word]]
        if len(words) == 1 or any(map(os.path.exists, names)):
            return names
    return [typed]


WIDTH = 64


def in_short(sitting: Sitting) -> str:
    """When it was and which, how far it had come, and what was done last."""
    nodes = (NodeView(info, 0) for info in sitting.nodes)
    last = f": {with_letters(sitting.done[0], nodes)}" if sitting.done else ""
    return fit(f"{when(sitting.left_s)}, {sitting.title}, at {sitting.until_ns / 1e9:.0f} s{last}", WIDTH)


def when(time_s: float) -> str:
    """A time as people say it: today 18:35, yesterday 21:04, Mon 14 Dec 21:04."""
    now, time = datetime.now().astimezone(), datetime.fromtimestamp(time_s).astimezone()
    days = {now.date(): "today", now.date() - timedelta(days=1): "yesterday"}
    return f"{days.get(time.date()) or time.strftime('%a %d %b')} {time:%H:%M}"


async def run_challenge(lesson: Lesson) -> Ending:
    """Open the cockpit with a challenge, behind it a cluster to play with.

    A page says itself that it takes a moment, until there is a screen; behind a bar it took minutes there.
    """
    settings = load_settings()
    if settings.page:
        return await lesson_cockpit(lesson, settings=settings).run_to_end()
    app = Cockpit(built_in(), settings)
    app.begins, app.notice = partial(app.challenges.start, lesson), PREPARING_NOTICE
    return await app.run_to_end()
