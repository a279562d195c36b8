"""Votequorum's options in corosync.conf, and how they interact (`votequorum_readconfig`)."""

import re
from itertools import takewhile

import msgspec

from totemviz.protocols.corosync.conf_parser import ConfSection, ErrorCollector

BOOLEAN_OPTIONS = (
    "two_node",
    "wait_for_all",
    "auto_tie_breaker",
    "last_man_standing",
    "allow_downscale",
)

_DEFAULT_WINDOW_MS = 10_000
_DEFAULT_DEVICE_TIMEOUT_MS = 10_000
_DEFAULT_DEVICE_SYNC_TIMEOUT_MS = 30_000


class QuorumOptions(msgspec.Struct, frozen=True):
    """The effective options of the `quorum` section, after resolving implications and conflicts.

    Attributes:
        expected_votes: The configured value, or None if it isn't set.
        wait_for_all_implied: Whether the file doesn't set `wait_for_all`. It then follows `two_node`, even after a
            reload.
        two_node_requested: Whether the file sets `two_node`, even if `auto_tie_breaker` disables it.
        auto_tie_breaker_requested: Whether the file sets `auto_tie_breaker`, even if an odd vote count disables it.
        auto_tie_breaker_node: "lowest", "highest", or space-separated node IDs.
        tracks_expected_votes: Whether `expected_votes_tracking` is set, or is implied by `allow_downscale`.
        device: The QDevice's votes, or None if no QDevice is configured.
        device_votes_explicit: Whether the file sets the QDevice's votes.
        device_algorithm: The algorithm that the QNetd server uses.
        device_tie_breaker: The tie-breaker that the QNetd server uses.
    """

    expected_votes: int | None = None
    two_node: bool = False
    two_node_requested: bool = False
    wait_for_all: bool = False
    wait_for_all_implied: bool = False
    auto_tie_breaker: bool = False
    auto_tie_breaker_requested: bool = False
    auto_tie_breaker_node: str = "lowest"
    last_man_standing: bool = False
    last_man_standing_window_ms: int = _DEFAULT_WINDOW_MS
    allow_downscale: bool = False
    tracks_expected_votes: bool = False
    device: int | None = None
    device_votes_explicit: bool = False
    device_algorithm: str = "ffsplit"
    device_tie_breaker: str = "lowest"
    device_timeout_ms: int = _DEFAULT_DEVICE_TIMEOUT_MS
    device_sync_timeout_ms: int = _DEFAULT_DEVICE_SYNC_TIMEOUT_MS

    def get_expected_votes(self, node_votes: int) -> int:
        """Return `expected_votes` if it is in effect, or else `node_votes`, the sum of the votes in the nodelist.

        The QDevice's default votes are added to the sum. If the file sets `quorum.device.votes`, those votes aren't
        added, because votequorum adds them at run time.
        """
        if self.expected_votes and not self.tracks_expected_votes:
            return self.expected_votes
        return node_votes if self.device_votes_explicit else node_votes + (self.device or 0)

    def lacks_wait_for_all(self, node_votes: int) -> bool:
        """Return whether `auto_tie_breaker` is on, but would need `wait_for_all` because `node_votes` is odd."""
        return self.auto_tie_breaker and node_votes % 2 == 1 and not self.wait_for_all

    def reload(self, new: QuorumOptions, node_votes: int) -> QuorumOptions:
        """Return the options of a running daemon after it has reloaded a file with the options `new`.

        Only `expected_votes`, `two_node`, and the QDevice's votes are read again. `auto_tie_breaker` returns to the
        setting that the daemon started with, and is checked against `node_votes`, the new sum of the nodes' votes.
        """
        options = msgspec.structs.replace(
            self,
            expected_votes=new.expected_votes,
            two_node=new.two_node_requested and not self.auto_tie_breaker_requested,
            wait_for_all=new.two_node_requested if self.wait_for_all_implied else self.wait_for_all,
            auto_tie_breaker=self.auto_tie_breaker_requested,
            device=new.device,
            device_votes_explicit=new.device_votes_explicit,
        )
        if options.lacks_wait_for_all(node_votes) and not options.last_man_standing:
            return msgspec.structs.replace(options, auto_tie_breaker=False)
        return options


