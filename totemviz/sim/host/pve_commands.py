"""Shell and Proxmox VE commands, modeled as sequences of system calls on /etc/pve.

A command is a generator that yields steps, such as `SystemCall` and `SleepStep`, and receives the result of
each system call. It returns a negative errno on failure. Reads go directly to the node's tree and never block, just as
the kernel returns EEXIST or ENOENT without asking pmxcfs.

The sources, as of 2026, are `PVE/File.pm: file_set_contents` (in `PVE/Tools.pm` before 9.1),
`PVE/Cluster.pm: $cfs_lock, log_msg`, and `PVE/RESTEnvironment.pm: fork_worker`. Guest commands follow
`PVE/API2/Qemu.pm`, `PVE/QemuServer.pm`, `PVE/QemuMigrate.pm`, and `PVE/AbstractConfig.pm`. Containers are assumed to
behave like VMs. Anything outside /etc/pve is omitted, such as the locks in /var/lock and the task list that each node
broadcasts.
"""

from collections.abc import Callable, Generator
from functools import partial
from typing import NamedTuple

from totemviz.protocols.ha.cluster_fs import LOCK_DIRECTORY
from totemviz.protocols.pmxcfs.linux_errno import Errno, strerror
from totemviz.protocols.pmxcfs.vmlist import DIRECTORY_BY_GUEST_TYPE
from totemviz.units import MS, SECOND

MAX_FUSE_WRITE_BYTES = 128 * 1024
"""FUSE splits a write into requests of at most this size. Each request becomes one message."""

DEFAULT_GUEST_CONFIG = b"cores: 2\nmemory: 2048\n"
LOCK_TIMEOUT_S = 10
LOCKED_COMMAND_TIMEOUT_NS = 60 * SECOND
"""How long a command can hold a cluster-wide lock. This leaves it a minute to clean up before the lock expires."""
_LOCK_SLEEP_DIVISOR = 10
"""Between attempts, `$cfs_lock` sleeps for the remaining time divided by this number."""
_OPEN_TRIES = 3
_JIFFY_NS = 10 * MS
"""The unit of a process's start time in a task ID."""
_RESERVED_CONFIG = b"lock: create\n"
_PENDING_SECTION = "\n[PENDING]\n"


class SystemCall(NamedTuple):
    """A system call on /etc/pve that a simulated command makes.

    Attributes:
        operation: `create`, `write`, `mkdir`, `rename`, `delete`, or `mtime`.
        path: The file or directory, relative to /etc/pve.
        to: The new path for `rename`.
        data: The bytes to write.
        offset: The position in bytes for `write`, or the new Unix time for `mtime`.
        truncate: Whether `write` truncates the file.
    """

    operation: str
    path: str
    to: str = ""
    data: bytes = b""
    offset: int = 0
    truncate: bool = False


class LockCall(SystemCall):
    """A system call that only manages a lock. It is a background write, because its result isn't the user's result."""


class SleepStep(NamedTuple):
    """A step that a simulated command yields to suspend itself for `delay_ns` of virtual time."""

    delay_ns: int


class ClusterLogWrite(NamedTuple):
    """A step of a command that sends `message` to the cluster log, without waiting for a reply.

    `tag` is the name of the program that logs the message, such as `pvedaemon`.
    """

    tag: str
    message: str


class NextWrite(NamedTuple):
    """A step of a command that ends its current write, and announces the `content` of the next write."""

    content: bytes


class WriteInterrupted(NamedTuple):
    """A step in which a command gives up its current write, although no system call has failed."""


class _AlarmError(Exception):
    """Raised inside a command whose time has run out, as the handler for SIGALRM does in `$cfs_lock`."""


class ErrorMessage(NamedTuple):
    """A step in which the tool `command` prints `text`, because it fails. For `reason`, see `ToolAnswered`."""

    command: str
    text: str
    reason: str


