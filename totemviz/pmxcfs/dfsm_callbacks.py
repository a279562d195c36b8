"""The interface between a state machine and the data it replicates (`dfsm.h: dfsm_callbacks_t`)."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeAlias

import msgspec

from totemviz.corosync.effects import CpgError
from totemviz.pmxcfs.coroutines import Blocking
from totemviz.pmxcfs.process_context import ProcessId
from totemviz.pmxcfs.wire import DfsmMessageType, NormalMessage

SendState: TypeAlias = Callable[[DfsmMessageType, bytes], Blocking[CpgError]]
"""A function that multicasts a state message in the current epoch."""


class LeaveGroupError(Exception):
    """An error after which the node must leave the group, rejoin, and synchronize.

    The message is logged unless it is empty.
    """


class FatalDfsmError(Exception):
    """A local failure that a sync can't repair, after which the node leaves the group permanently.

    `result` is the result for the client, or None if the operation wasn't carried out.
    """

    def __init__(self, result: int | None = None) -> None:
        super().__init__()
        self.result = result


class SyncMember(msgspec.Struct):
    """A group member that takes part in a state exchange.

    Attributes:
        identity: The member's node ID and PID.
        state: The encoded state that the member sent, or None if it hasn't arrived or was released.
        synced: Whether the member's data is up to date.
    """

    identity: ProcessId
    state: bytes | None = None
    synced: bool = False


class SyncInfo:
    """The progress of the state exchange that follows a membership change.

    Attributes:
        members: The members of the group, sorted by node ID and PID.
        local: The member that represents this process.
    """

    def __init__(self, members: Iterable[ProcessId], local: ProcessId) -> None:
        self.members = [SyncMember(identity) for identity in sorted(members)]
        self._by_identity = {member.identity: member for member in self.members}
        self.local = self._by_identity.get(local, SyncMember(local))

    def member(self, identity: ProcessId) -> SyncMember | None:
        """Return the member with this node ID and PID, or None if that process isn't in the group."""
        return self._by_identity.get(identity)

    @property
    def complete(self) -> bool:
        """Whether the states of all members have arrived."""
        return all(member.state is not None for member in self.members)

    def release_states(self) -> None:
        """Discard the states that the members have sent."""
        for member in self.members:
            member.state = None

    def mark_all_synced(self) -> None:
        """Mark every member as up to date."""
        for member in self.members:
            member.synced = True


class DfsmCallbacks:
    """Base class of the data that a distributed state machine replicates."""

    supports_verification = False
    """Whether the members compare checksums of this data."""

    def get_state(self) -> bytes:
        """Return this node's state, encoded for the state exchange."""
        raise NotImplementedError

    def process_states(self, sync: SyncInfo, send: SendState) -> Blocking[None]:
        """Compare the members' states, mark those that are up to date, and send updates if this is the leader.

        This is called when the states of all members have arrived. It can raise `LeaveGroupError`.

        `send` multicasts a state message.
        """
        raise NotImplementedError

    def process_update(self, payload: bytes) -> None:
        """Handle one update from the leader.

        Raises:
            MalformedMessageError: The payload is invalid.
            LeaveGroupError: This state machine doesn't use updates.
        """
        raise LeaveGroupError("dfsm_process_update: received unexpected update message")

    def commit(self) -> None:
        """Apply the received updates, or raise `LeaveGroupError` if that fails."""

    def cleanup(self) -> None:
        """Discard any data from the previous state exchange."""

    def deliver(self, sender: ProcessId, message: NormalMessage) -> Blocking[int]:
        """Apply an ordered message, and return the result for its client: a byte count, 0, or a negative errno.

        Raises:
            LeaveGroupError: The node must synchronize again. The client gets EPERM.
            MalformedMessageError: The message is invalid. The client gets EPERM.
            FatalDfsmError: The node must leave the group permanently.
        """
        raise NotImplementedError

    def handle_confchg(self, members: list[ProcessId]) -> None:
        """React to a change in the group's membership. `members` is the new list. By default, this does nothing."""

    def handle_synced(self) -> None:
        """React when the state machine enters SYNCED, so that all data is up to date. By default, this does nothing."""

    def checksum(self) -> bytes:
        """Return a 32-byte checksum of all data, for the hourly verification."""
        return bytes(32)
