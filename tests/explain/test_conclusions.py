"""Tests that `explain` states a conclusion if the lines support it, and only then."""

import json
import re

import pytest

from tests.commands import run_totemviz
from tests.explain.reading import CASES, START, explain, make_log
from tests.paths import ROOT

TIMEOUT = (
    "corosync[8]: [TOTEM ] A processor failed, forming new configuration: token timed out (3000ms), waiting 3600ms for "
    "consensus."
)
OLD_TIMEOUT = "corosync[8]: [TOTEM ] A processor failed, forming new configuration."
FORMED = "corosync[8]: [TOTEM ] A new membership (1.d) was formed. Members"
LIST = "corosync[8]: [TOTEM ] Retransmit List: "
LINK_DOWN = "corosync[8]: [KNET  ] link: host: 2 link: {} is down".format
BEST_LINK = "corosync[8]: [KNET  ] host: host: 2 (passive) best link: {} (pri: 1)".format
NO_LINKS = "corosync[8]: [KNET  ] host: host: {} has no active links".format
NO_COROSYNC = "pmxcfs[4]: [quorum] crit: quorum_initialize failed: 2"

RETRANSMIT_FINDINGS = ("in a row", "still missing", "only grows", "keep changing")


def select_findings(text: str, findings: tuple[str, ...]) -> str:
    return ", ".join(finding for finding in findings if finding in text)


def make_lists(lists: list[str], interval_s: float = 0.1, host: str = "pve1") -> str:
    return make_log({number * interval_s: LIST + seqs for number, seqs in enumerate(lists)}, host)


@pytest.mark.parametrize(
    ("name", "facts"),
    [
        ("log-token-timeout-same-members", ["same members", " 2 s", "before the consensus timeout"]),
        ("log-retransmit-list-grows-for-two-seconds", ["Message 2c1", "still missing", "grows", "token got through"]),
        ("log-local-lock-timeout", ["Another task on this node", "isn't a cluster problem"]),
        ("log-config-version-stale", ["config_version", "ghost member"]),
    ],
)
def test_public_case_gets_its_answer(name: str, facts: list[str]) -> None:
    summary = explain((CASES / f"{name}.txt").read_text())["summary"]
    assert [fact for fact in facts if fact not in summary] == []


@pytest.mark.parametrize("page", ["guides/faq-quorum.md", "accuracy/totem-paper.md"])
def test_manual_connects_an_old_config_version_to_the_ghost_member(page: str) -> None:
    sections = (ROOT / "assets" / "docs" / page).read_text(encoding="utf-8").split("\n##")
    assert any("config_version" in section and "ghost member" in section for section in sections)


@pytest.mark.parametrize("interval_s", [0.001, 2])
@pytest.mark.parametrize(
    ("lists", "findings"),
    [
        (["a"] * 6, "in a row, still missing"),
        (["a", "a b", "a b", "a b c", "a b c d"], "in a row, still missing, only grows"),
        (["a", "a b", "a c", "a d", "a d e"], "in a row, still missing"),
        (["9 a", *["a"] * 5], "in a row, still missing"),
        ([*["a"] * 6, "b"], "in a row"),
        (["a", "b c", "c", "1a", "1b"], "keep changing"),
        (["a", "b", "c", "d", "d", "d"], ""),
        (["1 f", "2 f", "3 f", "4 f"], ""),
        (["a", "a"], ""),
        (["a", "b"], ""),
    ],
)
def test_retransmit_lists(lists: list[str], interval_s: float, findings: str) -> None:
    assert select_findings(explain(make_lists(lists, interval_s))["summary"], RETRANSMIT_FINDINGS) == findings


