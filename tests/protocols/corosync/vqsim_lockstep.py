"""Runs the same commands on corosync-vqsim and on `Votequorum`, with exactly the same order of events.

In vqsim, a node sends its votes 10 ms after a membership change and activates the new view without waiting for the
other nodes. The result can depend on which process is faster, so `PacedVqsim` pauses the processes to enforce one
order: all nodes send and activate, by node ID, and then they receive the messages. `VotequorumCluster` does the same.

Both classes run these commands:

    up PARTITION:NODE        Boot a node in an empty partition. Real corosync also forms a ring of its own first.
    move PARTITION:NODES     Move nodes to a partition. All partitions get a new ring.
    down NODE                Kill a node.
    qdevice on NODES         The QDevice starts to vote for the nodes.
    qdevice off NODES        The QDevice stops voting and times out.
    wait                     The last man standing window ends.

In vqsim, a QDevice that is alive can miss a new ring, so `qdevice off` must directly follow `qdevice on`.
"""

import ctypes
import os
import time
from collections import deque
from collections.abc import Iterable
from pathlib import Path
from types import SimpleNamespace

from tests.protocols.corosync.vqsim import QuorumByNode, Vqsim, conf_text
from totemviz.protocols.corosync import wire
from totemviz.protocols.corosync.conf import CorosyncConf, parse
from totemviz.protocols.corosync.quorum import QuorumService
from totemviz.protocols.corosync.votequorum import LAST_MAN_STANDING_TIMER, Votequorum
from totemviz.protocols.totem.effects import RingId

SYNC_TIME_MS = 15
"""The time that a node gets to complete a sync."""

PTRACE_DETACH = 17
PTRACE_SEIZE = 0x4206
PTRACE_INTERRUPT = 0x4207


def read_nodes(argument: str) -> list[int]:
    """Return the node IDs of a command's last argument, such as `2:1,3` or `1,3`."""
    return [int(node) for node in argument.rpartition(":")[2].split(",")]


def ptrace(request: int, pid: int) -> None:
    if ctypes.CDLL(None, use_errno=True).ptrace(request, pid, None, None) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


class PacedVqsim(Vqsim):
    """A vqsim that starts without nodes, and whose nodes take turns.

    Args:
        conf: The text of corosync.conf.
        directory: An empty directory for the files of vqsim.
        timeout_ms: The last man standing window, and the timeout of the QDevice.
        slowdown: The factor by which a node gets more time for a sync.
    """

    poll_interval_s = 0.0005

    def __init__(self, conf: str, directory: Path, timeout_ms: int, slowdown: int) -> None:
        super().__init__(conf.replace("ring0_addr", "name"), directory)  # vqsim only starts nodes with an address.
        self._sync_time_ms = SYNC_TIME_MS * slowdown
        self._timeout_ms = timeout_ms
        self._pids: dict[int, int] = {}
        self._paused: set[int] = set()
        self.send_command("timeout 0")
        self.wait_until_idle()

    def execute(self, command: str) -> None:
        verb, *arguments = command.split()
        if verb == "up":
            self._boot(command, *read_nodes(arguments[0]))
        elif verb == "wait":
            self._run_for(self._timeout_ms + self._sync_time_ms)
        else:
            if verb == "down":
                del self._pids[int(arguments[0])]
            self._sync_in_turns(command)
            if command.startswith("qdevice on"):
                self._run_for(self._timeout_ms + self._sync_time_ms)  # The first poll comes within one timeout.

    def _boot(self, command: str, node: int) -> None:
        self.send_command(command)
        self._run_for(self._sync_time_ms)
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
        (self._pids[node],) = set(map(int, children)) - set(self._pids.values())

    def _sync_in_turns(self, command: str) -> None:
        for pid in self._pids.values():
            self._pause(pid)
        self.send_command(command)
        self.wait_until_idle()
        self._pause(self.process.pid)  # This process forwards the messages.
        for _, pid in sorted(self._pids.items()):
            self._resume(pid)
            self._run_for(self._sync_time_ms)
        self._resume(self.process.pid)
        self.wait_until_idle()

    def _run_for(self, duration_ms: int) -> None:
        self.wait_until_idle()
        time.sleep(duration_ms / 1000)
        self.wait_until_idle()

    def _pause(self, pid: int) -> None:
        """Pause a process as a debugger does. With SIGSTOP, vqsim would get SIGCHLD and wait for the node to exit."""
        ptrace(PTRACE_SEIZE, pid)
        self._paused.add(pid)
        ptrace(PTRACE_INTERRUPT, pid)
        os.waitpid(pid, 0)

    def _resume(self, pid: int) -> None:
        self._paused.remove(pid)
        ptrace(PTRACE_DETACH, pid)

    def close(self) -> None:
        for pid in list(self._paused):
            self._resume(pid)
        super().close()


class Node:
    """A votequorum service without the rest of corosync. It appends (its ID, message) tuples to `messages`."""

    def __init__(self, nodeid: int, conf: CorosyncConf, messages: deque[tuple[int, bytes]]) -> None:
        self.nodeid = nodeid
        self.totem = SimpleNamespace(config=conf.totem)
        self.timers: set[str] = set()
        self._messages = messages
        # As in vqsim, a node that isn't in the nodelist gets the votes of the first node.
        votes = next((node for node in conf.nodes if node.nodeid == nodeid), conf.nodes[0]).votes
        self.quorum_service = QuorumService(self)
        self.votequorum = Votequorum(self, self.quorum_service, votes, conf.expected_votes, conf.quorum)

    def multicast(self, *parts: bytes) -> None:
        self._messages.append((self.nodeid, b"".join(parts)))

    def set_timer(self, timer: str, delay_ms: int) -> None:
        self.timers.add(timer)

    def cancel_timer(self, timer: str) -> None:
        self.timers.discard(timer)

    def emit(self, output: object) -> None:
        pass

    def log(self, level: object, subsystem: str, text: str) -> None:
        pass


