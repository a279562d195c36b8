"""The table of shadowed recordings: ``python -m tests.conformance.table > assets/shadowing.md``.

Every capture in a folder ``shared/traces`` beside the repository, and every whole one in ``tests/replay/data``.
"""

from __future__ import annotations

import re
import sys
from pathlib import Path

import msgspec

from tests.conformance.compare import ShadowResult, owner, shadow
from tests.conformance.services import ServiceResult, shadow_services
from tests.replay.traces import DATA, TRACES
from totemviz.corosync.conf import load
from totemviz.replay.capture.crypto import Keys
from totemviz.replay.loader import load_recording

TABLE = Path(__file__).parents[2] / "assets" / "shadowing.md"
RECORDINGS = (
    "coldboot-pve1",
    "coldboot-pve2",
    "coldboot-pve3",
    "coldboot-knet-pve2",
    "delay-kill-pve1",
    "loss-knet-pve2",
    "loss-knet-pve3",
)
"""Whole captures in tests/replay/data. delay-kill: corosync 3.1.7, 50 ms one way, every node sends, node 2 dies and
comes back, node 1 says goodbye. loss-knet: the network loses 8 % (pve2) or 15 % of all packets, pmxcfs writes on every
node; at 15 % both links go down twice.
"""

TYPES = ("orf_token", "mcast", "memb_join", "memb_commit_token", "memb_merge_detect", "token_hold_cancel")

HEAD = """# Shadowing

Our machine in the place of each recorded node of real clusters (corosync 3.1.7, libknet 1.25): it is fed what the node
received, and what it sends is compared with what the real node sent, datagram by datagram and field by field; a
multicast counts once. The services above it (sync, CPG, votequorum, cmap) are compared message by message. Each cell
is *matched / sent by the real node*. Written by `python -m tests.conformance.table`; a test keeps it true.

Where knet loses much its links go down and come back, and datagrams between hosts without a link are neither sent nor
heard. A capture has the pings and pongs from which that follows (`totemviz/replay/inference/link_state.py`).

Not everything can be told from a capture: a machine that is busy sends late, and when a timer and a datagram come
within a millisecond, none tells which came first. Then both ways are tried, and what the node sent next decides. A
wrong machine does not pass for all that: of eleven that differ from ours in one line each is found out (a test).

Not compared, because nothing determines it: `target` on UDPU (uninitialised memory), `backlog` (counts a queue that
cannot be seen); in service messages the gaps between fields and the address of a client's connection.

| recording | node | datagrams | tokens | mcasts | joins | commit tokens | merge detects | hold cancels | services |
|---|---|---|---|---|---|---|---|---|---|
"""


def shadowed(path: Path, keys: Keys | None = None) -> tuple[ShadowResult, ServiceResult]:
    """Both comparisons for the node that made a capture: ``pve2.pcap`` is node 2's.

    The cluster's authkey may lie beside it, and its corosync.conf: as it was first, and ``corosync.conf.2`` and so on
    after each reload.
    """
    if keys is None and (key := path.parent / "authkey").is_file():
        keys = Keys.load([key])
    confs = [load(file) for file in sorted(path.parent.glob("corosync.conf*"), key=lambda file: (len(file.name), file))]
    timeline = load_recording([path], keys=keys).timeline
    number = re.search(r"\d+$", path.name.partition(".")[0])
    node = owner(timeline, int(number[0]) if number else 0)
    confs = [conf for conf in confs if any(member.nodeid == node for member in conf.nodes)]
    ring = shadow(timeline, node, [conf.totem for conf in confs])
    return ring, shadow_services(timeline, node, confs)


def row(name: str, ring: ShadowResult, services: ServiceResult) -> str:
    """One line of the table."""
    counts = [ring.by_type.get(kind) for kind in TYPES]
    cells = [f"{count.matched} / {count.outbound}" if count else "–" for count in counts]
    whole = f"{ring.matched} / {ring.outbound}"
    return f"| {' | '.join([name, str(ring.node), whole, *cells, f'{services.matched} / {services.total}'])} |"


def captures_in(folder: Path) -> list[Path]:
    """The captures below a folder."""
    return sorted(folder.glob("**/*.pcap*"))


def captures() -> dict[str, Path]:
    """Name in the table → file."""
    found = {name: DATA / f"{name}.pcap.gz" for name in RECORDINGS}
    for path in captures_in(TRACES):
        found[f"{path.parent.name} {path.name.partition('.')[0]}"] = path
    return found


def main() -> None:
    """Print the table, with progress on standard error."""
    rows, rings, services = [], ShadowResult(0, 0, 0, 0, {}, []), ServiceResult()
    notes = []
    for name, path in captures().items():
        print(name, file=sys.stderr)
        ring, service = shadowed(path)
        rows.append(row(name, ring, service))
        rings = msgspec.structs.replace(
            rings, outbound=rings.outbound + ring.outbound, matched=rings.matched + ring.matched
        )
        services.total += service.total
        services.matched += service.matched
        left = ring.outbound - ring.matched
        notes += [f"- {name}: {left}, from {one.time_ns / 1e9:.3f} s on ({one.type})" for one in ring.mismatches[:1]]
    total = f"All: {rings.matched} of {rings.outbound} datagrams, {services.matched} of {services.total} messages."
    rest = "\n".join(["Where they differ:", "", *notes]) if notes else "Nothing differs."
    print(HEAD + "\n".join(rows) + f"\n\n{total}\n\n{rest}")


if __name__ == "__main__":
    main()
