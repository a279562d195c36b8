"""Votes: what quorum is, how many nodes may fail, and advice about the quorum section of a corosync.conf."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import takewhile

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.corosync.conf_parser import Section
from totemviz.corosync.vote_table import majority
from totemviz.diagnosis.lint.fixes import DEVICE, Change, is_accepted, told
from totemviz.diagnosis.lint.rules import Advice, is_proxmox, page


class Votes(msgspec.Struct, frozen=True):
    """Votes of a cluster with all nodes up.

    ``may_fail`` nodes may fail at once, whichever they are. ``splits_in_half``: it can fall into two parts with equal
    votes, so that neither has a majority.
    """

    total: int
    expected: int
    quorum: int
    may_fail: int
    splits_in_half: bool


def quorum_arithmetic(conf: CorosyncConf) -> Votes:
    """Count, as votequorum does when everybody is there (``votequorum.c: calculate_quorum``)."""
    node_votes = sorted((node.votes for node in conf.nodes), reverse=True)
    device = conf.quorum.device or 0
    votes = [*node_votes, 0 if conf.device_mends else device]
    total = sum(votes)
    expected = max(conf.expected_votes, sum(node_votes) + device)
    few = 2 if conf.quorum.two_node else 0  # of so many nodes one vote is enough
    quorum = 1 if len(conf.nodes) <= few else majority(expected)
    left = (
        total if len(node_votes) - gone <= few else total - sum(node_votes[:gone]) for gone in range(1, len(node_votes))
    )
    halves = {0}
    for count in votes:
        halves |= {before + count for before in halves}
    return Votes(
        total=total,
        expected=expected,
        quorum=quorum,
        may_fail=len([*takewhile(lambda rest: rest >= quorum, left)]),
        splits_in_half=total % 2 == 0 and total // 2 in halves,
    )


def advise_on_quorum(conf: CorosyncConf) -> Iterator[Advice]:
    """All advice on quorum, in the order of ``RULES``; none without a quorum provider, where its keys mean nothing."""
    if conf.has_quorum:
        yield from filter(None, (rule(conf) for rule in RULES))


def _two_nodes(conf: CorosyncConf) -> Advice | None:
    options = conf.quorum
    if len(conf.nodes) != 2 or options.device is not None or options.two_node or options.auto_tie_breaker:
        return None
    votes = quorum_arithmetic(conf)
    single = [node.name for node in conf.nodes if votes.total >= votes.quorum > votes.total - node.votes]
    if not single:
        return None
    who = "either node" if len(single) == 2 else single[0]
    lost = "/etc/pve becomes read-only on the other" if is_proxmox(conf) else "the other has no quorum"
    uneven = _one_vote_each(conf) if len({node.votes for node in conf.nodes}) > 1 else ()
    changes = (*uneven, *_new_device(conf))
    return page(conf, "two_nodes", 0, *changes, who=who, lost=lost, uneven=told(conf, uneven), device=_a_device(conf))


def _two_node_option(conf: CorosyncConf) -> Advice | None:
    options = conf.quorum
    place = conf.tree.effective("quorum", "two_node")
    if place is not None and int(place.value) and options.auto_tie_breaker:
        return page(conf, "two_node.off", place.line, _NO_TWO_NODE)
    if not options.two_node or place is None or len(conf.nodes) < 2:
        return None
    if len(conf.nodes) > 2:
        waits = "wait_for_all is on with it: after a start all nodes must have been there once."
        waits = waits if options.wait_for_all_implied else ""
        return page(conf, "two_node.many", place.line, _NO_TWO_NODE, count=len(conf.nodes), wait_for_all=waits)
    if heavy := [node.name for node in conf.nodes if 2 * node.votes > sum(node.votes for node in conf.nodes)]:
        return page(conf, "two_node.heavy", place.line, _NO_TWO_NODE, node=heavy[0])
    better = f"Better is a third vote: {_a_device(conf)}." if is_proxmox(conf) else ""
    if not options.wait_for_all:
        return page(conf, "two_node.at_once", place.line, Change("quorum.wait_for_all", "1"), better=better)
    expected = options.expected_votes
    if (expected or 2) <= min(node.votes for node in conf.nodes):
        return page(conf, "two_node.undone", place.line, _NOT_EXPECTED, expected=expected, better=better)
    return page(conf, "two_node", place.line, better=better)


_NO_TWO_NODE, _NOT_EXPECTED = Change("quorum.two_node"), Change("quorum.expected_votes")
_ALONE = "two_node", "last_man_standing", "auto_tie_breaker", "allow_downscale", "expected_votes"
"""A quorum device stands beside none of them; what is expected must count its vote."""


def _new_device(conf: CorosyncConf) -> tuple[Change, ...]:
    """What ``pvecm qdevice setup`` writes for an even number of nodes, and what corosync does not take beside it."""
    written = {"model": "net", "votes": "1", "net.host": "ADDRESS", "net.algorithm": "ffsplit"}
    gone = [Change(f"quorum.{key}") for key in _ALONE if conf.tree.effective("quorum", key)]
    return *gone, *(Change(f"{DEVICE}.{key}", value) for key, value in written.items())


def _one_vote_each(conf: CorosyncConf) -> tuple[Change, ...]:
    nodes = enumerate(conf.nodes)
    return tuple(Change(f"nodelist.node.{place}.quorum_votes", "1") for place, node in nodes if node.votes != 1)


def _even_votes(conf: CorosyncConf) -> Advice | None:
    votes, options = quorum_arithmetic(conf), conf.quorum
    if len(conf.nodes) < 3 or not votes.splits_in_half or options.auto_tie_breaker or conf.device_mends:
        return None
    nodes, uneven = len(conf.nodes), _one_vote_each(conf)
    changes: tuple[Change, ...] = uneven
    if uneven and (nodes + (options.device or 0)) % 2:
        mend = told(conf, uneven)
        if not (options.device or options.expected_votes):
            mend += f" Then any {nodes // 2} of {nodes} nodes may fail."
    elif options.device is None:
        changes, mend = _new_device(conf), f"One node more, or {_a_device(conf)}, makes the sum odd."
    else:
        changes = (Change(DEVICE) if nodes % 2 else Change(f"{DEVICE}.votes", "1"),)
        mend = told(conf, changes)
    return page(
        conf, "even_votes", 0, *changes, votes=votes.total, half=votes.total // 2, quorum=votes.quorum, mend=mend
    )


def _expected_votes(conf: CorosyncConf) -> Advice | None:
    entry = conf.tree.effective("quorum", "expected_votes")
    votes = quorum_arithmetic(conf)
    if entry is None or conf.quorum.expected_votes in (None, votes.total):
        return None
    sums = {"given": int(entry.value), "votes": votes.total, "quorum": votes.quorum}
    if int(entry.value) < votes.total:
        return page(conf, "expected_votes.below", entry.line, _NOT_EXPECTED, **sums)
    return page(conf, "expected_votes.never" if votes.quorum > votes.total else "expected_votes", entry.line, **sums)


def _wait_for_all(conf: CorosyncConf) -> Advice | None:
    entry = conf.tree.effective("quorum", "wait_for_all")
    if entry is None or not conf.quorum.wait_for_all or len(conf.nodes) < 3:
        return None
    return page(conf, "wait_for_all", entry.line)


def _last_man_standing(conf: CorosyncConf) -> Advice | None:
    entry = conf.tree.effective("quorum", "last_man_standing")
    if entry is None or not conf.quorum.last_man_standing:
        return None
    if all(node.votes == 1 for node in conf.nodes):
        return page(conf, "last_man_standing", entry.line, window=f"{conf.quorum.last_man_standing_window_ms / 1000:g}")
    changes = _one_vote_each(conf)
    if not is_accepted(conf, *changes):  # a tie breaker with an odd sum
        changes = (*changes, Change("quorum.wait_for_all", "1"))
    return page(conf, "last_man_standing.uneven", entry.line, *changes)


def _device(conf: CorosyncConf) -> Advice | None:
    device, nodes, line = conf.quorum.device, len(conf.nodes), _device_section(conf).line
    if device is None and line:
        return page(conf, "device.without_model", line, *_new_device(conf))
    if device is None or (nodes == 2 and device == 1):  # what a device is made for
        return None
    one_vote = Change(f"{DEVICE}.votes", "1")
    if device == 0:
        return page(conf, "device.no_vote", line, Change(DEVICE) if nodes % 2 else one_vote)
    votes = quorum_arithmetic(conf)
    if nodes == 1:
        return page(conf, "device.one_node", line, Change(DEVICE), votes=votes.total, quorum=votes.quorum)
    alone = votes.total - device
    odd = "It is discouraged for an odd number of nodes"
    odd += ": pvecm qdevice setup refuses that without --force." if is_proxmox(conf) else "."
    odd = odd if nodes % 2 else ""
    if alone - max(node.votes for node in conf.nodes) >= votes.quorum:
        return page(conf, "device", line, odd=odd) if odd else None
    if alone >= votes.quorum:
        is_any = alone - min(node.votes for node in conf.nodes) < votes.quorum
        lost = "any node costs" if is_any else "a single node can cost"
        return page(conf, "device.spare" if device == 1 else "device.many_votes", line, lost=lost, odd=odd)
    return None if device == 1 else page(conf, "device.decides", line, one_vote)  # else expected_votes asks too much


def _a_device(conf: CorosyncConf) -> str:
    return "a quorum device (pvecm qdevice setup ADDRESS)" if is_proxmox(conf) else "a quorum device"


def _device_algorithm(conf: CorosyncConf) -> Advice | None:
    """How many votes each algorithm needs (``man corosync-qdevice``)."""
    section = _device_section(conf)
    line = (section.effective("net", "algorithm") or section).line
    if mends := [Change(key, value) for key, value in conf.device_mends.items()]:
        return page(conf, "device_votes", line, *mends)
    if conf.quorum.device_algorithm == "lms" and conf.quorum.device not in (None, len(conf.nodes) - 1):
        return page(conf, "device_votes.lms", line, Change(f"{DEVICE}.votes"))
    return None


def _device_section(conf: CorosyncConf) -> Section:
    found = [device for quorum in conf.tree.named("quorum") for device in quorum.named("device")]
    return found[0] if found else Section("device", 0)


RULES = (
    _two_nodes,
    _two_node_option,
    _even_votes,
    _expected_votes,
    _wait_for_all,
    _last_man_standing,
    _device,
    _device_algorithm,
)
