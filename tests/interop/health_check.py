"""Health checks for a cluster after a runbook. The `situations` package lists the criteria."""

from __future__ import annotations

import re
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import combinations, pairwise
from pathlib import Path
from typing import NamedTuple

from tests.interop.machines import PveCluster
from tests.interop.situations import ANY_NODE, Situation

MAX_GUEST_DOWNTIME_S = 4.0
"""The longest allowed gap between two incarnations of a guest."""
EXCLUDE_VOLATILE_FILES = (
    "! -name '.*' ! -name 'lrm_status*' ! -name 'manager_status*' ! -name crm_commands ! -path './priv/lock/*'"
)
CHECKSUM_COMMAND = (
    f"cd /etc/pve && timeout 25 find . -type f {EXCLUDE_VOLATILE_FILES} ! -path './corosync.conf*' -exec sha1sum {{}} +"
)
JOIN_CHECK_COMMAND = """. /etc/node.env; perl -MPVE::Cluster -MPVE::Corosync -e '
    my ($errors) = PVE::Corosync::verify_conf(PVE::Cluster::cfs_read_file("corosync.conf"));
    print join("; ", @$errors)' 2>/dev/null"""
"""The check that `pvecm` runs before it lets a node join."""


class ClusterBaseline(NamedTuple):
    """The state of the cluster before the runbook starts.

    Attributes:
        rings: The members of each node's quorate ring, or [] if the node has no quorum.
        join_error: Why no node could join, or "".
        tree: The checksum of each file in /etc/pve.
        runs: The nodes on which each guest runs.
        time_s: The Unix time of the snapshot.
    """

    rings: dict[int, list[int]]
    join_error: str
    tree: dict[str, str]
    runs: dict[str, list[int]]
    time_s: float


