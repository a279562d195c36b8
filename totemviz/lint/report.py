"""Builds the report on a corosync.conf: fault tolerance, effective timeouts, votes, and warnings.

Each number comes from one of corosync's formulas, and the report shows the calculation so that an admin can follow it.
"""

import codecs
from collections.abc import Iterator, Sequence

import msgspec

from totemviz.fileio.input_streams import InputSource
from totemviz.formatting import format_count
from totemviz.grouping import group_by
from totemviz.lint.conf_queries import is_proxmox, list_link_settings
from totemviz.lint.fault_tolerance import describe_fault_tolerance
from totemviz.lint.fixes import flatten_edits
from totemviz.lint.general_rules import check_general_rules
from totemviz.lint.link_rules import check_links
from totemviz.lint.quorum_rules import VoteSummary, calculate_votes, check_quorum
from totemviz.lint.timeouts import HA_LIMIT_MS, Timeout, calculate_recovery_times_ms, list_timeouts
from totemviz.lint.warning import LintSeverity, LintWarning
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, parse_leniently
from totemviz.protocols.corosync.conf_parser import StrayLineError
from totemviz.protocols.corosync.conf_versions import find_version_errors
from totemviz.protocols.totem.config import DEFAULT_TOKEN_COEFFICIENTS_MS
from totemviz.recording.inputs import Inputs
from totemviz.report.document import Report, ReportItem, ReportSection, make_bullet_section
from totemviz.report.pve_manual import cite_manual

type Finding = dict[str, object]
"""An error or a warning, as it appears in the JSON output."""

MAX_FORUM_WARNINGS = 4
"""Maximum number of warnings in the abridged report, which is meant for a forum post."""
TABLE_CLUSTER_SIZES = (3, 5, 8, 12, 16, 20, 24, 32)

