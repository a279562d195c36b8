"""The moments at which the Cluster view explains a mechanism. Each one is a session with the cursor at that moment."""

from collections.abc import Callable

from tests.views import mechanism_runs
from tests.views.cluster.situations import open_files
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.kept_copies import CopyStatus, find_missed_message, get_copy_status
from totemviz.session.session import Session
from totemviz.units import SECOND

Moment = Callable[[ClusterState], object]


def go_to(session: Session, is_reached: Moment, after_s: float = 3) -> Session:
    """Move the cursor to the first event after a time at which the state meets a condition."""
    cursor = Cursor(session.timeline)
    for position in range(len(session.timeline)):
        cursor.move_to(position)
        if cursor.state.time_ns >= after_s * SECOND and is_reached(cursor.state):
            session.cursor.move_to(position)
            return session
    raise AssertionError("the moment never comes")


def decides_on_copy(*, is_discarded: bool) -> Moment:
    def is_reached(state: ClusterState) -> bool:
        message = find_missed_message(state, state.nodes)
        if message is None or state.nodes[2].aru_readings.latest < message.seq:
            return False
        return (get_copy_status(state, 2, message.seq) is CopyStatus.DISCARDED) == is_discarded

    return is_reached


def b_gives_up(state: ClusterState) -> bool:
    return bool(state.nodes[2].failed)


def has_two_entries(state: ClusterState) -> bool:
    return state.nodes[2].state == "COMMIT"


def resends(state: ClusterState) -> bool:
    return any(state.multicasts.list_recovery_resends(nodeid, node.ring_id) for nodeid, node in state.nodes.items())


def sends_updates(state: ClusterState) -> bool:
    return any(sync.update_count for sync in state.file_syncs.values())


def open_recording(name: str) -> Session:
    return open_files(find_lessons_dir() / "recordings" / name)


SITUATIONS: dict[str, Callable[[], Session]] = {
    "copy-kept": lambda: go_to(mechanism_runs.lose_a_message(), decides_on_copy(is_discarded=False)),
    "copy-discarded": lambda: go_to(mechanism_runs.lose_a_message(), decides_on_copy(is_discarded=True)),
    "sets-converge": lambda: go_to(mechanism_runs.lose_a_node(), b_gives_up),
    "sets-of-12-nodes": lambda: go_to(mechanism_runs.lose_a_node(12), b_gives_up),
    "commit-token-fills": lambda: go_to(mechanism_runs.recover_a_message(), has_two_entries),
    "recovery-resends": lambda: go_to(mechanism_runs.recover_a_message(), resends),
    "catch-up": lambda: go_to(mechanism_runs.catch_up(), sends_updates),
    "recorded-recovery": lambda: go_to(open_recording("recovery"), resends),
    "recorded-catch-up": lambda: go_to(open_recording("catch-up"), sends_updates),
}
