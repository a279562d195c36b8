"""Proxmox VE nodes on one machine: each has a disk, two network cards, a clock, a watchdog and a power switch.

What runs on them is real: corosync, pmxcfs, ``pvecm``, ``ha-manager``, the HA daemons, SSH. To be used in namespaces of
its own, as ``test_recipes`` begins them: whatever happens, nothing is left behind.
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

NODE = Path(__file__).parent / "node"
PVE = Path(os.environ.get("TOTEMVIZ_PVE", "/nowhere"))
"""The directory that holds the Proxmox VE programs."""
PATH = "PATH=/usr/sbin:/usr/bin:/sbin:/bin"
WATCHDOG_S, OFF_S = 10, 15
"""From the last sign of life to a reset, and from there until its programs start."""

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
"""As ``pvecm`` writes it."""
SECTION = "  node {{\n    name: pve{0}\n    nodeid: {0}\n    quorum_votes: 1\n    ring0_addr: 10.77.0.{0}\n  }}\n"


def sh(command: str) -> str:
    """Raises CalledProcessError, with what it said."""
    return subprocess.run(["sh", "-ec", command], check=True, capture_output=True, text=True).stdout


def versions() -> str:
    """Of the programs that are played on."""
    corosync = re.findall(r"version '([\d.]+)", sh("corosync -v"))[0]
    changelogs = "".join(sh(f"head -1 {PVE}/{name}/debian/changelog") for name in ("pve-cluster", "pve-ha-manager"))
    return ", ".join([f"corosync {corosync}", *(" ".join(one) for one in re.findall(r"(\S+) \((.*?)\)", changelogs))])


class Machine:
    """One node, freshly installed. ``folder`` is the cluster's, ``say`` hears what happens to it."""

    def __init__(self, folder: Path, number: int, say: Callable[[str, str], None]) -> None:
        self.name, self.number = f"pve{number}", number
        self.disk = folder / self.name
        self._folder, self._say = folder, say
        self._process: subprocess.Popen[bytes] | None = None
        self._starts_at_s = float("inf")
        self._is_plugged = True
        self.resets: list[float] = []
        sh(f"""ip netns add {self.name}
            for card in 0 1; do
                ip link add port{number}.$card type veth peer name eth$card netns {self.name}
                ip link set port{number}.$card master net$card
            done
            ip -n {self.name} link set eth1 up""")
        self.install()

    def install(self) -> None:
        """Proxmox VE on an empty disk, under the same name and address as ever."""
        self.cut()
        disk, upper = self.disk, self._folder / f"{self.name}.changes"
        sh(f"""if mountpoint -q {disk}; then umount -l {disk}; umount -l {upper}; fi
            mkdir -p {disk} {upper}; mount -t tmpfs tmpfs {upper}; mkdir {upper}/files {upper}/work
            cp -a {PVE}/programs/. {upper}/files
            mount -t overlay overlay -o lowerdir=/,upperdir={upper}/files,workdir={upper}/work {disk}
            cd {disk}; rm -rf etc/corosync etc/pve var/lib/pve-cluster var/lib/corosync root/.ssh etc/ssh/ssh_host*
            cp -a --remove-destination {NODE}/disk/. .; cp {PVE}/bin/pmxcfs {PVE}/bin/watchdog-mux usr/bin
            mkdir -p etc/corosync/qnetd etc/pve root/.ssh var/lib/corosync var/lib/rrdcached var/log/corosync
            mkdir -p -m 750 var/lib/pve-cluster
            echo {self.name} | tee etc/hostname etc/machine; sed -i s/NUMBER/{self.number}/ etc/network/interfaces
            ssh-keygen -q -t rsa -b 1024 -N '' -f etc/ssh/ssh_host_rsa_key
            ssh-keygen -q -t rsa -b 1024 -N '' -f root/.ssh/id_rsa
            grep -q ^sshd: etc/passwd || echo 'sshd:x:110:65534::/run/sshd:/usr/sbin/nologin' >> etc/passwd""")

    # ----------------------------------------------------------------------------------------------------- power

    @property
    def is_on(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def boot(self, masked: str = "") -> None:
        """Power on. ``masked``: a unit that is not started this time, by the kernel's command line."""
        self._starts_at_s = float("inf")
        if self.is_on:
            return
        self._say(self.name, "power on")
        apart = f"nsenter --net=/run/netns/{self.name} unshare --mount --uts --pid --fork --kill-child".split()
        begin = [str(NODE / "boot"), str(self.disk), str(self._folder / "shared"), str(self.number), masked]
        with (self._folder / f"{self.name}.boot").open("ab") as log:
            self._process = subprocess.Popen([*apart, *begin], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._wire()

    def cut(self, why: str = "") -> None:
        """Power off: everything on it ends at once, and nothing says goodbye."""
        process = self._process  # look, which others call meanwhile, forgets it once it has ended
        if process is not None and self.is_on:
            self._say(self.name, why or "power cut")
            process.kill()
            process.wait()
            self._wire()

    def plug(self, is_in: bool) -> None:
        """Its network cables."""
        self._is_plugged = is_in
        self._wire()

    def _wire(self) -> None:
        """A machine that is off, or unplugged, has no link."""
        state = "up" if self.is_on and self._is_plugged else "down"
        sh(f"ip link set port{self.number}.0 {state}; ip link set port{self.number}.1 {state}")

    def look(self) -> None:
        """What is due by now: a reset by the watchdog, a start after it or after a reboot."""
        if self._process is not None and not self.is_on:
            code, self._process = self._process.returncode, None
            if code in (10, 11):
                self._say(self.name, "went down in order")
                self._wire()
            if code == 11:
                self._starts_at_s = time.time() + OFF_S
        if self.is_on and self._is_silent():
            self.resets.append(time.time())
            self.cut("the watchdog resets it")
            self._process, self._starts_at_s = None, time.time() + OFF_S
        if time.time() >= self._starts_at_s:
            self.boot()

    def _is_silent(self) -> bool:
        """Nobody has fed the watchdog for too long. A V in it means that it was closed in order."""
        try:
            with open(f"/proc/{self._first()}/root/dev/watchdog", "rb") as watchdog:
                return watchdog.read(1) == b"k" and time.time() - os.fstat(watchdog.fileno()).st_mtime > WATCHDOG_S
        except OSError:  # it is just starting, or ending
            return False

    def _first(self) -> str:
        """Its process 1, as this machine numbers it."""
        assert self._process is not None
        return Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().strip() or "0"

    # -------------------------------------------------------------------------------------------------- commands

    def typed(self, command: str, patience_s: float = 90) -> tuple[int, str]:
        """A command as root types it there: its exit code, and what it said. 124: it hangs, and is left alone."""
        if not self.is_on:
            return 255, f"{self.name} is off"
        inside = ["nsenter", "-t", self._first(), "-m", "-u", "-n", "-p", "env", "-i", "HOME=/root", "LANG=C", PATH]
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            process = subprocess.Popen(
                [*inside, "bash", "-c", f"cd; {command}"], stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
            try:
                code = process.wait(patience_s)
            except subprocess.TimeoutExpired:
                process.kill()
                code = 124
            output.seek(0)
            return code, output.read().strip()


class Cluster:
    """Machines in one network; the first ones are in a cluster already.

    ``conf``: what to replace by what in the corosync.conf that ``pvecm`` would write.
    """

    def __init__(self, folder: Path, count: int, members: list[int], conf: Mapping[str, str]) -> None:
        self.members = members
        self.shared = folder / "shared"
        (self.shared / "missing").mkdir(parents=True)
        self._logs = selectors.DefaultSelector()
        self._ends = threading.Event()
        sh("""mount --make-rprivate /; mount -t tmpfs tmpfs /run; ip link set lo up
            for net in net0 net1; do ip link add $net type bridge forward_delay 0; ip link set $net up; done""")
        self.machines = {number: Machine(folder, number, self.say) for number in range(1, count + 1)}
        text = CONF.format(nodes="".join(SECTION.format(number) for number in members), version=len(members))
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
        self._caretaker = threading.Thread(target=self._look, daemon=True)
        self._caretaker.start()

    def say(self, who: str, text: str) -> None:
        """For whoever reads the log of a play."""
        print(f"{time.strftime('%H:%M:%S')} {who}: {text}", flush=True)

    def ask(self, number: int, command: str) -> str:
        """What a command says on a node, without a word in the log."""
        return self.machines[number].typed(command, 30)[1]

    def _look(self) -> None:
        """Collect what the nodes log, and let their machines do what machines do."""
        while not self._ends.is_set():
            for key, _ in self._logs.select(0.1):
                text = key.fileobj.recv(65536).decode(errors="replace")  # type: ignore[union-attr] # a socket
                self.say(key.data, re.sub(r"^<\d+>(\w{3} [ \d]\d [\d:]{8} )?", "", text).strip("\0\n "))
            for machine in self.machines.values():
                machine.look()

    def close(self) -> None:
        self._ends.set()
        self._caretaker.join()
        for machine in self.machines.values():
            machine.cut("the play is over")

    def block(self, number: int) -> None:
        """A firewall that keeps corosync's packets from a node, and those of that node from all others."""
        rules = "; ".join(f'{way}ifname "port{number}.0" udp dport 5405-5412 drop' for way in "io")
        sh(f"nft 'table bridge wall {{ chain wall {{ type filter hook forward priority 0; {rules}; }}; }}'")

    def unblock(self) -> None:
        sh("nft delete table bridge wall")

    def runs(self, vmid: str) -> list[int]:
        """The nodes on which a guest runs."""
        return [number for number, machine in self.machines.items() if not machine.typed(f"guest running {vmid}")[0]]

    def written(self, vmid: str) -> list[tuple[float, str, str]]:
        """When a guest wrote to its disk, on which node, and in which of its lives."""
        disk = self.shared / f"disk{vmid}"
        lines = [line.split() for line in disk.read_text().splitlines()] if disk.exists() else []
        return [(float(line[0]), line[1], line[2]) for line in lines if len(line) == 3]
