"""The event types that a timeline can hold, and their registry.

The protocol packages define the event bodies for what happens inside their state machines. This module adds the bodies
for what happens around them (packets on links, processes, disks, and interventions), and combines all bodies into one
tagged union, including those in `ha_events` and `recording_events`. JSONL files, the documentation, and the log tab use
this registry.

Simulations and recordings produce the same events. An event that a recording implies but doesn't show is marked
`inferred`, and a number that a recording can't determine is `UNKNOWN`.

A body's `tag` is its kind. Users write kinds in lessons, scripts, and the breakpoints of saved runs. Before you rename
a kind or a field, see `event_upgrade`.
"""

from enum import StrEnum
from functools import reduce
from operator import or_
from typing import TYPE_CHECKING, Any, TypeGuard

import msgspec

import totemviz.protocols.corosync.effects
import totemviz.protocols.pmxcfs.effects  # noqa: F401 - registers the event types that it defines
from totemviz.events.ha_events import *  # noqa: F403 - callers write `ev.NodeFenced`, as for any other event
from totemviz.events.recording_events import *  # noqa: F403
from totemviz.events.status import Status as Status  # noqa: PLC0414
from totemviz.protocols.pmxcfs.process_context import EPOCH_S
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.effects import Observation
from totemviz.units import DAY, MS, SECOND, US

type EventId = int
"""The ID of an event, which is its index in the timeline."""

NO_CAUSE = -1
"""The `cause` of an event that has none."""
UNNAMED_NODE = "this node"
"""The name of the node whose log has no host name."""
WORLD = 0
"""The `node` of an event that doesn't belong to any node."""


class FileSystem(StrEnum):
    """The file system of the system disks, which determines which calls wait for a hung disk.

    Attributes:
        EXT4: Within seconds, even a buffered write waits for the journal.
        ZFS: Only a sync waits, unless another program writes heavily.
    """

    EXT4 = "ext4"
    ZFS = "zfs"

    @property
    def label(self) -> str:
        """The usual spelling of the name."""
        return "ZFS" if self is FileSystem.ZFS else self.value


class NodeInfo(msgspec.Struct, frozen=True):
    """The static properties of a node.

    `disk` is the name of a disk profile, or empty if it is unknown. `letter` is a short label for places where the name
    doesn't fit. `is_id_assumed` means that the logs mention both the name and the ID, but don't prove that they match.
    `might_be` has the IDs of other nodes, known only by ID or only by name, that might be this same node.
    """

    nodeid: int
    name: str
    votes: int = 1
    disk: str = ""
    letter: str = ""
    is_id_assumed: bool = False
    might_be: tuple[int, ...] = ()

    @property
    def label(self) -> str:
        """The node's letter, or its name if it has no letter."""
        return self.letter or self.name


def format_cluster_size(count: int) -> str:
    """Return a number of nodes as the title of a run that has no other, such as "three nodes" or "5 nodes"."""
    return {1: "one node", 2: "two nodes", 3: "three nodes"}.get(count, f"{count} nodes")


class RunStarted(Observation, frozen=True, tag="run_started"):
    """The first event of every timeline, which describes the cluster.

    The event is marked as inferred if neither a corosync.conf nor a log line states the timeouts.

    Attributes:
        world: `simulated` or `recorded`.
        title: The title of the scenario, or the names of the recorded files.
        nodes: The nodes at the start.
        timeouts_ms: The effective timeouts by corosync.conf key, such as `token`, `hold`, and `consensus`.
        host_model: The name of the simulation's host model, or "" for a recording.
        seed: The random seed of a simulation.
        transport: The corosync transport, such as `knet`, or "" if the timeline comes from logs alone.
        epoch_ns: The Unix time at time 0, or 0 for a simulation without a date.
        limits: The effective limits by corosync.conf key, such as `window_size` and `miss_count_const`.
        quorum_options: Which of the votequorum options `auto_tie_breaker` and `wait_for_all` a simulation uses.
        has_pmxcfs: False for a recording with no sign of Proxmox VE. Other stacks, such as Pacemaker, have no /etc/pve.
    """

    world: str
    title: str
    nodes: tuple[NodeInfo, ...]
    timeouts_ms: dict[str, int]
    host_model: str = ""
    seed: int = 0
    transport: str = ""
    epoch_ns: int = 0
    limits: dict[str, int] = msgspec.field(default_factory=dict)
    quorum_options: tuple[str, ...] = ()
    has_pmxcfs: bool = True

    @property
    def display_title(self) -> str:
        """The title or, if that is empty, the number of nodes as text, such as "three nodes"."""
        return self.title or format_cluster_size(len(self.nodes))

    @property
    def is_capture(self) -> bool:
        """Whether the run is a recording that includes packets.

        A recording that consists only of logs has no `transport`.
        """
        return self.world == "recorded" and bool(self.transport)

    @property
    def effective_epoch_ns(self) -> int:
        """The Unix time at the start of the run. A simulation without a date uses the fixed date `EPOCH_S`."""
        return self.epoch_ns or EPOCH_S * SECOND

    def to_run_time_ns(self, clock_ns: int) -> int:
        """Convert a time of day, in nanoseconds since midnight UTC, to nanoseconds since the start of the run.

        The result is the first occurrence of that time of day, so it is less than 24 hours.
        """
        return (clock_ns - self.effective_epoch_ns) % DAY


