# ruff: noqa: E501
"""Deliberate bugs for mutation testing of the `totem` package.

Each mutant replaces a snippet in the source of one function. The function's code object is swapped in place, so that
all modules and tables that refer to the function run the mutated code.
"""

import inspect
import textwrap
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from tests.protocols.totem import scenarios
from totemviz.protocols.totem import membership, ordering, recovery, token, totempg, transitions
from totemviz.protocols.totem.instance import TotemInstance
from totemviz.protocols.totem.sort_queue import SortQueue


class Mutant(NamedTuple):
    name: str
    function: Callable[..., Any]
    old: str
    new: str
    detected_by: Callable[[], None]
    """The shortest scenario that fails with this mutant."""


@contextmanager
def apply_mutant(mutant: Mutant) -> Iterator[None]:
    """Apply `mutant` for the duration of a `with` block."""
    source = textwrap.dedent(inspect.getsource(mutant.function))
    assert mutant.old in source, f"{mutant.name}: the code has changed, adapt the mutant"
    mutated = source.replace(mutant.old, mutant.new)
    namespace = dict(mutant.function.__globals__)
    exec(compile(mutated, f"<{mutant.name}>", "exec"), namespace)
    original_code = mutant.function.__code__
    mutant.function.__code__ = namespace[mutant.function.__name__].__code__
    try:
        yield
    finally:
        mutant.function.__code__ = original_code


