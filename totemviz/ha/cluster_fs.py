"""How the HA daemons use /etc/pve: its locks, its quorum, their files (``Env/PVE2.pm``, ``PVE/HA/Config.pm``)."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from totemviz.ha import formats
from totemviz.ha.syscalls import CallError, Change, Cluster, Host, Program, Quorate, Read, Refresh, Write

LOCK_LIFETIME_S = 120
LOCK_FOLDER = "priv/lock"


class _Held(NamedTuple):
    """When a lock was last renewed, and whether the last try succeeded."""

    renewed_s: int = 0
    has: bool = False


class Files:
    """/etc/pve as one daemon sees it. ``cluster`` is what pmxcfs said at the beginning of the round."""

    def __init__(self, host: Host) -> None:
        self.cluster = Cluster({}, {})
        self._host = host
        self._locks: dict[str, _Held] = {}

    def refresh(self) -> Program[bool]:
        """Ask what has changed; False if pmxcfs does not answer."""
        self.cluster = yield Refresh()
        if self.cluster.failure:
            self._host.log("warning", f"cluster file system update failed - {self.cluster.failure}")
        return not self.cluster.failure

    def quorate(self) -> Program[bool]:
        return bool((yield Quorate()))

    def lock(self, name: str) -> Program[bool]:
        """Take or renew a lock, in one try: renew what was ours within its lifetime, else try to make it.

        pmxcfs lets only the owner renew it. Whoever wants it asks for its end, which comes 120 s after the last
        renewal at the earliest, and has it at the next try (``Env/PVE2.pm: get_pve_lock``).
        """
        path, now_s, held = f"{LOCK_FOLDER}/{name}", self._host.now_s, self._locks.get(name, _Held())
        why = ""
        if now_s - held.renewed_s < LOCK_LIFETIME_S:
            try:
                yield Change("utime", path, time_s=now_s)
            except CallError as error:
                why = f"cfs lock update failed - {error}"
        else:
            try:
                yield Change("mkdir", path)
            except CallError:
                why = "can't get cfs lock"
                with suppress(CallError):  # it is always refused, and heard all the same
                    yield Change("utime", path)
        has = not why
        self._locks[name] = _Held(now_s if has else held.renewed_s, has)
        if has and not held.has:
            self._host.log("info", f"successfully acquired lock '{name}'")
        if held.has and not has:
            self._host.log("err", f"lost lock '{name} - {why}")  # the quote is missing in the original, too
        return has

    def release(self, name: str) -> Program[bool]:
        """Give a lock back, so that the next need not wait for its end."""
        self._locks.pop(name, None)
        try:
            yield Change("rmdir", f"{LOCK_FOLDER}/{name}")
        except CallError:
            return False
        return True

    def manager_status(self) -> Program[formats.ManagerStatus]:
        return formats.decoded((yield Read(formats.MANAGER_STATUS)), formats.ManagerStatus)

    def lrm_status(self, node: str) -> Program[formats.LrmStatus]:
        """What a node's LRM wrote last; without its file the mode is unknown."""
        path = f"nodes/{node}/lrm_status"
        content = yield Read(path)
        if content is None:
            self._host.log("warning", f"unable to read file '/etc/pve/{path}'")
            return formats.LrmStatus(mode="unknown")
        return formats.decoded(content, formats.LrmStatus)

    def resources(self) -> Program[dict[str, formats.Resource]]:
        """The guests under HA as configured, and where they are."""
        resources = formats.resources_of((yield Read(formats.RESOURCES)))
        for sid, resource in resources.items():
            if sid in self.cluster.guests:
                resource.node = self.cluster.guests[sid].node
        return resources

    def want_stopped(self, sid: str) -> Program[None]:
        """As if an admin had changed what he wants of a guest."""
        yield from self._rewrite(formats.RESOURCES, lambda content: formats.with_state(content, sid, "stopped"))

    def take_commands(self) -> Program[list[str]]:
        """The commands that wait for the master; it empties the file every time, whether there are any or not."""
        content = yield from self._rewrite(formats.COMMANDS, lambda _: b"")
        return (content or b"").decode(errors="replace").splitlines()

    def _rewrite(self, path: str, changed: Callable[[bytes | None], bytes]) -> Program[bytes | None]:
        """Change a file that others change, too: under a lock, which is given back however it ends."""
        yield Change("lock", "domain-ha")
        try:
            content: bytes | None = yield Read(path)
            yield Write(path, changed(content))
        except CallError:
            yield Change("unlock", "domain-ha")
            raise
        yield Change("unlock", "domain-ha")
        return content

    def setting(self, option: str, key: str = "") -> Program[str]:
        """A setting of the whole datacenter; "" if it is not set, or cannot be read."""
        try:
            content = yield Read(formats.DATACENTER)
        except CallError as error:
            self._host.log("err", f"unable to get HA settings from datacenter.cfg - {error}")
            return ""
        return formats.setting(content, option, key)
