"""Votequorum's side of the QDevice: the requests of corosync-qdevice and the resulting messages.

On each node, corosync-qdevice registers once and then polls repeatedly. Each poll states whether the QDevice votes for
this node. If a poll doesn't arrive in time, the QDevice is considered lost. The sync of a new ring waits for a poll.

Source: `votequorum.c: message_handler_req_lib_votequorum_qdevice_*`.
"""

from collections.abc import Callable

from totemviz.protocols.corosync.conf import QuorumOptions
from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.corosync.effects import CpgError
from totemviz.protocols.corosync.vote_table import NodeFlag, VoteNode, VoteTable
from totemviz.protocols.corosync.wire import QdeviceExtraInfo, QdeviceRegister
from totemviz.protocols.totem.effects import LogLevel

QDEVICE_TIMER = "qdevice"
NAME_SIZE = 255
"""The size in bytes of the name field of a `QdeviceRegister` message, including the terminating NUL."""

# The operations of a `QdeviceRegister` message.
_UNREGISTER = 0
_REGISTER = 1

_QDEVICE_FLAGS = (
    NodeFlag.QDEVICE_REGISTERED
    | NodeFlag.QDEVICE_ALIVE
    | NodeFlag.QDEVICE_CAST_VOTE
    | NodeFlag.QDEVICE_MASTER_WINS
    | NodeFlag.QDEVICE_EXTRA_INFO_SET
)


