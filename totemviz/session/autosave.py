"""What was done is kept while it is done: a file per sitting, the last few can be gone on with.

A sitting writes its own file only, so two cockpits do not take each other's, and what one went on with stays as it was.
Only its place moves, if nothing was done but to run on or to look.
"""

from __future__ import annotations

import os
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.atomic import read_small_text
from totemviz.session.paths import kept_sessions, sessions_folder, write_whole
from totemviz.session.serialize import saved_session
from totemviz.session.session import Simulation
from totemviz.sim.scenario import SavedSession, Scenario, cluster_conf, dump_scenario, parse_scenario
from totemviz.sim.world import node_infos
from totemviz.trace.events import NodeInfo
from totemviz.units import Duration

KEPT_MAX = 20
PATIENCE_S = 10.0
"""So long the end waits for a disk that is writing."""

SHARE_OF_TIME = 20
"""Writing down takes at most one part in so many of the time."""


class Sitting(NamedTuple):
    """A kept session: when it was left (seconds since 1970), how far it had run, what was done, the last first.

    ``work``: all of it but where somebody stood.
    """

    path: Path
    left_s: float
    title: str
    until_ns: int
    done: tuple[str, ...]
    branches: int
    nodes: tuple[NodeInfo, ...]
    work: Scenario


def sittings() -> list[Sitting]:
    """The sessions that can be gone on with, the newest first. What cannot be read is left out."""
    found = []
    for path in kept_sessions():
        with suppress(OSError, UserError):
            found.append(_sitting(path, parse_scenario(read_small_text(path), str(path))))
    return found


def _sitting(path: Path, scenario: Scenario) -> Sitting:
    branches = scenario.session.branches if scenario.session is not None else ()
    done = {(action.at, action.text): None for branch in branches for action in branch.interventions}
    done |= {(action.at, action.text): None for action in scenario.interventions}
    until_ns = max((int(branch.until) for branch in branches), default=0)
    words = tuple(text for _, text in sorted(done, key=lambda one: int(one[0])))[::-1]
    nodes = node_infos(cluster_conf(scenario))
    work = _placeless(scenario)
    return Sitting(path, path.stat().st_mtime, scenario.title, until_ns, words, len(branches), nodes, work)


class Keeper:
    """Keeps one session as often as there is something new."""

    def __init__(self, session: Simulation) -> None:
        new = sessions_folder() / f"{time.strftime('%Y%m%d-%H%M%S')}-{os.urandom(4).hex()}.toml"
        self.path = session.kept_in = session.kept_in or new
        self.problem = ""
        self.session = session
        self._first = self._work = _work_in(session)
        self._place = _place_of(session)
        self._due_s = 0.0
        self._writing = threading.Lock()

    @property
    def kept(self) -> bool:
        """Whether this sitting has a file."""
        return self.path.exists()

    @property
    def has_work(self) -> bool:
        """Whether something was done in this sitting."""
        return _work_in(self.session) != self._first

    @property
    def unkept(self) -> bool:
        """Whether something was done that could not be kept."""
        return bool(self.problem) and self.has_work

    def keep(self, *, at_end: bool = False) -> None:
        """Keep the session if something was done since it was kept; at the end, also where it was left.

        While it goes on, the file is written in a thread of its own, and not too often. What goes wrong is in
        ``problem``, and tried again.
        """
        began_s = time.monotonic()
        if not self._writing.acquire(timeout=PATIENCE_S if at_end else 0):
            return
        work, place = _work_in(self.session), _place_of(self.session)
        is_new = work != self._work or (self.kept and place[0] != self._place[0])  # another branch is on screen
        is_new = is_new and (at_end or began_s >= self._due_s)
        # a file that is gone had to make room for those of many newer sittings, while this one was open for days
        is_left = at_end and (place != self._place if self.kept else work != self._first)
        path: Path | None = self.path
        if not (is_new or is_left):
            path = self._same_work() if at_end and place != self._place else None
        if path is None:
            self._writing.release()
            return
        text = dump_scenario(saved_session(self.session))
        self._due_s = began_s + SHARE_OF_TIME * (time.monotonic() - began_s)
        self._work, self._place = work, place
        if at_end:
            self._write(path, text)
        else:
            threading.Thread(target=self._write, args=(path, text), name="keeper").start()

    def _same_work(self) -> Path | None:
        """The kept session in which just the same was done."""
        here = _placeless(saved_session(self.session))
        return next((sitting.path for sitting in sittings() if sitting.work == here), None)

    def _write(self, path: Path, text: str) -> None:
        try:
            write_whole(path, text)
            for old in kept_sessions()[KEPT_MAX:]:
                old.unlink(missing_ok=True)
            self.problem = ""
        except OSError as error:
            self.problem = f"{self.path.parent}: {error.strerror or error}"
            self._work = ()
        finally:
            self._writing.release()


def _work_in(session: Simulation) -> tuple[object, ...]:
    """What tells whether something was done: on each branch, and to the stops."""
    branches = tuple(
        (branch.name, sum(not done.scripted for done in branch.world.done)) for branch in session.family.branches
    )
    return (*branches, *session.stops)


def _place_of(session: Simulation) -> tuple[object, ...]:
    return session.family.current.name, session.cursor.position, session.cursor_time_ns


def _placeless(scenario: Scenario) -> Scenario:
    """A saved session as if all had stayed at its beginning."""
    if (kept := scenario.session) is None:
        return scenario
    replace = msgspec.structs.replace
    branches = tuple(replace(branch, position=-1, until=Duration(0)) for branch in kept.branches)
    return replace(scenario, session=SavedSession(branches=branches, stops=kept.stops))
