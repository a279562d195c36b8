"""A world as coarse as that of Proxmox' own tests: time in loops of 20 s, locks in one step, guests that obey at once.

Our HA daemons run in it as they are. Here is only what they ask for, and what is said by the world itself: the lines
``got lock``, ``execute …``, ``killed by poweroff``, and what virtual guests say while they move. What the daemons say
about their dealings with a real node is not told here (``Env/PVE2.pm``).

The folders' format, the commands and the clock are those of ``PVE/HA/Sim/Hardware.pm`` and ``TestHardware.pm``.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from totemviz.ha import formats, syscalls
from totemviz.ha.crm import ClusterManager
from totemviz.ha.daemon import Daemon
from totemviz.ha.lrm import LocalManager
from totemviz.ha.syscalls import CallError, Cluster, Guest, Program
from totemviz.logcatalog.matcher import read

LOOP_S, LOOPS_PER_ROUND, AFTER_LAST_COMMAND_S, LONGEST_S = 20, 5, 500, 10_000
LOCK_S, WATCHDOG_S = 120, 60
NOT_MOUNTED = "cfs connection refused - not mounted?"
DEFAULT_SERVICES = {f"vm:{100 + n}": {"node": f"node{(n - 1) % 3 + 1}"} for n in range(1, 7)}

formats.FOLDERS["fa"] = "fa"  # guests that fail on purpose


class StoryError(Exception):
    """The story asks for what the world does not have."""


class Process:
    """Where a daemon of a node runs, whichever life it is in: its clock and its place in the log."""

    def __init__(self, world: World, node: Node, kind: str) -> None:
        self.name, self.kind, self.pid = node.name, kind, 1
        self.now_s = 0
        self.daemon: Daemon | None = None
        self._world = world
        self._dropped: set[str] = set()

    def log(self, level: str, text: str) -> None:
        row = read(f"pve-ha-{self.kind}", text)
        if row is not None and row.meaning.source.startswith("Env/PVE2.pm"):
            return
        if text.startswith("Drop rule"):  # said again whenever resources.cfg changes, which this world has not
            if text in self._dropped:
                return
            self._dropped.add(text)
        self._world.say(level, self.now_s, f"{self.name}/{self.kind}", text)

    def changed(self, what: str, name: str, old: str, new: str) -> None:
        if what == "daemon":
            self._dropped.clear()

    def notify(self, subject: str) -> None:
        self._world.say("email", self.now_s, f"{self.name}/{self.kind}", subject)


class Node:
    def __init__(self, world: World, name: str) -> None:
        self.name = name
        self.power = self.network = False
        self.works = {"rw": True, "update": True}
        self.job = ""
        self.restarts_lrm = self.stops_crm = False
        self.running: dict[str, bool] = {}
        self.crm, self.lrm = Process(world, self, "crm"), Process(world, self, "lrm")


class World:
    """The nodes of a story's folder. ``play`` plays it, and leaves the log in ``lines``."""

    def __init__(self, folder: Path) -> None:
        def load(name: str, default: Any) -> Any:
            path = folder / name
            return json.loads(path.read_text()) if path.exists() else default

        self.now_s = 0
        self.lines: list[str] = []
        self.services: dict[str, dict[str, Any]] = load("service_config", DEFAULT_SERVICES)
        hardware = load("hardware_status", dict.fromkeys(("node1", "node2", "node3")))
        self.nodes = {name: Node(self, name) for name in sorted(hardware)}
        for name, node in self.nodes.items():
            state = hardware[name] or {}
            node.power, node.network = state.get("power") == "on", state.get("network") == "on"
            node.running = load(f"service_status_{name}", {})
        rules = folder / "rules_config"
        settings = load("datacenter.cfg", {}).get("ha", {})
        self.files = {
            formats.MANAGER_STATUS: json.dumps(load("manager_status", {})).encode(),
            formats.RULES: rules.read_bytes() if rules.exists() else b"",
            formats.DATACENTER: f"ha: {','.join(f'{key}={value}' for key, value in settings.items())}\n".encode(),
        }
        self._rounds: list[list[str]] = load("cmdlist", [])
        self._locks: dict[str, tuple[str, int]] = {}
        self._watched: dict[Process, int] = {}
        self._tries: dict[tuple[str, str], int] = {}
        self._reported = False

    # -------------------------------------------------------------------------------------------------------- the log

    def say(self, level: str, now_s: int, source: str, text: str) -> None:
        self.lines.append(f"{level[:4]:<5} {now_s:>5} {source:>12}: {text}")

    def _hardware(self, text: str, source: str = "hardware") -> None:
        self.say("info", self.now_s, source, text)

    # -------------------------------------------------------------------------------------------------------- the clock

    def play(self) -> None:
        self._hardware("starting simulation")
        try:
            self._run()
        except (StoryError, CallError) as error:
            self.say("err", self.now_s, "hardware", f"exit simulation - {error}")
        else:
            self._hardware("exit simulation - done")

    def _run(self) -> None:
        last_command_s = next_round_s = loops = 0
        skips = {"crm": 0, "lrm": 0}
        while self.now_s <= LONGEST_S:
            began_s = self.now_s
            self._loop(skips)
            skips = {kind: max(left - 1, 0) for kind, left in skips.items()}
            self.now_s = max(self.now_s, began_s + max(LOOP_S, 2 * len(self.nodes)))
            for node in self.nodes.values():
                node.crm.now_s = node.lrm.now_s = self.now_s
            if self.now_s < next_round_s:
                continue
            if loops % LOOPS_PER_ROUND == 0:
                if not self._rounds and self.now_s - last_command_s > AFTER_LAST_COMMAND_S:
                    return
                for command in self._rounds.pop(0) if self._rounds else ():
                    last_command_s = self.now_s
                    match command.split():
                        case ["delay", seconds]:
                            self._hardware(f"execute {command}", "cmdlist")
                            next_round_s = self.now_s + int(seconds)
                        case ["skip-round", kind, *count]:
                            self._hardware(f"execute {command}", "cmdlist")
                            skips[kind] += int(count[0]) if count else 1
                        case _:
                            self.execute(command, "cmdlist")
            loops += 1
        raise StoryError(f"simulation exceeded maximum time ({LONGEST_S}) - force end")

    def _loop(self, skips: dict[str, int]) -> None:
        """One round of every daemon, node by node."""
        for place, node in enumerate(self.nodes.values()):
            for process in (node.crm, node.lrm):
                if process.daemon is None:
                    continue
                ends = False
                if not skips[process.kind]:
                    process.now_s = self.now_s
                    ends = not self._round(process, process.daemon)
                    process.now_s += 1
                elif place == 0:
                    self._hardware(f"skipping {process.kind.upper()} round", "run-loop")
                self.now_s = max(self.now_s, process.now_s)
                if ends:
                    process.log("info", "exit (loop end)")
                    process.daemon = None
                    (self._lrm_ended if process is node.lrm else self._crm_ended)(node)
            self._look_at_watchdogs()

    def _round(self, process: Process, daemon: Daemon) -> bool:
        if isinstance(daemon, LocalManager):  # the tests' LRMs share the note that one has written its status
            daemon.reported |= self._reported
        goes_on: bool = self.run(process, daemon.round())
        if isinstance(daemon, LocalManager):
            self._reported |= daemon.reported
        return goes_on

    def _crm_ended(self, node: Node) -> None:
        if node.job:
            job = node.job
            self.execute(f"power {node.name} off", job)
            if job == "reboot":
                self.execute(f"power {node.name} on", job)
        elif not node.stops_crm:
            raise StoryError("unexpected CRM exit - not implemented")
        node.stops_crm = False

    def _lrm_ended(self, node: Node) -> None:
        if node.restarts_lrm:
            node.restarts_lrm = False
            self._start(node.lrm)
        elif node.job:
            self.execute(f"crm {node.name} stop", node.job)
        else:
            raise StoryError("unexpected LRM exit - not implemented")

    def _look_at_watchdogs(self) -> None:
        for name, node in self.nodes.items():
            mine = [process for process in self._watched if process.name == name]
            if expired := [process for process in mine if self.now_s - self._watched[process] > WATCHDOG_S]:
                for process in expired:
                    del self._watched[process]
                self.execute(f"power {name} off", "watchdog")
                self._hardware(f"server '{name}' stopped by poweroff (watchdog)")
                node.crm.daemon = node.lrm.daemon = None

    # ------------------------------------------------------------------------------------------------------- commands

    def execute(self, command: str, source: str) -> None:
        """A command of the story, or of the world itself."""
        kind, name, *rest = command.split()
        if kind != "service" and name not in self.nodes:
            raise StoryError(f"sim_hardware_cmd: no such node '{name}'")
        self._hardware(f"execute {command}", source)
        if kind == "service":
            self._service(name, *rest)
            return
        node = self.nodes[name]
        match kind, *rest:
            case "power", ("on" | "off") as to:
                self._power(node, to == "on")
            case "network", ("on" | "off") as to:
                node.network = to == "on"
            case "cfs", ("rw" | "update") as what, ("work" | "fail") as how:
                node.works[what] = how == "work"
            case (("reboot" | "shutdown") as job,):
                node.job = job
                self._end_lrm(node, job)
            case ("restart-lrm",):
                node.restarts_lrm = node.lrm.daemon is not None
                self._end_lrm(node, node.job)
            case "crm", "stop":
                if node.crm.daemon is not None:
                    node.stops_crm = True
                    self.run(node.crm, node.crm.daemon.shut_down())
            case "crm", "start":
                if node.crm.daemon is None:
                    self._start(node.crm)
            case "crm", ("enable-node-maintenance" | "disable-node-maintenance") as action:
                self._queue(f"{action} {name}")
            case "crm", "disarm-ha", ("freeze" | "ignore") as mode:
                self._queue(f"disarm-ha {mode}")
            case "crm", "arm-ha":
                self._queue("arm-ha")
            case "pve-manager-version", "set", _:
                pass  # matters to the conversion of old groups only
            case _:
                raise StoryError(f"sim_hardware_cmd: unknown command '{command}'")

    def _power(self, node: Node, on: bool) -> None:
        if node.power is not on:
            if on:
                for process in (node.crm, node.lrm):
                    if process.daemon is None:
                        self._start(process)
                node.works = {"rw": True, "update": True}
            else:
                for process in (node.crm, node.lrm):
                    if process.daemon is not None:
                        process.log("info", "killed by poweroff")
                    process.daemon = None
                    self._watched.pop(process, None)
                node.running = {}
            node.restarts_lrm = False
        node.power = node.network = on
        node.job = ""

    def _start(self, process: Process) -> None:
        process.daemon = ClusterManager(process) if process.kind == "crm" else LocalManager(process, forks=False)
        process.daemon.begin()

    def _end_lrm(self, node: Node, job: str) -> None:
        if isinstance(node.lrm.daemon, LocalManager):
            self.run(node.lrm, node.lrm.daemon.shut_down(job))

    def _queue(self, command: str) -> None:
        self.files[formats.COMMANDS] = self.files.get(formats.COMMANDS, b"") + f"{command}\n".encode()

    def _service(self, sid: str, action: str, *values: str) -> None:
        if action == "add":
            node, state, running, *_ = (*values, *("started", "0")[len(values) - 1 :])
            self.services[sid] = {"node": node, "state": state}
            self.nodes[node].running[sid] = running not in ("", "0")
            return
        if action in ("migrate", "relocate", "stop"):
            self._queue(" ".join((action, sid, *values)))
            return
        if sid not in self.services:
            raise StoryError(f"no such service '{sid}'")
        service = self.services[sid]
        match action, *values:
            case (("started" | "disabled" | "stopped" | "ignored"),):
                service["state"] = action
            case "manual-migrate", node:
                service["node"] = node
            case ("delete",):
                del self.services[sid]
            case "lock", *lock:
                service["lock"] = lock[0] if lock else "backup"
            case "unlock", *lock:
                if not lock or service.get("lock") == lock[0]:
                    service.pop("lock", None)
            case (("set-static-stats" | "set-dynamic-stats"), *_):
                pass  # matter to the CPU/RAM scheduler only
            case _:
                raise StoryError(f"sim_hardware_cmd: unknown service action '{action}' - not implemented")

    # ------------------------------------------------------------------------------------------------ what they ask for

    def run(self, process: Process, program: Program[Any]) -> Any:
        """Let a program run to its end in a moment."""
        answer: Any = None
        error: CallError | None = None
        while True:
            try:
                call = program.send(answer) if error is None else program.throw(error)
            except StopIteration as end:
                return end.value
            answer = error = None
            try:
                answer = ANSWERS[type(call)](self, self.nodes[process.name], process, call)
            except CallError as refused:
                error = refused

    @property
    def _online(self) -> dict[str, bool]:
        online = {name: node.power and node.network for name, node in self.nodes.items()}
        return online if sum(online.values()) > len(online) // 2 else dict.fromkeys(online, False)

    def _refresh(self, node: Node, _: Process, __: syscalls.Refresh) -> Cluster:
        guests = {sid: Guest(service["node"], False) for sid, service in self.services.items()}
        return Cluster(self._online, guests, "" if node.works["update"] else NOT_MOUNTED)

    def _quorate(self, node: Node, _: Process, __: syscalls.Quorate) -> bool:
        return self._online[node.name]

    def _guest_at(self, path: str) -> dict[str, Any] | None:
        """The guest whose configuration has this path."""
        found = [sid for sid, service in self.services.items() if formats.config_path(sid, service["node"]) == path]
        return self.services[found[0]] if found else None

    def _read(self, node: Node, _: Process, call: syscalls.Read) -> bytes | None:
        if (guest := self._guest_at(call.path)) is not None:
            return f"lock: {guest['lock']}\n".encode() if "lock" in guest else b""
        if call.path != formats.DATACENTER and not node.works["rw"]:
            raise CallError(NOT_MOUNTED)
        if call.path == formats.RESOURCES:
            return b"".join(map(self._section, self.services))
        return self.files.get(call.path, b"{}" if call.path.endswith("lrm_status") else None)

    def _section(self, sid: str) -> bytes:
        options = {"state": "disabled"} | self.services[sid]
        lines = [f"{sid.replace(':', ': ')}", *(f"\t{key} {value}" for key, value in options.items()), "", ""]
        return "\n".join(lines).encode()

    def _write(self, node: Node, _: Process, call: syscalls.Write) -> None:
        if (guest := self._guest_at(call.path)) is not None:
            guest.pop("lock", None)
            return
        if not node.works["rw"]:
            raise CallError(NOT_MOUNTED)
        if call.path == formats.RESOURCES:
            for sid, resource in formats.resources_of(call.content).items():
                self.services[sid]["state"] = resource.state
        self.files[call.path] = call.content

    def _change(self, node: Node, process: Process, call: syscalls.Change) -> None:
        name = call.path.rpartition("/")[2]
        if call.operation in ("lock", "unlock"):
            return
        if call.operation == "rename":
            if not node.works["rw"]:
                raise CallError(NOT_MOUNTED)
            guest = self._guest_at(call.path)
            assert guest is not None
            guest["node"] = call.to.split("/")[1]
        elif not self._online[node.name]:
            raise CallError("Permission denied")
        elif call.operation == "rmdir":
            owner, since_s = self._locks.get(name, ("", process.now_s))
            expired = process.now_s - since_s > LOCK_S
            if owner != node.name and not expired:
                raise CallError("Permission denied")
            if not expired:
                del self._locks[name]
        elif call.operation == "mkdir" or call.time_s:
            self._lock(process, name)

    def _lock(self, process: Process, name: str) -> None:
        owner, since_s = self._locks.get(name, ("", -LOCK_S - 1))
        if process.now_s - since_s > LOCK_S:
            self.say("info", process.now_s, f"{process.name}/{process.kind}", f"got lock '{name}'")
        elif owner != process.name:
            raise CallError("File exists")
        self._locks[name] = process.name, process.now_s

    def _watchdog(self, _: Node, process: Process, call: syscalls.Watchdog) -> None:
        if call.action == "close":
            del self._watched[process]
        else:
            self._watched[process] = self.now_s

    def _nothing(self, _: Node, __: Process, ___: syscalls.Call) -> None: ...

    # --------------------------------------------------------------------------------------------------- virtual guests

    def _agent(self, node: Node, process: Process, call: syscalls.Agent) -> bool:
        if call.action != "running" and not self._obeys(node, call):
            return False
        done = {"running": self._running, "start": self._start_guest, "stop": self._stop_guest, "move": self._move}
        return done[call.action](node, process, call)

    def _obeys(self, node: Node, call: syscalls.Agent) -> bool:
        """Guests of the kind ``fa`` fail as their digits say: how often to start, to move, whether never to stop."""
        kind, _, digits = call.service.partition(":")
        if kind != "fa":
            return True
        _, starts, moves, stubborn, _, only_on, *_ = (*map(int, digits), 0, 0, 0, 0, 0, 0)
        if call.action == "stop":
            return not stubborn
        if only_on and node.name != f"node{only_on}":
            return True
        key = call.action, call.service
        self._tries[key] = self._tries.get(key, 0) + 1
        if self._tries[key] <= (starts if call.action == "start" else moves):
            return False
        self._tries[key] = 0
        return True

    def _is_locked(self, process: Process, call: syscalls.Agent, what: str) -> bool:
        lock = self.services[call.service].get("lock")
        if lock is not None:
            process.log("err", f"service '{call.service}' locked ({lock}), unable to {what}!")
        return lock is not None

    def _running(self, node: Node, _: Process, call: syscalls.Agent) -> bool:
        return bool(node.running.get(call.service))

    def _start_guest(self, node: Node, process: Process, call: syscalls.Agent) -> bool:
        if not self._is_locked(process, call, "start"):
            node.running[call.service] = True
        return True

    def _stop_guest(self, node: Node, process: Process, call: syscalls.Agent) -> bool:
        if not self._is_locked(process, call, "shutdown"):
            node.running[call.service] = False
        return True

    def _move(self, node: Node, process: Process, call: syscalls.Agent) -> bool:
        sid, live, runs = call.service, call.live, node.running.get(call.service)
        if live and runs and sid.startswith("ct:"):
            process.log("warning", "unable to live migrate running container, fallback to relocate")
            live = False
        how = "migrate" if live else "relocate"
        process.log("info", f"service {sid} - start {how} to node '{call.target}'")
        if self._is_locked(process, call, how):
            return False
        if runs and not live:
            process.log("info", f"stopping service {sid} (relocate)")
            if self._obeys(node, call._replace(action="stop")):
                self._stop_guest(node, process, call)
            process.log("info", f"service status {sid} stopped")
        self.services[sid]["node"] = call.target
        process.log("info", f"service {sid} - end {how} to node '{call.target}'")
        node.running.pop(sid, None)
        return True


ANSWERS: dict[type, Callable[..., Any]] = {
    syscalls.Refresh: World._refresh,
    syscalls.Quorate: World._quorate,
    syscalls.Read: World._read,
    syscalls.Write: World._write,
    syscalls.Change: World._change,
    syscalls.Sleep: World._nothing,
    syscalls.SleepUntil: World._nothing,
    syscalls.Watchdog: World._watchdog,
    syscalls.Agent: World._agent,
}
