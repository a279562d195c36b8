"""Tests for the HA daemons running concurrently, with forks, sleeps, and watchdog-mux."""

import heapq
import json
from functools import partial
from itertools import count

import pytest

from tests.ha.harness import CALL_HANDLERS, HaHarness, HarnessProcess
from totemviz.protocols.ha import file_formats, syscalls
from totemviz.protocols.ha.crm import ClusterResourceManager
from totemviz.protocols.ha.lrm import LocalResourceManager
from totemviz.protocols.ha.watchdog_mux import DEVICE_TIMEOUT_S, WatchdogMux

BOOT_S = 1_000


class ConcurrentHarness(HaHarness):
    """An HA harness in which the daemons run concurrently and watchdog-mux can reset a node."""

    def __init__(self, directory) -> None:
        super().__init__(directory)
        self.heap = []
        self.order = count()
        self.pids = count(100)
        self.returned = {}
        self.listening = {}
        self.inbox = {name: [] for name in self.nodes}
        self.reset_s = {}
        self.messages = []
        self.now_s = BOOT_S
        for node in self.nodes.values():
            node.power = node.network = True
            self.spawn(node, "mux", lambda host: WatchdogMux(host).run())
            node.crm = self.spawn(node, "crm", lambda host: ClusterResourceManager(host).run())
            node.lrm = self.spawn(node, "lrm", lambda host: LocalResourceManager(host).run())

    def spawn(self, node, kind, program) -> HarnessProcess:
        host = HarnessProcess(self, node, kind)
        host.pid = next(self.pids)
        self.schedule(0, host, program(host), None)
        return host

    def schedule(self, delay_s, host, program, result) -> None:
        heapq.heappush(self.heap, (self.now_s + delay_s, next(self.order), host, program, result))

    def run_until(self, seconds) -> None:
        while self.heap[0][0] <= BOOT_S + seconds:
            self.now_s, _, host, program, result = heapq.heappop(self.heap)
            node = self.nodes[host.name]
            if callable(program):
                program()
            elif node.power and self.returned.get(host.pid) != "killed":
                host.now_s = self.now_s
                self.resume(node, host, program, result)

    def resume(self, node, host, program, result) -> None:
        while True:
            try:
                call = program.throw(result) if isinstance(result, Exception) else program.send(result)
            except StopIteration as end:
                self.returned[host.pid] = end.value
                if host.kind == "mux":
                    self.schedule(DEVICE_TIMEOUT_S, host, lambda: self.reset(node), None)
                return None
            match call:
                case syscalls.SleepCall(seconds):
                    return self.schedule(seconds, host, program, None)
                case syscalls.SleepUntilCall(time_s):
                    return self.schedule(max(time_s - self.now_s, 0), host, program, None)
                case syscalls.PollWatchdogClients() if self.inbox[host.name]:
                    result = self.inbox[host.name].pop(0)
                case syscalls.PollWatchdogClients():
                    self.listening[host.name] = poll = host, program, next(self.order)
                    return self.schedule(1, host, partial(self.notify_mux, host.name, None, poll), None)
                case syscalls.ForkProcess(work):
                    result = self.spawn(node, "lrm", work).pid
                case syscalls.ReapProcess(pid):
                    result = self.returned.get(pid)
                case syscalls.WatchdogCall(action):
                    kind = {"open": "connect", "feed": "alive", "close": "close"}[action]
                    result = self.notify_mux(host.name, syscalls.WatchdogClientEvent(host.pid, kind))
                case syscalls.PingWatchdogDevice():
                    result = None
                case _:
                    try:
                        result = CALL_HANDLERS[type(call)](self, node, host, call)
                    except syscalls.SyscallError as error:
                        result = error

    def notify_mux(self, name, event, poll=None) -> None:
        """Pass `event` to a node's watchdog-mux or, if it is None, let the given `poll` time out."""
        if event is not None:
            self.inbox[name].append(event)
        if name in self.listening and poll in (None, self.listening[name]):
            host, program, _ = self.listening.pop(name)
            self.schedule(0, host, program, self.inbox[name].pop(0) if self.inbox[name] else None)

    def reset(self, node) -> None:
        self.reset_s[node.name] = self.now_s - BOOT_S
        node.power = False

    def log(self, level, now_s, source, text) -> None:
        self.messages.append((now_s - BOOT_S, source, text))

    def time_of_message(self, source, text) -> int:
        return next(
            now_s
            for now_s, logged_source, logged_text in self.messages
            if logged_source == source and logged_text == text
        )


@pytest.fixture
def cluster(tmp_path):
    services = {"vm:100": {"node": "node1"}, "vm:101": {"node": "node3"}, "ct:102": {"node": "node3"}}
    services = {sid: service | {"state": "started"} for sid, service in services.items()}
    (tmp_path / "service_config").write_text(json.dumps(services))
    world = ConcurrentHarness(tmp_path)
    world.run_until(60)
    assert all(world.nodes[service["node"]].running[sid] for sid, service in services.items())
    return world


def test_isolated_node_is_fenced_before_its_guests_are_recovered(cluster):
    cluster.nodes["node3"].network = False
    cluster.run_until(300)
    last_renewal_s = 60
    assert cluster.reset_s == {"node3": last_renewal_s + 61 + 1 + DEVICE_TIMEOUT_S}
    acquired_s = cluster.time_of_message("node1/crm", "fencing: acknowledged - got agent lock for node 'node3'")
    assert last_renewal_s + 120 < acquired_s <= last_renewal_s + 140
    assert acquired_s <= cluster.time_of_message("node2/lrm", "service status ct:102 started") <= acquired_s + 15


def test_killing_lrm_fences_its_node(cluster):
    lrm = cluster.nodes["node3"].lrm
    cluster.returned[lrm.pid] = "killed"
    cluster.notify_mux("node3", syscalls.WatchdogClientEvent(lrm.pid, "hangup"))
    cluster.run_until(90)
    assert cluster.reset_s == {"node3": 60 + 1 + DEVICE_TIMEOUT_S}


class SlowGuestHarness(ConcurrentHarness):
    """A harness with one worker for each LRM, in which a worker lasts for most of a round."""

    def __init__(self, directory):
        super().__init__(directory)
        self.files[file_formats.DATACENTER_PATH] = b"max_workers: 1\n"

    def spawn(self, node, kind, program):
        def delayed(host):
            yield syscalls.SleepCall(7)
            return (yield from program(host))

        is_worker = self.nodes[node.name].lrm.pid > 1 and kind == "lrm"
        return super().spawn(node, kind, delayed if is_worker else program)


def test_waiting_command_keeps_its_place_in_the_queue(tmp_path):
    services = {f"vm:{vmid}": {"node": "node1", "state": "started"} for vmid in range(100, 108)}
    (tmp_path / "service_config").write_text(json.dumps(services))
    world = SlowGuestHarness(tmp_path)
    world.run_until(120)
    assert world.nodes["node1"].running == dict.fromkeys(services, True)
