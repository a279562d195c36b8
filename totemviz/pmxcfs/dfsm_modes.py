"""The modes of the distributed state machine (`dfsm.h: dfsm_mode_t`)."""

from __future__ import annotations

from totemviz.totem.states import DescribedIntEnum


class DfsmMode(DescribedIntEnum):
    """A mode of the distributed state machine and its log message. Values from 128 are error modes."""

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
        return self >= 128
