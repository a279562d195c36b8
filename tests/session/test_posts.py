"""Posts in forums as people write them, and the answers, which ``python -m tests.session.test_posts`` writes anew."""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path
from unittest.mock import patch

import pytest

from tests.commands import totemviz
from totemviz.cli.dispatch import has_input
from totemviz.session.session import Simulation
from totemviz.sim.interventions import Cut
from totemviz.sim.scenario import HaSpec, Scenario, cluster_conf
from totemviz.state.file_trees import Trees
from totemviz.tui.render.context import Moment
from totemviz.tui.tabs.node import console
from totemviz.units import SECOND, Duration

POSTS = Path(__file__).parent / "posts"
LINK = (41, "link: host: 4 link: 1 is down"), (53, "rx: host: 4 link: 1 is up")
ANSWERS = POSTS / "answers.md"
"""Read them as the one who asked."""


def answers() -> str:
    told = []
    for post in sorted(POSTS.glob("*.txt")):
        done = totemviz("explain", "--markdown", post.name, cwd=POSTS)
        assert (done.returncode, done.stderr) == (0, ""), done.stderr
        told.append(f"# {post.stem.replace('-', ' ')}\n\n{done.stdout}")
    return "\n".join(told)


def test_each_post_has_one_answer():
    assert answers() == ANSWERS.read_text(encoding="utf-8")
    for post in sorted(POSTS.glob("*.txt")):
        told = totemviz("explain", "--markdown", "--anonymous", post).stdout
        assert not re.search(r"pve[0-9]|pve-[abc]\b|prox1|alpha|gamma|\b10\.\d", told), "no name, no address"


def test_options_may_stand_first_and_a_text_needs_no_file(tmp_path):
    post = POSTS / "pulled-the-plug.txt"
    told = totemviz("--markdown", "--anonymous", post).stdout
    assert told == totemviz(post, "--anonymous", "--markdown").stdout
    full = "root@pve:~# df\n/dev/sda 90 90 0 100% /\nroot@pve:~# ping 127.0.0.1"
    assert "/ is full on node-a: nothing can be changed in /etc/pve" in totemviz(full, "--anonymous").stdout
    text = tmp_path / "text"
    text.write_text("A new membership (1.2b1) was formed. Members left: 2 3")
    with text.open() as file, patch.object(sys, "stdin", file):  # what a pipe is to the program
        assert has_input()
    for line, says in {
        "corosync[1423]:   [TOTEM ] A new membership (1.2b1) was formed. Members left: 2 3": "left those who are gone",
        "pmxcfs[1299]: [quorum] crit: quorum_initialize failed: 2": "corosync does not start",
        "pve-ha-lrm[1560]: loop take too long (43 seconds)": "the watchdog resets",
    }.items():
        said = " ".join(totemviz(line).stdout.split())
        assert says in said
        assert "harmless" not in said


@pytest.mark.parametrize(("before", "behind"), [("> ", "\n"), ("    ", "\r\n"), ("│ ", "\r"), (">> > ", "  \n")])
def test_a_quoted_post_is_the_same_and_no_file_is_needed(before, behind):
    post = (POSTS / "all-in-one.txt").read_text(encoding="utf-8")
    plain, quoted = (
        json.loads(totemviz(text, "--json").stdout)
        for text in (post, "".join(f"{before}{line}{behind}" for line in post.split("\n")))
    )
    assert quoted["headline"] == plain["headline"]
    assert quoted["findings"] == plain["findings"]
    assert {("quorum_lost", "3"), ("split", "pve3")} <= {(one["kind"], *one["nodes"]) for one in plain["findings"]}


def test_what_is_dangerous_in_its_conf_comes_first():
    post = (POSTS / "all-in-one.txt").read_text(encoding="utf-8")
    told = json.loads(totemviz(post.replace("provider:", "two_node: 1\n  provider:"), "--json").stdout)
    assert told["advice"][0].startswith("In corosync.conf: two_node with 3 nodes")


def test_a_piece_of_a_conf_is_judged_as_far_as_it_goes():
    node = "  node {{\n    name: {}\n    nodeid: {}\n    ring0_addr: 10.0.0.{}\n  }}\n"
    nodes = "".join(node.format(*one) for one in (("a", 1, 1), ("b", 2, 2), ("c", 2, 3)))
    told = totemviz(f"corosync does not start, why?\n\nnodelist {{\n{nodes}}}\n").stdout
    assert told.startswith("corosync 3 does not start with this file.")
    assert "duplicate nodeid 2" in told
    assert "provider" not in told
    told = totemviz("Does this make it faster?\n\ntotem {\n  version: 2\n  token: 500\n}\n").stdout
    assert "judged as if there were 3 nodes" in " ".join(told.split())


def test_what_a_daemon_logged_stays_a_line_of_its_log():
    line = "Sep 11 17:40:03 pve3 pvestatd[1438]: ipcc_send_rec[1] failed: Connection refused"
    assert totemviz(line).stdout.startswith("At 17:40:03 pmxcfs did not run on pve3.")
    down, up = (f"Jun 30 13:07:{then} rook2 corosync[14]: [KNET  ] {what}" for then, what in LINK)
    assert "one link to node 4 was down" in " ".join(totemviz(f"{down}\n{up}").stdout.split()), "of whom it speaks"
    remembered = totemviz("client watchdog expired").stdout
    assert remembered.startswith("This node was reset by its watchdog."), "the beginning of a line is enough"


