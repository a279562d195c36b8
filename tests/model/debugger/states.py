"""A comparable form of the state at a cursor."""

from totemviz.model.state.cluster import ClusterState


def state(view: ClusterState) -> dict[str, object]:
    """Everything a view says, down to the journeys."""
    hidden = {"write_tracker", "multicasts", "nodes", "deliveries", "files", "databases", "spans"}
    said: dict[str, object] = {key: repr(value) for key, value in vars(view).items() if key not in hidden}
    messages = view.multicasts.copy()  # they change with the view
    said["messages"] = messages.messages, messages.hops
    said["nodes"] = repr(view.nodes)
    said["write_tracker"] = repr(
        {key: value for key, value in vars(view.write_tracker).items() if key != "_unshared_writes"}
    )
    said["deliveries"] = repr([view.deliveries.conflict, *map(view.deliveries.list_deliveries, view.nodes)])
    said["files"] = vars(view.files.copy()) | {"replicas": [*map(view.files.get_tree, view.nodes)]}
    trees = view.databases.cached, view.databases.on_disk
    said["databases"] = [{nodeid: tree.list_entries() for nodeid, tree in each.items()} for each in trees]
    # A cursor also has the later reports of the current instant.
    said["spans"] = [(span.id, span.causes) for span in view.spans if span.id <= view.event_id]
    return said
