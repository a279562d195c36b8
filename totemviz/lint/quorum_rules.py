"""Vote arithmetic, and lint rules for the quorum section of a corosync.conf.

A rule returns None, or a warning whose text is in `rules.toml`. The keyword arguments of `make_warning` are the
variables of that text. `conf.quorum.device` is the number of votes of the QDevice, or None if there is no QDevice.
"""

from collections.abc import Iterator

import msgspec

from totemviz.lint.conf_queries import is_proxmox, list_sections
from totemviz.lint.fixes import QDEVICE_SECTION, ConfEdit, can_apply_edits, describe_edits
from totemviz.lint.warning import LintWarning, make_warning
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.conf_parser import NO_LINE, ConfSection
from totemviz.protocols.corosync.vote_table import compute_majority

_REMOVE_TWO_NODE = ConfEdit("quorum.two_node")
_REMOVE_EXPECTED_VOTES = ConfEdit("quorum.expected_votes")
_REMOVE_QDEVICE = ConfEdit(QDEVICE_SECTION)
_GIVE_QDEVICE_ONE_VOTE = ConfEdit(f"{QDEVICE_SECTION}.votes", "1")
_KEYS_INCOMPATIBLE_WITH_QDEVICE = (
    "two_node",
    "last_man_standing",
    "auto_tie_breaker",
    "allow_downscale",
    "expected_votes",
)
"""Keys to remove when adding a QDevice. `expected_votes` is included because it wouldn't count the new vote."""


class VoteSummary(msgspec.Struct, frozen=True):
    """The votes of a cluster when all nodes are online.

    Attributes:
        total: The votes of all nodes and of the QDevice.
        expected: The expected votes, from which the quorum is calculated.
        quorum: The number of votes that a partition needs to be quorate.
        may_fail: The number of arbitrary nodes that can fail at the same time without loss of quorum.
        splits_in_half: Whether the cluster can split into two partitions with equal votes, so that neither has a
            majority.
    """

    total: int
    expected: int
    quorum: int
    may_fail: int
    splits_in_half: bool


def calculate_votes(conf: CorosyncConf) -> VoteSummary:
    """Calculate the votes and quorum with all nodes online (`votequorum.c: calculate_quorum`)."""
    node_votes = sorted((node.votes for node in conf.nodes), reverse=True)
    device_votes = conf.quorum.device or 0
    expected = max(conf.expected_votes, sum(node_votes) + device_votes)
    # A misconfigured QDevice adds to the expected votes, but doesn't vote.
    votes = node_votes if conf.qdevice_fixes else [*node_votes, device_votes]
    total = sum(votes)
    needs_only_one_vote = conf.quorum.two_node and len(conf.nodes) <= 2
    quorum = 1 if needs_only_one_vote else compute_majority(expected)

    may_fail = 0
    for failed_count in range(1, len(node_votes)):
        # With `two_node`, the last two nodes need only one vote, so the votes of the failed nodes don't matter.
        does_two_node_apply = conf.quorum.two_node and len(node_votes) - failed_count <= 2
        lost_votes = 0 if does_two_node_apply else sum(node_votes[:failed_count])  # Nodes with more votes fail first.
        if total - lost_votes < quorum:
            break
        may_fail = failed_count
    return VoteSummary(total, expected, quorum, may_fail, splits_in_half=_can_split_in_half(votes))


def can_stay_quorate_alone(conf: CorosyncConf) -> bool:
    """Return whether a node might stay quorate after it loses all its peers. It might still reach the QDevice."""
    options = conf.quorum
    if not conf.has_quorum or options.two_node:
        return True
    summary = calculate_votes(conf)
    votes = max(node.votes for node in conf.nodes) + (options.device or 0)
    can_win_tie = options.auto_tie_breaker and votes >= summary.expected // 2
    return votes >= summary.quorum or can_win_tie


def _can_split_in_half(votes: list[int]) -> bool:
    subset_sums = {0}
    for count in votes:
        subset_sums |= {subtotal + count for subtotal in subset_sums}
    half, remainder = divmod(sum(votes), 2)
    return remainder == 0 and half in subset_sums


