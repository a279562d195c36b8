"""Records how quorum reacts to QDevice, node, and network failures in real clusters.

Running this module plays all scenarios with the real corosync, corosync-qdevice, and corosync-qnetd (about half an hour
of cluster time) and writes the results to `RECORDING_FILE`. With arguments, it only prints the scenarios that contain
that text. The QDevice tests of the simulator compare with the recording.

A scenario consists of a node count, an algorithm, and actions. Node 0 is the QNetd host. `off 2` cuts the power of a
node, and `on 0` restores it. `stop 2` suspends corosync. `expect 1` runs `pvecm expected 1` on node 1. `1 0 | 2` cuts
all links between the groups, and `heal 1` undoes the first cut.
"""

import os
import re
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from itertools import combinations
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.interop.namespaces import QNETD_HOST_NUMBER, UNSHARE_COMMAND
from tests.interop.quorum_probe import BRIDGE_SETUP, QDEVICE_STARTUP, DaemonHost
from totemviz.protocols.corosync.conf_parser import format_tree, parse_tree
from totemviz.sim.scenario import generate_proxmox_conf

RECORDING_FILE = Path(__file__).with_name("qdevice_recording.txt")
PARALLEL_CLUSTERS = 4
SETTLE_TIME_S = 45
"""The time to wait after an action: three consecutive QDevice timeouts and a new membership."""
CONF_OVERRIDES = {
    **dict.fromkeys(("totem.token_coefficient", "totem.interface"), ""),
    **dict.fromkeys(("totem.secauth", "quorum.device.net.tls"), "off"),
    **dict.fromkeys(("system.sched_rr", "system.move_to_root_cgroup", "logging.to_syslog"), "no"),
    **dict.fromkeys(("system.allow_knet_handle_fallback", "logging.to_stderr"), "yes"),
    "logging.timestamp": "hires",
    "quorum.device.model": "net",
    "quorum.device.net.host": f"10.0.0.{QNETD_HOST_NUMBER}",
}
"""The settings that differ from those of Proxmox VE."""
SCENARIOS = """
2 ffsplit: off 2
2 ffsplit: stop 2
2 ffsplit: off 0, off 2, on 0
2 ffsplit: off 0, off 2, expect 1
2 ffsplit: 1 0 | 2
2 ffsplit: 1 | 2 0
2 ffsplit: 1 | 2
2 ffsplit: 1 | 0, 1 | 2, heal 1
2 ffsplit: 1 | 0, off 2
2 lms: off 2
2 lms: 1 | 2
4 ffsplit: off 3 4
4 ffsplit: off 0, off 4
4 ffsplit: off 0, off 3 4
4 ffsplit: 1 2 | 3 4
4 ffsplit: 1 2 | 3 4 0
4 ffsplit: 1 | 0, 1 2 | 3 4
4 lms: off 2 3 4
4 lms: 1 2 | 3 4
4 lms: 1 2 3 | 4
""".strip().splitlines()
QUORUM_LOG_PATTERN = r"Members\[\d+\]:|within the (primary|non-primary)"
_TIMED_QUORUM_LOG = re.compile(rf"^(\w+ +\d+ [\d:.]+) .*?({QUORUM_LOG_PATTERN})", re.MULTILINE)


class QuorumOutcome(NamedTuple):
    """A node's quorum after an action ("yes", "no", or "off"), and the delay (0 if nothing changed)."""

    quorate: str
    after_s: float = 0

    def __str__(self) -> str:
        return f"{self.quorate} {self.after_s:g}" if self.after_s else self.quorate


def load_recording() -> dict[str, list[list[QuorumOutcome]]]:
    """Return the recorded outcomes by scenario, with one list per action and one entry per node."""
    outcomes: dict[str, list[list[QuorumOutcome]]] = {}
    scenario = ""
    for line in RECORDING_FILE.read_text().splitlines():
        if line.startswith(" "):
            words = (verdict.split() for verdict in line.split("|"))
            outcomes[scenario].append([QuorumOutcome(word, *map(float, after)) for word, *after in words])
        else:
            scenario = line
            outcomes[line] = []
    return outcomes


def build_conf(nodes: int, algorithm: str) -> str:
    """Return the cluster's corosync.conf, with the votes that `pvecm qdevice setup` would choose."""
    tree = parse_tree(generate_proxmox_conf(nodes).replace("10.77.", "10.0."), "home")
    votes = str(nodes - 1 if algorithm == "lms" else 1)
    for key, value in {
        **CONF_OVERRIDES,
        "quorum.device.votes": votes,
        "quorum.device.net.algorithm": algorithm,
    }.items():
        tree = tree.with_value(key, value)
    return format_tree(tree)


def parse_node_groups(action: str) -> list[list[int]]:
    return [[int(number) for number in re.findall(r"\d+", side)] for side in action.split("|")]