class VotequorumCluster:
    """Simulated votequorum services that run the commands in the same order as `PacedVqsim`."""

    def __init__(self, conf: CorosyncConf) -> None:
        self._conf = conf
        self._nodes: dict[int, Node] = {}
        self._partition_by_node: dict[int, str] = {}
        self._messages: deque[tuple[int, bytes]] = deque()

    @property
    def is_window_open(self) -> bool:
        """Whether a node is waiting for the end of the last man standing window."""
        return any(LAST_MAN_STANDING_TIMER in node.timers for node in self._nodes.values())

    def quorum_by_node(self) -> QuorumByNode:
        return {nodeid: (self._members(nodeid), node.quorum_service.quorate) for nodeid, node in self._nodes.items()}

    def execute(self, command: str) -> None:
        match command.split():
            case ["up", target]:
                (nodeid,) = read_nodes(target)
                self._partition_by_node[nodeid] = target.partition(":")[0]
                self._nodes[nodeid] = Node(nodeid, self._conf, self._messages)
                self._nodes[nodeid].votequorum.start()
                self._deliver()
                self._sync([nodeid])
            case ["move", target]:
                self._partition_by_node.update(dict.fromkeys(read_nodes(target), target.partition(":")[0]))
                self._sync(self._nodes)
            case ["down", target]:
                survivors = set(self._members(int(target))) - {int(target)}
                del self._nodes[int(target)], self._partition_by_node[int(target)]
                self._sync(survivors)
            case ["qdevice", "on", targets]:
                self._start_qdevice(read_nodes(targets))
            case ["qdevice", "off", targets]:
                self._sync(self._nodes, losing_qdevice=read_nodes(targets))
            case _:
                self._end_window()

    def _start_qdevice(self, nodeids: list[int]) -> None:
        devices = [self._nodes[nodeid].votequorum.device for nodeid in nodeids]
        for device in devices:
            device.register("VQsim_qdevice")
        self._sync(self._nodes)
        for device in devices:
            device.poll(cast_vote=True)
            self._deliver()

    def _end_window(self) -> None:
        for node in self._nodes.values():
            if LAST_MAN_STANDING_TIMER in node.timers:
                node.cancel_timer(LAST_MAN_STANDING_TIMER)
                node.votequorum.handle_last_man_standing_timeout()

    def _members(self, nodeid: int) -> tuple[int, ...]:
        partition = self._partition_by_node[nodeid]
        return tuple(sorted(node for node, other in self._partition_by_node.items() if other == partition))

    def _sync(self, nodeids: Iterable[int], losing_qdevice: Iterable[int] = ()) -> None:
        for nodeid in sorted(nodeids):
            votequorum = self._nodes[nodeid].votequorum
            if nodeid in losing_qdevice:
                votequorum.device.poll(cast_vote=False)
            votequorum.sync_init((), self._members(nodeid), RingId(nodeid, 1))
            votequorum.device.expire()  # `sync_timeout` is shorter than a sync.
            votequorum.sync_process()
            votequorum.sync_activate()
        self._deliver()

    def _deliver(self) -> None:
        """Deliver all messages. As in vqsim, the senders take turns."""
        while self._messages:
            for sender in dict.fromkeys(sender for sender, _ in self._messages):
                entry = next(entry for entry in self._messages if entry[0] == sender)
                self._messages.remove(entry)
                for nodeid in self._members(sender):
                    self._nodes[nodeid].votequorum.deliver(sender, wire.decode(entry[1]), 0)


def find_difference(votes: list[int], options: str, commands: list[str], directory: Path, slowdown: int) -> str:
    """Run `commands` on both sides, and describe the first difference in any node's quorum, or return "".

    Args:
        votes: The votes of nodes 1, 2, and so on.
        options: The lines of the quorum section, separated by semicolons. `TIMEOUT` stands for a short time. If the
            last man standing window is that short, it ends after each command. Otherwise, it never ends.
        commands: The commands, without `wait`.
        directory: An empty directory for the files of vqsim.
        slowdown: The factor by which vqsim gets more time. On a busy computer, a timer can otherwise expire too early.
    """
    timeout_ms = 2 * SYNC_TIME_MS * (len(votes) + 2) * slowdown
    text = conf_text(votes, options.replace("TIMEOUT", str(timeout_ms)).split(";"))
    simulated = VotequorumCluster(parse(text, "case"))
    vqsim = PacedVqsim(text, directory, timeout_ms, slowdown)
    pending = deque(commands)
    history = []
    try:
        while pending:
            history.append(pending.popleft())
            simulated.execute(history[-1])
            vqsim.execute(history[-1])
            if (real := vqsim.quorum_by_node()) != simulated.quorum_by_node():
                return f"After {history}, vqsim has {real}, but the simulator has {simulated.quorum_by_node()}."
            if simulated.is_window_open and "window: TIMEOUT" in options:
                pending.appendleft("wait")
    finally:
        vqsim.close()
    return ""