def test_what_simulated_nodes_print_is_read_as_it_is_meant():
    scenario = Scenario(ha=HaSpec((1, 2, 3)), interventions=(Cut(at=Duration(8 * SECOND), nodes=(3,)),))
    session = Simulation(scenario, cluster_conf(scenario))
    trees, told = Trees(), []
    for seconds in (7, 20):
        session.advance(seconds * SECOND - session.cursor_time_ns)
        trees.sync(session.timeline)
        lines = [line for node in (1, 2, 3) for line in console(Moment(session, session.cursor_time_ns), node, trees)]
        told.append(
            json.loads(totemviz("\n".join("".join(part for part, _ in line) for line in lines), "--json").stdout)
        )
    session.cursor.move_to(session.timeline.position_at(7 * SECOND))
    then = console(Moment(session, session.cursor_time_ns), 3, trees)
    assert any("Quorate:          Yes" in part for line in then for part, _ in line), "as it was at that time"
    assert [one["findings"][-1]["kind"] for one in told] == ["nothing_broke", "cause_outside_the_log"]
    assert told[0]["headline"].startswith("The cluster itself is well: all 3 nodes are there")
    assert told[1]["headline"].startswith(
        "pve3 is cut off and has no quorum (1 of 3 votes, 2 are needed): the others have it"
    )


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
    first, second = (totemviz(f"{prose}\n\n{log}") for prose in posts)
    assert (first.returncode, first.stdout) == (0, second.stdout)


def test_a_question_without_logs_is_rejected():
    result = totemviz("How do I remove a dead node?")
    assert (result.returncode, result.stdout, result.stderr.count("\n")) == (2, "", 1)
    assert "journalctl" in result.stderr


def test_words_around_a_status_choose_no_advice():
    whole = "Nodes: 3\nNode ID: 1\nQuorate: Yes\nExpected votes: 3\nTotal votes: 3\n"
    alone = whole.replace("Yes", "No").replace("Total votes: 3", "Total votes: 1").replace("Nodes: 3", "Nodes: 1")
    asked = "One of my VMs has an old second disk. How do I remove it from the node?"
    well = "The cluster itself is well: all 3 nodes are there, with quorum."
    assert " ".join(totemviz(f"{asked}\n\n{whole}").stdout.split()).startswith(well)
    said = [totemviz(f"{words}\n\n{alone}").stdout for words in (asked, "The other two went to the scrap heap.")]
    assert said[0] == said[1], "whatever they say"
    assert "delnode" not in totemviz(f"{asked}\n\n{whole}").stdout


def test_what_a_post_shows_is_told():
    alone = (
        "root@solo:~# pvecm status\nNodes: 1\nNode ID: 0x00000001\nQuorate: No\n"
        "Expected votes: 2\nTotal votes: 1\nQuorum: 2 Activity blocked"
    )
    for post, told in (
        (
            "root@a:~# rm -rf /etc/pve/nodes/thor\nroot@a:~# qm start 112\n"
            "Configuration file 'nodes/a/qemu-server/112.conf' does not exist",
            "deleted the configurations of thor's guests, on all nodes at once",
        ),
        (
            "quorum OK\nlrm g2 (maintenance mode, Mon)\nservice vm:310 (g1, recovery)",
            "node-maintenance disable g2`: then HA starts vm:310",
        ),
        (f"The power supply of our switch died.\n\n{alone}", "Is the other node on?"),
        ("quorum OK\nservice vm:1 (a, queued)", "HA has no master."),
        ("quorum OK\nlrm b (wait_for_agent_lock, Mon)\nservice vm:1 (b, starting)", "waits for its HA lock"),
        ("quorum OK\nservice vm:1 (---, not found)", "`ha-manager remove vm:1` takes it off"),
        ("quorum OK\nlrm b (active, Mon)\nservice vm:1 (b, request_stop)", "vm:1 does not obey, and HA waits"),
        (
            "Dec 14 04:10:58 a pve-ha-lrm[1590]: lost lock 'ha_agent_a_lock - cfs lock update failed - Permission "
            "denied\nDec 14 04:11:50 a watchdog-mux[880]: client watchdog expired - disable watchdog updates",
            "a had no quorum, so its watchdog reset it",
        ),
    ):
        said = " ".join(totemviz(post).stdout.split())
        assert told in said
        assert not said.startswith("Not yet."), "nobody asks for leave while something is broken"


def test_a_node_that_is_not_registered_with_the_quorum_device_needs_the_other():
    post = (POSTS / "quorum-device.txt").read_text(encoding="utf-8").replace("A,V,NMW", "     NR")
    told = json.loads(totemviz(post, "--json").stdout)
    assert ("qdevice_unreachable", ["2"]) in [(one["kind"], one["nodes"]) for one in told["findings"]]
    assert not any("more node may fail" in note for note in told["notes"])


def test_a_title_that_quotes_a_line_is_none():
    line = "Dec 08 09:14:22 b corosync[1721]:   [TOTEM ] Retransmit List: 2cedd6"
    assert "problem or not" not in totemviz(f"Retransmit List in syslog - problem or not?\n\n{line}").stdout


if __name__ == "__main__":
    ANSWERS.write_text(answers(), encoding="utf-8")
