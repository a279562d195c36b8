"""The FUSE requests that wait for their messages, and the errors with which they fail.

A client learns the result of a write only when its own node applies the message. If that doesn't happen, the error
tells the client what pmxcfs knows about the other nodes (`dcdb.c: dcdb_send_fuse_message`):

- EBUSY means that no node has applied the write, and none will.
- EIO means that other nodes might have applied it. pmxcfs also logs the path, so that an admin can check.
"""

import msgspec

from totemviz.protocols.pmxcfs.effects import FuseReply
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.process_context import ProcessContext


class PendingFuseCall(msgspec.Struct, gc=False):
    """A FUSE request that is waiting for its message to be delivered.

    Attributes:
        call_id: The ID with which the `FuseReply` identifies the request.
        operation: "create", "write", "mkdir", "rename", "delete", or "mtime".
        path: The path, relative to /etc/pve.
        is_applied_elsewhere: Whether the message was delivered while this node waited for updates. The synced members
            apply such a message immediately.
    """

    call_id: int
    operation: str
    path: str
    is_applied_elsewhere: bool = False


class PendingFuseCalls:
    """The FUSE requests of one state machine that have no reply yet, each identified by the count of its message.

    The methods ignore a count for which no request is waiting. The constructor takes the process that emits the
    replies, and the log domain.
    """

    def __init__(self, process: ProcessContext, domain: str) -> None:
        self._process = process
        self._domain = domain
        self._calls: dict[int, PendingFuseCall] = {}  # In ascending order of the counts.

    def __len__(self) -> int:
        """Return the number of requests that are waiting."""
        return len(self._calls)

    def add(self, count: int, call: PendingFuseCall) -> None:
        """Make `call` wait for this process's message number `count`."""
        self._calls[count] = call

    def mark_applied_elsewhere(self, count: int) -> None:
        """Note that the synced members have applied message `count` (`dfsm.c: dfsm_record_delivered_unsynced`)."""
        if count in self._calls:
            self._calls[count].is_applied_elsewhere = True

    def complete(self, count: int, result: int) -> None:
        """Reply with `result`, a byte count, 0, or a negative errno, because this node has applied message `count`."""
        self.fail_before(count)
        if (call := self._calls.pop(count, None)) is not None:
            self._process.emit(FuseReply(call.call_id, result))

    def fail(self, count: int, *, might_be_applied: bool) -> None:
        """Reply to the request for message `count` with EIO if other nodes might apply it, or else with EBUSY."""
        call = self._calls.pop(count, None)
        if call is None:
            return
        errno = Errno.EBUSY
        if might_be_applied or call.is_applied_elsewhere:
            errno = Errno.EIO
            operation = "mtime update" if call.operation == "mtime" else call.operation
            self._process.critical(
                self._domain, f"could not confirm the {operation} of '{call.path}', other nodes might have applied it"
            )
        self._process.emit(FuseReply(call.call_id, -errno))

    def fail_before(self, count: int) -> None:
        """Fail the requests whose messages precede the delivered message `count` (`dfsm.c: dfsm_record_local_result`).

        A process's messages are delivered in the order in which it sent them, so those messages were lost.
        """
        for earlier_count in [pending_count for pending_count in self._calls if pending_count < count]:
            self.fail(earlier_count, might_be_applied=False)

    def fail_all(self, *, might_be_applied: bool) -> None:
        """Fail all requests, as `fail` does."""
        for count in list(self._calls):
            self.fail(count, might_be_applied=might_be_applied)