def check_quorum(conf: CorosyncConf) -> Iterator[LintWarning]:
    """Yield warnings about the votes, `two_node`, the QDevice, and other quorum settings in a corosync.conf.

    Nothing is yielded if the file has no quorum provider.
    """
    if conf.has_quorum:
        yield from filter(None, (rule(conf) for rule in QUORUM_RULES))


def _check_two_node_cluster(conf: CorosyncConf) -> LintWarning | None:
    options = conf.quorum
    has_tie_breaker = options.device is not None or options.two_node or options.auto_tie_breaker
    if len(conf.nodes) != 2 or has_tie_breaker:
        return None
    votes = calculate_votes(conf)
    is_ever_quorate = votes.total >= votes.quorum
    essential_names = [node.name for node in conf.nodes if votes.total - node.votes < votes.quorum]
    if not is_ever_quorate or not essential_names:
        return None
    critical = "either node" if len(essential_names) == 2 else essential_names[0]
    consequence = "/etc/pve becomes read-only on the other node" if is_proxmox(conf) else "the other node loses quorum"
    has_uneven_votes = len({node.votes for node in conf.nodes}) > 1
    vote_resets = _reset_node_votes(conf) if has_uneven_votes else ()
    edits = (*vote_resets, *_add_qdevice(conf))
    values = {"critical": critical, "consequence": consequence, "vote_reset_advice": describe_edits(conf, vote_resets)}
    return make_warning(conf, "two_nodes", NO_LINE, *edits, **values)


def _check_two_node_option(conf: CorosyncConf) -> LintWarning | None:
    options = conf.quorum
    entry = conf.tree.get_effective_entry("quorum", "two_node")
    if entry is None:
        return None
    is_overridden = int(entry.value) != 0 and options.auto_tie_breaker
    if is_overridden:
        return make_warning(conf, "two_node.off", entry.line, _REMOVE_TWO_NODE)
    if not options.two_node or len(conf.nodes) < 2:
        return None
    if len(conf.nodes) > 2:
        wait_note = ""
        if options.wait_for_all_implied:
            wait_note = "two_node also enables wait_for_all, so a node that boots waits until all nodes are online."
        return make_warning(
            conf, "two_node.many", entry.line, _REMOVE_TWO_NODE, count=len(conf.nodes), wait_for_all=wait_note
        )
    return _warn_about_two_node_pair(conf, entry.line)


def _warn_about_two_node_pair(conf: CorosyncConf, line: int) -> LintWarning:
    """Return the warning for a cluster of two nodes whose file sets `two_node` on the given line."""
    options = conf.quorum
    votes = [node.votes for node in conf.nodes]
    for node in conf.nodes:
        has_majority_alone = 2 * node.votes > sum(votes)
        if has_majority_alone:
            return make_warning(conf, "two_node.heavy", line, _REMOVE_TWO_NODE, node=node.name)
    qdevice_advice = "It is safer to add a third vote with a QDevice." if is_proxmox(conf) else ""
    if not options.wait_for_all:
        return make_warning(
            conf, "two_node.at_once", line, ConfEdit("quorum.wait_for_all", "1"), qdevice_advice=qdevice_advice
        )
    expected = options.expected_votes
    # A node that holds all the expected votes doesn't wait for its peer. With `two_node`, the default is 2.
    defeats_wait_for_all = (expected or 2) <= min(votes)
    if defeats_wait_for_all:
        return make_warning(
            conf, "two_node.undone", line, _REMOVE_EXPECTED_VOTES, expected=expected, qdevice_advice=qdevice_advice
        )
    return make_warning(conf, "two_node", line, qdevice_advice=qdevice_advice)


def _add_qdevice(conf: CorosyncConf) -> tuple[ConfEdit, ...]:
    """Return the edits that add a QDevice as `pvecm qdevice setup` does for an even number of nodes."""
    settings = {"model": "net", "votes": "1", "net.host": "ADDRESS", "net.algorithm": "ffsplit"}
    removals = [
        ConfEdit(f"quorum.{key}")
        for key in _KEYS_INCOMPATIBLE_WITH_QDEVICE
        if conf.tree.get_effective_entry("quorum", key)
    ]
    return *removals, *(ConfEdit(f"{QDEVICE_SECTION}.{key}", value) for key, value in settings.items())


