"""votequorum's options as it reads them: what excludes what, what implies what (``votequorum_readconfig``)."""

from __future__ import annotations

import re
from itertools import takewhile

import msgspec

from totemviz.corosync.conf_parser import Complaints, Section

SWITCHES = (
    "two_node",
    "wait_for_all",
    "auto_tie_breaker",
    "last_man_standing",
    "allow_downscale",
)


class QuorumOptions(msgspec.Struct, frozen=True):
    """votequorum's options after all implications; None means not set.

    ``auto_tie_breaker_node`` is ``lowest``, ``highest`` or node ids. ``device`` is the quorum device's votes, None if
    none is configured; ``device_votes_given`` tells whether the file names them, ``device_algorithm`` and
    ``device_tie_breaker`` how it decides. ``wait_for_all_implied``: the file says nothing of wait_for_all, so it
    follows two_node, at run time too. Times are in milliseconds.
    """

    expected_votes: int | None = None
    two_node: bool = False
    wait_for_all: bool = False
    wait_for_all_implied: bool = False
    auto_tie_breaker: bool = False
    auto_tie_breaker_node: str = "lowest"
    last_man_standing: bool = False
    last_man_standing_window_ms: int = 10000
    allow_downscale: bool = False
    device: int | None = None
    device_votes_given: bool = False
    device_algorithm: str = "ffsplit"
    device_tie_breaker: str = "lowest"
    device_timeout_ms: int = 10000
    device_sync_timeout_ms: int = 30000


def read_options(section: Section, votes: list[int], complaints: Complaints) -> QuorumOptions:
    """The options of the quorum section; ``votes`` are those of the nodes."""
    flags = {key: bool(section.integer(key)) for key in SWITCHES}
    device = section.merged("device")
    has_device = bool(device.text("model"))

    def exclude(*keys: str) -> None:
        """The device stays: who has set one up has mostly forgotten the other."""
        for key in keys:
            if has_device and flags[key]:
                place = section.get(key)
                complaints.refuse(place, f"quorum.{key} and a quorum device exclude each other; remove {key}")
                flags[key] = False

    exclude("two_node")
    decides = _tie_breaker_node(section, flags, complaints)
    implied = section.get("wait_for_all") is None
    if implied:  # it follows two_node, even one that is disabled below
        flags["wait_for_all"] = flags["two_node"]
    if flags["auto_tie_breaker"]:
        _tie_breaker(section, flags, sum(votes), complaints)  # which may disable it, and then it excludes nothing
    exclude("last_man_standing", "auto_tie_breaker", "allow_downscale")
    return QuorumOptions(
        expected_votes=section.integer("expected_votes") or None,
        wait_for_all_implied=implied,
        auto_tie_breaker_node=decides,
        last_man_standing_window_ms=section.integer("last_man_standing_window", 10000),
        device=_device_votes(section, device, votes, complaints) if has_device else None,
        device_votes_given=has_device and device.get("votes") is not None,
        device_algorithm=device.merged("net").text("algorithm", "ffsplit"),
        device_tie_breaker=device.merged("net").text("tie_breaker", "lowest"),
        device_timeout_ms=device.integer("timeout", 10000),
        device_sync_timeout_ms=device.integer("sync_timeout", 30000),
        **flags,
    )


def _tie_breaker_node(section: Section, flags: dict[str, bool], complaints: Complaints) -> str:
    """Who decides a tie (``parse_atb_string``): a list ends at the first word that is no number."""
    place = section.get("auto_tie_breaker_node")
    if place is None or place.value in ("lowest", "highest"):
        return "lowest" if place is None else place.value
    if not flags["auto_tie_breaker"]:
        complaints.warn(place, "auto_tie_breaker_node means nothing without auto_tie_breaker: 1")
        return "lowest"
    listed = list(takewhile(int, re.split(r"[^0-9\s]", place.value)[0].split()))
    if not listed:
        flags["auto_tie_breaker"] = False
        complaints.warn(place, "auto_tie_breaker_node is 'lowest', 'highest' or node ids; disabled")
        return "lowest"
    if listed != place.value.split():
        complaints.warn(
            place, f"auto_tie_breaker_node: the list ends behind {listed[-1]}; write ids with blanks between"
        )
    return " ".join(listed)


def _tie_breaker(section: Section, flags: dict[str, bool], votes: int, complaints: Complaints) -> None:
    if flags["two_node"]:
        flags["two_node"] = False
        complaints.warn(
            section.get("two_node") or section, "two_node and auto_tie_breaker exclude each other; two_node is disabled"
        )
    if votes % 2 and not flags["wait_for_all"]:
        here = section.get("auto_tie_breaker") or section
        if flags["last_man_standing"]:
            complaints.refuse(here, "auto_tie_breaker with last_man_standing and odd votes; add 'wait_for_all: 1'")
            flags["wait_for_all"] = True
        else:
            flags["auto_tie_breaker"] = False
            complaints.warn(here, "auto_tie_breaker with odd votes needs wait_for_all; disabled")


def _device_votes(section: Section, device: Section, nodes: list[int], complaints: Complaints) -> int:
    expected, given = section.integer("expected_votes"), device.get("votes")
    if given is None:
        if expected:
            complaints.fail(device, "quorum.expected_votes needs the device's votes; add 'votes: N' to the device")
        if any(votes != 1 for votes in nodes):
            complaints.fail(device, "a quorum device beside nodes with uneven votes; add 'votes: N' to the device")
        return len(nodes) - 1
    votes = int(given.value)
    if expected and votes and expected - votes < 2:
        most = max(expected - 2, 0)
        complaints.fail(given, f"the device's votes {votes} leave too few of the {expected} expected; use 0 to {most}")
    return votes
