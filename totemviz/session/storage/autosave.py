"""Automatic saving of simulations, so that the user can resume a recent session.

Each session writes its own file, so instances of the app don't overwrite each other, and resuming a session leaves the
original file intact. If the user only moved the cursor in a resumed session, the position in the original file is
updated instead, unless the replay took another course.
"""

import os
import threading
import time
from functools import partial
from pathlib import Path
from typing import NamedTuple

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.storage_paths import get_autosave_dir, list_autosave_paths, write_private_file
from totemviz.formatting import format_count
from totemviz.jobs import Job
from totemviz.model.narration.clauses import Phraser
from totemviz.session.document import Document
from totemviz.session.simulation import Simulation
from totemviz.session.storage.cluster_differences import iter_cluster_differences
from totemviz.session.storage.serialize import extract_current_branch, prepare_session, serialize_session, with_origin
from totemviz.session.talk import Talk
from totemviz.sim.scenario import SavedBranch, SavedOrigin, SavedSession, Scenario, ScenarioError, resolve_scenario
from totemviz.sim.scenario_files import dump_scenario, load_scenario, parse_scenario, read_scenario_text
from totemviz.sim.world import build_node_infos
from totemviz.units import Duration

MAX_AUTOSAVES = 20
"""The number of sessions without an action that are kept. A session with an action is never deleted."""
PAGE_SIZE = 50
"""The number of autosaves that are read at a time, so that hundreds of older files don't cause a delay."""

EXIT_WAIT_S = 10.0
"""Maximum time to wait at exit for a write that is in progress."""

SAVE_INTERVAL_FACTOR = 20
"""Minimum time between two saves, as a multiple of the time that serialization took."""


class AutosaveSummary(NamedTuple):
    """A summary of an autosaved session.

    Attributes:
        path: The TOML file that holds the session.
        saved_at_s: The modification time of the file, as a Unix timestamp.
        title: The title of the talk and its number of chapters, or else the title of the scenario.
        differences: A phrase for each setting in which the cluster differs from the default.
        cursor_time_ns: The virtual time at which the session resumes.
        interventions: The descriptions of the current branch's interventions up to that time, latest first.
        content: The session without cursor positions, for comparison with other sessions.
        error: The reason why the file can't be opened, or "". If it is set, the session's fields are empty.
    """

    path: Path
    saved_at_s: float
    title: str = ""
    differences: tuple[str, ...] = ()
    cursor_time_ns: int = 0
    interventions: tuple[str, ...] = ()
    content: Scenario | None = None
    error: str = ""


class _Fingerprint(NamedTuple):
    """A summary of the user's changes to a session. The interventions of each branch are only counted."""

    intervention_counts: tuple[tuple[str, int], ...]
    breakpoints: tuple[str, ...]
    talk: Talk
    document: Document | None


class _Position(NamedTuple):
    branch_name: str
    event_id: int
    time_ns: int
    picture: str | None


def list_autosaves(start: int = 0) -> list[AutosaveSummary]:
    """Return up to `PAGE_SIZE` autosaves, including unreadable ones, newest first, starting at the index `start`."""
    return [read_autosave(path) for path in list_autosave_paths()[start : start + PAGE_SIZE]]


def read_autosave(path: Path) -> AutosaveSummary:
    """Return the summary of an autosave, or one with an `error` if the file can't be opened."""
    saved_at_s = 0.0
    try:
        saved_at_s = path.stat().st_mtime
        return _summarize_autosave(path, saved_at_s, parse_scenario(read_scenario_text(path), str(path)))
    except OSError as error:
        return AutosaveSummary(path, saved_at_s, error=f"Can't read {path}: {error.strerror}")
    except UserError as error:
        return AutosaveSummary(path, saved_at_s, error=str(error))


