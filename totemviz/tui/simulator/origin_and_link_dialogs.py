"""Read-only dialogs about the cluster at the cursor: the origins of values, and the status of links."""

from __future__ import annotations

from totemviz.events.events import HostLinkChanged
from totemviz.formatting import format_duration
from totemviz.model.analysis.value_origins import find_node_value_origins, iter_cluster_wide_value_origins
from totemviz.model.narration.event_text import describe_event
from totemviz.model.narration.formatting import format_node
from totemviz.model.state.cluster import ClusterState
from totemviz.tui.widgets.dialogs import MenuChoice, MenuDialog, MenuItem
from totemviz.tui.workspace.state import Workspace


def show_value_origins(workspace: Workspace, nodeid: int) -> None:
    """Pause playback, and open a menu of the current values of a node and of the cluster.

    Choosing a value moves the cursor to the event that set it, and shows the causes of that event.
    """
    session = workspace.session
    state = workspace.state
    workspace.pause()
    workspace.refresh()
    node_origins = [
        origin._replace(name=f"{format_node(state, nodeid)}: {origin.name}")
        for origin in find_node_value_origins(session.cursor, nodeid)
    ]
    items = []
    for name, value, event in (
        (o.name, o.value, o.event) for o in (*node_origins, *iter_cluster_wide_value_origins(session.cursor))
    ):
        detail = "No recent change"  # The search doesn't go back to the start of a long run.
        if event is not None:
            detail = f"{format_duration(session.cursor_time_ns - event.time_ns)} ago: {describe_event(event, state)}"
        items.append(MenuItem(event.id if event is not None else -1, f"{name} = {value}", detail))

    def go_to_origin(choice: MenuChoice[int]) -> None:
        if choice.value < 0:
            workspace.show_notice("No recent event set this value. Go to an earlier time and try again.")
            return
        way_back = f"To return, press {workspace.keymap.describe('goto')} and enter #{session.cursor.position + 1}."
        workspace.picked_event_id = choice.value
        session.cursor.move_to(choice.value)
        workspace.show_page("why")
        workspace.show_notice(f"This event set the value. {way_back}")

    workspace.show_dialog(
        MenuDialog("Where does a value come from?", items, {"enter": "go to the event"}), go_to_origin
    )


def format_link_status(state: ClusterState, now_ns: int) -> list[str]:
    """Return the lines of a dialog that lists a recording's knet links, with their round-trip time or downtime.

    `now_ns` is the current virtual time. If the recording has no link data, the only line says so.
    """
    if not state.host_links:
        return ["The recording doesn't show the status of any link at this point."]
    lines = []
    are_unnoticed = []
    has_marks = False
    is_redundant = any(link for _, _, link in state.host_links)
    for (nodeid, host, link), event in sorted(state.host_links.items()):
        assert isinstance(event.body, HostLinkChanged)
        node = state.nodes[nodeid]
        age = format_duration(now_ns - event.time_ns)
        is_marked = False
        status = "down" if event.body.change == "down" else "up"
        if node.state in ("", "DOWN"):  # Only a running corosync reports the changes of its links.
            status = f"unknown (was {status} {age} ago)"
        elif event.body.change == "down":
            status += f" for {age}"
            are_unnoticed.append(host in node.members and node.state_since_ns < event.time_ns)
        else:
            status += f", round trip {format_duration(event.body.latency_ns)}" if event.body.latency_ns >= 0 else ""
            is_marked = is_redundant and state.best_links.get((nodeid, host)) == link
        has_marks |= is_marked
        name = f"{format_node(state, nodeid)} → {format_node(state, host)} link {link}"
        lines.append(f"{'◆' if is_marked else ' '} {name}  {status}")
    if has_marks:
        lines += ["", "◆ marks the link that carries the token and the messages."]
    if are_unnoticed and all(are_unnoticed):
        lines += ["", "The membership has not changed since the link went down."]
    return lines
