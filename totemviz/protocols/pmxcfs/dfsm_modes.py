"""The modes of the distributed state machine (`dfsm.h: dfsm_mode_t`)."""

from totemviz.protocols.totem.states import DescribedIntEnum

_FIRST_ERROR_MODE = 128


class DfsmMode(DescribedIntEnum):
    """The mode of a pmxcfs state machine. Each member's `text` is the message that is logged on entering it.

    Attributes:
        START: The process is joining the group.
        START_SYNC: The members are exchanging their states.
        SYNCED: The data is up to date.
        UPDATE: This node is outdated, and is waiting for updates.
        LEAVE: The process is leaving the group after an error, and will rejoin.
        VERSION_ERROR: Another node uses a newer protocol. This mode is permanent.
        ERROR: A local failure occurred. This mode is permanent.
    """

    START = 0, "start cluster connection"
    START_SYNC = 1, "starting data syncronisation"  # The typo is in pmxcfs.
    SYNCED = 2, "all data is up to date"
    UPDATE = 3, "waiting for updates from leader"
    LEAVE = 253, "leaving CPG group"
    VERSION_ERROR = 254, "detected newer protocol - please update this node"
    ERROR = 255, "serious internal error - stop cluster connection"

    @property
    def is_error(self) -> bool:
        """Whether this is an error mode, in which the state machine ignores input and leaves the group."""
        return self >= _FIRST_ERROR_MODE
