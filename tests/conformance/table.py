"""Generation of the conformance results: `python -m tests.conformance.table > assets/docs/accuracy/conformance.md`.

The command prints the manual's page, and writes a row for each capture to `results.md`. The rows cover the complete
captures in `tests/recording/data`, and every capture in `tests/recording/lab`.
"""

import re
import sys
from pathlib import Path

import msgspec

from tests.conformance.compare import ShadowResult, find_capturing_node, shadow_ring
from tests.conformance.reachability import load_complete_capture
from tests.conformance.recorded_daemon import COROSYNC_3_1_QUIRKS
from tests.conformance.services import ServiceResult, shadow_services
from tests.recording.recordings import DATA, LAB
from totemviz.protocols.totem.config import Quirks
from totemviz.recording.input_files import load_conf
from totemviz.recording.packets.crypto import Keyring

TABLE = Path(__file__).with_name("results.md")
RECORDINGS = (
    "coldboot-pve1",
    "coldboot-pve2",
    "coldboot-pve3",
    "coldboot-knet-pve2",
    "delay-kill-pve1",
    "loss-knet-pve2",
    "loss-knet-pve3",
)
"""The complete captures in `tests/recording/data`.

In `delay-kill` (corosync 3.1.7), the one-way delay is 50 ms, every node sends messages, node 2 is killed and restarted,
and node 1 shuts down cleanly. In `loss-knet`, pmxcfs writes on every node while the network loses 8% (pve2) or 15%
(pve3) of all packets. At 15%, both links go down twice.
"""

MESSAGE_TYPES = ("orf_token", "mcast", "memb_join", "memb_commit_token", "memb_merge_detect", "token_hold_cancel")

INTRODUCTION = """# Conformance with recorded traffic

This test substitutes a simulated node for each node in our recordings of real clusters (corosync 3.1.7 and libknet
1.25). The simulated node gets the packets that the real node received, and the packets that it sends are compared with
those of the real node, field by field. A multicast counts as one packet. The services above Totem (sync, CPG,
votequorum, and cmap) are compared message by message.

Under heavy packet loss, knet links go down, and no packets pass between the two nodes until the link is up again. The
test derives the state of each link from the pings and pongs in the capture.

A capture doesn't show everything. If a timer expires within a millisecond of a packet's arrival, the order is unknown,
so the test tries both orders and keeps the one that matches the real node's next packet.
To verify that this tolerance doesn't hide bugs, another test makes 11 different one-line changes to the
implementation. The comparison detects all of them.

A few fields aren't compared, because their values are unpredictable: `target` with udpu (uninitialized memory),
`backlog` (the length of a queue that a capture doesn't show), and the padding and connection pointers in service
messages.

The recordings in `tests/recording` include every capture in which we found a mismatch that remains. Two excerpts in
`tests/conformance/data` check corosync 3.2.0 and libknet 1.36 in the same way, and match completely.
`tests/conformance/results.md` has the figures for each capture and type of packet. To regenerate that file and this
page, run `python -m tests.update_golden conformance`.

## Results
"""

TABLE_HEADER = """# Conformance results

Each cell shows *matched / sent by the real node*. `assets/docs/accuracy/conformance.md` describes the method. To
regenerate this file, run `python -m tests.update_golden conformance`.

| Recording | Node | Packets | Tokens | Multicasts | Joins | Commit tokens | Merge detects | Hold cancels | Services |
|---|---|---|---|---|---|---|---|---|---|
"""


def shadow_capture(
    path: Path, keys: Keyring | None = None, quirks: Quirks = COROSYNC_3_1_QUIRKS
) -> tuple[ShadowResult, ServiceResult]:
    """Run the ring and service comparisons for the node that made a capture.

    A number at the end of the file name, as in `pve2.pcap`, suggests the node. The directory can also hold the
    cluster's `authkey`, its initial `corosync.conf`, and `corosync.conf.2` and so on for each reload. By default,
    `quirks` fits the captures in the table.
    """
    if keys is None and (key := path.parent / "authkey").is_file():
        keys = Keyring.load([key])
    confs = [
        load_conf(file) for file in sorted(path.parent.glob("corosync.conf*"), key=lambda file: (len(file.name), file))
    ]
    timeline = load_complete_capture(path, keys)
    number = re.search(r"\d+$", path.name.partition(".")[0])
    node = find_capturing_node(timeline, int(number[0]) if number else 0)
    confs = [conf for conf in confs if any(member.nodeid == node for member in conf.nodes)]
    ring = shadow_ring(timeline, node, [conf.totem for conf in confs])
    return ring, shadow_services(timeline, node, confs, quirks)


def format_row(name: str, ring: ShadowResult, services: ServiceResult) -> str:
    """Format one row of the Markdown table."""
    counts = [ring.by_type.get(kind) for kind in MESSAGE_TYPES]
    cells = [f"{count.matched} / {count.outbound}" if count else "–" for count in counts]
    totals = f"{ring.matched} / {ring.outbound}"
    return f"| {' | '.join([name, str(ring.node), totals, *cells, f'{services.matched} / {services.total}'])} |"


def find_captures(folder: Path) -> list[Path]:
    """Return the captures in a directory and its subdirectories."""
    return sorted(folder.glob("**/*.pcap*"))


def list_all_captures() -> dict[str, Path]:
    """Return the path of each capture, by its name in the table."""
    paths = {name: DATA / f"{name}.pcap.gz" for name in RECORDINGS}
    for path in find_captures(LAB):
        paths[f"{path.parent.name} {path.name.partition('.')[0]}"] = path
    return paths


def main() -> None:
    """Write the table, print the page, and report progress on standard error."""
    rows = []
    rings = ShadowResult(0, 0, 0, 0, {}, [])
    services = ServiceResult()
    notes = []
    for name, path in list_all_captures().items():
        print(name, file=sys.stderr)
        ring, service = shadow_capture(path)
        rows.append(format_row(name, ring, service))
        rings = msgspec.structs.replace(
            rings, outbound=rings.outbound + ring.outbound, matched=rings.matched + ring.matched
        )
        services.total += service.total
        services.matched += service.matched
        unmatched = ring.outbound - ring.matched
        notes += [
            f"- {name}: {unmatched} unmatched, starting with `{mismatch.type}` at {mismatch.time_ns / 1e9:.3f} s."
            for mismatch in ring.mismatches[:1]
        ]
    total = (
        f"In total, {rings.matched:,} of {rings.outbound:,} packets and "
        f"{services.matched:,} of {services.total:,} service messages match."
    )
    rest = (
        "\n".join(["The following recordings contain packets that don't match:", "", *notes])
        if notes
        else "Nothing differs."
    )
    TABLE.write_text(TABLE_HEADER + "\n".join(rows) + "\n", encoding="utf-8")
    print(f"{INTRODUCTION}\n{total}\n\n{rest}")


if __name__ == "__main__":
    main()
