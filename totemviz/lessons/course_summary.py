"""The summaries that are shown at the end of the first track and at the end of the course."""

from __future__ import annotations

import tomllib
from itertools import zip_longest
from pathlib import Path
from textwrap import wrap

from totemviz.lint.fault_tolerance import describe_fault_tolerance
from totemviz.lint.quorum_rules import calculate_votes
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.recording.logs.line_reader import JOURNALCTL_COMMAND
from totemviz.report.document import Report, ReportSection, make_bullet_section

_TEXTS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


def format_first_track_summary(width: int) -> list[str]:
    """Return the summary of the first track, wrapped to `width` cells.

    The summary compares popular claims with what the learner saw, and then suggests what to do next.
    """
    summary = _TEXTS["first_track"]
    claim_width = width * 9 // 20
    finding_width = width - claim_width - 2
    claim_heading, finding_heading = summary["headings"]
    rows = [(wrap(claim_heading, claim_width), finding_heading)]
    for number, (claim, finding) in enumerate(summary["claims"], start=1):
        rows.append((_wrap_item(claim, number, claim_width), finding))
    lines = []
    for claim_lines, finding in rows:
        for claim_line, finding_line in zip_longest(claim_lines, wrap(finding, finding_width), fillvalue=""):
            lines.append(f"{claim_line:{claim_width}}  {finding_line}")
    lines += ["", summary["next_heading"]]
    for number, advice in enumerate(summary["next"], start=1):
        lines += _wrap_item(advice, number, width)
    return lines


def _wrap_item(text: str, number: int, width: int) -> list[str]:
    return wrap(text, width, initial_indent=f"{number}. ", subsequent_indent="   ")


def build_course_summary(conf: CorosyncConf, is_own_cluster: bool) -> Report:
    """Build the end-of-course report with the key facts and the commands to try.

    Args:
        conf: The configuration that supplies the timeouts and votes in the text.
        is_own_cluster: Whether `conf` describes the learner's real cluster. If so, the report also says which node
            failures that cluster tolerates.
    """
    if is_own_cluster:
        heading = f"Your cluster {conf.cluster_name}".rstrip()
        cluster_section = make_bullet_section(heading, describe_fault_tolerance(conf))
    else:
        advice = "To see which failures your own cluster tolerates, open its corosync.conf from the start screen."
        cluster_section = make_bullet_section("Your cluster", [advice])
    totem = conf.totem
    votes = calculate_votes(conf)
    values = {
        "node": conf.nodes[-1].name if is_own_cluster else "a node",
        "silent": f"{totem.failure_detection_ms / 1000:.1f} s",
        "token": f"{totem.token_ms / 1000:.1f} s",
        "consensus": f"{totem.consensus_ms / 1000:.1f} s",
        "votes": f"{votes.quorum} of {votes.expected}",
    }
    commands = {**_TEXTS["at_home"], JOURNALCTL_COMMAND: _TEXTS["journal"]}
    return Report(
        headline="You have completed the course.",
        sections=(
            make_bullet_section("Key facts", (text.format_map(values) for text in _TEXTS["known"])),
            cluster_section,
            ReportSection(
                "Commands to try on your own cluster",
                table=tuple(f"{command}\n      {purpose}" for command, purpose in commands.items()),
            ),
        ),
        json_fields={},
    )