class RulesSwitchedOff(Observation, frozen=True, tag="rules_switched_off"):
    """The simulation runs without some of the rules that keep a real cluster correct.

    `rules` has their names in a scenario's `[rules]` table. If every rule is on, this event doesn't occur.
    """

    rules: tuple[ProtocolRule, ...]


class FileSystemChosen(Observation, frozen=True, tag="file_system_chosen"):
    """The system disk of a simulated node uses the file system `name`.

    Without a node, the event applies to all nodes that have no such event of their own. The default is ext4.
    """

    name: FileSystem


class LineWatched(Observation, frozen=True, tag="line_watched"):
    """The scenario names the line that the views show on every node.

    `path` is the file, relative to /etc/pve, and `key` is the text before the line's colon.
    """

    path: str
    key: str


class NodeAdded(Observation, frozen=True, tag="node_added"):
    """A node was added to the node list of every node."""

    info: NodeInfo


class TimeoutsChanged(Observation, frozen=True, tag="timeouts_changed"):
    """The effective timeouts and limits changed. The keys are the same as in `RunStarted`.

    The change applies to the event's node, or to all nodes if that is `WORLD`. In a recording, `timeouts_ms` is empty
    after a reload of corosync.conf whose effect isn't known.
    """

    timeouts_ms: dict[str, int]
    limits: dict[str, int]


class ClockSet(Observation, frozen=True, gc=False, tag="clock_set"):
    """The node's wall clock was set to `ahead_ns` ahead of the true time (behind, if negative)."""

    ahead_ns: int


class Intervened(Observation, frozen=True, tag="intervened", omit_defaults=True):
    """An intervention was applied to the cluster.

    `action` is the name of the intervention. `is_scripted` is true if a demo scenario or lesson applied it, rather than
    the user. `arguments` holds the fields of the intervention, with times in nanoseconds. `has_no_effect` is true if
    there was nothing to act on, as when a process that isn't running is killed. `with_previous` is true if the user
    chose this intervention together with the previous one, as when all nodes lose power. `no_effect_reason` says why
    the intervention had no immediate effect, if that is known. `restores_setting` is true if it set a timeout or a disk
    type back to its initial value. `assumption` names what the simulator assumed because the intervention didn't say,
    which is `full_wal` or `separate_switches`, if anything.
    """

    action: str
    is_scripted: bool = False
    arguments: dict[str, Any] = msgspec.field(default_factory=dict)
    has_no_effect: bool = False
    with_previous: bool = False
    no_effect_reason: str = ""
    restores_setting: bool = False
    assumption: str = ""


# Packets


class DatagramSent(Observation, frozen=True, gc=False, tag="datagram_sent"):
    """A node sent a totemsrp message.

    Attributes:
        source: The ID of the sender.
        target: The ID of the receiver, or 0 for all nodes.
        kind: The name of the message type, such as `orf_token` or `mcast`.
        data: The encoded message.
    """

    source: int
    target: int
    kind: str
    data: bytes


def is_sending_of(body: object, kind: str) -> TypeGuard[DatagramSent]:
    """Return whether the body of an event says that a node sent a message of the type `kind`, such as `mcast`."""
    return isinstance(body, DatagramSent) and body.kind == kind


