"""Real screens are readable on the Linux console, which is the screen of a Proxmox VE node."""

from collections.abc import Iterable
from itertools import chain, groupby, product

import pytest
from rich.color import ColorSystem
from rich.segment import Segment
from textual.app import App
from textual.screen import ModalScreen
from textual.strip import Strip

from tests.paths import TESTS
from tests.tiers import mark_all_but
from tests.tui.colors import contrast
from tests.tui.harness import User, drive, open_sandbox
from tests.tui.lesson_player import finish_phase, open_lesson, play_live_task
from tests.tui.linux_console import BLACK, BROWN, DEBIAN_GLYPHS, KERNEL_GLYPHS, Cell, get_vga_color, iter_cells
from tests.untrusted_input.pty_process import PtyProcess
from totemviz.activities.lessons.phases import Phase
from totemviz.tui.terminal.line_filters import CONSOLE_TRANSLATION
from totemviz.views.drawing.palette import HUES, SENDER_TONES, Tone
from totemviz.views.drawing.wires import Stroke

MIN_CONTRAST = 4.5
SIZE = 100, 30
GLYPHS = KERNEL_GLYPHS & DEBIAN_GLYPHS


@pytest.fixture(autouse=True)
def _use_console(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "linux")


def adapt(app: App) -> App:
    app.adapt_to_terminal()
    return app


def show(segments: Iterable[Segment]) -> list[Cell]:
    output = (style.render(text, color_system=ColorSystem.STANDARD) if style else text for text, style, _ in segments)
    return list(iter_cells("".join(output)))


def check_cells(cells: list[Cell]) -> None:
    """Check each glyph, and the contrast of all text. Lines are dark on purpose."""
    assert not {cell.character for cell in cells} - GLYPHS
    unreadable = []
    for (text, background), run in groupby(cells, lambda cell: (cell.text, cell.background)):
        words = "".join(cell.character for cell in run).strip()
        is_text = any(map(str.isalnum, words)) if background == BLACK else bool(words)
        ratio = contrast(get_vga_color(text), get_vga_color(background))
        if is_text and ratio < MIN_CONTRAST:
            unreadable.append((words, round(ratio, 2)))
    assert not unreadable


def render(user: User) -> list[Strip]:
    with user.app._context():
        return user.app.screen._compositor.render_strips()


def check_screen(user: User) -> None:
    check_cells(show(chain(*render(user))))


@pytest.mark.slow
async def test_every_tone_is_readable_as_text_and_as_a_background() -> None:
    async with drive(adapt(open_sandbox()), SIZE) as user:
        palette = user.simulator.palette
        colors = [Tone.HEAD, Tone.TEXT, Tone.DIM, Tone.FAINT, *sorted(HUES), *SENDER_TONES]
        pairs = [*product(colors, [Tone.PAGE]), *product([Tone.INK], [*colors, Tone.LINE])]
        segments = [Segment("text", palette.style(*pair, bold)) for pair, bold in product(pairs, (False, True))]
        for line_filter in user.app.get_line_filters():
            segments = line_filter.apply(segments, user.app.screen.background_colors[1])
        check_cells(show(segments))


@pytest.mark.parametrize(
    "keys",
    [
        "m right right right d enter right",
        pytest.param("w" + " right" * 12 + " 2 3 4 tab tab tab tab ? escape ctrl+p", marks=pytest.mark.nightly),
        pytest.param("x tab down escape x i s o l a t e enter" + " right" * 10 + " v y 2", marks=pytest.mark.nightly),
        pytest.param("x s t a l l enter enter" + " right" * 8 + " c right 2", marks=pytest.mark.nightly),
    ],
    ids=["lost message", "write", "isolation", "stall"],
)
async def test_sandbox_is_readable(keys: str) -> None:
    async with drive(adapt(open_sandbox()), SIZE) as user:
        for key in keys.split():
            await user.press(key)
            check_screen(user)


@pytest.mark.slow
@pytest.mark.usefixtures("painting")
async def test_token_does_not_turn_red_behind_a_menu() -> None:
    async with drive(adapt(open_sandbox()), SIZE) as user:
        await user.click_text("pve2")
        assert isinstance(user.app.screen, ModalScreen)
        assert {cell.background for cell in show(chain(*render(user))) if cell.character == "♦"} == {BROWN}


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(["domino"], ["domino", "hung-disk", "system-disk"], pytest.mark.nightly))
async def test_lesson_is_readable(name: str) -> None:
    async with drive(adapt(open_lesson(name)), (80, 25)) as user:
        run = user.workspace.lesson
        while not run.finished:
            check_screen(user)
            if run.phase is Phase.TASK and run.live and not run.needs_new_session:
                await play_live_task(user, lambda: check_screen(user))
            else:
                await finish_phase(user)


@pytest.mark.slow
@pytest.mark.needs("unix")
def test_output_of_the_live_screen_is_readable() -> None:
    with PtyProcess("stall", env={"TERM": "linux", "COLORTERM": "truecolor"}) as terminal:
        terminal.wait_until_shown("corosync")
        terminal.press("x")
        terminal.wait_until_shown("C is removed in")
        assert terminal.quit() == 0
    check_cells(list(iter_cells(terminal.output.decode())))


def test_both_fonts_have_every_glyph() -> None:
    snapshots = [path.read_text(encoding="utf-8") for path in TESTS.rglob("__snapshots__/*/*.txt")]
    glyphs = "".join({*"".join(snapshots), *"".join(stroke.value for stroke in Stroke)} - {"\n"})
    assert "◆" in glyphs
    assert not set(glyphs.translate(CONSOLE_TRANSLATION)) - GLYPHS
    for distinct in "◆○◌✓✖✎●▲■□◧◫", "╭┏╔", "─━┄═":
        assert len(set(distinct.translate(CONSOLE_TRANSLATION))) == len(distinct), "each must look different"
