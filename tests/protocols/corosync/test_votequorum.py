"""Tests for which nodes are quorate as a cluster shrinks, splits, and grows."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.protocols.corosync.bus import CorosyncBus
from totemviz.protocols.corosync.conf import CorosyncConf, parse
from totemviz.protocols.corosync.effects import CpgError, QuorumChanged
from totemviz.protocols.corosync.quorum import format_member_list
from totemviz.protocols.corosync.vote_table import NodeFlag, compute_majority
from totemviz.protocols.corosync.votequorum import LAST_MAN_STANDING_TIMER, Votequorum
from totemviz.protocols.corosync.votequorum_qdevice import QDEVICE_TIMER as QDEVICE
from totemviz.protocols.corosync.wire import NodeInfoMessage, QdeviceExtraInfo, QdeviceRegister, decode_message
from totemviz.protocols.totem.effects import SetTimer
from totemviz.recording.input_files import load_conf

DATA = Path(__file__).parent / "data"
THREE_NODE_CONF = load_conf(DATA / "lab-3-nodes-udpu.conf")
FIVE_NODE_CONF = load_conf(DATA / "proxmox-5-nodes.conf")


def make_conf(votes: list[int], *options: str) -> CorosyncConf:
    nodes = "".join(
        f"node {{\nnodeid: {number}\nring0_addr: n{number}\nquorum_votes: {count}\n}}\n"
        for number, count in enumerate(votes, 1)
    )
    quorum = "\n".join(["provider: corosync_votequorum", *options])
    return parse(f"totem {{\nversion: 2\n}}\nnodelist {{\n{nodes}}}\nquorum {{\n{quorum}\n}}\n", "table")


@pytest.mark.parametrize(("votes", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4), (32, 17)])
def test_majority(votes: int, needed: int) -> None:
    assert compute_majority(votes) == needed


FIVE_SPLITS = [  # Node 7 has two of the six votes.
    ([1, 2, 3, 5, 7], True),
    ([1, 2, 3, 5], True),
    ([2, 3, 7], True),
    ([1, 7], False),
    ([1, 2, 3], False),
    ([7], False),
]


@pytest.mark.parametrize(("members", "quorate"), FIVE_SPLITS)
def test_uneven_votes(members: list[int], quorate: bool) -> None:
    bus = CorosyncBus(FIVE_NODE_CONF)
    bus.form_and_sync(1, 2, 3, 5, 7)
    bus.clear_outputs()
    rest = [node for node in (1, 2, 3, 5, 7) if node not in members]
    bus.form_and_sync(*members)
    if rest:
        bus.form_and_sync(*rest)
    (change,) = bus.outputs_of(members[0], QuorumChanged)
    assert isinstance(change, QuorumChanged)
    votes = sum(FIVE_NODE_CONF.node(node).votes for node in members)
    assert (change.quorate, change.votes, change.expected_votes, change.quorum) == (quorate, votes, 6, 4)
    assert change.members == tuple(members)


# Quorum options, each with a sequence of memberships

OPTIONS = [  # More cases are in data/votes.toml.
    ("two_node waits for all at boot", [1, 1], ["two_node: 1"], [([1], False), ([1, 2], True), ([1], True)]),
    ("two_node without waiting", [1, 1], ["two_node: 1", "wait_for_all: 0"], [([1], True), ([2], True)]),
    ("wait_for_all", [1, 1, 1], ["wait_for_all: 1"], [([1, 2], False), ([1, 2, 3], True), ([1, 2], True)]),
    ("tie breaker needs half", [1, 1, 1, 1], ["auto_tie_breaker: 1"], [([1, 2, 3, 4], True), ([1], False)]),
]


@pytest.mark.parametrize(("votes", "options", "steps"), [row[1:] for row in OPTIONS], ids=[row[0] for row in OPTIONS])
def test_quorum_options(votes: list[int], options: list[str], steps: list[tuple[list[int], bool]]) -> None:
    bus = CorosyncBus(make_conf(votes, *options))
    for members, quorate in steps:
        bus.form_and_sync(*members)
        assert [bus.daemons[node].votequorum.quorate for node in members] == [quorate] * len(members), members
        assert [bus.daemons[node].quorum.quorate for node in members] == [quorate] * len(members), members


def test_wait_for_all_is_logged() -> None:
    bus = CorosyncBus(make_conf([1, 1, 1], "wait_for_all: 1"))
    bus.form_and_sync(1, 2)
    assert "notice VOTEQ Waiting for all cluster members. Current votes: 2 expected_votes: 3" in bus.log_lines(
        1, "VOTEQ"
    )


def test_an_inquorate_node_adopts_the_expected_votes_of_a_quorate_one() -> None:
    bus = CorosyncBus(make_conf([1, 1, 1]))
    bus.form_and_sync(1, 2)
    bus.conf = make_conf([1, 1, 5])
    bus.kill(3)
    bus.boot(3)
    assert bus.daemons[3].votequorum.us.expected_votes == 7
    bus.form_and_sync(1, 2, 3)
    rows = [bus.daemons[node].votequorum for node in (1, 2, 3)]
    assert [row.total_votes for row in rows] == [7, 7, 7]
    assert {row.quorum for row in rows} == {4}


def test_long_member_list_wraps_as_in_corosync() -> None:
    assert format_member_list("Members", (1, 2, 3)) == ["Members[3]: 1 2 3"]
    nodes = tuple(range(1001, 1016))
    first, second = format_member_list("Sync members", nodes)
    text = "".join(f" {node}" for node in nodes)
    assert first == f"Sync members[15]:{text[:63]}\\"
    assert second == "Sync members[15]: 1013 1014 1015"


# Options that can lower the quorum


def quorum_states(bus: CorosyncBus, *nodes: int) -> list[tuple[bool, int, int]]:
    """Return the distinct (quorate, expected votes, quorum) tuples of `nodes`, sorted."""
    rows = [bus.daemons[node].votequorum for node in nodes]
    return sorted({(row.quorate, row.us.expected_votes, row.quorum) for row in rows})


SHRINKING_STEPS = [  # Each step has the members and their (quorate, expected votes, quorum) after the window.
    ([1, 2, 3, 4, 5], (True, 5, 3)),
    ([1, 2, 3, 4], (True, 4, 3)),
    ([1, 2, 3], (True, 3, 2)),
    ([1, 2], (True, 2, 2)),
]


def shrink(bus: CorosyncBus, steps: list[tuple[list[int], tuple[bool, int, int]]]) -> None:
    for members, expected in steps:
        bus.form_and_sync(*members)
        if len(members) < 5:
            bus.expire(LAST_MAN_STANDING_TIMER, *members)
        assert quorum_states(bus, *members) == [expected]


def test_last_man_standing_with_a_tie_breaker_shrinks_to_one() -> None:
    bus = CorosyncBus(make_conf([1] * 5, "last_man_standing: 1", "auto_tie_breaker: 1", "wait_for_all: 1"))
    shrink(bus, SHRINKING_STEPS)
    bus.form_and_sync(1)
    bus.expire(LAST_MAN_STANDING_TIMER, 1)
    assert quorum_states(bus, 1) == [(True, 1, 1)]


def test_last_man_standing_grows_again() -> None:
    bus = CorosyncBus(make_conf([1] * 5, "last_man_standing: 1", "wait_for_all: 1"))
    shrink(bus, SHRINKING_STEPS)
    bus.form_and_sync(1, 2, 3, 4, 5)
    assert quorum_states(bus, 1, 2, 3, 4, 5) == [(True, 5, 3)]


# QDevice


def cluster_with_qdevice(votes: list[int], *keys: str) -> CorosyncBus:
    bus = CorosyncBus(make_conf(votes, "device {", "model: net", "votes: 1", *keys, "}"))
    all_nodes = range(1, len(votes) + 1)
    bus.form_and_sync(*all_nodes)
    for node in all_nodes:
        assert call_votequorum(bus, node, lambda votequorum: votequorum.device.register("Qdevice")) is CpgError.OK
    bus.rotate(*all_nodes)
    poll_qdevice(bus, True, *all_nodes)
    return bus


def call_votequorum(bus: CorosyncBus, node: int, request: Callable[[Votequorum], CpgError]) -> CpgError:
    error, outputs = bus.daemons[node].call_votequorum(bus.now_ns, request)
    bus.outputs[node].extend(outputs)
    return error


def poll_qdevice(bus: CorosyncBus, cast_vote: bool, *nodes: int) -> None:
    for node in nodes:
        assert call_votequorum(bus, node, lambda votequorum: votequorum.device.poll(cast_vote)) is CpgError.OK
    bus.rotate(*nodes)


def test_qdevice_votes_are_expected_even_if_it_never_registers() -> None:
    bus = CorosyncBus(make_conf([1, 1, 1, 1], "device {", "model: net", "votes: 1", "}"))
    assert quorum_states(bus, 1) == [(False, 4, 3)]  # At startup, the QDevice's votes aren't expected yet.
    bus.form_and_sync(1, 2, 3, 4)
    assert quorum_states(bus, 1, 2, 3, 4) == [(True, 5, 3)]
    assert bus.daemons[1].votequorum.total_votes == 4


def test_quorum_follows_qdevice_vote() -> None:
    bus = cluster_with_qdevice([1, 1])
    bus.form(1)
    poll_qdevice(bus, True, 1)
    poll_qdevice(bus, False, 1)
    assert quorum_states(bus, 1) == [(False, 3, 2)]
    poll_qdevice(bus, True, 1)
    assert quorum_states(bus, 1) == [(True, 3, 2)]


def test_sync_waits_for_qdevice_until_timeout() -> None:
    bus = cluster_with_qdevice([1, 1], "sync_timeout: 7000")
    bus.clear_outputs()
    bus.form(1)
    for _ in range(20):
        bus.visit(1)
    assert bus.daemons[1].flow.in_sync
    timers = [output.delay_ns for output in bus.outputs_of(1, SetTimer) if output.timer == QDEVICE]  # type: ignore[attr-defined]
    assert timers == [7_000_000_000]
    bus.expire(QDEVICE, 1)
    bus.visit(1)
    bus.rotate(1)
    assert not bus.daemons[1].flow.in_sync
    assert quorum_states(bus, 1) == [(False, 3, 2)]  # A QDevice that didn't poll has no votes.
    assert "info VOTEQ lost contact with quorum device Qdevice" in bus.log_lines(1, "VOTEQ")


def test_nodeinfo_is_sent_once_before_waiting_for_qdevice() -> None:
    bus = cluster_with_qdevice([1, 1])
    bus.form(1)
    bus.rings[1].submitted.clear()
    for _ in range(20):
        bus.visit(1)
    sent = [decode_message(message)[1] for message in bus.rings[1].submitted]
    rows = [message.nodeid for message in sent if isinstance(message, NodeInfoMessage)]
    assert rows == [1, 0]
    assert [message.operation for message in sent if isinstance(message, QdeviceRegister)] == [1]


def test_node_that_only_learned_the_name_of_the_qdevice_is_not_registered() -> None:
    bus = CorosyncBus(make_conf([1, 1], "device {", "model: net", "votes: 1", "}"))
    bus.form_and_sync(1, 2)
    call_votequorum(bus, 1, lambda votequorum: votequorum.device.register("Qdevice"))
    bus.rotate(1, 2)
    bus.form_and_sync(2)
    device = bus.daemons[2].votequorum.device
    assert (device.name, device.registered) == ("Qdevice", False)


def test_unregistering_clears_the_extra_info_and_then_the_flags() -> None:
    bus = cluster_with_qdevice([1, 1])
    bus.rings[1].submitted.clear()
    assert call_votequorum(bus, 1, lambda votequorum: votequorum.device.unregister()) is CpgError.OK
    bus.rotate(1, 2)
    extra, info, registration = (decode_message(message)[1] for message in bus.rings[1].submitted)
    assert extra.encode().hex() == "0400050000000000" + "1800000000000000" + "01000000" + "00000000"
    assert (info.flags & ~NodeFlag.FIRST, registration.operation) == (NodeFlag.QUORATE, 0)
    assert [bus.daemons[node].votequorum.total_votes for node in (1, 2)] == [2, 3]
    assert call_votequorum(bus, 1, lambda votequorum: votequorum.device.unregister()) is CpgError.NOT_EXIST


def test_extra_info_sets_and_clears_the_flag_of_its_sender() -> None:
    votequorum = cluster_with_qdevice([1, 1]).daemons[1].votequorum
    for extra_info, flag in ((b"data", 256), (b"", 0)):
        votequorum.deliver(2, QdeviceExtraInfo(2, extra_info), 0)
        assert votequorum.table.find(2).flags & NodeFlag.QDEVICE_EXTRA_INFO_SET == flag


def test_unregistered_qdevice_can_register_but_not_poll() -> None:
    bare = CorosyncBus(THREE_NODE_CONF).daemons[1].votequorum
    assert bare.device.poll(True) is CpgError.NOT_EXIST
    assert bare.device.register("Qdevice") is CpgError.OK


# Setting the expected votes manually


@pytest.mark.parametrize(
    ("members", "votes", "error", "after"),
    [
        ([1, 2], 2, CpgError.OK, (True, 2, 2)),
        ([1, 2], 3, CpgError.OK, (True, 3, 2)),
        ([1, 2], 1, CpgError.INVALID_PARAM, (False, 5, 3)),  # Fewer votes than are present.
        # Too high for quorum, but accepted because the partition is already inquorate.
        ([1, 2], 4, CpgError.OK, (False, 4, 3)),
        ([1, 2, 3], 6, CpgError.INVALID_PARAM, (True, 5, 3)),  # The partition would lose quorum.
        ([1, 2, 3], 3, CpgError.OK, (True, 3, 2)),
    ],
)
def test_pvecm_expected(members: list[int], votes: int, error: CpgError, after: tuple[bool, int, int]) -> None:
    bus = CorosyncBus(make_conf([1] * 5))
    bus.form_and_sync(1, 2, 3, 4, 5)
    bus.form_and_sync(*members)
    assert call_votequorum(bus, members[-1], lambda votequorum: votequorum.set_expected(votes)) is error
    bus.rotate(*members)
    assert quorum_states(bus, *members) == [after]


def test_lowered_expected_votes_rise_when_nodes_rejoin() -> None:
    bus = CorosyncBus(make_conf([1] * 3))
    bus.form_and_sync(1, 2, 3)
    bus.form_and_sync(1)
    assert call_votequorum(bus, 1, lambda votequorum: votequorum.set_expected(1)) is CpgError.OK
    bus.rotate(1)
    assert quorum_states(bus, 1) == [(True, 1, 1)]
    bus.form_and_sync(1, 2, 3)
    assert quorum_states(bus, 1, 2, 3) == [(True, 3, 2)]


def test_last_man_standing_with_more_than_one_vote_is_disabled() -> None:
    bus = CorosyncBus(make_conf([1, 1, 2], "last_man_standing: 1"))
    bus.form_and_sync(1, 2, 3)
    assert any(line.startswith("warning") and "Disabling LMS" in line for line in bus.log_lines(1, "VOTEQ"))
    bus.clear_outputs()
    bus.form_and_sync(1, 3)
    assert not [output for output in bus.outputs_of(1, SetTimer) if output.timer == LAST_MAN_STANDING_TIMER]  # type: ignore[attr-defined]


def test_last_man_standing_uses_lowest_node_regardless_of_tie_breaker_list() -> None:
    bus = CorosyncBus(make_conf([1] * 4, "last_man_standing: 1", "auto_tie_breaker: 1", "auto_tie_breaker_node: 4"))
    bus.form_and_sync(1, 2, 3, 4)
    bus.clear_outputs()
    bus.form_and_sync(1, 2)
    bus.form_and_sync(3, 4)

    def has_started_timer(node: int) -> bool:
        return any(output.timer == LAST_MAN_STANDING_TIMER for output in bus.outputs_of(node, SetTimer))  # type: ignore[attr-defined]

    assert has_started_timer(1)
    assert not has_started_timer(3)


@pytest.mark.parametrize(
    ("options", "after"),
    [
        ([], (True, 7, 4)),
        (["allow_downscale: 1"], (True, 4, 4)),
        (["allow_downscale: 1", "expected_votes: 3"], (True, 4, 4)),
    ],
)
def test_clean_shutdowns_with_allow_downscale(options: list[str], after: tuple[bool, int, int]) -> None:
    """Shut down three of seven nodes, one at a time.

    The expected votes fall, but the quorum stays at the majority of the nodelist. `allow_downscale` implies
    `expected_votes_tracking`, which makes corosync ignore `quorum.expected_votes`, although that is meant to be the
    lower limit.
    """
    bus = CorosyncBus(make_conf([1] * 7, *options))
    shut_down_nodes(bus, 7, 6, 5)
    assert quorum_states(bus, 1, 2, 3, 4) == [after]


def shut_down_nodes(bus: CorosyncBus, *leavers: int) -> None:
    """Form a ring, and shut down its highest nodes one at a time. `leavers` is in descending order."""
    bus.form_and_sync(*range(1, leavers[0] + 1))
    for leaver in leavers:
        bus.outputs[leaver].extend(bus.daemons[leaver].shutdown(0))
        bus.rotate(*range(1, leaver + 1))
        assert bus.daemons[leaver].exited
        bus.form_and_sync(*range(1, leaver))


def test_a_crash_does_not_downscale() -> None:
    bus = CorosyncBus(make_conf([1] * 5, "allow_downscale: 1", "expected_votes: 3"))
    bus.form_and_sync(1, 2, 3, 4, 5)
    bus.form_and_sync(1, 2, 3, 4)
    assert quorum_states(bus, 1, 2, 3, 4) == [(True, 5, 3)]


@pytest.mark.parametrize(("tracking", "after"), [(0, (True, 3, 2)), (1, (True, 3, 3))])
def test_expected_votes_of_a_booted_node_count_only_with_tracking(tracking: int, after: tuple[bool, int, int]) -> None:
    """Five nodes shrink to two, and then a third node returns, which still expects five votes."""
    bus = CorosyncBus(make_conf([1] * 5, "last_man_standing: 1", f"expected_votes_tracking: {tracking}"))
    bus.form_and_sync(1, 2, 3, 4, 5)
    for members in ((1, 2, 3), (1, 2)):
        bus.form_and_sync(*members)
        bus.expire(LAST_MAN_STANDING_TIMER, *members)
    bus.boot(3)
    bus.form_and_sync(3)
    bus.form_and_sync(1, 2, 3)
    assert quorum_states(bus, 1, 2) == [after]