def read_quorum_options(section: ConfSection, votes: list[int], errors: ErrorCollector) -> QuorumOptions:
    """Return the effective options of a `quorum` section, and report conflicts between them to `errors`.

    `votes` lists the `quorum_votes` of each node in the nodelist.

    Raises:
        ConfError: The QDevice's votes are invalid, or there is a conflict and `errors` doesn't collect errors.
    """
    flags = {key: bool(section.get_int(key)) for key in BOOLEAN_OPTIONS}
    device = section.merged("device")
    has_device = bool(device.get_text("model"))

    def reject_with_qdevice(*keys: str) -> None:
        """Report and disable each of `keys` that conflicts with a configured QDevice.

        The QDevice is kept, because the other option is usually a leftover.
        """
        for key in keys:
            if has_device and flags[key]:
                entry = section.get(key)
                errors.add_error(entry, f"quorum.{key} can't be combined with a QDevice; remove {key}")
                flags[key] = False

    reject_with_qdevice("two_node")
    tie_breaker_node = _read_tie_breaker_node(section, flags, errors)
    requested = flags.copy()
    implied = section.get("wait_for_all") is None
    if implied:  # wait_for_all follows two_node, even if two_node is disabled below.
        flags["wait_for_all"] = flags["two_node"]
    if flags["auto_tie_breaker"]:
        # This can disable auto_tie_breaker, which then doesn't conflict with a QDevice.
        _resolve_tie_breaker_conflicts(section, flags, sum(votes), errors)
    reject_with_qdevice("last_man_standing", "auto_tie_breaker", "allow_downscale")
    return QuorumOptions(
        expected_votes=section.get_int("expected_votes") or None,
        two_node_requested=requested["two_node"],
        auto_tie_breaker_requested=requested["auto_tie_breaker"],
        wait_for_all_implied=implied,
        tracks_expected_votes=flags["allow_downscale"] or bool(section.get_int("expected_votes_tracking")),
        auto_tie_breaker_node=tie_breaker_node,
        last_man_standing_window_ms=section.get_int("last_man_standing_window", _DEFAULT_WINDOW_MS),
        device=_read_device_votes(section, device, votes, errors) if has_device else None,
        device_votes_explicit=has_device and device.get("votes") is not None,
        device_algorithm=device.merged("net").get_text("algorithm", "ffsplit"),
        device_tie_breaker=device.merged("net").get_text("tie_breaker", "lowest"),
        device_timeout_ms=device.get_int("timeout", _DEFAULT_DEVICE_TIMEOUT_MS),
        device_sync_timeout_ms=device.get_int("sync_timeout", _DEFAULT_DEVICE_SYNC_TIMEOUT_MS),
        **flags,
    )


def _read_tie_breaker_node(section: ConfSection, flags: dict[str, bool], errors: ErrorCollector) -> str:
    """Return the effective `auto_tie_breaker_node` (`parse_atb_string`).

    A list of node IDs ends at the first word that isn't a positive number. If the list is empty, this function turns
    off `auto_tie_breaker` in `flags`.
    """
    entry = section.get("auto_tie_breaker_node")
    if entry is None:
        return "lowest"
    if entry.value in ("lowest", "highest"):
        return entry.value
    if not flags["auto_tie_breaker"]:
        errors.warn(entry, "auto_tie_breaker_node has no effect without 'auto_tie_breaker: 1'")
        return "lowest"
    numbers, *_ = re.split(r"[^0-9\s]", entry.value)
    listed = list(takewhile(lambda number: int(number) != 0, numbers.split()))
    if not listed:
        flags["auto_tie_breaker"] = False
        errors.warn(entry, "the tie breaker is disabled; set auto_tie_breaker_node to lowest, highest, or node IDs")
        return "lowest"
    if listed != entry.value.split():
        errors.warn(entry, f"auto_tie_breaker_node is ignored after {listed[-1]}; separate node IDs with spaces")
    return " ".join(listed)


def _resolve_tie_breaker_conflicts(
    section: ConfSection, flags: dict[str, bool], votes: int, errors: ErrorCollector
) -> None:
    """Change the `flags` that conflict with `auto_tie_breaker`, and report them. `votes` is the total of all nodes."""
    if flags["two_node"]:
        flags["two_node"] = False
        errors.warn(
            section.get("two_node") or section,
            "two_node is ignored, because auto_tie_breaker is set; remove one of them",
        )
    is_odd = votes % 2 == 1
    if is_odd and not flags["wait_for_all"]:
        location = section.get("auto_tie_breaker") or section
        if flags["last_man_standing"]:
            errors.add_error(location, "auto_tie_breaker can't be used with an odd vote count; add 'wait_for_all: 1'")
            flags["wait_for_all"] = True
        else:
            flags["auto_tie_breaker"] = False
            errors.warn(location, "auto_tie_breaker is disabled, because the vote count is odd; add 'wait_for_all: 1'")


def _read_device_votes(section: ConfSection, device: ConfSection, node_votes: list[int], errors: ErrorCollector) -> int:
    """Return the QDevice's votes, which default to the number of nodes minus 1."""
    expected = section.get_int("expected_votes")
    entry = device.get("votes")
    if entry is None:
        if expected:
            errors.fail(device, "expected_votes is set, but the QDevice's votes aren't; add 'votes: N' to the device")
        if any(votes != 1 for votes in node_votes):
            errors.fail(device, "not every node has exactly one vote; add 'votes: N' to the device")
        return len(node_votes) - 1
    votes = int(entry.value)
    leaves_nodes_too_few = expected - votes < 2
    if expected and votes and leaves_nodes_too_few:
        max_votes = max(expected - 2, 0)
        errors.fail(entry, f"the QDevice can't have {votes} of the {expected} expected votes; use 0 to {max_votes}")
    return votes