MUTANTS = (
    # Token: sequence numbers
    Mutant("aru is never lowered", token._update_aru, "seq_lt(node.aru, token.aru) or ", "", scenarios.heavy_load),
    Mutant("aru is always seq", token._update_aru, "token.aru = node.aru", "token.aru = token.seq", scenarios.sequence_numbers_wrap),
    Mutant("aru_addr is never cleared", token._update_aru, "0 if token.aru == token.seq else ", "", scenarios.failed_to_receive),
    Mutant("failed to receive is never noticed", token._check_aru_progress, "node.aru_count += 1", "node.aru_count = 0", scenarios.failed_to_receive),
    Mutant("token_seq is not advanced", token.pass_token, "token.token_seq = (token.token_seq + 1) & U32_MASK", "pass", scenarios.large_messages),
    Mutant("seq is not advanced", token.multicast, "token.seq = (token.seq + 1) & U32_MASK", "pass", scenarios.large_messages),
    Mutant("seq is advanced twice", token.multicast, "token.seq = (token.seq + 1)", "token.seq = (token.seq + 2)", scenarios.large_messages),
    Mutant("duplicate token is processed", token.accept_token, "if seq_lte(token.token_seq, node.token_seq):", "if False:", scenarios.idle_partitions_merge),
    Mutant("token of another ring is processed", token.accept_token, "if token.ring_id != node.ring_id:", "if False:", scenarios.partition_with_traffic),
    Mutant("token skips a node", TotemInstance.get_successor, "+ 1", "+ 2", scenarios.large_messages),
    # Token: hold
    Mutant("hold is never canceled", token.send_hold_cancel, "if node.token_held:", "if False:", scenarios.large_messages),
    Mutant("hold cancel is ignored", token.handle_hold_cancel, "if not node.is_rep:", "if True:", scenarios.large_messages),
    Mutant("hold cancel does not end idleness", token.handle_hold_cancel, "node.seq_unchanged = 0", "pass", scenarios.failed_to_receive),
    Mutant("an idle token is never held", token._detect_idle, "node.seq_unchanged > limit if", "False if", scenarios.node_misses_messages),
    Mutant("the token is held too early", token._detect_idle, "node.seq_unchanged > limit if", "node.seq_unchanged > 5 if", scenarios.large_messages),
    Mutant("a held token is not released in time", token.handle_hold_timeout, "node.resend_token(totem.HOLD_TIME_OVER)", "pass", scenarios.large_messages),
    # Token: flow control
    Mutant("the window is ignored", token.calculate_allowance, "min(allowance, window_left)", "allowance", scenarios.sequence_numbers_wrap),
    Mutant("max_messages is ignored", token.calculate_allowance, "config.max_messages", "1000", scenarios.large_messages),
    Mutant("fcc only grows", token.update_flow_control, "- node.trc", "", scenarios.large_messages),
    Mutant("backlog only grows", token.update_flow_control, "node.cbl - node.pbl", "node.cbl", scenarios.large_messages),
    # Token: retransmission
    Mutant("a missing message is requested immediately", token._request_missing, "if count < node.config.miss_count_const and ", "if False and ", scenarios.node_misses_messages),
    Mutant("a missing message is never requested", token._request_missing, "seq not in listed", "False", scenarios.node_misses_messages),
    Mutant("a missing message is requested twice", token._request_missing, "seq not in listed", "True", scenarios.heavy_load),
    Mutant("nothing is retransmitted", token._resend_requested, "if slot is None:", "if True:", scenarios.node_misses_messages),
    Mutant("a served request stays listed", token._resend_requested, "resent.append(seq)", "resent.append(seq); remaining.append(entry)", scenarios.node_misses_messages),
    Mutant("the rtr list is unbounded", token._request_missing, "and len(entries) < RETRANSMIT_ENTRIES_MAX", "", scenarios.node_misses_messages),
    Mutant("a miss is not counted", SortQueue.record_miss, "+ 1", "+ 0", scenarios.node_misses_messages),
    Mutant("a lost token is not retransmitted", token.retransmit_token, "node.resend_token(reason)", "pass", scenarios.large_messages),
    Mutant("a lost token is not noticed", token.arm_token_timers, "node.token_timers", "node.token_timers[1:]", scenarios.large_messages),
    # Storing, delivering, and freeing messages
    Mutant("own messages are delivered before the token leaves", token.pass_token, "    token.nodeid =", "    ordering.deliver_messages(node, node.high_seq_received)\n    token.nodeid =", scenarios.large_messages),
    Mutant("freed after one visit", ordering.free_messages, "seq_lt(node.last_aru, release_to)", "False", scenarios.failure_with_missing_messages),
    Mutant("delivery jumps over holes", ordering.deliver_messages, "if not skip_holes:", "if False:", scenarios.sequence_numbers_wrap),
    Mutant("aru jumps over holes", ordering.advance_aru, "and (aru + 1) & U32_MASK in slots", "", scenarios.sequence_numbers_wrap),
    # Recovery
    Mutant("recovery is skipped", recovery._plan_recovery, "_queue_old_messages(node", "id or (node", scenarios.sequence_numbers_wrap),
    Mutant("the deliver list is forgotten", recovery._plan_recovery, "node.deliver_members = node.trans_members", "pass", scenarios.recovery_skips_lost_message),
    Mutant("installed one rotation early", recovery.advance_recovery, "node.rotation_counter == 2", "node.rotation_counter == 1", scenarios.node_lifecycle),
    Mutant("never installed", recovery.advance_recovery, "node.rotation_counter == 2", "node.rotation_counter == -1", scenarios.restart_increments_ring_id),
    Mutant("recovered messages are thrown away", recovery._unwrap_recovered, "node.regular.insert(inner.seq", "node.recovery.insert(inner.seq", scenarios.sequence_numbers_wrap),
    Mutant("no transitional configuration", recovery._switch_membership, "node.out.append(ConfigurationChange(True", "id(ConfigurationChange(True", scenarios.large_messages),
    Mutant("the old ring is not delivered up to its hole", recovery._switch_membership, "ordering.deliver_messages(node, end)", "pass", scenarios.sequence_numbers_wrap),
    Mutant("the rest of the old ring is not delivered", recovery._switch_membership, "ordering.deliver_messages(node, last, skip_holes=True)", "pass", scenarios.sequence_numbers_wrap),
    Mutant("failed list is kept", recovery.enter_operational, "node.failed = []", "pass", scenarios.idle_partitions_merge),
    Mutant("client messages do not wait for sync", recovery._switch_membership, "node.waiting_trans_ack = True", "node.waiting_trans_ack = False", scenarios.node_lifecycle),
    Mutant("recovery traffic is delivered", recovery._release_recovery_messages, "node.high_delivered = seq", "node.high_delivered = 0", scenarios.sequence_numbers_wrap),
    # Membership
    Mutant("ring seq is not advanced", membership._create_commit_token, "+ RING_SEQ_STEP", "", scenarios.invalid_commit_token),
    Mutant("ring id is not stored", membership.enter_commit, "node.out.append(StoreRingId(node.ring_id.seq))", "pass", scenarios.restart_increments_ring_id),
    Mutant("old state is overwritten by a second attempt", membership.enter_commit, "if not node.old_ring_saved:", "if True:", scenarios.recovery_fails_twice),
    Mutant("consensus is not awaited", membership.has_consensus, "return all(", "return True or all(", scenarios.sequence_numbers_wrap),
    Mutant("failed list is lost", membership.mark_failed, "merge_node_ids(nodeids, node.failed)", "pass", scenarios.sequence_numbers_wrap),
    Mutant("any commit token is accepted", membership.handle_commit_token_in_gather, "set(token.addr) == set(candidates) and ", "", scenarios.invalid_commit_token),
    Mutant("the highest node id is representative", membership._record_agreement, "min(get_membership_candidates", "max(get_membership_candidates", scenarios.invalid_commit_token),
    Mutant("the entry is not counted", membership._fill_commit_entry, "index + 1\n", "index\n", scenarios.restart_increments_ring_id),
    Mutant("a leave is not announced", membership.send_leave, "node.multicast(", "id(", scenarios.node_lifecycle),
    Mutant("merge detect is never sent", membership.handle_merge_detect_timeout, "node.multicast(", "id(", scenarios.idle_partitions_merge),
    Mutant("token loss is ignored", membership.handle_token_loss_in_operational, "enter_gather(", "id or (", scenarios.invalid_commit_token),
    Mutant("the first token is never sent", transitions._handle_commit_token_in_recovery, "token.send_initial_token(node)", "pass", scenarios.restart_increments_ring_id),
    Mutant("the wrong node is expelled", token._check_aru_progress, "mark_failed(node, [token.aru_addr])", "mark_failed(node, [node.new_members[0]])", scenarios.failed_to_receive),
    Mutant("a commit token of an older ring is accepted", membership.handle_commit_token_in_gather, "is_newer and ", "", scenarios.invalid_commit_token),
    Mutant("stale joins from members are processed", membership.handle_join_in_operational, "and not stale", "", scenarios.ignored_joins),
    Mutant("joins from failed nodes are processed", membership.process_join, "or sender in my_failed", "", scenarios.ignored_joins),
    # totempg
    Mutant("fragments do not continue", totempg.Packer._emit, "self._continuation = fragmented", "self._continuation = 0", scenarios.large_messages),
    Mutant("the beginning of a fragmented message is lost", totempg.Reassembler.receive, "_concatenate(assembly.data, complete[0])", "complete[0]", scenarios.large_messages),
)  # fmt: skip