def _reset_node_votes(conf: CorosyncConf) -> tuple[ConfEdit, ...]:
    nodes = enumerate(conf.nodes)
    return tuple(ConfEdit(f"nodelist.node.{index}.quorum_votes", "1") for index, node in nodes if node.votes != 1)


def _check_even_votes(conf: CorosyncConf) -> LintWarning | None:
    votes = calculate_votes(conf)
    options = conf.quorum
    node_count = len(conf.nodes)
    if node_count < 3 or not votes.splits_in_half:
        return None
    if options.auto_tie_breaker or conf.qdevice_fixes:
        return None
    vote_resets = _reset_node_votes(conf)
    is_odd_after_reset = _is_odd(node_count + (options.device or 0))
    if vote_resets and is_odd_after_reset:
        edits = vote_resets
        fix = describe_edits(conf, edits)
        if not (options.device or options.expected_votes):
            fix += f" Any {node_count // 2} of the {node_count} nodes can then fail."
    elif options.device is None:
        edits = _add_qdevice(conf)
        fix = "To get an odd number of votes, add a node or a QDevice."
    else:
        edits = (_suggest_qdevice_fix(conf),)
        fix = describe_edits(conf, edits)
    return make_warning(
        conf, "even_votes", NO_LINE, *edits, votes=votes.total, half=votes.total // 2, quorum=votes.quorum, fix=fix
    )


def _is_odd(count: int) -> bool:
    return count % 2 == 1


def _suggest_qdevice_fix(conf: CorosyncConf) -> ConfEdit:
    """Return an edit to an existing QDevice that makes the total odd if each node has one vote."""
    return _REMOVE_QDEVICE if _is_odd(len(conf.nodes)) else _GIVE_QDEVICE_ONE_VOTE


def _check_expected_votes(conf: CorosyncConf) -> LintWarning | None:
    entry = conf.tree.get_effective_entry("quorum", "expected_votes")
    votes = calculate_votes(conf)
    if entry is None or conf.quorum.expected_votes in (None, votes.total):
        return None
    values = {"given": int(entry.value), "votes": votes.total, "quorum": votes.quorum}
    if int(entry.value) < votes.total:
        return make_warning(conf, "expected_votes.below", entry.line, _REMOVE_EXPECTED_VOTES, **values)
    name = "expected_votes.never" if votes.quorum > votes.total else "expected_votes"
    return make_warning(conf, name, entry.line, **values)


def _check_wait_for_all(conf: CorosyncConf) -> LintWarning | None:
    entry = conf.tree.get_effective_entry("quorum", "wait_for_all")
    if entry is None or not conf.quorum.wait_for_all or len(conf.nodes) < 3:
        return None
    return make_warning(conf, "wait_for_all", entry.line)


def _check_tie_breaker_list(conf: CorosyncConf) -> LintWarning | None:
    """Check whether two halves can each win a tie with a listed node (`votequorum.c: check_auto_tie_breaker`)."""
    options = conf.quorum
    entry = conf.tree.get_effective_entry("quorum", "auto_tie_breaker_node")
    if entry is None or not options.auto_tie_breaker or options.wait_for_all:
        return None
    listed_ids = {int(word) for word in options.auto_tie_breaker_node.split() if word.isdecimal()}
    listed_nodes = [node for node in conf.nodes if node.nodeid in listed_ids]
    if len(listed_nodes) < 2 or not calculate_votes(conf).splits_in_half:
        return None
    return make_warning(conf, "tie_breaker_list", entry.line, ConfEdit("quorum.wait_for_all", "1"))


