"""The interface between a state machine and the data it replicates (`dfsm.h: dfsm_callbacks_t`)."""

from collections.abc import Callable, Iterable

import msgspec

from totemviz.protocols.corosync.effects import CpgError
from totemviz.protocols.pmxcfs.coroutines import Blocking
from totemviz.protocols.pmxcfs.process_context import ProcessId
from totemviz.protocols.pmxcfs.wire import DfsmMessageType, NormalMessage

type SendState = Callable[[DfsmMessageType, bytes], Blocking[CpgError]]
"""A function that multicasts a state message in the current epoch."""


class LeaveGroupError(Exception):
    """An error after which the node must leave the group, rejoin, and synchronize.

    Raise it from a `DfsmCallbacks` method. `Dfsm` catches it, and logs its text unless that is empty.
    """


class FatalDfsmError(Exception):
    """A local failure that a sync can't repair, after which the node leaves the group permanently."""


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
    """The progress of the state exchange between the pmxcfs processes after a membership change.

    Args:
        members: The node ID and PID of each member of the new group.
        local: The node ID and PID of this process.

    Attributes:
        members: A `SyncMember` for each member, sorted by node ID and PID.
        local: The `SyncMember` of this process.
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
    """The base class for the data that a `Dfsm` (distributed state machine) keeps identical on all nodes.

    A subclass must implement `deliver`, which applies one ordered message, and `get_state` and `process_states`, which
    synchronize the data after a membership change. The other methods are optional. To enable the hourly comparison of
    the data, set `supports_verification` and override `checksum`.
    """

    supports_verification = False
    """Whether the members compare checksums of this data."""

    def get_state(self) -> bytes:
        """Return the bytes that this node sends to all members after a membership change, to describe its data.

        Subclasses implement this method. `process_states` later receives the result from every member.
        """
        raise NotImplementedError

    def process_states(self, sync: SyncInfo, send: SendState) -> Blocking[None]:
        """Compare the members' states, and set `synced` on each member in `sync` whose data is up to date.

        `Dfsm` runs this generator, which subclasses implement, when the results of `get_state` have arrived from all
        members. If this node has the data that others lack, it multicasts updates with `yield from send(type,
        payload)`.

        Raises:
            LeaveGroupError: The synchronization has failed.
        """
        raise NotImplementedError

    def process_update(self, payload: bytes) -> None:
        """Handle the `payload` of one update that the most up-to-date member has sent to this outdated node.

        Subclasses that use updates override this method. By default, it raises `LeaveGroupError`.

        Raises:
            MalformedMessageError: The payload is invalid.
            LeaveGroupError: This state machine doesn't use updates.
        """
        raise LeaveGroupError("dfsm_process_update: received unexpected update message")

    def commit(self) -> None:
        """Apply the updates that `process_update` has received. By default, this does nothing.

        Raises:
            LeaveGroupError: The updates can't be applied.
        """

    def cleanup(self) -> None:
        """Discard leftovers from the previous state exchange at each membership change. By default, do nothing."""

    def deliver(self, sender: ProcessId, message: NormalMessage) -> Blocking[int]:
        """Apply an ordered message, and return the result for its client: a byte count, 0, or a negative errno.

        After any of the following errors, the client gets EIO, because other nodes might have applied the message.

        Raises:
            LeaveGroupError: The node must synchronize again.
            MalformedMessageError: The message is invalid.
            FatalDfsmError: The node must leave the group permanently.
        """
        raise NotImplementedError

    def handle_confchg(self, members: list[ProcessId]) -> None:
        """React to a change in the group's membership. `members` is the new list. By default, this does nothing."""

    def handle_synced(self) -> None:
        """React when the state machine enters SYNCED, so that all data is up to date. By default, this does nothing."""

    def checksum(self) -> bytes:
        """Return a 32-byte checksum of all data, for the hourly verification. By default, it is all zeros."""
        return bytes(32)
