"""The summary that is shown after the last lesson: key facts and commands to try."""

from __future__ import annotations

import tomllib
from pathlib import Path

from totemviz.lint.fault_tolerance import describe_fault_tolerance
from totemviz.lint.quorum_rules import calculate_votes
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.recording.logs.line_reader import JOURNALCTL_COMMAND
from totemviz.report.document import Report, ReportSection, make_bullet_section

_TEXTS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


def build_course_summary(conf: CorosyncConf, is_own_cluster: bool) -> Report:
    """Build the end-of-course report with the key facts and the commands to try.

    Args:
        conf: The configuration that supplies the timeouts and votes in the text.
        is_own_cluster: Whether `conf` describes the learner's real cluster. If so, the report also says which node
            failures that cluster tolerates.
    """
    verdict_lines = (
        describe_fault_tolerance(conf)
        if is_own_cluster
        else ["To see which failures your own cluster tolerates, open its corosync.conf from the start screen."]
    )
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
            make_bullet_section(f"Your cluster {conf.cluster_name if is_own_cluster else ''}".rstrip(), verdict_lines),
            ReportSection(
                "Commands to try on your own cluster",
                table=tuple(f"{command}\n      {purpose}" for command, purpose in commands.items()),
            ),
        ),
        json_fields={},
    )
