"""The guests of the cluster: which of them runs where, and how it comes to start, stop or move.

A guest is what Proxmox' tools make of it: a process on a node, and a configuration below /etc/pve, which says where it
belongs. The two may differ, and a guest may run on two nodes at once: nothing here forbids it, only HA's care does.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, TypeAlias

from totemviz.ha import syscalls
from totemviz.ha.formats import RESOURCES, resources_of
from totemviz.pmxcfs.daemon import Pmxcfs
from totemviz.pmxcfs.vmlist import parse_guest_path
from totemviz.sim.host import pve_commands
from totemviz.sim.host.fuse_clients import FileClients
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

START_NS, STOP_NS, COPY_NS = 2 * SECOND, 3 * SECOND, 4 * SECOND
"""How long the tools take with a small guest. Real ones take what they take: a guest may need minutes to stop."""

SEEN_NS = 1300 * MS
"""So much later the tool that stops a guest knows that it is gone: it looks every second (as recorded)."""

REMOTE_COMMAND_NS = 100 * MS
"""A command sent to another node over ssh."""

Then: TypeAlias = Callable[[Any, int], None]
"""Told what became of it, and the event with which it ended."""

_KINDS = {"qemu": "vm", "lxc": "ct", "openvz": "ct"}
_TYPES = {"vm": "qemu", "ct": "lxc"}


class Guests:
    """All guests, by names like ``vm:100``. ``broken``: which cannot start on which node (0: on none)."""

    def __init__(self, clients: FileClients) -> None:
        self.broken: set[tuple[str, int]] = set()
        self._clients = clients
        self._on: dict[str, list[int]] = {}

    def on(self, node: int, vmid: int = 0) -> list[str]:
        """The guests that run on a node, or only the one with this number."""
        return [guest for guest in sorted(self._on) if self.runs(guest, node) and (not vmid or guest[3:] == str(vmid))]

    @staticmethod
    def name(guest: pve_commands.Guest) -> str:
        """What HA calls it."""
        return f"{_KINDS[guest.kind]}:{guest.vmid}"

    def is_protected(self, guest: str, node: int) -> bool:
        """Whether HA looks after it, as a tool on this node sees it."""
        return guest in resources_of(self._clients.hosts[node].look(RESOURCES))

    def runs(self, guest: str, node: int) -> bool:
        return node in self._on.get(guest, ())

    def known_to(self, pmxcfs: Pmxcfs) -> Mapping[str, syscalls.Guest]:
        """The guests that have a configuration in a node's tree."""
        known = {f"{_KINDS[guest.type]}:{vmid}": guest.node for vmid, guest in pmxcfs.memdb.guests.guests.items()}
        ids = {host.info.name: nodeid for nodeid, host in self._clients.hosts.items()}
        return {sid: syscalls.Guest(name, self.runs(sid, ids.get(name, 0))) for sid, name in known.items()}

    def placed(self, guest: str, node: int, cause: int) -> int:
        """Its configuration is on this node now."""
        return self._clients.hosts[node].record(cause, ev.GuestPlaced(guest))

    def placed_at(self, path: str, cause: int) -> int:
        """The same, said by the configuration's path; unchanged if it is none of a guest."""
        found = parse_guest_path(path)
        ids = {host.info.name: nodeid for nodeid, host in self._clients.hosts.items()}
        if found is None or found.node not in ids:
            return cause
        return self.placed(f"{_KINDS[found.type]}:{found.vmid}", ids[found.node], cause)

    def started(self, guest: str, node: int, cause: int, source: int = 0) -> int:
        """It runs here from now on; ``source``: it came running from there."""
        twice = bool(self._on.get(guest)) and not source
        self._on.setdefault(guest, []).append(node)
        return self._clients.hosts[node].record(cause, ev.GuestStarted(guest, source, twice))

    def stopped(self, guest: str, node: int, why: str, cause: int) -> int:
        """It does not run here any more; unchanged if it did not."""
        if not self.runs(guest, node):
            return cause
        self._on[guest].remove(node)
        return self._clients.hosts[node].record(cause, ev.GuestStopped(guest, why))

    def power_off(self, node: int, cause: int) -> None:
        """The host is gone, and its guests with it."""
        for guest in self._on:
            self.stopped(guest, node, "host", cause)

    def do(self, node: int, call: syscalls.Agent, cause: int, then: Then) -> None:
        """Start, stop or move a guest of a node as its tools do; what came of it when their task has ended."""
        host, guest = self._clients.hosts[node], call.service
        boot = host.boots

        def later(delay_ns: int, step: Callable[[], None]) -> None:
            def unless_off() -> None:
                if host.boots == boot:
                    step()

            host.scheduler.after(delay_ns, unless_off)

        def start() -> None:
            fails = {(guest, node), (guest, 0)} & self.broken
            then(None, cause if fails or self.runs(guest, node) else self.started(guest, node, cause))

        def stop(go_on: Callable[[int], None]) -> None:
            event = self.stopped(guest, node, "stopped", cause)
            later(SEEN_NS, partial(go_on, event))

        def move(event: int = cause) -> None:
            self.move(guest, node, call.target, event, then)

        if call.action == "start":
            later(START_NS, start)
        elif call.action == "stop":
            later(STOP_NS, partial(stop, partial(then, None)))
        elif call.live or not self.runs(guest, node):
            move()
        else:
            later(STOP_NS, partial(stop, move))

    def move(
        self,
        guest: str,
        node: int,
        target_name: str,
        cause: int,
        then: Then = lambda _result, _event: None,
        *,
        takes_ns: int = COPY_NS,
        service: bool = True,
    ) -> None:
        """``qm migrate``: copy, hand the configuration over; a guest that runs goes on there. Answered with success.

        ``service``: the HA manager does it, and no person.
        """
        clients = self._clients
        target = next(nodeid for nodeid, host in clients.hosts.items() if host.info.name == target_name)
        kind, vmid = guest.split(":")
        here = pve_commands.Guest(int(vmid), _TYPES[kind], clients.hosts[node].info.name)
        there = here._replace(node_name=target_name)

        def moved(result: int, event: int) -> None:
            if result >= 0:
                event = self.placed(guest, target, event)
                if self.runs(guest, node):
                    event = self.started(guest, target, self.stopped(guest, node, "moved", event), node)
                clients.hosts[node].scheduler.after(REMOTE_COMMAND_NS, unlock, event)
            then(result >= 0, event)

        def unlock(event: int) -> None:
            unlocking = pve_commands.unlock_guest(clients.hosts[target].tool(), there)
            clients.run(target, there.path, unlocking, event, service=service)

        moving = pve_commands.migrate_guest(clients.hosts[node].tool(), here, target_name, takes_ns)
        clients.run(node, here.path, moving, cause, then=moved, service=service)