class DatagramReceived(Observation, frozen=True, gc=False, tag="datagram_received"):
    """A node's daemon read a datagram.

    Attributes:
        source: The ID of the sender.
        sent: The ID of the `DatagramSent` event, or `UNKNOWN` if the sending wasn't seen.
        kind: The name of the message type, such as `orf_token` or `mcast`.
    """

    source: int
    sent: int
    kind: str


NORMAL_DELAY_NS = 50 * US
"""The delay of a simulated link that has no fault."""

SLOW_LINK_NS = MS
"""The minimum one-way delay that is reported."""

RANDOM_LOSS_REASON = "lost on the wire"
"""The `DatagramDropped.reason` of a packet that a lossy link dropped at random."""

MANUAL_DROP_REASON = "dropped by hand"
"""The `DatagramDropped.reason` of a packet that an intervention dropped."""

KNET_LINK_DOWN_REASON = "the knet link is down"
"""The `DatagramDropped.reason` of a packet that knet discarded, because no link to the other node was up."""

UNKNOWN_LOSS_REASON = "the capture doesn't show why"
"""The `DatagramDropped.reason` of every packet in a recording."""


class DatagramDropped(Observation, frozen=True, gc=False, tag="datagram_dropped", omit_defaults=True):
    """A copy of a datagram never reached `target`.

    Attributes:
        source: The ID of the sender.
        target: The ID of the node that should have received it.
        sent: The ID of the `DatagramSent` event.
        kind: The name of the message type, such as `orf_token` or `mcast`.
        reason: A phrase that names the reason: random loss, a cut link, a node that is down, or an intervention.
        is_spare: Whether this is a resent token whose earlier copy wasn't lost.
    """

    source: int
    target: int
    sent: int
    kind: str
    reason: str
    is_spare: bool = False


class DatagramQueued(Observation, frozen=True, gc=False, tag="datagram_queued"):
    """A datagram is waiting in the socket buffer because the receiving process is blocked.

    Attributes:
        source: The ID of the sender.
        sent: The ID of the `DatagramSent` event.
        kind: The name of the message type, such as `orf_token` or `mcast`.
        process: The name of the blocked process.
    """

    source: int
    sent: int
    kind: str
    process: str


# Hosts and processes


class NodePoweredOff(Observation, frozen=True, gc=False, tag="node_powered_off", omit_defaults=True):
    """The node lost power, or completed a shutdown. A reset by the watchdog is `node_fenced` instead.

    `will_reboot` is true if a simulated node has shut down for a reboot.
    """

    will_reboot: bool = False


class NodeBooted(Observation, frozen=True, gc=False, tag="node_booted"):
    """The node booted after it had been powered off or fenced."""


class BootStalled(Observation, frozen=True, gc=False, tag="boot_stalled"):
    """The node can't boot, because its system disk doesn't respond. It boots when the disk does."""


class TimerExpired(Observation, frozen=True, gc=False, tag="timer_expired"):
    """A timer expired. `late_ns` is how long it was delayed because its process was blocked.

    `process` is the name of the daemon, and `timer` is the name of its timer.
    """

    process: str
    timer: str
    late_ns: int


class ProcessStarted(Observation, frozen=True, gc=False, tag="process_started"):
    """A daemon started.

    `process` is its name, such as `corosync` or `pmxcfs`. `pid` is its process ID, which a recording might not show.
    """

    process: str
    pid: int


class ProcessKilled(Observation, frozen=True, gc=False, tag="process_killed"):
    """A daemon died without a clean shutdown, because of SIGKILL, a crash, or a power failure.

    `process` is its name, such as `corosync` or `pmxcfs`.
    """

    process: str


class ProcessBlocked(Observation, frozen=True, gc=False, tag="process_blocked", omit_defaults=True):
    """A host thread is blocked, along with all `processes` that share it.

    `reason` describes what the thread is waiting for. `disk` is empty if the thread isn't waiting for a disk, `works`
    if the disk is healthy, and `fails` if the disk is unresponsive or too slow. `is_frozen` is true if the whole
    host is paused. If a shared thread waits for the disk, `caller` is the process that made the request.
    """

    processes: tuple[str, ...]
    reason: str
    disk: str = ""
    is_frozen: bool = False
    caller: str = ""


