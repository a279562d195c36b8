"""A test harness for the HA daemons that mirrors the one in Proxmox VE's own tests.

Time advances in loops of 20 seconds, locks are acquired in one step, and guests start and stop immediately. The HA
daemons run unmodified. The harness handles their calls and logs its own messages, such as `got lock`, `execute ...`,
and `killed by poweroff`. Messages that come from `Env/PVE2.pm` on a real node are omitted.

The test case format, the commands, and the clock follow `PVE/HA/Sim/Hardware.pm` and `TestHardware.pm`.
"""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from totemviz.events.logcatalog.matcher import match_line
from totemviz.protocols.ha import file_formats, syscalls
from totemviz.protocols.ha.crm import ClusterResourceManager
from totemviz.protocols.ha.daemon_base import HaDaemon
from totemviz.protocols.ha.lrm import LocalResourceManager
from totemviz.protocols.ha.syscalls import ClusterSnapshot, GuestStatus, HaCoroutine, SyscallError

LOOP_S = 20
LOOPS_PER_ROUND = 5
AFTER_LAST_COMMAND_S = 500
MAX_DURATION_S = 10_000
LOCK_S = 120
WATCHDOG_S = 60
NOT_MOUNTED = "cfs connection refused - not mounted?"
DEFAULT_SERVICES = {f"vm:{100 + n}": {"node": f"node{(n - 1) % 3 + 1}"} for n in range(1, 7)}

file_formats.CONFIG_DIRECTORIES["fa"] = "fa"  # Resources of type "fa" are guests that fail on purpose.


class HarnessError(Exception):
    """A test case uses a node, service, or command that the harness doesn't have."""


class HarnessProcess:
    """The `DaemonProcessApi` of one daemon, with a clock and a log that persist across restarts of the daemon."""

    def __init__(self, world: HaHarness, node: HarnessNode, kind: str) -> None:
        self.name = node.name
        self.kind = kind
        self.pid = 1
        self.now_s = 0
        self.daemon: HaDaemon | None = None
        self._world = world
        self._dropped: set[str] = set()

    def log(self, level: str, text: str) -> None:
        row = match_line(f"pve-ha-{self.kind}", text)
        if row is not None and row.message.source.startswith("Env/PVE2.pm"):
            return
        # The daemon repeats this whenever resources.cfg changes, but Proxmox VE's harness has no such file.
        if text.startswith("Drop rule"):
            if text in self._dropped:
                return
            self._dropped.add(text)
        self._world.log(level, self.now_s, f"{self.name}/{self.kind}", text)

    def report_missing_guest(self, sid: str) -> None:
        pass

    def report_ignored_command(self, command: str, reason: str) -> None:
        pass

    def report_state_change(self, kind: str, name: str, old: str, new: str) -> None:
        if kind == "daemon":
            self._dropped.clear()

    def notify(self, subject: str) -> None:
        self._world.log("email", self.now_s, f"{self.name}/{self.kind}", subject)


class HarnessNode:
    def __init__(self, world: HaHarness, name: str) -> None:
        self.name = name
        self.power = self.network = False
        self.works = {"rw": True, "update": True}
        self.job = ""
        self.restarts_lrm = self.stops_crm = False
        self.running: dict[str, bool] = {}
        self.crm = HarnessProcess(world, self, "crm")
        self.lrm = HarnessProcess(world, self, "lrm")


