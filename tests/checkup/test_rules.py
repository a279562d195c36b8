"""Tests of how a checkup chooses its runs and judges them, with invented outcomes."""

import pytest
from msgspec.structs import replace

from tests.checkup.clusters import JOB_A, get_row, make_cluster
from tests.session.invented_outcomes import make_outcome
from totemviz.activities.catalog import load_all_lessons
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.session.checkup import text
from totemviz.session.checkup.checkup import Checkup, Stage
from totemviz.session.checkup.findings import Harm, Reach, find_harm
from totemviz.session.checkup.situations import load_situations
from totemviz.session.cluster_facts import list_all_facts
from totemviz.session.storage.last_cluster import load_last_cluster
from totemviz.sim.scenario import ClusterSpec, generate_proxmox_conf
from totemviz.tui.cluster_choice import remember_cluster

ALL = ("pve1", "pve2", "pve3")
NO_QUORUM = {"without_quorum_s": {"pve2": 60}}
FENCED = {"fenced": ("pve2",), **NO_QUORUM}
CLOSE_CALL = {"watchdog_margin_s": 9, "watchdog_margins_s": {"pve2": 9}}


def create_checkup(**options):
    return Checkup(make_cluster(ClusterOptions(**options)))


def finish(row, **changes):
    for check in row.checks:
        while not check.is_complete:
            check.add_run(make_outcome(**changes))
    return row


@pytest.mark.parametrize(
    ("changes", "hit", "expected"),
    [
        ({}, [], (Reach.NO_HARM, Harm.NONE, ())),
        ({"fenced": ("pve1",)}, ["pve1"], (Reach.EXPECTED, Harm.FENCED, ("pve1",))),
        ({"fenced": ("pve1", "pve2")}, ["pve1"], (Reach.SPREADS, Harm.FENCED, ("pve1", "pve2"))),
        ({"fenced": ("pve1",), **NO_QUORUM}, ["pve1"], (Reach.SPREADS, Harm.NO_QUORUM, ("pve2",))),
        ({"without_quorum_s": {"pve1": 9, "pve2": 9}}, ["pve1"], (Reach.SPREADS, Harm.NO_QUORUM, ("pve1", "pve2"))),
        (CLOSE_CALL, [], (Reach.SPREADS, Harm.CLOSE_CALL, ("pve2",))),
        ({"states_s": {"off": dict.fromkeys(ALL, 60)}}, ALL, (Reach.NO_NODE_LEFT, Harm.OFFLINE, ALL)),
        ({"states_s": {"pmxcfs_blocked": {"pve3": 118}}}, ["pve3"], (Reach.EXPECTED, Harm.HANG, ("pve3",))),
        ({"states_s": {"pmxcfs_blocked": {"pve3": 40}}}, [], (Reach.SPREADS, Harm.HANG, ("pve3",))),
        ({"states_s": {"pmxcfs_blocked": {"pve3": 4}}}, [], (Reach.EXPECTED, Harm.HANG, ("pve3",))),
        ({"states_s": {"pmxcfs_blocked": {"pve3": 0.3}}}, [], (Reach.NO_HARM, Harm.NONE, ())),
        ({"longest_token_wait_s": 66}, ["pve1"], (Reach.SPREADS, Harm.TOKEN_WAIT, ("pve2", "pve3"))),
        ({"guarantees": {"one_owner": "broken"}}, ["pve1"], (Reach.SPREADS, Harm.BROKEN_GUARANTEE, ALL)),
    ],
)
def test_harm_and_its_reach(changes, hit, expected):
    assert find_harm(make_outcome(**changes), hit, gives_up_majority=False)[:3] == expected


@pytest.mark.parametrize(
    ("options", "reach"),
    [({}, Reach.EXPECTED), ({"nodes": 4}, Reach.SPREADS), ({"qdevice": True}, Reach.SPREADS)],
)
def test_only_rebooting_more_than_half_of_the_votes_excuses_a_fencing(options, reach):
    row = finish(get_row(create_checkup(**options), "two-reboots"), fenced=("pve3",))
    assert text.get_reach(row) is reach


@pytest.mark.parametrize(
    ("options", "name", "changes", "expected"),
    [
        ({"nodes": 4}, "reboot", FENCED, ["qdevice", "disarm"]),
        ({"nodes": 3}, "reboot", FENCED, ["disarm"]),
        ({"nodes": 4, "qdevice": True}, "reboot", FENCED, ["disarm"]),
        ({"nodes": 4}, "power-loss", FENCED, ["qdevice"]),
        ({"nodes": 4}, "power-loss", {"states_s": {"off": {"pve1": 60}}}, []),
        ({"links": 2}, "switch", FENCED, ["disarm"]),
        ({"ha": False}, "switch", NO_QUORUM, ["link"]),
        ({}, "switch", {}, []),
        ({"disk": ("ssd-plp",)}, "backup", CLOSE_CALL, []),
    ],
)
def test_changes_that_are_tried(options, name, changes, expected):
    checkup = create_checkup(**options)
    row = finish(get_row(checkup, name), **changes)
    assert [attempt.change.kind for attempt in checkup.list_attempts(row)] == expected


