"""Shell and Proxmox VE commands, modeled as sequences of system calls on /etc/pve.

A command is a generator that yields `SystemCall`, `Sleep`, and `ClusterLogWrite` steps, and receives the result of each
system call. It returns a negative errno on failure. Reads go directly to the node's tree and never block, just as the
kernel returns EEXIST or ENOENT without asking pmxcfs.

The sources, as of 2026, are `PVE/File.pm: file_set_contents` (in `PVE/Tools.pm` before 9.1),
`PVE/Cluster.pm: $cfs_lock, log_msg`, and `PVE/RESTEnvironment.pm: fork_worker`. Guest commands follow
`PVE/API2/Qemu.pm`, `PVE/QemuServer.pm`, `PVE/QemuMigrate.pm`, and `PVE/AbstractConfig.pm`. Containers are assumed to
behave like VMs. Anything outside /etc/pve is omitted, such as the locks in /var/lock and the task list that each node
broadcasts.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import NamedTuple, TypeAlias

from totemviz.ha.cluster_fs import LOCK_DIRECTORY
from totemviz.pmxcfs.linux_errno import Errno, strerror
from totemviz.pmxcfs.vmlist import DIRECTORY_BY_GUEST_TYPE
from totemviz.units import SECOND

MAX_FUSE_WRITE_BYTES = 128 * 1024
"""FUSE splits a write into requests of at most this size. Each request becomes one message."""

DEFAULT_GUEST_CONFIG = b"cores: 2\nmemory: 2048\n"
LOCK_TIMEOUT_S = 10
_RETRIES_PER_S = 10
_OPEN_TRIES = 3
_PENDING_SECTION = "\n[PENDING]\n"


class SystemCall(NamedTuple):
    """A system call on /etc/pve. `offset` is in bytes, except for `mtime`, where it is a Unix time."""

    operation: str
    path: str
    to: str = ""
    data: bytes = b""
    offset: int = 0
    truncate: bool = False


class Sleep(NamedTuple):
    """A step that suspends the command for `delay_ns`."""

    delay_ns: int


class ClusterLogWrite(NamedTuple):
    """A step that sends a line to the cluster log over the IPC socket, without waiting."""

    tag: str
    message: str


ClientProgram: TypeAlias = Generator[SystemCall | Sleep | ClusterLogWrite, int, int]
ReadFile: TypeAlias = Callable[[str], bytes | None]
"""Function that returns a file's content in /etc/pve: None if it is missing, empty for a directory."""


class GuestRef(NamedTuple):
    """A guest and the node that owns its configuration. `kind` is `qemu`, `lxc`, or `openvz`."""

    vmid: int
    kind: str
    node_name: str

    @property
    def path(self) -> str:
        return f"nodes/{self.node_name}/{DIRECTORY_BY_GUEST_TYPE[self.kind]}/{self.vmid}.conf"


class ClientProcess(NamedTuple):
    """The process that runs a command, with the values that appear in temporary files and task IDs."""

    read_file: ReadFile
    pid: int
    node_name: str
    start_s: int
    uptime_ns: int
    user: str = "root@pam"

    def make_upid(self, kind: str, vmid: int) -> str:
        """Return the unique ID of a task (`PVE/Tools.pm: upid_encode`)."""
        jiffies = self.uptime_ns // 10_000_000
        return f"UPID:{self.node_name}:{self.pid:08X}:{jiffies:08X}:{self.start_s:08X}:{kind}:{vmid}:{self.user}:"


# Shell commands


def run_single_call(call: SystemCall) -> ClientProgram:
    """Make one system call on /etc/pve, as `mkdir`, `mv`, `rm`, and `touch` do."""
    return (yield call)


def shell_write(read_file: ReadFile, path: str, content: bytes) -> ClientProgram:
    """Create or truncate a file and then write it, as `echo ... > path` does."""
    exists = read_file(path) is not None
    result = yield SystemCall("write", path, truncate=True) if exists else SystemCall("create", path)
    if result >= 0:
        result = yield from _write(path, content, result)
    return result


