"""The explanation of what is happening at the cursor, which the Timeline view or the Sequence view shows."""

from functools import partial
from typing import TYPE_CHECKING

from totemviz.jobs import Job
from totemviz.model.steps.focus import get_focus
from totemviz.tui.workspace.state import Workspace
from totemviz.views.names import Page

if TYPE_CHECKING:
    from totemviz.tui.simulator.workspace_screen import WorkspaceScreen

EVENTS_PER_SLICE = 5_000


def explain(screen: WorkspaceScreen) -> None:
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


def _show_explanation(screen: WorkspaceScreen, packet_id: int | None) -> None:
    previous_page = screen.page_before_why or screen.page
    if screen.page is Page.WHY and screen.views.timeline is not None:
        screen.views.timeline.fit()
    screen.switch_page(Page.WHY if packet_id is None else Page.SEQUENCE)
    if packet_id is not None and screen.views.sequence is not None:
        screen.views.sequence.reveal(packet_id, screen.workspace.session.moment)
    if screen.page is not previous_page:
        screen.page_before_why = previous_page
