"""Builds the report on a corosync.conf: fault tolerance, effective timeouts, votes, and warnings.

Each number comes from one of corosync's formulas, and the report shows the calculation so that an admin can follow it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.filetypes import detect_encoding
from totemviz.fileio.input_streams import InputSource
from totemviz.formatting import format_count
from totemviz.grouping import group_by
from totemviz.lint.fault_tolerance import describe_fault_tolerance
from totemviz.lint.fixes import flatten_edits
from totemviz.lint.general_rules import WATCHDOG_MS, check_general_rules, is_proxmox
from totemviz.lint.link_rules import check_links, list_link_settings
from totemviz.lint.quorum_rules import VoteSummary, calculate_votes, check_quorum
from totemviz.lint.warning import LintSeverity, LintWarning
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, count_address_only_nodes, parse_leniently
from totemviz.protocols.totem.config import DEFAULT_TOKEN_COEFFICIENTS_MS, TOTEM_KEYS, TotemConfig, Transport
from totemviz.recording.inputs import read_conf_text
from totemviz.report.document import Report, ReportItem, ReportSection, make_bullet_section
from totemviz.report.pve_manual import cite_manual

DEFAULT_PONG_COUNT = 2
MAX_FORUM_WARNINGS = 4
"""Maximum number of warnings in the abridged report."""
TABLE_CLUSTER_SIZES = (3, 5, 8, 12, 16, 20, 24, 32)
_OVERFLOW_NOTE = ", which overflows"
_FORMULA_INPUT_KEYS = ("token", "token_warning")
"""Keys whose configured value is an input to a formula rather than the effective value."""


def lint_conf(conf: CorosyncConf) -> list[LintWarning]:
    """Run all lint rules on a configuration and return their warnings, most severe first."""
    warnings = [*check_general_rules(conf), *check_quorum(conf), *check_links(conf)]
    return sorted(warnings, key=lambda warning: list(LintSeverity).index(warning.severity))


_SECTION_START = re.compile(r"^[ \t\ufeff]*\w+[ \t]*\{", re.MULTILINE)
_UNCOMMENTED_TEXT = re.compile(r"^[ \t]*[^#\s]", re.MULTILINE)
_FRAGMENT_NOTE = (
    "The text has no nodelist, so it seems to quote only a part of corosync.conf. The timeouts and the votes depend on "
    "the nodes. To check them, run `totemviz lint FILE` on the whole file."
)


def lint_file(source: InputSource) -> Report:
    """Read a corosync.conf, and return the report on it.

    Raises:
        UserError: The source isn't a corosync.conf, has the wrong encoding, or can't be parsed at all.
        OSError: The source can't be read.
    """
    text = read_conf_text(source)
    if (encoding := detect_encoding(source.first_block)) != "utf-8":
        name = "UTF-16" if encoding == "utf-16" else "UTF-8 with a byte order mark"
        raise UserError(f"{source.name}: The file is in {name}, which corosync can't read. Save it as plain UTF-8.")
    report = build_lint_report(*parse_leniently(text, source.name))
    return msgspec.structs.replace(report, warnings=tuple(map(str, source.warnings)))


def lint_post(source: InputSource) -> Report:
    """Return the report on a corosync.conf that might have other text before and after it, as in a forum post.

    If a post quotes no nodelist, the report only asks for the whole file.

    Raises:
        UserError: The source doesn't contain a corosync.conf that can be parsed.
        OSError: The source can't be read.
    """
    text = read_conf_text(source)
    first_section = _SECTION_START.search(text)
    start = first_section.start() if first_section else 0
    end = text.rfind("}") + 1
    is_complete = end > text.rfind("{")
    if not is_complete or not _UNCOMMENTED_TEXT.search(f"{text[:start]}\n{text[end:]}"):
        return lint_file(source)
    if "nodelist" not in text[start:end]:
        return Report(headline=_FRAGMENT_NOTE, sections=(), json_fields={"headline": _FRAGMENT_NOTE, "findings": []})
    blank_lines = "\n" * text.count("\n", 0, start)  # Keep the line numbers consistent with the post.
    report = build_lint_report(*parse_leniently(f"{blank_lines}{text[start:end]}\n", source.name))
    note = "The text around the configuration was ignored. If it is part of the file, corosync might reject it."
    return msgspec.structs.replace(report, warnings=(*map(str, source.warnings), note))


def _make_finding(kind: str, place: str, text: str) -> dict[str, object]:
    return {"kind": kind, "nodes": [], "at": place, "text": text}


def build_lint_report(conf: CorosyncConf, errors: Sequence[ConfError] = ()) -> Report:
    """Build the report on a corosync.conf.

    Args:
        conf: The parsed file. If the file has errors, this is what its author probably intended.
        errors: The errors for which corosync would refuse to start.
    """
    warnings = lint_conf(conf)
    rejections = tuple(_group_errors(errors))
    votes = calculate_votes(conf)
    timeouts = tuple(list_timeouts(conf))
    sizes = {coefficient: _calculate_recovery_times(conf, coefficient) for coefficient in DEFAULT_TOKEN_COEFFICIENTS_MS}
    answers = [*_summarize_failures(conf)]
    if rejections:
        headline = _describe_rejection(warnings)
        warnings = _drop_distracting_warnings(warnings)
    else:
        headline = " ".join(answers)

    recommendations = tuple(map(_make_recommendation, warnings))
    error_section = make_bullet_section("Errors", rejections)
    if warnings or rejections:
        edit_section = _make_edit_section(conf, has_errors=bool(rejections))
    else:
        edit_section = ReportSection("")
        recommendations = (ReportItem("No risky settings were found."),)
    return Report(
        headline=headline,
        sections=(
            error_section,
            make_bullet_section("After you fix the errors", answers if rejections else ()),
            ReportSection("Recommendations", recommendations),
            edit_section,
            make_bullet_section(
                "Try it",
                () if rejections else ("To simulate failures in this cluster, run `totemviz run --conf FILE`.",),
            ),
            make_bullet_section(
                "Lines that corosync ignores or might misread",
                (f"line {warning.removeprefix(f'{conf.path}:')}" for warning in conf.warnings),
            ),
            ReportSection("Overview", table=tuple(_format_overview(conf))),
            ReportSection("Links", table=tuple(_format_link_table(conf))),
            ReportSection("Votes", table=tuple(_format_vote_table(conf, votes)) if conf.has_quorum else ()),
            ReportSection(
                "Effective timeouts",
                table=tuple(f"{key:<22}{ms:>7} ms  {explanation}" for key, ms, explanation in timeouts),
            ),
            ReportSection(
                "Time to remove a failed node, in seconds, by cluster size", table=tuple(_format_recovery_table(sizes))
            ),
        ),
        short_sections=(
            error_section,
            ReportSection("Recommendations", recommendations[:MAX_FORUM_WARNINGS]),
        ),
        json_fields={
            "headline": headline,
            "findings": _list_findings(errors, warnings),
            "verdicts": answers,
            "timeouts_ms": {name: ms for name, ms, _ in timeouts},
            "dead_node_out_ms": conf.totem.failure_detection_ms,
            "dead_node_out_ms_by_coefficient_and_size": sizes,
            "quorum": msgspec.to_builtins(votes),
        },
        host_names=tuple(node.name for node in conf.nodes),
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


def _list_findings(errors: Sequence[ConfError], warnings: Sequence[LintWarning]) -> list[dict[str, object]]:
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
    # Strip the key before the message. The suggested fix can quote a line that contains a colon.
    by_reason = group_by(errors, lambda error: re.split(r": (?=[^']*\Z)", error.message)[-1])
    for reason, group in by_reason.items():
        if len(group) == 1:
            yield f"line {group[0].line}: {group[0].message}"
        else:
            yield f"lines {', '.join(str(error.line) for error in group)}: {reason}"


def list_timeouts(conf: CorosyncConf) -> Iterator[tuple[str, int, str]]:
    """Yield each timeout that results from a corosync.conf, in the order in which corosync calculates them.

    Yields:
        A tuple of (name, milliseconds, calculation), such as `("consensus", 3600, "1.2 x 3000")`.
    """
    totem = conf.totem
    nodes = len(conf.nodes) + count_address_only_nodes(conf.tree)
    token = totem.token_ms
    explanation = f"{totem.token_base_ms} + ({nodes} - 2) x {totem.token_coefficient_ms}"
    explanation = explanation if nodes > 2 else "no coefficient with 1 or 2 nodes"
    if totem.has_token_overflow:
        explanation += _OVERFLOW_NOTE
    warning_note = _OVERFLOW_NOTE if totem.token_warning_ms < token * totem.token_warning_percent // 100 else ""
    consensus_note = _OVERFLOW_NOTE if totem.consensus_ms < int(token * 1.2) else ""
    computed = {
        "token": (token, explanation if 0 in conf.links else "no coefficient without ring0_addr"),
        "token_warning": (totem.token_warning_ms, f"{totem.token_warning_percent} % of {token}{warning_note}"),
        "token_retransmit": (
            totem.token_retransmit_ms,
            f"{token} / ({totem.token_retransmits_before_loss_const} + 0.2)",
        ),
        "hold": (totem.hold_ms, f"0.8 x {totem.token_retransmit_ms} - 10"),
        "join": (totem.join_ms, "default"),
        "consensus": (totem.consensus_ms, f"1.2 x {token}{consensus_note}"),
    }
    for key, (ms, formula) in computed.items():
        entry = conf.tree.get_effective_entry("totem", key)
        if entry is None or (int(entry.value) == 0 and TOTEM_KEYS[key].zero_is_default):
            yield key, ms, formula
        else:
            yield key, ms, f"{formula if key in _FORMULA_INPUT_KEYS else 'as set'} (line {entry.line})"
    if conf.transport is Transport.KNET:
        yield from _iter_link_timeouts(conf)
    watchdog = f"; the watchdog expires at {WATCHDOG_MS}" if is_proxmox(conf) else ""
    yield "failed node removed", totem.failure_detection_ms, f"{token} + {totem.consensus_ms}{watchdog}"


def _iter_link_timeouts(conf: CorosyncConf) -> Iterator[tuple[str, int, str]]:
    token = conf.totem.token_ms
    for link in conf.links:
        keys = {entry.key: entry for entry in conf.get_interface_section(link).entries if entry.value.strip("+0")}
        pongs = int(keys["knet_pong_count"].value) if "knet_pong_count" in keys else DEFAULT_PONG_COUNT
        if entry := keys.get("knet_ping_timeout"):
            yield f"link {link} is down after", int(entry.value), f"as set (line {entry.line})"
        else:
            yield f"link {link} is down after", token // pongs, f"{token} / {pongs}"


def _calculate_recovery_times(conf: CorosyncConf, coefficient: int) -> dict[int, int]:
    """Return token plus consensus in milliseconds for 3 to 32 nodes, by node count.

    All other settings come from the file. Sizes that corosync would reject are left out.
    """
    configured = {key: int(entry.value) for key in TOTEM_KEYS if (entry := conf.tree.get_effective_entry("totem", key))}
    times_ms = {}
    for nodes in range(3, 33):
        with suppress(ValueError):
            times_ms[nodes] = TotemConfig.derive(
                nodes, configured | {"token_coefficient": coefficient}
            ).failure_detection_ms
    return times_ms


def _format_recovery_table(sizes: dict[int, dict[int, int]]) -> Iterator[str]:
    yield f"{'nodes':<22}" + "".join(f"{nodes:>6}" for nodes in TABLE_CLUSTER_SIZES)
    for coefficient, times_ms in sizes.items():
        times = (f"{times_ms[nodes] / 1000:.1f}" if nodes in times_ms else "-" for nodes in TABLE_CLUSTER_SIZES)
        yield f"token_coefficient {coefficient:<4}" + "".join(f" {time:>5}" for time in times)
    if any(ms >= WATCHDOG_MS for times_ms in sizes.values() for ms in times_ms.values()):
        yield f"At {WATCHDOG_MS // 1000} s or more, nodes with active HA are fenced before the cluster recovers."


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
    device = [("-", "QDevice", conf.quorum.device)] if conf.quorum.device is not None else []
    voters = [
        *((f"node {'?' if node.nodeid_generated else node.nodeid}", node.name, node.votes) for node in conf.nodes),
        *device,
    ]
    width = max(len(name) for _, name, _ in voters)
    for label, name, count in voters:
        yield f"{label:<11} {name:<{width}}{count:>5}"
    explanation = "two_node" if votes.quorum == 1 and votes.expected > 1 else f"{votes.expected} / 2 + 1"
    yield f"Total: {votes.total}, expected: {votes.expected}, needed for quorum: {votes.quorum} ({explanation})"
    if conf.quorum.two_node and votes.quorum > 1:
        yield "With two_node, a partition of one or two nodes needs only 1 vote."
