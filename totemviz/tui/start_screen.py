"""The start screen, with the name of the program, a live picture of the ring, and the main menu."""

from collections.abc import Sequence
from functools import cache
from itertools import islice
from typing import ClassVar

from textual import events, on
from textual.actions import SkipAction
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Center
from textual.content import Content
from textual.reactive import var
from textual.screen import Screen
from textual.widgets import OptionList, Static

from totemviz.jobs import Job
from totemviz.model.steps.layers import Layer, resolve_layers
from totemviz.model.steps.step import Step
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.tui.commands.table import Command, Keymap
from totemviz.tui.pages.cluster import ClusterView
from totemviz.tui.terminal.delayed_call import call_after_delay
from totemviz.tui.terminal.line_filters import is_linux_console
from totemviz.tui.widgets.dialogs import JobRunner, MenuItem, build_menu_options
from totemviz.tui.widgets.footer import KeyFooter, KeyHint
from totemviz.tui.widgets.messages import CommandRequested
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Palette, create_palette
from totemviz.views.drawing.theme import DARK

LOGO = (
    ("▄█▄ ▄▄▄ ▄█▄ ▄▄▄ ▄▄▄▄▄ ", "▄ ▄ ▀ ▄▄▄"),
    (" █  █ █  █  █▄█ █ █ █ ", "█ █ █  ▄▀"),
    (" █▄ █▄█  █▄ █▄▄ █ █ █ ", "▀▄▀ █ █▄▄"),
)
"""The rows of the logo, each split into "totem" and "viz," which have different colors."""
TAGLINE = "See how Totem and pmxcfs keep a Proxmox VE cluster in sync."
RETURN_COMMAND = Command("back", "Continue", "", description="Return to where you were")
MENU_CHROME_WIDTH = 6
"""The columns that the gap before the descriptions, the padding, and the scrollbar need."""

FRAME_INTERVAL_S = 1.5
# The animation is simulated in slices of this length, with pauses in which the menu handles input.
BOOT_SLICE_S = 0.03
BOOT_PAUSE_S = 0.002
ANIMATION_STEPS = 12

LAYERS = resolve_layers([Layer.SLOTS])
"""The layers that the animation shows in addition to the ring, which are just the messages on each node."""


def _draw_logo(rows: Sequence[tuple[str, str]]) -> Content:
    return Content("\n").join(Content.assemble((totem, "bold $accent"), (viz, "bold")) for totem, viz in rows)


@cache
def _get_shared_runner() -> JobRunner:
    """Return the runner of `_record_steps`, which is shared so that the animation is simulated only once."""
    return JobRunner(_record_steps())


def _record_steps() -> Job[tuple[Simulation, list[Step]]]:
    """Return a job in which each node sends a message. Its result is the session and the steps to show."""
    from totemviz.sim.interventions import SendMessage  # noqa: PLC0415 - not needed for the first frame
    from totemviz.sim.scenario import Scenario, build_cluster_conf  # noqa: PLC0415

    session = Simulation(Scenario(), build_cluster_conf(Scenario()))
    for _ in session.iter_warm_up():
        yield 0.0
    for nodeid in sorted(session.world.hosts):
        session.intervene(SendMessage(node=nodeid))
    steps = []
    for step in islice(Stepper(session, LAYERS).iter_steps(), ANIMATION_STEPS):
        steps.append(step)
        yield 0.0
    return session, steps


