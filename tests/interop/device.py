"""What becomes of quorum when a quorum device, a node or a line fails: real daemons, a cluster for each story.

``python -m tests.interop.device`` plays all stories (half an hour of cluster time, three at once) and writes what the real
corosync, corosync-qdevice and corosync-qnetd did to ``device.txt``; with words only those with them, for you to read.
``tests.sim.device`` does the same to simulated ones and prints both.

A story is nodes, algorithm, and deeds. 0 is the device. ``off 2`` is a power cut, ``on 0`` its end; ``stop 2`` stops
corosync; ``expect 1`` types ``pvecm expected 1`` on node 1; ``1 0 | 2`` cuts all lines between these groups, and
``mend 1`` mends the first cut.
"""

from __future__ import annotations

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

from tests.interop.apart import APART, SERVER
from tests.interop.votes import CLUSTER, DEVICE, Machine
from totemviz.corosync.conf_parser import parse_tree, write_tree
from totemviz.sim.scenario import proxmox_conf

RECORDED = Path(__file__).with_name("device.txt")
AT_ONCE = 4
PATIENCE_S = 45
"""After a deed: three timeouts of the device's, one after the other, and a new ring."""
KEYS = {
    **dict.fromkeys(("totem.token_coefficient", "totem.interface"), ""),
    **dict.fromkeys(("totem.secauth", "quorum.device.net.tls"), "off"),
    **dict.fromkeys(("system.sched_rr", "system.move_to_root_cgroup", "logging.to_syslog"), "no"),
    **dict.fromkeys(("system.allow_knet_handle_fallback", "logging.to_stderr"), "yes"),
    "logging.timestamp": "hires",
    "quorum.device.model": "net",
    "quorum.device.net.host": f"10.0.0.{SERVER}",
}
"""What is not as on Proxmox VE."""
STORIES = """
2 ffsplit: off 2
2 ffsplit: stop 2
2 ffsplit: off 0, off 2, on 0
2 ffsplit: off 0, off 2, expect 1
2 ffsplit: 1 0 | 2
2 ffsplit: 1 | 2 0
2 ffsplit: 1 | 2
2 ffsplit: 1 | 0, 1 | 2, mend 1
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
SAID = r"Members\[\d+\]:|within the (primary|non-primary)"
_SAID = re.compile(rf"^(\w+ +\d+ [\d:.]+) .*?({SAID})", re.MULTILINE)


class Verdict(NamedTuple):
    """Has a node quorum after a deed (yes, no, off), and how long after it was it told so? 0: nothing was new."""

    quorate: str
    after_s: float = 0

    def __str__(self) -> str:
        return f"{self.quorate} {self.after_s:g}" if self.after_s else self.quorate


def recorded() -> dict[str, list[list[Verdict]]]:
    """The verdicts of the real nodes after each deed of a story."""
    found: dict[str, list[list[Verdict]]] = {}
    story = ""
    for line in RECORDED.read_text().splitlines():
        if line.startswith(" "):
            words = (verdict.split() for verdict in line.split("|"))
            found[story].append([Verdict(word, *map(float, after)) for word, *after in words])
        else:
            story, found[line] = line, []
    return found


def conf_text(nodes: int, algorithm: str) -> str:
    """The cluster's corosync.conf, as ``pvecm qdevice setup`` chooses votes."""
    tree = parse_tree(proxmox_conf(nodes).replace("10.77.", "10.0."), "home")
    votes = str(nodes - 1 if algorithm == "lms" else 1)
    for key, value in {**KEYS, "quorum.device.votes": votes, "quorum.device.net.algorithm": algorithm}.items():
        tree = tree.changed(key, value)
    return write_tree(tree)


def groups(deed: str) -> list[list[int]]:
    return [[int(number) for number in re.findall(r"\d+", side)] for side in deed.split("|")]


