"""Is a cluster as it should be? ``situations`` says what counts."""

from __future__ import annotations

import re
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import combinations, pairwise
from pathlib import Path
from typing import NamedTuple

from tests.interop.machines import Cluster
from tests.interop.situations import ANYWHERE, Situation

PAUSE_S = 4.0
"""From one life of a guest to the next."""
VOLATILE = "! -name '.*' ! -name 'lrm_status*' ! -name 'manager_status*' ! -name crm_commands ! -path './priv/lock/*'"
TREE = f"cd /etc/pve && timeout 25 find . -type f {VOLATILE} ! -path './corosync.conf*' -exec sha1sum {{}} +"
JOINABLE = """. /etc/node.env; perl -MPVE::Cluster -MPVE::Corosync -e '
    my ($errors) = PVE::Corosync::verify_conf(PVE::Cluster::cfs_read_file("corosync.conf"));
    print join("; ", @$errors)' 2>/dev/null"""
"""What ``pvecm`` asks before it lets a node join."""


class Before(NamedTuple):
    """What was true in the situation. ``rings``: with whom each node had quorum; ``runs``: where each guest ran."""

    rings: dict[int, list[int]]
    refused: str
    tree: dict[str, str]
    runs: dict[str, list[int]]
    time_s: float


class Judge:
    """Each fault that it finds begins with ``harms`` or ``fails``."""

    def __init__(self, wants: Situation, cluster: Cluster) -> None:
        self._wants, self._cluster = wants, cluster
        self._wanted, self._vmids = wants.together or cluster.members, [*wants.guests, *wants.ha]

    def is_healthy(self) -> bool:
        """All members are in one ring, and can write."""
        members = self._cluster.members
        return all(self._ring(number) == members and self._writes(number) for number in members)

    def is_in_service(self) -> bool:
        """All guests run, and HA looks after those that are its own."""
        wants = self._wants
        if wants.ha:  # else nobody becomes master
            told = self._cluster.ask(1, "ha-manager status")
            started = [f"vm:{vmid} (pve{number}, started)" in told for vmid, number in wants.ha.items()]
            is_waiting = re.search("wait|fence|unknown", told)
            if is_waiting or not all(started) or told.count("lrm pve") < len(self._cluster.members):
                return False
        return all(self._cluster.runs(vmid) for vmid in self._vmids)

    def seen(self) -> Before:
        """To compare with later. Files are there without quorum, too."""
        rings = {number: self._ring(number) for number in self._cluster.machines}
        trees = (self._tree(number) for number in sorted(rings, key=lambda number: not rings[number]))
        runs = {vmid: self._cluster.runs(vmid) for vmid in self._vmids}
        return Before(rings, self._refused(), next(filter(None, trees), {}), runs, time.time())

    def faults(self, before: Before) -> Iterator[str]:
        """What is not as it should be, by now."""
        for number, machine in self._cluster.machines.items():
            for when in machine.resets:
                if when > before.time_s and number not in self._wants.reset:
                    yield f"harms: pve{number} was reset after {when - before.time_s:.0f} s"
        yield from self._of_nodes(before)
        if refused := self._refused():
            yield f"{'fails' if before.refused else 'harms'}: no node can join any more: {refused}"
        for vmid in self._vmids:
            yield from self._of_guest(vmid, before)

    def restless(self) -> list[str]:
        """What HA is still about to do: the verdict must wait for it."""
        if not (self._wants.ha or self._wants.with_ha):
            return []
        told = self._cluster.ask(self._wanted[0], "ha-manager status")
        nodes = "|".join(map(str, self._wanted))
        states = "fence|recovery|freeze|migrate|relocate|request_[a-z]+"
        return re.findall(rf"lrm pve(?:{nodes}) \((?!active|idle).*|.*, (?:{states})\)", told)

    # ------------------------------------------------------------------------------------------------- nodes

    def _ring(self, number: int) -> list[int]:
        """The nodes with which a node has quorum; [] without."""
        told = self._cluster.ask(number, "timeout 20 corosync-quorumtool -siH")
        if not re.search(r"Quorate: +Yes", told):
            return []
        return sorted(int(one, 16) for one in re.findall(r"^(0x[0-9a-f]+) .*(?:10\.|fd)", told, re.MULTILINE))

    def _writes(self, number: int) -> bool:
        file = f"/etc/pve/written{number}"
        command = f"timeout 25 sh -c 'echo x > {file} && rm {file}' && echo done"
        return self._cluster.ask(number, command).endswith("done")

    def _tree(self, number: int) -> dict[str, str]:
        """The files of /etc/pve on a node: path and checksum."""
        lines = self._cluster.ask(number, TREE).splitlines()
        return {path[2:]: digest for digest, path in (line.split("  ", 1) for line in lines if "  ./" in line)}

    def _refused(self) -> str:
        """Why ``pvecm`` would let no further node join."""
        machines = self._cluster.machines
        return next((self._cluster.ask(number, JOINABLE) for number in machines if self._ring(number)), "")

    def _of_nodes(self, before: Before) -> Iterator[str]:
        """All are in one ring, can write, and have the same files, of which none is lost."""
        wanted = self._wanted
        rings = {number: self._ring(number) for number in wanted}
        for number, ring in rings.items():
            if ring != wanted:
                seen = f"is in a ring of {ring}" if ring else "has no quorum"
                is_worse = {*before.rings[number]} & {*wanted} - {*ring}
                yield f"{'harms' if is_worse else 'fails'}: pve{number} {seen}, not of {wanted}"
        trees = {number: self._tree(number) for number in wanted if rings[number]}
        for number, tree in trees.items():
            if not self._writes(number):
                yield f"{'harms' if before.rings[number] else 'fails'}: /etc/pve cannot be written on pve{number}"
            moved = {(Path(path).name, digest) for path, digest in tree.items()}  # to another node's folder
            lost = [path for path, digest in before.tree.items() if (Path(path).name, digest) not in moved]
            if lost := [path for path in lost if not any(re.match(one, path) for one in self._wants.changed)]:
                yield f"harms: lost or changed in /etc/pve of pve{number}: {', '.join(lost[:6])}"
        if len({tuple(sorted(tree.items())) for tree in trees.values()}) > 1:
            yield "harms: /etc/pve is not the same on all nodes"

    # ------------------------------------------------------------------------------------------------ guests

    def _of_guest(self, vmid: str, before: Before) -> Iterator[str]:
        """It runs once, where it should, and was off only if it had to."""
        runs, ran, there = self._wants.runs, before.runs[vmid], self._cluster.runs(vmid)
        wanted = [runs[vmid]] if runs.get(vmid) else [] if vmid in runs else ran
        if there != (there[:1] if runs.get(vmid) == ANYWHERE else wanted):
            kind = "harms" if (ran and not there) or len(there) > 1 else "fails"
            yield f"{kind}: guest {vmid} runs on {there or 'no node'}, not on {wanted or 'none'}"
        lives = defaultdict[tuple[str, str], list[float]](list)
        for when, node, life in self._cluster.written(vmid):
            if when >= before.time_s - 1:
                lives[life, node].append(when)
        if (twice_s := _overlap_s(lives)) > 1 and not self._wants.twice:
            yield f"harms: guest {vmid} ran twice at once, for {twice_s:.0f} s"
        pauses_s = (min(after) - max(one) for one, after in pairwise(lives[life] for life in sorted(lives)))
        if ran and there and (pause_s := max(pauses_s, default=0)) > PAUSE_S and vmid not in self._wants.off:
            yield f"harms: guest {vmid} was off for {pause_s:.0f} s"


def _overlap_s(lives: Mapping[tuple[str, str], list[float]]) -> float:
    """How long at most a guest wrote on two nodes at once."""
    pairs = combinations(lives.items(), 2)
    both = (min(max(a), max(b)) - max(min(a), min(b)) for ((_, one), a), ((_, other), b) in pairs if one != other)
    return max(both, default=0)
