"""Logs and outputs of commands as one history: what a cluster wrote, and what it said when it was asked.

The last moment of that history is now. No order in which somebody pasted things changes what is read.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from totemviz.corosync.conf import CorosyncConf
from totemviz.replay.logs import Logs
from totemviz.replay.logs.command_output import Boots, FileSystem, Guests, Links, Status, Votes
from totemviz.replay.logs.history import History, history

ADDRESS = re.compile(r"[\d.]+|.*:.*")


def evidence(
    logs: Logs, outputs: Sequence[Status] = (), conf: CorosyncConf | None = None, written_s: float = 0.0
) -> History:
    """Put them together. ``written_s``: nothing is from later; where a year is missing it is the last that fits."""
    nodes = conf.nodes if conf is not None else ()
    tables = [output for output in outputs if isinstance(output, Boots)]
    boots = [entry for output in tables for entry in output.entries(written_s)]
    complete = {output.host for output in tables if output.is_complete}
    if boots:
        logs = replace(logs, entries=sorted([*logs.entries, *boots], key=lambda entry: entry.time_ns))
    named = logs.names | {str(node.nodeid): node.name for node in nodes}
    past = history(logs, named, _listed(outputs), complete)
    past.outputs = tuple(outputs)
    past.conf = conf
    for output in past.shown(Votes):
        if not output.own and len(past.hosts) == len(past.shown(Votes)) == 1:
            output.own = past.hosts[0].own
    past.names = dict(_named(outputs)) | past.names
    return past


def _listed(outputs: Iterable[Status]) -> set[str]:
    """All nodes by name, if a list of HA's has them all."""
    lists = [output for output in outputs if isinstance(output, Guests)]
    if any(output.host and output.host not in output.managers for output in lists):
        return set()  # it is cut short
    return {name for output in lists for name in (*output.managers, output.master) if name}


def _named(outputs: Iterable[Status]) -> Iterable[tuple[str, str]]:
    """Ids and host names that the outputs tell together."""
    for output in outputs:
        if isinstance(output, Votes):
            yield from (
                (node, name.partition(".")[0]) for node, name in output.members.items() if not ADDRESS.fullmatch(name)
            )
        if isinstance(output, FileSystem):
            yield from ((one["id"], one["name"]) for one in output.told)
        if isinstance(output, Votes | Links) and output.own and output.host:
            yield output.own, output.host
