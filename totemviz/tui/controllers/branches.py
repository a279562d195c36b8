"""What becomes of changes: undo, what if not, branches, comparing, sharing. The cockpit has it."""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import partial
from itertools import chain, count, zip_longest
from pathlib import Path
from typing import TYPE_CHECKING

from totemviz.analysis.causal_chain import story
from totemviz.analysis.causal_graph import Causes
from totemviz.analysis.diff import Comparison, Row, compare_nodes, compare_runs
from totemviz.analysis.focus_event import subject
from totemviz.fileio.atomic import write_whole
from totemviz.narration.event_text import deed_words, sentence
from totemviz.narration.formatting import as_sentence
from totemviz.session.branches import Branch
from totemviz.session.live import Live
from totemviz.session.serialize import IN_LINK, private_parts, saved_session, share_string
from totemviz.session.session import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario, dump_scenario
from totemviz.state.node import NodeView
from totemviz.trace.events import Event
from totemviz.tui.render import glyphs
from totemviz.tui.render.glyphs import with_letters
from totemviz.tui.render.spans import fit, wrap
from totemviz.tui.screens.dialogs import Ask, Menu, Table

if TYPE_CHECKING:
    from totemviz.tui.app import Cockpit

WORDS = {
    HostModel.ARTICLE: "one loop per host, a slow disk stops everything",
    HostModel.MEASURED: "separate processes as on a real node, the token does not wait for a disk",
}
TRUE_OF_THE_STORY = (
    "True of the articles' story: a disk that hangs costs a node with HA its life, by way of pmxcfs, the HA lock and "
    "the watchdog. Only the token never waits for it."
)
SAVED = ("what you have seen is written", "esc give it up")
STRING_SHOWN = 400
SENT = "Sent to your terminal's clipboard, if it takes that."
WHAT_COLUMNS = 28
CELL_ROWS = 4