def replace_file(read_file: ReadFile, path: str, temporary: str, content: bytes) -> ClientProgram:
    """Write the file `temporary` and rename it to `path`, so that readers never see partial content."""
    result = yield from shell_write(read_file, temporary, content)
    return result if result < 0 else (yield SystemCall("rename", temporary, to=path))


def _write(path: str, content: bytes, result: int = 0) -> ClientProgram:
    for offset in range(0, len(content), MAX_FUSE_WRITE_BYTES):
        result = yield SystemCall("write", path, data=content[offset : offset + MAX_FUSE_WRITE_BYTES], offset=offset)
        if result < 0:
            break
    return result


# Proxmox VE commands


def file_set_contents(process: ClientProcess, path: str, content: bytes) -> ClientProgram:
    """Write `path.tmp.PID` and rename it to `path` (`PVE/File.pm: file_set_contents`).

    The temporary file is deleted on failure.
    """
    temporary = f"{path}.tmp.{process.pid}"
    for _ in range(_OPEN_TRIES):
        result = yield SystemCall("create", temporary)
        if result != -Errno.EEXIST:
            break
        yield SystemCall("delete", temporary)  # An earlier process with the same PID left this file behind.
    if result < 0:
        return result
    result = yield from _write(temporary, content)
    if result >= 0:
        result = yield SystemCall("rename", temporary, to=path)
    if result < 0:
        yield SystemCall("delete", temporary)
    return result


