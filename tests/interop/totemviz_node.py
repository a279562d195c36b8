"""A node that runs the state machines of Totem and corosync on a real network."""

import os
import select
import signal
import socket
import sys
import time
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from tests.interop.cpg_member import GROUP, CpgMember
from tests.interop.knet_link import KnetLink
from totemviz.activities.exercises.program import compile_source
from totemviz.activities.exercises.totem import CallEnded, create_totem_type
from totemviz.protocols.corosync import effects as cs
from totemviz.protocols.corosync.daemon import CorosyncDaemon
from totemviz.protocols.totem import effects as tt
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.recording.input_files import load_conf

PORT = 5405
CLIENT = 1


class TotemvizNode:
    """The corosync state machine with a UDP socket, real timers, and one CPG client.

    The socket's buffer is small, so bursts lose packets and exercise retransmission. If there is a file `learner.py`
    next to `conf_file`, the node uses its four stages.
    """

    def __init__(self, nodeid: int, conf_file: str, key_file: str) -> None:
        conf = load_conf(conf_file)
        self.nodeid = nodeid
        totem_type = TotemStateMachine
        if (learner_file := Path(conf_file).with_name("learner.py")).exists():
            totem_type = create_totem_type(compile_source(learner_file.read_text(encoding="utf-8")))
        self.daemon = CorosyncDaemon(nodeid, conf, totem_type(nodeid, conf.totem))
        self.member = CpgMember()
        self.link = KnetLink(nodeid, Path(key_file).read_bytes())
        self.members: tuple[int, ...] = ()
        self.addresses = {node.nodeid: (str(node.addresses[0]), PORT) for node in conf.nodes}
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(self.addresses[nodeid])
        self.socket.setblocking(False)
        self.timers: dict[str, int] = {}
        self.loopback: deque[bytes] = deque()
        self.should_leave = False

    def run(self) -> None:
        """Run the event loop until the daemon exits."""
        daemon = self.daemon
        self.apply_effects(daemon.start(time.monotonic_ns()))
        while not daemon.exited:
            now_ns = time.monotonic_ns()
            if self.should_leave:
                self.apply_effects(daemon.shutdown(now_ns))
            timer = min(self.timers, key=self.timers.__getitem__)
            if self.timers[timer] <= now_ns:
                del self.timers[timer]
                self.apply_effects(daemon.expire(now_ns, timer))
            if daemon.connections_allowed and not daemon.flow.in_sync:
                self.run_client(now_ns)
            for _ in range(len(self.loopback)):
                self.apply_effects(daemon.receive(now_ns, self.loopback.popleft()))
            if message := self.read():
                self.apply_effects(daemon.receive(now_ns, message))
            elif not self.loopback:
                due_ns = min(self.timers.values(), default=now_ns) - time.monotonic_ns()
                select.select([self.socket], [], [], min(0.01, max(0, due_ns) / 1e9))

    def run_client(self, now_ns: int) -> None:
        """Join the CPG group if needed, and send any messages that are due."""
        daemon = self.daemon
        if CLIENT not in daemon.cpg.connections:
            self.apply_effects(daemon.connect(now_ns, CLIENT)[1])
            self.apply_effects(daemon.cpg_join(now_ns, CLIENT, os.getpid(), GROUP)[1])
        for message in self.member.next_messages():
            self.apply_effects(daemon.cpg_mcast(now_ns, CLIENT, message)[1])

    def read(self) -> bytes | None:
        """Return the next message from another node, or None if there is none."""
        with suppress(OSError):  # No packet is waiting, or a peer's port is unreachable.
            while True:
                datagram, sender = self.socket.recvfrom(65536)
                message, answer = self.link.receive(datagram)
                if answer:
                    self.socket.sendto(answer, sender)
                if message:
                    return message
        return None

    def send(self, message: bytes, target: int) -> None:
        """Send a message to the node `target`, or to all nodes if it is 0."""
        if target in (0, self.nodeid):
            self.loopback.append(message)
        if target == self.nodeid:
            return
        others = [target] if target else [node for node in self.addresses if node != self.nodeid]
        for packet in self.link.encode(message, target):
            for other in others:
                with suppress(OSError):  # Treat a failed send as packet loss.
                    self.socket.sendto(packet, self.addresses[other])

    def apply_effects(self, outputs: Iterable[object]) -> None:
        """Carry out the effects that the state machines returned, in order."""
        for output in outputs:
            match output:
                case tt.SendPacket(target=target, datagram=datagram):
                    self.send(datagram, target)
                case tt.SetTimer(timer=timer, delay_ns=delay_ns):
                    self.timers[timer] = time.monotonic_ns() + delay_ns
                case tt.CancelTimer(timer=timer):
                    self.timers.pop(timer, None)
                case CallEnded(call=call) if call.mistake:
                    sys.exit(call.mistake.text)
                case tt.FlushSocket():
                    while self.read():
                        pass
                case tt.MembershipInstalled(members=members):
                    self.members = members
                case cs.SyncCompleted(ring_id=ring_id):
                    self.member.on_ring(str(ring_id), self.members)
                case cs.CpgConfchg(members=members):
                    self.member.on_group_change(len(members))
                case cs.CpgDelivered(nodeid=nodeid, payload=payload):
                    self.member.on_message(nodeid, payload)


node = TotemvizNode(int(sys.argv[1]), *sys.argv[2:])
signal.signal(signal.SIGTERM, lambda *_: setattr(node, "should_leave", True))
node.run()
