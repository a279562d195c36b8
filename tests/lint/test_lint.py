"""Tests for the corosync.conf report: golden files, timeout formulas, votes, and each lint rule."""

import re
from random import Random

import pytest

from tests.lint.lint_cases import DATA, WARNING_CASES, make_conf_text
from totemviz.filetypes.small_text import read_small_text
from totemviz.lint import fault_tolerance
from totemviz.lint.fault_tolerance import describe_fault_tolerance
from totemviz.lint.quorum_rules import calculate_votes
from totemviz.lint.report import build_lint_report, lint_conf
from totemviz.lint.timeouts import list_timeouts
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, parse, parse_leniently
from totemviz.report.renderers import render_text
from totemviz.sim.interventions import CutLinks, CutPower
from totemviz.sim.scenario import Scenario, StartSpec, generate_proxmox_conf
from totemviz.sim.world import World
from totemviz.units import SECOND, Duration

FILES = ("lab-3-nodes-udpu", "proxmox-5-nodes", "old-habits")


DEVICE = "device {;model: net;votes: %s;net {;algorithm: %s;};}"
LMS = "device {;model: net;net {;algorithm: lms;};}"


def make_conf(votes: list[int], totem: str = "", quorum: str = "", links: int = 2) -> CorosyncConf:
    """Return the parsed form of `make_conf_text`."""
    return parse(make_conf_text(votes, totem, quorum, links), "c")


@pytest.mark.slow
@pytest.mark.parametrize("name", FILES)
def test_report_matches_golden_file(name: str, monkeypatch: pytest.MonkeyPatch, update_snapshots: bool) -> None:
    monkeypatch.chdir(DATA)
    conf, errors = parse_leniently(read_small_text(f"{name}.conf"), f"{name}.conf")
    text = "\n".join(render_text(build_lint_report(conf, errors))) + "\n"
    golden = DATA / f"{name}.report.txt"
    if update_snapshots:
        golden.write_text(text, encoding="utf-8")
    assert text == golden.read_text(encoding="utf-8")
    assert max(map(len, text.splitlines())) <= 80


@pytest.mark.parametrize(
    ("totem", "name", "value", "formula"),
    [
        ("", "token", 3650, "3000 + (3 - 2) x 650"),
        ("token: 10000", "token", 10650, "10000 + (3 - 2) x 650"),
        ("token: 0", "token", 3650, "3000 + (3 - 2) x 650"),
        ("", "token_warning", 2737, "75 % of 3650"),
        ("token_warning: 50", "token_warning", 1825, "50 % of 3650"),
        ("token_retransmits_before_loss_const: 10", "token_retransmit", 357, "3650 / (10 + 0.2)"),
        ("token_retransmit: 500", "token_retransmit", 500, "as set"),
        ("token_retransmit: 500", "hold", 390, "0.8 x 500 - 10"),
        ("consensus: 9000", "consensus", 9000, "as set"),
        ("token_coefficient: 125", "consensus", 3750, "1.2 x 3125"),
        ("interface {;linknumber: 1;knet_pong_count: 5;}", "link 1 is down after", 730, "3650 / 5"),
        ("interface {;linknumber: 1;knet_pong_count: 5;}", "link 0 is down after", 1825, "3650 / 2"),
        ("interface {;knet_ping_interval: 200;knet_ping_timeout: 999;}", "link 0 is down after", 999, "as set"),
    ],
)
def test_timeout_value_and_formula(totem: str, name: str, value: int, formula: str) -> None:
    (actual,) = [timeout for timeout in list_timeouts(make_conf([1, 1, 1], totem)) if timeout.name == name]
    calculation, _, _ = actual.calculation.partition(" (line")
    assert (actual.value_ms, calculation) == (value, formula)


@pytest.mark.parametrize(
    ("votes", "quorum", "needed", "may_fail"),
    [
        ([1], "", 1, 0),
        ([1, 1], "", 2, 0),
        ([1, 1], "two_node: 1", 1, 1),
        ([1, 1, 1], "", 2, 1),
        ([1, 1, 1, 1], "", 3, 1),
        ([1] * 5, "", 3, 2),
        ([1, 1, 1, 1, 2], "", 4, 1),
        ([1, 1, 3], "", 3, 0),
        ([1, 1], "device {;model: net;votes: 1;}", 2, 1),
        ([1] * 4, LMS, 4, 3),
        ([1, 1, 1], "expected_votes: 5", 3, 0),
        ([1, 1, 1], "expected_votes: 2", 2, 1),
        ([1, 1, 1], "expected_votes: 7", 4, 0),
    ],
)
def test_quorum_and_tolerated_failures(votes: list[int], quorum: str, needed: int, may_fail: int) -> None:
    summary = calculate_votes(make_conf(votes, quorum=quorum))
    assert (summary.quorum, summary.may_fail) == (needed, may_fail)


