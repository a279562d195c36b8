"""What ``totemviz lint`` advises is done, and real corosync daemons are asked whether it is as it promised."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import combinations, cycle, product
from pathlib import Path
from random import Random

import msgspec

from tests.diagnosis.test_conf import ADVICE, DATA, written
from tests.interop.apart import SERVER, apart
from totemviz.corosync.conf import ConfError, CorosyncConf, parse, parse_as_meant, read_text
from totemviz.corosync.conf_parser import Section, write_tree
from totemviz.diagnosis.lint.fault_tolerance import rehearse
from totemviz.diagnosis.lint.fixes import changed
from totemviz.diagnosis.lint.quorum_rules import quorum_arithmetic
from totemviz.diagnosis.lint.report import all_advice
from totemviz.diagnosis.lint.rules import Advice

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
FILES = [*sorted((DATA.parents[1] / "diagnosis" / "confs").glob("*.conf")), *sorted(DATA.glob("*.conf"))]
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
OWN = {"ADDRESS": "10.0.9.{}", "NAME": "n{}"}
"""What only the admin knows."""


def followed(confs: dict[str, str]) -> Iterator[tuple[str, Advice, CorosyncConf]]:
    """Each file as it is when one advice has been followed."""
    for name, text in confs.items():
        try:
            conf, faults = parse_as_meant(text, name)
        except ConfError:  # it is refused, with a reason and no advice
            continue
        for advice in all_advice(conf):
            steps = enumerate(advice.changes, 1)
            changes = [msgspec.structs.replace(one, value=OWN.get(one.value, one.value).format(n)) for n, one in steps]
            if changes:
                yield f"{name}: {advice.topic}", advice, changed(conf, changes, [] if faults else None)


def known() -> dict[str, str]:
    """Files of real clusters, and one for each advice there is."""
    made = {f"{votes} {totem} {quorum}": written(votes, totem, quorum) for votes, totem, quorum, _ in ADVICE}
    return {path.stem: read_text(path) for path in FILES} | made


def test_what_is_advised_is_accepted_and_helps() -> None:
    """Also where several things are wrong at once."""
    pairs = [*combinations(QUORUM, 2), *((one, "") for one in QUORUM)]
    rest = cycle(zip(TOTEM, cycle((1, 2))))
    made = {
        f"{votes} {totem} {one} {other} {links}": written(votes, totem, f"{one};{other}", links)
        for ((one, other), votes), (totem, links) in zip(product(pairs, VOTES), rest, strict=False)
    }
    for name, advice, after in followed(known() | made):
        assert (advice.topic, advice.text) not in {(one.topic, one.text) for one in all_advice(after)}, name
        if advice.topic in ("two_nodes", "even_votes") and not after.quorum.expected_votes:
            assert quorum_arithmetic(after).may_fail >= len(after.nodes) // 2, name


def test_the_real_corosync_takes_the_files(tmp_path: Path) -> None:
    """As they were, and as they are after each advice, unless something else is wrong with them."""
    texts = known() | {name: write_tree(after.tree) for name, _, after in followed(known())}
    names = [name for name, text in texts.items() if not parse_as_meant(text, name)[1]]
    for number, name in enumerate(names):
        (tmp_path / f"{number}.conf").write_text(texts[name])
    refused = apart("tests.interop.taken", tmp_path, 100).splitlines()
    assert not {names[int(line.split()[0])]: line for line in refused}


def test_the_real_corosync_refuses_what_we_refuse(tmp_path: Path) -> None:
    """Real files with one value changed. Of some keys it looks at the machine, or does not look before it starts."""
    elsewhere = re.compile(r"\s*(provider|netmtu|logfile|ring\d_addr|mcastaddr|#.*):")
    chance, changes, ours = Random(7), [], set()
    for path in FILES:
        lines = path.read_text(encoding="utf-8").split("\n")
        changes += [(lines, n) for n, line in enumerate(lines) if ":" in line and not elsewhere.match(line)]
    for number, (lines, place) in enumerate(chance.sample(changes, 120)):
        key, value = lines[place].split(":", 1)[0], chance.choice(VALUES)
        text = "\n".join((*lines[:place], f"{key}: {value}", *lines[place + 1 :]))
        (tmp_path / f"{number}.conf").write_text(text)
        try:
            parse(text, f"{key.strip()}: {value}")
        except ConfError:
            ours.add(str(number))
    refused = dict(line.split(" ", 1) for line in apart("tests.interop.taken", tmp_path, 100).splitlines())
    assert len(ours) > 30
    assert refused.keys() == ours, [refused.get(name) for name in refused.keys() ^ ours]


def alike(conf: CorosyncConf) -> str:
    """The same votes and the same quorum section in a small network of fast nodes."""
    nodes = "".join(NODE.format(number, node.votes) for number, node in enumerate(conf.nodes, 1))
    tree = conf.tree
    if conf.quorum.device is not None:
        for key, value in {"host": f"10.0.0.{SERVER}", "tls": "off"}.items():
            tree = tree.changed(f"quorum.device.net.{key}", value)
    return f"{HEAD}nodelist {{\n{nodes}}}\n{write_tree(Section('', 0, (), (tree.merged('quorum'),)))}"


def test_real_daemons_have_quorum_as_promised(tmp_path: Path) -> None:
    """After all advice about votes: with all nodes up, and with the last one dead."""
    asked: dict[object, tuple[str, CorosyncConf]] = {}
    for name, advice, after in followed(known()):
        if (
            after.has_quorum
            and not after.device_mends
            and any(re.match(r"quorum\.|.*quorum_votes", change.key) for change in advice.changes)
        ):
            votes = tuple(node.votes for node in after.nodes)
            asked[votes, msgspec.structs.replace(after.quorum, wait_for_all_implied=False)] = name, after
    for number, (_, after) in enumerate(asked.values()):
        (tmp_path / f"{number}.conf").write_text(alike(after))
    answers = dict(line.split(" ", 1) for line in apart("tests.interop.votes", tmp_path, 300).splitlines())
    for number, (name, after) in enumerate(asked.values()):
        trials = {trial.gone: trial.others_quorate for trial in rehearse(after)}
        promised = [trials[gone] for gone in ((), (after.nodes[-1].nodeid,)) if gone in trials]
        assert answers[str(number)] == " ".join(map(str, promised)), name