def _summarize_autosave(path: Path, saved_at_s: float, scenario: Scenario) -> AutosaveSummary:
    _, conf = resolve_scenario(scenario.with_database(""), str(path))  # Checking a large config.db takes seconds.
    shown = extract_current_branch(scenario)
    saved = scenario.saved_session
    current_branch = next((branch for branch in saved.branches if branch.name == saved.current), SavedBranch())
    time_ns = _get_resume_time_ns(current_branch)
    applied = [action for action in shown.interventions if int(action.at) <= time_ns]
    applied.sort(key=lambda action: action.at)
    letters = {node.nodeid: node.letter for node in build_node_infos(conf)}
    name_nodes = Phraser(letters, time_ns).name_nodes
    return AutosaveSummary(
        path=path,
        saved_at_s=saved_at_s,
        title=_describe_talk(saved) or scenario.display_title,
        differences=tuple(iter_cluster_differences(shown, conf)),
        cursor_time_ns=time_ns,
        interventions=tuple(action.describe(name_nodes) for action in reversed(applied)),
        content=_strip_positions(scenario),
    )


def _describe_talk(saved: SavedSession) -> str:
    if not saved.talk.chapters:
        return ""
    name = saved.talk.title or Path(saved.origin.path).name or "A talk"
    return f"{name}, {format_count(len(saved.talk.chapters), 'chapter')}"


def prepare_autosave(path: Path) -> tuple[Simulation, Job[None] | None]:
    """Return the session of an autosave, and the job that restores it. For the errors, see `load_scenario`."""
    scenario, conf = load_scenario(path)
    origin = scenario.saved_session.origin
    document = Document(origin.path, origin.digest) if origin.path else None
    session, job = prepare_session(scenario, conf, path.name, document)

    def resume_job(restore_job: Job[None]) -> Job[None]:
        yield from restore_job
        session.resumed_from = path
        if origin.has_unsaved_talk:
            session.saved_talk = Talk()

    return session, None if job is None else resume_job(job)


def _get_resume_time_ns(branch: SavedBranch) -> int:
    if branch.position_time is None:  # No cursor was saved, so use the end of the run.
        return int(branch.until)
    return int(branch.cursor_time or branch.position_time)


def _delete_excess_autosaves() -> None:
    """Delete the recent autosaves without an action, except for the newest `MAX_AUTOSAVES`."""
    paths = [each.path for each in list_autosaves() if each.content is not None and not _has_action(each.content)]
    for path in paths[MAX_AUTOSAVES:]:
        path.unlink(missing_ok=True)


def _has_action(scenario: Scenario) -> bool:
    """Return whether the user has kept a chapter, or any branch has an action that isn't from a demo's script."""
    if scenario.saved_session.talk.chapters:
        return True
    runs: tuple[Scenario | SavedBranch, ...] = (scenario, *scenario.saved_session.branches)
    return any(not action.scripted for run in runs for action in run.interventions)