def test_change_is_recommended_only_after_all_of_its_runs_showed_less_harm():
    checkup = create_checkup()
    link, disarm = checkup.list_attempts(finish(get_row(checkup, "switch"), **FENCED))
    finish(disarm.after, **FENCED)
    link.after.checks[0].add_run(make_outcome(**CLOSE_CALL))
    assert checkup.rank_remedies() == []
    finish(link.after)
    assert [remedy.change.kind for remedy in checkup.rank_remedies()] == ["link"]
    assert any("Disarming" in remark for remark in text.list_remarks(checkup, link.before))


def test_every_row_runs_once_before_other_disks_repeats_and_changes():
    checkup = Checkup(make_cluster(JOB_A))
    results = {"switch": FENCED, "two-reboots": {"watchdog_margin_s": 9}}
    order = []
    stages = []
    while waiting := checkup.list_waiting_checks():
        check = waiting[0]
        is_own = any(check in row.checks for row in checkup.rows)
        order.append(check.situation.name if is_own else "change")
        stages.append(checkup.measure_progress())
        check.add_run(make_outcome(**(results.get(check.situation.name, {}) if is_own else {})))
    first_runs = ["switch", "two-reboots", "backup", "power-loss", "hung-disk", "cable", "reboot"]
    other_disks = ["backup"] * 2 + ["hung-disk"] * 2
    assert order == [*first_runs, *other_disks, *["two-reboots"] * 7, "change", "change"]
    assert stages == sorted(set(stages))
    assert {stage for stage, _ in stages} == set(Stage)
    assert [check.cast["disk"].name for check in get_row(checkup, "backup").checks] == ["pve4", "pve3", "pve2"]


def test_row_is_provisional_and_then_has_a_count_only_if_its_runs_disagree():
    checkup = create_checkup()
    row = get_row(checkup, "switch")
    row.checks[0].add_run(make_outcome(**CLOSE_CALL))
    assert "provisional" in text.describe_result(row)
    finish(row, **FENCED)
    assert text.describe_result(row) == "pve2 fenced (1 of 2 runs)"
    assert "(" not in text.describe_result(finish(get_row(checkup, "backup"), **CLOSE_CALL))


def test_row_opens_its_longest_hang_and_gives_the_range_and_the_downtime():
    row = get_row(create_checkup(ha=False), "backup")
    (check,) = row.checks
    for hang_s in (53, 81, 57, *[2] * 5):
        states_s = {"pmxcfs_blocked": {"pve3": hang_s}}
        check.add_run(make_outcome(longest_hang_s=hang_s, states_s=states_s, downtime_s={"vm:130": 70}))
    assert check.worst_run is check.runs[1]
    assert all(fact in text.describe_result(row) for fact in ("53 to 81 s", "70 s", "3 of 8"))


def test_change_is_judged_by_the_kinds_of_harm():
    checkup = Checkup(make_cluster(ClusterOptions(links=2)), make_cluster(ClusterOptions()))
    before = {"switch": FENCED, "cable": FENCED, "reboot": NO_QUORUM}
    after = {"cable": FENCED, "reboot": {"without_quorum_s": {"pve2": 99}}, "backup": CLOSE_CALL}
    for name, row in checkup.previous_rows.items():
        finish(row, **before.get(name, {}))
    assert checkup.compare_rows() is None
    for row in checkup.rows:
        finish(row, **after.get(row.situation.name, {}))
    assert checkup.compare_rows() == ([get_row(checkup, "switch")], [get_row(checkup, "backup")])


def test_lasting_loss_of_quorum_outranks_a_short_one_on_more_nodes():
    checkup = create_checkup(ha=False)
    finish(get_row(checkup, "switch"), without_quorum_s=dict.fromkeys(ALL, 66))
    finish(get_row(checkup, "power-loss"), inquorate=("pve2",), **NO_QUORUM)
    assert [row.situation.name for row in checkup.rank_rows()[:2]] == ["power-loss", "switch"]


def test_headline_does_not_deny_an_expected_fencing_and_counts_a_lost_cluster():
    checkup = create_checkup()
    finish(get_row(checkup, "two-reboots"), fenced=("pve3",))
    assert "healthy" not in text.describe_headline(checkup)
    assert text.describe_headline(checkup).endswith("yet.")
    single = create_checkup(nodes=1)
    finish(get_row(single, "power-loss"), letters={"pve1": "A"}, states_s={"off": {"pve1": 60}})
    assert text.describe_headline(single).endswith("in 1.")


