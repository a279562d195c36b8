"""The daemons as programs that run side by side: forks, sleeps and watchdog-mux, which the coarse world leaves out."""

from __future__ import annotations

import heapq
import json
from functools import partial
from itertools import count

import pytest

from tests.ha.coarse import ANSWERS, Process, World
from totemviz.ha import syscalls
from totemviz.ha.crm import ClusterManager
from totemviz.ha.lrm import LocalManager
from totemviz.ha.watchdog_mux import DEVICE_TIMEOUT_S, WatchdogMux

BOOT_S = 1_000


class Fine(World):
    """The same nodes with a clock that runs by itself, and real watchdogs."""

    def __init__(self, folder) -> None:
        super().__init__(folder)
        self.heap, self.order, self.pids, self.returned = [], count(), count(100), {}
        self.listening, self.inbox, self.reset_s, self.said = {}, {name: [] for name in self.nodes}, {}, []
        self.now_s = BOOT_S
        for node in self.nodes.values():
            node.power = node.network = True
            self.spawn(node, "mux", lambda host: WatchdogMux(host).run())
            node.crm = self.spawn(node, "crm", lambda host: ClusterManager(host).run())
            node.lrm = self.spawn(node, "lrm", lambda host: LocalManager(host).run())

    def spawn(self, node, kind, program) -> Process:
        host = Process(self, node, kind)
        host.pid = next(self.pids)
        self.at(0, host, program(host), None)
        return host

    def at(self, delay_s, host, program, answer) -> None:
        heapq.heappush(self.heap, (self.now_s + delay_s, next(self.order), host, program, answer))

    def until(self, seconds) -> None:
        while self.heap[0][0] <= BOOT_S + seconds:
            self.now_s, _, host, program, answer = heapq.heappop(self.heap)
            node = self.nodes[host.name]
            if callable(program):
                program()
            elif node.power and self.returned.get(host.pid) != "killed":
                host.now_s = self.now_s
                self.go_on(node, host, program, answer)

    def go_on(self, node, host, program, answer) -> None:
        while True:
            try:
                call = program.throw(answer) if isinstance(answer, Exception) else program.send(answer)
            except StopIteration as end:
                self.returned[host.pid] = end.value
                if host.kind == "mux":
                    self.at(DEVICE_TIMEOUT_S, host, lambda: self.reset(node), None)
                return None
            match call:
                case syscalls.Sleep(seconds):
                    return self.at(seconds, host, program, None)
                case syscalls.SleepUntil(time_s):
                    return self.at(max(time_s - self.now_s, 0), host, program, None)
                case syscalls.Listen() if self.inbox[host.name]:
                    answer = self.inbox[host.name].pop(0)
                case syscalls.Listen():
                    self.listening[host.name] = waits = host, program, next(self.order)
                    return self.at(1, host, partial(self.hear, host.name, None, waits), None)
                case syscalls.Fork(work):
                    answer = self.spawn(node, "lrm", work).pid
                case syscalls.Reap(pid):
                    answer = self.returned.get(pid)
                case syscalls.Watchdog(action):
                    what = {"open": "connect", "feed": "alive", "close": "goodbye"}[action]
                    answer = self.hear(host.name, syscalls.Heard(host.pid, what))
                case syscalls.Ping():
                    answer = None
                case _:
                    try:
                        answer = ANSWERS[type(call)](self, node, host, call)
                    except syscalls.CallError as error:
                        answer = error

    def hear(self, name, heard, waits=None) -> None:
        """Input of a node's watchdog-mux, or None: the second is over for which it ``waits``."""
        if heard is not None:
            self.inbox[name].append(heard)
        if name in self.listening and waits in (None, self.listening[name]):
            host, program, _ = self.listening.pop(name)
            self.at(0, host, program, self.inbox[name].pop(0) if self.inbox[name] else None)

    def reset(self, node) -> None:
        self.reset_s[node.name] = self.now_s - BOOT_S
        node.power = False

    def say(self, level, now_s, source, text) -> None:
        self.said.append((now_s - BOOT_S, source, text))

    def when(self, source, text) -> int:
        return next(now_s for now_s, said_by, said in self.said if said_by == source and said == text)


@pytest.fixture
def cluster(tmp_path):
    services = {"vm:100": {"node": "node1"}, "vm:101": {"node": "node3"}, "ct:102": {"node": "node3"}}
    services = {sid: service | {"state": "started"} for sid, service in services.items()}
    (tmp_path / "service_config").write_text(json.dumps(services))
    world = Fine(tmp_path)
    world.until(60)
    assert all(world.nodes[service["node"]].running[sid] for sid, service in services.items())
    return world


def test_a_node_that_is_cut_off_is_reset_before_its_guests_start_elsewhere(cluster):
    cluster.nodes["node3"].network = False
    cluster.until(300)
    last_renewal_s = 60
    assert cluster.reset_s == {"node3": last_renewal_s + 61 + 1 + DEVICE_TIMEOUT_S}
    taken_s = cluster.when("node1/crm", "fencing: acknowledged - got agent lock for node 'node3'")
    assert last_renewal_s + 120 < taken_s <= last_renewal_s + 140
    assert taken_s <= cluster.when("node2/lrm", "service status ct:102 started") <= taken_s + 15


def test_a_killed_lrm_takes_its_node_with_it(cluster):
    lrm = cluster.nodes["node3"].lrm
    cluster.returned[lrm.pid] = "killed"
    cluster.hear("node3", syscalls.Heard(lrm.pid, "hangup"))
    cluster.until(90)
    assert cluster.reset_s == {"node3": 60 + 1 + DEVICE_TIMEOUT_S}
