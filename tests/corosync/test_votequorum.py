"""Votes and majorities, by table: who is quorate when a cluster shrinks, splits and grows."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.corosync.bus import Bus
from totemviz.corosync.conf import CorosyncConf, load, parse
from totemviz.corosync.effects import CpgError, QuorumChanged
from totemviz.corosync.qdevice import TIMER as QDEVICE
from totemviz.corosync.quorum import view_lines
from totemviz.corosync.vote_table import majority
from totemviz.corosync.votequorum import LAST_MAN_STANDING, Votequorum
from totemviz.corosync.wire import NodeInfo, QdeviceRegister, decode_message
from totemviz.totem.effects import SetTimer

DATA = Path(__file__).parent / "data"
LAB = load(DATA / "lab-3-nodes-udpu.conf")
FIVE = load(DATA / "proxmox-5-nodes.conf")


def cluster(votes: list[int], *options: str) -> CorosyncConf:
    nodes = "".join(
        f"node {{\nnodeid: {number}\nring0_addr: n{number}\nquorum_votes: {count}\n}}\n"
        for number, count in enumerate(votes, 1)
    )
    quorum = "\n".join(["provider: corosync_votequorum", *options])
    return parse(f"totem {{\nversion: 2\n}}\nnodelist {{\n{nodes}}}\nquorum {{\n{quorum}\n}}\n", "table")


@pytest.mark.parametrize(("votes", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4), (32, 17)])
def test_majority(votes: int, needed: int) -> None:
    assert majority(votes) == needed


FIVE_SPLITS = [  # echo (7) has two of the six votes
    ([1, 2, 3, 5, 7], True),
    ([1, 2, 3, 5], True),
    ([2, 3, 7], True),
    ([1, 7], False),
    ([1, 2, 3], False),
    ([7], False),
]


@pytest.mark.parametrize(("members", "quorate"), FIVE_SPLITS)
def test_uneven_votes(members: list[int], quorate: bool) -> None:
    bus = Bus(FIVE)
    bus.settle(1, 2, 3, 5, 7)
    bus.forget()
    rest = [node for node in (1, 2, 3, 5, 7) if node not in members]
    bus.settle(*members)
    if rest:
        bus.settle(*rest)
    (change,) = bus.of(members[0], QuorumChanged)
    assert isinstance(change, QuorumChanged)
    votes = sum(FIVE.node(node).votes for node in members)
    assert (change.quorate, change.votes, change.expected_votes, change.quorum) == (quorate, votes, 6, 4)
    assert change.members == tuple(members)


# ------------------------------------------------------------------------------ options, each as a list of memberships

OPTIONS = [  # all else is in data/votes.toml
    ("two_node waits for all at boot", [1, 1], ["two_node: 1"], [([1], False), ([1, 2], True), ([1], True)]),
    ("two_node without waiting", [1, 1], ["two_node: 1", "wait_for_all: 0"], [([1], True), ([2], True)]),
    ("wait_for_all", [1, 1, 1], ["wait_for_all: 1"], [([1, 2], False), ([1, 2, 3], True), ([1, 2], True)]),
    ("tie breaker needs half", [1, 1, 1, 1], ["auto_tie_breaker: 1"], [([1, 2, 3, 4], True), ([1], False)]),
]


@pytest.mark.parametrize(("votes", "options", "steps"), [row[1:] for row in OPTIONS], ids=[row[0] for row in OPTIONS])
def test_options(votes: list[int], options: list[str], steps: list[tuple[list[int], bool]]) -> None:
    bus = Bus(cluster(votes, *options))
    for members, quorate in steps:
        bus.settle(*members)
        assert [bus.daemons[node].votequorum.quorate for node in members] == [quorate] * len(members), members
        assert [bus.daemons[node].quorum.quorate for node in members] == [quorate] * len(members), members


def test_waiting_for_all_is_said() -> None:
    bus = Bus(cluster([1, 1, 1], "wait_for_all: 1"))
    bus.settle(1, 2)
    assert "notice VOTEQ Waiting for all cluster members. Current votes: 2 expected_votes: 3" in bus.lines(1, "VOTEQ")


def test_an_inquorate_node_adopts_the_expected_votes_of_a_quorate_one() -> None:
    bus = Bus(cluster([1, 1, 1]))
    bus.settle(1, 2)
    bus.conf = cluster([1, 1, 5])
    bus.kill(3)
    bus.boot(3)
    assert bus.daemons[3].votequorum.us.expected_votes == 7
    bus.settle(1, 2, 3)
    rows = [bus.daemons[node].votequorum for node in (1, 2, 3)]
    assert [row.total_votes for row in rows] == [7, 7, 7]
    assert {row.quorum for row in rows} == {4}


def test_long_views_are_cut_as_corosync_cuts_them() -> None:
    assert view_lines("Members", (1, 2, 3)) == ["Members[3]: 1 2 3"]
    nodes = tuple(range(1001, 1016))
    first, second = view_lines("Sync members", nodes)
    text = "".join(f" {node}" for node in nodes)
    assert first == f"Sync members[15]:{text[:63]}\\"
    assert second == "Sync members[15]: 1013 1014 1015"


# ------------------------------------------------------------------------------------- options that let quorum fall


def verdicts(bus: Bus, *nodes: int) -> list[tuple[bool, int, int]]:
    """(quorate, expected votes, quorum) as each node sees it, which must be the same."""
    rows = [bus.daemons[node].votequorum for node in nodes]
    return sorted({(row.quorate, row.us.expected_votes, row.quorum) for row in rows})


SHRINKING = [  # members, and what they see after the window: quorate, expected votes, quorum
    ([1, 2, 3, 4, 5], (True, 5, 3)),
    ([1, 2, 3, 4], (True, 4, 3)),
    ([1, 2, 3], (True, 3, 2)),
    ([1, 2], (True, 2, 2)),
]


def shrink(bus: Bus, steps: list[tuple[list[int], tuple[bool, int, int]]]) -> None:
    for members, wanted in steps:
        bus.settle(*members)
        if len(members) < 5:
            bus.expire(LAST_MAN_STANDING, *members)
        assert verdicts(bus, *members) == [wanted]


def test_last_man_standing_with_a_tie_breaker_shrinks_to_one() -> None:
    bus = Bus(cluster([1] * 5, "last_man_standing: 1", "auto_tie_breaker: 1", "wait_for_all: 1"))
    shrink(bus, SHRINKING)
    bus.settle(1)
    bus.expire(LAST_MAN_STANDING, 1)
    assert verdicts(bus, 1) == [(True, 1, 1)]


def test_last_man_standing_grows_again() -> None:
    bus = Bus(cluster([1] * 5, "last_man_standing: 1", "wait_for_all: 1"))
    shrink(bus, SHRINKING)
    bus.settle(1, 2, 3, 4, 5)
    assert verdicts(bus, 1, 2, 3, 4, 5) == [(True, 5, 3)]


# ------------------------------------------------------------------------------------------------- the quorum device


def with_device(votes: list[int], *keys: str) -> Bus:
    bus = Bus(cluster(votes, "device {", "model: net", "votes: 1", *keys, "}"))
    everybody = range(1, len(votes) + 1)
    bus.settle(*everybody)
    for node in everybody:
        assert ask(bus, node, lambda votequorum: votequorum.device.register("Qdevice")) is CpgError.OK
    bus.rotate(*everybody)
    grant(bus, True, *everybody)
    return bus


def ask(bus: Bus, node: int, request: Callable[[Votequorum], CpgError]) -> CpgError:
    error, outputs = bus.daemons[node].ask_votequorum(bus.now_ns, request)
    bus.outputs[node].extend(outputs)
    return error


def grant(bus: Bus, cast_vote: bool, *nodes: int) -> None:
    for node in nodes:
        assert ask(bus, node, lambda v: v.device.poll(cast_vote)) is CpgError.OK
    bus.rotate(*nodes)


def test_without_a_device_daemon_its_votes_are_expected_and_missing() -> None:
    bus = Bus(cluster([1, 1, 1, 1], "device {", "model: net", "votes: 1", "}"))
    assert verdicts(bus, 1) == [(False, 4, 3)]  # at the start they are not in the sum
    bus.settle(1, 2, 3, 4)
    assert verdicts(bus, 1, 2, 3, 4) == [(True, 5, 3)]
    assert bus.daemons[1].votequorum.total_votes == 4


def test_a_vote_that_is_withdrawn_and_granted_again() -> None:
    bus = with_device([1, 1])
    bus.form(1)
    grant(bus, True, 1)
    grant(bus, False, 1)
    assert verdicts(bus, 1) == [(False, 3, 2)]
    grant(bus, True, 1)
    assert verdicts(bus, 1) == [(True, 3, 2)]


def test_sync_waits_for_the_device_and_not_for_ever() -> None:
    bus = with_device([1, 1], "sync_timeout: 7000")
    bus.forget()
    bus.form(1)
    for _ in range(20):
        bus.hop(1)
    assert bus.daemons[1].flow.in_sync
    timers = [out.delay_ns for out in bus.of(1, SetTimer) if out.timer == QDEVICE]  # type: ignore[attr-defined]
    assert timers == [7_000_000_000]
    bus.expire(QDEVICE, 1)
    bus.hop(1)
    bus.rotate(1)
    assert not bus.daemons[1].flow.in_sync
    assert verdicts(bus, 1) == [(False, 3, 2)]  # a device that was not heard of has no votes
    assert "info VOTEQ lost contact with quorum device Qdevice" in bus.lines(1, "VOTEQ")


def test_the_rows_are_sent_before_the_wait_and_once() -> None:
    bus = with_device([1, 1])
    bus.form(1)
    bus.rings[1].submitted.clear()
    for _ in range(20):
        bus.hop(1)
    sent = [decode_message(message)[1] for message in bus.rings[1].submitted]
    rows = [one.nodeid for one in sent if isinstance(one, NodeInfo)]
    assert rows == [1, 0]
    assert [one.operation for one in sent if isinstance(one, QdeviceRegister)] == [1]


def test_requests_of_a_device_that_do_not_fit() -> None:
    bare = Bus(LAB).daemons[1].votequorum
    assert bare.device.poll(True) is CpgError.NOT_EXIST
    assert bare.device.register("Qdevice") is CpgError.OK


# ------------------------------------------------------------------------------------- the operator's expected votes


@pytest.mark.parametrize(
    ("members", "votes", "error", "after"),
    [
        ([1, 2], 2, CpgError.OK, (True, 2, 2)),
        ([1, 2], 3, CpgError.OK, (True, 3, 2)),
        ([1, 2], 1, CpgError.INVALID_PARAM, (False, 5, 3)),  # fewer than are here
        ([1, 2], 4, CpgError.OK, (False, 4, 3)),  # not enough to help, but it is not quorate anyhow
        ([1, 2, 3], 6, CpgError.INVALID_PARAM, (True, 5, 3)),  # would cost quorum
        ([1, 2, 3], 3, CpgError.OK, (True, 3, 2)),
    ],
)
def test_pvecm_expected(members: list[int], votes: int, error: CpgError, after: tuple[bool, int, int]) -> None:
    bus = Bus(cluster([1] * 5))
    bus.settle(1, 2, 3, 4, 5)
    bus.settle(*members)
    assert ask(bus, members[-1], lambda votequorum: votequorum.set_expected(votes)) is error
    bus.rotate(*members)
    assert verdicts(bus, *members) == [after]


def test_a_lowered_expectation_rises_again_with_the_nodes() -> None:
    bus = Bus(cluster([1] * 3))
    bus.settle(1, 2, 3)
    bus.settle(1)
    assert ask(bus, 1, lambda votequorum: votequorum.set_expected(1)) is CpgError.OK
    bus.rotate(1)
    assert verdicts(bus, 1) == [(True, 1, 1)]
    bus.settle(1, 2, 3)
    assert verdicts(bus, 1, 2, 3) == [(True, 3, 2)]


def test_last_man_standing_with_more_than_one_vote_is_disabled() -> None:
    bus = Bus(cluster([1, 1, 2], "last_man_standing: 1"))
    bus.settle(1, 2, 3)
    bus.forget()
    bus.settle(1, 3)
    assert not [out for out in bus.of(1, SetTimer) if out.timer == LAST_MAN_STANDING]  # type: ignore[attr-defined]


def test_last_man_standing_with_a_tie_breaker_looks_at_the_lowest_node_whatever_the_list_says() -> None:
    bus = Bus(cluster([1] * 4, "last_man_standing: 1", "auto_tie_breaker: 1", "auto_tie_breaker_node: 4"))
    bus.settle(1, 2, 3, 4)
    bus.forget()
    bus.settle(1, 2)
    bus.settle(3, 4)

    def counts_anew(node: int) -> bool:
        return any(out.timer == LAST_MAN_STANDING for out in bus.of(node, SetTimer))  # type: ignore[attr-defined]

    assert counts_anew(1)
    assert not counts_anew(3)


@pytest.mark.parametrize(
    ("options", "after"),
    [
        ([], (True, 7, 4)),
        (["allow_downscale: 1"], (True, 4, 4)),
        (["allow_downscale: 1", "expected_votes: 3"], (True, 4, 4)),
    ],
)
def test_clean_leaves_under_allow_downscale(options: list[str], after: tuple[bool, int, int]) -> None:
    """Seven nodes, three leave one after the other.

    Fewer votes are expected, but quorum stays at the majority of the nodelist: allow_downscale implies
    expected_votes_tracking, and that makes quorum.expected_votes, which should be the floor, count for nothing.
    """
    bus = Bus(cluster([1] * 7, *options))
    leave(bus, 7, 6, 5)
    assert verdicts(bus, 1, 2, 3, 4) == [after]


def leave(bus: Bus, *leavers: int) -> None:
    """The last nodes leave, one after the other."""
    bus.settle(*range(1, leavers[0] + 1))
    for leaver in leavers:
        bus.outputs[leaver].extend(bus.daemons[leaver].shutdown(0))
        bus.rotate(*range(1, leaver + 1))
        assert bus.daemons[leaver].exited
        bus.settle(*range(1, leaver))


def test_a_crash_does_not_downscale() -> None:
    bus = Bus(cluster([1] * 5, "allow_downscale: 1", "expected_votes: 3"))
    bus.settle(1, 2, 3, 4, 5)
    bus.settle(1, 2, 3, 4)
    assert verdicts(bus, 1, 2, 3, 4) == [(True, 5, 3)]