class HealthChecker:
    """A checker that compares a cluster with the expected outcome of a situation.

    Each problem that it reports starts with `harms` or `fails`.
    """

    def __init__(self, situation: Situation, cluster: PveCluster) -> None:
        self._situation, self._cluster = situation, cluster
        self._expected_members, self._vmids = (
            situation.final_members or cluster.members,
            [*situation.guests, *situation.ha],
        )

    def is_healthy(self) -> bool:
        """Return whether all members are in one quorate ring and can write to /etc/pve."""
        members = self._cluster.members
        return all(self._read_quorate_members(number) == members and self._can_write(number) for number in members)

    def is_in_service(self) -> bool:
        """Return whether all guests are running and the HA manager has started its guests."""
        situation = self._situation
        if situation.ha:  # Without HA-managed guests, no node becomes the HA master.
            output = self._cluster.query(1, "ha-manager status")
            started = [f"vm:{vmid} (pve{number}, started)" in output for vmid, number in situation.ha.items()]
            is_waiting = re.search("wait|fence|unknown", output)
            if is_waiting or not all(started) or output.count("lrm pve") < len(self._cluster.members):
                return False
        return all(self._cluster.find_guest_nodes(vmid) for vmid in self._vmids)

    def take_baseline(self) -> ClusterBaseline:
        """Record the current state for later comparison. Files are readable even without quorum."""
        rings = {number: self._read_quorate_members(number) for number in self._cluster.machines}
        trees = (self._read_checksums(number) for number in sorted(rings, key=lambda number: not rings[number]))
        runs = {vmid: self._cluster.find_guest_nodes(vmid) for vmid in self._vmids}
        return ClusterBaseline(rings, self._read_join_error(), next(filter(None, trees), {}), runs, time.time())

    def find_problems(self, baseline: ClusterBaseline) -> Iterator[str]:
        """Yield each way in which the cluster currently differs from the expected outcome."""
        for number, machine in self._cluster.machines.items():
            for when in machine.resets:
                if when > baseline.time_s and number not in self._situation.allowed_resets:
                    yield f"harms: pve{number} was reset after {when - baseline.time_s:.0f} s"
        yield from self._check_nodes(baseline)
        if join_error := self._read_join_error():
            yield f"{'fails' if baseline.join_error else 'harms'}: no node can join any more: {join_error}"
        for vmid in self._vmids:
            yield from self._check_guest(vmid, baseline)

    def list_pending_ha_work(self) -> list[str]:
        """Return the HA status lines that show unfinished work, which must complete before the verdict."""
        if not (self._situation.ha or self._situation.with_ha):
            return []
        output = self._cluster.query(self._expected_members[0], "ha-manager status")
        nodes = "|".join(map(str, self._expected_members))
        states = "fence|recovery|freeze|migrate|relocate|request_[a-z]+"
        return re.findall(rf"lrm pve(?:{nodes}) \((?!active|idle).*|.*, (?:{states})\)", output)

    # Nodes

    def _read_quorate_members(self, number: int) -> list[int]:
        """Return the members of a node's ring, or [] if the node has no quorum."""
        output = self._cluster.query(number, "timeout 20 corosync-quorumtool -siH")
        if not re.search(r"Quorate: +Yes", output):
            return []
        return sorted(int(nodeid, 16) for nodeid in re.findall(r"^(0x[0-9a-f]+) .*(?:10\.|fd)", output, re.MULTILINE))

    def _can_write(self, number: int) -> bool:
        file = f"/etc/pve/written{number}"
        command = f"timeout 25 sh -c 'echo x > {file} && rm {file}' && echo done"
        return self._cluster.query(number, command).endswith("done")

    def _read_checksums(self, number: int) -> dict[str, str]:
        """Return the checksum of each file in a node's /etc/pve, by path."""
        lines = self._cluster.query(number, CHECKSUM_COMMAND).splitlines()
        return {path[2:]: digest for digest, path in (line.split("  ", 1) for line in lines if "  ./" in line)}

    def _read_join_error(self) -> str:
        """Return why `pvecm` wouldn't let another node join, or ""."""
        machines = self._cluster.machines
        return next(
            (
                self._cluster.query(number, JOIN_CHECK_COMMAND)
                for number in machines
                if self._read_quorate_members(number)
            ),
            "",
        )

    def _check_nodes(self, baseline: ClusterBaseline) -> Iterator[str]:
        """Check that all nodes are in one ring, can write, and have the same files, with none lost."""
        expected = self._expected_members
        rings = {number: self._read_quorate_members(number) for number in expected}
        for number, ring in rings.items():
            if ring != expected:
                seen = f"is in a ring of {ring}" if ring else "has no quorum"
                is_worse = {*baseline.rings[number]} & {*expected} - {*ring}
                yield f"{'harms' if is_worse else 'fails'}: pve{number} {seen}, not of {expected}"
        trees = {number: self._read_checksums(number) for number in expected if rings[number]}
        for number, tree in trees.items():
            if not self._can_write(number):
                yield f"{'harms' if baseline.rings[number] else 'fails'}: /etc/pve cannot be written on pve{number}"
            # A file can move to another node's directory.
            moved = {(Path(path).name, digest) for path, digest in tree.items()}
            lost = [path for path, digest in baseline.tree.items() if (Path(path).name, digest) not in moved]
            if lost := [
                path for path in lost if not any(re.match(pattern, path) for pattern in self._situation.allowed_changes)
            ]:
                yield f"harms: lost or changed in /etc/pve of pve{number}: {', '.join(lost[:6])}"
        if len({tuple(sorted(tree.items())) for tree in trees.values()}) > 1:
            yield "harms: /etc/pve is not the same on all nodes"

    # Guests

    def _check_guest(self, vmid: str, baseline: ClusterBaseline) -> Iterator[str]:
        """Check that a guest runs exactly once, on the expected node, and had no unexpected downtime."""
        runs, ran, current = (
            self._situation.final_guest_nodes,
            baseline.runs[vmid],
            self._cluster.find_guest_nodes(vmid),
        )
        expected = [runs[vmid]] if runs.get(vmid) else [] if vmid in runs else ran
        if current != (current[:1] if runs.get(vmid) == ANY_NODE else expected):
            kind = "harms" if (ran and not current) or len(current) > 1 else "fails"
            yield f"{kind}: guest {vmid} runs on {current or 'no node'}, not on {expected or 'none'}"
        incarnations = defaultdict[tuple[str, str], list[float]](list)
        for when, node, incarnation in self._cluster.read_guest_writes(vmid):
            if when >= baseline.time_s - 1:
                incarnations[incarnation, node].append(when)
        if (twice_s := _measure_overlap_s(incarnations)) > 1 and not self._situation.allow_duplicate_guests:
            yield f"harms: guest {vmid} ran twice at once, for {twice_s:.0f} s"
        pauses_s = (
            min(later) - max(earlier)
            for earlier, later in pairwise(incarnations[incarnation] for incarnation in sorted(incarnations))
        )
        if (
            ran
            and current
            and (pause_s := max(pauses_s, default=0)) > MAX_GUEST_DOWNTIME_S
            and vmid not in self._situation.allowed_downtime
        ):
            yield f"harms: guest {vmid} was off for {pause_s:.0f} s"


def _measure_overlap_s(incarnations: Mapping[tuple[str, str], list[float]]) -> float:
    """Return the longest time for which a guest wrote to its disk from two nodes at once."""
    pairs = combinations(incarnations.items(), 2)
    overlaps = (
        min(max(a), max(b)) - max(min(a), min(b))
        for ((_, node), a), ((_, other_node), b) in pairs
        if node != other_node
    )
    return max(overlaps, default=0)
