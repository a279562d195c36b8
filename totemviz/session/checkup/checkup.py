"""The state of a checkup: its rows, the changes that were tried, and the order of the remaining runs."""

import re
from collections.abc import Generator
from contextlib import suppress
from enum import IntEnum
from itertools import chain, count
from statistics import fmean
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.errors import SimulationLimitError
from totemviz.grouping import group_by
from totemviz.model.outcomes.close_calls import MAX_RUNS, is_close_call
from totemviz.model.outcomes.outcome import Outcome
from totemviz.session.checkup.changes import Change, iter_changes
from totemviz.session.checkup.checks import Check, CheckStore, Row
from totemviz.session.checkup.findings import Finding, Harm, Reach
from totemviz.session.checkup.situations import load_situations
from totemviz.session.cluster_facts import list_changes
from totemviz.session.runs.series import complete_due_runs
from totemviz.sim.conf_edits import copy_with_node_name
from totemviz.sim.scenario import Scenario, build_cluster_conf, embed_conf

_SPELLED_ADDRESS = re.compile(r"\d+([.-]\d+){3}|:")
"""Matches a part of an IP address, or of a host name that contains one, such as `ip-10-0-3-17`."""


class Stage(IntEnum):
    """The stages of a checkup, in order."""

    FIRST_RUNS = 0
    REPEATS = 1
    CHANGES = 2


class Attempt(NamedTuple):
    """A change that is tried for a situation, with the situation's row `before` and `after` it."""

    change: Change
    before: Row
    after: Row

    @property
    def findings(self) -> tuple[Finding, Finding]:
        """The findings before and after the change. The attempt must be complete."""
        assert self.before.worst is not None and self.after.worst is not None
        return self.before.worst.finding, self.after.worst.finding

    @property
    def has_helped(self) -> bool:
        """Whether all runs have finished, and the worst of them had a lesser kind of harm."""
        if not self.after.is_complete:
            return False
        before, after = self.findings
        return after.level < before.level


class Remedy(NamedTuple):
    """A change, and the attempts in which it has helped."""

    change: Change
    attempts: list[Attempt]

    @property
    def benefit(self) -> tuple[int, int, int]:
        """A sort key that counts the healthy nodes that are spared, then the avoided fencings, then the situations."""
        spared_count = 0
        avoided_count = 0
        for attempt in self.attempts:
            before, after = attempt.findings
            if before.reach is Reach.SPREADS and after.reach is not Reach.SPREADS and attempt.before.worst:
                spared_count += len(set(before.nodes).difference(attempt.before.worst.hit))
            if before.harm is Harm.FENCED and after.harm is not Harm.FENCED:
                avoided_count += len(before.nodes)
        return spared_count, avoided_count, len(self.attempts)


