"""Tests that the lanes of logs show a problem on the node that has it."""

import pytest

from tests.replay.test_log_claims import read_history
from totemviz.state.facts import Component, Status


@pytest.mark.parametrize(("line_count", "is_out"), [(4, True), (6, False)])
def test_pmxcfs_that_left_its_group_is_disconnected_until_it_rejoins(line_count: int, is_out: bool) -> None:
    lines = (
        "00:00 pve1 corosync[5]: [TOTEM ] A new membership (1.10) was formed. Members joined: 2 3",
        "00:01 pve1 pmxcfs[9]: [database] crit: commit transaction failed: ",
        "00:01 pve1 pmxcfs[9]: [dcdb] crit: leaving CPG group",
        "00:07 pve1 pmxcfs[9]: [dcdb] notice: start cluster connection",
        "00:13 pve1 pmxcfs[9]: [dcdb] notice: starting data syncronisation",
        "00:13 pve1 pmxcfs[9]: [dcdb] notice: all data is up to date",
    )
    fact = read_history(*lines[:line_count]).data.facts.get_fact(1, Component.PMXCFS)
    assert (fact.status is Status.DISCONNECTED) == is_out


def test_pmxcfs_is_disconnected_before_quorum_returns() -> None:
    history = read_history(
        "00:00 pve1 corosync[5]: [TOTEM ] A new membership (1.10) was formed. Members joined: 2 3",
        "00:00 pve1 pmxcfs[9]: [dcdb] notice: starting data syncronisation",
        "00:01 pve1 pmxcfs[9]: [status] notice: node lost quorum",
        "00:02 pve1 pmxcfs[9]: [dcdb] crit: leaving CPG group",
    )
    assert history.data.facts.get_fact(1, Component.PMXCFS).status is Status.DISCONNECTED


@pytest.mark.parametrize(("second", "blamed"), [(11, {3}), (24, {1, 2})])
def test_network_of_a_node_is_blamed_only_if_it_loses_its_peers_together(second: int, blamed: set[int]) -> None:
    history = read_history(
        "00:00 pve3 corosync[5]: [QUORUM] Members[3]: 1 2 3",
        "00:10 pve3 corosync[5]: [KNET  ] link: host: 2 link: 0 is down",
        "00:10 pve3 corosync[5]: [KNET  ] host: host: 2 has no active links",
        f"00:{second} pve3 corosync[5]: [KNET  ] link: host: 1 link: 0 is down",
        f"00:{second} pve3 corosync[5]: [KNET  ] host: host: 1 has no active links",
        "00:30 pve3 corosync[5]: [QUORUM] Sync members[1]: 3",
        "00:30 pve3 corosync[5]: [TOTEM ] A new membership (3.10) was formed. Members left: 1 2",
        "00:30 pve3 corosync[5]: [TOTEM ] Failed to receive the leave message. failed: 1 2",
    )
    statuses = {node: history.data.facts.get_fact(node, Component.NETWORK).status for node in (1, 2, 3)}
    assert {node for node, status in statuses.items() if status in (Status.KNET_LINK_DOWN, Status.ISOLATED)} == blamed
