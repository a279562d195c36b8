"""Arranges the results of a checkup as a report, which the shell prints and the app shows on request."""

from collections.abc import Iterator
from itertools import groupby

from totemviz.grouping import group_by
from totemviz.model.narration.formatting import name_nodes
from totemviz.report.document import Report, ReportItem, ReportSection, make_bullet_section
from totemviz.report.pve_manual import MANUAL_SECTIONS, cite_manual
from totemviz.session.checkup import text
from totemviz.session.checkup.checks import Row
from totemviz.session.checkup.checkup import Checkup, Remedy
from totemviz.session.checkup.findings import Reach
from totemviz.session.cluster_facts import describe_disks, list_all_facts


def build_report(checkup: Checkup) -> Report:
    """Return the cluster, the changes that helped, the situations, and the method. The report has no JSON fields."""
    cluster = [", ".join(list_all_facts(checkup.simulated_cluster)), *list_disks(checkup)]
    remedies = tuple(_describe_remedy(checkup, *numbered) for numbered in enumerate(checkup.rank_remedies(), 1))
    groups = [
        ReportSection(text.REACH_HEADINGS[reach], tuple(_describe_row(checkup, row) for row in rows))
        for reach, rows in groupby(checkup.rank_rows(), text.get_reach)
    ]
    sections = (
        make_bullet_section("The change", filter(None, [text.describe_effect(checkup), *text.list_effects(checkup)])),
        ReportSection(
            text.get_remedies_heading(checkup), remedies or (ReportItem(text.describe_lack_of_remedies(checkup)),)
        ),
        *groups,
        make_bullet_section("The cluster", filter(None, [*cluster, text.describe_differences(checkup)])),
        make_bullet_section("What was tried", [text.METHOD, text.DEFINITIONS, *text.list_caveats(checkup).describe()]),
    )
    return Report(
        headline=text.describe_headline(checkup),
        sections=sections,
        json_fields={},
        host_names=tuple(node.name for node in checkup.conf.nodes),
        warnings=tuple(iter_warnings(checkup)),
    )


def list_disks(checkup: Checkup) -> list[str]:
    """Return a phrase for each kind of disk, such as `pve1 and pve2: PLP SSD, ZFS`."""
    disks = describe_disks(checkup.simulated_cluster)
    return [f"{name_nodes(names)}: {disk}" for disk, names in group_by(disks, disks.get).items()]


def iter_warnings(checkup: Checkup) -> Iterator[str]:
    """Yield the reasons why results are missing, or can't be blamed on the situations."""
    conf = checkup.conf
    if not conf.has_quorum or 2 * (conf.node_votes + (conf.quorum.device or 0)) <= conf.expected_votes:
        yield "The nodes lack quorum even without a fault. To check the corosync.conf, run totemviz lint."
    if checkup.cluster.start.database_compressed:
        yield (
            "A cluster from a config.db is simulated without HA or background writes, so this checkup can't show "
            "fencing or the effects of a slow disk."
        )
    if any(check.error for check in checkup.list_checks()):
        yield "Some runs were too long to simulate, so some problems or helpful changes might be missing."
    if not checkup.is_final:
        yield "This checkup isn't finished, so some problems or helpful changes might be missing."


def _describe_remedy(checkup: Checkup, number: int, remedy: Remedy) -> ReportItem:
    change = remedy.change
    results = map(text.describe_improvement, remedy.attempts)
    manual = [cite_manual(change.kind)] if change.kind in MANUAL_SECTIONS else []
    return ReportItem("\n".join([f"{text.describe_change(checkup, change)}.", *results, *manual]), f"{number}.")


def _describe_row(checkup: Checkup, row: Row) -> ReportItem:
    lines = [f"{row.situation.title}: {text.describe_result(row)}."]
    if before := text.describe_previous_result(checkup, row):
        lines.append(f"Before the change: {before}.")
    lines.append(" ".join(filter(None, [text.describe_story(row), *text.list_remarks(checkup, row)])))
    if row.worst is not None and row.worst.finding.reach is Reach.SPREADS:
        lines.append(row.worst.worst_run.summary)
    return ReportItem("\n".join(lines), "-")