class Branches:
    """What is kept of changes, taken back, and held side by side."""

    def __init__(self, cockpit: Cockpit) -> None:
        self.app = cockpit
        self.saved_as = ""
        """The file this session was saved in, which may be written over."""

    # ------------------------------------------------------------------------------------------------ back and again

    def undo(self) -> None:
        """Before the last thing that was done, and without it; also by who went back to look."""
        self.app.lesson.come_to_present()
        self.app.travel.pause()

        def done(undone: str) -> None:
            told = f"Undone: {with_letters(undone, self.app.known_nodes())}."
            self.app.travel.arrived(quiet=True, notice=f"{told} {self.app.keys['redo'].told} takes that back.")

        self.app.travel.work(self.app.simulation.undoing(), done, refused=self._refused)

    def redo(self) -> None:
        """Back to before the undo."""
        self.app.travel.pause()
        try:
            self.app.simulation.redo()
        except ValueError as error:
            self._refused(error)
        else:
            self.app.travel.arrived(quiet=True, notice="Done again.")

    def _refused(self, error: Exception) -> None:
        self.app.say(as_sentence(str(error)))

    def what_if(self) -> None:
        """The same run up to now without the first cause of what happened here; both side by side."""
        session = self.app.simulation
        if session.cursor.position < 0:
            return
        self.app.travel.pause()
        tale = story(Causes(session.timeline), subject(session.timeline, session.cursor.view, self.app.travel.picked))
        if tale.begin != "done":
            words = sentence(tale.first, session.cursor.view)
            self.app.say(f"Nobody did that: it began when {words}. Only what somebody did can be left out.")
            return
        with_it = session.family.current
        notice = f"Now without “{deed_words(tale.first, session.cursor.view)}”."

        def left_out(without: Branch) -> None:
            if (lesson := self.app.leading) is not None:  # it goes on there: easier to read than a table
                lesson.attach(session)
                self.app.travel.arrived(quiet=True, notice=notice)
                return
            self.app.travel.arrived(quiet=True, notice=f"{notice} {self.app.keys['redo'].told} brings it back.")
            self._show_comparison(with_it, without)

        self.app.travel.work(session.leaving_out(tale.first.id), left_out)

    def model(self) -> None:
        """The same run under the other host model, up to the same time, as a branch."""
        session = self.app.simulation
        now = session.world.scenario.host_model
        other = HostModel.MEASURED if now is HostModel.ARTICLE else HostModel.ARTICLE
        self.app.travel.pause()
        before, anything_done = session.family.current, bool(session.world.done)

        def done(_: object) -> None:
            told = f"Now the {other.value} model ({self.app.keys['model'].shown} leads back): {WORDS[other]}."
            self.app.travel.arrived(quiet=True, notice=f"{told} The same run, the same time.")
            if anything_done:
                names = (f"{now.value} model", f"{other.value} model")
                self._show_comparison(before, session.family.current, names, TRUE_OF_THE_STORY)

        self.app.travel.work(session.branching_under(other), done)

    # ----------------------------------------------------------------------------------------------------- branches

    def ask_branch(self) -> None:
        session = self.app.simulation
        self.app.travel.pause()
        tree = [*session.family.tree()]
        options = []
        for depth, branch in tree:
            mark = "●" if branch is session.family.current else "○"
            stem = "   " * (depth - 1) + "└─ " if depth else ""
            end_ns = branch.timeline[-1].time_ns if len(branch.timeline) else 0
            begins = f"{branch.timeline[branch.forked_at].time_ns / 1e9:.3f} – " if branch.forked_at >= 0 else "to "
            stretch = f"{begins}{end_ns / 1e9:.3f} s"
            options.append((branch, fit(f"{stem}{mark} {self.app.named(branch)}", 42) + f" {stretch:>22}"))
        at = next(index for index, (_, branch) in enumerate(tree) if branch is session.family.current)
        keys = {"enter": "go there", "v": "compare", "d": "forget"}
        self.app.offer(Menu("branches", options, keys, at), self._change_branch)

    def _change_branch(self, key: str, branch: Branch) -> None:
        session = self.app.simulation
        if key == "enter":
            session.switch(branch)
            self.app.travel.arrived(quiet=True, notice=f"Now on “{self.app.named(branch)}”.")
        elif key == "d":
            try:
                session.family.remove(branch)
            except ValueError as error:
                self._refused(error)
            else:
                self.ask_branch()
        elif branch is session.family.current:
            self.app.say("That is the one on screen: choose another one to compare it with.")
        else:
            self._show_comparison(session.family.current, branch)

    # -------------------------------------------------------------------------------------------------- side by side

    def compare(self) -> None:
        nodes = self.app.known_nodes()
        here = next((node for node in nodes if node.info.nodeid == self.app.chosen), nodes[0] if nodes else None)
        options: list[tuple[Callable[[], None], str]] = [
            (
                partial(self._show_comparison, self.app.session.branch, branch),
                f"this branch with “{self.app.named(branch)}”",
            )
            for branch in self.app.session.branches
            if self.app.session.branch not in (None, branch)
        ]
        if here is not None:
            options += [
                (partial(self._compare_nodes, here, node), f"{glyphs.letter(here)} with {glyphs.letter(node)}")
                for node in nodes
                if node is not here
            ]
        if options:
            self.app.offer(Menu("compare, side by side", options, {"enter": "compare"}), lambda _, compare: compare())
        else:
            self.app.say("There is only this branch: change something in the past, and there are two.")

    def _compare_nodes(self, first: NodeView, second: NodeView) -> None:
        rows = compare_nodes(self.app.session.cursor.view, first.info.nodeid, second.info.nodeid)
        self.app.push_screen(
            Table("two nodes", table(rows, glyphs.letter(first), glyphs.letter(second), self.app.columns))
        )

    def _show_comparison(
        self, first: Branch, second: Branch, names: tuple[str, str] | None = None, remark: str = ""
    ) -> None:
        now_ns = self.app.session.cursor_time_ns
        found = compare_runs(first.cursor, second.cursor, now_ns)
        names = names or (self.app.named(first), self.app.named(second))
        lines = [
            *([*wrap(remark, self.app.columns, len(remark)), ""] if remark else []),
            f"both at {now_ns / 1e9:.6f} s",
            "",
            *self._parting(found, names),
            "",
            *table(found.rows, *names, self.app.columns),
        ]
        self.app.push_screen(Table("two branches", lines))

    def _parting(self, found: Comparison, names: tuple[str, str]) -> list[str]:
        if found.first_difference is None:
            return ["what has happened is the same as far as both have run"]
        view = self.app.session.cursor.view

        def told(event: Event | None) -> str:
            return "it has ended" if event is None else f"{event.time_ns / 1e9:.6f} s  {sentence(event, view)}"

        pairs = zip(names, found.first_difference, strict=True)
        told_at = ((f"  {name}", f"    {told(event)}") for name, event in pairs)
        return ["the first event that differs:", *chain.from_iterable(told_at)]

    # ------------------------------------------------------------------------------------------------------- sharing

    def share(self) -> None:
        """Everything as one string in the clipboard, or as a file."""
        session = self.app.session
        if isinstance(session, Live):
            self._keep_seen(session)
            return
        if not isinstance(session, Simulation):
            self.app.say("This is a recording: share the files that it was made from.")
            return
        self.app.travel.pause()
        kept = saved_session(session)
        private = private_parts(kept)
        if not private:
            self._share(kept)
            return
        hint = f"It would take along {private}. Whoever gets it can read that. Type yes to go on."

        def agreed(answer: bool | None) -> None:
            if answer:
                self._share(kept)
            else:
                self.app.say("Nothing is shared.")

        self.app.push_screen(Ask("your own files travel with it", hint, "", _is_yes), agreed)

    def _keep_seen(self, session: Live) -> None:
        """What came through a pipe is nowhere else."""

        def keep(name: str | None) -> None:
            if name:
                told = f"totemviz {name} opens what you have seen."
                self.app.travel.work(session.saving(Path(name).expanduser()), lambda _: self.app.say(told), SAVED)

        hint = "All that came so far, for later, or for somebody else. The ring's traffic stands in it in the clear."
        self.app.push_screen(Ask("save what you have seen", hint, _free_file("seen", ".jsonl.gz"), _new_file), keep)

    def _share(self, kept: Scenario) -> None:
        text = share_string(kept)
        opens = "“totemviz run STRING” opens it"
        if self.app.settings.page:
            text, opens = f"{self.app.settings.page}{IN_LINK}{text}", "whoever opens this link sees what you see"
        self.app.copy_to_clipboard(text)
        shown = text if len(text) <= STRING_SHOWN else f"{text[:STRING_SHOWN]}… ({len(text)} characters)"
        hint = f"{opens}:\n\n{shown}\n\n{SENT}\nA file always works:"

        def left(name: str | None) -> None:
            self.app.say(f"Saved; totemviz {name} opens it again." if name else SENT)
            told = f"totemviz {name} opens what you saved." if name else ""
            if told not in self.app.farewell:
                self.app.farewell = f"{self.app.farewell}\n{told}".strip()

        self.app.push_screen(
            Ask("save and share", hint, self.saved_as or _free_file(), partial(self._save, kept)), left
        )

    def _save(self, kept: Scenario, name: str) -> str:
        """Save it while another name can still be typed; no file is lost but the one this session was saved in."""
        if name != self.saved_as:
            _new_file(name)
        try:
            write_whole(Path(name).expanduser(), dump_scenario(kept), private=bool(private_parts(kept)))
        except (OSError, ValueError) as error:
            why = getattr(error, "strerror", None) or error
            raise ValueError(f"that cannot be written: {why}; type another name") from None
        self.saved_as = name
        return name


