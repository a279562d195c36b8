"""The quorum device as votequorum sees it: the requests of its local daemon, and what the others hear of it.

The daemon (corosync-qdevice, one per node) registers once, then *polls* again and again: each poll says whether the
device's votes are with this node. A daemon that does not poll in time counts as gone, and a
new ring waits for its poll. Source: ``votequorum.c: message_handler_req_lib_votequorum_qdevice_*``.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from totemviz.corosync.conf import QuorumOptions
from totemviz.corosync.effects import CpgError
from totemviz.corosync.vote_table import NodeFlag, VoteNode, VoteTable
from totemviz.corosync.wire import QdeviceRegister
from totemviz.totem.effects import Level

if TYPE_CHECKING:
    from totemviz.corosync.daemon import Daemon

TIMER = "qdevice"
NAME_SIZE = 255


class QuorumDevice:
    """Part of votequorum; ``send_nodeinfo`` multicasts a row of its table."""

    def __init__(
        self, core: Daemon, table: VoteTable, options: QuorumOptions, send_nodeinfo: Callable[[VoteNode], None]
    ) -> None:
        self._core = core
        self._table = table
        self._us = table.us
        self._timeout_ms = options.device_timeout_ms
        self._sync_timeout_ms = options.device_sync_timeout_ms
        self._send_nodeinfo = send_nodeinfo
        self.name = ""
        self.waiting_for_poll = False

    @property
    def registered(self) -> bool:
        """Has this node's device daemon introduced itself?"""
        return bool(self._us.flags & NodeFlag.QDEVICE_REGISTERED)

    def register(self, name: str) -> CpgError:
        """The local daemon introduces itself; it counts when the message comes back. There is one such daemon."""
        if not self.registered:
            self._send_registration(name)
        return CpgError.OK

    def poll(self, cast_vote: bool) -> CpgError:
        """The device gives its votes to this node or withholds them, in the ring of the last sync."""
        if not self.registered:
            return CpgError.NOT_EXIST
        before = self._us.flags
        self._us.flags |= NodeFlag.QDEVICE_ALIVE
        self._us.flags &= ~NodeFlag.QDEVICE_CAST_VOTE
        self._us.flags |= NodeFlag.QDEVICE_CAST_VOTE if cast_vote else 0
        if self._us.flags != before:
            self._send_nodeinfo(self._us)
        self._core.set_timer(TIMER, self._timeout_ms)
        self.waiting_for_poll = False
        return CpgError.OK

    def sync_init(self) -> None:
        """A new ring: the device must say again to whom its votes belong, for as long as it is patient."""
        both = NodeFlag.QDEVICE_REGISTERED | NodeFlag.QDEVICE_ALIVE
        self.waiting_for_poll = self._us.flags & both == both
        if self.waiting_for_poll:
            self._core.set_timer(TIMER, self._sync_timeout_ms)
            text = f"waiting for quorum device {self.name} poll (but maximum for {self._sync_timeout_ms} ms)"
            self._core.log(Level.INFO, "VOTEQ", text)

    def send_name(self) -> None:
        """Tell newcomers what the device is called."""
        if self.name:
            self._send_registration(self.name)

    def expire(self) -> None:
        """No poll in time (``qdevice_timer_fn``)."""
        if not self._us.flags & NodeFlag.QDEVICE_ALIVE:
            return
        self._us.flags &= ~(NodeFlag.QDEVICE_ALIVE | NodeFlag.QDEVICE_CAST_VOTE)
        self._core.log(Level.INFO, "VOTEQ", f"lost contact with quorum device {self.name}")
        self._send_nodeinfo(self._us)
        self.waiting_for_poll = False

    def deliver_registration(self, source: int, message: QdeviceRegister) -> None:
        """A device daemon has come or gone somewhere."""
        name = _text(message.name)
        self._log(f"Received qdevice op {message.operation} req from node {source} [{name}]")
        if not message.operation:
            if not any(node.flags & NodeFlag.QDEVICE_REGISTERED for node in self._table.members()):
                self.name = ""
        elif source != self._us.nodeid:
            if not self.name:
                self._log("Remote qdevice name recorded")
                self.name = name
        elif not self.registered:
            self.name = self.name or name
            self._us.flags |= NodeFlag.QDEVICE_REGISTERED
            self._send_nodeinfo(self._table.qdevice)
            self._send_nodeinfo(self._us)

    def _send_registration(self, name: str) -> None:
        field = name.encode("ascii", "replace")[: NAME_SIZE - 1].ljust(NAME_SIZE, b"\0")
        self._core.multicast(QdeviceRegister(1, field).encode())

    def _log(self, text: str) -> None:
        self._core.log(Level.DEBUG, "VOTEQ", text)


def _text(field: bytes) -> str:
    """A name as far as its NUL."""
    return field.partition(b"\0")[0].decode("latin-1")
