from __future__ import annotations

import pytest
from syrupy.extensions.single_file import SingleFileSnapshotExtension, WriteMode
from textual.screen import Screen
from textual.widgets import Input

from tests.tui.picture import pictures
from tests.tui.pictures import stalled_disk, started
from tests.tui.synthetic import Playable, Session, Story, domino, recording
from totemviz.session.session import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import PauseProcess, WriteFile
from totemviz.sim.scenario import Scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.screens import dialogs as progress
from totemviz.tui.settings import Settings
from totemviz.tui.tabs import source
from totemviz.units import MS, SECOND, Duration


@pytest.fixture(autouse=True)
def plain_terminal(monkeypatch, tmp_path):
    """Pictures and colours must not depend on the machine's environment, and keys must not leave files behind."""
    for name in ("NO_COLOR", "TEXTUAL_THEME", "TEXTUAL_ANIMATIONS", "COLORTERM"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("TOTEMVIZ_CONFIG", str(tmp_path / "config.toml"))
    monkeypatch.chdir(tmp_path)


@pytest.fixture(autouse=True)
def still_cursor(monkeypatch):
    """A cursor that blinks is in a picture or is not, as the machine is fast or slow."""
    monkeypatch.setattr(Input, "_toggle_cursor", lambda self: None)


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    """However busy the machine: what a test does is done at once, not behind a bar."""
    monkeypatch.setattr(progress, "PROGRESS_DELAY_S", 3600.0)


@pytest.fixture(autouse=True)
def nobody_looks(monkeypatch):
    """Without a terminal a screen that is painted is thrown away: only whoever looks at one pays for it."""

    def put_aside(screen: Screen[object]) -> None:
        screen._dirty_widgets.clear()
        screen._compositor._dirty_regions.clear()
        screen.app._update_mouse_over(screen)

    monkeypatch.setattr(Screen, "_compositor_refresh", put_aside)


class TextPicture(SingleFileSnapshotExtension):
    """One file per picture."""

    file_extension = "txt"
    _write_mode = WriteMode.TEXT


@pytest.fixture
def all_accepted(snapshot):
    """Take a picture per step and compare each with its own; names those that differ.

    `--snapshot-update` accepts the present ones.
    """
    kept = snapshot.use_extension(TextPicture)

    def compare(app, steps, size):
        seen = pictures(app, steps, size)
        return [step for step, drawing in seen.items() if not drawing == kept(name=step)]  # noqa: SIM201 - syrupy's way

    return compare


def cockpit_on(session: Session, settings: Settings | None = None) -> TotemvizApp:
    """A cockpit that does not move by itself."""
    app = TotemvizApp(session, settings=settings)
    app.animation_level = "none"
    return app


def cockpit_at(mark: str | int = "held", kind: str = "domino", settings: Settings | None = None) -> TotemvizApp:
    """A cockpit on the hand-made run, at one of its marks."""
    story = domino() if kind == "domino" else recording()
    session = Playable(story.timeline) if kind == "domino" else Session(story.timeline)
    session.cursor.move_to(story.marks[mark] if isinstance(mark, str) else mark)
    return cockpit_on(session, settings)


def cockpit_after(story: Story, settings: Settings | None = None) -> TotemvizApp:
    """A cockpit at the end of a hand-made run."""
    session = Playable(story.timeline)
    session.cursor.move_to(len(story.timeline) - 1)
    return cockpit_on(session, settings)


def warm() -> TotemvizApp:
    """A cockpit on a cluster that is up."""
    return cockpit_on(started())


def branched() -> Simulation:
    """A run in which C's pmxcfs stands still while a file is written, and the same run without the pause."""
    session = started(Scenario(title="one write", seed=7, host_model=HostModel.MEASURED))
    before = session.cursor.position
    session.intervene(WriteFile(node=1))
    session.advance(20 * MS)
    session.cursor.move_to(before)
    session.intervene(PauseProcess(node=3, process="pmxcfs", duration=Duration(10 * SECOND)))
    session.intervene(WriteFile(node=1))
    session.advance(400 * MS)
    return session


@pytest.fixture(scope="session")
def two_branches():
    """One for all who only look."""
    return branched()


@pytest.fixture(scope="module")
def stalled():
    """A whole cluster, with a disk that hangs."""
    return stalled_disk()


STILL = '''def visit(node: Instance, token: Token) -> None:
    """An example (`message_handler_orf_token`): pictures must not change with every line of the real one."""
    if token.seq < node.token_seq:
        return  # an old copy
    node.out.append(TokenReceived(token.seq, token.aru))
    _retransmit_check(node, token)
'''


@pytest.fixture(autouse=True)
def still_code(request, monkeypatch, tmp_path):
    """The code page shows a function that never changes, except where it is tested itself."""
    if request.module.__name__.endswith("test_code"):
        return
    (tmp_path / "totem").mkdir()
    (tmp_path / "totem" / "token.py").write_text(STILL)
    source._read_source_lines.cache_clear()
    monkeypatch.setattr(source, "PACKAGE_ROOT", tmp_path)
    function = source.SourceFunction("totem/token.py", "visit", 1, STILL.count("\n"), (5,))
    monkeypatch.setattr(source, "find_event_sources", lambda event: (function,))
    request.addfinalizer(source._read_source_lines.cache_clear)
