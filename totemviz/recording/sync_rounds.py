"""The statuses for a pmxcfs synchronization that has stalled (`Rule.LOGGED_SYNC` and `Rule.CAPTURED_SYNC`).

Whenever a pmxcfs joins or leaves the group, the member with the lowest ID requests the state of every member
(`dfsm.c`). This exchange is called a round. Writes wait until every member has answered.
"""

from totemviz.events.status import Part, State, Status
from totemviz.units import SECOND

MIN_STALL_NS = 5 * SECOND
"""How long a round must last to count as stalled. It normally takes a fraction of a second."""

_BLOCKED = Status(Part.PMXCFS, State.PMXCFS_BLOCKED, has_unknown_start=True)


def infer_statuses(suspects: set[int], waiting: set[int], *, is_hang: bool = True) -> dict[int, Status]:
    """Return the statuses for a stalled round, by node ID. A blocked member comes first, because it is the cause.

    Args:
        suspects: The IDs of the members that might be holding up the round.
        waiting: The members that are known to be waiting, unless they are suspects.
        is_hang: Whether other causes, such as a slow ring, are ruled out.

    Returns:
        The statuses. A member is reported as blocked only if it is the only possible cause. The result is empty if no
        node is known to be waiting. It is also empty if there is no suspect, which means that the end of the round is
        just missing from the input.
    """
    delayed_nodes = waiting - suspects
    if not suspects or not delayed_nodes:
        return {}
    is_cause_certain = is_hang and len(suspects) == 1
    blocked = tuple(suspects) if is_cause_certain else ()
    statuses = dict.fromkeys(blocked, _BLOCKED)
    for node in sorted(delayed_nodes):
        statuses[node] = Status(Part.REPLICATION, State.PMXCFS_SYNCING, peers=blocked)
    return statuses
