"""One of our nodes: the machines of ``totemviz.totem`` and ``totemviz.corosync`` on a real socket, by a real clock."""

from __future__ import annotations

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

from tests.interop.link import Link
from tests.interop.member import GROUP, Member
from totemviz.corosync import effects as cs
from totemviz.corosync.conf import load
from totemviz.corosync.daemon import Daemon
from totemviz.totem import effects as tt
from totemviz.totem.ring import Ring

PORT, CLIENT = 5405, 1


class Node:
    """The daemon, its socket, its clock, and one client.

    The socket has room for few datagrams, so bursts lose some, and Totem has them sent again.
    """

    def __init__(self, nodeid: int, conf_file: str, key_file: str) -> None:
        conf = load(conf_file)
        self.nodeid = nodeid
        self.daemon = Daemon(nodeid, conf, Ring(nodeid, conf.totem))
        self.member = Member()
        self.link = Link(nodeid, Path(key_file).read_bytes())
        self.members: tuple[int, ...] = ()
        self.addresses = {node.nodeid: (str(node.addresses[0]), PORT) for node in conf.nodes}
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(self.addresses[nodeid])
        self.socket.setblocking(False)
        self.timers: dict[str, int] = {}
        self.own_copies: deque[bytes] = deque()
        self.leaves = False

    def run(self) -> None:
        """Until the daemon has left."""
        daemon = self.daemon
        self.do(daemon.start(time.monotonic_ns()))
        while not daemon.exited:
            now_ns = time.monotonic_ns()
            if self.leaves:
                self.do(daemon.shutdown(now_ns))
            timer = min(self.timers, key=self.timers.__getitem__)
            if self.timers[timer] <= now_ns:
                del self.timers[timer]
                self.do(daemon.expire(now_ns, timer))
            if daemon.connections_allowed and not daemon.flow.in_sync:
                self.be_client(now_ns)
            for _ in range(len(self.own_copies)):
                self.do(daemon.receive(now_ns, self.own_copies.popleft()))
            if message := self.read():
                self.do(daemon.receive(now_ns, message))
            elif not self.own_copies:
                due_ns = min(self.timers.values(), default=now_ns) - time.monotonic_ns()
                select.select([self.socket], [], [], min(0.01, max(0, due_ns) / 1e9))

    def be_client(self, now_ns: int) -> None:
        """Join the group, and talk."""
        daemon = self.daemon
        if CLIENT not in daemon.cpg.connections:
            self.do(daemon.connect(now_ns, CLIENT)[1])
            self.do(daemon.cpg_join(now_ns, CLIENT, os.getpid(), GROUP)[1])
        for message in self.member.speaks():
            self.do(daemon.cpg_mcast(now_ns, CLIENT, message)[1])

    def read(self) -> bytes | None:
        """The next message of another node, if there is one."""
        with suppress(OSError):  # nothing there, or a neighbour's machine says that nobody listens
            while True:
                datagram, sender = self.socket.recvfrom(65536)
                message, answer = self.link.receive(datagram)
                if answer:
                    self.socket.sendto(answer, sender)
                if message:
                    return message
        return None

    def send(self, message: bytes, target: int) -> None:
        """To one node, or to all of them (0)."""
        if target in (0, self.nodeid):
            self.own_copies.append(message)
        others = [target] if target else [node for node in self.addresses if node != self.nodeid]
        for packet in self.link.packets(message, target) if target != self.nodeid else ():
            for other in others:
                with suppress(OSError):  # lost, as on any network
                    self.socket.sendto(packet, self.addresses[other])

    def do(self, outputs: Iterable[object]) -> None:
        """Carry out what the machines ask for, in order."""
        for output in outputs:
            match output:
                case tt.Send(target=target, datagram=datagram):
                    self.send(datagram, target)
                case tt.SetTimer(timer=timer, delay_ns=delay_ns):
                    self.timers[timer] = time.monotonic_ns() + delay_ns
                case tt.CancelTimer(timer=timer):
                    self.timers.pop(timer, None)
                case tt.FlushSocket():
                    while self.read():
                        pass
                case tt.MembershipInstalled(members=members):
                    self.members = members
                case cs.SyncCompleted(ring_id=ring_id):
                    self.member.sees_ring(str(ring_id), self.members)
                case cs.CpgConfchg(members=members):
                    self.member.sees_group(len(members))
                case cs.CpgDelivered(nodeid=nodeid, payload=payload):
                    self.member.hears(nodeid, payload)


node = Node(int(sys.argv[1]), *sys.argv[2:])
signal.signal(signal.SIGTERM, lambda *_: setattr(node, "leaves", True))
node.run()