class ProcessResumed(Observation, frozen=True, gc=False, tag="process_resumed"):
    """A thread resumed after `blocked_ns`, and now handles `waiting` queued inputs.

    `processes` has the names of the daemons that run in the thread. In a recording, `waiting` is `UNKNOWN`.
    """

    processes: tuple[str, ...]
    blocked_ns: int
    waiting: int


class FsyncStarted(Observation, frozen=True, gc=False, tag="fsync_started"):
    """A process called fsync to make a file durable.

    `process` is the name of the daemon, and `file` is the file that it syncs.
    """

    process: str
    file: str


class FsyncFinished(Observation, frozen=True, gc=False, tag="fsync_finished"):
    """An fsync call returned after `took_ns`.

    `process` is the name of the daemon, and `file` is the file that it synced.
    """

    process: str
    file: str
    took_ns: int


class RingIdStored(Observation, frozen=True, gc=False, tag="ring_id_stored"):
    """Corosync wrote its ring ID file.

    Corosync does this on its main thread, without fsync, whenever it enters COMMIT.

    `seq` is the ring sequence number that was written.
    """

    seq: int


class RestartScheduled(Observation, frozen=True, gc=False, tag="restart_scheduled"):
    """The daemon named `process` has failed, and systemd is about to restart it."""

    process: str


class RestartAbandoned(Observation, frozen=True, gc=False, tag="restart_abandoned"):
    """The daemon named `process` has failed so often that systemd no longer restarts it."""

    process: str


class NotModeled(Observation, frozen=True, gc=False, tag="not_modeled"):
    """The run contains something that matters on a real cluster, but that the simulator ignores.

    `subject` is a noun phrase, such as "the setting totem.knet_mtu". Each subject is recorded only once.
    """

    subject: str


class ToolAnswered(Observation, frozen=True, gc=False, tag="tool_answered"):
    """A command-line tool or the QDevice daemon got an answer, such as OK, INVALID_PARAM, or a lock timeout.

    `command` is the request, such as `pvecm expected 1`, and `answer` is the name of the result code or an error
    message. `reason` classifies a failure, and is `too_few_votes`, `too_many_votes`, `lock_timeout`, `lock_error`,
    `locked_command_timeout`, `write_error`, `no_config`, `no_resource`, `vmid_in_use`, `ha_refusal`, or "".
    """

    command: str
    answer: str
    reason: str = ""


class DiskChanged(Observation, frozen=True, gc=False, tag="disk_changed"):
    """A disk switched to another profile, or stalls for the next `stall_ns` (0 means no stall).

    `profile` is the name of the disk's performance profile from now on, such as `usb-stick`.
    """

    profile: str
    stall_ns: int


class DiskLoadStarted(Observation, frozen=True, gc=False, tag="disk_load_started"):
    """Another workload keeps the disk busy for `duration_ns`. `kind` is `backup` or `vm-io`."""

    kind: str
    duration_ns: int


class DiskFaulted(Observation, frozen=True, gc=False, tag="disk_faulted", omit_defaults=True):
    """The disk started to fail. `fault` is `full`, `io_error`, or `stuck`."""

    fault: str


class DiskRepaired(Observation, frozen=True, gc=False, tag="disk_repaired"):
    """The disk works again, and its pending requests complete."""


class DiskWrittenBack(Observation, frozen=True, gc=False, tag="disk_written_back"):
    """The kernel wrote back files that had been dirty for some time, making them durable."""

    files: tuple[str, ...]


class LinkChanged(Observation, frozen=True, tag="link_changed", omit_defaults=True):
    """The state, loss rate, delay, or duplication rate of the one-way link from `source` to `target` changed.

    If no value differs from the link's previous event, a cut continues for another reason, which is the event's cause.

    Attributes:
        source: The ID of the sending node.
        target: The ID of the receiving node.
        cut: Whether the link drops all packets.
        loss_percent: The probability that a packet is lost, from 0 to 100.
        delay_ns: The fixed part of the one-way latency.
        duplicate_percent: The probability that a packet arrives twice, from 0 to 100.
        jitter_ns: The upper limit of a random delay that is added to `delay_ns`.
    """

    source: int
    target: int
    cut: bool
    loss_percent: float
    delay_ns: int
    duplicate_percent: float = 0.0
    jitter_ns: int = 0


