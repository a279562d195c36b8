"""A generator of the HA states document, based on the tables that the simulator uses.

Usage: `python -m tests.ha.states`
"""

from collections.abc import Iterable

from totemviz.protocols.ha.crm import ClusterResourceManager
from totemviz.protocols.ha.lrm import LocalResourceManager
from totemviz.protocols.ha.service_transitions import SERVICE_STATES
from totemviz.protocols.ha.states import NODE_STATES

INTRODUCTION = """# The states of Proxmox VE's high availability

This page is generated from the simulator's state tables (`python -m tests.update_golden ha`)."""

FENCING = """A guest that must be recovered brings its node into **fence**, from any state. The master waits for the
node's lock, which is free two minutes after its last renewal; then the node is **unknown** again."""


def _format_table(title: str, head: str, rows: Iterable[tuple[str, ...]]) -> list[str]:
    columns = head.split(" | ")
    lines = [columns, ["---"] * len(columns), *rows]
    return ["", f"## {title}", "", *(f"| {' | '.join(line)} |" for line in lines)]


def render_document() -> str:
    """Return the document with all four state tables as Markdown."""
    services = [
        (state, row.text, ", ".join(row.to), "yes" if row.active else "no") for state, row in SERVICE_STATES.items()
    ]
    nodes = [
        (state, row.text, "; ".join(f"{presence}: **{new}**" for presence, new in row.next.items()) or "–")
        for state, row in NODE_STATES.items()
    ]
    daemons = [
        (title, [(state, row.text, ", ".join(row.to)) for state, row in daemon.STATES.items()])
        for title, daemon in (
            ("pve-ha-lrm, on each node", LocalResourceManager),
            ("pve-ha-crm, on each node", ClusterResourceManager),
        )
    ]
    lines = [
        INTRODUCTION,
        *_format_table(
            "A guest, as the master sees it", "state | means | leads to | its node must hold its lock", services
        ),
        *_format_table("A node, as the master sees it", "state | means | changes when", nodes),
        "",
        FENCING,
    ]
    for title, rows in daemons:
        lines += _format_table(title, "state | means | leads to", rows)
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    print(render_document(), end="")
