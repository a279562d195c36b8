"""Tests for `explain` on forum posts that mix prose, logs, configuration, and command output.

Run `python -m tests.session.test_forum_posts` to update the expected reports.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path
from unittest.mock import patch

import pytest

from tests.commands import run_totemviz
from totemviz.cli.file_dispatch import is_stdin_redirected
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import CutLinks
from totemviz.sim.scenario import HaSpec, Scenario, build_cluster_conf
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.details.node_page import draw_status_commands
from totemviz.units import SECOND, Duration

POSTS = Path(__file__).parent / "posts"
LINK_MESSAGES = (41, "link: host: 4 link: 1 is down"), (53, "rx: host: 4 link: 1 is up")
EXPECTED_REPORTS = POSTS / "answers.md"
"""The expected reports. Review changes from the point of view of the post's author."""


def explain_all_posts() -> str:
    reports = []
    for post in sorted(POSTS.glob("*.txt")):
        result = run_totemviz("explain", "--markdown", post.name, cwd=POSTS)
        assert (result.returncode, result.stderr) == (0, ""), result.stderr
        reports.append(f"# {post.stem.replace('-', ' ')}\n\n{result.stdout}")
    return "\n".join(reports)


def list_findings(text: str) -> list[tuple[str, ...]]:
    """Return the kind and the nodes of each finding in pasted text."""
    findings = json.loads(run_totemviz(text, "--json").stdout)["findings"]
    return [(finding["kind"], *finding["nodes"]) for finding in findings]


@pytest.mark.slow
def test_reports_match_golden_file():
    assert explain_all_posts() == EXPECTED_REPORTS.read_text(encoding="utf-8")


def test_options_can_come_first_and_text_can_be_an_argument(tmp_path):
    post = POSTS / "pulled-the-plug.txt"
    report = run_totemviz("--markdown", post).stdout
    assert report == run_totemviz(post, "--markdown").stdout
    text = tmp_path / "text"
    text.write_text("A new membership (1.2b1) was formed. Members left: 2 3")
    with text.open() as file, patch.object(sys, "stdin", file):  # Simulate piped input.
        assert is_stdin_redirected()
    for line, expected in {
        "corosync[1423]:   [TOTEM ] A new membership (1.2b1) was formed. Members left: 2 3": "nodes that joined",
        "pmxcfs[1299]: [quorum] crit: quorum_initialize failed: 2": "normal for a few seconds",
        "pve-ha-lrm[1560]: loop take too long (43 seconds)": "is fenced",
    }.items():
        output = " ".join(run_totemviz(line).stdout.split())
        assert expected in output
        assert "harmless" not in output


@pytest.mark.parametrize(("before", "after"), [("> ", "\n"), ("    ", "\r\n"), ("│ ", "\r"), (">> > ", "  \n")])
def test_quoting_a_post_does_not_change_the_report(before, after):
    post = (POSTS / "all-in-one.txt").read_text(encoding="utf-8")
    plain, quoted = (
        json.loads(run_totemviz(text, "--json").stdout)
        for text in (post, "".join(f"{before}{line}{after}" for line in post.split("\n")))
    )
    assert quoted["headline"] == plain["headline"]
    assert quoted["findings"] == plain["findings"]
    assert {("quorum_lost", "pve3"), ("split", "pve3")} <= {
        (finding["kind"], *finding["nodes"]) for finding in plain["findings"]
    }


def test_dangerous_setting_is_the_first_advice():
    post = (POSTS / "all-in-one.txt").read_text(encoding="utf-8")
    report = json.loads(run_totemviz(post.replace("provider:", "two_node: 1\n  provider:"), "--json").stdout)
    assert report["advice"][0].startswith("In corosync.conf: two_node is set, but the cluster has 3")


def test_partial_conf_is_linted():
    node = "  node {{\n    name: {}\n    nodeid: {}\n    ring0_addr: 10.0.0.{}\n  }}\n"
    nodes = "".join(node.format(*fields) for fields in (("a", 1, 1), ("b", 2, 2), ("c", 2, 3)))
    report = run_totemviz(f"corosync does not start, why?\n\nnodelist {{\n{nodes}}}\n").stdout
    assert report.startswith("Corosync 3 doesn't start with this file.")
    assert "duplicate nodeid 2" in report
    assert "provider" not in report
    report = run_totemviz("Does this make it faster?\n\ntotem {\n  version: 2\n  token: 500\n}\n").stdout
    assert "assumes 3 nodes" in " ".join(report.split())


def test_single_log_lines_are_explained():
    line = "Sep 11 17:40:03 pve3 pvestatd[1438]: ipcc_send_rec[1] failed: Connection refused"
    assert ("pmxcfs_missing", "pve3") in list_findings(line)
    down, up = (f"Jun 30 13:07:{second} rook2 corosync[14]: [KNET  ] {message}" for second, message in LINK_MESSAGES)
    assert ("link_down", "4") in list_findings(f"{down}\n{up}"), "the report names the remote node"
    assert ("fenced_by_watchdog",) in list_findings("client watchdog expired"), "a partial line is recognized"