class QnetdConnectionsChanged(Observation, frozen=True, gc=False, tag="qnetd_connections_changed"):
    """The power state of the QNetd host, or the set of nodes connected to it, changed.

    `nodes` has the IDs of the connected nodes, and `powered` is true if the host is running.
    """

    nodes: tuple[int, ...]
    powered: bool


class QdeviceVoted(Observation, frozen=True, gc=False, tag="qdevice_voted", omit_defaults=True):
    """A node received the QDevice's decision about its membership.

    `vote` is `granted`, `withheld`, `silent` (the QDevice stopped responding), or `missing` (a capture shows that the
    vote is gone, but not why). `votes` is the number of QDevice votes that the node now counts.
    """

    vote: str
    votes: int


class HostLinkChanged(Observation, frozen=True, gc=False, tag="host_link_changed", omit_defaults=True):
    """The knet link number `link` from this node to `host` changed.

    `host` is a node ID. `change` is `up`, `down`, `latency`, or `best` (traffic now uses this link). `latency_ns` is
    the round-trip time, or `UNKNOWN`. If a simulated link works but times out between two pings, `low_setting` is the
    key that determines the ping timeout, which is `totem.token` or `knet_ping_timeout`.
    """

    host: int
    link: int
    change: str
    latency_ns: int
    low_setting: str = ""


class WriteStarted(Observation, frozen=True, gc=False, tag="write_started", omit_defaults=True):
    """A program on this node started to write a file in /etc/pve.

    `write` identifies the write in the run. Requested writes count up from 1, and the writes of background services
    count down from -1.

    `path` is the file, and `size` is the number of bytes to write. `content` is the start of these bytes, if the
    user supplied them.
    """

    write: int
    path: str
    size: int
    content: bytes = b""

    @property
    def is_requested(self) -> bool:
        """Whether the user or the scenario started the write, rather than a background service."""
        return self.write > 0


class SystemCallMade(Observation, frozen=True, gc=False, tag="system_call_made"):
    """A process made the system call `call_id` as part of a write. The `write` field identifies that write.

    `write` is the ID from `WriteStarted`, and `call_id` identifies the call in the run. `operation` is the name of the
    file system operation, and `path` is the file that it applies to.
    """

    write: int
    call_id: int
    operation: str
    path: str

    @property
    def is_requested(self) -> bool:
        """Whether the user or the scenario started the write, rather than a background service."""
        return self.write > 0


class FileRead(Observation, frozen=True, gc=False, tag="file_read"):
    """A client read the file `path` in /etc/pve from its node's memdb. `content` is the start of the file."""

    path: str
    content: bytes


class WriteFinished(Observation, frozen=True, gc=False, tag="write_finished"):
    """A write ended after `took_ns`.

    `result` is the result of the last system call (a negative errno on failure), or None if the program died with its
    host.

    `write` is the ID from `WriteStarted`.
    """

    write: int
    result: int | None
    took_ns: int

    @property
    def is_requested(self) -> bool:
        """Whether the user or the scenario started the write, rather than a background service."""
        return self.write > 0

    @property
    def failed(self) -> bool:
        """Whether the write returned an error or never returned."""
        return self.result is None or self.result < 0


BODY_BY_KIND = dict(sorted((str(body.__struct_config__.tag), body) for body in Observation.__subclasses__()))
"""The registry of event body types, by kind name."""

if TYPE_CHECKING:
    type Body = Observation
else:
    Body = reduce(or_, BODY_BY_KIND.values())
    """The union of all body types, which msgspec needs to decode an event."""


class Event(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One entry in a timeline.

    Attributes:
        id: The position in the timeline.
        time_ns: The time since the start of the run.
        node: The node ID, or `WORLD`.
        cause: The ID of the earlier event that triggered this one, or `NO_CAUSE`.
        body: What happened.
        inferred: True if a recording implies the event but doesn't show it.
    """

    id: int
    time_ns: int
    node: int
    cause: int
    body: Body
    inferred: bool = False


def get_event_kind(body: Body) -> str:
    """Return the kind of an event body, such as "fsync_started", as used in JSONL files, transcripts, and filters."""
    return str(body.__struct_config__.tag)


def get_event_fields(body_type: type[Body]) -> dict[str, msgspec.structs.FieldInfo]:
    """Return the fields of a body type by name."""
    return {field.name: field for field in msgspec.structs.fields(body_type)}