class Play:
    """One cluster."""

    def __init__(self, name: str, folder: Path, nodes: int, algorithm: str) -> None:
        self.name, self.conf = name, folder / f"{name}.conf"
        self.conf.write_text(conf_text(nodes, algorithm))
        subprocess.run(["sh", "-c", CLUSTER.format(name)], check=True)
        self.walls = 0
        self.machines = {0: self._start(0)}
        self.machines |= {number: self._start(number) for number in range(1, nodes + 1)}

    def _start(self, number: int) -> Machine:
        count = self.conf.read_text().count("nodeid:")
        daemon = DEVICE.replace("NODES", str(count)) + 'exec corosync -f -c "$0"'
        command = daemon if number else "exec corosync-qnetd -f -s off"
        return Machine(self.name, number or SERVER, self.conf, command)

    def do(self, deed: str) -> None:
        if deed.startswith("on"):
            subprocess.run(["ip", "netns", "del", f"{self.name}n{SERVER}"], check=True)
            subprocess.run(
                ["sh", "-c", f"nft delete table bridge {self.name}off0; ip link del {self.name}p{SERVER}"], check=False
            )
            self.machines[0] = self._start(0)
        elif deed.startswith("mend"):
            subprocess.run(["nft", f"delete table bridge {self.name}wall{deed.split()[1]}"], check=True)
        elif deed.startswith(("stop", "expect")):
            daemon = subprocess.check_output(["pgrep", "-P", str(self.machines[groups(deed)[0][0]].process.pid)])
            if deed.startswith("stop"):
                os.kill(int(daemon), signal.SIGSTOP)
            else:
                inside = ["nsenter", f"--target={int(daemon)}", "--mount", "--net", "--pid"]
                subprocess.run([*inside, "corosync-quorumtool", "-e", "1"], check=True)
        elif deed.startswith("off"):
            for number in groups(deed)[0]:
                port = f"{self.name}p{number or SERVER}"
                self._wall(f"off{number}", f"iifname {port} drop\noifname {port} drop")
                self.machines[number].process.kill()
        else:
            sides = [", ".join(f"{self.name}p{number or SERVER}" for number in side) for side in groups(deed)]
            rules = [
                f"iifname {{ {a} }} oifname {{ {b} }} drop"
                for one in combinations(sides, 2)
                for a, b in (one, one[::-1])
            ]
            self.walls += 1
            self._wall(f"wall{self.walls}", "\n".join(rules))

    def _wall(self, name: str, rules: str) -> None:
        hook = "type filter hook forward priority 0"
        subprocess.run(
            ["nft", f"table bridge {self.name}{name} {{\nchain wall {{\n{hook}\n{rules}\n}}\n}}"], check=True
        )

    def verdict(self, number: int, since_s: float) -> Verdict:
        """What the log of a node says."""
        if self.machines[number].process.poll() is not None:
            return Verdict("off")
        year = datetime.now(UTC).year
        said = _SAID.findall(self.machines[number].log.read_text())
        times = (datetime.strptime(f"{year} {when} +0000", "%Y %b %d %H:%M:%S.%f %z") for when, *_ in said)
        last_s = [*times][-1].timestamp() - since_s
        quorate = [what for _, _, what in said if what][-1] == "primary"
        return Verdict("yes" if quorate else "no", round(max(last_s, 0), 1))


def play(number: int, story: str, folder: Path) -> str:
    cluster, _, deeds = story.partition(": ")
    nodes, algorithm = cluster.split()
    here = Play(f"c{number}", folder, int(nodes), algorithm)
    until = time.monotonic() + 90
    ring = [here.machines[node] for node in range(1, int(nodes) + 1)]
    while not all(machine.sees(len(ring), device=True) for machine in ring):
        assert time.monotonic() < until, f"{story}: no ring with its device"
        time.sleep(0.2)
    time.sleep(8)
    lines = [story]
    for deed in deeds.split(", "):
        since_s = time.time()
        here.do(deed)
        time.sleep(PATIENCE_S)
        lines.append("  " + " | ".join(str(here.verdict(node, since_s)) for node in range(1, int(nodes) + 1)))
    for machine in here.machines.values():
        machine.process.kill()
    return "\n".join(lines)


def main(folder: Path) -> None:
    """In namespaces of its own."""
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
    with ThreadPoolExecutor(AT_ONCE) as pool:
        stories = (folder / "stories").read_text().splitlines()
        for lines in pool.map(play, range(len(stories)), stories, [folder] * len(stories)):
            print(lines, flush=True)


if __name__ == "__main__":
    if len(sys.argv) > 1 and Path(sys.argv[1]).is_dir():
        main(Path(sys.argv[1]))
    else:
        with TemporaryDirectory() as made:
            chosen = [story for story in STORIES if " ".join(sys.argv[1:]) in story]
            (Path(made) / "stories").write_text("\n".join(chosen))
            command = [*APART, sys.executable, "-m", "tests.interop.device", made]
            played = subprocess.check_output(command, text=True, env=os.environ | {"TZ": "UTC"})
        if chosen == STORIES:
            RECORDED.write_text(played)
        print(played)