NEW_COEFFICIENT = "token_coefficient: 125"


@pytest.mark.parametrize(("votes", "totem", "quorum", "expected"), WARNING_CASES)
def test_lint_warning(votes: list[int], totem: str, quorum: str, expected: list[str]) -> None:
    warnings = list(lint_conf(make_conf(votes, totem, quorum)))
    if expected == [""]:
        assert {warning.topic for warning in warnings} <= {"token"}
        return
    topic, severity, phrase = expected
    (actual,) = [warning for warning in warnings if warning.topic == topic]
    assert actual.severity == severity
    assert phrase in actual.text
    if topic in totem + quorum:
        assert actual.line > 0


def render_report(conf: CorosyncConf, errors: list[ConfError] | None = None) -> str:
    return " ".join(" ".join(render_text(build_lint_report(conf, errors or []))).split())


def test_without_link_0_the_coefficient_does_not_apply() -> None:
    text = (DATA / "proxmox-5-nodes.conf").read_text(encoding="utf-8")
    text = re.sub(r" *ring0_addr: .*\n", "", text)
    text = re.sub(r" *interface \{\n *linknumber: 0\n *\}\n", "", text)
    assert next(list_timeouts(parse(text, "c"))) == ("token", 3000, "no coefficient without ring0_addr")


def test_one_link_and_unknown_keys_are_mentioned() -> None:
    conf = make_conf([1, 1, 1], f"{NEW_COEFFICIENT};tokn: 1", links=1)
    assert [warning.topic for warning in lint_conf(conf)] == ["misspelt", "one_link"]
    assert "unknown key totem.tokn; corosync ignores it" in render_report(conf)


@pytest.mark.parametrize(
    ("votes", "quorum"),
    [
        ([1, 1], ""),
        ([1, 1], "two_node: 1"),
        ([1, 1], "auto_tie_breaker: 1"),
        ([1, 1], DEVICE % (1, "ffsplit")),
        ([1, 2], ""),
        ([1, 1, 1], ""),
        ([1, 1, 1], "two_node: 1"),
        ([1, 1, 1], "last_man_standing: 1"),
        ([1, 1, 1], "expected_votes: 1"),
        ([1, 1, 1], LMS),
        ([1, 1, 2], ""),
        ([2, 1, 1], "auto_tie_breaker: 1"),
        ([1, 1, 3], ""),
        ([1, 1, 1, 1], "auto_tie_breaker: 1"),
        ([1, 1, 1, 1], DEVICE % (1, "ffsplit")),
    ],
)
def test_switch_failure_promises_fencing_only_if_no_node_stays_quorate(votes: list[int], quorum: str) -> None:
    """The QNetd host stays reachable, because it is often on another network."""
    conf = make_conf(votes, quorum=quorum, links=1)
    world = World(Scenario(start=StartSpec(pmxcfs_delay=Duration(1000 * SECOND))), conf)
    world.run_until(10 * SECOND)
    for node in world.hosts:
        world.intervene(CutLinks(nodes=(node,), keep_qnetd=True))
    world.run_until(40 * SECOND)
    has_quorate_node = any(host.daemon.votequorum.quorate for host in world.hosts.values())
    (warning,) = [warning for warning in lint_conf(conf) if warning.topic == "one_link"]
    assert ("fenced" in warning.text) != has_quorate_node


def test_nodes_without_an_id_are_counted_twice() -> None:
    """With corosync 3.1.7, two nodes without IDs were observed to have the timeout of four nodes."""
    nodes = "".join(f"node {{\nring0_addr: 10.0.0.{number}\n}}\n" for number in (1, 2))
    text = render_report(parse(f"totem {{\nversion: 2\ntransport: udpu\ntoken: 10000\n}}\nnodelist {{\n{nodes}}}", "c"))
    assert "10.0.0.1 gets 167772161, 10.0.0.2 gets 167772162" in text
    assert "token timeout is therefore 11300 ms" in text