class QdeviceCluster:
    """A cluster of real daemons with a QNetd host."""

    def __init__(self, name: str, directory: Path, nodes: int, algorithm: str) -> None:
        self.name = name
        self.conf = directory / f"{name}.conf"
        self.conf.write_text(build_conf(nodes, algorithm))
        subprocess.run(["sh", "-c", BRIDGE_SETUP.format(name)], check=True)
        self.cut_count = 0
        self.machines = {0: self._start(0)}
        self.machines |= {number: self._start(number) for number in range(1, nodes + 1)}

    def _start(self, number: int) -> DaemonHost:
        count = self.conf.read_text().count("nodeid:")
        daemon = QDEVICE_STARTUP.replace("NODES", str(count)) + 'exec corosync -f -c "$0"'
        command = daemon if number else "exec corosync-qnetd -f -s off"
        return DaemonHost(self.name, number or QNETD_HOST_NUMBER, self.conf, command)

    def apply(self, action: str) -> None:
        if action.startswith("on"):
            subprocess.run(["ip", "netns", "del", f"{self.name}n{QNETD_HOST_NUMBER}"], check=True)
            subprocess.run(
                ["sh", "-c", f"nft delete table bridge {self.name}off0; ip link del {self.name}p{QNETD_HOST_NUMBER}"],
                check=False,
            )
            self.machines[0] = self._start(0)
        elif action.startswith("heal"):
            subprocess.run(["nft", f"delete table bridge {self.name}wall{action.split()[1]}"], check=True)
        elif action.startswith(("stop", "expect")):
            daemon = subprocess.check_output(
                ["pgrep", "-P", str(self.machines[parse_node_groups(action)[0][0]].process.pid)]
            )
            if action.startswith("stop"):
                os.kill(int(daemon), signal.SIGSTOP)
            else:
                inside = ["nsenter", f"--target={int(daemon)}", "--mount", "--net", "--pid"]
                subprocess.run([*inside, "corosync-quorumtool", "-e", "1"], check=True)
        elif action.startswith("off"):
            for number in parse_node_groups(action)[0]:
                port = f"{self.name}p{number or QNETD_HOST_NUMBER}"
                self._add_firewall(f"off{number}", f"iifname {port} drop\noifname {port} drop")
                self.machines[number].process.kill()
        else:
            sides = [
                ", ".join(f"{self.name}p{number or QNETD_HOST_NUMBER}" for number in side)
                for side in parse_node_groups(action)
            ]
            rules = [
                f"iifname {{ {a} }} oifname {{ {b} }} drop"
                for pair in combinations(sides, 2)
                for a, b in (pair, pair[::-1])
            ]
            self.cut_count += 1
            self._add_firewall(f"wall{self.cut_count}", "\n".join(rules))

    def _add_firewall(self, name: str, rules: str) -> None:
        hook = "type filter hook forward priority 0"
        subprocess.run(
            ["nft", f"table bridge {self.name}{name} {{\nchain wall {{\n{hook}\n{rules}\n}}\n}}"], check=True
        )

    def read_outcome(self, number: int, since_s: float) -> QuorumOutcome:
        """Read a node's quorum state, and its delay after `since_s`, from the node's log."""
        if self.machines[number].process.poll() is not None:
            return QuorumOutcome("off")
        year = datetime.now(UTC).year
        entries = _TIMED_QUORUM_LOG.findall(self.machines[number].log.read_text())
        times = (datetime.strptime(f"{year} {timestamp} +0000", "%Y %b %d %H:%M:%S.%f %z") for timestamp, *_ in entries)
        last_s = [*times][-1].timestamp() - since_s
        quorate = [component for _, _, component in entries if component][-1] == "primary"
        return QuorumOutcome("yes" if quorate else "no", round(max(last_s, 0), 1))


def run_scenario(number: int, scenario: str, directory: Path) -> str:
    cluster, _, actions = scenario.partition(": ")
    nodes, algorithm = cluster.split()
    real_cluster = QdeviceCluster(f"c{number}", directory, int(nodes), algorithm)
    until = time.monotonic() + 90
    ring = [real_cluster.machines[node] for node in range(1, int(nodes) + 1)]
    while not all(machine.has_ring(len(ring), device=True) for machine in ring):
        assert time.monotonic() < until, f"{scenario}: no ring with its device"
        time.sleep(0.2)
    time.sleep(8)
    lines = [scenario]
    for action in actions.split(", "):
        since_s = time.time()
        real_cluster.apply(action)
        time.sleep(SETTLE_TIME_S)
        lines.append(
            "  " + " | ".join(str(real_cluster.read_outcome(node, since_s)) for node in range(1, int(nodes) + 1))
        )
    for machine in real_cluster.machines.values():
        machine.process.kill()
    return "\n".join(lines)


def main(directory: Path) -> None:
    """Run the scenarios that are listed in `directory`. Call this only in private namespaces."""
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
    with ThreadPoolExecutor(PARALLEL_CLUSTERS) as pool:
        scenarios = (directory / "stories").read_text().splitlines()
        for lines in pool.map(run_scenario, range(len(scenarios)), scenarios, [directory] * len(scenarios)):
            print(lines, flush=True)


if __name__ == "__main__":
    if len(sys.argv) > 1 and Path(sys.argv[1]).is_dir():
        main(Path(sys.argv[1]))
    else:
        with TemporaryDirectory() as made:
            chosen = [scenario for scenario in SCENARIOS if " ".join(sys.argv[1:]) in scenario]
            (Path(made) / "stories").write_text("\n".join(chosen))
            command = [*UNSHARE_COMMAND, sys.executable, "-m", "tests.interop.qdevice_recorder", made]
            played = subprocess.check_output(command, text=True, env=os.environ | {"TZ": "UTC"})
        if chosen == SCENARIOS:
            RECORDING_FILE.write_text(played)
        print(played)