type ClientStep = SystemCall | SleepStep | ClusterLogWrite | NextWrite | WriteInterrupted | ErrorMessage
type ClientProgram = Generator[ClientStep, int, int]
type ReadFile = Callable[[str], bytes | None]
"""Function that returns a file's content in /etc/pve: None if it is missing, empty for a directory."""


class GuestRef(NamedTuple):
    """A guest's `vmid`, its `kind` (`qemu`, `lxc`, or `openvz`), and the `node_name` of the node that holds it."""

    vmid: int
    kind: str
    node_name: str

    @property
    def path(self) -> str:
        """The path of the guest's configuration file, relative to /etc/pve."""
        return f"nodes/{self.node_name}/{DIRECTORY_BY_GUEST_TYPE[self.kind]}/{self.vmid}.conf"

    @property
    def tool(self) -> str:
        """The command that manages the guest, which is `qm` or `pct`."""
        return "qm" if self.kind == "qemu" else "pct"


class ClientProcess(NamedTuple):
    """The process that runs a command, with the values that appear in temporary files and task IDs.

    Use `HostProcesses.make_client_process` to create one.

    Attributes:
        read_file: Returns the content of a file in the node's /etc/pve, or None if it is missing.
        start_s: The time at which the process started, as a Unix time.
        uptime_ns: The virtual time at which the process started.
        pid: The process ID.
        node_name: The name of the node that the process runs on.
        read_clock_ns: Returns the current virtual time.
    """

    read_file: ReadFile
    pid: int
    node_name: str
    start_s: int
    uptime_ns: int
    read_clock_ns: Callable[[], int]

    def make_upid(self, kind: str, vmid: int) -> str:
        """Return the UPID (unique task ID) for a task that this process runs on the guest `vmid`.

        `kind` is the task type, such as `qmcreate`. The format follows `PVE/Tools.pm: upid_encode`.
        """
        jiffies = self.uptime_ns // _JIFFY_NS
        return f"UPID:{self.node_name}:{self.pid:08X}:{jiffies:08X}:{self.start_s:08X}:{kind}:{vmid}:root@pam:"


# Shell commands


def run_single_call(call: SystemCall) -> ClientProgram:
    """Return a command that makes one system call on /etc/pve, as `mkdir`, `mv`, `rm`, and `touch` do.

    The command's result is that of the call, which is a negative errno on failure.
    """
    return (yield call)


def overwrite_file(read_file: ReadFile, path: str, content: bytes) -> ClientProgram:
    """Create or truncate a file and then write it, as `echo ... > path` does.

    `path` is relative to /etc/pve, and `read_file` is used to check whether it exists. The generator yields each system
    call, and returns the last result, which is a negative errno on failure.
    """
    exists = read_file(path) is not None
    open_call = SystemCall("write", path, truncate=True) if exists else SystemCall("create", path)
    result = yield open_call
    if result >= 0:
        result = yield from _write(path, content, result)
    return result


def replace_file(read_file: ReadFile, path: str, temporary: str, content: bytes) -> ClientProgram:
    """Write the file `temporary` and rename it to `path`, so that readers never see partial content.

    Both paths are relative to /etc/pve, and `read_file` is used to check whether `temporary` exists. The generator
    yields each system call, and returns the last result, which is a negative errno on failure.
    """
    result = yield from overwrite_file(read_file, temporary, content)
    if result >= 0:
        result = yield SystemCall("rename", temporary, to=path)
    return result


def _write(path: str, content: bytes, result: int = 0) -> ClientProgram:
    """Write `content` in FUSE-sized chunks. Return the last call's result, or `result` if `content` is empty."""
    for offset in range(0, len(content), MAX_FUSE_WRITE_BYTES):
        result = yield SystemCall("write", path, data=content[offset : offset + MAX_FUSE_WRITE_BYTES], offset=offset)
        if result < 0:
            break
    return result


# Proxmox VE commands