@pytest.mark.parametrize(
    ("log", "findings"),
    [
        pytest.param("[TOTEM ] Retransmit List: a\n" * 5, "in a row, still missing", id="no times"),
        pytest.param(
            make_log({0: "corosync[8]: message repeated 40 times: [   [TOTEM ] Retransmit List: a]"}),
            "in a row, still missing",
            id="rsyslog",
        ),
        pytest.param(make_lists(["a"] * 5, 600), "", id="far apart"),
        pytest.param(make_lists(["a"] * 300, 0.001), "in a row, still missing", id="a flood"),
        pytest.param(make_lists([*["a"] * 300, "b"], 0.001), "in a row", id="a flood that ends"),
        pytest.param(make_lists([f"{seq:x}" for seq in range(300)], 0.001), "", id="a flood that hides its numbers"),
        pytest.param("".join(make_lists(["a"], host=f"pve{number}") for number in range(5)), "", id="five hosts"),
    ],
)
def test_retransmit_lists_in_other_forms(log: str, findings: str) -> None:
    assert select_findings(explain(log)["summary"], RETRANSMIT_FINDINGS) == findings


def test_message_is_not_still_missing_if_the_log_continues_much_later() -> None:
    log = make_lists(["a"] * 5) + make_log({600: "pmxcfs[4]: [dcdb] notice: data verification successful"})
    assert select_findings(explain(log)["summary"], RETRANSMIT_FINDINGS) == "in a row"


@pytest.mark.parametrize(
    ("formed", "findings"),
    [
        (FORMED, "same members"),
        ("corosync[8]: [TOTEM ] A processor joined or left the membership and a new membership (1.d) was formed.", ""),
    ],
)
def test_old_log_shows_neither_the_consensus_timeout_nor_who_left(formed: str, findings: str) -> None:
    summary = explain(make_log({0: OLD_TIMEOUT, 50: formed}))["summary"]
    assert select_findings(summary, ("same members", "before the consensus")) == findings


def test_predecessor_is_suspected_only_if_one_node_logs_the_lists() -> None:
    stuck = make_lists(["a"] * 5)
    quiet = [make_log({0: "corosync[8]: [QUORUM] Members[3]: 1 2 3"}, host) for host in ("pve2", "pve3")]
    assert "Only the log of pve1" in explain(stuck, *quiet)["summary"]
    assert "If only this node" in explain(stuck, quiet[0])["summary"]
    assert "suspect" not in explain(stuck, make_lists(["a"] * 5, host="pve2"))["summary"]


@pytest.mark.parametrize(
    ("lines", "findings"),
    [
        ({0: TIMEOUT, 1.5: FORMED}, "same members, 1.5 s, before the consensus"),
        ({0: OLD_TIMEOUT, 1.5: FORMED.replace("1.d", "10.0.0.1:12")}, "same members, 1.5 s"),
        ({0: TIMEOUT, 0.2: FORMED, 30: TIMEOUT, 31.5: FORMED}, "same members, 1.5 s, before the consensus"),
        ({0: TIMEOUT, 9: FORMED}, "same members"),
        ({0: TIMEOUT}, ""),
        ({0: TIMEOUT, 900: FORMED}, ""),
        ({0: TIMEOUT, 4: f"{FORMED} left: 2"}, ""),
        ({0: TIMEOUT, 2: f"{FORMED} joined: 3"}, ""),
        ({0: TIMEOUT, 4: f"{FORMED} joined: 2 left: 2"}, ""),
        ({0: TIMEOUT, 4: f"{FORMED} left: 2", 9: FORMED}, ""),
        ({0: TIMEOUT, 1: FORMED, 30: TIMEOUT}, ""),
        ({0: TIMEOUT, 1: START, 2: FORMED}, ""),
    ],
)
def test_token_timeout(lines: dict[float, str], findings: str) -> None:
    summary = explain(make_log(lines))["summary"]
    assert select_findings(summary, ("same members", "1.5 s", "before the consensus")) == findings


def test_members_are_not_the_same_if_another_node_saw_a_change() -> None:
    unchanged = make_log({0: TIMEOUT, 2: FORMED})
    assert "same members" in explain(unchanged, make_log({0: TIMEOUT, 2: FORMED}, "pve2"))["summary"]
    assert "same members" not in explain(unchanged, make_log({0: TIMEOUT, 2: f"{FORMED} left: 3"}, "pve2"))["summary"]


