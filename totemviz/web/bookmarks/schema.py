"""The contents of a bookmark, and its text form.

A `name` is that of a bundled lesson, level, dial, or recording. It is "" for one that the visitor's files contain.
"""

from contextlib import suppress

import msgspec

from totemviz.activities.dials.dial import Value
from totemviz.activities.lessons.phases import Phase as LessonPhase
from totemviz.activities.lessons.rereading import LessonPage
from totemviz.activities.lessons.resuming import ProgressRecord
from totemviz.activities.puzzles.game import Phase as LevelPhase
from totemviz.activities.puzzles.moves import Move
from totemviz.errors import UserError
from totemviz.events.events import FileSystem
from totemviz.model.steps.step import Moment
from totemviz.session.talk import Look
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario
from totemviz.sim.scenario_upgrade import FORMAT_VERSION


class _Part(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A part of a bookmark. Its tag identifies it in a union."""


class StallMark(_Part, frozen=True):
    """A `StallRun`. In a lesson, the task began at `task_start_ns`."""

    models: tuple[HostModel, ...]
    filesystem: FileSystem
    has_ha: bool
    toggle_times_ns: tuple[int, ...]
    now_ns: int
    is_paused: bool
    task_start_ns: int = 0


class DialMark(_Part, frozen=True):
    """A `DialExperiment`, with the value that the visitor has added, and the screen that Escape returns to."""

    name: str
    cluster: Scenario | None
    own_value: Value | None
    position_index: int
    chain_index: int
    race_ns: int | None
    origin: OriginMark | None


class CheckupMark(_Part, frozen=True):
    """A `Checkup` without its results. `chosen` names the situation that the visitor has selected, or is ""."""

    cluster: Scenario
    previous_cluster: Scenario | None
    chosen: str


type OriginMark = StallMark | DialMark | CheckupMark
"""A screen that opens other things, and that Escape returns to."""


class LevelMark(_Part, frozen=True):
    """A `Game`. `shows_rule` tells whether the replay with the rule is on the screen, instead of the attack."""

    name: str
    shared_moves: tuple[Move, ...]
    decisions: tuple[Move | None, ...]
    phase: LevelPhase
    shows_rule: bool
    moment_index: int
    selected: int | None
    hints_shown: int


class Position(msgspec.Struct, frozen=True):
    """Where the simulator's cursor is, and how the screen shows it."""

    moment: Moment
    look: Look


class SimulationMark(_Part, frozen=True):
    """A simulation outside of a lesson.

    Attributes:
        saved_run: The scenario with its branches and its talk.
        demo_end_ns: See `Session`.
        conclusion: See `Workspace`.
        origin: The screen that Escape returns to, if it has opened the simulation.
        talk_place: The indexes of the chapter and of the step that were presented last, if any.
        autosave: The path of the autosave that the simulation continues, or "".
        link: The URL fragment that has opened the simulation, or "" if there is none or the simulation has changed.
    """

    saved_run: Scenario
    position: Position
    demo_end_ns: int
    conclusion: str
    origin: OriginMark | None
    talk_place: tuple[int, int] | None
    has_unsaved_talk: bool
    autosave: str
    link: str


class RecordingMark(_Part, frozen=True):
    """A recording, or an export of events."""

    name: str
    position: Position
    demo_end_ns: int


class LessonMark(_Part, frozen=True):
    """A lesson or a challenge.

    Attributes:
        record: The learner's progress. Unlike the saved progress, it also resumes a challenge or a finished lesson.
        reread_page: The earlier page that the learner is rereading, if any.
        free_play: The learner's own run, if the lesson is suspended for it.
        live: The run of a step that has a screen of its own.
        origin: The screen that Escape returns to, if it has opened the lesson.
    """

    name: str
    record: ProgressRecord
    phase: LessonPhase
    hints_shown: int
    position: Position
    reread_page: LessonPage | None
    is_in_free_play: bool
    free_play: Scenario | None
    live: StallMark | DialMark | None
    origin: OriginMark | None = None


type SessionMark = SimulationMark | RecordingMark | LessonMark
type ScreenMark = OriginMark | LevelMark


class Bookmark(msgspec.Struct, frozen=True):
    """The state of the app, from the bottom of its stack of screens to the top.

    Attributes:
        interrupted_talk: The talk from which `session` is a detour, if any.
        session: What the simulator has open, if anything.
        has_start_screen: Whether the start screen covers the simulator.
        screen: The activity that covers both, if any.
    """

    interrupted_talk: SimulationMark | None
    session: SessionMark | None
    has_start_screen: bool
    screen: ScreenMark | None


def encode_bookmark(bookmark: Bookmark) -> str:
    """Return a bookmark as JSON. TOML would be too slow for something that is written after each step."""
    return msgspec.json.encode((FORMAT_VERSION, bookmark), enc_hook=int).decode()


def decode_bookmark(text: str) -> Bookmark:
    """Reverse `encode_bookmark`. Raise `UserError` if the text is from a release that has other formats."""
    with suppress(msgspec.DecodeError):
        version, bookmark = msgspec.json.decode(
            text, type=tuple[int, Bookmark], dec_hook=lambda kind, value: kind(value)
        )
        if version == FORMAT_VERSION:
            return bookmark
    raise UserError("The website has been updated, so it can't return to your place. Your saved sessions still open.")