class QdeviceState:
    """Votequorum's record of the local corosync-qdevice: whether it is registered, alive, and voting for this node.

    `Votequorum` creates it as its `device` attribute. corosync-qdevice calls `register` once, `poll` regularly, and
    `unregister` before it exits. The daemon calls `expire` when `QDEVICE_TIMER` expires.

    Args:
        core: The daemon, which provides multicasts, timers, and the log.
        table: The vote table. The state is stored in the flags of this node's row.
        options: The quorum options, which contain the QDevice's timeouts.
        send_nodeinfo: Called with a row of the table to announce it to all members.

    Attributes:
        name: The name of the QDevice, or "" if it isn't known yet.
        waiting_for_poll: Whether the sync of a new ring is waiting for the QDevice's vote.
    """

    def __init__(
        self, core: CoreApi, table: VoteTable, options: QuorumOptions, send_nodeinfo: Callable[[VoteNode], None]
    ) -> None:
        self._core = core
        self._table = table
        self._us = table.us
        self._timeout_ms = options.device_timeout_ms
        self._sync_timeout_ms = options.device_sync_timeout_ms
        self._send_nodeinfo = send_nodeinfo
        self._has_requested_registration = False
        self.name = ""
        self.waiting_for_poll = False

    @property
    def registered(self) -> bool:
        """Whether corosync-qdevice has registered on this node."""
        return bool(self._us.flags & NodeFlag.QDEVICE_REGISTERED)

    def register(self, name: str) -> CpgError:
        """Register the local corosync-qdevice under `name`, and return OK.

        The registration takes effect when the ring delivers it. Nothing is sent if the QDevice is already registered.
        """
        if not self.registered:
            self._has_requested_registration = True
            self._send_registration(_REGISTER, name)
        return CpgError.OK

    def unregister(self) -> CpgError:
        """Withdraw the local corosync-qdevice and its vote, and tell all members.

        Returns:
            NOT_EXIST if the QDevice isn't registered, and otherwise OK.
        """
        if not self.registered:
            return CpgError.NOT_EXIST
        self._core.cancel_timer(QDEVICE_TIMER)
        self.waiting_for_poll = False
        self._has_requested_registration = False
        self._us.flags &= ~_QDEVICE_FLAGS
        self._core.multicast(QdeviceExtraInfo(self._us.nodeid, b"").encode())
        self._send_nodeinfo(self._us)
        self._send_registration(_UNREGISTER, self.name)
        return CpgError.OK

    def poll(self, cast_vote: bool) -> CpgError:
        """Record whether the QDevice votes for this node in the current ring, and restart the timeout.

        Returns:
            NOT_EXIST if the QDevice isn't registered, and otherwise OK.
        """
        if not self.registered:
            return CpgError.NOT_EXIST
        old_flags = self._us.flags
        self._us.flags |= NodeFlag.QDEVICE_ALIVE
        self._us.set_flag(NodeFlag.QDEVICE_CAST_VOTE, cast_vote)
        if self._us.flags != old_flags:
            self._send_nodeinfo(self._us)
        self._core.set_timer(QDEVICE_TIMER, self._timeout_ms)
        self.waiting_for_poll = False
        return CpgError.OK

    def sync_init(self) -> None:
        """Start waiting for the QDevice to vote in a new ring, for at most `quorum.device.sync_timeout`.

        There is no wait unless the QDevice is registered and alive.
        """
        is_alive = bool(self._us.flags & NodeFlag.QDEVICE_ALIVE)
        self.waiting_for_poll = self.registered and is_alive
        if self.waiting_for_poll:
            self._core.set_timer(QDEVICE_TIMER, self._sync_timeout_ms)
            text = f"waiting for quorum device {self.name} poll (but maximum for {self._sync_timeout_ms} ms)"
            self._core.log(LogLevel.INFO, "VOTEQ", text)

    def send_name(self) -> None:
        """Multicast the name of the QDevice, if it is known, so that new members learn it."""
        if self.name:
            self._send_registration(_REGISTER, self.name)

    def expire(self) -> None:
        """Mark the QDevice as lost and withdraw its vote, because it didn't poll in time (`qdevice_timer_fn`).

        Nothing happens if the QDevice is already marked as lost.
        """
        if not self._us.flags & NodeFlag.QDEVICE_ALIVE:
            return
        self._us.flags &= ~(NodeFlag.QDEVICE_ALIVE | NodeFlag.QDEVICE_CAST_VOTE)
        self._core.log(LogLevel.INFO, "VOTEQ", f"lost contact with quorum device {self.name}")
        self._send_nodeinfo(self._us)
        self.waiting_for_poll = False

    def deliver_registration(self, source: int, message: QdeviceRegister) -> None:
        """Handle a message that corosync-qdevice has registered or unregistered on the node with the ID `source`.

        A registration supplies the QDevice's name, and sets `registered` if the local corosync-qdevice requested it. An
        unregistration only clears the name, and only if no member has a registered QDevice.
        """
        name = _decode_name(message.name)
        self._log(f"Received qdevice op {message.operation} req from node {source} [{name}]")
        if message.operation == _UNREGISTER:
            if not any(node.flags & NodeFlag.QDEVICE_REGISTERED for node in self._table.members()):
                self.name = ""
        elif source != self._us.nodeid:
            if not self.name:
                self._log("Remote qdevice name recorded")
                self.name = name
        elif not self._has_requested_registration:  # This node only passed on the name (see `send_name`).
            self._core.log(LogLevel.WARNING, "VOTEQ", "Unable to determine origin of the qdevice register call!")
        elif not self.registered:
            self.name = self.name or name
            self._us.flags |= NodeFlag.QDEVICE_REGISTERED
            self._send_nodeinfo(self._table.qdevice)
            self._send_nodeinfo(self._us)

    def _send_registration(self, operation: int, name: str) -> None:
        field = name.encode("ascii", "replace")[: NAME_SIZE - 1].ljust(NAME_SIZE, b"\0")
        self._core.multicast(QdeviceRegister(operation, field).encode())

    def _log(self, text: str) -> None:
        self._core.log(LogLevel.DEBUG, "VOTEQ", text)


def _decode_name(field: bytes) -> str:
    """Decode a NUL-terminated name as Latin-1."""
    name, _, _ = field.partition(b"\0")
    return name.decode("latin-1")
