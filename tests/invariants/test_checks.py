"""Tests that the Totem checkers accept a correct run, and that each one detects a tampered run."""

from collections.abc import Callable
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Any

import msgspec
import pytest

from tests.commands import run_test_command
from tests.invariants import Checker, Violation, check, filter_unexpected
from tests.invariants.__main__ import check_scenario
from tests.protocols.totem.cluster import MS, RingCluster
from totemviz.events.events import DatagramSent, Event, Intervened
from totemviz.events.timeline import Timeline
from totemviz.protocols.corosync.effects import SyncCompleted
from totemviz.protocols.totem.effects import (
    ConfigurationChange,
    Log,
    LogLevel,
    MessageOrdered,
    MessagesMulticast,
    PacketDelivered,
    RetransmitChecked,
    RingId,
    StateEntered,
    TokenIgnored,
    TokenPassed,
    TokenReceived,
)
from totemviz.protocols.totem.wire import CommitToken, Mcast, decode

NO_OP = Log(LogLevel.DEBUG, "TOTEM", "")
CPG_MCAST = (2 << 16 | 3).to_bytes(4, "little")


@cache
def simulate_correct_run() -> tuple[tuple[Event, ...], int]:
    """Return the events and end time of a run with a lost message, a crash, a restart, and a quiet end."""
    cluster = RingCluster(3)
    ring_id = cluster.form(idle=True)
    lost = [1]

    def drop_once(_source: int, target: int, message: object) -> list[int] | None:
        if target == 3 and isinstance(message, Mcast) and message.ring_id == ring_id and lost:
            lost.pop()
            return []
        return None

    cluster.hooks.append(drop_once)
    for number in range(9):
        cluster.submit(1 + number % 3, CPG_MCAST, b"message %d" % number)
        cluster.run(2 * MS)
    cluster.hooks.clear()
    cluster.run(100 * MS)
    cluster.kill(3)
    cluster.run(1500 * MS)
    cluster.start(3)
    cluster.run(1000 * MS)
    cluster.submit(2, CPG_MCAST, b"to all three again")
    cluster.run(6000 * MS)
    return tuple(cluster.timeline), cluster.now_ns


class TamperedRun:
    """A copy of the correct run whose events can be changed."""

    def __init__(self) -> None:
        events, self.end_ns = simulate_correct_run()
        self.events = list(events)

    def find(self, kind: type, which: Callable[[Event], bool] = lambda _: True, *, at: int = -1) -> Event:
        return [event for event in self.events if type(event.body) is kind and which(event)][at]

    def change(self, event: Event, **fields: Any) -> None:
        self.replace_body(event, msgspec.structs.replace(event.body, **fields))

    def replace_body(self, event: Event, body: Any) -> None:
        self.events[event.id] = msgspec.structs.replace(event, body=body)

    def swap(self, a: Event, b: Event) -> None:
        self.replace_body(a, b.body)
        self.replace_body(b, a.body)

    def add(self, node: int, body: Any, cause: int = -1) -> None:
        self.events.append(Event(len(self.events), self.end_ns, node, cause, body))

    def check(self) -> list[Violation]:
        return check(self.events, end_ns=self.end_ns)


def on_node(node: int) -> Callable[[Event], bool]:
    return lambda event: event.node == node


def fake_source(run: TamperedRun) -> None:
    run.change(run.find(PacketDelivered), source=1)


def deliver_twice(run: TamperedRun) -> None:
    run.add(2, run.find(PacketDelivered, on_node(2)).body)


def change_checksum(run: TamperedRun) -> None:
    run.change(run.find(PacketDelivered, on_node(3)), checksum=1)


def swap_deliveries(run: TamperedRun) -> None:
    run.swap(*[event for event in run.events if type(event.body) is PacketDelivered and event.node == 2][3:5])


def skip_delivery(run: TamperedRun) -> None:
    run.replace_body(run.find(PacketDelivered, on_node(2), at=3), NO_OP)


def swap_packet_and_configuration(run: TamperedRun) -> None:
    transitional = run.find(
        ConfigurationChange, lambda event: event.node == 2 and event.body.transitional and event.body.left == (3,)
    )
    packets = [
        event for event in run.events[: transitional.id] if type(event.body) is PacketDelivered and event.node == 2
    ]
    run.swap(packets[-1], transitional)


def swap_own_messages(run: TamperedRun) -> None:
    run.swap(
        *[
            event
            for event in run.events
            if type(event.body) is MessageOrdered and event.node == 2 and event.body.numbers
        ][:2]
    )


def skip_own_delivery(run: TamperedRun) -> None:
    run.replace_body(run.find(PacketDelivered, lambda event: event.node == 2 and event.body.source == 2, at=0), NO_OP)


def shrink_transitional_set(run: TamperedRun) -> None:
    run.change(run.find(ConfigurationChange, lambda event: event.node == 2 and event.body.transitional), members=(2,))