def test_new_situation_with_unexpected_harm_makes_a_change_worse():
    checkup = Checkup(make_cluster(ClusterOptions()), make_cluster(ClusterOptions(nodes=1)))
    finish(get_row(checkup, "switch"), **FENCED)
    finish(get_row(checkup, "cable"), fenced=("pve1",))
    for row in (*checkup.rows, *checkup.previous_rows.values()):
        finish(row)
    assert checkup.compare_rows() == ([], [get_row(checkup, "switch")])
    assert "pve2 fenced" in text.list_effects(checkup)[0]


def test_change_helps_if_quorum_then_returns():
    checkup = create_checkup(ha=False)
    (link,) = checkup.list_attempts(finish(get_row(checkup, "switch"), inquorate=("pve2",), **NO_QUORUM))
    finish(link.after, **NO_QUORUM)
    assert link.has_helped


@pytest.mark.parametrize(
    ("name_line", "address", "shown"),
    [
        ("", "ip-10-0-3-17.ec2.internal", "node1"),
        ("", "ip-10-0-3-17", "node1"),
        ("name: ip-10-0-3-18.ec2.internal", "10.0.3.18", "node1"),
        ("", "fd00::1", "node1"),
        ("name: pve2.example.com", "pve2.example.com", "pve2"),
    ],
)
def test_only_a_name_that_spells_an_address_is_replaced(name_line, address, shown):
    text = generate_proxmox_conf(1).replace("name: pve1", name_line).replace("10.77.0.1", address)
    cluster = replace(make_cluster(ClusterOptions(nodes=1)), cluster=ClusterSpec(conf_text=text))
    assert [node.name for node in Checkup(cluster).conf.nodes] == [shown]


def test_hidden_address_does_not_take_the_name_of_another_node():
    text = generate_proxmox_conf(2).replace("name: pve1", "name: node2").replace("name: pve2", "")
    cluster = replace(make_cluster(ClusterOptions(nodes=2)), cluster=ClusterSpec(conf_text=text))
    assert [node.name for node in Checkup(cluster).conf.nodes] == ["node2", "node3"]


def edit_conf(node_count, old, new):
    spec = ClusterSpec(conf_text=generate_proxmox_conf(node_count).replace(old, new))
    return Checkup(replace(make_cluster(ClusterOptions(nodes=node_count)), cluster=spec))


def test_node_with_the_most_votes_fails_and_its_reboot_is_no_excuse():
    checkup = edit_conf(2, "nodeid: 2\n    quorum_votes: 1", "nodeid: 2\n    quorum_votes: 2")
    row = finish(get_row(checkup, "reboot"), fenced=("pve1",))
    assert (row.worst.hit, text.get_reach(row)) == (["pve2"], Reach.SPREADS)
    assert "votes 1+2" in list_all_facts(checkup.cluster)


def test_node_with_local_guest_disks_fails():
    cluster = make_cluster(ClusterOptions())
    checkup = Checkup(replace(cluster, ha=replace(cluster.ha, local_disks=(2,))))
    assert [get_row(checkup, name).checks[0].hit for name in ("power-loss", "hung-disk")] == [["pve2"], ["pve2"]]


def test_qdevice_replaces_two_node_after_a_split_brain():
    checkup = edit_conf(2, "corosync_votequorum", "corosync_votequorum\n  two_node: 1")
    row = finish(get_row(checkup, "cable"), states_s={"split_brain": {"cluster": 100}})
    _, qdevice = checkup.list_attempts(row)
    quorum = qdevice.after.checks[0].conf.quorum
    assert (quorum.device, quorum.two_node) == (1, False)
    assert "split brain" in text.describe_result(row)


def test_nodes_write_in_the_background_even_if_an_old_run_did_not():
    cluster = replace(make_cluster(ClusterOptions(ha=False)), idle_writes=False)
    assert get_row(Checkup(cluster), "backup").checks[0].scenario.has_idle_lrm


def test_switches_of_the_simulator_are_named_but_not_remembered():
    cluster = make_cluster(ClusterOptions(nodes=2, host_model="article", without=("quorum",)))
    assert list_all_facts(cluster)[-2:] == ["article model", "without quorum"]
    remember_cluster(None, cluster)
    assert load_last_cluster()[0] == make_cluster(ClusterOptions(nodes=2))


def test_each_situation_names_a_lesson_and_can_be_disarmed_if_it_says_so():
    for situation in load_situations():
        assert situation.lesson in load_all_lessons()
        assert bool(situation.disarmed_faults) == ("disarm" in situation.changes)
