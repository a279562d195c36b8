"""Tests that apply the fixes from `totemviz lint` and verify them with real corosync daemons."""

import re
from collections.abc import Iterator
from itertools import combinations, cycle, product
from pathlib import Path
from random import Random

import msgspec
import pytest

from tests.interop.namespaces import QNETD_HOST_NUMBER, run_in_namespaces
from tests.lint.lint_cases import DATA, WARNING_CASES, make_conf_text
from tests.paths import TESTS
from totemviz.filetypes.small_text import read_small_text
from totemviz.lint.fault_tolerance import simulate_failures
from totemviz.lint.fixes import apply_edits
from totemviz.lint.quorum_rules import calculate_votes
from totemviz.lint.report import lint_conf
from totemviz.lint.warning import LintWarning
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, parse, parse_leniently
from totemviz.protocols.corosync.conf_parser import ConfSection, format_tree

VOTES = [1], [1, 1], [1, 2], [1, 1, 1], [1, 1, 1, 1], [2, 1, 1, 1, 1]
TOTEM = (
    "",
    "interface {;linknumber: 0;}",
    "transport: udpu",
    "secauth: off",
    "token: 50000",
    "token: 800;consensus: 960",
)
QUORUM = (
    *("two_node: 1", "two_nodes: 1", "expected_votes: 1", "expected_votes: 9", "wait_for_all: 1"),
    *("last_man_standing: 1", "auto_tie_breaker: 1", "device {;model: net;votes: 1;}", "device {;model: net;}"),
)
CASES = TESTS / "lint" / "cases"
COROSYNC_1_FILE = CASES / "conf-multicast-token-215" / "corosync.conf"
OVERFLOWING_FILE = CASES / "conf-token-overflows" / "corosync.conf"
FILES = [
    *sorted(set(CASES.glob("*/corosync.conf")) - {COROSYNC_1_FILE, OVERFLOWING_FILE}),
    *sorted(DATA.glob("*.conf")),
]
HEAD = """
totem {
    version: 2
    cluster_name: live
    token: 1000
    token_coefficient: 0
}
system {
    sched_rr: no
    move_to_root_cgroup: no
    allow_knet_handle_fallback: yes
}
logging {
    to_stderr: yes
    to_syslog: no
}
"""
NODE = "node {{\nnodeid: {0}\nname: n{0}\nring0_addr: 10.0.0.{0}\nquorum_votes: {1}\n}}\n"
VALUES = "0", "1", "2", "9", "300", "70000", "-1", "1.5", "on", "off", "yes", "no", "none", "knet", "udp", "udpu", "x"
PLACEHOLDER_VALUES = {"ADDRESS": "10.0.9.{}", "NAME": "n{}"}
"""Values for the placeholders that an admin would fill in."""


def apply_each_fix(confs: dict[str, str]) -> Iterator[tuple[str, LintWarning, CorosyncConf]]:
    """Yield (name, advice, fixed configuration) for each fix that the linter suggests for each file."""
    for name, text in confs.items():
        try:
            conf, faults = parse_leniently(text, name)
        except ConfError:  # The file is rejected with an error, so there is no advice.
            continue
        for advice in lint_conf(conf):
            steps = enumerate(advice.edits, 1)
            changes = [
                msgspec.structs.replace(change, value=PLACEHOLDER_VALUES.get(change.value, change.value).format(n))
                for n, change in steps
            ]
            if changes:
                yield f"{name}: {advice.topic}", advice, apply_edits(conf, changes, [] if faults else None)


def load_sample_confs() -> dict[str, str]:
    """Return configurations from real clusters, and a generated one for each lint rule."""
    generated = {
        f"{votes} {totem} {quorum}": make_conf_text(votes, totem, quorum) for votes, totem, quorum, _ in WARNING_CASES
    }
    return {str(path.relative_to(TESTS)): read_small_text(path) for path in FILES} | generated


@pytest.mark.slow
def test_each_fix_resolves_its_warning() -> None:
    """This includes files that have several problems at once."""
    pairs = [*combinations(QUORUM, 2), *((option, "") for option in QUORUM)]
    rest = cycle(zip(TOTEM, cycle((1, 2))))
    generated = {
        f"{votes} {totem} {option} {other} {links}": make_conf_text(votes, totem, f"{option};{other}", links)
        for ((option, other), votes), (totem, links) in zip(product(pairs, VOTES), rest, strict=False)
    }
    for name, advice, after in apply_each_fix(load_sample_confs() | generated):
        assert (advice.topic, advice.text) not in {
            (remaining.topic, remaining.text) for remaining in lint_conf(after)
        }, name
        if advice.topic in ("two_nodes", "even_votes") and not after.quorum.expected_votes:
            assert calculate_votes(after).may_fail >= len(after.nodes) // 2, name


