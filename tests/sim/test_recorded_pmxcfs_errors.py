"""Comparison of error codes and lock ages with recordings of pmxcfs 9.1.17.

Each recording has the `steps` of the experiment, with the results that the clients got, and an excerpt of the `log`.
"""

import re
import tomllib
from datetime import date, datetime, time
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.protocols.pmxcfs.releases import PMXCFS_9_1_6
from tests.sim.runs import find_events, seconds
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events import events as ev
from totemviz.protocols.pmxcfs.effects import PmxcfsExited
from totemviz.protocols.pmxcfs.linux_errno import get_errno_name
from totemviz.protocols.totem.effects import Log
from totemviz.sim.host.pve_commands import SystemCall, run_single_call
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World
from totemviz.units import MS, SECOND

DATA = Path(__file__).parent / "data" / "pmxcfs-9.1.17"
FIRST_STEP_S = 10
LOG_LINE = re.compile(r"\S+T(?P<time>[\d:.]+)\S+ pve(?P<node>\d) \S+ \[(?P<domain>\w+)\] \w+: (?P<text>.*)")


class Recording:
    def __init__(self, name: str) -> None:
        self.data = tomllib.loads((DATA / f"{name}.toml").read_text(encoding="utf-8"))
        self.steps = self.data["steps"]
        self.results = [step["result"] for step in self.steps if "result" in step]
        self.lines = list(LOG_LINE.finditer(self.data["log"]))

    def convert_to_run_s(self, clock: time) -> float:
        elapsed = datetime.combine(date.min, clock) - datetime.combine(date.min, self.steps[0]["time"])
        return FIRST_STEP_S + elapsed.total_seconds()

    def simulate(self) -> World:
        faults = [f"{step['action']} at={self.convert_to_run_s(step['time']):.2f}s" for step in self.steps]
        scenario, conf = build_scenario(ClusterOptions(ha=False, fault=tuple(faults)))
        world = World(replace(scenario, idle_writes=False), conf)
        world.run_until(seconds(self.convert_to_run_s(self.steps[-1]["time"]) + 5))
        return world


def list_results(world: World) -> list[str]:
    writes = find_events(world.timeline, ev.WriteFinished)
    return [get_errno_name(write.result) if write.failed else "OK" for _, write in writes if write.is_requested]


def hide_pid(text: str) -> str:
    return re.sub(r"\.tmp\.\d+", ".tmp.PID", text)


def run_syscall(world: World, node: int, call: SystemCall) -> int:
    results = []
    world.clients.run(node, call.path, run_single_call(call), ev.NO_CAUSE, on_done=lambda code, _: results.append(code))
    world.run_until(world.now_ns + 50 * MS)
    return results[0]


def run_scenario(name: str, until_s: float, **settings) -> World:
    scenario, conf = load_scenario(DATA / "scenarios" / f"{name}.toml")
    world = World(replace(scenario, **settings), conf)
    world.run_until(seconds(until_s))
    return world


@pytest.mark.parametrize("name", ["lock-age", "full-disk", "write-in-flight"])
def test_error_codes_and_log_match_recording(name):
    recording = Recording(name)
    world = recording.simulate()
    assert list_results(world) == recording.results
    logs = find_events(world.timeline, Log, int(recording.lines[0]["node"]), after_s=FIRST_STEP_S)
    simulated = iter([(log.subsystem, hide_pid(log.text)) for _, log in logs])
    for line in recording.lines:  # The lines appear in the same order.
        assert (line["domain"], hide_pid(line["text"])) in simulated


def test_lock_is_free_at_the_recorded_time():
    recording = Recording("lock-age")
    lock = recording.data["lock"]
    world = recording.simulate()
    first_try_s = recording.convert_to_run_s(lock["first_try"])
    for attempt in range(60):
        world.run_until(seconds(first_try_s + 2 * attempt))
        if run_syscall(world, 2, SystemCall("mkdir", lock["path"])) == 0:
            break
        run_syscall(world, 2, SystemCall("mtime", lock["path"], offset=0))
    assert world.now_ns / SECOND == pytest.approx(recording.convert_to_run_s(lock["acquired"]), abs=5)


def test_full_disk_refuses_later_writes_immediately_and_lets_pmxcfs_exit():
    world = run_scenario("full-disk-write-and-stop", 25)
    assert list_results(world) == ["EIO", "EBUSY"]
    assert all(write.took_ns < 100 * MS for _, write in find_events(world.timeline, ev.WriteFinished))
    [(exited, _)] = find_events(world.timeline, PmxcfsExited)
    assert 22.1 <= exited.time_ns / SECOND < 23.1


def test_write_in_flight_is_unconfirmed_when_corosync_dies():
    world = run_scenario("write-in-flight", 8)
    assert list_results(world) == ["EIO", "EACCES"]
    [logged_ns] = [event.time_ns for event, log in find_events(world.timeline, Log) if "not confirm" in log.text]
    assert logged_ns / SECOND == pytest.approx(6, abs=0.01)


def test_full_disk_does_not_delay_a_reboot():
    world = run_scenario("full-disk-reboot", 65)
    [(powered_off, _)] = find_events(world.timeline, ev.NodePoweredOff)
    assert powered_off.time_ns / SECOND == pytest.approx(60, abs=2)
    older = run_scenario("full-disk-reboot", 65, pmxcfs_quirks=PMXCFS_9_1_6)
    assert not find_events(older.timeline, ev.NodePoweredOff)


@pytest.mark.slow
def test_resync_does_not_delay_a_failover():
    world = run_scenario("lock-age", 175)
    starts = find_events(world.timeline, ev.GuestStarted, after_s=20)
    [started_ns] = [event.time_ns for event, body in starts if body.guest == "vm:130"]
    assert started_ns / SECOND - 20 == pytest.approx(149, abs=1)