class Autosaver:
    """Saves one simulation to a file in the autosave directory, so that the user can resume it later.

    Pass the `Simulation` to the constructor, and call `save` regularly. A save can delete older autosaves that have no
    action.

    Attributes:
        error: The reason why the last save failed, or "" if it succeeded.
        path: The autosave file, which doesn't exist until the first change is saved.
        saved_path: The file of the last save, or None. For an unchanged session, this can be an older autosave.
        keeps_unchanged: Whether to save the session even if the user hasn't changed it.
    """

    def __init__(self, session: Simulation) -> None:
        if session.autosave_path is None:
            file_name = f"{time.strftime('%Y%m%d-%H%M%S')}-{os.urandom(4).hex()}.toml"
            session.autosave_path = get_autosave_dir() / file_name
        self.path = session.autosave_path
        self.saved_path: Path | None = None
        self.error = ""
        self.keeps_unchanged = session.has_talk and session.document is None  # Such as a talk from a link.
        self.session = session
        self._initial_fingerprint = _make_fingerprint(session)
        self._saved_fingerprint: _Fingerprint | None = self._initial_fingerprint
        """The fingerprint at the last save, or None if that save failed."""
        self._saved_position = _get_position(session)
        self._next_save_s = 0.0
        self._write_lock = threading.Lock()
        """Held from the start of a save until `_write` finishes, possibly in another thread."""

    @property
    def has_file(self) -> bool:
        """Whether the autosave file of this session exists."""
        return os.path.exists(self.path)  # Unlike `Path.exists`, this accepts an inaccessible directory.

    @property
    def has_changes(self) -> bool:
        """Whether anything other than the position has changed since this autosaver was created."""
        return _make_fingerprint(self.session) != self._initial_fingerprint

    @property
    def has_unsaved_changes(self) -> bool:
        """Whether the session has changes and the last attempt to save them failed."""
        return bool(self.error) and self.has_changes

    def save(self, *, at_exit: bool = False, ignores_position: bool = False) -> None:
        """Save the session if it has changed, or if its cursor has moved, since the last save.

        A failure sets `error`, and a later call tries again.

        Args:
            at_exit: Whether to save immediately. Otherwise, saves are rate limited and run in a background thread.
            ignores_position: Whether a new position is no reason to save, as during playback, which a save would delay.
        """
        began_s = time.monotonic()
        has_lock = self._write_lock.acquire(timeout=EXIT_WAIT_S if at_exit else 0)
        if not has_lock:
            return
        is_due = at_exit or began_s >= self._next_save_s
        path = self._choose_path(ignores_position=ignores_position) if is_due else None
        if path is None:
            self._write_lock.release()
            return
        origin = SavedOrigin(*self.session.document or ("", ""), self.session.has_unsaved_talk)
        scenario = with_origin(serialize_session(self.session), origin)
        try:
            text = dump_scenario(scenario)
        except ScenarioError as error:
            self.error = str(error)
            self._saved_fingerprint = None
            self._write_lock.release()
            return
        finally:
            self._next_save_s = began_s + SAVE_INTERVAL_FACTOR * (time.monotonic() - began_s)
        self._saved_fingerprint = _make_fingerprint(self.session)
        self._saved_position = _get_position(self.session)
        self.saved_path = path
        write = partial(self._write, path, text, prunes=not _has_action(scenario))
        if at_exit:
            write()
        else:
            threading.Thread(target=write, name="autosave").start()

    def _choose_path(self, *, ignores_position: bool) -> Path | None:
        """Return the file to write now, or None if nothing needs to be saved."""
        if _make_fingerprint(self.session) != self._saved_fingerprint:
            return self.path
        has_moved = not ignores_position and _get_position(self.session) != self._saved_position
        if self.has_file:
            return self.path if has_moved else None
        if self.has_changes:  # If the session was open for days, newer autosaves might have displaced its file.
            return self.path
        if self.keeps_unchanged and (has_moved or self.saved_path is None):
            return self._find_identical_autosave() or self.path
        # An untouched new sandbox mustn't move an older one to the top of the list.
        is_resumed = self.session.resumed_from is not None
        return (self._find_identical_autosave() or self.path) if has_moved and is_resumed else None

    def _find_identical_autosave(self) -> Path | None:
        """Return the path of an autosave that differs from this session only in position, or None.

        A known file is read again each time, because another instance of the app might have added an action to it.
        """
        known_path = self.saved_path or self.session.resumed_from
        if self.session.differs_from_saved and known_path is not None and known_path == self.session.resumed_from:
            return None  # The positions in that file might be the only evidence of the original course.
        content = _strip_positions(serialize_session(self.session))
        candidates = list_autosaves() if known_path is None else [read_autosave(known_path)]
        return next((autosave.path for autosave in candidates if autosave.content == content), None)

    def _write(self, path: Path, text: str, *, prunes: bool) -> None:
        """Write a file, delete the excess autosaves if `prunes`, and release the lock, which the caller must hold."""
        try:
            write_private_file(path, text)
            if prunes:
                _delete_excess_autosaves()
            self.error = ""
        except OSError as error:
            self.error = f"{self.path.parent}: {error.strerror or error}"
            self._saved_fingerprint = None
        finally:
            self._write_lock.release()


def _make_fingerprint(session: Simulation) -> _Fingerprint:
    intervention_counts = tuple(
        (branch.name, sum(not applied.scripted for applied in branch.world.applied))
        for branch in session.branch_tree.branches
    )
    return _Fingerprint(intervention_counts, tuple(session.breakpoints), session.talk, session.document)


def _get_position(session: Simulation) -> _Position:
    return _Position(session.branch.name, session.cursor.position, session.cursor_time_ns, session.picture)


def _strip_positions(scenario: Scenario) -> Scenario:
    """Return a saved session with every branch reset to its beginning."""
    if (saved := scenario.session) is None:
        return scenario
    replace = msgspec.structs.replace
    branches = tuple(
        replace(branch, position=-1, position_time=None, cursor_time=None, until=Duration(0), event_count=None)
        for branch in saved.branches
    )
    return replace(scenario, session=SavedSession(branches=branches, breakpoints=saved.breakpoints, talk=saved.talk))