def file_set_contents(process: ClientProcess, path: str, content: bytes) -> ClientProgram:
    """Replace a file's content atomically, by writing `path.tmp.PID` and renaming it to `path`.

    `path` is relative to /etc/pve, and `process` supplies the PID. Run the generator with `FuseClients.run`. Its result
    is a negative errno on failure, in which case the temporary file is deleted. The source is `PVE/File.pm:
    file_set_contents`.
    """
    return save_file(path, f"{path}.tmp.{process.pid}", content)


def save_file(path: str, temporary: str, content: bytes) -> ClientProgram:
    """Do the work of `file_set_contents`, using the temporary file `temporary`."""
    try:
        for _ in range(_OPEN_TRIES):
            result = yield SystemCall("create", temporary)
            if result != -Errno.EEXIST:
                break
            yield SystemCall("delete", temporary)  # An earlier process with the same PID left this file behind.
        if result < 0:
            return result
        result = yield from _write(temporary, content)
    except _AlarmError:
        yield WriteInterrupted()
        yield SystemCall("delete", temporary)
        raise
    if result >= 0:
        result = yield SystemCall("rename", temporary, to=path)
    if result < 0:
        yield SystemCall("delete", temporary)
    return result


def acquire_lock(read_file: ReadFile, name: str) -> ClientProgram:
    """Acquire the cluster-wide lock `name`, which is a directory in /etc/pve/priv/lock.

    The generator yields system calls and sleeps, and uses `read_file` to check whether the lock exists. While it waits,
    it asks about once per second whether the lock has expired, by setting its mtime to 0.

    Returns:
        0 on success, `-ETIMEDOUT` if the lock is still held after 10 seconds, or another negative errno.
    """
    path = f"{LOCK_DIRECTORY}/{name}"
    if read_file(LOCK_DIRECTORY) is None:
        yield LockCall("mkdir", LOCK_DIRECTORY)
    slept_ns = 0
    while True:
        left_s = max(LOCK_TIMEOUT_S - slept_ns // SECOND, 1)
        sleep_ns = left_s * SECOND // _LOCK_SLEEP_DIVISOR
        is_last_try = (slept_ns + sleep_ns) // SECOND >= LOCK_TIMEOUT_S
        result = -int(Errno.EEXIST)  # If the lock exists, the kernel answers without asking pmxcfs.
        if read_file(path) is None:
            call_type = SystemCall if is_last_try else LockCall  # The last try decides the result.
            result = yield call_type("mkdir", path)
        if result >= 0:
            return result
        if is_last_try:
            return -Errno.ETIMEDOUT if result == -Errno.EEXIST else result
        if read_file(path) is not None:
            yield LockCall("mtime", path, offset=0)
        yield SleepStep(sleep_ns)
        slept_ns += sleep_ns


def run_with_lock(process: ClientProcess, name: str, protected: ClientProgram, tool: str) -> ClientProgram:
    """Run the command `protected` while holding the cluster-wide lock `name` (`PVE/Cluster.pm: $cfs_lock`).

    `tool` is the command that reports a lock error to the user.

    Returns:
        The result of `protected`, `-EINTR` if it was aborted after `LOCKED_COMMAND_TIMEOUT_NS`, or another negative
        errno if the lock couldn't be acquired.
    """
    result = yield from acquire_lock(process.read_file, name)
    if result < 0:
        reason = "lock_timeout" if result == -Errno.ETIMEDOUT else "lock_error"
        yield ErrorMessage(tool, format_lock_error(name, result), reason)
        return result
    result = yield from abort_at(process, process.read_clock_ns() + LOCKED_COMMAND_TIMEOUT_NS, protected)
    yield LockCall("delete", f"{LOCK_DIRECTORY}/{name}")
    if result == -Errno.EINTR:
        yield ErrorMessage(tool, format_lock_error(name, result), "locked_command_timeout")
    return result


def abort_at(process: ClientProcess, deadline_ns: int, program: ClientProgram) -> ClientProgram:
    """Run `program` and return its result, or abort it at the virtual time `deadline_ns` and return `-EINTR`.

    The alarm cuts a sleep short. A system call that waits for pmxcfs isn't interrupted, so the program is aborted only
    when that call returns.
    """
    resume: Callable[[], ClientStep] = program.__next__
    has_alarm_fired = False
    try:
        while True:
            left_ns = deadline_ns - process.read_clock_ns()
            if left_ns <= 0 and not has_alarm_fired:
                has_alarm_fired = True
                resume = partial(program.throw, _AlarmError())
            step = resume()
            if isinstance(step, SleepStep) and not has_alarm_fired:
                step = SleepStep(min(step.delay_ns, left_ns))
            resume = partial(program.send, (yield step))
    except StopIteration as end:
        return int(end.value)
    except _AlarmError:
        return -Errno.EINTR


def create_guest(
    process: ClientProcess, guest: GuestRef, config: bytes, storage: str, duration_ns: int
) -> ClientProgram:
    """Create a guest as `qm create` does: reserve the VMID, create the disks, and write the config.

    Run the generator with `FuseClients.run`. Its result is a negative errno on failure. If a step fails after the VMID
    was reserved, the configuration file is deleted again.

    Args:
        process: The process that runs the command.
        guest: The guest to create.
        config: The content of the guest's configuration file.
        storage: The name of a shared storage to lock while the disks are created, or "" for no lock.
        duration_ns: The time that it takes to create the disks.
    """
    label = "VM" if guest.kind == "qemu" else "CT"
    # `PVE/Cluster.pm: check_vmid_unused`. If the VMID is in use under another path, pmxcfs refuses the new file.
    if process.read_file(guest.path) is not None:
        text = f"{label} {guest.vmid} already exists on node '{guest.node_name}'"
        yield ErrorMessage(f"{guest.tool} create", text, "vmid_in_use")
        return -Errno.EEXIST
    yield NextWrite(_RESERVED_CONFIG)
    result = yield from file_set_contents(process, guest.path, _RESERVED_CONFIG)
    if result < 0:
        return result
    task = process.make_upid("qmcreate" if guest.kind == "qemu" else "vzcreate", guest.vmid)
    yield ClusterLogWrite("pvedaemon", f"starting task {task}")
    create_disks = _wait(duration_ns)
    lock = f"storage-{storage}"
    if storage:
        create_disks = run_with_lock(process, lock, create_disks, f"{guest.tool} create")
    result = yield from create_disks
    error_text = format_lock_error(lock, result)
    if result >= 0:
        yield NextWrite(config)
        result = yield from file_set_contents(process, guest.path, config)
        error_text = format_write_error(process.pid, guest.path, result)
    if result < 0:
        yield SystemCall("delete", guest.path)
    return (yield from _end_task(task, result, f"unable to create {label} {guest.vmid} - {error_text}"))


def migrate_guest(process: ClientProcess, guest: GuestRef, target_name: str, copy: ClientProgram) -> ClientProgram:
    """Run the source node's part of `qm migrate`: lock the config, copy the guest, and move the config.

    The configuration is written once with the lock, and again with the disk sizes (`QemuMigrate.pm: phase1`). The
    rename transfers ownership. The target node then runs `unlock_guest`.

    `target_name` is the name of the target node, and `copy` is the program that copies the guest there. If that fails,
    the guest stays and is unlocked (`QemuMigrate.pm: final_cleanup`). The generator yields each step, and returns a
    negative errno on failure.
    """
    config = process.read_file(guest.path)
    if config is None:
        yield ErrorMessage(f"{guest.tool} migrate", f"Configuration file '{guest.path}' does not exist", "no_config")
        return -Errno.ENOENT
    task = process.make_upid("qmigrate" if guest.kind == "qemu" else "vzmigrate", guest.vmid)
    yield ClusterLogWrite("pvedaemon", f"starting task {task}")
    locked = set_config_option(config, "lock", "migrate")
    result = yield from file_set_contents(process, guest.path, locked)
    if result >= 0:  # This write adds the disk sizes, which aren't simulated.
        result = yield from file_set_contents(process, guest.path, locked)
    error_text = "migration aborted"
    if result >= 0:
        result = yield from copy
        if result < 0:
            yield from unlock_guest(process, guest)
            return (yield from _end_task(task, result, error_text))
        result = yield SystemCall("rename", guest.path, to=guest._replace(node_name=target_name).path)
        error_text = "migration problems"
    return (yield from _end_task(task, result, error_text))


def list_node_directories(node_name: str) -> list[str]:
    """Return the directories of a node, relative to /etc/pve (`PVE/Cluster/Setup.pm: gen_local_dirs`).

    The obsolete directory `openvz` is omitted.
    """
    return [f"nodes/{node_name}{suffix}" for suffix in ("", "/qemu-server", "/lxc", "/priv")]


def create_node_directories(process: ClientProcess) -> ClientProgram:
    """Create the missing directories of the local node, as `pvecm updatecerts` does.

    The generator yields each system call, and returns a negative errno on failure.
    """
    for path in list_node_directories(process.node_name):
        if process.read_file(path) is None:
            result = yield SystemCall("mkdir", path)
            if result < 0:
                return result
    return 0


def unlock_guest(process: ClientProcess, guest: GuestRef) -> ClientProgram:
    """Remove the lock from a guest's configuration, as `qm unlock` does.

    The generator yields each system call, and returns a negative errno on failure, such as `-ENOENT` if the guest has
    no configuration on that node.
    """
    config = process.read_file(guest.path)
    if config is None:
        return -Errno.ENOENT
    return (yield from file_set_contents(process, guest.path, set_config_option(config, "lock", "")))


def set_config_option(config: bytes, option: str, value: str) -> bytes:
    """Return `config`, which consists of `key: value` lines, with `option` set to `value`.

    An empty `value` removes the option. The lines are sorted, except for a `[PENDING]` section, which is unchanged.
    """
    main_section, separator, pending = config.decode(errors="replace").partition(_PENDING_SECTION)
    lines = []
    for line in main_section.splitlines():
        key, _, _ = line.partition(":")
        if key != option:
            lines.append(line)
    if value:
        lines.append(f"{option}: {value}")
    return ("".join(f"{line}\n" for line in sorted(lines)) + separator + pending).encode()


def format_write_error(pid: int, path: str, result: int) -> str:
    """Return the Proxmox VE error message for a file in /etc/pve that couldn't be opened for writing.

    Args:
        pid: The ID of the writing process, which is part of the temporary file's name.
        path: The file, relative to /etc/pve.
        result: The negative errno.
    """
    return f"unable to open file '/etc/pve/{path}.tmp.{pid}' - {strerror(result)}"


def format_lock_error(lock: str, result: int) -> str:
    """Return the Proxmox VE error message for a cluster-wide lock that couldn't be acquired, or was held for too long.

    `lock` is the name of the lock, and `result` is the negative errno from `run_with_lock`. Any error other than a
    timeout is reported as "no quorum!".
    """
    if result == -Errno.EINTR:
        return f"'{lock}'-locked command timed out - aborting"
    reason = "got lock request timeout" if result == -Errno.ETIMEDOUT else "no quorum!"
    return f"cfs-lock '{lock}' error: {reason}"


def _end_task(task: str, result: int, error_text: str) -> ClientProgram:
    """Write a task's final cluster log line, with `OK` or the error text, and return `result`."""
    yield ClusterLogWrite("pvedaemon", f"end task {task} {'OK' if result >= 0 else error_text}")
    return result


def _wait(delay_ns: int) -> ClientProgram:
    if delay_ns:
        yield SleepStep(delay_ns)
    return 0
