"""The error messages and warnings about packet captures that are unusable or incomplete."""

from collections.abc import Container, Iterator, Sequence

from totemviz.fileio.input_streams import InputWarning
from totemviz.formatting import format_count, format_time_of_day
from totemviz.grouping import group_by
from totemviz.recording.observers.coverage import Period
from totemviz.recording.observers.flows import PortStats
from totemviz.recording.observers.traffic_collector import TrafficCollector
from totemviz.recording.packets.pcap import Capture, CaptureError
from totemviz.recording.packets.unreadable_packets import MAX_UNREADABLE_RUN
from totemviz.units import SECOND

LINK_PORTS = range(5405, 5413)
"""The default UDP ports of knet's eight links."""
_PORT_COUNT = 1 << 16

_ENCRYPTED_ERROR = (
    "The traffic is encrypted. Copy /etc/corosync/authkey from a cluster node, and pass it with --authkey."
)
_WRONG_KEY_ERROR = "The key doesn't decrypt any packet. Copy /etc/corosync/authkey from a node in this cluster."
_LEGACY_ERROR = (
    "This appears to be traffic from corosync 1 or 2 (Proxmox VE 5 or earlier). totemviz can only decode corosync 3."
    " Use the nodes' logs instead."
)
_ONLY_PINGS_ERROR = (
    "The capture contains only knet pings. Capture for longer, or on a node and link that carry cluster traffic."
)
_NO_CLUSTER_ERROR = (
    "The capture contains no corosync traffic. On a cluster node, run:"
    f" tcpdump -i any -s 0 -C 20 -W 25 -Z root -w FILE udp portrange {LINK_PORTS[0]}-{LINK_PORTS[-1]}"
)


class MissingKeyError(CaptureError):
    """The captures are encrypted, and no key was given."""


def make_missing_messages_error(
    captures: Sequence[Capture], traffic: TrafficCollector, *, has_keys: bool
) -> CaptureError:
    """Return the error for captures that have no totemsrp message."""
    ports = [traffic.ports[number] for number in LINK_PORTS if number in traffic.ports]
    lacks_key = _find_reason(ports, has_keys=has_keys) is _ENCRYPTED_ERROR
    error_type = MissingKeyError if lacks_key else CaptureError
    return error_type(_explain_missing_messages(captures, traffic, has_keys=has_keys))


def _explain_missing_messages(captures: Sequence[Capture], traffic: TrafficCollector, *, has_keys: bool) -> str:
    """Return one line with the files, the likely reason that they have no totemsrp message, and the fix."""
    file, message, _ = _find_problem(captures, traffic, has_keys=has_keys)
    if all(capture.is_abandoned for capture in captures):
        frame_count = sum(capture.frames for capture in captures)
        return f"{file}: Only the first {frame_count:,} packets were checked. {message}"
    return f"{file}: {message}"


def _find_problem(captures: Sequence[Capture], traffic: TrafficCollector, *, has_keys: bool) -> InputWarning:
    damage = [warning for capture in captures for warning in capture.warnings if warning.is_damage]
    if damage and not traffic.ports:
        return damage[0]
    ports = [traffic.ports[number] for number in LINK_PORTS if number in traffic.ports]
    port_numbers = LINK_PORTS if ports else range(_PORT_COUNT)  # The cluster might use any port.
    reason = _find_reason(ports, has_keys=has_keys)
    if unreadable := [warning for capture in captures for warning in _describe_unreadable(capture, port_numbers)]:
        first = unreadable[0]
        is_only_reason = not ports or ports[0].has_pings
        return first if is_only_reason else InputWarning(first.file, f"{first.message} {reason}")
    return InputWarning(_join_file_names(captures), reason)


def _find_reason(ports: Sequence[PortStats], *, has_keys: bool) -> str:
    if any(map(_is_mostly_legacy, ports)):
        return _LEGACY_ERROR
    if not ports:
        return _NO_CLUSTER_ERROR
    if ports[0].has_pings:  # The pings were decoded, so encryption isn't the problem.
        return _ONLY_PINGS_ERROR
    return _WRONG_KEY_ERROR if has_keys else _ENCRYPTED_ERROR


def _is_mostly_legacy(port: PortStats) -> bool:
    """Return whether most datagrams look like corosync 1 or 2 traffic. A single match might be a coincidence."""
    return port.legacy_count > 1 and port.legacy_count > port.datagram_count / 2


def iter_warnings(
    captures: Sequence[Capture], traffic: TrafficCollector, gaps: Sequence[Period]
) -> Iterator[InputWarning]:
    """Yield a warning for each kind of packet that couldn't be used, and one for all gaps."""
    port_numbers = {*traffic.cluster_ports, *LINK_PORTS}
    for capture in captures:
        yield from _iter_file_warnings(capture, port_numbers)
    ports = [port for number, port in traffic.ports.items() if number in port_numbers]
    if failed := sum(port.failed_count for port in ports):
        first_failure = next(problem for port in ports for problem in port.first_failures)
        message = f"{format_count(failed, 'packet')} couldn't be decoded, starting with {first_failure.message}."
        fix = "Copy the file again. If the cluster used several keys, pass each one with --authkey."
        yield InputWarning(first_failure.file, f"{message} {fix}")
    # A missing HMAC indicates damage only if other packets on the same port have a valid HMAC.
    if unverified := sum(port.unverified_count for port in ports if port.verified_count):
        message = f"The HMAC is missing or invalid in {format_count(unverified, 'packet')}. Copy the file again."
        yield InputWarning(_join_file_names(captures), message)
    if gaps:
        start = format_time_of_day(gaps[0].since_ns)
        total_s = sum(gap.until_ns - gap.since_ns for gap in gaps) / SECOND
        message = f"The capture has {format_count(len(gaps), 'gap')}, starting at {start}."
        yield InputWarning(_join_file_names(captures), f"{message} Nothing was captured for {total_s:.1f} s in total.")


def _iter_file_warnings(capture: Capture, port_numbers: set[int]) -> Iterator[InputWarning]:
    yield from capture.warnings
    if not capture.frames and not capture.warnings:
        yield InputWarning(capture.file, "The capture contains no packets.")
    yield from _describe_unreadable(capture, port_numbers)
    if capture.is_abandoned:
        message = (
            f"Reading stopped at frame {capture.frames}, after {MAX_UNREADABLE_RUN:,} unreadable packets in a row."
        )
        yield InputWarning(capture.file, message)


def _describe_unreadable(capture: Capture, port_numbers: Container[int]) -> Iterator[InputWarning]:
    """Yield a warning for each cause of unreadable packets. Packets that are known to have other ports don't count."""
    groups = [group for (_, port), group in capture.unreadable.groups.items() if not port or port in port_numbers]
    groups.sort(key=lambda group: group.first.frame)
    for obstacle, alike in group_by(groups, lambda group: group.first.obstacle).items():
        first = alike[0].first
        count = f"{sum(group.count for group in alike)} of {format_count(capture.frames, 'packet')}"
        cause = obstacle.value.format(first.number)
        yield InputWarning(capture.file, f"{count} couldn't be read, starting with frame {first.frame}. {cause}")


def _join_file_names(captures: Sequence[Capture]) -> str:
    return ", ".join(capture.file for capture in captures)
