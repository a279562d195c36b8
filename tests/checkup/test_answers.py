"""A checkup gives the answers of `totemviz run`, and recommends only what a checkup of the changed cluster confirms."""

import json
import shlex

import msgspec
import pytest
from msgspec.structs import replace

from tests.checkup.clusters import JOB_A, PAIR, complete, get_checkup, get_row, make_cluster
from tests.commands import run_totemviz
from tests.tiers import mark_all_but
from totemviz.api.checkups import CheckupResult
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.model.outcomes.outcome import format_time
from totemviz.protocols.totem.config import Quirks
from totemviz.session.checkup.checks import CheckStore
from totemviz.session.checkup.checkup import Checkup
from totemviz.session.checkup.text import describe_result
from totemviz.sim.scenario import ClusterSpec, Scenario, StartSpec
from totemviz.units import MS, Duration

pytestmark = pytest.mark.slow

CLUSTERS = {
    "one": ClusterOptions(nodes=1),
    "two": PAIR,
    "two-with-qdevice": ClusterOptions(nodes=2, qdevice=True, disk=("usb-stick",)),
    "three-without-ha": ClusterOptions(ha=False, disk=("3=usb-stick",)),
    "three-with-two-links": ClusterOptions(links=2),
    "four": JOB_A,
    "eight": ClusterOptions(nodes=8, totem=("token_coefficient=650",)),
}
NAMES = mark_all_but(["one", "two"], CLUSTERS, pytest.mark.nightly)

EXPECTED = {
    "one": ({"no_node_left": "hung-disk power-loss reboot", "no_harm": "backup"}, ""),
    "two": (
        {"spreads": "cable hung-disk power-loss reboot switch", "no_node_left": "two-reboots", "expected": "backup"},
        "qdevice link disarm disk",
    ),
    "two-with-qdevice": (
        {
            "spreads": "backup switch",
            "no_node_left": "two-reboots",
            "expected": "cable hung-disk power-loss reboot",
            "no_harm": "qnetd",
        },
        "link disk disarm",
    ),
    "three-without-ha": (
        {"spreads": "backup switch", "expected": "cable hung-disk power-loss reboot two-reboots"},
        "link disk",
    ),
    "three-with-two-links": (
        {"expected": "hung-disk power-loss reboot two-reboots", "no_harm": "backup cable switch"},
        "disarm",
    ),
    "four": (
        {"spreads": "backup switch two-reboots", "expected": "cable hung-disk power-loss reboot"},
        "link qdevice disk disarm",
    ),
    "eight": (
        {"spreads": "switch", "expected": "cable hung-disk power-loss reboot two-reboots", "no_harm": "backup"},
        "link disarm",
    ),
}
"""The situations by their reach, and the changes that help, in order."""


def get_result(name):
    return CheckupResult(get_checkup(CLUSTERS[name]), CLUSTERS[name])


def assert_agrees_with_run(row):
    """Compare a row with the answer to its command, whose runs don't end early."""
    answer = json.loads(run_totemviz(*shlex.split(row.command)[1:], "--json").stdout)["outcome"]
    own = json.loads(msgspec.json.encode(row.outcome))
    assert own["verdict"] == answer["verdict"]
    for field in ("fenced", "without_quorum_s", "inquorate", "guests_down", "downtime_s", "second_run_shift"):
        assert own[field] == answer[field], field
    assert (row.harm == "fenced") == bool(answer["verdict"]["fenced"])
    if row.harm == "fenced":
        assert list(row.nodes) == (answer["second_run"] or answer)["fenced"]
    if row.harm == "close_call":
        assert f"{format_time(answer['verdict']['watchdog_margin_s'])} left" in row.result
        assert answer["verdict"]["is_close_call"]
    if row.harm == "hang":
        assert set(row.nodes) <= answer["states_s"]["pmxcfs_blocked"].keys()


@pytest.mark.parametrize("name", NAMES)
def test_situations_and_remedies(name):
    result = get_result(name)
    reaches = dict.fromkeys(row.reach for row in result.situations)
    groups = {reach: " ".join(sorted(row.name for row in result.situations if row.reach == reach)) for reach in reaches}
    expected_groups, expected_remedies = EXPECTED[name]
    assert list(groups.items()) == list(expected_groups.items())
    assert [remedy.name for remedy in result.remedies] == expected_remedies.split()
    assert "safe" not in str(result).lower()


@pytest.mark.parametrize("name", NAMES)
def test_each_row_agrees_with_its_command(name):
    for row in get_result(name).situations:
        assert_agrees_with_run(row)


@pytest.mark.parametrize("name", NAMES[1:])
def test_each_remedy_agrees_with_a_checkup_of_the_changed_cluster(name, exhaustive):
    options = CLUSTERS[name]
    slow_nodes = {"four": [4], "three-without-ha": [3]}.get(name, [1, 2])
    changed = {
        "link": options._replace(links=2),
        "qdevice": options._replace(qdevice=True),
        "disk": options._replace(disk=(*options.disk, *(f"{node}=ssd-plp" for node in slow_nodes))),
    }
    for remedy in get_result(name).remedies:
        rows = remedy.situations if exhaustive else remedy.situations[:1]
        if remedy.name not in changed:  # Disarming HA changes the work, not the cluster.
            for row in rows:
                assert_agrees_with_run(row)
            continue
        fresh = Checkup(make_cluster(changed[remedy.name]))
        fresh.rows = [get_row(fresh, row.name) for row in rows]
        complete(fresh)
        assert [row.result for row in rows] == list(map(describe_result, fresh.rows))
        if exhaustive:
            assert_agrees_with_run(rows[0])
        assert all(row.command for row in rows)


@pytest.mark.nightly
def test_weakest_disk_is_named():
    rows = {row.name: row for row in get_result("four").situations}
    assert (rows["backup"].harm, rows["backup"].nodes) == ("close_call", ("pve4",))
    assert rows["two-reboots"].nodes == ("pve3", "pve4")


def test_both_nodes_of_a_pair_are_named_if_both_are_fenced():
    rows = {row.name: row for row in get_result("two").situations}
    assert rows["cable"].nodes == ("pve1", "pve2")
    assert rows["power-loss"].nodes == ("pve2",)


def test_equal_clusters_share_their_checks():
    store = CheckStore()
    implicit, explicit = (Checkup(cluster, store=store) for cluster in (Scenario(), Scenario(quirks=Quirks())))
    assert implicit.rows[0].checks[0] is explicit.rows[0].checks[0]


def test_large_cluster_with_an_explicit_stagger_has_its_own_checks():
    store = CheckStore()
    cluster = Scenario(cluster=ClusterSpec(nodes=12))
    staggered = replace(cluster, start=StartSpec(stagger=Duration(4 * MS)))
    unset, explicit = (Checkup(each, store=store) for each in (cluster, staggered))
    assert unset.rows[0].checks[0] is not explicit.rows[0].checks[0]