def skip_transitional_configuration(run: TamperedRun) -> None:
    run.replace_body(run.find(ConfigurationChange, lambda event: event.node == 2 and event.body.transitional), NO_OP)


def omit_self_from_members(run: TamperedRun) -> None:
    run.change(
        run.find(ConfigurationChange, lambda event: event.node == 2 and not event.body.transitional), members=(1, 3)
    )


def reuse_ring_id(run: TamperedRun) -> None:
    run.change(
        run.find(ConfigurationChange, lambda event: event.node == 2 and not event.body.transitional),
        ring_id=RingId(1, 5),
    )


def change_representative(run: TamperedRun) -> None:
    run.change(
        run.find(ConfigurationChange, lambda event: event.node == 2 and not event.body.transitional),
        ring_id=RingId(3, 500),
    )


def skip_sync(run: TamperedRun) -> None:
    run.replace_body(run.find(SyncCompleted, on_node(2)), NO_OP)


def duplicate_token(run: TamperedRun) -> None:
    run.add(1, run.find(TokenReceived).body)


def pass_to_wrong_successor(run: TamperedRun) -> None:
    run.change(run.find(TokenPassed, on_node(1)), successor=3)


def assign_seq_twice(run: TamperedRun) -> None:
    run.add(3, run.find(MessageOrdered).body)


def free_too_early(run: TamperedRun) -> None:
    run.change(run.find(TokenReceived), freed=3)


def lower_member_aru(run: TamperedRun) -> None:
    last = run.find(TokenReceived, on_node(1))
    run.change(run.find(TokenPassed, lambda event: event.node == 3 and event.id < last.id), my_aru=0)


def raise_aru_above_seq(run: TamperedRun) -> None:
    passed = run.find(TokenPassed)
    run.change(passed, aru=passed.body.seq + 1)


def exceed_max_messages(run: TamperedRun) -> None:
    run.change(run.find(MessagesMulticast), count=18)


def change_fcc(run: TamperedRun) -> None:
    run.change(run.find(TokenPassed), fcc=1)


def request_future_seq(run: TamperedRun) -> None:
    run.change(run.find(RetransmitChecked), requested=(999,))


def request_too_early(run: TamperedRun) -> None:
    check = run.find(RetransmitChecked, lambda event: event.body.missing and event.body.missing[0][1] == 2)
    run.change(check, missing=(), requested=(check.body.missing[0][0],))


def omit_request(run: TamperedRun) -> None:
    asked = run.find(RetransmitChecked, lambda event: bool(event.body.requested), at=0)
    passed = next(event for event in run.events[asked.id :] if type(event.body) is TokenPassed)
    run.change(passed, rtr=())


def hold_too_early(run: TamperedRun) -> None:
    for a, b in pairwise(event for event in run.events if type(event.body) is TokenPassed and event.node == 1):
        if not a.body.held and not b.body.held:
            run.change(b, held=True)
            return


def skip_hold(run: TamperedRun) -> None:
    run.change(run.find(TokenPassed, lambda event: event.body.held), held=False)


def act_on_ignored_token(run: TamperedRun) -> None:
    passed = run.find(TokenPassed)
    run.add(1, TokenIgnored(RingId(1, 9), 1, "duplicate"), cause=5)
    run.add(1, passed.body, cause=5)


def deliver_before_passing_token(run: TamperedRun) -> None:
    own = run.find(PacketDelivered, lambda event: event.node == 2 and event.body.source == 2)
    passed = [event for event in run.events[: own.id] if type(event.body) is TokenPassed and event.node == 2][-1]
    run.swap(own, passed)


def change_commit_candidates(run: TamperedRun) -> None:
    run.change(run.find(StateEntered, lambda event: event.body.state == "COMMIT"), failed=(1,))


def truncate_commit_token(run: TamperedRun) -> None:
    sent = run.find(DatagramSent, lambda event: event.body.kind == "memb_commit_token" and event.node == 3)
    token = decode(sent.body.data)
    assert isinstance(token, CommitToken)
    token.memb_index = 1
    run.change(sent, data=token.encode())


def skip_operational_on_node_1(run: TamperedRun) -> None:
    run.replace_body(run.find(StateEntered, lambda event: event.body.state == "OPERATIONAL" and event.node == 1), NO_OP)


def never_become_operational(run: TamperedRun) -> None:
    run.replace_body(run.find(StateEntered, lambda event: event.body.state == "OPERATIONAL" and event.node == 3), NO_OP)


def gather_without_cause(run: TamperedRun) -> None:
    run.add(2, StateEntered("GATHER", 2, "", RingId(1, 9), (1, 2, 3), ()))


def ignore_crash(run: TamperedRun) -> None:
    for event in run.events:
        if type(event.body) is ConfigurationChange and event.node == 2 and 3 not in event.body.members:
            run.replace_body(event, NO_OP)


def keep_failed_list(run: TamperedRun) -> None:
    run.change(run.find(StateEntered, lambda event: event.body.state == "OPERATIONAL"), failed=(9,))