def _check_last_man_standing(conf: CorosyncConf) -> LintWarning | None:
    entry = conf.tree.get_effective_entry("quorum", "last_man_standing")
    if entry is None or not conf.quorum.last_man_standing:
        return None
    if all(node.votes == 1 for node in conf.nodes):
        window_s = conf.quorum.last_man_standing_window_ms / 1000
        return make_warning(conf, "last_man_standing", entry.line, window=f"{window_s:g}")
    edits = _reset_node_votes(conf)
    # corosync rejects `auto_tie_breaker` with an odd total unless `wait_for_all` is set.
    if not can_apply_edits(conf, *edits):
        edits = (*edits, ConfEdit("quorum.wait_for_all", "1"))
    return make_warning(conf, "last_man_standing.uneven", entry.line, *edits)


def _check_qdevice(conf: CorosyncConf) -> LintWarning | None:
    device_votes = conf.quorum.device
    node_count = len(conf.nodes)
    line = _find_qdevice_section(conf).line
    if device_votes is None:
        has_section = line != NO_LINE
        return make_warning(conf, "device.without_model", line, *_add_qdevice(conf)) if has_section else None
    if node_count == 2 and device_votes == 1:  # This is the setup that a QDevice is designed for.
        return None
    if device_votes == 0:
        return make_warning(conf, "device.no_vote", line, _suggest_qdevice_fix(conf))
    votes = calculate_votes(conf)
    if node_count == 1:
        return make_warning(conf, "device.one_node", line, _REMOVE_QDEVICE, votes=votes.total, quorum=votes.quorum)
    is_quorate_without_qdevice = votes.total - device_votes >= votes.quorum
    if is_quorate_without_qdevice:
        return _check_optional_qdevice(conf, device_votes, line)
    # With one vote, the real problem is that `expected_votes` is too high.
    return None if device_votes == 1 else make_warning(conf, "device.decides", line, _GIVE_QDEVICE_ONE_VOTE)


def _check_optional_qdevice(conf: CorosyncConf, device_votes: int, line: int) -> LintWarning | None:
    """Check a QDevice whose votes aren't needed while all nodes are online."""
    votes = calculate_votes(conf)
    spare_votes = votes.total - device_votes - votes.quorum
    is_essential = [node.votes > spare_votes for node in conf.nodes]  # These nodes are required if the QDevice fails.
    has_odd_node_count = _is_odd(len(conf.nodes))
    advice = "A QDevice isn't recommended for an odd number of nodes." if has_odd_node_count else ""
    if any(is_essential):
        name = "device.spare" if device_votes == 1 else "device.many_votes"
        return make_warning(conf, name, line, are_all_nodes_essential=all(is_essential), odd_count_advice=advice)
    return make_warning(conf, "device", line, odd_count_advice=advice) if has_odd_node_count else None


def _check_qdevice_algorithm(conf: CorosyncConf) -> LintWarning | None:
    """Check that the QDevice has the votes that its algorithm requires (`man corosync-qdevice`)."""
    section = _find_qdevice_section(conf)
    line = (section.get_effective_entry("net", "algorithm") or section).line
    if edits := [ConfEdit(key, value) for key, value in conf.qdevice_fixes.items()]:
        return make_warning(conf, "device_votes", line, *edits)
    lms_votes = len(conf.nodes) - 1  # This many votes keep the last node quorate.
    has_other_votes = conf.quorum.device is not None and conf.quorum.device != lms_votes
    if conf.quorum.device_algorithm == "lms" and has_other_votes:
        return make_warning(conf, "device_votes.lms", line, ConfEdit(f"{QDEVICE_SECTION}.votes"))
    return None


def _find_qdevice_section(conf: CorosyncConf) -> ConfSection:
    """Return the first `device` section, or an empty section without a line number if there is none."""
    sections = list_sections(conf, "quorum", "device")
    return sections[0] if sections else ConfSection("device", NO_LINE)


QUORUM_RULES = (
    _check_two_node_cluster,
    _check_two_node_option,
    _check_even_votes,
    _check_expected_votes,
    _check_wait_for_all,
    _check_tie_breaker_list,
    _check_last_man_standing,
    _check_qdevice,
    _check_qdevice_algorithm,
)