def test_error_on_several_lines_keeps_its_full_hint() -> None:
    nodes = "node {\nring0_addr: a\n}\n" * 2
    conf, errors = parse_leniently(f"totem {{\nversion: 2\n}}\nnodelist {{\n{nodes}}}", "c")
    assert "lines 5, 8: this node has no nodeid; add 'nodeid: N' with a unique number" in render_report(conf, errors)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("votes", "quorum", "expected"),
    [
        ([1], "", ""),
        ([1, 1], "", "loses quorum if any node fails."),
        ([1, 1], "two_node: 1", "any one of its 2 nodes fails. However, if the network"),
        ([1, 1], "auto_tie_breaker: 1", "quorate if n2 fails, but it loses quorum if n1 fails."),
        (
            [1, 1],
            "auto_tie_breaker: 1;auto_tie_breaker_node: highest",
            "quorate if n1 fails, but it loses quorum if n2",
        ),
        ([1, 1], "two_node: 1;auto_tie_breaker: 1", "quorate if n2 fails, but it loses quorum if n1"),
        (
            [1, 1],
            "device {;model: net;votes: 1;}",
            "any one of its 2 nodes fails, as long as the QDevice is online.",
        ),
        ([1, 1, 1], "", "quorate if any one of its 3 nodes fails."),
        ([1, 1, 1], "two_node: 1", "n3 is isolated, both partitions are quorate"),
        ([3, 1, 1], "", "quorate if n2 or n3 fails, but it loses quorum if n1 fails."),
        (
            [1, 1, 1, 1],
            "",
            "any one of its 4 nodes fails. If the cluster splits in half, neither partition is quorate.",
        ),
        ([1, 1, 1, 1], "auto_tie_breaker: 1", "the partition with n1 stays quorate."),
        ([1] * 4, "auto_tie_breaker: 1;auto_tie_breaker_node: 3 2", "the partition with n3 stays quorate."),
        ([1, 1, 1], "expected_votes: 7", "never quorate"),
        ([1, 1, 1], LMS, "any 2 of its 3 nodes fail, as long as the QDevice"),
        ([1], "device {;model: net;votes: 1;}", "If the QDevice is offline, the cluster loses quorum"),
    ],
)
def test_simulation_shows_tolerated_failures(votes: list[int], quorum: str, expected: str) -> None:
    conf = make_conf(votes, quorum=quorum)
    assert expected in " ".join(describe_fault_tolerance(conf))


OPTIONS = (
    *("", "two_node: 1", "auto_tie_breaker: 1", "wait_for_all: 1", "last_man_standing: 1;wait_for_all: 1"),
    *(DEVICE % (1, "ffsplit"), LMS, "expected_votes: 3", "expected_votes: 5"),
)


@pytest.mark.nightly
def test_reported_fault_tolerance_matches_power_cuts() -> None:
    """Check both the simulation and the vote arithmetic, which replaces it for large clusters."""
    rng = Random(40)
    for _ in range(12):
        quorum = rng.choice(OPTIONS)
        votes = [1] * rng.randint(2, 4)
        if "tie" not in quorum and "device" not in quorum:
            votes[-1] = rng.choice((1, 1, 2))
        conf = make_conf(votes, "token: 1000;token_coefficient: 0", quorum)
        order = sorted(conf.nodes, key=lambda node: (-node.votes, node.nodeid))
        quorate = [is_quorate(conf, *(node.nodeid for node in order[:failed])) for failed in range(len(votes))]
        may_fail = (*quorate, False).index(False) - 1
        arithmetic = calculate_votes(conf)
        assert (arithmetic.total >= arithmetic.quorum) == quorate[0], (votes, quorum)
        assert arithmetic.may_fail == max(may_fail, 0), (votes, quorum)
        text = " ".join(describe_fault_tolerance(conf))
        assert (f"any {'one' if may_fail == 1 else may_fail} of" in text) == (
            may_fail > 0 and "is isolated" not in text
        ), (votes, quorum, text)


def is_quorate(conf: CorosyncConf, *dead: int) -> bool:
    """Return whether any node has quorum some time after the given nodes lose power together."""
    world = World(Scenario(start=StartSpec(pmxcfs_delay=Duration(10**6 * SECOND))), conf)
    world.run_until(5 * SECOND)
    for node in dead:
        world.intervene(CutPower(node=node))
    world.run_until(40 * SECOND)
    return any(host.daemon is not None and host.daemon.votequorum.quorate for host in world.hosts.values())