def acquire_lock(read_file: ReadFile, name: str) -> ClientProgram:
    """Acquire a cluster-wide lock, or return `-ETIMEDOUT` after `LOCK_TIMEOUT_S`.

    The lock is a directory that its holder creates and later removes. While waiting, the command asks about once per
    second whether the lock has expired, by setting its mtime to 0. That call fails with EACCES.
    """
    path = f"{LOCK_DIRECTORY}/{name}"
    if read_file(LOCK_DIRECTORY) is None:
        yield SystemCall("mkdir", LOCK_DIRECTORY)
    slept_ns = 0
    while True:
        result = -int(Errno.EEXIST)
        if read_file(path) is None:
            result = yield SystemCall("mkdir", path)
        if result >= 0:
            return result
        left_s = max(LOCK_TIMEOUT_S - slept_ns // SECOND, 1)
        sleep_ns = min(left_s, _RETRIES_PER_S) * SECOND // _RETRIES_PER_S
        if (slept_ns + sleep_ns) // SECOND >= LOCK_TIMEOUT_S:
            return -Errno.ETIMEDOUT if result == -Errno.EEXIST else result
        if read_file(path) is not None:
            yield SystemCall("mtime", path, offset=0)
        yield Sleep(sleep_ns)
        slept_ns += sleep_ns


def cfs_lock(read_file: ReadFile, name: str, protected: ClientProgram) -> ClientProgram:
    """Run the program `protected` while holding a cluster-wide lock (`PVE/Cluster.pm: $cfs_lock`)."""
    result = yield from acquire_lock(read_file, name)
    if result >= 0:
        result = yield from protected
        yield SystemCall("delete", f"{LOCK_DIRECTORY}/{name}")
    return result


def edit_ha_file(process: ClientProcess, path: str, transform: Callable[[bytes], bytes]) -> ClientProgram:
    """Apply `transform` to an HA configuration file under the HA domain lock, as `ha-manager` does."""

    def edit() -> ClientProgram:
        return (yield from file_set_contents(process, path, transform(process.read_file(path) or b"")))

    return (yield from cfs_lock(process.read_file, "domain-ha", edit()))


def create_guest(
    process: ClientProcess, guest: GuestRef, config: bytes, storage: str, duration_ns: int
) -> ClientProgram:
    """Create a guest as `qm create` does: reserve the VMID, create the disks, and write the config.

    Creating the disks takes `duration_ns`, and holds a cluster-wide lock if `storage` names a shared storage. The
    configuration file is deleted if a later step fails.
    """
    result = yield from file_set_contents(process, guest.path, b"lock: create\n")
    if result < 0:
        return result
    task = process.make_upid("qmcreate" if guest.kind == "qemu" else "vzcreate", guest.vmid)
    yield ClusterLogWrite("pvedaemon", f"starting task {task}")
    disks, lock = _wait(duration_ns), f"storage-{storage}"
    result = yield from (cfs_lock(process.read_file, lock, disks) if storage else disks)
    error_text = format_lock_error(lock, result)
    if result >= 0:
        result = yield from file_set_contents(process, guest.path, config)
        error_text = format_write_error(process.pid, guest.path, result)
    if result < 0:
        yield SystemCall("delete", guest.path)
    label = "VM" if guest.kind == "qemu" else "CT"
    return (yield from _end_task(task, result, f"unable to create {label} {guest.vmid} - {error_text}"))


def migrate_guest(process: ClientProcess, guest: GuestRef, target_name: str, duration_ns: int) -> ClientProgram:
    """Run the source node's part of `qm migrate`: lock the config, copy the guest, and move the config.

    The configuration is written once with the lock, and again with the disk sizes (`QemuMigrate.pm: phase1`). The
    rename transfers ownership. The target node then runs `unlock_guest`.
    """
    config = process.read_file(guest.path)
    if config is None:
        return -Errno.ENOENT
    task = process.make_upid("qmigrate" if guest.kind == "qemu" else "vzmigrate", guest.vmid)
    yield ClusterLogWrite("pvedaemon", f"starting task {task}")
    locked = set_config_option(config, "lock", "migrate")
    result = yield from file_set_contents(process, guest.path, locked)
    if result >= 0:
        result = yield from file_set_contents(process, guest.path, locked)
    error_text = "migration aborted"
    if result >= 0:
        yield Sleep(duration_ns)
        result = yield SystemCall("rename", guest.path, to=guest._replace(node_name=target_name).path)
        error_text = "migration problems"
    return (yield from _end_task(task, result, error_text))


def unlock_guest(process: ClientProcess, guest: GuestRef) -> ClientProgram:
    """Remove the lock from a guest's configuration, as `qm unlock` does."""
    config = process.read_file(guest.path)
    if config is None:
        return -Errno.ENOENT
    return (yield from file_set_contents(process, guest.path, set_config_option(config, "lock", "")))


def set_config_option(config: bytes, option: str, value: str) -> bytes:
    """Return a `key: value` configuration with an option set, or removed if `value` is empty."""
    current, mark, pending = config.decode(errors="replace").partition(_PENDING_SECTION)
    lines = [line for line in current.splitlines() if line.partition(":")[0] != option]
    lines = sorted([*lines, f"{option}: {value}"] if value else lines)
    return ("".join(f"{line}\n" for line in lines) + mark + pending).encode()


def format_write_error(pid: int, path: str, result: int) -> str:
    """Return the error message of `file_set_contents` for a failed open, its most common failure."""
    return f"unable to open file '/etc/pve/{path}.tmp.{pid}' - {_format_errno(result)}"


def format_lock_error(lock: str, result: int) -> str:
    """Return the Proxmox VE error message for a cluster-wide lock that couldn't be acquired."""
    timeout = result == -Errno.ETIMEDOUT
    return f"cfs-lock '{lock}' error: {'got lock request timeout' if timeout else 'no quorum!'}"


def _format_errno(result: int) -> str:
    return strerror(result) if result < 0 else ""


def _end_task(task: str, result: int, error_text: str) -> ClientProgram:
    """Write a task's final cluster log line, with `OK` or the error text, and return `result`."""
    yield ClusterLogWrite("pvedaemon", f"end task {task} {'OK' if result >= 0 else error_text}")
    return result


def _wait(delay_ns: int) -> ClientProgram:
    if delay_ns:
        yield Sleep(delay_ns)
    return 0
