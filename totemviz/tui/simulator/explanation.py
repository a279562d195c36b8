"""The explanation of what is happening at the cursor, which the Timeline view or the Sequence view shows."""

from dataclasses import dataclass
from functools import partial

from totemviz.jobs import Job
from totemviz.model.steps.focus import get_focus
from totemviz.tui.simulator.screen_api import ScreenApi
from totemviz.tui.widgets.footer import RAISED_PRIORITY, KeyHint
from totemviz.tui.workspace.open_things import OpenThing
from totemviz.tui.workspace.state import Workspace
from totemviz.views.names import Page

EVENTS_PER_SLICE = 5_000


@dataclass(eq=False)
class OpenExplanation(OpenThing):
    """The explanation on `page`. Closing it returns to `previous_page`. During a lesson, it stays open."""

    screen: ScreenApi
    page: Page
    previous_page: Page

    hint = KeyHint("back", "back", RAISED_PRIORITY)

    @property
    def is_open(self) -> bool:
        return self.screen.page is self.page

    @property
    def is_reachable(self) -> bool:
        return self.screen.workspace.guiding_lesson is None

    def close(self) -> None:
        self.screen.switch_page(self.previous_page)


def reset_explanation(screen: ScreenApi) -> None:
    """Forget where an explanation was opened. If the screen is on the page of causes, that leads to the timeline."""
    screen.open_things.remove(OpenExplanation)
    if screen.page is Page.WHY:
        screen.open_things.push(OpenExplanation(screen, Page.WHY, Page.TIMELINE))


def explain(screen: ScreenApi) -> None:
    """Show the causes of what is happening at the cursor. For a packet on the ring, open the Sequence view."""
    workspace = screen.workspace
    is_on_ring = get_focus(workspace.layers).stops_at_visits and screen.page.view != Page.TIMELINE
    has_event = workspace.session.cursor.position >= 0
    if is_on_ring and has_event and not workspace.state.is_from_logs:
        workspace.run_job(_find_packet_job(workspace), partial(_show_explanation, screen), "Reading the events")
    else:
        _show_explanation(screen, None)


def _find_packet_job(workspace: Workspace) -> Job[int | None]:
    """Return a job that finds the ID of the event to explain.

    Its result is None unless the event involves a packet.
    """
    from totemviz.model.analysis.why import choose_topic, find_packet_event  # noqa: PLC0415 - slow to import

    session = workspace.session
    while not session.history.update(session.now_ns, EVENTS_PER_SLICE):
        yield session.history.end_ns / max(1, session.now_ns)
    time_ns, event_id = session.moment
    topic = choose_topic(session.history, event_id, time_ns, workspace.picked_event_id, workspace.playback.step)
    return find_packet_event(topic)


def _show_explanation(screen: ScreenApi, packet_id: int | None) -> None:
    previous_page = screen.underlying_page
    if screen.page is Page.WHY and screen.views.timeline is not None:
        screen.views.timeline.fit()
    screen.switch_page(Page.WHY if packet_id is None else Page.SEQUENCE)
    if packet_id is not None and screen.views.sequence is not None:
        screen.views.sequence.reveal(packet_id, screen.workspace.session.moment)
    if screen.page is not previous_page:
        screen.open_things.push(OpenExplanation(screen, screen.page, previous_page))
        screen.redraw()
