"""Emulated Proxmox VE nodes, each with a disk, two NICs, a clock, a watchdog, and a power switch.

The nodes run the real corosync, pmxcfs, `pvecm`, `ha-manager`, HA daemons, and SSH. Use them only in private
namespaces, so that nothing is left behind.
"""

from __future__ import annotations

import os
import re
import selectors
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Mapping
from pathlib import Path

NODE_FILES = Path(__file__).parent / "node"
PVE_DIR = Path(os.environ.get("TOTEMVIZ_PVE", "/nowhere"))
"""The directory with the Proxmox VE programs, from `TOTEMVIZ_PVE`.

The tests expect `pmxcfs`, `watchdog-mux`, and `machine.so` (see `node/machine.c`) in `bin/`, and the files of
additional Debian packages in `programs/`. `node/disk/etc/node.env` lists the directories of the Perl modules.
"""
PATH = "PATH=/usr/sbin:/usr/bin:/sbin:/bin"
WATCHDOG_TIMEOUT_S, REBOOT_TIME_S = 10, 15
"""The time from the last watchdog update to the reset, and from the reset until services start."""

CONF = """logging {{
  debug: off
  to_syslog: yes
}}

nodelist {{
{nodes}}}

quorum {{
  provider: corosync_votequorum
}}

totem {{
  cluster_name: lab
  config_version: {version}
  interface {{
    linknumber: 0
  }}
  ip_version: ipv4-6
  link_mode: passive
  secauth: on
  token_coefficient: 125
  version: 2
}}
"""
"""A corosync.conf template in the format that `pvecm` writes."""
NODE_SECTION = "  node {{\n    name: pve{0}\n    nodeid: {0}\n    quorum_votes: 1\n    ring0_addr: 10.77.0.{0}\n  }}\n"


def run_shell(command: str) -> str:
    """Run a shell script and return its output, or raise `CalledProcessError`."""
    return subprocess.run(["sh", "-ec", command], check=True, capture_output=True, text=True).stdout


def read_versions() -> str:
    """Return the versions of corosync, pve-cluster, and pve-ha-manager as one line."""
    corosync = re.findall(r"version '([\d.]+)", run_shell("corosync -v"))[0]
    changelogs = "".join(
        run_shell(f"head -1 {PVE_DIR}/{name}/debian/changelog") for name in ("pve-cluster", "pve-ha-manager")
    )
    return ", ".join(
        [f"corosync {corosync}", *(" ".join(package) for package in re.findall(r"(\S+) \((.*?)\)", changelogs))]
    )


