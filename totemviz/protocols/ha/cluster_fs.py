"""Access to the files, locks, and quorum state of /etc/pve for the HA daemons.

Source: `Env/PVE2.pm` and `PVE/HA/Config.pm`.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from totemviz.protocols.ha import file_formats
from totemviz.protocols.ha.syscalls import (
    CheckQuorumCall,
    ClusterSnapshot,
    DaemonProcessApi,
    FileOperationCall,
    HaCoroutine,
    ReadFileCall,
    RefreshClusterCall,
    SyscallError,
    WriteFileCall,
)

LOCK_LIFETIME_S = 120
"""How long after its last renewal a lock can still be renewed. After that, pmxcfs lets other nodes remove it."""
LOCK_DIRECTORY = "priv/lock"


class _LockState(NamedTuple):
    """When a lock was last renewed, and whether the last attempt to acquire or renew it succeeded."""

    renewed_s: int = 0
    held: bool = False


class ClusterFs:
    """One HA daemon's interface to the files, locks, and quorum state of /etc/pve.

    The methods are generators that yield system calls to the host, so call them with `yield from`.

    Args:
        host: The daemon's process, which provides the clock and the log.

    Attributes:
        cluster: The nodes and guests as of the last `refresh`. It is empty before the first one.
    """

    def __init__(self, host: DaemonProcessApi) -> None:
        self.cluster = ClusterSnapshot({}, {})
        self._host = host
        self._locks: dict[str, _LockState] = {}

    def refresh(self) -> HaCoroutine[bool]:
        """Update `cluster` from pmxcfs, and return False if pmxcfs doesn't respond."""
        self.cluster = yield RefreshClusterCall()
        if self.cluster.failure:
            self._host.log("warning", f"cluster file system update failed - {self.cluster.failure}")
        return not self.cluster.failure

    def is_quorate(self) -> HaCoroutine[bool]:
        """Return whether the node is quorate, which means that /etc/pve is writable."""
        return bool((yield CheckQuorumCall()))

    def can_renew_lock(self, name: str) -> bool:
        """Return whether this daemon has held the lock `name` recently enough to renew it without waiting."""
        lock = self._locks.get(name, _LockState())
        return self._host.now_s - lock.renewed_s < LOCK_LIFETIME_S

    def acquire_lock(self, name: str) -> HaCoroutine[bool]:
        """Make one attempt to acquire or renew the lock `name` in /etc/pve/priv/lock, and return whether it succeeded.

        A lock that this daemon renewed within its lifetime is renewed again. Otherwise, the daemon tries to create it.
        If another node holds the lock, the daemon sends an unlock request. pmxcfs removes the lock if it hasn't been
        renewed for 120 seconds, and a later attempt can then acquire it. See `Env/PVE2.pm: get_pve_lock`.
        """
        path = f"{LOCK_DIRECTORY}/{name}"
        now_s = self._host.now_s
        previous = self._locks.get(name, _LockState())
        error_text = ""
        if self.can_renew_lock(name):
            try:
                yield FileOperationCall("utime", path, time_s=now_s)
            except SyscallError as error:
                error_text = f"cfs lock update failed - {error}"
        else:
            try:
                yield FileOperationCall("mkdir", path)
            except SyscallError:
                error_text = "can't get cfs lock"
                with suppress(SyscallError):  # This call always fails, but it still sends the unlock request.
                    yield FileOperationCall("utime", path, time_s=0)
        acquired = not error_text
        self._locks[name] = _LockState(now_s if acquired else previous.renewed_s, acquired)
        if acquired and not previous.held:
            self._host.report_state_change("lock", name, "released", "held")
            self._host.log("info", f"successfully acquired lock '{name}'")
        if previous.held and not acquired:
            self._host.report_state_change("lock", name, "held", "lost")
            # The closing quote is also missing in pve-ha-manager.
            self._host.log("err", f"lost lock '{name} - {error_text}")
        return acquired

    def release_lock(self, name: str) -> HaCoroutine[bool]:
        """Remove the lock `name`, so that other nodes don't have to wait for it, and return whether that succeeded."""
        if self._locks.pop(name, None) is not None:
            self._host.report_state_change("lock", name, "held", "released")
        try:
            yield FileOperationCall("rmdir", f"{LOCK_DIRECTORY}/{name}")
        except SyscallError:
            return False
        return True

    def read_manager_status(self) -> HaCoroutine[file_formats.ManagerStatus]:
        """Read `ha/manager_status`. If the file is missing, return an empty status.

        Raises:
            SyscallError: pmxcfs isn't running, or the content is invalid.
        """
        content = yield ReadFileCall(file_formats.MANAGER_STATUS_PATH)
        return file_formats.decode_json(content, file_formats.ManagerStatus)

    def read_lrm_status(self, node: str) -> HaCoroutine[file_formats.LrmStatus]:
        """Read the `lrm_status` file of the node with the name `node`. If the file is missing, the mode is "unknown".

        Raises:
            SyscallError: pmxcfs isn't running, or the content is invalid.
        """
        path = file_formats.get_lrm_status_path(node)
        content = yield ReadFileCall(path)
        if content is None:
            self._host.log("warning", f"unable to read file '/etc/pve/{path}'")
            return file_formats.LrmStatus(mode="unknown")
        return file_formats.decode_json(content, file_formats.LrmStatus)

    def read_resources(self) -> HaCoroutine[dict[str, file_formats.HaResource]]:
        """Return the configured HA resources by service ID, such as `vm:100`.

        Each resource's `node` comes from the last `refresh`, and is "" if the guest was unknown then.

        Raises:
            SyscallError: `ha/resources.cfg` can't be read.
        """
        content = yield ReadFileCall(file_formats.RESOURCES_PATH)
        resources = file_formats.parse_resources(content)
        for sid, resource in resources.items():
            if sid in self.cluster.guests:
                resource.node = self.cluster.guests[sid].node
        return resources

    def request_stopped_state(self, sid: str) -> HaCoroutine[None]:
        """Set the requested state of the service `sid`, such as `vm:100`, to "stopped" in `ha/resources.cfg`.

        Raises:
            SyscallError: The file can't be locked or written.
        """
        yield from self._update_file(
            file_formats.RESOURCES_PATH, lambda content: file_formats.set_resource_state(content, sid, "stopped")
        )

    def pop_crm_commands(self) -> HaCoroutine[list[str]]:
        """Return the lines of `ha/crm_commands`, and empty the file. The file is rewritten even if it is already empty.

        Raises:
            SyscallError: The file can't be locked or written.
        """
        content = yield from self._update_file(file_formats.CRM_COMMANDS_PATH, lambda _: b"")
        return (content or b"").decode(errors="replace").splitlines()

    def _update_file(self, path: str, transform: Callable[[bytes | None], bytes]) -> HaCoroutine[bytes | None]:
        """Replace a file's content with the result of `transform`, and return the old content.

        The HA domain lock is held during the update, and is released even if the update fails.
        """
        yield FileOperationCall("lock", "domain-ha")
        try:
            content: bytes | None = yield ReadFileCall(path)
            yield WriteFileCall(path, transform(content))
        except SyscallError:
            yield FileOperationCall("unlock", "domain-ha")
            raise
        yield FileOperationCall("unlock", "domain-ha")
        return content

    def read_datacenter_setting(self, option: str, key: str = "") -> HaCoroutine[str]:
        """Return the value of an option in `datacenter.cfg`, or "" if it isn't set or the file can't be read.

        `key` selects one property of the option, such as `shutdown_policy` in `ha: shutdown_policy=freeze`.
        """
        try:
            content = yield ReadFileCall(file_formats.DATACENTER_PATH)
        except SyscallError as error:
            self._host.log("err", f"unable to get HA settings from datacenter.cfg - {error}")
            return ""
        return file_formats.parse_datacenter_setting(content, option, key)