_LABEL_WIDTH = 22  # The width of the first column in the tables of timeouts.
_BYTE_ORDER_MARKS = (codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
_ENCODING_WARNING = (
    "Corosync can't read this file, because it is in UTF-16 or has a byte order mark. Before you copy it to a node, "
    "save it as plain UTF-8."
)
_FRAGMENT_NOTE = (
    "The text has no nodelist, so it seems to quote only a part of corosync.conf. The timeouts and the votes depend on "
    "the nodes. To check them, run `totemviz lint FILE` on the whole file."
)
_VERSION_REJECTION = "Current versions of corosync don't start with this file, although older versions might."
_SIMULATION_HINT = "To find out which everyday faults this cluster survives, run `totemviz checkup --conf FILE`."


class LintReport(Report, frozen=True, kw_only=True):
    """A report on corosync.conf files, with the `findings` of its JSON output, and whether any is a fatal error."""

    findings: Sequence[Finding] = ()
    has_errors: bool = False


def lint_conf(conf: CorosyncConf) -> list[LintWarning]:
    """Run all lint rules on a configuration and return their warnings, most severe first."""
    warnings = [*check_general_rules(conf), *check_quorum(conf), *check_links(conf)]
    return sorted(warnings, key=lambda warning: list(LintSeverity).index(warning.severity))


def lint_inputs(inputs: Inputs) -> LintReport:
    """Return the report on the corosync.conf files among the inputs. If they differ, each gets its own part.

    Raises:
        UserError: A file can't be parsed at all.
        OSError: A file can't be read.
    """
    copies_by_text = group_by(inputs.conf_texts, lambda source: inputs.conf_texts[source])
    reports = {copies[0]: _lint_text(text, copies[0]) for text, copies in copies_by_text.items()}
    report = _combine_reports(reports) if len(reports) > 1 else next(iter(reports.values()))
    damage = (str(warning) for warning in inputs.warnings if warning.is_damage)
    return msgspec.structs.replace(report, warnings=(*report.warnings, *damage))


def _lint_text(text: str, source: InputSource) -> LintReport:
    try:
        report = build_lint_report(*parse_leniently(text, source.name))
    except StrayLineError as error:
        is_quoted_part = "totem" in text and "nodelist" not in text  # Forum posts often quote only the totem section.
        if not is_quoted_part:
            raise
        fields = {"headline": _FRAGMENT_NOTE, "findings": []}
        return LintReport(headline=_FRAGMENT_NOTE, sections=(), json_fields=fields, warnings=(str(error),))
    if source.first_block.startswith(_BYTE_ORDER_MARKS):
        return msgspec.structs.replace(report, warnings=(f"{source.name}: {_ENCODING_WARNING}",))
    return report


def _combine_reports(reports: dict[InputSource, LintReport]) -> LintReport:
    """Return one report that has the reports on several files, starting with those that have errors."""
    headlines = []
    sections: list[ReportSection] = []
    findings = []
    for source, report in sorted(reports.items(), key=lambda pair: not pair[1].has_errors):
        name = source.name
        headlines.append(f"{name}: {report.headline}")
        sections += (msgspec.structs.replace(part, title=f"{name}: {part.title}") for part in report.sections)
        findings += [{**finding, "file": name} for finding in report.findings]
    headline = " ".join(headlines)
    return LintReport(
        headline=headline,
        sections=tuple(sections),
        json_fields={"headline": headline, "findings": findings},
        warnings=tuple(warning for report in reports.values() for warning in report.warnings),
        findings=findings,
        has_errors=any(report.has_errors for report in reports.values()),
    )


def build_lint_report(conf: CorosyncConf, errors: Sequence[ConfError] = ()) -> LintReport:
    """Build the report on a corosync.conf.

    Args:
        conf: The parsed file. If the file has errors, this is what its author probably intended.
        errors: The errors that the parser found, for which corosync would refuse to start.
    """
    depends_on_version = not errors
    errors = (*errors, *find_version_errors(conf))
    warnings = lint_conf(conf)
    verdicts = list(_summarize_failures(conf))
    if errors:
        headline = _VERSION_REJECTION if depends_on_version else _describe_rejection(warnings)
        warnings = _drop_distracting_warnings(warnings)
    else:
        headline = " ".join(verdicts)

    error_section = make_bullet_section("Errors", _group_errors(errors))
    recommendations = tuple(map(_make_recommendation, warnings))
    if not warnings and not errors:
        recommendations = (ReportItem("No risky settings were found."),)

    sections = []
    if errors:
        sections += [error_section, make_bullet_section("After you fix the errors", verdicts)]
    sections.append(ReportSection("Recommendations", recommendations))
    if warnings or errors:
        sections.append(_make_edit_section(conf, has_errors=bool(errors)))
    if not errors:
        sections.append(make_bullet_section("Try it", [_SIMULATION_HINT]))

    findings = _list_findings(errors, warnings)
    votes = calculate_votes(conf)
    timeouts = list(list_timeouts(conf))
    recovery_times_ms = {
        coefficient_ms: calculate_recovery_times_ms(conf, coefficient_ms)
        for coefficient_ms in DEFAULT_TOKEN_COEFFICIENTS_MS
    }
    sections += _iter_detail_sections(conf, votes, timeouts, recovery_times_ms)
    return LintReport(
        headline=headline,
        sections=tuple(sections),
        short_sections=(
            error_section,
            ReportSection("Recommendations", recommendations[:MAX_FORUM_WARNINGS]),
        ),
        json_fields={
            "headline": headline,
            "findings": findings,
            "verdicts": verdicts,
            "timeouts_ms": {timeout.name: timeout.value_ms for timeout in timeouts},
            "dead_node_out_ms": conf.totem.failure_detection_ms,
            "dead_node_out_ms_by_coefficient_and_size": recovery_times_ms,
            "quorum": msgspec.to_builtins(votes),
        },
        host_names=tuple(node.name for node in conf.nodes),
        findings=findings,
        has_errors=bool(errors),
    )


def _describe_rejection(warnings: Sequence[LintWarning]) -> str:
    if any(warning.topic == "corosync_2" for warning in warnings):
        return "Corosync 3 doesn't start with this file, which was written for corosync 2."
    return "Corosync 3 doesn't start with this file."


def _drop_distracting_warnings(warnings: Sequence[LintWarning]) -> list[LintWarning]:
    """Return only the warnings that are useful while the file still has errors.

    For example, an error can hide a redundant link and cause a false warning.
    """
    return [
        warning for warning in warnings if warning.severity is not LintSeverity.NOTE and warning.topic != "one_link"
    ]


def _make_recommendation(warning: LintWarning) -> ReportItem:
    text = f"line {warning.line}: {warning.text}" if warning.line else warning.text
    return ReportItem(text, f"{warning.severity}:")


def _make_finding(kind: str, place: str, text: str) -> Finding:
    return {"kind": kind, "nodes": [], "at": place, "text": text}


def _list_findings(errors: Sequence[ConfError], warnings: Sequence[LintWarning]) -> list[Finding]:
    """Return the errors and the warnings as they appear in the JSON output."""
    findings = [_make_finding("refused", f"line {error.line}", error.message) for error in errors]
    for warning in warnings:
        place = f"line {warning.line}" if warning.line else ""
        finding = _make_finding(warning.topic, place, warning.text)
        finding["weight"] = warning.severity
        finding["changes"] = flatten_edits(warning.edits)
        findings.append(finding)
    return findings


def _summarize_failures(conf: CorosyncConf) -> Iterator[str]:
    """Yield sentences about which failures the cluster survives, and how long it takes to recover."""
    yield from describe_fault_tolerance(conf)
    if len(conf.nodes) > 1 and conf.has_quorum:
        action = "write to /etc/pve" if is_proxmox(conf) else "send a message"
        yield (
            f"If a node fails without warning, it is removed after {conf.totem.failure_detection_ms / 1000:.1f} s. "
            f"Until then, no node can {action}."
        )


def _make_edit_section(conf: CorosyncConf, *, has_errors: bool) -> ReportSection:
    """Return the section that states the risk of editing the file, and where the procedure is documented."""
    risk = (
        "Don't restart corosync on any node until the file is fixed."
        if has_errors
        else "A mistake in this file can split the cluster, and some changes take effect only when corosync restarts."
    )
    if is_proxmox(conf):
        reference = cite_manual("not_quorate" if has_errors else "edit_conf")
    else:
        reference = "All nodes need the same file. See corosync.conf(5) and the manual of your distribution."
    return ReportSection("Before you edit the file", (ReportItem(f"{risk} {reference}"),))


def _group_errors(errors: Sequence[ConfError]) -> Iterator[str]:
    """Yield one message for each distinct error, listing all lines on which it occurs."""
    by_reason = group_by(errors, lambda error: error.reason)
    for reason, group in by_reason.items():
        lines = sorted(error.line for error in group)
        has_one_subject = len({error.subject for error in group}) == 1
        message = group[0].message if has_one_subject else reason
        yield f"{'line' if len(lines) == 1 else 'lines'} {', '.join(map(str, lines))}: {message}"


def _iter_detail_sections(
    conf: CorosyncConf, votes: VoteSummary, timeouts: list[Timeout], recovery_times_ms: dict[int, dict[int, int]]
) -> Iterator[ReportSection]:
    """Yield the sections that follow the advice. `recovery_times_ms` is keyed by coefficient, then by node count."""
    ignored_lines = (f"line {warning.line}: {warning.message}" for warning in conf.warnings)
    yield make_bullet_section("Lines that corosync ignores or might misread", ignored_lines)
    yield ReportSection("Overview", table=tuple(_format_overview(conf)))
    yield ReportSection("Links", table=tuple(_format_link_table(conf)))
    if conf.has_quorum:
        yield ReportSection("Votes", table=tuple(_format_vote_table(conf, votes)))
    timeout_table = tuple(
        f"{name:<{_LABEL_WIDTH}}{value_ms:>7} ms  {calculation}" for name, value_ms, calculation in timeouts
    )
    yield ReportSection("Effective timeouts", table=timeout_table)
    recovery_table = tuple(_format_recovery_table(recovery_times_ms))
    yield ReportSection("Time to remove a failed node, in seconds, by cluster size", table=recovery_table)


def _format_recovery_table(recovery_times_ms: dict[int, dict[int, int]]) -> Iterator[str]:
    yield f"{'nodes':<{_LABEL_WIDTH}}" + "".join(f"{nodes:>6}" for nodes in TABLE_CLUSTER_SIZES)
    for coefficient, times_ms in recovery_times_ms.items():
        times = (f"{times_ms[nodes] / 1000:.1f}" if nodes in times_ms else "-" for nodes in TABLE_CLUSTER_SIZES)
        yield f"token_coefficient {coefficient}".ljust(_LABEL_WIDTH) + "".join(f" {time:>5}" for time in times)
    all_times_ms = [time_ms for times_ms in recovery_times_ms.values() for time_ms in times_ms.values()]
    if max(all_times_ms, default=0) > HA_LIMIT_MS:
        yield f"Above {HA_LIMIT_MS // 1000} s, nodes with active HA can be fenced before the cluster recovers."


def _format_overview(conf: CorosyncConf) -> Iterator[str]:
    name = conf.cluster_name or "(no cluster_name)"
    encrypted = "encrypted" if conf.encrypted else "not encrypted"
    yield f"{conf.path}: cluster {name}, config_version {conf.config_version}"
    nodes = format_count(len(conf.nodes), "node")
    links = format_count(len(conf.links), "link")
    yield f"{nodes}, {conf.transport.value}, {links}, {encrypted}"
    yield f"This report applies to corosync 3{' (Proxmox VE 6 and later)' if is_proxmox(conf) else ''}."


def _format_link_table(conf: CorosyncConf) -> Iterator[str]:
    for settings in list_link_settings(conf):
        role = "active" if settings.is_active else "standby"
        endpoint = f"{settings.addresses[0]}: {settings.protocol} port {settings.port}"
        yield f"link {settings.link}  {endpoint}, priority {settings.priority}, {role}"
    if len(conf.nodes) > 1:
        yield "Keep storage and backup traffic off the corosync network."
        yield "On an LACP bond, set bond-lacp-rate fast on both the node and the switch."


def _format_vote_table(conf: CorosyncConf, votes: VoteSummary) -> Iterator[str]:
    voters = []  # Each row is (label, name, votes).
    for node in conf.nodes:
        nodeid = "?" if node.nodeid_generated else node.nodeid
        voters.append((f"node {nodeid}", node.name, node.votes))
    if conf.quorum.device is not None:
        voters.append(("-", "QDevice", conf.quorum.device))
    width = max(len(name) for _, name, _ in voters)
    for label, name, count in voters:
        yield f"{label:<11} {name:<{width}}{count:>5}"
    is_lowered_by_two_node = votes.quorum == 1 and votes.expected > 1
    explanation = "two_node" if is_lowered_by_two_node else f"{votes.expected} / 2 + 1"
    yield f"Total: {votes.total}, expected: {votes.expected}, needed for quorum: {votes.quorum} ({explanation})"
    if conf.quorum.two_node and votes.quorum > 1:
        yield "With two_node, a partition of one or two nodes needs only 1 vote."
