"""The main screen, which shows a session in one of four views and has an action for each command."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING, ClassVar

from textual import events, on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.content import Content
from textual.geometry import Region
from textual.reactive import var
from textual.screen import Screen
from textual.widgets import Input, Static

from totemviz.debugger.step_sizes import STEP_DESCRIPTIONS, StepSize
from totemviz.session.session import Session
from totemviz.trace.events import Event
from totemviz.tui.cluster.layers import ALL_LAYERS, Layer, resolve_layers
from totemviz.tui.cluster.narration import NarrationBar
from totemviz.tui.cluster.view import ClusterView
from totemviz.tui.color_palette import Palette, create_palette
from totemviz.tui.commands import build_bindings
from totemviz.tui.controllers.playback import PlaybackController
from totemviz.tui.key_hints import choose_footer_hints, choose_lesson_footer_hints
from totemviz.tui.render.context import RenderContext, choose_displayed_node
from totemviz.tui.screens.dialogs import MenuChoice, MenuDialog, MenuItem, TextDialog
from totemviz.tui.settings import Settings
from totemviz.tui.terminal.frame_throttle import FrameThrottle
from totemviz.tui.theme import DARK
from totemviz.tui.view_names import CHALLENGE_PAGES, DETAILS_PAGES, PAGES_BY_NAME, Page
from totemviz.tui.widget_messages import (
    CommandRequested,
    LessonResized,
    NodeClicked,
    QuestionAnswered,
    SeekToEvent,
    SeekToTime,
)
from totemviz.tui.widgets.base import Navigable
from totemviz.tui.widgets.footer import KeyFooter, KeyHint
from totemviz.tui.widgets.header import Header, PageTabs
from totemviz.tui.widgets.scrubber import Scrubber
from totemviz.tui.widgets.view_switcher import ViewSwitcher
from totemviz.tui.workspace import Workspace

if TYPE_CHECKING:
    from totemviz.tui.controllers.branches import BranchController
    from totemviz.tui.controllers.comparison import ComparisonController
    from totemviz.tui.controllers.interventions import InterventionController
    from totemviz.tui.controllers.lesson import LessonController
    from totemviz.tui.controllers.sharing import SharingController
    from totemviz.tui.widgets.lesson import LessonPanel

HIDDEN_CAUSE_TEXT = "You see only what an admin would see: the log and the status of each node."
ANSWER_KEYS = "abcdef"


class SimulatorScreen(Screen[None]):
    """The main screen, with the header, the narration, one view, the lesson, the time bar, and the footer.

    It has an `action_*` method for each command.

    Args:
        session: The initial session.
        settings: The user's settings.
        throttle: Delays redraws until the terminal has displayed the previous frame.
    """

    AUTO_FOCUS = ""
    BLANK = True
    BINDINGS: ClassVar[list[BindingType]] = [
        *build_bindings(is_global=False),
        *(Binding(key, f"answer({index})", show=False, priority=True) for index, key in enumerate(ANSWER_KEYS)),
    ]

    page = var(Page.CLUSTER, init=False)
    """The view, or the page of the Details view, that is on the screen."""

    selected_node = var(0, init=False)
    """The ID of the node that dialogs and the Details view refer to, or 0 for none."""

    step_size = var(StepSize.STAGE, init=False)
    event_filter: var[Callable[[Event], bool] | None] = var(None, init=False)
    palette: var[Palette] = var(lambda: create_palette(DARK), init=False)

    render_context: var[RenderContext | None] = var(None, always_update=True, init=False)
    """The snapshot that all visible widgets draw."""

    def __init__(self, session: Session, settings: Settings, throttle: FrameThrottle) -> None:
        super().__init__()
        self.workspace = Workspace(self, session, settings)
        self.playback = PlaybackController(self.workspace)
        self.header, self.footer = Header(self.workspace.keymap), KeyFooter(self.workspace.keymap)
        self.narration, self.views, self.scrubber = NarrationBar(), ViewSwitcher(), Scrubber()
        self.lesson_panel: LessonPanel | None = None
        self._banner, self._tabs = Static(id="banner"), PageTabs()
        self._filter = Input(placeholder="Filter by words or node letters", id="filter", compact=True)
        self._throttle = throttle
        self._details_page = Page.EVENTS
        self._lesson_step: object = None
        self._lesson_step_size: StepSize | None = None

    # The controllers are imported on first use, because the first frame needs none of them.

    @cached_property
    def interventions(self) -> InterventionController:
        from totemviz.tui.controllers.interventions import InterventionController

        return InterventionController(self.workspace)

    @cached_property
    def branches(self) -> BranchController:
        from totemviz.tui.controllers.branches import BranchController

        return BranchController(self.workspace)

    @cached_property
    def comparison(self) -> ComparisonController:
        from totemviz.tui.controllers.comparison import ComparisonController

        return ComparisonController(self.workspace)

    @cached_property
    def sharing(self) -> SharingController:
        from totemviz.tui.controllers.sharing import SharingController

        return SharingController(self.workspace)

    @cached_property
    def lessons(self) -> LessonController:
        from totemviz.tui.controllers.lesson import LessonController

        return LessonController(self.workspace)

    # Drawing

    def compose(self) -> ComposeResult:
        yield from (self.header, self.narration, self._banner, self._tabs, self.views)
        yield from (self._filter, self.scrubber, self.footer)

    def on_mount(self) -> None:
        self.redraw()

    def on_screen_resume(self, event: events.ScreenResume) -> None:
        event.refresh_styles = False  # Restyling every widget after each dialog is slow and has no effect here.

    @property
    def hides_cause(self) -> bool:
        """Whether a lesson asks the user to diagnose an outage, so that only logs and status output can be shown."""
        return self.workspace.lesson is not None and self.workspace.lesson.hides_cause

    @property
    def revealed(self) -> frozenset[Layer]:
        """The layers of the Cluster view that the lesson has introduced, or all layers outside of a lesson."""
        return ALL_LAYERS if self.workspace.guiding_lesson is None else resolve_layers(self.lessons.shown_names)

    @on(Workspace.Changed)
    @on(LessonResized)
    def handle_change(self) -> None:
        self._follow_lesson()
        self.redraw()

    @on(Workspace.Opened)
    def reset_view(self) -> None:
        self._clear_filter()
        self.selected_node, self.step_size = 0, StepSize.STAGE
        self._lesson_step = self._lesson_step_size = None
        self.page = PAGES_BY_NAME.get(self.workspace.session.panel, Page.CLUSTER)
        self._follow_lesson()

    def _follow_lesson(self) -> None:
        """Update the lesson panel. When the lesson moves on, also switch to the page and step size that it needs."""
        run = self.workspace.guiding_lesson
        self.set_class(run is not None, "-lesson")
        if run is None:
            self._lesson_step = None
            if self.lesson_panel is not None:
                self.lesson_panel.text = None
            return
        if self.lesson_panel is None:
            from totemviz.tui.widgets.lesson import LessonPanel

            self.lesson_panel = LessonPanel()
            self.mount(self.lesson_panel, before=self.footer)
        self.lesson_panel.text = self.lessons.text
        if self._lesson_step != (run, run.index, run.session):
            self._lesson_step = run, run.index, run.session
            if run.step is not None and any(step.compare for step in run.lesson.steps):
                self.comparison.set_visible(run.step.compare)
            pages = (PAGES_BY_NAME[name] for name in self.lessons.shown_names if name in PAGES_BY_NAME)
            self.page = next(pages, Page.LOG if run.hides_cause else Page.CLUSTER)
        if self._lesson_step_size != (size := self.lessons.step_size):
            self.step_size = self._lesson_step_size = size

    def redraw(self) -> None:
        """Update all visible widgets from the workspace, as soon as the terminal has displayed the previous frame."""
        self._throttle.draw_when_ready(self.redraw_now)

    watch_selected_node = watch_step_size = watch_event_filter = watch_palette = redraw

    def watch_page(self, page: Page) -> None:
        self.views.page = self.header.page = self._tabs.page = page
        self._tabs.display = page in DETAILS_PAGES
        self._details_page = page if page in DETAILS_PAGES else self._details_page
        self.redraw()

    def redraw_now(self) -> None:
        """Update all visible widgets from the workspace immediately, without waiting for the terminal."""
        workspace, clock = self.workspace, self.workspace.clock
        self.render_context = RenderContext(
            workspace.session,
            workspace.session.cursor_time_ns,
            self.selected_node if self.selected_node in workspace.state.nodes else 0,
            playing=clock.playing,
            speed=clock.speed,
            is_lagging=clock.playing and clock.is_lagging,
            hides_cause=self.hides_cause,
            in_lesson=workspace.guiding_lesson is not None,
            event_filter=self.event_filter,
            picked_event_id=workspace.picked_event_id,
        )

    def watch_render_context(self, context: RenderContext) -> None:
        workspace, revealed = self.workspace, self.revealed
        notice = workspace.notice or workspace.session.warning
        run = workspace.guiding_lesson
        self.header.lesson_title = run.lesson.title if run is not None else ""
        self.header.render_context = self.scrubber.render_context = self._tabs.render_context = context
        if self._banner.display != context.hides_cause:
            self.narration.display, self._banner.display = not context.hides_cause, context.hides_cause
        if context.hides_cause:
            self._banner.update(Content(notice or HIDDEN_CAUSE_TEXT), layout=False)
        self.narration.palette, self.narration.revealed, self.narration.notice = self.palette, revealed, notice
        self.narration.render_context = context if context.state.nodes and not context.hides_cause else None
        self._update_comparison()
        self.views.show(context, self.palette, revealed, time.monotonic() if context.playing else 0.0)
        self.footer.hints = self._choose_key_hints(context)

    def _update_comparison(self) -> None:
        """Let the second run of the Timeline view catch up, over several frames if necessary."""
        if self.page is Page.TIMELINE and (timeline := self.views.timeline) is not None:
            if not self.comparison.update():
                self.call_after_refresh(self.redraw)
            timeline.comparison, timeline.note = self.comparison.run, self.comparison.note

    def _choose_key_hints(self, context: RenderContext) -> tuple[KeyHint, ...]:
        if not context.in_lesson:
            return choose_footer_hints(context, self.page, self.step_size, has_lesson=self.workspace.lesson is not None)
        scroll_keys = ["page.down"] if self.lesson_panel is not None and self.lesson_panel.can_scroll else []
        return choose_lesson_footer_hints(context, self.page, (*scroll_keys, *self.lessons.list_useful_commands()))

    # What is allowed now

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        """Return whether an action is enabled. Only `answer` can be disabled, if no multiple-choice question is open.

        Textual calls this before it runs a key's action. Without a question, the letters keep their other bindings.
        """
        if action != "answer":
            return True
        run = self.workspace.lesson
        return run is not None and run.question is not None and bool(run.question.choices) and self.focused is None

    def _allow(self, objection: str) -> bool:
        """Return whether there is no objection to a command. If there is one, show it."""
        if objection:
            self.workspace.show_notice(objection)
        return not objection

    def _can_inspect(self) -> bool:
        if not self.workspace.state.nodes:
            return self._allow("The cluster doesn't exist yet at this point.")
        return self._allow("This command would give away the cause. Read the logs instead." if self.hides_cause else "")

    def _can_move(self, direction: int = 1) -> bool:
        return self.workspace.lesson is None or self._allow(self.lessons.get_freeze_reason(direction))

    def _can_change(self) -> bool:
        if not self.workspace.session.can_intervene:
            return self._allow("This is a recording, so it can't be changed.")
        return (self.workspace.lesson is None or self._allow(self.lessons.get_freeze_reason())) and self._can_inspect()

    def _can_leave_lesson_path(self) -> bool:
        advice = f"This isn't part of the lesson. To experiment, press {self.workspace.keymap.describe('lesson.free')}."
        return self._allow(advice if self.workspace.guiding_lesson is not None else "")

    # The mouse

    @on(NodeClicked)
    @on(ClusterView.NodeSelected)
    def toggle_node(self, message: NodeClicked | ClusterView.NodeSelected) -> None:
        self.selected_node = 0 if self.selected_node == message.nodeid else message.nodeid

    @on(ClusterView.FaultsRequested)
    def show_node_faults(self, message: ClusterView.FaultsRequested) -> None:
        self.selected_node = message.nodeid
        self.action_inject_fault()

    @on(ClusterView.LinkClicked)
    def show_link_faults(self, message: ClusterView.LinkClicked) -> None:
        if not self.workspace.session.can_intervene:
            self.action_links()
        elif self._can_change():
            self.interventions.show_link_menu(message.source, message.target)

    @on(ClusterView.PacketClicked)
    def show_packet_faults(self, message: ClusterView.PacketClicked) -> None:
        if self._can_change():
            self.interventions.choose_packet(message.event_id)

    @on(SeekToEvent)
    def seek_to_event(self, message: SeekToEvent) -> None:
        self.playback.seek_to_event(message.event_id)

    @on(SeekToTime)
    def seek_to_time(self, message: SeekToTime) -> None:
        self.playback.seek_to_time(message.time_ns)

    # Moving in time

    def action_step(self, backward: bool = False) -> None:
        if self._can_move(-1 if backward else 1):
            self.playback.step(self.step_size, backward=backward, follow_writes=Layer.PMXCFS in self.revealed)

    def action_choose_step_size(self) -> None:
        def on_result(choice: MenuChoice[StepSize]) -> None:
            self.step_size = choice.value

        items = [MenuItem(size, size.value, description) for size, description in STEP_DESCRIPTIONS.items()]
        self.workspace.show_dialog(MenuDialog("Step size", items, {"enter": "choose"}, self.step_size), on_result)

    def action_play(self, backward: bool = False) -> None:
        if self.workspace.clock.playing or self._can_move(-1 if backward else 1):
            self.playback.toggle_play(backward=backward)

    def action_change_speed(self, steps: int) -> None:
        self.playback.change_speed(steps)

    def action_go_to_start(self) -> None:
        if self._can_move(-1):
            self.playback.seek_to_event(0)

    def action_go_to_end(self) -> None:
        if self._can_move():
            self.playback.seek_to_end()

    def action_go_to(self) -> None:
        if self._can_move(-1):
            self.playback.prompt_for_target()

    def action_go_to_problem(self, direction: int) -> None:
        if self._can_move(direction) and self._can_inspect():
            self.playback.seek_to_problem(self.scrubber.list_problem_times(self.workspace.session.timeline), direction)

    def action_breakpoints(self) -> None:
        self.playback.show_breakpoints()

    # Looking around

    @on(Workspace.PageRequested)
    def show_requested_page(self, message: Workspace.PageRequested) -> None:
        self.action_show(message.name)

    def action_show(self, name: str) -> None:
        """Switch to a view or to a page of the Details view, unless that would give away the answer to a challenge.

        `name` is a `Page` value, or `details` for the page of the Details view that was shown last.
        """
        page = self._details_page if name == "details" else Page(name)
        if not self.hides_cause or page in CHALLENGE_PAGES or self._can_inspect():
            self.page = page
            self.workspace.session.panel = "" if page is Page.CLUSTER else page.value

    def action_cycle_page(self, step: int) -> None:
        """Show the next (`step` is 1) or previous (-1) page of the Details view, or first switch to that view."""
        pages = CHALLENGE_PAGES if self.hides_cause else DETAILS_PAGES
        self.action_show(pages[(pages.index(self.page) + step) % len(pages)] if self.page in pages else "details")

    def action_cycle_node(self, step: int) -> None:
        """Select the next (`step` is 1) or previous (-1) node. After the last node, no node is selected."""
        nodeids, current = [0, *sorted(self.workspace.state.nodes)], self.selected_node
        if self.page in (Page.NODE, Page.FILES) and len(nodeids) > 1:  # These pages always show a node.
            nodeids, current = nodeids[1:], choose_displayed_node(current, self.workspace.state)
        self.selected_node = nodeids[((nodeids.index(current) if current in nodeids else 0) + step) % len(nodeids)]

    def action_move(self, rows: int) -> None:
        """Move down by `rows` in the current view, or up if negative. A view without rows selects another node."""
        if isinstance(view := self.views.current, Navigable):
            view.move(rows)
        else:
            self.action_cycle_node(rows)

    def action_move_page(self, pages: int) -> None:
        if self.lesson_panel is not None and self.lesson_panel.can_scroll:
            self.lesson_panel.scroll_text(pages)
        elif isinstance(view := self.views.current, Navigable):
            view.move_page(pages)

    def action_zoom(self) -> None:
        if isinstance(view := self.views.current, Navigable):
            view.zoom()

    def action_filter(self) -> None:
        if self._can_inspect():
            self.action_show(Page.SEQUENCE if self.page is Page.SEQUENCE else Page.EVENTS)
            self._filter.display = True
            self.set_focus(self._filter)

    @on(Input.Changed, "#filter")
    def apply_filter(self, event: Input.Changed) -> None:
        from totemviz.tui.tabs.events import compile_event_filter

        self.event_filter = compile_event_filter(event.value, self.workspace.state)

    @on(Input.Submitted, "#filter")
    def keep_filter(self, event: Input.Submitted) -> None:
        self._filter.display = bool(event.value)
        self.set_focus(None)

    def _clear_filter(self) -> None:
        if self._filter.display:
            self._filter.display = False
            self._filter.clear()
            self.set_focus(None)

    def action_back(self) -> None:
        """Handle Escape: close the event filter, leave the "why" page, or deselect the node, whichever applies first.

        If none of these applies, go to the start screen.
        """
        if self._filter.display:
            self._clear_filter()
        elif self.page is Page.WHY and self.workspace.guiding_lesson is None:
            self.action_show(Page.TIMELINE)
        elif self.selected_node:
            self.selected_node = 0
        else:
            self.post_message(CommandRequested("menu"))

    def action_show_origins(self) -> None:
        from totemviz.tui.controllers.info_dialogs import show_origins

        if self._can_inspect():
            show_origins(self.workspace, choose_displayed_node(self.selected_node, self.workspace.state))

    def action_compare(self) -> None:
        if self._can_inspect():
            self.branches.choose_comparison(self.selected_node)

    def action_compare_runs(self, choose: bool = False) -> None:
        if self._can_inspect():
            (self.comparison.choose if choose else self.comparison.show_next)()

    def action_explain(self) -> None:
        if self.page is Page.WHY and self.views.timeline is not None:
            self.views.timeline.fit()
        self.action_show(Page.WHY)

    def action_show_report(self) -> None:
        if self._allow("" if self.workspace.session.format_report else "Only logs and captures can be diagnosed."):
            self.workspace.show_report()

    def action_describe_recording(self) -> None:
        from totemviz.tui.controllers.example_recordings import show_recording_description

        if self._allow("" if self.workspace.session.example_name else "Only example recordings have a description."):
            show_recording_description(self.workspace)

    def action_links(self) -> None:
        from totemviz.tui.controllers.info_dialogs import format_link_status

        session = self.workspace.session
        if not session.can_intervene:
            self.workspace.show_dialog(
                TextDialog("Links", format_link_status(self.workspace.state, session.cursor_time_ns))
            )
        elif self._can_change():
            self.interventions.show_link_menu(self.selected_node, 0)

    def action_copy_view(self) -> None:
        view = self.views.current
        drawn = view.children[0] if view.children else view
        lines = [strip.text.rstrip() for strip in drawn.render_lines(Region(0, 0, *drawn.outer_size))]
        self.workspace.copy_to_clipboard("\n".join(lines).strip("\n") + "\n")
        self.workspace.show_notice("The view has been copied to the clipboard, if your terminal allows that.")

    def action_share(self) -> None:
        self.sharing.share()

    def action_export_timeline(self) -> None:
        from totemviz.tui.controllers.export import export_timeline

        if self._can_inspect():
            export_timeline(self.workspace, self.views.timeline, self.palette)

    def action_export_animation(self) -> None:
        from totemviz.tui.controllers.export import export_animation

        if self._can_inspect():
            export_animation(self.workspace, self, self.redraw_now)

    # Changing the cluster

    def action_write(self) -> None:
        if self._can_change():
            self.interventions.prompt_for_write(self.selected_node)

    def action_inject_fault(self, search: str = "") -> None:
        if self._can_change():
            self.interventions.show_fault_menu(self.selected_node, search)

    def action_change_packet(self) -> None:
        if self._can_change():
            self.interventions.choose_packet()

    def action_undo(self) -> None:
        if self._can_change():
            self.branches.undo()

    def action_redo(self) -> None:
        if self._can_change():
            self.branches.redo()

    def action_what_if(self) -> None:
        is_allowed = self.workspace.guiding_lesson is None or self.lessons.allows_what_if
        if self._can_change() and (is_allowed or self._can_leave_lesson_path()):
            self.branches.branch_without_cause()

    def action_branches(self) -> None:
        if self._can_change():
            self.branches.show_branch_menu()

    def action_switch_host_model(self) -> None:
        if self._can_change() and self._can_leave_lesson_path():
            self.branches.switch_host_model()

    # Lessons

    def action_confirm(self) -> None:
        """Handle Enter: continue the lesson, return to it from free play, or activate the current row of the view."""
        view, run = self.views.current, self.workspace.lesson
        is_guided = run is not None and not run.in_free_play
        # Activating the Timeline view would leave the page that the step is about.
        is_continuing = is_guided and (self.lessons.can_advance or self.page is Page.TIMELINE)
        if isinstance(view, Navigable) and not is_continuing:
            view.activate()
        elif run is not None and run.in_free_play:
            self.lessons.toggle_free_play()
        elif run is not None:
            self.lessons.advance()

    def action_answer(self, number: int) -> None:
        self.lessons.answer(number)

    @on(QuestionAnswered)
    def answer(self, message: QuestionAnswered) -> None:
        if self.workspace.lesson is not None:
            self.lessons.answer(message.number)

    def action_hint(self) -> None:
        if self._allow("" if self.workspace.guiding_lesson else "Hints are available only in a lesson."):
            self.lessons.show_hint()

    def action_toggle_free_play(self) -> None:
        if self._allow("" if self.workspace.lesson else "You aren't in a lesson, so all commands are available."):
            self.lessons.toggle_free_play()