@pytest.mark.slow
@pytest.mark.parametrize(("duration", "is_same"), [("3.5s", True), ("12s", False), ("1s", False)])
def test_simulated_pause_ends_with_the_same_members(duration: str, is_same: bool) -> None:
    result = run_totemviz(
        "run", "--fault", f"pause node=2 duration={duration}", "--no-ha", "--for", "40s", "--headless"
    )
    assert result.returncode == 0
    assert ("same members" in " ".join(result.stdout.split())) is is_same


@pytest.mark.parametrize(
    ("lines", "findings"),
    [
        ([LINK_DOWN(0), BEST_LINK(1)], "continued on link 1"),
        ([LINK_DOWN(0), BEST_LINK(1), NO_LINKS(3)], "continued on link 1"),
        ([LINK_DOWN(0), BEST_LINK(0), NO_LINKS(2)], "was left"),
        ([LINK_DOWN(0), LINK_DOWN(1), BEST_LINK(1)], "If another link"),
        ([LINK_DOWN(0)], "If another link"),
    ],
)
def test_link_failure(lines: list[str], findings: str) -> None:
    report = json.dumps(explain(make_log({number / 10: line for number, line in enumerate(lines)})))
    assert select_findings(report, ("continued on link 1", "was left", "If another link")) == findings


@pytest.mark.parametrize(("times_s", "is_lasting"), [(range(0, 60, 6), True), ((0, 6), False), ((0, 600, 1200), False)])
def test_pmxcfs_that_cannot_connect(times_s: tuple[int, ...], is_lasting: bool) -> None:
    assert ("54.0 s" in explain(make_log(dict.fromkeys(times_s, NO_COROSYNC)))["summary"]) is is_lasting


def test_hint_says_whether_the_log_of_a_removed_node_continues() -> None:
    witness = make_log({0: "corosync[8]: [QUORUM] Members[3]: 1 2 3", 10: f"{FORMED} left: 3"})
    before = {0: "pmxcfs[40]: [dcdb] notice: members: 1/20, 2/30, 3/40"}
    alone = FORMED.replace("1.d", "3.d") + " left: 1 2"
    for later, continues in ({11: alone}, True), ({}, False), ({900: alone}, False):
        [hint] = explain(witness, make_log(before | later, "pve3"))["hints"]
        assert ("If it continues" not in hint) is continues


@pytest.mark.parametrize(
    "form",
    [
        "TASK ERROR: {}",
        "Apr 06 10:15:31 pve2 pvedaemon[5120]: {}",
        "Apr 06 10:15:31 pve2 pvedaemon[5120]: <root@pam> end task UPID:pve2:0A:0B:0C:qmstart:100:root@pam: {}",
    ],
)
@pytest.mark.parametrize(
    "path",
    ["/var/lock/qemu-server/lock-9.conf", "/run/lock/lxc/pve-config-7.lock", "/var/lock/pve-manager/pve-storage-a"],
)
def test_local_lock(form: str, path: str) -> None:
    assert "local file" in explain(form.format(f"can't lock file '{path}' - got timeout"))["summary"]


@pytest.mark.parametrize(
    "error",
    [
        "start failed: QEMU exited with code 1",
        "can't lock file '/var/lock/qemu-server/lock-9.conf' - can't open file - Read-only file system",
        "can't lock file '/etc/pve/priv/a.lock' - got timeout",
    ],
)
def test_unknown_task_error_is_admitted(error: str) -> None:
    summary = explain(f"TASK ERROR: {error}")["summary"]
    assert "doesn't recognize" in summary and "local" not in summary


@pytest.mark.parametrize(("name", "is_restarted"), [("power-loss", True), ("partition", False)])
def test_end_of_a_silence_says_whether_corosync_was_started(name: str, is_restarted: bool) -> None:
    [step] = re.findall("responds again.*", run_totemviz("explain", "--example", name).stdout)
    assert ("restart" in step) is is_restarted
