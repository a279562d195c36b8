"""The quorum service, which reports the membership and votequorum's decisions (`vsf_quorum.c`)."""

from collections.abc import Sequence

from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.corosync.service_engine import ServiceEngine
from totemviz.protocols.corosync.wire import QUORUM
from totemviz.protocols.totem.effects import LogLevel, RingId

VIEW_BUFFER_SIZE = 64
"""The size of the buffer in which corosync formats a list of node IDs for the log."""

# The sizes in bytes of the notifications for clients, without their node IDs. They appear only in debug messages.
NODELIST_EVENT_SIZE = 64
QUORUM_EVENT_SIZES = 48, 56  # There are two versions of this notification.
NODEID_SIZE = 4


class QuorumService(ServiceEngine):
    """Corosync's quorum service, which logs membership and quorum changes and passes them on to clients.

    Create it with `core`, the daemon that it runs in. It doesn't count votes. `Votequorum` does that, and reports its
    decisions through `set_quorum`. The source is `vsf_quorum.c`.
    """

    service_id = QUORUM
    subsystem = "QUORUM"

    def __init__(self, core: CoreApi) -> None:
        super().__init__(core)
        self._synced_members: tuple[int, ...] = ()
        """The members of the last ring whose sync was completed."""
        self._new_members: tuple[int, ...] = ()
        self._change_count = 0
        """The number of nodes that have joined or left since then."""
        self.quorate = False

    def sync_init(self, transitional: tuple[int, ...], members: tuple[int, ...], ring_id: RingId) -> None:
        """Log the node IDs of the new ring's `members`, and which nodes have joined or left since the last sync.

        `transitional` holds the members that were also in this node's previous ring. A node that left and came back is
        listed as both left and joined.
        """
        left = [node for node in self._synced_members if node not in transitional or node not in members]
        joined = [node for node in members if node not in self._synced_members or node in left]
        self._new_members = members
        self._change_count = len(left) + len(joined)
        self._log_view("Sync members", members)
        if joined:
            self._log_view("Sync joined", joined)
        if left:
            self._log_view("Sync left", left)

    def sync_activate(self) -> None:
        """Make the new ring's members the current ones, and log the notification that clients would get."""
        self._synced_members = self._new_members
        size = NODELIST_EVENT_SIZE + NODEID_SIZE * (len(self._new_members) + self._change_count)
        self._log(f"sending nodelist notification to (nil), length = {size}")

    def set_quorum(self, change: QuorumChanged) -> None:
        """Adopt and log votequorum's decision, and notify the clients (`vsf_quorum.c: quorum_api_set_quorum`)."""
        if change.quorate and not self.quorate:
            self._notice("This node is within the primary component and will provide service.")
        elif self.quorate and not change.quorate:
            self._notice("This node is within the non-primary component and will NOT provide any services.")
        self.quorate = change.quorate
        self._log_view("Members", change.members)
        sizes = "/".join(str(size + NODEID_SIZE * len(change.members)) for size in QUORUM_EVENT_SIZES)
        self._log(f"sending quorum notification to (nil), length = {sizes}")
        self._core.emit(change)

    def _log_view(self, title: str, nodes: Sequence[int]) -> None:
        for line in format_member_list(title, nodes):
            self._notice(line)

    def _notice(self, text: str) -> None:
        self._log(text, LogLevel.NOTICE)


def format_member_list(title: str, nodes: Sequence[int]) -> list[str]:
    """Format node IDs as log lines such as `Members[3]: 1 2 3`, with the given title (`vsf_quorum.c: log_view_list`).

    The list is cut at 63 characters, marked with a backslash, and continued on the next line. The ID at the cut appears
    partially on the first line and in full on the next.
    """
    lines = []
    text = ""
    for node in nodes:
        if len(text) + len(f" {node}") >= VIEW_BUFFER_SIZE:
            cut = f"{text} {node}"[: VIEW_BUFFER_SIZE - 1]
            lines.append(f"{title}[{len(nodes)}]:{cut}\\")
            text = ""
        text += f" {node}"
    return [*lines, f"{title}[{len(nodes)}]:{text}"]
