"""The Cluster view and the narration as Textual widgets."""

import asyncio

import pytest
from rich.color import Color
from textual.app import ComposeResult

from tests.tui.harness import TIMEOUT_S
from tests.views.cluster.situations import SITUATIONS
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.session.session import Session
from totemviz.session.stepper import Stepper
from totemviz.tui.base_app import BaseApp
from totemviz.tui.pages.cluster import ClusterView
from totemviz.tui.settings import Settings
from totemviz.tui.widgets.narration_bar import NarrationBar, fit_sentences
from totemviz.views.cluster.selection import Selection
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import HUES, SENDER_TONES, Blend, Tone, create_palette
from totemviz.views.drawing.theme import THEMES


class Host(BaseApp):
    """Shows one session and records the messages of the view."""

    def __init__(self, session: Session) -> None:
        super().__init__(Settings(animations=False))
        self.session = session
        self.view = ClusterView()
        self.narration = NarrationBar()
        self.received = []

    def compose(self) -> ComposeResult:
        yield from (self.narration, self.view)

    def on_mount(self) -> None:
        self.input_queue.open()
        self.show()

    def show(self) -> None:
        context = RenderContext(self.session, self.session.cursor_time_ns)
        self.view.render_context = self.narration.render_context = context

    def record(self, message) -> None:
        self.received.append(message)

    on_cluster_view_selected = on_cluster_view_link_clicked = record

    @property
    def lines(self) -> list[str]:
        return [strip.text for strip in self.screen._compositor.render_strips()]

    def find(self, text: str) -> tuple[int, int]:
        return next((line.index(text), y) for y, line in enumerate(self.lines) if text in line and y > 1)


@pytest.mark.slow
async def test_mouse_selects_nodes_and_packets_and_explains_terms():
    app = Host(SITUATIONS["write"]())
    async with app.run_test(size=(120, 30)) as pilot:
        await pilot.click(offset=app.find("pve2"))
        await pilot.click(offset=app.find("pve3"), button=3)
        arrow_x, arrow_y = app.find("▶")
        await pilot.click(offset=(app.lines[arrow_y].index("2048", 0, arrow_x), arrow_y))
        left, right, packet = (message.selection for message in app.received)
        assert (left, right, packet.nodeid) == (Selection(2), Selection(3), 2)
        assert app.session.timeline[packet.event_id].body.kind == "mcast"
        await pilot.hover(offset=app.find("◆"))
        assert GLOSSARY["token"] in app.view.tooltip.plain
        await pilot.hover(offset=(0, 2))
        assert app.view.tooltip is None


async def test_cut_link_can_be_clicked():
    app = Host(SITUATIONS["one-way-cut"]())
    async with app.run_test(size=(120, 30)) as pilot:
        await pilot.click(offset=app.find("✕"))
        assert app.received == [ClusterView.LinkClicked(1, 3)]


@pytest.mark.slow
async def test_widgets_follow_steps_notices_and_resizes():
    app = Host(SITUATIONS["write"]())
    async with app.run_test(size=(120, 30)) as pilot:
        assert app.find("◆ 3")
        Stepper(app.session, PICTURE_LAYERS[Picture.RACK]).forward()
        app.show()
        app.narration.notice = "Saved."
        await pilot.pause()
        assert app.lines[1].strip() == "Saved."
        assert app.find("passes it to B")
        await pilot.resize_terminal(45, 30)
        async with asyncio.timeout(TIMEOUT_S):
            while app.view.size.width > 45:  # Textual applies a new size after a short delay.
                await pilot.pause(0.01)
        await pilot.pause()
        assert app.find("passes to B")


@pytest.mark.slow
async def test_steps_taken_while_the_view_is_hidden_appear_when_it_is_shown():
    app = Host(SITUATIONS["write"]())
    async with app.run_test(size=(120, 30)) as pilot:
        app.view.display = False
        await pilot.pause()
        Stepper(app.session, PICTURE_LAYERS[Picture.RACK]).forward()
        app.show()
        await pilot.pause()
        app.view.display = True
        await pilot.pause()
        assert app.find("passes ")


def test_sentences_are_dropped_whole():
    sentences = ["The first.", "The second.", "The third is much too long for the rest."]
    assert fit_sentences(sentences, 30, 2) == [("The first.", 10), ("The second.", 0)]
    assert fit_sentences(["It ends within 22 s."], 18, 2) == [("It ends within", 14), ("22 s.", 5)]


def test_a_narrow_screen_joins_sentences_to_show_what_a_guest_waits_for():
    sentences = ["A is offline.", "VM 110 is down.", "HA waits for a master.", "Go on."]
    assert fit_sentences(sentences, 30, 2) == [("A is offline. VM 110 is down.", 13), ("HA waits for a master.", 0)]
    assert fit_sentences(sentences, 116, 2)[0] == ("A is offline.", 13)


def measure_luminance(color: Color) -> float:
    """Return the relative luminance that WCAG 2 defines."""
    parts = [
        part / 12.92 if part <= 0.03928 else ((part + 0.055) / 1.055) ** 2.4
        for part in color.get_truecolor().normalized
    ]
    return 0.2126 * parts[0] + 0.7152 * parts[1] + 0.0722 * parts[2]


@pytest.mark.parametrize("theme", THEMES, ids=lambda theme: theme.name)
def test_all_text_is_readable(theme):
    palette = create_palette(theme)
    backgrounds = [Tone.PAGE, Tone.BOX, Tone.BLOCK, *(Blend(Tone.PAGE, hue, 0.15) for hue in HUES)]
    pairs = [(tone, background) for tone in (*HUES, Tone.TEXT, Tone.DIM, Tone.FAINT) for background in backgrounds]
    pairs += [(Tone.HEAD, Blend(Tone.BLOCK, tone, 0.3)) for tone in SENDER_TONES]
    pairs += [(tone, Blend(Tone.BOX, tone, 0.1)) for tone in SENDER_TONES]
    for pair in (*pairs, *((Tone.INK, hue) for hue in (*HUES, *SENDER_TONES))):
        style = palette.style(*pair)
        dark, light = sorted(map(measure_luminance, (style.color, style.bgcolor)))
        assert (light + 0.05) / (dark + 0.05) >= 4.5, pair