@pytest.mark.needs("corosync")
def test_real_corosync_accepts_original_and_fixed_files(tmp_path: Path) -> None:
    """Files with unrelated errors are skipped."""
    texts = load_sample_confs() | {
        name: format_tree(after.tree) for name, _, after in apply_each_fix(load_sample_confs())
    }
    names = [name for name, text in texts.items() if not parse_leniently(text, name)[1]]
    for number, name in enumerate(names):
        (tmp_path / f"{number}.conf").write_text(texts[name])
    rejected = run_in_namespaces("tests.interop.validate_confs", tmp_path).splitlines()
    assert not {names[int(line.split()[0])]: line for line in rejected}


@pytest.mark.needs("corosync")
def test_real_corosync_rejects_same_files_as_parser(tmp_path: Path) -> None:
    """Change one value in real files, except for keys that depend on the host or are checked later."""
    skipped_keys = re.compile(r"\s*(provider|netmtu|logfile|ring\d_addr|mcastaddr|#.*):")
    rng = Random(7)
    changes = []
    ours = set()
    for path in FILES:
        lines = path.read_text(encoding="utf-8").split("\n")
        changes += [(lines, n) for n, line in enumerate(lines) if ":" in line and not skipped_keys.match(line)]
    for number, (lines, index) in enumerate(rng.sample(changes, 120)):
        key = lines[index].split(":", 1)[0]
        value = rng.choice(VALUES)
        text = "\n".join((*lines[:index], f"{key}: {value}", *lines[index + 1 :]))
        (tmp_path / f"{number}.conf").write_text(text)
        try:
            parse(text, f"{key.strip()}: {value}")
        except ConfError:
            ours.add(str(number))
    rejected = dict(
        line.split(" ", 1) for line in run_in_namespaces("tests.interop.validate_confs", tmp_path).splitlines()
    )
    assert len(ours) > 30
    assert rejected.keys() == ours, [rejected.get(name) for name in rejected.keys() ^ ours]


@pytest.mark.needs("corosync")
def test_real_corosync_rejects_same_overflows_as_parser(tmp_path: Path) -> None:
    tokens_ms = [2**31, 2**32 - 1, *(2**32 - 650 + wrapped_ms for wrapped_ms in (-1, 0, 29, 30, 100, 200))]
    settings = [*(f"token: {ms}" for ms in tokens_ms), f"token_coefficient: {2**32 - 3000}", f"token: {2**32}"]
    ours = set()
    for number, (node_count, totem) in enumerate(product((2, 3, 5), settings)):
        text = make_conf_text([1] * node_count, totem)
        (tmp_path / f"{number}.conf").write_text(text)
        try:
            parse(text, totem)
        except ConfError:
            ours.add(str(number))
    rejected = run_in_namespaces("tests.interop.validate_confs", tmp_path).splitlines()
    assert {line.split()[0] for line in rejected} == ours


def build_test_conf(conf: CorosyncConf) -> str:
    """Return a configuration with the same votes and quorum section, for a fast test network."""
    nodes = "".join(NODE.format(number, node.votes) for number, node in enumerate(conf.nodes, 1))
    tree = conf.tree
    if conf.quorum.device is not None:
        for key, value in {"host": f"10.0.0.{QNETD_HOST_NUMBER}", "tls": "off"}.items():
            tree = tree.with_value(f"quorum.device.net.{key}", value)
    return f"{HEAD}nodelist {{\n{nodes}}}\n{format_tree(ConfSection('', 0, (), (tree.merged('quorum'),)))}"


@pytest.mark.needs("corosync")
def test_real_daemons_have_predicted_quorum(tmp_path: Path) -> None:
    """After each fix that affects votes, check quorum with all nodes up and with the last node down."""
    cases: dict[object, tuple[str, CorosyncConf]] = {}
    for name, advice, after in apply_each_fix(load_sample_confs()):
        if (
            after.has_quorum
            and not after.qdevice_fixes
            and any(re.match(r"quorum\.|.*quorum_votes", change.key) for change in advice.edits)
        ):
            votes = tuple(node.votes for node in after.nodes)
            cases[votes, msgspec.structs.replace(after.quorum, wait_for_all_implied=False)] = name, after
    for number, (_, after) in enumerate(cases.values()):
        (tmp_path / f"{number}.conf").write_text(build_test_conf(after))
    answers = dict(
        line.split(" ", 1) for line in run_in_namespaces("tests.interop.quorum_probe", tmp_path).splitlines()
    )
    for number, (name, after) in enumerate(cases.values()):
        results = simulate_failures(after)
        trials = {trial.isolated: trial.others_quorate for trial in results if not trial.is_qdevice_offline}
        predicted = [trials[gone] for gone in ((), (after.nodes[-1].nodeid,)) if gone in trials]
        assert answers[str(number)] == " ".join(map(str, predicted)), name