CASES: list[tuple[int, Callable[[TamperedRun], None]]] = [
    (1, fake_source),
    (2, deliver_twice),
    (3, change_checksum),
    (4, swap_deliveries),
    (5, skip_delivery),
    (6, swap_packet_and_configuration),
    (7, swap_own_messages),
    (8, skip_own_delivery),
    (9, skip_delivery),
    (10, shrink_transitional_set),
    (11, skip_transitional_configuration),
    (12, omit_self_from_members),
    (13, reuse_ring_id),
    (13, omit_self_from_members),
    (14, change_representative),
    (15, skip_sync),
    (16, duplicate_token),
    (16, pass_to_wrong_successor),
    (17, assign_seq_twice),
    (18, free_too_early),
    (18, lower_member_aru),
    (19, raise_aru_above_seq),
    (20, exceed_max_messages),
    (21, change_fcc),
    (22, request_future_seq),
    (23, request_too_early),
    (23, omit_request),
    (24, hold_too_early),
    (24, skip_hold),
    (25, act_on_ignored_token),
    (26, deliver_before_passing_token),
    (27, change_commit_candidates),
    (28, truncate_commit_token),
    (29, skip_operational_on_node_1),
    (30, never_become_operational),
    (31, gather_without_cause),
    (32, ignore_crash),
    (33, keep_failed_list),
    (34, skip_delivery),
]


def test_correct_run_has_no_violations() -> None:
    events, end_ns = simulate_correct_run()
    assert check(events, end_ns=end_ns) == []


@pytest.mark.slow
@pytest.mark.parametrize(("number", "doctor"), CASES, ids=lambda case: getattr(case, "__name__", str(case)))
def test_tampered_run_is_detected(number: int, doctor: Callable[[TamperedRun], None]) -> None:
    run = TamperedRun()
    doctor(run)
    violations = [violation for violation in run.check() if violation.invariant == number]
    assert violations, f"invariant {number} does not see it"
    assert violations[0].reason
    assert f"invariant {number}" in str(violations[0])


def test_incremental_checker_runs_only_selected_invariants() -> None:
    run = TamperedRun()
    skip_delivery(run)
    checker = Checker([5])
    violations = [violation for event in run.events for violation in checker.feed(event)] + checker.finish()
    assert {violation.invariant for violation in violations} == {5}
    assert check(run.events, numbers=[5]) == violations


def test_liveness_is_not_checked_before_settle_time() -> None:
    run = TamperedRun()
    never_become_operational(run)
    last = run.find(StateEntered, lambda event: event.body.state == "COMMIT")
    assert not [violation for violation in check(run.events[: last.id]) if violation.invariant == 30]


def test_empty_timeline_has_no_violations() -> None:
    assert check(Timeline()) == []


def test_consequences_of_known_quirks_are_filtered() -> None:
    freed = Violation(18, 5, 0, 1, "", "token_copy_frees_messages")
    violations = [Violation(9, 7, 0, 1, ""), freed, Violation(4, 9, 0, 1, "")]
    assert filter_unexpected(violations) == [violations[2]]
    assert filter_unexpected(violations[:1]) == violations[:1]
    for number, quirk in ((29, "recovery_counters_survive"), (13, "ring_id_not_synced")):
        mixed = [Violation(number, 8, 0, 1, "", quirk), Violation(4, 9, 0, 1, ""), Violation(3, 2, 0, 1, "")]
        assert filter_unexpected(mixed) == [mixed[2]]
    assert filter_unexpected([Violation(13, 8, 0, 1, "")]), "without a power cut nothing excuses it"


def test_reused_ring_id_is_a_known_quirk_only_after_power_cut() -> None:
    run = TamperedRun()
    reuse_ring_id(run)
    assert {violation.quirk for violation in run.check() if violation.invariant == 13} == {""}
    run.replace_body(run.events[5], Intervened("power_loss"))
    run.events[5] = msgspec.structs.replace(run.events[5], node=2)
    assert {violation.quirk for violation in run.check() if violation.invariant == 13} == {"ring_id_not_synced"}


RING_ID_TWICE = """
host_model = "measured"
network = { link_monitoring = false }
interventions = [
  { action = "partition", at = "0s", nodes = [3] },
  { action = "heal", at = "1s" },
  { action = "partition", at = "2s", nodes = [3] },
  { action = "power_loss", at = "2.1s", node = 3 },
  { action = "restart", at = "2.5s", node = 3 },
]
"""


@pytest.mark.slow
def test_command_reports_violations_and_exit_code(tmp_path: Path) -> None:
    (scenario := tmp_path / "plain.toml").write_text("seed = 3\n")
    checked = run_test_command(check_scenario, scenario, "--for", "3s")
    assert (checked.returncode, checked.stdout) == (0, "all invariants hold\n")
    scenario.write_text(RING_ID_TWICE)
    checked = run_test_command(check_scenario, scenario, "--for", "4s")
    assert checked.returncode == 1
    assert "node 3: tries to form ring 3.5 after ring 1.d: the number does not grow" in checked.stdout
