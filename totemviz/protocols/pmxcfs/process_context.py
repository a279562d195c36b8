"""The context that all parts of a pmxcfs process share: its identity, clock, and output list."""

from collections.abc import Callable, Iterable
from typing import NoReturn

import msgspec

from totemviz.protocols.pmxcfs.effects import Output, PmxcfsExited
from totemviz.protocols.pmxcfs.log_escape import escape_to_ascii
from totemviz.protocols.totem.config import Rules
from totemviz.protocols.totem.effects import Log, LogLevel
from totemviz.units import SECOND

EPOCH_S = 1_700_000_000
"""The default Unix time at the start of a simulated run."""


def convert_to_unix_time_s(now_ns: int) -> int:
    """Return the Unix time in seconds at the virtual time `now_ns`, for a run that starts at `EPOCH_S`."""
    return EPOCH_S + now_ns // SECOND


class PmxcfsQuirks(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Switches for known bugs in pmxcfs. A bug that upstream has fixed is off by default.

    To simulate the bugs of an older release, set their switches to true. The cluster then starts without the file
    `cluster-id`, which pve-cluster 9.1.13 introduced.
    """

    synced_applies_unsynced_messages: bool = True
    """During an update, synced and outdated members can apply concurrent writes in different orders.

    Between "received all states" and the end of the updates, synced members apply messages from outdated members
    immediately, but outdated members apply them only after the updates. The trees can then differ until the hourly
    verification. If this is off, synced members also queue these messages.
    """
    truncate_makes_size_without_data: bool = False
    """Extending an empty file sets its size without storing data.

    After a restart, the file is empty again and the index differs. A leader that must send such a file crashes with
    SIGSEGV, and so does the next leader. Reading the file also crashes the real daemon, but that isn't simulated. If
    this is off, the file is filled with zeros. This was fixed in pve-cluster 9.1.7.
    """
    rename_forgets_target_early: bool = False
    """Renaming a non-empty directory onto an empty one fails, but removes the target from memory.

    The target is missing until the next restart. If its name is reused before then, the database contains the name
    twice and pmxcfs can't start. If this is off, a failed rename changes nothing. This was fixed in pve-cluster
    9.1.7.
    """
    rmdir_forgets_guest: bool = True
    """Removing a directory that is named like a guest's configuration file removes that VMID from the guest list.

    If this is off, only removing a file changes the list.
    """
    rejoin_on_kept_handle: bool = False
    """After leaving the group, pmxcfs first tries to rejoin with the old handle.

    Corosync rejects that with CS_ERR_EXIST, which delays the rejoin by 6 seconds. If this is off, pmxcfs uses a new
    handle. This was fixed in pve-cluster 9.1.10.
    """
    writers_hang_in_error_mode: bool = False
    """After an error, or outside the group, pmxcfs still accepts writes, and their clients block.

    After a permanent error, such as a full disk, they block forever, so a shutdown takes 30 minutes. If this is off,
    such writes fail immediately with EBUSY. This was fixed in pve-cluster 9.1.10.
    """

    @property
    def predates_cluster_id(self) -> bool:
        """Whether a bug is on that only releases without the file `cluster-id` have."""
        return (
            self.truncate_makes_size_without_data
            or self.rename_forgets_target_early
            or self.rejoin_on_kept_handle
            or self.writers_hang_in_error_mode
        )


class ProcessId(msgspec.Struct, frozen=True, order=True, gc=False):
    """The node ID and PID that identify a group member. A restarted process is a new member."""

    nodeid: int
    pid: int

    def __str__(self) -> str:
        """Format the ID as `nodeid/pid`, as in the log."""
        return f"{self.nodeid}/{self.pid}"


class ProcessCrash(Exception):  # noqa: N818 - a simulated event, not an error
    """An exception that unwinds a simulated process after a fatal signal. Its argument is the signal."""


class ProcessContext:
    """The identity, clock, and pending outputs that all parts of one pmxcfs process share.

    Set `now_ns` before each input. The parts then call `emit` and the log methods, and `drain_outputs` collects the
    results.

    Args:
        identity: The node ID and PID of the process.
        node_name: The name of the node.
        address: The node's default IP address.
        wall_clock: Converts a virtual time in nanoseconds to the host's Unix time in seconds.
        quirks: The pmxcfs bugs to reproduce.
        rules: The rules to follow.

    Attributes:
        now_ns: The virtual time of the input that is being handled.
        quorate: Whether the process considers the node quorate, and therefore allows writes.
        corosync_running: Whether corosync accepts connections.
        has_quorum_provider: Whether corosync runs votequorum. Without it, pmxcfs never becomes quorate.
        out: The effects and observations that haven't been returned to the host yet.
    """

    def __init__(
        self,
        identity: ProcessId,
        node_name: str,
        address: str,
        wall_clock: Callable[[int], int],
        quirks: PmxcfsQuirks,
        rules: Rules,
    ) -> None:
        self.identity = identity
        self.node_name = node_name
        self.address = address
        self.quirks = quirks
        self.rules = rules
        self.now_ns = 0
        self.quorate = False
        self.corosync_running = False
        self.has_quorum_provider = True
        self.out: list[Output] = []
        self._crashed = False
        self._wall_clock = wall_clock

    @property
    def wall_s(self) -> int:
        """The node's wall clock as Unix time in seconds, which is used to timestamp messages."""
        return self._wall_clock(self.now_ns)

    def emit(self, output: Output) -> None:
        """Append an effect (a request to the host) or an observation (a fact to record) to the pending outputs."""
        self.out.append(output)

    def emit_all(self, outputs: Iterable[Output]) -> None:
        """Append several effects or observations to the pending outputs, in order."""
        self.out.extend(outputs)

    def notice(self, domain: str, text: str) -> None:
        """Log `text` at the notice level. `domain` is the tag of the message, such as "dcdb"."""
        self.out.append(Log(LogLevel.NOTICE, domain, escape_to_ascii(text, quote=False)))

    def critical(self, domain: str, text: str) -> None:
        """Log `text` at the critical level. `domain` is the tag of the message, such as "dcdb"."""
        self.out.append(Log(LogLevel.CRITICAL, domain, escape_to_ascii(text, quote=False)))

    def crash(self, signal: str) -> NoReturn:
        """Simulate a fatal `signal`, such as "SIGSEGV", by emitting `PmxcfsExited` and raising `ProcessCrash`."""
        self.emit(PmxcfsExited(signal))
        self._crashed = True
        raise ProcessCrash(signal)

    def drain_outputs(self) -> list[Output]:
        """Return and clear the pending outputs, dropping any that were emitted after a crash."""
        outputs = self.out
        self.out = []
        if not self._crashed:
            return outputs
        for index, output in enumerate(outputs):
            if isinstance(output, PmxcfsExited):
                return outputs[: index + 1]
        return []