def test_simulated_command_output_is_explained():
    scenario = Scenario(ha=HaSpec((1, 2, 3)), interventions=(CutLinks(at=Duration(8 * SECOND), nodes=(3,)),))
    session = Simulation(scenario, build_cluster_conf(scenario))
    reports = []
    for seconds in (7, 20):
        session.advance(seconds * SECOND - session.cursor_time_ns)
        lines = [
            line
            for node in (1, 2, 3)
            for line in draw_status_commands(RenderContext(session, session.cursor_time_ns), node)
        ]
        reports.append(
            json.loads(run_totemviz("\n".join("".join(part for part, _ in line) for line in lines), "--json").stdout)
        )
    session.cursor.move_to(session.timeline.position_at(7 * SECOND))
    earlier_lines = draw_status_commands(RenderContext(session, session.cursor_time_ns), 3)
    assert any("Quorate:          Yes" in part for line in earlier_lines for part, _ in line), (
        "the output matches the cursor time"
    )
    assert [report["findings"][-1]["kind"] for report in reports] == ["nothing_broke", "cause_outside_the_log"]
    assert reports[0]["headline"].startswith("The cluster has quorum, and all 3 nodes are online")
    assert reports[1]["headline"].startswith("pve3 is isolated and has no quorum (1 of 3 votes, 2 needed)")


def test_the_prose_of_a_post_does_not_change_the_report():
    lost = "pve1 corosync[14]: [TOTEM ] A new membership (1.13a) was formed. Members left: 2\n"
    lost += lost.replace(
        "A new membership (1.13a) was formed. Members left: 2", "Failed to receive the leave message. failed: 2"
    )
    log = "".join(f"Nov 12 02:03:18 {line}\n" for line in lost.splitlines())
    posts = (
        "Every night a node is gone. The backup job runs at that time.",
        "I think that Pacemaker and DRBD are not to blame.",
    )
    first, second = (run_totemviz(f"{prose}\n\n{log}") for prose in posts)
    assert (first.returncode, first.stdout) == (0, second.stdout)


def test_a_question_without_logs_is_rejected():
    result = run_totemviz("How do I remove a dead node?")
    assert (result.returncode, result.stdout, result.stderr.count("\n")) == (2, "", 1)
    assert "journalctl" in result.stderr


def test_prose_around_status_output_does_not_affect_advice():
    healthy_status = "Nodes: 3\nNode ID: 1\nQuorate: Yes\nExpected votes: 3\nTotal votes: 3\n"
    isolated_status = (
        healthy_status.replace("Yes", "No").replace("Total votes: 3", "Total votes: 1").replace("Nodes: 3", "Nodes: 1")
    )
    question = "One of my VMs has an old second disk. How do I remove it from the node?"
    healthy_headline = "The cluster has quorum, and all 3 nodes are online."
    assert " ".join(run_totemviz(f"{question}\n\n{healthy_status}").stdout.split()).startswith(healthy_headline)
    reports = [
        run_totemviz(f"{prose}\n\n{isolated_status}").stdout
        for prose in (question, "The other two went to the scrap heap.")
    ]
    assert reports[0] == reports[1], "the prose must not matter"
    assert "delnode" not in run_totemviz(f"{question}\n\n{healthy_status}").stdout


def test_command_output_in_a_post_is_explained():
    isolated_status = (
        "root@solo:~# pvecm status\nNodes: 1\nNode ID: 0x00000001\nQuorate: No\n"
        "Expected votes: 2\nTotal votes: 1\nQuorum: 2 Activity blocked"
    )
    for post, expected in (
        (
            "root@a:~# rm -rf /etc/pve/nodes/thor\nroot@a:~# qm start 112\n"
            "Configuration file 'nodes/a/qemu-server/112.conf' does not exist",
            "deleted the guest configurations for thor",
        ),
        (
            "quorum OK\nlrm g2 (maintenance mode, Mon)\nservice vm:310 (g1, recovery)",
            "g2 is ready to leave maintenance mode",
        ),
        (f"The power supply of our switch died.\n\n{isolated_status}", "If the other node is powered off"),
        ("quorum OK\nservice vm:1 (a, queued)", "HA has no active master."),
        ("quorum OK\nlrm b (wait_for_agent_lock, Mon)\nservice vm:1 (b, starting)", "waiting for the HA lock"),
        ("quorum OK\nservice vm:1 (---, not found)", "its HA resource is no longer needed"),
        ("quorum OK\nlrm b (active, Mon)\nservice vm:1 (b, request_stop)", "waiting for vm:1 to shut down"),
        (
            "Dec 14 04:10:58 a pve-ha-lrm[1590]: lost lock 'ha_agent_a_lock - cfs lock update failed - Permission "
            "denied\nDec 14 04:11:50 a watchdog-mux[880]: client watchdog expired - disable watchdog updates",
            "a was probably fenced",
        ),
    ):
        report = " ".join(run_totemviz(post).stdout.split())
        assert expected in report
        assert not report.startswith("Not yet."), "a failure is not reported as a maintenance question"


def test_node_without_qdevice_registration_is_reported():
    post = (POSTS / "quorum-device.txt").read_text(encoding="utf-8").replace("A,V,NMW", "     NR")
    report = json.loads(run_totemviz(post, "--json").stdout)
    assert ("qdevice_unreachable", ["2"]) in [(finding["kind"], finding["nodes"]) for finding in report["findings"]]
    assert not any("can lose" in note for note in report["notes"])


def test_title_that_quotes_a_log_line_is_not_a_log_line():
    line = "Dec 08 09:14:22 b corosync[1721]:   [TOTEM ] Retransmit List: 2cedd6"
    assert "problem or not" not in run_totemviz(f"Retransmit List in syslog - problem or not?\n\n{line}").stdout


if __name__ == "__main__":
    EXPECTED_REPORTS.write_text(explain_all_posts(), encoding="utf-8")