class HaHarness:
    """The cluster that a test case directory describes. `play` runs it and logs to `lines`."""

    def __init__(self, directory: Path) -> None:
        def load(name: str, default: Any) -> Any:
            path = directory / name
            return json.loads(path.read_text()) if path.exists() else default

        self.now_s = 0
        self.lines: list[str] = []
        self.services: dict[str, dict[str, Any]] = load("service_config", DEFAULT_SERVICES)
        hardware = load("hardware_status", dict.fromkeys(("node1", "node2", "node3")))
        self.nodes = {name: HarnessNode(self, name) for name in sorted(hardware)}
        for name, node in self.nodes.items():
            state = hardware[name] or {}
            node.power = state.get("power") == "on"
            node.network = state.get("network") == "on"
            node.running = load(f"service_status_{name}", {})
        rules = directory / "rules_config"
        settings = load("datacenter.cfg", {}).get("ha", {})
        self.files = {
            file_formats.MANAGER_STATUS_PATH: json.dumps(load("manager_status", {})).encode(),
            file_formats.RULES_PATH: rules.read_bytes() if rules.exists() else b"",
            file_formats.DATACENTER_PATH: (
                f"ha: {','.join(f'{key}={value}' for key, value in settings.items())}\n".encode()
            ),
        }
        self._rounds: list[list[str]] = load("cmdlist", [])
        self._locks: dict[str, tuple[str, int]] = {}
        self._watched: dict[HarnessProcess, int] = {}
        self._tries: dict[tuple[str, str], int] = {}
        self._reported = False

    # Logging

    def log(self, level: str, now_s: int, source: str, text: str) -> None:
        self.lines.append(f"{level[:4]:<5} {now_s:>5} {source:>12}: {text}")

    def _log_hardware(self, text: str, source: str = "hardware") -> None:
        self.log("info", self.now_s, source, text)

    # Main loop

    def play(self) -> None:
        self._log_hardware("starting simulation")
        try:
            self._run()
        except (HarnessError, SyscallError) as error:
            self.log("err", self.now_s, "hardware", f"exit simulation - {error}")
        else:
            self._log_hardware("exit simulation - done")

    def _run(self) -> None:
        last_command_s = next_round_s = loops = 0
        skips = {"crm": 0, "lrm": 0}
        while self.now_s <= MAX_DURATION_S:
            start_s = self.now_s
            self._run_all_daemons(skips)
            skips = {kind: max(left - 1, 0) for kind, left in skips.items()}
            self.now_s = max(self.now_s, start_s + max(LOOP_S, 2 * len(self.nodes)))
            for node in self.nodes.values():
                node.crm.now_s = node.lrm.now_s = self.now_s
            if self.now_s < next_round_s:
                continue
            if loops % LOOPS_PER_ROUND == 0:
                if not self._rounds and self.now_s - last_command_s > AFTER_LAST_COMMAND_S:
                    return
                commands = self._rounds.pop(0) if self._rounds else []
                for command in commands:
                    last_command_s = self.now_s
                    match command.split():
                        case ["delay", seconds]:
                            self._log_hardware(f"execute {command}", "cmdlist")
                            next_round_s = self.now_s + int(seconds)
                        case ["skip-round", kind, *count]:
                            self._log_hardware(f"execute {command}", "cmdlist")
                            skips[kind] += int(count[0]) if count else 1
                        case _:
                            self.execute(command, "cmdlist")
            loops += 1
        raise HarnessError(f"simulation exceeded maximum time ({MAX_DURATION_S}) - force end")

    def _run_all_daemons(self, skips: dict[str, int]) -> None:
        """Run one round of each daemon, node by node."""
        for index, node in enumerate(self.nodes.values()):
            for process in (node.crm, node.lrm):
                if process.daemon is None:
                    continue
                exited = False
                if not skips[process.kind]:
                    process.now_s = self.now_s
                    exited = not self._run_round(process, process.daemon)
                    process.now_s += 1
                elif index == 0:
                    self._log_hardware(f"skipping {process.kind.upper()} round", "run-loop")
                self.now_s = max(self.now_s, process.now_s)
                if exited:
                    process.log("info", "exit (loop end)")
                    process.daemon = None
                    (self._lrm_ended if process is node.lrm else self._crm_ended)(node)
            self._check_watchdogs()

    def _run_round(self, process: HarnessProcess, daemon: HaDaemon) -> bool:
        # In Proxmox VE's harness, all LRMs share the flag that the status has been written.
        if isinstance(daemon, LocalResourceManager):
            daemon.status_written |= self._reported
        keep_running: bool = self.run(process, daemon.run_round())
        if isinstance(daemon, LocalResourceManager):
            self._reported |= daemon.status_written
        return keep_running

    def _crm_ended(self, node: HarnessNode) -> None:
        if node.job:
            job = node.job
            self.execute(f"power {node.name} off", job)
            if job == "reboot":
                self.execute(f"power {node.name} on", job)
        elif not node.stops_crm:
            raise HarnessError("unexpected CRM exit - not implemented")
        node.stops_crm = False

    def _lrm_ended(self, node: HarnessNode) -> None:
        if node.restarts_lrm:
            node.restarts_lrm = False
            self._start(node.lrm)
        elif node.job:
            self.execute(f"crm {node.name} stop", node.job)
        else:
            raise HarnessError("unexpected LRM exit - not implemented")

    def _check_watchdogs(self) -> None:
        for name, node in self.nodes.items():
            local = [process for process in self._watched if process.name == name]
            if expired := [process for process in local if self.now_s - self._watched[process] > WATCHDOG_S]:
                for process in expired:
                    del self._watched[process]
                self.execute(f"power {name} off", "watchdog")
                self._log_hardware(f"server '{name}' stopped by poweroff (watchdog)")
                node.crm.daemon = node.lrm.daemon = None

    # Commands

    def execute(self, command: str, source: str) -> None:
        """Execute a command from the test case or from the harness. `source` is shown in the log."""
        kind, name, *rest = command.split()
        if kind != "service" and name not in self.nodes:
            raise HarnessError(f"sim_hardware_cmd: no such node '{name}'")
        self._log_hardware(f"execute {command}", source)
        if kind == "service":
            self._service(name, *rest)
            return
        node = self.nodes[name]
        match kind, *rest:
            case "power", ("on" | "off") as to:
                self._power(node, to == "on")
            case "network", ("on" | "off") as to:
                node.network = to == "on"
            case "cfs", ("rw" | "update") as feature, ("work" | "fail") as result:
                node.works[feature] = result == "work"
            case (("reboot" | "shutdown") as job,):
                node.job = job
                self._end_lrm(node, job)
            case ("restart-lrm",):
                node.restarts_lrm = node.lrm.daemon is not None
                self._end_lrm(node, node.job)
            case "crm", "stop":
                if node.crm.daemon is not None:
                    node.stops_crm = True
                    self.run(node.crm, node.crm.daemon.request_shutdown())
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
                pass  # This affects only the migration of HA groups to rules.
            case _:
                raise HarnessError(f"sim_hardware_cmd: unknown command '{command}'")

    def _power(self, node: HarnessNode, on: bool) -> None:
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

    def _start(self, process: HarnessProcess) -> None:
        process.daemon = (
            ClusterResourceManager(process) if process.kind == "crm" else LocalResourceManager(process, forks=False)
        )
        process.daemon.enter_initial_state()

    def _end_lrm(self, node: HarnessNode, job: str) -> None:
        if isinstance(node.lrm.daemon, LocalResourceManager):
            self.run(node.lrm, node.lrm.daemon.request_shutdown(job))

    def _queue(self, command: str) -> None:
        self.files[file_formats.CRM_COMMANDS_PATH] = (
            self.files.get(file_formats.CRM_COMMANDS_PATH, b"") + f"{command}\n".encode()
        )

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
            raise HarnessError(f"no such service '{sid}'")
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
                pass  # These affect only the CPU and memory scheduler.
            case _:
                raise HarnessError(f"sim_hardware_cmd: unknown service action '{action}' - not implemented")

    # Handlers for the daemons' calls

    def run(self, process: HarnessProcess, program: HaCoroutine[Any]) -> Any:
        """Run an HA coroutine to completion without advancing the clock, and return its result."""
        result: Any = None
        error: SyscallError | None = None
        while True:
            try:
                call = program.send(result) if error is None else program.throw(error)
            except StopIteration as end:
                return end.value
            result = error = None
            try:
                result = CALL_HANDLERS[type(call)](self, self.nodes[process.name], process, call)
            except SyscallError as failure:
                error = failure

    @property
    def _online(self) -> dict[str, bool]:
        online = {name: node.power and node.network for name, node in self.nodes.items()}
        return online if sum(online.values()) > len(online) // 2 else dict.fromkeys(online, False)

    def _refresh(self, node: HarnessNode, _: HarnessProcess, __: syscalls.RefreshClusterCall) -> ClusterSnapshot:
        guests = {sid: GuestStatus(service["node"], False) for sid, service in self.services.items()}
        return ClusterSnapshot(self._online, guests, "" if node.works["update"] else NOT_MOUNTED)

    def _quorate(self, node: HarnessNode, _: HarnessProcess, __: syscalls.CheckQuorumCall) -> bool:
        return self._online[node.name]

    def _guest_at(self, path: str) -> dict[str, Any] | None:
        """Return the guest whose configuration is at `path`, or None."""
        matches = [
            sid
            for sid, service in self.services.items()
            if file_formats.get_guest_config_path(sid, service["node"]) == path
        ]
        return self.services[matches[0]] if matches else None

    def _read(self, node: HarnessNode, _: HarnessProcess, call: syscalls.ReadFileCall) -> bytes | None:
        if (guest := self._guest_at(call.path)) is not None:
            return f"lock: {guest['lock']}\n".encode() if "lock" in guest else b""
        if call.path != file_formats.DATACENTER_PATH and not node.works["rw"]:
            raise SyscallError(NOT_MOUNTED)
        if call.path == file_formats.RESOURCES_PATH:
            return b"".join(map(self._section, self.services))
        return self.files.get(call.path, b"{}" if call.path.endswith("lrm_status") else None)

    def _section(self, sid: str) -> bytes:
        options = {"state": "disabled"} | self.services[sid]
        lines = [f"{sid.replace(':', ': ')}", *(f"\t{key} {value}" for key, value in options.items()), "", ""]
        return "\n".join(lines).encode()

    def _write(self, node: HarnessNode, _: HarnessProcess, call: syscalls.WriteFileCall) -> None:
        if (guest := self._guest_at(call.path)) is not None:
            guest.pop("lock", None)
            return
        if not node.works["rw"]:
            raise SyscallError(NOT_MOUNTED)
        if call.path == file_formats.RESOURCES_PATH:
            for sid, resource in file_formats.parse_resources(call.content).items():
                self.services[sid]["state"] = resource.state
        self.files[call.path] = call.content

    def _change(self, node: HarnessNode, process: HarnessProcess, call: syscalls.FileOperationCall) -> None:
        name = call.path.rpartition("/")[2]
        if call.operation in ("lock", "unlock"):
            return
        if call.operation == "rename":
            if not node.works["rw"]:
                raise SyscallError(NOT_MOUNTED)
            guest = self._guest_at(call.path)
            assert guest is not None
            guest["node"] = call.to.split("/")[1]
        elif not self._online[node.name]:
            raise SyscallError("Permission denied")
        elif call.operation == "rmdir":
            owner, since_s = self._locks.get(name, ("", process.now_s))
            expired = process.now_s - since_s > LOCK_S
            if owner != node.name and not expired:
                raise SyscallError("Permission denied")
            if not expired:
                del self._locks[name]
        elif call.operation == "mkdir" or call.time_s:
            self._lock(process, name)

    def _lock(self, process: HarnessProcess, name: str) -> None:
        owner, since_s = self._locks.get(name, ("", -LOCK_S - 1))
        if process.now_s - since_s > LOCK_S:
            self.log("info", process.now_s, f"{process.name}/{process.kind}", f"got lock '{name}'")
        elif owner != process.name:
            raise SyscallError("File exists")
        self._locks[name] = process.name, process.now_s

    def _watchdog(self, _: HarnessNode, process: HarnessProcess, call: syscalls.WatchdogCall) -> None:
        if call.action == "close":
            del self._watched[process]
        else:
            self._watched[process] = self.now_s

    def _ignore(self, _: HarnessNode, __: HarnessProcess, ___: syscalls.Syscall) -> None: ...

    # Virtual guests

    def _agent(self, node: HarnessNode, process: HarnessProcess, call: syscalls.GuestOperationCall) -> bool:
        if call.action != "running" and not self._succeeds(node, call):
            return False
        handlers = {"running": self._running, "start": self._start_guest, "stop": self._stop_guest, "move": self._move}
        return handlers[call.action](node, process, call)

    def _succeeds(self, node: HarnessNode, call: syscalls.GuestOperationCall) -> bool:
        """Return whether a guest operation succeeds.

        The digits in the ID of an `fa` guest encode how many starts and moves fail, whether it never stops, and the
        only node on which it fails.
        """
        kind, _, digits = call.service.partition(":")
        if kind != "fa":
            return True
        _, starts, moves, never_stops, _, only_on, *_ = (*map(int, digits), 0, 0, 0, 0, 0, 0)
        if call.action == "stop":
            return not never_stops
        if only_on and node.name != f"node{only_on}":
            return True
        key = call.action, call.service
        self._tries[key] = self._tries.get(key, 0) + 1
        if self._tries[key] <= (starts if call.action == "start" else moves):
            return False
        self._tries[key] = 0
        return True

    def _is_locked(self, process: HarnessProcess, call: syscalls.GuestOperationCall, action: str) -> bool:
        lock = self.services[call.service].get("lock")
        if lock is not None:
            process.log("err", f"service '{call.service}' locked ({lock}), unable to {action}!")
        return lock is not None

    def _running(self, node: HarnessNode, _: HarnessProcess, call: syscalls.GuestOperationCall) -> bool:
        return bool(node.running.get(call.service))

    def _start_guest(self, node: HarnessNode, process: HarnessProcess, call: syscalls.GuestOperationCall) -> bool:
        if not self._is_locked(process, call, "start"):
            node.running[call.service] = True
        return True

    def _stop_guest(self, node: HarnessNode, process: HarnessProcess, call: syscalls.GuestOperationCall) -> bool:
        if not self._is_locked(process, call, "shutdown"):
            node.running[call.service] = False
        return True

    def _move(self, node: HarnessNode, process: HarnessProcess, call: syscalls.GuestOperationCall) -> bool:
        sid = call.service
        live = call.live
        is_running = node.running.get(call.service)
        if live and is_running and sid.startswith("ct:"):
            process.log("warning", "unable to live migrate running container, fallback to relocate")
            live = False
        action = "migrate" if live else "relocate"
        process.log("info", f"service {sid} - start {action} to node '{call.target}'")
        if self._is_locked(process, call, action):
            return False
        if is_running and not live:
            process.log("info", f"stopping service {sid} (relocate)")
            if self._succeeds(node, call._replace(action="stop")):
                self._stop_guest(node, process, call)
            process.log("info", f"service status {sid} stopped")
        self.services[sid]["node"] = call.target
        process.log("info", f"service {sid} - end {action} to node '{call.target}'")
        node.running.pop(sid, None)
        return True


CALL_HANDLERS: dict[type, Callable[..., Any]] = {
    syscalls.RefreshClusterCall: HaHarness._refresh,
    syscalls.CheckQuorumCall: HaHarness._quorate,
    syscalls.ReadFileCall: HaHarness._read,
    syscalls.WriteFileCall: HaHarness._write,
    syscalls.FileOperationCall: HaHarness._change,
    syscalls.SleepCall: HaHarness._ignore,
    syscalls.SleepUntilCall: HaHarness._ignore,
    syscalls.WatchdogCall: HaHarness._watchdog,
    syscalls.GuestOperationCall: HaHarness._agent,
}