class StartScreen(Screen[None]):
    """The first screen, with the logo, an animated cluster, and the main menu. Choosing an entry runs its command.

    Args:
        keymap: The commands and their keys.
        entries: The commands in the menu.
        can_return: Whether a session is open behind this screen.

    Attributes:
        entries: The commands in the menu, ending with "Continue" if a session is open.
        menu: The widget that lists them.
    """

    AUTO_FOCUS = "OptionList"

    palette: var[Palette] = var(lambda: create_palette(DARK), init=False)

    def __init__(self, keymap: Keymap, entries: Sequence[Command], *, can_return: bool, has_talk: bool = False) -> None:
        super().__init__()
        self.entries = [*entries, RETURN_COMMAND] if can_return else entries
        self._can_return = can_return
        self._has_talk = has_talk
        self._picture = ClusterView()
        self._caption = Static(id="caption")
        self.menu = OptionList(compact=True)
        self._footer = KeyFooter(keymap)
        self._footer.hints = (KeyHint("down"), KeyHint("lesson.next", "open"))
        self._session: Simulation | None = None
        self._frames: list[Step] = []
        self._frame_index = 0

    def compose(self) -> ComposeResult:
        name = _draw_logo([("totem", "viz")])
        has_half_blocks = not is_linux_console()
        yield Static(_draw_logo(LOGO) if has_half_blocks else name, id="logo")
        yield Static(name, id="name")
        yield Static(TAGLINE, id="tagline")
        yield self._picture
        yield self._caption
        yield Center(self.menu)
        yield self._footer

    def on_mount(self) -> None:
        self.watch_palette(self.palette)
        self._fill_menu()
        if self._can_return:
            self.menu.highlighted = self.entries.index(RETURN_COMMAND)
        # While the app is starting, only the app's `call_after_refresh` waits for the first frame.
        self.app.call_after_refresh(self._schedule_picture)

    def _schedule_picture(self) -> None:
        self.call_later(self._prepare_picture)  # Textual drops this call if the screen has already closed.

    def on_resize(self) -> None:
        self._fill_menu()
        self.call_after_refresh(self._draw_picture)

    def on_screen_resume(self, event: events.ScreenResume) -> None:
        event.refresh_styles = False  # The widgets were styled when they were mounted.

    def watch_palette(self, palette: Palette) -> None:
        self._picture.palette = palette

    def _fill_menu(self) -> None:
        """Fill the menu, with descriptions only if all of them fit. The user's progress makes the titles longer."""
        title_width = max(len(entry.title) for entry in self.entries) + MENU_CHROME_WIDTH
        full_width = title_width + max(len(entry.description) for entry in self.entries)
        is_wide = self.size.width >= full_width
        self.menu.styles.max_width = full_width if is_wide else title_width
        items = [MenuItem(entry, entry.title, entry.description if is_wide else "") for entry in self.entries]
        highlighted = self.menu.highlighted or 0
        self.menu.set_options(build_menu_options(items, self.size.width))
        self.menu.highlighted = highlighted

    def _prepare_picture(self) -> None:
        """Run the simulation in short slices, so that the menu responds in the meantime."""
        runner = _get_shared_runner()
        is_done = runner.result is not None
        if not is_done:
            is_done = runner.run_for(BOOT_SLICE_S)
        if is_done:
            self._session, self._frames = runner.result
            self._draw_picture()
            self.set_interval(FRAME_INTERVAL_S, self._show_next_frame)
        else:
            call_after_delay(self, BOOT_PAUSE_S, self._prepare_picture)

    def _show_next_frame(self) -> None:
        if self.is_active:
            self._frame_index += 1
            self._draw_picture()

    def _draw_picture(self) -> None:
        if (session := self._session) is None:
            return
        step = self._frames[self._frame_index % len(self._frames)]
        session.show(step)
        context = RenderContext(session, session.cursor_time_ns, latest_step=step)
        self._picture.revealed = LAYERS
        self._picture.render_context = context
        first_sentence, *_ = Stepper(session, LAYERS).headline
        self._caption.update(Content(first_sentence), layout=False)

    @on(OptionList.OptionSelected)
    def run_entry(self, event: OptionList.OptionSelected) -> None:
        if (entry := self.entries[event.option_index]) is RETURN_COMMAND:
            self.action_back()
        else:
            self.post_message(CommandRequested(entry.id))

    def action_back(self) -> None:
        if self._can_return and self.is_active:
            self.dismiss()

    def action_return_to_talk(self) -> None:
        """Let a presenter's remote leave this screen, which its Esc button opens."""
        if not self._has_talk:
            raise SkipAction
        self.action_back()

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape", "back", "Continue", show=False),
        Binding("pagedown,pageup", "return_to_talk", "Return to the talk", show=False, priority=True),
    ]