class Checkup:
    """The checkup of a cluster. To compute it, advance the checks of `list_waiting_checks`, or use `iter_runs`.

    Args:
        cluster: The cluster, as from `extract_cluster`.
        previous_cluster: The cluster before the user changed it, or None.
        store: The checks that can be reused, or None.

    Attributes:
        simulated_cluster: The cluster with the background writes of real nodes, and without addresses as node names.
        is_stopped: Whether the user has stopped the computation in the app.
        rows: The situations that can occur in the cluster, in the order of their file.
        differences: How the cluster differs from the previous one, as from `list_changes`.
        previous_rows: The rows of the previous cluster, by the name of their situation.
    """

    def __init__(
        self, cluster: Scenario, previous_cluster: Scenario | None = None, store: CheckStore | None = None
    ) -> None:
        self.cluster = cluster
        self.previous_cluster = previous_cluster
        self.simulated_cluster = _create_simulated_cluster(cluster)
        self.conf = build_cluster_conf(self.simulated_cluster)
        self.is_stopped = False
        self._store = store or CheckStore()
        self._attempts: dict[str, list[Attempt]] = {}
        self.rows = self._create_rows(self.simulated_cluster)
        self.differences: list[str] = []
        self.previous_rows: dict[str, Row] = {}
        if previous_cluster is not None:
            before = _create_simulated_cluster(previous_cluster)
            self.differences = list_changes(before, self.simulated_cluster)
            self.previous_rows = {row.situation.name: row for row in self._create_rows(before)}

    def _create_rows(self, cluster: Scenario) -> list[Row]:
        rows = (self._store.create_row(situation, cluster) for situation in load_situations())
        return [row for row in rows if row.checks]

    def list_attempts(self, row: Row) -> list[Attempt]:
        """Return the changes that are tried for a row. There are none until the row is complete."""
        name = row.situation.name
        if name not in self._attempts and row.is_complete:
            attempts = (
                Attempt(change, row, self._store.create_row(change.apply_to_situation(row.situation), changed))
                for change, changed in iter_changes(row, self.simulated_cluster)
            )
            self._attempts[name] = [attempt for attempt in attempts if attempt.after.checks]
        return self._attempts.get(name, [])

    def list_all_attempts(self) -> list[Attempt]:
        """Return the attempts of all rows, beginning with the worst row."""
        return [attempt for row in self.rank_rows() for attempt in self.list_attempts(row)]

    def rank_rows(self) -> list[Row]:
        """Return the rows, the worst first. Those without a result come last."""
        return sorted(self.rows, key=lambda row: row.worst.finding.severity if row.worst else (), reverse=True)

    def rank_remedies(self) -> list[Remedy]:
        """Return the changes that have helped, beginning with the one that removed the most harm."""
        helpful = [attempt for attempt in self.list_all_attempts() if attempt.has_helped]
        remedies = (Remedy(*group) for group in group_by(helpful, lambda attempt: attempt.change).items())
        return sorted(remedies, key=lambda remedy: remedy.benefit, reverse=True)

    def compare_rows(self) -> tuple[list[Row], list[Row]] | None:
        """Return the rows with a lesser and with a worse kind of harm than before, or None until both are known."""
        if not self.previous_rows or not all(row.is_complete for row in (*self.rows, *self.previous_rows.values())):
            return None
        better, worse = [], []
        for row in self.rank_rows():
            previous = self.previous_rows.get(row.situation.name)
            assert row.worst is not None
            finding = row.worst.finding
            if previous is None or previous.worst is None:  # A new situation counts only if its harm is unexpected.
                if finding.reach > Reach.EXPECTED:
                    worse.append(row)
            elif finding.level < previous.worst.finding.level:
                better.append(row)
            elif finding.level > previous.worst.finding.level:
                worse.append(row)
        return better, worse

    def list_checks(self) -> list[Check]:
        """Return all checks that are known so far, the most urgent first.

        Every row gets a result first. The other kinds of disks follow, then the repeats, and finally the changes.
        """
        rows = [*self.rows, *self.previous_rows.values()]
        first_checks = [row.checks[0] for row in rows]
        other_checks = [check for row in rows for check in row.checks[1:]]
        checks = sorted([*first_checks, *other_checks], key=lambda check: bool(check.runs))
        changed = [check for attempt in self.list_all_attempts() for check in attempt.after.checks]
        return list(dict.fromkeys([*checks, *changed]))

    def list_waiting_checks(self) -> list[Check]:
        """Return the checks that need another run, the most urgent first. A run that has begun is finished first."""
        waiting = (check for check in self.list_checks() if check.is_waiting)
        return sorted(waiting, key=lambda check: not check.has_run_in_progress)

    @property
    def is_final(self) -> bool:
        """Whether no more runs will follow."""
        return all(check.is_final for check in self.list_checks())

    @property
    def is_complete(self) -> bool:
        """Whether all runs have finished, and none was abandoned."""
        return all(check.is_complete for check in self.list_checks())

    def measure_progress(self) -> tuple[Stage, float]:
        """Return the current stage, and how much of it is done, from 0 to 1."""
        checks = [check for row in (*self.rows, *self.previous_rows.values()) for check in row.checks]
        if not all(check.runs or check.is_final for check in checks):
            return Stage.FIRST_RUNS, fmean(1 if check.runs or check.is_final else check.progress for check in checks)
        if not all(check.is_final for check in checks):
            close_calls = [check for check in checks if check.runs and is_close_call(check.runs[0])]
            done = (MAX_RUNS if check.is_final else len(check.runs) + check.progress for check in close_calls)
            return Stage.REPEATS, (fmean(done) - 1) / (MAX_RUNS - 1)
        changed = [check for attempt in self.list_all_attempts() for check in attempt.after.checks]
        shares = [1 if check.is_final else check.progress for check in changed]
        return Stage.CHANGES, fmean(shares or [1])

    def iter_runs(self) -> Generator[Outcome]:
        """Compute the missing runs on all CPUs, and yield each one. Raise `UserError` if a child process has died."""
        while waiting := self.list_waiting_checks():
            with suppress(SimulationLimitError):  # That check now has an error, and the others continue.
                yield from complete_due_runs(waiting)


def _create_simulated_cluster(cluster: Scenario) -> Scenario:
    """Return the value of `Checkup.simulated_cluster`."""
    # Older saved runs have no background writes without HA, so no disk fault would have an effect.
    has_ha = cluster.has_ha(build_cluster_conf(cluster))
    return _hide_addresses(cluster if has_ha else replace(cluster, idle_writes=True))


def _hide_addresses(cluster: Scenario) -> Scenario:
    """Return the cluster without domains in its node names, and with a name such as `node3` in place of an address.

    A checkup is meant to be shared, and corosync.conf needn't name the nodes.
    """
    original = conf = build_cluster_conf(cluster)
    for node in original.nodes:
        is_address = _SPELLED_ADDRESS.search(node.name)
        if is_address or "." in node.name:
            taken = {other.name for other in conf.nodes}
            own_names = [] if is_address else [node.name.partition(".")[0]]
            names = chain(own_names, (f"node{number}" for number in count(node.nodeid)))
            name = next(name for name in names if name and name not in taken)
            conf = copy_with_node_name(conf, node.nodeid, name)
    return cluster if conf is original else embed_conf(cluster, conf)
