"""What can happen to guests under HA and to what protects them, and what an administrator tells the HA manager."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING, Literal

from totemviz.corosync.conf import CorosyncConf
from totemviz.ha import formats
from totemviz.sim.host import pve_commands
from totemviz.sim.host.threads import COROSYNC, HA_DAEMONS, PMXCFS
from totemviz.sim.interventions.base import Intervention, Problem
from totemviz.units import MS, Duration

if TYPE_CHECKING:
    from totemviz.sim.world import World

_SID = r"(?P<sid>(?:(?:vm|ct):)?\d+)"
_STATES = "started|stopped|disabled|ignored"
_COMMANDS = (
    rf"crm-command (?P<queued>(?:migrate|relocate) {_SID} \S+)",
    rf"crm-command (?P<queued>stop {_SID} \d+)",
    r"crm-command (?P<queued>disarm-ha (?:freeze|ignore)|arm-ha)",
    r"crm-command node-maintenance (?P<switch>enable|disable) (?P<node>\S+)",
    rf"(?P<verb>set|add) {_SID}(?: --state (?P<state>{_STATES}))?",
    rf"(?P<verb>remove) {_SID}",
)


class HaManager(Intervention, frozen=True, kw_only=True, tag="ha_manager"):
    """``ha-manager`` with ``command`` on ``node``, as it is typed.

    ``crm-command migrate vm:110 pve2`` (without a stop) or ``relocate``, ``crm-command stop vm:110 30``,
    ``crm-command node-maintenance enable pve3`` or ``disable``, ``crm-command disarm-ha freeze`` or ``ignore``, and
    ``arm-ha``; ``set vm:110 --state stopped``, ``add vm:100``, ``remove vm:100``. The master obeys in its next round.
    """

    node: int
    command: str

    def problem(self, conf: CorosyncConf) -> Problem:
        if self._found is None:
            return "command", f"unknown command {self.command!r}; use e.g. 'crm-command migrate vm:110 pve2'"
        return None

    @property
    def _found(self) -> re.Match[str] | None:
        command = " ".join(self.command.split())
        return next((found for pattern in _COMMANDS if (found := re.fullmatch(pattern, command))), None)

    def do(self, world: World, event: int) -> None:
        assert self._found is not None
        given = self._found.groupdict()
        path, changed = formats.COMMANDS, _appended(given.get("queued") or "")
        if given.get("switch"):
            changed = _appended(f"{given['switch']}-node-maintenance {given['node']}")
        elif verb := given.get("verb"):
            sid = given["sid"] if ":" in given["sid"] else f"vm:{given['sid']}"
            path, changed = formats.RESOURCES, _configured(verb, sid, given.get("state") or "started")
        program = pve_commands.edit_file(world.hosts[self.node].processes.tool(), path, changed)
        world.clients.run(self.node, path, program, event)
        world.start_ha(event)


def _appended(line: str) -> Callable[[bytes], bytes]:
    return lambda content: content + f"{line}\n".encode()


def _configured(verb: str, sid: str, state: str) -> Callable[[bytes], bytes]:
    def changed(content: bytes) -> bytes:
        if verb == "add" and sid not in formats.resources_of(content):
            content += f"{sid.replace(':', ': ')}\n\n".encode()
        return formats.with_state(content, sid, "" if verb == "remove" else state)

    return changed


class CrashGuest(Intervention, frozen=True, kw_only=True, tag="crash_guest"):
    """The process of the guest ``vmid`` ends, wherever it runs; 0: those of all guests on ``node``.

    ``starts``: whether it can be started again, only elsewhere, or nowhere, until ``mend_guest``.
    """

    node: int
    vmid: int = 0
    starts: Literal["again", "elsewhere", "nowhere"] = "again"

    def do(self, world: World, event: int) -> None:
        for guest in world.guests.on(self.node, self.vmid):
            world.guests.stopped(guest, self.node, "crashed", event)
            if self.starts != "again":
                world.guests.broken.add((guest, self.node if self.starts == "elsewhere" else 0))


class MendGuest(Intervention, frozen=True, kw_only=True, tag="mend_guest"):
    """What kept the guest ``vmid`` from starting is repaired; 0: of all guests."""

    vmid: int = 0

    def do(self, world: World, event: int) -> None:
        broken = world.guests.broken
        world.guests.broken = {place for place in broken if self.vmid and not place[0].endswith(f":{self.vmid}")}


class ShutDown(Intervention, frozen=True, kw_only=True, tag="shut_down"):
    """``node`` goes down in order, or with ``reboot`` comes back; its HA manager sees to the guests first.

    ``policy`` says what becomes of them: freeze (they stop, and start here again), failover (others start them),
    migrate (they move away first), conditional (freeze at a reboot, else failover). Empty: as datacenter.cfg has it.
    """

    node: int
    reboot: bool = False
    policy: Literal["", "freeze", "failover", "migrate", "conditional"] = ""

    def do(self, world: World, event: int) -> None:
        host, clients = world.hosts[self.node], world.clients

        def go_down(_result: int, cause: int) -> None:
            host.go_down("reboot" if self.reboot else "shutdown", cause)

        if not self.policy:
            go_down(0, event)
            return
        process = host.processes.tool()
        content = process.look(formats.DATACENTER) or b""
        option = f"shutdown_policy={self.policy}"
        changed = pve_commands.with_option(content, "ha", option)
        program = pve_commands.file_set_contents(process, formats.DATACENTER, changed)
        clients.run(self.node, formats.DATACENTER, program, event, then=go_down)


class RestartService(Intervention, frozen=True, kw_only=True, tag="restart_service"):
    """``systemctl restart`` of ``process`` on ``node``, as an upgrade does it; it is gone for ``down``."""

    processes = (COROSYNC, PMXCFS, *HA_DAEMONS[1:])
    node: int
    process: str = PMXCFS
    down: Duration = Duration(500 * MS)

    def do(self, world: World, event: int) -> None:
        host = world.hosts[self.node]

        def start(cause: int) -> None:
            world.scheduler.after(int(self.down), host.start_service, self.process, cause)

        host.stop_service(self.process, event, start)


class BreakWatchdog(Intervention, frozen=True, kw_only=True, tag="break_watchdog"):
    """The watchdog of ``node`` (0: of each) never resets it again: one sees what fencing is for."""

    zero_is_every = True
    node: int = 0

    def do(self, world: World, event: int) -> None:
        for host in world.hosts.values():
            if self.node in (0, host.nodeid):
                host.ha.device.bites = False