def _is_yes(text: str) -> bool:
    if text.lower() != "yes":
        raise ValueError("type yes, or leave with escape")
    return True


def _free_file(stem: str = "session", ending: str = ".toml") -> str:
    """``session.toml``, with a number if there is one."""
    names = chain([stem + ending], (f"{stem}-{number}{ending}" for number in count(2)))
    return next(name for name in names if not Path(name).exists())


def _new_file(name: str) -> str:
    """The name, if no file has it."""
    if not name:
        raise ValueError("type a name")
    if os.path.lexists(os.path.expanduser(name)):
        raise ValueError(f"there is a {name} already; type another name")
    return name


def table(rows: tuple[Row, ...], first: str, second: str, width: int) -> list[str]:
    """Three columns; ≠ marks what differs. What is too long for its column goes on below."""
    what = min(WHAT_COLUMNS, max((len(row.what) for row in rows), default=0))
    room = (width - 2 - what - 2) // 2
    lines = [f"  {fit('', what)} {fit(first, room)} {fit(second, room)}"]
    for row in rows:
        pairs = ((row.what, what), (row.first, room), (row.second, room))
        wrapped = zip_longest(*(wrap(text, size, CELL_ROWS) for text, size in pairs), fillvalue="")
        for number, texts in enumerate(wrapped):
            mark = "≠" if row.differs and not number else " "
            cells = (fit(text, size) for text, size in zip(texts, (what, room, room), strict=True))
            lines.append(f"{mark} {' '.join(cells)}".rstrip())
    return lines