class PveMachine:
    """A freshly installed node.

    Args:
        directory: The cluster's working directory.
        number: The node ID.
        log_event: Called with the node's name and a message when its power state changes.
    """

    def __init__(self, directory: Path, number: int, log_event: Callable[[str, str], None]) -> None:
        self.name, self.number = f"pve{number}", number
        self.disk = directory / self.name
        self._directory, self._log_event = directory, log_event
        self._process: subprocess.Popen[bytes] | None = None
        self._starts_at_s = float("inf")
        self._is_plugged = True
        self.resets: list[float] = []
        run_shell(f"""ip netns add {self.name}
            for card in 0 1; do
                ip link add port{number}.$card type veth peer name eth$card netns {self.name}
                ip link set port{number}.$card master net$card
            done
            ip -n {self.name} link set eth1 up""")
        self.install()

    def install(self) -> None:
        """Reinstall the node on an empty disk, keeping its name and address."""
        self.power_off()
        disk, upper = self.disk, self._directory / f"{self.name}.changes"
        run_shell(f"""if mountpoint -q {disk}; then umount -l {disk}; umount -l {upper}; fi
            mkdir -p {disk} {upper}; mount -t tmpfs tmpfs {upper}; mkdir {upper}/files {upper}/work
            cp -a {PVE_DIR}/programs/. {upper}/files
            mount -t overlay overlay -o lowerdir=/,upperdir={upper}/files,workdir={upper}/work {disk}
            cd {disk}; rm -rf etc/corosync etc/pve var/lib/pve-cluster var/lib/corosync root/.ssh etc/ssh/ssh_host*
            cp -a --remove-destination {NODE_FILES}/disk/. .; cp {PVE_DIR}/bin/pmxcfs {PVE_DIR}/bin/watchdog-mux usr/bin
            mkdir -p etc/corosync/qnetd etc/pve root/.ssh var/lib/corosync var/lib/rrdcached var/log/corosync
            mkdir -p -m 750 var/lib/pve-cluster
            echo {self.name} | tee etc/hostname etc/machine; sed -i s/NUMBER/{self.number}/ etc/network/interfaces
            ssh-keygen -q -t rsa -b 1024 -N '' -f etc/ssh/ssh_host_rsa_key
            ssh-keygen -q -t rsa -b 1024 -N '' -f root/.ssh/id_rsa
            grep -q ^sshd: etc/passwd || echo 'sshd:x:110:65534::/run/sshd:/usr/sbin/nologin' >> etc/passwd""")

    # Power

    @property
    def is_on(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def boot(self, masked: str = "") -> None:
        """Power on the node. `masked` names a unit to skip for this boot."""
        self._starts_at_s = float("inf")
        if self.is_on:
            return
        self._log_event(self.name, "power on")
        unshare = f"nsenter --net=/run/netns/{self.name} unshare --mount --uts --pid --fork --kill-child".split()
        boot_command = [
            str(NODE_FILES / "boot"),
            str(self.disk),
            str(self._directory / "shared"),
            str(self.number),
            masked,
        ]
        with (self._directory / f"{self.name}.boot").open("ab") as log:
            self._process = subprocess.Popen(
                [*unshare, *boot_command], stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        self._update_link_state()

    def power_off(self, reason: str = "") -> None:
        """Cut the power, which kills all processes without a clean shutdown."""
        process = self._process  # Use a local variable, because `poll` clears the attribute from another thread.
        if process is not None and self.is_on:
            self._log_event(self.name, reason or "power cut")
            process.kill()
            process.wait()
            self._update_link_state()

    def set_plugged(self, is_plugged: bool) -> None:
        """Plug in or unplug the node's network cables."""
        self._is_plugged = is_plugged
        self._update_link_state()

    def _update_link_state(self) -> None:
        """Set the node's switch ports up if the node is on and plugged in, and down otherwise."""
        state = "up" if self.is_on and self._is_plugged else "down"
        run_shell(f"ip link set port{self.number}.0 {state}; ip link set port{self.number}.1 {state}")

    def poll(self) -> None:
        """Carry out any watchdog reset or reboot that is due."""
        if self._process is not None and not self.is_on:
            code, self._process = self._process.returncode, None
            if code in (10, 11):
                self._log_event(self.name, "went down in order")
                self._update_link_state()
            if code == 11:
                self._starts_at_s = time.time() + REBOOT_TIME_S
        if self.is_on and self._is_watchdog_expired():
            self.resets.append(time.time())
            self.power_off("the watchdog resets it")
            self._process, self._starts_at_s = None, time.time() + REBOOT_TIME_S
        if time.time() >= self._starts_at_s:
            self.boot()

    def _is_watchdog_expired(self) -> bool:
        """Return whether the watchdog has timed out. A watchdog that was closed cleanly never does."""
        try:
            with open(f"/proc/{self._get_init_pid()}/root/dev/watchdog", "rb") as watchdog:
                return (
                    watchdog.read(1) == b"k" and time.time() - os.fstat(watchdog.fileno()).st_mtime > WATCHDOG_TIMEOUT_S
                )
        except OSError:  # The node is starting or stopping.
            return False

    def _get_init_pid(self) -> str:
        """Return the host's PID of the node's init process."""
        assert self._process is not None
        return Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().strip() or "0"

    # Commands

    def run_command(self, command: str, timeout_s: float = 90) -> tuple[int, str]:
        """Run a command as root on the node, and return its exit code (124 on timeout) and output."""
        if not self.is_on:
            return 255, f"{self.name} is off"
        inside = [
            "nsenter",
            "-t",
            self._get_init_pid(),
            "-m",
            "-u",
            "-n",
            "-p",
            "env",
            "-i",
            "HOME=/root",
            "LANG=C",
            PATH,
        ]
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            process = subprocess.Popen(
                [*inside, "bash", "-c", f"cd; {command}"], stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
            try:
                code = process.wait(timeout_s)
            except subprocess.TimeoutExpired:
                process.kill()
                code = 124
            output.seek(0)
            return code, output.read().strip()


class PveCluster:
    """A network of `count` machines, of which `members` already form a cluster.

    `conf` maps text in the default corosync.conf to its replacement.
    """

    def __init__(self, directory: Path, count: int, members: list[int], conf: Mapping[str, str]) -> None:
        self.members = members
        self.shared = directory / "shared"
        (self.shared / "missing").mkdir(parents=True)
        self._logs = selectors.DefaultSelector()
        self._stop_requested = threading.Event()
        run_shell("""mount --make-rprivate /; mount -t tmpfs tmpfs /run; ip link set lo up
            for net in net0 net1; do ip link add $net type bridge forward_delay 0; ip link set $net up; done""")
        self.machines = {number: PveMachine(directory, number, self.log) for number in range(1, count + 1)}
        text = CONF.format(nodes="".join(NODE_SECTION.format(number) for number in members), version=len(members))
        for old, new in conf.items():
            text = text.replace(old, new)
        key = os.urandom(256)
        for number, machine in self.machines.items():
            log = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
            log.bind(str(self.shared / f"log{number}"))
            self._logs.register(log, selectors.EVENT_READ, machine.name)
            if number in members:
                (machine.disk / "etc/corosync/corosync.conf").write_text(text)
                (machine.disk / "etc/corosync/authkey").write_bytes(key)
            machine.boot()
        self._monitor_thread = threading.Thread(target=self._monitor, daemon=True)
        self._monitor_thread.start()

    def log(self, source: str, text: str) -> None:
        """Print a timestamped line to the test log."""
        print(f"{time.strftime('%H:%M:%S')} {source}: {text}", flush=True)

    def query(self, number: int, command: str) -> str:
        """Run a command on a node and return its output, without logging it."""
        return self.machines[number].run_command(command, 30)[1]

    def _monitor(self) -> None:
        """Collect the nodes' syslog messages and poll their watchdogs until the cluster is closed."""
        while not self._stop_requested.is_set():
            for key, _ in self._logs.select(0.1):
                text = key.fileobj.recv(65536).decode(errors="replace")  # type: ignore[union-attr] # a socket
                self.log(key.data, re.sub(r"^<\d+>(\w{3} [ \d]\d [\d:]{8} )?", "", text).strip("\0\n "))
            for machine in self.machines.values():
                machine.poll()

    def close(self) -> None:
        self._stop_requested.set()
        self._monitor_thread.join()
        for machine in self.machines.values():
            machine.power_off("the play is over")

    def block(self, number: int) -> None:
        """Drop all corosync packets to and from a node."""
        rules = "; ".join(f'{direction}ifname "port{number}.0" udp dport 5405-5412 drop' for direction in "io")
        run_shell(f"nft 'table bridge wall {{ chain wall {{ type filter hook forward priority 0; {rules}; }}; }}'")

    def unblock(self) -> None:
        run_shell("nft delete table bridge wall")

    def find_guest_nodes(self, vmid: str) -> list[int]:
        """Return the nodes on which a guest is running."""
        return [
            number for number, machine in self.machines.items() if not machine.run_command(f"guest running {vmid}")[0]
        ]

    def read_guest_writes(self, vmid: str) -> list[tuple[float, str, str]]:
        """Return (Unix time, node, incarnation) for each write of a guest to its disk."""
        disk = self.shared / f"disk{vmid}"
        lines = [line.split() for line in disk.read_text().splitlines()] if disk.exists() else []
        return [(float(line[0]), line[1], line[2]) for line in lines if len(line) == 3]
