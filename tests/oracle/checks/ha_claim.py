"""What a sentence about HA refers to, and what the simulated daemons know about that."""

from __future__ import annotations

from typing import NamedTuple

from tests.oracle.actual import Actual
from tests.oracle.sample import Sample
from totemviz.pmxcfs.lock_timeouts import LOCK_TIMEOUT_S
from totemviz.trace import events as ev


class Claim(NamedTuple):
    """One of the nodes and one of the guests that a sentence is about, and the sentence's number of seconds, if any."""

    sample: Sample
    node: Actual
    guest: str
    seconds: int
    low_s: int = -1
    """The lower end of a range that ends at `seconds`, or -1."""
    daemons: tuple[str, ...] = ()

    @property
    def quorate(self) -> list[Actual]:
        return [node for node in self.sample.actual.values() if node.ring and True in node.quorum_verdicts]

    @property
    def ha_states(self) -> set[str]:
        """The guest's state according to each running master and each copy of `ha/manager_status`."""
        statuses = [status for node in self.sample.actual.values() for status in node.ha_statuses]
        services = (status.service_status.get(self.guest) for status in statuses)
        is_suspended = any(status.disarm and status.disarm.mode == "ignore" for status in statuses)
        states = {"ignored" if service is None else service.state for service in services}
        # If every pmxcfs is stopped or blocked, no copy is up to date, so the last report of a master counts.
        if all(node.is_blocked("pmxcfs") or not node.ha_statuses for node in self.sample.actual.values()):
            states |= {event.body.new for event in self.list_guest_events(ev.HaStateChanged)[-1:]}
        return states | {"ignored"} if is_suspended or not self.sample.world.scenario.ha.managed else states

    @property
    def hosts(self) -> tuple[int, ...]:
        return self.sample.find_guest_nodes(self.guest)

    def list_guest_events(self, *kinds: type) -> list[ev.Event]:
        events = self.sample.list_events(*kinds)
        return [event for event in events if self.guest in (getattr(event.body, key, "") for key in ("guest", "name"))]

    @property
    def lock_counts_s(self) -> list[int | None]:
        """What each quorate node has counted toward the timeout of the node's HA lock, or None without a lock."""
        path, hosts = f"priv/lock/ha_agent_{self.node.host.info.name}_lock", (node.host for node in self.quorate)
        return [
            host.pmxcfs.memdb.lookup(path) and host.pmxcfs._dcdb.locks.age_s(path, host.processes.wall_s)
            for host in hosts
            if host.pmxcfs is not None
        ]

    @property
    def is_lock_fresh(self) -> bool:
        """Whether the lock exists and hasn't expired. pmxcfs counts whole seconds."""
        return any(age_s is not None and age_s <= LOCK_TIMEOUT_S + 1 for age_s in self.lock_counts_s)

    @property
    def is_manager_lock_fresh(self) -> bool:
        """Whether a quorate node has the HA master's lock directory, and the lock hasn't expired."""
        path, hosts = "priv/lock/ha_manager_lock", (node.host for node in self.quorate if node.host.pmxcfs is not None)
        locked = (host for host in hosts if host.pmxcfs.memdb.lookup(path))
        ages_s = (host.pmxcfs._dcdb.locks.age_s(path, host.processes.wall_s) for host in locked)
        return any(age_s is not None and age_s <= LOCK_TIMEOUT_S + 1 for age_s in ages_s)

    @property
    def has_master(self) -> bool:
        return any(node.is_ha_master for node in self.quorate)
