"""`checkup`, which tries everyday situations on a cluster, and the form in which scripts get its results."""

import os
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from totemviz.api.commands import format_command
from totemviz.api.keywords import create_options
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.errors import UserError
from totemviz.fileio.atomic import write_atomic
from totemviz.jobs import run_job
from totemviz.model.outcomes.outcome import Outcome
from totemviz.report.renderers import render_text
from totemviz.session.checkup import text
from totemviz.session.checkup.changes import BETTER_DISK, Change
from totemviz.session.checkup.checks import Row
from totemviz.session.checkup.checkup import Checkup, Remedy
from totemviz.session.checkup.report import build_report, iter_warnings
from totemviz.session.cluster_facts import describe_disks, extract_cluster
from totemviz.sim.scenario import Scenario


class SituationResult(msgspec.Struct, frozen=True, kw_only=True):
    """A row of a checkup, which is the worst run of one situation.

    Attributes:
        name: One of `switch`, `two-reboots`, `backup`, `power-loss`, `hung-disk`, `cable`, `reboot`, and `qnetd`.
        title: The label of the row.
        result: What happened, in the words of the row.
        reach: `spreads` if healthy nodes were harmed, and otherwise `no_node_left`, `expected`, or `no_harm`.
        harm: The worst harm, which is `broken_guarantee`, `fenced`, `close_call`, `no_quorum`, `offline`,
            `token_wait`, `hang`, or `none`.
        nodes: The nodes that suffered this harm.
        is_final: Whether all runs have finished.
        faults: The faults, as for `simulate`.
        command: The `totemviz run` command that simulates the situation. With `--headless`, it prints the same verdict.
            It is None if options can't select the cluster, as for a saved run with faults of its own, a share string
            (which might contain keys), or nodes that the checkup has renamed to hide their addresses.
        outcome: The first run and the verdict over all runs. Each run ends as soon as the cluster has recovered.
    """

    name: str
    title: str
    result: str
    reach: str
    harm: str
    nodes: tuple[str, ...]
    is_final: bool
    faults: tuple[str, ...]
    command: str | None
    outcome: Outcome


class RemedyResult(msgspec.Struct, frozen=True, kw_only=True):
    """A change that has reduced the harm in a simulation.

    Attributes:
        name: One of `link`, `qdevice`, `disk`, and `disarm`.
        title: The change as an instruction.
        situations: The situations in which it helped, with their results after the change.
    """

    name: str
    title: str
    situations: tuple[SituationResult, ...]


class CheckupResult:
    """The result of `checkup`. Printing it shows the report of `totemviz checkup`.

    Attributes:
        summary: A text that counts the situations that stopped guests, and those with unexpected harm.
        is_complete: Whether all runs have finished.
        warnings: Why results are missing or might mislead.
        remedies: The changes that helped, beginning with the one that removed the most harm.
        situations: The situations, the worst first.
        assumptions: What the checkup has assumed.
        not_modeled: What matters on a real cluster, but isn't simulated.
        unsupported: What Proxmox VE doesn't support in this cluster.
    """

    def __init__(self, state: Checkup, options: ClusterOptions) -> None:
        self._state = state
        self.summary = text.describe_headline(state)
        self.is_complete = state.is_complete
        self.warnings = tuple(iter_warnings(state))
        self.remedies = tuple(_convert_remedy(state, remedy, options) for remedy in state.rank_remedies())
        self.situations = tuple(_convert_row(row, options) for row in state.rank_rows() if row.worst)
        self.unsupported, self.assumptions, self.not_modeled = text.list_caveats(state)

    def save(self, path: str | os.PathLike[str]) -> None:
        """Write the self-contained HTML page. An existing file is replaced.

        Raises:
            OSError: The file can't be written.
        """
        from totemviz.views.checkup.page import render_page_job  # noqa: PLC0415 - the views are slow to import

        write_atomic(Path(path), run_job(render_page_job(self._state)))

    def __str__(self) -> str:
        return "\n".join(render_text(build_report(self._state)))

    __repr__ = __str__  # A notebook shows the result of `checkup` in this way.


def checkup(scenario: str | os.PathLike[str] | None = None, **cluster: Any) -> CheckupResult:
    """Simulate everyday situations on a cluster, and then the changes that might reduce their harm.

    The runs use all CPUs, so on macOS and Windows, a script must call this function below
    `if __name__ == "__main__":`.

    Args:
        scenario: A scenario file or a saved run, as for `simulate`. Its faults are left out.
        **cluster: The other arguments of `simulate`, such as `nodes` and `disks`, except `faults` and `shift`.

    Raises:
        UserError: An argument is invalid or conflicts with another one, or a file has invalid content.
        OSError: A file can't be read.
    """
    if not cluster.keys().isdisjoint(("faults", "shift")):
        raise UserError("A checkup chooses its own faults. Remove faults and shift, or use simulate.")
    options = create_options(scenario, **cluster)
    state = Checkup(extract_cluster(*build_scenario(options)))
    for _ in state.iter_runs():
        pass
    return CheckupResult(state, options)


def _convert_row(row: Row, options: ClusterOptions) -> SituationResult:
    check = row.worst
    assert check is not None
    return SituationResult(
        name=row.situation.name,
        title=row.situation.title,
        result=text.describe_result(row),
        reach=check.finding.reach.name.lower(),
        harm=check.finding.harm.name.lower(),
        nodes=check.finding.nodes,
        is_final=row.is_complete,
        faults=check.faults,
        command=format_command(options, check.faults) if _selects(options, check.cluster) else None,
        outcome=check.answer,
    )


def _selects(options: ClusterOptions, cluster: Scenario) -> bool:
    """Return whether `totemviz run` would simulate just this cluster with these options."""
    if not all(name is None or os.path.isfile(name) for name in (options.conf, options.scenario)):
        return False
    try:
        scenario, conf = build_scenario(options)
    except UserError, OSError:
        return False
    selected = extract_cluster(scenario, conf)
    # The same disks can be listed in different ways.
    is_same = describe_disks(selected) == describe_disks(cluster) and replace(selected, disks=cluster.disks) == cluster
    return is_same and not (scenario.interventions or scenario.saved_session.branches[1:])


def _convert_remedy(state: Checkup, remedy: Remedy, options: ClusterOptions) -> RemedyResult:
    options = _add_change(options, remedy.change)
    situations = tuple(_convert_row(attempt.after, options) for attempt in remedy.attempts)
    return RemedyResult(
        name=remedy.change.kind, title=text.describe_change(state, remedy.change), situations=situations
    )


def _add_change(options: ClusterOptions, change: Change) -> ClusterOptions:
    match change.kind:
        case "link":
            return options._replace(links=2)
        case "qdevice":
            return options._replace(qdevice=True)
        case "disk":
            return options._replace(disk=(*options.disk, *(f"{nodeid}={BETTER_DISK}" for nodeid in change.nodeids)))
        case "disarm":
            return options
