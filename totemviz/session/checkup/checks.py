"""The runs of one situation on one cluster."""

from collections.abc import Hashable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.model.outcomes.close_calls import needs_repeat
from totemviz.model.outcomes.outcome import Outcome
from totemviz.model.state.queries.settling import MAX_SETTLING_NS
from totemviz.protocols.corosync.conf import CorosyncConf, NodeConf
from totemviz.session.checkup.findings import Finding, find_harm
from totemviz.session.checkup.situations import Situation, list_casts
from totemviz.session.runs.close_calls import conclude
from totemviz.session.runs.outcome import measure_outcome
from totemviz.session.runs.series import RunSeries
from totemviz.session.runs.trials import Trial
from totemviz.session.runs.variations import vary_scenario
from totemviz.session.settling import find_faults_end_ns, has_recovered
from totemviz.sim.fault_syntax import build_intervention, split_fault
from totemviz.sim.scenario import (
    READY_TIME,
    Scenario,
    build_cluster_conf,
    iter_inapplicable_interventions,
    iter_scenario_errors,
)
from totemviz.sim.scenario_files import dump_scenario
from totemviz.sim.world import build_node_infos
from totemviz.units import SECOND, Duration


@dataclass(eq=False)
class Check(RunSeries[Outcome]):
    """A run of a situation, and the repeats that it gets if it is a close call.

    These are the runs of `totemviz run --headless`, but they end as soon as the cluster has recovered.

    Attributes:
        cast: The node that has each role in the situation.
        faults: The situation's faults for these nodes, in the syntax of `--fault`.
        cluster: The cluster, without faults.
        scenario: The cluster with the faults.
        findings: The finding of each finished run.
    """

    situation: Situation
    cast: Mapping[str, NodeConf]
    faults: tuple[str, ...]
    cluster: Scenario
    scenario: Scenario
    conf: CorosyncConf
    findings: list[Finding] = field(default_factory=list)

    def list_due_repetitions(self) -> range:
        is_due = not self.runs or needs_repeat(self.runs)
        return range(len(self.runs), len(self.runs) + is_due)

    def create_trial(self, repetition: int) -> Trial[Outcome]:
        return Trial(dump_scenario(self.scenario), repetition, measure_outcome, has_recovered)

    def add_run(self, run: Outcome) -> None:
        """Accept and judge the result of the next run."""
        super().add_run(run)
        hit_votes = sum(self.cast[role].votes for role in self.situation.hits)
        all_votes = self.conf.node_votes + (self.conf.quorum.device or 0)
        is_majority = 2 * hit_votes > all_votes and 2 * len(self.hit) > len(self.conf.nodes)
        gives_up_majority = self.situation.is_planned and is_majority
        self.findings.append(find_harm(run, self.hit, gives_up_majority=gives_up_majority))

    @property
    def hit(self) -> list[str]:
        """The names of the nodes that fail or reboot."""
        return [self.cast[role].name for role in self.situation.hits]

    @property
    def finding(self) -> Finding:
        """The worst finding. This requires a finished run."""
        return max(self.findings, key=lambda finding: finding.severity)

    @property
    def worst_run(self) -> Outcome:
        """The outcome of the first run that has the worst finding."""
        return self.runs[self.findings.index(self.finding)]

    @property
    def worst_scenario(self) -> Scenario:
        """The scenario that reproduces the worst run up to its end, or the first run if none has finished."""
        if not self.runs:
            end_ns = find_faults_end_ns(self.scenario.interventions) + MAX_SETTLING_NS
            return replace(self.scenario, stop_after=Duration(end_ns))
        scenario = vary_scenario(self.scenario, self.findings.index(self.finding))
        return replace(scenario, stop_after=Duration(round(self.worst_run.duration_s * SECOND)))

    @property
    def answer(self) -> Outcome:
        """The outcome of the first run, with a verdict that is based on all runs."""
        return conclude(self.scenario, self.runs)

    @property
    def similar_runs(self) -> list[tuple[Outcome, Finding]]:
        """The runs that had the same kind of harm as the worst one, each with its finding."""
        level = self.finding.level
        return [(run, finding) for run, finding in zip(self.runs, self.findings, strict=True) if finding.level == level]


class Row(NamedTuple):
    """A situation on one cluster. It has one check, or one for each kind of disk."""

    situation: Situation
    checks: tuple[Check, ...]

    @property
    def worst(self) -> Check | None:
        """The check with the worst finding, or None until a run has finished."""
        started = (check for check in self.checks if check.runs)
        return max(started, key=lambda check: check.finding.severity, default=None)

    @property
    def is_final(self) -> bool:
        """Whether no more runs will follow."""
        return all(check.is_final for check in self.checks)

    @property
    def is_complete(self) -> bool:
        """Whether all runs have finished, and none was abandoned."""
        return all(check.is_complete for check in self.checks)


class CheckStore:
    """Creates rows, and reuses their checks. A change that was tried for a row is then known for the next checkup."""

    def __init__(self) -> None:
        self._checks: dict[Hashable, Check] = {}

    def create_row(self, situation: Situation, cluster: Scenario) -> Row:
        """Return the row of a situation. It has no checks if the situation can't occur in the cluster."""
        conf = build_cluster_conf(cluster)
        checks = []
        for cast in list_casts(situation, cluster, conf):
            check = _create_check(situation, cast, cluster, conf)
            is_valid = not any(iter_scenario_errors(check.scenario, conf))
            if is_valid and not any(iter_inapplicable_interventions(check.scenario, conf)):
                checks.append(self._checks.setdefault(_identify(check.scenario, conf), check))
        return Row(situation, tuple(checks))


def _identify(scenario: Scenario, conf: CorosyncConf) -> Hashable:
    """Return a key that two scenarios share if they behave identically.

    A scenario isn't hashable, and its TOML differs if a default was set explicitly. That matters for only two fields.
    """
    return repr(scenario), scenario.has_stop_time, scenario.start.get_stagger_ns(len(conf.nodes))


def _create_check(situation: Situation, cast: Mapping[str, NodeConf], cluster: Scenario, conf: CorosyncConf) -> Check:
    nodeids = {role: node.nodeid for role, node in cast.items()}
    faults = tuple(text.format_map(nodeids) for text in situation.faults)
    actions = tuple(
        build_intervention(kind, {"at": str(READY_TIME), **fields}, build_node_infos(conf))
        for kind, fields in map(split_fault, faults)
    )
    return Check(situation, cast, faults, cluster, replace(cluster, interventions=actions), conf)