NODE = "node {{\nname: {}\nnodeid: {}\nring0_addr: {}\nring1_addr: {}\n}}\n"


@pytest.mark.parametrize(
    ("totem", "nodes", "topic", "expected"),
    [
        ("interface {\nlinknumber: 1\nknet_link_priority: 9\n}", {}, "link_priority", "Link 1 carries the traffic"),
        ("interface {\nringnumber: 1\nmcastport: 5500\n}", {}, "ringnumber", "link 0 uses port 5500 and link 1 uses"),
        (
            "interface {\nknet_link_priority: 5\n}\ninterface {\nknet_link_priority: 9\n}",
            {},
            "ringnumber",
            "linknumber is missing, so both interface sections apply to link 0",
        ),
        ("interface {\nknet_transport: sctp\n}", {}, "sctp", "allow SCTP instead of UDP"),
        ("interface {\nbindnetaddr: 10.9.0.0\n}", {}, "bindnetaddr", "has no effect"),
        ("rrp_mode: passive", {}, "corosync_2", "link_mode replaced it"),
        ("interface {\nmcast_port: 5410\n}", {}, "misspelt", "Replace `mcast_port` with `mcastport`."),
        ("tokn: 1", {}, "misspelt", "Remove `tokn`."),
        ("}\nquorum {\ntwo_nodes: 1", {}, "misspelt", "with `two_node`. Either node can then run"),
        ("", {"second": "10.0.0.10{}"}, "same_network", "Links 0 and 1 are in the same network, unless 10.0.0.0/24 is"),
        ("", {"second": "10.0.0.{}"}, "same_address", "the same address for two links"),
        ("", {"first": "10.0.0.9"}, "shared_address", "pve2 has the same address as pve1 (10.0.0.9)"),
        ("", {"first": "127.0.1.{}"}, "loopback", "pve1 uses the loopback address 127.0.1.1"),
        ("", {"second": "10.0.{}.1"}, "routed_link", "2 different networks"),
        ("", {"first": "pve{}"}, "name_as_address", "pve1 is a host name, not an address"),
        ("", {"name": "pve"}, "same_name", "Give every node its own host name"),
    ],
)
def test_misleading_link_settings_are_reported(totem: str, nodes: dict[str, str], topic: str, expected: str) -> None:
    usual = {"name": "pve{}", "first": "10.0.0.{}", "second": "10.0.7.{}"} | nodes
    listed = "".join(
        NODE.format(usual["name"].format(n), n, usual["first"].format(n), usual["second"].format(n)) for n in (1, 2)
    )
    head = f"totem {{\nversion: 2\n{totem}\n}}\n"
    tail = "quorum {\nprovider: corosync_votequorum\n}\n"
    texts = {warning.topic: warning.text for warning in lint_conf(parse(f"{head}nodelist {{\n{listed}}}\n{tail}", "c"))}
    assert expected in texts.get(topic, "")
    plain = parse(f"totem {{\nversion: 2\n}}\nnodelist {{\n{VALID_NODES}}}\n{tail}", "c")
    assert topic not in {warning.topic for warning in lint_conf(plain)}


VALID_NODES = "".join(NODE.format(f"pve{n}", n, f"10.0.0.{n}", f"10.0.7.{n}") for n in (1, 2))


@pytest.mark.parametrize("nodes", [1, 2, 5])
def test_fault_tolerance_is_calculated_without_a_simulation(nodes: int, monkeypatch, snapshot) -> None:
    monkeypatch.setattr(fault_tolerance, "simulate_failures", lambda conf: ())
    conf = parse(make_conf_text([1] * nodes), "corosync.conf")
    assert list(fault_tolerance.describe_fault_tolerance(conf)) == snapshot


@pytest.mark.parametrize("comment", ["# why", "// why"])
def test_lines_with_the_same_typo_share_one_error(comment: str) -> None:
    text = generate_proxmox_conf(2).replace("version: 2", f"version: 2 {comment}")
    text = text.replace("nodeid: 1", f"nodeid: 1 {comment}")
    numbers = [number for number, line in enumerate(text.splitlines(), 1) if comment in line]
    report = build_lint_report(*parse_leniently(text, "corosync.conf"))
    (error,) = report.sections[0].items
    assert report.has_errors
    assert error.text.startswith(f"lines {numbers[0]}, {numbers[1]}: ")
