"""The summaries that are shown at the end of the first track (a series of lessons) and at the end of the course.

Their text is in `course_summary.toml`.
"""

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
_CLAIM_WIDTH_PERCENT = 45
_COLUMN_GAP = "  "


def format_first_track_summary(width: int) -> list[str]:
    """Return the summary of the first track, wrapped to `width` cells.

    The summary compares popular claims with what the learner saw, and then suggests what to do next.
    """
    summary = _TEXTS["first_track"]
    claim_width = width * _CLAIM_WIDTH_PERCENT // 100
    finding_width = width - claim_width - len(_COLUMN_GAP)
    claim_heading, finding_heading = summary["headings"]
    lines = _join_columns(wrap(claim_heading, claim_width), wrap(finding_heading, finding_width), claim_width)
    for number, (claim, finding) in enumerate(summary["claims"], start=1):
        lines += _join_columns(_wrap_item(claim, number, claim_width), wrap(finding, finding_width), claim_width)
    lines += ["", summary["next_heading"]]
    for number, advice in enumerate(summary["next"], start=1):
        lines += _wrap_item(advice, number, width)
    return lines


def _join_columns(left_lines: list[str], right_lines: list[str], left_width: int) -> list[str]:
    pairs = zip_longest(left_lines, right_lines, fillvalue="")
    return [left.ljust(left_width) + _COLUMN_GAP + right for left, right in pairs]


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
    placeholders = {
        "node": conf.nodes[-1].name if is_own_cluster else "a node",
        "silent": f"{totem.failure_detection_ms / 1000:.1f} s",
        "token": f"{totem.token_ms / 1000:.1f} s",
        "consensus": f"{totem.consensus_ms / 1000:.1f} s",
        "votes": f"{votes.quorum} of {votes.expected}",
    }
    key_facts = [template.format_map(placeholders) for template in _TEXTS["known"]]
    commands = {**_TEXTS["at_home"], JOURNALCTL_COMMAND: _TEXTS["journal"]}
    return Report(
        headline="You have completed the course.",
        sections=(
            make_bullet_section("Key facts", key_facts),
            cluster_section,
            ReportSection(
                "Commands to try on your own cluster",
                table=tuple(f"{command}\n      {purpose}" for command, purpose in commands.items()),
            ),
        ),
        json_fields={},
    )
